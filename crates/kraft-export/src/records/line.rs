//! The line of JSON for a record: the keys of `kcat -J` in its order, the decoded key and value, and the origin.

use std::io;

use kraft_datum::Content;
use kraft_protocol::object_tree::Value;
use kraft_protocol::util::PduId;
use kraft_state::RecordOutcome;
use serde::ser::{Serialize, SerializeMap, SerializeSeq, SerializeStruct, Serializer};

use super::datum::{DatumExport, DiscardBudget, RecordContent, may_have_schema};
use super::record::{Record, RecordHeader, RecordStatus, TimestampType};
use super::transfer::Transfer;
use crate::json::{Address, Base64, JsonWriter, copy_document};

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
        add_sizes(self, &mut object)?;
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
    /// The message, the status and the outcome of that record. Records that share these have the same origin.
    origin_of: Option<(PduId, RecordStatus, Option<RecordOutcome>)>,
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
        self.write_with(record, transfer.pdu, out, |mut json| {
            if !may_have_schema(record) {
                return Ok(add_trees(record, &mut json)?);
            }
            add_decoded(record, decoder, &mut transfer.discard_budget, json);
            Ok(())
        })
    }

    /// Writes the line of a record, for which `add_content` adds what is decoded. Records with the same `origin` are from the
    /// same message or batch.
    ///
    /// # Errors
    /// If `out` cannot be written.
    #[inline]
    pub(super) fn write_with(
        &mut self,
        record: &Record,
        origin: PduId,
        out: &mut dyn io::Write,
        add_content: impl FnOnce(&mut JsonWriter) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut json = JsonWriter::new(out, &mut self.buffer);
        json.raw(b"{");
        add_kcat_keys(record, &mut &mut json)?;
        add_content(&mut json)?;
        add_sizes(record, &mut &mut json)?;
        let origin_of = Some((origin, record.status, record.outcome));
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
                RecordContent::Framed(Content::Datum(datum)) => {
                    json.entry(keys.decoded, &datum);
                    if datum.has_named_type() {
                        json.entry(keys.type_name, datum.type_name());
                    }
                }
                RecordContent::Framed(Content::FieldNumbers(datum)) => json.entry(keys.fields, &datum),
                RecordContent::Framed(Content::Json(document)) => copy_document(keys.decoded, document, json),
                RecordContent::Plain(value) => json.entry(keys.decoded, &value),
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
    if record.file.is_some() && record.partition < 0 {
        object.serialize_field("partition", &())?;
    } else {
        object.serialize_field("partition", &record.partition)?;
    }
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
    let binary_count = record.headers.iter().filter(|header| is_binary(header)).count();
    if binary_count < record.headers.len() {
        object.serialize_field("headers", &TextHeaders(&record.headers))?;
    }
    if binary_count > 0 {
        object.serialize_field("headers_base64", &Base64Headers(&record.headers))?;
    }
    KEY.add(&record.key, object)?;
    PAYLOAD.add(&record.payload, object)
}

/// Adds the lengths of the key and the value. They are null for null, and for a secret.
fn add_sizes<S: SerializeStruct>(record: &Record, object: &mut S) -> Result<(), S::Error> {
    object.serialize_field("key_size", &record.key.as_bytes().map(<[u8]>::len))?;
    object.serialize_field("payload_size", &record.payload.as_bytes().map(<[u8]>::len))
}

/// Adds the keys that say who has sent or received the record, and with which result.
fn add_origin<S: SerializeStruct>(record: &Record, object: &mut S) -> Result<(), S::Error> {
    if let Some(place) = &record.file {
        object.serialize_field("file", &place.path.to_string_lossy())?;
        object.serialize_field("position", &place.position)?;
    } else {
        object.serialize_field("direction", record.direction.name())?;
        object.serialize_field("frame", &record.frame)?;
        object.serialize_field("time", &record.time)?;
        object.serialize_field("client_id", &record.client_id)?;
        object.serialize_field("client_address", &Address(record.client_address))?;
    }
    add_if_any("cluster", record.cluster.as_ref(), object)?;
    add_if_any("leader_epoch", record.leader_epoch.as_ref(), object)?;
    if let Some(id) = &record.transactional_id {
        object.serialize_field("transactional_id", id)?;
    }
    add_if_any("transaction", record.transaction.as_ref(), object)?;
    add_if_any("outcome", record.outcome.map(RecordOutcome::name).as_ref(), object)?;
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

fn is_binary(header: &RecordHeader) -> bool {
    let bytes = header.value.as_bytes().unwrap_or_default();
    !bytes.is_ascii() && std::str::from_utf8(bytes).is_err()
}

/// The keys and values of the headers that are not binary, in turns.
struct TextHeaders<'a>(&'a [RecordHeader]);

impl Serialize for TextHeaders<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut array = serializer.serialize_seq(None)?;
        for header in self.0 {
            if let Ok(text) = header.value.as_bytes().map(std::str::from_utf8).transpose() {
                array.serialize_element(&header.key)?;
                array.serialize_element(&text)?;
            }
        }
        array.end()
    }
}

/// The keys and values of all headers in turns, with each value in base64.
struct Base64Headers<'a>(&'a [RecordHeader]);

impl Serialize for Base64Headers<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut array = serializer.serialize_seq(Some(2 * self.0.len()))?;
        for header in self.0 {
            array.serialize_element(&header.key)?;
            array.serialize_element(&header.value.as_bytes().map(Base64))?;
        }
        array.end()
    }
}

/// The keys under which a record's key or value may appear.
pub(super) struct JsonKeys {
    text: &'static str,
    base64: &'static str,
    hidden: &'static str,
    pub(super) decoded: &'static str,
    pub(super) type_name: &'static str,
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

pub(super) const PAYLOAD: JsonKeys = JsonKeys {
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
