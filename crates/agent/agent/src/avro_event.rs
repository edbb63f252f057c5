//! An event as Avro's record `AvroFlumeEvent`: a map of texts, then bytes. So Flume writes it into topics, and sends it from agent to agent.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes};
use dohle_schema::avro_container::{self, put_bytes, put_long};

use crate::charset::escape_invalid;
use crate::event::Event;

pub(crate) fn encode(event: &Event, out: &mut Vec<u8>) {
    if !event.headers.is_empty() {
        put_long(event.headers.len() as i64, out);
        for (name, value) in &event.headers {
            put_bytes(name.as_bytes(), out);
            put_bytes(value.as_bytes(), out);
        }
    }
    put_long(0, out);
    put_bytes(&event.body, out);
}

/// Takes an event from the front of `input`; `None` if there is none. Texts that are not UTF-8 are read as far as they are.
pub(crate) fn decode(input: &mut Bytes) -> Option<Event> {
    let mut headers = BTreeMap::new();
    loop {
        let count = take_long(input)?;
        if count == 0 {
            break;
        }
        if count < 0 {
            // The number of bytes follows, for those who pass over them.
            take_long(input)?;
        }
        for _ in 0..count.unsigned_abs() {
            let text = |bytes: Bytes| escape_invalid(&bytes);
            let name = text(take_bytes(input)?);
            headers.insert(name, text(take_bytes(input)?));
        }
    }
    let body = take_bytes(input)?;
    Some(Event { headers, body })
}

pub(crate) fn take_bytes(input: &mut Bytes) -> Option<Bytes> {
    let length = usize::try_from(take_long(input)?).ok()?;
    (length <= input.len()).then(|| input.split_to(length))
}

pub(crate) fn take_long(input: &mut Bytes) -> Option<i64> {
    let mut rest = &input[..];
    let value = avro_container::take_long(&mut rest)?;
    input.advance(input.len() - rest.len());
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn an_event_has_the_bytes_that_flume_writes() {
        let mut event = Event::new("hello");
        event.headers.insert("host".to_owned(), "a".to_owned());
        let mut bytes = Vec::new();
        encode(&event, &mut bytes);
        assert_eq!(bytes, b"\x02\x08host\x02a\x00\x0ahello");
        // A block that tells its length, as other writers of Avro make it.
        let mut blocks = Bytes::from_static(b"\x01\x0e\x08host\x02a\x00\x0ahello!");
        assert_eq!(decode(&mut blocks), Some(event));
        assert_eq!(blocks, "!");
    }

    proptest! {
        #[test]
        fn any_event_is_read_as_it_was_written(headers: BTreeMap<String, String>, body: Vec<u8>) {
            let event = Event { headers, body: body.into() };
            let mut bytes = Vec::new();
            encode(&event, &mut bytes);
            let mut bytes = Bytes::from(bytes);
            prop_assert_eq!(decode(&mut bytes), Some(event));
            prop_assert!(bytes.is_empty());
        }

        #[test]
        fn any_bytes_are_an_event_or_none(bytes: Vec<u8>) {
            decode(&mut Bytes::from(bytes));
        }
    }
}
