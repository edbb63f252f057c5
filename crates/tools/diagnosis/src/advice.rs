//! Turns the remedies of a finding into advice, by checking each one against the cluster.
//!
//! This is the only way by which a command, a restart or a deletion gets into a report: [`Kind::new`](crate::findings::Kind::new) rejects
//! a hint that names one. A remedy that would do harm here, or could not help, is withheld, and the report gives the reason.

mod groups;
mod nodes;
mod topics;

use dohle_protocol::client_observations::problem;
use serde_json::{Value, json};

pub(crate) use self::topics::shrink;
use crate::Subject;
use crate::findings::Finding;
use crate::snapshot::{ClusterSnapshot, Group};

/// The placeholder in a command for the flags that lead to the cluster.
pub(crate) const SERVER: &str = "{server}";

/// Something that an operator can do about a finding. It applies to the finding's first case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Remedy {
    /// Run a command that only reads.
    Inspect(&'static str),
    StartNode,
    StartVoters,
    /// Restart the node. The text says when, and what to do first.
    Restart(&'static str),
    StopBroker,
    Unregister,
    /// Give up lost records. The text says when.
    AcceptLoss(&'static str),
    Balance,
    /// Refill a healed broker that is back, or remove one that is not.
    SettleHealedBroker,
    EndMaintenance,
    ElectPreferred,
    AddReplicas,
    FreeSpace,
    ReadSetAside,
    RaiseRetention,
    StartConsumers,
    SpeedUpConsumers,
    AddConsumers,
    CheckKeys,
    RecoverMissed,
    ShowRecord,
    SkipRecord,
    ResetToEnd,
    DeleteGroup,
    AbortTransaction,
}

/// The result of checking a remedy.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Advised(Step),
    /// An operator might think of the remedy, but it would do harm or not help. The text names it, and gives the reason.
    Withheld(String),
}

/// One thing to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    text: String,
    /// A command line for a shell, with [`SERVER`] in it.
    command: Option<String>,
    target: Option<Target>,
}

/// What a step acts on, so that the console can link to it.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Target {
    /// The records around a group's offset in a partition.
    Record {
        group: String,
        topic: String,
        partition: i32,
    },
    /// The transaction with this transactional id.
    Transaction(String),
    Group(String),
}

impl Step {
    pub(crate) fn text(text: impl Into<String>) -> Step {
        Step {
            text: text.into(),
            command: None,
            target: None,
        }
    }

    pub(crate) fn command(text: impl Into<String>, command: impl Into<String>) -> Step {
        Step {
            command: Some(command.into()),
            ..Step::text(text)
        }
    }

    fn on(self, target: Target) -> Step {
        Step {
            target: Some(target),
            ..self
        }
    }

    fn command_for(&self, server: &str) -> Option<String> {
        self.command.as_ref().map(|command| replace_placeholder(command, server))
    }

    /// The step as a clause that ends with its command. `server` is the flags that lead to the cluster.
    pub(crate) fn to_text(&self, server: &str) -> String {
        match self.command_for(server) {
            Some(command) if self.text.is_empty() => command,
            Some(command) => format!("{}: {command}", self.text),
            None => self.text.clone(),
        }
    }

    pub(crate) fn to_json(&self, server: &str) -> Value {
        let target = self.target.as_ref().map(|target| match target {
            Target::Record { group, topic, partition } => json!({"type": "record", "name": group, "topic": topic, "partition": partition}),
            Target::Transaction(id) => json!({"type": "transaction", "name": id}),
            Target::Group(id) => json!({"type": "group", "name": id}),
        });
        json!({"text": self.text, "command": self.command_for(server), "target": target})
    }
}

/// Replaces the [`SERVER`] that stands outside quotes. One inside them belongs to a name that a client has chosen.
fn replace_placeholder(command: &str, server: &str) -> String {
    let is_unquoted = |at: &usize| command[..*at].replace("'\\''", "").matches('\'').count().is_multiple_of(2);
    match command.match_indices(SERVER).map(|(at, _)| at).find(is_unquoted) {
        Some(at) => format!("{}{server}{}", &command[..at], &command[at + SERVER.len()..]),
        None => command.to_owned(),
    }
}

/// The checked remedies of a finding.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Advice {
    steps: Vec<Step>,
    withheld: Vec<String>,
}

