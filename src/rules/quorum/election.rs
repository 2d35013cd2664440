//! Rules about elections: votes, refused votes, new leaders, and quorums without a leader.

use super::endpoints::unreachable_controller;
use crate::bytes::rule::Group::{Request, Response, Sequence};
use crate::bytes::rule::Severity::{Chat, Error, Note, Warn};
use crate::bytes::rule::{Rule, Until};
use crate::bytes::tape::Place;
use crate::facts::quorum::{self, LeaderOfEpoch, QuorumContent};
use crate::findings::case::{Case, Check, Report, Rules};
use crate::findings::wording::{List, Words, words};
use crate::schema::messages::{END_QUORUM_EPOCH_REQUEST, VOTE_RESPONSE};
use crate::state::quorum::{Leader, LeaderNews, Leaderless, Node, PendingChange, Quorum, Vote};
use crate::state::replication::{QuorumCase, follows_another, given_up, leader, lost};

/// Rules for Vote responses.
pub static VOTED: Rules = Rules::of(&VOTE_RESPONSE).checks(VOTE_CHECKS);

/// Rules for a leader that resigns.
pub static ENDED: Rules = Rules::of(&END_QUORUM_EPOCH_REQUEST).checks(END_CHECKS);

/// Rules for all messages that name a leader.
pub static LED: Rules = Rules::of_each(quorum::MESSAGES).checks(LEADER_CHECKS);

const VOTE_CHECKS: &[Check] = &[
    Check::new(Rule::new("vote_granted", Chat, Response, "Vote was granted"), vote_granted),
    Check::new(Rule::new("vote_refused", Note, Response, "Vote was refused"), vote_refused),
    Check::new(
        Rule::new("candidate_cut_off", Warn, Sequence, "Candidate is cut off from the leader").until(Until::Reads),
        candidate_cut_off,
    ),
];

const END_CHECKS: &[Check] = &[
    Check::new(Rule::new("leader_resigned", Note, Request, "Leader resigns"), leader_resigned),
    Check::new(Rule::new("late_resignation", Chat, Request, "Leader resigns from an old epoch"), late_resignation),
];

const LEADER_CHECKS: &[Check] = &[
    Check::new(Rule::new("leader_changed", Note, Sequence, "Quorum has a new leader"), leader_changed),
    Check::new(
        Rule::new("leader_changes_often", Warn, Sequence, "Quorum leader changes often").until(Until::Led),
        leader_changes_often,
    ),
    Check::new(Rule::new("metadata_lost", Error, Sequence, "New leader has a shorter metadata log"), metadata_lost),
    Check::new(Rule::new("leader_gave_up", Note, Response, "Leader has resigned"), leader_gave_up),
    Check::new(Rule::new("two_leaders", Warn, Sequence, "Two leaders in the same epoch"), two_leaders),
    Check::new(Rule::new("no_leader", Warn, Sequence, "Quorum has no leader").until(Until::Led), no_leader),
];

/// This many changes of leader within `MANY_NS` are too many.
const MANY_CHANGES: usize = 5;
const OFTEN_NS: i64 = 60_000_000_000;

/// The vote that a response is about, and whether it was granted.
fn answered_vote(quorum_case: &QuorumCase, case: &Case) -> Option<(Vote, bool)> {
    match (quorum_case.quorum_message.what, quorum_case.asked(case)?) {
        (QuorumContent::Votes { granted }, PendingChange::Vote(vote)) if quorum_case.quorum_message.error == 0 => {
            Some((vote, granted))
        }
        _ => None,
    }
}

fn vote_granted(case: &Case, report: &mut Report) {
    let Some(quorum_case) = QuorumCase::of(case) else { return };
    let Some((vote, true)) = answered_vote(&quorum_case, case) else { return };
    let before = quorum_case.node(case, vote.candidate).map_or(0, |node| node.votes(vote.epoch, vote.pre_vote));
    let voters = quorum_case.quorum.map_or(0, |quorum| quorum.voters().0.len());
    // Add this vote and the candidate's own one.
    let votes = before + 2;
    let of_all = if voters > 0 { format!(" of {voters}") } else { String::new() };
    let (candidate, kind) = (vote.candidate, if vote.pre_vote { "pre-votes" } else { "votes" });
    let cause = format!("Candidate {candidate} has {votes}{of_all} {kind}, including its own");
    report.find(Place::WHOLE, None, cause, "");
}

