//! Sorts problems into the sections of the report. Those with one cause become one entry, and an entry is folded under the
//! one from which it likely follows.

use std::cmp::Reverse;

use foldhash::{HashMap, HashSet};
use kraft_protocol::bytes::ExpertGroup;
use kraft_protocol::util::{Endpoint, FindingId, Name, NameKind, OrderBy, Timestamp, is_loopback};
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::thresholds::{MAX_ISR_SHRINK_DELAY, STALE};
use kraft_state::{ClientRole, ClusterKey, State};

use super::component::{Component, ComponentKind, Status};
use super::episode::Persistence;
use super::finding::{LoggedFinding, Occasion};
use super::problems::{Diagnosed, FailedConnections, JudgedCapture};
use crate::sentence::{Argument, Certainty};

/// The maximum number of entries with the same entity that are tried as the culprit of another one.
const MAX_CULPRITS: usize = 8;

/// The entries of a report.
#[derive(Debug, Default)]
pub struct Diagnosis<'a> {
    /// The components that are failing, worst first.
    pub problems: Vec<EntryGroup<'a>>,
    /// The components that are degraded.
    pub warnings: Vec<EntryGroup<'a>>,
    /// The episodes that have ended.
    pub resolved: Vec<EntryGroup<'a>>,
    /// The facts that may explain a complaint, and the failures that cannot be judged.
    pub(crate) notes: Vec<EntryGroup<'a>>,
    /// The episodes in which connections have failed, whether or not they have an entry.
    pub failed_connections: &'a [FailedConnections],
}

impl<'a> Diagnosis<'a> {
    /// Groups, folds and orders the problems of a [`JudgedCapture`].
    pub fn new(judged: &'a JudgedCapture, state: &State) -> Diagnosis<'a> {
        let (independent, consequences): (Vec<&Diagnosed>, Vec<&Diagnosed>) = judged
            .problems
            .iter()
            .partition(|problem| problem.follows_from.is_none());

        // A finding that explains several symptoms, or that a component has again and again, is told once, in its worst section.
        let mut told_findings = HashSet::default();
        let mut told_wordings = HashSet::default();
        let mut section = |status| {
            let finding = |problem: &Diagnosed| problem.headline.id;
            let wording = |problem: &Diagnosed| (problem.component.as_counted(), problem.headline.text.wording());
            let mut own: Vec<&Diagnosed> = independent
                .iter()
                .copied()
                .filter(|problem| problem.status == status)
                .collect();
            own.retain(|problem| {
                // An outage of this morning is not told by one that goes on now.
                let is_own_period = problem.episode.is_snapshot() || problem.episode.closed_as.is_some();
                let is_repeat =
                    told_wordings.contains(&wording(problem)) && !(is_own_period && status == Status::Degraded);
                !told_findings.contains(&finding(problem)) && !is_repeat
            });
            told_findings.extend(own.iter().copied().map(finding));
            told_wordings.extend(own.iter().copied().map(wording));
            group_by_cause(own.into_iter())
        };
        let mut groups = section(Status::Failing);
        add_consequences(&mut groups, &consequences);
        groups.extend(section(Status::Degraded));
        // Of two equal outages, that between nodes holds up their clients, and not the other way round.
        groups.order_by(|group| (order(group.main()), cut_off_node(group.main(), state).is_none()));
        groups.extend(section(Status::Recovered));
        groups.extend(section(Status::Unsure));

        let mut diagnosis = Diagnosis {
            failed_connections: &judged.failed_connections,
            ..Diagnosis::default()
        };
        for group in fold(groups, state) {
            match group.main().status {
                Status::Failing => diagnosis.problems.push(group),
                Status::Degraded => diagnosis.warnings.push(group),
                Status::Recovered => diagnosis.resolved.push(group),
                Status::Unsure | Status::Ok => diagnosis.notes.push(group),
            }
        }
        mark_later_outages(&mut diagnosis.warnings, &judged.problems, state);
        // Without messages, only its frequency suggests that something matters.
        if !state.capture.coverage.has_requests {
            diagnosis.notes.order_by(|group| Reverse(group.main().episode.attempts));
        }
        for section in diagnosis.sections_mut() {
            section.order_by(EntryGroup::is_over);
            for (number, group) in (1..).zip(section) {
                group.number = Some(number);
            }
        }
        diagnosis
    }

    /// Keeps the entries of which a problem is wanted, even if that is only a related one. They keep their numbers.
    pub fn retain(&mut self, is_wanted: impl Fn(&Diagnosed) -> bool) {
        for section in self.sections_mut() {
            section.retain(|group| group.all_members().any(&is_wanted));
        }
    }

    fn sections_mut(&mut self) -> [&mut Vec<EntryGroup<'a>>; 4] {
        [
            &mut self.problems,
            &mut self.warnings,
            &mut self.resolved,
            &mut self.notes,
        ]
    }

    /// The sections in the order of the report.
    pub fn sections(&self) -> [&[EntryGroup<'a>]; 4] {
        [&self.problems, &self.warnings, &self.resolved, &self.notes]
    }
}

/// The problems that make one entry of the report.
#[derive(Clone, Debug)]
pub struct EntryGroup<'a> {
    /// The problems with the same cause or symptom, in the order in which they began. Never empty.
    pub members: Vec<&'a Diagnosed>,
    /// The entries that likely follow from this one.
    pub related: Vec<EntryGroup<'a>>,
    /// The position in its section of the whole report, from 1; `None` if it is in no section.
    pub number: Option<u32>,
    /// Whether its server or node has had a later outage, and was not seen to recover from that.
    pub has_later_outage: bool,
}

impl<'a> EntryGroup<'a> {
    /// The problem that provides the wording.
    pub fn main(&self) -> &'a Diagnosed {
        self.members[0]
    }

