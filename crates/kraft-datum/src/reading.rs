//! Reads bytes with a schema that has been chosen, in whichever format that has.

use kraft_protocol::decode::schema_registry::{Framed, Framing, MessageType, split_message_type};
use serde::de::IgnoredAny;

use crate::avro::reader::AvroRoot;
use crate::avro::versions::VersionSearch;
use crate::catalog::{Catalog, Schema};
use crate::model::tape::{DatumEvent, max_values};
use crate::model::types::{DatumType, DatumTypeId, TypeTable};
use crate::problem::{DatumCause, DatumDefect};
use crate::protobuf::guess::likely_message;
use crate::protobuf::reader::{ProtobufReader, UnknownFields};
use crate::protobuf::selection::{MessageHints, read_message};
use crate::protobuf::types::{FileId, MessageId};
use crate::protobuf::wire::WireField;

/// What bytes were read as. Except for JSON, the values are on the tape.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ReadAs {
    Avro,
    /// The records of an Avro container, with their type.
    Container(DatumTypeId),
    Protobuf,
    FieldNumbers,
    Json,
}

/// The result of reading, and the place of the content.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub(crate) read_as: ReadAs,
    pub(crate) length: usize,
    pub(crate) bytes_after: usize,
    /// Whether the content is in the output of the inflater, instead of in the key or value.
    pub(crate) is_inflated: bool,
}

impl Reading {
    /// The result for content at the end of a key or value.
    pub(crate) const fn of(read_as: ReadAs, content: &[u8]) -> Reading {
        Reading {
            read_as,
            length: content.len(),
            bytes_after: 0,
            is_inflated: false,
        }
    }

    /// The same for content at the end of the data of `framed`, which may be compressed.
    pub(crate) const fn inside(self, framed: &Framed) -> Reading {
        Reading {
            is_inflated: framed.is_compressed,
            ..self
        }
    }
}

/// Reads one datum after the other. It reuses its memory.
#[derive(Debug, Default)]
pub(crate) struct DatumReader {
    /// The values of the last datum.
    pub(crate) tape: Vec<DatumEvent>,
    /// A running count of the values that were read, including those that were discarded.
    pub(crate) values_read: usize,
    /// The number of values at which reading stops, however many bytes there are.
    pub(crate) value_limit: usize,
    /// Whether the last Protobuf message has fields that its schema lacks.
    has_unknown_fields: bool,
    versions: VersionSearch,
    wire_fields: Vec<WireField>,
}

impl DatumReader {
    /// Reads the uncompressed `data` of a key or value.
    #[inline]
    pub(crate) fn read(
        &mut self,
        catalog: &mut Catalog,
        schema: Schema,
        data: &[u8],
        framed: Option<&Framed>,
        hints: MessageHints,
    ) -> Result<Reading, DatumCause> {
        match schema {
            Schema::Avro(root) => {
                let framing = framed.map(|framed| framed.framing);
                self.read_avro_with_names(catalog, root, data, framing)?;
                Ok(Reading::of(ReadAs::Avro, data))
            }
            Schema::Protobuf(file) => {
                let split = framed.map_or(Some((MessageType::Unnamed, data)), |framed| {
                    split_message_type(framed, data)
                });
                let result = match split {
                    Some((message_type, bytes)) => self.read_protobuf(catalog, file, &message_type, hints, bytes),
                    None => Err(DatumDefect::UnknownMessage.into()),
                };
                let is_prefixed = framed.is_some_and(|framed| framed.framing == Framing::Prefix);
                match result {
                    // The serializer of KafkaJS writes no message indexes.
                    Err(cause) if is_prefixed && cause == DatumDefect::UnknownMessage.into() => {
                        self.read_without_indexes(catalog, file, hints, data)
                    }
                    result => result,
                }
            }
            Schema::Json if is_json(data) => Ok(Reading::of(ReadAs::Json, data)),
            Schema::Json => Err(DatumDefect::InvalidJson.into()),
        }
    }

    fn max_values(&self, bytes: &[u8]) -> usize {
        max_values(bytes.len()).min(self.value_limit)
    }

    /// Reads Avro, and searches all files if it needs a name that its schema does not define.
    fn read_avro_with_names(
        &mut self,
        catalog: &mut Catalog,
        root: DatumTypeId,
        data: &[u8],
        framing: Option<Framing>,
    ) -> Result<(), DatumCause> {
        let root = match (&catalog.table[root], framing) {
            // Confluent's serializers write no length if the whole schema is `bytes`.
            (DatumType::Bytes(_), Some(Framing::Prefix | Framing::ConfluentHeader)) => AvroRoot::RawBytes(root),
            _ => AvroRoot::Value(root),
        };
        match self.read_avro(&catalog.table, root, data) {
            Err(DatumCause::UndefinedName(_)) if catalog.complete_avro() => self.read_avro(&catalog.table, root, data),
            result => result,
        }
    }

    pub(crate) fn read_avro(&mut self, table: &TypeTable, root: AvroRoot, data: &[u8]) -> Result<(), DatumCause> {
        let max_values = self.max_values(data);
        let result = self.versions.read(table, root, data, max_values, &mut self.tape);
        self.values_read += self.versions.values_read;
        result
    }

    /// Reads Protobuf that directly follows its prefix. Any bytes might fit by chance, so the message must know all their fields.
    fn read_without_indexes(
        &mut self,
        catalog: &mut Catalog,
        file: FileId,
        hints: MessageHints,
        data: &[u8],
    ) -> Result<Reading, DatumCause> {
        match self.read_protobuf(catalog, file, &MessageType::Unnamed, hints, data) {
            Ok(reading) if !self.has_unknown_fields => Ok(reading),
            Err(cause) if cause.is_about_schemas() => Err(cause),
            _ => Err(DatumDefect::UnknownMessage.into()),
        }
    }

    /// Reads Protobuf, and searches all files if an `Any` has a message that its schema does not import.
    fn read_protobuf(
        &mut self,
        catalog: &mut Catalog,
        file: FileId,
        message_type: &MessageType,
        hints: MessageHints,
        bytes: &[u8],
    ) -> Result<Reading, DatumCause> {
        loop {
            let max_values = self.max_values(bytes);
            let mut reader = ProtobufReader::new(
                &catalog.protobuf,
                Some(file),
                bytes,
                max_values,
                &mut self.wire_fields,
                &mut self.tape,
            );
            let result = read_message(&mut reader, file, message_type, hints, &catalog.table);
            self.values_read += reader.values_read();
            self.has_unknown_fields = reader.unknown != UnknownFields::NONE;
            if !(reader.has_unknown_any && catalog.complete_protobuf()) {
                return result.map(|()| Reading::of(ReadAs::Protobuf, bytes));
            }
        }
    }

    /// Reads the uncompressed `data` of a key or value by its field numbers. Returns `None` if it does not look like Protobuf.
    pub(crate) fn read_field_numbers(&mut self, catalog: &Catalog, framed: &Framed, data: &[u8]) -> Option<Reading> {
        let bytes = likely_message(framed, data)?;
        let max_values = self.max_values(bytes);
        let mut reader = ProtobufReader::new(
            &catalog.protobuf,
            None,
            bytes,
            max_values,
            &mut self.wire_fields,
            &mut self.tape,
        );
        let result = reader.read(MessageId::UNKNOWN);
        self.values_read += reader.values_read();
        result.ok().map(|_| Reading::of(ReadAs::FieldNumbers, bytes))
    }
}

pub(crate) fn is_json(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_ok_and(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())
}
