//! Faults in the bytes of a message, and the reasons why decoding stops.

use std::fmt;

use super::expert::{ExpertGroup, ExpertInfo, Severity};

/// Something wrong or unusual in the encoding of a message. Kafka rejects some faults and tolerates others; still
/// others are limits of this plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A value needs more bytes than are left in its frame or tagged field.
    Truncated {
        /// The number of bytes that the value needs, including its length prefix.
        needs: u64,
        /// The number of bytes left from the start of the value.
        left: u32,
    },
    /// An array declares more elements than there are bytes left (Kafka: "tried to allocate a collection").
    CountTooLarge {
        /// The declared number of elements.
        count: u64,
        /// The number of bytes left after the count.
        left: u32,
    },
    /// The fifth byte of a varint still has its continuation bit set.
    VarintTooLong,
    /// The tenth byte of a varlong still has its continuation bit set.
    VarlongTooLong,
    /// A null value in a field that is not nullable.
    NullNotAllowed,
    /// A string longer than Kafka's limit of 32767 bytes.
    StringTooLong {
        /// The length of the string in bytes.
        len: u32,
    },
    /// The size prefix is negative or larger than the maximum message size.
    FrameLength {
        /// The size prefix as sent.
        size: i32,
    },

    /// A negative length other than -1. Kafka reads it as null.
    NegativeLength {
        /// The length or count in the message.
        length: i32,
    },
    /// A boolean other than 0 and 1. Kafka reads it as true.
    OddBool {
        /// The byte in the message.
        byte: u8,
    },
    /// Text that is not valid UTF-8. Kafka replaces the invalid bytes with U+FFFD.
    InvalidUtf8,
    /// A varint with unnecessary zero groups at its end.
    PaddedVarint,
    /// A varint with more than 32 bits. Kafka ignores the excess bits.
    VarintOverflow,
    /// A tag that is not greater than the previous one.
    TagOrder {
        /// The tag that is out of order.
        tag: u32,
        /// The previous tag.
        before: u32,
    },
    /// Extra bytes after the end of the message, but inside its frame.
    TrailingBytes {
        /// The number of extra bytes.
        count: u32,
    },
    /// A known tagged field whose size is not that of its value. Kafka ignores the size, and goes on after the value.
    TagSize {
        /// The size in the message, in bytes.
        declared: u32,
        /// The size of the value, in bytes.
        actual: u32,
    },
    /// A tag that the message has, but not in this version. Kafka does not skip it like an unknown one.
    TagNotInVersion {
        /// The number of the tagged field, as it is on the wire.
        tag: u32,
        /// The first version that has the tag.
        first: i16,
    },
    /// An API version that the schema does not contain.
    UnknownVersion {
        /// The version in the message.
        version: i16,
        /// The oldest version in the schema.
        first: i16,
        /// The newest version in the schema.
        last: i16,
    },
    /// An unknown API version, whose message exactly fits the newest version in the schema.
    OlderLayout {
        /// The version of the message.
        version: i16,
        /// The version that it was decoded with.
        layout: i16,
    },
    /// Bytes that cannot be assigned to a message, because framing was lost.
    Unframed,
    /// Bytes that do not start a message, while reassembly is off.
    NotReassembled,
    /// Bytes that Wireshark passes in a later pass, but has not passed like this in the first one.
    NotInFirstPass,
    /// A record batch that is cut off at the end of a response's field. This is normal: brokers fill a response up to a number
    /// of bytes, not up to a whole batch.
    CutBatch,
    /// The checksum of a record batch does not match its bytes.
    WrongCrc {
        /// The checksum that the bytes really have.
        computed: u32,
    },
    /// A batch of magic 2 has the CRC-32 (IEEE) of its bytes, and not their CRC-32C.
    WrongCrcAlgorithm,
    /// A batch breaks a rule of the record format, or of Produce requests.
    InvalidBatch(BatchDefect),
    /// Bytes after the last field of a record, or after the last record of a batch, but within its length.
    UnusedBytes {
        /// The number of those bytes.
        count: u32,
        /// Whether they are inside a record.
        is_in_record: bool,
    },
    /// An impossible batch length.
    BatchLength {
        /// The length in the message.
        length: i32,
    },
    /// A record batch in an unknown format.
    UnknownMagic {
        /// The magic byte of the batch.
        magic: i8,
    },
    /// Compressed bytes that cannot be decompressed.
    Compression {
        /// The number of the codec in the attributes of the batch.
        codec: u8,
    },
    /// Compressed bytes that are larger than the plugin's limit when decompressed.
    CompressionBound {
        /// The number of decompressed bytes that are shown.
        bytes: u32,
    },
    /// A metadata record with a type or version that the schema does not contain.
    UnknownRecord {
        /// The type number of the record.
        kind: u32,
        /// The version of the record.
        version: u32,
    },
    /// A value in the metadata log that does not start with the frame version of metadata records.
    NoMetadataRecord,
    /// A key or value in a coordinator's topic that is not decoded.
    CoordinatorRecord(RecordMismatch),
    /// A field of a consumer's subscription or assignment cannot be decoded. The message around it is valid.
    ConsumerProtocol,
    /// The server responds in a protocol other than Kafka's.
    OtherProtocol,
    /// A part of a record batch in a chunk of a snapshot.
    PartOfBatch {
        /// The reason why the part is not decoded.
        part: BatchPart,
    },
    /// The message has more values than the plugin shows.
    TooManyValues {
        /// The number of values that are shown.
        limit: u32,
    },
}

