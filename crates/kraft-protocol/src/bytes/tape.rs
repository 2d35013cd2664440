//! The result of decoding one PDU: a flat list of small events. Strings and UUIDs are stored as ranges of the PDU.
//!
//! A tape is always balanced: every [`TapeEvent::Open`] has its [`TapeEvent::Close`], even after a fault. Offsets count
//! from the first byte of the size prefix. A range covers exactly the bytes that encode the value, including length
//! prefixes.

use crate::bytes::budget::WorkBudget;
use crate::bytes::expert::Severity;
use crate::bytes::fault::{Fault, StopReason};

/// The message and field that an event belongs to. [`crate::schema::field`] resolves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FieldId {
    /// Number of the message, see [`crate::schema::MessageSpec::id`].
    pub message: u16,
    /// The ordinal of the field: its depth-first index in the message. The message itself is 0.
    pub ord: u16,
}

impl FieldId {
    /// Whether this is the message itself, as opposed to one of its fields.
    pub const fn is_root(self) -> bool {
        self.ord == 0
    }
}

/// The value of a leaf. Numbers are stored here; longer values are read from the PDU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldValue {
    /// An integer of any width, signed or not. For a float64 field, its bits.
    Int(i64),
    /// A boolean, as the byte in the message.
    Bool(u8),
    /// A UUID: the 16 bytes of the range.
    Uuid,
    /// Text after a length prefix.
    Text {
        /// Bytes of the length prefix, 1 to 5.
        prefix: u8,
    },
    /// Bytes after a length prefix, or without one (`prefix` 0).
    Bytes {
        /// Bytes of the length prefix, 0 to 5.
        prefix: u8,
    },
    /// Text or bytes that are or may be secret. Only their length may be shown.
    Hidden {
        /// Bytes of the length prefix, 0 to 5.
        prefix: u8,
    },
    /// Null; the range is that of the length prefix.
    Null,
}

impl FieldValue {
    /// The value for undecoded bytes: [`Hidden`](Self::Hidden) if they may be secret, and [`Bytes`](Self::Bytes)
    /// otherwise.
    pub(crate) fn raw(prefix: u8, may_be_secret: bool) -> FieldValue {
        if may_be_secret {
            FieldValue::Hidden { prefix }
        } else {
            FieldValue::Bytes { prefix }
        }
    }

    /// The size of the length prefix in bytes, or 0 if the value has none.
    pub fn prefix(self) -> u8 {
        match self {
            FieldValue::Text { prefix } | FieldValue::Bytes { prefix } | FieldValue::Hidden { prefix } => prefix,
            FieldValue::Int(_) | FieldValue::Bool(_) | FieldValue::Uuid | FieldValue::Null => 0,
        }
    }
}

/// One step of a depth-first walk through a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TapeEvent {
    /// Start of a message, struct, array or tagged field section.
    Open {
        /// The message or field that starts.
        field: FieldId,
        /// Offset of its first byte, which is the start of the count.
        at: u32,
        /// The length of the node in bytes, up to its end or to where decoding stopped.
        len: u32,
        /// The size in bytes of the count or the length prefix, or of the marker before a nullable struct; otherwise 0.
        prefix: u8,
        /// For an array or section: the number of elements that it declares. For a struct in an array: its index. For a
        /// message: the number of nonzero error codes and throttle times, see [`StructView::has_error_or_throttle`].
        count: u32,
        /// The number of events up to its end, including both ends.
        events: u32,
    },
    /// A value.
    Leaf {
        /// The position of its definition in the schema.
        field: FieldId,
        /// Offset of its first byte, including the length prefix.
        at: u32,
        /// The length in bytes, including the length prefix.
        len: u32,
        /// The decoded value. The content of a text, of bytes or of a UUID is not copied.
        value: FieldValue,
    },
    /// All events up to the end of the current node refer to a buffer of the tape, not to the PDU. The buffer contains
    /// decompressed or reassembled bytes. Offsets count from its first byte.
    Buffer {
        /// The number of the buffer, see [`Tape::buffer`].
        number: u32,
        /// The length of the buffer in bytes.
        len: u32,
    },
    /// End of the innermost open node.
    Close,
    /// A fault. It is next to the value that it is about, or replaces that value.
    Fault {
        /// The field with the fault.
        field: FieldId,
        /// Offset of the first faulty byte.
        at: u32,
        /// Number of faulty bytes.
        len: u32,
        /// The kind of fault.
        fault: Fault,
    },
}

const _: () = assert!(size_of::<TapeEvent>() <= 32 && !std::mem::needs_drop::<TapeEvent>());

/// Where and why decoding stopped before the end of the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DecodeStop {
    /// Offset of the first byte of the value that could not be read.
    pub at: u32,
    /// Why the value could not be read.
    pub reason: StopReason,
    /// The value, if it is a string or bytes of which only the length could be read.
    pub value: Option<IncompleteValue>,
}

