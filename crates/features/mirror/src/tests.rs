//! The decisions of a mirror, by value.

use dohle_protocol::ErrorCode;
use dohle_protocol::batch::{self, RecordBatch};
use dohle_protocol::builder::{self, RecordBatchBuilder};
use dohle_protocol::control_record::EndTxnMarker;
use dohle_protocol::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use dohle_protocol::messages::fetch::{FetchPartition, FetchResponse, PartitionData};
use dohle_protocol::messages::mirror::{PartitionStatus, TopicStatus};
use proptest::prelude::{any, prop, prop_assert, prop_assert_eq, proptest};
use uuid::Uuid;

use crate::copy::{Failure, Position, Rejection, on_last_batch, on_out_of_range, on_records, position_after};
use crate::promotion::{Obstacles, Offsets};
use crate::summary::Summary;
use crate::{Comparison, Difference, FetchSession, OpenTransaction, Outcome, Outcomes, Progress, UncertainTransactions};

const AT_10: Position = Position {
    start: Offset(0),
    end: Offset(10),
    last_epoch: LeaderEpoch(3),
    leader_epoch: LeaderEpoch(13),
};

/// Each word is a record: `key=value`, or a tombstone.
fn build(builder: RecordBatchBuilder, offset: i64, records: &str) -> RecordBatch {
    let mut builder = builder.base_offset(Offset(offset));
    for record in records.split(' ') {
        let mut parts = record.split('=').map(str::as_bytes);
        builder.append(1, parts.next(), parts.next(), &[]);
    }
    RecordBatch::parse(&builder.build()).unwrap()
}

fn in_epoch(epoch: i32, offset: i64, records: &str) -> RecordBatch {
    build(RecordBatchBuilder::new().leader_epoch(LeaderEpoch(epoch)), offset, records)
}

fn at(offset: i64, records: &str) -> RecordBatch {
    in_epoch(3, offset, records)
}

fn response(parts: &[&[u8]]) -> PartitionData {
    PartitionData {
        high_watermark: 100,
        records: Some(parts.concat().into()),
        ..Default::default()
    }
}

fn failed<T>(failure: Failure) -> Result<T, Rejection> {
    Err(Rejection::Fail(failure))
}

#[test]
fn whole_batches_are_appended_unchanged_and_a_gap_is_noted() {
    let (first, second) = (at(10, "a=1 b=2").bytes, at(20, "c=3").bytes);
    let append = on_records(AT_10, &response(&[&first, &second, &first[..30]])).unwrap();
    assert_eq!(append.pieces, [(Offset(10), first), (Offset(12), second)]);
    assert_eq!(append.gap, Some(Offset(12)));
}

#[test]
fn a_prefetch_begins_after_the_last_whole_batch_and_never_after_a_rejected_one() {
    let (first, second) = (at(10, "a=1 b=2").bytes, in_epoch(4, 20, "c=3").bytes);
    let next = position_after(AT_10, &response(&[&first, &second, &first[..30]])).unwrap();
    assert_eq!((next.end, next.last_epoch), (Offset(21), LeaderEpoch(4)));
    assert!(position_after(AT_10, &response(&[&first, &in_epoch(13, 12, "c=3").bytes])).is_err());
}

#[test]
fn another_history_at_the_same_offsets_fails_the_partition() {
    let mut diverging = response(&[&at(10, "a=1").bytes]);
    diverging.diverging_epoch.end_offset = 7;
    assert_eq!(on_records(AT_10, &diverging), failed(Failure::Diverged(Offset(7))));
    for batch in [at(9, "a=1 b=2"), in_epoch(2, 10, "a=1")] {
        assert_eq!(on_records(AT_10, &response(&[&batch.bytes])), failed(Failure::Diverged(Offset(9))));
    }
    assert_eq!(
        on_out_of_range(AT_10, Offset(0), Offset(4), true),
        failed(Failure::Diverged(Offset(4)))
    );
}

#[test]
fn a_replaced_last_batch_is_noticed_without_a_new_epoch() {
    let ours = at(9, "a=1");
    let check = |theirs: &[u8]| on_last_batch(AT_10, &ours.header, &response(&[theirs]));
    assert_eq!(check(&at(9, "a=2").bytes), failed(Failure::Diverged(Offset(9))));
    assert_eq!(
        [check(&ours.bytes), check(&at(15, "a=3").bytes), check(&[])],
        [Ok(true), Ok(true), Ok(false)]
    );
}

#[test]
fn a_batch_waits_for_a_local_epoch_above_its_own() {
    assert!(matches!(
        on_records(AT_10, &response(&[&in_epoch(13, 10, "a=1").bytes])),
        Err(Rejection::EpochTooLow(LeaderEpoch(13)))
    ));
}

