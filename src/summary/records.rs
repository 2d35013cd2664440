//! Summaries of record batches, records, metadata records and control records.

use std::fmt::Write;

use super::feature;
use super::generic::{self, write_id};
use super::phrases::{self, write_short};
use crate::bytes::tape::{FieldId, FieldValue, FoundValue, StructView, TapeEvent, node_events};
use crate::bytes::text::{kafka_uuid, write_number, write_text};
use crate::decode::records::{CONTROL_RECORD, METADATA_RECORD, RECORD_BATCH};
use crate::schema::messages::*;
use crate::schema::values::{self, ValueNames};
use crate::schema::{self, MessageSpec};
use crate::state::State;

const RECORD: FieldId = BATCHES.id_of("RecordBatch.Records.Record");
const HEADER: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Headers.RecordHeader");
const SET: FieldId = MESSAGE_SETS.id_of("RecordSet");
const KEY: u16 = BATCHES.ord("RecordBatch.Records.Record.Key");
const VALUE: u16 = BATCHES.ord("RecordBatch.Records.Record.Value");
const RECORD_TYPE: FieldId = METADATA_RECORDS.id_of("MetadataRecord.Type");
const CONTROL_TYPE: FieldId = CONTROL_RECORDS.id_of("ControlRecord.Type");

/// The maximum number of bytes of a value that are shown as text.
const MOST_TEXT: usize = 100;

/// Writes the whole text of an item, including its title. Returns false if the struct does not belong to records. `state`
/// knows the names of topic ids.
pub fn write_item(id: FieldId, view: &StructView, state: &State, out: &mut String) -> bool {
    match id {
        RECORD_BATCH => batch(view, out),
        RECORD => record(view, state, out),
        HEADER => header(view, out),
        SET => message(view, out),
        METADATA_RECORD => metadata_record(view, state, out),
        CONTROL_RECORD => control_record(view, out),
        _ => return false,
    }
    true
}

/// `Record Batch: offsets 4000-4011, 12 records (RegisterBroker, 11 Partition)`.
fn batch(batch: &StructView, out: &mut String) {
    const BASE: u16 = BATCHES.ord("RecordBatch.BaseOffset");
    const LAST: u16 = BATCHES.ord("RecordBatch.LastOffsetDelta");
    const COMPRESSION: u16 = BATCHES.ord("RecordBatch.Compression");
    const TRANSACTIONAL: u16 = BATCHES.ord("RecordBatch.IsTransactional");
    const RECORDS: u16 = BATCHES.ord("RecordBatch.Records");
    out.push_str("Record Batch");
    let Some(base) = batch.int(BASE) else { return };
    let _ = match batch.int(LAST) {
        Some(last @ 1..) => write!(out, ": offsets {base}-{}", base.wrapping_add(last)),
        _ => write!(out, ": offset {base}"),
    };
    let Some((count, _)) = batch.count(RECORDS) else { return };
    out.push_str(", ");
    phrases::count(count.into(), "record", "records", out);
    write_kinds(batch.events(), out);
    if let Some(codec @ 1..) = batch.int(COMPRESSION) {
        out.push_str(", ");
        write_codec(codec, out);
    }
    phrases::flag(batch, TRANSACTIONAL, "transactional", out);
}

fn write_codec(codec: i64, out: &mut String) {
    let _ = match ValueNames::Enumeration(values::COMPRESSION_TYPES).name_of(codec) {
        Some(name) => write!(out, "{name}"),
        None => write!(out, "codec {codec}"),
    };
}

/// The maximum number of record types that are listed. All others are counted together.
const KINDS: usize = 4;

/// The type of a record.
#[derive(Clone, Copy, PartialEq)]
enum RecordKind {
    Metadata(i64),
    Control(i64),
}

impl RecordKind {
    fn of(event: &TapeEvent) -> Option<RecordKind> {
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
            _ => None,
        }
    }

    fn write(self, out: &mut String) {
        let name = match self {
            RecordKind::Metadata(kind) => i16::try_from(kind)
                .ok()
                .and_then(schema::metadata_record)
                .map(short_name),
            RecordKind::Control(kind) => ValueNames::Enumeration(values::CONTROL_RECORDS).name_of(kind),
        };
        let _ = match (name, self) {
            (Some(name), _) => write!(out, "{name}"),
            (None, RecordKind::Metadata(kind) | RecordKind::Control(kind)) => write!(out, "type {kind}"),
        };
    }
}

