"""Kafka's codecs, with the settings that producers use by default."""

import gzip
from enum import IntEnum

import cramjam  # type: ignore[import-not-found]


class Codec(IntEnum):
    """The values are those in the attributes of a batch."""

    NONE = 0
    GZIP = 1
    SNAPPY = 2
    LZ4 = 3
    ZSTD = 4


def compress(codec: Codec, data: bytes) -> bytes:
    match codec:
        case Codec.NONE:
            return data
        case Codec.GZIP:
            return gzip.compress(data, compresslevel=6, mtime=0)
        case Codec.SNAPPY:
            return bytes(cramjam.snappy.compress_raw(data))
        case Codec.LZ4:
            # Kafka only accepts independent blocks.
            compressor = cramjam.lz4.Compressor(level=1, content_checksum=False, block_linked=False)
            compressor.compress(data)
            return bytes(compressor.finish())
        case Codec.ZSTD:
            return bytes(cramjam.zstd.compress(data, level=3))


def decompress_zstd(data: bytes) -> bytes:
    return bytes(cramjam.zstd.decompress(data))
