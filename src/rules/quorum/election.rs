//! Rules about elections: votes, refused votes, new leaders, and quorums without a leader.

use super::context::is_of_quorum;
use super::context::{QuorumContext, of_quorum};
use super::endpoints::unreachable_controller;
use crate::bytes::expert::ExpertGroup::{Request, Response, Sequence};
use crate::bytes::expert::Severity::{Chat, Error, Note, Warn};
use crate::bytes::tape::ByteRange;
use crate::facts::quorum::{self, LeaderAndEpoch, QuorumContent, Vote};
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::{Argument, Sentence, say};
use crate::findings::subject::Subject;
use crate::rules::until;
use crate::schema::messages::{END_QUORUM_EPOCH_REQUEST, VOTE_RESPONSE};
use crate::state::State;
use crate::state::occurrences::Occurrences;
use crate::state::quorum::{Leader, LeaderUpdate, LeaderlessPeriod, NodeState, Quorum, Resignation};
use crate::state::raft::{follows_another_leader, lost_leader, named_leader, resigned_leader};
use crate::thresholds::{EPISODE_GAP, MANY_LEADER_CHANGES, VOTER_SILENCE};
use crate::util::name::Endpoint;
use crate::util::pdu::PduId;

/// Rules for Vote responses.
pub(crate) static VOTED: Rules = Rules::of(&VOTE_RESPONSE).checks(VOTE_CHECKS);

/// Rules for a leader that resigns.
pub(crate) static ENDED: Rules = Rules::of(&END_QUORUM_EPOCH_REQUEST).checks(END_CHECKS);

/// Rules for all messages that name a leader.
pub(crate) static LED: Rules = Rules::of_each(quorum::MESSAGES)
    .only_if(is_of_quorum)
    .checks(LEADER_CHECKS);

const VOTE_CHECKS: &[Check] = &[
    Check::new(
        Rule::new("vote_granted", Chat, Response, "Vote was granted"),
        vote_granted,
    ),
    Check::new(
        Rule::new("vote_rejected", Note, Response, "Vote was rejected"),
        vote_refused,
    ),
    Check::new(
        Rule::new(
            "candidate_isolated",
            Warn,
            Sequence,
            "Candidate is cut off from the leader",
        )
        .until(Until::Shown(has_rejoined)),
        candidate_cut_off,
    ),
];

const END_CHECKS: &[Check] = &[
    Check::new(
        Rule::new("leader_resigned", Note, Request, "Leader resigns"),
        leader_resigned,
    ),
    Check::new(
        Rule::new("late_resignation", Chat, Request, "Leader resigns from an old epoch"),
        late_resignation,
    ),
];

const LEADER_CHECKS: &[Check] = &[
    Check::new(
        Rule::new("leader_changed", Note, Sequence, "Quorum has a new leader"),
        leader_changed,
    ),
    Check::new(
        Rule::new("leader_flapping", Warn, Sequence, "Quorum leader changes often")
            .mark()
            .symptom()
            .until(until::LED),
        leader_changes_often,
    ),
    Check::new(
        Rule::new(
            "metadata_lost",
            Error,
            Sequence,
            "New leader has a shorter metadata log",
        )
        .mark(),
        metadata_lost,
    ),
    Check::new(
        Rule::new("leader_stepped_down", Note, Response, "Leader has resigned"),
        leader_gave_up,
    ),
    Check::new(
        Rule::new("two_leaders", Warn, Sequence, "Two leaders in the same epoch").mark(),
        two_leaders,
    ),
    Check::new(
        Rule::new("no_leader", Warn, Sequence, "Quorum has no leader").until(until::LED),
        no_leader,
    ),
];

/// The vote that a response is about, and whether it was granted.
fn answered_vote(quorum_case: &QuorumContext, context: &RuleContext) -> Option<(Vote, bool)> {
    match (quorum_case.quorum_message.content, quorum_case.asked(context)?) {
        (QuorumContent::VoteResponse { granted }, QuorumContent::VoteRequest(vote))
            if quorum_case.quorum_message.error == 0 =>
        {
            Some((vote, granted))
        }
        _ => None,
    }
}