    /// The problems of this entry, and then those of the related ones.
    pub fn all_members(&self) -> impl Iterator<Item = &'a Diagnosed> {
        let related = self.related.iter().flat_map(|related| &related.members);
        self.members.iter().chain(related).copied()
    }

    /// The occurrences of a member that the text of the entry describes. Returns `None` if they are of another rule: two
    /// rules may find the same cause, in a request and in its error response, and that is one occurrence.
    pub fn observation_of(&self, member: &'a Diagnosed) -> Option<&'a LoggedFinding> {
        let observed = match (self.main().explained_symptom(), &member.symptom) {
            (Some(_), Some(symptom)) => symptom,
            _ => &member.headline,
        };
        if observed.rule == self.main().described().rule {
            Some(observed)
        } else {
            None
        }
    }

    /// Whether all problems of the entry lie in the past.
    pub fn is_over(&self) -> bool {
        self.members.iter().all(|member| member.is_over)
    }

    /// Whether two entries are not known to be about different clusters.
    fn may_share_cluster(&self, other: &EntryGroup, state: &State) -> bool {
        let clusters = self.main().cluster(state).zip(other.main().cluster(state));
        clusters.is_none_or(|(own, other)| own == other)
    }

    /// Whether two entries are about different brokers with the same symptom. Neither follows from the other.
    fn is_peer_of(&self, other: &EntryGroup) -> bool {
        let own = self.main();
        let other = other.main();
        let are_brokers =
            own.component.kind() == ComponentKind::Broker && other.component.kind() == ComponentKind::Broker;
        are_brokers && own.component != other.component && own.headline.rule == other.headline.rule
    }

    /// The first and the last frame. A problem that goes on has no last frame, unless it only does so because nothing
    /// can end it: a wrong setting that was seen once is not the reason for all that happens later.
    fn frames(&self) -> std::ops::RangeInclusive<u32> {
        let mut first = u32::MAX;
        let mut last = 0;
        for member in &self.members {
            let problem = member.symptom.as_ref().unwrap_or(&member.headline);
            let ended_at = member
                .recovery()
                .map_or(problem.occurrences.last.frame, |recovery| recovery.at.frame);
            first = first.min(problem.occurrences.first.frame);
            let is_permanent = member.symptom.is_none() && !member.headline.rule.can_end;
            last = last.max(if member.is_ongoing && !is_permanent {
                u32::MAX
            } else {
                ended_at
            });
        }
        first..=last
    }
}

/// Joins the problems whose headlines say the same about different clients or partitions, and keeps their order.
/// Different SASL users stay apart. A problem whose user is unknown joins the first user with the same words.
pub fn group_by_cause<'a>(problems: impl Iterator<Item = &'a Diagnosed>) -> Vec<EntryGroup<'a>> {
    let mut groups: Vec<EntryGroup> = Vec::new();
    let mut indexes = HashMap::default();
    let mut first_users = HashMap::default();
    for problem in problems {
        let wording = problem.headline.text.wording();
        let user = problem.headline.text.user();
        let other_user = user.filter(|user| first_users.entry(wording).or_insert(*user) != user);
        let index = *indexes.entry((wording, other_user)).or_insert(groups.len());
        if index == groups.len() {
            groups.push(EntryGroup {
                members: Vec::new(),
                related: Vec::new(),
                number: None,
                has_later_outage: false,
            });
        }
        groups[index].members.push(problem);
    }
    for group in &mut groups {
        group.members.order_by(|member| (order(member), rank_in_time(member)));
    }
    groups
}

