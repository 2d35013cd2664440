//! Parses the JSON files with Kafka's definition of each message, and with the framing structures around messages.
//!
//! If a file contradicts itself, the build fails with the name of the message and field.

use serde_json::{Map, Value};

use super::types::{FilterType, MessageKind, Primitive};

/// A range of versions, including both ends; `None` for no version.
pub(crate) type VersionRange = Option<(i16, i16)>;

/// One message, record or structure.
pub(crate) struct MessageDef {
    /// Kafka's name, `FetchRequest`.
    pub name: String,
    pub kind: MessageKind,
    /// API key of a request or response, type of a metadata or coordinator record.
    pub key: Option<i16>,
    /// The internal topic of a coordinator's key or value.
    pub topic: Option<String>,
    /// The listeners that support a request: `broker`, `controller`, `zkBroker`.
    pub listeners: Vec<String>,
    /// The known versions.
    pub versions: VersionRange,
    /// The lowest version of a request that any release of Kafka 4 accepts; `None` if they accept no version.
    pub lowest_in_kafka_4: Option<i64>,
    /// The versions of a request that have header v3.
    pub with_header_v3: VersionRange,
    /// The flexible versions, with compact lengths and tagged field sections.
    pub flexible: VersionRange,
    /// The top-level fields, in wire order.
    pub fields: Vec<FieldDef>,
}

/// One field.
pub(crate) struct FieldDef {
    /// Kafka's name, `BrokerId`.
    pub name: String,
    /// Kafka's type: `int32`, `[]int32`, `[]Listener`, `Cursor`.
    pub kind: String,
    /// The versions of the message that contain the field.
    pub versions: VersionRange,
    /// The versions in which the field is nullable.
    pub nullable: VersionRange,
    /// The tag, if the field is in the tagged field section.
    pub tag: Option<u32>,
    /// Kafka's default value as text, such as `-1` or `null`; empty if the definition has none.
    pub default: String,
    /// True for strings that keep their int16 length in flexible versions.
    pub classic: bool,
    /// Whether Kafka's `entityType` says that the values are names of topics.
    pub is_topic_name: bool,
    /// The filter name, if it does not follow the general rule.
    pub filter: Option<String>,
    /// The name of an element, if it does not follow the general rule.
    pub element_name: Option<String>,
    /// The fields of a struct, or of the structs in an array.
    pub fields: Vec<FieldDef>,
}

impl FieldDef {
    /// The type of the elements, or `None` if the field is not an array.
    pub(crate) fn element_type(&self) -> Option<&str> {
        self.kind.strip_prefix("[]")
    }

    /// The type of the elements of an array, or else that of the field itself.
    pub(crate) fn base_type(&self) -> &str {
        self.element_type().unwrap_or(&self.kind)
    }

    /// The [base type](Self::base_type), or `None` if it is a struct.
    pub(crate) fn primitive(&self) -> Option<Primitive> {
        Primitive::parse(self.base_type())
    }
}

/// Parses a file of definitions. `file` is its name, for error messages.
pub(crate) fn parse(text: &str, file: &str) -> Vec<MessageDef> {
    let json: Value = serde_json::from_str(text).unwrap_or_else(|error| panic!("{file}: {error}"));
    let list = json
        .as_array()
        .unwrap_or_else(|| panic!("{file} is not a list of messages"));
    let messages: Vec<MessageDef> = list.iter().map(|message| parse_message(message, file)).collect();

    for (index, message) in messages.iter().enumerate() {
        for earlier in &messages[..index] {
            let has_same_numbering = earlier.kind == message.kind && earlier.topic == message.topic;
            let has_same_key = message.key.is_some() && earlier.key == message.key && has_same_numbering;
            assert!(
                earlier.name != message.name && !has_same_key,
                "{file}, {}: it is there twice, or its key is taken",
                message.name
            );
        }
    }
    messages
}

/// A filter that is not in any message.
pub(crate) struct GeneratedDef {
    /// The filter name without `kraft.`.
    pub filter: String,
    /// The name of its constant, if another filter has the one that follows from its name.
    pub constant: Option<String>,
    /// The name in the protocol tree.
    pub title: String,
    pub filter_type: FilterType,
    /// Whether the values have the names of Kafka's errors.
    pub is_error_code: bool,
    /// The text for the status bar.
    pub description: String,
}

