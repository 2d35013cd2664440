//! One consumer group: its protocol, its coordinator and its rebalance, with its members and partitions.

use foldhash::HashSet;
use kraft_protocol::util::{BoundedMap, Endpoint, Health, Name, PduId, PduRef, Timestamp};

use super::group_state::{GroupDescription, GroupState};
use super::history::GroupHistory;
use super::members::{GroupMember, GroupMembers};
use super::partitions::{GroupPartitions, MAX_PARTITIONS};
use super::progress::GroupProgress;
use crate::facts::group::GroupProtocol;
use crate::facts::{ClientKey, MemberId, TopicPartition};
use crate::model::occurrences::ClientOccurrences;
use crate::thresholds::{MIN_OUTAGE_TIME, MONITORING_INTERVAL, REPEATED, STALE};

/// The broker that coordinates a group.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Coordinator {
    /// No member has had a response.
    #[default]
    Unseen,
    /// The server that has last responded to a member.
    At(Endpoint),
    /// That server has responded with NOT_COORDINATOR, or FindCoordinator has named another, and no other one was seen
    /// taking over. Nothing that is stored of the members and their commits is known to hold after this time.
    Moved(Timestamp),
}

/// The partitions that the leader of a group has assigned to the members.
#[derive(Clone, Debug)]
pub struct Assignment {
    /// The group leader, and its SyncGroup request.
    pub by: (ClientKey, PduRef),
    /// The partitions of all members together.
    pub partitions: HashSet<TopicPartition>,
}

/// The state of one consumer group.
#[derive(Debug, Default)]
pub struct ConsumerGroup {
    /// The group protocol; `None` if only commits were captured.
    pub protocol: Option<GroupProtocol>,
    /// The assignor; `None` if it was not captured, or if the coordinator uses its default, which no message names.
    pub assignor: Option<Name>,
    /// Whether the members are known not to be consumers, like the workers of Kafka Connect.
    pub has_workers: bool,
    /// Whether a Fetch or ShareFetch response to the group has had records.
    pub has_received: bool,
    /// The broker that coordinates the group.
    pub(crate) coordinator: Coordinator,
    /// The last request of a member that had [lost its coordinator](crate::State::has_lost_coordinator). Its commits
    /// before that may have failed, or may have gone to another broker.
    pub reconnected_at: Option<PduId>,
    /// The last response that showed a member after the group had been empty for a long time. The quick restart of a
    /// stuck consumer does not update this.
    pub occupied_since: Option<PduRef>,
    /// The time of the last request of a member that had joined.
    pub(crate) active_at: Option<Timestamp>,
    /// The client that joined last.
    pub last_joined: Option<ClientKey>,
    /// The messages since a client has begun to wait for an assignment; `None` if none waits. Unlike the history of
    /// rebalances, this includes rejected joins, and lasts until a SyncGroup response.
    pub rebalance: Option<ClientOccurrences>,
    /// Whether the coordinator has accepted a JoinGroup request since `rebalance` began.
    pub has_completed_join: bool,
    /// The last assignment of the group leader, if it was captured.
    pub assignment: Option<Box<Assignment>>,
    /// The topics that members have subscribed to since the last rebalance began.
    pub subscribed: BoundedMap<Name, (), MAX_PARTITIONS>,
    /// The time of the last commit that advanced an offset.
    pub advanced_at: Option<Timestamp>,
    /// Whether the group has sent a commit, whether or not it has succeeded.
    pub has_tried_commit: bool,
    /// Whether a commit has covered all records that a partition had delivered. The group then knows which offset to
    /// commit, and a lower one only means that a record was fetched but not processed.
    pub(crate) has_exact_commit: bool,
    /// Whether the group is a streams application whose source topics are missing.
    pub(crate) lacks_topics: bool,
    /// The last description.
    pub(crate) description: Option<GroupDescription>,
    /// The members whose requests are captured.
    pub members: GroupMembers,
    /// The progress in each partition that the group consumes.
    pub partitions: GroupPartitions,
    /// The state and lag over time; `None` if there were already too many groups when this one appeared.
    pub history: Option<Box<GroupHistory>>,
}

impl Health for ConsumerGroup {
    fn is_healthy(&self) -> bool {
        self.rebalance.is_none()
    }
}

impl ConsumerGroup {
    /// Records the protocol that a response proves. An assignor belongs to one protocol.
    pub(crate) fn record_protocol(&mut self, protocol: GroupProtocol) {
        if self.protocol.replace(protocol) != Some(protocol) {
            self.assignor = None;
        }
    }

    /// Records a message that shows that the group is rebalancing.
    pub(crate) fn record_rebalancing(&mut self, client: ClientKey, pdu: PduRef) {
        if self.rebalance.is_none() {
            self.has_completed_join = false;
        }
        self.rebalance = Some(ClientOccurrences::after(self.rebalance, client, pdu));
    }

