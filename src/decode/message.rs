//! Decodes a message according to the plan of its version. This one function works for all messages.
//!
//! The input is not trusted. Every loop consumes bytes, a count is compared with the number of bytes left before it is used, no
//! value in a message determines the size of an allocation, and the schema limits the nesting. After a fault, the tape is
//! balanced and contains everything before the fault.

pub use super::context::{ChunkStart, DecodeContext, ForwardedMessage, RecordsWanted, Stopped};
use super::nested::NestedMessage;
use super::plan::{DecodeStep, Encoding, LengthEncoding, plan};
use super::records::BatchDecoder;
use super::{connect, secrets};
use crate::bytes::fault::{BatchPart, Fault, StopReason};
use crate::bytes::reader::{ByteReader, HasReader, zigzag_decode};
use crate::bytes::tape::{FieldId, FieldValue, Tape, is_sound};
use crate::schema::messages::FETCH_SNAPSHOT_RESPONSE;
use crate::schema::{FieldContent, MessageSpec, header};

/// The name and the reserved id of the topic with the metadata log (Kafka's `Topic.CLUSTER_METADATA_TOPIC_NAME` and
/// `Uuid.METADATA_TOPIC_ID`).
pub const METADATA_TOPIC: &[u8] = b"__cluster_metadata";
/// See [`METADATA_TOPIC`].
pub const METADATA_TOPIC_ID: [u8; 16] = 1u128.to_be_bytes();

/// The protocol type of consumer groups (Kafka's `ConsumerProtocol.PROTOCOL_TYPE`).
const CONSUMER: &[u8] = b"consumer";

/// Kafka's maximum string length. Lengths had 16 bits before they became varints.
const MAX_STRING: usize = 0x7fff;

/// Decodes `message` in `version` from the position of `reader`, without a context.
///
/// # Errors
/// As for [`decode_with_context`].
pub fn decode(
    message: &'static MessageSpec,
    version: i16,
    reader: &mut ByteReader,
    tape: &mut Tape,
) -> Result<(), Stopped> {
    decode_with_context(&mut DecodeContext::default(), message, version, reader, tape)
}

/// Decodes `message` in `version` from the position of `reader`.
///
/// # Errors
/// [`Stopped`] if bytes are missing, or if a fault makes it impossible to find the next value. [`Tape::stop`] returns the
/// position. Unless only the capture ends there, the tape also contains a note with the fault.
pub fn decode_with_context(
    context: &mut DecodeContext,
    message: &'static MessageSpec,
    version: i16,
    reader: &mut ByteReader,
    tape: &mut Tape,
) -> Result<(), Stopped> {
    let start = tape.len();
    context.may_contain_secrets |= message.secret;
    let mut walk = MessageDecoder {
        message: message.id,
        reader: *reader,
        tape,
        context,
        errors_and_throttles: 0,
        may_be_consumer: true,
        is_metadata_log: false,
    };
    let mark = walk.tape.open(message.field_id(0), walk.reader.pos(), 0, 0);
    let done = walk.structure(plan(message, version));
    let refusals = walk.errors_and_throttles;
    *reader = walk.reader;
    tape.close_message(mark, reader.pos(), refusals);
    if context.may_contain_secrets {
        // Nobody knows where a header should end.
        let is_damaged = done.is_err() || reader.remaining() > 0 || header::is_framing(message.id);
        if is_damaged || message.configs {
            secrets::hide(tape, start, (message, version), reader.captured(), is_damaged);
        }
    }
    done
}

struct MessageDecoder<'w, 'a> {
    message: u16,
    /// A local copy, which is faster. The caller's reader is updated at the end.
    reader: ByteReader<'a>,
    tape: &'w mut Tape,
    context: &'w mut DecodeContext,
    /// The number of values that refuse something.
    errors_and_throttles: u32,
    /// False if the message names another protocol type than `consumer`. SyncGroup names none before v5, and the response to JoinGroup none
    /// before v7. Most clients other than Java's use these versions.
    may_be_consumer: bool,
    /// Whether the following batches belong to the metadata log.
    is_metadata_log: bool,
}

