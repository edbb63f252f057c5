//! A record as a dead letter, and back. The letter has all of the record, whatever the sinks need: a schema's id may be in a header, and its
//! subject depends on the topic.

use dohle_client::ConsumerRecord;
use dohle_protocol::batch::TimestampType;

use super::Form;
use crate::event::Event;
use crate::kafka::record::{self, ORIGIN};

pub(super) fn letter(form: &Form, record: &ConsumerRecord) -> Event {
    let mut event = form.event(record);
    record::copy_headers(&record.headers, &mut event);
    // `header.NAME` may have replaced them.
    event.headers.extend([
        (ORIGIN.to_owned(), format!("{}/{}", form.cluster_id, record.topic)),
        ("partition".to_owned(), record.partition.to_string()),
        ("offset".to_owned(), record.offset.to_string()),
        ("timestamp".to_owned(), record.timestamp_ms.to_string()),
    ]);
    event
}

/// The id of the cluster, and the record.
pub(super) fn record_of(letter: &Event) -> Result<(&str, ConsumerRecord), String> {
    let missing = |name: &str| format!("the header {name} is missing or invalid");
    let number = |name: &str| {
        letter
            .headers
            .get(name)
            .and_then(|text| text.parse::<i64>().ok())
            .ok_or_else(|| missing(name))
    };
    let origin = letter.headers.get(ORIGIN).and_then(|origin| origin.rsplit_once('/'));
    let (cluster_id, topic) = origin.ok_or_else(|| missing(ORIGIN))?;
    let record = ConsumerRecord {
        topic: topic.into(),
        partition: number("partition")?.try_into().map_err(|_| missing("partition"))?,
        offset: number("offset")?,
        leader_epoch: -1,
        timestamp_ms: number("timestamp")?,
        timestamp_type: TimestampType::CreateTime,
        key: record::key(letter),
        value: record::value(letter),
        headers: record::headers(letter)?,
    };
    Ok((cluster_id, record))
}

#[cfg(test)]
mod tests {
    use dohle_protocol::record::Header;

    use super::*;

    #[test]
    fn a_letter_has_all_of_its_record_whatever_the_events_carry() {
        let form = Form {
            in_flumes_format: false,
            topic_header: None,
            is_forwarded: false,
            cluster_id: "C".to_owned(),
            headers: [("offset".to_owned(), "h".to_owned())].into(),
        };
        let record = ConsumerRecord {
            topic: "t".into(),
            partition: 2,
            offset: 3,
            leader_epoch: -1,
            timestamp_ms: 7,
            timestamp_type: TimestampType::CreateTime,
            key: Some(vec![200].into()),
            value: None,
            headers: vec![Header::new("h", vec![255])],
        };
        assert_eq!(record_of(&letter(&form, &record)), Ok(("C", record)));
        assert!(record_of(&Event::new("edited")).unwrap_err().contains(ORIGIN));
    }
}
