//! Registers the plugin with epan: the protocol, and all fields, subtrees and expert items.

use std::collections::BTreeSet;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::ops::Range;
use std::sync::{LazyLock, OnceLock};
use std::{env, ptr};

use foldhash::HashMap;

use super::{builtin, sys, tables};
use crate::bytes::expert::{ExpertGroup, ExpertInfo, Severity};
use crate::bytes::fault::FAULT_EXPERT_INFOS;
use crate::bytes::tape::FieldId;
use crate::decode::records::{RECORD_KEY, RECORD_VALUE};
use crate::rules;
use crate::schema::messages::{GENERATED, TAGS};
use crate::schema::subject::FieldSubject;
use crate::schema::values::ValueNames;
use crate::schema::{
    self, FIELDS, FILTER_NAMES, FILTERS, FieldContent, FieldSpec, FieldType, FilterType, MESSAGES, METADATA_RECORDS,
    field_index, generated, header,
};

/// The version of the plugin in Wireshark's list of plugins.
#[unsafe(no_mangle)]
#[allow(non_upper_case_globals)]
static plugin_version: [u8; env!("CARGO_PKG_VERSION").len() + 1] = c_array(concat!(env!("CARGO_PKG_VERSION"), "\0"));

/// The major version of Wireshark that this plugin was built for.
#[unsafe(no_mangle)]
#[allow(non_upper_case_globals)]
static plugin_want_major: c_int = sys::WIRESHARK_VERSION_MAJOR as c_int;

/// The minor version of Wireshark that this plugin was built for. Other minor versions do not load it.
#[unsafe(no_mangle)]
#[allow(non_upper_case_globals)]
static plugin_want_minor: c_int = sys::WIRESHARK_VERSION_MINOR as c_int;

const fn c_array<const N: usize>(text: &str) -> [u8; N] {
    *text.as_bytes().first_chunk().expect("the text has N bytes")
}

/// Wireshark calls this after loading the plugin.
#[unsafe(no_mangle)]
extern "C" fn plugin_register() {
    // SAFETY: Wireshark has initialized epan's registration before it loads plugins.
    unsafe { sys::kraft_register_plugin() };
}

/// The type of the plugin (`WS_PLUGIN_DESC_DISSECTOR`). Wireshark 4.4 and later read it.
#[unsafe(no_mangle)]
extern "C" fn plugin_describe() -> u32 {
    1
}

/// Registers the protocol. This is the first of two calls from Wireshark.
#[unsafe(no_mangle)]
extern "C" fn kraft_register_protocol() {
    // SAFETY: epan calls this during registration, and everything that is passed to it is never freed.
    unsafe {
        let protocol =
            sys::proto_register_protocol(c"Apache Kafka (KRaft)".as_ptr(), c"KRaft".as_ptr(), c"kraft".as_ptr());
        sys::proto_kraft = protocol;

        let fields = register_fields(protocol);
        let subtrees = register_subtrees();
        let experts = register_experts(protocol);
        set_registry(build_registry(fields, subtrees, experts));

        sys::kraft_register_gate();
        sys::kraft_register_topics();
        sys::kraft_register_preferences(sys::prefs_register_protocol(protocol, None));
        sys::kraft_register_tap();
        sys::kraft_register_window();
    }
    tables::register();
}

/// Registers the ports and heuristics that lead to the dissector. This is the second call from Wireshark.
#[unsafe(no_mangle)]
extern "C" fn kraft_register_handoff() {
    // SAFETY: epan calls this during registration, after all protocols have registered their fields.
    unsafe {
        sys::kraft_register_dissectors();
        sys::kraft_register_statistics();
        builtin::find_fields();
    }
}

/// The expert item for a panic in this plugin.
pub(crate) static INTERNAL_ERROR: ExpertInfo = ExpertInfo::new(
    "internal_error",
    Severity::Error,
    ExpertGroup::Undecoded,
    "A bug in this dissector: please report it with the capture",
);

/// A registered field, which Wireshark's code calls an `hf`. It points to memory that is never freed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct HeaderField(*const sys::header_field_info);

impl HeaderField {
    /// The handle of a field that has been registered.
    #[inline]
    pub(super) fn new(registered: &'static sys::hf_register_info) -> HeaderField {
        HeaderField(&raw const registered.hfinfo)
    }

    /// epan's id of the field.
    #[inline]
    pub(crate) fn id(self) -> c_int {
        // SAFETY: registered fields are never freed, and epan has set the id.
        unsafe { (*self.0).id }
    }

