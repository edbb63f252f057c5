"""A DNS domain of a test's own, served by a small name server or by Samba's domain controller. Needs root."""

import contextlib
import os
import socketserver
import struct
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

from harness.java import folder_from
from harness.polling import poll
from harness.ports import free_port

TIMEOUT_S = 900
TXT, SRV = 16, 33
# A name in lower case and a type, with the data of their records.
Zone = dict[tuple[str, int], list[bytes]]


class Domain:
    """A command behind `wrapper` has its own hosts file, and sends DNS queries only to `address`."""

    def __init__(self, folder: Path, name: str, prepare: str = "true") -> None:
        # The reserved port makes the address unique, which frees its well-known ports.
        self.address = "127.53.{}.{}".format(*divmod(free_port(), 256))
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "resolv.conf").write_text(f"nameserver {self.address}\nsearch {name}\n")
        (folder / "hosts").write_text(f"127.0.0.1 localhost kdc.{name}\n{self.address} dc.{name} dc\n")
        mounts = 'for file in hosts resolv.conf; do mount --bind "$0/$file" /etc/$file; done'
        script = f'{prepare}; {mounts}; hostname dc.{name}; exec "$@"'
        self.wrapper = ["unshare", "--mount", "--uts", "sh", "-ec", script, str(folder)]

    def run(self, *command: str | Path, stdin: str = "") -> str:
        done = subprocess.run([*self.wrapper, *command], input=stdin, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout


def counted(text: str) -> bytes:
    return bytes([len(text)]) + text.encode()


def dns_name(name: str) -> bytes:
    return b"".join(counted(label) for label in name.split(".") if label) + b"\0"


def srv(priority: int, host: str, port: int) -> bytes:
    return struct.pack(">HHH", priority, 100, port) + dns_name(host)


def _respond(zone: Zone, query: bytes, size_max: int) -> bytes:
    question = query[12 : query.index(0, 12) + 5]
    kind = int.from_bytes(question[-4:-2])
    records = [data for (name, own), items in zone.items() if (dns_name(name), own) == (question[:-4].lower(), kind) for data in items]
    body = question + b"".join(b"\xc0\x0c" + struct.pack(">HHIH", kind, 1, 60, len(data)) + data for data in records)
    response, truncated, no_such_name = 0x8580, 0x0200, 3
    flags = response | (truncated if 12 + len(body) > size_max else 0) | (0 if records else no_such_name)
    return (query[:2] + struct.pack(">5H", flags, 1, len(records), 0, 0) + body)[:size_max]


@contextlib.contextmanager
def name_server(domain: Domain, zone: Zone) -> Iterator[None]:
    class Datagram(socketserver.DatagramRequestHandler):
        def handle(self) -> None:
            self.wfile.write(_respond(zone, self.rfile.read(), 512))

    class Stream(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            response = _respond(zone, self.rfile.read(int.from_bytes(self.rfile.read(2))), 65535)
            self.wfile.write(len(response).to_bytes(2) + response)

    class TcpServer(socketserver.TCPServer):
        allow_reuse_address = True

    with contextlib.ExitStack() as running:
        for server in (socketserver.UDPServer((domain.address, 53), Datagram), TcpServer((domain.address, 53), Stream)):
            threading.Thread(target=running.enter_context(server).serve_forever, args=(0.05,), daemon=True).start()
            running.callback(server.shutdown)
        yield


class Samba(Domain):
    """The Active Directory domain CORP.TEST. As on a machine that has joined it, `config` names no KDC."""

    PACKAGES = ("samba", "samba-ad-provision", "samba-dsdb-modules", "samba-vfs-modules", "winbind", "ldb-tools")
    PASSWORD = "Only-for-tests-1"

    def __init__(self, folder: Path) -> None:
        scratch = "for path in /run /var/log; do mount -t tmpfs none $path; mkdir $path/samba; done"
        # With systemd, resolv.conf is a link into /run.
        scratch += '; test -e /etc/resolv.conf || install -D /dev/null "$(readlink -m /etc/resolv.conf)"'
        super().__init__(folder, "corp.test", f"{self._installation()}; {scratch}")
        self.folder, self.config = folder, folder / "krb5.conf"
        self.config.write_text("[libdefaults]\ndefault_realm = CORP.TEST\nrdns = false\n")
        self.wrapper += ["env", f"KRB5_CONFIG={self.config}", f"KRB5CCNAME=FILE:{folder}/tickets", f"PATH={os.environ['PATH']}:/usr/sbin"]
        self._settings = folder / "etc/smb.conf"

    def _installation(self) -> str:
        """The command that lays the missing packages over /usr. Installing them would start a file server on this machine."""
        plan = subprocess.check_output(["apt-get", "--simulate", "--no-install-recommends", "install", *self.PACKAGES], text=True)
        missing = sorted((line.split()[1] for line in plan.splitlines() if line.startswith("Inst ")), key=lambda name: name != "samba")
        return f"mount -t overlay -o 'lowerdir={folder_from('debian-unpack', *missing)}/usr:/usr' none /usr" if missing else "true"

    def tool(self, *arguments: str | Path) -> str:
        return self.run("samba-tool", *arguments, "-s", self._settings)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        self._settings.parent.mkdir()
        self._settings.touch()
        options = [f"interfaces={self.address}/8", "bind interfaces only=yes", "dns forwarder=", "server services=kdc dns"]
        names = ["--realm=CORP.TEST", "--domain=CORP", "--host-name=dc", f"--host-ip={self.address}", f"--adminpass={self.PASSWORD}"]
        self.tool("domain", "provision", "--server-role=dc", f"--targetdir={self.folder}", *names, *(f"--option={it}" for it in options))
        command = [*self.wrapper, "samba", "-s", str(self._settings), "--foreground", "--debug-stdout", "--model=single"]
        with subprocess.Popen(command, stdin=subprocess.DEVNULL) as process:
            try:
                poll(
                    "the domain is up",
                    lambda: self.kinit("Administrator"),
                    TIMEOUT_S,
                    ignoring=(AssertionError,),
                    pause_s=1,
                    process=process,
                )
                yield
            finally:
                process.kill()

    def kinit(self, *arguments: str) -> str:
        return self.run("kinit", *arguments, stdin=self.PASSWORD + "\n")

    def account(self, name: str, *services: str) -> Path:
        """Creates a user with these service names, and returns its keytab."""
        self.tool("user", "create", name, self.PASSWORD)
        # A new account has only RC4 for its service tickets. 24 stands for both sizes of AES.
        types = "msDS-SupportedEncryptionTypes"
        change = f"dn: CN={name},CN=Users,DC=corp,DC=test\nchangetype: modify\nreplace: {types}\n{types}: 24\n"
        change += "".join(f"-\nadd: servicePrincipalName\nservicePrincipalName: {service}\n" for service in services)
        self.run("ldbmodify", "-H", self.folder / "private/sam.ldb", stdin=change)
        keytab = self.folder / f"{name}.keytab"
        for principal in (name, *services):
            self.tool("domain", "exportkeytab", keytab, f"--principal={principal}")
        return keytab
