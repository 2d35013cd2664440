//! The directories table, with a row for each log directory of each broker. Those that have failed come first.

use kraft_protocol::util::{Name, OrderBy};
use kraft_state::{DirectoryState, LogDirectory};

use super::partitions::directory_cell;
use super::table::Table;
use crate::data::cell::{Cell, ColumnType, WHOLE_LIST};
use crate::sections::columns::{data, integer, named, word};
use crate::sections::menu::Submenu;
use crate::sections::rows::{Column, MAX_NESTED_CELLS, MAX_ROWS, Row, TableContext, to_integer};
use crate::sections::section::Shown::{IfRoom, Main};
use crate::sections::section::{CLUSTER, InOverview, RowRank, TableSection};

const STATE: &str = "state";

/// A log directory.
struct DirectoryRow {
    cluster: Option<Name>,
    directory: LogDirectory,
    /// The number of its partitions, if all are known.
    partition_count: Option<usize>,
    /// Whether its list of partitions is known and fits into the report.
    has_list: bool,
}

impl Row for DirectoryRow {
    const NAME: &'static str = "directories";
    const TITLE: &'static str = "Log directories";
    const FOOTNOTE: Option<&'static str> =
        Some("An id only has its path if the same partitions show both. Otherwise, one directory may have two rows.");
    const SUBMENU: Option<Submenu> = Some(Submenu::Cluster);
    const OVERVIEW: InOverview =
        InOverview::LONG.ranked(|row| RowRank::routine_unless(row.text(STATE) == Some(DirectoryState::Offline.name())));
    const COLUMNS: &'static [Column<DirectoryRow>] = &[
        integer("broker", "Broker", Main(1), |row, _| to_integer(row.directory.broker?)),
        named("address", "Address", Main(3), |row: &Self, _| {
            Some(row.directory.server?.into())
        })
        .optional(),
        data("id", "Id", Main(4), ColumnType::Text, |row, context| {
            row.directory.id.map_or(Cell::Unknown, |id| directory_cell(id, context))
        }),
        named("path", "Path", Main(5), |row, _| Some(row.directory.path?.into())),
        word(STATE, "State", Main(6), |row, _| Some(row.directory.state?.name())),
        integer("partition_count", "Count", IfRoom(1), |row, _| {
            to_integer(row.partition_count?)
        }),
        data(
            "partitions",
            "Partitions",
            IfRoom(2),
            WHOLE_LIST,
            DirectoryRow::partitions,
        )
        .open_ended(),
        named(CLUSTER, "Cluster", Main(2), |row: &Self, _| Some(row.cluster?.into())).optional(),
    ];
}

impl DirectoryRow {
    fn partitions(&self, context: &TableContext) -> Cell {
        if !self.has_list {
            return Cell::Unknown;
        }
        let cell = |&(topic, index): &(Name, i32)| context.shared.partition(topic, index, context.state);
        self.directory.partitions.iter().map(cell).collect()
    }
}

/// The table `-z kraft,directories`.
#[derive(Debug, Default)]
pub(crate) struct DirectoryTable;

impl Table for DirectoryTable {
    fn name(&self) -> &'static str {
        "directories"
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let mut rows = Vec::new();
        for image in context.images() {
            for directory in image.directories() {
                let partition_count = directory.has_all_partitions.then_some(directory.partitions.len());
                rows.push(DirectoryRow {
                    cluster: context.distinct_id(image),
                    partition_count,
                    has_list: partition_count.is_some() || !directory.partitions.is_empty(),
                    directory,
                });
            }
        }
        rows.order_by(|row| row.directory.state != Some(DirectoryState::Offline));

        let mut omitted = 0;
        if !context.lists_all {
            omitted = rows.len().saturating_sub(MAX_ROWS);
            rows.truncate(MAX_ROWS);
            // Deciding this here spares the cells of the lists that do not fit.
            let mut room = MAX_NESTED_CELLS;
            for row in &mut rows {
                match room.checked_sub(row.directory.partitions.len()) {
                    Some(rest) => room = rest,
                    None => row.has_list = false,
                }
            }
        }
        vec![context.render::<DirectoryRow>(rows, omitted as u64, usize::MAX)]
    }
}
