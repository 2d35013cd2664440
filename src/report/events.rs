//! What happened, in order, with one sentence for each event. Repeated events are told once, with their count and the last frame.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use foldhash::{HashMap, HashSet};

use super::changes;
use super::entry::{with_severity_prefix, write_label};
use super::rows::Rows;
use super::selection::{Selection, TappedPdu};
use crate::analysis::Analysis;
use crate::bytes::name::RedactableText;
use crate::bytes::pdu::FrameRef;
use crate::bytes::time::Timestamp;
use crate::facts::errors::TopicPartition;
use crate::findings::journal::Journal;
use crate::findings::problem::{Explanation, Finding, Problem, ProblemId};
use crate::findings::rule::{Evidence, Rule, Tier};
use crate::findings::sentence::{Sentence, say};
use crate::findings::subject::{Party, Subject, Who};
use crate::state::occurrences::Occurrences;

use crate::state::changes::{BrokerChange, Change, ChangeId};

/// Something that happened.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Event {
    /// The first time.
    pub time: Timestamp,
    /// The frame of that.
    pub frame: u32,
    /// How often it happened.
    pub count: u32,
    /// The frame of the last time.
    pub last_frame: u32,
    /// The sentence.
    pub text: RedactableText,
}

/// What a rule has said of a trouble.
#[derive(Clone, Copy, Debug)]
struct ExplanationRef(ProblemId, &'static Rule);

impl ExplanationRef {
    /// The trouble and the words, unless it had to make room.
    fn find(self, journal: &Journal) -> Option<(&Problem, &Explanation)> {
        let trouble = journal.problem(self.0)?;
        Some((trouble, trouble.explanation_by(self.1)?))
    }
}

impl From<&Finding> for ExplanationRef {
    fn from(finding: &Finding) -> ExplanationRef {
        ExplanationRef(finding.problem, finding.rule)
    }
}

/// What a sentence tells.
#[derive(Clone, Copy, Debug)]
enum EventSource {
    /// A change, with the reason if it is a refusal.
    Change(Change, Option<ExplanationRef>),
    /// A finding.
    Finding(ExplanationRef),
    /// A client can use what was refused to it.
    Served(ProblemId),
    /// Nothing: the refusal that it foretold tells it.
    Hidden,
}

/// Events with the same key are told once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum EventKey {
    Change(ChangeId),
    /// A hash of what is said, and who has it, unless that is a client that it does not name.
    Finding(u64, Option<Party>),
    /// What is told each time is numbered.
    Single(u64),
}

/// A sentence before it is written.
#[derive(Debug)]
struct PendingEvent {
    told: EventSource,
    streak: Occurrences,
}

/// The events in the PDUs that were counted. Like a table, it counts them as they pass, so that they can be forgotten.
#[derive(Debug, Default)]
pub(crate) struct EventLog {
    lines: Rows<EventKey, PendingEvent>,
    singles: u64,
}

impl EventLog {
    /// Counts a PDU.
    pub(crate) fn add_pdu(&mut self, seen: &TappedPdu, Analysis { state, journal, .. }: &Analysis) {
        let pdu = seen.id;
        let at = seen.frame_ref;
        let findings = journal.findings_of(pdu);
        let mut reason = None;
        for (number, change) in state.changes.caused_by(pdu) {
            if let Change::RegistrationRejected { error, .. } = change {
                reason = findings.iter().find(|finding| finding.is_reason());
                self.tell_refusal((number, change, error), reason.map(ExplanationRef::from), seen, journal);
            } else if !is_found(change, findings, journal) {
                self.tell(Some(EventKey::Change(number)), EventSource::Change(change, None), at);
            }
        }
        let repeated = journal.repeated_in(pdu).filter_map(|id| {
            let said = journal
                .problem(id)?
                .explanations
                .iter()
                .rfind(|said| said.at.frame <= at.frame)?;
            Some(ExplanationRef(id, said.rule))
        });
        let shown = findings
            .iter()
            .filter(|finding| Some(*finding) != reason)
            .map(ExplanationRef::from);
        shown
            .chain(repeated)
            .for_each(|said| self.tell_finding(said, at, journal));
        let mut targets = HashSet::default();
        for id in journal.ended_in(pdu) {
            if journal
                .problem(id)
                .is_some_and(|trouble| targets.insert(trouble.subject.target))
            {
                self.tell(None, EventSource::Served(id), at);
            }
        }
    }

