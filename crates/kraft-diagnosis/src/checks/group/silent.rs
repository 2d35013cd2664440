//! A member stops without leaving its group: it keeps its connection open and sends nothing, or it disconnects.

use kraft_net::Exchange;
use kraft_protocol::util::Name;
use kraft_state::facts::MemberId;
use kraft_state::facts::group::REBALANCE_IN_PROGRESS;
use kraft_state::thresholds::{MAX_NORMAL_WAIT, MIN_OUTAGE_TIME};
use kraft_state::{ConsumerGroup, GroupMember, State};

use crate::checks::words::consumer;
use crate::{
    Circumstance, Component, Detail, Extent, Failure, FailureSink, Finalizer, Persistence, Recorder, any_of, rules, say,
};

rules! {
    /// Fires when all captured members of a group have disconnected without leaving it by the end of the capture, and
    /// records that they fetched are still uncommitted. They may have been stopped on purpose, or may store their
    /// offsets outside Kafka.
    problem MEMBERS_GONE = "members_gone", "All consumers have disconnected without leaving or committing", consequence;
    /// Fires when a member keeps its connection to the coordinator open but sends no group request for longer than its
    /// session timeout, or for a sustained period after REBALANCE_IN_PROGRESS. Its host may also have been removed
    /// without closing its connections.
    problem MEMBER_SILENT = "member_silent", "Consumer stays connected, but neither sends heartbeats nor rejoins", state;
}

/// Records the silence that the request of a member ends.
pub(super) fn on_request(name: Name, group: &ConsumerGroup, id: MemberId, state: &State, out: &mut Recorder) {
    let Some(member) = group.members.all().get(&id) else {
        return;
    };
    if state.now - member.last_request.time >= MIN_OUTAGE_TIME {
        check(name, group, id, member, state, out);
        out.recovery(
            Component::Group(name),
            Detail::Client(member.client),
            any_of(&[&MEMBER_SILENT]),
        );
    }
}

/// Adds the members that have fallen silent.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    for (name, group) in state.groups.current() {
        for (id, member) in group.members.all().iter() {
            check(name, group, id, member, state, out);
        }
        if let Some(failure) = members_gone(name, group, state) {
            out.absence(Component::Group(name), failure);
        }
    }
}

/// The failure of a group whose members have all disconnected, with records that they have not committed.
fn members_gone(name: Name, group: &ConsumerGroup, state: &State) -> Option<Failure> {
    if !state.has_disconnected(group) {
        return None;
    }
    let member = group.last_active_member()?;
    let closed_at = state.last_frame_of(state.connection(member.connection))?;
    let mut partitions = group.partitions.all().iter();
    let (target, since) = partitions.find_map(|(target, progress)| Some((target, progress.uncommitted_since()?)))?;
    let text = say!(
        "All members of group {group} in the capture have disconnected without leaving, and did not commit records that they had received from {target}",
        group = name,
        target
    );
    let remedy = "Unless they were stopped on purpose, check the end of their logs for an exception or a kill";
    let failure = Failure::new(&MEMBERS_GONE, closed_at)
        .shown_by(since, "Records are uncommitted from here on")
        .shown_by(closed_at, "The last member has closed its connection")
        .saying(text, remedy)
        .of_client(member.client);
    let is_shown = state.would_show(member.client.into(), since.frame_ref());
    is_shown.then(|| failure.lasting(Persistence::Final).given(Circumstance::MayBeIntended))
}

fn check(
    name: Name,
    group: &ConsumerGroup,
    id: MemberId,
    member: &GroupMember,
    state: &State,
    out: &mut impl FailureSink,
) {
    if group.has_workers || !is_silent(member, state) {
        return;
    }
    // The machine of a consumer may vanish without closing its connections. Others then take its partitions.
    let has_others = group.members.is_any_live_except(Some(id), state.now);
    let failure = overdue_step(name, member).given_if(has_others, Circumstance::MayBeIntended);
    if let Some(failure) = failure.without_gap(Component::Group(name), state) {
        out.stall(Component::Group(name), failure);
    }
}

/// Whether a member is connected and is not waiting for its coordinator, but its client has sent nothing to any group
/// since the member's last request.
fn is_silent(member: &GroupMember, state: &State) -> bool {
    let connection = state.connection(member.connection);
    let membership = state.clients.get(member.client).and_then(|client| client.membership);
    membership.is_some_and(|membership| membership.last_request <= member.last_request.pdu)
        && !connection.is_closed()
        && !state.has_lost_coordinator(member)
        && connection.is_complete_since(member.last_request.time)
        && !connection
            .exchanges
            .next_expected()
            .is_some_and(Exchange::waits_for_group)
        && state.awaited_by(member.client, member.last_request.time).is_none()
}

/// The failure of a silent member, which only counts once its next step is overdue.
fn overdue_step(name: Name, member: &GroupMember) -> Failure {
    let who = consumer(member.client);
    let seconds = Extent::Seconds;
    let (text, remedy, patience) = match member.last_error {
        Some(REBALANCE_IN_PROGRESS) => (
            say!(
                "{who} was told to rejoin group {group}, but has not joined for {seconds} s, although its connection is open",
                who,
                group = name,
                seconds
            ),
            "Check its log to see if it is still consuming. With Sarama, Consume() must be called again after each rebalance",
            MAX_NORMAL_WAIT,
        ),
        _ => (
            say!(
                "{who} has sent no heartbeat to group {group} for {seconds} s, although it has not left and its connection is open",
                who,
                group = name,
                seconds
            ),
            "Check its log to see if it is still consuming, whether its process or host is paused, and the network \
             between it and its coordinator",
            member.timeouts.session(),
        ),
    };
    // The session timeout may be longer than the default.
    let may_be_intended = member.last_error.is_none() && member.timeouts.session.is_none();
    Failure::new(&MEMBER_SILENT, member.last_request)
        .shown_by(member.last_request, "Last request of the consumer to its group")
        .saying(text, remedy)
        .of(Detail::Client(member.client))
        .lasting(Persistence::Held)
        .normal_for(patience)
        .given_if(may_be_intended, Circumstance::MayBeIntended)
}
