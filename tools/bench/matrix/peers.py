"""The peers that need more than a command line. Each handles as many records as the load of its row has."""

import sys
import zipfile
from pathlib import Path

from . import stub_broker
from .commands import Command, Context
from .compression import Codec
from .loads import FEW, LOG_SEGMENT, MANY
from .process import Invocation
from .system import Missing, installed


def kcat(kind: str, codec: Codec = Codec.NONE) -> Command:
    """kcat cannot read a capture, so it consumes the same batches from a stub, whose time does not count."""

    def prepare(context: Context) -> Invocation:
        program = installed("kcat")
        server = stub_broker.serving(context.loads.log(kind, codec), context.loads.record_count(MANY))
        address = context.cleanup.enter_context(server)
        # Like kraftshark, it verifies the checksums. With a shorter queue, it would pause between fetches.
        settings = "-X check.crcs=true -X queued.min.messages=1000000"
        return Invocation([program, *f"-C -b {address} -t orders -p 0 -o 0 -e -q -J {settings}".split()])

    return prepare


def python(decoder: str, values: str) -> Command:
    """A decoder of `python_peer`. It gets a load of bare values, so it has less to do than kraftshark."""

    def prepare(context: Context) -> Invocation:
        arguments = [decoder, str(context.loads.path(values)), str(context.loads.record_count(MANY))]
        return Invocation([sys.executable, "-m", "matrix.python_peer", *arguments])

    return prepare


def dump_log_class(jars: Path) -> str:
    """Its package depends on the version of Kafka."""
    for jar in sorted(jars.glob("kafka*.jar")):
        with zipfile.ZipFile(jar) as archive:
            for name in archive.namelist():
                if name.endswith("/DumpLogSegments.class"):
                    return name.removesuffix(".class").replace("/", ".")
    raise Missing(f"no jar in {jars} has DumpLogSegments")


def kafka_dump_log(context: Context) -> Invocation:
    if context.kafka_jars is None:
        raise Missing("it needs --kafka")
    program = [installed("java"), "-cp", str(context.kafka_jars / "*"), dump_log_class(context.kafka_jars)]
    return Invocation([*program, "--print-data-log", "--files", str(context.loads.path(LOG_SEGMENT))])


def split(context: Context) -> Invocation:
    """Writes a file for each of a few records."""
    script = 'mkdir "$2" && exec split --suffix-length=5 --number="$3" "$1" "$2/"'
    return Invocation(["sh", "-c", script, "sh", *context.expand("{load} {out}"), str(context.loads.record_count(FEW))])
