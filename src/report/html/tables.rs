//! The tables.

use maud::{Markup, html};

use super::limits::{PageLimits, omitted_note};
use crate::report::Report;
use crate::report::rows::{Cell, Cells, ColumnType, TableSection};
use crate::report::tables::TABLES;
use crate::report::text::table::{PROBLEM_COLUMN, layouts};

/// The column that is of no use without Wireshark.
const FILTER: &str = "Filter";
/// A text with more bytes wraps.
const SHORT: usize = 28;

/// A section for each table with rows.
pub(super) fn sections(report: &Report, room: PageLimits) -> Markup {
    let mut all: Vec<TableSection> = Vec::new();
    for layout in TABLES.iter().flat_map(|new| layouts(new())) {
        // Several tables have the connections that failed.
        if all.iter().all(|known| known.name != layout.name) {
            all.push(layout);
        }
    }
    html! {
        @for layout in &all {
            @if let Some(rows) = report.tables.get(layout.name).filter(|rows| !rows.is_empty()) { (table(layout, rows, room)) }
        }
    }
}

/// If not all rows fit, those with a *Why* get the room first. Empty columns are left out, and so are shares that nobody has.
fn table(layout: &TableSection, rows: &[Cells], room: PageLimits) -> Markup {
    let has = |row: &Cells, key: &str| row.get(key).is_some_and(|cell| *cell != Cell::Unknown);
    let keys = layout.keys();
    let mut shown = rows.iter().collect::<Vec<_>>();
    if rows.len() > room.rows {
        shown.sort_by_key(|row| !has(row, "problem"));
        shown.truncate(room.rows);
    }
    let mut columns: Vec<_> = layout.columns.iter().zip(keys.iter()).collect();
    columns.retain(|((name, _), key)| *name != FILTER && shown.iter().any(|row| has(row, key)));
    columns.retain(|((name, _), key)| {
        !name.ends_with('%') || shown.iter().any(|row| row.get(key).is_some_and(|it| *it != 0))
    });
    columns.sort_by_key(|((name, _), _)| *name == PROBLEM_COLUMN);
    html! {
        section {
            h2 { (layout.title) }
            .table {
                table {
                    thead { tr { @for ((name, kind), _) in &columns { th.number[*kind != ColumnType::Text] { (name) } } } }
                    tbody {
                        @for row in &shown {
                            tr {
                                @for ((_, kind), key) in &columns {
                                    @let text = row.get(key).map(|cell| room.truncate(&cell.to_string())).unwrap_or_default();
                                    td.number[*kind != ColumnType::Text].long[text.len() > SHORT] { (text) }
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
