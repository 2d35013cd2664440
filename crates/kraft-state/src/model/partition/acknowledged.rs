//! The offsets that brokers have acknowledged in a partition, across all its producers.

use kraft_protocol::util::PduId;

use super::produced::LastAppend;
use crate::facts::ClientKey;

/// The appends to a partition since the start of the capture, or since its topic was created.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AcknowledgedOffsets {
    pub(crate) first_offset: i64,
    /// The response with `first_offset`.
    pub(crate) since: PduId,
    pub(crate) last: LastAppend,
    /// The producer of the `last` append.
    pub(crate) client: ClientKey,
}
