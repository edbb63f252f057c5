"""The manual shows what the test cluster and its examples do."""

import os
import subprocess
from pathlib import Path

import pytest
from dohle import Cluster

from harness.embedded import node_ids
from harness.manual import blocks_of
from harness.node import BINARY, ROOT

GUIDE, REFERENCE = "docs/developing/testing.md", "docs/reference/test-cluster.md"
EXAMPLES = {"python": "python/test_shop.py", "java": "java/src/test/java/shop/ShopTest.java", "js": "node/shop.test.mjs"}


@pytest.mark.parametrize("page", [GUIDE, REFERENCE])
def test_the_output_is_real(tmp_path: Path, page: str) -> None:
    (tmp_path / "dohle").symlink_to(BINARY)
    [block] = [block for block in blocks_of(page) if block.sample]
    variables = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    block.sample.check(subprocess.check_output(["sh", "-c", block.text], env=variables, text=True, stderr=subprocess.STDOUT))


@pytest.mark.parametrize("language", EXAMPLES)
def test_the_code_is_from_the_tested_examples(language: str) -> None:
    [block] = [block for block in blocks_of(GUIDE) if block.language == language and "@DynamicPropertySource" not in block.text]
    assert block.text.removesuffix("}\n") in (ROOT / "examples" / EXAMPLES[language]).read_text()


def test_the_code_for_spring_is_from_its_test() -> None:
    [block] = [block for block in blocks_of(GUIDE) if "@DynamicPropertySource" in block.text]
    assert block.text in (ROOT / "tests/packages/languages/KafkaTest.java").read_text()


def test_every_changed_setting_is_listed(cluster: Cluster, temporary: Path) -> None:
    arguments = Path(f"/proc/{node_ids(temporary).pop()}/cmdline").read_text().split("\0")
    settings = [argument for argument in arguments if "=" in argument and "127.0.0.1" not in argument]
    [listed] = [block.text.split() for block in blocks_of(REFERENCE) if block.language == "properties"]
    assert settings[settings.index("min.insync.replicas=1") + 1 :] == listed
    assert "WARN" not in cluster.log()
