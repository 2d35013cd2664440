//! The list of all APIs and metadata records.

use std::io::{self, Write};

use kraft_protocol::schema::{self, APIS, METADATA_RECORDS, MessageSpec};
use serde::Serialize;

/// The APIs by their keys, and the records by their types.
#[derive(Serialize)]
pub(super) struct List {
    apis: Vec<Row>,
    metadata_records: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    key: i16,
    name: &'static str,
    versions: String,
    purpose: &'static str,
}

impl Row {
    fn new(name: &'static str, message: &MessageSpec) -> Row {
        Row {
            key: message.key,
            name,
            versions: message.versions.to_string(),
            purpose: schema::purpose(name).map_or("", |purpose| purpose.summary),
        }
    }
}

impl List {
    pub(super) fn new() -> List {
        List {
            apis: APIS.iter().map(|api| Row::new(api.name, api.request)).collect(),
            metadata_records: METADATA_RECORDS
                .iter()
                .flatten()
                .map(|record| Row::new(record.name(), record))
                .collect(),
        }
    }

    pub(super) fn write_text(&self, out: &mut impl Write) -> io::Result<()> {
        let rows = self.apis.iter().chain(&self.metadata_records);
        let width = rows.map(|row| row.name.len()).max().unwrap_or(0);
        for (number, title, rows) in [
            ("Key", "API", &self.apis),
            ("Type", "Metadata record", &self.metadata_records),
        ] {
            writeln!(out, "{number:>4}  {title:width$}  Versions  Purpose")?;
            for row in rows {
                writeln!(
                    out,
                    "{:4}  {:width$}  {:8}  {}",
                    row.key, row.name, row.versions, row.purpose
                )?;
            }
            writeln!(out)?;
        }
        writeln!(out, "For the bytes and the fields of one: kraftshark explain NAME")
    }
}
