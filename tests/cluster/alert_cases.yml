# For each rule of dashboards/alerts.yml: its series, with a healthy and a failing value. For a counter, and for a value written as "+N",
# that is the increase per minute.
NodeDown: {up: [1, 0]}
NoActiveController: {dohle_active_controller: [1, 0]}
PartitionWithoutLeader: {dohle_leaderless_partitions: [0, 1]}
WritesRefused: {dohle_under_min_isr_partitions: [0, 1]}
LogDirectoryOffline: {dohle_offline_log_dirs: [0, 1]}
StorageErrors: {'dohle_errors_total{error="KAFKA_STORAGE_ERROR"}': [0, 1], 'dohle_errors_total{error="NOT_COORDINATOR"}': [1, 1]}
DiskAlmostFull: {dohle_log_dir_free_bytes: [16, 14], dohle_log_dir_size_bytes: [100, 100]}
OpenFilesAlmostUsedUp: {process_open_fds: [79, 81], process_max_fds: [100, 100], dohle_node_info: [1, 1]}
UnderReplicated: {dohle_under_replicated_partitions: [0, 1]}
BrokerImpaired: {dohle_broker_impaired: [0, 1]}
BrokerSlow: {dohle_broker_slow: [0, 1]}
MovesStalled: {dohle_balancer_stalled_moves: [0, 1]}
MovesTakenBack: {dohle_balancer_taken_back_total: [0, 1]}
BalancerStuck: {dohle_balancer_problems: [0, 1]}
DrainStalled: {dohle_broker_drain_replicas: [5, 5], dohle_balancer_moves: [2, 1], dohle_balancer_stalled_moves: [1, 1]}
BrokerLeftInMaintenance: {dohle_broker_maintenance: [0, 1]}
SlowWrites:
  'dohle_request_seconds_bucket{api="Produce", le="0.4"}': [100, 90]
  'dohle_request_seconds_bucket{api="Produce", le="0.8"}': [100, 100]
  'dohle_request_seconds_bucket{api="Produce", le="+Inf"}': [100, 100]
TransactionStaysOpen: {dohle_partition_oldest_transaction_seconds: [900, 901]}
ConsumerLagGrows: {dohle_group_lag: [20000, "+100"]}
ConsumerBehind: {dohle_group_lag_seconds: [600, 600], dohle_group_active: [0, 1]}
RetentionOvertakesGroup: {dohle_group_lag_seconds: [86400, 432000], dohle_group_retention_left_seconds: [518400, 172800]}
GroupMissedRecords: {dohle_group_missed_records: [0, 1]}
GroupsKeepReconciling: {'dohle_groups_by_protocol{state="Reconciling"}': [0, 1]}
StreamsGroupNotReady: {'dohle_groups_by_protocol{state="NotReady"}': [0, 1]}
DamagedRecords: {dohle_damaged_partitions: [0, 1]}
DiskChangesData: {dohle_repaired_ranges_total: [0, 1], dohle_replaced_replicas_total: [0, 0]}
RecordsSetAside: {dohle_set_aside_truncations_total: [0, 1]}
TieredStorageFails: {dohle_remote_errors_total: [0, 1]}
UploadsStalled: {dohle_remote_upload_lag_seconds: [900, 901]}
BackupOutdated: {dohle_backup_age_seconds: [900, 901]}
MirrorPartitionFailed: {'dohle_mirror_partitions{state="failed"}': [0, 1]}
MirrorErrors: {dohle_mirror_errors: [0, 1]}
MirrorLagging: {dohle_mirror_lag_seconds: [300, 301]}
MirrorSourceWritten: {dohle_mirror_stray_records: [0, 1]}
CompactionStopped: {dohle_cleaner_uncleanable_partitions: [0, 1]}
TableStopped: {dohle_table_stopped: [0, 1]}
TableWaiting: {dohle_table_waiting: [0, 1]}
TablesNotFound: {dohle_table_count: [1, 0]}
TableLagging: {dohle_table_lag_offsets: [100, 5000], dohle_table_rows: ["+100", "+100"]}
TableMissedOffsets: {dohle_table_missed_offsets: ["+0", "+1"]}
TableErrorRows: {dohle_table_error_rows: ["+0", "+1"]}
TableMaintenanceFails: {dohle_table_maintenance_failing: [0, 1]}
TableWarning: {dohle_table_warnings: [0, 1]}
AgentSinkBlocked: {dohle_agent_sink_blocked_seconds: [300, 301]}
AgentSinkFailing: {dohle_agent_sink_failing: [0, 1]}
AgentEventsDeferred: {dohle_agent_sink_deferred_lag_events: [0, 1]}
AgentEventsAltered: {dohle_agent_sink_events_altered_total: [0, 1]}
AgentDeadLetters: {dohle_agent_sink_dead_letters_total: [0, 1]}
AgentUndecodableRecords: {dohle_agent_source_dead_letters_total: [0, 1]}
