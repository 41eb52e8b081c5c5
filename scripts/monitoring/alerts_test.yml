# `promtool test rules scripts/monitoring/alerts_test.yml`: how long each state lasts before it is an alert, and what is none.
# That the daemons show these values is tested with real processes (tests/cluster/metrics_test.cc).
rule_files:
  - alerts.yml

evaluation_interval: 15s

tests:
  - name: a server that is down for a minute
    interval: 15s
    input_series:
      - series: cairn_master_server_up{instance="m1:9401", server="cs2", address="s2:9410"}
        values: 1 0x19
      - series: cairn_master_server_in_service{instance="m1:9401", server="cs2", address="s2:9410"}
        values: 1x20
      - series: cairn_master_server_up{instance="m1:9401", server="cs3", address="s3:9410"}
        values: 1 0x19
      - series: cairn_master_server_in_service{instance="m1:9401", server="cs3", address="s3:9410"}
        values: 1 0x19
    alert_rule_test:
      - eval_time: 1m
        alertname: CairnServerDown
        exp_alerts: []
      - eval_time: 90s
        alertname: CairnServerDown
        exp_alerts:
          - exp_labels: {severity: warning, instance: "m1:9401", server: cs2, address: "s2:9410"}
            exp_annotations:
              summary: cs2 is down
              description: The chunkserver cs2 at s2:9410 is down and not in maintenance; its copies are replaced.

  - name: repair that stalls, and repair that goes on
    interval: 1m
    input_series:
      - series: cairn_master_chunks_in_state{instance="m1:9401", state="below_policy"}
        values: 7x40
      - series: cairn_master_repaired_chunks_total{instance="m1:9401"}
        values: 100x40
      - series: cairn_master_chunks_in_state{instance="m2:9401", state="below_policy"}
        values: 7x40
      - series: cairn_master_repaired_chunks_total{instance="m2:9401"}
        values: 0+5x40
    alert_rule_test:
      - eval_time: 30m
        alertname: CairnRepairStalls
        exp_alerts:
          - exp_labels: {severity: warning, instance: "m1:9401", state: below_policy}
            exp_annotations:
              summary: Copies are missing and are not being restored
              description: 7 chunks have fewer copies than their policy asks for, and none was repaired in ten minutes. `cairn status` and `cairn chunk explain` say what they wait for.

  - name: CairnServerUnreachable
    interval: 1m
    input_series:
      - series: cairn_master_server_unreachable{instance="m1:9401", server="cs2", address="s2:9410"}
        values: 0x39 1x40
    alert_rule_test:
      - eval_time: 39m
        alertname: CairnServerUnreachable
        exp_alerts: []
      - eval_time: 42m
        alertname: CairnServerUnreachable
        exp_alerts:
          - exp_labels: {severity: warning, instance: "m1:9401", server: "cs2", address: "s2:9410"}
            exp_annotations:
              summary: "cs2 is unreachable"
              description: "cs2 is up, but its address s2:9410 does not work. `cairn status` says why."

  - name: CairnDiskHung
    interval: 1m
    input_series:
      - series: cairn_master_disk_hung_seconds{instance="m1:9401", server="cs2", path="/srv/1"}
        values: 0x39 25x40
    alert_rule_test:
      - eval_time: 39m
        alertname: CairnDiskHung
        exp_alerts: []
      - eval_time: 41m
        alertname: CairnDiskHung
        exp_alerts:
          - exp_labels: {severity: warning, instance: "m1:9401", server: "cs2", path: "/srv/1"}
            exp_annotations:
              summary: "Disk /srv/1 of cs2 is hung"
              description: "An operation on it does not return. Check the device and the kernel log."

  - name: CairnPolicyUnwritable
    interval: 1m
    input_series:
      - series: cairn_master_policy_writable{instance="m1:9401", path="/d"}
        values: 1x39 0x40
    alert_rule_test:
      - eval_time: 39m
        alertname: CairnPolicyUnwritable
        exp_alerts: []
      - eval_time: 42m
        alertname: CairnPolicyUnwritable
        exp_alerts:
          - exp_labels: {severity: critical, instance: "m1:9401", path: "/d"}
            exp_annotations:
              summary: "Nothing can be written below /d"
              description: "Too few servers can take data under its policy. `cairn status` says why."

  - name: CairnPolicyUnsatisfiable
    interval: 1m
    input_series:
      - series: cairn_master_policy_satisfiable{instance="m1:9401", path="/d"}
        values: 1x39 0x40
    alert_rule_test:
      - eval_time: 39m
        alertname: CairnPolicyUnsatisfiable
        exp_alerts: []
      - eval_time: 51m
        alertname: CairnPolicyUnsatisfiable
        exp_alerts:
          - exp_labels: {severity: warning, instance: "m1:9401", path: "/d"}
            exp_annotations:
              summary: "The policy of /d cannot be met"
              description: "It asks for more failure domains than the servers offer. Add servers or change it."

  - name: CairnPolicySpaceLow
    interval: 1m
    input_series:
      - series: cairn_master_policy_free_bytes{instance="m1:9401", path="/d"}
        values: 50x39 10x40
      - series: cairn_master_policy_capacity_bytes{instance="m1:9401", path="/d"}
        values: 100x80
    alert_rule_test:
      - eval_time: 39m
        alertname: CairnPolicySpaceLow
        exp_alerts: []
      - eval_time: 51m
        alertname: CairnPolicySpaceLow
        exp_alerts:
          - exp_labels: {severity: warning, instance: "m1:9401", path: "/d"}
            exp_annotations:
              summary: "Less than 15 % is free below /d"
              description: "Add disks of its storage class to the smallest failure domains."

  - name: CairnChunksAgainstPolicy
    interval: 1m
    input_series:
      - series: cairn_master_chunks_in_state{instance="m1:9401", state="against_policy"}
        values: 0x39 4x40
    alert_rule_test:
      - eval_time: 39m
        alertname: CairnChunksAgainstPolicy
        exp_alerts: []
      - eval_time: 71m
        alertname: CairnChunksAgainstPolicy
        exp_alerts:
          - exp_labels: {severity: warning, instance: "m1:9401", state: "against_policy"}
            exp_annotations:
              summary: "Copies are not where their policy asks"
              description: "`cairn fsck` names the files."

  - name: CairnSharedStorage
    interval: 1m
    input_series:
      - series: cairn_master_server_shares_storage{instance="m1:9401", server="cs2", address="s2:9410"}
        values: 0x39 1x40
    alert_rule_test:
      - eval_time: 39m
        alertname: CairnSharedStorage
        exp_alerts: []
      - eval_time: 51m
        alertname: CairnSharedStorage
        exp_alerts:
          - exp_labels: {severity: info, instance: "m1:9401", server: "cs2", address: "s2:9410"}
            exp_annotations:
              summary: "cs2 shares a file system with another server"
              description: "Their copies fail together. Give each its own disks, or use the failure domain host."

  - name: CairnClockJumped
    interval: 1m
    input_series:
      - series: cairn_master_clock_jumped{instance="m1:9401"}
        values: 0x39 1x40
    alert_rule_test:
      - eval_time: 39m
        alertname: CairnClockJumped
        exp_alerts: []
      - eval_time: 41m
        alertname: CairnClockJumped
        exp_alerts:
          - exp_labels: {severity: warning, instance: "m1:9401"}
            exp_annotations:
              summary: "The master's clock jumped"
              description: "Times of files and events may be wrong. Check its time service."

  - name: space
    interval: 1m
    input_series:
      - series: cairn_master_free_bytes{instance="m1:9401", kind="usable"}
        values: 16 14x14 4x10
      - series: cairn_master_capacity_bytes{instance="m1:9401", kind="usable"}
        values: 100x30
    alert_rule_test:
      - eval_time: 10m
        alertname: CairnSpaceLow
        exp_alerts: []
      - eval_time: 12m
        alertname: CairnSpaceLow
        exp_alerts:
          - exp_labels: {severity: warning, instance: "m1:9401", kind: usable}
            exp_annotations:
              summary: Less than 15 % of the space is free
              description: 14% of the usable space is free. Add servers or disks, or purge the trash.
      - eval_time: 12m
        alertname: CairnSpaceVeryLow
        exp_alerts: []
      - eval_time: 17m
        alertname: CairnSpaceVeryLow
        exp_alerts:
          - exp_labels: {severity: critical, instance: "m1:9401", kind: usable}
            exp_annotations:
              summary: The cluster is nearly full
              description: "4% of the usable space is free: writes will soon fail with ENOSPC. Deleting works."

  - name: the metadata log does not reach the disk
    interval: 15s
    input_series:
      - series: cairn_master_log_index{instance="m1:9401", kind="committed"}
        values: 10+1x20
      - series: cairn_master_log_index{instance="m1:9401", kind="durable"}
        values: 9x20
      - series: cairn_master_log_index{instance="busy:9401", kind="committed"}
        values: 10+9x20
      - series: cairn_master_log_index{instance="busy:9401", kind="durable"}
        values: 9+9x20
    alert_rule_test:
      - eval_time: 2m
        alertname: CairnMetadataNotDurable
        exp_alerts:
          - exp_labels: {severity: critical, instance: "m1:9401"}
            exp_annotations:
              summary: The metadata log does not reach the disk
              description: "9 entries of the metadata log are not on disk, and none was written for a minute: look at the master's disk."

  - name: the metadata needs an operator
    interval: 1m
    input_series:
      - series: cairn_master_history{instance="m1:9401", state="conflict"}
        values: 1x20
      - series: cairn_master_replicas_set_aside{instance="m1:9401", state="held"}
        values: 500x20
      - series: cairn_master_metadata_copy_age_seconds{instance="m1:9401"}
        values: 0+60x20
      - series: cairn_master_metadata_copy_age_seconds{instance="unscheduled:9401"}
        values: 2x20
      - series: cairn_master_last_backup_timestamp_seconds{instance="m1:9401"}
        values: 1x20
      - series: cairn_master_backup_interval_seconds{instance="m1:9401"}
        values: 60x20
      - series: cairn_master_last_backup_timestamp_seconds{instance="unscheduled:9401"}
        values: 0x20
      - series: cairn_master_backup_interval_seconds{instance="unscheduled:9401"}
        values: 0x20
    alert_rule_test:
      - eval_time: 15m
        alertname: CairnMetadataOutOfDate
        exp_alerts:
          - exp_labels: {severity: critical, instance: "m1:9401", state: conflict}
            exp_annotations:
              summary: The master's metadata is out of date
              description: "A chunkserver has seen newer or other metadata, so the master serves nothing. `cairn status` says what to do."
      - eval_time: 15m
        alertname: CairnBackupOverdue
        exp_alerts:
          - exp_labels: {severity: warning, instance: "m1:9401"}
            exp_annotations:
              summary: Scheduled backups are overdue
              description: "No backup of the metadata succeeded for two intervals. `cairn status` says why."
      - eval_time: 15m
        alertname: CairnMetadataCopiesBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: "m1:9401"}
            exp_annotations:
              summary: The copies of the metadata on the data disks are behind
              description: "Losing all masters would undo more than a minute of changes. `cairn status` says why."
      - eval_time: 15m
        alertname: CairnReplicasHeld
        exp_alerts:
          - exp_labels: {severity: warning, instance: "m1:9401", state: held}
            exp_annotations:
              summary: Replicas of no file wait for approval
              description: "They take space until their erasure is approved. See `cairn quarantine list`."

  - name: power cuts
    interval: 1m
    input_series:
      - series: cairn_master_rolled_back_files{instance="m1:9401"}
        values: 3x10
      - series: cairn_master_rolled_back_files{instance="spared:9401"}
        values: 0x10
      - series: cairn_chunkserver_disk_sync_lag_seconds{instance="cs1",path="/slow"}
        values: 4x10
      - series: cairn_chunkserver_disk_sync_lag_seconds{instance="cs1",path="/fast"}
        values: 0x10
    alert_rule_test:
      - eval_time: 1m
        alertname: CairnFilesRolledBack
        exp_alerts:
          - exp_labels: {severity: warning, instance: "m1:9401"}
            exp_annotations:
              summary: Files lost unsynced writes in a power cut
              description: "`cairn loss list --rolled-back` names them. Check them before the next backup runs."
      - eval_time: 6m
        alertname: CairnDiskSyncsLate
        exp_alerts:
          - exp_labels: {severity: warning, instance: cs1, path: /slow}
            exp_annotations:
              summary: A disk cannot keep its sync interval
              description: "A power cut could take the last 4 s of writes to /slow."

  - name: several masters
    interval: 1m
    input_series:
      - series: cairn_master_leader{job="bad",instance="m1"}
        values: 0x20
      - series: cairn_master_leader{job="good",instance="m1"}
        values: 0x20
      - series: cairn_master_leader{job="good",instance="m2"}
        values: 1x20
      - series: cairn_master_etcd_quorum{job="bad",instance="m1"}
        values: 0x20
      - series: cairn_master_etcd_quorum{job="good",instance="m1"}
        values: 1x20
      - series: cairn_master_member_ready{job="bad",master="m2"}
        values: 0x20
      - series: cairn_master_member_ready{job="bad",master="m3"}
        values: 1x20
      - series: cairn_master_member_ready{job="good",master="m1"}
        values: 1x20
      - series: cairn_master_member_ready{job="good",master="m2"}
        values: 1x20
      - series: cairn_master_member_lag_seconds{job="bad",master="m2"}
        values: 60x20
      - series: cairn_master_member_lag_seconds{job="bad",master="m3"}
        values: 9x20
      - series: cairn_master_member_lag_seconds{job="good",master="m1"}
        values: 1x20
      - series: cairn_master_leader_epoch{job="bad"}
        values: 1+1x20
      - series: cairn_master_leader_epoch{job="good"}
        values: 1 2 3 4x17
      - series: cairn_master_etcd_member_up{job="bad",member="e1"}
        values: 1x20
      - series: cairn_master_etcd_member_up{job="bad",member="e2"}
        values: 0x20
      - series: cairn_master_etcd_database_bytes{job="bad",member="e1"}
        values: 90x20
      - series: cairn_master_etcd_database_bytes{job="bad",member="e3"}
        values: 70x20
      - series: cairn_master_etcd_quota_bytes{job="bad"}
        values: 100x20
    alert_rule_test:
      - eval_time: 10m
        alertname: CairnNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: bad}
            exp_annotations:
              summary: "No master leads"
              description: "The cluster serves nothing. `cairn master list` says why."
      - eval_time: 10m
        alertname: CairnNoEtcdQuorum
        exp_alerts:
          - exp_labels: {severity: critical, job: bad, instance: m1}
            exp_annotations:
              summary: "A master reaches no etcd quorum"
              description: "It can neither lead nor follow. Check the etcd members and the network to them."
      - eval_time: 10m
        alertname: CairnNoStandby
        exp_alerts:
          - exp_labels: {severity: warning, job: bad}
            exp_annotations:
              summary: "No master can take over"
              description: "The cluster stops if the leader fails. Start or add a master."
      - eval_time: 10m
        alertname: CairnStandbyDown
        exp_alerts:
          - exp_labels: {severity: warning, job: bad, master: m2}
            exp_annotations:
              summary: "Master m2 cannot take over"
              description: "It is down, blocked, or still copying the metadata. `cairn master list` says which."
      - eval_time: 10m
        alertname: CairnStandbyLags
        exp_alerts:
          - exp_labels: {severity: warning, job: bad, master: m3}
            exp_annotations:
              summary: "Master m3 lags behind"
              description: "A failover to it would take longer. Check its disk and its network."
      - eval_time: 10m
        alertname: CairnLeaderFlaps
        exp_alerts:
          - exp_labels: {severity: warning, job: bad}
            exp_annotations:
              summary: "The leader changes often"
              description: "Check the latency of etcd's disks, and the masters' logs."
      - eval_time: 10m
        alertname: CairnEtcdMemberDown
        exp_alerts:
          - exp_labels: {severity: warning, job: bad, member: e2}
            exp_annotations:
              summary: "etcd member e2 is down"
              description: "Start or replace it: the cluster stops without a majority of the members."
      - eval_time: 10m
        alertname: CairnEtcdNearlyFull
        exp_alerts:
          - exp_labels: {severity: critical, job: bad, member: e1}
            exp_annotations:
              summary: "etcd member e1 is nearly full"
              description: "The cluster stops when it reaches its quota. See docs/operations/masters.md."

  - interval: 1m
    input_series:
      - {series: 'cairn_master_quotas_full{job="bad"}', values: 1x10}
      - {series: 'cairn_master_quotas_full{job="good"}', values: 0x10}
    alert_rule_test:
      - eval_time: 10m
        alertname: CairnQuotaFull
        exp_alerts:
          - exp_labels: {severity: warning, job: bad}
            exp_annotations:
              summary: A quota is full
              description: "`cairn quota list` shows which."

  - interval: 1m
    input_series:
      - {series: 'cairn_master_mirrors_behind{job="bad"}', values: 1x10}
      - {series: 'cairn_master_mirrors_behind{job="good"}', values: 0x10}
    alert_rule_test:
      - eval_time: 10m
        alertname: CairnMirrorBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: bad}
            exp_annotations:
              summary: A mirror is late or failing
              description: "`cairn mirror status` shows which, and why."

  - interval: 1m
    input_series:
      - {series: 'cairn_master_snapshot_schedules_failing{job="bad"}', values: 1x10}
      - {series: 'cairn_master_snapshot_schedules_failing{job="good"}', values: 0x10}
    alert_rule_test:
      - eval_time: 10m
        alertname: CairnSnapshotScheduleFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: bad}
            exp_annotations:
              summary: A snapshot schedule is failing
              description: "`cairn status` shows which, and why."

  - name: the only master is gone or hangs
    interval: 15s
    input_series:
      - series: up{job="cairn", part="master"}
        values: 1x4 0x16
      - series: cairn_master_health{job="cairn", state="healthy"}
        values: 1x4 stale
    alert_rule_test:
      - eval_time: 1m
        alertname: CairnNoMaster
        exp_alerts: []
      - eval_time: 3m
        alertname: CairnNoMaster
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn}
            exp_annotations:
              summary: No master answers
              description: The cluster serves nothing. Start the master, or check its disk.

  - name: one gateway fails and has an old certificate, and another only refuses
    interval: 1m
    input_series:
      - series: cairn_s3_requests_total{instance="a", status="503"}
        values: 0+5x10
      - series: cairn_s3_requests_total{instance="b", status="501"}
        values: 0+5x10
      - series: cairn_s3_certificate_expiry_timestamp_seconds{instance="a"}
        values: 86400x10
      - series: cairn_s3_certificate_expiry_timestamp_seconds{instance="b"}
        values: 0x10
    alert_rule_test:
      - eval_time: 9m
        alertname: CairnS3Failing
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: An S3 gateway fails requests
              description: The log of a says why.
      - eval_time: 9m
        alertname: CairnS3CertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: An S3 gateway's certificate expires within 30 days
              description: Replace tls-cert and tls-key of a.

  - interval: 1m
    input_series:
      - series: cairn_master_tokens_running_out{job="a"}
        values: 1x20
      - series: cairn_master_tokens_running_out{job="b"}
        values: 0x20
    alert_rule_test:
      - eval_time: 16m
        alertname: CairnTokenRunsOut
        exp_alerts:
          - exp_labels: {severity: warning, job: a}
            exp_annotations:
              summary: New machines may soon fail to join
              description: "`cairn status` names the token. Replace it, then revoke it."
