//! Registers the fields, the subtrees, and an expert item for each fault and each rule.

use std::collections::BTreeSet;

use foldhash::HashMap;
use kraft_analysis::REPEATED_FIELDS;
use kraft_datum::DATUM_EXPERT_INFOS;
use kraft_diagnosis::checks::expert_rules;
use kraft_protocol::bytes::{ExpertInfo, FAULT_EXPERT_INFOS};
use kraft_protocol::decode::records::{
    CONTROL_VALUES, RECORD_HEADER_VALUE, RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE,
};
use kraft_protocol::schema::messages::TAGS;
use kraft_protocol::schema::{
    FIELDS, FILTERS, FieldContent, FieldSpec, FieldType, FilterId, MESSAGES, METADATA_RECORDS, field_index, generated,
    header,
};
use kraft_report::MARK_EXPERT_INFOS;

use super::registry::{INTERNAL_ERROR, MARK_ROWS, REGISTRY, Registry};
use crate::epan::wrappers::{
    Exception, ExpertRow, FieldDescription, FieldSet, HeaderField, RegisteredExpert, Subtree, register_fields,
};

pub(crate) fn register() -> Result<(), Exception> {
    let filters = register_fields(&describe_fields())?;
    // Two for each filter, and one for the protocol.
    let subtrees = Subtree::register(2 * FILTERS.len() + 1)?;
    // Of the items with one name, the preferences find the one that was registered last.
    let [problems, warnings] = &MARK_EXPERT_INFOS;
    MARK_ROWS.set([register_mark_rows(problems)?, register_mark_rows(warnings)?]);
    let infos = expert_infos();
    let names = infos.iter().map(|info| info.name);
    let experts: HashMap<&str, RegisteredExpert> = names.zip(RegisteredExpert::register(&infos)?).collect();

    let hf = |filter: FilterId| filters[filter.index()];
    let of_expert = |info: &ExpertInfo| experts[info.name].hf();
    let in_records = with_aliases(record_filters()).map(hf);
    let of_datums = generated::DATUM_FIELDS.into_iter().map(hf);
    let registry = Registry {
        record_fields: in_records.chain(FAULT_EXPERT_INFOS.iter().map(of_expert)).collect(),
        datum_fields: of_datums.chain(DATUM_EXPERT_INFOS.iter().map(of_expert)).collect(),
        metadata_fields: with_aliases(metadata_filters()).map(hf).collect(),
        ubiquitous_fields: ubiquitous_filters().into_iter().map(hf).collect(),
        schema_fields: schema_fields(&filters),
        references: filters.iter().copied().collect(),
        filters,
        subtrees,
        experts,
        frozen_aliases: None,
    };
    REGISTRY.get_or_init(|| registry);
    Ok(())
}

/// The fields in the order of [`FILTERS`].
fn describe_fields() -> Vec<FieldDescription> {
    let mut fields = Vec::from_iter(FILTERS.iter().map(|filter| FieldDescription {
        filter,
        shows_text: false,
        leads_to_response: None,
    }));
    // Filters and `-T fields` still get the bytes of a payload.
    let payloads = [RECORD_KEY, RECORD_VALUE, RECORD_HEADER_VALUE, SET_KEY, SET_VALUE];
    for filter in with_aliases(payloads.map(FilterId::of).into()) {
        fields[filter.index()].shows_text = true;
    }
    fields[generated::RESPONSE_IN.index()].leads_to_response = Some(true);
    fields[generated::RESPONSE_TO.index()].leads_to_response = Some(false);
    fields
}

fn expert_infos() -> Vec<&'static ExpertInfo> {
    let mut infos: Vec<&'static ExpertInfo> = FAULT_EXPERT_INFOS.iter().collect();
    infos.extend(&DATUM_EXPERT_INFOS);
    infos.extend(&MARK_EXPERT_INFOS);
    infos.push(&INTERNAL_ERROR);
    for rule in expert_rules() {
        // Some messages share rules.
        if infos.iter().all(|info| info.name != rule.info.name) {
            infos.push(&rule.info);
        }
    }
    infos
}

