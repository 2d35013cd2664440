//! A problem, and the findings that show it.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use smallvec::SmallVec;

use super::rule::{Rule, Until};
use super::sentence::{Certainty, Sentence};
use super::subject::{Goal, Subject, Who};
use crate::bytes::expert::{ExpertGroup, Severity};
use crate::bytes::name::{NameTable, TextSink};
use crate::bytes::pdu::{ConnectionId, FrameRef, PduId};
use crate::bytes::tape::ByteRange;
use crate::state::occurrences::Occurrences;

use crate::state::State;

/// The number of a problem, in the order in which they have opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProblemId(pub(crate) u32);

/// An event of a connection, as an arrow between its client and its server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventLabel {
    /// What happens: `TCP: refuses the connection`.
    pub(crate) text: &'static str,
    /// Whether the client does it or the server, if that is known.
    pub(crate) is_from_client: Option<bool>,
    /// The connection, if anything was read on it.
    pub(crate) connection: Option<ConnectionId>,
}

/// What a rule has looked at.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Basis {
    /// A message, and the earlier one that is evidence.
    Message(PduId, Option<PduId>),
    /// An event of a connection.
    Event(EventLabel),
}

/// What a rule says: why something goes wrong, and what to do.
#[derive(Clone, Debug)]
pub(crate) struct Explanation {
    /// The rule.
    pub(crate) rule: &'static Rule,
    /// The cause.
    pub(crate) cause: Sentence,
    /// What to do. It may be empty.
    pub(crate) remedy: Sentence,
    /// Where it was first said.
    pub(crate) at: FrameRef,
    /// What is there, if that is known.
    pub(crate) basis: Option<Basis>,
}

impl Explanation {
    /// How sure it is.
    pub(crate) fn certainty(&self) -> Certainty {
        self.rule.certainty.max(self.cause.certainty())
    }

    /// A number that is the same for the same cause, whichever rule has found it and whichever client it hits.
    pub(crate) fn cause_key(&self) -> u64 {
        FixedState::default().hash_one(&self.cause)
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
    /// What it is about.
    pub(crate) subject: Subject,
    /// Other clients on the same host whose connections fail in the same way.
    pub(crate) others: Vec<Who>,
    /// How often it was found.
    pub occurrences: Occurrences,
    /// What rules have said of it, the most serious last. Something that happens once may not be worth a word yet.
    pub(crate) explanations: SmallVec<[Explanation; 1]>,
    /// Where the party has reached its purpose, if it has: the frame, and the PDU if one shows it.
    pub resolved_at: Option<(FrameRef, Option<PduId>)>,
    /// Whether it holds nobody up, so that it is only a note.
    pub(crate) is_harmless: bool,
    /// The purposes that it waits for.
    pub(super) awaits: SmallVec<[Goal; 1]>,
    /// What the journal finds it by.
    pub(super) key: u64,
}

impl Problem {
    /// One of which nothing is said yet.
    pub(super) fn new(subject: Subject, streak: Occurrences, key: u64) -> Problem {
        Problem {
            subject,
            others: Vec::new(),
            occurrences: streak,
            explanations: SmallVec::new(),
            resolved_at: None,
            is_harmless: false,
            awaits: SmallVec::new(),
            key,
        }
    }

    /// All who have it. One may come several times.
    pub(crate) fn who(&self) -> impl Iterator<Item = Who> {
        std::iter::once(self.subject.who).chain(self.others.iter().copied())
    }

    /// The most serious thing that was said of it.
    pub(crate) fn explanation(&self) -> Option<&Explanation> {
        self.explanations.last()
    }

    /// What a rule has said of it.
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
