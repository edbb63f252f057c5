//! A writer and an operator who changes the members, with the responses that they got.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_raft::NodeId;
use openraft::AsyncRuntime;
use parking_lot::Mutex;

use super::NODES;
use super::ledger::{Record, Roster};
use super::member::{ChangeOutcome, Member, POLL_MS};
use crate::quorum::check::Checker;
use crate::quorum::network::Life;
use crate::quorum::runtime::SimRuntime;
use crate::quorum::surroundings::{chance, sleep_ms};

/// Long enough for a leader that has lost its vote to have handed over.
const HANDED_OVER_MS: i64 = 3_000;

#[derive(Debug, Default)]
pub(super) struct Observed {
    numbers: u16,
    pub(super) committed: Vec<Record>,
    pub(super) refused: Vec<Record>,
    /// The nodes that the operator must keep, with a bit for each: those of the last change that was answered, and of all requests since.
    pub(super) needed: u8,
    /// The fewest voters in any of those.
    pub(super) voters_min: u32,
    pub(super) is_waiting: bool,
}

#[derive(Clone)]
pub(super) struct Clients {
    /// Those that run.
    pub(super) nodes: Arc<Mutex<BTreeMap<NodeId, Arc<Member>>>>,
    pub(super) observed: Arc<Mutex<Observed>>,
    pub(super) checker: Checker,
    pub(super) enough: Life,
    /// Nothing fails in this world, so no change may.
    pub(super) is_calm: bool,
}

impl Clients {
    /// The newest of those that take themselves for it.
    pub(super) fn leader(&self) -> Option<(NodeId, Arc<Member>)> {
        let nodes = self.nodes.lock();
        let leaders = nodes.iter().filter_map(|(id, node)| Some((node.term()?, *id, Arc::clone(node))));
        leaders.max_by_key(|(term, ..)| *term).map(|(_, id, node)| (id, node))
    }

    fn record(&self, roster: Option<Roster>) -> Record {
        let mut observed = self.observed.lock();
        observed.numbers += 1;
        let number = observed.numbers;
        Record { number, roster }
    }

    /// Whether it is committed.
    pub(super) async fn write(&self) -> bool {
        let Some((_, leader)) = self.leader() else { return false };
        let record = self.record(None);
        let written = SimRuntime::timeout(std::time::Duration::from_secs(1), leader.write(record)).await;
        let is_committed = matches!(written, Ok(true));
        if is_committed {
            self.observed.lock().committed.push(record);
        }
        let code = i16::from(!is_committed);
        self.checker
            .line("write", code, format_args!("{} {is_committed}", record.number), "Write");
        is_committed
    }

    pub(super) async fn keep_writing(self) {
        while self.enough.goes_on() {
            self.write().await;
            sleep_ms(chance(|random| random.between(20..=300))).await;
        }
    }

    /// One change after the other: as a script asks for them, or a person.
    pub(super) async fn operate(self) {
        let mut is_script = false;
        while self.enough.goes_on() {
            let Some((id, leader)) = self.leader() else {
                sleep_ms(POLL_MS).await;
                continue;
            };
            self.change(id, &leader).await;
            drop(leader);
            is_script = !is_script && chance(|random| random.chance(700));
            let delay_ms = chance(|random| match (is_script, self.is_calm) {
                (true, _) => random.between(0..=300),
                (false, true) => HANDED_OVER_MS,
                (false, false) => random.between(0..=HANDED_OVER_MS),
            });
            sleep_ms(delay_ms).await;
        }
    }

    async fn change(&self, id: NodeId, leader: &Member) {
        let roster = draw_roster();
        let record = self.record(Some(roster));
        {
            let mut observed = self.observed.lock();
            observed.needed |= roster.members;
            observed.voters_min = observed.voters_min.min(roster.voters.count_ones());
            observed.is_waiting = true;
        }
        let asked = roster.members();
        let shown = format!("voters {:?} of {:?} at {id}", asked.voters, asked.addresses.keys());
        self.checker.line("ask", 0, format_args!("{shown}"), "Ask");
        let outcome = leader.reconfig(record).await;
        self.checker.line("answer", outcome as i16, format_args!("{outcome:?}"), "Reconfig");
        if self.is_calm && outcome != ChangeOutcome::Done {
            self.checker
                .violated(format!("nothing has failed, and the change to {shown} is {outcome:?}"));
        }
        let mut observed = self.observed.lock();
        observed.is_waiting = false;
        match outcome {
            ChangeOutcome::Done => {
                observed.committed.push(record);
                observed.needed = roster.members;
                observed.voters_min = roster.voters.count_ones();
            }
            ChangeOutcome::Refused => observed.refused.push(record),
            ChangeOutcome::Lost => {}
        }
    }
}

/// Any voters, and now and then observers.
fn draw_roster() -> Roster {
    chance(|random| {
        let mut some = |per_mille| NODES.filter(|_| random.chance(per_mille)).fold(0, |set, id| set | 1 << id);
        let voters = std::iter::repeat_with(|| some(450))
            .find(|set| *set != 0)
            .expect("there is no end to them");
        let members = voters | some(150);
        Roster { voters, members }
    })
}
