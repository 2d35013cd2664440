//! Checks for rejected requests to the quorum: Fetch, FetchSnapshot, Vote, BeginQuorumEpoch and EndQuorumEpoch. A
//! broker that is rejected here cannot register.
//!
//! The reasons come from Kafka's `ControllerApis` and `KafkaRaftClient`. Some of these errors are normal while the leader
//! changes.

use std::collections::BTreeMap;

use foldhash::{HashMap, HashSet};
use kraft_protocol::schema::error_codes;
use kraft_protocol::schema::messages::{
    BEGIN_QUORUM_EPOCH_RESPONSE as BEGIN, END_QUORUM_EPOCH_RESPONSE as END, FETCH_RESPONSE as FETCH,
    FETCH_SNAPSHOT_RESPONSE as SNAPSHOT, PRODUCE_REQUEST, VOTE_RESPONSE as VOTE,
};
use kraft_protocol::util::{Endpoint, FindingId, is_loopback};
use kraft_state::facts::quorum::UNKNOWN_SERVER_ERROR;
use kraft_state::facts::{LeaderAndEpoch, PendingQuorumRequest};
use kraft_state::{HostSet, NodeId, State};

use super::context::{has_had_leader, quorum_of, self_addressed_node};
use super::leaderless::QUORUM_WITHOUT_LEADER;
use super::listener::{RAFT_AT_BROKER, USE_CONTROLLER_PORT};
use crate::checks::context::Context;
use crate::checks::controller::WRONG_CLUSTER;
use crate::checks::storage;
use crate::checks::words::{listed, super_user};
use crate::{Argument, Component, FailureSink, Finalizer, Finding, JoinStep, LIKELY, node_id, rules, say};

rules! {
    /// Fires when a Fetch request for the metadata log, or a FetchSnapshot, Vote, BeginQuorumEpoch or EndQuorumEpoch
    /// request, gets UNKNOWN_TOPIC_ID or UNKNOWN_TOPIC_OR_PARTITION. The server is only known to be a broker if its
    /// ApiVersions response on that connection lists Produce.
    cause WRONG_LISTENER = "wrong_listener", Error, Response, "Node is connected to a broker, not a controller", stuck_at(JoinStep::FindingLeader),
        restated_by(&[&RAFT_AT_BROKER]);
    /// Fires when a controller rejects a request of the Raft protocol (Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch or
    /// FetchSnapshot) with INCONSISTENT_VOTER_SET.
    cause QUORUM_VOTER_SET = "quorum_voter_set", Error, Response, "Node and controller disagree on the voters";
    /// Fires when a controller rejects a request of the Raft protocol, such as Vote or BeginQuorumEpoch, with
    /// INVALID_VOTER_KEY: the voter id or directory id in the request is not its own. This is expected after a
    /// controller's disk is replaced, until its old voter entry is removed.
    cause QUORUM_VOTER_KEY = "quorum_voter_key", Warn, Response, "Request was meant for another voter";
    /// Fires when a request of the Raft protocol, such as Vote or Fetch, gets UNKNOWN_SERVER_ERROR before the capture
    /// has shown any leader of that quorum. The error may also stem from any other exception in the controller.
    note AUTHORIZER_NOT_READY = "authorizer_not_ready", Error, Response,
        "Controller likely cannot authorize requests yet", can_end;
    event QUORUM_UNKNOWN_EPOCH = "quorum_unknown_epoch", Note, Response,
        "Node is in a newer epoch than the controller it asks";
    event SNAPSHOT_GONE = "snapshot_not_found", Note, Response, "Snapshot no longer exists";
    event QUORUM_SHUTTING_DOWN = "quorum_shutting_down", Note, Response, "Controller is shutting down";
    lint QUORUM_FENCED_EPOCH = "quorum_fenced_epoch", Chat, Response, "Request has an old epoch";
}

