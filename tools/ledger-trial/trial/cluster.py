"""A controller and three brokers, and the faults that they suffer."""

import signal
import subprocess
import time
from pathlib import Path

import record  # type: ignore[import-not-found]

from . import TrialError
from .network import add_host
from .plan import BROKERS, FAULTY_BROKER, Fault, Plan
from .programs import KAFKA_VERSION, Programs

CONTROLLER_ID = 9
SESSION_SECONDS = 6

COMMON_CONFIG = {
    "controller.listener.names": "CONTROLLER",
    "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT,CLIENT:PLAINTEXT",
    "broker.session.timeout.ms": str(SESSION_SECONDS * 1000),
    "broker.heartbeat.interval.ms": "1000",
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "log.cleaner.dedupe.buffer.size": "4000000",
    "log.index.size.max.bytes": "65536",
    "log.segment.delete.delay.ms": "1000",
    "num.io.threads": "4",
    "background.threads": "2",
}


class Node:
    """A broker or the controller, on a host of its own."""

    def __init__(self, node_id: int, folder: Path, programs: Programs) -> None:
        self.id = node_id
        self.host = add_host(f"node-{node_id}", node_id)
        self.data = folder / self.host.name
        self.config = self.data.with_suffix(".properties")
        self.log = self.data.with_suffix(".log")
        self.command = self.host.command(programs.java("kafka.Kafka", str(self.config)))
        self.process: subprocess.Popen[bytes] | None = None

    def configure(self, controller: Node) -> None:
        config = COMMON_CONFIG | {
            "node.id": str(self.id),
            "log.dirs": str(self.data),
            "controller.quorum.voters": f"{controller.id}@{controller.host.address}:9093",
        }
        if self is controller:
            config["process.roles"] = "controller"
            config["listeners"] = f"CONTROLLER://{self.host.address}:9093"
        else:
            config["process.roles"] = "broker"
            config["listeners"] = f"CLIENT://{self.host.address}:9092,INTERNAL://{self.host.address}:9094"
            config["inter.broker.listener.name"] = "INTERNAL"
        self.config.write_text("".join(f"{key}={value}\n" for key, value in config.items()))

    def start(self) -> None:
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def await_start(self) -> None:
        deadline = time.monotonic() + record.START_SECONDS
        while record.STARTED not in self.log.read_text():
            if self.process is None or self.process.poll() is not None or time.monotonic() > deadline:
                raise TrialError(f"{self.host.name} did not start:\n{self.log.read_text()[-3000:]}")
            time.sleep(0.3)

    def send(self, number: signal.Signals) -> None:
        if self.process:
            self.process.send_signal(number)

    def stop(self, number: signal.Signals) -> None:
        if self.process:
            self.process.send_signal(number)
            self.process.wait(record.START_SECONDS)


class Cluster:
    """Kafka's nodes, and the process that runs Operator.java. No capture contains the traffic of that process."""

    def __init__(self, folder: Path, programs: Programs) -> None:
        self.folder = folder
        self.controller = Node(CONTROLLER_ID, folder, programs)
        self.brokers = {broker: Node(broker, folder, programs) for broker in BROKERS}
        self.nodes = [self.controller, *self.brokers.values()]
        self.servers = ",".join(f"{broker.host.address}:9092" for broker in self.brokers.values())
        self.tools = record.Tools(KAFKA_VERSION, programs.classpath, folder)

    def start(self) -> None:
        cluster_id = record.kafka_uuid()
        for node in self.nodes:
            node.configure(self.controller)
            self.run_tool("StorageTool", "format", "-t", cluster_id, "-c", str(node.config))
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.await_start()

    def close(self) -> None:
        self.tools.end()
        for node in self.nodes:
            node.stop(signal.SIGKILL)

    def run_tool(self, *words: str) -> None:
        status, output = self.tools.run(words)
        if status:
            raise TrialError(f"{' '.join(words)} failed:\n{output[-3000:]}")

    def operate(self, verb: str, *arguments: str) -> list[str]:
        """Runs a verb of Operator.java, and returns the lines of its result."""
        result = self.folder / "result.txt"
        self.run_tool("Operator", self.servers, str(result), verb, *arguments)
        return result.read_text().splitlines()

    def create_topic(self, plan: Plan) -> str:
        """Returns the topic's id."""
        replicas = [",".join(map(str, partition)) for partition in plan.replicas]
        return self.operate("create", plan.topic, str(plan.min_isr), *replicas)[0]

    def inject(self, fault: Fault, topics: list[str]) -> None:
        """Causes a fault, and returns when the cluster has recovered."""
        broker = self.brokers[FAULTY_BROKER]
        match fault:
            case Fault.NONE:
                pass
            case Fault.RESTART:
                broker.stop(signal.SIGTERM)
                start_after_session(broker)
            case Fault.KILL:
                broker.stop(signal.SIGKILL)
                start_after_session(broker)
            case Fault.KILL_UNREPLICATED:
                self.kill_ahead_of_followers(broker)
                start_after_session(broker)
            case Fault.SHORT_PAUSE:
                pause(broker, SESSION_SECONDS - 2)
            case Fault.LONG_PAUSE:
                pause(broker, SESSION_SECONDS + 4)
            case Fault.LEADER_CHANGE:
                for _ in range(3):
                    self.operate("move-leaders", *topics)
                    time.sleep(2)
        self.operate("await-isr", *topics)

    def kill_ahead_of_followers(self, leader: Node) -> None:
        """Kills a broker while it has records that no other broker has fetched."""
        followers = [broker for broker in self.brokers.values() if broker is not leader]
        for follower in followers:
            follower.send(signal.SIGSTOP)
        time.sleep(1.5)
        leader.stop(signal.SIGKILL)
        for follower in followers:
            follower.send(signal.SIGCONT)


def pause(broker: Node, seconds: float) -> None:
    broker.send(signal.SIGSTOP)
    time.sleep(seconds)
    broker.send(signal.SIGCONT)


def start_after_session(broker: Node) -> None:
    """Starts a stopped broker. The controller rejects its registration until its old session has expired."""
    time.sleep(SESSION_SECONDS - 1)
    broker.start()
    broker.await_start()
