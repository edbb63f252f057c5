"""The wheel, the jar and the npm package, each installed into an empty project by an ordinary user without a network."""

import json
import os
import shutil
import subprocess
import sys
import sysconfig
import zipfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness import java
from harness.embedded import leftovers
from harness.node import ROOT
from harness.polling import poll

PROGRAMS = Path(__file__).parent / "languages"
NODE_MODULES = ROOT / "target/clients-node/node_modules"
NOBODY = 65534
# The user may read everything, because the interpreters and clients may be installed in root's home.
AS_USER = f"setpriv --reuid={NOBODY} --regid={NOBODY} --clear-groups --securebits=+no_setuid_fixup"
AS_USER += " --inh-caps=+dac_read_search --ambient-caps=+dac_read_search"
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]
JAVAC = ["javac", "-J-XX:TieredStopAtLevel=1", "-J-XX:-UsePerfData", "-proc:none", "-d", "classes"]
NPM_FLAGS = ["--ignore-scripts", "--no-audit", "--no-fund"]


class Project:
    def __init__(self, top: Path, packages: Path) -> None:
        self.top, self.packages = top, packages
        self.folder, self.home, self.temporary = top / "my project", top / "home", top / "tmp"
        for folder in (self.folder, self.home, self.temporary):
            folder.mkdir()
        self.hand_over()

    def hand_over(self) -> None:
        subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", self.top], check=True)

    def add(self, source: Path, name: str = "") -> None:
        if source.is_dir():
            shutil.copytree(source, self.folder / name, dirs_exist_ok=True)
        else:
            shutil.copy(source, self.folder / name)
        self.hand_over()

    def package(self, suffix: str) -> Path:
        return max(self.packages.glob(f"dohle-*.{suffix}"), key=lambda path: path.stat().st_mtime)

    def run(self, *command: str | Path, status: int = 0, mounts: str = "true", **variables: str) -> str:
        isolated = ["unshare", "--net", "--mount", "sh", "-c", f'ip link set lo up && {mounts} && exec {AS_USER} "$@"', "sh"]
        variables |= {"PATH": os.environ["PATH"], "HOME": str(self.home), "TMPDIR": str(self.temporary)}
        variables["XDG_CACHE_HOME"] = str(self.home / ".cache")
        done = subprocess.run(
            [*isolated, *command], cwd=self.folder, env=variables, capture_output=True, text=True, timeout=600, check=False
        )
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr


@pytest.fixture
def project(tmp_path: Path, packages: Path) -> Iterator[Project]:
    made = Project(tmp_path, packages)
    yield made
    poll("nothing is left", lambda: not leftovers(made.temporary), 30, explain=lambda: str(leftovers(made.temporary)))


def test_the_python_example_runs_in_parallel_workers(project: Project) -> None:
    project.add(ROOT / "examples/python")
    project.run(sys.executable, "-m", "venv", "--without-pip", ".venv")
    # The project's own dependencies: pip, pytest and the client.
    (next(project.folder.glob(".venv/lib/*/site-packages")) / "clients.pth").write_text(sysconfig.get_path("purelib"))
    project.run(".venv/bin/python", "-m", "pip", "install", "--no-index", project.package("whl"))
    assert project.run(".venv/bin/dohle", "--version").startswith("dohle ")
    (project.folder / "test_unfired.py").write_text(
        "import pytest\n@pytest.mark.dohle(nodes=2)\ndef test_unfired(dohle):\n    dohle.disconnect('EndTxn')\n"
    )
    printed = project.run(".venv/bin/python", "-m", "pytest", "-n", "2", "--strict-markers", status=1)
    assert "1 failed, 2 passed" in printed and "a fault never fired: disconnect(EndTxn)" in printed and "node 2 | " in printed, printed


def install_npm_package(project: Project) -> None:
    (project.folder / "package.json").write_text("{}")
    project.add(PROGRAMS / "api.test.cjs")
    project.run("npm", "install", "--offline", "--save-dev", *NPM_FLAGS, project.package("tgz"))


def test_the_node_example_runs_in_parallel_workers(project: Project) -> None:
    install_npm_package(project)
    project.add(ROOT / "examples/node")
    project.add(NODE_MODULES / "kafkajs", "node_modules/kafkajs")
    assert "# pass 6\n" in project.run("node", "--test", "--test-concurrency=2", "--test-reporter=tap")
    assert project.run("node_modules/.bin/dohle", "--version").startswith("dohle ")
    # Nothing in the lock file depends on the platform, and another platform gets a clear error.
    locked = json.loads((project.folder / "package-lock.json").read_text())["packages"]
    assert set(locked) == {"", "node_modules/dohle"} and not {"os", "cpu", "hasInstallScript"} & set(locked["node_modules/dohle"])
    forgotten = "require('dohle').startCluster().then((cluster) => cluster.disconnect('EndTxn'))"
    assert "never fired: disconnect(EndTxn)" in project.run("node", "-e", forgotten, status=1)
    elsewhere = "Object.defineProperty(process, 'arch', {value: 's390x'}); require('dohle').startCluster()"
    assert "no dohle binary for linux-s390x" in project.run("node", "-e", elsewhere, status=1)
    assert "cannot run ./missing" in project.run("node", "-e", elsewhere, status=1, DOHLE_BINARY="./missing")


