//! Requests that a broker has forwarded to a controller that does not lead.

use super::broker::Address;
use super::text::Text;
use super::{MAX_CONNECTIONS, State};
use crate::bytes::pdu::PduId;
use crate::findings::case::Facts;

/// The broker: its address and client id. Several brokers may run on one machine.
pub type Forwarder = (Address, Option<Text>);

/// A forwarded request that was refused.
#[derive(Clone, Copy, Debug)]
pub struct RefusedForward {
    /// The Envelope request.
    pub request: PduId,
    /// The controller that refused it.
    pub server: Address,
    /// When it was refused.
    pub since_ns: i64,
}

impl RefusedForward {
    /// Who sends a request, or gets its response.
    pub fn sender(facts: &Facts, state: &State) -> Forwarder {
        (facts.client, facts.client_id(state))
    }
}

impl State {
    /// Records that a forwarded request was refused. The time counts from the first one.
    pub fn refuse_forward(&mut self, who: Forwarder, forward: RefusedForward) {
        if self.forwards.len() < MAX_CONNECTIONS {
            self.forwards.entry(who).or_insert(forward);
        }
    }
}
