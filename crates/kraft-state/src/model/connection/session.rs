//! The results of ApiVersions and SASL authentication on a connection.

use kraft_protocol::util::{Name, PduId, TimeDelta, Timestamp};

use crate::facts::{ApiVersions, ClusterName, Release};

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
    /// The cluster id that the client claims: in its last registration, or else in the first request that had one.
    pub(crate) cluster: Option<ClusterName>,
    /// The `node.id` of the server.
    pub(crate) node: Option<i32>,
    /// The `node.id` of the client, if it fetches the metadata log.
    pub replica: Option<i32>,
    /// The ApiVersions response with the finalized features, and the level of each feature.
    pub finalized_features: Option<(PduId, Vec<(Name, i16)>)>,
    /// Whether the client has sent an ApiVersions request. Old clients do not.
    pub has_sent_api_versions: bool,
    /// The `node.id` that the last of them expects. Another server rejects the request (KIP-1242).
    pub(crate) expected_node: Option<i32>,
    /// Whether the server has listed its APIs, and no authentication has begun since.
    pub(crate) has_discovered_versions: bool,
    /// The version in which the server has encoded UNSUPPORTED_VERSION for ApiVersions, until the client's next request.
    pub api_versions_refusal: Option<i16>,
    /// The APIs that the server supports.
    pub api_versions: Option<ApiVersions>,
    /// The Kafka release of the client, if it is Apache Kafka's Java client.
    pub release: Option<Release>,
    /// The client's software name and version (KIP-511), such as `librdkafka 2.6.0`.
    pub software: Option<Name>,

    /// The SASL mechanism that the client requested.
    pub mechanism: Option<Name>,
    /// The SASL user, if the mechanism reveals it.
    pub user: Option<Name>,
    /// The side that has to send the next SASL message; `None` unless an authentication is in progress.
    pub sasl_turn: Option<SaslTurn>,
    /// The first request of another API that has come where SaslAuthenticate was due. It may be that message with a wrong key.
    pub(crate) in_place_of_token: Option<PduId>,
    /// Whether the sides are exchanging raw SASL tokens, as they do after SaslHandshake v0.
    pub sasl_tokens: bool,
    /// Whether raw SASL tokens were ever exchanged.
    pub has_had_sasl_tokens: bool,
    /// Whether the client has sent its SCRAM nonce twice in this authentication.
    pub repeats_nonce: bool,
    /// The time for which the token of this authentication had been expired when it was sent.
    pub token_expired_for: Option<TimeDelta>,
    /// The time at which the SASL session expires (KIP-368), and the response that says so.
    pub expires: Option<(Timestamp, PduId)>,
}
