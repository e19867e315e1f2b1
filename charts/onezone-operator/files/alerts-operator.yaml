# The rules that need the operator. On Kubernetes, load them together with alerts.yaml.
groups:
  - name: onezone-operator
    rules:
      - record: onezone:operator_rules_loaded
        expr: vector(1)
      - alert: OneZoneQuorumLost
        expr: |
          (onezone_zone_condition{condition="Quorate"} == 0)
            unless on (namespace, zone) (onezone_zone_condition{condition="Hibernated"} != 0)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The operator sees no quorum in zone {{ $labels.namespace }}/{{ $labels.zone }}
          description: Fewer voters answer than a majority, or the zone was never bootstrapped. Nothing can be written.
          runbook_url: docs/runbooks/OneZoneQuorumLost.md
      - alert: OneZoneRoutingStale
        expr: |-
          onezone_zone_condition{condition="RoutingInSync"} == 0
            or max by (namespace, zone) (oned_route_unconfirmed_seconds) > 10
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: The Service of zone {{ $labels.namespace }}/{{ $labels.zone }} does not route to its leader
          description: Clients reach a server that forwards or refuses what they ask, or reach none.
          runbook_url: docs/runbooks/OneZoneRoutingStale.md
      - alert: OneZoneDegraded
        expr: onezone_zone_condition{condition="Degraded"} == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} is degraded
          description: Something that was there is missing, or the operator is stuck; the condition's message says what.
          runbook_url: docs/runbooks/OneZoneDegraded.md
      - alert: OneZoneServersNotSpread
        expr: onezone_zone_condition{condition="ServersSpread"} == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} has a majority in one failure domain
          description: The loss of one node or availability zone would stop the zone.
          runbook_url: docs/runbooks/OneZoneServersNotSpread.md
      - alert: OneZoneBackupFailing
        expr: onezone_backup_failures > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Backups of zone {{ $labels.namespace }}/{{ $labels.zone }} fail
          description: "{{ $value }} scheduled backups have failed since the last successful one."
          runbook_url: docs/runbooks/OneZoneBackupFailing.md
      - alert: OneZoneOperatorDown
        expr: absent(onezone_operator_leading == 1)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: No operator is active
          description: Zones serve and fail over without it. Scaling, repairs and updates wait.
          runbook_url: docs/runbooks/OneZoneOperatorDown.md
      - alert: OneZoneOperatorNotReconciling
        expr: time() - onezone_operator_last_success_timestamp_seconds > 300
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} has not been reconciled for a while
          description: The last successful reconciliation was {{ $value | humanizeDuration }} ago.
          runbook_url: docs/runbooks/OneZoneOperatorNotReconciling.md
      - alert: OneZoneOperatorWatchFailing
        expr: count by (namespace, reason) (onezone_operator_watch_failing)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The operator cannot watch namespace {{ $labels.namespace }}
          description: "Kinds that are {{ $labels.reason }}: {{ $value }}. Resources that depend on them are not reconciled."
          runbook_url: docs/runbooks/OneZoneOperatorWatchFailing.md
      - alert: OneZoneOperatorErrors
        expr: |
          sum by (error) (rate(onezone_operator_errors_total[10m]))
            / ignoring (error) group_left () sum (rate(onezone_operator_pass_seconds_count[10m])) > 0.2
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Reconciliations fail with {{ $labels.error }}
          description: "{{ $value | humanizePercentage }} of all reconciliations fail with this error."
          runbook_url: docs/runbooks/OneZoneOperatorErrors.md
      - alert: OneZoneOperatorQueueOld
        expr: |
          histogram_quantile(0.95, sum by (le) (rate(onezone_operator_queue_seconds_bucket[5m]))) > 10
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Zones wait too long for the operator
          description: One event in twenty waits {{ $value | humanizeDuration }} or more until its zone is reconciled.
          runbook_url: docs/runbooks/OneZoneOperatorQueueOld.md
      - alert: OneZoneFixtureStalled
        expr: max by (namespace, zone, kind, name) (onezone_fixture_stalled) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A fixture is not in force
          description: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} of zone {{ $labels.zone }} is stalled."
          runbook_url: docs/runbooks/OneZoneFixtureStalled.md
