//! Makes the report of the captures that the command line names.

use std::io;
use std::time::Duration;

use kraft::Reader;

use crate::arguments::ReportArguments;
use crate::files::{is_pipe, reader_of};
use crate::messages::open;
use crate::tshark::{self, ChosenReport};
use crate::{pipe, progress};

/// Reads the captures, and lets tshark decrypt them if there are keys.
///
/// # Errors
/// If a capture or the key log cannot be opened.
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
    let detected_ports = reader.detected_ports();
    let was_interrupted = pipe::has_unread_input();
    let mut report = reader.report();

    if was_interrupted {
        report.add_not_read(pipe::describe_interruption());
    } else if has_secrets {
        return Ok(tshark::decrypt(report, &detected_ports, arguments));
    }
    Ok(ChosenReport::own(report))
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
    Ok(reader)
}
