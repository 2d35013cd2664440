//! The report as seen from the packets: which frames are evidence for which entry, and which have an event.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

use foldhash::HashSet;
use kraft_analysis::Analysis;
use kraft_diagnosis::{Diagnosis, EntryGroup, JudgedEpisode, LoggedFinding, PduOrFrame, Sentence};
use kraft_protocol::bytes::{ExpertGroup, ExpertInfo, Severity};
use kraft_protocol::util::{FindingId, RedactableText};

use super::assemble::entry_lists;
use super::entries::EntryRoom;
use super::taps::{EVENTS_TAP, Tap};
use crate::collect::evidence::{EvidenceLog, reason_of_occurrence};
use crate::data::entry::Entry;
use crate::data::rule_name::RuleName;
use crate::select::selection::TappedPdu;
use crate::words::texts::{build_text, sanitize};

/// The expert items that repeat a problem and a warning of the report on its evidence.
pub static MARK_EXPERT_INFOS: [ExpertInfo; 2] = [
    ExpertInfo::new(
        "problem",
        Severity::Error,
        ExpertGroup::Sequence,
        "Kafka problem: see the packet details, or Kafka > Diagnosis",
    ),
    ExpertInfo::new(
        "warning",
        Severity::Warn,
        ExpertGroup::Sequence,
        "Kafka warning: see the packet details, or Kafka > Diagnosis",
    ),
];

/// A section of the report whose evidence is marked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkKind {
    /// The section *Problems*.
    Problem,
    /// The section *Warnings*.
    Warning,
}

impl MarkKind {
    /// The expert item of the marks.
    pub fn expert_info(self) -> &'static ExpertInfo {
        &MARK_EXPERT_INFOS[self as usize]
    }
}

/// A problem or a warning, as its evidence shows it.
#[derive(Debug)]
pub struct Mark {
    /// The section of the entry.
    pub kind: MarkKind,
    /// The number of the entry in its section, from 1.
    pub number: u32,
    /// The rule of the entry.
    pub rule: RuleName,
    /// The words of the entry, beginning with its title.
    sentences: Vec<String>,
}

impl Mark {
    /// The sanitized words of the entry, beginning with its title, in lines that fit into the label of a tree item.
    pub fn lines(&self) -> Vec<String> {
        let options = textwrap::Options::new(200).word_splitter(textwrap::WordSplitter::NoHyphenation);
        let lines = self
            .sentences
            .iter()
            .flat_map(|sentence| textwrap::wrap(sentence, &options));
        lines.map(|line| sanitize(&line)).collect()
    }

    /// Returns `Problem 1` or `Warning 2`.
    pub fn name(&self) -> String {
        match self.kind {
            MarkKind::Problem => format!("Problem {}", self.number),
            MarkKind::Warning => format!("Warning {}", self.number),
        }
    }
}

/// A frame that is evidence for an entry.
#[derive(Debug)]
pub struct MarkedFrame {
    frame: u32,
    /// The index of the entry.
    entry: u32,
    /// The fact that the frame shows, in a few words.
    pub reason: Arc<RedactableText>,
    /// Whether a check has cited the message in this frame. The Info column then also shows `reason`, because the
    /// summary of the message may be about something else.
    pub is_cited: bool,
}

/// An event of the timeline, in the frame of its first occurrence.
#[derive(Debug)]
pub struct EventMark {
    frame: u32,
    /// The sanitized description with the number of occurrences, and without the reason and the remedy.
    pub summary: String,
}

/// Collects the events of all PDUs, for the [`Marks`].
pub struct EventMarker(Tap);

impl Default for EventMarker {
    fn default() -> EventMarker {
        EventMarker(Tap::of_all(EVENTS_TAP))
    }
}

impl EventMarker {
    /// Adds the next PDU.
    pub fn add_pdu(&mut self, pdu: &TappedPdu, analysis: &Analysis) {
        self.0.add_pdu(pdu, analysis);
    }

    fn marks(&mut self, analysis: &Analysis) -> Vec<EventMark> {
        let mut marks = Vec::from_iter(self.0.events(analysis).events.into_iter().map(|event| {
            let mut summary = sanitize(&event.text[..event.summary_length.unwrap_or(event.text.len())]);
            if event.count > 1 {
                let _ = write!(summary, " ({} times, until frame {})", event.count, event.last_frame);
            }
            EventMark {
                frame: event.frame,
                summary,
            }
        }));
        marks.sort_by_key(|mark| mark.frame);
        marks
    }
}

/// The events, and the evidence for the problems and warnings, of the unfiltered report. It needs an analysis that has evicted no PDUs.
#[derive(Debug, Default)]
pub struct Marks {
    /// The problems and then the warnings, which are the first entries of a report.
    marks: Vec<Mark>,
    /// In ascending order of frame and entry.
    evidence: Vec<MarkedFrame>,
    /// In ascending order of frame.
    events: Vec<EventMark>,
}

impl Marks {
    /// Judges the capture as if it ended now.
    pub fn new(analysis: &Analysis, log: &mut EvidenceLog, events: &mut EventMarker) -> Marks {
        let judged = analysis.judge();
        let diagnosis = Diagnosis::new(&judged, analysis.state());
        let [problems, warnings, ..] = entry_lists(&diagnosis, analysis.state(), Some(log), &mut EntryRoom::new());

        let logged = LoggedFrames::new(analysis);
        let sections = diagnosis.sections().into_iter().zip([&problems, &warnings]);
        let entries = sections.flat_map(|(groups, entries)| groups.iter().zip(entries));
        let mut evidence = Vec::new();
        for (index, (group, entry)) in (0..).zip(entries) {
            evidence.extend(marked_frames(index, group, entry, &logged, log, analysis));
        }
        evidence.sort_unstable_by_key(|marked| (marked.frame, marked.entry));

        let mut marks = Vec::new();
        for (kind, entries) in [(MarkKind::Problem, problems), (MarkKind::Warning, warnings)] {
            for (number, entry) in (1..).zip(entries) {
                marks.push(Mark {
                    kind,
                    number,
                    sentences: entry.sentences(),
                    rule: entry.rule,
                });
            }
        }
        let events = events.marks(analysis);
        Marks {
            marks,
            evidence,
            events,
        }
    }

