//! Summaries of record batches, records, metadata records and control records.

use std::fmt::Write;

use super::batches::{EntryContent, LEGACY_MESSAGE, batch_offsets, write_offsets};
use super::phrases::{self, write_short};
use super::{coordinator, feature, generic};
use crate::bytes::{FieldId, FieldValue, FoundValue, StructView, TapeEvent, node_events};
use crate::decode::records::{CONTROL_RECORD, METADATA_RECORD, OFFSET_DELTA, RECORD_BATCH};
use crate::schema::messages::*;
use crate::schema::values::{self, ValueNames};
use crate::schema::{self, AclFields, CoordinatorTopic, MessageSpec};
use crate::util::NameTable;
use crate::util::text::{kafka_uuid, write_number, write_text};

const RECORD: FieldId = BATCHES.id_of("RecordBatch.Records.Record");
const HEADER: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Headers.RecordHeader");
const KEY: u16 = BATCHES.ord("RecordBatch.Records.Record.Key");
const VALUE: u16 = BATCHES.ord("RecordBatch.Records.Record.Value");
const RECORD_TYPE: FieldId = METADATA_RECORDS.id_of("MetadataRecord.Type");
const CONTROL_TYPE: FieldId = CONTROL_RECORDS.id_of("ControlRecord.Type");

/// The maximum number of bytes of a value that are shown as text.
const MAX_TEXT_LENGTH: usize = 100;

/// Writes the whole text of a record-related tree item, including its title. Returns false, and writes nothing, for any
/// other struct. `is_produced` is whether it is in a Produce request. `names` provides the names of topic ids.
pub fn write_item(id: FieldId, view: &StructView, is_produced: bool, names: &NameTable, out: &mut String) -> bool {
    match id {
        RECORD_BATCH => write_batch(view, is_produced, out),
        RECORD => write_record(view, names, out),
        HEADER => write_header(view, out),
        LEGACY_MESSAGE => write_legacy_message(view, is_produced, out),
        METADATA_RECORD => write_metadata_record(view, names, out),
        CONTROL_RECORD => write_control_record(view, out),
        _ if CoordinatorTopic::of_field(id).is_some() => return coordinator::write_record(view, names, out),
        _ => return false,
    }
    true
}

/// Writes `Record Batch: offsets 4000 to 4011, 12 records (RegisterBroker, 11 Partition)`. A compressed batch continues
/// with `, gzip, 1234 bytes uncompressed`.
fn write_batch(batch: &StructView, is_produced: bool, out: &mut String) {
    const COMPRESSION: u16 = BATCHES.ord("RecordBatch.Compression");
    const UNCOMPRESSED_SIZE: u16 = BATCHES.ord("RecordBatch.UncompressedSize");
    const TRANSACTIONAL: u16 = BATCHES.ord("RecordBatch.IsTransactional");
    const RECORDS: u16 = BATCHES.ord("RecordBatch.Records");

    out.push_str("Record Batch");
    let mut separator = ": ";
    if let Some(offsets) = batch_offsets(batch, is_produced) {
        out.push_str(separator);
        write_offsets(offsets, out);
        separator = ", ";
    }
    let Some((count, _)) = batch.count(RECORDS) else { return };
    out.push_str(separator);
    phrases::write_count(count.into(), "record", "records", out);
    write_record_types(batch.events(), out);
    if let Some(codec @ 1..) = batch.int(COMPRESSION) {
        write_compression(codec, batch.int(UNCOMPRESSED_SIZE), out);
    }
    phrases::write_flag(batch, TRANSACTIONAL, "transactional", out);
}

/// Writes `, gzip, 1234 bytes uncompressed`.
fn write_compression(codec: i64, uncompressed_size: Option<i64>, out: &mut String) {
    let _ = match ValueNames::Enumeration(values::COMPRESSION_TYPES).name_of(codec) {
        Some(name) => write!(out, ", {name}"),
        None => write!(out, ", codec {codec}"),
    };
    if let Some(size) = uncompressed_size {
        let _ = write!(out, ", {size} bytes uncompressed");
    }
}

