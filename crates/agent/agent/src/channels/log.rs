//! The channel `log`: a topic of any Kafka cluster, also under the name and with the keys of Flume's KafkaChannel.
//!
//! What is put is acknowledged by all replicas in sync. What is taken is committed when it is delivered; an outage of the destination costs neither
//! memory nor the membership in the group ([`reader`]). The topic may have other writers and readers, Flume's among them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use dohle_client::{ConsumerConfig, ProducerConfig, ProducerRecord};
use dohle_protocol::record::Header;
use dohle_service::clock::now_ms;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::avro_event;
use crate::channel::{Channel, ChannelFull, OpenChannel, Taker};
use crate::counters::ChannelCounters;
use crate::dead_letters::{DeadLetters, Letter, LetterTopics, Target};
use crate::event::Event;
use crate::failure::Failure;
use crate::kafka::record::{self, KEY, KEY_BASE64, TOMBSTONE};
use crate::kafka::{self, Claim, Claimed, Subscription, TopicFile, TopicWriter, Watched, Written};
use crate::limits::BACKOFF;
use crate::outage::Outage;
use crate::positions::Positions;
use crate::settings::Settings;
use crate::space::{Capacity, ChannelSpace, Reserved, Used};

mod reader;
mod replay;
mod tags;
mod taker;
mod topic;

use reader::Reader;
use tags::Tags;
use taker::LogTaker;
use topic::ChannelTopic;

/// What waits for its acknowledgement at most; less than the producer's own buffer.
const IN_FLIGHT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A record that was sent is never given up: nobody could say whether it will arrive.
const PRODUCER: &[(&str, &str)] = &[
    ("delivery.timeout.ms", "2147483647"),
    ("batch.size", "262144"),
    ("max.request.size", "8388608"),
];

const CONSUMER: &[(&str, &str)] = &[("fetch.max.bytes", "8388608"), ("max.poll.records", "2000")];

struct LogChannel {
    shared: Arc<Shared>,
}

struct Shared {
    name: String,
    space: Arc<ChannelSpace>,
    topic: Arc<str>,
    setup: Arc<ChannelTopic>,
    writer: TopicWriter,
    written: Arc<Written>,
    topic_file: TopicFile,
    opened_ms: i64,
    /// Whether the backlog of 0.4.0 and earlier keeps its untagged ids.
    keeps_old_ids: bool,
    /// Loaded by the first taker. A tool that opens the channel beside a running agent must not write their file.
    tags: OnceLock<Arc<Tags>>,
    consumer: ConsumerConfig,
    format: Format,
    dead_letters: Arc<DeadLetters>,
    puts: Puts,
    /// How far each taker is behind the end of its partitions.
    lags: Mutex<Vec<Weak<Positions>>>,
    counters: Arc<ChannelCounters>,
}

/// How an event is a record.
#[derive(Debug, Clone, Default)]
struct Format {
    /// As Flume writes it, with its headers; otherwise the body alone.
    is_avro: bool,
    /// Whether the headers of plain records are an application's, which a Kafka sink is to write again.
    carries_headers: bool,
    partition: Option<i32>,
    partition_header: Option<String>,
}

/// Puts on their way. While the oldest is not acknowledged for long, the cluster is away, and nothing more is sent.
#[derive(Default)]
struct Puts {
    began: Mutex<BTreeMap<u64, Instant>>,
    next: AtomicU64,
    ended: Notify,
}

/// `log`: nothing but the servers has to be configured.
pub(super) fn make(settings: &mut Settings) -> Option<OpenChannel> {
    let name = format!("{}.{}", settings.agent(), settings.name());
    make_with(settings, &name)
}

