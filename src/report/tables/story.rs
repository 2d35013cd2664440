//! The story of a capture: first what is wrong at its end, then what happened, in order, with one sentence for each event. Repeated events
//! are told once, with their count and the last frame.

use std::fmt::Write;

use super::brokers::write_process;
use super::rows::{Column, Row, Rows, Section, count, seconds, text};
use super::trouble::Troubles;
use super::why::{is_event, is_of_log, severity};
use super::{At, CountedPdu, Table};
use crate::analysis::memory::Memory;
use crate::bytes::rule::{Evidence, Severity, Until};
use crate::bytes::text;
use crate::findings::finding::Finding;
use crate::findings::who::Who;
use crate::findings::wording::{Named, NamedTarget, Wording};
use crate::net::pairing::NamedBroker;
use crate::rules::network::controllers::ConnectionFinding;
use crate::schema::values::Names;
use crate::state::journal::{BrokerChange, Change, ChangeNumber, GroupChange, Round};
use crate::state::peers::Requester;
use crate::state::process::ProcessNumber;
use crate::state::quorum::VoterChange;
use crate::state::text::Text;

/// A sentence of the story.
#[derive(Debug)]
pub struct Sentence {
    at: At,
    times: u32,
    last_frame: u32,
    event: StoryEvent,
}

/// What a sentence tells.
#[derive(Clone, Copy, Debug)]
enum StoryEvent {
    Change(Change),
    /// A refused registration, with the reason.
    Refusal(ProcessNumber, i64, Finding),
    /// A finding, and who it is about.
    Finding(Finding, Option<StorySubject>),
    /// A finding about a connection.
    Connection(ConnectionFinding),
}

/// Events with the same key are told once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Key {
    /// A change.
    Change(ChangeNumber),
    /// A text, and who it is about.
    Finding(Wording, Option<StorySubject>),
    /// The events that are told each time are numbered.
    Single(u32),
}

/// The broker or node that a finding is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StorySubject {
    /// A broker.
    Broker(i32),
    /// A node of the quorum.
    Node(i32),
}

impl StorySubject {
    /// Who has a trouble, if it is a broker or a node.
    pub const fn of(who: Who) -> Option<StorySubject> {
        match who {
            Who::Broker(_, id) => Some(StorySubject::Broker(id)),
            Who::Node(_, id) => Some(StorySubject::Node(id)),
            Who::Client(_) => None,
        }
    }
}

impl std::fmt::Display for StorySubject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            StorySubject::Broker(id) => write!(f, "broker {id}"),
            StorySubject::Node(id) => write!(f, "node {id}"),
        }
    }
}

impl Row for Sentence {
    type Key = Key;
    const SECTION: &'static str = "What happened";
    const COLUMNS: &'static [Column<Sentence>] = &[
        seconds("Time", |row| row.at.seconds()),
        count("Frame", |row| row.at.frame),
        count("Count", |row| row.times),
        count("Last frame", |row| row.last_frame),
        text("What happened", |row, memory, out| row.event.write(memory, out)),
    ];

    fn missing(memory: &Memory) -> u32 {
        memory.state.journal.missing()
    }
}

/// The table.
#[derive(Debug, Default)]
pub struct Story {
    troubles: Troubles,
    sentences: Rows<Sentence>,
    /// The number of events that are told each time.
    singles: u32,
}

impl Story {
    fn tell(&mut self, event: StoryEvent, key: Option<Key>, at: At) {
        let key = key.unwrap_or_else(|| {
            self.singles += 1;
            Key::Single(self.singles)
        });
        let sentence = self.sentences.of(key, || Sentence { at, times: 0, last_frame: 0, event });
        if let Some(sentence) = sentence {
            (sentence.times, sentence.last_frame) = (sentence.times + 1, at.frame);
        }
    }

