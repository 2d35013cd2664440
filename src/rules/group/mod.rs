//! Rules for groups of consumers: why a member has left, or does not get in. Also records the state of the groups.

pub mod joining;
pub mod lag;
pub mod leaving;

use crate::facts::group::{MemberRequest, REBALANCES, REQUESTS, RESPONSES, Request, Response, TWICE, UNKNOWN};

use crate::findings::case::{Case, Facts, Rules};
use crate::schema::messages::{JOIN_GROUP_REQUEST, SYNC_GROUP_RESPONSE};
use crate::state::State;
use crate::state::broker::Suspicions;
use crate::state::group::{GroupMember, Limits, PendingGroupRequest};
use crate::state::journal::{Change, GroupChange};
use crate::state::text::Text;

/// Rules for the requests of members.
pub static ASKED: Rules = Rules::of_each(REQUESTS).checks(leaving::ASKED).learn(learn_request);
/// Rules for the responses to members that leave or were removed.
pub static REMOVED: Rules = Rules::of_each(RESPONSES).checks(leaving::ANSWERED);
/// Rules for the responses to members that do not get in.
pub static ANSWERED: Rules = Rules::of_each(RESPONSES).checks(joining::ANSWERED).learn(learn_response);

/// A response with the request that it answers.
fn answer<'a>(case: &Case<'a>) -> Option<(&'a PendingGroupRequest, Response<'a>)> {
    Some((case.state.groups.asked(case.request?)?, Response::read(case.kind, &case.message)?))
}

/// `Consumer worker-2`.
fn consumer(client: Option<Text>, case: &Case) -> String {
    client.map_or_else(|| "A consumer".to_owned(), |client| format!("Consumer {}", case.name(client)))
}

/// ` (2.5 s)`, if it is known.
fn shown(ms: Option<i64>) -> String {
    ms.map_or_else(String::new, |ms| format!(" ({} s)", ms as f64 / 1e3))
}

fn learn_request(facts: &Facts, state: &mut State, _: &Suspicions) {
    let Some(request) = Request::read(facts.kind, &facts.message) else { return };
    let client = facts.client_id(state);
    let (group, instance) = (state.text(request.group), request.instance.map(|instance| state.text(instance)));
    let joins = request.wish == MemberRequest::Join;
    let has_assignors = facts.kind.id == JOIN_GROUP_REQUEST.id;
    let assignors = has_assignors.then(|| state.text(&request.assignors()));
    let (time_ns, groups) = (facts.sighting.time_ns, &mut state.groups);
    let id = groups.id(request.member);
    let known = groups.member(group, id).copied();
    let was_silent = known.is_some_and(|member| member.is_silent(time_ns));
    let asked = PendingGroupRequest {
        group,
        member: id,
        client,
        instance: instance.or_else(|| known?.instance),
        assignors,
        limits: request.limits,
        joins,
        was_silent,
        time_ns,
    };
    groups.ask(facts.id, asked);
    if let Some(client) = client {
        groups.record_group_of_client(client, group);
    }
    match request.wish {
        MemberRequest::Join => {
            client.into_iter().for_each(|client| groups.returns(client, facts.connection));
            if let Some(known) = groups.get_mut(group) {
                known.is_rebalancing |= has_assignors;
            }
        }
        MemberRequest::Stay => {
            // A member may have joined before the capture began. A consumer without members only commits offsets.
            let member = member(&asked, facts);
            match id {
                Some(id) => _ = groups.join(group, id, member),
                None => _ = groups.get_mut(group),
            }
        }
        MemberRequest::Leave => learn_leaving(&request, &asked, facts, state),
    }
}

fn member(asked: &PendingGroupRequest, facts: &Facts) -> GroupMember {
    let PendingGroupRequest { client, instance, limits, .. } = *asked;
    let seen = facts.request.unwrap_or(facts.id);
    let heard_ns = facts.sighting.time_ns;
    GroupMember { client, instance, limits, seen, since_ns: asked.time_ns, heard_ns }
}

fn learn_leaving(request: &Request, asked: &PendingGroupRequest, facts: &Facts, state: &mut State) {
    for leaving in request.leaving() {
        let groups = &mut state.groups;
        let member = groups.id(leaving.member).and_then(|id| groups.leave(asked.group, id));
        let client = member.map_or(asked.client, |member| member.client);
        // The connection of a member that says why it leaves does not matter.
        let connection = leaving.reason.is_none().then_some(facts.connection);
        let is_late = leaving.is_late().is_some();
        if let Some(client) = client {
            groups.record_leave(client, member.as_ref(), (connection, is_late), facts.sighting.time_ns);
        }
        let change = Change::Group(asked.group, GroupChange::Left(client));
        state.journal.note(facts.id, (!is_late).then_some(change));
    }
}

fn learn_response(facts: &Facts, state: &mut State, _: &Suspicions) {
    let asked = facts.request.and_then(|request| state.groups.answered(request));
    let Some((asked, response)) = asked.zip(Response::read(facts.kind, &facts.message)) else { return };
    let (group, now_ns, groups) = (asked.group, facts.sighting.time_ns, &mut state.groups);
    match response.error.0 {
        0 => {}
        REBALANCES => return groups.get_mut(group).into_iter().for_each(|known| known.is_rebalancing = true),
        error if UNKNOWN.contains(&error) || TWICE.contains(&error) => {
            return asked.member.into_iter().for_each(|id| _ = groups.leave(group, id));
        }
        _ => return,
    }
    let id = groups.id(response.member).filter(|_| asked.joins && response.generation.is_some());
    let has_joined = id.is_some_and(|id| groups.join(group, id, member(&asked, facts)));
    let listed = response.listed(facts.kind, groups);
    if !listed.is_empty() {
        groups.keep(group, &listed);
    }
    if let Some(client) = asked.client {
        if has_joined {
            groups.record_join(client, asked.limits, now_ns);
        }
        if response.generation.is_some() {
            groups.wait(client, response.missing_topics(facts.kind).is_some(), now_ns);
        }
    }
    let Some(known) = groups.get_mut(group) else { return };
    if response.generation.is_some() {
        known.lacks_topics = response.missing_topics(facts.kind).is_some();
    }
    known.is_rebalancing &= facts.kind.id != SYNC_GROUP_RESPONSE.id;
    let is_rebalanced = response.generation.is_some_and(|generation| known.record_generation(generation));
    let changes = [(has_joined, GroupChange::Joined(asked.client)), (is_rebalanced, GroupChange::Rebalanced)];
    for (_, change) in changes.into_iter().filter(|(has_happened, _)| *has_happened) {
        state.journal.note(facts.id, Some(Change::Group(group, change)));
    }
}

/// The limits of a member, from its record or else from its request.
fn limits(member: Option<&GroupMember>, asked: Limits) -> Limits {
    member.map_or(asked, |member| member.limits)
}