/// Parses `generated.json`.
pub(crate) fn parse_generated(text: &str) -> Vec<GeneratedDef> {
    let list: Vec<Map<String, Value>> =
        serde_json::from_str(text).unwrap_or_else(|error| panic!("{GENERATED_FILE}: {error}"));
    list.iter().map(parse_generated_filter).collect()
}

const GENERATED_FILE: &str = "generated.json";

fn parse_generated_filter(object: &Map<String, Value>) -> GeneratedDef {
    let kind = required_string(object, "type", GENERATED_FILE);
    let is_error_code = kind == "ErrorCode";
    let filter_type = if is_error_code {
        FilterType::Int16
    } else {
        FilterType::parse(&kind).unwrap_or_else(|| panic!("{GENERATED_FILE}: type {kind} is not known"))
    };
    GeneratedDef {
        constant: object.get("constant").and_then(Value::as_str).map(str::to_owned),
        filter: required_string(object, "filter", GENERATED_FILE),
        title: required_string(object, "title", GENERATED_FILE),
        filter_type,
        is_error_code,
        description: required_string(object, "description", GENERATED_FILE),
    }
}

/// The JSON keys that a message may have.
const MESSAGE_KEYS: &[&str] = &[
    "type",
    "name",
    "topic",
    "apiKey",
    "listeners",
    "versions",
    "flexible",
    "lowestInKafka4",
    "headerV3",
    "fields",
];
/// The JSON keys that a field may have. `tagged` repeats `versions`.
const FIELD_KEYS: &[&str] = &[
    "name",
    "type",
    "versions",
    "nullable",
    "tag",
    "tagged",
    "flexible",
    "default",
    "entityType",
    "filter",
    "element",
    "fields",
];

/// Fails if there is an unknown key, because it would be ignored.
fn check_keys(object: &Map<String, Value>, known: &[&str], location: &str) {
    for key in object.keys() {
        assert!(known.contains(&key.as_str()), "{location}: unknown key {key}");
    }
}

fn parse_message(value: &Value, file: &str) -> MessageDef {
    let object = value
        .as_object()
        .unwrap_or_else(|| panic!("{file}: a message is not an object"));
    let name = required_string(object, "name", file);
    let location = format!("{file}, {name}");
    check_keys(object, MESSAGE_KEYS, &location);
    let kind = required_string(object, "type", &location);

    let message = MessageDef {
        name,
        versions: parse_versions(object, "versions", &location),
        kind: MessageKind::parse(&kind).unwrap_or_else(|| panic!("{location}: type {kind} is not known")),
        key: object.get("apiKey").map(|key| parse_api_key(key, &location)),
        topic: object.get("topic").and_then(Value::as_str).map(str::to_owned),
        listeners: array(object, "listeners")
            .iter()
            .filter_map(Value::as_str)
            .map(str::to_owned)
            .collect(),
        lowest_in_kafka_4: object.get("lowestInKafka4").and_then(Value::as_i64),
        with_header_v3: object
            .get("headerV3")
            .and_then(|_| parse_versions(object, "headerV3", &location)),
        flexible: parse_versions(object, "flexible", &location),
        fields: parse_fields(object, &location),
    };
    check_fields(&message.fields, &message, &location);
    message
}

fn parse_fields(object: &Map<String, Value>, location: &str) -> Vec<FieldDef> {
    array(object, "fields")
        .iter()
        .map(|value| parse_field(value, location))
        .collect()
}