/// A string or bytes whose content ends too early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IncompleteValue {
    /// The position of its definition in the schema.
    pub field: FieldId,
    /// The size of its length prefix in bytes.
    pub prefix: u8,
}

/// A fault with its place in a PDU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocatedFault {
    /// The field with the fault.
    pub field: FieldId,
    /// The faulty bytes.
    pub range: ByteRange,
    /// The kind of fault.
    pub fault: Fault,
}

/// The events of one PDU. A tape is reused: clearing it keeps the allocated memory.
#[derive(Debug)]
pub struct Tape {
    events: Vec<TapeEvent>,
    /// The index of the first event of the body.
    body_start: usize,
    fault_count: usize,
    stop: Option<DecodeStop>,
    /// Buffers with decompressed bytes. Those from index `buffers_in_use` on are empty and can be reused.
    buffers: Vec<Vec<u8>>,
    buffers_in_use: usize,
    /// The total length of the buffers in use.
    buffered_bytes: usize,
    /// The budget for records. Decompression is subtracted from it, but values are not: the tape counts them.
    pub budget: WorkBudget,
    /// The number of events that were removed again.
    discarded_events: usize,
    /// The number of events that only another pass has, see [`Tape::reserve_event`].
    reserved_events: usize,
    /// The memory in bytes that records may fill the tape up to.
    max_memory: usize,
    /// The number of events outside of records at which the tape is full, see [`Tape::raise_event_limit`].
    event_limit: usize,
    /// The number of events that belong to records.
    record_events: usize,
    /// Whether a limit has kept anything from being decoded.
    is_limited: bool,
    /// Whether a limit has kept records of the metadata log from being decoded, which the analysis reads.
    pub lacks_metadata_records: bool,
}

/// The number of events that every message may have. Larger messages may have more, see `Tape::raise_event_limit`.
pub const BASE_EVENT_LIMIT: usize = 400_000;
/// No message may have more events than this. It is enough to list 300,000 partitions.
pub const MAX_EVENT_LIMIT: usize = 8_000_000;
/// The records of a smaller message may take as much memory as those of a message of this many bytes.
pub const BASE_MESSAGE_LENGTH: usize = 1_000_000;

/// The capacity to which the list of events shrinks between PDUs.
const MAX_EVENT_CAPACITY_KEPT: usize = 1 << 17;
/// The number of buffers that are kept for the next PDU.
const MAX_BUFFERS_KEPT: usize = 16;

/// The capacity in bytes to which the buffer with this index shrinks.
const fn max_capacity_kept(index: usize) -> usize {
    match index {
        // A search for faults reuses the first buffer for every batch. To decompress a batch of 1 MB, a codec may
        // reserve several times that size.
        0 => 4 << 20,
        1..MAX_BUFFERS_KEPT => 512 << 10,
        _ => 0,
    }
}

/// The number of faults in a PDU after which those of severity Note or Chat are dropped. Nobody reads more, and each
/// one needs several items in Wireshark's tree.
const MAX_NOTES: usize = 1000;
/// The number of faults in a PDU after which warnings and errors are dropped, too.
const MAX_ERRORS: usize = 10_000;

impl Default for Tape {
    fn default() -> Tape {
        Tape::new()
    }
}

/// A handle to a node that has been opened and must be passed to [`Tape::close`].
#[derive(Debug)]
pub(crate) struct OpenNode(usize);

impl Tape {
    /// An empty tape.
    pub const fn new() -> Tape {
        Tape {
            events: Vec::new(),
            body_start: 0,
            fault_count: 0,
            stop: None,
            buffers: Vec::new(),
            buffers_in_use: 0,
            buffered_bytes: 0,
            budget: WorkBudget::of_message(BASE_MESSAGE_LENGTH),
            max_memory: BASE_MESSAGE_LENGTH * size_of::<TapeEvent>(),
            event_limit: BASE_EVENT_LIMIT,
            record_events: 0,
            discarded_events: 0,
            reserved_events: 0,
            is_limited: false,
            lacks_metadata_records: false,
        }
    }

    /// Removes all events. Keeps the allocated memory, up to a limit.
    pub fn clear(&mut self) {
        self.begin_message(BASE_MESSAGE_LENGTH);
    }

    /// Clears the tape, and sets the limits for a message of `length` bytes.
    pub fn begin_message(&mut self, length: usize) {
        self.discard_content();
        self.budget = WorkBudget::of_message(length);
        self.max_memory = length.clamp(BASE_MESSAGE_LENGTH, MAX_EVENT_LIMIT) * size_of::<TapeEvent>();
        self.event_limit = BASE_EVENT_LIMIT;
        self.discarded_events = 0;
        self.reserved_events = 0;
        self.is_limited = false;
        self.lacks_metadata_records = false;
    }

