//! `org.apache.flume.source.kafka.KafkaSource`: the records of topics as events.
//!
//! Offsets are committed when the channels have the events. While a channel is full the member goes on polling its group, with its partitions paused.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use dohle_client::consumer::{ConsumeError, Offsets};
use dohle_client::{Consumer, ConsumerConfig, ConsumerRecord};
use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use super::retry::put_until_taken;
use crate::avro_event;
use crate::dead_letters::DeadLetters;
use crate::event::Event;
use crate::failure::Failure;
use crate::kafka::record::{self, ORIGIN};
use crate::kafka::{self, Claim, Claimed, Subscription, TopicFile, Watch, Watched};
use crate::limits::{GROUP_LEFT_WITHIN, GROUP_POLLED_EVERY};
use crate::loss::Loss;
use crate::pattern::Pattern;
use crate::settings::Settings;
use crate::source::{Collector, LetterDecoder, Source};

mod letters;
mod schemas;

use schemas::Schemas;

/// Flume's default.
const GROUP: &str = "flume";

struct Kafka {
    config: ConsumerConfig,
    topics: Subscription,
    /// Of the default group.
    claim: Option<Arc<Claim>>,
    topic_file: TopicFile,
    form: Form,
    schemas: Option<Schemas>,
}

struct Batch {
    records: Arc<Vec<ConsumerRecord>>,
    /// What to commit once the channels have them. A topic that has been recreated since is left out.
    ends: Offsets,
    has_deleted: bool,
}

#[derive(Clone)]
struct Form {
    in_flumes_format: bool,
    topic_header: Option<String>,
    /// Whether the events carry what only a Kafka sink needs.
    is_forwarded: bool,
    /// Known once the source is connected.
    cluster_id: String,
    /// Headers of events, and what they are called in records.
    headers: BTreeMap<String, String>,
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Source>> {
    read(settings).map(|source| Box::new(source) as Box<dyn Source>)
}

fn read(settings: &mut Settings) -> Option<Kafka> {
    // Of older versions of Flume.
    settings.renamed("topic", "kafka.topics");
    settings.renamed("groupId", "kafka.consumer.group.id");
    let has_zookeeper = settings.optional("zookeeperConnect").is_some();
    // Flume would go on from the offsets there, so this may not be the first start.
    let reset = if settings.flag("migrateZookeeperOffsets", true) && has_zookeeper {
        "earliest"
    } else {
        "latest"
    };
    if has_zookeeper {
        if settings.optional("kafka.bootstrap.servers").is_none() {
            let reason = "brokers are not looked up in ZooKeeper; replace this key with kafka.bootstrap.servers=HOST:9092,HOST:9092";
            settings.refuse("zookeeperConnect", reason);
        } else {
            settings.warn(
                "zookeeperConnect",
                format!("offsets in ZooKeeper are not read: without offsets in Kafka, the default is to start at the {reset} record"),
            );
        }
    }
    let topics = match settings.optional("kafka.topics.regex") {
        Some(source) => Subscription::Matching(Pattern::read(settings, "kafka.topics.regex", Some(&source), Pattern::name)?, source),
        None => Subscription::Named(settings.names("kafka.topics").into_iter().map(Arc::from).collect()),
    };
    if matches!(&topics, Subscription::Named(names) if names.is_empty()) {
        settings.refuse("kafka.topics", "it must name at least one topic, unless kafka.topics.regex does");
    }
    let headers = settings.group("header.");
    let has_topic = settings.flag("setTopicHeader", true);
    let topic_header = settings.text_or("topicHeader", "topic");
    let batch_size = settings.number("batchSize", 1000, 1..=1_000_000).to_string();
    // Records are passed on as they come.
    for key in ["batchDurationMillis", "backoffSleepIncrement", "maxBackoffSleep"] {
        settings.optional(key);
    }
    let schemas = Schemas::read(settings);
    let defaults = [("group.id", GROUP), ("max.poll.records", &batch_size), ("auto.offset.reset", reset)];
    let config = kafka::consumer(settings, &defaults)?;
    let has_default_group = settings.value("kafka.consumer.group.id").is_empty();
    let claim = has_default_group.then(|| Claim::new(settings, &config.client, Claimed::Group(GROUP.to_owned(), topics.clone())));
    let is_forwarded = settings.pipeline.is_forwarded;
    settings.pipeline.fingerprint += &format!("destination {}\n", settings.pipeline.destination);
    Some(Kafka {
        schemas,
        config,
        claim,
        topics,
        topic_file: TopicFile::of("source", settings),
        form: Form {
            in_flumes_format: settings.flag("useFlumeEventFormat", false),
            topic_header: has_topic.then_some(topic_header),
            is_forwarded,
            cluster_id: String::new(),
            headers: headers
                .keys()
                .map(|name| (name.to_owned(), headers.get(name).unwrap_or_default().to_owned()))
                .collect(),
        },
    })
}

impl Source for Kafka {
    fn probe(&self) -> Option<BoxFuture<'_, Result<String, Failure>>> {
        let topics = match &self.topics {
            Subscription::Named(names) => names.iter().map(ToString::to_string).collect(),
            Subscription::Matching(..) => Vec::new(),
        };
        Some(Box::pin(kafka::check_reading(&self.config, topics)))
    }

