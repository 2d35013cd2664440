//! The members of a group, and the ends of their sessions.

use std::collections::BTreeSet;
use std::sync::Arc;

use foldhash::HashMap;
use kraft_protocol::util::{BoundedMap, ConnectionId, Name, NameTable, PduId, PduRef, Timestamp, limits};

use crate::facts::{ClientKey, MemberId, MemberTimeouts, TopicPartition};

/// A member of a consumer group.
#[derive(Clone, Debug)]
pub struct GroupMember {
    /// The client that sends the member's requests.
    pub client: ClientKey,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<Name>,
    /// The session timeout and the maximum poll interval.
    pub timeouts: MemberTimeouts,
    /// The request with which the member joined, or else its first captured request.
    pub first_request: PduId,
    /// The time of `first_request`.
    pub began: Timestamp,
    /// The message that has added the member: `first_request`, or its response.
    pub first_message: PduRef,
    /// Whether `first_request` is the one with which the member joined.
    pub is_join_captured: bool,
    /// The code of an error that the member has got since its last successful heartbeat or join.
    pub last_error: Option<i64>,
    /// The member's last request to the coordinator.
    pub last_request: PduRef,
    /// The time of the member's JoinGroup request, while it waits for the response.
    pub(crate) joining_since: Option<Timestamp>,
    /// The connection of `last_request`.
    pub connection: ConnectionId,
    /// The number of assigned partitions, and the response with the assignment.
    pub assigned: Option<(u32, PduRef)>,
    /// The partitions of the member's latest assignment, sorted; `None` if that was not captured. A topic may be the
    /// placeholder of an id.
    pub partitions: Option<Arc<[TopicPartition]>>,
    /// The topics that the member subscribes to; `None` if they were not captured.
    pub subscription: Option<Arc<[Name]>>,
    /// The regular expression that the coordinator resolves for the member, if one was captured.
    pub pattern: Option<Name>,
    /// The response to the member's first commit, or to its last commit of a higher offset.
    pub last_advance: Option<PduRef>,
}

impl GroupMember {
    /// Whether the member has been silent for its session timeout, so that the coordinator removes it.
    pub fn is_session_expired(&self, now: Timestamp) -> bool {
        now >= self.session_end()
    }

    /// The time at which the session expires, unless the member sends another request.
    fn session_end(&self) -> Timestamp {
        // A member sends no heartbeats while it waits for the others to rejoin, for at most the rebalance timeout.
        let longest_wait = self
            .joining_since
            .map(|since| since + self.timeouts.max_poll_interval());
        longest_wait.unwrap_or(self.last_request.time) + self.timeouts.session()
    }

    /// Whether the member has been in the group for at least `max.poll.interval.ms`.
    pub fn has_outlasted_poll_interval(&self, now: Timestamp) -> bool {
        now - self.began >= self.timeouts.max_poll_interval()
    }
}

/// The members of a group, by member id.
#[derive(Clone, Debug, Default)]
pub struct GroupMembers {
    by_id: BoundedMap<MemberId, GroupMember, { limits::GROUP_MEMBERS }>,
    /// The end of each member's session. The state of the group is needed after each message, and must not take a
    /// search among members that have fallen silent.
    session_ends: BTreeSet<(Timestamp, MemberId)>,
}

impl GroupMembers {
    /// All members, from the least to the most recently active.
    pub fn all(&self) -> &BoundedMap<MemberId, GroupMember, { limits::GROUP_MEMBERS }> {
        &self.by_id
    }

    /// Adds a member, or updates a known one with what its request shows. Returns whether the member is new.
    pub(crate) fn record(&mut self, id: MemberId, member: GroupMember) -> bool {
        if let Some(known) = self.by_id.get_mut(&id) {
            self.session_ends.remove(&(known.session_end(), id));
            known.last_request = member.last_request;
            known.connection = member.connection;
            known.joining_since = None;
            if member.is_join_captured {
                known.timeouts = member.timeouts;
                known.instance_id = member.instance_id;
            }
            if member.subscription.is_some() || member.pattern.is_some() {
                known.subscription = member.subscription;
                known.pattern = member.pattern;
            }
            self.session_ends.insert((known.session_end(), id));
            return false;
        }

        self.session_ends.insert((member.session_end(), id));
        if let Some((evicted_id, evicted)) = self.by_id.insert(id, member) {
            self.session_ends.remove(&(evicted.session_end(), evicted_id));
        }
        true
    }

