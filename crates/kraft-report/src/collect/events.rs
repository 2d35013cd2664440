//! The chronological list of events, with one sentence each. A repeated event is listed once, with its count and its
//! last frame.

use foldhash::fast::RandomState;
use foldhash::{HashMap, HashSet};
use hashlink::LinkedHashSet;
use kraft_analysis::Analysis;
use kraft_diagnosis::checks::{BROKER_FENCED, BROKER_UNREGISTERED, LEVEL_FINALIZED, RETRIABLE_ERROR};
use kraft_diagnosis::{
    Argument, Claim, Component, ComponentKind, Diagnosis, EntryGroup, Evidence, ExpertItem, ExpertLog, LoggedFinding,
    Sentence, hash_of, say,
};
use kraft_protocol::bytes::Severity;
use kraft_protocol::util::{Cache, FindingId, FrameRef, OrderBy, PduId, PduRef, RedactableText, Timestamp, limits};
use kraft_state::facts::TopicPartition;
use kraft_state::facts::redirects::{PASSING_ERRORS, REDIRECTS};
use kraft_state::thresholds::{MIN_SUSTAINED_TIME, STALE};
use kraft_state::{BrokerChange, Change, ChangeId, MAX_CLUSTER_CHANGES, NodeId, Occurrences, RecordedChange, State};
use smallvec::SmallVec;

use crate::data::cell::{Cell, ColumnType};
use crate::data::event::{EVENTS_TABLE, Event, Importance};
use crate::sections::rows::Rows;
use crate::sections::section::{ColumnInfo, InOverview, Shown, TableSection};
use crate::select::scope::{Labels, Scope};
use crate::select::selection::{Selection, TappedPdu};
use crate::words::changes;
use crate::words::texts::label;

/// What the events need to know about the entries of a report.
#[derive(Default)]
pub(crate) struct EntryDigest {
    /// The hashes of the event keys of the findings that the entries already report.
    findings: HashSet<u64>,
}

impl EntryDigest {
    /// Reads all entries, including the related ones.
    pub(crate) fn new(diagnosis: &Diagnosis) -> EntryDigest {
        let groups = diagnosis.sections().into_iter().flatten();
        let problems = groups.flat_map(EntryGroup::all_members);
        EntryDigest {
            findings: problems
                .map(|problem| hash_of(EventKey::for_finding(&problem.headline)))
                .collect(),
        }
    }
}

/// The events for a report.
pub(crate) struct EventList {
    /// The events, sorted by their time.
    pub(crate) events: Vec<Event>,
    /// The number of further events that were evicted.
    pub(crate) evicted: u64,
}

impl EventList {
    /// The events as the rows of a table. `start` is the time of the first frame.
    pub(crate) fn into_section(self, start: Timestamp) -> TableSection {
        let cells = |event: Event| {
            vec![
                Cell::Float((event.time - start).as_secs_f64()),
                Cell::Number(event.frame.into()),
                Cell::Number(event.count.into()),
                Cell::Number(event.last_frame.into()),
                Cell::from(event.text),
            ]
        };
        TableSection {
            name: EVENTS_TABLE,
            title: "Timeline",
            title_if_empty: "Timeline",
            footnote: None,
            submenu: None,
            overview: InOverview::NEVER,
            columns: vec![
                ColumnInfo::new("time", "Time", Shown::Main(1), ColumnType::Time),
                ColumnInfo::new("frame", "Frame", Shown::Main(2), ColumnType::Integer),
                ColumnInfo::new("count", "Count", Shown::Main(3), ColumnType::Integer),
                ColumnInfo::new("last_frame", "Last frame", Shown::Main(4), ColumnType::Integer),
                ColumnInfo::new("text", "Description", Shown::Main(5), ColumnType::Text),
            ],
            rows: self.events.into_iter().map(cells).collect(),
            omitted_rows: self.evicted,
        }
    }
}

