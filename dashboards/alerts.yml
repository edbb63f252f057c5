# Alert rules for Prometheus: name this file under `rule_files`. Each cluster is a job; NodeDown expects the name `dohle`.
# Set the thresholds of SlowWrites, ConsumerLagGrows and ConsumerBehind to what your applications bear.
groups:
  - name: dohle
    rules:
      - alert: NodeDown
        expr: up{job="dohle"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer."
      - alert: NoActiveController
        expr: sum by (job) (dohle_active_controller) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No leader is elected until a majority of the controllers runs."
      - alert: PartitionWithoutLeader
        expr: max by (job) (dohle_leaderless_partitions) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Partitions cannot be written or read. Run dohle status."
      - alert: WritesRefused
        expr: sum by (job) (dohle_under_min_isr_partitions) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Partitions refuse acks=all. Run dohle status."
      - alert: LogDirectoryOffline
        expr: dohle_offline_log_dirs > 0
        labels: {severity: critical}
        annotations:
          summary: "Replace the disk of {{ $labels.instance }}."
      - alert: StorageErrors
        expr: sum by (job, instance) (rate(dohle_errors_total{error="KAFKA_STORAGE_ERROR"}[5m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a full or broken disk, or can open no more files."
      - alert: DiskAlmostFull
        expr: dohle_log_dir_free_bytes / dohle_log_dir_size_bytes < 0.15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.path }} of {{ $labels.instance }} is almost full. Add room, or run dohle waste."
      - alert: OpenFilesAlmostUsedUp
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) dohle_node_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Raise the limit of open files of {{ $labels.instance }}."
      - alert: UnderReplicated
        expr: sum by (job) (dohle_under_replicated_partitions) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The next failure may stop writes. Run dohle status."
      - alert: BrokerImpaired
        expr: max by (job, broker) (dohle_broker_impaired) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.broker }} runs, but cannot be reached or cannot fetch. Run dohle status."
      - alert: BrokerSlow
        expr: max by (job, broker) (dohle_broker_slow) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.broker }} is much slower than the others. dohle status names its link, disk or CPU."
      - alert: MovesStalled
        expr: max by (job) (dohle_balancer_stalled_moves) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Moves of replicas make no progress. Run dohle status."
      - alert: MovesTakenBack
        expr: sum by (job) (rate(dohle_balancer_taken_back_total[30m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "The balancer has taken back a move or a leadership. Run dohle status."
      - alert: BalancerStuck
        expr: max by (job) (dohle_balancer_problems) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The balancer cannot replace, drain or spread some replicas. Run dohle status."
      - alert: DrainStalled
        expr: max by (job, broker) (dohle_broker_drain_replicas) > 0 and on (job) max by (job) (dohle_balancer_moves - dohle_balancer_stalled_moves) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The drain of broker {{ $labels.broker }} is not finished, and no replica is moving."
      - alert: BrokerLeftInMaintenance
        expr: max by (job, broker) (dohle_broker_maintenance) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Broker {{ $labels.broker }} is still in maintenance, so it is not healed and the load is not balanced."
      - alert: SlowWrites
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(dohle_request_seconds_bucket{api="Produce"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} answers producers slowly."
      - alert: TransactionStaysOpen
        expr: max by (job, topic, partition) (dohle_partition_oldest_transaction_seconds) > 900
        labels: {severity: warning}
        annotations:
          summary: "Readers of committed records wait in {{ $labels.topic }}-{{ $labels.partition }}."
      - alert: ConsumerLagGrows
        expr: sum by (job, group, topic) (dohle_group_lag) > 10000 and sum by (job, group, topic) (deriv(dohle_group_lag[15m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.group }} falls behind in {{ $labels.topic }}."
      - alert: ConsumerBehind
        # A batch job is not active between its runs, and catches up during one.
        expr: dohle_group_lag_seconds > 300 and deriv(dohle_group_lag_seconds[10m]) >= 0 and dohle_group_active == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.group }} is minutes behind, and does not catch up."
      - alert: RetentionOvertakesGroup
        expr: dohle_group_retention_left_seconds < dohle_group_lag_seconds / 2 or dohle_group_retention_left_seconds < clamp_max(2 * dohle_group_lag_seconds, 3600)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Retention will soon delete records that {{ $labels.group }} has not read."
      - alert: GroupMissedRecords
        expr: dohle_group_missed_records > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.group }} has missed records, which were deleted before it got them."
      - alert: GroupsKeepReconciling
        expr: sum by (job, protocol) (dohle_groups_by_protocol{state="Reconciling"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Members of {{ $labels.protocol }} groups keep restarting, or do not give up their partitions."
      - alert: StreamsGroupNotReady
        expr: sum by (job) (dohle_groups_by_protocol{state="NotReady"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A Streams application is waiting for missing or mismatched topics. Its log names them."
      - alert: DamagedRecords
        expr: dohle_damaged_partitions > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has damaged records that are not repaired. Its log names the file, the offsets and what to do."
      - alert: DiskChangesData
        expr: rate(dohle_repaired_ranges_total[1d]) + rate(dohle_replaced_replicas_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Damaged records on {{ $labels.instance }} were repaired from another replica. Check its disks."
      # No rate(): this usually happens between a start and the first scrape.
      - alert: RecordsSetAside
        expr: dohle_set_aside_truncations_total > 0 unless dohle_set_aside_truncations_total == dohle_set_aside_truncations_total offset 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has truncated records that may have been acknowledged. Its log names the folder in which they are saved."
      - alert: TieredStorageFails
        expr: sum by (job, instance, operation) (rate(dohle_remote_errors_total[5m])) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} keeps failing to {{ $labels.operation }} in tiered storage. Run dohle status."
      - alert: UploadsStalled
        expr: max by (job, topic) (dohle_remote_upload_lag_seconds) > 900
        labels: {severity: warning}
        annotations:
          summary: "Uploads of {{ $labels.topic }} make no progress, and its records fill the disks."
      - alert: MirrorPartitionFailed
        expr: dohle_mirror_partitions{state="failed"} > 0
        labels: {severity: critical}
        annotations:
          summary: "Mirror {{ $labels.mirror }} has stopped copying partitions. dohle mirror describe says why."
      - alert: MirrorErrors
        expr: dohle_mirror_errors > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Mirror {{ $labels.mirror }} cannot reach its source, or cannot copy topics, ACLs or offsets."
      - alert: MirrorLagging
        expr: dohle_mirror_lag_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The copy of {{ $labels.topic }} is more than five minutes behind, which a failover would lose."
      - alert: MirrorSourceWritten
        expr: dohle_mirror_stray_records > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.topic }} is written at the source after its promote. Those records are not copied."
      - alert: BackupOutdated
        expr: dohle_backup_age_seconds > 900
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot back up to the remote store, so a restore would lose more. Its log says why."
      - alert: CompactionStopped
        expr: dohle_cleaner_uncleanable_partitions > 0
        labels: {severity: warning}
        annotations:
          summary: "The log of {{ $labels.instance }} names the partition and the reason."
      - alert: TableStopped
        expr: dohle_table_stopped > 0
        labels: {severity: critical}
        annotations:
          summary: "Table {{ $labels.table }} needs a decision. Run dohle tables describe."
      - alert: TableWaiting
        expr: dohle_table_waiting > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Table {{ $labels.table }} waits for its topic, store, catalog or registry. Run dohle tables describe."
      - alert: TablesNotFound
        expr: dohle_table_count == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} writes no table: it cannot reach the cluster, or no topic matches."
      - alert: TableLagging
        expr: dohle_table_lag_offsets > delta(dohle_table_rows[30m])
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Table {{ $labels.table }} is behind by more than it has written in half an hour."
      - alert: TableMissedOffsets
        expr: delta(dohle_table_missed_offsets[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Records were deleted before they reached table {{ $labels.table }}."
      - alert: TableErrorRows
        expr: delta(dohle_table_error_rows[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Table {{ $labels.table }} gets records that cannot be decoded. Its column kafka_error says why."
      - alert: TableMaintenanceFails
        expr: dohle_table_maintenance_failing > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The files of table {{ $labels.table }} pile up. Run dohle tables describe."
      - alert: TableWarning
        expr: dohle_table_warnings > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Table {{ $labels.table }} has a change that its writer cannot follow. Run dohle tables describe."
      - alert: AgentSinkBlocked
        expr: dohle_agent_sink_blocked_seconds > 300
        labels: {severity: critical}
        annotations:
          summary: "Sink {{ $labels.sink }} of {{ $labels.instance }} delivers nothing. Its log says why. If only some events fail, see deferEvents."
      - alert: AgentSinkFailing
        expr: dohle_agent_sink_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Sink {{ $labels.sink }} of {{ $labels.instance }} keeps failing. Its log says why."
      - alert: AgentEventsDeferred
        expr: dohle_agent_sink_deferred_lag_events > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Events of sink {{ $labels.sink }} exist only on the disk of {{ $labels.instance }}. Keep that disk until they are delivered."
      - alert: AgentEventsAltered
        expr: rate(dohle_agent_source_timestamp_errors_total[15m]) > 0 or rate(dohle_agent_source_encoding_errors_total[15m]) > 0 or rate(dohle_agent_sink_events_altered_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Events of {{ $labels.instance }} have an unreadable time or invalid bytes. Correct the time's pattern, or inputCharset."
      - alert: AgentDeadLetters
        expr: rate(dohle_agent_sink_dead_letters_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Sink {{ $labels.sink }} of {{ $labels.instance }} has written dead letters. Fix their cause, and run dohle agent replay."

      - alert: AgentUndecodableRecords
        expr: rate(dohle_agent_source_dead_letters_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Source {{ $labels.source }} of {{ $labels.instance }} has written records that it cannot decode to its dead letters."
