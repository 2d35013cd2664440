//! Encodes the keys and values of Kafka's own records: those of the metadata log and of coordinators, and control records.

use std::borrow::Cow;

use serde_json_borrow::Value as Json;

use super::encoder::Encoder;
use super::error::{EncodeError, ErrorPath, Result};
use super::object::{Object, agree};
use super::varint::write_unsigned_varint;
use crate::decode::records::CONTROL_VALUES;
use crate::object_tree::spec_of;
use crate::schema::messages::END_TXN_MARKER;
use crate::schema::values::{self, ValueNames};
use crate::schema::{COORDINATOR_RECORDS, CoordinatorTopic, METADATA_RECORDS, MessageSpec};

pub(super) const METADATA_RECORD: &str = "MetadataRecord";
const CONTROL_KEY: &str = "ControlRecord";
/// The key for bytes after the last field.
const REST: &str = "Rest";

/// Takes the key or the value of a record or of its header. `None` stands for null, which is the default.
#[inline]
pub(super) fn take_content<'a>(object: &mut Object<'a>, key: &str) -> Result<Option<Cow<'a, [u8]>>> {
    let given = object.take_both(key);
    if given.is_omitted() || given.is_null() {
        return Ok(None);
    }
    let Some(nested) = given.nested() else {
        return given.bytes().map(Some).in_key(key);
    };
    let mut bytes = Vec::new();
    Encoder { out: &mut bytes }.write_record_content(nested).in_key(key)?;
    Ok(Some(bytes.into()))
}

impl Encoder<'_> {
    /// Appends a key or a value. The name of its member says which kind it is.
    pub(super) fn write_record_content(&mut self, json: &Json) -> Result<()> {
        let mut object = Object::new(Some(json))?;
        let key_name = |topic: CoordinatorTopic| spec_of(topic.framing().key).name;
        let mut values = COORDINATOR_RECORDS.iter().map(|record| record.value);
        if let Some(record) = object.take(METADATA_RECORD) {
            self.write_metadata_record(record).in_key(METADATA_RECORD)?;
        } else if let Some(key) = object.take(CONTROL_KEY) {
            self.write_control_key(key).in_key(CONTROL_KEY)?;
        } else if let Some(message) = CONTROL_VALUES.into_iter().find(|message| object.has(message.name())) {
            self.write_control_value(&mut object, message)?;
        } else if let Some(topic) = CoordinatorTopic::ALL
            .into_iter()
            .find(|topic| object.has(key_name(*topic)))
        {
            let name = key_name(topic);
            self.write_coordinator_key(topic, object.take(name)).in_key(name)?;
        } else if let Some(message) = values.find(|message| object.has(message.name())) {
            let version = object.take_int("Version")?.unwrap_or(message.versions.last);
            self.out.extend(version.to_be_bytes());
            self.write_member(&mut object, message, version)?;
        } else {
            return Err(EncodeError::new(
                "is an object, but none of Kafka's own records. To send JSON, put it into a string",
            ));
        }
        self.write_rest(&mut object, &[])
    }

    /// Appends the bytes after the last field. `known` has the other keys of the object.
    fn write_rest(&mut self, object: &mut Object, known: &[&str]) -> Result<()> {
        self.out
            .extend_from_slice(&object.take_both(REST).bytes().in_key(REST)?);
        object.finish(known)
    }

    fn write_metadata_record(&mut self, json: &Json) -> Result<()> {
        let mut object = Object::new(Some(json))?;
        let frame_version: u32 = object.take_int("FrameVersion")?.unwrap_or(1);
        let number: Option<i16> = object.take_named("Type", ValueNames::MetadataRecords)?;
        let version: Option<i16> = object.take_int("Version")?;
        let Some(message) = METADATA_RECORDS
            .iter()
            .flatten()
            .find(|message| object.has(message.name()))
        else {
            object.finish(&Vec::from_iter(
                METADATA_RECORDS.iter().flatten().map(|message| message.name()),
            ))?;
            return Err(EncodeError::new(
                "needs a key with the name of a record, such as TopicRecord",
            ));
        };
        agree(("Type", number), (message.name(), Some(message.key)))?;
        let version = version.unwrap_or(message.versions.last);
        for number in [frame_version.into(), message.key as u64, version as u64] {
            write_unsigned_varint(number, self.out);
        }
        self.write_member(&mut object, message, version)?;
        self.write_rest(&mut object, &["FrameVersion", "Type", "Version", message.name()])
    }

    fn write_control_key(&mut self, json: &Json) -> Result<()> {
        let mut object = Object::new(Some(json))?;
        let version: i16 = object.take_int("Version")?.unwrap_or(0);
        let number: i16 = object
            .take_named("Type", ValueNames::Enumeration(values::CONTROL_RECORDS))?
            .unwrap_or(0);
        self.out
            .extend([version, number].into_iter().flat_map(i16::to_be_bytes));
        self.write_rest(&mut object, &["Version", "Type"])
    }

    fn write_control_value(&mut self, object: &mut Object, message: &'static MessageSpec) -> Result<()> {
        if *message == END_TXN_MARKER {
            let version: i16 = object.take_int("version")?.unwrap_or(0);
            self.out.extend(version.to_be_bytes());
            return self.write_member(object, message, version);
        }
        // The field Version does not always name the layout.
        let name = message.name();
        let json = object.take(name);
        let declared = Object::new(json)
            .and_then(|mut fields| fields.take_int("Version"))
            .in_key(name)?;
        let layout = object.take_int("layout_version")?.or(declared).unwrap_or(0);
        self.write_message(message, layout, json).in_key(name)
    }

    fn write_coordinator_key(&mut self, topic: CoordinatorTopic, json: Option<&Json>) -> Result<()> {
        let mut object = Object::new(json)?;
        let number: Option<i16> = object.take_int("Type")?;
        let keys = COORDINATOR_RECORDS
            .iter()
            .filter(|record| record.topic == topic)
            .map(|record| record.key);
        let Some(message) = keys.clone().find(|message| object.has(message.name())) else {
            object.finish(&Vec::from_iter(keys.map(MessageSpec::name)))?;
            return Err(EncodeError::new("needs a member with the name of a key"));
        };
        agree(("Type", number), (message.name(), Some(message.key)))?;
        self.out.extend(message.key.to_be_bytes());
        self.write_member(&mut object, message, message.versions.first)?;
        object.finish(&["Type", message.name()])
    }
}