    /// The events, with those of the connections that have passed the filter, and the number of those for which there was no room.
    pub(crate) fn events(&self, analysis: &Analysis, selection: &Selection) -> (Vec<Event>, u64) {
        let mut of_connections = EventLog::default();
        let mut last_lines = HashMap::default();
        for finding in selection.connection_findings(&analysis.journal) {
            of_connections.tell_connection(finding.into(), &mut last_lines, &analysis.journal);
        }
        let event = |PendingEvent { told, streak }: &PendingEvent| {
            let Occurrences {
                first: FrameRef { frame, time },
                last,
                count,
                ..
            } = *streak;
            Some(Event {
                time,
                frame,
                count,
                last_frame: last.frame,
                text: write(*told, analysis)?.compact(),
            })
        };
        let mut lines: Vec<&PendingEvent> = self.lines.in_order().chain(of_connections.lines.in_order()).collect();
        lines.sort_by_key(|line| line.streak.first.frame);
        let mut events = Vec::with_capacity(lines.len());
        events.extend(lines.into_iter().filter_map(event));
        (events, self.lines.evicted() + of_connections.lines.evicted())
    }

    fn tell(&mut self, key: Option<EventKey>, told: EventSource, at: FrameRef) -> &mut PendingEvent {
        self.singles += 1;
        let new = || PendingEvent {
            told,
            streak: Occurrences::empty_at(at),
        };
        let line = self
            .lines
            .get_or_insert_with(key.unwrap_or(EventKey::Single(self.singles)), new);
        line.streak.count = line.streak.count.saturating_add(1);
        line.streak.last = at;
        line
    }

    fn tell_finding(&mut self, found @ ExplanationRef(_, rule): ExplanationRef, at: FrameRef, journal: &Journal) {
        // A retry is counted with the registration.
        let is_event = !matches!(rule.tier, Tier::Detail) && rule.evidence != Evidence::RetryOf;
        let Some((trouble, said)) = found.find(journal).filter(|_| is_event) else {
            return;
        };
        // Each metadata record is different, so its findings are always told.
        let line = self.tell(
            (!rule.is_about_log).then(|| key(said, trouble.subject.who)),
            EventSource::Finding(found),
            at,
        );
        if matches!(line.told, EventSource::Finding(first) if first.find(journal).is_none()) {
            line.told = EventSource::Finding(found);
        }
    }

