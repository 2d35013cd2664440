//! Compresses records with the framing and the default level of Kafka's Java client.

use std::io::{self, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};

use crate::decode::Codec;
use crate::decode::compression::XERIAL_HEADER;

/// Compresses the records of a batch, or a set of old messages.
///
/// # Errors
/// If the library of the codec fails.
pub fn compress(codec: Codec, plain: &[u8]) -> io::Result<Vec<u8>> {
    match codec {
        Codec::Gzip => {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
            encoder.write_all(plain)?;
            encoder.finish()
        }
        Codec::Snappy => snappy(plain),
        Codec::Lz4 => lz4(plain, BlockMode::Independent),
        Codec::Zstd => zstd::bulk::compress(plain, zstd::DEFAULT_COMPRESSION_LEVEL),
    }
}

/// Writes blocks in the framing of snappy-java.
fn snappy(plain: &[u8]) -> io::Result<Vec<u8>> {
    const BLOCK_SIZE: usize = 32 << 10;

    let mut encoder = snap::raw::Encoder::new();
    let mut stream = XERIAL_HEADER.to_vec();
    for block in plain.chunks(BLOCK_SIZE) {
        let compressed = encoder.compress_vec(block)?;
        stream.extend((compressed.len() as u32).to_be_bytes());
        stream.extend(compressed);
    }
    Ok(stream)
}

/// Writes an lz4 frame. Kafka only reads independent blocks.
pub(crate) fn lz4(plain: &[u8], mode: BlockMode) -> io::Result<Vec<u8>> {
    let info = FrameInfo::new().block_size(BlockSize::Max64KB).block_mode(mode);
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    encoder.write_all(plain)?;
    // Otherwise, the header of a small frame gets the size of its content, which Kafka does not write.
    encoder.flush()?;
    Ok(encoder.finish()?)
}