/// Where the text of an event comes from.
#[derive(Clone, Copy, Debug)]
enum EventSource {
    /// A state change. A rejected registration may have a reason.
    Change {
        change: Change,
        reason: Option<FindingId>,
    },
    Finding(FindingId),
    /// A client can now use a topic or partition for which it got errors.
    Recovered(FindingId),
    /// A finding that is not shown, because the rejection that it predicted says the same.
    Hidden,
}

/// Events with the same key are merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum EventKey {
    Change(ChangeId),
    Finding {
        /// A hash of the cause, its topic or partition, and the remedy.
        text_hash: u64,
        /// `None` for a client that the text does not name.
        party: Option<Component>,
    },
    /// A serial number, for an event that is never merged.
    Unique(u64),
}

impl EventKey {
    fn for_finding(logged: &LoggedFinding) -> EventKey {
        let who = logged.origin.affected();
        let is_unnamed_client = who.client().is_some() && !logged.finding.concerns().names_client;
        EventKey::Finding {
            text_hash: logged.text_hash,
            party: if is_unnamed_client { None } else { Some(who.as_node()) },
        }
    }
}

/// An event whose text has not been rendered yet.
#[derive(Debug)]
struct PendingEvent {
    source: EventSource,
    occurrences: Occurrences,
    /// For a fencing: what has followed.
    fencing: Option<Fencing>,
    /// Whether each occurrence is an error that healthy clients retry, and none has lasted. Such an event is not shown.
    is_brief_retry: bool,
}

/// What is known about the fencing of a broker.
#[derive(Clone, Copy, Debug)]
enum Fencing {
    /// The broker was not seen to be unfenced.
    Open,
    /// The broker was unfenced at this time.
    EndedAt(Timestamp),
    /// Another event says it: the broker was fenced already, or this is a step of a planned restart.
    Told,
}

impl PendingEvent {
    const fn new(source: EventSource, occurrences: Occurrences) -> PendingEvent {
        PendingEvent {
            source,
            occurrences,
            fencing: None,
            is_brief_retry: false,
        }
    }

    /// Whether the finding with the words of the event was evicted.
    fn lacks_finding(&self, log: &ExpertLog) -> bool {
        matches!(self.source, EventSource::Finding(id) | EventSource::Recovered(id) if log.get(id).is_none())
    }

    /// The clients, groups and topics that the event is about.
    fn labels(&self, analysis: &Analysis) -> SmallVec<Labels, 2> {
        match self.source {
            EventSource::Change {
                change: Change::Group(group, _),
                ..
            } => SmallVec::from([Labels::group(group)]),
            EventSource::Change {
                change: Change::Cluster(id),
                ..
            } => match analysis.state().timeline.cluster_changes.get(id) {
                Some(recorded) => labels_of_change(recorded, analysis.state()),
                None => SmallVec::new(),
            },
            EventSource::Change {
                change: Change::TopicRecreated(topic),
                ..
            } => SmallVec::from([Labels::default().with_topic(topic, analysis.state())]),
            EventSource::Change { .. } | EventSource::Hidden => SmallVec::from([Labels::default()]),
            EventSource::Finding(id) | EventSource::Recovered(id) => match analysis.engine().log.get(id) {
                Some(finding) => Labels::of_finding(finding, finding.origin.component, analysis.state()),
                None => SmallVec::new(),
            },
        }
    }

    fn importance(&self, analysis: &Analysis) -> Importance {
        let state = analysis.state();
        let change = match self.source {
            _ if matches!(self.fencing, Some(Fencing::Told)) => return Importance::Routine,
            _ if self.fencing.is_some() => return Importance::Fencing,
            EventSource::Change { change, .. } => change,
            EventSource::Finding(id) | EventSource::Recovered(id) => {
                let finding = analysis.engine().log.get(id);
                return finding.map_or(Importance::Normal, |finding| importance_of_finding(finding));
            }
            EventSource::Hidden => return Importance::Normal,
        };
        match change {
            Change::Cluster(id) => match state.timeline.cluster_changes.get(id) {
                Some(recorded) if !recorded.change.subject.is_automatic() => Importance::Administrative,
                _ => Importance::Cluster,
            },
            Change::Group(..)
            | Change::VoteRequested(_)
            | Change::VoteCast { .. }
            | Change::FetchStarted { .. }
            | Change::Broker(_, BrokerChange::FirstHeartbeat { .. }) => Importance::Routine,
            Change::Broker(_, BrokerChange::Restarted { .. } | BrokerChange::NewProcess) => Importance::Restart,
            Change::LeaderElected { is_new: true, .. }
            | Change::RegistrationRejected { .. }
            | Change::TopicRecreated(_) => Importance::Major,
            _ => Importance::Cluster,
        }
    }

