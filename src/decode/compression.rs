//! Decompresses record batches, and the compressed messages of magic 0 and 1.
//!
//! [`decompress`] clears the output buffer and fills it. Even if it fails, the buffer contains the output so far: every byte
//! with gzip, whole blocks with the other codecs.
//!
//! The input is not trusted. Declared sizes do not determine how much memory is allocated, and the output never exceeds the
//! [`DecompressLimits`]. The number of compressed parts is also limited, because even empty ones take time.

use std::hash::Hasher;
use std::io::{ErrorKind, Read};

use twox_hash::XxHash32;

/// A codec. The attributes of a batch contain its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Codec {
    /// 1
    Gzip,
    /// 2: one raw block, or several blocks in the framing of the Java library
    Snappy,
    /// 3: the frame format
    Lz4,
    /// 4
    Zstd,
}

impl Codec {
    /// Its name in `compression.type`.
    pub(crate) const fn name(self) -> &'static str {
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

/// Limits for decompression.
#[derive(Clone, Copy, Debug)]
pub struct DecompressLimits {
    /// The maximum size of the output in bytes.
    pub size: usize,
    /// The maximum number of output bytes per input byte. It does not apply to the first `free` bytes.
    pub ratio: usize,
    /// This much output is allowed with any ratio.
    pub ratio_exempt: usize,
    /// The number of gzip members and zstd frames and blocks that may still be read. Each takes microseconds, even if it is
    /// empty.
    pub parts: usize,
}

impl DecompressLimits {
    /// The default of `free`, because small batches of equal records compress very well.
    pub const DEFAULT_RATIO_EXEMPT: usize = 1 << 20;

    /// The limit for a batch that nobody may ever look at. Its cost is proportional to its size, so that the cost of a connection
    /// is proportional to the bytes on it, whatever they contain.
    pub(crate) fn proportional_to(input: usize) -> DecompressLimits {
        DecompressLimits {
            size: 16 << 20,
            ratio: 8,
            ratio_exempt: 1 << 10,
            parts: 2 + input / 1024,
        }
    }

    /// The maximum output for `input` bytes, and the limit that it results from.
    fn max_output(&self, input: usize) -> (usize, LimitKind) {
        let by_ratio = input.saturating_mul(self.ratio).max(self.ratio_exempt);
        if by_ratio < self.size {
            (by_ratio, LimitKind::Ratio)
        } else {
            (self.size, LimitKind::Size)
        }
    }
}

impl Default for DecompressLimits {
    /// Size: 16 MiB, 16 times the default maximum of a batch in Kafka. Ratio: 256, more than lz4 can reach (255). Parts:
    /// 32,768. Kafka writes one member or frame per batch, and a zstd block per 128 KiB.
    fn default() -> Self {
        DecompressLimits {
            size: 16 << 20,
            ratio: 256,
            ratio_exempt: DecompressLimits::DEFAULT_RATIO_EXEMPT,
            parts: 1 << 15,
        }
    }
}

/// The limit that stopped decompression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LimitKind {
    /// [`DecompressLimits::size`]
    Size,
    /// [`DecompressLimits::ratio`]
    Ratio,
    /// [`DecompressLimits::parts`]
    Parts,
    /// A zstd frame needs more memory than [`MAX_ZSTD_WINDOW`].
    Window,
}

/// The result of decompression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecompressOutcome {
    /// Everything was decompressed.
    Complete,
    /// A limit was reached.
    LimitReached(LimitKind),
    /// The input is invalid at about this offset (for codecs with blocks, the start of the block).
    Corrupt(usize),
    /// The input ends too early.
    Truncated,
}

/// The maximum window of a zstd frame. RFC 8878 recommends that all decoders support this size.
pub const MAX_ZSTD_WINDOW: u64 = 8 << 20;