/// The maximum number of record types that are listed. All others are counted together.
const MAX_RECORD_TYPES: usize = 4;

/// The type of a record.
#[derive(Clone, Copy, PartialEq)]
enum RecordKind {
    Metadata(i64),
    Control(i64),
    /// A record of a coordinator, with the name of its type.
    Coordinator(&'static str),
}

impl RecordKind {
    fn from_event(event: &TapeEvent) -> Option<RecordKind> {
        match *event {
            TapeEvent::Leaf {
                field: RECORD_TYPE,
                value: FieldValue::Int(kind),
                ..
            } => Some(RecordKind::Metadata(kind)),
            TapeEvent::Leaf {
                field: CONTROL_TYPE,
                value: FieldValue::Int(kind),
                ..
            } => Some(RecordKind::Control(kind)),
            _ => coordinator::record_type_of(event).map(|record_type| RecordKind::Coordinator(record_type.name)),
        }
    }

    fn write(self, out: &mut String) {
        let name = match self {
            RecordKind::Metadata(kind) => i16::try_from(kind)
                .ok()
                .and_then(schema::metadata_record)
                .map(short_name)
                .ok_or(kind),
            RecordKind::Control(kind) => ValueNames::Enumeration(values::CONTROL_RECORDS)
                .name_of(kind)
                .ok_or(kind),
            RecordKind::Coordinator(name) => Ok(name),
        };
        let _ = match name {
            Ok(name) => write!(out, "{name}"),
            Err(number) => write!(out, "type {number}"),
        };
    }
}

fn short_name(message: &'static MessageSpec) -> &'static str {
    message.name().strip_suffix("Record").unwrap_or(message.name())
}

/// Writes the types of the metadata, coordinator or control records in these events: ` (RegisterBroker, 11
/// Partition)`. Writes nothing if there are none.
fn write_record_types(events: &[TapeEvent], out: &mut String) {
    let mut counts: [Option<(RecordKind, u32)>; MAX_RECORD_TYPES] = [None; MAX_RECORD_TYPES];
    let mut others = 0;
    for kind in events.iter().filter_map(RecordKind::from_event) {
        let slot = counts
            .iter_mut()
            .find(|slot| slot.is_none_or(|(counted, _)| counted == kind));
        match slot {
            Some(Some((_, count))) => *count += 1,
            Some(free_slot) => *free_slot = Some((kind, 1)),
            None => others += 1,
        }
    }
    if counts[0].is_none() {
        return;
    }

    let mut separator = " (";
    for (kind, count) in counts.into_iter().flatten() {
        out.push_str(separator);
        if count > 1 {
            write_number(count, out);
            out.push(' ');
        }
        kind.write(out);
        separator = ", ";
    }
    if others > 0 {
        out.push_str(", ");
        phrases::write_count(others, "other", "others", out);
    }
    out.push(')');
}

/// Writes the number and types of the metadata or control records in a view: `: 12 records (RegisterBroker, 11
/// Partition)`. Returns whether it has written anything.
pub(crate) fn write_count_and_types(view: &StructView, out: &mut String) -> bool {
    let mut count = 0;
    for kind in view.events().iter().filter_map(RecordKind::from_event) {
        // These belong to other topics than the metadata log, whose records are not always decoded.
        if matches!(kind, RecordKind::Control(0 | 1) | RecordKind::Coordinator(_)) {
            return false;
        }
        count += 1;
    }
    if count == 0 {
        return false;
    }
    out.push_str(": ");
    phrases::write_count(count, "record", "records", out);
    write_record_types(view.events(), out);
    true
}

/// Like [`write_count_and_types`], with the first offset before: ` from 4000: 12 records (RegisterBroker, 11
/// Partition)`.
pub(crate) fn write_offset_and_types(view: &StructView, out: &mut String) -> bool {
    const BASE_OFFSET: FieldId = BATCHES.id_of("RecordBatch.BaseOffset");

    let first_offset = view.events().iter().find_map(|event| match *event {
        TapeEvent::Leaf {
            field: BASE_OFFSET,
            value: FieldValue::Int(offset),
            ..
        } => Some(offset),
        _ => None,
    });
    let original_length = out.len();
    if let Some(offset) = first_offset {
        let _ = write!(out, " from {offset}");
    }
    let has_records = write_count_and_types(view, out);
    if !has_records {
        out.truncate(original_length);
    }
    has_records
}

/// Writes `Record: offset 4003, key "k1", 34 bytes`, or the decoded content of a record that Kafka has written. A
/// produced record whose offset is not known has its offset delta instead.
fn write_record(record: &StructView, names: &NameTable, out: &mut String) {
    const OFFSET: u16 = BATCHES.ord("RecordBatch.Records.Record.Offset");

    out.push_str("Record");
    let _ = match (record.int(OFFSET), record.int(OFFSET_DELTA.ord)) {
        (Some(offset), _) => write!(out, ": offset {offset}"),
        (None, Some(delta)) => write!(out, ": offset delta {delta}"),
        (None, None) => return,
    };

    if let Some(metadata) = find_nested(record, METADATA_RECORD) {
        out.push_str(", ");
        write_metadata_record(&metadata, names, out);
        return;
    }
    if let Some(control) = find_nested(record, CONTROL_RECORD) {
        out.push_str(", ");
        write_control_record(&control, out);
        write_control_value(record, out);
        return;
    }
    // A key that is not a leaf has been decoded.
    if record.nested_struct(KEY).is_some() {
        out.push_str(", ");
        coordinator::write_record(record, names, out);
        return;
    }
    write_key_and_value(record, KEY, VALUE, out);
}

/// The first struct with this id inside a record.
fn find_nested<'a>(record: &StructView<'a>, id: FieldId) -> Option<StructView<'a>> {
    let events = record.events();
    let start = events
        .iter()
        .position(|event| matches!(event, TapeEvent::Open { field, .. } if *field == id))?;
    Some(StructView::new(node_events(&events[start..]), record.pdu(), id.message))
}

