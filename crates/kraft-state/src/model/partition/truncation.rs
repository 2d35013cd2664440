//! The evidence that the log of a partition was truncated.

use kraft_protocol::util::{Endpoint, PduRef};

use super::produced::LastAppend;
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
}

impl Truncation {
    /// The truncation that a later append shows by reusing an offset. Each append comes with its producer.
    pub(crate) fn between(
        (client, earlier): (ClientKey, LastAppend),
        (later_client, later): (ClientKey, LastAppend),
    ) -> Truncation {
        Truncation {
            client,
            from: earlier.offset.saturating_add(1),
            to: later.offset,
            reached_in: earlier.response,
            is_of_appends: true,
            acks_1_client: if earlier.is_acks_1 {
                Some(client)
            } else {
                later.is_acks_1.then_some(later_client)
            },
            response: later.response,
            servers: (earlier.server != later.server).then_some([earlier.server, later.server]),
            logs: Logs::Unknown,
        }
    }

    /// Records a later append. If the former leader soon continues at its old offsets, the two servers have separate
    /// logs: it cannot have truncated its log, caught up and become the leader again in so short a time.
    pub(crate) fn record_append(&mut self, append: LastAppend) {
        let is_at_former_leader = self.servers.is_some_and(|[former, _]| former == append.server);
        if self.logs == Logs::Unknown
            && is_at_former_leader
            && append.offset >= self.from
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
