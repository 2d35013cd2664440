//! Records the requests to the quorum: fetches of the metadata log, votes, and changes of the voters. Their responses are short
//! and can only be understood together with the request.

use super::State;
use super::broker::Suspicions;
use super::quorum::PendingQuorumRequest;
use crate::facts::quorum::{QuorumContent, QuorumMessage};
use crate::findings::case::{Facts, Rules};
use crate::schema;
use crate::schema::messages::{
    ADD_RAFT_VOTER_REQUEST, BEGIN_QUORUM_EPOCH_REQUEST, BROKER_HEARTBEAT_REQUEST, BROKER_REGISTRATION_REQUEST,
    CONTROLLER_REGISTRATION_REQUEST, END_QUORUM_EPOCH_REQUEST, FETCH_REQUEST, FETCH_SNAPSHOT_REQUEST,
    REMOVE_RAFT_VOTER_REQUEST, UPDATE_RAFT_VOTER_REQUEST, VOTE_REQUEST,
};

/// Records a request.
pub static ASKED: Rules = Rules::of_each(&[
    FETCH_REQUEST.id,
    FETCH_SNAPSHOT_REQUEST.id,
    VOTE_REQUEST.id,
    BEGIN_QUORUM_EPOCH_REQUEST.id,
    END_QUORUM_EPOCH_REQUEST.id,
    ADD_RAFT_VOTER_REQUEST.id,
    REMOVE_RAFT_VOTER_REQUEST.id,
    UPDATE_RAFT_VOTER_REQUEST.id,
    CONTROLLER_REGISTRATION_REQUEST.id,
])
.learn(ask);

/// Records that a node sends registrations or heartbeats.
pub static BROKER_ASKED: Rules =
    Rules::of_each(&[BROKER_REGISTRATION_REQUEST.id, BROKER_HEARTBEAT_REQUEST.id]).learn(show);

fn ask(facts: &Facts, state: &mut State, _: &Suspicions) {
    let Some((quorum_message, _)) = facts.quorum_message else { return };
    let question = question(quorum_message, state);
    // Only controllers send these requests, and only to each other.
    if matches!(
        quorum_message.what,
        QuorumContent::Asks(_) | QuorumContent::Begins { .. } | QuorumContent::Ends | QuorumContent::Registers { .. }
    ) {
        let voter = question.voter.map(|(id, _)| id);
        voter.into_iter().for_each(|voter| state.peers.record_voter(facts.server, voter));
        question.node.into_iter().chain(voter).for_each(|node| state.shows(node));
    }
    state.ask(facts.id, question);
}

fn question(quorum_message: &QuorumMessage, state: &State) -> PendingQuorumRequest {
    PendingQuorumRequest {
        node: quorum_message.what.sender(quorum_message.claim).filter(|id| *id >= 0),
        cluster: quorum_message.cluster.map(|id| state.text(id)),
        epoch: quorum_message.details.epoch,
        voter: quorum_message.what.voter().filter(|id| *id >= 0).map(|id| (id, quorum_message.details.directory)),
    }
}

fn show(facts: &Facts, state: &mut State, _: &Suspicions) {
    let id = schema::broker_id(facts.kind).and_then(|ord| facts.message.int(ord));
    let Some(id) = id.and_then(|id| i32::try_from(id).ok()) else { return };
    if id >= 0 {
        state.shows(id);
    }
    state.recognize(id, facts.connection, facts.id);
}
