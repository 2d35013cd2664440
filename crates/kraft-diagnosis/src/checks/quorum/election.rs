//! Elections: votes, rejected candidates, and new leaders.

use kraft_protocol::views::View;
use kraft_state::facts::{ClusterName, Facts, LeaderAndEpoch, QuorumContent, Vote, quorum};
use kraft_state::raft::{follows_another_leader, named_leader, resigned_leader};
use kraft_state::thresholds::STALE;
use kraft_state::{Leader, LeaderUpdate, Quorum, Resignation};

use super::context::{QuorumContext, quorum_of};
use crate::checks::storage::RESTORE_CONTROLLERS;
use crate::{
    Argument, Component, Extent, Failure, FailureSink, JoinStep, LIKELY, Persistence, Recorder, Repeat, Sentence,
    node_id, rules, say,
};

rules! {
    /// Fires when a node's Vote requests are rejected repeatedly, for a sustained period, by voters that name another
    /// node as the leader. In that time, it gets neither a vote nor a successful Fetch response.
    problem CANDIDATE_REJECTED = "candidate_rejected", "Voters keep rejecting a candidate", state, stuck_at(JoinStep::FindingLeader);
    lint VOTE_GRANTED = "vote_granted", Chat, Response, "Vote was granted";
    event VOTE_REJECTED = "vote_rejected", Note, Response, "Vote was rejected";
    event LEADER_RESIGNED = "leader_resigned", Note, Request, "Leader resigns";
    lint LATE_RESIGNATION = "late_resignation", Chat, Request, "Leader resigns from an old epoch";
    lint LEADER_CHANGED = "leader_changed", Note, Sequence, "Quorum has a new leader";
    /// Fires when quorum messages name a leader for a new epoch many times in close succession, whether or not it is
    /// the same node. Repeated restarts of the active controller also trigger it.
    problem ELECTION_LOOP = "election_loop", "Quorum keeps electing leaders";
    /// Fires when a node becomes the quorum leader although its log, according to its last request, ends clearly before
    /// a high watermark seen earlier. Also fires when a Fetch response tells a node to truncate metadata records of the
    /// leader's own epoch.
    problem METADATA_LOST = "metadata_lost", Error, Sequence, "Leader lacks records of the metadata log";
    event LEADER_STEPPED_DOWN = "leader_stepped_down", Note, Response, "Leader has resigned";
    /// Fires when quorum messages name two different nodes as the leader of the same epoch, under the same known
    /// cluster id. They may belong to separate clusters that were formatted with the same id.
    problem TWO_LEADERS = "two_leaders", Warn, Sequence, "Two leaders in the same epoch";
}

/// Checks votes, resignations, and the leader that a message names.
pub(super) fn on_message(context: &QuorumContext, out: &mut Recorder) {
    match (context.raft.content, context.asked()) {
        (QuorumContent::VoteResponse { granted }, Some(QuorumContent::VoteRequest(vote)))
            if context.raft.error == 0 =>
        {
            if granted {
                vote_granted(context, vote, out);
            } else {
                vote_refused(context, vote, out);
                candidate_rejected(context, vote, out);
            }
        }
        (QuorumContent::EndEpoch, _) => leader_resigned(context, out),
        _ => {}
    }
    let named = context.raft.leader.and_then(|claim| named_leader(claim, context.facts));
    let (Some(new), Some(quorum)) = (named, context.quorum) else {
        return;
    };
    let update = quorum.compare_leader(new);
    if update == LeaderUpdate::New {
        if let Some(before) = quorum.leader() {
            leader_changed(context, new, before, out);
        }
        metadata_lost(context, new, quorum, out);
    }
    leader_gave_up(context, quorum, out);
    if let LeaderUpdate::Conflict(known) = update {
        two_leaders(context, new, known, out);
    }
}

fn vote_granted(context: &QuorumContext, vote: Vote, out: &mut Recorder) {
    let before = context
        .node(vote.candidate)
        .map_or(0, |node| node.votes(vote.epoch, vote.pre_vote));
    let voters = context.quorum.map_or(0, |quorum| quorum.voters().0.len());
    // Add this vote and the candidate's own one.
    let votes = before + 2;
    let of_all = (voters > 0).then(|| say!(" of {voters}", voters));
    let candidate = vote.candidate;
    let kind = if vote.pre_vote { "pre-votes" } else { "votes" };
    let cause = say!(
        "Candidate {candidate} has {votes}{of_all} {kind}, including its own",
        candidate = node_id(candidate),
        votes,
        of_all,
        kind
    );
    out.report(VOTE_GRANTED.says(cause, ""));
}