/// The reasons why a key or value in a coordinator's topic is not decoded. None of them proves a mistake, because
/// another release may have written the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordMismatch {
    /// The schema does not have the type at the start of the key.
    UnknownType(i16),
    /// The schema does not have the version at the start of the value.
    UnknownVersion(i16),
    /// The bytes are not exactly the fields of their type and version.
    OtherFields,
    /// The fields do not fit on the tape.
    TooManyValues,
}

impl fmt::Display for RecordMismatch {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            RecordMismatch::UnknownType(number) => write!(f, "record type {number} is unknown: not decoded"),
            RecordMismatch::UnknownVersion(version) => write!(f, "version {version} is unknown: not decoded"),
            RecordMismatch::OtherFields => f.write_str("does not match Kafka's definition: not decoded"),
            RecordMismatch::TooManyValues => f.write_str("has too many values for this message: not decoded"),
        }
    }
}

/// The reasons why Kafka does not accept a batch whose fields can be read, or why consumers lose records of it.
///
/// Sources: Kafka's `ProduceRequest`, `UnifiedLog`, `LogValidator`, `DefaultRecordBatch` and `DefaultRecord`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchDefect {
    /// The first batch of a partition in a Produce request is longer than its field.
    Incomplete {
        /// The length that the batch declares, or 0 if it ends before that field.
        declared: u32,
        /// The number of bytes after the length field.
        left: u32,
    },
    /// A partition in a Produce request has a second batch.
    SecondBatch,
    /// A Produce request from v3 on has a message of magic 0 or 1.
    OldMagic,
    /// A Produce request before v7 has a batch that is compressed with zstd (KIP-110).
    ZstdTooEarly,
    /// The LZ4 frame has blocks that depend on each other.
    LinkedLz4Blocks,
    /// The base offset of a produced batch is not 0.
    BaseOffset,
    /// A produced batch has no records.
    Empty,
    /// The last offset delta of a produced batch does not fit the number of its records.
    LastOffsetDelta {
        /// The last offset delta.
        delta: i32,
        /// The number of records.
        count: u32,
    },
    /// A produced batch is a control batch.
    ControlBit,
    /// A produced batch has a producer id, but no sequence number.
    NoSequence,
    /// The offset delta of a produced record is not its index in the batch.
    OffsetDelta {
        /// The offset delta.
        delta: i32,
        /// The index of the record.
        index: u32,
    },
    /// A batch ends before it has as many records as it declares.
    MissingRecords {
        /// The number in the header of the batch.
        declared: u32,
        /// The number of records that it has.
        found: u32,
    },
    /// The number of records, the length of one, or the number of its headers is negative.
    NegativeSize {
        /// The value.
        size: i32,
    },
    /// The key of a record header is null.
    NullHeaderKey,
    /// A fetched batch starts before the end of the previous one.
    Overlap,
    /// A record is only filler, with which an extract replaces one that is malformed.
    Overwritten,
}