/// Writes `Record Header: content-type = application/json`.
fn write_header(header: &StructView, out: &mut String) {
    const KEY: u16 = BATCHES.ord("RecordBatch.Records.Record.Headers.RecordHeader.Key");
    const VALUE: u16 = BATCHES.ord("RecordBatch.Records.Record.Headers.RecordHeader.Value");

    out.push_str("Record Header: ");
    write_short(header.text(KEY).unwrap_or_default(), out);
    let Some(value) = header.find(VALUE) else { return };
    out.push_str(" = ");
    if value.value == FieldValue::Null {
        out.push_str("null");
        return;
    }
    match printable_prefix(value.payload()) {
        Some(text) => write_short(text.as_bytes(), out),
        None => phrases::write_count(value.size() as u64, "byte", "bytes", out),
    }
}

/// Writes `, key "k1", 34 bytes`.
fn write_key_and_value(view: &StructView, key: u16, value: u16, out: &mut String) {
    if let Some(key) = view.find(key).filter(|key| key.value != FieldValue::Null) {
        let bytes = key.payload();
        match printable_prefix(bytes) {
            Some(text) => {
                out.push_str(", key \"");
                write_text(text.as_bytes(), out);
                out.push_str(if text.len() < bytes.len() { "...\"" } else { "\"" });
            }
            None => {
                let _ = write!(out, ", key of {} bytes", key.size());
            }
        }
    }
    match view.find(value) {
        // A tombstone: in a compacted topic, it deletes the key.
        Some(FoundValue {
            value: FieldValue::Null,
            ..
        }) => out.push_str(", no value"),
        Some(value) => {
            out.push_str(", ");
            phrases::write_count(value.size() as u64, "byte", "bytes", out);
        }
        None => {}
    }
}

/// The bytes as a string. Returns `None` unless they are printable UTF-8.
pub fn as_printable_text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok().filter(|text| is_printable(text))
}

fn is_printable(text: &str) -> bool {
    text.chars().all(|c| !c.is_control() || matches!(c, '\n' | '\r' | '\t'))
}