    /// Returns `None` if the event is hidden or outside of `scope`, or if the data for its text was evicted.
    fn render(&self, analysis: &Analysis, scope: &Scope, entries: &EntryDigest) -> Option<Event> {
        let labels = self.labels(analysis);
        if self.is_brief_retry || !labels.iter().any(|labels| scope.contains(*labels)) {
            return None;
        }
        let names = &analysis.state().names;
        let (mut text, logged) = summarize(self.source, self.occurrences.first.time, analysis)?;
        if let (EventSource::Change { change, .. }, None) = (self.source, scope.description())
            && let Some(folded) = changes::describe_folded(change, analysis.state())
        {
            folded.write(names, &mut text);
        }
        if let Some(Fencing::EndedAt(time)) = self.fencing {
            let after = Argument::Time(time - self.occurrences.first.time);
            say!("; it was unfenced {after} later", after).write(names, &mut text);
        }
        let summary_length = text.len();
        let mut is_told = false;
        if let Some(logged) = logged {
            match self.source {
                EventSource::Change { .. } => logged.finding.text.write_next(names, &mut text),
                _ => is_told = entries.findings.contains(&hash_of(EventKey::for_finding(logged))),
            }
            if !logged.has_generic_remedy() {
                logged.finding.remedy.write_next(names, &mut text);
            }
        }
        Some(Event {
            importance: self.importance(analysis),
            time: self.occurrences.first.time,
            frame: self.occurrences.first.frame,
            count: self.occurrences.count,
            last_frame: self.occurrences.last.frame,
            frame_in_file: None,
            last_frame_in_file: None,
            text: text.compact(),
            summary_length: (!is_told).then_some(summary_length),
        })
    }
}

fn importance_of_finding(logged: &LoggedFinding) -> Importance {
    let origin = &logged.origin;
    let is_redirect = origin.attributes.error.is_some_and(|code| REDIRECTS.contains(&code));
    if *logged.finding.rule == BROKER_UNREGISTERED {
        Importance::Administrative
    } else if logged.finding.rule.claim == Claim::ErrorCode
        && (is_redirect || logged.finding.rule.info.severity <= Severity::Note)
    {
        Importance::Routine
    } else if origin.component.kind() <= ComponentKind::Partition {
        Importance::Cluster
    } else {
        Importance::Normal
    }
}

/// The topic or group that a change of the cluster is about, and its author.
fn labels_of_change(recorded: &RecordedChange, state: &State) -> SmallVec<Labels, 2> {
    let subject = recorded.change.subject;
    let mut own = Labels {
        group: subject.group(),
        ..Labels::default()
    };
    if let Some(target) = subject.target() {
        own = own.with_topic(target.topic, state);
    }
    recorded
        .author
        .map(|author| own.with_client(author.client))
        .into_iter()
        .chain([own])
        .collect()
}

