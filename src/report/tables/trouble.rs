//! What is wrong at the end of the capture: a line for each cause, the most serious one first. A trouble that is over is only in the
//! story below.

use std::cmp::Reverse;
use std::fmt::Write;

use foldhash::{HashMap, HashSet};

use super::At;
use super::rows::{Cell, ColumnType, MAX_ROWS, Section, Show, show_blank};
use super::story::{StorySubject, write_connection, write_finding};
use super::why::is_of_log;
use crate::analysis::memory::Memory;
use crate::bytes::rule::{Evidence, Group, Rule, Severity, Until};
use crate::findings::finding::Finding;
use crate::findings::who::Who;
use crate::findings::wording::Wording;
use crate::rules::network::controllers::{ConnectionFinding, FailedAttempts};
use crate::state::State;
use crate::state::text::Text;

/// A finding that may be a trouble.
#[derive(Clone, Copy, Debug)]
enum AnyFinding {
    Finding(Finding),
    Connection(ConnectionFinding),
}

/// How often a cause was found, and where.
#[derive(Clone, Copy, Debug)]
struct TroubleRow {
    cause: AnyFinding,
    at: At,
    times: u32,
    last_frame: u32,
}

/// What distinguishes troubles: the rule, its text, and who has it.
type TroubleKey = (&'static str, Wording, Option<Who>);

/// The section *Trouble* of the story.
#[derive(Debug, Default)]
pub struct Troubles {
    all: Vec<TroubleRow>,
    places: HashMap<TroubleKey, usize>,
    /// The position of the last packet that was counted.
    end: Option<At>,
    is_shown: bool,
    /// The number of troubles that were last shown.
    shown: usize,
}

impl Troubles {
    /// A packet was counted.
    pub fn see(&mut self, at: At) {
        (self.end, self.is_shown) = (Some(at), false);
    }

    /// Adds a finding, if it is serious.
    pub fn add_finding(&mut self, finding: Finding, at: At) {
        self.add(AnyFinding::Finding(finding), finding.rule, (finding.rule.name, finding.wording, finding.who), at);
    }

    /// Adds a finding about a connection, if it is serious.
    pub fn add_connection(&mut self, finding: ConnectionFinding, at: At) {
        self.add(AnyFinding::Connection(finding), finding.rule, (finding.rule.name, finding.wording, None), at);
    }

    fn add(&mut self, cause: AnyFinding, rule: &Rule, key: TroubleKey, at: At) {
        self.see(at);
        let has_failed = matches!(cause, AnyFinding::Connection(_)) && rule.group != Group::Undecoded;
        if !rule.is_trouble() && !has_failed {
            return;
        }
        if let Some(known) = self.places.get(&key).and_then(|place| self.all.get_mut(*place)) {
            (known.times, known.last_frame) = (known.times + 1, at.frame);
            if let (AnyFinding::Finding(known), AnyFinding::Finding(newest)) = (&mut known.cause, cause) {
                // Whether it lasts depends on when it was last found.
                known.pdu = newest.pdu;
            }
        } else if self.all.len() < MAX_ROWS {
            self.places.insert(key, self.all.len());
            self.all.push(TroubleRow { cause, at, times: 1, last_frame: at.frame });
        }
    }

    /// The troubles that last, the most serious one first. A node with several is named with the worst. If no server answers at all,
    /// each connection that fails is a trouble. Otherwise a single one may only come too early or too late.
    fn lasting(&self, memory: &Memory) -> Vec<&TroubleRow> {
        let is_any_served = memory.transport.is_any_served();
        let is_serious = |cause: AnyFinding| cause.rule().is_trouble() || !is_any_served;
        let counts = |trouble: &&TroubleRow| is_serious(trouble.cause) && trouble.cause.lasts(memory);
        let mut lasting: Vec<&TroubleRow> = self.all.iter().filter(counts).collect();
        prefer_proofs(&mut lasting, memory);
        lasting.sort_by_key(|trouble| {
            let Rule { severity, until, .. } = *trouble.cause.rule();
            // Of a broker's attempts, the last one says most.
            (Reverse(severity), (until == Until::Decided).then_some(Reverse(trouble.last_frame)))
        });
        let mut named = HashSet::default();
        lasting.retain(|trouble| trouble.cause.who(&memory.state).is_none_or(|who| named.insert(who)));
        lasting.retain(|trouble| named.insert(Line::Text(trouble.cause.wording())));
        lasting
    }

    /// Writes what was looked at, and what was not.
    fn write_none(&self, memory: &Memory, out: &mut String) {
        let Some(end) = self.end else {
            return out.push_str(
                "No Kafka messages found, or none passes the filter. For TLS, and for ports of others such as 8080, see docs/traffic.md",
            );
        };
        write_nothing_found(&memory.state, end, out);
        if memory.transport.handshakes.has_unreadable() {
            out.push_str(", but encrypted connections were not read");
        }
        if let Some(broker) = memory.state.processes.still_registering() {
            let _ = write!(out, ". But the capture does not show that broker {broker} was accepted");
        }
        if self.all.iter().any(|trouble| trouble.cause.rule().severity > Severity::Note) {
            out.push_str(". An earlier trouble is over: see below");
        }
    }
}

/// Whether a finding only says that a broker tries again after an error. The finding about that error says more.
fn follows_answer(finding: &Finding, memory: &Memory) -> bool {
    finding.rule.evidence == Evidence::RetryOf
        && finding.evidence.is_some_and(|attempt| memory.conversations.partner(attempt).is_some())
}

/// Replaces what was only likely by what the same rule has proven of the same broker.
fn prefer_proofs(troubles: &mut [&TroubleRow], memory: &Memory) {
    let key = |trouble: &TroubleRow, is_proven| match trouble.cause {
        AnyFinding::Finding(finding @ Finding { who: Some(who @ Who::Broker(..)), .. }) => {
            (memory.is_proven(&finding) == is_proven).then_some((finding.rule.name, who))
        }
        _ => None,
    };
    let proofs: HashMap<_, _> = troubles.iter().filter_map(|trouble| Some((key(trouble, true)?, *trouble))).collect();
    for trouble in troubles {
        if let Some(proof) = key(trouble, false).and_then(|key| proofs.get(&key)) {
            *trouble = proof;
        }
    }
}

/// What distinguishes the lines of the section.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Line {
    /// A node, with its cluster if there are several.
    Id(Option<Text>, i32),
    Attempts(FailedAttempts),
    Text(Wording),
}

