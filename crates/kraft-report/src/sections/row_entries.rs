//! The entries of the report, by the row of a table that they belong to. So a table cannot contradict the report.

use foldhash::HashMap;
use kraft_diagnosis::{Component, ComponentKind, ConnectionOutcome, Diagnosis, JudgedEpisode, Status};
use kraft_protocol::schema::messages::{FETCH_REQUEST, PRODUCE_REQUEST};
use kraft_protocol::util::{Endpoint, Name};
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::{NodeId, State};
use smallvec::SmallVec;

/// The words of the key `status`, which are those for the sections of the report, from worst to best.
const STATUS_WORDS: [(Status, &str); 4] = [
    (Status::Problem, "problem"),
    (Status::Warning, "warning"),
    (Status::Note, "note"),
    (Status::Resolved, "resolved"),
];

/// The word for a status in the key `status`. A row without an entry has none, because it may not have been seen working.
pub(crate) fn status_word(status: Status) -> Option<&'static str> {
    let (_, word) = STATUS_WORDS.iter().find(|(known, _)| *known == status)?;
    Some(word)
}

/// The name of an entry, as in its heading in the report: `Problem 2`.
pub(crate) fn entry_name(status: Status, number: u32) -> Option<String> {
    let noun = match status {
        Status::Problem => "Problem",
        Status::Warning => "Warning",
        Status::Note => "Note",
        Status::Resolved => "Resolved problem",
        Status::Ok => return None,
    };
    Some(format!("{noun} {number}"))
}

/// The status that a word of the key `status` stands for.
pub(crate) fn status_of_word(word: &str) -> Option<Status> {
    let (status, _) = STATUS_WORDS.iter().find(|(_, known)| *known == word)?;
    Some(*status)
}

/// The thing that a row of a table stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RowOwner {
    Broker(NodeId),
    /// A broker or a controller as a replica of the metadata log.
    Node(NodeId),
    /// The address of a server.
    Server(Endpoint),
    /// The connections to a server that fail in one way.
    FailedConnections(Endpoint, ConnectionOutcome),
    /// A broker as the follower in a partition.
    Follower(NodeId, TopicPartition),
    Client(ClientKey),
    /// An error code that a client gets.
    Error(ClientKey, i64),
    /// An error code that a broker or a controller gets.
    NodeError(NodeId, i64),
    /// A client as the producer of a topic.
    Producer(ClientKey, Name),
    /// A client as the consumer of a topic.
    Consumer(ClientKey, Name),
    Group(Name),
    /// A client as the member of a group.
    Member(Name, ClientKey),
    GroupPartition(Name, TopicPartition),
    Topic(Name),
    /// A partition, as the place of records that are lost or duplicated.
    Partition(TopicPartition),
}

/// An entry of the report, as a row shows it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowEntry<'a> {
    /// The section that has the entry. A related entry is in the section of the one that it follows from.
    pub(crate) status: Status,
    /// The number of the entry in that section.
    pub(crate) number: Option<u32>,
    /// The problem that gives the entry its words.
    pub(crate) problem: &'a JudgedEpisode,
}

/// The first entry in the report that each row has.
#[derive(Debug, Default)]
pub(crate) struct RowEntries<'a> {
    by_owner: HashMap<RowOwner, RowEntry<'a>>,
}

impl<'a> RowEntries<'a> {
    /// Assigns the entries of a report.
    pub(crate) fn new(diagnosis: &Diagnosis<'a>, state: &State) -> RowEntries<'a> {
        let mut entries = RowEntries::default();
        for group in diagnosis.sections().into_iter().flatten() {
            let status = group.main().status;
            for problem in group.all_members() {
                for owner in owners(problem, state) {
                    entries.by_owner.entry(owner).or_insert(RowEntry {
                        status,
                        number: group.number,
                        problem,
                    });
                }
            }
        }
        entries
    }

    /// The first entry of a row, or `None` if it has none.
    pub(crate) fn of(&self, owner: RowOwner) -> Option<RowEntry<'a>> {
        self.by_owner.get(&owner).copied()
    }
}

