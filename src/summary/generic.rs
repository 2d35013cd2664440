//! The general summary, which works for all messages and structs: what identifies them, and the first error.

use std::fmt::Write;

use super::phrases::{self, write_short};
use super::{endpoint, feature, write_error_name};
use crate::bytes::tape::{FieldId, FieldValue, FoundValue, StructView, TapeEvent};
use crate::bytes::text::bytes_equal;
use crate::bytes::text::{kafka_uuid, write_number, write_text};
use crate::schema::errors::{ErrorCodeField, error_codes};
use crate::schema::values::{self, ValueNames};
use crate::schema::{self, FieldSpec, FieldStyle, FieldType, MessageSpec};

/// Top-level fields that identify a message, with the word before their value.
const IDENTITIES: &[(&str, &str)] = &[
    ("BrokerId", "broker"),
    ("ControllerId", "controller"),
    ("NodeId", "node"),
    ("ReplicaId", "replica"),
    ("VoterId", "voter"),
    ("CandidateId", "candidate"),
    ("LeaderId", "leader"),
    ("Leader", "leader"),
    ("Id", "id"),
    ("ClusterId", "cluster"),
    ("GroupId", "group"),
    ("MemberId", "member"),
    ("TransactionalId", "transaction"),
    ("ProducerId", "producer"),
    ("Name", ""),
    ("TopicId", "topic"),
    ("Key", ""),
    ("KeyType", ""),
    ("Mechanism", "mechanism"),
    ("ResourceName", ""),
    ("Owner", "owner"),
    ("ElectionType", ""),
    ("EndpointType", ""),
];

/// For each field in [`schema::FIELDS`], the index of its name in [`IDENTITIES`], or an invalid index (also for secrets). This table
/// is fast, and it is used for each value of each message.
static IDENTITY: [u8; schema::FIELDS.len()] = {
    let mut places = [IDENTITIES.len() as u8; schema::FIELDS.len()];
    let mut field = 0;
    while field < places.len() {
        let name = schema::FIELDS[field].name.as_bytes();
        let mut i = 0;
        while i < IDENTITIES.len() {
            if bytes_equal(IDENTITIES[i].0.as_bytes(), name) && matches!(schema::FIELDS[field].style, FieldStyle::Plain)
            {
                places[field] = i as u8;
            }
            i += 1;
        }
        field += 1;
    }
    places
};

/// The maximum number of identifying fields that are shown.
const MOST: usize = 3;

/// `, group orders, member m-1, orders and 2 more topics`, or the error of a response.
pub(crate) fn write_message(message: &'static MessageSpec, view: &StructView, out: &mut String) {
    let mut shown = 0;
    for (ord, found) in view.leaves() {
        let identity = IDENTITIES.get(usize::from(IDENTITY[schema::field_index(message.field_id(ord))]));
        let Some(&(_, word)) = identity.filter(|_| says_something(&found)) else {
            continue;
        };
        if shown == MOST {
            break;
        }
        out.push_str(", ");
        if !word.is_empty() {
            out.extend([word, " "]);
        }
        write_value(message.fields()[usize::from(ord)].names, &found, out);
        shown += 1;
    }
    if !write_errors(message, view, out) {
        write_first(message, view, out);
    }
}

/// Writes the first element of the first array that is not empty: `, orders and 2 more topics`.
fn write_first(message: &'static MessageSpec, view: &StructView, out: &mut String) {
    let Some((ord, count)) = view
        .arrays()
        .filter(|(_, count)| *count > 0)
        .min_by_key(|(ord, _)| *ord)
    else {
        return;
    };
    let field = message.fields()[usize::from(ord)];
    let FieldType::Array(element) = field.kind else { return };
    let before = out.len();
    out.push_str(", ");
    write_element(message, element, view, ord, out);
    if out.len() == before + 2 {
        out.truncate(before);
    } else {
        write_rest(count, element, field, out);
    }
}

/// ` and 2 more topics`, or ` and 2 more` if the name of the array is unsuitable.
fn write_rest(count: u32, element: &FieldSpec, array: &FieldSpec, out: &mut String) {
    const WORDS: usize = 2;
    let is_handy = matches!(element.kind, FieldType::Struct(_)) && element.title().split(' ').count() <= WORDS;
    let (one, many) = if is_handy {
        (element.title(), array.title())
    } else {
        ("", "")
    };
    phrases::and_more_titles(count.into(), one, many, out);
}

