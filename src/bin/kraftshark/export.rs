//! The subcommands `messages` and `baseline`, and what they share with `records`: the choice between this command and
//! tshark, and the exit status.

use std::cell::Cell;
use std::ffi::OsString;
use std::io::{self, BufWriter, ErrorKind, IsTerminal, LineWriter, Write};
use std::ops::ControlFlow;
use std::process::ExitCode;

use kraft::{NotRead, Reader, ReaderProgress, Report};

use crate::arguments::{ExportInput, MessagesArguments};
use crate::files::{is_pipe, reader_of};
use crate::messages::print_message;
use crate::progress::DelayedBar;
use crate::tshark::{
    self, ChosenReport, ExportSummary, NEEDS_FILE, NEEDS_ONE_FILE, TsharkExport, arguments_of, is_encrypted,
};
use crate::{EXIT_INCOMPLETE, pipe, report};

/// The size of the output buffer in bytes, which is that of a pipe on Linux.
pub const OUTPUT_BUFFER_SIZE: usize = 64 << 10;

/// Standard output, whose errors say that they are about the output.
pub struct Output;

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        io::stdout().write(bytes).map_err(output_error)
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stdout().flush().map_err(output_error)
    }
}

fn output_error(error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("The output cannot be written: {error}"))
}

/// The result of an export without tshark.
pub struct OwnExport {
    /// Whether any line was written.
    pub has_lines: bool,
    /// The parts of the captures that could not be read.
    pub not_read: Vec<NotRead>,
    /// Whether a capture has contained TLS keys.
    pub has_secrets: bool,
}

/// Prints the messages, and then on standard error what could not be read.
///
/// # Errors
/// If an API is unknown, a capture cannot be opened, or the output cannot be written.
pub fn run_messages(arguments: &MessagesArguments) -> io::Result<ExitCode> {
    // tshark would only name an unknown API after the whole capture was read once.
    Reader::new().write_messages(&arguments.api, io::sink())?;
    let with_tshark = TsharkExport {
        name: "messages",
        arguments: arguments_of("api", &arguments.api),
        options: Vec::new(),
    };
    let if_empty = match arguments.api[..] {
        [] => None,
        _ => Some("No message matches --api. To see the APIs: kraftshark --table clients FILE"),
    };
    run(&arguments.input, &with_tshark, if_empty, |reader| {
        let is_terminal = io::stdout().is_terminal();
        let out: Box<dyn Write> = if is_terminal || is_live(&arguments.input) {
            Box::new(LineWriter::with_capacity(OUTPUT_BUFFER_SIZE, Output))
        } else {
            Box::new(BufWriter::with_capacity(OUTPUT_BUFFER_SIZE, Output))
        };
        let has_secrets = Cell::new(false);
        // The bar would be drawn between the lines.
        let reader = reader.on_progress(progress_handler(!is_terminal, &has_secrets));
        let written = reader.write_messages(&arguments.api, out)?;
        Ok(OwnExport {
            has_lines: written.count > 0,
            not_read: written.not_read,
            has_secrets: has_secrets.get(),
        })
    })
}

/// Prints the baseline, and then on standard error what could not be read.
///
/// # Errors
/// If a capture cannot be opened, or the output cannot be written.
pub fn run_baseline(input: &ExportInput) -> io::Result<ExitCode> {
    let with_tshark = TsharkExport {
        name: "baseline",
        arguments: String::new(),
        options: Vec::new(),
    };
    run(input, &with_tshark, None, |reader| {
        let has_secrets = Cell::new(false);
        let reader = reader.on_progress(progress_handler(true, &has_secrets));
        let baseline = reader.allow_incomplete().baseline()?;
        write!(Output, "{baseline}")?;
        Ok(OwnExport {
            has_lines: !baseline.lines.is_empty(),
            not_read: baseline.not_read,
            has_secrets: has_secrets.get(),
        })
    })
}