impl fmt::Display for BatchDefect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            BatchDefect::Incomplete { declared: 0, .. } => f.write_str("the batch ends before its length field"),
            BatchDefect::Incomplete { declared, left } => {
                write!(f, "the batch length is {declared} bytes, but only {left} follow")
            }
            BatchDefect::SecondBatch => {
                f.write_str("there is a second batch, but Produce allows exactly one for each partition")
            }
            BatchDefect::OldMagic => f.write_str("the magic is 0 or 1, but Produce requires 2 from v3 on"),
            BatchDefect::ZstdTooEarly => f.write_str("the codec is zstd, which Produce allows only from v7 on"),
            BatchDefect::LinkedLz4Blocks => {
                f.write_str("the LZ4 frame has linked blocks, but Kafka reads only independent ones")
            }
            BatchDefect::BaseOffset => f.write_str("the base offset is not 0, as it must be in a Produce request"),
            BatchDefect::Empty => f.write_str("the batch has no records"),
            BatchDefect::LastOffsetDelta { delta, count } => {
                write!(
                    f,
                    "the last offset delta is {delta}, but must be one less than the record count of {count}"
                )
            }
            BatchDefect::ControlBit => {
                f.write_str("the control bit is set, but only brokers may write control batches")
            }
            BatchDefect::NoSequence => f.write_str("the batch has a producer id, but a negative base sequence"),
            BatchDefect::OffsetDelta { delta, index } => {
                write!(
                    f,
                    "record {index} has the offset delta {delta}, but offset deltas must count up from 0"
                )
            }
            BatchDefect::MissingRecords { declared, found } => {
                write!(f, "the record count is {declared}, but the batch ends after {found}")
            }
            BatchDefect::NegativeSize { size } => {
                write!(f, "a record length, record count or header count is negative ({size})")
            }
            BatchDefect::NullHeaderKey => f.write_str("a record header has a null key"),
            BatchDefect::Overwritten => {
                f.write_str("a record is malformed, but the details were overwritten in this extract")
            }
            BatchDefect::Overlap => f.write_str("the base offset lies before the end of the previous batch"),
        }
    }
}

/// Which part of a record batch a chunk of a snapshot contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchPart {
    /// The start of the batch.
    Start,
    /// The end of the batch, which an earlier response already contained.
    RepeatedEnd,
    /// Bytes from the middle of the batch.
    Middle,
    /// An unknown part, because the start of the batch was not captured.
    Unknown,
    /// Any part of a batch that is too large to be reassembled.
    TooLarge,
}

use ExpertGroup::{Malformed, Protocol, Undecoded};
use Severity::{Chat, Error, Note, Warn};

