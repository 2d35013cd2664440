//! Rules for refused requests to the quorum: Fetch, FetchSnapshot, votes and epochs. A broker that is refused here cannot
//! register.
//!
//! The reasons come from Kafka's `ControllerApis` and `KafkaRaftClient`. Some of these errors are normal while the leader
//! changes.

use super::context::is_of_quorum;
use super::context::of_quorum;
use super::{leader_id, lost_log};
use crate::bytes::expert::ExpertGroup::{Response, Sequence};
use crate::bytes::expert::Severity::{Chat, Error, Note, Warn};
use crate::bytes::tape::ByteRange;
use crate::facts::message::Facts;
use crate::facts::quorum::{PendingQuorumRequest, UNKNOWN_SERVER_ERROR};
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier, Until};
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::Subject;
use crate::rules::until;
use crate::schema::error_codes;
use crate::schema::messages::{
    BEGIN_QUORUM_EPOCH_RESPONSE as BEGIN, END_QUORUM_EPOCH_RESPONSE as END, FETCH_RESPONSE as FETCH,
    FETCH_SNAPSHOT_RESPONSE as SNAPSHOT, PRODUCE_REQUEST, VOTE_RESPONSE as VOTE,
};
use crate::state::State;
use crate::state::occurrences::Occurrences;
use crate::thresholds::PATIENCE;
use crate::util::name::Endpoint;
use crate::util::pdu::PduId;

/// Rules for the responses.
pub(crate) static ANSWERED: Rules = Rules::of_each(&[FETCH.id, SNAPSHOT.id, VOTE.id, BEGIN.id, END.id])
    .only_if(is_of_quorum)
    .checks(CHECKS);

const CHECKS: &[Check] = &[
    leader_id::LEADER_ID,
    lost_log::LOST_LOG,
    Check::new(
        Rule::new(
            "wrong_listener",
            Error,
            Response,
            "Node is connected to a broker, not a controller",
        ),
        wrong_listener,
    ),
    Check::new(
        Rule::new(
            "quorum_voter_set",
            Error,
            Response,
            "Node is not a voter for this controller",
        ),
        voter_set,
    ),
    Check::new(
        Rule::new(
            "quorum_voter_key",
            Warn,
            Response,
            "Request was meant for another voter",
        ),
        voter_key,
    ),
    Check::new(
        Rule::new(
            "quorum_out_of_range",
            Warn,
            Response,
            "Requested offset or position does not exist",
        )
        .symptom(),
        out_of_range,
    ),
    Check::new(
        Rule::new(
            "authorizer_not_ready",
            Error,
            Response,
            "Controller cannot authorize requests yet",
        )
        .until(until::LED),
        authorizer_not_ready,
    ),
    Check::new(
        Rule::new(
            "quorum_unknown_epoch",
            Note,
            Response,
            "Node is in a newer epoch than the controller it asks",
        ),
        unknown_epoch,
    ),
    Check::new(
        Rule::new("snapshot_not_found", Note, Response, "Snapshot no longer exists"),
        snapshot_gone,
    ),
    Check::new(
        Rule::new("quorum_shutting_down", Note, Response, "Controller is shutting down"),
        shutting_down,
    ),
    Check::new(
        Rule::new("quorum_fenced_epoch", Chat, Response, "Request has an old epoch"),
        fenced_epoch,
    ),
    Check::new(
        Rule::new(
            "never_registers",
            Note,
            Sequence,
            "Node fetches the metadata log but does not register",
        )
        .tier(Tier::Cause)
        .until(Until::Shown(has_registered))
        .symptom(),
        never_registers,
    ),
];

const OFFSET_OUT_OF_RANGE: i64 = error_codes::code("OFFSET_OUT_OF_RANGE");
const UNKNOWN_TOPIC_OR_PARTITION: i64 = error_codes::code("UNKNOWN_TOPIC_OR_PARTITION");
const BROKER_NOT_AVAILABLE: i64 = error_codes::code("BROKER_NOT_AVAILABLE");
const FENCED_LEADER_EPOCH: i64 = error_codes::code("FENCED_LEADER_EPOCH");
const UNKNOWN_LEADER_EPOCH: i64 = error_codes::code("UNKNOWN_LEADER_EPOCH");
const INCONSISTENT_VOTER_SET: i64 = error_codes::code("INCONSISTENT_VOTER_SET");
const SNAPSHOT_NOT_FOUND: i64 = error_codes::code("SNAPSHOT_NOT_FOUND");
const POSITION_OUT_OF_RANGE: i64 = error_codes::code("POSITION_OUT_OF_RANGE");
const UNKNOWN_TOPIC_ID: i64 = error_codes::code("UNKNOWN_TOPIC_ID");
const INVALID_VOTER_KEY: i64 = error_codes::code("INVALID_VOTER_KEY");