impl<'a> HasReader<'a> for MessageDecoder<'_, 'a> {
    fn reader(&mut self) -> &mut ByteReader<'a> {
        &mut self.reader
    }
}

impl MessageDecoder<'_, '_> {
    /// Whether this is the message being decoded.
    fn is_of(&self, message: &MessageSpec) -> bool {
        self.message == message.id
    }

    /// Decodes the fields of a struct.
    fn structure(&mut self, steps: &[DecodeStep]) -> Result<(), Stopped> {
        self.structure_inlined(steps)
    }

    /// The same, without the cost of a call. Only for the loop over the elements of an array.
    #[inline(always)]
    fn structure_inlined(&mut self, steps: &[DecodeStep]) -> Result<(), Stopped> {
        for step in steps {
            self.value(step)?;
        }
        Ok(())
    }

    #[inline(always)]
    fn value(&mut self, step: &DecodeStep) -> Result<(), Stopped> {
        let id = step.id;
        match step.encoding {
            Encoding::Int8 => self.number(id, |[byte]: [u8; 1]| i64::from(byte as i8)),
            Encoding::Int16 => self.number(id, |bytes| i64::from(i16::from_be_bytes(bytes))),
            Encoding::ErrorCode => self.error_or_throttle(id, |bytes| i64::from(i16::from_be_bytes(bytes))),
            Encoding::ThrottleTime => self.error_or_throttle(id, |bytes| i64::from(i32::from_be_bytes(bytes))),
            Encoding::Uint16 => self.number(id, |bytes| i64::from(u16::from_be_bytes(bytes))),
            Encoding::Int32 => self.number(id, |bytes| i64::from(i32::from_be_bytes(bytes))),
            Encoding::Uint32 => self.number(id, |bytes| i64::from(u32::from_be_bytes(bytes))),
            Encoding::Int64 => self.number(id, i64::from_be_bytes),
            Encoding::Uvarint => self.varint_leaf(id).map(|_| ()),
            Encoding::Varint => self.zigzag(id),
            Encoding::Varlong => self.zigzag_long(id),
            Encoding::Bool => self.boolean(id),
            Encoding::Uuid => self.uuid(step),
            Encoding::String(LengthEncoding::Compact) => match self.reader.short_compact_string() {
                Some(text) => self.text(step, text, 1),
                None => self.string(step, LengthEncoding::Compact),
            },
            Encoding::String(length) => self.string(step, length),
            Encoding::Rest => self.rest(id),
            // Empty values are frequent in Fetch responses.
            Encoding::Bytes(LengthEncoding::Compact) | Encoding::Records(LengthEncoding::Compact)
                if self.reader.skip_byte_if(1) =>
            {
                self.tape
                    .leaf(id, self.reader.pos() - 1, 1, FieldValue::Bytes { prefix: 1 });
                Ok(())
            }
            Encoding::Bytes(length) | Encoding::Records(length) | Encoding::Secret(length) => self.bytes(step, length),
            Encoding::Array(LengthEncoding::Compact) if self.reader.skip_byte_if(1) => {
                self.tape.empty_node(id, self.reader.pos() - 1, 1);
                Ok(())
            }
            Encoding::Array(length) => self.array(step, length),
            Encoding::NullableStruct => self.nullable(step),
            Encoding::Struct => {
                let mark = self.tape.open(id, self.reader.pos(), 0, 0);
                let done = self.structure(&step.children);
                self.tape.close(mark, self.reader.pos());
                done
            }
            Encoding::Tags => self.tagged_section(step),
        }
    }

    /// Decodes a tagged field section. It is usually empty.
    #[inline(always)]
    fn tagged_section(&mut self, step: &DecodeStep) -> Result<(), Stopped> {
        let at = self.reader.pos();
        match self.reader.skip_byte_if(0) {
            true => {
                self.tape.empty_node(header::TAGGED_FIELDS, at, 1);
                Ok(())
            }
            false => self.tagged_fields(&step.children),
        }
    }

