//! The errors that any request to a controller can get, with one rule for each error and not for each API.
//!
//! These rules run after those that know more about one API. The reasons come from Kafka's `ControllerApis`,
//! `QuorumController` and `KafkaRaftClient`.

use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::{Chat, Error, Note, Warn};
use crate::facts::message::{Facts, RequestInfo};
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::{Argument, Sentence, say};
use crate::rules::security::access::ACCESS_DENIED;
use crate::rules::words::api_name;
use crate::schema::error_codes::code;
use crate::schema::messages::{
    ADD_RAFT_VOTER_RESPONSE, BEGIN_QUORUM_EPOCH_RESPONSE, BROKER_HEARTBEAT_RESPONSE, BROKER_REGISTRATION_RESPONSE,
    CONTROLLER_REGISTRATION_RESPONSE, END_QUORUM_EPOCH_RESPONSE, FETCH_RESPONSE, FETCH_SNAPSHOT_RESPONSE,
    REMOVE_RAFT_VOTER_RESPONSE, UPDATE_RAFT_VOTER_RESPONSE, VOTE_RESPONSE,
};
use crate::state::quorum::Leader;
use crate::util::name::NameKind;
use crate::util::pdu::PduId;

/// The responses to brokers and to changes of the voters.
const BROKERS_AND_VOTERS: [u16; 5] = [
    BROKER_REGISTRATION_RESPONSE.id,
    BROKER_HEARTBEAT_RESPONSE.id,
    ADD_RAFT_VOTER_RESPONSE.id,
    REMOVE_RAFT_VOTER_RESPONSE.id,
    UPDATE_RAFT_VOTER_RESPONSE.id,
];

/// The rules for all responses of a controller that have an error.
pub(crate) static ERRORS: Rules = Rules::of_each(&[
    BROKER_REGISTRATION_RESPONSE.id,
    BROKER_HEARTBEAT_RESPONSE.id,
    CONTROLLER_REGISTRATION_RESPONSE.id,
    ADD_RAFT_VOTER_RESPONSE.id,
    REMOVE_RAFT_VOTER_RESPONSE.id,
    UPDATE_RAFT_VOTER_RESPONSE.id,
    FETCH_RESPONSE.id,
    FETCH_SNAPSHOT_RESPONSE.id,
    VOTE_RESPONSE.id,
    BEGIN_QUORUM_EPOCH_RESPONSE.id,
    END_QUORUM_EPOCH_RESPONSE.id,
])
.only_if(|context| context.quorum_message.is_some() || context.kind.id != FETCH_RESPONSE.id)
.checks(&[
    Check::new(ACCESS_DENIED, access_denied).on_error(code("CLUSTER_AUTHORIZATION_FAILED")),
    Check::new(WRONG_CLUSTER, wrong_cluster).on_error(code("INCONSISTENT_CLUSTER_ID")),
    Check::new(NOT_CONTROLLER, not_controller).on_error(code("NOT_CONTROLLER")),
    Check::new(NOT_LEADER, not_leader).on_error(code("NOT_LEADER_OR_FOLLOWER")),
    Check::new(TIMED_OUT, timed_out).on_error(REQUEST_TIMED_OUT),
    Check::new(REJECTED, rejected).on_other_errors(),
]);

const WRONG_CLUSTER: Rule = Rule::new(
    "wrong_cluster",
    Error,
    Response,
    "Controller belongs to another cluster",
);
const NOT_CONTROLLER: Rule = Rule::new("not_controller", Note, Response, "Node is not the active controller");
const NOT_LEADER: Rule = Rule::new(
    "quorum_not_leader",
    Chat,
    Response,
    "Node is not the leader of the quorum",
);
const TIMED_OUT: Rule = Rule::new(
    "timed_out",
    Warn,
    Response,
    "Controller did not process the request in time",
)
.symptom();
const REJECTED: Rule = Rule::new(
    "controller_rejected",
    Error,
    Response,
    "Controller rejected the request",
)
.repeats_error();

const REQUEST_TIMED_OUT: i64 = code("REQUEST_TIMED_OUT");

/// Whether a response rejects a Vote request only because the epoch already has a leader. A controller that restarts may
/// be a candidate for a moment, and then follows that leader.
pub(crate) fn is_late_vote(response: &Facts) -> bool {
    let Some((message, _)) = response.quorum_message else {
        return false;
    };
    let names_leader = message.leader.is_some_and(|claim| claim.node.is_some());
    response.kind.id == VOTE_RESPONSE.id && message.error == const { code("INVALID_REQUEST") } && names_leader
}

/// Adds a finding at the error. Each rejected registration shows its reason. Other requests are retried many times per
/// second, so their finding is shown once and then counted.
fn report_error(
    context: &RuleContext,
    report: &mut Reporter,
    evidence: Option<PduId>,
    cause: Sentence,
    remedy: impl Into<Sentence>,
) {
    let Some((_, range)) = context.main_error() else { return };
    if context.kind.id == BROKER_REGISTRATION_RESPONSE.id {
        report.find(range, evidence, cause, remedy);
    } else if report.is_new((context.server, context.kind.key, &cause)) {
        report.say(range, evidence, cause, remedy);
    }
}

