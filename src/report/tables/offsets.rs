//! The offsets table: the progress of each group in each partition, including those that no member fetches.

use std::collections::{BTreeMap, BTreeSet};

use super::counters::is_recent;
use super::table::Table;
use crate::analysis::Analysis;
use crate::diagnosis::sentence::Argument;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::report::row_entries::RowOwner;
use crate::report::rows::MAX_ROWS;
use crate::report::rows::{
    Column, CountedRows, Row, TableContext, TableSection, cluster, optional_timestamp, status, text, total,
    write_client, write_filter, write_name,
};
use crate::report::scope::Labels;
use crate::report::selection::TappedPdu;
use crate::state::State;
use crate::state::group::{ConsumerGroup, GroupProgress, consumer_lag};
use crate::thresholds::{MONITORING_INTERVAL, STALE};
use crate::util::name::Name;
use crate::util::time::Timestamp;

/// A group in a partition.
pub(super) struct OffsetRow {
    group: Name,
    /// The partition.
    pub(super) target: TopicPartition,
    /// The member to which the partition is assigned, or else the consumer that has fetched it last.
    owner: Option<ClientKey>,
    committed: Option<i64>,
    /// The time of the last response with that offset, if the commits themselves are not captured.
    sampled_at: Option<Timestamp>,
    advanced_at: Option<Timestamp>,
    position: Option<i64>,
    /// The high watermark, as in `kafka-consumer-groups.sh`, whatever the isolation level is. `None` unless it is recent.
    log_end: Option<i64>,
    /// Whether `committed` holds for the time of `log_end`.
    has_lag: bool,
    fetched_at: Option<Timestamp>,
}

impl Row for OffsetRow {
    const NAME: &'static str = "offsets";
    const TITLE: &'static str = "Group offsets";
    const COLUMNS: &'static [Column<OffsetRow>] = &[
        text("Group", |row, analysis, out| write_name(Some(row.group), analysis, out)),
        status(),
        text("Partition", |row, analysis, out| {
            Argument::Target(row.target).write(&analysis.state.names, out);
        }),
        text("Owner", |row, analysis, out| {
            if let Some(owner) = row.owner {
                write_client(owner, analysis, out);
            }
        }),
        text("Client address", |row, analysis, out| {
            write_name(row.owner.map(|owner| owner.host), analysis, out);
        }),
        total("Committed", |row, _| row.committed),
        optional_timestamp("Last advance", |row| row.advanced_at),
        total("Position", |row, _| row.position),
        total("Log end", |row, _| row.log_end),
        total("Lag", |row, _| row.lag()),
        optional_timestamp("Last fetch", |row| row.fetched_at),
        text("Filter", |row, analysis, out| {
            write_filter("kraft.group_id", row.group, analysis, out);
        }),
        cluster(),
    ];

    fn owner(&self, _: &Analysis) -> Option<RowOwner> {
        Some(RowOwner::GroupPartition(self.group, self.target))
    }

    fn labels(&self, state: &State) -> Labels {
        Labels {
            client: self.owner,
            ..Labels::group(self.group).with_topic(self.target.topic, state)
        }
    }
}

