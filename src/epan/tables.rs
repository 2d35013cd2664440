//! The tables `-z kraft,NAME`, the report as text, JSON and HTML, and the records. Their content comes from
//! [`report`](mod@crate::report).
//!
//! While a packet is dissected, each PDU is stored if a tap is open. After the packet, epan calls the tap listeners
//! whose filter matches. `tables.c` decides when rows are shown.
//!
//! As in `tap.rs`, the epan functions that are called here never throw.

use std::ffi::{CStr, CString, c_char, c_int};
use std::io::{self, BufWriter, ErrorKind, Write};

use super::narrow::fit_window;
use super::panics::catch_panic;
use super::plugin::with_plugin;
use super::records::{RecordPrinter, take_record_filter};
use super::registry::INTERNAL_ERROR;
use super::{demand, sys};
use crate::analysis::Analysis;
use crate::bytes::tape::Tape;
use crate::decode::avro::AvroDecoder;
use crate::report::Report;
use crate::report::mask::NameMasker;
use crate::report::rows::{Cell, ColumnType, TableSection, omitted_rows_text};
use crate::report::selection::TappedPdu;
use crate::report::taps::{EVENTS_TAP, HTML_TAP, JSON_TAP, REPORT_TAP, Tap};
use crate::report::text::Style;
use crate::util::name::RedactableText;

/// Registers the tables, and the options that print the report. Their data is never freed.
#[unsafe(no_mangle)]
extern "C" fn kraft_register_reports() {
    catch_panic(register);
}

fn register() {
    let tables: Vec<sys::kraft_table> = (0..=REPORT_TAP)
        .map(|number| describe_table(Tap::new(number)))
        .collect();
    let tables = tables.leak();
    // SAFETY: everything in the tables is leaked.
    unsafe { sys::kraft_register_tables(tables.as_ptr(), tables.len() as u32) };

    let options = [
        (c"kraft,report", REPORT_TAP),
        (c"kraft,json", JSON_TAP),
        (c"kraft,html", HTML_TAP),
        (c"kraft,events", EVENTS_TAP),
        (c"kraft,records", sys::KRAFT_RECORDS as usize),
    ];
    for (name, tap) in options {
        // SAFETY: the name is static.
        unsafe { sys::kraft_register_option(name.as_ptr(), tap as u32) };
    }
}

/// Describes a table for the shim. All texts and arrays are leaked.
fn describe_table(mut table: Tap) -> sys::kraft_table {
    let (name, title) = table.names();
    let sections = shown_sections(&mut table, &Analysis::new());
    let columns: Vec<sys::kraft_column> = merge_columns(&sections)
        .into_iter()
        .map(|(name, column_type)| sys::kraft_column {
            name: leak_name(name),
            kind: column_kind(column_type),
        })
        .collect();
    let section_titles: Vec<*const c_char> = sections.iter().map(|section| leak_name(section.title)).collect();

    sys::kraft_table {
        title: leak_name(title),
        argument: leak_name(&format!("kraft,{name}")),
        column_count: columns.len() as u32,
        columns: columns.leak().as_ptr(),
        section_count: section_titles.len() as u32,
        sections: section_titles.leak().as_ptr(),
    }
}

/// The sections of a table as this program shows them. tshark prints all columns.
fn shown_sections(table: &mut Tap, analysis: &Analysis) -> Vec<TableSection> {
    let mut sections = table.sections(analysis);
    // SAFETY: the function only reads the name of the program.
    if unsafe { sys::kraft_is_tshark() } == 0 {
        let (name, _) = table.names();
        fit_window(name, &mut sections);
    }
    sections
}

fn leak_name(name: &str) -> *const c_char {
    CString::new(name).expect("no name has a zero byte").into_raw()
}

fn column_kind(column_type: ColumnType) -> sys::kraft_column_kind {
    match column_type {
        // The unit of a duration depends on its value, which a numeric column of epan cannot show.
        ColumnType::Text | ColumnType::Duration => sys::KRAFT_TEXT,
        ColumnType::Number => sys::KRAFT_NUMBER,
        ColumnType::Count => sys::KRAFT_COUNT,
        ColumnType::Total => sys::KRAFT_TOTAL,
        ColumnType::Time => sys::KRAFT_SECONDS,
    }
}

