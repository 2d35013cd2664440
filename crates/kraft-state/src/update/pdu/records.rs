//! Passes the records of a Produce request to the ledger.

use kraft_protocol::bytes::{DecompressedBatches, WorkBudget};
use kraft_protocol::decode::records::Decompression;
use kraft_protocol::util::Direction;
use kraft_protocol::views::{ProduceRequest, View};

use super::DecodedPdu;
use crate::state::State;
use crate::update::ledger::{SentRequest, on_produce_request};

impl DecodedPdu<'_> {
    /// Whether this is a Produce request that the ledger takes.
    #[inline]
    pub fn has_sent_records(&self, state: &State) -> bool {
        let is_produce = self
            .body
            .is_some_and(|body| body.view.cast::<ProduceRequest>().is_some());
        !state.ledger.is_skipped && is_produce
    }

    /// Enters the records into the ledger. If the batches were checked, `checked` has the compressed ones that could be read.
    pub fn record_sent_records(&self, checked: Option<&DecompressedBatches>, state: &mut State) {
        let Some(message) = self.body.and_then(|body| body.view.cast()) else {
            return;
        };
        let connection = state.connection(self.pdu.connection);
        let request = SentRequest {
            message,
            request: self.pdu_ref(),
            connection: self.pdu.connection,
            server: self.server(connection),
            client: self.client(connection),
            user: connection.session.user,
            is_too_late: connection.closed_by() == Some(Direction::Response),
        };
        let source = Decompression {
            kept: checked,
            budget: checked
                .is_none()
                .then(|| WorkBudget::of_message(self.pdu.captured.len())),
        };
        on_produce_request(&request, self.partitions, source, state);
    }
}
