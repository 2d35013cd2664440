//! Shows the payloads of records: keys, values, and values of headers. Below each are its schema id, its text, its decoded
//! fields, and the items of a subdissector.

use kraft_protocol::bytes::{ByteRange, FieldNode, FieldValue};
use kraft_protocol::decode::datum::{Datum, JsonStart, TopicSchema};
use kraft_protocol::decode::records::{RECORD_HEADER_VALUE, RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE};
use kraft_protocol::decode::{JsonShape, schema_registry};
use kraft_protocol::schema::{FilterId, FilterValue, generated};
use kraft_protocol::summary::records::printable_prefix;
use kraft_protocol::util::{text, truncate_name};

use super::painter::{Painter, TreeLevel};
use crate::epan::demand::wants_json;
use crate::epan::proto_tree::{Item, Packet, Subdissector};
use crate::epan::registry::HeaderField;

/// Wireshark's JSON dissector gives up at 100 levels of its parser, and needs up to seven for each object.
const MAX_JSON_DEPTH: usize = 12;
/// The items that the JSON dissector adds for a member, including hidden ones with the path.
const ITEMS_PER_JSON_VALUE: usize = 8;
/// The bytes of a path that take as much memory as an item: that dissector copies the path of each value several times.
const PATH_BYTES_PER_ITEM: usize = 64;
/// The items that take as much memory as the parser's tokens for one escape sequence.
const ITEMS_PER_JSON_ESCAPE: usize = 3;
/// The part of [`MAX_ITEMS`](super::painter::MAX_ITEMS) that JSON may take, in all messages of a frame together.
const MAX_JSON_ITEMS: u32 = 400_000;

/// The part of a record that a payload is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PayloadRole {
    Key,
    Value,
    Header,
}

impl PayloadRole {
    /// The role of a field, or `None` if it is not a payload, or is null, secret or decoded.
    pub(super) fn of(node: &FieldNode) -> Option<PayloadRole> {
        let FieldValue::Bytes { .. } = node.value? else {
            return None;
        };
        match node.id {
            RECORD_KEY | SET_KEY => Some(PayloadRole::Key),
            RECORD_VALUE | SET_VALUE => Some(PayloadRole::Value),
            RECORD_HEADER_VALUE => Some(PayloadRole::Header),
            _ => None,
        }
    }

    /// The field that has the payload as text.
    fn text_field(self) -> FilterId {
        match self {
            PayloadRole::Key => generated::RECORD_KEY_TEXT,
            PayloadRole::Value => generated::RECORD_VALUE_TEXT,
            PayloadRole::Header => generated::RECORD_HEADER_VALUE_TEXT,
        }
    }

    /// The field that has the schema id of the payload. Headers have none.
    fn schema_id_field(self) -> Option<FilterId> {
        match self {
            PayloadRole::Key => Some(generated::RECORD_KEY_SCHEMA_ID),
            PayloadRole::Value => Some(generated::RECORD_VALUE_SCHEMA_ID),
            PayloadRole::Header => None,
        }
    }
}

/// Whether a schema id is needed. If so, topic names must be tracked, because internal topics have no schema ids.
pub(super) fn needs_schema_ids(packet: &Packet) -> bool {
    packet.needs(generated::RECORD_KEY_SCHEMA_ID) || packet.needs(generated::RECORD_VALUE_SCHEMA_ID)
}

/// The memory that the JSON dissector needs for a document, as a number of tree items.
fn json_items(shape: JsonShape) -> u32 {
    let path_items = shape.depth.saturating_mul(shape.longest_name) / PATH_BYTES_PER_ITEM;
    let of_values = shape.values.saturating_mul(ITEMS_PER_JSON_VALUE + path_items);
    let items = of_values.saturating_add(shape.escapes * ITEMS_PER_JSON_ESCAPE);
    items.try_into().unwrap_or(u32::MAX)
}

