//! An entry of the report: one cause, with everyone whom it affects.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::ops::Range;

use foldhash::{HashMap, HashSet};
use kraft_diagnosis::{
    Argument, Certainty, Component, ComponentKind, Diagnosed, EntryGroup, FrameSet, LoggedFinding, Sentence, Status,
    say,
};
use kraft_protocol::bytes::Severity;
use kraft_protocol::util::{FrameRef, Name, NameKind, NameTable, OrderBy, RedactableText, Timestamp};
use kraft_state::facts::ClientKey;
use kraft_state::thresholds::{LONG, STALE};
use kraft_state::{ReaderId, State};

use super::cell::{Cell, Cells};
use super::filter;
use super::rule_name::RuleName;
use super::text::lines::TimeFormat;
use crate::scope::Labels;

/// The maximum number of parties or partitions that the text of an entry lists.
const MAX_LISTED: usize = 3;

/// The maximum number of entries in each list of the text and HTML output.
pub(crate) const MAX_ENTRIES_SHOWN: usize = 50;

/// A problem or a note in a [`Report`](super::Report).
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Entry {
    /// The position in its list, from 1. It stays the same if the report is narrowed. `None` for a related entry.
    pub number: Option<u32>,
    /// The name of the cause, or else of the symptom. A finding has this name in the filter `kraft.expert.NAME`.
    pub rule: RuleName,
    /// The name of the symptom. If the entry stands for several, this is the first one.
    pub symptom: RuleName,
    /// The component. If the entry stands for several, this is the first one.
    pub component: ComponentName,
    /// How serious the entry is. For a problem, this is at least [`Severity::Warn`].
    pub severity: Severity,
    /// How certain the cause is.
    pub certainty: Certainty,
    /// The observation: who is affected, and what happened.
    pub text: RedactableText,
    /// The cause of the observation, if the capture shows one that `text` does not name.
    pub cause: Option<Cause>,
    /// Whether the entry still holds at the end of the capture. A warning may be about episodes that have ended.
    #[serde(default)]
    pub ongoing: bool,
    /// Whether the entry is about a long pause in consuming that is over, and may have been intended.
    #[serde(default)]
    pub pause: bool,
    /// The suggested fix. May be empty.
    pub remedy: RedactableText,
    /// All affected clients, brokers and nodes.
    pub who: Vec<RedactableText>,
    /// The values in `text` and `remedy`, by name.
    pub values: Cells,
    /// The number of frames in which it has occurred, which are those that `filter` finds. Copies of a packet do not count.
    /// `None` for a state, such as a stalled consumer, and beyond 1000 frames.
    pub count: Option<u64>,
    /// The frame of the first occurrence.
    pub first_frame: u32,
    /// The frame of the last occurrence.
    pub last_frame: u32,
    /// The time of the first occurrence.
    pub first_time: Timestamp,
    /// The time of the last occurrence.
    pub last_time: Timestamp,
    /// A Wireshark display filter for the frames that `count` counts. Without a count, it shows the traffic of the component.
    pub filter: String,
    /// A few messages that show the problem, in capture order. Only the first 50 entries of a list have them.
    #[serde(default)]
    pub proof: Vec<EvidenceItem>,
    /// A display filter for at most five frames of the proof, or without one, for the first and the last frame.
    #[serde(default)]
    pub proof_filter: String,
    /// Whether this related entry only repeats what its parent says. The text report leaves it out.
    #[serde(default)]
    pub redundant: bool,
    /// The entries that likely follow from this one.
    pub related: Vec<Entry>,
}

/// The component that an [`Entry`] is about.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct ComponentName {
    /// The kind of the component.
    pub kind: ComponentKind,
    /// The name of the component: `broker 3`, or `billing in orders-0`.
    pub name: RedactableText,
}

/// The reason for what an [`Entry`] has observed.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Cause {
    /// The cause in words.
    pub text: RedactableText,
    /// Whether the cause is proven or likely.
    pub certainty: Certainty,
}

