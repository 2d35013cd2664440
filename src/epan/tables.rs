//! The tables `-z kraft,NAME`, and the report as text, JSON and HTML. They print what [`report`](mod@crate::report) makes.
//!
//! While a packet is dissected, each PDU is stored if anybody listens. After the packet, epan calls the listeners whose filter matches.
//! `tables.c` says when rows are shown.
//!
//! As in `tap.rs`, the epan functions that are called here never throw.

use std::ffi::{CString, c_char};
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::register::INTERNAL_ERROR;
use super::{Plugin, plugin, sys};
use crate::analysis::Analysis;
use crate::bytes::name::RedactableText;
use crate::report::mask::NameMasker;
use crate::report::rows::{Cell, ColumnType, TableSection};
use crate::report::selection::TappedPdu;
use crate::report::taps::{EVENTS_TAP, HTML_TAP, JSON_TAP, REPORT_TAP, Tap};
use crate::report::text::Style;

/// Registers the tables, and the options that print the report. Their data is never freed.
pub(crate) fn register() {
    let tables = (0..=REPORT_TAP)
        .map(|number| described(Tap::new(number)))
        .collect::<Vec<_>>()
        .leak();
    // SAFETY: everything in the tables is leaked.
    unsafe { sys::kraft_register_tables(tables.as_ptr(), tables.len() as u32) };
    for (name, listener) in [
        (c"kraft,report", REPORT_TAP),
        (c"kraft,json", JSON_TAP),
        (c"kraft,html", HTML_TAP),
        (c"kraft,events", EVENTS_TAP),
    ] {
        // SAFETY: the name is static.
        unsafe { sys::kraft_register_option(name.as_ptr(), listener as u32) };
    }
}

fn described(mut table: Tap) -> sys::kraft_table {
    let text = |text: &str| {
        CString::new(text)
            .expect("no name has a zero byte")
            .into_raw()
            .cast_const()
    };
    let kind = |kind| match kind {
        ColumnType::Text => sys::KRAFT_TEXT,
        ColumnType::Number => sys::KRAFT_NUMBER,
        ColumnType::Count => sys::KRAFT_COUNT,
        ColumnType::Total => sys::KRAFT_TOTAL,
        ColumnType::Seconds => sys::KRAFT_SECONDS,
    };
    let (name, title) = table.names();
    let sections = table.sections(&Analysis::new());
    let columns = all_columns(&sections).into_iter().map(|(name, of)| sys::kraft_column {
        name: text(name),
        kind: kind(of),
    });
    let columns: Vec<sys::kraft_column> = columns.collect();
    let sections: Vec<*const c_char> = sections.iter().map(|section| text(section.title)).collect();
    sys::kraft_table {
        title: text(title),
        argument: text(&format!("kraft,{name}")),
        column_count: columns.len() as u32,
        columns: columns.leak().as_ptr(),
        section_count: sections.len() as u32,
        sections: sections.leak().as_ptr(),
    }
}

/// epan has the same columns for all sections of a table. One that the first section lacks stands beside its neighbor. A number cannot be
/// empty, so all are texts then.
fn all_columns(sections: &[TableSection]) -> Vec<(&'static str, ColumnType)> {
    let mut all = sections[0].columns.clone();
    for columns in sections.iter().map(|section| &section.columns) {
        let place_in = |all: &[(&str, ColumnType)], name| all.iter().position(|(known, _)| *known == name);
        let mut next = columns
            .iter()
            .find_map(|(name, _)| place_in(&all, *name))
            .unwrap_or(all.len());
        for column in columns {
            next = 1 + place_in(&all, column.0).unwrap_or_else(|| {
                all.insert(next, *column);
                next
            });
        }
    }
    if all.len() > sections[0].columns.len() {
        all.iter_mut().for_each(|(_, kind)| *kind = ColumnType::Text);
    }
    all
}

/// Stores the PDU that [`kraft_decode`](super::kraft_decode) has dissected last.
#[unsafe(no_mangle)]
extern "C" fn kraft_tap_pdu(pdu: *const sys::kraft_pdu) {
    // SAFETY: the shim passes its own PDU, whose bytes are epan's for this packet, and no other entry point is running.
    let (
        pdu,
        Plugin {
            analysis,
            tape,
            summary,
            listeners,
            ..
        },
    ) = unsafe { ((*pdu).view(), plugin()) };
    // A panic is a bug in the plugin. It only affects what is counted of this PDU.
    let _ = catch_unwind(AssertUnwindSafe(|| {
        let seen = summary
            .as_ref()
            .and_then(|summary| TappedPdu::new(summary, &pdu, tape, &analysis.state));
        seen.into_iter().for_each(|seen| listeners.add_pdu(seen, analysis));
    }));
}

/// A frame passes the filter of a listener.
#[unsafe(no_mangle)]
pub(super) extern "C" fn kraft_table_packet(listener: u32, frame: u32) {
    // SAFETY: the packet is already dissected, and no other entry point is running.
    let Plugin {
        analysis, listeners, ..
    } = unsafe { plugin() };
    // As above.
    let _ = catch_unwind(AssertUnwindSafe(|| {
        listeners.on_filter_match(listener as usize, frame, analysis)
    }));
}

