//! Turns batches whose outcome is known into records, one at a time.

use std::collections::VecDeque;

use kraft_protocol::decode::records::{
    BatchError, BatchHeader, RawRecord, RecordCursor, RecordTime, batch_size, has_wrong_checksum, may_start_batch,
};
use kraft_protocol::decode::{METADATA_TOPIC, connect};
use kraft_protocol::object_tree::Value;
use kraft_state::facts::Acknowledgment;

use super::record::{Record, RecordHeader, RecordStatus, TimestampType};
use super::transfer::{Delivery, PartitionBatches, Transfer};
use super::unread::UnreadRecords;
use crate::coordinator_json::{CoordinatorJson, coordinator_json};

/// The maximum number of headers in a record. A header may have two bytes on the wire, and takes 64 in memory.
const MAX_HEADERS: u32 = 100_000;

/// The work for a record that is read but not exported, in the values of a [`WorkBudget`](kraft_protocol::bytes::WorkBudget).
const VALUES_PER_SKIPPED_RECORD: usize = 6;

/// The transfers whose records were not all returned yet.
#[derive(Debug, Default)]
pub(super) struct RecordQueue {
    transfers: VecDeque<Transfer>,
    /// The position in the first transfer.
    position: QueuePosition,
    cursor: RecordCursor,
}

/// A position in a [`Transfer`].
#[derive(Clone, Copy, Debug, Default)]
struct QueuePosition {
    /// The index in [`Transfer::partitions`].
    partition: usize,
    /// The byte offset of the next batch in that partition.
    next_batch: usize,
    /// The number of records that were read from that partition.
    records_read: i64,
    /// The result of [`batch_status`] for the current batch.
    batch_status: RecordStatus,
}

impl RecordQueue {
    pub(super) fn push(&mut self, transfer: Transfer) {
        self.transfers.push_back(transfer);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.transfers.is_empty()
    }

    /// Removes the next record. Returns `None` if the queue is empty. Batches that cannot be read are counted in
    /// `unread`.
    pub(super) fn pop(&mut self, unread: &mut UnreadRecords) -> Option<Record> {
        loop {
            let transfer = self.transfers.front()?;
            let Some(raw) = self.cursor.next_record() else {
                self.open_next_batch(unread);
                continue;
            };
            let result = raw.and_then(|raw| self.position.to_record(&raw, transfer));
            self.position.records_read += 1;
            let transfer = &mut self.transfers[0];
            let result = match result {
                Ok(Some(record)) => return Some(record),
                Ok(None) => spend_on_skipped_record(transfer),
                Err(error) => Err(error),
            };
            if let Err(error) = result {
                unread.add_batch(error, transfer);
                self.cursor.close();
                self.position.forget_offsets(transfer);
            }
        }
    }

    /// Moves to the next batch, partition or transfer. The queue must not be empty.
    fn open_next_batch(&mut self, unread: &mut UnreadRecords) {
        let position = &mut self.position;
        let transfer = &mut self.transfers[0];
        let Some(partition) = transfer.partitions.get_mut(position.partition) else {
            self.transfers.pop_front();
            *position = QueuePosition::default();
            return;
        };
        let rest = &partition.bytes[position.next_batch..];
        let Some(batch) = batch_size(rest).and_then(|size| rest.get(..size)) else {
            if !is_normal_end(rest, &partition.delivery) {
                unread.add_batch(BatchError::Malformed, transfer);
            }
            *position = QueuePosition {
                partition: position.partition + 1,
                ..QueuePosition::default()
            };
            return;
        };
        position.next_batch += batch.len();

        let header = BatchHeader::parse(batch);
        position.batch_status = batch_status(batch, header, &mut partition.delivery);
        // Transaction markers never reach an application. A producer that sends one gets an error, which is shown.
        let is_fetched = !matches!(partition.delivery, Delivery::Produced(_));
        if is_fetched && header.is_some_and(|header| header.is_control) {
            return;
        }
        if let Err(error) = self.cursor.open(batch, &mut transfer.budget) {
            unread.add_batch(error, transfer);
            position.forget_offsets(transfer);
        }
    }
}

/// Subtracts a record that the client has not asked for from the budget. Exported records are not charged.
fn spend_on_skipped_record(transfer: &mut Transfer) -> Result<(), BatchError> {
    let left = transfer.budget.values.checked_sub(VALUES_PER_SKIPPED_RECORD);
    transfer.budget.values = left.ok_or(BatchError::TooLarge)?;
    Ok(())
}

/// Whether the bytes after the last complete batch hide no records. A broker cuts a response at its size limit, and
/// the consumer fetches that batch again.
fn is_normal_end(rest: &[u8], delivery: &Delivery) -> bool {
    match delivery {
        Delivery::Produced(_) => rest.is_empty(),
        Delivery::Fetched { .. } | Delivery::Acquired(_) => may_start_batch(rest),
    }
}

/// The status of the records in a batch, unless the response that has delivered or rejected them says more.
fn batch_status(batch: &[u8], header: Option<BatchHeader>, delivery: &mut Delivery) -> RecordStatus {
    let is_aborted = match (header, delivery) {
        (Some(header), Delivery::Fetched { aborted, .. }) => header.is_aborted(aborted),
        _ => false,
    };
    if has_wrong_checksum(batch) {
        RecordStatus::Corrupt
    } else if is_aborted {
        RecordStatus::Aborted
    } else {
        RecordStatus::Ok
    }
}

/// The values of a record that depend on its [`Delivery`].
struct RecordOutcome {
    offset: Option<i64>,
    time: Option<RecordTime>,
    status: RecordStatus,
}

