//! Updates the state from the messages between a group coordinator and the members.

use kraft_protocol::schema::error_codes::code;
use kraft_protocol::schema::messages::{
    HEARTBEAT_RESPONSE, JOIN_GROUP_REQUEST, JOIN_GROUP_RESPONSE, OFFSET_COMMIT_RESPONSE, SYNC_GROUP_RESPONSE,
};
use kraft_protocol::util::{BoundedMap, Name, NameKind};

use super::group_history::{record_lag, record_state};
use super::progress::fetch_history;
use super::rebalance;
use crate::facts::group::{
    DUPLICATE_INSTANCE_ERRORS, GroupProtocol, REBALANCE_IN_PROGRESS, UNKNOWN_MEMBER_ERRORS, protocol_of,
};
use crate::facts::{
    DescribedGroup, Facts, GroupRequest, GroupResponse, LeavingMember, MemberAction, MemberId, PartitionEntry,
    PendingGroupRequest,
};
use crate::model::client::Membership;
use crate::model::group::consumer_group::{Assignment, Coordinator};
use crate::model::group::group_state::{GroupDescription, GroupState};
use crate::model::group::members::GroupMember;
use crate::model::timeline::changes::{Change, GroupChange};
use crate::state::State;

/// The error codes that show that the server is the group's coordinator, and with which a rebalance goes on.
pub const SERVING_CODES: [i64; 4] = [
    code("NONE"),
    code("MEMBER_ID_REQUIRED"),
    code("REBALANCE_IN_PROGRESS"),
    code("UNKNOWN_MEMBER_ID"),
];

/// Applies a request of a member. Returns the data to keep for its response.
pub(super) fn on_request(facts: &Facts, request: &GroupRequest, state: &mut State) -> PendingGroupRequest {
    let pending = to_pending(facts, request, state);
    let member = state.member(pending.group, pending.member);
    let is_known_member = member.is_some();
    let reconnects = member.is_some_and(|member| state.has_lost_coordinator(member));
    if let Some(group) = state.groups.all.peek_mut(&pending.group) {
        group.forget_if_outdated(facts.now);
        if reconnects {
            group.reconnected_at = Some(facts.id);
        }
    }
    rebalance::on_request(facts, request, &pending, state);

    let client = state.clients.all.entry(facts.client);
    let mut membership = Membership::after_request(client.membership, pending.group, facts.id, &state.names);
    membership.record_member(pending.member, is_known_member);
    if request.action == MemberAction::Join {
        membership.on_join_request(facts.connection, facts.now);
    }
    client.membership = Some(membership);

    match request.action {
        MemberAction::Join => on_join_request(facts, request, pending.group, state),
        MemberAction::Stay => on_member_request(facts, request, &pending, state),
        MemberAction::Leave => on_leave_request(facts, request, pending.group, state),
    }
    if let Some(group) = state.groups.all.get_mut(&pending.group) {
        group.protocol = group.protocol.or(protocol_of(facts.kind));
        if !pending.is_join {
            group.active_at = Some(facts.now);
        }
    }
    record_state(&mut state.groups, pending.group, facts.now);
    pending
}

/// Collects what the response to a request will need, before the request changes the state.
fn to_pending(facts: &Facts, request: &GroupRequest, state: &State) -> PendingGroupRequest {
    let group = state.names.intern(NameKind::Group, request.group);
    let member_id = MemberId::of(request.member_id);
    let member = state.member(group, member_id);

    let instance_id = match request.instance_id {
        Some(id) => Some(state.names.intern(NameKind::Id, id)),
        None => member.and_then(|member| member.instance_id),
    };
    let assignors = if facts.kind.id == JOIN_GROUP_REQUEST.id {
        Some(state.names.intern(NameKind::Keyword, &request.assignors()))
    } else {
        request
            .server_assignor()
            .map(|name| state.names.intern(NameKind::Keyword, name))
    };
    let subscription = if facts.is_complete {
        request.subscribed_topics(&state.names)
    } else {
        None
    };
    PendingGroupRequest {
        subscription,
        pattern: request.subscribed_pattern(&state.names),
        generation: request.generation.filter(|generation| *generation > 0),
        group,
        member: member_id,
        instance_id,
        assignors,
        timeouts: request.timeouts,
        is_join: request.action == MemberAction::Join,
        expired_after: member
            .filter(|member| state.has_timed_out(member))
            .map(|member| member.last_request),
        time: facts.now,
    }
}

