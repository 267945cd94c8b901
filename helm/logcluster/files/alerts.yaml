# Alerts for Prometheus, which scrapes /metrics of every node. Nodes with the same "job" are one cluster.
# The annotation "command" is what to run next; LOGCLUSTER_BOOTSTRAP or --bootstrap names the cluster.
groups:
  - name: logcluster
    rules:
      - alert: LogClusterPartitionsOffline
        expr: max by (job) (logcluster_partitions_offline) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} have no leader"
          description: "Clients can neither write to these partitions nor read them until a broker with a complete replica is back."
          command: "logctl health"

      - alert: LogClusterPartitionsUnderMinIsr
        expr: sum by (job) (logcluster_partitions_under_min_isr) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.job }} reject producers"
          description: "Fewer replicas are in sync than min.insync.replicas requires, so writes with acks=all fail."
          command: "logctl topics describe --under-replicated"

      - alert: LogClusterOutageRisk
        expr: max by (job, outage) (logcluster_partitions_at_risk) > 0
        for: 60m
        labels:
          severity: warning
        annotations:
          summary: "The outage of one {{ $labels.outage }} would stop {{ $value }} partitions of {{ $labels.job }}"
          description: "These partitions have too few in-sync replicas on other brokers or in other racks."
          command: "logctl rehearse"

      # The second half also notices when no node responds at all.
      - alert: LogClusterNoController
        expr: (sum by (job) (logcluster_controller_active) == 0) or absent(logcluster_controller_active)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No controller{{ with $labels.job }} of {{ . }}{{ end }} is active"
          description: "Too few controllers respond to elect a leader, so topics cannot change, and a partition that loses its leader stays offline."
          command: "logctl quorum describe"

      - alert: LogClusterBrokerFenced
        expr: max by (job) (logcluster_brokers{state="fenced"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} brokers of {{ $labels.job }} are out of service"
          description: "These brokers are stopped or cut off from the controller, and other brokers lead their partitions."
          command: "logctl cluster describe"

      # A disk counts as full at 1 %: the prediction for one that is full already stays just above 0.
      - alert: LogClusterDiskFullSoon
        expr: predict_linear(logcluster_directory_free_bytes[1h], 4 * 3600) < 0.01 * logcluster_directory_size_bytes
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.directory }} on {{ $labels.instance }} will be full within four hours"
          description: "A broker whose disk is full transfers its partition leadership. Writes fail for partitions without another in-sync replica."
          command: "logctl cluster logdirs --topics"

      - alert: LogClusterBucketFailing
        expr: logcluster_remote_failing_partitions > 0 or logcluster_remote_store_failing > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Tiered storage fails on {{ $labels.instance }}"
          description: "The bucket is slow, full, inaccessible or missing. Old records may be unreadable, and new records stay on disk. The command names the cause."
          command: "logctl health"

      # The value is the time that the disk has left. Followers keep the same segments as leaders, so it looks at all disks of the cluster.
      - alert: LogClusterBucketFailingFillsDisk
        expr: >-
          logcluster_directory_free_bytes / (-deriv(logcluster_directory_free_bytes[15m]) > 0) < 86400
          and on (job) (logcluster_remote_failing_partitions > 0 or logcluster_remote_store_failing > 0)
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "While the bucket fails, the disk of {{ $labels.directory }} on {{ $labels.instance }} will be full in {{ $value | humanizeDuration }}"
          description: "Local segments are deleted only after their upload. Restore bucket access, or add disk space, before producers fail."
          command: "logctl health"

      - alert: LogClusterBackupLate
        expr: logcluster_backup_age_seconds > logcluster_backup_lag_limit_seconds
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The backup is {{ $value | humanizeDuration }} old"
          description: "A restore would lose everything since then. The command names the topics that are behind, and the cause."
          command: "logctl backup status"

      - alert: LogClusterBackupMissing
        expr: max by (job) (logcluster_controller_active) == 1 unless on (job) logcluster_backup_age_seconds
        for: 10m
        labels:
          severity: info
        annotations:
          summary: "The cluster has no backup"
          description: "A deleted topic cannot be restored. Enable backups, or silence this alert."
          command: "logctl backup status"

      - alert: LogClusterStandbyNotReady
        expr: max by (job) (logcluster_standby_ready) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The standby is not ready for a failover"
          description: "A failover would fail, or lose more than the lag limit allows. This is expected during the initial copy."
          command: "logctl standby status"

      - alert: LogClusterStandbyLate
        expr: logcluster_standby_sync_point_age_seconds > logcluster_standby_lag_limit_seconds
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The standby's sync point is {{ $value | humanizeDuration }} old"
          description: "A failover may lose all writes since then. The source may be down or unreachable."
          command: "logctl standby status"

      - alert: LogClusterStandbyTopicBlocked
        expr: logcluster_standby_topic_blocked == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The standby no longer copies {{ $labels.topic }}"
          description: "The topic differs from its source. The standby may have the only copy of some records."
          command: "logctl standby status"

      - alert: LogClusterConsumerStuck
        expr: logcluster_group_verdict{verdict="Stuck"} == 1
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} is stuck"
          description: "A member has unread records, but its committed offset is not advancing."
          command: "logctl groups diagnose {{ $labels.group }}"

      - alert: LogClusterConsumerCrashing
        expr: logcluster_group_verdict{verdict="Crashing"} == 1
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} crashes at one record"
          description: "Members keep joining, and none gets past one offset."
          command: "logctl groups diagnose {{ $labels.group }}"

      - alert: LogClusterConsumerRebalancing
        expr: logcluster_group_verdict{verdict="Rebalancing"} == 1
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} keeps rebalancing"
          description: "One client rejoins repeatedly, or a rebalance waits for a member."
          command: "logctl groups diagnose {{ $labels.group }}"

      - alert: LogClusterConsumerTooSlow
        expr: logcluster_group_verdict{verdict=~"TooSlow|Skewed"} == 1
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} does not catch up"
          description: "Records arrive as fast as the group reads them, or faster."
          command: "logctl groups diagnose {{ $labels.group }}"

      - alert: LogClusterConsumerMissing
        expr: logcluster_group_verdict{verdict="NoMembers"} == 1
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} has no members while its lag grows"
          description: "Start its application, or delete the group if it is unused."
          command: "logctl groups diagnose {{ $labels.group }}"

      - alert: LogClusterConsumerBehindTransaction
        expr: logcluster_group_verdict{verdict="OpenTransaction"} == 1
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} waits for an open transaction"
          description: "The consumers are healthy. A producer has neither committed nor aborted."
          command: "logctl groups diagnose {{ $labels.group }}"

      - alert: LogClusterConsumerLosingRecords
        expr: logcluster_group_verdict{verdict=~"Expiring|LostRecords|BeyondEnd"} == 1
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} misses records, or soon will"
          description: "Retention is approaching or has passed the committed offset, or that offset is beyond the log end offset."
          command: "logctl groups diagnose {{ $labels.group }}"

      # Records may have old timestamps, or wait on purpose, so age alone means nothing.
      - alert: LogClusterConsumerFarBehind
        expr: logcluster_group_lag_seconds > 3600 and ignoring (verdict) logcluster_group_verdict{verdict=~"CatchingUp|Held"}
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind"
          description: "The group is catching up or paused, and its oldest unread record is more than an hour old."
          command: "logctl groups diagnose {{ $labels.group }}"

      # The second part sees the first loss of a group, which begins a series.
      - alert: LogClusterQueueRecordsLost
        expr: increase(logcluster_queue_lost_total[10m]) > 0 or (logcluster_queue_lost_total > 0 unless logcluster_queue_lost_total offset 10m)
        labels:
          severity: critical
        annotations:
          summary: "Share group {{ $labels.group }} lost unacknowledged records: {{ $labels.reason }}"
          description: "A queue needs a retention longer than its backlog, no compaction, and a dead-letter topic that accepts its records."
          command: "logctl groups describe {{ $labels.group }}"

      - alert: LogClusterExchangeLate
        expr: logcluster_exchange_overdue_seconds > 5
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A message of exchange {{ $labels.exchange }} has been due for {{ $value | humanizeDuration }}"
          description: "A target is missing, offline or rejects records, a message matches no binding, or the exchange has a backlog."
          command: "logctl exchanges describe {{ $labels.exchange }}"

      - alert: LogClusterAmqpPublishersBlocked
        expr: logcluster_amqp_blocked_connections > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} AMQP connections of {{ $labels.instance }} cannot publish"
          description: "Publishers are blocked while they wait for memory, disk space, replicas or their quota."
          command: "logctl queues connections"

      - alert: LogClusterAmqpMessagesRefused
        expr: increase(logcluster_amqp_refused_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "Queues are rejecting AMQP publishes on {{ $labels.instance }}"
          description: "A queue is at its limit, or temporary queues are out of memory. A publisher without confirms loses these messages."
          command: "logctl queues list"

      - alert: LogClusterClockUntrusted
        expr: logcluster_clock_untrusted > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not trust its clock, because it has jumped or other nodes do not confirm it"
          description: "Retention is suspended or late. Synchronize the clocks with NTP, start the other nodes, or accept the new time."
          command: "logctl health"

      - alert: LogClusterListenerCertificateExpiring
        expr: logcluster_certificate_expiration_timestamp_seconds < time() + 7 * 86400
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The certificate of listener {{ $labels.listener }} on {{ $labels.instance }} is valid only until {{ $value | humanizeTimestamp }}"
          description: "Replace its file; the node loads it without a restart. Clients and other nodes fail once it has expired."
          command: "logctl health"

      # This one watches what cert-manager issues, also for a gateway in front of the nodes. A certificate that was never issued expires at 0, and one
      # whose renewal is not due yet is only short-lived.
      - alert: LogClusterCertificateExpiring
        expr: >-
          (certmanager_certificate_expiration_timestamp_seconds{name=~"logcluster(-.+)?"} > 0) < time() + 14 * 86400
          unless certmanager_certificate_renewal_timestamp_seconds > time()
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Certificate {{ $labels.name }} is valid only until {{ $value | humanizeTimestamp }}"
          description: "cert-manager has not renewed this certificate in time. Clients that connect through TLS fail once it has expired."
          command: "kubectl describe certificate {{ $labels.name }} -n {{ or $labels.exported_namespace $labels.namespace }}"

      - alert: LogClusterFailures
        expr: sum by (job, instance, domain) (increase(logcluster_failures_total[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "Part of {{ $labels.instance }} failed unexpectedly: {{ $labels.domain }}"
          description: "The node recovered or stopped only the failed component. See its log for the cause."
          command: "logctl health"
