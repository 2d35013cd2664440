"""The inputs of the benchmark. Each is made on first use, and kept."""

import hashlib
import lzma
import math
import shutil
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO

from . import PACKAGE, ROOT, large, metadata, wire
from .batches import Log
from .capture import BROKER, Capture
from .compression import Codec, compress, decompress_zstd
from .framings import FRAMINGS, framed_records, records_with_many_ids, registry_list
from .records import DISTINCT, VALUE_KINDS, Record, distinct_records, large_record
from .repeat import write_repeated
from .system import count_frames, output_of
from .tls import Tls

# Numbers of records at scale 1.
MANY = 400_000
FEW = 4_000
BATCH_SIZE = 100
# kafka-dump-log takes the first offset from the name of the file.
LOG_SEGMENT = "00000000000000000000.log"
# A load is made again if it is older than one of these modules.
GENERATORS = (
    "batches capture compression framings large loads metadata pcap protobuf_order records repeat tcp tls wire".split()
)


@dataclass(frozen=True)
class Loads:
    work: Path
    seed: int = 1
    scale: float = 1
    # The files of the user, by the name of the load that they replace.
    replaced: dict[str, Path] = field(default_factory=dict)

    def folder(self) -> Path:
        name = f"seed-{self.seed}-scale-{self.scale:g}"
        if self.replaced:
            # Other loads may be derived from these files.
            files = sorted((load, str(path), path.stat().st_mtime) for load, path in self.replaced.items())
            name += "-" + hashlib.sha256(repr(files).encode()).hexdigest()[:8]
        return self.work / name

    def path(self, name: str) -> Path:
        if name in self.replaced:
            return self.replaced[name]
        path = self.folder() / name
        last_change = max((PACKAGE / f"{module}.py").stat().st_mtime for module in GENERATORS)
        if not path.exists() or path.stat().st_mtime < last_change:
            if sys.stderr.isatty():
                print(f"Making {path}", file=sys.stderr)
            path.parent.mkdir(parents=True, exist_ok=True)
            # An interrupted run must not leave half a load.
            unfinished = path.with_name(f"{name}.unfinished")
            LOADS[name](self, unfinished)
            unfinished.rename(path)
        return path

    def scaled(self, count: int, multiple_of: int = 1) -> int:
        return max(1, round(count * self.scale / multiple_of)) * multiple_of

    def record_count(self, count: int) -> int:
        """The scaled number of records, such that each half of them fills whole batches."""
        return self.scaled(count, multiple_of=2 * BATCH_SIZE)

    def log(self, kind: str, codec: Codec = Codec.NONE, batch_size: int = BATCH_SIZE) -> Log:
        return Log(distinct_records(kind, self.seed), codec, batch_size)


Writer = Callable[[Loads, Path], None]


def key_log_of(capture: Path) -> Path:
    """NAME.keys belongs to a capture with TLS, whatever its extension is."""
    return capture.with_suffix(".keys")