fn write_element(message: &'static MessageSpec, element: &FieldSpec, view: &StructView, array: u16, out: &mut String) {
    let id = message.field_id(array + 1);
    match element.kind {
        FieldType::Struct(_) => {
            if let Some(first) = view.structs(array).next() {
                super::write_name(id, &first, None, out);
            }
        }
        _ if element.style == FieldStyle::Plain => {
            if let Some(first) = view.values(array).next() {
                write_value(element.names, &first, out);
            }
        }
        _ => {}
    }
}

/// Whether a value identifies anything. The id -1 and an empty text do not.
fn says_something(found: &FoundValue) -> bool {
    match found.value {
        FieldValue::Int(n) => n >= 0,
        FieldValue::Text { .. } => found.text().is_some_and(|text| !text.is_empty()),
        FieldValue::Uuid => found.uuid().is_some_and(|id| id != [0; 16]),
        _ => false,
    }
}

fn write_value(names: ValueNames, found: &FoundValue, out: &mut String) {
    match found.value {
        FieldValue::Int(n) => match names.name_of(n) {
            Some(name) => out.push_str(name),
            None => write_number(n, out),
        },
        FieldValue::Text { .. } => write_short(found.text().unwrap_or_default(), out),
        FieldValue::Uuid => write_id(found.uuid().unwrap_or_default(), out),
        _ => {}
    }
}

/// Writes a UUID in Kafka's text form. For the reserved id of the metadata topic, writes the name of the topic.
pub(crate) fn write_id(id: [u8; 16], out: &mut String) {
    if id == phrases::METADATA_TOPIC_ID {
        return out.push_str(phrases::METADATA_TOPIC);
    }
    out.push_str(&kafka_uuid(id));
}

/// The error codes in one field, with their counts.
#[derive(Clone, Copy)]
struct ErrorCount {
    ord: u16,
    all: u32,
    failed: u32,
}

/// The maximum number of fields with error codes in a message. More are ignored.
const MAX_ERROR_FIELDS: usize = 6;

/// Writes the first error at any depth, and how often errors occur: `, 2 of 3 partitions: NOT_LEADER_OR_FOLLOWER (6)`. Returns
/// whether there is an error.
pub(crate) fn write_errors(message: &'static MessageSpec, view: &StructView, out: &mut String) -> bool {
    let mut counts = [ErrorCount {
        ord: 0,
        all: 0,
        failed: 0,
    }; MAX_ERROR_FIELDS];
    let mut first = None;
    for ErrorCodeField { ord, code, .. } in error_codes(message, view) {
        if let Some(count) = counts.iter_mut().find(|count| count.ord == ord || count.all == 0) {
            let failed = count.failed + u32::from(code != 0);
            *count = ErrorCount {
                ord,
                all: count.all + 1,
                failed,
            };
        }
        if code != 0 {
            first.get_or_insert((ord, code));
        }
    }
    let Some((ord, code)) = first else { return false };
    out.push_str(", ");
    let count = counts.iter().find(|count| count.ord == ord && count.all > 1);
    if let Some((array, count)) = array_around(message, ord).zip(count) {
        let _ = write!(out, "{} of {} ", count.failed, count.all);
        write_unit(message, array, out);
    }
    write_error_name(code, out);
    write_error_message(message, view, out);
    true
}

/// What the elements of an array `Results` or `Responses` are, by a part of the message's name.
const RESULTS_OF: &[(&str, &str)] = &[
    ("Topics", "topics"),
    ("CreatePartitions", "topics"),
    ("Configs", "resources"),
    ("Groups", "groups"),
    ("Acls", "ACLs"),
    ("LogDirs", "directories"),
    ("Features", "features"),
    ("Credentials", "users"),
];

/// Writes what the elements of an array are: `partitions: `.
fn write_unit(message: &MessageSpec, array: &FieldSpec, out: &mut String) {
    let title = array.title();
    let of = RESULTS_OF
        .iter()
        .find(|(part, _)| message.name().contains(part))
        .map(|(_, unit)| *unit);
    match of {
        _ if title.starts_with("Partition") => out.push_str("partitions"),
        Some(unit) if title.ends_with("Results") || title.ends_with("Responses") => out.push_str(unit),
        _ => out.extend(title.chars().map(|c| c.to_ascii_lowercase())),
    }
    out.push_str(": ");
}

