//! Registers the plugin with epan: the protocol, and all fields, subtrees and expert items.

use std::collections::BTreeSet;
use std::env;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::ops::Range;
use std::ptr;
use std::sync::{LazyLock, OnceLock};

use foldhash::HashMap;

use super::builtin::find_fields;
use super::sys;
use crate::bytes::expert::{ExpertGroup, ExpertInfo, Severity};
use crate::bytes::fault;
use crate::bytes::tape::FieldId;
use crate::decode::records::{RECORD_KEY, RECORD_VALUE};
use crate::rules;
use crate::schema::messages::{GENERATED, TAGS};
use crate::schema::subject::FieldSubject;
use crate::schema::values::ValueNames;
use crate::schema::{
    FIELDS, FILTER_NAMES, FILTERS, FieldContent, FieldSpec, FieldType, FilterType, MESSAGES, METADATA_RECORDS,
    field_index, generated, header,
};

/// The version of the plugin in Wireshark's list of plugins.
#[unsafe(no_mangle)]
#[allow(non_upper_case_globals)]
static plugin_version: [u8; env!("CARGO_PKG_VERSION").len() + 1] = c_array(concat!(env!("CARGO_PKG_VERSION"), "\0"));

/// The Wireshark version that this plugin was built for. Other minor versions refuse to load it.
#[unsafe(no_mangle)]
#[allow(non_upper_case_globals)]
static plugin_want_major: c_int = sys::WIRESHARK_VERSION_MAJOR as c_int;

/// See [`plugin_want_major`].
#[unsafe(no_mangle)]
#[allow(non_upper_case_globals)]
static plugin_want_minor: c_int = sys::WIRESHARK_VERSION_MINOR as c_int;

const fn c_array<const N: usize>(text: &str) -> [u8; N] {
    *text.as_bytes().first_chunk().expect("the text has N bytes")
}

/// Wireshark calls this after loading the plugin.
#[unsafe(no_mangle)]
extern "C" fn plugin_register() {
    // SAFETY: Wireshark has initialised epan's registration before it loads plugins.
    unsafe { sys::kraft_register_plugin() };
}

/// The type of the plugin (`WS_PLUGIN_DESC_DISSECTOR`). Wireshark 4.4 and later read it.
#[unsafe(no_mangle)]
extern "C" fn plugin_describe() -> u32 {
    1
}

/// A registered field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct HeaderField(*const sys::header_field_info);

impl HeaderField {
    /// epan's id of the field.
    #[inline]
    pub(crate) fn id(self) -> c_int {
        // SAFETY: registered fields are never freed, and epan has set the id.
        unsafe { (*self.0).id }
    }

    /// Whether a filter, column or output option needs this field. If so, its item is needed even if nobody views the whole
    /// tree. Corresponds to `proto_field_is_referenced` in epan's proto.h.
    #[inline]
    pub(crate) fn is_referenced(self) -> bool {
        // SAFETY: as above. epan updates the value before it dissects a packet.
        unsafe { (*self.0).ref_type != sys::HF_REF_TYPE_NONE }
    }

    /// Whether tshark prints this field, but does not mark it as needed. It then makes the whole tree visible.
    #[inline]
    pub(crate) fn is_printed(self) -> bool {
        !MARKS_WHAT_IT_PRINTS && PRINTED.contains(&self.id())
    }

    /// Whether one of these two is the case.
    #[inline]
    pub(crate) fn is_requested(self) -> bool {
        self.is_referenced() || self.is_printed()
    }

    /// A field of another dissector, if it has this type.
    ///
    /// # Safety
    /// Call this only when that dissector has registered its fields.
    pub(crate) unsafe fn by_name(name: &CStr, kind: sys::ftenum) -> Option<HeaderField> {
        // SAFETY: as the caller promises. Registered fields are never freed.
        let info = unsafe { sys::proto_registrar_get_byname(name.as_ptr()).cast_const().as_ref() }?;
        (info.type_ == kind).then_some(HeaderField(info))
    }
}

