//! A member has left its group, was removed from it, or joins it again without being asked to.

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::schema::messages::JOIN_GROUP_REQUEST;
use kraft_protocol::util::{FindingId, Name, NameKind, PduRef, TimeDelta};
use kraft_state::facts::group::{GroupProtocol, UNKNOWN_MEMBER_ERRORS, protocol_of};
use kraft_state::facts::{
    ClientKey, GroupRequest, GroupResponse, MemberAction, MemberId, MemberTimeouts, PendingGroupRequest, RequestInfo,
};
use kraft_state::thresholds::STALE;
use kraft_state::{GroupMember, Membership, State};

use super::rebalances;
use crate::checks::context::Context;
use crate::checks::words::{consumer, member_of};
use crate::{
    Component, Detail, Episode, Extent, Failure, FailureSink, Finalizer, Finding, LIKELY, Location, Persistence,
    Recorder, Sentence, any_of, rules, say,
};

rules! {
    /// Fires when a consumer leaves its group citing a poll timeout, or is removed after a silence longer than its
    /// session timeout. It also fires when a member older than its `max.poll.interval.ms` leaves without a reason, and
    /// then has a commit rejected or keeps leaving and rejoining.
    problem MEMBER_TIMED_OUT = "member_timed_out", "Consumer drops out of its group",
        restated_by(&[&UNPROMPTED_REJOIN, &rebalances::MEMBER_CHURN]);
    /// Fires when members that have sent no LeaveGroup request repeatedly disappear from the member list in the group
    /// leader's JoinGroup response. This is normal when you scale down static members or Kafka Streams, which stop
    /// without LeaveGroup.
    problem MEMBERS_DROPPED = "members_dropped", "Group keeps losing members that have not left";
    /// Fires when consumers of a group repeatedly join it again, either as established members that no response has
    /// told to rejoin, or on the connection on which they have left it. It is harmless if the application changes its
    /// subscription on purpose.
    problem UNPROMPTED_REJOIN = "unprompted_rejoin", "Consumer keeps rejoining its group unprompted";
    /// Fires when a consumer's LeaveGroup request gives a poll timeout as its reason, as the Java consumer does when
    /// the application has not called `poll()` within `max.poll.interval.ms`.
    note MAX_POLL_INTERVAL_EXCEEDED = "max_poll_interval_exceeded", Warn, Sequence,
        "Consumer left its group because it did not call poll() in time", can_end;
    /// Fires when a consumer repeatedly leaves its group without giving a reason, each time after being a member for at
    /// least its `max.poll.interval.ms`, and rejoins on the same connection. Unsubscribing and subscribing again also
    /// triggers it.
    note REJOIN_LOOP = "rejoin_loop", Warn, Sequence, "Consumer keeps leaving and rejoining, likely because it polls too late", can_end;
    /// Fires when a member has sent nothing to its group for longer than its session timeout, and then gets
    /// UNKNOWN_MEMBER_ID or FENCED_MEMBER_EPOCH, or is missing from the group leader's JoinGroup response without
    /// having closed its connection.
    note MEMBER_SESSION_EXPIRED = "member_session_expired", Warn, Response,
        "Group has removed a consumer that sent no heartbeat", can_end;
    /// Fires when a consumer that has been a member for at least its `max.poll.interval.ms` leaves without giving a
    /// reason, and its offset commit then fails with UNKNOWN_MEMBER_ID or FENCED_MEMBER_EPOCH. Committing after
    /// `unsubscribe()` also triggers it.
    note COMMIT_AFTER_LEAVE = "commit_after_leave", Warn, Response,
        "Consumer commits after it has left its group", can_end;
    /// Fires when a member has closed its connection to the coordinator without leaving the group, and is missing from
    /// the group leader's JoinGroup response after its session timeout. Static members and Kafka Streams applications
    /// shut down this way by design.
    note MEMBER_EXITED = "member_exited", Note, Sequence, "Consumer disconnected without leaving its group";
}