    /// Removes all events and buffers within a message. They still count toward the budget of the message.
    pub(crate) fn discard_content(&mut self) {
        self.discarded_events += self.events.len();
        self.events.clear();
        self.events.shrink_to(MAX_EVENT_CAPACITY_KEPT);
        self.body_start = 0;
        self.fault_count = 0;
        self.stop = None;
        self.buffers.truncate(MAX_BUFFERS_KEPT);
        for (index, buffer) in self.buffers.iter_mut().take(self.buffers_in_use).enumerate() {
            buffer.clear();
            buffer.shrink_to(max_capacity_kept(index));
        }
        self.buffers_in_use = 0;
        self.buffered_bytes = 0;
        self.record_events = 0;
    }

    /// Returns an empty buffer for decompressed bytes. Pass it to [`store_buffer`](Tape::store_buffer) afterwards.
    pub fn take_spare_buffer(&mut self) -> Vec<u8> {
        self.buffers
            .get_mut(self.buffers_in_use)
            .map(std::mem::take)
            .unwrap_or_default()
    }

    /// Stores a buffer and returns its number.
    pub fn store_buffer(&mut self, mut buffer: Vec<u8>) -> u32 {
        // A codec makes room for the largest possible output, but only the actual output counts toward the limits.
        buffer.shrink_to(max_capacity_kept(self.buffers_in_use));
        self.buffered_bytes += buffer.len();

        match self.buffers.get_mut(self.buffers_in_use) {
            Some(slot) => *slot = buffer,
            None => self.buffers.push(buffer),
        }
        self.buffers_in_use += 1;
        self.buffers_in_use as u32 - 1
    }

    /// The total size of all buffers in bytes.
    pub fn buffered_bytes(&self) -> usize {
        self.buffered_bytes
    }

    /// Empties the buffer that was stored last, and removes the last event, which must be the only one that refers to it.
    pub(crate) fn discard_last_buffer(&mut self) {
        self.events.pop();
        self.buffers_in_use -= 1;
        let buffer = &mut self.buffers[self.buffers_in_use];
        self.buffered_bytes -= buffer.len();
        buffer.clear();
        buffer.shrink_to(max_capacity_kept(self.buffers_in_use));
    }

    /// The memory in bytes that remains for records. Buffers count twice, because Wireshark gets a copy of them.
    #[inline]
    fn free_memory(&self) -> usize {
        let used = (self.events.len() + self.reserved_events) * size_of::<TapeEvent>() + 2 * self.buffered_bytes;
        self.max_memory.saturating_sub(used)
    }

    /// The number of bytes that a further buffer may have. This leaves a third of the memory for its events.
    pub(crate) fn room_for_buffer(&self) -> usize {
        self.free_memory() / 3
    }

    /// Counts an event that depends on later messages as if it were there, so that all passes stop at the same record.
    pub(crate) fn reserve_event(&mut self) {
        self.reserved_events += 1;
    }

    #[inline]
    fn decoded_values(&self) -> usize {
        self.events.len() + self.reserved_events + self.discarded_events
    }

    /// Whether records have used up the budget or the memory of the message.
    #[inline]
    pub(crate) fn is_full_of_records(&self) -> bool {
        self.decoded_values() >= self.budget.values || self.free_memory() == 0
    }

    /// Records that the events from `first_event` on belong to records. They do not count toward the limit of the other
    /// fields, so the same fields are decoded whichever records are wanted.
    pub(crate) fn end_records(&mut self, first_event: usize) {
        self.record_events += self.events.len() - first_event;
    }

    /// Whether a limit has kept any part of the message from being decoded.
    pub fn is_limited(&self) -> bool {
        self.is_limited
    }

    /// The bytes of a buffer; empty if there is no buffer with this number.
    pub fn buffer(&self, number: u32) -> &[u8] {
        self.buffers.get(number as usize).map_or(&[], Vec::as_slice)
    }

    /// Takes a buffer out, so that it can be read while the tape is written to. Hand it back with
    /// [`return_buffer`](Tape::return_buffer).
    pub(crate) fn take_buffer(&mut self, number: u32) -> Vec<u8> {
        self.buffers
            .get_mut(number as usize)
            .map(std::mem::take)
            .unwrap_or_default()
    }

    /// Puts back a buffer from [`take_buffer`](Tape::take_buffer).
    pub(crate) fn return_buffer(&mut self, number: u32, buffer: Vec<u8>) {
        if let Some(slot) = self.buffers.get_mut(number as usize) {
            *slot = buffer;
        }
    }

    /// Appends a [`TapeEvent::Buffer`].
    pub(crate) fn switch_to_buffer(&mut self, number: u32, len: u32) {
        self.events.push(TapeEvent::Buffer { number, len });
    }

    /// The events so far.
    pub fn events(&self) -> &[TapeEvent] {
        &self.events
    }