/// Decompresses `input` into `out`. Set `legacy_lz4` for messages of magic 0 or 1: old clients computed the checksum of the lz4
/// header over the wrong bytes (KAFKA-3160), so it is not checked.
pub fn decompress(
    codec: Codec,
    input: &[u8],
    legacy_lz4: bool,
    limit: &mut DecompressLimits,
    out: &mut Vec<u8>,
) -> DecompressOutcome {
    out.clear();
    let mut sink = BoundedOutput {
        out,
        limit: limit.max_output(input.len()),
        parts: &mut limit.parts,
    };
    let ended = match codec {
        Codec::Gzip => gzip(input, &mut sink),
        Codec::Snappy => snappy(input, &mut sink),
        Codec::Lz4 => lz4(input, legacy_lz4, &mut sink),
        Codec::Zstd => zstd(input, &mut sink),
    };
    ended.err().unwrap_or(DecompressOutcome::Complete)
}

/// The output, with its limits.
struct BoundedOutput<'a> {
    out: &'a mut Vec<u8>,
    limit: (usize, LimitKind),
    parts: &'a mut usize,
}

impl BoundedOutput<'_> {
    fn remaining(&self) -> usize {
        self.limit.0 - self.out.len()
    }

    fn limit_reached(&self) -> DecompressOutcome {
        DecompressOutcome::LimitReached(self.limit.1)
    }

    /// Subtracts from the number of parts that may still be read.
    fn spend_parts(&mut self, count: usize) -> Result<(), DecompressOutcome> {
        *self.parts = self
            .parts
            .checked_sub(count)
            .ok_or(DecompressOutcome::LimitReached(LimitKind::Parts))?;
        Ok(())
    }

    fn push(&mut self, bytes: &[u8]) -> Result<(), DecompressOutcome> {
        let fits = bytes.len().min(self.remaining());
        self.out.extend_from_slice(&bytes[..fits]);
        if fits < bytes.len() {
            Err(self.limit_reached())
        } else {
            Ok(())
        }
    }

    /// Reads `from` to its end. The inner result is an error of `from`.
    fn drain(&mut self, from: &mut impl Read) -> Result<Result<(), std::io::Error>, DecompressOutcome> {
        let mut piece = [0; 8192];
        loop {
            match from.read(&mut piece) {
                Ok(0) => return Ok(Ok(())),
                Ok(read) => self.push(&piece[..read])?,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Ok(Err(error)),
            }
        }
    }
}

fn gzip(input: &[u8], sink: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
    let mut rest = input;
    loop {
        sink.spend_parts(1)?;
        let drained = sink.drain(&mut flate2::bufread::GzDecoder::new(&mut rest))?;
        drained.map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => DecompressOutcome::Truncated,
            _ => DecompressOutcome::Corrupt(input.len() - rest.len()),
        })?;
        if rest.is_empty() {
            return Ok(());
        }
    }
}

/// The four bytes at offset `at`.
fn four_bytes(input: &[u8], at: usize) -> Result<[u8; 4], DecompressOutcome> {
    input
        .get(at..)
        .and_then(|rest| rest.first_chunk())
        .copied()
        .ok_or(DecompressOutcome::Truncated)
}

/// The magic number of the Java library's snappy framing. Two 4-byte versions follow it in the header.
const XERIAL: &[u8] = b"\x82SNAPPY\0";
const XERIAL_HEADER: usize = 16;

fn snappy(input: &[u8], sink: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
    if XERIAL.starts_with(input) {
        return Err(DecompressOutcome::Truncated);
    }
    if !input.starts_with(XERIAL) {
        return snappy_block(input, 0, sink);
    }
    let mut at = XERIAL_HEADER;
    if input.len() < at {
        return Err(DecompressOutcome::Truncated);
    }
    while at < input.len() {
        let length = u32::from_be_bytes(four_bytes(input, at)?) as usize;
        let block = input[at + 4..].get(..length).ok_or(DecompressOutcome::Truncated)?;
        snappy_block(block, at, sink)?;
        at += 4 + length;
    }
    Ok(())
}

