//! Rules for ApiVersions. Also stores the finalized features of the cluster.

use crate::bytes::rule::Group::Response;
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::{Error, Note};
use crate::findings::case::{Case, Check, Facts, Report, Rules};
use crate::findings::wording::KafkaError;
use crate::schema::messages::API_VERSIONS_RESPONSE as RESPONSE;
use crate::schema::values;
use crate::state::broker::Suspicions;
use crate::state::text::Text;
use crate::state::{MAX_FEATURES, State};

/// Rules for the response.
pub static ANSWERED: Rules = Rules::of(&RESPONSE).checks(RESPONSE_CHECKS).learn(learn_response);

const RESPONSE_CHECKS: &[Check] = &[
    Check::new(
        Rule::new("version_refused", Note, Response, "ApiVersions version is not supported by the server"),
        version_refused,
    )
    .of_error(UNSUPPORTED_VERSION),
    Check::new(
        Rule::new("api_versions_refused", Error, Response, "ApiVersions request was refused").repeats_error(),
        refused,
    )
    .of_other_errors(),
];

const UNSUPPORTED_VERSION: i64 = values::code("UNSUPPORTED_VERSION");

fn version_refused(case: &Case, report: &mut Report) {
    report.find_once(
        (case.server, case.client),
        case.place_of_error(),
        None,
        "The server does not support this version of ApiVersions and answers in v0; the client retries with a supported version \
         (KIP-511)",
        "",
    );
}

fn refused(case: &Case, report: &mut Report) {
    if let Some((code, place)) = case.error {
        let cause = format!("The ApiVersions request was refused with {}", KafkaError(code));
        report.find_once((case.server, case.client, code), place, None, cause, "");
    }
}

/// Stores the finalized features. They decide whether a registration on this connection is accepted.
fn learn_response(case: &Facts, state: &mut State, _: &Suspicions) {
    const EPOCH: u16 = RESPONSE.ord("FinalizedFeaturesEpoch");
    const FINALIZED: u16 = RESPONSE.ord("FinalizedFeatures");
    const NAME: u16 = RESPONSE.ord("FinalizedFeatures.FinalizedFeature.Name");
    const LEVEL: u16 = RESPONSE.ord("FinalizedFeatures.FinalizedFeature.MaxVersionLevel");
    // With epoch -1, the controller has not read the metadata log yet, and its features are meaningless.
    if case.message.int(EPOCH).is_none_or(|epoch| epoch < 0) {
        return;
    }
    let features = case.message.structs(FINALIZED).take(MAX_FEATURES);
    let levels: Vec<(Text, i16)> = features
        .filter_map(|feature| Some((state.text(feature.text(NAME)?), feature.int(LEVEL)?.try_into().ok()?)))
        .collect();
    if let Some(session) = state.session_mut(case.connection) {
        session.finalized = Some((case.id, levels));
    }
}