/// Flume's KafkaChannel, with its defaults.
pub(super) fn make_kafka(settings: &mut Settings) -> Option<OpenChannel> {
    // Flume does not read the capacities of this channel either.
    for key in ["kafka.pollTimeout", "capacity", "transactionCapacity"] {
        settings.optional(key);
    }
    for (old, new) in [
        ("brokerList", "kafka.bootstrap.servers"),
        ("topic", "kafka.topic"),
        ("groupId", "kafka.consumer.group.id"),
    ] {
        settings.renamed(old, new);
    }
    for key in ["zookeeperConnect", "migrateZookeeperOffsets"] {
        if settings.optional(key).is_some() {
            settings.warn(
                key,
                "offsets in ZooKeeper are not read: the group starts at its committed offsets in Kafka",
            );
        }
    }
    make_with(settings, "flume-channel")
}

fn make_with(settings: &mut Settings, topic: &str) -> Option<OpenChannel> {
    let group = if topic == "flume-channel" { "flume" } else { topic };
    let topic: Arc<str> = settings.text_or("kafka.topic", topic).into();
    let format = Format {
        is_avro: settings.flag("parseAsFlumeEvent", true),
        carries_headers: settings.pipeline.is_forwarded && !settings.pipeline.has_sources,
        partition: match settings.number("defaultPartitionId", -1, 0..=i32::MAX) {
            -1 => None,
            partition => Some(partition),
        },
        partition_header: settings.optional("partitionIdHeader"),
    };
    let keep_alive = settings.seconds("keep-alive", 3).max(Duration::from_millis(1));
    if settings.optional("kafka.producer.transactional.id").is_some() {
        let reason = "a transaction for each batch gains nothing here: batches are idempotent, and acknowledged as a whole";
        settings.refuse("kafka.producer.transactional.id", reason);
    }
    let producer = kafka::producer(settings, PRODUCER);
    // An older key of Flume's.
    let reset = if settings.flag("readSmallestOffset", true) {
        "earliest"
    } else {
        "latest"
    };
    let defaults = [CONSUMER, &[("group.id", group), ("auto.offset.reset", reset)]].concat();
    let consumer = kafka::consumer(settings, &defaults);
    let setup = producer
        .as_ref()
        .zip(consumer.as_ref())
        .map(|(producer, consumer)| set_up(settings, &topic, producer, consumer));
    let dead_letters = Arc::new(DeadLetters::read(settings));
    let (producer, consumer, setup) = (producer?, consumer?, setup?);
    let name = settings.name().to_owned();
    settings.pipeline.fingerprint += &format!("{format:?}\n");
    let keeps_old_ids = settings.flag("keepOldIds", true);
    let topic_file = TopicFile::of("channel", settings);
    Some(Arc::new(move |counters| {
        let written = Arc::new(Written::default());
        let capacity = Capacity {
            events: usize::MAX / 2,
            bytes: Some(IN_FLIGHT_BYTES_MAX),
            keep_alive,
        };
        let shared = Arc::new(Shared {
            name: name.clone(),
            space: ChannelSpace::new(capacity),
            topic: Arc::clone(&topic),
            setup: Arc::new(ChannelTopic::new(setup.clone())),
            writer: TopicWriter::new(producer.clone()).noting(Arc::clone(&topic), Arc::clone(&written)),
            written,
            topic_file: topic_file.clone(),
            opened_ms: now_ms(),
            keeps_old_ids,
            tags: OnceLock::new(),
            consumer: consumer.clone(),
            format: format.clone(),
            dead_letters: Arc::clone(&dead_letters),
            puts: Puts::default(),
            lags: Mutex::default(),
            counters,
        });
        let channel: Arc<dyn Channel> = Arc::new(LogChannel { shared });
        Box::pin(async move { Ok(channel) })
    }))
}

