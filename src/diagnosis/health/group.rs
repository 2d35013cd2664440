//! A group works if its rebalances end, its members have partitions and fetch them, and each partition has a member.

use std::collections::{BTreeMap, BTreeSet};

use foldhash::{HashMap, HashSet};

use super::{MarksAtEnd, pdu_ref};
use crate::diagnosis::component::Component;
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::facts::errors::TopicPartition;
use crate::facts::fetch::FetchedPartition;
use crate::facts::group::{GroupRequest, GroupResponse, MemberAction, MemberId, PendingGroupRequest};
use crate::facts::message::{Facts, MessageContent};
use crate::findings::check::RuleContext;
use crate::net::correlation::Exchange;
use crate::rules::group::leaving::timed_out_members;
use crate::schema::Direction;
use crate::schema::messages::{
    FETCH_REQUEST, JOIN_GROUP_REQUEST, JOIN_GROUP_RESPONSE, LIST_OFFSETS_REQUEST, SHARE_GROUP_HEARTBEAT_RESPONSE,
};
use crate::state::State;
use crate::state::client::Client;
use crate::state::connection::Connection;
use crate::state::group::{Assignment, ClientOccurrences, ConsumerGroup, GroupMember};
use crate::thresholds::{LONG, MANY_REBALANCES, PATIENCE, REPEATED, STALE};
use crate::util::name::{Name, NameKind};
use crate::util::pdu::PduRef;
use crate::util::time::Timestamp;

/// The maximum number of unassigned partitions that are reported for one topic of a group.
const MAX_UNASSIGNED: usize = 10;

/// Processes a message of a member.
pub(super) fn on_message(facts: &RuleContext, marks: &mut Marks, state: &State) {
    for (group, client) in timed_out_members(facts) {
        let failure = Failure::new(Symptom::MemberTimedOut { client }, facts.pdu_ref()).of_client(client);
        marks.episode(
            Component::Group(group),
            failure.lasting(Persistence::Final).setback(),
            &state.clock,
        );
    }
    match (facts.content, facts.request_info.group_request()) {
        (MessageContent::GroupRequest(request), _) => on_request(facts, request, marks, state),
        (MessageContent::GroupResponse(response), Some(request)) => {
            on_response(facts, request, response, marks, state);
        }
        (MessageContent::Fetched(partitions), _) => {
            for fetched in partitions {
                if let Some((group, failure)) = read_again(facts, fetched, state) {
                    marks.failure(Component::GroupPartition(group, fetched.target), failure, &state.clock);
                }
            }
        }
        _ => {}
    }
}

/// Records a consumer that joins again although nothing has asked it to.
fn on_request(facts: &Facts, request: &GroupRequest, marks: &mut Marks, state: &State) {
    if request.action != MemberAction::Join {
        return;
    }
    let group = state.names.intern(NameKind::Group, request.group);
    let connection = state.connection(facts.connection);
    let was_settled = MemberId::of(request.member_id).is_some_and(|id| state.rebalances.is_settled(id));
    let has_left = connection.left_group == Some(group);
    let is_consumer = facts.kind.id != JOIN_GROUP_REQUEST.id || request.subscription().is_some();
    if (was_settled || has_left) && is_consumer && connection.is_complete() {
        let failure = Failure::new(Symptom::UnpromptedRejoin, facts.pdu_ref()).of_client(facts.client);
        marks.episode(Component::Group(group), failure.setback(), &state.clock);
    }
}

fn on_response(
    facts: &Facts,
    request: &PendingGroupRequest,
    response: &GroupResponse,
    marks: &mut Marks,
    state: &State,
) {
    let group = Component::Group(request.group);
    let (error, _) = response.error;
    if error != 0 {
        return;
    }
    if facts.kind.id == JOIN_GROUP_RESPONSE.id {
        on_joined(facts, request, response, marks, state);
        return;
    }
    marks.success(group);

    let Some(member) = state.member(request.group, request.member) else {
        return;
    };
    if facts.kind.id == SHARE_GROUP_HEARTBEAT_RESPONSE.id || !facts.is_complete {
        return;
    }
    let assigned = response.assigned_partitions(facts.kind, &state.names);
    let new_count = assigned.map(|partitions| partitions.len() as u32);
    let is_of_member = |episode: Failure| episode.client == Some(facts.client);
    if new_count > Some(0) && marks.current(group).any(is_of_member) {
        marks.recovery(group, facts.pdu_ref(), &state.clock, |symptom| {
            symptom == Symptom::MemberWithoutPartition
        });
    }
    if new_count.or(member.assigned.map(|(count, _)| count)) == Some(0) {
        let failure = Failure::new(Symptom::MemberWithoutPartition, facts.pdu_ref()).of_client(facts.client);
        marks.failure(group, failure.normal_for(STALE).may_be_intended(true), &state.clock);
    }
}

