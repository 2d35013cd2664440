"""The content of crafted records: the same orders as JSON, Avro and Protobuf, and values that are none of these."""

import functools
import io
import json
from collections.abc import Callable
from dataclasses import dataclass
from random import Random
from typing import TypedDict

import fastavro  # type: ignore[import-not-found]

from . import SCHEMAS
from .protobuf_order import OrderMessage

# The time at which each crafted capture begins, in seconds since 1970.
START = 1_790_000_000
# A load repeats this many different records.
DISTINCT = 5000

# Schema Registry's prefix is a zero and the schema id. For Protobuf, the index of the message follows.
AVRO_PREFIX = b"\0\0\0\0\1"
PROTOBUF_PREFIX = b"\0\0\0\0\2\0"
JSON_PREFIX = b"\0\0\0\0\3"
AVRO_SCHEMA = fastavro.parse_schema(json.loads((SCHEMAS / "1.avsc").read_text()))

NAMES = ["Ann", "Bob", "Chen", "Dana", "Emil", "Farid", "Gita", "Hugo"]
# One city is not ASCII, so that a fast path for ASCII cannot hide a slow one.
CITIES = ["Leeds", "Lyon", "Porto", "Austin", "Osaka", "Perth", "Turin", "Köln"]
WORDS = "leave at the door please call before noon fragile second floor ring twice no plastic thanks".split()


class Customer(TypedDict):
    name: str
    email: str
    city: str


class Item(TypedDict):
    sku: str
    quantity: int
    price: float


class Order(TypedDict):
    id: int
    created: int
    status: str
    customer: Customer
    items: list[Item]
    note: str | None
    gift: bool


@dataclass(frozen=True)
class Record:
    key: bytes
    value: bytes
    trace_id: bytes
    # The name and the value of a second header.
    header: tuple[bytes, bytes] | None = None


def random_customer(random: Random) -> Customer:
    name = random.choice(NAMES)
    return Customer(name=name, email=f"{name.lower()}{random.randrange(9999)}@example.org", city=random.choice(CITIES))


def random_item(random: Random) -> Item:
    cents = random.randrange(100, 9999)
    return Item(sku=f"sku-{random.randrange(10**6)}", quantity=random.randint(1, 9), price=cents / 100)


def random_order(random: Random) -> Order:
    return Order(
        id=random.randrange(10**9),
        created=START * 1000 + random.randrange(10**9),
        status=random.choice(["NEW", "PAID", "SENT"]),
        customer=random_customer(random),
        items=[random_item(random) for _ in range(random.randint(1, 5))],
        note=random.choice([None, " ".join(random.choices(WORDS, k=8))]),
        gift=random.random() < 0.1,
    )


def as_json(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode()


def as_avro(order: Order) -> bytes:
    out = io.BytesIO()
    fastavro.schemaless_writer(out, AVRO_SCHEMA, order)
    return out.getvalue()


def as_protobuf(order: Order) -> bytes:
    return bytes(OrderMessage(**order).SerializeToString())


VALUE_KINDS: dict[str, Callable[[Random], bytes]] = {
    "json": lambda random: as_json(random_order(random)),
    "json-schema": lambda random: JSON_PREFIX + as_json(random_order(random)),
    "avro": lambda random: AVRO_PREFIX + as_avro(random_order(random)),
    "protobuf": lambda random: PROTOBUF_PREFIX + as_protobuf(random_order(random)),
    "binary": lambda random: random.randbytes(300),
    "tiny": lambda random: b"%d" % random.randrange(10**9),
}


def make_record(number: int, value: bytes, random: Random) -> Record:
    return Record(key=b"order-%d" % number, value=value, trace_id=b"%016x" % random.getrandbits(64))


@functools.cache
def distinct_records(kind: str, seed: int) -> list[Record]:
    random = Random(seed)
    return [make_record(number, VALUE_KINDS[kind](random), random) for number in range(DISTINCT)]


def large_record(orders: int, seed: int) -> Record:
    """A record whose value is one JSON document with many orders."""
    random = Random(seed)
    return make_record(0, as_json({"orders": [random_order(random) for _ in range(orders)]}), random)
