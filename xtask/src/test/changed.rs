//! `--changed`: the tests that a diff can affect. A file that no rule here knows selects everything.

use super::parts::{ON_THREE_NODES, SUITES};
use super::selection::Selection;
use crate::process::{cargo, command, output, root};
use anyhow::{Context, Result};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;

/// The crates in the binary that a node and its tools do not use, each with the modules of `crates/dohle/tests` and the Python tests that
/// run it. Any other crate in the binary can affect every test that runs the binary.
const SERVICES: &[(&str, &[&str], &[&str])] = &[
    ("dohle-adopt", &[], &["tests/migration"]),
    ("dohle-restore", &[], &["tests/tiered"]),
    ("dohle-agent", &["agent"], &["tests/agent", "tests/clients/test_released.py"]),
    (
        "dohle-keeper-server",
        &["tools::zookeeper", "differential::zookeeper"],
        &["tests/keeper", "tests/clients/test_released.py"],
    ),
    (
        "dohle-rest",
        &["rest"],
        &[
            "tests/console",
            "tests/packages",
            "tests/clients/test_console_calls.py",
            "tests/clients/test_group_tools.py",
            "tests/clients/test_kerberos.py",
            "tests/clients/test_login_sources.py",
            "tests/clients/test_quickstart.py",
            "tests/clients/test_rest.py",
            "tests/clients/test_rest_clients.py",
            "tests/clients/test_rest_schemas.py",
            "tests/clients/test_rest_security.py",
            "tests/clients/test_rest_v3.py",
            "tests/clients/test_schema_registry.py",
            "tests/clients/test_schema_tools.py",
            "tests/clients/test_schema_validation.py",
            "tests/clients/test_security_report.py",
            "tests/cluster/test_monitoring.py",
            "tests/cluster/test_manual.py",
            "tests/cluster/test_schema_registry.py",
            "tests/cluster/test_tools.py",
            "tests/mirror/test_copying.py",
            "tests/agent/test_schemas.py",
            "tests/tiered/test_tools.py",
            "tests/upgrade/test_registry_upgrade.py",
        ],
    ),
];

/// The modules of `crates/dohle/tests` that start any of the services.
const OF_ALL_SERVICES: &[&str] = &["server", "tools::version", "tools::wrappers"];

/// A package of the workspace.
struct Crate {
    name: String,
    /// Relative to the root.
    folder: String,
    /// The packages that its library or program is built with.
    dependencies: Vec<String>,
    /// Those that only its tests use.
    dev_dependencies: Vec<String>,
}

/// For the work tree, untracked files included, against `revision`. Without one, against the point where the branch left its upstream, or
/// else main.
pub(super) fn since(revision: Option<&str>) -> Result<Selection> {
    let git = |arguments: &[&str]| output(command("git", arguments));
    let base = match revision {
        Some(revision) => git(&["rev-parse", "--verify", "--end-of-options", &format!("{revision}^{{commit}}")])
            .with_context(|| format!("`{revision}` is no commit"))?,
        None => ["@{upstream}", "origin/main", "main"]
            .iter()
            .find_map(|branch| git(&["merge-base", "HEAD", branch]).ok())
            .context("the branch has no upstream, and there is no main; name a commit after --changed")?,
    };
    let listing =
        git(&["diff", "--name-only", "--no-renames", "-z", base.trim()])? + &git(&["ls-files", "-z", "--others", "--exclude-standard"])?;
    let paths = Vec::from_iter(listing.split('\0').filter(|path| !path.is_empty()));
    println!("{} files differ from {:.7}", paths.len(), base);
    select(&paths, &workspace()?)
}

fn workspace() -> Result<Vec<Crate>> {
    let metadata: Value = serde_json::from_str(&output(cargo(&["metadata", "--no-deps", "--format-version=1"]))?)?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut crates = Vec::new();
    for package in metadata["packages"].as_array().context("cargo lists no packages")? {
        let dependencies = |is_dev: bool| {
            let all = package["dependencies"].as_array().into_iter().flatten();
            Vec::from_iter(
                all.filter(|other| (other["kind"] == "dev") == is_dev)
                    .map(|other| text(&other["name"])),
            )
        };
        let manifest = text(&package["manifest_path"]);
        crates.push(Crate {
            name: text(&package["name"]),
            folder: Path::new(&manifest).with_file_name("").strip_prefix(root())?.display().to_string(),
            dependencies: dependencies(false),
            dev_dependencies: dependencies(true),
        });
    }
    Ok(crates)
}

