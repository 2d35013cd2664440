"""Compares what the plugin and kraftshark print on Windows or macOS with what they print on Linux, line by line.

compare.py write FOLDER                     writes what this tshark prints
compare.py check FOLDER [TSHARK]            compares it with what this tshark prints, such as `wine tshark.exe`
compare.py write-reports FOLDER             writes what this kraftshark prints
compare.py check-reports FOLDER [COMMAND]   compares it with what this kraftshark prints

Run it at the top of the checkout.

tshark reads all captures, also cut ones, and prints all tables. In some runs, it allows so few items in the tree that it interrupts the
plugin in the middle of a message. kraftshark prints JSON for each capture, and text for several captures as one report.
"""
import gzip
import itertools
import json
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

# The small tshark for Windows has no DNS dissector (windows/trim.py), so its output for this capture is shorter.
WITH_DNS = "clients-unknown-name.pcap"
# The captures with a golden file or a description, as in tests/support/corpus.rs.
CAPTURES = sorted(path for path in Path("captures").glob("*/*")
                  if path.suffix in (".pcap", ".pcapng") and path.name != WITH_DNS
                  and (path.with_suffix(".txt").exists() or Path(f"{path}.json").exists()))
SOME = [Path("captures", name) for name in ("healthy/v4-kafka-3.9.pcap", "faults/failover-kafka-4.4.pcap", "versions/log-kafka-4.4.pcap")]
TREES = ["-n", "-2", "-Y", "kraft", "-O", "kraft", "-r"]
SNAP_LENGTHS = 90, 120, 200
TREE_LIMITS = 150, 200, 300


def main():
    do, folder, *program = sys.argv[1:]
    do, _, reports = do.partition("-")
    folder, program = Path(folder, reports), program or ["kraftshark" if reports else "tshark"]
    if do == "write":
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "version").write_text(re.search(r"\d+\.\d+\.\d+", output(program, ["--version"], folder))[0])
        (folder / "runs.json").write_text(json.dumps(list(report_runs() if reports else all_runs(program, folder))))
    runs = json.loads((folder / "runs.json").read_text())
    step = {"write": write, "check": check}[do]
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        results = list(pool.map(lambda run: step(program, run[1], folder, run[0]), enumerate(runs)))
    lines, different = (sum(column) for column in zip(*results))
    print(f"{len(runs)} runs, {lines} lines, {different} runs with differences")
    sys.exit(different > 0)


def report_runs():
    """The arguments of each run of kraftshark."""
    for capture in CAPTURES:
        yield ["--json", capture.as_posix()]
    yield [capture.as_posix() for capture in SOME]


def all_runs(tshark, folder):
    """The arguments of each run of tshark. `@` is the folder with the truncated captures."""
    for capture in CAPTURES:
        yield [*TREES, capture.as_posix()]
    for capture, length in itertools.product(SOME, SNAP_LENGTHS):
        name = f"{capture.stem}-{length}.pcap"
        subprocess.run(["editcap", "-s", str(length), capture, folder / name], check=True)
        yield [*TREES, f"@/{name}"]
    for capture, limit in itertools.product(SOME, TREE_LIMITS):
        yield with_tree_limit(tshark, capture, limit)
    listed = subprocess.run([*tshark, "-z", "help"], capture_output=True, text=True)
    tables = re.findall(r"^\s*(kraft,\S+)", listed.stdout + listed.stderr, re.MULTILINE)
    for capture in SOME:
        yield ["-n", "-q", *itertools.chain(*(("-z", table) for table in tables)), "-r", capture.as_posix()]


def with_tree_limit(tshark, capture, least):
    """A run with this limit or a slightly higher one. Wireshark 4.6 exits if the limit hits the last item of its own frame dissector."""
    for limit in itertools.count(least):
        run = ["-o", f"gui.max_tree_items:{limit}", *TREES, capture.as_posix()]
        if b'Unhandled exception ("Adding frame.' not in subprocess.run([*tshark, *run], capture_output=True).stderr:
            return run


def write(program, run, folder, number):
    text = output(program, run, folder)
    (folder / f"{number}.gz").write_bytes(gzip.compress(text.encode(), 1))
    return text.count("\n"), 0


def check(program, run, folder, number):
    """The number of lines, and whether one differs."""
    expected = gzip.decompress((folder / f"{number}.gz").read_bytes()).decode()
    pairs = itertools.zip_longest(expected.splitlines(), output(program, run, folder).splitlines())
    for line, (linux, here) in enumerate(pairs, 1):
        if linux != here:
            print(f"{' '.join(program + run)}\n  line {line} on Linux: {linux}\n  line {line} here:     {here}", flush=True)
            return expected.count("\n"), 1
    return expected.count("\n"), 0


def output(program, run, folder):
    command = [*program, *(word.replace("@", str(folder), 1) if word.startswith("@") else word for word in run)]
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True)
    if result.returncode != 0:
        sys.exit(f"{' '.join(command)}: exit {result.returncode}\n{result.stderr[-2000:].decode(errors='replace')}")
    return result.stdout.decode().replace("\r\n", "\n")


main()
