//! Where the time of clients goes. A [clock] divides that of a connection, an [account] adds it up for a client and a
//! broker, and [habits] has what only shows at all brokers together.

pub(crate) mod breakdown;
pub(crate) mod followers;
pub(crate) mod patterns;
pub(crate) mod tracker;

use self::breakdown::{BreakdownKey, LatencyBreakdown};
use self::followers::FollowerAcks;
use self::patterns::ClientPatterns;
use self::tracker::Timing;
use crate::bytes::bounded::BoundedMap;
use crate::bytes::cursor::SearchCursor;
use crate::bytes::name::Name;
use crate::bytes::pdu::PduId;
use crate::bytes::time::TimeDelta;
use crate::facts::client::ClientKey;
use crate::net::tcp_timing::RttEstimator;

/// The maximum number of accounts, of clients with habits, and of pairs of hosts.
const MAX_ACCOUNTS: usize = 100_000;
/// The maximum number of leaders whose followers are heard.
const MAX_LEADERS: usize = 200;

/// All that is known about time.
#[derive(Debug, Default)]
pub(crate) struct LatencyState {
    /// The accounts.
    pub(crate) breakdowns: BoundedMap<BreakdownKey, LatencyBreakdown, MAX_ACCOUNTS>,
    /// The habits of each client.
    pub(crate) patterns: BoundedMap<ClientKey, ClientPatterns, MAX_ACCOUNTS>,
    /// The delay to a host, as its connections with another one show it. One that only fetches hardly ever acknowledges at once.
    pub(crate) delays: BoundedMap<(Name, Name), RttEstimator, MAX_ACCOUNTS>,
    /// What followers have confirmed to each leader. Its clients may use another port.
    pub(crate) follower_acks: BoundedMap<Name, FollowerAcks, MAX_LEADERS>,
    /// The times of each call.
    pub(crate) timings: Timings,
}

/// The times of all calls, by their responses. Later passes show them.
#[derive(Debug, Default)]
pub(crate) struct Timings {
    /// In microseconds, in the order of [`Timing`] and of the capture.
    all: Vec<(PduId, [u32; 4])>,
    /// Where the last search ended.
    place: SearchCursor,
}

impl Timings {
    const UNKNOWN: u32 = u32::MAX;

    /// Adds the newest response. Times of more than an hour are unknown.
    pub(crate) fn add(
        &mut self,
        response: PduId,
        Timing {
            sending,
            long_poll: asked,
            queue_and_service,
        }: Timing,
    ) {
        let (queue, service) = queue_and_service.unwrap_or((TimeDelta::MAX, TimeDelta::MAX));
        self.all.push((
            response,
            [sending, asked, queue, service].map(|span| (span.0 / 1000).try_into().unwrap_or(Timings::UNKNOWN)),
        ));
    }

    /// The times of the call that a response ends.
    pub(crate) fn get(&self, response: PduId) -> Option<Timing> {
        let place = self.place.partition_point(&self.all, |(of, _)| *of < response);
        let (_, times) = self.all.get(place).filter(|(of, _)| *of == response)?;
        let [sending, asked, queue, service] =
            times.map(|micros| (micros != Timings::UNKNOWN).then_some(TimeDelta(i64::from(micros) * 1000)));
        Some(Timing {
            sending: sending?,
            long_poll: asked?,
            queue_and_service: queue.zip(service),
        })
    }
}