    /// Whether a filter, column or output option needs this field. If so, its item is needed even if the tree is not
    /// visible. Corresponds to `proto_field_is_referenced` in epan's proto.h.
    #[inline]
    pub(crate) fn is_referenced(self) -> bool {
        // SAFETY: as above. epan updates the value before it dissects a packet.
        unsafe { (*self.0).ref_type != sys::HF_REF_TYPE_NONE }
    }

    /// Whether tshark prints this field, but does not mark it as referenced. It then makes the whole tree visible.
    #[inline]
    pub(crate) fn is_printed(self) -> bool {
        !TSHARK_MARKS_PRINTED_FIELDS && PRINTED_FIELDS.contains(&self.id())
    }

    /// Whether the field is [referenced](Self::is_referenced) or [printed](Self::is_printed).
    #[inline]
    pub(crate) fn is_requested(self) -> bool {
        self.is_referenced() || self.is_printed()
    }

    /// Looks up a field of another dissector. Returns `None` if there is none with this name and type.
    ///
    /// # Safety
    /// Call this only when that dissector has registered its fields.
    pub(crate) unsafe fn by_name(name: &CStr, kind: sys::ftenum) -> Option<HeaderField> {
        // SAFETY: as the caller promises. Registered fields are never freed.
        let info = unsafe { sys::proto_registrar_get_byname(name.as_ptr()).cast_const().as_ref() }?;
        if info.type_ == kind {
            Some(HeaderField(info))
        } else {
            None
        }
    }
}

/// Up to version 4.0, tshark does not mark the fields that it prints with `-T fields -e` as referenced.
const TSHARK_MARKS_PRINTED_FIELDS: bool = sys::WIRESHARK_VERSION_MAJOR * 100 + sys::WIRESHARK_VERSION_MINOR >= 404;

/// The ids of the fields that tshark's arguments name, as in `-e kraft.topic.name`.
static PRINTED_FIELDS: LazyLock<Vec<c_int>> = LazyLock::new(|| {
    env::args_os()
        .filter_map(|argument| field_in_argument(argument.to_str()?))
        .collect()
});

/// The id of the field whose name ends a command-line argument.
fn field_in_argument(argument: &str) -> Option<c_int> {
    let start = argument.find("kraft.").or_else(|| argument.find("kafka."))?;
    let name = CString::new(&argument[start..]).ok()?;
    // SAFETY: all dissectors are registered before a packet is dissected. Registered fields are never freed.
    let info = unsafe { sys::proto_registrar_get_byname(name.as_ptr()).as_ref() }?;
    Some(info.id)
}

/// A registered expert item. epan and the user's preferences may change its settings.
#[derive(Clone, Copy)]
pub(crate) struct ExpertItem(*mut sys::ei_register_info);

impl ExpertItem {
    /// The handle of an expert item.
    ///
    /// # Safety
    /// The item must have been registered, and must never be freed.
    pub(super) unsafe fn new(registered: *mut sys::ei_register_info) -> ExpertItem {
        ExpertItem(registered)
    }

    /// The identifier that epan's functions need.
    pub(crate) fn field(self) -> *mut sys::expert_field {
        // SAFETY: registered items are never freed, and epan only writes to them during registration.
        unsafe { (*self.0).ids }
    }

    /// The filter field of the expert item.
    pub(crate) fn hf(self) -> HeaderField {
        // SAFETY: as above. epan has registered this field.
        HeaderField(unsafe { &raw const (*self.0).eiinfo.hf_info.hfinfo })
    }

    /// The severity (`PI_CHAT` to `PI_ERROR`). Users can change it.
    pub(crate) fn severity(self) -> c_int {
        // SAFETY: as above. Preferences only change between dissections.
        unsafe { (*self.0).eiinfo.severity }
    }
}

/// Points to where epan stores whether a field is referenced, or to a constant. The memory is never freed.
pub(super) type ReferenceFlag = *const sys::hf_ref_type;

