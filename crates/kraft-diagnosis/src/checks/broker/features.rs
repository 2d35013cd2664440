//! Checks for the features in BrokerRegistration requests.

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::schema::METADATA_VERSION;
use kraft_protocol::util::{Name, NameKind, PduId};
use kraft_protocol::views::BrokerRegistrationRequest;
use kraft_state::facts::{MessageContent, Registration, SupportedFeature};
use smallvec::SmallVec;

use super::duplicates::for_duplicates;
use crate::checks::context::Context;
use crate::checks::words::feature_level;
use crate::{Recorder, Sentence, rules, say};

rules! {
    /// Fires when a BrokerRegistration request lists a feature whose minimum supported version is greater than its
    /// maximum.
    note FEATURE_RANGE_INVERTED = "feature_range_inverted", Error, Request,
        "Feature's minimum version is above its maximum", can_end;
    /// Fires when a BrokerRegistration request lists the same feature name more than once, whether or not the version
    /// ranges agree.
    note DUPLICATE_FEATURE = "duplicate_feature", Warn, Request, "Feature is listed twice";
    /// Fires when the feature list of a BrokerRegistration request does not include `metadata.version`. Brokers on
    /// Kafka 3.2 or older do not send it.
    note NO_METADATA_VERSION = "no_metadata_version", Warn, Request, "No metadata.version in the registration", can_end;
}

/// The maximum number of unsupported levels that are reported. Kafka has seven features.
const MAX_LEVELS: usize = 8;

/// Checks a BrokerRegistration request.
pub(super) fn on_request(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    feature_range_inverted(context, out);
    duplicate_feature(context, out);
    no_metadata_version(context, request, out);
}

/// The registration in a request.
pub(super) fn registration<'a>(context: &Context<'a>) -> Option<&'a Registration> {
    match context.facts.content {
        MessageContent::Registration(registration) => Some(registration),
        _ => None,
    }
}

/// The features whose minimum is above their maximum, each with its byte range and a description.
pub(super) fn inverted_ranges(registration: &Registration) -> impl Iterator<Item = (ByteRange, Sentence)> {
    let inverted = registration.features.iter().filter(|feature| feature.min > feature.max);
    inverted.map(|&SupportedFeature { name, min, max, range }| {
        let cause = say!(
            "{feature} {min}-{max} has its minimum above its maximum, so no level is supported",
            feature = name,
            min,
            max
        );
        (range, cause)
    })
}

/// Whether a registration is known not to list `metadata.version`.
pub(super) fn lacks_metadata_version(registration: &Registration, context: &Context) -> bool {
    registration.lacks_feature(context.name(NameKind::Keyword, METADATA_VERSION))
}

/// The finalized level of each feature, and the response that has it.
pub(super) fn finalized_levels(context: &Context) -> SmallVec<(Name, i64, PduId), 8> {
    if let Some((response, levels)) = &context.session.finalized_features {
        return levels
            .iter()
            .map(|&(name, level)| (name, level.into(), *response))
            .collect();
    }
    // The controller has not sent them on this connection, but its metadata log has them, too.
    let log = context.state.log(context.state.cluster_name(context.cluster()));
    let levels = log.into_iter().flat_map(|log| log.feature_levels.iter());
    levels
        .map(|(name, finalized)| (name, finalized.level.into(), finalized.pdu))
        .collect()
}

const TOO_OLD: &str = "Upgrade this broker";
const TOO_NEW: &str = "Go back to an older Kafka release on this broker. Alternatively, raise the level with \
    kafka-features.sh upgrade, which usually cannot be undone";

/// A finalized level that a broker does not support.
pub(super) struct UnsupportedLevel {
    /// The level and the broker's range, in words.
    pub(super) cause: Sentence,
    /// The remedy, which depends on whether the broker is too old or too new.
    pub(super) remedy: &'static str,
    /// The bytes of the feature in the request. `None` if it is not listed.
    pub(super) range: Option<ByteRange>,
    /// The response that has the finalized level.
    pub(super) evidence: PduId,
    /// Whether the feature is `metadata.version`.
    pub(super) is_metadata_version: bool,
}

