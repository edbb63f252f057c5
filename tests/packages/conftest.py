"""The packages that `cargo xtask package` has made, and roots to install them in."""

import os
import pathlib

import pytest
from containers import IMAGE, Engine
from roots import Machine

from harness.node import ROOT


@pytest.fixture(scope="session")
def packages():
    if os.geteuid() != 0:
        pytest.skip("clean roots need root")
    return pathlib.Path(os.environ.get("DOHLE_PACKAGES", ROOT / "target/packages")).resolve()


@pytest.fixture
def machine(tmp_path, packages):
    made = Machine(tmp_path, packages)
    try:
        made.wait_for_boot()
        yield made
    finally:
        made.kill()


@pytest.fixture(scope="session")
def podman(tmp_path_factory, packages):
    """An engine that has the image."""
    with Engine(tmp_path_factory.mktemp("podman")).running() as made:
        made.build(packages / "container", IMAGE)
        yield made


@pytest.fixture(scope="session")
def image_archive(podman):
    archive = podman.folder / "image.tar"
    podman.podman("save", "--output", archive, IMAGE)
    yield archive
    archive.unlink()


@pytest.fixture
def engine(podman):
    yield podman
    podman.remove_containers()


@pytest.fixture
def container(engine):
    return engine.create()
