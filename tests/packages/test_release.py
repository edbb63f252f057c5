"""`cargo xtask release` on the packages under test, and what users do with its files.

DOHLE_RELEASE names a finished release directory to test instead. It needs the signer, repository and Maven group of release_files.py."""

import hashlib
import json
import os
import re
import shutil
import sys
import tarfile
import tomllib
import zipfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
import yaml
from containers import Engine
from release_files import ARCHITECTURES, FOREIGN, HOST, REPOSITORY, VERSION, Key, gnupg_home, run, stand_in
from roots import Machine, until

from harness.manual import blocks_of
from harness.node import ROOT

pytestmark = pytest.mark.long

[VERIFY] = blocks_of("docs/getting-started/releases.md")
VERIFIED = "All files are verified."
FOR_THE_CHECK = ("KEYS", "SHA256SUMS", "SHA256SUMS.asc")
BINARY = f"dohle-{VERSION}-linux-{HOST}"
IMAGE = f"dohle-{VERSION}-image-{HOST}.tar"
CHART = f"dohle-{VERSION}-chart.tgz"
SERVERS = ROOT / "tests/servers"


@pytest.fixture(scope="module")
def key() -> Iterator[Key]:
    with gnupg_home() as home:
        yield Key(home)


@pytest.fixture(scope="module")
def release(packages: Path, key: Key, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    if finished := os.environ.get("DOHLE_RELEASE"):
        yield Path(finished).resolve()
        return
    folder = tmp_path_factory.mktemp("release")
    key.xtask(*key.release_arguments(folder / "dist", stand_in(packages, folder, FOREIGN), packages))
    assert not list(folder.glob("**/.packing-*"))
    yield folder / "dist"
    shutil.rmtree(folder)


@pytest.fixture(scope="module")
def architectures(release: Path) -> set[str]:
    return {name for name in ARCHITECTURES if (release / f"dohle-{VERSION}-linux-{name}").exists()}


@pytest.fixture(scope="module")
def fingerprint(release: Path, key: Key) -> str:
    """Stands for the fingerprint that the publisher has announced."""
    return re.findall(r"^fpr:+(\w+):", key.gpg("--with-colons", "--show-keys", release / "KEYS"), re.MULTILINE)[0]


def verify(folder: Path, fingerprint: str, fails: bool = False) -> str:
    """The manual's commands, as a user without any keys."""
    with gnupg_home() as home:
        printed = run("sh", "-c", VERIFY.text, cwd=folder, fails=fails, GNUPGHOME=home, FINGERPRINT=fingerprint, LC_ALL="C")
    assert (VERIFIED in printed) != fails, printed
    return printed


def test_the_release_is_complete_and_passes_the_manuals_check(release: Path, fingerprint: str, architectures: set[str]) -> None:
    expected = {"KEYS", "LICENSE", "RELEASE-NOTES.md", "SHA256SUMS", "SHA256SUMS.asc"}
    expected |= {f"dohle-{VERSION}{end}" for end in (".jar", "-maven.zip", "-npm.tgz", "-chart.tgz")}
    for name in architectures:
        expected |= {f"dohle-{VERSION}-linux-{name}{end}" for end in ("", ".debug", ".tar.gz", ".cdx.json", ".THIRD-PARTY.txt")}
        expected |= {f"dohle-{VERSION}-image-{name}{end}" for end in (".tar", ".cdx.json")}
        [wheel] = release.glob(f"dohle-*_{name}.whl")
        expected |= {f"dohle_{VERSION}_{ARCHITECTURES[name][0]}.deb", wheel.name}
    assert {path.name for path in release.iterdir()} == expected
    assert architectures == {HOST, FOREIGN} or "DOHLE_RELEASE" in os.environ
    assert VERIFY.sample
    printed = verify(release, fingerprint)
    VERIFY.sample.check(printed)
    assert expected - set(printed.splitlines()) == set(FOR_THE_CHECK)


def test_the_check_fails_if_there_is_nothing_to_verify(release: Path, fingerprint: str, tmp_path: Path) -> None:
    for name in FOR_THE_CHECK:
        shutil.copy(release / name, tmp_path)
    assert "Good signature" in verify(tmp_path, fingerprint, fails=True)


def change_the_file(folder: Path) -> None:
    with open(folder / CHART, "ab") as chart:
        chart.write(b"\0")


def add_a_file(folder: Path) -> None:
    shutil.copy(folder / CHART, folder / "dohle_99_all.deb")


def change_the_checksums_too(folder: Path) -> None:
    change_the_file(folder)
    (folder / "SHA256SUMS").write_text(run("sha256sum", CHART, "KEYS", cwd=folder))


def sign_with_another_key(folder: Path) -> None:
    change_the_checksums_too(folder)
    with gnupg_home() as home:
        Key(home).gpg("--armor", "--detach-sign", folder / "SHA256SUMS")


def add_that_key_too(folder: Path) -> None:
    with gnupg_home() as home:
        other = Key(home)
        with open(folder / "KEYS", "a") as keys:
            keys.write(other.gpg("--armor", "--export"))
        change_the_checksums_too(folder)
        other.gpg("--armor", "--detach-sign", folder / "SHA256SUMS")


@pytest.mark.parametrize(
    ("tamper", "reason"),
    [
        (change_the_file, f"  {CHART}\n"),
        (add_a_file, "  dohle_99_all.deb\n"),
        (change_the_checksums_too, "BAD signature"),
        (sign_with_another_key, "No public key"),
        (add_that_key_too, "Good signature"),
        (lambda folder: (folder / "SHA256SUMS.asc").unlink(), "No such file"),
    ],
)
def test_a_partial_download_passes_until_it_is_tampered_with(
    release: Path, fingerprint: str, tmp_path: Path, tamper: Callable[[Path], None], reason: str
) -> None:
    for name in (CHART, *FOR_THE_CHECK):
        shutil.copy(release / name, tmp_path)
    assert verify(tmp_path, fingerprint).endswith(f"\n{CHART}\n{VERIFIED}\n")
    assert "FINGERPRINT" in verify(tmp_path, "", fails=True)
    tamper(tmp_path)
    assert reason in verify(tmp_path, fingerprint, fails=True)


def test_a_signature_is_refused_once_its_key_is_revoked(tmp_path: Path) -> None:
    with gnupg_home() as home:
        key = Key(home)
        (tmp_path / "file").write_text("content")
        (tmp_path / "KEYS").write_text(key.gpg("--armor", "--export"))
        (tmp_path / "SHA256SUMS").write_text(run("sha256sum", "KEYS", "file", cwd=tmp_path))
        key.gpg("--armor", "--detach-sign", tmp_path / "SHA256SUMS")
        verify(tmp_path, key.fingerprint)
        # GnuPG saves a revocation with each new key, and puts a colon before it against accidents.
        revocation = home / f"openpgp-revocs.d/{key.fingerprint}.rev"
        revocation.write_text(revocation.read_text().replace(":-----BEGIN", "-----BEGIN"))
        key.gpg("--import", revocation)
        printed = run("sh", "-c", VERIFY.text, cwd=tmp_path, fails=True, GNUPGHOME=home, FINGERPRINT=key.fingerprint)
    assert "REVKEYSIG" in printed and VERIFIED not in printed, printed


def test_the_debian_package_and_the_archive_install_the_listed_binary(release: Path, tmp_path: Path) -> None:
    machine = Machine(tmp_path, release)
    try:
        machine.wait_for_boot()
        machine.run(f"dpkg --install /packages/dohle_*_{ARCHITECTURES[HOST][0]}.deb && systemctl start dohle")
        until("the node", lambda: " is ready after " in machine.run("journalctl --unit dohle --output cat"))
        machine.run(f"install /packages/{BINARY} /usr/local/bin/dohle && tar -C /srv -xzf /packages/{BINARY}.tar.gz")
        topic = "--bootstrap-server localhost:9092 --topic events"
        machine.run(f"echo hello | /usr/local/bin/dohle console-producer {topic}")
        assert "hello\n" in machine.run(f"/srv/dohle-*/bin/kafka-console-consumer.sh {topic} --from-beginning --max-messages 1")
        machine.run(f"cmp /usr/bin/dohle /packages/{BINARY} && cmp /srv/dohle-*/bin/dohle /packages/{BINARY}")
    finally:
        machine.kill()


def test_dockers_classic_store_loads_the_image_and_runs_it(release: Path, tmp_path: Path) -> None:
    script = f"""
        docker info --format 'driver {{{{.Driver}}}}'
        docker load --quiet --input "$0"
        docker run --detach --name node --network none dohle:{VERSION}
        until [ "$(docker inspect --format '{{{{.State.Health.Status}}}}' node)" != starting ]; do sleep 0.5; done
        docker inspect --format '{{{{.State.Health.Status}}}} from {{{{index .Config.Labels "org.opencontainers.image.source"}}}}' node
        docker exec node dohle topics --bootstrap-server localhost:9092 --create --topic events
    """
    printed = run(SERVERS / "docker", "run", tmp_path, "timeout", "240", "sh", "-ec", script, release / IMAGE)
    for line in ("driver overlay2", f"Loaded image: dohle:{VERSION}", f"healthy from {REPOSITORY}", "Created topic events."):
        assert f"{line}\n" in printed, printed


def test_podman_loads_the_image(release: Path, tmp_path: Path) -> None:
    with Engine(tmp_path).running() as engine:
        assert f"dohle:{VERSION}" in engine.podman("load", "--quiet", "--input", release / IMAGE)
        node = engine.create()
        node.image = f"dohle:{VERSION}"
        assert node.start().is_healthy()
        engine.remove_containers()


@pytest.mark.skipif(not shutil.which("micromamba"), reason="helm is installed with micromamba")
def test_the_chart_has_the_version_and_renders_like_its_source(release: Path) -> None:
    helm = Path(run(SERVERS / "deploy-tools", "fetch").splitlines()[-1]) / "helm"
    chart = yaml.safe_load(run(helm, "show", "chart", release / CHART))
    assert (chart["name"], chart["version"], chart["appVersion"]) == ("dohle", VERSION, VERSION)
    template = [helm, "template", "dohle", "--set=image=dohle,secretName=dohle"]
    assert run(*template, release / CHART) == run(*template, ROOT / "packaging/helm/dohle")


def test_the_wheel_installs_and_has_a_description(release: Path, tmp_path: Path) -> None:
    run(sys.executable, "-m", "pip", "install", "--no-index", "--pre", "--find-links", release, "--target", tmp_path, "dohle")
    assert run(tmp_path / "bin/dohle", "--version").startswith(f"dohle {VERSION}")
    [metadata] = tmp_path.glob("dohle-*.dist-info/METADATA")
    assert "Description-Content-Type: text/markdown\n\n# Dohle" in metadata.read_text()


def test_one_npm_package_serves_all_architectures(release: Path, architectures: set[str], tmp_path: Path) -> None:
    (tmp_path / "package.json").write_text("{}")
    flags = ["--offline", "--ignore-scripts", "--no-audit", "--no-fund", f"--cache={tmp_path}/cache"]
    run("npm", "install", *flags, release / f"dohle-{VERSION}-npm.tgz", cwd=tmp_path)
    with tarfile.open(release / f"dohle-{VERSION}-npm.tgz") as tarball:
        assert all(entry.isfile() for entry in tarball)
    installed = tmp_path / "node_modules/dohle"
    manifest = json.loads((installed / "package.json").read_text())
    assert (manifest["version"], manifest["repository"]["url"]) == (VERSION, f"git+{REPOSITORY}.git")
    # With either, npm would refuse the whole project on another system.
    assert not manifest.keys() & {"os", "cpu"}
    assert {"README.md", "LICENSE", *(f"THIRD-PARTY-{name}" for name in architectures)} <= {path.name for path in installed.iterdir()}
    run("node", "-e", "require('dohle').startCluster().then((cluster) => cluster.stop())", cwd=tmp_path)
    command = tmp_path / "node_modules/.bin/dohle"
    assert run(command, "--version").startswith(f"dohle {VERSION}")

    def on(machine: str, fails: bool = False) -> str:
        (tmp_path / "uname").write_text(f"#!/bin/sh\necho {machine}\n")
        (tmp_path / "uname").chmod(0o755)
        return run(command, fails=fails, PATH=f"{tmp_path}:{os.environ['PATH']}")

    assert "no dohle binary for Darwin arm64" in on("Darwin arm64", fails=True)
    for name in architectures - {HOST}:
        assert on(f"Linux {name}") == f"{name}\n"


def test_the_maven_bundle_meets_centrals_requirements(release: Path, architectures: set[str], tmp_path: Path) -> None:
    shutil.unpack_archive(release / f"dohle-{VERSION}-maven.zip", tmp_path)
    base = tmp_path / f"com/example/dohle/{VERSION}/dohle-{VERSION}"
    jar, pom, sources, javadoc = files = [Path(f"{base}{end}") for end in (".jar", ".pom", "-sources.jar", "-javadoc.jar")]
    with gnupg_home() as home:
        run("gpg", "--import", release / "KEYS", GNUPGHOME=home)
        for file in files:
            run("gpg", "--verify", f"{file}.asc", file, GNUPGHOME=home)
            for algorithm in ("md5", "sha1"):
                assert Path(f"{file}.{algorithm}").read_text() == hashlib.new(algorithm, file.read_bytes()).hexdigest()
    project = ElementTree.parse(pom)
    required = "name description licenses/license/name licenses/license/url developers/developer/name scm/connection scm/url"
    assert all(project.findtext("{*}" + path.replace("/", "/{*}")) for path in required.split())
    assert [project.findtext(f"{{*}}{name}") for name in ("groupId", "version", "url")] == ["com.example", VERSION, REPOSITORY]
    with zipfile.ZipFile(sources) as code, zipfile.ZipFile(javadoc) as pages, zipfile.ZipFile(jar) as classes:
        assert "dohle/Cluster.java" in code.namelist() and "dohle/Cluster.html" in pages.namelist()
        assert {f"dohle/bin/linux-{name}/dohle" for name in architectures} <= set(classes.namelist())
        assert [name for name in classes.namelist() if name.endswith("pom.xml")] == ["META-INF/maven/com.example/dohle/pom.xml"]
    run("cmp", jar, release / jar.name)
    program = ROOT / "tests/packages/languages/Start.java"
    assert run("java", "-XX:TieredStopAtLevel=1", "-cp", jar, program, DOHLE_BINARY="", DOHLE_CACHE_DIR=tmp_path).startswith(str(tmp_path))


def read_sbom(release: Path, kind: str) -> Any:
    return json.loads((release / f"dohle-{VERSION}-{kind}-{HOST}.cdx.json").read_text())


def test_the_sbom_lists_what_the_binary_contains(release: Path) -> None:
    sbom, binary = read_sbom(release, "linux"), (release / BINARY).read_bytes()
    subject, components = sbom["metadata"]["component"], sbom["components"]
    assert subject["hashes"] == [{"alg": "SHA-256", "content": hashlib.sha256(binary).hexdigest()}]
    names = {it["name"] for it in components}
    assert names >= {"tokio", "dohle-broker", "base2histogram", "aws-lc", "zstd", "lz4", "glibc", "libgcc", "rust-std"}
    assert not names & {"proptest", "syn", "serde_derive", "cc", "xtask"}
    assert ("jemalloc" in names) == (b"<jemalloc>" in binary)
    in_binary = {name.decode() for name in re.findall(rb"registry/src/[\w.-]+-[0-9a-f]{16}/([\w.+-]+)/", binary)}
    assert len(in_binary) > 50 and in_binary <= {f"{it['name']}-{it['version']}" for it in components}

    locked = {(it["name"], it["version"]): it.get("checksum") for it in tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]}
    notices = (release / f"{BINARY}.THIRD-PARTY.txt").read_text()
    for crate in (it for it in components if it.get("purl", "").startswith("pkg:cargo/")):
        assert crate.get("hashes", [{}])[0].get("content") == locked[crate["name"], crate["version"]]
        assert f"\n{crate['name']} {crate['version']}: " in notices


