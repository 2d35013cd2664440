//! Narrows a report to some clients, groups or topics. This only selects problems, rows and events of the whole report, so
//! it cannot change how they are judged.

use std::io;

use foldhash::HashSet;
use kraft_diagnosis::{Component, ComponentKind, JudgedEpisode, LoggedFinding};
use kraft_protocol::util::text::write_text;
use kraft_protocol::util::{Name, NameKind, RedactableText, TextSink, similar_names};
use kraft_state::facts::ClientKey;
use kraft_state::{MemberLabel, ReaderId, State};
use smallvec::SmallVec;

use crate::words::unnamed_topics;

/// The clients, groups and topics that a report is narrowed to.
///
/// An entry, a row or an event has to match one name of each list that is not empty. A client also matches its groups and
/// its topics, and the reverse. What is about brokers and controllers always stays, because all clients depend on them.
///
/// ```
/// # mod kraft { pub use {kraft_capture::Reader, kraft_report::Narrowing}; }
/// # std::env::set_current_dir("../..")?;
/// let mut narrowing = kraft::Narrowing::default();
/// narrowing.topics.push("orders".into());
/// let report = kraft::Reader::new().file("captures/records/shop.pcap").narrowed_report(&narrowing)?;
/// assert_eq!(report.tables["topics"].len(), 1);
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Narrowing {
    /// Each is a client id, `ID@ADDRESS` for one of several clients with that id, or an IP address for all its clients.
    pub clients: Vec<String>,
    /// Group ids.
    pub groups: Vec<String>,
    /// Names of topics, or topic ids in Kafka's form.
    pub topics: Vec<String>,
}

impl Narrowing {
    /// Whether nothing is named, so that the whole report stays.
    pub fn is_empty(&self) -> bool {
        self.clients.is_empty() && self.groups.is_empty() && self.topics.is_empty()
    }
}

/// The client, the group and the topic that something is about. Without any, it is about the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Labels {
    /// The client. One without an id stands for its host.
    pub client: Option<ClientKey>,
    /// The group id.
    pub group: Option<Name>,
    /// The topic, under its latest name.
    pub topic: Option<Name>,
}

impl Labels {
    /// The labels of something that is only about this client.
    pub fn client(client: ClientKey) -> Labels {
        Labels {
            client: Some(client),
            ..Labels::default()
        }
    }

    /// The labels of something that is only about this group.
    pub fn group(group: Name) -> Labels {
        Labels {
            group: Some(group),
            ..Labels::default()
        }
    }

    /// The labels of a consumer or a share group. A replica has none.
    pub(crate) fn reader(reader: ReaderId) -> Labels {
        match reader {
            ReaderId::Consumer(client) => Labels::client(client),
            ReaderId::ShareGroup(group) => Labels::group(group),
            ReaderId::Replica(_) => Labels::default(),
        }
    }

    /// Adds a client.
    pub(crate) const fn with_client(mut self, client: ClientKey) -> Labels {
        self.client = Some(client);
        self
    }

    /// Adds a topic, which may be the placeholder of an id.
    pub(crate) fn with_topic(mut self, topic: Name, state: &State) -> Labels {
        self.topic = Some(state.names.resolve_placeholder(topic));
        self
    }

    /// The cluster id of the group or the topic, if another cluster has one with the same name.
    pub(crate) fn distinct_cluster(self, state: &State) -> Option<Name> {
        let mut names = self.group.into_iter().chain(self.topic);
        names.find_map(|name| state.names.namespaces().distinct_cluster(name))
    }

    pub(crate) fn of_component(component: Component, state: &State) -> Labels {
        if is_of_cluster(component) {
            return Labels::default();
        }
        Labels {
            client: component.client(),
            group: component.group(),
            topic: component
                .target()
                .map(|target| state.names.resolve_placeholder(target.topic)),
        }
    }

    /// The labels of a finding about a component: those of the component, and those of each client that it affects.
    pub(crate) fn of_finding(logged: &LoggedFinding, component: Component, state: &State) -> SmallVec<Labels, 2> {
        let mut own = Labels::of_component(component, state);
        if is_of_cluster(component) {
            return SmallVec::from([own]);
        }
        let concerned = logged.finding.concerns();
        let target = logged.origin.attributes.target.or(concerned.target());
        if let (None, Some(target)) = (own.topic, target) {
            own = own.with_topic(target.topic, state);
        }
        own.group = own.group.or(concerned.groups.first().copied());
        let affected = logged.affected().filter_map(Component::client);
        affected.map(|client| own.with_client(client)).chain([own]).collect()
    }