/// Checks a request of a consumer.
pub(super) fn on_request(context: &Context, request: &GroupRequest, out: &mut Recorder) {
    if request.action == MemberAction::Stay {
        return;
    }
    let group = context.name(NameKind::Group, request.group);
    if context
        .state
        .groups
        .all
        .get(&group)
        .is_some_and(|group| group.has_workers)
    {
        return;
    }
    for leaving in request.leaving_members() {
        let member = context.state.member(group, MemberId::of(leaving.member_id));
        let Some(range) = leaving.poll_timeout_reason() else {
            if let Some(member) = member.filter(|member| !continues_rejoin_loop(context, member)) {
                rebalances::on_leave(context, group, member, out);
            }
            continue;
        };
        let client = member.map_or(context.facts.client, |member| member.client);
        let timeouts = member.map_or(request.timeouts, |member| member.timeouts);
        let text = say!(
            "{who} left group {group}: it did not call poll() within max.poll.interval.ms{limit}",
            who = consumer(client),
            group,
            limit = shown(timeouts.max_poll_interval)
        );
        let cause = MAX_POLL_INTERVAL_EXCEEDED
            .at(range, text, FEWER)
            .citing(member.map(|member| member.first_request));
        timed_out(context, group, client, None, cause, out);
    }
    if request.action == MemberAction::Join {
        on_join(context, group, request, out);
    }
}

/// Whether a member that leaves is in a rejoin loop. Such a leave is counted when the member rejoins.
fn continues_rejoin_loop(context: &Context, member: &GroupMember) -> bool {
    let is_in_loop = membership(member.client, context.state).is_some_and(|membership| membership.is_in_rejoin_loop());
    // A process that has replaced the looping one is the same client, but has its own connection.
    let earlier_leaves = &context.connection().usage.unexplained_leaves;
    is_in_loop && !earlier_leaves.is_empty() && member.has_outlasted_poll_interval(context.facts.now)
}

fn on_join(context: &Context, group: Name, request: &GroupRequest, out: &mut Recorder) {
    let facts = context.facts;
    let state = context.state;
    let client = facts.client;
    // In the new protocol, and with other clients than Kafka's own, members do not say why they leave.
    if membership(client, state).is_some_and(|membership| membership.would_rejoin_in_loop(facts.connection)) {
        let text = say!(
            "{who} {LIKELY}exceeds max.poll.interval.ms{limit} between calls of poll(), so its library leaves group {group}",
            LIKELY,
            who = consumer(client),
            group,
            limit = shown(request.timeouts.max_poll_interval)
        );
        let observed = say!(
            "{who} left group {group} and rejoined it {often}",
            who = consumer(client),
            group,
            often = Extent::HowOften
        );
        count_leaves(context, group, &observed, REJOIN_LOOP.says(text.likely(), FEWER), out);
    }

    let connection = context.connection();
    let was_settled = MemberId::of(request.member_id).is_some_and(|id| state.groups.rebalances.is_settled(id));
    let has_left = connection.usage.left_group == Some(group);
    let is_consumer = facts.kind.id != JOIN_GROUP_REQUEST.id || request.subscription().is_some();
    // The coordinator tells a member to rejoin in the response to its last request, so a capture gap may hide that.
    let member = state.member(group, MemberId::of(request.member_id));
    let would_show_prompt = member.is_none_or(|member| state.would_show_requests_of(member));
    let is_unprompted = was_settled && would_show_prompt && !has_seen_brokers_change(context);
    if (is_unprompted || has_left) && is_consumer && connection.is_complete_since(facts.now) {
        let text = say!(
            "{who} rejoined group {group} unprompted {often}",
            who = consumer(client),
            group,
            often = Extent::HowOften
        );
        let remedy =
            "Each rejoin triggers a rebalance. Check in its log why it ends its session or changes its subscription";

        let failure = Failure::new(&UNPROMPTED_REJOIN, facts.pdu_ref()).saying(text, remedy);
        let mut episode = out.past_failure(Component::Group(group), failure.of_client(client).setback());
        // A member that has timed out has left first.
        if has_left {
            episode.inherit(
                Component::Client(client, None),
                Detail::Whole,
                any_of(&[&MAX_POLL_INTERVAL_EXCEEDED, &REJOIN_LOOP]),
            );
        }
    }
}

/// Whether the client has just learned that a broker has left or returned. That changes the racks of the replicas, so the
/// leader of a group starts a rebalance (KIP-881).
fn has_seen_brokers_change(context: &Context) -> bool {
    let client = context.known_client();
    let changed_at = client.and_then(|client| client.brokers_changed_at);
    changed_at.is_some_and(|changed_at| context.facts.now - changed_at <= STALE)
}

