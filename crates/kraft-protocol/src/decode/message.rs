//! Decodes a message according to the plan of its version. One decoder serves all messages.
//!
//! The input is not trusted. Every loop consumes bytes, a count is compared with the number of bytes left before it is
//! used, no value in a message determines the size of an allocation, and the schema limits the nesting. After a fault,
//! the tape is balanced and contains everything before the fault.

use super::context::{ChunkStart, DecodeContext, RecordsWanted, Stopped};
use super::coordinator::CoordinatorDecoder;
use super::nested::{NestedMessage, peek_api};
use super::plan::{DecodeStep, Encoding, LengthEncoding, plan};
use super::records::{BatchDecoder, BatchOrigin, RecordOffsets, recognize_topic};
use super::{connect, secrets};
use crate::bytes::{
    BatchPart, ByteReader, Fault, FieldId, FieldValue, HasReader, IncompleteValue, StopReason, Tape, is_sound,
    zigzag_decode,
};
use crate::schema::messages::FETCH_SNAPSHOT_RESPONSE;
use crate::schema::{ApiVersion, CoordinatorTopic, FieldContent, MessageSpec, header};
use crate::util::Direction;

/// The name of the topic with the metadata log (Kafka's `Topic.CLUSTER_METADATA_TOPIC_NAME`).
pub const METADATA_TOPIC: &[u8] = b"__cluster_metadata";
/// The reserved id of the topic with the metadata log (Kafka's `Uuid.METADATA_TOPIC_ID`).
pub const METADATA_TOPIC_ID: [u8; 16] = 1u128.to_be_bytes();

/// The protocol type of consumer groups (Kafka's `ConsumerProtocol.PROTOCOL_TYPE`).
pub const CONSUMER_PROTOCOL_TYPE: &[u8] = b"consumer";

/// Kafka's maximum string length. Lengths had 16 bits before they became varints.
const MAX_STRING_LENGTH: usize = 0x7fff;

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
/// [`Stopped`] if bytes are missing, or if a fault makes it impossible to find the next value. [`Tape::stop`] returns
/// the position. Unless only the capture ends there, the tape also contains the fault.
pub fn decode_with_context(
    context: &mut DecodeContext,
    message: &'static MessageSpec,
    version: i16,
    reader: &mut ByteReader,
    tape: &mut Tape,
) -> Result<(), Stopped> {
    let first_event = tape.len();
    context.may_contain_secrets |= message.secret;
    let mut decoder = MessageDecoder {
        message: message.id,
        version,
        reader: *reader,
        tape,
        context,
        errors_and_throttles: 0,
        is_consumer: None,
        is_metadata_log: false,
        topic: CurrentTopic::Other,
    };
    let node = decoder.tape.open(message.field_id(0), decoder.reader.pos(), 0, 0);
    let result = decoder.decode_struct(plan(message, version));
    let errors_and_throttles = decoder.errors_and_throttles;
    *reader = decoder.reader;
    tape.close_message(node, reader.pos(), errors_and_throttles);

    if context.may_contain_secrets {
        if message.configs {
            secrets::hide_sensitive_configs(tape, first_event, version, reader.captured());
        }
        // A header has no length of its own, so there is no way to tell whether it is intact.
        let may_be_damaged = result.is_err() || reader.remaining() > 0 || header::is_framing(message.id);
        if may_be_damaged || context.may_be_other_api {
            secrets::hide_overlong_strings(tape, first_event, message, reader.captured());
        }
    }
    result
}

/// Checks the content of a `records` field, and returns its first fault for which Kafka or a consumer rejects it.
/// `tape` is scratch space, and has the budget of the message. With `skips_records`, only headers and checksums count.
pub fn check_batches(batches: &[u8], origin: BatchOrigin, skips_records: bool, tape: &mut Tape) -> Option<Fault> {
    let reader = ByteReader::from_slice(batches);
    let mut decoder = BatchDecoder::new(reader, tape, RecordsWanted::Faults, false, decode_with_context);
    decoder.origin = origin;
    decoder.skips_records = skips_records;
    decoder.find_rejected_fault()
}

/// The length of a string or bytes, or the count of an array.
#[derive(Clone, Copy)]
struct DeclaredLength {
    /// `None` for null.
    value: Option<u32>,
    /// The number of bytes that encode the length.
    prefix: u8,
}

