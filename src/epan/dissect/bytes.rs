//! The bytes of a segment, before it is split into PDUs.

use kraft_net::{SIZE_PREFIX_LENGTH, Segment};

use crate::epan::program::preferences::preferences;
use crate::epan::wrappers::{Buffer, TcpInfo, panic_for_test};

/// The bytes of a buffer as the analysis takes them. Call this where a panic is caught.
#[inline]
pub(crate) fn segment_of<'p>(bytes: Buffer<'p>, tcp: Option<&TcpInfo>) -> Segment<'p> {
    panic_for_test(bytes.captured(), b"panic everywhere");
    Segment {
        captured: bytes.captured(),
        length: bytes.length(),
        sequence: tcp.map(TcpInfo::sequence),
        max_size: preferences().max_message_size.get(),
    }
}

/// Whether a segment is exactly one PDU, and was captured completely. Most are.
#[inline]
pub(crate) fn is_one_pdu(bytes: Buffer) -> bool {
    let size_prefix = bytes.captured().first_chunk().map(|prefix| u32::from_be_bytes(*prefix));
    bytes.is_whole() && size_prefix.is_some_and(|size| size == bytes.length() - SIZE_PREFIX_LENGTH)
}