/// Everything that the plugin has registered.
pub(crate) struct Registry {
    /// The fields of the schema, in the order of [`schema::FILTERS`].
    pub(super) filters: &'static [sys::hf_register_info],
    /// The subtrees of those fields, in the same order.
    pub(super) subtrees: &'static [c_int],
    /// The fields that need decoded records.
    pub(super) record_fields: Vec<HeaderField>,
    /// The reference flag of each field in [`schema::FIELDS`]. Fields that can contain another message always count as
    /// referenced.
    pub(super) field_flags: Vec<ReferenceFlag>,
    /// The reference flags of the fields that can occur anywhere, such as `kraft.null`.
    pub(super) ubiquitous_flags: Vec<ReferenceFlag>,
    /// The expert items by their names.
    pub(super) experts: HashMap<&'static str, ExpertItem>,
    /// The subtree of the protocol.
    pub(crate) ett: c_int,

    /// Marks a null value.
    pub(crate) null: HeaderField,
    /// Replaces the value of a secret.
    pub(crate) secret: HeaderField,
    /// Kafka's text form of a UUID.
    pub(crate) uuid: HeaderField,
    /// The frame of the response.
    pub(crate) response_in: HeaderField,
    /// The frame of the request.
    pub(crate) response_to: HeaderField,
    /// The time from request to response.
    pub(crate) time: HeaderField,
    /// The time from request to response in milliseconds, for columns.
    pub(crate) time_ms: HeaderField,
    /// The time that the request waited behind earlier ones on its connection.
    pub(crate) queue_time: HeaderField,
    /// The time that the server took to process the request.
    pub(crate) service_time: HeaderField,
    /// An error code, in whatever field it is.
    pub(crate) error: HeaderField,
    /// How far a consumer or follower is behind in a partition.
    pub(crate) lag: HeaderField,
    /// A topic name, in whatever field it is.
    pub(crate) topic_name: HeaderField,
    /// A partition index, in whatever field it is.
    pub(crate) partition_id: HeaderField,
    /// A group id, in whatever field it is.
    pub(crate) group_id: HeaderField,
    /// The client id.
    pub(crate) client_id: HeaderField,
    /// The frame of the previous attempt to register.
    pub(crate) retry_of: HeaderField,
    /// The frame of the last accepted registration with the same broker id.
    pub(crate) previous_registration: HeaderField,
    /// The frame that proves a finding.
    pub(crate) evidence: HeaderField,
    /// How often a finding occurred.
    pub(crate) occurrences: HeaderField,
    /// The last frame in which a finding occurred.
    pub(crate) last_occurrence: HeaderField,
}

impl Registry {
    /// The registered field for a field of the schema; `None` for a message itself.
    #[inline]
    pub(crate) fn hf(&self, field: &FieldSpec) -> Option<HeaderField> {
        let registered = self.filters.get(usize::from(field.filter?))?;
        Some(HeaderField::new(registered))
    }

    /// The registered field for a field id; `None` for a message itself.
    #[inline]
    pub(crate) fn hf_by_id(&self, id: FieldId) -> Option<HeaderField> {
        self.hf(schema::field(id)?)
    }

    /// The subtree (`ett`) below a field.
    #[inline]
    pub(crate) fn subtree(&self, field: &FieldSpec) -> c_int {
        let subtree = field.filter.and_then(|index| self.subtrees.get(usize::from(index)));
        subtree.copied().unwrap_or(self.ett)
    }

    /// Whether a filter, column or output option needs this field, or a field that can occur inside it.
    pub(crate) fn is_subtree_referenced(&self, id: FieldId, field: &FieldSpec) -> bool {
        is_any_referenced(self.field_flags.get(subtree_range(id, field)).unwrap_or_default())
    }

    /// Whether a filter, column or output option needs this field itself.
    #[inline]
    pub(crate) fn is_value_referenced(&self, id: FieldId) -> bool {
        let index = field_index(id);
        is_any_referenced(self.field_flags.get(index..=index).unwrap_or_default())
    }

    /// Whether a filter, column or output option needs a field that can occur anywhere, such as `kraft.null`.
    pub(crate) fn is_ubiquitous_field_referenced(&self) -> bool {
        is_any_referenced(&self.ubiquitous_flags)
    }

    /// Whether a filter, column or output option needs a field that can occur in records.
    pub(crate) fn is_record_field_referenced(&self) -> bool {
        self.record_fields.iter().any(|hf| hf.is_referenced()) || self.is_ubiquitous_field_referenced()
    }

    /// The registered expert item of a rule or fault; `None` if it was not registered.
    pub(crate) fn expert(&self, info: &ExpertInfo) -> Option<ExpertItem> {
        self.experts.get(info.name).copied()
    }
}

