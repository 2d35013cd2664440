//! Decompresses record batches, and the compressed messages of magic 0 and 1.
//!
//! [`decompress`] clears the output buffer and fills it. Even if it fails, the buffer contains the output so far: every
//! byte with gzip, whole blocks with the other codecs.
//!
//! A framing is accepted if Kafka's classes read it, even where the specification of the codec says otherwise.
//! `captures/kafka/framings-4.4.tsv` has their verdicts.
//!
//! The input is not trusted. Declared sizes do not determine how much memory is allocated, and the output never exceeds
//! the [`WorkBudget`]. The number of compressed parts is also limited, because even empty ones take time.

use std::cell::RefCell;

use flate2::{Decompress, FlushDecompress, Status};
use lz4_flex::block::DecompressError as Lz4Error;
use twox_hash::XxHash32;
use zstd::zstd_safe::zstd_sys::ZSTD_ErrorCode;
use zstd::zstd_safe::{DCtx, DParameter, InBuffer, OutBuffer, ResetDirective};

use super::crc;
use crate::bytes::WorkBudget;

/// A compression codec. The attributes of a batch contain its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Codec {
    /// Codec 1.
    Gzip,
    /// Codec 2: one raw block, or several blocks in the framing of snappy-java (xerial).
    Snappy,
    /// Codec 3, in the LZ4 frame format.
    Lz4,
    /// Codec 4.
    Zstd,
}

impl Codec {
    /// The name of the codec in Kafka's config `compression.type`.
    pub const fn name(self) -> &'static str {
        match self {
            Codec::Gzip => "gzip",
            Codec::Snappy => "snappy",
            Codec::Lz4 => "lz4",
            Codec::Zstd => "zstd",
        }
    }

    /// The codec in the lowest three bits of `attributes`; `None` for uncompressed data and unknown codecs.
    pub fn from_attributes(attributes: u16) -> Option<Codec> {
        match attributes & 7 {
            1 => Some(Codec::Gzip),
            2 => Some(Codec::Snappy),
            3 => Some(Codec::Lz4),
            4 => Some(Codec::Zstd),
            _ => None,
        }
    }
}

/// The maximum size of a decompressed batch in bytes: 16 times Kafka's default for `message.max.bytes`.
pub(crate) const MAX_BATCH_SIZE: usize = 16 << 20;

/// The maximum decompressed size of `input_len` bytes, for records that the analysis reads even if they are not
/// displayed. This limit is stricter than `MAX_BATCH_SIZE`.
pub(crate) fn max_size_for_analysis(input_len: usize) -> usize {
    input_len.saturating_mul(8).clamp(1 << 10, MAX_BATCH_SIZE)
}

/// The result of decompression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecompressOutcome {
    /// Everything was decompressed.
    Complete,
    /// A limit was reached.
    LimitReached,
    /// The input is invalid or ends too early.
    Corrupt,
}

/// Decompresses `input` into at most `max_len` bytes of `out`, and subtracts the work from `budget`.
///
/// Set `legacy_lz4` for messages of magic 0 or 1: old clients computed the checksum of the lz4 header over the wrong
/// bytes (KAFKA-3160), so it is not checked.
pub fn decompress(
    codec: Codec,
    input: &[u8],
    legacy_lz4: bool,
    max_len: usize,
    budget: &mut WorkBudget,
    out: &mut Vec<u8>,
) -> DecompressOutcome {
    out.clear();
    let mut output = BoundedOutput {
        bytes: out,
        max_len: max_len.min(budget.bytes),
        parts_left: &mut budget.parts,
        unused_room: 0,
    };
    let result = match codec {
        Codec::Gzip => decompress_gzip(input, &mut output),
        Codec::Snappy => decompress_snappy(input, &mut output),
        Codec::Lz4 => decompress_lz4(input, legacy_lz4, &mut output),
        Codec::Zstd => decompress_zstd(input, &mut output),
    };
    // Zeroing a byte takes less than a quarter of the time that decompressing a byte may take.
    let work = output.bytes.len() + output.unused_room / 4;
    budget.bytes = budget.bytes.saturating_sub(work);
    match result {
        Ok(()) => DecompressOutcome::Complete,
        Err(outcome) => outcome,
    }
}

/// The output buffer, with its limits.
struct BoundedOutput<'a> {
    bytes: &'a mut Vec<u8>,
    max_len: usize,
    parts_left: &'a mut usize,
    /// The number of bytes that were zeroed for zstd output but not used, beyond what is normal for real encoders.
    unused_room: usize,
}

