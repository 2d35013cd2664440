//! The parts from which a table declares its sections, columns and rows.

pub(crate) mod columns;
pub(crate) mod excerpt;
pub(crate) mod menu;
pub(crate) mod reported_rows;
pub(crate) mod row_entries;
pub(crate) mod rows;
pub(crate) mod section;
pub(crate) mod shared_cells;
