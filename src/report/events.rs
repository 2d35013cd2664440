//! What happened, in order, with one sentence for each event. Repeated events are told once, with their count and the last frame.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use foldhash::{HashMap, HashSet};

use super::changes;
use super::entry::{introduce, write_label};
use super::rows::Rows;
use super::selection::Selection;
use crate::analysis::Analysis;
use crate::bytes::name::Prose;
use crate::bytes::pdu::{PduId, Sighting};
use crate::bytes::time::Timestamp;
use crate::facts::errors::Target;
use crate::findings::rule::{Evidence, Rule, Tier};
use crate::findings::sentence::{Value, say};
use crate::findings::subject::{Party, Subject, Who};
use crate::findings::trouble::{Explanation, Finding, Site, Streak, Trouble, TroubleId};
use crate::state::State;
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

/// What a sentence tells.
#[derive(Clone, Copy, Debug)]
enum Told<'a> {
    /// A change, with the reason if it is a refusal.
    Change(Change, Option<&'a Explanation>),
    /// A finding, and who has it.
    Finding(&'a Explanation, Who),
    /// A client can use what was refused to it.
    Served(&'a Trouble),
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
struct Line<'a> {
    told: Told<'a>,
    streak: Streak,
}

/// The events in what has passed the filter, and the number of those for which there was no room.
pub fn events(analysis: &Analysis, selection: &Selection) -> (Vec<Event>, u64) {
    let mut story = Story { analysis, lines: Rows::default(), singles: 0, of_connections: HashMap::default() };
    let mut served: HashMap<PduId, Vec<&Trouble>> = HashMap::default();
    let mut told = HashSet::default();
    for (_, trouble) in analysis.journal.troubles() {
        if let (Some((_, Some(pdu))), Some(target), Who::Client(_)) =
            (trouble.ended, trouble.subject.target, trouble.subject.who)
        {
            served.entry(pdu).or_default().extend(told.insert((pdu, target)).then_some(trouble));
        }
    }
    let mut of_connections = selection.of_connections(&analysis.journal).peekable();
    for pdu in selection.pdus() {
        let Some(at) = analysis.state.pdus.sighting(pdu) else { continue };
        while let Some(finding) = of_connections.next_if(|it| matches!(it.site, Site::Frame(frame) if frame < at.frame))
        {
            story.tell_connection(finding);
        }
        story.tell_pdu(pdu, at);
        served.get(&pdu).into_iter().flatten().for_each(|trouble| _ = story.tell(None, Told::Served(trouble), at));
    }
    of_connections.for_each(|finding| story.tell_connection(finding));
    let event = |Line { told, streak }: &Line| {
        let Streak { first: Sighting { frame, time }, last, count } = *streak;
        Some(Event { time, frame, count, last_frame: last.frame, text: write(*told, &analysis.state)? })
    };
    (story.lines.in_order().filter_map(event).collect(), story.lines.forgotten())
}

struct Story<'a> {
    analysis: &'a Analysis,
    lines: Rows<Key, Line<'a>>,
    singles: u64,
    /// The last line for each thing that is said of connections.
    of_connections: HashMap<(&'static str, Key), Key>,
}

impl<'a> Story<'a> {
    fn tell(&mut self, key: Option<Key>, told: Told<'a>, at: Sighting) -> &mut Line<'a> {
        self.singles += 1;
        let new = || Line { told, streak: Streak { first: at, last: at, count: 0 } };
        let line = self.lines.of(key.unwrap_or(Key::Single(self.singles)), new);
        (line.streak.count, line.streak.last) = (line.streak.count.saturating_add(1), at);
        line
    }

    /// Only the most serious thing that was said of connections counts them. What several hosts have at the same time is one event.
    fn tell_connection(&mut self, finding: &Finding) {
        let Some((trouble, said)) = self.explained(finding.trouble, Some(finding.rule)) else { return };
        let is_last = trouble.explanation().is_some_and(|last| last.rule == said.rule);
        let (count, last) = if is_last { (trouble.streak.count, trouble.streak.last) } else { (1, said.at) };
        let key = (said.rule.name, key(said, trouble.subject.who));
        let before = self.of_connections.get(&key).and_then(|line| self.lines.get_mut(line));
        if let Some(Line { streak, .. }) = before.filter(|line| line.streak.last.frame >= trouble.streak.first.frame) {
            streak.count = streak.count.saturating_add(count);
            streak.last = std::cmp::max_by_key(streak.last, last, |at| at.frame);
        } else {
            self.tell(None, Told::Finding(said, trouble.subject.who), said.at).streak =
                Streak { first: said.at, last, count };
            self.of_connections.insert(key, Key::Single(self.singles));
        }
    }

    fn explained(&self, id: TroubleId, rule: Option<&Rule>) -> Option<(&'a Trouble, &'a Explanation)> {
        let trouble = self.analysis.journal.trouble(id)?;
        Some((trouble, rule.map_or(trouble.explanation(), |rule| trouble.said_by(rule))?))
    }

    fn tell_pdu(&mut self, pdu: PduId, at: Sighting) {
        let Analysis { state, journal, .. } = self.analysis;
        let (findings, mut reason) = (journal.findings_of(pdu), None);
        for (number, change) in state.changes.of(pdu) {
            if let Change::Refused { error, .. } = change {
                reason = findings.iter().find(|finding| finding.is_reason());
                self.tell_refusal((number, change, error), reason.and_then(|it| journal.explanation(it)), pdu, at);
            } else if !self.is_found(change, findings) {
                self.tell(Some(Key::Change(number)), Told::Change(change, None), at);
            }
        }
        let shown = findings.iter().filter(|finding| Some(*finding) != reason).map(|it| (it.trouble, Some(it.rule)));
        for (id, rule) in shown.chain(journal.repeated_in(pdu).map(|id| (id, None))) {
            // A retry is counted with the registration.
            let is_event = |(_, said): &(_, &Explanation)| {
                !matches!(said.rule.tier, Tier::Detail) && said.rule.evidence != Evidence::RetryOf
            };
            if let Some((trouble, said)) = self.explained(id, rule).filter(is_event) {
                // Each metadata record is different, so its findings are always told.
                let key = (!said.rule.is_of_log).then(|| key(said, trouble.subject.who));
                self.tell(key, Told::Finding(said, trouble.subject.who), at);
            }
        }
    }

    /// Whether a finding tells the metadata record that a change is from. It has more details.
    fn is_found(&self, change: Change, findings: &[Finding]) -> bool {
        use BrokerChange::{LogFences, LogUnregisters};
        let Change::Broker(id, LogFences { is_fenced: true, .. } | LogUnregisters { .. }) = change else {
            return false;
        };
        let who = |finding: &Finding| self.analysis.journal.trouble(finding.trouble)?.subject.who.id();
        findings.iter().any(|finding| finding.rule.is_of_log && who(finding) == Some(id))
    }

    /// A refusal, its retries, and the findings about the request that foretell it are one event.
    fn tell_refusal(
        &mut self,
        (number, change, error): (ChangeNumber, Change, i64),
        reason: Option<&'a Explanation>,
        pdu: PduId,
        at: Sighting,
    ) {
        let Analysis { state, journal, .. } = self.analysis;
        let line = self.tell(Some(Key::Change(number)), Told::Change(change, reason), at);
        let (Told::Change(_, Some(told)), Some(reason)) = (&mut line.told, reason) else { return };
        if reason.certainty() < told.certainty() {
            *told = reason;
        }
        let Some(request) = state.pdus.partner_id(pdu).filter(|_| told.cause_key() == reason.cause_key()) else {
            return;
        };
        let of_request = journal.findings_of(request);
        // A controller stops at the first fault. Further ones are troubles of their own.
        let first = of_request.iter().find(|finding| finding.rule.leads_to == Some(error));
        for finding in of_request {
            let Some((trouble, said)) = self.explained(finding.trouble, Some(finding.rule)) else { continue };
            let line = self.lines.get_mut(&key(said, trouble.subject.who));
            if let Some(line) = line.filter(|_| Some(finding) == first || said.cause_key() == reason.cause_key()) {
                line.told = Told::Hidden;
            }
        }
    }
}

fn key(said: &Explanation, who: Who) -> Key {
    let is_named = || said.cause.values().iter().any(|(_, value)| matches!(value, Value::Party(_)));
    let party = (!matches!(who, Who::Client(_)) || is_named()).then(|| who.party());
    Key::Finding(FixedState::default().hash_one((&said.cause, &said.remedy)), party)
}

fn write(told: Told, state: &State) -> Option<Prose> {
    let (names, mut out) = (&state.names, Prose::default());
    match told {
        Told::Change(change, reason) => {
            changes::sentence(change, state)?.write(names, &mut out);
            reason.into_iter().flat_map(|it| [&it.cause, &it.remedy]).for_each(|it| it.write_next(names, &mut out));
        }
        Told::Finding(said, who) => {
            write_label(who, said, &mut out);
            said.write(names, &mut out);
            return Some(introduce(said.rule.severity, &out));
        }
        Told::Served(Trouble {
            subject: Subject { who: Who::Client(client), target: Some(target), .. },
            ended: Some((at, _)),
            streak,
            ..
        }) => {
            let what = match *target {
                Target { topic, partition: Some(partition) } => {
                    say!("partition {topic}-{partition}", topic, partition = i64::from(partition))
                }
                Target { topic, partition: None } => say!("topic {topic}", topic),
            };
            say!(
                "{client} can use {what}, {after} after it was refused",
                client = *client,
                what,
                after = at.time - streak.first.time
            )
            .write(names, &mut out);
        }
        Told::Served(_) | Told::Hidden => return None,
    }
    Some(out)
}
