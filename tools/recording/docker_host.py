#!/usr/bin/env python3
"""Record real Kafka traffic on a host that captures each packet more than once, as a Docker host does.

The machines are network namespaces, without a route to anywhere else:

  outside   10.80.0.2 --- 10.80.0.1 uplink  +------+ br0 172.17.0.1 --+-- 172.17.0.2  broker
  far       10.81.0.2 ~~~ 10.81.0.1 slow    | host |                  +-- 172.17.0.3  container
                                            +------+

The link to "far" delays each packet by 10 ms. The host publishes two ports of the broker by DNAT, and one through HAProxy.
Each scene creates two captures of the same traffic:

  NAME.pcap or NAME.pcapng   captured on the host, on several interfaces
  NAME-once.pcap             captured on one interface, which each request passes once

Requirements: Linux, root, JDK 25, Maven or an unpacked Kafka (--kafka-home), ip, nft, haproxy, tcpdump and dumpcap.
"""

import argparse
import contextlib
import dataclasses
import fcntl
import os
import queue
import signal
import struct
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from record import START_SECONDS, STARTED, STOP_SECONDS, RecordingError, Releases, java, kafka_uuid, run, say, tool

KAFKA = "4.1.0"
DELAY_SECONDS = 0.010  # in each direction
JVM_START_SECONDS = 7  # clients that must act at the same moment wait this long

PUBLISHED, REMAPPED, PROXIED, DIRECT = "10.80.0.1:9092", "10.80.0.1:19092", "10.80.0.1:9094", "172.17.0.2:9096"

BROKER = f"""\
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:9093
controller.listener.names=CONTROLLER
inter.broker.listener.name=DIRECT
listeners=PUBLISHED://:9092,REMAPPED://:9095,PROXIED://:9094,DIRECT://:9096,CONTROLLER://127.0.0.1:9093
advertised.listeners=PUBLISHED://{PUBLISHED},REMAPPED://{REMAPPED},PROXIED://{PROXIED},DIRECT://{DIRECT}
listener.security.protocol.map=PUBLISHED:PLAINTEXT,REMAPPED:PLAINTEXT,PROXIED:PLAINTEXT,DIRECT:PLAINTEXT,CONTROLLER:PLAINTEXT
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
log.cleaner.enable=false
"""

NAT = """\
table ip nat {
    chain prerouting {
        type nat hook prerouting priority dstnat
        ip daddr 10.80.0.1 tcp dport 9092 dnat to 172.17.0.2:9092
        ip daddr 10.80.0.1 tcp dport 19092 dnat to 172.17.0.2:9095
    }
    chain postrouting {
        type nat hook postrouting priority srcnat
        ip saddr 172.17.0.0/16 ct status dnat masquerade
    }
}
"""

HAPROXY = f"""\
listen kafka
    mode tcp
    timeout connect 5s
    timeout client 5m
    timeout server 5m
    bind {PROXIED}
    server broker 172.17.0.2:9094
"""


@dataclasses.dataclass(frozen=True)
class Scene:
    """The same workload of java/Orders.java, on one machine or on two."""

    about: str
    workload: str
    server: str
    clients: tuple  # machines
    once: str  # the machine on whose interface each request is captured once
    interfaces: tuple = ()  # of the host, captured with dumpcap; if there are none, "any" with tcpdump


SCENES = {
    "dnat": Scene("a client outside uses a published port", "steady", PUBLISHED, ("outside",), "outside"),
    "hairpin": Scene("a container uses a published port: DNAT and masquerade", "steady", REMAPPED, ("container",), "container"),
    "bridge": Scene("a container connects directly", "steady", DIRECT, ("container",), "container"),
    "haproxy": Scene("a client outside connects through HAProxy", "burst", PROXIED, ("outside",), "outside"),
    "twins": Scene("identical producers on the host and in a container", "twin", DIRECT, ("host", "container"), "broker"),
    "twins-haproxy": Scene("identical producers connect through HAProxy", "twin", PROXIED, ("outside", "container"), "broker"),
    "dnat-far": Scene("as dnat, with a round-trip time of 20 ms", "steady", PUBLISHED, ("far",), "far"),
    "two-interfaces": Scene("as dnat, captured with dumpcap", "steady", PUBLISHED, ("outside",), "outside", ("uplink", "br0")),
}


