//! A safe API for the protocol tree, the columns and the expert items of a packet. It writes a list of [steps](super::steps).
//!
//! Without a tree, all items are null, which epan accepts. So painting simply goes on, without effect.

use std::cell::{Cell, RefCell};
use std::ffi::{CStr, c_int};

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::redact::FILLER;
use kraft_protocol::schema::FilterValue;
use kraft_protocol::util::TimeDelta;

use super::buffer::Buffer;
use super::dissectors::Dissector;
use super::exception::{Exception, catching};
use super::experts::{RegisteredExpert, SeverityLevel};
use super::fields::{HeaderField, Subtree};
use super::packet::{PacketInfo, PacketSlot};
use super::protocol::Protocol;
use super::steps::{BYTES, StepList, TREE, step};
use super::sys;
use super::text::to_nstime;

/// The number of bytes of a label that Wireshark shows.
pub(crate) const MAX_LABEL_LEN: usize = sys::ITEM_LABEL_LENGTH as usize;

/// A subdissector that is to be called, with the numbers of its bytes and of its tree.
pub(super) type NumberedCall = (Dissector, u32, u32);

/// The memory that painting uses again and again.
#[derive(Default)]
pub(super) struct Buffers {
    pub(super) steps: RefCell<StepList>,
    /// The text that is being written.
    text: RefCell<String>,
    pub(super) queued: RefCell<Vec<NumberedCall>>,
}

/// The painting of one PDU or frame.
pub(crate) struct Painting<'p> {
    buffers: &'p Buffers,
    /// `None` if the painting is recorded for a packet that epan has yet to read.
    pub(crate) packet: Option<PacketInfo<'p>>,
    /// The highest severity of its expert items.
    severity: Cell<Option<SeverityLevel>>,
}

impl Buffers {
    /// Adds the steps of a painting. Returns the highest severity of its expert items.
    #[inline]
    pub(super) fn paint(&mut self, packet: Option<PacketInfo>, paint: impl FnOnce(&Painting)) -> Option<SeverityLevel> {
        self.steps.get_mut().begin();
        let painting = Painting {
            buffers: self,
            packet,
            severity: Cell::new(None),
        };
        paint(&painting);
        painting.severity.get()
    }
}

impl Painting<'_> {
    /// The parent of the protocols.
    #[inline]
    pub(crate) const fn root(&self) -> Item<'_> {
        Item {
            painting: self,
            node: TREE,
            tvb: BYTES,
        }
    }

    #[inline]
    fn push(&self, step: sys::kraft_step) {
        self.buffers.steps.borrow_mut().push(step);
    }

    /// Adds a step with the text of `write`.
    #[inline]
    fn push_written(&self, step: sys::kraft_step, write: impl FnOnce(&mut String)) {
        let mut text = self.buffers.text.borrow_mut();
        text.clear();
        write(&mut text);
        debug_assert!(
            step.kind != sys::KRAFT_SET_TEXT || !text.contains(|c: char| c != '\0' && c.is_control()),
            "{text:?}"
        );
        self.push_text(step, &text);
    }

    fn push_text(&self, step: sys::kraft_step, text: &str) {
        self.buffers.steps.borrow_mut().push_text(step, text);
    }

    /// Sets the Protocol column.
    #[inline]
    pub(crate) fn set_protocol(&self, name: &'static CStr) {
        let mut step = step(sys::KRAFT_SET_PROTOCOL, TREE);
        step.value.name = name.as_ptr();
        self.push(step);
    }

    #[inline]
    pub(crate) fn set_info(&self, text: &str) {
        self.push_text(step(sys::KRAFT_SET_INFO, TREE), text);
    }

    pub(crate) fn append_info(&self, write: impl FnOnce(&mut String)) {
        self.push_written(step(sys::KRAFT_APPEND_INFO, TREE), write);
    }

    pub(crate) fn prepend_info(&self, text: &str) {
        self.push_text(step(sys::KRAFT_PREPEND_INFO, TREE), text);
    }

    /// Keeps epan from taking the items of a large message for an endless loop. The caller has to limit them itself.
    pub(crate) fn reset_item_count(&self) {
        self.push(step(sys::KRAFT_RESET_COUNT, TREE));
    }

    /// Adds an expert item of which only the severity is needed.
    pub(crate) fn add_severity(&self, expert: RegisteredExpert) {
        self.push(self.with_expert(step(sys::KRAFT_ADD_SEVERITY, TREE), expert));
    }

    /// Makes Wireshark save an earlier frame together with this one. `frame` is the number that it shows.
    pub(crate) fn depend_on(&self, frame: u32) {
        let mut step = step(sys::KRAFT_DEPEND_ON, TREE);
        step.value.integer = frame.into();
        self.push(step);
    }

    fn with_expert(&self, mut step: sys::kraft_step, expert: RegisteredExpert) -> sys::kraft_step {
        self.severity.set(self.severity.get().max(Some(expert.severity())));
        step.value.expert = expert.ids();
        step
    }
}

