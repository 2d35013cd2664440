//! The words for changes of the state.

use crate::facts::quorum::VoterChange;
use crate::findings::sentence::{Sentence, Value, say};
use crate::state::State;
use crate::state::changes::{BrokerChange, Change, GroupChange, Round};
use crate::state::process::Process;

/// The sentence that tells a change, unless a rule does.
pub(crate) fn sentence(change: Change, state: &State) -> Option<Sentence> {
    use Change::*;
    Some(match change {
        Registers(process) => {
            let Process { broker: id, listener, incarnation, cluster, .. } = *state.processes.get(process)?;
            let host = listener.is_known().then(|| say!(", host {listener}", listener));
            let process = incarnation.map(|id| say!(", process {process}", process = Value::Process(id)));
            let cluster = cluster.map(|cluster| say!(", cluster {cluster}", cluster));
            say!("Broker {id} requested registration{host}{process}{cluster}", id, host, process, cluster)
        }
        Accepted(process) => {
            let Process { broker: id, accepted, .. } = *state.processes.get(process)?;
            say!("Broker {id} was accepted with epoch {epoch}", id, epoch = accepted.map_or(-1, |(_, epoch)| epoch))
        }
        Refused { process, error } => {
            let Process { broker: id, incarnation, .. } = *state.processes.get(process)?;
            let process = incarnation.map(|id| say!(" (process {process})", process = Value::Process(id)));
            say!("Broker {id}{process} was refused: {error}", id, process, error = Value::Error(error))
        }
        Broker(id, change) => say!("Broker {id} {does}", id, does = of_broker(change)),
        Group(group, GroupChange::Joined(client)) => say!("{client} joined group {group}", client, group),
        Group(group, GroupChange::Left(client)) => say!("{client} left group {group}", client, group),
        Group(group, GroupChange::Rebalanced) => {
            say!("Group {group} distributed its partitions anew (rebalance)", group)
        }
        Canvasses(round) => say!(
            "Node {node} requested {kind}s in epoch {epoch}",
            node = round.candidate,
            kind = kind(round),
            epoch = round.epoch
        ),
        Votes { vote: round @ Round { candidate, epoch, .. }, voter, granted } => {
            let (voter, does) = (
                voter.map_or(say!("A node"), |voter| say!("Node {voter}", voter)),
                if granted { "granted" } else { "refused" },
            );
            say!(
                "{voter} {does} node {candidate} a {kind} in epoch {epoch}",
                voter,
                does,
                candidate,
                kind = kind(round),
                epoch
            )
        }
        Leads { node, epoch, before } => {
            let after = before.map(|before| say!(", after node {before}", before));
            say!("Node {node} is the leader of epoch {epoch}{after}", node, epoch, after)
        }
        Resigns { .. } => return None,
        Voters { node, change } => {
            say!("Request to {change}", change = of_voters(node, change, ["add", "remove", "update"]))
        }
        VotersChanged { node, change: VoterChange::Add } => say!("Node {node} was added to the voters", node),
        VotersChanged { node, change: VoterChange::Remove } => say!("Node {node} was removed from the voters", node),
        VotersChanged { node, change: VoterChange::Update } => say!("The voter entry of node {node} was updated", node),
        VotersRefused { node, change, error } => {
            say!(
                "{change} failed: {error}",
                change = of_voters(node, change, ["Adding", "Removing", "Updating"]),
                error = Value::Error(error)
            )
        }
        Loads { node, end } => say!("Node {node} requested the metadata snapshot that ends at offset {end}", node, end),
        SecondFetches { node } => say!("A second process with node.id {node} reads the metadata log", node),
        Fetches { node, offset } => say!("Node {node} reads the metadata log from offset {offset}", node, offset),
    })
}

const fn kind(round: Round) -> &'static str {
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
        CatchesUp => say!("is fenced and catching up with the metadata log"),
        StaysFenced => say!("has caught up with the metadata log but is still fenced"),
        Fenced => say!("was fenced"),
        Unfenced => say!("is running (unfenced)"),
        Beats { epoch } => say!("sends heartbeats with epoch {epoch}; its registration was not captured", epoch),
        AsksToShutDown => say!("requested a controlled shutdown"),
        ShutsDown => say!("was allowed to shut down"),
        LogRegisters { offset } => logged("was registered", offset),
        LogFences { offset, is_fenced } => logged(if is_fenced { "was fenced" } else { "was unfenced" }, offset),
        LogShutsDown { offset } => logged("began a controlled shutdown", offset),
        LogUnregisters { offset } => logged("was unregistered", offset),
    }
}
