"""Runs a program once, and measures it."""

import hashlib
import os
import shutil
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

from .system import failure, installed

PIPE_SIZE = 1 << 20


@dataclass(frozen=True)
class Invocation:
    words: list[str]
    stdin: bytes = b""
    good_statuses: tuple[int, ...] = (0,)


@dataclass(frozen=True)
class Run:
    cpu_seconds: float
    peak_bytes: int
    printed_bytes: int
    printed_lines: int
    written_bytes: int
    # Of standard output, standard error, the exit status, and the files in a folder that the program has created.
    # A single file is an extract, which has random names, so it does not count.
    digest: bytes


def run(invocation: Invocation, out: Path) -> Run:
    """Standard output goes to a pipe. The program may create `out`, which is removed afterwards."""
    try:
        return measure(invocation, out)
    finally:
        if out.is_dir():
            shutil.rmtree(out)
        out.unlink(missing_ok=True)


def measure(invocation: Invocation, out: Path) -> Run:
    digest = hashlib.sha1()
    size = lines = 0
    with tempfile.TemporaryFile() as stdin, tempfile.TemporaryFile() as stderr, tempfile.NamedTemporaryFile() as peak:
        stdin.write(invocation.stdin)
        stdin.seek(0)
        # The peak memory of a child includes that of its parent at the fork, so the parent has to be a small program.
        words = [installed("time"), "--quiet", "--format=%M", f"--output={peak.name}", *invocation.words]
        with subprocess.Popen(words, stdin=stdin, stdout=subprocess.PIPE, stderr=stderr, pipesize=PIPE_SIZE) as process:
            assert process.stdout
            while chunk := process.stdout.read(PIPE_SIZE):
                digest.update(chunk)
                size += len(chunk)
                lines += chunk.count(b"\n")
            _, wait_status, usage = os.wait4(process.pid, 0)
            status = process.returncode = os.waitstatus_to_exitcode(wait_status)
        stderr.seek(0)
        errors = stderr.read()
        if status not in invocation.good_statuses:
            raise failure("it", status, errors)
        peak_bytes = int(peak.read()) * 1024

    digest.update(errors + bytes([status]))
    written = out.stat().st_size if out.is_file() else 0
    for file in sorted(out.glob("*")):
        digest.update(os.fsencode(file.name) + file.read_bytes())
        written += file.stat().st_size
    return Run(usage.ru_utime + usage.ru_stime, peak_bytes, size, lines, written, digest.digest())
