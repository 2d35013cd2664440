//! Writes the entries of a report from the groups of the diagnosis.

use std::collections::BTreeMap;
use std::fmt::Write;

use foldhash::{HashMap, HashSet};
use kraft_diagnosis::{
    Argument, Certainty, Claim, Component, EntryGroup, EntryState, FrameSet, JudgedEpisode, LoggedFinding, Sentence,
    Status, say,
};
use kraft_protocol::bytes::Severity;
use kraft_protocol::util::{Endpoint, FrameRef, Name, NameKind, NameTable, RedactableText, limits};
use kraft_state::State;

use super::preceding::ChangeHistory;
use crate::data::cell::{Cell, Cells};
use crate::data::entry::{Cause, ComponentName, Entry};
use crate::data::rule_name::RuleName;
use crate::sections::row_entries::error_codes;
use crate::select::scope::Labels;
use crate::words::filter;
use crate::words::texts::{build_text, label, text_of, write_who};

/// The maximum number of parties, partitions or periods that the text of an entry lists.
pub(crate) const MAX_LISTED: usize = 3;

/// The remedy if several servers are slow at the same time.
const SLOW_SERVERS_REMEDY: &str = "Nodes wait for each other to replicate, so one slow node can delay the others. Check the log \
    and request metrics of each. The latency breakdown (--table latency) shows where the time goes";

/// The occurrences that an entry stands for. Its count, its filter and the number in its text all come from here.
pub(crate) struct Tally {
    pub(crate) frames: FrameSet,
    first: FrameRef,
    last: FrameRef,
}

