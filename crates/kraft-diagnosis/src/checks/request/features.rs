//! A request fails because the cluster has not enabled its feature (KIP-584).

use kraft_protocol::schema::METADATA_VERSION;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::schema::messages::*;
use kraft_state::facts::ResponseError;

use super::operations::purpose;
use crate::checks::context::Context;
use crate::checks::words::feature_level;
use crate::{Finding, Sentence, rules, say};

rules! {
    /// Fires when a request gets UNSUPPORTED_VERSION, or a SCRAM authentication fails, and the ApiVersions response on that
    /// connection has finalized a feature below the level that this needs.
    cause FEATURE_TOO_LOW = "feature_too_low", Error, Response, "Feature level is too low for the request";
}

/// Something that only works from a level of a feature on.
struct Capability {
    name: &'static str,
    feature: &'static str,
    level: i16,
    /// The keys of the APIs that need it.
    apis: &'static [i16],
}

/// The first level that can store SCRAM credentials is 3.5-IV2 (KIP-900).
const SCRAM: Capability = Capability {
    name: "SCRAM",
    feature: "metadata.version",
    level: 11,
    apis: &[ALTER_USER_SCRAM_CREDENTIALS_REQUEST.key],
};

const CAPABILITIES: [Capability; 5] = [
    SCRAM,
    Capability {
        name: "a delegation token",
        feature: "metadata.version",
        level: 14,
        apis: &[
            CREATE_DELEGATION_TOKEN_REQUEST.key,
            RENEW_DELEGATION_TOKEN_REQUEST.key,
            EXPIRE_DELEGATION_TOKEN_REQUEST.key,
        ],
    },
    Capability {
        name: "the group protocol consumer",
        feature: "group.version",
        level: 1,
        apis: &[CONSUMER_GROUP_HEARTBEAT_REQUEST.key],
    },
    Capability {
        name: "a share group",
        feature: "share.version",
        level: 1,
        apis: &[
            SHARE_GROUP_HEARTBEAT_REQUEST.key,
            SHARE_GROUP_DESCRIBE_REQUEST.key,
            SHARE_FETCH_REQUEST.key,
        ],
    },
    Capability {
        name: "the group protocol streams",
        feature: "streams.version",
        level: 1,
        apis: &[STREAMS_GROUP_HEARTBEAT_REQUEST.key, STREAMS_GROUP_DESCRIBE_REQUEST.key],
    },
];

/// The cause of an error, if a feature is too low for its request. A rejected SCRAM user and its failed authentications get
/// the same wording, so that they are one entry.
pub(super) fn too_low(context: &Context, error: &ResponseError) -> Option<Finding> {
    let key = context.facts.kind.key;
    let is_scram = |mechanism| context.state.names.bytes(mechanism).starts_with(b"SCRAM");
    let (capability, what) = if error.code == const { code("UNSUPPORTED_VERSION") } {
        let capability = CAPABILITIES.iter().find(|capability| capability.apis.contains(&key))?;
        (capability, purpose(context, error))
    } else if error.code == const { code("SASL_AUTHENTICATION_FAILED") } && is_scram(context.session.mechanism?) {
        (&SCRAM, Sentence::from("authenticate"))
    } else {
        return None;
    };
    let finalized =
        finalized_level(capability.feature.as_bytes(), context).filter(|level| *level < capability.level)?;
    let level = |level| feature_level(capability.feature.as_bytes(), level);
    let text = say!(
        "{feature} is {finalized}, but {capability} needs {needed}, so {attempt}",
        feature = capability.feature,
        finalized = level(finalized),
        capability = capability.name,
        needed = level(capability.level),
        attempt = say!("{who} cannot {what}", who = context.facts.client, what).example()
    );
    let remedy = say!(
        "Raise the level with kafka-features.sh upgrade --feature {feature}={level}, which usually cannot be undone",
        feature = capability.feature,
        level = capability.level
    );
    let (response, _) = context.session.finalized_features.as_ref()?;
    Some(FEATURE_TOO_LOW.at(error.range, text, remedy).citing(*response).once())
}

/// The level that the server has named on this connection. Returns `None` if the server may not have the feature at all.
fn finalized_level(feature: &[u8], context: &Context) -> Option<i16> {
    let (_, levels) = context.session.finalized_features.as_ref()?;
    let level_of = |feature| {
        let mut levels = levels.iter();
        levels.find_map(|&(name, level)| context.state.names.equals(name, feature).then_some(level))
    };
    // A broker with ZooKeeper has no levels. Before Kafka 4, only the broker's config enables the newer group protocols.
    let metadata_version = level_of(METADATA_VERSION)?;
    if feature == METADATA_VERSION {
        return Some(metadata_version);
    }
    // A response leaves out the features at level 0.
    context
        .session
        .api_versions
        .as_ref()?
        .is_kafka_4
        .then(|| level_of(feature).unwrap_or(0))
}