/// A message or a connection event that shows a problem.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct EvidenceItem {
    /// The time of the frame.
    pub time: Timestamp,
    /// The number of the frame.
    pub frame: u32,
    /// The client of the connection.
    pub client: RedactableText,
    /// The server of the connection.
    pub server: RedactableText,
    /// True if the client is the sender, false if the server is, and `None` if that is unknown.
    pub is_from_client: Option<bool>,
    /// Whether this is an error response or a connection failure.
    pub is_error: bool,
    /// A short description: `Fetch v17 response: 64 records of orders`.
    pub text: RedactableText,
    /// The fact that the frame proves: `The group commits offset 3 of orders-0 again`.
    #[serde(default)]
    pub reason: RedactableText,
}

impl Entry {
    /// The most telling sentence: the cause if it is known, or else the observation.
    #[must_use]
    pub fn headline(&self) -> &RedactableText {
        self.cause.as_ref().map_or(&self.text, |cause| &cause.text)
    }

    /// This entry, followed by those that are folded under it.
    pub fn with_related(&self) -> impl Iterator<Item = &Entry> {
        std::iter::once(self).chain(&self.related)
    }
}

/// The occurrences that an entry stands for. Its count, its filter and the number in its text all come from here.
pub(crate) struct Tally {
    pub(crate) frames: FrameSet,
    first: FrameRef,
    last: FrameRef,
    /// Whether all of them lie in the past.
    is_over: bool,
}

impl Tally {
    /// Adds up what the text of an entry describes.
    pub(crate) fn of(group: &EntryGroup) -> Tally {
        let described = group.main().described();
        let mut tally = Tally {
            frames: FrameSet::default(),
            first: described.occurrences.first,
            last: described.occurrences.last,
            is_over: group.is_over(),
        };
        for observed in group.members.iter().filter_map(|member| group.observation_of(member)) {
            let occurrences = observed.occurrences;
            tally.frames.extend(&observed.frames);
            tally.first = std::cmp::min_by_key(tally.first, occurrences.first, |at| at.frame);
            tally.last = std::cmp::max_by_key(tally.last, occurrences.last, |at| at.frame);
        }
        // The evidence may begin before the first occurrence, for example with the request of a late response.
        tally.first = tally.frames.first().unwrap_or(tally.first);
        tally
    }

    fn count(&self) -> Option<u64> {
        Some(self.frames.numbers()?.len() as u64)
    }

    /// The words of a problem, in the past tense if it is over. They do not say how often it has occurred if the entry has another count, because it also
    /// stands for others, or because several attempts have failed in one frame.
    fn words_of(&self, explained: &LoggedFinding) -> Sentence {
        let words = explained.text.clone().in_past(self.is_over);
        let attempts = u64::from(explained.occurrences.count);
        if self.count().is_none_or(|count| count == attempts) {
            return words;
        }
        let often = if attempts == 1 { "at least once" } else { "repeatedly" };
        words.with_value("often", often.into())
    }
}

/// The maximum number of entries in a report, with those that are folded under others. Each takes some kilobytes.
pub(crate) const MAX_ENTRIES: usize = 1_000;

/// Counts the entries of a report.
pub(crate) struct EntryRoom {
    /// The number of entries that may still be written.
    left: usize,
    /// The number of problems and warnings for which there was no room, with the entries that are folded under them.
    pub(crate) omitted: u64,
    /// The number of notes and resolved problems for which there was no room.
    pub(crate) omitted_notes: u64,
}

impl EntryRoom {
    /// The room of an empty report.
    pub(crate) const fn new() -> EntryRoom {
        EntryRoom {
            left: MAX_ENTRIES,
            omitted: 0,
            omitted_notes: 0,
        }
    }

    /// Returns as many of the groups as there is room for, and counts the others.
    fn take<'g, 'a>(&mut self, groups: &'g [EntryGroup<'a>]) -> &'g [EntryGroup<'a>] {
        let (listed, omitted) = groups.split_at(groups.len().min(self.left));
        self.left -= listed.len();
        for group in omitted {
            let count = 1 + group.related.len() as u64;
            if group.main().status <= Status::Degraded {
                self.omitted += count;
            } else {
                self.omitted_notes += count;
            }
        }
        listed
    }
}

/// Writes the entries of one report.
pub(crate) struct EntryBuilder<'a> {
    state: &'a State,
    /// The topic names that are inferred, each with its id.
    inferred_ids: HashMap<Name, [u8; 16]>,
    /// The client ids that several hosts use.
    shared_ids: HashSet<Name>,
    /// The broker ids that several clusters use.
    shared_node_ids: HashSet<i32>,
}

