"""Builds benches/program/library.rs as `cargo test` builds the library in the project of a user."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from . import ROOT
from .commands import Command, Context
from .process import Invocation
from .system import Failed, installed

# The tests of a project inherit its profile `dev`, so a binary in that profile runs the same code.
MANIFEST = """\
[package]
name = "{name}"
edition = "2024"

[workspace]

[dependencies]
wireshark-kraft = {{ path = {root}, default-features = false }}

{profile}
"""


def write_project(folder: Path, name: str, profile: str) -> None:
    root = json.dumps(str(ROOT), ensure_ascii=False)
    (folder / "Cargo.toml").write_text(MANIFEST.format(name=name, root=root, profile=profile))
    shutil.copyfile(ROOT / "Cargo.lock", folder / "Cargo.lock")
    (folder / "src").mkdir()
    shutil.copyfile(ROOT / "benches/program/library.rs", folder / "src/main.rs")


def build(name: str, profile: str, target: Path) -> Path:
    """The project is outside of the repository, whose settings for Cargo a user does not have. `target` is kept."""
    # Cargo would compile a path dependency incrementally, unlike the git dependency that the documentation suggests.
    environment = os.environ | {"CARGO_TARGET_DIR": str(target), "CARGO_INCREMENTAL": "0"}
    with tempfile.TemporaryDirectory() as folder:
        write_project(Path(folder), name, profile)
        print(f"Building {name} in {target}", file=sys.stderr)
        start = time.monotonic()
        if subprocess.run([installed("cargo"), "build", "--quiet"], cwd=folder, env=environment).returncode != 0:
            raise Failed(f"cargo cannot build {name}")
        print(f"Built {name} in {time.monotonic() - start:.0f} s", file=sys.stderr)
    return target / "debug" / name


def library_in_tests(name: str, arguments: str, profile: str = "") -> Command:
    """The library of this checkout in a project called `name`, whose Cargo.toml ends with `profile`."""

    def prepare(context: Context) -> Invocation:
        program = build(name, profile, context.loads.work / "user-project")
        return Invocation([str(program), *context.expand(arguments)])

    return prepare
