//! Decompresses an LZ4 frame as Kafka's `Lz4BlockInputStream` does.

use lz4_flex::block::DecompressError as Lz4Error;
use twox_hash::XxHash32;

use super::output::{BoundedOutput, DecompressOutcome, u32_le};

pub(super) fn xxh32(bytes: &[u8]) -> u32 {
    XxHash32::oneshot(0, bytes)
}

/// The parts of an lz4 frame header that are needed to decompress the blocks.
struct Lz4Header {
    /// Whether a block may refer to the output of earlier blocks.
    are_blocks_linked: bool,
    has_block_checksums: bool,
    has_content_checksum: bool,
    max_block_size: usize,
    /// The size of the header itself.
    len: usize,
}

fn parse_lz4_header(input: &[u8], is_legacy: bool) -> Result<Lz4Header, DecompressOutcome> {
    const MAGIC: u32 = 0x184D_2204;
    const RESERVED_IN_DESCRIPTOR: u8 = 0b1000_1111;
    // The bits of the FLG byte. Kafka knows no dictionaries, so their bit counts as reserved.
    const RESERVED: u8 = 0b11;
    const CONTENT_CHECKSUM: u8 = 1 << 2;
    const CONTENT_SIZE: u8 = 1 << 3;
    const BLOCK_CHECKSUMS: u8 = 1 << 4;
    const INDEPENDENT_BLOCKS: u8 = 1 << 5;

    if u32_le(input, 0)? != MAGIC {
        return Err(DecompressOutcome::Corrupt);
    }
    let Some(&[flags, block_descriptor]) = input.get(4..6) else {
        return Err(DecompressOutcome::Corrupt);
    };
    let version = flags >> 6;
    let size_code = block_descriptor >> 4;
    let has_reserved_bit = flags & RESERVED != 0 || block_descriptor & RESERVED_IN_DESCRIPTOR != 0;
    if version != 1 || has_reserved_bit || size_code < 4 {
        return Err(DecompressOutcome::Corrupt);
    }

    let checksum_at = if flags & CONTENT_SIZE != 0 { 14 } else { 6 };
    let &checksum = input.get(checksum_at).ok_or(DecompressOutcome::Corrupt)?;
    if !is_legacy && checksum != (xxh32(&input[4..checksum_at]) >> 8) as u8 {
        return Err(DecompressOutcome::Corrupt);
    }

    Ok(Lz4Header {
        are_blocks_linked: flags & INDEPENDENT_BLOCKS == 0,
        has_block_checksums: flags & BLOCK_CHECKSUMS != 0,
        has_content_checksum: flags & CONTENT_CHECKSUM != 0,
        max_block_size: 1 << (8 + 2 * size_code),
        len: checksum_at + 1,
    })
}

/// Whether `input` is an LZ4 frame whose blocks may refer to each other. Kafka's `Lz4BlockInputStream` rejects those.
pub(crate) fn has_linked_lz4_blocks(input: &[u8]) -> bool {
    parse_lz4_header(input, true).is_ok_and(|header| header.are_blocks_linked)
}

pub(super) fn decompress_lz4(
    input: &[u8],
    is_legacy: bool,
    output: &mut BoundedOutput,
) -> Result<(), DecompressOutcome> {
    const UNCOMPRESSED_BIT: u32 = 1 << 31;

    let header = parse_lz4_header(input, is_legacy)?;
    let mut at = header.len;
    loop {
        let block_header = u32_le(input, at)?;
        let length = (block_header & !UNCOMPRESSED_BIT) as usize;
        let is_end_mark = length == 0;
        if is_end_mark {
            break;
        }
        if length > header.max_block_size {
            return Err(DecompressOutcome::Corrupt);
        }
        let block = input[at + 4..].get(..length).ok_or(DecompressOutcome::Corrupt)?;

        let mut end = at + 4 + length;
        if header.has_block_checksums {
            if u32_le(input, end)? != xxh32(block) {
                return Err(DecompressOutcome::Corrupt);
            }
            end += 4;
        }

        let len_before = output.bytes.len();
        if block_header & UNCOMPRESSED_BIT != 0 {
            output.push(block)?;
        } else {
            decompress_lz4_block(block, &header, output)?;
        }
        // Kafka's `ChunkedBytesStream` takes a read without any bytes for the end.
        if output.bytes.len() == len_before {
            return Ok(());
        }
        at = end;
    }

    // Kafka reads the content checksum, but does not verify it.
    if header.has_content_checksum {
        u32_le(input, at + 4)?;
    }
    Ok(())
}

/// Decompresses an lz4 block.
fn decompress_lz4_block(block: &[u8], header: &Lz4Header, output: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
    /// One input byte gives at most this many output bytes.
    const MAX_RATIO: usize = 255;
    /// Most blocks fit into this many times their size. Some producers declare blocks of 4 MiB, however small they are.
    const USUAL_RATIO: usize = 8;

    let max_capacity = header
        .max_block_size
        .min(block.len().saturating_mul(MAX_RATIO))
        .min(output.remaining());
    let is_capped_by_limit = max_capacity == output.remaining() && max_capacity < header.max_block_size;

    let mut capacity = block.len();
    loop {
        capacity = max_capacity.min(capacity.saturating_mul(USUAL_RATIO));
        match append_lz4_block(block, capacity, header, output) {
            Ok(()) => return Ok(()),
            Err(Lz4Error::OutputTooSmall { .. }) if capacity < max_capacity => {}
            Err(Lz4Error::OutputTooSmall { .. }) if is_capped_by_limit => return Err(DecompressOutcome::LimitReached),
            Err(_) => return Err(DecompressOutcome::Corrupt),
        }
    }
}

/// Decompresses an lz4 block into at most `capacity` bytes. If that fails, the output is unchanged.
fn append_lz4_block(
    block: &[u8],
    capacity: usize,
    header: &Lz4Header,
    output: &mut BoundedOutput,
) -> Result<(), Lz4Error> {
    /// How far back a block may refer.
    const WINDOW: usize = 64 << 10;

    let start = output.bytes.len();
    output.make_room(capacity);
    let (earlier, target) = output.bytes.split_at_mut(start);
    let dictionary = if header.are_blocks_linked {
        &earlier[start.saturating_sub(WINDOW)..]
    } else {
        &[]
    };
    let result = lz4_flex::block::decompress_into_with_dict(block, target, dictionary);
    output.bytes.truncate(start + result.as_ref().unwrap_or(&0));
    result.map(drop)
}
