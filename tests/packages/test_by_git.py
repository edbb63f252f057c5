"""What cargo finds at the address of this repository. Nothing is compiled, and no registry is asked."""

import json
import os
import pathlib
import shutil
import subprocess

import pytest

from harness.node import ROOT


def run(*command, **more):
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False, **more)
    assert done.returncode == 0, f"{command}\n{done.stderr}"
    return done.stdout


def snapshot(folder):
    """A repository of the tracked files as they are now: the checkout may have changes, or lack its history."""
    git = ["git", f"--git-dir={folder}", f"--work-tree={ROOT}", "-c", "user.name=test", "-c", "user.email=test@example.org"]
    run("git", "init", "--bare", folder)
    run(*git, "update-index", "--add", "--remove", "-z", "--stdin", input=run("git", "ls-files", "-z", cwd=ROOT), cwd=ROOT)
    run(*git, "commit", "--no-gpg-sign", "--no-verify", "--message", "All", cwd=ROOT)
    return folder.as_uri()


@pytest.mark.long
def test_the_client_and_the_binary_resolve_by_a_git_address(tmp_path):
    url, home, crate = snapshot(tmp_path / "dohle.git"), tmp_path / "home", tmp_path / "crate"
    # The clone goes with the test; the libraries are those that the build has fetched.
    home.mkdir()
    usual_home = pathlib.Path(os.environ.get("CARGO_HOME", pathlib.Path.home() / ".cargo"))
    for name in ("registry", "config.toml"):
        (home / name).symlink_to(usual_home / name)
    (crate / "src").mkdir(parents=True)
    (crate / "src/lib.rs").touch()

    def packages(manifest, *flags):
        question = ["metadata", "--format-version=1", "--filter-platform=host-tuple", f"--manifest-path={manifest}", *flags]
        answer = run("cargo", *question, cwd=ROOT, env={**os.environ, "CARGO_HOME": str(home)})
        return {package["name"]: package for package in json.loads(answer)["packages"]}

    def depend_on(name, *flags):
        manifest = f'[package]\nname = "user"\nedition = "2024"\n[workspace]\n[dependencies]\n{name} = {{ git = "{url}" }}\n'
        (crate / "Cargo.toml").write_text(manifest)
        return packages(crate / "Cargo.toml", *flags)

    # Offline, cargo clones nothing. This crate of the repository needs no other.
    depend_on("dohle-assignor")
    shutil.copy(ROOT / "Cargo.lock", crate)
    found = depend_on("dohle-client", "--offline")
    assert all(found[name]["source"].startswith(f"git+{url}") for name in ("dohle-client", "dohle-protocol"))
    assert "dohle-broker" not in found

    # What `cargo install --locked --git` builds.
    clone = pathlib.Path(found["dohle-client"]["manifest_path"]).parents[2]
    targets = packages(clone / "Cargo.toml", "--offline", "--locked")["dohle"]["targets"]
    [program] = [target for target in targets if target["kind"] == ["bin"]]
    assert program["name"] == "dohle" and pathlib.Path(program["src_path"]).is_relative_to(home)