/// A function that draws a progress bar if it `shows_bar`, notes any TLS keys, and stops a live capture after Ctrl+C.
fn progress_handler(shows_bar: bool, has_secrets: &Cell<bool>) -> impl FnMut(ReaderProgress) -> ControlFlow<()> {
    let mut bar = DelayedBar::new("Ctrl+C stops");
    move |progress| {
        has_secrets.set(progress.has_secrets);
        if shows_bar {
            bar.update((progress.position, progress.size));
        }
        if pipe::should_stop(progress.is_waiting) {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }
}

/// Prints an export, with tshark if that can decrypt more, and otherwise with `own`. Then says what could not be read, and
/// prints `if_empty` if there was no line.
///
/// # Errors
/// If a capture cannot be opened, or the output cannot be written.
pub fn run(
    input: &ExportInput,
    with_tshark: &TsharkExport,
    if_empty: Option<&str>,
    own: impl FnOnce(Reader) -> io::Result<OwnExport>,
) -> io::Result<ExitCode> {
    let summary = match export(input, with_tshark, own) {
        // A reader that closes the pipe, such as `head`, has all that it wants.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(ExitCode::SUCCESS),
        result => result?,
    };
    if let (false, Some(message)) = (summary.has_lines, if_empty) {
        print_message(message);
    }
    for message in &summary.not_read {
        print_message(message);
    }
    Ok(if summary.not_read.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(EXIT_INCOMPLETE)
    })
}

fn export(
    input: &ExportInput,
    with_tshark: &TsharkExport,
    own: impl FnOnce(Reader) -> io::Result<OwnExport>,
) -> io::Result<ExportSummary> {
    let report_arguments = input.for_report();
    let mut chosen = None;
    if is_live(input) {
        if input.keys.is_some() {
            return Err(io::Error::other(NEEDS_FILE));
        }
        pipe::catch_interrupts()?;
    } else if input.keys.is_some() || begins_with_secrets(input)? {
        chosen = Some(report::build(&report_arguments)?);
    }
    if let Some(
        chosen @ ChosenReport {
            tshark_options: Some(options),
            ..
        },
    ) = &chosen
    {
        return export_with_tshark(with_tshark, options, chosen);
    }

    let exported = own(report::with_options(
        reader_of(&input.files)?,
        &report_arguments.options.analysis,
    ))?;
    let has_lines = exported.has_lines;
    let report = chosen.as_ref().map(|chosen| &chosen.report);
    let not_read = explain_encryption(exported, report, input, with_tshark.name);
    let interruption = pipe::has_unread_input().then(pipe::describe_interruption);
    Ok(ExportSummary {
        has_lines,
        not_read: not_read.iter().chain(&interruption).map(ToString::to_string).collect(),
    })
}

/// Whether a capture comes from a pipe.
pub fn is_live(input: &ExportInput) -> bool {
    input.files.iter().any(|file| is_pipe(file))
}

/// Keys precede the packets that they decrypt, and Wireshark's tools write them before the first one.
fn begins_with_secrets(input: &ExportInput) -> io::Result<bool> {
    let mut reader = reader_of(&input.files)?.start_records()?;
    reader.step();
    Ok(reader.has_secrets())
}

/// The parts that an export has not read, with the reason why any keys did not help. `report` is that of the same
/// captures, if decrypting them has failed.
fn explain_encryption(exported: OwnExport, report: Option<&Report>, input: &ExportInput, name: &str) -> Vec<NotRead> {
    let mut not_read = exported.not_read;
    if let Some(report) = report {
        not_read.retain(|entry| !is_encrypted(entry));
        not_read.extend(report.not_read.iter().filter(|entry| is_encrypted(entry)).cloned());
    } else if exported.has_secrets {
        let remedy = match input.files.len() {
            1 if is_live(input) => NEEDS_FILE.to_owned(),
            1 => format!(
                "They come after the first packet of the file. Give the key log with --keys, or try tshark -q -r FILE -z kraft,{name}"
            ),
            _ => NEEDS_ONE_FILE.to_owned(),
        };
        not_read.retain(|entry| !is_encrypted(entry));
        not_read.push(tshark::unused_secrets(remedy));
    }
    not_read
}

/// Prints what tshark exports with the `options` that have given the `chosen` report.
fn export_with_tshark(export: &TsharkExport, options: &[OsString], chosen: &ChosenReport) -> io::Result<ExportSummary> {
    let mut summary = tshark::write_export(export, options, &mut Output)?;
    // Unlike the plugin, the report knows that there were keys.
    for entry in chosen.report.not_read.iter().filter(|entry| is_encrypted(entry)) {
        summary.not_read.retain(|message| !message.starts_with(&*entry.text));
        summary.not_read.push(entry.to_string());
    }
    summary
        .not_read
        .extend(chosen.own_entries.iter().map(ToString::to_string));
    Ok(summary)
}