    /// The labels by which a narrowed report selects a problem.
    pub fn of_problem(problem: &JudgedEpisode, state: &State) -> SmallVec<Labels, 2> {
        Labels::of_finding(&problem.headline, problem.component, state)
    }
}

/// Whether a component is a broker, a controller, or their quorum.
fn is_of_cluster(component: Component) -> bool {
    component.node_id().is_some() || component.kind() == ComponentKind::Quorum
}

/// A set of clients, groups and topics.
#[derive(Debug, Default)]
pub(crate) struct LabelSet {
    clients: HashSet<ClientKey>,
    /// The hosts of the clients.
    hosts: HashSet<Name>,
    /// The client ids that count on any host. A client that is only seen in forwarded requests is not among the clients
    /// of the state, so it can only be matched by its id.
    client_ids: HashSet<Name>,
    groups: HashSet<Name>,
    topics: HashSet<Name>,
}

impl LabelSet {
    fn insert(&mut self, labels: Labels) {
        self.clients.extend(labels.client);
        self.hosts.extend(labels.client.map(|client| client.host));
        self.groups.extend(labels.group);
        self.topics.extend(labels.topic);
    }

    /// Whether the set has the label of this kind; `None` if there is no such label.
    fn has(&self, kind: LabelKind, labels: Labels) -> Option<bool> {
        Some(match kind {
            LabelKind::Client => match labels.client? {
                ClientKey { host, id: None } => self.hosts.contains(&host),
                ClientKey { id: Some(id), .. } if self.client_ids.contains(&id) => true,
                client => self.clients.contains(&client),
            },
            LabelKind::Group => self.groups.contains(&labels.group?),
            LabelKind::Topic => self.topics.contains(&labels.topic?),
        })
    }

    /// Whether the set has a topic whose id the capture does not show.
    fn lacks_topic_ids(&self, state: &State) -> bool {
        let mut with_id: HashSet<Name> = state.names.topics_with_id();
        with_id.extend(state.names.topic_placeholders());
        !self.topics.is_subset(&with_id)
    }

    /// Whether something belongs to the set. The label of the kind `first` decides. Without that label, the group, the
    /// client or the topic decides, in this order. Something without any label always belongs to the set.
    pub(crate) fn contains(&self, labels: Labels, first: LabelKind) -> bool {
        let kinds = [first, LabelKind::Group, LabelKind::Client, LabelKind::Topic];
        let decision = kinds.into_iter().find_map(|kind| self.has(kind, labels));
        decision.unwrap_or(true)
    }
}

/// One of the three [`Labels`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LabelKind {
    Client,
    Group,
    Topic,
}

impl LabelKind {
    const fn noun(self) -> &'static str {
        match self {
            LabelKind::Client => "client",
            LabelKind::Group => "group",
            LabelKind::Topic => "topic",
        }
    }

    /// Each way to name something of this kind in the capture.
    fn spellings(self, state: &State) -> Vec<Spelling> {
        let names = &state.names;
        let spell = |name: Name, labels| Spelling {
            name,
            host: None,
            labels,
        };
        let mut spellings = Vec::new();
        match self {
            LabelKind::Client => {
                spellings.extend(state.client_keys().flat_map(Spelling::of_client));
                spellings.extend(names.all(NameKind::Client).map(|id| spell(id, Labels::default())));
            }
            LabelKind::Group => {
                let groups = names.all(NameKind::Group);
                spellings.extend(groups.map(|group| spell(group, Labels::group(group))));
            }
            LabelKind::Topic => {
                let topics = names.all(NameKind::Topic).chain(names.topic_placeholders());
                spellings.extend(topics.map(|topic| spell(topic, Labels::default().with_topic(topic, state))));
            }
        }
        spellings
    }
}

/// A name that the user may give, and what it stands for.
struct Spelling {
    name: Name,
    /// The host after an `@`.
    host: Option<Name>,
    labels: Labels,
}

impl Spelling {
    /// The ways to name a client: `ID`, `ID@ADDRESS` and `ADDRESS`.
    fn of_client(client: ClientKey) -> impl Iterator<Item = Spelling> {
        let labels = Labels::client(client);
        let parts = [
            (client.id, None),
            (client.id, Some(client.host)),
            (Some(client.host), None),
        ];
        parts.into_iter().filter_map(move |(name, host)| {
            Some(Spelling {
                name: name?,
                host,
                labels,
            })
        })
    }

