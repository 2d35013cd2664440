//! Summaries that work for every message and struct. They select fields by their names in Kafka's schemas.

use std::fmt::Write;

use super::errors::{write_error_name, write_first_error};
use super::partition_sets::write_partitions_of;
use super::phrases::{self, write_short};
use super::{endpoint, feature};
use crate::bytes::{FieldId, FieldNode, FieldValue, FoundValue, StructView};
use crate::schema::values::{self, ValueNames, enum_name};
use crate::schema::{self, FieldSpec, FieldStyle, FieldType, FilterId, MessageSpec, header};
use crate::util::NameTable;
use crate::util::text::{bytes_equal, kafka_uuid, write_number, write_text};

/// The top-level fields that identify a message, each with the label before its value.
const IDENTIFYING_FIELDS: &[(&str, &str)] = &[
    ("BrokerId", "broker"),
    ("ControllerId", "controller"),
    ("NodeId", "node"),
    ("ReplicaId", "replica"),
    ("VoterId", "voter"),
    ("CandidateId", "candidate"),
    ("LeaderId", "leader"),
    ("Id", "id"),
    ("ClusterId", "cluster"),
    ("GroupId", "group"),
    ("GenerationId", "generation"),
    ("MemberId", "member"),
    ("TransactionalId", "transaction"),
    ("V3AndBelowTransactionalId", "transaction"),
    ("ProducerId", "producer"),
    ("V3AndBelowProducerId", "producer"),
    ("ProducerEpoch", "epoch"),
    ("V3AndBelowProducerEpoch", "epoch"),
    ("Name", ""),
    ("TopicId", "topic"),
    ("Mechanism", "mechanism"),
    ("ResourceName", ""),
    ("Owner", "owner"),
    ("ElectionType", ""),
    ("EndpointType", ""),
];

/// The maximum number of identifying fields in a message summary.
const MAX_IDENTIFYING_FIELDS: usize = 4;

/// For each field in [`schema::FIELDS`], the index of its name in [`IDENTIFYING_FIELDS`]. Other fields and secrets have
/// an index beyond the end. This is precomputed because it is looked up for every value of every message.
static IDENTIFYING_INDEX: [u8; schema::FIELDS.len()] = {
    let mut indexes = [IDENTIFYING_FIELDS.len() as u8; schema::FIELDS.len()];
    let mut field = 0;
    while field < indexes.len() {
        let name = schema::FIELDS[field].name.as_bytes();
        let is_plain = matches!(schema::FIELDS[field].style, FieldStyle::Plain);
        let mut index = 0;
        while index < IDENTIFYING_FIELDS.len() {
            if is_plain && bytes_equal(IDENTIFYING_FIELDS[index].0.as_bytes(), name) {
                indexes[field] = index as u8;
            }
            index += 1;
        }
        field += 1;
    }
    indexes
};

/// Summarizes a message that was not decoded to its end by its identifying fields, and its first error or else its first
/// topic: `, replica 2, topic orders`. It counts nothing, and draws no conclusion from a missing field.
pub fn write_incomplete_message(view: &StructView, names: &NameTable, out: &mut String) {
    write_identifying_fields(*view, names, out);
    if write_first_error(view, out) {
        return;
    }
    for (id, value) in view.all_values() {
        let is_topic = schema::field(id).is_some_and(FieldSpec::is_topic);
        if is_topic && id.message == view.message() && is_set(&value) {
            out.push_str(", topic ");
            phrases::write_topic(&value, names, out);
            break;
        }
    }
}

/// Writes the top-level fields that identify a message: `, group orders, generation 3, member m-1`.
pub(crate) fn write_identifying_fields(view: StructView, names: &NameTable, out: &mut String) {
    let message = schema::MESSAGES[usize::from(view.message())];
    let mut shown = 0;
    for (ord, value) in view.leaves() {
        let index = IDENTIFYING_INDEX[schema::field_index(message.field_id(ord))];
        let Some(&(_, label)) = IDENTIFYING_FIELDS.get(usize::from(index)) else {
            continue;
        };
        if !is_set(&value) {
            continue;
        }
        out.push_str(", ");
        write_labeled_value(label, message.fields()[usize::from(ord)], &value, names, out);
        shown += 1;
        if shown == MAX_IDENTIFYING_FIELDS {
            break;
        }
    }
}

/// Whether a value can identify anything. A negative id, an empty string and a UUID of zeros cannot.
pub(super) fn is_set(value: &FoundValue) -> bool {
    match value.value {
        FieldValue::Int(number) => number >= 0,
        FieldValue::Text { .. } => value.text().is_some_and(|text| !text.is_empty()),
        FieldValue::Uuid => value.uuid().is_some_and(|id| id != [0; 16]),
        _ => false,
    }
}

