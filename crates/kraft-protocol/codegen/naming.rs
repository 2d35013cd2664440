//! Derives filter names from Kafka's field names, in two steps.
//!
//! 1. The *local name* follows from the place of a field, and gives it its title. A top-level field is named `field`, a
//!    field of a struct or array element `element.field`, and an element has the singular of its array. If messages use
//!    the same name for different types, the type in [`KEEPERS`] has the short name, and the others get the name of their
//!    message as a prefix.
//! 2. The *filter name* makes a plain name, one without a prefix, match at every depth. See [`PlainNames::filter_of`].

use std::collections::{HashMap, HashSet};

use super::definitions::{FieldDef, MessageDef};
use super::overlay;
use super::types::MessageKind;

/// Short names that are used for several types, each with the type that keeps the name. This table keeps filter names
/// stable when Kafka adds fields.
const KEEPERS: &[(&str, &str)] = &[
    ("assignment", "struct"),
    ("directory", "struct"),
    ("endpoint.port", "int"),
    ("fenced", "bool"),
    ("in_controlled_shutdown", "bool"),
    ("leader", "int"),
    ("mechanism", "string"),
    ("member.assignment", "struct"),
    ("node_endpoint.port", "int"),
    ("owner", "struct"),
    ("protocol", "struct"),
    ("renewer", "struct"),
    ("topic_partitions", "array"),
    ("version", "int"),
];

/// The names that people guess. As a local name, a struct gets the suffix `_entry`, and any other field the name of its
/// message as a prefix.
pub(crate) const RESERVED: [&str; 7] = [
    "group",
    "key",
    "offset",
    "partition",
    "topic",
    "topic_partition",
    "value",
];

/// Words that mean nothing without their struct, and are therefore no plain names. At the top level, they get the name of
/// their message as a prefix.
///
/// The numbers of `resource_type` and `state` differ between structs, and Wireshark knows one set of names for each filter.
const AMBIGUOUS: [&str; 11] = [
    "epoch",
    "host",
    "id",
    "max_timestamp",
    "metadata",
    "name",
    "port",
    "resource_type",
    "state",
    "timestamp",
    "type",
];

/// Plain names that describe the message itself, so that nested fields with these names mean something else.
const OF_MESSAGE: [&str; 2] = ["client_id", "version"];

/// Filter names, each with its type class and Kafka's words for it.
const SYNONYMS: &[(&str, &str, &[&str])] = &[
    (
        "topic",
        "string",
        &[
            "topic",
            "topic_name",
            "subscribed_topic_name",
            "source_topic",
            "sink_topic",
            "repartition_sink_topic",
        ],
    ),
    ("partition", "int", &PARTITION_INDEXES),
    ("group_id", "string", &["group", "groups_name"]),
    ("transactional_id", "string", &["v3_and_below_transactional_id"]),
    (
        "error_code",
        "int",
        &[
            "partition_error_code",
            "acknowledge_error_code",
            "topic_config_error_code",
        ],
    ),
];

const PARTITION_INDEXES: [&str; 4] = ["partition", "partition_index", "partition_id", "index"];

/// The filter of an array element that describes one partition. Unlike other structs, it has a value, such as `orders-1`.
pub(crate) const TOPIC_PARTITION: &str = "topic_partition";

/// The local names without a prefix, each with its type class.
#[derive(Default)]
pub(crate) struct PlainNames(HashSet<(String, &'static str)>);

impl PlainNames {
    /// Collects the names of all messages. Fails the build if a name is used for two types and is not in [`KEEPERS`].
    pub(crate) fn new(messages: &[MessageDef]) -> PlainNames {
        let mut classes = HashMap::new();
        let mut plain = HashSet::new();
        for message in messages {
            if matches!(message.kind, MessageKind::Framing | MessageKind::Header) {
                continue;
            }
            visit_short_names(&message.fields, &[], &mut |short, class| {
                if disambiguate(message, short.to_owned(), class) != short {
                    return;
                }
                let first = *classes.entry(short.to_owned()).or_insert(class);
                assert!(
                    first == class,
                    "{}: {short} is {class} here and {first} elsewhere: add it to KEEPERS",
                    message.name
                );
                if !short.contains('.') && !OF_MESSAGE.contains(&short) {
                    plain.insert((short.to_owned(), class));
                }
            });
        }
        PlainNames(plain)
    }

    /// The filter name, without `kraft.`, of a field or of its element. Synonyms get one name, and the `local` name loses its
    /// prefix if the rest is a plain name of the same type.
    pub(crate) fn filter_of<'a>(&self, local: &'a str, field: &FieldDef, is_element: bool) -> &'a str {
        if is_element && describes_partition(field) {
            return TOPIC_PARTITION;
        }
        let class = type_class(if is_element { field.base_type() } else { &field.kind });
        // The definitions of coordinator records have no entity types.
        if class == "string" && (field.is_topic_name || local.ends_with("_topic.name")) {
            return "topic";
        }
        let word = local.rsplit('.').next().unwrap_or(local);
        for (filter, filter_class, words) in SYNONYMS {
            if *filter_class == class && words.contains(&word) {
                return filter;
            }
        }
        if self.0.contains(&(word.to_owned(), class)) {
            word
        } else {
            local
        }
    }
}

