//! The groups table, with a row for each consumer group.

use std::fmt::Write;

use foldhash::HashMap;

use super::counters::sum_of;
use super::offsets::partitions_of;
use super::rebalances::selected_rebalances;
use super::table::Table;
use crate::analysis::Analysis;
use crate::report::row_entries::RowOwner;
use crate::report::rows::{
    Column, CountedRows, Row, TableContext, TableSection, number, problem, status, text, total, write_filter,
    write_list, write_name,
};
use crate::report::selection::TappedPdu;
use crate::state::group::{ConsumerGroup, GroupState};
use crate::util::name::{Name, RedactableText};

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
        text("Clients", GroupRow::write_clients),
        total("Rebalances", |row, _| row.rebalances),
        total("Lag", |row, analysis| {
            let partitions = partitions_of(row.group, row.group(analysis)?, analysis);
            sum_of(partitions.iter().map(|partition| partition.lag()?.try_into().ok()))
        }),
        text("Lag by partition", GroupRow::write_lags),
        text("Filter", |row, analysis, out| {
            write_filter("kraft.group_id", row.group, analysis, out);
        }),
    ];

    fn owner(&self, _: &Analysis) -> Option<RowOwner> {
        Some(RowOwner::Group(self.group))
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

    fn write_clients(&self, analysis: &Analysis, out: &mut RedactableText) {
        let Some(group) = self.group(analysis) else {
            return;
        };
        let members = group.live_members(analysis.state.now);
        let mut clients: Vec<Name> = members.filter_map(|member| member.client.id).collect();
        clients.sort_unstable();
        clients.dedup();
        write_list(clients.into_iter(), out, |client, out| {
            analysis.state.names.write(client, out);
        });
    }

    /// Writes the lag of each partition, largest first.
    fn write_lags(&self, analysis: &Analysis, out: &mut RedactableText) {
        let Some(group) = self.group(analysis) else {
            return;
        };
        let mut lags: Vec<_> = partitions_of(self.group, group, analysis)
            .iter()
            .filter_map(|row| Some((row.lag()?, row.target.topic, row.target.partition?)))
            .collect();
        lags.sort_by_key(|(lag, topic, partition)| (std::cmp::Reverse(*lag), *topic, *partition));
        write_list(lags.into_iter(), out, |(lag, topic, partition), out| {
            analysis.state.names.write(topic, out);
            let _ = write!(out.text, "-{partition}: {lag}");
        });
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