/// Adds the group if it is new. In the classic protocol, a JoinGroup request also starts or continues a rebalance.
fn on_join_request(facts: &Facts, request: &GroupRequest, name: Name, state: &mut State) {
    state.connection_mut(facts.connection).usage.left_group = None;
    let group = state.groups.entry(name);
    if facts.kind.id != JOIN_GROUP_REQUEST.id {
        return;
    }

    group.has_workers = request.is_of_worker();
    if let Some(id) = MemberId::of(request.member_id) {
        group.members.set_joining(id, Some(facts.now));
    }
    if group.rebalance.is_none() {
        group.subscribed = BoundedMap::default();
        group.assignment = None;
    }
    group.record_rebalancing(facts.client, facts.pdu_ref());
    let Some(topics) = request.subscription() else { return };
    for topic in topics {
        group.subscribed.insert(state.names.intern(NameKind::Topic, topic), ());
    }
}

/// Applies a request that neither joins nor leaves: a heartbeat, a commit or a SyncGroup request.
fn on_member_request(facts: &Facts, request: &GroupRequest, pending: &PendingGroupRequest, state: &mut State) {
    let group = state.groups.entry(pending.group);
    // The member may have joined before the capture began.
    if let Some(id) = pending.member
        && !request.is_standalone_commit()
    {
        group.members.record(id, new_member(pending, facts));
    }

    let Some(partitions) = request.assigned_partitions(&state.names) else {
        return;
    };
    if facts.is_complete {
        group.assignment = Some(Box::new(Assignment {
            by: (facts.client, facts.pdu_ref()),
            partitions,
        }));
    }
}

fn new_member(request: &PendingGroupRequest, facts: &Facts) -> GroupMember {
    GroupMember {
        client: facts.client,
        instance_id: request.instance_id,
        timeouts: request.timeouts,
        first_request: facts.request.unwrap_or(facts.id),
        began: request.time,
        first_message: facts.pdu_ref(),
        is_join_captured: request.is_join,
        last_error: None,
        last_request: facts.pdu_ref(),
        joining_since: None,
        connection: facts.connection,
        assigned: None,
        partitions: None,
        subscription: request.subscription.clone(),
        pattern: request.pattern,
        last_advance: None,
    }
}

fn on_leave_request(facts: &Facts, request: &GroupRequest, name: Name, state: &mut State) {
    state.connection_mut(facts.connection).usage.left_group = Some(name);
    for leaving in request.leaving_members() {
        let id = MemberId::of(leaving.member_id).or_else(|| static_member_id(&leaving, name, state));
        // An admin client removes a static member that the capture does not show. Do not record that as a leave of the
        // admin client itself.
        if id.is_none() && leaving.instance_id.is_some() {
            continue;
        }
        let member = match (state.groups.all.get_mut(&name), id) {
            (Some(group), Some(id)) => group.members.remove(id),
            _ => None,
        };
        let client = member.as_ref().map_or(facts.client, |member| member.client);

        let is_young = member
            .as_ref()
            .is_some_and(|member| member.is_join_captured && !member.has_outlasted_poll_interval(facts.now));
        let usage = &mut state.connection_mut(facts.connection).usage;
        usage.record_leave(facts.pdu_ref(), leaving.reason.is_none() && !is_young);

        // The connection only matters for a long-standing member that does not say why it leaves.
        let is_long_standing = member.is_some_and(|member| member.has_outlasted_poll_interval(facts.now));
        let unexplained_leave = if is_long_standing && leaving.reason.is_none() {
            Some(facts.connection)
        } else {
            None
        };
        let is_poll_timeout = leaving.poll_timeout_reason().is_some();
        if let Some(membership) = state.clients.membership_mut(client) {
            membership.on_leave(unexplained_leave, is_poll_timeout, facts.now);
            membership.left_as = id;
        }
        if !is_poll_timeout {
            state
                .timeline
                .changes
                .record(facts.id, Change::Group(name, GroupChange::Left(client)));
        }
    }
}

