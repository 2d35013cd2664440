//! Statistics tables. Each has its own file, with its rows, its columns and what it counts. They cost nothing unless somebody opens them.
//!
//! Cells are made when a table is shown, and the first pass is over by then. So the result is the same with one or two passes.

pub(crate) mod brokers;
pub(crate) mod clients;
mod failures;
pub(crate) mod groups;
pub(crate) mod quorum;
pub(crate) mod table;
pub(super) mod time;
pub(crate) mod topics;
mod why;

/// All tables, in the order of Wireshark's menu.
pub(crate) const ALL: [fn() -> Box<dyn table::Table>; 6] = [
    new::<brokers::BrokerTable>,
    new::<quorum::QuorumTable>,
    new::<clients::ClientTable>,
    new::<groups::GroupTable>,
    new::<topics::TopicTable>,
    new::<time::TimeTable>,
];

fn new<T: table::Table + Default + 'static>() -> Box<dyn table::Table> {
    Box::<T>::default()
}
