//! Why a member has left its group.

use super::case::{answer, consumer};
use crate::bytes::expert::Group::{Response, Sequence};
use crate::bytes::expert::Severity::Warn;
use crate::bytes::name::{Name, NameKind};
use crate::bytes::tape::Place;
use crate::bytes::time::Span;
use crate::facts::client::ClientKey;
use crate::facts::group::{Limits, MemberId, MemberRequest, REQUESTS, RESPONSES, UNKNOWN};
use crate::facts::message::Content;
use crate::findings::check::{Case, Check, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::{Sentence, say};
use crate::findings::subject::Who;
use crate::rules::until;
use crate::state::group::GroupMember;

/// Rules for the requests of members.
pub(crate) static ASKED: Rules = Rules::of_each(REQUESTS).checks(REQUEST_CHECKS);
/// Rules for the responses to members that were removed.
pub(crate) static ANSWERED: Rules = Rules::of_each(RESPONSES).checks(RESPONSE_CHECKS);

const REQUEST_CHECKS: &[Check] = &[
    Check::new(
        Rule::new("poll_too_late", Warn, Sequence, "Consumer left its group because it did not call poll() in time")
            .until(until::SETTLED),
        poll_too_late,
    ),
    Check::new(
        Rule::new("member_in_circle", Warn, Sequence, "Consumer leaves its group and joins it again and again")
            .until(until::SETTLED),
        member_in_circle,
    ),
];
const RESPONSE_CHECKS: &[Check] = &[Check::new(
    Rule::new("member_silent", Warn, Response, "Group has removed a consumer that sent no heartbeat")
        .until(until::SETTLED),
    member_silent,
)];

const FEWER: &str = "Handle fewer records (Java: max.poll.records), or raise the limit";

/// ` (2.5 s)`, if it is known.
fn shown(limit: Option<Span>) -> Option<Sentence> {
    limit.map(|limit| say!(" ({limit})", limit))
}

fn member<'a>(case: &Case<'a>, group: Name, id: Option<MemberId>) -> Option<&'a GroupMember> {
    case.state.groups.get(&group)?.members.get(&id?)
}

fn poll_too_late(case: &Case, report: &mut Reporter) {
    let Content::Member(request) = case.content else { return };
    for (leaving, place) in request.leaving().filter_map(|leaving| Some((leaving, leaving.is_late()?))) {
        let group = case.name(NameKind::Group, request.group);
        let member = member(case, group, MemberId::of(leaving.member));
        let (client, limits) = member.map_or((case.client, request.limits), |member| (member.client, member.limits));
        let (who, limit) = (consumer(client), shown(limits.poll));
        let cause = say!(
            "{who} left group {group}: it did not call poll() within max.poll.interval.ms{limit}",
            who,
            group,
            limit
        );
        report.of(Who::Client(client)).find_once(group, place, member.map(|member| member.seen), cause, FEWER);
    }
}

/// In the new protocol, and with other clients than Kafka's own, members do not say why they leave.
fn member_in_circle(case: &Case, report: &mut Reporter) {
    let Content::Member(request) = case.content else { return };
    let goes_in_circles = || {
        case.known_client().and_then(|client| client.membership).is_some_and(|it| it.goes_in_circles(case.connection))
    };
    if request.wish == MemberRequest::Join && goes_in_circles() {
        let (who, group, limit) =
            (consumer(case.client), case.name(NameKind::Group, request.group), shown(request.limits.poll));
        let cause = say!(
            "{who} leaves group {group} and joins again and again: it likely calls poll() too late for max.poll.interval.ms{limit}",
            who,
            group,
            limit
        );
        report.find_once(group, Place::WHOLE, None, cause.likely(), FEWER);
    }
}

/// A member that was removed learns it from its next request. The leader of the group gets a list without it.
fn member_silent(case: &Case, report: &mut Reporter) {
    let Some((asked, response)) = answer(case) else { return };
    let group = asked.group;
    let mut removed = |client: ClientKey, place, limits: Limits| {
        let (who, limit) = (consumer(client), shown(limits.session));
        let cause = say!(
            "{who} was removed from group {group}: it sent no heartbeat within the session timeout{limit}",
            who,
            group,
            limit
        );
        let remedy = "Was it stopped or paused, or its machine overloaded? Else raise session.timeout.ms";
        report.of(Who::Client(client)).find_once(group, place, None, cause, remedy);
    };
    if asked.was_silent && UNKNOWN.contains(&response.error.0) {
        removed(
            case.client,
            response.error.1,
            member(case, group, asked.member).map_or(asked.limits, |member| member.limits),
        );
    }
    // A list only counts without an error. The state then forgets those that it lacks, so each is looked at once.
    let Some(known) = case.state.groups.get(&group).filter(|_| response.error.0 == 0) else { return };
    for (_, member) in known.unlisted(response.listed(case.kind)).filter(|(_, member)| member.is_silent(case.now)) {
        removed(member.client, Place::WHOLE, member.limits);
    }
}