impl OffsetRow {
    const fn new(group: Name, target: TopicPartition) -> OffsetRow {
        OffsetRow {
            group,
            target,
            owner: None,
            committed: None,
            sampled_at: None,
            advanced_at: None,
            position: None,
            log_end: None,
            has_lag: false,
            fetched_at: None,
        }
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
    fn add_fetch(&mut self, progress: &GroupProgress, analysis: &Analysis) {
        let (Some(fetch), Some(trend)) = (progress.last_fetch, progress.fetch_trend()) else {
            return;
        };
        let connection = analysis.state.connection(fetch.connection);
        let fetched_at = connection.last_fetch_of(fetch.key, trend.last.time);
        self.owner = Some(fetch.client);
        let is_refetching = analysis.state.is_refetching(fetch.client, self.target);
        self.position = if is_refetching { None } else { Some(trend.last.offset) };
        if is_recent(fetched_at, fetch.connection, analysis) {
            self.log_end = Some(fetch.high_watermark);
            self.has_lag = true;
        }
        self.fetched_at = Some(fetched_at);
    }

    /// Takes the log end from a ListOffsets response to anybody, unless the consumer's own fetches are recent. It only
    /// gives the lag if the committed offset is known for the same time.
    fn add_listed_end(&mut self, state: &State) {
        let Some(listed) = state.partitions.log_ends.get(self.target).listed else {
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
    pub(super) fn lag(&self) -> Option<i64> {
        if !self.has_lag {
            return None;
        }
        consumer_lag(self.log_end?, self.committed)
    }
}

/// All partitions of the topics that a group has fetched, committed, or subscribed to, in order.
pub(super) fn partitions_of(
    name: Name,
    group: &ConsumerGroup,
    analysis: &Analysis,
) -> impl Iterator<Item = Box<OffsetRow>> {
    // A tree of whole rows would take twice their memory.
    let new_row = |target: &TopicPartition| Box::new(OffsetRow::new(name, *target));
    let members = group.members.by_client();
    let mut rows = BTreeMap::new();
    for (target, progress) in group.partitions.all().iter() {
        let row = rows.entry(target).or_insert_with_key(new_row);
        row.add_fetch(progress, analysis);
        if analysis.state.is_commit_current(group, progress, &members) {
            row.add_commit(progress);
        }
    }

    let mut subscribed: BTreeSet<Name> = rows.keys().map(|target| target.topic).collect();
    for member in group.live_members(analysis.state.now) {
        subscribed.extend(member.subscription.iter().flat_map(|topics| topics.iter().copied()));
        for &target in member.partitions.iter().flat_map(|partitions| partitions.iter()) {
            rows.entry(target).or_insert_with_key(new_row).owner = Some(member.client);
        }
    }
    // Share groups and streams groups assign partitions in other ways.
    if !matches!(group.protocol, Some("share" | "streams")) {
        let state = &analysis.state;
        for topic in subscribed {
            let size = state
                .partitions
                .topic_sizes
                .get(&topic)
                .map_or(0, |size| size.partitions);
            for index in (0..size).take(MAX_ROWS.saturating_sub(rows.len())) {
                let target = TopicPartition {
                    topic,
                    partition: Some(index),
                };
                rows.entry(target).or_insert_with_key(new_row);
            }
        }
    }
    rows.retain(|target, _| !analysis.state.names.namespaces().is_mixed(target.topic));
    for row in rows.values_mut() {
        row.add_listed_end(&analysis.state);
    }
    rows.into_values()
}

/// The table `-z kraft,offsets`. It has the groups of the messages that pass the filter.
#[derive(Debug, Default)]
pub(crate) struct OffsetTable {
    groups: CountedRows<Name, ()>,
}

impl Table for OffsetTable {
    fn name(&self) -> &'static str {
        "offsets"
    }

    fn title(&self) -> &'static str {
        "Kafka KRaft Group Offsets"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, analysis: &Analysis) {
        for group in pdu.groups(&analysis.state) {
            self.groups.add_group(group);
        }
    }

    fn omit_evicted(&mut self, analysis: &Analysis) {
        self.groups.omit_evicted_groups(&analysis.state);
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let analysis = context.analysis;
        let mut rows = Vec::new();
        let forgotten = analysis.state.forgotten_groups();
        let mut omitted = forgotten.map(|group| u64::from(group.partitions)).sum();
        for (name, ()) in self.groups.iter() {
            let Some(group) = analysis.state.groups.all.get(&name) else {
                continue;
            };
            // Many groups may subscribe to one large topic, so the surplus is only counted.
            if rows.len() >= MAX_ROWS && context.entries.of(RowOwner::Group(name)).is_none() {
                omitted += group.partitions.all().len() as u64;
            } else {
                rows.extend(partitions_of(name, group, analysis));
            }
        }
        vec![context.section::<OffsetRow>(rows, omitted)]
    }
}
