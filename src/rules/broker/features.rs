//! Rules for the features in BrokerRegistration requests.

use super::duplicates::{COMPARED, Fingerprints, for_duplicates};
use crate::bytes::rule::Group::Request;
use crate::bytes::rule::Severity::{Error, Warn};
use crate::bytes::rule::{Rule, Until};
use crate::bytes::tape::View;
use crate::findings::case::{Case, Check, Facts, Report};
use crate::findings::wording::Level;
use crate::schema::feature::METADATA_VERSION;
use crate::schema::messages::BROKER_REGISTRATION_REQUEST as REQUEST;
use crate::schema::values::code;
use crate::state::State;
use crate::state::broker::{Suspicion, Unsupported};

const FEATURES: u16 = REQUEST.ord("Features");
const FEATURE_NAME: u16 = REQUEST.ord("Features.Feature.Name");
const MIN: u16 = REQUEST.ord("Features.Feature.MinSupportedVersion");
const MAX: u16 = REQUEST.ord("Features.Feature.MaxSupportedVersion");

/// The rules.
pub const CHECKS: &[Check] = &[
    Check::new(
        Rule::new("feature_range_inverted", Error, Request, "Feature with its minimum above its maximum")
            .leads_to(code("UNSUPPORTED_VERSION"))
            .until(Until::Succeeds),
        feature_range_inverted,
    ),
    Check::new(Rule::new("duplicate_feature", Warn, Request, "Feature is listed twice"), duplicate_feature),
    Check::new(
        Rule::new("no_metadata_version", Warn, Request, "No metadata.version in the registration")
            .until(Until::Succeeds),
        no_metadata_version,
    ),
];

/// Whether a rule may apply. Nearly all registrations are in order, and one look at each value is enough for them.
pub fn may_be_wrong(facts: &Facts, _: &State) -> bool {
    let (mut names, mut has_metadata_version, mut min) = (Fingerprints::default(), false, i64::MIN);
    let is_wrong = facts.message.all_values(FEATURES).any(|(ord, found)| match ord {
        FEATURE_NAME => {
            has_metadata_version |= found.payload() == METADATA_VERSION;
            names.may_repeat(found.payload())
        }
        MIN => {
            min = found.int().unwrap_or(i64::MIN);
            false
        }
        MAX => found.int().is_some_and(|max| min > max),
        _ => false,
    });
    is_wrong || !has_metadata_version
}

/// A feature in the request.
pub struct Feature<'a> {
    /// All its fields.
    pub view: View<'a>,
    /// Its name.
    pub name: &'a [u8],
    /// The lowest level that the broker supports.
    pub min: i64,
    /// The highest one.
    pub max: i64,
}

/// The features in the request, up to [`COMPARED`].
pub fn features<'a>(case: &Case<'a>) -> impl Iterator<Item = Feature<'a>> + Clone {
    case.message.structs(FEATURES).take(COMPARED).filter_map(feature)
}

fn feature(view: View) -> Option<Feature> {
    Some(Feature { view, name: view.text(FEATURE_NAME)?, min: view.int(MIN)?, max: view.int(MAX)? })
}

/// A range of levels, which have 16 bits in the message.
pub const fn narrow(min: i64, max: i64) -> (i16, i16) {
    (min as i16, max as i16)
}

/// The text for a finalized level that the broker does not support.
pub fn unsupported_level(case: &Case, Unsupported { feature, range: (min, max), level }: Unsupported) -> String {
    let name = case.name(feature);
    if *case.state.bytes(feature) == *METADATA_VERSION {
        let level = Level(level.into());
        return format!("The broker supports {name} {min}-{max}, but the finalized level is {level}");
    }
    format!("The broker supports {name} {min}-{max}, but the finalized level is {level}")
}

fn feature_range_inverted(case: &Case, report: &mut Report) {
    let is_inverted = |view: &View| view.int(MIN) > view.int(MAX) && view.int(MAX).is_some();
    for Feature { view, name, min, max } in case.message.structs(FEATURES).filter(is_inverted).filter_map(feature) {
        let text = case.state.text(name);
        let feature = case.name(text);
        let cause = format!("{feature} {min}-{max} has its minimum above its maximum, so no level is supported");
        report.find(view.place(), None, cause, "Refused with UNSUPPORTED_VERSION (35)");
        report.suspect(Suspicion::Inverted { feature: text, range: narrow(min, max) });
    }
}

fn duplicate_feature(case: &Case, report: &mut Report) {
    let features = case.message.structs(FEATURES);
    let names = features.filter_map(|feature| Some((feature.place(), feature.text(FEATURE_NAME)?)));
    for_duplicates(names, |place, name| {
        let name = case.name(case.state.text(name));
        let cause = format!("Feature {name} is listed twice; Kafka's own brokers list each feature once");
        report.find(place, None, cause, "");
    });
}

fn no_metadata_version(case: &Case, report: &mut Report) {
    if let (Some((_, place)), true) = (case.message.count(FEATURES), case.is_whole) {
        let mut names = case.message.structs(FEATURES).map(|feature| feature.text(FEATURE_NAME));
        if !names.any(|name| name == Some(METADATA_VERSION)) {
            report.find(
                place,
                None,
                "metadata.version is missing: the controller assumes 1-1 (Kafka 3.x) or refuses the registration (4.x)",
                "Is this a broker of 3.2 or older?",
            );
            report.suspect(Suspicion::NoMetadataVersion);
        }
    }
}