    /// Records since when a known member waits for a JoinGroup response, or with `None`, that it no longer does.
    pub(crate) fn set_joining(&mut self, id: MemberId, since: Option<Timestamp>) {
        let Some(member) = self.by_id.get_mut(&id) else { return };
        self.session_ends.remove(&(member.session_end(), id));
        member.joining_since = since;
        self.session_ends.insert((member.session_end(), id));
    }

    /// The member with this `group.instance.id` other than `except`, if it is among the most recently active.
    pub fn static_member(&self, instance: Name, except: Option<MemberId>) -> Option<(MemberId, &GroupMember)> {
        self.recent()
            .find(|(id, member)| Some(*id) != except && member.instance_id == Some(instance))
    }

    /// The most recently active members, newest first. A search among them takes a bounded time.
    pub fn recent(&self) -> impl Iterator<Item = (MemberId, &GroupMember)> {
        const MAX_SEARCHED: usize = 1000;
        self.by_id.iter().rev().take(MAX_SEARCHED)
    }

    /// The most recently active member of each client.
    pub fn by_client(&self) -> HashMap<ClientKey, &GroupMember> {
        self.by_id.values().map(|member| (member.client, member)).collect()
    }

    /// Adds a member that has joined, like [`record`](Self::record). A static member replaces the one with its
    /// `group.instance.id` (KIP-345).
    pub(crate) fn record_join(&mut self, id: MemberId, member: GroupMember) -> bool {
        let replaced = member
            .instance_id
            .and_then(|instance| self.static_member(instance, Some(id)));
        if let Some((replaced, _)) = replaced {
            self.remove(replaced);
        }
        self.record(id, member)
    }

    /// Records an assignment, if the member is known.
    pub(crate) fn record_assignment(
        &mut self,
        id: MemberId,
        partitions: Option<Arc<[TopicPartition]>>,
        response: PduRef,
    ) {
        if let Some(member) = self.by_id.get_mut(&id) {
            member.assigned = partitions
                .as_ref()
                .map(|partitions| (partitions.len() as u32, response));
            member.partitions = partitions;
        }
    }

    /// Records the response to a commit that advances an offset, if the member is known.
    pub(crate) fn record_advance(&mut self, id: MemberId, response: PduRef) {
        if let Some(member) = self.by_id.get_mut(&id) {
            member.last_advance = Some(response);
        }
    }

    /// Sets the [last error](GroupMember::last_error) of a member, if it is known.
    pub(crate) fn record_error(&mut self, id: MemberId, error: Option<i64>) {
        if let Some(member) = self.by_id.get_mut(&id) {
            member.last_error = error;
        }
    }

    /// Records the partitions that a description of the group gives for a member, unless its own assignment was captured.
    pub(crate) fn record_described(&mut self, id: MemberId, partitions: Arc<[TopicPartition]>) {
        if let Some(member) = self.by_id.peek_mut(&id).filter(|member| member.assigned.is_none()) {
            member.partitions = Some(partitions);
        }
    }

    /// Moves the assignments of topic ids to the names that they have got.
    pub(super) fn name_topics(&mut self, names: &NameTable) {
        for member in self.by_id.peek_all_mut() {
            let Some(assigned) = &mut member.partitions else {
                continue;
            };
            if assigned.iter().any(|target| target.named(names) != *target) {
                let mut named: Vec<_> = assigned.iter().map(|target| target.named(names)).collect();
                named.sort_unstable();
                *assigned = named.into();
            }
        }
    }

    /// Removes a member and returns it.
    pub(crate) fn remove(&mut self, id: MemberId) -> Option<GroupMember> {
        let member = self.by_id.remove(&id)?;
        self.session_ends.remove(&(member.session_end(), id));
        Some(member)
    }

    /// Whether the session of any member has not expired.
    pub(crate) fn is_any_live(&self, now: Timestamp) -> bool {
        self.session_ends.last().is_some_and(|(end, _)| now < *end)
    }

    /// Whether the session of any member other than `id` has not expired.
    pub fn is_any_live_except(&self, id: Option<MemberId>, now: Timestamp) -> bool {
        let latest = self.session_ends.iter().rfind(|(_, other)| Some(*other) != id);
        latest.is_some_and(|(end, _)| now < *end)
    }
}
