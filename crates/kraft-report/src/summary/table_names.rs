//! The names by which users ask for tables.

use std::io;

use crate::Report;
use crate::data::event::EVENTS_TABLE;
use crate::tables::TABLES;

/// The name that stands for all tables.
const ALL: &str = "all";

impl Report {
    /// The names that [`write_tables`](Report::write_tables) takes, apart from `all`.
    pub fn table_names() -> impl Iterator<Item = &'static str> {
        TABLES.iter().map(|new_table| new_table().name()).chain([EVENTS_TABLE])
    }
}

/// The tables that a list of names stands for, each once, and whether the table was named explicitly instead of through
/// `all`.
pub(crate) fn selected_tables(names: &[impl AsRef<str>]) -> io::Result<Vec<(&'static str, bool)>> {
    let mut selected = Vec::new();
    for name in names.iter().map(AsRef::as_ref) {
        let matching: Vec<_> = Report::table_names()
            .filter(|table| name == *table || name == ALL)
            .collect();
        if matching.is_empty() {
            let names = Report::table_names().collect::<Vec<_>>().join(", ");
            let message = format!("There is no table {name}, only {names} and {ALL}");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        for table in matching {
            if selected.iter().all(|(known, _)| *known != table) {
                selected.push((table, name != ALL));
            }
        }
    }
    Ok(selected)
}
