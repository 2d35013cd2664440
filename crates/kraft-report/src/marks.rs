//! The report as seen from the packets: which frames are evidence for which entry.

use std::collections::BTreeMap;
use std::rc::Rc;

use foldhash::{HashMap, HashSet};
use kraft_analysis::Analysis;
use kraft_diagnosis::{Diagnosed, Diagnosis, EntryGroup, LoggedFinding, Sentence, Site};
use kraft_protocol::bytes::{ExpertGroup, ExpertInfo, Severity};
use kraft_protocol::util::{FindingId, RedactableText};

use super::entry::{Entry, EntryRoom, build_text};
use super::evidence::{EvidenceLog, reason_in_other_frame, reason_of_occurrence};
use super::text::lines::sanitize;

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
    /// The entry, without those that are folded under it.
    pub entry: Entry,
}

impl Mark {
    /// The sanitized words of the entry, beginning with its title, in lines that fit into the label of a tree item.
    pub fn lines(&self) -> Vec<String> {
        let options = textwrap::Options::new(200).word_splitter(textwrap::WordSplitter::NoHyphenation);
        let sentences = self.entry.sentences();
        let lines = sentences.iter().flat_map(|sentence| textwrap::wrap(sentence, &options));
        lines.map(|line| sanitize(&line)).collect()
    }

    /// The number of the entry in its section, from 1.
    pub fn number(&self) -> u32 {
        self.entry.number.expect("the entry is in a section")
    }

    /// Returns `Problem 1` or `Warning 2`.
    pub fn name(&self) -> String {
        match self.kind {
            MarkKind::Problem => format!("Problem {}", self.number()),
            MarkKind::Warning => format!("Warning {}", self.number()),
        }
    }
}

/// A frame that is evidence for an entry.
#[derive(Debug)]
pub struct MarkedFrame {
    frame: u32,
    /// The index of the entry.
    entry: u32,
    reason: Rc<RedactableText>,
    /// The frame that `reason` is about. It may have the other half of the exchange.
    shown_in: u32,
    /// Whether the check has chosen this message, whose Info may be about other things.
    pub is_cited: bool,
}

impl MarkedFrame {
    /// The fact that the frame proves, in a few words.
    pub fn reason(&self) -> String {
        if self.shown_in == self.frame {
            self.reason.to_string()
        } else {
            reason_in_other_frame(&self.reason, self.shown_in, self.frame).text
        }
    }
}

/// The evidence for all entries of the unfiltered report. It needs an analysis that has evicted no PDUs.
#[derive(Debug, Default)]
pub struct Marks {
    /// The problems and then the warnings, which are the first entries of a report.
    marks: Vec<Mark>,
    /// In ascending order of frame and entry. This includes resolved problems and notes.
    evidence: Vec<MarkedFrame>,
}

impl Marks {
    /// Judges the capture as if it ended now.
    pub fn new(analysis: &Analysis, log: &mut EvidenceLog) -> Marks {
        let judged = analysis.judge();
        let diagnosis = Diagnosis::new(&judged, &analysis.state);
        let lists = super::entry_lists(&diagnosis, &analysis.state, Some(log), &mut EntryRoom::new());

        let logged = logged_frames(analysis);
        let sections = diagnosis.sections().into_iter().zip(&lists);
        let entries = sections.flat_map(|(groups, entries)| groups.iter().zip(entries));
        let mut evidence = Vec::new();
        for (index, (group, entry)) in (0..).zip(entries) {
            evidence.extend(marked_frames(index, group, entry, &logged, analysis));
        }
        evidence.sort_unstable_by_key(|marked| (marked.frame, marked.entry));

        let [problems, warnings, ..] = lists;
        let mut marks = Vec::new();
        for (kind, entries) in [(MarkKind::Problem, problems), (MarkKind::Warning, warnings)] {
            for mut entry in entries {
                entry.related = Vec::new();
                marks.push(Mark { kind, entry });
            }
        }
        Marks { marks, evidence }
    }

    /// Whether there are no problems and no warnings.
    pub fn is_empty(&self) -> bool {
        self.marks.is_empty()
    }

    /// The marks of a frame, in the order of the report.
    pub fn in_frame(&self, frame: u32) -> impl Iterator<Item = (&Mark, &MarkedFrame)> {
        let start = self.evidence.partition_point(|marked| marked.frame < frame);
        let own = self.evidence[start..]
            .iter()
            .take_while(move |marked| marked.frame == frame);
        own.filter_map(|marked| Some((self.marks.get(marked.entry as usize)?, marked)))
    }

    /// The evidence for the entry at this index of `numbered_entries`, in ascending order.
    pub fn frames_of(&self, entry: usize) -> Vec<u32> {
        let own = self.evidence.iter().filter(|marked| marked.entry as usize == entry);
        own.map(|marked| marked.frame).collect()
    }
}

/// The frames in which each finding has occurred.
type LoggedFrames = HashMap<FindingId, Vec<u32>>;

fn logged_frames(analysis: &Analysis) -> LoggedFrames {
    let mut logged = LoggedFrames::default();
    for (site, finding) in analysis.engine.log.occurrences() {
        let frame = match site {
            Site::Pdu(pdu) => analysis.state.capture.pdus.frame(pdu),
            Site::Frame(frame) => Some(frame),
        };
        logged.entry(finding).or_default().extend(frame);
    }
    logged
}

/// The proof, the citations and the occurrences of the entry at `index`, with both halves of each exchange.
fn marked_frames(
    index: u32,
    group: &EntryGroup,
    entry: &Entry,
    logged: &LoggedFrames,
    analysis: &Analysis,
) -> Vec<MarkedFrame> {
    let words = |reason: &Sentence| Rc::new(build_text(|out| reason.write(&analysis.state.names, out)));
    let cited = cited_messages(group);
    let mut marked = BTreeMap::new();
    // The first reason for a frame is the most specific one.
    let mut mark = |frame, reason: &Rc<RedactableText>, shown_in| {
        marked.entry(frame).or_insert_with(|| MarkedFrame {
            frame,
            entry: index,
            reason: Rc::clone(reason),
            shown_in,
            is_cited: cited.contains(&frame),
        });
    };
    for item in &entry.proof {
        mark(item.frame, &Rc::new(item.reason.clone()), item.frame);
    }

    let pdus = &analysis.state.capture.pdus;
    let counterpart = |pdu| pdus.frame(pdus.counterpart_id(pdu)?);

    let mut findings = HashSet::default();
    for member in &group.members {
        for citation in member.citations() {
            let reason = words(&citation.reason);
            for place in &citation.places {
                mark(place.at.frame, &reason, place.at.frame);
                if let Some(other) = place.pdu.and_then(counterpart) {
                    mark(other, &reason, place.at.frame);
                }
            }
        }
        let Some(observed) = group.observation_of(member) else {
            continue;
        };
        let reason = words(&reason_of_occurrence(member));
        // Many members may share a finding.
        let is_new = findings.insert(member.headline.id);
        let of_finding = if is_new { logged.get(&member.headline.id) } else { None };
        for frame in occurrences(member, observed, of_finding.map_or(&[], Vec::as_slice), entry) {
            mark(frame, &reason, frame);
            for other in pdus.in_frame(frame).filter_map(counterpart) {
                mark(other, &reason, frame);
            }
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

/// The frames in which a problem was `observed`. If they are too many to list, or if it is a lasting state, those are the
/// frames with its finding, and both ends of its period unless its check has chosen better ones.
fn occurrences(problem: &Diagnosed, observed: &LoggedFinding, of_finding: &[u32], entry: &Entry) -> Vec<u32> {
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
