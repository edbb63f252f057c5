//! Decides who leads a partition that has neither an ISR nor an ELR member left.
//!
//! The compared replicas had all committed records, and nothing has been committed since. Each can only have lost the end of its log, so
//! the best log has every committed record that any of them has. The election waits for all their reports, skips missing and outdated
//! logs, and needs one log without a known loss. Otherwise the partition waits for a volume, or for the operator.

use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset};
use dohle_protocol::messages::broker_heartbeat::{CUT_SHORT, EarlierEpoch, INTACT, ReplicaReport};
use dohle_replication::Condition;

use crate::mutant::{Mutant, mutant_is};

#[derive(Debug, Clone)]
pub(super) struct Replica {
    pub(super) id: BrokerId,
    pub(super) is_active: bool,
    /// See [`BrokerImage::is_redundant`](crate::image::brokers::BrokerImage::is_redundant).
    pub(super) is_redundant: bool,
    pub(super) is_last_in_sync: bool,
    /// Whether the replica had all committed records at the time of the last commit, and the metadata show no loss since.
    pub(super) was_in_sync: bool,
    /// Whether a reassignment in progress has added the replica.
    pub(super) is_move_target: bool,
    pub(super) is_sole: bool,
    /// `None` until the broker has reported.
    pub(super) log: Option<Log>,
    pub(super) earlier_epochs: Vec<EarlierEpoch>,
    /// Whether the log is older than the one with which the replica was in sync. That one may be hidden under a mounted volume.
    pub(super) is_outdated: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Log {
    last_epoch: LeaderEpoch,
    end: Offset,
    condition: Condition,
    /// Whether the log has all records below its end. It may have lost later ones.
    is_contiguous: bool,
}

/// Why an operator's unclean election is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::controller) enum Obstacle {
    /// This active broker has not reported its log yet.
    Unreported(BrokerId),
    /// This active broker cannot open its log, and no other active one has a record.
    Unreadable(BrokerId),
}

impl Log {
    pub(super) fn of(report: &ReplicaReport) -> Log {
        let condition = Condition::of(report);
        Log {
            last_epoch: LeaderEpoch(report.last_epoch),
            end: Offset(report.log_end),
            condition,
            is_contiguous: condition > Condition::Missing
                && (report.condition == INTACT || report.condition == CUT_SHORT && report.damage_end < 0),
        }
    }

    /// Whether the log has no records. One that was restarted at the committed log start offset has an offset but no epoch.
    fn is_empty(self) -> bool {
        self.end <= Offset::ZERO || self.last_epoch == LeaderEpoch::NONE
    }
}

impl Replica {
    fn condition(&self) -> Option<Condition> {
        self.log.map(|log| log.condition)
    }

    /// Whether the replica's records are out of reach, because its broker is down or cannot open the log.
    fn is_absent(&self) -> bool {
        self.condition() <= Some(Condition::Unreadable)
    }

    /// Whether the replica has the last record of `other`, and therefore all before it. An epoch has one leader, so that is the same record.
    fn continues(&self, other: Log) -> bool {
        let Some(log) = self.log.filter(|log| log.is_contiguous && !self.is_outdated) else {
            return false;
        };
        let earlier = self.earlier_epochs.iter().map(|it| (LeaderEpoch(it.epoch), Offset(it.end_offset)));
        let mut epochs = earlier.chain([(log.last_epoch, log.end)]);
        other.end == Offset::ZERO || epochs.any(|(epoch, end)| epoch == other.last_epoch && end >= other.end)
    }

    /// Whether the replica has the log with which it was in sync, so that only a power failure can have taken records from its end.
    fn is_sound(&self) -> bool {
        let has_its_end = |log: Log| match log.condition {
            Condition::Unreadable | Condition::Missing => false,
            // An empty log that does not count as missing was never synced, so a power failure may have taken its folder.
            Condition::CutShort => log.end == Offset::ZERO || self.is_sole,
            Condition::DamagedBelow(_) | Condition::Intact => true,
        };
        self.was_in_sync && !self.is_outdated && self.log.is_some_and(has_its_end)
    }
}

/// The next leader, or `None` if the partition has to wait.
pub(super) fn decide(replicas: &[Replica]) -> Option<BrokerId> {
    let is_awaited = |it: &Replica| it.is_absent() && (it.is_active || !mutant_is(Mutant::ShortLogElected));
    let lacks_log = lacks_log(replicas);
    let has_sound_log =
        replicas.iter().any(|it| it.is_sound() && !(it.is_move_target && lacks_log)) || mutant_is(Mutant::MissingLogElected);
    if replicas.iter().any(is_awaited) || !has_sound_log {
        return None;
    }
    let best = best(replicas, |replica| !replica.is_outdated)?;
    best.is_active.then_some(best.id)
}