/// Writes the server's message for the error: that of the whole response, or the first one that belongs to the first error.
fn write_error_message(message: &'static MessageSpec, view: &StructView, out: &mut String) {
    let text = message
        .top_level("ErrorMessage")
        .and_then(|ord| view.text(ord))
        .filter(|text| !text.is_empty());
    if let Some(text) = text.or_else(|| message_of_first_error(message, view)) {
        out.push_str(": ");
        write_short(text, out);
    }
}

/// The first text between the first error and the next error code. In a Produce response, it says why a record is invalid.
fn message_of_first_error<'a>(message: &'static MessageSpec, view: &StructView<'a>) -> Option<&'a [u8]> {
    let fields = message.fields();
    let code = |event: &TapeEvent| match *event {
        TapeEvent::Leaf {
            field,
            value: FieldValue::Int(code),
            ..
        } if field.message == message.id => {
            Some(code).filter(|_| fields[usize::from(field.ord)].names == ValueNames::ErrorCodes)
        }
        _ => None,
    };
    let behind = view
        .events()
        .iter()
        .skip_while(|event| code(event).is_none_or(|code| code == 0))
        .skip(1);
    behind
        .take_while(|event| code(event).is_none())
        .find_map(|event| match *event {
            TapeEvent::Leaf {
                field,
                at,
                len,
                value: FieldValue::Text { prefix },
            } if field.message == message.id => {
                let is_message = fields[usize::from(field.ord)].name.ends_with("ErrorMessage");
                let text = view.pdu().get((at + u32::from(prefix)) as usize..(at + len) as usize)?;
                (is_message && !text.is_empty()).then_some(text)
            }
            _ => None,
        })
}

/// The innermost array that contains a field.
fn array_around(message: &'static MessageSpec, ord: u16) -> Option<&'static schema::FieldSpec> {
    let fields = message.fields();
    let is_around = |place: &usize| {
        let field = fields[*place];
        matches!(field.kind, FieldType::Array(_)) && *place + usize::from(field.span) > usize::from(ord)
    };
    (0..usize::from(ord)).rev().find(is_around).map(|place| fields[place])
}

/// Fields that give a struct its name, for use in the summaries of structs inside it.
const TOPIC_NAMES: &[&str] = &["Topic", "TopicName", "Name", "TopicId"];
/// How many fields at the start of a struct are searched for its name.
const NAMED_BY: usize = 4;

/// For each field in [`schema::FIELDS`], whether its name is in [`TOPIC_NAMES`].
static IS_TOPIC: [bool; schema::FIELDS.len()] = {
    let mut all = [false; schema::FIELDS.len()];
    let mut field = 0;
    while field < all.len() {
        let mut i = 0;
        while i < TOPIC_NAMES.len() {
            all[field] |= bytes_equal(TOPIC_NAMES[i].as_bytes(), schema::FIELDS[field].name.as_bytes());
            i += 1;
        }
        field += 1;
    }
    all
};

/// The name of a struct, for use in the summaries of structs inside it: the name or id of a topic.
pub fn name_of<'a>(view: &StructView<'a>) -> Option<FoundValue<'a>> {
    let message = field_message(view)?;
    let is_name = |(ord, found): &(u16, FoundValue)| {
        IS_TOPIC[schema::field_index(message.field_id(*ord))] && says_something(found)
    };
    view.leaves().take(NAMED_BY).find(is_name).map(|(_, found)| found)
}

/// The message that a view belongs to.
fn field_message(view: &StructView) -> Option<&'static MessageSpec> {
    match view.events().first()? {
        TapeEvent::Open { field, .. } => schema::message(field.message),
        _ => None,
    }
}

/// Fields that describe a struct, with the word before their value.
const NAMES: &[(&str, &str)] = &[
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
    ("HmacAlgorithm", ""),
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
    ("CoordinatorType", ""),
    ("Source", ""),
    ("Offset", "offset"),
];

/// Fields with the partition number of the surrounding topic.
const PARTITIONS: &[&str] = &["PartitionIndex", "Partition", "PartitionId", "Index"];

/// The maximum number of parts in a summary.
const PARTS: usize = 6;

