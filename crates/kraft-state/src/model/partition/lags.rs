//! The lag of each partition in each Fetch response. The first pass computes it, so that later passes can show it.

use kraft_protocol::util::{PduId, SearchCursor};

/// The lag of one partition in one Fetch response.
#[derive(Clone, Copy, Debug)]
struct FetchLag {
    response: PduId,
    /// The byte offset of the partition's high watermark in the response. This identifies the partition.
    position: u32,
    /// The high watermark minus the fetch offset.
    lag: i64,
}

impl FetchLag {
    fn key(&self) -> (PduId, u32) {
        (self.response, self.position)
    }
}

/// The lags in all Fetch responses.
#[derive(Debug, Default)]
pub struct FetchLags {
    /// The lags in capture order, which is also the order of their keys.
    entries: Vec<FetchLag>,
    /// The position at which the last search in `entries` ended.
    cursor: SearchCursor,
}

impl FetchLags {
    /// Adds the lag of a partition of the newest response. `position` is the byte offset of its high watermark.
    pub fn add(&mut self, response: PduId, position: u32, lag: i64) {
        self.entries.push(FetchLag {
            response,
            position,
            lag,
        });
    }

    /// The lag, in records, of the partition whose high watermark is at byte `position` of `response`.
    ///
    /// Returns `None` if the fetch offset was not captured.
    pub fn get(&self, response: PduId, position: u32) -> Option<i64> {
        let key = (response, position);
        let index = self.cursor.partition_point(&self.entries, |entry| entry.key() < key);
        let entry = self.entries.get(index)?;
        if entry.key() == key { Some(entry.lag) } else { None }
    }

    /// The offset from which a client has fetched the partition whose `high_watermark` is at the byte offset `position`
    /// in `response`. Returns `None` if that was not captured.
    pub fn fetch_offset(&self, response: PduId, position: u32, high_watermark: i64) -> Option<i64> {
        let lag = self.get(response, position)?;
        Some(high_watermark.saturating_sub(lag))
    }
}