fn access_denied(context: &RuleContext, report: &mut Reporter) {
    let is_voter_change = [ADD_RAFT_VOTER_RESPONSE.id, REMOVE_RAFT_VOTER_RESPONSE.id].contains(&context.kind.id);
    let right = if is_voter_change { "Alter" } else { "ClusterAction" };
    match context.user {
        Some(user) => {
            let cause = say!(
                "SASL user {user} is not authorized for {right} on the cluster",
                user,
                right
            );
            report_error(
                context,
                report,
                None,
                cause,
                "Check the controller's ACLs and super.users",
            );
        }
        None => {
            let cause = say!("The sender is not authorized for {right} on the cluster", right);
            let remedy = "Check the controller's ACLs and super.users, and the sender's SASL or TLS identity";
            report_error(context, report, None, cause, remedy);
        }
    }
}

fn wrong_cluster(context: &RuleContext, report: &mut Reporter) {
    const COMPARE: &str = "Compare cluster.id in meta.properties on both, and check the address of the controller";
    let server = context.server;
    let requested = match context.request_info {
        RequestInfo::Registration(registration) => Some(registration.cluster),
        other => other.quorum_request().and_then(|request| request.cluster),
    };
    let accepted = context.state.servers.get(server).cluster;

    let (cause, remedy) = match (requested, accepted) {
        (Some(cluster), Some((known, _))) if cluster == known => (
            say!(
                "Controller {server} rejects cluster id {cluster}, which it accepted before",
                server,
                cluster
            ),
            "Was the controller reformatted?",
        ),
        (Some(cluster), Some((known, _))) => (
            say!(
                "Controller {server} belongs to another cluster: it has the id {known}, not {cluster}",
                server,
                known,
                cluster
            ),
            COMPARE,
        ),
        (Some(cluster), None) => (
            say!(
                "Controller {server} belongs to another cluster: it rejects the id {cluster}",
                server,
                cluster
            ),
            COMPARE,
        ),
        (None, _) => (say!("Controller {server} belongs to another cluster", server), COMPARE),
    };
    report_error(context, report, accepted.map(|(_, pdu)| pdu), cause, remedy);
}

fn not_controller(context: &RuleContext, report: &mut Reporter) {
    let server = context.server;
    let cluster = context.subject.map(|(cluster, _)| cluster);
    let rejecting = cluster.and_then(|cluster| context.state.controllers.get(&cluster)?.all_not_controller(server));
    if let Some((nodes, first)) = rejecting {
        let cause = say!(
            "There is likely no active controller: all {nodes} controllers in the capture responded with NOT_CONTROLLER",
            nodes
        );
        return report_error(context, report, Some(first), cause.likely(), "Check the quorum");
    }

    let cause = say!("{server} is not the active controller", server);
    match cluster.and_then(|cluster| context.state.last_leader(cluster)) {
        Some(Leader { node, pdu, .. }) => {
            let remedy = say!("The last leader seen here was node {node}", node);
            report_error(context, report, Some(pdu), cause, remedy);
        }
        None => report_error(context, report, None, cause, "The sender will try another one"),
    }
}

/// This error is normal during an election, when all nodes look for the leader.
fn not_leader(context: &RuleContext, report: &mut Reporter) {
    let claim = context.quorum_message.and_then(|(message, _)| message.leader);
    let detail = claim.map(|claim| match claim.node {
        Some(leader) => say!(": node {leader} is", leader),
        None => say!(", and knows none"),
    });
    let cause = say!("{server} is not the leader{detail}", server = context.server, detail);
    report_error(context, report, None, cause, "");
}

/// The requests of the Raft protocol and the registrations of controllers time out in any election.
fn timed_out(context: &RuleContext, report: &mut Reporter) {
    if !BROKERS_AND_VOTERS.contains(&context.kind.id) {
        return;
    }
    let cause = say!(
        "Controller {server} did not process the {api} request in time",
        server = context.server,
        api = api_name(context.kind.key)
    );
    let remedy = "It may still take effect. Is the controller overloaded, or does it lack a majority of voters that have caught up?";
    report_error(context, report, None, cause, remedy);
}

fn rejected(context: &RuleContext, report: &mut Reporter) {
    let Some((code, _)) = context.main_error() else { return };
    if code == REQUEST_TIMED_OUT || is_late_vote(context) {
        return;
    }
    let message = context
        .kind
        .top_level("ErrorMessage")
        .and_then(|ord| context.message.text(ord));
    let remedy = match message.filter(|message| !message.is_empty()) {
        Some(message) => say!(
            "It says: {words}",
            words = context.name(NameKind::ServerMessage, message)
        ),
        None => say!("See its log for the reason"),
    };
    let cause = say!(
        "Controller {server} rejected the {api} request with {error}",
        server = context.server,
        api = api_name(context.kind.key),
        error = Argument::Error(code)
    );
    report_error(context, report, None, cause, remedy);
}