/// Up to version 4.0, tshark does not mark the fields that it prints with `-T fields -e`.
const MARKS_WHAT_IT_PRINTS: bool = sys::WIRESHARK_VERSION_MAJOR * 100 + sys::WIRESHARK_VERSION_MINOR >= 404;

/// The ids of these fields, from tshark's arguments: `-e kraft.topic.name`.
static PRINTED: LazyLock<Vec<c_int>> = LazyLock::new(|| {
    let names = env::args_os().filter_map(|argument| {
        let argument = argument.into_string().ok()?;
        let start = argument.find("kraft.").or_else(|| argument.find("kafka."))?;
        CString::new(&argument[start..]).ok()
    });
    // SAFETY: all dissectors are registered before a packet is dissected. Registered fields are never freed.
    names
        .filter_map(|name| unsafe { Some(sys::proto_registrar_get_byname(name.as_ptr()).as_ref()?.id) })
        .collect()
});

/// Everything that was registered.
pub(crate) struct Registry {
    /// The fields, in the order of [`FILTERS`].
    filters: &'static [sys::hf_register_info],
    /// Those of them that need decoded records.
    of_records: Vec<HeaderField>,
    /// For each field in [`FIELDS`], where epan stores whether its filter is needed. Fields that can contain another message
    /// always count as needed.
    asked: Vec<*const sys::hf_ref_type>,
    /// The same for fields that can occur anywhere, such as `kraft.null`.
    anywhere: Vec<*const sys::hf_ref_type>,
    /// The subtrees of the fields, in the same order.
    subtrees: &'static [c_int],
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
    /// Time from request to response.
    pub(crate) time: HeaderField,
    /// The same in milliseconds, for columns.
    pub(crate) time_ms: HeaderField,
    /// `kraft.queue_time`.
    pub(crate) queue_time: HeaderField,
    /// `kraft.service_time`.
    pub(crate) service_time: HeaderField,
    /// An error code, in whatever field it is.
    pub(crate) error: HeaderField,
    /// How far a reader is behind in a partition.
    pub(crate) lag: HeaderField,
    /// The name of a topic, a partition and a group. In many messages, other fields contain them.
    pub(crate) topic_name: HeaderField,
    /// See `topic_name`.
    pub(crate) partition_id: HeaderField,
    /// See `topic_name`.
    pub(crate) group_id: HeaderField,
    /// The client id.
    pub(crate) client_id: HeaderField,
    /// The previous attempt to register.
    pub(crate) retry_of: HeaderField,
    /// The last accepted registration with the same broker id.
    pub(crate) previous_registration: HeaderField,
    /// The frame that proves a finding.
    pub(crate) evidence: HeaderField,
    /// How often the same was found.
    pub(crate) occurrences: HeaderField,
    /// The last frame in which the same was found.
    pub(crate) last_occurrence: HeaderField,
    /// The subtree of the protocol.
    pub(crate) ett: c_int,
    /// The expert items by the names of their rules.
    experts: HashMap<&'static str, ExpertItem>,
}

/// A registered expert item. epan and the user's preferences may change its settings.
#[derive(Clone, Copy)]
pub(crate) struct ExpertItem(*mut sys::ei_register_info);

impl ExpertItem {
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

/// The indexes in [`FIELDS`] of a field and of all fields that can occur inside it.
fn inside(id: FieldId, field: &FieldSpec) -> Range<usize> {
    field_index(id)..field_index(id) + usize::from(field.span)
}

/// Whether epan has marked one of these places. Nearly always, none is. So it is faster to read all than to stop early.
#[inline]
fn are_asked_for(places: &[*const sys::hf_ref_type]) -> bool {
    // SAFETY: registered fields and the constants are never freed.
    let marks = places.iter().fold(0, |marks, place| marks | unsafe { **place });
    marks != sys::HF_REF_TYPE_NONE
}

const _: () = assert!(sys::HF_REF_TYPE_NONE == 0);

struct RegistryCell(OnceLock<Registry>);

// SAFETY: epan registers and dissects in a single thread.
unsafe impl Sync for RegistryCell {}

static REGISTRY: RegistryCell = RegistryCell(OnceLock::new());

/// All registered items; `None` before registration.
pub(crate) fn registry() -> Option<&'static Registry> {
    REGISTRY.0.get()
}

