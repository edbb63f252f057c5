//! Which of our crates may depend on which. The table is the architecture: see ARCHITECTURE.md before you add an arrow.

use crate::process::{cargo, output};
use anyhow::{Context, Result};
use std::collections::BTreeMap;

pub(super) const ALLOWED: &[(&str, &[&str])] = &[
    ("dohle-text", &[]),
    ("dohle-regex", &[]),
    ("dohle-schema", &["dohle-regex"]),
    ("dohle-service", &[]),
    ("dohle-protocol-derive", &[]),
    ("dohle-protocol", &["dohle-protocol-derive"]),
    ("dohle-storage", &["dohle-protocol"]),
    (
        "dohle-adopt",
        &[
            "dohle-adopt-logs",
            "dohle-adopt-plan",
            "dohle-client-core",
            "dohle-keeper-client",
            "dohle-keeper-server",
            "dohle-metadata",
            "dohle-node",
            "dohle-protocol",
            "dohle-quorum",
            "dohle-storage",
            "dohle-text",
        ],
    ),
    ("dohle-adopt-logs", &["dohle-protocol", "dohle-storage"]),
    ("dohle-metadata", &["dohle-protocol", "dohle-regex", "dohle-text", "dohle-tier"]),
    ("dohle-adopt-plan", &["dohle-metadata", "dohle-protocol"]),
    ("dohle-balancer", &["dohle-metadata", "dohle-protocol"]),
    ("dohle-replication", &["dohle-protocol"]),
    ("dohle-mirror", &["dohle-protocol", "dohle-regex"]),
    (
        "dohle-mirror-runtime",
        &[
            "dohle-adopt-logs",
            "dohle-backup",
            "dohle-client-core",
            "dohle-controller-client",
            "dohle-coordinator",
            "dohle-coordinator-runtime",
            "dohle-metadata",
            "dohle-mirror",
            "dohle-node",
            "dohle-protocol",
            "dohle-replica",
            "dohle-service",
            "dohle-storage",
            "dohle-tier-runtime",
        ],
    ),
    ("dohle-assignor", &[]),
    ("dohle-coordinator", &["dohle-assignor", "dohle-protocol", "dohle-regex"]),
    ("dohle-coordinator-json", &["dohle-protocol"]),
    ("dohle-share", &["dohle-protocol"]),
    ("dohle-tier", &["dohle-protocol"]),
    (
        "dohle-backup",
        &["dohle-metadata", "dohle-protocol", "dohle-registry", "dohle-tier"],
    ),
    (
        "dohle-backup-runtime",
        &[
            "dohle-backup",
            "dohle-metadata",
            "dohle-node",
            "dohle-protocol",
            "dohle-remote-store",
            "dohle-replica",
            "dohle-service",
            "dohle-storage",
        ],
    ),
    (
        "dohle-restore",
        &[
            "dohle-backup",
            "dohle-controller-client",
            "dohle-metadata",
            "dohle-node",
            "dohle-protocol",
            "dohle-quorum",
            "dohle-remote-store",
            "dohle-service",
            "dohle-storage",
            "dohle-text",
            "dohle-tier",
            "dohle-tier-runtime",
        ],
    ),
    ("dohle-auth", &["dohle-protocol"]),
    ("dohle-kerberos", &["dohle-auth", "dohle-regex", "dohle-service", "dohle-text"]),
    ("dohle-tls", &["dohle-regex", "dohle-text"]),
    ("dohle-telemetry", &["dohle-metadata", "dohle-protocol", "dohle-schema"]),
    ("dohle-keeper", &[]),
    (
        "dohle-keeper-client",
        &["dohle-auth", "dohle-kerberos", "dohle-keeper", "dohle-service"],
    ),
    ("dohle-sim-core", &[]),
    (
        "dohle-sim-nodes",
        &[
            "dohle-broker",
            "dohle-cli",
            "dohle-client",
            "dohle-client-core",
            "dohle-coordinator",
            "dohle-metadata",
            "dohle-node",
            "dohle-protocol",
            "dohle-replication",
            "dohle-restore",
            "dohle-service",
            "dohle-share",
            "dohle-sim-core",
            "dohle-storage",
            "dohle-tier",
        ],
    ),
    (
        "dohle-sim",
        &[
            "dohle-protocol",
            "dohle-coordinator",
            "dohle-share",
            "dohle-sim-core",
            "dohle-keeper",
            "dohle-tier",
            "dohle-metadata",
            "dohle-storage",
            "dohle-quorum",
            "dohle-raft",
            "dohle-replication",
        ],
    ),
    (
        "dohle-client",
        &["dohle-auth", "dohle-client-core", "dohle-protocol", "dohle-service"],
    ),
    (
        "dohle-client-core",
        &[
            "dohle-kerberos",
            "dohle-protocol",
            "dohle-regex",
            "dohle-text",
            "dohle-auth",
            "dohle-tls",
            "dohle-service",
        ],
    ),
    (
        "dohle-remote-store",
        &["dohle-client-core", "dohle-service", "dohle-text", "dohle-tls"],
    ),
    ("dohle-raft", &["dohle-protocol", "dohle-service", "dohle-storage"]),
    (
        "dohle-keeper-server",
        &[
            "dohle-kerberos",
            "dohle-auth",
            "dohle-keeper",
            "dohle-protocol",
            "dohle-raft",
            "dohle-storage",
            "dohle-text",
            "dohle-tls",
            "dohle-service",
        ],
    ),
    (
        "dohle-quorum",
        &["dohle-protocol", "dohle-storage", "dohle-metadata", "dohle-raft", "dohle-service"],
    ),
    (
        "dohle-node",
        &[
            "dohle-kerberos",
            "dohle-auth",
            "dohle-client-core",
            "dohle-coordinator",
            "dohle-keeper-client",
            "dohle-metadata",
            "dohle-protocol",
            "dohle-quorum",
            "dohle-service",
            "dohle-storage",
            "dohle-text",
            "dohle-tls",
        ],
    ),
    (
        "dohle-server",
        &[
            "dohle-kerberos",
            "dohle-auth",
            "dohle-client-core",
            "dohle-coordinator",
            "dohle-metadata",
            "dohle-node",
            "dohle-protocol",
            "dohle-quorum",
            "dohle-replication",
            "dohle-service",
            "dohle-tls",
        ],
    ),
    // Neither the request server nor the controller client: replicas are tested without a listener.
    (
        "dohle-replica",
        &[
            "dohle-client-core",
            "dohle-metadata",
            "dohle-node",
            "dohle-protocol",
            "dohle-quorum",
            "dohle-replication",
            "dohle-service",
            "dohle-storage",
            "dohle-text",
        ],
    ),
    (
        "dohle-controller-client",
        &[
            "dohle-balancer",
            "dohle-auth",
            "dohle-client-core",
            "dohle-metadata",
            "dohle-node",
            "dohle-protocol",
            "dohle-quorum",
            "dohle-server",
            "dohle-service",
            "dohle-storage",
            "dohle-text",
        ],
    ),
    (
        "dohle-coordinator-runtime",
        &[
            "dohle-client-core",
            "dohle-controller-client",
            "dohle-coordinator",
            "dohle-metadata",
            "dohle-node",
            "dohle-protocol",
            "dohle-replica",
            "dohle-replication",
            "dohle-server",
            "dohle-service",
            "dohle-storage",
        ],
    ),
    (
        "dohle-share-runtime",
        &[
            "dohle-client-core",
            "dohle-controller-client",
            "dohle-coordinator",
            "dohle-coordinator-runtime",
            "dohle-metadata",
            "dohle-node",
            "dohle-protocol",
            "dohle-replica",
            "dohle-replication",
            "dohle-service",
            "dohle-share",
            "dohle-storage",
        ],
    ),
    ("dohle-registry", &["dohle-schema"]),
    (
        "dohle-registry-runtime",
        &[
            "dohle-controller-client",
            "dohle-coordinator",
            "dohle-coordinator-runtime",
            "dohle-metadata",
            "dohle-node",
            "dohle-protocol",
            "dohle-registry",
            "dohle-replica",
            "dohle-schema",
            "dohle-server",
            "dohle-service",
            "dohle-storage",
        ],
    ),
    (
        "dohle-tier-runtime",
        &[
            "dohle-controller-client",
            "dohle-metadata",
            "dohle-node",
            "dohle-protocol",
            "dohle-remote-store",
            "dohle-replica",
            "dohle-service",
            "dohle-storage",
            "dohle-tier",
        ],
    ),
    (
        "dohle-container",
        &[
            "dohle-auth",
            "dohle-client-core",
            "dohle-controller-client",
            "dohle-keeper-client",
            "dohle-metadata",
            "dohle-node",
            "dohle-protocol",
            "dohle-service",
            "dohle-storage",
            "dohle-text",
        ],
    ),
    (
        "dohle-broker",
        &[
            "dohle-mirror-runtime",
            "dohle-container",
            "dohle-backup-runtime",
            "dohle-tier-runtime",
            "dohle-registry-runtime",
            "dohle-share-runtime",
            "dohle-auth",
            "dohle-client-core",
            "dohle-controller-client",
            "dohle-coordinator",
            "dohle-coordinator-runtime",
            "dohle-keeper-client",
            "dohle-metadata",
            "dohle-node",
            "dohle-protocol",
            "dohle-quorum",
            "dohle-regex",
            "dohle-replica",
            "dohle-replication",
            "dohle-server",
            "dohle-service",
            "dohle-storage",
            "dohle-telemetry",
            "dohle-tls",
        ],
    ),
    (
        "dohle-registry-client",
        &["dohle-client", "dohle-protocol", "dohle-schema", "dohle-tls"],
    ),
    ("dohle-agent-config", &["dohle-text"]),
    (
        "dohle-hbase-client",
        &["dohle-keeper-client", "dohle-kerberos", "dohle-schema", "dohle-service"],
    ),
    (
        "dohle-agent",
        &[
            "dohle-hbase-client",
            "dohle-keeper-client",
            "dohle-kerberos",
            "dohle-remote-store",
            "dohle-registry-client",
            "dohle-schema",
            "dohle-agent-config",
            "dohle-auth",
            "dohle-protocol",
            "dohle-client",
            "dohle-storage",
            "dohle-regex",
            "dohle-text",
            "dohle-tls",
            "dohle-service",
        ],
    ),
    (
        "dohle-cli",
        &[
            "dohle-kerberos",
            "dohle-balancer",
            "dohle-mirror",
            "dohle-registry-client",
            "dohle-schema",
            "dohle-coordinator-json",
            "dohle-auth",
            "dohle-protocol",
            "dohle-client",
            "dohle-keeper-client",
            "dohle-storage",
            "dohle-regex",
            "dohle-text",
            "dohle-tier",
            "dohle-tls",
            "dohle-service",
        ],
    ),
    (
        "dohle-rest",
        &[
            "dohle-mirror",
            "dohle-registry-client",
            "dohle-schema",
            "dohle-coordinator-json",
            "dohle-protocol",
            "dohle-client",
            "dohle-regex",
            "dohle-text",
            "dohle-auth",
            "dohle-tls",
            "dohle-service",
        ],
    ),
    (
        "dohle",
        &[
            "dohle-adopt",
            "dohle-agent",
            "dohle-broker",
            "dohle-cli",
            "dohle-client",
            "dohle-container",
            "dohle-keeper-server",
            "dohle-protocol",
            "dohle-rest",
            "dohle-restore",
        ],
    ),
    (
        "dohle-fuzz-replay",
        &[
            "dohle-kerberos",
            "dohle-adopt-logs",
            "dohle-adopt-plan",
            "dohle-agent-config",
            "dohle-auth",
            "dohle-coordinator",
            "dohle-keeper",
            "dohle-metadata",
            "dohle-protocol",
            "dohle-regex",
            "dohle-schema",
            "dohle-service",
            "dohle-registry",
            "dohle-share",
            "dohle-storage",
            "dohle-text",
            "dohle-tier",
            "dohle-tls",
        ],
    ),
    ("dohle-floor", &["dohle-protocol"]),
    ("dohle-load", &["dohle-keeper", "dohle-protocol"]),
    ("dohle-instructions", &["dohle-protocol", "dohle-storage"]),
    ("dohle-test-features", &[]),
    ("xtask", &[]),
];