    fn into_decoder(self: Box<Self>) -> Option<(Box<dyn LetterDecoder>, Arc<DeadLetters>)> {
        Some(self.schemas?.into_decoder(self.form))
    }

    fn run(mut self: Box<Self>, collector: Collector, stop: CancellationToken) -> BoxFuture<'static, Result<(), Failure>> {
        Box::pin(async move {
            let connect = async {
                if let Some(claim) = &self.claim {
                    claim.granted().await;
                }
                self.topics.connect(&self.config, &self.topic_file).await
            };
            let Some(connected) = stop.run_until_cancelled(Box::pin(connect)).await else {
                return Ok(());
            };
            let mut consumer = connected?;
            self.form.cluster_id = consumer.cluster().metadata().cluster_id.clone().unwrap_or_default();
            let outcome = self.read(&mut consumer, &collector, &stop).await;
            if let Err(error) = consumer.close(GROUP_LEFT_WITHIN).await {
                tracing::debug!("cannot leave the consumer group cleanly: {error}");
            }
            outcome?;
            Ok(())
        })
    }
}

impl Kafka {
    async fn read(&self, consumer: &mut Consumer, collector: &Collector, stop: &CancellationToken) -> Result<(), ConsumeError> {
        let watched = Watched {
            positions: Arc::clone(&collector.counters().positions),
            losses: collector.counters().losses.clone(),
            file: self.topic_file.clone(),
            written: Arc::default(),
        };
        let mut watch = Watch::new(watched, consumer, &self.config, &self.topics);
        let mut batches = VecDeque::new();
        let outcome = self.pass_on(consumer, &mut watch, &mut batches, collector, stop).await;
        // The others are read again.
        let mut of_deleted = batches.iter().flat_map(|batch| {
            let records = batch.records.iter();
            records.filter(|record| !batch.ends.contains_key(&kafka::partition_of(record)))
        });
        if let Some(first) = of_deleted.next() {
            collector.counters().losses.record(Loss {
                events: Some(1 + of_deleted.count() as u64),
                bytes: None,
                origin: first.topic.to_string(),
                reason: "they were read before the topic was deleted, and the source stopped before the channels had them".to_owned(),
            });
        }
        outcome
    }

    /// Leaves in `batches` what the channels have not taken.
    async fn pass_on(
        &self,
        consumer: &mut Consumer,
        watch: &mut Watch,
        batches: &mut VecDeque<Batch>,
        collector: &Collector,
        stop: &CancellationToken,
    ) -> Result<(), ConsumeError> {
        loop {
            let Some(first) = batches.front() else {
                let Some(polled) = stop.run_until_cancelled(consumer.poll(GROUP_POLLED_EVERY)).await else {
                    return Ok(());
                };
                queue(polled?, consumer, watch, batches);
                continue;
            };
            let records = Arc::clone(&first.records);
            let events = || records.iter().map(|record| self.form.event(record)).collect();
            let putting = async {
                match &self.schemas {
                    Some(schemas) => schemas.put(&records, &self.form, collector, stop).await,
                    None => put_until_taken(collector, stop, events).await,
                }
            };
            tokio::pin!(putting);
            let put = loop {
                tokio::select! {
                    put = &mut putting => break put,
                    () = tokio::time::sleep(GROUP_POLLED_EVERY) => {
                        consumer.pause(&consumer.assignment())?;
                        // A rebalance may have brought partitions that are not paused yet.
                        let polled = consumer.poll(Duration::ZERO).await?;
                        queue(polled, consumer, watch, batches);
                    }
                }
            };
            let Some(Batch { ends, .. }) = put.ok().and_then(|()| batches.pop_front()) else {
                return Ok(());
            };
            consumer.resume(&consumer.paused())?;
            for (partition, next) in &ends {
                watch.deliver(partition, next);
            }
            watch.set_holds_deleted(batches.iter().any(|batch| batch.has_deleted));
            // What a failed commit leaves out comes again, unless the next one makes it good.
            if let Err(error) = consumer.commit_offsets(ends).await {
                tracing::warn!("offset commit failed: {error}");
            }
        }
    }
}

fn queue(polled: Vec<ConsumerRecord>, consumer: &mut Consumer, watch: &mut Watch, batches: &mut VecDeque<Batch>) {
    for topic in watch.note(consumer, &polled).recreated {
        for batch in batches.iter_mut() {
            batch.has_deleted |= batch.ends.extract_if(.., |partition, _| partition.topic == topic).count() > 0;
        }
        watch.set_holds_deleted(batches.iter().any(|batch| batch.has_deleted));
    }
    if !polled.is_empty() {
        batches.push_back(Batch {
            ends: ends(&polled),
            records: Arc::new(polled),
            has_deleted: false,
        });
    }
}

