//! Transactions of the console tools, and `transactions`, which describes and ends them.

use crate::harness::Node;
use crate::tools::tool::{at, at_with_input, finish, start};
use rustix::process::{Pid, Signal, kill_process};
use std::io::Write;
use std::process::{Child, ChildStdin};

fn consume(node: &Node, count: &str, isolation: &str) -> String {
    let reading = ["console-consumer", "--topic", "t", "--from-beginning", "--max-messages", count];
    at(node, &[&reading[..], &["--isolation-level", isolation]].concat()).good()
}

/// A producer whose input goes on, and whose first line has arrived.
pub(crate) fn begin(node: &Node) -> (Child, ChildStdin) {
    let address = node.address();
    at(node, &["topics", "--create", "--topic", "t"]).quiet();
    let writing = ["console-producer", "--topic", "t", "--transactional-id", "x", "--timeout", "5"];
    let mut producer = start(&[&writing[..], &["--bootstrap-server", &address]].concat());
    let mut stdin = producer.stdin.take().unwrap();
    stdin.write_all(b"open\n").unwrap();
    assert_eq!(consume(node, "1", "read_uncommitted"), "open\n");
    (producer, stdin)
}

/// The cells of the only line below the captions.
fn described(node: &Node, arguments: &[&str]) -> Vec<String> {
    let described = at(node, &[&["transactions"], arguments].concat()).quiet();
    let lines: Vec<&str> = described.lines().collect();
    assert_eq!(lines.len(), 2, "{described}");
    lines[1].split('\t').map(|cell| cell.trim_end().to_owned()).collect()
}

#[test]
fn the_lines_of_a_transaction_are_seen_together_or_never() {
    let node = Node::start(&[]);
    let (producer, _stdin) = begin(&node);
    let open = described(&node, &["describe", "--transactional-id", "x"]);
    assert_eq!((open[1].as_str(), open[4].as_str(), open[8].as_str()), ("x", "Ongoing", "t-0"));
    kill_process(Pid::from_child(&producer), Signal::TERM).unwrap();
    let finished = finish(producer);
    assert_eq!(
        (finished.code, finished.errors.as_str()),
        (128 + 15, "1 of 1 lines were not committed\n")
    );
    let writing = ["console-producer", "--topic", "t", "--transactional-id", "x"];
    at_with_input(&node, &writing, b"first\nsecond\n").quiet();
    assert_eq!(consume(&node, "2", "read_committed"), "first\nsecond\n");
    assert_eq!(described(&node, &["list"])[0], "x");
}

#[test]
fn what_was_read_within_the_configured_time_is_committed_while_the_input_goes_on() {
    let node = Node::start(&[]);
    let address = node.address();
    at(&node, &["topics", "--create", "--topic", "t"]).quiet();
    let writing = [
        "console-producer",
        "--topic",
        "t",
        "--transactional-id",
        "x",
        "--transaction-duration-ms",
        "50",
    ];
    let mut producer = start(&[&writing[..], &["--bootstrap-server", &address]].concat());
    let mut stdin = producer.stdin.take().unwrap();
    for line in ["first\n", "second\n"] {
        stdin.write_all(line.as_bytes()).unwrap();
        assert!(consume(&node, "1", "read_committed").starts_with("first"));
    }
    drop(stdin);
    finish(producer).quiet();
    assert_eq!(consume(&node, "2", "read_committed"), "first\nsecond\n");
}

#[test]
fn an_operator_ends_transactions_through_their_id_or_in_the_partition() {
    let node = Node::start(&[]);
    let partition = ["--topic", "t", "--partition", "0"];
    let producers = [&["describe-producers"], &partition[..]].concat();
    let (producer, stdin) = begin(&node);
    assert_eq!(described(&node, &producers)[5], "0");
    at(&node, &["transactions", "force-terminate", "--transactional-id", "x"]).quiet();
    drop(stdin);
    let refused = finish(producer).failed();
    assert!(
        refused.contains("The producer is fenced: another producer with the same transactional.id has taken over."),
        "{refused}"
    );
    let missing = at(&node, &[&["transactions", "abort", "--start-offset", "7"], &partition[..]].concat()).failed();
    assert!(
        missing.contains("any open transactions starting at offset 7 on partition t-0"),
        "{missing}"
    );
    let searched = at(&node, &["transactions", "find-hanging", "--topic", "t"]).quiet();
    assert_eq!(searched.lines().count(), 1, "{searched}");
    let unknown = at(&node, &["transactions", "describe", "--transactional-id", "y"]).failed();
    assert!(unknown.contains("transactional-id `y`"), "{unknown}");
}