/// Decompresses a block. `at` is its offset in the input. Three input bytes give at most 64 output bytes, so a larger declared
/// length is wrong.
fn snappy_block(block: &[u8], at: usize, sink: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
    if block.is_empty() {
        return Err(DecompressOutcome::Truncated);
    }
    let length = snap::raw::decompress_len(block).map_err(|_| DecompressOutcome::Corrupt(at))?;
    if length > block.len().saturating_mul(22) {
        return Err(DecompressOutcome::Corrupt(at));
    }
    if length > sink.remaining() {
        return Err(sink.limit_reached());
    }
    let before = sink.out.len();
    sink.out.resize(before + length, 0);
    snap::raw::Decoder::new()
        .decompress(block, &mut sink.out[before..])
        .map(drop)
        .map_err(|_| {
            sink.out.truncate(before);
            DecompressOutcome::Corrupt(at)
        })
}

fn xxh32(bytes: &[u8]) -> u32 {
    let mut hasher = XxHash32::with_seed(0);
    hasher.write(bytes);
    hasher.finish() as u32
}

/// The parts of an lz4 frame header that are needed to decompress the blocks.
struct Lz4Header {
    linked: bool,
    block_checksums: bool,
    content_checksum: bool,
    largest: usize,
    length: usize,
}

fn lz4_header(input: &[u8], legacy: bool) -> Result<Lz4Header, DecompressOutcome> {
    if four_bytes(input, 0)? != 0x184D_2204_u32.to_le_bytes() {
        return Err(DecompressOutcome::Corrupt(0));
    }
    let (&flags, &sizes) = input.get(4).zip(input.get(5)).ok_or(DecompressOutcome::Truncated)?;
    if flags >> 6 != 1 || flags & 1 != 0 || sizes >> 4 < 4 {
        return Err(DecompressOutcome::Corrupt(4));
    }
    let end = if flags & 8 != 0 { 14 } else { 6 };
    let &checksum = input.get(end).ok_or(DecompressOutcome::Truncated)?;
    if !legacy && checksum != (xxh32(&input[4..end]) >> 8) as u8 {
        return Err(DecompressOutcome::Corrupt(end));
    }
    Ok(Lz4Header {
        linked: flags & 32 == 0,
        block_checksums: flags & 16 != 0,
        content_checksum: flags & 4 != 0,
        largest: 1 << (8 + 2 * (sizes >> 4 & 7)),
        length: end + 1,
    })
}

fn lz4(input: &[u8], legacy: bool, sink: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
    let header = lz4_header(input, legacy)?;
    let mut at = header.length;
    loop {
        let word = u32::from_le_bytes(four_bytes(input, at)?);
        if word == 0 {
            break;
        }
        let length = (word & 0x7FFF_FFFF) as usize;
        if length > header.largest {
            return Err(DecompressOutcome::Corrupt(at));
        }
        let block = input[at + 4..].get(..length).ok_or(DecompressOutcome::Truncated)?;
        let end = at + 4 + length;
        if header.block_checksums && u32::from_le_bytes(four_bytes(input, end)?) != xxh32(block) {
            return Err(DecompressOutcome::Corrupt(end));
        }
        if word >> 31 == 1 {
            sink.push(block)?
        } else {
            lz4_block(block, at, &header, sink)?
        }
        at = end + if header.block_checksums { 4 } else { 0 };
    }
    if header.content_checksum && u32::from_le_bytes(four_bytes(input, at + 4)?) != xxh32(sink.out) {
        return Err(DecompressOutcome::Corrupt(at + 4));
    }
    Ok(())
}

