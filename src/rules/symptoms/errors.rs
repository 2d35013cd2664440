//! The rules for all errors of all APIs whose cause no other rule knows: who cannot do what, and what Kafka says about it.

use super::operations::wish;
use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::{Note, Warn};
use crate::bytes::time::TimeDelta;
use crate::facts::client::is_node_client_id;
use crate::facts::errors::ResponseError;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Depth, Rule, Tier, Until};
use crate::findings::sentence::{Argument, Sentence, say};
use crate::findings::subject::{Subject, Who};
use crate::rules::stages::{LASTING, NOTABLE, SEVERAL, has_lasted, is_of_clients, still_refused};
use crate::rules::words::{error_message, said, user_or_client};
use crate::schema::error_codes::{ClientReaction, ErrorCode, code};
use crate::schema::errors::client_reaction;
use crate::schema::{Direction, RESPONSE_IDS};
use crate::state::State;
use crate::state::occurrences::Occurrences;

/// They come after all others.
pub(crate) static REFUSED: Rules = Rules::of_each(&RESPONSE_IDS)
    .on_errors()
    .only_if(is_of_clients)
    .checks(CHECKS);

const CHECKS: &[Check] = &[
    Check::new(
        Rule::new("request_failed", Warn, Response, "Request failed").repeats_error(),
        refused,
    ),
    Check::new(RETRIED, retried).later(&KEEPS_FAILING),
    Check::new(OFTEN_FAILS, often_fails),
    Check::new(
        Rule::new(
            "expected_error",
            Note,
            Response,
            "Request failed with an error that clients expect",
        )
        .repeats_error()
        .until(Until::Succeeds)
        .tier(Tier::ProblemIf(does_nothing_else)),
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
.tier(Tier::ProblemIf(has_given_up));
const KEEPS_FAILING: Rule = Rule::new("request_keeps_failing", Warn, Response, "Request keeps failing").repeats_error();

const OFTEN_FAILS: Rule = Rule::new("request_often_fails", Warn, Response, "Request fails intermittently")
    .repeats_error()
    .depth(Depth::Partition)
    .until(Until::Shown(|_, streak, state| state.now - streak.last.time > NOTABLE));

/// The errors of a cluster in which partitions move and transactions follow each other. The next attempt may go to a broker that the
/// capture does not have.
const PASSING: [i64; 14] = [
    code("UNKNOWN_TOPIC_OR_PARTITION"),
    code("UNKNOWN_TOPIC_ID"),
    code("LEADER_NOT_AVAILABLE"),
    code("NOT_LEADER_OR_FOLLOWER"),
    code("FENCED_LEADER_EPOCH"),
    code("UNKNOWN_LEADER_EPOCH"),
    code("OFFSET_NOT_AVAILABLE"),
    code("OFFSET_OUT_OF_RANGE"),
    code("NOT_COORDINATOR"),
    code("NOT_CONTROLLER"),
    code("CONCURRENT_TRANSACTIONS"),
    code("UNSTABLE_OFFSET_COMMIT"),
    code("STALE_MEMBER_EPOCH"),
    code("FETCH_SESSION_ID_NOT_FOUND"),
];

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
    case: &RuleContext,
    report: &mut Reporter,
    meant: ClientReaction,
    found: impl Fn(&ResponseError, &mut Reporter),
) {
    let mut of_member = None;
    for refusal in case
        .errors
        .errors
        .iter()
        .filter(|it| client_reaction(case.kind.key, it.code) == meant)
        .take(if meant == ClientReaction::Retriable {
            MOST
        } else {
            usize::MAX
        })
    {
        let is_of_member = case.request_info.group_request().is_some() && !OF_TOPICS.contains(&refusal.code);
        if report.is_explained(refusal.code) || (is_of_member && of_member.replace(refusal.code) == Some(refusal.code))
        {
            continue;
        }
        let refusal = if is_of_member {
            ResponseError {
                topic: None,
                name: None,
                ..*refusal
            }
        } else {
            *refusal
        };
        found(&refusal, report.about(refusal.target()));
    }
}

fn refused(case: &RuleContext, report: &mut Reporter) {
    each(case, report, ClientReaction::Fatal, |refusal, report| {
        tell_once(case, refusal, report);
    });
}

fn expected(case: &RuleContext, report: &mut Reporter) {
    each(case, report, ClientReaction::Expected, |refusal, report| {
        tell_once(case, refusal, report);
    });
}

fn tell_once(case: &RuleContext, refusal: &ResponseError, report: &mut Reporter) {
    let key = case.kind.key;
    // The broker that forwards a request gets the same answer as the administrator.
    if report.is_new((
        case.server,
        key,
        refusal.code,
        refusal.name,
        error_message(key, refusal),
    )) {
        report.say(
            refusal.range,
            None,
            cause(case, refusal, say!("cannot")),
            remedy(refusal, false),
        );
    }
}

fn retried(case: &RuleContext, report: &mut Reporter) {
    let client_id = case.client.id;
    let is_node = client_id.is_some_and(|id| is_node_client_id(&case.state.names.bytes(id)));
    each(case, report, ClientReaction::Retriable, |refusal, report| {
        let streak = report.tally((case.kind.key, refusal.code), |streak| {
            !PASSING.contains(&refusal.code) || still_refused(case)(streak)
        });
        // Each of these answers comes only after a long wait.
        let is_timeout = refusal.code == const { code("REQUEST_TIMED_OUT") };
        if has_lasted(&streak) || (is_timeout && streak.duration() >= LASTING) {
            let tries = say!("has tried for {lasting} to", lasting = LASTING);
            report.raise_at(&KEEPS_FAILING, refusal.range, || {
                (cause(case, refusal, tries), remedy(refusal, false))
            });
        } else if !is_node {
            // Brokers get such answers whenever a partition moves, and nobody complains.
            let words = || (cause(case, refusal, say!("cannot")), remedy(refusal, true));
            report.raise_at(&RETRIED, refusal.range, words);
        }
    });
}

/// Each success ends the problem of [`retried`]. This one counts on.
fn often_fails(case: &RuleContext, report: &mut Reporter) {
    /// More than a restart or a rebalance brings.
    const OFTEN: u32 = 3 * SEVERAL;
    each(case, report, ClientReaction::Retriable, |refusal, report| {
        let goes_on = |streak: &Occurrences| case.now - streak.last.time <= NOTABLE;
        let streak = (!PASSING.contains(&refusal.code)).then(|| report.tally((case.kind.key, refusal.code), goes_on));
        let has_succeeded = || {
            report
                .streak_of(&RETRIED, (case.kind.key, refusal.code))
                .is_some_and(|own| Some(own.count) < streak.map(|it| it.count))
        };
        if streak.is_some_and(|streak| streak.count >= OFTEN && streak.duration() >= LASTING) && has_succeeded() {
            report.raise_at(&OFTEN_FAILS, refusal.range, || {
                (cause(case, refusal, say!("often fails to")), remedy(refusal, false))
            });
        }
    });
}

fn known(refusal: &ResponseError) -> &'static ErrorCode {
    ErrorCode::from_code(refusal.code).unwrap_or(&ErrorCode::UNKNOWN)
}

