//! Lists the entries of a report with their sections, so that a test cannot take a warning for a problem.

use kraft_report::{Entry, Report};

/// The list of a report in which an entry is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportSection {
    /// `Report::problems`.
    Problems,
    /// `Report::warnings`.
    Warnings,
    /// `Report::resolved`.
    Resolved,
    /// `Report::notes`.
    Notes,
}

/// The entries in the order of the report, without those that are folded under others.
pub fn listed_entries(report: &Report) -> impl Iterator<Item = (ReportSection, &Entry)> {
    let sections = [
        (ReportSection::Problems, &report.problems),
        (ReportSection::Warnings, &report.warnings),
        (ReportSection::Resolved, &report.resolved),
        (ReportSection::Notes, &report.notes),
    ];
    sections
        .into_iter()
        .flat_map(|(section, entries)| entries.iter().map(move |entry| (section, entry)))
}

/// The section and the rule of each of the [`listed_entries`].
pub fn listed_rules(report: &Report) -> Vec<(ReportSection, &str)> {
    listed_entries(report)
        .map(|(section, entry)| (section, entry.rule.as_str()))
        .collect()
}
