//! The sentences that describe state changes in the list of events.

use kraft_diagnosis::checks::{change_subject, counted, finalized};
use kraft_diagnosis::{Argument, Sentence, node_id, say, seconds};
use kraft_state::facts::admin::MAX_REQUESTED;
use kraft_state::facts::{ChangeSubject, ChangeValue, ClientKey, ClusterChange, VoterChange};
use kraft_state::{
    Author, BrokerChange, BrokerProcess, Change, ElectionRound, GroupChange, MAX_LISTED, RecordedChange, State,
};

/// The sentence for a change. Returns `None` if a rule reports the change instead, or if its process was evicted.
pub(crate) fn describe(change: Change, state: &State) -> Option<Sentence> {
    use Change::*;
    let sentence = match change {
        RegistrationRequested(process) => describe_registration_request(state.cluster.brokers.process(process)?),
        RegistrationAccepted(process) => describe_acceptance(state.cluster.brokers.process(process)?),
        RegistrationRejected { process, error } => describe_rejection(state.cluster.brokers.process(process)?, error),
        Broker(id, change) => say!(
            "Broker {id} {does}",
            id = node_id(id),
            does = describe_broker_change(change)?
        ),
        Group(group, GroupChange::Joined(client)) => say!("{client} joined group {group}", client, group),
        Group(group, GroupChange::Left(client)) => say!("{client} left group {group}", client, group),
        Group(group, GroupChange::Rebalanced) => say!("Group {group} rebalanced", group),
        Cluster(id) => describe_cluster_change(state.timeline.cluster_changes.get(id)?),
        TopicRecreated(topic) => say!("Topic {topic} was re-created, so its earlier records are gone", topic),
        LevelFinalized(feature, level) => finalized(feature, level, &state.names),
        VoteRequested(round) => describe_vote_request(round),
        VoteCast { vote, voter, granted } => describe_vote(vote, voter, granted),
        LeaderElected {
            node, epoch, before, ..
        } => {
            let after = before.map(|before| say!(", after node {before}", before = node_id(before)));
            say!(
                "Node {node} is the quorum leader in epoch {epoch}{after}",
                node = node_id(node),
                epoch = i64::from(epoch),
                after
            )
        }
        LeaderResigned { .. } => return None,
        VoterChangeRequested { node, change } => {
            let change = describe_voter_change(node, change, ["add", "remove", "update"]);
            say!("Request to {change}", change)
        }
        VoterChangeRejected { node, change, error } => {
            let change = describe_voter_change(node, change, ["Adding", "Removing", "Updating"]);
            say!("{change} failed: {error}", change, error = Argument::Error(error))
        }
        SnapshotRequested { node, end } => say!(
            "Node {node} requested the metadata snapshot that ends at offset {end}",
            node = node_id(node),
            end
        ),
        DuplicateFetchStarted { node } => say!(
            "A second process with node.id {node} fetches the metadata log",
            node = node_id(node)
        ),
        FetchStarted { node, offset } => say!(
            "Node {node} started fetching the metadata log at offset {offset}",
            node = node_id(node),
            offset
        ),
    };
    Some(sentence)
}

fn describe_acceptance(process: &BrokerProcess) -> Sentence {
    say!(
        "Broker {id} was accepted with broker epoch {epoch}",
        id = node_id(process.node.id),
        epoch = process.accepted.map_or(-1, |(_, epoch)| epoch)
    )
}

fn describe_vote_request(round: ElectionRound) -> Sentence {
    say!(
        "Node {node} requested {kind}s in epoch {epoch}",
        node = node_id(round.candidate),
        kind = vote_kind(round),
        epoch = i64::from(round.epoch)
    )
}

/// `Topic orders was deleted by cleanup-job on 10.0.0.7`.
pub(crate) fn describe_cluster_change(recorded: &RecordedChange) -> Sentence {
    let author = recorded.author.map(describe_author);
    say!(
        "{change}{author}",
        change = describe_new_value(&recorded.change),
        author
    )
}

/// `, plus 47 other leader changes`. Returns `None` if no others are folded into a change.
pub(crate) fn describe_folded(change: Change, state: &State) -> Option<Sentence> {
    let Change::Cluster(id) = change else { return None };
    let recorded = state.timeline.cluster_changes.get(id)?;
    let is_cut = recorded.author.is_some() && (recorded.similar + MAX_LISTED) as usize >= MAX_REQUESTED;
    let noun = match recorded.change.subject {
        ChangeSubject::Leader(_) => "other leader change",
        ChangeSubject::Isr(_) => "other ISR change",
        ChangeSubject::Topic(_) => "other topic change",
        ChangeSubject::Config(_) => "other config change",
        ChangeSubject::Acl(_) => "other ACL change",
        _ => "similar change",
    };
    (recorded.similar > 0).then(|| {
        say!(
            ", plus {at_least}{changes}",
            at_least = if is_cut { "at least " } else { "" },
            changes = counted(recorded.similar.into(), noun)
        )
    })
}