fn short_name(message: &'static MessageSpec) -> &'static str {
    message.name().strip_suffix("Record").unwrap_or(message.name())
}

/// Writes the types of the metadata or control records in these events: ` (RegisterBroker, 11 Partition)`. Writes nothing if
/// there are none.
pub(crate) fn write_kinds(events: &[TapeEvent], out: &mut String) {
    let mut kinds: [Option<(RecordKind, u32)>; KINDS] = [None; KINDS];
    let mut others = 0;
    for sort in events.iter().filter_map(RecordKind::of) {
        let place = kinds
            .iter_mut()
            .find(|kind| kind.is_none_or(|(known, _)| known == sort));
        match place {
            Some(kind) => *kind = Some((sort, kind.map_or(1, |(_, count)| count + 1))),
            None => others += 1,
        }
    }
    let mut before = " (";
    for (sort, count) in kinds.into_iter().flatten() {
        out.push_str(before);
        if count > 1 {
            write_number(count, out);
            out.push(' ');
        }
        sort.write(out);
        before = ", ";
    }
    if others > 0 {
        let _ = write!(out, ", {others} others");
    }
    if before != " (" {
        out.push(')');
    }
}

/// Writes the number and types of metadata or control records in a message: `: 12 records (RegisterBroker, 11 Partition)`.
/// Returns whether there are any.
pub(crate) fn write_summary(view: &StructView, out: &mut String) -> bool {
    let sorts = || view.events().iter().filter_map(RecordKind::of);
    // Transaction markers belong to normal topics and are not interesting here.
    let count = if sorts().any(|sort| matches!(sort, RecordKind::Control(0 | 1))) {
        0
    } else {
        sorts().count()
    };
    if count > 0 {
        out.push_str(": ");
        phrases::count(count as u64, "record", "records", out);
        write_kinds(view.events(), out);
    }
    count > 0
}

/// The same, after the first offset: ` from 4000: 12 records (RegisterBroker, 11 Partition)`.
pub(crate) fn write_log(view: &StructView, out: &mut String) -> bool {
    const BASE: FieldId = BATCHES.id_of("RecordBatch.BaseOffset");
    let first = view.events().iter().find_map(|event| match *event {
        TapeEvent::Leaf {
            field: BASE,
            value: FieldValue::Int(base),
            ..
        } => Some(base),
        _ => None,
    });
    let before = out.len();
    if let Some(first) = first {
        let _ = write!(out, " from {first}");
    }
    let any = write_summary(view, out);
    if !any {
        out.truncate(before);
    }
    any
}

/// `Record: offset 4003, key "k1", 34 bytes`, or the decoded content if it is known.
fn record(record: &StructView, state: &State, out: &mut String) {
    const OFFSET: u16 = BATCHES.ord("RecordBatch.Records.Record.Offset");
    out.push_str("Record");
    let Some(offset) = record.int(OFFSET) else { return };
    let _ = write!(out, ": offset {offset}");
    let inside =
        |id| open(record, id).map(|at| StructView::new(node_events(&record.events()[at..]), record.pdu(), id.message));
    if let Some(metadata) = inside(METADATA_RECORD) {
        out.push_str(", ");
        return metadata_record(&metadata, state, out);
    }
    if let Some(control) = inside(CONTROL_RECORD) {
        out.push_str(", ");
        control_record(&control, out);
        return write_control_value(record, out);
    }
    key_and_value(record, KEY, VALUE, out);
}

/// The position of the first event of this node in the view.
fn open(view: &StructView, id: FieldId) -> Option<usize> {
    view.events()
        .iter()
        .position(|event| matches!(event, TapeEvent::Open { field, .. } if *field == id))
}

/// `Record Header: content-type = application/json`.
fn header(header: &StructView, out: &mut String) {
    const KEY: u16 = BATCHES.ord("RecordBatch.Records.Record.Headers.RecordHeader.Key");
    const VALUE: u16 = BATCHES.ord("RecordBatch.Records.Record.Headers.RecordHeader.Value");
    out.push_str("Record Header: ");
    write_short(header.text(KEY).unwrap_or_default(), out);
    let Some(value) = header.find(VALUE) else { return };
    out.push_str(" = ");
    match printable_prefix(value.payload()) {
        _ if value.value == FieldValue::Null => out.push_str("null"),
        Some(text) => write_short(text.as_bytes(), out),
        None => phrases::count(value.size() as u64, "byte", "bytes", out),
    }
}

/// `, key "k1", 34 bytes`.
fn key_and_value(view: &StructView, key: u16, value: u16, out: &mut String) {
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
            phrases::count(value.size() as u64, "byte", "bytes", out);
        }
        None => {}
    }
}

