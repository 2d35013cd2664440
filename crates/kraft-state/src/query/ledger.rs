//! What the capture shows of the logs and the producers in the ledger.

use foldhash::HashMap;
use kraft_protocol::util::{Endpoint, Name, PduId};
use smallvec::SmallVec;

use crate::facts::{ClientKey, Facts, TopicPartition};
use crate::model::connection::Connection;
use crate::model::ledger::doubts::Doubts;
use crate::model::ledger::trace::RequestPlace;
use crate::model::ledger::truncation::{Logs, Truncation, TruncationProof};
use crate::model::ledger::visibility::{InvisibleRecords, WatermarkSample};
use crate::model::partition::reader_account::{ReaderAccount, ReaderId};
use crate::state::State;

/// How much of a client's traffic the capture has.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CaptureReach {
    /// Whether it has the client's connections to all brokers.
    pub(super) has_all_brokers: bool,
    /// Whether it only has one of several brokers.
    pub(crate) lacks_brokers: bool,
    /// Whether those other brokers may lead partitions of the topic.
    pub(super) lacks_partitions: bool,
}

impl State {
    /// The place of a request that was just dissected in a `frame`, or of any in a later pass.
    pub fn place_of(&self, request: PduId, frame: u32) -> RequestPlace {
        let first = self.capture.pdus.first_of_frame(frame).unwrap_or(request);
        RequestPlace {
            frame,
            ordinal: request.0.saturating_sub(first.0),
        }
    }

    /// Whether two servers are known to be different brokers of one cluster.
    pub(crate) fn are_peers(&self, servers: [Endpoint; 2]) -> bool {
        let [node, other_node] = servers.map(|server| self.node_at(server));
        let listed_together = match servers.map(|server| self.advertiser_of(server)) {
            [Some(one), Some(other)] => self
                .endpoints
                .advertised
                .are_listed_together(one.address, other.address),
            _ => None,
        };
        let have_registered = servers
            .iter()
            .all(|server| self.cluster.listeners.latest(*server).is_some());
        let is_one_cluster = match servers.map(|server| self.endpoints.cluster_of_server(server)) {
            // Two clusters may have been formatted with the same id.
            [Some(one), Some(other)] => one == other && (have_registered || listed_together != Some(false)),
            _ => listed_together == Some(true),
        };
        is_one_cluster && (node.is_none() || node != other_node)
    }

    /// Whether a truncation has lost records, with all that is known by now.
    pub fn proof_of(&self, target: TopicPartition, truncation: &Truncation) -> TruncationProof {
        // Partitions in two clusters have offsets of their own.
        let client = self.clients.get(truncation.client);
        let is_other_log = truncation.logs == Logs::Two
            || client.is_some_and(|client| client.other_cluster.is_some())
            || self.names.namespaces().is_mixed(target.topic);
        let times = [truncation.reached_in.time, truncation.response.time];
        let [from, to] = [times[0].min(times[1]), times[0].max(times[1])];
        if is_other_log || self.partitions.lifetimes.has_new_id(target.topic, from, to) {
            return TruncationProof::Refuted;
        }
        let election = self
            .partitions
            .replicas
            .unclean_election_before(target, truncation.response.frame);
        let is_one_log = truncation.logs == Logs::One
            || truncation
                .servers
                .is_none_or(|servers| self.are_in_one_cluster(servers));
        if is_one_log || election.is_some() {
            TruncationProof::Proven
        } else {
            TruncationProof::Unsure
        }
    }

    /// The [proof](State::proof_of) of the truncation with this index.
    pub(super) fn proof_at(&self, target: TopicPartition, index: u8) -> TruncationProof {
        let truncation = self
            .ledger
            .truncations
            .get(&target)
            .and_then(|all| all.get(usize::from(index)));
        truncation.map_or(TruncationProof::Unsure, |truncation| self.proof_of(target, truncation))
    }

    /// Whether Metadata responses show that two servers are brokers of one cluster.
    fn are_in_one_cluster(&self, servers: [Endpoint; 2]) -> bool {
        if let [Some(one), Some(other)] = servers.map(|server| self.endpoints.cluster_of_server(server)) {
            return one == other;
        }
        let mut clusters = servers
            .iter()
            .flat_map(|server| self.endpoints.possible_clusters(*server));
        let first = clusters.next();
        clusters.all(|cluster| Some(cluster) == first)
            && servers.iter().all(|server| self.advertiser_of(*server).is_some())
    }

    /// Whether the capture may lack requests since the first of some batches in doubt.
    pub(crate) fn has_gap_since(&self, doubts: &Doubts) -> bool {
        let mut batches = doubts.batches();
        batches.any(|batch| self.gap_after(batch.client.into(), batch.request.frame_ref()).is_some())
    }

    /// Whether a client has no open connection, and has closed the last one itself.
    pub(super) fn has_left(&self, client: ClientKey) -> bool {
        let closed_in =
            |connection: &&Connection| connection.transport.closing.map_or(u32::MAX, |closing| closing.frame);
        let last = self.connections_of(client).max_by_key(closed_in);
        last.is_some_and(Connection::is_closed_by_client)
    }