    /// Marks the start of the body of a message: what was appended before is its size prefix and its header.
    pub fn begin_body(&mut self) {
        self.body_start = self.events.len();
    }

    /// The events of the body, and all events after it.
    pub fn body(&self) -> &[TapeEvent] {
        self.events.get(self.body_start..).unwrap_or_default()
    }

    /// Iterates over the faults. Most messages have none, and then nothing is searched.
    pub fn faults(&self) -> impl Iterator<Item = LocatedFault> {
        let events: &[TapeEvent] = if self.fault_count > 0 { &self.events } else { &[] };
        events.iter().filter_map(|event| match *event {
            TapeEvent::Fault { field, at, len, fault } => Some(LocatedFault {
                field,
                range: ByteRange { at, len },
                fault,
            }),
            _ => None,
        })
    }

    /// The first fault for which `is_wanted` holds, outside of the nodes of the fields for which `is_skipped` holds.
    #[inline]
    pub fn find_fault(
        &self,
        is_skipped: impl Fn(FieldId) -> bool,
        is_wanted: impl Fn(Fault) -> bool,
    ) -> Option<LocatedFault> {
        if self.fault_count == 0 {
            return None;
        }
        let mut position = 0;
        loop {
            match *self.events.get(position)? {
                TapeEvent::Open { field, events, .. } if is_skipped(field) => position += events as usize,
                TapeEvent::Fault { field, at, len, fault } if is_wanted(fault) => {
                    return Some(LocatedFault {
                        field,
                        range: ByteRange { at, len },
                        fault,
                    });
                }
                _ => position += 1,
            }
        }
    }

    /// Where and why decoding stopped early, or `None` if it reached the end of the message.
    pub fn stop(&self) -> Option<DecodeStop> {
        self.stop
    }

    /// Appends the start of a node whose end is not known yet.
    #[inline]
    pub(crate) fn open(&mut self, field: FieldId, at: u32, prefix: u8, count: u32) -> OpenNode {
        self.events.push(TapeEvent::Open {
            field,
            at,
            len: u32::from(prefix),
            prefix,
            count,
            events: 1,
        });
        OpenNode(self.events.len() - 1)
    }

    /// Appends the end of `node`, at offset `end`.
    #[inline]
    pub(crate) fn close(&mut self, node: OpenNode, end: u32) {
        self.events.push(TapeEvent::Close);
        let total_events = self.events.len();
        if let Some(TapeEvent::Open { at, len, events, .. }) = self.events.get_mut(node.0) {
            *len = end - *at;
            *events = (total_events - node.0) as u32;
        }
    }

    /// Closes the node of a message, and stores in it the number of nonzero error codes and throttle times.
    pub(crate) fn close_message(&mut self, node: OpenNode, end: u32, errors_and_throttles: u32) {
        if errors_and_throttles > 0 {
            if let Some(TapeEvent::Open { count, .. }) = self.events.get_mut(node.0) {
                *count = errors_and_throttles;
            }
        }
        self.close(node, end);
    }

    /// Appends a node without content that takes `prefix` bytes.
    #[inline]
    pub(crate) fn empty_node(&mut self, field: FieldId, at: u32, prefix: u8) {
        self.events.push(TapeEvent::Open {
            field,
            at,
            len: u32::from(prefix),
            prefix,
            count: 0,
            events: 2,
        });
        self.events.push(TapeEvent::Close);
    }

    /// Appends a value.
    #[inline]
    pub(crate) fn leaf(&mut self, field: FieldId, at: u32, len: u32, value: FieldValue) {
        self.events.push(TapeEvent::Leaf { field, at, len, value });
    }

    /// Marks the text or bytes of the event at `position` as secret. Other events are left alone.
    pub fn hide(&mut self, position: usize) {
        let Some(TapeEvent::Leaf { value, .. }) = self.events.get_mut(position) else {
            return;
        };
        if let FieldValue::Text { prefix } | FieldValue::Bytes { prefix } = *value {
            *value = FieldValue::Hidden { prefix };
        }
    }

    /// Appends a fault. The number of faults is limited, with a higher limit for warnings and errors. The fault that
    /// stopped decoding is always added.
    pub fn add_fault(&mut self, field: FieldId, at: u32, len: u32, fault: Fault) {
        self.is_limited |= fault.is_limit();
        let limit = if fault.expert_info().severity > Severity::Note {
            MAX_ERRORS
        } else {
            MAX_NOTES
        };
        if self.fault_count < limit || self.stop.is_some() {
            self.fault_count += 1;
            self.events.push(TapeEvent::Fault { field, at, len, fault });
        }
    }

    /// The number of events. Also a position for [`rewind`](Tape::rewind).
    pub fn len(&self) -> usize {
        self.events.len()
    }