/// Merges the columns of all sections, because epan has one set of columns per table. A column that the first section
/// lacks is inserted next to its neighbor. Counts then become plain numbers, which may be empty.
fn merge_columns(sections: &[TableSection]) -> Vec<(&'static str, ColumnType)> {
    let mut merged = sections[0].columns.clone();
    for section in sections {
        let first_shared = section.columns.iter().find_map(|(name, _)| column_index(&merged, name));
        let mut insert_at = first_shared.unwrap_or(merged.len());
        for &(name, column_type) in &section.columns {
            match column_index(&merged, name) {
                Some(index) => insert_at = index,
                None => merged.insert(insert_at, (name, column_type)),
            }
            insert_at += 1;
        }
    }

    if sections.iter().any(|section| section.columns.len() < merged.len()) {
        for (_, column_type) in &mut merged {
            if *column_type == ColumnType::Count {
                *column_type = ColumnType::Total;
            }
        }
    }
    merged
}

fn column_index(columns: &[(&str, ColumnType)], name: &str) -> Option<usize> {
    columns.iter().position(|(column_name, _)| *column_name == name)
}

/// Stores the PDU that `kraft_decode` has dissected last, until epan says which filters the packet matches.
#[unsafe(no_mangle)]
extern "C" fn kraft_tap_pdu(packet: *const sys::kraft_pdu) {
    with_plugin(|plugin| {
        let Some(summary) = &plugin.summary else { return };
        // SAFETY: the shim passes its own struct, whose bytes are epan's for this packet.
        let pdu = unsafe { (*packet).as_pdu() };
        if let Some(printer) = &mut plugin.records {
            printer.on_pdu(summary, &pdu, &plugin.tape, &plugin.analysis);
        }
        if let Some(tapped) = TappedPdu::new(summary, &pdu, &plugin.tape, &plugin.analysis.state) {
            plugin.taps.add_pdu(tapped, &plugin.analysis);
        }
    });
}

/// Counts a frame that has matched the filter of a tap.
#[unsafe(no_mangle)]
extern "C" fn kraft_table_packet(tap: u32, frame: u32) {
    with_plugin(|plugin| plugin.taps.on_filter_match(tap as usize, frame, &plugin.analysis));
}

/// Shows the rows of a table, if a packet has matched its filter.
#[unsafe(no_mangle)]
extern "C" fn kraft_table_show(table: u32) {
    let result = with_plugin(|plugin| {
        // The diagnosis can use the memory of the last message.
        plugin.tape = Tape::new();
        if let Some(tap) = plugin.taps.get_mut(table as usize) {
            show_sections(table, shown_sections(tap, &plugin.analysis));
        }
    });
    // After a panic, the table says so, instead of showing outdated rows.
    if result.is_none() {
        catch_panic(|| show_sections(table, failure_sections(table)));
    }
}

/// Resets a table. It may never get a packet.
#[unsafe(no_mangle)]
extern "C" fn kraft_table_reset(table: u32) {
    with_plugin(|plugin| {
        plugin.taps.close(table as usize);
        show_sections(table, empty_sections(table));
    });
}

/// The content of a table for an empty capture.
fn empty_sections(table: u32) -> Vec<TableSection> {
    shown_sections(&mut Tap::new(table as usize), &Analysis::new())
}

/// The content of a table on which the plugin has failed.
fn failure_sections(table: u32) -> Vec<TableSection> {
    let mut sections = empty_sections(table);
    sections[0].rows = vec![message_row(&sections[0], INTERNAL_ERROR.summary.into())];
    sections
}

/// A row that has only a message, in the first text column.
fn message_row(section: &TableSection, message: String) -> Vec<Cell> {
    let skipped = section
        .columns
        .iter()
        .take_while(|(_, column_type)| *column_type != ColumnType::Text)
        .count();
    let mut row = vec![Cell::Unknown; skipped];
    row.push(RedactableText::from(message).into());
    row
}

/// Prints the report of a tap to standard output. Returns false if that has failed.
#[unsafe(no_mangle)]
extern "C" fn kraft_print_report(tap: u32, is_masked: c_int) -> c_int {
    let number = tap as usize;
    let result = with_plugin(|plugin| {
        // The report can use the memory of the last message.
        plugin.tape = Tape::new();
        let mut tap = plugin.taps.close(number).unwrap_or_else(|| Tap::new(number));
        let mut report = tap.report(&plugin.analysis);
        drop(tap);
        if is_masked != 0 {
            NameMasker::default().mask_report(&mut report);
        }
        print_report(&report, number)
    });
    let is_success = match result {
        Some(Ok(())) => true,
        // A reader that has closed the pipe does not want more.
        Some(Err(error)) => error.kind() == ErrorKind::BrokenPipe,
        None => false,
    };
    is_success.into()
}