pub(super) fn check() -> Result<Vec<String>> {
    let metadata: serde_json::Value = serde_json::from_str(&output(cargo(&["metadata", "--no-deps", "--format-version", "1"]))?)?;
    let allowed: BTreeMap<&str, &[&str]> = ALLOWED.iter().copied().collect();
    let mut found = Vec::new();
    let packages = metadata["packages"].as_array().context("cargo metadata lists no packages")?;
    let removed = allowed
        .keys()
        .filter(|name| packages.iter().all(|package| package["name"] != **name));
    found.extend(removed.map(|name| format!("{name}: in the table of layers, but not in the workspace")));
    for package in packages {
        let name = package["name"].as_str().unwrap_or_default();
        let Some(may_import) = allowed.get(name) else {
            found.push(format!("{name}: not in the table of layers (xtask/src/tidy/arrows.rs)"));
            continue;
        };
        for dependency in package["dependencies"].as_array().into_iter().flatten() {
            let target = dependency["name"].as_str().unwrap_or_default();
            if !name.starts_with("dohle-sim")
                && dependency["features"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .any(|feature| feature == "mutants")
            {
                found.push(format!(
                    "{name} asks for the seeded bugs of {target}: they are for the simulator alone"
                ));
            }
            let is_test_only = dependency["kind"].as_str() == Some("dev");
            if allowed.contains_key(target) && !is_test_only && !may_import.contains(&target) {
                found.push(format!("{name} imports {target}: the layers do not allow that arrow"));
            }
        }
    }
    Ok(found)
}