#[test]
fn unconverted_old_messages_fail_the_partition_after_the_batches_before_them() {
    for magic in [0, 1] {
        let mut old = [0; 30];
        old[16] = magic as u8;
        assert_eq!(on_records(AT_10, &response(&[&at(10, "a=1").bytes, &old])).unwrap().pieces.len(), 1);
        assert_eq!(
            on_records(AT_10, &response(&[&old])),
            failed(Failure::OldFormat { magic, offset: Offset(10) })
        );
    }
}

#[test]
fn a_hole_is_named_unless_it_may_be_skipped() {
    let skip = |is_accepted| on_out_of_range(AT_10, Offset(25), Offset(30), is_accepted);
    let (first, last) = (Offset(10), Offset(24));
    assert_eq!([skip(false), skip(true)], [failed(Failure::Hole { first, last }), Ok(Offset(25))]);
}

/// Each word is a batch: its kind, its producer, and its offset. `d1@4` has data, `c` commits, `a` aborts, `e` is an emptied marker, and `g` a gap.
fn transactional_batches(text: &str) -> Vec<RecordBatch> {
    let parse = |word: &str| {
        let (producer, offset) = word[1..].split_once('@').unwrap();
        let (producer, offset) = (ProducerId(producer.parse().unwrap()), offset.parse().unwrap());
        let (kind, epoch) = (&word[..1], LeaderEpoch(3));
        let data = RecordBatchBuilder::new()
            .leader_epoch(epoch)
            .producer(producer, ProducerEpoch(0), 0);
        let marker = EndTxnMarker {
            committed: kind != "a",
            coordinator_epoch: 0,
        };
        let marker = marker.to_batch(1, producer, ProducerEpoch(0), epoch);
        let mut bytes = match kind {
            "d" => build(data.transactional(), 0, "k=v").bytes,
            "e" => builder::emptied(&RecordBatch::parse(&marker).unwrap().header),
            "g" => RecordBatchBuilder::new().build_gap(Offset(0)..Offset(1), 1),
            _ => marker,
        }
        .to_vec();
        batch::patch_base_offset(&mut bytes, Offset(offset));
        RecordBatch::parse(&bytes.into()).unwrap()
    };
    text.split_whitespace().map(parse).collect()
}

#[test]
fn an_open_transaction_is_aborted_only_if_the_source_has_compacted_it_away_and_may_have_lost_its_marker() {
    let expired = |offset| Err(Failure::MarkerExpired(Offset(offset)));
    // The copy ends at offset 10, with transactions of the producers 1 and 2 that are open since offset 5.
    let cases = [
        (0, "d1@5 d2@6", "c1@20 c2@21", Ok("c1@20 c2@21")),
        (0, "", "c1@10 d2@11 d3@20", Ok("c1@10 d2@11 d3@20")),
        (0, "", "d3@10", Ok("d3@10")),
        (0, "d1@3 c1@4 d2@6", "d1@20 c1@21", Ok("a1@19 d1@20 c1@21")),
        (0, "", "d3@10 c1@13 d2@20", Ok("d3@10 a1@11 a2@12 c1@13 d2@20")),
        (0, "", "e1@10 d1@11 c1@13", Ok("a1@10 d1@11 a2@12 c1@13")),
        (0, "", "e2@10 d2@11", Ok("a2@10 d2@11")),
        (6, "d1@6 d2@7", "c1@20", Ok("c1@20")),
        // There is room for only one marker, or the records may have been neither aborted nor superseded.
        (0, "", "d3@10 c1@12 c2@13", expired(11)),
        (6, "d2@7", "c1@20", expired(10)),
        (0, "g0@5 d2@7", "c1@20", expired(10)),
    ];
    let bytes_of = |text| Vec::from_iter(transactional_batches(text).iter().flat_map(|it| it.bytes.to_vec()));
    for (source_start, copied, fetched, expected) in cases {
        let open = [1, 2].map(|id| OpenTransaction {
            producer_id: ProducerId(id),
            epoch: ProducerEpoch(0),
            coordinator_epoch: -1,
            first_offset: Offset(5),
        });
        let mut pieces = on_records(AT_10, &response(&[&bytes_of(fetched)])).unwrap().pieces;
        let mut uncertain = UncertainTransactions::new(open.into(), &pieces, Offset(source_start));
        for batch in [copied, fetched].into_iter().flat_map(transactional_batches) {
            uncertain.on_source_batch(&batch.header);
        }
        let appended = uncertain.abort(&mut pieces);
        let appended = appended.map(|_| Vec::from_iter(pieces.iter().flat_map(|(_, bytes)| bytes.to_vec())));
        assert_eq!(appended, expected.map(bytes_of), "{copied} | {fetched}");
    }
}