fn parse_field(value: &Value, parent: &str) -> FieldDef {
    let object = value
        .as_object()
        .unwrap_or_else(|| panic!("{parent}: a field is not an object"));
    let name = required_string(object, "name", parent);
    let location = format!("{parent}.{name}");
    check_keys(object, FIELD_KEYS, &location);

    let flexible = object.get("flexible");
    assert!(
        flexible.is_none_or(|flexible| flexible == "none"),
        "{location}: flexible is {flexible:?}"
    );
    let tagged_versions = if object.contains_key("tag") {
        object.get("versions")
    } else {
        None
    };
    assert_eq!(
        object.get("tagged"),
        tagged_versions,
        "{location} must be tagged in exactly the versions that have it"
    );

    FieldDef {
        name,
        kind: required_string(object, "type", &location),
        versions: parse_versions(object, "versions", &location),
        nullable: if object.contains_key("nullable") {
            parse_versions(object, "nullable", &location)
        } else {
            None
        },
        tag: object.get("tag").map(|tag| parse_tag(tag, &location)),
        default: match object.get("default") {
            Some(Value::String(text)) => text.clone(),
            Some(value) => value.to_string(),
            None => String::new(),
        },
        classic: flexible.is_some(),
        is_topic_name: object.get("entityType").is_some_and(|entity| entity == "topicName"),
        filter: object.get("filter").and_then(Value::as_str).map(str::to_owned),
        element_name: object.get("element").and_then(Value::as_str).map(str::to_owned),
        fields: parse_fields(object, &location),
    }
}

/// Checks that the fields of a struct, and all fields below them, are consistent.
fn check_fields(fields: &[FieldDef], message: &MessageDef, parent: &str) {
    for (index, field) in fields.iter().enumerate() {
        let location = format!("{parent}.{}", field.name);
        let earlier = &fields[..index];
        let kind = field.base_type();

        assert!(field.versions.is_some(), "{location} is in no version");
        assert!(
            field.primitive().is_some() == field.fields.is_empty(),
            "{location}: {kind} is an unknown type, or a struct without fields"
        );
        assert!(
            earlier.iter().all(|other| other.name != field.name),
            "{location} is there twice"
        );

        if field.tag.is_some() {
            assert!(
                earlier.iter().all(|other| other.tag != field.tag),
                "{location}: its tag is taken"
            );
            assert!(
                is_within(field.versions, message.flexible),
                "{location} has a tag in versions in which its message is not flexible"
            );
        }

        let may_be_null = message.kind == MessageKind::Framing
            || field.element_type().is_some()
            || matches!(
                field.primitive(),
                None | Some(Primitive::String | Primitive::Bytes | Primitive::Records)
            );
        assert!(
            field.nullable.is_none() || may_be_null,
            "{location}: {kind} cannot be null"
        );
        assert!(
            !field.classic || field.primitive() == Some(Primitive::String),
            "{location}: only strings have a classic form"
        );

        check_fields(&field.fields, message, &location);
    }
}

/// Whether both ranges have versions, and all those of `inner` are in `outer`.
fn is_within(inner: VersionRange, outer: VersionRange) -> bool {
    let Some((first, last)) = inner else { return false };
    outer.is_some_and(|(outer_first, outer_last)| outer_first <= first && last <= outer_last)
}

/// The array under `key`; empty if there is none.
fn array<'a>(object: &'a Map<String, Value>, key: &str) -> &'a [Value] {
    object.get(key).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn required_string(object: &Map<String, Value>, key: &str, location: &str) -> String {
    let text = object.get(key).and_then(Value::as_str);
    text.unwrap_or_else(|| panic!("{location}: {key} is missing"))
        .to_owned()
}

fn parse_api_key(value: &Value, location: &str) -> i16 {
    let key = value.as_i64().and_then(|number| number.try_into().ok());
    key.unwrap_or_else(|| panic!("{location}: {value} is not a 16-bit number"))
}

fn parse_tag(value: &Value, location: &str) -> u32 {
    let tag = value.as_u64().and_then(|number| number.try_into().ok());
    tag.unwrap_or_else(|| panic!("{location}: {value} is not a tag"))
}

/// Parses the version range under `key`: `0-3`, `2+`, `4` or `none`.
fn parse_versions(object: &Map<String, Value>, key: &str, location: &str) -> VersionRange {
    let text = required_string(object, key, location);
    if text == "none" {
        return None;
    }

    let number = |part: &str| {
        part.parse::<i16>()
            .unwrap_or_else(|_| panic!("{location}: {key} is {text}"))
    };
    if let Some(first) = text.strip_suffix('+') {
        return Some((number(first), i16::MAX));
    }
    let (first, last) = text.split_once('-').unwrap_or((&text, &text));
    let first = number(first);
    let last = number(last);
    assert!(first <= last, "{location}: {key} is {text}");
    Some((first, last))
}
