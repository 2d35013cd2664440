//! The statistics tables in HTML.

use kraft_diagnosis::Status;
use kraft_protocol::util::OrderBy;
use maud::{Html, html};

use super::limits::{PageLimits, omitted_note};
use super::section::PageSection;
use crate::Report;
use crate::data::cell::Cells;
use crate::sections::reported_rows::status_of;
use crate::summary::overview::MAX_OVERVIEW_ROWS;
use crate::tables::{Layout, layouts};
use crate::text::layout::TextTable;
use crate::text::lines::pluralize;

/// A cell with more bytes than this may wrap.
const MAX_UNWRAPPED_BYTES: usize = 28;

/// A section for each table that has rows.
pub(super) fn sections(report: &Report, limits: PageLimits) -> Vec<PageSection> {
    let mut parts: Vec<PageSection> = Vec::new();
    for layout in layouts() {
        let name = layout.section.name;
        let rows = report.rows_of(name);
        // Several tables share the section with failed connections.
        if !rows.is_empty() && parts.iter().all(|part| part.title != layout.section.title) {
            parts.push(PageSection {
                title: layout.section.title,
                body: folded_table(&layout, rows, report.omitted_rows_of(name), limits),
            });
        }
    }
    parts
}

/// A table with the unhealthy rows first. A long one shows as many rows as the text does, and all of them on demand.
fn folded_table(layout: &Layout, rows: &[Cells], omitted_rows: u64, limits: PageLimits) -> Html {
    let mut shown = layout.section.sorted(rows);
    shown.order_by(|row| status_of(row));
    layout.section.put_important_first(&mut shown, limits.rows);
    shown.truncate(limits.rows);
    layout.section.put_important_first(&mut shown, MAX_OVERVIEW_ROWS);

    let (first, folded) = shown.split_at(shown.len().min(MAX_OVERVIEW_ROWS));
    html! {
        (table(layout, first, rows, limits))
        @if !folded.is_empty() {
            details {
                summary { (pluralize(folded.len() as u64, "more row")) }
                (table(layout, folded, rows, limits))
            }
        }
        (omitted_note((rows.len() - shown.len()) as u64 + omitted_rows, "row"))
    }
}

/// Some of `all_rows`, with the columns of the verbose text.
fn table(layout: &Layout, rows: &[&Cells], all_rows: &[Cells], limits: PageLimits) -> Html {
    let columns = TextTable::new(&layout.section, rows, all_rows, None).columns;
    html! {
        .table {
            table {
                thead { tr { @for column in &columns { th.number[!column.is_text()] { (column.info.heading) } } } }
                tbody {
                    @for (line, row) in (1..).zip(rows) {
                        tr.failing[status_of(row) == Status::Problem].degraded[status_of(row) == Status::Warning] {
                            @for column in &columns {
                                @let text = limits.truncate(&column.texts[line]);
                                td.number[!column.is_text()].long[text.len() > MAX_UNWRAPPED_BYTES] { (text) }
                            }
                        }
                    }
                }
            }
        }
    }
}