/// Up to 100 bytes as a string. Returns `None` if they are empty or not printable UTF-8.
pub fn printable_prefix(bytes: &[u8]) -> Option<&str> {
    // The limit may be in the middle of a character.
    let prefix = &bytes[..bytes.len().min(MAX_TEXT_LENGTH)];
    let text = match std::str::from_utf8(prefix) {
        Ok(text) => text,
        Err(error) if error.error_len().is_none() && prefix.len() < bytes.len() => {
            std::str::from_utf8(&prefix[..error.valid_up_to()]).ok()?
        }
        Err(_) => return None,
    };
    if text.is_empty() || !is_printable(text) {
        return None;
    }
    Some(text)
}

/// Writes a message of magic 0 or 1: `Record Set: offset 7, key "k1", 34 bytes`. If it wraps compressed messages: `Record
/// Set: offsets 5 to 7, 3 records, gzip, 1234 bytes uncompressed`.
fn write_legacy_message(set: &StructView, is_produced: bool, out: &mut String) {
    const OFFSET: u16 = MESSAGE_SETS.ord("RecordSet.RecordOffset");
    const COMPRESSION: u16 = MESSAGE_SETS.ord("RecordSet.Compression");
    const UNCOMPRESSED_SIZE: u16 = MESSAGE_SETS.ord("RecordSet.UncompressedSize");
    const KEY: u16 = MESSAGE_SETS.ord("RecordSet.Key");
    const VALUE: u16 = MESSAGE_SETS.ord("RecordSet.Value");

    out.push_str("Record Set");
    let start = out.len();
    if let Some(codec @ 1..) = set.int(COMPRESSION) {
        if let Some(content) = EntryContent::read(LEGACY_MESSAGE, set.events(), is_produced) {
            if let Some(offsets) = content.offsets {
                out.push_str(", ");
                write_offsets(offsets, out);
            }
            out.push_str(", ");
            phrases::write_count(content.records, "record", "records", out);
        }
        write_compression(codec, set.int(UNCOMPRESSED_SIZE), out);
    } else {
        phrases::write_number("offset", set.int(OFFSET), out);
        write_key_and_value(set, KEY, VALUE, out);
    }
    // All parts start with a comma, but a colon follows the title.
    if out.len() > start {
        out.replace_range(start..=start, ":");
    }
}

/// Writes the type of a control record: `LEADER_CHANGE`.
fn write_control_record(control: &StructView, out: &mut String) {
    const TYPE: u16 = CONTROL_RECORDS.ord("ControlRecord.Type");

    match control.int(TYPE) {
        Some(kind) => RecordKind::Control(kind).write(out),
        None => out.push_str("Control Record"),
    }
}

/// Writes the value of a control record: `, leader 1, voters [1, 2, 3]`.
fn write_control_value(record: &StructView, out: &mut String) {
    let inside = |message: &MessageSpec| StructView::nested(record.events(), record.pdu(), message.id);
    if let Some(change) = inside(&LEADER_CHANGE_MESSAGE) {
        const VOTERS: u16 = LEADER_CHANGE_MESSAGE.ord("Voters");
        const VOTER_ID: u16 = LEADER_CHANGE_MESSAGE.ord("Voters.Voter.VoterId");
        phrases::write_number("leader", change.int(LEADER_CHANGE_MESSAGE.ord("LeaderId")), out);
        write_voters(change.structs(VOTERS).filter_map(|voter| voter.int(VOTER_ID)), out);
    } else if let Some(header) = inside(&SNAPSHOT_HEADER_RECORD) {
        let _ = write!(
            out,
            ", last timestamp {}",
            header
                .int(SNAPSHOT_HEADER_RECORD.ord("LastContainedLogTimestamp"))
                .unwrap_or(-1)
        );
    } else if let Some(version) = inside(&KRAFT_VERSION_RECORD) {
        phrases::write_number(
            "kraft.version",
            version.int(KRAFT_VERSION_RECORD.ord("KRaftVersion")),
            out,
        );
    } else if let Some(set) = inside(&VOTERS_RECORD) {
        const VOTERS: u16 = VOTERS_RECORD.ord("Voters");
        const VOTER_ID: u16 = VOTERS_RECORD.ord("Voters.Voter.VoterId");
        write_voters(set.structs(VOTERS).filter_map(|voter| voter.int(VOTER_ID)), out);
    } else if let Some(marker) = inside(&END_TXN_MARKER) {
        phrases::write_number(
            "coordinator epoch",
            marker.int(END_TXN_MARKER.ord("CoordinatorEpoch")),
            out,
        );
    }
}