    #[inline(always)]
    fn number<const N: usize>(&mut self, id: FieldId, read: impl Fn([u8; N]) -> i64) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let value = read(self.take(id)?);
        self.tape.leaf(id, at, N as u32, FieldValue::Int(value));
        Ok(())
    }

    /// Decodes a number that refuses something if it is not 0.
    #[inline(always)]
    fn error_or_throttle<const N: usize>(&mut self, id: FieldId, read: impl Fn([u8; N]) -> i64) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let value = read(self.take(id)?);
        self.errors_and_throttles += u32::from(value != 0);
        self.tape.leaf(id, at, N as u32, FieldValue::Int(value));
        Ok(())
    }

    #[inline(always)]
    fn uuid(&mut self, step: &DecodeStep) -> Result<(), Stopped> {
        let at = self.reader.pos();
        match self.reader.bytes(16) {
            Ok(uuid) => {
                self.tape.leaf(step.id, at, 16, FieldValue::Uuid);
                if step.has_content {
                    self.record_context(step, uuid);
                }
                Ok(())
            }
            Err(halt) => self.stop(step.id, halt),
        }
    }

    fn boolean(&mut self, id: FieldId) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let [byte] = self.take(id)?;
        self.tape.leaf(id, at, 1, FieldValue::Bool(byte));
        if byte > 1 {
            self.tape.add_fault(id, at, 1, Fault::OddBool { byte });
        }
        Ok(())
    }

    /// Decodes a nullable struct. It starts with an extra byte, which is negative for null (Kafka's generated `read`).
    fn nullable(&mut self, step: &DecodeStep) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let [present] = self.take(step.id)?;
        if (present as i8) < 0 {
            return self.null(step, at, 1);
        }
        let mark = self.tape.open(step.id, at, 1, 0);
        let done = self.structure(&step.children);
        self.tape.close(mark, self.reader.pos());
        done
    }

    /// Decodes bytes after their length. As a part of [`MessageDecoder::value`], it would make all other values slower.
    #[inline(never)]
    fn bytes(&mut self, step: &DecodeStep, length: LengthEncoding) -> Result<(), Stopped> {
        let id = step.id;
        let at = self.reader.pos();
        let (len, prefix) = match self.length(step, length)? {
            (Some(len), prefix) => (len, prefix),
            (None, prefix) => return self.null(step, at, prefix),
        };
        if matches!(step.encoding, Encoding::Records(_)) && self.batches(id, at, prefix, len) {
            return Ok(());
        }
        if step.has_content && self.holds(step, at, prefix, len) {
            return Ok(());
        }
        match self.reader.bytes(u64::from(len)) {
            Ok(_) => {
                self.tape.leaf(
                    id,
                    at,
                    u32::from(prefix) + len,
                    FieldValue::raw(prefix, self.may_be_secret(step)),
                );
                Ok(())
            }
            Err(_) => self.stop_at_truncated_value(id, at, prefix, len),
        }
    }

    /// Whether the bytes of a field are secret, or may contain a secret if they were not decoded.
    fn may_be_secret(&self, step: &DecodeStep) -> bool {
        match step.encoding {
            Encoding::Secret(_) => true,
            Encoding::Records(_) => self.is_metadata_log,
            _ => step.has_content && matches!(step.content(), FieldContent::Request | FieldContent::Response),
        }
    }

    /// The value does not fit as a whole, so decoding stops at its start.
    #[cold]
    fn stop_at_truncated_value(&mut self, id: FieldId, at: u32, prefix: u8, len: u32) -> Result<(), Stopped> {
        self.reader.rewind(at);
        let halt = self.reader.shortage(u64::from(prefix) + u64::from(len));
        self.stop(id, halt)
    }

    fn string(&mut self, step: &DecodeStep, length: LengthEncoding) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let (len, prefix) = match self.length(step, length)? {
            (Some(len), prefix) => (len, prefix),
            (None, prefix) => return self.null(step, at, prefix),
        };
        match self.reader.bytes(u64::from(len)) {
            Ok(text) => self.text(step, text, prefix),
            Err(_) => self.stop_at_truncated_value(step.id, at, prefix, len),
        }
    }

    /// Adds a string that was read together with its length.
    #[inline(always)]
    fn text(&mut self, step: &DecodeStep, text: &[u8], prefix: u8) -> Result<(), Stopped> {
        let len = u32::from(prefix) + text.len() as u32;
        let at = self.reader.pos() - len;
        self.tape.leaf(step.id, at, len, FieldValue::Text { prefix });
        if step.has_content {
            self.record_context(step, text);
        }
        if text.len() > MAX_STRING || !is_ascii(text) {
            self.add_text_faults(step.id, at, prefix, text);
        }
        Ok(())
    }

    /// Remembers a value that other fields depend on.
    #[inline(never)]
    fn record_context(&mut self, step: &DecodeStep, value: &[u8]) {
        match step.content() {
            FieldContent::ProtocolType => self.may_be_consumer = value == CONSUMER,
            FieldContent::TopicName => self.is_metadata_log = value == METADATA_TOPIC,
            FieldContent::TopicId => self.is_metadata_log = value == METADATA_TOPIC_ID,
            _ => {}
        }
    }

    /// Adds notes for a string that is too long or not valid UTF-8.
    #[cold]
    fn add_text_faults(&mut self, id: FieldId, at: u32, prefix: u8, text: &[u8]) {
        let prefix = u32::from(prefix);
        let len = text.len() as u32;
        if text.len() > MAX_STRING {
            self.tape.add_fault(id, at, prefix, Fault::StringTooLong { len });
        }
        if std::str::from_utf8(text).is_err() {
            self.tape.add_fault(id, at + prefix, len, Fault::InvalidUtf8);
        }
    }

    #[inline(never)]
    fn rest(&mut self, id: FieldId) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let len = self.reader.remaining();
        match self.reader.bytes(u64::from(len)) {
            Ok(_) => self
                .tape
                .leaf(id, at, len, FieldValue::raw(0, self.context.may_contain_secrets)),
            Err(halt) => return self.stop(id, halt),
        }
        Ok(())
    }

    fn array(&mut self, step: &DecodeStep, length: LengthEncoding) -> Result<(), Stopped> {
        let id = step.id;
        let at = self.reader.pos();
        let (count, prefix) = match self.length(step, length)? {
            (Some(count), prefix) => (count, prefix),
            (None, prefix) => return self.null(step, at, prefix),
        };
        let mark = self.tape.open(id, at, prefix, count);
        // Like Kafka, reject a count that is larger than the number of bytes left.
        let left = self.reader.remaining();
        let fits = count <= left;
        let done = if fits {
            self.elements(&step.children, count)
        } else {
            Ok(())
        };
        self.tape.close(mark, self.reader.pos());
        if fits {
            done
        } else {
            self.stop(
                id,
                StopReason::Fault(Fault::CountTooLarge {
                    count: u64::from(count),
                    left,
                }),
            )
        }
    }

    fn elements(&mut self, inside: &[DecodeStep], count: u32) -> Result<(), Stopped> {
        let [element] = inside else { return Ok(()) };
        let is_struct = element.encoding == Encoding::Struct;
        let steps = if is_struct { &*element.children } else { inside };
        for index in 0..count {
            self.check_event_limit(element.id)?;
            let mark = is_struct.then(|| self.tape.open(element.id, self.reader.pos(), 0, index));
            let done = self.structure_inlined(steps);
            if let Some(mark) = mark {
                self.tape.close(mark, self.reader.pos());
            }
            done?;
        }
        Ok(())
    }

    /// Decodes a tagged field section (KIP-482): a count, then tag, size and value of each field.
    fn tagged_fields(&mut self, known: &[DecodeStep]) -> Result<(), Stopped> {
        let id = header::TAGGED_FIELDS;
        let at = self.reader.pos();
        let count = self.varint(id)?;
        let mark = self.tape.open(id, at, (self.reader.pos() - at) as u8, count);
        let done = self.each_tagged_field(known, count);
        self.tape.close(mark, self.reader.pos());
        done
    }

    fn each_tagged_field(&mut self, all_known: &[DecodeStep], count: u32) -> Result<(), Stopped> {
        let mut before = None;
        for index in 0..count {
            self.check_event_limit(header::TAGGED_FIELD)?;
            let at = self.reader.pos();
            let tag = self.varint(header::TAG)?;
            let known = all_known.iter().find(|step| step.tag == Some(tag));
            let mark = known
                .is_none()
                .then(|| self.tape.open(header::TAGGED_FIELD, at, 0, index));
            let len = self.reader.pos() - at;
            self.tape.leaf(header::TAG, at, len, FieldValue::Int(i64::from(tag)));
            if let Some(before) = before.replace(tag).filter(|before| tag <= *before) {
                self.tape
                    .add_fault(header::TAG, at, len, Fault::TagOrder { tag, before });
            }
            let done = self.tagged_value(known);
            if let Some(mark) = mark {
                self.tape.close(mark, self.reader.pos());
            }
            done?;
        }
        Ok(())
    }

    /// Decodes size and value of a tagged field.
    fn tagged_value(&mut self, known: Option<&DecodeStep>) -> Result<(), Stopped> {
        let size = self.varint_leaf(header::TAG_SIZE)?;
        if size > self.reader.remaining() {
            let halt = self.reader.shortage(u64::from(size));
            return self.stop(header::TAG_DATA, halt);
        }
        self.with_limit(size, |part| match known {
            Some(step) => part.known_tagged_field(step),
            None => part.rest(header::TAG_DATA),
        })
    }

    fn known_tagged_field(&mut self, step: &DecodeStep) -> Result<(), Stopped> {
        self.structure(std::slice::from_ref(step))?;
        let left = self.reader.remaining();
        if left > 0 {
            self.tape
                .add_fault(step.id, self.reader.pos(), left, Fault::TagSize { left });
            self.rest(header::UNDECODED)?;
        }
        Ok(())
    }

    /// Reads the length of a string or bytes, or the count of an array. Returns `None` for null, and the size of the encoding.
    #[inline(always)]
    fn length(&mut self, step: &DecodeStep, length: LengthEncoding) -> Result<(Option<u32>, u8), Stopped> {
        match length {
            LengthEncoding::Compact => match self.reader.short_varint() {
                Some(value) => Ok((value.checked_sub(1), 1)),
                None => self.long_length(step),
            },
            LengthEncoding::Int16 => {
                let length = i16::from_be_bytes(self.take(step.id)?);
                Ok(self.signed_length(step.id, i32::from(length), 2))
            }
            LengthEncoding::Int32 => {
                let length = i32::from_be_bytes(self.take(step.id)?);
                Ok(self.signed_length(step.id, length, 4))
            }
        }
    }

    /// Reads a compact length of more than one byte.
    #[inline(never)]
    fn long_length(&mut self, step: &DecodeStep) -> Result<(Option<u32>, u8), Stopped> {
        let at = self.reader.pos();
        let value = self.long_varint(step.id)?;
        let prefix = (self.reader.pos() - at) as u8;
        // Kafka calculates with signed 32-bit numbers, and every negative length is null.
        let length = value.wrapping_sub(1) as i32;
        if length < -1 && step.nullable {
            self.tape
                .add_fault(step.id, at, u32::from(prefix), Fault::NegativeLength { length });
            return Ok((None, prefix));
        }
        Ok((value.checked_sub(1), prefix))
    }

    /// Every negative length is null in Kafka.
    fn signed_length(&mut self, id: FieldId, length: i32, prefix: u8) -> (Option<u32>, u8) {
        if length < -1 {
            let len = u32::from(prefix);
            self.tape
                .add_fault(id, self.reader.pos() - len, len, Fault::NegativeLength { length });
        }
        (u32::try_from(length).ok(), prefix)
    }

    /// Adds a null value. Kafka rejects the message if null is not allowed, but decoding can continue after it.
    #[inline(never)]
    fn null(&mut self, step: &DecodeStep, at: u32, prefix: u8) -> Result<(), Stopped> {
        self.tape.leaf(step.id, at, u32::from(prefix), FieldValue::Null);
        if !step.nullable {
            self.tape
                .add_fault(step.id, at, u32::from(prefix), Fault::NullNotAllowed);
        }
        Ok(())
    }

    /// Decodes a signed varint in zigzag encoding.
    fn zigzag(&mut self, id: FieldId) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let value = zigzag_decode(self.varint(id)?);
        self.tape
            .leaf(id, at, self.reader.pos() - at, FieldValue::Int(i64::from(value)));
        Ok(())
    }

    fn zigzag_long(&mut self, id: FieldId) -> Result<(), Stopped> {
        let at = self.reader.pos();
        match self.reader.varlong() {
            Ok(value) => {
                self.tape.leaf(id, at, self.reader.pos() - at, FieldValue::Int(value));
                Ok(())
            }
            Err(halt) => self.stop(id, halt),
        }
    }

    fn varint_leaf(&mut self, id: FieldId) -> Result<u32, Stopped> {
        let at = self.reader.pos();
        let value = self.varint(id)?;
        self.tape
            .leaf(id, at, self.reader.pos() - at, FieldValue::Int(i64::from(value)));
        Ok(value)
    }

    #[inline(always)]
    fn varint(&mut self, id: FieldId) -> Result<u32, Stopped> {
        match self.reader.short_varint() {
            Some(value) => Ok(value),
            None => self.long_varint(id),
        }
    }

    #[inline(never)]
    fn long_varint(&mut self, id: FieldId) -> Result<u32, Stopped> {
        match self.reader.varint() {
            Ok(varint) => {
                if let Some(oddity) = varint.fault {
                    let len = u32::from(varint.len);
                    self.tape.add_fault(id, self.reader.pos() - len, len, oddity);
                }
                Ok(varint.value)
            }
            Err(halt) => self.stop(id, halt),
        }
    }

    #[inline(always)]
    fn take<const N: usize>(&mut self, id: FieldId) -> Result<[u8; N], Stopped> {
        match self.reader.array() {
            Ok(bytes) => Ok(bytes),
            Err(halt) => self.stop(id, halt),
        }
    }

    fn check_event_limit(&mut self, id: FieldId) -> Result<(), Stopped> {
        if self.tape.is_full() && !self.context.is_record {
            self.tape.raise_event_limit(self.reader.pos());
        }
        if self.tape.is_full() {
            return self.stop(id, StopReason::Fault(self.tape.limit_fault()));
        }
        Ok(())
    }

    /// Stops decoding at the current value. A fault gets a note that covers all remaining bytes. These are shown undecoded, so
    /// that the surrounding nodes contain them.
    #[cold]
    fn stop<T>(&mut self, id: FieldId, why: StopReason) -> Result<T, Stopped> {
        let at = self.reader.pos();
        self.tape.record_stop(at, why);
        if let StopReason::Fault(fault) = why {
            self.tape.add_fault(id, at, self.reader.remaining(), fault);
            add_undecoded(
                &mut self.reader,
                self.tape,
                self.context.may_contain_secrets,
                self.context.records_wanted,
            );
        }
        Err(Stopped)
    }
}