/// A member that was removed learns it from its next request. The leader of the group gets a list without it. Returns
/// the cause of the error in the response.
pub(super) fn on_response(
    context: &Context,
    request: &PendingGroupRequest,
    response: &GroupResponse,
    out: &mut Recorder,
) -> Option<FindingId> {
    let state = context.state;
    let group = request.group;
    let client = context.facts.client;
    let (error, range) = response.error;
    if error == 0 {
        for (_, member) in state
            .groups
            .all
            .get(&group)?
            .unlisted_members(response.listed_members())
        {
            if state.would_show_requests_of(member) {
                on_dropped(context, group, member, out);
            }
        }
    }
    if !UNKNOWN_MEMBER_ERRORS.contains(&error) {
        return None;
    }

    if let Some(last_request) = request.expired_after {
        let timeouts = state
            .member(group, request.member)
            .map_or(request.timeouts, |member| member.timeouts);
        let cause = session_expired(context, group, client, timeouts, range);
        return timed_out(context, group, client, Some(last_request), cause, out);
    }
    // The library has left the group while the application was still busy with its records. An application that leaves
    // on purpose commits first.
    let has_left = membership(client, state)?.has_left_without_reason();
    if !has_left || !matches!(context.facts.request_info, RequestInfo::Commit(_)) {
        return None;
    }
    let text = say!(
        "{who} has left group {group} before its commit: it {LIKELY}exceeds max.poll.interval.ms between calls of poll()",
        LIKELY,
        who = consumer(client),
        group
    );
    let cause = COMMIT_AFTER_LEAVE.at(range, text.likely(), FEWER);
    Some(count_leaves(
        context,
        group,
        &lost_membership(context, group, client),
        cause,
        out,
    ))
}

/// A timeout is only over if its consumer has been a stable member since.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    out.resolve(
        &[
            &MAX_POLL_INTERVAL_EXCEEDED,
            &REJOIN_LOOP,
            &MEMBER_SESSION_EXPIRED,
            &COMMIT_AFTER_LEAVE,
        ],
        is_settled,
    );
    out.reopen_if(&[&MEMBER_TIMED_OUT], |episode| !is_settled(episode, state));
}

/// Whether the consumer of an episode is now a stable member of its group.
pub(super) fn is_settled(episode: &Episode, state: &State) -> bool {
    let client = episode.client();
    client
        .and_then(|client| membership(client, state))
        .is_some_and(|membership| membership.is_stable(state.now))
}

/// Records a member that is missing from the member list in the group leader's JoinGroup response. The state then
/// forgets it, so each is looked at once.
fn on_dropped(context: &Context, group: Name, member: &GroupMember, out: &mut Recorder) {
    let client = member.client;
    let cause = why_dropped(context, group, member, out);
    let text = say!(
        "Group {group} lost a member without a LeaveGroup request {often}, most recently {client}",
        group,
        often = Extent::HowOften,
        client
    );
    let remedy = "Check the end of the logs of these members";

    let failure = Failure::new(&MEMBERS_DROPPED, context.facts.pdu_ref()).saying(text, remedy);
    out.past_failure(Component::Group(group), failure.of_client(client).setback())
        .explained_by(cause);
}

fn why_dropped(context: &Context, group: Name, member: &GroupMember, out: &mut Recorder) -> Option<FindingId> {
    let client = member.client;
    let connection = context.state.connection(member.connection);
    if !context.state.has_timed_out(member) || connection.transport.gaps.lacks_tcp {
        return None;
    }
    // A member that hangs does not close its connection.
    if !connection.is_closed_by_client() {
        let cause = session_expired(context, group, client, member.timeouts, ByteRange::WHOLE_PDU);
        return timed_out(context, group, client, Some(member.last_request), cause, out);
    }

    // Kafka Streams and static members end like this on purpose, and so does each program that is killed.
    let text = say!(
        "{who} disconnected without leaving group {group}, so its partitions waited for the session timeout{limit}",
        who = member_of(group, client, context.state),
        group,
        limit = shown(member.timeouts.session)
    );
    let cause = MEMBER_EXITED
        .says(text, "If it was not stopped on purpose, check its log")
        .citing(member.first_request);
    Some(out.report(cause.of(Component::Client(client, None)).once_per(group)))
}

