//! Dead letters in a topic. The committed offsets of a consumer group record how far they have been replayed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use dohle_client::admin::offsets::at;
use dohle_client::config::IsolationLevel;
use dohle_client::consumer::{OffsetAndMetadata, Offsets, StartAt};
use dohle_client::{Admin, ClientConfig, Consumer, ConsumerRecord, ProducerConfig, ProducerRecord, TopicPartition};
use dohle_protocol::record::Header;

use super::Line;
use crate::failure::Failure;
use crate::kafka::record::text;
use crate::kafka::{self, TopicConfigs, TopicWriter, partition_of};
use crate::limits::LETTER_BYTES_MAX;

const AGENT: &str = "dead-letter.agent";
const BY: &str = "dead-letter.by";
const REASON: &str = "dead-letter.reason";

const POLL: Duration = Duration::from_millis(200);

/// Where the components around a `log` channel store their letters by default: in its cluster, in a topic each.
#[derive(Debug)]
pub(crate) struct LetterTopics {
    pub(crate) client: ClientConfig,
    /// The channel's topic and group.
    pub(crate) topic: String,
    pub(crate) group: String,
}

pub(crate) struct LetterTopic {
    pub(super) name: Arc<str>,
    /// Whether the agent has chosen the topic. Then no other component writes to it, and the cluster may forbid it.
    pub(super) is_default: bool,
    replay_group: String,
    writer: TopicWriter,
    /// The producer's servers and credentials, which a replay also reads with.
    client: ClientConfig,
}

/// Reads the letters that were in the topic when it was opened, and that its group has not committed.
pub(super) struct TopicReader {
    consumer: Consumer,
    /// Whether replayed letters are deleted, so that they do not come again when the group's offsets expire.
    deletes: bool,
    /// The end offsets of the partitions that are not finished.
    ends: BTreeMap<TopicPartition, i64>,
}

impl LetterTopics {
    pub(super) fn of(&self, component: &str) -> LetterTopic {
        let LetterTopics { client, topic, group } = self;
        let channel = if group == topic {
            topic.clone()
        } else {
            format!("{topic}.{group}")
        };
        let is_illegal = |letter: char| !letter.is_ascii_alphanumeric() && !".-".contains(letter);
        let name = format!("{channel}.{component}.dead-letters").replace(is_illegal, "_");
        let mut config = kafka::plain_producer(client);
        config.request_bytes_max = LETTER_BYTES_MAX;
        config.buffer_bytes = LETTER_BYTES_MAX;
        LetterTopic {
            is_default: true,
            ..LetterTopic::configured(&name, config, &format!("{group}.{component}"))
        }
    }
}

impl LetterTopic {
    pub(super) fn configured(name: &str, config: ProducerConfig, owner: &str) -> LetterTopic {
        LetterTopic {
            name: name.into(),
            is_default: false,
            replay_group: format!("{owner}.replay"),
            client: config.client.clone(),
            writer: TopicWriter::new(config),
        }
    }

    pub(super) async fn probe(&self) -> Result<String, Failure> {
        match self.writer.probe(Some(&self.name)).await {
            Err(failure) if self.is_default => Ok(format!("{failure}; if the cluster forbids the topic, they go to the local disk")),
            probed => probed,
        }
    }

    /// Returns the letters that the topic will never accept.
    pub(super) async fn write<'a>(&self, lines: &'a [Line]) -> Result<Vec<&'a Line>, Failure> {
        let configs = |_: &TopicConfigs| {
            let mut configs = kafka::unlimited_retention();
            configs.insert("max.message.bytes".to_owned(), LETTER_BYTES_MAX.to_string());
            configs
        };
        let cluster = self.writer.producer().await?.cluster();
        match Box::pin(kafka::ensure_topic(cluster, &self.name, Some(1), configs)).await {
            Err(error) if !kafka::is_forbidden(&error) => return Err(error.into()),
            Err(error) if self.is_default => return Ok(self.forbidden(lines, &error.into())),
            _ => {}
        }
        let unwritten = self.writer.write(lines.iter().map(|line| record(&self.name, line)).collect()).await;
        match unwritten.iter().find(|unwritten| !unwritten.is_refused) {
            Some(unwritten) if unwritten.is_denied && self.is_default => Ok(self.forbidden(lines, &unwritten.reason)),
            Some(unwritten) => Err(unwritten.reason.clone()),
            None => Ok(unwritten.iter().map(|unwritten| &lines[unwritten.index]).collect()),
        }
    }

    fn forbidden<'a>(&self, lines: &'a [Line], reason: &Failure) -> Vec<&'a Line> {
        tracing::warn!("dead letters go to the local disk until topic {} is allowed: {reason}", self.name);
        lines.iter().collect()
    }

    pub(super) async fn reader(&self, records_max: usize) -> Result<TopicReader, Failure> {
        let mut config = kafka::plain_consumer(&self.client, Some(&self.replay_group));
        config.poll_records_max = records_max;
        let mut consumer = Consumer::connect(config).await?;
        let cluster = Arc::clone(consumer.cluster());
        match kafka::topic_exists(&cluster, &self.name).await {
            Err(error) if !self.is_default || !kafka::is_forbidden(&error) => return Err(error.into()),
            _ => {}
        }
        // Without the topic, nothing has been written to it.
        let metadata = cluster.metadata();
        let partitions = metadata.topic(&self.name).map_or(&[][..], |topic| &topic.partitions);
        let latest = |index| (TopicPartition::new(Arc::clone(&self.name), index), at::LATEST);
        let wanted = partitions.iter().map(|partition| latest(partition.index)).collect();
        let mut ends = BTreeMap::new();
        for (partition, found) in Admin::new(cluster).list_offsets(&wanted, IsolationLevel::ReadUncommitted).await? {
            ends.insert(partition, found?.offset);
        }
        consumer.assign(ends.keys().map(|partition| (partition.clone(), StartAt::Committed)));
        let deletes = self.is_default;
        Ok(TopicReader { consumer, deletes, ends })
    }
}