/// Behind the last record of each partition.
fn ends(records: &[ConsumerRecord]) -> Offsets {
    let mut offsets = Offsets::new();
    for record in records {
        offsets.insert(
            kafka::partition_of(record),
            kafka::with_epoch(record.offset + 1, record.leader_epoch),
        );
    }
    offsets
}

impl Form {
    fn event(&self, record: &ConsumerRecord) -> Event {
        let value = record.value.clone().unwrap_or_default();
        let is_encoded = self.in_flumes_format && record.value.is_some();
        let read = is_encoded.then(|| {
            let mut rest = value.clone();
            avro_event::decode(&mut rest).filter(|_| rest.is_empty())
        });
        if let Some(None) = read {
            let (topic, partition, offset) = (&record.topic, record.partition, record.offset);
            tracing::warn!("record {offset} of {topic}-{partition} is not in Flume's format, and is passed on unchanged");
        }
        let mut event = read.flatten().unwrap_or_else(|| Event::new(value));
        let mut add = |name: &str, value: String| {
            event.headers.entry(name.to_owned()).or_insert(value);
        };
        // Records in the oldest formats have none.
        if record.timestamp_ms != -1 {
            add("timestamp", record.timestamp_ms.to_string());
        }
        add("partition", record.partition.to_string());
        add("offset", record.offset.to_string());
        if let Some(name) = &self.topic_header {
            add(name, record.topic.to_string());
        }
        for (name, key) in &self.headers {
            let found = record.headers.iter().rev().find(|header| header.key == key.as_bytes());
            if let Some(value) = found.and_then(|header| header.value.as_ref()) {
                event.headers.insert(name.clone(), record::text(value));
            }
        }
        record::copy_key_and_null(record, &mut event);
        if self.is_forwarded {
            record::copy_headers(&record.headers, &mut event);
            let named = self.topic_header.as_ref().and_then(|name| event.headers.get(name));
            if named.is_some_and(|topic| **topic == *record.topic) {
                event
                    .headers
                    .insert(ORIGIN.to_owned(), format!("{}/{}", self.cluster_id, record.topic));
            }
        }
        event
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use dohle_protocol::batch::TimestampType;
    use dohle_protocol::record::Header;

    #[test]
    fn older_keys_of_flume_still_count() {
        let pairs = [
            ("kafka.bootstrap.servers", "localhost:9092"),
            ("topic", "old"),
            ("groupId", "readers"),
        ];
        let mut settings = Settings::of_pairs("a1.sources.r1", &pairs);
        let source = read(&mut settings).unwrap();
        assert!(matches!(source.topics, Subscription::Named(names) if names == ["old".into()]));
        assert_eq!(source.config.group.unwrap().id, "readers");
        let problems: Vec<String> = settings.finish().iter().map(ToString::to_string).collect();
        assert_eq!(
            problems,
            [
                "line 3: a1.sources.r1.topic=old: the key was renamed to kafka.topics",
                "line 4: a1.sources.r1.groupId=readers: the key was renamed to kafka.consumer.group.id",
            ]
        );
    }

    #[test]
    fn a_source_whose_offsets_may_be_in_zookeeper_skips_nothing() {
        use dohle_client::config::OffsetReset;
        for (migrates, expected) in [("true", OffsetReset::Earliest), ("false", OffsetReset::Latest)] {
            let pairs = [
                ("kafka.bootstrap.servers", "localhost:9092"),
                ("kafka.topics", "t"),
                ("zookeeperConnect", "localhost:2181"),
                ("migrateZookeeperOffsets", migrates),
            ];
            let source = read(&mut Settings::of_pairs("a1.sources.r1", &pairs)).unwrap();
            assert_eq!(source.config.offset_reset, expected);
        }
    }

    #[test]
    fn an_event_carries_its_position_and_keeps_its_own_headers() {
        let mut value = Vec::new();
        let mut original = Event::new("body");
        original.headers.insert("timestamp".to_owned(), "7".to_owned());
        avro_event::encode(&original, &mut value);
        let record = ConsumerRecord {
            topic: "t".into(),
            partition: 2,
            offset: 3,
            leader_epoch: 0,
            timestamp_ms: 1,
            timestamp_type: TimestampType::CreateTime,
            key: Some(Bytes::from_static(b"k")),
            value: Some(value.clone().into()),
            headers: vec![Header::new("trace", "abc")],
        };
        let mut form = Form {
            in_flumes_format: true,
            topic_header: Some("topic".to_owned()),
            is_forwarded: false,
            cluster_id: "C".to_owned(),
            headers: BTreeMap::from([("id".to_owned(), "trace".to_owned())]),
        };
        let event = form.event(&record);
        let headers: Vec<String> = event.headers.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(headers, ["id=abc", "key=k", "offset=3", "partition=2", "timestamp=7", "topic=t"]);
        assert_eq!(event.body, "body");
        form.in_flumes_format = false;
        form.is_forwarded = true;
        let event = form.event(&record);
        assert_eq!((&event.body[..], &*event.headers[ORIGIN]), (&value[..], "C/t"));
        assert_eq!(record::headers(&event).unwrap(), record.headers);
        assert_eq!(ends(&[record]).into_values().next().unwrap().offset, 4);
    }
}
