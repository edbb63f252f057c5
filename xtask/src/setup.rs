//! `cargo xtask setup`: what the tests need beside Rust, from the package registries. Does nothing where all is there.

use crate::process::{cargo, command, output, root, run as run_command};
use anyhow::{Context, Result, ensure};
use std::path::PathBuf;
use std::process::Command;

/// Program that must be on the PATH or at an absolute path, and the Debian package that brings it.
const PROGRAMS: &[(&str, &str)] = &[
    ("jq", "jq"),
    ("kcat", "kcat"),
    ("krb5kdc", "krb5-kdc"),
    ("kadmin.local", "krb5-admin-server"),
    ("kinit", "krb5-user"),
    ("curl", "curl"),
    ("chromium", "chromium"),
    ("valgrind", "valgrind"),
    ("wrk", "wrk"),
    ("pgrep", "procps"),
    ("strace", "strace"),
    ("ip", "iproute2"),
    ("faketime", "faketime"),
    ("mkfs.ext4", "e2fsprogs"),
    ("mkfs.xfs", "xfsprogs"),
    ("cc", "build-essential"),
    ("cmake", "cmake"),
    ("bash-static", "bash-static"),
    ("podman", "podman"),
    ("runc", "runc"),
    ("catatonit", "catatonit"),
    ("iptables", "iptables"),
    ("/usr/lib/podman/netavark", "netavark"),
    ("/usr/lib/podman/aardvark-dns", "aardvark-dns"),
    ("update-ca-certificates", "ca-certificates"),
    ("mmdebstrap", "mmdebstrap"),
    ("shellcheck", "shellcheck"),
    ("systemd-nspawn", "systemd-container"),
    ("gpg", "gpg"),
    ("gpg-agent", "gpg-agent"),
    ("gpgv", "gpgv"),
];

/// The Debian packages that `package` and `release` need.
const FOR_RELEASE: &[&str] = &[
    "bash-static",
    "build-essential",
    "busybox-static",
    "ca-certificates",
    "gpg",
    "gpg-agent",
    "podman",
];

/// A program, the argument that makes it print its version, and the oldest version that works. Debian's packages of these are too old.
type Toolchain = (&'static str, &'static str, &'static str);

const PYTHON: Toolchain = ("python3", "--version", "3.15");
const GO: Toolchain = ("go", "version", "1.27");
const JAVA: Toolchain = ("java", "--version", "25");
const JAVAC: Toolchain = ("javac", "--version", "25");
const MAVEN: Toolchain = ("mvn", "--version", "3.10");
const NODE: Toolchain = ("node", "--version", "26");

const ACTIONLINT_VERSION: &str = "1.7.12";

/// A program from crates.io, installed in the [`cache`].
pub(crate) struct CargoTool {
    name: &'static str,
    version: &'static str,
}

pub(crate) const NEXTEST: CargoTool = CargoTool {
    name: "cargo-nextest",
    version: "0.9.132",
};

pub(crate) const DENY: CargoTool = CargoTool {
    name: "cargo-deny",
    version: "0.19.0",
};

pub(crate) const MDBOOK: CargoTool = CargoTool {
    name: "mdbook",
    version: "0.5.2",
};

pub(crate) fn run() -> Result<()> {
    debian_packages()?;
    tools()
}

/// `cargo xtask setup --for-release`
pub(crate) fn for_release() -> Result<()> {
    require(&[PYTHON, JAVAC, MAVEN])?;
    install_missing(FOR_RELEASE)
}

/// Names all that are missing or too old.
fn require(toolchains: &[Toolchain]) -> Result<()> {
    let problems = Vec::from_iter(toolchains.iter().filter_map(|(program, argument, oldest)| {
        let printed = output(command(program, &[argument])).unwrap_or_default();
        let found = printed.lines().next().unwrap_or("none that runs");
        (version_in(found) < version_in(oldest)).then(|| format!("{program} {oldest} or later (found: {found})"))
    }));
    ensure!(
        problems.is_empty(),
        "install these, and put them on the PATH:\n  {}",
        problems.join("\n  ")
    );
    Ok(())
}

/// The parts of the first number with dots, such as `[1, 27, 5]` in `go version go1.27.5 linux/amd64`.
fn version_in(line: &str) -> Vec<u32> {
    let mut numbers = line.split(|character: char| !character.is_ascii_digit() && character != '.');
    let first = numbers.find(|number| !number.is_empty()).unwrap_or_default();
    first.split('.').map_while(|part| part.parse().ok()).collect()
}

/// All but Debian's packages, which it needs. The build needs none of it.
pub(crate) fn tools() -> Result<()> {
    python_packages()?;
    node_packages()?;
    NEXTEST.install()?;
    DENY.install()?;
    run_command(command(&python().to_string_lossy(), &["tests/prepare.py"]))
}

/// For what is the same in every checkout: the scripts of `tests/servers` keep their downloads there, too.
pub(crate) fn cache() -> Result<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let of_user = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
    let folder = variable("DOHLE_TEST_CACHE").or_else(|| Some(of_user?.join("dohle-test")));
    let folder = folder.context("none of DOHLE_TEST_CACHE, XDG_CACHE_HOME and HOME is set")?;
    std::fs::create_dir_all(&folder).with_context(|| folder.display().to_string())?;
    Ok(folder)
}

