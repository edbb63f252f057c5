//! `org.apache.flume.sink.kafka.KafkaSink`: events as records of a topic.
//!
//! All replicas in sync must have a record (`acks=all`), and the producer is idempotent, unless the configuration says otherwise. It tries again
//! for as long as an outage takes. After a failure only those events of the batch are sent again that are not known to have arrived.

use std::collections::BTreeSet;
use std::sync::Arc;

use dohle_client::{ProducerRecord, Properties};
use dohle_protocol::record::Header;
use dohle_service::clock::now_ms;
use futures_util::future::BoxFuture;

use super::arrived::Arrived;
use crate::avro_event;
use crate::event::{Event, Taken};
use crate::failure::Failure;
use crate::kafka::record::{self, ORIGIN};
use crate::kafka::{self, TopicCheck, TopicWriter};
use crate::marks::{self, TIME_ERROR};
use crate::settings::Settings;
use crate::sink::{Delivered, Sink};
use crate::template::{Template, timestamp_ms};
use crate::zone::Zone;

struct Kafka {
    writer: TopicWriter,
    topic_check: TopicCheck,
    records: Records,
    batch_size: usize,
    arrived: Arrived,
}

struct Records {
    topic: Template,
    /// An event may name another topic in this header.
    topic_header: Option<String>,
    /// Whether a record from another cluster goes to the topic of the same name, and not to the sink's.
    mirrors: bool,
    partition: Option<i32>,
    partition_header: Option<String>,
    timestamp_header: Option<String>,
    /// Headers of events, and what they are called in records.
    headers: Properties,
    in_flumes_format: bool,
    zone: Zone,
}

/// Keys of older versions of Flume, and what they are called now.
const RENAMED: [(&str, &str); 4] = [
    ("topic", "kafka.topic"),
    ("brokerList", "kafka.bootstrap.servers"),
    ("batchSize", "flumeBatchSize"),
    ("requiredAcks", "kafka.producer.acks"),
];

/// No cluster lets a client write to these.
const INTERNAL_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Sink>> {
    RENAMED.iter().for_each(|(old, new)| settings.renamed(old, new));
    // The example in Flume's manual has this key, which Flume does not read.
    settings.optional("kafka.flumeBatchSize");
    let topic = settings.text_or("kafka.topic", "default-flume-topic");
    let template = Template::parse(&topic).and_then(|template| match template.fixed() {
        Some(name) if !is_topic(name) => {
            Err("a topic name must have at most 249 letters, digits, dots, hyphens and underscores".to_owned())
        }
        _ => Ok(template),
    });
    if let Err(reason) = &template {
        settings.refuse("kafka.topic", reason);
    }
    let partition = settings.number("defaultPartitionId", -1, -1..=i32::MAX);
    let allows_others = settings.flag("allowTopicOverride", true);
    let topic_header = settings.text_or("topicHeader", "topic");
    // An outage takes as long as it takes: the producer goes on by itself, and nothing is written twice.
    let writer = TopicWriter::new(kafka::producer(settings, &[("delivery.timeout.ms", "2147483647")])?);
    Some(Box::new(Kafka {
        writer,
        topic_check: TopicCheck::default(),
        records: Records {
            topic: template.ok()?,
            topic_header: allows_others.then_some(topic_header),
            mirrors: settings.value("kafka.topic").is_empty() || !settings.value("allowTopicOverride").is_empty(),
            partition: (partition >= 0).then_some(partition),
            partition_header: settings.optional("partitionIdHeader"),
            timestamp_header: settings.optional("timestampHeader"),
            headers: settings.group("header."),
            in_flumes_format: settings.flag("useFlumeEventFormat", false),
            zone: Zone::local(settings),
        },
        batch_size: settings.number("flumeBatchSize", 1000, 1..=100_000),
        arrived: Arrived::default(),
    }))
}

fn is_topic(name: &str) -> bool {
    let is_letter = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    (1..=249).contains(&name.len()) && name.chars().all(is_letter) && name != "." && name != ".."
}

impl Sink for Kafka {
    fn time_header(&self) -> Option<&str> {
        self.records.time_header()
    }

    fn probe(&mut self) -> BoxFuture<'_, Result<String, Failure>> {
        Box::pin(self.writer.probe(self.records.topic.fixed()))
    }

    fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(self.write(batch))
    }

    fn batch_size(&self) -> usize {
        self.batch_size
    }
}