fn select(paths: &[&str], crates: &[Crate]) -> Result<Selection> {
    let mut selection = Selection::default();
    let mut changed = BTreeSet::new();
    for path in paths {
        selection.add("style");
        selection.add("scripts");
        match owner(path, crates) {
            Some(owner) if owner.name == "xtask" => return Ok(Selection::all()),
            Some(owner) if Path::new(path).starts_with(Path::new(&owner.folder).join("tests")) => {
                selection.add("lints");
                selection.add_test("rust", &format!("package(={})", owner.name));
            }
            Some(owner) => drop(changed.insert(owner.name.as_str())),
            None if path.ends_with(".md") || add_python_test(path, &mut selection) => {}
            None => return Ok(Selection::all()),
        }
        add_readers(path, crates, &mut selection)?;
    }
    add_crates(changed, crates, &mut selection);
    Ok(selection)
}

fn owner<'a>(path: &str, crates: &'a [Crate]) -> Option<&'a Crate> {
    let path = if path.starts_with("fuzz/") { "crates/fuzz-replay" } else { path };
    crates.iter().find(|member| Path::new(path).starts_with(&member.folder))
}

/// A test file by itself, and the whole suite for any other file in it. False for a file that is in no suite, or that others may use:
/// the clients' programs and packages serve all suites.
fn add_python_test(path: &str, selection: &mut Selection) -> bool {
    let Some((suite, _)) = path.strip_prefix("tests/").and_then(|below| below.split_once('/')) else {
        return false;
    };
    let is_test = path.contains("/test_") && path.ends_with(".py") && root().join(path).exists();
    match suite {
        "upgrade" => selection.add("upgrade"),
        _ if !SUITES.contains(&suite) || suite == "clients" && !is_test => return false,
        _ if is_test => selection.add_test("python", path),
        _ => selection.add_test("python", &format!("tests/{suite}")),
    }
    if ON_THREE_NODES.contains(&path) {
        selection.add_test("three-nodes", path);
    }
    true
}

/// Tests read pages, import other tests, and include files of other crates by `#[path]`: cargo knows none of these dependencies.
fn add_readers(path: &str, crates: &[Crate], selection: &mut Selection) -> Result<()> {
    let name = path.rsplit('/').next().unwrap_or(path);
    let mut grep = command("git", &["grep", "-lF"]);
    // With the quote that ends a string, which leaves out comments.
    match (path.strip_prefix("crates/"), name.rsplit_once('.')) {
        (Some(below), _) => grep.args(["-e", &format!("{below}\"")]),
        (None, Some((_, "md"))) => grep.args(["-e", &format!("{name}\"")]),
        (None, Some((module, "py"))) => grep.args(["-e", &format!("from {module} import"), "-e", &format!("{path}::")]),
        (None, _) => return Ok(()),
    };
    let found = grep.args(["--", "*.rs", "*.py", ":!xtask"]).output()?;
    for reader in String::from_utf8_lossy(&found.stdout).lines() {
        match owner(reader, crates) {
            Some(owner) => selection.add_test("rust", &format!("package(={})", owner.name)),
            None if reader.starts_with("tests/") && !add_python_test(reader, selection) => selection.add("python"),
            None => {}
        }
    }
    Ok(())
}

/// The tests of the `changed` crates and of all that are built with them.
fn add_crates(changed: BTreeSet<&str>, crates: &[Crate], selection: &mut Selection) {
    let is_binary_changed = changed.contains("dohle");
    let mut affected = changed;
    let uses = |affected: &BTreeSet<&str>, dependencies: &[String]| dependencies.iter().any(|name| affected.contains(name.as_str()));
    while let Some(user) = crates
        .iter()
        .find(|member| !affected.contains(&*member.name) && uses(&affected, &member.dependencies))
    {
        affected.insert(&user.name);
    }
    for member in crates
        .iter()
        .filter(|member| affected.contains(&*member.name) || uses(&affected, &member.dev_dependencies))
    {
        selection.add("lints");
        selection.add("doctests");
        match member.name.as_str() {
            "dohle" => add_binary(is_binary_changed, &affected, &member.dependencies, selection),
            // It has no tests.
            "dohle-instructions" => {}
            name => selection.add_test("rust", &format!("package(={name})")),
        }
    }
}

