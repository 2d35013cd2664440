//! Registered fields and subtrees. epan keeps pointers to their descriptions, so these are leaked on purpose.

use std::ffi::{CStr, c_int, c_void};
use std::{iter, ptr};

use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::schema::{FilterSpec, FilterType, FilterValue};

use super::exception::{Exception, catching};
use super::protocol::Protocol;
use super::sys;
use super::text::{borrow, c_string};
use super::threads::assert_epan_thread;

/// A registered field or protocol, which Wireshark's code calls an `hf`. It points to memory that is never freed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct HeaderField(pub(super) *const sys::header_field_info);

// SAFETY: of a field, epan only changes whether it is referenced. Only its own thread reads that, which a debug build checks.
unsafe impl Send for HeaderField {}
// SAFETY: as above.
unsafe impl Sync for HeaderField {}

/// Reads a member of a field. epan changes one of them, so there is never a reference to it.
macro_rules! member {
    ($field:expr, $name:ident) => {
        // SAFETY: registered fields are never freed.
        unsafe { (*$field.0).$name }
    };
}

impl HeaderField {
    /// Looks up a field or a protocol of any dissector.
    pub(crate) fn by_name(name: &str) -> Option<HeaderField> {
        // SAFETY: epan has created its table of names before it loads a plugin.
        let info = unsafe { sys::proto_registrar_get_byname(c_string(name).as_ptr()) };
        (!info.is_null()).then_some(HeaderField(info))
    }

    /// The field that stands for a protocol. epan marks it as referenced if one of its fields is.
    pub(crate) fn of_protocol(protocol: Protocol) -> HeaderField {
        // SAFETY: the id is registered, so epan's assertion holds.
        HeaderField(unsafe { sys::proto_registrar_get_nth(protocol.0 as _) })
    }

    /// The protocols, and the parts of protocols, that were registered from `first` to `last`.
    pub(crate) fn of_protocols(first: Protocol, last: Protocol) -> impl Iterator<Item = HeaderField> {
        // Fields and protocols are numbered together, in the order of their registration.
        let all = (first.0..=last.0).map(|id| HeaderField::of_protocol(Protocol(id)));
        all.filter(|field| member!(field, parent) < 0)
    }

    /// All fields of a protocol.
    pub(crate) fn all_of(protocol: Protocol) -> impl Iterator<Item = HeaderField> {
        let mut cursor = ptr::null_mut();
        // SAFETY: the function only reads the list of the protocol's fields.
        let first = unsafe { sys::proto_get_first_protocol_field(protocol.0, &mut cursor) };
        let field = |info: *mut sys::header_field_info| (!info.is_null()).then_some(HeaderField(info));
        iter::successors(field(first), move |_| {
            // SAFETY: as above, and the cursor is that of the previous field.
            field(unsafe { sys::proto_get_next_protocol_field(protocol.0, &mut cursor) })
        })
    }

    #[inline]
    fn reference_type(self) -> sys::hf_ref_type {
        assert_epan_thread();
        member!(self, ref_type)
    }

    #[inline]
    pub(super) fn id(self) -> c_int {
        member!(self, id)
    }

    /// The name that filters use.
    pub(crate) fn name(self) -> &'static CStr {
        // SAFETY: the name lives as long as the field.
        unsafe { borrow((*self.0).abbrev) }
    }

    /// Whether a filter, column or output option needs this field. If so, its item is needed even if the tree is not visible.
    #[inline]
    pub(crate) fn is_referenced(self) -> bool {
        self.reference_type() != sys::HF_REF_TYPE_NONE
    }

    /// For a protocol: whether it is named itself, and not only one of its fields.
    #[inline]
    pub(crate) fn is_named(self) -> bool {
        self.reference_type() > sys::HF_REF_TYPE_INDIRECT
    }

    /// Marks all fields with its name as referenced, as epan does for those of a filter. epan removes the marks after each
    /// packet that has the field.
    pub(crate) fn reference(self) {
        // A search by name finds the last of them.
        let mut id = self.id();
        while id >= 0 {
            // SAFETY: the ids are registered, and nothing else refers to the fields during this call.
            unsafe {
                let field = sys::proto_registrar_get_nth(id as _);
                (*field).ref_type = sys::HF_REF_TYPE_DIRECT;
                if (*field).parent >= 0 {
                    let protocol = sys::proto_registrar_get_nth((*field).parent as _);
                    (*protocol).ref_type = (*protocol).ref_type.max(sys::HF_REF_TYPE_INDIRECT);
                }
                id = (*field).same_name_prev_id;
            }
        }
    }

    /// The type of the field, which determines the function that adds an item.
    #[inline]
    pub(super) fn kind(self) -> sys::ftenum {
        member!(self, type_)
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
}

/// A list of fields of which only matters whether any is referenced.
#[derive(Default)]
pub(crate) struct FieldSet {
    flags: Vec<*const sys::hf_ref_type>,
    /// Whether all flags are constants.
    is_frozen: bool,
}

// SAFETY: the flags are never freed. Only epan's thread reads those that it changes, which a debug build checks.
unsafe impl Send for FieldSet {}
// SAFETY: as above.
unsafe impl Sync for FieldSet {}

impl FieldSet {
    /// A copy that keeps saying what is referenced now, on any thread.
    pub(crate) fn frozen(&self) -> FieldSet {
        let mut copy = FieldSet {
            flags: Vec::with_capacity(self.flags.len()),
            is_frozen: true,
        };
        for index in 0..self.flags.len() {
            copy.push_constant(self.is_referenced_at(index));
        }
        copy
    }