fn write_labeled_value(label: &str, field: &FieldSpec, value: &FoundValue, names: &NameTable, out: &mut String) {
    if !label.is_empty() {
        out.extend([label, " "]);
    }
    write_value(field, value, names, out);
}

pub(super) fn write_value(field: &FieldSpec, value: &FoundValue, names: &NameTable, out: &mut String) {
    match value.value {
        FieldValue::Int(number) => match field.names.name_of(number) {
            Some(name) => out.push_str(name),
            None => write_number(number, out),
        },
        FieldValue::Text { .. } if field.name == "MemberId" => {
            phrases::write_member_id(value.text().unwrap_or_default(), out);
        }
        FieldValue::Text { .. } => write_short(value.text().unwrap_or_default(), out),
        FieldValue::Uuid if field.names == ValueNames::TopicIds => phrases::write_topic(value, names, out),
        FieldValue::Uuid => out.push_str(&kafka_uuid(value.uuid().unwrap_or_default())),
        _ => {}
    }
}

/// How many fields at the start of a struct are searched for its topic.
const MAX_FIELDS_BEFORE_TOPIC: usize = 4;

/// The topic name, or else the topic id, among the direct fields of a struct. Returns `None` if it has neither.
pub fn topic_of<'a>(view: &StructView<'a>) -> Option<FoundValue<'a>> {
    let fields = schema::message(view.message())?.fields();
    let mut id = None;
    for (ord, value) in view.leaves().take(MAX_FIELDS_BEFORE_TOPIC) {
        match fields[usize::from(ord)].filter {
            Some(FilterId::TOPIC) if is_set(&value) => return Some(value),
            Some(FilterId::TOPIC_ID) if is_set(&value) => id = Some(value),
            _ => {}
        }
    }
    id
}

/// The topic that the children of a node are about. `outer` is that of its parent.
pub fn topic_inside<'a>(node: &FieldNode<'a>, outer: Option<FoundValue<'a>>) -> Option<FoundValue<'a>> {
    if header::is_framing(node.id.message) || !matches!(node.spec().kind, FieldType::Struct(_)) {
        return outer;
    }
    let own = topic_of(&node.view());
    // A record of an internal topic is about other topics than the one that stores it.
    if node.id.is_root() { own } else { own.or(outer) }
}

/// The fields that describe a struct, each with the label before its value.
const DESCRIPTIVE_FIELDS: &[(&str, &str)] = &[
    ("Name", ""),
    ("Topic", ""),
    ("TopicName", ""),
    ("TopicId", ""),
    ("GroupId", ""),
    ("MemberId", ""),
    ("ClientId", "client"),
    ("ClientHost", ""),
    ("TransactionalId", ""),
    ("TransactionState", ""),
    ("GroupState", ""),
    ("Principal", ""),
    ("PrincipalFilter", ""),
    ("PermissionType", ""),
    ("Operation", ""),
    ("ResourceType", ""),
    ("ResourceTypeFilter", ""),
    ("ResourceName", ""),
    ("ResourceNameFilter", ""),
    ("PatternType", ""),
    ("PatternTypeFilter", ""),
    ("ResourcePatternType", ""),
    ("PrincipalType", ""),
    ("PrincipalName", ""),
    ("User", ""),
    ("LogDir", ""),
    ("Path", ""),
    ("Subtopology", ""),
    ("SubtopologyId", ""),
    ("NodeType", ""),
    ("StatusCode", ""),
    ("StatusDetail", ""),
    ("TokenId", ""),
    ("Partition", "partition"),
    ("BrokerId", ""),
    ("NodeId", ""),
    ("VoterId", ""),
    ("ReplicaId", ""),
    ("CandidateId", ""),
    ("Id", ""),
    ("LeaderId", ""),
    ("Mechanism", ""),
    ("ProducerId", "producer"),
    ("BatchIndex", "record"),
    ("BatchIndexErrorMessage", ""),
    ("FirstOffset", "from"),
    ("LastOffset", "to"),
    ("EndOffset", "offset"),
    ("LogEndOffset", "log end"),
    ("DeliveryState", ""),
    ("Epoch", "epoch"),
    ("BrokerEpoch", "epoch"),
    ("LeaderEpoch", "in epoch"),
    ("MemberEpoch", "epoch"),
    ("Count", "partitions"),
    ("PartitionIndex", "partition"),
    ("Source", ""),
    ("Offset", "offset"),
];

/// The maximum number of descriptive fields in the label of a struct.
const MAX_DESCRIPTIVE_FIELDS: usize = 6;

