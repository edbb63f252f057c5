"""What a container engine would do with the build context, in Linux namespaces. The containers of a test share a bridge that leads
nowhere, so the default ports are free. Needs root."""

import contextlib
import json
import os
import shlex
import shutil
import signal
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from roots import ENVIRONMENT, HOSTS, WAIT_S, children, finish, until

READY = " is ready after "
LINKED_FROM_BYTES = 1_000_000


def link_or_copy(source: str | Path, target: str | Path) -> None:
    """No test changes a large file."""
    try:
        if os.path.getsize(source) >= LINKED_FROM_BYTES:
            return os.link(source, target)
    except OSError:
        pass
    shutil.copy2(source, target)


class Engine:
    def __init__(self, folder: Path, context: Path) -> None:
        self.folder, self.context = folder, context
        self.containers: list[Container] = []
        self.hosts = folder / "hosts"
        self.hosts.write_text(HOSTS)
        self.bridge = Network("ip link add name bridge0 type bridge; ip link set bridge0 up")

    def create(
        self,
        name: str = "kafka",
        env: Mapping[str, str] | None = None,
        *,
        user: str | None = None,
        mounts: Mapping[str, Path] | None = None,
        volumes: Sequence[str] = (),
        aliases: Sequence[str] = (),
        read_only: bool = True,
    ) -> "Container":
        """`mounts` are bind mounts by their path in the container. `volumes` start with what the image has there."""
        number = len(self.containers) + 2
        network = Network("ip link set lo up")
        self.containers.append(container := Container(self.folder / name, network))
        pair = f"ip link add name port{number} type veth peer name eth0 netns {network.process.pid}"
        self.bridge.run(f"{pair}; ip link set port{number} master bridge0 up")
        network.run(f"ip address add 192.0.2.{number}/24 dev eth0; ip link set eth0 up")
        with open(self.hosts, "a") as hosts:
            print(f"192.0.2.{number}", name, *aliases, file=hosts)
        container.build(self.context)
        container.env |= env or {}
        container.user = user or container.said["USER"]
        container.read_only = read_only
        container.mounts = {path: container.root / path.lstrip("/") for path in (container.said["VOLUME"], *volumes)}
        container.mounts |= {"/etc/hosts": self.hosts, **(mounts or {})}
        return container

    def kill(self) -> None:
        for container in self.containers:
            container.kill()
            container.network.close()
        self.bridge.close()


class Network:
    """A network namespace, which lasts until it is closed."""

    def __init__(self, setup: str) -> None:
        command = ["unshare", "--net", "sh", "-ec", f"{setup}; echo up; exec cat"]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=ENVIRONMENT)
        assert self.process.stdout and self.process.stdout.readline() == b"up\n"
        self.enter = ["nsenter", f"--target={self.process.pid}", "--net"]

    def run(self, line: str) -> str:
        return finish([*self.enter, "sh", "-ec", line])

    def close(self) -> None:
        self.process.communicate()