/// Neither side shows the outcomes of its transactions.
fn compare(is_compacted: bool, ours: &[&RecordBatch], theirs: &[&RecordBatch]) -> Result<i64, Difference> {
    compare_reads(is_compacted, [ours, theirs].map(|log| (log, Outcomes::default())))
}

fn compare_reads(is_compacted: bool, mut sides: [(&[&RecordBatch], Outcomes); 2]) -> Result<i64, Difference> {
    let mut comparison = Comparison::new(is_compacted);
    for offset in (0..10).map(Offset) {
        let [ours, theirs] = sides.each_mut().map(|(log, outcomes)| {
            let found = log.iter().find(|batch| batch.header.last_offset() == offset);
            found.map(|batch| outcomes.resolve(RecordBatch::clone(batch)))
        });
        comparison.compare(ours.as_ref(), theirs.as_ref())?;
    }
    comparison.finish().map(|()| comparison.records)
}

fn in_transaction(offset: i64, records: &str) -> RecordBatch {
    let builder = RecordBatchBuilder::new().producer(ProducerId(7), ProducerEpoch(0), 0);
    build(builder.transactional(), offset, records)
}

fn marker(offset: i64, committed: bool) -> RecordBatch {
    let marker = EndTxnMarker {
        committed,
        coordinator_epoch: 0,
    };
    let mut bytes = Vec::from(marker.to_batch(1, ProducerId(7), ProducerEpoch(0), LeaderEpoch(3)));
    batch::patch_base_offset(&mut bytes, Offset(offset));
    RecordBatch::parse(&bytes.into()).unwrap()
}

/// A read in which all transactions have ended, and those with these first offsets are listed as aborted.
fn aborting(first_offsets: &[i64]) -> Outcomes {
    let listed = first_offsets.iter().map(|it| (Offset(*it), ProducerId(7), Outcome::Aborted));
    Outcomes::new(listed, Offset(10))
}

#[test]
fn compaction_on_one_side_is_no_difference_but_a_missed_tombstone_is() {
    let (old, new, tombstone, other) = (&at(0, "a=1"), &at(1, "a=2"), &at(2, "a"), &at(3, "b=1"));
    assert_eq!(compare(true, &[old, new, other], &[new, other]), Ok(2));
    assert_eq!(compare(true, &[other], &[old, new, tombstone, other]), Ok(1));
    assert_eq!(compare(true, &[old, new, other], &[other]), Err(Difference::OnlyMirror(Offset(1))));
    assert_eq!(compare(false, &[new], &[old, new]), Err(Difference::OnlySource(Offset(0))));
    for is_compacted in [false, true] {
        assert_eq!(compare(is_compacted, &[old], &[&at(0, "a=9")]), Err(Difference::Changed(Offset(0))));
    }
}

#[test]
fn only_an_aborted_record_may_be_compacted_away_without_a_successor() {
    let data = &in_transaction(0, "a=1");
    for committed in [false, true] {
        let marker = &marker(1, committed);
        assert_eq!(compare(true, &[data, marker], &[marker]).is_err(), committed);
    }
}

#[test]
fn an_aborted_record_is_no_successor() {
    let (old, new) = (&at(0, "a=1"), &in_transaction(1, "a=2"));
    for committed in [false, true] {
        let marker = &marker(2, committed);
        let (ours, theirs) = (&[new, marker][..], &[old, new, marker][..]);
        let expected = if committed { Ok(1) } else { Err(Difference::OnlySource(Offset(0))) };
        assert_eq!(compare(true, ours, theirs), expected);
        let listed = || aborting(if committed { &[] } else { &[1] });
        assert_eq!(compare_reads(true, [(ours, listed()), (theirs, listed())]), expected);
    }
    let abort = &marker(2, false);
    assert_eq!(compare(true, &[abort], &[old, new, abort]), Err(Difference::OnlySource(Offset(0))));
}

#[test]
fn a_tombstone_of_one_side_deletes_no_value_of_the_other() {
    let (value, tombstone) = (&at(0, "a=1"), &at(1, "a"));
    assert_eq!(compare(true, &[value], &[tombstone]), Err(Difference::OnlyMirror(Offset(0))));
    assert_eq!(compare(true, &[value, tombstone], &[tombstone]), Ok(1));
}

#[test]
fn equal_batches_differ_if_only_one_side_lists_their_transaction_as_aborted() {
    let batches = [
        in_transaction(0, "a=1"),
        marker(1, false),
        in_transaction(2, "a=2"),
        marker(3, true),
    ];
    let batches = batches.each_ref();
    let log = &batches[..];
    let against_source = |ours| compare_reads(false, [(log, ours), (log, aborting(&[0]))]);
    assert_eq!([aborting(&[0]), Outcomes::default()].map(against_source), [Ok(2); 2]);
    assert_eq!(against_source(aborting(&[])), Err(Difference::Outcome(Offset(0))));
    assert_eq!(against_source(aborting(&[0, 2])), Err(Difference::Outcome(Offset(2))));
}

