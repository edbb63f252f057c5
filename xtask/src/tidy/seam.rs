//! The crates that the simulator runs reach sockets, host names and threads only through `dohle_service::system`.

use super::Source;

/// Pure crates have a stricter rule.
const SIMULATED: &[&str] = &[
    "base/client-core",
    "base/raft",
    "base/remote-store",
    "base/storage",
    "client",
    "core/controller-runtime",
    "core/coordinator-runtime",
    "core/network",
    "core/node-config",
    "core/quorum",
    "core/replication-runtime",
    "features/backup-runtime",
    "features/mirror-runtime",
    "features/registry-runtime",
    "features/restore",
    "features/share-runtime",
    "features/tier-runtime",
    "node/broker",
    "node/broker-admin",
    "node/broker-startup",
    "tools/table-runtime",
];

const BYPASSES: &[&str] = &[
    "spawn_blocking",
    "block_on(",
    "thread::Builder",
    "thread::spawn",
    "thread::scope",
    "TcpStream::connect",
    "TcpListener::bind",
    "TcpSocket",
    "BoundSocket",
    "bind_dual_stack",
    "UdpSocket",
    "lookup_host",
    "to_socket_addrs",
];

/// The ends of paths, and the prefix of the calls that each may make.
const EXCEPTIONS: &[(&str, &str)] = &[
    // These start no thread in a simulation.
    ("storage/src/committer.rs", "thread::"),
    ("storage/src/watchdog.rs", "thread::"),
    ("storage/src/watchdog/io_threads.rs", "thread::"),
    ("storage/src/watchdog/read_check.rs", "thread::"),
    ("storage/src/journal/background.rs", "thread::"),
    ("storage/src/write_back.rs", "thread::"),
    ("storage/src/watchdog/startup.rs", "thread::"),
    ("replication-runtime/src/table.rs", "thread::"),
    // These own the runtime of a process.
    ("broker-startup/src/start.rs", "block_on"),
    ("broker-startup/src/spare_workers.rs", "spawn_blocking"),
    ("restore/src/command.rs", "block_on"),
    ("table-runtime/src/command.rs", "block_on"),
    ("table-runtime/src/embedded.rs", "block_on"),
    ("table-runtime/src/embedded.rs", "thread::"),
    ("node-config/src/config/secure/join_handshake.rs", "block_on"),
    // Not simulated: HTTP, several log directories, share groups that read from the remote store, and a directory as the store.
    ("broker-startup/src/http.rs", "bind_dual_stack"),
    ("table-runtime/src/metrics.rs", "TcpListener::bind"),
    ("replication-runtime/src/directories/volumes.rs", "thread::"),
    ("replication-runtime/src/local_replica/share_reads.rs", "block_on"),
    ("remote-store/src/store.rs", "spawn_blocking"),
];

pub(super) fn check(sources: &[Source]) -> Vec<String> {
    let mut found = Vec::new();
    for source in sources.iter().filter(|source| is_simulated(source)) {
        let is_excepted = |call: &str| {
            EXCEPTIONS
                .iter()
                .any(|(file, prefix)| source.path.ends_with(file) && call.starts_with(prefix))
        };
        let code = source.text.split("\n#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let code = code.replace("system::spawn_blocking", "");
        for (line, number) in code.lines().zip(1..).filter(|(line, _)| !line.trim_start().starts_with("//")) {
            for call in BYPASSES.iter().filter(|call| line.contains(**call) && !is_excepted(call)) {
                let path = source.path.display();
                found.push(format!(
                    "{path}:{number}: the simulator cannot run `{call}`: use dohle_service::system"
                ));
            }
        }
    }
    found
}

fn is_simulated(source: &Source) -> bool {
    let is_test = source
        .path
        .iter()
        .any(|part| part == "tests" || part.to_string_lossy().ends_with("tests.rs"));
    source.is_rust() && !is_test && SIMULATED.iter().any(|name| source.is_under(&format!("crates/{name}/src")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_simulated_product_code_must_use_the_seam() {
        for (path, text, findings) in [
            ("crates/core/replication-runtime/src/a.rs", "tokio::task::spawn_blocking(f)", 1),
            (
                "crates/core/replication-runtime/src/a.rs",
                "#[cfg(test)]\nmod tests;\nset.spawn_blocking(f)",
                1,
            ),
            ("crates/core/replication-runtime/src/a.rs", "system::spawn_blocking(f)", 0),
            ("crates/core/replication-runtime/src/tests/a.rs", "thread::spawn(f)", 0),
            ("crates/agent/agent/src/a.rs", "thread::spawn(f)", 0),
            ("crates/base/storage/src/committer.rs", "thread::spawn(f)\nTcpStream::connect(a)", 1),
        ] {
            let source = Source {
                path: path.into(),
                text: text.into(),
            };
            assert_eq!(check(&[source]).len(), findings, "{path}: {text}");
        }
    }
}
