//! Checks the remedies that concern a group, its consumers, or the transaction that it waits for.

use dohle_client::TopicPartition;
use dohle_client::admin::any_groups::GroupType;
use dohle_protocol::group_observations::GroupProblem;
use dohle_text::duration::span_text;
use dohle_text::shell::quoted;

use super::{Case, Outcome, SERVER, Step, Target};
use crate::Subject;
use crate::group_state::total_lag;
use crate::limits::LAG_SKEW_PERCENT;
use crate::poison::{suspects, why_only_near};
use crate::snapshot::Group;

/// The offsets around a stalled group's that are worth a look. A poll of Java's consumer returns up to 500 records.
const SHOWN_BEFORE: i64 = 5;
const SHOWN_AFTER: i64 = 500;

/// The coordinator's report from which the case was made.
pub(super) fn problem(case: Case<'_>) -> Option<&GroupProblem> {
    let mut problems = case.snapshot.observations.values().flat_map(|observed| &observed.group_problems);
    problems.find(|it| it.kind == case.finding.kind.name && it.group == case.finding.named[0].what && it.topic.as_deref() == case.topic())
}

/// The beginning of a command about the group, with the tool for its type.
fn command(group: &Group, action: &str) -> String {
    let tool = match group.group_type {
        GroupType::Share => "share-groups",
        GroupType::Streams => "streams-groups",
        _ => "consumer-groups",
    };
    format!("dohle {tool} {{server}} {action} --group={}", quoted(&group.id))
}

/// Offsets can be reset only while a group has no members, and those of a share group not to a chosen offset.
fn reset(group: &Group, tp: &TopicPartition, text: &str, to: &str) -> Option<Step> {
    let flag = match group.group_type {
        GroupType::Share => return None,
        GroupType::Streams => "--input-topic",
        _ => "--topic",
    };
    let first = if group.members == Some(0) {
        ""
    } else {
        ", after you have stopped the group's consumers"
    };
    let (reset, scope) = (command(group, "--reset-offsets"), quoted(&format!("{}:{}", tp.topic, tp.partition)));
    Some(Step::command(
        format!("{text}{first}"),
        format!("{reset} {flag}={scope} {to} --execute"),
    ))
}

pub(super) fn start_consumers(case: Case<'_>) -> Option<Outcome> {
    let group = case.group()?;
    let shares_topic = |other: &Group| other.positions.keys().any(|tp| group.positions.contains_key(tp));
    let mut running = case.snapshot.groups.iter().filter(|other| other.members > Some(0));
    if let Some(other) = running.find(|other| group.has_had_members && shares_topic(other)) {
        let text = format!(
            "check whether the application now runs as group {}, and has skipped these records. Only if it does not, start their \
             consumers, unless they run on a schedule",
            other.id
        );
        return Some(Outcome::Advised(Step::command(text, command(group, "--describe"))));
    }
    let text = match group.has_had_members {
        true => "start their consumers, unless they run on a schedule",
        false => "check whether the application runs; it assigns its partitions itself, so the group never has members",
    };
    Some(Outcome::Advised(Step::command(text, command(group, "--describe"))))
}

pub(super) fn recover_missed(case: Case<'_>) -> Option<Outcome> {
    Some(Outcome::Advised(Step::text(match case.has_only_skipped() {
        true => {
            "set auto.offset.reset=earliest in the consumers. To get the skipped records, read them from the log before retention \
             deletes them; a reset of the group would also repeat all later ones"
        }
        false => "send the records again, if their source still has them",
    })))
}

pub(super) fn speed_up_consumers(case: Case<'_>) -> Option<Outcome> {
    Some(match case.group().and_then(|group| case.snapshot.quota_of(&group.id)) {
        Some(quota) => Outcome::Withheld(format!("faster or more consumers, because the quota {quota} throttles the group")),
        None => Outcome::Advised(Step::text("make the consumers faster")),
    })
}

/// The one of several partitions that has nearly all of the group's lag, and its share in percent. A share group can spread even that.
fn skewed_partition(case: Case<'_>) -> Option<(TopicPartition, i64)> {
    let lags = case
        .snapshot
        .lags(case.group().filter(|group| group.group_type != GroupType::Share)?);
    let worst = lags.iter().max_by_key(|it| it.records)?;
    let percent = worst.records?.saturating_mul(100) / total_lag(&lags)?.max(1);
    let has_others = case.snapshot.metadata.topics.get(&*worst.partition.topic)?.partitions.len() > 1;
    (has_others && percent >= LAG_SKEW_PERCENT).then(|| (worst.partition.clone(), percent))
}

pub(super) fn check_keys(case: Case<'_>) -> Option<Outcome> {
    let (tp, _) = skewed_partition(case)?;
    let text = format!("see whether {tp} gets most of the writes, as it does if many records have the same key, such as an empty one");
    Some(Outcome::Advised(Step::command(
        text,
        Subject::Topic(tp.topic.to_string()).command(SERVER),
    )))
}

