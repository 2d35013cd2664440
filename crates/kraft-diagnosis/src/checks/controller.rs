//! A controller responds to a broker or to another controller with an error. The failure lasts until a request with the
//! same API succeeds. The causes here are not specific to one API.
//!
//! The reasons come from Kafka's `ControllerApis`, `QuorumController` and `KafkaRaftClient`.

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::schema::messages::{
    ADD_RAFT_VOTER_RESPONSE, BROKER_HEARTBEAT_RESPONSE, BROKER_REGISTRATION_RESPONSE, DESCRIBE_QUORUM_RESPONSE,
    FETCH_RESPONSE, REMOVE_RAFT_VOTER_RESPONSE, UPDATE_RAFT_VOTER_RESPONSE, VOTE_RESPONSE,
};
use kraft_protocol::util::{Direction, NameKind, TimeDelta};
use kraft_protocol::views::AnyMessage;
use kraft_state::facts::redirects::NOT_LEADER;
use kraft_state::facts::{ClusterName, Facts, RequestInfo};
use kraft_state::thresholds::{MAX_NORMAL_WAIT, MIN_SUSTAINED_TIME};
use kraft_state::{Leader, NodeId};

use super::context::Context;
use super::request::access::ACCESS_DENIED;
use super::routine_errors::ROUTINE_ERRORS;
use super::storage;
use super::words::{super_user, the_client};
use crate::{
    Argument, Circumstance, Component, Detail, Extent, Failure, FailureSink, Finding, FindingOrigin, JoinStep, LIKELY,
    Persistence, Recorder, Rule, api_name, node_id, rules, say,
};

rules! {
    /// Fires when a registration, a broker heartbeat, a request of the Raft protocol or a change of the voters gets an
    /// error. Normally transient errors, such as NOT_CONTROLLER, count only if they persist; for Fetch and
    /// BrokerRegistration, they are left to `node_stuck` and `cannot_register`.
    problem CONTROLLER_ERROR = "controller_error", "Controller responds with an error";
    /// Fires when a controller responds with INCONSISTENT_CLUSTER_ID to another node's request, such as
    /// BrokerRegistration, Fetch or Vote, or to a change of the voters. The error does not say which side is
    /// misconfigured.
    cause WRONG_CLUSTER = "wrong_cluster", Error, Response, "Controller belongs to another cluster";
    event NOT_ACTIVE = "not_controller", Note, Response, "Node is not the active controller";
    lint QUORUM_NOT_LEADER = "quorum_not_leader", Chat, Response, "Node is not the leader of the quorum";
    /// Fires when a controller responds with REQUEST_TIMED_OUT to a BrokerRegistration, BrokerHeartbeat, AddRaftVoter,
    /// RemoveRaftVoter or UpdateRaftVoter request. Unless the response gives another reason, the request
    /// may still take effect.
    cause TIMED_OUT = "timed_out", Warn, Response, "Controller responds with REQUEST_TIMED_OUT",
        repeats_error(&ROUTINE_ERRORS);
    /// Fires when a controller rejects a registration, a broker heartbeat, a request of the Raft protocol or a change
    /// of the voters with an error that no more specific rule explains. REQUEST_TIMED_OUT does not count, nor does
    /// INVALID_REQUEST in a Vote response that names a leader.
    cause CONTROLLER_REJECTED = "controller_rejected", Error, Response,
        "Controller rejected the request", repeats_error(&ROUTINE_ERRORS);
}

/// The responses to brokers and to changes of the voters.
const BROKERS_AND_VOTERS: [u16; 5] = [
    BROKER_REGISTRATION_RESPONSE.id,
    BROKER_HEARTBEAT_RESPONSE.id,
    ADD_RAFT_VOTER_RESPONSE.id,
    REMOVE_RAFT_VOTER_RESPONSE.id,
    UPDATE_RAFT_VOTER_RESPONSE.id,
];

const REQUEST_TIMED_OUT: i64 = code("REQUEST_TIMED_OUT");

