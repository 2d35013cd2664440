//! The evidence that the log of a partition was truncated.

use kraft_protocol::util::{Endpoint, PduRef};

use super::partition::AcknowledgedAppend;
use crate::facts::ClientKey;
use crate::thresholds::MIN_OUTAGE_TIME;

/// Evidence that a partition ends before offsets that a client had already consumed or produced.
#[derive(Clone, Copy, Debug)]
pub struct Truncation {
    /// The client that has got the response `reached_in`.
    pub client: ClientKey,
    /// The offset that the log had reached at least, before the truncation.
    pub from: i64,
    /// The offset at which the log ended afterwards.
    pub to: i64,
    /// The response that shows `from`.
    pub reached_in: PduRef,
    /// The server that has sent it.
    pub(crate) server: Endpoint,
    /// Whether both responses acknowledge produced records. Otherwise, they are Fetch responses.
    pub is_of_appends: bool,
    /// The producer that has used `acks=1` for either append. If two leaders are active, the later one may be lost.
    pub acks_1_client: Option<ClientKey>,
    /// The response that shows the truncation.
    pub response: PduRef,
    /// The servers that have reported `from` and `to`. They may be in two clusters that have a topic with the same name.
    /// `None` if it is one server, or if a topic id identifies the partition.
    pub servers: Option<[Endpoint; 2]>,
    /// Whether the `servers` have the same partition.
    pub logs: Logs,
    /// The number of lost records that were acknowledged too long ago to be told apart.
    pub(crate) forgotten_records: u64,
}

impl Truncation {
    /// The truncation that a `later` append at the offset `to` shows, after an `earlier` one has reached `from`.
    pub(crate) fn between(earlier: AcknowledgedAppend, from: i64, later: AcknowledgedAppend, to: i64) -> Truncation {
        Truncation {
            client: earlier.client,
            from,
            to,
            reached_in: earlier.response,
            server: earlier.server,
            is_of_appends: true,
            acks_1_client: if earlier.is_acks_1 {
                Some(earlier.client)
            } else {
                later.is_acks_1.then_some(later.client)
            },
            response: later.response,
            servers: (earlier.server != later.server).then_some([earlier.server, later.server]),
            logs: Logs::Unknown,
            forgotten_records: 0,
        }
    }

    /// Whether a `later` truncation comes from the same change of the leader.
    pub(super) fn includes(&self, later: &Truncation) -> bool {
        let is_near = (later.response.time - self.response.time).abs() < MIN_OUTAGE_TIME;
        is_near && (self.logs == Logs::One || !self.is_of_appends || !later.is_of_appends)
    }

    /// Adds a truncation that this one includes. Acknowledgments tell more than Fetch responses.
    pub(super) fn merge(&mut self, later: &Truncation) {
        if later.is_of_appends && !self.is_of_appends {
            *self = *later;
        } else if later.is_of_appends {
            self.forgotten_records += later.forgotten_records;
            self.to = self.to.min(later.to);
        }
    }

    /// Records a later append at `offset`. If the former leader soon continues at its old offsets, the two servers have separate
    /// logs: it cannot have truncated its log, caught up and become the leader again in so short a time.
    pub(crate) fn record_append(&mut self, append: AcknowledgedAppend, offset: i64) {
        let is_at_former_leader = self.servers.is_some_and(|[former, _]| former == append.server);
        if self.logs == Logs::Unknown
            && is_at_former_leader
            && offset >= self.from
            && append.response.time - self.response.time < MIN_OUTAGE_TIME
        {
            self.logs = Logs::Two;
        }
    }
}

/// The number of logs behind the offsets that two servers report for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Logs {
    /// The servers were known as different brokers of one cluster.
    One,
    /// The first server has gone on with its own offsets, so that nothing was truncated.
    Two,
    /// Neither is known.
    Unknown,
}

/// Whether a [`Truncation`] has lost records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TruncationProof {
    /// It has.
    Proven,
    /// It has, unless its servers are in different clusters.
    Unsure,
    /// The offsets are those of two logs.
    Refuted,
}