impl CargoTool {
    pub(crate) fn path(&self) -> Result<PathBuf> {
        Ok(self.prefix()?.join("bin").join(self.name))
    }

    fn prefix(&self) -> Result<PathBuf> {
        Ok(cache()?.join(format!("{}-{}", self.name, self.version)))
    }

    /// conda-forge's build if micromamba is there to fetch it; compiling it takes minutes.
    pub(crate) fn install(&self) -> Result<()> {
        if self.path()?.exists() {
            return Ok(());
        }
        let CargoTool { name, version } = self;
        let prefix = self.prefix()?.display().to_string();
        if on_path("micromamba") {
            match conda_package(&prefix, name, version) {
                Ok(()) => return Ok(()),
                Err(error) => eprintln!("{error:#}; compiling {name} instead"),
            }
        }
        let package = format!("{name}@{version}");
        run_command(cargo(&["install", "--quiet", "--locked", "--debug", "--root", &prefix, &package]))
    }
}

/// The path of conda-forge's actionlint, which is installed on first use. Without micromamba, the one on the PATH is taken, if any.
pub(crate) fn actionlint() -> Result<Option<PathBuf>> {
    let prefix = cache()?.join(format!("actionlint-{ACTIONLINT_VERSION}"));
    let program = prefix.join("bin/actionlint");
    if program.exists() {
        return Ok(Some(program));
    }
    if !on_path("micromamba") {
        return Ok(on_path("actionlint").then(|| "actionlint".into()));
    }
    conda_package(&prefix.to_string_lossy(), "actionlint", ACTIONLINT_VERSION)?;
    Ok(Some(program))
}

/// Installs a package of conda-forge into the new directory `prefix`.
pub(crate) fn conda_package(prefix: &str, name: &str, version: &str) -> Result<()> {
    let package = format!("{name}={version}");
    run_command(command(
        "micromamba",
        &["create", "-y", "-q", "-p", prefix, "-c", "conda-forge", &package],
    ))
}

/// The interpreter in which the Python clients are installed.
pub(crate) fn python() -> PathBuf {
    root().join("target/clients-venv/bin/python")
}

/// Stops first if a toolchain is missing that Debian cannot provide.
pub(crate) fn debian_packages() -> Result<()> {
    require(&[PYTHON, GO, JAVA, JAVAC, MAVEN, NODE])?;
    let mut missing: Vec<&str> = PROGRAMS
        .iter()
        .filter(|(program, _)| !on_path(program))
        .map(|(_, package)| *package)
        .collect();
    if output(command(&root().join("tests/servers/jdk-17").to_string_lossy(), &[])).is_err() {
        missing.push("openjdk-17-jdk-headless");
    }
    if !std::path::Path::new("/usr/include/zookeeper/zookeeper.h").exists() {
        missing.push("libzookeeper-mt-dev");
    }
    // librdkafka includes curl's header even where it is built without curl.
    if output(command("curl-config", &["--version"])).is_err() {
        missing.push("libcurl4-openssl-dev");
    }
    // The package `busybox` has the same program, linked dynamically.
    if !std::path::Path::new("/usr/share/doc/busybox-static/copyright").exists() {
        missing.push("busybox-static");
    }
    // librdkafka's GSSAPI is a plug-in of Cyrus SASL.
    if output(command("dpkg", &["--status", "libsasl2-modules-gssapi-mit"])).is_err() {
        missing.push("libsasl2-modules-gssapi-mit");
    }
    if !has_postgres_server() {
        missing.push("postgresql");
    }
    apt_install(&missing)
}

/// Debian packages that only one command needs.
pub(crate) fn install_missing(packages: &[&str]) -> Result<()> {
    let is_installed = |name| output(command("dpkg", &["--status", name])).is_ok_and(|status| status.contains("ok installed"));
    apt_install(&Vec::from_iter(packages.iter().copied().filter(|name| !is_installed(name))))
}

