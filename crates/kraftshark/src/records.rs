//! The subcommand `records`, which prints each record as a line of JSON.

use std::io::{self, BufWriter, IsTerminal, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use kraft_capture::{ReadStep, Reader, RecordReader};
use kraft_export::RecordDirection;

use crate::arguments::{DirectionArgument, RecordsArguments};
use crate::export::{self, ExportSummary, OUTPUT_BUFFER_SIZE, Output, is_live};
use crate::pipe;
use crate::progress::DelayedBar;

/// The longest time for which a record from a live capture stays in the output buffer while packets keep arriving.
const FLUSH_INTERVAL: Duration = Duration::from_millis(200);

/// Prints the records, and then on standard error what could not be read.
///
/// # Errors
/// If a capture or the schemas cannot be opened, or the output cannot be written.
pub(crate) fn run(arguments: &RecordsArguments) -> io::Result<ExitCode> {
    let if_empty = match arguments.topic[..] {
        [] => None,
        _ if !arguments.input.client.is_empty() => Some("No record matches both --topic and --client"),
        _ => Some("No record matches --topic. To see the topics: kraftshark --table topics FILE"),
    };
    export::run(&arguments.input, if_empty, |reader| {
        let mut reader = with_filter(reader, arguments).start_records()?;
        let count = print_records(&mut reader, is_live(&arguments.input))?;
        reader.require_known_names()?;
        Ok(ExportSummary {
            has_lines: count > 0,
            not_read: reader.not_read(),
        })
    })
}

fn with_filter<'a>(mut reader: Reader<'a>, arguments: &RecordsArguments) -> Reader<'a> {
    for topic in &arguments.topic {
        reader = reader.topic(topic);
    }
    if let Some(path) = &arguments.schemas {
        reader = reader.schemas(path);
    }
    match arguments.direction {
        Some(DirectionArgument::Produce) => reader.direction(RecordDirection::Produce),
        Some(DirectionArgument::Fetch) => reader.direction(RecordDirection::Fetch),
        None => reader,
    }
}

/// Prints the records up to the end of the input, or until the user presses Ctrl+C. Returns their number.
fn print_records(reader: &mut RecordReader, is_live: bool) -> io::Result<u64> {
    let mut out = BufWriter::with_capacity(OUTPUT_BUFFER_SIZE, Output);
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
