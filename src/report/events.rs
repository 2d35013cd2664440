//! What happened, in order, with one sentence for each event. Repeated events are told once, with their count and the last frame.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use foldhash::{HashMap, HashSet};

use super::changes;
use super::entry::{introduce, write_label};
use super::rows::Rows;
use super::selection::{CountedPdu, Selection};
use crate::analysis::Analysis;
use crate::bytes::name::Prose;
use crate::bytes::pdu::Sighting;
use crate::bytes::time::Timestamp;
use crate::facts::errors::Target;
use crate::findings::journal::Journal;
use crate::findings::rule::{Evidence, Rule, Tier};
use crate::findings::sentence::{Sentence, say};
use crate::findings::streak::Streak;
use crate::findings::subject::{Party, Subject, Who};
use crate::findings::trouble::{Explanation, Finding, Trouble, TroubleId};

use crate::state::changes::{BrokerChange, Change, ChangeNumber};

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
    pub text: Prose,
}

/// What a rule has said of a trouble.
#[derive(Clone, Copy, Debug)]
struct Said(TroubleId, &'static Rule);

impl Said {
    /// The trouble and the words, unless it had to make room.
    fn find(self, journal: &Journal) -> Option<(&Trouble, &Explanation)> {
        let trouble = journal.trouble(self.0)?;
        Some((trouble, trouble.said_by(self.1)?))
    }
}

impl From<&Finding> for Said {
    fn from(finding: &Finding) -> Said {
        Said(finding.trouble, finding.rule)
    }
}

/// What a sentence tells.
#[derive(Clone, Copy, Debug)]
enum Told {
    /// A change, with the reason if it is a refusal.
    Change(Change, Option<Said>),
    /// A finding.
    Finding(Said),
    /// A client can use what was refused to it.
    Served(TroubleId),
    /// Nothing: the refusal that it foretold tells it.
    Hidden,
}

/// Events with the same key are told once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Key {
    Change(ChangeNumber),
    /// A hash of what is said, and who has it, unless that is a client that it does not name.
    Finding(u64, Option<Party>),
    /// What is told each time is numbered.
    Single(u64),
}

/// A sentence before it is written.
#[derive(Debug)]
struct Line {
    told: Told,
    streak: Streak,
}

/// The events in the PDUs that were counted. Like a table, it counts them as they pass, so that they can be forgotten.
#[derive(Debug, Default)]
pub(crate) struct History {
    lines: Rows<Key, Line>,
    singles: u64,
}

impl History {
    /// Counts a PDU.
    pub(crate) fn count(&mut self, seen: &CountedPdu, Analysis { state, journal, .. }: &Analysis) {
        let (pdu, at) = (seen.id, seen.at);
        let (findings, mut reason) = (journal.findings_of(pdu), None);
        for (number, change) in state.changes.of(pdu) {
            if let Change::Refused { error, .. } = change {
                reason = findings.iter().find(|finding| finding.is_reason());
                self.tell_refusal((number, change, error), reason.map(Said::from), seen, journal);
            } else if !is_found(change, findings, journal) {
                self.tell(Some(Key::Change(number)), Told::Change(change, None), at);
            }
        }
        let repeated = journal.repeated_in(pdu).filter_map(|id| {
            let said = journal.trouble(id)?.said.iter().rfind(|said| said.at.frame <= at.frame)?;
            Some(Said(id, said.rule))
        });
        let shown = findings.iter().filter(|finding| Some(*finding) != reason).map(Said::from);
        shown.chain(repeated).for_each(|said| self.tell_finding(said, at, journal));
        let mut targets = HashSet::default();
        for id in journal.ended_in(pdu) {
            if journal.trouble(id).is_some_and(|trouble| targets.insert(trouble.subject.target)) {
                self.tell(None, Told::Served(id), at);
            }
        }
    }

    /// The events, with those of the connections that have passed the filter, and the number of those for which there was no room.
    pub(crate) fn events(&self, analysis: &Analysis, selection: &Selection) -> (Vec<Event>, u64) {
        let (mut of_connections, mut last_lines) = (History::default(), HashMap::default());
        for finding in selection.of_connections(&analysis.journal) {
            of_connections.tell_connection(finding.into(), &mut last_lines, &analysis.journal);
        }
        let event = |Line { told, streak }: &Line| {
            let Streak { first: Sighting { frame, time }, last, count } = *streak;
            Some(Event { time, frame, count, last_frame: last.frame, text: write(*told, analysis)?.tight() })
        };
        let mut lines: Vec<&Line> = self.lines.in_order().chain(of_connections.lines.in_order()).collect();
        lines.sort_by_key(|line| line.streak.first.frame);
        let mut events = Vec::with_capacity(lines.len());
        events.extend(lines.into_iter().filter_map(event));
        (events, self.lines.forgotten() + of_connections.lines.forgotten())
    }

    fn tell(&mut self, key: Option<Key>, told: Told, at: Sighting) -> &mut Line {
        self.singles += 1;
        let new = || Line { told, streak: Streak { first: at, last: at, count: 0 } };
        let line = self.lines.of(key.unwrap_or(Key::Single(self.singles)), new);
        (line.streak.count, line.streak.last) = (line.streak.count.saturating_add(1), at);
        line
    }

