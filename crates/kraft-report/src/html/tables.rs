//! The statistics tables in HTML.

use kraft_diagnosis::Status;
use kraft_protocol::util::OrderBy;
use maud::{Markup, html};

use super::limits::{PageLimits, omitted_note};
use super::section::PageSection;
use crate::Report;
use crate::cell::{Cells, ColumnType};
use crate::excerpt::Excerpt;
use crate::overview::{MAX_OVERVIEW_ROWS, status_of};
use crate::rows::{FILTER_COLUMN, PROBLEM_COLUMN, json_key};
use crate::tables::{Layout, layouts};
use crate::text::lines::pluralize;

/// A cell with more bytes than this may wrap.
const MAX_UNWRAPPED_BYTES: usize = 28;

/// A section for each table that has rows.
pub(super) fn sections(report: &Report, limits: PageLimits) -> Vec<PageSection> {
    let mut parts: Vec<PageSection> = Vec::new();
    for layout in layouts() {
        let name = layout.section.name;
        let rows = report.tables.get(name).filter(|rows| !rows.is_empty());
        // Several tables share the section with failed connections.
        if let (Some(rows), true) = (rows, parts.iter().all(|part| part.title != layout.section.title)) {
            parts.push(PageSection {
                title: layout.section.title,
                body: folded_table(&layout, rows, report.omitted_rows_of(name), limits),
            });
        }
    }
    parts
}

/// A table with the unhealthy rows first. A long one shows as many rows as the text does, and all of them on demand.
fn folded_table(layout: &Layout, rows: &[Cells], omitted_rows: u64, limits: PageLimits) -> Markup {
    let mut shown = Excerpt::of(layout.section.name).sorted(rows);
    shown.order_by(|row| status_of(row));
    shown.truncate(limits.rows);
    let columns = visible_columns(layout, &shown);
    let (first, folded) = shown.split_at(shown.len().min(MAX_OVERVIEW_ROWS));
    html! {
        (table(&columns, first, limits))
        @if !folded.is_empty() {
            details {
                summary { (pluralize(folded.len() as u64, "more row")) }
                (table(&columns, folded, limits))
            }
        }
        (omitted_note((rows.len() - shown.len()) as u64 + omitted_rows, "row"))
    }
}

fn table(columns: &[(&'static str, ColumnType)], rows: &[&Cells], limits: PageLimits) -> Markup {
    html! {
        .table {
            table {
                thead { tr { @for &(name, column_type) in columns { th.number[!column_type.is_text()] { (name) } } } }
                tbody {
                    @for row in rows {
                        tr.failing[status_of(row) == Status::Problem].degraded[status_of(row) == Status::Warning] {
                            @for &(name, column_type) in columns {
                                @let text = limits.cell_text(row, &json_key(name), column_type);
                                td.number[!column_type.is_text()].long[text.len() > MAX_UNWRAPPED_BYTES] { (text) }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// The columns to show, with the problem last. Empty columns are omitted, and so are percentages that are always 0, and
/// display filters, which are useless without Wireshark.
fn visible_columns(layout: &Layout, rows: &[&Cells]) -> Vec<(&'static str, ColumnType)> {
    let mut columns = layout.section.columns.clone();
    columns.retain(|&(name, column_type)| {
        let key = json_key(name);
        let mut cells = rows.iter().filter_map(|row| row.get(&key));
        let is_always_zero = name.ends_with('%') && cells.clone().all(|cell| *cell == 0);
        name != FILTER_COLUMN && !is_always_zero && cells.any(|cell| !column_type.format(cell).is_empty())
    });
    columns.order_by(|(name, _)| *name == PROBLEM_COLUMN);
    columns
}
