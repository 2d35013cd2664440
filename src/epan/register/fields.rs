//! Registers the fields and subtrees. epan keeps pointers to their descriptions, so these are leaked on purpose.

use std::collections::BTreeSet;
use std::ffi::{c_int, c_void};
use std::ptr;

use foldhash::HashMap;
use kraft_analysis::REPEATED_FIELDS;
use kraft_datum::DATUM_EXPERT_INFOS;
use kraft_protocol::bytes::FAULT_EXPERT_INFOS;
use kraft_protocol::decode::records::{
    CONTROL_VALUES, RECORD_HEADER_VALUE, RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE,
};
use kraft_protocol::schema::messages::TAGS;
use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::schema::{
    FIELDS, FILTERS, FieldContent, FieldSpec, FieldType, FilterId, FilterSpec, FilterType, MESSAGES, METADATA_RECORDS,
    field_index, generated, header,
};

use crate::epan::registry::{ExpertRow, HeaderField, ReferenceFlag, RegisteredExpert, Registry};
use crate::epan::sys;

/// The reference flag of a field that always counts as referenced.
static ALWAYS_REFERENCED: sys::hf_ref_type = sys::HF_REF_TYPE_DIRECT;
/// The reference flag of a field without a filter.
static NEVER_REFERENCED: sys::hf_ref_type = sys::HF_REF_TYPE_NONE;

/// Registers all fields and returns them, in the order of [`FILTERS`].
///
/// # Safety
/// Call this only during epan's registration.
pub(super) unsafe fn register_fields() -> &'static [sys::hf_register_info] {
    let mut value_strings = ValueStringCache::default();
    let mut fields = Vec::from_iter(FILTERS.iter().map(|filter| field_info(filter, &mut value_strings)));
    // A column then has the text of a payload, if it is printable. Filters and `-T fields` still get its bytes.
    let payloads = [RECORD_KEY, RECORD_VALUE, RECORD_HEADER_VALUE, SET_KEY, SET_VALUE];
    for filter in with_aliases(payloads.map(FilterId::of).into()) {
        fields[filter.index()].hfinfo.display |= sys::BASE_SHOW_UTF_8_PRINTABLE as c_int;
    }
    // Like FRAMENUM_TYPE() in epan's proto.h: the number is passed as a pointer.
    fields[generated::RESPONSE_IN.index()].hfinfo.strings = ptr::without_provenance(sys::FT_FRAMENUM_RESPONSE as _);
    fields[generated::RESPONSE_TO.index()].hfinfo.strings = ptr::without_provenance(sys::FT_FRAMENUM_REQUEST as _);

    let fields = fields.leak();
    let ids = vec![-1; fields.len()].leak();
    for (field, id) in fields.iter_mut().zip(ids) {
        field.p_id = id;
    }
    // SAFETY: as the caller promises. The array and everything in it are leaked.
    unsafe { sys::kraft_register_fields(fields.as_mut_ptr(), fields.len() as c_int) };
    fields
}

/// Registers two subtrees for each of [`FILTERS`], and one for the protocol. Returns their ids.
///
/// # Safety
/// Call this only during epan's registration.
pub(super) unsafe fn register_subtrees() -> &'static [c_int] {
    let subtrees = vec![-1; 2 * FILTERS.len() + 1].leak();
    let pointers: Vec<*mut c_int> = subtrees.iter_mut().map(ptr::from_mut).collect();
    // SAFETY: as the caller promises. The ids are leaked. The list of pointers to them is not, and epan does not keep
    // it.
    unsafe { sys::kraft_register_subtrees(pointers.as_ptr(), pointers.len() as c_int) };
    subtrees
}

