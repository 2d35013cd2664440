//! Rules for members of groups that get no work done: they have no partitions, do not fetch them, or their group does not come to rest.

use foldhash::HashMap;

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::{Note, Warn};
use crate::bytes::name::Name;
use crate::bytes::pdu::PduRef;

use crate::bytes::time::Timestamp;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::rule::{Depth, Rule, Tier};
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::Who;
use crate::net::correlation::Exchange;
use crate::rules::stages::{LASTING, NOTABLE, SEVERAL};
use crate::rules::words::consumer;
use crate::schema::Direction;
use crate::schema::messages::FETCH_REQUEST;
use crate::state::State;
use crate::state::client::Client;
use crate::state::connection::Connection;
use crate::state::group::{ClientOccurrences, ConsumerGroup, GroupMember};
use crate::state::occurrences::Occurrences;

/// Finds members that have partitions and do not fetch them.
pub(crate) static IDLE: EndCheck = EndCheck {
    rule: Rule::new(
        "member_idle",
        Warn,
        Sequence,
        "Consumer sends heartbeats but does not fetch",
    )
    .symptom()
    .depth(Depth::Client),
    look: |state, _| idle(state, true),
};
/// Finds those of which that is not sure yet.
pub(crate) static PAUSES: EndCheck = EndCheck {
    rule: note("member_paused", "Capture ends while a consumer does not fetch").symptom(),
    look: |state, _| idle(state, false),
};
/// Finds members without partitions.
pub(crate) static SPARE: EndCheck = EndCheck {
    rule: note("member_without_partition", "Consumer has no partition"),
    look: spare,
};
/// Finds rebalances that do not end.
pub(crate) static REBALANCE_HANGS: EndCheck = EndCheck {
    rule: Rule::new("rebalance_stuck", Warn, Sequence, "Group does not finish its rebalance")
        .symptom()
        .depth(Depth::Group),
    look: rebalance_hangs,
};
/// Finds groups that rebalance until the end.
pub(crate) static RESTLESS: EndCheck = EndCheck {
    rule: Rule::new("rebalance_storm", Warn, Sequence, "Group keeps rebalancing")
        .symptom()
        .depth(Depth::Group),
    look: |state, _| restless(state, true),
};
/// Finds those that get on all the same.
pub(crate) static BUSY: EndCheck = EndCheck {
    rule: note("frequent_rebalances", "Group rebalances often").symptom(),
    look: |state, _| restless(state, false),
};
/// Finds groups whose members have all ended without leaving.
pub(crate) static DESERTED: EndCheck = EndCheck {
    rule: Rule::new("group_abandoned", Warn, Sequence, "Group has lost its last consumer")
        .symptom()
        .depth(Depth::Client),
    look: deserted,
};

const fn note(name: &'static str, summary: &'static str) -> Rule {
    Rule::new(name, Note, Sequence, summary)
        .tier(Tier::Note)
        .depth(Depth::Client)
}

/// The members of all groups that are not being rebalanced.
fn members(state: &State) -> impl Iterator<Item = (Name, &GroupMember)> {
    let stable = state.groups.iter().filter(|(_, group)| group.rebalance.is_none());
    stable.flat_map(|(name, group)| group.live_members(state.now).map(move |member| (name, member)))
}

/// Whether the capture would have the Fetch requests of a client. That of one broker lacks those that go to others.
fn would_show_fetches(key: ClientKey, client: &Client, member: &GroupMember, state: &State) -> bool {
    let since_assigned = client
        .fetches
        .filter(|it| member.assigned.is_none_or(|(_, seen)| seen.pdu < it.last.pdu));
    let has_stayed = since_assigned
        .and_then(|it| it.connection)
        .is_some_and(|on| !state.connection(on).is_closed());
    let mut servers = state.connections_of(key).filter_map(|connection| connection.server());
    let has_several = servers.next().is_some_and(|first| servers.any(|other| other != first));
    has_stayed || has_several || client.brokers.as_ref().is_some_and(|brokers| brokers.count == 1)
}

/// The time in which a member has neither fetched nor committed more, and whether that is too long for sure.
fn pause(member: &GroupMember, state: &State) -> Option<(Occurrences<PduRef>, bool)> {
    let key = member.client;
    let client = state.clients.get(member.client)?;
    let signs = [
        client.fetches.map(|it| it.last),
        member.assigned.map(|(_, seen)| seen),
        member.last_advance,
    ];
    let pause = Occurrences::spanning(
        signs.into_iter().flatten().max_by_key(|seen| seen.pdu)?,
        member.last_request,
    );
    if state.clock.is_interrupted_since(pause.first.frame) {
        return None;
    }
    // Some consumers take long for each batch.
    let is_unusual =
        pause.duration() >= NOTABLE && client.fetches.is_none_or(|it| pause.duration() >= it.longest_pause * 2);
    let has_partitions = member.assigned.map_or(
        member.last_advance.is_some() || client.group().is_some() && client.fetches.is_some(),
        |(count, _)| count > 0,
    );
    let waits = || {
        state.connections_of(key).any(|it| {
            !it.is_closed()
                && it
                    .exchanges
                    .next_expected()
                    .is_some_and(|call| call.api.0 == FETCH_REQUEST.key)
        })
    };
    let is_seen_whole = || {
        state
            .connections_of(key)
            .all(|it| it.is_closed() || !it.gaps.may_hide_response())
    };
    (is_unusual && has_partitions && is_seen_whole() && !waits()).then_some(())?;
    let is_seen = would_show_fetches(key, client, member, state);
    (is_seen || state.clients.last_traffic_at.is_none()).then_some((pause, is_seen && pause.duration() >= LASTING))
}

