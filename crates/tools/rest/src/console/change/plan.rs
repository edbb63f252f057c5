//! What a change would do and cost, and the result of its write.

use std::collections::BTreeMap;

use dohle_client::producer::ProduceError;
use dohle_client::{ClientError, TopicPartition};
use dohle_diagnosis::reset_plan::ResetError;
use dohle_protocol::ErrorCode;
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde_json::{Value, json};

use crate::error::RestError;

/// An amount for each thing that a change puts at stake. A name that is missing has the amount 0.
///
/// An amount that grows by itself, like the size of a topic that is written to, would make every preview outdated. It counts as 0 or 1.
pub(super) type Costs = BTreeMap<String, i64>;

/// It does nothing until it is polled.
pub(super) type Write = BoxFuture<'static, Result<Applied, Failure>>;

pub(super) struct Plan {
    pub(super) preview: Preview,
    pub(super) write: Write,
}

/// A text in here is a string, a number, a list of texts, or an object with one of the members `time_ms`, `duration_ms`, `about_ms`
/// and `bytes`. The page formats it, because only the browser knows the user's time zone.
#[derive(Default, Serialize)]
pub(super) struct Preview {
    /// Pairs of a tone and a text.
    notes: Vec<(&'static str, Value)>,
    tables: Vec<Value>,
    costs: Costs,
    /// The label of a box that the user must tick.
    pub(super) consent: Option<&'static str>,
    /// Members that the page adds to the change when it confirms, so that exactly these values are written.
    pub(super) pinned: Value,
    /// What must happen before the write can start. The page asks again until it has.
    pub(super) waits_for: Option<String>,
    /// For the dialog of this kind of change.
    pub(super) details: Value,
}

impl Preview {
    pub(super) fn note(&mut self, text: impl Into<Value>) {
        self.note_as("", text);
    }

    /// `tone` is `good`, `warn` or `bad`.
    pub(super) fn note_as(&mut self, tone: &'static str, text: impl Into<Value>) {
        self.notes.push((tone, text.into()));
    }

    /// A warning that is also a cost: the change is not applied unless the user has seen it.
    pub(super) fn warn(&mut self, cost: impl Into<String>, text: impl Into<Value>) {
        self.cost(cost, 1);
        self.note_as("warn", text);
    }

    pub(super) fn cost(&mut self, name: impl Into<String>, amount: i64) {
        if amount > 0 {
            self.costs.insert(name.into(), amount);
        }
    }

    /// Each row is a list of texts.
    pub(super) fn table(&mut self, label: &str, headers: &[&str], rows: &[Value]) {
        self.tables.push(json!({"label": label, "headers": headers, "rows": rows}));
    }

    /// Shows one value before and after the change. If somebody else changes it meanwhile, the preview is outdated.
    pub(super) fn replaces(&mut self, name: &str, old: &Value, new: &Value) {
        self.cost(format!("replaces {old}"), 1);
        self.table("Values", &["Setting", "Old value", "New value"], &[json!([name, old, new])]);
    }

    pub(super) fn costs_more_than(&self, accepted: &Costs) -> bool {
        self.costs
            .iter()
            .any(|(name, amount)| *amount > accepted.get(name).copied().unwrap_or(0))
    }

    pub(super) fn then(self, write: impl Future<Output = Result<Applied, Failure>> + Send + 'static) -> Plan {
        Plan {
            preview: self,
            write: Box::pin(write),
        }
    }
}

/// A text such as "1 message".
pub(super) fn counted(number: i64, noun: &str) -> Value {
    json!([number, format!(" {noun}{}", if number == 1 { "" } else { "s" })])
}

#[derive(Debug, Clone)]
pub(super) struct Applied {
    pub(super) message: String,
    pub(super) details: Value,
}

pub(super) fn applied(message: impl Into<String>) -> Result<Applied, Failure> {
    Ok(Applied {
        message: message.into(),
        details: Value::Null,
    })
}

#[derive(Debug, Clone)]
pub(super) struct Failure {
    pub(super) error: RestError,
    pub(super) effect: Effect,
}

/// What a failed attempt has done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Effect {
    /// It has failed before its write.
    Unsent,
    Refused,
    Partial,
    /// The request may have reached the cluster.
    Unknown,
}

impl Failure {
    pub(super) fn unsent(error: RestError) -> Failure {
        Failure {
            error,
            effect: Effect::Unsent,
        }
    }

    /// For a write of several steps.
    pub(super) fn after(mut self, has_applied_some: bool) -> Failure {
        if has_applied_some {
            self.effect = Effect::Partial;
        }
        self
    }
}

/// A retriable error such as REQUEST_TIMED_OUT may come after the write, or from a repetition of it.
fn effect_of(code: ErrorCode) -> Effect {
    match code.is_retriable() || code == ErrorCode::UnknownServerError {
        true => Effect::Unknown,
        false => Effect::Refused,
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        Failure {
            effect: error.code().map_or(Effect::Unknown, effect_of),
            error: error.into(),
        }
    }
}

impl From<ProduceError> for Failure {
    fn from(error: ProduceError) -> Failure {
        let effect = match &error {
            ProduceError::Refused { code, .. } => effect_of(*code),
            ProduceError::TooLarge { .. } | ProduceError::NoSuchPartition { .. } | ProduceError::BufferFull { .. } => Effect::Unsent,
            _ => Effect::Unknown,
        };
        Failure {
            effect,
            error: error.into(),
        }
    }
}

impl From<ResetError> for RestError {
    fn from(error: ResetError) -> RestError {
        match error {
            ResetError::Request(error) | ResetError::Listing(_, error) => error.into(),
            ResetError::NotCommitted(_) => RestError::unprocessable(error.to_string()),
        }
    }
}

/// Fails with the first partition's error, if there is one.
pub(super) fn in_all_partitions<T>(results: BTreeMap<TopicPartition, Result<T, ClientError>>) -> Result<(), Failure> {
    let has_applied_some = results.values().any(Result::is_ok);
    match results.into_values().find_map(Result::err) {
        Some(error) => Err(Failure::from(error).after(has_applied_some)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_may_cost_less_than_was_accepted_but_not_more_or_something_else() {
        let mut preview = Preview::default();
        preview.cost("skips", 5);
        preview.cost("repeats", 0);
        let accepted = |name: &str, amount: i64| Costs::from([(name.to_owned(), amount)]);
        assert!(!preview.costs_more_than(&accepted("skips", 5)) && !preview.costs_more_than(&accepted("skips", 6)));
        assert!(preview.costs_more_than(&accepted("skips", 4)) && preview.costs_more_than(&accepted("repeats", 9)));
    }

    #[test]
    fn only_a_final_refusal_proves_that_a_write_had_no_effect() {
        let refused = |code: ErrorCode| ClientError::refused(code.code(), None);
        let lost = ClientError::Disconnected {
            address: "a:1".to_owned(),
            reason: "reset".to_owned(),
        };
        assert_eq!(Failure::from(refused(ErrorCode::TopicAuthorizationFailed)).effect, Effect::Refused);
        assert_eq!(Failure::from(refused(ErrorCode::RequestTimedOut)).effect, Effect::Unknown);
        assert_eq!(Failure::from(lost).effect, Effect::Unknown);
        let results = [(0, Ok(())), (1, Err(refused(ErrorCode::PolicyViolation)))];
        let results = results.map(|(index, result)| (TopicPartition::new("t", index), result));
        assert_eq!(in_all_partitions(BTreeMap::from(results)).unwrap_err().effect, Effect::Partial);
    }
}
