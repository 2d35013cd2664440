//! The final outcome of each attempt whose response does not tell it, for the export of records.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

/// What has finally become of a produced record, after all attempts to send it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RecordOutcome {
    /// `written`: the record is in the log once. Its transaction may still be aborted.
    Written,
    /// `duplicated`: the record has several offsets.
    Duplicated,
    /// `maybe_duplicated`: the record is in the log, and another attempt may have been appended, too.
    MaybeDuplicated,
    /// `lost`: the record is not in the log, and was not sent again.
    Lost,
    /// `unknown`: the capture does not show whether the record is in the log.
    Unknown,
}

impl RecordOutcome {
    /// The text of the outcome in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            RecordOutcome::Written => "written",
            RecordOutcome::Duplicated => "duplicated",
            RecordOutcome::MaybeDuplicated => "maybe_duplicated",
            RecordOutcome::Lost => "lost",
            RecordOutcome::Unknown => "unknown",
        }
    }
}

impl Display for RecordOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// Identifies a request in each pass over a capture. Its [`PduId`](kraft_protocol::util::PduId) does not, because a pass may
/// skip frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestPlace {
    /// The frame that completes the request.
    pub frame: u32,
    /// The number of PDUs before it in that frame.
    pub ordinal: u32,
}

/// Identifies one attempt to send a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordPlace {
    /// The Produce request.
    pub(crate) request: RequestPlace,
    /// The byte offset of the partition in the request.
    pub(crate) partition_at: u32,
    /// The position of the record in that partition.
    pub(crate) index: u32,
}

/// The outcome of consecutive records in a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TracedRecords {
    /// The number of records.
    pub count: u32,
    /// Their outcome.
    pub outcome: RecordOutcome,
    /// Whether this is the first attempt to send them.
    pub is_first: bool,
}

/// The outcomes of tracked records. Any other record is written if it was acknowledged, and otherwise unknown.
#[derive(Clone, Debug, Default)]
pub struct OutcomeTrace {
    records: BTreeMap<RecordPlace, TracedRecords>,
}

impl OutcomeTrace {
    /// Adds the outcome of the `count` records at each of these places, of which the first is their first attempt.
    pub(crate) fn add(&mut self, places: &[RecordPlace], count: u32, outcome: RecordOutcome) {
        for (number, place) in places.iter().enumerate() {
            let is_first = number == 0;
            let traced = TracedRecords {
                count,
                outcome,
                is_first,
            };
            match self.records.range_mut(..place).next_back() {
                Some((start, run)) if is_continued(*start, run, *place, &traced) => run.count += count,
                _ => _ = self.records.insert(*place, traced),
            }
        }
    }

    /// The tracked records of a partition in a request, each run with the index of its first record, in order.
    pub fn of_partition(&self, request: RequestPlace, partition_at: u32) -> impl Iterator<Item = (u32, TracedRecords)> {
        let at = |index| RecordPlace {
            request,
            partition_at,
            index,
        };
        let runs = self.records.range(at(0)..=at(u32::MAX));
        runs.map(|(place, run)| (place.index, *run))
    }

    /// Removes and returns the outcomes of the requests before a frame.
    pub fn take_before(&mut self, frame: u32) -> OutcomeTrace {
        let later = self.records.split_off(&RecordPlace {
            request: RequestPlace { frame, ordinal: 0 },
            partition_at: 0,
            index: 0,
        });
        OutcomeTrace {
            records: std::mem::replace(&mut self.records, later),
        }
    }

    /// Adds the outcomes of other requests.
    pub fn append(&mut self, mut other: OutcomeTrace) {
        self.records.append(&mut other.records);
    }
}

fn is_continued(start: RecordPlace, run: &TracedRecords, place: RecordPlace, next: &TracedRecords) -> bool {
    let end = RecordPlace {
        index: start.index.saturating_add(run.count),
        ..start
    };
    end == place && run.outcome == next.outcome && run.is_first == next.is_first
}
