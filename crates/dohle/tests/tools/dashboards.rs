//! The dashboards, the alert rules and the page about metrics name only what a running node shows.

use crate::agent::process::Agent;
use crate::harness::{Node, free_port};
use crate::tools::tool::{at, at_with_input, finish};
use crate::tools::transactions::begin;
use dohle_protocol::ErrorCode;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};

/// Functions and operators of PromQL, and of Grafana's variables.
const WORDS: &str =
    "and bottomk by clamp_max delta deriv group_left histogram_quantile label_values max offset on or rate scalar sum time topk unless";

/// What Prometheus adds: a metric, and labels of all metrics.
const UP: &str = "up";
const TARGET_LABELS: [&str; 2] = ["job", "instance"];

/// These have no sample until a node has met damage.
const OF_DAMAGE: [&str; 4] = [
    "dohle_group_skipped_records_total",
    "dohle_group_skipped_offset",
    "dohle_share_state_skipped_records_total",
    "dohle_transaction_skipped_records_total",
];

fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

fn with_metrics() -> (Node, u16) {
    let port = free_port();
    (Node::start(&[&format!("metrics.listener=127.0.0.1:{port}")]), port)
}

fn scrape(port: u16) -> String {
    get(port, "/metrics")
}

fn get(port: u16, path: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response.split_once("\r\n\r\n").unwrap().1.to_owned()
}

/// Of a node with a lagging group, an open transaction, an error, a client over its quota, a tiered topic, a request to its schema registry,
/// and a record that failed validation.
fn of_a_busy_node() -> String {
    let (port, registry, store) = (free_port(), free_port(), tempfile::tempdir().unwrap());
    let node = Node::start(&[
        &format!("metrics.listener=127.0.0.1:{port}"),
        "metrics.kafka.names=none",
        &format!("schema.registry.listeners=http://127.0.0.1:{registry}"),
        &format!("remote.log.storage.url=file://{}", store.path().display()),
    ]);
    let line = |line: &str| at(&node, &line.split(' ').collect::<Vec<_>>());
    line("topics --create --topic tiered --config remote.storage.enable=true").quiet();
    let (producer, stdin) = begin(&node);
    line("consumer-groups --reset-offsets --group g --topic t --to-earliest --execute").quiet();
    line("share-groups --reset-offsets --group s --topic t --to-earliest --execute").good();
    line("topics --create --topic t").failed();
    line("configs --alter --client slow --add-config producer_byte_rate=1000").quiet();
    // More than the quota allows in its window of eleven seconds, for which the client has to wait one more.
    let slow = ["console-producer", "--topic", "t", "--producer-property", "client.id=slow"];
    at_with_input(&node, &slow, &[b'x'; 12_000]).good();
    assert_eq!(get(registry, "/subjects"), "[]");
    line("topics --create --topic validated --config confluent.value.schema.validation=true").good();
    at_with_input(&node, &["console-producer", "--topic", "validated"], b"no schema id").failed();
    let source = Node::start(&[]);
    at(&source, &["topics", "--create", "--topic", "mirrored"]).quiet();
    line(&format!("mirror create m --source {}", source.address())).good();
    node.wait_until("the mirror fetches", |_| scrape(port).contains("dohle_mirror_copied_bytes_total{"));
    node.wait_until("the tiered topic has metrics", |_| scrape(port).contains("dohle_remote_bytes{"));
    let text = scrape(port);
    drop(stdin);
    finish(producer);
    text
}

