//! The state of the batch decoder, and how it reads primitive values. The other files of this folder add methods for
//! batches, records and their contents.

use super::fields;
use super::offsets::RecordOffsets;
use crate::bytes::{BatchDefect, ByteReader, Fault, FieldId, FieldValue, HasReader, StopReason, Tape, zigzag_decode};
use crate::decode::context::{DecodeContext, DecodeMessageFn, RecordsWanted};
use crate::schema::messages::PRODUCE_REQUEST;
use crate::schema::{CoordinatorTopic, MessageSpec};

/// The writer of a `records` field. Kafka has stricter rules for producers than for its own log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchOrigin {
    /// A client has sent the field in a Produce request of this version.
    Producer(i16),
    /// A server has read the field from a log.
    Log,
    /// The field is the value of a compressed message of magic 0 or 1.
    Wrapper,
}

impl BatchOrigin {
    /// The origin of the records in the message with this id and version.
    pub fn of(message: u16, version: i16) -> BatchOrigin {
        if message == PRODUCE_REQUEST.id {
            BatchOrigin::Producer(version)
        } else {
            BatchOrigin::Log
        }
    }
}

/// Decodes the content of one `records` field onto a tape. All bytes of the field must have been captured.
pub(crate) struct BatchDecoder<'t, 'a> {
    pub(super) reader: ByteReader<'a>,
    pub(super) tape: &'t mut Tape,
    pub(super) wanted: RecordsWanted,
    /// Whether the batches belong to the topic `__cluster_metadata`.
    pub(super) is_metadata_log: bool,
    /// The topic of the batches, if it is a coordinator's and its keys and values are to be decoded.
    pub(crate) coordinator_topic: Option<CoordinatorTopic>,
    /// The writer of the batches.
    pub(crate) origin: BatchOrigin,
    /// The source of the offsets of the records.
    pub(crate) offsets: RecordOffsets,
    /// Whether only the header and the checksum of a batch are decoded.
    pub(crate) skips_records: bool,
    /// Whether the current batch is cut off, so that its compressed data cannot be complete.
    pub(super) is_cut: bool,
    /// The offset after the previous batch of magic 2.
    pub(super) next_offset: Option<i64>,
    pub(super) decode_message: DecodeMessageFn,
}

/// The length prefix of a key or value that is not null.
#[derive(Clone, Copy)]
pub(super) struct LengthPrefix {
    /// The offset of the prefix.
    pub(super) at: u32,
    /// The size of the prefix itself, in bytes.
    pub(super) size: u8,
    /// The number of bytes that follow the prefix.
    pub(super) content_len: u32,
}

impl LengthPrefix {
    /// The number of bytes of prefix and content together.
    pub(super) fn total_len(self) -> u32 {
        u32::from(self.size) + self.content_len
    }
}

impl<'a> HasReader<'a> for BatchDecoder<'_, 'a> {
    fn reader(&mut self) -> &mut ByteReader<'a> {
        &mut self.reader
    }
}

impl<'t, 'a> BatchDecoder<'t, 'a> {
    /// A decoder for the bytes that remain in `reader`. `decode_message` decodes metadata and control records.
    pub(crate) fn new(
        reader: ByteReader<'a>,
        tape: &'t mut Tape,
        wanted: RecordsWanted,
        is_metadata_log: bool,
        decode_message: DecodeMessageFn,
    ) -> Self {
        BatchDecoder {
            reader,
            tape,
            wanted,
            is_metadata_log,
            coordinator_topic: None,
            origin: BatchOrigin::Log,
            offsets: RecordOffsets::Stored(0),
            skips_records: false,
            is_cut: false,
            next_offset: None,
            decode_message,
        }
    }

    /// The offset of the next byte to decode.
    pub(crate) fn pos(&self) -> u32 {
        self.reader.pos()
    }