/// The topic that the following batches belong to.
#[derive(Clone, Copy)]
enum CurrentTopic {
    /// The message has the name of a coordinator's topic.
    Coordinator(CoordinatorTopic),
    /// The message has only the id of the topic. It is looked up if there are records to decode.
    Id([u8; 16]),
    Other,
}

/// The state while one message is decoded.
struct MessageDecoder<'w, 'a, 'n> {
    /// The id of the message.
    message: u16,
    version: i16,
    /// A local copy, which is faster. The caller's reader is updated at the end.
    reader: ByteReader<'a>,
    tape: &'w mut Tape,
    context: &'w mut DecodeContext<'n>,
    /// The number of nonzero error codes and throttle times so far.
    errors_and_throttles: u32,
    /// Whether the protocol type is `consumer`; `None` if the message has none. SyncGroup has none before v5, and the JoinGroup
    /// response none before v7. Most clients other than Java's use these versions.
    is_consumer: Option<bool>,
    /// Whether the following batches belong to the metadata log.
    is_metadata_log: bool,
    topic: CurrentTopic,
}

impl<'a> HasReader<'a> for MessageDecoder<'_, 'a, '_> {
    fn reader(&mut self) -> &mut ByteReader<'a> {
        &mut self.reader
    }
}

impl MessageDecoder<'_, '_, '_> {
    /// Decodes the fields of a struct.
    fn decode_struct(&mut self, steps: &[DecodeStep]) -> Result<(), Stopped> {
        self.decode_struct_inlined(steps)
    }

    /// Decodes the fields of a struct without the cost of a call. Only for the loop over the elements of an array.
    #[inline(always)]
    fn decode_struct_inlined(&mut self, steps: &[DecodeStep]) -> Result<(), Stopped> {
        for step in steps {
            self.decode_value(step)?;
        }
        Ok(())
    }

    #[inline(always)]
    fn decode_value(&mut self, step: &DecodeStep) -> Result<(), Stopped> {
        let id = step.id;
        match step.encoding {
            Encoding::Int8 => self.decode_int(id, |[byte]: [u8; 1]| i64::from(byte as i8)),
            Encoding::Int16 => self.decode_int(id, |bytes| i64::from(i16::from_be_bytes(bytes))),
            Encoding::ErrorCode => self.decode_error_or_throttle(id, |bytes| i64::from(i16::from_be_bytes(bytes))),
            Encoding::ThrottleTime => self.decode_error_or_throttle(id, |bytes| i64::from(i32::from_be_bytes(bytes))),
            Encoding::Uint16 => self.decode_int(id, |bytes| i64::from(u16::from_be_bytes(bytes))),
            Encoding::Int32 => self.decode_int(id, |bytes| i64::from(i32::from_be_bytes(bytes))),
            Encoding::Uint32 => self.decode_int(id, |bytes| i64::from(u32::from_be_bytes(bytes))),
            Encoding::Int64 => self.decode_int(id, i64::from_be_bytes),
            Encoding::Uvarint => self.decode_unsigned_varint(id).map(drop),
            Encoding::Varint => self.decode_varint(id),
            Encoding::Varlong => self.decode_varlong(id),
            Encoding::Bool => self.decode_bool(id),
            Encoding::Uuid => self.decode_uuid(step),
            Encoding::String(LengthEncoding::Compact) => match self.reader.short_compact_string() {
                Some(text) => self.add_text(step, text, 1),
                None => self.decode_string(step, LengthEncoding::Compact),
            },
            Encoding::String(length) => self.decode_string(step, length),
            Encoding::Rest => self.add_rest(id),
            // Empty values are frequent in Fetch responses.
            Encoding::Bytes(LengthEncoding::Compact) | Encoding::Records(LengthEncoding::Compact)
                if self.reader.skip_byte_if(1) =>
            {
                self.tape
                    .leaf(id, self.reader.pos() - 1, 1, FieldValue::Bytes { prefix: 1 });
                Ok(())
            }
            Encoding::Bytes(length) | Encoding::Records(length) | Encoding::Secret(length) => {
                self.decode_bytes(step, length)
            }
            Encoding::Array(LengthEncoding::Compact) if self.reader.skip_byte_if(1) => {
                self.tape.empty_node(id, self.reader.pos() - 1, 1);
                Ok(())
            }
            Encoding::Array(length) => self.decode_array(step, length),
            Encoding::NullableStruct => self.decode_nullable_struct(step),
            Encoding::Struct => {
                let node = self.tape.open(id, self.reader.pos(), 0, 0);
                let result = self.decode_struct(&step.children);
                self.tape.close(node, self.reader.pos());
                result
            }
            Encoding::Tags => self.decode_tagged_section(step),
            // The tagged field section shows such a field as an unknown one.
            Encoding::NotInVersion(_) => Ok(()),
        }
    }

    /// Decodes a tagged field section. It is usually empty.
    #[inline(always)]
    fn decode_tagged_section(&mut self, step: &DecodeStep) -> Result<(), Stopped> {
        let at = self.reader.pos();
        if self.reader.skip_byte_if(0) {
            self.tape.empty_node(header::TAGGED_FIELDS, at, 1);
            return Ok(());
        }
        self.decode_nonempty_tagged_section(&step.children)
    }

    #[inline(always)]
    fn decode_int<const N: usize>(&mut self, id: FieldId, from_bytes: impl Fn([u8; N]) -> i64) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let value = from_bytes(self.read_array(id)?);
        self.tape.leaf(id, at, N as u32, FieldValue::Int(value));
        Ok(())
    }

    /// Decodes an error code or a throttle time, and counts it if it is not 0.
    #[inline(always)]
    fn decode_error_or_throttle<const N: usize>(
        &mut self,
        id: FieldId,
        from_bytes: impl Fn([u8; N]) -> i64,
    ) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let value = from_bytes(self.read_array(id)?);
        if value != 0 {
            self.errors_and_throttles += 1;
        }
        self.tape.leaf(id, at, N as u32, FieldValue::Int(value));
        Ok(())
    }

    #[inline(always)]
    fn decode_uuid(&mut self, step: &DecodeStep) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let uuid = match self.reader.bytes(16) {
            Ok(uuid) => uuid,
            Err(reason) => return self.stop(step.id, reason),
        };
        self.tape.leaf(step.id, at, 16, FieldValue::Uuid);
        if step.has_content {
            self.record_context(step, uuid);
        }
        Ok(())
    }

    fn decode_bool(&mut self, id: FieldId) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let [byte] = self.read_array(id)?;
        self.tape.leaf(id, at, 1, FieldValue::Bool(byte));
        if byte > 1 {
            self.tape.add_fault(id, at, 1, Fault::OddBool { byte });
        }
        Ok(())
    }

    /// Decodes a nullable struct. It starts with an extra byte, which is negative for null. In a tagged field, it starts
    /// with a varint instead, which is 0 for null (Kafka's generated `read`).
    fn decode_nullable_struct(&mut self, step: &DecodeStep) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let is_null = if step.tag.is_some() {
            self.read_unsigned_varint(step.id)? as i32 <= 0
        } else {
            i8::from_be_bytes(self.read_array(step.id)?) < 0
        };
        let prefix = (self.reader.pos() - at) as u8;
        if is_null {
            return self.add_null(step, at, prefix);
        }
        let node = self.tape.open(step.id, at, prefix, 0);
        let result = self.decode_struct(&step.children);
        self.tape.close(node, self.reader.pos());
        result
    }

    /// Decodes length-prefixed bytes. Inlined into [`Self::decode_value`], this would slow down all other values.
    #[inline(never)]
    fn decode_bytes(&mut self, step: &DecodeStep, encoding: LengthEncoding) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let DeclaredLength { value, prefix } = self.read_length(step, encoding)?;
        let Some(len) = value else {
            return self.add_null(step, at, prefix);
        };

        // The content is only decoded if all of it was captured.
        if len > 0 && len <= self.reader.captured_remaining() {
            if matches!(step.encoding, Encoding::Records(_)) && self.try_decode_batches(step.id, at, prefix, len) {
                return Ok(());
            }
            if step.has_content && self.try_decode_nested(step, at, prefix, len) {
                return Ok(());
            }
        }

        let content = self.reader;
        if self.reader.bytes(u64::from(len)).is_err() {
            return self.stop_at_truncated_value(step.id, at, prefix, len);
        }
        let value = FieldValue::raw(prefix, self.may_be_secret(step));
        self.tape.leaf(step.id, at, u32::from(prefix) + len, value);
        // A coordinator stores these bytes without reading them, so they are only a fault where members exchange them.
        if self.is_consumer == Some(true) && step.has_content && len > 0 && !self.context.is_record {
            self.add_consumer_protocol_fault(step, content.limited(len));
        }
        Ok(())
    }

    /// Marks the field at which a subscription or an assignment fails, unless it is undecoded for a harmless reason.
    #[cold]
    fn add_consumer_protocol_fault(&mut self, step: &DecodeStep, mut content: ByteReader) {
        let FieldContent::OfConsumer(message) = step.content() else {
            return;
        };
        if let Some((field, range)) = self.nested(&mut content).find_consumer_protocol_fault(message) {
            self.tape.add_fault(field, range.at, range.len, Fault::ConsumerProtocol);
        }
    }

    fn nested<'d, 'r>(&'d mut self, reader: &'d mut ByteReader<'r>) -> NestedMessage<'d, 'r> {
        NestedMessage {
            reader,
            tape: self.tape,
            decode_message: decode_with_context,
            may_contain_secrets: self.context.may_contain_secrets,
            is_in_record: self.context.is_record,
        }
    }

    /// Decodes the next `len` bytes as record batches. Returns false, and reads nothing, if the records are not needed.
    fn try_decode_batches(&mut self, id: FieldId, at: u32, prefix: u8, len: u32) -> bool {
        let wanted = (self.context.records_wanted)();
        if wanted == RecordsWanted::All && !self.is_metadata_log {
            self.tape.make_room_for_all_records();
        }
        let mut coordinator_topic = None;
        if wanted.includes_coordinators() && !self.is_metadata_log {
            coordinator_topic = self.coordinator_topic(len);
        }
        let wanted = match coordinator_topic {
            Some(_) => RecordsWanted::All,
            None => wanted.in_other_topic(self.is_metadata_log),
        };
        if wanted == RecordsWanted::Nothing || (wanted == RecordsWanted::Metadata && !self.is_metadata_log) {
            return false;
        }

        let first_event = self.tape.len();
        let node = self.tape.open(id, at, prefix, 0);
        let content = self.reader.limited(len);
        let mut batches = BatchDecoder::new(content, self.tape, wanted, self.is_metadata_log, decode_with_context);
        batches.origin = BatchOrigin::of(self.message, self.version);
        batches.coordinator_topic = coordinator_topic;
        if batches.origin != BatchOrigin::Log {
            let assigned = self.context.assigned_offsets;
            batches.offsets = match assigned.binary_search_by_key(&at, |assigned| assigned.records_at) {
                Ok(index) => RecordOffsets::Assigned(assigned[index].base_offset),
                Err(_) => RecordOffsets::Unknown,
            };
        }
        if self.message == FETCH_SNAPSHOT_RESPONSE.id {
            // Without information about the chunk, assume that the start of the first batch is missing.
            let start = self
                .context
                .chunk
                .take()
                .unwrap_or(ChunkStart::Part(BatchPart::Unknown));
            batches.decode_snapshot_chunk(start);
        } else {
            batches.decode_batches();
        }
        let end = batches.pos();
        self.tape.close(node, end);
        self.tape.end_records(first_event);

        // In the other cases, keys and values are not displayed, or are hidden anyway.
        if wanted == RecordsWanted::All && !self.is_metadata_log {
            connect::hide_secrets(self.tape, first_event, self.reader.captured());
        }
        // Cannot fail, because all bytes were captured.
        let _ = self.reader.bytes(u64::from(len));
        true
    }

    /// The coordinator's topic that the batches in the next `len` bytes belong to, if any. Followers never ask for the
    /// names of topics, so a capture of replication often has only ids. Then the content decides.
    fn coordinator_topic(&mut self, len: u32) -> Option<CoordinatorTopic> {
        let id = match self.topic {
            CurrentTopic::Coordinator(topic) => return Some(topic),
            CurrentTopic::Id(id) => id,
            CurrentTopic::Other => return None,
        };
        if let Some(names) = self.context.names
            && let Some((name, _)) = names.topic_name(id)
        {
            return CoordinatorTopic::from_name(&names.bytes(name));
        }
        let mut decoder = CoordinatorDecoder {
            tape: self.tape,
            decode_message: decode_with_context,
        };
        recognize_topic(self.reader.limited(len).rest(), &mut decoder)
    }

    /// Decodes the next `len` bytes as a nested message. Returns false, and reads nothing, unless they match exactly.
    fn try_decode_nested(&mut self, step: &DecodeStep, at: u32, prefix: u8, len: u32) -> bool {
        let first_event = self.tape.len();
        let mut content = self.reader.limited(len);
        let node = self.tape.open(step.id, at, prefix, 0);

        let is_decoded = self.decode_nested(step.content(), &mut content);
        let matches = is_decoded && content.remaining() == 0 && is_sound(&self.tape.events()[first_event..]);
        if !matches {
            self.tape.rewind(first_event);
            return false;
        }

        self.tape.close(node, content.pos());
        // Cannot fail, because all bytes were captured.
        let _ = self.reader.bytes(u64::from(len));
        true
    }

    /// Decodes the kind of nested message that the schema expects in a field. Returns whether that succeeded.
    fn decode_nested(&mut self, content: FieldContent, reader: &mut ByteReader) -> bool {
        match content {
            FieldContent::Request | FieldContent::Response if self.context.is_nested => false,
            FieldContent::Nothing | FieldContent::ProtocolType | FieldContent::TopicName | FieldContent::TopicId => {
                false
            }
            FieldContent::Versioned(message) => self.nested(reader).decode_versioned(message),
            FieldContent::OfConsumer(message) => {
                self.is_consumer != Some(false) && self.nested(reader).decode_consumer_protocol(message)
            }
            FieldContent::Request => self.decode_forwarded(Direction::Request, peek_api(*reader), reader),
            FieldContent::Response => self.decode_forwarded(Direction::Response, self.context.forwarded_api, reader),
        }
    }

    /// Decodes the message inside an Envelope. Returns whether that succeeded.
    fn decode_forwarded(&mut self, direction: Direction, api: Option<ApiVersion>, reader: &mut ByteReader) -> bool {
        let Some(api) = api else { return false };
        self.context.forwarded = self.nested(reader).decode_with_header(direction, api);
        if self.context.forwarded.is_none() {
            self.context.undecoded_api = Some(api);
        }
        self.context.forwarded.is_some()
    }

    /// Whether the bytes of a field are secret, or may contain a secret if they were not decoded.
    fn may_be_secret(&self, step: &DecodeStep) -> bool {
        match step.encoding {
            Encoding::Secret(_) => true,
            Encoding::Records(_) => self.is_metadata_log,
            _ => step.has_content && matches!(step.content(), FieldContent::Request | FieldContent::Response),
        }
    }

    /// Stops decoding at the start of a length-prefixed value whose content is incomplete.
    #[cold]
    fn stop_at_truncated_value(&mut self, id: FieldId, at: u32, prefix: u8, len: u32) -> Result<(), Stopped> {
        self.reader.rewind(at);
        let reason = self.reader.shortage(u64::from(prefix) + u64::from(len));
        self.tape
            .record_stop_in(Some(IncompleteValue { field: id, prefix }), at, reason);
        self.stop(id, reason)
    }

    fn decode_string(&mut self, step: &DecodeStep, encoding: LengthEncoding) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let DeclaredLength { value, prefix } = self.read_length(step, encoding)?;
        let Some(len) = value else {
            return self.add_null(step, at, prefix);
        };
        match self.reader.bytes(u64::from(len)) {
            Ok(text) => self.add_text(step, text, prefix),
            Err(_) => self.stop_at_truncated_value(step.id, at, prefix, len),
        }
    }

    /// Adds a string that was read together with its length.
    #[inline(always)]
    fn add_text(&mut self, step: &DecodeStep, text: &[u8], prefix: u8) -> Result<(), Stopped> {
        let len = u32::from(prefix) + text.len() as u32;
        let at = self.reader.pos() - len;
        self.tape.leaf(step.id, at, len, FieldValue::Text { prefix });
        if step.has_content {
            self.record_context(step, text);
        }
        if text.len() > MAX_STRING_LENGTH || !is_ascii(text) {
            self.add_text_faults(step.id, at, prefix, text);
        }
        Ok(())
    }

    /// Remembers a value that other fields depend on.
    #[inline(never)]
    fn record_context(&mut self, step: &DecodeStep, value: &[u8]) {
        match step.content() {
            FieldContent::ProtocolType => self.is_consumer = Some(value == CONSUMER_PROTOCOL_TYPE),
            FieldContent::TopicName => {
                self.is_metadata_log = value == METADATA_TOPIC;
                self.topic = CoordinatorTopic::from_name(value).map_or(CurrentTopic::Other, CurrentTopic::Coordinator);
            }
            FieldContent::TopicId => {
                self.is_metadata_log = value == METADATA_TOPIC_ID;
                self.topic = value.try_into().map_or(CurrentTopic::Other, CurrentTopic::Id);
            }
            _ => {}
        }
    }

    /// Adds faults for a string that is too long or not valid UTF-8.
    #[cold]
    fn add_text_faults(&mut self, id: FieldId, at: u32, prefix: u8, text: &[u8]) {
        let prefix = u32::from(prefix);
        let len = text.len() as u32;
        if text.len() > MAX_STRING_LENGTH {
            self.tape.add_fault(id, at, prefix, Fault::StringTooLong { len });
        }
        if std::str::from_utf8(text).is_err() {
            self.tape.add_fault(id, at + prefix, len, Fault::InvalidUtf8);
        }
    }

    /// Adds all remaining bytes undecoded.
    #[inline(never)]
    fn add_rest(&mut self, id: FieldId) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let len = self.reader.remaining();
        if let Err(reason) = self.reader.bytes(u64::from(len)) {
            return self.stop(id, reason);
        }
        self.tape
            .leaf(id, at, len, FieldValue::raw(0, self.context.may_contain_secrets));
        Ok(())
    }

    fn decode_array(&mut self, step: &DecodeStep, encoding: LengthEncoding) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let DeclaredLength { value, prefix } = self.read_length(step, encoding)?;
        let Some(count) = value else {
            return self.add_null(step, at, prefix);
        };
        let node = self.tape.open(step.id, at, prefix, count);

        // Like Kafka, reject a count that is larger than the number of bytes left.
        let left = self.reader.remaining();
        if count > left {
            self.tape.close(node, self.reader.pos());
            let fault = Fault::CountTooLarge {
                count: u64::from(count),
                left,
            };
            return self.stop(step.id, StopReason::Fault(fault));
        }

        let result = self.decode_elements(&step.children, count);
        self.tape.close(node, self.reader.pos());
        result
    }

    /// Decodes the elements of an array. `children` is the single step that describes an element.
    fn decode_elements(&mut self, children: &[DecodeStep], count: u32) -> Result<(), Stopped> {
        let [element] = children else { return Ok(()) };
        // One loop serves structs and plain values, so that the decoder of values is inlined only once.
        let is_struct = element.encoding == Encoding::Struct;
        let steps = if is_struct { &*element.children } else { children };
        for index in 0..count {
            self.check_event_limit(element.id)?;
            let mut node = None;
            if is_struct {
                node = Some(self.tape.open(element.id, self.reader.pos(), 0, index));
            }
            let result = self.decode_struct_inlined(steps);
            if let Some(node) = node {
                self.tape.close(node, self.reader.pos());
            }
            result?;
        }
        Ok(())
    }

    /// Decodes a tagged field section (KIP-482): a count, then tag, size and value of each field.
    fn decode_nonempty_tagged_section(&mut self, known: &[DecodeStep]) -> Result<(), Stopped> {
        let id = header::TAGGED_FIELDS;
        let at = self.reader.pos();
        let count = self.read_unsigned_varint(id)?;
        let node = self.tape.open(id, at, (self.reader.pos() - at) as u8, count);
        let result = self.decode_tagged_fields(known, count);
        self.tape.close(node, self.reader.pos());
        result
    }

    fn decode_tagged_fields(&mut self, known_fields: &[DecodeStep], count: u32) -> Result<(), Stopped> {
        let mut previous_tag = None;
        for index in 0..count {
            self.check_event_limit(header::TAGGED_FIELD)?;
            let at = self.reader.pos();
            let tag = self.read_unsigned_varint(header::TAG)?;
            let len = self.reader.pos() - at;

            // Only an unknown field gets a node for its tag, size and data.
            let mut known = known_fields.iter().find(|step| step.tag == Some(tag));
            let of_other_version = known.take_if(|step| matches!(step.encoding, Encoding::NotInVersion(_)));
            let node = match known {
                Some(_) => None,
                None => Some(self.tape.open(header::TAGGED_FIELD, at, 0, index)),
            };
            self.tape.leaf(header::TAG, at, len, FieldValue::Int(i64::from(tag)));
            if let Some(Encoding::NotInVersion(first)) = of_other_version.map(|step| step.encoding) {
                self.tape
                    .add_fault(header::TAG, at, len, Fault::TagNotInVersion { tag, first });
            }
            if let Some(before) = previous_tag
                && tag <= before
            {
                self.tape
                    .add_fault(header::TAG, at, len, Fault::TagOrder { tag, before });
            }
            previous_tag = Some(tag);

            let result = self.decode_tagged_value(known);
            if let Some(node) = node {
                self.tape.close(node, self.reader.pos());
            }
            result?;
        }
        Ok(())
    }

    /// Decodes size and value of a tagged field.
    fn decode_tagged_value(&mut self, known: Option<&DecodeStep>) -> Result<(), Stopped> {
        let size = self.decode_unsigned_varint(header::TAG_SIZE)?;
        if let Some(step) = known {
            return self.decode_known_tagged_field(step, size);
        }
        if size > self.reader.remaining() {
            let reason = self.reader.shortage(u64::from(size));
            return self.stop(header::TAG_DATA, reason);
        }
        self.with_limit(size, |decoder| decoder.add_rest(header::TAG_DATA))
    }

    /// Decodes the value of a known tag. Like Kafka's generated `read`, this does not rely on the `declared` size.
    fn decode_known_tagged_field(&mut self, step: &DecodeStep, declared: u32) -> Result<(), Stopped> {
        let at = self.reader.pos();
        self.decode_struct(std::slice::from_ref(step))?;
        let actual = self.reader.pos() - at;
        if actual != declared {
            self.tape
                .add_fault(step.id, at, actual, Fault::TagSize { declared, actual });
        }
        Ok(())
    }

    /// Reads the length of a string or bytes, or the count of an array.
    #[inline(always)]
    fn read_length(&mut self, step: &DecodeStep, encoding: LengthEncoding) -> Result<DeclaredLength, Stopped> {
        match encoding {
            LengthEncoding::Compact => match self.reader.short_varint() {
                Some(encoded) => Ok(DeclaredLength {
                    value: encoded.checked_sub(1),
                    prefix: 1,
                }),
                None => self.read_long_compact_length(step),
            },
            LengthEncoding::Int16 => {
                let length = i16::from_be_bytes(self.read_array(step.id)?);
                Ok(self.signed_length(step.id, i32::from(length), 2))
            }
            LengthEncoding::Int32 => {
                let length = i32::from_be_bytes(self.read_array(step.id)?);
                Ok(self.signed_length(step.id, length, 4))
            }
        }
    }

    /// Reads a compact length of more than one byte.
    #[inline(never)]
    fn read_long_compact_length(&mut self, step: &DecodeStep) -> Result<DeclaredLength, Stopped> {
        let at = self.reader.pos();
        let encoded = self.read_long_varint(step.id)?;
        let prefix = (self.reader.pos() - at) as u8;

        // Kafka calculates with signed 32-bit numbers, and every negative length is null.
        let length = encoded.wrapping_sub(1) as i32;
        if length < -1 && step.nullable {
            self.tape
                .add_fault(step.id, at, u32::from(prefix), Fault::NegativeLength { length });
            return Ok(DeclaredLength { value: None, prefix });
        }
        Ok(DeclaredLength {
            value: encoded.checked_sub(1),
            prefix,
        })
    }

    /// Interprets an int16 or int32 length that has just been read. Kafka takes every negative length for null.
    fn signed_length(&mut self, id: FieldId, length: i32, prefix: u8) -> DeclaredLength {
        if length < -1 {
            let len = u32::from(prefix);
            self.tape
                .add_fault(id, self.reader.pos() - len, len, Fault::NegativeLength { length });
        }
        DeclaredLength {
            value: u32::try_from(length).ok(),
            prefix,
        }
    }

    /// Adds a null value. Kafka rejects the message if null is not allowed, but decoding can continue after it.
    #[inline(never)]
    fn add_null(&mut self, step: &DecodeStep, at: u32, prefix: u8) -> Result<(), Stopped> {
        self.tape.leaf(step.id, at, u32::from(prefix), FieldValue::Null);
        if !step.nullable {
            self.tape
                .add_fault(step.id, at, u32::from(prefix), Fault::NullNotAllowed);
        }
        Ok(())
    }

    /// Decodes a signed varint in zigzag encoding.
    fn decode_varint(&mut self, id: FieldId) -> Result<(), Stopped> {
        let at = self.reader.pos();
        let value = zigzag_decode(self.read_unsigned_varint(id)?);
        self.tape
            .leaf(id, at, self.reader.pos() - at, FieldValue::Int(i64::from(value)));
        Ok(())
    }

    fn decode_varlong(&mut self, id: FieldId) -> Result<(), Stopped> {
        let at = self.reader.pos();
        match self.reader.varlong() {
            Ok(value) => {
                self.tape.leaf(id, at, self.reader.pos() - at, FieldValue::Int(value));
                Ok(())
            }
            Err(reason) => self.stop(id, reason),
        }
    }

    /// Decodes an unsigned varint, and returns it.
    fn decode_unsigned_varint(&mut self, id: FieldId) -> Result<u32, Stopped> {
        let at = self.reader.pos();
        let value = self.read_unsigned_varint(id)?;
        self.tape
            .leaf(id, at, self.reader.pos() - at, FieldValue::Int(i64::from(value)));
        Ok(value)
    }

    /// Reads an unsigned varint without adding it to the tape.
    #[inline(always)]
    fn read_unsigned_varint(&mut self, id: FieldId) -> Result<u32, Stopped> {
        match self.reader.short_varint() {
            Some(value) => Ok(value),
            None => self.read_long_varint(id),
        }
    }

    #[inline(never)]
    fn read_long_varint(&mut self, id: FieldId) -> Result<u32, Stopped> {
        match self.reader.varint() {
            Ok(varint) => {
                if let Some(fault) = varint.fault {
                    let len = u32::from(varint.len);
                    self.tape.add_fault(id, self.reader.pos() - len, len, fault);
                }
                Ok(varint.value)
            }
            Err(reason) => self.stop(id, reason),
        }
    }

    #[inline(always)]
    fn read_array<const N: usize>(&mut self, id: FieldId) -> Result<[u8; N], Stopped> {
        match self.reader.array() {
            Ok(bytes) => Ok(bytes),
            Err(reason) => self.stop(id, reason),
        }
    }

    /// Stops decoding if the tape is full.
    fn check_event_limit(&mut self, id: FieldId) -> Result<(), Stopped> {
        if self.context.is_record {
            if self.tape.is_full_of_records() {
                return self.stop(id, StopReason::Fault(self.tape.record_limit_fault()));
            }
        } else if self.tape.is_full() {
            self.tape.raise_event_limit(self.reader.pos());
            if self.tape.is_full() {
                return self.stop(id, StopReason::Fault(self.tape.limit_fault()));
            }
        }
        Ok(())
    }

    /// Stops decoding at the current value. A fault covers all remaining bytes. These are added undecoded, so that the
    /// surrounding nodes contain them.
    #[cold]
    fn stop<T>(&mut self, id: FieldId, reason: StopReason) -> Result<T, Stopped> {
        let at = self.reader.pos();
        self.tape.record_stop(at, reason);
        if let StopReason::Fault(fault) = reason {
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

/// Equivalent to `text.is_ascii()`, but faster for short strings.
#[inline(always)]
fn is_ascii(text: &[u8]) -> bool {
    const HIGH_BITS: u64 = 0x8080_8080_8080_8080;
    let is_ascii_word = |word: &[u8; 8]| u64::from_ne_bytes(*word) & HIGH_BITS == 0;
    let Some(last_word) = text.last_chunk() else {
        return text.iter().fold(0, |bits, byte| bits | byte) < 0x80;
    };
    let mut rest = text;
    while let Some((word, after)) = rest.split_first_chunk() {
        if !is_ascii_word(word) {
            return false;
        }
        rest = after;
    }
    // The last word may overlap the others. It covers the bytes that are left over.
    is_ascii_word(last_word)
}

/// Adds the remaining captured bytes undecoded, or hidden if they may be secret. The bytes may be records, so they are
/// searched for Kafka Connect secrets if records are displayed.
pub fn add_undecoded(
    reader: &mut ByteReader,
    tape: &mut Tape,
    may_be_secret: bool,
    records_wanted: fn() -> RecordsWanted,
) {
    let at = reader.pos();
    let len = reader.captured_remaining();
    let bytes = reader.rest();
    if len > 0 && reader.bytes(u64::from(len)).is_ok() {
        let is_hidden = may_be_secret || (records_wanted() == RecordsWanted::All && connect::may_contain_secret(bytes));
        tape.leaf(header::UNDECODED, at, len, FieldValue::raw(0, is_hidden));
    }

    let needs = reader.remaining();
    if needs > 0 {
        tape.record_stop(reader.pos(), StopReason::NotCaptured { needs });
    }
}
