//! Statistics tables. Each has its own file, with its rows, its columns and what it counts. They cost nothing unless somebody opens them.
//!
//! Cells are made when a table is shown, and the first pass is over by then. So the result is the same with one or two passes.

pub(crate) mod brokers;
pub(crate) mod clients;
mod failures;
pub(crate) mod groups;
pub(super) mod latency;
mod problems;
pub(crate) mod quorum;
pub(crate) mod table;
pub(crate) mod topics;

/// All tables, in the order of Wireshark's menu.
pub(crate) const TABLES: [fn() -> Box<dyn table::Table>; 6] = [
    new::<brokers::BrokerTable>,
    new::<quorum::QuorumTable>,
    new::<clients::ClientTable>,
    new::<groups::GroupTable>,
    new::<topics::TopicTable>,
    new::<latency::LatencyTable>,
];

fn new<T: table::Table + Default + 'static>() -> Box<dyn table::Table> {
    Box::<T>::default()
}
