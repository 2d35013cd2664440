//! Registers the fields and subtrees. epan keeps pointers to their descriptions, so these are leaked on purpose.

use std::collections::BTreeSet;
use std::ffi::{CString, c_char, c_int, c_void};
use std::ptr;

use foldhash::HashMap;
use kraft_protocol::bytes::FAULT_EXPERT_INFOS;
use kraft_protocol::decode::avro::AVRO_EXPERT_INFOS;
use kraft_protocol::decode::records::{
    CONTROL_VALUES, RECORD_HEADER_VALUE, RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE,
};
use kraft_protocol::schema::messages::{GENERATED, TAGS};
use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::schema::{
    FIELDS, FILTER_NAMES, FILTERS, FieldContent, FieldSpec, FieldSubject, FieldType, FilterType, MESSAGES,
    METADATA_RECORDS, field_index, generated, header,
};

use crate::epan::registry::{AvroItems, ExpertRow, HeaderField, ReferenceFlag, RegisteredExpert, Registry};
use crate::epan::sys;

/// A field that is not in the schema.
struct ExtraField {
    title: &'static str,
    filter: &'static str,
    kind: ExtraFieldType,
    description: &'static str,
}

#[derive(Clone, Copy)]
enum ExtraFieldType {
    /// One of the types that the schema uses, without names for its values.
    Plain(FilterType),
    /// A link to a frame.
    Frame(sys::ft_framenum_type_t),
    Duration,
    ErrorCode,
}

/// The fields that are registered after those of the schema, in this order.
const EXTRA_FIELDS: [ExtraField; 24] = [
    ExtraField {
        title: "Request",
        filter: generated::REQUEST,
        kind: ExtraFieldType::Plain(FilterType::None),
        description: "Matches each request, as kraft.response matches each response",
    },
    ExtraField {
        title: "Malformed message",
        filter: generated::MALFORMED,
        kind: ExtraFieldType::Plain(FilterType::None),
        description: "Matches each message that is malformed outside its records. _ws.malformed also finds faults in records",
    },
    ExtraField {
        title: "Problem",
        filter: generated::PROBLEM,
        kind: ExtraFieldType::Plain(FilterType::Uint32),
        description: "Number of a problem in the report for which this frame is evidence. In tshark, it needs -2",
    },
    ExtraField {
        title: "Warning",
        filter: generated::WARNING,
        kind: ExtraFieldType::Plain(FilterType::Uint32),
        description: "Number of a warning in the report for which this frame is evidence. In tshark, it needs -2",
    },
    ExtraField {
        title: "Diagnosis",
        filter: generated::DIAGNOSIS,
        kind: ExtraFieldType::Plain(FilterType::String),
        description: "A sentence of that problem or warning, or of its remedy. In tshark, it needs -2",
    },
    ExtraField {
        title: "Null",
        filter: generated::NULL,
        kind: ExtraFieldType::Plain(FilterType::None),
        description: "A value that is null",
    },
    ExtraField {
        title: "Secret",
        filter: generated::SECRET,
        kind: ExtraFieldType::Plain(FilterType::None),
        description: "A value that is never shown, such as a password",
    },
    ExtraField {
        title: "UUID",
        filter: generated::UUID,
        kind: ExtraFieldType::Plain(FilterType::String),
        description: "The UUID as Kafka writes it in logs and meta.properties (URL-safe base64)",
    },
    ExtraField {
        title: "Response in",
        filter: generated::RESPONSE_IN,
        kind: ExtraFieldType::Frame(sys::FT_FRAMENUM_RESPONSE),
        description: "Frame of the response",
    },
    ExtraField {
        title: "Response to",
        filter: generated::RESPONSE_TO,
        kind: ExtraFieldType::Frame(sys::FT_FRAMENUM_REQUEST),
        description: "Frame of the request",
    },
    ExtraField {
        title: "Copy of another message, not counted",
        filter: generated::COPY,
        kind: ExtraFieldType::Plain(FilterType::None),
        description: "The capture has this message twice, for example on both sides of a NAT or a TCP proxy",
    },
    ExtraField {
        title: "Retry of",
        filter: generated::RETRY_OF,
        kind: ExtraFieldType::Frame(sys::FT_FRAMENUM_NONE),
        description: "Frame of the previous attempt to register",
    },
    ExtraField {
        title: "Previous registration",
        filter: generated::PREVIOUS_REGISTRATION,
        kind: ExtraFieldType::Frame(sys::FT_FRAMENUM_NONE),
        description: "Frame of the last accepted registration with the same broker id",
    },
    ExtraField {
        title: "Evidence",
        filter: generated::EVIDENCE,
        kind: ExtraFieldType::Frame(sys::FT_FRAMENUM_NONE),
        description: "Frame that proves the finding",
    },
    ExtraField {
        title: "Occurrences",
        filter: generated::OCCURRENCES,
        kind: ExtraFieldType::Plain(FilterType::Uint32),
        description: "How often the cause of the finding occurred, if it is reported only once",
    },
    ExtraField {
        title: "Last occurrence",
        filter: generated::LAST_OCCURRENCE,
        kind: ExtraFieldType::Frame(sys::FT_FRAMENUM_NONE),
        description: "Last frame in which the cause of the finding occurred",
    },
    ExtraField {
        title: "Time",
        filter: generated::TIME,
        kind: ExtraFieldType::Duration,
        description: "Time between the request and its response",
    },
    ExtraField {
        title: "Queue time",
        filter: generated::QUEUE_TIME,
        kind: ExtraFieldType::Duration,
        description: "Time that the request waited behind earlier requests on its connection",
    },
    ExtraField {
        title: "Service time",
        filter: generated::SERVICE_TIME,
        kind: ExtraFieldType::Duration,
        description: "Time that the server took to process the request, excluding queue time and network latency",
    },
    ExtraField {
        title: "Time (ms)",
        filter: generated::TIME_MS,
        kind: ExtraFieldType::Plain(FilterType::Int32),
        description: "Time between the request and its response, in milliseconds, for columns",
    },
    ExtraField {
        title: "Error",
        filter: generated::ERROR,
        kind: ExtraFieldType::ErrorCode,
        description: "A nonzero error code in any field of the message",
    },
    ExtraField {
        title: "Lag",
        filter: generated::LAG,
        kind: ExtraFieldType::Plain(FilterType::Int64),
        description: "Consumer or replica lag: the high watermark minus the fetch offset",
    },
    ExtraField {
        title: "Avro",
        filter: generated::AVRO,
        kind: ExtraFieldType::Plain(FilterType::String),
        description: "A key or value that was decoded as Avro: the full name of its type",
    },
    ExtraField {
        title: "Avro field",
        filter: generated::AVRO_FIELD,
        kind: ExtraFieldType::Plain(FilterType::String),
        description: "A field of an Avro key or value. Filters see it as path=value",
    },
];