/// Decompresses a block. `at` is its offset in the input. One input byte gives at most 255 output bytes.
fn lz4_block(block: &[u8], at: usize, header: &Lz4Header, sink: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
    let before = sink.out.len();
    let room = header
        .largest
        .min(block.len().saturating_mul(255))
        .min(sink.remaining());
    let cut = room == sink.remaining() && room < header.largest;
    sink.out.resize(before + room, 0);
    let (past, into) = sink.out.split_at_mut(before);
    let past = if header.linked {
        &past[before.saturating_sub(64 << 10)..]
    } else {
        &[]
    };
    let result = lz4_flex::block::decompress_into_with_dict(block, into, past);
    sink.out.truncate(before + *result.as_ref().unwrap_or(&0));
    match result {
        Ok(_) => Ok(()),
        Err(lz4_flex::block::DecompressError::OutputTooSmall { .. }) if cut => Err(sink.limit_reached()),
        Err(_) => Err(DecompressOutcome::Corrupt(at)),
    }
}

/// The window size in the header of a zstd frame; `None` if the header is incomplete.
fn zstd_window(frame: &[u8]) -> Option<u64> {
    let &descriptor = frame.get(4)?;
    if descriptor & 32 == 0 {
        let &byte = frame.get(5)?;
        let base = 1_u64 << (10 + (byte >> 3));
        return Some(base + base / 8 * u64::from(byte & 7));
    }
    let dictionary = [0, 1, 2, 4][usize::from(descriptor & 3)];
    let width = 1 << (descriptor >> 6);
    let size = frame.get(5 + dictionary..)?.get(..width)?;
    let number = size.iter().rev().fold(0_u64, |sum, &byte| sum << 8 | u64::from(byte));
    Some(if width == 2 { number + 256 } else { number })
}

/// The number of blocks in a zstd frame, as far as it is complete.
fn zstd_blocks(frame: &[u8]) -> usize {
    let Some(&descriptor) = frame.get(4) else { return 0 };
    let is_single = descriptor & 32 != 0;
    let size = [usize::from(is_single), 2, 4, 8][usize::from(descriptor >> 6)];
    let mut at = 5 + usize::from(!is_single) + [0, 1, 2, 4][usize::from(descriptor & 3)] + size;
    for count in 0.. {
        let Some(&[a, b, c]) = frame.get(at..).and_then(|rest| rest.first_chunk()) else {
            return count;
        };
        let header = u32::from_le_bytes([a, b, c, 0]);
        // A block with a single repeated byte contains only that byte.
        let held = if header >> 1 & 3 == 1 { 1 } else { header >> 3 };
        at += 3 + held as usize;
        if header & 1 == 1 {
            return count + 1;
        }
    }
    0
}