class Container:
    def __init__(self, folder: Path, network: Network) -> None:
        self.name, self.root, self.log, self.network = folder.name, folder / "image", folder / "log", network
        self.process: subprocess.Popen[bytes] | None = None
        self.said: dict[str, str] = {}
        self.env = {"HOME": "/var/lib/dohle", "HOSTNAME": self.name}
        self.mounts: dict[str, Path] = {}
        self.user, self.read_only = "", True

    def build(self, context: Path) -> None:
        for line in (context / "Dockerfile").read_text().splitlines():
            instruction, _, rest = line.partition(" ")
            if instruction == "FROM":
                assert rest == "scratch"
                self.root.mkdir(parents=True)
            elif instruction == "COPY":
                self._copy(context, *rest.split())
            elif instruction == "ENV":
                self.env.update([rest.split("=", 1)])
            elif instruction != "#":
                assert instruction in ("USER", "WORKDIR", "VOLUME", "EXPOSE", "HEALTHCHECK", "ENTRYPOINT", "CMD"), line
                self.said[instruction] = rest

    def _copy(self, context: Path, *words: str) -> None:
        *flags, source, target = words
        origin, place = context / source, self.root / target.lstrip("/")
        place.parent.mkdir(parents=True, exist_ok=True)
        if origin.is_dir():
            shutil.copytree(origin, place, symlinks=True, copy_function=link_or_copy, dirs_exist_ok=True)
        else:
            link_or_copy(origin, place)
        for flag in flags:
            assert flag.startswith("--chown=")
            subprocess.run(["chown", "-R", flag.removeprefix("--chown="), place], check=True)

    def _as_its_user(self, command: Sequence[str], env: Mapping[str, str] | None = None) -> list[str]:
        user, _, group = self.user.partition(":")
        enter = ["/usr/bin/unshare", f"--root={self.root}", f"--wd={self.said['WORKDIR']}", f"--setgid={group or 0}", f"--setuid={user}"]
        return ["env", "-i", *(f"{name}={value}" for name, value in {**self.env, **(env or {})}.items()), *enter, *command]

    def launch(self, *arguments: str, entrypoint: Sequence[str] | None = None) -> "Container":
        """As `docker run --detach`: the command is process 1."""
        steps = [f"hostname {self.name}", f"mount --bind {self.root} {self.root}", f"cd {self.root}", "mkdir -p proc dev"]
        for path, source in self.mounts.items():
            steps += [f"{'touch' if source.is_file() else 'mkdir -p'} .{path}", f"mount --bind {shlex.quote(str(source))} .{path}"]
        steps += ["mount -t proc proc proc", "mount -t tmpfs -o mode=755 dev dev", "mkdir -m 1777 dev/shm"]
        steps += [f"touch dev/{name}; mount --bind /dev/{name} dev/{name}" for name in ("null", "random", "urandom")]
        steps += [f"mount -o remount,bind,ro {self.root}"] if self.read_only else []
        spaces = ["unshare", "--mount", "--uts", "--pid", "--kill-child", "sh", "-ec", "\n".join([*steps, 'exec "$@"']), "sh"]
        command = [*json.loads(self.said["ENTRYPOINT"]), *(arguments or json.loads(self.said["CMD"]))]
        command = self._as_its_user([*entrypoint, *arguments] if entrypoint else command)
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(
                [*self.network.enter, *spaces, *command], stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=ENVIRONMENT
            )
        return self

    def wait_for(self, text: str = READY) -> "Container":
        assert self.process
        until(f"{text!r} in {self.log}", lambda: self.process.poll() is not None or text in self.log.read_text())
        assert self.process.poll() is None, self.log.read_text()
        return self

    def start(self, *arguments: str) -> "Container":
        return self.launch(*arguments).wait_for()

    def failure(self, *arguments: str) -> str:
        """The log of a start that must fail."""
        self.launch(*arguments)
        assert self.process and self.process.wait(WAIT_S) == 1, self.log.read_text()
        return self.log.read_text()

    def exec(self, *command: str, stdin: str | None = None, status: int | None = 0, env: Mapping[str, str] | None = None) -> str:
        """As `docker exec`."""
        assert self.process
        [first] = children(self.process.pid)
        return finish(
            ["nsenter", f"--target={first}", "--mount", "--net", "--pid", "--uts", *self._as_its_user(command, env)], stdin, status
        )

    def run(self, *arguments: str, stdin: str | None = None, status: int | None = 0) -> str:
        return self.exec("dohle", *arguments, stdin=stdin, status=status)

    def sh(self, line: str, status: int | None = 0, **env: str) -> str:
        return self.exec("sh", "-ec", line, status=status, env=env)

    def is_healthy(self) -> bool:
        check = json.loads(self.said["HEALTHCHECK"].partition("CMD ")[2])
        return self.sh(f"{shlex.join(check)} && echo healthy", status=None) == "healthy\n"

    def stop(self, how: int = signal.SIGTERM) -> int:
        """As `docker stop`; returns the exit status."""
        assert self.process
        for first in children(self.process.pid):
            os.kill(first, how)
        return self.process.wait(WAIT_S)

    def kill(self) -> None:
        if self.process and self.process.poll() is None:
            # `unshare --kill-child` does not reach a process that has changed its user.
            firsts = children(self.process.pid)
            for first in firsts:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(first, signal.SIGKILL)
            if not firsts:
                self.process.kill()
            self.process.wait()
