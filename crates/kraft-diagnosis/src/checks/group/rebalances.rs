//! A rebalance takes long, does not end, or keeps coming back.

use kraft_net::Exchange;
use kraft_protocol::schema::messages::{JOIN_GROUP_REQUEST, SYNC_GROUP_REQUEST};
use kraft_protocol::util::Name;
use kraft_state::thresholds::{
    EPISODE_GAP, MANY_REPEATS, MAX_NORMAL_WAIT, MIN_OUTAGE_TIME, MIN_SUSTAINED_TIME, REPEATED, STALE,
};
use kraft_state::{ClientOccurrences, ConsumerGroup, GroupMember, SERVING_CODES, State};

use crate::checks::context::Context;
use crate::checks::words::member_of;
use crate::{
    Argument, Circumstance, Component, Detail, Engine, Extent, Failure, FailureSink, Finalizer, Persistence, Recorder,
    Repeat, any_of, api_name, rules, say,
};

rules! {
    /// Fires when a JoinGroup request waits a long time for a successful response, or a group has been rebalancing for
    /// a sustained period without a successful SyncGroup when the capture ends. The coordinator may just be waiting for
    /// a busy member, for up to its `max.poll.interval.ms`.
    problem REBALANCE_STUCK = "rebalance_stuck", "Group does not finish its rebalance", state;
    /// Fires when a group's rebalance has lasted for a sustained period and is unfinished at the end of the capture,
    /// and the joining client's last JoinGroup or SyncGroup response has an error other than MEMBER_ID_REQUIRED,
    /// REBALANCE_IN_PROGRESS or UNKNOWN_MEMBER_ID.
    problem JOIN_REJECTED = "join_rejected", "Member's last JoinGroup or SyncGroup request has failed", state;
    /// Fires when a group rebalances many times in close succession over a sustained period, not counting rebalances in
    /// which the capture shows only first joins. This can be normal during a rolling deployment.
    problem REBALANCE_STORM = "rebalance_storm", "Group keeps rebalancing", state, consequence;
    /// Fires when consumers keep leaving a group soon after they have joined it, with new joins between the leaves.
    /// Leaves that are attributed to a poll timeout do not count. This is normal for short-lived jobs that share a
    /// group id.
    problem MEMBER_CHURN = "member_churn", "Consumers keep leaving their group soon after they have joined";
}

const WAITS_FOR_MEMBER: &str = "The coordinator waits for a member that has not rejoined: one that is busy (up to `max.poll.interval.ms`) or dead (up to `session.timeout.ms`)";
const SEE_LOGS: &str = "Check the logs of the member and of the group coordinator";
const NO_ASSIGNMENT: &str = "Members have joined, but none gets an assignment: check the group leader's log";

/// Checks how long a successful JoinGroup request has waited. The waits for one generation overlap, so they count
/// as one rebalance.
pub(super) fn on_joined(context: &Context, group: Name, out: &mut Recorder) {
    let facts = context.facts;
    let sent = facts.request.and_then(|pdu| context.state.capture.pdus.pdu_ref(pdu));
    let Some(sent) = sent.filter(|sent| facts.now - sent.time >= MIN_OUTAGE_TIME) else {
        return;
    };
    let text = say!(
        "Group {group} waited for a rebalance {long}",
        group,
        long = Extent::HowLong
    );
    let waited = say!(
        "JoinGroup has waited for {time}",
        time = Argument::Time(facts.now - sent.time)
    );
    let failure = Failure::new(&REBALANCE_STUCK, facts.pdu_ref())
        .shown_by(facts.pdu_ref(), waited)
        .saying(text, WAITS_FOR_MEMBER);
    out.past_failure(Component::Group(group), failure.since(sent).of_client(facts.client));
}

/// Counts a member that leaves soon after it has joined. A deployment replaces older members.
pub(super) fn on_leave(context: &Context, name: Name, member: &GroupMember, out: &mut Recorder) {
    let age = context.facts.now - member.began;
    let Some(group) = context.state.groups.all.get(&name) else {
        return;
    };
    if !member.is_join_captured || age > EPISODE_GAP {
        return;
    }
    let text = say!(
        "Consumers keep joining and leaving group {group}, {often}{common}",
        group = name,
        often = Extent::HowOften,
        common = Extent::InCommon
    );
    let remedy = "Each one makes the group rebalance. Find out what stops or restarts them: check the end of their logs and their liveness probes";

    let progress_at = if group.has_lag() {
        group.advanced_at
    } else {
        Some(context.facts.now)
    };
    // When a group is scaled up and down again, all members have joined before the first one leaves.
    let component = Component::Group(name);
    let first_leave = out
        .engine()
        .current(component, &MEMBER_CHURN)
        .map(|churn| churn.failure.first.at.time);
    let is_scaled_down = first_leave.is_none_or(|first_leave| member.began < first_leave);
    let failure = Failure::new(&MEMBER_CHURN, context.facts.pdu_ref())
        .saying(text, remedy)
        .looping(Repeat::new(progress_at).aged(age, "the join").explained(is_scaled_down))
        .of_client(member.client);
    out.failure(component, failure);
}

/// Checks for a storm right after a rebalance, and ends one when the group has been stable for a while.
pub(super) fn follow_storm(name: Name, group: &ConsumerGroup, state: &State, out: &mut Recorder) {
    let Some(series) = state.groups.rebalances.series(name) else {
        return;
    };
    let calm = state.now - series.all.last.time;
    if calm >= MAX_NORMAL_WAIT {
        out.recovery(Component::Group(name), Detail::Whole, any_of(&[&REBALANCE_STORM]));
    } else if calm < MIN_SUSTAINED_TIME
        && let Some(failure) = rebalance_storm(name, group, state)
    {
        out.stall(Component::Group(name), failure);
    }
}

