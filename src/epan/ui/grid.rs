//! Formats a section for a window of Wireshark, which sorts texts byte by byte. All cells are texts, because a numeric cell
//! of epan cannot be unknown. Nothing here calls Wireshark.

use kraft_protocol::util::RedactableText;
use kraft_report::{Cell, ColumnType, TableSection, omitted_rows_text};

/// The heading of a column, with the unit that its cells lack.
pub(super) fn heading(name: &str, column_type: ColumnType) -> String {
    match column_type {
        ColumnType::Duration => format!("{name} (ms)"),
        ColumnType::Time => format!("{name} (s)"),
        _ => name.to_owned(),
    }
}

/// The texts of each row, in which numbers sort by their values. An unknown value is an empty text.
pub(super) fn texts(mut section: TableSection) -> Vec<Vec<String>> {
    if section.omitted_rows > 0 {
        let message = omitted_rows_text(section.omitted_rows);
        add_message(&mut section, message);
    }
    let mut rows = Vec::new();
    for cells in section.rows {
        let pairs = section.columns.iter().zip(&cells);
        rows.push(
            pairs
                .map(|(column, cell)| format_without_unit(column.column_type, cell))
                .collect(),
        );
    }
    for (index, column) in section.columns.iter().enumerate() {
        if !column.column_type.is_text() {
            pad_numbers(&mut rows, index);
        }
    }
    rows
}

/// Adds a row that has only a message, in the first text column.
pub(super) fn add_message(section: &mut TableSection, message: String) {
    let skipped = section
        .columns
        .iter()
        .take_while(|column| !column.column_type.is_text())
        .count();
    let mut row = vec![Cell::Unknown; skipped];
    row.push(RedactableText::from(message).into());
    row.resize(section.columns.len(), Cell::Unknown);
    section.rows.push(row);
}

/// Formats a duration in milliseconds and a time in seconds, each with a fixed number of decimals.
fn format_without_unit(column_type: ColumnType, cell: &Cell) -> String {
    match (column_type, cell) {
        (ColumnType::Duration, Cell::Float(seconds)) => format!("{:.2}", seconds * 1e3),
        (ColumnType::Time, Cell::Float(seconds)) => format!("{seconds:.3}"),
        _ => column_type.format(cell),
    }
}

/// Pads the numbers in a column to one width. They have the same number of decimals, so they then sort by their values.
/// Negative numbers, which only a wrong clock gives, do not.
fn pad_numbers(rows: &mut [Vec<String>], column: usize) {
    let width = rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    for row in rows.iter_mut().filter(|row| !row[column].is_empty()) {
        row[column] = format!("{:>width$}", row[column]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn padded_numbers_sort_by_their_values() {
        let mut rows = ["", "0.42", "99.00", "244.00", "19065.00"].map(|text| vec![text.to_owned()]);
        pad_numbers(&mut rows, 0);
        assert!(rows.is_sorted(), "{rows:?}");
    }
}