    /// Runs `decode` on a buffer of the tape instead of the PDU. Bytes that it leaves are shown undecoded.
    pub(super) fn with_buffer(&mut self, number: u32, decode: impl FnOnce(&mut BatchDecoder)) {
        let buffer = self.tape.take_buffer(number);
        let len = buffer.len() as u32;
        self.tape.switch_to_buffer(number, len);

        let reader = ByteReader::new(&buffer, len);
        let mut decoder = BatchDecoder::new(
            reader,
            self.tape,
            self.wanted,
            self.is_metadata_log,
            self.decode_message,
        );
        decoder.origin = self.origin;
        decoder.offsets = self.offsets;
        decoder.coordinator_topic = self.coordinator_topic;
        decode(&mut decoder);
        // Offsets that the broker has assigned keep counting after the buffer. The shift of `Stored` offsets only
        // applies inside the buffer.
        if matches!(self.offsets, RecordOffsets::Assigned(_)) {
            self.offsets = decoder.offsets;
        }
        decoder.add_rest(fields::REST);

        self.tape.return_buffer(number, buffer);
    }

    /// Checks that there is room for the next batch, record or header.
    ///
    /// # Errors
    /// [`Fault::TooManyValues`] if there is none.
    pub(super) fn check_event_limit(&mut self) -> Result<(), Fault> {
        if self.tape.is_full_of_records() {
            self.tape.lacks_metadata_records |= self.is_metadata_log;
            return Err(self.tape.record_limit_fault());
        }
        Ok(())
    }

    /// Decodes a metadata or control record that the schema describes. Returns false if decoding stopped early.
    pub(super) fn try_decode_fields(&mut self, message: &'static MessageSpec, version: i16) -> bool {
        let mut context = DecodeContext {
            is_nested: true,
            is_record: true,
            may_contain_secrets: self.is_metadata_log,
            ..DecodeContext::default()
        };
        (self.decode_message)(&mut context, message, version, &mut self.reader, self.tape).is_ok()
    }

    /// Decodes a metadata or control record up to its first fault, which does not stop the surrounding message.
    pub(super) fn decode_fields(&mut self, message: &'static MessageSpec, version: i16) {
        let outer_stop = self.tape.stop();
        self.try_decode_fields(message, version);
        self.tape.set_stop(outer_stop);
    }

    /// Adds a fault that covers all remaining bytes.
    pub(super) fn add_fault_to_rest(&mut self, fault: Fault) {
        self.tape
            .add_fault(fields::REST, self.reader.pos(), self.reader.remaining(), fault);
    }

    /// At the end of a batch or record: adds the fault that stopped decoding, or else one for the bytes that are left.
    pub(super) fn add_final_fault(&mut self, result: Result<(), StopReason>, is_in_record: bool) {
        let count = self.reader.remaining();
        if let Err(StopReason::Fault(fault)) = result {
            self.add_fault_to_rest(fault);
        } else if count > 0 {
            self.add_fault_to_rest(Fault::UnusedBytes { count, is_in_record });
        }
    }

    /// Adds a defect of the `len` bytes that were read last, which are the field `id`.
    pub(super) fn add_defect(&mut self, id: FieldId, len: u32, defect: BatchDefect) {
        self.tape
            .add_fault(id, self.reader.pos() - len, len, Fault::InvalidBatch(defect));
    }

    /// The version of the Produce request that contains the batches. Returns `None` if they come from a log, or are
    /// inside a compressed message of magic 0 or 1.
    pub(super) const fn produce_version(&self) -> Option<i16> {
        match self.origin {
            BatchOrigin::Producer(version) => Some(version),
            BatchOrigin::Log | BatchOrigin::Wrapper => None,
        }
    }

    /// Adds the remaining bytes undecoded, if there are any.
    pub(super) fn add_rest(&mut self, id: FieldId) {
        let at = self.reader.pos();
        let len = self.reader.remaining();
        if len > 0 && self.reader.bytes(u64::from(len)).is_ok() {
            self.tape.leaf(id, at, len, self.raw_value(0));
        }
    }

    /// Adds a value that has no bytes of its own, at the current position.
    pub(super) fn add_derived(&mut self, id: FieldId, value: FieldValue) {
        self.tape.leaf(id, self.reader.pos(), 0, value);
    }

    /// Adds the offset of the next record, if it is known. `written` is the offset according to its bytes.
    pub(super) fn add_record_offset(&mut self, id: FieldId, written: i64) {
        if let Some(offset) = self.offsets.take(written) {
            self.add_derived(id, FieldValue::Int(offset));
        } else if self.wanted == RecordsWanted::All {
            self.tape.reserve_event();
        }
    }

    /// The value for undecoded bytes. In the metadata log, they may be part of a password or key.
    fn raw_value(&self, prefix: u8) -> FieldValue {
        FieldValue::raw(prefix, self.is_metadata_log)
    }