/// The rows that a problem belongs to.
fn owners(problem: &JudgedEpisode, state: &State) -> SmallVec<RowOwner, 8> {
    let target = problem
        .component
        .target()
        .or(problem.headline.origin.attributes.target)
        .or(problem.headline.finding.concerns().target());
    let topic = target.map(|target| target.topic);

    let mut owners = SmallVec::new();
    for node in nodes_of(problem, state) {
        owners.push(RowOwner::Broker(node));
        owners.extend(error_codes(problem).map(|code| RowOwner::NodeError(node, code)));
        owners.extend(target.map(|target| RowOwner::Follower(node, target)));
        // A controller has no other row.
        if problem.component.kind() == ComponentKind::Quorum || !state.may_be_broker(node) {
            owners.push(RowOwner::Node(node));
        }
    }
    match problem.component {
        Component::Endpoint { server, .. } | Component::Server(server) => owners.push(RowOwner::Server(server)),
        Component::Partition(target) => owners.push(RowOwner::Topic(target.topic)),
        Component::GroupPartition(group, target) => owners.push(RowOwner::GroupPartition(group, target)),
        _ => {}
    }
    if let Some(server) = problem.episode.server() {
        let failed = problem.episode.failed_connections.iter();
        owners.extend(failed.map(|(outcome, _)| RowOwner::FailedConnections(server, outcome)));
    }
    owners.extend(problem.component.group().map(RowOwner::Group));
    owners.extend(damaged_partitions(problem).into_iter().map(RowOwner::Partition));

    for client in problem.headline.affected().filter_map(Component::client) {
        owners.push(RowOwner::Client(client));
        owners.extend(error_codes(problem).map(|code| RowOwner::Error(client, code)));
        owners.extend(role_of(client, problem.component, topic));
    }
    owners
}

/// The partitions in which a problem has damaged the records of producers.
fn damaged_partitions(problem: &JudgedEpisode) -> SmallVec<TopicPartition, 2> {
    match (problem.component, &problem.symptom) {
        (Component::Partition(target) | Component::Producer(_, target), _) if problem.is_damage() => [target].into(),
        // Rejected records have one episode for their topic.
        (Component::Client(..), Some(symptom)) if problem.is_remainder() => symptom.finding.concerns().targets,
        _ => SmallVec::new(),
    }
}

/// The brokers and controllers that have a problem.
fn nodes_of(problem: &JudgedEpisode, state: &State) -> impl Iterator<Item = NodeId> {
    let components = problem.headline.affected().chain([problem.component]);
    components.filter_map(|component| {
        let id = component.node_id()?;
        component.node().or_else(|| Some(problem.cluster(state)?.node(id)))
    })
}

/// The row of a client as a group member, a producer or a consumer, depending on the component. `topic` is the topic
/// that the problem is about.
fn role_of(client: ClientKey, component: Component, topic: Option<Name>) -> Option<RowOwner> {
    match component {
        Component::Group(group) => Some(RowOwner::Member(group, client)),
        Component::Producer(..) => Some(RowOwner::Producer(client, topic?)),
        Component::Reader(..) | Component::GroupPartition(..) => Some(RowOwner::Consumer(client, topic?)),
        Component::Client(_, Some(api)) if api == PRODUCE_REQUEST.key => Some(RowOwner::Producer(client, topic?)),
        Component::Client(_, Some(api)) if api == FETCH_REQUEST.key => Some(RowOwner::Consumer(client, topic?)),
        _ => None,
    }
}

/// The error codes of the latest failure of a problem, and of its cause.
pub(crate) fn error_codes(problem: &JudgedEpisode) -> impl Iterator<Item = i64> {
    problem
        .episode
        .failure
        .attributes
        .error
        .into_iter()
        .chain(problem.headline.origin.attributes.error)
}