fn add_binary(is_changed: bool, affected: &BTreeSet<&str>, dependencies: &[String], selection: &mut Selection) {
    let is_service = |name: &str| SERVICES.iter().any(|(service, ..)| *service == name);
    if is_changed
        || dependencies
            .iter()
            .any(|name| affected.contains(name.as_str()) && !is_service(name))
    {
        selection.add_test("rust", "package(=dohle)");
        ["python", "three-nodes", "upgrade"]
            .into_iter()
            .for_each(|part| selection.add(part));
    }
    for (_, modules, tests) in SERVICES.iter().filter(|(service, ..)| affected.contains(service)) {
        selection.add_test(
            "rust",
            &format!("package(=dohle) & test(/^({})::/)", [modules, OF_ALL_SERVICES].concat().join("|")),
        );
        for test in *tests {
            selection.add_test(if test.starts_with("tests/upgrade") { "upgrade" } else { "python" }, test);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(path: &str, part: &str) -> Option<Vec<String>> {
        let selection = select(&[path], &workspace().unwrap()).unwrap();
        selection.tests(part).map(|tests| tests.iter().cloned().collect())
    }

    #[test]
    fn a_service_selects_its_own_tests_and_those_of_its_users() {
        let path = "crates/agent-config/src/lib.rs";
        let rust = selected(path, "rust").unwrap();
        assert!(rust.contains(&"package(=dohle-agent)".to_owned()), "{rust:?}");
        assert!(!rust.contains(&"package(=dohle-broker)".to_owned()), "{rust:?}");
        assert!(selected(path, "python").unwrap().contains(&"tests/agent".to_owned()));
        assert!(rust.contains(&"package(=dohle-fuzz-replay)".to_owned()), "{rust:?}");
        assert_eq!(selected(path, "three-nodes"), None);
    }

    #[test]
    fn a_crate_of_the_node_selects_all_tests_of_the_binary() {
        for part in ["python", "three-nodes", "upgrade"] {
            assert_eq!(selected("crates/storage/src/lib.rs", part), Some(Vec::new()), "{part}");
        }
    }

    #[test]
    fn a_test_selects_itself_and_those_that_include_it() {
        assert_eq!(
            selected("tests/keeper/test_tls.py", "python").unwrap(),
            ["tests/keeper/test_tls.py"]
        );
        assert_eq!(selected("tests/keeper/test_tls.py", "rust"), None);
        assert_eq!(selected("tests/keeper/test_deleted.py", "python").unwrap(), ["tests/keeper"]);
        let python = selected("tests/clients/test_rights.py", "python").unwrap();
        assert!(python.contains(&"tests/clients/test_rights_matrix.py".to_owned()), "{python:?}");
        let rust = selected("crates/dohle/tests/harness/ports.rs", "rust").unwrap();
        assert!(rust.contains(&"package(=dohle-broker)".to_owned()), "{rust:?}");
    }

    #[test]
    fn a_page_selects_the_tests_that_read_it() {
        assert!(
            selected("docs/operating/backup.md", "rust")
                .unwrap()
                .contains(&"package(=dohle)".to_owned())
        );
    }

    #[test]
    fn an_unknown_file_selects_everything_and_no_file_nothing() {
        let crates = workspace().unwrap();
        for path in [
            "Cargo.lock",
            "tests/harness/node.py",
            "tests/clients/requirements.txt",
            "bin/kafka-topics.sh",
            "xtask/src/main.rs",
        ] {
            assert_eq!(select(&[path], &crates).unwrap(), Selection::all(), "{path}");
        }
        assert!(select(&[], &crates).unwrap().is_empty());
    }

    #[test]
    fn a_python_test_that_starts_the_rest_proxy_is_listed() {
        let grep = [
            "grep",
            "-lE",
            "(rest[._]listeners|console[._]listener)|harness.(rest|console)([^a-z]|$)",
            "tests/*/test_*.py",
        ];
        let listed = ["python", "upgrade"].map(|part| selected("crates/rest/src/lib.rs", part).unwrap());
        for test in output(command("git", &grep)).unwrap().lines() {
            assert!(listed.iter().flatten().any(|path| test.starts_with(path)), "add {test} to SERVICES");
        }
    }

    #[test]
    fn the_tests_of_the_services_exist() {
        for (_, modules, tests) in SERVICES {
            for module in modules.iter().chain(OF_ALL_SERVICES) {
                let path = root().join("crates/dohle/tests").join(module.replace("::", "/"));
                assert!(path.is_dir() || path.with_extension("rs").is_file(), "{module}");
            }
            assert!(tests.iter().all(|test| root().join(test).exists()), "{tests:?}");
        }
    }
}
