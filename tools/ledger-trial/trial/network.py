"""Hosts in network namespaces on one bridge, and captures of their traffic."""

import contextlib
import os
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from . import TrialError

SUBNET = "10.64.0"
OPERATOR_ADDRESS = f"{SUBNET}.254"


def isolate() -> None:
    """Moves this process into a network that has only the bridge. It vanishes with the last process in it."""
    os.unshare(os.CLONE_NEWNET | os.CLONE_NEWNS)
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    subprocess.run(["mount", "--mkdir", "-t", "tmpfs", "netns", "/run/netns"], check=True)
    ip("link set lo up")
    ip("link add bridge0 up type bridge")
    ip(f"address add {OPERATOR_ADDRESS}/24 dev bridge0")


def ip(arguments: str) -> None:
    subprocess.run(["ip", *arguments.split()], check=True)


@dataclass(frozen=True)
class Host:
    """A network namespace. Its port on the bridge has the same name."""

    name: str
    address: str

    def command(self, words: list[str]) -> list[str]:
        return ["ip", "netns", "exec", self.name, *words]


def add_host(name: str, last_octet: int) -> Host:
    host = Host(name, f"{SUBNET}.{last_octet}")
    ip(f"netns add {name}")
    ip(f"link add name {name} up master bridge0 type veth peer name eth0 netns {name}")
    ip(f"-n {name} address add {host.address}/24 dev eth0")
    ip(f"-n {name} link set eth0 up")
    ip(f"-n {name} link set lo up")
    return host


@contextlib.contextmanager
def capturing(host: Host, peers: list[Host], path: Path) -> Iterator[None]:
    """Captures the TCP traffic between a host and its peers. Raises a TrialError if a packet was dropped."""
    any_peer = " or ".join(f"host {peer.address}" for peer in peers)
    capture_filter = f"tcp and host {host.address} and ({any_peer})"
    command = ["dumpcap", "-q", "-P", "-B", "32", "-i", host.name, "-f", capture_filter, "-w", "-"]
    log = path.with_suffix(".dumpcap.log")
    with path.open("wb") as packets, log.open("wb") as messages:
        process = subprocess.Popen(command, stdout=packets, stderr=messages)
    try:
        while "File:" not in log.read_text():
            if process.poll() is not None:
                raise TrialError(f"dumpcap cannot capture: {log.read_text()}")
            time.sleep(0.05)
        yield
    finally:
        process.send_signal(signal.SIGINT)
        process.wait()
    if not re.search(r"Packets received/dropped on interface .*: \d+/0 ", log.read_text()):
        raise TrialError(f"{path.name} is incomplete: {log.read_text()}")