impl MessageDecoder<'_, '_> {
    /// Decodes the content of the next `len` bytes. Returns false, and reads nothing, if it does not match.
    fn holds(&mut self, step: &DecodeStep, at: u32, prefix: u8, len: u32) -> bool {
        if len == 0 || u64::from(len) > u64::from(self.reader.captured_remaining()) {
            return false;
        }
        let before = self.tape.len();
        let mut inside = self.reader.limited(len);
        let mark = self.tape.open(step.id, at, prefix, 0);
        let fits = self.inside(step.content(), &mut inside)
            && inside.remaining() == 0
            && is_sound(&self.tape.events()[before..]);
        if fits {
            self.tape.close(mark, inside.pos());
            // Cannot fail, because all bytes were captured.
            let _ = self.reader.bytes(u64::from(len));
        } else {
            self.tape.rewind(before);
        }
        fits
    }

    fn inside(&mut self, holds: FieldContent, reader: &mut ByteReader) -> bool {
        let inside = NestedMessage {
            secret: self.context.may_contain_secrets,
            reader,
            tape: self.tape,
            decode_message: decode_with_context,
        };
        match holds {
            FieldContent::Request | FieldContent::Response if self.context.is_nested => false,
            FieldContent::Nothing | FieldContent::ProtocolType | FieldContent::TopicName | FieldContent::TopicId => {
                false
            }
            FieldContent::Versioned(message) => inside.versioned(message),
            FieldContent::OfConsumer(message) => self.may_be_consumer && inside.of_consumer(message),
            FieldContent::Request => {
                self.context.forwarded = inside.request();
                self.context.forwarded.is_some()
            }
            FieldContent::Response => {
                self.context.forwarded = self.context.forwarded_api.and_then(|api| inside.response(api));
                self.context.forwarded.is_some()
            }
        }
    }
}

