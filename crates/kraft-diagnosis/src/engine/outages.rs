//! Remembers when each server was out, so that the responses that an outage has held up do not count as slowness, too.

use kraft_protocol::util::{Cache, Endpoint, Timestamp};
use kraft_state::thresholds::MIN_OUTAGE_TIME;

use super::episode::Episode;
use crate::vocabulary::outcomes::ConnectionOutcome;
use crate::vocabulary::rule::Blame;

/// The maximum number of servers that are remembered.
const MAX_SERVERS: usize = 10_000;

/// The latest outage of each server. An outage is a time in which a server responds to nobody, while its clients fail for
/// so long that the report keeps their entry as a warning.
#[derive(Debug, Default)]
pub(crate) struct Outages(Cache<Endpoint, ServerOutage, MAX_SERVERS>);

/// The latest outage of one server.
#[derive(Debug, Default)]
struct ServerOutage {
    /// The time of the last response.
    responded_at: Option<Timestamp>,
    /// Whether the server is out, and has not responded since.
    is_out: bool,
    /// The time of the first response after the outage.
    ended_at: Option<Timestamp>,
    /// The time of the last response to a request from before `ended_at`. TCP's backoff can delay that by a minute, and
    /// with it the later requests on its connection.
    drained_at: Option<Timestamp>,
}

impl Outages {
    /// Records the latest failure of an episode, if it shows that a server cannot be reached or does not respond.
    pub(crate) fn record_failure(&mut self, episode: &Episode) {
        let failure = &episode.failure;
        if failure.symptom.blame != Blame::Outage && failure.outcome != Some(ConnectionOutcome::NoResponse) {
            return;
        }
        let Some(server) = episode.server() else { return };
        let outage = self.0.entry(server);
        let began = failure.first.at.time;
        let silent_since = outage.responded_at.map_or(began, |time| time.max(began));
        let length = failure.last.at.time - silent_since;
        outage.is_out |= length >= MIN_OUTAGE_TIME && !failure.is_normal_step(length);
    }

    /// Records a response to a request that has waited from `since` until `now`. Returns whether an outage has held it up.
    pub(crate) fn record_response(&mut self, server: Endpoint, since: Timestamp, now: Timestamp) -> bool {
        let outage = self.0.entry(server);
        outage.responded_at = Some(now);
        if std::mem::take(&mut outage.is_out) {
            outage.ended_at = Some(now);
        }
        if Some(since) < outage.ended_at {
            outage.drained_at = Some(now);
        }
        Some(since) < outage.drained_at
    }
}
