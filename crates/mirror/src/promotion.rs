//! Decides whether topics can be promoted without losing a record.

use std::collections::BTreeMap;

use dohle_protocol::messages::mirror::{TopicState, TopicStatus};

use crate::PartitionKey;

/// One reading of an offset of every partition at the source.
pub type Offsets = BTreeMap<PartitionKey, i64>;

/// Fails if the high watermarks have moved between two readings, or the last stable offsets show an open transaction.
pub fn check_source(before: &Offsets, now: &Offsets, stable: &Offsets) -> Result<(), String> {
    for (key @ (topic, index), end) in now {
        if before.get(key) != Some(end) {
            return Err(format!(
                "{topic}-{index} is still written at the source: it has grown to offset {end}. Stop its producers first."
            ));
        } else if let Some(first) = stable.get(key).filter(|stable| *stable < end) {
            return Err(format!(
                "{topic}-{index} has an open transaction at the source, from offset {first}. Let it end first."
            ));
        }
    }
    Ok(())
}

/// What to wait for until the topics have everything up to the source's `ends`; `None` if they have. Fails if waiting cannot help.
pub fn pending(topics: &[TopicStatus], ends: &Offsets) -> Result<Option<String>, String> {
    let (topics, mut pending) = (BTreeMap::from_iter(topics.iter().map(|topic| (topic.name.as_str(), topic))), None);
    for ((name, index), end) in ends {
        let topic = topics.get(&**name);
        if topic.is_some_and(|topic| TopicState::from_code(topic.state) == TopicState::Paused) {
            return Err(format!("{name} is paused. Resume it first."));
        }
        let reason = match topic.and_then(|topic| topic.partitions.get(*index as usize)) {
            None => "it is not created yet".to_owned(),
            Some(it) if let Some(failure) = &it.stored.failure => return Err(format!("{name}-{index} has failed: {failure}")),
            Some(it) if let Some(error) = &it.error => error.clone(),
            Some(it) if it.lag != 0 || it.high_watermark != *end => format!("it is at offset {} of {end}", it.high_watermark),
            Some(it) if it.stored.needs_comparison => "it is being compared with the source".to_owned(),
            Some(_) => continue,
        };
        pending.get_or_insert_with(|| format!("{name}-{index} is not ready: {reason}"));
    }
    Ok(pending)
}
