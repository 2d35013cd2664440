//! Why a member has left its group.

use smallvec::SmallVec;

use super::context::answer;
use crate::bytes::expert::ExpertGroup::{Response, Sequence};
use crate::bytes::expert::Severity::{Note, Warn};
use crate::bytes::tape::ByteRange;
use crate::facts::client::ClientKey;
use crate::facts::group::{MemberAction, MemberId, MemberTimeouts, REQUESTS, RESPONSES, UNKNOWN_MEMBER_ERRORS};
use crate::facts::message::{MessageContent, RequestInfo};
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::{Sentence, say};
use crate::findings::subject::Who;
use crate::rules::until;
use crate::rules::words::consumer;
use crate::schema::Direction;
use crate::state::client::Membership;
use crate::state::group::GroupMember;
use crate::util::name::{Name, NameKind};
use crate::util::time::TimeDelta;

/// Rules for the requests of members.
pub(crate) static ASKED: Rules = Rules::of_each(REQUESTS).checks(REQUEST_CHECKS);
/// Rules for the responses to members that were removed.
pub(crate) static ANSWERED: Rules = Rules::of_each(RESPONSES).checks(RESPONSE_CHECKS);

const REQUEST_CHECKS: &[Check] = &[
    Check::new(
        Rule::new(
            "max_poll_interval_exceeded",
            Warn,
            Sequence,
            "Consumer left its group because it did not call poll() in time",
        )
        .until(until::SETTLED),
        poll_too_late,
    ),
    Check::new(
        Rule::new(
            "rejoin_loop",
            Warn,
            Sequence,
            "Consumer keeps leaving and rejoining its group",
        )
        .until(until::SETTLED),
        member_in_circle,
    ),
];
const RESPONSE_CHECKS: &[Check] = &[
    Check::new(
        Rule::new(
            "member_session_expired",
            Warn,
            Response,
            "Group has removed a consumer that sent no heartbeat",
        )
        .until(until::SETTLED),
        member_silent,
    ),
    Check::new(
        Rule::new(
            "member_exited",
            Note,
            Sequence,
            "Consumer exited without leaving its group",
        )
        .tier(Tier::Cause),
        member_gone,
    ),
    Check::new(
        Rule::new(
            "commit_after_leave",
            Warn,
            Response,
            "Consumer commits after it has left its group",
        )
        .until(until::SETTLED),
        commit_after_leave,
    ),
];

const FEWER: &str = "Process fewer records per poll (Java: max.poll.records), or raise the limit";

/// ` (2.5 s)`, if it is known.
fn shown(limit: Option<TimeDelta>) -> Option<Sentence> {
    limit.map(|limit| say!(" ({limit})", limit))
}

fn member<'a>(context: &RuleContext<'a>, group: Name, id: Option<MemberId>) -> Option<&'a GroupMember> {
    context.state.groups.get(&group)?.members.all().get(&id?)
}

/// The group and the client of each running consumer that a message shows to have lost its membership by a timeout.
pub(crate) fn timed_out_members(context: &RuleContext) -> SmallVec<[(Name, ClientKey); 1]> {
    let mut members = SmallVec::new();
    if let MessageContent::GroupRequest(request) = context.content {
        let group = || context.name(NameKind::Group, request.group);
        for leaving in request
            .leaving_members()
            .iter()
            .filter(|leaving| leaving.poll_timeout_reason().is_some())
        {
            let member = member(context, group(), MemberId::of(leaving.member_id));
            members.push((group(), member.map_or(context.client, |member| member.client)));
        }
        if is_rejoining_in_loop(context) {
            members.push((group(), context.client));
        }
    }
    if let Some((asked, _)) = answer(context) {
        if has_session_expired(context) || is_commit_after_leave(context) {
            members.push((asked.group, context.client));
        }
        let silent = dropped(context).filter(|member| is_silent(member, context));
        members.extend(silent.map(|member| (asked.group, member.client)));
    }
    members
}

/// Whether a request joins a group that its sender has left and rejoined before, without giving a reason.
fn is_rejoining_in_loop(context: &RuleContext) -> bool {
    let is_join =
        matches!(context.content, MessageContent::GroupRequest(request) if request.action == MemberAction::Join);
    is_join && membership(context).is_some_and(|membership| membership.is_in_rejoin_loop(context.connection))
}

/// Whether a response says that a member is unknown, after it was silent for longer than its session timeout.
fn has_session_expired(context: &RuleContext) -> bool {
    answer(context)
        .is_some_and(|(asked, response)| asked.had_session_expired && UNKNOWN_MEMBER_ERRORS.contains(&response.error.0))
}

/// Whether a response rejects the commit of a member that has left without giving a reason.
fn is_commit_after_leave(context: &RuleContext) -> bool {
    let is_unknown = answer(context).is_some_and(|(_, response)| UNKNOWN_MEMBER_ERRORS.contains(&response.error.0));
    is_unknown
        && matches!(context.request_info, RequestInfo::Commit(_))
        && membership(context).is_some_and(|membership| membership.has_left_without_reason())
}

fn membership(context: &RuleContext) -> Option<Membership> {
    context.known_client()?.membership
}

