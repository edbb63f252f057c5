"""What three nodes of a released version have stored opens whole, with their quorum."""

import pathlib
from collections.abc import Callable
from typing import Any

import pytest

from released import content, security, since_0_4, transactions


@pytest.mark.parametrize("version", content.names())
def test_the_data_directories_of_a_released_cluster(own, tmp_path, version):
    is_since_0_2 = version in content.names_since_0_2()
    settings = security.SETTINGS | transactions.SETTINGS if is_since_0_2 else {}
    cluster = own(content.make_cluster(version, tmp_path, **settings))
    content.unpack(version, "cluster", tmp_path)
    cluster.start()
    for topic in content.TOPICS:
        cluster.wait_in_sync(topic)
    content.check(cluster.bootstrap)
    if is_since_0_2:
        transactions.check(cluster.bootstrap)
        security.check(cluster.bootstrap)


@pytest.mark.parametrize("version", content.names_since_0_4())
def test_the_balancer_finishes_the_drain_of_a_released_version(own: Callable[[Any], Any], tmp_path: pathlib.Path, version: str) -> None:
    content.unpack(version, since_0_4.Balancer.ARCHIVE, tmp_path)
    stored = since_0_4.Balancer(version, tmp_path)
    own(stored.cluster)
    stored.check()
