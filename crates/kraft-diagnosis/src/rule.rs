//! The declaration of a rule: its name, its expert item, and its role in the report.

use kraft_protocol::bytes::{ExpertGroup, ExpertInfo, Severity};

use super::component::Status;
use super::joining::JoinStep;
use super::sentence::Certainty;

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

/// Declares the rules of a file as statics, and lists them in `RULES`:
///
/// ```text
/// ROLE STATIC = "name", Severity, ExpertGroup, "Summary", option, option(argument);
/// ```
///
/// The roles and the options are the methods of [`Rule`]. A rule without severity and group has no expert item.
macro_rules! rules {
    ($($role:ident $rule:ident = $name:literal, $($severity:ident, $group:ident,)? $summary:literal
        $(, $option:ident $(($($argument:expr),*))?)*;)*) => {
        $(
            #[doc = $summary]
            pub static $rule: $crate::rule::Rule = $crate::rule::Rule::new($name, $summary)
                $(.expert_item(kraft_protocol::bytes::Severity::$severity, kraft_protocol::bytes::ExpertGroup::$group))?
                .$role()
                $(.$option($($($argument),*)?))*;
        )*
        pub(super) static RULES: &[&$crate::rule::Rule] = &[$(&$rule),*];
    };
}
pub(crate) use rules;

/// The role of a rule in the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleRole {
    /// An observation that has episodes. Their status is never worse than this ceiling.
    Symptom(Status),
    /// An explanation of an episode. It ends with the episode, and never changes its status.
    Cause,
    /// Only an expert item.
    Lint,
}

/// The reaction of Kafka, or of its Java client, to a violation of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerReaction {
    /// The peer closes the connection, or leaves it without a response.
    Disconnects,
    /// The server responds with one of these error codes.
    RespondsWith(&'static [i64]),
    /// The client makes no progress in the partition.
    Stalls,
}

/// A symptom, a cause or a lint. `rules!` declares them.
#[derive(Debug)]
pub struct Rule {
    /// The name, severity, group and summary.
    pub info: ExpertInfo,
    /// The role in the report.
    pub role: RuleRole,
    /// Whether the findings are expert items. Otherwise, only a report has them.
    pub has_expert_item: bool,
    /// Whether those items are only on frames with an event of TCP, TLS or DNS, and never on a message.
    pub is_about_connection: bool,
    /// The relation to the message that a finding cites.
    pub evidence: Evidence,
    /// For a violation of the protocol: the reaction of a real peer, whose symptoms the violation explains.
    pub violation: Option<PeerReaction>,
    /// The highest certainty that a finding can have.
    pub(crate) certainty: Certainty,
    /// Whether the list of events has the findings.
    pub is_event: bool,
    /// Whether the texts only repeat the error of a response.
    pub repeats_error: bool,
    /// Whether the findings are about a record of the metadata log, and not about the node that reads it.
    pub is_about_log: bool,
    /// Whether a violation is a problem only if the peer reacts to it.
    pub needs_reaction: bool,
    /// The name of a rule that describes the same fault better.
    pub restated: Option<&'static str>,
    /// Whether the proof needs several exchanges in a row, because no single message shows the symptom.
    pub is_pattern: bool,
    pub(super) step: Option<JoinStep>,
    pub(super) is_state: bool,
    pub(super) can_end: bool,
    pub(super) blames_endpoint: bool,
    pub(super) is_consequence: bool,
    pub(super) is_outage: bool,
}

impl PartialEq for Rule {
    fn eq(&self, other: &Rule) -> bool {
        self.info.name == other.info.name
    }
}

impl Rule {
    /// Creates a rule without an expert item.
    pub(crate) const fn new(name: &'static str, summary: &'static str) -> Rule {
        Rule {
            info: ExpertInfo::new(name, Severity::Warn, ExpertGroup::Sequence, summary),
            role: RuleRole::Lint,
            has_expert_item: false,
            is_about_connection: false,
            evidence: Evidence::Cause,
            violation: None,
            certainty: Certainty::Proven,
            is_event: true,
            repeats_error: false,
            is_about_log: false,
            needs_reaction: false,
            restated: None,
            is_pattern: false,
            step: None,
            is_state: false,
            can_end: false,
            blames_endpoint: false,
            is_consequence: false,
            is_outage: false,
        }
    }

    /// Makes the findings expert items.
    pub(crate) const fn expert_item(mut self, severity: Severity, group: ExpertGroup) -> Rule {
        self.has_expert_item = true;
        self.info.severity = severity;
        self.info.group = group;
        self
    }

    /// The role of a symptom that can be a problem. Its words state what the capture shows, and never guess.
    pub(crate) const fn problem(mut self) -> Rule {
        self.role = RuleRole::Symptom(Status::Problem);
        self
    }

