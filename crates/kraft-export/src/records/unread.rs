//! Counts the messages and batches whose records cannot be exported, and describes them.

use std::collections::BTreeSet;

use kraft_protocol::decode::records::BatchError;
use kraft_protocol::util::Name;
use kraft_report::NotRead;
use kraft_report::not_read::{MESSAGES, describe_oversized_messages, describe_undecoded};
use kraft_state::{Sightings, State, count_sighting};

use super::filter::RecordFilter;
use super::transfer::Transfer;

/// Everything that an export lacks, apart from the defects of the capture.
#[derive(Debug, Default)]
pub(super) struct UnreadRecords {
    /// The Produce requests and Fetch responses that are cut, malformed, or of an unknown version.
    pub(super) messages: Option<Sightings>,

    /// The Produce requests that could not wait for their responses.
    pub(super) given_up: Option<Sightings>,

    malformed_batches: Option<Sightings>,
    oversized_messages: Option<Sightings>,
    /// The placeholders of the topic ids that the filter has rejected without knowing their names.
    pub(super) skipped_ids: BTreeSet<Name>,
}

impl UnreadRecords {
    /// Counts a batch of this message.
    pub(super) fn add_batch(&mut self, error: BatchError, transfer: &mut Transfer) {
        match error {
            _ if !transfer.is_selected => {}
            BatchError::Malformed => count_sighting(&mut self.malformed_batches, transfer.frame),
            BatchError::TooLarge if transfer.is_limited => {}
            BatchError::TooLarge => {
                transfer.is_limited = true;
                count_sighting(&mut self.oversized_messages, transfer.frame);
            }
        }
    }

    /// An entry for each kind of thing that is missing.
    pub(super) fn describe(&self, filter: &RecordFilter, state: &State) -> Vec<NotRead> {
        const OPEN_FRAME: &str = "Open that frame in Wireshark to see why";
        let entries = [
            describe_undecoded(
                self.messages,
                MESSAGES,
                "could not be decoded completely, so records may be missing",
                OPEN_FRAME,
            ),
            describe_undecoded(
                self.malformed_batches,
                ["A record batch", "record batches"],
                "could not be decoded, so records are missing",
                OPEN_FRAME,
            ),
            describe_undecoded(
                self.given_up,
                ["A Produce request", "Produce requests"],
                "could not wait for a response, because 1.5 GB of them were waiting. Such records are shown as unacknowledged",
                "Select fewer topics or clients",
            ),
            describe_oversized_messages(self.oversized_messages),
            filter.topics.describe_skipped(&self.skipped_ids, state.topic_names()),
        ];
        entries.into_iter().flatten().collect()
    }
}
