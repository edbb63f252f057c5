//! Runs a follower's session against a leader's, with requests and responses in flight.

use std::collections::VecDeque;

use dohle_protocol::id::{BrokerId, LeaderEpoch, PartitionIndex, TopicId};
use dohle_protocol::messages::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse};
use proptest::prelude::*;

use super::*;
use crate::assignment::{Durability, LogEnd, PartitionConfig};
use crate::follower::Follower;
use crate::follower_fetch::{FetchMode, FetchToken, FollowerStep};
use crate::limits::{FETCH_WINDOW, FETCHES_IN_FLIGHT_MAX};
use crate::{FetchPartition, FetchSessionCache, FollowerSession, PendingFetch, SessionRequest, SessionResult};

const PARTITIONS: usize = 2;

/// The most records of a partition in one response.
const RECORDS_MAX: i64 = 4;

#[derive(Debug, Clone, Copy)]
enum Step {
    Append(usize, i64),
    /// A request reaches the leader.
    Arrive,
    /// The leader answers its oldest request.
    Respond,
    /// It does so with an error for this partition.
    Fail(usize),
    /// A response reaches the follower.
    Receive,
    /// It does, but the follower cannot write its records.
    Drop,
    Sync(usize),
    /// The follower stops fetching the partition, until the next `Ask` or `Sync`.
    Withdraw(usize),
    Ask(usize),
    Consume(usize),
    Disconnect,
}

struct Partition {
    leader_end: i64,
    acknowledged: i64,
    follower: Follower,
    log: LogEnd,
}

struct Link {
    leader_pipelines: bool,
    cache: FetchSessionCache,
    session: FollowerSession<usize>,
    partitions: Vec<Partition>,
    requests: VecDeque<FetchRequest>,
    queued: VecDeque<SessionRequest>,
    responses: VecDeque<FetchResponse>,
    /// Numbers the sessions and the fetch tokens.
    counter: i32,
}

impl Link {
    fn new(leader_pipelines: bool) -> Link {
        let log = LogEnd {
            written: Offset::ZERO,
            synced: Offset::ZERO,
        };
        let rules = PartitionConfig {
            durability: Durability::Synced,
            ..PartitionConfig::default()
        };
        let partition = |_| Partition {
            leader_end: 0,
            acknowledged: 0,
            follower: Follower::new(BrokerId(1), LeaderEpoch(0), rules, Offset::ZERO, log),
            log,
        };
        let mut link = Link {
            leader_pipelines,
            cache: FetchSessionCache::new(10),
            session: FollowerSession::new(1024, FetchMode::Pipelined),
            partitions: (0..PARTITIONS).map(partition).collect(),
            requests: VecDeque::new(),
            queued: VecDeque::new(),
            responses: VecDeque::new(),
            counter: 0,
        };
        (0..PARTITIONS).for_each(|index| link.ask(index));
        link.send();
        link
    }

    fn in_flight(&self) -> usize {
        self.requests.len() + self.queued.len() + self.responses.len()
    }

    fn run(&mut self, steps: impl IntoIterator<Item = Step>) {
        for step in steps {
            // A fetcher that is not pipelined changes its session only between requests.
            let may_change = self.session.is_pipelined() || self.in_flight() == 0;
            match step {
                Step::Append(index, records) => self.partitions[index].leader_end += records,
                Step::Arrive => self.arrive(),
                Step::Respond => self.respond(None),
                Step::Fail(index) => self.respond(Some(index)),
                Step::Receive => self.receive(true),
                Step::Drop => self.receive(false),
                Step::Sync(index) if may_change => self.sync(index),
                Step::Withdraw(index) if may_change => self.session.withdraw(id(index)),
                Step::Ask(index) if may_change => self.ask(index),
                Step::Sync(_) | Step::Withdraw(_) | Step::Ask(_) => {}
                Step::Consume(index) => self.partitions[index].follower.note_consumer(),
                Step::Disconnect => self.disconnect(),
            }
            self.send();
            assert!(self.in_flight() <= FETCHES_IN_FLIGHT_MAX);
        }
    }

    fn disconnect(&mut self) {
        self.session.forget();
        self.requests.clear();
        self.queued.clear();
        self.responses.clear();
    }

