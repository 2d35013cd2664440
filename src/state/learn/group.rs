//! Updates the state from the messages between a group and its members.

use crate::bytes::name::{Name, NameKind};
use crate::facts::client::ClientKey;
use crate::facts::group::{MemberAsks, MemberId, MemberRequest, REBALANCES, Request, Response, TWICE, UNKNOWN};
use crate::facts::message::Facts;
use crate::schema::messages::{JOIN_GROUP_REQUEST, SYNC_GROUP_RESPONSE};
use crate::state::State;
use crate::state::changes::{Change, GroupChange};
use crate::state::client::Membership;
use crate::state::group::{Assignment, GroupMember, record_state};

/// A member asks its group. Returns what has to be kept of the request.
pub(crate) fn asks(facts: &Facts, request: &Request, state: &mut State) -> MemberAsks {
    let (group, id) = (state.names.of(NameKind::Group, request.group), MemberId::of(request.member));
    let has_assignors = facts.kind.id == JOIN_GROUP_REQUEST.id;
    let known = state.groups.get(&group).and_then(|known| known.members.get(&id?));
    let asked = MemberAsks {
        group,
        member: id,
        instance: request.instance.map(|instance| state.names.of(NameKind::Id, instance)).or_else(|| known?.instance),
        assignors: has_assignors.then(|| state.names.of(NameKind::Term, &request.assignors())),
        limits: request.limits,
        joins: request.wish == MemberRequest::Join,
        was_silent: known.is_some_and(|member| member.is_silent(facts.now)),
        time: facts.now,
    };
    let known = &mut state.clients.all.entry(facts.client).membership;
    let membership = known.insert(Membership::of(*known, group));
    match request.wish {
        MemberRequest::Join => {
            membership.returns(facts.connection);
            let known = state.groups.entry(group);
            if has_assignors {
                if known.rebalance.is_none() {
                    (known.subscribed, known.assignment) = Default::default();
                }
                known.is_rebalanced_for(facts.client, facts.witness());
                request
                    .subscription()
                    .for_each(|topic| _ = known.subscribed.insert(state.names.of(NameKind::Topic, topic), ()));
            }
        }
        // A member may have joined before the capture began. A consumer without members only commits offsets.
        MemberRequest::Stay => {
            let known = state.groups.entry(group);
            id.into_iter().for_each(|id| _ = known.join(id, member(&asked, facts)));
            if let Some(partitions) = request.distributed(&state.names).filter(|_| facts.is_whole) {
                known.assignment = Some(Box::new(Assignment { by: (facts.client, facts.witness()), partitions }));
            }
        }
        MemberRequest::Leave => leaves(facts, request, group, state),
    }
    record_state(&mut state.groups, group, facts.now);
    asked
}

fn member(asked: &MemberAsks, facts: &Facts) -> GroupMember {
    let MemberAsks { instance, limits, time: began, .. } = *asked;
    let seen = facts.request.unwrap_or(facts.id);
    GroupMember {
        client: facts.client,
        instance,
        limits,
        seen,
        began,
        heard: facts.witness(),
        connection: facts.connection,
        assigned: None,
        advanced: None,
    }
}

fn leaves(facts: &Facts, request: &Request, group: Name, state: &mut State) {
    for leaving in request.leaving() {
        let member =
            state.groups.get_mut(&group).and_then(|known| known.members.remove(&MemberId::of(leaving.member)?));
        let client = member.map_or(facts.client, |member| member.client);
        // The connection of a member that says why it leaves does not matter.
        let is_odd = leaving.reason.is_none() && member.is_some_and(|member| member.has_overstayed(facts.now));
        let is_late = leaving.is_late().is_some();
        if let Some(membership) = state.clients.membership(client) {
            membership.leaves(is_odd.then_some(facts.connection), is_late, facts.now);
        }
        state.changes.note(facts.id, (!is_late).then_some(Change::Group(group, GroupChange::Left(client))));
    }
}

/// The group answers.
pub(crate) fn answers(facts: &Facts, response: &Response, state: &mut State) {
    let Some(asked) = facts.asked.member() else { return };
    take_answer(facts, (asked, response), state);
    record_state(&mut state.groups, asked.group, facts.now);
}

fn take_answer(facts: &Facts, (asked, response): (&MemberAsks, &Response), state: &mut State) {
    let group = state.groups.entry(asked.group);
    match response.error.0 {
        0 => {}
        REBALANCES => return group.is_rebalanced_for(facts.client, facts.witness()),
        error if UNKNOWN.contains(&error) || TWICE.contains(&error) => {
            return asked.member.into_iter().for_each(|id| _ = group.members.remove(&id));
        }
        _ => return,
    }
    let id = MemberId::of(response.member).filter(|_| asked.joins && response.generation.is_some());
    let has_joined = id.is_some_and(|id| group.join(id, member(asked, facts)));
    let removed: Vec<(MemberId, ClientKey)> =
        group.unlisted(response.listed(facts.kind)).map(|(id, member)| (id, member.client)).collect();
    for (id, client) in removed {
        group.members.remove(&id);
        state.clients.membership(client).into_iter().for_each(Membership::unsettle);
    }
    group.newcomer = has_joined.then_some(facts.client).or(group.newcomer);
    let lacks_topics = response.generation.map(|_| response.missing_topics(facts.kind).is_some());
    if let Some(membership) = state.clients.membership(facts.client) {
        if has_joined {
            membership.joins(asked.limits, facts.now);
        }
        lacks_topics.into_iter().for_each(|waits| membership.wait(waits, facts.now));
    }
    group.lacks_topics = lacks_topics.unwrap_or(group.lacks_topics);
    group.rebalance.take_if(|_| facts.kind.id == SYNC_GROUP_RESPONSE.id);
    if let Some(count) = response.assigned(facts.kind) {
        let member = asked.member.or(id).and_then(|id| group.members.get_mut(&id));
        member.into_iter().for_each(|member| member.assigned = Some((count, facts.witness())));
    }
    let is_rebalanced = response.generation.is_some_and(|generation| group.record_generation(generation));
    if is_rebalanced && !has_joined {
        group.count_rebalance(facts.client, facts.witness());
    }
    let changes = [(has_joined, GroupChange::Joined(facts.client)), (is_rebalanced, GroupChange::Rebalanced)];
    for (_, change) in changes.into_iter().filter(|(has_happened, _)| *has_happened) {
        state.changes.note(facts.id, Some(Change::Group(asked.group, change)));
    }
}
