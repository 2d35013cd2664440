//! Updates the history of rebalances. Each function sees the members as they were before the message.

use std::sync::Arc;

use kraft_protocol::schema::messages::{
    HEARTBEAT_RESPONSE, JOIN_GROUP_REQUEST, JOIN_GROUP_RESPONSE, SYNC_GROUP_RESPONSE,
};
use kraft_protocol::util::{Name, TimeDelta, Timestamp};

use crate::facts::group::{GroupProtocol, MEMBER_ID_REQUIRED, REBALANCE_IN_PROGRESS, protocol_of};
use crate::facts::{Facts, GroupRequest, GroupResponse, MemberAction, MemberId, PendingGroupRequest, TopicPartition};
use crate::model::group::rebalance::{Assignee, JoinStage, MemberLabel, RebalanceStart, RebalanceTrigger, TriggerKind};
use crate::state::State;

/// The time by which a request on one connection may overtake an earlier one on another connection.
const REORDERING: TimeDelta = TimeDelta::from_secs(1);

/// Applies a request of a member.
pub(super) fn on_request(facts: &Facts, request: &GroupRequest, pending: &PendingGroupRequest, state: &mut State) {
    if let Some(generation) = pending.generation {
        state
            .groups
            .rebalances
            .record_initial_generation(pending.group, generation.into());
    }
    match request.action {
        MemberAction::Join if facts.kind.id == JOIN_GROUP_REQUEST.id => on_join_request(facts, request, pending, state),
        // In the other protocols, the response follows at once and says whether the member has started a new epoch.
        MemberAction::Join => {}
        MemberAction::Leave => on_leave_request(facts, request, pending, state),
        MemberAction::Stay if is_resubscribing(pending, state) => {
            let start = started_by(facts, TriggerKind::Resubscribed);
            state
                .groups
                .rebalances
                .expect(pending.group, start, pending.timeouts.session());
        }
        MemberAction::Stay => on_proposal(facts, request, pending, state),
    }
}

/// Whether a request has a subscription that differs from the member's last one.
fn is_resubscribing(request: &PendingGroupRequest, state: &State) -> bool {
    let Some(new) = &request.subscription else { return false };
    let old = state
        .member(request.group, request.member)
        .and_then(|member| member.subscription.as_ref());
    old.is_some_and(|old| old != new)
}

/// The start of a rebalance at a message that does not show the trigger.
fn noticed_at(facts: &Facts) -> RebalanceStart {
    RebalanceStart {
        pdu: facts.id,
        time: facts.now,
        trigger: None,
    }
}

/// The start of a rebalance at the request of a response, without a trigger.
fn noticed_at_request(facts: &Facts, request: &PendingGroupRequest) -> RebalanceStart {
    RebalanceStart {
        pdu: facts.request.unwrap_or(facts.id),
        time: request.time,
        trigger: None,
    }
}

/// The start of a rebalance that the client of a message triggers.
fn started_by(facts: &Facts, kind: TriggerKind) -> RebalanceStart {
    let member = MemberLabel::Client(facts.client);
    RebalanceStart {
        trigger: Some(RebalanceTrigger { member, kind }),
        ..noticed_at(facts)
    }
}

fn on_join_request(facts: &Facts, request: &GroupRequest, pending: &PendingGroupRequest, state: &mut State) {
    let stage = pending
        .member
        .and_then(|id| state.groups.rebalances.join_stages.remove(&id));
    let is_known = state.member(pending.group, pending.member).is_some();
    let start = if pending.member.is_none() || stage == Some(JoinStage::GotMemberId) {
        started_by(facts, TriggerKind::Joined)
    } else if is_resubscribing(pending, state) {
        started_by(facts, TriggerKind::Resubscribed)
    } else if stage == Some(JoinStage::MustRevoke) {
        started_by(facts, TriggerKind::Revoked)
    } else if is_known && state.connection(facts.connection).is_complete_since(facts.now) {
        started_by(facts, TriggerKind::Rejoined)
    } else {
        // A response that was not captured may have told the member to join again.
        noticed_at(facts)
    };
    let timeout = pending.timeouts.max_poll_interval() + pending.timeouts.session();
    state.groups.rebalances.expect(pending.group, start, timeout);
    state.groups.rebalances.record_joiner(pending.group, pending.member);

    if let Some(id) = pending.member
        && request.owns_partitions()
    {
        state
            .groups
            .rebalances
            .join_stages
            .insert(id, JoinStage::KeepsPartitions);
    }
}

