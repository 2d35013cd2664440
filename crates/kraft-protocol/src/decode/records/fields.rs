//! The ids under which the fields of batches and records appear on the tape. The compiler checks the paths.

use crate::bytes::FieldId;
use crate::schema::messages::{BATCHES, CONTROL_RECORDS, MESSAGE_SETS, METADATA_RECORDS, VERSIONED};

/// A record batch (magic 2).
pub const RECORD_BATCH: FieldId = BATCHES.id_of("RecordBatch");
/// The offset of the first record of a batch.
pub(crate) const BASE_OFFSET: FieldId = BATCHES.id_of("RecordBatch.BaseOffset");
pub(super) const BATCH_LENGTH: FieldId = BATCHES.id_of("RecordBatch.BatchLength");
/// The epoch of the leader that wrote the batch.
pub(super) const LEADER_EPOCH: FieldId = BATCHES.id_of("RecordBatch.PartitionLeaderEpoch");
pub(super) const MAGIC: FieldId = BATCHES.id_of("RecordBatch.Magic");
pub(super) const CRC: FieldId = BATCHES.id_of("RecordBatch.Crc");
pub(super) const CRC_STATUS: FieldId = BATCHES.id_of("RecordBatch.CrcStatus");
pub(super) const ATTRIBUTES: FieldId = BATCHES.id_of("RecordBatch.Attributes");
pub(super) const COMPRESSION: FieldId = BATCHES.id_of("RecordBatch.Compression");
pub(super) const TIMESTAMP_TYPE: FieldId = BATCHES.id_of("RecordBatch.TimestampType");
pub(super) const IS_TRANSACTIONAL: FieldId = BATCHES.id_of("RecordBatch.IsTransactional");
pub(super) const IS_CONTROL: FieldId = BATCHES.id_of("RecordBatch.IsControlBatch");
pub(super) const HAS_DELETE_HORIZON: FieldId = BATCHES.id_of("RecordBatch.HasDeleteHorizon");
pub(super) const LAST_OFFSET_DELTA: FieldId = BATCHES.id_of("RecordBatch.LastOffsetDelta");
pub(super) const BASE_TIMESTAMP: FieldId = BATCHES.id_of("RecordBatch.BaseTimestamp");
pub(super) const MAX_TIMESTAMP: FieldId = BATCHES.id_of("RecordBatch.MaxTimestamp");
pub(super) const PRODUCER_ID: FieldId = BATCHES.id_of("RecordBatch.ProducerId");
pub(super) const PRODUCER_EPOCH: FieldId = BATCHES.id_of("RecordBatch.ProducerEpoch");
pub(super) const BASE_SEQUENCE: FieldId = BATCHES.id_of("RecordBatch.BaseSequence");
pub(super) const RECORDS: FieldId = BATCHES.id_of("RecordBatch.Records");
pub(super) const UNCOMPRESSED_SIZE: FieldId = BATCHES.id_of("RecordBatch.UncompressedSize");
/// Records that could not be decompressed.
pub(crate) const COMPRESSED_RECORDS: FieldId = BATCHES.id_of("RecordBatch.Compressed");
/// Bytes of a batch or record that are not decoded.
pub(crate) const REST: FieldId = BATCHES.id_of("RecordBatch.Rest");

