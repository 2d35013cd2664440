//! The sentences that describe state changes in the list of events.

use crate::diagnosis::sentence::{Argument, Sentence, say};
use crate::facts::quorum::VoterChange;
use crate::state::State;
use crate::state::changes::{BrokerChange, Change, ElectionRound, GroupChange};
use crate::state::cluster::process::BrokerProcess;

/// The sentence for a change. Returns `None` if a rule reports the change instead, or if its process was evicted.
pub(crate) fn describe(change: Change, state: &State) -> Option<Sentence> {
    use Change::*;
    let sentence = match change {
        RegistrationRequested(process) => describe_registration_request(state.processes.get(process)?),
        RegistrationAccepted(process) => {
            let process = state.processes.get(process)?;
            let id = process.broker;
            let epoch = process.accepted.map_or(-1, |(_, epoch)| epoch);
            say!("Broker {id} was accepted with broker epoch {epoch}", id, epoch)
        }
        RegistrationRejected { process, error } => describe_rejection(state.processes.get(process)?, error),
        Broker(id, change) => say!("Broker {id} {does}", id, does = describe_broker_change(change)?),
        Group(group, GroupChange::Joined(client)) => say!("{client} joined group {group}", client, group),
        Group(group, GroupChange::Left(client)) => say!("{client} left group {group}", client, group),
        Group(group, GroupChange::Rebalanced) => say!("Group {group} rebalanced", group),
        VoteRequested(round) => {
            let node = round.candidate;
            let kind = vote_kind(round);
            let epoch = round.epoch;
            say!("Node {node} requested {kind}s in epoch {epoch}", node, kind, epoch)
        }
        VoteCast { vote, voter, granted } => describe_vote(vote, voter, granted),
        LeaderElected { node, epoch, before } => {
            let after = before.map(|before| say!(", after node {before}", before));
            say!(
                "Node {node} is the quorum leader in epoch {epoch}{after}",
                node,
                epoch,
                after
            )
        }
        LeaderResigned { .. } => return None,
        VoterChangeRequested { node, change } => {
            let change = describe_voter_change(node, change, ["add", "remove", "update"]);
            say!("Request to {change}", change)
        }
        VotersChanged { node, change } => match change {
            VoterChange::Add => say!("Node {node} was added to the voters", node),
            VoterChange::Remove => say!("Node {node} was removed from the voters", node),
            VoterChange::Update => say!("The voter entry of node {node} was updated", node),
        },
        VoterChangeRejected { node, change, error } => {
            let change = describe_voter_change(node, change, ["Adding", "Removing", "Updating"]);
            say!("{change} failed: {error}", change, error = Argument::Error(error))
        }
        SnapshotRequested { node, end } => say!(
            "Node {node} requested the metadata snapshot that ends at offset {end}",
            node,
            end
        ),
        DuplicateFetchStarted { node } => say!("A second process with node.id {node} fetches the metadata log", node),
        FetchStarted { node, offset } => say!(
            "Node {node} started fetching the metadata log at offset {offset}",
            node,
            offset
        ),
    };
    Some(sentence)
}

fn describe_registration_request(process: &BrokerProcess) -> Sentence {
    let id = process.broker;
    let listener = process.listener;
    let host = listener.is_known().then(|| say!(", listener {listener}", listener));
    let cluster = process.cluster.map(|cluster| say!(", cluster {cluster}", cluster));
    let process = process
        .incarnation
        .map(|id| say!(", incarnation {process}", process = Argument::Process(id)));
    say!(
        "Broker {id} requested registration{host}{process}{cluster}",
        id,
        host,
        process,
        cluster
    )
}

fn describe_rejection(process: &BrokerProcess, error: i64) -> Sentence {
    let id = process.broker;
    let process = process
        .incarnation
        .map(|id| say!(" (incarnation {process})", process = Argument::Process(id)));
    let error = Argument::Error(error);
    say!("Broker {id}{process} was rejected: {error}", id, process, error)
}

fn describe_vote(round: ElectionRound, voter: Option<i32>, granted: bool) -> Sentence {
    let voter = match voter {
        Some(voter) => say!("Node {voter}", voter),
        None => say!("A node"),
    };
    let does = if granted { "granted" } else { "rejected" };
    say!(
        "{voter} {does} the {kind} request of node {candidate} in epoch {epoch}",
        voter,
        does,
        candidate = round.candidate,
        kind = vote_kind(round),
        epoch = round.epoch
    )
}

const fn vote_kind(round: ElectionRound) -> &'static str {
    if round.pre_vote { "pre-vote" } else { "vote" }
}

/// Describes a change of the voters, with the verb for its kind.
fn describe_voter_change(node: i32, change: VoterChange, [add, remove, update]: [&'static str; 3]) -> Sentence {
    match change {
        VoterChange::Add => say!("{add} node {node} to the voters", add, node),
        VoterChange::Remove => say!("{remove} node {node} from the voters", remove, node),
        VoterChange::Update => say!("{update} the voter entry of node {node}", update, node),
    }
}

/// The rest of a sentence that starts with `Broker 3`. Returns `None` if a rule reports the record instead.
fn describe_broker_change(change: BrokerChange) -> Option<Sentence> {
    use BrokerChange::*;
    let logged = |does: &'static str, offset: i64| say!("{does} at offset {offset} of the metadata log", does, offset);
    Some(match change {
        CatchingUp => say!("is fenced and catching up with the metadata log"),
        StillFenced => say!("has caught up with the metadata log but is still fenced"),
        Fenced => say!("was fenced"),
        Unfenced => say!("is running (unfenced)"),
        FirstHeartbeat { epoch } => {
            say!(
                "sends heartbeats with epoch {epoch}; its registration was not captured",
                epoch
            )
        }
        ShutdownRequested => say!("requested a controlled shutdown"),
        ShutdownGranted => say!("was allowed to shut down"),
        RegisteredInLog { offset } => logged("was registered", offset),
        FencingInLog { offset, is_fenced } => logged(if is_fenced { "was fenced" } else { "was unfenced" }, offset),
        ShutdownInLog { offset } => logged("began a controlled shutdown", offset),
        UnregisteredInLog { offset } => logged("was unregistered", offset),
        UnchangedInLog => return None,
    })
}
