//! Writes the header or the body of a message as JSON, directly from its tape. `kraft_protocol::encode` reads this form, so
//! each byte that is not computed has a key, or is marked as hidden.

use std::sync::Arc;

use kraft_protocol::bytes::{FieldNode, FieldValue, TapeEvent, TapeNode, TapeNodes, contains_hidden};
use kraft_protocol::decode::connect::batch_may_contain_secret;
use kraft_protocol::decode::records::{CONTROL_VALUES, METADATA_RECORD, SET_ENTRY, batch_size};
use kraft_protocol::decode::{ForwardedMessage, METADATA_TOPIC, METADATA_TOPIC_ID};
use kraft_protocol::object_tree::field_name;
use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::schema::{FieldContent, FieldType, FilterValue, header};
use kraft_protocol::util::text::kafka_uuid;

use super::json::{Base64, JsonWriter, lossy_text};

/// Writes the fields of one message.
pub(crate) struct FieldWriter<'a> {
    /// Returns the name of a topic id.
    pub(crate) topic_name: &'a dyn Fn([u8; 16]) -> Option<Arc<[u8]>>,
    /// The message in an Envelope.
    pub(crate) forwarded: Option<ForwardedMessage>,
}

impl<'a> FieldWriter<'a> {
    /// Adds a field to an object. As for records, the key has a suffix if the value is a secret or is not text.
    #[inline(always)]
    fn write_member(&self, node: &FieldNode<'a>, json: &mut JsonWriter) {
        let name = field_name(node.id, node.spec());
        if node.value.is_none() {
            self.write_field(node, json.key(name));
            return write_dropped_children(node, name, json);
        }
        match node.filter_value() {
            FilterValue::Int(number) => json.entry(name, &number),
            FilterValue::Hidden => json.key_with_suffix(name, "_hidden").value(&true),
            value @ (FilterValue::Bytes(bytes) | FilterValue::Text(bytes)) => match std::str::from_utf8(bytes) {
                Ok(text) => json.entry(name, text),
                Err(_) => {
                    if matches!(value, FilterValue::Text(_)) {
                        json.entry(name, &lossy_text(bytes));
                    }
                    json.key_with_suffix(name, "_base64").value(&Base64(bytes));
                }
            },
            FilterValue::Float(number) if !number.is_finite() => {
                json.entry(name, &());
                json.key_with_suffix(name, "_base64").value(&Base64(node.payload()));
            }
            FilterValue::Uuid(id) if node.spec().names == ValueNames::TopicIds => {
                self.write_field(node, json.key(name));
                json.key("topic_name");
                match (self.topic_name)(id) {
                    Some(name) => json.value(&lossy_text(&name)),
                    None if id == METADATA_TOPIC_ID => json.value(&lossy_text(METADATA_TOPIC)),
                    None => json.value(&()),
                }
            }
            _ => self.write_field(node, json.key(name)),
        }
    }

    /// Adds the children to an object. Children that can occur several times go to `repeated` instead: unknown tagged
    /// fields, and the messages inside a compressed message of magic 0 or 1.
    fn write_members(&self, node: &FieldNode<'a>, repeated: &mut Vec<FieldNode<'a>>, json: &mut JsonWriter) {
        for child in node.children() {
            let TapeNode::Field(child) = child else { continue };
            match child.id {
                // Tagged fields count as fields of the struct around them, and a known one is shown by its name alone.
                header::TAGGED_FIELDS => self.write_members(&child, repeated, json),
                header::TAG | header::TAG_SIZE if node.id != header::TAGGED_FIELD => {}
                header::TAGGED_FIELD | SET_ENTRY => repeated.push(child),
                _ => self.write_member(&child, json),
            }
        }
    }

    /// Writes an object without its closing brace.
    fn begin_struct(&self, node: &FieldNode<'a>, json: &mut JsonWriter) {
        let mut repeated = Vec::new();
        json.raw(b"{");
        self.write_members(node, &mut repeated, json);
        if let Some(first) = repeated.first() {
            json.key(field_name(first.id, first.spec()));
            self.write_array(repeated.into_iter(), json);
        }
    }

    fn write_array(&self, elements: impl Iterator<Item = FieldNode<'a>>, json: &mut JsonWriter) {
        json.raw(b"[");
        for element in elements {
            json.element();
            self.write_field(&element, json);
        }
        json.raw(b"]");
    }

    fn write_batches(&self, records: &FieldNode<'a>, json: &mut JsonWriter) {
        json.raw(b"[");
        for batch in records.children().fields().filter(|child| child.value.is_none()) {
            json.element();
            self.begin_struct(&batch, json);
            let bytes = batch.payload();
            if batch_size(bytes).is_none_or(|size| size > bytes.len()) && !is_reassembled(&batch) {
                // The end of compressed records cannot be decoded, so whatever it may have counts.
                let is_metadata = |event: &TapeEvent| {
                    matches!(
                        event,
                        TapeEvent::Open {
                            field: METADATA_RECORD,
                            ..
                        }
                    )
                };
                if contains_hidden(records.events())
                    || batch_may_contain_secret(bytes)
                    || records.events().iter().any(is_metadata)
                {
                    json.entry("Cut_hidden", &true);
                } else {
                    json.entry("Cut_base64", &Base64(bytes));
                }
            }
            json.raw(b"}");
        }
        json.raw(b"]");
    }

