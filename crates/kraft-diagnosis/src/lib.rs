//! Finds the faults in Kafka traffic, and judges how serious they are. The [`checks`] have each rule with its words. All
//! other modules are the [`Engine`], which turns what the checks record into the entries of a report, and names no rule.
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
mod circumstance;
mod component;
mod depth;
mod engine;
mod episode;
mod eviction;
mod finalizer;
mod finding;
mod fold;
mod frames;
mod group;
mod incident;
mod joining;
mod links;
mod log;
mod open_episode;
mod outages;
mod outcomes;
mod period;
mod problems;
mod recorder;
mod repeat;
mod rule;
mod sentence;
mod settings;
mod status;
mod store;

pub use circumstance::Circumstance;
pub use component::{Component, ComponentKind, Status};
pub use depth::AnalysisDepth;
pub use engine::Engine;
pub use episode::Episode;
pub use eviction::EvictionCost;
pub use finding::{Citation, Finding, FindingOrigin, Location, LoggedFinding, hash_of};
pub use fold::Diagnosis;
pub use frames::FrameSet;
pub use group::EntryGroup;
pub use incident::{Incident, incidents};
pub use joining::{JoinStep, StuckNodes};
pub use log::{ExpertItem, ExpertLog, PduOrFrame};
pub use period::{EntryState, Period};
pub use problems::{ComponentCounts, FailedConnections, JudgedCapture, JudgedEpisode};
pub use recorder::Recorder;
pub use rule::{Claim, Evidence, ExpertTarget, PeerReaction, Rule, RuleRole};
pub use sentence::{Argument, Certainty, Sentence, Template, error_name, seconds};

pub(crate) use component::Attributes;
pub(crate) use episode::{Detail, Failure, Persistence};
pub(crate) use finalizer::Finalizer;
pub(crate) use finding::EventLabel;
pub(crate) use open_episode::{FailureSink, OpenEpisode, any_of};
pub(crate) use repeat::Repeat;
pub(crate) use rule::rules;
pub(crate) use sentence::{Extent, LIKELY, api_name, measured};