/// Reported once if a candidate repeatedly asks the same voter.
fn vote_refused(context: &QuorumContext, vote: Vote, out: &mut Recorder) {
    if context
        .node(vote.candidate)
        .is_some_and(|candidate| candidate.was_rejected(&vote))
    {
        return;
    }
    let voter = vote.voter.and_then(|voter| context.node(voter));
    let candidate = vote.candidate;
    let mut find = |evidence, why: Sentence| {
        let cause = say!(
            "Candidate {candidate} was rejected: {why}",
            candidate = node_id(candidate),
            why
        );
        out.report(VOTE_REJECTED.says(cause, "").citing(evidence));
    };
    if let Some(claim) = context.raft.leader {
        if claim.epoch > vote.epoch {
            return find(None, say!("this voter is already in a later epoch"));
        }
        if let Some(node) = claim.node {
            let known = context.quorum.and_then(|quorum| quorum.leader_of(claim.epoch));
            let seen = known
                .filter(|known| known.node == node)
                .map_or(context.facts.id, |known| known.pdu);
            return find(
                Some(seen),
                say!("this voter follows node {node}, the leader", node = node_id(node)),
            );
        }
    }
    if let Some((_, request)) = voter
        .and_then(|voter| voter.candidacy)
        .filter(|(of, _)| *of == vote.epoch)
    {
        return find(Some(request), say!("this voter is itself a candidate"));
    }
    if let Some(voter) = voter.filter(|voter| voter.log_end_offset > Some(vote.last_offset)) {
        return find(Some(voter.last_pdu), say!("its log is shorter than this voter's"));
    }
    if let Some((voters, Some(seen))) = context.quorum.map(Quorum::voters) {
        // If this voter is not one of them either, the voters have changed since.
        let is_current = vote.voter.is_none_or(|voter| voters.contains(&voter));
        if is_current && !voters.contains(&vote.candidate) {
            let voters = Argument::nodes(voters.iter().copied());
            return find(Some(seen), say!("it is not a voter. The voters are {voters}", voters));
        }
    }
    find(
        None,
        say!(
            "this voter {LIKELY}voted for another candidate, or its log is longer",
            LIKELY
        )
        .likely(),
    );
}

/// Records a candidate that the voters keep rejecting. The episode lasts until the node fetches the log again.
fn candidate_rejected(context: &QuorumContext, vote: Vote, out: &mut Recorder) {
    let candidate = vote.candidate;
    let Some(rejected) = context.node(candidate).and_then(|node| node.rejected_votes) else {
        return;
    };
    if !rejected.is_long(context.facts.now) || !follows_another_leader(context.raft, vote) {
        return;
    }
    let text = say!(
        "The voters have rejected node {node} as a candidate for {seconds} s, because they follow a leader",
        node = node_id(candidate),
        seconds = Extent::Span
    );
    let remedy = "Check that it can reach that leader, and check the leader's advertised address";

    let at = context.facts.pdu_ref();
    let failure = Failure::new(&CANDIDATE_REJECTED, at)
        .saying(text, remedy)
        .since(context.state.capture.pdus.pdu_ref(rejected.since).unwrap_or(at))
        .lasting(Persistence::Final);
    out.failure(Component::Node(context.common.cluster().node(candidate)), failure);
}

/// Reported once, although the leader informs each voter.
fn leader_resigned(context: &QuorumContext, out: &mut Recorder) {
    let Some(LeaderAndEpoch {
        node: Some(node),
        epoch,
    }) = context.raft.leader
    else {
        return;
    };
    if context.node(node).is_some_and(|known| known.has_ended_epoch(epoch)) {
        return;
    }
    let latest = context.quorum.and_then(Quorum::leader);
    if let Some(leader) = latest.filter(|leader| leader.epoch > epoch) {
        let cause = say!(
            "Node {node} resigns, but node {leader} already leads a later epoch",
            node = node_id(node),
            leader = node_id(leader.node)
        );
        let remedy = say!(
            "Node {node} was {LIKELY}paused or cut off",
            LIKELY,
            node = node_id(node)
        )
        .likely();
        out.report(LATE_RESIGNATION.says(cause, remedy).citing(leader.pdu));
        return;
    }
    let Some(request) = context.facts.message.cast() else {
        return;
    };
    let successors = quorum::preferred_successors(request);
    if successors.is_empty() {
        let cause = say!(
            "Node {node} resigns as leader and names no successor",
            node = node_id(node)
        );
        out.report(LEADER_RESIGNED.says(cause, ""));
        return;
    }
    let cause = say!("Node {node} resigns as leader", node = node_id(node));
    let remedy = say!(
        "Its preferred successors are {successors}",
        successors = Argument::nodes(successors.into_iter())
    );
    out.report(LEADER_RESIGNED.says(cause, remedy));
}

