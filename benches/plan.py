"""What the run for the manual's page measures, in which order, and which of its rows lead the page."""

from typing import NamedTuple

# The optional tests end by then, counted from when the run was started or resumed.
MINUTES = 75
HEADLINE_ROUNDS = 3
# Recorded with each run, because the page describes only this method.
METHOD = 2

# The partitions and records per second at which syncing is compared with not syncing.
SYNC_SHAPES = [(1, 3000), (100, 3000), (100, 10_000), (1000, 3000)]
RATE_PARTITIONS, LATENCY_MAX_MS = 100, 20


def steady_key(measure: str, client: str, partitions: int = 100, rate: int = 3000) -> str:
    return f"{measure} {client} {partitions} partitions {rate}/s"


class Headline(NamedTuple):
    """`key` is that of a row. In each of them lower is better."""

    key: str
    label: str
    test: str
    # The row of "Neither syncs" with the same load, unless this row's baseline is that.
    unsynced: str | None = None


BULK, TAIL = "test_peers.py::test_p1_p3_p4_bulk", "test_reads.py::test_p3_at_the_tail"
LATENCY, IDLE = "test_peers.py::test_p6_latency[1000]", "test_partitions.py::test_p12_start_and_idle"
ZSTD, THREE = "test_peers.py::test_p18_compressed[zstd]", "test_cluster.py::test_three_nodes"
RDKAFKA, JAVA = "test_steady.py::test_steady_load[librdkafka]", "test_steady.py::test_steady_load[Java]"

# No row of three nodes: three JVMs on two cores are short of cores even at a light load, which would flatter Dohle.
HEADLINES = [
    Headline(steady_key("p99", "Java"), "100 partitions, Java: end-to-end p99", JAVA),
    Headline(steady_key("p99", "librdkafka"), "100 partitions, librdkafka: end-to-end p99", RDKAFKA),
    Headline(steady_key("p99", "Java", 1000), "1,000 partitions, Java: end-to-end p99", JAVA),
    Headline(steady_key("p99", "librdkafka", 1000), "1,000 partitions, librdkafka: end-to-end p99", RDKAFKA),
    Headline(steady_key("cpu", "librdkafka"), "100 partitions, librdkafka: broker CPU per record", RDKAFKA),
    Headline("produce cpu", "Produce: broker CPU", BULK, "produce 1 KiB: broker CPU"),
    Headline("produce time", "Produce: time at full speed", BULK, "produce 1 KiB: rate"),
    Headline("latency", "Produce: p99 latency at 1,000 records/s", LATENCY, "produce latency at 1,000 records/s, 1 KiB: p99"),
    Headline("zstd cpu", "Produce with zstd: broker CPU", ZSTD, "produce 1 KiB of text with zstd, validated: broker CPU"),
    Headline("tail cpu", "Consume at the tail: broker CPU", TAIL, "consume at the tail, 1 KiB: broker CPU"),
    Headline("backlog cpu", "Consume a backlog: broker CPU", BULK, "consume a backlog from the page cache, 1 KiB: broker CPU"),
    Headline("idle memory", "Memory of an idle node", IDLE),
]

# These always run, with three rounds.
MAIN = [
    RDKAFKA,
    "test_disk.py::test_the_disk_alone",
    "test_steady.py::test_offered_rate[librdkafka]",
    JAVA,
    BULK,
    TAIL,
    LATENCY,
    ZSTD,
    IDLE,
    THREE,
    "test_reads.py::test_p6_beside_a_cold_reader",
]

# Each with the seconds that it takes on two cores. One that no longer fits is left out, and the page says so.
OPTIONAL = {
    "test_partitions.py::test_p10_many_partitions[1000]": 60,
    "test_keeper.py::test_keeper_start": 10,
    "test_keeper.py::test_keeper_requests": 80,
    "test_agent.py::test_agent_into_a_topic[socket]": 50,
    "test_hbase.py::test_agent_into_hbase": 220,
    "test_mirror.py::test_cpu_beside_mirror_maker": 180,
    "test_balancer.py::test_filling_a_new_broker": 90,
    "test_balancer.py::test_planning_time": 15,
    "test_synced.py::test_p7_p8_synced[1 MB]": 90,
    "test_steady.py::test_offered_rate[Java]": 100,
    "test_peers.py::test_p18_compressed[lz4]": 60,
    "test_synced.py::test_p7_p8_synced[16 KiB]": 80,
    "test_peers.py::test_p5_small_requests[1]": 30,
    "test_transactions.py::test_p19_transactions_of_one_record[32]": 50,
    "test_peers.py::test_p2_small_records": 45,
    "test_groups.py::test_rebalance": 10,
    "test_schemas.py::test_p23_record_validation": 25,
    "test_security.py::test_p20_tls": 130,
    "test_mirror.py::test_a_distant_source": 40,
    "test_mirror.py::test_idle_partitions": 90,
    "test_tiered.py::test_p24_requests_and_a_cold_reader": 90,
    "test_group_protocols.py::test_p22_first_record_of_a_share_group": 50,
    "test_peers.py::test_p4b_java_defaults[1024]": 65,
    "test_keeper.py::test_keeper_change_of_leader": 15,
}

TESTS = [*MAIN, *OPTIONAL]


class Section(NamedTuple):
    """A part of the page that can be renewed alone: attributes of Page, and prefixes of the names of all tests that add rows to them."""

    tables: tuple[str, ...]
    prefixes: tuple[str, ...]

    @property
    def tests(self) -> list[str]:
        return [test for test in TESTS if test.startswith(self.prefixes)]


SECTIONS = {
    "steady": Section(("steady",), (RDKAFKA, JAVA)),
    "disk": Section(("disk",), ("test_disk.py",)),
    "rates": Section(("rates",), ("test_steady.py::test_offered_rate",)),
    # These tables share their tests, and a line of the summary has ratios from two of them.
    "one-node": Section(("durable", "beside", "against"), ("test_peers.py", "test_reads.py", "test_transactions.py")),
    "both-sync": Section(("synced",), ("test_synced.py",)),
    "three-nodes": Section(("three",), (THREE,)),
    "partitions": Section(("many",), ("test_partitions.py",)),
    "security": Section(("security",), ("test_security.py",)),
    "groups": Section(("groups",), ("test_group_protocols.py",)),
    "balancer": Section(("balancer",), ("test_balancer.py",)),
    "mirrors": Section(("mirror",), ("test_mirror.py",)),
    "keeper": Section(("keeper",), ("test_keeper.py",)),
    "agent": Section(("agent",), ("test_agent.py", "test_hbase.py")),
    "other": Section(("alone",), ("test_groups.py", "test_schemas.py", "test_tiered.py")),
}
