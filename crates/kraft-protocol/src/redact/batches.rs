//! Keeps the headers of batches, and the lengths, timestamps and offsets of their records. A valid batch gets a new
//! checksum, and a corrupt one stays corrupt.

use super::codecs::compress_like;
use super::copy::{CleanCopy, FILLER};
use super::placeholders::{self, schema_prefix};
use super::pseudonyms::{Pseudonyms, TextKind};
use super::record_order::round_marker_time;
use crate::bytes::{DecompressedBatches, WorkBudget};
use crate::decode::compression::MAX_BATCH_SIZE;
use crate::decode::records::layout::{ATTRIBUTES_AT, CRC_AT, LOG_OVERHEAD, MAGIC_AT, RECORDS_AT};
use crate::decode::records::{BatchHeader, batch_size, has_wrong_checksum, take_legacy_message, take_record};
use crate::decode::schema_registry::{CONFLUENT_HEADER_VERSION, is_schema_header};
use crate::decode::{Codec, DecompressOutcome, crc, decompress};

/// If the header of a batch without a valid checksum declares more records, it probably consists of other bytes.
const MAX_UNPROVEN_COUNT: u32 = 65_535;

/// What compressed data consists of.
#[derive(Clone, Copy)]
enum Content {
    /// This many records of magic 2.
    Records(u32),
    /// Messages of this magic, which is 0 or 1.
    Messages(u8),
}

/// Cleans a `records` field.
pub(super) struct BatchCleaner<'a> {
    names: &'a mut Pseudonyms,
    /// The records of the message that need not be decompressed again.
    decompressed: &'a DecompressedBatches,
    /// The decompression that the message may still cause.
    budget: &'a mut WorkBudget,
    /// Whether there were compressed records whose clean copy did not fit.
    pub(super) has_misfit: bool,
    /// Whether the current bytes are the content of a compressed message of magic 0 or 1.
    is_in_wrapper: bool,
}

impl<'a> BatchCleaner<'a> {
    pub(super) const fn new(
        names: &'a mut Pseudonyms,
        decompressed: &'a DecompressedBatches,
        budget: &'a mut WorkBudget,
    ) -> BatchCleaner<'a> {
        BatchCleaner {
            names,
            decompressed,
            budget,
            has_misfit: false,
            is_in_wrapper: false,
        }
    }

    /// Cleans consecutive batches, and returns the offset after the last one with a valid checksum.
    ///
    /// A batch that is cut off or corrupt has no checksum that proves it to be one. It is only cleaned if the bytes are
    /// known to start with a batch (`is_aligned`), and it is the first one or follows a valid one. Otherwise, it stays filler.
    pub(super) fn clean(&mut self, copy: &mut CleanCopy, is_aligned: bool) -> usize {
        let mut valid_end = 0;
        let mut at = 0;
        while let Some(size) = copy.source.get(at..).and_then(batch_size) {
            let mut batch = copy.part(at..at + size);
            let is_valid = batch.source.len() == size && !has_wrong_checksum(batch.source);
            let is_expected = is_aligned && at == valid_end;
            match batch.source.get(MAGIC_AT) {
                Some(0 | 1) if is_valid || is_expected => self.clean_message(&mut batch, is_valid),
                Some(2) if is_valid || is_expected => self.clean_batch(&mut batch, is_valid),
                _ => break,
            }
            at += size;
            if is_valid {
                valid_end = at;
            }
        }
        valid_end
    }

    /// Cleans a batch of magic 2.
    fn clean_batch(&mut self, batch: &mut CleanCopy, is_valid: bool) {
        batch.keep(0..CRC_AT);
        let Some(header) = BatchHeader::parse(batch.source) else {
            return;
        };
        if !is_valid && header.record_count() > MAX_UNPROVEN_COUNT {
            return;
        }
        batch.keep(ATTRIBUTES_AT..RECORDS_AT);
        if header.is_control && header.is_transactional {
            round_marker_time(batch);
        }

        let mut records = batch.skip(RECORDS_AT);
        match header.codec() {
            None => clean_records(&mut records, header.is_control, is_valid.then_some(self.names)),
            Some(codec) => self.clean_compressed(&mut records, codec, Content::Records(header.record_count())),
        }
        if is_valid {
            let checksum = crc::castagnoli(&batch.clean[ATTRIBUTES_AT..]);
            batch.put(CRC_AT, &checksum.to_be_bytes());
        }
    }

    /// Cleans a message of magic 0 or 1.
    fn clean_message(&mut self, message: &mut CleanCopy, is_valid: bool) {
        const TIMESTAMP_AT: usize = MAGIC_AT + 2;
        const TWO_LENGTHS: usize = 8;

        message.keep(0..LOG_OVERHEAD);
        message.keep(MAGIC_AT..TIMESTAMP_AT);
        let Some(parsed) = take_legacy_message(&mut { message.source }) else {
            return;
        };
        let contents = [parsed.fields.key, parsed.fields.value].into_iter().flatten();
        let key_at = TIMESTAMP_AT + parsed.time.map_or(0, |_| size_of::<i64>());
        let content_length: usize = contents.clone().map(<[u8]>::len).sum();
        if key_at + TWO_LENGTHS + content_length == message.source.len() {
            keep_between(&mut message.skip(MAGIC_AT), contents);
        }

        // Kafka allows only one level of compression.
        let codec = Codec::from_attributes(parsed.attributes as u16);
        if let (Some(codec), Some(value), false) = (codec, parsed.fields.value, self.is_in_wrapper) {
            let content = Content::Messages(message.source[MAGIC_AT]);
            self.clean_compressed(&mut message.part(message.range_of(value)), codec, content);
        }
        if is_valid {
            let checksum = crc::ieee(&message.clean[MAGIC_AT..]);
            message.put(LOG_OVERHEAD, &checksum.to_be_bytes());
        }
    }

    /// Cleans compressed data. If it cannot be decompressed, it stays filler, which cannot be decompressed either.
    fn clean_compressed(&mut self, data: &mut CleanCopy, codec: Codec, content: Content) {
        let is_wrapper = matches!(content, Content::Messages(_));
        let mut output = Vec::new();
        let (outcome, plain) = match self.decompressed.get(data.source) {
            Some(plain) => (DecompressOutcome::Complete, plain),
            None => {
                let outcome = decompress(codec, data.source, is_wrapper, MAX_BATCH_SIZE, self.budget, &mut output);
                (outcome, &output[..])
            }
        };
        let stream = match outcome {
            DecompressOutcome::Corrupt => return,
            DecompressOutcome::LimitReached => None,
            DecompressOutcome::Complete => {
                let mut buffer = Vec::new();
                let mut records = CleanCopy::new(plain, &mut buffer);
                if is_wrapper {
                    self.is_in_wrapper = true;
                    self.clean(&mut records, true);
                    self.is_in_wrapper = false;
                    compress_like(codec, records.clean, data.source)
                } else {
                    // Filler compresses better than the made-up names of headers.
                    [Some(&mut *self.names), None].into_iter().find_map(|names| {
                        records.clean.fill(FILLER);
                        clean_records(&mut records, false, names);
                        compress_like(codec, records.clean, data.source)
                    })
                }
            }
        };
        // The records are too large to read, or a better compressor has written them.
        let replace_all = || {
            // Snappy can only be padded with data.
            let padding = if codec == Codec::Snappy { data.source.len() } else { 0 };
            let made_up = match content {
                // Each record has another offset, so more than one for each byte could not fit.
                Content::Records(count) => {
                    placeholders::records(plain, (count as usize).min(data.source.len()), padding)
                }
                Content::Messages(magic) => placeholders::message(magic, padding),
            };
            compress_like(codec, &made_up, data.source)
        };
        self.has_misfit |= stream.is_none();
        data.put(0, &stream.or_else(replace_all).unwrap_or_default());
    }
}