fn vote_granted(context: &RuleContext, report: &mut Reporter) {
    let Some(quorum_case) = QuorumContext::of(context) else {
        return;
    };
    let Some((vote, true)) = answered_vote(&quorum_case, context) else {
        return;
    };
    let before = quorum_case
        .node(context, vote.candidate)
        .map_or(0, |node| node.votes(vote.epoch, vote.pre_vote));
    let voters = quorum_case.quorum.map_or(0, |quorum| quorum.voters().0.len());
    // Add this vote and the candidate's own one.
    let votes = before + 2;
    let of_all = (voters > 0).then(|| say!(" of {voters}", voters));
    let candidate = vote.candidate;
    let kind = if vote.pre_vote { "pre-votes" } else { "votes" };
    let cause = say!(
        "Candidate {candidate} has {votes}{of_all} {kind}, including its own",
        candidate,
        votes,
        of_all,
        kind
    );
    report.find(ByteRange::WHOLE_PDU, None, cause, "");
}

/// Reported once if a candidate repeatedly asks the same voter.
fn vote_refused(context: &RuleContext, report: &mut Reporter) {
    let Some(quorum_case) = QuorumContext::of(context) else {
        return;
    };
    let Some((vote, false)) = answered_vote(&quorum_case, context) else {
        return;
    };
    if quorum_case
        .node(context, vote.candidate)
        .is_some_and(|candidate| candidate.was_rejected(&vote))
    {
        return;
    }
    let voter = vote.voter.and_then(|voter| quorum_case.node(context, voter));
    let candidate = vote.candidate;
    let mut find = |evidence, why: Sentence| {
        report.find(
            ByteRange::WHOLE_PDU,
            evidence,
            say!("Candidate {candidate} was rejected: {why}", candidate, why),
            "",
        );
    };
    if let Some(claim) = quorum_case.quorum_message.leader {
        if claim.epoch > vote.epoch {
            return find(None, say!("this voter is already in a later epoch"));
        }
        if let Some(node) = claim.node {
            let known = quorum_case.quorum.and_then(|quorum| quorum.leader_of(claim.epoch));
            let seen = known
                .filter(|known| known.node == node)
                .map_or(context.id, |known| known.pdu);
            return find(Some(seen), say!("this voter follows node {node}, the leader", node));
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
    if let Some((voters, seen)) = quorum_case
        .quorum
        .map(Quorum::voters)
        .and_then(|(voters, seen)| Some((voters, seen?)))
    {
        // If this voter is not one of them either, the voters have changed since.
        let is_current = vote.voter.is_none_or(|voter| voters.contains(&voter));
        if is_current && !voters.contains(&vote.candidate) {
            let voters = Argument::nodes(voters.iter().copied());
            return find(Some(seen), say!("it is not a voter. The voters are {voters}", voters));
        }
    }
    find(
        None,
        say!("this voter likely voted for another candidate, or its log is longer").likely(),
    );
}

/// A candidate that the voters have long rejected because they follow a leader.
pub(crate) struct RejectedCandidate {
    /// The `node.id` of the candidate.
    pub(crate) candidate: i32,
    /// The `node.id` of the leader.
    pub(crate) leader: i32,
    /// The first rejected request.
    pub(crate) since: PduId,
}

/// Detects a Vote response that shows such a candidate.
pub(crate) fn rejected_candidate(context: &RuleContext) -> Option<RejectedCandidate> {
    let quorum_case = QuorumContext::of(context)?;
    let (vote, is_granted) = answered_vote(&quorum_case, context)?;
    let rejected = quorum_case.node(context, vote.candidate)?.rejected_votes?;
    if is_granted || !rejected.is_long(context.now) || !follows_another_leader(quorum_case.quorum_message, vote) {
        return None;
    }
    Some(RejectedCandidate {
        candidate: vote.candidate,
        leader: quorum_case.quorum_message.leader?.node?,
        since: rejected.since,
    })
}

/// Reported once, until the node fetches the log again or gets a vote.
fn candidate_cut_off(context: &RuleContext, report: &mut Reporter) {
    let Some(RejectedCandidate {
        candidate,
        leader,
        since,
    }) = rejected_candidate(context)
    else {
        return;
    };
    // The network is fine if the leader only has the wrong address.
    if unreachable_controller(context).is_some() {
        return;
    }
    let cause = say!(
        "Node {candidate} is likely cut off from leader {leader}: check the network between them",
        candidate,
        leader
    );
    let remedy = "The voters reject its vote requests, because they follow that leader";
    report.find_once(since, ByteRange::WHOLE_PDU, Some(since), cause.likely(), remedy);
}

/// The candidate has read the log since, or has got a vote.
fn has_rejoined(subject: &Subject, found: &Occurrences, state: &State) -> bool {
    until::node(subject, state).is_some_and(|node| node.rejected_votes.is_none_or(|now| now.began > found.last.time))
}

/// The node that resigns, and its epoch.
fn ended(quorum_case: &QuorumContext) -> Option<(i32, i32)> {
    match (quorum_case.quorum_message.content, quorum_case.quorum_message.leader) {
        (
            QuorumContent::EndEpoch,
            Some(LeaderAndEpoch {
                node: Some(node),
                epoch,
            }),
        ) => Some((node, epoch)),
        _ => None,
    }
}

/// Reported once, although the leader informs each voter.
fn leader_resigned(context: &RuleContext, report: &mut Reporter) {
    let Some(quorum_case) = QuorumContext::of(context) else {
        return;
    };
    let Some((node, epoch)) = ended(&quorum_case) else {
        return;
    };
    let is_over = quorum_case
        .quorum
        .and_then(Quorum::leader)
        .is_some_and(|leader| leader.epoch > epoch);
    if is_over
        || quorum_case
            .node(context, node)
            .is_some_and(|known| known.has_ended_epoch(epoch))
    {
        return;
    }
    let mut successors = quorum::preferred_successors(&context.message)
        .into_iter()
        .filter_map(|node| node.try_into().ok())
        .peekable();
    if successors.peek().is_none() {
        let cause = say!(
            "Node {node} resigns as leader, as in a shutdown, and names no successor",
            node
        );
        return report.find(ByteRange::WHOLE_PDU, None, cause, "");
    }
    let cause = say!("Node {node} resigns as leader, as in a shutdown", node);
    report.find(
        ByteRange::WHOLE_PDU,
        None,
        cause,
        say!(
            "Its preferred successors are {successors}",
            successors = Argument::nodes(successors)
        ),
    );
}

fn late_resignation(context: &RuleContext, report: &mut Reporter) {
    let Some(quorum_case) = QuorumContext::of(context) else {
        return;
    };
    let Some((node, epoch)) = ended(&quorum_case) else {
        return;
    };
    let later = quorum_case
        .quorum
        .and_then(Quorum::leader)
        .filter(|leader| leader.epoch > epoch);
    let is_repeated = quorum_case
        .node(context, node)
        .is_some_and(|known| known.has_ended_epoch(epoch));
    if let (Some(leader), false) = (later, is_repeated) {
        let cause = say!(
            "Node {node} resigns, but node {leader} already leads a later epoch",
            node,
            leader = leader.node
        );
        report.find(
            ByteRange::WHOLE_PDU,
            Some(leader.pdu),
            cause,
            say!("Node {node} was likely paused or cut off", node).likely(),
        );
    }
}

/// The leader that a message names, and what was known about its quorum.
fn named<'a>(context: &RuleContext<'a>) -> Option<(Leader, &'a Quorum)> {
    let quorum_case = QuorumContext::of(context)?;
    Some((
        named_leader(quorum_case.quorum_message.leader?, context)?,
        quorum_case.quorum?,
    ))
}

/// A change of leader: the new one, the previous one, and their quorum.
fn change<'a>(context: &RuleContext<'a>) -> Option<(Leader, Leader, &'a Quorum)> {
    let (new, quorum) = named(context)?;
    if quorum.compare_leader(new) != LeaderUpdate::New {
        return None;
    }
    Some((new, quorum.leader()?, quorum))
}