    /// A refusal, its retries, and the findings about the request that foretell it are one event. `key` is that of its sentence.
    fn unite(&mut self, key: Key, reason: Finding, seen: &CountedPdu, memory: &Memory) {
        let Some(Sentence { event: StoryEvent::Refusal(_, error, told), .. }) = self.sentences.get_mut(&key) else {
            return;
        };
        if !memory.is_proven(told) && memory.is_proven(&reason) {
            *told = reason;
        }
        if !told.is_same(&reason) {
            return;
        }
        let of_request = memory.findings_of(seen.asked());
        // A controller stops at the first fault. Further ones are troubles of their own.
        let first = of_request.iter().find(|finding| finding.rule.leads_to == Some(*error));
        for forecast in of_request.iter().filter(|finding| finding.wording == reason.wording).chain(first) {
            self.sentences.hide(&Key::Finding(forecast.wording, subject(seen, memory)));
        }
    }

    /// Tells the findings about a message, without the one that stands with a refusal.
    fn tell_findings(&mut self, seen: &CountedPdu, told: Option<Wording>, memory: &Memory) {
        let subject = subject(seen, memory);
        let findings = memory.findings_of(seen.id);
        for finding in findings.iter().copied().chain(memory.repeated_in(seen.id)) {
            self.troubles.add_finding(finding, seen.at);
            // A retry is counted with the registration.
            let is_told = told == Some(finding.wording) || finding.rule.evidence == Evidence::RetryOf;
            if is_told || !is_event(&finding) {
                continue;
            }
            // Each metadata record is different, so its findings are always told. They are not about the node that reads the record.
            let (subject, key) = match is_of_log(&finding) {
                true => (None, None),
                false => (subject, Some(Key::Finding(finding.wording, subject))),
            };
            self.tell(StoryEvent::Finding(finding, subject), key, seen.at);
        }
    }
}

/// The broker that a message or its request names, or else who has sent the request.
fn subject(seen: &CountedPdu, memory: &Memory) -> Option<StorySubject> {
    if let Some(NamedBroker::Id(id)) = memory.conversations.named_broker(seen.id) {
        return Some(StorySubject::Broker(id));
    }
    match memory.state.peers.client(seen.connection, seen.asked())? {
        Requester::Broker(process) => Some(StorySubject::Broker(broker(process, memory))),
        Requester::Node(member) => memory.state.members.get(member).map(|member| StorySubject::Node(member.node)),
    }
}

/// The finding about the metadata record that a change is from. It contains more details.
fn is_found(change: &Change, seen: &CountedPdu, memory: &Memory) -> bool {
    use BrokerChange::{LogFences, LogUnregisters};
    let Change::Broker(id, LogFences { is_fenced: true, .. } | LogUnregisters { .. }) = *change else { return false };
    memory.findings_of(seen.id).iter().any(|finding| finding.broker == Some(id) && is_event(finding))
}

impl Table for Story {
    fn name(&self) -> &'static str {
        "story"
    }

    fn title(&self) -> &'static str {
        "Kafka KRaft Story"
    }

    fn sections(&mut self) -> Vec<&mut dyn Section> {
        vec![&mut self.troubles, &mut self.sentences]
    }

    fn count(&mut self, seen: &CountedPdu, memory: &Memory) {
        self.troubles.see(seen.at);
        let mut told = None;
        let reason = || memory.findings_of(seen.id).iter().copied().find(Finding::is_reason);
        for (number, change) in memory.state.journal.of(seen.id) {
            let key = Key::Change(number);
            match (change, reason()) {
                (Change::Refused { process, error }, Some(reason)) => {
                    told = Some(reason.wording);
                    self.tell(StoryEvent::Refusal(process, error, reason), Some(key), seen.at);
                    self.unite(key, reason, seen, memory);
                }
                _ if is_found(&change, seen, memory) => {}
                _ => self.tell(StoryEvent::Change(change), Some(key), seen.at),
            }
        }
        self.tell_findings(seen, told, memory);
    }

    fn count_connection(&mut self, finding: &ConnectionFinding, at: At, _: &Memory) {
        self.troubles.add_connection(*finding, at);
        self.tell(StoryEvent::Connection(*finding), None, at);
    }
}