fn leader_changed(context: &QuorumContext, new: Leader, before: Leader, out: &mut Recorder) {
    let node = new.node;
    let last = before.node;
    let cause = if node == last {
        say!("Node {node} is leader again, in a new epoch", node = node_id(node))
    } else {
        say!(
            "Node {node} is the new leader, after node {last}",
            node = node_id(node),
            last = node_id(last)
        )
    };
    out.report(LEADER_CHANGED.says(cause, "").citing(before.pdu));
    out.failure(quorum_of(context.common), election(context.facts, before));
}

/// The failure for one election, which counts toward a loop. The quorum has made progress if the previous leader,
/// `before`, has led for at least `STALE`.
fn election(facts: &Facts, before: Leader) -> Failure {
    let text = say!("The quorum keeps electing leaders, {often}", often = Extent::HowOften);
    let remedy = "Check the controllers for long pauses and slow disks, and the network between them for packet loss";
    let has_lasted = facts.now - before.began >= STALE;
    let progress_at = if has_lasted { Some(facts.now) } else { None };
    Failure::new(&ELECTION_LOOP, facts.pdu_ref())
        .saying(text, remedy)
        .looping(Repeat::new(progress_at))
}

/// Reports a new leader whose log ends before the known high watermark. Raft guarantees that a leader has all committed
/// records, so the voters that elected it cannot have the logs in which these records were committed.
fn metadata_lost(context: &QuorumContext, new: Leader, quorum: &Quorum, out: &mut Recorder) {
    let Some(node) = context.node(new.node) else { return };
    let Some((last, committed)) = node.log_end_offset.zip(quorum.high_watermark()) else {
        return;
    };
    let has_asked = node.candidacy.is_some_and(|(epoch, _)| epoch == new.epoch);
    if has_asked && last.saturating_add(2) < committed {
        let id = new.node;
        let log = if last <= 0 { "an empty" } else { "a shorter" };
        let cause = say!(
            "Node {id} leads with {log} metadata log: the cluster has lost its metadata",
            id = node_id(id),
            log
        );
        let finding = METADATA_LOST
            .says(cause, RESTORE_CONTROLLERS)
            .citing(node.last_pdu)
            .of(quorum_of(context.common));
        out.report(finding);
    }
}

/// Reported once per epoch.
fn leader_gave_up(context: &QuorumContext, quorum: &Quorum, out: &mut Recorder) {
    let Some(Resignation { node, epoch, .. }) = resigned_leader(context.facts, context.raft, context.state) else {
        return;
    };
    let led = quorum
        .leader()
        .filter(|leader| (leader.node, leader.epoch) == (node, epoch));
    let is_repeated = context.node(node).is_some_and(|known| known.has_resigned(epoch));
    if let (Some(led), false) = (led, is_repeated) {
        let cause = say!("Node {node} has resigned as leader", node = node_id(node));
        let why = "It is shutting down, or most voters have stopped fetching from it";
        out.report(LEADER_STEPPED_DOWN.says(cause, why).citing(led.pdu));
    }
}

/// Reported once per epoch, unless the messages have an empty cluster id. Then the leaders may belong to different clusters.
fn two_leaders(context: &QuorumContext, new: Leader, known: Leader, out: &mut Recorder) {
    if context.cluster_name != ClusterName::unknown(&context.state.names) {
        let one = known.node.min(new.node);
        let other = known.node.max(new.node);
        let cause = say!(
            "Nodes {one} and {other} are both leaders in the same epoch",
            one = node_id(one),
            other = node_id(other)
        );
        let remedy = "Compare controller.quorum.voters on all controllers. If several were set up with --standalone, \
            each leads a separate quorum, and their metadata cannot be merged. Keep the one that has your topics \
            running, stop the others, and keep their directories. Further controllers have to join it as new nodes \
            (--no-initial-controllers, then kafka-metadata-quorum.sh add-controller)";
        let finding = TWO_LEADERS
            .says(cause, remedy)
            .citing(known.pdu)
            .of(quorum_of(context.common))
            .once_per(new.epoch);
        out.report(finding);
    }
}