@pytest.mark.parametrize("kind", ["linux", "image"])
def test_every_component_has_a_licence_and_is_reached_from_the_subject(release: Path, kind: str) -> None:
    sbom = read_sbom(release, kind)
    edges = {it["ref"]: it["dependsOn"] for it in sbom["dependencies"]}
    reached = [sbom["metadata"]["component"]["bom-ref"]]
    for reference in reached:
        reached += [it for it in edges[reference] if it not in reached]
    assert sorted(reached[1:]) == sorted(it["bom-ref"] for it in sbom["components"])
    assert all(re.fullmatch(r"[\w .()-]+", it["licenses"][0]["expression"]) for it in sbom["components"])


@pytest.mark.parametrize("kind", ["linux", "image"])
def test_every_component_has_a_supplier_and_an_identifier(release: Path, kind: str) -> None:
    sbom = read_sbom(release, kind)
    components = [sbom["metadata"]["component"], *sbom["components"]]
    assert all(it["supplier"]["name"] and it["purl"].startswith("pkg:") for it in components)
    assert len({it["purl"] for it in components}) == len(components)
    suppliers = {it["name"]: it["supplier"]["name"] for it in components}
    assert (suppliers["tokio"], suppliers["rustls"]) == ("Tokio Contributors", "rustls")
    cpes = {it["name"]: it["cpe"] for it in components if "cpe" in it}
    assert cpes.keys() - {"bash-static", "busybox-static"} == {"aws-lc", "glibc", "lz4", "rust-std", "zstd"}
    assert all(re.fullmatch(r"cpe:2\.3:a:[\w-]+:\w+:[\d.]+(:\*){7}", it) for it in cpes.values()), cpes
    [composition] = sbom["compositions"]
    opaque = {it["name"] for it in components if it["bom-ref"] in composition["dependencies"]}
    assert composition["aggregate"] == "unknown" and opaque >= cpes.keys() and not opaque & {"dohle", "tokio"}