const CLUSTER_AUTHORIZATION_FAILED: i64 = code("CLUSTER_AUTHORIZATION_FAILED");
const INCONSISTENT_CLUSTER_ID: i64 = code("INCONSISTENT_CLUSTER_ID");
const NOT_CONTROLLER: i64 = code("NOT_CONTROLLER");
const INVALID_VOTER_KEY: i64 = code("INVALID_VOTER_KEY");

/// The errors that nodes get whenever the leader changes or a log is cleaned up.
const PASSING_ERRORS: [i64; 9] = [
    code("NOT_CONTROLLER"),
    code("NOT_LEADER_OR_FOLLOWER"),
    code("FENCED_LEADER_EPOCH"),
    code("UNKNOWN_LEADER_EPOCH"),
    REQUEST_TIMED_OUT,
    code("BROKER_NOT_AVAILABLE"),
    code("SNAPSHOT_NOT_FOUND"),
    code("OFFSET_OUT_OF_RANGE"),
    code("POSITION_OUT_OF_RANGE"),
];

/// Whether an error of a controller usually passes by itself.
fn is_passing(error: i64) -> bool {
    PASSING_ERRORS.contains(&error)
}

/// Whether a message is a controller's response to a node, or to a change of the voters.
pub(super) fn is_response(facts: &Facts) -> bool {
    let is_of_quorum = facts.quorum_message.is_some() && facts.kind.id != DESCRIBE_QUORUM_RESPONSE.id;
    facts.direction == Direction::Response && (is_of_quorum || BROKERS_AND_VOTERS.contains(&facts.kind.id))
}

/// Records the success or the error in such a response. `own_cause` finds the causes that only its API has.
pub(super) fn on_response(context: &Context, own_cause: fn(&Context) -> Option<Finding>, out: &mut Recorder) {
    let facts = context.facts;
    let Some((code, range)) = facts.main_error() else {
        return;
    };
    let FindingOrigin {
        component, attributes, ..
    } = out.origin;
    let voter = facts
        .request_info
        .quorum_request()
        .and_then(|request| request.voter)
        .map(|(id, _)| Detail::Voter(facts.kind.key, id));
    if code == 0 {
        for detail in voter.into_iter().chain([context.api()]) {
            out.recovery(component.as_node(), detail, |_| true);
        }
        return;
    }

    let mut failure = failure(context, component, code);
    failure.attributes.cluster = attributes.cluster;
    failure.attributes.error = Some(code);
    failure.step = JoinStep::of_api(facts.kind.key);
    // What other voters respond says nothing about a request that has reached the wrong one.
    failure.detail = match voter {
        Some(voter) if code == INVALID_VOTER_KEY => voter,
        _ => context.api(),
    };
    let cause = own_cause(context).or_else(|| common_cause(context, code, range));
    out.failure(component.as_node(), failure).because(cause);
}

fn failure(context: &Context, sender: Component, code: i64) -> Failure {
    let facts = context.facts;
    let grace = grace_of(code, context);
    // Any controller may return a passing error while the leader changes.
    let server = if grace.is_none() { Some(facts.server) } else { None };
    let who = match sender {
        Component::Broker(NodeId { id, .. }) => say!("Broker {id}", id = node_id(id)),
        Component::Node(NodeId { id, .. }) => say!("Node {id}", id = node_id(id)),
        _ => the_client(facts.client),
    };
    let text = say!(
        "{who} got {error} in the {api} response{source} ({often})",
        who,
        error = Argument::Error(code),
        source = server.map(|server| say!(" from {server}", server)),
        api = api_name(facts.kind.key),
        often = Extent::HowOften
    );
    let remedy = "See the controller logs";

    let failure = Failure::new(&CONTROLLER_ERROR, facts.pdu_ref())
        .saying(text, remedy)
        .separate_for((code, server));
    match grace {
        None => failure.lasting(Persistence::Final),
        // For these two APIs, `node_stuck` and `cannot_register` judge temporary errors.
        Some(_) if [FETCH_RESPONSE.id, BROKER_REGISTRATION_RESPONSE.id].contains(&facts.kind.id) => {
            failure.given(Circumstance::JudgedElsewhere)
        }
        Some(grace) => failure.normal_for(grace),
    }
}

