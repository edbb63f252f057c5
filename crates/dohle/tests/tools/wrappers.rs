//! The scripts under `bin/`: one line each, under the names of Kafka's scripts. And what else a shell offers: completion and man pages.

use crate::harness::BINARY;
use crate::tools::tool::run;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

#[test]
fn every_script_runs_the_tool_of_its_name() {
    // Away from the repository, the scripts find the binary on the path.
    let folder = tempfile::tempdir().unwrap();
    let mut seen = 0;
    for script in fs::read_dir(scripts()).unwrap().map(|entry| entry.unwrap().path()) {
        let name = script.file_name().unwrap().to_str().unwrap().to_owned();
        let Some(tool) = name.strip_prefix("kafka-").and_then(|name| name.strip_suffix(".sh")) else {
            continue;
        };
        if fs::read_to_string(&script).unwrap().contains("\nDOHLE_SCRIPT=") {
            // It only says how to run Kafka's own.
            continue;
        }
        let copy = folder.path().join(&name);
        fs::copy(&script, &copy).unwrap();
        let path = format!(
            "{}:{}",
            Path::new(BINARY).parent().unwrap().display(),
            std::env::var("PATH").unwrap()
        );
        // Through the shell: a copy that another thread's child still holds open cannot be run itself.
        let output = Command::new("sh").arg(&copy).arg("--help").env("PATH", path).output().unwrap();
        let help = String::from_utf8(output.stdout).unwrap();
        let expected = match tool {
            "server-start" => "dohle start",
            "preferred-replica-election" => "dohle leader-election",
            tool => tool,
        };
        assert!(output.status.success() && help.contains(expected), "{name}: {help}");
        seen += 1;
    }
    assert!(seen >= 19, "{seen} scripts");
}

fn scripts() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../bin")
}

/// A checkout that has only its scripts, and beside it a directory with a link to a link to one of them.
fn checkout_and_link(folder: &Path) -> (PathBuf, PathBuf) {
    let checkout = folder.join("a checkout");
    fs::create_dir(&checkout).unwrap();
    fs::write(checkout.join("Cargo.toml"), "").unwrap();
    // By another process: a file that this one has open for writing cannot be run by its children.
    assert!(
        Command::new("cp")
            .arg("-R")
            .arg(scripts())
            .arg(&checkout)
            .status()
            .unwrap()
            .success()
    );
    fs::create_dir(folder.join("links")).unwrap();
    symlink("../a checkout/bin/kafka-topics.sh", folder.join("links/first")).unwrap();
    symlink("first", folder.join("links/second")).unwrap();
    for program in ["dirname", "readlink"] {
        symlink(Path::new("/usr/bin").join(program), folder.join("links").join(program)).unwrap();
    }
    (checkout, folder.join("links/second"))
}

#[test]
fn a_link_to_a_script_reports_what_to_do_before_a_build_and_finds_the_binary_after_it() {
    let folder = tempfile::tempdir().unwrap();
    let (checkout, link) = checkout_and_link(folder.path());
    let help = |environment: &[(&str, &str)]| {
        let mut command = Command::new(&link);
        command.arg("--help").env_clear().env("PATH", folder.path().join("links"));
        let output = command.envs(environment.iter().copied()).output().unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        )
    };
    let (code, text) = help(&[]);
    assert!(
        code == 127 && text.contains("cargo build --release") && text.contains("a checkout"),
        "{text}"
    );
    for built in ["target/quick", "target/release"].map(|profile| checkout.join(profile)) {
        fs::create_dir_all(&built).unwrap();
        symlink(BINARY, built.join("dohle")).unwrap();
        let (code, text) = help(&[]);
        assert!(code == 0 && text.contains("--replication-factor"), "{text}");
        fs::remove_dir_all(built).unwrap();
    }
    let (code, text) = help(&[("DOHLE_BINARY", "/no/dohle")]);
    assert!(code == 127 && text.contains("DOHLE_BINARY is /no/dohle"), "{text}");
}

#[test]
fn bash_completes_tools_servers_flags_and_values() {
    let folder = tempfile::tempdir().unwrap();
    let script = folder.path().join("dohle.bash");
    fs::write(&script, run(&["completion", "bash"]).quiet()).unwrap();
    let ask = r#". "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _dohle dohle "${@: -1}" "${@: -2:1}"; echo "${COMPREPLY[*]}""#;
    for (typed, offered) in [
        ("dohle console-p", "console-producer"),
        ("dohle console-consumer --from-b", "--from-beginning"),
        ("dohle status --format j", "json"),
        ("dohle start --data", "--data-dir"),
        ("dohle agent check --na", "--name"),
        ("dohle rest start --boot", "--bootstrap-server"),
        ("dohle zookeeper im", "import"),
    ] {
        let output = Command::new("bash")
            .args(["-c", ask])
            .arg(&script)
            .args(typed.split(' '))
            .output()
            .unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), offered, "{typed}: {output:?}");
    }
    assert!(run(&["completion", "csh"]).failed().contains("zsh"));
}

#[test]
fn every_flag_of_every_help_is_in_a_man_page() {
    let folder = tempfile::tempdir().unwrap();
    run(&["man-pages", folder.path().to_str().unwrap()]).quiet();
    let overview = run(&["help", "--all"]).quiet();
    let listed = overview
        .lines()
        .filter_map(|line| line.strip_prefix("  ")?.split([' ', ',']).next());
    let mut commands: Vec<Vec<&str>> = listed
        .filter(|name| !["rest", "schema-registry"].contains(name))
        .map(|name| vec![name])
        .collect();
    commands.extend([vec!["rest", "start"], vec!["zookeeper", "start"], vec!["storage", "format"]]);
    for words in commands {
        let name = format!("dohle-{}.1", words.join("-"));
        let page = fs::read_to_string(folder.path().join(&name)).expect(&name).replace("\\-", "-");
        let help = run(&[words.as_slice(), &["--help"]].concat()).quiet();
        let flags: Vec<&str> = help.split([' ', '\n']).filter(|word| word.starts_with("--")).collect();
        assert!(!flags.is_empty(), "{help}");
        for flag in flags
            .iter()
            .filter_map(|flag| flag.split(|c: char| c != '-' && !c.is_alphanumeric()).next())
        {
            assert!(page.contains(flag), "{name} lacks {flag}");
        }
    }
    let file = folder.path().join("dohle.1");
    assert!(
        run(&["man-pages", file.to_str().unwrap()])
            .failed()
            .contains("dohle.1 cannot be written")
    );
}