fn zstd(input: &[u8], sink: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
    if input.is_empty() {
        return Err(DecompressOutcome::Truncated);
    }
    let mut rest = input;
    while !rest.is_empty() {
        let at = input.len() - rest.len();
        let magic = u32::from_le_bytes(four_bytes(rest, 0)?);
        if magic & 0xFFFF_FFF0 == 0x184D_2A50 {
            let length = u32::from_le_bytes(four_bytes(rest, 4)?) as usize;
            rest = rest[8..].get(length..).ok_or(DecompressOutcome::Truncated)?;
            continue;
        }
        if magic != 0xFD2F_B528 {
            return Err(DecompressOutcome::Corrupt(at));
        }
        if zstd_window(rest).ok_or(DecompressOutcome::Truncated)? > MAX_ZSTD_WINDOW {
            return Err(DecompressOutcome::LimitReached(LimitKind::Window));
        }
        sink.spend_parts(1 + zstd_blocks(rest))?;
        let wrong = |rest: &[u8]| match rest.len() {
            0 => DecompressOutcome::Truncated,
            left => DecompressOutcome::Corrupt(input.len() - left),
        };
        let mut decoder =
            ruzstd::decoding::StreamingDecoder::new(&mut rest).map_err(|_| DecompressOutcome::Corrupt(at))?;
        let drained = sink.drain(&mut decoder)?;
        drop(decoder);
        drained.map_err(|_| wrong(rest))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    const ALL: [Codec; 4] = [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

    fn xerial(plain: &[u8]) -> Vec<u8> {
        let mut framed = [XERIAL, &[0, 0, 0, 1, 0, 0, 0, 1]].concat();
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

    fn packed(codec: Codec, plain: &[u8]) -> Vec<u8> {
        match codec {
            Codec::Gzip => {
                let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
                gzip.write_all(plain).unwrap();
                gzip.finish().unwrap()
            }
            Codec::Snappy => xerial(plain),
            Codec::Lz4 => lz4_frame(plain, &[]),
            Codec::Zstd => ruzstd::encoding::compress_to_vec(plain, ruzstd::encoding::CompressionLevel::Fastest),
        }
    }

    fn text() -> Vec<u8> {
        (0..60)
            .flat_map(|n| format!("broker {n} of {} is fenced; ", n * 7919 % 61).into_bytes())
            .collect()
    }

    #[test]
    fn each_codec_gives_back_what_went_in() {
        let mut out = Vec::new();
        for codec in ALL {
            let ended = decompress(
                codec,
                &packed(codec, &text()),
                false,
                &mut DecompressLimits::default(),
                &mut out,
            );
            assert_eq!((ended, &out), (DecompressOutcome::Complete, &text()), "{codec:?}");
        }
        let raw = snap::raw::Encoder::new().compress_vec(&text()).unwrap();
        assert_eq!(
            decompress(Codec::Snappy, &raw, false, &mut DecompressLimits::default(), &mut out),
            DecompressOutcome::Complete
        );
        assert_eq!(out, text());
    }

    #[test]
    fn a_header_checksum_over_the_magic_too_is_taken_from_old_clients_only() {
        let old = lz4_frame(&text(), &[4, 0x22, 0x4D, 0x18]);
        let mut out = Vec::new();
        assert_eq!(
            decompress(Codec::Lz4, &old, true, &mut DecompressLimits::default(), &mut out),
            DecompressOutcome::Complete
        );
        assert_eq!(out, text());
        assert_eq!(
            decompress(Codec::Lz4, &old, false, &mut DecompressLimits::default(), &mut out),
            DecompressOutcome::Corrupt(6)
        );
    }

    #[test]
    fn every_prefix_and_every_flipped_byte_ends_within_the_bound() {
        let plain = text();
        let mut out = Vec::new();
        for codec in ALL {
            let whole = packed(codec, &plain);
            for end in 0..whole.len() {
                let ended = decompress(codec, &whole[..end], false, &mut DecompressLimits::default(), &mut out);
                assert!(plain.starts_with(&out), "{codec:?} {end}");
                let between_blocks = codec == Codec::Snappy && end == XERIAL_HEADER;
                assert_eq!(
                    ended == DecompressOutcome::Truncated,
                    !between_blocks,
                    "{codec:?} {end} {ended:?}"
                );
            }
            for at in 0..whole.len() {
                for flip in [1, 0x80, 0xFF] {
                    let mut wrong = whole.clone();
                    wrong[at] ^= flip;
                    decompress(codec, &wrong, at % 2 == 0, &mut DecompressLimits::default(), &mut out);
                    assert!(out.len() <= DecompressLimits::DEFAULT_RATIO_EXEMPT);
                }
            }
        }
    }

    #[test]
    fn a_bomb_stops_at_the_bound() {
        let zeros = vec![0; 10 << 20];
        for codec in ALL {
            let bomb = packed(codec, &zeros);
            let mut ended = DecompressOutcome::Complete;
            let mut length = 0;
            let mut limit = DecompressLimits {
                size: 1 << 20,
                ..DecompressLimits::default()
            };
            let cost = allocation_counter::measure(|| {
                let mut out = Vec::new();
                ended = decompress(codec, &bomb, false, &mut limit, &mut out);
                length = out.len();
            });
            assert_eq!(ended, DecompressOutcome::LimitReached(LimitKind::Size), "{codec:?}");
            assert!(length <= 1 << 20, "{codec:?}: {length}");
            assert!(cost.bytes_max < 4 << 20, "{codec:?}: {}", cost.bytes_max);
        }
    }
}