/// Reported once if a candidate repeatedly asks the same voter.
fn vote_refused(case: &Case, report: &mut Report) {
    let Some(quorum_case) = QuorumCase::of(case) else { return };
    let Some((vote, false)) = answered_vote(&quorum_case, case) else { return };
    if quorum_case.node(case, vote.candidate).is_some_and(|candidate| candidate.was_refused(&vote)) {
        return;
    }
    let voter = vote.voter.and_then(|voter| quorum_case.node(case, voter));
    let candidate = vote.candidate;
    let mut find = |evidence, why: Words| {
        report.find(Place::WHOLE, evidence, words!("Candidate {candidate} was refused: {why}", candidate, why), "");
    };
    if let Some(claim) = quorum_case.quorum_message.claim {
        if claim.epoch > vote.epoch {
            return find(None, words!("this voter is already in a later epoch"));
        }
        if let Some(node) = claim.node {
            let known = quorum_case.quorum.and_then(|quorum| quorum.leader_of(claim.epoch));
            let seen = known.filter(|known| known.node == node).map_or(case.id, |known| known.seen);
            return find(Some(seen), words!("this voter follows node {node}, the leader", node));
        }
    }
    if let Some((_, request)) = voter.and_then(|voter| voter.candidacy).filter(|(of, _)| *of == vote.epoch) {
        return find(Some(request), words!("this voter is itself a candidate"));
    }
    if let Some(voter) = voter.filter(|voter| voter.end > Some(vote.end)) {
        return find(Some(voter.seen), words!("its log is shorter than this voter's"));
    }
    if let Some((voters, seen)) =
        quorum_case.quorum.map(Quorum::voters).and_then(|(voters, seen)| Some((voters, seen?)))
    {
        // If this voter is not one of them either, the voters have changed since.
        let is_current = vote.voter.is_none_or(|voter| voters.contains(&voter));
        if is_current && !voters.contains(&vote.candidate) {
            let voters = List::of(voters.iter().copied());
            return find(Some(seen), words!("it is not a voter. The voters are {voters}", voters));
        }
    }
    find(None, words!("this voter likely voted for another candidate, or its log is longer"));
}

/// Reported once, until the node fetches the log again or gets a vote.
fn candidate_cut_off(case: &Case, report: &mut Report) {
    let Some(quorum_case) = QuorumCase::of(case) else { return };
    let Some((vote, false)) = answered_vote(&quorum_case, case) else { return };
    // The network is well if the leader has only the wrong address.
    if unreachable_controller(case).is_some() {
        return;
    }
    let leader = quorum_case
        .quorum_message
        .claim
        .and_then(|claim| claim.node)
        .filter(|_| follows_another(quorum_case.quorum_message, vote));
    let refused_votes = quorum_case.node(case, vote.candidate).and_then(|node| node.refused_votes);
    let now = case.sighting.time_ns;
    if let (Some(leader), Some(refused)) = (leader, refused_votes.filter(|refused| refused.is_long(now))) {
        let candidate = vote.candidate;
        report.find(
            Place::WHOLE,
            Some(refused.since),
            words!(
                "Node {candidate} is likely cut off from leader {leader}: check the network between them",
                candidate,
                leader
            ),
            "The voters refuse its votes, because they follow that leader",
        );
    }
}

/// The node that resigns, and its epoch.
fn ended(quorum_case: &QuorumCase) -> Option<(i32, i32)> {
    match (quorum_case.quorum_message.what, quorum_case.quorum_message.claim) {
        (QuorumContent::Ends, Some(LeaderOfEpoch { node: Some(node), epoch })) => Some((node, epoch)),
        _ => None,
    }
}

/// Reported once, although the leader informs each voter.
fn leader_resigned(case: &Case, report: &mut Report) {
    let Some(quorum_case) = QuorumCase::of(case) else { return };
    let Some((node, epoch)) = ended(&quorum_case) else { return };
    let is_over = quorum_case.quorum.and_then(Quorum::leader).is_some_and(|leader| leader.epoch > epoch);
    if is_over || quorum_case.node(case, node).is_some_and(|known| known.has_ended(epoch)) {
        return;
    }
    let successors = List::of(quorum::successors(&case.message).filter_map(|node| node.try_into().ok()));
    if successors.is_empty() {
        let cause = format!("Node {node} resigns as leader, as in a shutdown, and names no successor");
        return report.find(Place::WHOLE, None, cause, "");
    }
    let cause = format!("Node {node} resigns as leader, as in a shutdown");
    report.find(Place::WHOLE, None, cause, words!("Its preferred successors are {successors}", successors));
}