fn print_report(report: &Report, tap: usize) -> io::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    match tap {
        REPORT_TAP => report.write_text(Style::of_stdout(), &mut out)?,
        EVENTS_TAP => report.write_tables(&["events"], Style::of_stdout(), &mut out)?,
        HTML_TAP => report.write_html(&mut out)?,
        _ => report.write_json(&mut out)?,
    }
    out.flush()
}

/// Replaces the rows of a table.
fn show_sections(table: u32, sections: Vec<TableSection>) {
    // SAFETY: epan has created the table.
    unsafe { sys::kraft_clear_table(table) };

    let merged = merge_columns(&sections);
    for (section_index, mut section) in (0..).zip(sections) {
        if section.omitted_rows > 0 {
            let message = omitted_rows_text(section.omitted_rows);
            section.rows.push(message_row(&section, message));
        }

        let columns: Vec<Option<usize>> = section
            .columns
            .iter()
            .map(|(name, _)| column_index(&merged, name))
            .collect();
        for (row_index, cells) in (0..).zip(section.rows) {
            let row = sys::kraft_row {
                table,
                section: section_index,
                row: row_index,
            };
            for (index, cell) in cells.into_iter().enumerate() {
                let Some(column) = columns[index] else { continue };
                let (_, column_type) = section.columns[index];
                let (_, merged_type) = merged[column];
                let is_text = column_kind(merged_type) == sys::KRAFT_TEXT;
                show_cell(&row, column as u32, column_type, is_text, cell);
            }
        }
    }
}

/// Shows one cell. `is_text` says that epan has a text column for it, so that a number has to be formatted here.
fn show_cell(row: &sys::kraft_row, column: u32, column_type: ColumnType, is_text: bool, cell: Cell) {
    match cell {
        Cell::Unknown => {}
        Cell::Text(text) => show_text(row, column, &text),
        Cell::Number(_) | Cell::Seconds(_) if is_text => show_text(row, column, &column_type.format(&cell)),
        // SAFETY: epan has created the table.
        Cell::Number(number) => unsafe { sys::kraft_show_number(row, column, number as f64) },
        // SAFETY: as above.
        Cell::Seconds(seconds) => unsafe { sys::kraft_show_number(row, column, seconds) },
    }
}

fn show_text(row: &sys::kraft_row, column: u32, text: &str) {
    // tshark puts a bar between columns. Control characters were replaced before, so there is no zero byte.
    let text = text.replace('|', "\u{a6}") + "\0";
    // SAFETY: epan has created the table, and the shim copies the text.
    unsafe { sys::kraft_show_text(row, column, text.as_ptr().cast()) };
}

/// Starts `-z kraft,records`. tshark has opened the file, but has not read a frame. `arguments` follow the name of the
/// option. Returns the length of those that precede the display filter, or -1 if one is invalid.
#[unsafe(no_mangle)]
extern "C" fn kraft_records_start(arguments: *const c_char) -> c_int {
    let length = with_plugin(|plugin| {
        // SAFETY: the shim passes the end of an argument of tshark, which ends with NUL.
        let arguments = unsafe { CStr::from_ptr(arguments) }.to_str().ok()?;
        let mut rest = arguments;
        let filter = take_record_filter(&mut rest)?;
        let schema_folder = plugin.avro.as_ref().map(AvroDecoder::folder);
        plugin.records = Some(RecordPrinter::new(filter, schema_folder));
        c_int::try_from(arguments.len() - rest.len()).ok()
    });
    length.flatten().unwrap_or(-1)
}

/// Exports the records in a frame that has matched the filter.
#[unsafe(no_mangle)]
extern "C" fn kraft_records_packet(frame: u32) {
    with_plugin(|plugin| {
        if let Some(printer) = &mut plugin.records {
            printer.on_filter_match(frame, &plugin.analysis);
        }
    });
}

/// Prints the remaining records, and reports what could not be read.
#[unsafe(no_mangle)]
extern "C" fn kraft_records_finish() {
    let messages = with_plugin(|plugin| match plugin.records.take() {
        Some(printer) => printer.finish(&plugin.analysis),
        // tshark has closed the session and opened another one.
        None => vec!["The records after the first reset of -M are missing. Use kraftshark records".to_owned()],
    });
    for message in messages.unwrap_or_else(|| vec![INTERNAL_ERROR.summary.to_owned()]) {
        demand::warn_in_tshark(&format!("-z kraft,records: {message}"));
    }
}