impl Advice {
    pub(crate) fn check(case: Case<'_>) -> Advice {
        let mut advice = Advice::default();
        for outcome in case.finding.kind.remedies.iter().filter_map(|remedy| remedy.check(case)) {
            match outcome {
                Outcome::Advised(step) => advice.steps.push(step),
                Outcome::Withheld(reason) => advice.withheld.push(reason),
            }
        }
        advice
    }

    pub(crate) fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// The remedies that are not advised, each with its reason.
    pub fn withheld(&self) -> &[String] {
        &self.withheld
    }
}

impl Remedy {
    /// `None` if the remedy has nothing to do with the case.
    fn check(self, case: Case<'_>) -> Option<Outcome> {
        match self {
            Remedy::Inspect(command) => Some(Outcome::Advised(Step::command("", command))),
            Remedy::StartNode => nodes::start(case),
            Remedy::StartVoters => nodes::start_voters(case),
            Remedy::Restart(text) => nodes::restart(case, text),
            Remedy::StopBroker => nodes::stop(case),
            Remedy::Unregister => nodes::unregister(case),
            Remedy::Balance => nodes::balance(case, ""),
            Remedy::SettleHealedBroker => nodes::settle_healed(case),
            Remedy::EndMaintenance => nodes::end_maintenance(case),
            Remedy::AcceptLoss(text) => topics::accept_loss(case, text),
            Remedy::ElectPreferred => topics::elect_preferred(case),
            Remedy::AddReplicas => topics::add_replicas(case),
            Remedy::FreeSpace => topics::free_space(case),
            Remedy::ReadSetAside => topics::read_set_aside(case),
            Remedy::RaiseRetention if case.has_only_skipped() => None,
            Remedy::RaiseRetention => topics::raise_retention(case),
            Remedy::StartConsumers => groups::start_consumers(case),
            Remedy::SpeedUpConsumers => groups::speed_up_consumers(case),
            Remedy::RecoverMissed => groups::recover_missed(case),
            Remedy::CheckKeys => groups::check_keys(case),
            Remedy::AddConsumers => groups::add_consumers(case),
            Remedy::ShowRecord => groups::show_record(case),
            Remedy::SkipRecord => groups::skip_record(case),
            Remedy::ResetToEnd => groups::reset_to_end(case),
            Remedy::DeleteGroup => groups::delete(case),
            Remedy::AbortTransaction => groups::abort_transaction(case),
        }
    }
}

/// The first case of a finding, in its cluster.
#[derive(Clone, Copy)]
pub(crate) struct Case<'a> {
    pub(crate) snapshot: &'a ClusterSnapshot,
    pub(crate) finding: &'a Finding,
}

impl<'a> Case<'a> {
    fn subjects(self) -> impl Iterator<Item = &'a Subject> {
        self.finding.named.iter().take(1).flat_map(|named| &named.about)
    }

    pub(crate) fn brokers(self) -> impl Iterator<Item = i32> {
        self.subjects().filter_map(|subject| match subject {
            Subject::Broker(id) => Some(*id),
            _ => None,
        })
    }

    pub(crate) fn broker(self) -> Option<i32> {
        self.brokers().next()
    }

    pub(crate) fn topic(self) -> Option<&'a str> {
        self.subjects().find_map(|subject| match subject {
            Subject::Topic(name) => Some(name.as_str()),
            _ => None,
        })
    }

    pub(crate) fn group(self) -> Option<&'a Group> {
        let is_subject = |id: &str| self.subjects().any(|subject| matches!(subject, Subject::Group(it) if it == id));
        self.snapshot.groups.iter().find(|group| is_subject(&group.id))
    }

    /// Whether the case's group has missed records only because it has skipped them.
    pub(crate) fn has_only_skipped(self) -> bool {
        groups::problem(self).is_some_and(|it| it.is_only_skipped)
    }

    /// Whether a broker reports that the case's topic gets records whose timestamps are already beyond its retention.
    pub(crate) fn has_expired_timestamps(self) -> bool {
        let mut problems = self.snapshot.observations.values().flat_map(|observed| &observed.client_problems);
        problems.any(|it| it.kind == problem::RECORDS_EXPIRED && it.topic.as_deref() == self.topic())
    }
}

#[cfg(test)]
mod tests;