/// Claims the default names, and offers the cluster for the dead letters of the pipeline.
fn set_up(settings: &mut Settings, topic: &Arc<str>, producer: &ProducerConfig, consumer: &ConsumerConfig) -> topic::Config {
    let (has_sources, has_sinks) = (settings.pipeline.has_sources, settings.pipeline.has_sinks);
    let group = kafka::group_of(consumer).to_owned();
    let has_default_topic = settings.value("kafka.topic").is_empty();
    let mut claims = Vec::new();
    if has_sources && has_default_topic {
        claims.push(Claim::new(settings, &producer.client, Claimed::Topic(topic.to_string())));
    }
    let has_default_group = settings.value("kafka.consumer.group.id").is_empty();
    if has_sinks && has_default_group {
        let topics = Subscription::Named(vec![Arc::clone(topic)]);
        claims.push(Claim::new(settings, &consumer.client, Claimed::Group(group.clone(), topics)));
    }
    // A client that the channel does not use may have no credentials.
    let creator = if has_sources { &producer.client } else { &consumer.client };
    let cleaner = if has_sinks { &consumer.client } else { &producer.client };
    settings.pipeline.letter_topics = Some(Arc::new(LetterTopics {
        client: creator.clone(),
        topic: topic.to_string(),
        group: group.clone(),
    }));
    settings.pipeline.fingerprint += &format!("sources {has_sources}, sinks {has_sinks}\n");
    topic::Config {
        name: Arc::clone(topic),
        claims,
        creator: creator.clone(),
        cleaner: cleaner.clone(),
        group,
        expects_group: has_sinks || !has_default_group,
        has_default_name: has_default_topic,
        is_own: has_default_topic || (has_sources && has_sinks),
    }
}

impl Channel for LogChannel {
    fn name(&self) -> &str {
        &self.shared.name
    }

    fn space(&self) -> &Arc<ChannelSpace> {
        &self.shared.space
    }

    fn reserve(&self, size: Used) -> BoxFuture<'_, Result<Reserved, ChannelFull>> {
        let Shared {
            name, space, topic, puts, ..
        } = &*self.shared;
        Box::pin(async move {
            let full = || ChannelFull {
                channel: name.clone(),
                reason: format!("the cluster does not acknowledge writes to topic {topic}"),
            };
            let keep_alive = space.capacity().keep_alive;
            let acknowledgements = puts.wait_for_acknowledgements(keep_alive);
            tokio::time::timeout(keep_alive, acknowledgements).await.map_err(|_| full())?;
            space.reserve(size).await.ok_or_else(full)
        })
    }

    /// May take as long as an outage of the cluster does. If the source gives up meanwhile, the events arrive all the same, and have their room until
    /// then: whoever sends them again and again does not fill the memory with copies.
    fn put(&self, space: Reserved, events: Vec<Event>) -> BoxFuture<'_, Result<(), ChannelFull>> {
        let shared = Arc::clone(&self.shared);
        let written = tokio::spawn(async move {
            let _on_its_way = shared.puts.begin();
            shared.write(events).await;
            drop(space);
        });
        Box::pin(async move {
            written.await.map_err(|error| ChannelFull {
                channel: self.name().to_owned(),
                reason: error.to_string(),
            })
        })
    }

    fn replay_target(&self) -> Option<Target> {
        Some(replay::target(&self.shared))
    }

    fn probe_reading(&self) -> Option<BoxFuture<'_, Result<String, Failure>>> {
        let Shared { consumer, topic, .. } = &*self.shared;
        Some(Box::pin(kafka::check_reading(consumer, vec![topic.to_string()])))
    }

    fn taker(&self) -> Box<dyn Taker> {
        let shared = &self.shared;
        let lag = Arc::default();
        let mut lags = shared.lags.lock();
        lags.retain(|lag| lag.strong_count() > 0);
        lags.push(Arc::downgrade(&lag));
        let tags = shared.tags.get_or_init(|| {
            let upgraded_ms = shared.topic_file.predates_tags().then_some(shared.opened_ms);
            let tags = Tags::load(shared.topic_file.sibling("backlog"), upgraded_ms);
            if !shared.keeps_old_ids {
                tags.forget_backlog();
            }
            Arc::new(tags)
        });
        Box::new(LogTaker::new(Reader {
            tags: Arc::clone(tags),
            setup: Arc::clone(&shared.setup),
            config: shared.consumer.clone(),
            topic: Arc::clone(&shared.topic),
            format: shared.format.clone(),
            counters: Arc::clone(&shared.counters),
            watched: Watched {
                positions: lag,
                losses: shared.counters.losses.clone(),
                file: shared.topic_file.clone(),
                written: Arc::clone(&shared.written),
            },
        }))
    }

    fn len(&self) -> u64 {
        let lag: u64 = self
            .shared
            .lags
            .lock()
            .iter()
            .filter_map(Weak::upgrade)
            .map(|positions| positions.lag())
            .sum();
        lag + self.shared.space.used().events as u64
    }
}

