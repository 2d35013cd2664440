//! Finds the faults in Kafka traffic, and judges how serious they are. Each folder only uses those before it:
//!
//! - `vocabulary` has the values in which a check says what it has found.
//! - `engine` records them in the [`Engine`], as episodes and expert items.
//! - `judge` turns the episodes into the entries of a report.
//! - [`checks`] has each rule with its words. No other folder names a rule.
//!
//! ```text
//! checks of a message or event ─► Recorder ─► log ─► expert items, events
//!                                     ▼
//!                                 episodes, each with its causes
//!                                     ▼ a copy for each report
//! checks at the end ────────────► Finalizer ─► status ─► incidents ─► entries: problems, warnings, notes
//! ```
//!
//! # Invariants
//!
//! - **Only an [`Episode`] opens and ends.** Its key is component, symptom and detail. Only a success of the same detail ends
//!   it. The [`ExpertLog`] only grows, so an item stays even if its episode turns out to be a normal step.
//! - **A cause never changes a status.** A check attaches it to the episode; the report does not search for one. A symptom
//!   states what was seen, and never guesses.
//! - **A claim from absence needs complete evidence.** A check that infers from a message that was not seen says so
//!   (`Finalizer::absence`, `Failure::after_last_gap`), or asks `State::would_show`. The claim is dropped if the capture has a
//!   gap in the connections concerned.
//! - **A report changes nothing.** [`checks::at_end`] works on a copy, so a live capture can be judged again and again.

#![forbid(unsafe_code)]

pub mod checks;
mod engine;
mod judge;
mod vocabulary;

pub use engine::Engine;
pub use engine::depth::AnalysisDepth;
pub use engine::episode::Episode;
pub use engine::eviction::EvictionCost;
pub use engine::log::{ExpertItem, ExpertLog, PduOrFrame};
pub use engine::recorder::Recorder;
pub use judge::component_counts::ComponentCounts;
pub use judge::entry_group::EntryGroup;
pub use judge::fold::Diagnosis;
pub use judge::incident::{Incident, incidents};
pub use judge::joining::StuckNodes;
pub use judge::judged_episode::JudgedEpisode;
pub use judge::problems::{FailedConnections, JudgedCapture};
pub use vocabulary::circumstance::Circumstance;
pub use vocabulary::component::{Component, ComponentKind, Status};
pub use vocabulary::concerned::Concerned;
pub use vocabulary::finding::{Citation, Finding, FindingOrigin, Location, LoggedFinding};
pub use vocabulary::frames::FrameSet;
pub use vocabulary::hash::hash_of;
pub use vocabulary::join_step::JoinStep;
pub use vocabulary::outcomes::ConnectionOutcome;
pub use vocabulary::period::{EntryState, Period};
pub use vocabulary::rule::{Claim, Evidence, ExpertTarget, PeerReaction, Rule, RuleRole};
pub use vocabulary::sentence::{Argument, Certainty, Sentence, Template, error_name, node_id, seconds};

pub(crate) use engine::failure::{Failure, Words};
pub(crate) use engine::failure_kind::{FailureKind, Persistence};
pub(crate) use engine::finalizer::Finalizer;
pub(crate) use engine::key::Detail;
pub(crate) use engine::open_episode::{FailureSink, OpenEpisode, any_of};
pub(crate) use vocabulary::circumstance::Circumstances;
pub(crate) use vocabulary::component::Attributes;
pub(crate) use vocabulary::finding::{EventLabel, Observed};
pub(crate) use vocabulary::repeat::Repeat;
pub(crate) use vocabulary::rule::rules;
pub(crate) use vocabulary::sentence::{Extent, LIKELY, api_name, measured};