    /// The members that are missing from the coordinator's member list. An empty `listed` means that it sent no list.
    pub fn unlisted_members(&self, listed: HashSet<MemberId>) -> impl Iterator<Item = (MemberId, &GroupMember)> {
        let members = if listed.is_empty() {
            None
        } else {
            Some(self.members.all().iter())
        };
        members
            .into_iter()
            .flatten()
            .filter(move |(id, _)| !listed.contains(id))
    }

    /// The members whose session has not expired.
    pub fn live_members(&self, now: Timestamp) -> impl Iterator<Item = &GroupMember> {
        self.members
            .all()
            .values()
            .filter(move |member| !member.is_session_expired(now))
    }

    /// The member with the latest request, even if its session has expired since. `None` if all members have left.
    pub fn last_active_member(&self) -> Option<&GroupMember> {
        self.members.all().values().max_by_key(|member| member.last_request.pdu)
    }

    /// Records a response that shows a member of a group which had none.
    pub(crate) fn record_first_member(&mut self, response: PduRef) {
        if self.active_at.is_none_or(|at| response.time - at >= MIN_OUTAGE_TIME) {
            self.occupied_since = Some(response);
        }
    }

    /// The last description of the group, unless it is out of date at `now`.
    pub fn description(&self, now: Timestamp) -> Option<GroupDescription> {
        self.description
            .filter(|description| now - description.time <= MONITORING_INTERVAL)
    }

    /// The state of the group at `now`, according to the requests of its members.
    pub fn state(&self, now: Timestamp) -> GroupState {
        if !self.members.is_any_live(now) {
            GroupState::Empty
        } else if self.lacks_topics {
            GroupState::WaitingForTopics
        } else if self.rebalance.is_some() {
            GroupState::Rebalancing
        } else {
            GroupState::Stable
        }
    }

    /// Whether the group has several times committed the offset of the last record that a partition has delivered, and
    /// has never committed the one after such a record.
    pub fn commits_one_short(&self, target: TopicPartition) -> bool {
        let progress = self.partitions.all().get(&target);
        !self.has_exact_commit && progress.is_some_and(|progress| u32::from(progress.short_commits) >= REPEATED)
    }

    /// The committed offset of a partition, if it is the offset of the last delivered record instead of the next one,
    /// and the group [always makes that mistake](Self::commits_one_short).
    pub fn habitual_short_commit(&self, target: TopicPartition) -> Option<i64> {
        let progress = self.partitions.all().get(&target)?;
        if !progress.is_commit_short || !self.commits_one_short(target) {
            return None;
        }
        Some(progress.committed?.offset)
    }

    /// Whether the group has fetched, and has left no record waiting that it is known not to have processed.
    pub fn is_caught_up(&self) -> bool {
        let partitions = self.partitions.all().values();
        let mut lags = partitions
            .filter_map(|progress| progress.lag().or(Some(progress.fetch_trend()?.last.lag)))
            .peekable();
        lags.peek().is_some() && lags.all(|lag| lag == 0)
    }

    /// Whether the group is known to lag in any partition.
    pub fn has_lag(&self) -> bool {
        !self.has_moved() && self.partitions.all().values().any(|progress| progress.lag() > Some(0))
    }

    /// The address of the coordinator, if the capture shows the current one.
    pub const fn coordinator(&self) -> Option<Endpoint> {
        match self.coordinator {
            Coordinator::At(server) => Some(server),
            Coordinator::Unseen | Coordinator::Moved(_) => None,
        }
    }

    /// Whether the group has moved to a coordinator outside the capture.
    pub const fn has_moved(&self) -> bool {
        matches!(self.coordinator, Coordinator::Moved(_))
    }

    /// Whether the group has moved to a coordinator outside the capture after `time`.
    pub fn has_moved_since(&self, time: Timestamp) -> bool {
        matches!(self.coordinator, Coordinator::Moved(moved_at) if moved_at > time)
    }

    /// Records that a server does not coordinate the group. The other members may have found the next one already.
    pub(crate) fn record_former_coordinator(&mut self, server: Endpoint, now: Timestamp) {
        let was_coordinator = match self.coordinator {
            Coordinator::Unseen => true,
            Coordinator::At(coordinator) => coordinator == server,
            Coordinator::Moved(_) => false,
        };
        if was_coordinator {
            self.coordinator = Coordinator::Moved(now);
            self.description = None;
        }
    }

    /// Forgets the members and commits of a group that comes back from a coordinator outside the capture. If the capture
    /// follows the members to the next one, nothing is lost.
    pub(crate) fn forget_if_outdated(&mut self, now: Timestamp) {
        let Coordinator::Moved(moved_at) = self.coordinator else {
            return;
        };
        if now - moved_at < STALE {
            return;
        }
        self.coordinator = Coordinator::Moved(now);
        self.members = GroupMembers::default();
        self.rebalance = None;
        self.assignment = None;
        let targets: Vec<_> = self.partitions.all().iter().map(|(target, _)| target).collect();
        for target in targets {
            self.partitions.update(target, GroupProgress::forget_commits);
        }
    }
}
