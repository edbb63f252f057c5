"""Runs the code blocks of the manual, with its hosts, ports and paths mapped to loopback and to a test's directory.

A block in the language `sh` holds commands. A comment on the line before a block changes that:

    <!-- not run: REASON -->    the commands cannot run in a test
    <!-- file: NAME -->         the block is a file that the commands need
    <!-- output -->             the block is what the commands of the previous block print; `samples.py` says how it is compared

A test leaves what its commands have printed in the file `transcript` of its directory, with the manual's addresses and paths.
"""

import os
import re
import shlex
import signal
import string
import subprocess
import textwrap
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from harness.node import BINARY, ROOT
from harness.polling import poll
from harness.ports import free_ports
from harness.samples import Sample

TIMEOUT_S = 120
# Each attempt starts a process, so this is longer than the first pauses of `poll`.
RETRY_PAUSE_S = 0.5

BLOCK = re.compile(
    r"^(?: *<!-- (?P<mark>not run|file|output)(?:(?:, varies)?: (?P<value>[^\n]+))? -->\n)? *```(?P<language>\w*)\n(?P<text>.*?)^ *```$",
    re.MULTILINE | re.DOTALL,
)
# A here-document, or a line with those that continue it.
COMMAND = re.compile(r"[^\n]*<<END\n.*?\nEND$|(?:[^\n]*(?:\\|&&)\n)*[^\n]+", re.MULTILINE | re.DOTALL)
ADDRESS = re.compile(r"(?:(?P<host>\w+)\.example|localhost)(?P<ports>(?:[:;]\d+)+)")
# A path of one component is a znode.
ABSOLUTE_PATH = re.compile(r"""(?<![^\s="'])/(?=\w[\w.-]*/)""")
TOOL = re.compile(r"(?:(?<![\w/.-])dohle |bin/(?:kafka-)?)(zookeeper \w+|[\w-]+)")
TOOLS_WITHOUT_ADDRESS = {
    *("start", "server-start", "dev", "agent", "completion", "man-pages", "dump-log", "restore"),
    *("zookeeper start", "zookeeper recover", "zookeeper-server-start"),
}
# These fail until the cluster has settled, and do no harm when they are repeated.
REPEATABLE = re.compile(
    r"\b(status|curl|describe|verify|list|dry-run|leader-election|balance|decommission|waste|log-dirs|\w+-controller)\b"
)
# `dohle dev` and `--secure` count upwards from these ports.
PORT_RANGES = (range(9092, 9098), range(9404, 9407), range(9480, 9483), range(8081, 8084))


@dataclass(frozen=True)
class Block:
    language: str
    text: str
    file: str | None
    not_run: str | None
    sample: Sample | None = None

    @property
    def is_tested(self) -> bool:
        return self.file is not None or (self.language == "sh" and self.not_run is None)


class Script(str):
    """The text of a block, with the output that its page shows. `str(script)` runs without that check."""

    sample: Sample | None = None


def blocks_of(page: str) -> list[Block]:
    """A block of output is not listed: it is the `sample` of its commands."""
    blocks: list[Block] = []
    for found in BLOCK.finditer((ROOT / page).read_text()):
        marks, text = {found["mark"]: found["value"]}, textwrap.dedent(found["text"])
        if "output" in marks:
            assert blocks and blocks[-1].language == "sh" and not blocks[-1].sample, f"{page}: no commands precede this output:\n{text}"
            blocks[-1] = replace(blocks[-1], sample=Sample(text, found["value"].split("; ") if found["value"] else ()))
        else:
            blocks.append(Block(found["language"], text, marks.get("file"), marks.get("not run")))
    return blocks


def wait_until(what: str, condition: Callable[[], object]) -> None:
    poll(what, condition, TIMEOUT_S)


def check_stays_in_test(command: str) -> None:
    """By default a tool connects to port 9092 or stops all of the user's servers, which are not the test's own."""
    for line in command.replace("\\\n", " ").splitlines():
        for tool in TOOL.findall(line):
            needed = "--data-dir" if tool.endswith("stop") else "" if tool in TOOLS_WITHOUT_ADDRESS else "localhost:"
            assert needed in line, f"this command needs an explicit address or --data-dir: {line}"