const UNKNOWN_TOPIC_OR_PARTITION: i64 = error_codes::code("UNKNOWN_TOPIC_OR_PARTITION");
const BROKER_NOT_AVAILABLE: i64 = error_codes::code("BROKER_NOT_AVAILABLE");
const FENCED_LEADER_EPOCH: i64 = error_codes::code("FENCED_LEADER_EPOCH");
const UNKNOWN_LEADER_EPOCH: i64 = error_codes::code("UNKNOWN_LEADER_EPOCH");
const INCONSISTENT_VOTER_SET: i64 = error_codes::code("INCONSISTENT_VOTER_SET");
const SNAPSHOT_NOT_FOUND: i64 = error_codes::code("SNAPSHOT_NOT_FOUND");
const UNKNOWN_TOPIC_ID: i64 = error_codes::code("UNKNOWN_TOPIC_ID");
const INVALID_VOTER_KEY: i64 = error_codes::code("INVALID_VOTER_KEY");

/// The reason why a request of the Raft protocol is rejected.
pub(super) fn cause(context: &Context) -> Option<Finding> {
    if ![FETCH.id, SNAPSHOT.id, VOTE.id, BEGIN.id, END.id].contains(&context.facts.kind.id) {
        return None;
    }
    let (response, _) = context.facts.quorum_message?;
    let request = context.facts.request_info.quorum_request().copied().unwrap_or_default();
    let server = context.facts.server;
    let parties = (server, request.node);
    let mut finding = match response.error {
        UNKNOWN_TOPIC_ID | UNKNOWN_TOPIC_OR_PARTITION => wrong_listener(context, request.node),
        INCONSISTENT_VOTER_SET => voter_set(server, request.node).once_per(parties),
        INVALID_VOTER_KEY => voter_key(context, request),
        UNKNOWN_SERVER_ERROR if is_before_leader(context) => authorizer_not_ready(context).once_per(server),
        UNKNOWN_LEADER_EPOCH => unknown_epoch(server).once_per(parties),
        SNAPSHOT_NOT_FOUND => snapshot_gone(request.node).once_per(parties),
        BROKER_NOT_AVAILABLE => shutting_down(server).once_per(server),
        FENCED_LEADER_EPOCH => fenced_epoch(server, request.epoch.and(response.leader)),
        _ => return None,
    };
    finding.range = response.range;
    Some(finding)
}

/// Ends and explains the rejections by what else the capture shows.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    // An authorizer is ready once there is a leader.
    out.resolve(&[&AUTHORIZER_NOT_READY], has_had_leader);
    advise_on_cluster_ids(state, out);
    different_cluster_ids(state, out);
}

/// Updates the remedy for each rejected cluster id. A node that has data may only appear after the first rejection.
fn advise_on_cluster_ids(state: &State, out: &mut Finalizer) {
    let causes = out
        .engine()
        .log
        .findings()
        .filter(|cause| *cause.finding.rule == WRONG_CLUSTER);
    for cause in Vec::from_iter(causes.cloned()) {
        let remedy = storage::for_wrong_cluster(cause.origin.attributes.cluster, state);
        out.reword(cause.id, cause.finding.text.clone(), remedy);
    }
}

/// Names all cluster ids in one sentence, if voters reject each other's.
fn different_cluster_ids(state: &State, out: &mut Finalizer) {
    let mut by_hosts: HashMap<HostSet, BTreeMap<NodeId, Vec<FindingId>>> = HashMap::default();
    let mut outsiders = HashSet::default();
    let causes = out
        .engine()
        .episodes()
        .filter(|episode| episode.is_open())
        .flat_map(|episode| &episode.causes);
    for cause in causes
        .filter_map(|id| out.engine().log.get(*id))
        .filter(|cause| *cause.finding.rule == WRONG_CLUSTER)
    {
        let (Some(node), Some(server)) = (cause.origin.component.node(), cause.origin.attributes.server) else {
            continue;
        };
        let Some(quorum) = state
            .quorum_of(node.cluster)
            .filter(|quorum| quorum.is_controller(node.id))
        else {
            continue;
        };
        let rejected = by_hosts.entry(state.host_set(server.host)).or_default();
        rejected.entry(node).or_default().push(cause.id);
        if quorum.leader().is_none()
            && state
                .last_leader(state.cluster_name(state.cluster_at(server)))
                .is_some()
        {
            outsiders.insert(node.cluster);
        }
    }

    // The quorum has a leader, although a voter with another id keeps asking for votes.
    for cluster in outsiders {
        out.retract(Component::Quorum(cluster), &QUORUM_WITHOUT_LEADER);
    }
    for rejected in by_hosts.into_values() {
        let clusters: HashSet<_> = rejected.keys().map(|node| node.cluster).collect();
        if clusters.len() < 2 {
            continue;
        }
        let claim = |node: &NodeId| {
            say!(
                "node {id} has {cluster}",
                id = node_id(node.id),
                cluster = state.cluster_id(node.cluster).map_or("none".into(), Argument::Name)
            )
        };
        let claims: Vec<_> = rejected.keys().map(claim).collect();
        let text = say!(
            "The voters have different cluster ids: {claims}",
            claims = listed(&claims)
        );
        let remedy = storage::for_wrong_cluster(clusters, state);
        for cause in rejected.into_values().flatten() {
            out.reword(cause, text.clone(), remedy.clone());
        }
    }
}