    /// Allows one event for each byte of the message that has been read. Kafka's own messages have fewer, however large
    /// the cluster is. Only messages crafted to exhaust memory have more.
    #[inline]
    pub(crate) fn raise_event_limit(&mut self, bytes_read: u32) {
        let new_limit = (bytes_read as usize).min(MAX_EVENT_LIMIT);
        self.event_limit = self.event_limit.max(new_limit);
    }

    /// Whether the number of events outside of records has reached the limit.
    #[inline]
    pub(crate) fn is_full(&self) -> bool {
        self.events.len() >= self.event_limit + self.record_events
    }

    /// The fault to report when the tape [is full](Tape::is_full).
    pub(crate) fn limit_fault(&self) -> Fault {
        Fault::TooManyValues {
            limit: self.event_limit as u32,
        }
    }

    /// The fault to report when the tape [is full of records](Tape::is_full_of_records).
    pub(crate) fn record_limit_fault(&self) -> Fault {
        Fault::TooManyValues {
            limit: self.decoded_values() as u32,
        }
    }

    /// Whether there are no events.
    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Removes all events after the first `len`, and the reason why decoding stopped.
    pub fn rewind(&mut self, len: usize) {
        if self.fault_count > 0 {
            // The faults of a failed attempt must not count toward the limits.
            let removed = self.events.get(len..).unwrap_or_default();
            self.fault_count -= removed
                .iter()
                .filter(|event| matches!(event, TapeEvent::Fault { .. }))
                .count();
        }
        self.discarded_events += self.events.len().saturating_sub(len);
        self.events.truncate(len);
        self.stop = None;
    }

    /// Restores the stop that was set before a nested message was read.
    pub(crate) fn set_stop(&mut self, stop: Option<DecodeStop>) {
        self.stop = stop;
    }

    /// Records where decoding stopped. Only the first call has an effect.
    #[cold]
    pub(crate) fn record_stop(&mut self, at: u32, why: StopReason) {
        self.record_stop_in(None, at, why);
    }

    /// Like [`record_stop`](Tape::record_stop), with the value whose content is missing.
    #[cold]
    pub(crate) fn record_stop_in(&mut self, value: Option<IncompleteValue>, at: u32, reason: StopReason) {
        self.stop.get_or_insert(DecodeStop { at, reason, value });
    }
}

/// Read access to the values of a message or struct on a tape. Fields are addressed by their ordinal
/// ([`FieldId::ord`]), which is for code that handles any message. To read a known field, use [`crate::views`].
#[derive(Clone, Copy, Debug, Default)]
pub struct StructView<'a> {
    events: &'a [TapeEvent],
    pdu: &'a [u8],
    message: u16,
    index: Option<&'a FieldIndex>,
}

/// The position of the first event of each direct field of a struct, so that a view does not have to search.
#[derive(Debug)]
pub struct FieldIndex([u32; FieldIndex::FIELDS]);

impl FieldIndex {
    /// The number of fields in the index. Fields with a higher `ord` are searched for.
    const FIELDS: usize = 64;

    /// Builds the index of a view.
    pub fn new(view: &StructView) -> FieldIndex {
        let mut positions = [u32::MAX; FieldIndex::FIELDS];
        for (position, ord) in view.direct_fields() {
            if let Some(first) = positions.get_mut(usize::from(ord)) {
                *first = (*first).min(position as u32);
            }
        }
        FieldIndex(positions)
    }
}

/// The direct fields of a message or struct, as pairs of event position and `ord`. The content of arrays and structs is
/// skipped, but tagged fields are included.
#[derive(Clone, Debug)]
struct DirectFields<'a> {
    events: &'a [TapeEvent],
    message: u16,
    position: usize,
}

impl Iterator for DirectFields<'_> {
    type Item = (usize, u16);

    fn next(&mut self) -> Option<(usize, u16)> {
        loop {
            let position = self.position;
            match *self.events.get(position)? {
                // The struct itself.
                TapeEvent::Open { .. } if position == 0 => self.position += 1,
                TapeEvent::Open { field, events, .. } if field.message == self.message && field.ord > 0 => {
                    self.position += events as usize;
                    return Some((position, field.ord));
                }
                TapeEvent::Leaf { field, .. } if field.message == self.message => {
                    self.position += 1;
                    return Some((position, field.ord));
                }
                _ => self.position += 1,
            }
        }
    }
}

/// The elements of an array. The view covers the remaining ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct ArrayElements<'a>(StructView<'a>);

impl<'a> Iterator for ArrayElements<'a> {
    type Item = StructView<'a>;

    #[inline]
    fn next(&mut self) -> Option<StructView<'a>> {
        loop {
            let event_count = match *self.0.events.first()? {
                TapeEvent::Open { events, .. } => events as usize,
                _ => 1,
            };
            let (element, rest) = self.0.events.split_at_checked(event_count)?;
            self.0.events = rest;

            let is_element = !matches!(
                element,
                [TapeEvent::Close | TapeEvent::Fault { .. } | TapeEvent::Buffer { .. }]
            );
            if is_element {
                return Some(StructView {
                    events: element,
                    ..self.0
                });
            }
        }
    }
}

