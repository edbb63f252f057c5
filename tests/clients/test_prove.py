"""`dohle prove` against a real Apache Kafka, whose faults are known: the control of the judge."""

import re

import pytest
from confluent_kafka.admin import AdminClient

from harness.load import eventually
from harness.node import dohle


def prove(address, *options):
    """The exit status, and (schedule, generation) -> verdict."""
    done = dohle("prove", address, "--timeout", "90", *options, check=False, timeout=400)
    print(done.stdout, done.stderr)
    lines = re.findall(r"^(T\d+) +(v\d) +(held|BROKEN|not applicable) ", done.stdout, re.M)
    return done.returncode, {(name, generation): verdict for name, generation, verdict in lines}


@pytest.mark.long
def test_known_faults_of_apache_kafka_are_found(kafka):
    status, verdicts = prove(kafka.address, "--only", "T1,T3,T8,T13")
    # With v1 a late EndTxn ends the next transaction.
    assert verdicts == {
        ("T1", "v1"): "BROKEN", ("T1", "v2"): "held",
        ("T3", "v1"): "held", ("T3", "v2"): "held",
        ("T8", "v1"): "held", ("T8", "v2"): "held",
        ("T13", "v1"): "not applicable", ("T13", "v2"): "not applicable",
    }  # fmt: skip
    assert status == 1
    assert prove(kafka.address, "--only", "t3")[0] == 0
    admin = AdminClient({"bootstrap.servers": kafka.address})
    eventually(lambda: not [name for name in admin.list_topics(timeout=30).topics if name.startswith("dohle-prove")])