    /// Decodes an integer of fixed size, and returns it.
    pub(super) fn decode_int<const N: usize, T: Into<i64>>(
        &mut self,
        id: FieldId,
        from_bytes: fn([u8; N]) -> T,
    ) -> Result<i64, StopReason> {
        let at = self.reader.pos();
        let value = from_bytes(self.reader.array()?).into();
        self.tape.leaf(id, at, N as u32, FieldValue::Int(value));
        Ok(value)
    }

    /// Decodes a zigzag varint, and returns it.
    #[inline(always)]
    pub(super) fn decode_varint(&mut self, id: FieldId) -> Result<i32, StopReason> {
        let at = self.reader.pos();
        let value = read_varint(&mut self.reader)?;
        self.tape
            .leaf(id, at, self.reader.pos() - at, FieldValue::Int(value.into()));
        Ok(value)
    }

    /// Decodes a 64-bit zigzag varint, and returns it.
    pub(super) fn decode_varlong(&mut self, id: FieldId) -> Result<i64, StopReason> {
        let at = self.reader.pos();
        let value = self.reader.varlong()?;
        self.tape.leaf(id, at, self.reader.pos() - at, FieldValue::Int(value));
        Ok(value)
    }

    /// Reads a varint length prefix. For null, adds the value to the tape and returns `None`.
    #[inline(always)]
    pub(super) fn read_varint_length(&mut self, id: FieldId) -> Result<Option<LengthPrefix>, StopReason> {
        let at = self.reader.pos();
        let length = read_varint(&mut self.reader)?;
        Ok(self.length_or_null(id, at, length))
    }

    /// Reads an int32 length prefix. For null, adds the value to the tape and returns `None`.
    pub(super) fn read_int32_length(&mut self, id: FieldId) -> Result<Option<LengthPrefix>, StopReason> {
        let at = self.reader.pos();
        let length = i32::from_be_bytes(self.reader.array()?);
        Ok(self.length_or_null(id, at, length))
    }

    #[inline(always)]
    fn length_or_null(&mut self, id: FieldId, at: u32, length: i32) -> Option<LengthPrefix> {
        let size = self.reader.pos() - at;
        let Ok(content_len) = u32::try_from(length) else {
            self.add_null(id, at, size, length);
            return None;
        };
        Some(LengthPrefix {
            at,
            size: size as u8,
            content_len,
        })
    }

    fn add_null(&mut self, id: FieldId, at: u32, prefix_size: u32, length: i32) {
        self.tape.leaf(id, at, prefix_size, FieldValue::Null);
        if length < -1 {
            self.tape
                .add_fault(id, at, prefix_size, Fault::NegativeLength { length });
        }
    }

    /// Adds the bytes that follow a length prefix, without decoding their content.
    pub(super) fn decode_bytes(&mut self, id: FieldId, prefix: LengthPrefix) -> Result<(), StopReason> {
        self.read_content(prefix)?;
        self.tape
            .leaf(id, prefix.at, prefix.total_len(), self.raw_value(prefix.size));
        Ok(())
    }

    /// Reads the bytes that follow a length prefix. If some are missing, goes back to the start of the prefix.
    #[inline(always)]
    pub(super) fn read_content(&mut self, prefix: LengthPrefix) -> Result<&'a [u8], StopReason> {
        match self.reader.bytes(u64::from(prefix.content_len)) {
            Ok(content) => Ok(content),
            Err(_) => Err(self.rewind_to_truncated_value(prefix)),
        }
    }

    #[cold]
    fn rewind_to_truncated_value(&mut self, prefix: LengthPrefix) -> StopReason {
        self.reader.rewind(prefix.at);
        self.reader
            .shortage(u64::from(prefix.size) + u64::from(prefix.content_len))
    }
}

/// Reads an unsigned varint. Most have only one byte.
#[inline(always)]
pub(super) fn read_unsigned_varint(reader: &mut ByteReader) -> Result<u32, StopReason> {
    match reader.short_varint() {
        Some(value) => Ok(value),
        None => Ok(reader.varint()?.value),
    }
}

/// Reads a signed varint in zigzag encoding.
#[inline(always)]
pub(super) fn read_varint(reader: &mut ByteReader) -> Result<i32, StopReason> {
    read_unsigned_varint(reader).map(zigzag_decode)
}