pub(super) fn add_consumers(case: Case<'_>) -> Option<Outcome> {
    let (group, topic) = (case.group()?, case.topic()?);
    if case.snapshot.quota_of(&group.id).is_some() {
        return None;
    }
    if let Some((tp, percent)) = skewed_partition(case) {
        let reason = format!("adding consumers, because {percent}% of the lag is in {tp}, which only one member can read");
        return Some(Outcome::Withheld(reason));
    }
    let partitions = case.snapshot.metadata.topics.get(topic)?.partitions.len();
    Some(match group.members? {
        _ if group.group_type == GroupType::Share => Outcome::Advised(Step::text("or add consumers")),
        members if members < partitions => Outcome::Advised(Step::text(format!(
            "or add consumers, up to one for each of the {partitions} partitions"
        ))),
        _ => Outcome::Withheld(format!(
            "adding consumers, because the group already has one for each partition of {topic}"
        )),
    })
}

/// The partition in which the group has most likely stopped, and its committed offset there, if a record follows that offset.
fn stall(case: Case<'_>) -> Option<(&Group, TopicPartition, i64)> {
    let group = case.group()?;
    let suspect = suspects(case.snapshot).find(|it| it.group == group.id)?;
    let tp = TopicPartition::new(suspect.topic.as_deref()?, suspect.partition);
    let offset = group.positions.get(&tp)?.offset;
    (0..*case.snapshot.ends.get(&tp)?).contains(&offset).then_some((group, tp, offset))
}

fn record(group: &Group, tp: &TopicPartition) -> Target {
    Target::Record {
        group: group.id.clone(),
        topic: tp.topic.to_string(),
        partition: tp.partition,
    }
}

pub(super) fn show_record(case: Case<'_>) -> Option<Outcome> {
    let (group, tp, offset) = stall(case)?;
    let (from, until) = (offset.saturating_sub(SHOWN_BEFORE).max(0), offset.saturating_add(SHOWN_AFTER));
    let command = format!(
        "dohle consume {{server}} --partition {} --from {from} --until {until} --format jsonl -- {}",
        tp.partition,
        quoted(&tp.topic)
    );
    let text = format!(
        "read the records around offset {offset} of {tp}. Any of them may be the cause: {}",
        why_only_near(group.group_type)
    );
    Some(Outcome::Advised(Step::command(text, command).on(record(group, &tp))))
}

/// The command has no offset, because a guess would skip a healthy record.
pub(super) fn skip_record(case: Case<'_>) -> Option<Outcome> {
    let (group, tp, offset) = stall(case)?;
    let text = format!(
        "if the cause lies before offset {offset}, the consumers pass it when they next start. If it is a later record that can be left \
         out, move the group to the offset after it, which also skips those in between"
    );
    reset(group, &tp, &text, "--to-offset OFFSET").map(Outcome::Advised)
}

pub(super) fn reset_to_end(case: Case<'_>) -> Option<Outcome> {
    let group = case.group()?;
    let mut positions = group.positions.iter();
    let (tp, end) = positions.find_map(|(tp, position)| Some((tp, *case.snapshot.ends.get(tp).filter(|end| **end < position.offset)?)))?;
    // The snapshot does not show where the log was cut, so the records before the end may be ones that the group has not read.
    let text = "if records were written after the loss, reset the group with --to-datetime and the time of the loss, so that it skips \
                none. Only if none were, move it to the present end";
    let step = reset(group, tp, text, &format!("--to-offset {end}"))?;
    Some(Outcome::Advised(step.on(Target::Group(group.id.clone()))))
}

pub(super) fn delete(case: Case<'_>) -> Option<Outcome> {
    let group = case
        .group()
        .filter(|group| group.members == Some(0) && !case.snapshot.is_self_assigned(group))?;
    let step = Step::command("if the group is no longer used, delete it", command(group, "--delete"));
    Some(Outcome::Advised(step.on(Target::Group(group.id.clone()))))
}

pub(super) fn abort_transaction(case: Case<'_>) -> Option<Outcome> {
    let blocking = problem(case).map(|problem| problem.producer_id);
    let found = case.snapshot.transactions.iter().find(|(id, transaction)| match blocking {
        Some(producer_id) => transaction.producer_id == producer_id,
        None => *id == case.finding.named[0].what,
    });
    let group = case
        .group()
        .filter(|group| blocking.is_none() && case.snapshot.has_pending_offsets(&group.id));
    let found = group.map_or(found, |group| case.snapshot.transaction_with_offsets(&group.id));
    if group.is_some() && found.is_none() {
        let command = "dohle transactions {server} list --duration-filter 20000";
        return Some(Outcome::Advised(Step::command("to find the transaction", command)));
    }
    let Some((id, transaction)) = found else {
        let command = format!("dohle transactions {{server}} find-hanging --topic={}", quoted(case.topic()?));
        return Some(Outcome::Advised(Step::command(
            "to see whether its coordinator has lost it",
            command,
        )));
    };
    if transaction.state != "Ongoing" {
        let reason = "its outcome is decided, and waits only until all its partitions can be written";
        return Some(Outcome::Withheld(format!("aborting the transaction of {id}, because {reason}")));
    }
    let left_ms = i64::from(transaction.timeout_ms) - case.snapshot.open_ms(transaction);
    let timeout = match left_ms {
        1_000.. => format!(" before it times out in {}", span_text(left_ms / 1000 * 1000)),
        _ => String::new(),
    };
    let text = format!("only if the producer is gone for good, abort its transaction{timeout}, which discards its records");
    let command = format!("dohle transactions {{server}} force-terminate --transactional-id={}", quoted(id));
    Some(Outcome::Advised(Step::command(text, command).on(Target::Transaction(id.clone()))))
}