/// A value that a [`StructView`] has found, with its bytes and its position in the PDU.
#[derive(Clone, Copy, Debug)]
pub struct FoundValue<'a> {
    /// Offset of its first byte.
    pub at: u32,
    /// The encoded bytes, including the length prefix.
    bytes: &'a [u8],
    /// The value as it is on the tape.
    pub value: FieldValue,
}

/// The content of a bytes field, without its length prefix. It is empty if the field is null.
#[derive(Clone, Copy, Debug, Default)]
pub struct BytesField<'a> {
    /// The length on the wire, in bytes.
    pub length: u32,
    /// The bytes that were captured.
    pub captured: &'a [u8],
}

impl<'a> StructView<'a> {
    /// A view of message number `message` in `events`, which were decoded from `pdu`.
    pub fn new(events: &'a [TapeEvent], pdu: &'a [u8], message: u16) -> StructView<'a> {
        StructView {
            events: message_events(events, message),
            pdu,
            message,
            index: None,
        }
    }

    /// A view of a message that is nested in another one, or `None` if `events` does not contain it.
    pub fn nested(events: &'a [TapeEvent], pdu: &'a [u8], message: u16) -> Option<StructView<'a>> {
        let root = FieldId { message, ord: 0 };
        let start = events
            .iter()
            .position(|event| matches!(event, TapeEvent::Open { field, .. } if *field == root))?;
        Some(StructView {
            events: node_events(&events[start..]),
            pdu,
            message,
            index: None,
        })
    }

    /// Returns this view with an index of its fields, which pays off if many fields are read.
    pub fn indexed(self, index: &'a FieldIndex) -> StructView<'a> {
        StructView {
            index: Some(index),
            ..self
        }
    }

    /// The events from the field `ord` on, or `None` if the field is absent.
    #[inline(always)]
    fn events_from(&self, ord: u16) -> Option<&'a [TapeEvent]> {
        let position = match self.index.and_then(|index| index.0.get(usize::from(ord))) {
            Some(position) => *position as usize,
            None => self.search(ord)?,
        };
        self.events.get(position..)
    }

    /// Finds a field without a search. That works if all fields before it in its struct are present and are leaves.
    #[inline]
    fn guess_position(&self, ord: u16) -> Option<usize> {
        let Some(TapeEvent::Open { field: parent, .. }) = self.events.first() else {
            return None;
        };
        let position = usize::from(ord.checked_sub(parent.ord)?);
        let wanted = FieldId {
            message: self.message,
            ord,
        };
        match *self.events.get(position)? {
            TapeEvent::Open { field, .. } | TapeEvent::Leaf { field, .. } if field == wanted => Some(position),
            _ => None,
        }
    }

    #[inline(never)]
    fn search(&self, ord: u16) -> Option<usize> {
        if let Some(position) = self.guess_position(ord) {
            return Some(position);
        }
        let (position, _) = self.direct_fields().find(|(_, field_ord)| *field_ord == ord)?;
        Some(position)
    }

    fn direct_fields(&self) -> DirectFields<'a> {
        DirectFields {
            events: self.events,
            message: self.message,
            position: 0,
        }
    }

    /// Whether this is a message with a nonzero error code or throttle time, at any depth. The decoder counts these, so
    /// that the many messages without one need not be searched.
    pub fn has_error_or_throttle(&self) -> bool {
        match self.events.first() {
            Some(TapeEvent::Open { field, count, .. }) => field.is_root() && *count > 0,
            _ => false,
        }
    }

    /// The id of the message that the view belongs to.
    #[inline]
    pub fn message(&self) -> u16 {
        self.message
    }

    /// The id of the message or struct.
    #[inline]
    pub fn id(&self) -> FieldId {
        match self.events.first() {
            Some(TapeEvent::Open { field, .. }) if field.message == self.message => *field,
            // Decoding has stopped before the message.
            _ => FieldId {
                message: self.message,
                ord: 0,
            },
        }
    }

    /// The events that the view covers.
    pub fn events(&self) -> &'a [TapeEvent] {
        self.events
    }

    /// The bytes that the offsets refer to.
    pub fn pdu(&self) -> &'a [u8] {
        self.pdu
    }

    /// The direct values in wire order, each with its `ord`. Values in nested arrays and structs are not included.
    pub(crate) fn leaves(&self) -> impl Iterator<Item = (u16, FoundValue<'a>)> + use<'a> {
        let view = StructView { index: None, ..*self };
        self.direct_fields().filter_map(move |(position, ord)| {
            let value = view.value_of(view.events.get(position)?)?;
            Some((ord, value))
        })
    }

    /// Whether the field `ord` is there. It is not if the version lacks it, or if decoding has stopped before it.
    pub fn has(&self, ord: u16) -> bool {
        self.events_from(ord).is_some()
    }

    /// The value of the field `ord`, or `None` if it is absent or not a leaf.
    #[inline(always)]
    pub fn find(&self, ord: u16) -> Option<FoundValue<'a>> {
        self.value_of(self.events_from(ord)?.first()?)
    }

    #[inline]
    fn value_of(&self, event: &TapeEvent) -> Option<FoundValue<'a>> {
        match *event {
            TapeEvent::Leaf { at, len, value, .. } => Some(FoundValue {
                at,
                bytes: self.pdu.get(at as usize..(at + len) as usize)?,
                value,
            }),
            _ => None,
        }
    }

    /// The value of a view that covers a single leaf.
    #[inline]
    pub(crate) fn as_value(&self) -> Option<FoundValue<'a>> {
        self.value_of(self.events.first()?)
    }

    /// A view of the field `ord`, whatever its type is, or `None` if it is absent.
    #[inline]
    pub(crate) fn child(&self, ord: u16) -> Option<StructView<'a>> {
        Some(StructView {
            events: node_events(self.events_from(ord)?),
            index: None,
            ..*self
        })
    }

    /// The elements of a view that covers an array.
    #[inline]
    pub(crate) fn elements(self) -> ArrayElements<'a> {
        let events = self.events.get(1..).unwrap_or_default();
        ArrayElements(StructView { events, ..self })
    }

    /// All values at any depth, in wire order. Each has the id of its field.
    pub fn all_values(&self) -> impl Iterator<Item = (FieldId, FoundValue<'a>)> + use<'a> {
        let view = *self;
        self.events.iter().filter_map(move |event| match event {
            TapeEvent::Leaf { field, .. } => Some((*field, view.value_of(event)?)),
            _ => None,
        })
    }

    /// The elements of the array `ord`, if they are plain values.
    pub fn values(&self, ord: u16) -> impl Iterator<Item = FoundValue<'a>> + Clone + use<'a> {
        self.structs(ord).filter_map(|element| element.as_value())
    }

    /// The elements of the array `ord`, if they are structs.
    pub fn structs(&self, ord: u16) -> impl Iterator<Item = StructView<'a>> + Clone + use<'a> {
        self.child(ord).unwrap_or_default().elements()
    }

    /// A view of the struct `ord`, or `None` if it is null or absent.
    pub fn nested_struct(&self, ord: u16) -> Option<StructView<'a>> {
        self.child(ord)
            .filter(|child| matches!(child.events, [TapeEvent::Open { .. }, ..]))
    }

    /// The direct arrays in wire order: the `ord` and the declared number of elements.
    pub(crate) fn arrays(&self) -> impl Iterator<Item = (u16, u32)> + use<'a> {
        let events = self.events;
        self.direct_fields()
            .filter_map(move |(position, ord)| match events.get(position)? {
                // This excludes plain structs. Nullable structs and decoded bytes fields pass, with a count of 0.
                TapeEvent::Open { count, prefix: 1.., .. } => Some((ord, *count)),
                _ => None,
            })
    }

    /// The declared number of elements of the array `ord`, or `None` if it is null or absent.
    pub fn count(&self, ord: u16) -> Option<u32> {
        match *self.events_from(ord)?.first()? {
            TapeEvent::Open { count, .. } => Some(count),
            _ => None,
        }
    }

    /// The bytes field `ord`, whether its content was decoded or not. Returns `None` if the field is absent.
    pub fn bytes_field(&self, ord: u16) -> Option<BytesField<'a>> {
        let (at, len, prefix) = match *self.events_from(ord)?.first()? {
            TapeEvent::Open { at, len, prefix, .. } => (at, len, prefix),
            TapeEvent::Leaf { at, len, value, .. } if value != FieldValue::Null => (at, len, value.prefix()),
            _ => return Some(BytesField::default()),
        };
        let end = (at as usize).saturating_add(len as usize).min(self.pdu.len());
        Some(BytesField {
            length: len.saturating_sub(prefix.into()),
            captured: self.pdu.get(at as usize + usize::from(prefix)..end).unwrap_or_default(),
        })
    }

    /// The bytes that the view covers.
    pub fn range(&self) -> ByteRange {
        match self.events.first() {
            Some(&TapeEvent::Open { at, len, .. }) => ByteRange { at, len },
            _ => ByteRange::WHOLE_PDU,
        }
    }

    /// The integer in the field `ord`, or `None` if the field is absent or has another type.
    #[inline(always)]
    pub(crate) fn int(&self, ord: u16) -> Option<i64> {
        match self.events_from(ord)?.first()? {
            TapeEvent::Leaf {
                value: FieldValue::Int(value),
                ..
            } => Some(*value),
            _ => None,
        }
    }

    /// The boolean in the field `ord`, or `None` if the field is absent or has another type.
    pub(crate) fn boolean(&self, ord: u16) -> Option<bool> {
        match self.events_from(ord)?.first()? {
            TapeEvent::Leaf {
                value: FieldValue::Bool(byte),
                ..
            } => Some(*byte != 0),
            _ => None,
        }
    }

    /// The string in the field `ord` without its length prefix, or `None` if it is absent, null, hidden or of another
    /// type.
    #[inline(always)]
    pub(crate) fn text(&self, ord: u16) -> Option<&'a [u8]> {
        match *self.events_from(ord)?.first()? {
            TapeEvent::Leaf {
                at,
                len,
                value: FieldValue::Text { prefix },
                ..
            } => self.pdu.get((at + u32::from(prefix)) as usize..(at + len) as usize),
            _ => None,
        }
    }

    /// The UUID in the field `ord`, or `None` if the field is absent or has another type.
    pub fn uuid(&self, ord: u16) -> Option<[u8; 16]> {
        self.find(ord)?.uuid()
    }
}

