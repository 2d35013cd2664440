//! No member of a group owns a partition.

use std::collections::{BTreeMap, BTreeSet};

use foldhash::{HashMap, HashSet};
use kraft_protocol::util::{Name, PduRef, TimeDelta, Timestamp};
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::thresholds::{EPISODE_GAP, MAX_NORMAL_WAIT, STALE, WINDOW};
use kraft_state::{Assignment, ConsumerGroup, GroupMember, ProducedPartition, State};

use crate::{
    Circumstance, Component, Detail, Extent, Failure, FailureSink, Finalizer, Persistence, Recorder, any_of, rules, say,
};

rules! {
    /// Fires when a partition of a subscribed topic is missing from the group leader's assignment, or was added after
    /// the last rebalance, and stays so for a sustained period. New partitions normally wait for the leader's next
    /// metadata refresh, and a custom assignor may omit partitions on purpose.
    problem PARTITION_UNASSIGNED = "partition_unassigned", "Partition is assigned to no member of a group", state;
    /// Fires when the last captured member of a group has closed its coordinator connection without leaving, no live
    /// member remains, and much later another host still produces to a partition that the group consumed. This is
    /// normal for a batch job between its runs.
    problem GROUP_ABANDONED = "group_abandoned", "Group has lost its last consumer", state;
}

/// The maximum number of unassigned partitions that are reported for one topic of a group.
const MAX_UNASSIGNED: usize = 10;

/// The number of recently written partitions that are searched when a rebalance begins.
const MAX_SEARCHED: usize = 5000;
/// The number of partitions of the group among them that are checked then.
const MAX_CHECKED: usize = 200;

/// Adds the groups that leave records waiting.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    // A consumer that has exited early was no batch job if the next one keeps running.
    out.refute(&[&GROUP_ABANDONED], Circumstance::MayBeIntended, |episode| {
        let group = episode.component.group().and_then(|name| state.groups.all.get(&name));
        group.is_some_and(|group| {
            group
                .members
                .recent()
                .any(|(_, member)| !has_lived_at_most(member, WINDOW))
        })
    });

    let written = WrittenPartitions::new(state.partitions.produced.iter());
    for (name, group) in state.groups.current() {
        if let Some(abandoned) = Abandoned::find(name, group, &written, state) {
            out.stall(Component::Group(name), abandoned.until_end());
        }
        for (component, failure) in without_owner(name, group, &written, state) {
            out.stall(component, failure);
        }
    }
}

/// When a rebalance begins, records the stalls that it will end: a group without a consumer, and unassigned partitions.
pub(super) fn before_rebalance(name: Name, group: &ConsumerGroup, state: &State, out: &mut Recorder) {
    let last = state.groups.rebalances.series(name).map(|series| series.all.last);
    if group.members.all().is_empty() || last.is_some_and(|last| state.now - last.time < MAX_NORMAL_WAIT) {
        return;
    }
    let is_of_group = |target: &TopicPartition| {
        group.subscribed.get(&target.topic).is_some() || group.partitions.all().get(target).is_some()
    };
    let recent = state.partitions.produced.iter().rev().take(MAX_SEARCHED);
    let written = WrittenPartitions::new(recent.filter(|((_, target), _)| is_of_group(target)).take(MAX_CHECKED));

    let abandoned = Abandoned::find(name, group, &written, state);
    if let Some(failure) = abandoned.and_then(|it| it.until_join().without_gap(Component::Group(name), state)) {
        out.stall(Component::Group(name), failure);
    }
    for (component, failure) in without_owner(name, group, &written, state)
        .into_iter()
        .take(MAX_UNASSIGNED)
    {
        // Added partitions wait until the leader refreshes its metadata: by default, for up to five minutes.
        let may_await_refresh = failure.seen().duration() <= WINDOW;
        out.stall(
            component,
            failure.given_if(may_await_refresh, Circumstance::MayBeIntended),
        );
    }
}

/// Ends the time in which a group had no consumer.
pub(super) fn on_member(name: Name, out: &mut Recorder) {
    out.recovery(Component::Group(name), Detail::Whole, any_of(&[&GROUP_ABANDONED]));
}

