//! Writes batches and records (Kafka's `DefaultRecordBatch` and `DefaultRecord`), and old messages (`LegacyRecord`).

use super::varint::{varint_size, write_varint};
use crate::decode::crc;
use crate::decode::records::layout::{ATTRIBUTES_AT, CRC_AT, LOG_OVERHEAD, MAGIC_AT, RECORDS_AT};

/// The header of a batch of magic 2, without its length and its checksum.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs, reason = "schema/descriptions.txt describes these fields")]
pub struct NewBatch {
    pub base_offset: i64,
    pub leader_epoch: i32,
    pub attributes: i16,
    pub last_offset_delta: i32,
    pub base_timestamp: i64,
    pub max_timestamp: i64,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub base_sequence: i32,
    pub count: i32,
}

impl NewBatch {
    /// A batch without records, time, leader and producer.
    pub const EMPTY: NewBatch = NewBatch {
        base_offset: 0,
        leader_epoch: -1,
        attributes: 0,
        last_offset_delta: -1,
        base_timestamp: -1,
        max_timestamp: -1,
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        count: 0,
    };

    /// Appends the batch. `records` are already compressed, if the attributes say so.
    pub fn write(&self, records: &[u8], out: &mut Vec<u8>) {
        let start = out.len();
        out.extend(self.base_offset.to_be_bytes());
        out.extend(((RECORDS_AT - LOG_OVERHEAD + records.len()) as u32).to_be_bytes());
        out.extend(self.leader_epoch.to_be_bytes());
        out.extend([2, 0, 0, 0, 0]);
        out.extend(self.attributes.to_be_bytes());
        out.extend(self.last_offset_delta.to_be_bytes());
        out.extend(self.base_timestamp.to_be_bytes());
        out.extend(self.max_timestamp.to_be_bytes());
        out.extend(self.producer_id.to_be_bytes());
        out.extend(self.producer_epoch.to_be_bytes());
        out.extend(self.base_sequence.to_be_bytes());
        out.extend(self.count.to_be_bytes());
        out.extend_from_slice(records);

        let batch = &mut out[start..];
        let checksum = crc::castagnoli(&batch[ATTRIBUTES_AT..]);
        batch[CRC_AT..ATTRIBUTES_AT].copy_from_slice(&checksum.to_be_bytes());
    }
}

/// A record of magic 2. `None` stands for null.
#[derive(Clone, Copy, Debug, Default)]
#[allow(missing_docs, reason = "schema/descriptions.txt describes these fields")]
pub struct NewRecord<'a> {
    pub attributes: i8,
    pub timestamp_delta: i64,
    pub offset_delta: i32,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: &'a [(&'a [u8], Option<&'a [u8]>)],
}

impl NewRecord<'_> {
    /// Appends the record with its length.
    pub fn write(&self, out: &mut Vec<u8>) {
        let header_count = self.headers.len() as i64;
        let headers = self.headers.iter().flat_map(|(key, value)| [Some(*key), *value]);
        let contents = [self.key, self.value].into_iter().chain(headers.clone());
        let size_of = |content: Option<&[u8]>| varint_size(length_of(content)) + content.map_or(0, <[u8]>::len);
        let numbers = [self.timestamp_delta, self.offset_delta.into(), header_count];
        let size = 1 + numbers.map(varint_size).iter().sum::<usize>() + contents.map(size_of).sum::<usize>();

        write_varint(size as i64, out);
        out.push(self.attributes as u8);
        write_varint(self.timestamp_delta, out);
        write_varint(self.offset_delta.into(), out);
        write_content(self.key, out);
        write_content(self.value, out);
        write_varint(header_count, out);
        for content in headers {
            write_content(content, out);
        }
    }
}

fn length_of(content: Option<&[u8]>) -> i64 {
    content.map_or(-1, |bytes| bytes.len() as i64)
}

fn write_content(content: Option<&[u8]>, out: &mut Vec<u8>) {
    write_varint(length_of(content), out);
    out.extend_from_slice(content.unwrap_or_default());
}

/// A message of magic 0 or 1.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewMessage<'a> {
    /// Its offset.
    pub offset: i64,
    /// With a codec in these bits, the value is a compressed set of messages.
    pub attributes: i8,
    /// `None` for magic 0.
    pub timestamp: Option<i64>,
    /// `None` for null.
    pub key: Option<&'a [u8]>,
    /// `None` for null.
    pub value: Option<&'a [u8]>,
}

impl NewMessage<'_> {
    /// Appends the message with its offset and its size.
    pub fn write(&self, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend(self.offset.to_be_bytes());
        out.resize(start + MAGIC_AT, 0);
        out.extend([u8::from(self.timestamp.is_some()), self.attributes as u8]);
        out.extend(self.timestamp.into_iter().flat_map(i64::to_be_bytes));
        for content in [self.key, self.value] {
            out.extend((length_of(content) as i32).to_be_bytes());
            out.extend_from_slice(content.unwrap_or_default());
        }

        let message = &mut out[start..];
        let size = (message.len() - LOG_OVERHEAD) as u32;
        let checksum = crc::ieee(&message[MAGIC_AT..]);
        message[size_of::<i64>()..LOG_OVERHEAD].copy_from_slice(&size.to_be_bytes());
        message[LOG_OVERHEAD..MAGIC_AT].copy_from_slice(&checksum.to_be_bytes());
    }
}
