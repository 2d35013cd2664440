//! The contents of a capture file, independent of its format.

use kraft_protocol::util::Timestamp;
use pcap_file::DataLink;
use pcap_file::pcap::PcapParseError;

pub(crate) const NANOS_PER_SECOND: u32 = 1_000_000_000;

/// A packet as it is stored in a capture file.
#[derive(Clone, Copy, Debug)]
pub struct Packet<'a> {
    /// The link type, which determines the first header.
    pub(crate) link: DataLink,
    /// When the packet was captured.
    pub(crate) time: Timestamp,
    /// The captured bytes.
    pub(crate) captured: &'a [u8],
    /// The length on the wire, in bytes.
    pub(crate) length: u32,
}

/// A header, record or block of a capture file.
pub(crate) enum FileBlock<'a> {
    Packet(Packet<'a>),
    /// The TLS key log in a pcapng Decryption Secrets Block.
    Secrets(&'a [u8]),
    /// A block that is no packet, but that Wireshark numbers as a frame.
    OtherFrame,
    Other,
}

/// Why no [`FileBlock`] was parsed.
pub(crate) enum BlockError {
    /// The bytes end inside the block.
    Incomplete,
    /// The block is corrupt, as the text explains.
    Invalid(&'static str),
}

impl From<PcapParseError> for BlockError {
    fn from(error: PcapParseError) -> BlockError {
        match error {
            PcapParseError::IncompleteBuffer(..) => BlockError::Incomplete,
            PcapParseError::Validation(_) => BlockError::Invalid("a block is invalid"),
        }
    }
}
