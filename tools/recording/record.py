#!/usr/bin/env python3
"""Record the traffic of real Apache Kafka brokers, controllers and clients.

Each scenario starts controllers and brokers as Java processes on the loopback interface, captures the traffic on the
controllers' ports (or on those that the scenario defines), and stops all processes. It creates two or three files:

  NAME.pcap or NAME.pcapng   the captured packets
  NAME.log.json              the broker registrations of the run according to Kafka's own logs, with the log lines
  NAME.dump.txt              the metadata log of one node, printed by Kafka's own tool (only for some scenarios)

Requirements: Python 3.15, JDK 25, Maven or an unpacked Kafka of the right version (--kafka-home), and dumpcap
or tcpdump with permission to capture. Scenarios with TLS also need editcap, and those that run a program of clients/
need its library (see README.md). Kafka before 3.9 runs on the JDK in JAVA_17_HOME if that is set; for SASL, it must be.
"""

import argparse
import base64
import contextlib
import json
import os
import re
import select
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from pathlib import Path

from scenarios import COMMON, CONTROLLER, FIRST_BROKER, PASSWORD, ROLES, SCENARIOS

# ------------------------------------------------------------------------------------------------ limits and names

OLDEST_JAVA = 25
HEAP = "-Xmx320m"
LARGEST_CAPTURE = 300_000  # bytes; tests read these files often, and git keeps every version of them
START_SECONDS, STOP_SECONDS = 90, 30
TOOL_SECONDS = 90  # for one of Kafka's command line tools

KAFKA = "org.apache.kafka:kafka_2.13:{version}", "org.apache.kafka:kafka-tools:{version}"
CLIENTS = ("org.apache.kafka:kafka-clients:{version}",)  # of releases that are only used as clients
LOG_BINDINGS = {  # what Kafka's start scripts add so that its log appears, by major version
    "0": "org.slf4j:slf4j-reload4j:1.7.36",
    "3": "org.slf4j:slf4j-reload4j:1.7.36",
    "4": "org.apache.logging.log4j:log4j-slf4j-impl:2.26.1",
}
TLS_AGENT = "name.neykov:extract-tls-secrets:4.0.0"  # a Java agent that writes a key log file

WIRESHARK_TOOLS = "install Wireshark's command line tools (Debian: apt install wireshark-common)"

STARTED = "Kafka Server started"

LOG4J = {"3": """\
log4j.rootLogger=INFO, file
log4j.logger.kafka.request.logger=DEBUG
log4j.appender.file=org.apache.log4j.FileAppender
log4j.appender.file.File={log}
log4j.appender.file.layout=org.apache.log4j.PatternLayout
log4j.appender.file.layout.ConversionPattern=[%d] %p %m (%c)%n
""", "4": """\
appender.file.type=File
appender.file.name=file
appender.file.fileName={log}
appender.file.layout.type=PatternLayout
appender.file.layout.pattern=[%d] %p %m (%c)%n
rootLogger.level=INFO
rootLogger.appenderRef.file.ref=file
logger.requests.name=kafka.request.logger
logger.requests.level=DEBUG
"""}

POM = """\
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>recording</groupId><artifactId>recording</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>{dependencies}</dependencies>
</project>
"""

POM_DEPENDENCY = "<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version></dependency>"


JAVA = Path(__file__).resolve().parent / "java"
APPLICATIONS = JAVA.with_name("clients")


class RecordingError(Exception):
    """An error that the user can fix. The message explains how."""


def say(text):
    print(f"{time.strftime('%H:%M:%S')} {text}", flush=True)