impl TopicReader {
    /// The next letters, possibly none, with the offsets to commit after them. `None` at the end.
    pub(super) async fn read(&mut self) -> Result<Option<(Vec<Line>, Offsets)>, Failure> {
        let timeout = self.consumer.cluster().config().api_timeout;
        let began = Instant::now();
        while !self.ends.is_empty() {
            let mut records = self.consumer.poll(POLL).await?;
            records.retain(|record| self.ends.get(&partition_of(record)).is_some_and(|end| record.offset < *end));
            let mut offsets: Offsets = records
                .iter()
                .map(|record| (partition_of(record), OffsetAndMetadata::new(record.offset + 1)))
                .collect();
            let is_finished = |partition: &TopicPartition, end: &mut i64| self.consumer.position(partition) >= Some(*end);
            let finished: Vec<(TopicPartition, i64)> = self.ends.extract_if(.., is_finished).collect();
            for (partition, end) in finished {
                self.consumer.pause(std::slice::from_ref(&partition))?;
                offsets.insert(partition, OffsetAndMetadata::new(end));
            }
            if !offsets.is_empty() {
                return Ok(Some((records.iter().map(line).collect(), offsets)));
            }
            if began.elapsed() > timeout {
                return Err(Failure::new(format!("no records were fetched for {} s", timeout.as_secs())));
            }
        }
        Ok(None)
    }

    pub(super) async fn commit(&mut self, offsets: Offsets) -> Result<(), Failure> {
        let ends = BTreeMap::from_iter(offsets.iter().map(|(partition, next)| (partition.clone(), next.offset)));
        self.consumer.commit_offsets(offsets).await?;
        if self.deletes {
            let deleted = Admin::new(Arc::clone(self.consumer.cluster())).delete_records(&ends).await;
            if let Some(error) = deleted.into_values().find_map(Result::err) {
                tracing::warn!("cannot delete replayed letters, so a much later replay may repeat them: {error}");
                self.deletes = false;
            }
        }
        Ok(())
    }
}

/// The id is the key and the body the value. Three headers of ours follow the event's own.
fn record(topic: &Arc<str>, line: &Line) -> ProducerRecord {
    let key = line.id.clone().map(Bytes::from);
    let mut record = ProducerRecord::new(Arc::clone(topic), key, Some(line.body.clone().into()));
    let agent = line.agent.as_ref().map(|agent| (AGENT, agent));
    let headers = line.headers.iter().map(|(name, value)| (name.as_str(), value));
    let headers = headers.chain(agent).chain([(BY, &line.by), (REASON, &line.reason)]);
    record.headers = headers.map(|(name, value)| Header::new(name.to_owned(), value.clone())).collect();
    record
}

fn line(record: &ConsumerRecord) -> Line {
    let pair = |header: &Header| (text(&header.key), text(header.value.as_deref().unwrap_or_default()));
    let mut headers: BTreeMap<String, String> = record.headers.iter().map(pair).collect();
    Line {
        time_ms: record.timestamp_ms,
        agent: headers.remove(AGENT),
        by: headers.remove(BY).unwrap_or_default(),
        reason: headers.remove(REASON).unwrap_or_default(),
        id: record.key.as_deref().map(text),
        headers,
        body: record.value.as_deref().unwrap_or_default().to_vec(),
    }
}
