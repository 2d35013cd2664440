//! Tracks when the capture has missed traffic, and which hosts that affects.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use kraft_net::Side;
use kraft_protocol::util::{Cache, ConnectionId, Endpoint, FrameRef, Name, Timestamp};

use crate::state::State;
use crate::thresholds::{SAME_EVENT, STALE};

/// The maximum number of hosts whose last gap is stored.
const MAX_HOSTS: usize = 10_000;
/// The maximum number of periods with dropped packets that are told apart.
const MAX_DROPS: usize = 1_000;

/// The latest gaps in Kafka's connections: dropped packets, packets that a snap length has cut, and unreadable bytes.
#[derive(Debug, Default)]
pub struct RecentGaps {
    /// For each client host, the frame that shows its last gap.
    pub(crate) by_host: Cache<Name, FrameRef, MAX_HOSTS>,
    /// The client hosts of which a connection was decrypted.
    pub(crate) decrypted_hosts: Cache<Name, (), MAX_HOSTS>,
    /// The API keys of the messages with an unknown version, each with their server.
    pub unknown_versions: Cache<(i16, Endpoint), (), MAX_HOSTS>,
    /// The last gap of a host that was evicted from `by_host`.
    pub(crate) evicted: Option<FrameRef>,
    /// The periods in which the capture has dropped packets of any connection, in order.
    drops: VecDeque<RangeInclusive<Timestamp>>,
}

impl RecentGaps {
    /// Records that the capture has dropped packets at some time from `start` to `end`.
    pub fn record_drop(&mut self, start: Timestamp, mut end: Timestamp) {
        // If the connection was idle for long, the period is too wide to be useful. Assume that the packets were
        // dropped just before `end`.
        let mut start = if end - start > STALE { end - SAME_EVENT } else { start };
        while let Some(previous) = self.drops.back().filter(|it| start - *it.end() < SAME_EVENT) {
            start = start.min(*previous.start());
            end = end.max(*previous.end());
            self.drops.pop_back();
        }
        self.drops.push_back(start..=end);

        if self.drops.len() > MAX_DROPS {
            self.drops[1] = *self.drops[0].start()..=*self.drops[1].end();
            self.drops.pop_front();
        }
    }

    pub(crate) fn has_drop_between(&self, start: Timestamp, end: Timestamp) -> bool {
        let index = self.drops.partition_point(|drop| *drop.end() <= start);
        self.drops.get(index).is_some_and(|drop| *drop.start() < end)
    }
}

impl State {
    /// Records that the frame `at` shows a gap in a connection.
    pub fn record_gap(&mut self, id: ConnectionId, at: FrameRef) {
        let connection = self.connection_mut(id);
        connection.transport.gaps.last_gap_at = Some(at.time);
        if connection.is_copy() {
            return;
        }
        let host = connection.endpoints[connection.likely_client() as usize].host;
        let may_be_node = connection.client.is_none() || connection.is_from_node();
        let ends = connection.endpoints;
        self.record_gap_of_host(host, ends, may_be_node, at);
    }

    /// Records a gap if the frame `at` has a response that may be Kafka's and cannot be decrypted. A client uses one
    /// security protocol, so this only concerns a host of which other connections were decrypted.
    pub fn record_encrypted_segment(&mut self, stream: u32, sender: Side, at: FrameRef) {
        if self.capture.gaps.decrypted_hosts.is_empty() {
            return;
        }
        let Some(stream) = self.connections.streams.get(stream).filter(|stream| !stream.is_copy()) else {
            return;
        };
        let server = stream.addresses[sender as usize];
        let is_unread = if let Some(id) = stream.connection {
            let connection = self.connection(id);
            let has_responses = connection.undecrypted().is_some_and(|session| session.responses > 0);
            has_responses
                && !connection.tls.is_decrypted
                && !connection.is_copy()
                && sender != connection.likely_client()
        } else {
            let has_kafka_port = self.capture.ports.decrypted.contains(&server.port());
            has_kafka_port && stream.is_surveyed && !self.endpoints.survey.is_foreign(server)
        };
        if !is_unread {
            return;
        }
        let ends = stream.addresses.map(|address| self.names.endpoint(address));
        let host = ends[sender.other() as usize].host;
        if self.capture.gaps.decrypted_hosts.get(&host).is_some() {
            self.record_gap_of_host(host, ends, self.endpoints.servers.has_node(host), at);
        }
    }

    fn record_gap_of_host(&mut self, host: Name, ends: [Endpoint; 2], may_be_node: bool, at: FrameRef) {
        if may_be_node {
            for end in ends {
                let last = self.host_facts_mut(end.host).node_gap.get_or_insert(at);
                *last = std::cmp::max_by_key(*last, at, |gap| gap.frame);
            }
        }
        if let Some((_, evicted)) = self.capture.gaps.by_host.insert(host, at) {
            self.capture.gaps.evicted = Some(evicted);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_secs(seconds)
    }

    #[test]
    fn a_drop_is_only_found_in_its_period() {
        let mut gaps = RecentGaps::default();
        gaps.record_drop(at(10), at(12));
        gaps.record_drop(at(30), at(31));

        assert!(gaps.has_drop_between(at(5), at(11)));
        assert!(!gaps.has_drop_between(at(12), at(30)));
        assert!(gaps.has_drop_between(at(25), at(35)));
        assert!(!gaps.has_drop_between(at(31), at(99)));
    }

    #[test]
    fn the_oldest_drops_are_joined_but_not_forgotten() {
        let mut gaps = RecentGaps::default();
        for index in 0..2 * MAX_DROPS as i64 {
            gaps.record_drop(at(10 * index), at(10 * index + 1));
        }

        assert_eq!(gaps.drops.len(), MAX_DROPS);
        assert!(gaps.has_drop_between(at(0), at(1)));
    }
}
