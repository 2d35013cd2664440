//! Decodes record batches (magic 2) and message sets (magic 0 and 1) in fields of type `records`, and the metadata
//! records, coordinator records and control records inside them.
//!
//! Each batch starts with its length, so a fault in one batch does not affect the next one. The last batch of a
//! response may be incomplete, because brokers fill a response up to a number of bytes; this is normal, and its fault
//! `CutBatch` only has the severity `Chat`. Compressed records are decompressed into a buffer of the tape, whose size
//! is limited.
//!
//! Sources: Kafka's `DefaultRecordBatch`, `DefaultRecord`, `LegacyRecord`, `AbstractLegacyRecordBatch`,
//! `ControlRecordUtils`, `MetadataRecordSerde` (`AbstractApiMessageSerde`).

mod batch;
mod check;
mod compressed;
mod control;
mod coordinator;
mod count;
mod cursor;
mod decoder;
mod digest;
mod fields;
mod header;
pub(crate) mod layout;
mod metadata;
mod offsets;
mod recognize;
mod record;
mod row;
mod tally;

pub(crate) use self::batch::CHECKSUM_UNVERIFIED;
pub use self::control::CONTROL_VALUES;
pub(super) use self::control::control_message;
pub(super) use self::coordinator::recognize_topic;
pub use self::count::{ALL_OFFSETS, count_records, wanted_offsets};
pub(crate) use self::cursor::take_legacy_message;
pub use self::cursor::{BatchError, RawRecord, RecordCursor, RecordTime};
pub(super) use self::decoder::BatchDecoder;
pub use self::decoder::BatchOrigin;
pub use self::digest::{Decompression, RecordDigest, RecordDigester};
pub(crate) use self::fields::{BASE_OFFSET, COMPRESSED_RECORDS, CONTROL_TYPE, METADATA_TYPE, REST, SET_RECORD_OFFSET};
pub use self::fields::{
    DELTAS, METADATA_RECORD, OFFSET_DELTA, RECORD, RECORD_BATCH, RECORD_HEADER, RECORD_HEADER_VALUE, RECORD_KEY,
    RECORD_VALUE, SET_ENTRY, SET_KEY, SET_VALUE,
};
pub(crate) use self::header::take_record;
pub use self::header::{
    BatchHeader, CompressedBatch, RecordFields, batch_checksums, batch_headers, has_wrong_checksum,
};
pub use self::layout::{batch_size, may_start_batch};
pub(super) use self::offsets::RecordOffsets;
pub(super) use self::recognize::{MetadataRecognizer, may_contain_secret_record};
pub use self::recognize::{
    batch_magic, is_secret_metadata_record, record_size, starts_like_batch, starts_with_intact_batch,
};
pub(crate) use self::tally::OffsetRange;
pub use self::tally::RecordTally;
