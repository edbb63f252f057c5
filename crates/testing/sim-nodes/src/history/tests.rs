//! Each rule of the checker rejects a history that breaks it.

use dohle_table::Checkpoint;

use super::*;
use crate::clients::{tables, value_of};
use crate::{Row, Table};

/// One producer's records, acknowledged at the given offsets.
fn sent(topic: &str, offsets: &[i64], transaction: Option<Transaction>) -> History {
    let mut history = History::default();
    history.transactions.extend(transaction);
    for offset in offsets {
        let id = history.send(TopicPartition::new(topic, 0), 0, transaction.map(|_| 0));
        history.acknowledge(id, *offset).unwrap();
    }
    history
}

fn logs(topic: &str, records: &[(i64, RecordId)]) -> Logs {
    let end = records.last().map_or(0, |(offset, _)| offset + 1);
    Logs::from([(
        TopicPartition::new(topic, 0),
        Log {
            start: 0,
            end,
            records: records.to_vec(),
        },
    )])
}

fn kind(checked: Checked) -> String {
    checked.map_or_else(|Violation(text)| text.split(':').next().unwrap().to_owned(), |()| "ok".to_owned())
}

#[test]
fn acknowledged_records_are_present_once_and_in_order() {
    let check = |offsets, records| kind(sent(EVENTS, offsets, None).check_logs(&logs(EVENTS, records)));
    assert_eq!(check(&[0, 1], &[(0, 0), (1, 1)]), "ok");
    assert_eq!(check(&[0, 1], &[(0, 0)]), "lost record");
    assert_eq!(check(&[0], &[(0, 0), (1, 0)]), "repeated or moved record");
    assert_eq!(check(&[1, 0], &[(0, 1), (1, 0)]), "reordered record");
    assert_eq!(check(&[0], &[(0, 7)]), "foreign record");
}

#[test]
fn a_transaction_is_atomic_and_agrees_with_its_acknowledged_outcome() {
    let check = |state, records| kind(sent(EVENTS, &[0, 1], Some(state)).check_logs(&logs(EVENTS, records)));
    assert_eq!(check(Transaction::Committing, &[]), "ok");
    assert_eq!(check(Transaction::Committing, &[(1, 1)]), "lost record");
    assert_eq!(check(Transaction::Committed, &[]), "lost record");
    assert_eq!(check(Transaction::Uncommitted, &[(0, 0)]), "uncommitted record is visible");
}

#[test]
fn compaction_removes_only_superseded_records() {
    let from = |first: usize| logs(TABLE, &Vec::from_iter((first..14).map(|id| (id as i64, id))));
    let mut history = sent(TABLE, &Vec::from_iter(0..14), None);
    assert_eq!(kind(history.check_logs(&from(1))), "ok");
    assert_eq!(kind(history.check_logs(&from(2))), "lost record");
}

#[test]
fn a_value_goes_only_with_its_tombstone_and_never_returns() {
    let check = |is_acknowledged, replicas: &[&[RecordAtOffset]]| {
        let mut history = sent(ACCOUNTS, &[0], None);
        history.clock_skew_max = crate::topics::DELETE_RETENTION;
        let tombstone = history.send(TopicPartition::new(ACCOUNTS, 0), 0, None);
        history.tombstones.insert(tombstone, 0);
        if is_acknowledged {
            history.acknowledge(tombstone, 1).unwrap();
        }
        kind(replicas.iter().try_for_each(|log| history.check_logs(&logs(ACCOUNTS, log))))
    };
    assert_eq!(check(true, &[&[], &[(1, 1)], &[(0, 0), (1, 1)]]), "ok");
    assert_eq!(check(true, &[&[(0, 0)]]), "deleted key is back");
    assert_eq!(check(false, &[&[(0, 0)]]), "ok");
    assert_eq!(check(false, &[&[], &[(0, 0)]]), "deleted key is back");
    assert_eq!(kind(sent(ACCOUNTS, &[0], None).check_logs(&logs(ACCOUNTS, &[]))), "lost record");
}

#[test]
fn a_tombstone_stays_for_the_delete_retention() {
    let mut history = sent(ACCOUNTS, &[0, 1], None);
    history.tombstones.insert(1, 0);
    assert_eq!(kind(history.check_logs(&logs(ACCOUNTS, &[]))), "lost record");
}

#[test]
fn deleted_records_stay_deleted() {
    let (mut history, logs) = (sent(ARCHIVE, &[0], None), logs(ARCHIVE, &[(0, 0)]));
    history.mark_gone([0]);
    assert_eq!(kind(history.check_logs(&logs)), "deleted record is back");
    (history.archive_start_min, history.archive_start_max) = (1, 1);
    assert_eq!(kind(history.check_logs(&logs)), "wrong log start");
}

#[test]
fn groups_skip_nothing_and_settle_nothing_twice() {
    let (mut history, input) = (sent(EVENTS, &[0], None), logs(EVENTS, &[(0, 0)]));
    assert_eq!(kind(history.check_consumed(&input, EVENTS)), "record of events not consumed");
    assert_eq!(kind(history.check_copy(&input)), "not copied");
    assert_eq!(kind(history.check_copy(&logs(COPY, &[(0, 0), (1, 0)]))), "copied twice");
    let mut accept = |seconds: Range<u64>, may_have_ended, latest_epoch| {
        let hold = Hold {
            time: Duration::from_secs(seconds.start)..Duration::from_secs(seconds.end),
            leader_epoch: 0,
            may_have_ended,
        };
        kind(history.accept(0, &hold, latest_epoch))
    };
    assert_eq!(accept(1..3, false, 0), "ok");
    assert_eq!(accept(2..4, false, 0), "locked twice");
    assert_eq!(accept(2..4, true, 0), "ok");
    assert_eq!(accept(2..4, false, 1), "ok");
    assert_eq!(accept(4..5, true, 1), "accepted twice");
}

