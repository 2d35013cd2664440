"""Kafka's messages for one topic, in versions that the built-in dissector of Wireshark 4.0 decodes."""

from collections.abc import Sequence
from dataclasses import dataclass
from struct import pack, unpack_from


@dataclass(frozen=True)
class Api:
    key: int
    version: int


PRODUCE = Api(key=0, version=7)
FETCH = Api(key=1, version=11)
LIST_OFFSETS = Api(key=2, version=1)
METADATA = Api(key=3, version=1)
API_VERSIONS = Api(key=18, version=3)

TOPIC = b"orders"
BROKER_ID = 1
MAX_FETCH_BYTES = 50 << 20


def int8(number: int) -> bytes:
    return pack(">b", number)


def int16(number: int) -> bytes:
    return pack(">h", number)


def int32(number: int) -> bytes:
    return pack(">i", number)


def int64(number: int) -> bytes:
    return pack(">q", number)


def string(text: bytes) -> bytes:
    return int16(len(text)) + text


def sized(data: bytes) -> bytes:
    return int32(len(data)) + data


def array(elements: Sequence[bytes]) -> bytes:
    return int32(len(elements)) + b"".join(elements)


def struct(**fields: bytes) -> bytes:
    """Joins encoded fields. Their names are only for the reader."""
    return b"".join(fields.values())


NO_ERROR = int16(0)
NULL_STRING = int16(-1)
NULL_ARRAY = int32(-1)


@dataclass(frozen=True)
class Topic:
    name: bytes
    partitions: int

    def in_partitions(self, **fields: bytes) -> bytes:
        """A list of topics that only has this one, with the same fields in each partition."""
        rest = struct(**fields)
        partitions = array([int32(index) + rest for index in range(self.partitions)])
        return array([struct(name=string(self.name), partitions=partitions)])


ORDERS = Topic(TOPIC, partitions=1)


def request(api: Api, correlation_id: int, client_id: bytes, body: bytes) -> bytes:
    return sized(int16(api.key) + int16(api.version) + int32(correlation_id) + string(client_id) + body)


def response(correlation_id: int, body: bytes) -> bytes:
    return sized(int32(correlation_id) + body)


def metadata_request() -> bytes:
    return struct(topics=NULL_ARRAY)


def metadata_response(
    host: str, port: int, topics: Sequence[bytes] = (TOPIC,), partitions: int = 1, replicas: int = 1
) -> bytes:
    node = int32(BROKER_ID)
    broker = struct(id=node, host=string(host.encode()), port=int32(port), rack=NULL_STRING)
    nodes = array([int32(BROKER_ID + number) for number in range(replicas)])
    state = struct(leader=node, replicas=nodes, isr=nodes)
    states = array([struct(error=NO_ERROR, index=int32(index), state=state) for index in range(partitions)])
    described = [struct(error=NO_ERROR, name=string(name), is_internal=int8(0), partitions=states) for name in topics]
    return struct(brokers=array([broker]), controller=node, topics=array(described))


def produce_request(batch: bytes, topic: Topic = ORDERS) -> bytes:
    topics = topic.in_partitions(records=sized(batch))
    return struct(transactional_id=NULL_STRING, acks=int16(-1), timeout_ms=int32(30_000), topics=topics)


def produce_response(base_offset: int, topic: Topic = ORDERS) -> bytes:
    topics = topic.in_partitions(
        error=NO_ERROR, base_offset=int64(base_offset), append_time=int64(-1), log_start=int64(0)
    )
    return struct(topics=topics, throttle_time_ms=int32(0))


def fetch_request(offset: int, topic: Topic = ORDERS) -> bytes:
    return struct(
        replica_id=int32(-1),
        max_wait_ms=int32(500),
        min_bytes=int32(1),
        max_bytes=int32(MAX_FETCH_BYTES),
        isolation_level=int8(0),
        session_id=int32(0),
        session_epoch=int32(-1),
        topics=topic.in_partitions(
            leader_epoch=int32(-1), offset=int64(offset), log_start=int64(-1), max_bytes=int32(MAX_FETCH_BYTES)
        ),
        forgotten_topics=array([]),
        rack=string(b""),
    )


def fetch_offset(request: bytes) -> int:
    """The offset in a Fetch request. It follows the partition and its leader epoch."""
    partition = ORDERS.in_partitions()
    offset: int = unpack_from(">q", request, request.index(partition) + len(partition) + 4)[0]
    return offset


def fetch_response(high_watermark: int, batches: bytes, topic: Topic = ORDERS) -> bytes:
    topics = topic.in_partitions(
        error=NO_ERROR,
        high_watermark=int64(high_watermark),
        last_stable_offset=int64(high_watermark),
        log_start=int64(0),
        aborted_transactions=NULL_ARRAY,
        preferred_replica=int32(-1),
        records=sized(batches),
    )
    return struct(throttle_time_ms=int32(0), error=NO_ERROR, session_id=int32(0), topics=topics)


def api_versions_response() -> bytes:
    """This version is flexible: an array begins with its length plus one, and a struct ends with tagged fields."""
    no_tags = int8(0)
    # librdkafka only uses record batches and zstd if the broker also has the matching Produce and ListOffsets.
    apis = [PRODUCE, FETCH, LIST_OFFSETS, METADATA, API_VERSIONS]
    ranges = [struct(key=int16(api.key), oldest=int16(0), newest=int16(api.version), tags=no_tags) for api in apis]
    return struct(error=NO_ERROR, apis=int8(len(apis) + 1) + b"".join(ranges), throttle_time_ms=int32(0), tags=no_tags)