/// Adds the groups that do not come to rest, and those that leave records waiting.
pub(super) fn at_end(end: &mut MarksAtEnd) {
    let state = end.state;
    reopen_timeouts(end);
    let written = WrittenPartitions::new(state);
    for (name, group) in state.groups.iter() {
        let failures = [
            stuck_rebalance(group, state),
            rebalance_storm(name, group, state),
            abandoned(group, &written, state),
        ];
        for failure in failures.into_iter().flatten() {
            end.failure(Component::Group(name), failure);
        }
        if group.rebalance.is_some() {
            continue;
        }
        if let Some(failure) = group
            .live_members(state.now)
            .find_map(|member| idle_member(member, state))
        {
            end.failure(Component::Group(name), failure);
        }
        let unassigned = match &group.assignment {
            Some(assignment) => unassigned(group, assignment, &written, state),
            None => added_since_rebalance(name, group, state),
        };
        for (target, failure) in unassigned.unwrap_or_default() {
            end.failure(Component::GroupPartition(name, target), failure);
        }
    }
}

/// The partitions of subscribed topics that the leader of a group has given to nobody. Returns `None` if the group
/// has no members.
fn unassigned(
    group: &ConsumerGroup,
    assignment: &Assignment,
    written: &WrittenPartitions,
    state: &State,
) -> Option<Vec<(TopicPartition, Failure)>> {
    let member = group.last_active_member()?;
    let (_, assigned_at) = assignment.by;
    let assigned_topics: HashSet<Name> = assignment.partitions.iter().map(|target| target.topic).collect();
    let is_left_out = |(target, _): &(TopicPartition, PduRef)| !assignment.partitions.contains(target);

    let mut failures = Vec::new();
    for (topic, ()) in group.subscribed.iter() {
        let is_topic_assigned = assigned_topics.contains(&topic);
        let mut left_out: BTreeMap<_, _> = written
            .of_topic(topic)
            .filter(is_left_out)
            .take(MAX_UNASSIGNED)
            .collect();
        if let (true, Some(size)) = (is_topic_assigned, state.topic_sizes.get(&topic)) {
            left_out.extend(size.partitions_from(0, topic).filter(is_left_out).take(MAX_UNASSIGNED));
        }
        for (target, known_since) in left_out {
            let since = std::cmp::max_by_key(assigned_at, known_since, |pdu| pdu.pdu);
            failures.push((target, unassigned_since(since, is_topic_assigned, member)));
        }
    }
    Some(failures)
}

/// The partitions that were added to the topics of a group after its last rebalance, so that no member can have
/// them. Returns `None` if the group has no members.
fn added_since_rebalance(name: Name, group: &ConsumerGroup, state: &State) -> Option<Vec<(TopicPartition, Failure)>> {
    let member = group.last_active_member()?;
    let rebalanced = state.rebalances.series(name).map(|series| series.all.last.pdu);
    let assigned = member.assigned.map(|(_, response)| response.pdu);
    let known_since = member.first_request.max(rebalanced.max(assigned).unwrap_or_default());
    let consumed = group.partitions.all();
    let topics: BTreeSet<Name> = consumed.iter().map(|(target, _)| target.topic).collect();

    let mut failures = Vec::new();
    for topic in topics {
        let size = state
            .topic_sizes
            .get(&topic)
            .filter(|size| size.since.pdu > known_since);
        let Some((size, before)) = size.and_then(|size| Some((size, size.before?))) else {
            continue;
        };
        let added = size.partitions_from(before, topic).take(MAX_UNASSIGNED);
        for (target, since) in added.filter(|(target, _)| consumed.get(target).is_none()) {
            failures.push((target, unassigned_since(since, true, member)));
        }
    }
    Some(failures)
}

/// Reopens the episodes of the consumers that have timed out, and have not been a stable member since.
fn reopen_timeouts(end: &mut MarksAtEnd) {
    let state = end.state;
    for history in end.symptoms.values_mut().flat_map(|symptoms| &mut symptoms.0) {
        let Some(Symptom::MemberTimedOut { client }) = history.past.map(|past| past.total.symptom) else {
            continue;
        };
        let membership = state.clients.get(client).and_then(|client| client.membership);
        if !membership.is_some_and(|membership| membership.is_stable(state.now)) {
            history.reopen();
        }
    }
}

/// The mark for a partition that no member has had from `since` to the last request of the most recent `member`.
fn unassigned_since(since: PduRef, is_topic_assigned: bool, member: &GroupMember) -> Failure {
    Failure::new(Symptom::PartitionUnassigned { is_topic_assigned }, member.last_request)
        .since(since)
        .of_client(member.client)
        .lasting(Persistence::Final)
        .normal_for(STALE)
        .uncertain(member.last_request.time - since.time < PATIENCE)
}

