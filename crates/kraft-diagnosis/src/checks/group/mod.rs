//! A group works if its rebalances end, its members have partitions and fetch them, and each partition has a member.

pub(super) mod idle;
mod leaving;
pub(super) mod rebalances;
mod silent;
mod unassigned;

use kraft_protocol::schema::messages::JOIN_GROUP_RESPONSE;
use kraft_protocol::util::{FindingId, NameKind};
use kraft_state::State;
use kraft_state::facts::{GroupRequest, MemberAction, MemberId, MessageContent, PendingGroupRequest};

use crate::checks::context::Context;
use crate::{Component, FailureSink, Finalizer, Recorder, Rule};

/// The rules of each file.
pub(super) static RULES: &[&[&Rule]] = &[
    idle::RULES,
    leaving::RULES,
    rebalances::RULES,
    silent::RULES,
    unassigned::RULES,
];

/// Checks a message of a member. Returns the reason why its group does not know it, if a response says so.
pub(super) fn on_message(context: &Context, out: &mut Recorder) -> Option<FindingId> {
    let facts = context.facts;
    idle::no_common_version(context, out);
    if let MessageContent::GroupRequest(request) = facts.content {
        leaving::on_request(context, request, out);
        if out.engine().depth.prepares_report() {
            stalls_before_request(context, request, out);
        }
    }
    let MessageContent::GroupResponse(response) = facts.content else {
        return None;
    };
    let request = facts.request_info.group_request()?;
    let (error, _) = response.error;
    if error == 0 && facts.kind.id == JOIN_GROUP_RESPONSE.id {
        rebalances::on_joined(context, request.group, out);
    } else if error == 0 {
        if shows_work(context, request) {
            out.success(Component::Group(request.group));
        }
        idle::on_success(context, request, response, out);
        if out.engine().depth.prepares_report() {
            stalls_at_success(context, request, out);
        }
    }
    idle::source_topics_missing(context, request.group, response, out);
    leaving::on_response(context, request, response, out)
}

/// Records the stalls that the request of a member ends, while the state still shows them.
fn stalls_before_request(context: &Context, request: &GroupRequest, out: &mut Recorder) {
    let state = context.state;
    let name = context.name(NameKind::Group, request.group);
    let Some(group) = state.groups.all.get(&name).filter(|group| !group.has_moved()) else {
        return;
    };
    if let Some(id) = MemberId::of(request.member_id) {
        silent::on_request(name, group, id, state, out);
    }
    if request.action == MemberAction::Join && group.rebalance.is_none() {
        unassigned::before_rebalance(name, group, state, out);
    }
}

/// Records the stalls that a successful response to a member shows, and ends those that are over.
fn stalls_at_success(context: &Context, request: &PendingGroupRequest, out: &mut Recorder) {
    let state = context.state;
    let name = request.group;
    let Some(group) = state.groups.all.get(&name).filter(|group| !group.has_moved()) else {
        return;
    };
    let Some(member) = request.member.and_then(|id| group.members.all().get(&id)) else {
        return;
    };
    unassigned::on_member(name, out);
    rebalances::follow_storm(name, group, state, out);
    if group.rebalance.is_none() {
        idle::follow_member(name, member, state, out);
    }
}

/// Whether a successful request is that of a stable member, or the commit of a consumer that assigns its own partitions. A
/// member that leaves, or a tool that resets offsets, does not show that the group works.
fn shows_work(context: &Context, request: &PendingGroupRequest) -> bool {
    match request.member {
        Some(_) => context.state.member(request.group, request.member).is_some(),
        None => context.known_client().is_some_and(|client| client.fetches.is_some()),
    }
}

/// Adds the groups that do not become stable, and those that leave records waiting.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    leaving::at_end(state, out);
    rebalances::at_end(state, out);
    idle::at_end(state, out);
    silent::at_end(state, out);
    unassigned::at_end(state, out);
}