fn poll_too_late(context: &RuleContext, report: &mut Reporter) {
    let MessageContent::GroupRequest(request) = context.content else {
        return;
    };
    for (leaving, place) in request
        .leaving_members()
        .into_iter()
        .filter_map(|leaving| Some((leaving, leaving.poll_timeout_reason()?)))
    {
        let group = context.name(NameKind::Group, request.group);
        let member = member(context, group, MemberId::of(leaving.member_id));
        let (client, limits) = member.map_or((context.client, request.timeouts), |member| {
            (member.client, member.timeouts)
        });
        let who = consumer(client);
        let limit = shown(limits.max_poll_interval);
        let cause = say!(
            "{who} left group {group}: it did not call poll() within max.poll.interval.ms{limit}",
            who,
            group,
            limit
        );
        report
            .of(Who::Client(client))
            .find_once(group, place, member.map(|member| member.first_request), cause, FEWER);
    }
}

/// In the new protocol, and with other clients than Kafka's own, members do not say why they leave.
fn member_in_circle(context: &RuleContext, report: &mut Reporter) {
    let MessageContent::GroupRequest(request) = context.content else {
        return;
    };
    if is_rejoining_in_loop(context) {
        let who = consumer(context.client);
        let group = context.name(NameKind::Group, request.group);
        let limit = shown(request.timeouts.max_poll_interval);
        let cause = say!(
            "{who} keeps leaving and rejoining group {group}: it likely calls poll() too late for max.poll.interval.ms{limit}",
            who,
            group,
            limit
        );
        report.find_once(group, ByteRange::WHOLE_PDU, None, cause.likely(), FEWER);
    }
}

/// A member that was removed learns it from its next request. The leader of the group gets a list without it.
fn member_silent(context: &RuleContext, report: &mut Reporter) {
    let Some((asked, response)) = answer(context) else {
        return;
    };
    let group = asked.group;
    let mut removed = |client: ClientKey, place, limits: MemberTimeouts| {
        let who = consumer(client);
        let limit = shown(limits.session);
        let cause = say!(
            "{who} was removed from group {group}: it sent no heartbeat within the session timeout{limit}",
            who,
            group,
            limit
        );
        let remedy = "Was it stopped or paused, or its machine overloaded? Otherwise raise `session.timeout.ms`";
        report
            .of(Who::Client(client))
            .find_once(group, place, None, cause, remedy);
    };
    if has_session_expired(context) {
        removed(
            context.client,
            response.error.1,
            member(context, group, asked.member).map_or(asked.timeouts, |member| member.timeouts),
        );
    }

    for member in dropped(context).filter(|member| is_silent(member, context)) {
        removed(member.client, ByteRange::WHOLE_PDU, member.timeouts);
    }
}

/// The library has left the group while the application was still busy with its records. An application that leaves commits before.
fn commit_after_leave(context: &RuleContext, report: &mut Reporter) {
    let Some((asked, response)) = answer(context) else {
        return;
    };
    if is_commit_after_leave(context) {
        let who = consumer(context.client);
        let group = asked.group;
        let cause = say!(
            "{who} has left group {group} before its commit: it likely calls poll() too late for max.poll.interval.ms",
            who,
            group
        );
        report.find_once(group, response.error.1, None, cause.likely(), FEWER);
    }
}

/// The silent members that the list for the leader lacks. The state then forgets them, so each is looked at once.
fn dropped<'a>(context: &RuleContext<'a>) -> impl Iterator<Item = &'a GroupMember> {
    let listed = answer(context).filter(|(_, response)| response.error.0 == 0);
    let unlisted = listed.and_then(|(asked, response)| {
        Some(
            context
                .state
                .groups
                .get(&asked.group)?
                .unlisted_members(response.listed_members(context.kind)),
        )
    });
    unlisted
        .into_iter()
        .flatten()
        .map(|(_, member)| member)
        .filter(|member| member.is_session_expired(context.now))
}

/// Whether a member has closed its connection to the coordinator. One that hangs does not.
fn has_ended(member: &GroupMember, context: &RuleContext) -> bool {
    context.state.connection(member.connection).closed_by() == Some(Direction::Request)
}

/// Whether a member is known to have left its connection to the coordinator open.
fn is_silent(member: &GroupMember, context: &RuleContext) -> bool {
    !has_ended(member, context) && !context.state.connection(member.connection).gaps.lacks_tcp
}

/// Kafka Streams and static members end like this on purpose, and so does each program that is killed.
fn member_gone(context: &RuleContext, report: &mut Reporter) {
    let Some((asked, _)) = answer(context) else { return };
    for member in dropped(context).filter(|member| has_ended(member, context)) {
        let who = consumer(member.client);
        let group = asked.group;
        let limit = shown(member.timeouts.session);
        let cause = say!(
            "{who} exited without leaving group {group}, so its partitions waited for the session timeout{limit}",
            who,
            group,
            limit
        );
        report.of(Who::Client(member.client)).find_once(
            group,
            ByteRange::WHOLE_PDU,
            Some(member.first_request),
            cause,
            "If it was not stopped on purpose, check its log",
        );
    }
}
