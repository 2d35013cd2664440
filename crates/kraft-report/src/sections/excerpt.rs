//! The part of a section that people see: its important columns, and its rows in their order. JSON has all columns.

use std::borrow::Cow;
use std::cmp::Reverse;

use foldhash::{HashMap, HashSet};
use kraft_protocol::util::{OrderBy, RedactableText};

use super::reported_rows::status_of;
use super::section::{CLIENT_ADDRESS, ColumnInfo, RowRank, Shown, TableSection};
use crate::data::cell::{Cell, Cells, KeyLookup};

impl TableSection {
    /// The columns that people see, from left to right.
    pub(crate) fn shown_columns(&self) -> Vec<ColumnInfo> {
        let mut columns = self.columns.clone();
        columns.retain(|column| column.shown != Shown::JsonOnly);
        columns.order_by(|column| column.shown);
        columns
    }

    /// Rows of this section in the order in which they are shown. Those with an unknown number come last.
    pub(crate) fn sorted<'a>(&self, rows: &'a [Cells]) -> Vec<&'a Cells> {
        let mut rows = Vec::from_iter(rows);
        if let Some(column) = self.columns.iter().find(|column| column.sorts_rows) {
            rows.order_by(|row| Reverse(row.number(column.key)));
        }
        rows
    }

    /// Moves the `count` most important `rows` to the front, and keeps the order otherwise.
    pub(crate) fn put_important_first(&self, rows: &mut [&Cells], count: usize) {
        let mut indexes = Vec::from_iter(0..rows.len());
        indexes.order_by(|index| {
            let rank = (self.overview.rank)(rows[*index]);
            (
                rank != RowRank::Essential,
                status_of(rows[*index]),
                rank.min(RowRank::Ordinary),
            )
        });
        let (first, rest) = indexes.split_at_mut(count.min(rows.len()));
        first.sort_unstable();
        rest.sort_unstable();
        let ordered = Vec::from_iter(indexes.into_iter().map(|index| rows[index]));
        rows.copy_from_slice(&ordered);
    }

    /// The section with the columns and the order of the verbose text.
    #[must_use]
    pub fn into_excerpt(mut self) -> TableSection {
        let keys = self.keys();
        let rows: Vec<Cells> = self.rows.drain(..).map(|cells| Cells::new(&keys, cells)).collect();
        let sorted = self.sorted(&rows);

        self.columns = self.shown_columns();
        self.rows = vec![Vec::new(); rows.len()];
        for column in &self.columns {
            for (row, cell) in self.rows.iter_mut().zip(shown_cells(*column, &sorted, &rows)) {
                row.push(cell.into_owned());
            }
        }
        self
    }
}

/// The cells of `rows` in a column. `all_rows` shows which client ids need their address.
pub(crate) fn shown_cells<'a>(
    column: ColumnInfo,
    rows: &[&'a Cells],
    all_rows: &[Cells],
) -> impl Iterator<Item = Cow<'a, Cell>> {
    let shared_ids = shared_client_ids(column, all_rows);
    let mut lookup = KeyLookup::new(column.key);
    rows.iter().map(move |row| match lookup.cell_in(row) {
        Some(Cell::Text(id)) if shared_ids.contains(&*id.text) => {
            let text = format!("{id}@{}", row.text(CLIENT_ADDRESS).unwrap_or("-"));
            Cow::Owned(RedactableText::from(text).into())
        }
        cell => Cow::Borrowed(cell.unwrap_or(&Cell::Unknown)),
    })
}

/// The client ids in a column that occur with several addresses. They are shown as `ID@ADDRESS`, which `--client` takes.
fn shared_client_ids(column: ColumnInfo, rows: &[Cells]) -> HashSet<&str> {
    let mut shared = HashSet::default();
    if !column.has_client_ids {
        return shared;
    }
    let mut first_addresses = HashMap::default();
    for row in rows {
        let address = row.text(CLIENT_ADDRESS);
        let id = row.text(column.key);
        if *first_addresses.entry(id).or_insert(address) != address {
            shared.extend(id);
        }
    }
    shared
}
