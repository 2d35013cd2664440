//! The violations of the protocol on a connection.

use kraft_protocol::util::{Direction, FindingId, PduId, Timestamp};

/// The state that the protocol checks need from one message to the next.
#[derive(Debug, Default)]
pub struct Validation {
    /// The violation of the protocol that the connection has not recovered from.
    pub last_violation: Option<LastViolation>,
    /// The finding for a violation that makes the receiver close the connection. Cleared by the next well-formed
    /// response.
    pub fatal_violation: Option<FindingId>,
    /// Whether throttle times count although their response has trailing bytes.
    pub(crate) throttle_doubt: ThrottleDoubt,
}

/// A violation of the protocol after which the connection has not worked again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastViolation {
    /// A message in this direction makes its receiver give up the connection, and was reported.
    Reported(Direction),
    /// A size prefix is negative or above the limit. The receiver may have a higher limit, so it is only reported if
    /// that closes the connection.
    ImplausibleSize(Direction, i32),
}

/// Whether to trust the throttle time in a response with trailing bytes, whose fields may have been misread. Such
/// throttle times are trusted once the client has been seen to pause for one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum ThrottleDoubt {
    /// The client has not been seen to pause for a throttle time.
    #[default]
    Unconfirmed,
    /// The last throttle time ends at this time. It is confirmed if the client sends no request before then.
    Until(Timestamp),
    /// The client has paused before this request, so later throttle times count.
    ConfirmedBy(PduId),
}

impl ThrottleDoubt {
    /// Processes the next request on the connection.
    pub(crate) fn on_request(&mut self, request: PduId, sent_at: Timestamp) {
        if let ThrottleDoubt::Until(end) = *self {
            *self = if sent_at >= end {
                ThrottleDoubt::ConfirmedBy(request)
            } else {
                ThrottleDoubt::Unconfirmed
            };
        }
    }
}
