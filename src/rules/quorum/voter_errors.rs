//! Rules for refused changes of the voters, and for refused controller registrations.
//!
//! The reasons come from Kafka's `AddVoterHandler`, `RemoveVoterHandler`, `UpdateVoterHandler` and `QuorumController`.

use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::{Error, Note, Warn};
use crate::bytes::name::{Endpoint, NameKind};

use crate::facts::quorum::PendingQuorumRequest;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::{Argument, Sentence, say};
use crate::schema::error_codes;
use crate::schema::messages::{
    ADD_RAFT_VOTER_RESPONSE as ADDED, CONTROLLER_REGISTRATION_RESPONSE, REMOVE_RAFT_VOTER_RESPONSE as REMOVED,
    UPDATE_RAFT_VOTER_RESPONSE as UPDATED,
};

/// Rules for responses to changes of the voters.
pub(crate) static CHANGED: Rules = Rules::of_each(&[ADDED.id, REMOVED.id, UPDATED.id]).checks(VOTER_CHECKS);
/// Rules for responses to controller registrations.
pub(crate) static REGISTERED: Rules = Rules::of(&CONTROLLER_REGISTRATION_RESPONSE).checks(CONTROLLER_CHECKS);

const VOTER_CHECKS: &[Check] = &[
    Check::new(
        Rule::new("duplicate_voter", Error, Response, "Voter is already in the voter set"),
        duplicate_voter,
    )
    .on_error(DUPLICATE_VOTER),
    Check::new(
        Rule::new("voter_not_found", Error, Response, "Voter is not in the voter set"),
        voter_not_found,
    )
    .on_error(VOTER_NOT_FOUND),
    Check::new(
        Rule::new(
            "voter_change_unsupported",
            Error,
            Response,
            "Cluster does not support voter changes",
        ),
        unsupported,
    )
    .on_error(UNSUPPORTED_VERSION),
    Check::new(
        Rule::new(
            "voter_change_wrong_cluster",
            Error,
            Response,
            "Voter change was sent to another cluster",
        ),
        wrong_cluster,
    )
    .on_error(INCONSISTENT_CLUSTER_ID),
    Check::new(
        Rule::new(
            "voter_change_not_authorized",
            Error,
            Response,
            "Client is not authorized to change the voters",
        ),
        not_authorized,
    )
    .on_error(CLUSTER_AUTHORIZATION_FAILED),
    Check::new(
        Rule::new("voter_change_rejected", Error, Response, "Voter change was rejected").repeats_error(),
        otherwise_refused,
    )
    .on_other_errors(),
    Check::new(
        Rule::new("voter_change_timed_out", Warn, Response, "Voter change timed out").symptom(),
        timed_out,
    )
    .on_error(REQUEST_TIMED_OUT),
    Check::new(
        Rule::new(
            "voter_change_not_leader",
            Note,
            Response,
            "Voter change was sent to a node that is not the leader",
        ),
        elsewhere,
    )
    .on_error(NOT_LEADER),
];

const CONTROLLER_CHECKS: &[Check] = &[
    Check::new(
        Rule::new(
            "controller_not_registered",
            Error,
            Response,
            "Controller was not registered",
        )
        .repeats_error(),
        not_registered,
    )
    .on_other_errors(),
    Check::new(
        Rule::new(
            "controller_registration_not_leader",
            Note,
            Response,
            "Controller registers with a node that is not the active controller",
        ),
        registers_elsewhere,
    )
    .on_error(NOT_CONTROLLER),
];

const NOT_LEADER: i64 = error_codes::code("NOT_LEADER_OR_FOLLOWER");
const REQUEST_TIMED_OUT: i64 = error_codes::code("REQUEST_TIMED_OUT");
const CLUSTER_AUTHORIZATION_FAILED: i64 = error_codes::code("CLUSTER_AUTHORIZATION_FAILED");
const UNSUPPORTED_VERSION: i64 = error_codes::code("UNSUPPORTED_VERSION");
const NOT_CONTROLLER: i64 = error_codes::code("NOT_CONTROLLER");
const INCONSISTENT_CLUSTER_ID: i64 = error_codes::code("INCONSISTENT_CLUSTER_ID");
const DUPLICATE_VOTER: i64 = error_codes::code("DUPLICATE_VOTER");
const VOTER_NOT_FOUND: i64 = error_codes::code("VOTER_NOT_FOUND");

fn asked(case: &RuleContext) -> PendingQuorumRequest {
    case.request_info.quorum_request().copied().unwrap_or_default()
}

/// The voter that is changed.
fn voter(case: &RuleContext) -> Option<i32> {
    asked(case).voter.map(|(voter, _)| voter)
}

