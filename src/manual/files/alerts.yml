# Alert rules for a quartet cluster. `quartet client status` says why, and what to do.
groups:
  - name: quartet
    rules:
      - alert: QuartetReplicaDown
        expr: up{job="quartet"} == 0
        for: 1m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} does not answer." }
      - alert: QuartetFailing
        expr: quartet_health == 2
        for: 30s
        labels: { severity: critical }
        annotations: { summary: "Requests through {{ $labels.instance }} fail at their default level." }
      - alert: QuartetDegraded
        expr: quartet_health == 1
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} reports a problem." }
      - alert: QuartetDiskFilling
        expr: quartet_disk_free_bytes / quartet_disk_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "The disk of {{ $labels.instance }} is more than 90 % full." }
      - alert: QuartetCertificateExpiring
        expr: quartet_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: { severity: warning }
        annotations: { summary: "The certificate of {{ $labels.instance }} expires within a week." }
      - alert: QuartetUpgradeUnfinished
        expr: count by (cluster) (count by (cluster, version) (quartet_info)) > 1
        for: 1h
        labels: { severity: warning }
        annotations: { summary: "The replicas of {{ $labels.cluster }} run different versions." }
      - alert: QuartetSlowSyncs
        expr: histogram_quantile(0.99, rate(quartet_sync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "One in 100 syncs to the disk of {{ $labels.instance }} takes over 0.5 s." }
      # Keyspaces that never remove tombstones have no count of removals, so this rule ignores them.
      # If tombstone_grace_ms is an hour or more, set `for` to a longer time than that.
      - alert: QuartetTombstonesStay
        expr: quartet_tombstones > 1000 and increase(quartet_tombstones_removed_total[10m]) == 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has removed no tombstones of {{ $labels.keyspace }} for an hour."