fn wrong_listener(context: &Context, node: Option<i32>) -> Finding {
    let server = context.facts.server;
    // Only the listener of a broker offers Produce.
    let offer = context.session.api_versions.as_ref();
    let proof = offer.filter(|offer| offer.supports(PRODUCE_REQUEST.key));
    let cause = match node {
        Some(node) if proof.is_some() => say!(
            "Node {node} is connected to a broker ({server}), not a controller",
            node = node_id(node),
            server
        ),
        Some(node) => say!(
            "Node {node} is {LIKELY}connected to a broker ({server}), not a controller",
            LIKELY,
            node = node_id(node),
            server
        )
        .likely(),
        None => say!(
            "The client is {LIKELY}connected to a broker ({server}), not a controller",
            LIKELY,
            server
        )
        .likely(),
    };
    let evidence = node.and(proof).map(|offer| offer.response);
    WRONG_LISTENER
        .says(cause, USE_CONTROLLER_PORT)
        .citing(evidence)
        .once_per((server, node, proof.is_some()))
}

fn voter_set(server: Endpoint, node: Option<i32>) -> Finding {
    let remedy = "On each node whose controller.quorum.voters was changed, go back to the list with which the quorum has \
        last worked, and stop the controllers that are not in that list. On a combined node, that also stops the \
        broker, so first check that it has no partition's only replica. Do not give a new list to the other nodes: a static \
        quorum cannot be resized by editing it, and its controllers would exit at their next start. If the quorum has never \
        worked, give all nodes the same list";
    let sender = node.map_or(say!("the sender"), |node| say!("node {node}", node = node_id(node)));
    let cause = say!(
        "Controller {server} and {sender} disagree on who the voters are",
        server,
        sender
    );
    QUORUM_VOTER_SET.says(cause, remedy)
}

const NO_DIRECTORY: [u8; 16] = [0; 16];

fn voter_key(context: &Context, request: PendingQuorumRequest) -> Finding {
    let server = context.facts.server;
    let key = (server, request.node);
    if let (Some((voter, _)), Some(node)) = (request.voter, self_addressed_node(context)) {
        let cause = say!(
            "Node {node} {LIKELY}reaches itself at {server} instead of voter {voter}",
            LIKELY,
            node = node_id(node),
            server,
            voter = node_id(voter)
        );
        let remedy = say!(
            "Correct the address of controller {voter}: in controller.quorum.voters on node {node}, or else in \
             advertised.listeners on controller {voter}",
            voter = node_id(voter),
            node = node_id(node)
        );
        return QUORUM_VOTER_KEY.says(cause.likely(), remedy).once_per((key, node));
    }
    if let Some([one, other]) = context
        .state
        .endpoints
        .servers
        .get(server)
        .voters
        .filter(|[lowest, highest]| lowest != highest)
    {
        let cause = say!(
            "{server} is the address of several controllers: {one} and {other}",
            server,
            one = node_id(one),
            other = node_id(other)
        );
        let remedy = if is_loopback(&context.state.names.bytes(server.host)) {
            "Give each its own address: in its advertised.listeners, and in controller.quorum.voters on all nodes. Keep the \
             ids in that list as they are"
        } else {
            "Controllers cannot share a load balancer or a service: give each its own address in controller.quorum.voters \
             on all nodes. Keep the ids in that list as they are"
        };
        return QUORUM_VOTER_KEY.says(cause, remedy).once_per(key);
    }
    other_voter(server, request).once_per(key)
}