/// The indexes in [`schema::FIELDS`] of a field and of all fields that can occur inside it.
pub(super) fn subtree_range(id: FieldId, field: &FieldSpec) -> Range<usize> {
    let first = field_index(id);
    first..first + usize::from(field.span)
}

/// Whether epan has set one of these flags. Nearly always, none is set, so it is faster to read all than to stop early.
#[inline]
fn is_any_referenced(flags: &[ReferenceFlag]) -> bool {
    const { assert!(sys::HF_REF_TYPE_NONE == 0) };
    let mut combined = sys::HF_REF_TYPE_NONE;
    for flag in flags {
        // SAFETY: registered fields and the constants are never freed.
        combined |= unsafe { **flag };
    }
    combined != sys::HF_REF_TYPE_NONE
}

struct RegistryCell(OnceLock<Registry>);

// SAFETY: epan registers and dissects in a single thread.
unsafe impl Sync for RegistryCell {}

static REGISTRY: RegistryCell = RegistryCell(OnceLock::new());

/// Everything that the plugin has registered; `None` before registration.
pub(crate) fn registry() -> Option<&'static Registry> {
    REGISTRY.0.get()
}

/// Stores the result of registration. Only the first call has an effect.
pub(super) fn set_registry(registry: Registry) {
    REGISTRY.0.get_or_init(|| registry);
}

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
const EXTRA_FIELDS: [ExtraField; 16] = [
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
        description: "An error code other than 0, in whatever field the message has it",
    },
    ExtraField {
        title: "Lag",
        filter: generated::LAG,
        kind: ExtraFieldType::Plain(FilterType::Int64),
        description: "Consumer or replica lag: the high watermark minus the fetch offset",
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
pub(super) unsafe fn register_fields(protocol: c_int) -> &'static [sys::hf_register_info] {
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
    for extra in &EXTRA_FIELDS {
        fields.push(extra_field_info(extra, &mut value_strings));
    }

    let fields = fields.leak();
    let ids = vec![-1; fields.len()].leak();
    for (field, id) in fields.iter_mut().zip(ids) {
        field.p_id = id;
    }
    // SAFETY: as the caller promises. The array and everything in it are leaked.
    unsafe { sys::proto_register_field_array(protocol, fields.as_mut_ptr(), fields.len() as c_int) };
    fields
}

/// Registers a subtree for each of [`FILTERS`], and a last one for the protocol. Returns their ids.
///
/// # Safety
/// Call this only during epan's registration.
pub(super) unsafe fn register_subtrees() -> &'static [c_int] {
    let subtrees = vec![-1; FILTERS.len() + 1].leak();
    let pointers: Vec<*mut c_int> = subtrees.iter_mut().map(ptr::from_mut).collect();
    // SAFETY: as the caller promises. The ids are leaked. The list of pointers to them is not, and epan does not keep
    // it.
    unsafe { sys::proto_register_subtree_array(pointers.as_ptr(), pointers.len() as c_int) };
    subtrees
}

