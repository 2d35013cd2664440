//! The features table, with the finalized level of each feature, and the levels that the nodes support.

use std::fmt::Write;
use std::sync::LazyLock;

use hashlink::LinkedHashMap;
use kraft_protocol::schema::{METADATA_VERSION, values};
use kraft_protocol::util::{Name, OrderBy, RedactableText};
use kraft_state::{FeatureState, NodeSupport, State};

use super::table::Table;
use crate::data::cell::{Cell, ColumnType, Keys, PLAIN_LIST, keys};
use crate::sections::columns::{data, integer, named, word};
use crate::sections::menu::Submenu;
use crate::sections::rows::{Column, Row, TableContext, to_integer};
use crate::sections::section::Shown::{IfRoom, Main};
use crate::sections::section::{CLUSTER, InOverview, RowRank, TableSection};

const BLOCKERS: &str = "blocked_by";

static NODE_KEYS: LazyLock<Keys> = LazyLock::new(|| keys(&["node", "role", "min", "max", "max_release"]));

/// A feature.
struct FeatureRow {
    cluster: Option<Name>,
    feature: FeatureState,
}

impl Row for FeatureRow {
    const NAME: &'static str = "features";
    const TITLE: &'static str = "Features";
    const FOOTNOTE: Option<&'static str> =
        Some("Highest is the level that all known nodes support. A registered node counts even if it is down.");
    const SUBMENU: Option<Submenu> = Some(Submenu::Cluster);
    const OVERVIEW: InOverview = InOverview::LONG
        .about_cluster()
        .ranked(|row| RowRank::routine_unless(row.get(BLOCKERS).is_some_and(|nodes| !nodes.items().is_empty())));
    const COLUMNS: &'static [Column<FeatureRow>] = &[
        named("feature", "Feature", Main(1), |row, _| Some(row.feature.name.into())),
        integer("finalized", "Finalized", Main(3), |row, _| {
            to_integer(row.feature.finalized?)
        }),
        word("finalized_release", "Release", Main(4), |row: &Self, state| {
            row.release(row.feature.finalized?, state)
        })
        .optional(),
        integer("highest", "Highest", Main(5), |row, _| to_integer(row.feature.highest?)),
        word("highest_release", "Highest release", IfRoom(1), |row: &Self, state| {
            row.release(row.feature.highest?, state)
        }),
        data(BLOCKERS, "Blocked by", Main(6), PLAIN_LIST, |row, _| {
            let ids = row.feature.blockers.iter();
            ids.map(|id| Cell::Number((*id).into())).collect()
        }),
        data(
            "nodes",
            "Supported (nodes)",
            IfRoom(2),
            ColumnType::List(format_ranges),
            |row: &Self, context| {
                let nodes = row.feature.nodes.iter();
                nodes.map(|node| row.node_cell(node, context.state)).collect()
            },
        )
        .open_ended(),
        named(CLUSTER, "Cluster", Main(2), |row: &Self, _| Some(row.cluster?.into())).optional(),
    ];
}

impl FeatureRow {
    /// The release that a level stands for. Only `metadata.version` has releases.
    fn release(&self, level: i16, state: &State) -> Option<&'static str> {
        if !state.names.equals(self.feature.name, METADATA_VERSION) {
            return None;
        }
        values::metadata_version(level.into())
    }

    fn node_cell(&self, node: &NodeSupport, state: &State) -> Cell {
        let number = |level: Option<i16>| level.map_or(Cell::Unknown, |level| Cell::Number(level.into()));
        let word = |word: &str| Cell::from(RedactableText::from(word.to_owned()));
        let max = node.levels.as_ref().map(|levels| *levels.end());
        let values = [
            Cell::Number(node.id.into()),
            word(node.role.name()),
            number(node.levels.as_ref().map(|levels| *levels.start())),
            number(max),
            word(max.and_then(|max| self.release(max, state)).unwrap_or_default()),
        ];
        Cell::object(&NODE_KEYS, values)
    }
}

/// Groups the nodes by their range, with the lowest maximum first: `7-27 (12); 7-33 (1, 11, 13); unknown (2)`.
fn format_ranges(nodes: &[Cell]) -> String {
    let mut by_range: LinkedHashMap<Option<(i64, i64)>, Vec<i64>> = LinkedHashMap::new();
    for node in nodes {
        let range = match (node.member("min"), node.member("max")) {
            (Cell::Number(min), Cell::Number(max)) => Some((*min, *max)),
            _ => None,
        };
        if let Cell::Number(id) = node.member("node") {
            by_range.entry(range).or_insert_with(Vec::new).push(*id);
        }
    }
    let mut groups = Vec::from_iter(by_range);
    groups.order_by(|(range, _)| range.map_or(i64::MAX, |(_, max)| max));

    let mut text = String::new();
    for (range, mut ids) in groups {
        ids.sort_unstable();
        ids.dedup();
        let ids = Vec::from_iter(ids.iter().map(i64::to_string)).join(", ");
        let separator = if text.is_empty() { "" } else { "; " };
        let _ = match range {
            Some((min, max)) if min == max => write!(text, "{separator}{max} ({ids})"),
            Some((min, max)) => write!(text, "{separator}{min}-{max} ({ids})"),
            None => write!(text, "{separator}unknown ({ids})"),
        };
    }
    text
}

/// The table `-z kraft,features`.
#[derive(Debug, Default)]
pub(crate) struct FeatureTable;

impl Table for FeatureTable {
    fn name(&self) -> &'static str {
        "features"
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let rows = context.images().iter().flat_map(|image| {
            let cluster = context.distinct_id(image);
            let features = image.features().into_iter();
            features.map(move |feature| FeatureRow { cluster, feature })
        });
        vec![context.section::<FeatureRow>(rows, 0)]
    }
}
