# Alerts of a Cairn cluster. What to do for each is in docs/operations/monitoring.md.
groups:
  - name: cairn
    rules:
      - alert: CairnUnavailable
        expr: cairn_master_health{state="unavailable"} == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: Writes are refused
          description: "The master at {{ $labels.instance }} cannot serve changes: too few chunkservers are up, reachable and not full, or its own disk is full. `cairn status` names the reason."

      - alert: CairnChunksBelowQuorum
        expr: cairn_master_chunks_in_state{state="below_quorum"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Files cannot be written
          description: "{{ $value }} chunks have fewer current copies than their write quorum. One more failure may make them unreadable."

      - alert: CairnChunksDamaged
        expr: cairn_master_chunks_in_state{state="damaged"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Chunks wait for servers that hold their data
          description: "{{ $value }} chunks are damaged. `cairn loss list` names the files, and what to try in which order."

      - alert: CairnServerDown
        expr: cairn_master_server_up == 0 and on (instance, server) cairn_master_server_in_service == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }} is down"
          description: "The chunkserver {{ $labels.server }} at {{ $labels.address }} is down and not in maintenance; its copies are replaced."

      - alert: CairnServerFlaps
        expr: cairn_master_server_downs >= 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }} comes and goes"
          description: "{{ $labels.server }} at {{ $labels.address }} went down {{ $value }} times within the last hour."

      - alert: CairnDiskFailed
        expr: cairn_chunkserver_disk_failed == 1
        labels: {severity: warning}
        annotations:
          summary: "Disk {{ $labels.path }} failed"
          description: "The disk {{ $labels.path }} of the chunkserver at {{ $labels.instance }} failed; its copies are replaced. Its log says why."

      - alert: CairnServerUnreachable
        expr: cairn_master_server_unreachable == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }} is unreachable"
          description: "{{ $labels.server }} is up, but its address {{ $labels.address }} does not work. `cairn status` says why."

      - alert: CairnDiskHung
        expr: cairn_master_disk_hung_seconds > 0
        labels: {severity: warning}
        annotations:
          summary: "Disk {{ $labels.path }} of {{ $labels.server }} is hung"
          description: "An operation on it does not return. Check the device and the kernel log."

      - alert: CairnPolicyUnwritable
        expr: cairn_master_policy_writable{path!="/"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Nothing can be written below {{ $labels.path }}"
          description: "Too few servers can take data under its policy. `cairn status` says why."

      - alert: CairnPolicyUnsatisfiable
        expr: cairn_master_policy_satisfiable == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The policy of {{ $labels.path }} cannot be met"
          description: "It asks for more failure domains than the servers offer. Add servers or change it."

      - alert: CairnPolicySpaceLow
        expr: cairn_master_policy_free_bytes{path!="/"} / cairn_master_policy_capacity_bytes < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Less than 15 % is free below {{ $labels.path }}"
          description: "Add disks of its storage class to the smallest failure domains."

      - alert: CairnChunksAgainstPolicy
        expr: cairn_master_chunks_in_state{state="against_policy"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Copies are not where their policy asks"
          description: "`cairn fsck` names the files."

      - alert: CairnSharedStorage
        expr: cairn_master_server_shares_storage == 1
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.server }} shares a file system with another server"
          description: "Their copies fail together. Give each its own disks, or use the failure domain host."

      - alert: CairnClockJumped
        expr: cairn_master_clock_jumped == 1
        labels: {severity: warning}
        annotations:
          summary: "The master's clock jumped"
          description: "Times of files and events may be wrong. Check its time service."

      - alert: CairnRepairStalls
        expr: (cairn_master_chunks_in_state{state="below_policy"} > 0) and on (instance) (rate(cairn_master_repaired_chunks_total[10m]) == 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Copies are missing and are not being restored
          description: "{{ $value }} chunks have fewer copies than their policy asks for, and none was repaired in ten minutes. `cairn status` and `cairn chunk explain` say what they wait for."

      - alert: CairnReplicasDiffer
        expr: cairn_master_chunks_disputed > 0 or increase(cairn_master_replicas_outvoted_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: Replicas with valid checksums hold different bytes
          description: "`cairn events` names the files and servers. Check their memory and disks."

      - alert: CairnSpaceLow
        expr: cairn_master_free_bytes{kind="usable"} / cairn_master_capacity_bytes{kind="usable"} < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Less than 15 % of the space is free
          description: "{{ $value | humanizePercentage }} of the usable space is free. Add servers or disks, or purge the trash."

      - alert: CairnSpaceVeryLow
        expr: cairn_master_free_bytes{kind="usable"} / cairn_master_capacity_bytes{kind="usable"} < 0.05
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster is nearly full
          description: "{{ $value | humanizePercentage }} of the usable space is free: writes will soon fail with ENOSPC. Deleting works."

      - alert: CairnMetadataNotDurable
        expr: (cairn_master_log_index{kind="committed"} - on (instance) cairn_master_log_index{kind="durable"}) > 0 and on (instance) changes(cairn_master_log_index{kind="durable"}[1m]) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: The metadata log does not reach the disk
          description: "{{ $value }} entries of the metadata log are not on disk, and none was written for a minute: look at the master's disk."

      - alert: CairnMetadataOutOfDate
        expr: cairn_master_history{state="conflict"} == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: The master's metadata is out of date
          description: "A chunkserver has seen newer or other metadata, so the master serves nothing. `cairn status` says what to do."

      - alert: CairnNoLeader
        expr: max by (job) (cairn_master_leader) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "No master leads"
          description: "The cluster serves nothing. `cairn master list` says why."

      - alert: CairnNoMaster
        expr: count by (job) (up{job=~"cairn.*", part=~"master.*"}) unless count by (job) (cairn_master_health)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No master answers"
          description: "The cluster serves nothing. Start the master, or check its disk."

      - alert: CairnTokenRunsOut
        expr: max by (job) (cairn_master_tokens_running_out) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: New machines may soon fail to join
          description: "`cairn status` names the token. Replace it, then revoke it."

      - alert: CairnNeedsAttention
        expr: sum by (job) (cairn_master_findings) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster may not survive the next failure"
          description: "`cairn status` names the risk and the remedy."

      - alert: CairnNoEtcdQuorum
        expr: cairn_master_etcd_quorum == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "A master reaches no etcd quorum"
          description: "It can neither lead nor follow. Check the etcd members and the network to them."

      - alert: CairnNoStandby
        expr: sum by (job) (cairn_master_member_ready) < 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No master can take over"
          description: "The cluster stops if the leader fails. Start or add a master."

      - alert: CairnStandbyDown
        expr: cairn_master_member_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Master {{ $labels.master }} cannot take over"
          description: "It is down, blocked, or still copying the metadata. `cairn master list` says which."

      - alert: CairnStandbyLags
        expr: cairn_master_member_lag_seconds > 5 and cairn_master_member_ready == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Master {{ $labels.master }} lags behind"
          description: "A failover to it would take longer. Check its disk and its network."

      - alert: CairnLeaderFlaps
        expr: max by (job) (changes(cairn_master_leader_epoch[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "The leader changes often"
          description: "Check the latency of etcd's disks, and the masters' logs."

      - alert: CairnEtcdMemberDown
        expr: cairn_master_etcd_member_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "etcd member {{ $labels.member }} is down"
          description: "Start or replace it: the cluster stops without a majority of the members."

      - alert: CairnEtcdNearlyFull
        expr: cairn_master_etcd_database_bytes / ignoring (member) group_left cairn_master_etcd_quota_bytes > 0.8
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "etcd member {{ $labels.member }} is nearly full"
          description: "The cluster stops when it reaches its quota. See docs/operations/masters.md."

      - alert: CairnBackupOverdue
        expr: time() - cairn_master_last_backup_timestamp_seconds > 2 * (cairn_master_backup_interval_seconds > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Scheduled backups are overdue
          description: "No backup of the metadata succeeded for two intervals. `cairn status` says why."

      - alert: CairnMetadataCopiesBehind
        expr: cairn_master_metadata_copy_age_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The copies of the metadata on the data disks are behind
          description: "Losing all masters would undo more than a minute of changes. `cairn status` says why."

      - alert: CairnReplicasHeld
        expr: cairn_master_replicas_set_aside{state="held"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Replicas of no file wait for approval
          description: "They take space until their erasure is approved. See `cairn quarantine list`."

      - alert: CairnFilesRolledBack
        expr: cairn_master_rolled_back_files > 0
        labels: {severity: warning}
        annotations:
          summary: Files lost unsynced writes in a power cut
          description: "`cairn loss list --rolled-back` names them. Check them before the next backup runs."

      - alert: CairnDiskSyncsLate
        expr: cairn_chunkserver_disk_sync_lag_seconds > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A disk cannot keep its sync interval
          description: "A power cut could take the last {{ $value }} s of writes to {{ $labels.path }}."

      - alert: CairnMirrorBehind
        expr: cairn_master_mirrors_behind > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A mirror is late or failing
          description: "`cairn mirror status` shows which, and why."

      - alert: CairnSnapshotScheduleFailing
        expr: cairn_master_snapshot_schedules_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A snapshot schedule is failing
          description: "`cairn status` shows which, and why."

      - alert: CairnQuotaFull
        expr: cairn_master_quotas_full > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A quota is full
          description: "`cairn quota list` shows which."

      - alert: CairnSlowWrites
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(cairn_chunkserver_request_seconds_bucket{request="mutate"}[5m]))) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A chunkserver is slow"
          description: "1 % of the writes at {{ $labels.instance }} take more than {{ $value }} s: look at its disks."

      - alert: CairnS3Failing
        expr: sum by (job, instance) (rate(cairn_s3_requests_total{status=~"500|503"}[2m])) > 0 or on (job, instance) cairn_s3_connected == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: An S3 gateway fails requests
          description: "The log of {{ $labels.instance }} says why."

      - alert: CairnS3CertificateExpires
        expr: (cairn_s3_certificate_expiry_timestamp_seconds > 0) - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: An S3 gateway's certificate expires within 30 days
          description: "Replace tls-cert and tls-key of {{ $labels.instance }}."

      - alert: CairnMountDisconnected
        expr: cairn_mount_connected == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A mount has no master
          description: "The mount at {{ $labels.instance }} waits for the master. `cairn mount status` on that machine says for what."

      - alert: CairnTargetDown
        expr: up{job=~"cairn.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.part }} at {{ $labels.instance }} does not answer"
          description: "Prometheus gets no metrics from {{ $labels.part }} at {{ $labels.instance }}."
