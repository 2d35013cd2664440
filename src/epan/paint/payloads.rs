//! Shows the payloads of records: keys, values, and values of headers. Below each are its schema id, its text, its decoded
//! fields, and the items of a subdissector.

use data_encoding::HEXLOWER;
use kraft_datum::{Content, DatumDecoder, DecodedPayload, Payload};
use kraft_protocol::bytes::{ByteRange, FieldNode, FieldValue};
use kraft_protocol::decode::JsonShape;
use kraft_protocol::decode::records::{RECORD_HEADER_VALUE, RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE};
use kraft_protocol::decode::schema_registry::{self, Framing, SchemaHeaders, SchemaId, find_schema};
use kraft_protocol::schema::{FilterId, FilterValue, generated};
use kraft_protocol::summary::records::{JsonStart, printable_prefix};
use kraft_protocol::util::{text, truncate_name};
use kraft_protocol::views::batches::RecordHeader;

use super::datum::DECOMPRESSED;
use super::packet::Packet;
use super::painter::{Painter, TreeLevel};
use crate::epan::program::demand::wants_json;
use crate::epan::program::topics::subdissector;
use crate::epan::wrappers::{Dissector, Item};

/// Wireshark's JSON dissector gives up at 100 levels of its parser, and needs up to seven for each object.
const MAX_JSON_DEPTH: usize = 12;
/// The items that the JSON dissector adds for a member, including hidden ones with the path.
const ITEMS_PER_JSON_VALUE: usize = 8;
/// The bytes of a path that take as much memory as an item: that dissector copies the path of each value several times.
const PATH_BYTES_PER_ITEM: usize = 64;
/// The items that take as much memory as the parser's tokens for one escape sequence.
const ITEMS_PER_JSON_ESCAPE: usize = 3;
/// The part of [`TREE_ITEMS`](kraft_protocol::util::limits::TREE_ITEMS) that JSON may take, in all messages of a frame together.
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
}

/// The fields for the number and for the UUID of a schema.
const fn schema_fields(is_key: bool) -> [FilterId; 2] {
    if is_key {
        [generated::RECORD_KEY_SCHEMA_ID, generated::RECORD_KEY_SCHEMA_UUID]
    } else {
        [generated::RECORD_VALUE_SCHEMA_ID, generated::RECORD_VALUE_SCHEMA_UUID]
    }
}

/// Whether the id of a schema is needed. If so, topic names must be tracked, because internal topics have no schemas.
pub(super) fn needs_schema_ids(packet: &Packet) -> bool {
    [true, false]
        .into_iter()
        .flat_map(schema_fields)
        .any(|filter| packet.needs(filter))
}

/// The memory that the JSON dissector needs for a document, as a number of tree items.
fn json_items(shape: JsonShape) -> u32 {
    let path_items = shape.depth.saturating_mul(shape.longest_name) / PATH_BYTES_PER_ITEM;
    let of_values = shape.values.saturating_mul(ITEMS_PER_JSON_VALUE + path_items);
    let items = of_values.saturating_add(shape.escapes * ITEMS_PER_JSON_ESCAPE);
    items.try_into().unwrap_or(u32::MAX)
}