    /// Whether there is a problem or a warning.
    pub const fn has_entries(&self) -> bool {
        !self.marks.is_empty()
    }

    /// The events that begin in a frame, in the order of their times.
    pub fn events_in(&self, frame: u32) -> &[EventMark] {
        let later = &self.events[self.events.partition_point(|event| event.frame < frame)..];
        &later[..later.partition_point(|event| event.frame == frame)]
    }

    /// Whether a frame has a mark or an event.
    pub fn has_frame(&self, frame: u32) -> bool {
        self.in_frame(frame).next().is_some() || !self.events_in(frame).is_empty()
    }

    /// The marks of a frame, in the order of the report.
    pub fn in_frame(&self, frame: u32) -> impl Iterator<Item = (&Mark, &MarkedFrame)> {
        let start = self.evidence.partition_point(|marked| marked.frame < frame);
        let own = self.evidence[start..]
            .iter()
            .take_while(move |marked| marked.frame == frame);
        own.map(|marked| (&self.marks[marked.entry as usize], marked))
    }
}

/// Each finding with each frame in which it has occurred, sorted by finding. That takes far less memory than a map of lists.
struct LoggedFrames(Vec<(FindingId, u32)>);

impl LoggedFrames {
    fn new(analysis: &Analysis) -> LoggedFrames {
        let with_frame = |(place, finding)| match place {
            PduOrFrame::Pdu(pdu) => Some((finding, analysis.state().capture.pdus.frame(pdu)?)),
            PduOrFrame::Frame(frame) => Some((finding, frame)),
        };
        let mut all = Vec::from_iter(analysis.engine().log.occurrences().filter_map(with_frame));
        all.sort_by_key(|(finding, _)| *finding);
        LoggedFrames(all)
    }

    fn of(&self, id: FindingId) -> Vec<u32> {
        let start = self.0.partition_point(|(finding, _)| *finding < id);
        let own = self.0[start..].iter().take_while(|(finding, _)| *finding == id);
        own.map(|(_, frame)| *frame).collect()
    }
}

/// The proof, the citations and the occurrences of the entry at `index`, with both halves of each exchange.
fn marked_frames(
    index: u32,
    group: &EntryGroup,
    entry: &Entry,
    logged: &LoggedFrames,
    log: &EvidenceLog,
    analysis: &Analysis,
) -> Vec<MarkedFrame> {
    let words = |reason: &Sentence| Arc::new(build_text(|out| reason.write(&analysis.state().names, out)));
    let cited = cited_messages(group);
    let mut marked = BTreeMap::new();
    // The first reason for a frame is the most specific one.
    let mut mark = |frame, reason: &Arc<RedactableText>| {
        marked.entry(frame).or_insert_with(|| MarkedFrame {
            frame,
            entry: index,
            reason: Arc::clone(reason),
            is_cited: cited.contains(&frame),
        });
    };
    for item in &entry.proof {
        mark(item.frame, &Arc::new(item.reason.clone()));
    }

    let pdus = &analysis.state().capture.pdus;
    let mut messages = Vec::new();

    let mut findings = HashSet::default();
    for member in &group.members {
        for citation in member.citations() {
            let reason = words(&citation.reason);
            for place in &citation.places {
                mark(place.at.frame, &reason);
                messages.extend(place.pdu);
            }
        }
        let Some(observed) = group.observation_of(member) else {
            continue;
        };
        let reason = words(&reason_of_occurrence(member));
        // Many members may share a finding.
        let id = member.episode.failure.earlier_cause().unwrap_or(member.headline.id);
        let of_finding = if findings.insert(id) { logged.of(id) } else { Vec::new() };
        for frame in occurrences(member, observed, &of_finding, entry) {
            mark(frame, &reason);
            messages.extend(pdus.in_frame(frame));
        }
    }
    for other in messages.into_iter().filter_map(|pdu| pdus.counterpart_id(pdu)) {
        if let Some(frame) = pdus.frame(other) {
            mark(frame, &Arc::new(log.describe_counterpart(other, analysis.state())));
        }
    }
    marked.into_values().collect()
}

/// The frames of the messages that the checks have chosen.
fn cited_messages(group: &EntryGroup) -> HashSet<u32> {
    let citations = group.members.iter().flat_map(|member| member.citations());
    let places = citations.flat_map(|citation| &citation.places);
    places
        .filter(|place| place.pdu.is_some())
        .map(|place| place.at.frame)
        .collect()
}

/// The frames in which a problem was `observed`. If they are too many to list, or if the problem is a lasting state,
/// returns the frames in `of_finding` that are within the period of the entry. The first and the last occurrence are
/// then added, unless a check has cited specific packets.
fn occurrences(problem: &JudgedEpisode, observed: &LoggedFinding, of_finding: &[u32], entry: &Entry) -> Vec<u32> {
    if let Some(frames) = observed.frames.numbers() {
        return frames.to_vec();
    }
    let period = entry.first_frame..=entry.last_frame;
    let mut frames = of_finding.to_vec();
    frames.retain(|frame| period.contains(frame));
    if problem.citations().next().is_none() {
        frames.extend([observed.occurrences.first.frame, observed.occurrences.last.frame]);
    }
    frames
}