/// The expert items of all faults. [`Fault::expert_info`] selects one.
pub static FAULT_EXPERT_INFOS: [ExpertInfo; 32] = [
    ExpertInfo::new("truncated", Error, Malformed, "Value runs past the end of the message"),
    ExpertInfo::new(
        "count_too_large",
        Error,
        Malformed,
        "Array count exceeds the bytes left",
    ),
    ExpertInfo::new("varint_too_long", Error, Malformed, "Varint has too many bytes"),
    ExpertInfo::new(
        "null_not_allowed",
        Error,
        Malformed,
        "Null where Kafka does not allow it",
    ),
    ExpertInfo::new(
        "string_too_long",
        Error,
        Malformed,
        "String is longer than Kafka allows",
    ),
    ExpertInfo::new("frame_length", Error, Malformed, "Size prefix is not plausible"),
    ExpertInfo::new(
        "negative_length",
        Note,
        Protocol,
        "Negative length other than -1, read as null",
    ),
    ExpertInfo::new("odd_bool", Note, Protocol, "Boolean is neither 0 nor 1, read as true"),
    ExpertInfo::new("invalid_utf8", Note, Protocol, "Text is not valid UTF-8"),
    ExpertInfo::new("padded_varint", Note, Protocol, "Varint is longer than necessary"),
    ExpertInfo::new("varint_overflow", Note, Protocol, "Varint exceeds 32 bits"),
    ExpertInfo::new("tag_order", Note, Protocol, "Tags are out of order or repeated"),
    ExpertInfo::new("trailing_bytes", Note, Protocol, "Bytes after the end of the message"),
    ExpertInfo::new(
        "tag_size",
        Note,
        Protocol,
        "Size of a tagged field is not that of its value",
    ),
    ExpertInfo::new(
        "unknown_version",
        Warn,
        Undecoded,
        "API version is unknown to this plugin",
    ),
    ExpertInfo::new("unframed", Note, Undecoded, "Bytes that belong to no known message"),
    ExpertInfo::new("cut_batch", Chat, Protocol, "Record batch truncated by the broker"),
    ExpertInfo::new("wrong_crc", Error, Protocol, "Checksum of a record batch is wrong"),
    ExpertInfo::new(
        "batch_length",
        Error,
        Malformed,
        "Record batch has an impossible length",
    ),
    ExpertInfo::new("unknown_magic", Warn, Undecoded, "Record batch has an unknown format"),
    ExpertInfo::new("not_decompressed", Warn, Undecoded, "Compressed records cannot be read"),
    ExpertInfo::new(
        "decompression_bound",
        Note,
        Undecoded,
        "Compressed records are not shown completely",
    ),
    ExpertInfo::new(
        "unknown_record",
        Warn,
        Undecoded,
        "Metadata record has an unknown type or version",
    ),
    ExpertInfo::new(
        "part_of_batch",
        Chat,
        Protocol,
        "Snapshot response ends or starts inside a record batch",
    ),
    ExpertInfo::new("other_protocol", Note, Protocol, "Server responds in another protocol"),
    ExpertInfo::new(
        "too_many_values",
        Warn,
        Undecoded,
        "Message has more values than are shown",
    ),
    ExpertInfo::new(
        "tag_not_in_version",
        Error,
        Malformed,
        "Tagged field does not exist in this version",
    ),
    ExpertInfo::new("invalid_batch", Error, Protocol, "Record batch is invalid"),
    ExpertInfo::new(
        "unused_bytes",
        Error,
        Malformed,
        "Record or batch is longer than its content",
    ),
    ExpertInfo::new(
        "undecoded_internal_record",
        Note,
        Undecoded,
        "Record of an internal topic is not decoded",
    ),
    ExpertInfo::new(
        "older_layout",
        Note,
        Undecoded,
        "Newer API version is decoded with an older layout",
    ),
    ExpertInfo::new(
        "consumer_protocol",
        Warn,
        Protocol,
        "Subscription or assignment is malformed",
    ),
];

impl Fault {
    /// The index of this fault's expert item in [`FAULT_EXPERT_INFOS`].
    pub const fn index(self) -> usize {
        match self {
            Fault::Truncated { .. } => 0,
            Fault::CountTooLarge { .. } => 1,
            Fault::VarintTooLong | Fault::VarlongTooLong => 2,
            Fault::NullNotAllowed => 3,
            Fault::StringTooLong { .. } => 4,
            Fault::FrameLength { .. } => 5,
            Fault::NegativeLength { .. } => 6,
            Fault::OddBool { .. } => 7,
            Fault::InvalidUtf8 => 8,
            Fault::PaddedVarint => 9,
            Fault::VarintOverflow => 10,
            Fault::TagOrder { .. } => 11,
            Fault::TrailingBytes { .. } => 12,
            Fault::TagSize { .. } => 13,
            Fault::UnknownVersion { .. } => 14,
            Fault::Unframed | Fault::NotReassembled | Fault::NotInFirstPass => 15,
            Fault::CutBatch => 16,
            Fault::WrongCrc { .. } | Fault::WrongCrcAlgorithm => 17,
            Fault::BatchLength { .. } => 18,
            Fault::UnknownMagic { .. } => 19,
            Fault::Compression { .. } => 20,
            Fault::CompressionBound { .. } => 21,
            Fault::UnknownRecord { .. } | Fault::NoMetadataRecord => 22,
            Fault::PartOfBatch { .. } => 23,
            Fault::OtherProtocol => 24,
            Fault::TooManyValues { .. } => 25,
            Fault::TagNotInVersion { .. } => 26,
            Fault::InvalidBatch(_) => 27,
            Fault::UnusedBytes { .. } => 28,
            Fault::CoordinatorRecord(_) => 29,
            Fault::OlderLayout { .. } => 30,
            Fault::ConsumerProtocol => 31,
        }
    }