/// `orders-3`, `3`, `2 (host:9093)`, `orders-3, NOT_LEADER_OR_FOLLOWER (6)`. `above` is the surrounding topic.
pub(crate) fn write_struct(id: FieldId, view: &StructView, above: Option<FoundValue>, out: &mut String) {
    let Some(message) = schema::message(id.message) else {
        return;
    };
    let empty = out.len();
    let parts = LabelFields::of(message, view);
    if !parts.write_shape(above, out) {
        parts.write_names(view, message, out);
    }
    if parts.error != 0 {
        out.push_str(if out.len() > empty { ", " } else { "" });
        write_error_name(parts.error, out);
        if let Some(text) = parts.message.filter(|text| !text.is_empty()) {
            out.push_str(": ");
            write_short(text, out);
        }
    }
}

/// Fields that describe a struct together.
#[derive(Default)]
struct LabelFields<'a> {
    name: Option<&'a [u8]>,
    host: Option<&'a [u8]>,
    port: Option<i64>,
    protocol: Option<i64>,
    node: Option<i64>,
    partition: Option<i64>,
    min: Option<i64>,
    max: Option<i64>,
    level: Option<i64>,
    change: Option<i64>,
    key: Option<&'a [u8]>,
    value: Option<(&'static FieldSpec, FoundValue<'a>)>,
    operation: Option<i64>,
    removed: bool,
    entity: Option<(&'a [u8], Option<&'a [u8]>)>,
    matched: Option<i64>,
    /// Whether the struct itself contains the topic of its partition.
    has_topic: bool,
    error: i64,
    message: Option<&'a [u8]>,
}

