"""The schema registry after a record of `_schemas` is damaged, and the operator has accepted its loss."""

from pathlib import Path
from typing import Any

import pytest

from harness.node import Node, dohle
from harness.polling import poll
from harness.ports import free_port
from harness.registry import Registry, numbered


@pytest.mark.parametrize("flags", [(), ("--delete-earlier-records",)])
def test_the_id_of_a_lost_schema_is_not_issued_again(own: Any, tmp_path: Path, flags: tuple[str, ...]) -> None:
    registry = Registry(f"http://127.0.0.1:{free_port()}")
    node = own(Node(tmp_path, schema_registry_listeners=registry.url, log_scrub_interval_ms=1))
    node.start()
    assert [registry.register(f"s{number}", numbered(number)) for number in (1, 2, 3)] == [1, 2, 3]
    node.stop()
    (segment,) = (node.data / "_schemas-0").glob("*.log")
    content = bytearray(segment.read_bytes())
    content[-3] ^= 1
    segment.write_bytes(content)
    node.start()
    accept = ("accept-loss", "--bootstrap-server", node.address, "--execute", *flags)
    poll("the scrub finds the damage", lambda: "Accepted." in dohle(*accept).stdout, 60)
    assert [registry.register(f"s{number}", numbered(number)) for number in (4, 5)] == [4, 5]
    # The registry may have read the earlier records before they were deleted.
    node.stop()
    node.start()
    assert registry.json("GET", "/subjects") == (["s4", "s5"] if flags else ["s1", "s2", "s4", "s5"])