impl<'a> FoundValue<'a> {
    /// The bytes that the value covers.
    pub fn range(&self) -> ByteRange {
        ByteRange {
            at: self.at,
            len: self.bytes.len() as u32,
        }
    }

    /// The value as an integer, or `None` if it has another type.
    pub fn int(&self) -> Option<i64> {
        if let FieldValue::Int(value) = self.value {
            Some(value)
        } else {
            None
        }
    }

    /// The value as a string without its length prefix, or `None` if it is null, hidden or of another type.
    pub fn text(&self) -> Option<&'a [u8]> {
        match self.value {
            FieldValue::Text { prefix } => self.bytes.get(usize::from(prefix)..),
            _ => None,
        }
    }

    /// The bytes after the length prefix; empty if they are hidden.
    pub fn payload(&self) -> &'a [u8] {
        if let FieldValue::Hidden { .. } = self.value {
            &[]
        } else {
            self.bytes_even_if_hidden()
        }
    }

    /// The bytes after the length prefix, even if they are secret. Only for code that knows which part of a secret may
    /// be shown.
    pub fn bytes_even_if_hidden(&self) -> &'a [u8] {
        self.bytes.get(usize::from(self.value.prefix())..).unwrap_or_default()
    }

    /// The number of bytes after the length prefix.
    pub fn size(&self) -> usize {
        self.bytes_even_if_hidden().len()
    }

    /// The value as a UUID, or `None` if it has another type.
    pub fn uuid(&self) -> Option<[u8; 16]> {
        match self.value {
            FieldValue::Uuid => self.bytes.first_chunk().copied(),
            _ => None,
        }
    }
}

