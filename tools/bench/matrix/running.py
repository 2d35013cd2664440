"""Measures a row: its programs take turns, and the best time of each counts."""

import functools
import json
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from pathlib import Path

from . import process
from .builds import Build
from .commands import Command, Context
from .loads import METADATA, Loads, key_log_of
from .process import Invocation, Run
from .rows import Row
from .system import Failed, Missing, output_of
from .wireshark import Wireshark

BLOCK_SIZE = 64 * 1024


@dataclass
class Contestant:
    """A program of a row. Once it has an obstacle, it has no result."""

    invocation: Invocation | None = None
    obstacle: Missing | Failed | None = None
    runs: list[Run] = field(default_factory=list)

    @staticmethod
    def prepare(command: Command, context: Context) -> "Contestant":
        try:
            return Contestant(command(context))
        except (Missing, Failed) as obstacle:
            return Contestant(obstacle=obstacle)

    def take_turn(self, out: Path) -> None:
        if self.invocation is None or self.obstacle:
            return
        try:
            self.runs.append(process.run(self.invocation, out))
        except Failed as obstacle:
            self.obstacle = obstacle

    def best(self) -> Run:
        if self.obstacle:
            raise self.obstacle
        return min(self.runs, key=lambda run: run.cpu_seconds)


@dataclass(frozen=True)
class Result:
    load_bytes: int
    messages: int
    ours: Run
    floor: Run
    peers: dict[str, Contestant]
    new: Contestant | None

    def output_differs(self) -> bool:
        return self.new is not None and not self.new.obstacle and self.new.best().digest != self.ours.digest

    def is_good(self) -> bool:
        """A missing peer is tolerated, because few machines have them all."""
        if any(isinstance(peer.obstacle, Failed) for peer in self.peers.values()):
            return False
        return not (self.new and self.new.obstacle) and not self.output_differs()


@dataclass(frozen=True)
class Bench:
    loads: Loads
    build: Build
    new_build: Build | None
    wireshark: Wireshark
    out: Path
    kafka_jars: Path | None
    rounds: int

    def measure(self, row: Row) -> Result:
        """Raises Missing or Failed if the row's own command cannot be measured."""
        load = self.loads.path(row.load)
        with ExitStack() as cleanup:
            context = Context(load, self.loads, self.build, self.wireshark, self.out, self.kafka_jars, cleanup)
            ours = Contestant(row.command(context))
            peers = {name: Contestant.prepare(command, context) for name, command in row.peers.items()}
            new = self.prepare_new(row, context, ours)
            self.race([ours, *peers.values(), *([new] if new else [])])
        floor = Contestant(self.floor_for(load, ours.best()))
        self.race([floor])
        return Result(load.stat().st_size, self.messages_in(row.load), ours.best(), floor.best(), peers, new)

    def messages_in(self, load: str) -> int:
        if load in METADATA:
            return self.loads.scaled(METADATA[load][1])
        return 1 if load == "request" else count_messages(self.build.kraftshark(), self.loads.path(load))

    def prepare_new(self, row: Row, context: Context, ours: Contestant) -> Contestant | None:
        """Returns None if the row runs the same program for both builds."""
        if self.new_build is None:
            return None
        new = Contestant.prepare(row.command, replace(context, build=self.new_build))
        return None if new.invocation == ours.invocation else new

    def race(self, contestants: list[Contestant]) -> None:
        for _ in range(self.rounds):
            for contestant in contestants:
                contestant.take_turn(self.out)

    def floor_for(self, load: Path, run: Run) -> Invocation:
        """Reads the load, and prints and writes as many bytes as the run has."""
        zeros = f"dd if=/dev/zero bs={BLOCK_SIZE} iflag=count_bytes status=none"
        script = f'cat "$1" >/dev/null && {zeros} count={run.printed_bytes}'
        if run.written_bytes:
            script += f' && {zeros} count={run.written_bytes} of="$2"'
        return Invocation(["sh", "-c", script, "sh", str(load), str(self.out)])


@functools.cache
def count_messages(kraftshark: Path, capture: Path) -> int:
    keys = ["--keys", str(key_log_of(capture))] if key_log_of(capture).exists() else []
    report = json.loads(output_of(str(kraftshark), "--json", "--no-verify", *keys, capture))
    return int(report["capture"]["messages"])