impl<'a> LabelFields<'a> {
    fn of(message: &'static MessageSpec, view: &StructView<'a>) -> LabelFields<'a> {
        let mut parts = LabelFields::default();
        for (ord, found) in view.leaves() {
            parts.take(message.fields()[usize::from(ord)], found);
        }
        parts
    }

    fn take(&mut self, field: &'static FieldSpec, found: FoundValue<'a>) {
        if field.names == ValueNames::ErrorCodes {
            // Use the first error. Later ones belong to nested structs.
            self.error = if self.error == 0 {
                found.int().unwrap_or(0)
            } else {
                self.error
            };
            return;
        }
        match field.name {
            "Name" | "Listener" | "Feature" => self.name = found.text().or(self.name),
            "Host" | "HostName" => self.host = found.text(),
            "Port" => self.port = found.int(),
            "SecurityProtocol" => self.protocol = found.int(),
            "NodeId" | "BrokerId" | "LeaderId" | "Id" | "VoterId" => self.node = found.int().or(self.node),
            "Topic" | "TopicName" => self.has_topic = true,
            "MatchType" => self.matched = found.int(),
            "ErrorMessage" => self.message = found.text(),
            "MinSupportedVersion" => self.min = found.int(),
            "MaxSupportedVersion" => self.max = found.int(),
            "MaxVersionLevel" | "FeatureLevel" => self.level = found.int(),
            "UpgradeType" => self.change = found.int(),
            "Key" => self.key = found.text(),
            "Value" => self.value = Some((field, found)),
            "ConfigOperation" => self.operation = found.int(),
            "Remove" => self.removed = matches!(found.value, FieldValue::Bool(1)),
            "EntityType" => self.entity = found.text().map(|kind| (kind, None)),
            "EntityName" | "Match" => {
                self.entity = self.entity.map(|(kind, _)| (kind, found.text()));
            }
            name if self.partition.is_none() && PARTITIONS.contains(&name) => self.partition = found.int(),
            _ => {}
        }
    }

    /// Writes the struct if it has one of the common forms.
    fn write_shape(&self, above: Option<FoundValue>, out: &mut String) -> bool {
        match *self {
            LabelFields {
                name: Some(name),
                level: Some(level),
                ..
            } => self.write_level(name, level, out),
            LabelFields {
                min: Some(min),
                max: Some(max),
                name,
                ..
            } => {
                feature::write_range(name.or(Some(b"kraft.version")), Some(min), Some(max), out);
            }
            LabelFields {
                host: Some(host),
                port: Some(port),
                name: Some(name),
                protocol,
                ..
            } => {
                endpoint::write(name, host, port, protocol, out);
            }
            LabelFields {
                host: Some(host),
                port: Some(port),
                node,
                ..
            } => endpoint::write_node(node, host, port, out),
            LabelFields {
                value: Some((field, value)),
                ..
            } => self.write_setting(field, value, out),
            LabelFields {
                key: Some(key),
                removed: true,
                ..
            } => {
                write_text(key, out);
                out.push_str(" removed");
            }
            LabelFields {
                entity: Some((kind, name)),
                matched,
                ..
            } => write_entity(kind, matched, name, out),
            LabelFields {
                partition: Some(partition),
                has_topic: false,
                ..
            } => {
                write_partition(above, partition, out);
            }
            _ => return false,
        }
        true
    }

    /// `metadata.version 25 (4.0-IV3), UPGRADE`.
    fn write_level(&self, name: &[u8], level: i64, out: &mut String) {
        feature::write_range(Some(name), Some(level), Some(level), out);
        if let Some(change) = self
            .change
            .and_then(|change| ValueNames::Enumeration(values::UPGRADE_TYPES).name_of(change))
        {
            out.extend([", ", change]);
        }
    }

    /// `SET segment.bytes = 1073741824`, `producer_byte_rate = 1024`. Passwords are not shown.
    fn write_setting(&self, field: &FieldSpec, value: FoundValue, out: &mut String) {
        if let Some(operation) = self
            .operation
            .and_then(|n| ValueNames::Enumeration(values::CONFIG_OPERATIONS).name_of(n))
        {
            out.extend([operation, " "]);
        }
        let name = self.name.or(self.key);
        write_text(name.unwrap_or_default(), out);
        if self.removed {
            return out.push_str(" removed");
        }
        out.push_str(" = ");
        match value.value {
            FieldValue::Hidden { .. } => out.push_str("(not shown)"),
            FieldValue::Text { .. } => write_short(value.text().unwrap_or_default(), out),
            FieldValue::Int(bits) if matches!(field.kind, FieldType::Float64) => {
                let _ = write!(out, "{}", f64::from_bits(bits as u64));
            }
            FieldValue::Int(n) => write_number(n, out),
            FieldValue::Null => out.push_str("null"),
            _ => phrases::count(value.size() as u64, "byte", "bytes", out),
        }
    }

    /// Writes the values of all descriptive fields, in wire order.
    fn write_names(&self, view: &StructView, message: &'static MessageSpec, out: &mut String) {
        let mut shown = 0;
        for (ord, found) in view.leaves() {
            let field = message.fields()[usize::from(ord)];
            let word = NAMES
                .iter()
                .find(|(name, _)| *name == field.name)
                .map(|(_, word)| *word);
            let Some(word) = word.filter(|_| field.style == FieldStyle::Plain && says_something(&found)) else {
                continue;
            };
            if shown > 0 {
                out.push(' ');
            }
            if !word.is_empty() {
                out.extend([word, " "]);
            }
            write_value(field.names, &found, out);
            shown += 1;
            if shown == PARTS {
                break;
            }
        }
    }
}

/// `user alice`, `client-id default`. In a query, with the type of match: `user EXACT alice`, `user SPECIFIED`.
pub(crate) fn write_entity(kind: &[u8], matched: Option<i64>, name: Option<&[u8]>, out: &mut String) {
    write_short(kind, out);
    if let Some(how) = matched.and_then(|matched| ValueNames::Enumeration(values::MATCH_TYPES).name_of(matched)) {
        out.extend([" ", how]);
    }
    if let Some(name) = name.or(matched.is_none().then_some(b"default")) {
        out.push(' ');
        write_short(name, out);
    }
}

/// `orders-3`, or only the number if the topic is unknown.
pub(crate) fn write_partition(topic: Option<FoundValue>, partition: i64, out: &mut String) {
    if let Some(topic) = topic {
        write_value(ValueNames::None, &topic, out);
        out.push('-');
    }
    write_number(partition, out);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_the_metadata_topic_reads_as_its_name() {
        let mut id = [0; 16];
        id[15] = 1;
        let mut out = String::new();
        write_id(id, &mut out);
        assert_eq!(out, "__cluster_metadata");
        id[15] = 2;
        write_id(id, &mut out);
        assert_eq!(out, "__cluster_metadataAAAAAAAAAAAAAAAAAAAAAg");
    }
}
