//! SCRAM on the metrics port, for clients that must not send their password because the port has no TLS. A login takes two requests.

use std::collections::VecDeque;

use dohle_auth::scram::HttpMessage;
use dohle_auth::{Exchange, Mechanism, Step, Users};
use parking_lot::Mutex;
use uuid::Uuid;

use crate::limits::HTTP_SCRAM_SESSIONS_MAX;

/// The exchanges that wait for their second request, by session. The oldest gives way to a new one.
#[derive(Default)]
pub(super) struct ScramLogins(Mutex<VecDeque<(String, Exchange)>>);

pub(super) enum ScramStep {
    Challenge(HttpMessage),
    /// The name of the user.
    Authenticated(String),
}

impl ScramLogins {
    /// The error is for the log. A session is used only once, so a recorded request cannot be replayed.
    pub(super) fn take(&self, message: &HttpMessage, users: &dyn Users) -> Result<ScramStep, String> {
        let random = || format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
        let mut exchange = match &message.session {
            None => Exchange::begin(Mechanism::Scram(message.mechanism), &random()),
            Some(session) => self.remove(session).ok_or("its SCRAM session is unknown, or has been used")?,
        };
        match exchange.take(&message.data, users).map_err(|refused| refused.to_string())? {
            Step::Proved { user, .. } => Ok(ScramStep::Authenticated(user)),
            Step::Challenge(data) => {
                let (mechanism, session) = (message.mechanism, random());
                let mut waiting = self.0.lock();
                waiting.push_front((session.clone(), exchange));
                waiting.truncate(HTTP_SCRAM_SESSIONS_MAX);
                let session = Some(session);
                Ok(ScramStep::Challenge(HttpMessage { mechanism, session, data }))
            }
        }
    }

    fn remove(&self, session: &str) -> Option<Exchange> {
        let mut waiting = self.0.lock();
        let index = waiting.iter().position(|(other, _)| other == session)?;
        waiting.remove(index).map(|(_, exchange)| exchange)
    }
}
