//! The groups table, with a row for each consumer group.

use std::cmp::Reverse;
use std::sync::LazyLock;

use foldhash::{HashMap, HashSet};
use kraft_diagnosis::Status;
use kraft_protocol::util::{Name, NameKind, OrderBy};
use kraft_state::facts::TopicPartition;
use kraft_state::{ConsumerGroup, GroupDescription, GroupState, State};

use super::offsets::partitions_of;
use super::rebalances::selected_rebalances;
use super::table::Table;
use crate::data::cell::{Cell, Cells, ColumnType, Keys, PLAIN_LIST, abbreviate, keys};
use crate::sections::columns::{cluster, data, flag, integer, named, problem, report_section, status, text, word};
use crate::sections::menu::Submenu;
use crate::sections::reported_rows::{ReportedRow, status_of};
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, CountedRows, Row, TableContext, to_integer, write_filter};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main, Verbose};
use crate::sections::section::{CLUSTER, InOverview, TableSection};
use crate::select::scope::Labels;
use crate::select::selection::TappedPdu;

// The keys that are read back from a report.
const GROUP: &str = "group";
const HAS_RECEIVED: &str = "has_received";

#[derive(Debug)]
pub(crate) struct GroupRow {
    group: Name,
    /// The number of rebalances that have led to a new generation. `None` if some may have been evicted.
    rebalances: Option<i64>,
    /// The number of partitions that the group is known to consume; `None` if none is known, or if some may be listed
    /// both by topic id and by name.
    partitions: Option<i64>,
    /// The lag of each partition in which it is known, largest first.
    lags: Vec<PartitionLag>,
    /// Whether the capture shows records that were delivered to the group.
    has_received: bool,
}

/// The consumer lag of a group in one partition.
#[derive(Clone, Copy, Debug)]
struct PartitionLag {
    target: TopicPartition,
    records: i64,
}

impl Row for GroupRow {
    const NAME: &'static str = "groups";
    const TITLE: &'static str = "Groups";
    const SUBMENU: Option<Submenu> = Some(Submenu::Groups);
    const OVERVIEW: InOverview = InOverview::SHORT;
    const COLUMNS: &'static [Column<GroupRow>] = &[
        named(GROUP, "Group", Main(1), |row, _| Some(row.group.into())),
        status(Main(3)),
        report_section(),
        word("state", "State", Main(4), GroupRow::state_name),
        problem(),
        word("protocol", "Protocol", IfRoom(5), |row, state| {
            Some(row.group(state)?.protocol?.name())
        }),
        named("assignor", "Assignor", IfRoom(6), |row, state| {
            Some(row.group(state)?.assignor?.into())
        }),
        integer("generation", "Generation", Verbose(1), |row, state| {
            state.groups.rebalances.generation(row.group)
        }),
        integer("members", "Members seen at end", IfRoom(3), |row, state| {
            to_integer(row.membership(state)?.members)
        }),
        data("clients", "Clients", JsonOnly, PLAIN_LIST, GroupRow::clients),
        integer("rebalances", "Rebalances", IfRoom(4), |row, _| row.rebalances),
        integer("lag", "Lag", Main(5), |row: &Self, state| state.lag_of(row.group)).sorts_rows(),
        integer("lag_partitions", "Lag known in", IfRoom(1), |row, _| {
            if row.partitions.is_none() && row.lags.is_empty() {
                return None;
            }
            row.lags.len().try_into().ok()
        }),
        integer("partitions", "Partitions", IfRoom(2), |row, _| row.partitions),
        flag(HAS_RECEIVED, "Has received records", JsonOnly, |row| {
            Some(row.has_received)
        }),
        data(
            "lag_by_partition",
            "Lag by partition",
            JsonOnly,
            ColumnType::List(format_lags),
            GroupRow::lags,
        ),
        named("coordinator", "Coordinator", Verbose(2), |row, state| {
            Some(row.with_known_members(state)?.coordinator()?.into())
        }),
        text("filter", "Filter", JsonOnly, |row, state, out| {
            write_filter("kraft.group", row.group, state, out);
        }),
        cluster(Main(2)),
    ];

    fn owner(&self, _: &State) -> Option<RowOwner> {
        Some(RowOwner::Group(self.group))
    }

    fn labels(&self, _: &State) -> Labels {
        Labels::group(self.group)
    }

    fn activity(&self) -> i64 {
        self.lags
            .iter()
            .map(|partition| partition.records)
            .fold(0, i64::saturating_add)
    }
}

impl GroupRow {
    /// Creates the row of a group. `with_id` has the topics whose ids are known.
    fn new(name: Name, rebalances: Option<i64>, with_id: &HashSet<Name>, state: &State) -> GroupRow {
        let group = state.groups.all.get(&name);
        let partitions = group.map_or(Vec::new(), |group| partitions_of(name, group, state).collect());
        let mut lags = Vec::new();
        for row in &partitions {
            let target = row.target;
            lags.extend(row.offsets.lag().map(|records| PartitionLag { target, records }));
        }
        lags.order_by(|lag| (Reverse(lag.records), lag.target));
        let has_id_without_name = partitions.iter().any(|row| row.target.topic.kind() == NameKind::Id);
        let lacks_id = |topic: Name| topic.kind() == NameKind::Topic && !with_id.contains(&topic);
        let may_count_twice = has_id_without_name && partitions.iter().any(|row| lacks_id(row.target.topic));
        GroupRow {
            group: name,
            rebalances,
            partitions: partitions
                .len()
                .try_into()
                .ok()
                .filter(|count| *count > 0 && !may_count_twice),
            lags,
            has_received: group.is_some_and(|group| group.has_received),
        }
    }