class Process:
    """A command that keeps running, in a process group of its own."""

    def __init__(self, popen: subprocess.Popen[bytes], log: Path, check: Callable[[str], None]) -> None:
        self._popen, self._log, self._check = popen, log, check

    def output(self) -> str:
        return self._log.read_text(errors="replace")

    def wait_for(self, text: str = " is ready") -> Process:
        def is_printed() -> bool:
            status, output = self._popen.poll(), self.output()
            assert status is None or text in output, f"exit status {status}:\n{output}"
            return text in output

        wait_until(f"{self._log} has {text!r}", is_printed)
        return self

    def wait_for_sample(self) -> Process:
        """Waits until the block has printed what its page shows."""

        def is_printed() -> bool:
            self._check(self.output())
            return True

        poll(f"{self._log} has the output of the manual", is_printed, TIMEOUT_S, ignoring=(AssertionError,))
        return self

    def wait(self) -> int:
        return self._popen.wait(TIMEOUT_S)

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        if self._popen.poll() is None:
            os.killpg(self._popen.pid, how)
        self.wait()


class Site:
    """The machines of the manual: `one.example`, which is also `localhost`, `two.example` and so on."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.variables: dict[str, str] = {}
        self.processes: list[Process] = []
        self._ports: dict[tuple[str, int], int] = {}
        (folder / "path").mkdir()
        (folder / "path/dohle").symlink_to(Path(BINARY).resolve())

    def __getitem__(self, host: str) -> Machine:
        return Machine(self, host)

    def port(self, host: str, documented: int) -> int:
        ports = next((ports for ports in PORT_RANGES if documented in ports), range(documented, documented + 1))
        if (host, ports.start) not in self._ports:
            self._ports[host, ports.start] = free_ports(len(ports))
        return self._ports[host, ports.start] + documented - ports.start

    def map_port(self, host: str, documented: int, actual: int) -> None:
        """Directs a port of the manual to a server that the test has started itself."""
        self._ports[host, documented] = actual

    def documented_address(self, actual: int) -> tuple[str, int] | None:
        """The host and port of the manual that this port stands for."""
        for (host, documented), first in self._ports.items():
            count = next((len(ports) for ports in PORT_RANGES if ports.start == documented), 1)
            if first <= actual < first + count:
                return host, documented + actual - first
        return None

    def kill(self) -> None:
        for process in self.processes:
            process.stop(signal.SIGKILL)


class Machine:
    """A directory that is one host's root, home and working directory. All methods take text as the manual has it."""

    def __init__(self, site: Site, host: str) -> None:
        self.site, self.host, self.folder = site, host, site.folder / host
        if not self.folder.exists():
            self.folder.mkdir()
            (self.folder / "bin").symlink_to(ROOT / "bin")

    def localize(self, text: str) -> str:
        def address(found: re.Match[str]) -> str:
            return "localhost" + re.sub(r"\d+", lambda port: str(self.site.port(found["host"] or "one", int(port[0]))), found["ports"])

        text = ADDRESS.sub(address, text.replace("://:", f"://{self.host}.example:"))
        text = re.sub(r"clientPort=(\d+)", lambda found: f"clientPort={self.site.port(self.host, int(found[1]))}", text)
        return ABSOLUTE_PATH.sub(lambda _: f"{self.folder}/", text)

    def write(self, name: str, text: str) -> None:
        path = self.folder / name.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(self.localize(text))

    def configure(self, name: str, *parts: str) -> None:
        """Writes a properties file in which later parts replace the keys of earlier ones."""
        lines = "\n".join(parts).replace("\\\n", "").splitlines()
        self.write(name, "".join({line.partition("=")[0]: f"{line}\n" for line in lines if line}.values()))

    def as_documented(self, printed: str, first_host: str = "one.example") -> str:
        """The reverse of `localize`, for output."""

        def address(found: re.Match[str]) -> str:
            if not (documented := self.site.documented_address(int(found[2]))):
                return found[0]
            host, port = documented
            return f"{first_host if host == 'one' else f'{host}.example'}{found[1]}{port}"

        printed = re.sub(r"(?:localhost|127\.0\.0\.1)(:|[ \t]+)(\d+)", address, printed)
        return re.sub(rf"{re.escape(str(self.site.folder))}/\w+/", "/", printed.replace(f"{self.folder}/.", "~/."))

    def _check_sample(self, script: str, printed: str) -> None:
        if sample := getattr(script, "sample", None):
            first_host = next((host for host in ("one.example", "127.0.0.1") if host in sample.text), "localhost")
            sample.check(self.as_documented(printed, first_host))

    def run(self, script: str, expect: str = "", status: int = 0) -> str:
        """Runs each command to success. Returns the output of the last, which must match the pattern `expect` and exit with `status`.

        If the page shows output, all commands together must print that, on standard output or standard error."""
        *others, last = COMMAND.findall(script)
        with_stderr = getattr(script, "sample", None) is not None
        before = "".join(self._run_command(command, with_stderr) for command in others)

        def check(printed: str) -> None:
            assert re.search(expect, printed), f"{last}\nexpected output {expect!r}:\n{printed}"
            self._check_sample(script, before + printed)

        return self._run_command(last, with_stderr, check=check, status=status)

    def start(self, script: str) -> Process:
        """Leaves the last command running."""
        *others, last = COMMAND.findall(script)
        before = "".join(self._run_command(command, with_stderr=True) for command in others)
        log = self.folder / f"process-{len(self.site.processes)}/log"
        log.parent.mkdir()
        with log.open("wb") as output:
            popen = subprocess.Popen(
                self._shell(f"exec {self._with_default_ports(last)}"),
                cwd=self.folder,
                env=self._environment(),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        self.site.processes.append(Process(popen, log, lambda printed: self._check_sample(script, before + printed)))
        return self.site.processes[-1]

    def _run_command(self, command: str, with_stderr: bool, check: Callable[[str], None] | None = None, status: int = 0) -> str:
        if command.startswith("export "):
            name, _, value = shlex.split(command)[1].partition("=")
            self.site.variables[name] = self.localize(value)
            return ""
        shell = self._shell(command)

        def attempt() -> subprocess.CompletedProcess[str]:
            done = subprocess.run(
                shell,
                cwd=self.folder,
                env=self._environment(),
                input="",
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT if with_stderr else subprocess.PIPE,
                text=True,
                timeout=TIMEOUT_S,
                check=False,
            )
            printed = done.stdout + (done.stderr or "")
            with (self.site.folder / "transcript").open("a") as transcript:
                transcript.write(f"$ {command}\n{self.as_documented(printed)}")
            assert done.returncode == status, f"{command}\nexit status {done.returncode}:\n{printed}"
            if check:
                check(done.stdout)
            return done

        ignoring = (AssertionError,) if REPEATABLE.search(command) else ()
        return poll(command, attempt, TIMEOUT_S, ignoring=ignoring, pause_s=RETRY_PAUSE_S).stdout

    def _with_default_ports(self, command: str) -> str:
        command = command.replace("cargo quick", "dohle")
        if command.startswith("dohle dev"):
            flags = {"--port": 9092, "--console-port": 9480, "--metrics-port": 9404, "--schema-registry-port": 8081}
            if "--rest" in command:
                command += f" --rest-port {free_ports(1)}"
            return command + "".join(f" {flag} {self.site.port(self.host, port)}" for flag, port in flags.items())
        if command.startswith("dohle start") and "--listen" not in command and ".properties" not in command:
            return f"{command} --listen {self.host}.example:9092"
        return command

    def _shell(self, command: str) -> list[str]:
        command = self.localize(command)
        # A profile in the test's home was created with an explicit address.
        if "DOHLE_PROFILE" not in self.site.variables:
            check_stays_in_test(string.Template(command).safe_substitute(self.site.variables))
        return ["bash", "-euo", "pipefail", "-c", command]

    def _environment(self) -> dict[str, str]:
        programs = self.site.folder / "path"
        path = f"{programs}{os.pathsep}{os.environ['PATH']}"
        return {"PATH": path, "DOHLE_BINARY": str(programs / "dohle"), "HOME": str(self.folder), **self.site.variables}


class Page:
    """Hands out the blocks of a page, and remembers which ones nobody has asked for."""

    def __init__(self, path: str) -> None:
        self._blocks = [block for block in blocks_of(path) if block.is_tested]
        self._unread = list(self._blocks)

    @property
    def unused(self) -> list[Block]:
        """The blocks that nobody has asked for, or whose output was never checked."""
        return [block for block in self._blocks if block in self._unread or (block.sample and not block.sample.is_checked)]

    def __getitem__(self, key: str) -> Script:
        """The file of this name, or else the first block of commands that contains `key`."""
        files = [block for block in self._blocks if block.file == key]
        found = files or [block for block in self._blocks if block.file is None and key in block.text]
        assert found, f"no block has {key!r}"
        self._unread = [block for block in self._unread if block is not found[0]]
        script = Script(found[0].text)
        script.sample = found[0].sample
        return script
