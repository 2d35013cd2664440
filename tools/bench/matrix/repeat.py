"""Makes a recording as long as needed."""

import itertools
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from typing import BinaryIO

from . import pcap, tcp
from .tcp import SEQUENCE_NUMBERS, Endpoint, Flag, Segment

# This is above the ports of the brokers, and below those that Linux has chosen for the clients.
FIRST_NEW_PORT = 20_000


def connection_of(segment: Segment) -> frozenset[Endpoint]:
    return frozenset((segment.source, segment.destination))


def stream_lengths(segments: list[Segment]) -> Counter[tuple[Endpoint, Endpoint]]:
    """The bytes that each source has sent to each destination."""
    starts: dict[tuple[Endpoint, Endpoint], int] = {}
    lengths: Counter[tuple[Endpoint, Endpoint]] = Counter()
    for segment in segments:
        if segment.payload:
            stream = segment.source, segment.destination
            start = starts.setdefault(stream, segment.seq)
            end = (segment.seq + len(segment.payload) - start) % SEQUENCE_NUMBERS
            # A retransmission can end before the start.
            if end < SEQUENCE_NUMBERS // 2:
                lengths[stream] = max(lengths[stream], end)
    return lengths


class Repeater:
    """A connection that is open throughout continues in the next copy. The others get new client ports in each copy,
    so new connections are as frequent as in the recording."""

    def __init__(self, recording: bytes) -> None:
        self.frames = list(pcap.read_frames(recording))
        self.segments = [tcp.decode(frame.data) for frame in self.frames]
        segments = [segment for segment in self.segments if segment]
        self.lengths = stream_lengths(segments)
        self.short_lived = {connection_of(it) for it in segments if it.flags & (Flag.SYN | Flag.FIN | Flag.RST)}
        self.new_ports: dict[tuple[int, Endpoint], int] = {}

    def endless_frames(self) -> Iterator[pcap.Frame]:
        yield from self.frames
        duration = self.frames[-1].microseconds - self.frames[0].microseconds + 1
        for copy in itertools.count(1):
            for frame, segment in zip(self.frames, self.segments, strict=True):
                data = self.in_copy(copy, segment).encode() if segment else frame.data
                yield pcap.Frame(frame.microseconds + copy * duration, data)

    def in_copy(self, copy: int, segment: Segment) -> Segment:
        if connection_of(segment) not in self.short_lived:
            seq = segment.seq + copy * self.lengths[segment.source, segment.destination]
            ack = segment.ack + copy * self.lengths[segment.destination, segment.source]
            return replace(segment, seq=seq, ack=ack)
        is_from_client = segment.source.port > segment.destination.port
        if is_from_client:
            return replace(segment, source=self.with_new_port(copy, segment.source))
        return replace(segment, destination=self.with_new_port(copy, segment.destination))

    def with_new_port(self, copy: int, client: Endpoint) -> Endpoint:
        port = self.new_ports.setdefault((copy, client), FIRST_NEW_PORT + len(self.new_ports))
        return Endpoint(client.address, port)


def write_repeated(file: BinaryIO, recording: bytes, copies: float) -> None:
    """Writes copies of a pcap file, each after the other. The last one may be a part."""
    repeater = Repeater(recording)
    pcap.write_header(file)
    for frame in itertools.islice(repeater.endless_frames(), max(1, round(copies * len(repeater.frames)))):
        pcap.write_frame(file, frame)