impl Shared {
    /// Tries until each event is in the topic, or among the dead letters.
    async fn write(&self, mut events: Vec<Event>) {
        self.setup.ready().await;
        let (mut backoff, mut outage) = (BACKOFF, Outage::of(format!("channel {}", self.name)));
        while !events.is_empty() {
            let records = events.iter().map(|event| self.format.record(&self.topic, event)).collect();
            let unwritten = self.writer.write(records).await;
            let mut left = Vec::new();
            let mut refused = Vec::new();
            let mut last = None;
            for unwritten in unwritten {
                let event = std::mem::take(&mut events[unwritten.index]);
                if unwritten.is_refused && self.dead_letters.is_enabled() {
                    refused.push(Letter {
                        component: self.name.clone(),
                        event,
                        id: None,
                        reason: unwritten.reason.to_string(),
                    });
                } else {
                    left.push(event);
                    last = Some(unwritten.reason);
                }
            }
            if let Some(first) = refused.first() {
                match self.dead_letters.keep(refused.clone()).await {
                    Ok(()) => tracing::warn!(
                        "channel {}: {} events went to the dead letters, the first of them because: {}",
                        self.name,
                        refused.len(),
                        first.reason
                    ),
                    Err(failure) => {
                        left.extend(refused.into_iter().map(|letter| letter.event));
                        last = Some(failure);
                    }
                }
            }
            match last {
                Some(failure) => {
                    outage.goes_on(&failure);
                    tokio::time::sleep(backoff.next_delay()).await;
                }
                None => outage.ends(),
            }
            events = left;
        }
    }
}

impl Format {
    fn record(&self, topic: &Arc<str>, event: &Event) -> ProducerRecord {
        let value = if self.is_avro {
            let mut value = Vec::with_capacity(event.size() + 16);
            avro_event::encode(event, &mut value);
            Some(Bytes::from(value))
        } else {
            record::value(event)
        };
        let mut record = ProducerRecord::new(Arc::clone(topic), record::key(event), value);
        let requested = self.partition_header.as_ref().and_then(|header| event.headers.get(header));
        record.partition = requested.and_then(|partition| partition.trim().parse().ok()).or(self.partition);
        if !self.is_avro {
            let others = event
                .headers
                .iter()
                .filter(|(name, _)| ![KEY, KEY_BASE64, TOMBSTONE].contains(&name.as_str()));
            record.headers = others.map(|(name, value)| Header::new(name.clone(), value.clone())).collect();
        }
        record
    }

    /// A record that is no event of Flume's is one with this body.
    fn event(&self, record: &dohle_client::ConsumerRecord) -> Event {
        let value = record.value.clone().unwrap_or_default();
        let mut rest = value.clone();
        let of_flume = if self.is_avro { avro_event::decode(&mut rest) } else { None };
        let mut event = of_flume.filter(|_| rest.is_empty()).unwrap_or_else(|| {
            let pair = |header: &Header| (record::text(&header.key), record::text(header.value.as_deref().unwrap_or_default()));
            let mut event = Event::new(value);
            event.headers.extend(record.headers.iter().map(pair));
            if self.carries_headers {
                record::copy_headers(&record.headers, &mut event);
            }
            event
        });
        record::copy_key_and_null(record, &mut event);
        event
    }
}