/// Distinguishes causes by server, message and node.
fn key(case: &RuleContext) -> (Endpoint, i16, Option<i32>) {
    (case.server, case.kind.key, voter(case).or(asked(case).node))
}

/// Reports a cause whose text has no values.
fn find(case: &RuleContext, report: &mut Reporter, cause: impl Into<Sentence>, remedy: &'static str) {
    report.find_once(key(case), case.error_range(), None, cause, remedy);
}

fn unsupported(case: &RuleContext, report: &mut Reporter) {
    let cause = say!("The voters cannot be changed: they are likely static, with kraft.version 0").likely();
    find(case, report, cause, "Run kafka-features.sh describe");
}

fn timed_out(case: &RuleContext, report: &mut Reporter) {
    let remedy = "Is there a majority, and has the new voter caught up?";
    find(
        case,
        report,
        "The voter change timed out, but it may still complete",
        remedy,
    );
}

fn elsewhere(case: &RuleContext, report: &mut Reporter) {
    find(
        case,
        report,
        "This node is not the leader",
        "The client will look for the leader",
    );
}

fn registers_elsewhere(case: &RuleContext, report: &mut Reporter) {
    find(
        case,
        report,
        "This node is not the active controller",
        "The sender will try another one",
    );
}

fn duplicate_voter(case: &RuleContext, report: &mut Reporter) {
    let who = voter(case).map_or(say!("The voter"), |voter| say!("Voter {voter}", voter));
    let cause = say!("{who} is already in the voter set", who);
    let remedy = "If its storage was reformatted, remove it with its old directory id first";
    report.find_once(key(case), case.error_range(), None, cause, remedy);
}

fn voter_not_found(case: &RuleContext, report: &mut Reporter) {
    let place = case.error_range();
    let remedy = "Run kafka-metadata-quorum.sh describe --replication";
    match asked(case).voter {
        Some((voter, Some(directory))) => {
            let directory = Argument::Uuid(directory);
            let cause = say!(
                "Voter {voter} with directory id {directory} is not in the voter set",
                voter,
                directory
            );
            report.find_once(key(case), place, None, cause, remedy);
        }
        _ => report.find_once(key(case), place, None, "The voter is not in the voter set", remedy),
    }
}

fn wrong_cluster(case: &RuleContext, report: &mut Reporter) {
    let place = case.error_range();
    let remedy = "Check which address the client uses";
    let sent = asked(case).cluster;
    match sent
        .zip(case.state.servers.get(case.server).cluster)
        .filter(|(sent, (known, _))| sent != known)
    {
        Some((sent, (known, seen))) => {
            let cause = say!(
                "The client wants cluster {sent}, but the controller has {known}",
                sent,
                known
            );
            report.find_once(key(case), place, Some(seen), cause, remedy);
        }
        None => find(
            case,
            report,
            "The client wants another cluster than the controller's",
            remedy,
        ),
    }
}

fn not_authorized(case: &RuleContext, report: &mut Reporter) {
    let user = case.user.map(|user| say!("SASL user {user}", user));
    let who = user.unwrap_or(say!("The principal of this connection"));
    let cause = say!("{who} is not authorized to change the voters", who);
    let remedy = "It needs Alter on the cluster, or ClusterAction for an update. Check ACLs and super.users";
    report.find_once(key(case), case.error_range(), None, cause, remedy);
}

/// The error message of the server.
fn said<'a>(case: &RuleContext<'a>) -> Option<&'a [u8]> {
    let said = case.message.text(case.kind.top_level("ErrorMessage")?)?;
    (!said.is_empty()).then_some(said)
}

fn otherwise_refused(case: &RuleContext, report: &mut Reporter) {
    let Some((code, place)) = case.error else { return };
    let error = Argument::Error(code);
    match (voter(case), said(case)) {
        (Some(voter), Some(said)) => {
            let said = case.name(NameKind::ServerMessage, said);
            let cause = say!(
                "The change of voter {voter} was rejected with {error}: {said}",
                voter,
                error,
                said
            );
            report.find_once((key(case), code), place, None, cause, "");
        }
        _ => {
            let cause = say!("The voter change was rejected with {error}", error);
            report.find_once(
                (key(case), code),
                place,
                None,
                cause,
                "See the leader's log for the reason",
            );
        }
    }
}

fn not_registered(case: &RuleContext, report: &mut Reporter) {
    let Some((code, place)) = case.error.filter(|(code, _)| *code != REQUEST_TIMED_OUT) else {
        return;
    };
    let who = asked(case)
        .node
        .map_or(say!("The controller"), |node| say!("Controller {node}", node));
    let cause = say!("{who} was not registered: {error}", who, error = Argument::Error(code));
    report.find_once(
        (key(case), code),
        place,
        None,
        cause,
        "Check the active controller's log",
    );
}
