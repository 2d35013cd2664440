//! Makes the report of the captures that the command line names.

use std::io;
use std::time::Duration;

use kraft_capture::Reader;
use kraft_report::{Narrowing, Report};

use crate::arguments::{AnalysisOptions, ReportArguments};
use crate::files::{is_pipe, reader_of};
use crate::messages::print_message;
use crate::{pipe, progress};

/// Reads the captures, and returns their report. For a metadata log, it only has the tables.
///
/// # Errors
/// If a capture or the key log cannot be opened, or a name matches nothing.
pub(crate) fn build(arguments: &ReportArguments) -> io::Result<Report> {
    let options = &arguments.options;
    let reader = configure_reader(arguments)?;
    if !options.table.is_empty() && reader.has_log_files()? {
        let needs_capture = options.check.is_some() || arguments.follow;
        if needs_capture || !options.names.client.is_empty() || !options.names.group.is_empty() {
            let text = "Kafka's files get no verdict and have no clients, so --check, --follow, --client and --group need a capture";
            return Err(io::Error::other(text));
        }
        return reader.log_tables(&options.table, &options.names.topic);
    }

    let mut reader = reader.start()?;
    progress::read_all(&mut reader, arguments);
    let was_interrupted = pipe::has_unread_input();

    let narrowed = reader.narrowed_report(&options.names.to_narrowing());
    // The name may be in the traffic that was not read.
    if let Err(error) = &narrowed {
        let entries = reader.report().not_read.into_iter().map(|entry| entry.to_string());
        for entry in entries.filter(|entry| *entry != error.to_string()) {
            print_message(entry);
        }
    }
    let mut report = narrowed?;
    if was_interrupted {
        report.add_not_read(pipe::describe_interruption());
    }
    Ok(report)
}

fn configure_reader(arguments: &ReportArguments) -> io::Result<Reader<'static>> {
    let options = &arguments.options;
    let mut reader = reader_of(&arguments.files, &arguments.times, &arguments.auxiliary)?;
    if arguments.follow || arguments.files.iter().any(|file| is_pipe(file)) {
        pipe::catch_interrupts()?;
    }

    if !options.json && !options.html {
        reader = reader.without_charts();
    }
    if options.names.to_narrowing() != Narrowing::default() {
        reader = reader.keep_departed();
    }
    let lists_partitions = |table: &String| matches!(table.as_str(), "partitions" | "directories" | "all");
    if options.table.iter().any(lists_partitions) {
        reader = reader.all_partitions();
    }
    if options.mask {
        reader = reader.mask();
    }
    Ok(with_options(reader, &options.analysis))
}

/// Applies the options that the diagnosis depends on.
pub(crate) fn with_options<'a>(mut reader: Reader<'a>, options: &AnalysisOptions) -> Reader<'a> {
    if options.verify {
        reader = reader.verify();
    }
    if options.no_verify {
        reader = reader.no_verify();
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
