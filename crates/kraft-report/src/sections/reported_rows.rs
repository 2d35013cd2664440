//! Reads the rows of a finished report back into typed values. A report may come from JSON, so it only has cells. A table
//! whose rows are read declares their type beside its columns.

use kraft_diagnosis::Status;

use super::row_entries::status_of_word;
use super::section::{CLIENT, CLIENT_ADDRESS, STATUS};
use crate::data::cell::Cells;
use crate::data::report::Report;

/// The values of a row that the rest of the report depends on.
pub(crate) trait ReportedRow<'a> {
    /// The name of the section in JSON.
    const SECTION: &'static str;

    /// Reads a row of that section. A cell that is missing counts as unknown.
    fn read(row: &'a Cells) -> Self;
}

impl Report {
    /// The rows of a section as typed values.
    pub(crate) fn rows<'a, R: ReportedRow<'a>>(&'a self) -> impl Iterator<Item = R> {
        self.rows_of(R::SECTION).iter().map(R::read)
    }
}

/// An enum that a column has as one of some fixed words.
pub(crate) trait Word: Copy + 'static {
    /// All variants.
    const ALL: &'static [Self];

    /// The word in the cell.
    fn word(self) -> &'static str;

    /// Reads the cell with this key. Returns `None` if it has none of the words.
    fn read(row: &Cells, key: &str) -> Option<Self> {
        let word = row.text(key)?;
        Self::ALL.iter().copied().find(|value| value.word() == word)
    }
}

/// A client as the rows of a report name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClientName<'a> {
    /// The client id, or else the host.
    pub(crate) name: Option<&'a str>,
    pub(crate) address: Option<&'a str>,
}

impl ClientName<'_> {
    /// Reads the columns [`client`](super::columns::client) and [`client_address`](super::columns::client_address).
    pub(crate) fn read(row: &Cells) -> ClientName<'_> {
        ClientName {
            name: row.text(CLIENT),
            address: row.text(CLIENT_ADDRESS),
        }
    }
}

/// The status of a row. One without an entry in the report counts as [`Status::Ok`].
pub(crate) fn status_of(row: &Cells) -> Status {
    row.text(STATUS).and_then(status_of_word).unwrap_or(Status::Ok)
}