/// Of the table writer inside a node, which has its own listener.
fn of_a_table() -> String {
    let (port, lake) = (free_port(), tempfile::tempdir().unwrap());
    let file = lake.path().join("tables.properties");
    let settings = format!(
        "table.t.topic=t\nlocation={}\nmetrics.listener=127.0.0.1:{port}\ncommit.interval.ms=100\n",
        lake.path().display()
    );
    std::fs::write(&file, settings).unwrap();
    let node = Node::start(&[&format!("tables.config={}", file.display())]);
    at_with_input(&node, &["console-producer", "--topic", "t"], b"a").good();
    node.wait_until("the writer listens", |_| TcpStream::connect(("127.0.0.1", port)).is_ok());
    let samples = [r#"dohle_table_rows{table="t"} 1"#, "dohle_table_lag_offsets{"];
    node.wait_until("the row is committed", |_| {
        samples.iter().all(|sample| scrape(port).contains(sample))
    });
    scrape(port)
}

fn of_an_agent() -> String {
    let agent = Agent::start(
        "a1.sources=r1\na1.sources.r1.type=seq\na1.sources.r1.totalEvents=1\na1.sources.r1.channels=c1\n\
         a1.channels=c1\na1.channels.c1.type=memory\na1.sinks=k1\na1.sinks.k1.type=null\na1.sinks.k1.channel=c1\n",
    );
    agent.wait_until("the source and the sink have metrics", |agent| {
        let text = agent.metrics("text/plain");
        text.contains(r#"{source="r1"}"#) && text.contains(r#"{sink="k1"}"#)
    });
    agent.metrics("text/plain")
}

/// Labels and their values, by the name of the sample.
type Shown<'a> = BTreeMap<&'a str, BTreeSet<(&'a str, &'a str)>>;

fn shown(text: &str) -> Shown<'_> {
    let mut shown = Shown::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let sample = line.rsplit_once(' ').unwrap().0;
        let (name, labels) = sample.split_once('{').unwrap_or((sample, ""));
        let labels = labels
            .trim_end_matches("\"}")
            .split("\",")
            .filter_map(|pair| pair.split_once("=\""));
        shown.entry(name).or_default().extend(labels);
    }
    shown
}

/// What a node does not show of the names in a query, and of the labels in the text that goes with it.
fn unknown(shown: &Shown<'_>, query: &str, legend: &str) -> Vec<String> {
    let names = |text: &str| -> Vec<String> {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"_$".contains(c));
        words
            .filter(|word| word.starts_with(char::is_alphabetic))
            .map(str::to_owned)
            .collect()
    };
    let parts: Vec<&str> = query.split('"').collect();
    let mut words: Vec<String> = parts.iter().step_by(2).flat_map(|code| names(code)).collect();
    let labels: BTreeSet<(&str, &str)> = words.iter().filter_map(|word| shown.get(&**word)).flatten().copied().collect();
    let in_legend = legend.split("{{").skip(1).map(|rest| rest.split_once("}}").unwrap().0);
    words.extend(in_legend.map(|label| label.trim().trim_start_matches("$labels.").to_owned()));
    let is_label = |word: &str| TARGET_LABELS.contains(&word) || labels.iter().any(|(label, _)| *label == word);
    words.retain(|word| !(word == UP || shown.contains_key(&**word) || is_label(word) || WORDS.split(' ').any(|it| it == word)));
    for pair in parts.as_chunks::<2>().0 {
        let (label, value) = (names(pair[0]).pop().unwrap(), pair[1]);
        let is_error = label == "error" && (0..200).any(|code| ErrorCode::from_code(code).name() == value);
        if !(TARGET_LABELS.contains(&&*label) || value.starts_with('$') || is_error || labels.contains(&(&*label, value))) {
            words.push(value.to_owned());
        }
    }
    words
}

/// Each with its legend or summary.
fn queries(file: &Path) -> Vec<(String, String)> {
    let text = std::fs::read_to_string(file).unwrap();
    if file.extension().unwrap() == "yml" {
        let field = |rule: &str, key| rule.split_once(key).unwrap().1.lines().next().unwrap().to_owned();
        let rules = text.split("- alert: ").skip(1);
        return rules.map(|rule| (field(rule, "expr: "), field(rule, "summary: "))).collect();
    }
    let board: Value = serde_json::from_str(&text).unwrap();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let variables = board["templating"]["list"].as_array().unwrap();
    let asked = variables.iter().filter(|variable| variable["type"] == "query");
    let mut queries: Vec<_> = asked.map(|variable| (text(&variable["query"]), String::new())).collect();
    for panel in board["panels"].as_array().unwrap() {
        let targets = panel["targets"].as_array().unwrap().iter();
        queries.extend(targets.map(|target| (text(&target["expr"]), text(&target["legendFormat"]))));
    }
    for (query, _) in &queries {
        let is_set = |rest: &str| rest.starts_with("__rate_interval") || variables.iter().any(|it| rest.starts_with(&text(&it["name"])));
        assert!(!query.is_empty() && query.split('$').skip(1).all(is_set), "{file:?}: {query}");
    }
    queries
}

