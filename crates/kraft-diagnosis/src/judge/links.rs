//! The entities that problems have in common, by which one can follow from another.

use foldhash::HashSet;
use kraft_protocol::util::{Endpoint, Name, is_loopback};
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::{ClientRole, HostSet, State};

use super::entry_group::EntryGroup;
use super::judged_episode::JudgedEpisode;
use crate::engine::key::Detail;
use crate::vocabulary::component::{Component, ComponentKind, Status};
use crate::vocabulary::finding::FindingOrigin;
use crate::vocabulary::sentence::Certainty;

/// The address and the node at which a problem shows, as far as they are known.
fn place_of(problem: &JudgedEpisode, state: &State) -> [Option<Entity>; 2] {
    let server = problem.server();
    let node = problem.component.node_id().or_else(|| state.node_at(server?));
    [server.map(Entity::UnavailableServer), node.map(Entity::UnreachableNode)]
}

/// The id of the node that cannot reach another one in an outage. The other node is its leader or its controller.
fn cut_off_node(problem: &JudgedEpisode, state: &State) -> Option<i32> {
    let client = problem.episode.client()?;
    let is_application = client.id.is_some() && state.role_of(client) == ClientRole::Application;
    if !problem.is_outage() || is_application {
        return None;
    }
    state.endpoints.servers.only_node_on(client.host)
}

/// Whether a broker is among the clients that a problem holds up.
pub(crate) fn holds_up_node(problem: &JudgedEpisode, state: &State) -> bool {
    let mut clients = problem.episode.clients().into_iter();
    cut_off_node(problem, state).is_some() || clients.any(|client| state.role_of(client) != ClientRole::Application)
}

/// Something that two problems can have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Entity {
    /// A broker or controller.
    Node(i32),
    Server(Endpoint),
    /// A port of the local host, which has several names and addresses.
    Loopback(u16),
    /// A partition, or a whole topic.
    Partition(TopicPartition),
    /// A group or a transactional id.
    Group(Name),
    Component(Component),
    /// A client, as the one who waits.
    Client(ClientKey),
    /// The host of a broker, which has several listeners.
    Host(Name),
    /// A node that is down, or at either end of a broken link.
    UnreachableNode(i32),
    /// An address at which requests fail or get no response.
    UnavailableServer(Endpoint),
    /// The brokers, which wait for each other to replicate.
    Brokers,
    /// The followers, on which the ISRs depend.
    Followers,
    /// The quorum, on which all nodes depend.
    Quorum,
    /// The voters, on which an election depends.
    Voters,
    /// A cause that several voters may share, by the name of its rule. The voters are identified by their set of
    /// related hosts and not by their cluster, because a wrong cluster id may be the very fault.
    VoterFault(&'static str, HostSet),
}

impl Entity {
    /// Whether each cluster has its own entity of this name.
    pub(crate) const fn is_in_each_cluster(self) -> bool {
        matches!(
            self,
            Entity::Node(_)
                | Entity::UnreachableNode(_)
                | Entity::Followers
                | Entity::Quorum
                | Entity::Voters
                | Entity::Brokers
        )
    }

    fn server(server: Endpoint, state: &State) -> Entity {
        if is_loopback(&state.names.bytes(server.host)) {
            Entity::Loopback(server.port)
        } else {
            Entity::Server(server)
        }
    }
}

/// The entities by which an entry can follow from another one, or explain it.
#[derive(Default)]
pub(crate) struct Links {
    /// The components of the entry, and the entities that its texts name. Through these, the entry can be either
    /// culprit or victim.
    pub(crate) named: HashSet<Entity>,
    /// The entities from whose faults a bare symptom may follow.
    pub(crate) depends_on: HashSet<Entity>,
    /// The entities that a fault may hold up, although it does not name them.
    pub(crate) disturbs: HashSet<Entity>,
}

impl Links {
    /// The links of all problems of an entry. Of the resolved entries and the notes, only consequences, pauses and the waits
    /// during an outage are folded.
    pub(crate) fn of(group: &EntryGroup, state: &State) -> Links {
        let main = group.main();
        let is_foldable = main.status <= Status::Warning || main.is_consequence() || main.episode.failure.is_pause();
        let mut links = Links::default();
        // A violation of the protocol already has its consequences, and follows from nothing else. A blip is only counted.
        for member in group
            .members
            .iter()
            .filter(|member| !member.is_violation() && !member.is_blip)
        {
            links.add_outage(member, state);
            if is_foldable {
                links.add_named(member, state);
                links.add_dependencies(member, state);
            }
        }
        links
    }

