//! The rules for all errors of all APIs whose cause no other rule knows: who cannot do what, and what Kafka says about it.

use smallvec::SmallVec;

use super::operations::wish;
use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::{Note, Warn};
use crate::facts::client::is_node_client_id;
use crate::facts::errors::ResponseError;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier, Until};
use crate::findings::sentence::{Argument, Sentence, say};
use crate::rules::stages::{is_of_clients, still_refused};
use crate::rules::words::{error_message, said, user_or_client};
use crate::schema::RESPONSE_IDS;
use crate::schema::error_codes::{ClientReaction, ErrorCode, code};
use crate::schema::errors::client_reaction;

/// The rules that run after all others.
pub(crate) static REFUSED: Rules = Rules::of_each(&RESPONSE_IDS)
    .on_errors()
    .only_if(is_of_clients)
    .checks(CHECKS);

const CHECKS: &[Check] = &[
    Check::new(
        Rule::new("request_failed", Warn, Response, "Request failed").repeats_error(),
        refused,
    ),
    Check::new(RETRIED, retried),
    Check::new(
        Rule::new(
            "expected_error",
            Note,
            Response,
            "Request failed with an error that clients expect",
        )
        .repeats_error()
        .until(Until::Succeeds)
        .tier(Tier::Cause),
        expected,
    ),
];

const RETRIED: Rule = Rule::new(
    "retriable_error",
    Note,
    Response,
    "Request failed with a retriable error",
)
.repeats_error()
.until(Until::Succeeds)
.tier(Tier::Cause);

/// The number of errors in a response whose retries are followed. More would take the room of each other before one has lasted.
const MOST: usize = 1000;

/// The errors in a response to a member that are about a topic. All others are about the member, even if each partition has them.
const OF_TOPICS: [i64; 3] = [
    code("UNKNOWN_TOPIC_OR_PARTITION"),
    code("UNKNOWN_TOPIC_ID"),
    code("OFFSET_METADATA_TOO_LARGE"),
];

/// Calls `found` for each error that nothing explains, and about which clients do this.
fn each(
    context: &RuleContext,
    report: &mut Reporter,
    meant: ClientReaction,
    found: impl Fn(&ResponseError, &mut Reporter),
) {
    let errors = context
        .errors
        .errors
        .iter()
        .filter(|error| client_reaction(context.kind.key, error.code) == meant);
    let limit = if meant == ClientReaction::Retriable {
        MOST
    } else {
        usize::MAX
    };
    let explained = SmallVec::<[i64; 4]>::from_slice(report.codes_with_finding());
    let mut of_member = None;
    for rejection in errors.take(limit) {
        let is_of_member = context.request_info.group_request().is_some() && !OF_TOPICS.contains(&rejection.code);
        if explained.contains(&rejection.code)
            || (is_of_member && of_member.replace(rejection.code) == Some(rejection.code))
        {
            continue;
        }
        let rejection = if is_of_member {
            ResponseError {
                topic: None,
                name: None,
                ..*rejection
            }
        } else {
            *rejection
        };
        found(&rejection, report.about(rejection.target()));
    }
}

fn refused(context: &RuleContext, report: &mut Reporter) {
    each(context, report, ClientReaction::Fatal, |rejection, report| {
        tell_once(context, rejection, report);
    });
}

fn expected(context: &RuleContext, report: &mut Reporter) {
    each(context, report, ClientReaction::Expected, |rejection, report| {
        tell_once(context, rejection, report);
    });
}

fn tell_once(context: &RuleContext, rejection: &ResponseError, report: &mut Reporter) {
    let key = context.kind.key;
    // The broker that forwards a request gets the same answer as the administrator.
    if report.is_new((
        context.server,
        key,
        rejection.code,
        rejection.name,
        error_message(key, rejection),
    )) {
        report.say(
            rejection.range,
            None,
            cause(context, rejection),
            remedy(rejection, false),
        );
    }
}

fn retried(context: &RuleContext, report: &mut Reporter) {
    // Brokers get such errors whenever a partition moves, and nobody complains.
    if context
        .client
        .id
        .is_some_and(|id| is_node_client_id(&context.state.names.bytes(id)))
    {
        return;
    }
    each(context, report, ClientReaction::Retriable, |rejection, report| {
        report.tally((context.kind.key, rejection.code), still_refused(context));
        report.raise_at(&RETRIED, rejection.range, || {
            (cause(context, rejection), remedy(rejection, true))
        });
    });
}

fn known(rejection: &ResponseError) -> &'static ErrorCode {
    ErrorCode::from_code(rejection.code).unwrap_or(&ErrorCode::UNKNOWN)
}

/// `Client shop cannot write to partition orders-0: the partition has no leader`. The server's own words know more than the table.
fn cause(context: &RuleContext, rejection: &ResponseError) -> Sentence {
    let words = error_message(context.kind.key, rejection);
    let why = words.map_or(Argument::Term(known(rejection).meaning), |words| {
        said(context, words).into()
    });
    say!(
        "{who} cannot {wish}: {why}",
        who = user_or_client(context),
        wish = wish(context, rejection),
        why
    )
}

/// Kafka's name of the error, by which people search, and where to look.
fn remedy(rejection: &ResponseError, is_retriable: bool) -> Sentence {
    let advice = known(rejection).remedy;
    if advice.is_empty() {
        return say!("The error is {error}", error = Argument::Error(rejection.code));
    }
    let error = if is_retriable {
        Argument::RetriableError(rejection.code)
    } else {
        Argument::Error(rejection.code)
    };
    say!("The error is {error}. {advice}", error, advice)
}
