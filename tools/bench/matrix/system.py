"""Finds and calls the programs that prepare a measurement."""

import shutil
import subprocess
from pathlib import Path


class Missing(Exception):
    """A program or a file is not on this machine."""


class Failed(Exception):
    """A program has not done its work, so its time means nothing."""


def installed(program: str) -> str:
    path = shutil.which(program)
    if path is None:
        raise Missing(f"{program} is not installed")
    return path


def failure(program: str, status: int, errors: bytes) -> Failed:
    last_words = " ".join(errors.decode(errors="replace").split())[-300:]
    return Failed(f"{Path(program).name} exits with {status}: {last_words}")


def output_of(program: str, *arguments: str | Path) -> str:
    result = subprocess.run([installed(program), *arguments], stdin=subprocess.DEVNULL, capture_output=True)
    if result.returncode != 0:
        raise failure(program, result.returncode, result.stderr)
    return result.stdout.decode(errors="replace")


def count_frames(capture: Path) -> int:
    return int(output_of("capinfos", "-TrcM", capture).split()[-1])
