//! `dohle --help`, and the hint for a command that does not exist.

use dohle_text::nearest::nearest;

use crate::tool::TOOLS;

/// What the binary routes past the tools.
const SERVERS: [(&str, &str); 7] = [
    ("start, server-start", "run a node: dohle start [server.properties]"),
    ("adopt", "take over a stopped Kafka node in place, or give it back"),
    ("restore", "prepare a node to start a new cluster from tiered storage"),
    ("tables run", "write topics to Iceberg tables: dohle tables run [tables.properties]"),
    ("agent run", "collect events and deliver them: dohle agent run FLUME.CONF --name a1"),
    (
        "rest start",
        "run a standalone REST proxy: dohle rest start [kafka-rest.properties]",
    ),
    ("schema-registry start", "serve the schema registry from a process of its own"),
];

/// The group that begins with the [`SERVERS`].
const WITH_SERVERS: &str = "Run servers";
/// The group that only `dohle help --all` lists.
const ONLY_WITH_ALL: &str = "For tests and Helm charts";

/// The last group takes the tools that no group names.
const GROUPS: [(&str, &[&str]); 8] = [
    (
        "Daily work",
        &[
            "status",
            "explain",
            "topics",
            "consume",
            "produce",
            "consumer-groups",
            "schemas",
            "configs",
            "acls",
            "profile",
        ],
    ),
    (WITH_SERVERS, &["dev", "server-stop", "zookeeper"]),
    (
        "Topics and records",
        &[
            "console-producer",
            "console-consumer",
            "console-share-consumer",
            "get-offsets",
            "delete-records",
        ],
    ),
    (
        "Groups and transactions",
        &[
            "groups",
            "share-groups",
            "streams-groups",
            "streams-application-reset",
            "transactions",
        ],
    ),
    (
        "Configuration and security",
        &["apply", "export", "client-metrics", "delegation-tokens", "security"],
    ),
    (
        "Operate a cluster",
        &[
            "waste",
            "cluster",
            "mirror",
            "metadata-quorum",
            "leader-election",
            "accept-loss",
            "reassign-partitions",
            "log-dirs",
            "features",
            "broker-api-versions",
            "support-bundle",
        ],
    ),
    (
        ONLY_WITH_ALL,
        &[
            "producer-perf-test",
            "consumer-perf-test",
            "e2e-latency",
            "verifiable-producer",
            "verifiable-consumer",
            "prove",
            "test-cluster",
            "allow-scale-down",
            "generate-secrets",
        ],
    ),
    ("Local files", &[]),
];

/// Words of other programs, and ours for the same.
const SYNONYMS: [(&str, &str); 4] = [("health", "status"), ("run", "start"), ("serve", "start"), ("users", "configs")];

/// A shorter word is a part of too many names.
const PART_CHARS_MIN: usize = 3;

pub(crate) fn overview(all: bool) -> String {
    let line = |name: &str, about: &str| format!("  {name:<26} {about}\n");
    let mut text = String::from("Usage: dohle TOOL [OPTIONS]        (dohle help TOOL lists the options)\n");
    for (title, names) in GROUPS.iter().filter(|(title, _)| all || *title != ONLY_WITH_ALL) {
        text += &format!("\n{title}:\n");
        text.extend(
            SERVERS
                .iter()
                .filter(|_| *title == WITH_SERVERS)
                .map(|(name, about)| line(name, about)),
        );
        let named = names.iter().filter_map(|name| crate::find(name));
        let ungrouped = TOOLS
            .iter()
            .filter(|tool| names.is_empty() && !GROUPS.iter().any(|(_, names)| names.contains(&tool.name)));
        text.extend(named.chain(ungrouped).map(|tool| line(tool.name, tool.about)));
    }
    if !all {
        text += "\ndohle help --all also lists the tools for tests and Helm charts.\n";
    }
    text
}

pub(crate) fn unknown_tool(name: &str) -> String {
    let hint = match suggestions(name).as_slice() {
        [] => String::new(),
        names => format!(" Did you mean {}?", names.join(" or ")),
    };
    format!("Unknown tool {name:?}.{hint}\ndohle help --all lists all tools.")
}

fn suggestions(typed: &str) -> Vec<&'static str> {
    let typed = typed.to_lowercase().replace('_', "-");
    let typed = typed.trim_start_matches('-').trim_start_matches("kafka-").trim_end_matches(".sh");
    if let Some((_, name)) = SYNONYMS.iter().find(|(word, _)| *word == typed) {
        return vec![*name];
    }
    let names = || {
        [
            "start",
            "adopt",
            "restore",
            "agent",
            "tables",
            "rest",
            "schema-registry",
            "help",
            "version",
        ]
        .into_iter()
        .chain(TOOLS.iter().map(|tool| tool.name))
    };
    let containing: Vec<&str> = names()
        .filter(|name| typed.len() >= PART_CHARS_MIN && name.contains(typed))
        .collect();
    match containing.is_empty() {
        true => nearest(typed, names()).into_iter().collect(),
        false => containing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_near_miss_names_the_tool() {
        for (typed, meant) in [
            ("stauts", &["status"][..]),
            ("strat", &["start"]),
            ("topic", &["topics"]),
            ("kafka-topics.sh", &["topics"]),
            ("consumer-group", &["consumer-groups"]),
            ("health", &["status"]),
            ("perf", &["producer-perf-test", "consumer-perf-test"]),
            ("xylophone", &[]),
            ("", &[]),
        ] {
            assert_eq!(suggestions(typed), meant, "{typed}");
        }
    }

    #[test]
    fn every_tool_is_listed_once() {
        let text = overview(true);
        assert!(!overview(false).contains("verifiable-producer"));
        assert!(
            TOOLS.iter().all(|tool| text.matches(&format!("\n  {} ", tool.name)).count() == 1),
            "{text}"
        );
    }
}
