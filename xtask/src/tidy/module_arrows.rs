//! THE LAYERS OF THE BROKER. Which modules of `crates/broker` may import which; no other arrow is allowed.
//!
//! A module imports only what stands above it, so that there is no circle, and what a part of a node can touch is seen in its imports. Only
//! `handlers` and those below them know the whole node (`state`).

use super::Source;

const FOLDER: &str = "crates/broker/src";

/// Everybody may import these.
const COMMON: &[&str] = &["limits", "clock", "late", "config", "metrics"];

const ALLOWED: &[(&str, &[&str])] = &[
    ("limits", &[]),
    ("clock", &[]),
    ("late", &[]),
    ("config", &["limits"]),
    ("metrics", &["limits", "clock"]),
    ("logging", &[]),
    ("stop_signals", &[]),
    ("log_directories", &[]),
    ("stored_records", &[]),
    ("login", &[]),
    ("answer", &["stored_records", "login"]),
    ("connection_numbers", &[]),
    ("quotas", &[]),
    ("request_context", &["login", "quotas"]),
    (
        "net",
        &[
            "stored_records",
            "login",
            "answer",
            "connection_numbers",
            "quotas",
            "request_context",
        ],
    ),
    ("rights", &["request_context", "net"]),
    ("cluster", &["quotas", "request_context", "net", "rights"]),
    ("zookeeper", &["cluster"]),
    ("replica", &["stored_records", "connection_numbers", "cluster"]),
    ("coordinator", &["request_context", "cluster", "replica"]),
    ("metadata_applier", &["quotas", "rights", "cluster", "replica", "coordinator"]),
    ("membership", &["net", "cluster", "replica"]),
    ("state", &["quotas", "net", "rights", "cluster", "replica", "coordinator"]),
    (
        "handlers",
        &[
            "logging",
            "stored_records",
            "login",
            "answer",
            "quotas",
            "request_context",
            "rights",
            "cluster",
            "replica",
            "coordinator",
            "state",
        ],
    ),
    (
        "dispatch",
        &[
            "answer",
            "quotas",
            "request_context",
            "net",
            "rights",
            "cluster",
            "state",
            "handlers",
        ],
    ),
    ("apis_page", &["dispatch"]),
    (
        "http",
        &[
            "request_context",
            "net",
            "rights",
            "cluster",
            "replica",
            "coordinator",
            "metadata_applier",
        ],
    ),
    (
        "broker",
        &[
            "log_directories",
            "connection_numbers",
            "quotas",
            "net",
            "rights",
            "cluster",
            "replica",
            "coordinator",
            "metadata_applier",
            "membership",
            "state",
            "http",
            "zookeeper",
        ],
    ),
    ("start", &["logging", "stop_signals", "cluster", "broker"]),
];

pub(super) fn check(sources: &[Source]) -> Vec<String> {
    let mut found = circles(ALLOWED);
    for source in sources.iter().filter(|source| source.is_rust() && source.is_under(FOLDER)) {
        let path = source.path.strip_prefix(FOLDER).expect("it is under the folder");
        let parts: Vec<_> = path.iter().map(|part| part.to_string_lossy()).collect();
        let module = parts[0].trim_end_matches(".rs");
        let is_test = parts.iter().any(|part| part.trim_end_matches(".rs") == "tests");
        if module == "lib" || is_test {
            continue;
        }
        let Some((_, allowed)) = ALLOWED.iter().find(|(name, _)| *name == module) else {
            found.push(format!(
                "{}: not in the table of the broker's modules (xtask/src/tidy/module_arrows.rs)",
                source.path.display()
            ));
            continue;
        };
        for (number, imported) in imports(&source.text) {
            let is_common = COMMON.contains(&&*imported) && !COMMON.contains(&module);
            let is_allowed = is_common || allowed.contains(&&*imported);
            if imported != module && !is_allowed {
                let path = source.path.display();
                found.push(format!(
                    "{path}:{number}: {module} imports {imported}: the layers of the broker do not allow that arrow"
                ));
            }
        }
    }
    found
}

/// Arrows of the table that lead down.
fn circles(table: &[(&str, &[&str])]) -> Vec<String> {
    let mut found = Vec::new();
    for (at, (module, allowed)) in table.iter().enumerate() {
        let is_above = |name: &&&str| table[..at].iter().any(|(above, _)| above == *name);
        for name in allowed.iter().filter(|name| !is_above(name)) {
            found.push(format!(
                "xtask/src/tidy/module_arrows.rs: {module} may import {name}, which is not above it"
            ));
        }
    }
    found
}

/// Modules of the crate that the code names, tests aside, each with its line.
fn imports(text: &str) -> Vec<(usize, String)> {
    let code = text.split("\n#[cfg(test)]\nmod tests").next().unwrap_or_default();
    let mut found = Vec::new();
    for (number, line) in code.lines().enumerate().filter(|(_, line)| !line.trim_start().starts_with("//")) {
        for (at, _) in line.match_indices("crate::") {
            let named = &line[at + "crate::".len()..];
            let paths: Vec<&str> = match named.strip_prefix('{') {
                Some(several) => several.split(',').collect(),
                None => vec![named],
            };
            let names = paths.into_iter().map(|path| {
                let path = path.trim_start();
                path[..path
                    .find(|letter: char| !letter.is_alphanumeric() && letter != '_')
                    .unwrap_or(path.len())]
                    .to_owned()
            });
            // Types of the root are no modules.
            found.extend(
                names
                    .filter(|name| name.starts_with(char::is_lowercase))
                    .map(|name| (number + 1, name)),
            );
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn imports_are_found_however_they_are_written() {
        let text = "//! crate::no\nuse crate::net::listener::X;\npub(crate) use crate::{Broker, state::Y};\nfn f() { crate::clock::now_ms() }\n#[cfg(test)]\nmod tests { use crate::handlers; }";
        let found = imports(text);
        assert_eq!(found, [(2, "net".to_owned()), (3, "state".to_owned()), (4, "clock".to_owned())]);
    }

    #[test]
    fn a_circle_in_the_table_is_found() {
        assert_eq!(circles(ALLOWED), Vec::<String>::new());
        assert_eq!(circles(&[("a", &["b"]), ("b", &["a"])]).len(), 1);
    }
}