impl AnyFinding {
    const fn rule(&self) -> &'static Rule {
        match self {
            AnyFinding::Finding(finding) => finding.rule,
            AnyFinding::Connection(finding) => finding.rule,
        }
    }

    const fn wording(&self) -> Wording {
        match self {
            AnyFinding::Finding(finding) => finding.wording,
            AnyFinding::Connection(finding) => finding.wording,
        }
    }

    /// The node or the connections with the trouble. A broker and a node with the same id are the same process. The troubles of a
    /// client do not follow from each other, and many programs share a client id.
    fn who(&self, state: &State) -> Option<Line> {
        let finding = match self {
            AnyFinding::Finding(finding) => finding,
            AnyFinding::Connection(finding) => return Some(Line::Attempts(finding.about)),
        };
        let who = finding.who.filter(|_| !is_of_log(finding) && finding.rule.until != Until::Led)?;
        let (Who::Broker(cluster, id) | Who::Node(cluster, id)) = who else { return None };
        Some(Line::Id(state.named(cluster).filter(|_| state.has_several_clusters()), id))
    }

    fn lasts(&self, memory: &Memory) -> bool {
        match self {
            AnyFinding::Finding(finding) => memory.lasts(finding) && !follows_answer(finding, memory),
            AnyFinding::Connection(finding) => memory.connection_lasts(finding),
        }
    }

    fn write(&self, memory: &Memory, out: &mut String) {
        match self {
            // The text is about one attempt.
            AnyFinding::Finding(finding @ Finding { who: Some(Who::Broker(_, id)), .. })
                if finding.rule.until == Until::Decided =>
            {
                let _ = write!(out, "Broker {id} cannot register. ");
                memory.write(finding, out);
            }
            AnyFinding::Finding(finding) => write_finding(finding, finding.who.and_then(StorySubject::of), memory, out),
            AnyFinding::Connection(finding) => write_connection(finding, memory, out),
        }
    }
}

const TIME: &str = "Time";
const FRAME: &str = "Frame";
const COUNT: &str = "Count";
const LAST_FRAME: &str = "Last frame";
const TEXT: &str = "What happened";
const FILTER: &str = "Filter";

impl Section for Troubles {
    fn name(&self) -> &'static str {
        "Trouble"
    }

    fn columns(&self) -> Vec<(&'static str, ColumnType)> {
        let numbers = [
            (TIME, ColumnType::Seconds),
            (FRAME, ColumnType::Count),
            (COUNT, ColumnType::Count),
            (LAST_FRAME, ColumnType::Count),
        ];
        numbers.into_iter().chain([(TEXT, ColumnType::Text), (FILTER, ColumnType::Text)]).collect()
    }

    fn show_changes(&mut self, memory: &Memory, text: &mut String, show: &mut Show) {
        if std::mem::replace(&mut self.is_shown, true) {
            return;
        }
        let lasting = self.lasting(memory);
        for (row, trouble) in lasting.iter().enumerate() {
            show(row, TIME, Cell::Seconds(trouble.at.seconds()));
            show(row, FRAME, Cell::Count(trouble.at.frame));
            show(row, COUNT, Cell::Count(trouble.times));
            show(row, LAST_FRAME, Cell::Count(trouble.last_frame));
            text.clear();
            trouble.cause.write(memory, text);
            show(row, TEXT, Cell::Text(text));
            text.clear();
            let _ = write!(text, "kraft.expert.{}", trouble.cause.rule().name);
            show(row, FILTER, Cell::Text(text));
        }
        let count = lasting.len();
        show_blank(count..self.shown, self, show);
        self.shown = count;
        if count == 0 {
            text.clear();
            self.write_none(memory, text);
            show(0, TEXT, Cell::Text(text));
        }
    }
}

/// `No trouble found: 3 controllers, 2 brokers, 18 s`.
fn write_nothing_found(state: &State, end: At, out: &mut String) {
    let mut count = |number: usize, one: &str| {
        let _ = match number {
            0 => Ok(()),
            1 => write!(out, "1 {one}, "),
            _ => write!(out, "{number} {one}s, "),
        };
    };
    let controllers = state.quorums.clusters().map(|(_, quorum)| quorum.voters().0.len()).sum();
    count(controllers, "controller");
    let brokers = state.processes.count_brokers();
    count(brokers, "broker");
    // Nodes are clients of each other.
    count(if controllers == 0 && brokers == 0 { state.clients.count() } else { 0 }, "client");
    count(state.groups.len(), "group");
    out.insert_str(0, "No trouble found: ");
    let _ = write!(out, "{:.0} s", end.seconds());
}
