# Alerts for Prometheus. Set [monitor] listen in /etc/quorate/quorate.toml on every member, and add
# its address to scrape_configs. The certificates of a cluster do not expire, so there is no alert
# for them.
groups:
  - name: quorate
    rules:
      - alert: QuorateDown
        # A dead agent has no metrics, so no other rule notices it. A target counts as an agent if
        # "quorate" is in the name of its job, or if it had the metrics of one within a week.
        expr: |
          up{job=~".*quorate.*"} == 0
            or (up == 0 and on (job, instance) last_over_time(quorate_ready[1w]))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "Run there: systemctl status quorate"
      - alert: QuorateNotServing
        expr: quorate_ready == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not serve clients completely"
          action: "Run there: quorate cluster status"
      - alert: QuorateNoLeader
        expr: quorate_has_leader == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader, so its clients cannot change anything"
          action: "Start the missing members. See which ones with: quorate cluster status"
      - alert: QuorateMemberBehind
        expr: quorate_member_lag_entries > 1000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} lacks {{ $value }} changes"
          action: "Look for the reason on {{ $labels.member }}: quorate cluster status"
      - alert: QuorateNoSpareMember
        # The voters that the leader hears, compared with the majority. Fewer than three voters never
        # have a spare one.
        expr: |
          sum by (instance) (quorate_member_voting * quorate_member_active)
            <= floor(sum by (instance) (quorate_member_voting) / 2) + 1
          and sum by (instance) (quorate_member_voting) >= 3
          and on (instance) quorate_is_leader == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The cluster of {{ $labels.instance }} stops if one more member fails"
          action: "Start the missing member. If its machine is lost, see: quorate cluster replace --help"
      - alert: QuorateNoFailover
        expr: quorate_pair_failover_possible == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The pair of {{ $labels.instance }} may stop if a card fails"
          action: "See the obstacle there: quorate cluster status"
      - alert: QuoratePartnerFenced
        # A card can be back before any other rule notices its crash.
        expr: increase(quorate_pair_fences_total{outcome="succeeded"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has reset its partner"
          action: "Unless this was a test, look for the reason on the partner: journalctl -u quorate"
      - alert: QuorateDiskFull
        expr: quorate_member_disk_full == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.member }} is too full for changes"
          action: "Free some space there: df -h /var/lib/quorate"
      - alert: QuorateDiskSlow
        expr: |
          rate(quorate_storage_flush_duration_seconds_sum[5m])
            / rate(quorate_storage_flush_duration_seconds_count[5m]) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs {{ humanizeDuration $value }} for each write to its disk"
          action: "Look for other programs that use the disk: iostat -x 1"
      - alert: QuorateLosesLogLines
        expr: increase(quorate_log_lines_lost_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The audit trail of {{ $labels.instance }} has gaps, caused by {{ $labels.cause }}"
          action: "Look at its warnings: journalctl -u quorate"
      - alert: QuorateDiverged
        expr: quorate_diverged == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} had other data than the cluster, and replaces them"
          action: "Keep the files diverged-* of its data directory for the makers of Quorate"
      - alert: QuorateAlarm
        # The label severity is that of the alarm. A major alarm becomes a warning, as in the rules above.
        expr: |
          quorate_alarm{severity="critical"}
            or label_replace(quorate_alarm{severity="major"}, "severity", "warning", "", "")
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} has the alarm {{ $labels.id }} for {{ $labels.resource }}"
          action: "See the cause and the remedy there: quorate cluster status"
