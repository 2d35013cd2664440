//! The types that the decoders of messages, nested messages and records share.

use crate::bytes::{BatchPart, ByteReader, Tape};
use crate::schema::{ApiVersion, MessageSpec};
use crate::util::NameTable;

/// The signature of [`decode_with_context`](super::message::decode_with_context). Messages contain records and nested
/// messages, and those contain messages again. The message decoder passes itself down, so that imports go one way.
pub(crate) type DecodeMessageFn =
    fn(&mut DecodeContext, &'static MessageSpec, i16, &mut ByteReader, &mut Tape) -> Result<(), Stopped>;

/// Decoding stopped early. The tape contains the position and the reason.
#[derive(Debug, PartialEq, Eq)]
pub struct Stopped;

/// The inputs that decoding takes from the conversation, and the forwarded message that it finds in an Envelope.
#[derive(Clone, Copy, Debug)]
pub struct DecodeContext<'n> {
    /// The names of topic ids, as far as the capture has revealed them.
    pub names: Option<&'n NameTable>,
    /// For an Envelope response: API key and version of the request inside the Envelope request.
    pub forwarded_api: Option<ApiVersion>,
    /// Returns which records are needed. Finding that out takes time, so it is only called for messages with records.
    pub records_wanted: fn() -> RecordsWanted,
    /// Whether the message is nested in another one. If so, an Envelope inside it is not decoded.
    pub is_nested: bool,
    /// Whether the message is a record, so that the limits for records apply.
    pub is_record: bool,
    /// For a response with a snapshot chunk: what is at the start of the chunk.
    pub chunk: Option<ChunkStart>,
    /// For a Produce request: the offsets in its response, sorted by [`AssignedOffset::records_at`].
    pub assigned_offsets: &'n [AssignedOffset],
    /// Output: the request or response inside an Envelope, if it could be decoded.
    pub forwarded: Option<ForwardedMessage>,
    /// Output: the API key and version of the message inside an Envelope, if it could not be decoded.
    pub undecoded_api: Option<ApiVersion>,
    /// Whether bytes that cannot be decoded may be secret. Always the case in a message with secret fields.
    pub may_contain_secrets: bool,
    /// Whether the bytes may be those of another API than the header says, even if they fit.
    pub may_be_other_api: bool,
}

impl Default for DecodeContext<'_> {
    fn default() -> Self {
        DecodeContext {
            names: None,
            forwarded_api: None,
            records_wanted: || RecordsWanted::Nothing,
            is_nested: false,
            is_record: false,
            chunk: None,
            assigned_offsets: &[],
            forwarded: None,
            undecoded_api: None,
            may_contain_secrets: false,
            may_be_other_api: false,
        }
    }
}

/// The offset that a broker has assigned to the first record of a partition in a Produce request.
#[derive(Clone, Copy, Debug)]
pub struct AssignedOffset {
    /// The byte offset of the `records` field in the request.
    pub records_at: u32,
    /// The offset of the first record in its partition.
    pub base_offset: i64,
}

/// How a snapshot chunk (FetchSnapshot) starts, relative to the batches of the snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChunkStart {
    /// The start of a batch.
    Batch,
    /// The end of a batch. The complete batch is in a buffer of the tape.
    End {
        /// The number of the buffer.
        buffer: u32,
        /// The number of bytes of the chunk that belong to the batch.
        taken: u32,
    },
    /// Bytes that are not decoded, with the reason.
    Part(BatchPart),
}

/// Which records to put on the tape.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RecordsWanted {
    /// No records: `records` fields stay plain bytes.
    #[default]
    Nothing,
    /// The records of the metadata log that rules read, and only the type of its other records.
    Metadata,
    /// `Metadata`, and all records in the topics of coordinators.
    Coordinators,
    /// `Metadata`, and the records of any topic that have faults.
    Faults,
    /// Both `Faults` and `Coordinators`.
    FaultsAndCoordinators,
    /// All records in the metadata log.
    MetadataLog,
    /// All records in the metadata log and in the topics of coordinators.
    InternalTopics,
    /// All records.
    All,
}

impl RecordsWanted {
    /// Whether the records in the topics of coordinators are wanted.
    pub(super) fn includes_coordinators(self) -> bool {
        matches!(
            self,
            RecordsWanted::Coordinators
                | RecordsWanted::FaultsAndCoordinators
                | RecordsWanted::InternalTopics
                | RecordsWanted::All
        )
    }

    /// The records that are wanted of a topic that belongs to no coordinator.
    pub(super) fn in_other_topic(self, is_metadata_log: bool) -> RecordsWanted {
        match self {
            RecordsWanted::MetadataLog | RecordsWanted::InternalTopics if is_metadata_log => RecordsWanted::All,
            RecordsWanted::Coordinators | RecordsWanted::MetadataLog | RecordsWanted::InternalTopics => {
                RecordsWanted::Metadata
            }
            RecordsWanted::FaultsAndCoordinators => RecordsWanted::Faults,
            other => other,
        }
    }
}

/// A request or response inside an Envelope (KIP-590).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwardedMessage {
    /// API key and version.
    pub api: ApiVersion,
    /// The schema of the message.
    pub message: &'static MessageSpec,
}

impl ForwardedMessage {
    /// The version whose layout was used in place of an unknown one; `None` if the version is known.
    pub fn older_layout(&self) -> Option<i16> {
        let version = self.api.version;
        let newest = self.message.versions.last;
        (version > newest).then_some(newest)
    }
}
