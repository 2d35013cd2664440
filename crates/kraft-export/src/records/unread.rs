//! Counts the messages and batches whose records cannot be exported, and describes them.

use std::collections::BTreeSet;

use kraft_protocol::decode::records::BatchError;
use kraft_protocol::util::Name;
use kraft_report::NotRead;
use kraft_report::not_read::{MESSAGES, describe_oversized_messages, describe_undecoded};
use kraft_state::{Sightings, State, add_sightings, count_sighting};

use super::filter::RecordFilter;
use super::places::Places;
use super::transfer::Transfer;

/// Everything that an export lacks, apart from the defects of the capture.
#[derive(Debug, Default)]
pub(super) struct UnreadRecords {
    /// The Produce requests and Fetch responses that are cut, malformed, or of an unknown version.
    pub(super) messages: Option<Sightings>,

    /// The Produce requests that could not wait for their responses.
    pub(super) given_up: Option<Sightings>,

    pub(super) malformed_batches: Option<Sightings>,
    /// The records of the metadata log whose fields are unknown.
    pub(super) metadata_records: Option<Sightings>,
    oversized_messages: Option<Sightings>,
    /// The records that are too large for a frame of a file of records.
    pub(super) cut_rows: Option<Sightings>,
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

    /// Adds the batches that another thread has [counted](Self::add_batch) for later messages.
    pub(super) fn append_batches(&mut self, later: &UnreadRecords) {
        add_sightings(&mut self.malformed_batches, later.malformed_batches);
        add_sightings(&mut self.oversized_messages, later.oversized_messages);
        add_sightings(&mut self.cut_rows, later.cut_rows);
    }

    /// An entry for each kind of thing that is missing.
    pub(super) fn describe(&self, filter: &RecordFilter, places: Places, state: &State) -> Vec<NotRead> {
        const OPEN_FRAME: &str = "Open that frame in Wireshark to see why";
        const BATCHES: [&str; 2] = ["A record batch", "record batches"];

        let (ask_why, oversized) = if places.0.is_empty() {
            (OPEN_FRAME, describe_oversized_messages(self.oversized_messages))
        } else {
            let what = "exceeded the limits of decompression, so records are missing";
            let oversized = places.describe(self.oversized_messages, BATCHES, what, "Use kafka-dump-log.sh");
            ("To see why: kraftshark decode FILE", oversized)
        };
        let entries = [
            describe_undecoded(
                self.messages,
                MESSAGES,
                "could not be decoded completely, so records may be missing",
                OPEN_FRAME,
            ),
            places.describe(
                self.malformed_batches,
                BATCHES,
                "could not be decoded, so records are missing",
                ask_why,
            ),
            places.describe(
                self.metadata_records,
                ["A metadata record", "metadata records"],
                "could not be decoded, and may be newer than this release",
                ask_why,
            ),
            describe_undecoded(
                self.given_up,
                ["A Produce request", "Produce requests"],
                "could not wait for a response, because 1.5 GB of them were waiting. Such records are shown as unacknowledged",
                "Select fewer topics or clients",
            ),
            oversized,
            places.describe(
                self.cut_rows,
                ["A record", "records"],
                "exceeded the 256 KiB that Wireshark accepts for a frame, so filters cannot search the rest",
                "The filter kraft.record.cut finds them. To print them whole: kraftshark records FILE",
            ),
            filter.topics.describe_skipped(&self.skipped_ids, state.topic_names()),
        ];
        entries.into_iter().flatten().collect()
    }
}
