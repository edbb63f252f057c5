"""`dohle-client`, as the console consumer, and librdkafka in one group: each understands the other's subscriptions and assignments."""

import base64
import itertools
import json
import pathlib
import struct
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest
from confluent_kafka import ConsumerGroupState, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec

from harness.group_history import Record
from harness.group_member import Confluent, ConsumerProtocolMember, GroupMember
from harness.load import TIMEOUT_S, Load, create_topic
from harness.node import BINARY, dohle
from harness.polling import poll
from harness.server import GROUP_SETTINGS, make_server

PARTITIONS = 12
SESSION_MS = 6000


class Console(GroupMember):
    """Prints only its records, so its assignment is known only to the coordinator."""

    good_ends = (0, 143)

    def protocol_settings(self) -> list[str]:
        assignor = [f"partition.assignment.strategy={self.assignor}"] if self.assignor else []
        return [f"session.timeout.ms={self.session_ms}", "heartbeat.interval.ms=100", *assignor]

    def command(self) -> list[str]:
        settings = [f"client.id={self.name}", "auto.commit.interval.ms=200", *self.protocol_settings()]
        return [
            *(BINARY, "console-consumer", "--bootstrap-server", self.address, "--topic", self.topic, "--group", self.group),
            *("--from-beginning", "--property=print.partition=true", "--property=print.offset=true"),
            *(f"--consumer-property={setting}" for setting in settings),
        ]

    def parse(self, lines: list[str]) -> Iterator[Record]:
        for line in lines:
            partition, offset, value = line.split("\t")
            yield Record(int(partition.removeprefix("Partition:")), int(offset.removeprefix("Offset:")), value)


class ConsumerProtocolConsole(Console):
    def protocol_settings(self) -> list[str]:
        return ["group.protocol=consumer"]


class Group:
    """The group `g` on the topic `t`. Records are written before and after each change of its members."""

    def __init__(self, folder: pathlib.Path, address: str) -> None:
        create_topic(address, "t", PARTITIONS)
        self.folder, self.address = folder, address
        self.admin = AdminClient({"bootstrap.servers": address})
        self.load = Load(address)
        self.started: list[GroupMember] = []
        self.members: list[GroupMember] = []

    def join(self, kind: type[GroupMember], assignor: str | None = None) -> GroupMember:
        self.load.write_all(["t"], PARTITIONS, 10)
        member = kind(self.folder, self.address, "t", "g", SESSION_MS, assignor)
        self.started.append(member)
        self.members.append(member)
        self._check_shares()
        return member

    def leave(self, member: GroupMember) -> None:
        self.load.write_all(["t"], PARTITIONS, 10)
        member.end()
        member.wait()
        self.members.remove(member)
        self._check_shares()

    def _even_shares(self) -> dict[GroupMember, set[int]]:
        described = self.admin.describe_consumer_groups(["g"])["g"].result(TIMEOUT_S)
        assert described.state == ConsumerGroupState.STABLE and len(described.members) == len(self.members)
        assigned = {it.client_id: {at.partition for at in it.assignment.topic_partitions} for it in described.members}
        shares = {it: assigned[it.name] if isinstance(it, Console) else set(it.held()) for it in self.members}
        assert sorted(itertools.chain(*shares.values())) == list(range(PARTITIONS))
        assert {len(share) for share in shares.values()} == {PARTITIONS // len(shares)}
        return shares

    def _check_shares(self) -> None:
        """Every member reads exactly the partitions that it was assigned."""
        shares = poll("the shares are even", self._even_shares, TIMEOUT_S, ignoring=(AssertionError, KafkaException), explain=self._errors)
        first = self.load.next
        self.load.write_all(["t"], PARTITIONS, 10)

        def is_all_read() -> bool:
            return len({record for member in self.started for record in member.records()}) == len(self.load.acked)

        poll("every record is read", is_all_read, TIMEOUT_S, explain=self._errors)
        assert {it: {record.partition for record in it.records() if int(record.value) >= first} for it in self.members} == shares

    def _errors(self) -> str:
        return "\n".join(f"{member.name}: {member.errors.tail()}" for member in self.started)

    def generations(self) -> list[dict[str, Any]]:
        """What the coordinator has stored after each rebalance of a classic group."""
        log = TopicPartition("__consumer_offsets", 0)
        end = self.admin.list_offsets({log: OffsetSpec.latest()})[log].result(TIMEOUT_S).offset
        source = ("--bootstrap-server", self.address, "--topic", log.topic, "--from-beginning", "--max-messages", str(end))
        text = dohle("console-consumer", *source, "--formatter", "org.apache.kafka.tools.consumer.GroupMetadataMessageFormatter").stdout
        stored = []
        while text := text.lstrip():
            record, length = json.JSONDecoder().raw_decode(text)
            stored.append(record["value"]["data"])
            text = text[length:]
        return [generation for generation in stored if generation["members"]]

    def check_each_record_was_read_once(self) -> None:
        for member in self.members:
            member.end()
            member.wait()
        assert not any(member.fault() for member in self.started), self._errors()
        written = [Record(partition, offset, value) for (_, partition, offset), value in self.load.acked.items()]
        assert Counter(record for member in self.started for record in member.records()) == Counter(written)
        for member, partition in itertools.product(self.started, range(PARTITIONS)):
            offsets = [record.offset for record in member.records() if record.partition == partition]
            assert offsets == sorted(offsets)


def owners(generation: dict[str, Any]) -> dict[int, str]:
    """The member id of each assigned partition."""
    found = {}
    for member in generation["members"]:
        assignment = base64.b64decode(member["assignment"])
        _version, topics = struct.unpack_from(">hi", assignment)
        if topics:
            head = struct.Struct(">hih1si")
            *_, count = head.unpack_from(assignment)
            for partition in struct.unpack_from(f">{count}i", assignment, head.size):
                assert partition not in found
                found[partition] = member["memberId"]
    return found


@pytest.fixture
def mixed(tmp_path: pathlib.Path) -> Iterator[Group]:
    with ExitStack() as stack:
        server = make_server(tmp_path / "server", offsets_topic_num_partitions=1, **GROUP_SETTINGS).start()
        stack.callback(server.kill)
        group = Group(tmp_path, server.address)
        yield group
        for member in group.started:
            member.kill()


@pytest.mark.parametrize("assignor", [None, "cooperative-sticky"], ids=["defaults", "cooperative"])
@pytest.mark.parametrize("kinds", [(Console, Confluent), (Confluent, Console)], ids=["ours leads", "librdkafka leads"])
def test_all_read_their_share_whoever_leads(mixed: Group, kinds: tuple[type[GroupMember], ...], assignor: str | None) -> None:
    leader, *_ = [mixed.join(kind, assignor) for kind in kinds * 2]
    mixed.leave(leader)
    generations = mixed.generations()
    assert {it["leader"].startswith("Console") for it in generations if len(it["members"]) == 4} == {kinds[0] is Console}
    assert {it["protocol"] for it in generations} == {assignor or "range"}
    for before, after in itertools.pairwise(generations):
        old, new = owners(before), owners(after)
        staying = {member["memberId"] for member in after["members"]}
        taken_away = [partition for partition in new if old.get(partition) in staying - {new[partition]}]
        assert not (assignor and taken_away), "a cooperative member must revoke a partition before another gets it"
    mixed.check_each_record_was_read_once()


def test_both_share_a_group_under_the_consumer_protocol(mixed: Group) -> None:
    mixed.join(ConsumerProtocolConsole)
    mixed.leave(mixed.join(ConsumerProtocolMember))
    mixed.check_each_record_was_read_once()
