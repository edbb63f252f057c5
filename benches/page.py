"""One run of the benchmark: its tables, where and how it was made, and the JSON file that holds all of that."""

import json
import pathlib
import re
from collections.abc import Iterable
from typing import Any

from plan import CLOUD_ACCESS_MS, CLOUD_MB_PER_S, CLOUD_OPERATIONS_PER_S, DETAILS, PRODUCTION_ORDER, ROUND_TRIP_MS, SECTIONS, WRITE_BACK_S
from tables import Goal, Row, Table


class Page:
    """Each table is an attribute. `facts` describes the run: see provenance.py, and conftest.py for how it went.

    On the published page, `facts["renewed"]` has the facts of each later run, by the name of the section that it has replaced."""

    def __init__(self, facts: dict[str, Any]) -> None:
        self.facts = facts
        self.production = Table(
            "Three nodes",
            "Both products have their default durability: Dohle syncs a record on all in-sync replicas before it acknowledges it, and "
            "Kafka does not sync. The column `os` is Dohle with `flush.policy=os`, which does not sync either. Topics have three replicas, "
            f"and producers `acks=all`. A proxy adds a round trip of {ROUND_TRIP_MS} ms between the brokers, as between zones. The data is "
            f"on a new ext4 with a journal, which is written back before each round and every {WRITE_BACK_S} s. {{setup}}\n\n"
            "Both get their ids, folders, listeners and racks, the rack-aware replica selector, and three partitions for the state of "
            "transactions. Kafka also gets `min.insync.replicas=2`, which is Dohle's default, and deletes old topics sooner "
            "(`log.segment.delete.delay.ms=500`, `log.initial.task.delay.ms=1000`). It is warmed up for minutes.\n\n"
            "The clients are Java's, in a warm JVM. Unless a row says otherwise, records have 1 KiB and go to 12 partitions. The producer "
            "tool is `kafka-producer-perf-test` at full speed with its defaults. Latencies are end to end, from four producers with "
            "`linger.ms=1` to one consumer, and a record that is missing 20 s after its round counts as arriving then. CPU is the sum over "
            "the brokers, without Kafka's JIT compiler.",
            {
                "floor": "The [floor](../../benches/floor) is one minimal broker that syncs one file and replicates nothing, so it shows "
                "what the client and the disk allow.",
                "cloud volume": f"A cloud volume is emulated in memory, with {CLOUD_MB_PER_S} MB/s, {CLOUD_OPERATIONS_PER_S:,} "
                f"operations/s and {CLOUD_ACCESS_MS} ms for each. Dohle has all its files there, and Kafka only the measured partitions.",
                "later": "The later row gives Dohle the time to [demote the slow broker](../operating/slow-brokers.md), and repeats the "
                "other columns.",
            },
        )
        self.loads = Table(
            "More loads on three nodes",
            "The clusters and clients are those above. {setup}",
            {
                "eight consumers": "The consumer of a follower reads one partition, and the eight consumers three.",
                "TLS": "Only the clients use TLS.",
            },
        )
        self.pacing = Table(
            "The journal's pacing",
            "One node that syncs every record, against itself. The limited disk is ext4 on a loop device in memory, throttled by a cgroup, "
            "under the steady load with 16 partitions and 3,000 records/s. The waiting client uses the machine's own disk.",
        )
        self.disk = Table(
            "The disk alone",
            "No broker runs. A loop writes 4 KiB with `O_DIRECT` and `O_DSYNC`, as the journal does, for records that are due at 3,000 a "
            "second. Syncing adds at least this much to a latency.",
        )
        self.durable = Table(
            "Dohle syncs, Kafka does not",
            "One node each. Dohle has `flush.policy=commit`, its default, and syncs every record before it acknowledges "
            "it. Kafka has its defaults, and acknowledges what is in the page cache. Under `commit` Dohle writes large appends with "
            "`O_DIRECT`, so the first read of a backlog comes from disk, where Kafka's comes from the page cache.",
        )
        self.cold = Table(
            "Beside a cold reader",
            "A producer writes to one node while a consumer reads old records at full speed. Those are not in the page cache, so both "
            "use the disk. Pages are evicted behind the consumer, as in a full cache. Dohle waits for a sync before each acknowledgement, "
            "and Kafka does not.",
        )
        self.beside = Table(
            "Neither syncs",
            "One node each. Dohle has `flush.policy=os`, which is Kafka's behaviour. The [floor](../../benches/floor) is a minimal broker "
            "that only appends to a file, and shows how much of a cost is the kernel's.",
        )
        self.synced = Table(
            "Both sync",
            "Dohle has `flush.policy=commit`, and Kafka `flush.messages=1`. The baseline shows what syncing costs Dohle.",
        )
        self.three = Table(
            "Failover",
            "Three processes on one machine, each a broker and a controller, with three replicas, `min.insync.replicas=2` and `acks=all`. "
            "Kafka does not sync. Dohle does, unless a row says otherwise. Memory is the sum over the three. "
            "Failover times are those that a librdkafka producer with short back-offs sees, in the partition that waits longest. A leader "
            "that hangs is replaced after `broker.session.timeout.ms`, whose default is 9 s.",
            {
                "CPU": "CPU is a sum too.",
                "50 MB/s": "At 50 MB/s, in transactions and in reassignments, neither syncs.",
                "slow broker": "The slow broker runs for 40 ms in every 420, under 300 records/s that neither cluster syncs.",
            },
        )
        self.many = Table(
            "Start, memory and partitions",
            "One node unless a row says otherwise. Memory is the resident size of the process. It includes the mapped pages of the "
            "program, whose number varies with the state of the page cache.",
            {
                "anonymous": "Anonymous memory leaves them out.",
                "per idle partition": "Memory per partition is the growth of a new node when it creates the topic, divided by the partitions.",
            },
        )
        self.overload = Table(
            "Overload",
            "400 connections write requests of 256 KiB without waiting for responses. 100 more ask for 16 MiB at once, and read 160 KiB/s. "
            "Dohle is configured with 64 MiB for requests, 256 MiB for responses and 64 MiB for its cache of recent batches.",
        )
        self.against = Table("Small and scattered records", "Dohle against itself, with `flush.policy=os`.")
        self.security = Table("Security and quotas", "One node each, and neither syncs.")
        self.groups = Table(
            "Consumer groups (KIP-848) and share groups",
            "Both brokers have their default heartbeat intervals: 5 s. "
            "Times are those of librdkafka, from the creation of the client. Where "
            "records are counted, 8 members accept records of 100 bytes from 4 partitions, with `share.acquire.mode=record_limit`. For "
            "Kafka's sake `fetch.max.bytes` just holds one poll, and `share.partition.max.record.locks` is 4,000.",
        )
        self.balancer = Table(
            "The balancer",
            "Four nodes share one disk, and the moved replicas are not in the page cache. The producer writes 100 records/s to all four.",
            {"plan for": "In the planned cluster, a tenth of the brokers is new, and one in a hundred each is lost or draining."},
        )
        self.mirror = Table(
            "Mirrors",
            "The source is a Dohle node, whose CPU does not count. Kafka stands for MirrorMaker 2 and its destination broker. Neither "
            "destination syncs.",
            {"round trip": "The distant link is a proxy that keeps at most 4 MiB of each connection in flight, as Linux does."},
        )
        self.keeper = Table(
            "Keeper and Apache ZooKeeper",
            "Both sync a write before they respond. ZooKeeper has a heap of 1 GiB and the serial collector, and is warmed up where "
            "requests are counted. These come from 8 sessions with 64 in flight each.",
        )
        self.embedded = Table(
            "A cluster for each test",
            "A test starts a cluster, sends one record to a new topic, and reads it in a new group, with librdkafka's defaults. Dohle "
            "runs as `dohle test-cluster`. kfake is franz-go's in-memory imitation of a broker. Kafka runs without a container, with one "
            "partition of offsets and no initial rebalance delay, and its start includes formatting its directory.",
        )
        self.agent = Table(
            "The agent and Apache Flume",
            "Events have 100 bytes. The figures are those of the collector, after a warm-up. Flume has a heap of 512 MiB.",
            {
                "into a topic": "Into a topic, events go with `acks=all` to a node that syncs them: the agent has a `log` channel, Flume a "
                "memory or file channel and its Kafka sink, and rsyslog uses omkafka.",
                "into OpenSearch:": "Into OpenSearch, both read a topic as their channel, and send batches of 1,000 to one shard on the "
                "same machine. Flume has no sink for it, and runs `benches/FlumeBulkSink.java`. Only the agent gives documents ids, which "
                "prevents duplicates and costs the server time.",
            },
        )
        self.hbase = Table(
            "The agent and Flume into HBase",
            "Both run the same configuration, and send events of 100 bytes in batches of 1,000 over HBase's RPC to one region.",
        )
        self.iceberg = Table(
            "Iceberg tables",
            "`dohle tables` and Iceberg's sink for Kafka Connect read JSON records of about 260 bytes from a Dohle node, whose CPU does "
            "not count. Both write the same columns to a directory with zstd, commit every ten seconds, and merge no files. Connect is "
            "warmed up, and has its default heap of 256 MiB to 2 GiB.",
        )
        self.records = Table(
            "`dohle produce` and `dohle consume`",
            "Each tool has its defaults, writes two million lines of 100 bytes without keys, and reads them to a file. The time "
            "includes its start. The one node has `flush.policy=os`.",
        )
        self.alone = Table("Other measurements", "These are not compared with another product.")
        self.floor = Table("Write designs of the floor", "Each way of writing that the floor has, beside Dohle with `flush.policy=commit`.")

    @property
    def tables(self) -> dict[str, Table]:
        return {name: table for name, table in vars(self).items() if isinstance(table, Table)}

    @property
    def shown_tables(self) -> list[Table]:
        """The tables that have rows for users. Only the manual's page leaves out the details."""
        details = DETAILS if self.facts["is_for_page"] else {}
        tables = [table.without(details.get(name, ())) for name, table in self.tables.items() if table is not self.floor]
        return [table for table in tables if table.rows]

    def markdown(self, table: Table, with_goals: bool = False) -> str:
        """`{setup}` in the table's text stands for that of its run."""
        return table.markdown(with_goals).replace("{setup}", self.run_of(table.rows[0]).get("setup", ""))

    @property
    def columns(self) -> set[str]:
        return {name for table in self.tables.values() for row in table.rows for name in row.values}

    def run_of(self, row: Row) -> dict[str, Any]:
        """The facts of the run that measured this row."""
        for section, facts in self.facts.get("renewed", {}).items():
            if any(row is other for name in SECTIONS[section].tables for other in self.tables[name].rows):
                return facts
        return self.facts

    def renew(self, run: "Page") -> None:
        """Replaces the section that `run` has measured."""
        section = SECTIONS[run.facts["section"]]
        for name in section.tables:
            self.tables[name].rows = run.tables[name].rows
        for remark in ("repeated", "failed", "left_out"):
            self.facts[remark] = [test for test in self.facts[remark] if not test.startswith(section.prefixes)]
        self.facts.setdefault("renewed", {})[run.facts["section"]] = run.facts

    def extend(self, other: "Page") -> None:
        for name, table in other.tables.items():
            self.tables[name].rows += table.rows
        self.production.rows.sort(key=lambda row: [not row.measure.startswith(start) for start in PRODUCTION_ORDER])

    def find(self, key: str) -> Row | None:
        return next((row for table in self.tables.values() for row in table.rows if row.key == key), None)

    def to_json(self) -> str:
        """One line for each fact and each row."""
        facts = [f" {json.dumps(name)}: {json.dumps(value)}," for name, value in self.facts.items()]
        rows = [f"  {json.dumps({'table': name, **row.to_raw()})}" for name, table in self.tables.items() for row in table.rows]
        return "\n".join(["{", *facts, ' "rows": [', ",\n".join(rows), " ]", "}", ""])

    @staticmethod
    def read(path: pathlib.Path) -> "Page":
        facts = json.loads(path.read_text())
        rows, page = facts.pop("rows"), Page(facts)
        for raw in rows:
            page.tables[raw.pop("table")].rows.append(Row.from_raw(raw))
        return page


class Alone:
    """The table of what has no peer. A goal says in words what is allowed, or that there is none."""

    def __init__(self, table: Table) -> None:
        self.table = table

    def add(self, measure: str, values: Iterable[float], unit: str, goal: str) -> None:
        limit = re.match(r"(under|at most|at least) ([\d,.]+)", goal)
        goals = [Goal(float(limit[2].replace(",", "")))] if limit else [goal] if goal != "reported" else []
        self.table.add(measure, unit, {"dohle": values}, goals, more_is_better=bool(limit) and limit[1] == "at least")
