"""Kills, pauses, outages and doubtful commits of a table without a catalog. Each record stays exactly one row."""

import os
import random
import shutil
import signal
import time

import pytest

from harness.store_proxy import StoreProxy
from harness.tables import EAGER, Lake


def test_a_writer_is_killed_after_each_write_of_a_commit(lake: Lake, store: StoreProxy) -> None:
    for number, name in enumerate(["v1.metadata", ".parquet", ".avro", ".metadata.json", ".parquet", "version-hint", ".metadata.json"]):
        lake.produce(10)
        write = store.inject("hold_response", "PUT", name)
        # In a new group it need not wait for the session of the last one to expire.
        writer = lake.start(group_id=number)
        writer.wait(f"it has written {name}", write.reached.is_set)
        writer.kill()
        store.heal()
    lake.once()
    lake.check()


def test_a_paused_writer_resumes_after_another_has_taken_over(lake: Lake, store: StoreProxy) -> None:
    first = lake.start()
    lake.catch_up(first)
    commit = store.inject("hold", "PUT", ".metadata.json", times=1)
    lake.produce(10)
    first.wait("it commits", commit.reached.is_set)
    first.process.send_signal(signal.SIGSTOP)
    second = lake.start()
    lake.produce(10)
    lake.catch_up(second)
    commit.release()
    first.process.send_signal(signal.SIGCONT)
    first.wait("one of them stands by", lambda: first.metric("owner") + second.metric("owner") == 1)
    second.stop()
    lake.produce(10)
    lake.catch_up(first)
    lake.check()


def test_a_writer_waits_out_a_lost_response_and_an_outage_in_bounded_memory(lake: Lake, store: StoreProxy) -> None:
    lost = store.inject("drop", "PUT", "v2.metadata", times=1)
    lake.produce(10)
    writer = lake.start(buffer_memory=4 << 20, value_format="bytes", maintenance_enable=False)
    lake.catch_up(writer)
    store.inject("fail", "PUT", status=403)
    lake.produce(os.urandom(100_000) for _ in range(100))
    writer.wait_for(waiting=1, lag_offsets=100)
    assert 0 < writer.metric("buffered_bytes") < 4 << 20
    writer.wait("describe knows why", lambda: "403" in str(lake.describe()["notes"]))
    store.heal()
    lake.catch_up(writer)
    lake.check()
    assert lost.hits == 1 and store.count("DELETE", lake.topic) == 0


def test_a_store_without_conditional_writes_gets_no_table(lake: Lake, store: StoreProxy) -> None:
    store.rejects_conditions = True
    lake.start().wait_for_log("conditional writes")
    assert store.count("PUT", lake.topic) == 0


def test_a_late_commit_does_not_hide_a_table_that_was_made_again(lake: Lake, store: StoreProxy) -> None:
    lake.produce(3)
    writer = lake.start()
    lake.catch_up(writer)
    commit = store.inject("hold", "PUT", "v3.metadata", times=1)
    lake.produce(3)
    writer.wait("it commits", commit.reached.is_set)
    for name in store.store.sizes(f"lake/{lake.topic}/"):
        store.store.delete(name)
    # Another group has no offsets that would reveal the dropped table.
    lake.once(group_id="another")
    commit.release()
    lake.produce(3)
    lake.catch_up(writer)
    lake.check()


def test_a_copy_of_a_table_and_a_damaged_one_are_refused(lake: Lake) -> None:
    lake.produce(3)
    lake.once()
    shutil.copytree(lake.path.parent, lake.folder / "copy")
    assert "moved or copied" in lake.once(status=1, location=lake.folder / "copy")
    (lake.path / "metadata/v2.metadata.json").write_text("{")
    assert "v2.metadata.json" in lake.once(status=1)


def kill_and_pause(lake: Lake, rounds: int) -> None:
    """The writers are in different groups, so they always race."""
    choices = random.Random(int(os.environ.get("PROPTEST_RNG_SEED", "1")))
    lake.topics("--alter", "--partitions", "3")
    lake.settings |= EAGER
    writers = [lake.start(group_id=name) for name in "ab"]
    for number in range(rounds):
        choices.shuffle(writers)
        victim, other = writers
        victim.wait_for(owner=1)
        # The fault strikes at a random moment of a steady load.
        for _ in range(choices.randint(1, 20)):
            lake.produce(10)
            time.sleep(choices.random() / 30)
        victim.process.send_signal(signal.SIGSTOP)
        if number % 2:
            lake.catch_up(other)
            victim.process.send_signal(signal.SIGCONT)
        else:
            victim.kill()
            writers[0] = lake.start(group_id=number)
    for writer in writers:
        lake.catch_up(writer)
        writer.stop()
    lake.once(maintenance_enable=False)
    lake.check()
    assert lake.verify()["rows"] == len(lake.expected)


@pytest.mark.parametrize("rounds", [4, pytest.param(100, marks=pytest.mark.long)])
def test_kills_and_pauses_in_a_directory(lake: Lake, rounds: int) -> None:
    kill_and_pause(lake, rounds)


@pytest.mark.long
@pytest.mark.parametrize("catalog", ["java"], indirect=True)
def test_kills_and_pauses_with_a_catalog(lake: Lake, catalog: StoreProxy) -> None:
    kill_and_pause(lake, 100)
