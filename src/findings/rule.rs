//! The properties of a rule: its severity, its role in the report, and when its findings are out of date.

use std::ops::Deref;

use super::sentence::Certainty;
use super::subject::Subject;
use crate::bytes::expert::{ExpertGroup, ExpertInfo, Severity};
use crate::schema::generated;
use crate::state::State;
use crate::state::occurrences::Occurrences;
use crate::util::pdu::Direction;

/// The relation between a message and the earlier one that a finding cites.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// The cause (`kraft.evidence`).
    Cause,
    /// The previous attempt to register (`kraft.retry_of`).
    RetryOf,
    /// The last accepted registration with the same broker id (`kraft.previous_registration`).
    PreviousRegistration,
}

impl Evidence {
    /// The filter name of the link to its frame.
    pub(crate) const fn filter_name(self) -> &'static str {
        match self {
            Evidence::Cause => generated::EVIDENCE,
            Evidence::RetryOf => generated::RETRY_OF,
            Evidence::PreviousRegistration => generated::PREVIOUS_REGISTRATION,
        }
    }
}

/// The condition under which a finding is out of date.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Until {
    /// The party repeats the request with success, for the same topic or partition if the finding is about one.
    Succeeds,
    /// This function finds in the state that the finding no longer holds.
    Shown(fn(&Subject, &Occurrences, &State) -> bool),
    /// The finding holds until the end of the capture, unless the rule names a goal when it reports it.
    Never,
}

/// The role that the findings of a rule have in the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// The findings are only expert items.
    Detail,
    /// The findings are events of the timeline.
    Event,
    /// A finding can explain a symptom. By itself, it is at most a note.
    Cause,
    /// A finding is a mark on its component, which the status function judges like any other. Such a rule must only state
    /// what the capture shows, and never guess.
    Mark {
        /// Whether somebody may want what the rule finds.
        may_be_intended: bool,
    },
}

/// The places at which the findings of a rule are expert items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown {
    /// Each occurrence has an expert item.
    EachTime,
    /// The first occurrence has an expert item, and counts the others. Their numbers may differ.
    Once,
    /// The decoder has marked the bytes with a fault, so the finding is only an entry of the report.
    AsFault,
}

/// The properties of a rule that finds a violation of the protocol.
#[derive(Clone, Copy, Debug)]
pub struct ViolationKind {
    /// The direction of the offending message.
    pub(crate) direction: Direction,
    /// The places at which the violation is an expert item.
    pub shown: Shown,
    /// The reaction of a real peer. The symptoms that it leads to are explained by the violation.
    pub(crate) reaction: PeerReaction,
    /// Whether the violation is only a problem if the capture shows that reaction.
    pub(crate) needs_reaction: bool,
}

impl ViolationKind {
    /// Makes the violation a problem only if the peer reacts to it. Otherwise, it is just an expert item.
    pub(crate) const fn if_peer_reacts(mut self) -> ViolationKind {
        self.needs_reaction = true;
        self
    }
}

/// The reaction of Kafka, or of its Java client, to a violation of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerReaction {
    /// The peer closes the connection, or leaves it without a response.
    Disconnects,
    /// The server responds with one of these error codes.
    RespondsWith(&'static [i64]),
    /// The client makes no progress in the partition.
    Stalls,
}

/// A kind of finding.
#[derive(Debug)]
pub struct Rule {
    /// The name, severity, group and summary of the expert item.
    pub info: ExpertInfo,
    /// The relation to the message that a finding cites.
    pub evidence: Evidence,
    /// The role of the findings in the report.
    pub tier: Tier,
    /// Whether the findings only repeat the error of a response.
    pub(crate) repeats_error: bool,
    /// The condition under which a finding is out of date.
    pub(crate) until: Until,
    /// The highest certainty that a finding can have.
    pub(crate) certainty: Certainty,
    /// Whether a finding is about a record of the metadata log, and not about the node that reads the record.
    pub(crate) is_about_log: bool,
    /// For a rule about failing connections, how they end: `refused`.
    pub(crate) outcome: Option<&'static str>,
    /// For a rule that finds a violation of the protocol: the sender and the consequences.
    pub violation: Option<ViolationKind>,
}

impl Deref for Rule {
    type Target = ExpertInfo;

    fn deref(&self) -> &ExpertInfo {
        &self.info
    }
}

impl PartialEq for Rule {
    /// Some messages have their own copy of a rule.
    fn eq(&self, other: &Rule) -> bool {
        self.name == other.name
    }
}

impl Rule {
    /// Creates a rule. Warnings and errors are causes. Those about a response are out of date when the request succeeds.
    pub(crate) const fn new(name: &'static str, severity: Severity, group: ExpertGroup, summary: &'static str) -> Rule {
        let tier = match severity {
            Severity::Chat => Tier::Detail,
            Severity::Note => Tier::Event,
            Severity::Warn | Severity::Error => Tier::Cause,
        };
        let is_rejection = matches!((group, tier), (ExpertGroup::Response, Tier::Cause));
        Rule {
            info: ExpertInfo::new(name, severity, group, summary),
            evidence: Evidence::Cause,
            tier,
            repeats_error: false,
            until: if is_rejection { Until::Succeeds } else { Until::Never },
            certainty: Certainty::Proven,
            is_about_log: false,
            outcome: None,
            violation: None,
        }
    }

    /// Creates a rule for a violation of the protocol. Each finding is a mark of damage on the sender.
    pub(crate) const fn violation(name: &'static str, summary: &'static str, kind: ViolationKind) -> Rule {
        let mut rule = Rule::new(name, Severity::Error, ExpertGroup::Protocol, summary).mark();
        rule.violation = Some(kind);
        rule
    }

    /// Sets the condition under which a finding is out of date.
    pub(crate) const fn until(mut self, until: Until) -> Rule {
        self.until = until;
        self
    }

    /// Sets the role of the findings in the report.
    pub(crate) const fn tier(mut self, tier: Tier) -> Rule {
        self.tier = tier;
        self
    }

    /// Makes each finding a [mark](Tier::Mark) that its component does not work.
    pub(crate) const fn mark(self) -> Rule {
        self.tier(Tier::Mark { may_be_intended: false })
    }

    /// Says that the findings only describe what can be seen, and name no cause.
    pub(crate) const fn symptom(mut self) -> Rule {
        self.certainty = Certainty::Symptom;
        self
    }

    /// Sets what the evidence is.
    pub(crate) const fn evidence(mut self, evidence: Evidence) -> Rule {
        self.evidence = evidence;
        self
    }

    /// Says that the texts only repeat the error of a response, which the Info column shows anyway.
    pub(crate) const fn repeats_error(mut self) -> Rule {
        self.repeats_error = true;
        self.certainty = Certainty::Symptom;
        self
    }

    /// Says that it is about a record of the metadata log.
    pub(crate) const fn of_log(mut self) -> Rule {
        self.is_about_log = true;
        self
    }

    /// Says that a connection fails, and what becomes of it.
    pub(crate) const fn fails(mut self, outcome: &'static str) -> Rule {
        self.outcome = Some(outcome);
        self
    }
}
