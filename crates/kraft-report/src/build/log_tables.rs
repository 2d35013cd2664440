//! The tables of a cluster's state from Kafka's own files, which have no traffic to diagnose.

use std::io;

use kraft_analysis::Analysis;
use kraft_diagnosis::Diagnosis;
use kraft_protocol::util::NameKind;

use super::assemble::render_tables;
use super::not_read::describe_evicted_log_records;
use super::taps::{REPORT_TAP, Tap};
use crate::data::report::{LogPosition, Report};
use crate::sections::rows::TableContext;
use crate::select::scope::{Narrowing, Scope};
use crate::select::selection::Selection;
use crate::tables::{LOG_TABLES, TABLES};

impl Report {
    /// Checks that a metadata log has the tables with these names, and returns them without `all`.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidInput`] if it lacks one.
    #[doc(hidden)]
    pub fn log_table_names(names: &[impl AsRef<str>]) -> io::Result<Vec<&'static str>> {
        let mut selected = Vec::new();
        for name in names.iter().map(AsRef::as_ref) {
            let matching = LOG_TABLES.into_iter().filter(|table| name == *table || name == "all");
            let count = selected.len();
            selected.extend(matching);
            if selected.len() == count {
                let tables = LOG_TABLES.join(", ");
                let message = format!("The table {name} needs a capture. A metadata log has these: {tables}");
                return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
            }
        }
        Ok(selected)
    }

    /// A report that only has some of the [tables](Report::log_table_names) of an analysis with a logged image, with all rows.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidInput`] if the log has never had one of the `topics`.
    #[doc(hidden)]
    pub fn of_log(analysis: &Analysis, names: &[&str], topics: &[String], position: LogPosition) -> io::Result<Report> {
        let state = analysis.state();
        for topic in topics {
            let mut known = state.names.all(NameKind::Topic);
            if !known.any(|name| state.names.equals(name, topic.as_bytes())) {
                let message = format!("The metadata log has no topic {topic:?}. The partitions table lists them");
                return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
            }
        }
        let narrowing = Narrowing {
            topics: topics.to_vec(),
            ..Narrowing::default()
        };
        let scope = Scope::new(&narrowing, state)?;

        let selection = Selection::all();
        let diagnosis = Diagnosis::default();
        let mut context = TableContext::new(analysis, &selection, &diagnosis);
        context.scope = Some(&scope);
        context.lists_all = true;
        let mut tables = Vec::from_iter(TABLES.iter().map(|new_table| new_table()));
        tables.retain(|table| names.contains(&table.name()));

        let mut report = Tap::new(REPORT_TAP).report(&Analysis::default(), None);
        (report.tables, report.rows_omitted) = render_tables(&mut tables, &context);
        report.narrowed_to = scope.description().cloned();
        report.log_position = Some(position);
        for entry in describe_evicted_log_records(state) {
            report.add_not_read(entry);
        }
        Ok(report)
    }
}
