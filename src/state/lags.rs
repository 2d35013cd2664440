//! How far the reader of each partition in a Fetch response is behind. Later passes show it.

use crate::bytes::cursor::SearchCursor;
use crate::bytes::pdu::PduId;

/// The lags in all responses.
#[derive(Debug, Default)]
pub(crate) struct FetchLags {
    /// The response, the place of the high watermark in it, and the lag. In the order of the capture.
    all: Vec<(PduId, u32, i64)>,
    /// Where the last search ended.
    place: SearchCursor,
}

impl FetchLags {
    /// Adds a partition of the newest response.
    pub(crate) fn add(&mut self, response: PduId, at: u32, lag: i64) {
        self.all.push((response, at, lag));
    }

    /// The lag of the partition whose high watermark is at this place of a response.
    pub(crate) fn get(&self, response: PduId, at: u32) -> Option<i64> {
        let place = self
            .place
            .partition_point(&self.all, |(of, known, _)| (*of, *known) < (response, at));
        self.all
            .get(place)
            .filter(|(of, known, _)| (*of, *known) == (response, at))
            .map(|(.., lag)| *lag)
    }
}
