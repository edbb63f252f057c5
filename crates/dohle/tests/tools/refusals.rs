//! Rows C1 and C4: what cannot work is said in a sentence, at once, and with the right exit code.

use crate::harness::{Node, free_port};
use crate::tools::tool::{at, run, run_with_input};
use std::time::{Duration, Instant};

const ONLINE_TOOLS: [&[&str]; 13] = [
    &["topics", "--list"],
    &["console-producer", "--topic", "t"],
    &["console-consumer", "--topic", "t"],
    &["configs", "--describe", "--topic", "t"],
    &["get-offsets"],
    &["delete-records", "--offset-json-file", "/dev/stdin"],
    &["log-dirs", "--describe"],
    &["cluster", "cluster-id"],
    &["broker-api-versions"],
    &["metadata-quorum", "describe", "--status"],
    &[
        "producer-perf-test",
        "--topic",
        "t",
        "--num-records",
        "1",
        "--record-size",
        "1",
        "--throughput",
        "-1",
    ],
    &["consumer-perf-test", "--topic", "t", "--messages", "1"],
    &["consumer-groups", "--list"],
];

#[test]
fn c1_without_a_zookeeper_the_flag_that_replaced_it_is_named() {
    let nobody = format!("localhost:{}", free_port());
    let flag = format!("--zookeeper={nobody}");
    for arguments in [
        &[
            "topics",
            "--create",
            "--zookeeper",
            &nobody,
            "--replication-factor",
            "1",
            "--partitions",
            "1",
            "--topic",
            "test",
        ][..],
        &["topics", "--list", &flag],
        &["console-consumer", "--zookeeper", &nobody, "--topic", "test", "--from-beginning"],
        &["configs", "--zookeeper", &nobody, "--describe", "--entity-type", "topics"],
        &["consumer-groups", "--zookeeper", &nobody, "--list"],
        &["dump-log", "--zookeeper", &nobody, "--files", "x"],
    ] {
        let finished = run(arguments);
        assert!(finished.bytes.is_empty());
        let response = finished.failed();
        assert!(
            response.contains("--bootstrap-server") && response.lines().count() == 1,
            "{response}"
        );
    }
}

/// What `delete-records` reads.
const OFFSETS: &[u8] = br#"{"partitions":[{"topic":"t","partition":0,"offset":1}]}"#;

/// Runs a tool that gives up waiting after a second.
fn run_impatiently(tool: &[&str], address: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let settings = folder.path().join("client.properties");
    std::fs::write(&settings, "default.api.timeout.ms=1000\nmax.block.ms=1000\n").unwrap();
    let limit = match tool[0] {
        "console-consumer" => ["--timeout-ms", "1000"],
        "consumer-perf-test" => ["--timeout", "1000"],
        _ => ["--command-config", settings.to_str().unwrap()],
    };
    let arguments = [tool, &["--bootstrap-server", address], &limit].concat();
    run_with_input(&arguments, OFFSETS).failed()
}

#[test]
fn c4_a_server_that_cannot_be_reached_is_named_within_a_bounded_time() {
    let nobody = format!("127.0.0.1:{}", free_port());
    for tool in ONLINE_TOOLS {
        let began = Instant::now();
        let refused = run_impatiently(tool, &nobody);
        assert!(refused.contains(&nobody), "{tool:?}: {refused}");
        assert!(began.elapsed() < Duration::from_secs(50), "{tool:?}");
    }
}

#[test]
fn c4_a_name_that_nobody_knows_is_not_waited_for() {
    let address = "no-such-host.invalid:9092";
    for tool in ONLINE_TOOLS {
        let refused = run_with_input(&[tool, &["--bootstrap-server", address]].concat(), OFFSETS).failed();
        assert!(refused.contains(address), "{tool:?}: {refused}");
    }
    let refused = run(&["topics", "--list", "--bootstrap-server", "localhost"]).failed();
    assert!(refused.contains("localhost") && refused.contains("host:port"), "{refused}");
}

#[test]
fn c4_a_server_that_does_not_speak_the_protocol_is_named() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        std::io::Write::write_all(&mut stream, b"HTTP/1.1 400 Bad Request\r\n\r\n").unwrap();
        std::io::Read::read_to_end(&mut stream, &mut Vec::new())
    });
    let refused = run(&["topics", "--list", "--bootstrap-server", &address]).failed();
    assert!(refused.contains(&address) && refused.contains("HTTP"), "{refused}");
    server.join().unwrap().ok();
}

#[test]
fn c4_unknown_flags_and_missing_arguments_print_the_usage() {
    for tool in ONLINE_TOOLS
        .iter()
        .map(|tool| tool[0])
        .chain(["dump-log", "storage", "server-stop"])
    {
        let finished = run(&[tool, "--no-such-flag"]);
        assert!(finished.bytes.is_empty());
        let refused = finished.failed();
        assert!(
            refused.contains("--no-such-flag") && refused.contains("Usage:"),
            "{tool}: {refused}"
        );
        let help = run(&[tool, "--help"]).quiet();
        assert!(help.contains("Usage:"), "{help}");
    }
    for tool in [
        "topics",
        "console-producer",
        "console-consumer",
        "configs",
        "delete-records",
        "log-dirs",
        "dump-log",
        "storage",
        "cluster",
    ] {
        assert!(run(&[tool]).failed().contains("Usage:"), "{tool}");
    }
    assert!(run(&[]).failed().contains("console-producer"));
    assert!(run(&["no-such-tool"]).failed().contains("no-such-tool"));
    assert!(run(&["--help"]).quiet().contains("server-start"));
    assert!(run(&["--version"]).quiet().starts_with("dohle "));
}

#[test]
fn help_is_about_the_tool_that_is_named_and_a_near_miss_gets_a_hint() {
    for (asked, text) in [
        ("--help", "\nDaily work:\n  status "),
        ("help topics", "--partitions"),
        ("help start", "--data-dir"),
        ("rest --help", "Usage: dohle rest start"),
        ("help cluster decommission", "Usage: dohle cluster decommission"),
    ] {
        let help = run(&asked.split(' ').collect::<Vec<_>>()).quiet();
        assert!(help.contains(text), "{asked}: {help}");
    }
    assert!(run(&["stauts"]).failed().contains("Did you mean status?"));
}

#[test]
fn no_error_repeats_a_secret() {
    let node = Node::start(&[]);
    let jaas = "listener.name.plaintext.plain.sasl.jaas.config=[PlainLoginModule required user_alice=\"hush\";]";
    for rest in [
        &["--add-config", jaas][..],
        &[jaas],
        &["--add-config", "ssl.key.password=a,hush!=b"],
        &["--add-config", "ssl.key.password=a", "hush"],
    ] {
        let output = at(&node, &[&["configs", "--alter", "--broker", "1"], rest].concat()).failed();
        assert!(output.contains("[hidden]") && !output.contains("hush"), "{output}");
    }
}
