//! The declaration of a rule: its name, its role in the report, and its expert item.
//!
//! A rule is only data. A check, usually in the file that declares it, decides when it fires, and writes its text.

use kraft_protocol::bytes::{ExpertGroup, ExpertInfo, Severity};

use super::component::Status;
use super::join_step::JoinStep;

/// Declares the rules of a file as statics, and lists them in `RULES`:
///
/// ```text
/// /// Fires when ... This may be harmless if ...
/// ROLE STATIC = "name", Severity, ExpertGroup, "Summary", option, option(argument);
/// ```
///
/// The doc comment is the [condition](Rule::condition). The roles and the options are methods of [`Rule`]. The role decides
/// where the report lists a finding, and the severity how Wireshark colors its packet: a `note` can be an `Error` there.
/// A rule without severity and group has no expert item.
macro_rules! rules {
    ($($(#[doc = $condition:literal])*
        $role:ident $rule:ident = $name:literal, $($severity:ident, $group:ident,)? $summary:literal
        $(, $option:ident $(($($argument:expr),*))?)*;)*) => {
        $(
            #[doc = concat!($summary, "." $(, $condition)*)]
            #[allow(unreachable_pub, reason = "the crate exports only a few of its rules")]
            pub static $rule: $crate::Rule = $crate::Rule::new($name, $summary, concat!($($condition),*))
                $(.expert_item(kraft_protocol::bytes::Severity::$severity, kraft_protocol::bytes::ExpertGroup::$group))?
                .$role()
                $(.$option($($($argument),*)?))*;
        )*
        pub(super) static RULES: &[&$crate::Rule] = &[$(&$rule),*];
    };
}
pub(crate) use rules;

/// A symptom, a cause or a lint. `rules!` declares them.
#[derive(Debug)]
pub struct Rule {
    /// The name, severity, group and summary.
    pub info: ExpertInfo,
    /// When the rule fires, and when that may be harmless, as Markdown for `docs/reference/rules.md`. Only a lint may
    /// have none.
    pub condition: &'static str,
    /// The role in the report.
    pub role: RuleRole,
    /// How much the texts claim to know.
    pub claim: Claim,
    /// The error codes that need no entry in the report. Only a rule with [`Claim::ErrorCode`] has them.
    pub(crate) routine_errors: Option<&'static RoutineErrors>,
    /// What the expert items are about. `None` if the rule has none.
    pub expert_item: Option<ExpertTarget>,
    /// The relation to the message that a finding cites.
    pub evidence: Evidence,
    /// Whether the timeline lists the findings.
    pub is_event: bool,
    /// For a violation of the protocol: the reaction of a real peer, whose symptoms the violation explains.
    pub violation: Option<PeerReaction>,
    /// Whether a violation is a problem only if the peer reacts to it.
    pub needs_reaction: bool,
    /// The rules that describe the same fault less well.
    pub(crate) restated_by: &'static [&'static Rule],
    /// Whether the proof needs several exchanges in a row, because no single message shows the symptom.
    pub is_pattern: bool,
    /// Whether the symptom is a state that lasts, and not a series of failed attempts.
    pub(crate) is_state: bool,
    /// Whether a recovery ends the episode of a finding.
    pub(crate) can_end: bool,
    /// The relation to other faults at the same time.
    pub(crate) blame: Blame,
    /// The step of joining its cluster that an affected node does not get past.
    pub(crate) step: Option<JoinStep>,
}

/// The role of a rule in the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleRole {
    /// An observation that has episodes. Their status is never worse than this ceiling.
    Symptom(Status),
    /// An explanation of an episode. It ends with the episode, and never changes its status.
    Cause,
    /// An expert item without an entry in the report. The timeline may list it.
    Lint,
}

/// How much the texts of a rule claim to know. Only an explanation can be a proven or a likely cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    /// A text may name a cause, and says itself how certain that is.
    Explanation,
    /// The texts only describe what can be seen.
    Observation,
    /// The texts only repeat the error of a response, which the Info column shows anyway.
    ErrorCode,
}

/// The error codes that healthy clients get, too. Unless such an error is a problem or a warning, only the table of errors
/// has it.
#[derive(Debug)]
pub(crate) struct RoutineErrors {
    /// The codes that are routine however long they last.
    pub(crate) always: &'static [i64],
    /// The codes that are routine if they are resolved in less than `MIN_OUTAGE_TIME`.
    pub(crate) if_soon_resolved: &'static [i64],
}

/// What the expert items of a rule are about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpertTarget {
    /// A Kafka message. The rule may also fire for an event of a connection.
    Message,
    /// A record of the metadata log, and not the node that reads it.
    LogRecord,
    /// An event of TCP, TLS or DNS, and never a message.
    Connection,
}

/// Whose fault a symptom is. The report orders its entries by this, and folds consequences under their cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blame {
    /// The fault is that of the component that has the symptom.
    Own,
    /// The fault is the endpoint's, although only the requests of clients show it.
    Endpoint,
    /// A node is down or cannot be reached. The waits and timeouts at that node are folded under it.
    Outage,
    /// The symptom follows from most other faults of its client or server, as slowness does. Without a cause of its own, it
    /// is folded under such a fault.
    Consequence,
}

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