/// Among equal problems, one that goes on provides the wording, or else one that was minutes longer than the others.
fn rank_in_time(problem: &Diagnosed) -> Option<Reverse<u64>> {
    if problem.is_ongoing {
        return None;
    }
    let minutes = problem.episode.longest_span().as_secs_f64() / 60.0;
    Some(Reverse(minutes as u64))
}

/// Folds the symptoms that follow from a violation of the protocol under its entry.
fn add_consequences<'a>(entries: &mut [EntryGroup<'a>], consequences: &[&'a Diagnosed]) {
    let mut by_violation: HashMap<Option<FindingId>, Vec<&Diagnosed>> = HashMap::default();
    for consequence in consequences {
        by_violation
            .entry(consequence.follows_from)
            .or_default()
            .push(consequence);
    }
    for entry in entries.iter_mut().filter(|entry| entry.main().is_violation()) {
        let keys = entry.members.iter().map(|member| Some(member.headline.id));
        entry.related = group_by_cause(keys.filter_map(|key| by_violation.remove(&key)).flatten());
    }
}

/// The position of a problem in the report: the culprit before its victims, and a cause before a symptom.
pub(crate) fn order(problem: &Diagnosed) -> impl Ord + use<> {
    let headline = &problem.headline;
    let kind = if headline.rule.blames_endpoint {
        ComponentKind::Endpoint
    } else if problem.is_outage() {
        problem.component.kind().min(ComponentKind::Endpoint)
    } else {
        problem.component.kind()
    };
    let is_cause = headline.certainty() != Certainty::Symptom;
    // The nodes of a cluster depend on each other, so among them a cause counts for more than the kind.
    let is_cause_in_cluster = is_cause && kind <= ComponentKind::Broker;
    // A violation of the protocol follows from nothing else.
    let is_root = is_cause_in_cluster || problem.is_violation();
    // A client whose requests are rejected for a proven reason also holds up its group.
    let is_rejected = headline.certainty() == Certainty::Proven && headline.rule.group == ExpertGroup::Response;
    let kind = if is_rejected {
        kind.min(ComponentKind::Group)
    } else {
        kind
    };
    (
        problem.status,
        problem.is_consequence(),
        if is_root { None } else { Some(kind) },
        Reverse(headline.rule.severity),
        headline.certainty(),
        problem.headline.rule.is_only_in_report(),
        // People have read the error in a log.
        headline.rule.group != ExpertGroup::Response,
        // A stall shows that something has waited, but not for what.
        problem.episode.is_snapshot(),
    )
}

/// Folds each entry under an earlier one with which it shares an entity and overlaps in time. Of the resolved entries and
/// the notes, only consequences, pauses and the waits during an outage are folded.
fn fold<'a>(groups: Vec<EntryGroup<'a>>, state: &State) -> Vec<EntryGroup<'a>> {
    let mut culprits: Vec<TimedEntry> = Vec::new();
    let mut by_entity: HashMap<Entity, Vec<usize>> = HashMap::default();
    for group in groups {
        let links = Links::of(&group, state);
        let entry = TimedEntry::new(group);
        let first_sharing = |entity: &Entity| {
            let indexes = by_entity.get(entity)?.iter().copied();
            let is_culprit = |index: &usize| {
                let other = &culprits[*index];
                let is_same = !entity.is_in_each_cluster() || entry.group.may_share_cluster(&other.group, state);
                is_same && entry.may_follow_from(other)
            };
            indexes.filter(is_culprit).min()
        };
        let sought = links.named.iter().chain(&links.depends_on);
        let culprit = sought.filter_map(first_sharing).min();

        // What waits for a victim of an outage also waits for that outage.
        let is_wait = entry.group.main().is_unexplained_wait();
        let passes_on = culprit.is_none_or(|index| culprits[index].group.main().is_outage() && is_wait);
        let index = culprit.unwrap_or(culprits.len());
        if passes_on {
            for entity in links.named.union(&links.disturbs) {
                let indexes = by_entity.entry(*entity).or_default();
                if indexes.len() < MAX_CULPRITS && !indexes.contains(&index) {
                    indexes.push(index);
                }
            }
        }
        match culprit {
            Some(index) => culprits[index].add_related(entry),
            None => culprits.push(entry),
        }
    }
    culprits.into_iter().map(|culprit| culprit.group).collect()
}

/// An entry with the part of the capture that it covers.
struct TimedEntry<'a> {
    group: EntryGroup<'a>,
    frames: std::ops::RangeInclusive<u32>,
    /// The time of the first failure.
    first_seen: Timestamp,
    /// The time of the last failure.
    last_seen: Timestamp,
    is_over: bool,
}

