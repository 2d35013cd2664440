//! The data from other messages that a summary may use.

use crate::state::State;
use crate::state::partition::appends::Append;
use crate::util::name::NameTable;
use crate::util::pdu::PduId;

/// The data from other messages that the summary of a message may use.
#[derive(Clone, Copy, Debug)]
pub struct SummaryContext<'a> {
    state: &'a State,
    request: Option<PduId>,
}

impl<'a> SummaryContext<'a> {
    /// The context of a message. For a response, `request` is its request, if that was captured.
    pub const fn new(state: &'a State, request: Option<PduId>) -> SummaryContext<'a> {
        SummaryContext { state, request }
    }

    /// The table with the names of topic ids.
    pub(crate) const fn names(&self) -> &'a NameTable {
        &self.state.names
    }

    /// For a Produce response: the partitions of its request.
    pub(crate) fn appends(&self) -> &'a [Append] {
        self.request
            .map_or(&[], |request| self.state.partitions.appends.of_request(request))
    }
}