impl Registry {
    /// The registered field; `None` for a message itself.
    #[inline]
    pub(crate) fn hf(&self, field: &FieldSpec) -> Option<HeaderField> {
        Some(HeaderField(
            &raw const self.filters.get(usize::from(field.filter?))?.hfinfo,
        ))
    }

    /// The subtree below a field.
    #[inline]
    pub(crate) fn subtree(&self, field: &FieldSpec) -> c_int {
        field
            .filter
            .and_then(|place| self.subtrees.get(usize::from(place)))
            .copied()
            .unwrap_or(self.ett)
    }

    /// Whether a filter, column or output option needs this field, or a field that can occur inside it.
    pub(crate) fn is_subtree_referenced(&self, id: FieldId, field: &FieldSpec) -> bool {
        are_asked_for(self.asked.get(inside(id, field)).unwrap_or_default())
    }

    /// The same for a value, which has nothing inside it.
    #[inline]
    pub(crate) fn is_value_referenced(&self, id: FieldId) -> bool {
        are_asked_for(self.asked.get(field_index(id)..=field_index(id)).unwrap_or_default())
    }

    /// The same for fields that can occur anywhere, such as `kraft.null`.
    pub(crate) fn is_ubiquitous_field_referenced(&self) -> bool {
        are_asked_for(&self.anywhere)
    }

    /// Whether a filter, column or output option needs a field that can occur in records.
    pub(crate) fn is_record_field_referenced(&self) -> bool {
        self.of_records.iter().any(|hf| hf.is_referenced()) || self.is_ubiquitous_field_referenced()
    }

    /// The expert item of a rule.
    pub(crate) fn expert(&self, rule: &ExpertInfo) -> Option<ExpertItem> {
        self.experts.get(rule.name).copied()
    }
}

/// Registers the protocol. This is the first of two calls from Wireshark.
#[unsafe(no_mangle)]
extern "C" fn kraft_register_protocol() {
    // SAFETY: epan calls this during registration, and everything that is passed to it is never freed.
    unsafe {
        let protocol =
            sys::proto_register_protocol(c"Apache Kafka (KRaft)".as_ptr(), c"KRaft".as_ptr(), c"kraft".as_ptr());
        sys::proto_kraft = protocol;
        let registered = FieldList::default().register(protocol);
        REGISTRY.0.get_or_init(|| registered);
        sys::kraft_register_gate();
        sys::kraft_register_topics();
        sys::kraft_register_preferences(sys::prefs_register_protocol(protocol, None));
        sys::kraft_register_tap();
        sys::kraft_register_window();
    }
    super::tables::register();
}

/// Registers when the protocol is used. This is the second call from Wireshark.
#[unsafe(no_mangle)]
extern "C" fn kraft_register_handoff() {
    // SAFETY: epan calls this during registration, after the protocol is registered.
    unsafe {
        sys::kraft_register_dissectors();
        sys::kraft_register_statistics();
        find_fields();
    }
}

/// Collects the fields to register. epan keeps pointers to them, so they are leaked on purpose.
#[derive(Default)]
struct FieldList {
    fields: Vec<sys::hf_register_info>,
}