/// `Client shop cannot write to partition orders-0: the partition has no leader`. The server's own words know more than the table.
fn cause(case: &RuleContext, refusal: &ResponseError, fails: Sentence) -> Sentence {
    let words = error_message(case.kind.key, refusal);
    let why = words.map_or(Argument::Term(known(refusal).meaning), |words| said(case, words).into());
    say!(
        "{who} {fails} {wish}: {why}",
        who = user_or_client(case),
        fails,
        wish = wish(case, refusal),
        why
    )
}

/// Kafka's name of the error, by which people search, and where to look.
fn remedy(refusal: &ResponseError, is_retriable: bool) -> Sentence {
    let advice = known(refusal).remedy;
    if advice.is_empty() {
        return say!("The error is {error}", error = Argument::Error(refusal.code));
    }
    let error = if is_retriable {
        Argument::RetriableError(refusal.code)
    } else {
        Argument::Error(refusal.code)
    };
    say!("The error is {error}. {advice}", error, advice)
}

/// The client has tried for a while in vain, and has then closed all its connections.
fn has_given_up(subject: &Subject, streak: &Occurrences, state: &State) -> bool {
    const A_WHILE: TimeDelta = TimeDelta::from_secs(4);
    const AT_ONCE: TimeDelta = TimeDelta::from_secs(5);
    let Who::Client(client) = subject.who else { return false };
    let mut connections = state.connections_of(client).peekable();
    let has_left = connections.peek().is_some()
        && connections.all(|it| {
            it.closed_by() == Some(Direction::Request)
                && it
                    .activity
                    .is_none_or(|work| work.last_request_at - streak.last.time <= AT_ONCE)
        });
    streak.count >= 3 && streak.duration() >= A_WHILE && has_left
}

/// The client gets the same answer for a long time, and neither it nor anybody else gets to work.
fn does_nothing_else(subject: &Subject, streak: &Occurrences, state: &State) -> bool {
    let Who::Client(client) = subject.who else { return false };
    let goes_on = state
        .connections_of(client)
        .filter_map(|it| it.activity)
        .any(|work| work.last_request_at > streak.last.time);
    has_lasted(streak) && !goes_on && state.clients.last_traffic_at.is_none_or(|at| at < streak.first.time)
}