def write_shop(path: Path, log: Log, count: int, tls: Tls | None = None) -> None:
    """A producer writes half of the records, and a consumer reads them."""
    with path.open("wb") as file:
        capture = Capture(file, tls)
        producer = capture.connect(b"shop")
        consumer = capture.connect(b"billing")
        for offset in range(0, count // 2, log.batch_size):
            producer.call(wire.PRODUCE, wire.produce_request(log.produced(offset)), wire.produce_response(offset))
            fetched = wire.fetch_response(offset + log.batch_size, log.read(offset, log.batch_size))
            consumer.call(wire.FETCH, wire.fetch_request(offset), fetched)


def shop(kind: str, codec: Codec = Codec.NONE, count: int = MANY, batch_size: int = BATCH_SIZE) -> Writer:
    def write(loads: Loads, path: Path) -> None:
        write_shop(path, loads.log(kind, codec, batch_size), loads.record_count(count))

    return write


def shop_with(records: Callable[[str, int], list[Record]], name: str) -> Writer:
    def write(loads: Loads, path: Path) -> None:
        write_shop(path, Log(records(name, loads.seed), Codec.NONE, BATCH_SIZE), loads.record_count(MANY))

    return write


def registry(_: Loads, path: Path) -> None:
    path.write_text(registry_list())


def large_value(loads: Loads, path: Path) -> None:
    record = large_record(orders=loads.scaled(2000), seed=loads.seed)
    write_shop(path, Log([record], Codec.NONE, batch_size=1), count=2)


def encrypted(loads: Loads, path: Path) -> None:
    write_shop(path, loads.log("json"), loads.record_count(MANY), Tls(key_log_of(path)))


def encrypted_with_drops(loads: Loads, path: Path) -> None:
    """Lacks every 1000th packet, but at least one, and no more than the 512 that editcap can drop."""
    complete = loads.path("tls")
    frames = count_frames(complete)
    step = max(min(1000, frames), math.ceil(frames / 512))
    output_of("editcap", complete, path, *(str(frame) for frame in range(step // 2 + 1, frames + 1, step)))
    shutil.copyfile(key_log_of(complete), key_log_of(path))


def wide_metadata(loads: Loads, path: Path) -> None:
    topics = [b"topic-%d" % number for number in range(1000)]
    response = wire.metadata_response(str(BROKER.address), BROKER.port, topics, partitions=12)
    with path.open("wb") as file:
        admin = Capture(file).connect(b"admin")
        for _ in range(loads.scaled(40)):
            admin.call(wire.METADATA, wire.metadata_request(), response)


def huge_fetch(loads: Loads, path: Path) -> None:
    count = loads.record_count(15_000)
    response = wire.fetch_response(count, loads.log("json").read(0, count))
    with path.open("wb") as file:
        Capture(file).connect(b"billing").call(wire.FETCH, wire.fetch_request(0), response)


def bare_request(loads: Loads, path: Path) -> None:
    log = loads.log("json", batch_size=min(DISTINCT, loads.scaled(DISTINCT)))
    path.write_bytes(wire.request(wire.PRODUCE, 1, b"shop", wire.produce_request(log.produced(0))))


def log_segment(loads: Loads, path: Path) -> None:
    path.write_bytes(loads.log("json").read(0, loads.record_count(MANY)))


def bare_values(kind: str) -> Writer:
    """The distinct values, each after its size."""

    def write(loads: Loads, path: Path) -> None:
        path.write_bytes(b"".join(wire.sized(record.value) for record in distinct_records(kind, loads.seed)))

    return write


def recording(name: str, copies: int) -> Writer:
    def write(loads: Loads, path: Path) -> None:
        decompress = lzma.decompress if name.endswith(".xz") else decompress_zstd
        with path.open("wb") as file:
            write_repeated(file, decompress((ROOT / name).read_bytes()), copies * loads.scale)

    return write


def merged_faults(_: Loads, path: Path) -> None:
    """Recordings of many different faults. Its size does not depend on the scale."""
    folder = ROOT / "captures/faults"
    patterns = ["clients-*.pcap", "problem-*.pcap", "report-*.pcap", "symptom-*.pcap"]
    output_of("mergecap", "-w", path, *sorted(file for pattern in patterns for file in folder.glob(pattern)))


def compressed(name: str, codec: Codec) -> Writer:
    def write(loads: Loads, path: Path) -> None:
        path.write_bytes(compress(codec, loads.path(name).read_bytes()))

    return write


def with_count(write_capture: Callable[[BinaryIO, int], None], count: int) -> Writer:
    def write(loads: Loads, path: Path) -> None:
        with path.open("wb") as file:
            write_capture(file, loads.scaled(count))

    return write


# The loads of production size. Each has a twin with a tenth of its count.
LARGE = {
    "partitions": (large.partitions, 1_000_000),
    "groups": (large.groups, 100_000),
    "transit": (large.in_transit, 1000),
    "large-fetch": (large.large_fetch, 50_000_000),
    "load-test": (large.load_test, 2000),
}

# Kafka's own files. A record of these counts as a message.
METADATA = {
    "metadata-log": (metadata.write_log, 1_000_000),
    "metadata-log-tenth": (metadata.write_log, 100_000),
    "snapshot": (metadata.write_snapshot, 100_000),
    "large-snapshot": (metadata.write_snapshot, 1_000_000),
}

# The loads with JSON values in compressed batches.
COMPRESSED = {codec.name.lower(): codec for codec in Codec if codec != Codec.NONE}

LOADS: dict[str, Writer] = {
    "broker": recording("captures/faults/crowd.pcap.zst", copies=9),
    "broker.gz": compressed("broker", Codec.GZIP),
    "broker.zst": compressed("broker", Codec.ZSTD),
    "faults": merged_faults,
    "crowd": recording("benches/captures/crowd.pcap.xz", copies=1),
    "burst": recording("benches/captures/burst.pcap.xz", copies=1),
    "small": shop("json", count=200, batch_size=10),
    **{kind: shop(kind) for kind in VALUE_KINDS},
    **{f"few-{kind}": shop(kind, count=FEW) for kind in ["json", "avro", "protobuf", "binary"]},
    **{name: shop("json", codec) for name, codec in COMPRESSED.items()},
    **{name: shop_with(framed_records, name) for name in FRAMINGS},
    **{f"{kind}-ids": shop_with(records_with_many_ids, kind) for kind in ["avro", "protobuf"]},
    "gzip-singles": shop("json", Codec.GZIP, count=40_000, batch_size=1),
    "zstd-singles": shop("json", Codec.ZSTD, count=40_000, batch_size=1),
    "large-value": large_value,
    "tls": encrypted,
    "tls-dropped": encrypted_with_drops,
    "wide": wide_metadata,
    "huge": huge_fetch,
    **{name: with_count(write, count) for name, (write, count) in LARGE.items()},
    **{f"{name}-tenth": with_count(write, count // 10) for name, (write, count) in LARGE.items()},
    # These are not captures.
    "request": bare_request,
    "registry": registry,
    "avro-values": bare_values("avro"),
    "protobuf-values": bare_values("protobuf"),
    LOG_SEGMENT: log_segment,
    **{name: with_count(write, count) for name, (write, count) in METADATA.items()},
}
