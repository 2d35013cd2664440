//! A rendered section of a table, with all that its declaration says about how to show it.

use super::cell::{Cell, Cells, ColumnType, Keys};

/// The key of the client id, in each section that has one.
pub(crate) const CLIENT: &str = "client";
/// The key of that client's host.
pub(crate) const CLIENT_ADDRESS: &str = "client_address";
/// The key of the cluster id, which a row only has if it is needed to tell clusters apart.
pub(crate) const CLUSTER: &str = "cluster";
/// The key of the section in which the report has its first entry about a row.
pub(crate) const STATUS: &str = "status";

/// When people see a column, and where. The main columns come first, then those that need room, and then the verbose ones.
/// The number is the position among the columns of the same kind.
///
/// The HTML page and Wireshark's windows have the columns of a verbose table. JSON has all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Shown {
    /// The text has the column even if it exceeds the width of the output.
    Main(u8),
    /// The text has the column if it has a value, and if there is room for it and for those before it.
    IfRoom(u8),
    /// Only a verbose table has the column, if it has a value. Such a table has no limit of width.
    Verbose(u8),
    /// Only JSON has the column.
    JsonOnly,
}

/// The declaration of a column, without the function that computes its cells. `columns.rs` explains the options.
#[derive(Clone, Copy, Debug)]
pub struct ColumnInfo {
    /// The key in JSON.
    pub(crate) key: &'static str,
    /// The name that people see.
    pub heading: &'static str,
    /// The kind of values.
    pub column_type: ColumnType,
    pub(crate) shown: Shown,
    pub(crate) sorts_rows: bool,
    pub(crate) is_optional: bool,
    pub(crate) is_rare: bool,
    pub(crate) is_open_ended: bool,
    pub(crate) has_client_ids: bool,
    pub(crate) only_with: Option<&'static str>,
}

impl ColumnInfo {
    /// A column without options.
    pub(crate) const fn new(key: &'static str, heading: &'static str, shown: Shown, column_type: ColumnType) -> Self {
        ColumnInfo {
            key,
            heading,
            column_type,
            shown,
            sorts_rows: false,
            is_optional: false,
            is_rare: false,
            is_open_ended: false,
            has_client_ids: false,
            only_with: None,
        }
    }
}

/// A rendered section of a table.
#[derive(Clone, Debug)]
pub struct TableSection {
    /// The name of the section in JSON.
    pub name: &'static str,
    /// The title of the section.
    pub title: &'static str,
    /// The columns, in the order of the cells.
    pub columns: Vec<ColumnInfo>,
    /// The cells, row by row.
    pub rows: Vec<Vec<Cell>>,
    /// The number of further rows that exceed the limit.
    pub omitted_rows: u64,
}

impl TableSection {
    /// The JSON keys of the columns.
    pub(crate) fn keys(&self) -> Keys {
        self.columns.iter().map(|column| column.key.to_owned()).collect()
    }

    /// Converts the rows to the form that a [`Report`](super::Report) has.
    pub(crate) fn into_rows(self) -> Vec<Cells> {
        // In the report of a small capture, most sections are empty, and their keys would take half of the time.
        if self.rows.is_empty() {
            return Vec::new();
        }
        let keys = self.keys();
        self.rows.into_iter().map(|cells| Cells::new(&keys, cells)).collect()
    }
}

/// The line below a section that lacks this many rows.
pub fn omitted_rows_text(count: u64) -> String {
    let rows = if count == 1 { "row exceeds" } else { "rows exceed" };
    format!("{count} more {rows} the limit. Use a filter, or split the capture with editcap")
}
