//! The statistics tables. Each has its own file, with its rows, columns and counters. A table costs nothing unless it
//! is opened.
//!
//! Cells are computed when a table is rendered, after the first pass. So the result is the same with one pass or two.

pub(crate) mod brokers;
pub(crate) mod clients;
mod delivery;
mod failures;
pub(crate) mod groups;
pub(super) mod latency;
mod problems;
pub(crate) mod quorum;
mod rebalances;
pub(crate) mod table;
pub(crate) mod topics;

/// A constructor for each table, in the order of Wireshark's menu.
pub(crate) const TABLES: [fn() -> Box<dyn table::Table>; 7] = [
    new::<brokers::BrokerTable>,
    new::<quorum::QuorumTable>,
    new::<clients::ClientTable>,
    new::<groups::GroupTable>,
    new::<topics::TopicTable>,
    new::<latency::LatencyTable>,
    new::<delivery::DeliveryTable>,
];

fn new<T: table::Table + Default + 'static>() -> Box<dyn table::Table> {
    Box::<T>::default()
}
