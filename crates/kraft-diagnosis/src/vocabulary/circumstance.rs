//! The reasons why a failure matters more or less than its length suggests. A check only names them, and the table here
//! says what each does to the status. So the order of the checks does not matter.

/// The influence of a circumstance on the status. If two conflict, the one that is declared first wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The episode has no status. While it is open, its cause is a note.
    Ignored,
    /// The episode is at most a note.
    Note,
    /// The episode only counts if the client keeps getting the error.
    OnlyIfRepeated,
    /// The episode is a problem, however short it is.
    Problem,
    /// The episode is at most a warning, and does not count at all if it is shorter than `MIN_SUSTAINED_TIME`.
    WarningIfLasting,
    /// The episode is at most a warning.
    Warning,
    /// The episode says nothing about the end of the capture, and so is at most a warning.
    LastSeen,
    /// The failure is expected to go away by itself, so it can be over without evidence of a recovery.
    Fades,
    /// The episode holds until the component works again, however short it is.
    Final,
    /// The episode counts from its start, and is never a normal step.
    Immediate,
}

/// Declares [`Circumstance`] from a table with the rows `Variant, "name", Effect;`.
macro_rules! circumstances {
    ($($(#[$doc:meta])* $variant:ident, $name:literal, $effect:ident;)*) => {
        /// A fact that changes the status of a failure.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[non_exhaustive]
        pub enum Circumstance {
            $($(#[$doc])* #[serde(rename = $name)] $variant,)*
        }

        const EFFECTS: &[(Circumstance, Effect)] = &[$((Circumstance::$variant, Effect::$effect)),*];
    };
}

circumstances! {
    /// Nothing shows that the server is a Kafka server.
    NotKafka, "not_kafka", Ignored;
    /// Clients expect this error, and handle it.
    ExpectedError, "expected_error", Ignored;
    /// Another symptom judges the same failure.
    JudgedElsewhere, "judged_elsewhere", Ignored;
    /// The client has closed the connection before a response was due.
    ImpatientClient, "impatient_client", Ignored;
    /// Messages that may explain or end the failure have an unknown version.
    UnknownVersion, "unknown_version", Ignored;

    /// A broker was restarted after a controlled shutdown.
    PlannedRestart, "planned_restart", Note;
    /// The server was shutting down.
    Shutdown, "shutdown", Note;
    /// The cluster was started for the first time.
    FirstStart, "first_start", Note;
    /// The capture lacks packets that may show a success.
    CaptureGap, "capture_gap", Note;
    /// The traffic that would confirm or refute the failure may bypass the capture point.
    PartialView, "partial_view", Note;
    /// The failure is too short or too rare to tell it from normal operation.
    Inconclusive, "inconclusive", Note;
    /// The component gets its work done all the same.
    MakesProgress, "makes_progress", Note;

    /// The client was sent to another broker, or its group has moved.
    Redirected, "redirected", OnlyIfRepeated;

    /// The client has exited or stopped trying, without a success.
    GaveUp, "gave_up", Problem;

    /// Only its port suggests that the server is a Kafka server.
    PortAssumed, "port_assumed", WarningIfLasting;

    /// The behavior may be intended, as with a paused consumer or a quota.
    MayBeIntended, "may_be_intended", Warning;
    /// The client's host works with other servers, so it may not need this one.
    WorksElsewhere, "works_elsewhere", Warning;
    /// Clients get this error while a topic is created on first use.
    TopicCreation, "topic_creation", Warning;
    /// There were too few attempts to rule out an accident.
    FewAttempts, "few_attempts", Warning;
    /// The capture has no Kafka message that confirms the role of the server.
    Unidentified, "unidentified", Warning;
    /// The capture of the client may have ended, and have been merged with a longer one of its server.
    MayBeMerged, "may_be_merged", Warning;

    /// The client has gone on working without another attempt, and the server has served others.
    NotRepeated, "not_repeated", LastSeen;

    /// The server has worked since.
    ServerWorks, "server_works", Fades;

    /// All attempts have failed.
    NeverWorked, "never_worked", Final;
    /// The server has not come back.
    ServerStillDown, "server_still_down", Final;

    /// No controller responds to the node.
    NoController, "no_controller", Immediate;
}

/// A set of circumstances.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Circumstances(u32);

const _: () = assert!(EFFECTS.len() <= u32::BITS as usize);

impl Circumstances {
    /// The empty set.
    pub(crate) const NONE: Circumstances = Circumstances(0);

    /// The set with another circumstance.
    pub(crate) const fn and(self, circumstance: Circumstance) -> Circumstances {
        self.and_if(true, circumstance)
    }

    /// The set with another circumstance, if that `applies`.
    pub(crate) const fn and_if(self, applies: bool, circumstance: Circumstance) -> Circumstances {
        Circumstances(self.0 | (applies as u32) << circumstance as u32)
    }

    /// Adds those of another set.
    pub(crate) const fn extend(&mut self, other: Circumstances) {
        self.0 |= other.0;
    }

    /// Removes a circumstance.
    pub(crate) const fn remove(&mut self, circumstance: Circumstance) {
        self.0 &= !(1 << circumstance as u32);
    }

    /// Whether the set has this circumstance.
    pub(crate) const fn contains(self, circumstance: Circumstance) -> bool {
        self.0 & (1 << circumstance as u32) != 0
    }

    /// The circumstances in the order of the table.
    pub(crate) fn iter(self) -> impl Iterator<Item = Circumstance> {
        let all = EFFECTS.iter().map(|(circumstance, _)| *circumstance);
        all.filter(move |circumstance| self.contains(*circumstance))
    }

    /// Whether any circumstance has this effect.
    pub(crate) fn have(self, effect: Effect) -> bool {
        self.0 != 0 && EFFECTS.iter().any(|row| row.1 == effect && self.contains(row.0))
    }
}