impl MessageDecoder<'_, '_> {
    /// Decodes the batches in the next `len` bytes. Returns false, and reads nothing, if nobody needs the records or if they
    /// were not captured completely.
    fn batches(&mut self, id: FieldId, at: u32, prefix: u8, len: u32) -> bool {
        if len == 0 || len > self.reader.captured_remaining() {
            return false;
        }
        let wanted = (self.context.records_wanted)();
        match wanted {
            RecordsWanted::Nothing => return false,
            RecordsWanted::Metadata if !self.is_metadata_log => return false,
            RecordsWanted::Metadata | RecordsWanted::Faults | RecordsWanted::All => {}
        }
        let inside = self.reader.limited(len);
        let start = self.tape.len();
        let mark = self.tape.open(id, at, prefix, 0);
        // Without information about the chunk, assume that the start of the first batch is missing.
        let is_snapshot = self.is_of(&FETCH_SNAPSHOT_RESPONSE);
        let chunk = is_snapshot.then(|| {
            self.context
                .chunk
                .take()
                .unwrap_or(ChunkStart::Part(BatchPart::Unknown))
        });
        let mut batches = BatchDecoder {
            reader: inside,
            tape: self.tape,
            decode_message: decode_with_context,
            wanted,
            of_metadata: self.is_metadata_log,
            unpacked: None,
            is_chunk: chunk.is_some(),
        };
        match chunk {
            Some(chunk) => batches.chunk(chunk),
            None => batches.all(),
        }
        let end = batches.reader.pos();
        self.tape.close(mark, end);
        // Otherwise, nobody sees keys and values, or they are hidden anyway.
        if wanted == RecordsWanted::All && !self.is_metadata_log {
            connect::hide_secrets(self.tape, start, self.reader.captured());
        }
        // Cannot fail, because all bytes were captured.
        let _ = self.reader.bytes(u64::from(len));
        true
    }
}