#[test]
fn a_silent_source_never_shows_as_lag_0() {
    let mut progress = Progress::default();
    assert_eq!(progress.lag(0, 0), None);
    progress.observe(10, 1000, 5000);
    assert_eq!(
        [progress.lag(10, 6000), progress.lag(10, 6001), progress.lag(11, 1000)],
        [Some(0), None, None]
    );
    progress.lose_contact();
    assert_eq!(progress.lag(10, 1000), None);
    assert_eq!(Summary::of_topic(&topic(&[0, -1])).lag, None);
}

#[test]
fn the_time_of_the_last_sync_is_never_too_late() {
    let mut progress = Progress::default();
    (1..=1000).for_each(|step| progress.observe(step, step, 5000));
    progress.advance(500);
    assert!((450..=500).contains(&progress.synced_ms().unwrap()), "{progress:?}");
}

fn topic(lags: &[i64]) -> TopicStatus {
    TopicStatus {
        name: "t".to_owned(),
        partitions: lags
            .iter()
            .map(|&lag| PartitionStatus {
                lag,
                high_watermark: 5,
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    }
}

#[test]
fn a_promote_needs_a_still_source_and_every_record() {
    let ends = |ends: &[i64]| Offsets::from_iter((0..).zip(ends).map(|(index, end)| (("t".into(), index), *end)));
    let check = |now: &[i64], stable: &[i64]| {
        let mut obstacles = Obstacles::of_copy(&[topic(&[0])], &ends(&[5]));
        obstacles.check_source(&ends(&[5]), &ends(now), &ends(stable));
        obstacles
    };
    assert!(check(&[5], &[5]).is_empty());
    for obstacles in [check(&[6], &[6]), check(&[5], &[4]), check(&[5, 0], &[5, 0])] {
        assert_eq!(obstacles.blocking.len(), 1);
    }
    for (lag, source) in [(-1, ends(&[5])), (0, ends(&[6])), (0, ends(&[5, 0]))] {
        assert_eq!(Obstacles::of_copy(&[topic(&[lag])], &source).pending.len(), 1);
    }
}

#[test]
fn a_batch_without_an_epoch_equals_its_copy_that_has_one() {
    let ours = at(9, "a=1");
    for (theirs, is_equal) in [
        (in_epoch(-1, 9, "a=1"), true),
        (in_epoch(-1, 9, "a=2"), false),
        (in_epoch(2, 9, "a=1"), false),
    ] {
        assert_eq!(compare(false, &[&ours], &[&theirs]).is_ok(), is_equal);
        assert_eq!(on_last_batch(AT_10, &ours.header, &response(&[&theirs.bytes])).is_ok(), is_equal);
    }
}

#[test]
fn an_idle_session_names_no_partition_until_the_source_forgets_it() {
    let mut session = FetchSession::default();
    session.set(&("t".into(), 0), Uuid::nil(), FetchPartition::default());
    let mut exchange = |error: ErrorCode| {
        let topics = session.next_request().topics.len();
        (
            topics,
            session.accept(&FetchResponse {
                session_id: 9,
                error_code: error.code(),
                ..Default::default()
            }),
        )
    };
    assert_eq!(exchange(ErrorCode::None), (1, Ok(true)));
    assert_eq!(exchange(ErrorCode::FetchSessionIdNotFound), (0, Ok(false)));
    assert_eq!(exchange(ErrorCode::None), (1, Ok(true)));
}

proptest! {
    #[test]
    fn a_damaged_response_yields_an_error_or_a_prefix_that_continues_the_log(
        changes in prop::collection::vec((0..140usize, any::<u8>()), 0..6),
        length in 0..200usize,
    ) {
        let mut bytes = [at(10, "a=1 b=2").bytes, at(12, "c=3").bytes].concat();
        changes.into_iter().for_each(|(position, byte)| bytes[position] = byte);
        bytes.truncate(length);
        let (mut log_end, mut rest) = (AT_10.end, &bytes[..]);
        for (end, piece) in on_records(AT_10, &response(&[&bytes])).unwrap_or_default().pieces {
            prop_assert_eq!(end, log_end);
            prop_assert!(rest.starts_with(&piece));
            rest = &rest[piece.len()..];
            for batch in batch::batches(piece) {
                let header = batch.unwrap().header;
                prop_assert!(header.base_offset >= log_end);
                log_end = header.next_offset();
            }
        }
    }
}
