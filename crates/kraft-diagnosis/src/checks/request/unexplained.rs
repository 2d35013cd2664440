//! The words for any error of any API: who got it for which request, and what it means. They draw no conclusion.

use kraft_protocol::schema::error_codes::{ClientReaction, ErrorCode, code};
use kraft_protocol::schema::messages::{
    ALTER_PARTITION_REQUEST, FIND_COORDINATOR_REQUEST, OFFSET_COMMIT_REQUEST, SYNC_GROUP_REQUEST,
    TXN_OFFSET_COMMIT_REQUEST,
};
use kraft_state::facts::{ResponseError, TopicPartition};
use kraft_state::thresholds::LATE_RESPONSE;
use kraft_state::{BrokerStatus, State, UNKNOWN_TOPIC};

use super::coordinator::group_limit_advice;
use super::operations::purpose;
use super::records::is_unverified_transaction;
use super::topics::is_internal;
use crate::checks::context::{Context, is_node};
use crate::checks::routine_errors::ROUTINE_ERRORS;
use crate::checks::words::{error_message, said, sender, sender_with_user};
use crate::{
    Argument, Component, Extent, Failure, Finalizer, Finding, Observed, OpenEpisode, Rule, Sentence, Words, api_name,
    node_id, rules, say,
};

rules! {
    /// Fires when a response has an error code that clients neither retry nor expect for this API, or an unknown one,
    /// and no more specific rule describes the error.
    cause REQUEST_FAILED = "request_failed", Warn, Response, "Request failed", repeats_error(&ROUTINE_ERRORS);
    /// Fires when a response to a client other than a broker or controller has a retriable error code, and no more
    /// specific rule describes the error. Brief errors are normal during leader changes, coordinator moves and topic
    /// creation.
    cause RETRIABLE_ERROR = "retriable_error", Note, Response, "Request failed with a retriable error",
        repeats_error(&ROUTINE_ERRORS);
    /// Fires when a response has an error code that clients normally handle, such as TOPIC_ALREADY_EXISTS or
    /// ELECTION_NOT_NEEDED, and no more specific rule describes the error. This is usually harmless.
    cause EXPECTED_ERROR = "expected_error", Note, Response,
        "Request failed with an error that clients expect", repeats_error(&ROUTINE_ERRORS);
}

const COORDINATOR_NOT_AVAILABLE: i64 = code("COORDINATOR_NOT_AVAILABLE");

/// The words in the meaning of an error code that are replaced with the server's address.
const THE_SERVER: &str = "the server";

/// An error with this code as a failed attempt of the client. Errors can be frequent, so the text is only built at the
/// end of the capture, by [`add_words`].
pub(super) fn error_failure(
    symptom: &'static Rule,
    context: &Context,
    code: i64,
    target: Option<TopicPartition>,
) -> Failure {
    let mut failure = Failure::new(symptom, context.facts.pdu_ref());
    failure.attributes.error = Some(code);
    failure.attributes.target = target;
    failure
}

/// Gives the episodes of these symptoms the words for their latest error.
pub(super) fn add_words(symptoms: &[&Rule], state: &State, out: &mut Finalizer) {
    out.restate(symptoms, |episode, _| {
        let Component::Client(client, Some(api)) = episode.component else {
            return None;
        };
        let attributes = episode.failure.attributes;
        let code = attributes.error?;
        let error = Argument::Error(code);
        let (error, last) = if episode.has_mixed_failures {
            (
                say!("different errors").into(),
                Some(say!(", most recently {error}", error)),
            )
        } else {
            (error, None)
        };
        let text = say!(
            "{who} got {error} in the {api} response{about} ({often}){last}",
            who = sender(client, state),
            error,
            last,
            api = api_name(api),
            about = attributes.target.map(|target| say!(" for {target}", target)),
            often = Extent::HowOften
        );
        let remedy = advice(api, code, attributes.target, state);
        Some(Words { text, remedy })
    });
}

/// The words for an error whose cause is unknown. Returns `None` if it is not worth any.
pub(super) fn describe(
    context: &Context,
    error: &ResponseError,
    reaction: ClientReaction,
    episode: &OpenEpisode,
) -> Option<Finding> {
    let facts = context.facts;
    let is_retriable = reaction == ClientReaction::Retriable;
    let rule = match reaction {
        ClientReaction::Fatal => &REQUEST_FAILED,
        ClientReaction::Expected | ClientReaction::Routine => &EXPECTED_ERROR,
        // Brokers get such errors whenever a partition moves, which is normal.
        ClientReaction::Retriable if is_node(facts.client, context.state) => return None,
        ClientReaction::Retriable => &RETRIABLE_ERROR,
    };
    let finding = rule.at(error.range, "", "").about(error.target());
    let mut finding = if is_retriable {
        // A text that names one server must not count the errors of another.
        let names_server = error.code == COORDINATOR_NOT_AVAILABLE || known(error.code).meaning.contains(THE_SERVER);
        finding.once_per((error.code, names_server.then_some(facts.server)))
    } else {
        // The broker that forwards a request gets the same response as the administrator.
        finding.once_per((facts.server, error.code, error.name, error_message(error)))
    };
    if !episode.knows(&finding) {
        let why = match error_message(error) {
            Some(words) => said(context, words).into(),
            None => meaning(context, error.code),
        };
        finding.observed = Some(Observed::Reason(why.clone()));
        finding.text = observation(context, error, is_retriable, why);
        finding.remedy = remedy(context, error).into();
    }
    Some(finding)
}