fn late_resignation(case: &Case, report: &mut Report) {
    let Some(quorum_case) = QuorumCase::of(case) else { return };
    let Some((node, epoch)) = ended(&quorum_case) else { return };
    let later = quorum_case.quorum.and_then(Quorum::leader).filter(|leader| leader.epoch > epoch);
    if let Some(leader) = later.filter(|_| !quorum_case.node(case, node).is_some_and(|known| known.has_ended(epoch))) {
        let cause = format!("Node {node} resigns, but node {} already leads a later epoch", leader.node);
        report.find(Place::WHOLE, Some(leader.seen), cause, words!("Node {node} was likely paused or cut off", node));
    }
}

/// The leader that a message names, and what was known about its quorum.
fn named<'a>(case: &Case<'a>) -> Option<(Leader, &'a Quorum)> {
    let quorum_case = QuorumCase::of(case)?;
    Some((leader(quorum_case.quorum_message.claim?, case)?, quorum_case.quorum?))
}

/// A change of leader: the new one, the previous one, and their quorum.
fn change<'a>(case: &Case<'a>) -> Option<(Leader, Leader, &'a Quorum)> {
    let (new, quorum) = named(case)?;
    let before = quorum.leader().filter(|_| quorum.compare_leader(new) == LeaderNews::Change)?;
    Some((new, before, quorum))
}

fn leader_changed(case: &Case, report: &mut Report) {
    let Some((new, before, _)) = change(case) else { return };
    let (node, last) = (new.node, before.node);
    match node == last {
        true => {
            let cause = format!("Node {node} is leader again, in a new epoch");
            report.find(Place::WHOLE, Some(before.seen), cause, "");
        }
        false => {
            let cause = format!("Node {node} is the new leader, after node {last}");
            report.find(Place::WHOLE, Some(before.seen), cause, "");
        }
    }
}

/// The leader of a quorum has all records that were committed before. Otherwise, these voters are not those that have committed them.
fn metadata_lost(case: &Case, report: &mut Report) {
    let Some((new, quorum)) = named(case).filter(|(new, quorum)| quorum.compare_leader(*new) == LeaderNews::Change)
    else {
        return;
    };
    let leader = QuorumCase::of(case).and_then(|quorum_case| quorum_case.node(case, new.node));
    let has_asked = |node: &&Node| node.candidacy.is_some_and(|(epoch, _)| epoch == new.epoch);
    let Some((node, (last, committed))) =
        leader.filter(has_asked).and_then(|node| Some((node, node.end.zip(quorum.end())?)))
    else {
        return;
    };
    if last.saturating_add(2) < committed {
        let (id, log) = (new.node, if last <= 0 { "an empty" } else { "a shorter" });
        let cause = format!("Node {id} leads with {log} metadata log: the cluster has lost its metadata");
        let remedy = "Were controller.quorum.voters changed, or disks replaced? Stop the controllers, and start the one that has \
                      the old log";
        report.find(Place::WHOLE, Some(node.seen), cause, remedy);
    }
}

/// Reported at every fifth change.
fn leader_changes_often(case: &Case, report: &mut Report) {
    let Some((new, before, quorum)) = change(case) else { return };
    let is_change = |(a, b): &(Leader, Leader)| a.node != b.node;
    if new.node == before.node || (quorum.changes() as usize + 1) % MANY_CHANGES != 0 {
        return;
    }
    let newest_first = std::iter::once(new).chain(quorum.leaders().rev());
    let pairs = newest_first.clone().zip(newest_first.skip(1));
    let Some((first, _)) = pairs.filter(is_change).nth(MANY_CHANGES - 1) else { return };
    if new.since_ns - first.since_ns <= OFTEN_NS {
        let remedy = "Check the controllers for long pauses, and the network between them for packet loss";
        report.find(Place::WHOLE, Some(first.seen), "The leader changes often", remedy);
    }
}

