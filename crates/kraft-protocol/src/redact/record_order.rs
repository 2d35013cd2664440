//! Hides the order in which a coordinator has written to partitions. It goes through hash maps, so that order would confirm
//! the guess of a topic's name.

use super::copy::CleanCopy;
use crate::decode::crc;
use crate::decode::records::layout::{
    ATTRIBUTES_AT, BASE_TIMESTAMP_AT, CRC_AT, MAGIC_AT, MAX_TIMESTAMP_AT, RECORDS_AT,
};
use crate::decode::records::{BatchHeader, batch_size, has_wrong_checksum, take_record};
use crate::encode::NewRecord;

/// Rounds the times of a transaction marker down. The markers of one transaction are written within a millisecond or two.
pub(super) fn round_marker_time(batch: &mut CleanCopy) {
    const STEP_MS: i64 = 100;

    for at in [BASE_TIMESTAMP_AT, MAX_TIMESTAMP_AT] {
        let time = batch
            .source
            .get(at..)
            .and_then(<[u8]>::first_chunk)
            .map(|bytes| i64::from_be_bytes(*bytes));
        if let Some(time @ 0..) = time {
            batch.put(at, &(time - time % STEP_MS).to_be_bytes());
        }
    }
}

/// Sorts the overwritten records in each clean batch of a coordinator by their sizes. The size of a key shows which topic a
/// committed offset is for.
pub(super) fn sort_records(mut batches: &mut [u8]) {
    while let Some((batch, rest)) = batch_size(batches).and_then(|size| batches.split_at_mut_checked(size)) {
        let is_plain =
            BatchHeader::parse(batch).is_some_and(|header| header.codec().is_none() && header.record_count() > 1);
        if is_plain
            && batch[MAGIC_AT] == 2
            && !has_wrong_checksum(batch)
            && let Some(sorted) = sorted_records(&batch[RECORDS_AT..])
        {
            batch[RECORDS_AT..].copy_from_slice(&sorted);
            let checksum = crc::castagnoli(&batch[ATTRIBUTES_AT..]);
            batch[CRC_AT..ATTRIBUTES_AT].copy_from_slice(&checksum.to_be_bytes());
        }
        batches = rest;
    }
}

/// Returns `None` if the result would have another size. Offsets and times stay in their places.
fn sorted_records(records: &[u8]) -> Option<Vec<u8>> {
    let mut rest = records;
    let (deltas, mut contents): (Vec<_>, Vec<_>) = std::iter::from_fn(|| take_record(&mut rest)).unzip();
    contents.sort_by_key(|fields| [fields.key, fields.value].map(|bytes| (bytes.map(<[u8]>::len), bytes)));
    let mut sorted = Vec::with_capacity(records.len());
    for (deltas, fields) in deltas.into_iter().zip(contents) {
        let record = NewRecord {
            timestamp_delta: deltas.timestamp,
            offset_delta: deltas.offset.try_into().ok()?,
            key: fields.key,
            value: fields.value,
            ..NewRecord::default()
        };
        record.write(&mut sorted);
    }
    (sorted.len() == records.len()).then_some(sorted)
}
