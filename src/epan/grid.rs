//! Lays out the sections of a table for epan's statistics tables, which have one set of columns and sort texts byte by
//! byte. All cells are texts, because a numeric cell of epan cannot be unknown. Nothing here calls Wireshark.

use kraft_protocol::util::RedactableText;
use kraft_report::{Cell, ColumnType, TableSection, omitted_rows_text};

pub(super) struct GridColumn {
    pub(super) heading: String,
    pub(super) is_right_aligned: bool,
}

/// A titled list of rows in a [`Grid`]. An unknown value is an empty text.
pub(super) struct GridSection {
    pub(super) title: &'static str,
    pub(super) rows: Vec<Vec<String>>,
}

/// The texts of a table. Each row has one for each column.
pub(super) struct Grid {
    pub(super) columns: Vec<GridColumn>,
    pub(super) sections: Vec<GridSection>,
}

impl Grid {
    /// All sections below each other, as tshark prints them.
    pub(super) fn for_printing(sections: Vec<TableSection>) -> Grid {
        let merged = merge_columns(&sections);
        let columns = merged.iter().map(|&(name, column_type)| GridColumn {
            heading: name.to_owned(),
            is_right_aligned: !column_type.is_text() && !matches!(column_type, ColumnType::Duration),
        });
        // tshark puts a bar between columns.
        let format = |column_type: ColumnType, cell: &Cell| column_type.format(cell).replace('|', "\u{a6}");
        let sections = sections
            .into_iter()
            .map(|section| format_section(section, &merged, format));
        Grid {
            columns: columns.collect(),
            sections: sections.collect(),
        }
    }

    /// One section for a window, in which numbers sort by their values.
    pub(super) fn for_window(section: TableSection) -> Grid {
        let columns = section.columns.clone();
        let mut section = format_section(section, &columns, format_without_unit);
        for (index, (_, column_type)) in columns.iter().enumerate() {
            if !column_type.is_text() {
                pad_numbers(&mut section.rows, index);
            }
        }
        let columns = columns.into_iter().map(|(name, column_type)| GridColumn {
            heading: match column_type {
                ColumnType::Duration => format!("{name} (ms)"),
                ColumnType::Time => format!("{name} (s)"),
                _ => name.to_owned(),
            },
            is_right_aligned: !column_type.is_text(),
        });
        Grid {
            columns: columns.collect(),
            sections: vec![section],
        }
    }
}

/// Adds a row that has only a message, in the first text column.
pub(super) fn add_message(section: &mut TableSection, message: String) {
    let skipped = section
        .columns
        .iter()
        .take_while(|(_, column_type)| !column_type.is_text())
        .count();
    let mut row = vec![Cell::Unknown; skipped];
    row.push(RedactableText::from(message).into());
    section.rows.push(row);
}

/// Formats the cells of a section, and puts each into the one of `columns` that has its name.
fn format_section(
    mut section: TableSection,
    columns: &[(&str, ColumnType)],
    format: fn(ColumnType, &Cell) -> String,
) -> GridSection {
    if section.omitted_rows > 0 {
        let message = omitted_rows_text(section.omitted_rows);
        add_message(&mut section, message);
    }
    let sources: Vec<Option<usize>> = columns
        .iter()
        .map(|(name, _)| column_index(&section.columns, name))
        .collect();

    let mut rows = Vec::new();
    for cells in section.rows {
        let text_of = |source: Option<usize>| {
            let (_, column_type) = section.columns[source?];
            Some(format(column_type, cells.get(source?)?))
        };
        rows.push(
            sources
                .iter()
                .map(|source| text_of(*source).unwrap_or_default())
                .collect(),
        );
    }
    GridSection {
        title: section.title,
        rows,
    }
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

/// The columns of all sections. One that the first section lacks is inserted next to its neighbor.
fn merge_columns(sections: &[TableSection]) -> Vec<(&'static str, ColumnType)> {
    let mut merged = sections[0].columns.clone();
    for section in sections {
        let first_shared = section.columns.iter().find_map(|(name, _)| column_index(&merged, name));
        let mut insert_at = first_shared.unwrap_or(merged.len());
        for &(name, column_type) in &section.columns {
            match column_index(&merged, name) {
                Some(index) => insert_at = index,
                None => merged.insert(insert_at, (name, column_type)),
            }
            insert_at += 1;
        }
    }
    merged
}

fn column_index(columns: &[(&str, ColumnType)], name: &str) -> Option<usize> {
    columns.iter().position(|(column_name, _)| *column_name == name)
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
