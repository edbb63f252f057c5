//! The state of each record from the start offset on, as ranges of records with equal state.

use std::sync::Arc;

use dohle_protocol::id::Offset;

use crate::mutant::{Mutant, mutant_is};
use crate::partition::DeadLetterCause;
use crate::stored::DeliveryState;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Lock {
    pub(crate) member: Arc<str>,
    pub(crate) expires_ms: i64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum State {
    Available,
    /// Available once the redelivery back-off has passed.
    Delayed {
        until_ms: i64,
    },
    /// Available once the earlier records with its key are settled.
    Blocked,
    Acquired(Lock),
    Archiving(DeadLetterCause),
    Acknowledged,
    Archived,
}

/// Whether the share coordinator has a range's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Durability {
    Durable,
    Unwritten,
    Writing,
}

#[derive(Debug, Clone)]
pub(crate) struct Range {
    pub(crate) first: Offset,
    /// The offset after the last one.
    pub(crate) end: Offset,
    pub(crate) state: State,
    pub(crate) delivery_count: i16,
    /// How many records were delivered together with these the first time.
    pub(crate) cohort: i64,
    pub(crate) durability: Durability,
    /// While an acknowledgement is not durable: the lock that is restored if its write fails.
    pub(crate) rollback: Option<Lock>,
}

impl Range {
    pub(crate) fn undelivered(first: Offset, end: Offset) -> Range {
        Range {
            first,
            end,
            state: State::Available,
            delivery_count: 0,
            cohort: 0,
            durability: Durability::Durable,
            rollback: None,
        }
    }

    pub(crate) fn len(&self) -> i64 {
        self.end - self.first
    }

    pub(crate) fn is_durable(&self) -> bool {
        self.durability == Durability::Durable
    }

    pub(crate) fn is_settled(&self) -> bool {
        matches!(self.state, State::Acknowledged | State::Archived)
    }

    pub(crate) fn is_acquirable(&self) -> bool {
        let is_free = self.state == State::Available || (mutant_is(Mutant::LockedTwice) && matches!(self.state, State::Acquired(_)));
        is_free && (self.is_durable() || mutant_is(Mutant::UnwrittenAcquired))
    }

    pub(crate) fn stored_state(&self) -> DeliveryState {
        match self.state {
            State::Available | State::Delayed { .. } | State::Blocked | State::Acquired(_) => DeliveryState::Available,
            State::Archiving(_) if mutant_is(Mutant::ArchivedBeforeDeadLetter) => DeliveryState::Archived,
            State::Archiving(_) => DeliveryState::Archiving,
            State::Acknowledged => DeliveryState::Acknowledged,
            State::Archived => DeliveryState::Archived,
        }
    }

    /// Changes the state in a way that has to be written.
    pub(crate) fn change(&mut self, state: State) {
        self.state = state;
        self.durability = Durability::Unwritten;
    }

    /// Absorbs the following range if nothing that matters distinguishes them. Settled records merge whatever their history, which is why
    /// one held record costs two ranges however many records pass it.
    fn absorb(&mut self, next: &Range) -> bool {
        if self.durability != next.durability || self.rollback != next.rollback {
            return false;
        }
        if self.is_settled() && next.is_settled() && self.rollback.is_none() {
            self.delivery_count = self.delivery_count.max(next.delivery_count);
            if next.state == State::Archived {
                self.state = State::Archived;
            }
        } else if (&self.state, self.delivery_count, self.cohort) != (&next.state, next.delivery_count, next.cohort) {
            return false;
        }
        self.end = next.end;
        true
    }
}

/// Consecutive records that can be acquired now.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Available {
    pub(crate) first: Offset,
    pub(crate) end: Offset,
    pub(crate) delivery_count: i16,
    pub(crate) cohort: i64,
}

/// Totals over all ranges, recomputed by every edit.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Totals {
    pub(crate) acquired: i64,
    pub(crate) delayed: i64,
    pub(crate) archiving: i64,
    pub(crate) has_unwritten: bool,
    /// When the next lock expires or the next delay ends.
    pub(crate) deadline_ms: Option<i64>,
}

/// Ranges without gaps from the start offset to the end offset. The records beyond have never been delivered.
#[derive(Debug)]
pub(crate) struct Ranges {
    start: Offset,
    list: Vec<Range>,
    /// Empty between edits; kept for its capacity.
    spare: Vec<Range>,
    totals: Totals,
}