/// Cleans uncompressed records of magic 2, up to the first one whose lengths do not add up. After a wrong length, the next
/// one would be a part of the data. Without `names`, the names of headers are overwritten.
fn clean_records(copy: &mut CleanCopy, is_control: bool, mut names: Option<&mut Pseudonyms>) {
    let mut rest = copy.source;
    let mut end = 0;
    let mut contents = Vec::new();
    while let Some((_, fields)) = take_record(&mut rest) {
        contents.clear();
        // A transaction marker has two versions, COMMIT or ABORT, and the epoch of the coordinator.
        let is_marker = matches!(
            (fields.key, fields.value),
            (Some([0, 0, 0, 0 | 1]), Some([0, 0, _, _, _, _]))
        );
        if !(is_control && is_marker) {
            contents.extend([fields.key, fields.value]);
        }
        if fields
            .visit_headers(|key, value| contents.extend([Some(key), value]))
            .is_none()
        {
            break;
        }

        let start = end;
        end = copy.source.len() - rest.len();
        keep_between(&mut copy.part(start..end), contents.iter().flatten().copied());
        for content in [fields.key, fields.value].into_iter().flatten() {
            let mut content = copy.part(copy.range_of(content));
            // The records of an internal topic have been decoded, and are in place already.
            if content.clean.first() == Some(&FILLER) {
                content.put(0, schema_prefix(content.source));
            }
        }
        fields.visit_headers(|name, value| {
            if is_schema_header(name) {
                keep_schema_header(copy, name, value.unwrap_or_default());
            } else if let Some(names) = &mut names {
                names.clean_text(&mut copy.part(copy.range_of(name)), TextKind::Name);
            }
        });
    }
    // With its length, a record that is cut off stays one.
    let continued = copy.source[end..].iter().take(4).take_while(|byte| **byte >= 0x80);
    copy.keep(end..end + continued.count() + 1);
}

/// Keeps what shows that a header names a schema, but not which one.
fn keep_schema_header(copy: &mut CleanCopy, name: &[u8], value: &[u8]) {
    copy.keep(copy.range_of(name));
    if value.first() == Some(&CONFLUENT_HEADER_VERSION) {
        copy.put(copy.range_of(value).start, &[CONFLUENT_HEADER_VERSION]);
    }
}

/// Keeps all bytes other than the `contents`, which are slices of the source in ascending order.
fn keep_between<'a>(copy: &mut CleanCopy, contents: impl Iterator<Item = &'a [u8]>) {
    let mut at = 0;
    for content in contents {
        let range = copy.range_of(content);
        copy.keep(at..range.start);
        at = range.end;
    }
    copy.keep(at..usize::MAX);
}
