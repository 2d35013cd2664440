"""What a producer sent and what its topic contains, found without kraftshark."""

import json
import struct
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from pathlib import Path

import dpkt  # type: ignore[import-not-found]

from . import TrialError
from .cluster import Cluster
from .plan import Plan

CLIENT_PORT = 9092
PRODUCE_KEY = b"\0\0"

# Of a record batch: baseOffset, batchLength and lastOffsetDelta. batchLength does not count the first 12 bytes.
BATCH_HEADER = struct.Struct(">qi11xi")


@dataclass
class Stream:
    """The bytes that a client has sent on one connection."""

    first_sequence: int
    segments: list[tuple[int, bytes]] = field(default_factory=list)

    def add(self, sequence: int, payload: bytes) -> None:
        self.segments.append(((sequence - self.first_sequence) % 2**32, payload))

    def reassemble(self) -> bytes:
        data = bytearray()
        for position, payload in sorted(self.segments):
            if position > len(data):
                raise TrialError("the client's capture lacks a TCP segment")
            data += payload[len(data) - position :]
        return bytes(data)


def client_streams(capture: Path) -> list[Stream]:
    streams = []
    latest: dict[tuple[int, bytes], Stream] = {}
    with capture.open("rb") as file:
        for _, frame in dpkt.pcap.Reader(file):
            packet = dpkt.ethernet.Ethernet(frame).data
            segment = packet.data
            if segment.dport != CLIENT_PORT:
                continue
            connection = segment.sport, packet.dst
            if segment.flags & dpkt.tcp.TH_SYN:
                latest[connection] = Stream(segment.seq + 1)
                streams.append(latest[connection])
            elif segment.data:
                latest[connection].add(segment.seq, segment.data)
    return streams


def produce_requests(stream: bytes) -> list[bytes]:
    """The Produce requests in a stream, with their sizes."""
    requests = []
    start = 0
    while start < len(stream):
        end = start + 4 + int.from_bytes(stream[start : start + 4])
        if end > len(stream):
            # The connection was closed within this request, so no broker could read it.
            break
        if stream[start + 4 : start + 6] == PRODUCE_KEY:
            requests.append(stream[start:end])
        start = end
    return requests


def attempts_by_id(capture: Path, cluster: Cluster) -> Counter[int]:
    """How many Produce requests in a client's capture contain each record."""
    file = cluster.folder / "requests.bin"
    with file.open("wb") as requests:
        for stream in client_streams(capture):
            requests.writelines(produce_requests(stream.reassemble()))
    return Counter(json.loads(value)["id"] for value in cluster.operate("decode", str(file)))


def places_by_id(topic: str, cluster: Cluster) -> dict[int, list[str]]:
    """Where a consumer finds each record, as PARTITION@OFFSET."""
    places = defaultdict(list)
    for line in cluster.operate("consume", topic):
        partition, offset, value = line.split("\t")
        places[json.loads(value)["id"]].append(f"{partition}@{offset}")
    return dict(places)


def log_end_offset(segment: Path) -> int:
    log = segment.read_bytes()
    position = end_offset = 0
    while position < len(log):
        base_offset, length, last_offset_delta = BATCH_HEADER.unpack_from(log, position)
        end_offset = base_offset + last_offset_delta + 1
        position += 12 + length
    return end_offset


def records_on_disk(plan: Plan, cluster: Cluster) -> int:
    """The number of records in the brokers' logs. Raises a TrialError if the replicas of a partition differ."""
    count = 0
    for partition, replicas in enumerate(plan.replicas):
        name = Path(f"{plan.topic}-{partition}", f"{0:020}.log")
        segments = [cluster.brokers[broker].data / name for broker in replicas]
        if len({segment.read_bytes() for segment in segments}) > 1:
            raise TrialError(f"the replicas of {name.parent} differ")
        count += log_end_offset(segments[0])
    return count


def find_truth(plan: Plan, capture: Path, cluster: Cluster) -> dict[str, object]:
    """The counts and ids for truth.json. All replicas have to be in sync."""
    attempts = attempts_by_id(capture, cluster)
    places = places_by_id(plan.topic, cluster)
    stored = sum(map(len, places.values()))
    if stored != records_on_disk(plan, cluster):
        raise TrialError(f"the consumer has not read all of {plan.topic}")
    if not attempts:
        raise TrialError(f"nothing was sent to {plan.topic}")
    if any(len(copies) > attempts[record_id] for record_id, copies in places.items()):
        raise TrialError(f"{plan.topic} has records that are not in the client's capture")
    lost = sorted(attempts.keys() - places.keys())
    duplicated = {record_id: copies for record_id, copies in sorted(places.items()) if len(copies) > 1}
    return {
        "sent": len(attempts),
        "attempts": attempts.total(),
        "stored": stored,
        "lost": len(lost),
        "duplicated": len(duplicated),
        "extra_copies": stored - len(places),
        "lost_ids": lost,
        "duplicated_ids": duplicated,
    }
