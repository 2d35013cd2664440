"""Record batches, and the log of a partition that consists of them."""

from collections.abc import Sequence

import google_crc32c  # type: ignore[import-not-found]

from .compression import Codec, compress
from .records import START, Record
from .wire import int8, int16, int32, int64, sized, struct

RECORDS_PER_MILLISECOND = 20


def varint(number: int) -> bytes:
    """The zigzag encoding of a number that is not negative."""
    return unsigned_varint(number << 1)


def unsigned_varint(rest: int) -> bytes:
    out = bytearray()
    while rest > 0x7F:
        out.append(rest & 0x7F | 0x80)
        rest >>= 7
    out.append(rest)
    return bytes(out)


def varint_sized(data: bytes) -> bytes:
    return varint(len(data)) + data


def encode_record(index: int, record: Record) -> bytes:
    headers = [(b"trace", record.trace_id), *([record.header] if record.header else [])]
    fields = struct(
        attributes=int8(0),
        timestamp_delta=varint(index // RECORDS_PER_MILLISECOND),
        offset_delta=varint(index),
        key=varint_sized(record.key),
        value=varint_sized(record.value),
        headers=varint(len(headers)) + b"".join(varint_sized(name) + varint_sized(value) for name, value in headers),
    )
    return varint_sized(fields)


def encode_batch(records: Sequence[Record], codec: Codec) -> bytes:
    """All of a batch that follows its base offset."""
    encoded = compress(codec, b"".join(encode_record(index, record) for index, record in enumerate(records)))
    return encode_records(encoded, len(records), codec, duration=(len(records) - 1) // RECORDS_PER_MILLISECOND)


def encode_records(records: bytes, count: int, attributes: int, duration: int) -> bytes:
    """The same for records that are already encoded, and that span `duration` milliseconds."""
    checked = struct(
        attributes=int16(attributes),
        last_offset_delta=int32(count - 1),
        base_timestamp=int64(START * 1000),
        max_timestamp=int64(START * 1000 + duration),
        producer_id=int64(-1),
        producer_epoch=int16(-1),
        base_sequence=int32(-1),
        count=int32(count),
        records=records,
    )
    crc: int = google_crc32c.value(checked)
    return sized(struct(leader_epoch=int32(0), magic=int8(2), crc=crc.to_bytes(4, "big"), checked=checked))


class Log:
    """An endless log that repeats some records. Offsets and counts have to be multiples of the batch size."""

    def __init__(self, records: Sequence[Record], codec: Codec, batch_size: int) -> None:
        self.batch_size = batch_size
        starts = range(0, len(records), batch_size)
        self.batches = [encode_batch(records[start : start + batch_size], codec) for start in starts]

    def batch_at(self, offset: int) -> bytes:
        return self.batches[offset // self.batch_size % len(self.batches)]

    def produced(self, offset: int) -> bytes:
        """The batch as its producer sends it, before it has an offset."""
        return int64(0) + self.batch_at(offset)

    def read(self, first: int, count: int) -> bytes:
        offsets = range(first, first + count, self.batch_size)
        return b"".join(int64(offset) + self.batch_at(offset) for offset in offsets)
