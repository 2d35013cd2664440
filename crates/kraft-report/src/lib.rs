//! The report: one value with the diagnosis of a capture. The text, JSON and HTML output and Wireshark's windows only
//! render it. This crate owns the entries, the events, the tables, the counts under a display filter, and their
//! rendering. It makes no diagnosis of its own.
//!
//! Each folder only uses those before it: `data` (the stored format), `words`, `select`, `sections`, `tables`, `collect`,
//! `build`, `summary`, `text` and `html`.
//!
//! **Narrowing only selects.** The whole capture is judged first. Then a [`Scope`] picks entries, events and rows by their
//! [`Labels`].

#![forbid(unsafe_code)]

mod build;
mod collect;
mod data;
mod html;
mod sections;
mod select;
mod summary;
mod tables;
mod text;
mod words;

pub use build::choices::{Choice, MessageCounts};
pub use build::frame_locator::FrameLocator;
pub use build::marks::{EventMark, EventMarker, MARK_EXPERT_INFOS, Mark, MarkKind, MarkedFrame, Marks};
pub use build::mask::NameMasker;
pub use build::not_read;
pub use build::not_read::ResetLoss;
pub use build::taps::{DIAGNOSIS_TAP, EVENTS_TAP, HTML_TAP, JSON_TAP, REPORT_TAP, Tap, TapId, Taps, UnfilteredTap};
pub use build::updates::{ProblemTracker, ProblemUpdate};
pub use collect::evidence::EvidenceLog;
pub use data::cell::{Cell, Cells, ColumnType, format_duration};
pub use data::entry::PrecedingChange;
pub use data::entry::{Cause, ComponentName, Entry, EvidenceItem};
pub use data::event::{Event, Importance};
pub use data::file_frames::{FileFilter, FileFrame};
pub use data::newer_versions::NewerVersion;
pub use data::not_read::{NotRead, NotReadReason};
pub use data::report::{CaptureSummary, HiddenEntries, LogPosition, Report, Verdict};
pub use data::rule_name::RuleName;
pub use data::timeline::{GroupLag, Interval, Lane, LaneSegment, LaneState, Timeline};
pub use sections::menu::Submenu;
pub use sections::section::{ColumnInfo, TableSection, omitted_rows_text};
pub use select::scope::{ClientFilter, Labels, Narrowing, Scope};
pub use select::selection::TappedPdu;
pub use text::Style;
pub use text::lines::{Lines, NORMAL, TextBlock, TextStyle, width_of};
pub use words::filter;
pub use words::texts::sanitize;
pub use words::unnamed_topics::{describe_first_unnamed_topic, describe_never_named_topic};
