"""Decodes values with Python's libraries: python -m matrix.python_peer DECODER VALUES COUNT

The time of this program counts for the peer, so each decoder imports only what it needs."""

import io
import itertools
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

from . import SCHEMAS

# The lengths of Schema Registry's prefixes.
AVRO_PREFIX = 5
PROTOBUF_PREFIX = 6


def read_values(path: Path) -> Iterator[bytes]:
    with path.open("rb") as file:
        while size := file.read(4):
            yield file.read(int.from_bytes(size, "big"))


def avro_to_json(values: Iterable[bytes], out: io.BufferedWriter) -> None:
    import fastavro  # type: ignore[import-not-found]
    import orjson  # type: ignore[import-not-found]

    schema = fastavro.parse_schema(orjson.loads((SCHEMAS / "1.avsc").read_bytes()))
    for value in values:
        order = fastavro.schemaless_reader(io.BytesIO(value[AVRO_PREFIX:]), schema)
        out.write(orjson.dumps(order, option=orjson.OPT_APPEND_NEWLINE))


def protobuf_to_json(values: Iterable[bytes], out: io.BufferedWriter) -> None:
    from google.protobuf import json_format  # type: ignore[import-untyped]

    from .protobuf_order import OrderMessage

    for value in values:
        order = OrderMessage.FromString(value[PROTOBUF_PREFIX:])
        out.write(json_format.MessageToJson(order, indent=None).encode() + b"\n")


def parse_protobuf(values: Iterable[bytes], _: io.BufferedWriter) -> None:
    from .protobuf_order import OrderMessage

    for value in values:
        OrderMessage.FromString(value[PROTOBUF_PREFIX:])


DECODERS = {"avro-to-json": avro_to_json, "protobuf-to-json": protobuf_to_json, "parse-protobuf": parse_protobuf}


def main() -> None:
    decoder, path, count = sys.argv[1:]
    values = itertools.islice(itertools.cycle(read_values(Path(path))), int(count))
    # sys.stdout would be slower if PYTHONUNBUFFERED is set.
    with open(sys.stdout.fileno(), "wb", closefd=False) as out:
        DECODERS[decoder](values, out)


if __name__ == "__main__":
    main()
