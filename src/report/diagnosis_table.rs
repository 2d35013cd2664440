//! The report as a table for Wireshark's statistics window: first the diagnosis, then the events.

use super::entry::{Entry, with_severity_prefix};
use super::events::Event;
use super::rows::{Cell, ColumnType, TableSection};
use super::text::report::{participants, verdict_text};
use super::{NotRead, Report, Verdict};
use crate::util::name::{RedactableText, TextSink};
use crate::util::time::Timestamp;

const COLUMNS: [(&str, ColumnType); 6] = [
    ("Time", ColumnType::Time),
    ("Frame", ColumnType::Count),
    ("Count", ColumnType::Number),
    ("Last frame", ColumnType::Count),
    ("Description", ColumnType::Text),
    ("Filter", ColumnType::Text),
];

/// The sections of the table. Wireshark's window sorts them by title, so the titles are numbered.
pub fn sections(report: Report) -> Vec<TableSection> {
    let start = report.capture.start.unwrap_or_default();
    let verdict_row = verdict_line(&report).map(|line| DiagnosisRow::without_frame(line.into(), 0));
    let problems = report
        .problems
        .into_iter()
        .flat_map(DiagnosisRow::from_entry)
        .chain(verdict_row);
    let warnings = report.warnings.into_iter().flat_map(DiagnosisRow::from_entry);
    let resolved = report.resolved.into_iter().flat_map(DiagnosisRow::from_entry);
    let not_read = report.not_read.into_iter().map(DiagnosisRow::from_not_read);
    let notes = report.notes.into_iter().flat_map(DiagnosisRow::from_entry);
    let events = report.events.into_iter().map(DiagnosisRow::from_event);
    vec![
        section("problems", "1. Problems", problems, start),
        section("warnings", "2. Warnings", warnings, start),
        section("resolved", "3. Resolved", resolved, start),
        section("not_read", "4. Not read", not_read, start),
        section("notes", "5. Notes", notes, start),
        section("events", "6. Timeline", events, start),
    ]
}

fn section(
    name: &'static str,
    title: &'static str,
    rows: impl Iterator<Item = DiagnosisRow>,
    capture_start: Timestamp,
) -> TableSection {
    TableSection {
        name,
        title,
        columns: COLUMNS.into(),
        rows: rows.map(|row| row.into_cells(capture_start)).collect(),
        omitted_rows: 0,
    }
}

/// The values for [`COLUMNS`].
struct DiagnosisRow {
    /// `None` is shown as the start of the capture.
    time: Option<Timestamp>,
    frame: u32,
    count: Option<u64>,
    last_frame: u32,
    description: RedactableText,
    filter: String,
}

impl DiagnosisRow {
    /// The rows for an entry and for those that are folded under it.
    fn from_entry(mut entry: Entry) -> impl Iterator<Item = DiagnosisRow> {
        let related = std::mem::take(&mut entry.related);
        std::iter::once(entry)
            .chain(related)
            .map(DiagnosisRow::from_single_entry)
    }

    fn from_single_entry(entry: Entry) -> DiagnosisRow {
        let statements = entry.statements().join(" ");
        let text = with_severity_prefix(entry.severity, &statements.trim_end_matches('.').to_owned().into());
        DiagnosisRow {
            time: Some(entry.first_time),
            frame: entry.first_frame,
            count: entry.count,
            last_frame: entry.last_frame,
            description: with_remedy(text, &entry.remedy),
            filter: entry.filter,
        }
    }

    fn from_event(event: Event) -> DiagnosisRow {
        DiagnosisRow {
            time: Some(event.time),
            frame: event.frame,
            count: Some(event.count.into()),
            last_frame: event.last_frame,
            description: event.text,
            filter: String::new(),
        }
    }

    fn from_not_read(not_read: NotRead) -> DiagnosisRow {
        let description = with_remedy(not_read.text, &not_read.remedy.into());
        DiagnosisRow::without_frame(description, not_read.count)
    }

    fn without_frame(description: RedactableText, count: u64) -> DiagnosisRow {
        DiagnosisRow {
            time: None,
            frame: 0,
            count: Some(count),
            last_frame: 0,
            description,
            filter: String::new(),
        }
    }

    fn into_cells(self, capture_start: Timestamp) -> Vec<Cell> {
        let relative_time = self.time.unwrap_or(capture_start) - capture_start;
        vec![
            Cell::Seconds(relative_time.as_secs_f64()),
            Cell::Number(self.frame.into()),
            self.count.map_or(Cell::Unknown, |count| Cell::Number(count as i64)),
            Cell::Number(self.last_frame.into()),
            Cell::from(self.description),
            Cell::from(RedactableText::from(self.filter)),
        ]
    }
}

fn with_remedy(mut text: RedactableText, remedy: &RedactableText) -> RedactableText {
    if !remedy.text.is_empty() {
        text.end_sentence();
        text.push(remedy);
    }
    text
}

/// The row for a report without problems: `No problems detected: 3 controllers, 2 brokers, 18 s`.
fn verdict_line(report: &Report) -> Option<String> {
    let verdict = verdict_text(report.verdict)?;
    if report.verdict == Verdict::NoKafka {
        return Some(verdict.to_owned());
    }
    let capture = &report.capture;
    let duration = capture.end.unwrap_or_default() - capture.start.unwrap_or_default();
    let mut details = participants(capture);
    details.push(format!("{:.0} s", duration.as_secs_f64()));
    Some(format!("{verdict}: {}", details.join(", ")))
}
