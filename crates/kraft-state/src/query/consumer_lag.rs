//! The consumer lag of a group, and its offsets in each partition, as far as they still hold at the latest frame.

use std::collections::BTreeSet;

use foldhash::HashMap;
use kraft_protocol::util::{ConnectionId, Name, Timestamp};

use crate::facts::group::GroupProtocol;
use crate::facts::{ClientKey, TopicPartition};
use crate::model::group::consumer_group::ConsumerGroup;
use crate::model::group::members::GroupMember;
use crate::model::group::progress::{GroupProgress, consumer_lag};
use crate::state::State;
use crate::thresholds::{MONITORING_INTERVAL, STALE};

/// The numbers of `kafka-consumer-groups.sh --describe` for one partition. Each is `None` if it is unknown or outdated.
#[derive(Clone, Copy, Debug, Default)]
pub struct CurrentOffsets {
    /// The committed offset, which is that of the next record to consume.
    pub committed: Option<i64>,
    /// The time of the last response with that offset, if the commits themselves are not captured.
    sampled_at: Option<Timestamp>,
    /// The time at which the committed offset has last advanced.
    pub advanced_at: Option<Timestamp>,
    /// The next offset to fetch.
    pub position: Option<i64>,
    /// The high watermark, whatever the isolation level is.
    pub log_end: Option<i64>,
    /// Whether `committed` holds for the time of `log_end`.
    has_lag: bool,
    /// The time of the last fetch.
    pub fetched_at: Option<Timestamp>,
}

impl CurrentOffsets {
    /// The offsets in `target`. The committed one only counts if it [is current](State::is_commit_current).
    pub fn new(
        target: TopicPartition,
        progress: &GroupProgress,
        is_commit_current: bool,
        state: &State,
    ) -> CurrentOffsets {
        let mut offsets = CurrentOffsets::default();
        offsets.add_fetch(target, progress, state);
        if is_commit_current {
            offsets.add_commit(progress);
        }
        offsets.add_listed_end(target, state);
        offsets
    }

    /// Adds the committed offset.
    fn add_commit(&mut self, progress: &GroupProgress) {
        if let Some(committed) = progress.committed {
            self.committed = Some(committed.offset);
            self.sampled_at = committed.by.map_or(Some(committed.response.time), |_| None);
            self.advanced_at = progress.advanced_at;
        }
    }

    /// Adds the position and the log end of the last fetch.
    fn add_fetch(&mut self, target: TopicPartition, progress: &GroupProgress, state: &State) {
        let (Some(fetch), Some(trend)) = (progress.last_fetch, progress.fetch_trend()) else {
            return;
        };
        let connection = state.connection(fetch.connection);
        let fetched_at = connection.last_fetch_of(fetch.key, trend.last.response.time);
        let is_refetching = state.is_refetching(fetch.client, target);
        self.position = if is_refetching { None } else { Some(trend.last.offset) };
        if state.is_fetch_recent(fetched_at, fetch.connection) {
            self.log_end = Some(fetch.high_watermark);
            self.has_lag = true;
        }
        self.fetched_at = Some(fetched_at);
    }

    /// Takes the log end from a ListOffsets response to anybody, unless the consumer's own fetches are recent. It only
    /// gives the lag if the committed offset is known for the same time.
    fn add_listed_end(&mut self, target: TopicPartition, state: &State) {
        let Some(listed) = state.partitions.log_ends.get(target).listed else {
            return;
        };
        let time = listed.response.time;
        let is_overtaken = self.fetched_at > Some(time) || self.committed > Some(listed.offset);
        if self.log_end.is_some() || is_overtaken || state.now - time > MONITORING_INTERVAL {
            return;
        }
        self.log_end = Some(listed.offset);
        self.has_lag = self.advanced_at <= Some(time) && self.sampled_at.is_none_or(|at| time - at <= STALE);
    }

    /// The consumer lag. `None` without a recent log end, or without a commit although the partition has had records.
    pub fn lag(&self) -> Option<i64> {
        if !self.has_lag {
            return None;
        }
        consumer_lag(self.log_end?, self.committed)
    }
}

impl State {
    /// The consumer lag of a group, for its row and its chart: the sum over the partitions in which it is known. It is
    /// only 0 if it is known in all, because that says that the group has caught up.
    pub fn lag_of(&self, group: Name) -> Option<i64> {
        let group = self.groups.all.get(&group)?;
        let members = group.members.by_client();
        let partitions = group.partitions.all().iter();
        let lags = partitions.filter_map(|(target, progress)| self.offsets_in(group, &members, target, progress).lag());
        let sum = lags.reduce(i64::saturating_add)?;
        if sum > 0 {
            return Some(sum);
        }

        let offsets_in = self.offsets_of(group);
        let is_known_in_all = self
            .partitions_of(group)
            .all(|target| offsets_in(target).lag().is_some());
        is_known_in_all.then_some(sum)
    }

    /// A function that returns the offsets of a group in a partition.
    pub fn offsets_of(&self, group: &ConsumerGroup) -> impl Fn(TopicPartition) -> CurrentOffsets {
        let members = group.members.by_client();
        let no_progress = GroupProgress::default();
        move |target| {
            let progress = group.partitions.all().get(&target).unwrap_or(&no_progress);
            self.offsets_in(group, &members, target, progress)
        }
    }

    /// The offsets of a group in a partition. They are unknown if its topic mixes two clusters.
    fn offsets_in(
        &self,
        group: &ConsumerGroup,
        members: &HashMap<ClientKey, &GroupMember>,
        target: TopicPartition,
        progress: &GroupProgress,
    ) -> CurrentOffsets {
        if self.names.namespaces().is_mixed(target.topic) {
            return CurrentOffsets::default();
        }
        let is_commit_current = self.is_commit_current(group, progress, members);
        CurrentOffsets::new(target, progress, is_commit_current, self)
    }

    /// The partitions that a group has used or was assigned, followed by all partitions of the topics that it has used
    /// or subscribes to. The result may contain duplicates.
    pub fn partitions_of(&self, group: &ConsumerGroup) -> impl Iterator<Item = TopicPartition> {
        let mut known: Vec<TopicPartition> = group.partitions.all().iter().map(|(target, _)| target).collect();
        let mut topics: BTreeSet<Name> = known.iter().map(|target| target.topic).collect();
        for member in group.live_members(self.now) {
            topics.extend(member.subscription.as_deref().unwrap_or_default());
            known.extend(member.partitions.as_deref().unwrap_or_default());
        }
        // Share groups and streams groups assign partitions in other ways.
        if matches!(group.protocol, Some(GroupProtocol::Share | GroupProtocol::Streams)) {
            topics.clear();
        }

        let of_topics = topics.into_iter().flat_map(|topic| {
            let size = self
                .partitions
                .topic_sizes
                .get(&topic)
                .map_or(0, |size| size.partitions);
            (0..size).map(move |index| TopicPartition {
                topic,
                partition: Some(index),
            })
        });
        known.into_iter().chain(of_topics)
    }

    /// Whether a log end that a reader last asked for at `fetched_at` still tells its lag. A reader that has stopped fetching
    /// does not see the records that were produced since. `connection` is that of its last response.
    pub fn is_fetch_recent(&self, fetched_at: Timestamp, connection: ConnectionId) -> bool {
        self.now - fetched_at <= STALE + self.connection(connection).fetch.config.max_wait
    }
}