# ------------------------------------------------------------------------------------------------------- the network


def namespace(machine):
    return f"kraft-{os.getpid()}-{machine}"


def on(machine, *command):
    """A command that runs on this machine."""
    return ["ip", "netns", "exec", namespace(machine), *map(str, command)]


def ip(machine, words):
    run(["ip", "-n", namespace(machine), *words.split()], f"ip {words}")


def configure(machine, interface, address, gateway=None):
    ip(machine, f"address add {address} dev {interface}")
    ip(machine, f"link set {interface} up")
    if gateway:
        ip(machine, f"route add default via {gateway}")


def open_tun(machine, interface):
    """The file descriptor of a new TUN interface of this machine."""
    tunsetiff, iff_tun, iff_no_pi = 0x400454CA, 0x0001, 0x1000  # linux/if_tun.h
    temporary = f"kraft{os.getpid()}"
    tun = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tun, tunsetiff, struct.pack("16sH22x", temporary.encode(), iff_tun | iff_no_pi))
    run(["ip", "link", "set", temporary, "netns", namespace(machine), "name", interface], "moving a TUN interface")
    return tun


def forward_with_delay(source, destination):
    """Does what netem does, which not every kernel has."""
    packets = queue.SimpleQueue()

    def receive():
        with contextlib.suppress(OSError):  # the interface is gone
            while packet := os.read(source, 65536):
                packets.put((time.monotonic() + DELAY_SECONDS, packet))

    def send():
        with contextlib.suppress(OSError):
            while True:
                due, packet = packets.get()
                time.sleep(max(0, due - time.monotonic()))
                os.write(destination, packet)

    for work in receive, send:
        threading.Thread(target=work, daemon=True).start()


def build_network(cleanup, folder):
    for machine in "host", "broker", "container", "outside", "far":
        run(["ip", "netns", "add", namespace(machine)], "creating a network namespace (only root can)")
        cleanup.callback(subprocess.run, ["ip", "netns", "delete", namespace(machine)])
        ip(machine, "link set lo up")
    ip("host", "link add br0 type bridge")
    configure("host", "br0", "172.17.0.1/16")
    for machine, address in ("broker", "172.17.0.2/16"), ("container", "172.17.0.3/16"):
        ip("host", f"link add name to-{machine} type veth peer name eth0 netns {namespace(machine)}")
        ip("host", f"link set to-{machine} master br0 up")
        configure(machine, "eth0", address, "172.17.0.1")
    ip("host", f"link add name uplink type veth peer name eth0 netns {namespace('outside')}")
    configure("host", "uplink", "10.80.0.1/24")
    configure("outside", "eth0", "10.80.0.2/24")
    near, far = open_tun("host", "slow"), open_tun("far", "eth0")
    configure("host", "slow", "10.81.0.1/24")
    configure("far", "eth0", "10.81.0.2/24", "10.81.0.1")
    forward_with_delay(near, far)
    forward_with_delay(far, near)
    run(on("host", "sysctl", "net.ipv4.ip_forward=1"), "enabling routing")
    (folder / "nat.nft").write_text(NAT)
    run(on("host", "nft", "-f", folder / "nat.nft"), "publishing the ports")


# --------------------------------------------------------------------------------------------------------- processes


def start(cleanup, command, log, stop=signal.SIGKILL):
    """Start a process that runs until the cleanup, at the latest."""
    with open(log, "wb") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
    cleanup.callback(process.wait, STOP_SECONDS)
    cleanup.callback(process.send_signal, stop)
    return process


def wait_for(text, log, process):
    deadline = time.monotonic() + START_SECONDS
    while text not in log.read_text(errors="replace"):
        if process.poll() is not None or time.monotonic() > deadline:
            raise RecordingError(f"{log.name} does not say '{text}', but:\n{log.read_text(errors='replace')[-3000:]}")
        time.sleep(0.1)