    /// For an outage, adds the server and the nodes that it makes unavailable. For an unexplained wait, adds the server
    /// and the node that are waited for.
    fn add_outage(&mut self, problem: &JudgedEpisode, state: &State) {
        let [server, node] = place_of(problem, state);
        if problem.is_outage() {
            self.disturbs.extend(node);
            self.disturbs
                .extend(cut_off_node(problem, state).map(Entity::UnreachableNode));
        }
        if problem.is_outage() || (problem.is_unexplained_wait() && problem.status <= Status::Warning) {
            self.disturbs.extend(server);
        }
        if problem.may_follow_from_its_server() {
            self.depends_on.extend(node);
            self.depends_on.extend(server);
        }
        let is_delayed_request = problem.episode.failure.is_slowness() || problem.is_waiting_client();
        if is_delayed_request {
            self.depends_on.insert(Entity::Brokers);
        }
        // That one application cannot reach a server says nothing about the brokers.
        let is_among_nodes = problem.component.node().is_some() || cut_off_node(problem, state).is_some();
        if problem.status <= Status::Warning && (is_delayed_request || (problem.is_outage() && is_among_nodes)) {
            self.disturbs.insert(Entity::Brokers);
        }
    }

    /// Adds the component of a problem, the group or transactional id of its requests, the listener of a broker, and
    /// the entities that its words name.
    fn add_named(&mut self, problem: &JudgedEpisode, state: &State) {
        self.named.insert(Entity::Component(problem.component.as_counted()));
        if let Detail::Key(key) = problem.episode.failure.detail {
            self.named.insert(Entity::Group(key));
        }
        if let Component::Broker(node) = problem.component {
            let attempt = state
                .cluster
                .brokers
                .all
                .get(&node)
                .and_then(|broker| broker.last_attempt);
            let listener = attempt
                .map(|attempt| attempt.origin.listener)
                .filter(|it| it.is_known());
            self.disturbs.extend(listener.map(Entity::UnavailableServer));
        }
        for explained in problem.symptom.iter().chain([&problem.headline]) {
            let FindingOrigin {
                component, attributes, ..
            } = explained.origin;
            self.named.extend(component.node_id().map(Entity::Node));
            self.named.extend(attributes.target.map(Entity::Partition));

            // A list, such as that of all voters, would link the entry to faults of nodes that it does not blame.
            let concerned = explained.finding.concerns();
            self.named.extend(concerned.nodes.into_iter().map(Entity::Node));
            self.named.extend(concerned.targets.into_iter().map(Entity::Partition));
            self.named.extend(concerned.groups.into_iter().map(Entity::Group));
            for server in concerned.servers.into_iter().filter(|server| server.port != 0) {
                self.named.insert(Entity::server(server, state));
                let advertiser = state.advertiser_of(server).filter(|found| found.is_certain);
                self.named
                    .extend(advertiser.and_then(|found| found.broker).map(Entity::Node));
            }
        }
    }

    /// Adds what the roles imply: a client waits because of its other faults, a consumer needs its topic and its
    /// group, a broker's clients wait for its followers, an ISR needs them, too, all nodes need the quorum, and the
    /// quorum needs its voters.
    fn add_dependencies(&mut self, problem: &JudgedEpisode, state: &State) {
        let client = problem.episode.client();
        // A key without a client id may only stand for a host whose requests were not read.
        let is_client = |client: &ClientKey| client.id.is_some() || state.connections_of(*client).next().is_some();
        // A server that is slow for several clients does not depend on one of them.
        if let (Some(client), 0 | 1) = (client.filter(is_client), problem.episode.clients().len()) {
            self.disturbs.insert(Entity::Client(client));
            if problem.is_consequence() {
                self.depends_on.insert(Entity::Client(client));
            }
            if state.role_of(client) == ClientRole::Follower {
                let leader = problem.headline.origin.attributes.server;
                self.disturbs.extend(leader.map(|leader| Entity::Host(leader.host)));
            }
        }
        if problem.is_consequence() {
            let server = problem.episode.server();
            self.depends_on.extend(server.map(|server| Entity::Host(server.host)));
            let topic = problem
                .component
                .target()
                .map(|target| TopicPartition::topic(target.topic));
            self.depends_on.extend(topic.map(Entity::Partition));
        }
        if problem.is_consequence() && problem.component.kind() == ComponentKind::Reader {
            let group = client.and_then(|client| state.clients.get(client)?.group());
            self.depends_on.extend(group.map(Entity::Group));
        }

        let is_follower = client.is_some_and(|client| state.role_of(client) == ClientRole::Follower);
        if is_follower || problem.component.node_id().is_some() {
            self.disturbs.insert(Entity::Followers);
        } else if problem.is_consequence() && problem.component.kind() == ComponentKind::Partition {
            self.depends_on.insert(Entity::Followers);
        }

        if matches!(problem.component, Component::Quorum(_)) {
            self.disturbs.insert(Entity::Quorum);
            self.depends_on.insert(Entity::Voters);
        } else if problem.component.node_id().is_some() && problem.headline.finding.certainty() == Certainty::Symptom {
            self.depends_on.insert(Entity::Quorum);
        } else if matches!(problem.component, Component::Node(_)) && problem.status == Status::Problem {
            self.disturbs.insert(Entity::Voters);
            let hosts = problem.server().map(|server| state.host_set(server.host));
            self.named
                .extend(hosts.map(|hosts| Entity::VoterFault(problem.headline.finding.rule.info.name, hosts)));
        }
    }
}