fn idle(state: &State, is_sure: bool) -> Vec<Conclusion> {
    let conclude = |(group, member): (Name, &GroupMember)| {
        let (pause, _) = pause(member, state).filter(|(_, is_too_long)| *is_too_long == is_sure)?;
        let who = consumer(member.client);
        let seconds = Argument::Measure(pause.duration().as_secs_f64() as i64);
        let cause = say!(
            "{who} sends heartbeats to group {group}, but the capture has no Fetch of it for the last {seconds} s",
            who,
            group,
            seconds
        );
        let remedy =
            "Has it paused its partitions, or does it hang on a record? See its log, and what its threads wait for";
        Some(Conclusion::of(Who::Client(member.client), pause, cause, remedy))
    };
    members(state).filter_map(conclude).collect()
}

fn spare(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |(group, member): (Name, &GroupMember)| {
        let (0, since) = member.assigned? else { return None };
        let seen = Some(Occurrences::spanning(since, member.last_request)).filter(|seen| seen.duration() >= NOTABLE)?;
        let cause = say!(
            "{who} has no partition in group {group}, so it gets no records",
            who = consumer(member.client),
            group
        );
        let remedy =
            "That is so if the group has more members than partitions, or if no topic matches the subscription";
        Some(Conclusion::of(Who::Client(member.client), seen, cause, remedy))
    };
    members(state).filter_map(conclude).collect()
}

fn rebalance_hangs(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |(name, group): (Name, &ConsumerGroup)| {
        let ClientOccurrences {
            occurrences: seen,
            client,
        } = group.rebalance?;
        let waits = state.connections_of(client).any(|it| {
            !it.is_closed()
                && !it.gaps.may_hide_response()
                && it.exchanges.next_expected().is_some_and(Exchange::waits_for_group)
        });
        let lasts = if waits {
            state.silence_since(seen.first.time)
        } else {
            seen.duration()
        };
        let seconds = Argument::Measure(lasts.as_secs_f64() as i64);
        let cause = say!(
            "Group {group} has not finished its rebalance in {seconds} s, so {client} gets no partitions",
            group = name,
            seconds,
            client
        );
        let remedy = match waits && seen.duration() < NOTABLE {
            true => {
                "It waits for a member that does not join again: one that is busy (up to `max.poll.interval.ms`) or dead (up to `session.timeout.ms`)"
            }
            false => {
                "Does its leader fail while it assigns the partitions? Check the members' logs, and the rebalance reasons in the coordinator's log"
            }
        };
        (lasts >= LASTING && state.connections_of(client).all(Connection::is_complete))
            .then(|| Conclusion::of(Who::Client(client), seen, cause, remedy))
    };
    state.groups.iter().filter_map(conclude).collect()
}

fn restless(state: &State, is_problem: bool) -> Vec<Conclusion> {
    /// Each consumer that is restarted makes at least two rebalances.
    const SOME: u32 = 5;
    let conclude = |(name, group): (Name, &ConsumerGroup)| {
        let ClientOccurrences {
            occurrences: seen,
            client,
        } = group.rebalances.filter(|rebalances| {
            rebalances.occurrences.duration() >= LASTING && rebalances.occurrences.is_ongoing(state.now)
        })?;
        let gets_on = group.lag() == Some(0) || group.advanced_at.is_some_and(|at| state.now - at < LASTING);
        // In a rolling restart, each member comes back once.
        let comes_back = || {
            group
                .last_joined
                .and_then(|it| state.clients.get(it)?.membership)
                .is_some_and(|it| it.join_count > SEVERAL)
        };
        let cause = say!(
            "Group {group} does not become stable: it keeps rebalancing",
            group = name
        );
        let remedy = "Unless its consumers are being deployed, look for one that keeps restarting or timing out, or that changes its subscription";
        (seen.count >= SOME && (!gets_on || comes_back()) == is_problem)
            .then(|| Conclusion::of(Who::Client(client), seen, cause, remedy))
    };
    state.groups.iter().filter_map(conclude).collect()
}

/// On the machine of a consumer, nobody sees who takes its place. A capture that has the writes of other machines is not from there.
fn deserted(state: &State, _: &Journal) -> Vec<Conclusion> {
    let mut writes: HashMap<TopicPartition, (Timestamp, Name)> = HashMap::default();
    for ((client, target), writing) in state.produced.iter() {
        writes.insert(target, (writing.last.time, client.host));
    }
    let conclude = |(name, group): (Name, &ConsumerGroup)| {
        let last = group
            .members
            .all()
            .values()
            .max_by_key(|member| member.last_request.pdu)
            .filter(|_| group.live_members(state.now).next().is_none())?;
        let has_ended = state.connection(last.connection).closed_by() == Some(Direction::Request);
        let is_written = |target: &TopicPartition| {
            writes.get(target).is_some_and(|(at, host)| {
                state.clock.observed_time(last.last_request.time, *at) >= LASTING && *host != last.client.host
            })
        };
        let target = group
            .partitions
            .all()
            .iter()
            .map(|(target, _)| target)
            .find(is_written)
            .filter(|_| has_ended)?;
        let cause = say!(
            "Group {group} has no consumer any more: {client} exited without leaving, while records are produced to {target}",
            group = name,
            client = last.client,
            target
        );
        Some(Conclusion::of(
            Who::Client(last.client),
            Occurrences::once(last.last_request),
            cause,
            "See its log, and start it again",
        ))
    };
    state.groups.iter().filter_map(conclude).collect()
}
