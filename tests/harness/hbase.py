"""A real HBase with two region servers, whose ZooKeeper is keeper."""

import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Self

from harness.java import SERVERS
from harness.keeper import Ensemble

Rows = dict[bytes, dict[bytes, bytes]]


def write_site(path: Path, properties: Mapping[str, object]) -> None:
    """Writes a configuration file in Hadoop's format."""
    path.parent.mkdir(parents=True, exist_ok=True)
    lines = "".join(f"<property><name>{name}</name><value>{value}</value></property>\n" for name, value in properties.items())
    path.write_text(f"<configuration>\n{lines}</configuration>\n")


class HBaseCluster:
    """Runs tests/servers/HBaseCluster.java. The region servers get new ports at each start."""

    def __init__(self, folder: Path, properties: Mapping[str, object] | None = None) -> None:
        self.folder = folder
        self.keeper = Ensemble(folder / "keeper")
        self.process: subprocess.Popen[str] | None = None
        self.environment = {"HBASE_CONF_DIR": str(folder / "conf")}
        site = {
            "hbase.zookeeper.quorum": self.keeper.hosts,
            "zookeeper.session.timeout": 15_000,
            "hbase.rootdir": (folder / "data").as_uri(),
            "hbase.tmp.dir": folder / "tmp",
            "hbase.unsafe.stream.capability.enforce": "false",
            "hbase.wal.provider": "filesystem",
            "hbase.master.wait.on.regionservers.maxtostart": 2,
            "hbase.master.start.timeout.localHBaseCluster": 300_000,
        }
        for role in ("master", "regionserver"):
            listener = {"hostname": "localhost", "ipc.address": "127.0.0.1", "port": 0, "info.port": -1}
            site |= {f"hbase.{role}.{key}": value for key, value in listener.items()}
        write_site(folder / "conf/hbase-site.xml", {**site, **(properties or {})})

    def __enter__(self) -> Self:
        try:
            self.keeper.start()
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
        self.keeper.kill()

    def start(self) -> None:
        command = [SERVERS / "hbase", "cluster", self.folder]
        with open(self.folder / "hbase.log", "a") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
        self._read_output()

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.communicate()
            self.process = None

    def do(self, command: str, table: str, *arguments: str) -> list[str]:
        print(command, table, *arguments, file=self.process.stdin, flush=True)
        return self._read_output()

    def _read_output(self) -> list[str]:
        lines = []
        while (line := self.process.stdout.readline()) != "ok\n":
            assert line, (self.folder / "hbase.log").read_text()[-6000:]
            lines.append(line)
        return lines

    def sink(self, table: str) -> dict[str, object]:
        """The settings of a sink for the column family `d`."""
        return {"type": "hbase2", "zookeeperQuorum": self.keeper.hosts, "table": table, "columnFamily": "d"}

    def rows(self, table: str) -> Rows:
        rows: Rows = {}
        for line in self.do("scan", table):
            key, qualifier, value = map(bytes.fromhex, line.split(","))
            rows.setdefault(key, {})[qualifier] = value
        return rows


def payloads(rows: Rows) -> list[str]:
    """The sorted bodies that the simple serializer has stored."""
    return sorted(cells[b"pCol"].decode() for cells in rows.values() if b"pCol" in cells)
