//! Creates compression bombs for each codec and framing: a few bytes that decompress to many zeros.

use std::io::Write;

use kraft_protocol::decode::Codec;

use super::batches::{batch_with_payload, record};

/// A codec together with the framing of its blocks in a payload.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Framing {
    /// One gzip member.
    Gzip,
    /// One snappy block without framing.
    SnappyRaw,
    /// Snappy blocks in the framing of snappy-java.
    SnappyJava,
    /// An LZ4 frame.
    Lz4,
    /// An LZ4 frame with the incorrect header checksum of old clients.
    OldLz4,
    /// One zstd frame, optionally after a skippable frame of any length.
    Zstd,
}

/// All framings.
pub const FRAMINGS: [Framing; 6] = [
    Framing::Gzip,
    Framing::SnappyRaw,
    Framing::SnappyJava,
    Framing::Lz4,
    Framing::OldLz4,
    Framing::Zstd,
];

/// The uncompressed size of a block in bytes, for the framings that have blocks.
pub const BLOCK_SIZE: usize = 64 << 10;
/// The maximum size of a zstd block.
pub const ZSTD_BLOCK: usize = 128 << 10;
/// A zstd frame header: magic, no checksum, a window of 8 MiB.
pub const ZSTD_HEADER: [u8; 6] = [0x28, 0xb5, 0x2f, 0xfd, 0, 0x68];
/// The header of the snappy-java framing.
pub const JAVA_HEADER: [u8; 16] = *b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";

impl Framing {
    /// The codec that this framing belongs to.
    pub fn codec(self) -> Codec {
        match self {
            Framing::Gzip => Codec::Gzip,
            Framing::SnappyRaw | Framing::SnappyJava => Codec::Snappy,
            Framing::Lz4 | Framing::OldLz4 => Codec::Lz4,
            Framing::Zstd => Codec::Zstd,
        }
    }

    /// The id of the codec in the attributes of a batch.
    pub fn codec_id(self) -> u8 {
        (1..=4)
            .find(|number| Codec::from_attributes(u16::from(*number)) == Some(self.codec()))
            .expect("codec ids are 1 to 4")
    }

    /// Compresses `count` zeros with a ratio of at most 255:1, so that the result does not look like a compression
    /// bomb.
    pub fn zeros(self, count: usize) -> Vec<u8> {
        match self {
            Framing::Gzip => gzip(&vec![0; count], flate2::Compression::none()),
            Framing::Zstd => [zstd_skippable_frame(count / 200), zstd_zeros(count)].concat(),
            _ => self.compress(&vec![0; count]),
        }
    }

    /// Compresses `plain`.
    pub fn compress(self, plain: &[u8]) -> Vec<u8> {
        match self {
            Framing::Gzip => gzip(plain, flate2::Compression::default()),
            Framing::SnappyRaw => snappy(plain),
            Framing::SnappyJava => {
                let mut framed = JAVA_HEADER.to_vec();
                for block in plain.chunks(BLOCK_SIZE).map(snappy) {
                    framed.extend((block.len() as u32).to_be_bytes());
                    framed.extend(block);
                }
                framed
            }
            Framing::Lz4 => lz4(plain, 4),
            Framing::OldLz4 => lz4(plain, 0),
            Framing::Zstd => zstd::encode_all(plain, 1).expect("writing to a Vec should not fail"),
        }
    }
}

/// Compresses `plain` into one gzip member.
pub fn gzip(plain: &[u8], level: flate2::Compression) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), level);
    encoder.write_all(plain).expect("writing to a Vec should not fail");
    encoder.finish().expect("writing to a Vec should not fail")
}

fn snappy(plain: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new()
        .compress_vec(plain)
        .expect("the input should fit into a snappy block")
}

/// An LZ4 frame of independent blocks. The header checksum covers the header from offset `covered_from` on.
fn lz4(plain: &[u8], covered_from: usize) -> Vec<u8> {
    let mut frame = vec![4, 0x22, 0x4d, 0x18, 0x60, 0x40];
    frame.push((twox_hash::XxHash32::oneshot(0, &frame[covered_from..]) >> 8) as u8);
    for block in plain.chunks(BLOCK_SIZE) {
        let block = lz4_flex::block::compress(block);
        frame.extend((block.len() as u32).to_le_bytes());
        frame.extend(block);
    }
    frame.extend([0; 4]);
    frame
}

/// A zstd frame that decompresses to `zeros` zeros. Each run-length block takes four bytes.
pub fn zstd_zeros(zeros: usize) -> Vec<u8> {
    let mut frame = ZSTD_HEADER.to_vec();
    let full = zeros / ZSTD_BLOCK;
    let rest = zeros % ZSTD_BLOCK;
    for size in std::iter::repeat_n(ZSTD_BLOCK, full).chain([rest]) {
        frame.extend(&((size as u32) << 3 | 2).to_le_bytes()[..3]);
        frame.push(0);
    }
    // An empty block is the last one.
    frame.extend([1, 0, 0]);
    frame
}

/// An invalid zstd frame. Its only block has `count` sequences of 128 KiB each, though that is the limit for the whole
/// block. `count` is from 128 to 32,000.
pub fn zstd_overlong_block(count: u16) -> Vec<u8> {
    let run_length_literals = (u32::from(count) << 4 | 0b1101).to_le_bytes();
    // All sequences have the same codes: one literal, the previous offset, and the longest kind of match.
    let codes = [0x54, 1, 0, 52];
    let block = [
        &run_length_literals[..3],
        b"x",
        &(0x8000 + count).to_be_bytes(),
        &codes,
        &[0xff; 2].repeat(count.into()),
        &[1],
    ]
    .concat();
    let last_compressed_block = ((block.len() as u32) << 3 | 5).to_le_bytes();
    [&ZSTD_HEADER[..], &last_compressed_block[..3], &block].concat()
}

/// The start of a gzip member with `count` empty deflate blocks of ten bits each, which use the fixed Huffman codes.
pub fn gzip_empty_blocks(count: usize) -> Vec<u8> {
    const HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
    const FOUR_BLOCKS: [u8; 5] = [0x02, 0x08, 0x20, 0x80, 0];
    [&HEADER[..], &FOUR_BLOCKS.repeat(count / 4)].concat()
}

/// A zstd skippable frame with `len` bytes of content.
pub fn zstd_skippable_frame(len: usize) -> Vec<u8> {
    [
        &0x184d_2a50_u32.to_le_bytes()[..],
        &(len as u32).to_le_bytes(),
        &vec![0; len],
    ]
    .concat()
}

/// A batch of `count` log lines in zstd, which compress better than 50:1. Its header declares `declared` records.
pub fn log_batch(base_offset: i64, count: i32, declared: i32) -> Vec<u8> {
    const LINE: &[u8] =
        br#"{"level":"INFO","service":"checkout","host":"web-1","logger":"com.example.shop.CartController",
        "message":"request completed","path":"/api/v1/cart","status":200}"#;
    let plain: Vec<u8> = (0..count).flat_map(|delta| record(delta, LINE)).collect();
    let compressed = Framing::Zstd.compress(&plain);
    assert!(plain.len() > 50 * compressed.len());
    batch_with_payload(base_offset, 4, declared, &compressed)
}
