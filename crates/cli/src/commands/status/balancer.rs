//! Renders the balancer's part of the status report.

use dohle_protocol::messages::balancer::{BalancerResponse, MoveDescription};
use indicatif::HumanBytes;
use serde_json::{Value, json};

use crate::listing::known;
use crate::output::plain;
use crate::time_text::span_text;

fn size(bytes: i64) -> HumanBytes {
    HumanBytes(bytes.unsigned_abs())
}

pub(super) fn to_lines(state: &BalancerResponse) -> Vec<String> {
    let asked = if state.is_rebalancing { ", rebalancing on request" } else { "" };
    let work = match (state.moves.len(), state.queued_moves) {
        (0, 0) => "no moves".to_owned(),
        (running, queued) => {
            let (rate, bytes) = (size(state.bytes_per_second), size(state.queued_bytes));
            format!("moves: {running} running at up to {rate}/s per broker, {queued} queued with {bytes}")
        }
    };
    let mut details = Vec::new();
    for broker in &state.marked_brokers {
        details.extend(
            broker
                .is_draining
                .then(|| format!("Broker {} is draining; replicas left: {}.", broker.id, broker.replicas)),
        );
        details.extend(broker.in_maintenance.then(|| format!("Broker {} is in maintenance.", broker.id)));
    }
    details.extend(state.problems.iter().map(|problem| &problem.message).chain(&state.waiting).cloned());
    details.extend(state.moves.iter().map(move_line));
    let headline = format!("Balancer: {}{asked}; {work}", plain(&state.mode));
    [headline]
        .into_iter()
        .chain(details.iter().map(|line| format!("  {}", plain(line))))
        .collect()
}

fn move_line(it: &MoveDescription) -> String {
    let to = if it.from == it.to {
        "another directory".to_owned()
    } else {
        it.to.to_string()
    };
    let copied = known(it.bytes).map_or("size unknown".to_owned(), |bytes| {
        format!("{} of {}", size(it.copied_bytes), size(bytes))
    });
    let outlook = match (&it.blocked_by, known(it.remaining_ms)) {
        (Some(blocker), _) => format!("waits because {blocker}"),
        (None, Some(ms)) => format!("about {} left", span_text(ms)),
        (None, None) => "no estimate yet".to_owned(),
    };
    format!(
        "{}-{} from broker {} to {to} ({}): {copied}, {outlook}",
        it.topic, it.partition, it.from, it.reason
    )
}

pub(super) fn to_json(state: &BalancerResponse) -> Value {
    let moves = state.moves.iter().map(|it| {
        json!({
            "topic": it.topic,
            "partition": it.partition,
            "reason": it.reason,
            "from": it.from,
            "to": it.to,
            "bytes": known(it.bytes),
            "copied_bytes": it.copied_bytes,
            "remaining_ms": known(it.remaining_ms),
            "blocked_by": it.blocked_by,
        })
    });
    let marked = || state.marked_brokers.iter();
    json!({
        "mode": state.mode,
        "rebalancing": state.is_rebalancing,
        "bytes_per_second": state.bytes_per_second,
        "draining": Value::from_iter(marked().filter(|broker| broker.is_draining).map(|broker| broker.id)),
        "maintenance": Value::from_iter(marked().filter(|broker| broker.in_maintenance).map(|broker| broker.id)),
        "moves": Value::from_iter(moves),
        "queued_moves": state.queued_moves,
        "queued_bytes": state.queued_bytes,
        "waiting": state.waiting,
        "problems": Value::from_iter(state.problems.iter().map(|problem| &*problem.message)),
    })
}