impl<'a> TimedEntry<'a> {
    fn new(group: EntryGroup<'a>) -> TimedEntry<'a> {
        let starts = group.members.iter().map(|member| member.episode.first.at.time);
        let ends = group.members.iter().map(|member| member.episode.last.at.time);
        TimedEntry {
            frames: group.frames(),
            first_seen: starts.min().unwrap_or_default(),
            last_seen: ends.max().unwrap_or_default(),
            is_over: group.is_over(),
            group,
        }
    }

    /// Whether the entry may follow from another one, with which it shares an entity.
    fn may_follow_from(&self, other: &TimedEntry) -> bool {
        let overlaps = other.frames.start() <= self.frames.end() && self.frames.start() <= other.frames.end();
        // What goes on must not be hidden under what is long over.
        let outlasts = !self.is_over && other.is_over && self.last_seen > other.last_seen + STALE;
        let culprit = other.group.main();
        let is_delay = culprit.is_outage() || culprit.episode.symptom.is_consequence;
        let own = self.group.main();
        let is_proven_rejection = own.is_rejection() && own.headline.certainty() == Certainty::Proven;
        // No outage or slowness explains a wrong password, and no error of one client takes a server away.
        let is_independent = (is_delay && is_proven_rejection)
            || (own.is_outage() && culprit.is_rejection())
            || (culprit.is_outage() && self.has_stopped_before(other.first_seen));
        overlaps && !outlasts && !is_independent && !self.group.is_peer_of(&other.group)
    }

    /// Whether the failures of the entry had stopped well before an outage began.
    fn has_stopped_before(&self, began: Timestamp) -> bool {
        let main = self.group.main();
        let is_held = main.is_ongoing && main.episode.persistence() == Persistence::Held;
        !is_held && !main.is_outage() && self.last_seen + STALE < began
    }

    /// Folds another entry under this one.
    fn add_related(&mut self, other: TimedEntry<'a>) {
        // A leader only drops a follower long after their link has broken. What began still earlier is another outage.
        if other.group.main().is_outage() && self.first_seen - other.first_seen <= MAX_ISR_SHRINK_DELAY {
            self.first_seen = self.first_seen.min(other.first_seen);
            self.frames = *self.frames.start().min(other.frames.start())..=*self.frames.end();
        }
        self.group.related.push(other.group);
    }
}

/// The address and the node at which a problem shows, as far as they are known.
fn place_of(problem: &Diagnosed, state: &State) -> [Option<Entity>; 2] {
    let server = problem.server();
    let node = problem.component.node_id().or_else(|| state.node_at(server?));
    [server.map(Entity::UnavailableServer), node.map(Entity::UnreachableNode)]
}

/// Sets [`EntryGroup::has_later_outage`].
fn mark_later_outages(groups: &mut [EntryGroup], problems: &[Diagnosed], state: &State) {
    let mut last_failures: HashMap<(Option<ClusterKey>, Entity), Timestamp> = HashMap::default();
    for outage in problems
        .iter()
        .filter(|problem| problem.is_outage() && problem.recovery().is_none())
    {
        for place in place_of(outage, state).into_iter().flatten() {
            let last = last_failures.entry((outage.cluster(state), place)).or_default();
            *last = outage.episode.last.at.time.max(*last);
        }
    }
    for group in groups {
        let Some(recovery) = group.main().recovery() else {
            continue;
        };
        let cluster = group.main().cluster(state);
        let mut places = place_of(group.main(), state).into_iter().flatten();
        group.has_later_outage = places.any(|place| last_failures.get(&(cluster, place)) > Some(&recovery.at.time));
    }
}

/// The id of the node that cannot reach another one in an outage. It lacks that one as a follower, or as its controller.
fn cut_off_node(problem: &Diagnosed, state: &State) -> Option<i32> {
    let client = problem.episode.involved.client.or(problem.component.client())?;
    let is_application = client.id.is_some() && state.role_of(client) == ClientRole::Application;
    if !problem.is_outage() || is_application {
        return None;
    }
    state.endpoints.servers.only_follower_on(client.host)
}

/// Something that two problems can have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Entity {
    /// A broker or controller.
    Node(i32),
    Server(Endpoint),
    /// A port of the local host, which has several names and addresses.
    Loopback(u16),
    Partition(TopicPartition),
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
    /// The followers, as what keeps the ISRs full.
    Followers,
    /// The quorum, as what all nodes need.
    Quorum,
}

