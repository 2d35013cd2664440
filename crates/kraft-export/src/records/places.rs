//! Says where something could not be decoded: in which frame, or in which of Kafka's files.

use std::path::Path;
use std::sync::Arc;

use kraft_report::NotRead;
use kraft_report::not_read::{describe_undecoded, describe_undecoded_in};
use kraft_state::Sightings;

/// Kafka's files that an export has read, whose numbers take the place of frame numbers. It is empty for a capture.
#[derive(Clone, Copy)]
pub(super) struct Places<'a>(pub(super) &'a [Arc<Path>]);

impl Places<'_> {
    /// The entry for the items that could not be decoded, with the frame or the file of the first.
    pub(super) fn describe(
        self,
        sightings: Option<Sightings>,
        nouns: [&str; 2],
        predicate: &str,
        remedy: &str,
    ) -> Option<NotRead> {
        let index = sightings?.first_frame.wrapping_sub(1);
        match self.0.get(index as usize) {
            Some(file) => describe_undecoded_in(&file.to_string_lossy(), sightings, nouns, predicate, remedy),
            None => describe_undecoded(sightings, nouns, predicate, remedy),
        }
    }
}
