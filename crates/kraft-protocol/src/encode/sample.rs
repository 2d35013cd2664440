//! The smallest well-formed instance of each message: numbers are 0, strings and bytes are empty, an array has one element, a
//! records field has one empty batch, and no tagged field is set.

use serde_json::{Map, Value, json};
use serde_json_borrow::Value as Json;

use super::encoder::Encoder;
use super::error::Result;
use super::message::MessageJson;
use super::record_content::METADATA_RECORD;
use crate::schema::{Api, FieldSpec, FieldType, MessageSpec};
use crate::util::Direction;
use crate::util::text::kafka_uuid;

/// The bytes of a request or a response, with its size prefix.
///
/// # Errors
/// If the version is unknown.
pub fn sample_message(api: &Api, direction: Direction, version: i16) -> Result<Vec<u8>> {
    let line = json!({
        "direction": if direction == Direction::Request { "request" } else { "response" },
        "api": api.name,
        "api_version": version,
        "body": sample_of(&api.message(direction).root, version),
    });
    let mut bytes = Vec::new();
    MessageJson::read(&Json::from(&line))?.write(&mut bytes)?;
    Ok(bytes)
}

/// The value of a record in the metadata log.
///
/// # Errors
/// If the version is unknown.
pub fn sample_metadata_record(record: &MessageSpec, version: i16) -> Result<Vec<u8>> {
    let value = json!({METADATA_RECORD: {"Version": version, record.name(): sample_of(&record.root, version)}});
    let mut bytes = Vec::new();
    Encoder { out: &mut bytes }.write_record_content(&Json::from(&value))?;
    Ok(bytes)
}

fn sample_of(field: &FieldSpec, version: i16) -> Value {
    match field.kind {
        FieldType::Bool => false.into(),
        FieldType::Uuid => (*kafka_uuid([0; 16])).into(),
        FieldType::String | FieldType::Bytes => "".into(),
        FieldType::Records => json!([{
            "PartitionLeaderEpoch": 0,
            "LastOffsetDelta": 0,
            "BaseTimestamp": 0,
            "ProducerId": 0,
            "ProducerEpoch": 0,
            "BaseSequence": 0,
        }]),
        FieldType::Array(element) => json!([sample_of(element, version)]),
        FieldType::Struct(fields) => {
            let fields = fields
                .iter()
                .filter(|field| field.versions.contains(version) && field.tag.is_none());
            Map::from_iter(fields.map(|field| (field.name.to_owned(), sample_of(field, version)))).into()
        }
        _ => 0.into(),
    }
}
