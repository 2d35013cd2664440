"""Healthy captures of production size. Each function takes the number of the things that it has many of."""

from typing import BinaryIO

from . import wire
from .batches import Log
from .capture import BROKER, SEGMENT_SIZE, Capture, Connection
from .compression import Codec
from .records import Record
from .wire import NO_ERROR, array, int16, int32, int64, sized, string, struct

OFFSET_COMMIT = wire.Api(key=8, version=2)
JOIN_GROUP = wire.Api(key=11, version=1)
HEARTBEAT = wire.Api(key=12, version=0)
SYNC_GROUP = wire.Api(key=14, version=0)

PARTITIONS_PER_TOPIC = 1000
SMALL_RECORD = Record(key=b"k", value=b"v" * 20, trace_id=b"t")
ONE_RECORD = Log([SMALL_RECORD], Codec.NONE, batch_size=1)
SMALL_RECORDS = Log([SMALL_RECORD] * 1000, Codec.NONE, batch_size=1000)


def small_records(size: int) -> tuple[int, bytes]:
    """The number and the batches of small records that have about this many bytes."""
    count = max(1, size // len(SMALL_RECORDS.produced(0))) * SMALL_RECORDS.batch_size
    return count, SMALL_RECORDS.read(0, count)


def fetch(consumer: Connection, offset: int, count: int, batches: bytes, topic: wire.Topic = wire.ORDERS) -> None:
    consumer.call(wire.FETCH, wire.fetch_request(offset, topic), wire.fetch_response(offset + count, batches, topic))


def partitions(file: BinaryIO, count: int) -> None:
    """One Metadata response lists all partitions, with three replicas. Each topic has a producer and a consumer."""
    size = min(count, PARTITIONS_PER_TOPIC)
    topics = [wire.Topic(b"topic-%d" % number, size) for number in range(count // size)]
    capture = Capture(file, frame_gap=1)
    names = [topic.name for topic in topics]
    metadata = wire.metadata_response(str(BROKER.address), BROKER.port, names, size, replicas=3)
    capture.connect(b"admin").call(wire.METADATA, wire.metadata_request(), metadata)
    for topic in topics:
        request = wire.produce_request(ONE_RECORD.produced(0), topic)
        capture.connect(topic.name + b"-writer").call(wire.PRODUCE, request, wire.produce_response(0, topic))
        fetch(capture.connect(topic.name + b"-reader"), 0, 1, ONE_RECORD.read(0, 1), topic)


def groups(file: BinaryIO, count: int) -> None:
    """Each group has one member with its own connection, which joins, fetches and commits."""
    capture = Capture(file, frame_gap=1)
    for number in range(count):
        name = b"group-%d" % number
        consume_in_group(capture.connect(name), name)


def consume_in_group(consumer: Connection, name: bytes) -> None:
    member = string(name + b"-member")
    subscription = sized(struct(version=int16(0), topics=array([string(wire.TOPIC)]), user_data=sized(b"")))
    assigned = array([string(wire.TOPIC) + array([int32(0)])])
    assignment = sized(struct(version=int16(0), topics=assigned, user_data=sized(b"")))
    sender = struct(group=string(name), generation=int32(1), member=member)

    timeouts = struct(session=int32(45_000), rebalance=int32(300_000))
    protocols = string(b"consumer") + array([string(b"range") + subscription])
    members = array([member + subscription])
    joined = struct(generation=int32(1), protocol=string(b"range"), leader=member, member=member, members=members)
    consumer.call(JOIN_GROUP, string(name) + timeouts + string(b"") + protocols, NO_ERROR + joined)
    consumer.call(SYNC_GROUP, sender + array([member + assignment]), NO_ERROR + assignment)
    fetch(consumer, 0, 1, ONE_RECORD.read(0, 1))
    offsets = wire.ORDERS.in_partitions(offset=int64(1), metadata=string(b""))
    commit = struct(sender=sender, retention=int64(-1), topics=offsets)
    consumer.call(OFFSET_COMMIT, commit, wire.ORDERS.in_partitions(error=NO_ERROR))
    consumer.call(HEARTBEAT, sender, NO_ERROR)


def in_transit(file: BinaryIO, megabytes: int) -> None:
    """Each consumer gets a response of 1 MB, and their segments take turns."""
    capture = Capture(file, frame_gap=1)
    consumers = [capture.connect(b"reader-%d" % number) for number in range(megabytes)]
    body = wire.fetch_response(*small_records(1_000_000))
    responses = [wire.response(consumer.request(wire.FETCH, wire.fetch_request(0)), body) for consumer in consumers]
    for start in range(0, len(responses[0]), SEGMENT_SIZE):
        for consumer, response in zip(consumers, responses, strict=True):
            consumer.send_bytes(consumer.broker, response[start : start + SEGMENT_SIZE])


def large_fetch(file: BinaryIO, size: int) -> None:
    fetch(Capture(file).connect(b"reader"), 0, *small_records(size))


def load_test(file: BinaryIO, batches: int) -> None:
    """Each batch has 1 MB of padding, which zstd compresses about 1,000 to 1. It is produced, and then fetched."""
    log = Log([Record(key=b"k", value=b"x" * 5000, trace_id=b"t")] * 200, Codec.ZSTD, batch_size=200)
    capture = Capture(file)
    producer, consumer = capture.connect(b"writer"), capture.connect(b"reader")
    for offset in range(0, batches * log.batch_size, log.batch_size):
        producer.call(wire.PRODUCE, wire.produce_request(log.produced(offset)), wire.produce_response(offset))
        fetch(consumer, offset, log.batch_size, log.read(offset, log.batch_size))