/// All bytes as text, if they are printable.
pub(crate) fn as_printable_text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok().filter(|text| is_printable(text))
}

fn is_printable(text: &str) -> bool {
    text.chars().all(|c| !c.is_control() || matches!(c, '\n' | '\r' | '\t'))
}

/// The first bytes as text, if they are printable.
pub(crate) fn printable_prefix(bytes: &[u8]) -> Option<&str> {
    // The limit may be in the middle of a character.
    let beginning = &bytes[..bytes.len().min(MOST_TEXT)];
    let text = match std::str::from_utf8(beginning) {
        Ok(text) => text,
        Err(error) if error.error_len().is_none() && beginning.len() < bytes.len() => {
            std::str::from_utf8(&beginning[..error.valid_up_to()]).ok()?
        }
        Err(_) => return None,
    };
    (!text.is_empty() && is_printable(text)).then_some(text)
}

/// `Record Set: offset 7, key "k1", 34 bytes, gzip`.
fn message(set: &StructView, out: &mut String) {
    const OFFSET: u16 = MESSAGE_SETS.ord("RecordSet.Offset");
    const COMPRESSION: u16 = MESSAGE_SETS.ord("RecordSet.Compression");
    const KEY: u16 = MESSAGE_SETS.ord("RecordSet.Key");
    const VALUE: u16 = MESSAGE_SETS.ord("RecordSet.Value");
    out.push_str("Record Set");
    let Some(offset) = set.int(OFFSET) else { return };
    let _ = write!(out, ": offset {offset}");
    match set.int(COMPRESSION) {
        Some(codec @ 1..) => {
            out.push_str(", messages inside, ");
            write_codec(codec, out);
        }
        _ => key_and_value(set, KEY, VALUE, out),
    }
}

/// `LEADER_CHANGE`.
fn control_record(control: &StructView, out: &mut String) {
    const TYPE: u16 = CONTROL_RECORDS.ord("ControlRecord.Type");
    match control.int(TYPE) {
        Some(kind) => RecordKind::Control(kind).write(out),
        None => out.push_str("Control Record"),
    }
}

/// The content of a control record: `, leader 1, voters [1, 2, 3]`.
fn write_control_value(record: &StructView, out: &mut String) {
    let inside = |message: &MessageSpec| StructView::nested(record.events(), record.pdu(), message.id);
    if let Some(change) = inside(&LEADER_CHANGE_MESSAGE) {
        const VOTERS: u16 = LEADER_CHANGE_MESSAGE.ord("Voters");
        const VOTER_ID: u16 = LEADER_CHANGE_MESSAGE.ord("Voters.Voter.VoterId");
        phrases::number("leader", change.int(LEADER_CHANGE_MESSAGE.ord("LeaderId")), out);
        voters(change.structs(VOTERS).filter_map(|voter| voter.int(VOTER_ID)), out);
    } else if let Some(header) = inside(&SNAPSHOT_HEADER_RECORD) {
        let _ = write!(
            out,
            ", last timestamp {}",
            header
                .int(SNAPSHOT_HEADER_RECORD.ord("LastContainedLogTimestamp"))
                .unwrap_or(-1)
        );
    } else if let Some(version) = inside(&KRAFT_VERSION_RECORD) {
        phrases::number(
            "kraft.version",
            version.int(KRAFT_VERSION_RECORD.ord("KRaftVersion")),
            out,
        );
    } else if let Some(set) = inside(&VOTERS_RECORD) {
        const VOTERS: u16 = VOTERS_RECORD.ord("Voters");
        const VOTER_ID: u16 = VOTERS_RECORD.ord("Voters.Voter.VoterId");
        voters(set.structs(VOTERS).filter_map(|voter| voter.int(VOTER_ID)), out);
    } else if let Some(marker) = inside(&END_TXN_MARKER) {
        phrases::number(
            "coordinator epoch",
            marker.int(END_TXN_MARKER.ord("CoordinatorEpoch")),
            out,
        );
    }
}

fn voters(ids: impl Iterator<Item = i64>, out: &mut String) {
    out.push_str(", voters [");
    phrases::list(ids, out);
    out.push(']');
}