/// The id of a static member that an admin client removes by its `group.instance.id` alone (KIP-345).
fn static_member_id(leaving: &LeavingMember, group: Name, state: &State) -> Option<MemberId> {
    let instance = state.names.intern(NameKind::Id, leaving.instance_id?);
    let (id, _) = state.groups.all.get(&group)?.members.static_member(instance, None)?;
    Some(id)
}

/// Applies the coordinator's response to a member.
pub(super) fn on_response(facts: &Facts, response: &GroupResponse, state: &mut State) {
    let Some(request) = facts.request_info.group_request() else {
        return;
    };
    let (error, _) = response.error;
    if SERVING_CODES.contains(&error) {
        state.groups.entry(request.group).coordinator = Coordinator::At(facts.server);
    }
    if error == 0 {
        let assigned = response.assigned_partitions(&state.names);
        rebalance::on_success(facts, request, response, assigned.as_ref(), state);
        on_success(facts, request, response, state);
        record_protocol(facts, request, response, state);
        if (assigned.is_some() || response.may_hide_assignment())
            && let Some(id) = request.member.or_else(|| MemberId::of(response.member_id))
        {
            let group = state.groups.entry(request.group);
            group.members.record_assignment(id, assigned, facts.pdu_ref());
        }
    } else {
        rebalance::on_error(facts, request, response, state);
        on_error(facts, request, error, state);
    }
    // A successful commit does not clear the last error, because a member may still commit after it was told to rejoin.
    if (error != 0 || facts.kind.id != OFFSET_COMMIT_RESPONSE.id)
        && let Some(id) = request.member
    {
        let members = &mut state.groups.entry(request.group).members;
        members.record_error(id, if error == 0 { None } else { Some(error) });
    }
    record_state(&mut state.groups, request.group, facts.now);
    // A commit records the lag after its offsets are applied.
    if facts.kind.id != OFFSET_COMMIT_RESPONSE.id {
        record_lag(request.group, facts.now, state);
    }
}

/// Records the protocol and the assignor that a successful response shows.
fn record_protocol(facts: &Facts, request: &PendingGroupRequest, response: &GroupResponse, state: &mut State) {
    let Some(protocol) = protocol_of(facts.kind) else {
        return;
    };
    let group = state.groups.entry(request.group);
    if protocol != GroupProtocol::Classic {
        group.record_protocol(protocol);
        group.assignor = request.assignors.or(group.assignor);
        return;
    }

    // A group of the consumer protocol accepts classic members, too, but makes none of them its leader.
    if !response.listed_members().is_empty() {
        group.record_protocol(protocol);
    }
    if group.protocol == Some(protocol)
        && let Some(assignor) = response.assignor()
    {
        group.assignor = Some(state.names.intern(NameKind::Keyword, assignor));
    }
}

fn on_error(facts: &Facts, request: &PendingGroupRequest, error: i64, state: &mut State) {
    let group = state.groups.entry(request.group);
    if let Some(id) = request.member {
        group.members.set_joining(id, None);
    }
    if error == REBALANCE_IN_PROGRESS {
        group.record_rebalancing(facts.client, facts.pdu_ref());
    } else if (UNKNOWN_MEMBER_ERRORS.contains(&error) || DUPLICATE_INSTANCE_ERRORS.contains(&error))
        && let Some(id) = request.member
    {
        group.members.remove(id);
    }
}

/// Whether a member has left while it waited for this JoinGroup response. Its LeaveGroup request is handled afterwards.
fn has_left_since(facts: &Facts, request: &PendingGroupRequest, state: &State) -> bool {
    let left_as = state
        .clients
        .get(facts.client)
        .and_then(|client| client.membership?.left_as);
    facts.kind.id == JOIN_GROUP_RESPONSE.id && left_as.is_some() && left_as == request.member
}