def start_servers(cleanup, classpath, folder):
    properties = folder / "server.properties"
    properties.write_text(f"{BROKER}log.dirs={folder / 'data'}\n")
    run(java(KAFKA, classpath, folder, "kafka.tools.StorageTool", "format", "-t", kafka_uuid(), "-c", properties), "formatting")
    broker = start(cleanup, on("broker", *java(KAFKA, classpath, folder, "kafka.Kafka", properties)), folder / "broker.log")
    wait_for(STARTED, folder / "kafka.log", broker)
    (folder / "haproxy.cfg").write_text(HAPROXY)
    start(cleanup, on("host", "haproxy", "-f", folder / "haproxy.cfg"), folder / "haproxy.log")


def run_clients(scene, topic, classpath, folder):
    first_record = int((time.time() + JVM_START_SECONDS) * 1000)
    command = java(KAFKA, classpath, folder, "-XX:TieredStopAtLevel=1", "Orders", scene.workload, scene.server, topic, first_record)
    with contextlib.ExitStack() as cleanup:
        clients = {machine: start(cleanup, on(machine, *command), folder / f"{machine}.log") for machine in scene.clients}
        for machine, client in clients.items():
            if client.wait(START_SECONDS):
                raise RecordingError(f"the client on {machine} failed:\n{(folder / f'{machine}.log').read_text()[-3000:]}")


def start_capture(cleanup, machine, interfaces, path, log):
    if len(interfaces) == 1:
        command, ready = ["tcpdump", "-Z", "root", "-U", "-i", interfaces[0], "-w", path, "tcp"], "listening on"
    else:
        command, ready = ["dumpcap", "-q", "-f", "tcp", *(f"-i{interface}" for interface in interfaces), "-w", path], "File:"
    wait_for(ready, log, start(cleanup, on(machine, *command), log, signal.SIGINT))


def record(name, scene, classpath, folder, into):
    say(f"{name}: {scene.about}")
    copies = into / f"{name}.{'pcapng' if scene.interfaces else 'pcap'}"
    with contextlib.ExitStack() as cleanup:
        start_capture(cleanup, "host", scene.interfaces or ("any",), copies, folder / "copies.log")
        start_capture(cleanup, scene.once, ("eth0",), into / f"{name}-once.pcap", folder / "once.log")
        run_clients(scene, name, classpath, folder)
        time.sleep(1.5)  # the last packets are on their way from the kernel
    copies.chmod(0o644)


def prepare(names, classpath, folder):
    """Create the topics and warm up the broker, so that the scenes are healthy from their first request."""
    for name in names:
        topics = "org.apache.kafka.tools.TopicCommand", "--bootstrap-server", DIRECT, "--create", "--topic", name
        run(on("container", *java(KAFKA, classpath, folder, "-XX:TieredStopAtLevel=1", *topics)), f"creating the topic {name}")
    run_clients(SCENES["haproxy"], "warm-up", classpath, folder)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("scenes", nargs="*", metavar="SCENE", help=f"what to record (default: everything): {', '.join(SCENES)}")
    add("--into", type=Path, metavar="DIR", required=True, help="folder for the captures")
    add("--kafka-home", action="append", default=[], metavar="DIR", help=f"an unpacked Kafka {KAFKA}, used instead of Maven")
    arguments = parser.parse_args()
    names = arguments.scenes or list(SCENES)
    for name in names:
        if name not in SCENES:
            parser.error(f"no scene {name}; see --help")
    for program in "ip", "nft", "haproxy", "tcpdump", "dumpcap":
        tool(program, "install it (Debian: apt install iproute2 nftables haproxy tcpdump wireshark-common)")
    arguments.into.mkdir(parents=True, exist_ok=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended by SIGTERM"))
    with contextlib.ExitStack() as cleanup:
        work = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="kraft-recording-")))
        clients = work / "clients"
        clients.mkdir()
        build_network(cleanup, work)
        classpath = Releases(arguments.kafka_home, work).programs(KAFKA)
        start_servers(cleanup, classpath, work)
        prepare(names, classpath, clients)
        for name in names:
            record(name, SCENES[name], classpath, clients, arguments.into.resolve())


if __name__ == "__main__":
    try:
        main()
    except (RecordingError, subprocess.TimeoutExpired) as error:
        sys.exit(f"docker_host.py: {error}")
    except KeyboardInterrupt:
        sys.exit("docker_host.py: stopped")