fn write_voters(ids: impl Iterator<Item = i64>, out: &mut String) {
    out.push_str(", voters [");
    phrases::write_list(ids, out);
    out.push(']');
}

/// Writes `RegisterBrokerRecord: broker 3, epoch 6001, incarnation ...`.
fn write_metadata_record(metadata: &StructView, names: &NameTable, out: &mut String) {
    const TYPE: u16 = METADATA_RECORDS.ord("MetadataRecord.Type");
    const VERSION: u16 = METADATA_RECORDS.ord("MetadataRecord.Version");

    let Some(kind) = metadata.int(TYPE) else {
        out.push_str("Metadata Record");
        return;
    };
    let message = i16::try_from(kind).ok().and_then(schema::metadata_record);
    let Some(message) = message else {
        let _ = write!(out, "Metadata Record of unknown type {kind}");
        return;
    };
    out.push_str(message.name());
    let Some(view) = StructView::nested(metadata.events(), metadata.pdu(), message.id) else {
        let _ = write!(out, " of unknown version {}", metadata.int(VERSION).unwrap_or(-1));
        return;
    };

    let original_length = out.len();
    out.push_str(": ");
    let start = out.len();
    MetadataRecordWriter { view, names, out }.write(message);
    // Most parts start with a comma, which is not needed after the colon.
    if out[start..].starts_with(", ") {
        out.replace_range(start..start + 2, "");
    }
    if out.len() == start {
        out.truncate(original_length);
    }
}

/// Writes the summary of a metadata record.
struct MetadataRecordWriter<'v, 'o> {
    view: StructView<'v>,
    names: &'o NameTable,
    out: &'o mut String,
}

impl MetadataRecordWriter<'_, '_> {
    fn write(&mut self, message: &'static MessageSpec) {
        match message.id {
            id if id == REGISTER_BROKER_RECORD.id => self.write_register_broker(),
            id if id == REGISTER_CONTROLLER_RECORD.id => self.write_register_controller(),
            id if id == UNREGISTER_CONTROLLER_RECORD.id => {
                self.write_number("controller", UNREGISTER_CONTROLLER_RECORD.ord("ControllerId"));
            }
            id if id == UNREGISTER_BROKER_RECORD.id => {
                self.write_number("broker", UNREGISTER_BROKER_RECORD.ord("BrokerId"));
                self.write_number("epoch", UNREGISTER_BROKER_RECORD.ord("BrokerEpoch"));
            }
            id if id == FENCE_BROKER_RECORD.id => {
                self.write_number("broker", FENCE_BROKER_RECORD.ord("Id"));
                self.write_number("epoch", FENCE_BROKER_RECORD.ord("Epoch"));
            }
            id if id == UNFENCE_BROKER_RECORD.id => {
                self.write_number("broker", UNFENCE_BROKER_RECORD.ord("Id"));
                self.write_number("epoch", UNFENCE_BROKER_RECORD.ord("Epoch"));
            }
            id if id == BROKER_REGISTRATION_CHANGE_RECORD.id => self.write_registration_change(),
            id if id == FEATURE_LEVEL_RECORD.id => self.write_feature_level(),
            id if id == TOPIC_RECORD.id => {
                self.write_string("", TOPIC_RECORD.ord("Name"));
                self.write_uuid("id", TOPIC_RECORD.ord("TopicId"));
            }
            id if id == REMOVE_TOPIC_RECORD.id => {
                self.out.push_str(", ");
                self.write_topic(REMOVE_TOPIC_RECORD.ord("TopicId"));
            }
            id if id == CLEAR_ELR_RECORD.id => self.write_string("", CLEAR_ELR_RECORD.ord("TopicName")),
            id if id == PARTITION_RECORD.id => self.write_partition(),
            id if id == PARTITION_CHANGE_RECORD.id => self.write_partition_change(),
            _ => self.write_other(message),
        }
    }

