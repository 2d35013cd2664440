//! A safe API for the protocol tree, the columns and the expert items of a packet.
//!
//! # Why it is safe
//!
//! - **Pointers.** epan frees items and tvbs after the packet. An [`Item`] borrows its [`Packet`], which only lives for one
//!   call from the shim, and holds only pointers that epan has returned during that packet. Registered fields, subtrees and
//!   dissector handles outlive all packets.
//! - **longjmp.** epan throws if a range is outside its tvb, if a value does not fit the type of its field, or if the tree
//!   is full. A longjmp across Rust frames is undefined behavior, so each function that can throw is called through its
//!   wrapper in `guard.c`, which catches. The shim throws again after Rust has returned. Subdissectors are only queued.
//!   The one exception is `proto_item_add_subtree`, which only throws for an id that is not registered. Callers pass no ids.
//! - **Null.** Without a tree, and after an exception, items are null, which epan accepts. A tvb is only null after an
//!   exception, when the wrappers no longer call epan. So painting simply goes on, without effect.
//! - **Texts.** [`Packet::c_text`] terminates each text, and epan copies all texts and bytes before it returns.

use std::cell::{RefCell, RefMut};
use std::ffi::{CStr, c_int};
use std::ops::Deref;

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::redact::FILLER;
use kraft_protocol::schema::{FilterId, FilterValue};
use kraft_protocol::util::TimeDelta;

use super::registry::{HeaderField, RegisteredExpert, Registry, registry};
use super::sys;

/// The number of bytes of a label that Wireshark shows.
pub(super) const MAX_LABEL_LEN: usize = sys::ITEM_LABEL_LENGTH as usize;

/// The buffer in which texts are passed to epan. It is reused, to avoid an allocation for each item.
pub(super) type TextBuffer = RefCell<String>;

/// The PDU or frame that is being painted. Dereferences to the shim's struct, which says what is needed.
pub(super) struct Packet<'p> {
    raw: &'p sys::kraft_pdu,
    text: &'p TextBuffer,
    pub(super) registry: &'static Registry,
}

impl Deref for Packet<'_> {
    type Target = sys::kraft_pdu;

    fn deref(&self) -> &sys::kraft_pdu {
        self.raw
    }
}

impl<'p> Packet<'p> {
    /// # Safety
    /// `raw` must be [paintable](super#pointers-from-c), and the result must be dropped before the call from C returns.
    pub(super) unsafe fn new(raw: *const sys::kraft_pdu, text: &'p TextBuffer) -> Packet<'p> {
        Packet {
            // SAFETY: as the caller promises.
            raw: unsafe { &*raw },
            text,
            registry: registry().expect("epan registers before it dissects"),
        }
    }

    /// Whether all items are needed, with their labels.
    pub(super) fn is_visible(&self) -> bool {
        self.raw.is_visible != 0
    }

    /// Whether the items of a field are needed.
    #[inline]
    pub(super) fn needs(&self, filter: FilterId) -> bool {
        self.is_visible() || self.registry.is_referenced(filter)
    }

    /// The parent of the protocols.
    pub(super) fn root(&self) -> Item<'_> {
        Item {
            packet: self,
            node: self.tree,
            tvb: self.tvb,
        }
    }

