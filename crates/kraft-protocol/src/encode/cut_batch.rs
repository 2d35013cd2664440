//! Copies the batch that a broker has cut off at the end of a response. Its checksum and its length cover bytes that were
//! never sent, so it cannot be edited.

use serde_json_borrow::Value as Json;

use super::batch::NewBatch;
use super::encoder::Encoder;
use super::error::{EncodeError, ErrorPath, Result};
use super::object::{Object, read_base64};
use super::records::{CUT_BATCH, Place, take_attributes, write_record};
use crate::bytes::WorkBudget;
use crate::decode::compression::MAX_BATCH_SIZE;
use crate::decode::records::layout::{MAGIC_AT, RECORDS_AT};
use crate::decode::records::take_record;
use crate::decode::{Codec, decompress};

impl Encoder<'_> {
    /// Appends the bytes of a cut batch. The other keys of its `object` must still be what was decoded from them.
    pub(super) fn write_cut_batch(&mut self, base64: &Json, object: &mut Object, place: Place) -> Result<()> {
        let bytes = read_base64(base64).in_key(CUT_BATCH)?;
        if bytes.get(MAGIC_AT) == Some(&2) && !is_unchanged(&bytes, object, place)? {
            let text =
                "disagrees with the other keys of its batch. A cut batch cannot be edited, but it can be removed";
            return Err(EncodeError::of_key(CUT_BATCH, text));
        }
        self.out.extend(bytes);
        Ok(())
    }
}

/// Whether the header and the complete records of a batch of magic 2 have the values in `object`.
fn is_unchanged(bytes: &[u8], object: &mut Object, place: Place) -> Result<bool> {
    /// The positions in a header of its length, its checksum and its count, which are computed.
    const COMPUTED: [std::ops::Range<usize>; 3] = [8..12, 17..21, 57..61];
    /// The positions at which the fields of a header end.
    const FIELD_ENDS: [usize; 11] = [8, 16, 17, 23, 27, 35, 43, 51, 53, 57, 61];

    let mut batch = NewBatch {
        base_offset: object.take_int("BaseOffset")?.unwrap_or(0),
        leader_epoch: object.take_int("PartitionLeaderEpoch")?.unwrap_or(0),
        attributes: take_attributes(object)?,
        last_offset_delta: object.take_int("LastOffsetDelta")?.unwrap_or(0),
        base_timestamp: object.take_int("BaseTimestamp")?.unwrap_or(0),
        max_timestamp: object.take_int("MaxTimestamp")?.unwrap_or(0),
        producer_id: object.take_int("ProducerId")?.unwrap_or(0),
        producer_epoch: object.take_int("ProducerEpoch")?.unwrap_or(0),
        base_sequence: object.take_int("BaseSequence")?.unwrap_or(0),
        count: 0,
    };
    let mut encoded = Vec::new();
    batch.write(&[], &mut encoded);
    let printed_end = FIELD_ENDS.into_iter().rfind(|end| *end <= bytes.len()).unwrap_or(0);
    let mut printed = (0..printed_end).filter(|at| !COMPUTED.iter().any(|range| range.contains(at)));
    if printed.any(|at| encoded[at] != bytes[at]) {
        return Ok(false);
    }

    let mut payload = bytes.get(RECORDS_AT..).unwrap_or_default();
    let mut plain = Vec::new();
    if let Some(codec) = Codec::from_attributes(batch.attributes as u16) {
        decompress(
            codec,
            payload,
            false,
            MAX_BATCH_SIZE,
            &mut WorkBudget::of_message(bytes.len()),
            &mut plain,
        );
        payload = &plain;
    }
    for (index, record) in object.take_array("Records")?.iter().enumerate() {
        let before = payload;
        if take_record(&mut payload).is_none() {
            break;
        }
        encoded.clear();
        write_record(record, &mut batch, place, &mut encoded)
            .in_element(index)
            .in_key("Records")?;
        if encoded != before[..before.len() - payload.len()] {
            return Ok(false);
        }
    }
    Ok(true)
}