impl FieldList {
    /// # Safety
    /// Call this only during epan's registration.
    unsafe fn register(mut self, protocol: c_int) -> Registry {
        self.filters();
        let null = self.field("Null", generated::NULL, sys::FT_NONE, "A value that is null");
        let secret = self.field(
            "Secret",
            generated::SECRET,
            sys::FT_NONE,
            "A value that is never shown, such as a password",
        );
        let uuid = self.field(
            "UUID",
            generated::UUID,
            sys::FT_STRING,
            "The UUID as Kafka writes it in logs and meta.properties (URL-safe base64)",
        );
        let response_in = self.frame_number(
            "Response in",
            generated::RESPONSE_IN,
            sys::FT_FRAMENUM_RESPONSE,
            "Frame of the response",
        );
        let response_to = self.frame_number(
            "Response to",
            generated::RESPONSE_TO,
            sys::FT_FRAMENUM_REQUEST,
            "Frame of the request",
        );
        let retry_of = self.frame_number(
            "Retry of",
            generated::RETRY_OF,
            sys::FT_FRAMENUM_NONE,
            "Frame of the previous attempt to register",
        );
        let previous_registration = self.frame_number(
            "Previous registration",
            generated::PREVIOUS_REGISTRATION,
            sys::FT_FRAMENUM_NONE,
            "Frame of the last accepted registration with the same broker id",
        );
        let evidence = self.frame_number(
            "Evidence",
            generated::EVIDENCE,
            sys::FT_FRAMENUM_NONE,
            "Frame that proves the finding",
        );
        let occurrences = self.add(
            "Occurrences",
            generated::OCCURRENCES,
            sys::FT_UINT32,
            sys::BASE_DEC,
            ptr::null(),
            "How often the cause of the finding occurred, if it is reported only once",
        );
        let last_occurrence = self.frame_number(
            "Last occurrence",
            generated::LAST_OCCURRENCE,
            sys::FT_FRAMENUM_NONE,
            "Last frame in which the cause of the finding occurred",
        );
        let time = self.field(
            "Time",
            generated::TIME,
            sys::FT_RELATIVE_TIME,
            "Time between the request and its response",
        );
        let queue_time = self.field(
            "Queue time",
            generated::QUEUE_TIME,
            sys::FT_RELATIVE_TIME,
            "Time that the request waited behind earlier requests on its connection",
        );
        let service_time = self.field(
            "Service time",
            generated::SERVICE_TIME,
            sys::FT_RELATIVE_TIME,
            "Time that the server took to process the request, excluding queue time and network latency",
        );
        let time_ms = self.add(
            "Time (ms)",
            generated::TIME_MS,
            sys::FT_INT32,
            sys::BASE_DEC,
            ptr::null(),
            "Time between the request and its response, in milliseconds, for columns",
        );
        let codes = self.fields[FILTERS
            .iter()
            .position(|filter| filter.names == ValueNames::ErrorCodes)
            .unwrap_or(0)];
        let error = self.add(
            "Error",
            generated::ERROR,
            sys::FT_INT16,
            sys::BASE_DEC,
            codes.hfinfo.strings,
            "An error code other than 0, in whatever field the message has it",
        );
        let lag = self.add(
            "Lag",
            generated::LAG,
            sys::FT_INT64,
            sys::BASE_DEC,
            ptr::null(),
            "Consumer or replica lag: the high watermark minus the fetch offset",
        );
        let fields = self.fields.leak();
        let ids = vec![-1; fields.len()].leak();
        fields.iter_mut().zip(ids).for_each(|(field, id)| field.p_id = id);
        let subtrees = vec![-1; FILTERS.len() + 1].leak();
        let places: Vec<*mut c_int> = subtrees.iter_mut().map(ptr::from_mut).collect();
        // SAFETY: the arrays and everything in them are leaked. Only the list of pointers to ids is not, and epan does not keep
        // it.
        unsafe {
            sys::proto_register_field_array(protocol, fields.as_mut_ptr(), fields.len() as c_int);
            sys::proto_register_subtree_array(places.as_ptr(), places.len() as c_int);
        }
        // SAFETY: as the caller promises.
        let experts = unsafe { register_experts(protocol) };
        let hf = |place: usize| HeaderField(&raw const fields[place].hfinfo);
        let of_schema = |name| {
            hf(FILTER_NAMES
                .iter()
                .position(|known| Some(*known) == name)
                .expect("a filter of the schema"))
        };
        let asked = |field: &&FieldSpec| match field.filter {
            _ if holds_message(field) => &raw const ALWAYS,
            Some(place) => &raw const fields[usize::from(place)].hfinfo.ref_type,
            None => &raw const NEVER,
        };
        let mut asked: Vec<_> = FIELDS.iter().map(asked).collect();
        // The key of a record can be a control record, and the value a metadata record.
        for id in [RECORD_KEY, RECORD_VALUE] {
            asked[field_index(id)] = &raw const ALWAYS;
        }
        let generated = [null, secret, uuid, evidence, occurrences, last_occurrence, lag]
            .map(|place| &raw const fields[place].hfinfo.ref_type);
        let anywhere = [GENERATED.field_id(0), TAGS.field_id(0), header::UNDECODED].into_iter();
        let anywhere = anywhere.flat_map(|id| &asked[inside(id, FIELDS[field_index(id)])]);
        let anywhere: BTreeSet<_> = generated.into_iter().chain(anywhere.copied()).collect();
        Registry {
            anywhere: anywhere.into_iter().collect(),
            asked,
            filters: &fields[..FILTERS.len()],
            of_records: of_records().map(hf).collect(),
            subtrees: &subtrees[..FILTERS.len()],
            null: hf(null),
            secret: hf(secret),
            uuid: hf(uuid),
            response_in: hf(response_in),
            response_to: hf(response_to),
            time: hf(time),
            time_ms: hf(time_ms),
            queue_time: hf(queue_time),
            service_time: hf(service_time),
            error: hf(error),
            lag: hf(lag),
            topic_name: of_schema(FieldSubject::Topic.filter_name()),
            partition_id: of_schema(FieldSubject::Partition.filter_name()),
            group_id: of_schema(FieldSubject::Group.filter_name()),
            client_id: of_schema(FIELDS[field_index(header::CLIENT_ID)].filter_name()),
            retry_of: hf(retry_of),
            previous_registration: hf(previous_registration),
            evidence: hf(evidence),
            occurrences: hf(occurrences),
            last_occurrence: hf(last_occurrence),
            ett: subtrees[FILTERS.len()],
            experts,
        }
    }

