//! Decompresses a raw snappy block, or the framing of snappy-java.

use super::output::{BoundedOutput, DecompressOutcome, four_bytes};

/// The magic number of the Java library's snappy framing. Two 4-byte versions follow it in the header.
pub(crate) const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";
/// The magic, the version of snappy-java's framing, and the oldest one that can read it.
pub(crate) const XERIAL_HEADER: &[u8] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
pub(super) const XERIAL_HEADER_LEN: usize = XERIAL_HEADER.len();

pub(super) fn decompress_snappy(input: &[u8], output: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
    if !input.starts_with(XERIAL_MAGIC) {
        return decompress_snappy_block(input, output);
    }
    if input.len() < XERIAL_HEADER_LEN {
        return Err(DecompressOutcome::Corrupt);
    }

    // `SnappyInputStream` takes an incomplete length for the end.
    let mut rest = &input[XERIAL_HEADER_LEN..];
    while let Some((length, after_length)) = rest.split_first_chunk() {
        if XERIAL_MAGIC.starts_with(length) {
            rest = skip_further_xerial_header(rest)?;
            continue;
        }
        let (block, after_block) = after_length
            .split_at_checked(u32::from_be_bytes(*length) as usize)
            .ok_or(DecompressOutcome::Corrupt)?;
        decompress_snappy_block(block, output)?;
        rest = after_block;
    }
    Ok(())
}

/// The bytes after a header between blocks, which comes from concatenating two streams. snappy-java only checks the
/// version of such a header, and not that of the first one.
fn skip_further_xerial_header(bytes: &[u8]) -> Result<&[u8], DecompressOutcome> {
    let rest = bytes.get(XERIAL_HEADER_LEN..).ok_or(DecompressOutcome::Corrupt)?;
    let version = i32::from_be_bytes(four_bytes(bytes, XERIAL_MAGIC.len())?);
    if bytes.starts_with(XERIAL_MAGIC) && version < 1 {
        return Err(DecompressOutcome::Corrupt);
    }
    Ok(rest)
}

/// Decompresses a raw snappy block.
fn decompress_snappy_block(block: &[u8], output: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
    /// Three input bytes give at most 64 output bytes, so a larger declared length is wrong.
    const MAX_RATIO: usize = 22;

    if block.is_empty() {
        return Err(DecompressOutcome::Corrupt);
    }
    let length = snap::raw::decompress_len(block).map_err(|_| DecompressOutcome::Corrupt)?;
    if length > block.len().saturating_mul(MAX_RATIO) {
        return Err(DecompressOutcome::Corrupt);
    }
    if length > output.remaining() {
        return Err(DecompressOutcome::LimitReached);
    }

    let start = output.bytes.len();
    output.make_room(length);
    let result = snap::raw::Decoder::new().decompress(block, &mut output.bytes[start..]);
    if result.is_err() {
        output.bytes.truncate(start);
        return Err(DecompressOutcome::Corrupt);
    }
    Ok(())
}
