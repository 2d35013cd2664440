//! Reads the messages of the KRaft quorum (KIP-595) into one common form: senders, leaders and offsets.

mod message;
mod requests;
mod responses;

pub(super) use message::log_partition;
pub use message::{LeaderAndEpoch, PendingQuorumRequest, QuorumContent, QuorumMessage, Vote, VoterChange};
pub use requests::preferred_successors;
pub(crate) use responses::replicas;

use kraft_protocol::bytes::StructView;
use kraft_protocol::schema::error_codes;

/// Kafka's error for an exception in the server.
pub const UNKNOWN_SERVER_ERROR: i64 = error_codes::code("UNKNOWN_SERVER_ERROR");

/// Reads a quorum message.
///
/// `has_quorum_request` is true for a response to a quorum request: after an error, such a response may not name the
/// metadata log. Returns `None` if the message is not about the quorum, or if too little of it was captured.
pub fn read(message: StructView<'_>, has_quorum_request: bool) -> Option<QuorumMessage<'_>> {
    requests::read(message).or_else(|| responses::read(message, has_quorum_request))
}