/// `RegisterBrokerRecord: broker 3, epoch 6001, incarnation ...`.
fn metadata_record(metadata: &StructView, state: &State, out: &mut String) {
    const TYPE: u16 = METADATA_RECORDS.ord("MetadataRecord.Type");
    const VERSION: u16 = METADATA_RECORDS.ord("MetadataRecord.Version");
    let Some(kind) = metadata.int(TYPE) else {
        return out.push_str("Metadata Record");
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
    let before = out.len();
    out.push_str(": ");
    let empty = out.len();
    RecordSummary { view, state, out }.record(message);
    // Summaries start with a comma, which is not needed here.
    if out[empty..].starts_with(", ") {
        out.replace_range(empty..empty + 2, "");
    }
    if out.len() == empty {
        out.truncate(before);
    }
}

/// Writes the summary of a metadata record.
struct RecordSummary<'v, 'o> {
    view: StructView<'v>,
    state: &'o State,
    out: &'o mut String,
}

impl RecordSummary<'_, '_> {
    fn record(&mut self, message: &'static MessageSpec) {
        match message.id {
            id if id == REGISTER_BROKER_RECORD.id => self.register_broker(),
            id if id == REGISTER_CONTROLLER_RECORD.id => self.register_controller(),
            id if id == UNREGISTER_CONTROLLER_RECORD.id => {
                self.number("controller", UNREGISTER_CONTROLLER_RECORD.ord("ControllerId"));
            }
            id if id == UNREGISTER_BROKER_RECORD.id => {
                self.number("broker", UNREGISTER_BROKER_RECORD.ord("BrokerId"));
                self.number("epoch", UNREGISTER_BROKER_RECORD.ord("BrokerEpoch"));
            }
            id if id == FENCE_BROKER_RECORD.id => {
                self.number("broker", FENCE_BROKER_RECORD.ord("Id"));
                self.number("epoch", FENCE_BROKER_RECORD.ord("Epoch"));
            }
            id if id == UNFENCE_BROKER_RECORD.id => {
                self.number("broker", UNFENCE_BROKER_RECORD.ord("Id"));
                self.number("epoch", UNFENCE_BROKER_RECORD.ord("Epoch"));
            }
            id if id == BROKER_REGISTRATION_CHANGE_RECORD.id => self.registration_change(),
            id if id == FEATURE_LEVEL_RECORD.id => self.level(),
            id if id == TOPIC_RECORD.id => {
                self.text("", TOPIC_RECORD.ord("Name"));
                self.uuid("id", TOPIC_RECORD.ord("TopicId"));
            }
            id if id == REMOVE_TOPIC_RECORD.id => {
                self.out.push_str(", ");
                self.topic(REMOVE_TOPIC_RECORD.ord("TopicId"));
            }
            id if id == CLEAR_ELR_RECORD.id => self.text("", CLEAR_ELR_RECORD.ord("TopicName")),
            id if id == PARTITION_RECORD.id => self.partition(),
            id if id == PARTITION_CHANGE_RECORD.id => self.partition_change(),
            _ => self.other(message),
        }
    }

    fn other(&mut self, message: &'static MessageSpec) {
        match message.id {
            id if id == CONFIG_RECORD.id => self.config(),
            id if id == CLIENT_QUOTA_RECORD.id => self.quota(),
            id if id == PRODUCER_IDS_RECORD.id => {
                self.number("broker", PRODUCER_IDS_RECORD.ord("BrokerId"));
                self.number("epoch", PRODUCER_IDS_RECORD.ord("BrokerEpoch"));
                self.number("next producer id", PRODUCER_IDS_RECORD.ord("NextProducerId"));
            }
            id if id == ACCESS_CONTROL_ENTRY_RECORD.id => self.entry(&ACCESS_CONTROL_ENTRY_RECORD),
            id if id == ACCESS_CONTROL_RECORD.id => self.entry(&ACCESS_CONTROL_RECORD),
            id if id == REMOVE_ACCESS_CONTROL_ENTRY_RECORD.id => {
                self.uuid("id", REMOVE_ACCESS_CONTROL_ENTRY_RECORD.ord("Id"));
            }
            id if id == USER_SCRAM_CREDENTIAL_RECORD.id => {
                self.text("user", USER_SCRAM_CREDENTIAL_RECORD.ord("Name"));
                self.named(USER_SCRAM_CREDENTIAL_RECORD.field_id(USER_SCRAM_CREDENTIAL_RECORD.ord("Mechanism")));
            }
            id if id == REMOVE_USER_SCRAM_CREDENTIAL_RECORD.id => {
                let mechanism = REMOVE_USER_SCRAM_CREDENTIAL_RECORD.ord("Mechanism");
                self.text("user", REMOVE_USER_SCRAM_CREDENTIAL_RECORD.ord("Name"));
                self.named(REMOVE_USER_SCRAM_CREDENTIAL_RECORD.field_id(mechanism));
            }
            id if id == DELEGATION_TOKEN_RECORD.id => {
                self.text("owner", DELEGATION_TOKEN_RECORD.ord("Owner"));
                self.text("token", DELEGATION_TOKEN_RECORD.ord("TokenId"));
            }
            id if id == REMOVE_DELEGATION_TOKEN_RECORD.id => {
                self.text("token", REMOVE_DELEGATION_TOKEN_RECORD.ord("TokenId"));
            }
            id if id == BEGIN_TRANSACTION_RECORD.id => self.text("", BEGIN_TRANSACTION_RECORD.ord("Name")),
            id if id == ABORT_TRANSACTION_RECORD.id => self.text("", ABORT_TRANSACTION_RECORD.ord("Reason")),
            id if id == ZK_MIGRATION_STATE_RECORD.id => {
                self.named(ZK_MIGRATION_STATE_RECORD.field_id(ZK_MIGRATION_STATE_RECORD.ord("ZkMigrationState")));
            }
            _ => generic::write_struct(message.field_id(0), &self.view, None, self.out),
        }
    }

    fn register_broker(&mut self) {
        const RECORD: &MessageSpec = &REGISTER_BROKER_RECORD;
        self.number("broker", const { RECORD.ord("BrokerId") });
        self.number("epoch", const { RECORD.ord("BrokerEpoch") });
        self.uuid("incarnation", const { RECORD.ord("IncarnationId") });
        phrases::flag(&self.view, const { RECORD.ord("Fenced") }, "fenced", self.out);
        phrases::flag(
            &self.view,
            const { RECORD.ord("InControlledShutdown") },
            "in controlled shutdown",
            self.out,
        );
    }

    fn register_controller(&mut self) {
        self.number("controller", REGISTER_CONTROLLER_RECORD.ord("ControllerId"));
        self.uuid("incarnation", REGISTER_CONTROLLER_RECORD.ord("IncarnationId"));
    }

    /// The record contains only changes: -1 ends a state, 1 starts it.
    fn registration_change(&mut self) {
        const RECORD: &MessageSpec = &BROKER_REGISTRATION_CHANGE_RECORD;
        self.number("broker", const { RECORD.ord("BrokerId") });
        self.number("epoch", const { RECORD.ord("BrokerEpoch") });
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
            phrases::count(count.into(), "log directory", "log directories", self.out);
        }
    }

    fn level(&mut self) {
        const NAME: u16 = FEATURE_LEVEL_RECORD.ord("Name");
        const LEVEL: u16 = FEATURE_LEVEL_RECORD.ord("FeatureLevel");
        let level = self.view.int(LEVEL);
        feature::write_range(self.view.text(NAME), level, level, self.out);
    }

    /// `orders-3, leader 2 in epoch 7, replicas [2, 3], isr [2, 3]`.
    fn partition(&mut self) {
        const RECORD: &MessageSpec = &PARTITION_RECORD;
        self.topic(const { RECORD.ord("TopicId") });
        let _ = write!(
            self.out,
            "-{}",
            self.view.int(const { RECORD.ord("PartitionId") }).unwrap_or(-1)
        );
        let leader = self.view.int(const { RECORD.ord("Leader") });
        phrases::leader(leader, self.view.int(const { RECORD.ord("LeaderEpoch") }), self.out);
        self.list("replicas", const { RECORD.ord("Replicas") });
        self.list("isr", const { RECORD.ord("Isr") });
    }

    /// `orders-3, leader 2, isr [2, 3]`. The record contains only changes.
    fn partition_change(&mut self) {
        const RECORD: &MessageSpec = &PARTITION_CHANGE_RECORD;
        self.topic(const { RECORD.ord("TopicId") });
        let _ = write!(
            self.out,
            "-{}",
            self.view.int(const { RECORD.ord("PartitionId") }).unwrap_or(-1)
        );
        phrases::leader(self.view.int(const { RECORD.ord("Leader") }), None, self.out);
        self.list("isr", const { RECORD.ord("Isr") });
        self.list("replicas", const { RECORD.ord("Replicas") });
        self.list("removing", const { RECORD.ord("RemovingReplicas") });
        self.list("adding", const { RECORD.ord("AddingReplicas") });
        self.list("eligible leaders", const { RECORD.ord("EligibleLeaderReplicas") });
        self.list("last known eligible leaders", const { RECORD.ord("LastKnownElr") });
        self.named_after("recovery", const { RECORD.id_of("LeaderRecoveryState") });
    }

    /// `TOPIC orders, retention.ms = 1000`. Passwords are not shown. Null removes the config.
    fn config(&mut self) {
        const RECORD: &MessageSpec = &CONFIG_RECORD;
        const VALUE: u16 = RECORD.ord("Value");
        self.named(const { RECORD.id_of("ResourceType") });
        match self.view.text(const { RECORD.ord("ResourceName") }) {
            Some(b"") => self.out.push_str(" (default)"),
            Some(name) => {
                self.out.push(' ');
                write_short(name, self.out);
            }
            None => {}
        }
        self.text("", const { RECORD.ord("Name") });
        match self.view.find(VALUE).map(|value| (value.value, value.text())) {
            Some((FieldValue::Null, _)) => self.out.push_str(" removed"),
            Some((_, Some(value))) => {
                self.out.push_str(" = ");
                write_short(value, self.out);
            }
            _ => self.out.push_str(", value not shown"),
        }
    }

    /// `user alice, producer_byte_rate = 1000`.
    fn quota(&mut self) {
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
        self.text("", const { RECORD.ord("Key") });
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

    /// `ALLOW User:alice READ on TOPIC LITERAL orders from *`.
    fn entry(&mut self, message: &'static MessageSpec) {
        let ord = |name| message.top_level(name).unwrap_or(u16::MAX);
        self.named(message.field_id(ord("PermissionType")));
        self.spaced_text("", ord("Principal"));
        self.spaced(message.field_id(ord("Operation")), " ");
        self.spaced(message.field_id(ord("ResourceType")), " on ");
        self.spaced(message.field_id(ord("PatternType")), " ");
        self.spaced_text("", ord("ResourceName"));
        self.spaced_text("from ", ord("Host"));
    }

    fn number(&mut self, word: &str, ord: u16) {
        phrases::number(word, self.view.int(ord), self.out);
    }

    fn text(&mut self, word: &str, ord: u16) {
        let Some(text) = self.view.text(ord) else { return };
        self.out.extend([", ", word, if word.is_empty() { "" } else { " " }]);
        write_short(text, self.out);
    }

    fn spaced_text(&mut self, word: &str, ord: u16) {
        let Some(text) = self.view.text(ord) else { return };
        self.out.extend([" ", word]);
        write_short(text, self.out);
    }

    fn uuid(&mut self, word: &str, ord: u16) {
        let Some(id) = self.view.uuid(ord) else { return };
        self.out.extend([", ", word, " "]);
        self.out.push_str(&kafka_uuid(id));
    }

    /// A number that has a name.
    fn named(&mut self, id: FieldId) {
        self.spaced(id, ", ");
    }

    fn spaced(&mut self, id: FieldId, before: &str) {
        let (Some(n), Some(field)) = (self.view.int(id.ord), schema::field(id)) else {
            return;
        };
        self.out.push_str(before);
        match field.names.name_of(n) {
            Some(name) => self.out.push_str(name),
            None => write_number(n, self.out),
        }
    }

    fn named_after(&mut self, word: &str, id: FieldId) {
        if self.view.int(id.ord).is_some() {
            self.out.extend([", ", word]);
            self.spaced(id, " ");
        }
    }

    fn list(&mut self, word: &str, ord: u16) {
        if self.view.count(ord).is_some() {
            self.out.extend([", ", word, " ["]);
            phrases::numbers(&self.view, ord, self.out);
            self.out.push(']');
        }
    }

    /// The name of a topic, or its id if the capture does not contain the name.
    fn topic(&mut self, ord: u16) {
        let Some(id) = self.view.uuid(ord) else { return };
        match self.state.names.topic_name(id) {
            Some((name, _)) => write_short(&self.state.names.bytes(name), self.out),
            None => write_id(id, self.out),
        }
    }
}
