//! `--format json|table`: every tool that lists something has it, and both forms hold the same.

use crate::harness::{Node, free_port};
use crate::tools::tool::{Finished, at, at_with_input, finish, run, start};
use crate::tools::transactions::begin;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};

/// Tools whose reports have a form of their own.
const REPORTS: [&str; 3] = ["status", "waste --sample 0s", "security report"];

/// Needs a client that authenticates.
const TOKENS: &str = "delegation-tokens --describe";

/// Needs a table. `tests/tables` reads its JSON.
const TABLES: &str = "tables describe";

/// They ask no broker. `tests/clients/test_schema_tools.py` and `tests/packages/test_operator_tools.py` read their JSON.
const WITHOUT_BROKER: [&str; 2] = ["schemas list", "profile list"];

/// Flags and the beginnings of actions that list something.
const LISTING_FLAGS: [&str; 2] = ["--list", "--describe"];
const LISTING_ACTIONS: [&str; 5] = ["list", "describe", "find", "info", "report"];

/// Command lines, each with a part of one of its rows; `null` where there is no row.
fn listings() -> Value {
    json!({
        "topics --list": {"topic": "t", "partitions": 1, "internal": false},
        "topics --describe --topic t": {"partition": 0, "leader": 1, "isr": [1], "adding": []},
        "topics --describe --under-replicated-partitions": null,
        "configs --describe --topic t": {"entity": {"topic": "t"}, "name": "retention.ms", "value": "99000000"},
        "configs --describe --all --broker 1": {"entity": {"broker": 1}, "name": "node.id", "value": "1"},
        "configs --describe --entity-type users": {"entity": {"user": null}, "name": "producer_byte_rate", "value": "100000000"},
        "configs --describe --user alice": {"name": "SCRAM-SHA-256", "value": "iterations=4096"},
        "consumer-groups --list": {"group": "g", "state": "Empty"},
        "consumer-groups --describe --all-groups": {"group": "g", "topic": "t", "offset": 0, "member_id": null},
        "consumer-groups --describe --group g --state": {"coordinator": 1, "members": 0},
        "consumer-groups --describe --group g --members": null,
        "consumer-groups --reset-offsets --group g --topic t --to-offset 1 --dry-run": {"group": "g", "partition": 0, "new_offset": 1},
        "groups --list": {"group": "g", "type": "classic", "protocol": ""},
        "mirror list": null,
        "mirror describe": null,
        "share-groups --list": null,
        "share-groups --describe --all-groups": null,
        "streams-groups --list": null,
        "streams-groups --describe --all-groups": null,
        "client-metrics --list": {"subscription": "m"},
        "client-metrics --describe": {"subscription": "m", "name": "interval.ms", "value": "9000"},
        "configs --describe --group g": {"entity": {"group": "g"}, "name": "share.auto.offset.reset", "value": "earliest"},
        "cluster balance": null,
        "acls --list": {"resource": "Topic", "name": "t", "principal": "User:alice", "operation": "Read"},
        "acls --list --principal User:bob": null,
        "transactions list": {"transactional_id": "x", "coordinator": 1},
        "transactions describe --transactional-id x": {"transactional_id": "x", "coordinator": 1},
        "transactions describe-producers --topic t --partition 0": {"topic": "t", "partition": 0},
        "transactions find-hanging --topic t": null,
        "log-dirs --describe --topic-list t": {"broker": 1, "topic": "t", "error": null, "future": false},
        "metadata-quorum describe --status": {"leader": 1, "voters": [1]},
        "metadata-quorum describe --replication": {"node": 1, "role": "leader", "lag": 0},
        "features describe": {"feature": "metadata.version", "level": 25, "level_name": "4.0-IV3"},
        "get-offsets --topic t --time earliest": {"topic": "t", "partition": 0, "offset": 0},
        "broker-api-versions": {"broker": 1, "key": 0, "api": "Produce"},
        "cluster cluster-id": {},
        "cluster list-endpoints": {"node": 1, "host": "127.0.0.1", "rack": null, "fenced": false},
        "reassign-partitions --list": null,
        "storage info": {"node": 1, "problem": null},
    })
}

fn tool(node: &Node, line: &str) -> Finished {
    let arguments: Vec<&str> = line.split(' ').collect();
    match arguments[0] {
        "storage" => run(&[&arguments[..], &["--data-dir", node.data().to_str().unwrap()]].concat()),
        _ => at(node, &arguments),
    }
}