/// The failures of the partitions that no member of a stable group has.
fn without_owner(
    name: Name,
    group: &ConsumerGroup,
    written: &WrittenPartitions,
    state: &State,
) -> Vec<(Component, Failure)> {
    let partitions = match &group.assignment {
        _ if group.rebalance.is_some() => None,
        Some(assignment) => unassigned(name, group, assignment, written, state),
        None => added_since_rebalance(name, group, state),
    };
    let mut failures = Vec::new();
    for (target, failure) in partitions.unwrap_or_default() {
        let component = Component::GroupPartition(name, target);
        if let Some(failure) = failure.without_gap(component, state) {
            failures.push((component, failure));
        }
    }
    failures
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
        "Partition {target} is not assigned to any member of group {group}, which has not consumed it for at least \
         {seconds} s",
        target,
        group,
        seconds = Extent::Seconds
    );
    let remedy = if is_topic_assigned {
        "Check whether the group leader knows this partition. It only sees new partitions after a metadata refresh"
    } else {
        "Compare the members' subscriptions: some libraries only assign the group leader's topics"
    };
    Failure::new(&PARTITION_UNASSIGNED, member.last_request)
        .saying(text, remedy)
        .since(since)
        .of_client(member.client)
        .lasting(Persistence::Final)
        .normal_for(STALE)
        .given_if(
            member.last_request.time - since.time < MAX_NORMAL_WAIT,
            Circumstance::Inconclusive,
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
    fn new<'a>(all: impl Iterator<Item = ((ClientKey, TopicPartition), &'a ProducedPartition)>) -> WrittenPartitions {
        let mut written = WrittenPartitions {
            first: BTreeMap::new(),
            last: HashMap::default(),
        };
        for ((client, target), produced) in all {
            let first = written.first.entry(target).or_insert(produced.first_response);
            *first = std::cmp::min_by_key(*first, produced.first_response, |response| response.pdu);
            let append = (produced.last.response.time, client.host);
            let last = written.last.entry(target).or_insert(append);
            *last = append.max(*last);
        }
        written
    }

    fn of_topic(&self, topic: Name) -> impl Iterator<Item = (TopicPartition, PduRef)> {
        let from_topic = self.first.range(TopicPartition::topic(topic)..);
        let of_topic = from_topic.take_while(move |(target, _)| target.topic == topic);
        of_topic.map(|(target, response)| (*target, *response))
    }
}

/// A group whose last member has disconnected without leaving.
struct Abandoned<'a> {
    group: Name,
    member: &'a GroupMember,
    /// A partition of the group to which records are still produced.
    target: TopicPartition,
}

impl<'a> Abandoned<'a> {
    /// Detects such a group. A capture taken on the consumer's host would not show a replacement on another host, so
    /// this requires Produce requests from another host in the capture.
    fn find(name: Name, group: &'a ConsumerGroup, written: &WrittenPartitions, state: &State) -> Option<Self> {
        let member = group.last_active_member()?;
        let has_exited = state.connection(member.connection).is_closed_by_client();
        if !has_exited || state.has_lost_coordinator(member) || group.live_members(state.now).next().is_some() {
            return None;
        }
        // Somebody has looked at a few records, with a group id that nobody will use again.
        let partitions = group.partitions.all();
        let has_committed = group.has_tried_commit || partitions.values().any(|it| it.committed.is_some());
        if !has_committed && group.members.all().len() == 1 && has_lived_at_most(member, EPISODE_GAP) {
            return None;
        }

        let is_still_written = |target: &TopicPartition| {
            let last = written.last.get(target);
            last.is_some_and(|(at, host)| {
                *at - member.last_request.time >= MAX_NORMAL_WAIT && *host != member.client.host
            })
        };
        let consumed = partitions.iter().filter(|(_, progress)| progress.is_consumed());
        let target = consumed.map(|(target, _)| target).find(is_still_written)?;
        Some(Abandoned {
            group: name,
            member,
            target,
        })
    }

    /// The failure at the end of the capture.
    fn until_end(&self) -> Failure {
        let text = say!(
            "Group {group} has no consumer left in the capture: {client} disconnected without leaving (last request \
             {seconds} s ago), and records are still produced to {target}",
            group = self.group,
            client = self.member.client,
            seconds = Extent::Seconds,
            target = self.target
        );
        self.failure().saying(text, "Check the consumer log, and restart it")
    }

    /// The failure when the next consumer joins. A batch job has no consumer between its runs.
    fn until_join(&self) -> Failure {
        let text = say!(
            "Group {group} had no consumer for {seconds} s after {client} disconnected without leaving, while \
             records were produced to {target}",
            group = self.group,
            client = self.member.client,
            seconds = Extent::Seconds,
            target = self.target
        );
        self.failure()
            .saying(text, "Unless it was stopped on purpose, see the end of its log")
            .given_if(has_lived_at_most(self.member, WINDOW), Circumstance::MayBeIntended)
    }

    fn failure(&self) -> Failure {
        Failure::new(&GROUP_ABANDONED, self.member.last_request)
            .shown_by(self.member.last_request, "Last request of the group's last member")
            .of_client(self.member.client)
            .lasting(Persistence::Held)
    }
}

/// Whether a member has sent its last request within this time after it joined.
fn has_lived_at_most(member: &GroupMember, time: TimeDelta) -> bool {
    member.is_join_captured && member.last_request.time - member.began <= time
}
