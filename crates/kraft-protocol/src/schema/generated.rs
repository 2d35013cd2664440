//! The filters that are not in any message definition. `generated.json` declares them, and each has a constant here.

use super::model::FilterId;
pub use super::tables::generated_filters::*;

/// Marks each response. Some structs on the wire have this name, too.
pub const RESPONSE: FilterId = FilterId::named("kraft.response");
/// Names that users are likely to try, each with the filter that it stands for.
const ALIASES: [(FilterId, FilterId); 9] = [
    (NESTED_TOPIC_NAME, FilterId::TOPIC),
    (TOPIC_NAME, FilterId::TOPIC),
    (PARTITION_ID, FilterId::PARTITION),
    (GROUP, FilterId::GROUP_ID),
    (KEY, FilterId::named("kraft.record.key")),
    (VALUE, FilterId::named("kraft.record.value")),
    (OFFSET, FilterId::named("kraft.record.offset")),
    (
        COMPRESSION_TYPE,
        FilterId::named("kraft.record_batch.attributes.compression"),
    ),
    (
        COMPRESSION_TYPE,
        FilterId::named("kraft.record_set.attributes.compression"),
    ),
];
/// A field of PushTelemetry, whose name users also try for batches.
const COMPRESSION_TYPE: FilterId = FilterId::named("kraft.compression_type");

/// Each alias with a filter that it stands for. An alias may stand for several.
pub fn aliases() -> impl Iterator<Item = (FilterId, FilterId)> {
    ALIASES.into_iter().chain(super::tables::SHORT_NAMES)
}

/// The length prefixes of a record's key and value, and of those of its headers.
pub const LENGTH_FIELDS: [FilterId; 4] = [
    RECORD_KEY_LENGTH,
    RECORD_VALUE_LENGTH,
    RECORD_HEADER_KEY_LENGTH,
    RECORD_HEADER_VALUE_LENGTH,
];
/// The fields that tie a frame to an entry or an event of the report, and therefore need the whole capture.
pub const MARK_FIELDS: [&str; 6] = [
    EVENT.name(),
    PROBLEM.name(),
    WARNING.name(),
    DIAGNOSIS.name(),
    "kraft.expert.problem",
    "kraft.expert.warning",
];
/// The fields that interpret the bytes of a record's key, value or header.
pub const PAYLOAD_FIELDS: [FilterId; 8] = [
    RECORD_HEADER_PAIR,
    RECORD_KEY_TEXT,
    RECORD_VALUE_TEXT,
    RECORD_HEADER_VALUE_TEXT,
    RECORD_KEY_SCHEMA_ID,
    RECORD_VALUE_SCHEMA_ID,
    RECORD_KEY_SCHEMA_UUID,
    RECORD_VALUE_SCHEMA_UUID,
];
/// The fields that only a [row](crate::decode::row) has.
pub const ROW_FIELDS: [FilterId; 9] = [
    RECORD_DIRECTION,
    RECORD_STATUS,
    RECORD_OUTCOME,
    RECORD_RESENT,
    RECORD_TRANSACTION,
    RECORD_SOURCE,
    RECORD_FRAME,
    RECORD_BATCH_POSITION,
    RECORD_CUT,
];
/// The fields of keys and values that were decoded with a schema.
pub const DATUM_FIELDS: [FilterId; 6] = [
    AVRO,
    AVRO_FIELD,
    PROTOBUF,
    PROTOBUF_FIELD,
    RECORD_KEY_WINDOW_START,
    RECORD_KEY_WINDOW_END,
];
/// The prefix of the filter names of all findings and faults.
pub const EXPERT: &str = "kraft.expert.";
