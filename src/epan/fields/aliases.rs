//! Further filter names for what the plugin decodes: those that people guess, and those of Wireshark's built-in Kafka
//! dissector, which many users have in filters, columns and scripts.
//!
//! An alias is a hidden item, and is only added while a filter, column or output option names it.

use kraft_protocol::bytes::{FieldNode, FieldValue};
use kraft_protocol::schema::{FieldType, FilterId, generated};
use smallvec::SmallVec;

use self::AliasSource::{AnyPdu, Field, Generated, RecordField};
use crate::epan::wrappers::program::warn;
use crate::epan::wrappers::{Global, HeaderField, Protocol, Registered, Turn};

/// The origin of the values of an alias.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AliasSource {
    /// The field with this filter name, outside of records.
    Field(&'static str),
    /// The field of a batch or a record with this filter name.
    RecordField(&'static str),
    /// The bytes of each PDU.
    AnyPdu,
    /// The generated field with this filter name.
    Generated(&'static str),
}

/// Filter names, each with the origins of its values.
type AliasTable = [(&'static str, &'static [AliasSource])];

/// The everyday names of `packet-kafka.c`. `docs/reference/fields.md` lists them.
const BUILTIN_NAMES: &AliasTable = &[
    ("kafka", &[AnyPdu]),
    ("kafka.len", &[Field("kraft.length")]),
    ("kafka.correlation_id", &[Field("kraft.correlation_id")]),
    ("kafka.api_key", &[Field("kraft.api_key"), Generated("kraft.api_key")]),
    ("kafka.request_key", &[Field("kraft.api_key")]),
    ("kafka.response_key", &[Generated("kraft.api_key")]),
    ("kafka.api_version", &[Field("kraft.api_version")]),
    ("kafka.request.version", &[Field("kraft.api_version")]),
    ("kafka.response.version", &[Generated("kraft.api_version")]),
    ("kafka.client_id", &[Field("kraft.client_id")]),
    ("kafka.request_frame", &[Generated("kraft.response_to")]),
    ("kafka.response_frame", &[Generated("kraft.response_in")]),
    ("kafka.error", &[Field("kraft.error_code")]),
    ("kafka.topic_name", &[Field("kraft.topic"), Field("kraft.topic_id")]),
    ("kafka.partition_id", &[Field("kraft.partition")]),
    ("kafka.consumer_group", &[Field("kraft.group_id")]),
    ("kafka.transactional_id", &[Field("kraft.transactional_id")]),
    (
        "kafka.offset",
        &[
            Field("kraft.partition.fetch_offset"),
            Field("kraft.partition_response.base_offset"),
            Field("kraft.partition.committed_offset"),
            Field("kraft.partition.offset"),
            Field("kraft.partition.old_style_offset"),
            Field("kraft.partition.high_watermark"),
            RecordField("kraft.record_batch.base_offset"),
            RecordField("kraft.record.offset"),
            RecordField("kraft.record_set.offset"),
        ],
    ),
    (
        "kafka.log_start_offset",
        &[
            Field("kraft.partition.log_start_offset"),
            Field("kraft.partition_response.log_start_offset"),
        ],
    ),
    ("kafka.last_stable_offset", &[Field("kraft.last_stable_offset")]),
    (
        "kafka.message_key",
        &[RecordField("kraft.record.key"), RecordField("kraft.record_set.key")],
    ),
    (
        "kafka.message_value",
        &[RecordField("kraft.record.value"), RecordField("kraft.record_set.value")],
    ),
    ("kafka.header_key", &[RecordField("kraft.record_header.key")]),
    ("kafka.header_value", &[RecordField("kraft.record_header.value")]),
    (
        "kafka.batch_codec",
        &[RecordField("kraft.record_batch.attributes.compression")],
    ),
    ("kafka.batch_size", &[RecordField("kraft.record_batch.records")]),
    (
        "kafka.batch_base_sequence",
        &[RecordField("kraft.record_batch.base_sequence")],
    ),
    (
        "kafka.producer_id",
        &[
            Field("kraft.producer_id"),
            Field("kraft.v3_and_below_producer_id"),
            RecordField("kraft.producer_id"),
        ],
    ),
    (
        "kafka.producer_epoch",
        &[
            Field("kraft.producer_epoch"),
            Field("kraft.v3_and_below_producer_epoch"),
            RecordField("kraft.producer_epoch"),
        ],
    ),
    ("kafka.required_acks", &[Field("kraft.acks")]),
    ("kafka.timeout", &[Field("kraft.timeout_ms")]),
    ("kafka.throttle_time", &[Field("kraft.throttle_time_ms")]),
    ("kafka.error_message", &[Field("kraft.error_message")]),
    ("kafka.max_wait_time", &[Field("kraft.max_wait_ms")]),
    ("kafka.min_bytes", &[Field("kraft.min_bytes")]),
    (
        "kafka.max_bytes",
        &[Field("kraft.max_bytes"), Field("kraft.partition.partition_max_bytes")],
    ),
    ("kafka.isolation_level", &[Field("kraft.isolation_level")]),
    ("kafka.member_id", &[Field("kraft.member_id")]),
    (
        "kafka.generation_id",
        &[
            Field("kraft.generation_id"),
            Field("kraft.generation_id_or_member_epoch"),
        ],
    ),
    (
        "kafka.consumer_group_instance",
        &[Field("kraft.group_instance_id"), Field("kraft.instance_id")],
    ),
    ("kafka.session_timeout", &[Field("kraft.session_timeout_ms")]),
    ("kafka.rebalance_timeout", &[Field("kraft.rebalance_timeout_ms")]),
    ("kafka.node_id", &[Field("kraft.node_id")]),
    (
        "kafka.host",
        &[
            Field("kraft.broker.host"),
            Field("kraft.coordinator.host"),
            Field("kraft.find_coordinator.host"),
        ],
    ),
    (
        "kafka.port",
        &[
            Field("kraft.broker.port"),
            Field("kraft.coordinator.port"),
            Field("kraft.find_coordinator.port"),
        ],
    ),
    ("kafka.cluster_id", &[Field("kraft.cluster_id")]),
    ("kafka.sasl_mechanism", &[Field("kraft.mechanism")]),
    ("kafka.client_software_name", &[Field("kraft.client_software_name")]),
    (
        "kafka.client_software_version",
        &[Field("kraft.client_software_version")],
    ),
];

/// A filter name that this Wireshark has, and the origins of its values.
pub(crate) struct Alias {
    pub(crate) hf: HeaderField,
    /// For a `kraft.*` alias: the filter that it stands for. The alias repeats all values of that field, decoded or generated.
    original: Option<FilterId>,
    pub(crate) sources: &'static [AliasSource],
}

// They are first used in a dissection, when all fields are registered.
fn guessed() -> &'static [Alias] {
    static ALL: Registered<Vec<Alias>> = Registered::new();
    ALL.get_or_init(|| {
        Vec::from_iter(generated::aliases().filter_map(|(alias, original)| look_up(alias.name(), Some(original), &[])))
    })
}

fn builtin() -> &'static [Alias] {
    static ALL: Registered<Vec<Alias>> = Registered::new();
    ALL.get_or_init(|| {
        Vec::from_iter(
            BUILTIN_NAMES
                .iter()
                .filter_map(|(name, sources)| look_up(name, None, sources)),
        )
    })
}

