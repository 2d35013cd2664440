//! Rules for refused changes of the voters, and for refused controller registrations.
//!
//! The reasons come from Kafka's `AddVoterHandler`, `RemoveVoterHandler`, `UpdateVoterHandler` and `QuorumController`.

use crate::bytes::rule::Group::Response;
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::{Error, Note, Warn};
use crate::bytes::text::{beginning, kafka_uuid};
use crate::findings::case::{Case, Check, Facts, Report, Rules};
use crate::findings::wording::KafkaError;
use crate::schema::messages::{
    ADD_RAFT_VOTER_RESPONSE as ADDED, CONTROLLER_REGISTRATION_RESPONSE, REMOVE_RAFT_VOTER_RESPONSE as REMOVED,
    UPDATE_RAFT_VOTER_RESPONSE as UPDATED,
};
use crate::schema::values;
use crate::state::State;
use crate::state::broker::{Address, Suspicions};
use crate::state::quorum::PendingQuorumRequest;

/// Rules for responses to changes of the voters.
pub static CHANGED: Rules = Rules::of_each(&[ADDED.id, REMOVED.id, UPDATED.id]).checks(VOTER_CHECKS).learn(learn);
/// Rules for responses to controller registrations.
pub static REGISTERED: Rules = Rules::of(&CONTROLLER_REGISTRATION_RESPONSE).checks(CONTROLLER_CHECKS).learn(learn);

const VOTER_CHECKS: &[Check] = &[
    Check::new(Rule::new("duplicate_voter", Error, Response, "Voter is already in the voter set"), duplicate_voter)
        .of_error(DUPLICATE_VOTER),
    Check::new(Rule::new("voter_not_found", Error, Response, "Voter is not in the voter set"), voter_not_found)
        .of_error(VOTER_NOT_FOUND),
    Check::new(
        Rule::new("voter_change_unsupported", Error, Response, "Cluster does not support voter changes"),
        unsupported,
    )
    .of_error(UNSUPPORTED_VERSION),
    Check::new(
        Rule::new("voter_change_wrong_cluster", Error, Response, "Voter change was sent to another cluster"),
        wrong_cluster,
    )
    .of_error(INCONSISTENT_CLUSTER_ID),
    Check::new(
        Rule::new("voter_change_not_authorized", Error, Response, "Client is not authorized to change the voters"),
        not_authorized,
    )
    .of_error(CLUSTER_AUTHORIZATION_FAILED),
    Check::new(
        Rule::new("voter_change_refused", Error, Response, "Voter change was refused").repeats_error(),
        otherwise_refused,
    )
    .of_other_errors(),
    Check::new(Rule::new("voter_change_timed_out", Warn, Response, "Voter change timed out"), timed_out)
        .of_error(REQUEST_TIMED_OUT),
    Check::new(
        Rule::new("voter_change_elsewhere", Note, Response, "Voter change was sent to a node that is not the leader"),
        elsewhere,
    )
    .of_error(NOT_LEADER),
];

const CONTROLLER_CHECKS: &[Check] = &[
    Check::new(
        Rule::new("controller_not_registered", Error, Response, "Controller was not registered").repeats_error(),
        not_registered,
    )
    .of_other_errors(),
    Check::new(
        Rule::new(
            "controller_elsewhere",
            Note,
            Response,
            "Controller registers with a node that is not the active controller",
        ),
        registers_elsewhere,
    )
    .of_error(NOT_CONTROLLER),
];

const NOT_LEADER: i64 = values::code("NOT_LEADER_OR_FOLLOWER");
const REQUEST_TIMED_OUT: i64 = values::code("REQUEST_TIMED_OUT");
const CLUSTER_AUTHORIZATION_FAILED: i64 = values::code("CLUSTER_AUTHORIZATION_FAILED");
const UNSUPPORTED_VERSION: i64 = values::code("UNSUPPORTED_VERSION");
const NOT_CONTROLLER: i64 = values::code("NOT_CONTROLLER");
const INCONSISTENT_CLUSTER_ID: i64 = values::code("INCONSISTENT_CLUSTER_ID");
const DUPLICATE_VOTER: i64 = values::code("DUPLICATE_VOTER");
const VOTER_NOT_FOUND: i64 = values::code("VOTER_NOT_FOUND");

/// The maximum length of a server message in a text.
const MAX_SAID: usize = 90;

fn asked(case: &Case) -> PendingQuorumRequest {
    case.request.and_then(|request| case.state.asked(request)).unwrap_or_default()
}

