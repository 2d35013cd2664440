//! The tables `-z kraft,NAME`, the report as text, JSON and HTML, and the exports. Their content comes from
//! [`report`](mod@kraft_report).
//!
//! While a packet is dissected, each PDU is stored if a tap is open. After the packet, epan calls the tap listeners
//! whose filter matches. `tables.c` decides when rows are shown.
//!
//! As in `tap.rs`, the epan functions that are called here never throw.

use std::collections::BTreeMap;
use std::ffi::{CStr, CString, c_char, c_int};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::ops::Range;
use std::ptr;
use std::sync::{Mutex, OnceLock};

use kraft_analysis::Analysis;
use kraft_analysis::QueuedInput;
use kraft_protocol::bytes::Tape;
use kraft_report::not_read::describe_analysis_off;
use kraft_report::{
    EVENTS_TAP, HTML_TAP, JSON_TAP, NameMasker, REPORT_TAP, Report, Scope, Style, TableSection, Tap, TapId,
};
use kraft_state::Frontend;

use super::command_line::EXPORTS;
use super::grid::{self, add_message};
use super::option_arguments::OptionArguments;
use super::panics::catch_panic;
use super::plugin::Plugin;
use super::registry::INTERNAL_ERROR;
use super::session::{with_plugin, with_session};
use super::{demand, sys};

/// The tap of each table that the shim has, in the order of their registration.
static TABLE_TAPS: OnceLock<Vec<TapId>> = OnceLock::new();

/// The arguments of each printed report, by its tap. They outlast tshark's resets of its session.
static REPORT_REQUESTS: Mutex<BTreeMap<u32, OptionArguments>> = Mutex::new(BTreeMap::new());

/// Registers the tables, and the options that print the report. Their data is never freed.
#[unsafe(no_mangle)]
extern "C" fn kraft_register_reports() {
    catch_panic(register);
}

fn register() {
    let (taps, tables): (Vec<_>, Vec<_>) = if demand::frontend() == Frontend::CommandLine {
        register_options();
        Default::default()
    } else {
        describe_windows().into_iter().unzip()
    };
    TABLE_TAPS.get_or_init(|| taps);
    let tables = tables.leak();
    // SAFETY: everything in the tables is leaked.
    unsafe { sys::kraft_register_tables(tables.as_ptr(), tables.len() as u32) };
}

fn register_options() {
    for (name, listener) in option_names() {
        let name = format!("kraft,{name}\0");
        // SAFETY: the name ends with NUL, and the shim copies it.
        unsafe { sys::kraft_register_option(name.as_ptr().cast(), listener) };
    }
}

/// The NAME in each `-z kraft,NAME` that the plugin prints itself, with its listener.
fn option_names() -> impl Iterator<Item = (&'static str, u32)> {
    let reports = [
        ("report", REPORT_TAP as u32),
        ("json", JSON_TAP as u32),
        ("html", HTML_TAP as u32),
    ];
    Report::table_names().zip(0..).chain(reports).chain(EXPORTS)
}

/// Describes a window for each section, in the order of the menu. A section that several tables share gets only one
/// window.
fn describe_windows() -> Vec<(TapId, sys::kraft_table)> {
    let mut names = Vec::new();
    let mut windows = Vec::new();
    for index in [EVENTS_TAP].into_iter().chain(0..EVENTS_TAP) {
        for (position, section) in empty_sections(index).into_iter().enumerate() {
            let name = section.name;
            if names.contains(&name) {
                continue;
            }
            names.push(name);
            let id = TapId {
                index,
                section: Some(position),
            };
            windows.push((id, describe_window(&section)));
        }
    }
    windows
}

/// Describes the window for a section of a table. All texts and arrays are leaked.
fn describe_window(section: &TableSection) -> sys::kraft_table {
    let columns = section.columns.iter().map(|column| sys::kraft_column {
        name: leak_name(&grid::heading(column.heading, column.column_type)),
        is_right_aligned: (!column.column_type.is_text()).into(),
    });
    sys::kraft_table {
        title: leak_name(&format!("Kafka KRaft {}", section.title)),
        argument: leak_name(&format!("kraft,{}", section.name)),
        submenu: section.submenu.map_or(ptr::null(), |submenu| leak_name(submenu.name())),
        column_count: section.columns.len() as u32,
        columns: Vec::from_iter(columns).leak().as_ptr(),
        section: leak_name(section.title),
    }
}

fn leak_name(name: &str) -> *const c_char {
    CString::new(name).expect("no name has a zero byte").into_raw()
}

/// The tap of the shim's table with this index.
fn tap_of(table: u32) -> TapId {
    TABLE_TAPS.get().expect("the tables are registered")[table as usize]
}

