# Prometheus alert rules for quorate. docs/operating/monitoring.md explains them.
# Each cluster must be one job whose name begins with `quorate`. Jobs in different namespaces may share a name.
# Aggregations list the labels that they keep, because Kubernetes adds others, such as `pod`, that differ between nodes.
# The severity `critical` means that requests fail or data is at risk now. A `warning` can wait for working hours.
groups:
  - name: quorate
    rules:
      # Availability
      - alert: QuorateNodeDown
        expr: up{job=~"quorate.*"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The node {{ $labels.instance }} does not answer.
          description: >-
            Run `quorate cluster status` to see whether the other nodes can reach it. If they can, check the address
            and the token that Prometheus uses. Otherwise start the node again. If it has lost its disk, use
            `quorate cluster replace-node`.

      - alert: QuorateNoQuorum
        expr: quorate_has_quorum == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The node {{ $labels.instance }} sees no quorum.
          description: >-
            Run `quorate cluster status` to see which nodes are missing. Start them, or fix the network between the
            nodes. Restarting the nodes that still run does not bring the quorum back.

      # A node that is cut off sees no leaders, even while the others serve every partition. Its count is therefore
      # used only if no node sees a quorum.
      - alert: QuorateLeaderlessPartitions
        expr: >
          (max by (job, namespace) (quorate_leaderless_partitions and quorate_has_quorum == 1)
          or max by (job, namespace) (quorate_leaderless_partitions)) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Partitions without a leader: {{ $value }}.'
          description: >-
            These partitions cannot be written or read. Run `quorate cluster status`, and start the nodes that are
            down. `quorate topic describe TOPIC` shows which partitions of a topic are affected. They report no lag
            and no dead letters, so alerts about groups may clear until they have a leader again.

      - alert: QuorateUnderReplicatedPartitions
        expr: sum by (job, namespace) (quorate_under_replicated_partitions) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Partitions with a replica that is down or behind: {{ $value }}.'
          description: >-
            These partitions still work, but may not survive another failure. Run `quorate cluster status` to find the
            node. Run `quorate cluster can-stop NODE` before you stop any other node.

      - alert: QuorateDegraded
        expr: max by (job, namespace) (quorate_degraded) > 0
        labels:
          severity: warning
        annotations:
          summary: The cluster refuses sends to less important topics.
          description: >-
            A node is short of disk space or memory, an important group is behind, or an operator has asked for it.
            Run `quorate cluster degrade` to see the cause.

      # A table that evicts counts only the entries that it cannot evict, so it does not fire this rule.
      - alert: QuorateLimitFillingUp
        expr: max by (job, namespace, limit) (quorate_limit_usage_ratio) >= 0.8
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The limit {{ $labels.limit }} is {{ $value | humanizePercentage }} full.
          description: >-
            Run `quorate cluster status` to see where the limit is filling up, what happens when it is full, and what
            to do.

      # Consumer groups
      - alert: QuorateGroupBehind
        expr: max by (job, namespace, group) (quorate_group_lag_seconds) > 600
        labels:
          severity: warning
        annotations:
          summary: The group {{ $labels.group }} is {{ $value | humanizeDuration }} behind.
          description: >-
            The group has stalled, or is slower than its producers. Run `quorate doctor {{ $labels.group }}` for the
            cause and the remedy. By default, retention keeps the records that the group still needs, so the disk can
            fill.

      - alert: QuorateGroupWindowFull
        expr: max by (job, namespace, group) (quorate_group_window_full) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Delivery of new records to the group {{ $labels.group }} has stopped.
          description: >-
            Too many of its records are unsettled. Run `quorate doctor {{ $labels.group }}` to see what they wait for.

      - alert: QuorateDeadLetters
        expr: sum by (job, namespace, group) (quorate_group_dead_letters) > 0
        labels:
          severity: warning
        annotations:
          summary: 'Dead letters of the group {{ $labels.group }}: {{ $value }}.'
          description: >-
            These messages have failed their last attempt. Run `quorate dlq ls {{ $labels.group }}` to see the errors.
            Fix the cause and run `quorate dlq replay {{ $labels.group }}`, or delete the messages with `quorate dlq rm`.

      # This rule fires for 15 minutes after a count has risen. It does not use `increase`, because a series first
      # appears with a value above zero, and moves to another node when the leader changes.
      - alert: QuorateRecordsUnhandled
        expr: >
          count by (job, namespace, group, reason) (
            max by (job, namespace, group, topic, partition, reason) (
              quorate_group_unhandled_records_total{reason=~"lost|expired"})
            > max by (job, namespace, group, topic, partition, reason) (
              max_over_time(quorate_group_unhandled_records_total[1h] offset 15m)
              or 0 * quorate_group_unhandled_records_total))
        labels:
          severity: warning
        annotations:
          summary: The group {{ $labels.group }} has missed records ({{ $labels.reason }}).
          description: >-
            Retention deleted records (lost), or their time to live ended (expired), before the group handled them.
            Run `quorate group describe {{ $labels.group }}` for the counts.

      - alert: QuorateHalfMessagesUnanswered
        expr: sum by (job, namespace) (quorate_half_messages_unanswered) > 0
        labels:
          severity: warning
        annotations:
          summary: 'Half messages that wait for your decision: {{ $value }}.'
          description: >-
            No producer has said whether to deliver them. Run `quorate txn ls --unanswered`, and decide each with
            `quorate txn commit` or `quorate txn rollback`.

      # Storage
      - alert: QuorateDiskFull
        expr: quorate_disk_full > 0
        labels:
          severity: critical
        annotations:
          summary: The disk of {{ $labels.instance }} is full.
          description: >-
            The node hands its partitions to other replicas. Partitions without a quorum that has room refuse records.
            Free some space, or lower a topic's retention with `quorate topic alter`.
            Run `quorate doctor` to see whether a group keeps old records on disk.

      # The rule waits for an hour of history, because a new node allocates its WAL files all at once. It demands a
      # current sample too, because the history of a pod outlasts the pod.
      - alert: QuorateDiskFillingUp
        expr: >
          predict_linear(quorate_disk_free_bytes[1h], 4 * 3600) < 0
          and quorate_disk_free_bytes
          and on (job, namespace, instance) quorate_disk_free_bytes offset 1h
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} will be full within 4 hours.
          description: >-
            The estimate follows the trend of the last hour. Add space, or lower a topic's retention with
            `quorate topic alter`. Run `quorate doctor` to see whether a group keeps old records on disk.

      - alert: QuorateSlowDisk
        expr: histogram_quantile(0.99, rate(quorate_wal_fsync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} is slow.
          description: >-
            More than 1% of its fsyncs take over 250 ms, which delays commits. Check the disk and the other programs
            that use it. Run `quorate doctor` to see whether groups are affected.

      - alert: QuorateStorageDamaged
        expr: increase(quorate_scrub_damage_total[1d]) > 0
        labels:
          severity: warning
        annotations:
          summary: The node {{ $labels.instance }} has found damaged data.
          description: >-
            The node repairs the data from the other replicas. Run `quorate cluster status` to see whether it has
            finished, and check the disk.

      # This rule needs 14 days of history. Prometheus keeps 15 days by default.
      - alert: QuorateScrubOverdue
        expr: >
          quorate_scrub_cycle_start_seconds
          and on (job, namespace, instance) quorate_scrub_cycle_start_seconds offset 14d
          and on (job, namespace, instance)
            time() - max by (job, namespace, instance) (max_over_time(quorate_scrub_cycle_start_seconds[14d])) > 14 * 86400
        labels:
          severity: warning
        annotations:
          summary: The files of {{ $labels.instance }} have not been checked for 14 days.
          description: >-
            Damage may go unnoticed. Restart the node with a higher `quorate server start --scrub-bytes-per-second`.

      # The limit of 26 hours suits daily backups. The metric is 0 if the cluster has never been backed up, and the rule
      # then waits until the cluster has existed for that long.
      - alert: QuorateBackupOverdue
        expr: >
          time() - max by (job, namespace) (quorate_last_backup_seconds > 0) > 26 * 3600
          or (max by (job, namespace) (quorate_last_backup_seconds) == 0
            and on (job, namespace) quorate_last_backup_seconds offset 26h)
        labels:
          severity: warning
        annotations:
          summary: The cluster has no complete backup from the last 26 hours.
          description: >-
            Check that the scheduled job runs, and read its log. Run `quorate backup create` by hand to see the error.

      # A continuous backup reports its newest restore point once a minute. The rule applies for 7 days after the cluster
      # last had 8 reports within 15 minutes, so hourly and daily backups never cause it.
      - alert: QuorateBackupStalled
        expr: >
          time() - max by (job, namespace) (quorate_last_backup_seconds) > 300
          and max by (job, namespace) (max_over_time(changes(quorate_last_backup_seconds[15m])[7d:5m])) >= 8
        labels:
          severity: critical
        annotations:
          summary: The continuous backup has reported no restore point from the last 5 minutes.
          description: >-
            Check that `quorate backup create` is running, and read its log. `quorate cluster status` shows the age of the
            newest restore point. If you have ended the continuous backup on purpose, silence this alert for 7 days.

      # The process
      - alert: QuorateEventLoopDelayed
        expr: histogram_quantile(0.99, rate(quorate_event_loop_delay_seconds_bucket[5m])) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The node {{ $labels.instance }} often pauses for more than 250 ms.
          description: >-
            Every request waits during a pause, and a pause of 250 ms can cause elections. Check whether the machine is
            short of CPU or memory. Run `quorate cluster rebalance --dry-run` to see whether the node has more than its
            share of the partitions.

      # The nodes cannot notice an error that all their clocks share, so the rule also compares them with Prometheus's own
      # clock. That limit is wider, because a sample's timestamp is the start of a scrape, which may be slow.
      - alert: QuorateClockWrong
        expr: >
          abs(quorate_clock_skew_seconds) > 10
          or abs(quorate_clock_time_seconds - timestamp(quorate_clock_time_seconds)) > 30
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The clock of {{ $labels.instance }} disagrees with the other nodes or with Prometheus.
          description: >-
            Timers, deadlines and retention follow the clocks of most nodes. Run `quorate cluster status` to compare
            the nodes, and check the time synchronisation of their machines and of Prometheus.

      - alert: QuorateCertificateExpires
        # A short-lived certificate is reported only in the last quarter of its lifetime.
        expr: >-
          quorate_tls_expiry_seconds - time() < 30 * 86400
          unless quorate_tls_expiry_seconds - time() > (quorate_tls_expiry_seconds - quorate_tls_valid_from_seconds) / 4
        labels:
          severity: warning
        annotations:
          summary: A certificate of {{ $labels.instance }} expires within 30 days.
          description: >-
            Clients refuse an expired certificate. Run `quorate cluster status` to see what to renew, and
            `quorate cert issue` to renew the certificate of a node.

      # Users
      - alert: QuorateIssuerUnreachable
        expr: quorate_oidc_issuer_up == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The node {{ $labels.instance }} cannot fetch the keys of its OpenID Connect issuer.
          description: >-
            Logins go on with the keys that the node has, but tokens with a new key fail. Run
            `quorate cluster status` to see which nodes are affected. The event `oidc.fetch-failed` in a node's log
            gives the cause.

      - alert: QuorateUserNearDiskCap
        expr: max by (job, namespace, user) (quorate_user_disk_usage_ratio) >= 0.8
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The topics of the user {{ $labels.user }} take {{ $value | humanizePercentage }} of its disk cap.
          description: >-
            The user's sends are refused at 100%. Run `quorate user top` to see the figures. Shorten the retention of
            its topics, or raise the cap with `quorate user quota USER --max-disk SIZE`.