/// Registers copies of the expert item of a mark, so that each of the first problems or warnings gets its own row in
/// *Expert Information*. Later entries share a row.
fn register_mark_rows(info: &ExpertInfo) -> Result<Vec<ExpertRow>, Exception> {
    const ROWS: usize = 20;
    (0..ROWS).map(|_| ExpertRow::register(info)).collect()
}

/// These filters, and their aliases.
fn with_aliases(mut filters: BTreeSet<FilterId>) -> impl Iterator<Item = FilterId> {
    for (alias, original) in generated::aliases() {
        if filters.contains(&original) {
            filters.insert(alias);
        }
    }
    filters.into_iter()
}

/// An entry for each field in [`FIELDS`].
fn schema_fields(filters: &[HeaderField]) -> FieldSet {
    // The key of a record can be a control record, and the value a metadata record. In the old formats, the value can
    // contain compressed messages, and both are repeated under the names of the current format.
    let payloads = [RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE].into_iter();
    let always = Vec::from_iter(payloads.chain(REPEATED_FIELDS.map(|(id, _)| id)).map(field_index));
    let mut set = FieldSet::default();
    for (index, field) in FIELDS.iter().enumerate() {
        match field.filter {
            _ if may_contain_message(field) || always.contains(&index) => set.push_constant(true),
            // An id yields a name. Few filters need the id itself, so that counts among the ubiquitous fields.
            Some(FilterId::TOPIC_ID) => set.push(filters[FilterId::TOPIC.index()]),
            Some(filter) => set.push(filters[filter.index()]),
            None => set.push_constant(false),
        }
    }
    set
}

/// The filters that can occur anywhere in a message.
fn ubiquitous_filters() -> BTreeSet<FilterId> {
    let mut filters = filters_of_any_structure();
    filters.extend(generated::PAYLOAD_FIELDS);
    filters.extend(generated::LENGTH_FIELDS);
    filters.extend([
        FilterId::TOPIC_ID,
        generated::EVIDENCE,
        generated::REMEDY,
        generated::OCCURRENCES,
        generated::LAST_OCCURRENCE,
        generated::FETCH_LAG,
        generated::SASL_USER,
        generated::SASL_ERROR,
    ]);
    filters
}

/// The filters that decoding can add to any structure, also to a record.
fn filters_of_any_structure() -> BTreeSet<FilterId> {
    TAGS.fields()
        .iter()
        .chain([&FIELDS[field_index(header::UNDECODED)]])
        .filter_map(|field| field.filter)
        .chain([generated::NULL, generated::SECRET, generated::UUID])
        .collect()
}

/// Whether the bytes of a field can contain another message.
fn may_contain_message(field: &FieldSpec) -> bool {
    match field.content {
        FieldContent::Request | FieldContent::Response | FieldContent::Versioned(_) | FieldContent::OfConsumer(_) => {
            true
        }
        FieldContent::Nothing | FieldContent::ProtocolType | FieldContent::TopicName | FieldContent::TopicId => {
            matches!(field.kind, FieldType::Records)
        }
    }
}

/// The filters that need the decoded records of all topics. These are the filters inside records, and those
/// for the bytes of a whole `records` field, because only decoding tells whether these are secret.
fn record_filters() -> BTreeSet<FilterId> {
    let inside_records = MESSAGES
        .iter()
        .filter(|message| header::is_record_structure(message.id))
        .copied()
        .chain(CONTROL_VALUES)
        .flat_map(|message| message.fields());
    let whole_fields = FIELDS.iter().filter(|field| matches!(field.kind, FieldType::Records));
    inside_records
        .chain(whole_fields)
        .filter_map(|field| field.filter)
        .chain(generated::PAYLOAD_FIELDS)
        .chain(generated::LENGTH_FIELDS)
        .chain(filters_of_any_structure())
        .collect()
}

/// The filters inside the records of the metadata log. A topic id there links to the evidence for its name.
fn metadata_filters() -> BTreeSet<FilterId> {
    let inside_records = METADATA_RECORDS.iter().flatten().flat_map(|message| message.fields());
    inside_records
        .filter_map(|field| field.filter)
        .chain([FilterId::TOPIC_PARTITION, generated::EVIDENCE])
        .collect()
}