def test_the_notices_cover_the_static_system_libraries(release: Path) -> None:
    notices = (release / f"{BINARY}.THIRD-PARTY.txt").read_text()
    [glibc] = (it["version"] for it in read_sbom(release, "linux")["components"] if it["name"] == "glibc")
    assert f"libc6-dev {glibc} of " in notices and "`apt-get source glibc=" in notices and "`cargo xtask package " in notices
    for words in ("GNU LESSER GENERAL PUBLIC LICENSE", "Version 3, 29 June 2007", "GCC RUNTIME LIBRARY EXCEPTION", "No Weakening of GCC"):
        assert words in notices
    assert "libquadmath" not in notices


def test_the_debug_file_has_symbols_but_no_line_numbers(release: Path) -> None:
    sections = run("readelf", "--section-headers", "--wide", release / f"{BINARY}.debug")
    assert ".symtab" in sections and ".debug_line" not in sections


def test_the_image_has_dohles_licence_and_names_the_others(release: Path) -> None:
    with tarfile.open(release / IMAGE) as image:
        [manifest] = json.load(image.extractfile("manifest.json"))
        label = json.load(image.extractfile(manifest["Config"]))["config"]["Labels"]["org.opencontainers.image.licenses"]
        with tarfile.open(fileobj=image.extractfile(manifest["Layers"][0])) as files:
            assert files.extractfile("usr/share/doc/dohle/LICENSE").read() == (ROOT / "LICENSE").read_bytes()
    assert len(label) < 256
    required = set(label.split(" AND "))
    assert required >= {"Apache-2.0", "MIT", "GPL-2.0-only", "GPL-3.0-or-later", "LGPL-2.1-or-later", "MPL-2.0"}, label
    for expression in (it["licenses"][0]["expression"] for it in read_sbom(release, "image")["components"]):
        terms = re.findall(r"[()]|[^\s()]+", re.sub(r" WITH [^\s()]+", "", expression))
        condition = " ".join(term.lower() if term in ("AND", "OR", "(", ")") else str(term in required) for term in terms)
        assert eval(condition), (expression, label)