    /// The role of a symptom that is at most a warning, because the behavior may be intended.
    pub(crate) const fn warning(mut self) -> Rule {
        self.role = RuleRole::Symptom(Status::Warning);
        self
    }

    /// The role of a symptom that is only a note, unless it explains another one.
    pub(crate) const fn note(mut self) -> Rule {
        self.role = RuleRole::Symptom(Status::Note);
        self
    }

    /// The role of a [cause](RuleRole::Cause).
    pub(crate) const fn cause(mut self) -> Rule {
        self.role = RuleRole::Cause;
        self
    }

    /// The role of a lint that is also in the list of events.
    pub(crate) const fn event(mut self) -> Rule {
        self.role = RuleRole::Lint;
        self
    }

    /// The role of a lint that is only an expert item.
    pub(crate) const fn lint(mut self) -> Rule {
        self.role = RuleRole::Lint;
        self.is_event = false;
        self
    }

    /// Keeps the findings out of the list of events, because healthy clients have them all the time.
    pub(crate) const fn no_event(mut self) -> Rule {
        self.is_event = false;
        self
    }

    /// Sets the severity of a rule without an expert item.
    pub(crate) const fn severity(mut self, severity: Severity) -> Rule {
        self.info.severity = severity;
        self
    }

    /// Says that the findings only describe what can be seen, and name no cause.
    pub(crate) const fn observation(mut self) -> Rule {
        self.certainty = Certainty::Symptom;
        self
    }

    /// Says that the texts only repeat the error of a response, which the Info column shows anyway.
    pub(crate) const fn repeats_error(mut self) -> Rule {
        self.repeats_error = true;
        self.certainty = Certainty::Symptom;
        self
    }

    /// Says that a symptom is a state that lasts. Its failures only confirm it, so their frames are not counted.
    pub(crate) const fn state(mut self) -> Rule {
        self.is_state = true;
        self
    }

    /// Says that a check ends the episodes of these findings. Otherwise, they hold until the end of the capture.
    pub(crate) const fn can_end(mut self) -> Rule {
        self.can_end = true;
        self
    }

    /// Sets what the evidence is.
    pub(crate) const fn evidence(mut self, evidence: Evidence) -> Rule {
        self.evidence = evidence;
        self
    }

    /// Says that a finding is about a record of the metadata log, and not about the node that reads the record.
    pub(crate) const fn of_log(mut self) -> Rule {
        self.is_about_log = true;
        self
    }

    /// Says that the expert items are never on a message.
    pub(crate) const fn of_connection(mut self) -> Rule {
        self.is_about_connection = true;
        self
    }

    /// Says that the fault is the endpoint's, although only the requests of clients show it.
    pub(crate) const fn blames_endpoint(mut self) -> Rule {
        self.blames_endpoint = true;
        self
    }

    /// Says that a symptom follows from most other faults of its client or server, as slowness does. Without a cause of its
    /// own, it is folded under such a fault.
    pub(crate) const fn consequence(mut self) -> Rule {
        self.is_consequence = true;
        self
    }

    /// Says that a node is down or cannot be reached. The waits and timeouts at that node are folded under it.
    pub(crate) const fn outage(mut self) -> Rule {
        self.is_outage = true;
        self
    }

    /// Says that a node with this symptom or cause does not get past a step of joining its cluster.
    pub(crate) const fn stuck_at(mut self, step: JoinStep) -> Rule {
        self.step = Some(step);
        self
    }

    /// Says that no single message shows the symptom, so its proof has several exchanges of the client in a row.
    pub(crate) const fn pattern(mut self) -> Rule {
        self.is_pattern = true;
        self
    }

    /// Says that the rule with this name describes the same fault. Under an entry of that rule about the same component, a
    /// text report leaves this one out.
    pub(crate) const fn restates(mut self, name: &'static str) -> Rule {
        self.restated = Some(name);
        self
    }

    /// Says that a message violates the protocol, and how a real peer reacts.
    pub(crate) const fn violation(mut self, reaction: PeerReaction) -> Rule {
        self.info.severity = Severity::Error;
        self.info.group = ExpertGroup::Protocol;
        self.violation = Some(reaction);
        self
    }

    /// Makes a violation a problem only if the peer reacts to it. Otherwise, it is just an expert item.
    pub(crate) const fn if_peer_reacts(mut self) -> Rule {
        self.needs_reaction = true;
        self
    }

    /// Whether no packet shows the findings. For a violation without an expert item, the decoder marks the bytes.
    pub const fn is_only_in_report(&self) -> bool {
        !self.has_expert_item && self.violation.is_none()
    }

    /// Whether the rule is a symptom that is only a note.
    pub fn is_note(&self) -> bool {
        self.role == RuleRole::Symptom(Status::Note)
    }
}
