//! Converts the records of `__consumer_offsets`, `__transaction_state` and `__share_group_state` to the JSON that
//! `kafka-dump-log` prints in Kafka 4.2. Kafka 4.4 differs in one place: it prints the name of a transaction's status.
//!
//! Sources: Kafka's `DumpLogSegments` and `JsonConverterGenerator`.

use kraft_protocol::bytes::{ByteReader, FieldValue, FoundValue, StructView, Tape, is_sound};
use kraft_protocol::decode::{CONSUMER_PROTOCOL_TYPE, CoordinatorDecoder, decode, decode_with_context};
use kraft_protocol::schema::{
    CoordinatorRecordType, CoordinatorTopic, FieldContent, FieldDefault, FieldSpec, FieldType, MessageSpec,
};
use kraft_protocol::util::text::kafka_uuid;
use kraft_protocol::views::AnyMessage;
use serde_json::{Map, Value, json};

/// The maximum size in bytes of a value that is converted, because its JSON takes many times as much memory. This is
/// twice Kafka's default for `message.max.bytes`.
const MAX_VALUE_SIZE: usize = 2 << 20;
/// The maximum number of events for a key and its value. A group of 5,000 members has fewer.
const MAX_EVENTS: usize = 100_000;

/// The key and the value of a coordinator's record.
#[derive(Debug, PartialEq)]
pub struct CoordinatorJson {
    /// The key, such as `{"type": "1", "data": {"group": "billing", "topic": "orders", "partition": 0}}`.
    pub key: Value,
    /// The value, such as `{"version": "4", "data": {"offset": 3, ...}}`. It is null for a tombstone, and `None`
    /// if the version is unknown, the bytes do not match it, or they are too many.
    pub value: Option<Value>,
}

/// Converts a record of the topic with this name. If the name is unknown, the content of the record decides. Returns
/// `None` if the record is not a coordinator's, or if its key cannot be decoded.
pub fn coordinator_json(topic: Option<&[u8]>, key: &[u8], value: Option<&[u8]>) -> Option<CoordinatorJson> {
    let mut tape = Tape::new();
    tape.budget.values = MAX_EVENTS;
    let mut decoder = CoordinatorDecoder {
        tape: &mut tape,
        decode_message: decode_with_context,
    };
    let topic = match topic {
        Some(name) => CoordinatorTopic::from_name(name)?,
        None => decoder.recognize(key, value?)?,
    };

    let record_type = decoder.decode_key(topic, ByteReader::from_slice(key)).ok()?;
    let data = message_json(record_type.key, decoder.tape, key)?;
    Some(CoordinatorJson {
        key: json!({"type": record_type.key.key.to_string(), "data": data}),
        value: match value {
            Some(bytes) => value_json(record_type, bytes, &mut decoder),
            None => Some(Value::Null),
        },
    })
}

fn value_json(record_type: &CoordinatorRecordType, bytes: &[u8], decoder: &mut CoordinatorDecoder) -> Option<Value> {
    if bytes.len() > MAX_VALUE_SIZE {
        return None;
    }
    let version = decoder.decode_value(record_type, ByteReader::from_slice(bytes)).ok()?;
    let data = message_json(record_type.value, decoder.tape, bytes)?;
    Some(json!({"version": version.to_string(), "data": data}))
}

/// Converts the message on a tape that was decoded from `bytes`. Returns `None` if the tape does not have it.
fn message_json(message: &'static MessageSpec, tape: &Tape, bytes: &[u8]) -> Option<Value> {
    let view = StructView::nested(tape.events(), bytes, message.id)?;
    let protocol_type = AnyMessage::from(view).protocol_type();
    let converter = JsonConverter {
        has_consumers: protocol_type == Some(CONSUMER_PROTOCOL_TYPE),
    };
    Some(converter.struct_json(&message.root, 0, &view))
}

/// Converts the fields of one message.
struct JsonConverter {
    /// Whether the message describes a classic group of consumers. Only then are subscriptions and assignments
    /// decoded.
    has_consumers: bool,
}

impl JsonConverter {
    /// Converts the struct `spec` with the ordinal `ord`. Like Kafka, this omits tagged fields at their default, and
    /// unknown ones.
    fn struct_json(&self, spec: &FieldSpec, ord: u16, view: &StructView) -> Value {
        let mut object = Map::new();
        for (ord, field) in spec.children_with_ords(ord) {
            if field.tag.is_some() && is_default(field, ord, view) {
                continue;
            }
            if let Some(value) = self.field_json(field, ord, view) {
                let (first, rest) = field.name.split_at(1);
                object.insert(first.to_ascii_lowercase() + rest, value);
            }
        }
        Value::Object(object)
    }

