//! Checks for rejected changes of the voters.
//!
//! The reasons come from Kafka's `AddVoterHandler`, `RemoveVoterHandler` and `UpdateVoterHandler`.

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::schema::error_codes;
use kraft_protocol::schema::messages::{
    ADD_RAFT_VOTER_RESPONSE as ADDED, REMOVE_RAFT_VOTER_RESPONSE as REMOVED, UPDATE_RAFT_VOTER_RESPONSE as UPDATED,
};
use kraft_state::facts::PendingQuorumRequest;
use kraft_state::thresholds::{SAME_EVENT, STALE};
use kraft_state::{Senders, State};

use super::context::quorum_state_of;
use crate::checks::context::Context;
use crate::checks::controller::CONTROLLER_ERROR;
use crate::{Argument, Circumstance, Detail, Episode, Finalizer, Finding, node_id, rules, say};

rules! {
    /// Fires when a request to change the voters, normally AddRaftVoter, is rejected with DUPLICATE_VOTER. It is
    /// harmless if the request only repeats an addition that has already succeeded.
    cause VOTER_EXISTS = "duplicate_voter", Error, Response, "Voter is already in the voter set";
    /// Fires when a request to change the voters, normally RemoveRaftVoter or UpdateRaftVoter, is rejected with
    /// VOTER_NOT_FOUND. It is harmless if the request only repeats a removal that has already succeeded.
    cause VOTER_UNKNOWN = "voter_not_found", Error, Response, "Voter is not in the voter set";
}

const DUPLICATE_VOTER: i64 = error_codes::code("DUPLICATE_VOTER");
const VOTER_NOT_FOUND: i64 = error_codes::code("VOTER_NOT_FOUND");

/// The reason why a change of the voters is rejected.
pub(super) fn cause(context: &Context) -> Option<Finding> {
    if ![ADDED.id, REMOVED.id, UPDATED.id].contains(&context.facts.kind.id) {
        return None;
    }
    let (code, place) = context.facts.error?;
    let asked = context.facts.request_info.quorum_request().copied().unwrap_or_default();
    let voter = asked.voter.map(|(voter, _)| voter);
    let finding = match code {
        DUPLICATE_VOTER => duplicate_voter(voter, place),
        VOTER_NOT_FOUND => voter_not_found(asked, place),
        _ => return None,
    };
    Some(finding.once_per((context.facts.server, context.facts.kind.key, voter.or(asked.node))))
}

/// Whether an episode is about a node that tries to update its entry in the voter set, and has none.
fn is_missing_voter(episode: &Episode) -> bool {
    episode.failure.detail == Detail::Api(UPDATED.key) && episode.failure.attributes.error == Some(VOTER_NOT_FOUND)
}

/// Whether the requests of an episode were meant for a voter that has been removed since, so that nobody repeats them.
fn is_for_removed_voter(episode: &Episode, state: &State) -> bool {
    let (Detail::Voter(_, id), Some((cluster, _))) = (episode.failure.detail, quorum_state_of(episode, state)) else {
        return false;
    };
    let removed_at = state
        .cluster
        .quorums
        .node(cluster, id)
        .and_then(|voter| voter.left_voters_at);
    // A last request may have been under way.
    removed_at.is_some_and(|time| episode.failure.last.at.time - time < SAME_EVENT)
}

/// Ends the errors that a change of the voter set has cured: a voter was removed, or a missing one has been added.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    out.resolve(&[&CONTROLLER_ERROR], is_for_removed_voter);
    out.resolve(&[&CONTROLLER_ERROR], |episode, state| {
        if !is_missing_voter(episode) {
            return false;
        }
        let (Some(node), Some((_, quorum))) = (episode.component.node_id(), quorum_state_of(episode, state)) else {
            return false;
        };
        let is_newly_elected = quorum
            .leader()
            .is_some_and(|leader| leader.began > episode.failure.last.at.time);
        let (voters, listed_in) = quorum.voters();
        (is_newly_elected && quorum.is_controller(node))
            || (voters.contains(&node) && listed_in > episode.failure.last.pdu)
    });

    // A node that has stopped trying may have been added in a gap of the capture.
    out.qualify(&[&CONTROLLER_ERROR], Circumstance::CaptureGap, |episode, _| {
        let last = episode.failure.last.at;
        let has_gap = |cluster| state.gap_after(Senders::Nodes(cluster), last).is_some();
        let may_be_over = state.now - last.time > STALE && episode.cluster(state).is_some_and(has_gap);
        episode.is_open() && is_missing_voter(episode) && may_be_over
    });
}

fn duplicate_voter(voter: Option<i32>, place: ByteRange) -> Finding {
    let who = voter.map_or(say!("The voter"), |voter| say!("Voter {voter}", voter = node_id(voter)));
    let cause = say!("{who} is already in the voter set", who);
    let remedy = "Compare its directory id with kafka-metadata-quorum.sh describe --replication. If they differ \
        because its volume is lost, first run remove-controller with the old id. A majority of the remaining voters \
        must keep running";
    VOTER_EXISTS.at(place, cause, remedy)
}

fn voter_not_found(asked: PendingQuorumRequest, place: ByteRange) -> Finding {
    let cause = match asked.voter {
        Some((voter, Some(directory))) => say!(
            "Voter {voter} with directory id {directory} is not in the voter set",
            voter = node_id(voter),
            directory = Argument::Uuid(directory)
        ),
        _ => "The voter is not in the voter set".into(),
    };
    VOTER_UNKNOWN.at(place, cause, "Run kafka-metadata-quorum.sh describe --replication")
}