/// Replaces `best` by a replica whose log continues its log, and so has all its records and more. After several power failures that can
/// save committed records. `None` while such a replica, or one that may turn out to be one, is absent.
pub(super) fn extend(replicas: &[Replica], best: BrokerId) -> Option<BrokerId> {
    let own = replicas.iter().find(|replica| replica.id == best)?.log?;
    let (mut longest, mut leader) = ((own.last_epoch, own.end, true), best);
    for replica in replicas.iter().filter(|it| !it.is_redundant) {
        let log = replica.log?;
        let position = (log.last_epoch, log.end, replica.is_active);
        if replica.continues(own) && position > longest && !(replica.is_move_target && lacks_log(replicas)) {
            (longest, leader) = (position, replica.id);
        }
    }
    longest.2.then_some(leader)
}

/// Whether a log that is out of sight may come back. Electing the target of a reassignment would complete that, and delete the log.
fn lacks_log(replicas: &[Replica]) -> bool {
    replicas
        .iter()
        .any(|it| it.is_outdated || it.condition() == Some(Condition::Missing))
}

/// Chooses the leader for an operator's unclean election, ignoring fenced brokers and missing logs.
pub(super) fn force(replicas: &[Replica]) -> Result<Option<BrokerId>, Obstacle> {
    let active = || replicas.iter().filter(|replica| replica.is_active);
    // A single candidate needs no comparison.
    if let Some(unreported) = active().find(|replica| replica.log.is_none())
        && active().count() > 1
    {
        return Err(Obstacle::Unreported(unreported.id));
    }
    let best = best(replicas, |replica| replica.is_active);
    let has_records = best.and_then(|best| best.log).is_some_and(|log| !log.is_empty());
    match active().find(|replica| replica.condition() == Some(Condition::Unreadable)) {
        Some(unreadable) if !has_records => Err(Obstacle::Unreadable(unreadable.id)),
        _ => Ok(best.map(|best| best.id)),
    }
}