def kafka_uuid():
    """A random id in Kafka's text form, which never begins with "-"."""
    while (text := base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")).startswith("-"):
        pass
    return text


def tool(name, remedy):
    """The path of a program, or a RecordingError with the remedy."""
    if (path := shutil.which(name)) is None:
        raise RecordingError(f"{name} is not on the PATH: {remedy}")
    return path


def is_old(version):
    """Whether the SASL of a Kafka version calls Subject.getSubject, which Java 25 does not support."""
    return [int(part) for part in version.split(".")[:2]] < [3, 9]


def java_tool(name, kafka=None):
    """The path of a program of the JDK: of JAVA_17_HOME for an old Kafka, or of JAVA_HOME, if these are set."""
    if kafka and is_old(kafka) and (home := os.environ.get("JAVA_17_HOME")):
        if (found := shutil.which(name, path=Path(home) / "bin")) is None:
            raise RecordingError(f"JAVA_17_HOME is {home}, which has no bin/{name}")
        return found
    found = shutil.which(name, path=Path(os.environ.get("JAVA_HOME", "none")) / "bin")
    return found or tool(name, f"install JDK {OLDEST_JAVA}, or set JAVA_HOME")


def check_java():
    """Raise a RecordingError if the JDK is too old."""
    path = java_tool("java")
    found = re.search(r' version "(\d+)', subprocess.run([path, "-version"], capture_output=True, text=True).stderr)
    if not found or int(found[1]) < OLDEST_JAVA:
        raise RecordingError(f"{path} is not Java {OLDEST_JAVA} or newer: install that JDK, or set JAVA_HOME")


def run(command, what):
    """Run a helper to its end; its output is shown only if it fails."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    if done.returncode:
        raise RecordingError(f"{what} failed, {Path(command[0]).name} printed:\n{done.stdout.strip()[-3000:]}")


# ------------------------------------------------------------------------------------------------------ Kafka's jars


class Releases:
    """The jars of each Kafka version: of an unpacked Kafka where one was named, else from Maven."""

    def __init__(self, homes, folder):
        self.folder = folder
        self.found = {}  # major.minor -> (version, class path)
        for home in homes:
            jars = list(Path(home).glob("libs/kafka_2.*-[0-9]*.[0-9].jar"))
            if not jars:
                raise RecordingError(f"{home} is not an unpacked Kafka: it has no libs/kafka_2.13-VERSION.jar")
            version = jars[0].stem.split("-")[1]
            self.found[minor(version)] = version, str(Path(home) / "libs" / "*")

    def get(self, wanted):
        """(version, class path); an unpacked Kafka serves every version with its major and minor number."""
        if minor(wanted) not in self.found:
            say(f"Kafka {wanted} from Maven")
            self.found[minor(wanted)] = wanted, self.resolve(wanted)
        return self.found[minor(wanted)]

    def resolve(self, version):
        mvn = tool("mvn", f"install Maven, or name an unpacked Kafka {minor(version)} with --kafka-home")
        kafka = CLIENTS if major(version) == "0" else KAFKA
        artifacts = *(artifact.format(version=version) for artifact in kafka), LOG_BINDINGS[major(version)]
        pom, path = self.folder / f"pom-{version}.xml", self.folder / f"classpath-{version}.txt"
        pom.write_text(POM.format(dependencies="".join(POM_DEPENDENCY.format(*a.split(":")) for a in artifacts)))
        goal = ["dependency:build-classpath", f"-Dmdep.outputFile={path}"]
        run([mvn, "-q", "-B", "-f", pom, *goal], f"finding Kafka {version}")
        return path.read_text().strip()

    def programs(self, version):
        """A class path with our own programs (java/), compiled for that Kafka, before it."""
        _, classpath = self.get(version)
        folder = self.folder / f"programs-{version}"
        if not folder.exists():
            sources = [JAVA / "Client.java"] if major(version) == "0" else sorted(JAVA.glob("*.java"))
            run([java_tool("javac", version), "-d", folder, "-cp", classpath, *sources], "compiling java/")
        return f"{folder}{os.pathsep}{classpath}"

    def tls_agent(self):
        mvn = tool("mvn", "install Maven, or name the jar of extract-tls-secrets with --tls-agent")
        goal = ["dependency:copy", f"-Dartifact={TLS_AGENT}", f"-DoutputDirectory={self.folder}"]
        run([mvn, "-q", "-B", *goal], f"finding {TLS_AGENT}")
        return next(self.folder.glob("extract-tls-secrets-*.jar"))


def minor(version):
    return ".".join(version.split(".")[:2])


def major(version):
    return version.split(".")[0]


# ------------------------------------------------------------------------------------------------------- the packets


def capture_command(ports):
    """A command that writes a pcap of the loopback interface to its standard output, and the message that it prints once it runs."""
    loopback = "lo0" if sys.platform == "darwin" else "lo"
    what = " or ".join(f"tcp port {port}" for port in ports)
    if dumpcap := shutil.which("dumpcap"):
        return [dumpcap, "-q", "-i", loopback, "-P", "-w", "-", "-f", what], "File:"
    tcpdump = tool("tcpdump", f"install it, or for dumpcap {WIRESHARK_TOOLS}")
    return [tcpdump, "-i", loopback, "-U", "-w", "-", what], "listening on"


@contextlib.contextmanager
def capturing(ports, path):
    """Capture the packets of these ports into the file while the block runs."""
    command, ready = capture_command(ports)
    messages = path.with_suffix(".messages")
    with open(path, "wb") as packets, open(messages, "wb") as errors:
        process = subprocess.Popen(command, stdout=packets, stderr=errors, start_new_session=True)
    try:
        while ready not in messages.read_text(errors="replace"):
            if process.poll() is not None:
                raise RecordingError(
                    f"{Path(command[0]).name} cannot capture:\n{messages.read_text(errors='replace').strip()}\n"
                    "Run as root, or give the program the right: setcap cap_net_raw,cap_net_admin+ep on it, "
                    "or the group wireshark (Debian: dpkg-reconfigure wireshark-common)"
                )
            time.sleep(0.05)
        yield
        time.sleep(1.5)  # the last packets are on their way from the kernel
    finally:
        if process.poll() is None:
            process.send_signal(signal.SIGINT)
            process.wait(STOP_SECONDS)


def add_secrets(packets, secrets, result):
    """A pcapng with the packets and the TLS secrets that decrypt them."""
    editcap = tool("editcap", WIRESHARK_TOOLS)
    run([editcap, "-F", "pcapng", "--inject-secrets", f"tls,{secrets}", packets, result], "adding the TLS secrets")


# -------------------------------------------------------------------------------------------------------- processes


def java(version, classpath, folder, *more):
    """A command that runs a class of Kafka's or of ours. Its log is configured and written in the folder."""
    option = "log4j2.configurationFile" if major(version) == "4" else "log4j.configuration"
    log4j = folder / "log4j.properties"
    log4j.write_text(LOG4J["4" if major(version) == "4" else "3"].format(log=folder / "kafka.log"))
    return [java_tool("java", version), HEAP, f"-D{option}=file:{log4j}", "-cp", classpath, *map(str, more)]


class Tools:
    """Kafka's command line tools, all in one process (java/Tools.java), since each would take seconds to start."""

    def __init__(self, version, classpath, folder):
        self.log = folder / "tools.log"
        with open(self.log, "wb") as log:
            self.java = subprocess.Popen(
                java(version, classpath, folder, "Tools"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                start_new_session=True, cwd=folder,
            )

    def run(self, words):
        """The exit code of the tool and its output."""
        since = self.log.stat().st_size
        self.java.stdin.write("\t".join(words).encode() + b"\n")
        self.java.stdin.flush()
        ready, _, _ = select.select([self.java.stdout], [], [], TOOL_SECONDS)
        exit_code = self.java.stdout.readline() if ready else b""
        with open(self.log, "rb") as log:
            log.seek(since)
            printed = log.read().decode(errors="replace")
        if not exit_code:
            raise RecordingError(f"{words[0]} {'ended its process' if ready else 'took too long'}, it printed:\n{printed[-3000:]}")
        return int(exit_code), printed

    def end(self):
        self.java.kill()
        self.java.wait()


class Process:
    """A node of a run: its folder, its log, and its Java process while it runs."""

    def __init__(self, name, node, run_):
        self.name, self.node, self.run = name, node, run_
        self.version, self.classpath = run_.releases.get(node.kafka or run_.scenario.kafka)
        self.folder = run_.folder / name
        self.folder.mkdir()
        self.log, self.since, self.java = self.folder / "kafka.log", 0, None
        self.log.touch()
        self.port = node.port or run_.values["controller_port"]
        self.log_dirs = [self.folder / f"data-{i + 1}" for i in range(node.log_dirs)]
        if node.small_disk:
            self.log_dirs[-1].mkdir()
            disk = ["mount", "-t", "tmpfs", "-o", f"size={node.small_disk}", "kraft-recording", self.log_dirs[-1]]
            run(disk, "mounting a small file system (only root can)")
        self.configure({})

    def configure(self, more):
        """Write the node's configuration, with these additions."""
        (self.folder / "server.properties").write_text(self.properties(more))

    def properties(self, more):
        node, values = self.node, self.run.values | {
            "name": self.name, "id": self.node.id, "port": self.port, "external_port": self.port + 10_000,
        }
        config = {"process.roles": node.role, "node.id": node.id, "log.dirs": ",".join(map(str, self.log_dirs))}
        for part in COMMON, ROLES[node.role], self.run.scenario.config, node.config, more:
            config |= {key: value.format_map(values) for key, value in part.items()}
        return "".join(f"{key}={value}\n" for key, value in config.items() if value)

    def command(self, main, *arguments):
        options = []
        if self.run.agent and self.node.role == CONTROLLER:
            options.append(f"-javaagent:{self.run.agent}={self.run.secrets}")
        return java(self.version, self.classpath, self.folder, *options, main, *arguments)

    def format(self):
        """Give the node its empty storage."""
        cluster_id = kafka_uuid() if self.node.foreign else self.run.cluster_id
        more = self.node.format
        if more is None:
            more = self.run.scenario.format.get(self.node.role, ())
        arguments = "format", "-t", cluster_id, "-c", self.folder / "server.properties", *more
        run(self.command("kafka.tools.StorageTool", *arguments), f"formatting the storage of {self.name}")

    def start(self):
        self.since = self.log.stat().st_size
        with open(self.folder / "console.log", "ab") as console:
            self.java = subprocess.Popen(
                self.command("kafka.Kafka", self.folder / "server.properties"),
                stdout=console, stderr=console, stdin=subprocess.DEVNULL, start_new_session=True, cwd=self.folder,
            )

    def stop(self, signal_=signal.SIGTERM):
        if self.running():
            self.java.send_signal(signal_)

    def running(self):
        return self.java is not None and self.java.poll() is None

    def gone(self):
        """Wait for the end of the process; kill it if the end does not come."""
        if self.java is not None:
            try:
                self.java.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                say(f"  {self.name} does not stop: killed")
                self.java.kill()
                self.java.wait()

    def fresh_log(self):
        """What the node has logged since it was last started."""
        with open(self.log, "rb") as log:
            log.seek(self.since)
            return log.read().decode(errors="replace")

    def directory_id(self):
        """The id of its first log directory; releases before 3.7 have none."""
        properties = self.log_dirs[0] / "meta.properties"
        found = re.search("^directory.id=(.*)$", properties.read_text() if properties.exists() else "", re.MULTILINE)
        return found.group(1) if found else ""

    def wait(self, pattern, times=1):
        """Wait until the log holds the pattern so many times."""
        deadline = time.monotonic() + START_SECONDS
        while len(re.findall(pattern, text := self.fresh_log())) < times:
            if not self.running() or time.monotonic() > deadline:
                why = "took too long" if self.running() else "ended"
                end = ((self.folder / "console.log").read_text(errors="replace") + text)[-3000:]
                raise RecordingError(f"{self.name} {why} before {pattern!r} was in its log; the end of it:\n{end}")
            time.sleep(0.1)


class Run:
    """A running scenario: its processes and the verbs of its steps."""

    def __init__(self, scenario, releases, folder, port, agent):
        self.scenario, self.releases, self.folder, self.agent = scenario, releases, folder, agent
        self.cluster_id, self.secrets = kafka_uuid(), folder / "secrets.txt"
        controller = scenario.nodes[CONTROLLER]
        self.values = {
            "controller_id": controller.id, "controller_port": port, "keys": folder / "keys.p12", "folder": folder,
            "controller": f"127.0.0.1:{port}", "server": f"127.0.0.1:{FIRST_BROKER}",
            "login_server": f"127.0.0.1:{FIRST_BROKER + 10_000}",
        }
        self.toolbox, self.dumped, self.starts, self.sockets, self.firewall = None, "", 0, [], []
        if scenario.tls or scenario.keys:
            self.make_keys()
        if scenario.deaf:
            self.listen_deafly(scenario.deaf)
        self.processes = {name: Process(name, node, self) for name, node in scenario.nodes.items()}

    def listen_deafly(self, port):
        """Listen, accept nobody, and fill the queue: the kernel then leaves SYNs unanswered."""
        address = "127.0.0.1", port
        self.sockets = [socket.create_server(address, backlog=0), socket.create_connection(address)]

    def make_keys(self):
        """A key store with a self-signed key, which also serves as the trust store."""
        run([
            java_tool("keytool"), "-genkeypair", "-alias", "kraft", "-keyalg", "RSA", "-keysize", "2048",
            "-validity", "36500", "-dname", "CN=kraft.example.test", "-ext", "SAN=ip:127.0.0.1", "-storetype", "PKCS12",
            "-keystore", self.values["keys"], "-storepass", PASSWORD,
        ], "making a TLS key")

    def go(self):
        """All steps, then a clean stop, brokers first. Whatever happens, no process stays behind."""
        try:
            for verb, *arguments in self.scenario.steps:
                say(("  " + " ".join(map(str, [verb, *arguments]))).splitlines()[0])
                getattr(self, verb)(*arguments)
            last = self.scenario.dump
            self.stop(*(name for name in self.brokers() if name != last))
            if last:
                self.stop(last)
                self.dumped = self.dump(last)
            self.stop(*self.controllers())
        finally:
            self.kill(*self.processes)
            if self.toolbox:
                self.toolbox.end()
            for one in self.sockets:
                one.close()
            for rule in self.firewall:
                subprocess.run(["iptables", "-D", *rule], check=False)
            for process in self.processes.values():
                if process.node.small_disk:
                    subprocess.run(["umount", process.log_dirs[-1]], check=False)

    def brokers(self):
        return [name for name, process in self.processes.items() if process.node.role != CONTROLLER]

    def controllers(self):
        return [name for name, process in self.processes.items() if process.node.role == CONTROLLER]

    def dump(self, name):
        """The metadata log of the node as Kafka's own tool prints it; a broker's log is what it has fetched. With
        `dump_snapshot`, its snapshot first; with `dump_topics`, rather the logs of topics that are not Kafka's own."""
        how, patterns = "--cluster-metadata-decoder", ["__cluster_metadata-0/*.log"]
        if self.scenario.dump_snapshot:
            patterns.insert(0, "__cluster_metadata-0/*[1-9]*-*.checkpoint")  # formatting leaves one at offset 0
        if self.scenario.dump_topics:
            how, patterns = "--print-data-log", ["[a-z]*-[0-9]*/*.log"]
        folders = self.processes[name].log_dirs
        logs = [log for folder in folders for pattern in patterns for log in sorted(folder.glob(pattern))]
        code, printed = self.run_tool(["DumpLogSegments", how, "--files", ",".join(map(str, logs))])
        if code:
            raise RecordingError(f"DumpLogSegments ended with {code}:\n{printed[-3000:]}")
        lines = printed.replace(f"{self.folder}/", "").splitlines(keepends=True)
        return "".join(line for line in lines if not line.startswith("SLF4J"))

    def run_tool(self, words):
        if self.toolbox is None:
            version = self.releases.get(self.scenario.kafka)[0]
            (folder := self.folder / "tools").mkdir()
            self.toolbox = Tools(version, self.releases.programs(version), folder)
        return self.toolbox.run(words)

    def tool(self, words, keep=None):
        """Run a command line tool of Kafka's, or a program of java/. `keep` has patterns for values in its output,
        by the names that later commands call them."""
        code, printed = self.run_tool(self.words(words))
        if code:
            raise RecordingError(f"{words} ended with {code}:\n{printed[-3000:]}")
        for name, pattern in (keep or {}).items():
            if (found := re.search(pattern, printed)) is None:
                raise RecordingError(f"{words} did not print {pattern!r}, but:\n{printed[-3000:]}")
            self.values[name] = found.group(1)

    def refused(self, words, pattern):
        """Run a command that must fail for that reason."""
        code, printed = self.run_tool(self.words(words))
        if not code or not re.search(pattern, printed):
            raise RecordingError(f"{words} ended with {code}, not for {pattern!r}:\n{printed[-3000:]}")

    def client(self, version, words):
        """Run java/Client.java with the clients of another release."""
        (folder := self.folder / f"client-{self.starts}").mkdir()
        self.starts += 1
        run(java(version, self.releases.programs(version), folder, "Client", *self.words(words)), f"Client {words}")

    def application(self, words, pattern):
        """Run a program of clients/ to its end, and show the line of its output that matches the pattern."""
        name, *arguments = self.words(words)
        if name.endswith(".java"):
            runner = java(*self.releases.get(self.scenario.kafka), self.folder)
        else:
            runner = [tool("node", "install Node.js") if name.endswith(".js") else sys.executable]
        try:
            printed = subprocess.run(
                [*runner, APPLICATIONS / name, *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                text=True, errors="replace", timeout=TOOL_SECONDS,
            ).stdout
        except subprocess.TimeoutExpired as late:
            raise RecordingError(f"{words} took too long") from late
        if (found := re.search(f".*{pattern}.*", printed)) is None:
            raise RecordingError(f"{words} did not print {pattern!r}, but:\n{printed[-3000:]}")
        say(f"    {found.group()}")

    def words(self, text):
        """The words of a command. It may name any directory id by the node's name."""
        ids = {f"{name}_directory": process.directory_id() for name, process in self.processes.items()}
        return shlex.split(text.format_map(self.values | ids))

    def file(self, name, text):
        """Write a file that a tool reads."""
        (self.folder / name).write_text(text)

    def leads(self, name):
        """Make sure that this controller is the active one: elections are left to chance, though not much."""
        process = self.processes[name]
        state = json.loads((process.log_dirs[0] / "__cluster_metadata-0" / "quorum-state").read_text())
        if state["leaderId"] != process.node.id:
            raise RecordingError(f"node {state['leaderId']} leads, not {name}: record once more")

    def launch(self, *names):
        """Start the nodes and go on at once."""
        for name in names:
            self.processes[name].start()

    def start(self, *names):
        """Start the nodes and wait until they serve."""
        self.launch(*names)
        for name in names:
            self.processes[name].wait(STARTED)

    def wait(self, name, pattern, times=1):
        self.processes[name].wait(pattern, times)

    def pause(self, name):
        """Pause the node for a while, as a long garbage collection would."""
        self.processes[name].stop(signal.SIGSTOP)

    def resume(self, name):
        self.processes[name].stop(signal.SIGCONT)

    def later(self, seconds, verb, *arguments):
        """Take a step after some seconds, while the next steps are taken."""
        threading.Timer(seconds, getattr(self, verb), arguments).start()

    def drop(self, *packets):
        """Drop these packets, as a firewall would."""
        rule = ["INPUT", "-i", "lo", "-p", "tcp", *packets, "-j", "DROP"]
        run([tool("iptables", "install it"), "-I", *rule], "adding a rule to the firewall (only root can)")
        self.firewall.append(rule)

    def cut_off(self, name):
        """Make the node unreachable. It can still reach the others."""
        self.drop("--dport", str(self.processes[name].port))

    def narrow(self, most):
        """Drop the controllers' packets that are larger than this."""
        self.drop("--sport", str(self.values["controller_port"]), "-m", "length", "--length", f"{most + 1}:65535")

    def configure(self, name, more):
        """Change the configuration that the node has at its next start."""
        self.processes[name].configure(more)

    def copy_directory_id(self, source, target):
        """Give the target's first log directory the id of the source's first."""
        properties = [self.processes[name].log_dirs[0] / "meta.properties" for name in (source, target)]
        directory_id = re.search("^directory.id=.*$", properties[0].read_text(), re.MULTILINE).group()
        properties[1].write_text(re.sub("(?m)^directory.id=.*$", directory_id, properties[1].read_text()))

    def format_anew(self, name):
        """Format the node's storage as that of a new cluster."""
        self.cluster_id = kafka_uuid()
        for folder in self.processes[name].log_dirs:
            shutil.rmtree(folder)
        self.processes[name].format()

    def sleep(self, seconds):
        time.sleep(seconds)

    def stop(self, *names):
        for name in names:
            self.processes[name].stop()
        for name in names:
            self.processes[name].gone()

    def kill(self, *names):
        """End the nodes at once, as a crash would."""
        for name in names:
            self.processes[name].stop(signal.SIGKILL)
        for name in names:
            self.processes[name].gone()


# ------------------------------------------------------------------------------------------------------------ facts

REQUEST_LOG = "Completed request:"
REASON = re.compile("registerBroker: event failed|Denied .* request = BrokerRegistration")


def facts(run_):
    """The registrations of the run in the order in which the controllers responded, each with its evidence."""
    logs = {name: process.log.read_text(errors="replace").splitlines() for name, process in run_.processes.items()}
    responses = [
        (line[:25], name, number, logged)  # a line begins with its time
        for name in run_.controllers()
        for number, line in enumerate(logs[name])
        if (logged := logged_registration(line)) is not None
    ]
    registrations, tries = [], {}
    for _, name, number, logged in sorted(responses, key=lambda entry: entry[0]):
        incarnation = logged["request"]["incarnationId"]
        tries[incarnation] = tries.get(incarnation, 0) + 1
        logged["evidence"] = (
            {"request": quote(name, logs[name][number])}
            | broker_evidence(logs, logged["request"], tries[incarnation])
            | controller_evidence(name, logs[name][:number], logged)
        )
        registrations.append(logged)
    return registrations


def logged_registration(line):
    """Parse a line of the controller's request log, if it is about a registration. Names are Kafka's."""
    if REQUEST_LOG not in line or '"requestApiKey":62,' not in line:
        return None
    entry, _ = json.JSONDecoder().raw_decode(line[line.index(REQUEST_LOG) + len(REQUEST_LOG):])
    header = entry["requestHeader"]
    return {
        "client_port": int(re.match(r".*-.*:(\d+)-", entry["connection"]).group(1)),
        "correlation_id": header["correlationId"],
        "client_id": header["clientId"],
        "api_version": header["requestApiVersion"],
        "request": entry["request"],
        "response": entry["response"],
    }


def broker_evidence(logs, request, nth):
    """The broker's log lines about its incarnation and the outcome of its nth attempt."""
    for name, lines in logs.items():
        starts = [i for i, line in enumerate(lines) if f"Incarnation {request['incarnationId']} of broker" in line]
        if starts:
            outcome = re.compile(rf"(Successfully registered|Unable to register) broker {request['brokerId']}\b")
            outcomes = [line for line in lines[starts[0]:] if outcome.search(line)]
            return {"incarnation": quote(name, lines[starts[0]])} | (
                {"outcome": quote(name, outcomes[nth - 1])} if len(outcomes) >= nth else {}
            )
    return {}


def controller_evidence(controller, lines, logged):
    """What the controller did before it logged the response: the record it wrote, or why it rejected the request."""
    if logged["response"]["errorCode"]:
        what, wanted = "reason", REASON
    else:
        epoch = logged["response"]["brokerEpoch"]
        incarnation = re.escape(logged["request"]["incarnationId"])
        what, wanted = "record", re.compile(rf"RegisterBrokerRecord\(.*{incarnation}, brokerEpoch={epoch},")
    for line in reversed(lines):
        if REQUEST_LOG not in line and wanted.search(line):
            return {what: quote(controller, line)}
    return {}


def quotes(run_):
    """The further lines that the scenario wants, each the first of its kind."""
    found = []
    for node, pattern in run_.scenario.quotes:
        wanted = re.compile(pattern)
        lines = (
            quote(name, line.replace(f"{run_.folder}/", ""))
            for name in ([node] if node else run_.processes)
            for line in run_.processes[name].log.read_text(errors="replace").splitlines()
            if wanted.search(line)
        )
        if (line := next(lines, None)) is None:
            raise RecordingError(f"the log of {node or 'every node'} has no line with {pattern!r}")
        found.append(line)
    return found


def quote(node, line):
    return {"log": node, "line": line}


# ------------------------------------------------------------------------------------------------------------- main


def record(name, scenario, releases, folder, arguments):
    """Run one scenario in the folder and put its two files in place."""
    say(f"{name}: {scenario.about}")
    agent = (arguments.tls_agent or releases.tls_agent()) if scenario.tls else None
    ports_must_be_free(scenario, arguments.port)
    run_ = Run(scenario, releases, folder, arguments.port, agent)
    for process in run_.processes.values():
        process.format()
    packets = folder / "packets.pcap"
    with capturing(ports_of(run_), packets):
        run_.go()
    result = (arguments.into or bundled_folder(name)) / f"{name}.pcap"
    if scenario.tls:
        result, plain = result.with_suffix(".pcapng"), packets
        add_secrets(plain, run_.secrets, packets := folder / "packets.pcapng")
    log_data = {
        "capture": result.name,
        "about": scenario.about,
        "kafka": {name: process.version for name, process in run_.processes.items()},
        "controller_port": arguments.port,
        "ports": {name: process.port for name, process in run_.processes.items()},
        "cluster_id": run_.cluster_id,
        "registrations": facts(run_),
        "quotes": quotes(run_),
    }
    if scenario.frames:
        first, packets = packets, folder / "first.pcap"
        editcap = tool("editcap", WIRESHARK_TOOLS)
        run([editcap, "-F", "pcap", "-r", first, packets, f"1-{scenario.frames}"], "keeping the first frames")
    if (size := packets.stat().st_size) > (scenario.largest or LARGEST_CAPTURE):
        raise RecordingError(f"{name}: {size} bytes are too much for a test capture: shorten its steps")
    shutil.copyfile(packets, result)
    if not scenario.only_ports:
        result.with_name(f"{name}.log.json").write_text(json.dumps(log_data, indent=1, ensure_ascii=False) + "\n")
    if run_.dumped:
        result.with_name(f"{name}.dump.txt").write_text(run_.dumped)
    say(f"  {result.name}: {size} bytes, {len(log_data['registrations'])} registrations")


def bundled_folder(name):
    """The folder in captures that has the recording of a scenario, or None."""
    recordings = Path(__file__).resolve().parents[2].glob(f"captures/*/{name}.pcap*")
    return next((path.parent for path in recordings), None)


def ports_of(run_):
    """The ports that are captured."""
    scenario = run_.scenario
    ports = [] if scenario.only_ports else [run_.processes[name].port for name in run_.controllers()]
    for port in scenario.ports:
        ports += [port] if isinstance(port, int) else [run_.processes[port].port, run_.processes[port].port + 10_000]
    return ports


def check_the_machine(names, port, work):
    """Find out what is missing now rather than after minutes."""
    check_java()
    for name in names:
        scenario = SCENARIOS[name]
        has_sasl = any("SASL_" in str(value) for value in scenario.config.values())
        if has_sasl and is_old(scenario.kafka) and not os.environ.get("JAVA_17_HOME"):
            raise RecordingError(f"{name} uses SASL, for which Kafka {scenario.kafka} needs JDK 17: set JAVA_17_HOME")
    if any(SCENARIOS[name].tls or SCENARIOS[name].frames for name in names):
        tool("editcap", WIRESHARK_TOOLS)
    with capturing([port], work / "trial.pcap"):
        pass


def ports_must_be_free(scenario, controller_port):
    ports = [node.port for node in scenario.nodes.values() if node.port]
    for port in {controller_port, *ports, *(port + 10_000 for port in ports)}:
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError as error:
                remedy = "stop what listens there, or choose another with --port"
                raise RecordingError(f"port {port} is taken ({error.strerror}): {remedy}") from error


def arguments_of(argv):
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("scenarios", nargs="*", metavar="SCENARIO", help="what to record (default: everything)")
    add("--list", action="store_true", help="list the scenarios")
    add("--into", type=Path, metavar="DIR", help="folder for the results (default: replace the recordings in captures)")
    add("--port", type=int, default=9093, help="the controller's port (default: 9093)")
    add("--kafka-home", action="append", default=[], metavar="DIR",
        help="an unpacked Kafka, used instead of Maven for scenarios with its version; can be repeated")
    add("--tls-agent", type=Path, metavar="JAR", help="the jar of extract-tls-secrets, instead of a download with Maven")
    add("--keep", action="store_true", help="keep the folder with Kafka's configuration and logs, and print its path")
    arguments = parser.parse_args(argv)
    for name in arguments.scenarios:
        if name not in SCENARIOS:
            parser.error(f"no scenario {name}; see --list")
    if not arguments.into and not arguments.list:
        for name in arguments.scenarios or SCENARIOS:
            if not bundled_folder(name):
                parser.error(f"{name} has no recording yet; choose its folder with --into")
    return arguments


def main(argv=None):
    arguments = arguments_of(argv)
    if arguments.list:
        for name, scenario in SCENARIOS.items():
            print(f"{name:24} Kafka {scenario.kafka}: {scenario.about}")
        return
    names = arguments.scenarios or list(SCENARIOS)
    if arguments.into:
        arguments.into.mkdir(parents=True, exist_ok=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended by SIGTERM"))
    work = Path(tempfile.mkdtemp(prefix="kraft-recording-"))
    try:
        releases = Releases(arguments.kafka_home, work)
        check_the_machine(names, arguments.port, work)
        for name in names:
            (work / name).mkdir()
            record(name, SCENARIOS[name], releases, work / name, arguments)
    finally:
        if arguments.keep:
            say(f"configuration and logs are in {work}")
        else:
            shutil.rmtree(work, ignore_errors=True)


if __name__ == "__main__":
    try:
        main()
    except RecordingError as error:
        sys.exit(f"record.py: {error}")
    except KeyboardInterrupt:
        sys.exit("record.py: stopped; no file was changed by the scenario under way")
