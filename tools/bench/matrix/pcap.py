"""The pcap format, for Ethernet and with microseconds."""

from collections.abc import Iterator
from dataclasses import dataclass
from struct import Struct
from typing import BinaryIO

MAGIC = 0xA1B2C3D4
ETHERNET = 1
SNAP_LENGTH = 262_144
# Magic, major and minor version, time zone, accuracy, snap length, link type.
FILE_HEADER = Struct("<IHHiIII")
# Seconds, microseconds, captured bytes, sent bytes.
FRAME_HEADER = Struct("<IIII")
MICROSECONDS = 1_000_000


@dataclass(frozen=True)
class Frame:
    microseconds: int
    data: bytes


def write_header(file: BinaryIO) -> None:
    file.write(FILE_HEADER.pack(MAGIC, 2, 4, 0, 0, SNAP_LENGTH, ETHERNET))


def write_frame(file: BinaryIO, frame: Frame) -> None:
    seconds, fraction = divmod(frame.microseconds, MICROSECONDS)
    file.write(FRAME_HEADER.pack(seconds, fraction, len(frame.data), len(frame.data)))
    file.write(frame.data)


def read_frames(capture: bytes) -> Iterator[Frame]:
    magic, *_, link_type = FILE_HEADER.unpack_from(capture)
    if magic != MAGIC or link_type != ETHERNET:
        raise ValueError("the recording is not a little-endian pcap file of Ethernet")
    at = FILE_HEADER.size
    while at < len(capture):
        seconds, fraction, length, _ = FRAME_HEADER.unpack_from(capture, at)
        at += FRAME_HEADER.size
        yield Frame(seconds * MICROSECONDS + fraction, capture[at : at + length])
        at += length
