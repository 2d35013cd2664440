//! The results of ApiVersions and SASL authentication on a connection.

use crate::facts::versions::{ApiVersions, Release};
use crate::util::name::Name;
use crate::util::pdu::PduId;
use crate::util::time::{TimeDelta, Timestamp};

/// The side that has to send the next message of a SASL authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaslTurn {
    /// The client has sent a request, and waits for the server.
    Server,
    /// The server has responded, and expects another request.
    Client,
}

/// The identities and capabilities that the two sides of a connection have announced.
#[derive(Clone, Debug, Default)]
pub struct Session {
    /// The cluster id in the last registration on the connection, or else in the first request that had one.
    pub(crate) cluster: Option<Name>,
    /// The `node.id` of the server.
    pub(crate) node: Option<i32>,
    /// The `node.id` of the client, if it fetches the metadata log.
    pub(crate) replica: Option<i32>,
    /// The ApiVersions response with the finalized features, and the level of each feature.
    pub(crate) finalized_features: Option<(PduId, Vec<(Name, i16)>)>,
    /// Whether the client has sent an ApiVersions request. Old clients do not.
    pub(crate) has_sent_api_versions: bool,
    /// The APIs that the server supports.
    pub(crate) api_versions: Option<ApiVersions>,
    /// The Kafka release of the client, if it is Apache Kafka's Java client.
    pub(crate) release: Option<Release>,
    /// The client's software name and version (KIP-511), such as `librdkafka 2.6.0`.
    pub(crate) software: Option<Name>,

    /// The SASL mechanism that the client requested.
    pub(crate) mechanism: Option<Name>,
    /// The SASL user, if the mechanism reveals it.
    pub(crate) user: Option<Name>,
    /// The side that has to send the next SASL message; `None` unless an authentication is in progress.
    pub sasl_turn: Option<SaslTurn>,
    /// Whether the sides are exchanging raw SASL tokens, as they do after SaslHandshake v0.
    pub(crate) sasl_tokens: bool,
    /// Whether raw SASL tokens were ever exchanged.
    pub(crate) has_had_sasl_tokens: bool,
    /// Whether the client has sent its SCRAM nonce twice in this authentication.
    pub(crate) repeats_nonce: bool,
    /// The time for which the token of this authentication had been expired when it was sent.
    pub(crate) token_expired_for: Option<TimeDelta>,
    /// The time at which the SASL session expires (KIP-368), and the response that says so.
    pub(crate) expires: Option<(Timestamp, PduId)>,
}
