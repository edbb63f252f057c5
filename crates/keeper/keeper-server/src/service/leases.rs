//! Reports active sessions to the leader, and disconnects the clients whose [`Lease`] it has not renewed.

use std::time::Duration;

use dohle_keeper::{Lease, SessionId};

use super::Service;
use crate::client::Client;
use crate::leader_request::{LeaderRequest, LeaderResponse};

impl Service {
    /// Tells the leader who has been heard since the last call. Returns when a majority has confirmed that it leads.
    pub(crate) async fn report(&self) {
        let sessions = {
            let mut inner = self.lock();
            if inner.clients.values().any(Client::waits_untouched) {
                // There may be no other reason for the next report.
                self.touched.notify_one();
            }
            inner.take_touched()
        };
        loop {
            let (sent_ms, response) = self.ask_timed(LeaderRequest::Touch(&sessions)).await;
            if response != LeaderResponse::Lost {
                return self.renew_leases(&sessions, sent_ms);
            }
        }
    }

    fn renew_leases(&self, sessions: &[SessionId], sent_ms: i64) {
        let mut inner = self.lock();
        let now_ms = inner.steady_ms();
        for session in sessions {
            if let Some(lease) = inner.clients.get_mut(session).and_then(|client| client.lease.as_mut()) {
                lease.on_confirmed(sent_ms, now_ms);
            }
        }
    }

    /// Disconnects the clients whose leases have ended. Returns the time until the next one ends.
    pub(crate) fn end_leases(&self) -> Option<Duration> {
        let mut inner = self.lock();
        let now_ms = inner.steady_ms();
        let ended = inner.clients.iter().filter(|(_, client)| client.has_lost_lease(now_ms));
        let ended: Vec<SessionId> = ended.map(|(session, _)| *session).collect();
        for session in ended {
            tracing::info!(%session, "closing the connection of a session: no leader has confirmed it in time");
            inner.end(session);
        }
        let leases = inner.clients.values().filter_map(|client| client.lease.as_ref());
        let next_ms = leases.map(Lease::end_ms).min()?;
        Some(Duration::from_millis(next_ms.abs_diff(now_ms)))
    }
}
