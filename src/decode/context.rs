//! The types that the decoders of messages, nested messages and records share.

use crate::bytes::fault::BatchPart;
use crate::bytes::reader::ByteReader;
use crate::bytes::tape::Tape;
use crate::schema::MessageSpec;

/// The signature of [`decode_with_context`](super::message::decode_with_context). Messages contain records and nested
/// messages, and those contain messages again. The message decoder passes itself down, so that imports go one way.
pub(super) type DecodeMessageFn =
    fn(&mut DecodeContext, &'static MessageSpec, i16, &mut ByteReader, &mut Tape) -> Result<(), Stopped>;

/// Decoding stopped early. The tape contains the position and the reason.
#[derive(Debug, PartialEq, Eq)]
pub struct Stopped;

/// What decoding needs to know about the conversation, and what it finds out about nested messages.
#[derive(Clone, Copy, Debug)]
pub struct DecodeContext {
    /// For an Envelope response: API key and version of the request inside the Envelope request.
    pub forwarded_api: Option<(i16, i16)>,
    /// Returns which records are needed.
    pub records_wanted: fn() -> RecordsWanted,
    /// Whether the message is nested in another one. It can then not contain further nested messages.
    pub is_nested: bool,
    /// Whether the message is a record. Its batch determines how many events there may be.
    pub is_record: bool,
    /// For a response with a snapshot chunk: what is at the start of the chunk.
    pub chunk: Option<ChunkStart>,
    /// The nested message.
    pub forwarded: Option<ForwardedMessage>,
    /// Whether bytes that cannot be decoded may be secret. Always the case in a message with secret fields.
    pub may_contain_secrets: bool,
}

impl Default for DecodeContext {
    fn default() -> DecodeContext {
        DecodeContext {
            forwarded_api: None,
            records_wanted: || RecordsWanted::Nothing,
            is_nested: false,
            is_record: false,
            chunk: None,
            forwarded: None,
            may_contain_secrets: false,
        }
    }
}

/// What is at the start of a snapshot chunk.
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

/// The records that are needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RecordsWanted {
    /// None.
    #[default]
    Nothing,
    /// Those of the metadata log that rules use. Of the others, only the type.
    Metadata,
    /// Also all records with faults.
    Faults,
    /// All.
    All,
}

/// A message inside an Envelope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwardedMessage {
    /// API key and version.
    pub api: (i16, i16),
    /// The message itself.
    pub(crate) message: &'static MessageSpec,
}