/// Records a JoinGroup request that has waited for long, and the members that the coordinator has dropped.
fn on_joined(facts: &Facts, request: &PendingGroupRequest, response: &GroupResponse, marks: &mut Marks, state: &State) {
    let group = Component::Group(request.group);
    let sent = facts.request.and_then(|pdu| pdu_ref(pdu, state));
    if let Some(sent) = sent.filter(|sent| facts.now - sent.time >= LONG) {
        let failure = Failure::new(Symptom::RebalanceStuck { is_waiting: true }, facts.pdu_ref());
        marks.episode(group, failure.since(sent).of_client(facts.client), &state.clock);
    }

    let Some(known) = state.groups.get(&request.group) else {
        return;
    };
    if let Some((_, member)) = known.unlisted_members(response.listed_members(facts.kind)).next() {
        let failure = Failure::new(Symptom::MemberDropped, facts.pdu_ref()).of_client(member.client);
        marks.episode(group, failure.setback(), &state.clock);
    }
}

/// The mark for a new process of a group without commits that starts at records which the group has had before.
fn read_again(facts: &Facts, fetched: &FetchedPartition, state: &State) -> Option<(Name, Failure)> {
    let resuming = state.consumed.get(&(facts.client, fetched.target))?.resuming?;
    let progress = state
        .groups
        .get(&resuming.group)?
        .partitions
        .all()
        .get(&fetched.target)?;
    let earlier = progress.restarts.as_deref()?.starts.occurrences.last;
    let reached = progress.fetch_trend?.last;
    let end = reached.offset.min(fetched.end_offset);
    if resuming.committed.is_some() || reached.time - earlier.time < STALE || end <= fetched.fetch_offset {
        return None;
    }
    let symptom = Symptom::ReadAgain {
        records: end.abs_diff(fetched.fetch_offset),
    };
    let failure = Failure::new(symptom, facts.pdu_ref()).of_client(facts.client);
    Some((
        resuming.group,
        failure.lasting(Persistence::Damage).may_be_intended(true),
    ))
}

/// The mark for a rebalance that has not ended, or for a client that does not get into the group in the first place.
fn stuck_rebalance(group: &ConsumerGroup, state: &State) -> Option<Failure> {
    let ClientOccurrences { occurrences, client } = group.rebalance?;
    if !state.connections_of(client).all(Connection::is_complete) {
        return None;
    }
    let has_open_join = state.connections_of(client).any(|connection| {
        !connection.is_closed()
            && connection
                .exchanges
                .next_expected()
                .is_some_and(Exchange::waits_for_group)
    });
    let symptom = match group.rejected_join {
        Some((rejected, code)) if rejected == client => Symptom::JoinRejected { code },
        _ => Symptom::RebalanceStuck {
            is_waiting: has_open_join && occurrences.duration() < STALE,
        },
    };
    let persistence = if has_open_join {
        Persistence::Held
    } else {
        Persistence::Final
    };
    let failure = Failure::repeated(symptom, occurrences).of_client(client);
    Some(failure.lasting(persistence).normal_for(PATIENCE))
}

/// The mark for a group that rebalances until the end. While it advances, its consumers may just be deployed.
fn rebalance_storm(name: Name, group: &ConsumerGroup, state: &State) -> Option<Failure> {
    let series = state.rebalances.series(name)?;
    // First joins do not make a storm, but the sentence counts them, as the tables do.
    let ClientOccurrences { occurrences, client } = series.of_members?;
    if occurrences.count < MANY_REBALANCES || !occurrences.is_ongoing(state.now) {
        return None;
    }
    let advances = group.is_caught_up() || group.advanced_at.is_some_and(|at| state.now - at < PATIENCE);
    // In a rolling restart, each member comes back once.
    let membership = group
        .last_joined
        .and_then(|client| state.clients.get(client)?.membership);
    let keeps_returning = membership.is_some_and(|membership| membership.join_count > REPEATED);
    let failure = Failure::repeated(Symptom::RebalanceStorm, series.all).of_client(client);
    let time_of_first_joins = series.all.duration() - occurrences.duration();
    Some(
        failure
            .lasting(Persistence::Final)
            .normal_for(PATIENCE + time_of_first_joins)
            .uncertain(advances && !keeps_returning),
    )
}

/// The partitions to which records were produced.
struct WrittenPartitions {
    /// The first Produce response for each partition.
    first: BTreeMap<TopicPartition, PduRef>,
    /// The last append to each partition: its time, and the host of its producer.
    last: HashMap<TopicPartition, (Timestamp, Name)>,
}

