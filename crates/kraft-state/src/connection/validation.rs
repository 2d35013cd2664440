//! The violations of the protocol on a connection.

use kraft_protocol::decode::records::RecordSample;
use kraft_protocol::util::{Direction, FindingId, PduId, Timestamp};

/// The state that the protocol checks need from one message to the next.
#[derive(Debug)]
pub struct Validation {
    /// The violation of the protocol that the connection has not recovered from.
    pub last_violation: Option<LastViolation>,
    /// The violation after which the peer gives up the connection, until it responds after all.
    pub fatal_violation: Option<FindingId>,
    /// Whether throttle times count although their response has trailing bytes.
    pub throttle_doubt: ThrottleDoubt,
    /// The batches whose records are still to be checked. An error of a producer starts the sample again.
    pub sample: RecordSample,
}

impl Default for Validation {
    fn default() -> Validation {
        Validation {
            last_violation: None,
            fatal_violation: None,
            throttle_doubt: ThrottleDoubt::Unconfirmed,
            sample: RecordSample::FIRST_BATCHES,
        }
    }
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

/// The doubt about throttle times in responses with trailing bytes. Those may have been misread.
#[derive(Clone, Copy, Debug, Default)]
pub enum ThrottleDoubt {
    /// Nothing has confirmed them.
    #[default]
    Unconfirmed,
    /// The next request confirms the last one if it is not sent before this time.
    Until(Timestamp),
    /// The client has paused before this request, so later throttle times count.
    ConfirmedBy(PduId),
}

impl ThrottleDoubt {
    /// Processes the next request on the connection.
    pub fn on_request(&mut self, request: PduId, sent_at: Timestamp) {
        if let ThrottleDoubt::Until(end) = *self {
            *self = if sent_at >= end {
                ThrottleDoubt::ConfirmedBy(request)
            } else {
                ThrottleDoubt::Unconfirmed
            };
        }
    }
}