impl QueuePosition {
    /// Gives up the offsets of the remaining produced records in the partition, after some could not be counted.
    fn forget_offsets(&self, transfer: &mut Transfer) {
        if let Delivery::Produced(Some(acknowledgment)) = &mut transfer.partitions[self.partition].delivery {
            acknowledgment.base_offset = None;
        }
    }

    /// Converts the record at this position. Returns `Ok(None)` if the client has not asked for it.
    fn to_record(self, raw: &RawRecord, transfer: &Transfer) -> Result<Option<Record>, BatchError> {
        let partition = &transfer.partitions[self.partition];
        let Some(outcome) = self.outcome(raw, &partition.delivery) else {
            return Ok(None);
        };
        let topic = Some(partition.topic.name.clone());
        let (topic, topic_id) = if partition.topic.is_id {
            (None, topic)
        } else {
            (topic, None)
        };
        let client_id = transfer.client_id.as_deref().map(String::from_utf8_lossy);
        let mut record = Record {
            topic,
            topic_id,
            partition: partition.index,
            offset: outcome.offset,
            timestamp: outcome.time.and_then(to_timestamp),
            broker: transfer.broker,
            headers: Vec::new(),
            key: Value::Null,
            payload: Value::Null,
            key_decoded: None,
            payload_decoded: None,
            direction: transfer.direction,
            frame: transfer.frame,
            client_id: client_id.map(String::from),
            client_address: transfer.client_address,
            transactional_id: transfer.transactional_id.clone(),
            status: outcome.status,
            layout_version: transfer.layout_version,
        };
        add_content(raw, partition, &mut record)?;
        decode_coordinator_record(&mut record);
        Ok(Some(record))
    }

    /// The outcome of a record. Returns `None` if it is only sent because it shares a batch with others.
    fn outcome(self, raw: &RawRecord, delivery: &Delivery) -> Option<RecordOutcome> {
        let is_wanted = match (delivery, raw.offset) {
            (Delivery::Produced(acknowledgment), _) => return Some(self.produced_outcome(raw, *acknowledgment)),
            (_, None) => true,
            (Delivery::Fetched { fetch_offset, .. }, Some(offset)) => fetch_offset.is_none_or(|first| offset >= first),
            (Delivery::Acquired(ranges), Some(offset)) => {
                let starting_earlier = &ranges[..ranges.partition_point(|range| range.start <= offset)];
                starting_earlier.last().is_some_and(|range| range.contains(&offset))
            }
        };
        if !is_wanted {
            return None;
        }
        Some(RecordOutcome {
            offset: raw.offset,
            time: raw.time,
            status: self.batch_status,
        })
    }

    fn produced_outcome(self, raw: &RawRecord, acknowledgment: Option<Acknowledgment>) -> RecordOutcome {
        let Some(acknowledgment) = acknowledgment else {
            return RecordOutcome {
                offset: None,
                time: raw.time,
                status: RecordStatus::Unacknowledged,
            };
        };
        let log_append_time = acknowledgment.log_append_time.map(|millis| RecordTime {
            millis,
            is_log_append_time: true,
        });
        RecordOutcome {
            offset: acknowledgment
                .base_offset
                .and_then(|base| base.checked_add(self.records_read)),
            time: log_append_time.or(raw.time),
            status: match acknowledgment.error {
                0 => self.batch_status,
                code => RecordStatus::Error(code),
            },
        }
    }
}

fn to_timestamp(time: RecordTime) -> Option<(TimestampType, i64)> {
    /// Kafka's `RecordBatch.NO_TIMESTAMP`.
    const NO_TIMESTAMP: i64 = -1;
    match time.millis {
        NO_TIMESTAMP => None,
        millis if time.is_log_append_time => Some((TimestampType::LogAppendTime, millis)),
        millis => Some((TimestampType::CreateTime, millis)),
    }
}

/// Copies the key, the value and the headers, except for those that the protocol tree hides.
fn add_content(raw: &RawRecord, partition: &PartitionBatches, record: &mut Record) -> Result<(), BatchError> {
    let fields = raw.fields;
    // The metadata log has passwords and keys.
    let is_metadata_log = partition.topic.name.as_bytes() == METADATA_TOPIC;
    let to_value = |bytes: Option<&[u8]>| match bytes {
        None => Value::Null,
        Some(bytes) if is_metadata_log || connect::is_secret(fields.key.unwrap_or_default(), bytes) => Value::Hidden,
        Some(bytes) => Value::Bytes(bytes.to_vec()),
    };
    record.key = to_value(fields.key);
    record.payload = to_value(fields.value);

    if fields.header_count() > Some(MAX_HEADERS) {
        return Err(BatchError::TooLarge);
    }
    let visited = fields.visit_headers(|key, value| {
        if !is_metadata_log {
            record.headers.push(RecordHeader {
                key: String::from_utf8_lossy(key).into_owned(),
                value: value.map_or(Value::Null, |bytes| Value::Bytes(bytes.to_vec())),
            });
        }
    });
    visited.ok_or(BatchError::Malformed)
}

/// Fills in `key_decoded` and `payload_decoded`, if the record belongs to a coordinator, as in `__consumer_offsets`.
fn decode_coordinator_record(record: &mut Record) {
    if let Some(json) = as_coordinator_record(record) {
        record.key_decoded = Some(json.key);
        record.payload_decoded = json.value;
    }
}

fn as_coordinator_record(record: &Record) -> Option<CoordinatorJson> {
    let topic = record.topic.as_deref().map(str::as_bytes);
    match (&record.key, &record.payload) {
        (Value::Bytes(key), Value::Bytes(value)) => coordinator_json(topic, key, Some(value)),
        (Value::Bytes(key), Value::Null) => coordinator_json(topic, key, None),
        _ => None,
    }
}