/// An item in the protocol tree. As in epan, it is also the parent of further items, once it has a subtree or an expert item.
#[derive(Clone, Copy)]
pub(crate) struct Item<'p> {
    painting: &'p Painting<'p>,
    node: u32,
    /// The bytes that the ranges of its children refer to.
    tvb: u32,
}

impl<'p> Item<'p> {
    /// A step on some bytes of this item.
    #[inline]
    const fn step_at(self, kind: sys::kraft_step_kind, range: ByteRange) -> sys::kraft_step {
        sys::kraft_step {
            tvb: self.tvb,
            start: range.at,
            length: range.len,
            ..step(kind, self.node)
        }
    }

    /// A step that adds a child, and that child.
    #[inline]
    fn new_child(self, kind: sys::kraft_step_kind, id: c_int, range: ByteRange) -> (sys::kraft_step, Item<'p>) {
        let node = self.painting.buffers.steps.borrow_mut().new_number();
        let mut step = self.step_at(kind, range);
        step.id = id;
        step.result = node;
        (step, Item { node, ..self })
    }

    /// Adds a child with a field of any dissector.
    pub(crate) fn add_field(self, field: HeaderField, range: ByteRange, value: FilterValue) -> Item<'p> {
        let mut steps = self.painting.buffers.steps.borrow_mut();
        let node = steps.new_number();
        let step = |kind| sys::kraft_step {
            id: field.id(),
            result: node,
            ..self.step_at(kind, range)
        };
        let with_integer = |kind, integer| sys::kraft_step {
            value: sys::kraft_step__bindgen_ty_1 { integer },
            ..step(kind)
        };
        match value {
            FilterValue::Present | FilterValue::Null => steps.push(step(sys::KRAFT_ADD_ITEM)),
            FilterValue::Int(number) => {
                let kind = match field.kind() {
                    sys::FT_INT64 => sys::KRAFT_ADD_INT64,
                    sys::FT_INT8 | sys::FT_INT16 | sys::FT_INT32 => sys::KRAFT_ADD_INT,
                    _ => sys::KRAFT_ADD_UINT,
                };
                steps.push(with_integer(kind, number));
            }
            FilterValue::Frame(number) => steps.push(with_integer(sys::KRAFT_ADD_UINT, number.into())),
            FilterValue::Bool(byte) => steps.push(with_integer(sys::KRAFT_ADD_BOOLEAN, byte.into())),
            FilterValue::Float(real) => {
                steps.push(sys::kraft_step {
                    value: sys::kraft_step__bindgen_ty_1 { real },
                    ..step(sys::KRAFT_ADD_DOUBLE)
                });
            }
            FilterValue::Uuid(uuid) => steps.push_struct(step(sys::KRAFT_ADD_GUID), to_guid(uuid)),
            FilterValue::Duration(TimeDelta(nanos)) => steps.push_struct(step(sys::KRAFT_ADD_TIME), to_nstime(nanos)),
            // epan would take the value of a bytes field from the buffer.
            FilterValue::Hidden => steps.push_bytes(step(sys::KRAFT_ADD_BYTES), &[]),
            FilterValue::Bytes(bytes) => steps.push_bytes(step(sys::KRAFT_ADD_BYTES), bytes),
            // `from_utf8` is much faster than its lossy form.
            FilterValue::Text(bytes) => match str::from_utf8(bytes) {
                Ok(text) => steps.push_text(step(sys::KRAFT_ADD_STRING), text),
                Err(_) => steps.push_text(step(sys::KRAFT_ADD_STRING), &String::from_utf8_lossy(bytes)),
            },
        }
        Item { node, ..self }
    }

    /// Adds a child that has a label and no value.
    pub(crate) fn add_labeled(self, field: HeaderField, range: ByteRange, write: impl FnOnce(&mut String)) -> Item<'p> {
        let (step, child) = self.new_child(sys::KRAFT_ADD_LABEL, field.id(), range);
        self.painting.push_written(step, write);
        child
    }

    /// Adds an item of the plugin's protocol for the first `length` bytes. `value` is its label, and what `-e kraft` prints.
    pub(crate) fn add_protocol(self, length: u32, value: Option<&str>) -> Item<'p> {
        let kind = if value.is_some() {
            sys::KRAFT_ADD_PROTOCOL
        } else {
            sys::KRAFT_ADD_ITEM
        };
        let (step, child) = self.new_child(kind, Protocol::own().0, ByteRange { at: 0, len: length });
        match value {
            Some(text) => self.painting.push_text(step, text),
            None => self.painting.push(step),
        }
        child
    }

    /// Makes the item expandable.
    #[inline]
    pub(crate) fn with_subtree(self, subtree: Subtree) -> Item<'p> {
        self.painting.push(sys::kraft_step {
            id: subtree.0,
            ..step(sys::KRAFT_SET_SUBTREE, self.node)
        });
        self
    }

    /// Shows a copy of `bytes` as a further data source. The ranges of the result's children refer to it.
    pub(crate) fn with_data_source(self, name: &'static CStr, bytes: &[u8]) -> Item<'p> {
        let mut steps = self.painting.buffers.steps.borrow_mut();
        let mut step = self.step_at(sys::KRAFT_ADD_DATA_SOURCE, ByteRange::default());
        (step.result, step.value.name) = (steps.new_number(), name.as_ptr());
        steps.push_bytes(step, bytes);
        Item {
            tvb: step.result,
            ..self
        }
    }

    /// Makes this item, and the children of the result, refer to a copy of their bytes in which `ranges` have the [`FILLER`].
    /// Its value, which filters read, stays the same. Panics if the painting is recorded.
    pub(crate) fn masked(self, ranges: &[ByteRange]) -> Item<'p> {
        let packet = self.painting.packet.expect("a tree with bytes is not recorded");
        let mut steps = self.painting.buffers.steps.borrow_mut();
        steps.run();
        let target = &steps.target;
        // SAFETY: all steps have run, so the item is null or valid, and the buffer is valid.
        let copy = target.check().and_then(|()| unsafe {
            move_to_masked_copy(target.result(self.node), target.result(self.tvb), ranges, packet)
        });
        Item {
            tvb: steps.adopt(copy),
            ..self
        }
    }

    /// Marks a value that is not in the bytes. Wireshark shows it in brackets.
    #[inline]
    pub(crate) fn generated(self) -> Item<'p> {
        self.painting.push(step(sys::KRAFT_SET_GENERATED, self.node));
        self
    }

    /// Keeps the item out of the packet details. Filters, columns and exports still find it.
    #[inline]
    pub(crate) fn hide(self) {
        self.painting.push(step(sys::KRAFT_SET_HIDDEN, self.node));
    }

    /// Sets the bytes that Wireshark highlights for a generated item.
    pub(crate) fn set_origin(self, range: ByteRange) {
        self.painting.push(self.step_at(sys::KRAFT_SET_ORIGIN, range));
    }

    /// Replaces the label. Control characters must be escaped.
    pub(crate) fn set_label(self, write: impl FnOnce(&mut String)) {
        self.painting.push_written(step(sys::KRAFT_SET_TEXT, self.node), write);
    }

    pub(crate) fn append_label(self, write: impl FnOnce(&mut String)) {
        self.painting
            .push_written(step(sys::KRAFT_APPEND_TEXT, self.node), write);
    }

    /// Adds an expert item about this item.
    pub(crate) fn add_expert(self, expert: RegisteredExpert, write: impl FnOnce(&mut String)) {
        let step = self
            .painting
            .with_expert(step(sys::KRAFT_ADD_EXPERT, self.node), expert);
        self.painting.push_written(step, write);
    }

    /// Adds an expert item about bytes that have no item, as a child.
    pub(crate) fn add_expert_at(self, expert: RegisteredExpert, range: ByteRange, write: impl FnOnce(&mut String)) {
        let step = self
            .painting
            .with_expert(self.step_at(sys::KRAFT_ADD_EXPERT_AT, range), expert);
        self.painting.push_written(step, write);
    }

    /// Lets a subdissector add children for these bytes, after the painting.
    pub(crate) fn queue(self, dissector: Dissector, range: ByteRange) {
        let (step, subset) = self.new_child(sys::KRAFT_TAKE_SUBSET, 0, range);
        self.painting.push(step);
        let mut queued = self.painting.buffers.queued.borrow_mut();
        queued.push((dissector, subset.node, self.node));
    }
}

