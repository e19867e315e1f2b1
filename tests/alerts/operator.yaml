# When the alerts on what the operator tells fire, and when they do not.
# Run by test_alerts.py, or by hand: promtool test rules tests/alerts/operator.yaml
rule_files:
  - ../../charts/onezone-operator/files/alerts.yaml
  - ../../charts/onezone-operator/files/alerts-operator.yaml
evaluation_interval: 15s
tests:
  - name: "OneZoneQuorumLost fires when too few voters answer"
    interval: 15s
    input_series:
      - series: 'onezone_zone_condition{condition="Quorate", namespace="n", zone="z"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneQuorumLost", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneQuorumLost", alertstate="firing", condition="Quorate", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneQuorumLost does not fire while the operator does not know"
    interval: 15s
    input_series:
      - series: 'onezone_zone_condition{condition="Quorate", namespace="n", zone="z"}'
        values: '-1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneQuorumLost", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
  - name: "OneZoneQuorumLost fires for a zone that is awake, beside one that sleeps"
    interval: 15s
    input_series:
      - series: 'onezone_zone_condition{condition="Quorate", namespace="n", zone="awake"}'
        values: '0+0x60'
      - series: 'onezone_zone_condition{condition="Hibernated", namespace="n", zone="awake"}'
        values: '0+0x60'
      - series: 'onezone_zone_condition{condition="Quorate", namespace="n", zone="asleep"}'
        values: '0+0x60'
      - series: 'onezone_zone_condition{condition="Hibernated", namespace="n", zone="asleep"}'
        values: '1+0x60'
      - series: 'onezone_zone_condition{condition="Quorate", namespace="n", zone="drowsy"}'
        values: '0+0x60'
      - series: 'onezone_zone_condition{condition="Hibernated", namespace="n", zone="drowsy"}'
        values: '-1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneQuorumLost", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneQuorumLost", alertstate="firing", condition="Quorate", namespace="n", zone="awake", severity="critical"}'
            value: 1
  - name: "OneZoneServersNotSpread fires when a majority stays on one node"
    interval: 1m
    input_series:
      - series: 'onezone_zone_condition{condition="ServersSpread", namespace="n", zone="z"}'
        values: '0+0x30'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneServersNotSpread", alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneServersNotSpread", alertstate="firing", condition="ServersSpread", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneServersNotSpread does not fire when spreading is off"
    interval: 1m
    input_series:
      - series: 'onezone_zone_condition{condition="ServersSpread", namespace="n", zone="z"}'
        values: '-1+0x30'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneServersNotSpread", alertstate="firing"}
        eval_time: 20m
        exp_samples: []
  - name: "OneZoneRoutingStale fires when the Service leads elsewhere"
    interval: 15s
    input_series:
      - series: 'onezone_zone_condition{condition="RoutingInSync", namespace="n", zone="z"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneRoutingStale", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneRoutingStale", alertstate="firing", condition="RoutingInSync", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneRoutingStale does not fire during a failover"
    interval: 15s
    input_series:
      - series: 'onezone_zone_condition{condition="RoutingInSync", namespace="n", zone="z"}'
        values: '1 0 1+0x40'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneRoutingStale", alertstate="firing"}
        eval_time: 1m
        exp_samples: []
  - name: "OneZoneRoutingStale fires by the leader's own word while the operator is away"
    interval: 15s
    input_series:
      - series: 'oned_route_unconfirmed_seconds{server="z-0", namespace="n", zone="z"}'
        values: '1 15+15x60'
      - series: 'oned_route_unconfirmed_seconds{server="y-0", namespace="n", zone="y"}'
        values: '1 2x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneRoutingStale", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneRoutingStale", alertstate="firing", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneDegraded fires after ten minutes"
    interval: 15s
    input_series:
      - series: 'onezone_zone_condition{condition="Degraded", namespace="n", zone="z"}'
        values: '1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDegraded", alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneDegraded", alertstate="firing", condition="Degraded", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneDegraded does not fire for a restart, or a zone that is not ready for another reason"
    interval: 15s
    input_series:
      - series: 'onezone_zone_condition{condition="Degraded", namespace="n", zone="z"}'
        values: '1+0x8 0+0x60'
      - series: 'onezone_zone_condition{condition="Ready", namespace="n", zone="z"}'
        values: '1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDegraded", alertstate="firing"}
        eval_time: 12m
        exp_samples: []
  - name: "OneZoneOperatorDown fires when none is scraped"
    interval: 15s
    input_series:
      - series: 'up{job="onezone-operator", instance="a"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOperatorDown", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneOperatorDown", alertstate="firing", severity="warning"}'
            value: 1
  - name: "OneZoneOperatorDown fires when all stand by"
    interval: 15s
    input_series:
      - series: 'onezone_operator_leading{job="onezone-operator", instance="a"}'
        values: '0+0x60'
      - series: 'onezone_operator_leading{job="onezone-operator", instance="b"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOperatorDown", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneOperatorDown", alertstate="firing", severity="warning"}'
            value: 1
  - name: "OneZoneOperatorDown does not fire while one is at work, and in a change of who is"
    interval: 15s
    input_series:
      - series: 'onezone_operator_leading{job="onezone-operator", instance="a"}'
        values: '0+0x60'
      - series: 'onezone_operator_leading{job="onezone-operator", instance="b"}'
        values: '1+0x10 0 0 1+0x48'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOperatorDown", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
  - name: "OneZoneOperatorNotReconciling fires when the last success was at zero o'clock"
    interval: 15s
    input_series:
      - series: 'onezone_operator_last_success_timestamp_seconds{namespace="n", zone="z"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOperatorNotReconciling", alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneOperatorNotReconciling", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneOperatorNotReconciling does not fire when it was a minute ago"
    interval: 15s
    input_series:
      - series: 'onezone_operator_last_success_timestamp_seconds{namespace="n", zone="z"}'
        values: '-60+15x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOperatorNotReconciling", alertstate="firing"}
        eval_time: 10m
        exp_samples: []
  - name: "OneZoneOperatorErrors fires when half of the passes fail"
    interval: 15s
    input_series:
      - series: 'onezone_operator_errors_total{error="Unavailable"}'
        values: '0+5x200'
      - series: 'onezone_operator_pass_seconds_count'
        values: '0+10x200'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOperatorErrors", alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneOperatorErrors", alertstate="firing", error="Unavailable", severity="warning"}'
            value: 1
  - name: "OneZoneOperatorErrors does not fire when one in a hundred does"
    interval: 15s
    input_series:
      - series: 'onezone_operator_errors_total{error="Conflict"}'
        values: '0+1x200'
      - series: 'onezone_operator_pass_seconds_count'
        values: '0+100x200'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOperatorErrors", alertstate="firing"}
        eval_time: 30m
        exp_samples: []
  - name: "OneZoneOperatorQueueOld fires when wake-ups wait half a minute"
    interval: 15s
    input_series:
      - series: 'onezone_operator_queue_seconds_bucket{le="5.0"}'
        values: '0+0x200'
      - series: 'onezone_operator_queue_seconds_bucket{le="10.0"}'
        values: '0+0x200'
      - series: 'onezone_operator_queue_seconds_bucket{le="30.0"}'
        values: '0+10x200'
      - series: 'onezone_operator_queue_seconds_bucket{le="+Inf"}'
        values: '0+10x200'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOperatorQueueOld", alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneOperatorQueueOld", alertstate="firing", severity="warning"}'
            value: 1
  - name: "OneZoneOperatorQueueOld does not fire when passes begin at once"
    interval: 15s
    input_series:
      - series: 'onezone_operator_queue_seconds_bucket{le="0.1"}'
        values: '0+100x200'
      - series: 'onezone_operator_queue_seconds_bucket{le="10.0"}'
        values: '0+100x200'
      - series: 'onezone_operator_queue_seconds_bucket{le="30.0"}'
        values: '0+101x200'
      - series: 'onezone_operator_queue_seconds_bucket{le="+Inf"}'
        values: '0+101x200'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOperatorQueueOld", alertstate="firing"}
        eval_time: 20m
        exp_samples: []
  - name: "OneZoneFixtureStalled fires when a fixture stays stalled, for whatever reasons"
    interval: 1m
    input_series:
      - series: 'onezone_fixture_stalled{kind="OneImage", name="i", namespace="n", reason="Invalid", zone="z"}'
        values: '1+0x9 stale'
      - series: 'onezone_fixture_stalled{kind="OneImage", name="i", namespace="n", reason="Failed", zone="z"}'
        values: '_x10 1+0x20'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFixtureStalled", alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneFixtureStalled", alertstate="firing", kind="OneImage", name="i", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneFixtureStalled does not fire for a manifest that is corrected within minutes"
    interval: 1m
    input_series:
      - series: 'onezone_fixture_stalled{kind="OneImage", name="i", namespace="n", reason="Invalid", zone="z"}'
        values: '1+0x9 stale'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFixtureStalled", alertstate="firing"}
        eval_time: 20m
        exp_samples: []
  - name: "OneZoneBackupStale fires when there has been no fresh backup for an hour"
    interval: 1m
    input_series:
      - series: 'onezone_zone_condition{condition="BackupReady", namespace="n", zone="z"}'
        values: '0+0x100'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneBackupStale", alertstate="firing"}
        eval_time: 90m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneBackupStale", alertstate="firing", condition="BackupReady", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneBackupStale does not fire where no backups are wanted, or for one that is late by minutes"
    interval: 1m
    input_series:
      - series: 'onezone_zone_condition{condition="BackupReady", namespace="n", zone="a"}'
        values: '-1+0x100'
      - series: 'onezone_zone_condition{condition="BackupReady", namespace="n", zone="z"}'
        values: '1 1 0+0x30 1+0x100'
      - series: 'onezone_zone_condition{condition="RoutingInSync", namespace="n", zone="z"}'
        values: '0+0x100'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneBackupStale", alertstate="firing"}
        eval_time: 90m
        exp_samples: []
  - name: "OneZoneBackupFailing fires when a scheduled backup failed"
    interval: 1m
    input_series:
      - series: 'onezone_backup_failures{namespace="n", zone="z"}'
        values: '0 0 1+0x30'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneBackupFailing", alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneBackupFailing", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneBackupFailing does not fire once one succeeded again"
    interval: 1m
    input_series:
      - series: 'onezone_backup_failures{namespace="n", zone="z"}'
        values: '1 1 0+0x30'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneBackupFailing", alertstate="firing"}
        eval_time: 15m
        exp_samples: []
  - name: "OneZoneOperatorWatchFailing fires once for a namespace, and not for a brief failure"
    interval: 15s
    input_series:
      - series: 'onezone_operator_watch_failing{namespace="gone", kind="Pod", reason="Forbidden"}'
        values: '1+0x60'
      - series: 'onezone_operator_watch_failing{namespace="gone", kind="Job", reason="Forbidden"}'
        values: '1+0x60'
      - series: 'onezone_operator_watch_failing{namespace="healed", kind="Job", reason="Forbidden"}'
        values: '1+0x8 stale'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOperatorWatchFailing", alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneOperatorWatchFailing", alertstate="firing", namespace="gone", reason="Forbidden", severity="warning"}'
            value: 1
  - name: "OneZoneOperatorWatchFailing does not fire while CRDs are being applied"
    interval: 15s
    input_series:
      - series: 'onezone_operator_watch_failing{namespace="*", kind="OneHost", reason="NotInstalled"}'
        values: '1+0x12 stale'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOperatorWatchFailing", alertstate="firing"}
        eval_time: 6m
        exp_samples: []
  - name: "OneZoneDown does not fire for a deleted zone"
    interval: 1m
    input_series:
      - series: 'up{job="oned", namespace="n", zone="z", instance="z-0"}'
        values: '1 1 stale'
      - series: 'onezone_zone_condition{condition="Hibernated", namespace="n", zone="z"}'
        values: '0 0 stale'
      - series: 'onezone_operator_leading'
        values: '1+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDown", alertstate="firing"}
        eval_time: 12m
        exp_samples: []
  - name: "OneZoneDown does not fire for a hibernated zone, even without the operator"
    interval: 1m
    input_series:
      - series: 'up{job="oned", namespace="n", zone="z", instance="z-0"}'
        values: '1 1 stale'
      - series: 'onezone_zone_condition{condition="Hibernated", namespace="n", zone="z"}'
        values: '0 1 stale'
      - series: 'onezone_operator_leading'
        values: '1 1 stale'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDown", alertstate="firing"}
        eval_time: 12m
        exp_samples: []
  - name: "OneZoneDown fires when the zone vanishes with its operator"
    interval: 1m
    input_series:
      - series: 'up{job="oned", namespace="n", zone="z", instance="z-0"}'
        values: '1 1 stale'
      - series: 'onezone_zone_condition{condition="Hibernated", namespace="n", zone="z"}'
        values: '0 0 stale'
      - series: 'onezone_operator_leading'
        values: '1 1 stale'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDown", alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneDown", alertstate="firing", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneNotScraped does not fire for an operator without zones"
    interval: 1m
    input_series:
      - series: 'up{job="onezone-operator"}'
        values: '1+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneNotScraped", alertstate="firing"}
        eval_time: 12m
        exp_samples: []
  - name: "OneZoneOperatorRulesMissing does not fire with both files"
    interval: 1m
    input_series:
      - series: 'onezone_operator_leading'
        values: '1+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOperatorRulesMissing", alertstate="firing"}
        eval_time: 12m
        exp_samples: []
