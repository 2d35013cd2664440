"""Measures the CPU time of each feature, beside the best peer and the floor. See docs/development/benchmarks.md."""

import argparse
import math
import os
import re
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from . import ROOT
from .builds import BUILD_COMMAND, Build
from .loads import LOADS, Loads
from .rows import ROWS, Row
from .running import Bench
from .system import Failed, Missing
from .table import Table
from .wireshark import Wireshark

EPILOG = f"""\
This builds all three programs in target/release:
  {BUILD_COMMAND}

The exit status is 1 if a program has failed, one of ours is missing, or the outputs of two builds differ."""


def existing_path(text: str) -> Path:
    if not Path(text).exists():
        raise argparse.ArgumentTypeError(f"{text} does not exist")
    return Path(text).resolve()


def pattern(text: str) -> re.Pattern[str]:
    try:
        compiled = re.compile(text)
    except re.error as error:
        raise argparse.ArgumentTypeError(f"{text!r} is no regular expression: {error}") from error
    if not any(compiled.search(row.name) for row in ROWS):
        raise argparse.ArgumentTypeError(f"no row matches {text!r}; see --list")
    return compiled


def replaced_load(text: str) -> tuple[str, Path]:
    name, _, path = text.partition("=")
    if name not in LOADS or not path:
        raise argparse.ArgumentTypeError(f"expected NAME=FILE, where NAME is one of {', '.join(LOADS)}")
    return name, existing_path(path)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="tools/bench/run", description=__doc__, epilog=EPILOG, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("patterns", nargs="*", type=pattern, metavar="PATTERN", help='a regular expression for "load: task" (all rows)')
    add("--list", action="store_true", help="only print the names of the rows")
    add("--rounds", type=int, default=3, metavar="N", help="runs of each program, of which the best counts (3)")
    add("--no-peers", action="store_true", help="do not run the peers")

    add = parser.add_argument_group("loads").add_argument
    add("--seed", type=int, default=1, metavar="N", help="for the content of crafted records (1)")
    add("--scale", type=float, default=1, metavar="FACTOR", help="for the sizes of the loads (1)")
    add("--load", type=replaced_load, action="append", default=[], metavar="NAME=FILE", help="use your own capture")
    add("--work", type=Path, default=ROOT / "target/bench", metavar="FOLDER", help="keeps the loads (target/bench)")

    add = parser.add_argument_group("programs").add_argument
    add("--kraftshark", type=existing_path, metavar="FILE", help="instead of the installed command")
    add("--plugin", type=existing_path, metavar="FILE", help="instead of the installed plugin")
    add("--library", type=existing_path, metavar="FILE", help="instead of target/release/examples/library")
    add("--new", type=existing_path, metavar="FOLDER", help="race a second build, such as target/release")
    add("--kafka", type=existing_path, metavar="FOLDER", help="Kafka's jars, for the peer kafka-dump-log")

    options = parser.parse_intermixed_args()
    if options.rounds < 1 or not 0 < options.scale < math.inf:
        parser.error("--rounds and --scale must be positive")
    return options


def chosen_rows(options: argparse.Namespace) -> list[Row]:
    rows = [row for row in ROWS if not options.patterns or any(it.search(row.name) for it in options.patterns)]
    return [replace(row, peers={}) for row in rows] if options.no_peers else rows


def make_bench(options: argparse.Namespace, scratch: Path) -> Bench:
    # If root runs the benchmark, tshark runs as nobody, who has to read the loads and write the exported objects.
    os.umask(0o022)
    scratch.chmod(0o755)
    outputs = scratch / "outputs"
    outputs.mkdir()
    outputs.chmod(0o1777)
    return Bench(
        loads=Loads(options.work.resolve(), options.seed, options.scale, dict(options.load)),
        build=Build(options.kraftshark, options.library, options.plugin),
        new_build=Build.in_folder(options.new) if options.new else None,
        wireshark=Wireshark(scratch),
        out=outputs / "out",
        kafka_jars=options.kafka,
        rounds=options.rounds,
    )


def measure_all(bench: Bench, rows: list[Row]) -> list[Row]:
    """Prints the table, and returns the rows in which something is wrong."""
    table = Table(has_new_build=bench.new_build is not None)
    table.print_head()
    bad_rows = []
    for row in rows:
        try:
            result = bench.measure(row)
        except (Missing, Failed) as obstacle:
            table.print_obstacle(row, obstacle)
            bad_rows.append(row)
            continue
        table.print_result(row, result)
        if not result.is_good():
            bad_rows.append(row)
    return bad_rows


def main() -> None:
    options = parse_options()
    rows = chosen_rows(options)
    if options.list:
        print("\n".join(row.name for row in rows))
        return
    with tempfile.TemporaryDirectory(prefix="kraft-bench-") as scratch:
        bad_rows = measure_all(make_bench(options, Path(scratch)), rows)
    if bad_rows:
        sys.exit("error: see these rows:\n" + "\n".join(f"  {row.name}" for row in bad_rows))


if __name__ == "__main__":
    main()
