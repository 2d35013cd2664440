//! The report as seen from the packets: which frames are evidence for which entry.

use std::ops::RangeInclusive;

use foldhash::HashMap;

use super::entry::{Entry, EntryRoom, Tally};
use super::evidence::EvidenceLog;
use crate::analysis::Analysis;
use crate::bytes::expert::{ExpertGroup, ExpertInfo, Severity};
use crate::diagnosis::fold::{Diagnosis, EntryGroup};
use crate::diagnosis::log::Site;
use crate::util::pdu::FindingId;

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
pub(crate) enum MarkKind {
    Problem,
    Warning,
}

impl MarkKind {
    /// The expert item of the marks.
    pub(crate) fn expert_info(self) -> &'static ExpertInfo {
        &MARK_EXPERT_INFOS[self as usize]
    }
}

/// A problem or a warning, as its evidence shows it.
#[derive(Debug)]
pub(crate) struct Mark {
    /// The section of the entry.
    pub(crate) kind: MarkKind,
    /// The entry, without those that are folded under it.
    pub(crate) entry: Entry,
}

impl Mark {
    /// The number of the entry in its section, from 1.
    pub(crate) fn number(&self) -> u32 {
        self.entry.number.expect("the entry is in a section")
    }

    /// Returns `Problem 1` or `Warning 2`.
    pub(crate) fn name(&self) -> String {
        match self.kind {
            MarkKind::Problem => format!("Problem {}", self.number()),
            MarkKind::Warning => format!("Warning {}", self.number()),
        }
    }
}

/// The evidence for all entries of the unfiltered report. It needs an analysis that has evicted no PDUs.
#[derive(Debug, Default)]
pub(crate) struct Marks {
    /// The problems and then the warnings, which are the first entries of a report.
    marks: Vec<Mark>,
    /// Each frame with the index of an entry, in ascending order. This includes resolved problems and notes.
    evidence: Vec<(u32, u32)>,
}

impl Marks {
    /// Judges the capture as if it ended now.
    pub(crate) fn new(analysis: &Analysis, log: &mut EvidenceLog) -> Marks {
        let judged = analysis.judge();
        let diagnosis = Diagnosis::new(&judged, &analysis.state);
        let lists = super::entry_lists(&diagnosis, &analysis.state, Some(log), &mut EntryRoom::new());

        let logged = logged_frames(analysis);
        let sections = diagnosis.sections().into_iter().zip(&lists);
        let entries = sections.flat_map(|(groups, entries)| groups.iter().zip(entries));
        let mut evidence = Vec::new();
        for (index, (group, entry)) in (0..).zip(entries) {
            let frames = evidence_frames(group, entry, &logged, analysis);
            evidence.extend(frames.into_iter().map(|frame| (frame, index)));
        }
        evidence.sort_unstable();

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
    pub(crate) fn is_empty(&self) -> bool {
        self.marks.is_empty()
    }

    /// The marks of a frame, in the order of the report.
    pub(crate) fn in_frame(&self, frame: u32) -> impl Iterator<Item = &Mark> {
        let start = self.evidence.partition_point(|(other, _)| *other < frame);
        let own = self.evidence[start..]
            .iter()
            .take_while(move |(other, _)| *other == frame);
        own.filter_map(|(_, index)| self.marks.get(*index as usize))
    }

    /// The evidence for the entry at this index of [`numbered_entries`](super::Report::numbered_entries), in ascending order.
    pub(crate) fn frames_of(&self, entry: usize) -> Vec<u32> {
        let own = self.evidence.iter().filter(|(_, index)| *index as usize == entry);
        own.map(|(frame, _)| *frame).collect()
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

/// The proof and the occurrences of an entry, with both halves of each exchange.
fn evidence_frames(group: &EntryGroup, entry: &Entry, logged: &LoggedFrames, analysis: &Analysis) -> Vec<u32> {
    let occurrences = match Tally::of(group).frames.numbers() {
        Some(frames) => frames.to_vec(),
        None => unlisted_occurrences(group, entry.first_frame..=entry.last_frame, logged),
    };
    let pdus = &analysis.state.capture.pdus;
    let mut frames: Vec<u32> = entry.proof.iter().map(|item| item.frame).collect();
    for frame in occurrences {
        frames.push(frame);
        frames.extend(
            pdus.in_frame(frame)
                .filter_map(|pdu| pdus.frame(pdus.counterpart_id(pdu)?)),
        );
    }
    frames.sort_unstable();
    frames.dedup();
    frames
}

/// The occurrences of an entry that has too many to list, or that is a lasting state: both ends of its `period`, and
/// its findings in between.
fn unlisted_occurrences(group: &EntryGroup, period: RangeInclusive<u32>, logged: &LoggedFrames) -> Vec<u32> {
    let mut findings: Vec<FindingId> = group.members.iter().map(|member| member.headline.id).collect();
    findings.sort_unstable();
    findings.dedup();

    let mut frames = vec![*period.start(), *period.end()];
    for of_finding in findings.iter().filter_map(|finding| logged.get(finding)) {
        frames.extend(of_finding.iter().filter(|frame| period.contains(frame)));
    }
    frames.sort_unstable();
    frames.dedup();
    frames
}