    /// Whether Kafka and its clients reject bytes with this fault. They also reject a batch that cannot be decompressed
    /// or has an unknown magic, which the tree only calls undecoded.
    pub fn is_rejected(self) -> bool {
        self.expert_info().severity == Error || matches!(self, Fault::Compression { .. } | Fault::UnknownMagic { .. })
    }

    /// Whether the fault is a limit of this decoder, and says nothing about the bytes.
    pub const fn is_limit(self) -> bool {
        matches!(
            self,
            Fault::CompressionBound { .. }
                | Fault::TooManyValues { .. }
                | Fault::CoordinatorRecord(RecordMismatch::TooManyValues)
        )
    }

    /// The expert item under which Wireshark shows this fault.
    pub fn expert_info(self) -> &'static ExpertInfo {
        &FAULT_EXPERT_INFOS[self.index()]
    }
}

const UNFRAMED_TEXT: &str = "belongs to no known message: framing was lost, or the capture starts \
    mid-stream. Decoding resumes at the next message that is recognized";
const NOT_REASSEMBLED_TEXT: &str = "likely continues a message from an earlier segment. Reassembly is off: turn on \
    the preferences kraft.desegment and tcp.desegment_tcp_streams";
const NOT_IN_FIRST_PASS_TEXT: &str = "cannot be decoded: the first pass did not see these bytes as a message in this \
    frame. A read filter may have dropped a frame that they need: use a display \
    filter instead";
const CONSUMER_PROTOCOL_TEXT: &str = "is invalid or cut off, so the subscription or assignment cannot be decoded";

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Fault::Truncated { needs, left } => write_truncated(needs, left, f),
            Fault::CountTooLarge { count, left } => {
                write!(
                    f,
                    "declares {count} elements, but only {left} bytes are left in the message"
                )
            }
            Fault::VarintTooLong => f.write_str("has a varint that continues after its fifth byte"),
            Fault::VarlongTooLong => f.write_str("has a varlong that continues after its tenth byte"),
            Fault::NullNotAllowed => f.write_str("is null, which Kafka does not allow here"),
            Fault::StringTooLong { len } => write!(f, "is {len} bytes long, but Kafka allows at most 32767"),
            Fault::FrameLength { size } => write!(f, "size {size} is not plausible: framing is lost here"),
            Fault::NegativeLength { length } => write!(f, "length {length} is read as null"),
            Fault::OddBool { byte } => write!(f, "byte {byte:#04x} is read as true"),
            Fault::InvalidUtf8 => f.write_str("is not valid UTF-8; Kafka replaces invalid bytes with U+FFFD"),
            Fault::PaddedVarint => f.write_str("varint is longer than necessary"),
            Fault::VarintOverflow => f.write_str("varint exceeds 32 bits; Kafka drops the excess"),
            Fault::TagOrder { tag, before } if tag == before => write!(f, "tag {tag} is repeated"),
            Fault::TagOrder { tag, before } => write!(f, "tag {tag} follows tag {before}"),
            Fault::TrailingBytes { count } => write!(f, "{count} bytes follow the end of the message"),
            Fault::TagSize { declared, actual } => write_tag_size(declared, actual, f),
            Fault::TagNotInVersion { tag, first } => {
                write!(f, "{tag} is not valid in this version; it was added in v{first}")
            }
            Fault::InvalidBatch(defect) => defect.fmt(f),
            Fault::WrongCrcAlgorithm => f.write_str("the checksum is a CRC-32, but Kafka requires a CRC-32C"),
            Fault::UnusedBytes {
                count,
                is_in_record: true,
            } => write!(f, "{count} bytes are left after the fields of a record"),
            Fault::UnusedBytes { count, .. } => {
                write!(f, "{count} bytes are left after as many records as the batch counts")
            }
            Fault::UnknownVersion { version, first, last } => {
                write!(f, "v{version} is unknown; this plugin decodes v{first} to v{last}")
            }
            Fault::OlderLayout { version, layout } => write_older_layout(version, layout, f),
            Fault::Unframed => f.write_str(UNFRAMED_TEXT),
            Fault::NotReassembled => f.write_str(NOT_REASSEMBLED_TEXT),
            Fault::NotInFirstPass => f.write_str(NOT_IN_FIRST_PASS_TEXT),
            Fault::CutBatch => f.write_str("truncated by the broker, which is normal at the end of a response"),
            Fault::WrongCrc { computed } => write!(
                f,
                "the correct checksum is {computed:#010x}: the batch is damaged, or was not written by Kafka"
            ),
            Fault::BatchLength { length } => write!(f, "a length of {length} bytes is not possible"),
            Fault::UnknownMagic { magic } => write!(f, "format {magic} is unknown; Kafka uses 0 to 2"),
            Fault::Compression { codec } => write_compression_fault(codec, f),
            Fault::CompressionBound { bytes } => write!(f, "only the first {bytes} decompressed bytes are shown"),
            Fault::UnknownRecord { kind, version } => write_unknown_record(kind, version, f),
            Fault::NoMetadataRecord => {
                f.write_str("does not begin with 1 like a metadata record: the record is not decoded")
            }
            Fault::CoordinatorRecord(mismatch) => mismatch.fmt(f),
            Fault::ConsumerProtocol => f.write_str(CONSUMER_PROTOCOL_TEXT),
            Fault::OtherProtocol => f.write_str("is not Kafka's protocol"),
            Fault::PartOfBatch { part } => part.fmt(f),
            Fault::TooManyValues { limit } => write!(f, "has more than {limit} values; the rest is not shown"),
        }
    }
}