    fn text(&self, state: &State) -> String {
        let mut bytes = state.names.bytes(self.name).to_vec();
        if let Some(host) = self.host {
            bytes.push(b'@');
            bytes.extend_from_slice(&state.names.bytes(host));
        }
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Whether `typed` is the name as it was sent, or as a report shows it: a very long one lacks its middle there.
    fn matches(&self, typed: &str, state: &State) -> bool {
        let mut shown = RedactableText::default();
        self.write(state, &mut shown);
        shown.text == typed || self.text(state) == typed
    }

    fn write(&self, state: &State, out: &mut RedactableText) {
        state.names.write(self.name, out);
        if let Some(host) = self.host {
            out.text().push('@');
            state.names.write(host, out);
        }
    }
}

/// Selects clients by the names of [`Narrowing::clients`] while a capture is read. The default selects all.
#[derive(Clone, Debug, Default)]
pub struct ClientFilter {
    /// Each name, and whether it has selected a client.
    names: Vec<(String, bool)>,
}

impl ClientFilter {
    /// Adds a client id, `ID@ADDRESS` or an address.
    pub fn add(&mut self, name: String) {
        self.names.push((name, false));
    }

    /// Whether no client is named, so that all are selected.
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// Whether a client is selected.
    pub fn selects(&mut self, client: ClientKey, state: &State) -> bool {
        let mut is_selected = self.is_empty();
        for (name, has_selected) in &mut self.names {
            if Spelling::of_client(client).any(|spelling| spelling.matches(name, state)) {
                *has_selected = true;
                is_selected = true;
            }
        }
        is_selected
    }

    /// Checks the names at the end of the capture.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidInput`] if a name matches nothing.
    pub fn require_known(&self, state: &State) -> io::Result<()> {
        for (name, has_selected) in &self.names {
            if !has_selected {
                Scope::default().look_up(LabelKind::Client, std::slice::from_ref(name), state)?;
            }
        }
        Ok(())
    }
}

/// The part of a capture that a [`Narrowing`] names. The default is the whole capture.
#[derive(Debug, Default)]
pub struct Scope {
    /// For each kind of names: the named things, with all that they use or that uses them.
    parts: Vec<(LabelKind, LabelSet)>,
    /// Whether a topic that is only known by its id may be one of those in the scope.
    lacks_topic_ids: bool,
    /// The topic ids without a name that clients use and that are not selected, if a topic is selected by its name.
    pub(crate) unnamed_topics: Vec<Name>,
    /// The names in words: `client a or b, topic orders`.
    description: RedactableText,
}

impl Scope {
    /// Looks up the names in the state at the end of the capture.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidInput`] if a name matches nothing, or if the names of different kinds have nothing in common.
    pub fn new(narrowing: &Narrowing, state: &State) -> io::Result<Scope> {
        let mut scope = Scope::default();
        let lists = [
            (LabelKind::Client, &narrowing.clients),
            (LabelKind::Group, &narrowing.groups),
            (LabelKind::Topic, &narrowing.topics),
        ];
        for (kind, wanted) in lists {
            if !wanted.is_empty() {
                let named = scope.look_up(kind, wanted, state)?;
                if named.topics.iter().any(|topic| topic.kind() == NameKind::Topic) {
                    scope.unnamed_topics = unnamed_topics_in_use(state);
                    scope.unnamed_topics.retain(|id| !named.topics.contains(id));
                }
                scope.parts.push((kind, with_uses(kind, named, state)));
            }
        }
        scope.lacks_topic_ids = scope.parts.iter().any(|(_, set)| set.lacks_topic_ids(state));
        if scope.parts.len() > 1 && !scope.has_any_user(state) {
            let message = format!("Nothing in the capture matches all of {}", scope.description.text);
            return Err(no_match(message, &scope.unnamed_topics, state));
        }
        Ok(scope)
    }

    /// Whether any client or group is in the scope. An evicted one may have been.
    fn has_any_user(&self, state: &State) -> bool {
        let clients = state.clients.all.iter().map(|(client, _)| Labels::client(client));
        let groups = state.groups.all.iter().map(|(group, _)| Labels::group(group));
        state.evicted.count() > 0 || clients.chain(groups).any(|labels| self.contains(labels))
    }