    /// Only the most serious thing that was said of connections counts them. What several hosts have at the same time is one event.
    /// `last_lines` has the last line for each thing that is said.
    fn tell_connection(
        &mut self,
        found: ExplanationRef,
        last_lines: &mut HashMap<(&'static str, EventKey), EventKey>,
        journal: &Journal,
    ) {
        let Some((trouble, said)) = found.find(journal) else {
            return;
        };
        let is_last = trouble.explanation().is_some_and(|last| last.rule == said.rule);
        let (count, last) = if is_last {
            (trouble.occurrences.count, trouble.occurrences.last)
        } else {
            (1, said.at)
        };
        let key = (said.rule.name, key(said, trouble.subject.who));
        let before = last_lines.get(&key).and_then(|line| self.lines.get_mut(line));
        if let Some(PendingEvent { streak, .. }) =
            before.filter(|line| line.streak.last.frame >= trouble.occurrences.first.frame)
        {
            streak.count = streak.count.saturating_add(count);
            streak.last = std::cmp::max_by_key(streak.last, last, |at| at.frame);
        } else {
            self.tell(None, EventSource::Finding(found), said.at).streak = Occurrences::new(said.at, last, count);
            last_lines.insert(key, EventKey::Single(self.singles));
        }
    }

    /// A refusal, its retries, and the findings about the request that foretell it are one event.
    fn tell_refusal(
        &mut self,
        (number, change, error): (ChangeId, Change, i64),
        found: Option<ExplanationRef>,
        seen: &TappedPdu,
        journal: &Journal,
    ) {
        let line = self.tell(
            Some(EventKey::Change(number)),
            EventSource::Change(change, found),
            seen.frame_ref,
        );
        let (EventSource::Change(_, Some(first)), Some(found)) = (&mut line.told, found) else {
            return;
        };
        let Some((_, reason)) = found.find(journal) else { return };
        let told = first
            .find(journal)
            .map(|(_, told)| told)
            .filter(|told| told.certainty() <= reason.certainty());
        if told.is_none() {
            *first = found;
        }
        let is_same = told.is_none_or(|told| told.cause_key() == reason.cause_key());
        let Some(request) = seen.request.filter(|_| is_same) else {
            return;
        };
        let of_request = journal.findings_of(request);
        // A controller stops at the first fault. Further ones are troubles of their own.
        let first = of_request.iter().find(|finding| finding.rule.leads_to == Some(error));
        for finding in of_request {
            let Some((trouble, said)) = ExplanationRef::from(finding).find(journal) else {
                continue;
            };
            let line = self.lines.get_mut(&key(said, trouble.subject.who));
            if let Some(line) = line.filter(|_| Some(finding) == first || said.cause_key() == reason.cause_key()) {
                line.told = EventSource::Hidden;
            }
        }
    }
}

/// Whether a finding tells the metadata record that a change is from. It has more details.
fn is_found(change: Change, findings: &[Finding], journal: &Journal) -> bool {
    use BrokerChange::{FencingInLog, UnregisteredInLog};
    let Change::Broker(id, FencingInLog { is_fenced: true, .. } | UnregisteredInLog { .. }) = change else {
        return false;
    };
    let who = |finding: &Finding| journal.problem(finding.problem)?.subject.who.id();
    findings
        .iter()
        .any(|finding| finding.rule.is_about_log && who(finding) == Some(id))
}

fn key(said: &Explanation, who: Who) -> EventKey {
    let party = (!matches!(who, Who::Client(_)) || said.cause.names_party()).then(|| who.party());
    EventKey::Finding(
        FixedState::default().hash_one((&said.cause, said.cause.target(), &said.remedy)),
        party,
    )
}

fn write(told: EventSource, Analysis { state, journal, .. }: &Analysis) -> Option<RedactableText> {
    let names = &state.names;
    let mut out = RedactableText::default();
    match told {
        EventSource::Change(change, reason) => {
            changes::sentence(change, state)?.write(names, &mut out);
            if let Some((_, said)) = reason.and_then(|reason| reason.find(journal)) {
                [&said.cause, &said.remedy]
                    .iter()
                    .for_each(|it| it.write_next(names, &mut out));
            }
        }
        EventSource::Finding(found) => {
            let (trouble, said) = found.find(journal)?;
            write_label(trouble.subject.who, said, &mut out);
            said.write(names, &mut out);
            return Some(with_severity_prefix(said.rule.severity, &out));
        }
        EventSource::Served(id) => served(journal.problem(id)?)?.write(names, &mut out),
        EventSource::Hidden => return None,
    }
    Some(out)
}

/// `shop can use topic orders, 3 s after it was refused`.
fn served(trouble: &Problem) -> Option<Sentence> {
    let Subject {
        who: Who::Client(client),
        target: Some(TopicPartition { topic, partition }),
        ..
    } = trouble.subject
    else {
        return None;
    };
    let what = match partition {
        Some(partition) => say!("partition {topic}-{partition}", topic, partition = i64::from(partition)),
        None => say!("topic {topic}", topic),
    };
    let after = trouble.resolved_at?.0.time - trouble.occurrences.first.time;
    Some(say!(
        "{client} can use {what}, {after} after the first error",
        client,
        what,
        after
    ))
}
