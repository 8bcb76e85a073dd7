# Alert rules for Engram. A title in quotation marks is a heading in docs/guides/operations.
# `make test-monitoring` runs alerts.test.yml, which needs a test for each rule.
groups:
  - name: engram-availability
    rules:
      - alert: EngramNodeDown
        expr: up{job=~".*engram.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot be scraped.'
          runbook: Restart it with its data directory. If the machine is lost, see "Replacing a dead node".

      # Service discovery drops a pod without an address, so it has no `up` that could be 0.
      - alert: EngramNodesAbsent
        expr: absent(up{job=~".*engram.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus finds no Engram node.
          runbook: Check whether the pods are pending, and that the name of the scrape job contains engram.

      # The rule above is silent while any other cluster has a node.
      - alert: EngramClusterVanished
        expr: |
          group by (job, namespace, service) (last_over_time(up{job=~".*engram.*"}[1d]))
          unless group by (job, namespace, service) (up{job=~".*engram.*"})
          and on () up{job=~".*engram.*"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus no longer finds any node of {{ $labels.job }} {{ $labels.namespace }} {{ $labels.service }}.'
          runbook: Check whether the pods are pending. If the cluster was removed on purpose, silence this for a day.

      - alert: EngramNodeNotReady
        expr: engram_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is not ready.'
          runbook: Its /readyz gives the reason. A group without a leader has lost its majority, so bring a replica back.

      - alert: EngramPeerUnreachable
        expr: engram_membership_nodes_alive < engram_cluster_nodes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot reach every node of its cluster.'
          runbook: Run engram cluster nodes. If all nodes run, check TCP and UDP on the peer port.

      - alert: EngramNodeRestarting
        expr: changes(engram_start_timestamp_seconds[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has restarted more than twice in 30 minutes.'
          runbook: Read the end of its log, and check whether the kernel killed it for lack of memory.

      - alert: EngramRequestsFailing
        expr: |
          sum by (job, instance) (rate(engram_requests_total{code=~"CONTROL_UNAVAILABLE|DISK_FAILED|INCOMPLETE|INTERNAL|NO_PRIMARY|NO_REPLICA_REACHED|OUTCOME_UNKNOWN|PARTITION_UNAVAILABLE|REPLICAS_BEHIND"}[5m]))
          / sum by (job, instance) (rate(engram_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: More than 5% of the calls to {{ $labels.instance }} fail through no fault of the client.
          runbook: Run engram cluster health, and look up the codes of engram_requests_total in docs/reference/errors.md.

      - alert: EngramOverloaded
        expr: rate(engram_requests_refused_total[2m]) + rate(engram_proposals_refused_total[2m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} keeps refusing calls because its queues are full.'
          runbook: Lower the concurrency of clients, spread them over all nodes, or add nodes.

      - alert: EngramConnectionsNearLimit
        expr: engram_connections / engram_connections_max > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.port }} port of {{ $labels.instance }} uses more than 90% of its connections.
          runbook: Reuse connections in clients, or raise the limit; see "Connections".

      - alert: EngramCertificateExpiring
        expr: engram_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within 14 days.
          runbook: Renew it; see "Security". A node reloads its certificate without a restart.

  - name: engram-data
    rules:
      - alert: EngramReplicaStopped
        expr: engram_groups_stopped > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Replicas on {{ $labels.instance }} have stopped after a disk failure or damage.
          runbook: Its /readyz gives the reason. If the disk is full, free space, and the node starts again by itself. Otherwise correct the fault and restart it.

      - alert: EngramWritesLost
        expr: engram_log_tail_lost_total > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} lost acknowledged writes that no other replica had.'
          runbook: Its log names the group. Restore that data from a backup and replace the disk. The alert lasts until the node restarts.

      - alert: EngramDiskLostSyncedData
        expr: |
          engram_log_short_total + engram_log_marks_damaged_total > 0
          and time() - engram_start_timestamp_seconds < 86400
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} found at its start that its disk had lost synced data.'
          runbook: The other replicas restore the data. Replace the disk, or turn off its volatile write cache.

      - alert: EngramReplicasDiffer
        expr: engram_verification_alarms > 0
        labels: {severity: critical}
        annotations:
          summary: A partition on {{ $labels.instance }} is damaged or differs, and no healthy majority can rebuild it.
          runbook: Run engram verify on the space; see "Background verification".

      - alert: EngramReplicaRebuilt
        expr: increase(engram_verification_rebuilds_total[1h]) + increase(engram_replicas_repaired_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} had a wrong or damaged replica rebuilt.'
          runbook: No data was lost. The log names the replica; check the disk and memory of its node.

      - alert: EngramSnapshotsPostponed
        expr: increase(engram_snapshots_put_off_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has too little disk space for a snapshot.'
          runbook: Free space or enlarge the volume. When the disk is full, writes that add data are refused.

      - alert: EngramClockWrong
        expr: increase(engram_clock_alarms_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clock of {{ $labels.instance }} is {{ $labels.clock }}.
          runbook: Fix the clock; see "Troubleshooting".

      - alert: EngramAssociationsNotReplicated
        expr: max by (job, instance) (engram_overlay_lag_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Local changes of associations on {{ $labels.instance }} are not reaching a majority.
          runbook: Run engram cluster health. Keep the data directory of this node until the lag has fallen.

      - alert: EngramAssociationsMissing
        expr: max by (job, instance) (engram_overlay_unaccounted_deltas) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} lacks changes of associations that only a departed replica had.'
          runbook: Start the departed node with its data directory, so that it hands them over. Otherwise they are lost.

      # A follower reports to any one node, and the others keep older values. A node that restarts forgets its value,
      # so the rule looks back: a dead follower stays noticed for a week after the last node has forgotten it.
      # A space without history is copied every five minutes, so that much lag can be normal.
      - alert: EngramBackupLagging
        expr: |
          time() - max by (job, namespace, service, caller) (
            last_over_time(engram_backup_followed_timestamp_seconds[7d])
          ) > 300
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'The backup that {{ $labels.caller }} keeps of {{ $labels.job }} {{ $labels.namespace }} is {{ $value | humanizeDuration }} behind.'
          runbook: Check that engram backup create --follow runs, and read its log; see "Following the cluster". If it was retired or got another token on purpose, silence this caller.

      - alert: EngramDefect
        expr: |
          max by (job, instance) (
            engram_overlay_reused_dots > 0
            or increase(engram_overlay_divergences_total[1h]) > 0
            or increase(engram_forwards_without_expiry_total[1h]) > 0
          )
        labels: {severity: warning}
        annotations:
          summary: An internal check failed on {{ $labels.instance }}.
          runbook: Report it with the node's log, and run engram verify on your spaces.

  - name: engram-performance
    rules:
      - alert: EngramRequestsSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, method, le) (
            rate(engram_request_duration_seconds_bucket{method=~"remember|get|recall|associate"}[5m])
          )) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 1% of the {{ $labels.method }} calls to {{ $labels.instance }} take over a second.
          runbook: Search its log for "slow query", and open the trace that a line names.

      - alert: EngramDiskSlow
        expr: histogram_quantile(0.99, rate(engram_log_sync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 1% of the log syncs on {{ $labels.instance }} take over 250 ms.
          runbook: Every write waits for such a sync. Look for other users of the disk, or move to a faster one.

      - alert: EngramIndexingBehind
        expr: rate(engram_index_writers_held_total[2m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Writes on {{ $labels.instance }} keep waiting for the vector index.
          runbook: Add cores or nodes. Raising --index-tail-max trades search speed for write speed.

      - alert: EngramTracesNotExported
        expr: rate(engram_trace_export_failures_total[5m]) / rate(engram_trace_exports_total[5m]) > 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot send its traces.'
          runbook: Its log gives the cause after "cannot send traces". Calls are not affected.
