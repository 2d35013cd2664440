//! Reads the report and the tables of a scenario.

use std::collections::BTreeMap;
use std::io;

use kraft_report::{Cell, ColumnType, EVENTS_TAP, REPORT_TAP, Report, Tap, TapId, Taps};

use super::scenario::Scenario;

/// The cells of a table row, by column name.
type Row = BTreeMap<&'static str, String>;

/// The rows of the table `name`, counting only the frames that `filter` accepts.
pub fn rows(scenario: &Scenario, name: &str, filter: impl Fn(u32) -> bool) -> Vec<Row> {
    rows_of_section(scenario, name, 0, filter)
}

/// The report of all messages.
pub fn report(scenario: &Scenario) -> Report {
    run_tap(scenario, REPORT_TAP, |_| true).report(&scenario.analysis, None)
}

/// The text of a report with all its sections.
pub fn verbose(report: &Report) -> String {
    written(|out| report.write_verbose_text(kraft_report::Style::PLAIN, out))
}

/// A cell in the first row of a table.
pub fn first_cell(scenario: &Scenario, table: &str, column: &str) -> String {
    rows(scenario, table, |_| true)[0][column].clone()
}

/// The rules of the problems that are unresolved at the end of the scenario.
pub fn problem_rules(scenario: &Scenario) -> Vec<String> {
    report(scenario)
        .problems
        .iter()
        .flat_map(kraft_report::Entry::with_related)
        .map(|entry| entry.rule.to_string())
        .collect()
}

/// The descriptions in the report's timeline.
pub fn timeline(scenario: &Scenario) -> Vec<String> {
    cells(&rows(scenario, "events", |_| true), &["Description"])
}

/// Feeds the tap `number` with the messages whose frames `filter` accepts.
pub fn run_tap(scenario: &Scenario, number: usize, filter: impl Fn(u32) -> bool) -> Tap {
    let mut taps = Taps::default();
    for message in &scenario.messages {
        let tapped = scenario.tapped(message);
        let frame = tapped.frame_ref.frame;
        taps.begin_packet();
        taps.add_pdu(tapped, &scenario.analysis);
        if filter(frame) {
            taps.on_filter_match(TapId::whole(number), frame, &scenario.analysis);
        }
    }
    let mut tap = Tap::new(number);
    if let Some(counted) = taps.get_mut(TapId::whole(number)) {
        std::mem::swap(counted, &mut tap);
    }
    tap
}

fn rows_of_section(scenario: &Scenario, name: &str, section: usize, filter: impl Fn(u32) -> bool) -> Vec<Row> {
    let number = (0..=EVENTS_TAP)
        .find(|number| Tap::new(*number).name() == name)
        .expect("the table should exist");
    let section = run_tap(scenario, number, filter)
        .sections(&scenario.analysis)
        .swap_remove(section);
    let cell_text = |column_type: ColumnType, cell: Cell| match cell {
        Cell::List(_) => column_type.format(&cell),
        _ => cell.to_string(),
    };
    let row = |cells: Vec<Cell>| {
        let columns = section.columns.iter().zip(cells);
        columns
            .map(|(column, cell)| (column.heading, cell_text(column.column_type, cell)))
            .collect()
    };
    section.rows.into_iter().map(row).collect()
}

/// For each row, the cells of `columns` joined with ` | `.
pub fn cells(rows: &[Row], columns: &[&str]) -> Vec<String> {
    let mut joined = Vec::new();
    for row in rows {
        let cells: Vec<&str> = columns.iter().map(|column| &*row[column]).collect();
        joined.push(cells.join(" | "));
    }
    joined
}

/// The text that a function writes.
pub fn written(write: impl FnOnce(&mut Vec<u8>) -> io::Result<()>) -> String {
    let mut out = Vec::new();
    write(&mut out).expect("writing to a Vec cannot fail");
    String::from_utf8(out).expect("the output should be UTF-8")
}

/// The verbose text up to its overview: the verdict, and the entries of all four lists.
pub fn verdict_and_entries(report: &Report) -> String {
    let mut without_overview = report.clone();
    without_overview.events.clear();
    let text = verbose(&without_overview);
    text.split("\nOverview. ").next().unwrap_or_default().to_owned()
}
