//! The states that a group can be in, according to its members or to its coordinator.

use kraft_protocol::util::Timestamp;

/// The state of a group. The variants are ordered from the most usual to the least usual.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupState {
    /// The group has no members.
    Empty,
    /// The members have their partitions.
    Stable,
    /// The members have closed their connections without leaving, and their sessions have not expired yet.
    Disconnected,
    /// The group is rebalancing.
    Rebalancing,
    /// The group is a streams application whose source topics are missing.
    WaitingForTopics,
}

impl GroupState {
    /// The name of the state in tables.
    pub const fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "empty",
            GroupState::Stable => "stable",
            GroupState::Disconnected => "disconnected",
            GroupState::Rebalancing => "rebalancing",
            GroupState::WaitingForTopics => "waiting for topics",
        }
    }
}

/// A group according to a DescribeGroups or ConsumerGroupDescribe response.
#[derive(Clone, Copy, Debug)]
pub struct GroupDescription {
    /// The time of the response.
    pub time: Timestamp,
    /// The state that the coordinator reports.
    pub state: GroupState,
    /// The number of members, including those whose requests are not captured.
    pub members: u32,
}