    /// The state and the number of members: from their own requests, or else from a description of the group.
    fn membership(&self, state: &State) -> Option<GroupDescription> {
        let time = state.now;
        let Some(group) = self.with_known_members(state) else {
            return self.group(state)?.description(time);
        };
        let state = match group.state(time) {
            GroupState::Stable if state.has_disconnected(group) => GroupState::Disconnected,
            state => state,
        };
        Some(GroupDescription {
            time,
            state,
            members: group.live_members(time).count() as u32,
        })
    }

    /// The state in words. The group may have members outside the capture, so only its description shows that it is empty.
    fn state_name(&self, state: &State) -> Option<&'static str> {
        let seen = self.membership(state)?.state;
        let described = self.group(state)?.description(state.now);
        if seen == GroupState::Empty && described.is_none_or(|described| described.state != seen) {
            return Some("no members seen");
        }
        Some(seen.name())
    }

    fn group<'a>(&self, state: &'a State) -> Option<&'a ConsumerGroup> {
        state.groups.all.get(&self.group)
    }

    /// The group, if its members are known. Returns `None` if the group may have moved to another coordinator, or if it
    /// may only look empty: the coordinator may hold a JoinGroup request for members that were not captured, or the
    /// capture may have nothing but the offsets of the group.
    fn with_known_members<'a>(&self, state: &'a State) -> Option<&'a ConsumerGroup> {
        let group = self.group(state)?;
        let last_member = group.last_active_member();
        if group.has_moved() || last_member.is_some_and(|member| state.may_be_elsewhere(group, member)) {
            return None;
        }
        let is_joining = group.rebalance.is_some() && !group.has_completed_join;
        let is_only_monitored = group.protocol.is_none() && !group.has_tried_commit;
        if (is_joining || is_only_monitored) && group.state(state.now) == GroupState::Empty {
            return None;
        }
        Some(group)
    }

    fn clients(&self, context: &TableContext) -> Cell {
        let state = context.state;
        let Some(group) = self.with_known_members(state) else {
            return Cell::Unknown;
        };
        let members = group.live_members(state.now);
        let mut clients: Vec<Name> = members.filter_map(|member| member.client.id).collect();
        clients.sort_unstable();
        clients.dedup();
        clients.into_iter().map(|client| context.name_cell(client)).collect()
    }

    fn lags(&self, context: &TableContext) -> Cell {
        static KEYS: LazyLock<Keys> = LazyLock::new(|| keys(&["topic", "partition", "lag"]));
        if self.lags.is_empty() {
            return Cell::Unknown;
        }
        let to_cell = |lag: &PartitionLag| {
            let topic = context.name_cell(lag.target.topic);
            let partition = lag
                .target
                .partition
                .map_or(Cell::Unknown, |index| Cell::Number(index.into()));
            Cell::object(&KEYS, [topic, partition, Cell::Number(lag.records)])
        };
        self.lags.iter().map(to_cell).collect()
    }
}

/// Returns `orders-0: 64, orders-1: 3`.
fn format_lags(lags: &[Cell]) -> String {
    abbreviate(lags, |lag| {
        format!(
            "{}-{}: {}",
            lag.member("topic"),
            lag.member("partition"),
            lag.member("lag")
        )
    })
}

/// A row of the groups table in a finished report.
pub(crate) struct ReportedGroup<'a> {
    pub(crate) group: Option<&'a str>,
    pub(crate) cluster: Option<&'a str>,
    pub(crate) status: Status,
    /// Whether records were delivered to it.
    pub(crate) has_received: bool,
}

impl<'a> ReportedRow<'a> for ReportedGroup<'a> {
    const SECTION: &'static str = GroupRow::NAME;

    fn read(row: &'a Cells) -> Self {
        ReportedGroup {
            group: row.text(GROUP),
            cluster: row.text(CLUSTER),
            status: status_of(row),
            has_received: row.get(HAS_RECEIVED) == Some(&Cell::Bool(true)),
        }
    }
}

/// The table `-z kraft,groups`.
#[derive(Debug, Default)]
pub(crate) struct GroupTable {
    groups: CountedRows<Name, ()>,
}

impl Table for GroupTable {
    fn name(&self) -> &'static str {
        "groups"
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
        let rebalances = &context.state.groups.rebalances;
        let mut counts = HashMap::<Name, i64>::default();
        for rebalance in selected_rebalances(context, &[]).filter(|rebalance| rebalance.generation.is_some()) {
            *counts.entry(rebalance.group).or_default() += 1;
        }

        let with_id = context.state.names.topics_with_id();
        let rows = self.groups.iter().map(|(group, ())| {
            let count = match rebalances.evicted() {
                0 => Some(counts.get(&group).copied().unwrap_or(0)),
                _ => None,
            };
            GroupRow::new(group, count, &with_id, context.state)
        });
        vec![context.section::<GroupRow>(rows, self.groups.omitted())]
    }
}
