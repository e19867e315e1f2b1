# Prometheus' own format: `promtool check rules` reads it, and a Prometheus without its operator can load it. The labels
# `namespace`, `pod` and `zone` on what servers export, and the job names `oned` and `onezone-operator`, come from the
# chart's monitors, or from the scrape configuration in docs/how-to/monitor.md.
groups:
  - name: onezone-zones
    rules:
      - alert: OneZoneNoLeader
        expr: |
          (max by (namespace, zone) (oned_is_leader) == 0)
            unless on (namespace, zone) (max by (namespace, zone) (oned_state{state="solo"}) == 1)
            unless on (namespace, zone) (onezone_zone_condition{condition="Hibernated"} != 0)
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} has no leader
          description: No server of the zone leads. Writes are refused until one does.
          runbook_url: docs/runbooks/OneZoneNoLeader.md
      - alert: OneZoneTwoLeaders
        expr: |
          count_values by (namespace, zone) ("term",
            max by (namespace, zone, pod) (oned_term)
              and on (namespace, zone, pod) (max by (namespace, zone, pod) (oned_is_leader) == 1)
          ) > 1
        labels:
          severity: critical
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} has two leaders in term {{ $labels.term }}
          description: Two servers claim leadership in the same term, which Raft excludes. Data may diverge.
          runbook_url: docs/runbooks/OneZoneTwoLeaders.md
      - alert: OneZoneQuorumAtRisk
        expr: |
          max by (namespace, zone) (oned_voters_reachable) <= max by (namespace, zone) (oned_voters_needed)
            and max by (namespace, zone) (oned_voters_reachable)
              < max by (namespace, zone) (oned_voters)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} stops writing if it loses one more server
          description: Only {{ $value }} voters answer the leader, which is no more than a majority.
          runbook_url: docs/runbooks/OneZoneQuorumAtRisk.md
      - alert: OneZoneServerDown
        expr: up{job="oned"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Server {{ $labels.namespace }}/{{ $labels.pod }} does not answer at its admin port
          description: Prometheus could not read the server's metrics for two minutes.
          runbook_url: docs/runbooks/OneZoneServerDown.md
      - alert: OneZoneServerImpaired
        expr: max by (namespace, zone, pod, name) (oned_impairment{severity!="notice"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Server {{ $labels.namespace }}/{{ $labels.pod }} is not fit to lead ({{ $labels.name }})
          description: For five minutes, it has had the impairment {{ $labels.name }}. `onezone check` gives the details and the remedy.
          runbook_url: docs/runbooks/OneZoneServerImpaired.md
      - alert: OneZoneFollowerUnreachable
        expr: oned_member_reachable == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} cannot reach its member {{ $labels.member }}
          description: The member has not answered the leader for longer than a minute.
          runbook_url: docs/runbooks/OneZoneFollowerUnreachable.md
      - alert: OneZoneFollowerLagging
        expr: oned_member_lag_entries > 1000
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.member }} of zone {{ $labels.namespace }}/{{ $labels.zone }} lags behind
          description: It is {{ $value }} entries behind the leader, and has been far behind for two minutes.
          runbook_url: docs/runbooks/OneZoneFollowerLagging.md
      - alert: OneZoneLearnerNotPromoted
        expr: |
          (oned_members - oned_voters > 0) and on (namespace, zone, pod) (oned_is_leader == 1)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} has a member that does not become a voter
          description: A server that was added, or lost its disk, has not caught up for 15 minutes.
          runbook_url: docs/runbooks/OneZoneLearnerNotPromoted.md
      - alert: OneZoneConfigurationNotCommitted
        expr: (oned_configuration_committed == 0) and on (namespace, zone, pod) (oned_is_leader == 1)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: A membership change of zone {{ $labels.namespace }}/{{ $labels.zone }} is not committed
          description: The leader has proposed a change of the server set that no majority has confirmed for two minutes.
          runbook_url: docs/runbooks/OneZoneConfigurationNotCommitted.md
      - alert: OneZoneLeaderFlapping
        expr: max by (namespace, zone) (changes(oned_term[15m])) > 3
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} keeps changing its leader
          description: The term changed {{ $value }} times in 15 minutes. Each change is a pause for writers.
          runbook_url: docs/runbooks/OneZoneLeaderFlapping.md
      - alert: OneZoneElectionsTooLong
        expr: |
          sum by (namespace, zone) (increase(oned_election_seconds_sum[30m]))
            / sum by (namespace, zone) (increase(oned_election_seconds_count[30m])) > 5
        labels:
          severity: warning
        annotations:
          summary: Elections of zone {{ $labels.namespace }}/{{ $labels.zone }} take too long
          description: From standing for election to serving took {{ $value | humanizeDuration }} on average.
          runbook_url: docs/runbooks/OneZoneElectionsTooLong.md
      - alert: OneZoneDatabaseTrouble
        expr: oned_database_condition{condition!="ok"} == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: The database of {{ $labels.namespace }}/{{ $labels.pod }} is {{ $labels.condition }}
          description: The server takes no part in its zone while its database cannot be used.
          runbook_url: docs/runbooks/OneZoneDatabaseTrouble.md
      - alert: OneZoneServerRefused
        expr: max by (namespace, zone, member) (oned_member_refused) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The data of {{ $labels.member }} is not that of zone {{ $labels.namespace }}/{{ $labels.zone }}
          description: Its votes do not count, and it was not replaced by a copy within a minute.
          runbook_url: docs/runbooks/OneZoneServerRefused.md
      - alert: OneZoneDatabasesDiffer
        expr: max by (namespace, zone) (oned_databases_differ) == 1
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: The servers of {{ $labels.namespace }}/{{ $labels.zone }} hold different data
          description: A disk has changed a row. No majority agrees on what is right, or the server could not be replaced.
          runbook_url: docs/runbooks/OneZoneDatabasesDiffer.md
      - alert: OneZoneDiskSlow
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, zone, pod, le) (rate(oned_fsync_seconds_bucket[5m]))) > 0.2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.namespace }}/{{ $labels.pod }} is slow
          description: One in a hundred syncs takes {{ $value | humanizeDuration }} or more. At 0.8 s a leader steps down.
          runbook_url: docs/runbooks/OneZoneDiskSlow.md
      - alert: OneZoneCommitsSlow
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, zone, le) (rate(oned_commit_seconds_bucket[5m]))) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Writes to zone {{ $labels.namespace }}/{{ $labels.zone }} are slow
          description: One in a hundred writes takes {{ $value | humanizeDuration }} or more until it is applied.
          runbook_url: docs/runbooks/OneZoneCommitsSlow.md
      - alert: OneZoneCallErrors
        expr: |
          sum by (namespace, zone) (rate(oned_calls_total{outcome=~"internal|replication"}[5m]))
            / sum by (namespace, zone) (rate(oned_calls_total[5m])) > 0.05
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Calls to zone {{ $labels.namespace }}/{{ $labels.zone }} fail
          description: "{{ $value | humanizePercentage }} of the calls end in an error of the zone, not of the caller."
          runbook_url: docs/runbooks/OneZoneCallErrors.md
      - alert: OneZoneCallsRejected
        expr: |
          sum by (namespace, zone, reason) (rate(oned_rejected_total[5m])) > 0.2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} rejects clients ({{ $labels.reason }})
          description: "A limit of the API's port turns {{ $value | humanize }} connections or requests a second away."
          runbook_url: docs/runbooks/OneZoneCallsRejected.md
      - alert: OneZoneStaleReads
        expr: oned_read_staleness_seconds > 10
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Server {{ $labels.namespace }}/{{ $labels.pod }} may answer with old data
          description: Its tables may be {{ $value }} seconds old; +Inf says that no bound is known.
          runbook_url: docs/runbooks/OneZoneStaleReads.md
      - alert: OneZoneOrderStuck
        # By zone, so that the alert stays the same when another server leads.
        expr: max by (namespace, zone) (oned_order_oldest_seconds) > 900
        labels:
          severity: warning
        annotations:
          summary: An operation on a host of zone {{ $labels.namespace }}/{{ $labels.zone }} does not finish
          description: A VM or an image has been waiting for its host for {{ $value | humanizeDuration }}.
          runbook_url: docs/runbooks/OneZoneOrderStuck.md
      - alert: OneZoneArchiveFailing
        expr: max by (namespace, zone) (oned_archive_lag_seconds) > 60 or max by (namespace, zone) (oned_archive_failing) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} cannot keep its archive up to date
          description: Recent changes may not be recoverable. The leader's /status has the reason.
          runbook_url: docs/runbooks/OneZoneArchiveFailing.md
      - alert: OneZoneArchiveGap
        expr: time() - max by (namespace, zone) (oned_archive_last_gap_timestamp_seconds > 0) < 3600
        # Another server may still fill it.
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The archive of zone {{ $labels.namespace }}/{{ $labels.zone }} has a gap
          description: A period that ended {{ $value | humanizeDuration }} ago cannot be restored.
          runbook_url: docs/runbooks/OneZoneArchiveGap.md
      - alert: OneZoneStandbyNotFollowing
        expr: max by (namespace, zone) (oned_standby_failing) > 0 or max by (namespace, zone) (oned_standby_lag_seconds) > 300
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} is a standby that does not follow its primary
          description: A promotion would lose the primary's recent changes. onezone show has the lag and the reason.
          runbook_url: docs/runbooks/OneZoneStandbyNotFollowing.md
      - alert: OneZoneInactive
        expr: max by (namespace, zone) (oned_zone_inactive) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} is not active, and is no standby
          description: It starts, monitors and restarts no VM. onezone show has the reason.
          runbook_url: docs/runbooks/OneZoneInactive.md
      - alert: OneZoneTakeoverReported
        expr: max by (namespace, zone) (oned_zone_takeover_reported) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} has a host which says that another zone has taken over
          description: It fences no host and restarts no VM. onezone show names the host.
          runbook_url: docs/runbooks/OneZoneTakeoverReported.md
      - alert: OneZoneFederationLagging
        expr: max by (namespace, zone) (oned_federation_silence_seconds) > 60 or max by (namespace, zone) (oned_federation_lag_changes) > 1000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} does not keep up with the master of its federation
          description: It does not learn of changed users and rights. onezone federation status has the reason.
          runbook_url: docs/runbooks/OneZoneFederationLagging.md
      - alert: OneZoneFederationWaiting
        expr: max by (namespace, zone) (oned_federation_waiting) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} is a restored master that waits for an administrator
          description: No zone of its federation can change users or rights. onezone federation status has the reason.
          runbook_url: docs/runbooks/OneZoneFederationWaiting.md
      - alert: OneZoneHostDown
        expr: max by (namespace, zone) (oned_hosts_silent + sum without (state) (oned_hosts_fenced)) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A host of zone {{ $labels.namespace }}/{{ $labels.zone }} is out of service
          description: "{{ $value }} hosts do not answer or are fenced."
          runbook_url: docs/runbooks/OneZoneHostDown.md
      - alert: OneZoneFencingFailing
        expr: max by (namespace, zone) (oned_hosts_fenced{state="fencing"}) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} cannot fence a host
          description: "The VMs of {{ $value }} hosts cannot start elsewhere."
          runbook_url: docs/runbooks/OneZoneFencingFailing.md
      - alert: OneZoneFencingSuspended
        expr: max by (namespace, zone) (oned_fencing_suspended_clusters) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} has lost most hosts of a cluster
          description: "The leader suspects its own network, and fences none of them."
          runbook_url: docs/runbooks/OneZoneFencingSuspended.md
      - alert: OneZoneVMsStranded
        expr: max by (namespace, zone) (oned_vms_stranded) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: VMs of zone {{ $labels.namespace }}/{{ $labels.zone }} cannot leave a fenced host
          description: "{{ $value }} VMs should restart elsewhere, but cannot."
          runbook_url: docs/runbooks/OneZoneVMsStranded.md
      - alert: OneZoneSnapshotStuck
        expr: oned_snapshot_sending_seconds > 600
        labels:
          severity: warning
        annotations:
          summary: A snapshot to {{ $labels.member }} of zone {{ $labels.namespace }}/{{ $labels.zone }} does not finish
          description: It has been under way for {{ $value | humanizeDuration }}.
          runbook_url: docs/runbooks/OneZoneSnapshotStuck.md
      - alert: OneZoneSnapshotsFail
        expr: |
          sum by (namespace, zone) (increase(oned_snapshots_total{outcome="failed"}[15m])) > 3
        labels:
          severity: warning
        annotations:
          summary: Snapshots of zone {{ $labels.namespace }}/{{ $labels.zone }} keep failing
          description: A server that needs the database does not get it, and stays without a vote.
          runbook_url: docs/runbooks/OneZoneSnapshotsFail.md
      - alert: OneZoneLogTooLong
        expr: oned_log_entries > 1e6
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The log of {{ $labels.namespace }}/{{ $labels.pod }} is not purged
          description: It holds {{ $value | humanize }} entries, several times the default of LOG_RETENTION.
          runbook_url: docs/runbooks/OneZoneLogTooLong.md
      - alert: OneZoneCertificateExpiring
        expr: |
          oned_certificate_not_after_seconds - time()
            < clamp_max((oned_certificate_not_after_seconds - oned_certificate_not_before_seconds) / 4, 30 * 86400)
            >= clamp_max((oned_certificate_not_after_seconds - oned_certificate_not_before_seconds) / 12, 7 * 86400)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Certificate {{ $labels.which }} of {{ $labels.namespace }}/{{ $labels.pod }} expires soon
          description: It expires in {{ $value | humanizeDuration }}. It should have been renewed long before.
          runbook_url: docs/runbooks/OneZoneCertificateExpiring.md
      - alert: OneZoneCertificateExpiresSoon
        expr: |
          oned_certificate_not_after_seconds - time()
            < clamp_max((oned_certificate_not_after_seconds - oned_certificate_not_before_seconds) / 12, 7 * 86400)
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: Certificate {{ $labels.which }} of {{ $labels.namespace }}/{{ $labels.pod }} expires within days
          description: It expires in {{ $value | humanizeDuration }}. After that no new connection can use it.
          runbook_url: docs/runbooks/OneZoneCertificateExpiresSoon.md
      # The name in release 0.1, kept for the routes and silences that use it.
      - alert: OneZoneCertificateEndsSoon
        expr: |
          oned_certificate_not_after_seconds - time()
            < clamp_max((oned_certificate_not_after_seconds - oned_certificate_not_before_seconds) / 12, 7 * 86400)
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: Certificate {{ $labels.which }} of {{ $labels.namespace }}/{{ $labels.pod }} expires within days
          description: It expires in {{ $value | humanizeDuration }}. This is the old name of OneZoneCertificateExpiresSoon; both fire.
          runbook_url: docs/runbooks/OneZoneCertificateEndsSoon.md
      - alert: OneZoneHookFailing
        expr: |
          sum by (namespace, zone, pod, role) (increase(oned_hook_runs_total{outcome="failed"}[10m])) > 2
        labels:
          severity: warning
        annotations:
          summary: The {{ $labels.role }} hook of {{ $labels.namespace }}/{{ $labels.pod }} fails
          description: The zone's address may lead to a server that does not lead.
          runbook_url: docs/runbooks/OneZoneHookFailing.md
      - alert: OneZoneFloatingIPInDoubt
        expr: |
          max by (namespace, zone, pod, address, reason) (oned_floating_address_in_doubt) > 0
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: The floating IP {{ $labels.address }} may be on two machines, or on none ({{ $labels.reason }})
          description: Clients may reach a machine that refuses their connections.
          runbook_url: docs/runbooks/OneZoneFloatingIPInDoubt.md
      - alert: OneZoneDatastoreFilling
        # A local system datastore has no size of its own: its space is on each host.
        expr: |
          label_replace(opennebula_datastore_free_bytes / opennebula_datastore_total_bytes < 0.1,
            "storage", "Datastore $1", "one_datastore_name", "(.*)")
          or
          label_replace(oned_host_disk_free_bytes / oned_host_disk_total_bytes < 0.1,
            "storage", "The disk of host $1", "one_host_id", "(.*)")
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.storage }} in {{ $labels.namespace }}/{{ $labels.zone }} is nearly full"
          description: Only {{ $value | humanizePercentage }} of its space is free. Guests pause when it is full.
          runbook_url: docs/runbooks/OneZoneDatastoreFilling.md
  - name: onezone-operator
    rules:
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
      - alert: OneZoneBackupStale
        expr: onezone_zone_condition{condition="BackupReady"} == 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} has no fresh backup
          description: Its schedule says that there should be one; the condition's message says what is wrong.
          runbook_url: docs/runbooks/OneZoneBackupStale.md
      - alert: OneZoneBackupFailing
        expr: onezone_backup_failures > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Backups of zone {{ $labels.namespace }}/{{ $labels.zone }} fail
          description: "{{ $value }} scheduled backups have failed since the last successful one."
          runbook_url: docs/runbooks/OneZoneBackupFailing.md
      - alert: OneZonePasswordsGuessed
        expr: sum by (namespace, zone, pod) (rate(oned_rejected_total{reason="wrong_passwords"}[5m])) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Somebody guesses passwords at {{ $labels.pod }}
          description: "{{ $value | humanize }} logins a second fail from addresses that sent too many wrong passwords, for one user or for many."
          runbook_url: docs/runbooks/OneZonePasswordsGuessed.md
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
