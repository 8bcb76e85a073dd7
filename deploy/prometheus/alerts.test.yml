# For `promtool test rules`. In each test only the instance "bad" may raise an alert.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: EngramNodeDown
    interval: 1m
    input_series:
      - {series: 'up{job="engram",instance="bad"}', values: 1x20 0x9}
      - {series: 'up{job="engram",instance="good"}', values: 1x28 0 0}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramNodeDown",instance="bad"}', value: 1}]

  - name: EngramNodesAbsent
    interval: 1m
    input_series:
      - {series: 'up{job="engram",instance="bad"}', values: 1x20 stale}
      - {series: 'up{job="other",instance="good"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 24m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramNodesAbsent"}', value: 1}]

  - name: EngramClusterVanished
    interval: 1m
    input_series:
      - {series: 'up{job="engram",namespace="bad",instance="a"}', values: 1x20 stale}
      - {series: 'up{job="engram",namespace="good",instance="b"}', values: 1x20 stale}
      - {series: 'up{job="engram",namespace="good",instance="c"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramClusterVanished",namespace="bad"}', value: 1}]

  - name: EngramNodeNotReady
    interval: 1m
    input_series:
      - &up {series: 'up{job="engram",instance="good"}', values: 1x30}
      - {series: 'engram_ready{job="engram",instance="bad"}', values: 1x20 0x9}
      - {series: 'engram_ready{job="engram",instance="good"}', values: 1x28 0 0}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramNodeNotReady",instance="bad"}', value: 1}]

  - name: EngramPeerUnreachable
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_membership_nodes_alive{job="engram",instance="bad"}', values: 3x20 2x9}
      - {series: 'engram_membership_nodes_alive{job="engram",instance="good"}', values: 3x30}
      - {series: 'engram_cluster_nodes{job="engram",instance="bad"}', values: 3x30}
      - {series: 'engram_cluster_nodes{job="engram",instance="good"}', values: 3x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramPeerUnreachable",instance="bad"}', value: 1}]

  - name: EngramNodeRestarting
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_start_timestamp_seconds{job="engram",instance="bad"}', values: 0x9 600x9 1200x4 1500x5}
      - {series: 'engram_start_timestamp_seconds{job="engram",instance="good"}', values: 0x9 600x20}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramNodeRestarting",instance="bad"}', value: 1}]

  - name: EngramRequestsFailing
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_requests_total{code="OK",job="engram",instance="bad"}', values: 0+60x30}
      - {series: 'engram_requests_total{code="OK",job="engram",instance="good"}', values: 0+60x30}
      - {series: 'engram_requests_total{code="NO_PRIMARY",job="engram",instance="bad"}', values: 0+6x30}
      - {series: 'engram_requests_total{code="NO_PRIMARY",job="engram",instance="good"}', values: 0+1x30}
      - {series: 'engram_requests_total{code="UNKNOWN_SPACE",job="engram",instance="good"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramRequestsFailing",instance="bad"}', value: 1}]

  - name: EngramOverloaded
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_requests_refused_total{job="engram",instance="bad"}', values: 0+60x30}
      - {series: 'engram_requests_refused_total{job="engram",instance="good"}', values: 0x20 1x9}
      - {series: 'engram_proposals_refused_total{job="engram",instance="bad"}', values: 0+0x30}
      - {series: 'engram_proposals_refused_total{job="engram",instance="good"}', values: 0+0x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramOverloaded",instance="bad"}', value: 1}]

  - name: EngramConnectionsNearLimit
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_connections{port="client",job="engram",instance="bad"}', values: 95x30}
      - {series: 'engram_connections{port="client",job="engram",instance="good"}', values: 80x30}
      - {series: 'engram_connections_max{port="client",job="engram",instance="bad"}', values: 100x30}
      - {series: 'engram_connections_max{port="client",job="engram",instance="good"}', values: 100x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramConnectionsNearLimit",instance="bad"}', value: 1}]

  - name: EngramCertificateExpiring
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_tls_certificate_expiry_timestamp_seconds{certificate="node",job="engram",instance="bad"}', values: 1000000x30}
      - {series: 'engram_tls_certificate_expiry_timestamp_seconds{certificate="node",job="engram",instance="good"}', values: 2000000x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramCertificateExpiring",instance="bad"}', value: 1}]

  - name: EngramReplicaStopped
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_groups_stopped{job="engram",instance="bad"}', values: 0x20 1x9}
      - {series: 'engram_groups_stopped{job="engram",instance="good"}', values: 0+0x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramReplicaStopped",instance="bad"}', value: 1}]

  - name: EngramWritesLost
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_log_tail_lost_total{job="engram",instance="bad"}', values: 1x30}
      - {series: 'engram_log_tail_lost_total{job="engram",instance="good"}', values: 0+0x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramWritesLost",instance="bad"}', value: 1}]

  - name: EngramDiskLostSyncedData
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_log_short_total{job="engram",instance="bad"}', values: 1x30}
      - {series: 'engram_log_short_total{job="engram",instance="good"}', values: 1x30}
      - {series: 'engram_log_marks_damaged_total{job="engram",instance="bad"}', values: 0+0x30}
      - {series: 'engram_log_marks_damaged_total{job="engram",instance="good"}', values: 0+0x30}
      - {series: 'engram_start_timestamp_seconds{job="engram",instance="bad"}', values: 0+0x30}
      - {series: 'engram_start_timestamp_seconds{job="engram",instance="good"}', values: -90000x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramDiskLostSyncedData",instance="bad"}', value: 1}]

  - name: EngramReplicasDiffer
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_verification_alarms{job="engram",instance="bad"}', values: 0x20 1x9}
      - {series: 'engram_verification_alarms{job="engram",instance="good"}', values: 0+0x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramReplicasDiffer",instance="bad"}', value: 1}]

  - name: EngramReplicaRebuilt
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_verification_rebuilds_total{job="engram",instance="bad"}', values: 0x20 1x9}
      - {series: 'engram_verification_rebuilds_total{job="engram",instance="good"}', values: 2x30}
      - {series: 'engram_replicas_repaired_total{job="engram",instance="bad"}', values: 0+0x30}
      - {series: 'engram_replicas_repaired_total{job="engram",instance="good"}', values: 0+0x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramReplicaRebuilt",instance="bad"}', value: 1}]

  - name: EngramSnapshotsPostponed
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_snapshots_put_off_total{job="engram",instance="bad"}', values: 0x20 1x9}
      - {series: 'engram_snapshots_put_off_total{job="engram",instance="good"}', values: 2x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramSnapshotsPostponed",instance="bad"}', value: 1}]

  - name: EngramClockWrong
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_clock_alarms_total{clock="behind",job="engram",instance="bad"}', values: 0+60x30}
      - {series: 'engram_clock_alarms_total{clock="behind",job="engram",instance="good"}', values: 0x29 5}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramClockWrong",instance="bad"}', value: 1}]

  - name: EngramAssociationsNotReplicated
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_overlay_lag_seconds{partition="1",job="engram",instance="bad"}', values: 0+60x30}
      - {series: 'engram_overlay_lag_seconds{partition="1",job="engram",instance="good"}', values: 2x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramAssociationsNotReplicated",instance="bad"}', value: 1}]

  - name: EngramAssociationsMissing
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_overlay_unaccounted_deltas{partition="1",job="engram",instance="bad"}', values: 4x30}
      - {series: 'engram_overlay_unaccounted_deltas{partition="1",job="engram",instance="good"}', values: 0x20 1x9}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramAssociationsMissing",instance="bad"}', value: 1}]

  - name: EngramBackupLagging
    interval: 1m
    input_series:
      - *up
      # It reports to another node after ten minutes.
      - {series: 'engram_backup_followed_timestamp_seconds{job="engram",caller="good",instance="a"}', values: 0+60x10 600x19}
      - {series: 'engram_backup_followed_timestamp_seconds{job="engram",caller="good",instance="b"}', values: _x11 660+60x19}
      - {series: 'engram_backup_followed_timestamp_seconds{job="engram",caller="good-after-a-pause",instance="a"}', values: 0x25 1560+60x4}
      - {series: 'engram_backup_followed_timestamp_seconds{job="engram",caller="bad",instance="a"}', values: 0+60x20 1200x9}
      # It dies, and then its node restarts.
      - {series: 'engram_backup_followed_timestamp_seconds{job="engram",caller="bad-and-forgotten",instance="c"}', values: 0+60x5 stale}
      # Another cluster has a caller of the same name.
      - {series: 'engram_backup_followed_timestamp_seconds{job="engram",namespace="good",caller="bad",instance="d"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (caller, namespace) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{caller="bad"}', value: 1}, {labels: '{caller="bad-and-forgotten"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing",caller="bad-and-forgotten"})
        eval_time: 6h
        exp_samples: [{labels: '{alertname="EngramBackupLagging"}', value: 1}]

  - name: EngramDefect
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_overlay_reused_dots{partition="1",job="engram",instance="bad"}', values: 0+0x30}
      - {series: 'engram_overlay_reused_dots{partition="1",job="engram",instance="good"}', values: 0+0x30}
      - {series: 'engram_overlay_divergences_total{job="engram",instance="bad"}', values: 0x20 1x9}
      - {series: 'engram_overlay_divergences_total{job="engram",instance="good"}', values: 0+0x30}
      - {series: 'engram_forwards_without_expiry_total{job="engram",instance="bad"}', values: 0+0x30}
      - {series: 'engram_forwards_without_expiry_total{job="engram",instance="good"}', values: 0+0x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramDefect",instance="bad"}', value: 1}]

  - name: EngramRequestsSlow
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_request_duration_seconds_bucket{method="recall",le="1",job="engram",instance="bad"}', values: 0+30x30}
      - {series: 'engram_request_duration_seconds_bucket{method="recall",le="1",job="engram",instance="good"}', values: 0+60x30}
      - {series: 'engram_request_duration_seconds_bucket{method="recall",le="5",job="engram",instance="bad"}', values: 0+60x30}
      - {series: 'engram_request_duration_seconds_bucket{method="recall",le="5",job="engram",instance="good"}', values: 0+60x30}
      - {series: 'engram_request_duration_seconds_bucket{method="recall",le="+Inf",job="engram",instance="bad"}', values: 0+60x30}
      - {series: 'engram_request_duration_seconds_bucket{method="recall",le="+Inf",job="engram",instance="good"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramRequestsSlow",instance="bad"}', value: 1}]

  - name: EngramDiskSlow
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_log_sync_duration_seconds_bucket{le="0.25",job="engram",instance="bad"}', values: 0+30x30}
      - {series: 'engram_log_sync_duration_seconds_bucket{le="0.25",job="engram",instance="good"}', values: 0+60x30}
      - {series: 'engram_log_sync_duration_seconds_bucket{le="5",job="engram",instance="bad"}', values: 0+60x30}
      - {series: 'engram_log_sync_duration_seconds_bucket{le="5",job="engram",instance="good"}', values: 0+60x30}
      - {series: 'engram_log_sync_duration_seconds_bucket{le="+Inf",job="engram",instance="bad"}', values: 0+60x30}
      - {series: 'engram_log_sync_duration_seconds_bucket{le="+Inf",job="engram",instance="good"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramDiskSlow",instance="bad"}', value: 1}]

  - name: EngramIndexingBehind
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_index_writers_held_total{job="engram",instance="bad"}', values: 0+60x30}
      - {series: 'engram_index_writers_held_total{job="engram",instance="good"}', values: 0x20 1x9}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramIndexingBehind",instance="bad"}', value: 1}]

  - name: EngramTracesNotExported
    interval: 1m
    input_series:
      - *up
      - {series: 'engram_trace_export_failures_total{job="engram",instance="bad"}', values: 0+60x30}
      - {series: 'engram_trace_export_failures_total{job="engram",instance="good"}', values: 0+1x30}
      - {series: 'engram_trace_exports_total{job="engram",instance="bad"}', values: 0+60x30}
      - {series: 'engram_trace_exports_total{job="engram",instance="good"}', values: 0+60x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="EngramTracesNotExported",instance="bad"}', value: 1}]
