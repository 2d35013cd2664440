"""Writes a capture in which clients talk to one broker."""

from dataclasses import dataclass
from ipaddress import IPv4Address
from typing import BinaryIO

from . import pcap, wire
from .records import START
from .tcp import Endpoint, Flag, Segment
from .tls import Tls, TlsEnd

BROKER = Endpoint(IPv4Address("10.0.0.1"), 9092)
CLIENT_NETWORK = IPv4Address("10.0.1.0")
# Segments are this large with segmentation offload.
SEGMENT_SIZE = 32_000


@dataclass
class Side:
    endpoint: Endpoint
    next_seq: int
    tls: TlsEnd | None = None


class Capture:
    def __init__(self, file: BinaryIO, tls: Tls | None = None, frame_gap: int = 100) -> None:
        """The gap between two frames is in microseconds."""
        self.file = file
        self.frame_gap = frame_gap
        self.tls = tls
        self.now = START * pcap.MICROSECONDS
        self.clients = 0
        pcap.write_header(file)

    def write(self, segment: Segment) -> None:
        self.now += self.frame_gap
        pcap.write_frame(self.file, pcap.Frame(self.now, segment.encode()))

    def connect(self, client_id: bytes) -> "Connection":
        """A new client connects, and asks for the metadata."""
        self.clients += 1
        client = Endpoint(CLIENT_NETWORK + self.clients, 40_000 + self.clients % 20_000)
        connection = Connection(self, client_id, client)
        connection.open()
        if self.tls:
            connection.start_tls(self.tls)
        metadata = wire.metadata_response(str(BROKER.address), BROKER.port)
        connection.call(wire.METADATA, wire.metadata_request(), metadata)
        return connection


class Connection:
    def __init__(self, capture: Capture, client_id: bytes, client: Endpoint) -> None:
        self.capture = capture
        self.client_id = client_id
        self.client = Side(client, next_seq=1000)
        self.broker = Side(BROKER, next_seq=5000)
        self.correlation_id = 0

    def open(self) -> None:
        self.send_segment(self.client, Flag.SYN)
        self.send_segment(self.broker, Flag.SYN | Flag.ACK)
        self.send_segment(self.client, Flag.ACK)

    def start_tls(self, tls: Tls) -> None:
        self.client.tls = TlsEnd(tls.client)
        self.broker.tls = TlsEnd(tls.server)
        flight = self.client.tls.continue_handshake(b"")
        while flight:
            self.send_bytes(self.client, flight)
            answer = self.broker.tls.continue_handshake(flight)
            self.send_bytes(self.broker, answer)
            flight = self.client.tls.continue_handshake(answer)

    def request(self, api: wire.Api, body: bytes) -> int:
        """Sends a request, and returns its correlation id."""
        self.correlation_id += 1
        self.send_message(self.client, wire.request(api, self.correlation_id, self.client_id, body))
        return self.correlation_id

    def call(self, api: wire.Api, request: bytes, response: bytes) -> None:
        self.send_message(self.broker, wire.response(self.request(api, request), response))

    def send_message(self, sender: Side, message: bytes) -> None:
        self.send_bytes(sender, sender.tls.encrypt(message) if sender.tls else message)

    def send_bytes(self, sender: Side, data: bytes) -> None:
        for start in range(0, len(data), SEGMENT_SIZE):
            if start > 0:
                # Without it, a large message would fill the window.
                self.send_segment(self.peer_of(sender), Flag.ACK)
            self.send_segment(sender, Flag.PUSH | Flag.ACK, data[start : start + SEGMENT_SIZE])

    def send_segment(self, sender: Side, flags: Flag, payload: bytes = b"") -> None:
        receiver = self.peer_of(sender)
        ack = receiver.next_seq if Flag.ACK in flags else 0
        self.capture.write(Segment(sender.endpoint, receiver.endpoint, sender.next_seq, ack, flags, payload))
        sender.next_seq += 1 if Flag.SYN in flags else len(payload)

    def peer_of(self, side: Side) -> Side:
        return self.broker if side is self.client else self.client
