"""Compares kraftshark's ledger with the truth of recorded runs."""

import json
import subprocess
from dataclasses import dataclass, fields
from pathlib import Path

from . import TrialError

MIN_RUNS_WITH_LOSS = 12
MIN_RUNS_WITH_DUPLICATES = 6
MIN_EXACT_SHARE = 3 / 4


@dataclass(frozen=True)
class Counts:
    """Numbers of records. In a ledger, `lost` and `duplicated` are the proven ones."""

    sent: int
    lost: int
    duplicated: int
    unknown: int = 0
    maybe_duplicated: int = 0


def read_ledger(kraftshark: str, capture: Path, topic_names: set[str]) -> Counts:
    """The sums of a topic's partitions. A capture may show only the topic's id, so that is one of its names."""
    done = subprocess.run([kraftshark, "--json", "--table", "ledger", capture], capture_output=True, text=True)
    try:
        ledger = json.loads(done.stdout)["tables"]["ledger"]
        rows = [row for row in ledger if row["group"] is None and row["partition"].rpartition("-")[0] in topic_names]
        return Counts(*(sum(row[field.name] for row in rows) for field in fields(Counts)))
    except (ValueError, KeyError, TypeError) as error:
        raise TrialError(f"no ledger for {capture} ({error!r}, exit {done.returncode}): {done.stderr}") from error


@dataclass(frozen=True)
class Comparison:
    """The truth of a run, and the ledgers of its two captures."""

    label: str
    truth: Counts
    client: Counts
    broker: Counts

    def proves_too_much(self) -> bool:
        ledgers = self.client, self.broker
        return any(one.lost > self.truth.lost or one.duplicated > self.truth.duplicated for one in ledgers)

    def misses_records(self) -> bool:
        """Whether a true count is above the proven and the unknown records of the client together."""
        client = self.client
        return (
            self.truth.lost > client.lost + client.unknown
            or self.truth.duplicated > client.duplicated + client.maybe_duplicated
        )

    def is_exact(self) -> bool:
        return self.client.lost == self.truth.lost and self.client.duplicated == self.truth.duplicated

    def line(self) -> str:
        remarks = ["exact" if self.is_exact() else "inexact"]
        if self.proves_too_much():
            remarks.append("PROVES TOO MUCH")
        if self.misses_records():
            remarks.append("MISSES RECORDS")
        if self.client.sent != self.truth.sent:
            remarks.append(f"counts {self.client.sent} sent, not {self.truth.sent}")
        truth = f"{self.truth.lost}/{self.truth.duplicated}"
        client, broker = (
            f"{one.lost}+{one.unknown}/{one.duplicated}+{one.maybe_duplicated}" for one in (self.client, self.broker)
        )
        return f"{self.label}  true {truth:9} client {client:17} broker {broker:17} {', '.join(remarks)}"


def compare(folder: Path, kraftshark: str) -> Comparison:
    truth = json.loads((folder / "truth.json").read_text())
    settings = truth["settings"]
    topic_names = {truth["topic"], truth["topic_id"]}
    return Comparison(
        label=f"{truth['seed']:4} {settings['library']:12} {truth['fault']:17} acks={settings['acks']:<2}",
        truth=Counts(truth["sent"], truth["lost"], truth["duplicated"]),
        client=read_ledger(kraftshark, folder / "client.pcap", topic_names),
        broker=read_ledger(kraftshark, folder / "broker.pcap", topic_names),
    )


def criteria(runs: list[Comparison]) -> dict[str, bool]:
    """Whether each criterion is met, by its description."""
    too_much = sum(run.proves_too_much() for run in runs)
    missing = sum(run.misses_records() for run in runs)
    affected = [run for run in runs if run.truth.lost or run.truth.duplicated]
    exact = sum(run.is_exact() for run in affected)
    losing = sum(run.truth.lost > 0 for run in runs)
    duplicating = sum(run.truth.duplicated > 0 for run in runs)
    return {
        f"runs with a proven count above the true one: {too_much}": too_much == 0,
        f"runs with a true count above proven + unknown at the client: {missing}": missing == 0,
        f"runs with a loss or duplicate that are exact at the client: {exact} of {len(affected)} "
        f"(at least {MIN_EXACT_SHARE:.0%})": exact >= MIN_EXACT_SHARE * len(affected),
        f"runs that lose records: {losing} of {len(runs)} (at least {MIN_RUNS_WITH_LOSS})":
            losing >= MIN_RUNS_WITH_LOSS,
        f"runs that duplicate records: {duplicating} of {len(runs)} (at least {MIN_RUNS_WITH_DUPLICATES})":
            duplicating >= MIN_RUNS_WITH_DUPLICATES,
    }


def judge(folder: Path, kraftshark: str) -> bool:
    """Prints a line for each run and for each criterion. Returns whether all criteria are met."""
    run_folders = sorted(folder.glob("seed-*/"))
    if not run_folders:
        raise TrialError(f"{folder} has no runs")
    print("The counts are lost/duplicated, each as proven+unknown.")
    runs = []
    for run_folder in run_folders:
        runs.append(compare(run_folder, kraftshark))
        print(runs[-1].line(), flush=True)
    print()
    verdicts = criteria(runs)
    for description, is_met in verdicts.items():
        print(f"{'pass' if is_met else 'FAIL'}  {description}")
    return all(verdicts.values())