impl<'p> Painter<'p> {
    /// Adds what is needed below a payload. In a visible tree, the parent in `level` is the item of the payload.
    #[inline(never)]
    pub(super) fn add_payload(&mut self, role: PayloadRole, node: &FieldNode, level: &TreeLevel) {
        let packet = self.packet;
        if packet.is_visible() {
            set_text_label(level.parent, node);
        }
        // The content borrows the decoder while items are added.
        let decoder = self.decoder.take().expect("payloads are not nested");
        let payload = self.payload_to_decode(role, node.payload(), level, decoder);
        let has_schemas = decoder.path().is_some();
        let mut decoded = payload.map(|payload| decoder.decode(&payload)).unwrap_or_default();
        if let Some(problem) = &mut decoded.problem {
            self.read_topic_name(level, |topic| problem.set_topic(topic, role == PayloadRole::Key));
        }

        let range = node.payload_range();
        if let Some(schema) = decoded.schema.filter(|_| shows_schema(&decoded, node.payload())) {
            self.add_schema_id(role == PayloadRole::Key, schema, range, level.parent);
        }
        self.add_decoded(level.parent, range, &decoded);
        if !has_schemas {
            self.warn_of_unset_schemas(&decoded);
        }
        let (plain, at) = match decoded.content {
            Some(Content::Json(bytes)) if decoded.offset.is_none() => (bytes, None),
            _ => {
                let bytes = schema_registry::json_payload(node.payload());
                (bytes, Some(range.at + (node.payload().len() - bytes.len()) as u32))
            }
        };
        // A visible tree alone does not need this field, because the label of the payload has the text already.
        if packet.registry.is_referenced(role.text_field())
            && let Some(text) = text::as_printable_text(plain)
        {
            let start = ByteRange { len: 0, ..range };
            level
                .parent
                .add(role.text_field(), start, FilterValue::Text(text.as_bytes()))
                .hide();
            self.item_count += 1;
        }
        if let Some(dissector) = self.selected_subdissector(role, level) {
            queue_subdissector(dissector, node, level.parent);
        } else if let (PayloadRole::Value, Some(json)) = (role, packet.needs.json) {
            self.queue_json(json, plain, at, level.parent);
        }
        if payload.is_some() {
            self.count_datum_values(decoder.values_read());
        }
        self.decoder = Some(decoder);
    }

    /// Adds the name and the value of a header as one field, in the form that `kraftshark records --header` takes.
    pub(super) fn add_header_pair(&mut self, header: RecordHeader, parent: Item) {
        let value = header
            .value()
            .filter(|value| matches!(value.value, FieldValue::Bytes { .. }));
        let (Some(name), Some(value)) = (header.key(), value) else {
            return;
        };
        let mut pair = [name, b"="].concat();
        match value.payload() {
            bytes if bytes.is_empty() || text::as_printable_text(bytes).is_some() => pair.extend(bytes),
            bytes => pair.extend(["0x", &HEXLOWER.encode(bytes)].concat().bytes()),
        }
        let start = ByteRange {
            len: 0,
            ..value.range()
        };
        parent
            .add(generated::RECORD_HEADER_PAIR, start, FilterValue::Text(&pair))
            .hide();
        self.item_count += 1;
    }