/// One record of a batch.
pub const RECORD: FieldId = BATCHES.id_of("RecordBatch.Records.Record");
pub(super) const RECORD_LENGTH: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Length");
pub(super) const RECORD_ATTRIBUTES: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Attributes");
pub(super) const TIMESTAMP_DELTA: FieldId = BATCHES.id_of("RecordBatch.Records.Record.TimestampDelta");
/// The offset of a record relative to its batch.
pub const OFFSET_DELTA: FieldId = BATCHES.id_of("RecordBatch.Records.Record.OffsetDelta");
/// The timestamp delta and the offset delta of a record. On the tape, the absolute value follows each of them, if it
/// is known.
pub const DELTAS: [FieldId; 2] = [TIMESTAMP_DELTA, OFFSET_DELTA];
/// The absolute offset of a record. In a Produce request, a record only has it once the response is known.
pub(super) const RECORD_OFFSET: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Offset");
/// The absolute timestamp of a record, in milliseconds since the Unix epoch.
pub(super) const RECORD_TIMESTAMP: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Timestamp");
/// The key of a record in a batch.
pub const RECORD_KEY: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Key");
/// The value of a record in a batch.
pub const RECORD_VALUE: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Value");
pub(super) const RECORD_HEADERS: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Headers");
/// A header of a record.
pub const RECORD_HEADER: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Headers.RecordHeader");
pub(super) const RECORD_HEADER_KEY: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Headers.RecordHeader.Key");
/// The value of a record header.
pub const RECORD_HEADER_VALUE: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Headers.RecordHeader.Value");

/// An entry of a message set (magic 0 or 1).
pub const SET_ENTRY: FieldId = MESSAGE_SETS.id_of("RecordSet");
pub(super) const SET_OFFSET: FieldId = MESSAGE_SETS.id_of("RecordSet.Offset");
pub(super) const SET_SIZE: FieldId = MESSAGE_SETS.id_of("RecordSet.MessageSize");
pub(super) const SET_CRC: FieldId = MESSAGE_SETS.id_of("RecordSet.Crc");
pub(super) const SET_CRC_STATUS: FieldId = MESSAGE_SETS.id_of("RecordSet.CrcStatus");
pub(super) const SET_MAGIC: FieldId = MESSAGE_SETS.id_of("RecordSet.Magic");
pub(super) const SET_ATTRIBUTES: FieldId = MESSAGE_SETS.id_of("RecordSet.Attributes");
pub(super) const SET_COMPRESSION: FieldId = MESSAGE_SETS.id_of("RecordSet.Compression");
/// The absolute offset of a message in a message set.
pub(crate) const SET_RECORD_OFFSET: FieldId = MESSAGE_SETS.id_of("RecordSet.RecordOffset");
pub(super) const SET_UNCOMPRESSED_SIZE: FieldId = MESSAGE_SETS.id_of("RecordSet.UncompressedSize");
pub(super) const SET_TIMESTAMP: FieldId = MESSAGE_SETS.id_of("RecordSet.Timestamp");
/// The key of a message of magic 0 or 1.
pub const SET_KEY: FieldId = MESSAGE_SETS.id_of("RecordSet.Key");
/// The value of a message of magic 0 or 1.
pub const SET_VALUE: FieldId = MESSAGE_SETS.id_of("RecordSet.Value");
pub(super) const SET_REST: FieldId = MESSAGE_SETS.id_of("RecordSet.Rest");

/// A metadata record, which is the value of a record in the metadata log.
pub const METADATA_RECORD: FieldId = METADATA_RECORDS.id_of("MetadataRecord");
pub(super) const METADATA_FRAME_VERSION: FieldId = METADATA_RECORDS.id_of("MetadataRecord.FrameVersion");
/// The type of a metadata record.
pub(crate) const METADATA_TYPE: FieldId = METADATA_RECORDS.id_of("MetadataRecord.Type");
pub(super) const METADATA_VERSION: FieldId = METADATA_RECORDS.id_of("MetadataRecord.Version");

/// The key of a control record, which consists of a version and a type.
pub(super) const CONTROL_RECORD: FieldId = CONTROL_RECORDS.id_of("ControlRecord");
pub(super) const CONTROL_KEY_VERSION: FieldId = CONTROL_RECORDS.id_of("ControlRecord.Version");
/// The type of a control record.
pub(crate) const CONTROL_TYPE: FieldId = CONTROL_RECORDS.id_of("ControlRecord.Type");
/// The version at the start of the value of a transaction marker.
pub(super) const MARKER_VERSION: FieldId = VERSIONED.id_of("Version");