fn on_leave_request(facts: &Facts, request: &GroupRequest, pending: &PendingGroupRequest, state: &mut State) {
    let leaving = request.leaving_members();
    let Some(first) = leaving.first() else { return };
    if request.is_temporary_leave() {
        return;
    }
    let id = MemberId::of(first.member_id);
    if !has_other_members(pending.group, id, facts.now, state)
        && !state.groups.rebalances.has_other_joiner(pending.group, id)
    {
        state.groups.rebalances.abandon(pending.group, facts.now);
        return;
    }

    // An admin client can remove a member, too.
    let known = state.member(pending.group, id);
    let label = match known {
        Some(member) => MemberLabel::Client(member.client),
        None if pending.member.is_some() => MemberLabel::Client(facts.client),
        None => MemberLabel::Listed(MemberId::prefix(first.member_id, &state.names)),
    };
    let kind = match first.poll_timeout_reason() {
        Some(_) => TriggerKind::PollTimeout,
        None => TriggerKind::Left,
    };
    let start = RebalanceStart {
        trigger: Some(RebalanceTrigger { member: label, kind }),
        ..noticed_at(facts)
    };
    // The other members notice it at their next heartbeat.
    let timeout = known.map_or(pending.timeouts, |member| member.timeouts).session();
    state.groups.rebalances.expect(pending.group, start, timeout);
}

/// Whether the capture shows a live member of a group other than `id`.
fn has_other_members(group: Name, id: Option<MemberId>, now: Timestamp, state: &State) -> bool {
    let group = state.groups.all.get(&group);
    group.is_some_and(|group| group.members.is_any_live_except(id, now))
}

/// Records the assignments in the SyncGroup request of a group leader. Does nothing for other requests.
fn on_proposal(facts: &Facts, request: &GroupRequest, pending: &PendingGroupRequest, state: &mut State) {
    let Some(generation) = pending.generation else { return };
    let mut assignees = Vec::new();
    for proposed in request.proposed_assignments(&state.names) {
        let Some(id) = MemberId::of(proposed.member_id) else {
            continue;
        };
        let member = match state.member(pending.group, Some(id)) {
            Some(member) => MemberLabel::Client(member.client),
            None => MemberLabel::Listed(MemberId::prefix(proposed.member_id, &state.names)),
        };
        let partitions = proposed.partitions;
        assignees.push((id, Assignee { member, partitions }));
    }
    if facts.is_complete && !assignees.is_empty() {
        state
            .groups
            .rebalances
            .propose(pending.group, generation.into(), assignees);
    }
}

/// Applies a response with an error code.
pub(super) fn on_error(facts: &Facts, request: &PendingGroupRequest, response: &GroupResponse, state: &mut State) {
    let (error, _) = response.error;
    if let Some(id) = request.member.filter(|id| state.groups.rebalances.is_settled(*id)) {
        state.groups.rebalances.join_stages.remove(&id);
    }
    // A commit also fails with this error while the members fetch the assignments of a finished rebalance.
    let is_of_membership = [HEARTBEAT_RESPONSE.id, SYNC_GROUP_RESPONSE.id].contains(&facts.kind.id);
    if error == REBALANCE_IN_PROGRESS && is_of_membership {
        confirm(facts, request, state);
        return;
    }

    state.groups.rebalances.withdraw(request.group, facts.request);
    if error == MEMBER_ID_REQUIRED
        && let Some(id) = MemberId::of(response.member_id)
    {
        state.groups.rebalances.join_stages.insert(id, JoinStage::GotMemberId);
    }
}

/// Records that a response tells a member about a rebalance, unless the next generation is already known.
fn confirm(facts: &Facts, request: &PendingGroupRequest, state: &mut State) {
    if request.generation.map(i64::from) < state.groups.rebalances.generation(request.group) {
        return;
    }
    let timeouts = state
        .member(request.group, request.member)
        .map_or(request.timeouts, |member| member.timeouts);
    let timeout = timeouts.max_poll_interval() + timeouts.session();
    state
        .groups
        .rebalances
        .confirm(request.group, noticed_at(facts), timeout);
}

/// Applies a successful response. `assigned` are the partitions in it, if it has any assignment.
pub(super) fn on_success(
    facts: &Facts,
    request: &PendingGroupRequest,
    response: &GroupResponse,
    assigned: Option<&Arc<[TopicPartition]>>,
    state: &mut State,
) {
    match facts.kind.id {
        id if id == JOIN_GROUP_RESPONSE.id => on_join_response(facts, request, response, state),
        id if id == SYNC_GROUP_RESPONSE.id => on_sync_response(facts, request, assigned, state),
        // During a rebalance, the heartbeat would have failed.
        id if id == HEARTBEAT_RESPONSE.id => state
            .groups
            .rebalances
            .abandon(request.group, request.time - REORDERING),
        _ if protocol_of(facts.kind).is_some_and(|protocol| protocol != GroupProtocol::Classic) => {
            on_epoch(facts, request, response, assigned, state);
        }
        _ => {}
    }
}

/// Whether the `generation` in a response is the result of a rebalance that is not recorded yet.
fn is_new_generation(generation: i64, facts: &Facts, request: &PendingGroupRequest, state: &State) -> bool {
    match state.groups.rebalances.generation(request.group) {
        // A static member that restarts gets the current generation (KIP-345).
        None => request.is_join && (request.instance_id.is_none() || generation == 1),
        // A group that was deleted starts to count again.
        Some(known) if generation < known => {
            request.is_join && !has_other_members(request.group, request.member, facts.now, state)
        }
        Some(known) => generation > known,
    }
}

