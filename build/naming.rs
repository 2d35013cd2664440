//! Derives filter names from Kafka's field names.
//!
//! A top-level field is named `field`, a field of a struct or array element `element.field`, and an element has the singular of
//! its array. If messages use the same name for different types, the type in [`KEEPERS`] has the short name, and the others get
//! the name of their message as a prefix.

use super::facts::{FieldFacts, MessageFacts, is_plain};

/// Short names with several types, and the type that has the name. This table keeps names stable when Kafka adds new fields.
const KEEPERS: &[(&str, &str)] = &[
    ("assignment", "struct"),
    ("directory", "struct"),
    ("endpoint.port", "int"),
    ("fenced", "bool"),
    ("group", "struct"),
    ("id", "int"),
    ("in_controlled_shutdown", "bool"),
    ("leader", "int"),
    ("mechanism", "string"),
    ("node_endpoint.port", "int"),
    ("owner", "struct"),
    ("renewer", "struct"),
    ("topic", "struct"),
    ("type", "int"),
    ("value", "struct"),
];

/// The names of all fields.
#[derive(Default)]
pub struct FilterNames;

impl FilterNames {
    /// Checks the names of all fields. The build fails if a short name has two types and is not in [`KEEPERS`].
    pub fn of(messages: &[MessageFacts]) -> FilterNames {
        let mut seen = std::collections::HashMap::new();
        for message in messages
            .iter()
            .filter(|message| message.kind != "around" && message.kind != "header")
        {
            each(&message.fields, &[], &mut |short, class| {
                let kept = KEEPERS.iter().any(|(name, _)| *name == short);
                let first = *seen.entry(short.to_owned()).or_insert(class);
                assert!(
                    kept || first == class,
                    "{}: {short} is {class} here and {first} elsewhere: add it to KEEPERS",
                    message.name
                );
            });
        }
        FilterNames
    }

    /// The name of a field, without `kraft.`. `path` contains the names of the surrounding elements and structs.
    pub fn field(&self, message: &MessageFacts, path: &[String], field: &FieldFacts) -> String {
        let given = super::overlay::FILTERS
            .iter()
            .find(|(rule, _)| super::overlay::follows(rule, &message.name, &field.name));
        if let Some(filter) = given
            .map(|(_, filter)| (*filter).to_owned())
            .or_else(|| field.filter.clone())
        {
            return filter;
        }
        long(message, below(path, &snake(&field.name)), class(&field.kind))
    }

    /// The name of an array's element. `path` contains the names of the elements and structs around the array.
    pub fn element_of(&self, message: &MessageFacts, path: &[String], field: &FieldFacts) -> String {
        let kind = field.element().unwrap_or_default();
        long(message, short_of_element(path, field), class(kind))
    }
}

/// Adds the name of the message as a prefix if another type has the short name.
fn long(message: &MessageFacts, short: String, class: &str) -> String {
    match KEEPERS.iter().find(|(name, _)| *name == short) {
        Some((_, keeper)) if *keeper != class => format!("{}.{short}", snake(stem(&message.name))),
        _ => short,
    }
}

fn stem(name: &str) -> &str {
    ["Request", "Response", "Record", "Data", "Message"]
        .iter()
        .find_map(|end| name.strip_suffix(end))
        .unwrap_or(name)
}

fn each(fields: &[FieldFacts], path: &[String], visit: &mut dyn FnMut(&str, &'static str)) {
    for field in fields {
        visit(&below(path, &snake(&field.name)), class(&field.kind));
        let mut name = field.name.clone();
        if let Some(kind) = field.element() {
            visit(&short_of_element(path, field), class(kind));
            name = element(field);
        }
        each(&field.fields, &[path, &[name]].concat(), visit);
    }
}

fn short_of_element(path: &[String], field: &FieldFacts) -> String {
    let name = snake(&element(field));
    if field.element().is_some_and(is_plain) {
        below(path, &name)
    } else {
        name
    }
}

fn below(path: &[String], name: &str) -> String {
    path.last()
        .map_or_else(|| name.to_owned(), |parent| format!("{}.{name}", snake(parent)))
}

/// The class of a type. Two fields can share a name if their types have the same class.
fn class(kind: &str) -> &'static str {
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

/// The names of elements that do not follow from their arrays: `kraft.api_key` is the field of the header, and `Status` has no
/// plural form.
const ELEMENTS: &[(&str, &str)] = &[("ApiKeys", "SupportedApi"), ("Status", "GroupStatus")];

/// The name of an array's element, such as `Partition` for `Partitions`. If the array has no plural form, structs use the name
/// of their type, and plain values use the name of the array with `Element`. [`ELEMENTS`] contains the exceptions.
pub fn element(field: &FieldFacts) -> String {
    let kind = field.element().unwrap_or_default();
    if let Some(name) = &field.element_name {
        return name.clone();
    }
    if let Some((_, name)) = ELEMENTS.iter().find(|(array, _)| *array == field.name) {
        return (*name).to_owned();
    }
    match singular(&field.name) {
        Some(one) => one,
        None if is_plain(kind) => format!("{}Element", field.name),
        None => kind.to_owned(),
    }
}

/// The singular of a name, if it has a plural form.
fn singular(name: &str) -> Option<String> {
    for (plural, one) in [("Indexes", "Index"), ("ies", "y"), ("sses", "ss")] {
        if let Some(stem) = name.strip_suffix(plural) {
            return Some(format!("{stem}{one}"));
        }
    }
    if name.ends_with("ss") {
        return None;
    }
    name.strip_suffix('s').map(str::to_owned)
}

/// `BrokerId` as `broker_id`; `KRaft` is one word.
pub fn snake(name: &str) -> String {
    let mut out = String::new();
    for (i, c) in name.replace("KRaft", "Kraft").char_indices() {
        if c.is_ascii_uppercase() && i > 0 {
            out.push('_');
        }
        out.push(c.to_ascii_lowercase());
    }
    out
}