/// The first words of the lines that are indented by two blanks.
fn names(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().filter_map(|line| line.strip_prefix("  ")?.split([' ', ',']).next());
    lines.filter(|name| name.starts_with(char::is_alphabetic) && *name != "help")
}

#[test]
fn every_tool_that_lists_has_the_flag_and_is_tried_here() {
    let listings = listings();
    let tried: Vec<&str> = listings
        .as_object()
        .unwrap()
        .keys()
        .map(String::as_str)
        .chain(REPORTS)
        .chain([TOKENS, TABLES])
        .chain(WITHOUT_BROKER)
        .collect();
    let help = |command: &str| run(&command.split(' ').chain(["--help"]).collect::<Vec<_>>()).text();
    let mut listing = Vec::new();
    for tool in names(&run(&["help", "--all"]).text()) {
        let text = help(tool);
        let flags = LISTING_FLAGS
            .iter()
            .filter(|flag| text.split_whitespace().any(|word| word == **flag));
        listing.extend(flags.map(|flag| format!("{tool} {flag}")));
        let actions = text.split("\n\n").filter(|part| part.starts_with("Commands:\n")).flat_map(names);
        let actions = actions.filter(|action| LISTING_ACTIONS.iter().any(|word| action.starts_with(word)));
        listing.extend(actions.map(|action| format!("{tool} {action}")));
    }
    assert!(listing.len() >= 17, "the help is not understood: {listing:?}");
    for command in listing {
        assert!(help(&command).contains("--format <"), "{command} lacks --format");
        assert!(tried.iter().any(|line| line.starts_with(&command)), "{command} is not tried");
    }
}

#[test]
fn json_and_table_hold_the_same_rows() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let node = Node::start(&[authorizer, "super.users=User:ANONYMOUS"]);
    let (producer, stdin) = begin(&node);
    drop(stdin);
    finish(producer);
    for line in [
        "configs --alter --topic t --add-config retention.ms=99000000",
        "configs --alter --user-defaults --add-config producer_byte_rate=100000000",
        "configs --alter --user alice --add-config SCRAM-SHA-256=[password=secret]",
        "consumer-groups --reset-offsets --group g --topic t --to-earliest --execute",
        "client-metrics --alter --name m --interval 9000",
        "configs --alter --group g --add-config share.auto.offset.reset=earliest",
        "acls --add --allow-principal User:alice --operation Read --topic t",
    ] {
        tool(&node, line).quiet();
    }
    for (line, part) in listings().as_object().unwrap() {
        let rows: Vec<Value> = serde_json::from_str(&tool(&node, &format!("{line} --format json")).quiet()).unwrap();
        let is_so = match part.as_object() {
            Some(part) => rows.iter().any(|row| part.iter().all(|(key, value)| row.get(key) == Some(value))),
            None => rows.is_empty(),
        };
        assert!(is_so, "{line}: {rows:?}");
        let table = tool(&node, &format!("{line} --format table")).quiet();
        assert_eq!(table.lines().count(), 1 + rows.len(), "{line}: {table}");
    }
    for line in REPORTS {
        let report: Value = serde_json::from_slice(&tool(&node, &format!("{line} --format json")).bytes).unwrap();
        assert!(report["findings"].is_array(), "{line}: {report}");
        assert!(tool(&node, &format!("{line} --format table")).text().lines().count() > 3, "{line}");
    }
    for line in [
        "topics --describe --topic no",
        "consumer-groups --describe --group no",
        "share-groups --describe --group no",
        "streams-groups --describe --group no",
        "configs --describe --topic no",
    ] {
        let finished = tool(&node, &format!("{line} --format json"));
        assert!(finished.bytes.is_empty() && !finished.errors.is_empty(), "{finished:?}");
        finished.failed();
    }
}

