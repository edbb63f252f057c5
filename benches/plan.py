"""What the run for the manual's page measures, in which order, and which of its rows the page shows."""

from typing import NamedTuple

# The optional tests end by then, counted from when the run was started or resumed.
MINUTES = 90
HEADLINE_ROUNDS = 3
# Recorded with each run, because the page describes only this method.
METHOD = 2

# The partitions and records per second at which syncing is compared with not syncing.
SYNC_SHAPES = [(1, 3000), (100, 3000), (100, 10_000), (1000, 3000)]
# Those of the page. Beyond them, two cores are too few for any broker beside its clients.
PAGE_SHAPES = [(1, 3000), (16, 3000), (100, 3000)]

# Of the section `production`.
ROUND_TRIP_MS, WRITE_BACK_S = 2, 10
CLOUD_MB_PER_S, CLOUD_WRITE_MS = 150, 1
TOOL_PARTITIONS = (1, 12)


def production_key(measure: str, partitions: int | None = None) -> str:
    return f"production {measure}" + (f" {partitions} partitions" if partitions else "")


def steady_key(measure: str, client: str, partitions: int = 100, rate: int = 3000) -> str:
    return f"{measure} {client} {partitions} partitions {rate}/s"


# The record size and partitions for Apache's performance tools, and whether the records are consumed too.
JAVA_SHAPES = [(1024, 1, False), (1024, 12, True), (100, 12, False)]


def java_key(measure: str, verb: str = "produce", size: int = 1024, partitions: int = 1) -> str:
    return f"java {measure} {verb} {size} bytes {partitions} partitions"


class Headline(NamedTuple):
    """A row of the README. `key` is that of a row which `test` adds."""

    key: str
    label: str
    test: str


# The main rows come last, when Kafka is warmest.
PRODUCTION = [
    "test_production.py::test_consumer_of_a_follower",
    "test_production.py::test_transactions",
    "test_production.py::test_eight_consumers",
    "test_production.py::test_backlog_under_load",
    "test_production.py::test_tls",
    ONE_PARTITION := "test_production.py::test_producer_tool[1]",
    TWELVE_PARTITIONS := "test_production.py::test_producer_tool[12]",
    LATENCY := "test_production.py::test_latency",
    VOLUME := "test_production.py::test_cloud_volume",
]
JAVA_DEFAULTS = "test_java_defaults.py::test_java_defaults"
STEADY = "test_steady.py::test_steady_load[librdkafka]"
COLD_READER = "test_reads.py::test_p6_beside_a_cold_reader"
TAIL = "test_reads.py::test_p3_at_the_tail"
IDLE = "test_partitions.py::test_p12_start_and_idle"

# The README has so many rows: the first of these that are measured, and then the price of syncing.
HEADLINES_MAX = 6
HEADLINES = [
    Headline(production_key("rate", 1), "Throughput, 1 partition", ONE_PARTITION),
    Headline(production_key("rate", 12), "Throughput, 12 partitions", TWELVE_PARTITIONS),
    Headline(production_key("p99"), "p99 latency", LATENCY),
    Headline(production_key("p99.9"), "p99.9, cloud-like volume", VOLUME),
    Headline(production_key("cpu"), "CPU per record", LATENCY),
    Headline("idle memory", "Memory, one idle node", IDLE),
]
PRICE_OF_SYNCING = Headline(java_key("rate"), "One node, only Dohle syncs", JAVA_DEFAULTS)

# These always run, with three rounds.
MAIN = [
    *PRODUCTION,
    JAVA_DEFAULTS,
    STEADY,
    "test_peers.py::test_p1_p3_p4_bulk",
    TAIL,
    "test_peers.py::test_p6_latency[1000]",
    "test_peers.py::test_p18_compressed[zstd]",
    COLD_READER,
    IDLE,
]

# Each with the seconds that it takes on two cores. One that no longer fits is left out, and the page says so.
OPTIONAL = {
    "test_cluster.py::test_failover": 450,
    "test_slow_broker.py::test_one_slow_broker": 330,
    "test_partitions.py::test_p10_many_partitions[1000]": 60,
    "test_synced.py::test_p7_p8_synced[1 MB]": 90,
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
    "test_balancer.py::test_filling_a_new_broker": 90,
    "test_security.py::test_p20_tls": 130,
    "test_records.py::test_beside_kcat[1]": 40,
    "test_records.py::test_beside_kcat[2000]": 120,
}

# By table, patterns for the rows that only explain other rows. They stay in benchmarks.json, and the page shows all the rest.
LOAD_DETAILS = ("whole machine", "client CPU", "as a share", "end-to-end", "lz4", "consume at the tail", "consume it as a backlog")
DETAILS = {
    "java": ("bytes written", "100 B"),
    "steady": ("with Java", "1,000 partitions", "10,000 records/s", "16 partitions", "bytes written", "disk writes", "p50"),
    "durable": (*LOAD_DETAILS, "consume a cold backlog", "time at full speed", "zstd", "p50", r"p99\.9"),
    "cold": ("as a multiple",),
    "beside": (*LOAD_DETAILS, "zstd", "p50", r"p99\.9", "consume a.*rate"),
    "synced": ("requests for each",),
    "three": ("syncs", "idle: CPU"),
    "many": ("^first start", "anonymous", "Metadata response", "clean stop", "open files", "create until"),
    "balancer": ("(?i)a plan for",),
    "keeper": ("`create`",),
    "alone": ("(?i)rebalance",),
}

TESTS = [*MAIN, *OPTIONAL]


class Section(NamedTuple):
    """A part of the page that can be renewed alone: attributes of Page, and prefixes of the names of all tests that add rows to them."""

    tables: tuple[str, ...]
    prefixes: tuple[str, ...]
    # Whether it runs programs of this workspace other than the broker. They take minutes to build.
    needs_programs: bool = True

    @property
    def tests(self) -> list[str]:
        return [test for test in TESTS if test.startswith(self.prefixes)]


SECTIONS = {
    "production": Section(("production", "loads"), ("test_production.py",), needs_programs=False),
    "java-defaults": Section(("java",), ("test_java_defaults.py",)),
    "steady": Section(("steady",), (STEADY,)),
    # These tables share their tests.
    "one-node": Section(("durable", "beside"), ("test_peers.py", TAIL)),
    "cold-reader": Section(("cold",), (COLD_READER,)),
    "both-sync": Section(("synced",), ("test_synced.py",)),
    "failover": Section(("three",), ("test_cluster.py", "test_slow_broker.py")),
    "partitions": Section(("many",), ("test_partitions.py",)),
    "security": Section(("security",), ("test_security.py",)),
    "balancer": Section(("balancer",), ("test_balancer.py",)),
    "mirrors": Section(("mirror",), ("test_mirror.py",)),
    "keeper": Section(("keeper",), ("test_keeper.py",)),
    "test-cluster": Section(("embedded",), ("test_embedded.py",)),
    "tables": Section(("iceberg",), ("test_tables.py",)),
    "agent": Section(("agent",), ("test_agent.py",), needs_programs=False),
    "hbase": Section(("hbase",), ("test_hbase.py",), needs_programs=False),
    "records": Section(("records",), ("test_records.py",), needs_programs=False),
}