    pub(crate) fn push(&mut self, field: HeaderField) {
        // SAFETY: registered fields are never freed.
        self.flags.push(unsafe { &raw const (*field.0).ref_type });
    }

    /// Adds an entry that always counts as referenced, or never.
    pub(crate) fn push_constant(&mut self, is_referenced: bool) {
        self.flags.push(if is_referenced {
            &sys::HF_REF_TYPE_DIRECT
        } else {
            &sys::HF_REF_TYPE_NONE
        });
    }

    #[inline]
    pub(crate) fn is_any_referenced(&self) -> bool {
        self.is_referenced_in(0..self.flags.len())
    }

    #[inline]
    pub(crate) fn is_referenced_at(&self, index: usize) -> bool {
        self.is_referenced_in(index..index + 1)
    }

    /// Whether any of these entries is referenced. Nearly always, none is, so it is faster to read all than to stop early.
    #[inline]
    pub(crate) fn is_referenced_in(&self, indexes: std::ops::Range<usize>) -> bool {
        const { assert!(sys::HF_REF_TYPE_NONE == 0) };
        if !self.is_frozen {
            assert_epan_thread();
        }
        let flags = self.flags.get(indexes).unwrap_or_default();
        // SAFETY: each flag is part of a registered field, or a constant.
        flags.iter().fold(0, |any, flag| any | unsafe { **flag }) != sys::HF_REF_TYPE_NONE
    }
}

impl FromIterator<HeaderField> for FieldSet {
    fn from_iter<I: IntoIterator<Item = HeaderField>>(fields: I) -> FieldSet {
        let mut set = FieldSet::default();
        for field in fields {
            set.push(field);
        }
        set
    }
}

/// A field that is to be registered.
#[derive(Clone, Copy)]
pub(crate) struct FieldDescription {
    pub(crate) filter: &'static FilterSpec,
    /// For bytes: whether a column has them as text, if they are printable.
    pub(crate) shows_text: bool,
    /// For a link that the packet list draws as an arrow: whether it leads to a response, and not to a request.
    pub(crate) leads_to_response: Option<bool>,
}

/// Registers the fields of the plugin, and returns them in the same order.
pub(crate) fn register_fields(descriptions: &[FieldDescription]) -> Result<Vec<HeaderField>, Exception> {
    let mut value_strings = ValueStringCache::default();
    let ids = vec![-1; descriptions.len()].leak();
    let fields = descriptions.iter().zip(ids).map(|(field, id)| sys::hf_register_info {
        p_id: id,
        hfinfo: field_info(field, &mut value_strings),
    });
    let first = Vec::from_iter(fields).leak().as_mut_ptr();
    // SAFETY: the array and everything in it are leaked, and the indexes are valid.
    unsafe {
        catching(|caught| {
            sys::kraft_try_register_fields(Protocol::own().0, first, descriptions.len() as c_int, caught);
        })?;
        Ok(Vec::from_iter(
            (0..descriptions.len()).map(|index| HeaderField(&raw const (*first.add(index)).hfinfo)),
        ))
    }
}

fn field_info(field: &FieldDescription, value_strings: &mut ValueStringCache) -> sys::header_field_info {
    let filter = field.filter;
    let (kind, display) = epan_type(filter.filter_type);
    let strings = match (field.leads_to_response, filter.names) {
        // Like FRAMENUM_TYPE() in epan's proto.h: the number is passed as a pointer.
        (Some(true), _) => ptr::without_provenance(sys::FT_FRAMENUM_RESPONSE as _),
        (Some(false), _) => ptr::without_provenance(sys::FT_FRAMENUM_REQUEST as _),
        // epan would show all values without a name as unknown. For such fields, the plugin writes the names itself.
        (None, ValueNames::Special(_) | ValueNames::None) => ptr::null(),
        (None, names) => value_strings.get(names),
    };
    let as_text = if field.shows_text {
        sys::BASE_SHOW_UTF_8_PRINTABLE
    } else {
        0
    };
    sys::header_field_info {
        name: filter.title.as_ptr(),
        abbrev: filter.name.as_ptr(),
        type_: kind,
        display: display as c_int | as_text as c_int,
        strings,
        blurb: filter.description.as_ptr(),
        // The other values belong to epan (HFILL in proto.h).
        id: -1,
        same_name_prev_id: -1,
        ..Default::default()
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
    strings.push(sys::value_string::default());
    strings.leak().as_ptr().cast()
}

/// A kind of subtree, which Wireshark's code calls an `ett`. The GUI remembers for each kind whether it is expanded.
#[derive(Clone, Copy)]
pub(crate) struct Subtree(pub(super) c_int);

impl Subtree {
    pub(crate) fn register(count: usize) -> Result<Vec<Subtree>, Exception> {
        let ids = vec![-1; count].leak();
        let pointers: Vec<*mut c_int> = ids.iter_mut().map(ptr::from_mut).collect();
        // SAFETY: the ids are leaked. epan does not keep the list of pointers to them.
        catching(|caught| unsafe { sys::kraft_try_register_subtrees(pointers.as_ptr(), count as c_int, caught) })?;
        Ok(ids.iter().copied().map(Subtree).collect())
    }

    /// Call this after registration, at whose end epan allocates the flags.
    pub(crate) fn expand(self) {
        // SAFETY: the subtree is registered.
        unsafe { sys::tree_expanded_set(self.0, true.into()) };
    }
}