/// Passes the PDU that `kraft_decode` has dissected last to the exports, and to [`Plugin::tap`].
///
/// # Safety
/// `packet` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_tap_pdu(packet: *const sys::kraft_pdu) {
    with_plugin(|plugin| {
        // SAFETY: as the caller promises.
        let (pdu, is_first_pass) = unsafe { ((*packet).as_pdu(), (*packet).first_pass != 0) };
        let Some(dissection) = &plugin.dissection else { return };
        plugin
            .exports
            .on_pdu(dissection, &pdu, is_first_pass, &plugin.tape, &plugin.analysis);
        plugin.tap(&pdu, is_first_pass);
    });
}

/// Counts a frame that has matched the filter of a table.
#[unsafe(no_mangle)]
extern "C" fn kraft_table_packet(table: u32, frame: u32) {
    with_plugin(|plugin| plugin.taps.on_filter_match(tap_of(table), frame, &plugin.analysis));
}

/// Counts a frame that has matched the filter of a report or table that tshark prints.
#[unsafe(no_mangle)]
extern "C" fn kraft_report_packet(tap: u32, frame: u32) {
    let tap = tap as usize;
    with_session(|session| {
        if session.is_behind() {
            session.queue.batch.inputs.push(QueuedInput::Tapped { tap, frame });
        } else {
            let plugin = session.plugin();
            plugin.taps.on_filter_match(TapId::whole(tap), frame, &plugin.analysis);
        }
    });
}

/// Shows the rows of a table, if a packet has matched its filter.
#[unsafe(no_mangle)]
extern "C" fn kraft_table_show(table: u32) {
    let result = with_plugin(|plugin| {
        // Free the tape of the last message, so that the diagnosis can reuse its memory.
        plugin.tape = Tape::new();
        if !plugin.analysis.engine().depth.diagnoses() {
            show_message(table, describe_analysis_off("nothing was counted").to_string());
        } else if let Some(tap) = plugin.taps.get_mut(tap_of(table)) {
            show_sections(table, excerpts(tap, &plugin.analysis));
        }
    });
    // After a panic, the table says so, instead of showing outdated rows.
    if result.is_none() {
        catch_panic(|| show_message(table, INTERNAL_ERROR.summary.into()));
    }
}

/// Resets a table, and clears its rows at once, in case no packet matches its filter.
#[unsafe(no_mangle)]
extern "C" fn kraft_table_reset(table: u32) {
    with_plugin(|plugin| {
        plugin.taps.close(tap_of(table));
        show_sections(table, empty_sections(tap_of(table).index));
    });
}

/// The content of the tap with this index for an empty capture.
fn empty_sections(index: usize) -> Vec<TableSection> {
    excerpts(&mut Tap::new(index), &Analysis::default())
}

fn excerpts(tap: &mut Tap, analysis: &Analysis) -> Vec<TableSection> {
    tap.sections(analysis)
        .into_iter()
        .map(TableSection::into_excerpt)
        .collect()
}

/// Replaces the rows of a table with a message.
fn show_message(table: u32, message: String) {
    let id = tap_of(table);
    let mut sections = empty_sections(id.index);
    add_message(&mut sections[id.section.unwrap_or(0)], message);
    show_sections(table, sections);
}

/// Prints the report of a tap to standard output, or else says why it cannot. `name` is that of its option.
///
/// # Safety
/// `name` must point to a NUL-terminated string.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_print_report(name: *const c_char, tap: u32) {
    let result = with_plugin(|plugin| {
        let request = REPORT_REQUESTS.lock().ok().and_then(|all| all.get(&tap).cloned());
        let request = request.unwrap_or_default();
        let mut report = take_report(plugin, tap, &request)?;
        if request.is_masked {
            NameMasker::default().mask_report(&mut report);
        }
        print_report(&report, tap as usize, request.is_verbose)
    });
    let message = match result {
        Some(Ok(())) => return,
        // A reader that has closed the pipe does not want more.
        Some(Err(error)) if error.kind() == ErrorKind::BrokenPipe => return,
        Some(Err(error)) if error.kind() == ErrorKind::InvalidInput => error.to_string(),
        Some(Err(error)) => format!("The report could not be printed: {error}"),
        None => INTERNAL_ERROR.summary.to_owned(),
    };
    // SAFETY: as the caller promises.
    unsafe { warn_about_option(name, &message) };
}

/// Closes a tap, and returns its report.
fn take_report(plugin: &mut Plugin, tap: u32, request: &OptionArguments) -> io::Result<Report> {
    // Free the tape of the last message, so that the report can reuse its memory.
    plugin.tape = Tape::new();
    let scope = if plugin.analysis.engine().depth.diagnoses() {
        Scope::new(&request.narrowing, plugin.analysis.state())?
    } else {
        // Without the analysis, no name would match.
        Scope::default()
    };
    let index = tap as usize;
    let mut tap = plugin
        .taps
        .close(TapId::whole(index))
        .unwrap_or_else(|| Tap::new(index));
    // A read filter drops frames before any tap sees them.
    tap.set_unfiltered(request.filter.is_empty() && !plugin.frames.has_drops());
    let evidence = if index >= REPORT_TAP {
        Some(&mut plugin.evidence)
    } else {
        None
    };
    Ok(tap.report_on(&scope, &plugin.analysis, evidence))
}