    fn send(&mut self) {
        if self.session.is_pipelined() {
            self.requests.extend(std::iter::from_fn(|| self.session.pipelined_request()));
        } else if self.in_flight() == 0 && self.session.has_pending() {
            self.requests.push_back(self.session.request());
        }
    }

    fn ask(&mut self, index: usize) {
        self.counter += 1;
        let token = FetchToken(self.counter as u64);
        let Some(position) = self.partitions[index]
            .follower
            .next_fetch(token, LeaderEpoch(0), self.session.mode())
        else {
            return self.session.withdraw(id(index));
        };
        let fetch = PendingFetch {
            replica: index,
            position,
            log_start: Offset::ZERO,
        };
        self.session.ask(id(index), fetch);
    }

    fn sync(&mut self, index: usize) {
        let partition = &mut self.partitions[index];
        partition.log.synced = partition.log.written;
        partition.follower.on_synced(partition.log.synced);
        if partition.follower.has_new_position() {
            self.ask(index);
        }
    }

    fn arrive(&mut self) {
        let Some(request) = self.requests.pop_front() else { return };
        let is_pipelined = self.leader_pipelines && is_pipelined(&request.unknown_tagged_fields);
        let (session, acknowledgements) = SessionRequest::of(&request, 17, is_pipelined);
        for wanted in self.cache.acknowledge(session.session_id, acknowledgements) {
            self.record(&wanted);
        }
        self.queued.push_back(session);
    }

    fn record(&mut self, wanted: &FetchPartition) {
        let partition = &mut self.partitions[wanted.key.partition as usize];
        let offset = wanted.pipelined.map_or(wanted.fetch_offset, |pipelined| pipelined.acknowledged);
        assert!(offset <= partition.log.synced, "unsynced records are acknowledged");
        partition.acknowledged = offset.0;
    }

    fn respond(&mut self, failing: Option<usize>) {
        let Some(request) = self.queued.pop_front() else { return };
        let plan = self.cache.begin(request, || (), 0).unwrap();
        plan.partitions.iter().for_each(|wanted| self.record(wanted));
        let mut partitions = Vec::from_iter(plan.partitions.iter().map(|wanted| self.read(wanted, failing)));
        self.counter += 1;
        let finished = self.cache.finish(&plan, &partitions, self.counter, 0);
        let mut is_sent = finished.is_sent.into_iter().flatten();
        partitions.retain(|_| is_sent.next().unwrap_or(true));
        let mut response = FetchResponse {
            session_id: finished.session_id,
            responses: vec![FetchableTopicResponse {
                partitions,
                ..FetchableTopicResponse::default()
            }],
            ..FetchResponse::default()
        };
        if self.leader_pipelines {
            mark_pipelined(&mut response.unknown_tagged_fields);
        }
        self.responses.push_back(response);
    }

    /// Each record is its offset. Other followers may have committed all but the last few.
    fn read(&self, wanted: &FetchPartition, failing: Option<usize>) -> PartitionData {
        let index = wanted.key.partition as usize;
        let leader_end = self.partitions[index].leader_end;
        let mut data = PartitionData {
            partition_index: wanted.key.partition,
            ..PartitionData::default()
        };
        if failing == Some(index) {
            data.error_code = ErrorCode::UnknownLeaderEpoch.code();
            return data;
        }
        let next = leader_end.min(wanted.fetch_offset.0 + RECORDS_MAX);
        data.high_watermark = self.partitions[index].acknowledged.max(leader_end - 3 * RECORDS_MAX);
        data.records = Some((wanted.fetch_offset.0..next).flat_map(i64::to_be_bytes).collect());
        if wanted.pipelined.is_some() {
            set_next_offset(&mut data, Offset(next));
        }
        data
    }

