# Tests of conf/prometheus-rules.yml. `tools/dev/alerts` runs them.
rule_files: [prometheus-rules.yml]
evaluation_interval: 15s
tests:
  - interval: 15s
    input_series:
      - {series: 'quorate_ready{instance="a"}', values: '1x4 0x40'}
      - {series: 'quorate_has_leader{instance="a"}', values: '1x40'}
      - {series: 'quorate_is_leader{instance="a"}', values: '1x40'}
      - {series: 'quorate_member_voting{instance="a",member="a"}', values: '1x40'}
      - {series: 'quorate_member_voting{instance="a",member="b"}', values: '1x40'}
      - {series: 'quorate_member_voting{instance="a",member="c"}', values: '1x40'}
      - {series: 'quorate_member_active{instance="a",member="a"}', values: '1x40'}
      - {series: 'quorate_member_active{instance="a",member="b"}', values: '1x40'}
      - {series: 'quorate_member_active{instance="a",member="c"}', values: '1x20 0x20'}
      - {series: 'quorate_member_lag_entries{instance="a",member="c"}', values: '0x20 2000x20'}
    alert_rule_test:
      - {eval_time: 1m, alertname: QuorateNotServing, exp_alerts: []}
      - {eval_time: 4m, alertname: QuorateNoSpareMember, exp_alerts: []}
      - eval_time: 4m
        alertname: QuorateNotServing
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: a does not serve clients completely
              action: "Run there: quorate cluster status"
      - {eval_time: 8m, alertname: QuorateNoLeader, exp_alerts: []}
      - eval_time: 8m
        alertname: QuorateNoSpareMember
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: The cluster of a stops if one more member fails
              action: "Start the missing member. If its machine is lost, see: quorate cluster replace --help"
      - eval_time: 8m
        alertname: QuorateMemberBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, member: c}
            exp_annotations:
              summary: c lacks 2000 changes
              action: "Look for the reason on c: quorate cluster status"
  - interval: 15s
    input_series:
      - {series: 'quorate_storage_flush_duration_seconds_sum{instance="a"}', values: '0+1x80'}
      - {series: 'quorate_storage_flush_duration_seconds_count{instance="a"}', values: '0+10x80'}
    alert_rule_test:
      - eval_time: 15m
        alertname: QuorateDiskSlow
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: a needs 100ms for each write to its disk
              action: "Look for other programs that use the disk: iostat -x 1"
  - interval: 15s
    input_series:
      - {series: 'quorate_alarm{instance="a",id="no-majority",resource="a",severity="critical"}', values: '1x20'}
      - {series: 'quorate_alarm{instance="a",id="member-silent",resource="b",severity="major"}', values: '1x20'}
      - {series: 'quorate_alarm{instance="a",id="disk-slow",resource="a",severity="minor"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 30s, alertname: QuorateAlarm, exp_alerts: []}
      - eval_time: 2m
        alertname: QuorateAlarm
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, id: no-majority, resource: a}
            exp_annotations:
              summary: a has the alarm no-majority for a
              action: "See the cause and the remedy there: quorate cluster status"
          - exp_labels: {severity: warning, instance: a, id: member-silent, resource: b}
            exp_annotations:
              summary: a has the alarm member-silent for b
              action: "See the cause and the remedy there: quorate cluster status"
  - interval: 1m
    input_series:
      - {series: 'up{job="devices",instance="a"}', values: '1x4 0x60'}
      - {series: 'quorate_ready{job="devices",instance="a"}', values: '1x4 stale'}
      - {series: 'up{job="quorate",instance="b"}', values: '1x4 0x60'}
      - {series: 'up{job="printers",instance="c"}', values: '0x64'}
    alert_rule_test:
      - {eval_time: 4m, alertname: QuorateDown, exp_alerts: []}
      - eval_time: 1h
        alertname: QuorateDown
        exp_alerts:
          - exp_labels: {severity: critical, job: devices, instance: a}
            exp_annotations:
              summary: a does not answer
              action: "Run there: systemctl status quorate"
          - exp_labels: {severity: critical, job: quorate, instance: b}
            exp_annotations:
              summary: b does not answer
              action: "Run there: systemctl status quorate"
  - interval: 15s
    input_series:
      - {series: 'quorate_pair_failover_possible{instance="a"}', values: '1x8 0x20'}
      - {series: 'quorate_pair_fences_total{instance="a",outcome="succeeded"}', values: '0x8 1x20'}
    alert_rule_test:
      - {eval_time: 2m, alertname: QuoratePartnerFenced, exp_alerts: []}
      - {eval_time: 3m, alertname: QuorateNoFailover, exp_alerts: []}
      - eval_time: 4m
        alertname: QuorateNoFailover
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: The pair of a may stop if a card fails
              action: "See the obstacle there: quorate cluster status"
      - eval_time: 3m
        alertname: QuoratePartnerFenced
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, outcome: succeeded}
            exp_annotations:
              summary: a has reset its partner
              action: "Unless this was a test, look for the reason on the partner: journalctl -u quorate"
