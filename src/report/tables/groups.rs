//! The groups table: a row for each group of consumers.

use std::fmt::Write;

use super::problems::RowProblems;
use super::table::Table;
use crate::analysis::Analysis;
use crate::bytes::name::{Name, RedactableText};
use crate::report::rows::{Column, Row, Rows, TableSection, count, number, text, total, write_filter, write_list};
use crate::report::selection::{Selection, TappedPdu};
use crate::state::changes::{Change, GroupChange};
use crate::state::group::ConsumerGroup;

/// A group, and what is counted for it.
#[derive(Debug)]
pub(crate) struct GroupRow {
    group: Name,
    why: RowProblems,
    rebalances: u32,
}

impl Row for GroupRow {
    const SECTION: (&'static str, &'static str) = ("groups", "Groups");
    const COLUMNS: &'static [Column<GroupRow>] = &[
        text("Group", |row, analysis, out| analysis.state.names.write(row.group, out)),
        text("State", |row, analysis, out| {
            out.text.push_str(
                row.of(analysis)
                    .map_or("", |group| group.state(analysis.state.now).name()),
            );
        }),
        text("Problem", |row, analysis, out| row.why.write(analysis, out)),
        number("Members", |row, analysis| {
            let members = row.of(analysis)?.live_members(analysis.state.now).count();
            Some(members.try_into().unwrap_or(i32::MAX))
        }),
        text("Clients", GroupRow::write_clients),
        count("Rebalances", |row| row.rebalances),
        total("Lag", |row, analysis| row.of(analysis)?.lag()),
        text("Lag by partition", GroupRow::write_lags),
        text("Filter", |row, analysis, out| {
            write_filter("kraft.group_id", row.group, analysis, out)
        }),
    ];
}

impl GroupRow {
    fn of<'a>(&self, analysis: &'a Analysis) -> Option<&'a ConsumerGroup> {
        analysis.state.groups.get(&self.group)
    }

    fn write_clients(&self, analysis: &Analysis, out: &mut RedactableText) {
        let members = self
            .of(analysis)
            .into_iter()
            .flat_map(|group| group.live_members(analysis.state.now));
        let mut clients: Vec<Name> = members.filter_map(|member| member.client.id).collect();
        clients.sort_unstable();
        clients.dedup();
        write_list(clients.into_iter(), out, |client, out| {
            analysis.state.names.write(client, out)
        });
    }

    /// The partitions with the longest lag come first.
    fn write_lags(&self, analysis: &Analysis, out: &mut RedactableText) {
        let partitions = self.of(analysis).into_iter().flat_map(|group| group.partitions.iter());
        let mut lags: Vec<_> = partitions
            .filter_map(|(target, progress)| Some((progress.lag()?, target.topic, target.partition?)))
            .collect();
        lags.sort_by_key(|(lag, topic, number)| (std::cmp::Reverse(*lag), *topic, *number));
        write_list(lags.into_iter(), out, |(lag, topic, number), out| {
            analysis.state.names.write(topic, out);
            let _ = write!(out.text, "-{number}: {lag}");
        });
    }
}

/// The table.
#[derive(Debug, Default)]
pub(crate) struct GroupTable {
    groups: Rows<Name, GroupRow>,
}

impl Table for GroupTable {
    fn names(&self) -> (&'static str, &'static str) {
        ("groups", "Kafka KRaft Groups")
    }

    fn add_pdu(&mut self, seen: &TappedPdu, analysis: &Analysis) {
        let state = &analysis.state;
        let Some(group) = seen.group(state) else { return };
        let row = self.groups.get_or_insert_with(group, || GroupRow {
            group,
            why: RowProblems::default(),
            rebalances: 0,
        });

        row.why.add_findings(seen, analysis);
        let changes = state.changes.caused_by(seen.id).map(|(_, change)| change);
        row.rebalances += changes
            .filter(|change| *change == Change::Group(group, GroupChange::Rebalanced))
            .count() as u32;
    }

    fn sections(&mut self, analysis: &Analysis, _: &Selection) -> Vec<TableSection> {
        vec![self.groups.section(analysis)]
    }
}