impl Entity {
    /// Whether each cluster has its own entity of this name.
    const fn is_in_each_cluster(self) -> bool {
        matches!(
            self,
            Entity::Node(_) | Entity::UnreachableNode(_) | Entity::Followers | Entity::Quorum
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
struct Links {
    /// The components, and what the words name. These link in both directions.
    named: HashSet<Entity>,
    /// The entities from whose faults a bare symptom may follow.
    depends_on: HashSet<Entity>,
    /// The entities that a fault may hold up, although it does not name them.
    disturbs: HashSet<Entity>,
}

impl Links {
    /// The links of all problems of an entry.
    fn of(group: &EntryGroup, state: &State) -> Links {
        let main = group.main();
        let is_foldable = main.status <= Status::Degraded || main.is_consequence() || main.episode.is_pause();
        let mut links = Links::default();
        // A violation of the protocol already has its consequences, and follows from nothing else.
        for member in group.members.iter().filter(|member| !member.is_violation()) {
            links.add_outage(member, state);
            if is_foldable {
                links.add_named(member, state);
                links.add_dependencies(member, state);
            }
        }
        links
    }

    /// Adds the nodes that an outage takes away, and the one that a wait depends on.
    fn add_outage(&mut self, problem: &Diagnosed, state: &State) {
        let [server, node] = place_of(problem, state);
        if problem.is_outage() {
            self.disturbs.extend(node);
            self.disturbs
                .extend(cut_off_node(problem, state).map(Entity::UnreachableNode));
        }
        if problem.is_outage() || (problem.is_unexplained_wait() && problem.status <= Status::Degraded) {
            self.disturbs.extend(server);
        }
        if problem.is_unexplained_wait() {
            self.depends_on.extend(node);
            self.depends_on.extend(server);
        }
    }

    /// Adds the component of a problem, and the entities that its words name.
    fn add_named(&mut self, problem: &Diagnosed, state: &State) {
        self.named.insert(Entity::Component(problem.component.as_counted()));
        for explained in problem.symptom.iter().chain([&problem.headline]) {
            let Occasion {
                component, involved, ..
            } = explained.occasion;
            self.named.extend(component.node_id().map(Entity::Node));
            self.named.extend(involved.target.map(Entity::Partition));
            for (_, argument) in explained.text.values() {
                match *argument {
                    Argument::Node(id) => _ = self.named.insert(Entity::Node(id)),
                    Argument::Target(target) => _ = self.named.insert(Entity::Partition(target)),
                    Argument::Name(name) if name.kind() == NameKind::Group => {
                        _ = self.named.insert(Entity::Group(name));
                    }
                    Argument::Machine(server) if server.port != 0 => {
                        self.named.insert(Entity::server(server, state));
                        let advertised = state.endpoints.advertised.find(server, &state.names);
                        let broker = advertised
                            .filter(|found| found.is_certain)
                            .and_then(|found| found.broker);
                        self.named.extend(broker.map(Entity::Node));
                    }
                    _ => {}
                }
            }
        }
    }

    /// Adds what the roles imply: a client waits because of its other faults, a broker's clients wait for its followers,
    /// an ISR needs them, too, and all nodes need the quorum.
    fn add_dependencies(&mut self, problem: &Diagnosed, state: &State) {
        let client = problem.episode.involved.client.or(problem.component.client());
        // A key without a client id may only stand for a host whose requests were not read.
        let is_client = |client: &ClientKey| client.id.is_some() || state.connections_of(*client).next().is_some();
        if let Some(client) = client.filter(is_client) {
            self.disturbs.insert(Entity::Client(client));
            if problem.is_consequence() {
                self.depends_on.insert(Entity::Client(client));
            }
            if state.role_of(client) == ClientRole::Follower {
                let leader = problem.headline.occasion.involved.server;
                self.disturbs.extend(leader.map(|leader| Entity::Host(leader.host)));
            }
        }
        if problem.is_consequence() {
            let server = problem.episode.involved.server;
            self.depends_on.extend(server.map(|server| Entity::Host(server.host)));
        }

        let is_follower = client.is_some_and(|client| state.role_of(client) == ClientRole::Follower);
        if is_follower || problem.component.node_id().is_some() {
            self.disturbs.insert(Entity::Followers);
        } else if problem.is_consequence() && problem.component.kind() == ComponentKind::Partition {
            self.depends_on.insert(Entity::Followers);
        }

        if matches!(problem.component, Component::Quorum(_)) {
            self.disturbs.insert(Entity::Quorum);
        } else if problem.component.node_id().is_some() && problem.headline.certainty() == Certainty::Symptom {
            self.depends_on.insert(Entity::Quorum);
        }
    }
}