impl StoryEvent {
    fn write(&self, memory: &Memory, out: &mut String) {
        match self {
            StoryEvent::Change(change) => change.write(memory, out),
            StoryEvent::Refusal(process, error, reason) => {
                write_refusal(*process, *error, memory, out);
                out.push_str(". ");
                memory.write(reason, out);
            }
            StoryEvent::Finding(finding, subject) => write_finding(finding, *subject, memory, out),
            StoryEvent::Connection(finding) => write_connection(finding, memory, out),
        }
    }
}

/// Writes a finding about a connection.
pub fn write_connection(finding: &ConnectionFinding, memory: &Memory, out: &mut String) {
    if let Some(introduction) = introduction(finding.rule.severity) {
        out.extend([introduction, ": "]);
    }
    out.push_str(memory.text(finding.rule, finding.wording));
}

/// The beginning of a sentence about a warning or an error.
fn introduction(severity: Severity) -> Option<&'static str> {
    match severity {
        Severity::Chat | Severity::Note => None,
        Severity::Warn => Some("Warning"),
        Severity::Error => Some("Error"),
    }
}

/// `Warning, broker 3: ...`. The name is left out if the text starts with it, or if the finding is about the whole quorum.
pub fn write_finding(finding: &Finding, subject: Option<StorySubject>, memory: &Memory, out: &mut String) {
    let introduction = introduction(severity(finding));
    memory.write(finding, out);
    let name = subject.filter(|_| finding.rule.until != Until::Led).map(|subject| subject.to_string());
    let begins_with = |name: &String| {
        out.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name))
            && out[name.len()..].starts_with(' ')
    };
    let name = name.filter(|name| !begins_with(name));
    let mut before: String = [introduction, name.as_deref()].into_iter().flatten().collect::<Vec<_>>().join(", ");
    if let Some(first) = before.get_mut(..1) {
        first.make_ascii_uppercase();
        out.insert_str(0, ": ");
        out.insert_str(0, &before);
    }
}

/// The id of the broker of a process.
fn broker(process: ProcessNumber, memory: &Memory) -> i32 {
    memory.state.processes.get(process).map_or(-1, |process| process.broker)
}

fn write_registration(process: ProcessNumber, memory: &Memory, out: &mut String) {
    let Some(process) = memory.state.processes.get(process) else { return };
    let _ = write!(out, "Broker {} requested registration", process.broker);
    if process.listener.is_known() {
        out.push_str(", host ");
        process.listener.write(&memory.state, out);
    }
    if let Some(incarnation) = process.incarnation {
        out.push_str(", process ");
        write_process(incarnation, out);
    }
    if let Some(cluster) = process.cluster {
        out.push_str(", cluster ");
        text::write_text(&memory.state.bytes(cluster), out);
    }
}

fn write_refusal(process: ProcessNumber, error: i64, memory: &Memory, out: &mut String) {
    let _ = write!(out, "Broker {}", broker(process, memory));
    if let Some(incarnation) = memory.state.processes.get(process).and_then(|process| process.incarnation) {
        out.push_str(" (process ");
        write_process(incarnation, out);
        out.push(')');
    }
    let _ = write!(out, " was refused: {} ({error})", Names::ErrorCodes.of(error).unwrap_or("unknown error"));
}

impl BrokerChange {
    fn write(self, out: &mut String) {
        use BrokerChange::*;
        let _ = match self {
            CatchesUp => write!(out, "is fenced and catching up with the metadata log"),
            StaysFenced => write!(out, "has caught up with the metadata log but is still fenced"),
            Fenced => write!(out, "was fenced"),
            Unfenced => write!(out, "is running (unfenced)"),
            Beats { epoch } => write!(out, "sends heartbeats with epoch {epoch}; its registration was not captured"),
            AsksToShutDown => write!(out, "requested a controlled shutdown"),
            ShutsDown => write!(out, "was allowed to shut down"),
            LogRegisters { offset } => write!(out, "was registered at offset {offset} of the metadata log"),
            LogFences { offset, is_fenced: true } => write!(out, "was fenced at offset {offset} of the metadata log"),
            LogFences { offset, .. } => write!(out, "was unfenced at offset {offset} of the metadata log"),
            LogShutsDown { offset } => {
                write!(out, "began a controlled shutdown at offset {offset} of the metadata log")
            }
            LogUnregisters { offset } => write!(out, "was unregistered at offset {offset} of the metadata log"),
        };
    }
}

