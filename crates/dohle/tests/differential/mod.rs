//! Sends the same requests to a real Apache Kafka 4.x node and to ours, in every version that both serve, and compares the responses:
//! first fixed cases, then sequences generated from seeds. Times, ids, addresses and throttling are masked.
//!
//! Our node runs with every intended difference switched off. `intended.txt` names the responses that differ without a switch; a line
//! there that no longer differs fails the test.
//!
//! `DOHLE_DIFFERENTIAL=cases,transactions` runs only those suites. `DOHLE_DIFFERENTIAL_SEEDS=7` or `=100..400` chooses the seeds.
//! `DOHLE_DIFFERENTIAL_CASES=share,consumer` runs only the fixed cases whose names begin so.

mod barrier;
mod cases;
mod peer;
mod render;
mod sequences;

use peer::{Kafka, Peer, Peers};
use render::{TIMED_OUT, is_same};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const INTENDED: &str = include_str!("intended.txt");
const FIXED_CASES: &str = "cases";
/// The output names the cases that take longer: they probably wait for a timeout.
const SLOW_CASE: Duration = Duration::from_secs(2);

#[test]
fn answers_are_those_of_apache_kafka() {
    let suites = selected_suites();
    let kafka = Kafka::start();
    let ours = peer::start_ours();
    let peers = Peers {
        kafka: kafka.port,
        dohle: ours.port(),
        served: peer::served_by_both(&mut Peer::open(kafka.port), &mut Peer::open(ours.port())),
    };
    let mut differences = Vec::new();
    if suites.contains(&FIXED_CASES) {
        differences = compare_cases(&peers);
    }
    for suite in sequences::SUITES.iter().filter(|suite| suites.contains(&suite.name)) {
        differences.extend(suite.compare(&peers));
    }
    assert!(
        differences.is_empty(),
        "{} differences:\n{}",
        differences.len(),
        differences.join("\n")
    );
}

fn selected_suites() -> Vec<&'static str> {
    let mut suites = vec![FIXED_CASES];
    suites.extend(sequences::SUITES.iter().map(|suite| suite.name));
    let Ok(selected) = std::env::var("DOHLE_DIFFERENTIAL") else {
        return suites;
    };
    let find = |name| {
        let suite = suites.iter().find(|suite| **suite == name);
        *suite.unwrap_or_else(|| panic!("DOHLE_DIFFERENTIAL: `{name}` is none of {suites:?}"))
    };
    selected.split(',').map(find).collect()
}

fn compare_cases(peers: &Peers) -> Vec<String> {
    let prefixes = std::env::var("DOHLE_DIFFERENTIAL_CASES").unwrap_or_default();
    let is_selected = |name: &str| prefixes.split(',').any(|prefix| name.starts_with(prefix));
    let mut intended = read_intended();
    intended.retain(|name, _| is_selected(name));
    let mut differences = Vec::new();
    let (mut requests, mut answers) = (0, 0);
    for case in cases::all(&peers.served).iter().filter(|case| is_selected(case.name)) {
        let (expected, answered) = match (run_case(case, "kafka", peers.kafka), run_case(case, "dohle", peers.dohle)) {
            (Ok(expected), Ok(answered)) => (expected, answered),
            (Err(failure), _) | (_, Err(failure)) => {
                differences.push(failure);
                continue;
            }
        };
        requests += 1;
        answers += expected.lines().count();
        for (number, expected, answered) in differing_lines(&expected, &answered) {
            let name = format!("{}#{number}", case.name);
            match intended.get_mut(name.as_str()) {
                Some(used) => *used = true,
                None => differences.push(format!("{name} v{}\n  kafka: {expected}\n  dohle: {answered}", case.version)),
            }
        }
    }
    println!(
        "{requests} cases, {answers} responses compared, {} intended differences",
        intended.len()
    );
    let stale = intended.iter().filter(|(_, used)| !**used);
    differences.extend(stale.map(|(name, _)| format!("{name} is listed in intended.txt, but no longer differs")));
    differences
}

/// A case that panics does not keep the others from running.
fn run_case(case: &cases::Case, node: &str, port: u16) -> Result<String, String> {
    let began = Instant::now();
    let responses = std::panic::catch_unwind(|| (case.run)(&mut Peer::open(port), case.version));
    if began.elapsed() > SLOW_CASE {
        println!("{} v{} took {:.1?} on {node}", case.name, case.version, began.elapsed());
    }
    responses.map_err(|_| format!("{} v{} failed on {node}: see the panic above", case.name, case.version))
}

/// Each line is one answer of a case; they are numbered from 1.
fn differing_lines<'a>(expected: &'a str, answered: &'a str) -> impl Iterator<Item = (usize, &'a str, &'a str)> {
    let count = expected.lines().count().max(answered.lines().count());
    let lines = |text: &'a str| text.lines().chain(std::iter::repeat("(no answer)"));
    let pairs = lines(expected).zip(lines(answered)).take(count).enumerate();
    pairs
        .filter(|(_, (expected, answered))| !is_same(expected, answered) || expected.starts_with(TIMED_OUT))
        .map(|(index, (expected, answered))| (index + 1, expected, answered))
}

/// Answer ("case#number") to "was seen".
fn read_intended() -> BTreeMap<&'static str, bool> {
    let lines = INTENDED.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| {
            let (name, reason) = line.split_once(": ").expect("a line of intended.txt is `case#number: reason`");
            assert!(!reason.is_empty());
            (name, false)
        })
        .collect()
}
