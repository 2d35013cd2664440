//! What the user has selected for an export.

use std::ops::Range;

use kraft_protocol::util::Timestamp;
use kraft_report::ClientFilter;
use kraft_state::RecordOutcome;

use super::record::RecordDirection;
use crate::topic_filter::TopicFilter;

/// The records or messages that are exported. The default selects all.
#[derive(Clone, Debug, Default)]
pub struct RecordFilter {
    /// The clients whose records are exported.
    pub clients: ClientFilter,
    /// The topics whose records are exported.
    pub topics: TopicFilter,
    /// The groups whose messages are exported; empty for all. This does not apply to records, which name no group.
    pub groups: Vec<String>,
    /// `None` for both directions.
    pub direction: Option<RecordDirection>,
    /// The final outcomes of the produced records, of which only the first attempt is then exported; empty for all records.
    pub outcomes: Vec<RecordOutcome>,
    /// The keys of the records, as the user has written them; empty for all.
    pub keys: Vec<Vec<u8>>,
    /// The names and values of headers. For each name, a record needs one of its values.
    pub headers: Vec<(String, Vec<u8>)>,
    /// The times of the frames that complete the messages; `None` for all.
    pub times: Option<Range<Timestamp>>,
}

impl RecordFilter {
    /// Whether the records in this direction are exported.
    pub(super) fn has_direction(&self, direction: RecordDirection) -> bool {
        let may_have_outcome = self.outcomes.is_empty() || direction == RecordDirection::Produce;
        may_have_outcome && self.direction.is_none_or(|wanted| wanted == direction)
    }

    /// Whether the records of the metadata log can pass. They have no key and no header, and nobody produces them.
    pub(super) fn admits_metadata(&self) -> bool {
        self.has_direction(RecordDirection::Fetch) && self.keys.is_empty() && self.headers.is_empty()
    }

    /// Whether a message at this time is exported.
    pub(crate) fn has_time(&self, time: Timestamp) -> bool {
        self.times.as_ref().is_none_or(|times| times.contains(&time))
    }

    /// Whether a message at this time comes after all that are exported.
    pub(super) fn is_after_end(&self, time: Timestamp) -> bool {
        self.times.as_ref().is_some_and(|times| time >= times.end)
    }
}
