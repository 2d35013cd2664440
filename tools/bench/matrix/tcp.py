"""TCP segments over IPv4 and Ethernet. Checksums are zero, as in a capture with checksum offload."""

from dataclasses import dataclass
from enum import IntFlag
from ipaddress import IPv4Address
from struct import Struct

# Destination, source, and the type of IPv4.
ETHERNET_HEADER = bytes.fromhex("020000000001 020000000002 0800")
# Version and header length, type of service, length, id, flags, time to live, protocol, checksum, source, destination.
IP_HEADER = Struct(">BBHHHBBH4s4s")
# Source port, destination port, sequence number, acknowledgment, header length, flags, window, checksum, urgent.
TCP_HEADER = Struct(">HHIIBBHHH")
DONT_FRAGMENT = 0x4000
PROTOCOL_TCP = 6
SEQUENCE_NUMBERS = 2**32


class Flag(IntFlag):
    FIN = 1
    SYN = 2
    RST = 4
    PUSH = 8
    ACK = 16


@dataclass(frozen=True)
class Endpoint:
    address: IPv4Address
    port: int


@dataclass(frozen=True)
class Segment:
    source: Endpoint
    destination: Endpoint
    seq: int
    ack: int
    flags: Flag
    payload: bytes
    window: int = 65_535
    options: bytes = b""

    def encode(self) -> bytes:
        header_length = TCP_HEADER.size + len(self.options)
        length = IP_HEADER.size + header_length + len(self.payload)
        addresses = self.source.address.packed, self.destination.address.packed
        ip = IP_HEADER.pack(0x45, 0, length, 0, DONT_FRAGMENT, 64, PROTOCOL_TCP, 0, *addresses)
        ports = self.source.port, self.destination.port
        numbers = self.seq % SEQUENCE_NUMBERS, self.ack % SEQUENCE_NUMBERS
        tcp = TCP_HEADER.pack(*ports, *numbers, header_length // 4 << 4, self.flags, self.window, 0, 0)
        return ETHERNET_HEADER + ip + tcp + self.options + self.payload


def decode(frame: bytes) -> Segment | None:
    """Returns None for anything but TCP over IPv4 without IP options."""
    if frame[12:15] != b"\x08\x00\x45":
        return None
    _, _, length, _, _, _, protocol, _, source, destination = IP_HEADER.unpack_from(frame, len(ETHERNET_HEADER))
    if protocol != PROTOCOL_TCP:
        return None
    tcp = frame[len(ETHERNET_HEADER) + IP_HEADER.size : len(ETHERNET_HEADER) + length]
    source_port, destination_port, seq, ack, words, flags, window, _, _ = TCP_HEADER.unpack_from(tcp)
    header_length = 4 * (words >> 4)
    return Segment(
        source=Endpoint(IPv4Address(source), source_port),
        destination=Endpoint(IPv4Address(destination), destination_port),
        seq=seq,
        ack=ack,
        flags=Flag(flags),
        payload=tcp[header_length:],
        window=window,
        options=tcp[TCP_HEADER.size : header_length],
    )