/// The reference flag of a field that always counts as referenced.
static ALWAYS_REFERENCED: sys::hf_ref_type = sys::HF_REF_TYPE_DIRECT;
/// The reference flag of a field without a filter.
static NEVER_REFERENCED: sys::hf_ref_type = sys::HF_REF_TYPE_NONE;

/// Registers all fields and returns them: first those of [`FILTERS`], at the same indexes, and then [`EXTRA_FIELDS`].
///
/// # Safety
/// Call this only during epan's registration.
pub(super) unsafe fn register_fields() -> &'static [sys::hf_register_info] {
    let mut fields = Vec::with_capacity(FILTERS.len() + EXTRA_FIELDS.len());
    let mut value_strings = ValueStringCache::default();
    for filter in &FILTERS {
        // epan would show all values without a name as unknown. For such fields, the plugin writes the names itself.
        let names = if matches!(filter.names, ValueNames::Special(_)) {
            ValueNames::None
        } else {
            filter.names
        };
        let (kind, display) = epan_type(filter.filter_type);
        let strings = value_strings.get(names);
        fields.push(field_info(
            filter.title.as_ptr(),
            filter.name.as_ptr(),
            filter.description.as_ptr(),
            kind,
            display,
            strings,
        ));
    }
    // A column then has the text of a payload, if it is printable. Filters and `-T fields` still get its bytes.
    for id in [RECORD_KEY, RECORD_VALUE, RECORD_HEADER_VALUE, SET_KEY, SET_VALUE] {
        let index = FIELDS[field_index(id)].filter.expect("a payload has a filter");
        fields[usize::from(index)].hfinfo.display |= sys::BASE_SHOW_UTF_8_PRINTABLE as c_int;
    }
    for extra in &EXTRA_FIELDS {
        fields.push(extra_field_info(extra, &mut value_strings));
    }

    let fields = fields.leak();
    let ids = vec![-1; fields.len()].leak();
    for (field, id) in fields.iter_mut().zip(ids) {
        field.p_id = id;
    }
    // SAFETY: as the caller promises. The array and everything in it are leaked.
    unsafe { sys::kraft_register_fields(fields.as_mut_ptr(), fields.len() as c_int) };
    fields
}

