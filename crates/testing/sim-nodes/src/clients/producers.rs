//! Clients that write: an idempotent producer and a transactional one.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result};
use dohle_client::{Producer, ProducerRecord, TopicPartition};
use dohle_protocol::record::Header;
use futures_util::future::try_join_all;

use super::{Shared, think, value_of};
use crate::history::{RecordId, Transaction, TransactionId, key_of};
use crate::os;
use crate::plan::Client;
use crate::topics::{self, ACCOUNTS, COPY, EVENTS, TABLE};

pub(super) async fn connect(shared: &Shared, transactional_id: Option<String>) -> Result<Producer> {
    let compression = ["none", "none", "lz4", "zstd"][os::below(4)];
    let mut settings = vec![("compression.type", compression)];
    if let Some(id) = &transactional_id {
        settings.extend([("transactional.id", id.as_str()), ("transaction.timeout.ms", "10000")]);
    }
    shared.active().connect_producer(&settings).await
}

struct Writer<'a> {
    shared: &'a Shared,
    producer: Producer,
    id: u64,
}

impl Writer<'_> {
    async fn connect(shared: &Shared, transactional_id: Option<String>) -> Result<Writer<'_>> {
        let producer = connect(shared, transactional_id).await?;
        Ok(Writer {
            shared,
            producer,
            id: os::with(|os| os.random.draw()),
        })
    }

    /// A third of the records of [`ACCOUNTS`] are tombstones.
    fn record(&self, topic: &str, id: RecordId) -> ProducerRecord {
        let with_key = |key: usize, value| ProducerRecord::new(topic, Some(key.to_string().into()), value);
        if topic != ACCOUNTS {
            return with_key(key_of(id), Some(value_of(id)));
        }
        let history = &mut *self.shared.history.borrow_mut();
        let values = history.deletable_values();
        if values.is_empty() || os::below(3) > 0 {
            return with_key(id, Some(value_of(id)));
        }
        let value = values[os::below(values.len())];
        history.tombstones.insert(id, value);
        ProducerRecord {
            headers: vec![Header::new("id", value_of(id))],
            ..with_key(value, None)
        }
    }

    /// Sends a few records, in batches that overlap in flight, and waits for their acknowledgements.
    async fn burst(&self, topic: &str, transaction: Option<TransactionId>) -> Result<()> {
        let cluster = self.producer.cluster();
        let metadata = cluster.wait_for_topic(&topic.into(), false, Duration::from_secs(20)).await?;
        let partitions = metadata.topic(topic).context("the topic is gone")?.partitions.len();
        let mut deliveries = Vec::new();
        for _ in 0..=os::below(4) {
            let partition = os::below(partitions) as i32;
            let id = self
                .shared
                .history
                .borrow_mut()
                .send(TopicPartition::new(topic, partition), self.id, transaction);
            let mut record = self.record(topic, id);
            record.partition = Some(partition);
            deliveries.push((id, self.producer.send(record).await?));
            think(8).await;
        }
        for (id, delivery) in deliveries {
            let written = delivery.wait().await?;
            tracing::debug!("record {id} is at {} of {}", written.offset, written.partition);
            self.shared.check(|history| history.acknowledge(id, written.offset));
            if let Some(leader) = cluster.metadata().leader(&written.partition) {
                self.shared.leader.set(leader.node.try_into()?);
            }
        }
        Ok(())
    }

    async fn keep_writing(&self, topic: &'static str, written: impl Fn(&'static str)) -> Result<()> {
        loop {
            self.burst(topic, None).await?;
            written(topic);
            think(if topic == EVENTS { 1_500 } else { 4_000 }).await;
        }
    }
}

/// A topic that is unavailable does not hold up the others. A round is complete when each has taken records.
pub(super) async fn produce(shared: &Shared) -> Result<()> {
    let writer = Writer::connect(shared, None).await?;
    let topics = Vec::from_iter(topics::of(shared).into_iter().filter(|topic| *topic != COPY));
    let round = RefCell::new(BTreeSet::new());
    let written = |topic| {
        let mut round = round.borrow_mut();
        round.insert(topic);
        if round.len() == topics.len() {
            round.clear();
            shared.completed(Client::Producer);
        }
    };
    try_join_all(topics.iter().map(|topic| writer.keep_writing(topic, written)))
        .await
        .map(drop)
}

pub(super) async fn transact(shared: &Shared, index: usize) -> Result<()> {
    let writer = Writer::connect(shared, Some(format!("transactor-{index}"))).await?;
    let mut others = vec![EVENTS, TABLE];
    others.extend(
        topics::of(shared)
            .into_iter()
            .filter(|topic| *topic == ACCOUNTS)
            .flat_map(|topic| [topic; 2]),
    );
    loop {
        let id = shared.history.borrow_mut().begin_transaction();
        writer.producer.begin_transaction()?;
        let other = others[os::below(others.len())];
        for topic in [EVENTS, other] {
            writer.burst(topic, Some(id)).await?;
            think(1_500).await;
        }
        if os::below(4) == 0 {
            if other == ACCOUNTS {
                // This makes it likely that a broker goes away with the records, and without their marker.
                think(8_000).await;
            }
            writer.producer.abort_transaction().await?;
        } else {
            shared.history.borrow_mut().transactions[id] = Transaction::Committing;
            writer.producer.commit_transaction().await?;
            shared.history.borrow_mut().transactions[id] = Transaction::Committed;
            shared.completed(Client::Transactor);
        }
        tracing::debug!("transaction {id} has ended {:?}", shared.history.borrow().transactions[id]);
        think([1, 3_000][os::below(2)]).await;
    }
}