/// Whether each element of an array is about one partition of a topic. A task of Kafka Streams has an index, but no topic.
fn describes_partition(array: &FieldDef) -> bool {
    let is_index = |field: &FieldDef| field.kind == "int32" && PARTITION_INDEXES.contains(&&*snake_case(&field.name));
    array.fields.iter().any(is_index) && array.fields.iter().all(|field| field.name != "SubtopologyId")
}

/// The local name of a field. `path` contains the names of the surrounding elements and structs.
pub(crate) fn local_field_name(message: &MessageDef, path: &[String], field: &FieldDef) -> String {
    for (rule, filter) in overlay::FILTERS {
        if overlay::rule_matches(rule, &message.name, &field.name) {
            return (*filter).to_owned();
        }
    }
    if let Some(filter) = &field.filter {
        return filter.clone();
    }
    disambiguate(message, short_field_name(path, field), type_class(&field.kind))
}

/// The local name of an array's elements. `path` contains the names of the elements and structs
/// around the array.
pub(crate) fn local_element_name(message: &MessageDef, path: &[String], array: &FieldDef) -> String {
    disambiguate(message, short_element_name(path, array), type_class(array.base_type()))
}

/// Adds the name of the message as a prefix if the short name is reserved or ambiguous, or if another type keeps it.
fn disambiguate(message: &MessageDef, short: String, class: &str) -> String {
    let is_reserved = RESERVED.contains(&short.as_str());
    if is_reserved && class == "struct" {
        return format!("{short}_entry");
    }
    let is_taken = KEEPERS.iter().any(|(name, keeper)| *name == short && *keeper != class);
    if is_reserved || is_taken || AMBIGUOUS.contains(&short.as_str()) {
        return format!("{}.{short}", snake_case(strip_message_suffix(&message.name)));
    }
    short
}

fn strip_message_suffix(name: &str) -> &str {
    const SUFFIXES: [&str; 7] = ["Request", "Response", "Record", "Data", "Message", "Key", "Value"];
    SUFFIXES
        .iter()
        .find_map(|suffix| name.strip_suffix(suffix))
        .unwrap_or(name)
}

/// Calls `visit` with the short name and the type class of each field and array element, at any depth.
fn visit_short_names(fields: &[FieldDef], path: &[String], visit: &mut dyn FnMut(&str, &'static str)) {
    for field in fields {
        visit(&short_field_name(path, field), type_class(&field.kind));
        let mut parent = field.name.clone();
        if let Some(element_type) = field.element_type() {
            visit(&short_element_name(path, field), type_class(element_type));
            parent = element_name(field);
        }
        visit_short_names(&field.fields, &[path, &[parent]].concat(), visit);
    }
}

fn short_field_name(path: &[String], field: &FieldDef) -> String {
    prefix_with_parent(path, &snake_case(&field.name))
}

fn short_element_name(path: &[String], array: &FieldDef) -> String {
    let name = snake_case(&element_name(array));
    if array.primitive().is_some() {
        prefix_with_parent(path, &name)
    } else {
        name
    }
}

fn prefix_with_parent(path: &[String], name: &str) -> String {
    match path.last() {
        Some(parent) => format!("{}.{name}", snake_case(parent)),
        None => name.to_owned(),
    }
}

/// The class of a type. Two fields can share a name if their types have the same class.
fn type_class(kind: &str) -> &'static str {
    match kind {
        "int8" | "int16" | "int32" => "int",
        "uint16" | "uint32" => "uint",
        "int64" => "int64",
        "float64" => "double",
        "string" => "string",
        "uuid" => "uuid",
        "bool" => "bool",
        "bytes" => "bytes",
        "records" => "records",
        _ if kind.starts_with("[]") => "array",
        _ => "struct",
    }
}

/// The names of elements that do not follow from their arrays: `kraft.api_key` is the field of the header, and `Status`
/// has no plural form.
const ELEMENTS: &[(&str, &str)] = &[("ApiKeys", "SupportedApi"), ("Status", "GroupStatus")];

/// The name of an array's element, such as `Partition` for `Partitions`. If the array has no plural form, structs use
/// the name of their type, and primitive values use the name of the array with `Element`. [`ELEMENTS`] contains the
/// exceptions.
pub(crate) fn element_name(array: &FieldDef) -> String {
    if let Some(name) = &array.element_name {
        return name.clone();
    }
    if let Some((_, name)) = ELEMENTS.iter().find(|(array_name, _)| *array_name == array.name) {
        return (*name).to_owned();
    }
    match singular(&array.name) {
        Some(name) => name,
        None if array.primitive().is_some() => format!("{}Element", array.name),
        None => array.base_type().to_owned(),
    }
}

/// The singular of a name, if it has a plural form.
pub(crate) fn singular(name: &str) -> Option<String> {
    for (plural, one) in [("Indexes", "Index"), ("ies", "y"), ("sses", "ss"), ("ches", "ch")] {
        if let Some(stem) = name.strip_suffix(plural) {
            return Some(format!("{stem}{one}"));
        }
    }
    if name.ends_with("ss") {
        return None;
    }
    name.strip_suffix('s').map(str::to_owned)
}

/// Converts `BrokerId` to `broker_id`; `KRaft` and `2Pc` are one word each.
pub(crate) fn snake_case(name: &str) -> String {
    let mut out = String::new();
    for (i, c) in name.replace("KRaft", "Kraft").replace("2Pc", "_2pc").char_indices() {
        if c.is_ascii_uppercase() && i > 0 {
            out.push('_');
        }
        out.push(c.to_ascii_lowercase());
    }
    out
}