fn leader_changed(context: &RuleContext, report: &mut Reporter) {
    let Some((new, before, _)) = change(context) else {
        return;
    };
    let node = new.node;
    let last = before.node;
    if node == last {
        let cause = say!("Node {node} is leader again, in a new epoch", node);
        report.find(ByteRange::WHOLE_PDU, Some(before.pdu), cause, "");
    } else {
        let cause = say!("Node {node} is the new leader, after node {last}", node, last);
        report.find(ByteRange::WHOLE_PDU, Some(before.pdu), cause, "");
    }
}

/// The leader of a quorum has all records that were committed before. Otherwise, these voters are not those that have committed them.
fn metadata_lost(context: &RuleContext, report: &mut Reporter) {
    let Some((new, quorum)) = named(context).filter(|(new, quorum)| quorum.compare_leader(*new) == LeaderUpdate::New)
    else {
        return;
    };
    let leader = QuorumContext::of(context).and_then(|quorum_case| quorum_case.node(context, new.node));
    let has_asked = |node: &&NodeState| node.candidacy.is_some_and(|(epoch, _)| epoch == new.epoch);
    let Some((node, (last, committed))) = leader
        .filter(has_asked)
        .and_then(|node| Some((node, node.log_end_offset.zip(quorum.high_watermark())?)))
    else {
        return;
    };
    if last.saturating_add(2) < committed {
        let id = new.node;
        let log = if last <= 0 { "an empty" } else { "a shorter" };
        let cause = say!(
            "Node {id} leads with {log} metadata log: the cluster has lost its metadata",
            id,
            log
        );
        let remedy = "Were controller.quorum.voters changed, or disks replaced? Stop the controllers, and start the one that has \
                      the old log";
        of_quorum(context, report).find(ByteRange::WHOLE_PDU, Some(node.last_pdu), cause, remedy);
    }
}

