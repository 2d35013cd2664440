//! A quorum has no leader.

use std::collections::BTreeSet;

use foldhash::HashMap;
use kraft_protocol::schema::messages::FETCH_REQUEST;
use kraft_protocol::util::{Endpoint, Name};
use kraft_state::facts::QuorumContent;
use kraft_state::raft::lost_leader;
use kraft_state::thresholds::{MAX_NORMAL_WAIT, MIN_SUSTAINED_TIME, VOTER_SILENCE};
use kraft_state::{ClusterKey, LostLeader, Quorum, State, may_be_peer_name};

use super::context::{QuorumContext, quorum_of, quorum_state_of, self_addressed_node};
use crate::checks::context::is_like_node;
use crate::checks::endpoint::step::CANNOT_CONNECT;
use crate::checks::endpoint::unidentified::NAME_UNRESOLVED;
use crate::checks::storage::restore_or_format;
use crate::checks::words::listed;
use crate::{
    Argument, Certainty, Component, ConnectionOutcome, Engine, Episode, Extent, Failure, FailureSink, Finalizer,
    Finding, JoinStep, LIKELY, Persistence, Recorder, Rule, Sentence, Words, rules, say,
};

rules! {
    /// Fires when Vote requests, or responses that name no leader or come from one that has resigned, go on for longer
    /// than a normal election, with no sign of a working leader. This is expected while the first controllers of a
    /// cluster wait for the others to start.
    problem QUORUM_WITHOUT_LEADER = "quorum_without_leader", "Quorum has no leader", state, stuck_at(JoinStep::FindingLeader);
    /// Fires when a Vote request, or a response that names no leader or comes from one that has resigned, shows that
    /// the quorum has lacked a leader for a sustained period. It fires sooner if too many voters are silent for a
    /// majority. This is expected until most controllers have started.
    cause NO_LEADER_ELECTED = "no_leader", Warn, Sequence, "Quorum has no leader";
}

/// Checks whether a message shows that its quorum has no leader.
pub(super) fn on_message(context: &QuorumContext, out: &mut Recorder) {
    let Some(period) = context.quorum.and_then(Quorum::leaderless) else {
        return;
    };
    let lost = lost_leader(context.facts, context.raft, context.cluster_name, context.state);
    if lost.is_none() && !matches!(context.raft.content, QuorumContent::VoteRequest(_)) {
        return;
    }

    let at = context.facts.pdu_ref();
    let text = say!("The quorum had no leader {long}", long = Extent::HowLong);
    let remedy = "Check that a majority of the voters is running, and that they can reach each other";

    let mut failure = Failure::new(&QUORUM_WITHOUT_LEADER, at)
        .saying(text, remedy)
        .since(context.state.capture.pdus.pdu_ref(period.since).unwrap_or(at));
    failure.attributes.cluster = Some(context.common.cluster());
    if let Some(lost) = lost {
        out.failure(quorum_of(context.common), failure.lasting(Persistence::Final))
            .because(why_no_leader(context, &lost));
        return;
    }
    // The first controller of a new cluster has to wait for the others.
    let is_new = context.quorum.and_then(Quorum::leader).is_none();
    out.failure(
        quorum_of(context.common),
        failure.normal_for(if is_new { MAX_NORMAL_WAIT } else { MIN_SUSTAINED_TIME }),
    );
}

/// Ends the episodes of the quorums that have a leader again, although no node has fetched from it yet.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    // If a leader was elected in between, the reasons from before no longer hold.
    let leaderless_since = |episode: &Episode| {
        let period = quorum_state_of(episode, state).and_then(|(_, quorum)| quorum.leaderless())?;
        episode.is_open().then_some(period.began)
    };
    out.restate(&[&QUORUM_WITHOUT_LEADER], |episode, _| {
        leaderless_since(episode).filter(|since| *since > episode.failure.first.at.time)?;
        episode
            .failure
            .words_with(say!("The quorum had no stable leader {long}", long = Extent::HowLong))
    });
    out.drop_causes(&[&QUORUM_WITHOUT_LEADER], |episode, cause| {
        leaderless_since(episode).is_some_and(|since| cause.is_none_or(|cause| cause.occurrences.last.time < since))
    });
    out.resolve(&[&QUORUM_WITHOUT_LEADER], |episode, state| {
        quorum_state_of(episode, state).is_some_and(|(_, quorum)| quorum.leaderless().is_none())
    });
}

