//! The subcommand `records`, which prints each record as a line of JSON.

use std::io::{self, BufWriter, ErrorKind, IsTerminal, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use kraft::{ReadStep, RecordDirection, RecordReader};

use crate::arguments::{DirectionArgument, RecordsArguments};
use crate::files::{is_pipe, reader_of};
use crate::messages::print_message;
use crate::progress::DelayedBar;
use crate::{EXIT_INCOMPLETE, pipe};

/// The size of the output buffer in bytes, which is that of a pipe on Linux.
const OUTPUT_BUFFER_SIZE: usize = 64 << 10;

/// The longest time for which a record from a live capture stays in the output buffer while packets keep arriving.
const FLUSH_INTERVAL: Duration = Duration::from_millis(200);

/// Prints the records, and then on standard error what could not be read.
///
/// # Errors
/// If a capture cannot be opened, or the output cannot be written.
pub fn run(arguments: &RecordsArguments) -> io::Result<ExitCode> {
    let is_live = arguments.files.iter().any(|file| is_pipe(file));
    let mut reader = start_reader(arguments, is_live)?;
    match print_records(&mut reader, is_live) {
        Ok(0) if !arguments.topic.is_empty() => {
            print_message("No record matches --topic. To see the topics: kraftshark --table topics FILE");
        }
        Ok(_) => {}
        // A reader that closes the pipe, such as `head`, has all that it wants.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(ExitCode::SUCCESS),
        Err(error) => return Err(io::Error::other(format!("The records cannot be written: {error}"))),
    }

    let mut not_read = reader.not_read();
    if pipe::has_unread_input() {
        not_read.push(pipe::describe_interruption());
    }
    for entry in &not_read {
        print_message(entry);
    }
    Ok(if not_read.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(EXIT_INCOMPLETE)
    })
}

fn start_reader(arguments: &RecordsArguments, is_live: bool) -> io::Result<RecordReader<'static>> {
    let mut reader = reader_of(&arguments.files)?;
    if is_live {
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
        while let Some(record) = reader.next_record() {
            // The bar would be drawn between the records.
            if is_terminal {
                bar = None;
            }
            record.write_json(&mut out)?;
            count += 1;
        }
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