/// The time for which an error is normal, or `None` if it never is.
fn grace_of(error: i64, response: &Context) -> Option<TimeDelta> {
    // A broker is fenced after a few heartbeats that fail.
    if response.facts.kind.id == BROKER_HEARTBEAT_RESPONSE.id && error == REQUEST_TIMED_OUT {
        return Some(MIN_SUSTAINED_TIME);
    }
    // After a controlled shutdown, the next process has to wait until the old session has timed out.
    let has_shut_down = response
        .subject
        .is_some_and(|(cluster, id)| response.state.completed_shutdown(cluster, id).is_some());
    let is_waiting = has_shut_down && error == const { code("DUPLICATE_BROKER_REGISTRATION") };
    if is_passing(error) || is_late_vote(response.facts) || is_waiting {
        Some(MAX_NORMAL_WAIT)
    } else {
        None
    }
}

/// Each rejected registration shows its reason. Other requests are retried many times per second, so their finding is
/// shown once and then counted.
fn common_cause(context: &Context, code: i64, range: ByteRange) -> Option<Finding> {
    let facts = context.facts;
    let cause = match code {
        CLUSTER_AUTHORIZATION_FAILED => access_denied(context, range),
        INCONSISTENT_CLUSTER_ID => wrong_cluster(context, range),
        NOT_CONTROLLER => not_controller(context, range),
        NOT_LEADER => not_leader(context, range),
        REQUEST_TIMED_OUT if BROKERS_AND_VOTERS.contains(&facts.kind.id) => rejected(&TIMED_OUT, context, code, range),
        // The requests of the Raft protocol and the registrations of controllers time out in any election.
        REQUEST_TIMED_OUT => return None,
        _ if is_late_vote(facts) => return None,
        _ => rejected(&CONTROLLER_REJECTED, context, code, range),
    };
    if facts.kind.id == BROKER_REGISTRATION_RESPONSE.id {
        return Some(cause);
    }
    let key = (
        facts.server,
        facts.kind.key,
        cause.text.wording(),
        cause.concerns().user,
    );
    Some(cause.once_per(key))
}

/// Whether a response rejects a Vote request only because the epoch already has a leader. A controller that restarts may
/// be a candidate for a moment, and then follows that leader.
fn is_late_vote(response: &Facts) -> bool {
    let Some((message, _)) = response.quorum_message else {
        return false;
    };
    let names_leader = message.leader_id().is_some();
    response.kind.id == VOTE_RESPONSE.id && message.error == const { code("INVALID_REQUEST") } && names_leader
}

fn access_denied(context: &Context, range: ByteRange) -> Finding {
    let is_voter_change = [ADD_RAFT_VOTER_RESPONSE.id, REMOVE_RAFT_VOTER_RESPONSE.id].contains(&context.facts.kind.id);
    let right = if is_voter_change { "Alter" } else { "ClusterAction" };
    let cause = say!(
        "The sender{user} is not authorized for {right} on the cluster",
        user = Argument::User(context.facts.user),
        right
    );
    let remedy = say!(
        "Only if the sender is one of your nodes or administrators, give it that ACL, which lets it change the \
         cluster. Alternatively, {how}",
        how = super_user(context)
    );
    ACCESS_DENIED.at(range, cause, remedy)
}