    /// Writes the records that are not about nodes, features, topics or partitions.
    fn write_other(&mut self, message: &'static MessageSpec) {
        match message.id {
            id if id == CONFIG_RECORD.id => self.write_config(),
            id if id == CLIENT_QUOTA_RECORD.id => self.write_quota(),
            id if id == PRODUCER_IDS_RECORD.id => {
                self.write_number("broker", PRODUCER_IDS_RECORD.ord("BrokerId"));
                self.write_number("epoch", PRODUCER_IDS_RECORD.ord("BrokerEpoch"));
                self.write_number("next producer id", PRODUCER_IDS_RECORD.ord("NextProducerId"));
            }
            id if id == ACCESS_CONTROL_ENTRY_RECORD.id => {
                self.write_acl(&ACCESS_CONTROL_ENTRY_RECORD, AclFields::OF_ENTRY_RECORD);
            }
            id if id == ACCESS_CONTROL_RECORD.id => self.write_acl(&ACCESS_CONTROL_RECORD, AclFields::OF_OLD_RECORD),
            id if id == REMOVE_ACCESS_CONTROL_ENTRY_RECORD.id => {
                self.write_uuid("id", REMOVE_ACCESS_CONTROL_ENTRY_RECORD.ord("Id"));
            }
            id if id == USER_SCRAM_CREDENTIAL_RECORD.id => {
                self.write_string("user", USER_SCRAM_CREDENTIAL_RECORD.ord("Name"));
                self.write_enum(USER_SCRAM_CREDENTIAL_RECORD.field_id(USER_SCRAM_CREDENTIAL_RECORD.ord("Mechanism")));
            }
            id if id == REMOVE_USER_SCRAM_CREDENTIAL_RECORD.id => {
                let mechanism = REMOVE_USER_SCRAM_CREDENTIAL_RECORD.ord("Mechanism");
                self.write_string("user", REMOVE_USER_SCRAM_CREDENTIAL_RECORD.ord("Name"));
                self.write_enum(REMOVE_USER_SCRAM_CREDENTIAL_RECORD.field_id(mechanism));
            }
            id if id == DELEGATION_TOKEN_RECORD.id => {
                self.write_string("owner", DELEGATION_TOKEN_RECORD.ord("Owner"));
                self.write_string("token", DELEGATION_TOKEN_RECORD.ord("TokenId"));
            }
            id if id == REMOVE_DELEGATION_TOKEN_RECORD.id => {
                self.write_string("token", REMOVE_DELEGATION_TOKEN_RECORD.ord("TokenId"));
            }
            id if id == BEGIN_TRANSACTION_RECORD.id => self.write_string("", BEGIN_TRANSACTION_RECORD.ord("Name")),
            id if id == ABORT_TRANSACTION_RECORD.id => self.write_string("", ABORT_TRANSACTION_RECORD.ord("Reason")),
            id if id == ZK_MIGRATION_STATE_RECORD.id => {
                self.write_enum(ZK_MIGRATION_STATE_RECORD.field_id(ZK_MIGRATION_STATE_RECORD.ord("ZkMigrationState")));
            }
            _ => generic::write_struct(message.field_id(0), &self.view, None, self.names, self.out),
        }
    }

    fn write_register_broker(&mut self) {
        const RECORD: &MessageSpec = &REGISTER_BROKER_RECORD;
        self.write_number("broker", const { RECORD.ord("BrokerId") });
        self.write_number("epoch", const { RECORD.ord("BrokerEpoch") });
        self.write_uuid("incarnation", const { RECORD.ord("IncarnationId") });
        phrases::write_flag(&self.view, const { RECORD.ord("Fenced") }, "fenced", self.out);
        phrases::write_flag(
            &self.view,
            const { RECORD.ord("InControlledShutdown") },
            "in controlled shutdown",
            self.out,
        );
    }

