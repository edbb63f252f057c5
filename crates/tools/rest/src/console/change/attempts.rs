//! The latest attempts to apply a change. One lock decides whether an attempt is cancelled or starts its write, so it is never both.

use std::collections::VecDeque;

use parking_lot::Mutex;
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use super::plan::{Applied, Effect, Failure};
use crate::limits::CONSOLE_ATTEMPTS_MAX;

/// The user's id, and the id that the page has chosen.
pub(super) type Key = (String, String);

#[derive(Debug, Clone)]
pub(super) enum Outcome {
    Applied(Applied),
    Failed(Failure),
    /// It would cost more than the user has accepted. This is its new preview.
    Outdated(Value),
    /// The reason why its write cannot start yet.
    Waiting(String),
    Cancelled,
    /// It is too late to cancel it, and too early for its result.
    Running,
    /// This process has no record of it. It may have reached another node, or this one before a restart.
    Unseen,
}

enum State {
    Planning(CancellationToken),
    Writing,
    Finished(Outcome),
    /// It was cancelled before its request arrived.
    Barred,
}

/// The oldest first.
#[derive(Default)]
pub(crate) struct Attempts(Mutex<VecDeque<(Key, State)>>);

impl Attempts {
    /// Returns the token that a cancellation sets, or the outcome of an attempt that is already known.
    pub(super) fn begin(&self, key: &Key) -> Result<CancellationToken, Outcome> {
        let mut all = self.0.lock();
        match state_of(&mut all, key) {
            Some(State::Planning(_) | State::Writing) => Err(Outcome::Running),
            Some(State::Finished(outcome)) => Err(outcome.clone()),
            Some(State::Barred) => Err(Outcome::Cancelled),
            None => {
                let cancelled = CancellationToken::new();
                add(&mut all, key, State::Planning(cancelled.clone()));
                Ok(cancelled)
            }
        }
    }

    /// Returns false if the attempt was cancelled.
    pub(super) fn start_writing(&self, key: &Key) -> bool {
        let mut all = self.0.lock();
        let Some(state) = state_of(&mut all, key).filter(|state| matches!(state, State::Planning(_))) else {
            return false;
        };
        *state = State::Writing;
        true
    }

    pub(super) fn finish(&self, key: &Key, outcome: &Outcome) {
        let mut all = self.0.lock();
        let retained = match outcome {
            // A page that waits asks several times a second, which would push out the results of writes.
            Outcome::Waiting(_) => return all.retain(|(other, _)| other != key),
            // A preview may be large, and a failure before the write changes nothing either.
            Outcome::Outdated(_)
            | Outcome::Failed(Failure {
                effect: Effect::Unsent, ..
            }) => Outcome::Cancelled,
            _ => outcome.clone(),
        };
        if let Some(state) = state_of(&mut all, key) {
            *state = State::Finished(retained);
        }
    }

    pub(super) fn cancel(&self, key: &Key) -> Outcome {
        let mut all = self.0.lock();
        let Some(state) = state_of(&mut all, key) else {
            add(&mut all, key, State::Barred);
            return Outcome::Unseen;
        };
        match state {
            State::Planning(cancelled) => cancelled.cancel(),
            State::Writing => return Outcome::Running,
            State::Finished(outcome) => return outcome.clone(),
            State::Barred => return Outcome::Unseen,
        }
        *state = State::Finished(Outcome::Cancelled);
        Outcome::Cancelled
    }
}

fn state_of<'a>(all: &'a mut VecDeque<(Key, State)>, key: &Key) -> Option<&'a mut State> {
    all.iter_mut().rev().find(|(other, _)| other == key).map(|(_, state)| state)
}

fn add(all: &mut VecDeque<(Key, State)>, key: &Key, state: State) {
    if all.len() == CONSOLE_ATTEMPTS_MAX {
        all.pop_front();
    }
    all.push_back((key.clone(), state));
}

#[cfg(test)]
mod tests {
    use super::super::plan::applied;
    use super::*;

    fn key(user: &str) -> Key {
        (user.to_owned(), "1".to_owned())
    }

    #[test]
    fn a_cancelled_attempt_never_writes() {
        let attempts = Attempts::default();
        let cancelled = attempts.begin(&key("a")).unwrap();
        assert!(matches!(attempts.cancel(&key("a")), Outcome::Cancelled));
        assert!(cancelled.is_cancelled() && !attempts.start_writing(&key("a")));
    }

    #[test]
    fn a_cancellation_that_overtakes_its_request_stops_it_but_promises_nothing() {
        let attempts = Attempts::default();
        for _ in 0..2 {
            assert!(matches!(attempts.cancel(&key("a")), Outcome::Unseen));
        }
        assert!(matches!(attempts.begin(&key("a")), Err(Outcome::Cancelled)));
        assert!(attempts.begin(&key("b")).is_ok());
    }

    #[test]
    fn a_write_is_neither_cancelled_nor_repeated() {
        let attempts = Attempts::default();
        attempts.begin(&key("a")).unwrap();
        assert!(attempts.start_writing(&key("a")));
        assert!(matches!(attempts.cancel(&key("a")), Outcome::Running));
        assert!(matches!(attempts.begin(&key("a")), Err(Outcome::Running)));
        attempts.finish(&key("a"), &Outcome::Applied(applied("Done.").unwrap()));
        assert!(matches!(attempts.cancel(&key("a")), Outcome::Applied(_)));
        assert!(matches!(attempts.begin(&key("a")), Err(Outcome::Applied(_))));
    }

    #[test]
    fn the_oldest_attempt_is_forgotten_and_then_cannot_write() {
        let attempts = Attempts::default();
        for user in 0..=CONSOLE_ATTEMPTS_MAX {
            attempts.begin(&key(&user.to_string())).unwrap();
        }
        assert!(!attempts.start_writing(&key("0")) && attempts.start_writing(&key("1")));
    }
}
