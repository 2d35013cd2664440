//! The statistics tables in HTML.

use maud::{Markup, html};

use super::limits::{PageLimits, omitted_note};
use crate::report::Report;
use crate::report::rows::{Cell, Cells, ColumnType, TableSection};
use crate::report::tables::TABLES;
use crate::report::text::table::{PROBLEM_COLUMN, layouts};

/// The column with display filters, which are useless without Wireshark.
const FILTER_COLUMN: &str = "Filter";

/// A cell with more bytes than this may wrap.
const MAX_UNWRAPPED_BYTES: usize = 28;

/// A section for each table that has rows.
pub(super) fn sections(report: &Report, limits: PageLimits) -> Markup {
    let mut distinct: Vec<TableSection> = Vec::new();
    for layout in TABLES.iter().flat_map(|new_table| layouts(new_table())) {
        // Several tables share the section with failed connections.
        if distinct.iter().all(|known| known.name != layout.name) {
            distinct.push(layout);
        }
    }
    html! {
        @for layout in &distinct {
            @if let Some(rows) = report.tables.get(layout.name).filter(|rows| !rows.is_empty()) {
                (table(layout, rows, limits))
            }
        }
    }
}

struct HtmlColumn {
    name: &'static str,
    /// The key of the column's cells.
    key: String,
    column_type: ColumnType,
}

fn table(layout: &TableSection, rows: &[Cells], limits: PageLimits) -> Markup {
    let mut shown: Vec<&Cells> = rows.iter().collect();
    if rows.len() > limits.rows {
        // Rows with a problem take precedence.
        shown.sort_by_key(|row| !has_value(row, "problem"));
        shown.truncate(limits.rows);
    }
    let columns = visible_columns(layout, &shown);

    html! {
        section {
            h2 { (layout.title) }
            .table {
                table {
                    thead { tr { @for column in &columns { th.number[column.column_type != ColumnType::Text] { (column.name) } } } }
                    tbody {
                        @for row in &shown {
                            tr {
                                @for column in &columns {
                                    @let text = limits.cell_text(row, &column.key, column.column_type);
                                    td.number[column.column_type != ColumnType::Text].long[text.len() > MAX_UNWRAPPED_BYTES] { (text) }
                                }
                            }
                        }
                    }
                }
            }
            (omitted_note((rows.len() - shown.len()) as u64, "row"))
        }
    }
}

/// The columns to show, with the problem last. Empty columns are omitted, and so are percentages that are always 0.
fn visible_columns(layout: &TableSection, rows: &[&Cells]) -> Vec<HtmlColumn> {
    let mut columns = Vec::new();
    for (&(name, column_type), key) in layout.columns.iter().zip(layout.keys().iter()) {
        let is_empty = !rows.iter().any(|row| has_value(row, key));
        let is_always_zero = rows.iter().all(|row| row.get(key).is_none_or(|cell| *cell == 0));
        if name == FILTER_COLUMN || is_empty || (name.ends_with('%') && is_always_zero) {
            continue;
        }
        columns.push(HtmlColumn {
            name,
            key: key.clone(),
            column_type,
        });
    }
    columns.sort_by_key(|column| column.name == PROBLEM_COLUMN);
    columns
}

fn has_value(row: &Cells, key: &str) -> bool {
    row.get(key).is_some_and(|cell| *cell != Cell::Unknown)
}
