//! No member of a group owns a partition.

use std::collections::{BTreeMap, BTreeSet};

use foldhash::{HashMap, HashSet};

use crate::diagnosis::component::Component;
use crate::diagnosis::episode::{Failure, Persistence};
use crate::diagnosis::recorder::Recorder;
use crate::diagnosis::rule::rules;
use crate::diagnosis::sentence::{Extent, say};
use crate::facts::errors::TopicPartition;
use crate::schema::Direction;
use crate::state::State;
use crate::state::group::{Assignment, ConsumerGroup, GroupMember};
use crate::thresholds::{PATIENCE, STALE};
use crate::util::name::Name;
use crate::util::pdu::PduRef;
use crate::util::time::Timestamp;

rules! {
    symptom PARTITION_UNASSIGNED = "partition_unassigned", "Partition is assigned to no member of a group", state;
    symptom GROUP_ABANDONED = "group_abandoned", "Group has lost its last consumer", state;
}

/// The maximum number of unassigned partitions that are reported for one topic of a group.
const MAX_UNASSIGNED: usize = 10;

/// Adds the groups that leave records waiting.
pub(super) fn at_end(state: &State, out: &mut Recorder) {
    let written = WrittenPartitions::new(state);
    for (name, group) in state.groups.current() {
        if let Some(failure) = abandoned(name, group, &written, state) {
            out.failure(Component::Group(name), failure);
        }
        let unassigned = match &group.assignment {
            _ if group.rebalance.is_some() => continue,
            Some(assignment) => unassigned(name, group, assignment, &written, state),
            None => added_since_rebalance(name, group, state),
        };
        for (target, failure) in unassigned.unwrap_or_default() {
            out.absence(Component::GroupPartition(name, target), failure);
        }
    }
}

/// The partitions of subscribed topics that the leader of a group has given to nobody. Returns `None` if the group
/// has no members.
fn unassigned(
    name: Name,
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
        if let (true, Some(size)) = (is_topic_assigned, state.partitions.topic_sizes.get(&topic)) {
            left_out.extend(size.partitions_from(0, topic).filter(is_left_out).take(MAX_UNASSIGNED));
        }
        for (target, known_since) in left_out {
            let since = std::cmp::max_by_key(assigned_at, known_since, |pdu| pdu.pdu);
            failures.push((target, unassigned_since(name, target, since, is_topic_assigned, member)));
        }
    }
    Some(failures)
}

/// The partitions that were added to the topics of a group after its last rebalance, so that no member can have
/// them. Returns `None` if the group has no members.
fn added_since_rebalance(name: Name, group: &ConsumerGroup, state: &State) -> Option<Vec<(TopicPartition, Failure)>> {
    let member = group.last_active_member()?;
    let rebalanced = state.groups.rebalances.series(name).map(|series| series.all.last.pdu);
    let assigned = member.assigned.map(|(_, response)| response.pdu);
    let known_since = member.first_request.max(rebalanced.max(assigned).unwrap_or_default());
    let consumed = group.partitions.all();
    let in_use = consumed.iter().filter(|(_, progress)| progress.is_consumed());
    let topics: BTreeSet<Name> = in_use.map(|(target, _)| target.topic).collect();

    let mut failures = Vec::new();
    for topic in topics {
        let size = state
            .partitions
            .topic_sizes
            .get(&topic)
            .filter(|size| size.since.pdu > known_since);
        let Some((size, before)) = size.and_then(|size| Some((size, size.before?))) else {
            continue;
        };
        let added = size.partitions_from(before, topic).take(MAX_UNASSIGNED);
        for (target, since) in added.filter(|(target, _)| consumed.get(target).is_none()) {
            failures.push((target, unassigned_since(name, target, since, true, member)));
        }
    }
    Some(failures)
}

/// The failure of a partition that no member has had from `since` to the last request of the most recent `member`.
fn unassigned_since(
    group: Name,
    target: TopicPartition,
    since: PduRef,
    is_topic_assigned: bool,
    member: &GroupMember,
) -> Failure {
    let text = say!(
        "Partition {target} is not assigned to any member of group {group}, so its records have not been consumed for {seconds} s",
        target,
        group,
        seconds = Extent::Seconds
    );
    let remedy = if is_topic_assigned {
        "Check whether the leader of the group knows this partition. It learns of added ones when it refreshes its metadata"
    } else {
        "Compare the subscriptions of the members: some libraries only assign the topics of the group's leader"
    };
    Failure::new(&PARTITION_UNASSIGNED, member.last_request)
        .saying(text, remedy)
        .since(since)
        .of_client(member.client)
        .lasting(Persistence::Final)
        .normal_for(STALE)
        .uncertain(member.last_request.time - since.time < PATIENCE)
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
        for ((client, target), produced) in state.partitions.produced.iter() {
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

/// The failure of a group whose last member has exited without leaving. On the machine of a consumer, nobody sees who takes
/// its place, so the capture must have the Produce requests of another machine.
fn abandoned(name: Name, group: &ConsumerGroup, written: &WrittenPartitions, state: &State) -> Option<Failure> {
    let last = group.last_active_member()?;
    let has_exited = state.connection(last.connection).closed_by() == Some(Direction::Request);
    if !has_exited || state.has_lost_coordinator(last) || group.live_members(state.now).next().is_some() {
        return None;
    }
    let is_still_written = |target: &TopicPartition| {
        written
            .last
            .get(target)
            .is_some_and(|(at, host)| *at - last.last_request.time >= PATIENCE && *host != last.client.host)
    };
    let target = group
        .partitions
        .all()
        .iter()
        .filter(|(_, progress)| progress.is_consumed())
        .map(|(target, _)| target)
        .find(is_still_written)?;
    let text = say!(
        "Group {group} has no consumer any more: {client} exited without leaving {seconds} s ago, while records are produced to {target}",
        group = name,
        client = last.client,
        seconds = Extent::Seconds,
        target
    );
    let remedy = "See its log, and start it again";
    let failure = Failure::new(&GROUP_ABANDONED, last.last_request)
        .saying(text, remedy)
        .of_client(last.client);
    Some(failure.lasting(Persistence::Held))
}