/// Names the unreachable controllers in the text for a quorum without a leader, unless another cause is known. The
/// entries about these controllers are then folded under the entry of the quorum. `of_node` is the symptom of a node
/// that waits for a leader, which gets that text if its quorum has no entry.
pub(super) fn blame_unreachable_controllers(of_node: &'static Rule, state: &State, out: &mut Finalizer) {
    let unreachable = unreachable_controllers(state, out.engine());
    let remedy = "A majority of the voters must be running. Start those that are down, or correct their addresses in \
        controller.quorum.voters or controller.quorum.bootstrap.servers on the nodes that cannot reach them. Do not \
        remove a voter from that list";
    let blamed_for = |episode: &Episode, engine: &Engine| {
        let cluster = episode.failure.attributes.cluster?;
        let is_of_node = episode.failure.symptom == of_node;
        let is_told = is_of_node
            && engine
                .current(Component::Quorum(cluster), &QUORUM_WITHOUT_LEADER)
                .is_some();
        let lacks_leader = episode.is_open() && episode.failure.step == Some(JoinStep::FindingLeader);
        let mut causes = episode.causes.iter().filter_map(|id| engine.log.get(*id));
        let is_unexplained = causes.all(|cause| cause.finding.certainty() == Certainty::Symptom);
        if lacks_leader && is_unexplained && !is_told {
            unreachable.get(&cluster)
        } else {
            None
        }
    };
    let symptoms = [&QUORUM_WITHOUT_LEADER, of_node];
    out.restate(&symptoms, |episode, engine| {
        let named = Vec::from_iter(blamed_for(episode, engine)?.iter().copied().map(describe_unreachable));
        let text = say!(
            "{servers} cannot be reached, and the quorum had no leader {long}",
            servers = listed(&named),
            long = Extent::HowLong
        );
        Some(Words { text, remedy })
    });
    out.clear_causes(&symptoms, |episode, engine| blamed_for(episode, engine).is_some());
}

fn describe_unreachable(server: Endpoint) -> Sentence {
    // A DNS lookup has no port.
    if server.port == 0 {
        say!("{server} (does not resolve)", server)
    } else {
        say!("{server}", server)
    }
}

/// For each cluster, the controllers that its nodes still fail to resolve or to connect to, unless most can be reached.
fn unreachable_controllers(state: &State, engine: &Engine) -> HashMap<ClusterKey, BTreeSet<Endpoint>> {
    let mut unreachable: HashMap<_, BTreeSet<_>> = HashMap::default();
    for (host, server) in engine
        .episodes()
        .filter_map(|episode| path_to_controller(episode, state))
    {
        unreachable
            .entry(state.cluster_at(Endpoint::host_only(host)))
            .or_default()
            .insert(server);
    }

    let mut reachable: HashMap<ClusterKey, usize> = HashMap::default();
    for (address, server) in state.endpoints.servers.all.iter() {
        if server.is_controller && server.unreachable_frame <= server.accepted_frame {
            *reachable
                .entry(state.cluster_at(Endpoint::host_only(address.host)))
                .or_default() += 1;
        }
    }
    unreachable.retain(|cluster, servers| Some(&servers.len()) >= reachable.get(cluster));
    unreachable
}

/// The host and the server of an episode in which a node keeps failing to reach a controller.
fn path_to_controller(episode: &Episode, state: &State) -> Option<(Name, Endpoint)> {
    let failure = &episode.failure;
    let Component::Endpoint { client_host, server } = episode.component else {
        return None;
    };
    let is_answered = failure.outcome != Some(ConnectionOutcome::NoResponse);
    let is_unreachable =
        *failure.symptom == CANNOT_CONNECT && is_like_node(client_host, server, is_answered, &failure.seen(), state);
    let is_unresolved =
        *failure.symptom == NAME_UNRESOLVED && may_be_peer_name(client_host, &state.names.bytes(server.host), state);
    let is_current = episode.is_open() && episode.judged_at(state).time - failure.last.at.time <= MAX_NORMAL_WAIT;
    ((is_unreachable || is_unresolved) && is_current && state.seeks_leader(client_host))
        .then_some((client_host, server))
}

