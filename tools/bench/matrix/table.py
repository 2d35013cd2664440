"""Prints the results as a table in Markdown."""

from .process import Run
from .rows import Row
from .running import Contestant, Result
from .system import Failed, Missing

MEGABYTE = 1_000_000
COLUMNS = "load | task | s | MB/s | messages/s | peak MB | MB out | lines out | times the floor | times the peer"
NEW_COLUMNS = "new: s | new: peak MB | new: speed-up | new: times the peer"
TEXT_COLUMNS = ("load", "task", "times the peer")


class Table:
    def __init__(self, has_new_build: bool) -> None:
        self.titles = COLUMNS.split(" | ")
        if has_new_build:
            self.titles += NEW_COLUMNS.split(" | ")

    def print_head(self) -> None:
        self.print_cells(self.titles)
        self.print_cells(["---" if title.endswith(TEXT_COLUMNS) else "--:" for title in self.titles])

    def print_result(self, row: Row, result: Result) -> None:
        self.print_cells([row.load, row.task, *our_cells(result), *new_cells(result)])

    def print_obstacle(self, row: Row, obstacle: Missing | Failed) -> None:
        self.print_cells([row.load, row.task, describe(obstacle)])

    def print_cells(self, cells: list[str]) -> None:
        padded = cells + [""] * (len(self.titles) - len(cells))
        print("| " + " | ".join(cell.replace("|", r"\|") for cell in padded) + " |", flush=True)


def our_cells(result: Result) -> list[str]:
    run = result.ours
    return [
        f"{run.cpu_seconds:.3f}",
        f"{result.load_bytes / MEGABYTE / run.cpu_seconds:,.1f}",
        f"{result.messages / run.cpu_seconds:,.0f}",
        f"{run.peak_bytes / MEGABYTE:.0f}",
        f"{(run.printed_bytes + run.written_bytes) / MEGABYTE:.1f}",
        f"{run.printed_lines:,}",
        f"{run.cpu_seconds / result.floor.cpu_seconds:.0f}",
        ratios(run, result.peers),
    ]


def new_cells(result: Result) -> list[str]:
    if result.new is None:
        return []
    if result.new.obstacle:
        return [describe(result.new.obstacle)]
    run = result.new.best()
    speed_up = f"{result.ours.cpu_seconds / run.cpu_seconds:.2f}"
    if result.output_differs():
        speed_up += " OUTPUT DIFFERS"
    return [f"{run.cpu_seconds:.3f}", f"{run.peak_bytes / MEGABYTE:.0f}", speed_up, ratios(run, result.peers)]


def ratios(run: Run, peers: dict[str, Contestant]) -> str:
    parts = []
    for name, peer in peers.items():
        if peer.obstacle:
            parts.append(f"{name} {describe(peer.obstacle)}")
        else:
            parts.append(f"{run.cpu_seconds / peer.best().cpu_seconds:.2f} {name}")
    return ", ".join(parts)


def describe(obstacle: Missing | Failed) -> str:
    return f"{'MISSING' if isinstance(obstacle, Missing) else 'FAILED'} ({obstacle})"
