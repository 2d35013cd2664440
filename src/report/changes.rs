//! The words for changes of the state.

use crate::facts::quorum::VoterChange;
use crate::findings::sentence::{Argument, Sentence, say};
use crate::state::State;
use crate::state::changes::{BrokerChange, Change, ElectionRound, GroupChange};
use crate::state::process::BrokerProcess;

/// The sentence that tells a change, unless a rule does.
pub(crate) fn sentence(change: Change, state: &State) -> Option<Sentence> {
    use Change::*;
    Some(match change {
        RegistrationRequested(process) => {
            let BrokerProcess {
                broker: id,
                listener,
                incarnation,
                cluster,
                ..
            } = *state.processes.get(process)?;
            let host = listener.is_known().then(|| say!(", host {listener}", listener));
            let process = incarnation.map(|id| say!(", process {process}", process = Argument::Process(id)));
            let cluster = cluster.map(|cluster| say!(", cluster {cluster}", cluster));
            say!(
                "Broker {id} requested registration{host}{process}{cluster}",
                id,
                host,
                process,
                cluster
            )
        }
        RegistrationAccepted(process) => {
            let BrokerProcess {
                broker: id, accepted, ..
            } = *state.processes.get(process)?;
            say!(
                "Broker {id} was accepted with epoch {epoch}",
                id,
                epoch = accepted.map_or(-1, |(_, epoch)| epoch)
            )
        }
        RegistrationRejected { process, error } => {
            let BrokerProcess {
                broker: id,
                incarnation,
                ..
            } = *state.processes.get(process)?;
            let process = incarnation.map(|id| say!(" (process {process})", process = Argument::Process(id)));
            say!(
                "Broker {id}{process} was rejected: {error}",
                id,
                process,
                error = Argument::Error(error)
            )
        }
        Broker(id, change) => say!("Broker {id} {does}", id, does = of_broker(change)),
        Group(group, GroupChange::Joined(client)) => say!("{client} joined group {group}", client, group),
        Group(group, GroupChange::Left(client)) => say!("{client} left group {group}", client, group),
        Group(group, GroupChange::Rebalanced) => {
            say!("Group {group} rebalanced", group)
        }
        VoteRequested(round) => say!(
            "Node {node} requested {kind}s in epoch {epoch}",
            node = round.candidate,
            kind = kind(round),
            epoch = round.epoch
        ),
        VoteCast {
            vote: round @ ElectionRound { candidate, epoch, .. },
            voter,
            granted,
        } => {
            let voter = voter.map_or(say!("A node"), |voter| say!("Node {voter}", voter));
            let does = if granted { "granted" } else { "rejected" };
            say!(
                "{voter} {does} node {candidate} a {kind} in epoch {epoch}",
                voter,
                does,
                candidate,
                kind = kind(round),
                epoch
            )
        }
        LeaderElected { node, epoch, before } => {
            let after = before.map(|before| say!(", after node {before}", before));
            say!("Node {node} is the leader of epoch {epoch}{after}", node, epoch, after)
        }
        LeaderResigned { .. } => return None,
        VoterChangeRequested { node, change } => {
            say!(
                "Request to {change}",
                change = of_voters(node, change, ["add", "remove", "update"])
            )
        }
        VotersChanged {
            node,
            change: VoterChange::Add,
        } => say!("Node {node} was added to the voters", node),
        VotersChanged {
            node,
            change: VoterChange::Remove,
        } => say!("Node {node} was removed from the voters", node),
        VotersChanged {
            node,
            change: VoterChange::Update,
        } => say!("The voter entry of node {node} was updated", node),
        VoterChangeRejected { node, change, error } => {
            say!(
                "{change} failed: {error}",
                change = of_voters(node, change, ["Adding", "Removing", "Updating"]),
                error = Argument::Error(error)
            )
        }
        SnapshotRequested { node, end } => {
            say!(
                "Node {node} requested the metadata snapshot that ends at offset {end}",
                node,
                end
            )
        }
        DuplicateFetchStarted { node } => say!("A second process with node.id {node} reads the metadata log", node),
        FetchStarted { node, offset } => say!("Node {node} reads the metadata log from offset {offset}", node, offset),
    })
}

const fn kind(round: ElectionRound) -> &'static str {
    if round.pre_vote { "pre-vote" } else { "vote" }
}

fn of_voters(node: i32, change: VoterChange, [add, remove, update]: [&'static str; 3]) -> Sentence {
    match change {
        VoterChange::Add => say!("{add} node {node} to the voters", add, node),
        VoterChange::Remove => say!("{remove} node {node} from the voters", remove, node),
        VoterChange::Update => say!("{update} the voter entry of node {node}", update, node),
    }
}

fn of_broker(change: BrokerChange) -> Sentence {
    use BrokerChange::*;
    let logged = |does: &'static str, offset: i64| say!("{does} at offset {offset} of the metadata log", does, offset);
    match change {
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
    }
}