    fn write_register_controller(&mut self) {
        self.write_number("controller", REGISTER_CONTROLLER_RECORD.ord("ControllerId"));
        self.write_uuid("incarnation", REGISTER_CONTROLLER_RECORD.ord("IncarnationId"));
    }

    /// Writes a BrokerRegistrationChangeRecord. It contains only changes: -1 ends a state, and 1 starts it.
    fn write_registration_change(&mut self) {
        const RECORD: &MessageSpec = &BROKER_REGISTRATION_CHANGE_RECORD;
        self.write_number("broker", const { RECORD.ord("BrokerId") });
        self.write_number("epoch", const { RECORD.ord("BrokerEpoch") });
        match self.view.int(const { RECORD.ord("Fenced") }) {
            Some(1) => self.out.push_str(", fenced"),
            Some(-1) => self.out.push_str(", unfenced"),
            _ => {}
        }
        if self.view.int(const { RECORD.ord("InControlledShutdown") }) == Some(1) {
            self.out.push_str(", in controlled shutdown");
        }
        if let Some((count, _)) = self.view.count(const { RECORD.ord("LogDirs") }) {
            self.out.push_str(", ");
            phrases::write_count(count.into(), "log directory", "log directories", self.out);
        }
    }

    fn write_feature_level(&mut self) {
        const NAME: u16 = FEATURE_LEVEL_RECORD.ord("Name");
        const LEVEL: u16 = FEATURE_LEVEL_RECORD.ord("FeatureLevel");
        let level = self.view.int(LEVEL);
        feature::write_range(self.view.text(NAME), level, level, self.out);
    }

    /// Writes `orders-3, leader 2 in epoch 7, replicas [2, 3], isr [2, 3]`.
    fn write_partition(&mut self) {
        const RECORD: &MessageSpec = &PARTITION_RECORD;
        self.write_topic(const { RECORD.ord("TopicId") });
        let _ = write!(
            self.out,
            "-{}",
            self.view.int(const { RECORD.ord("PartitionId") }).unwrap_or(-1)
        );
        let leader = self.view.int(const { RECORD.ord("Leader") });
        phrases::write_leader(leader, self.view.int(const { RECORD.ord("LeaderEpoch") }), self.out);
        self.write_list("replicas", const { RECORD.ord("Replicas") });
        self.write_list("isr", const { RECORD.ord("Isr") });
    }

    /// Writes `orders-3, leader 2, isr [2, 3]`. The record contains only changes.
    fn write_partition_change(&mut self) {
        const RECORD: &MessageSpec = &PARTITION_CHANGE_RECORD;
        self.write_topic(const { RECORD.ord("TopicId") });
        let _ = write!(
            self.out,
            "-{}",
            self.view.int(const { RECORD.ord("PartitionId") }).unwrap_or(-1)
        );
        phrases::write_leader(self.view.int(const { RECORD.ord("Leader") }), None, self.out);
        self.write_list("isr", const { RECORD.ord("Isr") });
        self.write_list("replicas", const { RECORD.ord("Replicas") });
        self.write_list("removing", const { RECORD.ord("RemovingReplicas") });
        self.write_list("adding", const { RECORD.ord("AddingReplicas") });
        self.write_list("eligible leaders", const { RECORD.ord("EligibleLeaderReplicas") });
        self.write_list("last known eligible leaders", const { RECORD.ord("LastKnownElr") });
        self.write_labeled_enum("recovery", const { RECORD.id_of("LeaderRecoveryState") });
    }

    /// Writes `TOPIC orders, retention.ms = 1000`. Passwords are not shown. A null value removes the config.
    fn write_config(&mut self) {
        const RECORD: &MessageSpec = &CONFIG_RECORD;
        const VALUE: u16 = RECORD.ord("Value");
        self.write_enum(const { RECORD.id_of("ResourceType") });
        match self.view.text(const { RECORD.ord("ResourceName") }) {
            Some(b"") => self.out.push_str(" (default)"),
            Some(name) => {
                self.out.push(' ');
                write_short(name, self.out);
            }
            None => {}
        }
        self.write_string("", const { RECORD.ord("Name") });
        match self.view.find(VALUE).map(|value| (value.value, value.text())) {
            Some((FieldValue::Null, _)) => self.out.push_str(" removed"),
            Some((_, Some(value))) => {
                self.out.push_str(" = ");
                write_short(value, self.out);
            }
            _ => self.out.push_str(", value not shown"),
        }
    }

