//! Updates the state from the messages between a group and its members.

use crate::bytes::name::{Name, NameKind};
use crate::facts::client::ClientKey;
use crate::facts::group::{
    DUPLICATE_INSTANCE_ERRORS, GroupRequest, GroupResponse, MemberAction, MemberId, PendingGroupRequest,
    REBALANCE_IN_PROGRESS, UNKNOWN_MEMBER_ERRORS,
};
use crate::facts::message::Facts;
use crate::schema::messages::{JOIN_GROUP_REQUEST, SYNC_GROUP_RESPONSE};
use crate::state::State;
use crate::state::changes::{Change, GroupChange};
use crate::state::client::Membership;
use crate::state::group::{Assignment, GroupMember, record_state};

/// A member asks its group. Returns what has to be kept of the request.
pub(crate) fn on_request(facts: &Facts, request: &GroupRequest, state: &mut State) -> PendingGroupRequest {
    let group = state.names.intern(NameKind::Group, request.group);
    let id = MemberId::of(request.member_id);
    let has_assignors = facts.kind.id == JOIN_GROUP_REQUEST.id;
    let known = state.groups.get(&group).and_then(|known| known.members.get(&id?));
    let asked = PendingGroupRequest {
        group,
        member: id,
        instance_id: request
            .instance_id
            .map(|instance| state.names.intern(NameKind::Id, instance))
            .or_else(|| known?.instance_id),
        assignors: has_assignors.then(|| state.names.intern(NameKind::Keyword, &request.assignors())),
        timeouts: request.timeouts,
        is_join: request.action == MemberAction::Join,
        had_session_expired: known.is_some_and(|member| member.is_session_expired(facts.now)),
        time: facts.now,
    };
    let known = &mut state.clients.all.entry(facts.client).membership;
    let membership = known.insert(Membership::after_request(*known, group));
    match request.action {
        MemberAction::Join => {
            membership.on_join_request(facts.connection);
            let known = state.groups.entry(group);
            if has_assignors {
                if known.rebalance.is_none() {
                    (known.subscribed, known.assignment) = Default::default();
                }
                known.record_rebalancing(facts.client, facts.pdu_ref());
                request
                    .subscription()
                    .for_each(|topic| _ = known.subscribed.insert(state.names.intern(NameKind::Topic, topic), ()));
            }
        }
        // A member may have joined before the capture began. A consumer without members only commits offsets.
        MemberAction::Stay => {
            let known = state.groups.entry(group);
            id.into_iter()
                .for_each(|id| _ = known.record_member(id, member(&asked, facts)));
            if let Some(partitions) = request.assigned_partitions(&state.names).filter(|_| facts.is_complete) {
                known.assignment = Some(Box::new(Assignment {
                    by: (facts.client, facts.pdu_ref()),
                    partitions,
                }));
            }
        }
        MemberAction::Leave => leaves(facts, request, group, state),
    }
    record_state(&mut state.groups, group, facts.now);
    asked
}

fn member(asked: &PendingGroupRequest, facts: &Facts) -> GroupMember {
    let PendingGroupRequest {
        instance_id: instance,
        timeouts: limits,
        time: began,
        ..
    } = *asked;
    let seen = facts.request.unwrap_or(facts.id);
    GroupMember {
        client: facts.client,
        instance_id: instance,
        timeouts: limits,
        first_request: seen,
        began,
        last_request: facts.pdu_ref(),
        connection: facts.connection,
        assigned: None,
        last_advance: None,
    }
}

fn leaves(facts: &Facts, request: &GroupRequest, group: Name, state: &mut State) {
    for leaving in request.leaving_members() {
        let member = state
            .groups
            .get_mut(&group)
            .and_then(|known| known.members.remove(&MemberId::of(leaving.member_id)?));
        let client = member.map_or(facts.client, |member| member.client);
        // The connection of a member that says why it leaves does not matter.
        let is_odd =
            leaving.reason.is_none() && member.is_some_and(|member| member.has_outlasted_poll_interval(facts.now));
        let is_late = leaving.poll_timeout_reason().is_some();
        if let Some(membership) = state.clients.membership_mut(client) {
            membership.on_leave(is_odd.then_some(facts.connection), is_late, facts.now);
        }
        state.changes.record(
            facts.id,
            (!is_late).then_some(Change::Group(group, GroupChange::Left(client))),
        );
    }
}

/// The group answers.
pub(crate) fn on_response(facts: &Facts, response: &GroupResponse, state: &mut State) {
    let Some(asked) = facts.request_info.group_request() else {
        return;
    };
    take_answer(facts, (asked, response), state);
    record_state(&mut state.groups, asked.group, facts.now);
}

fn take_answer(facts: &Facts, (asked, response): (&PendingGroupRequest, &GroupResponse), state: &mut State) {
    let group = state.groups.entry(asked.group);
    match response.error.0 {
        0 => {}
        REBALANCE_IN_PROGRESS => return group.record_rebalancing(facts.client, facts.pdu_ref()),
        error if UNKNOWN_MEMBER_ERRORS.contains(&error) || DUPLICATE_INSTANCE_ERRORS.contains(&error) => {
            return asked.member.into_iter().for_each(|id| _ = group.members.remove(&id));
        }
        _ => return,
    }
    let id = MemberId::of(response.member_id).filter(|_| asked.is_join && response.generation.is_some());
    let has_joined = id.is_some_and(|id| group.record_member(id, member(asked, facts)));
    let removed: Vec<(MemberId, ClientKey)> = group
        .unlisted_members(response.listed_members(facts.kind))
        .map(|(id, member)| (id, member.client))
        .collect();
    for (id, client) in removed {
        group.members.remove(&id);
        state
            .clients
            .membership_mut(client)
            .into_iter()
            .for_each(Membership::on_removed);
    }
    group.last_joined = has_joined.then_some(facts.client).or(group.last_joined);
    let lacks_topics = response
        .generation
        .map(|_| response.missing_topics(facts.kind).is_some());
    if let Some(membership) = state.clients.membership_mut(facts.client) {
        if has_joined {
            membership.on_joined(asked.timeouts, facts.now);
        }
        lacks_topics
            .into_iter()
            .for_each(|waits| membership.set_waiting(waits, facts.now));
    }
    group.lacks_topics = lacks_topics.unwrap_or(group.lacks_topics);
    group.rebalance.take_if(|_| facts.kind.id == SYNC_GROUP_RESPONSE.id);
    if let Some(count) = response.assigned_partition_count(facts.kind) {
        let member = asked.member.or(id).and_then(|id| group.members.get_mut(&id));
        member
            .into_iter()
            .for_each(|member| member.assigned = Some((count, facts.pdu_ref())));
    }
    let is_rebalanced = response
        .generation
        .is_some_and(|generation| group.record_generation(generation));
    if is_rebalanced && !has_joined {
        group.count_rebalance(facts.client, facts.pdu_ref());
    }
    let changes = [
        (has_joined, GroupChange::Joined(facts.client)),
        (is_rebalanced, GroupChange::Rebalanced),
    ];
    for (_, change) in changes.into_iter().filter(|(has_happened, _)| *has_happened) {
        state.changes.record(facts.id, Some(Change::Group(asked.group, change)));
    }
}