/// Adds the rebalance that has led to the new `generation` in a response.
fn add(facts: &Facts, request: &PendingGroupRequest, generation: i64, start: RebalanceStart, state: &mut State) {
    let member = state.member(request.group, request.member).map(|member| member.client);
    state
        .groups
        .rebalances
        .add(request.group, generation, start, facts.pdu_ref(), member);
}

fn on_join_response(facts: &Facts, request: &PendingGroupRequest, response: &GroupResponse, state: &mut State) {
    let Some(generation) = response.generation else { return };
    if is_new_generation(generation, facts, request, state) {
        let pending = state.groups.rebalances.take_pending(request.group, facts.now);
        // Nothing is pending if the member has left while it waited for this response.
        let start = pending.unwrap_or_else(|| noticed_at_request(facts, request));
        add(facts, request, generation, start, state);
    } else {
        state
            .groups
            .rebalances
            .record_initial_generation(request.group, generation);
        state.groups.rebalances.withdraw(request.group, facts.request);
    }

    let Some(group) = state.groups.all.get(&request.group) else {
        return;
    };
    let mut unlisted = group.unlisted_members(response.listed_members());
    if let Some((_, silent)) = unlisted.find(|(_, member)| state.has_timed_out(member)) {
        let trigger = RebalanceTrigger {
            member: MemberLabel::Client(silent.client),
            kind: TriggerKind::SessionTimeout,
        };
        state.groups.rebalances.explain(request.group, generation, trigger);
    }
}

fn on_sync_response(
    facts: &Facts,
    request: &PendingGroupRequest,
    assigned: Option<&Arc<[TopicPartition]>>,
    state: &mut State,
) {
    let Some(id) = request.member else { return };
    let has_kept_partitions = state.groups.rebalances.join_stages.remove(&id) == Some(JoinStage::KeepsPartitions);
    let member = state.member(request.group, Some(id));
    let previous = member.and_then(|member| member.partitions.as_ref());
    if has_kept_partitions && has_more(previous, assigned) {
        state.groups.rebalances.join_stages.insert(id, JoinStage::MustRevoke);
    } else if assigned.is_some_and(|new| previous.is_none_or(|old| new.len() >= old.len())) {
        state.groups.rebalances.join_stages.insert(id, JoinStage::Settled);
    }
    if let Some(generation) = request.generation {
        assign(facts, request.group, generation.into(), id, assigned.cloned(), state);
    }
}

/// Applies a heartbeat response of a protocol in which the coordinator assigns the partitions (KIP-848, KIP-932 and
/// KIP-1071). A member first gives up partitions in its old epoch. Then it moves to the new epoch, in which it gets each
/// new partition as soon as the previous owner has given it up.
fn on_epoch(
    facts: &Facts,
    request: &PendingGroupRequest,
    response: &GroupResponse,
    assigned: Option<&Arc<[TopicPartition]>>,
    state: &mut State,
) {
    let Some(epoch) = response.generation else { return };
    let Some(id) = request.member.or_else(|| MemberId::of(response.member_id)) else {
        return;
    };
    let joined = RebalanceStart {
        pdu: facts.request.unwrap_or(facts.id),
        time: request.time,
        ..started_by(facts, TriggerKind::Joined)
    };
    let is_dynamic_join = request.is_join && request.instance_id.is_none();
    if is_new_generation(epoch, facts, request, state) {
        let pending = state.groups.rebalances.take_pending(request.group, facts.now);
        let start = if request.is_join { Some(joined) } else { pending };
        add(facts, request, epoch, start.unwrap_or_else(|| noticed_at(facts)), state);
    } else if is_dynamic_join && state.groups.rebalances.generation(request.group) == Some(epoch) {
        // The coordinator has put off the next assignment.
        state
            .groups
            .rebalances
            .expect(request.group, joined, request.timeouts.session());
        return;
    } else if request.is_join && !is_dynamic_join {
        // A static member takes over its own partitions.
        return;
    }

    let previous = match state.member(request.group, Some(id)) {
        Some(member) if !response.may_hide_assignment() => member.partitions.clone(),
        _ => None,
    };
    let has_new_epoch = request.generation.map(i64::from) != Some(epoch);
    if has_new_epoch || has_more(assigned, previous.as_ref()) {
        assign(facts, request.group, epoch, id, assigned.cloned().or(previous), state);
    } else if has_more(previous.as_ref(), assigned) {
        confirm(facts, request, state);
    }
}

/// Whether `one` has a partition that `other` lacks. Both are sorted. Returns false if either is unknown.
fn has_more(one: Option<&Arc<[TopicPartition]>>, other: Option<&Arc<[TopicPartition]>>) -> bool {
    let (Some(one), Some(other)) = (one, other) else {
        return false;
    };
    one.iter().any(|partition| other.binary_search(partition).is_err())
}

fn assign(
    facts: &Facts,
    group: Name,
    generation: i64,
    id: MemberId,
    partitions: Option<Arc<[TopicPartition]>>,
    state: &mut State,
) {
    let member = MemberLabel::Client(facts.client);
    let assignee = (id, Assignee { member, partitions });
    state
        .groups
        .rebalances
        .assign(group, generation, assignee, (facts.id, facts.now));
}