/// Adds the groups whose rebalance does not end, or that keep rebalancing.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    for (name, group) in state.groups.current() {
        let rejection = last_rejection(name, group, out.engine());
        let stuck = stuck_rebalance(name, group, rejection, state);
        let open = stuck.and_then(|failure| out.absence(Component::Group(name), failure));
        if let (Some(mut open), Some(Rejection { requests, code, .. })) = (open, rejection) {
            open.inherit(requests, Detail::Key(name), |cause| {
                cause.origin.attributes.error == Some(code)
            });
        }
        if let Some(failure) = rebalance_storm(name, group, state) {
            out.stall(Component::Group(name), failure);
        }
    }
}

/// An error response that keeps a client out of its group.
#[derive(Clone, Copy)]
struct Rejection {
    /// The requests of the client with the API key `api`.
    requests: Component,
    api: i16,
    code: i64,
}

/// An error in the current rebalance that no success of the same API has followed. JoinGroup comes before SyncGroup.
fn last_rejection(name: Name, group: &ConsumerGroup, engine: &Engine) -> Option<Rejection> {
    let ClientOccurrences { occurrences, client } = group.rebalance?;
    [JOIN_GROUP_REQUEST.key, SYNC_GROUP_REQUEST.key]
        .into_iter()
        .find_map(|api| {
            let requests = Component::Client(client, Some(api));
            let episodes = engine.open_episodes(requests, Detail::Key(name)).iter();
            let last = &episodes.max_by_key(|episode| episode.failure.last.at.frame)?.failure;
            let code = last.attributes.error?;
            let is_rejected = last.last.at.frame >= occurrences.first.frame && !SERVING_CODES.contains(&code);
            is_rejected.then_some(Rejection { requests, api, code })
        })
}

/// The failure of a rebalance that has not ended, or for a client that does not get into the group in the first place.
fn stuck_rebalance(name: Name, group: &ConsumerGroup, rejection: Option<Rejection>, state: &State) -> Option<Failure> {
    let ClientOccurrences { occurrences, client } = group.rebalance?;
    if !state
        .connections_of(client)
        .all(|it| it.is_complete_since(occurrences.first.time))
    {
        return None;
    }
    let has_open_join = state.connections_of(client).any(|connection| {
        !connection.is_closed()
            && connection
                .exchanges
                .next_expected()
                .is_some_and(Exchange::waits_for_group)
    });
    let failure = if let Some(Rejection { api, code, .. }) = rejection {
        let text = say!(
            "{who} cannot join group {group}: its last {api} request got {error}",
            api = api_name(api),
            who = member_of(name, client, state),
            group = name,
            error = Argument::Error(code)
        );

        let mut failure = Failure::repeated(&JOIN_REJECTED, occurrences).saying(text, SEE_LOGS);
        failure.attributes.error = Some(code);
        failure
    } else {
        let text = say!(
            "Group {group} has not completed a rebalance in {seconds} s, so {client} gets no partitions",
            group = name,
            seconds = Extent::Seconds,
            client
        );
        let remedy = if has_open_join && (!group.has_completed_join || occurrences.duration() < STALE) {
            WAITS_FOR_MEMBER
        } else if group.has_completed_join {
            NO_ASSIGNMENT
        } else {
            SEE_LOGS
        };
        Failure::repeated(&REBALANCE_STUCK, occurrences)
            .shown_by(
                occurrences.first,
                "The group is rebalancing, and no SyncGroup succeeds after this",
            )
            .shown_by(occurrences.last, "The group is still rebalancing")
            .saying(text, remedy)
    };
    let persistence = if has_open_join {
        Persistence::Held
    } else {
        Persistence::Final
    };
    Some(
        failure
            .of_client(client)
            .lasting(persistence)
            .normal_for(MAX_NORMAL_WAIT),
    )
}

/// The failure of a group that rebalances until the end. If it still makes progress, the reason may just be a rolling
/// deployment of its consumers.
fn rebalance_storm(name: Name, group: &ConsumerGroup, state: &State) -> Option<Failure> {
    let series = state.groups.rebalances.series(name)?;
    // First joins do not make a storm, but the sentence counts them, as the tables do.
    let ClientOccurrences { occurrences, client } = series.of_members?;
    if occurrences.count < MANY_REPEATS || !occurrences.is_ongoing(state.now) {
        return None;
    }
    let advances = group.is_caught_up() || group.advanced_at.is_some_and(|at| state.now - at < MAX_NORMAL_WAIT);
    // In a rolling restart, each member comes back once.
    let membership = group
        .last_joined
        .and_then(|client| state.clients.get(client)?.membership);
    let keeps_returning = membership.is_some_and(|membership| membership.join_count > REPEATED);
    let may_be_deployed = advances && !keeps_returning;
    let text = if may_be_deployed {
        say!(
            "Group {group} has rebalanced {often}",
            group = name,
            often = Extent::HowOften
        )
    } else {
        say!(
            "Group {group} keeps rebalancing, {often}",
            group = name,
            often = Extent::HowOften
        )
    };
    let remedy = "The table of rebalances (--table rebalances) shows which member starts each one";
    let progress_at = if advances { Some(series.all.last.time) } else { None };
    let failure = Failure::repeated(&REBALANCE_STORM, series.all)
        .saying(text, remedy)
        .stuck_in(Repeat::new(progress_at))
        .of_client(client);
    let time_of_first_joins = series.all.duration() - occurrences.duration();
    Some(
        failure
            .normal_for(MAX_NORMAL_WAIT + time_of_first_joins)
            .given_if(may_be_deployed, Circumstance::MakesProgress),
    )
}
