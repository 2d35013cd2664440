//! The line of JSON for a record: the keys of `kcat -J` in its order, the decoded key and value, and the origin.

use std::io;

use kraft_datum::Content;
use kraft_protocol::object_tree::Value;
use kraft_protocol::util::PduId;
use serde::ser::{Serialize, SerializeMap, SerializeSeq, SerializeStruct, Serializer};

use super::datum::{DatumExport, DiscardBudget, may_have_schema};
use super::record::{Record, RecordDirection, RecordHeader, RecordStatus, TimestampType};
use super::transfer::Transfer;
use crate::json::{Address, Base64, JsonWriter, copy_document, lossy_text};

impl Record {
    /// Writes the line that `kraftshark records` prints, including its line break. `docs/reference/output.md` lists the keys.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub fn write_json(&self, out: &mut impl io::Write) -> io::Result<()> {
        let mut buffer = Vec::with_capacity(1 << 10);
        let mut json = JsonWriter::new(out, &mut buffer);
        json.value(self);
        json.finish()
    }
}

impl Serialize for Record {
    /// The keys of `kcat -J` in its order, and then the others.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = MapAsStruct(serializer.serialize_map(None)?);
        add_kcat_keys(self, &mut object)?;
        add_trees(self, &mut object)?;
        add_origin(self, &mut object)?;
        object.end()
    }
}

/// Writes the lines of records whose keys and values are not decoded yet, without building their trees.
#[derive(Debug, Default)]
pub(super) struct LineWriter {
    buffer: Vec<u8>,
    /// What [`add_origin`] has written last.
    origin: Vec<u8>,
    /// The message and the status of that record. Records that share both have the same origin.
    origin_of: Option<(PduId, RecordStatus)>,
}

impl LineWriter {
    /// Writes the line that a record of `transfer` would have once it is decoded.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub(super) fn write(
        &mut self,
        record: &Record,
        transfer: &mut Transfer,
        decoder: &mut DatumExport,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        let mut json = JsonWriter::new(out, &mut self.buffer);
        json.raw(b"{");
        add_kcat_keys(record, &mut &mut json)?;
        if may_have_schema(record) {
            add_decoded(record, decoder, &mut transfer.discard_budget, &mut json);
        } else {
            add_trees(record, &mut &mut json)?;
        }
        let origin_of = Some((transfer.pdu, record.status));
        if self.origin_of == origin_of {
            json.raw(&self.origin);
        } else {
            json.record(&mut self.origin, |mut json| add_origin(record, &mut json))?;
            self.origin_of = origin_of;
        }
        json.raw(b"}");
        json.finish()
    }
}

/// Adds the same keys as [`add_trees`] would after decoding.
fn add_decoded(record: &Record, decoder: &mut DatumExport, budget: &mut DiscardBudget, json: &mut JsonWriter) {
    for (keys, is_key) in [(KEY, true), (PAYLOAD, false)] {
        decoder.decode(record, is_key, budget, |content, window| {
            match content {
                Content::Datum(datum) => {
                    json.entry(keys.decoded, &datum);
                    if datum.has_named_type() {
                        json.entry(keys.type_name, datum.type_name());
                    }
                }
                Content::FieldNumbers(datum) => json.entry(keys.fields, &datum),
                Content::Json(document) => copy_document(keys.decoded, document, json),
            }
            if let Some(window) = window {
                json.entry(KEY_WINDOW, &window);
            }
        });
    }
}

/// Adds what a record has of the content of its key and value.
fn add_trees<S: SerializeStruct>(record: &Record, object: &mut S) -> Result<(), S::Error> {
    add_if_any(KEY.decoded, record.key_decoded.as_ref(), object)?;
    add_if_any(KEY.type_name, record.key_type.as_ref(), object)?;
    add_if_any(KEY.fields, record.key_fields.as_ref(), object)?;
    add_if_any(KEY_WINDOW, record.key_window.as_ref(), object)?;
    add_if_any(PAYLOAD.decoded, record.payload_decoded.as_ref(), object)?;
    add_if_any(PAYLOAD.type_name, record.payload_type.as_ref(), object)?;
    add_if_any(PAYLOAD.fields, record.payload_fields.as_ref(), object)
}

fn add_if_any<S: SerializeStruct>(
    name: &'static str,
    value: Option<&impl Serialize>,
    object: &mut S,
) -> Result<(), S::Error> {
    value.map_or(Ok(()), |value| object.serialize_field(name, value))
}