impl Ranges {
    pub(crate) fn new(start: Offset) -> Ranges {
        Ranges {
            start,
            list: Vec::new(),
            spare: Vec::new(),
            totals: Totals::default(),
        }
    }

    pub(crate) fn start(&self) -> Offset {
        self.start
    }

    pub(crate) fn end(&self) -> Offset {
        self.list.last().map_or(self.start, |last| last.end)
    }

    pub(crate) fn all(&self) -> &[Range] {
        &self.list
    }

    pub(crate) fn totals(&self) -> &Totals {
        &self.totals
    }

    /// The ranges that hold offsets from `first` up to, not including, `end`.
    pub(crate) fn overlapping(&self, first: Offset, end: Offset) -> impl Iterator<Item = &Range> {
        let from = self.list.partition_point(|range| range.end <= first);
        self.list[from..].iter().take_while(move |range| range.first < end)
    }

    /// What can be acquired between the offsets, including the records beyond the end offset.
    pub(crate) fn available(&self, first: Offset, end: Offset) -> impl Iterator<Item = Available> {
        let known = self.overlapping(first, end).filter(|range| range.is_acquirable());
        let known = known.map(|range| (range.first, range.end, range.delivery_count, range.cohort));
        let clipped = known
            .chain([(self.end(), end, 0, 0)])
            .map(move |(from, to, delivery_count, cohort)| Available {
                first: from.max(first),
                end: to.min(end),
                delivery_count,
                cohort,
            });
        clipped.filter(|available| available.first < available.end)
    }

    /// Adds undelivered records up to `end`.
    pub(crate) fn extend_to(&mut self, end: Offset) {
        let first = self.end();
        if first < end {
            push(&mut self.list, Range::undelivered(first, end));
        }
    }

    /// Applies `change` to the records of each `(first, end, value)`. These must be ascending and must not overlap. Takes linear time.
    pub(crate) fn edit<T>(&mut self, parts: impl IntoIterator<Item = (Offset, Offset, T)>, mut change: impl FnMut(&mut Range, &T)) {
        let mut parts = parts.into_iter().filter(|(first, end, _)| first < end).peekable();
        let mut old = std::mem::replace(&mut self.list, std::mem::take(&mut self.spare));
        for mut rest in old.drain(..) {
            loop {
                while parts.next_if(|(_, end, _)| *end <= rest.first).is_some() {}
                let (cut, value) = match parts.peek() {
                    Some((first, end, value)) if *first <= rest.first => (*end, Some(value)),
                    Some((first, ..)) => (*first, None),
                    None => (rest.end, None),
                };
                let tail = (cut < rest.end).then(|| Range {
                    first: cut,
                    ..rest.clone()
                });
                rest.end = rest.end.min(cut);
                if let Some(value) = value {
                    change(&mut rest, value);
                }
                push(&mut self.list, rest);
                let Some(tail) = tail else { break };
                rest = tail;
            }
        }
        self.spare = old;
        self.advance_start();
        self.totals = totals_of(&self.list);
    }

    pub(crate) fn edit_all(&mut self, mut change: impl FnMut(&mut Range)) {
        self.edit([(self.start, self.end(), ())], |range, ()| change(range));
    }

    fn advance_start(&mut self) {
        // Durable settled neighbours have merged, so there is one such range at most.
        if self.list.first().is_some_and(|first| first.is_settled() && first.is_durable()) {
            self.start = self.list.remove(0).end;
        }
    }
}

fn push(list: &mut Vec<Range>, range: Range) {
    if !list.last_mut().is_some_and(|last| last.absorb(&range)) {
        list.push(range);
    }
}

fn totals_of(list: &[Range]) -> Totals {
    let mut totals = Totals::default();
    for range in list {
        totals.has_unwritten |= range.durability == Durability::Unwritten;
        let (count, deadline_ms) = match &range.state {
            State::Acquired(lock) => (&mut totals.acquired, Some(lock.expires_ms)),
            State::Delayed { until_ms } => (&mut totals.delayed, Some(*until_ms)),
            State::Archiving(_) => (&mut totals.archiving, None),
            State::Available | State::Blocked | State::Acknowledged | State::Archived => continue,
        };
        *count += range.len();
        totals.deadline_ms = totals.deadline_ms.into_iter().chain(deadline_ms).min();
    }
    totals
}
