//! Tracks a connection's Produce requests, so that fsync batching knows whether the client is waiting for their responses.

use dohle_node_config::{SendHistory, SendPattern};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::client_history::{WindowMeter, WindowUse};

#[derive(Debug, Default)]
pub struct ProduceRequests(Mutex<Meters>);

#[derive(Debug, Default)]
struct Meters {
    history: SendHistory,
    window: WindowMeter,
}

/// A Produce request, which counts as in flight until this is dropped.
#[derive(Debug)]
pub struct ProduceInFlight<'a> {
    requests: &'a ProduceRequests,
    pub pattern: SendPattern,
    /// The use of the client's window since its previous request.
    pub window: WindowUse,
}

impl ProduceRequests {
    pub fn begin(&self, bytes: usize, received: Instant) -> ProduceInFlight<'_> {
        let mut meters = self.0.lock();
        ProduceInFlight {
            requests: self,
            pattern: meters.history.on_request(bytes, received.into_std()),
            window: meters.window.on_request(received.into_std()),
        }
    }
}

impl Drop for ProduceInFlight<'_> {
    fn drop(&mut self) {
        let now = Instant::now().into_std();
        let mut meters = self.requests.0.lock();
        meters.history.on_response(now);
        meters.window.on_response(now);
    }
}