fn add_kcat_keys<S: SerializeStruct>(record: &Record, object: &mut S) -> Result<(), S::Error> {
    object.serialize_field("topic", &record.topic)?;
    if let Some(id) = &record.topic_id {
        object.serialize_field("topic_id", id)?;
    }
    object.serialize_field("partition", &record.partition)?;
    object.serialize_field("offset", &record.offset)?;
    if let Some((timestamp_type, millis)) = record.timestamp {
        let name = match timestamp_type {
            TimestampType::CreateTime => "create",
            TimestampType::LogAppendTime => "logappend",
        };
        object.serialize_field("tstype", name)?;
        object.serialize_field("ts", &millis)?;
    }
    object.serialize_field("broker", &record.broker)?;
    if !record.headers.is_empty() {
        let flat = FlatHeaders::of(&record.headers);
        object.serialize_field(if flat.is_binary { "headers_base64" } else { "headers" }, &flat)?;
    }
    KEY.add(&record.key, object)?;
    PAYLOAD.add(&record.payload, object)
}

/// Adds the keys that say who has sent or received the record, and with which result.
fn add_origin<S: SerializeStruct>(record: &Record, object: &mut S) -> Result<(), S::Error> {
    let direction = match record.direction {
        RecordDirection::Produce => "produce",
        RecordDirection::Fetch => "fetch",
    };
    object.serialize_field("direction", direction)?;
    object.serialize_field("frame", &record.frame)?;
    object.serialize_field("client_id", &record.client_id)?;
    object.serialize_field("client_address", &Address(record.client_address))?;
    if let Some(id) = &record.transactional_id {
        object.serialize_field("transactional_id", id)?;
    }
    if let Some(layout) = record.layout_version {
        object.serialize_field("layout_version", &layout)?;
    }
    match record.status.name() {
        Some(name) => object.serialize_field("status", name),
        None => object.serialize_field("status", &format_args!("{}", record.status)),
    }
}

/// Takes constant names for a map. A serializer wants the number of fields of a struct in advance, but not that of a map.
struct MapAsStruct<M>(M);

impl<M: SerializeMap> SerializeStruct for MapAsStruct<M> {
    type Ok = M::Ok;
    type Error = M::Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), M::Error> {
        self.0.serialize_entry(name, value)
    }

    fn end(self) -> Result<M::Ok, M::Error> {
        self.0.end()
    }
}

/// The keys and values of headers in turns.
struct FlatHeaders<'a> {
    headers: &'a [RecordHeader],
    /// Whether any value is not text, so that all are written in base64.
    is_binary: bool,
}

impl FlatHeaders<'_> {
    fn of(headers: &[RecordHeader]) -> FlatHeaders<'_> {
        let mut values = headers.iter().filter_map(|header| header.value.as_bytes());
        let is_binary = values.any(|bytes| std::str::from_utf8(bytes).is_err());
        FlatHeaders { headers, is_binary }
    }
}

impl Serialize for FlatHeaders<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut array = serializer.serialize_seq(Some(2 * self.headers.len()))?;
        for header in self.headers {
            array.serialize_element(&header.key)?;
            match header.value.as_bytes() {
                Some(bytes) if self.is_binary => array.serialize_element(&Base64(bytes))?,
                bytes => array.serialize_element(&bytes.map(lossy_text))?,
            }
        }
        array.end()
    }
}

/// The keys under which a record's key or value may appear.
struct JsonKeys {
    text: &'static str,
    base64: &'static str,
    hidden: &'static str,
    decoded: &'static str,
    type_name: &'static str,
    fields: &'static str,
}

const KEY_WINDOW: &str = "key_window";

const KEY: JsonKeys = JsonKeys {
    text: "key",
    base64: "key_base64",
    hidden: "key_hidden",
    decoded: "key_decoded",
    type_name: "key_type",
    fields: "key_fields",
};

const PAYLOAD: JsonKeys = JsonKeys {
    text: "payload",
    base64: "payload_base64",
    hidden: "payload_hidden",
    decoded: "payload_decoded",
    type_name: "payload_type",
    fields: "payload_fields",
};

impl JsonKeys {
    #[inline(always)]
    fn add<S: SerializeStruct>(&self, value: &Value, object: &mut S) -> Result<(), S::Error> {
        // A secret must not look like a tombstone.
        if matches!(value, Value::Hidden) {
            return object.serialize_field(self.hidden, &true);
        }
        let Some(bytes) = value.as_bytes() else {
            return object.serialize_field(self.text, &());
        };
        match std::str::from_utf8(bytes) {
            Ok(text) => object.serialize_field(self.text, text),
            Err(_) => object.serialize_field(self.base64, &Base64(bytes)),
        }
    }
}