    /// The text of `write`, with NUL at its end. A NUL inside it, which Kafka's strings may contain, is replaced with
    /// U+2400 (SYMBOL FOR NULL).
    fn c_text(&self, write: impl FnOnce(&mut String)) -> RefMut<'_, String> {
        let mut text = self.text.borrow_mut();
        text.clear();
        write(&mut text);
        terminate(&mut text);
        text
    }

    /// Adds an item of the protocol for the first `length` bytes, with a subtree. `value` is its label, and what
    /// `-e kraft` prints.
    pub(super) fn add_protocol(&self, length: u32, value: Option<&str>) -> Item<'_> {
        let length = length as c_int;
        let text = value.map(|value| self.c_text(|out| out.push_str(value)));
        // SAFETY: both ways to add the item are guarded. The subtree is registered, so epan's assertion holds.
        let node = unsafe {
            let item = match &text {
                Some(text) => sys::kraft_add_protocol(self.tree, self.tvb, length, text.as_ptr().cast()),
                None => sys::kraft_add_item(self.tree, sys::proto_kraft, self.tvb, 0, length),
            };
            sys::proto_item_add_subtree(item, self.registry.subtree(None))
        };
        Item { node, ..self.root() }
    }

    /// Sets the columns Protocol and Info. The texts of the PDUs in a frame are separated by `; `.
    pub(super) fn set_columns(&self, info: &str) {
        if self.columns.is_null() {
            return;
        }
        // SAFETY: column functions do not throw. This one keeps the pointer, which is static.
        unsafe { sys::col_set_str(self.columns, sys::COL_PROTOCOL as c_int, c"KRaft".as_ptr()) };
        if self.ordinal > 0 {
            return self.append_info(|out| out.extend(["; ", info]));
        }
        let text = self.c_text(|out| out.push_str(info));
        // SAFETY: the function does not throw.
        unsafe { sys::col_add_str(self.columns, sys::COL_INFO as c_int, text.as_ptr().cast()) };
    }

    pub(super) fn append_info(&self, write: impl FnOnce(&mut String)) {
        let text = self.c_text(write);
        // SAFETY: the function accepts null, and does not throw.
        unsafe { sys::col_append_str(self.columns, sys::COL_INFO as c_int, text.as_ptr().cast()) };
    }

    pub(super) fn prepend_info(&self, info: &str) {
        let text = self.c_text(|out| out.push_str(info));
        // SAFETY: the function accepts null, and does not throw.
        unsafe { sys::kraft_prepend_info(self.columns, text.as_ptr().cast()) };
    }

    /// Makes Wireshark save an earlier frame together with this one. `frame` is the number that it shows.
    pub(super) fn depend_on(&self, frame: u32) {
        // SAFETY: the function only adds the number to a list of the packet, and does not throw.
        unsafe { sys::kraft_depend_on(self.pinfo, frame) };
    }

    /// Keeps epan from taking the items of a large message for an endless loop. The caller has to limit them itself.
    pub(super) fn reset_item_count(&self) {
        // SAFETY: the function only sets a number in the data of the tree, and accepts null.
        unsafe { sys::kraft_reset_item_count(self.tree) };
    }

    /// Adds an expert item of which only the severity is needed.
    pub(super) fn add_severity(&self, expert: RegisteredExpert) {
        // SAFETY: the call is guarded.
        unsafe { sys::kraft_add_severity(self.pinfo, expert.field()) };
    }

    /// The dissector that Decode As or a script has selected for the keys or values of a topic, if any.
    pub(super) fn subdissector(&self, topic: &[u8], is_key: bool) -> Option<Subdissector> {
        let topic = self.c_text(|out| write_lossy(topic, out));
        // SAFETY: a lookup in a table of strings does not throw.
        Subdissector::new(unsafe { sys::kraft_find_subdissector(self.raw, topic.as_ptr().cast(), is_key.into()) })
    }

    /// The JSON dissector, if its items are needed.
    pub(super) fn json(&self) -> Option<Subdissector> {
        Subdissector::new(self.raw.json)
    }
}

/// An item in the protocol tree. As in epan, it is also the parent of further items, once it has a
/// [subtree](Item::subtree) or an expert item.
#[derive(Clone, Copy)]
pub(super) struct Item<'p> {
    packet: &'p Packet<'p>,
    node: *mut sys::proto_item,
    /// The bytes that the ranges of its children refer to.
    tvb: *mut sys::tvbuff_t,
}