fn on_success(facts: &Facts, request: &PendingGroupRequest, response: &GroupResponse, state: &mut State) {
    let completes_join = request.is_join && response.generation.is_some() && !has_left_since(facts, request, state);
    let group = state.groups.entry(request.group);

    if completes_join && !group.members.is_any_live(facts.now) {
        group.record_first_member(facts.pdu_ref());
    }
    group.has_completed_join |= completes_join;
    let joined_id = if completes_join {
        MemberId::of(response.member_id)
    } else {
        None
    };
    let is_new_member = match joined_id {
        Some(id) => group.members.record_join(id, new_member(request, facts)),
        None => false,
    };

    let unlisted: Vec<_> = group
        .unlisted_members(response.listed_members())
        .map(|(id, member)| (id, member.client))
        .collect();
    for (id, client) in unlisted {
        group.members.remove(id);
        if let Some(membership) = state.clients.membership_mut(client) {
            membership.on_removed();
        }
    }

    if is_new_member {
        group.last_joined = Some(facts.client);
        state.timeline.changes.record(
            facts.id,
            Change::Group(request.group, GroupChange::Joined(facts.client)),
        );
    }
    if response.generation.is_some() {
        group.lacks_topics = response.missing_topics().is_some();
    }
    if let Some(membership) = state.clients.membership_mut(facts.client) {
        if is_new_member {
            membership.on_joined(request.timeouts, facts.now);
        }
        if response.generation.is_some() {
            membership.set_waiting(group.lacks_topics, facts.now);
        }
    }

    if facts.kind.id == SYNC_GROUP_RESPONSE.id {
        group.rebalance = None;
    }

    // Connect's workers rebalance twice for each new connector, so they only loop if they never come to rest.
    if group.has_workers && facts.kind.id == HEARTBEAT_RESPONSE.id && group.rebalance.is_none() {
        state.groups.rebalances.record_pause(request.group);
    }
    let series = state.groups.rebalances.series(request.group);
    if series.is_some_and(|series| series.all.last.pdu == facts.id) {
        state
            .timeline
            .changes
            .record(facts.id, Change::Group(request.group, GroupChange::Rebalanced));
    }
}

/// Records that a share consumer fetches, and whether its group has received records.
pub(super) fn on_share_fetch_response(facts: &Facts, state: &mut State) {
    let client = state.clients.all.entry(facts.client);
    client.fetches = Some(fetch_history(client.fetches, facts, false));

    let Some(name) = client.group() else { return };
    let name = state.group_on(facts.connection, name);
    if let Some(group) = state.groups.all.get_mut(&name) {
        let mut acquired = facts.partitions.iter().flat_map(PartitionEntry::acquired_records);
        group.has_received |= acquired.next().is_some();
    }
}

/// Applies the groups in a DescribeGroups or ConsumerGroupDescribe response, whoever has asked for them.
pub(super) fn on_descriptions(facts: &Facts, descriptions: Vec<DescribedGroup>, state: &mut State) {
    // An incomplete response may list only some of the members.
    if !facts.is_complete {
        return;
    }
    for described in descriptions {
        let group_state = match described.state {
            b"Stable" => GroupState::Stable,
            b"Empty" => GroupState::Empty,
            b"PreparingRebalance" | b"CompletingRebalance" | b"Assigning" | b"Reconciling" => GroupState::Rebalancing,
            // A group that does not exist is `Dead`.
            _ => continue,
        };
        if state.groups.all.get(&described.name).is_none() && !state.groups.admit_monitored() {
            continue;
        }
        let group = state.groups.entry(described.name);
        let was_empty = group.description.is_some_and(|previous| previous.members == 0);
        if was_empty && !described.members.is_empty() {
            group.record_first_member(facts.pdu_ref());
        }
        group.description = Some(GroupDescription {
            time: facts.now,
            state: group_state,
            members: described.members.len() as u32,
        });
        if group_state != GroupState::Stable {
            continue;
        }
        for member in described.members {
            if let (Some(id), Some(partitions)) = (MemberId::of(member.member_id), member.partitions) {
                group.members.record_described(id, partitions);
            }
        }
    }
}