impl Tally {
    /// Merges the occurrences of all members of the group that the text of the entry describes.
    pub(crate) fn of(group: &EntryGroup) -> Tally {
        let described = group.main().described();
        let mut tally = Tally {
            frames: FrameSet::default(),
            first: described.occurrences.first,
            last: described.occurrences.last,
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

    /// The text of a finding. Its number of occurrences is replaced with "repeatedly" or "at least once" if the entry
    /// has a different count. That happens if the entry merges several findings, or if several attempts failed in one
    /// frame.
    fn words_of(&self, explained: &LoggedFinding) -> Sentence {
        let words = explained.finding.text.clone();
        let attempts = u64::from(explained.occurrences.count);
        let occurrences = explained.occurrences;
        let is_exact = match self.count() {
            Some(count) => count == attempts,
            None => occurrences.first.frame <= self.first.frame && occurrences.last.frame >= self.last.frame,
        };
        let often = match explained.finding.rule.claim {
            // These words are also those of a single packet, so they have no count yet. They never say "once", because
            // the same error may have had a known cause at other times.
            Claim::ErrorCode if attempts == 1 => return words,
            Claim::ErrorCode if is_exact => say!(" {times} times", times = Argument::Measure(attempts as i64)).into(),
            Claim::ErrorCode => " repeatedly".into(),
            _ if is_exact => return words,
            _ if attempts == 1 => "at least once".into(),
            _ => "repeatedly".into(),
        };
        words.with_count(often)
    }
}

/// The maximum number of entries in a report, with those that are folded under others. Each takes some kilobytes.
pub(crate) const MAX_ENTRIES: usize = limits::ENTRIES;

/// Enforces `MAX_ENTRIES`, and counts the entries that are left out.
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
            if group.main().status <= Status::Warning {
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
    changes: ChangeHistory<'a>,
}

impl<'a> EntryBuilder<'a> {
    /// Prepares for a report on this state.
    pub(crate) fn new(state: &'a State) -> EntryBuilder<'a> {
        EntryBuilder {
            state,
            inferred_ids: state.names.inferred_topics(),
            shared_ids: state.shared_client_ids(),
            shared_node_ids: state.shared_node_ids(),
            changes: ChangeHistory::new(state),
        }
    }

    /// The entries for a list of groups, and for those that are folded under them, as far as they fit into `room`.
    pub(crate) fn entries(&self, groups: &[EntryGroup], room: &mut EntryRoom) -> Vec<Entry> {
        let listed = room.take(groups);
        let with_related = |group: &EntryGroup| {
            let mut entry = self.entry(group);
            entry.related = self.related_entries(room.take(&group.related), group.main());
            entry
        };
        listed.iter().map(with_related).collect()
    }

    /// The entries that are folded under a `parent`. The remedies of its consequences are left empty, because the parent has
    /// the remedy. Only damage with a proven cause of its own needs another one.
    fn related_entries(&self, groups: &[EntryGroup], parent: &JudgedEpisode) -> Vec<Entry> {
        let mut told_servers = HashSet::from_iter([parent.server()]);
        let mut told_errors = HashSet::from_iter([(parent.episode.failure.attributes.error, parent.server())]);
        let mut entries = Vec::new();
        for group in groups {
            let main = group.main();
            let is_restatement = main.headline.finding.text.wording() == parent.headline.finding.text.wording()
                || group.members.iter().all(|member| member.restates(parent));
            let error = main.episode.failure.attributes.error;
            let persists = main.status == Status::Problem && error.is_some();
            // A waiting client is only worth a line for a further server that hangs, or for an error that persists.
            let is_news = (main.is_outage() && told_servers.insert(main.server()))
                || (persists && told_errors.insert((error, main.server())));
            let mut entry = self.entry(group);
            let is_bare_wait = main.is_waiting_client() && !is_news && !main.is_damage() && !entry.culprit;
            entry.redundant = is_restatement || is_bare_wait;
            let has_own_cause = entry.cause.as_ref().is_some_and(|it| it.certainty == Certainty::Proven);
            if !(entry.culprit || (entry.damage && has_own_cause)) {
                entry.remedy = RedactableText::default();
                entry.generic_remedy.clear();
            }
            entries.push(entry);
        }
        entries
    }

    /// The entry for the problems of a group, without its evidence and without related entries.
    pub(crate) fn entry(&self, group: &EntryGroup) -> Entry {
        let names = &self.state.names;
        let main = group.main();
        let parties = affected_parties(group, self.state);
        let tally = Tally::of(group);
        let (mut text, cause) = self.text_and_cause(main, &parties, &tally);
        let mut remedy = self.remedy(&main.headline);
        if let Some(all_servers) = self.describe_slow_servers(group) {
            text = all_servers;
            remedy = SLOW_SERVERS_REMEDY.to_owned().into();
        }
        let span = group.span();
        let state = group.state();
        Entry {
            number: group.number,
            rule: RuleName::of_entry(main.headline.finding.rule.info.name),
            symptom: RuleName::of_entry(main.episode.failure.symptom.info.name),
            component: ComponentName {
                kind: main.component.kind(),
                name: text_of(main.component.name(), self.state),
            },
            severity: severity_of(main),
            certainty: main.headline.finding.certainty(),
            text,
            cause,
            state,
            ongoing: state == EntryState::Ongoing,
            periods: group.periods.iter().map(|it| [it.first.time, it.last.time]).collect(),
            flapping: group.members.iter().any(|member| member.episode.is_flapping),
            circumstances: main.episode.failure.circumstances().collect(),
            affected: self.affected(group, &parties),
            pause: main.episode.failure.is_pause(),
            damage: group.members.iter().any(|member| member.is_damage()),
            errors: distinct_errors(group),
            preceded_by: self.changes.before(group, |text| text_of(text, self.state)),
            remedy,
            generic_remedy: generic_remedy(&main.headline, names),
            who: parties
                .iter()
                .map(|who| build_text(|out| write_who(*who, names, out)))
                .collect(),
            values: named_values(main, &tally, names),
            count: tally.count(),
            first_frame: span.first.frame,
            last_frame: span.last.frame,
            first_frame_in_file: None,
            last_frame_in_file: None,
            first_time: span.first.time,
            last_time: span.last.time,
            filter: self.filter(main.component, &tally),
            filter_in_files: Vec::new(),
            proof: Vec::new(),
            proof_filter: filter::of_first_frames([tally.first.frame, tally.last.frame]),
            proof_filter_in_files: Vec::new(),
            redundant: false,
            culprit: group.is_culprit,
            related: Vec::new(),
        }
    }

    /// The filter for the occurrences, or if they are not known one by one, for the traffic of the component.
    fn filter(&self, component: Component, tally: &Tally) -> String {
        let Some(frames) = tally.frames.numbers() else {
            let evidence = [tally.first.frame, tally.last.frame];
            return filter::of_component(component, evidence, &self.shared_ids, self.state);
        };
        filter::of_frames(frames)
    }

    /// The observation and its cause. Each may start with a label such as `Broker 3: `. The headline only gets that
    /// label if a single party is affected.
    fn text_and_cause(
        &self,
        main: &JudgedEpisode,
        parties: &[Component],
        tally: &Tally,
    ) -> (RedactableText, Option<Cause>) {
        let names = &self.state.names;
        let label_of = |finding| RedactableText::from(label(finding, ["Broker", "Node"]).unwrap_or_default());
        let mut headline = if parties.len() == 1 {
            label_of(&main.headline)
        } else {
            RedactableText::default()
        };
        let mut statement = headline.clone();
        let words = tally.words_of(&main.headline).with_server_names(self.state);
        words.write(names, &mut headline);
        let Some(symptom) = main.explained_symptom() else {
            return (headline.compact(), None);
        };
        words.write_unhedged(names, &mut statement);
        let cause = Cause {
            text: headline.compact(),
            statement: statement.compact(),
            certainty: main.headline.finding.certainty(),
        };
        let mut text = label_of(symptom);
        let seen = tally.words_of(symptom).with_server_names(self.state);
        seen.write(names, &mut text);
        (text.compact(), Some(cause))
    }

    /// Names each slow server of a group with its highest latency. Returns `None` unless there are several.
    fn describe_slow_servers(&self, group: &EntryGroup) -> Option<RedactableText> {
        let mut peaks = BTreeMap::new();
        for member in group.members.iter().filter(|member| member.is_bare_slowness()) {
            let server = member.server()?;
            let own = (member.episode.failure.peak()?, server);
            // A node counts once, with its slowest listener.
            let node = self.state.responder_at(server);
            let key = (node, node.map_or(server, |_| Endpoint::host_only(server.host)));
            let slowest = peaks.entry(key).or_insert(own);
            *slowest = own.max(*slowest);
        }
        let count = peaks.len();
        if count < 2 {
            return None;
        }
        let mut text = RedactableText::from(format!("Requests to {count} servers are slow: responses take up to"));
        for (index, (peak, server)) in (1..).zip(peaks.into_values()) {
            let separator = match index {
                1 => "",
                _ if index == count => " and",
                _ => ",",
            };
            let words = say!(
                "{separator} {peak} at {server}",
                separator,
                peak = Argument::Time(peak),
                server
            );
            words.with_server_names(self.state).write(&self.state.names, &mut text);
        }
        Some(text)
    }

    /// The remedy of a problem. If that names a topic by its id or by an inferred name, the remedy says so.
    fn remedy(&self, problem: &LoggedFinding) -> RedactableText {
        let names = &self.state.names;
        let mut remedy = build_text(|out| problem.finding.remedy.write(names, out));
        let topic = problem.finding.concerns().target().map(|target| target.topic);
        let note = match topic.map(|topic| (topic, self.inferred_ids.get(&topic))) {
            Some((topic, Some(&id))) => say!(
                "The name {topic} of topic id {id} is inferred from the committed offsets",
                topic,
                id = Argument::Uuid(id)
            ),
            Some((id, None)) if id.kind() == NameKind::Id => {
                say!(
                    "{id} is a topic id: kafka-topics.sh --describe shows its name, unless the topic was deleted",
                    id
                )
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

    /// The parties, partitions and clusters of an entry, unless its text already names them. A single client is only
    /// listed, with its address, if the words name it and several hosts use its id.
    fn affected(&self, group: &EntryGroup, parties: &[Component]) -> RedactableText {
        let names = &self.state.names;
        let mut text = RedactableText::default();
        let is_ambiguous = match parties {
            [] | [Component::Partition(_), ..] => false,
            [party] => {
                let id = party.client().and_then(|client| client.id);
                group.main().described().finding.concerns().names_client
                    && id.is_some_and(|id| self.shared_ids.contains(&id))
            }
            _ => true,
        };
        if let Some(stuck) = group.stuck_nodes(self.state) {
            write_list("", &stuck.nodes, &mut text, |node, out| node.write(names, out));
            let _ = write!(text.text, ", stuck at {}", stuck.step);
        } else if is_ambiguous {
            write_examples(parties, &mut text, |who, out| write_who(*who, names, out));
        }
        write_targets(group, names, &mut text);
        write_clusters(group, &self.shared_node_ids, self.state, &mut text);
        text.compact()
    }
}

/// The remedy of a finding if it is only the fixed advice for an error code, or else an empty text.
fn generic_remedy(logged: &LoggedFinding, names: &NameTable) -> String {
    let mut text = String::new();
    if logged.has_generic_remedy() {
        logged.finding.remedy.write(names, &mut text);
    }
    text
}

/// The severity of the entry that has this main problem.
fn severity_of(main: &JudgedEpisode) -> Severity {
    let of_rule = main.headline.finding.rule.info.severity;
    match main.status {
        Status::Problem => of_rule.max(Severity::Warn),
        Status::Warning => Severity::Warn,
        Status::Note => Severity::Note,
        Status::Resolved | Status::Ok => of_rule,
    }
}

/// The parties of the problems of a group, without duplicates.
fn affected_parties(group: &EntryGroup, state: &State) -> Vec<Component> {
    // A finding may explain several symptoms.
    let mut findings = HashSet::default();
    let headlines = group.members.iter().map(|member| &member.headline);
    let distinct = headlines.filter(|headline| findings.insert(headline.id));
    let mut known = HashSet::default();
    let mut known_nodes = HashSet::default();
    let mut has_quorum = false;
    let mut parties = Vec::new();
    for who in distinct.flat_map(|headline| headline.affected()) {
        let node = who.client().and_then(|client| state.node_of_client(client));
        let who = node.map_or(who, |node| Component::of_node(node, state));
        // A broker is listed only once, even if it also appears as a quorum node or as the replica of many partitions.
        let is_new = match who.node_id() {
            Some(id) => known_nodes.insert(id),
            // Voters that claim different cluster ids still make one quorum.
            None if matches!(who, Component::Quorum(_)) => !std::mem::replace(&mut has_quorum, true),
            None => known.insert(who),
        };
        if is_new {
            parties.push(who);
        }
    }
    parties
}

/// The error codes of a group and of those that are folded under it, without duplicates.
fn distinct_errors(group: &EntryGroup) -> Vec<i64> {
    let mut known = HashSet::default();
    let codes = group.all_members().flat_map(error_codes);
    codes.filter(|code| known.insert(*code)).collect()
}

/// The named arguments of a symptom and its explanation, sorted by name. Those of the cause take precedence.
fn named_values(problem: &JudgedEpisode, tally: &Tally, names: &NameTable) -> Cells {
    let symptom = problem.symptom.as_ref().map(|symptom| tally.words_of(symptom));
    let headline = tally.words_of(&problem.headline);
    let mut arguments = BTreeMap::new();
    arguments.extend(symptom.iter().flat_map(Sentence::named_values));
    arguments.extend(problem.headline.finding.remedy.named_values());
    arguments.extend(headline.named_values());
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

/// Lists the affected topics or partitions, if there are more than the one that the words name.
fn write_targets(group: &EntryGroup, names: &NameTable, out: &mut RedactableText) {
    let mut known = HashSet::default();
    let mut targets = Vec::new();
    for target in group
        .members
        .iter()
        .filter_map(|member| member.headline.finding.concerns().target())
    {
        if known.insert((names.namespaces().original(target.topic), target.partition)) {
            targets.push(target);
        }
    }
    if targets.len() > 1 {
        write_examples(&targets, out, |target, out| {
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
        1 => "cluster ",
        _ => "clusters ",
    };
    write_list(start, &clusters, out, |cluster, out| state.names.write(*cluster, out));
}

/// Writes `e.g. a, b and c`. The others are not counted, because not all who are affected have an episode in the entry.
fn write_examples<T>(items: &[T], out: &mut RedactableText, write_item: impl Fn(&T, &mut RedactableText)) {
    // A single item only says which party the text means.
    let start = if items.len() > 1 { "e.g. " } else { "" };
    write_list(start, &items[..items.len().min(MAX_LISTED)], out, write_item);
}

/// Writes `a, b and c`, or `a, b, c and 7 more`, after `start`. A semicolon parts it from an earlier list.
fn write_list<T>(start: &str, items: &[T], out: &mut RedactableText, write_item: impl Fn(&T, &mut RedactableText)) {
    if !out.is_empty() {
        out.text.push_str("; ");
    }
    out.text.push_str(start);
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
