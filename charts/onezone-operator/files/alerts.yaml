# Prometheus' own format: `promtool check rules` reads it, and a Prometheus without its operator can load it. The labels
# `namespace`, `pod` and `zone` on what servers export, and the job names `oned` and `onezone-operator`, come from the
# chart's monitors, or from the scrape configuration in docs/how-to/monitor.md. On Kubernetes, also load alerts-operator.yaml.
groups:
  - name: onezone-zones
    rules:
      # The standing problems above a notice. The leader's list counts, because a server that is cut off misjudges the
      # zone.
      - record: onezone:problem
        expr: |
          max by (namespace, zone, name, severity, member) (
            (oned_problem{severity!="notice"} == 1 and on (namespace, zone, pod, instance) oned_is_leader == 1)
              or (oned_problem{severity!="notice"} == 1 unless on (namespace, zone) oned_is_leader == 1)
          )
      - alert: OneZoneDown
        # An active operator knows whether a zone without targets was deleted, and otherwise raises OneZoneQuorumLost.
        expr: |
          (
            max by (namespace, zone) (up{job="oned"}) == 0
              unless on (namespace, zone) onezone_zone_condition{condition="Hibernated"} != 0
          ) or (
            max by (namespace, zone) (last_over_time(up{job="oned"}[1d]))
              unless on (namespace, zone) up{job="oned"}
              unless on (namespace, zone) last_over_time(onezone_zone_condition{condition="Hibernated"}[25h]) != 0
              unless on (namespace, zone) (
                last_over_time(onezone_zone_condition{condition="Hibernated"}[25h])
                  and on () max_over_time(onezone_operator_leading[5m]) == 1
              )
          )
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: No server of zone {{ $labels.namespace }}/{{ $labels.zone }} answers
          description: Prometheus reaches none of its servers, or their targets have vanished within the last day.
          runbook_url: docs/runbooks/OneZoneDown.md
      - alert: OneZoneNoLeader
        expr: |
          (max by (namespace, zone) (onezone:problem{name=~"no_leader|no_quorum"}) or max by (namespace, zone) (oned_is_leader) == 0)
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
          max by (namespace, zone) (onezone:problem{name="quorum"})
            or max by (namespace, zone) (oned_voters_reachable) <= max by (namespace, zone) (oned_voters_needed)
            and max by (namespace, zone) (oned_voters_reachable)
              < max by (namespace, zone) (oned_voters)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} stops writing if it loses one more server
          description: A voter is missing, and those that remain are no more than a majority.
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
          description: One in a hundred syncs takes {{ $value | humanizeDuration }} or more.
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
        expr: max by (namespace, zone) (onezone:problem{name="archive"})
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
        expr: max by (namespace, zone) (onezone:problem{name="standby"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} is a standby that does not follow its primary
          description: A promotion would lose the primary's recent changes. onezone show has the lag and the reason.
          runbook_url: docs/runbooks/OneZoneStandbyNotFollowing.md
      - alert: OneZoneInactive
        expr: max by (namespace, zone) (onezone:problem{name="inactive"})
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} is not active, and is no standby
          description: It starts, monitors and restarts no VM. onezone show has the reason.
          runbook_url: docs/runbooks/OneZoneInactive.md
      - alert: OneZoneTakeoverReported
        expr: max by (namespace, zone) (onezone:problem{name="takeover"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} has learnt that another zone may have taken over
          description: Only one of the two may run. onezone check says who reported it.
          runbook_url: docs/runbooks/OneZoneTakeoverReported.md
      - alert: OneZoneFederationLagging
        expr: max by (namespace, zone) (onezone:problem{name="federation"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} does not keep up with the master of its federation
          description: It does not learn of changed users and rights. onezone federation status has the reason.
          runbook_url: docs/runbooks/OneZoneFederationLagging.md
      - alert: OneZoneFederationWaiting
        expr: max by (namespace, zone) (onezone:problem{name="federation_waiting"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} is a restored master that waits for an administrator
          description: No zone of its federation can change users or rights. onezone federation status has the reason.
          runbook_url: docs/runbooks/OneZoneFederationWaiting.md
      - alert: OneZoneHostDown
        expr: |
          max by (namespace, zone) (onezone:problem{name="host_down"})
            or max by (namespace, zone) (oned_hosts_silent + sum without (state) (oned_hosts_fenced)) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A host of zone {{ $labels.namespace }}/{{ $labels.zone }} is out of service
          description: A host is in the state ERROR, does not answer or is fenced.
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
      - alert: OneZoneBackupStale
        expr: |
          onezone_zone_condition{condition="BackupReady"} == 0
            or on (namespace, zone) max by (namespace, zone) (onezone:problem{name="backup"})
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} has no fresh backup
          description: Its schedule says that there should be one. `onezone check`, or the condition BackupReady, says what is wrong.
          runbook_url: docs/runbooks/OneZoneBackupStale.md
      - alert: OneZonePasswordsGuessed
        expr: sum by (namespace, zone, pod) (rate(oned_rejected_total{reason="wrong_passwords"}[5m])) > 0.05
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Somebody guesses passwords at {{ $labels.pod }}
          description: "{{ $value | humanize }} logins a second fail from addresses that sent too many wrong passwords, for one user or for many."
          runbook_url: docs/runbooks/OneZonePasswordsGuessed.md
      - alert: OneZoneCloudScrapeFailing
        expr: |
          count by (namespace, zone) (
            up{job="oned-cloud"} == 0 unless on (namespace, zone, instance) up{job="oned"} == 0
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The metrics of hosts and VMs of zone {{ $labels.namespace }}/{{ $labels.zone }} cannot be scraped
          description: "{{ $value }} running servers do not serve /metrics/cloud, perhaps because the token is wrong."
          runbook_url: docs/runbooks/OneZoneCloudScrapeFailing.md
      - alert: OneZoneNotScraped
        expr: absent(up{job=~"oned|onezone-operator"})
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Prometheus has no target of any zone
          description: Without targets in the job oned, nothing would report a zone that is down.
          runbook_url: docs/runbooks/OneZoneNotScraped.md
      - alert: OneZoneOperatorRulesMissing
        expr: count(onezone_operator_leading) unless onezone:operator_rules_loaded
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The operator's alerts are not loaded
          description: Prometheus scrapes an operator, but lacks the rules of alerts-operator.yaml.
          runbook_url: docs/runbooks/OneZoneOperatorRulesMissing.md
      # The problems that no alert above shows, or reports in more detail.
      - record: onezone:problem:other
        expr: |
          onezone:problem{name!~"no_leader|no_quorum|quorum|archive|standby|inactive|takeover|federation|federation_waiting|host_down|backup"}
            unless on (namespace, zone, name) ALERTS{alertname="OneZoneServerImpaired"}
            unless (onezone:problem{name=~"stays|no_successor"}
              and on (namespace, zone) ALERTS{alertname="OneZoneServerImpaired"})
            unless (onezone:problem{name="no_successor"}
              and on (namespace, zone) ALERTS{alertname="OneZoneQuorumAtRisk"})
            unless (onezone:problem{name="unreachable"}
              and on (namespace, zone) ALERTS{alertname=~"OneZone(ServerDown|FollowerUnreachable)"})
            unless (onezone:problem{name="learner"}
              and on (namespace, zone) ALERTS{alertname="OneZoneLearnerNotPromoted"})
            unless (onezone:problem{name="lagging"}
              and on (namespace, zone) ALERTS{alertname="OneZoneFollowerLagging"})
            unless (onezone:problem{name="trouble"}
              and on (namespace, zone) ALERTS{alertname=~"OneZone(DatabaseTrouble|DatabasesDiffer|ServerRefused|FloatingIPInDoubt)"})
            unless (onezone:problem{name="floating_ip"}
              and on (namespace, zone) ALERTS{alertname="OneZoneFloatingIPInDoubt"})
            unless (onezone:problem{name="disks_slow"}
              and on (namespace, zone) ALERTS{alertname="OneZoneDiskSlow"})
            unless (onezone:problem{name="certificate"}
              and on (namespace, zone) ALERTS{alertname=~"OneZone(CertificateExpiring|CertificateExpiresSoon)"})
            unless (onezone:problem{name=~"datastore_full|host_disk_full"}
              and on (namespace, zone) ALERTS{alertname="OneZoneDatastoreFilling"})
      - alert: OneZoneProblem
        expr: onezone:problem:other{severity!="critical"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} has the problem {{ $labels.name }}{{ with $labels.member }} on {{ . }}{{ end }}
          description: A standing problem has no alert of its own. `onezone check` gives the details and the remedy.
          runbook_url: docs/runbooks/OneZoneProblem.md
      - alert: OneZoneProblemCritical
        expr: onezone:problem:other{severity="critical"}
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Zone {{ $labels.namespace }}/{{ $labels.zone }} has the problem {{ $labels.name }}{{ with $labels.member }} on {{ . }}{{ end }}
          description: A critical standing problem has no alert of its own. `onezone check` gives the details and the remedy.
          runbook_url: docs/runbooks/OneZoneProblemCritical.md