/// Labels any struct: `orders-3`, `orders [0-2]`, `2 (host:9093)`, `orders-3, NOT_LEADER_OR_FOLLOWER (6)`. `topic` is the name or
/// id of the enclosing topic.
pub(crate) fn write_struct(
    id: FieldId,
    view: &StructView,
    topic: Option<FoundValue>,
    names: &NameTable,
    out: &mut String,
) {
    let Some(message) = schema::message(id.message) else {
        return;
    };
    let start = out.len();
    let fields = LabelFields::collect(message, view);
    let has_known_shape = fields.write_known_shape(topic, names, out);
    if !has_known_shape {
        write_descriptive_fields(message, view, names, out);
        if out.len() > start && is_topic_or_task(message, view) {
            write_partitions_of(view, out);
        }
    }

    if fields.error_code == 0 {
        return;
    }
    if out.len() > start {
        out.push_str(", ");
    }
    write_error_name(fields.error_code, out);
    phrases::write_reason(fields.error_message, out);
}

/// Whether a struct is about one topic, or one subtopology of Kafka Streams, so that its partitions belong to that.
fn is_topic_or_task(message: &'static MessageSpec, view: &StructView) -> bool {
    let is_subtopology = |(ord, _)| message.fields()[usize::from(ord)].name == "SubtopologyId";
    topic_of(view).is_some() || view.leaves().next().is_some_and(is_subtopology)
}

/// Writes the values of a struct's descriptive fields, in wire order.
fn write_descriptive_fields(message: &'static MessageSpec, view: &StructView, names: &NameTable, out: &mut String) {
    let has_topic_name = |(ord, value): (u16, FoundValue)| {
        message.fields()[usize::from(ord)].is_topic() && value.text().is_some_and(|name| !name.is_empty())
    };
    let mut shown = 0;
    for (ord, value) in view.leaves() {
        let field = message.fields()[usize::from(ord)];
        let Some((_, label)) = DESCRIPTIVE_FIELDS.iter().find(|(name, _)| *name == field.name) else {
            continue;
        };
        if field.style != FieldStyle::Plain || !is_set(&value) {
            continue;
        }
        // The id would only repeat the name.
        if field.names == ValueNames::TopicIds && view.leaves().any(has_topic_name) {
            continue;
        }
        if shown > 0 {
            out.push(' ');
        }
        write_labeled_value(label, field, &value, names, out);
        shown += 1;
        if shown == MAX_DESCRIPTIVE_FIELDS {
            break;
        }
    }
}

/// The fields of a struct that make up one of the common shapes: a feature, an endpoint, a setting, a quota entity or
/// a partition.
#[derive(Default)]
struct LabelFields<'a> {
    name: Option<&'a [u8]>,
    host: Option<&'a [u8]>,
    port: Option<i64>,
    security_protocol: Option<i64>,
    node_id: Option<i64>,
    leader_epoch: Option<i64>,
    partition: Option<i64>,
    /// Whether the struct itself contains the topic of its partition.
    has_topic: bool,
    min_level: Option<i64>,
    max_level: Option<i64>,
    level: Option<i64>,
    upgrade_type: Option<i64>,
    key: Option<&'a [u8]>,
    value: Option<(&'static FieldSpec, FoundValue<'a>)>,
    config_operation: Option<i64>,
    is_removed: bool,
    entity_type: Option<&'a [u8]>,
    entity_name: Option<&'a [u8]>,
    match_type: Option<i64>,
    error_code: i64,
    error_message: Option<&'a [u8]>,
}

