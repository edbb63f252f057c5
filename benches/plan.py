"""What the run for the manual's page measures, in which order, and which of its rows lead the page."""

from typing import NamedTuple

# The optional tests end by then, counted from the start of the run.
MINUTES = 27
HEADLINE_ROUNDS = 3


class Headline(NamedTuple):
    """`key` is that of a row. In each of them lower is better."""

    key: str
    label: str
    test: str


BULK, TAIL = "test_peers.py::test_p1_p3_p4_bulk", "test_reads.py::test_p3_at_the_tail"
LATENCY, IDLE = "test_peers.py::test_p6_latency[1000]", "test_partitions.py::test_p12_start_and_idle"
ZSTD, THREE = "test_peers.py::test_p18_compressed[zstd]", "test_cluster.py::test_three_nodes"

HEADLINES = [
    Headline("produce cpu", "Produce: broker CPU", BULK),
    Headline("produce time", "Produce: time at full speed", BULK),
    Headline("latency", "Produce: p99 latency at 1,000 records/s", LATENCY),
    Headline("zstd cpu", "Produce with zstd: broker CPU", ZSTD),
    Headline("tail cpu", "Consume at the tail: broker CPU", TAIL),
    Headline("backlog cpu", "Consume a backlog: broker CPU", BULK),
    Headline("idle memory", "Memory of an idle node", IDLE),
]

# These always run, with three rounds.
MAIN = [
    BULK,
    TAIL,
    LATENCY,
    ZSTD,
    IDLE,
    THREE,
    "test_peers.py::test_p18_compressed[lz4]",
    "test_synced.py::test_p7_p8_synced[1 MB]",
    "test_synced.py::test_p7_p8_synced[16 KiB]",
    "test_reads.py::test_p6_beside_a_cold_reader",
    "test_floor.py::test_write_designs",
]

# Each with the seconds that it takes on two cores. One that no longer fits is left out, and the page says so.
OPTIONAL = {
    "test_partitions.py::test_p10_many_partitions[1000]": 60,
    "test_keeper.py::test_keeper_start": 10,
    "test_keeper.py::test_keeper_requests": 60,
    "test_agent.py::test_agent_into_a_topic[socket]": 30,
    "test_peers.py::test_p5_small_requests[1]": 20,
    "test_transactions.py::test_p19_transactions_of_one_record[32]": 25,
    "test_peers.py::test_p2_small_records": 30,
    "test_groups.py::test_rebalance": 10,
    "test_schemas.py::test_p23_record_validation": 25,
    "test_security.py::test_p20_tls": 90,
    "test_tiered.py::test_p24_requests_and_a_cold_reader": 90,
    "test_group_protocols.py::test_p22_first_record_of_a_share_group": 50,
    "test_peers.py::test_p4b_java_defaults[1024]": 35,
    "test_keeper.py::test_keeper_change_of_leader": 15,
}

TESTS = [*MAIN, *OPTIONAL]
