//! The size of the largest cluster whose state is kept whole. The capacities of maps derive from these, so that no single map
//! is the bottleneck. Memory is only taken as entries are added.

/// The number of partitions, and of pairs of a partition and a client or group.
pub const PARTITIONS: usize = 2_000_000;

/// The number of clients, groups, topics and open connections, each.
pub const PARTICIPANTS: usize = 250_000;
