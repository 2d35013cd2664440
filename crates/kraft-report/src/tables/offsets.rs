//! The offsets table: the progress of each group in each partition, including those that no member fetches.

use std::collections::{BTreeMap, BTreeSet};

use kraft_protocol::util::Name;
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::{ConsumerGroup, CurrentOffsets, State};

use super::table::Table;
use crate::sections::columns::{client_address, cluster, integer, named, report_section, status, text, timestamp};
use crate::sections::menu::Submenu;
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, CountedRows, MAX_ROWS, Row, TableContext, write_filter};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main, Verbose};
use crate::sections::section::TableSection;
use crate::select::scope::Labels;
use crate::select::selection::TappedPdu;

/// A group in a partition.
pub(super) struct OffsetRow {
    group: Name,
    /// The partition.
    pub(super) target: TopicPartition,
    /// The member to which the partition is assigned, or else the consumer that has fetched it last, unless that one is
    /// known to have other partitions.
    owner: Option<ClientKey>,
    pub(super) offsets: CurrentOffsets,
}

impl Row for OffsetRow {
    const NAME: &'static str = "offsets";
    const TITLE: &'static str = "Group offsets";
    const SUBMENU: Option<Submenu> = Some(Submenu::Groups);
    const COLUMNS: &'static [Column<OffsetRow>] = &[
        named("group", "Group", Main(1), |row, _| Some(row.group.into())),
        status(Main(3)),
        report_section(),
        named("partition", "Partition", Main(4), |row, _| Some(row.target.into())),
        named("owner", "Owner", IfRoom(4), |row: &Self, _| Some(row.owner?.into())).with_client_ids(),
        client_address(JsonOnly),
        integer("committed", "Committed", IfRoom(1), |row, _| row.offsets.committed),
        timestamp("last_advance", "Last advance", Verbose(1), |row| {
            row.offsets.advanced_at
        }),
        integer("position", "Position", IfRoom(3), |row, _| row.offsets.position),
        integer("log_end", "Log end", IfRoom(2), |row, _| row.offsets.log_end),
        integer("lag", "Lag", Main(5), |row: &Self, _| row.offsets.lag()).sorts_rows(),
        timestamp("last_fetch", "Last fetch", IfRoom(5), |row| row.offsets.fetched_at),
        text("filter", "Filter", JsonOnly, |row, state, out| {
            write_filter("kraft.group", row.group, state, out);
        }),
        cluster(Main(2)),
    ];

    fn owner(&self, _: &State) -> Option<RowOwner> {
        Some(RowOwner::GroupPartition(self.group, self.target))
    }

    fn labels(&self, state: &State) -> Labels {
        Labels {
            client: self.owner,
            ..Labels::group(self.group).with_topic(self.target.topic, state)
        }
    }

    fn activity(&self) -> i64 {
        self.offsets.lag().unwrap_or(0)
    }
}

/// All partitions of the topics that a group has fetched, committed, or subscribed to, in order.
pub(super) fn partitions_of(name: Name, group: &ConsumerGroup, state: &State) -> impl Iterator<Item = Box<OffsetRow>> {
    let offsets_in = state.offsets_of(group);
    let with_known_assignment = clients_with_known_assignment(group, state);
    let new_row = |&target: &TopicPartition| {
        let progress = group.partitions.all().get(&target);
        let last_fetcher = progress.and_then(|progress| Some(progress.last_fetch?.client));
        // The rows are boxed, because a `BTreeMap` with the rows inline would take twice their memory.
        Box::new(OffsetRow {
            group: name,
            target,
            owner: last_fetcher.filter(|client| !with_known_assignment.contains(client)),
            offsets: offsets_in(target),
        })
    };

    let mut rows = BTreeMap::new();
    for target in state.partitions_of(group) {
        if rows.len() >= MAX_ROWS.max(group.partitions.all().len()) {
            break;
        }
        rows.entry(target).or_insert_with_key(new_row);
    }
    for member in group.live_members(state.now) {
        for &target in member.partitions.as_deref().unwrap_or_default() {
            rows.entry(target).or_insert_with_key(new_row).owner = Some(member.client);
        }
    }
    rows.retain(|target, _| !state.names.namespaces().is_mixed(target.topic));
    rows.into_values()
}

/// The clients in a group whose members all have a known assignment. They own no other partition, even if they fetch it.
fn clients_with_known_assignment(group: &ConsumerGroup, state: &State) -> BTreeSet<ClientKey> {
    let mut clients: BTreeSet<_> = group.live_members(state.now).map(|member| member.client).collect();
    for member in group.live_members(state.now) {
        if member.partitions.is_none() {
            clients.remove(&member.client);
        }
    }
    clients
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

    fn add_pdu(&mut self, pdu: &TappedPdu, state: &State) {
        for group in pdu.groups(state) {
            self.groups.add_group(group);
        }
    }

    fn omit_evicted(&mut self, state: &State) {
        self.groups.omit_evicted_groups(state);
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let state = context.state;
        let mut rows = Vec::new();
        let forgotten = state.forgotten_groups();
        let mut omitted = forgotten.map(|group| u64::from(group.partitions)).sum();
        for (name, ()) in self.groups.iter() {
            let Some(group) = state.groups.all.get(&name) else {
                continue;
            };
            if !context.selects(Labels::group(name)) {
                continue;
            }
            // Many groups may subscribe to one large topic, so the surplus is only counted.
            if rows.len() >= MAX_ROWS && context.entries.of(RowOwner::Group(name)).is_none() {
                omitted += group.partitions.all().len() as u64;
            } else {
                rows.extend(partitions_of(name, group, state).filter(|row| context.selects(row.labels(state))));
            }
        }
        vec![context.section::<OffsetRow>(rows, omitted)]
    }
}
