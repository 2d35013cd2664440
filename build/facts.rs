//! Reads the facts files: Kafka's definitions of each message, and the structures that surround messages.
//!
//! If a file contradicts itself, the build fails with the name of the message and field.

use serde_json::{Map, Value};

/// A range of versions, including both ends; `None` for no version.
pub type VersionRange = Option<(i16, i16)>;

/// One message, record or structure.
pub struct MessageFacts {
    /// Kafka's name, `FetchRequest`.
    pub name: String,
    /// `request`, `response`, `metadata`, `data`, `header` or `around`.
    pub kind: String,
    /// API key of a request or response, number of a metadata record.
    pub key: Option<i16>,
    /// The listeners that support a request: `broker`, `controller`, `zkBroker`.
    pub listeners: Vec<String>,
    /// The known versions.
    pub versions: VersionRange,
    /// The flexible versions, with compact lengths and tagged field sections.
    pub flexible: VersionRange,
    /// In wire order.
    pub fields: Vec<FieldFacts>,
}

/// One field.
pub struct FieldFacts {
    /// Kafka's name, `BrokerId`.
    pub name: String,
    /// Kafka's type: `int32`, `[]int32`, `[]Listener`, `Cursor`.
    pub kind: String,
    /// The versions of the message that contain the field.
    pub versions: VersionRange,
    /// The versions in which it is nullable.
    pub nullable: VersionRange,
    /// The tag, if the field is in the tagged field section.
    pub tag: Option<u32>,
    /// True for strings that keep their int16 length in flexible versions.
    pub classic: bool,
    /// The filter name, if it does not follow the general rule.
    pub filter: Option<String>,
    /// The name of an element, if it does not follow the general rule.
    pub element_name: Option<String>,
    /// The fields of a struct, or of the structs in an array.
    pub fields: Vec<FieldFacts>,
}

impl FieldFacts {
    /// The type of an element, if it is an array.
    pub fn element(&self) -> Option<&str> {
        self.kind.strip_prefix("[]")
    }
}

/// All types except structs.
const PLAIN: [&str; 19] = [
    "bool", "int8", "int16", "uint16", "int32", "uint32", "int64", "float64", "uuid", "string", "bytes", "records",
    "rest", "tags", "uvarint", "varint", "varlong", "none", "crc",
];

/// Whether a type is not a struct.
pub fn is_plain(kind: &str) -> bool {
    PLAIN.contains(&kind)
}

/// Reads a facts file.
pub fn read(text: &str, file: &str) -> Vec<MessageFacts> {
    let value: Value = serde_json::from_str(text).unwrap_or_else(|error| panic!("{file}: {error}"));
    let messages = value
        .as_array()
        .unwrap_or_else(|| panic!("{file} is no list of messages"));
    let messages: Vec<MessageFacts> = messages.iter().map(|message| self::message(message, file)).collect();
    for (i, message) in messages.iter().enumerate() {
        let is_same = |before: &&MessageFacts| {
            before.name == message.name
                || message.key.is_some() && (&before.kind, before.key) == (&message.kind, message.key)
        };
        let before = messages[..i].iter().find(is_same);
        assert!(
            before.is_none(),
            "{file}, {}: it is there twice, or its key is taken",
            message.name
        );
    }
    messages
}