fn describe_new_value(change: &ClusterChange) -> Sentence {
    use ChangeSubject::*;
    use ChangeValue::*;
    let subject = change_subject(change.subject);
    match (change.subject, &change.value) {
        (Voter(node), Deleted) => say!("Node {node} was removed from the voters", node = node_id(node)),
        (Voter(node), _) => say!("Node {node} was added to the voters", node = node_id(node)),
        (Leader(target), Deleted) => say!("Partition {target} lost its leader", target),
        (Leader(target), &Number(id)) => say!("Broker {id} became the leader of {target}", id, target),
        (LogStart(target), &Number(offset)) => {
            say!(
                "The records of {target} before offset {offset} were deleted",
                target,
                offset
            )
        }
        (Reassignment(_), Deleted) => say!("{subject} was canceled", subject),
        (Reassignment(_), Brokers(ids)) => say!(
            "{subject} to replicas {ids} was started",
            subject,
            ids = Argument::nodes(ids.iter().copied())
        ),
        (_, Brokers(ids)) => say!(
            "{subject} changed to {ids}",
            subject,
            ids = Argument::nodes(ids.iter().copied())
        ),
        (_, Created(count)) => {
            let size = count.map(|count| say!(" with {partitions}", partitions = counted(count as u64, "partition")));
            say!("{subject} was created{size}", subject, size)
        }
        (_, Deleted) => say!("{subject} was deleted", subject),
        (_, &Number(number)) => say!("{subject} was set to {number}", subject, number),
        (_, &Text(text)) => say!("{subject} was set to \"{text}\"", subject, text),
        (_, Secret) => say!("{subject} was set to a secret value", subject),
        (_, Edited) => say!("{subject} was edited", subject),
    }
}

/// ` by cleanup-job on 10.0.0.7 (user alice)`.
fn describe_author(author: Author) -> Sentence {
    let ClientKey { host, id } = author.client;
    let client = id.map_or(Argument::Term("a client"), Argument::Name);
    let user = Argument::User(author.user);
    say!(" by {client} on {host}{user}", client, host, user)
}

fn describe_registration_request(process: &BrokerProcess) -> Sentence {
    let id = process.node.id;
    let listener = process.listener;
    let host = listener.is_known().then(|| say!(", listener {listener}", listener));
    let cluster = process.cluster.map(|cluster| say!(", cluster {cluster}", cluster));
    let process = process
        .incarnation
        .map(|id| say!(", incarnation {process}", process = Argument::Process(id)));
    say!(
        "Broker {id} requested registration{host}{process}{cluster}",
        id = node_id(id),
        host,
        process,
        cluster
    )
}

fn describe_rejection(process: &BrokerProcess, error: i64) -> Sentence {
    let id = process.node.id;
    let process = process
        .incarnation
        .map(|id| say!(" (incarnation {process})", process = Argument::Process(id)));
    let error = Argument::Error(error);
    say!(
        "Broker {id}{process} was rejected: {error}",
        id = node_id(id),
        process,
        error
    )
}

fn describe_vote(round: ElectionRound, voter: Option<i32>, granted: bool) -> Sentence {
    let voter = match voter {
        Some(voter) => say!("Node {voter}", voter = node_id(voter)),
        None => say!("A node"),
    };
    let does = if granted { "granted" } else { "rejected" };
    say!(
        "{voter} {does} the {kind} request from node {candidate} in epoch {epoch}",
        voter,
        does,
        candidate = node_id(round.candidate),
        kind = vote_kind(round),
        epoch = i64::from(round.epoch)
    )
}

const fn vote_kind(round: ElectionRound) -> &'static str {
    if round.pre_vote { "pre-vote" } else { "vote" }
}

/// Describes a change of the voters, with the verb for its kind.
fn describe_voter_change(node: i32, change: VoterChange, [add, remove, update]: [&'static str; 3]) -> Sentence {
    match change {
        VoterChange::Add => say!("{add} node {node} to the voters", add, node = node_id(node)),
        VoterChange::Remove => say!("{remove} node {node} from the voters", remove, node = node_id(node)),
        VoterChange::Update => say!("{update} the voter entry of node {node}", update, node = node_id(node)),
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
        NewProcess => say!("has registered again, with a new process"),
        ShutdownRequested => say!("requested a controlled shutdown"),
        ShutdownGranted => say!("was allowed to shut down"),
        Restarted { downtime } => say!("was restarted (down for {seconds} s)", seconds = seconds(downtime)),
        RegisteredInLog { offset } => logged("was registered", offset),
        FencingInLog { offset, is_fenced } => logged(if is_fenced { "was fenced" } else { "was unfenced" }, offset),
        ShutdownInLog { offset } => logged("began a controlled shutdown", offset),
        UnregisteredInLog { offset } => logged("was unregistered", offset),
        UnchangedInLog => return None,
    })
}
