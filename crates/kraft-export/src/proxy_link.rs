//! The link from a message on the far leg of a proxy to the client's request.

use kraft_analysis::{Dissection, Pdu};
use kraft_protocol::util::{Direction, TimeDelta};
use kraft_state::State;

/// What is known about the original of a forwarded request, or of the request of a forwarded response.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ProxyLink {
    /// The frame of the client's request; `None` if it was not captured.
    pub(crate) request_frame: Option<u32>,
    /// For a request: the time since that frame.
    pub(crate) delay: Option<TimeDelta>,
}

impl ProxyLink {
    /// The link of the PDU that was dissected last, if it is forwarded or turns out to be.
    pub fn of(dissection: &Dissection, pdu: &Pdu, state: &State) -> ProxyLink {
        let request = dissection.request.or(dissection.id);
        let original = request.and_then(|request| state.connections.copies.original_frame(request));
        ProxyLink {
            request_frame: original.map(|original| original.frame),
            delay: match dissection.direction {
                Direction::Request => original.map(|original| pdu.frame.time - original.time),
                Direction::Response => None,
            },
        }
    }
}