#[test]
fn delegation_tokens_are_listed_in_both_forms() {
    let (mut node, sasl) = (Node::prepare(&[]), format!("127.0.0.1:{}", free_port()));
    let jaas = "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=a password=b user_a=b;";
    node.set(&format!("listeners=PLAINTEXT://{},SASL_PLAINTEXT://{sasl}", node.address()));
    for setting in [jaas, "sasl.enabled.mechanisms=PLAIN", "delegation.token.secret.key=key"] {
        node.set(setting);
    }
    node.start_again();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n{jaas}\n")).unwrap();
    let flags = ["--bootstrap-server", &sasl, "--command-config", file.path().to_str().unwrap()];
    let tokens = |line: &str| run(&line.split(' ').chain(flags).collect::<Vec<_>>()).quiet();
    let created = tokens("delegation-tokens --create --max-life-time-period -1 --format json");
    assert_eq!(serde_json::from_str::<Value>(&created).unwrap()[0]["owner"], "User:a");
    assert_eq!(tokens(&format!("{TOKENS} --format json")), created);
    assert_eq!(tokens(&format!("{TOKENS} --format table")).lines().count(), 2);
}

#[test]
fn the_flag_is_refused_where_nothing_is_listed_and_takes_no_abbreviation_away() {
    let node = Node::start(&[]);
    let refused = |line: &str| tool(&node, line).failed();
    for line in [
        "topics --delete --topic t",
        "configs --alter --topic t --delete-config a",
        "consumer-groups --delete --group g",
        "acls --remove --topic t",
        "reassign-partitions --verify --reassignment-json-file f",
    ] {
        assert!(
            refused(&format!("{line} --format json")).contains("can only be used with"),
            "{line}"
        );
    }
    assert!(refused("topics --list --format yaml").contains("table, json"));
    for line in ["acls --for", "consumer-groups --f plan.csv"] {
        assert!(refused(line).contains("exactly one action"), "{line}");
    }
}

fn rows(node: &Node, line: &str) -> Value {
    serde_json::from_str(&tool(node, &format!("{line} --format json")).quiet()).unwrap()
}

#[test]
fn a_group_is_listed_with_its_lag_and_its_members() {
    let node = Node::start(&[]);
    at_with_input(&node, &["console-producer", "--topic", "t"], b"1\n2\n3\n").quiet();
    let reset = "consumer-groups --reset-offsets --group g --topic t --to-offset 1 --execute";
    assert_eq!(
        rows(&node, reset),
        json!([{"group": "g", "topic": "t", "partition": 0, "new_offset": 1}])
    );
    let row = &rows(&node, "consumer-groups --describe --group g")[0];
    assert_eq!([&row["offset"], &row["end_offset"], &row["lag"]], [1, 3, 2]);

    let line = format!(
        "console-consumer --topic t --group g --consumer-property client.id=c --bootstrap-server {}",
        node.address()
    );
    let mut member = start(&line.split(' ').collect::<Vec<_>>());
    let mut lines = BufReader::new(member.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "2");
    let members = rows(&node, "consumer-groups --describe --group g --members");
    let refused = tool(&node, &format!("{reset} --format json"));
    member.kill().unwrap();
    finish(member);
    let id = members[0]["member_id"].as_str().unwrap();
    let expected = json!([{
        "group": "g", "member_id": id, "instance_id": null, "host": "/127.0.0.1", "client_id": "c", "partitions": ["t-0"],
        "epoch": null, "target_partitions": null,
    }]);
    assert_eq!(members, expected);
    assert!(refused.bytes.is_empty() && refused.failed().contains("inactive"));
}

#[test]
fn the_plan_of_apply_has_a_row_for_each_value_that_differs() {
    let (node, folder) = (Node::start(&[]), tempfile::tempdir().unwrap());
    tool(&node, "topics --create --topic old --partitions 1").quiet();
    let file = folder.path().join("cluster.yaml");
    std::fs::write(&file, "topics:\n  new:\n    partitions: 3\n  old:\n    partitions: 2\n").unwrap();
    let apply = |flag| at(&node, &["apply", file.to_str().unwrap(), flag, "--format", "json"]);
    let row = |action, name, key, from: Option<i32>, to: Option<i32>| {
        json!({
            "action": action, "kind": "topic", "name": name, "key": key, "from": from, "to": to,
            "from_in_force": from, "to_in_force": to, "topic_records_deleted": null,
        })
    };
    let expected = json!([
        row("create", "new", "partitions", None, Some(3)),
        row("create", "new", "replication-factor", None, None),
        row("alter", "old", "partitions", Some(1), Some(2)),
    ]);
    let planned = apply("--dry-run");
    assert_eq!((planned.code, serde_json::from_slice(&planned.bytes).unwrap()), (2, expected));
    assert!(apply("--yes").failed().contains("--format"));
}
