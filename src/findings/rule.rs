//! What a rule says of itself: how serious it is, where the report has it, and when it is over.

use std::ops::Deref;

use super::sentence::Certainty;
use super::subject::Subject;
use crate::bytes::expert::{ExpertGroup, ExpertInfo, Severity};
use crate::state::occurrences::Occurrences;

use crate::schema::generated;
use crate::state::State;

/// What the evidence is to the message.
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

/// When a problem is over.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Until {
    /// The same request of the same party has succeeded, for the same topic or partition if the finding is about one.
    Succeeds,
    /// The state shows it.
    Shown(fn(&Subject, &Occurrences, &State) -> bool),
    /// It lasts as long as the capture, unless the rule names a purpose when it finds it.
    Never,
}

/// Where the report has the findings of a rule.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Tier {
    /// Nowhere: they are only expert items.
    Detail,
    /// Among the events.
    Event,
    /// Also among the notes, unless they are over.
    Note,
    /// The same, but among the problems if this holds at the end. Some things are normal, but only for a while.
    ProblemIf(fn(&Subject, &Occurrences, &State) -> bool),
    /// Like a problem if this holds at the end, also when it is over. Otherwise, like a note.
    FailureIf(fn(&Subject, &Occurrences, &State) -> bool),
    /// Among the problems, or the earlier ones.
    Problem,
}

/// How much a finding tells of what is wrong with a client. One that tells less is left out if the same client has a problem that tells
/// more, because it likely follows from that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Depth {
    /// A client does not do what such clients do.
    Client,
    /// The reason for which it is slow is known.
    Performance,
    /// Its work in a partition does not advance.
    Partition,
    /// Its group does not come to rest.
    Group,
    /// A request or a connection fails, or the cause is known.
    Request,
}

/// A kind of finding.
#[derive(Debug)]
pub struct Rule {
    /// Name, severity, group and summary.
    pub info: ExpertInfo,
    /// What its evidence is.
    pub evidence: Evidence,
    /// Whether its texts only repeat the error of a response.
    pub(crate) repeats_error: bool,
    /// When it is over.
    pub(crate) until: Until,
    /// Where the report has it.
    pub(crate) tier: Tier,
    /// How sure it is at best.
    pub(crate) certainty: Certainty,
    /// The error code with which a registration is refused for this cause. The report tells both as one event.
    pub(crate) leads_to: Option<i64>,
    /// Whether it is a problem of its own. The other problems of a node follow from each other, and only the worst is named.
    pub(crate) stands_alone: bool,
    /// How much it tells of a client.
    pub(crate) depth: Depth,
    /// Whether it is about a record of the metadata log, and not about the node that reads the record.
    pub(crate) is_about_log: bool,
    /// What becomes of the connection, if it fails: `refused`.
    pub(crate) outcome: Option<&'static str>,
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
    /// A rule whose evidence is a cause. A refused request is over when it succeeds, and anything else lasts. Warnings and
    /// errors are problems.
    pub(crate) const fn new(name: &'static str, severity: Severity, group: ExpertGroup, summary: &'static str) -> Rule {
        let tier = match severity {
            Severity::Chat => Tier::Detail,
            Severity::Note => Tier::Event,
            Severity::Warn | Severity::Error => Tier::Problem,
        };
        let is_refusal = matches!((group, tier), (ExpertGroup::Response, Tier::Problem));
        Rule {
            info: ExpertInfo::new(name, severity, group, summary),
            evidence: Evidence::Cause,
            repeats_error: false,
            until: if is_refusal { Until::Succeeds } else { Until::Never },
            tier,
            certainty: Certainty::Proven,
            leads_to: None,
            stands_alone: false,
            depth: Depth::Request,
            is_about_log: false,
            outcome: None,
        }
    }

    /// Sets when it is over.
    pub(crate) const fn until(mut self, until: Until) -> Rule {
        self.until = until;
        self
    }

    /// Sets where the report has it.
    pub(crate) const fn tier(mut self, tier: Tier) -> Rule {
        self.tier = tier;
        self
    }

    /// Says that it only tells what can be seen, and knows no cause.
    pub(crate) const fn symptom(mut self) -> Rule {
        self.certainty = Certainty::Symptom;
        self
    }

    /// Sets the error code with which a registration is refused for this cause.
    pub(crate) const fn leads_to(mut self, error: i64) -> Rule {
        self.leads_to = Some(error);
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

    /// Says that it does not follow from other problems of the same node.
    pub(crate) const fn stands_alone(mut self) -> Rule {
        self.stands_alone = true;
        self
    }

    /// Says that it may follow from other problems of the same client.
    pub(crate) const fn depth(mut self, depth: Depth) -> Rule {
        self.depth = depth;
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