fn apt_install(missing: &[&str]) -> Result<()> {
    if missing.is_empty() {
        return Ok(());
    }
    eprintln!(
        "This command needs these Debian packages, which apt-get will now install as root: {}",
        missing.join(" ")
    );
    let is_root = output(command("id", &["-u"]))?.trim() == "0";
    run_command(apt_get(is_root, &["update"]))?;
    run_command(apt_get(is_root, &[&["install", "-y", "--no-install-recommends"], missing].concat()))
}

/// sudo clears the environment, so `env` sets the variable after it. Without the variable, Kerberos's packages ask for a realm.
fn apt_get(is_root: bool, arguments: &[&str]) -> Command {
    let mut apt = if is_root { command("env", &[]) } else { command("sudo", &["env"]) };
    apt.args(["DEBIAN_FRONTEND=noninteractive", "apt-get", "-q"]).args(arguments);
    apt
}

/// For Debezium. Debian keeps the server's programs off the PATH, in a folder for each version.
fn has_postgres_server() -> bool {
    std::fs::read_dir("/usr/lib/postgresql")
        .is_ok_and(|versions| versions.flatten().any(|version| version.path().join("bin/initdb").is_file()))
}

pub(crate) fn on_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(["/usr/sbin".into(), "/sbin".into()])
        .any(|folder| folder.join(program).is_file())
}

/// A virtual environment with the versions that `tests/clients/requirements.txt` pins; made anew when the list changes.
fn python_packages() -> Result<()> {
    let wanted = std::fs::read_to_string(root().join("tests/clients/requirements.txt")).context("requirements.txt")?;
    let stamp = root().join("target/clients-venv/installed.txt");
    if std::fs::read_to_string(&stamp).is_ok_and(|installed| installed == wanted) {
        return Ok(());
    }
    run_command(command("python3", &["-m", "venv", "--clear", "target/clients-venv"]))?;
    let mut pip = command(
        "target/clients-venv/bin/python",
        &["-m", "pip", "install", "-q", "--disable-pip-version-check"],
    );
    pip.args(["-r", "tests/clients/requirements.txt"]);
    run_command(pip)?;
    python_source(&wanted)?;
    Ok(std::fs::write(stamp, wanted)?)
}

/// kafka-python publishes its integration tests with its source only.
fn python_source(requirements: &str) -> Result<()> {
    let package = requirements
        .lines()
        .find(|line| line.starts_with("kafka-python=="))
        .context("no kafka-python in requirements.txt")?;
    let mut pip = command(
        "target/clients-venv/bin/python",
        &["-m", "pip", "download", "-q", "--disable-pip-version-check", "--no-deps"],
    );
    pip.args(["--no-binary", ":all:", "-d", "target/clients-venv/sdist", package]);
    run_command(pip)
}

/// The packages of `tests/clients/node`, installed outside the source; anew when the list changes.
fn node_packages() -> Result<()> {
    let (source, folder) = (root().join("tests/clients/node"), root().join("target/clients-node"));
    let wanted = std::fs::read_to_string(source.join("package-lock.json")).context("package-lock.json")?;
    let stamp = folder.join("installed.json");
    if std::fs::read_to_string(&stamp).is_ok_and(|installed| installed == wanted) {
        return Ok(());
    }
    std::fs::create_dir_all(&folder)?;
    for file in ["package.json", "package-lock.json"] {
        std::fs::copy(source.join(file), folder.join(file)).context(file)?;
    }
    run_command(command(
        "npm",
        &[
            "ci",
            "--prefix",
            "target/clients-node",
            "--ignore-scripts",
            "--no-audit",
            "--no-fund",
        ],
    ))?;
    Ok(std::fs::write(stamp, wanted)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::line;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        assert_eq!(version_in("go version go1.27.5 linux/amd64"), [1, 27, 5]);
        assert_eq!(version_in("openjdk 25 2025-09-16"), [25]);
        assert!(version_in("Apache Maven 3.9.11") < version_in("3.10"));
        assert!(version_in("Python 3.15.0rc1") >= version_in("3.15"));
    }

    #[test]
    fn each_toolchain_that_is_missing_or_too_old_is_named() {
        let error = require(&[("echo", "v24.1.0", "26"), ("echo", "v26.0.0", "26"), ("no-such-program", "-v", "1")]).unwrap_err();
        let problems = "\n  echo 26 or later (found: v24.1.0)\n  no-such-program 1 or later (found: none that runs)";
        assert!(error.to_string().ends_with(problems), "{error}");
    }

    #[test]
    fn apt_stays_noninteractive_behind_sudo() {
        let as_root = "env DEBIAN_FRONTEND=noninteractive apt-get -q update";
        assert_eq!(line(&apt_get(true, &["update"])), as_root);
        assert_eq!(line(&apt_get(false, &["update"])), format!("sudo {as_root}"));
    }
}