impl BoundedOutput<'_> {
    fn remaining(&self) -> usize {
        self.max_len - self.bytes.len()
    }

    /// Subtracts from the number of parts that may still be read.
    fn spend_parts(&mut self, count: usize) -> Result<(), DecompressOutcome> {
        if count > *self.parts_left {
            return Err(DecompressOutcome::LimitReached);
        }
        *self.parts_left -= count;
        Ok(())
    }

    /// Appends zeros for a decoder to overwrite. `Vec::resize` writes them one by one unless it happens to be inlined.
    fn make_room(&mut self, len: usize) {
        static ZEROS: [u8; 8192] = [0; 8192];

        for start in (0..len).step_by(ZEROS.len()) {
            self.bytes.extend_from_slice(&ZEROS[..ZEROS.len().min(len - start)]);
        }
    }

    /// Appends as many bytes as fit.
    fn push(&mut self, bytes: &[u8]) -> Result<(), DecompressOutcome> {
        let len = bytes.len().min(self.remaining());
        self.bytes.extend_from_slice(&bytes[..len]);
        if len < bytes.len() {
            return Err(DecompressOutcome::LimitReached);
        }
        Ok(())
    }
}

fn decompress_gzip(input: &[u8], output: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
    let mut body = skip_gzip_header(input).ok_or(DecompressOutcome::Corrupt)?;
    loop {
        output.spend_parts(1)?;
        let start = output.bytes.len();
        let trailer = inflate(body, output)?;
        let content = &output.bytes[start..];
        if u32_le(trailer, 0)? != crc::ieee(content) || u32_le(trailer, 4)? != content.len() as u32 {
            return Err(DecompressOutcome::Corrupt);
        }
        // Java's `GZIPInputStream` ignores the bytes after a member, unless they begin with a valid header.
        match skip_gzip_header(&trailer[8..]) {
            Some(next_body) => body = next_body,
            None => return Ok(()),
        }
    }
}

/// The bytes after the header of a gzip member (RFC 1952, section 2.3), or `None` if that header is invalid. Unlike
/// zlib, Java ignores the reserved flags.
fn skip_gzip_header(member: &[u8]) -> Option<&[u8]> {
    const MAGIC_AND_DEFLATE: [u8; 3] = [0x1f, 0x8b, 8];
    const HEADER_CHECKSUM: u8 = 1 << 1;
    const EXTRA_FIELD: u8 = 1 << 2;
    const NAME: u8 = 1 << 3;
    const COMMENT: u8 = 1 << 4;

    let (&[flags, ..], mut rest) = member.strip_prefix(&MAGIC_AND_DEFLATE)?.split_first_chunk::<7>()?;
    if flags & EXTRA_FIELD != 0 {
        let (length, field) = rest.split_first_chunk()?;
        rest = field.get(usize::from(u16::from_le_bytes(*length))..)?;
    }
    for text in [NAME, COMMENT] {
        if flags & text != 0 {
            let end = rest.iter().position(|byte| *byte == 0)?;
            rest = &rest[end + 1..];
        }
    }
    if flags & HEADER_CHECKSUM != 0 {
        let checksum = crc::ieee(&member[..member.len() - rest.len()]) as u16;
        rest = rest.strip_prefix(&checksum.to_le_bytes())?;
    }
    Some(rest)
}

/// Decompresses the deflate stream at the start of `input`, and returns the bytes after it.
fn inflate<'a>(input: &'a [u8], output: &mut BoundedOutput) -> Result<&'a [u8], DecompressOutcome> {
    thread_local! {
        /// zlib-rs allocates aligned memory, which glibc before 2.38 rarely reuses. A decoder for each batch takes gigabytes.
        static DECODER: RefCell<Decompress> = RefCell::new(Decompress::new(false));
    }

    DECODER.with_borrow_mut(|decoder| {
        decoder.reset(false);
        let mut chunk = [0; 8192];
        loop {
            let read = decoder.total_in() as usize;
            let written = decoder.total_out();
            let status = decoder.decompress(&input[read..], &mut chunk, FlushDecompress::None);
            output.push(&chunk[..(decoder.total_out() - written) as usize])?;
            match status {
                Ok(Status::StreamEnd) => return Ok(&input[decoder.total_in() as usize..]),
                Ok(_) if decoder.total_out() > written => {}
                // There was room for output, so the input is invalid or has ended.
                Ok(_) | Err(_) => return Err(DecompressOutcome::Corrupt),
            }
        }
    })
}

