//! The subcommand `records`, which prints each record as a line of JSON.

use std::ffi::OsString;
use std::io::{self, BufWriter, ErrorKind, IsTerminal, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use kraft::{NotRead, ReadStep, RecordDirection, RecordReader, Report};

use crate::arguments::{DirectionArgument, RecordsArguments};
use crate::files::{is_pipe, reader_of};
use crate::messages::print_message;
use crate::progress::DelayedBar;
use crate::tshark::{self, ChosenReport, ExportSummary, NEEDS_FILE, NEEDS_ONE_FILE, is_encrypted};
use crate::{EXIT_INCOMPLETE, pipe, report};

/// The size of the output buffer in bytes, which is that of a pipe on Linux.
const OUTPUT_BUFFER_SIZE: usize = 64 << 10;

/// The longest time for which a record from a live capture stays in the output buffer while packets keep arriving.
const FLUSH_INTERVAL: Duration = Duration::from_millis(200);

const LATE_SECRETS: &str = "They come after the first packet of the file. Give the key log with --keys, or try \
                            tshark -q -r FILE -z kraft,records";

/// Prints the records, and then on standard error what could not be read.
///
/// # Errors
/// If a capture cannot be opened, or the output cannot be written.
pub fn run(arguments: &RecordsArguments) -> io::Result<ExitCode> {
    let is_live = is_live(arguments);
    let mut reader = start_reader(arguments, is_live)?;

    let mut chosen = None;
    if !is_live {
        // Keys precede the packets that they decrypt, and Wireshark's tools write them before the first one.
        reader.step();
        if reader.has_secrets() || arguments.keys.is_some() {
            chosen = Some(report::build(&arguments.for_report())?);
        }
    }

    let result = match chosen {
        Some(ChosenReport {
            report,
            tshark_options: Some(options),
            own_entries,
        }) => export_with_tshark(&report, &own_entries, options, arguments),
        Some(own) => export(&mut reader, arguments, Some(&own.report)),
        None => export(&mut reader, arguments, None),
    };
    let summary = match result {
        Ok(summary) => summary,
        // A reader that closes the pipe, such as `head`, has all that it wants.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(ExitCode::SUCCESS),
        Err(error) => return Err(io::Error::other(format!("The records cannot be written: {error}"))),
    };

    if !summary.has_records && !arguments.topic.is_empty() {
        print_message("No record matches --topic. To see the topics: kraftshark --table topics FILE");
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

/// Whether a capture comes from a pipe.
fn is_live(arguments: &RecordsArguments) -> bool {
    arguments.files.iter().any(|file| is_pipe(file))
}

/// Prints the records that are not encrypted. `report` is that of the same captures, if decrypting them has failed.
fn export(
    reader: &mut RecordReader,
    arguments: &RecordsArguments,
    report: Option<&Report>,
) -> io::Result<ExportSummary> {
    let is_live = is_live(arguments);
    let has_records = print_records(reader, is_live)? > 0;
    let mut not_read = reader.not_read();
    if let Some(report) = report {
        // The report knows why the keys did not help.
        not_read.retain(|entry| !is_encrypted(entry));
        not_read.extend(report.not_read.iter().filter(|entry| is_encrypted(entry)).cloned());
    } else if reader.has_secrets() {
        let remedy = match arguments.files.len() {
            1 if is_live => NEEDS_FILE,
            1 => LATE_SECRETS,
            _ => NEEDS_ONE_FILE,
        };
        not_read.retain(|entry| !is_encrypted(entry));
        not_read.push(tshark::unused_secrets(remedy.to_owned()));
    }
    if pipe::has_unread_input() {
        not_read.push(pipe::describe_interruption());
    }
    Ok(ExportSummary {
        has_records,
        not_read: not_read.iter().map(ToString::to_string).collect(),
    })
}

/// Prints the records that tshark exports with the `options` that have given this `report`. `own_entries` are the
/// defects of the capture that only this command knows.
fn export_with_tshark(
    report: &Report,
    own_entries: &[NotRead],
    options: Vec<OsString>,
    arguments: &RecordsArguments,
) -> io::Result<ExportSummary> {
    let mut summary = tshark::write_records(options, arguments, &mut io::stdout().lock())?;
    // Unlike the plugin, the report knows that there were keys.
    for entry in report.not_read.iter().filter(|entry| is_encrypted(entry)) {
        summary.not_read.retain(|message| !message.starts_with(&*entry.text));
        summary.not_read.push(entry.to_string());
    }
    summary.not_read.extend(own_entries.iter().map(ToString::to_string));
    Ok(summary)
}

fn start_reader(arguments: &RecordsArguments, is_live: bool) -> io::Result<RecordReader<'static>> {
    let mut reader = reader_of(&arguments.files)?;
    if is_live {
        if arguments.keys.is_some() {
            return Err(io::Error::other(NEEDS_FILE));
        }
        pipe::catch_interrupts()?;
    }
    for &port in &arguments.port {
        reader = reader.port(port);
    }
    for topic in &arguments.topic {
        reader = reader.topic(topic);
    }
    if let Some(folder) = &arguments.schemas {
        if let Err(error) = folder.read_dir() {
            let folder = folder.display();
            return Err(io::Error::other(format!(
                "{folder} cannot be read: {error}. --schemas takes a folder of ID.avsc files"
            )));
        }
        reader = reader.schemas(folder);
    }
    reader = match arguments.direction {
        Some(DirectionArgument::Produce) => reader.direction(RecordDirection::Produce),
        Some(DirectionArgument::Fetch) => reader.direction(RecordDirection::Fetch),
        None => reader,
    };
    reader.start_records()
}

/// Prints the records up to the end of the input, or until the user presses Ctrl+C. Returns their number.
fn print_records(reader: &mut RecordReader, is_live: bool) -> io::Result<u64> {
    let mut out = BufWriter::with_capacity(OUTPUT_BUFFER_SIZE, io::stdout().lock());
    let is_terminal = io::stdout().is_terminal();
    let mut bar = Some(DelayedBar::new("Ctrl+C stops"));
    let mut flushed_at = Instant::now();
    let mut count = 0;
    loop {
        let step = reader.step();
        let is_last = step == ReadStep::End || pipe::should_stop(step == ReadStep::WouldBlock);
        if is_last {
            reader.finish();
        }
        // The bar would be drawn between the records.
        if is_terminal && reader.has_records() {
            bar = None;
        }
        count += reader.write_records(&mut out)?;
        if is_last {
            out.flush()?;
            return Ok(count);
        }
        if is_terminal || (is_live && flushed_at.elapsed() >= FLUSH_INTERVAL) {
            out.flush()?;
            flushed_at = Instant::now();
        }
        if let Some(bar) = &mut bar {
            bar.update(reader.progress());
        }
    }
}
