//! Writes the tables that the user has named, as JSON.

use std::collections::BTreeMap;
use std::io;

use serde::ser::{SerializeMap, Serializer};

use super::table_names::selected_tables;
use crate::Report;
use crate::data::event::EVENTS_TABLE;
use crate::tables::layouts;

impl Report {
    /// Writes a JSON object with the keys `tables`, `rows_omitted` and `not_read` of the report. It has only the named
    /// tables, but all their columns. The timeline has the key `events`.
    ///
    /// # Errors
    /// Fails in the same cases as [`write_tables`](Report::write_tables).
    pub fn write_tables_as_json(&self, names: &[impl AsRef<str>], out: &mut impl io::Write) -> io::Result<()> {
        let selected = selected_tables(names)?;
        let is_selected = |table| selected.iter().any(|(name, _)| *name == table);
        let mut tables = BTreeMap::new();
        for layout in layouts().into_iter().filter(|layout| is_selected(layout.table)) {
            tables.insert(layout.section.name, self.rows_of(layout.section.name));
        }

        let mut serializer = serde_json::Serializer::pretty(&mut *out);
        let mut object = serializer.serialize_map(None)?;
        object.serialize_entry("tables", &tables)?;
        if is_selected(EVENTS_TABLE) {
            object.serialize_entry("events", &self.events)?;
        }
        object.serialize_entry("rows_omitted", &self.rows_omitted)?;
        object.serialize_entry("not_read", &self.not_read)?;
        object.end()?;
        writeln!(out)
    }
}