    /// Writes `user alice, producer_byte_rate = 1000`.
    fn write_quota(&mut self) {
        const RECORD: &MessageSpec = &CLIENT_QUOTA_RECORD;
        for entity in self.view.structs(const { RECORD.ord("Entity") }).take(3) {
            self.out.push_str(", ");
            write_short(
                entity
                    .text(const { RECORD.ord("Entity.EntityData.EntityType") })
                    .unwrap_or_default(),
                self.out,
            );
            self.out.push(' ');
            match entity.text(const { RECORD.ord("Entity.EntityData.EntityName") }) {
                Some(name) => write_short(name, self.out),
                None => self.out.push_str("(default)"),
            }
        }
        self.write_string("", const { RECORD.ord("Key") });
        match (
            self.view.boolean(const { RECORD.ord("Remove") }),
            self.view.int(const { RECORD.ord("Value") }),
        ) {
            (Some(true), _) => self.out.push_str(" removed"),
            (_, Some(bits)) => {
                let _ = write!(self.out, " = {}", f64::from_bits(bits as u64));
            }
            _ => {}
        }
    }

    /// Writes `ALLOW User:alice READ on TOPIC LITERAL orders from *`.
    fn write_acl(&mut self, message: &'static MessageSpec, fields: AclFields) {
        self.write_enum(message.field_id(fields.permission));
        self.write_string_after_space("", fields.principal);
        self.write_enum_after(message.field_id(fields.operation), " ");
        self.write_enum_after(message.field_id(fields.resource_type), " on ");
        self.write_enum_after(message.field_id(fields.pattern_type), " ");
        self.write_string_after_space("", fields.resource_name);
        self.write_string_after_space("from ", fields.host);
    }

    fn write_number(&mut self, label: &str, ord: u16) {
        phrases::write_number(label, self.view.int(ord), self.out);
    }

    fn write_string(&mut self, label: &str, ord: u16) {
        let Some(text) = self.view.text(ord) else { return };
        self.out.extend([", ", label, if label.is_empty() { "" } else { " " }]);
        write_short(text, self.out);
    }

    fn write_string_after_space(&mut self, label: &str, ord: u16) {
        let Some(text) = self.view.text(ord) else { return };
        self.out.extend([" ", label]);
        write_short(text, self.out);
    }

    fn write_uuid(&mut self, label: &str, ord: u16) {
        let Some(id) = self.view.uuid(ord) else { return };
        self.out.extend([", ", label, " "]);
        self.out.push_str(&kafka_uuid(id));
    }

    /// Writes a comma and the name of an enumeration value, or its number if it is unknown.
    fn write_enum(&mut self, id: FieldId) {
        self.write_enum_after(id, ", ");
    }

    fn write_enum_after(&mut self, id: FieldId, separator: &str) {
        let (Some(n), Some(field)) = (self.view.int(id.ord), schema::field(id)) else {
            return;
        };
        self.out.push_str(separator);
        match field.names.name_of(n) {
            Some(name) => self.out.push_str(name),
            None => write_number(n, self.out),
        }
    }

    fn write_labeled_enum(&mut self, label: &str, id: FieldId) {
        if self.view.int(id.ord).is_some() {
            self.out.extend([", ", label]);
            self.write_enum_after(id, " ");
        }
    }

    fn write_list(&mut self, label: &str, ord: u16) {
        if self.view.count(ord).is_some() {
            self.out.extend([", ", label, " ["]);
            phrases::write_numbers(&self.view, ord, self.out);
            self.out.push(']');
        }
    }

    /// Writes the name of a topic, or its id if the capture has not revealed the name.
    fn write_topic(&mut self, ord: u16) {
        if let Some(topic) = self.view.find(ord) {
            phrases::write_topic(&topic, self.names, self.out);
        }
    }
}