impl Kafka {
    async fn write(&mut self, batch: &[Taken]) -> Result<Delivered, Failure> {
        self.arrived.begin();
        let cluster = Arc::clone(self.writer.producer().await?.cluster());
        let cluster_id = cluster.metadata().cluster_id.clone().unwrap_or_default();
        let mut refused = Vec::new();
        let mut pending = Vec::with_capacity(batch.len());
        for (index, taken) in batch.iter().enumerate().filter(|(_, taken)| !self.arrived.contains(&taken.id)) {
            match self.records.record(&taken.event, &cluster_id) {
                Ok(record) => pending.push((index, record)),
                Err(reason) => refused.push((index, reason)),
            }
        }
        let mut topics = topics_of(&pending);
        let is_routed = topics.iter().any(|topic| Some(&**topic) != self.records.topic.fixed());
        let unusable = self.topic_check.unusable(&cluster, &topics).await?;
        let mut denied = Vec::new();
        if !unusable.is_empty() {
            topics.retain(|topic| !unusable.contains_key(topic));
            for (index, ProducerRecord { topic, .. }) in pending.extract_if(.., |(_, record)| unusable.contains_key(&record.topic)) {
                denied.push((index, format!("topic {topic}: {}", unusable[&topic].message())));
            }
        }
        let (indexes, records): (Vec<usize>, Vec<ProducerRecord>) = pending.into_iter().unzip();
        let outcome = tokio::select! {
            unwritten = self.writer.write(records) => Ok(unwritten),
            failure = kafka::until_unusable(&cluster, &topics), if is_routed => Err(failure),
        };
        let mut failure = None;
        let mut unwritten = BTreeSet::new();
        for record in outcome.inspect_err(|_| self.writer.reset())? {
            unwritten.insert(record.index);
            if record.is_refused {
                refused.push((indexes[record.index], record.reason.to_string()));
            } else if record.is_denied {
                denied.push((indexes[record.index], record.reason.to_string()));
            } else {
                failure = Some(record.reason);
            }
        }
        let Some(failure) = failure else {
            self.arrived.finish(batch);
            return Delivered::except(refused).with_denied(denied, batch.len(), is_routed);
        };
        let arrived = (0..indexes.len()).filter(|index| !unwritten.contains(index));
        self.arrived.extend(arrived.map(|index| batch[indexes[index]].id.clone()));
        Err(failure)
    }
}

fn topics_of(records: &[(usize, ProducerRecord)]) -> Vec<Arc<str>> {
    let runs = records.chunk_by(|(_, one), (_, next)| one.topic == next.topic);
    Vec::from_iter(BTreeSet::from_iter(runs.map(|run| Arc::clone(&run[0].1.topic))))
}

impl Records {
    fn time_header(&self) -> Option<&str> {
        self.timestamp_header.as_deref().or(self.topic.has_time().then_some("timestamp"))
    }