impl Painter<'_> {
    /// Adds what is needed below a payload. In a visible tree, the parent in `level` is the item of the payload.
    #[inline(never)]
    pub(super) fn add_payload(&mut self, role: PayloadRole, node: &FieldNode, level: &TreeLevel) {
        let packet = self.packet;
        if packet.is_visible() {
            set_text_label(level.parent, node);
        }
        if let Some(filter) = role.schema_id_field() {
            let needs_datum = self.decoder.is_some() && packet.needs_payloads != 0;
            if needs_datum || packet.needs(filter) {
                self.add_schema_items(role, filter, node, level);
            }
        }
        // A visible tree alone does not need this field, because the label of the payload has the text already.
        if packet.registry.is_referenced(role.text_field()) {
            if let Some(text) = text::as_printable_text(schema_registry::json_payload(node.payload())) {
                let start = ByteRange {
                    len: 0,
                    ..node.payload_range()
                };
                let text = FilterValue::Text(text.as_bytes());
                level.parent.add(role.text_field(), start, text).hide();
                self.item_count += 1;
            }
        }
        if let Some(dissector) = self.selected_subdissector(role, level) {
            queue_subdissector(dissector, node, level.parent);
        } else if let (PayloadRole::Value, Some(json)) = (role, packet.json()) {
            self.queue_json(json, node, level.parent);
        }
    }

    /// Adds the schema id of a payload as `filter`, if it has one, and then its decoded fields or a note.
    fn add_schema_items(&mut self, role: PayloadRole, filter: FilterId, node: &FieldNode, level: &TreeLevel) {
        if self.is_in_internal_topic(level) {
            return;
        }
        let bytes = node.payload();
        let of_topic = self.topic_schema(role == PayloadRole::Key, level);

        // The datum borrows the decoder while items are added.
        let mut decoder = self.decoder.take();
        let decoded = decoder
            .as_mut()
            .map_or(Ok(None), |decoder| decoder.decode(bytes, of_topic));
        // The decoder overrides the heuristic: bytes that match a schema show whether they have a Schema Registry prefix,
        // even if they look like numbers.
        let has_id = match &decoded {
            Ok(Some(datum)) => datum.bytes.len() < bytes.len(),
            Err(_) if of_topic.is_none() => true,
            _ => schema_registry::schema_id(bytes).is_some(),
        };
        let range = node.payload_range();
        if let (Some((id, _)), true) = (
            schema_registry::split_prefix(bytes),
            has_id && self.packet.needs(filter),
        ) {
            let start = ByteRange { len: 0, ..range };
            level.parent.add(filter, start, FilterValue::Int(id.into())).generated();
            self.item_count += 1;
        }
        match decoded {
            Ok(Some(datum)) => self.add_datum(level.parent, range, datum),
            Ok(None) => {}
            Err(problem) => self.add_datum_problem(level.parent, range, &problem),
        }
        self.count_datum_values(decoder.as_ref().map_or(0, |decoder| decoder.values_read()));
        self.decoder = decoder;
    }

    /// Decodes a key or value for the line of its record. Returns `None` if there is no schema that fits.
    pub(super) fn json_start(&mut self, bytes: &[u8], is_key: bool, level: &TreeLevel) -> Option<JsonStart> {
        if self.decoder.is_none() || self.is_in_internal_topic(level) {
            return None;
        }
        let of_topic = self.topic_schema(is_key, level);
        let decoder = self.decoder.as_mut()?;
        let json = decoder.decode(bytes, of_topic).ok().flatten().map(Datum::json_start);
        let count = decoder.values_read();
        self.count_datum_values(count);
        json
    }

    fn is_in_internal_topic(&self, level: &TreeLevel) -> bool {
        self.read_topic_name(level, schema_registry::is_internal_topic) == Some(true)
    }

    /// The file for the keys or values of the surrounding topic that have no prefix, if any.
    fn topic_schema(&self, is_key: bool, level: &TreeLevel) -> Option<TopicSchema> {
        let decoder = self.decoder.as_ref()?;
        self.read_topic_name(level, |topic| decoder.topic_schema(topic, is_key))?
    }

    /// The dissector that Decode As or a script has selected for this part of the surrounding topic's records, if any.
    fn selected_subdissector(&self, role: PayloadRole, level: &TreeLevel) -> Option<Subdissector> {
        if self.packet.has_subdissectors == 0 || role == PayloadRole::Header {
            return None;
        }
        self.read_topic_name(level, |topic| self.packet.subdissector(topic, role == PayloadRole::Key))?
    }

    /// Queues a value for the JSON dissector, if it is JSON and the tree has room for its items.
    fn queue_json(&mut self, json: Subdissector, node: &FieldNode, parent: Item) {
        let Some(shape) = JsonShape::of(schema_registry::json_payload(node.payload())) else {
            return;
        };
        if !wants_json(node.payload().len(), shape.values) {
            parent.append_label(|out| out.push_str(" (large, so only shown as JSON with -O kraft,json)"));
            return;
        }
        let items = json_items(shape);
        let room_in_frame = MAX_JSON_ITEMS - *self.json_items;
        let room_in_message = self.max_items.saturating_sub(self.item_count);
        if shape.depth > MAX_JSON_DEPTH || items > room_in_frame.min(room_in_message) {
            self.has_omitted_items |= HeaderField::by_name("json").is_some_and(HeaderField::is_referenced);
            if self.packet.is_visible() {
                parent.append_label(|out| out.push_str(" (not shown as JSON: too large or too deep)"));
            }
            return;
        }
        *self.json_items += items;
        self.max_items -= items;
        queue_subdissector(json, node, parent);
    }

    /// Calls `read` with the name of the surrounding topic. Returns `None` if that is unknown.
    fn read_topic_name<T>(&self, level: &TreeLevel, read: impl FnOnce(&[u8]) -> T) -> Option<T> {
        let topic = level.topic?;
        match topic.uuid() {
            Some(id) => self.pdu.read_name(FilterValue::Uuid(id), read),
            None => topic.text().map(truncate_name).map(read),
        }
    }
}

/// Labels a payload with its text, if it is printable. For filters and exports, it is still bytes.
fn set_text_label(item: Item, node: &FieldNode) {
    let bytes = schema_registry::json_payload(node.payload());
    let Some(printable) = printable_prefix(bytes) else {
        return;
    };
    item.set_value_label(node.spec().title, |out| {
        text::write_text(printable.as_bytes(), out);
        if printable.len() < bytes.len() {
            out.push_str("...");
        }
    });
}

fn queue_subdissector(dissector: Subdissector, node: &FieldNode, parent: Item) {
    let bytes = node.payload();
    let data = match dissector.name().to_bytes() {
        b"json" => schema_registry::json_payload(bytes),
        b"protobuf" => schema_registry::protobuf_payload(bytes),
        // Other formats can start with 0, and a dissector in Lua may want the schema id.
        _ => bytes,
    };
    if !data.is_empty() {
        let at = node.payload_range().at + (bytes.len() - data.len()) as u32;
        let len = data.len() as u32;
        parent.queue(dissector, ByteRange { at, len });
    }
}
