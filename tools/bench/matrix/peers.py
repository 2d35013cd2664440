"""The peers that need more than a command line. Each handles as many records as the load of its row has."""

import sys
import tempfile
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


def kafka_tool(context: Context, class_name: str) -> list[str]:
    """The command that runs a class. Its package depends on the version of Kafka."""
    if context.kafka_jars is None:
        raise Missing("it needs --kafka")
    for jar in sorted(context.kafka_jars.glob("kafka*.jar")):
        with zipfile.ZipFile(jar) as archive:
            for name in archive.namelist():
                if name.endswith(f"/{class_name}.class"):
                    main = name.removesuffix(".class").replace("/", ".")
                    return [installed("java"), "-cp", str(context.kafka_jars / "*"), main]
    raise Missing(f"no jar in {context.kafka_jars} has {class_name}")


def kafka_dump_log(context: Context) -> Invocation:
    program = kafka_tool(context, "DumpLogSegments")
    return Invocation([*program, "--print-data-log", "--files", str(context.loads.path(LOG_SEGMENT))])


def in_metadata_folder(context: Context, name: str) -> str:
    """A copy of the load with a path that Kafka's tools accept."""
    folder = Path(context.cleanup.enter_context(tempfile.TemporaryDirectory())) / "__cluster_metadata-0"
    folder.mkdir()
    return str(context.load.copy(folder / name))


def kafka_dump_metadata(context: Context) -> Invocation:
    program = kafka_tool(context, "DumpLogSegments")
    return Invocation([*program, "--cluster-metadata-decoder", "--files", in_metadata_folder(context, LOG_SEGMENT)])


def kafka_metadata_shell(context: Context) -> Invocation:
    """It only loads the snapshot, and may exit before it has finished that."""
    program = kafka_tool(context, "MetadataShell")
    snapshot = in_metadata_folder(context, "00000000000005000000-0000000007.checkpoint")
    return Invocation([*program, "--snapshot", snapshot, "ls", "/image"])


def split(context: Context) -> Invocation:
    """Writes a file for each of a few records."""
    script = 'mkdir "$2" && exec split --suffix-length=5 --number="$3" "$1" "$2/"'
    return Invocation(["sh", "-c", script, "sh", *context.expand("{load} {out}"), str(context.loads.record_count(FEW))])