    fn tell_finding(&mut self, found @ Said(_, rule): Said, at: Sighting, journal: &Journal) {
        // A retry is counted with the registration.
        let is_event = !matches!(rule.tier, Tier::Detail) && rule.evidence != Evidence::RetryOf;
        let Some((trouble, said)) = found.find(journal).filter(|_| is_event) else { return };
        // Each metadata record is different, so its findings are always told.
        let line = self.tell((!rule.is_of_log).then(|| key(said, trouble.subject.who)), Told::Finding(found), at);
        if matches!(line.told, Told::Finding(first) if first.find(journal).is_none()) {
            line.told = Told::Finding(found);
        }
    }

    /// Only the most serious thing that was said of connections counts them. What several hosts have at the same time is one event.
    /// `last_lines` has the last line for each thing that is said.
    fn tell_connection(&mut self, found: Said, last_lines: &mut HashMap<(&'static str, Key), Key>, journal: &Journal) {
        let Some((trouble, said)) = found.find(journal) else { return };
        let is_last = trouble.explanation().is_some_and(|last| last.rule == said.rule);
        let (count, last) = if is_last { (trouble.streak.count, trouble.streak.last) } else { (1, said.at) };
        let key = (said.rule.name, key(said, trouble.subject.who));
        let before = last_lines.get(&key).and_then(|line| self.lines.get_mut(line));
        if let Some(Line { streak, .. }) = before.filter(|line| line.streak.last.frame >= trouble.streak.first.frame) {
            streak.count = streak.count.saturating_add(count);
            streak.last = std::cmp::max_by_key(streak.last, last, |at| at.frame);
        } else {
            self.tell(None, Told::Finding(found), said.at).streak = Streak { first: said.at, last, count };
            last_lines.insert(key, Key::Single(self.singles));
        }
    }

    /// A refusal, its retries, and the findings about the request that foretell it are one event.
    fn tell_refusal(
        &mut self,
        (number, change, error): (ChangeNumber, Change, i64),
        found: Option<Said>,
        seen: &CountedPdu,
        journal: &Journal,
    ) {
        let line = self.tell(Some(Key::Change(number)), Told::Change(change, found), seen.at);
        let (Told::Change(_, Some(first)), Some(found)) = (&mut line.told, found) else { return };
        let Some((_, reason)) = found.find(journal) else { return };
        let told = first.find(journal).map(|(_, told)| told).filter(|told| told.certainty() <= reason.certainty());
        if told.is_none() {
            *first = found;
        }
        let is_same = told.is_none_or(|told| told.cause_key() == reason.cause_key());
        let Some(request) = seen.request.filter(|_| is_same) else { return };
        let of_request = journal.findings_of(request);
        // A controller stops at the first fault. Further ones are troubles of their own.
        let first = of_request.iter().find(|finding| finding.rule.leads_to == Some(error));
        for finding in of_request {
            let Some((trouble, said)) = Said::from(finding).find(journal) else { continue };
            let line = self.lines.get_mut(&key(said, trouble.subject.who));
            if let Some(line) = line.filter(|_| Some(finding) == first || said.cause_key() == reason.cause_key()) {
                line.told = Told::Hidden;
            }
        }
    }
}

/// Whether a finding tells the metadata record that a change is from. It has more details.
fn is_found(change: Change, findings: &[Finding], journal: &Journal) -> bool {
    use BrokerChange::{LogFences, LogUnregisters};
    let Change::Broker(id, LogFences { is_fenced: true, .. } | LogUnregisters { .. }) = change else {
        return false;
    };
    let who = |finding: &Finding| journal.trouble(finding.trouble)?.subject.who.id();
    findings.iter().any(|finding| finding.rule.is_of_log && who(finding) == Some(id))
}

fn key(said: &Explanation, who: Who) -> Key {
    let party = (!matches!(who, Who::Client(_)) || said.cause.names_party()).then(|| who.party());
    Key::Finding(FixedState::default().hash_one((&said.cause, said.cause.target(), &said.remedy)), party)
}

fn write(told: Told, Analysis { state, journal, .. }: &Analysis) -> Option<Prose> {
    let (names, mut out) = (&state.names, Prose::default());
    match told {
        Told::Change(change, reason) => {
            changes::sentence(change, state)?.write(names, &mut out);
            if let Some((_, said)) = reason.and_then(|reason| reason.find(journal)) {
                [&said.cause, &said.remedy].iter().for_each(|it| it.write_next(names, &mut out));
            }
        }
        Told::Finding(found) => {
            let (trouble, said) = found.find(journal)?;
            write_label(trouble.subject.who, said, &mut out);
            said.write(names, &mut out);
            return Some(introduce(said.rule.severity, &out));
        }
        Told::Served(id) => served(journal.trouble(id)?)?.write(names, &mut out),
        Told::Hidden => return None,
    }
    Some(out)
}

/// `shop can use topic orders, 3 s after it was refused`.
fn served(trouble: &Trouble) -> Option<Sentence> {
    let Subject { who: Who::Client(client), target: Some(Target { topic, partition }), .. } = trouble.subject else {
        return None;
    };
    let what = match partition {
        Some(partition) => say!("partition {topic}-{partition}", topic, partition = i64::from(partition)),
        None => say!("topic {topic}", topic),
    };
    let after = trouble.ended?.0.time - trouble.streak.first.time;
    Some(say!("{client} can use {what}, {after} after it was refused", client, what, after))
}
