//! Matches the two hops of an error for a forwarded request (KIP-590), so that it counts once: the controller's response
//! in an Envelope, and the broker's response to the client.

use kraft_protocol::util::{Cache, Endpoint, Name, Timestamp};
use kraft_state::facts::ClientKey;

use super::selection::TappedPdu;

/// The maximum number of errors that wait for their second hop. A broker passes a response on at once.
const MAX_WAITING: usize = 1_000;

/// The parties of an Envelope.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EnvelopeHop {
    pub(crate) broker: ClientKey,
    pub(crate) controller: Endpoint,
}

/// What both hops of a response have in common. The error is its first one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct ResponseKey {
    client: ClientKey,
    api: i16,
    code: i16,
    resource: Option<Name>,
}

/// The Envelope responses with one key that the broker was not seen to pass on.
#[derive(Clone, Copy, Debug)]
struct WaitingResponses {
    hop: EnvelopeHop,
    last_at: Timestamp,
    count: u32,
}

/// The errors in Envelope responses that have not reached their clients yet.
#[derive(Debug, Default)]
pub(crate) struct ForwardedErrors {
    waiting: Cache<ResponseKey, WaitingResponses, MAX_WAITING>,
}

impl ForwardedErrors {
    /// Adds the next PDU. If it passes on the errors of an earlier Envelope response, returns the parties of that one.
    pub(crate) fn add_pdu(&mut self, pdu: &TappedPdu) -> Option<EnvelopeHop> {
        let error = pdu.traffic.errors.first()?;
        let (client, api) = pdu.original_request()?;
        let key = ResponseKey {
            client,
            api,
            code: error.code,
            resource: error.resource,
        };
        if pdu.forwarded.is_some() {
            let waiting = WaitingResponses {
                hop: EnvelopeHop {
                    broker: pdu.client,
                    controller: pdu.server,
                },
                last_at: pdu.frame_ref.time,
                count: self.waiting.get(&key).map_or(1, |earlier| earlier.count + 1),
            };
            self.waiting.insert(key, waiting);
            return None;
        }

        let mut waiting = self.waiting.remove(&key)?;
        // An Envelope response from before the request belongs to another one.
        if pdu.timing.is_some() && waiting.last_at < pdu.began_at() {
            return None;
        }
        waiting.count -= 1;
        if waiting.count > 0 {
            self.waiting.insert(key, waiting);
        }
        Some(waiting.hop)
    }
}