    /// Adds all filters of the schema. They come first, so that their indexes are the same as in [`FILTERS`].
    fn filters(&mut self) {
        let mut tables: Vec<(ValueNames, *const c_void)> = vec![(ValueNames::None, ptr::null())];
        for filter in &FILTERS {
            // epan would show all values without a name as unknown. For such fields, the plugin writes the names itself.
            let names = if matches!(filter.names, ValueNames::Special(_)) {
                ValueNames::None
            } else {
                filter.names
            };
            let known = tables
                .iter()
                .find(|(known, _)| *known == names)
                .map(|(_, strings)| *strings);
            let strings = known.unwrap_or_else(|| {
                let made = value_strings(names);
                tables.push((names, made));
                made
            });
            let (kind, display) = field_type(filter.filter_type);
            let [name, abbrev, blurb] = [filter.title, filter.name, filter.description].map(CStr::as_ptr);
            self.fields.push(info(name, abbrev, blurb, kind, display, strings));
        }
    }

    fn field(&mut self, name: &str, filter: &str, kind: sys::ftenum, about: &str) -> usize {
        self.add(name, filter, kind, sys::BASE_NONE, ptr::null(), about)
    }

    fn frame_number(&mut self, name: &str, filter: &str, kind: sys::ft_framenum_type_t, about: &str) -> usize {
        // Like FRAMENUM_TYPE() in epan's proto.h: the number is passed as a pointer.
        let kind = ptr::without_provenance(kind as usize);
        self.add(name, filter, sys::FT_FRAMENUM, sys::BASE_NONE, kind, about)
    }

    fn add(
        &mut self,
        name: &str,
        filter: &str,
        kind: sys::ftenum,
        display: sys::field_display_e,
        strings: *const c_void,
        about: &str,
    ) -> usize {
        self.fields.push(info(
            c_text(name),
            c_text(filter),
            c_text(about),
            kind,
            display,
            strings,
        ));
        self.fields.len() - 1
    }
}

/// epan's value for a field that is needed, and for one that is not.
static ALWAYS: sys::hf_ref_type = sys::HF_REF_TYPE_DIRECT;
/// See [`ALWAYS`].
static NEVER: sys::hf_ref_type = sys::HF_REF_TYPE_NONE;

/// Whether a field can contain another message.
fn holds_message(field: &FieldSpec) -> bool {
    let is_plain = matches!(
        field.content,
        FieldContent::Nothing | FieldContent::ProtocolType | FieldContent::TopicName | FieldContent::TopicId
    );
    !is_plain || matches!(field.kind, FieldType::Records)
}