    /// Adds the top-level field of a PDU whose message type passes a test, or else null.
    pub(crate) fn write_part(&self, pdu: TapeNodes<'a>, is_wanted: impl Fn(u16) -> bool, json: &mut JsonWriter) {
        match pdu
            .fields()
            .find(|part| part.id.is_root() && is_wanted(part.id.message))
        {
            Some(part) => self.write_field(&part, json),
            None => json.value(&()),
        }
    }

    /// Adds the value of a field.
    pub(crate) fn write_field(&self, node: &FieldNode<'a>, json: &mut JsonWriter) {
        if node.value.is_none() {
            return self.write_container(node, json);
        }
        match node.filter_value() {
            FilterValue::Float(number) => json.value(&number),
            FilterValue::Int(number) => json.value(&number),
            FilterValue::Bool(byte) => json.value(&(byte != 0)),
            FilterValue::Uuid(id) => json.value(&*kafka_uuid(id)),
            FilterValue::Text(bytes) => json.value(&lossy_text(bytes)),
            FilterValue::Bytes(bytes) => json.value(&Base64(bytes)),
            _ => json.value(&()),
        }
    }

    fn write_container(&self, node: &FieldNode<'a>, json: &mut JsonWriter) {
        let spec = node.spec();
        match spec.kind {
            // The other children of an array or of records are bytes that were not decoded.
            FieldType::Array(element) => {
                let elements = node
                    .children()
                    .fields()
                    .filter(|child| child.spec().name == element.name);
                return self.write_array(elements, json);
            }
            FieldType::Records => return self.write_batches(node, json),
            _ => self.begin_struct(node, json),
        }
        if spec.content == FieldContent::Response {
            json.entry("api_version", &self.forwarded.map(|forwarded| forwarded.api.version));
        }
        let layout = match (spec.content, spec.kind) {
            (FieldContent::Request | FieldContent::Response, _) => {
                self.forwarded.and_then(|forwarded| forwarded.older_layout())
            }
            (_, FieldType::Bytes) => other_layout(node),
            _ => None,
        };
        if let Some(layout) = layout {
            json.entry("layout_version", &layout);
        }
        json.raw(b"}");
    }
}

/// Adds a key for what the array `name` cannot show: strings that are not UTF-8, and bytes of the metadata log that are no whole batch.
#[inline]
fn write_dropped_children(node: &FieldNode, name: &'static str, json: &mut JsonWriter) {
    let children = || node.children().fields();
    match node.spec().kind {
        FieldType::Array(element) if matches!(element.kind, FieldType::String) => {
            let is_text = |child: &FieldNode| matches!(child.value, Some(FieldValue::Text { .. }));
            if children().all(|child| is_text(&child))
                && children().any(|child| std::str::from_utf8(child.payload()).is_err())
            {
                let elements = Vec::from_iter(children().map(|child| Base64(child.payload())));
                json.key_with_suffix(name, "_base64").value(&elements);
            }
        }
        FieldType::Records
            if children()
                .any(|child| matches!(child.value, Some(FieldValue::Hidden { .. })) || is_reassembled(&child)) =>
        {
            json.key_with_suffix(name, "_part_hidden").value(&true);
        }
        _ => {}
    }
}

/// Whether a batch of a snapshot began in an earlier response.
fn is_reassembled(batch: &FieldNode) -> bool {
    matches!(batch.events().get(1), Some(TapeEvent::Buffer { .. }))
}

/// The version of the fields of a subscription or a control record, if it is not the one that they begin with. kafka-go declares
/// version 1 of a subscription, and writes version 0.
fn other_layout(node: &FieldNode) -> Option<i16> {
    let mut parts = node.children().fields();
    let first = parts.next()?;
    let (message, fields) = match node.spec().content {
        FieldContent::OfConsumer(message) => (message, parts.next()?),
        _ => (
            CONTROL_VALUES
                .into_iter()
                .find(|message| message.id == first.id.message)?,
            first,
        ),
    };
    let FieldValue::Int(declared) = first.children().fields().next()?.value? else {
        return None;
    };
    let fits = |version: &i16| message.versions.contains(*version) && has_layout(&fields, *version);
    if fits(&(declared as i16)) {
        return None;
    }
    (message.versions.first..=message.versions.last).find(fits)
}

/// Whether each struct in a node has exactly the fields of a version, apart from tagged ones.
fn has_layout(node: &FieldNode, version: i16) -> bool {
    let children = || {
        node.children()
            .fields()
            .filter(|child| child.id != header::TAGGED_FIELDS)
    };
    if let (FieldType::Struct(defined), None) = (node.spec().kind, node.value) {
        let expected = defined
            .iter()
            .filter(|field| field.versions.contains(version) && field.tag.is_none());
        if !children()
            .map(|child| child.spec().name)
            .eq(expected.map(|field| field.name))
        {
            return false;
        }
    }
    children().all(|child| has_layout(&child, version))
}
