//! A rendered section of a table, with all that its declaration says about how to show it.

use super::menu::Submenu;
use crate::data::cell::{Cell, Cells, ColumnType, Keys};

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

/// Which overviews have a section, and which of its rows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InOverview {
    pub(crate) is_in_long: bool,
    pub(crate) is_in_short: bool,
    pub(crate) is_about_cluster: bool,
    pub(crate) prefers_latest: bool,
    pub(crate) rank: fn(&Cells) -> RowRank,
}

/// How much a row matters if not all are shown, from most to least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RowRank {
    /// It stays even before the rows with an entry in the report.
    Essential,
    /// It stays before ordinary rows.
    Notable,
    Ordinary,
    /// An overview leaves it out, unless it has an entry.
    Routine,
}

impl RowRank {
    /// The rank of a row that an overview only has if it is `is_unusual`.
    pub(crate) const fn routine_unless(is_unusual: bool) -> RowRank {
        if is_unusual {
            RowRank::Ordinary
        } else {
            RowRank::Routine
        }
    }
}

impl InOverview {
    /// The section is too detailed for any overview.
    pub(crate) const NEVER: InOverview = InOverview {
        is_in_long: false,
        is_in_short: false,
        is_about_cluster: false,
        prefers_latest: false,
        rank: |_| RowRank::Ordinary,
    };
    /// Only the long overview has the section.
    pub(crate) const LONG: InOverview = InOverview {
        is_in_long: true,
        ..InOverview::NEVER
    };
    /// The short overview of a brief report has the section, too.
    pub(crate) const SHORT: InOverview = InOverview {
        is_in_short: true,
        ..InOverview::LONG
    };

    /// Says that the rows are brokers or controllers. Narrowing does not select those, so the overview of a narrowed
    /// report only has the ones with an entry.
    pub(crate) const fn about_cluster(mut self) -> InOverview {
        self.is_about_cluster = true;
        self
    }

    /// Shows the last rows instead of the first, if there are too many.
    pub(crate) const fn latest_rows(mut self) -> InOverview {
        self.prefers_latest = true;
        self
    }

    /// Says how much each row matters.
    pub(crate) const fn ranked(mut self, rank: fn(&Cells) -> RowRank) -> InOverview {
        self.rank = rank;
        self
    }
}

/// A rendered section of a table.
#[derive(Clone, Debug)]
pub struct TableSection {
    /// The name of the section in JSON.
    pub name: &'static str,
    /// The title of the section.
    pub title: &'static str,
    /// The title in the text if there are no rows. It may say more precisely what is absent.
    pub(crate) title_if_empty: &'static str,
    /// A line below the rows in the text.
    pub(crate) footnote: Option<&'static str>,
    /// The submenu with the section's window, or `None` for the top level of Wireshark's menu *Kafka*.
    pub submenu: Option<Submenu>,
    /// What the overview shows of the section.
    pub(crate) overview: InOverview,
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

    /// Converts the rows to the form that a [`Report`](crate::Report) has.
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
    format!("{count} more {rows} the limit. To see others, select a client, group or topic, or use a display filter")
}