/// The voter that is changed.
fn voter(case: &Case) -> Option<i32> {
    asked(case).voter.map(|(voter, _)| voter)
}

/// Distinguishes causes by server, message and node.
fn key(case: &Case) -> (Address, i16, Option<i32>) {
    (case.server, case.kind.key, voter(case).or(asked(case).node))
}

/// Reports a cause whose text has no values.
fn find(case: &Case, report: &mut Report, cause: &str, remedy: &str) {
    report.find_once(key(case), case.place_of_error(), None, cause, remedy);
}

fn unsupported(case: &Case, report: &mut Report) {
    let cause = "The voters cannot be changed: they are likely static, with kraft.version 0";
    find(case, report, cause, "Run kafka-features.sh describe");
}

fn timed_out(case: &Case, report: &mut Report) {
    let remedy = "Is there a majority, and has the new voter caught up?";
    find(case, report, "The voter change timed out, but it may still complete", remedy);
}

fn elsewhere(case: &Case, report: &mut Report) {
    find(case, report, "This node is not the leader", "The client will look for the leader");
}

fn registers_elsewhere(case: &Case, report: &mut Report) {
    find(case, report, "This node is not the active controller", "The sender will try another one");
}

fn duplicate_voter(case: &Case, report: &mut Report) {
    let who = voter(case).map_or("The voter".to_owned(), |voter| format!("Voter {voter}"));
    let cause = format!("{who} is already in the voter set");
    let remedy = "If its storage was reformatted, remove it with its old directory id first";
    report.find_once(key(case), case.place_of_error(), None, cause, remedy);
}

fn voter_not_found(case: &Case, report: &mut Report) {
    let (place, remedy) = (case.place_of_error(), "Run kafka-metadata-quorum.sh describe --replication");
    match asked(case).voter {
        Some((voter, Some(directory))) => {
            let directory = kafka_uuid(directory);
            let cause = format!("Voter {voter} with directory id {directory} is not in the voter set");
            report.find_once(key(case), place, None, cause, remedy);
        }
        _ => report.find_once(key(case), place, None, "The voter is not in the voter set", remedy),
    }
}

fn wrong_cluster(case: &Case, report: &mut Report) {
    let (place, remedy) = (case.place_of_error(), "Check which address the client uses");
    let sent = asked(case).cluster;
    match sent.zip(case.state.cluster_at(case.server)).filter(|(sent, (known, _))| sent != known) {
        Some((sent, (known, seen))) => {
            let (sent, known) = (case.name(sent), case.name(known));
            let cause = format!("The client wants cluster {sent}, but the controller has {known}");
            report.find_once(key(case), place, Some(seen), cause, remedy);
        }
        None => find(case, report, "The client wants another cluster than the controller's", remedy),
    }
}

fn not_authorized(case: &Case, report: &mut Report) {
    let user = case.user(case.state).map(|user| format!("SASL user {}", case.name(user)));
    let who = user.as_deref().unwrap_or("The principal of this connection");
    let cause = format!("{who} may not change the voters");
    let remedy = "It needs Alter on the cluster, or ClusterAction for an update. Check ACLs and super.users";
    report.find_once(key(case), case.place_of_error(), None, cause, remedy);
}

/// The error message of the server.
fn said<'a>(case: &Case<'a>) -> Option<&'a [u8]> {
    let said = case.message.text(case.kind.top_level("ErrorMessage")?)?;
    (!said.is_empty()).then(|| beginning(said, MAX_SAID))
}

fn otherwise_refused(case: &Case, report: &mut Report) {
    let Some((code, place)) = case.error else { return };
    let error = KafkaError(code);
    match (voter(case), said(case)) {
        (Some(voter), Some(said)) => {
            let said = case.name(case.state.text(said));
            let cause = format!("The change of voter {voter} was refused with {error}: {said}");
            report.find_once((key(case), code), place, None, cause, "");
        }
        _ => {
            let cause = format!("The voter change was refused with {error}");
            report.find_once((key(case), code), place, None, cause, "See the leader's log for the reason");
        }
    }
}

fn not_registered(case: &Case, report: &mut Report) {
    let Some((code, place)) = case.error.filter(|(code, _)| *code != REQUEST_TIMED_OUT) else { return };
    let who = asked(case).node.map_or("The controller".to_owned(), |node| format!("Controller {node}"));
    let cause = format!("{who} was not registered: {}", KafkaError(code));
    report.find_once((key(case), code), place, None, cause, "Check the active controller's log");
}

fn learn(facts: &Facts, state: &mut State, _: &Suspicions) {
    if let Some(request) = facts.request {
        state.answered(request);
    }
}