def test_the_sbom_of_the_image_has_its_debian_packages(release: Path) -> None:
    with tarfile.open(release / IMAGE) as image:
        [layer] = json.load(image.extractfile("manifest.json"))[0]["Layers"]
        with tarfile.open(fileobj=image.extractfile(layer)) as files:
            packages = set(re.findall(r"^usr/share/doc/(.+)/source$", "\n".join(files.getnames()), re.MULTILINE))
    of_binary, of_image = ({it["name"] for it in read_sbom(release, kind)["components"]} for kind in ("linux", "image"))
    assert of_image - of_binary == {"dohle", *packages}


def test_the_notes_are_one_section_whose_links_lead_to_the_repository(release: Path) -> None:
    notes = (release / "RELEASE-NOTES.md").read_text()
    assert notes.startswith(f"# Dohle {VERSION}\n") and "\n## " not in notes
    for target in re.findall(r"\]\(([^)#]*)", notes):
        path = re.sub(f"^{REPOSITORY}/blob/[^/]+/", "", target)
        assert target.startswith("https://") and (path == target or (ROOT / path).exists()), target


def test_a_refused_release_leaves_nothing_behind(packages: Path, key: Key, tmp_path: Path) -> None:
    out = tmp_path / "out/dist"

    def refusal(*inputs: Path, flags: tuple[str, ...] = ()) -> str:
        printed = key.xtask(*key.release_arguments(out, *inputs), *flags, fails=True)
        assert not list(tmp_path.glob("out/*"))
        return printed

    assert f"Cargo.toml has the version {VERSION}" in refusal(packages, flags=("--tag", "v0.0.1"))
    assert "no secret key nobody@example.com" in refusal(packages, flags=("--key", "nobody@example.com"))
    assert f"no packages of {VERSION}" in refusal(tmp_path)
    assert f"two --packages are for {HOST}" in refusal(packages, packages)
    other = stand_in(packages, tmp_path, FOREIGN, commit="0000000")
    assert "of two commits" in refusal(packages, other)
    (other.with_suffix("") / "dohle.debug").unlink()
    assert "dohle.debug is missing" in refusal(other.with_suffix(""))
    (out / "mine").mkdir(parents=True)
    assert "is not empty" in key.xtask(*key.release_arguments(out, packages), fails=True)
