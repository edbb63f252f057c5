//! Our consumer with `group.protocol=consumer` (KIP-848).

use crate::groups::fixture::{Fixture, TIMEOUT, send};
use crate::groups::journal::Journal;
use crate::groups::member::Member;
use crate::harness::eventually;
use dohle_client::config::GroupProtocol;
use dohle_client::consumer::ConsumeError;
use dohle_client::{Consumer, ConsumerConfig, ConsumerRecord, TopicPartition};
use dohle_protocol::ErrorCode;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(50);

async fn subscribed(fixture: &Fixture, settings: &[&str]) -> Consumer {
    let defaults = ["group.protocol=consumer", "auto.offset.reset=earliest", "max.poll.records=20"];
    let config = ConsumerConfig::from_properties(&fixture.member_properties(&[&defaults, settings].concat()));
    let mut consumer = Consumer::connect(config.unwrap()).await.unwrap();
    consumer.subscribe([fixture.name]).unwrap();
    consumer
}

async fn member(name: &'static str, fixture: &Fixture, journal: &Journal, settings: &[&str]) -> Member {
    Member::run(name, subscribed(fixture, settings).await, journal)
}

async fn read(consumer: &mut Consumer, count: usize) -> Vec<ConsumerRecord> {
    let mut records = Vec::new();
    eventually("the records arrive", async || {
        records.extend(consumer.poll(POLL).await.unwrap());
        records.len() >= count
    })
    .await;
    assert_eq!(records.len(), count);
    records
}

fn code(error: &ConsumeError) -> Option<ErrorCode> {
    let ConsumeError::Client(error) = error else { panic!("{error}") };
    error.code()
}

async fn committed(fixture: &Fixture) -> Vec<i64> {
    let mut offsets = fixture.admin.list_group_offsets(&fixture.groups()).await.unwrap();
    let offsets = offsets.remove(fixture.name).unwrap().unwrap();
    offsets.into_values().map(|committed| committed.offset).collect()
}