/// The four bytes at offset `at`.
fn four_bytes(input: &[u8], at: usize) -> Result<[u8; 4], DecompressOutcome> {
    input
        .get(at..)
        .and_then(|rest| rest.first_chunk())
        .copied()
        .ok_or(DecompressOutcome::Corrupt)
}

/// The little-endian number at offset `at`.
fn u32_le(input: &[u8], at: usize) -> Result<u32, DecompressOutcome> {
    four_bytes(input, at).map(u32::from_le_bytes)
}

/// The magic number of the Java library's snappy framing. Two 4-byte versions follow it in the header.
pub(crate) const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER_LEN: usize = 16;

fn decompress_snappy(input: &[u8], output: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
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

fn xxh32(bytes: &[u8]) -> u32 {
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

fn decompress_lz4(input: &[u8], is_legacy: bool, output: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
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

/// The size of the header of a zstd frame, from its `Frame_Header_Descriptor` (RFC 8878, section 3.1.1.1).
pub(crate) fn zstd_header_len(descriptor: u8) -> usize {
    const MAGIC_AND_DESCRIPTOR_LEN: usize = 5;

    let is_single_segment = descriptor & (1 << 5) != 0;
    let window_descriptor_len = if is_single_segment { 0 } else { 1 };
    let dictionary_id_len = [0, 1, 2, 4][usize::from(descriptor & 3)];
    let content_size_len = match descriptor >> 6 {
        0 if !is_single_segment => 0,
        flag => 1 << flag,
    };
    MAGIC_AND_DESCRIPTOR_LEN + window_descriptor_len + dictionary_id_len + content_size_len
}

/// The number of blocks in a zstd frame, as far as their headers are present.
fn count_zstd_blocks(frame: &[u8]) -> usize {
    /// The offset of the descriptor in its frame, after the magic number.
    const DESCRIPTOR_AT: usize = 4;
    /// The type of a block that repeats one byte, and contains only that byte.
    const RLE_BLOCK: u32 = 1;

    let Some(&descriptor) = frame.get(DESCRIPTOR_AT) else {
        return 0;
    };
    let mut at = zstd_header_len(descriptor);
    let mut count = 0;
    while let Some(&[low, middle, high]) = frame.get(at..).and_then(|rest| rest.first_chunk()) {
        count += 1;
        let header = u32::from_le_bytes([low, middle, high, 0]);
        let is_last = header & 1 == 1;
        if is_last {
            break;
        }
        let block_type = (header >> 1) & 3;
        let content_len = if block_type == RLE_BLOCK { 1 } else { header >> 3 };
        at += 3 + content_len as usize;
    }
    count
}

/// The magic number of a skippable zstd frame. Its lowest four bits can have any value.
pub(crate) const SKIPPABLE_MAGIC: u32 = 0x184D_2A50;

/// Why a zstd frame was not read to its end.
enum ZstdFrameError {
    /// The input ends inside the frame.
    Cut,
    /// The frame is invalid, or exceeds a limit.
    Failed(DecompressOutcome),
}

impl From<DecompressOutcome> for ZstdFrameError {
    fn from(outcome: DecompressOutcome) -> ZstdFrameError {
        ZstdFrameError::Failed(outcome)
    }
}

fn decompress_zstd(input: &[u8], output: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
    let mut at = 0;
    loop {
        match take_zstd_frame(&input[at..], output) {
            Ok(frame_len) => at += frame_len,
            // Once zstd-jni has finished a frame, it does not notice that the input ends inside another one.
            Err(ZstdFrameError::Cut) if at > 0 => return Ok(()),
            Err(ZstdFrameError::Cut) => return Err(DecompressOutcome::Corrupt),
            Err(ZstdFrameError::Failed(outcome)) => return Err(outcome),
        }
    }
}

/// Decompresses or skips the zstd frame at the start of `bytes`, and returns its size.
fn take_zstd_frame(bytes: &[u8], output: &mut BoundedOutput) -> Result<usize, ZstdFrameError> {
    const MAGIC: [u8; 4] = [0x28, 0xB5, 0x2F, 0xFD];

    if bytes.starts_with(&MAGIC) {
        return decompress_zstd_frame(bytes, output);
    }
    if MAGIC.starts_with(bytes) {
        return Err(ZstdFrameError::Cut);
    }
    if u32_le(bytes, 0)? & !0xF != SKIPPABLE_MAGIC {
        return Err(DecompressOutcome::Corrupt.into());
    }
    let length = u32_le(bytes, 4).map_err(|_| ZstdFrameError::Cut)? as usize;
    let content = bytes[8..].get(..length).ok_or(ZstdFrameError::Cut)?;
    Ok(8 + content.len())
}

/// Decompresses the zstd frame at the start of `frame`, and returns its compressed size.
fn decompress_zstd_frame(frame: &[u8], output: &mut BoundedOutput) -> Result<usize, ZstdFrameError> {
    /// The maximum output of a block (RFC 8878, section 3.1.1.2.4).
    const MAX_BLOCK_SIZE: usize = 128 << 10;

    thread_local! {
        /// A new decoder asks the CPU for its features, which is slow in a virtual machine.
        static DECODER: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
    }

    let blocks = count_zstd_blocks(frame);
    output.spend_parts(1 + blocks)?;
    let max_frame_size = blocks.saturating_mul(MAX_BLOCK_SIZE);
    let capacity = max_frame_size.min(output.remaining());

    let start = output.bytes.len();
    output.make_room(capacity);
    let mut target = OutBuffer::around(&mut output.bytes[start..]);
    let result = DECODER.with_borrow_mut(|decoder| read_zstd_frame(frame, &mut target, decoder));
    let end = start + target.pos();
    output.bytes.truncate(end);
    // An encoder fills all blocks but the last two.
    output.unused_room += (start + capacity - end).saturating_sub(2 * MAX_BLOCK_SIZE);

    match result {
        // The frame declares or contains more than its blocks can hold.
        Err(ZstdFrameError::Failed(DecompressOutcome::LimitReached)) if capacity == max_frame_size => {
            Err(DecompressOutcome::Corrupt.into())
        }
        result => result,
    }
}

/// Decompresses the frame at the start of `bytes` into `target`, and returns the compressed size of the frame.
/// Fails with `LimitReached` if a block, or the content size in the header, does not fit into `target`.
fn read_zstd_frame(bytes: &[u8], target: &mut OutBuffer<[u8]>, decoder: &mut DCtx) -> Result<usize, ZstdFrameError> {
    /// The library's functions return the negative of an error code.
    const TARGET_FULL: usize = (ZSTD_ErrorCode::ZSTD_error_dstSize_tooSmall as usize).wrapping_neg();

    // The last frame may have ended with an error.
    decoder
        .reset(ResetDirective::SessionOnly)
        .expect("a session can always be reset");
    // Otherwise, the library allocates the window that the frame asks for, and fills it regardless of the size of `target`.
    decoder
        .set_parameter(DParameter::StableOutBuffer(true))
        .expect("the parameter is accepted before a frame");

    // A call that fails does not say what it has written. So each call gets only what the library asks for: one block.
    let mut at = 0;
    let mut wanted = 1;
    while wanted > 0 {
        let part = bytes[at..].get(..wanted).ok_or(ZstdFrameError::Cut)?;
        let mut source = InBuffer::around(part);
        wanted = match decoder.decompress_stream(target, &mut source) {
            Ok(wanted) => wanted,
            Err(TARGET_FULL) => return Err(DecompressOutcome::LimitReached.into()),
            Err(_) => return Err(DecompressOutcome::Corrupt.into()),
        };
        at += source.pos();
    }
    Ok(at)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    const CODECS: [Codec; 4] = [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

    fn xerial(plain: &[u8]) -> Vec<u8> {
        let mut framed = [XERIAL_MAGIC, &[0, 0, 0, 1, 0, 0, 0, 1]].concat();
        for block in plain.chunks(32 << 10) {
            let block = snap::raw::Encoder::new().compress_vec(block).unwrap();
            framed.extend((block.len() as u32).to_be_bytes());
            framed.extend(block);
        }
        framed
    }

    fn lz4_frame(plain: &[u8], checksummed: &[u8]) -> Vec<u8> {
        let mut frame = vec![4, 0x22, 0x4D, 0x18, 0x60, 0x40];
        let over = [checksummed, &frame[4..]].concat();
        frame.push((xxh32(&over) >> 8) as u8);
        for block in plain.chunks(64 << 10) {
            let block = lz4_flex::block::compress(block);
            frame.extend((block.len() as u32).to_le_bytes());
            frame.extend(block);
        }
        frame.extend([0; 4]);
        frame
    }

    fn compress(codec: Codec, plain: &[u8]) -> Vec<u8> {
        match codec {
            Codec::Gzip => {
                let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
                gzip.write_all(plain).unwrap();
                gzip.finish().unwrap()
            }
            Codec::Snappy => xerial(plain),
            Codec::Lz4 => lz4_frame(plain, &[]),
            Codec::Zstd => zstd::encode_all(plain, 1).unwrap(),
        }
    }

    fn decompress_a_mib(codec: Codec, input: &[u8], legacy_lz4: bool, out: &mut Vec<u8>) -> DecompressOutcome {
        decompress(
            codec,
            input,
            legacy_lz4,
            1 << 20,
            &mut WorkBudget::of_message(1 << 20),
            out,
        )
    }

    fn text() -> Vec<u8> {
        (0..60)
            .flat_map(|n| format!("broker {n} of {} is fenced; ", n * 7919 % 61).into_bytes())
            .collect()
    }

    #[test]
    fn each_codec_round_trips() {
        let mut out = Vec::new();
        for codec in CODECS {
            let outcome = decompress_a_mib(codec, &compress(codec, &text()), false, &mut out);
            assert_eq!((outcome, &out), (DecompressOutcome::Complete, &text()), "{codec:?}");
        }
        let raw = snap::raw::Encoder::new().compress_vec(&text()).unwrap();
        assert_eq!(
            decompress_a_mib(Codec::Snappy, &raw, false, &mut out),
            DecompressOutcome::Complete
        );
        assert_eq!(out, text());
    }

    #[test]
    fn an_lz4_block_gets_room_in_proportion_to_its_content() {
        // The descriptor declares blocks of up to 4 MiB.
        let header = [4, 0x22, 0x4D, 0x18, 0x60, 0x70, 0x73];
        let noise = (0..20_000_u32).flat_map(|n| xxh32(&n.to_le_bytes()).to_le_bytes());
        for plain in [noise.collect(), vec![0; 80_000]] {
            let block = lz4_flex::block::compress(&plain);
            let frame = [&header[..], &(block.len() as u32).to_le_bytes(), &block, &[0; 4]].concat();
            let mut out = Vec::new();
            let mut budget = WorkBudget::of_message(1 << 20);
            let outcome = decompress(Codec::Lz4, &frame, false, MAX_BATCH_SIZE, &mut budget, &mut out);
            assert_eq!((outcome, &out), (DecompressOutcome::Complete, &plain));
            assert!(out.capacity() <= 1 << 20, "{}", out.capacity());
        }
    }

    #[test]
    fn the_broken_lz4_header_checksum_is_accepted_only_in_legacy_messages() {
        let old = lz4_frame(&text(), &[4, 0x22, 0x4D, 0x18]);
        let mut out = Vec::new();
        assert_eq!(
            decompress_a_mib(Codec::Lz4, &old, true, &mut out),
            DecompressOutcome::Complete
        );
        assert_eq!(out, text());
        assert_eq!(
            decompress_a_mib(Codec::Lz4, &old, false, &mut out),
            DecompressOutcome::Corrupt
        );
    }

    #[test]
    fn truncated_and_damaged_input_stays_within_the_limit() {
        let plain = text();
        let mut out = Vec::new();
        for codec in CODECS {
            let compressed = compress(codec, &plain);
            for end in 0..compressed.len() {
                let outcome = decompress_a_mib(codec, &compressed[..end], false, &mut out);
                assert!(plain.starts_with(&out), "{codec:?} {end}");
                let between_blocks =
                    codec == Codec::Snappy && (XERIAL_HEADER_LEN..XERIAL_HEADER_LEN + 4).contains(&end);
                assert_eq!(
                    outcome == DecompressOutcome::Corrupt,
                    !between_blocks,
                    "{codec:?} {end} {outcome:?}"
                );
            }
            for at in 0..compressed.len() {
                for flip in [1, 0x80, 0xFF] {
                    let mut damaged = compressed.clone();
                    damaged[at] ^= flip;
                    decompress_a_mib(codec, &damaged, at % 2 == 0, &mut out);
                    assert!(out.len() <= 1 << 20);
                }
            }
        }
    }

    #[test]
    fn a_decompression_bomb_stops_at_the_limit() {
        let zeros = vec![0; 10 << 20];
        for codec in CODECS {
            let bomb = compress(codec, &zeros);
            let mut outcome = DecompressOutcome::Complete;
            let mut length = 0;
            let cost = allocation_counter::measure(|| {
                let mut out = Vec::new();
                outcome = decompress_a_mib(codec, &bomb, false, &mut out);
                length = out.len();
            });
            assert_eq!(outcome, DecompressOutcome::LimitReached, "{codec:?}");
            assert!(length <= 1 << 20, "{codec:?}: {length}");
            assert!(cost.bytes_max < 4 << 20, "{codec:?}: {}", cost.bytes_max);
        }
    }
}