/// For each rule and text, the key of its latest connection event.
type LatestConnectionEvents = HashMap<(&'static str, EventKey), EventKey>;

/// The findings of metadata records that have their event, each as its response and its index there. The records of one
/// response may be committed by several later ones.
type ListedRecords = Cache<(PduId, usize), (), { limits::EVENTS }>;

/// Collects the events in PDUs. Like a table, it processes each PDU as it passes, so that PDUs can be evicted.
#[derive(Debug, Default)]
pub(crate) struct EventLog {
    events: Rows<EventKey, PendingEvent, { limits::EVENTS }>,
    /// The keys of the group changes and of the notes in `events`, least recently used first. These events are evicted
    /// before all others.
    harmless: LinkedHashSet<EventKey, RandomState>,
    /// The changes of the cluster. Routine events must not evict them.
    cluster_changes: Rows<EventKey, PendingEvent, MAX_CLUSTER_CHANGES>,
    /// The events that were already counted for the current PDU. A finding counts once per PDU, even if all its
    /// partitions have that finding.
    counted_in_pdu: HashSet<EventKey>,
    /// The event with which each fenced broker was fenced.
    fenced_brokers: Cache<NodeId, EventKey, { limits::EVENTS }>,
    listed_records: ListedRecords,
    last_serial: u64,
}

impl EventLog {
    /// Records the state changes, findings and recoveries in a PDU.
    pub(crate) fn add_pdu(&mut self, pdu: &TappedPdu, analysis: &Analysis) {
        let log = &analysis.engine().log;
        let frame = pdu.frame_ref;
        let findings = log.items_of(pdu.id);

        let mut rejection_reason = None;
        self.counted_in_pdu.clear();
        let changes = &analysis.state().timeline.changes;
        for (id, change) in changes.caused_by(pdu.id) {
            let origin = changes.origin_of(id).unwrap_or(PduRef::new(pdu.id, frame));
            let at = origin.frame_ref();
            let mut key = EventKey::Change(id);
            let mut is_fencing = matches!(change, Change::Broker(_, BrokerChange::Fenced));
            if let Change::RegistrationRejected { .. } = change {
                rejection_reason = findings.iter().find(|finding| finding.is_reason());
                self.add_rejection(id, change, rejection_reason.map(|item| item.finding), pdu, log);
            } else if let Some(item) = finding_of_record(change, origin.pdu, &mut self.listed_records, log) {
                key = self.unique_key();
                self.record(key, EventSource::Finding(item.finding), at);
                is_fencing = *item.rule == BROKER_FENCED;
            } else {
                self.record(key, EventSource::Change { change, reason: None }, at);
            }
            if let Change::Broker(broker, change) = change {
                let broker = analysis.state().cluster_at(pdu.server).node(broker);
                if is_fencing {
                    self.begin_fencing(broker, key);
                } else {
                    self.end_fencing(broker, change, at.time);
                }
            }
        }

        for item in findings {
            if Some(item) != rejection_reason {
                self.add_finding(item.finding, frame, log);
            }
        }
        for finding in log.repeated_in(pdu.id) {
            self.add_finding(finding, frame, log);
        }
        self.add_recoveries(pdu, log);
    }

    /// Renders the events, including those of the connections that have passed the filter.
    pub(crate) fn events(
        &self,
        analysis: &Analysis,
        selection: &Selection,
        scope: &Scope,
        entries: &EntryDigest,
    ) -> EventList {
        let mut connection_log = EventLog::default();
        let mut latest = LatestConnectionEvents::default();
        let items = analysis.engine().log.connection_items().iter();
        for item in items.filter(|item| selection.contains_place(item.place())) {
            connection_log.add_connection_finding(item.finding, &mut latest, &analysis.engine().log);
        }

        // One event may stand for the changes of many topics, so a narrowed report selects among the single changes.
        let (unfolded, evicted_folded) = match scope.description() {
            Some(_) => (
                unfolded_changes(selection, analysis.state()),
                analysis.state().timeline.cluster_changes.evicted_folded(),
            ),
            None => (Vec::new(), 0),
        };
        let stores = self
            .events
            .in_order()
            .chain(self.cluster_changes.in_order())
            .chain(&unfolded);
        let mut pending: Vec<&PendingEvent> = stores.chain(connection_log.events.in_order()).collect();
        pending.order_by(|event| (event.occurrences.first.time, event.occurrences.first.frame));
        let without_words = pending
            .iter()
            .filter(|event| event.lacks_finding(&analysis.engine().log))
            .count();
        let evicted = self.events.evicted() + self.cluster_changes.evicted() + connection_log.events.evicted();
        let mut events = Vec::with_capacity(pending.len());
        events.extend(
            pending
                .into_iter()
                .filter_map(|event| event.render(analysis, scope, entries)),
        );
        EventList {
            events,
            evicted: evicted + evicted_folded + without_words as u64,
        }
    }

    fn unique_key(&mut self) -> EventKey {
        self.last_serial += 1;
        EventKey::Unique(self.last_serial)
    }

    /// Evicts the least recently used harmless event, if there is no room for the event with this key.
    fn make_room(&mut self, key: EventKey) {
        if self.events.has_room_for(&key) {
            return;
        }
        if let Some(idlest) = self.harmless.pop_front() {
            self.events.evict(&idlest);
        }
    }

    /// Counts an occurrence of an event. `source` is used only if the event is new.
    fn record(&mut self, key: EventKey, source: EventSource, frame: FrameRef) -> &mut PendingEvent {
        let new = || PendingEvent::new(source, Occurrences::empty_at(frame));
        let event = match source {
            EventSource::Change {
                change: Change::Cluster(_),
                ..
            } => self.cluster_changes.get_or_insert_with(key, new),
            _ => {
                self.make_room(key);
                if let EventSource::Change {
                    change: Change::Group(..),
                    ..
                } = source
                {
                    self.harmless.insert(key);
                }
                self.events.get_or_insert_with(key, new)
            }
        };
        event.occurrences.count = event.occurrences.count.saturating_add(1);
        event.occurrences.last = frame;
        event
    }

    fn add_finding(&mut self, finding: FindingId, frame: FrameRef, log: &ExpertLog) {
        let Some(logged) = log.get(finding) else { return };
        let rule = logged.finding.rule;
        // A retry is counted with its registration.
        if !rule.is_event || rule.evidence == Evidence::RetryOf {
            return;
        }

        // These are listed with the change of their record, once that is committed.
        if [&BROKER_FENCED, &BROKER_UNREGISTERED, &LEVEL_FINALIZED].contains(&rule) {
            return;
        }

        let key = self.key_for_user(logged, log);
        if !self.counted_in_pdu.insert(key) {
            return;
        }
        let event = self.record(key, EventSource::Finding(finding), frame);
        let is_first = event.occurrences.count == 1;
        event.is_brief_retry = (is_first || event.is_brief_retry) && is_brief_retry(logged, frame.time);
        if event.lacks_finding(log) {
            event.source = EventSource::Finding(finding);
        }
        if rule.info.severity <= Severity::Note {
            self.harmless.insert(key);
        }
    }

    /// Marks the event with this key as a fencing. After a controlled shutdown, a broker is fenced a second time when its
    /// session expires. Its heartbeats and the metadata log may also show the same fencing.
    fn begin_fencing(&mut self, broker: NodeId, key: EventKey) {
        let first = *self.fenced_brokers.get_or_insert_with(broker, || key);
        if let Some(event) = self.events.get_mut(&key) {
            event.fencing = Some(if first == key { Fencing::Open } else { Fencing::Told });
        }
    }

    /// Adds the end to the fencing of a broker, if a `change` at this time unfences it.
    fn end_fencing(&mut self, broker: NodeId, change: BrokerChange, time: Timestamp) {
        let end = match change {
            BrokerChange::Restarted { .. } => Fencing::Told,
            BrokerChange::Unfenced | BrokerChange::FencingInLog { is_fenced: false, .. } => Fencing::EndedAt(time),
            _ => return,
        };
        let key = self.fenced_brokers.remove(&broker);
        if let Some(event) = key.and_then(|key| self.events.get_mut(&key)) {
            event.fencing = Some(end);
        }
    }

    /// The event key of a finding. The SASL user only becomes part of the key if an existing event with the same text
    /// names a different user.
    fn key_for_user(&mut self, logged: &LoggedFinding, log: &ExpertLog) -> EventKey {
        let key = EventKey::for_finding(logged);
        let Some(user) = logged.finding.concerns().user else {
            return key;
        };
        let shown = match self.events.get_mut(&key).map(|event| &event.source) {
            Some(EventSource::Finding(first)) => log.get(*first).and_then(|first| first.finding.concerns().user),
            _ => None,
        };
        if shown.is_none_or(|shown| shown == user) {
            return key;
        }
        EventKey::Finding {
            text_hash: hash_of((key, user)),
            party: None,
        }
    }

    /// Records one event for each topic or partition whose problems a PDU resolves.
    fn add_recoveries(&mut self, pdu: &TappedPdu, log: &ExpertLog) {
        let mut targets = HashSet::default();
        for id in log.recovered_in(pdu.id) {
            let Some(problem) = log.get(id) else {
                continue;
            };
            if !is_brief_retry(problem, pdu.frame_ref.time) && targets.insert(problem.origin.attributes.target) {
                let key = self.unique_key();
                self.record(key, EventSource::Recovered(id), pdu.frame_ref);
            }
        }
    }

    /// Records a finding about a connection. If several hosts have the same finding at overlapping times, it is one
    /// event.
    fn add_connection_finding(&mut self, finding: FindingId, latest: &mut LatestConnectionEvents, log: &ExpertLog) {
        let Some(logged) = log.get(finding) else {
            return;
        };
        let shown_at = logged.origin.location.at;
        let occurrences = Occurrences::new(shown_at, logged.occurrences.last, logged.occurrences.count);

        let text_key = (logged.finding.rule.info.name, EventKey::for_finding(logged));
        if let Some(previous) = latest.get(&text_key).and_then(|key| self.events.get_mut(key)) {
            let merged = &mut previous.occurrences;
            if merged.last.frame >= logged.occurrences.first.frame {
                merged.count = merged.count.saturating_add(occurrences.count);
                merged.last = std::cmp::max_by_key(merged.last, occurrences.last, |at| at.frame);
                return;
            }
        }
        let key = self.unique_key();
        self.record(key, EventSource::Finding(finding), shown_at).occurrences = occurrences;
        latest.insert(text_key, key);
    }

    /// Records a rejected registration. Its retries, and the findings that predicted it, are merged into one event.
    fn add_rejection(
        &mut self,
        id: ChangeId,
        change: Change,
        reason: Option<FindingId>,
        response: &TappedPdu,
        log: &ExpertLog,
    ) {
        let event = self.record(
            EventKey::Change(id),
            EventSource::Change { change, reason },
            response.frame_ref,
        );
        let (
            EventSource::Change {
                reason: Some(shown_reason),
                ..
            },
            Some(reason),
        ) = (&mut event.source, reason)
        else {
            return;
        };
        let Some(logged) = log.get(reason) else {
            return;
        };

        // The event keeps its first reason, unless that was evicted or the new one is more certain.
        match log.get(*shown_reason) {
            Some(shown) if shown.finding.certainty() <= logged.finding.certainty() => {
                if shown.finding.text.wording() != logged.finding.text.wording() {
                    return;
                }
            }
            _ => *shown_reason = reason,
        }
        if let Some(request) = response.request {
            self.hide_predictions(request, logged, log);
        }
    }

    /// Hides the findings in a request that its rejection repeats as the `reason`.
    fn hide_predictions(&mut self, request: PduId, reason: &LoggedFinding, log: &ExpertLog) {
        for item in log.items_of(request) {
            let Some(logged) = log.get(item.finding) else {
                continue;
            };
            let Some(event) = self.events.get_mut(&EventKey::for_finding(logged)) else {
                continue;
            };
            if logged.finding.text.wording() == reason.finding.text.wording() {
                event.source = EventSource::Hidden;
            }
        }
    }
}

/// An event for each selected change that the whole timeline only counts.
fn unfolded_changes(selection: &Selection, state: &State) -> Vec<PendingEvent> {
    let folded = state
        .timeline
        .cluster_changes
        .folded()
        .filter(|(_, at)| selection.contains(at.pdu));
    let events = folded.map(|(id, at)| {
        let change = Change::Cluster(id);
        PendingEvent::new(
            EventSource::Change { change, reason: None },
            Occurrences::once(at.frame_ref()),
        )
    });
    events.collect()
}

/// Whether a finding only repeats an error that healthy clients get all the time, and has not lasted for long by `now`.
fn is_brief_retry(logged: &LoggedFinding, now: Timestamp) -> bool {
    let error = logged.origin.attributes.error;
    *logged.finding.rule == RETRIABLE_ERROR
        && error.is_some_and(|code| REDIRECTS.contains(&code) || PASSING_ERRORS.contains(&code))
        && now - logged.occurrences.first.time < MIN_SUSTAINED_TIME
}

/// Takes the first finding in `response` that is not `listed` yet and describes the metadata record of a change. The finding
/// has more details. Changes and findings are both in the order of their records.
fn finding_of_record<'a>(
    change: Change,
    response: PduId,
    listed: &mut ListedRecords,
    log: &'a ExpertLog,
) -> Option<&'a ExpertItem> {
    use BrokerChange::{FencingInLog, UnchangedInLog, UnregisteredInLog};
    let Change::Broker(broker, FencingInLog { is_fenced: true, .. } | UnregisteredInLog { .. } | UnchangedInLog) =
        change
    else {
        return None;
    };
    let broker_of = |item: &ExpertItem| log.get(item.finding)?.origin.component.node_id();
    let is_about_broker = |finding: &ExpertItem| {
        [&BROKER_FENCED, &BROKER_UNREGISTERED].contains(&finding.rule) && broker_of(finding) == Some(broker)
    };
    let mut findings = log.items_of(response).iter().enumerate();
    let (index, item) =
        findings.find(|(index, item)| is_about_broker(item) && listed.get(&(response, *index)).is_none())?;
    listed.insert((response, index), ());
    Some(item)
}

