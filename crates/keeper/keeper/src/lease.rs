//! How long a member may keep a client without the leader's confirmation.
//!
//! The leader expires a session one timeout after it was last told of it. A member that has lost the leader cannot see that, so it disconnects
//! the client earlier. Otherwise the client would still rely on its ephemeral nodes, such as a lock, when another client has them.

use crate::mutant::{MachineMutant, mutant_is};

/// The lease of one client connection. Its times are those of the member's steady clock.
///
/// It ends two thirds of the session timeout after the last confirmed report. Some clients are silent for that long between their pings, so it
/// lasts until a third of the timeout after the first unconfirmed contact, if that is later. It never lasts longer than the timeout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lease {
    timeout_ms: i64,
    /// When the last confirmed report was sent. The leader's timeout began no earlier.
    confirmed_ms: i64,
    last_contact_ms: i64,
    end_ms: i64,
}

impl Lease {
    /// `sent_ms` is when the request that opened or resumed the session was sent to the leader.
    pub fn new(timeout_ms: i32, sent_ms: i64) -> Lease {
        let timeout_ms = i64::from(timeout_ms);
        Lease {
            timeout_ms,
            confirmed_ms: sent_ms,
            last_contact_ms: sent_ms,
            end_ms: sent_ms + timeout_ms,
        }
    }

    /// The client has sent something, which the next report tells the leader.
    pub fn on_contact(&mut self, now_ms: i64) {
        self.last_contact_ms = now_ms;
        self.end_ms = self.end_ms.min(self.unconfirmed_end_ms().max(now_ms + self.timeout_ms / 3));
    }

    /// A leader has received a report of this session that was sent at `sent_ms`, and a majority has then confirmed that leader.
    ///
    /// A lease that has ended is not renewed, because the leader also confirms a report of an expired session.
    pub fn on_confirmed(&mut self, sent_ms: i64, now_ms: i64) {
        if self.has_ended(now_ms) || sent_ms <= self.confirmed_ms {
            return;
        }
        self.confirmed_ms = sent_ms;
        self.end_ms = if self.last_contact_ms > sent_ms {
            self.unconfirmed_end_ms()
        } else {
            sent_ms + self.timeout_ms
        };
    }

    fn unconfirmed_end_ms(&self) -> i64 {
        self.confirmed_ms + self.timeout_ms * 2 / 3
    }

    pub fn end_ms(&self) -> i64 {
        self.end_ms
    }

    /// Whether the member must disconnect the client.
    pub fn has_ended(&self, now_ms: i64) -> bool {
        now_ms >= self.end_ms && !mutant_is(MachineMutant::LeaseNeverEnds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unconfirmed_pings_do_not_prolong_a_lease_beyond_two_thirds_of_the_timeout() {
        let mut lease = Lease::new(6_000, 100);
        lease.on_contact(2_000);
        lease.on_contact(4_000);
        assert_eq!([4_099, 4_100].map(|now_ms| lease.has_ended(now_ms)), [false, true]);
    }

    #[test]
    fn a_confirmation_counts_from_the_time_that_its_report_was_sent() {
        let mut lease = Lease::new(6_000, 0);
        lease.on_contact(500);
        lease.on_contact(2_500);
        lease.on_confirmed(1_000, 3_900);
        assert_eq!(lease.end_ms(), 5_000);
        lease.on_confirmed(600, 3_950);
        assert_eq!(lease.end_ms(), 5_000);
    }

    #[test]
    fn a_client_that_pings_rarely_keeps_its_lease_until_the_timeout() {
        let mut lease = Lease::new(6_000, 0);
        for ping_ms in [4_000, 8_000, 12_000] {
            lease.on_contact(ping_ms);
            lease.on_confirmed(ping_ms + 500, ping_ms + 600);
        }
        assert_eq!(lease.end_ms(), 18_500);
        lease.on_contact(18_400);
        assert_eq!(lease.end_ms(), 18_500);
    }

    #[test]
    fn a_late_confirmation_does_not_renew_a_lease() {
        let mut lease = Lease::new(6_000, 0);
        lease.on_contact(1_000);
        lease.on_confirmed(3_900, 4_000);
        assert!(lease.has_ended(4_000));
    }
}
