"""Records runs. The producers of several seeds share a fault, each with its own host and topic."""

import contextlib
import itertools
import json
import os
import select
import shutil
import subprocess
import tempfile
import threading
import time
from dataclasses import asdict
from pathlib import Path

import record  # type: ignore[import-not-found]

from . import TrialError
from .cluster import Cluster
from .network import Host, add_host, capturing, isolate
from .plan import Fault, Plan, plan_for
from .programs import Programs
from .truth import find_truth

SECONDS_BEFORE_FAULT = 5
SECONDS_AFTER_RECOVERY = 14
SECONDS_TO_CLOSE = 60


class Run:
    """The producer of one seed, and its folder."""

    def __init__(self, plan: Plan, host: Host, out: Path) -> None:
        self.plan = plan
        self.host = host
        self.folder = folder_of(plan, out)
        self.offered = 0
        self.should_stop = threading.Event()
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir(parents=True)

    def start_captures(self, cluster: Cluster, cleanup: contextlib.ExitStack) -> None:
        nodes = [node.host for node in cluster.nodes]
        broker = cluster.brokers[self.plan.captured_broker].host
        peers = [host for host in [self.host, *nodes] if host != broker]
        cleanup.enter_context(capturing(self.host, nodes, self.folder / "client.pcap"))
        cleanup.enter_context(capturing(broker, peers, self.folder / "broker.pcap"))

    def start_producer(self, command: list[str], cleanup: contextlib.ExitStack) -> None:
        with (self.folder / "client.log").open("wb") as log:
            self.process = subprocess.Popen(
                self.host.command(command), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, bufsize=0
            )
        cleanup.callback(self.process.wait)
        cleanup.callback(self.process.kill)

    def await_producer(self) -> None:
        assert self.process.stdout
        readable, _, _ = select.select([self.process.stdout], [], [], record.START_SECONDS)
        if not readable or self.process.stdout.readline() != b"ready\n":
            raise TrialError(f"the producer did not start; see {self.folder / 'client.log'}")

    def feed(self) -> None:
        """Gives records to the producer at a steady rate, until it should stop or has ended."""
        assert self.process.stdin
        start = time.monotonic()
        with contextlib.suppress(BrokenPipeError), self.process.stdin as records:
            while not self.should_stop.wait(start + self.offered / self.plan.records_per_second - time.monotonic()):
                key = f"customer-{self.offered % 17}" if self.plan.has_keys else ""
                value = json.dumps({"id": self.offered, "seed": self.plan.seed, "item": "tea"})
                records.write(f"{key}\t{value}\n".encode())
                self.offered += 1

    def await_end(self, deadline: float) -> None:
        """Waits for the producer to flush and close. One that hangs is killed, which its exit status shows."""
        try:
            self.process.wait(deadline - time.monotonic())
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()

    def write_truth(self, cluster: Cluster, circumstances: dict[str, object]) -> None:
        truth = find_truth(self.plan, self.folder / "client.pcap", cluster)
        producer = {"client_address": self.host.address, "exit_status": self.process.returncode}
        content = asdict(self.plan) | circumstances | producer | {"offered": self.offered} | truth
        (self.folder / "truth.json").write_text(json.dumps(content, indent=1) + "\n")
        counts = ", ".join(f"{truth[key]} {key}" for key in ("sent", "lost", "duplicated"))
        record.say(f"  seed {self.plan.seed}, {self.plan.settings.library}: {counts}")


def folder_of(plan: Plan, out: Path) -> Path:
    return out / f"seed-{plan.seed:04}"


def produce_during(fault: Fault, runs: list[Run], cluster: Cluster) -> dict[str, object]:
    """Feeds the producers before, during and after a fault, and ends them. Returns the Unix times of the fault."""
    for run in runs:
        threading.Thread(target=run.feed, daemon=True).start()
    time.sleep(SECONDS_BEFORE_FAULT)
    fault_time = time.time()
    cluster.inject(fault, [run.plan.topic for run in runs])
    recovery_time = time.time()
    time.sleep(SECONDS_AFTER_RECOVERY)
    for run in runs:
        run.should_stop.set()
    deadline = time.monotonic() + SECONDS_TO_CLOSE
    for run in runs:
        run.await_end(deadline)
    return {"fault_time": fault_time, "recovery_time": recovery_time}


def record_together(runs: list[Run], cluster: Cluster, programs: Programs) -> None:
    """Records runs whose plans have the same fault."""
    fault = runs[0].plan.fault
    seeds = [run.plan.seed for run in runs]
    topics = [run.plan.topic for run in runs]
    record.say(f"{fault}: seeds {', '.join(map(str, seeds))}")
    topic_ids = [cluster.create_topic(run.plan) for run in runs]
    cluster.operate("await-isr", *topics)
    with contextlib.ExitStack() as cleanup:
        for run in runs:
            run.start_captures(cluster, cleanup)
        for run in runs:
            run.start_producer(programs.producer(run.plan, cluster.servers), cleanup)
        for run in runs:
            run.await_producer()
        times = produce_during(fault, runs, cluster)
        # This also gives the last packets time to reach dumpcap.
        cluster.operate("await-isr", *topics)
    for run, topic_id in zip(runs, topic_ids, strict=True):
        run.write_truth(cluster, {"topic_id": topic_id, "recorded_with": seeds} | times)
    cluster.operate("delete", *topics)


def record_plans(plans: list[Plan], out: Path, jobs: int) -> None:
    programs = Programs()
    isolate()
    hosts = [add_host(f"client-{job}", 100 + job) for job in range(jobs)]
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(Cluster(Path(folder), programs)) as cluster:
        cluster.start()
        for fault in dict.fromkeys(plan.fault for plan in plans):
            for group in itertools.batched([plan for plan in plans if plan.fault == fault], jobs, strict=False):
                runs = [Run(plan, host, out) for plan, host in zip(group, hosts, strict=False)]
                record_together(runs, cluster, programs)


def record_seeds(seeds: list[int], out: Path, jobs: int) -> None:
    """Records the seeds that have no truth.json yet."""
    if os.geteuid() != 0:
        raise TrialError("only root can create network namespaces")
    plans = [plan_for(seed) for seed in dict.fromkeys(seeds)]
    missing = [plan for plan in plans if not (folder_of(plan, out) / "truth.json").exists()]
    if not missing:
        return
    try:
        record_plans(missing, out, jobs)
    except (record.RecordingError, subprocess.SubprocessError) as error:
        raise TrialError(error) from error