#[test]
fn a_group_may_skip_only_an_offset_that_is_used_again() {
    let mut history = sent(EVENTS, &[0, 0, 1], None);
    history.write_off((0, 0));
    assert_eq!(kind(history.check_consumed(&logs(EVENTS, &[(0, 1)]), EVENTS)), "ok");
    assert_eq!(
        kind(history.check_consumed(&logs(EVENTS, &[(1, 2)]), EVENTS)),
        "record of events not consumed"
    );
}

fn promise(retained_before: RecordId) -> RestorePromise {
    RestorePromise {
        retained_before,
        has_whole_transactions: true,
        has_all_keys: true,
    }
}

#[test]
fn a_restore_keeps_a_value_of_each_old_key() {
    let from = |first: usize| logs(TABLE, &Vec::from_iter((first..14).map(|id| (id as i64, id))));
    let check = |first| kind(sent(TABLE, &Vec::from_iter(0..14), None).check_restored(&from(first), promise(14)));
    assert_eq!([check(1), check(2)], ["ok", "old key not restored"]);
}

#[test]
fn a_restore_loses_only_recent_ends_and_whole_transactions() {
    let check = |state, record, retained| kind(sent(EVENTS, &[0, 1], state).check_restored(&logs(EVENTS, &[record]), promise(retained)));
    assert_eq!(check(None, (0, 0), 1), "ok");
    assert_eq!(check(None, (0, 0), 2), "old record not restored");
    assert_eq!(check(None, (1, 1), 0), "gap in a restored log");
    assert_eq!(check(Some(Transaction::Committed), (0, 0), 0), "part of a transaction restored");
}

#[test]
fn a_task_has_one_owner_per_epoch() {
    let mut history = History::default();
    history.assign_task(0, "second", 3).unwrap();
    history.assign_task(0, "first", 2).unwrap();
    assert_eq!(history.task_owners[&0].0, "second");
    assert_eq!(kind(history.assign_task(0, "first", 3)), "task with two owners");
}

#[test]
fn only_a_record_that_was_written_off_may_be_missing_and_only_until_it_is_found() {
    let mut history = sent(EVENTS, &[0, 1], None);
    history.write_off((1, 1));
    history.acknowledge(1, 1).unwrap();
    let mut check = |records| kind(history.check_logs(&logs(EVENTS, records)));
    assert_eq!(check(&[]), "lost record");
    assert_eq!(check(&[(0, 0)]), "ok");
    assert_eq!(check(&[(0, 0), (1, 1)]), "ok");
    assert_eq!(check(&[(0, 0)]), "lost record");
}

#[test]
fn a_table_may_stop_only_for_a_loss_in_that_partition_below_its_position() {
    let mut history = sent(EVENTS, &[0, 1], None);
    history.write_off((1, 1));
    let check = |index, next| history.has_lost_record_below(&TopicPartition::new(EVENTS, index), next);
    assert_eq!([check(0, 2), check(0, 1), check(1, 2)], [true, false, false]);
}

#[test]
fn a_deleted_offset_is_not_used_again() {
    let mut history = sent(ARCHIVE, &[0], None);
    history.archive_start_min = 1;
    let id = history.send(TopicPartition::new(ARCHIVE, 0), 0, None);
    assert_eq!(kind(history.acknowledge(id, 0)), "deleted offset is used again");
}

#[test]
fn retention_deletes_only_old_records() {
    let mut history = sent(TRACES, &[0], None);
    let mut logs = logs(TRACES, &[]);
    logs.values_mut().for_each(|log| log.start = 1);
    assert_eq!(kind(history.check_logs(&logs)), "lost record");
    history.clock_skew_max = TRACES_RETENTION;
    assert_eq!(kind(history.check_logs(&logs)), "ok");
}

#[test]
fn a_reused_offset_is_a_loss_even_if_both_records_have_expired() {
    let mut history = sent(TRACES, &[0, 0], None);
    history.clock_skew_max = TRACES_RETENTION;
    let mut logs = logs(TRACES, &[]);
    logs.values_mut().for_each(|log| log.start = 1);
    assert_eq!(kind(history.check_logs(&logs)), "lost record");
}

#[test]
fn a_table_has_each_committed_record_once_or_counts_it_as_missed() {
    let check = |state, rows: &[RecordId], missed_offsets| {
        let row = |id: &RecordId| Row {
            partition: 0,
            offset: *id as i64,
            value: value_of(*id).to_vec(),
        };
        let table = Table {
            rows: rows.iter().map(row).collect(),
            checkpoint: Checkpoint {
                rows: rows.len() as i64,
                missed_offsets,
                ..Checkpoint::default()
            },
        };
        let mut history = sent(ARCHIVE, &[0, 1, 2], Some(state));
        kind(tables::compare(&mut history, ARCHIVE, &table, &logs(ARCHIVE, &[(2, 2)])))
    };
    assert_eq!(check(Transaction::Committed, &[0, 1, 2], 0), "ok");
    assert_eq!(check(Transaction::Committed, &[0, 2], 1), "ok");
    assert_eq!(check(Transaction::Committed, &[0, 2], 0), "unreported gap");
    assert_eq!(check(Transaction::Committed, &[0, 1], 1), "record without a row");
    assert_eq!(check(Transaction::Committed, &[0, 1, 1, 2], 0), "doubled row");
    assert_eq!(check(Transaction::Uncommitted, &[0], 0), "uncommitted record is visible");
}