/// A copy of a data source. All PDUs in that source share it.
#[derive(Clone, Copy)]
struct SourceCopy {
    source: *mut sys::tvbuff_t,
    copy: *mut sys::tvbuff_t,
    bytes: *mut [u8],
}

/// Returns the place of `tvb` in a copy of its data source, in which `ranges` of it are overwritten.
///
/// # Safety
/// `item` must be null or an item of the packet, and `tvb` one of its buffers.
unsafe fn move_to_masked_copy(
    item: *mut sys::proto_item,
    tvb: *mut sys::tvbuff_t,
    ranges: &[ByteRange],
    packet: PacketInfo,
) -> Result<*mut sys::tvbuff_t, Exception> {
    static LAST_COPY: PacketSlot<SourceCopy> = PacketSlot::new();

    // SAFETY: as the caller promises. The copy is in the pool of the packet, and nothing else refers to it during this call.
    unsafe {
        let source = sys::tvb_get_ds_tvb(tvb);
        let SourceCopy { copy, bytes, .. } = match LAST_COPY.get(packet).map(Cell::get) {
            Some(last) if last.source == source => last,
            _ => {
                let original = Buffer::new(source);
                let len = original.captured().len();
                let bytes = std::ptr::slice_from_raw_parts_mut(packet.copy_to_pool(original.captured()), len);
                let copy = sys::tvb_new_child_real_data(source, bytes.cast(), len as _, original.length() as _);
                sys::add_new_data_source(packet.raw, copy, c"Without secrets".as_ptr());
                LAST_COPY.insert(packet, SourceCopy { source, copy, bytes }).get()
            }
        };
        let start = sys::tvb_raw_offset(tvb) as usize;
        for range in ranges {
            (&mut *bytes)[start + range.at as usize..][..range.len as usize].fill(FILLER);
        }
        if let Some(info) = item.as_ref().and_then(|item| item.finfo.as_mut()) {
            info.ds_tvb = copy;
        }
        catching(|caught| sys::kraft_try_subset(copy, start as u32, sys::tvb_reported_length(tvb), caught))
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