/// The cause, once for each period without a leader, and again if a better one is found.
fn why_no_leader(context: &QuorumContext, lost: &LostLeader) -> Finding {
    let period = lost.period;
    let server_error = context.quorum.and_then(|quorum| quorum.first_server_error);
    let has_election = context.quorum.and_then(|quorum| quorum.last_vote_request) >= Some(period.since)
        || matches!(context.raft.content, QuorumContent::VoteRequest(_));
    let is_one_epoch = period.first_epoch == period.last_epoch.max(epoch_of(context));
    let finding = if !lost.silent_voters.is_empty() {
        let silent = Argument::nodes(lost.silent_voters.iter().copied());
        let cause = say!("No leader, because voters {silent} are silent", silent);
        NO_LEADER_ELECTED.says(
            cause,
            "Check that these controllers are running, and that the others can reach them",
        )
    } else if server_error.is_some() {
        let cause = say!(
            "No leader, {LIKELY}because the controllers respond to each other with errors",
            LIKELY
        );
        NO_LEADER_ELECTED.says(cause.likely(), "See their logs. With an authorizer, check super.users")
    } else if has_election {
        unexplained("No leader, because no candidate wins an election")
    } else if !is_one_epoch {
        unexplained("No leader, although the epoch has increased")
    } else {
        why_no_election(context)
    };
    let key = (period.since, finding.certainty());
    finding
        .citing(server_error.unwrap_or(period.since))
        .of(quorum_of(context.common))
        .once_per(key)
}

fn unexplained(text: &'static str) -> Finding {
    let remedy = "Check that most voters are running, and that their host names resolve to the right addresses \
        (controller.quorum.voters, --initial-controllers or advertised.listeners). Otherwise see their logs";
    NO_LEADER_ELECTED.says(Sentence::from(text).symptom(), remedy)
}

/// The cause if the capture has no Vote request. A controller that is no voter goes on fetching. A voter stops after a
/// few seconds to ask for votes, which nobody sees if it cannot resolve the names of the others.
fn why_no_election(context: &QuorumContext) -> Finding {
    if self_addressed_node(context.common).is_none() && !controllers_keep_fetching(context) {
        return unexplained("No leader");
    }
    let cause = say!(
        "No leader, {LIKELY}because the controllers know no voters: they keep fetching, and hold no election",
        LIKELY
    );
    let remedy = restore_or_format(
        "If the nodes have had controller.quorum.voters before, restore that setting on all of them, and restart them: \
         a static quorum (kraft.version 0) needs it. Also check that each controller has its original volume",
        "one controller",
        "with --standalone. Then add the others with kafka-metadata-quorum.sh add-controller",
        [context.common.cluster()],
        context.state,
    );
    NO_LEADER_ELECTED.says(cause.likely(), remedy)
}

/// Whether a controller has just fetched from another one.
fn controllers_keep_fetching(context: &QuorumContext) -> bool {
    let state = context.state;
    // Controllers on different machines are clients of each other.
    let is_up = |server: Endpoint| state.endpoints.servers.get(server).is_up;
    let own_hosts = state.host_set(context.facts.server.host);
    let is_of_peers = |client: Endpoint, server: Endpoint| {
        client.host != server.host
            && state.host_set(server.host) == own_hosts
            && is_up(server)
            && is_up(Endpoint {
                port: server.port,
                ..client
            })
    };
    let of_peers = state.connections().filter(|it| {
        let [one, other] = *it.endpoints;
        is_of_peers(one, other) || is_of_peers(other, one)
    });
    let mut activities = of_peers.filter_map(|connection| connection.usage.activity);
    activities.any(|last| last.api.key == FETCH_REQUEST.key && context.facts.now - last.last_request_at < VOTER_SILENCE)
}

fn epoch_of(context: &QuorumContext) -> i32 {
    match context.raft.content {
        QuorumContent::VoteRequest(vote) => vote.epoch,
        _ => context.raft.leader.map_or(-1, |claim| claim.epoch),
    }
}