impl PartialEq for Rule {
    fn eq(&self, other: &Rule) -> bool {
        self.info.name == other.info.name
    }
}

impl Rule {
    /// Creates a rule without an expert item.
    pub(crate) const fn new(name: &'static str, summary: &'static str, condition: &'static str) -> Rule {
        Rule {
            info: ExpertInfo::new(name, Severity::Warn, ExpertGroup::Sequence, summary),
            condition: condition.trim_ascii(),
            role: RuleRole::Lint,
            claim: Claim::Explanation,
            routine_errors: None,
            expert_item: None,
            evidence: Evidence::Cause,
            is_event: true,
            violation: None,
            needs_reaction: false,
            restated_by: &[],
            is_pattern: false,
            is_state: false,
            can_end: false,
            blame: Blame::Own,
            step: None,
        }
    }

    /// Makes the findings expert items.
    pub(crate) const fn expert_item(mut self, severity: Severity, group: ExpertGroup) -> Rule {
        self.expert_item = Some(ExpertTarget::Message);
        self.info.severity = severity;
        self.info.group = group;
        self
    }

    const fn with_claim(self, claim: Claim) -> Rule {
        assert!(matches!(self.claim, Claim::Explanation), "two options set the claim");
        Rule { claim, ..self }
    }

    const fn with_blame(self, blame: Blame) -> Rule {
        assert!(matches!(self.blame, Blame::Own), "two options set the blame");
        Rule { blame, ..self }
    }

    const fn with_target(mut self, target: ExpertTarget) -> Rule {
        assert!(
            matches!(self.expert_item, Some(ExpertTarget::Message)),
            "the rule has no expert item, or two options set its target"
        );
        self.expert_item = Some(target);
        self
    }

    /// Whether no packet shows the findings. For a violation without an expert item, the decoder marks the bytes.
    pub const fn is_only_in_report(&self) -> bool {
        self.expert_item.is_none() && self.violation.is_none()
    }

    /// Whether the rule is a symptom that is only a note.
    pub fn is_note(&self) -> bool {
        self.role == RuleRole::Symptom(Status::Note)
    }
}

/// The roles in `rules!`.
impl Rule {
    /// The role of a symptom that can be a problem. Its words state what the capture shows, and never guess.
    pub(crate) const fn problem(mut self) -> Rule {
        self.role = RuleRole::Symptom(Status::Problem);
        self
    }

    /// The role of a symptom that is at most a warning, because the behavior is mild or may be intended.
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

    /// The role of a lint that is also in the timeline.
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
}

/// The options in `rules!`. The build stops if two set the [`Claim`], the [`ExpertTarget`] or the `Blame`.
impl Rule {
    /// Sets [`Claim::Observation`].
    pub(crate) const fn observation(self) -> Rule {
        self.with_claim(Claim::Observation)
    }

    /// Sets [`Claim::ErrorCode`], and the codes that need no entry.
    pub(crate) const fn repeats_error(mut self, routine: &'static RoutineErrors) -> Rule {
        self.routine_errors = Some(routine);
        self.with_claim(Claim::ErrorCode)
    }

    /// Sets [`ExpertTarget::LogRecord`].
    pub(crate) const fn of_log(self) -> Rule {
        self.with_target(ExpertTarget::LogRecord)
    }

    /// Sets [`ExpertTarget::Connection`].
    pub(crate) const fn of_connection(self) -> Rule {
        self.with_target(ExpertTarget::Connection)
    }

    /// Sets [`Blame::Endpoint`].
    pub(crate) const fn blames_endpoint(self) -> Rule {
        self.with_blame(Blame::Endpoint)
    }

    /// Sets [`Blame::Outage`].
    pub(crate) const fn outage(self) -> Rule {
        self.with_blame(Blame::Outage)
    }

    /// Sets [`Blame::Consequence`].
    pub(crate) const fn consequence(self) -> Rule {
        self.with_blame(Blame::Consequence)
    }

    /// Keeps the findings out of the timeline, because healthy clients have them all the time.
    pub(crate) const fn no_event(mut self) -> Rule {
        self.is_event = false;
        self
    }

    /// Sets the severity of a rule without an expert item. The report also ranks causes and entries by it.
    pub(crate) const fn severity(mut self, severity: Severity) -> Rule {
        self.info.severity = severity;
        self
    }

    /// Says that a symptom is a state that lasts. Its failures only confirm it, so their frames are not counted.
    pub(crate) const fn state(mut self) -> Rule {
        self.is_state = true;
        self
    }

    /// Says that a recovery ends the episodes of these findings. Otherwise, they hold until the end of the capture.
    pub(crate) const fn can_end(mut self) -> Rule {
        self.can_end = true;
        self
    }

    /// Sets what the evidence is.
    pub(crate) const fn evidence(mut self, evidence: Evidence) -> Rule {
        self.evidence = evidence;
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

    /// Says that these rules describe the same fault less well. Under an entry of this rule, a text report leaves out theirs
    /// if they are about the same component.
    pub(crate) const fn restated_by(mut self, rules: &'static [&'static Rule]) -> Rule {
        self.restated_by = rules;
        self
    }

    /// Says that a message violates the protocol, and how a real peer reacts. This replaces the severity and the group.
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
}