impl Puts {
    fn begin(&self) -> OnItsWay<'_> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        self.began.lock().insert(number, Instant::now());
        OnItsWay { puts: self, number }
    }

    /// Waits until no put is older than that.
    async fn wait_for_acknowledgements(&self, age_max: Duration) {
        loop {
            let ended = self.ended.notified();
            tokio::pin!(ended);
            ended.as_mut().enable();
            let oldest = self.began.lock().values().next().copied();
            if oldest.is_none_or(|oldest| oldest.elapsed() < age_max) {
                return;
            }
            ended.await;
        }
    }
}

/// Ends also if the source gives up waiting.
struct OnItsWay<'a> {
    puts: &'a Puts,
    number: u64,
}

impl Drop for OnItsWay<'_> {
    fn drop(&mut self) {
        self.puts.began.lock().remove(&self.number);
        self.puts.ended.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use dohle_client::ConsumerRecord;
    use dohle_protocol::batch::TimestampType;

    fn read_back(format: &Format, event: &Event) -> Event {
        let record = format.record(&"t".into(), event);
        format.event(&ConsumerRecord {
            topic: record.topic,
            partition: 0,
            offset: 0,
            leader_epoch: 0,
            timestamp_ms: 0,
            timestamp_type: TimestampType::CreateTime,
            key: record.key,
            value: record.value,
            headers: record.headers,
        })
    }

    #[test]
    fn an_event_comes_back_as_it_went_in() {
        let event = |body: &'static [u8], headers: &[(&str, &str)]| {
            let mut event = Event::new(body);
            event
                .headers
                .extend(headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
            event
        };
        let tombstone = event(b"", &[(KEY, "yA=="), (KEY_BASE64, "yA=="), (TOMBSTONE, "true")]);
        let event = event(b"\xff1", &[(KEY, "k"), ("host", "a")]);
        let record = Format::default().record(&"t".into(), &tombstone);
        assert_eq!((record.key, record.value), (Some(Bytes::from_static(&[200])), None));
        for is_avro in [true, false] {
            let format = Format {
                is_avro,
                ..Format::default()
            };
            assert_eq!(read_back(&format, &event), event);
            assert_eq!(read_back(&format, &tombstone), tombstone);
        }
        let (plain, avro) = (
            Format::default(),
            Format {
                is_avro: true,
                ..Format::default()
            },
        );
        let record = plain.record(&"t".into(), &Event::new("no event of Flume's"));
        assert_eq!(record.value.as_deref(), Some(&b"no event of Flume's"[..]));
        let other = ConsumerRecord {
            topic: "t".into(),
            partition: 0,
            offset: 0,
            leader_epoch: 0,
            timestamp_ms: 0,
            timestamp_type: TimestampType::CreateTime,
            key: None,
            value: record.value,
            headers: Vec::new(),
        };
        assert_eq!(avro.event(&other), Event::new("no event of Flume's"));
    }

    #[test]
    fn a_header_chooses_the_partition() {
        let format = Format {
            partition: Some(3),
            partition_header: Some("p".to_owned()),
            ..Format::default()
        };
        let partition = |value: Option<&str>| {
            let mut event = Event::new("");
            event.headers.extend(value.map(|value| ("p".to_owned(), value.to_owned())));
            format.record(&"t".into(), &event).partition
        };
        assert_eq!([None, Some("7"), Some("x")].map(partition), [Some(3), Some(7), Some(3)]);
    }

    #[test]
    fn older_keys_of_flume_still_count() {
        let pairs = [
            ("brokerList", "localhost:9092"),
            ("topic", "events"),
            ("readSmallestOffset", "false"),
        ];
        let mut settings = Settings::of_pairs("a1.channels.c1", &pairs);
        assert!(make_kafka(&mut settings).is_some());
        let problems: Vec<String> = settings.finish().iter().map(ToString::to_string).collect();
        assert_eq!(
            problems,
            [
                "line 2: a1.channels.c1.brokerList=localhost:9092: the key was renamed to kafka.bootstrap.servers",
                "line 3: a1.channels.c1.topic=events: the key was renamed to kafka.topic",
            ]
        );
    }
}
