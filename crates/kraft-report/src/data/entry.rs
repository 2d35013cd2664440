//! An entry of the report: one cause, with everyone whom it affects.

use kraft_diagnosis::{Certainty, Circumstance, ComponentKind, EntryState};
use kraft_protocol::bytes::Severity;
use kraft_protocol::util::{RedactableText, Timestamp};

use super::cell::Cells;
use super::file_frames::{FileFilter, FileFrame};
use super::rule_name::RuleName;

/// The maximum number of entries in each list of the text and HTML output.
pub(crate) const MAX_ENTRIES_SHOWN: usize = 50;

/// A problem or a note in a [`Report`](crate::Report).
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Entry {
    /// The position in its list, from 1. It stays the same if the report is narrowed. `None` for a related entry.
    pub number: Option<u32>,
    /// The name of the cause, or else of the symptom. A finding has this name in the filter `kraft.expert.NAME`.
    pub rule: RuleName,
    /// The name of the symptom. If the entry stands for several, this is the first one.
    pub symptom: RuleName,
    /// The component. If the entry stands for several, this is the first one.
    pub component: ComponentName,
    /// How serious the entry is. For a problem, this is at least [`Severity::Warn`].
    pub severity: Severity,
    /// How certain the cause is.
    pub certainty: Certainty,
    /// The observation: who is affected, and what happened.
    pub text: RedactableText,
    /// The cause of the observation, if the capture shows one that `text` does not name.
    pub cause: Option<Cause>,
    /// Whether the entry still holds at the end of the capture, has ended, or was only last seen.
    pub state: EntryState,
    /// Whether the state is [`EntryState::Ongoing`].
    pub ongoing: bool,
    /// The start and the end of each incident that the entry stands for, in order.
    pub periods: Vec<[Timestamp; 2]>,
    /// Whether a period stands for many short ones, which were too many to keep.
    pub flapping: bool,
    /// The facts that have made the entry more or less serious than its length suggests.
    pub circumstances: Vec<Circumstance>,
    /// Whether the entry is about a long pause in consuming that is over, and may have been intended.
    #[serde(default)]
    pub pause: bool,
    /// Whether the entry is about an effect that cannot be undone, such as lost records.
    pub damage: bool,
    /// The error codes that servers have sent in the latest failures of the entry and of its related entries.
    #[serde(default)]
    pub errors: Vec<i64>,
    /// The last changes of a config, an ACL or a quota, and the deletions, that came in the minute before the entry and
    /// concern its topics, groups or clients. They need not be its cause.
    #[serde(default)]
    pub preceded_by: Vec<PrecedingChange>,
    /// The suggested fix. May be empty.
    pub remedy: RedactableText,
    /// The start of `remedy`, as far as that is only the fixed advice for an error code. It may not apply here, so only a
    /// verbose text shows it.
    #[serde(default)]
    pub generic_remedy: String,
    /// The clients, brokers and nodes that were seen to be affected. There may be others.
    pub who: Vec<RedactableText>,
    /// Examples of the affected parties and partitions, and their cluster. Empty if the other texts leave no doubt. For a
    /// node that cannot join, it has the step at which the node is stuck.
    pub affected: RedactableText,
    /// The values in `text` and `remedy`, by name.
    pub values: Cells,
    /// The number of frames in which it has occurred, which are those that `filter` finds. Copies of a packet do not
    /// count. `None` for a lasting condition, such as a stalled consumer, and if there are more than 1000 frames.
    pub count: Option<u64>,
    /// The frame in which the first period begins.
    pub first_frame: u32,
    /// The frame in which the last period ends.
    pub last_frame: u32,
    /// With several files: where `first_frame` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_frame_in_file: Option<Box<FileFrame>>,
    /// With several files: where `last_frame` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_frame_in_file: Option<Box<FileFrame>>,
    /// The start of the first period.
    pub first_time: Timestamp,
    /// The end of the last period.
    pub last_time: Timestamp,
    /// A Wireshark display filter for the frames that `count` counts. Without a count, it shows the traffic of the component.
    pub filter: String,
    /// With several files: `filter` for each file that has some of the frames that it lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub filter_in_files: Vec<FileFilter>,
    /// A few messages that show the problem, in capture order. Only the first 50 entries of a list have them.
    #[serde(default)]
    pub proof: Vec<EvidenceItem>,
    /// A display filter for at most five frames of the proof, or without one, for the first and the last frame.
    #[serde(default)]
    pub proof_filter: String,
    /// With several files: `proof_filter` for each file that has some of the frames that it lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proof_filter_in_files: Vec<FileFilter>,
    /// Whether this related entry only repeats what its parent says, or is about waiting clients. The text and HTML
    /// reports do not list such an entry.
    #[serde(default)]
    pub redundant: bool,
    /// Whether this related entry is no consequence of its parent, but its likely cause. It is less serious than the parent.
    #[serde(default)]
    pub culprit: bool,
    /// The entries that likely follow from this one.
    pub related: Vec<Entry>,
}

/// The component that an [`Entry`] is about.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct ComponentName {
    /// The kind of the component.
    pub kind: ComponentKind,
    /// The name of the component: `broker 3`, or `billing in orders-0`.
    pub name: RedactableText,
}

/// The reason for what an [`Entry`] has observed.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Cause {
    /// The cause in words. If it is only likely, they say so.
    pub text: RedactableText,
    /// The same text without "likely", for use after a label such as "Likely cause".
    pub statement: RedactableText,
    /// Whether the cause is proven or likely.
    pub certainty: Certainty,
}

/// A message or a connection event that shows a problem.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct EvidenceItem {
    /// The time of the frame.
    pub time: Timestamp,
    /// The number of the frame.
    pub frame: u32,
    /// With several files: where `frame` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub frame_in_file: Option<Box<FileFrame>>,
    /// The client of the connection; `None` if it is unknown.
    pub client: Option<RedactableText>,
    /// The server of the connection; `None` if it is unknown.
    pub server: Option<RedactableText>,
    /// True if the client is the sender, false if the server is, and `None` if that is unknown.
    pub is_from_client: Option<bool>,
    /// Whether this is an error response or a connection failure.
    pub is_error: bool,
    /// A short description: `Fetch v17 response: 64 records of orders`.
    pub text: RedactableText,
    /// The fact that the frame proves: `The group commits offset 3 of orders-0 again`.
    #[serde(default)]
    pub reason: RedactableText,
}

/// A change of the cluster shortly before an [`Entry`] began. It need not be the cause.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct PrecedingChange {
    /// The time of the request for the change, or else of its record in the metadata log.
    pub time: Timestamp,
    /// The frame with that request or record.
    pub frame: u32,
    /// With several files: where `frame` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub frame_in_file: Option<Box<FileFrame>>,
    /// What has changed, who has requested it if the capture shows that, and how long before the entry.
    pub text: RedactableText,
}

impl Entry {
    /// The most telling sentence: the cause if it is known, or else the observation.
    #[must_use]
    pub fn headline(&self) -> &RedactableText {
        self.cause.as_ref().map_or(&self.text, |cause| &cause.text)
    }

    /// This entry, followed by those that are folded under it.
    pub fn with_related(&self) -> impl Iterator<Item = &Entry> {
        std::iter::once(self).chain(&self.related)
    }
}
