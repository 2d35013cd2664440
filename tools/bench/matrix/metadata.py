"""A KRaft metadata log and a snapshot, in the record versions of Kafka 4.3. Kafka's own tools can load both."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import batched, count, islice
from random import Random
from typing import BinaryIO

from .batches import encode_records, unsigned_varint, varint, varint_sized
from .wire import int8, int16, int32, int64, struct

METADATA_VERSION = 30
BROKERS = 30
REPLICAS = 3
PARTITIONS_PER_TOPIC = 50
# The topics of the log, whose other records are those of restarts and of an idle cluster.
LOGGED_TOPICS = 400
IDLE_RECORDS = 2000
CONTROL_BATCH = 1 << 5
SNAPSHOT_HEADER = 3
SNAPSHOT_FOOTER = 4
NULL_KEY = b"\1"
NO_TAGS = b"\0"
NO_OP = bytes([1, 20, 0]) + NO_TAGS


def compact_string(text: str) -> bytes:
    return unsigned_varint(len(text) + 1) + text.encode()


def compact_array(elements: Sequence[bytes]) -> bytes:
    return unsigned_varint(len(elements) + 1) + b"".join(elements)


def broker_list(ids: Sequence[int]) -> bytes:
    return compact_array([int32(broker) for broker in ids])


def tagged(*fields: bytes) -> bytes:
    """Tagged fields with the tags 0, 1 and so on."""
    sized = (unsigned_varint(tag) + unsigned_varint(len(field)) + field for tag, field in enumerate(fields))
    return unsigned_varint(len(fields)) + b"".join(sized)


def metadata_record(kind: int, version: int, tags: bytes = NO_TAGS, **fields: bytes) -> bytes:
    return bytes([1, kind, version]) + struct(**fields) + tags


@dataclass(frozen=True)
class Partition:
    topic_id: bytes
    index: int
    replicas: list[int]

    def change(self, isr: list[int]) -> bytes:
        """A PartitionChangeRecord that makes the first of the ISR the leader."""
        changes = tagged(broker_list(isr), int32(isr[0]))
        return metadata_record(5, 2, changes, index=int32(self.index), topic_id=self.topic_id)


class Cluster:
    def __init__(self) -> None:
        self.random = Random(1)
        self.directories = [[self.random.randbytes(16) for _ in range(2)] for _ in range(BROKERS)]
        self.partitions: list[Partition] = []

    def start(self) -> list[bytes]:
        level = metadata_record(12, 0, name=compact_string("metadata.version"), level=int16(METADATA_VERSION))
        return [level, *(self.registration(broker) for broker in range(BROKERS))]

    def registration(self, broker: int) -> bytes:
        host = compact_string(f"broker-{broker}.example.org")
        listener = struct(name=compact_string("INTERNAL"), host=host, port=int16(9092), protocol=int16(0), tags=NO_TAGS)
        feature = struct(name=compact_string("metadata.version"), min=int16(7), max=int16(33), tags=NO_TAGS)
        return metadata_record(
            0,
            3,
            tagged(compact_array(self.directories[broker])),
            broker=int32(broker),
            is_migrating=int8(0),
            incarnation=self.random.randbytes(16),
            epoch=int64(broker + 1),
            listeners=compact_array([listener]),
            features=compact_array([feature]),
            rack=compact_string(f"rack-{broker % 3}"),
            is_fenced=int8(0),
            is_shutting_down=int8(0),
        )

    def new_topic(self, partitions: int = PARTITIONS_PER_TOPIC) -> Iterator[bytes]:
        topic_id = self.random.randbytes(16)
        yield metadata_record(2, 0, name=compact_string(f"orders.events.{len(self.partitions)}"), id=topic_id)
        for index in range(partitions):
            replicas = self.random.sample(range(BROKERS), REPLICAS)
            self.partitions.append(Partition(topic_id, index, replicas))
            yield metadata_record(
                3,
                2,
                index=int32(index),
                topic_id=topic_id,
                replicas=broker_list(replicas),
                isr=broker_list(replicas),
                removing=broker_list([]),
                adding=broker_list([]),
                leader=int32(replicas[0]),
                leader_epoch=int32(0),
                partition_epoch=int32(0),
                directories=compact_array([self.random.choice(self.directories[broker]) for broker in replicas]),
            )

    def history(self) -> Iterator[Sequence[bytes]]:
        """Endless batches: one broker after another leaves each ISR at once, and rejoins them in small steps."""
        yield self.start()
        for _ in range(LOGGED_TOPICS):
            yield list(self.new_topic())
        for restart in count():
            broker = restart % BROKERS
            own = [partition for partition in self.partitions if broker in partition.replicas]
            yield [partition.change([other for other in partition.replicas if other != broker]) for partition in own]
            yield from batched((partition.change(partition.replicas) for partition in own), 10, strict=False)
            yield from [[NO_OP]] * IDLE_RECORDS


def batch(offset: int, values: Sequence[bytes], key: bytes = NULL_KEY, attributes: int = 0) -> bytes:
    """The key has its length before it."""

    def record(index: int, value: bytes) -> bytes:
        start = struct(attributes=int8(0), timestamp_delta=varint(0), offset_delta=varint(index))
        return varint_sized(struct(start=start, key=key, value=varint_sized(value), headers=varint(0)))

    records = b"".join(record(index, value) for index, value in enumerate(values))
    return int64(offset) + encode_records(records, len(values), attributes, duration=0)


def control_batch(offset: int, kind: int, fields: bytes) -> bytes:
    return batch(offset, [int16(0) + fields + NO_TAGS], varint_sized(int16(0) + int16(kind)), CONTROL_BATCH)


def write_log(file: BinaryIO, records: int) -> None:
    offset = 0
    for values in Cluster().history():
        fitting = list(islice(values, records - offset))
        if not fitting:
            return
        file.write(batch(offset, fitting))
        offset += len(fitting)


def write_snapshot(file: BinaryIO, partitions: int) -> None:
    cluster = Cluster()
    start = cluster.start()
    file.write(control_batch(0, SNAPSHOT_HEADER, int64(0)) + batch(1, start))
    offset = 1 + len(start)
    for done in range(0, partitions, PARTITIONS_PER_TOPIC):
        values = list(cluster.new_topic(min(PARTITIONS_PER_TOPIC, partitions - done)))
        file.write(batch(offset, values))
        offset += len(values)
    file.write(control_batch(offset, SNAPSHOT_FOOTER, b""))
