//! The report as the table *Story* of Wireshark's window: first what is wrong at the end, then what happened.

use super::entry::{Entry, with_severity_prefix};
use super::rows::{Cell, ColumnType, TableSection};
use super::text::report::{participants, verdict_text};
use super::{CaptureSummary, Report, Verdict};
use crate::bytes::name::{RedactableText, TextSink};
use crate::bytes::time::Timestamp;

const COLUMNS: [(&str, ColumnType); 6] = [
    ("Time", ColumnType::Seconds),
    ("Frame", ColumnType::Count),
    ("Count", ColumnType::Count),
    ("Last frame", ColumnType::Count),
    ("Description", ColumnType::Text),
    ("Filter", ColumnType::Text),
];

/// The sections. A window of Wireshark sorts them by their titles, so the titles are numbered.
pub fn sections(report: Report) -> Vec<TableSection> {
    let start = report.capture.start.unwrap_or_default();
    let row = |(time, frame): (Timestamp, u32), count: u64, last: u32, text: RedactableText, filter: String| {
        let numbers = [frame.into(), count as i64, last.into()].map(Cell::Number);
        let texts = [text, filter.into()].map(Cell::from);
        [Cell::Seconds((time - start).as_secs_f64())]
            .into_iter()
            .chain(numbers)
            .chain(texts)
            .collect()
    };
    let of_entry = |entry: Entry| {
        let text = with_remedy(with_severity_prefix(entry.severity, &entry.text), &entry.remedy);
        row(
            (entry.first_time, entry.first_frame),
            entry.count,
            entry.last_frame,
            text,
            entry.filter,
        )
    };
    let plain = |text: RedactableText, count| row((start, 0), count, 0, text, String::new());
    let head = head(&report).map(|head| plain(head.into(), 0));
    let not_read = report
        .not_read
        .into_iter()
        .map(|it| plain(with_remedy(it.text, &it.remedy.into()), it.count));
    let events = report.events.into_iter().map(|it| {
        row(
            (it.time, it.frame),
            it.count.into(),
            it.last_frame,
            it.text,
            String::new(),
        )
    });
    let section = |name, title, rows| TableSection {
        name,
        title,
        columns: COLUMNS.into(),
        rows,
        omitted_rows: 0,
    };
    vec![
        section(
            "problems",
            "1. Problems",
            report.problems.into_iter().map(of_entry).chain(head).collect(),
        ),
        section(
            "resolved",
            "2. Resolved",
            report.resolved.into_iter().map(of_entry).collect(),
        ),
        section("not_read", "3. Not read", not_read.collect()),
        section("notes", "4. Notes", report.notes.into_iter().map(of_entry).collect()),
        section("events", "5. Timeline", events.collect()),
    ]
}

fn with_remedy(mut text: RedactableText, remedy: &RedactableText) -> RedactableText {
    if !remedy.text.is_empty() {
        text.end_sentence();
        text.push(remedy);
    }
    text
}

/// `No trouble found: 3 controllers, 2 brokers, 18 s`.
fn head(report: &Report) -> Option<String> {
    let answer = verdict_text(report.verdict)?;
    let CaptureSummary { start, end, .. } = report.capture;
    if report.verdict == Verdict::NoKafka {
        return Some(answer.to_owned());
    }
    let length = format!(
        "{:.0} s",
        (end.unwrap_or_default() - start.unwrap_or_default()).as_secs_f64()
    );
    Some(format!(
        "{answer}: {}",
        participants(&report.capture)
            .chain([length])
            .collect::<Vec<_>>()
            .join(", ")
    ))
}