/// Builds the registry from the results of [`register_fields`], [`register_subtrees`] and the registration of expert
/// items.
pub(super) fn build_registry(
    fields: &'static [sys::hf_register_info],
    subtrees: &'static [c_int],
    experts: HashMap<&'static str, RegisteredExpert>,
    mark_rows: [Vec<ExpertRow>; 2],
) -> Registry {
    let hf = |filter: FilterId| HeaderField::new(&fields[filter.index()]);
    let mut record_fields: Vec<HeaderField> = with_aliases(record_filters()).map(hf).collect();
    record_fields.extend(FAULT_EXPERT_INFOS.iter().map(|fault| experts[fault.name].hf()));
    let mut datum_fields = generated::DATUM_FIELDS.map(hf).to_vec();
    datum_fields.extend(DATUM_EXPERT_INFOS.iter().map(|note| experts[note.name].hf()));

    Registry {
        filters: fields,
        subtrees,
        record_fields,
        metadata_fields: with_aliases(metadata_filters()).map(hf).collect(),
        ubiquitous_flags: ubiquitous_flags(fields),
        field_flags: field_flags(fields),
        experts,
        mark_rows,
        datum_fields,
    }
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

/// The reference flag of each field in [`FIELDS`].
fn field_flags(fields: &'static [sys::hf_register_info]) -> Vec<ReferenceFlag> {
    let flag_of = |field: &FieldSpec| match field.filter {
        _ if may_contain_message(field) => &raw const ALWAYS_REFERENCED,
        // An id yields a name. Few filters need the id itself, so that counts among the ubiquitous fields.
        Some(FilterId::TOPIC_ID) => &raw const fields[FilterId::TOPIC.index()].hfinfo.ref_type,
        Some(filter) => &raw const fields[filter.index()].hfinfo.ref_type,
        None => &raw const NEVER_REFERENCED,
    };
    let mut flags: Vec<ReferenceFlag> = FIELDS.iter().map(|field| flag_of(field)).collect();

    // The key of a record can be a control record, and the value a metadata record. In the old formats, the value can
    // contain compressed messages, and both are repeated under the names of the current format.
    for id in [RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE] {
        flags[field_index(id)] = &raw const ALWAYS_REFERENCED;
    }
    for (id, _) in REPEATED_FIELDS {
        flags[field_index(id)] = &raw const ALWAYS_REFERENCED;
    }
    flags
}

/// The reference flags of the fields that can occur anywhere in a message, without duplicates.
fn ubiquitous_flags(fields: &'static [sys::hf_register_info]) -> Vec<ReferenceFlag> {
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
        .into_iter()
        .map(|filter| &raw const fields[filter.index()].hfinfo.ref_type)
        .collect()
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

/// The registration data of a field.
fn field_info(filter: &'static FilterSpec, value_strings: &mut ValueStringCache) -> sys::hf_register_info {
    let (kind, display) = epan_type(filter.filter_type);
    let strings = match filter.names {
        // epan would show all values without a name as unknown. For such fields, the plugin writes the names itself.
        ValueNames::Special(_) => ptr::null(),
        names => value_strings.get(names),
    };
    sys::hf_register_info {
        // Set in `register_fields`.
        p_id: ptr::null_mut(),
        hfinfo: sys::header_field_info {
            name: filter.title.as_ptr(),
            abbrev: filter.name.as_ptr(),
            type_: kind,
            display: display as c_int,
            strings,
            bitmask: 0,
            blurb: filter.description.as_ptr(),
            // The other values belong to epan (HFILL in proto.h).
            id: -1,
            parent: 0,
            ref_type: sys::HF_REF_TYPE_NONE,
            same_name_prev_id: -1,
            same_name_next: ptr::null_mut(),
        },
    }
}

/// epan's field type and display base for a filter type.
fn epan_type(filter_type: FilterType) -> (sys::ftenum, sys::field_display_e) {
    match filter_type {
        FilterType::None => (sys::FT_NONE, sys::BASE_NONE),
        FilterType::Bool => (sys::FT_BOOLEAN, sys::BASE_NONE),
        FilterType::Int8 => (sys::FT_INT8, sys::BASE_DEC),
        FilterType::Int16 => (sys::FT_INT16, sys::BASE_DEC),
        FilterType::Uint16 => (sys::FT_UINT16, sys::BASE_DEC),
        FilterType::Int32 => (sys::FT_INT32, sys::BASE_DEC),
        FilterType::Uint32 => (sys::FT_UINT32, sys::BASE_DEC),
        FilterType::Crc => (sys::FT_UINT32, sys::BASE_HEX),
        FilterType::Int64 => (sys::FT_INT64, sys::BASE_DEC),
        FilterType::Float64 => (sys::FT_DOUBLE, sys::BASE_NONE),
        FilterType::Uuid => (sys::FT_GUID, sys::BASE_NONE),
        FilterType::String => (sys::FT_STRING, sys::BASE_NONE),
        FilterType::Bytes => (sys::FT_BYTES, sys::BASE_NONE),
        FilterType::Frame => (sys::FT_FRAMENUM, sys::BASE_NONE),
        FilterType::Duration => (sys::FT_RELATIVE_TIME, sys::BASE_NONE),
    }
}

/// The `value_string` arrays that have been built, so that fields with the same names share one.
#[derive(Default)]
struct ValueStringCache(Vec<(ValueNames, *const c_void)>);

impl ValueStringCache {
    fn get(&mut self, names: ValueNames) -> *const c_void {
        if names == ValueNames::None {
            return ptr::null();
        }
        if let Some((_, strings)) = self.0.iter().find(|(cached, _)| *cached == names) {
            return *strings;
        }
        let strings = leak_value_strings(names);
        self.0.push((names, strings));
        strings
    }
}

/// The names of values in epan's format: an array that ends with an empty entry. Null if there are no names.
fn leak_value_strings(names: ValueNames) -> *const c_void {
    let names: Vec<(i64, &str)> = names.all().collect();
    if names.is_empty() {
        return ptr::null();
    }

    // All names share one allocation, because there are hundreds.
    let total_len = names.iter().map(|(_, name)| name.len() + 1).sum();
    let mut text = Vec::with_capacity(total_len);
    for (_, name) in &names {
        text.extend_from_slice(name.as_bytes());
        text.push(0);
    }

    let mut rest: &'static [u8] = text.leak();
    let mut strings = Vec::with_capacity(names.len() + 1);
    for (value, name) in names {
        strings.push(sys::value_string {
            value: value as u32,
            strptr: rest.as_ptr().cast(),
        });
        rest = &rest[name.len() + 1..];
    }
    strings.push(sys::value_string {
        value: 0,
        strptr: ptr::null(),
    });
    strings.leak().as_ptr().cast()
}