/// The candidate with the best log that the other replicas can fetch: as in Raft, by its last record's epoch, and then by its length.
/// A replica without a log is chosen only if no log is readable.
fn best(replicas: &[Replica], is_candidate: impl Fn(&Replica) -> bool) -> Option<&Replica> {
    let reported = replicas.iter().filter(|replica| is_candidate(replica) && !replica.is_absent());
    let is_intact = |replica: &Replica| replica.condition() == Some(Condition::Intact);
    let rank = |it: &&Replica| {
        let position = it
            .log
            .filter(|log| log.condition > Condition::Missing)
            .map(|log| (log.last_epoch, log.end));
        (position, is_intact(it), it.is_active, it.is_last_in_sync)
    };
    let longest = reported.clone().max_by_key(rank)?;
    let Some(Condition::DamagedBelow(damage_end)) = longest.condition() else {
        return Some(longest);
    };
    // Followers cannot fetch past a damaged record that only `longest` had. If an in-sync replica's log ends before that record, the record
    // and all later ones were never durably committed. An empty log proves nothing, because its disk may be new.
    let intact = reported.filter(|replica| is_intact(replica) && replica.log.is_some_and(|log| log.end > Offset::ZERO));
    let has_committed_records = intact.clone().any(Replica::is_sound);
    let longest_intact = intact
        .max_by_key(rank)
        .filter(|replica| replica.log.is_some_and(|log| log.end < damage_end));
    longest_intact.filter(|_| has_committed_records).or(Some(longest))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds replicas from descriptions: the condition of the log with its end offset, and other flags. Broker 1 is the last ISR member.
    fn replicas(descriptions: &[&str]) -> Vec<Replica> {
        let mut replicas = Vec::new();
        for (id, description) in (1..).zip(descriptions) {
            let mut replica = Replica {
                id: BrokerId(id),
                is_active: true,
                is_redundant: description.contains("redundant"),
                earlier_epochs: Vec::new(),
                is_last_in_sync: id == 1,
                was_in_sync: true,
                is_move_target: description.contains("target"),
                is_sole: descriptions.len() == 1,
                log: None,
                is_outdated: false,
            };
            let last_epoch = LeaderEpoch(description.contains("later").into());
            for word in description.split(' ') {
                let (name, end) = word.split_once('=').unwrap_or((word, "0"));
                let end = Offset(end.parse().unwrap());
                let log = |condition| {
                    Some(Log {
                        last_epoch,
                        end,
                        condition,
                        is_contiguous: matches!(condition, Condition::Intact | Condition::CutShort),
                    })
                };
                match name {
                    "unreported" | "later" | "target" | "redundant" => {}
                    "after" => replica.earlier_epochs.push(EarlierEpoch {
                        end_offset: end.0,
                        ..EarlierEpoch::default()
                    }),
                    "fenced" => replica.is_active = false,
                    "lost" => replica.was_in_sync = false,
                    "outdated" => replica.is_outdated = true,
                    "unreadable" => replica.log = log(Condition::Unreadable),
                    "missing" => replica.log = log(Condition::Missing),
                    "intact" => replica.log = log(Condition::Intact),
                    "cut" => replica.log = log(Condition::CutShort),
                    "damaged-below-15" => replica.log = log(Condition::DamagedBelow(Offset(15))),
                    _ => panic!("{word}"),
                }
            }
            replicas.push(replica);
        }
        replicas
    }

    #[test]
    fn the_best_log_leads_once_all_have_reported_and_one_is_sound() {
        let table: &[(&[&str], Option<i32>)] = &[
            (&["intact=10", "intact=12", "intact=11"], Some(2)),
            (&["intact=12", "later intact=3"], Some(2)),
            (&["intact=10", "intact=10", "intact=10"], Some(1)),
            (&["cut=10", "intact=10"], Some(2)),
            (&["cut=11", "intact=10"], Some(1)),
            (&["intact=10", "fenced intact=11"], None),
            (&["intact=11", "fenced intact=11"], Some(1)),
            // Some replicas are absent.
            (&["intact=10", "unreported"], None),
            (&["intact=10", "intact=10", "fenced"], None),
            (&["intact=10", "unreadable"], None),
            // Logs are missing, outdated or cut short.
            (&["missing"], None),
            (&["missing", "missing", "lost intact=10"], None),
            (&["missing", "missing", "intact=10"], Some(3)),
            (&["missing", "intact=0"], Some(2)),
            (&["missing", "cut=10"], None),
            (&["missing", "target intact=10"], None),
            (&["target intact=10"], Some(1)),
            (&["cut=9", "cut=10"], None),
            (&["cut=10"], Some(1)),
            (&["cut=0", "cut=0"], Some(1)),
            (&["outdated intact=10"], None),
            (&["outdated later intact=30", "intact=20"], Some(2)),
            // The longest log is damaged.
            (&["damaged-below-15=20", "intact=14", "intact=5"], Some(2)),
            (&["damaged-below-15=20", "intact=15"], Some(1)),
            (&["damaged-below-15=20", "lost intact=14"], Some(1)),
        ];
        for (descriptions, expected) in table {
            assert_eq!(decide(&replicas(descriptions)), expected.map(BrokerId), "{descriptions:?}");
        }
    }

    #[test]
    fn another_replica_leads_only_with_a_log_that_continues_the_best() {
        let table: &[(&[&str], Option<i32>)] = &[
            (&["intact=10", "intact=11", "intact=12"], Some(3)),
            (&["intact=10", "intact=10"], Some(1)),
            (&["intact=10", "later intact=12"], Some(1)),
            (&["intact=0", "later intact=12"], Some(2)),
            (&["intact=10", "later intact=12 after=9"], Some(1)),
            (&["intact=10", "later intact=12 after=10"], Some(2)),
            (&["intact=10", "target intact=12"], Some(2)),
            (&["intact=10", "cut=12"], Some(2)),
            (&["intact=10", "cut=10"], Some(1)),
            (
                &["intact=10", "damaged-below-15=20", "target intact=12", "outdated intact=12"],
                Some(1),
            ),
            (&["intact=10", "fenced intact=10", "fenced redundant", "unreadable"], Some(1)),
            (&["intact=10", "fenced intact=12"], None),
            (&["intact=10", "fenced intact=12", "intact=12"], Some(3)),
            (&["intact=10", "fenced"], None),
            (&["intact=10", "unreported"], None),
        ];
        for (descriptions, expected) in table {
            assert_eq!(
                extend(&replicas(descriptions), BrokerId(1)),
                expected.map(BrokerId),
                "{descriptions:?}"
            );
        }
    }

    #[test]
    fn a_lost_end_does_not_hide_damage_within_a_log() {
        let log = |damage_end| {
            Log::of(&ReplicaReport {
                condition: CUT_SHORT,
                log_end: 12,
                damage_end,
                ..ReplicaReport::default()
            })
        };
        assert!(log(-1).is_contiguous && !log(5).is_contiguous);
    }

    #[test]
    fn an_operator_gets_the_best_log_of_an_active_replica() {
        let [one, two] = [1, 2].map(BrokerId);
        let table: &[(&[&str], _)] = &[
            (&["fenced intact=12", "intact=10"], Ok(Some(two))),
            (&["missing", "intact=0"], Ok(Some(two))),
            (&["missing", "missing"], Ok(Some(one))),
            (&["intact=10", "unreported"], Err(Obstacle::Unreported(two))),
            (&["missing", "unreadable"], Err(Obstacle::Unreadable(two))),
            (&["intact=10", "unreadable"], Ok(Some(one))),
            (&["missing", "fenced unreadable"], Ok(Some(one))),
            (&["fenced", "unreported"], Ok(None)),
        ];
        for (descriptions, expected) in table {
            assert_eq!(force(&replicas(descriptions)), *expected, "{descriptions:?}");
        }
    }
}