impl fmt::Display for BatchPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            BatchPart::Start => "the beginning of a batch that a later response completes",
            BatchPart::RepeatedEnd => "was sent before: an earlier response shows the batch that ends here",
            BatchPart::Middle => "the middle of a batch that began in an earlier response and ends in a later one",
            BatchPart::Unknown => "part of a batch whose beginning was not captured",
            BatchPart::TooLarge => "part of a batch that is too large to reassemble",
        })
    }
}

fn write_tag_size(declared: u32, actual: u32, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(
        f,
        "has the size {actual}, but its tagged field declares {declared}; Kafka ignores that size"
    )
}

fn write_older_layout(version: i16, layout: i16, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(
        f,
        "v{version} is unknown; decoded with the layout of v{layout}, whose fields may have changed"
    )
}

fn write_unknown_record(kind: u32, version: u32, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(
        f,
        "type {kind} in version {version} is unknown: the record is not decoded"
    )
}

fn write_truncated(needs: u64, left: u32, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let unit = if needs == 1 { "byte" } else { "bytes" };
    let verb = if left == 1 { "is" } else { "are" };
    write!(f, "needs {needs} {unit}, but only {left} {verb} left in the message")
}

/// Says which format the data of the codec with this number should have had.
fn write_compression_fault(codec: u8, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let format = match codec {
        1 => "gzip",
        2 => "Snappy, raw or in xerial framing",
        3 => "an LZ4 frame",
        4 => "zstd",
        _ => return write!(f, "the compression codec {codec} does not exist"),
    };
    write!(f, "the records cannot be decompressed as {format}")
}

/// The reason why decoding stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The bytes in the message are invalid.
    Fault(Fault),
    /// The bytes exist on the wire but not in the capture (because of the snap length or a missing segment).
    NotCaptured {
        /// The number of bytes that the value needs, counted from its start.
        needs: u32,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_map_to_their_expert_items() {
        let names: std::collections::HashSet<_> = FAULT_EXPERT_INFOS.iter().map(|info| info.name).collect();
        assert_eq!(names.len(), FAULT_EXPERT_INFOS.len());
        assert_eq!(Fault::TooManyValues { limit: 1 }.expert_info().name, "too_many_values");
        assert_eq!(
            Fault::NegativeLength { length: -2 }.expert_info().name,
            "negative_length"
        );
        assert_eq!(Fault::TrailingBytes { count: 1 }.expert_info().name, "trailing_bytes");
    }
}