/// The allowed keys of a message and of a field. `default` and `entityType` are only for readers; `tagged` repeats `versions`.
const OF_MESSAGE: &[&str] = &["type", "name", "apiKey", "listeners", "versions", "flexible", "fields"];
/// See [`OF_MESSAGE`].
const OF_FIELD: &[&str] = &[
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
fn check_words(object: &Map<String, Value>, known: &[&str], place: &str) {
    if let Some(word) = object.keys().find(|word| !known.contains(&word.as_str())) {
        panic!("{place}: nobody knows what {word} is");
    }
}

fn message(value: &Value, file: &str) -> MessageFacts {
    let object = value
        .as_object()
        .unwrap_or_else(|| panic!("{file}: a message is no object"));
    let name = text(object, "name", file);
    let place = format!("{file}, {name}");
    check_words(object, OF_MESSAGE, &place);
    let versions = versions(object, "versions", &place);
    let message = MessageFacts {
        kind: text(object, "type", &place),
        key: object.get("apiKey").map(|key| number(key, &place)),
        listeners: list(object, "listeners")
            .iter()
            .filter_map(Value::as_str)
            .map(str::to_owned)
            .collect(),
        versions,
        flexible: self::versions(object, "flexible", &place),
        fields: fields(object, &place),
        name,
    };
    check(&message.fields, &message, &place);
    message
}

fn fields(object: &Map<String, Value>, place: &str) -> Vec<FieldFacts> {
    list(object, "fields").iter().map(|value| field(value, place)).collect()
}

fn field(value: &Value, place: &str) -> FieldFacts {
    let object = value
        .as_object()
        .unwrap_or_else(|| panic!("{place}: a field is no object"));
    let name = text(object, "name", place);
    let place = format!("{place}.{name}");
    check_words(object, OF_FIELD, &place);
    let flexible = object.get("flexible");
    assert!(
        flexible.is_none_or(|flexible| flexible == "none"),
        "{place}: flexible is {flexible:?}"
    );
    let tagged = object.get("tag").and(object.get("versions"));
    assert_eq!(
        object.get("tagged"),
        tagged,
        "{place} is tagged in other versions than it is there"
    );
    FieldFacts {
        kind: text(object, "type", &place),
        versions: versions(object, "versions", &place),
        nullable: object
            .get("nullable")
            .and_then(|_| versions(object, "nullable", &place)),
        tag: object.get("tag").map(|tag| tag_of(tag, &place)),
        classic: flexible.is_some(),
        filter: object.get("filter").and_then(Value::as_str).map(str::to_owned),
        element_name: object.get("element").and_then(Value::as_str).map(str::to_owned),
        fields: fields(object, &place),
        name,
    }
}

/// Checks the fields of a struct.
fn check(fields: &[FieldFacts], message: &MessageFacts, place: &str) {
    for (i, field) in fields.iter().enumerate() {
        let place = format!("{place}.{}", field.name);
        let kind = field.element().unwrap_or(&field.kind);
        assert!(field.versions.is_some(), "{place} is in no version");
        assert!(
            is_plain(kind) == field.fields.is_empty(),
            "{place}: {kind} is no type that is known, or a struct without fields"
        );
        assert!(
            !fields[..i].iter().any(|before| before.name == field.name),
            "{place} is there twice"
        );
        let tag = field
            .tag
            .filter(|tag| fields[..i].iter().any(|before| before.tag == Some(*tag)));
        assert!(tag.is_none(), "{place}: its tag is taken");
        assert!(
            field.tag.is_none() || is_within(field.versions, message.flexible),
            "{place} has a tag in versions in which its message is not flexible"
        );
        let may_be_null = message.kind == "around"
            || field.element().is_some()
            || matches!(kind, "string" | "bytes" | "records")
            || !is_plain(kind);
        assert!(
            field.nullable.is_none() || may_be_null,
            "{place}: {kind} cannot be null"
        );
        assert!(
            !field.classic || kind == "string",
            "{place}: only strings have a classic form"
        );
        check(&field.fields, message, &place);
    }
}

/// Whether a field exists only in the given versions of its message.
fn is_within(field: VersionRange, of_message: VersionRange) -> bool {
    let (Some((first, last)), Some((from, to))) = (field, of_message) else {
        return false;
    };
    from <= first && last <= to
}

fn list<'a>(object: &'a Map<String, Value>, key: &str) -> &'a [Value] {
    object.get(key).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn text(object: &Map<String, Value>, key: &str, place: &str) -> String {
    let text = object.get(key).and_then(Value::as_str);
    text.unwrap_or_else(|| panic!("{place}: {key} is missing")).to_owned()
}

fn number(value: &Value, place: &str) -> i16 {
    value
        .as_i64()
        .and_then(|n| n.try_into().ok())
        .unwrap_or_else(|| panic!("{place}: {value} is no number of 16 bits"))
}

fn tag_of(value: &Value, place: &str) -> u32 {
    value
        .as_u64()
        .and_then(|n| n.try_into().ok())
        .unwrap_or_else(|| panic!("{place}: {value} is no tag"))
}

/// `0-3`, `2+`, `4`, `none`.
fn versions(object: &Map<String, Value>, key: &str, place: &str) -> VersionRange {
    let text = text(object, key, place);
    if text == "none" {
        return None;
    }
    let parse = |part: &str| {
        part.parse::<i16>()
            .unwrap_or_else(|_| panic!("{place}: {key} is {text}"))
    };
    let (first, last) = match (text.strip_suffix('+'), text.split_once('-')) {
        (Some(first), _) => (parse(first), i16::MAX),
        (None, Some((first, last))) => (parse(first), parse(last)),
        (None, None) => (parse(&text), parse(&text)),
    };
    assert!(first <= last, "{place}: {key} is {text}");
    Some((first, last))
}
