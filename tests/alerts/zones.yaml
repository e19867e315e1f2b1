# When the alerts on servers fire, and when they do not.
# Run by test_alerts.py, or by hand: promtool test rules tests/alerts/zones.yaml
rule_files: [../../charts/onezone-operator/files/alerts.yaml]
evaluation_interval: 15s
tests:
  - name: "OneZoneNoLeader fires while all servers follow"
    interval: 15s
    input_series:
      - series: 'oned_is_leader{namespace="n", pod="z-0", zone="z"}'
        values: '0+0x60'
      - series: 'oned_is_leader{namespace="n", pod="z-1", zone="z"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneNoLeader", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneNoLeader", alertstate="firing", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneNoLeader does not fire while an election lasts 15 seconds"
    interval: 15s
    input_series:
      - series: 'oned_is_leader{namespace="n", pod="z-0", zone="z"}'
        values: '1 1 0 1+0x10'
      - series: 'oned_is_leader{namespace="n", pod="z-1", zone="z"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneNoLeader", alertstate="firing"}
        eval_time: 1m
        exp_samples: []
  - name: "OneZoneNoLeader does not fire for a server without a zone"
    interval: 15s
    input_series:
      - series: 'oned_is_leader{namespace="n", pod="z-0", zone="z"}'
        values: '0+0x60'
      - series: 'oned_state{state="solo", namespace="n", pod="z-0", zone="z"}'
        values: '1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneNoLeader", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
  - name: "OneZoneNoLeader does not fire while the zone is put to sleep"
    interval: 15s
    input_series:
      - series: 'oned_is_leader{namespace="n", pod="z-0", zone="z"}'
        values: '0+0x60'
      - series: 'onezone_zone_condition{condition="Hibernated", namespace="n", zone="z"}'
        values: '-1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneNoLeader", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
  - name: "OneZoneTwoLeaders fires for two leaders in one term"
    interval: 15s
    input_series:
      - series: 'oned_is_leader{namespace="n", pod="z-0", zone="z"}'
        values: '1+0x60'
      - series: 'oned_is_leader{namespace="n", pod="z-1", zone="z"}'
        values: '1+0x60'
      - series: 'oned_term{namespace="n", pod="z-0", zone="z"}'
        values: '7+0x60'
      - series: 'oned_term{namespace="n", pod="z-1", zone="z"}'
        values: '7+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneTwoLeaders", alertstate="firing"}
        eval_time: 1m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneTwoLeaders", alertstate="firing", namespace="n", zone="z", term="7", severity="critical"}'
            value: 1
  - name: "OneZoneTwoLeaders does not fire for a deposed leader of an earlier term, or followers of the same"
    interval: 15s
    input_series:
      - series: 'oned_is_leader{namespace="n", pod="z-0", zone="z"}'
        values: '1+0x60'
      - series: 'oned_is_leader{namespace="n", pod="z-1", zone="z"}'
        values: '1+0x60'
      - series: 'oned_is_leader{namespace="n", pod="z-2", zone="z"}'
        values: '0+0x60'
      - series: 'oned_term{namespace="n", pod="z-0", zone="z"}'
        values: '6+0x60'
      - series: 'oned_term{namespace="n", pod="z-1", zone="z"}'
        values: '7+0x60'
      - series: 'oned_term{namespace="n", pod="z-2", zone="z"}'
        values: '7+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneTwoLeaders", alertstate="firing"}
        eval_time: 1m
        exp_samples: []
  - name: "OneZoneQuorumAtRisk fires when two of three voters answer"
    interval: 15s
    input_series:
      - series: 'oned_voters_reachable{server="z-0", namespace="n", pod="z-0", zone="z"}'
        values: '2+0x60'
      - series: 'oned_voters_needed{server="z-0", namespace="n", pod="z-0", zone="z"}'
        values: '2+0x60'
      - series: 'oned_voters{namespace="n", pod="z-0", zone="z"}'
        values: '3+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneQuorumAtRisk", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneQuorumAtRisk", alertstate="firing", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneQuorumAtRisk does not fire when four of five voters answer"
    interval: 15s
    input_series:
      - series: 'oned_voters_reachable{server="z-0", namespace="n", pod="z-0", zone="z"}'
        values: '4+0x60'
      - series: 'oned_voters_needed{server="z-0", namespace="n", pod="z-0", zone="z"}'
        values: '3+0x60'
      - series: 'oned_voters{namespace="n", pod="z-0", zone="z"}'
        values: '5+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneQuorumAtRisk", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
  - name: "OneZoneQuorumAtRisk does not fire for a whole zone of two"
    interval: 15s
    input_series:
      - series: 'oned_voters_reachable{server="z-0", namespace="n", pod="z-0", zone="z"}'
        values: '2+0x60'
      - series: 'oned_voters_needed{server="z-0", namespace="n", pod="z-0", zone="z"}'
        values: '2+0x60'
      - series: 'oned_voters{namespace="n", pod="z-0", zone="z"}'
        values: '2+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneQuorumAtRisk", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
  - name: "OneZoneServerDown fires when a server is not scraped"
    interval: 15s
    input_series:
      - series: 'up{job="oned", namespace="n", pod="z-0", zone="z"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneServerDown", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneServerDown", alertstate="firing", job="oned", namespace="n", pod="z-0", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneServerDown does not fire when another job is down"
    interval: 15s
    input_series:
      - series: 'up{job="other", namespace="n", pod="z-0", zone="z"}'
        values: '0+0x60'
      - series: 'up{job="oned", namespace="n", pod="z-0", zone="z"}'
        values: '1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneServerDown", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
  - name: "OneZoneFollowerUnreachable fires for a silent member"
    interval: 15s
    input_series:
      - series: 'oned_member_reachable{member="z-2", namespace="n", pod="z-0", zone="z"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFollowerUnreachable", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneFollowerUnreachable", alertstate="firing", member="z-2", namespace="n", pod="z-0", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneFollowerUnreachable does not fire for a restart of half a minute"
    interval: 15s
    input_series:
      - series: 'oned_member_reachable{member="z-2", namespace="n", pod="z-0", zone="z"}'
        values: '1 0 0 1+0x30'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFollowerUnreachable", alertstate="firing"}
        eval_time: 1m
        exp_samples: []
  - name: "OneZoneFollowerLagging fires for 5,000 entries"
    interval: 15s
    input_series:
      - series: 'oned_member_lag_entries{member="z-2", namespace="n", pod="z-0", zone="z"}'
        values: '5000+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFollowerLagging", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneFollowerLagging", alertstate="firing", member="z-2", namespace="n", pod="z-0", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneFollowerLagging does not fire for a member that catches up"
    interval: 15s
    input_series:
      - series: 'oned_member_lag_entries{member="z-2", namespace="n", pod="z-0", zone="z"}'
        values: '5000-1000x5 0+0x30'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFollowerLagging", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
  - name: "OneZoneLearnerNotPromoted fires when a member has no vote for long"
    interval: 15s
    input_series:
      - series: 'oned_members{namespace="n", pod="z-0", zone="z"}'
        values: '3+0x100'
      - series: 'oned_voters{namespace="n", pod="z-0", zone="z"}'
        values: '2+0x100'
      - series: 'oned_is_leader{namespace="n", pod="z-0", zone="z"}'
        values: '1+0x100'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneLearnerNotPromoted", alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneLearnerNotPromoted", alertstate="firing", namespace="n", pod="z-0", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneLearnerNotPromoted does not fire while a new server catches up"
    interval: 15s
    input_series:
      - series: 'oned_members{namespace="n", pod="z-0", zone="z"}'
        values: '3+0x100'
      - series: 'oned_voters{namespace="n", pod="z-0", zone="z"}'
        values: '2+0x20 3+0x80'
      - series: 'oned_is_leader{namespace="n", pod="z-0", zone="z"}'
        values: '1+0x100'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneLearnerNotPromoted", alertstate="firing"}
        eval_time: 20m
        exp_samples: []
  - name: "OneZoneConfigurationNotCommitted fires when the leader's change hangs"
    interval: 15s
    input_series:
      - series: 'oned_configuration_committed{namespace="n", pod="z-0", zone="z"}'
        values: '0+0x60'
      - series: 'oned_is_leader{namespace="n", pod="z-0", zone="z"}'
        values: '1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneConfigurationNotCommitted", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneConfigurationNotCommitted", alertstate="firing", namespace="n", pod="z-0", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneConfigurationNotCommitted does not fire on a follower that only knows less"
    interval: 15s
    input_series:
      - series: 'oned_configuration_committed{namespace="n", pod="z-1", zone="z"}'
        values: '0+0x60'
      - series: 'oned_is_leader{namespace="n", pod="z-1", zone="z"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneConfigurationNotCommitted", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
  - name: "OneZoneLeaderFlapping fires for a new term every minute"
    interval: 15s
    input_series:
      - series: 'oned_term{namespace="n", pod="z-0", zone="z"}'
        values: '1 1 1 2 2 2 2 3 3 3 3 4 4 4 4 5 5 5 5 6 6 6 6 7+0x20'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneLeaderFlapping", alertstate="firing"}
        eval_time: 8m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneLeaderFlapping", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneLeaderFlapping does not fire for one failover"
    interval: 15s
    input_series:
      - series: 'oned_term{namespace="n", pod="z-0", zone="z"}'
        values: '1+0x10 2+0x40'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneLeaderFlapping", alertstate="firing"}
        eval_time: 10m
        exp_samples: []
  - name: "OneZoneElectionsTooLong fires when one takes 12 seconds"
    interval: 15s
    input_series:
      - series: 'oned_election_seconds_sum{namespace="n", pod="z-0", zone="z"}'
        values: '0+0x40 12+0x40'
      - series: 'oned_election_seconds_count{namespace="n", pod="z-0", zone="z"}'
        values: '0+0x40 1+0x40'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneElectionsTooLong", alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneElectionsTooLong", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneElectionsTooLong does not fire when two take a second, or none is held"
    interval: 15s
    input_series:
      - series: 'oned_election_seconds_sum{namespace="n", pod="z-0", zone="z"}'
        values: '0+0x40 2+0x40'
      - series: 'oned_election_seconds_count{namespace="n", pod="z-0", zone="z"}'
        values: '0+0x40 2+0x40'
      - series: 'oned_election_seconds_sum{namespace="n", pod="y-0", zone="y"}'
        values: '0+0x80'
      - series: 'oned_election_seconds_count{namespace="n", pod="y-0", zone="y"}'
        values: '0+0x80'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneElectionsTooLong", alertstate="firing"}
        eval_time: 15m
        exp_samples: []
  - name: "OneZoneDatabaseTrouble fires for a full disk"
    interval: 15s
    input_series:
      - series: 'oned_database_condition{condition="full", namespace="n", pod="z-0", zone="z"}'
        values: '1+0x60'
      - series: 'oned_database_condition{condition="ok", namespace="n", pod="z-0", zone="z"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDatabaseTrouble", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneDatabaseTrouble", alertstate="firing", condition="full", namespace="n", pod="z-0", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneDatabaseTrouble does not fire for a good database"
    interval: 15s
    input_series:
      - series: 'oned_database_condition{condition="full", namespace="n", pod="z-0", zone="z"}'
        values: '0+0x60'
      - series: 'oned_database_condition{condition="ok", namespace="n", pod="z-0", zone="z"}'
        values: '1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDatabaseTrouble", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
  - name: "OneZoneDatabasesDiffer fires when no majority agrees"
    interval: 15s
    input_series:
      - series: 'oned_databases_differ{namespace="n", pod="z-0", zone="z"}'
        values: '1+0x60'
      - series: 'oned_databases_differ{namespace="n", pod="z-1", zone="z"}'
        values: '1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDatabasesDiffer", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneDatabasesDiffer", alertstate="firing", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneDatabasesDiffer does not fire while a server is replaced"
    interval: 15s
    input_series:
      - series: 'oned_databases_differ{namespace="n", pod="z-0", zone="z"}'
        values: '1 1 1 1 1 0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDatabasesDiffer", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
  - name: "OneZoneServerRefused fires when one server refuses another for minutes"
    interval: 15s
    input_series:
      - series: 'oned_member_refused{member="z-2", namespace="n", pod="z-0", zone="z"}'
        values: '1+0x60'
      - series: 'oned_member_refused{member="z-2", namespace="n", pod="z-2", zone="z"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneServerRefused", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneServerRefused", alertstate="firing", member="z-2", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneServerRefused does not fire while a server is rebuilt"
    interval: 15s
    input_series:
      - series: 'oned_member_refused{member="z-2", namespace="n", pod="z-0", zone="z"}'
        values: '1 1 0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneServerRefused", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
  - name: "OneZoneDiskSlow fires when syncs take half a second"
    interval: 15s
    input_series:
      - series: 'oned_fsync_seconds_bucket{le="0.1", namespace="n", pod="z-0", zone="z"}'
        values: '0+0x200'
      - series: 'oned_fsync_seconds_bucket{le="0.25", namespace="n", pod="z-0", zone="z"}'
        values: '0+0x200'
      - series: 'oned_fsync_seconds_bucket{le="0.5", namespace="n", pod="z-0", zone="z"}'
        values: '0+10x200'
      - series: 'oned_fsync_seconds_bucket{le="+Inf", namespace="n", pod="z-0", zone="z"}'
        values: '0+10x200'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDiskSlow", alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneDiskSlow", alertstate="firing", namespace="n", pod="z-0", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneDiskSlow does not fire when syncs take milliseconds"
    interval: 15s
    input_series:
      - series: 'oned_fsync_seconds_bucket{le="0.01", namespace="n", pod="z-0", zone="z"}'
        values: '0+1000x200'
      - series: 'oned_fsync_seconds_bucket{le="0.25", namespace="n", pod="z-0", zone="z"}'
        values: '0+1000x200'
      - series: 'oned_fsync_seconds_bucket{le="0.5", namespace="n", pod="z-0", zone="z"}'
        values: '0+1001x200'
      - series: 'oned_fsync_seconds_bucket{le="+Inf", namespace="n", pod="z-0", zone="z"}'
        values: '0+1001x200'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDiskSlow", alertstate="firing"}
        eval_time: 15m
        exp_samples: []
  - name: "OneZoneCommitsSlow fires when writes take two seconds"
    interval: 15s
    input_series:
      - series: 'oned_commit_seconds_bucket{le="0.5", namespace="n", pod="z-0", zone="z"}'
        values: '0+0x200'
      - series: 'oned_commit_seconds_bucket{le="1.0", namespace="n", pod="z-0", zone="z"}'
        values: '0+0x200'
      - series: 'oned_commit_seconds_bucket{le="2.5", namespace="n", pod="z-0", zone="z"}'
        values: '0+10x200'
      - series: 'oned_commit_seconds_bucket{le="+Inf", namespace="n", pod="z-0", zone="z"}'
        values: '0+10x200'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCommitsSlow", alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneCommitsSlow", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneCommitsSlow does not fire when one write in a thousand does"
    interval: 15s
    input_series:
      - series: 'oned_commit_seconds_bucket{le="0.5", namespace="n", pod="z-0", zone="z"}'
        values: '0+999x200'
      - series: 'oned_commit_seconds_bucket{le="1.0", namespace="n", pod="z-0", zone="z"}'
        values: '0+999x200'
      - series: 'oned_commit_seconds_bucket{le="2.5", namespace="n", pod="z-0", zone="z"}'
        values: '0+1000x200'
      - series: 'oned_commit_seconds_bucket{le="+Inf", namespace="n", pod="z-0", zone="z"}'
        values: '0+1000x200'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCommitsSlow", alertstate="firing"}
        eval_time: 15m
        exp_samples: []
  - name: "OneZoneCallErrors fires when a tenth of the calls fail for the zone's sake"
    interval: 15s
    input_series:
      - series: 'oned_calls_total{method="one.user.info", outcome="success", namespace="n", pod="z-0", zone="z"}'
        values: '0+90x100'
      - series: 'oned_calls_total{method="one.user.info", outcome="internal", namespace="n", pod="z-0", zone="z"}'
        values: '0+10x100'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCallErrors", alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneCallErrors", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneCallErrors does not fire when callers are refused what they may not do"
    interval: 15s
    input_series:
      - series: 'oned_calls_total{method="one.user.info", outcome="success", namespace="n", pod="z-0", zone="z"}'
        values: '0+10x100'
      - series: 'oned_calls_total{method="one.user.info", outcome="authorization", namespace="n", pod="z-0", zone="z"}'
        values: '0+90x100'
      - series: 'oned_calls_total{method="one.user.info", outcome="internal", namespace="n", pod="z-0", zone="z"}'
        values: '0+1x100'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCallErrors", alertstate="firing"}
        eval_time: 15m
        exp_samples: []
  - name: "OneZoneCallsRejected fires while a limit turns clients away"
    interval: 15s
    input_series:
      - series: 'oned_rejected_total{reason="connections", namespace="n", pod="z-0", zone="z"}'
        values: '0+15x100'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCallsRejected", alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneCallsRejected", alertstate="firing", namespace="n", zone="z", reason="connections", severity="warning"}'
            value: 1
  - name: "OneZoneCallsRejected does not fire for a client that is slow now and then"
    interval: 15s
    input_series:
      - series: 'oned_rejected_total{reason="request_too_slow", namespace="n", pod="z-0", zone="z"}'
        values: '0+1x100'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCallsRejected", alertstate="firing"}
        eval_time: 15m
        exp_samples: []
  - name: "OneZoneStaleReads fires while no bound is known"
    interval: 15s
    input_series:
      - series: 'oned_read_staleness_seconds{namespace="n", pod="z-1", zone="z"}'
        values: 'Inf+0x40'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneStaleReads", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneStaleReads", alertstate="firing", namespace="n", pod="z-1", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneStaleReads does not fire for a follower that is told regularly"
    interval: 15s
    input_series:
      - series: 'oned_read_staleness_seconds{namespace="n", pod="z-1", zone="z"}'
        values: '0.15+0x40'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneStaleReads", alertstate="firing"}
        eval_time: 5m
        exp_samples: []
  - name: "OneZoneOrderStuck fires after 15 minutes, across a change of leader"
    interval: 1m
    input_series:
      - series: 'oned_order_oldest_seconds{namespace="n", pod="z-0", zone="z"}'
        values: '0+60x9 0x10'
      - series: 'oned_order_oldest_seconds{namespace="n", pod="z-1", zone="z"}'
        values: '0x9 600+60x10'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOrderStuck", alertstate="firing"}
        eval_time: 17m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneOrderStuck", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneOrderStuck does not fire for two orders of ten minutes in a row"
    interval: 1m
    input_series:
      - series: 'oned_order_oldest_seconds{namespace="n", pod="z-0", zone="z"}'
        values: '60+60x9 60+60x9'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOrderStuck", alertstate="firing"}
        eval_time: 19m
        exp_samples: []
  - name: "OneZoneArchiveFailing fires once the problem has lasted"
    interval: 15s
    input_series:
      - series: 'oned_problem{name="archive", severity="degraded", namespace="n", zone="z", pod="z-0"}'
        values: '1+0x80'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneArchiveFailing", alertstate="firing"}
        eval_time: 270s
        exp_samples: []
      - expr: ALERTS{alertname="OneZoneArchiveFailing", alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneArchiveFailing", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneArchiveGap fires for a recent gap"
    interval: 1m
    input_series:
      - series: 'oned_archive_last_gap_timestamp_seconds{namespace="n", pod="z-0", zone="z"}'
        values: '0 0 100x10'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneArchiveGap", alertstate="firing"}
        eval_time: 9m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneArchiveGap", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneArchiveGap does not fire for a gap that a follower fills"
    interval: 1m
    input_series:
      - series: 'oned_archive_last_gap_timestamp_seconds{namespace="n", pod="z-0", zone="z"}'
        values: '0 0 100 0x10'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneArchiveGap", alertstate="firing"}
        eval_time: 9m
        exp_samples: []
  - name: "OneZoneArchiveGap does not fire for an old gap"
    interval: 1m
    input_series:
      - series: 'oned_archive_last_gap_timestamp_seconds{namespace="n", pod="z-0", zone="z"}'
        values: '0 0 100x70'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneArchiveGap", alertstate="firing"}
        eval_time: 65m
        exp_samples: []
  - name: "OneZoneStandbyNotFollowing fires once the problem has lasted"
    interval: 15s
    input_series:
      - series: 'oned_problem{name="standby", severity="degraded", namespace="n", zone="z", pod="z-0"}'
        values: '1+0x80'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneStandbyNotFollowing", alertstate="firing"}
        eval_time: 270s
        exp_samples: []
      - expr: ALERTS{alertname="OneZoneStandbyNotFollowing", alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneStandbyNotFollowing", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneInactive fires once the problem has lasted"
    interval: 15s
    input_series:
      - series: 'oned_problem{name="inactive", severity="degraded", namespace="n", zone="z", pod="z-0"}'
        values: '1+0x80'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneInactive", alertstate="firing"}
        eval_time: 870s
        exp_samples: []
      - expr: ALERTS{alertname="OneZoneInactive", alertstate="firing"}
        eval_time: 16m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneInactive", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneTakeoverReported fires once the problem has lasted"
    interval: 15s
    input_series:
      - series: 'oned_problem{name="takeover", severity="critical", namespace="n", zone="z", pod="z-0"}'
        values: '1+0x80'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneTakeoverReported", alertstate="firing"}
        eval_time: 30s
        exp_samples: []
      - expr: ALERTS{alertname="OneZoneTakeoverReported", alertstate="firing"}
        eval_time: 2m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneTakeoverReported", alertstate="firing", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneFederationLagging fires once the problem has lasted"
    interval: 15s
    input_series:
      - series: 'oned_problem{name="federation", severity="degraded", namespace="n", zone="z", pod="z-0"}'
        values: '1+0x80'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFederationLagging", alertstate="firing"}
        eval_time: 270s
        exp_samples: []
      - expr: ALERTS{alertname="OneZoneFederationLagging", alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneFederationLagging", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneFederationWaiting fires once the problem has lasted"
    interval: 15s
    input_series:
      - series: 'oned_problem{name="federation_waiting", severity="critical", namespace="n", zone="z", pod="z-0"}'
        values: '1+0x80'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFederationWaiting", alertstate="firing"}
        eval_time: 270s
        exp_samples: []
      - expr: ALERTS{alertname="OneZoneFederationWaiting", alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneFederationWaiting", alertstate="firing", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneHostDown fires after 5 minutes"
    interval: 1m
    input_series:
      - series: 'oned_hosts_silent{namespace="n", pod="z-0", zone="z"}'
        values: '1x10'
      - series: 'oned_hosts_fenced{state="fenced", namespace="n", pod="z-0", zone="z"}'
        values: '1x10'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneHostDown", alertstate="firing"}
        eval_time: 8m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneHostDown", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneHostDown does not fire in the first minute"
    interval: 1m
    input_series:
      - series: 'oned_hosts_silent{namespace="n", pod="z-0", zone="z"}'
        values: '0x6 1 1'
      - series: 'oned_hosts_fenced{state="fenced", namespace="n", pod="z-0", zone="z"}'
        values: '0x6 1 1'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneHostDown", alertstate="firing"}
        eval_time: 8m
        exp_samples: []
  - name: "OneZoneFencingFailing fires after 2 minutes"
    interval: 1m
    input_series:
      - series: 'oned_hosts_fenced{state="fencing", namespace="n", pod="z-0", zone="z"}'
        values: '1x10'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFencingFailing", alertstate="firing"}
        eval_time: 8m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneFencingFailing", alertstate="firing", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneFencingFailing does not fire in the first minute"
    interval: 1m
    input_series:
      - series: 'oned_hosts_fenced{state="fencing", namespace="n", pod="z-0", zone="z"}'
        values: '0x6 1 1'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFencingFailing", alertstate="firing"}
        eval_time: 8m
        exp_samples: []
  - name: "OneZoneFencingSuspended fires after 2 minutes"
    interval: 1m
    input_series:
      - series: 'oned_fencing_suspended_clusters{namespace="n", pod="z-0", zone="z"}'
        values: '1x10'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFencingSuspended", alertstate="firing"}
        eval_time: 8m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneFencingSuspended", alertstate="firing", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneFencingSuspended does not fire in the first minute"
    interval: 1m
    input_series:
      - series: 'oned_fencing_suspended_clusters{namespace="n", pod="z-0", zone="z"}'
        values: '0x6 1 1'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFencingSuspended", alertstate="firing"}
        eval_time: 8m
        exp_samples: []
  - name: "OneZoneVMsStranded fires after 2 minutes"
    interval: 1m
    input_series:
      - series: 'oned_vms_stranded{namespace="n", pod="z-0", zone="z"}'
        values: '1x10'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneVMsStranded", alertstate="firing"}
        eval_time: 8m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneVMsStranded", alertstate="firing", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneVMsStranded does not fire in the first minute"
    interval: 1m
    input_series:
      - series: 'oned_vms_stranded{namespace="n", pod="z-0", zone="z"}'
        values: '0x6 1 1'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneVMsStranded", alertstate="firing"}
        eval_time: 8m
        exp_samples: []
  - name: "OneZoneSnapshotStuck fires after ten minutes"
    interval: 15s
    input_series:
      - series: 'oned_snapshot_sending_seconds{member="z-2", namespace="n", pod="z-0", zone="z"}'
        values: '0+15x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneSnapshotStuck", alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneSnapshotStuck", alertstate="firing", member="z-2", namespace="n", pod="z-0", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneSnapshotStuck does not fire for one of five minutes"
    interval: 15s
    input_series:
      - series: 'oned_snapshot_sending_seconds{member="z-2", namespace="n", pod="z-0", zone="z"}'
        values: '0+15x20 stale'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneSnapshotStuck", alertstate="firing"}
        eval_time: 12m
        exp_samples: []
  - name: "OneZoneSnapshotsFail fires for a failure every minute"
    interval: 15s
    input_series:
      - series: 'oned_snapshots_total{direction="sent", outcome="failed", namespace="n", pod="z-0", zone="z"}'
        values: '0+0.25x80'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneSnapshotsFail", alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneSnapshotsFail", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneSnapshotsFail does not fire for many that succeed and one that failed"
    interval: 15s
    input_series:
      - series: 'oned_snapshots_total{direction="sent", outcome="success", namespace="n", pod="z-0", zone="z"}'
        values: '0+1x80'
      - series: 'oned_snapshots_total{direction="sent", outcome="failed", namespace="n", pod="z-0", zone="z"}'
        values: '0+0x20 1+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneSnapshotsFail", alertstate="firing"}
        eval_time: 15m
        exp_samples: []
  - name: "OneZoneLogTooLong fires for two million entries"
    interval: 15s
    input_series:
      - series: 'oned_log_entries{namespace="n", pod="z-0", zone="z"}'
        values: '2000000+0x200'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneLogTooLong", alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneLogTooLong", alertstate="firing", namespace="n", pod="z-0", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneLogTooLong does not fire while a purge is due"
    interval: 15s
    input_series:
      - series: 'oned_log_entries{namespace="n", pod="z-0", zone="z"}'
        values: '2000000+0x40 250000+0x160'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneLogTooLong", alertstate="firing"}
        eval_time: 40m
        exp_samples: []
  - name: "OneZoneHookFailing fires while every attempt fails"
    interval: 15s
    input_series:
      - series: 'oned_hook_runs_total{outcome="failed", role="leader", namespace="n", pod="z-0", zone="z"}'
        values: '0+0.25x80'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneHookFailing", alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneHookFailing", alertstate="firing", namespace="n", pod="z-0", zone="z", role="leader", severity="warning"}'
            value: 1
  - name: "OneZoneHookFailing does not fire after one failure, and many successes"
    interval: 15s
    input_series:
      - series: 'oned_hook_runs_total{outcome="failed", role="leader", namespace="n", pod="z-0", zone="z"}'
        values: '0+0x20 1+0x60'
      - series: 'oned_hook_runs_total{outcome="success", role="leader", namespace="n", pod="z-0", zone="z"}'
        values: '0+1x80'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneHookFailing", alertstate="firing"}
        eval_time: 10m
        exp_samples: []
  - name: "OneZoneFloatingIPInDoubt fires while another machine has the address, too"
    interval: 5s
    input_series:
      - series: 'oned_floating_address_in_doubt{address="10.3.3.2/24", reason="elsewhere", namespace="n", pod="z-0", zone="z"}'
        values: '_x10 1x20'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFloatingIPInDoubt", alertstate="firing"}
        eval_time: 90s
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneFloatingIPInDoubt", alertstate="firing", address="10.3.3.2/24", reason="elsewhere", namespace="n", pod="z-0", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneFloatingIPInDoubt does not fire while a killed leader's address expires"
    interval: 5s
    input_series:
      - series: 'oned_floating_address_in_doubt{address="10.3.3.2/24", reason="elsewhere", namespace="n", pod="z-0", zone="z"}'
        values: '_x10 1x1 stale'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneFloatingIPInDoubt", alertstate="firing"}
        eval_time: 90s
        exp_samples: []
  - name: "OneZoneCertificateExpiring fires for a certificate that ends in 20 days"
    interval: 15s
    input_series:
      - series: 'oned_certificate_not_after_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '1728000+0x120'
      - series: 'oned_certificate_not_before_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '-29808000+0x120'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCertificateExpiring", alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneCertificateExpiring", alertstate="firing", which="api", namespace="n", pod="z-0", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneCertificateExpiring does not fire for one that ends in 59 days"
    interval: 15s
    input_series:
      - series: 'oned_certificate_not_after_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '5097600+0x120'
      - series: 'oned_certificate_not_before_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '-26438400+0x120'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCertificateExpiring", alertstate="firing"}
        eval_time: 20m
        exp_samples: []
  - name: "OneZoneCertificateExpiring leaves the last week to the other alert"
    interval: 15s
    input_series:
      - series: 'oned_certificate_not_after_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '432000+0x120'
      - series: 'oned_certificate_not_before_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '-31104000+0x120'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCertificateExpiring", alertstate="firing"}
        eval_time: 20m
        exp_samples: []
  - name: "OneZoneCertificateExpiresSoon fires for a certificate that ends in 5 days"
    interval: 15s
    input_series:
      - series: 'oned_certificate_not_after_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '432000+0x120'
      - series: 'oned_certificate_not_before_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '-31104000+0x120'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCertificateExpiresSoon", alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneCertificateExpiresSoon", alertstate="firing", which="api", namespace="n", pod="z-0", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneCertificateExpiresSoon does not fire for one that ends in 20 days"
    interval: 15s
    input_series:
      - series: 'oned_certificate_not_after_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '1728000+0x120'
      - series: 'oned_certificate_not_before_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '-29808000+0x120'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCertificateExpiresSoon", alertstate="firing"}
        eval_time: 20m
        exp_samples: []
  - name: "OneZoneCertificateExpiring fires for a day's certificate with five hours left"
    interval: 15s
    input_series:
      - series: 'oned_certificate_not_after_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '19200+0x120'
      - series: 'oned_certificate_not_before_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '-67200+0x120'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCertificateExpiring", alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneCertificateExpiring", alertstate="firing", which="api", namespace="n", pod="z-0", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneCertificateExpiring does not fire for a day's certificate with seven hours left"
    interval: 15s
    input_series:
      - series: 'oned_certificate_not_after_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '26400+0x120'
      - series: 'oned_certificate_not_before_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '-60000+0x120'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCertificateExpiring", alertstate="firing"}
        eval_time: 20m
        exp_samples: []
  - name: "OneZoneCertificateExpiresSoon fires for a day's certificate with an hour left"
    interval: 15s
    input_series:
      - series: 'oned_certificate_not_after_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '4800+0x120'
      - series: 'oned_certificate_not_before_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '-81600+0x120'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCertificateExpiresSoon", alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneCertificateExpiresSoon", alertstate="firing", which="api", namespace="n", pod="z-0", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneCertificateExpiresSoon does not fire for a day's certificate with five hours left"
    interval: 15s
    input_series:
      - series: 'oned_certificate_not_after_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '19200+0x120'
      - series: 'oned_certificate_not_before_seconds{which="api", namespace="n", pod="z-0", zone="z"}'
        values: '-67200+0x120'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCertificateExpiresSoon", alertstate="firing"}
        eval_time: 20m
        exp_samples: []
  - name: "OneZonePasswordsGuessed fires while somebody guesses"
    interval: 15s
    input_series:
      - series: 'oned_rejected_total{reason="wrong_passwords", namespace="n", pod="z-0", zone="z"}'
        values: '0+1.5x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZonePasswordsGuessed", alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZonePasswordsGuessed", alertstate="firing", namespace="n", pod="z-0", zone="z", severity="warning"}'
            value: 1
  - name: "OneZonePasswordsGuessed does not fire for somebody who forgot a password"
    interval: 15s
    input_series:
      - series: 'oned_rejected_total{reason="wrong_passwords", namespace="n", pod="z-0", zone="z"}'
        values: '0x20 1+1x8 9x40'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZonePasswordsGuessed", alertstate="firing"}
        eval_time: 12m
        exp_samples: []
  - name: "OneZoneServerImpaired fires for each impairment that lasts"
    interval: 15s
    input_series:
      - series: 'oned_impairment{name="clock", severity="degraded", namespace="n", pod="z-1", zone="z"}'
        values: '1+0x60'
      - series: 'oned_impairment{name="address", severity="critical", namespace="n", pod="z-1", zone="z"}'
        values: '1+0x60'
      - series: 'oned_impairment{name="cpu", severity="degraded", namespace="n", pod="z-1", zone="z"}'
        values: '0+0x60'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneServerImpaired", alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneServerImpaired", alertstate="firing", name="address", namespace="n", pod="z-1", zone="z", severity="warning"}'
            value: 1
          - labels: 'ALERTS{alertname="OneZoneServerImpaired", alertstate="firing", name="clock", namespace="n", pod="z-1", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneServerImpaired does not fire for settings that differ during a rollout"
    interval: 15s
    input_series:
      - series: 'oned_impairment{name="settings", severity="notice", namespace="n", pod="z-1", zone="z"}'
        values: '1+0x240'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneServerImpaired", alertstate="firing"}
        eval_time: 1h
        exp_samples: []
  - name: "OneZoneServerImpaired does not fire for blips"
    interval: 15s
    input_series:
      - series: 'oned_impairment{name="cpu", severity="degraded", namespace="n", pod="z-1", zone="z"}'
        values: '1+0x12 0 1+0x12 0+0x20'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneServerImpaired", alertstate="firing"}
        eval_time: 6m
        exp_samples: []
  - name: "OneZoneDatastoreFilling fires for a datastore and for a host's disk"
    interval: 1m
    input_series:
      - series: 'opennebula_datastore_free_bytes{one_datastore_id="1", one_datastore_name="images", namespace="n", zone="z"}'
        values: '9+0x20'
      - series: 'opennebula_datastore_total_bytes{one_datastore_id="1", one_datastore_name="images", namespace="n", zone="z"}'
        values: '100+0x20'
      - series: 'oned_host_disk_free_bytes{one_host_id="4", namespace="n", zone="z"}'
        values: '0+0x20'
      - series: 'oned_host_disk_total_bytes{one_host_id="4", namespace="n", zone="z"}'
        values: '100+0x20'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDatastoreFilling", alertstate="firing"}
        eval_time: 16m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneDatastoreFilling", alertstate="firing", one_datastore_id="1", one_datastore_name="images", storage="Datastore images", namespace="n", zone="z", severity="warning"}'
            value: 1
          - labels: 'ALERTS{alertname="OneZoneDatastoreFilling", alertstate="firing", one_host_id="4", storage="The disk of host 4", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneDatastoreFilling does not fire with room, without a measurement, or for a short peak"
    interval: 1m
    input_series:
      - series: 'opennebula_datastore_free_bytes{one_datastore_id="0", one_datastore_name="system", namespace="n", zone="z"}'
        values: '0+0x20'
      - series: 'opennebula_datastore_total_bytes{one_datastore_id="0", one_datastore_name="system", namespace="n", zone="z"}'
        values: '0+0x20'
      - series: 'opennebula_datastore_free_bytes{one_datastore_id="1", one_datastore_name="images", namespace="n", zone="z"}'
        values: '11+0x20'
      - series: 'opennebula_datastore_total_bytes{one_datastore_id="1", one_datastore_name="images", namespace="n", zone="z"}'
        values: '100+0x20'
      - series: 'oned_host_disk_free_bytes{one_host_id="4", namespace="n", zone="z"}'
        values: '50+0x9 1+0x10'
      - series: 'oned_host_disk_total_bytes{one_host_id="4", namespace="n", zone="z"}'
        values: '100+0x20'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDatastoreFilling", alertstate="firing"}
        eval_time: 20m
        exp_samples: []
  - name: "OneZoneDown fires for a dead zone beside a healthy one"
    interval: 1m
    input_series:
      - series: 'up{job="oned", namespace="n", zone="z", instance="z-0"}'
        values: '0+0x12'
      - series: 'up{job="oned", namespace="n", zone="z", instance="z-1"}'
        values: '0+0x12'
      - series: 'up{job="oned", namespace="n", zone="y", instance="y-0"}'
        values: '1+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDown", alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneDown", alertstate="firing", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneDown fires when a zone's targets vanish, although an operator runs other zones"
    interval: 1m
    input_series:
      - series: 'up{job="oned", namespace="n", zone="z", instance="z-0"}'
        values: '1 1 stale'
      - series: 'up{job="oned", namespace="n", zone="y", instance="y-0"}'
        values: '1+0x12'
      - series: 'onezone_operator_leading'
        values: '1+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDown", alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneDown", alertstate="firing", namespace="n", zone="z", severity="critical"}'
            value: 1
  - name: "OneZoneDown does not fire while one server answers"
    interval: 1m
    input_series:
      - series: 'up{job="oned", namespace="n", zone="z", instance="z-0"}'
        values: '0+0x12'
      - series: 'up{job="oned", namespace="n", zone="z", instance="z-1"}'
        values: '1 1 stale'
      - series: 'up{job="oned", namespace="n", zone="z", instance="z-2"}'
        values: '1+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneDown", alertstate="firing"}
        eval_time: 12m
        exp_samples: []
  - name: "OneZoneCloudScrapeFailing fires for a wrong token"
    interval: 1m
    input_series:
      - series: 'up{job="oned", namespace="n", zone="z", instance="z-0"}'
        values: '1+0x12'
      - series: 'up{job="oned-cloud", namespace="n", zone="z", instance="z-0"}'
        values: '0+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCloudScrapeFailing", alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneCloudScrapeFailing", alertstate="firing", namespace="n", zone="z", severity="warning"}'
            value: 1
  - name: "OneZoneCloudScrapeFailing does not fire for a server that is down"
    interval: 1m
    input_series:
      - series: 'up{job="oned", namespace="n", zone="z", instance="z-0"}'
        values: '0+0x12'
      - series: 'up{job="oned-cloud", namespace="n", zone="z", instance="z-0"}'
        values: '0+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneCloudScrapeFailing", alertstate="firing"}
        eval_time: 12m
        exp_samples: []
  - name: "OneZoneNotScraped fires if the job has another name"
    interval: 1m
    input_series:
      - series: 'up{job="one", namespace="n", zone="z", instance="z-0"}'
        values: '1+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneNotScraped", alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneNotScraped", alertstate="firing", severity="warning"}'
            value: 1
  - name: "OneZoneOperatorRulesMissing fires with this file alone"
    interval: 1m
    input_series:
      - series: 'onezone_operator_leading'
        values: '1+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneOperatorRulesMissing", alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneOperatorRulesMissing", alertstate="firing", severity="warning"}'
            value: 1
  - name: "OneZoneProblem fires for a disabled zone"
    interval: 1m
    input_series:
      - series: 'oned_problem{name="zone_disabled", severity="degraded", namespace="n", zone="z", pod="z-0"}'
        values: '1+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneProblem", alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneProblem", alertstate="firing", namespace="n", zone="z", name="zone_disabled", severity="warning"}'
            value: 1
  - name: "OneZoneProblem does not fire beside an alert with more detail"
    interval: 1m
    input_series:
      - series: 'oned_problem{name="unreachable", severity="degraded", namespace="n", zone="z", pod="z-0"}'
        values: '1+0x12'
      - series: 'up{job="oned", namespace="n", zone="z", instance="z-1"}'
        values: '0+0x12'
      - series: 'oned_problem{name="clock", severity="degraded", namespace="n", zone="z", pod="z-0"}'
        values: '1+0x12'
      - series: 'oned_impairment{name="clock", severity="degraded", namespace="n", zone="z", pod="z-0"}'
        values: '1+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneProblem", alertstate="firing"}
        eval_time: 12m
        exp_samples: []
  - name: "OneZoneProblemCritical fires when writes stall"
    interval: 1m
    input_series:
      - series: 'oned_problem{name="writes_stalled", severity="critical", namespace="n", zone="z", pod="z-0"}'
        values: '1+0x12'
      - series: 'oned_is_leader{namespace="n", zone="z", pod="z-0"}'
        values: '1+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneProblemCritical", alertstate="firing"}
        eval_time: 2m
        exp_samples:
          - labels: 'ALERTS{alertname="OneZoneProblemCritical", alertstate="firing", namespace="n", zone="z", severity="critical", name="writes_stalled"}'
            value: 1
  - name: "OneZoneProblemCritical does not fire for what only a follower believes"
    interval: 1m
    input_series:
      - series: 'oned_problem{name="no_successor", severity="critical", namespace="n", zone="z", pod="z-1"}'
        values: '1+0x12'
      - series: 'oned_is_leader{namespace="n", zone="z", pod="z-0"}'
        values: '1+0x12'
    promql_expr_test:
      - expr: ALERTS{alertname="OneZoneProblemCritical", alertstate="firing"}
        eval_time: 2m
        exp_samples: []
