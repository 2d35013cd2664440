//! The tables `-z kraft,NAME`, which [`tables`](crate::report::tables) defines.
//!
//! While a packet is dissected, each PDU is stored if a table is open, and all tables check whether it is a response that they wait for.
//! After the packet, epan calls the tables whose filter matches. `tables.c` says when rows are shown.
//!
//! As in `tap.rs`, the epan functions that are called here never throw.

use std::ffi::{CString, c_char, c_int};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr;

use super::{Plugin, plugin, sys};
use crate::report::tables::rows::{Cell, ColumnType};
use crate::report::tables::{ALL, At, CellPosition, CountedPdu, Item, Tables};

/// Registers the tables. Their data is never freed.
pub fn register() {
    let tables: Vec<sys::kraft_table> = ALL.into_iter().map(|new| described(&mut *new())).collect();
    // SAFETY: everything in the tables is leaked.
    unsafe { sys::kraft_register_tables(tables.leak().as_ptr(), ALL.len() as u32) };
}

fn described(table: &mut dyn crate::report::tables::Table) -> sys::kraft_table {
    let text = |text: &str| CString::new(text).expect("no name has a zero byte").into_raw().cast_const();
    let kind = |kind| match kind {
        ColumnType::Text => sys::KRAFT_TEXT,
        ColumnType::Number => sys::KRAFT_NUMBER,
        ColumnType::Count => sys::KRAFT_COUNT,
        ColumnType::Seconds => sys::KRAFT_SECONDS,
    };
    let (title, argument) = (text(table.title()), text(&format!("kraft,{}", table.name())));
    let sections = table.sections();
    let columns = sections.first().map(|first| first.columns()).unwrap_or_default();
    let columns = columns.into_iter().map(|(name, of)| sys::kraft_column { name: text(name), kind: kind(of) });
    let columns: Vec<sys::kraft_column> = columns.collect();
    let sections: Vec<*const c_char> = sections.iter().map(|section| text(section.name())).collect();
    sys::kraft_table {
        title,
        argument,
        column_count: columns.len() as u32,
        columns: columns.leak().as_ptr(),
        section_count: sections.len() as u32,
        sections: sections.leak().as_ptr(),
    }
}

/// Stores the PDU that [`kraft_decode`](super::kraft_decode) has dissected last, and writes its number in the packet to `number`. Returns
/// false if there is none.
#[unsafe(no_mangle)]
extern "C" fn kraft_tell_pdu(pdu: *const sys::kraft_pdu, since_start_ns: i64, number: *mut u32) -> c_int {
    // SAFETY: the shim passes its own PDU, and no other entry point is running.
    let (pdu, plugin) = unsafe { (&*pdu, plugin()) };
    let Plugin { memory, tape, summary, tables, .. } = plugin;
    let Some(summary) = summary else { return 0 };
    let added = catch_unwind(AssertUnwindSafe(|| {
        // SAFETY: `captured` is epan's memory for this packet.
        let seen = CountedPdu::of(summary, &unsafe { pdu.view() }, tape, memory, since_start_ns)?;
        Some(tables.add(Item::Pdu(seen), memory))
    }));
    let Ok(Some(added)) = added else { return 0 };
    // SAFETY: the shim has allocated it.
    unsafe { number.write(added as u32) };
    1
}

/// Stores a finding about the connection of a frame, by its index, and writes its number in the packet. Returns false if there is none.
#[unsafe(no_mangle)]
extern "C" fn kraft_tell_connection(frame: u32, index: u32, since_start_ns: i64, number: *mut u32) -> c_int {
    // SAFETY: the shim calls this while no other entry point is running.
    let Plugin { memory, tables, .. } = unsafe { plugin() };
    let Some(finding) = memory.connection_findings_in(frame).get(index as usize) else { return 0 };
    let added = tables.add(Item::Connection(*finding, At { frame, since_start_ns }), memory);
    // SAFETY: the shim has allocated it.
    unsafe { number.write(added as u32) };
    1
}

/// Processes what passes the filter of a table.
#[unsafe(no_mangle)]
extern "C" fn kraft_table_packet(table: u32, number: u32) {
    // SAFETY: epan passes what the shim has queued. The packet is already dissected, and no other entry point is running.
    let Plugin { memory, tables, .. } = unsafe { plugin() };
    // A panic is a bug in the plugin. It only affects what the table says of this PDU.
    let _ = catch_unwind(AssertUnwindSafe(|| {
        if tables.open(table as usize) {
            // The current rows are from another file, or from a previous pass over this one.
            // SAFETY: epan has created the table, because it sends packets to it.
            unsafe { sys::kraft_clear_table(table) };
        }
        tables.count(table as usize, number as usize, memory);
    }));
}

/// Shows the rows of a table that have changed since it was last shown.
#[unsafe(no_mangle)]
extern "C" fn kraft_table_show(table: u32) {
    // SAFETY: no packet is being dissected, and no other entry point is running.
    let Plugin { memory, text, tables, .. } = unsafe { plugin() };
    // As above: only the rows that are left are missing.
    let _ = catch_unwind(AssertUnwindSafe(|| {
        tables.show(table as usize, memory, text, |place, cell| show(table, place, cell));
    }));
}

/// Resets a table. It may never get a packet.
#[unsafe(no_mangle)]
extern "C" fn kraft_table_reset(table: u32) {
    // SAFETY: epan calls this between dissections.
    unsafe { plugin() }.tables.close(table as usize);
    // SAFETY: the shim has created the table.
    unsafe { sys::kraft_clear_table(table) };
    // As above.
    let _ = catch_unwind(|| Tables::show_empty(table as usize, |place, cell| show(table, place, cell)));
}

fn show(table: u32, CellPosition { section, row, column }: CellPosition, cell: Cell) {
    let (place, column) = (sys::kraft_place { table, section: section as u32, row: row as u32 }, column as u32);
    // SAFETY: epan has created the table, and copies the values.
    unsafe {
        match cell {
            Cell::Text(text) => with_end(text, |text| sys::kraft_show_text(&raw const place, column, text)),
            Cell::Number(number) => sys::kraft_show_number(&raw const place, column, number),
            Cell::Count(count) => {
                sys::kraft_show_number(&raw const place, column, i32::try_from(count).unwrap_or(i32::MAX));
            }
            Cell::Seconds(seconds) => sys::kraft_show_seconds(&raw const place, column, seconds),
        }
    }
}

/// The maximum length of a text in a cell, in bytes.
const SHOWN: usize = 1000;

/// Passes a text to C, shortened if it is too long. It contains no zero byte, because control characters were replaced before.
fn with_end(text: &str, give: impl FnOnce(*const c_char)) {
    let mut buffer = [0_u8; SHOWN + 1];
    let end = (0..=SHOWN).rev().find(|end| text.is_char_boundary(*end)).unwrap_or(0).min(text.len());
    buffer[..end].copy_from_slice(&text.as_bytes()[..end]);
    give(ptr::from_ref(&buffer).cast());
}