/// The description of an event without advice, and the finding that has the advice. For a state change, the finding is
/// the reason for the change, if there is one.
fn summarize(
    source: EventSource,
    time: Timestamp,
    analysis: &Analysis,
) -> Option<(RedactableText, Option<&LoggedFinding>)> {
    let state = analysis.state();
    let find = |id| analysis.engine().log.get(id).map(|logged| &**logged);
    let mut text = RedactableText::default();
    match source {
        EventSource::Change { change, reason } => {
            changes::describe(change, state)?.write(&state.names, &mut text);
            Some((text, reason.and_then(find)))
        }
        EventSource::Finding(id) => {
            let logged = find(id)?;
            text.text = prefix(logged);
            let words = logged.finding.text.with_server_names(state);
            words.write(&state.names, &mut text);
            Some((text, Some(logged)))
        }
        EventSource::Recovered(id) => {
            describe_recovery(find(id)?, time)?.write(&state.names, &mut text);
            Some((text, None))
        }
        EventSource::Hidden => None,
    }
}

/// The severity and the node of a finding, as far as it needs them: `Warning, broker 3: `.
fn prefix(logged: &LoggedFinding) -> String {
    let severity = match logged.finding.rule.info.severity {
        Severity::Chat | Severity::Note => return label(logged, ["Broker", "Node"]).unwrap_or_default(),
        Severity::Warn => "Warning",
        Severity::Error => "Error",
    };
    match label(logged, ["broker", "node"]) {
        Some(label) => format!("{severity}, {label}"),
        None => format!("{severity}: "),
    }
}

/// Returns `shop can use topic orders, 3 s after the first error`, or `None` unless a client's topic has recovered.
fn describe_recovery(errors: &LoggedFinding, time: Timestamp) -> Option<Sentence> {
    let client = errors.origin.component.client()?;
    let TopicPartition { topic, partition } = errors.origin.attributes.target?;
    // After a long pause, the capture does not show when the client could first have used it.
    if time - errors.occurrences.last.time > STALE {
        return None;
    }
    let what = match partition {
        Some(partition) => say!("partition {topic}-{partition}", topic, partition = i64::from(partition)),
        None => say!("topic {topic}", topic),
    };
    let after = time - errors.occurrences.first.time;
    Some(say!(
        "{client} can use {what}, {after} after the first error",
        client,
        what,
        after
    ))
}
