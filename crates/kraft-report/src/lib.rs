//! The report: one value with the diagnosis of a capture. The text, JSON and HTML output and Wireshark's windows only
//! render it. This crate owns the entries, the events, the tables, the counts under a display filter, and their
//! rendering. It makes no diagnosis of its own.
//!
//! **Narrowing only selects.** The whole capture is judged first. Then a [`Scope`] picks entries, events and rows by their
//! [`Labels`].

#![forbid(unsafe_code)]

mod assemble;
mod cell;
mod changes;
mod columns;
mod entry;
mod events;
mod evidence;
mod excerpt;
mod file_frames;
pub mod filter;
mod forwarded;
mod frame_locator;
mod headline;
mod html;
mod marks;
mod mask;
mod menu;
mod newer_versions;
pub mod not_read;
mod overview;
mod participants;
mod preceding;
mod report;
mod reported_rows;
mod row_entries;
mod rows;
mod rule_name;
mod scope;
mod section;
mod selection;
mod table_json;
mod table_names;
mod tables;
mod taps;
mod text;
mod timeline;
mod unnamed_topics;
mod updates;

pub use cell::{Cell, Cells, ColumnType, format_duration};
pub use entry::{Cause, ComponentName, Entry, EvidenceItem};
pub use events::{Event, Importance};
pub use evidence::EvidenceLog;
pub use file_frames::{FileFilter, FileFrame};
pub use frame_locator::FrameLocator;
pub use marks::{MARK_EXPERT_INFOS, Mark, MarkKind, MarkedFrame, Marks};
pub use mask::NameMasker;
pub use menu::Submenu;
pub use newer_versions::NewerVersion;
pub use not_read::{NotRead, NotReadReason, ResetLoss};
pub use preceding::PrecedingChange;
pub use report::{CaptureSummary, HiddenEntries, Report, Verdict};
pub use rule_name::RuleName;
pub use scope::{ClientFilter, Labels, Narrowing, Scope};
pub use section::{ColumnInfo, TableSection, omitted_rows_text};
pub use selection::TappedPdu;
pub use taps::{DIAGNOSIS_TAP, EVENTS_TAP, HTML_TAP, JSON_TAP, REPORT_TAP, Tap, TapId, Taps, UnfilteredTap};
pub use text::Style;
pub use text::lines::{Lines, NORMAL, TextBlock, TextStyle, sanitize, width_of};
pub use timeline::{GroupLag, Interval, Lane, LaneSegment, LaneState, Timeline};
pub use unnamed_topics::{describe_first_unnamed_topic, describe_never_named_topic};
pub use updates::{ProblemTracker, ProblemUpdate};
