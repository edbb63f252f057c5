//! Waits for a condition in another process, which has no event to subscribe to.

use std::time::{Duration, Instant};

/// Reached only by a failing test, even on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(90);
const FIRST_INTERVAL: Duration = Duration::from_millis(1);
const INTERVAL_MAX: Duration = Duration::from_millis(20);

/// Polls `condition`. Returns false after the timeout, for a caller that has more to report than [`wait_until`] does.
#[must_use]
#[allow(clippy::disallowed_methods, reason = "another process has no event that could be waited for")]
pub(crate) fn becomes_true(mut condition: impl FnMut() -> bool) -> bool {
    let (began, mut interval) = (Instant::now(), FIRST_INTERVAL);
    while !condition() {
        if began.elapsed() > TIMEOUT {
            return false;
        }
        std::thread::sleep(interval);
        interval = INTERVAL_MAX.min(2 * interval);
    }
    true
}

#[track_caller]
pub(crate) fn wait_until(what: &str, condition: impl FnMut() -> bool) {
    assert!(becomes_true(condition), "timed out waiting until {what}");
}

/// [`becomes_true`] for a condition that sends requests. The timeout also ends one that hangs.
pub(crate) async fn becomes_true_async(mut condition: impl AsyncFnMut() -> bool) -> bool {
    let mut pace = tokio::time::interval(INTERVAL_MAX);
    let repeat = async {
        while !condition().await {
            pace.tick().await;
        }
    };
    tokio::time::timeout(TIMEOUT, Box::pin(repeat)).await.is_ok()
}

pub(crate) async fn eventually(what: &str, condition: impl AsyncFnMut() -> bool) {
    assert!(becomes_true_async(condition).await, "timed out waiting until {what}");
}
