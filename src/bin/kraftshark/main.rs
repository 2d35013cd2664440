//! The command `kraftshark`: prints the report of captures. It only uses what the library offers to everybody.

#![forbid(unsafe_code)]

mod arguments;
mod pipe;
#[cfg(target_os = "linux")]
mod record;
mod tshark;
mod watch;

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, IsTerminal, Write};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use kraft::{NotRead, NotReadReason, Reader, Report, Style, Verdict};

use crate::arguments::Arguments;
use crate::pipe::Pipe;

/// The exit status after wrong usage, as clap has it, or if a file cannot be read or written.
const FAILURE: u8 = 2;

fn main() -> ExitCode {
    let mut arguments = Arguments::parse();
    ExitCode::from(match record_if_asked(&mut arguments).and_then(|()| tell(&arguments)) {
        Err(error) => {
            say(error);
            FAILURE
        }
        Ok(Verdict::Problems) if arguments.check => 1,
        Ok(Verdict::Incomplete | Verdict::NoKafka) if arguments.check => 3,
        Ok(_) => 0,
    })
}

/// Writes a line to standard error. If nobody reads it, the work goes on, and the exit status still tells a failure.
fn say(text: impl Display) {
    // A terminal would execute the control characters in the name of a file.
    let _ = writeln!(
        io::stderr(),
        "kraftshark: {}",
        text.to_string().replace(char::is_control, "\u{fffd}")
    );
}

/// With `--record`, makes the capture, which is then read like one that the user has named.
fn record_if_asked(arguments: &mut Arguments) -> io::Result<()> {
    match arguments.recording.record.clone() {
        None => Ok(()),
        #[cfg(target_os = "linux")]
        Some(file) => {
            arguments.keys = record::record(&file, arguments)?;
            arguments.files = vec![file];
            Ok(())
        }
        #[cfg(not(target_os = "linux"))]
        Some(_) => Err(io::Error::other(
            "--record works only on Linux. Capture with Wireshark, and log the keys as docs/tls.md says",
        )),
    }
}

fn tell(arguments: &Arguments) -> io::Result<Verdict> {
    arguments.keys.iter().try_for_each(|keys| open(keys).map(drop))?;
    let mut reading = reader(arguments)?.start()?;
    watch::read(&mut reading, arguments);
    let has_secrets = reading.has_secrets() || arguments.keys.is_some();
    let is_cut_short = pipe::has_left_input();
    let mut report = reading.report();
    if is_cut_short {
        let text = "Ctrl+C has ended the reading before the end of the capture"
            .to_owned()
            .into();
        let remedy = String::new();
        report.add_not_read(NotRead {
            reason: NotReadReason::Limit,
            text,
            remedy,
            count: 1,
        });
    } else if has_secrets {
        report = tshark::decrypt(report, arguments);
    }
    match print(&report, arguments) {
        // Who has closed the pipe wants no more.
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(io::Error::other(format!("The report cannot be written: {error}")))
        }
        _ => Ok(report.verdict),
    }
}

fn reader(arguments: &Arguments) -> io::Result<Reader<'static>> {
    let is_input = |file: &Path| file == Path::new("-");
    let is_pipe = |file: &Path| is_input(file) || file.metadata().is_ok_and(|it| !it.is_file() && !it.is_dir());
    match arguments.files.iter().filter(|file| is_input(file)).count() {
        1 if io::stdin().is_terminal() => {
            return Err(io::Error::other("- is for a pipe: tcpdump -U -w - | kraftshark -"));
        }
        2.. => return Err(io::Error::other("- can be given only once")),
        _ => {}
    }
    let mut reader = if arguments.mask {
        Reader::new().mask()
    } else {
        Reader::new()
    };
    for file in &arguments.files {
        reader = match file {
            _ if is_input(file) => reader.stream("The standard input", Pipe::new(io::stdin())),
            _ if is_pipe(file) => reader.stream(&file.to_string_lossy(), Pipe::new(open(file)?)),
            _ => reader.file(file),
        };
    }
    if arguments.follow || arguments.files.iter().any(|file| is_pipe(file)) {
        pipe::catch_interrupts()?;
    }
    let reader = arguments.port.iter().fold(reader, |reader, port| reader.port(*port));
    let reader = arguments
        .controller_port
        .iter()
        .fold(reader, |reader, port| reader.controller_port(*port));
    let timeout = arguments
        .session_timeout
        .map(|millis| Duration::from_millis(millis.into()));
    Ok(timeout.into_iter().fold(reader, Reader::session_timeout))
}

fn open(path: &Path) -> io::Result<File> {
    File::open(path).map_err(|error| io::Error::other(format!("{} cannot be read: {error}", path.display())))
}

fn print(report: &Report, arguments: &Arguments) -> io::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    match &arguments.table {
        _ if arguments.json => report.write_json(&mut out),
        _ if arguments.html => report.write_html(&mut out),
        Some(name) => report.write_table(name, Style::of_stdout(), &mut out),
        None => report.write_text(Style::of_stdout(), &mut out),
    }?;
    out.flush()
}
