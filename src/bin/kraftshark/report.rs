//! Makes the report of the captures that the command line names.

use std::io;
use std::time::Duration;

use kraft::{IncrementalReader, Narrowing, NotReadReason, Reader};

use crate::arguments::{AnalysisOptions, ReportArguments};
use crate::files::{is_pipe, reader_of};
use crate::messages::{open, print_message};
use crate::tshark::{self, ChosenReport};
use crate::{pipe, progress};

/// Reads the captures, and lets tshark decrypt them if there are keys.
///
/// # Errors
/// If a capture or the key log cannot be opened, or a name matches nothing.
pub fn build(arguments: &ReportArguments) -> io::Result<ChosenReport> {
    // Fail before a long capture is read.
    if let Some(keys) = &arguments.keys {
        open(keys)?;
        if !keys.is_file() {
            let keys = keys.display();
            return Err(io::Error::other(format!(
                "{keys} is no regular file. tshark reads the key log several times, so save it first"
            )));
        }
    }

    let mut reader = configure_reader(arguments)?.start()?;
    progress::read_all(&mut reader, arguments);
    let has_secrets = reader.has_secrets() || arguments.keys.is_some();
    let was_interrupted = pipe::has_unread_input();
    let narrowing = arguments.options.names.to_narrowing();
    if has_secrets && !was_interrupted {
        return decrypt(reader, &narrowing, arguments);
    }

    let mut report = reader.narrowed_report(&narrowing)?;
    if was_interrupted {
        report.add_not_read(pipe::describe_interruption());
    }
    Ok(ChosenReport::own(report))
}

/// Chooses between the whole reports of this command and of tshark, and then narrows the chosen one.
fn decrypt(
    mut reader: IncrementalReader,
    narrowing: &Narrowing,
    arguments: &ReportArguments,
) -> io::Result<ChosenReport> {
    let undecrypted = reader.narrowed_report(&Narrowing::default())?;
    let mut chosen = tshark::decrypt(undecrypted, &reader.detected_ports(), arguments);
    if narrowing.is_empty() {
        return Ok(chosen);
    }

    let not_read = std::mem::take(&mut chosen.report.not_read);
    let narrowed = match &chosen.tshark_options {
        Some(options) => tshark::report_from_tshark(options, narrowing, arguments).map_err(io::Error::other),
        None => reader.narrowed_report(narrowing),
    };
    // The name may be in the traffic that was not decrypted.
    if narrowed.is_err() {
        for entry in &not_read {
            print_message(entry);
        }
    }
    chosen.report = narrowed?;
    // Only this reason depends on the names.
    chosen
        .report
        .not_read
        .retain(|entry| entry.reason == NotReadReason::UnnamedTopics);
    for entry in not_read {
        chosen.report.add_not_read(entry);
    }
    Ok(chosen)
}

fn configure_reader(arguments: &ReportArguments) -> io::Result<Reader<'static>> {
    let options = &arguments.options;
    let mut reader = reader_of(&arguments.files)?;
    if arguments.follow || arguments.files.iter().any(|file| is_pipe(file)) {
        pipe::catch_interrupts()?;
    }

    if options.mask {
        reader = reader.mask();
    }
    Ok(with_options(reader, &options.analysis))
}

/// Applies the options that the diagnosis depends on.
pub fn with_options<'a>(mut reader: Reader<'a>, options: &AnalysisOptions) -> Reader<'a> {
    if options.verify {
        reader = reader.verify();
    }
    for &port in &options.port {
        reader = reader.port(port);
    }
    for &port in &options.controller_port {
        reader = reader.controller_port(port);
    }
    if let Some(millis) = options.session_timeout {
        reader = reader.session_timeout(Duration::from_millis(millis.into()));
    }
    reader
}