fn look_up(name: &str, original: Option<FilterId>, sources: &'static [AliasSource]) -> Option<Alias> {
    Some(Alias {
        hf: HeaderField::by_name(name)?,
        original,
        sources,
    })
}

impl Alias {
    /// Whether the alias repeats the values of a field.
    #[inline]
    pub(crate) fn repeats(&self, node: &FieldNode, is_in_records: bool) -> bool {
        let field = node.spec();
        if self.original.is_some() {
            return field.filter == self.original;
        }
        let is_plain_bytes = matches!(node.value, Some(FieldValue::Bytes { .. }));
        self.sources.iter().any(|source| match (*source, is_in_records) {
            // The built-in names get only plain payloads. A decoded one may be the wrapper of compressed messages.
            (RecordField(_), true) if matches!(field.kind, FieldType::Bytes) && !is_plain_bytes => false,
            (Field(name), false) | (RecordField(name), true) => field.filter_name() == Some(name),
            _ => false,
        })
    }

    /// Whether the alias repeats the values of a generated field.
    pub(crate) fn repeats_generated(&self, filter: FilterId) -> bool {
        let is_source = |source: &AliasSource| matches!(source, Generated(name) if *name == filter.name());
        self.original == Some(filter) || self.sources.iter().any(is_source)
    }

    /// Whether records have to be decoded for an alias of the built-in dissector. For the others, the registry
    /// decides that.
    pub(crate) fn needs_records(&self) -> bool {
        self.sources.iter().any(|source| matches!(source, RecordField(_)))
    }
}

pub(super) fn referenced_aliases(needs_builtin: bool) -> SmallVec<&'static Alias, 4> {
    let all = guessed().iter().chain(if needs_builtin { builtin() } else { &[] });
    all.filter(|alias| alias.hf.is_referenced()).collect()
}

/// Warns once of each referenced field of the `builtin` dissector that has no alias.
pub(crate) fn warn_of_unfilled_fields(turn: &mut Turn, builtin: Protocol) {
    static REPORTED: Global<Vec<&str>> = Global::new();

    let referenced = HeaderField::all_of(builtin).filter(|field| field.is_referenced());
    let mut names: Vec<&str> = referenced.filter_map(|field| field.name().to_str().ok()).collect();
    // Several fields may have one name.
    names.sort_unstable();
    names.dedup();
    names.retain(|name| !REPORTED.get(turn).contains(name) && BUILTIN_NAMES.iter().all(|(alias, _)| alias != name));
    if names.is_empty() {
        return;
    }
    REPORTED.get(turn).extend(&names);
    let message = format!(
        "The KRaft plugin decodes this Kafka traffic, and does not fill {}. Use the kraft.* name that the \
         packet details or docs/reference/fields.md show.",
        names.join(", ")
    );
    warn(turn, &message);
}

#[cfg(test)]
mod tests {
    use kraft_protocol::schema::FILTER_NAMES;

    use super::*;

    #[test]
    fn each_source_is_a_filter_of_the_schema() {
        for source in BUILTIN_NAMES.iter().flat_map(|(_, sources)| *sources) {
            if let Field(name) | RecordField(name) | Generated(name) = source {
                assert!(FILTER_NAMES.contains(name), "{name}");
            }
        }
    }
}
