//! The steps by which a node joins its cluster.

use std::fmt::{self, Display};

use kraft_protocol::schema::messages::{
    BROKER_REGISTRATION_REQUEST, CONTROLLER_REGISTRATION_REQUEST, FETCH_REQUEST, FETCH_SNAPSHOT_REQUEST, VOTE_REQUEST,
};

/// The steps by which a node joins its cluster, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JoinStep {
    /// The DNS lookup of a controller.
    Resolving,
    /// The TCP connection, up to the first response on it.
    Connecting,
    /// The TLS handshake.
    Tls,
    /// The SASL authentication.
    Sasl,
    /// The election of the quorum's leader, or the search for it.
    FindingLeader,
    /// The Fetch requests for the metadata log.
    FetchingMetadata,
    /// The registration at the active controller.
    Registering,
    /// The heartbeats until the controller unfences the broker.
    Unfencing,
}

impl JoinStep {
    /// The step for which a node sends requests with this API key to a controller, if it is one.
    pub(crate) const fn of_api(key: i16) -> Option<JoinStep> {
        if key == VOTE_REQUEST.key {
            Some(JoinStep::FindingLeader)
        } else if key == FETCH_REQUEST.key || key == FETCH_SNAPSHOT_REQUEST.key {
            Some(JoinStep::FetchingMetadata)
        } else if key == BROKER_REGISTRATION_REQUEST.key || key == CONTROLLER_REGISTRATION_REQUEST.key {
            Some(JoinStep::Registering)
        } else {
            None
        }
    }
}

impl Display for JoinStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            JoinStep::Resolving => "resolving the host name",
            JoinStep::Connecting => "connecting",
            JoinStep::Tls => "the TLS handshake",
            JoinStep::Sasl => "SASL authentication",
            JoinStep::FindingLeader => "finding the leader",
            JoinStep::FetchingMetadata => "fetching metadata",
            JoinStep::Registering => "registering",
            JoinStep::Unfencing => "being unfenced",
        })
    }
}
