//! The subcommands `messages` and `baseline`, and what they share with `records`: the input and the exit status.

use std::io::{self, BufWriter, ErrorKind, IsTerminal, LineWriter, Write};
use std::ops::ControlFlow;
use std::process::ExitCode;
use std::sync::LazyLock;

use kraft_capture::{Reader, ReaderProgress};
use kraft_report::NotRead;

use crate::arguments::{BaselineArguments, ExportInput, MessagesArguments};
use crate::exit_status::EXIT_INCOMPLETE;
use crate::files::{is_pipe, reader_of};
use crate::messages::print_message;
use crate::pipe;
use crate::progress_bar::{self, BarFeed};

/// The size of the output buffer in bytes, which is that of a pipe on Linux.
pub(crate) const OUTPUT_BUFFER_SIZE: usize = 64 << 10;

/// Standard output, whose errors say that they are about the output.
pub(crate) struct Output;

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        static IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stdout().is_terminal());

        if *IS_TERMINAL {
            progress_bar::clear();
        }
        io::stdout().write(bytes).map_err(output_error)
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stdout().flush().map_err(output_error)
    }
}

fn output_error(error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("The output cannot be written: {error}"))
}

/// A reader that closes the pipe, such as `head`, has all that it wants.
pub(crate) fn ignore_closed_pipe(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        result => result,
    }
}

/// The result of an export.
pub(crate) struct ExportSummary {
    /// Whether any line was written.
    pub has_lines: bool,
    /// The parts of the captures that could not be read.
    pub not_read: Vec<NotRead>,
}

/// Prints the messages, and then on standard error what could not be read.
///
/// # Errors
/// If an API is unknown, a capture cannot be opened, or the output cannot be written.
pub(crate) fn run_messages(arguments: &MessagesArguments) -> io::Result<ExitCode> {
    let if_empty = match (&arguments.api[..], &arguments.topic[..], &arguments.input.client[..]) {
        _ if !arguments.group.is_empty() => Some("No message names the group and matches all other options"),
        _ if has_time_range(&arguments.input) => Some("No message in the selected time matches all options"),
        ([], [], _) => None,
        (_, [], []) => Some("No message matches --api. To see the APIs: kraftshark -v --table clients FILE"),
        _ => Some("No message matches all options"),
    };
    run(&arguments.input, if_empty, |mut reader| {
        for topic in &arguments.topic {
            reader = reader.topic(topic);
        }
        for group in &arguments.group {
            reader = reader.group(group);
        }
        if arguments.list {
            reader = reader.list();
        }
        let out: Box<dyn Write> = if io::stdout().is_terminal() || is_live(&arguments.input) {
            Box::new(LineWriter::with_capacity(OUTPUT_BUFFER_SIZE, Output))
        } else {
            Box::new(BufWriter::with_capacity(OUTPUT_BUFFER_SIZE, Output))
        };
        let reader = reader.on_progress(progress_handler());
        let written = reader.write_messages(&arguments.api, out)?;
        Ok(ExportSummary {
            has_lines: written.count > 0,
            not_read: written.not_read,
        })
    })
}

/// Prints the baseline, and then on standard error what could not be read.
///
/// # Errors
/// If a capture cannot be opened, or the output cannot be written.
pub(crate) fn run_baseline(arguments: &BaselineArguments) -> io::Result<ExitCode> {
    run(&arguments.input, None, |mut reader| {
        if arguments.api_versions {
            reader = reader.api_versions();
        }
        let reader = reader.on_progress(progress_handler());
        let baseline = reader.allow_incomplete().baseline()?;
        write!(Output, "{baseline}")?;
        Ok(ExportSummary {
            has_lines: !baseline.lines.is_empty(),
            not_read: baseline.not_read,
        })
    })
}

/// A function that draws a progress bar, and stops a live capture after Ctrl+C.
fn progress_handler() -> impl FnMut(ReaderProgress) -> ControlFlow<()> {
    let mut bar = BarFeed::new("Ctrl+C stops");
    move |progress| {
        bar.update((progress.position, progress.size));
        if pipe::should_stop(progress.is_waiting) {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }
}

/// Prints an export with `export`. Then says what could not be read, and prints `if_empty` if there was no line.
///
/// # Errors
/// If a capture cannot be opened, or the output cannot be written.
pub(crate) fn run(
    input: &ExportInput,
    if_empty: Option<&str>,
    export: impl FnOnce(Reader) -> io::Result<ExportSummary>,
) -> io::Result<ExitCode> {
    if is_live(input) {
        pipe::catch_interrupts()?;
    }
    let mut reader = reader_of(&input.files, &input.times, &input.auxiliary)?.threads(input.threads.count());
    for &port in &input.port {
        reader = reader.port(port);
    }
    for client in &input.client {
        reader = reader.client(client);
    }
    let mut summary = match export(reader) {
        // A reader that closes the pipe, such as `head`, has all that it wants.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(ExitCode::SUCCESS),
        result => result?,
    };
    summary
        .not_read
        .extend(pipe::has_unread_input().then(pipe::describe_interruption));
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

/// Whether the user has selected a time.
pub(crate) const fn has_time_range(input: &ExportInput) -> bool {
    input.times.since.is_some() || input.times.until.is_some()
}

/// Whether a capture comes from a pipe.
pub(crate) fn is_live(input: &ExportInput) -> bool {
    input.files.iter().any(|file| is_pipe(file))
}