    /// Finds the things with these names, and adds the names to the description.
    fn look_up(&mut self, kind: LabelKind, wanted: &[String], state: &State) -> io::Result<LabelSet> {
        let spellings = kind.spellings(state);
        let comma = if self.parts.is_empty() { "" } else { ", " };
        self.description.text += &format!("{comma}{} ", kind.noun());

        let mut named = LabelSet::default();
        for (index, name) in wanted.iter().enumerate() {
            let matches: Vec<&Spelling> = spellings.iter().filter(|known| known.matches(name, state)).collect();
            let Some(first) = matches.first() else {
                return Err(unknown_name(kind, name, &spellings, state));
            };
            if index > 0 {
                self.description.text += " or ";
            }
            first.write(state, &mut self.description);
            for spelling in matches {
                named.insert(spelling.labels);
                if kind == LabelKind::Client && spelling.labels.client.is_none() {
                    named.client_ids.insert(spelling.name);
                }
            }
        }
        Ok(named)
    }

    /// The names in words; `None` for the whole capture.
    pub(crate) fn description(&self) -> Option<&RedactableText> {
        if self.parts.is_empty() {
            None
        } else {
            Some(&self.description)
        }
    }

    /// Whether something with these labels is in the scope.
    pub fn contains(&self, labels: Labels) -> bool {
        self.parts.iter().all(|(kind, set)| set.contains(labels, *kind))
    }

    /// Whether a component counts for the scope. That a follower reads a partition says nothing about its clients.
    pub(crate) fn has_component(&self, component: Component, state: &State) -> bool {
        let is_follower = matches!(component, Component::Reader(ReaderId::Replica(_), _));
        self.parts.is_empty() || (!is_follower && self.contains(Labels::of_component(component, state)))
    }

    /// Whether a problem is in the scope, or may be because its topic is only known by id. Hiding such a problem could
    /// wrongly suggest that the selected topic is fine.
    pub(crate) fn has_problem(&self, problem: &JudgedEpisode, state: &State) -> bool {
        let is_contained = |labels: &Labels| self.contains(*labels) || self.may_contain(*labels);
        self.parts.is_empty() || Labels::of_problem(problem, state).iter().any(is_contained)
    }

    /// Whether something would be in the scope if its topic id stood for one of the topics in it.
    fn may_contain(&self, labels: Labels) -> bool {
        let is_unnamed = labels.topic.is_some_and(|topic| topic.kind() == NameKind::Id);
        let without_topic = Labels { topic: None, ..labels };
        let mut others = self.parts.iter().filter(|(kind, _)| *kind != LabelKind::Topic);
        self.lacks_topic_ids && is_unnamed && others.all(|(kind, set)| set.contains(without_topic, *kind))
    }

