//! Rules for ApiVersions.

use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::{Error, Note};
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier, Until};
use crate::findings::sentence::{Argument, say};
use crate::schema::error_codes;
use crate::schema::messages::API_VERSIONS_RESPONSE as RESPONSE;

/// Rules for the response.
pub(crate) static ANSWERED: Rules = Rules::of(&RESPONSE).checks(RESPONSE_CHECKS);

const RESPONSE_CHECKS: &[Check] = &[
    Check::new(
        Rule::new(
            "api_versions_unsupported",
            Note,
            Response,
            "ApiVersions version is not supported by the server",
        )
        .until(Until::Succeeds)
        .tier(Tier::Cause),
        version_refused,
    )
    .on_error(UNSUPPORTED_VERSION),
    Check::new(
        Rule::new(
            "api_versions_failed",
            Error,
            Response,
            "ApiVersions request was rejected",
        )
        .fails("rejected")
        .repeats_error(),
        refused,
    )
    .on_other_errors(),
];

const UNSUPPORTED_VERSION: i64 = error_codes::code("UNSUPPORTED_VERSION");

fn version_refused(context: &RuleContext, report: &mut Reporter) {
    report.find_once(
        context.server, context.error_range(),
        None,
        "The server does not support this version of ApiVersions; the client has to retry with a supported version (KIP-511)", "",
    );
}

fn refused(context: &RuleContext, report: &mut Reporter) {
    if let Some((code, place)) = context.error {
        let cause = say!(
            "The ApiVersions request was rejected with {error}",
            error = Argument::Error(code)
        );
        report.find_once((context.server, code), place, None, cause, "");
    }
}