@pytest.mark.long
def test_jest_exits_and_typescript_finds_the_types(project: Project) -> None:
    install_npm_package(project)
    subprocess.run(["npm", "install", *NPM_FLAGS, "jest@30.5.2", "kafkajs@2.2.4"], cwd=project.folder, check=True)
    printed = project.run("node_modules/.bin/jest", "--detectOpenHandles", "--testTimeout=120000")
    assert "4 passed" in printed and "open handle" not in printed, printed
    (project.folder / "typed.mts").write_text(
        'import { startCluster } from "dohle";\nawait using c = await startCluster();\nc.kill("1");\n'
    )
    printed = project.run(
        NODE_MODULES / ".bin/tsc", "--strict", "--noEmit", "--module", "nodenext", "--types", "node", "typed.mts", status=2
    )
    assert printed.count("error") == 1 and "typed.mts(3,8)" in printed, printed


def test_the_java_example_runs_in_parallel_threads(project: Project) -> None:
    project.add(ROOT / "examples/java")
    clients = [jar for name in ("kafka-clients", "slf4j-api") for jar in java.folder_from("kafka", "lib").glob(f"{name}-*.jar")]
    classpath = ":".join(map(str, ["classes", project.package("jar"), *clients, java.library("junit") / "*"]))
    project.run(*JAVAC, "-cp", classpath, *project.folder.rglob("*.java"), PROGRAMS / "ApiTest.java")
    parallel = [f"-Djunit.jupiter.execution.parallel.{setting}" for setting in ("enabled=true", "mode.default=concurrent")]
    launcher = ["org.junit.platform.console.ConsoleLauncher", "execute", "--scan-classpath=classes"]
    printed = project.run(*JAVA, *parallel, "-cp", classpath, *launcher, status=1)
    assert " 5 tests successful" in printed and " 1 tests failed" in printed and "never fired: disconnect(EndTxn)" in printed, printed


@pytest.mark.long
def test_spring_shares_a_cluster_among_its_classes_and_each_test_is_checked(project: Project) -> None:
    clients = [jar for name in ("kafka-clients", "slf4j-api") for jar in java.folder_from("kafka", "lib").glob(f"{name}-*.jar")]
    libraries = [java.library(name) / "*" for name in ("junit", "spring-test")]
    classpath = ":".join(map(str, ["classes", project.package("jar"), *clients, *libraries]))
    project.run(*JAVAC, "-cp", classpath, PROGRAMS / "SharedTest.java", PROGRAMS / "KafkaTest.java")
    printed = project.run(
        *JAVA, "-cp", classpath, "org.junit.platform.console.ConsoleLauncher", "execute", "--scan-classpath=classes", status=1
    )
    assert " 4 tests successful" in printed and " 1 tests failed" in printed and "never fired: error(Produce" in printed, printed
    assert "never fired: disconnect(EndTxn)" in project.run(*JAVA, "-cp", classpath, "SharedTest", status=1)


@pytest.mark.long
def test_the_java_example_runs_in_forks_of_surefire(project: Project) -> None:
    project.add(ROOT / "examples/java")
    project.add(PROGRAMS / "ApiTest.java", "src/test/java")
    jar = project.package("jar")
    version = jar.name.removeprefix("dohle-").partition("-linux")[0]
    maven = ["mvn", "-B", f"-Dmaven.repo.local={project.home}/repository", f"-Ddohle.version={version}"]
    # These download the plugins and the client, and run no test.
    for goal in (["org.apache.maven.plugins:maven-install-plugin:3.2.0:install-file", f"-Dfile={jar}"], ["test", "-Dgroups=nothing"]):
        subprocess.run([*maven, "-q", *goal], cwd=project.folder, check=True)
    for origin in project.home.rglob("_remote.repositories"):
        origin.unlink()
    project.hand_over()
    assert "Tests run: 5, Failures: 0, Errors: 0" in project.run(*maven, "--offline", "test", "-DforkCount=2", "-DexcludedGroups=fails")


def test_the_jar_brings_no_library(project: Project) -> None:
    with zipfile.ZipFile(project.package("jar")) as jar:
        assert {name.split("/")[0] for name in jar.namelist()} == {"META-INF", "dohle"}
        pom = jar.read("META-INF/maven/dohle/dohle/pom.xml").decode()
    assert pom.count("<dependency>") == pom.count("<scope>provided</scope>")


def test_the_binary_is_unpacked_once_and_where_it_can_run(project: Project) -> None:
    classpath = f"classes:{project.package('jar')}"
    project.run(*JAVAC, "-cp", classpath, PROGRAMS / "Start.java")
    start = [*JAVA, f"-Djava.io.tmpdir={project.temporary}", "-cp", classpath, "Start"]
    read_only_home, noexec = 'mount -t tmpfs -o ro none "$HOME"', 'mount -t tmpfs -o noexec none "$TMPDIR"'
    with ThreadPoolExecutor(8) as threads:
        [binary] = set(threads.map(lambda _: project.run(*start, mounts=noexec), range(8)))
    assert binary.startswith(str(project.home))
    assert project.run(*start, mounts=read_only_home).startswith(str(project.temporary))
    neither = f"{read_only_home} && {noexec}"
    assert "set DOHLE_CACHE_DIR" in project.run(*start, mounts=neither, status=1)
    assert project.run(*start, mounts=neither, DOHLE_CACHE_DIR="cache").startswith(str(project.folder))
