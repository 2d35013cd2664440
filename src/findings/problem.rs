//! A problem, and the findings that show it.

use smallvec::SmallVec;

use super::frames::FrameSet;
use super::rule::{Rule, Until};
use super::sentence::{Certainty, Sentence};
use super::subject::{Goal, Subject, Who};
use crate::bytes::expert::{ExpertGroup, Severity};
use crate::bytes::tape::ByteRange;
use crate::state::State;
use crate::state::occurrences::Occurrences;
use crate::util::name::{NameTable, TextSink};
use crate::util::pdu::{ConnectionId, FrameRef, PduId};

/// The number of a problem, in the order in which they have opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProblemId(pub(crate) u32);

/// An event of a connection, as an arrow between its client and its server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventLabel {
    /// The event in words: `TCP: refuses the connection`.
    pub(crate) text: &'static str,
    /// Whether the client does it or the server, if that is known.
    pub(crate) is_from_client: Option<bool>,
    /// The connection, if anything was read on it.
    pub(crate) connection: Option<ConnectionId>,
}

/// The message or event on which a finding is based.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Basis {
    /// A message, and the earlier one that is evidence.
    Message(PduId, Option<PduId>),
    /// An event of a connection.
    Event(EventLabel),
}

/// The words of a finding: the cause and the remedy.
#[derive(Clone, Debug)]
pub(crate) struct Explanation {
    /// The rule.
    pub(crate) rule: &'static Rule,
    /// The cause.
    pub(crate) cause: Sentence,
    /// The remedy. May be empty.
    pub(crate) remedy: Sentence,
    /// Where it was first said.
    pub(crate) at: FrameRef,
    /// The message or event in that frame, if it is known.
    pub(crate) basis: Option<Basis>,
    /// The error code at which it was said, if it is about one.
    pub(crate) error: Option<i64>,
}

impl Explanation {
    /// How sure it is.
    pub(crate) fn certainty(&self) -> Certainty {
        self.rule.certainty.max(self.cause.certainty())
    }

    /// Writes the cause and the remedy.
    pub(crate) fn write(&self, names: &NameTable, out: &mut impl TextSink) {
        self.cause.write(names, out);
        self.remedy.write_next(names, out);
    }
}

/// One cause that hits one party, from when it is found until it is over. If it comes back, that is a new one.
#[derive(Clone, Debug)]
pub struct Problem {
    /// The party and the resource.
    pub(crate) subject: Subject,
    /// Other clients on the same host whose connections fail in the same way.
    pub(crate) others: Vec<Who>,
    /// How often it was found.
    pub occurrences: Occurrences,
    /// The frames of those occurrences.
    pub(crate) frames: FrameSet,
    /// The explanations, the most severe last. A first occurrence may have none yet.
    pub(crate) explanations: SmallVec<[Explanation; 1]>,
    /// Where the party has reached its goal, if it has: the frame, and the PDU if one shows it.
    pub resolved_at: Option<(FrameRef, Option<PduId>)>,
    /// The goals that it waits for.
    pub(crate) awaits: SmallVec<[Goal; 1]>,
    /// The key in the journal.
    pub(crate) key: u64,
}

impl Problem {
    /// Creates a problem of which nothing is said yet. Its frames are only known if it has occurred once.
    pub(crate) fn new(subject: Subject, streak: Occurrences, key: u64) -> Problem {
        Problem {
            subject,
            others: Vec::new(),
            occurrences: streak,
            frames: if streak.count == 1 {
                FrameSet::of(streak.last)
            } else {
                FrameSet::unknown()
            },
            explanations: SmallVec::new(),
            resolved_at: None,
            awaits: SmallVec::new(),
            key,
        }
    }

    /// Adds an occurrence.
    pub(super) fn record(&mut self, at: FrameRef) {
        self.occurrences.record(at);
        self.frames.insert(at);
    }

    /// All who have it. One may come several times.
    pub(crate) fn who(&self) -> impl Iterator<Item = Who> {
        std::iter::once(self.subject.who).chain(self.others.iter().copied())
    }

    /// The most serious thing that was said of it.
    pub(crate) fn explanation(&self) -> Option<&Explanation> {
        self.explanations.last()
    }

    /// The explanation that a rule has given.
    pub(crate) fn explanation_by(&self, rule: &Rule) -> Option<&Explanation> {
        self.explanations.iter().find(|said| said.rule == rule)
    }

    /// Whether it is over now.
    pub(crate) fn is_resolved(&self, state: &State) -> bool {
        match self.explanation().map(|said| said.rule.until) {
            _ if self.resolved_at.is_some() => true,
            Some(Until::Shown(is_over)) => is_over(&self.subject, &self.occurrences, state),
            _ => false,
        }
    }
}

/// A problem with its most severe explanation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExplainedProblem<'a> {
    /// The problem.
    pub(crate) problem: &'a Problem,
    /// The explanation that the report shows.
    pub(crate) explanation: &'a Explanation,
    /// Whether the problem was found at the end of the capture, so that no packet has an expert item for it.
    pub(crate) found_at_end: bool,
}

impl<'a> ExplainedProblem<'a> {
    /// Returns `None` if no rule has said anything about the problem yet.
    pub(crate) fn new(problem: &'a Problem, found_at_end: bool) -> Option<ExplainedProblem<'a>> {
        Some(ExplainedProblem {
            problem,
            explanation: problem.explanation()?,
            found_at_end,
        })
    }
}

/// Where a finding stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Site {
    /// In a PDU.
    Pdu(PduId),
    /// In a frame. It is about the connection.
    Frame(u32),
}

/// A place at which a problem is shown: an expert item.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Finding {
    /// The rule that found it.
    pub rule: &'static Rule,
    /// The problem, which has the text.
    pub(crate) problem: ProblemId,
    /// The PDU or the frame.
    pub site: Site,
    /// The bytes it is about.
    pub range: ByteRange,
    /// The PDU that is evidence.
    pub evidence: Option<PduId>,
    /// Whether it stands for the repetitions of its problem, too. Otherwise, each has its own finding.
    pub(crate) counts_repetitions: bool,
}

impl Finding {
    /// Whether the finding explains the error of a response. A text that only repeats the error does not, and neither does a
    /// note without evidence.
    pub(crate) fn is_reason(&self) -> bool {
        let counts = self.rule.severity > Severity::Note || self.evidence.is_some();
        self.rule.group == ExpertGroup::Response && counts && !self.rule.repeats_error
    }
}
