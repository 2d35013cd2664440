//! A quorum works if it has a leader, and the nodes get the metadata log from it.

use super::{MarksAtEnd, control, pdu_ref};
use crate::diagnosis::component::{Component, ReaderId};
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::facts::errors::TopicPartition;
use crate::facts::message::Facts;
use crate::facts::quorum::QuorumContent;
use crate::findings::check::RuleContext;
use crate::rules::quorum::election::rejected_candidate;
use crate::rules::quorum::leader_id::node_named_as_leader;
use crate::schema::messages::FETCH_RESPONSE;
use crate::state::State;
use crate::state::raft::lost_leader;
use crate::thresholds::{BRIEF, PATIENCE, REGISTRATION};
use crate::util::name::NameKind;

/// Processes a message of a quorum.
pub(super) fn on_message(facts: &RuleContext, marks: &mut Marks, state: &State) {
    let Some((message, cluster)) = facts.quorum_message else {
        return;
    };
    let quorum = Component::Quorum(cluster);
    let at = facts.pdu_ref();
    let clock = &state.clock;
    if let Some(failure) = no_leader(facts, state) {
        marks.failure(quorum, failure, clock);
    }
    if let Some(rejected) = rejected_candidate(facts) {
        let since = pdu_ref(rejected.since, state).unwrap_or(at);
        let failure = Failure::new(Symptom::VotesRejected, at).since(since);
        marks.failure(
            Component::Node(rejected.candidate),
            failure.lasting(Persistence::Final),
            clock,
        );
    }

    let node = facts.request_info.quorum_request().and_then(|request| request.node);
    if let (Some(node), true) = (node, facts.kind.id == FETCH_RESPONSE.id) {
        on_fetch_response(facts, node, message.error, quorum, marks);
    }
}

/// Processes the response with this `error` code to a node that fetches the metadata log of `quorum`.
fn on_fetch_response(facts: &RuleContext, node: i32, error: i64, quorum: Component, marks: &mut Marks) {
    let state = facts.state;
    let at = facts.pdu_ref();
    let clock = &state.clock;
    let log = TopicPartition {
        topic: state.names.intern(NameKind::Topic, b"__cluster_metadata"),
        partition: Some(0),
    };
    let reader = Component::Reader(ReaderId::Replica(node), log);
    let named_as_leader = Symptom::NamedAsLeader {
        host: facts.client.host,
    };
    if error != 0 {
        if node_named_as_leader(facts).is_some() {
            let failure = Failure::new(named_as_leader, at).lasting(Persistence::Final);
            marks.failure(Component::Node(node), failure, clock);
        }
        if control::is_passing(error) {
            let failure = Failure::new(Symptom::LogFetchFails { code: error }, at);
            marks.failure(reader, failure.normal_for(PATIENCE), clock);
        }
        return;
    }
    for component in [quorum, reader] {
        marks.success(component);
        marks.recovery(component, at, clock, |_| true);
    }

    marks.recovery(Component::Node(node), at, clock, |symptom| {
        symptom == Symptom::VotesRejected || symptom == named_as_leader
    });

    // Until a node registers, nothing says whether it is a broker or a controller.
    if let Some(unregistered) = state.unidentified_log_reader(node) {
        if facts.now - unregistered.began >= REGISTRATION {
            let symptom = Symptom::NeverRegisters {
                waited: facts.now - unregistered.began,
            };
            marks.failure(
                Component::Node(node),
                Failure::new(symptom, at).lasting(Persistence::Final),
                clock,
            );
        }
    } else {
        marks.recovery(Component::Node(node), at, clock, |symptom| {
            matches!(symptom, Symptom::NeverRegisters { .. })
        });
    }
}

/// The mark for a message that shows that its quorum has no leader.
fn no_leader(facts: &Facts, state: &State) -> Option<Failure> {
    let (message, cluster) = facts.quorum_message?;
    let known = state.quorums.get(cluster)?;
    let at = facts.pdu_ref();
    let since = pdu_ref(known.leaderless()?.since, state).unwrap_or(at);
    let failure = Failure::new(Symptom::NoQuorumLeader, at).since(since);
    if lost_leader(facts, message, cluster, state).is_some() {
        return Some(failure.lasting(Persistence::Final));
    }
    // The first controller of a new cluster has to wait for the others.
    let grace = if known.leader().is_none() { PATIENCE } else { BRIEF };
    matches!(message.content, QuorumContent::VoteRequest(_)).then(|| failure.normal_for(grace))
}

/// Ends the episodes of the quorums that have a leader again, although no node has fetched from it yet.
pub(super) fn at_end(end: &mut MarksAtEnd) {
    let state = end.state;
    let quorums = end.symptoms.keys().filter_map(|component| match component {
        Component::Quorum(cluster) => Some(*cluster),
        _ => None,
    });
    for cluster in quorums.collect::<Vec<_>>() {
        let quorum = state.quorum_of(cluster).and_then(|cluster| state.quorums.get(cluster));
        if quorum.is_some_and(|quorum| quorum.leaderless().is_none()) {
            end.end_episodes(Component::Quorum(cluster), |_| true);
        }
    }
}
