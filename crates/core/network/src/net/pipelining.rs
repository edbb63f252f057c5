//! Decides which requests of a connection may be handled at the same time.
//!
//! Kafka starts a request only when it has sent the previous response, and clients rely on that: the end offset that ListOffsets returns is
//! never older than the Fetch before it. So a request waits until its connection is idle. The exception is consecutive writes of the same
//! API. Each takes effect in arrival order, and then only waits to become durable, so its response does not depend on when it was started.
//! A follower may also ask to pipeline its fetches (`fetch_queue.rs`).

use dohle_protocol::ApiKey;

/// Whether a request with the API key `next` may start while requests of the API `previous` have no response yet.
pub(super) fn may_overlap(previous: ApiKey, next: i16, pipelines_fetches: bool) -> bool {
    let is_pipelined_fetch = pipelines_fetches && previous == ApiKey::Fetch;
    next == previous.code() && (is_pipelined(previous) || is_pipelined_fetch)
}

fn is_pipelined(api: ApiKey) -> bool {
    let is_from_clients = matches!(api, ApiKey::Produce | ApiKey::OffsetCommit);
    let is_from_nodes = matches!(
        api,
        ApiKey::PeerRpc | ApiKey::SchemaLog | ApiKey::WriteTxnMarkers | ApiKey::WriteShareGroupState
    );
    is_from_clients || is_from_nodes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_writes_of_one_api_and_pipelined_fetches_overlap() {
        use ApiKey::{Fetch, ListOffsets, OffsetCommit, OffsetFetch, Produce};
        for (previous, next, expected) in [
            (Produce, Produce, true),
            (OffsetCommit, OffsetCommit, true),
            (Fetch, Fetch, false),
            (Fetch, ListOffsets, false),
            (Fetch, Produce, false),
            (Produce, ListOffsets, false),
            (Produce, OffsetCommit, false),
            (OffsetCommit, OffsetFetch, false),
        ] {
            assert_eq!(may_overlap(previous, next.code(), false), expected, "{next} after {previous}");
        }
        assert!(may_overlap(Fetch, Fetch.code(), true));
        assert!(!may_overlap(Fetch, ListOffsets.code(), true));
    }
}
