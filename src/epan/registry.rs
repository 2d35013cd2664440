//! Handles to the fields, subtrees and expert items that the plugin has registered, and which of them are needed.

use std::ffi::{CStr, CString, c_int};
use std::ops::Range;
use std::sync::OnceLock;

use foldhash::HashMap;
use kraft_protocol::bytes::{ExpertGroup, ExpertInfo, FieldId, Severity};
use kraft_protocol::schema::{self, FieldSpec, field_index};

use super::sys;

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

    /// The type of the field, which determines the function that adds an item.
    pub(crate) fn kind(self) -> sys::ftenum {
        // SAFETY: registered fields are never freed.
        unsafe { (*self.0).type_ }
    }

    /// Looks up a field of any dissector. Returns `None` if none with this name is registered.
    pub(crate) fn by_name(name: &str) -> Option<HeaderField> {
        let name = CString::new(name).ok()?;
        // SAFETY: epan has created its table of names before it loads a plugin. Registered fields are never freed.
        let info = unsafe { sys::proto_registrar_get_byname(name.as_ptr()).as_ref() }?;
        Some(HeaderField(info))
    }
}

/// A registered expert item. epan and the user's preferences may change its settings.
#[derive(Clone, Copy)]
pub(crate) struct RegisteredExpert(*mut sys::ei_register_info);

impl RegisteredExpert {
    /// The handle of an expert item.
    ///
    /// # Safety
    /// The item must have been registered, and must never be freed.
    pub(super) unsafe fn new(registered: *mut sys::ei_register_info) -> RegisteredExpert {
        RegisteredExpert(registered)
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

/// An expert item that stands for one entry of the report. *Expert Information* groups by item, and labels each group with
/// the registered summary. epan keeps only the pointer to that text, so the plugin can rewrite it for each capture.
pub(crate) struct ExpertRow {
    pub(super) expert: RegisteredExpert,
    /// The leaked buffer that was registered as the summary.
    pub(super) summary: *mut [u8; ExpertRow::CAPACITY],
}

impl ExpertRow {
    /// The size of the summary with its NUL, in bytes.
    pub(super) const CAPACITY: usize = 240;

    /// Sets the summary, which must fit, and the severity that the user has chosen for all marks. Returns the item.
    pub(crate) fn relabel(&self, summary: &CStr, severity: c_int) -> RegisteredExpert {
        let bytes = summary.to_bytes_with_nul();
        // SAFETY: the buffer and the item are never freed, and epan and the GUI only read them on this thread.
        unsafe {
            let buffer = &mut *self.summary;
            buffer[..bytes.len()].copy_from_slice(bytes);
            (*self.expert.0).eiinfo.severity = severity;
        }
        self.expert
    }
}

/// Points to where epan stores whether a field is referenced, or to a constant. The memory is never freed.
pub(super) type ReferenceFlag = *const sys::hf_ref_type;

/// The fields and subtrees of keys and values that are Avro.
pub(crate) struct AvroItems {
    /// A whole key or value.
    pub(crate) datum: HeaderField,
    /// The subtree below `datum`.
    pub(crate) datum_subtree: c_int,
    /// A value at any depth.
    pub(crate) field: HeaderField,
    /// The subtree below a record, an array or a map.
    pub(crate) field_subtree: c_int,
    /// The fields of the notes about Avro.
    pub(super) notes: Vec<HeaderField>,
}

impl AvroItems {
    /// Whether a filter, column or output option needs one of these fields.
    pub(crate) fn is_referenced(&self) -> bool {
        self.datum.is_referenced() || self.field.is_referenced() || self.notes.iter().any(|hf| hf.is_referenced())
    }
}

/// Everything that the plugin has registered.
pub(crate) struct Registry {
    /// The fields of the schema, in the order of [`schema::FILTERS`].
    pub(super) filters: &'static [sys::hf_register_info],
    /// The subtrees of those fields, in the same order.
    pub(super) subtrees: &'static [c_int],
    /// The fields that need the decoded records of all topics, including the expert items of faults.
    pub(super) record_fields: Vec<HeaderField>,
    /// The fields that need all records of the metadata log. Many are in messages, too, such as the name of a topic.
    pub(super) metadata_fields: Vec<HeaderField>,
    /// The reference flag of each field in [`schema::FIELDS`]. Fields that can contain another message always count as
    /// referenced.
    pub(super) field_flags: Vec<ReferenceFlag>,
    /// The reference flags of the fields that can occur anywhere, such as `kraft.null`.
    pub(super) ubiquitous_flags: Vec<ReferenceFlag>,
    /// The expert items by their names.
    pub(super) experts: HashMap<&'static str, RegisteredExpert>,
    /// The rows of the first problems, and of the first warnings.
    pub(super) mark_rows: [Vec<ExpertRow>; 2],
    /// The subtree of the protocol.
    pub(crate) ett: c_int,
    /// The items of keys and values that are Avro.
    pub(crate) avro: AvroItems,
    /// The subtree below `problem` and `warning`.
    pub(crate) mark_subtree: c_int,

    /// The number of a problem for which the frame is evidence.
    pub(crate) problem: HeaderField,
    /// The number of a warning for which the frame is evidence.
    pub(crate) warning: HeaderField,
    /// A sentence of that problem or warning.
    pub(crate) diagnosis: HeaderField,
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
    /// A transactional id, in whatever field it is.
    pub(crate) transactional_id: HeaderField,
    pub(crate) client_id: HeaderField,
    /// Marks a message that does not count.
    pub(crate) copy: HeaderField,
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

    /// Whether a filter, column or output option needs a field that can occur in the records of any topic.
    pub(crate) fn is_record_field_referenced(&self) -> bool {
        self.record_fields.iter().any(|hf| hf.is_referenced())
    }

    /// Whether a filter, column or output option needs a field that can occur in the records of the metadata log.
    pub(crate) fn is_metadata_field_referenced(&self) -> bool {
        self.metadata_fields.iter().any(|hf| hf.is_referenced())
    }

    /// Whether a filter, column or output option needs a field that comes from the latency breakdown.
    pub(super) fn is_latency_referenced(&self) -> bool {
        self.queue_time.is_referenced() || self.service_time.is_referenced()
    }

    /// Whether a filter, column or output option needs an expert item, or a field that comes with a finding.
    pub(super) fn is_finding_referenced(&self) -> bool {
        let fields = [
            self.evidence,
            self.occurrences,
            self.last_occurrence,
            self.retry_of,
            self.previous_registration,
        ];
        let experts = self.experts.values().map(|expert| expert.hf());
        experts.chain(fields).any(HeaderField::is_referenced)
    }

    /// The registered expert item of a rule or fault; `None` if it was not registered.
    pub(crate) fn expert(&self, info: &ExpertInfo) -> Option<RegisteredExpert> {
        self.experts.get(info.name).copied()
    }
}

/// The indexes in [`schema::FIELDS`] of a field and of all fields that can occur inside it.
fn subtree_range(id: FieldId, field: &FieldSpec) -> Range<usize> {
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