impl<'p> Item<'p> {
    /// Adds a child with one of the plugin's fields.
    #[inline]
    pub(super) fn add(self, filter: FilterId, range: ByteRange, value: FilterValue) -> Item<'p> {
        self.add_field(self.packet.registry.hf(filter), range, value)
    }

    /// Adds a child with a field of any dissector.
    pub(super) fn add_field(self, field: HeaderField, range: ByteRange, value: FilterValue) -> Item<'p> {
        let Item { node: tree, tvb, .. } = self;
        let hf = field.id();
        let at = range.at as c_int;
        let len = range.len as c_int;
        // SAFETY: all calls are guarded, and each pointer is valid for the length that goes with it.
        let node = unsafe {
            match value {
                // epan would take the value of a bytes field from the tvb.
                FilterValue::Hidden => sys::kraft_add_bytes(tree, hf, tvb, at, len, [].as_ptr(), 0),
                FilterValue::Present | FilterValue::Null => sys::kraft_add_item(tree, hf, tvb, at, len),
                FilterValue::Int(number) => match field.kind() {
                    sys::FT_INT64 => sys::kraft_add_int64(tree, hf, tvb, at, len, number),
                    sys::FT_INT8 | sys::FT_INT16 | sys::FT_INT32 => {
                        sys::kraft_add_int(tree, hf, tvb, at, len, number as i32)
                    }
                    _ => sys::kraft_add_uint(tree, hf, tvb, at, len, number as u32),
                },
                FilterValue::Frame(number) => sys::kraft_add_uint(tree, hf, tvb, at, len, number),
                FilterValue::Float(number) => sys::kraft_add_double(tree, hf, tvb, at, len, number),
                FilterValue::Bool(byte) => sys::kraft_add_boolean(tree, hf, tvb, at, len, byte),
                FilterValue::Uuid(uuid) => sys::kraft_add_guid(tree, hf, tvb, at, len, &to_guid(uuid)),
                FilterValue::Duration(TimeDelta(nanos)) => sys::kraft_add_time(tree, hf, tvb, at, len, &nstime(nanos)),
                FilterValue::Bytes(bytes) => {
                    sys::kraft_add_bytes(tree, hf, tvb, at, len, bytes.as_ptr(), bytes.len() as c_int)
                }
                FilterValue::Text(bytes) => {
                    let text = self.packet.c_text(|out| write_lossy(bytes, out));
                    sys::kraft_add_string(tree, hf, tvb, at, len, text.as_ptr().cast())
                }
            }
        };
        Item { node, ..self }
    }

    /// Adds a child that has a label and no value.
    pub(super) fn add_label(self, filter: FilterId, range: ByteRange, write: impl FnOnce(&mut String)) -> Item<'p> {
        let hf = self.packet.registry.hf(filter).id();
        let text = self.packet.c_text(write);
        let ByteRange { at, len } = range;
        // SAFETY: the call is guarded.
        let node = unsafe { sys::kraft_add_none(self.node, hf, self.tvb, at as _, len as _, text.as_ptr().cast()) };
        Item { node, ..self }
    }

    /// Makes the item expandable. The GUI remembers for each filter whether its items are expanded.
    pub(super) fn subtree(self, filter: FilterId) -> Item<'p> {
        // SAFETY: the function only throws for a subtree that is not registered.
        unsafe { sys::proto_item_add_subtree(self.node, self.packet.registry.subtree(Some(filter))) };
        self
    }

    /// Like [`subtree`](Self::subtree), but it is expanded until the user collapses one of its kind.
    pub(super) fn expanded_subtree(self, filter: FilterId) -> Item<'p> {
        // SAFETY: the function only throws for a subtree that is not registered.
        unsafe { sys::proto_item_add_subtree(self.node, self.packet.registry.expanded_subtrees()[filter.index()]) };
        self
    }

    /// Shows a copy of `bytes` as a further data source. The ranges of the result's children refer to it.
    pub(super) fn with_data_source(self, name: &CStr, bytes: &[u8]) -> Item<'p> {
        let len = bytes.len() as u32;
        // SAFETY: the call is guarded, and reads `len` bytes.
        let tvb =
            unsafe { sys::kraft_add_data_source(self.tvb, self.packet.pinfo, bytes.as_ptr(), len, name.as_ptr()) };
        Item { tvb, ..self }
    }

    /// Makes this item, and the children of the result, refer to a copy of their bytes in which `ranges` have the [`FILLER`].
    pub(super) fn masked(self, ranges: &[ByteRange]) -> Item<'p> {
        // SAFETY: the call is guarded.
        let tvb = unsafe { sys::kraft_move_to_copy(self.node, self.tvb, self.packet.pinfo) };
        for range in ranges {
            // SAFETY: the call is guarded and checks the range. The bytes of this tvb are a copy that the shim owns.
            unsafe { sys::kraft_fill_copy(tvb, range.at, range.len, FILLER) };
        }
        Item { tvb, ..self }
    }

    /// Marks a value that is not in the bytes. Wireshark shows it in brackets.
    pub(super) fn generated(self) -> Item<'p> {
        // SAFETY: the function only sets a flag.
        unsafe { sys::kraft_set_generated(self.node) };
        self
    }

    /// Keeps the item out of the packet details. Filters, columns and exports still find it.
    pub(super) fn hide(self) {
        // SAFETY: the function only sets a flag.
        unsafe { sys::kraft_set_hidden(self.node) };
    }

    /// Sets the bytes that Wireshark highlights for a generated item.
    pub(super) fn set_origin(self, range: ByteRange) {
        // SAFETY: the call is guarded.
        unsafe { sys::kraft_set_origin(self.node, self.tvb, range.at, range.len) };
    }

    /// Replaces the label. Control characters must be escaped.
    pub(super) fn set_label(self, write: impl FnOnce(&mut String)) {
        let text = self.packet.c_text(write);
        debug_assert!(text.find(char::is_control) == Some(text.len() - 1), "{text:?}");
        // SAFETY: the call is guarded.
        unsafe { sys::kraft_set_text(self.node, text.as_ptr().cast()) };
    }

    /// Sets the label to `Title: value`.
    pub(super) fn set_value_label(self, title: &str, write_value: impl FnOnce(&mut String)) {
        self.set_label(|out| {
            out.extend([title, ": "]);
            write_value(out);
        });
    }

    pub(super) fn append_label(self, write: impl FnOnce(&mut String)) {
        let text = self.packet.c_text(write);
        // SAFETY: the call is guarded.
        unsafe { sys::kraft_append_text(self.node, text.as_ptr().cast()) };
    }

    /// Adds an expert item about this item.
    pub(super) fn add_expert(self, expert: RegisteredExpert, write: impl FnOnce(&mut String)) {
        let text = self.packet.c_text(write);
        // SAFETY: the call is guarded.
        unsafe { sys::kraft_add_expert(self.packet.pinfo, self.node, expert.field(), text.as_ptr().cast()) };
    }

    /// Adds an expert item about bytes that have no item, as a child.
    pub(super) fn add_expert_at(self, expert: RegisteredExpert, range: ByteRange, write: impl FnOnce(&mut String)) {
        let Item { packet, node, tvb } = self;
        let text = packet.c_text(write);
        let at = range.at as c_int;
        let len = range.len as c_int;
        // SAFETY: the call is guarded.
        unsafe { sys::kraft_add_expert_at(node, packet.pinfo, expert.field(), tvb, at, len, text.as_ptr().cast()) };
    }

    /// Lets a subdissector add children for these bytes of a PDU, after Rust has returned.
    pub(super) fn queue(self, dissector: Subdissector, range: ByteRange) {
        assert!(!self.packet.frame_state.is_null(), "only a PDU has a queue");
        // SAFETY: the queue exists, and the shim creates the tvb for the range with a guarded call.
        unsafe {
            sys::kraft_queue_subdissector(self.packet.raw, dissector.0, self.tvb, range.at, range.len, self.node);
        };
    }
}

