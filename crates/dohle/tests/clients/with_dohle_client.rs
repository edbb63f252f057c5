//! Our own consumer, as a second reader of what rskafka wrote.

use crate::clients::row::Row;
use crate::harness::eventually;
use dohle_client::consumer::StartAt;
use dohle_client::{Consumer, ConsumerConfig, ConsumerRecord, Properties, TopicPartition};
use std::time::Duration;

/// Reads at least `count` rows with their offsets, from the start of partition 0.
pub(crate) async fn read(address: &str, topic: &str, count: usize) -> Vec<(i64, Row)> {
    let mut properties = Properties::default();
    properties.set("bootstrap.servers", address);
    let config = ConsumerConfig::from_properties(&properties).unwrap();
    let mut consumer = Consumer::connect(config).await.unwrap();
    consumer.assign([(TopicPartition::new(topic, 0), StartAt::Offset(0))]);
    let mut records = Vec::new();
    eventually("the records arrive", async || {
        records.extend(consumer.poll(Duration::from_millis(200)).await.unwrap());
        records.len() >= count
    })
    .await;
    records.into_iter().map(as_row).collect()
}

fn as_row(record: ConsumerRecord) -> (i64, Row) {
    let headers = record.headers.into_iter().map(|header| {
        let key = String::from_utf8(header.key.into()).unwrap();
        (key, header.value.expect("a header's value").to_vec())
    });
    let row = Row {
        key: record.key.map(Vec::from),
        value: record.value.map(Vec::from),
        headers: headers.collect(),
        timestamp_ms: record.timestamp_ms,
    };
    (record.offset, row)
}
