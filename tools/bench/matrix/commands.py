"""The commands of which rows consist. A command only looks for its program and its input if its row is run."""

import json
import re
import shlex
import struct
import subprocess
import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from . import SCHEMAS
from .builds import Build
from .loads import Loads, key_log_of
from .process import Invocation
from .system import count_frames, installed
from .wireshark import Wireshark

# The exit statuses of kraftshark that describe the capture, not a failure.
HAS_PROBLEMS = 1
IS_INCOMPLETE = 3
INCOMPLETE_LINE = re.compile(rb'_hidden":true|"body":null|"truncated":true|"severity":"(error|warning)"')


@dataclass(frozen=True)
class Context:
    load: Path
    loads: Loads
    build: Build
    wireshark: Wireshark
    # A command may create this file or folder.
    out: Path
    kafka_jars: Path | None
    # It is closed at the end of the row.
    cleanup: ExitStack

    def expand(self, arguments: str) -> list[str]:
        """Splits the arguments like a shell, and fills in {load}, {keys}, {schemas}, {registry} and {out}."""
        paths = {"load": self.load, "keys": key_log_of(self.load), "schemas": SCHEMAS, "out": self.out}
        if "{registry}" in arguments:
            paths["registry"] = self.loads.path("registry")
        return [word.format_map(paths) for word in shlex.split(arguments)]


Command = Callable[[Context], Invocation]


def kraftshark(arguments: str = "") -> Command:
    def prepare(context: Context) -> Invocation:
        words = [str(context.build.kraftshark()), *context.expand(arguments), str(context.load)]
        statuses = (0, HAS_PROBLEMS, IS_INCOMPLETE) if "--check" in words else (0, IS_INCOMPLETE)
        return Invocation(words, good_statuses=statuses)

    return prepare


def encode(arguments: str = "") -> Command:
    """Encodes the lines that `messages` prints for the load, except those that lack a part of their message."""

    def prepare(context: Context) -> Invocation:
        program = str(context.build.kraftshark())
        lines = Path(context.cleanup.enter_context(tempfile.TemporaryDirectory())) / "lines.jsonl"
        words = [program, "messages", str(context.load)]
        with (
            lines.open("wb") as file,
            subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as messages,
        ):
            file.writelines(line for line in messages.stdout or [] if not INCOMPLETE_LINE.search(line))
        return Invocation([program, "encode", *context.expand(arguments), str(lines)])

    return prepare


def explain(arguments: str) -> Command:
    return lambda context: Invocation([str(context.build.kraftshark()), "explain", *context.expand(arguments)])


def library(arguments: str) -> Command:
    """benches/program/library.rs."""
    return lambda context: Invocation([str(context.build.library()), *context.expand(arguments)])


def tool(command_line: str) -> Command:
    def prepare(context: Context) -> Invocation:
        program, *arguments = context.expand(command_line)
        return Invocation([installed(program), *arguments])

    return prepare


def wireshark_program(context: Context, program: str, has_plugin: bool) -> list[str]:
    plugin = context.build.plugin() if has_plugin else None
    return [*context.wireshark.prefix(plugin), installed(program)]


def tshark(arguments: str = "", has_plugin: bool = True) -> Command:
    def prepare(context: Context) -> Invocation:
        program = wireshark_program(context, "tshark", has_plugin)
        return Invocation([*program, "-n", "-r", str(context.load), *context.expand(arguments)])

    return prepare


def built_in(arguments: str = "") -> Command:
    """tshark with Wireshark's own Kafka dissector."""
    return tshark(arguments, has_plugin=False)


def sharkd(shows_last_frame: bool, has_plugin: bool = True) -> Command:
    """Loads the capture as the GUI does, and optionally builds the tree of its last frame."""

    def request(number: int, method: str, **parameters: object) -> str:
        return json.dumps({"jsonrpc": "2.0", "id": number, "method": method, "params": parameters}) + "\n"

    def prepare(context: Context) -> Invocation:
        requests = request(1, "load", file=str(context.load))
        if shows_last_frame:
            requests += request(2, "frame", frame=count_frames(context.load), proto=True)
        return Invocation([*wireshark_program(context, "sharkd", has_plugin), "-"], stdin=requests.encode())

    return prepare


def on_rows(command: Command, as_udp: bool = False) -> Command:
    """Runs a command on the file that `records -w` makes of the load, or on as many UDP packets of the same sizes."""

    def prepare(context: Context) -> Invocation:
        folder = Path(context.cleanup.enter_context(tempfile.TemporaryDirectory()))
        path = folder / "rows.pcapng"
        words = [str(context.build.kraftshark()), "records", str(context.load), "-w", str(path)]
        subprocess.run(words, capture_output=True, check=True)
        if as_udp:
            rows, path = path, folder / "udp.pcap"
            write_as_udp(rows, path)
        # tshark may run as another user.
        folder.chmod(0o755)
        path.chmod(0o644)
        return command(replace(context, load=path))

    return prepare


def write_as_udp(rows: Path, out: Path) -> None:
    """Writes a packet to a port without a dissector for each frame of a little-endian pcapng file."""
    packet_block = 6
    with rows.open("rb") as source, out.open("wb") as file:
        file.write(struct.pack("<IHH8xII", 0xA1B2C3D4, 2, 4, 1 << 18, 1))
        while head := source.read(8):
            kind, block_size = struct.unpack("<II", head)
            body = source.read(block_size - len(head))
            if kind == packet_block:
                [size] = struct.unpack_from("<I", body, 12)
                ip = struct.pack(">BxH4xBB2x8B", 0x45, size - 14, 64, 17, 192, 0, 2, 1, 192, 0, 2, 2)
                headers = bytes(12) + b"\x08\x00" + ip + struct.pack(">HHH2x", 50_000, 50_001, size - 34)
                file.write(struct.pack("<8xII", size, size) + headers.ljust(size, b"x"))


def on_load(name: str, command: Command) -> Command:
    """Runs a command on another load than that of its row."""
    return lambda context: command(replace(context, load=context.loads.path(name)))