impl GroupChange {
    fn write(self, group: Text, memory: &Memory, out: &mut String) {
        let name = |text| Named(text, &memory.state);
        let mut member = |client: Option<Text>, does: &str| match client {
            Some(client) => write!(out, "{} {does} group {}", name(client), name(group)),
            None => write!(out, "A consumer {does} group {}", name(group)),
        };
        let _ = match self {
            GroupChange::Joined(client) => member(client, "joined"),
            GroupChange::Left(client) => member(client, "left"),
            GroupChange::Rebalanced => write!(out, "Group {} distributed its partitions anew (rebalance)", name(group)),
        };
    }
}

impl Change {
    fn write(&self, memory: &Memory, out: &mut String) {
        use Change::*;
        let _ = match *self {
            Registers(process) => return write_registration(process, memory, out),
            Accepted(process) => {
                let Some(process) = memory.state.processes.get(process) else { return };
                let epoch = process.accepted.map_or(-1, |(_, epoch)| epoch);
                write!(out, "Broker {} was accepted with epoch {epoch}", process.broker)
            }
            Refused { process, error } => return write_refusal(process, error, memory, out),
            Broker(id, change) => {
                let _ = write!(out, "Broker {id} ");
                return change.write(out);
            }
            Group(group, change) => return change.write(group, memory, out),
            Served { client, target, after_ms } => {
                let (client, target) = (Named(client, &memory.state), NamedTarget(target, &memory.state));
                write!(out, "{client} can use {target}, {:.3} s after it was refused", f64::from(after_ms) / 1e3)
            }
            Canvasses(Round { candidate, epoch, pre_vote: true }) => {
                write!(out, "Node {candidate} requested pre-votes in epoch {epoch}")
            }
            Canvasses(Round { candidate, epoch, .. }) => {
                write!(out, "Node {candidate} requested votes in epoch {epoch}")
            }
            Votes { vote: Round { candidate, epoch, pre_vote }, voter, granted } => {
                match voter {
                    Some(voter) => _ = write!(out, "Node {voter}"),
                    None => out.push_str("A node"),
                }
                out.push_str(if granted { " granted" } else { " refused" });
                let kind = if pre_vote { "pre-vote" } else { "vote" };
                write!(out, " node {candidate} a {kind} in epoch {epoch}")
            }
            Leads { node, epoch, before: Some(before), .. } => {
                write!(out, "Node {node} is the leader of epoch {epoch}, after node {before}")
            }
            Leads { node, epoch, .. } => write!(out, "Node {node} is the leader of epoch {epoch}"),
            Voters { node, change } => match change {
                VoterChange::Add => write!(out, "Request to add node {node} to the voters"),
                VoterChange::Remove => write!(out, "Request to remove node {node} from the voters"),
                VoterChange::Update => write!(out, "Request to update the voter entry of node {node}"),
            },
            VotersChanged { node, change } => match change {
                VoterChange::Add => write!(out, "Node {node} was added to the voters"),
                VoterChange::Remove => write!(out, "Node {node} was removed from the voters"),
                VoterChange::Update => write!(out, "The voter entry of node {node} was updated"),
            },
            VotersRefused { node, change, error } => {
                let _ = match change {
                    VoterChange::Add => write!(out, "Adding node {node} to the voters failed"),
                    VoterChange::Remove => write!(out, "Removing node {node} from the voters failed"),
                    VoterChange::Update => write!(out, "Updating the voter entry of node {node} failed"),
                };
                write!(out, ": {} ({error})", Names::ErrorCodes.of(error).unwrap_or("unknown error"))
            }
            Loads { node, end } => {
                write!(out, "Node {node} requested the metadata snapshot that ends at offset {end}")
            }
            SecondFetches { node } => {
                write!(out, "A second process with node.id {node} reads the metadata log")
            }
            Fetches { node, offset } => write!(out, "Node {node} reads the metadata log from offset {offset}"),
        };
    }
}
