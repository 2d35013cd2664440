//! Rules for the features in BrokerRegistration requests.

use super::duplicates::{COMPARED, for_duplicates};
use crate::bytes::expert::ExpertGroup::Request;
use crate::bytes::expert::Severity::{Error, Warn};
use crate::bytes::name::NameKind;
use crate::bytes::tape::StructView;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::say;
use crate::schema::error_codes::code;
use crate::schema::feature::METADATA_VERSION;
use crate::schema::messages::BROKER_REGISTRATION_REQUEST as REQUEST;

const FEATURES: u16 = REQUEST.ord("Features");
const FEATURE_NAME: u16 = REQUEST.ord("Features.Feature.Name");
const MIN: u16 = REQUEST.ord("Features.Feature.MinSupportedVersion");
const MAX: u16 = REQUEST.ord("Features.Feature.MaxSupportedVersion");

/// Feature with its minimum above its maximum.
pub(crate) const RANGE_INVERTED: Rule = Rule::new(
    "feature_range_inverted",
    Error,
    Request,
    "Feature with its minimum above its maximum",
)
.leads_to(code("UNSUPPORTED_VERSION"))
.until(Until::Succeeds);

/// No metadata.version in the registration.
pub(crate) const NO_METADATA_VERSION: Rule = Rule::new(
    "no_metadata_version",
    Warn,
    Request,
    "No metadata.version in the registration",
)
.until(Until::Succeeds);

/// Rules for the features in the request.
pub(crate) static ASKED: Rules = Rules::of(&REQUEST).checks(CHECKS);

const CHECKS: &[Check] = &[
    Check::new(RANGE_INVERTED, feature_range_inverted),
    Check::new(
        Rule::new("duplicate_feature", Warn, Request, "Feature is listed twice"),
        duplicate_feature,
    ),
    Check::new(NO_METADATA_VERSION, no_metadata_version),
];

/// A feature in the request.
pub(crate) struct Feature<'a> {
    /// All its fields.
    pub(crate) view: StructView<'a>,
    /// Its name.
    pub(crate) name: &'a [u8],
    /// The lowest level that the broker supports.
    pub(crate) min: i64,
    /// The highest one.
    pub(crate) max: i64,
}

/// The features in the request, up to `COMPARED`.
pub(crate) fn features<'a>(case: &RuleContext<'a>) -> impl Iterator<Item = Feature<'a>> + Clone {
    case.message.structs(FEATURES).take(COMPARED).filter_map(feature)
}

fn feature(view: StructView) -> Option<Feature> {
    Some(Feature {
        view,
        name: view.text(FEATURE_NAME)?,
        min: view.int(MIN)?,
        max: view.int(MAX)?,
    })
}

fn feature_range_inverted(case: &RuleContext, report: &mut Reporter) {
    let is_inverted = |view: &StructView| view.int(MIN) > view.int(MAX) && view.int(MAX).is_some();
    for Feature { view, name, min, max } in case.message.structs(FEATURES).filter(is_inverted).filter_map(feature) {
        let feature = case.name(NameKind::Keyword, name);
        let cause = say!(
            "{feature} {min}-{max} has its minimum above its maximum, so no level is supported",
            feature,
            min,
            max
        );
        report.find(view.range(), None, cause, "Rejected with UNSUPPORTED_VERSION (35)");
    }
}

fn duplicate_feature(case: &RuleContext, report: &mut Reporter) {
    let features = case.message.structs(FEATURES);
    let names = features.filter_map(|feature| Some((feature.range(), feature.text(FEATURE_NAME)?)));
    for_duplicates(names, |place, name| {
        let name = case.name(NameKind::Keyword, name);
        let cause = say!(
            "Feature {name} is listed twice; Kafka's own brokers list each feature once",
            name
        );
        report.find(place, None, cause, "");
    });
}

fn no_metadata_version(case: &RuleContext, report: &mut Reporter) {
    if let (Some((_, place)), true) = (case.message.count(FEATURES), case.is_complete) {
        let mut names = case.message.structs(FEATURES).map(|feature| feature.text(FEATURE_NAME));
        if !names.any(|name| name == Some(METADATA_VERSION)) {
            report.find(
                place,
                None,
                "metadata.version is missing: the controller assumes 1-1 (Kafka 3.x) or rejects the registration (4.x)",
                "Is this a broker of 3.2 or older?",
            );
        }
    }
}
