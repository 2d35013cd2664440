//! The overview: the most telling rows of the tables. It only reads the [`Report`], so it says what the JSON says.

use kraft_diagnosis::Status;
use kraft_protocol::util::OrderBy;

use crate::Report;
use crate::data::cell::Cells;
use crate::sections::reported_rows::status_of;
use crate::sections::section::RowRank;
use crate::tables::{Layout, layouts};

/// The maximum number of rows that the overview shows of one section.
pub(crate) const MAX_OVERVIEW_ROWS: usize = 8;

/// The maximum number of rows that a short overview shows of one section.
const MAX_SHORT_ROWS: usize = 3;

/// One section of the overview.
pub(crate) struct OverviewSection<'a> {
    pub(crate) layout: Layout,
    /// The rows. Those with the worst status come first.
    pub(crate) rows: Vec<&'a Cells>,
    /// The number of rows that are left out.
    pub(crate) omitted: u64,
}

impl Report {
    /// Selects the rows of the overview. Sections without any are left out.
    pub(crate) fn overview(&self, max_rows: usize) -> Vec<OverviewSection<'_>> {
        let mut sections: Vec<OverviewSection> = Vec::new();
        for layout in layouts() {
            let name = layout.section.name;
            let wanted = layout.section.overview;
            if !wanted.is_in_long {
                continue;
            }
            let mut rows = layout.section.sorted(self.rows_of(name));
            if self.narrowed_to.is_some() && wanted.is_about_cluster {
                rows.retain(|row| has_entry(row));
            }
            let count = rows.len();
            rows.retain(|row| has_entry(row) || (wanted.rank)(row) != RowRank::Routine);
            rows.order_by(|row| status_of(row));
            if wanted.prefers_latest {
                rows.drain(..rows.len().saturating_sub(max_rows));
            }
            layout.section.put_important_first(&mut rows, max_rows);
            rows.truncate(max_rows);

            // A section that several tables share is shown only once, with the last of these tables.
            sections.retain(|earlier| earlier.layout.section.name != name);
            if !rows.is_empty() {
                let omitted = self.omitted_rows_of(name) + (count - rows.len()) as u64;
                sections.push(OverviewSection { layout, rows, omitted });
            }
        }
        sections
    }

    /// The main sections of the overview, with fewer rows.
    pub(crate) fn short_overview(&self) -> Vec<OverviewSection<'_>> {
        let mut sections = self.overview(MAX_SHORT_ROWS);
        sections.retain(|section| section.layout.section.overview.is_in_short);
        sections
    }
}

/// Whether the report has an entry about a row.
fn has_entry(row: &Cells) -> bool {
    status_of(row) != Status::Ok
}
