//! What capture files consist of, in any format.

use pcap_file::DataLink;

use crate::bytes::time::Timestamp;

/// A packet as it stands in a file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Packet<'a> {
    /// What it begins with.
    pub(crate) link: DataLink,
    /// When it was captured.
    pub(crate) time: Timestamp,
    /// The bytes that were captured.
    pub(crate) captured: &'a [u8],
    /// Its length on the wire.
    pub(crate) length: u32,
}

/// What a header or a block of a file is.
pub(super) enum FileBlock<'a> {
    Packet(Packet<'a>),
    /// Secrets for TLS.
    Secrets,
    Other,
}

/// Those of a second.
pub(super) const NANOS_PER_SECOND: u32 = 1_000_000_000;