/// Builds the registry from the results of [`register_fields`], [`register_subtrees`] and the registration of expert
/// items.
pub(super) fn build_registry(
    fields: &'static [sys::hf_register_info],
    subtrees: &'static [c_int],
    experts: HashMap<&'static str, ExpertItem>,
) -> Registry {
    let extra = |filter| HeaderField::new(&fields[extra_field_index(filter)]);
    let from_schema = |filter: Option<&str>| {
        let index = FILTER_NAMES.iter().position(|name| Some(*name) == filter);
        HeaderField::new(&fields[index.expect("a filter of the schema")])
    };
    let field_flags = field_flags(fields);

    Registry {
        filters: &fields[..FILTERS.len()],
        subtrees: &subtrees[..FILTERS.len()],
        record_fields: record_filters().map(|index| HeaderField::new(&fields[index])).collect(),
        ubiquitous_flags: ubiquitous_flags(fields, &field_flags),
        field_flags,
        experts,
        ett: subtrees[FILTERS.len()],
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
        client_id: from_schema(FIELDS[field_index(header::CLIENT_ID)].filter_name()),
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

    // The key of a record can be a control record, and the value a metadata record.
    for id in [RECORD_KEY, RECORD_VALUE] {
        flags[field_index(id)] = &raw const ALWAYS_REFERENCED;
    }
    flags
}

/// The reference flags of the fields that can occur anywhere in a message, without duplicates.
fn ubiquitous_flags(fields: &'static [sys::hf_register_info], field_flags: &[ReferenceFlag]) -> Vec<ReferenceFlag> {
    let extra_filters = [
        generated::NULL,
        generated::SECRET,
        generated::UUID,
        generated::EVIDENCE,
        generated::OCCURRENCES,
        generated::LAST_OCCURRENCE,
        generated::LAG,
    ];
    let mut flags = BTreeSet::new();
    for filter in extra_filters {
        flags.insert(&raw const fields[extra_field_index(filter)].hfinfo.ref_type);
    }
    for id in [GENERATED.field_id(0), TAGS.field_id(0), header::UNDECODED] {
        flags.extend(&field_flags[subtree_range(id, FIELDS[field_index(id)])]);
    }
    flags.into_iter().collect()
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

/// The indexes of the filters that need decoded records. These are the filters inside records, and those for the bytes
/// of a whole `records` field, because only decoding tells whether these are secret.
fn record_filters() -> impl Iterator<Item = usize> {
    let inside_records = MESSAGES
        .iter()
        .filter(|message| header::is_record_structure(message.id) || METADATA_RECORDS.contains(&Some(message)))
        .flat_map(|message| message.fields());
    let whole_fields = FIELDS.iter().filter(|field| matches!(field.kind, FieldType::Records));
    inside_records
        .chain(whole_fields)
        .filter_map(|field| field.filter.map(usize::from))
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

/// Registers all expert items, and returns them by their names.
///
/// # Safety
/// Call this only during epan's registration.
pub(super) unsafe fn register_experts(protocol: c_int) -> HashMap<&'static str, ExpertItem> {
    let mut infos: Vec<&'static ExpertInfo> = FAULT_EXPERT_INFOS.iter().collect();
    infos.push(&INTERNAL_ERROR);
    for rule in rules::rules() {
        // Some messages share rules.
        if infos.iter().all(|info| info.name != rule.info.name) {
            infos.push(&rule.info);
        }
    }

    let items: Vec<sys::ei_register_info> = infos.iter().map(|info| expert_register_info(info)).collect();
    let first = items.leak().as_mut_ptr();
    // SAFETY: as the caller promises. The array and everything in it are leaked, and the indexes are valid.
    unsafe {
        let module = sys::expert_register_protocol(protocol);
        sys::expert_register_field_array(module, first, infos.len() as c_int);
        infos
            .iter()
            .enumerate()
            .map(|(index, info)| (info.name, ExpertItem::new(first.add(index))))
            .collect()
    }
}

/// The registration data of an expert item. Its texts are leaked.
fn expert_register_info(info: &ExpertInfo) -> sys::ei_register_info {
    let group = match info.group {
        ExpertGroup::Malformed => sys::PI_MALFORMED,
        ExpertGroup::Protocol => sys::PI_PROTOCOL,
        ExpertGroup::Undecoded => sys::PI_UNDECODED,
        ExpertGroup::Request => sys::PI_REQUEST_CODE,
        ExpertGroup::Response => sys::PI_RESPONSE_CODE,
        ExpertGroup::Sequence => sys::PI_SEQUENCE,
    };
    let severity = match info.severity {
        Severity::Chat => sys::PI_CHAT,
        Severity::Note => sys::PI_NOTE,
        Severity::Warn => sys::PI_WARN,
        Severity::Error => sys::PI_ERROR,
    };
    sys::ei_register_info {
        ids: Box::leak(Box::new(sys::expert_field { ei: -1, hf: -1 })),
        eiinfo: sys::expert_field_info {
            name: leak_c_string(&[generated::EXPERT, info.name].concat()),
            group: group as c_int,
            severity: severity as c_int,
            summary: leak_c_string(info.summary),
            // The other values belong to epan (EXPFILL in expert.h).
            id: 0,
            protocol: ptr::null(),
            orig_severity: 0,
            hf_info: sys::hf_register_info {
                p_id: ptr::null_mut(),
                hfinfo: sys::header_field_info {
                    name: ptr::null(),
                    abbrev: ptr::null(),
                    type_: sys::FT_NONE,
                    display: sys::BASE_NONE as c_int,
                    strings: ptr::null(),
                    bitmask: 0,
                    blurb: ptr::null(),
                    id: 0,
                    parent: 0,
                    ref_type: sys::HF_REF_TYPE_NONE,
                    same_name_prev_id: 0,
                    same_name_next: ptr::null_mut(),
                },
            },
        },
    }
}
