//! Kafka's controller responds before its broker has applied the change. A later change that the broker shows proves that it has.

use super::cases::create_topic;
use super::peer::Peer;
use crate::harness::wait_until;

const KEY: &str = "retention.ms";

/// Returns when the broker and its coordinators have applied all earlier metadata changes.
///
/// It changes a setting of `topic`, which no other thread may use.
pub(super) fn wait_for_metadata_with(peer: &mut Peer, topic: &str) {
    let current: u64 = peer.topic_config(topic, KEY).parse().expect("a number of milliseconds");
    // The broker shows a batch of changes before it acts on them, and the first change may share a batch with the caller's.
    for value in [current + 1, current + 2].map(|value| value.to_string()) {
        peer.set_topic_config(topic, KEY, &value);
        wait_until("the broker has the metadata", || peer.topic_config(topic, KEY) == value);
    }
}

/// For the fixed cases, which run one at a time and so can share a topic.
pub(super) fn wait_for_metadata(peer: &mut Peer) {
    const TOPIC: &str = "barrier";
    create_topic(peer, TOPIC, 1, &[]);
    wait_for_metadata_with(peer, TOPIC);
}