/// Reported at every fifth change.
fn leader_changes_often(context: &RuleContext, report: &mut Reporter) {
    let Some((new, before, quorum)) = change(context) else {
        return;
    };
    let is_change = |(a, b): &(Leader, Leader)| a.node != b.node;
    if new.node == before.node || (quorum.leader_changes() as usize + 1) % MANY_LEADER_CHANGES != 0 {
        return;
    }
    let newest_first = std::iter::once(new).chain(quorum.leaders().rev());
    let pairs = newest_first.clone().zip(newest_first.skip(1));
    let Some((first, _)) = pairs.filter(is_change).nth(MANY_LEADER_CHANGES - 1) else {
        return;
    };
    if new.began - first.began <= EPISODE_GAP {
        let remedy = "Check the controllers for long pauses, and the network between them for packet loss";
        of_quorum(context, report).find(
            ByteRange::WHOLE_PDU,
            Some(first.pdu),
            "The leader changes often",
            remedy,
        );
    }
}

/// Reported once per epoch.
fn leader_gave_up(context: &RuleContext, report: &mut Reporter) {
    let Some(quorum_case) = QuorumContext::of(context) else {
        return;
    };
    let Some(Resignation { node, epoch, .. }) = resigned_leader(context, quorum_case.quorum_message, context.state)
    else {
        return;
    };
    let led = quorum_case
        .quorum
        .and_then(Quorum::leader)
        .filter(|leader| (leader.node, leader.epoch) == (node, epoch));
    let is_repeated = quorum_case
        .node(context, node)
        .is_some_and(|known| known.has_resigned(epoch));
    if let (Some(led), false) = (led, is_repeated) {
        let cause = say!("Node {node} has resigned as leader", node);
        let why = "It is shutting down, or most voters have stopped fetching from it";
        report.find(ByteRange::WHOLE_PDU, Some(led.pdu), cause, why);
    }
}

