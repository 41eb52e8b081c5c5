# Scrapes a Cairn cluster whose daemons run with --metrics-address. Name your machines; a cluster made by
# `cairn up --metrics` lists its parts in DIR/run/metrics-targets.json (see the second job).
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: cairn
    static_configs:
      - targets: ["m1.example:9401"]  # list every master, and use one job per cluster
        labels: {part: master}
      - targets: ["s1.example:9411", "s2.example:9411", "s3.example:9411"]
        labels: {part: chunkserver}
      - targets: ["client1.example:9421"]
        labels: {part: mount}
      - targets: ["gateway1.example:9431"]
        labels: {part: s3}

  # DIR is private to its owner, so Prometheus needs a copy:
  #   install -m 644 DIR/run/metrics-targets.json /etc/prometheus/cairn-local.json
  - job_name: cairn-local
    file_sd_configs:
      - files: ["/etc/prometheus/cairn-local.json"]