    fn receive(&mut self, can_write: bool) {
        let Some(response) = self.responses.pop_front() else { return };
        for (fetch, result) in self.session.on_response(response) {
            let (result, records) = match result {
                SessionResult::Decided(result, records) => (result, records),
                SessionResult::OutOfRange | SessionResult::Refused(_) => (crate::FetchResult::Failed, Bytes::new()),
            };
            let partition = &mut self.partitions[fetch.replica];
            let step = partition.follower.on_fetch_response(fetch.position.token, result, |_| None);
            if can_write && matches!(step, FollowerStep::Append { .. }) {
                for record in records.chunks(8) {
                    assert_eq!(record, partition.log.written.0.to_be_bytes(), "a record is skipped or repeated");
                    partition.log.written.0 += 1;
                }
            }
            partition.follower.on_log(partition.log);
            self.ask(fetch.replica);
        }
    }

    /// Delivers everything, again and again. Only a sync makes the follower ask by itself.
    fn settle(&mut self) {
        for _ in 0..400 {
            self.run([Step::Arrive, Step::Respond]);
            self.receive(true);
            if self.session.is_pipelined() || self.in_flight() == 0 {
                (0..PARTITIONS).for_each(|index| self.sync(index));
            }
            self.send();
        }
    }
}

fn id(index: usize) -> (TopicId, PartitionIndex) {
    (TopicId::ZERO, PartitionIndex(index as i32))
}

fn step() -> impl Strategy<Value = Step> {
    let index = || 0..PARTITIONS;
    prop_oneof![
        6 => (index(), 1..6_i64).prop_map(|(index, records)| Step::Append(index, records)),
        12 => Just(Step::Arrive),
        10 => Just(Step::Respond),
        10 => Just(Step::Receive),
        4 => index().prop_map(Step::Sync),
        2 => index().prop_map(Step::Ask),
        2 => prop_oneof![index().prop_map(Step::Fail), Just(Step::Drop), index().prop_map(Step::Withdraw)],
        1 => prop_oneof![index().prop_map(Step::Consume), Just(Step::Disconnect)],
    ]
}

proptest! {
    #[test]
    fn every_record_arrives_once_and_is_acknowledged_after_its_sync(steps in prop::collection::vec(step(), 0..300), is_new: bool) {
        let mut link = Link::new(is_new);
        link.run(steps);
        if !link.session.is_pipelined() {
            link.disconnect();
        }
        (0..PARTITIONS).for_each(|index| link.ask(index));
        link.settle();
        for partition in &link.partitions {
            prop_assert_eq!((partition.log.synced.0, partition.acknowledged), (partition.leader_end, partition.leader_end));
        }
        prop_assert_eq!(link.session.is_pipelined(), is_new);
        prop_assert_eq!(link.in_flight(), 1, "an idle follower has one request in flight");
    }
}

#[test]
fn a_busy_follower_gets_further_records_before_it_has_acknowledged_any() {
    let mut link = Link::new(true);
    link.settle();
    for _ in 0..FETCH_WINDOW {
        link.run([Step::Arrive, Step::Arrive, Step::Append(0, 1), Step::Respond, Step::Receive]);
    }
    link.run([Step::Arrive; FETCH_WINDOW]);
    for _ in 0..FETCH_WINDOW {
        link.run([Step::Append(0, 1), Step::Respond]);
    }
    link.run([Step::Receive; FETCH_WINDOW]);
    assert_eq!(link.partitions[0].log.written, Offset(2 * FETCH_WINDOW as i64));
    assert_eq!(link.partitions[0].acknowledged, 0);
    link.run([Step::Sync(0)]);
    link.run([Step::Arrive; FETCHES_IN_FLIGHT_MAX]);
    assert_eq!(
        link.partitions[0].acknowledged,
        2 * FETCH_WINDOW as i64,
        "no response is needed for that"
    );
}

#[test]
fn nothing_is_sent_ahead_for_a_lagging_replica() {
    let mut link = Link::new(true);
    link.settle();
    for _ in 0..FETCH_WINDOW {
        link.run([Step::Arrive, Step::Arrive, Step::Append(0, 1), Step::Respond, Step::Receive]);
    }
    link.run([Step::Arrive; FETCH_WINDOW]);
    link.run([Step::Append(1, 100)]);
    link.run([Step::Respond; FETCH_WINDOW]);
    let partitions = link.responses.iter().flat_map(|response| &response.responses[0].partitions);
    assert_eq!(partitions.filter(|data| has_records(data)).count(), 1);
}
