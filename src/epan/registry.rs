//! Handles to the fields, subtrees and expert items that the plugin has registered, and which of them are needed.

use std::ffi::{CString, c_int};
use std::ops::Range;
use std::sync::OnceLock;

use foldhash::HashMap;
use kraft_protocol::bytes::{ExpertGroup, ExpertInfo, FieldId, Severity};
use kraft_protocol::schema::{self, FieldSpec, FilterId, FilterValue, field_index, generated};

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

    /// Whether the value is a number, a link, a string or bytes, and the field has that type. A secret is empty bytes.
    pub(crate) fn accepts(self, value: FilterValue) -> bool {
        use sys::{FT_INT8, FT_INT16, FT_INT32, FT_INT64, FT_UINT16, FT_UINT32};
        let kinds: &[sys::ftenum] = match value {
            FilterValue::Int(_) => &[FT_INT8, FT_INT16, FT_INT32, FT_INT64, FT_UINT16, FT_UINT32],
            FilterValue::Frame(_) => &[sys::FT_FRAMENUM],
            FilterValue::Bool(_) => &[sys::FT_BOOLEAN],
            FilterValue::Uuid(_) => &[sys::FT_GUID],
            FilterValue::Text(_) => &[sys::FT_STRING],
            FilterValue::Bytes(_) | FilterValue::Hidden => &[sys::FT_BYTES],
            _ => &[],
        };
        kinds.contains(&self.kind())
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
    pub(crate) fn relabel(&self, summary: &str, severity: c_int) -> RegisteredExpert {
        let bytes = summary.as_bytes();
        // SAFETY: the buffer and the item are never freed, and epan and the GUI only read them on this thread.
        unsafe {
            let buffer = &mut *self.summary;
            buffer[bytes.len()] = 0;
            buffer[..bytes.len()].copy_from_slice(bytes);
            (*self.expert.0).eiinfo.severity = severity;
        }
        self.expert
    }
}

/// Points to where epan stores whether a field is referenced, or to a constant. The memory is never freed.
pub(super) type ReferenceFlag = *const sys::hf_ref_type;

/// Everything that the plugin has registered.
pub(crate) struct Registry {
    /// The fields of the schema, in the order of [`schema::FILTERS`].
    pub(super) filters: &'static [sys::hf_register_info],
    /// The subtrees of those fields, in the same order, then that of the protocol, and then the expanded ones.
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
    /// The fields that result from decoding Avro or Protobuf, including their notes.
    pub(super) datum_fields: Vec<HeaderField>,
}

impl Registry {
    /// The registered field of a filter.
    #[inline]
    pub(crate) fn hf(&self, filter: FilterId) -> HeaderField {
        HeaderField::new(&self.filters[filter.index()])
    }

    /// The subtree (`ett`) below the items of a filter, or else below the protocol.
    #[inline]
    pub(crate) fn subtree(&self, filter: Option<FilterId>) -> c_int {
        self.subtrees[filter.map_or(schema::FILTERS.len(), FilterId::index)]
    }

    /// A second subtree for each filter, which starts expanded. Wireshark remembers the state of each subtree, not of each item.
    pub(super) fn expanded_subtrees(&self) -> &[c_int] {
        &self.subtrees[schema::FILTERS.len() + 1..]
    }

    /// Whether a filter, column or output option names this field.
    #[inline]
    pub(crate) fn is_referenced(&self, filter: FilterId) -> bool {
        self.hf(filter).is_referenced()
    }

    /// Whether a filter, column or output option needs a field that results from decoding Avro or Protobuf.
    pub(crate) fn is_datum_referenced(&self) -> bool {
        self.datum_fields.iter().any(|hf| hf.is_referenced())
    }

    /// Whether a filter, column or output option needs this field, or a field that can occur inside it.
    pub(crate) fn is_subtree_referenced(&self, id: FieldId, field: &FieldSpec) -> bool {
        // SAFETY: the flags point to registered fields or constants, which are never freed.
        unsafe { is_any_referenced(self.field_flags.get(subtree_range(id, field)).unwrap_or_default()) }
    }

    /// Whether a filter, column or output option needs this field itself.
    #[inline]
    pub(crate) fn is_value_referenced(&self, id: FieldId) -> bool {
        let index = field_index(id);
        // SAFETY: the flags point to registered fields or constants, which are never freed.
        unsafe { is_any_referenced(self.field_flags.get(index..=index).unwrap_or_default()) }
    }

    /// Whether a filter, column or output option needs a field that can occur anywhere, such as `kraft.null`.
    pub(crate) fn is_ubiquitous_field_referenced(&self) -> bool {
        // SAFETY: the flags point to registered fields or constants, which are never freed.
        unsafe { is_any_referenced(&self.ubiquitous_flags) }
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
        self.is_referenced(generated::QUEUE_TIME) || self.is_referenced(generated::SERVICE_TIME)
    }

    /// Whether a filter, column or output option needs an expert item, or a field that comes with a finding.
    pub(super) fn is_finding_referenced(&self) -> bool {
        let fields = [
            generated::EVIDENCE,
            generated::REMEDY,
            generated::OCCURRENCES,
            generated::LAST_OCCURRENCE,
            generated::RETRY_OF,
            generated::PREVIOUS_REGISTRATION,
        ];
        let experts = self.experts.values().map(|expert| expert.hf());
        experts
            .chain(fields.map(|filter| self.hf(filter)))
            .any(HeaderField::is_referenced)
    }

    /// The registered expert item of a rule or fault; `None` if it was not registered.
    pub(crate) fn expert(&self, info: &ExpertInfo) -> Option<RegisteredExpert> {
        self.experts.get(info.name).copied()
    }
}

/// Replaces `worst` with the most severe of these expert items, if that is more severe.
pub(crate) fn keep_worst(infos: impl IntoIterator<Item = &'static ExpertInfo>, worst: &mut Option<RegisteredExpert>) {
    for info in infos {
        let expert = registry().and_then(|registry| registry.expert(info));
        if expert.map(RegisteredExpert::severity) > worst.map(RegisteredExpert::severity) {
            *worst = expert;
        }
    }
}

/// The indexes in [`schema::FIELDS`] of a field and of all fields that can occur inside it.
fn subtree_range(id: FieldId, field: &FieldSpec) -> Range<usize> {
    let first = field_index(id);
    first..first + usize::from(field.span)
}

/// Whether epan has set one of these flags. Nearly always, none is set, so it is faster to read all than to stop early.
///
/// # Safety
/// Each pointer in `flags` must be valid for reads.
#[inline]
unsafe fn is_any_referenced(flags: &[ReferenceFlag]) -> bool {
    const { assert!(sys::HF_REF_TYPE_NONE == 0) };
    let mut combined = sys::HF_REF_TYPE_NONE;
    for flag in flags {
        // SAFETY: as the caller promises.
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