/// A dissector for keys or values.
#[derive(Clone, Copy)]
pub(super) struct Subdissector(sys::dissector_handle_t);

impl Subdissector {
    fn new(handle: sys::dissector_handle_t) -> Option<Subdissector> {
        (!handle.is_null()).then_some(Subdissector(handle))
    }

    /// The registered name, such as `json`; empty if there is none.
    pub(super) fn name(&self) -> &CStr {
        // SAFETY: the function only reads the handle. A name is null, or ends with NUL.
        unsafe {
            let name = sys::dissector_handle_get_dissector_name(self.0);
            if name.is_null() { c"" } else { CStr::from_ptr(name) }
        }
    }
}

fn terminate(text: &mut String) {
    // SAFETY: the pointer and length are those of the text.
    let nul = unsafe { libc::memchr(text.as_ptr().cast(), 0, text.len()) };
    if !nul.is_null() {
        *text = text.replace('\0', "\u{2400}");
    }
    text.push('\0');
}

/// Writes a string from the wire without escapes. `from_utf8` is much faster than its lossy form.
fn write_lossy(bytes: &[u8], out: &mut String) {
    match std::str::from_utf8(bytes) {
        Ok(valid) => out.push_str(valid),
        Err(_) => out.push_str(&String::from_utf8_lossy(bytes)),
    }
}

/// Converts nanoseconds to epan's type for times and durations.
pub(super) fn nstime(nanos: i64) -> sys::nstime_t {
    const NANOS_PER_SECOND: i64 = 1_000_000_000;
    sys::nstime_t {
        secs: nanos.div_euclid(NANOS_PER_SECOND),
        nsecs: nanos.rem_euclid(NANOS_PER_SECOND) as c_int,
    }
}

fn to_guid(uuid: [u8; 16]) -> sys::e_guid_t {
    let [a0, a1, a2, a3, b0, b1, c0, c1, data4 @ ..] = uuid;
    sys::e_guid_t {
        data1: u32::from_be_bytes([a0, a1, a2, a3]),
        data2: u16::from_be_bytes([b0, b1]),
        data3: u16::from_be_bytes([c0, c1]),
        data4,
    }
}