/// Prints `-z kraft,json: MESSAGE` on standard error.
///
/// # Safety
/// `name` must point to a NUL-terminated string.
unsafe fn warn_about_option(name: *const c_char, message: &str) {
    // SAFETY: as the caller promises.
    let name = unsafe { CStr::from_ptr(name) }.to_string_lossy();
    catch_panic(|| demand::warn_in_tshark(&format!("-z {name}: {message}")));
}

fn print_report(report: &Report, tap: usize, is_verbose: bool) -> io::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    match tap {
        REPORT_TAP if is_verbose => report.write_verbose_text(Style::of_stdout(), &mut out)?,
        REPORT_TAP => report.write_text(Style::of_stdout(), &mut out)?,
        ..=EVENTS_TAP if is_verbose => {
            report.write_verbose_tables(&[Tap::new(tap).name()], Style::of_stdout(), &mut out)?;
        }
        ..=EVENTS_TAP => report.write_tables(&[Tap::new(tap).name()], Style::of_stdout(), &mut out)?,
        HTML_TAP => report.write_html(&mut out)?,
        _ => report.write_json(&mut out)?,
    }
    out.flush()
}

/// Replaces the rows of a table. `sections` are all those of its tap.
fn show_sections(table: u32, mut sections: Vec<TableSection>) {
    let section = sections.swap_remove(tap_of(table).section.unwrap_or(0));
    // SAFETY: epan has created the table.
    unsafe { sys::kraft_clear_table(table) };
    for (row, cells) in (0..).zip(grid::texts(section)) {
        for (column, mut text) in (0..).zip(cells).filter(|(_, text)| !text.is_empty()) {
            text.push('\0');
            // SAFETY: epan has created the table, and the shim copies the text.
            unsafe { sys::kraft_show_text(table, row, column, text.as_ptr().cast()) };
        }
    }
}

/// Starts the option with this `name`. tshark has opened the file, but has not read a frame. `arguments` follow the name.
/// Returns the offset of the display filter in them and sets its length, or returns -1 after it has said what is wrong.
///
/// # Safety
/// `name` and `arguments` must point to NUL-terminated strings. `filter_length` must be valid for a write.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_option_start(
    name: *const c_char,
    listener: u32,
    arguments: *const c_char,
    filter_length: *mut c_int,
) -> c_int {
    let offset = with_plugin(|plugin| {
        // SAFETY: as the caller promises.
        let text = unsafe { CStr::from_ptr(arguments) }.to_str();
        let text = text.map_err(|_| "The arguments are not UTF-8".to_owned())?;
        let filter = start_option(listener, text, plugin)?;
        // SAFETY: as the caller promises.
        unsafe { filter_length.write(filter.len() as c_int) };
        Ok(filter.start as c_int)
    });
    offset
        .unwrap_or_else(|| Err(INTERNAL_ERROR.summary.to_owned()))
        .unwrap_or_else(|message| {
            // SAFETY: as the caller promises.
            unsafe { warn_about_option(name, &message) };
            -1
        })
}

/// Frees the arguments of the options, before the plugin is unloaded.
#[unsafe(no_mangle)]
extern "C" fn kraft_options_free() {
    catch_panic(|| {
        if let Ok(mut requests) = REPORT_REQUESTS.lock() {
            requests.clear();
        }
    });
}

/// Returns the place of the display filter in the arguments.
fn start_option(listener: u32, text: &str, plugin: &mut Plugin) -> Result<Range<usize>, String> {
    let arguments = OptionArguments::parse(text, listener)?;
    let filter = arguments.filter.clone();
    // `json` is a valid display filter, which would hide all of Kafka.
    if let Some((name, _)) = option_names().find(|(name, _)| *name == &text[filter.clone()]) {
        return Err(format!("{name} is an option of its own. Use -z kraft,{name}"));
    }

    if listener >= sys::KRAFT_RECORDS {
        let schemas = plugin.paint.decoder.path();
        plugin.exports.has_second_pass = demand::has_second_pass();
        plugin.exports.start(listener, arguments, schemas)?;
    } else if let Ok(mut requests) = REPORT_REQUESTS.lock() {
        requests.insert(listener, arguments);
    }
    Ok(filter)
}

/// Exports the records in a frame that has matched the filter.
#[unsafe(no_mangle)]
extern "C" fn kraft_records_packet(frame: u32) {
    with_plugin(|plugin| {
        if let Some(printer) = &mut plugin.exports.records {
            printer.on_filter_match(frame, &plugin.analysis);
        }
    });
}

/// Prints the rest of the export with this `name`, and reports what could not be read.
///
/// # Safety
/// `name` must point to a NUL-terminated string.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_export_finish(name: *const c_char, listener: u32) {
    let messages = with_plugin(|plugin| plugin.exports.finish(listener, &plugin.analysis));
    for message in messages.unwrap_or_else(|| vec![INTERNAL_ERROR.summary.to_owned()]) {
        // SAFETY: as the caller promises.
        unsafe { warn_about_option(name, &message) };
    }
}
