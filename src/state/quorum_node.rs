//! The nodes that read the metadata log, and what each of them is at the end of the capture.
//!
//! Usually, a node is what has one node.id in a cluster. But a second process may have the same node.id. No message says so, but
//! - it asks the server that is known to have this node.id, and no controller asks itself, or
//! - it opens a connection while another process reads the log. Each process counts its requests over all connections, so the numbers
//!   show which of them it is.

use super::quorum::{LogFetch, QuorumRole};
use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::Name;

/// The maximum number of nodes in all clusters: controllers, and brokers as observers.
const MAX_MEMBERS: usize = 100_000;

/// The number of a member, in the order in which the capture shows them. It stays the same when the cluster gets its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct QuorumNodeId(pub(crate) u32);

/// A node of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct QuorumNode {
    /// Its cluster. The text is empty as long as no cluster id is known.
    pub(crate) cluster: Name,
    /// Its `node.id`.
    pub(crate) node: i32,
    /// Whether this is the second process with this `node.id`.
    pub(crate) is_duplicate: bool,
}

/// How far a second process has read the metadata log.
#[derive(Clone, Copy, Debug)]
pub(super) struct DuplicateProgress {
    pub(crate) epoch: i32,
    pub(crate) offset: i64,
    /// The end of the log at that time.
    pub(crate) end: Option<i64>,
}

/// What a member is at the end of the capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QuorumNodeStatus {
    /// Its role.
    pub(crate) role: QuorumRole,
    /// The last epoch that it knows.
    pub(crate) epoch: Option<i32>,
    /// The end of its log.
    pub(crate) log_end_offset: Option<i64>,
    /// The number of records that it had not read yet when it last fetched. A leader does not fetch.
    pub(crate) lag: Option<i64>,
}

/// What is kept of a member besides its progress in the quorum.
#[derive(Clone, Copy, Debug)]
struct QuorumNodeEntry {
    member: QuorumNode,
    /// Its last request for records.
    fetch: Option<LogFetch>,
    /// Second processes are refused, so little is known about them.
    second: Option<DuplicateProgress>,
}

/// All members.
#[derive(Debug, Default)]
pub(crate) struct QuorumNodes {
    all: BoundedMap<QuorumNodeId, QuorumNodeEntry, MAX_MEMBERS>,
    numbers: BoundedMap<QuorumNode, QuorumNodeId, MAX_MEMBERS>,
    /// The number of the next new one.
    next: u32,
}

impl QuorumNodes {
    /// The number of a member, which is added if it is new.
    pub(crate) fn get_or_insert(&mut self, member: QuorumNode) -> QuorumNodeId {
        let number = *self.numbers.get_or_insert_with(member, || QuorumNodeId(self.next));
        self.next += u32::from(number.0 == self.next);
        self.all.get_or_insert_with(number, || QuorumNodeEntry {
            member,
            fetch: None,
            second: None,
        });
        number
    }

    /// The member with this number.
    pub(crate) fn get(&self, number: QuorumNodeId) -> Option<QuorumNode> {
        Some(self.all.get(&number)?.member)
    }

    /// The number of a node, if it is known.
    pub(crate) fn find(&self, cluster: Name, node: i32) -> Option<QuorumNodeId> {
        self.numbers
            .get(&QuorumNode {
                cluster,
                node,
                is_duplicate: false,
            })
            .copied()
    }

    /// The first cluster id becomes known. All members belong to this cluster.
    pub(crate) fn set_cluster(&mut self, cluster: Name) {
        for (_, number) in self.numbers.iter() {
            self.all
                .get_mut(number)
                .into_iter()
                .for_each(|known| known.member.cluster = cluster);
        }
        self.numbers.map_keys(|member| QuorumNode { cluster, ..member });
    }

    /// A process requests records.
    pub(crate) fn record_fetch(&mut self, number: QuorumNodeId, fetch: LogFetch) {
        self.all
            .get_mut(&number)
            .into_iter()
            .for_each(|known| known.fetch = Some(fetch));
    }

    /// The last request for records of a node, or of the second process with its `node.id`.
    pub(crate) fn last_fetch(&self, member: QuorumNode) -> Option<LogFetch> {
        self.all.get(self.numbers.get(&member)?)?.fetch
    }

    /// Those requests of all members.
    pub(crate) fn last_fetches(&self) -> impl Iterator<Item = LogFetch> {
        self.all.values().filter_map(|known| known.fetch)
    }

    /// A second process requests records. `end` is the end of the log at this time.
    pub(crate) fn record_duplicate_fetch(&mut self, number: QuorumNodeId, epoch: i32, offset: i64, end: Option<i64>) {
        self.all
            .get_mut(&number)
            .into_iter()
            .for_each(|known| known.second = Some(DuplicateProgress { epoch, offset, end }));
    }

    /// How far a second process has read.
    pub(super) fn duplicate_progress(&self, number: QuorumNodeId) -> Option<DuplicateProgress> {
        self.all.get(&number)?.second
    }

    /// The number of members that had to make room.
    pub(crate) fn evicted(&self) -> u64 {
        self.all.evictions()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_keeps_its_number_when_its_cluster_gets_a_name() {
        let mut members = QuorumNodes::default();
        let unnamed = Name::cluster(0);
        let cluster = Name::cluster(7);
        let of = |cluster, node| QuorumNode {
            cluster,
            node,
            is_duplicate: false,
        };
        let numbers = [1, 2].map(|node| members.get_or_insert(of(unnamed, node)));
        members.set_cluster(cluster);
        assert_eq!([1, 2].map(|node| members.get_or_insert(of(cluster, node))), numbers);
        assert_eq!(
            [members.find(cluster, 2), members.find(unnamed, 2)],
            [Some(numbers[1]), None]
        );
    }

    #[test]
    fn members_have_a_limit() {
        let mut members = QuorumNodes::default();
        let cluster = Name::cluster(0);
        (0..MAX_MEMBERS as i32 + 5).for_each(|node| {
            _ = members.get_or_insert(QuorumNode {
                cluster,
                node,
                is_duplicate: false,
            })
        });
        assert_eq!(
            (members.evicted(), members.find(cluster, 4), members.find(cluster, 5)),
            (5, None, Some(QuorumNodeId(5)))
        );
    }
}
