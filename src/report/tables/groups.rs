//! The groups table, with a row for each consumer group.

use std::fmt::Write;

use super::problems::RowProblems;
use super::table::Table;
use crate::analysis::Analysis;
use crate::bytes::name::{Name, RedactableText};
use crate::report::open_problems::RowOwner;
use crate::report::rows::{Column, Row, Rows, TableSection, count, number, text, total, write_filter, write_list};
use crate::report::selection::{Selection, TappedPdu};
use crate::state::changes::{Change, GroupChange};
use crate::state::group::ConsumerGroup;

/// The counters of a group.
#[derive(Debug)]
pub(crate) struct GroupRow {
    group: Name,
    problems: RowProblems,
    rebalances: u32,
}

impl Row for GroupRow {
    const NAME: &'static str = "groups";
    const TITLE: &'static str = "Groups";
    const COLUMNS: &'static [Column<GroupRow>] = &[
        text("Group", |row, analysis, out| analysis.state.names.write(row.group, out)),
        text("State", |row, analysis, out| {
            if let Some(group) = row.group(analysis) {
                out.text.push_str(group.state(analysis.state.now).name());
            }
        }),
        text("Problem", |row, analysis, out| row.problems.write(analysis, out)),
        number("Members", |row, analysis| {
            let members = row.group(analysis)?.live_members(analysis.state.now).count();
            Some(members.try_into().unwrap_or(i32::MAX))
        }),
        text("Clients", GroupRow::write_clients),
        count("Rebalances", |row| row.rebalances),
        total("Lag", |row, analysis| row.group(analysis)?.lag()),
        text("Lag by partition", GroupRow::write_lags),
        text("Filter", |row, analysis, out| {
            write_filter("kraft.group_id", row.group, analysis, out);
        }),
    ];
}

impl GroupRow {
    fn group<'a>(&self, analysis: &'a Analysis) -> Option<&'a ConsumerGroup> {
        analysis.state.groups.get(&self.group)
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
        let mut lags: Vec<_> = group
            .partitions
            .all()
            .iter()
            .filter_map(|(target, progress)| Some((progress.lag()?, target.topic, target.partition?)))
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
    groups: Rows<Name, GroupRow>,
}

impl Table for GroupTable {
    fn name(&self) -> &'static str {
        "groups"
    }

    fn title(&self) -> &'static str {
        "Kafka KRaft Groups"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, analysis: &Analysis) {
        let state = &analysis.state;
        let Some(group) = pdu.group(state) else { return };
        let row = self.groups.get_or_insert_with(group, || GroupRow {
            group,
            problems: RowProblems::default(),
            rebalances: 0,
        });

        row.problems.add_findings(pdu, analysis);
        for (_, change) in state.changes.caused_by(pdu.id) {
            if change == Change::Group(group, GroupChange::Rebalanced) {
                row.rebalances += 1;
            }
        }
    }

    fn sections(&mut self, analysis: &Analysis, selection: &Selection) -> Vec<TableSection> {
        let open = selection.open_problems(analysis);
        self.groups
            .update_all(|group, row| row.problems.update(RowOwner::Group(group), &open));
        vec![
            self.groups.section(analysis),
            super::rebalances::section(analysis, selection),
        ]
    }
}