/// A range of bytes in a PDU, for example the one that a finding is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ByteRange {
    /// Offset of the first byte.
    pub at: u32,
    /// Number of bytes.
    pub len: u32,
}

impl ByteRange {
    /// A special value that stands for the whole PDU.
    pub const WHOLE_PDU: ByteRange = ByteRange { at: 0, len: 0 };
}

/// The events of a message in its PDU, without those of the size prefix and the header.
fn message_events(events: &[TapeEvent], message: u16) -> &[TapeEvent] {
    let mut rest = events;
    while let Some(TapeEvent::Open { field, .. }) = rest.first() {
        if *field == (FieldId { message, ord: 0 }) {
            return rest;
        }
        rest = &rest[node_events(rest).len()..];
    }
    events
}

/// The bytes of a value without its length prefix; empty if they were not all captured.
#[inline]
pub fn payload(pdu: &[u8], at: u32, len: u32, prefix: u8) -> &[u8] {
    pdu.get(at as usize + usize::from(prefix)..(at + len) as usize)
        .unwrap_or_default()
}

/// Whether the node at the start of `events` contains something hidden. Its own bytes must then be hidden, too.
pub fn contains_hidden(events: &[TapeEvent]) -> bool {
    node_events(events).iter().any(|event| {
        matches!(
            event,
            TapeEvent::Leaf {
                value: FieldValue::Hidden { .. },
                ..
            }
        )
    })
}

/// Whether the events have no fault of severity `Error`. Kafka rejects a message with such a fault.
pub fn is_sound(events: &[TapeEvent]) -> bool {
    !events
        .iter()
        .any(|event| matches!(event, TapeEvent::Fault { fault, .. } if fault.expert_info().severity == Severity::Error))
}

/// The events of the node at the start of `events`, including both ends.
#[inline]
pub fn node_events(events: &[TapeEvent]) -> &[TapeEvent] {
    let event_count = match events.first() {
        Some(TapeEvent::Open { events, .. }) => *events as usize,
        Some(_) => 1,
        None => 0,
    };
    events.get(..event_count).unwrap_or(events)
}
