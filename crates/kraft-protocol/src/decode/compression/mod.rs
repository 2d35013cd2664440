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

mod gzip;
mod lz4;
mod output;
mod snappy;
mod zstd;

use self::gzip::decompress_gzip;
use self::lz4::decompress_lz4;
pub(crate) use self::lz4::has_linked_lz4_blocks;
use self::output::BoundedOutput;
pub use self::output::DecompressOutcome;
use self::snappy::decompress_snappy;
pub(crate) use self::snappy::{XERIAL_HEADER, XERIAL_MAGIC};
use self::zstd::decompress_zstd;
pub(crate) use self::zstd::{SKIPPABLE_MAGIC, zstd_header_len};
use crate::bytes::WorkBudget;
use crate::util::limits;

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
pub(crate) const MAX_BATCH_SIZE: usize = limits::INSPECTED_BATCH_BYTES;

/// The maximum decompressed size of `input_len` bytes, for records that the analysis reads even if they are not
/// displayed. This limit is stricter than `MAX_BATCH_SIZE`.
pub(crate) fn max_size_for_analysis(input_len: usize) -> usize {
    input_len.saturating_mul(8).clamp(1 << 10, MAX_BATCH_SIZE)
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

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::lz4::xxh32;
    use super::snappy::XERIAL_HEADER_LEN;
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
            Codec::Zstd => ::zstd::encode_all(plain, 1).unwrap(),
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
