//! Whether the capture has had all requests of a producer for a partition since one of them has failed. If the partition was led
//! by a broker outside the capture for a while, the retry may have gone there.

use std::num::NonZeroU64;
use std::ops::Range;

use kraft_protocol::util::{ConnectionId, Endpoint, PduId, Timestamp};

use super::batch::SentBatch;
use crate::thresholds::{MAX_NORMAL_WAIT, SAME_EVENT, STALE};

/// The number of absences that are told apart.
const MAX_ABSENCES: usize = 16;

/// The requests of a producer for a partition.
#[derive(Clone, Debug)]
pub(crate) struct ProducerRoute {
    /// The connection and the server of the last response from a leader.
    connection: ConnectionId,
    server: Endpoint,
    /// The time of that response.
    answered_at: Timestamp,
    /// The end of the acknowledged offsets at that time.
    pub(crate) end: Option<i64>,
    /// Whether a broker has since said that it is not the leader.
    is_redirected: bool,
    /// The periods in which the producer may have used another broker.
    absences: Vec<Range<Timestamp>>,
    /// The time at which the producer has last got a response on a new connection, or after a redirect.
    pub(crate) resumed_at: Timestamp,
    /// The last request that has had new records, and a response.
    pub(crate) went_on_with: Option<PduId>,
    /// The newest timestamp of a tracked record.
    pub(crate) newest_tracked: Option<NonZeroU64>,
    /// The last request with records that are not newer than that, and were not recognized.
    pub(crate) went_back_with: Option<PduId>,
    /// The last request whose records could not be read.
    pub(crate) last_opaque: Option<PduId>,
}

impl ProducerRoute {
    /// The route of a batch that has failed or is overdue. `end` is the end of the acknowledged offsets when it was sent.
    pub(crate) const fn new(batch: &SentBatch, end: Option<i64>) -> ProducerRoute {
        ProducerRoute {
            connection: batch.connection,
            server: batch.server,
            answered_at: batch.request.time,
            end,
            is_redirected: false,
            absences: Vec::new(),
            resumed_at: batch.request.time,
            went_on_with: None,
            newest_tracked: None,
            went_back_with: None,
            last_opaque: None,
        }
    }

    pub(crate) const fn on_redirect(&mut self) {
        self.is_redirected = true;
    }

    /// Applies a leader's response to a batch. `is_contiguous` says that no record has got an offset outside the capture since
    /// the previous one.
    pub(crate) fn on_response(&mut self, batch: &SentBatch, is_contiguous: bool, now: Timestamp) {
        if self.is_redirected || batch.connection != self.connection {
            let pause = now - self.answered_at;
            // It takes two changes of the leader to visit a third broker, or to come back.
            let is_direct = if batch.server == self.server {
                !self.is_redirected && pause < STALE
            } else {
                pause < MAX_NORMAL_WAIT
            };
            if !is_direct && !is_contiguous {
                self.add_absence(self.answered_at..now);
            }
            if self.is_redirected || pause > SAME_EVENT {
                self.resumed_at = now;
            }
        }
        self.connection = batch.connection;
        self.server = batch.server;
        self.answered_at = now;
        self.is_redirected = false;
    }

    fn add_absence(&mut self, absence: Range<Timestamp>) {
        if self.absences.len() == MAX_ABSENCES {
            let oldest = self.absences.remove(0);
            self.absences[0].start = oldest.start;
        }
        self.absences.push(absence);
    }

    /// Whether the producer may have used another broker during a period.
    pub(crate) fn may_be_away(&self, period: &Range<Timestamp>) -> bool {
        let overlaps = |absence: &Range<Timestamp>| absence.start <= period.end && period.start <= absence.end;
        (self.is_redirected && self.answered_at <= period.end) || self.absences.iter().any(overlaps)
    }
}
