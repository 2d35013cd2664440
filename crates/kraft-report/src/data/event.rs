//! An event in the timeline of a report.

use kraft_protocol::util::{RedactableText, Timestamp};

use super::file_frames::FileFrame;

/// The name under which the events count as a table.
pub(crate) const EVENTS_TABLE: &str = "events";

/// Something that happened during the capture, once or repeatedly.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Event {
    /// The time of the first occurrence. For a record of the metadata log, this is its timestamp, and not that of its frame.
    pub time: Timestamp,
    /// The frame of the first occurrence.
    pub frame: u32,
    /// The number of occurrences.
    pub count: u32,
    /// The frame of the last occurrence.
    pub last_frame: u32,
    /// With several files: where `frame` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub frame_in_file: Option<Box<FileFrame>>,
    /// With several files: where `last_frame` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_frame_in_file: Option<Box<FileFrame>>,
    /// The description, with its reason and its remedy if it has them.
    pub text: RedactableText,
    /// The number of bytes of `text` before the reason and the remedy. `None` if an entry of the report has the same finding.
    pub summary_length: Option<usize>,
    /// The rank of the event in a timeline that is cut.
    #[serde(default)]
    pub importance: Importance,
}

/// The rank of an [`Event`]. If a timeline is cut, the higher ranks stay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Importance {
    /// A step that healthy groups and nodes take all the time, such as joining, voting, or retrying a request.
    Routine,
    /// Any other event of a client or a connection.
    #[default]
    Normal,
    /// An event of a broker or of the quorum, or the change of a leader or an ISR.
    Cluster,
    /// An administrative change.
    Administrative,
    /// A new quorum leader, a rejected broker, or a re-created topic. From this rank on, events are in a brief report.
    Major,
    /// The fencing of a broker, which explains changes of leaders and ISRs.
    Fencing,
    /// The restart of a broker, which explains many other events.
    Restart,
}
