//! The subcommand `records`, which prints a line or writes a frame for each record.

use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use kraft_capture::{ReadStep, Reader, RecordReader};
use kraft_export::{PlainType, RecordDirection, RecordOutcome};

use crate::arguments::{DirectionArgument, OutcomeArgument, RecordsArguments, TypeArgument};
use crate::export::{self, ExportSummary, OUTPUT_BUFFER_SIZE, Output, has_time_range, is_live};
use crate::messages::print_message;
use crate::pipe;
use crate::private_file::PrivateFile;
use crate::progress_bar::BarFeed;

/// The longest time for which a record from a live capture stays in the output buffer while packets keep arriving.
const FLUSH_INTERVAL: Duration = Duration::from_millis(200);

/// Prints or writes the records, and then says on standard error what could not be read.
///
/// # Errors
/// If a capture or the schemas cannot be opened, or the output cannot be written.
pub(crate) fn run(arguments: &RecordsArguments) -> io::Result<ExitCode> {
    let path = arguments.write.as_deref().filter(|path| *path != Path::new("-"));
    if arguments.write.is_some() && path.is_none() && io::stdout().is_terminal() {
        return Err(io::Error::other(
            "-w - writes a capture, which a terminal cannot show. Add: | wireshark -k -i -",
        ));
    }
    let mut file = path.map(PrivateFile::new).transpose()?;
    let is_live = is_live(&arguments.input);
    export::run(&arguments.input, advice_if_empty(arguments), |reader| {
        let mut reader = with_options(reader, arguments).start_records()?;
        let count = match &mut file {
            Some(file) => write_records(&mut reader, is_live, false, file)?,
            None => write_records(&mut reader, is_live, io::stdout().is_terminal(), &mut Output)?,
        };
        let names = reader.require_known_names();
        if let Some((file, path)) = file.zip(path) {
            if pipe::was_interrupted() && !is_live {
                let message = format!("Interrupted, so {} was not written", path.display());
                return Err(io::Error::other(message));
            }
            // The records of a live capture cannot be read again, even if one of several names was wrong.
            if count > 0 || names.is_ok() {
                file.persist()?;
                let noun = if count == 1 { "record" } else { "records" };
                print_message(format!("Wrote {count} {noun} to {}", path.display()));
            }
        }
        names?;
        if arguments.write.is_some() {
            explain_decoding(arguments);
        }
        Ok(ExportSummary {
            has_lines: count > 0,
            not_read: reader.not_read(),
        })
    })
}

/// Says that rows have the bytes of keys and values, whatever the options have decoded.
fn explain_decoding(arguments: &RecordsArguments) {
    if let Some(schemas) = &arguments.schemas {
        print_message(format!(
            "Wireshark decodes the rows itself. Set its preference kraft.schemas to {}",
            schemas.display()
        ));
    }
    if arguments.key_type.is_some() || arguments.value_type.is_some() {
        print_message("Wireshark shows the bytes of keys and values, whatever --key-type and --value-type say");
    }
}

/// What to say if no record is printed; `None` if nothing was selected.
fn advice_if_empty(arguments: &RecordsArguments) -> Option<&'static str> {
    let is_key_log = |key: &String| Path::new(key).is_file();
    Some(match arguments.topic[..] {
        _ if !arguments.outcome.is_empty() => {
            "No record has this outcome and matches all other options. To see the counts: kraftshark --table ledger FILE"
        }
        _ if arguments.key.iter().any(is_key_log) => {
            "No record has this key. To decrypt TLS with a key log, write --keys"
        }
        _ if !arguments.key.is_empty() && arguments.key_type.is_none() => {
            "No record has this key and matches all other options. If the keys are not text, add --key-type or --schemas, \
             or write them as --list shows them"
        }
        _ if !arguments.key.is_empty() => "No record has this key with this type and matches all other options",
        _ if !arguments.header.is_empty() => "No record matches all options",
        _ if has_time_range(&arguments.input) => "No record in the selected time matches all options",
        [] => return None,
        _ if !arguments.input.client.is_empty() => "No record matches both --topic and --client",
        _ => "No record matches --topic. To see the topics: kraftshark --table topics FILE",
    })
}

fn with_options<'a>(mut reader: Reader<'a>, arguments: &RecordsArguments) -> Reader<'a> {
    for topic in &arguments.topic {
        reader = reader.topic(topic);
    }
    if let Some(path) = &arguments.schemas {
        reader = reader.schemas(path);
    }
    for key in &arguments.key {
        reader = reader.key(key);
    }
    for (name, value) in &arguments.header {
        reader = reader.header(name, value);
    }
    if let Some(argument) = arguments.key_type {
        reader = reader.key_type(plain_type(argument));
    }
    if let Some(argument) = arguments.value_type {
        reader = reader.value_type(plain_type(argument));
    }
    for &argument in &arguments.outcome {
        reader = reader.outcome(record_outcome(argument));
    }
    if arguments.list {
        reader = reader.list();
    }
    if arguments.write.is_some() {
        reader = reader.rows();
    }
    match arguments.direction {
        Some(DirectionArgument::Produce) => reader.direction(RecordDirection::Produce),
        Some(DirectionArgument::Fetch) => reader.direction(RecordDirection::Fetch),
        None => reader,
    }
}

const fn record_outcome(argument: OutcomeArgument) -> RecordOutcome {
    match argument {
        OutcomeArgument::Lost => RecordOutcome::Lost,
        OutcomeArgument::Unknown => RecordOutcome::Unknown,
        OutcomeArgument::Duplicated => RecordOutcome::Duplicated,
        OutcomeArgument::MaybeDuplicated => RecordOutcome::MaybeDuplicated,
        OutcomeArgument::Written => RecordOutcome::Written,
    }
}

const fn plain_type(argument: TypeArgument) -> PlainType {
    match argument {
        TypeArgument::Long => PlainType::Long,
        TypeArgument::Int => PlainType::Int,
        TypeArgument::Double => PlainType::Double,
        TypeArgument::Uuid => PlainType::Uuid,
    }
}

/// Writes the records up to the end of the input, or until the user presses Ctrl+C. Returns their number.
fn write_records(reader: &mut RecordReader, is_live: bool, is_terminal: bool, out: &mut dyn Write) -> io::Result<u64> {
    let mut out = BufWriter::with_capacity(OUTPUT_BUFFER_SIZE, out);
    let mut bar = BarFeed::new("Ctrl+C stops");
    let mut flushed_at = Instant::now();
    let mut count = 0;
    loop {
        let step = reader.step();
        // A live capture still has packets on their way.
        let is_stopped = if is_live {
            pipe::should_stop(step == ReadStep::WouldBlock)
        } else {
            pipe::was_interrupted()
        };
        let is_last = step == ReadStep::End || is_stopped;
        if is_last {
            reader.finish();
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
        bar.update(reader.progress());
    }
}
