//! Decides where a writer continues, and when it must stop and ask.
//!
//! An answer has the form `reread:1a2b3c4d`. The number names one conflict, so an answer that stays in a file never settles a later one.

use std::fmt::Write;
use std::ops::Range;

use crate::{Checkpoint, Position, Recorded, TableMetadata, TopicSource, Update};

const REREAD: &str = "reread";
const CONTINUE: &str = "continue";
/// The property with the fingerprint of a checkpoint, followed by the partitions that were found truncated while it was current.
const TRUNCATED: &str = "dohle.truncated";

/// The table and its topic disagree, and only the user can say which is right.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    problem: String,
    id: u32,
    /// Each answer, and what it does.
    choices: Vec<(&'static str, &'static str)>,
}

/// A partition of the topic as it is now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogState {
    pub start: i64,
    /// The high watermark.
    pub end: i64,
    /// Whether the log has lost [`Position::last`] to a truncation, and has used its offset again.
    pub has_diverged: bool,
}

impl LogState {
    fn is_truncated(&self, position: &Position) -> bool {
        position.next > self.end || self.has_diverged
    }
}

/// Where reading continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resumed {
    pub checkpoint: Checkpoint,
    /// The offsets that were deleted before they were read, with their partitions.
    pub gaps: Vec<(usize, Range<i64>)>,
}

