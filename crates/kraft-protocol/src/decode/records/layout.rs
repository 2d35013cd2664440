//! The byte layout of a batch header (Kafka's `DefaultRecordBatch` and `LegacyRecord`).

/// The position of the length field, which is the same in all formats.
pub(super) const LENGTH_AT: usize = 8;
/// The size of the offset and the length field, which the length does not include (Kafka's `Records.LOG_OVERHEAD`).
pub(crate) const LOG_OVERHEAD: usize = 12;
/// The position of the magic byte, which is the same in all formats. In magic 0 and 1, the checksummed bytes start
/// here.
pub(crate) const MAGIC_AT: usize = 16;

// Positions in a batch of magic 2.
pub(crate) const CRC_AT: usize = 17;
/// The checksummed bytes start with the attributes.
pub(crate) const ATTRIBUTES_AT: usize = 21;
pub(super) const LAST_OFFSET_DELTA_AT: usize = 23;
pub(crate) const BASE_TIMESTAMP_AT: usize = 27;
pub(crate) const MAX_TIMESTAMP_AT: usize = 35;
pub(super) const PRODUCER_ID_AT: usize = 43;
pub(super) const BASE_SEQUENCE_AT: usize = 53;
pub(super) const RECORD_COUNT_AT: usize = 57;
/// The records follow the header, so no batch is smaller than this.
pub(crate) const RECORDS_AT: usize = 61;

/// The minimum length of a batch of magic 2, without [`LOG_OVERHEAD`].
pub(super) const MIN_BATCH_LENGTH: i32 = 49;
/// The minimum length of a message of magic 0, without [`LOG_OVERHEAD`].
pub(super) const MIN_MESSAGE_LENGTH: i32 = 14;

// Bits in the attributes of a batch.
pub(crate) const CODEC_BITS: i64 = 0b111;
pub(crate) const LOG_APPEND_TIME_BIT: i64 = 1 << 3;
pub(crate) const TRANSACTIONAL_BIT: i64 = 1 << 4;
pub(crate) const CONTROL_BIT: i64 = 1 << 5;
pub(crate) const DELETE_HORIZON_BIT: i64 = 1 << 6;

/// The `N` bytes at position `at`, or `None` if `bytes` is too short.
pub(super) fn bytes_at<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

/// The length field of the batch or message at the start of `bytes`, or `None` if `bytes` is too short.
pub(super) fn declared_length(bytes: &[u8]) -> Option<i32> {
    bytes_at(bytes, LENGTH_AT).map(i32::from_be_bytes)
}

/// The size in bytes of the batch at the start of `bytes`, including its offset and length field. `None` if the length
/// field is missing, or too small for the format that the magic byte names.
pub fn batch_size(bytes: &[u8]) -> Option<usize> {
    let length = declared_length(bytes)?;
    let is_old_format = matches!(bytes.get(MAGIC_AT), Some(0 | 1));
    let min_length = if is_old_format {
        MIN_MESSAGE_LENGTH
    } else {
        MIN_BATCH_LENGTH
    };
    if length < min_length {
        return None;
    }
    Some(LOG_OVERHEAD + length as usize)
}

/// Whether `bytes` can be the start of a batch: they end before its magic byte, or have a possible length.
pub fn may_start_batch(bytes: &[u8]) -> bool {
    bytes.len() <= MAGIC_AT || batch_size(bytes).is_some()
}