/// The same as `text.is_ascii()`, but faster for short strings.
#[inline(always)]
fn is_ascii(text: &[u8]) -> bool {
    const HIGHEST_BITS: u64 = 0x8080_8080_8080_8080;
    let is_plain = |eight: &[u8; 8]| u64::from_ne_bytes(*eight) & HIGHEST_BITS == 0;
    match text.last_chunk() {
        Some(last) => {
            text.chunks_exact(8)
                .all(|eight| eight.first_chunk().is_some_and(is_plain))
                && is_plain(last)
        }
        None => text.iter().fold(0, |all, byte| all | byte) < 0x80,
    }
}

/// Shows the remaining captured bytes undecoded, or only their number if they may be secret. They may be records, so they are searched
/// for secrets if somebody looks at records.
pub(crate) fn add_undecoded(
    reader: &mut ByteReader,
    tape: &mut Tape,
    may_be_secret: bool,
    records: fn() -> RecordsWanted,
) {
    let at = reader.pos();
    let captured = reader.captured_remaining();
    let rest = reader.rest();
    if captured > 0 && reader.bytes(u64::from(captured)).is_ok() {
        let may_be_secret = may_be_secret || records() == RecordsWanted::All && connect::may_contain_secret(rest);
        tape.leaf(header::UNDECODED, at, captured, FieldValue::raw(0, may_be_secret));
    }
    if reader.remaining() > 0 {
        tape.record_stop(
            reader.pos(),
            StopReason::NotCaptured {
                needs: reader.remaining(),
            },
        );
    }
}
