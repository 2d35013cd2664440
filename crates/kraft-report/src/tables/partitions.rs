//! The partitions table, with the leader and the replicas of each partition. Those in trouble come first.

use std::fmt::Write;

use kraft_diagnosis::Argument;
use kraft_protocol::schema::values::directory_name;
use kraft_protocol::util::Name;
use kraft_protocol::util::text::write_number;
use kraft_state::facts::image::Placement;
use kraft_state::{PartitionHealth, PartitionSummary};

use super::table::Table;
use crate::data::cell::{Cell, ColumnType, WHOLE_LIST};
use crate::sections::columns::{data, integer, named, text, word};
use crate::sections::menu::Submenu;
use crate::sections::rows::{Column, MAX_NESTED_CELLS, MAX_ROWS, Row, TableContext, to_integer};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main};
use crate::sections::section::{CLUSTER, InOverview, RowRank, TableSection};
use crate::sections::shared_cells::SharedText;
use crate::select::scope::Labels;

const STATE: &str = "state";

/// The type of a column with broker ids, which are shown as by `kafka-topics.sh`.
const BROKER_LIST: ColumnType = ColumnType::List(|items| {
    let mut text = String::with_capacity(4 * items.len());
    for item in items {
        if !text.is_empty() {
            text.push(',');
        }
        if let Cell::Number(id) = item {
            write_number(*id, &mut text);
        }
    }
    text
});

/// A partition.
struct PartitionRow {
    cluster: Option<Name>,
    topic: Name,
    topic_id: Option<[u8; 16]>,
    index: i32,
    health: PartitionHealth,
    min_isr: Option<i32>,
    placement: Placement,
    frame: u32,
}

impl Row for PartitionRow {
    const NAME: &'static str = "partitions";
    const TITLE: &'static str = "Partitions";
    const SUBMENU: Option<Submenu> = Some(Submenu::Cluster);
    const OVERVIEW: InOverview = InOverview::LONG.ranked(|row| {
        let is_unavailable = [PartitionHealth::Offline, PartitionHealth::BelowMinimum]
            .map(PartitionHealth::name)
            .contains(&row.text(STATE));
        RowRank::routine_unless(is_unavailable)
    });
    const COLUMNS: &'static [Column<PartitionRow>] = &[
        named("topic", "Topic", Main(1), |row, _| Some(row.topic.into())),
        named("topic_id", "Topic id", JsonOnly, |row, _| {
            row.topic_id.map(Argument::Uuid)
        }),
        integer("partition", "Partition", Main(2), |row, _| to_integer(row.index)),
        word(STATE, "State", Main(4), |row, _| row.health.name()),
        integer("leader", "Leader", Main(5), |row, _| to_integer(row.placement.leader?)),
        integer("leader_epoch", "Epoch", Main(6), |row, _| {
            to_integer(row.placement.leader_epoch?)
        }),
        data("replicas", "Replicas", Main(7), BROKER_LIST, |row, context| {
            broker_list(row.placement.replicas.as_deref(), context)
        }),
        data("isr", "ISR", Main(8), BROKER_LIST, |row, context| {
            broker_list(row.placement.isr.as_deref(), context)
        }),
        integer("min_isr", "Min ISR", IfRoom(1), |row, _| to_integer(row.min_isr?)),
        data(
            "eligible_leaders",
            "Eligible",
            IfRoom(2),
            BROKER_LIST,
            |row, context| broker_list(row.placement.eligible.as_deref(), context),
        ),
        data("directories", "Directories", IfRoom(3), WHOLE_LIST, |row, context| {
            let cells = |ids: &[[u8; 16]]| ids.iter().map(|id| directory_cell(*id, context)).collect();
            row.placement.directories.as_deref().map_or(Cell::Unknown, cells)
        }),
        text("filter", "Filter", JsonOnly, |row, _, out| {
            if row.frame > 0 {
                let _ = write!(out.text, "frame.number == {}", row.frame);
            }
        }),
        named(CLUSTER, "Cluster", Main(3), |row: &Self, _| Some(row.cluster?.into())).optional(),
    ];
}

impl PartitionRow {
    fn new(cluster: Option<Name>, partition: &PartitionSummary) -> PartitionRow {
        PartitionRow {
            cluster,
            topic: partition.topic,
            topic_id: partition.topic_id,
            index: partition.index,
            health: partition.health,
            min_isr: partition.min_isr,
            placement: partition.placement().clone(),
            frame: partition.frame(),
        }
    }
}

fn broker_list(ids: Option<&[i32]>, context: &TableContext) -> Cell {
    ids.map_or(Cell::Unknown, |ids| context.shared.brokers(ids))
}

/// The id of a directory, or what a reserved id means.
pub(super) fn directory_cell(id: [u8; 16], context: &TableContext) -> Cell {
    context.shared_cell(directory_name(id).map_or(SharedText::Uuid(id), SharedText::Word))
}

/// The table `-z kraft,partitions`.
#[derive(Debug, Default)]
pub(crate) struct PartitionTable;

impl Table for PartitionTable {
    fn name(&self) -> &'static str {
        "partitions"
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let mut rows = Vec::new();
        let mut omitted = 0;
        for image in context.images() {
            let cluster = context.distinct_id(image);
            let is_selected = |partition: &PartitionSummary| {
                context.selects(Labels::default().with_topic(partition.topic, context.state))
            };
            let selected = image.partitions().into_iter().filter(is_selected);
            rows.extend(selected.map(|partition| (cluster, partition)));
            omitted += image.omitted_partitions();
        }
        // A partition of which too little is known keeps its place among the healthy ones.
        rows.sort_by_key(|(_, partition)| partition.health.min(PartitionHealth::Unknown));

        let mut room = usize::MAX;
        if !context.lists_all {
            omitted += rows.len().saturating_sub(MAX_ROWS) as u64;
            rows.truncate(MAX_ROWS);
            room = MAX_NESTED_CELLS;
        }
        let rows = rows
            .iter()
            .map(|(cluster, partition)| PartitionRow::new(*cluster, partition));
        vec![context.render::<PartitionRow>(rows, omitted, room)]
    }
}