impl<'a> LabelFields<'a> {
    fn collect(message: &'static MessageSpec, view: &StructView<'a>) -> LabelFields<'a> {
        let mut fields = LabelFields::default();
        for (ord, value) in view.leaves() {
            fields.add(message.fields()[usize::from(ord)], value);
        }
        fields
    }

    fn add(&mut self, field: &'static FieldSpec, value: FoundValue<'a>) {
        if field.names == ValueNames::ErrorCodes {
            // A struct may have several error code fields. Use the first one that is not 0.
            if self.error_code == 0 {
                self.error_code = value.int().unwrap_or(0);
            }
            return;
        }
        match field.name {
            "Name" | "Listener" | "Feature" => self.name = value.text().or(self.name),
            "Host" | "HostName" => self.host = value.text(),
            "Port" => self.port = value.int(),
            "SecurityProtocol" => self.security_protocol = value.int(),
            "NodeId" | "BrokerId" | "LeaderId" | "Id" | "VoterId" => self.node_id = value.int().or(self.node_id),
            "Topic" | "TopicName" => self.has_topic = true,
            "LeaderEpoch" => self.leader_epoch = value.int(),
            "MatchType" => self.match_type = value.int(),
            "ErrorMessage" => self.error_message = value.text(),
            "MinSupportedVersion" => self.min_level = value.int(),
            "MaxSupportedVersion" => self.max_level = value.int(),
            "MaxVersionLevel" | "FeatureLevel" => self.level = value.int(),
            "UpgradeType" => self.upgrade_type = value.int(),
            "Key" => self.key = value.text(),
            "Value" => self.value = Some((field, value)),
            "ConfigOperation" => self.config_operation = value.int(),
            "Remove" => self.is_removed = matches!(value.value, FieldValue::Bool(1)),
            "EntityType" => {
                self.entity_type = value.text();
                self.entity_name = None;
            }
            "EntityName" | "Match" => self.entity_name = value.text(),
            _ if field.filter == Some(FilterId::PARTITION) => self.partition = value.int(),
            _ => {}
        }
    }

    /// Writes the struct if it has one of the common shapes, and returns whether it has.
    fn write_known_shape(&self, topic: Option<FoundValue>, names: &NameTable, out: &mut String) -> bool {
        if let (Some(name), Some(level)) = (self.name, self.level) {
            self.write_feature_level(name, level, out);
        } else if self.min_level.is_some() && self.max_level.is_some() {
            let name = self.name.unwrap_or(b"kraft.version");
            feature::write_range(Some(name), self.min_level, self.max_level, out);
        } else if let (Some(-1), Some(epoch @ 0..), None) = (self.node_id, self.leader_epoch, self.partition) {
            let _ = write!(out, "no leader in epoch {epoch}");
        } else if let (Some(host), Some(port)) = (self.host, self.port) {
            match self.name {
                Some(listener) => endpoint::write(listener, host, port, self.security_protocol, out),
                None => endpoint::write_node(self.node_id, host, port, out),
            }
        } else if let Some((field, value)) = self.value {
            self.write_setting(field, value, out);
        } else if let (Some(key), true) = (self.key, self.is_removed) {
            write_text(key, out);
            out.push_str(" removed");
        } else if let Some(entity_type) = self.entity_type {
            write_entity(entity_type, self.match_type, self.entity_name, out);
        } else if let (Some(partition), false) = (self.partition, self.has_topic) {
            write_partition(topic, partition, names, out);
        } else {
            return false;
        }
        true
    }

    /// Writes `metadata.version 25 (4.0-IV3), UPGRADE`.
    fn write_feature_level(&self, name: &[u8], level: i64, out: &mut String) {
        feature::write_range(Some(name), Some(level), Some(level), out);
        if let Some(upgrade_type) = self
            .upgrade_type
            .and_then(|number| enum_name(values::UPGRADE_TYPES, number))
        {
            out.extend([", ", upgrade_type]);
        }
    }

    /// Writes a config or a quota: `SET segment.bytes = 1073741824`, `producer_byte_rate = 1024`. Passwords are hidden.
    fn write_setting(&self, field: &FieldSpec, value: FoundValue, out: &mut String) {
        if let Some(operation) = self
            .config_operation
            .and_then(|number| enum_name(values::CONFIG_OPERATIONS, number))
        {
            out.extend([operation, " "]);
        }
        write_text(self.name.or(self.key).unwrap_or(b"(not shown)"), out);
        if self.is_removed {
            out.push_str(" removed");
            return;
        }

        out.push_str(" = ");
        match value.value {
            FieldValue::Hidden { .. } => out.push_str("(not shown)"),
            FieldValue::Text { .. } => write_short(value.text().unwrap_or_default(), out),
            FieldValue::Int(bits) if matches!(field.kind, FieldType::Float64) => {
                let _ = write!(out, "{}", f64::from_bits(bits as u64));
            }
            FieldValue::Int(number) => write_number(number, out),
            FieldValue::Null => out.push_str("null"),
            _ => phrases::write_count(value.size() as u64, "byte", "bytes", out),
        }
    }
}

/// Writes a quota entity: `user alice`, `client-id default`. A filter also has a match type: `user EXACT alice`,
/// `user SPECIFIED`.
pub(crate) fn write_entity(entity_type: &[u8], match_type: Option<i64>, name: Option<&[u8]>, out: &mut String) {
    write_short(entity_type, out);
    if let Some(match_name) = match_type.and_then(|number| enum_name(values::MATCH_TYPES, number)) {
        out.extend([" ", match_name]);
    }
    if let Some(name) = name {
        out.push(' ');
        write_short(name, out);
    } else if match_type.is_none() {
        out.push_str(" default");
    }
}

/// Writes `orders-3`, or only the partition index if the topic is unknown.
pub(crate) fn write_partition(topic: Option<FoundValue>, partition: i64, names: &NameTable, out: &mut String) {
    if let Some(topic) = topic {
        phrases::write_topic(&topic, names, out);
        out.push('-');
    }
    write_number(partition, out);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::FIELDS;

    #[test]
    fn each_listed_name_is_a_field() {
        let labeled = IDENTIFYING_FIELDS.iter().chain(DESCRIPTIVE_FIELDS);
        for (name, _) in labeled {
            assert!(FIELDS.iter().any(|field| field.name == *name), "{name}");
        }
    }
}