    /// A Kafka source sets the topic header, too. Following that would send each record back to where it came from, without end.
    fn topic_in_header<'a>(&self, event: &'a Event, cluster_id: &str) -> Option<&'a String> {
        let topic = event.headers.get(self.topic_header.as_ref()?).filter(|topic| !topic.is_empty())?;
        match event.headers.get(ORIGIN).and_then(|origin| origin.rsplit_once('/')) {
            Some((cluster, origin)) if origin == topic && (cluster == cluster_id || !self.mirrors) => None,
            _ => Some(topic),
        }
    }

    /// The headers of the event's record, if it has one, and those that are configured.
    fn record_headers(&self, event: &Event) -> Result<Vec<Header>, String> {
        let mut headers = record::headers(event)?;
        for name in self.headers.keys() {
            let (Some(key), Some(value)) = (self.headers.get(name), event.headers.get(name)) else {
                continue;
            };
            let carried = headers
                .iter()
                .rfind(|header| header.key == key)
                .and_then(|header| header.value.as_deref());
            if carried.map(record::text).as_ref() != Some(value) {
                headers.retain(|header| header.key != key);
                headers.push(Header::new(key.to_owned(), value.clone()));
            }
        }
        if let Some(error) = self.time_header().and_then(|header| marks::time_error(event, header)) {
            headers.retain(|header| header.key != TIME_ERROR);
            headers.push(Header::new(TIME_ERROR, error));
        }
        Ok(headers)
    }

    fn record(&self, event: &Event, cluster_id: &str) -> Result<ProducerRecord, String> {
        let headers = &event.headers;
        let own_topic = self.topic_in_header(event, cluster_id);
        let topic: Arc<str> = match (own_topic, self.topic.fixed()) {
            (Some(topic), _) => topic.as_str().into(),
            (None, Some(topic)) => topic.into(),
            (None, None) => self
                .topic
                .fill(headers, timestamp_ms(headers).unwrap_or_else(now_ms), &self.zone)
                .into(),
        };
        if !is_topic(&topic) {
            return Err(format!("{topic:?} is not a valid topic name"));
        }
        // The sink's own topic is no fault of the event.
        if INTERNAL_TOPICS.contains(&&*topic) && self.topic.fixed() != Some(&*topic) {
            return Err(format!("{topic} is an internal topic, to which clients cannot write"));
        }
        let partition = match self.partition_header.as_ref().and_then(|name| headers.get(name)) {
            Some(text) => Some(
                text.trim()
                    .parse()
                    .map_err(|_| format!("{text:?} in the partition header is not a number"))?,
            ),
            None => self.partition,
        };
        let value = if self.in_flumes_format {
            let mut value = Vec::new();
            avro_event::encode(event, &mut value);
            Some(value.into())
        } else {
            record::value(event)
        };
        Ok(ProducerRecord {
            topic,
            partition,
            timestamp_ms: self
                .timestamp_header
                .as_ref()
                .and_then(|name| headers.get(name)?.trim().parse().ok()),
            key: record::key(event),
            value,
            headers: self.record_headers(event)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn records(pairs: &[(&str, &str)]) -> Records {
        let mut settings = Settings::of_pairs("a1.sinks.k1", pairs);
        Records {
            topic: Template::parse("logs-%{app}").unwrap(),
            topic_header: Some("topic".to_owned()),
            mirrors: false,
            partition: None,
            partition_header: Some("p".to_owned()),
            timestamp_header: Some("timestamp".to_owned()),
            headers: settings.group("header."),
            in_flumes_format: false,
            zone: Zone::UTC,
        }
    }

    fn event(headers: &[(&str, &str)]) -> Event {
        let mut event = Event::new("b");
        event
            .headers
            .extend(headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        event
    }

    #[test]
    fn older_keys_of_flume_still_count() {
        let pairs = [
            ("topic", "no topic"),
            ("brokerList", "localhost:9092"),
            ("batchSize", "0"),
            ("requiredAcks", "most"),
        ];
        let mut settings = Settings::of_pairs("a1.sinks.k1", &pairs);
        make(&mut settings);
        let problems = settings.finish();
        let reported = |key: &str| {
            problems
                .iter()
                .any(|problem| problem.is_error() && problem.key == format!("a1.sinks.k1.{key}"))
        };
        assert!(
            reported("kafka.topic") && reported("kafka.producer.acks") && !reported("kafka.bootstrap.servers"),
            "{problems:?}"
        );
        let mut settings = Settings::of_pairs(
            "a1.sinks.k1",
            &[("topic", "t"), ("brokerList", "localhost:9092"), ("batchSize", "7")],
        );
        assert_eq!(make(&mut settings).unwrap().batch_size(), 7);
        assert!(
            settings
                .finish()
                .iter()
                .all(|problem| problem.reason.contains("the key was renamed"))
        );
    }

    #[test]
    fn headers_route_an_event() {
        let records = records(&[("header.trace", "X-Trace")]);
        let made = |headers: &[(&str, &str)]| records.record(&event(headers), "here");
        let record = made(&[("app", "web"), ("key", "k"), ("p", "2"), ("timestamp", "7"), ("trace", "t")]).unwrap();
        assert_eq!(
            (&*record.topic, record.partition, record.timestamp_ms),
            ("logs-web", Some(2), Some(7))
        );
        assert_eq!((record.key.unwrap(), record.value.unwrap()), (Bytes::from("k"), Bytes::from("b")));
        assert_eq!(record.headers, [Header::new("X-Trace", "t")]);
        assert_eq!(made(&[]).unwrap().headers, [Header::new(TIME_ERROR, "missing")]);
        assert_eq!(&*made(&[("topic", "other")]).unwrap().topic, "other");
        assert!(made(&[("topic", "no topic")]).unwrap_err().contains("not a valid topic name"));
        assert!(made(&[("topic", "__consumer_offsets")]).unwrap_err().contains("internal topic"));
        assert!(made(&[("p", "two")]).unwrap_err().contains("not a number"));
    }

    #[test]
    fn a_record_never_returns_to_its_own_topic() {
        for (mirrors, topic, origin, expected) in [
            (false, "raw", "here/raw", "logs-web"),
            (true, "raw", "here/raw", "logs-web"),
            (false, "raw", "there/raw", "logs-web"),
            (true, "raw", "there/raw", "raw"),
            (false, "routed", "here/raw", "routed"),
        ] {
            let records = Records { mirrors, ..records(&[]) };
            let record = records.record(&event(&[("app", "web"), ("topic", topic), (ORIGIN, origin)]), "here");
            assert_eq!(&*record.unwrap().topic, expected, "{mirrors} {topic} {origin}");
        }
    }

    #[test]
    fn a_configured_header_replaces_the_one_of_the_record_unless_they_are_equal() {
        let records = records(&[("header.trace", "T")]);
        let carried = (record::HEADERS, r#"[["T",{"base64":"/w=="}],["other","o"]]"#);
        let headers = |trace| {
            records
                .record_headers(&event(&[carried, ("trace", trace), ("timestamp", "7")]))
                .unwrap()
        };
        assert_eq!(headers("/w=="), [Header::new("T", &b"\xff"[..]), Header::new("other", "o")]);
        assert_eq!(headers("new"), [Header::new("other", "o"), Header::new("T", "new")]);
    }
}