/// The finding for a server that is not the voter for which a request was meant.
fn other_voter(server: Endpoint, request: PendingQuorumRequest) -> Finding {
    match request.voter {
        // Without a directory id, only the node id can be wrong.
        Some((voter, Some(NO_DIRECTORY) | None)) => {
            let cause = say!(
                "Controller {server} is not voter {voter}",
                server,
                voter = node_id(voter)
            );
            let remedy = "Compare node.id and controller.quorum.voters on all controllers. On one that was changed, go back to the \
                last configuration that worked";
            QUORUM_VOTER_KEY.says(cause, remedy)
        }
        Some((voter, Some(directory))) => {
            let directory = Argument::Uuid(directory);
            let cause = say!(
                "Controller {server} is not voter {voter} with directory id {directory}",
                server,
                voter = node_id(voter),
                directory
            );
            let cause = cause.symptom();
            let remedy = "Check that this is the voter's address, and that it runs with its original volume. If that \
                volume is lost, run kafka-metadata-quorum.sh remove-controller with this directory id, then \
                add-controller. In between, a majority of the remaining voters must keep running";
            QUORUM_VOTER_KEY.says(cause, remedy)
        }
        _ => {
            let cause = "The request was meant for another voter";
            QUORUM_VOTER_KEY.says(cause, "Run kafka-metadata-quorum.sh describe --replication")
        }
    }
}

/// Whether the quorum has not had any leader yet.
fn is_before_leader(context: &Context) -> bool {
    let quorum = context
        .facts
        .quorum_message
        .and_then(|(_, cluster)| context.state.cluster.quorums.get(cluster));
    quorum.is_none_or(|quorum| quorum.leader().is_none())
}

/// The authorizer reads its rules in the metadata log, which it cannot read before there is a leader. Until then, it only knows the
/// super users (Kafka's `AuthorizerNotReadyException`).
fn authorizer_not_ready(context: &Context) -> Finding {
    let cause = say!(
        "The controllers {LIKELY}cannot authorize requests before there is a leader",
        LIKELY
    )
    .likely();
    let remedy = say!(
        "If their logs show AuthorizerNotReadyException, {how}",
        how = super_user(context)
    );
    AUTHORIZER_NOT_READY.says(cause, remedy).of(quorum_of(context))
}

fn unknown_epoch(server: Endpoint) -> Finding {
    let cause = say!("{server} is still in an older epoch than the requesting node", server);
    QUORUM_UNKNOWN_EPOCH.says(cause, "This is normal if it is brief")
}

fn snapshot_gone(node: Option<i32>) -> Finding {
    let whose = node.map(|node| say!(" that node {node} fetches", node = node_id(node)));
    let cause = say!("The snapshot{whose} no longer exists", whose);
    let remedy = "The node will fetch a newer one";
    SNAPSHOT_GONE.says(cause, remedy)
}

fn shutting_down(server: Endpoint) -> Finding {
    let cause = say!("Controller {server} is {LIKELY}shutting down", LIKELY, server).likely();
    let remedy = "The node will look for the new leader";
    QUORUM_SHUTTING_DOWN.says(cause, remedy)
}

fn fenced_epoch(server: Endpoint, current: Option<LeaderAndEpoch>) -> Finding {
    let leader = current.map(|claim| claim.node.map(i64::from));
    let then = match leader {
        Some(Some(leader)) => say!(": node {leader} is the new leader", leader),
        Some(None) => say!(", and the next one has no leader yet"),
        None => say!(""),
    };
    let cause = say!("The request has a stale epoch{then}", then);
    QUORUM_FENCED_EPOCH.says(cause, "").once_per((server, leader))
}
