//! The rare events that a search counts, recognised by the nodes' log messages. One that stays at zero shows a blind spot.

/// The name of each, and a part of its message.
pub(crate) const LOGGED: &[(&str, &str)] = &[
    ("balancer: drained a replica", "reason: drain"),
    ("balancer: ended a move early", "balancer: ended the move"),
    ("balancer: evened out replicas", "reason: replicas"),
    ("balancer: moved a leader", "reason: leader"),
    ("balancer: paused healing", "Healing is paused"),
    ("balancer: relieved a disk", "reason: disk"),
    ("balancer: replaced a lost replica", "reason: lost"),
    ("balancer: took a move back", "balancer: took back the move"),
    ("cleaner: compacted a log", "cleaned a log"),
    ("cleaner: compacted tiered records", "cleaned the tiered records"),
    ("controller: fenced a broker", " is fenced: "),
    ("controller: lost the majority", "cannot reach a majority"),
    ("controller: resigned as unreachable", "cannot connect to this node"),
    ("coordinator: aborted a transaction early", "aborting a transaction early"),
    ("coordinator: failed to append", "failed to append coordinator records"),
    ("coordinator: ended a hanging transaction", "a hanging transaction"),
    ("disk: fsync failed", "fsync failed"),
    ("disk: full", "the log directory rejects writes"),
    ("disk: hung", "offline until it responds again"),
    ("disk: responded after a hang", "the log directory responds again"),
    ("node: controlled shutdown failed", "controlled shutdown failed"),
    ("node: quorum stopped", "quorum has stopped"),
    ("node: suspended its leaderships", "suspends its leadership"),
    ("recovery: cut a torn write", "after its last valid batch"),
    ("recovery: deleted a stray log", "deleting a stray log"),
    ("recovery: finished a cleaner's swap", "finishing the swap"),
    ("recovery: replayed a journal", "replayed the journal"),
    ("recovery: restored records from a journal", "restored records from it"),
    ("replica: compacted beyond a truncation", "in favour of later ones"),
    ("replica: found that it lost records", "this replica has lost records"),
    ("replica: reopened an offline log", "opened the log of an offline partition"),
    ("replica: resigned for a longer log", "has returned with a longer log"),
    ("replica: restarted at the leader's start", "is beyond this log's end"),
    ("replica: restarted behind the tiered records", "behind the tiered record"),
    ("replica: truncated a diverging log", "it diverges"),
    ("replica: truncated below the high watermark", "below the high watermark"),
    ("store: found unusable", "the store cannot be used"),
    ("tables: met another writer's commit", "the table has changed meanwhile"),
    ("tables: was overtaken by a deletion", "were deleted before they were read"),
];

pub(crate) fn in_log(message: &str) -> impl Iterator<Item = &'static str> {
    LOGGED.iter().filter(move |(_, part)| message.contains(part)).map(|(name, _)| *name)
}