/// Only commits before revocation keep a record from being read twice: the periodic ones are an hour apart.
#[tokio::test(flavor = "multi_thread")]
async fn members_come_and_go_and_each_record_is_read_once() {
    let fixture = Fixture::start("come-and-go", 6).await;
    let (journal, settings) = (Journal::new(), ["auto.commit.interval.ms=3600000", "group.remote.assignor=range"]);
    fixture.produce(0..300).await;
    let first = member("a", &fixture, &journal, &settings).await;
    journal.wait_for_records(300).await;
    let others = [
        member("b", &fixture, &journal, &settings).await,
        member("c", &fixture, &journal, &settings).await,
    ];
    fixture.produce(300..600).await;
    journal.wait_for_owners(6, &["a", "b", "c"]).await;

    let mut described = fixture.admin.describe_consumer_groups(&fixture.groups()).await.unwrap();
    let group = described.remove(fixture.name).unwrap().unwrap();
    assert_eq!(
        (group.protocol, &*group.assignor, group.members.len()),
        (GroupProtocol::Consumer, "range", 3)
    );
    let mut described = fixture.admin.describe_groups(&fixture.groups()).await.unwrap();
    assert_eq!(described.remove(fixture.name).unwrap().unwrap().members.len(), 3);

    first.leave().await;
    fixture.admin.create_partitions(fixture.name, 8, None).await.unwrap();
    journal.wait_for_owners(8, &["b", "c"]).await;
    fixture.produce(600..900).await;
    journal.wait_for_records(900).await;
    for member in others {
        member.leave().await;
    }
    journal.assert_each_was_read_once(900);
    assert_eq!(committed(&fixture).await.iter().sum::<i64>(), 900);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_keeps_its_partitions_through_a_restart_of_the_coordinator() {
    let mut fixture = Fixture::start_own("restart", 2).await;
    fixture.produce(0..10).await;
    let mut consumer = subscribed(&fixture, &["enable.auto.commit=false"]).await;
    read(&mut consumer, 10).await;
    fixture.kill_and_restart();
    fixture.produce(10..20).await;
    read(&mut consumer, 10).await;
    consumer.commit().await.unwrap();
    assert_eq!(committed(&fixture).await.iter().sum::<i64>(), 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_static_member_has_no_rival_and_returns_to_its_partitions() {
    let fixture = Fixture::start("static", 2).await;
    fixture.produce(0..10).await;
    let mut first = subscribed(&fixture, &["group.instance.id=i"]).await;
    read(&mut first, 10).await;
    let mut rival = subscribed(&fixture, &["group.instance.id=i"]).await;
    assert_eq!(code(&rival.poll(TIMEOUT).await.unwrap_err()), Some(ErrorCode::UnreleasedInstanceId));
    let epoch = first.membership().unwrap().1;
    first.close(TIMEOUT).await.unwrap();
    fixture.produce(10..15).await;
    rival.subscribe([fixture.name]).unwrap();
    read(&mut rival, 5).await;
    assert_eq!(rival.membership().unwrap().1, epoch, "the group did not rebalance");
}

#[tokio::test(flavor = "multi_thread")]
async fn subscriptions_by_regex_by_predicate_and_by_name_replace_each_other() {
    let fixture = Fixture::start("pattern", 1).await;
    fixture.create_topic("pattern-a", 1).await;
    fixture.create_topic("pattern-b", 1).await;
    let mut consumer = subscribed(&fixture, &[]).await;
    let assigned = async |consumer: &mut Consumer, topics: &[&str]| {
        eventually(&format!("{topics:?} are assigned"), async || {
            consumer.poll(POLL).await.unwrap();
            consumer.assignment().iter().map(|tp| &*tp.topic).eq(topics.iter().copied())
        })
        .await;
    };
    consumer.subscribe_regex("pattern-(").unwrap();
    assert_eq!(
        code(&consumer.poll(TIMEOUT).await.unwrap_err()),
        Some(ErrorCode::InvalidRegularExpression)
    );
    consumer.subscribe_regex("pattern-.").unwrap();
    assigned(&mut consumer, &["pattern-a", "pattern-b"]).await;
    consumer.subscribe([fixture.name]).unwrap();
    assigned(&mut consumer, &["pattern"]).await;
    consumer.subscribe_matching(|topic| topic == "pattern-b").unwrap();
    assigned(&mut consumer, &["pattern-b"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_stops_polling_is_replaced_and_cannot_commit() {
    let fixture = Fixture::start("stalled", 1).await;
    fixture.produce(0..10).await;
    let mut stalled = subscribed(&fixture, &["max.poll.interval.ms=1000", "enable.auto.commit=false"]).await;
    read(&mut stalled, 10).await;
    let (offsets, stale) = (stalled.positions(), stalled.group_metadata().unwrap());
    let mut next = subscribed(&fixture, &["enable.auto.commit=false"]).await;
    read(&mut next, 10).await;
    eventually("the stalled member leaves", async || stalled.membership().is_none()).await;
    assert_eq!(code(&stalled.commit().await.unwrap_err()), Some(ErrorCode::UnknownMemberId));

    let producer = fixture.producer(&["transactional.id=stalled"]).await;
    producer.init_transactions().await.unwrap();
    producer.begin_transaction().unwrap();
    producer.send_offsets_to_transaction(&offsets, &stale).await.unwrap_err();
    producer.abort_transaction().await.unwrap();
    assert!(committed(&fixture).await.is_empty());
    producer.begin_transaction().unwrap();
    producer
        .send_offsets_to_transaction(&offsets, &next.group_metadata().unwrap())
        .await
        .unwrap();
    producer.commit_transaction().await.unwrap();
    let stable = next.committed(&next.assignment()).await.unwrap();
    assert_eq!(stable.values().map(|committed| committed.offset).collect::<Vec<_>>(), [10]);

    next.close(TIMEOUT).await.unwrap();
    fixture.produce(10..11).await;
    assert_eq!(read(&mut stalled, 1).await[0].offset, 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_of_a_deleted_topic_fail_to_commit_and_its_successor_is_read_from_the_start() {
    for (name, protocol) in [
        ("recreated", "group.protocol=consumer"),
        ("recreated-classic", "group.protocol=classic"),
    ] {
        let fixture = Fixture::start(name, 1).await;
        fixture.produce(0..10).await;
        let mut consumer = subscribed(&fixture, &[protocol, "enable.auto.commit=false"]).await;
        read(&mut consumer, 10).await;
        let old_offsets = consumer.positions();
        fixture.admin.delete_topic(name).await.unwrap();
        fixture.create_topic(name, 1).await;
        eventually("the broker has the new topic", async || {
            let topics = fixture.admin.list_topics().await.unwrap();
            let old_id = consumer.topic_identity(name).unwrap().id;
            topics.iter().any(|topic| *topic.name == *name && topic.id != old_id)
        })
        .await;
        send(&fixture.producer(&[]).await, name, 0..3).await;
        // Before and after a poll has noticed the new topic.
        assert_eq!(code(&consumer.commit().await.unwrap_err()), Some(ErrorCode::InconsistentTopicId));
        assert_eq!(read(&mut consumer, 3).await[0].offset, 0);
        let late = consumer.commit_offsets(old_offsets).await;
        assert_eq!(code(&late.unwrap_err()), Some(ErrorCode::InconsistentTopicId));
        assert!(committed(&fixture).await.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn describing_falls_back_to_the_classic_api() {
    let fixture = Fixture::start("described-classic", 1).await;
    fixture.produce(0..1).await;
    let mut consumer = subscribed(&fixture, &["group.protocol=classic"]).await;
    read(&mut consumer, 1).await;
    let groups = [fixture.name.to_owned(), "missing".to_owned()];
    let described = fixture.admin.describe_consumer_groups(&groups).await.unwrap();
    let group = described[fixture.name].as_ref().unwrap();
    assert_eq!((group.protocol, group.group_epoch), (GroupProtocol::Classic, None));
    assert_eq!(group.members[0].assignment, [TopicPartition::new(fixture.name, 0)]);
    assert_eq!(described["missing"].as_ref().unwrap_err().code(), Some(ErrorCode::GroupIdNotFound));
}