fn wrong_cluster(context: &Context, range: ByteRange) -> Finding {
    let state = context.state;
    let server = context.facts.server;
    let requested = match context.facts.request_info {
        RequestInfo::Registration(registration) => Some(registration.cluster_id),
        other => other.quorum_request().and_then(|request| request.cluster),
    };
    let accepted = state.endpoints.servers.get(server).cluster;
    let cause = match (requested, accepted.map(|accepted| accepted.id)) {
        (Some(cluster), Some(known)) if cluster == known => say!(
            "Controller {server} rejects cluster id {cluster}, which it accepted before",
            server,
            cluster
        ),
        (Some(cluster), Some(known)) => say!(
            "Controller {server} belongs to another cluster: it has the id {known}, not {cluster}",
            server,
            known,
            cluster
        ),
        (Some(cluster), None) => say!(
            "Controller {server} belongs to another cluster: it rejects the id {cluster}",
            server,
            cluster
        ),
        (None, _) => say!("Controller {server} belongs to another cluster", server),
    };
    let remedy = storage::for_wrong_cluster(requested.map(|id| state.cluster_key(ClusterName::of_id(id))), state);
    WRONG_CLUSTER
        .at(range, cause, remedy)
        .citing(accepted.map(|accepted| accepted.evidence))
}

fn not_controller(context: &Context, range: ByteRange) -> Finding {
    let server = context.facts.server;
    let cluster = context.subject.map(|(cluster, _)| cluster);
    let rejecting = cluster.and_then(|cluster| {
        context
            .state
            .cluster
            .controllers
            .get(&cluster)?
            .all_not_controller(server)
    });
    if let Some((nodes, first)) = rejecting {
        let cause = say!(
            "There is {LIKELY}no active controller: all {nodes} controllers in the capture responded with NOT_CONTROLLER",
            LIKELY,
            nodes
        );
        return NOT_ACTIVE.at(range, cause.likely(), "Check the quorum").citing(first);
    }

    let cause = say!("{server} is not the active controller", server);
    match cluster.and_then(|cluster| context.state.last_leader(cluster)) {
        Some(Leader { node, pdu, .. }) => {
            let remedy = say!("The last leader seen here was node {node}", node = node_id(node));
            NOT_ACTIVE.at(range, cause, remedy).citing(pdu)
        }
        None => NOT_ACTIVE.at(range, cause, "The sender will try another one"),
    }
}

/// This error is normal during an election, when all nodes look for the leader.
fn not_leader(context: &Context, range: ByteRange) -> Finding {
    let claim = context.facts.quorum_message.and_then(|(message, _)| message.leader);
    let detail = claim.map(|claim| match claim.node {
        Some(leader) => say!(": node {leader} is", leader = node_id(leader)),
        None => say!(", and knows of no leader"),
    });
    let cause = say!(
        "{server} is not the leader{detail}",
        server = context.facts.server,
        detail
    );
    QUORUM_NOT_LEADER.at(range, cause, "")
}

/// The finding for an error whose reason only the controller knows. REQUEST_TIMED_OUT is one of them: Kafka's
/// `AddVoterHandler` also uses it for a voter that lags or cannot be reached.
fn rejected(rule: &'static Rule, context: &Context, code: i64, range: ByteRange) -> Finding {
    let message = AnyMessage::from(context.facts.message).error_message();
    let remedy = match message.filter(|message| !message.is_empty()) {
        Some(message) => say!(
            "It says: {words}",
            words = context.name(NameKind::ServerMessage, message)
        ),
        None if code == REQUEST_TIMED_OUT => say!(
            "It may still take effect. See the controller's log, and kafka-metadata-quorum.sh describe --replication"
        ),
        None => say!("See its log for the reason"),
    };
    let listener = context
        .facts
        .request_info
        .quorum_request()
        .and_then(|request| request.listener);
    let cause = say!(
        "Controller {server} {verb} the {api} request{voter} with {error}",
        server = context.facts.server,
        verb = if code == REQUEST_TIMED_OUT {
            "responded to"
        } else {
            "rejected"
        },
        api = api_name(context.facts.kind.key),
        voter = listener.map(|listener| say!(" for {listener}", listener)),
        error = Argument::Error(code)
    );
    rule.at(range, cause, remedy)
}