    /// A key or value with what may tell its schema. Returns `None` if it has none, or if nothing needs its content.
    fn payload_to_decode<'a>(
        &self,
        role: PayloadRole,
        bytes: &'a [u8],
        level: &TreeLevel,
        decoder: &DatumDecoder,
    ) -> Option<Payload<'a>>
    where
        'p: 'a,
    {
        let is_key = role == PayloadRole::Key;
        let mut headers = SchemaHeaders::none(is_key);
        // The text of a value that AWS Glue has compressed is only known after decoding.
        let needs_text = || {
            self.packet.registry.is_referenced(role.text_field())
                && find_schema(bytes, &headers).is_some_and(|framed| framed.is_compressed)
        };
        let is_needed = role != PayloadRole::Header
            && (self.packet.needs.payloads || needs_schema_ids(self.packet) || needs_text());
        let is_cut = self.pdu.row.is_some_and(|row| row.missing_bytes > 0);
        if !is_needed || is_cut || self.read_topic_name(level, schema_registry::is_internal_topic) == Some(true) {
            return None;
        }
        for header in self.record.iter().flat_map(|record| record.headers()) {
            let value = header.value().filter(|value| value.value != FieldValue::Null);
            headers.add(header.key().unwrap_or_default(), value.map(|value| value.payload()));
        }
        let of_topic = self
            .read_topic_name(level, |topic| decoder.topic_schema(topic, is_key))
            .flatten();
        let find_numbering = |topic: &[u8]| {
            decoder.path()?;
            self.pdu.message_numbering(topic)
        };
        Some(Payload {
            bytes,
            headers,
            of_topic,
            numbering: self
                .read_topic_name(level, find_numbering)
                .unwrap_or_else(|| find_numbering(b"")),
            value_limit: self
                .datum_budget
                .as_ref()
                .map_or(usize::MAX, |budget| budget.values_left),
        })
    }

    fn add_schema_id(&mut self, is_key: bool, (framing, id): (Framing, SchemaId), payload: ByteRange, parent: Item) {
        let [of_number, of_uuid] = schema_fields(is_key);
        let start = ByteRange { len: 0, ..payload };
        let item = match id.number().and_then(|number| u32::try_from(number).ok()) {
            Some(number) if self.packet.needs(of_number) => {
                parent.add(of_number, start, FilterValue::Int(number.into()))
            }
            None if self.packet.needs(of_uuid) => {
                parent.add(of_uuid, start, FilterValue::Text(id.to_string().as_bytes()))
            }
            _ => return,
        };
        if framing != Framing::Prefix && self.packet.is_visible() {
            item.append_label(|out| out.extend([" (", framing.name(), ")"]));
        }
        item.generated();
        self.item_count += 1;
    }

    /// Decodes a key or value for the line of its record. Returns `None` if there is no schema that fits.
    pub(super) fn json_start(&mut self, bytes: &[u8], is_key: bool, level: &TreeLevel) -> Option<JsonStart> {
        let role = if is_key { PayloadRole::Key } else { PayloadRole::Value };
        let payload = self.payload_to_decode(role, bytes, level, self.decoder.as_ref()?)?;
        let decoder = self.decoder.as_mut()?;
        let json = match decoder.decode(&payload) {
            DecodedPayload {
                content: Some(Content::Datum(datum)),
                ..
            } => Some(datum.json_start()),
            DecodedPayload {
                content: Some(Content::Json(json)),
                offset: None,
                ..
            } => Some(json.iter().copied().take(JsonStart::inline_size()).collect()),
            _ => None,
        };
        let count = decoder.values_read();
        self.count_datum_values(count);
        json
    }

    /// The dissector that Decode As or a script has selected for this part of the surrounding topic's records, if any.
    fn selected_subdissector(&self, role: PayloadRole, level: &TreeLevel) -> Option<Dissector> {
        if !self.packet.needs.subdissectors || role == PayloadRole::Header {
            return None;
        }
        let packet = self.packet.painting.packet?;
        self.read_topic_name(level, |topic| {
            subdissector(packet, &String::from_utf8_lossy(topic), role == PayloadRole::Key)
        })?
    }

    /// Queues a value for the JSON dissector, if it is JSON and the tree has room for its items. `at` is the offset of
    /// `bytes`, or `None` if they were decompressed.
    fn queue_json(&mut self, json: Dissector, bytes: &[u8], at: Option<u32>, parent: Item) {
        let Some(shape) = JsonShape::of(bytes) else {
            return;
        };
        if !wants_json(bytes.len(), shape.values, self.packet.needs.json_fields) {
            parent.append_label(|out| out.push_str(" (large, so only shown as JSON with -O kraft,json)"));
            return;
        }
        let items = json_items(shape);
        let room_in_frame = MAX_JSON_ITEMS - *self.json_items;
        let room_in_message = self.max_items.saturating_sub(self.item_count);
        if shape.depth > MAX_JSON_DEPTH || items > room_in_frame.min(room_in_message) {
            self.has_omitted_items |= self.packet.needs.json_fields;
            if self.packet.is_visible() {
                parent.append_label(|out| out.push_str(" (not shown as JSON: too large or too deep)"));
            }
            return;
        }
        *self.json_items += items;
        self.max_items -= items;
        let len = bytes.len() as u32;
        match at {
            Some(at) => parent.queue(json, ByteRange { at, len }),
            None => parent
                .with_data_source(DECOMPRESSED, bytes)
                .queue(json, ByteRange { at: 0, len }),
        }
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

/// Whether the id that a payload seems to name is shown. Without a schema that proves it, four bytes may be a length.
fn shows_schema(decoded: &DecodedPayload, bytes: &[u8]) -> bool {
    let is_prefix = matches!(decoded.schema, Some((Framing::Prefix, _)));
    !is_prefix || decoded.content.is_some() || decoded.problem.is_some() || schema_registry::schema_id(bytes).is_some()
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

fn queue_subdissector(dissector: Dissector, node: &FieldNode, parent: Item) {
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
