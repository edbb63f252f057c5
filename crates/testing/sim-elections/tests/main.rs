//! Searches the histories of the election rule. `DOHLE_SEARCH_SCALE` multiplies the number of states and samples.

use dohle_metadata::controller::METADATA_LEVEL_MIN;
use dohle_metadata::mutant::{self as controller, Mutant as Controller};
use dohle_replication::mutant::{self as replica, Mutant as Replica};
use dohle_sim_elections::Fault::*;
use dohle_sim_elections::Policy::{Commit, Os};
use dohle_sim_elections::{Fault, Finding, Policy, Scenario, Step, replay, sample, search};

const STATES: usize = 8_000;
const SAMPLES: u64 = 500;
/// More states than any of the losses below needs.
const STATES_FOR_A_LOSS: usize = 100_000;
const POWER_FAILURES: [Fault; 4] = [PowerFailure; 4];

fn three(policy: Policy, minimum: usize, faults: &[Fault]) -> Scenario {
    Scenario::new(policy, minimum).with(faults)
}

fn two(policy: Policy, minimum: usize, faults: &[Fault]) -> Scenario {
    three(policy, minimum, faults).on(2, 2).writes(1)
}

/// Asserts that no history loses a record or gets stuck, and that none needs an operator unless that is `listed`.
#[track_caller]
fn assert_findings(scenario: &Scenario, listed: &[Finding]) {
    let scale: usize = std::env::var("DOHLE_SEARCH_SCALE").map_or(1, |text| text.parse().expect("DOHLE_SEARCH_SCALE is a number"));
    let outcome = search(&scenario.clone().up_to(STATES * scale));
    println!("{scenario:?}: {outcome}");
    let sampled = sample(&scenario.clone().writes(scenario.writes * 2), 0..SAMPLES * scale as u64);
    for (finding, history) in outcome.findings.iter().chain(&sampled) {
        assert!(listed.contains(finding), "{finding:?} after {history:?} in {scenario:?}");
    }
}

#[track_caller]
fn assert_recovers(scenario: &Scenario) {
    assert_findings(scenario, &[]);
}

#[track_caller]
fn assert_loses(scenario: &Scenario) {
    let outcome = search(&scenario.clone().up_to(STATES_FOR_A_LOSS));
    println!("{scenario:?}: {outcome}");
    assert!(outcome.findings.contains_key(&Finding::Loss), "{scenario:?}: {outcome}");
}

#[test]
fn commit_survives_any_power_failures_and_late_messages() {
    assert_recovers(&three(Commit, 2, &POWER_FAILURES));
    assert_recovers(&three(Commit, 1, &POWER_FAILURES));
    assert_recovers(&three(Commit, 1, &[PowerFailure, CutOff, Lag]));
    assert_recovers(&three(Commit, 2, &POWER_FAILURES).with(&[CutOff, CutOff, Lag, LateFetch, ControllerFailover]));
}

#[test]
fn commit_survives_one_lost_or_outdated_log_too() {
    for fault in [NewDisk, Unmount, OlderCopy, Truncation] {
        assert_recovers(&three(Commit, 2, &POWER_FAILURES).with(&[fault, FailedStart]));
    }
}

#[test]
fn unsynced_replicas_survive_one_power_failure() {
    assert_recovers(&three(Os, 2, &[]).after(&[Step::Crash(2)]));
    assert_recovers(&three(Os, 1, &[CutOff, Lag]));
    assert_recovers(&three(Os, 2, &[PowerFailure, CutOff, Lag]));
    assert_recovers(&two(Os, 1, &[PowerFailure]).writes(0));
}

#[test]
fn unsynced_replicas_survive_one_lost_or_outdated_log() {
    for fault in [NewDisk, Unmount, OlderCopy, Truncation] {
        assert_recovers(&three(Os, 2, &[fault, FailedStart]));
    }
}

#[test]
fn changes_of_the_policy_or_the_minimum_lose_nothing() {
    assert_recovers(&three(Os, 2, &[PowerFailure, PolicyChange, PolicyChange, FailedStart]));
    assert_recovers(&two(Commit, 2, &[PowerFailure, PolicyChange]).writes(2));
    for policy in [Commit, Os] {
        assert_recovers(&three(policy, 2, &[FileChange, FileChange, FileChange, CutOff]));
        assert_recovers(&three(policy, 1, &[MinimumChange, CutOff, Lag]));
    }
}