fn known(code: i64) -> &'static ErrorCode {
    ErrorCode::from_code(code).unwrap_or(&ErrorCode::UNKNOWN)
}

/// `Client shop got NOT_ENOUGH_REPLICAS (retriable) when it tried to produce to partition orders-0: too few replicas are
/// in sync`.
fn observation(context: &Context, rejection: &ResponseError, is_retriable: bool, why: Argument) -> Sentence {
    let error = if is_retriable {
        Argument::RetriableError(rejection.code)
    } else {
        Argument::Error(rejection.code)
    };
    let meanwhile =
        absent_broker(context, rejection).map(|id| say!(" while broker {id} is out of service", id = node_id(id)));
    say!(
        "{who} got {error}{often} when it tried to {purpose}{meanwhile}: {why}",
        who = sender_with_user(context),
        error,
        often = Argument::Uncounted,
        purpose = purpose(context, rejection),
        meanwhile,
        why
    )
}

/// The meaning of an error code. A coordinator that cannot replicate a write calls itself unavailable, too.
fn meaning(context: &Context, error: i64) -> Argument {
    if let Some((before, after)) = known(error).meaning.split_once(THE_SERVER) {
        return say!("{before}{server}{after}", before, server = context.facts.server, after).into();
    }
    if error != COORDINATOR_NOT_AVAILABLE || context.facts.kind.key == FIND_COORDINATOR_REQUEST.key {
        return Argument::Term(known(error).meaning);
    }
    let latency = context.exchange.map(|exchange| context.facts.now - exchange.sent_at);
    let long_latency = latency.filter(|latency| *latency >= LATE_RESPONSE);
    let after = long_latency.map(|latency| say!(" after {latency}", latency = Argument::Time(latency)));
    say!(
        "a request failed at {server}{after}",
        server = context.facts.server,
        after
    )
    .into()
}

/// A broker that is shutting down or gone, if the error is about a replication factor.
fn absent_broker(context: &Context, rejection: &ResponseError) -> Option<i32> {
    if rejection.code != const { code("INVALID_REPLICATION_FACTOR") } {
        return None;
    }
    let cluster = context.cluster();
    let mut brokers = context.state.cluster.brokers.observed();
    let (node, _) = brokers.find(|(node, record)| {
        node.cluster == cluster && matches!(record.status, BrokerStatus::ShuttingDown | BrokerStatus::Gone)
    })?;
    Some(node.id)
}

/// Where to look. It is empty if the usual advice for the code is known not to apply.
fn remedy(context: &Context, rejection: &ResponseError) -> &'static str {
    if absent_broker(context, rejection).is_some() {
        return "Try again when that broker is back. A lower replication factor works now, but risks data loss";
    }
    if is_unverified_transaction(rejection) {
        return "";
    }
    advice(
        context.facts.kind.key,
        rejection.code,
        rejection.target(),
        context.state,
    )
}

/// Where to look for the reason of an error. Some codes have a meaning of their own for a coordinator (Kafka's
/// `GroupMetadataManager`) or for its topic.
fn advice(api: i16, error: i64, target: Option<TopicPartition>, state: &State) -> &'static str {
    const REQUEST_TIMED_OUT: i64 = code("REQUEST_TIMED_OUT");
    const INVALID_UPDATE_VERSION: i64 = code("INVALID_UPDATE_VERSION");
    const REBALANCE_IN_PROGRESS: i64 = code("REBALANCE_IN_PROGRESS");
    const GROUP_MAX_SIZE_REACHED: i64 = code("GROUP_MAX_SIZE_REACHED");

    match error {
        REQUEST_TIMED_OUT if [OFFSET_COMMIT_REQUEST.key, TXN_OFFSET_COMMIT_REQUEST.key].contains(&api) => {
            "The coordinator cannot write to __consumer_offsets in time: check the replicas of that topic"
        }
        COORDINATOR_NOT_AVAILABLE if [OFFSET_COMMIT_REQUEST.key, SYNC_GROUP_REQUEST.key].contains(&api) => {
            "Check the followers and the ISR of __consumer_offsets, to which the coordinator writes commits and assignments. \
             That topic needs at least min.insync.replicas replicas in sync"
        }
        REBALANCE_IN_PROGRESS if api == SYNC_GROUP_REQUEST.key => {
            "If no member has joined or left, check that the coordinator can write to __consumer_offsets"
        }
        GROUP_MAX_SIZE_REACHED => group_limit_advice(api).unwrap_or(known(error).remedy),

        INVALID_UPDATE_VERSION if api == ALTER_PARTITION_REQUEST.key => {
            "The partition changed before the leader's request arrived. Look for a follower that keeps leaving the ISR"
        }
        UNKNOWN_TOPIC if target.is_some_and(|target| is_internal(target.topic, state)) => {
            "Brokers create this topic on first use, if there are enough brokers for its replication factor"
        }
        _ => known(error).remedy,
    }
}
