"""What the run for the manual's page measures, in which order, and which of its rows the page shows."""

from typing import NamedTuple

# The optional tests end by then, counted from when the run was started or resumed.
MINUTES = 90
HEADLINE_ROUNDS = 3
# Recorded with each run, because the page describes only this method.
METHOD = 2

# Of the sections with three nodes.
ROUND_TRIP_MS, WRITE_BACK_S = 2, 10
# Recorded with each run and shown with its rows, because sections of the page may have been measured on different setups.
SETUP = "Each node has its own file system. Kafka has `-XX:MaxGCPauseMillis=20`, as in its start script."
CLOUD_MB_PER_S, CLOUD_OPERATIONS_PER_S, CLOUD_ACCESS_MS = 125, 3000, 1
# What is added to each access of one volume. Dohle demotes a broker only for the second.
SLOW_MS, VERY_SLOW_MS = 5, 200
# Records per second.
BUSY_RATE, LIGHT_RATE = 3000, 500


class Headline(NamedTuple):
    """A row of the README. `key` is that of a row which `test` adds."""

    key: str
    label: str
    test: str


# The rows with goals come late, when Kafka is warmest. Kafka is slow to delete 1,000 partitions, so they come last.
PRODUCTION = [
    VERY_SLOW_DISK := "test_production.py::test_latency_with_a_very_slow_disk",
    SLOW_DISK := "test_production.py::test_latency_with_a_slow_disk",
    "test_production.py::test_latency_on_cloud_volumes",
    SLOW_DISK_TOOL := "test_production.py::test_tool_with_a_slow_disk",
    "test_production.py::test_tool_on_cloud_volumes",
    "test_production.py::test_tool_with_small_records",
    ONE_PARTITION := "test_production.py::test_tool_with_one_partition",
    TWELVE_PARTITIONS := "test_production.py::test_tool_with_twelve_partitions",
    LATENCY := "test_production.py::test_latency_on_local_disks",
    "test_production.py::test_latency_with_many_partitions",
]

# The page has their rows in this order, by the beginnings of the measures.
PRODUCTION_ORDER = ("producer tool, 1", "producer tool", f"{BUSY_RATE:,} records/s", "cloud volumes", f"one cloud volume {SLOW_MS} ms")

HEADLINES = [
    Headline("rate 1 partition", "Full speed, 1 partition", ONE_PARTITION),
    Headline("rate 12 partitions", "Full speed, 12 partitions", TWELVE_PARTITIONS),
    Headline("p99", f"{BUSY_RATE:,} records/s: p99 latency", LATENCY),
    Headline("cpu", f"{BUSY_RATE:,} records/s: CPU per record", LATENCY),
]
# The README's last row is the first of these at which Kafka wins.
PRICES_OF_SYNCING = [
    Headline("slow disk rate", f"Full speed, 12 partitions, cloud volumes, one {SLOW_MS} ms slower", SLOW_DISK_TOOL),
    Headline("slow disk p99", f"{LIGHT_RATE} records/s, cloud volumes, one {SLOW_MS} ms slower: p99 latency", SLOW_DISK),
    Headline("very slow disk p99", f"{LIGHT_RATE} records/s, one disk turns {VERY_SLOW_MS} ms slower: p99 latency", VERY_SLOW_DISK),
]

# These always run, with three rounds.
MAIN = [
    *PRODUCTION,
    "test_loads.py::test_consumer_of_a_follower",
    "test_loads.py::test_transactions",
    "test_loads.py::test_eight_consumers",
    "test_loads.py::test_backlog_under_load",
    "test_loads.py::test_tls",
    "test_partitions.py::test_p12_start_and_idle",
]

# Each with the seconds that it takes on two cores. One that no longer fits is left out, and the page says so.
OPTIONAL = {
    "test_cluster.py::test_failover": 450,
    "test_slow_broker.py::test_one_slow_broker": 330,
    "test_partitions.py::test_p10_many_partitions[1000]": 60,
    "test_keeper.py::test_keeper_start": 10,
    "test_keeper.py::test_keeper_requests": 80,
    "test_keeper.py::test_keeper_change_of_leader": 15,
    "test_embedded.py::test_start_to_first_record": 70,
    "test_embedded.py::test_suite": 150,
    "test_agent.py::test_agent_into_a_topic[file]": 120,
    "test_agent.py::test_agent_into_opensearch_beside_flume": 360,
    "test_agent.py::test_agent_into_a_topic[socket]": 50,
    "test_hbase.py::test_agent_into_hbase": 220,
    "test_mirror.py::test_cpu_beside_mirror_maker": 180,
    "test_tables.py::test_json_into_a_table": 300,
    "test_security.py::test_p20_tls": 130,
    "test_records.py::test_beside_kcat[1]": 40,
    "test_records.py::test_beside_kcat[2000]": 120,
}

# By table, patterns for the rows that only explain other rows. They stay in benchmarks.json, and the page shows all the rest.
DETAILS = {
    "three": ("syncs", "idle: CPU"),
    "many": ("^first start", "anonymous", "Metadata response", "clean stop", "open files", "create until"),
    "keeper": ("`create`",),
}

TESTS = [*MAIN, *OPTIONAL]


class Section(NamedTuple):
    """A part of the page that can be renewed alone: attributes of Page, and prefixes of the names of all tests that add rows to them."""

    tables: tuple[str, ...]
    prefixes: tuple[str, ...]
    # The packages of this workspace that it runs besides the broker. They take minutes to build.
    programs: tuple[str, ...] = ("dohle-load",)

    @property
    def tests(self) -> list[str]:
        return [test for test in TESTS if test.startswith(self.prefixes)]


SECTIONS = {
    "production": Section(("production",), ("test_production.py",), programs=("dohle-floor",)),
    "loads": Section(("loads",), ("test_loads.py",), programs=()),
    "failover": Section(("three",), ("test_cluster.py", "test_slow_broker.py")),
    "partitions": Section(("many",), ("test_partitions.py",)),
    "security": Section(("security",), ("test_security.py",)),
    "mirrors": Section(("mirror",), ("test_mirror.py",)),
    "keeper": Section(("keeper",), ("test_keeper.py",)),
    "test-cluster": Section(("embedded",), ("test_embedded.py",)),
    "tables": Section(("iceberg",), ("test_tables.py",)),
    "agent": Section(("agent",), ("test_agent.py",), programs=()),
    "hbase": Section(("hbase",), ("test_hbase.py",), programs=()),
    "records": Section(("records",), ("test_records.py",), programs=()),
}