    pub(crate) fn reach_of(&self, client: ClientKey, target: TopicPartition) -> CaptureReach {
        let mut servers = SmallVec::<Endpoint, 8>::new();
        let mut nodes = SmallVec::<i32, 8>::new();
        for server in self.connections_of(client).filter_map(|connection| connection.server()) {
            // A broker may have several addresses, such as one for bootstrapping.
            let node = self.node_at(server);
            if !servers.contains(&server) && node.is_none_or(|node| !nodes.contains(&node)) {
                servers.push(server);
                nodes.extend(node);
            }
        }
        let listed = self.clients.get(client).and_then(|client| client.brokers.as_ref());
        let listed = listed.map(|brokers| brokers.count);
        let has_followers = self
            .ledger
            .partitions
            .get(&target)
            .is_some_and(|known| known.has_followers);
        let lacks_brokers = servers.len() < 2 && (has_followers || listed > Some(1));
        let size = self.partitions.topic_sizes.get(&target.topic);
        CaptureReach {
            has_all_brokers: !lacks_brokers && listed.is_some_and(|count| servers.len() >= count),
            lacks_brokers,
            lacks_partitions: lacks_brokers && size.is_none_or(|size| size.partitions > 1),
        }
    }

    /// The high watermark `offset` in a Fetch or ListOffsets response; `None` if the response has none.
    pub(crate) fn watermark_in(&self, response: &Facts, offset: i64) -> Option<WatermarkSample> {
        let request = self.capture.pdus.frame_ref(response.request?)?;
        (offset >= 0).then_some(WatermarkSample {
            offset,
            server: response.server,
            response: response.pdu_ref(),
            time: request.time,
        })
    }

    /// The high watermark that a consumer has last got, as of its last response. A fetch session leaves out the partitions that
    /// have not changed (KIP-227). Returns `None` if the capture does not show that the partition is in a session.
    pub(crate) fn unchanged_watermark(&self, account: &ReaderAccount) -> Option<WatermarkSample> {
        let cursor = account.cursor?;
        let connection = self.connection(cursor.connection);
        let fetch = &connection.fetch;
        let history = fetch
            .history
            .filter(|history| history.last.pdu > account.last_response.pdu)?;
        let is_in_session = fetch.offsets.get(&cursor.key).is_some() && !fetch.may_have_added(cursor.key);
        if !is_in_session || history.connection.is_none() || !connection.is_complete() {
            return None;
        }
        if connection.transport.gaps.last_gap_at >= Some(account.last_response.time) {
            return None;
        }
        Some(WatermarkSample {
            offset: cursor.end_offset?,
            server: cursor.server,
            response: history.last,
            time: history.last.time - fetch.config.max_wait,
        })
    }

    /// Whether a high watermark may be that of a topic that was created again after the last acknowledgment.
    pub(crate) fn may_have_new_log(&self, target: TopicPartition, sample: &WatermarkSample) -> bool {
        let log = self.ledger.partitions.get(&target).and_then(|known| known.log.as_ref());
        let Some(log) = log.filter(|log| sample.offset < log.end()) else {
            return false;
        };
        let since = self
            .partitions
            .lifetimes
            .same_id_until(target.topic, log.last.response.time);
        self.may_be_deleted(target.topic, since, sample.server)
    }

    /// The partitions with acknowledged records that were not visible in time, in order.
    pub fn invisible_records(&self) -> Vec<(TopicPartition, InvisibleRecords)> {
        let ledger = &self.ledger;
        let mut all = HashMap::from_iter(ledger.invisible.iter().map(|(target, records)| (target, *records)));
        for ((reader, target), account) in self.partitions.reader_accounts.iter() {
            let (ReaderId::Consumer(_), Some(sample)) = (reader, self.unchanged_watermark(account)) else {
                continue;
            };
            let Some(log) = ledger.partitions.get(&target).and_then(|known| known.log.as_ref()) else {
                continue;
            };
            if self.may_have_new_log(target, &sample) {
                continue;
            }
            let oldest = log.oldest_invisible(&sample, &ledger.window);
            if let Some(overdue) = oldest.and_then(|(_, since)| log.overdue(&sample, since, all.get(&target))) {
                all.insert(target, overdue);
            }
        }
        let lifetimes = &self.partitions.lifetimes;
        all.retain(|target, records| !lifetimes.has_new_id(target.topic, records.since.time, records.until.time));
        let mut all = Vec::from_iter(all);
        all.sort_unstable_by_key(|(target, _)| *target);
        all
    }

    /// Whether a group is the only one that a client was seen to use. Otherwise, several programs may share its client id.
    pub fn is_only_group_of(&self, group: Name, client: ClientKey) -> bool {
        let Some(client) = self.clients.get(client) else {
            return true;
        };
        let original = |name| self.names.namespaces().original(name);
        let is_member = client.membership.is_none() || client.group().map(original) == Some(original(group));
        is_member && !client.has_sought_several_groups
    }
}