/// The finalized levels outside the ranges of a registration.
///
/// If a feature is not listed, the controller assumes 1-1 for `metadata.version`, and 0-0 for any other. All other
/// unlisted features are combined into one result, because they have the same byte range and the same remedy.
pub(super) fn unsupported_levels(registration: &Registration, context: &Context) -> Vec<UnsupportedLevel> {
    let mut unsupported = Vec::new();
    let mut missing = Vec::new();
    for (feature, level, evidence) in finalized_levels(context) {
        let is_metadata_version = context.state.names.equals(feature, METADATA_VERSION);
        let (range, min, max) = match registration.features.iter().find(|listed| listed.name == feature) {
            _ if level == 0 => continue,
            Some(listed) => (Some(listed.range), i64::from(listed.min), i64::from(listed.max)),
            None if !registration.lacks_feature(feature) => continue,
            None if is_metadata_version => (None, 1, 1),
            None => {
                missing.push((feature, level, evidence));
                continue;
            }
        };
        if (min..=max).contains(&level) || unsupported.len() == MAX_LEVELS {
            continue;
        }
        let remedy = if level < min { TOO_NEW } else { TOO_OLD };
        let level = feature_level(&context.state.names.bytes(feature), level);
        let cause = say!(
            "The broker supports {feature} {min}-{max}, but the finalized level is {level}",
            feature,
            min,
            max,
            level
        );
        unsupported.push(UnsupportedLevel {
            cause,
            remedy,
            range,
            evidence,
            is_metadata_version,
        });
    }

    unsupported.extend(missing_features(&missing));
    unsupported
}

/// One result for all finalized features that a broker does not list. `missing` has the name and level of each feature,
/// and the response that shows this level.
fn missing_features(missing: &[(Name, i64, PduId)]) -> Option<UnsupportedLevel> {
    let &(feature, level, evidence) = missing.first()?;
    let more = (missing.len() > 1).then(|| {
        say!(
            ". It lacks {missing} finalized features in total",
            missing = missing.len()
        )
    });
    let cause = say!(
        "The broker does not support {feature}, but level {level} is finalized{more}",
        feature,
        level,
        more
    );
    Some(UnsupportedLevel {
        cause,
        remedy: TOO_OLD,
        range: None,
        evidence,
        is_metadata_version: false,
    })
}

fn feature_range_inverted(context: &Context, out: &mut Recorder) {
    for (range, cause) in registration(context).into_iter().flat_map(inverted_ranges) {
        let remedy = "Controllers reject this with UNSUPPORTED_VERSION (35)";
        out.report_for(context.api(), FEATURE_RANGE_INVERTED.at(range, cause, remedy));
    }
}

fn duplicate_feature(context: &Context, out: &mut Recorder) {
    let Some(registration) = registration(context) else {
        return;
    };
    let known = registration.features.iter().filter(|feature| feature.name.is_known());
    for_duplicates(known.map(|feature| (feature.range, feature.name)), |range, name| {
        let cause = say!(
            "Feature {name} is listed twice; Kafka's own brokers list each feature once",
            name
        );
        out.report(DUPLICATE_FEATURE.at(range, cause, ""));
    });
}

fn no_metadata_version(context: &Context, request: BrokerRegistrationRequest, out: &mut Recorder) {
    let (Some(registration), Some(range)) = (registration(context), request.features().range()) else {
        return;
    };
    if lacks_metadata_version(registration, context) {
        let cause =
            "metadata.version is missing: the controller assumes 1-1 (Kafka 3.x) or rejects the registration (4.x)";
        let remedy = "Is this broker on Kafka 3.2 or older?";
        out.report_for(context.api(), NO_METADATA_VERSION.at(range, cause, remedy));
    }
}