/// A short name for a text that is the same in every release (FNV-1a).
pub fn fingerprint(text: &str) -> u32 {
    text.bytes()
        .fold(0x811c_9dc5, |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

impl Conflict {
    /// Whether `text` has the form of an answer.
    pub fn is_resolution(text: &str) -> bool {
        matches!(text.split_once(':'), Some((REREAD | CONTINUE, id)) if id.len() == 8 && u32::from_str_radix(id, 16).is_ok())
    }

    /// The problem and the choices, for a user who answers with the setting `key`.
    pub fn explain(&self, key: &str) -> String {
        let mut text = format!("{}.", self.problem);
        for (resolution, effect) in &self.choices {
            let _ = write!(text, " To {effect}, set {key}={resolution}:{:08x}.", self.id);
        }
        text + " To start over, write to another table."
    }

    fn settle(self, resolutions: &[String]) -> Result<&'static str, Conflict> {
        let chosen = self
            .choices
            .iter()
            .find(|(resolution, _)| resolutions.contains(&format!("{resolution}:{:08x}", self.id)));
        chosen.map(|(resolution, _)| *resolution).ok_or(self)
    }
}

impl Recorded {
    /// The checkpoint that counts. `None` for a table that has read nothing.
    pub fn checkpoint(&self, table_uuid: &str, resolutions: &[String]) -> Result<Option<Checkpoint>, Conflict> {
        match self {
            Recorded::Empty => Ok(None),
            Recorded::Agreed(checkpoint) => Ok(Some(checkpoint.clone())),
            Recorded::Foreign => {
                let conflict = Conflict {
                    problem: "the table has rows of another writer, and no offsets".to_owned(),
                    id: fingerprint(table_uuid),
                    choices: vec![(REREAD, "add the whole topic to those rows")],
                };
                conflict.settle(resolutions).map(|_| None)
            }
            Recorded::RolledBack {
                committed,
                sequence_number,
                remaining,
            } => {
                let reread = match remaining {
                    Some(_) => "write the removed records again",
                    None => "add the whole topic to the rows that are left",
                };
                let conflict = Conflict {
                    problem: "the table was rolled back or replaced".to_owned(),
                    id: fingerprint(&format!("{table_uuid} {sequence_number}")),
                    choices: vec![(REREAD, reread), (CONTINUE, "go on without the removed records")],
                };
                Ok(match conflict.settle(resolutions)? {
                    REREAD => remaining.as_deref().cloned(),
                    _ => Some(committed.clone()),
                })
            }
        }
    }
}

impl Checkpoint {
    /// The partitions that a writer has found truncated since this checkpoint. The table remembers them, because retention erases
    /// the evidence in the log.
    pub fn noted_truncations(&self, table: &TableMetadata) -> Vec<usize> {
        let note = table.property(TRUNCATED).and_then(|note| note.strip_prefix(&self.note_prefix()));
        let partitions = note.unwrap_or_default().split_whitespace();
        partitions.filter_map(|partition| partition.parse().ok()).collect()
    }

    /// The update that makes a table remember which of `logs` are truncated, unless it does so already or they are of another topic.
    pub fn truncation_note(&self, table: &TableMetadata, source: &TopicSource, logs: &[LogState]) -> Option<Update> {
        let found = self.truncations(logs);
        if found == self.noted_truncations(table) || replacement(self, source, logs.len()).is_some() {
            return None;
        }
        let partitions = Vec::from_iter(found.iter().map(usize::to_string));
        let mut update = Update::default();
        update.properties.insert(TRUNCATED, self.note_prefix() + &partitions.join(" "));
        Some(update)
    }

    fn note_prefix(&self) -> String {
        format!("{:08x}:", fingerprint(&self.to_text()))
    }

    fn truncations(&self, logs: &[LogState]) -> Vec<usize> {
        let partitions = 0..self.positions.len().min(logs.len());
        partitions
            .filter(|index| logs[*index].is_truncated(&self.positions[*index]))
            .collect()
    }
}

/// Whether a missing table may be created. `reached` are the offsets that a table of its name has had.
pub fn may_create(reached: &[i64], resolutions: &[String]) -> Result<(), Conflict> {
    if reached.iter().all(|offset| *offset <= 0) {
        return Ok(());
    }
    let conflict = Conflict {
        problem: "the table was dropped or renamed. To go on with a renamed one, give its new name in table.NAME.topic".to_owned(),
        id: fingerprint(&format!("{reached:?}")),
        choices: vec![(
            REREAD,
            "create it again with all records of the topic, also those whose rows were erased",
        )],
    };
    conflict.settle(resolutions).map(drop)
}

/// Compares a table's checkpoint with the topic, which has one of `logs` for each partition.
pub fn resume(stored: Option<Checkpoint>, source: &TopicSource, logs: &[LogState], resolutions: &[String]) -> Result<Resumed, Conflict> {
    let at_start = |log: &LogState| Position {
        next: log.start,
        ..Position::default()
    };
    let mut checkpoint = stored.unwrap_or_else(|| Checkpoint {
        source: source.clone(),
        positions: logs.iter().map(at_start).collect(),
        ..Checkpoint::default()
    });
    let replacement = replacement(&checkpoint, source, logs.len());
    let is_replaced = replacement.is_some();
    let truncated = checkpoint.truncations(logs).first().copied();
    let truncation = truncated.map(|index| format!("{}-{index} was truncated, and has lost records that the table has", source.topic));
    if let Some(problem) = replacement.or(truncation) {
        let reread = match is_replaced {
            true => "add the new topic from its start",
            false if truncated.is_some_and(|index| logs[index].start > 0) => {
                "add the truncated partitions again from their start (records that replaced the lost ones may have expired, uncounted)"
            }
            false => "add the truncated partitions again from their start",
        };
        let conflict = Conflict {
            problem,
            id: fingerprint(&format!("{} {} {}", checkpoint.to_text(), source.cluster_id, source.topic_id)),
            choices: vec![
                (REREAD, reread),
                (CONTINUE, "go on at the table's offsets, or at the end of a shorter log"),
            ],
        };
        let rereads = conflict.settle(resolutions)? == REREAD;
        let is_recreated = is_replaced && (&checkpoint.source.cluster_id, &checkpoint.source.topic) == (&source.cluster_id, &source.topic);
        for (position, log) in checkpoint.positions.iter_mut().zip(logs) {
            if log.is_truncated(position) || (is_replaced && rereads) {
                // What was deleted from this offset on, while the table was stopped, is counted as a gap below.
                let first_unread = if is_recreated { 0 } else { position.next };
                *position = Position {
                    next: if rereads {
                        first_unread.min(log.start)
                    } else {
                        position.next.min(log.end)
                    },
                    last: None,
                    reused_below: position.reused_below.max(position.next),
                };
            } else if let Some(last) = position.last.as_mut().filter(|_| is_replaced) {
                // Another topic counts its epochs by itself.
                last.leader_epoch = -1;
            }
        }
    }
    checkpoint.source = source.clone();
    checkpoint.positions.resize(logs.len(), Position::default());
    let mut gaps = Vec::new();
    for (partition, (position, log)) in checkpoint.positions.iter_mut().zip(logs).enumerate() {
        if position.next < log.start {
            gaps.push((partition, position.next..log.start));
            checkpoint.missed_offsets += log.start - position.next;
            position.next = log.start;
        }
    }
    Ok(Resumed { checkpoint, gaps })
}

/// Why `source` is not the topic of the checkpoint. A topic gets its first id when an old cluster is upgraded.
fn replacement(checkpoint: &Checkpoint, source: &TopicSource, partitions: usize) -> Option<String> {
    let old = &checkpoint.source;
    let differs = |old: &str, new: &str| !old.is_empty() && old != new;
    if old.topic != source.topic {
        Some(format!("the table holds topic {}, not {}", old.topic, source.topic))
    } else if differs(&old.cluster_id, &source.cluster_id) {
        Some(format!(
            "the table was written from cluster {}, and this is cluster {}",
            old.cluster_id, source.cluster_id
        ))
    } else if differs(&old.topic_id, &source.topic_id) || partitions < checkpoint.positions.len() {
        Some(format!("topic {} was deleted and created again", source.topic))
    } else {
        None
    }
}