#[test]
fn reassignments_lose_nothing() {
    assert_recovers(&three(Commit, 2, &POWER_FAILURES).with(&[Reassignment, CutOff]).on(3, 4));
    assert_recovers(&three(Commit, 1, &[Reassignment, Reassignment, PowerFailure]).on(2, 3));
    assert_recovers(&three(Os, 2, &[Reassignment, Reassignment, PowerFailure]).on(2, 3));
}

#[test]
fn planned_changes_keep_the_records_of_acks_1() {
    for minimum in [1, 2] {
        assert_recovers(&three(Os, minimum, &[PreferredElection, CutOff, Lag, ControllerFailover]).planned());
    }
}

#[test]
fn the_level_can_be_raised_at_any_step() {
    assert_recovers(&two(Commit, 1, &[PowerFailure]).at_level(METADATA_LEVEL_MIN));
    assert_recovers(&two(Os, 2, &[PowerFailure]).at_level(METADATA_LEVEL_MIN));
    assert_recovers(&three(Commit, 2, &POWER_FAILURES).at_level(METADATA_LEVEL_MIN));
}

#[test]
fn if_the_only_copy_of_a_record_may_be_gone_the_operator_decides() {
    for fault in [NewDisk, Unmount, OlderCopy, Truncation] {
        assert_findings(&two(Commit, 1, &[fault]), &[Finding::NeedsOperator]);
    }
    // The damaged record was never committed, but the followers cannot fetch past it.
    assert_findings(&three(Commit, 2, &[InnerDamage]), &[Finding::NeedsOperator]);
}

#[test]
fn a_volume_that_returns_stands_in_for_a_lost_disk() {
    use Step::{Crash, Start, Swap};
    for policy in [Commit, Os] {
        let scenario = two(policy, 2, &[Unmount, NewDisk, FailedStart]);
        let unmounted = [Crash(1), Step::Unmount(1), Start(1)];
        let history = [&unmounted[..], &[Crash(0), Step::NewDisk(0), Crash(1), Swap(1)]].concat();
        assert_eq!(replay(&scenario, &history), None);
        assert_findings(&scenario.after(&unmounted), &[Finding::NeedsOperator]);
    }
}

/// Broker 1 is in sync again with a rebuilt log, and its failed directory still has the old one.
const REBUILT: [Step; 4] = [Step::FailDirectory(1), Step::Rebuild(1), Step::Fetch(1), Step::Fetch(1)];

#[test]
fn a_failed_directory_and_its_rebuild_lose_nothing() {
    assert_recovers(&three(Commit, 2, &[FailedDirectory, PowerFailure, CutOff]));
    assert_recovers(&two(Commit, 1, &[FailedDirectory, UnopenedDirectory]));
}

#[test]
fn a_log_from_before_a_rebuild_does_not_stand_in_for_the_rebuilt_one() {
    let scenario = two(Commit, 2, &[FailedDirectory, UnopenedDirectory, Unmount, NewDisk]);
    assert_findings(&scenario.after(&REBUILT), &[Finding::NeedsOperator]);
}

#[test]
fn a_volume_that_returns_counts_on_a_broker_with_two_directories() {
    use Step::{Crash, Start};
    let scenario = two(Commit, 2, &[FailedDirectory, Unmount, NewDisk]);
    let history = [Crash(1), Step::Unmount(1), Start(1), Crash(0), Step::NewDisk(0)];
    assert_eq!(replay(&scenario, &history), None);
    assert_eq!(replay(&scenario.after(&REBUILT), &history), None);
}

#[test]
fn the_faults_that_are_not_survived_do_lose() {
    assert_loses(&two(Os, 2, &[PowerFailure, PowerFailure]));
    assert_loses(&two(Os, 2, &[PowerFailure, Unmount]));
    assert_loses(&two(Os, 1, &[PowerFailure]));
    assert_loses(&two(Commit, 2, &[Snapshot]).writes(2));
}