/// Records a timeout that the current message shows. A member may only learn of it much later, so an expired session
/// counts from the request after which the member fell silent.
fn timed_out(
    context: &Context,
    group: Name,
    client: ClientKey,
    silent_after: Option<PduRef>,
    cause: Finding,
    out: &mut Recorder,
) -> Option<FindingId> {
    let text = lost_membership(context, group, client);
    let mut failure = timeout(context, group, client, out.origin.location, text);
    if let Some(request) = silent_after {
        failure = failure.since(request);
    }
    out.past_failure(Component::Group(group), failure)
        .because(cause.of(Component::Client(client, None)).once_per(group))
}

/// Records the earlier leaves on a connection that have turned out to be timeouts, each of them once.
fn count_leaves(context: &Context, group: Name, observed: &Sentence, cause: Finding, out: &mut Recorder) -> FindingId {
    let client = context.facts.client;
    let component = Component::Group(group);
    let cause = out.report(cause.of(Component::Client(client, None)).once_per(group));
    let counted = out
        .engine()
        .last_past_failure(component, Detail::Client(client), &MEMBER_TIMED_OUT);
    let connection = membership(client, context.state).and_then(|membership| membership.leave_connection);
    let leaves = &context
        .state
        .connection(connection.unwrap_or(context.facts.connection))
        .usage
        .unexplained_leaves;
    for &leave in leaves.iter().filter(|leave| Some(leave.pdu) > counted) {
        out.past_failure(
            component,
            timeout(context, group, client, leave.into(), observed.clone()),
        )
        .explained_by(Some(cause));
    }
    cause
}

fn lost_membership(context: &Context, group: Name, client: ClientKey) -> Sentence {
    say!(
        "{who} lost its membership in group {group} ({often})",
        who = member_of(group, client, context.state),
        group,
        often = Extent::HowOften
    )
}

fn timeout(context: &Context, group: Name, client: ClientKey, at: Location, text: Sentence) -> Failure {
    Failure::new(&MEMBER_TIMED_OUT, at)
        .saying(text, session_remedies(context, group).of_timeout)
        .of(Detail::Client(client))
        .lasting(Persistence::Final)
        .setback()
}

fn session_expired(
    context: &Context,
    group: Name,
    client: ClientKey,
    timeouts: MemberTimeouts,
    range: ByteRange,
) -> Finding {
    let text = say!(
        "{who} was removed from group {group}: it sent no heartbeat within the session timeout{limit}",
        who = member_of(group, client, context.state),
        group,
        limit = shown(timeouts.session)
    );
    MEMBER_SESSION_EXPIRED.at(range, text, session_remedies(context, group).of_expiry)
}

/// The remedies that name the session timeout of a member.
struct SessionRemedies {
    /// For a timeout of either kind.
    of_timeout: &'static str,
    /// For an expired session.
    of_expiry: &'static str,
}

/// The remedies for the protocol of the current message. Only a classic member chooses its session timeout. In the other
/// protocols, the brokers do (KIP-848, KIP-932, KIP-1071), and a consumer with `session.timeout.ms` does not start.
fn session_remedies(context: &Context, group: Name) -> SessionRemedies {
    macro_rules! naming {
        ($setting:literal) => {
            SessionRemedies {
                of_timeout: concat!(
                    "Check in its log whether it exceeded `max.poll.interval.ms` or ",
                    $setting
                ),
                of_expiry: concat!(
                    "Check its log and its host for a pause (GC, CPU throttling) longer than ",
                    $setting,
                    ", and the network between it and its coordinator"
                ),
            }
        };
    }
    let of_group = || context.state.groups.all.get(&group)?.protocol;
    match protocol_of(context.facts.kind).or_else(of_group) {
        Some(GroupProtocol::Consumer) => naming!("the brokers' group.consumer.session.timeout.ms"),
        Some(GroupProtocol::Share) => naming!("the brokers' group.share.session.timeout.ms"),
        Some(GroupProtocol::Streams) => naming!("the brokers' group.streams.session.timeout.ms"),
        Some(GroupProtocol::Classic) | None => naming!("`session.timeout.ms`"),
    }
}

fn membership(client: ClientKey, state: &State) -> Option<Membership> {
    state.clients.get(client)?.membership
}

const FEWER: &str = "Process fewer records per poll (Java: max.poll.records), or raise `max.poll.interval.ms`";

/// ` (2.5 s)`, if it is known.
fn shown(limit: Option<TimeDelta>) -> Option<Sentence> {
    limit.map(|limit| say!(" ({limit})", limit))
}