    /// Converts a field of the struct in `view`. Returns `None` if the version does not have it.
    fn field_json(&self, field: &FieldSpec, ord: u16, view: &StructView) -> Option<Value> {
        let leaf = view.find(ord);
        if leaf.is_some_and(|leaf| leaf.value == FieldValue::Null) {
            return Some(Value::Null);
        }
        let Some(node) = view.nested_struct(ord) else {
            return leaf.map(|leaf| self.leaf_json(field, &leaf));
        };
        let value = match field.kind {
            FieldType::Struct(_) => self.struct_json(field, ord, &node),
            FieldType::Array(element) if matches!(element.kind, FieldType::Struct(_)) => view
                .structs(ord)
                .map(|each| self.struct_json(element, ord + 1, &each))
                .collect(),
            FieldType::Array(element) => view.values(ord).map(|each| self.leaf_json(element, &each)).collect(),
            _ => self.bytes_json(field, view.bytes_field(ord).unwrap_or_default().captured),
        };
        Some(value)
    }

    fn leaf_json(&self, field: &FieldSpec, leaf: &FoundValue) -> Value {
        match leaf.value {
            FieldValue::Int(bits) if matches!(field.kind, FieldType::Float64) => f64::from_bits(bits as u64).into(),
            FieldValue::Int(number) => number.into(),
            FieldValue::Bool(byte) => (byte != 0).into(),
            FieldValue::Uuid => (*kafka_uuid(leaf.uuid().unwrap_or_default())).into(),
            FieldValue::Text { .. } => String::from_utf8_lossy(leaf.payload()).into(),
            FieldValue::Bytes { .. } => self.bytes_json(field, leaf.payload()),
            FieldValue::Hidden { .. } | FieldValue::Null => Value::Null,
        }
    }

    /// Converts bytes to the subscription or assignment that they contain, or else to base64.
    fn bytes_json(&self, field: &FieldSpec, bytes: &[u8]) -> Value {
        let decoded = match field.content {
            FieldContent::OfConsumer(message) if self.has_consumers => consumer_protocol_json(message, bytes),
            _ => None,
        };
        decoded.unwrap_or_else(|| data_encoding::BASE64.encode(bytes).into())
    }
}

/// Converts a subscription or assignment. Unlike the protocol tree, Kafka ignores extra bytes and does not try another
/// version. Returns `None` if the version is unknown or the bytes do not match it.
fn consumer_protocol_json(message: &'static MessageSpec, bytes: &[u8]) -> Option<Value> {
    let mut reader = ByteReader::from_slice(bytes);
    let version = i16::from_be_bytes(reader.array().ok()?);
    if !message.versions.contains(version) {
        return None;
    }
    let mut tape = Tape::new();
    decode(message, version, &mut reader, &mut tape).ok()?;
    if !is_sound(tape.events()) {
        return None;
    }
    message_json(message, &tape, bytes)
}

/// Whether a field of the struct in `view` has its default value. An absent field does.
fn is_default(field: &FieldSpec, ord: u16, view: &StructView) -> bool {
    let is_zero_by_default = field.default == FieldDefault::Zero;
    if let Some(leaf) = view.find(ord) {
        return match (leaf.value, field.default) {
            (FieldValue::Null, default) => default == FieldDefault::Null,
            (FieldValue::Int(number), FieldDefault::Int(default)) => number == default,
            (FieldValue::Int(number), _) => is_zero_by_default && number == 0,
            (FieldValue::Bool(byte), _) => is_zero_by_default && byte == 0,
            (FieldValue::Uuid, _) => is_zero_by_default && leaf.uuid() == Some([0; 16]),
            _ => is_zero_by_default && leaf.size() == 0,
        };
    }
    let Some(node) = view.nested_struct(ord) else {
        return true;
    };
    let is_zero = match field.kind {
        FieldType::Struct(_) => field
            .children_with_ords(ord)
            .all(|(ord, field)| is_default(field, ord, &node)),
        FieldType::Array(_) => view.count(ord) == Some(0),
        _ => false,
    };
    is_zero_by_default && is_zero
}