impl<'a> EntryBuilder<'a> {
    /// Prepares for a report on this state.
    pub(crate) fn new(state: &'a State) -> EntryBuilder<'a> {
        EntryBuilder {
            state,
            inferred_ids: state.names.inferred_topics(),
            shared_ids: state.shared_client_ids(),
            shared_node_ids: state.shared_node_ids(),
        }
    }

    /// The entries for a list of groups, and for those that are folded under them, as far as they fit into `room`.
    pub(crate) fn entries(&self, groups: &[EntryGroup], room: &mut EntryRoom) -> Vec<Entry> {
        let listed = room.take(groups);
        let with_related = |group: &EntryGroup| {
            let mut entry = self.entry(group);
            self.write_periods(group, &mut entry.text);
            if let Some(end) = end_of_stalls(group) {
                say!("It was over by ").write_next(&self.state.names, &mut entry.text);
                entry.text.text.push_str(&self.time_format().seconds(end));
            } else if let Some(outcome) = self.outcome(group) {
                outcome.write_next(&self.state.names, &mut entry.text);
            }
            entry.related = room
                .take(&group.related)
                .iter()
                .map(|related| self.consequence(related, group, entry.gist()))
                .collect();
            entry
        };
        listed.iter().map(with_related).collect()
    }

    /// Lists the times at which the fault of an entry has lasted, if there are several.
    fn write_periods(&self, group: &EntryGroup, out: &mut RedactableText) {
        let periods = lasting_periods(group);
        if periods.len() < 2 || group.main().status == Status::Unsure {
            return;
        }
        say!("It was seen ").write_next(&self.state.names, out);
        write_abbreviated_list(&periods, out, |period, out| {
            let _ = write!(out.text, "from {}", self.time_format().range(period.start, period.end));
        });
    }

    fn time_format(&self) -> TimeFormat {
        TimeFormat::between(self.state.capture.coverage.start, self.state.now)
    }

    /// The outcome of an entry that is over, if the capture tells. The past tense alone does not claim a recovery.
    fn outcome(&self, group: &EntryGroup) -> Option<Sentence> {
        // Between two failures, something works for a moment, too.
        let has_ended = |member: &&Diagnosed| {
            let has_lasted = self.state.now - member.episode.last.at.time >= STALE;
            member.recovery().is_some() && has_lasted && !member.headline.rule.is_only_in_report()
        };
        if group.main().status == Status::Degraded && !group.has_later_outage && group.members.iter().all(has_ended) {
            return Some(say!("It works again at the end of the capture"));
        }
        self.lasting_outage(group)
    }

    /// The sentence for an outage whose clients have stopped trying, and whose server was not seen again.
    fn lasting_outage(&self, group: &EntryGroup) -> Option<Sentence> {
        let is_last_contact = |member: &&Diagnosed| {
            let Component::Endpoint { server, .. } = member.component else {
                return false;
            };
            let server = self.state.endpoints.servers.get(server);
            let failed_in = member.episode.last.at.frame;
            member.recovery().is_none()
                && server.accepted_frame < failed_in
                && server.has_been_unreachable_since(failed_in)
        };
        if group.is_over() && group.members.iter().all(is_last_contact) {
            let server = group.main().episode.server()?;
            return Some(say!("No later connection to {server} succeeds in the capture", server));
        }
        None
    }

    /// An entry that is folded under another one. One fault has one piece of advice, so it has none.
    fn consequence(&self, group: &EntryGroup, parent: &EntryGroup, parent_gist: &str) -> Entry {
        let mut entry = self.entry(group);
        entry.remedy = RedactableText::default();
        let is_restatement = group.members.iter().all(|member| member.restates(parent.main()));
        entry.redundant = is_restatement || entry.gist() == parent_gist;
        if let Some(outage) = self.lasting_outage(group) {
            outage.write_next(&self.state.names, &mut entry.text);
        }
        entry
    }

    /// The entry for the problems of a group, without its evidence and without related entries.
    pub(crate) fn entry(&self, group: &EntryGroup) -> Entry {
        let names = &self.state.names;
        let main = group.main();
        let explanation = &main.headline;
        // A finding may explain several symptoms.
        let mut known = HashSet::default();
        let mut headlines: Vec<&LoggedFinding> = group.members.iter().map(|member| &*member.headline).collect();
        headlines.retain(|headline| known.insert(headline.id));
        let tally = Tally::of(group);
        let (mut text, cause) = self.text_and_cause(group, &headlines, &tally);
        write_clusters(group, &self.shared_node_ids, self.state, &mut text);
        Entry {
            number: group.number,
            rule: RuleName::of_entry(explanation.rule.name),
            symptom: RuleName::of_entry(main.episode.symptom.name),
            component: ComponentName {
                kind: main.component.kind(),
                name: build_text(|out| main.component.name().write(names, out)),
            },
            severity: match main.status {
                Status::Failing => explanation.rule.severity.max(Severity::Warn),
                Status::Degraded => Severity::Warn,
                Status::Unsure => Severity::Note,
                Status::Recovered | Status::Ok => explanation.rule.severity,
            },
            certainty: explanation.certainty(),
            text,
            cause,
            ongoing: group.members.iter().any(|member| member.is_ongoing),
            pause: main.episode.is_pause(),
            remedy: self.remedy(&main.headline),
            who: affected_parties(&headlines)
                .iter()
                .map(|who| build_text(|out| write_who(*who, names, out)))
                .collect(),
            values: named_values(main, &tally, names),
            count: tally.count(),
            first_frame: tally.first.frame,
            last_frame: tally.last.frame,
            first_time: tally.first.time,
            last_time: tally.last.time,
            filter: match tally.frames.numbers() {
                Some(frames) => filter::of_frames(frames),
                None => filter::of_component(
                    main.component,
                    [tally.first.frame, tally.last.frame],
                    &self.shared_ids,
                    names,
                ),
            },
            proof: Vec::new(),
            proof_filter: filter::of_first_frames([tally.first.frame, tally.last.frame]),
            redundant: false,
            related: Vec::new(),
        }
    }

    /// The observation and its cause. `headlines` are those of the group's members.
    fn text_and_cause(
        &self,
        group: &EntryGroup,
        headlines: &[&LoggedFinding],
        tally: &Tally,
    ) -> (RedactableText, Option<Cause>) {
        let Some(symptom) = group.main().explained_symptom() else {
            return (self.describe(headlines, &self.shared_ids, tally), None);
        };
        let cause = Cause {
            text: self.describe(headlines, &HashSet::default(), tally),
            certainty: headlines[0].certainty(),
        };
        (self.describe(&[symptom], &self.shared_ids, tally), Some(cause))
    }

    /// The remedy of a problem. If that names a topic by its id or by an inferred name, the remedy says so.
    fn remedy(&self, problem: &LoggedFinding) -> RedactableText {
        let names = &self.state.names;
        let mut remedy = build_text(|out| problem.remedy.write(names, out));
        let topic = problem.text.target().map(|target| target.topic);
        let note = match topic.map(|topic| (topic, self.inferred_ids.get(&topic))) {
            Some((topic, Some(&id))) => say!(
                "The name {topic} of topic id {id} is inferred from the committed offsets",
                topic,
                id = Argument::Uuid(id)
            ),
            Some((id, None)) if id.kind() == NameKind::Id => {
                say!("{id} is a topic id: kafka-topics.sh --describe shows its name", id)
            }
            _ => return remedy.compact(),
        };
        if remedy.is_empty() {
            note.write(names, &mut remedy);
        } else {
            note.write_next(names, &mut remedy);
        }
        remedy.compact()
    }

    /// The words of the first of several problems that say the same, with the parties and partitions of all of them. A
    /// single client is only listed, with its address, if the words name it and its id is among `shared_ids`.
    fn describe(&self, problems: &[&LoggedFinding], shared_ids: &HashSet<Name>, tally: &Tally) -> RedactableText {
        let names = &self.state.names;
        let main = &problems[0];
        let affected = affected_parties(problems);
        let mut text = RedactableText::default();
        if affected.len() == 1 {
            write_label(main, &mut text);
        }
        tally.words_of(main).write(names, &mut text);
        let is_ambiguous = match affected[..] {
            [] | [Component::Partition(_), ..] => false,
            [party] => {
                let id = party.client().and_then(|client| client.id);
                main.text.names_party() && id.is_some_and(|id| shared_ids.contains(&id))
            }
            _ => true,
        };
        if is_ambiguous {
            say!("Affected: ").write_next(names, &mut text);
            write_abbreviated_list(&affected, &mut text, |who, out| write_who(*who, names, out));
        }
        write_other_targets(problems, names, &mut text);
        text.compact()
    }
}

/// The time by which the stalls of an entry had ended. Returns `None` unless all its problems are stalls that have.
fn end_of_stalls(group: &EntryGroup) -> Option<Timestamp> {
    let mut end = None;
    for member in &group.members {
        if !member.episode.is_snapshot() {
            return None;
        }
        end = end.max(Some(member.recovery()?.at.time));
    }
    end
}

/// The separate periods in which the problems of an entry have lasted, in order. That of the main one may be short.
fn lasting_periods(group: &EntryGroup) -> Vec<Range<Timestamp>> {
    let period_of = |member: &Diagnosed| member.episode.first.at.time..member.episode.last.at.time;
    let mut periods: Vec<_> = group.members.iter().copied().map(period_of).collect();
    periods.order_by(|period| period.start);
    periods.dedup_by(|later, earlier| {
        let continues = later.start - earlier.end < LONG;
        if continues {
            earlier.end = earlier.end.max(later.end);
        }
        continues
    });
    let main = period_of(group.main());
    periods
        .retain(|period| period.end - period.start >= LONG || (period.start <= main.start && main.end <= period.end));
    periods
}

/// The parties of these problems, without duplicates.
fn affected_parties(problems: &[&LoggedFinding]) -> Vec<Component> {
    let mut known = HashSet::default();
    let mut known_nodes = HashSet::default();
    let mut parties = Vec::new();
    for who in problems.iter().flat_map(|explained| explained.affected()) {
        // A broker is one party, also as a node and as the replica of many partitions.
        let is_new = match who.node_id() {
            Some(id) => known_nodes.insert(id),
            None => known.insert(who),
        };
        if is_new {
            parties.push(who);
        }
    }
    parties
}

/// The named arguments of a symptom and its explanation, sorted by name. Those of the cause take precedence.
fn named_values(problem: &Diagnosed, tally: &Tally, names: &NameTable) -> Cells {
    let symptom = problem.symptom.as_ref().map(|symptom| tally.words_of(symptom));
    let headline = tally.words_of(&problem.headline);
    let mut arguments = BTreeMap::new();
    arguments.extend(symptom.iter().flat_map(Sentence::values));
    arguments.extend(problem.headline.remedy.values());
    arguments.extend(headline.values());
    arguments
        .into_iter()
        .filter(|(name, _)| !name.is_empty())
        .map(|(name, argument)| (name.to_owned(), to_cell(argument, names)))
        .collect()
}

fn to_cell(argument: &Argument, names: &NameTable) -> Cell {
    match *argument {
        Argument::Node(id) => Cell::Number(id.into()),
        Argument::Number(number)
        | Argument::Measure(number)
        | Argument::Error(number)
        | Argument::RetriableError(number)
        | Argument::Level(number)
        | Argument::Size(number) => Cell::Number(number),
        Argument::Seconds(duration) | Argument::Time(duration) => Cell::Float(duration.as_secs_f64()),
        Argument::User(Some(user)) => build_text(|out| names.write(user, out)).into(),
        _ => build_text(|out| argument.write(names, out)).into(),
    }
}

/// Creates a text from a function that writes it.
pub(crate) fn build_text(write: impl FnOnce(&mut RedactableText)) -> RedactableText {
    let mut text = RedactableText::default();
    write(&mut text);
    text.compact()
}

/// Writes `Broker 3: ` or `Node 3: `, unless the finding already names that node or is about the metadata log.
pub(crate) fn write_label(finding: &LoggedFinding, out: &mut RedactableText) {
    let affected = finding.occasion.affected();
    let Some(id) = affected.node_id() else { return };
    let kind = if affected.kind() == ComponentKind::Broker {
        "Broker"
    } else {
        "Node"
    };
    if !finding.rule.is_about_log && !finding.text.names_node(id) {
        let _ = write!(out.text, "{kind} {id}: ");
    }
}

/// Writes the name of a party: `broker 1`, or `shop (10.0.0.7)`.
pub(crate) fn write_who(who: Component, names: &NameTable, out: &mut RedactableText) {
    let name = match who {
        Component::Quorum(_) => say!("the quorum"),
        Component::Client(ClientKey { host, id: Some(id) }, _) => say!("{id} ({host})", id, host),
        Component::Reader(reader @ ReaderId::Replica(_), _) => say!("{reader}", reader),
        _ => who.name(),
    };
    name.write(names, out);
}

/// Lists the affected topics or partitions, except for the first one, which the cause already names.
fn write_other_targets(problems: &[&LoggedFinding], names: &NameTable, out: &mut RedactableText) {
    let mut known = HashSet::default();
    let mut targets = Vec::new();
    for target in problems.iter().filter_map(|explained| explained.text.target()) {
        if known.insert((names.namespaces().original(target.topic), target.partition)) {
            targets.push(target);
        }
    }
    if targets.len() > 1 {
        say!("Also affects ").write_next(names, out);
        write_abbreviated_list(&targets[1..], out, |target, out| {
            Argument::Target(*target).write(names, out);
        });
    }
}

/// Names the clusters of an entry, if another cluster has a group or topic with the same name, or a node with the same id.
fn write_clusters(group: &EntryGroup, shared_node_ids: &HashSet<i32>, state: &State, out: &mut RedactableText) {
    let labels = group
        .members
        .iter()
        .flat_map(|problem| Labels::of_problem(problem, state));
    let mut clusters: Vec<Name> = labels.filter_map(|labels| labels.distinct_cluster(state)).collect();
    let nodes = group.members.iter().filter_map(|problem| problem.component.node());
    let ambiguous = nodes.filter(|node| shared_node_ids.contains(&node.id));
    clusters.extend(ambiguous.filter_map(|node| state.distinct_cluster_id(node.cluster)));
    clusters.sort_unstable();
    clusters.dedup();
    let start = match clusters.len() {
        0 => return,
        1 => say!("In cluster "),
        _ => say!("In clusters "),
    };
    start.write_next(&state.names, out);
    write_abbreviated_list(&clusters, out, |cluster, out| state.names.write(*cluster, out));
}

/// Writes `a, b and c`, or `a, b, c and 7 more`.
fn write_abbreviated_list<T>(items: &[T], out: &mut RedactableText, write_item: impl Fn(&T, &mut RedactableText)) {
    for (index, item) in items.iter().enumerate().take(MAX_LISTED) {
        if index > 0 {
            let is_last = index + 1 == items.len();
            out.text.push_str(if is_last { " and " } else { ", " });
        }
        write_item(item, out);
    }
    if items.len() > MAX_LISTED {
        let _ = write!(out.text, " and {} more", items.len() - MAX_LISTED);
    }
}

/// Removes the severity and the label from the start of a text: `Warning, broker 3: `.
pub(crate) fn strip_prefixes(text: &str) -> &str {
    let without_severity = strip_severity(text).unwrap_or(text);
    strip_label(without_severity).unwrap_or(without_severity)
}

/// The text after the prefix from [`with_severity_prefix`], or `None` if it has no such prefix.
fn strip_severity(text: &str) -> Option<&str> {
    let rest = text.strip_prefix("Warning").or_else(|| text.strip_prefix("Error"))?;
    rest.strip_prefix([':', ','])?.strip_prefix(' ')
}

/// The text after the label from [`write_label`], or `None` if it has no such label.
fn strip_label(text: &str) -> Option<&str> {
    let (label, rest) = text.split_once(": ")?;
    let (kind, id) = label.split_once(' ')?;
    let is_label = matches!(kind, "Broker" | "broker" | "Node" | "node") && id.parse::<i32>().is_ok();
    if is_label { Some(rest) } else { None }
}

/// Puts `Warning: ` or `Error: ` before a text. A label continues in lower case: `Warning, broker 3: `.
pub(crate) fn with_severity_prefix(severity: Severity, text: &RedactableText) -> RedactableText {
    let word = match severity {
        Severity::Chat | Severity::Note => return text.clone(),
        Severity::Warn => "Warning",
        Severity::Error => "Error",
    };
    let has_label = strip_label(text).is_some();
    let separator = if has_label { ", " } else { ": " };

    let mut prefixed = RedactableText::from(format!("{word}{separator}"));
    let start = prefixed.text.len();
    prefixed.push(text);
    if has_label {
        prefixed.text[start..=start].make_ascii_lowercase();
    }
    prefixed
}
