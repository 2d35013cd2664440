//! Whether the members of a group are still there, and whether the capture still has their coordinator.

use foldhash::HashMap;
use kraft_protocol::util::{ConnectionId, Direction, Name};

use crate::facts::group::REBALANCE_IN_PROGRESS;
use crate::facts::{ClientKey, MemberId, TopicPartition};
use crate::model::connection::Connection;
use crate::model::group::consumer_group::{ConsumerGroup, Coordinator};
use crate::model::group::members::GroupMember;
use crate::model::group::progress::GroupProgress;
use crate::state::State;
use crate::thresholds::STALE;

impl State {
    /// Whether a group has members, and each has closed all its connections without leaving.
    pub fn has_disconnected(&self, group: &ConsumerGroup) -> bool {
        let has_gone = |member: &GroupMember| {
            self.connection(member.connection).is_closed_by_client()
                && self.connections_of(member.client).all(Connection::is_closed)
                && !self.may_be_elsewhere(group, member)
        };
        let members = group.members.all();
        !members.is_empty() && members.values().all(has_gone)
    }

    /// The member of a group that has this id, if there is one.
    pub fn member(&self, group: Name, id: Option<MemberId>) -> Option<&GroupMember> {
        self.groups.all.get(&group)?.members.all().get(&id?)
    }

    /// Whether the last captured request of a group member is really its last one.
    pub fn would_show_requests_of(&self, member: &GroupMember) -> bool {
        !self.has_lost_coordinator(member) && self.would_show(member.client.into(), member.last_request.frame_ref())
    }

    /// Whether the capture shows that a group member has been silent for its session timeout, without waiting for a broker.
    pub fn has_timed_out(&self, member: &GroupMember) -> bool {
        member.is_session_expired(self.now)
            && self.would_show_requests_of(member)
            && self.awaited_by(member.client, member.last_request.time).is_none()
    }

    /// Whether a member had a reason to look for another coordinator: its last request got an error or was given up, or
    /// the server has closed the connection. Its silence since then says nothing about it.
    pub fn has_lost_coordinator(&self, member: &GroupMember) -> bool {
        if member.last_error.is_some_and(|error| error != REBALANCE_IN_PROGRESS) {
            return true;
        }
        let connection = self.connection(member.connection);
        let mut unanswered = connection.exchanges.requests();
        match connection.closed_by() {
            Some(Direction::Request) => unanswered.any(|request| request == member.last_request.pdu),
            Some(Direction::Response) => true,
            None => false,
        }
    }

    /// Whether a member may be at a coordinator outside the capture by now.
    pub fn may_be_elsewhere(&self, group: &ConsumerGroup, member: &GroupMember) -> bool {
        group.has_moved() || (self.now - member.last_request.time >= STALE && self.has_lost_coordinator(member))
    }

    /// Whether the capture would show a later commit than the stored one. `members` is the result of
    /// `GroupMembers::by_client`.
    pub fn is_commit_current(
        &self,
        group: &ConsumerGroup,
        progress: &GroupProgress,
        members: &HashMap<ClientKey, &GroupMember>,
    ) -> bool {
        let Some(committed) = progress.committed else {
            return false;
        };
        if let Coordinator::Moved(moved_at) = group.coordinator {
            return committed.response.time > moved_at;
        }
        let committer = committed.by.map(|(client, _)| client);
        let owner = committer.or(progress.last_fetch.map(|fetch| fetch.client));
        let member = owner.and_then(|client| members.get(&client));
        member.is_none_or(|member| !self.may_be_elsewhere(group, member))
    }

    /// The group with this name in the cluster of a connection. One client id may be a member in several clusters.
    pub fn group_on(&self, connection: ConnectionId, group: Name) -> Name {
        self.names
            .namespaces()
            .namesake_in(group, self.connection(connection).parties.cluster())
    }

    /// The group for which a client consumes a partition; `None` if it is unknown.
    pub fn group_of_consumer(&self, client: ClientKey, target: TopicPartition) -> Option<Name> {
        let consumed = self.partitions.consumed.get(&(client, target));
        let resumed = consumed.and_then(|consumed| consumed.group);
        let group = resumed.or_else(|| self.clients.get(client)?.group())?;
        let last_fetch = consumed.and_then(|consumed| consumed.last);
        Some(last_fetch.map_or(group, |last| self.group_on(last.connection, group)))
    }
}