#[test]
fn each_part_of_the_controllers_rule_is_needed() {
    for (mutant, scenario) in [
        (Controller::NoSecondCopy, two(Os, 1, &[PowerFailure]).writes(0)),
        (Controller::CrashIsClean, three(Os, 2, &[PowerFailure])),
        (Controller::ShortLogElected, three(Os, 2, &[PowerFailure])),
        (Controller::WaitsForEveryReplica, three(Os, 2, &[]).after(&[Step::Crash(2)])),
        (Controller::MissingLogElected, two(Commit, 1, &[NewDisk])),
        (Controller::OutdatedLogTrusted, two(Commit, 1, &[Unmount])),
        (Controller::OutdatedLogTrusted, two(Commit, 1, &[OlderCopy])),
        (Controller::OldCopyForgotten, two(Commit, 1, &[OlderCopy])),
        (
            Controller::RemovedBeforeSync,
            two(Os, 1, &[Reassignment, PowerFailure]).on(2, 3).writes(0),
        ),
        (
            Controller::SupersededLogTrusted,
            two(Commit, 1, &[FailedDirectory, NewDisk]).after(&REBUILT[..1]),
        ),
        (Controller::NoHandover, two(Os, 1, &[]).planned()),
        (Controller::StopsBeforeRelease, two(Os, 1, &[]).planned()),
    ] {
        controller::set_mutant(Some(mutant));
        assert_only_the_mutant_loses(&scenario, || controller::set_mutant(None));
    }
}

#[test]
fn each_part_of_the_replicas_rule_is_needed() {
    for (mutant, scenario) in [
        (Replica::CommitBeforeRelease, two(Os, 1, &[CutOff, Lag])),
        (Replica::ResponseHidesElr, two(Os, 1, &[CutOff, Lag])),
        (Replica::ReleaseBeforeSync, two(Os, 1, &[PowerFailure]).writes(0)),
        (Replica::MarkBeforeSync, two(Os, 2, &[PowerFailure, PolicyChange])),
        (Replica::MarkOutsideIsr, two(Os, 2, &[PowerFailure, PolicyChange])),
        (Replica::MarkOutlivesPolicy, two(Commit, 2, &[PowerFailure, PolicyChange]).writes(2)),
        (Replica::NoResignation, two(Commit, 2, &[Snapshot])),
    ] {
        replica::set_mutant(Some(mutant));
        assert_only_the_mutant_loses(&scenario, || replica::set_mutant(None));
    }
}

/// Asserts that the enabled mutant loses a record, and that the whole rule loses none within as many states.
#[track_caller]
fn assert_only_the_mutant_loses(scenario: &Scenario, disable_mutant: impl Fn()) {
    let outcome = search(&scenario.clone().up_to(STATES_FOR_A_LOSS));
    println!("{scenario:?}: {outcome}");
    assert!(outcome.findings.contains_key(&Finding::Loss), "{scenario:?}: {outcome}");
    disable_mutant();
    let outcome = search(&scenario.clone().up_to(outcome.states.min(STATES)));
    assert!(!outcome.findings.contains_key(&Finding::Loss), "{scenario:?}: {outcome}");
}

/// The search finds this loss in release 0.7.0.
#[test]
fn a_minimum_that_is_lowered_in_a_file_leaves_no_stale_eligible_leader() {
    use Step::{ChangeFile, Start, Stop, Write};
    let history = [Stop(0), Stop(1), Write(2), Stop(2), ChangeFile(2), Start(2), Stop(2)];
    for policy in [Commit, Os] {
        assert_eq!(replay(&three(policy, 2, &[FileChange]), &history), None);
    }
}

/// The search finds this loss in release 0.7.0 too. It is Figure 8 of the Raft paper.
#[test]
fn a_diverged_log_of_an_epoch_in_between_does_not_win() {
    use Step::{Crash, Fetch, Start, Stop, Write};
    let divergence = [Crash(2), Write(0), Start(2), Fetch(2), Stop(0), Start(0), Write(1), Stop(1)];
    let history = [&divergence[..], &[Fetch(0), Crash(0), Start(1), Stop(2)]].concat();
    for policy in [Commit, Os] {
        assert_eq!(replay(&three(policy, 2, &[]), &history), None);
    }
}
