"""The same Avro orders in each framing, and a registry with many schemas."""

import io
import json
import uuid
import zlib
from collections.abc import Callable
from dataclasses import replace

import fastavro  # type: ignore[import-not-found]

from . import SCHEMAS
from .records import AVRO_PREFIX, AVRO_SCHEMA, Record, distinct_records

SCHEMA_UUID = uuid.UUID("b7b4a7f0-9c96-4e4a-a687-fb5de9ef0c63")
SCHEMA_TEXT = (SCHEMAS / "1.avsc").read_text()
CANONICAL_FORM = fastavro.schema.to_parsing_canonical_form(AVRO_SCHEMA)
FINGERPRINT = bytes.fromhex(fastavro.schema.fingerprint(CANONICAL_FORM, "CRC-64-AVRO"))
SCHEMA_ID = (1).to_bytes(8, "big")
REGISTRY_SIZE = 10_000


def as_container(datum: bytes) -> bytes:
    out = io.BytesIO()
    order = fastavro.schemaless_reader(io.BytesIO(datum), AVRO_SCHEMA)
    fastavro.writer(out, AVRO_SCHEMA, [order], sync_marker=SCHEMA_UUID.bytes)
    return out.getvalue()


# For each framing: how it changes a bare datum, and its header, if it has one.
FRAMINGS: dict[str, tuple[Callable[[bytes], bytes], tuple[bytes, bytes] | None]] = {
    "confluent-header": (bytes, (b"__value_schema_id", b"\1" + SCHEMA_UUID.bytes)),
    "apicurio-header": (bytes, (b"apicurio.value.contentId", SCHEMA_ID)),
    "apicurio-prefix": (lambda datum: b"\0" + SCHEMA_ID + datum, None),
    "glue": (lambda datum: b"\3\0" + SCHEMA_UUID.bytes + datum, None),
    "glue-zlib": (lambda datum: b"\3\5" + SCHEMA_UUID.bytes + zlib.compress(datum), None),
    "single-object": (lambda datum: b"\xc3\1" + FINGERPRINT + datum, None),
    "container": (as_container, None),
}


def framed_records(framing: str, seed: int) -> list[Record]:
    frame, header = FRAMINGS[framing]
    records = distinct_records("avro", seed)
    return [replace(record, value=frame(record.value.removeprefix(AVRO_PREFIX)), header=header) for record in records]


def records_with_many_ids(kind: str, seed: int) -> list[Record]:
    """Each distinct record has a schema of its own in `registry_list`."""
    first_id = 1 if kind == "avro" else 2
    return [
        replace(record, value=b"\0" + (first_id + 2 * number).to_bytes(4, "big") + record.value[len(AVRO_PREFIX) :])
        for number, record in enumerate(distinct_records(kind, seed))
    ]


def registry_list() -> str:
    """The response to GET /schemas. Odd ids are Avro, and even ones Protobuf. Each schema has its own namespace."""
    avro = json.loads(SCHEMA_TEXT)
    protobuf = (SCHEMAS / "2.proto").read_text()

    def entry(number: int) -> dict[str, object]:
        common: dict[str, object] = {"subject": f"topic-{number}-value", "version": 1, "id": number}
        if number % 2:
            return common | {"schema": json.dumps(avro | {"namespace": f"shop{number}"})}
        return common | {"schemaType": "PROTOBUF", "schema": f"{protobuf}package shop{number};"}

    return json.dumps([entry(number) for number in range(1, REGISTRY_SIZE + 1)])
