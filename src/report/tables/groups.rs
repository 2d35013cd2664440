//! The groups table, with a row for each consumer group.

use std::sync::LazyLock;

use foldhash::HashMap;

use super::counters::sum_of;
use super::offsets::partitions_of;
use super::rebalances::selected_rebalances;
use super::table::Table;
use crate::analysis::Analysis;
use crate::report::cell::{Cell, ColumnType, Keys, PLAIN_LIST, abbreviate, keys};
use crate::report::row_entries::RowOwner;
use crate::report::rows::{
    Column, CountedRows, Row, TableContext, TableSection, data, number, problem, status, text, total, write_filter,
    write_name,
};
use crate::report::scope::Labels;
use crate::report::selection::TappedPdu;
use crate::state::State;
use crate::state::group::{ConsumerGroup, GroupState};
use crate::util::name::Name;

/// A group.
#[derive(Debug)]
pub(crate) struct GroupRow {
    group: Name,
    /// The number of rebalances that have led to a new generation. `None` if some may have been evicted.
    rebalances: Option<i64>,
}

impl Row for GroupRow {
    const NAME: &'static str = "groups";
    const TITLE: &'static str = "Groups";
    const COLUMNS: &'static [Column<GroupRow>] = &[
        text("Group", |row, analysis, out| analysis.state.names.write(row.group, out)),
        status(),
        text("State", |row, analysis, out| {
            if let Some(group) = row.with_known_members(analysis) {
                out.text.push_str(group.state(analysis.state.now).name());
            }
        }),
        problem(),
        text("Protocol", |row, analysis, out| {
            out.text.extend(row.group(analysis).and_then(|group| group.protocol));
        }),
        text("Assignor", |row, analysis, out| {
            write_name(row.group(analysis).and_then(|group| group.assignor), analysis, out);
        }),
        total("Generation", |row, analysis| {
            analysis.state.rebalances.generation(row.group)
        }),
        number("Members", |row, analysis| {
            let group = row.with_known_members(analysis)?;
            let members = group.live_members(analysis.state.now).count();
            Some(members.try_into().unwrap_or(i32::MAX))
        }),
        data("Clients", PLAIN_LIST, GroupRow::clients),
        total("Rebalances", |row, _| row.rebalances),
        total("Lag", |row, analysis| {
            let partitions = partitions_of(row.group, row.group(analysis)?, analysis);
            sum_of(partitions.iter().map(|partition| partition.lag()?.try_into().ok()))
        }),
        data("Lag by partition", ColumnType::List(format_lags), GroupRow::lags),
        text("Filter", |row, analysis, out| {
            write_filter("kraft.group_id", row.group, analysis, out);
        }),
    ];

    fn owner(&self, _: &Analysis) -> Option<RowOwner> {
        Some(RowOwner::Group(self.group))
    }

    fn labels(&self, _: &State) -> Labels {
        Labels::group(self.group)
    }
}

impl GroupRow {
    fn group<'a>(&self, analysis: &'a Analysis) -> Option<&'a ConsumerGroup> {
        analysis.state.groups.get(&self.group)
    }

    /// The group, unless it only looks empty: the coordinator may hold a JoinGroup request for members that were not captured.
    fn with_known_members<'a>(&self, analysis: &'a Analysis) -> Option<&'a ConsumerGroup> {
        let group = self.group(analysis)?;
        let is_joining = group.rebalance.is_some() && !group.has_completed_join;
        if is_joining && group.state(analysis.state.now) == GroupState::Empty {
            return None;
        }
        Some(group)
    }

    fn clients(&self, context: &TableContext) -> Cell {
        let analysis = context.analysis;
        let Some(group) = self.with_known_members(analysis) else {
            return Cell::Unknown;
        };
        let members = group.live_members(analysis.state.now);
        let mut clients: Vec<Name> = members.filter_map(|member| member.client.id).collect();
        clients.sort_unstable();
        clients.dedup();
        clients.into_iter().map(|client| context.name_cell(client)).collect()
    }

    /// The lag of each partition in which it is known, largest first.
    fn lags(&self, context: &TableContext) -> Cell {
        static KEYS: LazyLock<Keys> = LazyLock::new(|| keys(&["topic", "partition", "lag"]));
        let Some(group) = self.group(context.analysis) else {
            return Cell::Unknown;
        };
        let mut lags: Vec<_> = partitions_of(self.group, group, context.analysis)
            .iter()
            .filter_map(|row| Some((row.lag()?, row.target.topic, row.target.partition?)))
            .collect();
        if lags.is_empty() {
            return Cell::Unknown;
        }
        lags.sort_by_key(|(lag, topic, partition)| (std::cmp::Reverse(*lag), *topic, *partition));
        let to_cell = |(lag, topic, partition): (i64, Name, i32)| {
            let partition = Cell::Number(partition.into());
            Cell::object(&KEYS, [context.name_cell(topic), partition, Cell::Number(lag)])
        };
        lags.into_iter().map(to_cell).collect()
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

/// The table `-z kraft,groups`.
#[derive(Debug, Default)]
pub(crate) struct GroupTable {
    groups: CountedRows<Name, ()>,
}

impl Table for GroupTable {
    fn name(&self) -> &'static str {
        "groups"
    }

    fn title(&self) -> &'static str {
        "Kafka KRaft Groups"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, analysis: &Analysis) {
        if let Some(group) = pdu.group(&analysis.state) {
            self.groups.get_or_insert_with(group, || ());
        }
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let rebalances = &context.analysis.state.rebalances;
        let mut counts = HashMap::<Name, i64>::default();
        for rebalance in selected_rebalances(context, &[]).filter(|rebalance| rebalance.generation.is_some()) {
            *counts.entry(rebalance.group).or_default() += 1;
        }

        let rows = self.groups.iter().map(|(group, ())| GroupRow {
            group,
            rebalances: match rebalances.evicted() {
                0 => Some(counts.get(&group).copied().unwrap_or(0)),
                _ => None,
            },
        });
        vec![context.section::<GroupRow>(rows, self.groups.omitted())]
    }
}