impl WrittenPartitions {
    fn new(state: &State) -> WrittenPartitions {
        let mut written = WrittenPartitions {
            first: BTreeMap::new(),
            last: HashMap::default(),
        };
        for ((client, target), produced) in state.produced.iter() {
            let first = written.first.entry(target).or_insert(produced.first_response);
            *first = std::cmp::min_by_key(*first, produced.first_response, |response| response.pdu);
            written.last.insert(target, (produced.last.time, client.host));
        }
        written
    }

    fn of_topic(&self, topic: Name) -> impl Iterator<Item = (TopicPartition, PduRef)> {
        let from_topic = self.first.range(TopicPartition::topic(topic)..);
        let of_topic = from_topic.take_while(move |(target, _)| target.topic == topic);
        of_topic.map(|(target, response)| (*target, *response))
    }
}

/// The mark for a group whose last member has exited without leaving. On the machine of a consumer, nobody sees who takes
/// its place, so the capture must have the Produce requests of another machine.
fn abandoned(group: &ConsumerGroup, written: &WrittenPartitions, state: &State) -> Option<Failure> {
    let last = group.last_active_member()?;
    let has_exited = state.connection(last.connection).closed_by() == Some(Direction::Request);
    if !has_exited || group.live_members(state.now).next().is_some() {
        return None;
    }
    let is_still_written = |target: &TopicPartition| {
        written.last.get(target).is_some_and(|(at, host)| {
            state.clock.observed_time(last.last_request.time, *at) >= PATIENCE && *host != last.client.host
        })
    };
    let target = group
        .partitions
        .all()
        .iter()
        .map(|(target, _)| target)
        .find(is_still_written)?;
    let failure = Failure::new(Symptom::GroupAbandoned { target }, last.last_request).of_client(last.client);
    Some(failure.lasting(Persistence::Held))
}

/// The mark for a member that has partitions, but has neither fetched nor advanced its commits for unusually long.
fn idle_member(member: &GroupMember, state: &State) -> Option<Failure> {
    let client = state.clients.get(member.client)?;
    let signs_of_work = [
        client.fetches.map(|fetches| fetches.last),
        member.assigned.map(|(_, response)| response),
        member.last_advance,
    ];
    let since = signs_of_work.into_iter().flatten().max_by_key(|sign| sign.pdu)?;
    let pause = member.last_request.time - since.time;
    // Some consumers take long for each batch.
    let is_usual = pause < STALE || client.fetches.is_some_and(|fetches| pause < fetches.longest_pause * 2);
    let has_partitions = match member.assigned {
        Some((count, _)) => count > 0,
        None => member.last_advance.is_some() || (client.group().is_some() && client.fetches.is_some()),
    };
    let may_be_fetching = state.connections_of(member.client).any(|connection| {
        let is_fetch = |request: &Exchange<_>| request.api.0 == FETCH_REQUEST.key;
        let has_open_fetch = connection.exchanges.next_expected().is_some_and(is_fetch);
        !connection.is_closed() && (has_open_fetch || connection.gaps.may_hide_response())
    });
    if is_usual || !has_partitions || may_be_fetching || state.clock.is_interrupted_since(since.frame) {
        return None;
    }

    let is_visible = would_show_fetches(client, member, state);
    if !is_visible && state.clients.last_traffic_at.is_some() {
        return None;
    }
    let failure = Failure::new(Symptom::MemberIdle, member.last_request)
        .since(since)
        .of_client(member.client);
    Some(
        failure
            .lasting(Persistence::Final)
            .may_be_intended(true)
            .uncertain(!is_visible || (pause < PATIENCE && client.fetches.is_some())),
    )
}

/// Whether the capture would have the Fetch requests of a member. That of one broker lacks those that go to others.
fn would_show_fetches(client: &Client, member: &GroupMember, state: &State) -> bool {
    let is_of_assignment = |response: PduRef| member.assigned.is_none_or(|(_, assigned)| assigned.pdu < response.pdu);
    let last_connection = client
        .fetches
        .filter(|fetches| is_of_assignment(fetches.last))
        .and_then(|fetches| fetches.connection);
    let has_stayed = last_connection.is_some_and(|id| !state.connection(id).is_closed());

    let mut servers = state.connections_of(member.client).filter_map(Connection::server);
    let has_several_brokers = servers.next().is_some_and(|first| servers.any(|other| other != first));
    // Only the leader of a partition is asked for its offsets.
    let is_at_leader = state
        .activity_of(client)
        .any(|(connection, work)| work.api.0 == LIST_OFFSETS_REQUEST.key && !connection.is_closed());
    has_stayed
        || is_at_leader
        || has_several_brokers
        || client.brokers.as_ref().is_some_and(|brokers| brokers.count == 1)
}