/// Registers a subtree for each of [`FILTERS`], then one for the protocol, two for Avro, and one for marks.
/// Returns their ids.
///
/// # Safety
/// Call this only during epan's registration.
pub(super) unsafe fn register_subtrees() -> &'static [c_int] {
    let subtrees = vec![-1; FILTERS.len() + 4].leak();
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
    let extra = |filter| HeaderField::new(&fields[extra_field_index(filter)]);
    let from_schema = |filter: &str| {
        let index = FILTER_NAMES.iter().position(|name| *name == filter);
        HeaderField::new(&fields[index.expect("a filter of the schema")])
    };
    let by_index = |index: usize| HeaderField::new(&fields[index]);
    let mut record_fields: Vec<HeaderField> = record_filters().into_iter().map(by_index).collect();
    record_fields.extend(FAULT_EXPERT_INFOS.iter().map(|fault| experts[fault.name].hf()));
    let avro = AvroItems {
        datum: extra(generated::AVRO),
        datum_subtree: subtrees[FILTERS.len() + 1],
        field: extra(generated::AVRO_FIELD),
        field_subtree: subtrees[FILTERS.len() + 2],
        notes: AVRO_EXPERT_INFOS.iter().map(|info| experts[info.name].hf()).collect(),
    };

    Registry {
        filters: &fields[..FILTERS.len()],
        subtrees: &subtrees[..FILTERS.len()],
        record_fields,
        metadata_fields: metadata_filters().into_iter().map(by_index).collect(),
        ubiquitous_flags: ubiquitous_flags(fields),
        field_flags: field_flags(fields),
        experts,
        mark_rows,
        ett: subtrees[FILTERS.len()],
        avro,
        mark_subtree: subtrees[FILTERS.len() + 3],
        problem: extra(generated::PROBLEM),
        warning: extra(generated::WARNING),
        diagnosis: extra(generated::DIAGNOSIS),
        null: extra(generated::NULL),
        secret: extra(generated::SECRET),
        uuid: extra(generated::UUID),
        response_in: extra(generated::RESPONSE_IN),
        response_to: extra(generated::RESPONSE_TO),
        time: extra(generated::TIME),
        time_ms: extra(generated::TIME_MS),
        queue_time: extra(generated::QUEUE_TIME),
        service_time: extra(generated::SERVICE_TIME),
        error: extra(generated::ERROR),
        lag: extra(generated::LAG),
        topic_name: from_schema(FieldSubject::Topic.filter_name()),
        partition_id: from_schema(FieldSubject::Partition.filter_name()),
        group_id: from_schema(FieldSubject::Group.filter_name()),
        transactional_id: from_schema(FieldSubject::Transaction.filter_name()),
        client_id: from_schema(
            FIELDS[field_index(header::CLIENT_ID)]
                .filter_name()
                .expect("it has a filter"),
        ),
        copy: extra(generated::COPY),
        retry_of: extra(generated::RETRY_OF),
        previous_registration: extra(generated::PREVIOUS_REGISTRATION),
        evidence: extra(generated::EVIDENCE),
        occurrences: extra(generated::OCCURRENCES),
        last_occurrence: extra(generated::LAST_OCCURRENCE),
    }
}

/// The index of one of [`EXTRA_FIELDS`] among all registered fields.
fn extra_field_index(filter: &str) -> usize {
    let index = EXTRA_FIELDS.iter().position(|extra| extra.filter == filter);
    FILTERS.len() + index.expect("one of the extra fields")
}

/// The reference flag of each field in [`FIELDS`].
fn field_flags(fields: &'static [sys::hf_register_info]) -> Vec<ReferenceFlag> {
    let flag_of = |field: &FieldSpec| match field.filter {
        _ if may_contain_message(field) => &raw const ALWAYS_REFERENCED,
        Some(index) => &raw const fields[usize::from(index)].hfinfo.ref_type,
        None => &raw const NEVER_REFERENCED,
    };
    let mut flags: Vec<ReferenceFlag> = FIELDS.iter().map(|field| flag_of(field)).collect();

    // The key of a record can be a control record, and the value a metadata record. In the old formats, the value can
    // contain compressed messages, and both are repeated under the names of the current format.
    for id in [RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE] {
        flags[field_index(id)] = &raw const ALWAYS_REFERENCED;
    }
    flags
}