/// A response from the quorum.
#[derive(Clone, Copy, Debug)]
struct FetchOutcome {
    code: i64,
    range: ByteRange,
    /// The leader and its epoch.
    leader: Option<i64>,
    epoch: Option<i64>,
    /// The request, if it was captured.
    question: PendingQuorumRequest,
}

/// Reads a response from the quorum. Returns `None` for a Fetch response about other topics.
fn answer(facts: &Facts) -> Option<FetchOutcome> {
    let (quorum_message, _) = facts.quorum_message?;
    let question = facts.request_info.quorum_request().copied().unwrap_or_default();
    Some(FetchOutcome {
        code: quorum_message.error,
        range: quorum_message.range,
        leader: quorum_message.leader.and_then(|claim| claim.node).map(i64::from),
        epoch: quorum_message.leader.map(|claim| claim.epoch.into()),
        question,
    })
}

/// The response, if it has one of these errors.
fn refused(context: &RuleContext, codes: &[i64]) -> Option<FetchOutcome> {
    answer(context).filter(|answer| codes.contains(&answer.code))
}

/// Distinguishes causes by server and node.
fn server_and_node(context: &RuleContext, answer: &FetchOutcome) -> (Endpoint, Option<i32>) {
    (context.server, answer.question.node)
}

fn wrong_listener(context: &RuleContext, report: &mut Reporter) {
    let Some(answer) = refused(context, &[UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION]) else {
        return;
    };
    let range = answer.range;
    let server = context.server;
    let proof = brokers_listener(context);
    let key = (server_and_node(context, &answer), proof.is_some());
    let remedy = "Check controller.quorum.voters or controller.quorum.bootstrap.servers";
    match (answer.question.node, proof) {
        (Some(node), Some(seen)) => {
            let cause = say!(
                "Node {node} is connected to a broker ({server}), not a controller",
                node,
                server
            );
            report.find_once(key, range, Some(seen), cause, remedy);
        }
        (Some(node), None) => {
            let cause = say!(
                "Node {node} is likely connected to a broker ({server}), not a controller",
                node,
                server
            )
            .likely();
            report.find_once(key, range, None, cause, remedy);
        }
        (None, _) => {
            let cause = say!(
                "The client is likely connected to a broker ({server}), not a controller",
                server
            )
            .likely();
            report.find_once(key, range, None, cause, remedy);
        }
    }
}

/// The ApiVersions response that proves that the client is connected to a broker. Only brokers support Produce.
fn brokers_listener(context: &RuleContext) -> Option<PduId> {
    let offer = context.session.api_versions.as_ref()?;
    if offer.supports(PRODUCE_REQUEST.key) {
        Some(offer.response)
    } else {
        None
    }
}

fn voter_set(context: &RuleContext, report: &mut Reporter) {
    let Some(answer) = refused(context, &[INCONSISTENT_VOTER_SET]) else {
        return;
    };
    let key = server_and_node(context, &answer);
    let range = answer.range;
    let server = context.server;
    let remedy = "controller.quorum.voters must be the same on all nodes";
    match answer.question.node {
        Some(node) => {
            report.find_once(
                key,
                range,
                None,
                say!("Controller {server} does not know voter {node}", server, node),
                remedy,
            );
        }
        None => {
            let cause = say!("Controller {server} does not know the sender as a voter", server);
            report.find_once(key, range, None, cause, remedy);
        }
    }
}

const NO_DIRECTORY: [u8; 16] = [0; 16];

fn voter_key(context: &RuleContext, report: &mut Reporter) {
    let Some(answer) = refused(context, &[INVALID_VOTER_KEY]) else {
        return;
    };
    report.meant_for(answer.question.voter.map(|(voter, _)| voter));
    let key = server_and_node(context, &answer);
    let range = answer.range;
    let server = context.server;
    if let Some([one, other]) = context
        .state
        .servers
        .get(context.server)
        .voters
        .filter(|[lowest, highest]| lowest != highest)
    {
        let cause = say!(
            "{server} is the address of several controllers: {one} and {other}",
            server,
            one,
            other
        );
        let remedy = "Is it a load balancer or a service? Give each its own address in controller.quorum.voters";
        return report.find_once(key, range, None, cause, remedy);
    }
    let describe = "Run kafka-metadata-quorum.sh describe --replication";
    match answer.question.voter {
        // Without a directory id, only the node id can be wrong.
        Some((voter, Some(NO_DIRECTORY) | None)) => {
            let cause = say!("Controller {server} is not voter {voter}", server, voter);
            report.find_once(
                key,
                range,
                None,
                cause,
                "Compare node.id and controller.quorum.voters of all controllers",
            );
        }
        Some((voter, Some(directory))) => {
            let directory = Argument::Uuid(directory);
            let cause = say!(
                "This node is not voter {voter} with directory id {directory}",
                voter,
                directory
            );
            report.find_once(
                key,
                range,
                None,
                cause,
                say!("Was its storage reformatted? {describe}", describe),
            );
        }
        _ => report.find_once(key, range, None, "The request was meant for another voter", describe),
    }
}