fn check_page(shown: &Shown<'_>) {
    let page = std::fs::read_to_string(repository("docs/reference/metrics.md")).unwrap();
    let mut left = shown.clone();
    for row in page
        .split_once("## All metrics")
        .unwrap()
        .1
        .lines()
        .filter(|row| row.starts_with("| `"))
    {
        let cells: Vec<Vec<&str>> = row.split('|').map(|cell| cell.split('`').skip(1).step_by(2).collect()).collect();
        for name in cells[1].iter().filter(|name| !OF_DAMAGE.contains(name)) {
            let samples = ["", "_bucket", "_sum", "_count"].map(|end| left.remove(&*format!("{name}{end}")));
            assert!(samples.iter().any(Option::is_some), "a node does not show {name}");
            let labels = samples.iter().flatten().flatten().map(|(label, _)| *label);
            let labels: BTreeSet<&str> = labels.filter(|label| *label != "le").collect();
            assert_eq!(labels, cells[2].iter().copied().collect(), "{name}");
        }
    }
    assert!(left.is_empty(), "docs/reference/metrics.md lacks {:?}", left.keys());
}

#[test]
fn every_name_and_label_is_one_that_a_node_shows() {
    let text = of_a_busy_node();
    check_page(&shown(&text));
    let text = text + &of_a_table() + &of_an_agent();
    let shown = shown(&text);
    let wrong = r#"sum by (topic) (rate(dohle_requests_total{api="Produces"}[5m])) / dohle_requests"#;
    assert_eq!(
        unknown(&shown, wrong, "{{api}} {{path}}"),
        ["topic", "dohle_requests", "path", "Produces"]
    );
    for file in std::fs::read_dir(repository("dashboards")).unwrap() {
        let file = file.unwrap().path();
        let queries = queries(&file);
        assert!(!queries.is_empty(), "{file:?}");
        for (query, legend) in queries {
            assert_eq!(unknown(&shown, &query, &legend), [""; 0], "{file:?}: {query}");
        }
    }
}

#[test]
fn traffic_is_counted_by_topic_and_the_node_reports_what_it_is() {
    let (node, port) = with_metrics();
    at_with_input(&node, &["console-producer", "--topic", "t"], b"a\nb\nc\n").quiet();
    at(&node, &["topics", "--create", "--topic", "idle"]).quiet();
    let value = |text: &str, sample: &str| -> f64 {
        let line = text.lines().find(|line| line.starts_with(sample));
        line.unwrap_or_else(|| panic!("{sample} is missing in\n{text}"))
            .rsplit_once(' ')
            .unwrap()
            .1
            .parse()
            .unwrap()
    };
    assert_eq!(value(&scrape(port), r#"dohle_topic_read_bytes_total{topic="t"}"#), 0.0);
    let read = node.connect().fetch("t", 0, 0).records.unwrap().len() as f64;
    let text = scrape(port);
    for (sample, expected) in [
        (r#"dohle_topic_written_records_total{topic="t"}"#, 3.0),
        (r#"dohle_topic_written_bytes_total{topic="t"}"#, read),
        (r#"dohle_topic_read_bytes_total{topic="t"}"#, read),
        (r#"dohle_topic_written_bytes_total{topic="idle"}"#, 0.0),
        (concat!("dohle_node_info{version=\"", env!("CARGO_PKG_VERSION"), "\""), 1.0),
        ("dohle_active_controller", 1.0),
        (r#"dohle_brokers{state="in_service"}"#, 1.0),
    ] {
        assert_eq!(value(&text, sample), expected, "{sample}");
    }
    let free = value(&text, &format!("dohle_log_dir_free_bytes{{path={:?}}}", node.data()));
    assert!(free > 0.0 && free <= value(&text, "dohle_log_dir_size_bytes"));
    assert!(value(&text, "process_resident_memory_bytes") > 1e6 && value(&text, "process_open_fds") > 3.0);
}