#[test]
fn a_commit_whose_marker_is_missing_is_not_aborted() {
    const MARKER_BYTES: u64 = 78;
    let writing = ["console-producer", "--topic", "t", "--transactional-id", "x"];
    // The leader finds it by itself, or when the next producer of the id writes.
    for (level, interval_ms) in [(2, 200), (2, 3_600_000), (1, 200), (1, 3_600_000)] {
        let interval = format!("transaction.abort.timed.out.transaction.cleanup.interval.ms={interval_ms}");
        // The journal would restore the marker.
        let mut node = Node::start(&[&interval, "log.journal.enable=false"]);
        if level == 1 {
            at(&node, &["features", "downgrade", "--feature", "transaction.version=1"]).good();
        }
        at(&node, &["topics", "--create", "--topic", "t"]).quiet();
        at_with_input(&node, &writing, b"committed\n").quiet();
        assert_eq!(consume(&node, "1", "read_committed"), "committed\n");
        // Its record says that the markers of the commit are written.
        at(&node, &["transactions", "force-terminate", "--transactional-id", "x"]).good();
        node.kill();
        let segment = node.data().join("t-0/00000000000000000000.log");
        let segment = std::fs::OpenOptions::new().write(true).open(segment).unwrap();
        segment.set_len(segment.metadata().unwrap().len() - MARKER_BYTES).unwrap();
        node.start_again();
        if interval_ms == 200 {
            assert_eq!(consume(&node, "1", "read_committed"), "committed\n", "level {level}");
        }
        at_with_input(&node, &writing, b"next\n").good();
        assert_eq!(consume(&node, "2", "read_committed"), "committed\nnext\n", "level {level}");
        node.wait_until("the repair is logged", |node| {
            node.log().contains("t-0: committed a hanging transaction")
        });
    }
}

/// A node whose coordinators have lost their logs, with a transaction that is open in `t` from offset 0 on, and a plain record behind it.
fn with_hanging_transaction() -> Node {
    // It would heal itself otherwise.
    let mut node = Node::start(&["transaction.abort.timed.out.transaction.cleanup.interval.ms=3600000"]);
    let (mut producer, _stdin) = begin(&node);
    let search = ["transactions", "find-hanging", "--topic", "t", "--max-transaction-timeout", "0"];
    assert_eq!(at(&node, &search).quiet().lines().count(), 1, "its coordinator will end it");
    node.kill();
    producer.kill().unwrap();
    producer.wait().unwrap();
    for entry in std::fs::read_dir(node.data()).unwrap().map(Result::unwrap) {
        if entry.file_name().to_string_lossy().starts_with("__transaction_state-") {
            std::fs::remove_dir_all(entry.path()).unwrap();
        }
    }
    node.start_again();
    at(&node, &["accept-loss", "--execute"]).quiet();
    at_with_input(&node, &["console-producer", "--topic", "t"], b"behind\n").quiet();
    node
}

#[test]
fn an_operator_finds_a_hanging_transaction_and_aborts_it() {
    for by_offset in [true, false] {
        let node = with_hanging_transaction();
        let found = described(&node, &["find-hanging", "--broker-id", "1", "--max-transaction-timeout", "0"]);
        assert_eq!([&found[0], &found[1], &found[5]], ["t", "0", "0"]);
        let search = ["transactions", "find-hanging", "--topic", "t"];
        assert_eq!(at(&node, &search).quiet().lines().count(), 1, "it is younger than 15 minutes");
        let abort = |whose: &[&str]| {
            at(
                &node,
                &[&["transactions", "abort", "--topic", "t", "--partition", "0"], whose].concat(),
            )
        };
        let of_producer = |id| ["--producer-id", id, "--producer-epoch", &found[3], "--coordinator-epoch", &found[4]];
        // As with Kafka, the marker of a producer that the partition does not know is written, and ends nothing.
        abort(&of_producer("123456789")).quiet();
        assert_eq!(node.connect().fetch_isolated("t", 0, 0, 1).last_stable_offset, 0);
        match by_offset {
            true => abort(&["--start-offset", &found[5]]).quiet(),
            false => abort(&of_producer(&found[2])).quiet(),
        };
        assert_eq!(consume(&node, "1", "read_committed"), "behind\n");
        let search = [&search[..], &["--max-transaction-timeout", "0"]].concat();
        assert_eq!(at(&node, &search).quiet().lines().count(), 1);
    }
}