fn out_of_range(context: &RuleContext, report: &mut Reporter) {
    let Some(answer) = refused(context, &[OFFSET_OUT_OF_RANGE, POSITION_OUT_OF_RANGE]) else {
        return;
    };
    let who = answer
        .question
        .node
        .map_or(say!("The node"), |node| say!("Node {node}", node));
    let cause = say!(
        "{who} requests an offset or position that the leader does not have, and starts over",
        who
    );
    let remedy = "If this repeats, compare the logs of both";
    report.find_once(server_and_node(context, &answer), answer.range, None, cause, remedy);
}

/// Whether a controller fails on a request before there has been any leader.
fn is_before_leader(context: &RuleContext, answer: &FetchOutcome) -> bool {
    let quorum = context
        .quorum_message
        .and_then(|(_, cluster)| context.state.quorums.get(cluster));
    answer.code == UNKNOWN_SERVER_ERROR && quorum.is_none_or(|quorum| quorum.leader().is_none())
}

/// The authorizer reads its rules in the metadata log, which it cannot read before there is a leader. Until then, it only knows the
/// super users (Kafka's `AuthorizerNotReadyException`).
fn authorizer_not_ready(context: &RuleContext, report: &mut Reporter) {
    let answer = answer(context).filter(|answer| is_before_leader(context, answer));
    if let Some(answer) = answer {
        let cause = say!(
            "Controller {server} likely cannot authorize requests before there is a leader",
            server = context.server
        )
        .likely();
        let remedy =
            "Add the controllers to super.users on all of them: without SASL or mutual TLS, that is User:ANONYMOUS";
        of_quorum(context, report).find_once(context.server, answer.range, None, cause, remedy);
    }
}

fn unknown_epoch(context: &RuleContext, report: &mut Reporter) {
    if report.codes_with_finding().contains(&UNKNOWN_LEADER_EPOCH) {
        return;
    }
    if let Some(answer) = refused(context, &[UNKNOWN_LEADER_EPOCH]) {
        let cause = say!(
            "{server} is still in an older epoch than the node that asks",
            server = context.server
        );
        report.find_once(
            server_and_node(context, &answer),
            answer.range,
            None,
            cause,
            "That is normal for a moment",
        );
    }
}

fn snapshot_gone(context: &RuleContext, report: &mut Reporter) {
    let Some(answer) = refused(context, &[SNAPSHOT_NOT_FOUND]) else {
        return;
    };
    let whose = answer.question.node.map(|node| say!(" that node {node} fetches", node));
    let cause = say!("The snapshot{whose} no longer exists", whose);
    report.find_once(
        server_and_node(context, &answer),
        answer.range,
        None,
        cause,
        "The node will fetch a newer one",
    );
}

fn shutting_down(context: &RuleContext, report: &mut Reporter) {
    if let Some(answer) = refused(context, &[BROKER_NOT_AVAILABLE]) {
        let cause = say!("Controller {server} is likely shutting down", server = context.server).likely();
        report.find_once(
            context.server,
            answer.range,
            None,
            cause,
            "The node will look for the new leader",
        );
    }
}

fn fenced_epoch(context: &RuleContext, report: &mut Reporter) {
    let Some(answer) = refused(context, &[FENCED_LEADER_EPOCH]) else {
        return;
    };
    let then = match (answer.question.epoch.and(answer.epoch), answer.leader) {
        (Some(_), Some(leader)) => say!(": node {leader} is the new leader", leader),
        (Some(_), None) => say!(", and the next one has no leader yet"),
        (None, _) => say!(""),
    };
    let cause = say!("The request has a stale epoch{then}", then);
    report.find_once(
        (
            context.server,
            answer.question.epoch.and(answer.epoch).map(|_| answer.leader),
        ),
        answer.range,
        None,
        cause,
        "",
    );
}

fn never_registers(context: &RuleContext, report: &mut Reporter) {
    let node = context.request_info.quorum_request().and_then(|question| question.node);
    let Some((node, reader)) = node.and_then(|node| Some((node, context.state.unidentified_log_reader(node)?))) else {
        return;
    };
    if context.now - reader.began >= PATIENCE {
        let cause = say!("Node {node} fetches the metadata log but does not register", node);
        let remedy = "If it is a broker: does its controller.quorum.voters name the leader? See its log for what it is waiting for";
        report.find_once(node, ByteRange::WHOLE_PDU, Some(reader.first), cause, remedy);
    }
}

fn has_registered(subject: &Subject, _: &Occurrences, state: &State) -> bool {
    subject
        .who
        .id()
        .is_none_or(|node| state.unidentified_log_reader(node).is_none())
}
