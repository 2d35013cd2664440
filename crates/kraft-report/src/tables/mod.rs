//! The statistics tables. Each has its own file, with its rows, columns and counters. A table costs nothing unless it
//! is opened.
//!
//! Cells are computed when a table is rendered, after the first pass. So the result is the same with one pass or two.

pub(crate) mod brokers;
pub(crate) mod clients;
pub(crate) mod consumers;
pub(crate) mod counters;
mod directories;
mod errors;
mod failures;
mod features;
pub(crate) mod groups;
mod latency;
mod ledger;
pub(crate) mod members;
mod offsets;
mod partitions;
pub(crate) mod producers;
pub(crate) mod quorum;
mod rebalances;
mod replication;
mod servers;
pub(crate) mod table;
mod topics;

use kraft_analysis::Analysis;
use kraft_diagnosis::Diagnosis;

use crate::sections::rows::TableContext;
use crate::sections::section::TableSection;
use crate::select::selection::Selection;

/// A constructor for each table, in the order of the overview.
pub(crate) const TABLES: [fn() -> Box<dyn table::Table>; 18] = [
    new::<clients::ClientTable>,
    new::<errors::ErrorTable>,
    new::<producers::ProducerTable>,
    new::<ledger::LedgerTable>,
    new::<consumers::ConsumerTable>,
    new::<groups::GroupTable>,
    new::<members::MemberTable>,
    new::<offsets::OffsetTable>,
    new::<rebalances::RebalanceTable>,
    new::<topics::TopicTable>,
    new::<brokers::BrokerTable>,
    new::<quorum::QuorumTable>,
    new::<features::FeatureTable>,
    new::<directories::DirectoryTable>,
    new::<partitions::PartitionTable>,
    new::<replication::ReplicationTable>,
    new::<servers::ServerTable>,
    new::<latency::LatencyTable>,
];

/// The names of the tables that the metadata log alone can fill.
pub(crate) const LOG_TABLES: [&str; 4] = ["brokers", "features", "directories", "partitions"];

/// A section without rows. It provides the title and the column names, which a report does not have.
pub(crate) struct Layout {
    /// The name of the table that has the section.
    pub(crate) table: &'static str,
    pub(crate) section: TableSection,
}

/// The sections of all tables, in order. Several tables have the section with failed connections.
pub(crate) fn layouts() -> Vec<Layout> {
    let analysis = Analysis::default();
    let selection = Selection::default();
    let diagnosis = Diagnosis::default();
    let context = TableContext::new(&analysis, &selection, &diagnosis);
    let mut layouts = Vec::new();
    for new_table in TABLES {
        let mut table = new_table();
        for section in table.sections(&context) {
            layouts.push(Layout {
                table: table.name(),
                section,
            });
        }
    }
    layouts
}

fn new<T: table::Table + Default + 'static>() -> Box<dyn table::Table> {
    Box::<T>::default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sections::section::Shown;

    #[test]
    fn the_columns_of_a_section_do_not_contradict_each_other() {
        for section in layouts().into_iter().map(|layout| layout.section) {
            for (index, column) in section.columns.iter().enumerate() {
                let name = format!("{}.{}", section.name, column.key);
                for earlier in &section.columns[..index] {
                    assert_ne!(column.key, earlier.key, "{name} is declared twice");
                    assert_ne!(column.heading, earlier.heading, "{name} repeats a heading");
                    let has_own_position = column.shown == Shown::JsonOnly || column.shown != earlier.shown;
                    assert!(has_own_position, "{name} has the position of {}", earlier.key);
                    assert!(
                        !(column.sorts_rows && earlier.sorts_rows),
                        "{name} is a second sort column"
                    );
                }
                if let Some(key) = column.only_with {
                    assert!(
                        section.columns.iter().any(|other| other.key == key),
                        "{name} needs {key}"
                    );
                }
            }
        }
    }
}
