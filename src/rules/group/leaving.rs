//! Why a member has left its group.

use super::{answer, consumer, limits, shown};
use crate::bytes::rule::Group::{Response, Sequence};
use crate::bytes::rule::Severity::Warn;
use crate::bytes::rule::{Rule, Until};
use crate::bytes::tape::Place;
use crate::facts::group::{MemberRequest, Request, UNKNOWN};
use crate::findings::case::{Case, Check, Report};
use crate::state::group::GroupMember;
use crate::state::text::Text;

/// Rules for requests.
pub const ASKED: &[Check] = &[
    Check::new(
        Rule::new("poll_too_late", Warn, Sequence, "Consumer left its group because it did not call poll() in time")
            .until(Until::Settled),
        poll_too_late,
    ),
    Check::new(
        Rule::new("member_in_circle", Warn, Sequence, "Consumer leaves its group and joins it again and again")
            .until(Until::Settled),
        member_in_circle,
    ),
];
/// Rules for responses.
pub const ANSWERED: &[Check] = &[Check::new(
    Rule::new("member_silent", Warn, Response, "Group has removed a consumer that sent no heartbeat")
        .until(Until::Settled),
    member_silent,
)];

const FEWER: &str = "Handle fewer records (Java: max.poll.records), or raise the limit";

fn poll_too_late(case: &Case, report: &mut Report) {
    let Some(request) = Request::read(case.kind, &case.message) else { return };
    let group = case.state.text(request.group);
    for (leaving, place) in request.leaving().filter_map(|leaving| Some((leaving, leaving.is_late()?))) {
        let groups = &case.state.groups;
        let member = groups.member(group, groups.id(leaving.member));
        let client = client(case, member);
        let (who, name) = (consumer(client, case), case.name(group));
        let limit = shown(limits(member, request.limits).poll_ms);
        let cause = format!("{who} left group {name}: it did not call poll() within max.poll.interval.ms{limit}");
        report.find_once((group, client), place, member.map(|member| member.seen), cause, FEWER);
    }
}

/// The client id of a member, or else of the client that sends the request.
fn client(case: &Case, member: Option<&GroupMember>) -> Option<Text> {
    member.and_then(|member| member.client).or_else(|| case.client_id(case.state))
}

/// In the new protocol, and with other clients than Kafka's own, members do not say why they leave.
fn member_in_circle(case: &Case, report: &mut Report) {
    let request = Request::read(case.kind, &case.message).filter(|request| request.wish == MemberRequest::Join);
    let Some((request, client)) = request.zip(client(case, None)) else { return };
    if case.state.groups.goes_in_circles(client, case.connection) {
        let group = case.state.text(request.group);
        let (who, name, limit) = (consumer(Some(client), case), case.name(group), shown(request.limits.poll_ms));
        let cause = format!(
            "{who} leaves group {name} and joins again and again: it likely calls poll() too late for \
             max.poll.interval.ms{limit}"
        );
        report.find_once((group, client), Place::WHOLE, None, cause, FEWER);
    }
}

/// A member that was removed learns it from its next request. The leader of the group gets a list without it.
fn member_silent(case: &Case, report: &mut Report) {
    let Some((asked, response)) = answer(case) else { return };
    let groups = &case.state.groups;
    let mut say = |client: Option<Text>, place, session_ms| {
        let (who, name, limit) = (consumer(client, case), case.name(asked.group), shown(session_ms));
        let cause =
            format!("{who} was removed from group {name}: it sent no heartbeat within the session timeout{limit}");
        let remedy = "Was it stopped or paused, or its machine overloaded? Else raise session.timeout.ms";
        report.of_client(client).find_once((asked.group, client), place, None, cause, remedy);
    };
    if asked.was_silent && UNKNOWN.contains(&response.error.0) {
        let member = groups.member(asked.group, asked.member);
        say(asked.client, response.error.1, limits(member, asked.limits).session_ms);
    }
    let listed = response.listed(case.kind, groups);
    let Some(known) = groups.get(asked.group).filter(|_| !listed.is_empty()) else { return };
    let silent = known.members.iter().filter(|(_, member)| member.is_silent(case.sighting.time_ns));
    for (_, member) in silent.filter(|(id, _)| !listed.contains(id)) {
        say(member.client, Place::WHOLE, member.limits.session_ms);
    }
}