/// Reported once per epoch.
fn leader_gave_up(case: &Case, report: &mut Report) {
    let Some(quorum_case) = QuorumCase::of(case) else { return };
    let Some((node, epoch)) = given_up(case, quorum_case.quorum_message, case.state) else { return };
    let led = quorum_case.quorum.and_then(Quorum::leader).filter(|leader| (leader.node, leader.epoch) == (node, epoch));
    if let Some(led) = led.filter(|_| !quorum_case.node(case, node).is_some_and(|known| known.has_resigned(epoch))) {
        let cause = format!("Node {node} has resigned as leader");
        let why = "It is shutting down, or most voters have stopped fetching from it";
        report.find(Place::WHOLE, Some(led.seen), cause, why);
    }
}

/// Reported once per epoch, and only if the cluster id is known. Otherwise, the leaders may belong to different clusters.
fn two_leaders(case: &Case, report: &mut Report) {
    let Some((new, quorum)) = named(case) else { return };
    let is_named = QuorumCase::of(case).is_some_and(|quorum_case| !case.state.bytes(quorum_case.cluster).is_empty());
    let is_new = quorum.contradicted != Some(new.epoch);
    if let (LeaderNews::Contradiction(known), true) = (quorum.compare_leader(new), is_named && is_new) {
        let (one, other) = (known.node.min(new.node), known.node.max(new.node));
        let cause = format!("Nodes {one} and {other} lead the same epoch");
        let remedy = "Has a controller lost its metadata log, or do two clusters have the same id?";
        report.find(Place::WHOLE, Some(known.seen), cause, remedy);
    }
}

/// Reported once for each period without a leader, and only if the current message shows that it still lasts.
fn no_leader(case: &Case, report: &mut Report) {
    let Some(quorum_case) = QuorumCase::of(case) else { return };
    let Some(lost) = lost(case, quorum_case.quorum_message, quorum_case.cluster, case.state) else { return };
    let Leaderless { since, first_epoch, last_epoch, .. } = lost.since;
    if !lost.silent.is_empty() {
        let silent = List::of(lost.silent.iter().copied());
        let cause = format!(
            "No leader, because voters {silent} are silent: are these controllers running, and can they be reached?"
        );
        return report.find(Place::WHOLE, Some(since), cause, "");
    }
    let is_one_epoch = first_epoch == last_epoch.max(epoch_of(&quorum_case));
    if let Some(failed) = quorum_case.quorum.and_then(|quorum| quorum.fails) {
        let cause = "No leader, because the controllers fail to answer each other";
        return report.find(Place::WHOLE, Some(failed), cause, "See their logs. With an authorizer, check super.users");
    }
    let lacks_votes = quorum_case.quorum.is_some_and(Quorum::lacks_voters) && is_one_epoch;
    if let Some((cause, remedy)) = lacks_votes.then(|| why_nobody_asks_for_votes(case)).flatten() {
        return report.find(Place::WHOLE, Some(since), cause, remedy);
    }
    let cause = if is_one_epoch { "No leader" } else { "No leader, because nobody wins the elections" };
    report.find(Place::WHOLE, Some(since), cause, "Check that most controllers are running and can be reached");
}

/// The cause and the remedy, if the traffic between the controllers was captured. An observer goes on fetching. A voter stops after a few
/// seconds to ask for votes, which nobody sees if it cannot resolve the names of the others.
fn why_nobody_asks_for_votes(case: &Case) -> Option<(&'static str, &'static str)> {
    const SILENT_NS: i64 = 3_000_000_000;
    let asked_ns = |connection| case.conversations.work(connection).map(|work| work.asked_ns);
    let last_ns = case.transport.between_peers().map(asked_ns).max()?;
    Some(match last_ns.is_some_and(|last_ns| case.sighting.time_ns - last_ns >= SILENT_NS) {
        true => (
            "No leader, because no requests for votes are sent: can the voters' host names be resolved?",
            "Check the names in --initial-controllers or controller.quorum.voters, and DNS",
        ),
        false => (
            "No leader, because the cluster has no voters: the controllers wait for each other",
            "Were all formatted with --no-initial-controllers? Format one of them with --standalone",
        ),
    })
}

fn epoch_of(quorum_case: &QuorumCase) -> i32 {
    match quorum_case.quorum_message.what {
        QuorumContent::Asks(vote) => vote.epoch,
        _ => quorum_case.quorum_message.claim.map_or(-1, |claim| claim.epoch),
    }
}
