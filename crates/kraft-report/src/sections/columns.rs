//! The constructors and options with which a table declares its columns.
//!
//! A constructor takes the key in JSON, which scripts rely on, the heading, when the column is [`Shown`], and the function
//! that computes a cell.

use std::fmt::Write;

use kraft_diagnosis::Argument;
use kraft_protocol::util::{RedactableText, TimeDelta, Timestamp};
use kraft_state::State;

use super::row_entries::{entry_name, status_word};
use super::rows::{CellSource, Column, Row, TableContext};
use super::section::{CLIENT, CLIENT_ADDRESS, CLUSTER, STATUS, Shown};
use crate::data::cell::{Cell, ColumnType};

/// A column with text.
pub(crate) const fn text<R>(
    key: &'static str,
    heading: &'static str,
    shown: Shown,
    value_of: fn(&R, &State, &mut RedactableText),
) -> Column<R> {
    Column::new(key, heading, shown, CellSource::Text(value_of))
}

/// A column with fixed words, such as states. They are never masked.
pub(crate) const fn word<R>(
    key: &'static str,
    heading: &'static str,
    shown: Shown,
    value_of: fn(&R, &State) -> Option<&'static str>,
) -> Column<R> {
    Column::new(key, heading, shown, CellSource::Word(value_of))
}

/// A column with names, addresses or partitions, which are written as in a sentence.
pub(crate) const fn named<R>(
    key: &'static str,
    heading: &'static str,
    shown: Shown,
    value_of: fn(&R, &State) -> Option<Argument>,
) -> Column<R> {
    Column::new(key, heading, shown, CellSource::Named(value_of))
}

/// A column with counts of what was seen. If the capture has gaps, a count of 0 proves nothing and is unknown.
pub(crate) const fn observed<R>(
    key: &'static str,
    heading: &'static str,
    shown: Shown,
    value_of: fn(&R) -> Option<i64>,
) -> Column<R> {
    Column::new(key, heading, shown, CellSource::Observed(value_of))
}

/// A column with ids, counts or offsets.
pub(crate) const fn integer<R>(
    key: &'static str,
    heading: &'static str,
    shown: Shown,
    value_of: fn(&R, &State) -> Option<i64>,
) -> Column<R> {
    Column::new(key, heading, shown, CellSource::Integer(value_of))
}

/// A column with yes or no.
pub(crate) const fn flag<R>(
    key: &'static str,
    heading: &'static str,
    shown: Shown,
    value_of: fn(&R) -> Option<bool>,
) -> Column<R> {
    Column::new(key, heading, shown, CellSource::Flag(value_of))
}

/// A column with durations.
pub(crate) const fn duration<R>(
    key: &'static str,
    heading: &'static str,
    shown: Shown,
    value_of: fn(&R) -> Option<TimeDelta>,
) -> Column<R> {
    Column::new(key, heading, shown, CellSource::Duration(value_of))
}

/// A column with points in time, shown as seconds since the first frame.
pub(crate) const fn timestamp<R>(
    key: &'static str,
    heading: &'static str,
    shown: Shown,
    value_of: fn(&R) -> Option<Timestamp>,
) -> Column<R> {
    Column::new(key, heading, shown, CellSource::Time(value_of))
}

/// A column of any type.
pub(crate) const fn data<R>(
    key: &'static str,
    heading: &'static str,
    shown: Shown,
    column_type: ColumnType,
    cell_of: fn(&R, &TableContext) -> Cell,
) -> Column<R> {
    Column::new(key, heading, shown, CellSource::Data(column_type, cell_of))
}

/// The column that says in which section of the report the [owner](Row::owner) of a row has its first entry.
pub(crate) const fn report_section<R: Row>() -> Column<R> {
    data(STATUS, "Section", Shown::JsonOnly, ColumnType::Text, |row, context| {
        let word = context.entry_of(row).and_then(|entry| status_word(entry.status));
        RedactableText::from(word.unwrap_or_default().to_owned()).into()
    })
}

/// The column that names the first entry about the owner of a row: `Problem 2`.
pub(crate) const fn status<R: Row>(shown: Shown) -> Column<R> {
    data("entry", "Status", shown, ColumnType::Text, |row: &R, context| {
        let name = context
            .entry_of(row)
            .and_then(|entry| entry_name(entry.status, entry.number?));
        RedactableText::from(name.unwrap_or_default()).into()
    })
    .optional()
}

/// The column with the text of the first entry about the owner of a row.
pub(crate) const fn problem<R: Row>() -> Column<R> {
    data(
        "problem",
        "Problem",
        Shown::JsonOnly,
        ColumnType::Text,
        |row, context| {
            let mut text = RedactableText::default();
            if let Some(entry) = context.entry_of(row) {
                let explanation = &entry.problem.headline;
                explanation.finding.write(&context.state.names, &mut text);
                let _ = write!(text.text, " (frame {})", explanation.origin.location.at.frame);
            }
            text.compact().into()
        },
    )
}

/// The column with the cluster id of a row, if another cluster has a group or topic with the same name.
pub(crate) const fn cluster<R: Row>(shown: Shown) -> Column<R> {
    named(CLUSTER, "Cluster", shown, |row: &R, state| {
        Some(row.labels(state).distinct_cluster(state)?.into())
    })
    .optional()
}

/// The column with the client in the [labels](Row::labels) of a row: its id, or its host if it has none.
pub(crate) const fn client<R: Row>(shown: Shown) -> Column<R> {
    named(CLIENT, "Client", shown, |row: &R, state| {
        Some(row.labels(state).client?.into())
    })
    .with_client_ids()
}

/// The column with the host of the client in the labels of a row.
pub(crate) const fn client_address<R: Row>(shown: Shown) -> Column<R> {
    named(CLIENT_ADDRESS, "Client address", shown, |row, state| {
        Some(row.labels(state).client?.host.into())
    })
}

/// The options of a column. They change nothing in JSON. Before an option, a closure needs the type of its row:
/// `|row: &Self|`.
impl<R> Column<R> {
    /// Sorts the rows by this column, the highest number first. Without such a column, they keep their order.
    pub(crate) const fn sorts_rows(mut self) -> Self {
        self.info.sorts_rows = true;
        self
    }

    /// Leaves out a [main](Shown::Main) column if all its cells are unknown, like any other column.
    pub(crate) const fn optional(mut self) -> Self {
        self.info.is_optional = true;
        self
    }

    /// Says that the column counts rare events. It is left out if it is 0 or "no" in all rows.
    pub(crate) const fn rare(mut self) -> Self {
        self.info.is_rare = true;
        self
    }

    /// Says that the column has many words, which take the rest of the line.
    pub(crate) const fn open_ended(mut self) -> Self {
        self.info.is_open_ended = true;
        self
    }

    /// Says that the cells are client ids. One that the rows have with several [addresses](client_address) is shown as
    /// `ID@ADDRESS`.
    pub(crate) const fn with_client_ids(mut self) -> Self {
        self.info.has_client_ids = true;
        self
    }

    /// Leaves out the column if the one with this key is empty.
    pub(crate) const fn only_with(mut self, key: &'static str) -> Self {
        self.info.only_with = Some(key);
        self
    }
}
