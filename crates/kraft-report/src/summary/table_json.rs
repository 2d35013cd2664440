//! Writes the tables that the user has named, as JSON.

use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};

use serde::ser::{SerializeMap, Serializer};

use super::table_names::selected_tables;
use crate::Report;
use crate::data::event::EVENTS_TABLE;
use crate::tables::{LOG_TABLES, layouts};

const BUFFER_SIZE: usize = 64 << 10;

impl Report {
    /// Writes a JSON object with the keys `tables`, `rows_omitted` and `not_read` of the report. It has only the named
    /// tables, but all their columns. The timeline has the key `events`.
    ///
    /// # Errors
    /// Fails in the same cases as [`write_tables`](Report::write_tables).
    pub fn write_tables_as_json(&self, names: &[impl AsRef<str>], out: &mut impl io::Write) -> io::Result<()> {
        self.write_selected_as_json(&selected_tables(names)?, out)
    }

    /// This is not generic, so that the serializer is optimized with this crate, and not with the caller.
    fn write_selected_as_json(&self, selected: &[(&str, bool)], out: &mut dyn io::Write) -> io::Result<()> {
        // An empty list would claim that the cluster of a metadata log has no clients.
        let exists = |table| self.log_position.is_none() || LOG_TABLES.contains(&table);
        let is_selected = |table| exists(table) && selected.iter().any(|(name, _)| *name == table);
        let mut tables = BTreeMap::new();
        for layout in layouts().into_iter().filter(|layout| is_selected(layout.table)) {
            tables.insert(layout.section.name, self.rows_of(layout.section.name));
        }

        let mut out = BufWriter::with_capacity(BUFFER_SIZE, out);
        let mut serializer = serde_json::Serializer::pretty(&mut out);
        let mut object = serializer.serialize_map(None)?;
        object.serialize_entry("tables", &tables)?;
        if is_selected(EVENTS_TABLE) {
            object.serialize_entry("events", &self.events)?;
        }
        if let Some(position) = &self.log_position {
            object.serialize_entry("log_position", position)?;
        }
        object.serialize_entry("rows_omitted", &self.rows_omitted)?;
        object.serialize_entry("not_read", &self.not_read)?;
        object.end()?;
        writeln!(out)?;
        out.flush()
    }
}