/// The reference flags of the fields that can occur anywhere in a message, without duplicates.
fn ubiquitous_flags(fields: &'static [sys::hf_register_info]) -> Vec<ReferenceFlag> {
    let of_analysis = [
        generated::EVIDENCE,
        generated::OCCURRENCES,
        generated::LAST_OCCURRENCE,
        generated::LAG,
    ];
    let mut filters = filters_of_any_structure();
    filters.extend(of_analysis.map(extra_field_index));
    filters.extend(
        GENERATED
            .fields()
            .iter()
            .filter_map(|field| field.filter.map(usize::from)),
    );
    filters
        .into_iter()
        .map(|index| &raw const fields[index].hfinfo.ref_type)
        .collect()
}

/// The indexes of the filters that decoding can add to any structure, also to a record.
fn filters_of_any_structure() -> BTreeSet<usize> {
    TAGS.fields()
        .iter()
        .chain([&FIELDS[field_index(header::UNDECODED)]])
        .filter_map(|field| field.filter.map(usize::from))
        .chain([generated::NULL, generated::SECRET, generated::UUID].map(extra_field_index))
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

/// The indexes of the filters that need the decoded records of all topics. These are the filters inside records, and those
/// for the bytes of a whole `records` field, because only decoding tells whether these are secret.
fn record_filters() -> BTreeSet<usize> {
    let inside_records = MESSAGES
        .iter()
        .filter(|message| header::is_record_structure(message.id))
        .copied()
        .chain(CONTROL_VALUES)
        .flat_map(|message| message.fields());
    let of_payloads = GENERATED
        .fields()
        .iter()
        .filter(|field| field.filter_name().is_some_and(|name| name.starts_with("kraft.record")));
    let whole_fields = FIELDS.iter().filter(|field| matches!(field.kind, FieldType::Records));
    inside_records
        .chain(of_payloads)
        .chain(whole_fields)
        .filter_map(|field| field.filter.map(usize::from))
        .chain(filters_of_any_structure())
        .collect()
}

/// The indexes of the filters inside the records of the metadata log. A topic id there links to the evidence for its name.
fn metadata_filters() -> BTreeSet<usize> {
    let inside_records = METADATA_RECORDS.iter().flatten().flat_map(|message| message.fields());
    inside_records
        .chain([&FIELDS[field_index(GENERATED.id_of("TopicName"))]])
        .filter_map(|field| field.filter.map(usize::from))
        .chain([extra_field_index(generated::EVIDENCE)])
        .collect()
}

fn extra_field_info(extra: &ExtraField, value_strings: &mut ValueStringCache) -> sys::hf_register_info {
    let (kind, display) = match extra.kind {
        ExtraFieldType::Plain(filter_type) => epan_type(filter_type),
        ExtraFieldType::Frame(_) => (sys::FT_FRAMENUM, sys::BASE_NONE),
        ExtraFieldType::Duration => (sys::FT_RELATIVE_TIME, sys::BASE_NONE),
        ExtraFieldType::ErrorCode => epan_type(FilterType::Int16),
    };
    let strings = match extra.kind {
        // Like FRAMENUM_TYPE() in epan's proto.h: the number is passed as a pointer.
        ExtraFieldType::Frame(link_type) => ptr::without_provenance(link_type as usize),
        ExtraFieldType::ErrorCode => value_strings.get(ValueNames::ErrorCodes),
        ExtraFieldType::Plain(_) | ExtraFieldType::Duration => ptr::null(),
    };
    field_info(
        leak_c_string(extra.title),
        leak_c_string(extra.filter),
        leak_c_string(extra.description),
        kind,
        display,
        strings,
    )
}

/// The registration data of a field. The texts must never be freed.
fn field_info(
    name: *const c_char,
    abbrev: *const c_char,
    blurb: *const c_char,
    kind: sys::ftenum,
    display: sys::field_display_e,
    strings: *const c_void,
) -> sys::hf_register_info {
    sys::hf_register_info {
        // Set in `register_fields`.
        p_id: ptr::null_mut(),
        hfinfo: sys::header_field_info {
            name,
            abbrev,
            type_: kind,
            display: display as c_int,
            strings,
            bitmask: 0,
            blurb,
            // The other values belong to epan (HFILL in proto.h).
            id: -1,
            parent: 0,
            ref_type: sys::HF_REF_TYPE_NONE,
            same_name_prev_id: -1,
            same_name_next: ptr::null_mut(),
        },
    }
}

/// Copies a text to a C string that is never freed.
pub(super) fn leak_c_string(text: &str) -> *const c_char {
    CString::new(text).unwrap_or_default().into_raw()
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