    /// The scope of one group, or else of one topic; `None` if the labels have neither.
    pub fn around(labels: Labels, state: &State) -> Option<Scope> {
        let kind = match labels {
            Labels { group: Some(_), .. } => LabelKind::Group,
            Labels { topic: Some(_), .. } => LabelKind::Topic,
            _ => return None,
        };
        let mut named = LabelSet::default();
        named.insert(labels);
        Some(Scope {
            parts: vec![(kind, with_uses(kind, named, state))],
            ..Scope::default()
        })
    }
}

/// Adds everything that occurs together with one of the `named` things of this kind.
fn with_uses(kind: LabelKind, mut named: LabelSet, state: &State) -> LabelSet {
    let mut uses = topic_uses(state);
    uses.extend(group_uses(state));
    // A client without an id would stand for all clients of its host.
    let is_named = |labels: &Labels| match kind {
        LabelKind::Client => labels.client.is_some_and(|client| named.clients.contains(&client)),
        _ => named.has(kind, *labels) == Some(true),
    };
    let (direct, others): (Vec<Labels>, Vec<Labels>) = uses.into_iter().partition(is_named);
    for labels in direct {
        named.insert(labels);
    }
    // The capture may only show that a client is in a group, and that this group reads a topic.
    for labels in others {
        match (kind, labels.client, labels.topic) {
            _ if named.has(LabelKind::Group, labels) != Some(true) => {}
            (LabelKind::Topic, Some(_), None) | (LabelKind::Client, None, Some(_)) => named.insert(labels),
            _ => {}
        }
    }
    named
}

/// The topics that each client or share group has produced to, has consumed, or has last looked up.
fn topic_uses(state: &State) -> Vec<Labels> {
    let produced = state.partitions.produced.iter().map(|(key, _)| key);
    let attempted = state.partitions.producer_accounts.iter().map(|(key, _)| key);
    let consumed = state.partitions.consumed.iter().map(|(key, _)| key);
    let mut uses = Vec::new();
    for (client, target) in produced.chain(attempted).chain(consumed) {
        uses.push(Labels::client(client).with_topic(target.topic, state));
    }
    for ((client, topic), ()) in state.partitions.unanswered_fetches.iter() {
        uses.push(Labels::client(client).with_topic(topic, state));
    }
    for ((reader, target), _) in state.partitions.reader_accounts.iter() {
        uses.push(Labels::reader(reader).with_topic(target.topic, state));
    }
    for (key, client) in state.clients.all.iter() {
        uses.extend(client.topic.map(|topic| Labels::client(key).with_topic(topic, state)));
    }
    uses
}

/// The placeholders of the topic ids without a name that clients or groups use, in the order of the capture. Such an id
/// may even belong to a topic whose current id is known, if that topic was deleted and recreated.
fn unnamed_topics_in_use(state: &State) -> Vec<Name> {
    let uses = topic_uses(state).into_iter().chain(group_uses(state));
    let of_clients = uses.filter(|labels| labels.client.is_some() || labels.group.is_some());
    let mut ids: Vec<Name> = of_clients.filter_map(|labels| labels.topic).collect();
    ids.retain(|topic| topic.kind() == NameKind::Id);
    ids.sort_unstable();
    ids.dedup();
    ids
}

/// The present and past members of each group, and its topics.
fn group_uses(state: &State) -> Vec<Labels> {
    let mut uses = Vec::new();
    for (name, group) in state.groups.all.iter() {
        for member in group.members.all().values() {
            let labels = Labels::group(name).with_client(member.client);
            let topics = member.subscription.iter().flat_map(|topics| topics.iter());
            uses.push(labels);
            uses.extend(topics.map(|topic| labels.with_topic(*topic, state)));
        }
        uses.extend(group.last_joined.map(|client| Labels::group(name).with_client(client)));
        let consumed = group.partitions.all().iter().map(|(target, _)| target.topic);
        for topic in consumed.chain(group.subscribed.iter().map(|(topic, ())| topic)) {
            uses.push(Labels::group(name).with_topic(topic, state));
        }
    }
    for rebalance in state.groups.rebalances.past() {
        for assignee in rebalance.assignees.values() {
            if let MemberLabel::Client(client) = assignee.member {
                uses.push(Labels::group(rebalance.group).with_client(client));
            }
        }
    }
    for (key, client) in state.clients.all.iter() {
        // Monitoring tools look up groups, too. So a FindCoordinator request only links a client to a group that the
        // state has not seen otherwise.
        let sought = client.coordinator_group.filter(|group| !state.has_seen_group(*group));
        uses.extend(
            client
                .group()
                .or(sought)
                .map(|group| Labels::group(group).with_client(key)),
        );
    }
    uses
}

/// The error for a name that matches nothing.
fn unknown_name(kind: LabelKind, wanted: &str, spellings: &[Spelling], state: &State) -> io::Error {
    let noun = kind.noun();
    let comparable = spellings
        .iter()
        .filter(|known| known.host.is_some() == wanted.contains('@'));
    let known: Vec<String> = comparable.map(|known| known.text(state)).collect();
    let advice = match similar_names(wanted, &known)[..] {
        [] if spellings.is_empty() => format!("No {noun} could be read at all"),
        [] => format!("The {noun}s table lists them"),
        ref similar => format!("Similar: {}", similar.join(", ")),
    };
    let mut message = String::new();
    write_text(
        format!("The capture has no {noun} {wanted}. {advice}").as_bytes(),
        &mut message,
    );
    match kind {
        LabelKind::Topic => no_match(message, &unnamed_topics_in_use(state), state),
        _ => no_match(message, &[], state),
    }
}

/// The error for names that select nothing, although they may stand for one of the `unnamed` topic ids.
fn no_match(mut message: String, unnamed: &[Name], state: &State) -> io::Error {
    if !unnamed.is_empty() {
        let caveat = unnamed_topics::describe(unnamed, &state.names);
        message += &format!(". {caveat}. {}", unnamed_topics::REMEDY);
    }
    io::Error::new(io::ErrorKind::InvalidInput, message)
}
