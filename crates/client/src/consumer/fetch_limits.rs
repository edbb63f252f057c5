//! Lets an application that runs many consumers decide when each of them fetches, and how much it holds.

use std::time::Duration;

use tokio::time::Instant;

use super::Consumer;

/// Bounds on the memory of a consumer; see [`Consumer::limit_fetches`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FetchLimits {
    /// Replaces `fetch.max.bytes`. A broker sends its first batch even if that is larger.
    pub response_bytes: i32,
    /// Replaces `fetch.max.wait.ms`.
    pub response_wait: Duration,
    /// No fetch is sent while so many bytes wait for `poll`.
    ///
    /// With zero, only [`Consumer::request_fetch`] sends fetches, and `poll` also returns after a response without records.
    pub prefetch_bytes: usize,
    /// `poll` adds no record once its keys, values and headers have this size.
    pub poll_bytes: usize,
}

impl Consumer {
    /// Applies to the following calls of `poll`.
    pub fn limit_fetches(&mut self, limits: FetchLimits) {
        self.config.fetch_bytes_max = limits.response_bytes;
        self.config.fetch_wait_max = limits.response_wait;
        self.limits = Some(limits);
    }

    /// Makes the next `poll` send a fetch to each broker that has none in flight, regardless of [`FetchLimits::prefetch_bytes`].
    pub fn request_fetch(&mut self) {
        self.is_fetch_requested = true;
    }

    /// The size of the batches that are fetched, and that `poll` has not returned completely.
    pub fn prefetched_bytes(&self) -> usize {
        self.fetched.bytes()
    }

    /// When the latest of the fetches in flight was started.
    pub fn latest_fetch_in_flight(&self) -> Option<Instant> {
        self.sessions.values().filter_map(|fetch| fetch.in_flight_since).max()
    }

    pub(super) fn may_prefetch(&self) -> bool {
        self.limits.is_none_or(|limits| self.prefetched_bytes() < limits.prefetch_bytes)
    }

    pub(super) fn fetches_on_request(&self) -> bool {
        self.limits.is_some_and(|limits| limits.prefetch_bytes == 0)
    }
}