/// The indexes of the filters that occur in records, and of those for all their bytes: only decoding tells whether these are secret.
fn of_records() -> impl Iterator<Item = usize> {
    let structures = MESSAGES
        .iter()
        .filter(|message| header::is_record_structure(message.id) || METADATA_RECORDS.contains(&Some(message)));
    let bytes = FIELDS.iter().filter(|field| matches!(field.kind, FieldType::Records));
    structures
        .flat_map(|message| message.fields())
        .chain(bytes)
        .filter_map(|field| field.filter.map(usize::from))
}

/// The registration data of a field. The texts must never be freed.
fn info(
    name: *const c_char,
    abbrev: *const c_char,
    blurb: *const c_char,
    kind: sys::ftenum,
    display: sys::field_display_e,
    strings: *const c_void,
) -> sys::hf_register_info {
    sys::hf_register_info {
        // Set in `Registration::register`.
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

fn c_text(text: &str) -> *const c_char {
    c_string(text).into_raw()
}

fn c_string(text: &str) -> CString {
    CString::new(text).unwrap_or_default()
}

fn field_type(class: FilterType) -> (sys::ftenum, sys::field_display_e) {
    match class {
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

/// The names of values in epan's format: an array that ends with an empty entry. Null if there are no names.
fn value_strings(names: ValueNames) -> *const c_void {
    let names: Vec<(i64, &str)> = names.all().collect();
    if names.is_empty() {
        return ptr::null();
    }
    // All names share one allocation, because there are hundreds.
    let mut text = Vec::with_capacity(names.iter().map(|(_, name)| name.len() + 1).sum());
    names.iter().for_each(|(_, name)| text.extend(name.bytes().chain([0])));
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

/// For a panic in this plugin.
pub(crate) static INTERNAL_ERROR: ExpertInfo = ExpertInfo::new(
    "internal_error",
    Severity::Error,
    ExpertGroup::Undecoded,
    "A bug in this dissector: please report it with the capture",
);

/// Registers all expert items, and returns them by the names of their rules.
///
/// # Safety
/// Call this only during epan's registration.
unsafe fn register_experts(protocol: c_int) -> HashMap<&'static str, ExpertItem> {
    let mut rules: Vec<&'static ExpertInfo> = fault::FAULT_EXPERT_INFOS.iter().chain([&INTERNAL_ERROR]).collect();
    for rule in rules::rules().map(|rule| &rule.info) {
        // Some messages share rules.
        if rules.iter().all(|known| known.name != rule.name) {
            rules.push(rule);
        }
    }
    let infos = rules.iter().copied().map(expert_info).collect::<Vec<_>>().leak();
    let first = infos.as_mut_ptr();
    let count = infos.len();
    // SAFETY: the array and everything in it are leaked, and the indexes are valid.
    unsafe {
        sys::expert_register_field_array(sys::expert_register_protocol(protocol), first, count as c_int);
        rules
            .iter()
            .enumerate()
            .map(|(i, rule)| (rule.name, ExpertItem(first.add(i))))
            .collect()
    }
}

fn expert_info(rule: &'static ExpertInfo) -> sys::ei_register_info {
    let group = match rule.group {
        ExpertGroup::Malformed => sys::PI_MALFORMED,
        ExpertGroup::Protocol => sys::PI_PROTOCOL,
        ExpertGroup::Undecoded => sys::PI_UNDECODED,
        ExpertGroup::Request => sys::PI_REQUEST_CODE,
        ExpertGroup::Response => sys::PI_RESPONSE_CODE,
        ExpertGroup::Sequence => sys::PI_SEQUENCE,
    };
    let severity = match rule.severity {
        Severity::Chat => sys::PI_CHAT,
        Severity::Note => sys::PI_NOTE,
        Severity::Warn => sys::PI_WARN,
        Severity::Error => sys::PI_ERROR,
    };
    sys::ei_register_info {
        ids: Box::leak(Box::new(sys::expert_field { ei: -1, hf: -1 })),
        eiinfo: sys::expert_field_info {
            name: c_text(&[generated::EXPERT, rule.name].concat()),
            group: group as c_int,
            severity: severity as c_int,
            summary: c_text(rule.summary),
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
