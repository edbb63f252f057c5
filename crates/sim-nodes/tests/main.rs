//! Runs the simulator's executable.

#![cfg(target_os = "linux")]

use std::process::Command;

/// What the simulator prints, without the last line, which has the real time.
fn simulate(arguments: &str, status: i32) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_dohle-sim-nodes"))
        .args(arguments.split(' '))
        .output()
        .unwrap();
    let (text, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(
        output.status.code(),
        Some(status),
        "cargo xtask simulate {arguments}\n{text}{errors}"
    );
    text.trim_end().rsplit_once('\n').unwrap().0.to_owned()
}

fn assert_replays(plan: &str) -> String {
    let [first, second] = [(); 2].map(|()| simulate(&format!("--plan tests/plans/{plan}.json -ttt"), 0));
    first
        .lines()
        .zip(second.lines())
        .for_each(|(first, second)| assert_eq!(first, second));
    assert_eq!(first.len(), second.len());
    first
}

/// The producer never gives up, and has records acknowledged in each of `rounds`, which are parts of the trace. It needs the debug logs.
fn assert_writes_continue(trace: &str, rounds: &[&str]) {
    let gave_up = trace.lines().find(|line| line.contains(" Producer ") && line.contains(" exits: "));
    assert_eq!(gave_up, None);
    for round in rounds {
        assert!(round.contains(" DEBUG record "), "nothing was acknowledged:\n{round}");
    }
}

#[test]
fn records_survive_a_power_cut_of_the_leader_with_the_same_trace_in_two_processes() {
    let trace = assert_replays("leader-loses-power");
    assert_eq!(trace.lines().filter(|line| line.ends_with(" is ready")).count(), 4);
}

#[test]
fn all_nodes_crash_and_return_in_every_order() {
    let trace = simulate("--plan tests/plans/all-crash.json -tt", 0);
    assert_eq!(trace.lines().filter(|line| line.ends_with(" is ready")).count(), 3 * 7, "{trace}");
    let rounds = trace.split("Crash) for 1.2s").skip(1);
    let after_restarts = Vec::from_iter(rounds.map(|round| round.rsplit_once(" is ready").unwrap().1));
    assert_eq!(after_restarts.len(), 6);
    assert_writes_continue(&trace, &after_restarts);
}

#[test]
fn records_survive_the_loss_of_each_link_and_flapping_links() {
    let trace = simulate("--plan tests/plans/links-fail.json -tt", 0);
    assert!(trace.contains(" is fenced: "), "{trace}");
    // Each link is cut in both directions. The round after the last ends when the links begin to flap.
    let (long_cuts, _) = trace.split_once(") for 1.5s").unwrap();
    let rounds = Vec::from_iter(long_cuts.split(") for 12s").step_by(2).skip(1));
    assert_eq!(rounds.len(), 3);
    assert_writes_continue(&trace, &rounds);
}

#[test]
fn status_shows_no_dead_controller_in_service_with_or_without_a_majority() {
    let text = simulate("--plan tests/plans/controllers-are-down.json --reduce 0", 0);
    assert!(
        text.contains("an outage with an") && text.contains("an outage without an"),
        "{text}"
    );
}

#[test]
fn status_does_not_take_the_new_owner_of_an_address_for_a_dead_node() {
    for role in ["broker", "controller"] {
        let text = simulate(&format!("--plan tests/plans/dead-{role}-loses-its-address.json --reduce 0"), 0);
        assert!(text.contains("status: reported an outage"), "{text}");
    }
}

#[test]
fn the_balancer_empties_a_dead_broker_refills_it_and_then_moves_nothing_under_steady_load() {
    let trace = simulate("--plan tests/plans/balancer-heals.json --reduce 0 -tt", 0);
    assert!(trace.contains("reason: lost") && trace.contains("to broker 3, reason: replicas"));
}

#[test]
fn acknowledged_records_return_from_the_journal_after_a_power_cut() {
    let trace = simulate("--plan tests/plans/journal-replays.json --trace", 0);
    assert!(trace.contains("restored records from it"), "{trace}");
}

#[test]
fn a_loss_is_found_and_reduced_to_its_cause() {
    let text = simulate("--plan tests/plans/unsynced-node-loses-power.json", 1);
    assert!(
        text.contains("lost record") && text.contains("PowerCut") && !text.contains("Pause"),
        "{text}"
    );
}

#[test]
fn a_seeded_bug_in_the_nodes_is_detected() {
    let plan = "--plan tests/plans/leader-is-cut-off.json --reduce 0";
    simulate(plan, 0);
    let text = simulate(&format!("{plan} --mutant AckOnAppend"), 1);
    assert!(text.contains("lost record"), "{text}");
}

#[test]
fn all_features_and_a_restore_replay_exactly() {
    let trace = assert_replays("all-features");
    assert!(trace.contains("restore: completed") && trace.contains("cleaned a log"));
}

#[test]
fn tiering_is_turned_off_and_on_before_two_restores() {
    let trace = simulate("--plan tests/plans/tiering-toggles.json --reduce 0 --trace", 0);
    assert!(trace.contains("DisableTiering has succeeded") && trace.contains("EnableTiering has succeeded"));
    assert_eq!(trace.lines().filter(|line| line.ends_with(" is ready")).count(), 6, "{trace}");
}

#[test]
fn replicas_keep_their_start_while_the_end_of_tiering_waits_for_the_controller() {
    let trace = simulate("--plan tests/plans/tiering-ends-late.json --reduce 0 --trace", 0);
    let (_, after_request) = trace.split_once("Operate(DisableTiering)").unwrap();
    let (waiting, _) = after_request.split_once("DisableTiering has succeeded").unwrap();
    let deletion = "deleted old segments dir=/dohle-simulated-disk/";
    assert!(trace.contains(deletion) && waiting.contains(" is ready"), "{trace}");
    assert!(!waiting.contains(&format!("{deletion}archive-0")), "{waiting}");
}

#[test]
fn logs_that_failed_to_open_on_a_full_disk_come_online_without_a_restart() {
    let trace = simulate("--plan tests/plans/start-on-a-full-disk.json --trace", 0);
    assert!(trace.contains("opened the log of an offline partition"), "{trace}");
}

#[test]
fn the_first_seeds_pass() {
    for seed in 1..=2 {
        simulate(&format!("--seed {seed} --reduce 0"), 0);
    }
}

#[test]
fn a_producer_without_a_leader_sleeps_during_a_slow_metadata_request() {
    simulate("--plan tests/plans/slow-metadata.json --reduce 0", 0);
}

#[test]
fn a_mirror_is_promoted_without_loss_and_fails_back() {
    let text = simulate("--plan tests/plans/mirror-leader-loses-power.json --reduce 0", 0);
    assert!(text.contains("mirror: failed back"), "{text}");
}

#[test]
fn a_mirror_copies_all_groups_after_brokers_of_its_source_have_swapped_addresses() {
    simulate("--plan tests/plans/mirror-source-swaps-addresses.json --reduce 0", 0);
}
