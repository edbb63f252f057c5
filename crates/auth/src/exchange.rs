//! The server's side of a login, whatever the mechanism: tokens in, tokens out, and in the end a user or a refusal.

use crate::delegation::Delegation;
use crate::mechanism::Mechanism;
use crate::scram::{ScramCredential, ScramMechanism, ScramServer, ScramShape};
use crate::token::{Token, TokenError};
use crate::{bearer, plain};

/// What a server knows of those who may log in.
pub trait Users {
    /// For PLAIN.
    fn password(&self, user: &str) -> Option<String>;

    fn credential(&self, user: &str, mechanism: ScramMechanism) -> Option<ScramCredential>;

    /// The shapes of the credentials of this mechanism, each once and in the same order on every node.
    fn shapes(&self, mechanism: ScramMechanism) -> Vec<ScramShape>;

    /// For SCRAM with `tokenauth=true`: the delegation token with this id, or why it cannot be used.
    fn delegation(&self, _token_id: &str, _mechanism: ScramMechanism) -> Result<Delegation, &'static str> {
        Err("delegation tokens are disabled")
    }

    /// For OAUTHBEARER: what a token says, if it is good.
    fn token(&self, token: &str) -> Result<Token, TokenError>;

    /// Decides what unknown users are asked: something that strangers do not know, and that is always the same on every node. It must not
    /// come from a password, for guesses of that could be checked against the question.
    fn secret(&self) -> &[u8];
}

/// One attempt to log in.
#[derive(Debug)]
pub struct Exchange(State);

#[derive(Debug)]
enum State {
    Plain,
    Scram(Box<ScramServer>),
    Bearer,
    /// The client knows, and has to say so.
    BearerRefused(Refused),
    /// Nothing more is to come.
    Over,
}

/// What comes of a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// The client has more to say.
    Challenge(Vec<u8>),
    /// The client is this user, and is told so.
    Proved {
        user: String,
        answer: Vec<u8>,
        /// When what it has shown ends, in seconds since 1970.
        ends_s: Option<i64>,
        /// If it has used a delegation token of this user: when that expires, in milliseconds since 1970.
        delegation_expiry_ms: Option<i64>,
    },
}

/// Why somebody was not let in: for the operator, not for the client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Refused {
    /// Who it said that it was, if it came to that.
    pub user: Option<String>,
    pub reason: &'static str,
}

impl Refused {
    pub(crate) fn new(reason: &'static str) -> Refused {
        Refused { user: None, reason }
    }

    pub(crate) fn of(user: &str, reason: &'static str) -> Refused {
        let user = Some(user.to_owned());
        Refused { user, reason }
    }
}

impl Exchange {
    /// `nonce` must never be the same again, and nobody may guess it.
    pub fn begin(mechanism: Mechanism, nonce: &str) -> Exchange {
        Exchange(match mechanism {
            Mechanism::Plain => State::Plain,
            Mechanism::OAuthBearer => State::Bearer,
            Mechanism::Scram(mechanism) => State::Scram(Box::new(ScramServer::new(mechanism, nonce))),
        })
    }

    /// Takes the client's next token. After a refusal there is no other.
    pub fn take(&mut self, token: &[u8], users: &dyn Users) -> Result<Step, Refused> {
        match std::mem::replace(&mut self.0, State::Over) {
            State::Plain => {
                let user = plain::verify(token, users)?;
                Ok(Step::Proved {
                    user,
                    answer: Vec::new(),
                    ends_s: None,
                    delegation_expiry_ms: None,
                })
            }
            State::Bearer => match bearer::verify(token, users) {
                Ok(Token { user, ends_s }) => Ok(Step::Proved {
                    user,
                    answer: Vec::new(),
                    ends_s: Some(ends_s),
                    delegation_expiry_ms: None,
                }),
                Err(refused) => {
                    self.0 = State::BearerRefused(refused);
                    Ok(Step::Challenge(bearer::REFUSAL.to_vec()))
                }
            },
            State::BearerRefused(refused) => Err(refused),
            State::Scram(mut server) => {
                let step = server.take(token, users)?;
                if matches!(step, Step::Challenge(_)) {
                    self.0 = State::Scram(server);
                }
                Ok(step)
            }
            State::Over => Err(Refused::new("the login was over")),
        }
    }
}