/// Shows the rows of a table, if a packet has passed its filter.
#[unsafe(no_mangle)]
extern "C" fn kraft_table_show(table: u32) {
    // SAFETY: no packet is being painted, and no other entry point is running.
    let Plugin {
        analysis, listeners, ..
    } = unsafe { plugin() };
    if let Some(listener) = listeners.get_mut(table as usize) {
        // A panic is a bug in the plugin. The table then says so, instead of what it has said before.
        let sections = catch_unwind(AssertUnwindSafe(|| listener.sections(analysis)));
        show(table, sections.unwrap_or_else(|_| failure(table)));
    }
}

/// What a table shows if the plugin has failed on it.
fn failure(table: u32) -> Vec<TableSection> {
    let mut sections = Tap::new(table as usize).sections(&Analysis::new());
    sections[0].rows = vec![only_text(&sections[0], INTERNAL_ERROR.summary.into())];
    sections
}

/// A row with a text in the first column for texts.
fn only_text(section: &TableSection, text: String) -> Vec<Cell> {
    let place = section
        .columns
        .iter()
        .take_while(|(_, kind)| *kind != ColumnType::Text)
        .count();
    std::iter::repeat_n(Cell::Unknown, place)
        .chain([RedactableText::from(text).into()])
        .collect()
}

/// Resets a table. It may never get a packet.
#[unsafe(no_mangle)]
extern "C" fn kraft_table_reset(table: u32) {
    // SAFETY: epan calls this between dissections.
    unsafe { plugin() }.listeners.close(table as usize);
    show(table, Tap::new(table as usize).sections(&Analysis::new()));
}

/// Prints the report of a listener. Returns false if that has failed.
#[unsafe(no_mangle)]
extern "C" fn kraft_print_report(listener: u32, is_masked: std::ffi::c_int) -> std::ffi::c_int {
    // SAFETY: tshark calls this after the last packet.
    let Plugin {
        analysis, listeners, ..
    } = unsafe { plugin() };
    let printed = catch_unwind(AssertUnwindSafe(|| {
        let listener = listener as usize;
        let mut report = listeners
            .close(listener)
            .unwrap_or_else(|| Tap::new(listener))
            .into_report(analysis);
        if is_masked != 0 {
            NameMasker::default().mask_report(&mut report);
        }
        let mut out = std::io::BufWriter::new(std::io::stdout().lock());
        match listener {
            REPORT_TAP => report.write_text(Style::of_stdout(), &mut out)?,
            EVENTS_TAP => report.write_table("events", Style::of_stdout(), &mut out)?,
            HTML_TAP => report.write_html(&mut out)?,
            _ => report.write_json(&mut out)?,
        }
        out.flush()
    }));
    // Who has closed the pipe wants no more.
    printed
        .is_ok_and(|written| {
            written
                .err()
                .is_none_or(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
        })
        .into()
}

/// Replaces the rows of a table.
fn show(table: u32, sections: Vec<TableSection>) {
    // SAFETY: epan has created the table.
    unsafe { sys::kraft_clear_table(table) };
    let all = all_columns(&sections);
    for (number, mut section) in (0..).zip(sections) {
        if section.omitted_rows > 0 {
            let note = format!(
                "Incomplete: {} older rows were evicted. Use a filter, or split the capture with editcap",
                section.omitted_rows
            );
            section.rows.push(only_text(&section, note));
        }
        let columns: Vec<Option<usize>> = section
            .columns
            .iter()
            .map(|(name, _)| all.iter().position(|(known, _)| known == name))
            .collect();
        for (row, cells) in (0..).zip(section.rows) {
            let place = sys::kraft_row {
                table,
                section: number,
                row,
            };
            let cells = columns
                .iter()
                .zip(cells)
                .filter_map(|(column, cell)| Some(((*column)?, cell)));
            for (column, cell) in cells {
                let is_number = matches!(cell, Cell::Number(_) | Cell::Seconds(_));
                let cell = if is_number && all[column].1 == ColumnType::Text {
                    RedactableText::from(cell.to_string()).into()
                } else {
                    cell
                };
                show_cell(&place, column as u32, cell);
            }
        }
    }
}

fn show_cell(place: &sys::kraft_row, column: u32, cell: Cell) {
    // SAFETY: epan has created the table, and copies the values.
    unsafe {
        match cell {
            Cell::Unknown => {}
            // tshark puts a bar between columns. Control characters were replaced before, so there is no zero byte.
            Cell::Text(prose) => sys::kraft_show_text(
                place,
                column,
                (prose.text.replace('|', "\u{a6}") + "\0").as_ptr().cast(),
            ),
            Cell::Number(number) => sys::kraft_show_number(place, column, number as f64),
            Cell::Seconds(seconds) => sys::kraft_show_number(place, column, seconds),
        }
    }
}