/// Reported once per epoch, and only if the cluster id is known. Otherwise, the leaders may belong to different clusters.
fn two_leaders(context: &RuleContext, report: &mut Reporter) {
    let Some((new, quorum)) = named(context) else { return };
    let is_named = QuorumContext::of(context)
        .is_some_and(|quorum_case| !context.state.names.bytes(quorum_case.cluster).is_empty());

    if let (LeaderUpdate::Conflict(known), true) = (quorum.compare_leader(new), is_named) {
        let one = known.node.min(new.node);
        let other = known.node.max(new.node);
        let cause = say!("Nodes {one} and {other} lead the same epoch", one, other);
        let remedy = "Has a controller lost its metadata log, or do two clusters have the same id?";
        of_quorum(context, report).find_once(new.epoch, ByteRange::WHOLE_PDU, Some(known.pdu), cause, remedy);
    }
}

/// Reported once for each period without a leader, and only if the current message shows that it still lasts.
fn no_leader(context: &RuleContext, report: &mut Reporter) {
    let Some(quorum_case) = QuorumContext::of(context) else {
        return;
    };
    let Some(lost) = lost_leader(context, quorum_case.quorum_message, quorum_case.cluster, context.state) else {
        return;
    };
    let LeaderlessPeriod {
        since,
        first_epoch,
        last_epoch,
        ..
    } = lost.period;
    if !of_quorum(context, report).is_new(since) {
        return;
    }
    let mut say = |evidence, cause: Sentence, remedy: &'static str| {
        report.say(ByteRange::WHOLE_PDU, Some(evidence), cause, remedy);
    };
    if !lost.silent_voters.is_empty() {
        let silent = Argument::nodes(lost.silent_voters.iter().copied());
        let cause = say!(
            "No leader, because voters {silent} are silent: are these controllers running, and can they be reached?",
            silent
        );
        return say(since, cause, "");
    }
    if let Some(failed) = quorum_case.quorum.and_then(|quorum| quorum.first_server_error) {
        let cause = say!("No leader, because the controllers fail to respond to each other");
        return say(failed, cause, "See their logs. With an authorizer, check super.users");
    }
    let is_one_epoch = first_epoch == last_epoch.max(epoch_of(&quorum_case));
    let lacks_votes = quorum_case.quorum.is_some_and(Quorum::lacks_voters) && is_one_epoch;
    if let Some((cause, remedy)) = lacks_votes.then(|| why_nobody_asks_for_votes(context)).flatten() {
        return say(since, Sentence::from(cause).likely(), remedy);
    }
    let cause = if is_one_epoch {
        "No leader"
    } else {
        "No leader, because nobody wins the elections"
    };
    say(
        since,
        Sentence::from(cause).symptom(),
        "Check that most controllers are running and can be reached",
    );
}

/// The cause and the remedy, if the traffic between the controllers was captured. An observer goes on fetching. A voter stops after a few
/// seconds to ask for votes, which nobody sees if it cannot resolve the names of the others.
fn why_nobody_asks_for_votes(context: &RuleContext) -> Option<(&'static str, &'static str)> {
    // Controllers on different machines are clients of each other.
    let is_up = |server: Endpoint| context.state.servers.get(server).is_up;
    let is_of_peers = |client: Endpoint, server: Endpoint| {
        client.host != server.host
            && is_up(server)
            && is_up(Endpoint {
                port: server.port,
                ..client
            })
    };
    let of_peers = context
        .state
        .connections()
        .filter(|it| is_of_peers(it.endpoints[0], it.endpoints[1]) || is_of_peers(it.endpoints[1], it.endpoints[0]));
    let last_at = of_peers
        .map(|connection| connection.activity.map(|work| work.last_request_at))
        .max()?;
    Some(
        if last_at.is_some_and(|last_at| context.now - last_at >= VOTER_SILENCE) {
            (
                "No leader, because no Vote requests are sent: can the voters' host names be resolved?",
                "Check the names in --initial-controllers or controller.quorum.voters, and DNS",
            )
        } else {
            (
                "No leader, because the cluster has no voters: the controllers wait for each other",
                "Were all formatted with --no-initial-controllers? Format one of them with --standalone",
            )
        },
    )
}

fn epoch_of(quorum_case: &QuorumContext) -> i32 {
    match quorum_case.quorum_message.content {
        QuorumContent::VoteRequest(vote) => vote.epoch,
        _ => quorum_case.quorum_message.leader.map_or(-1, |claim| claim.epoch),
    }
}
