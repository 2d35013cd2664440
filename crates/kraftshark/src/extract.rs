//! The subcommand `extract`, which writes a small capture.

use std::io::{self, BufWriter, ErrorKind};
use std::ops::ControlFlow;
use std::path::Path;
use std::process::ExitCode;

use indicatif::DecimalBytes;
use kraft_capture::{Extract, ExtractTarget, ReadStep, Reader};
use kraft_report::Report;
use tempfile::NamedTempFile;

use crate::arguments::ExtractArguments;
use crate::files::reader_of;
use crate::messages::print_message;
use crate::pipe;
use crate::progress::DelayedBar;
use crate::report::with_options;

const NOT_MASKED: &str = "The file is not masked: it has names, addresses and records, and may have passwords.";

/// Writes the extract, and says what it has. The file only gets its name when it is complete.
///
/// # Errors
/// If the file exists or cannot be written, a capture cannot be read, or nothing matches.
pub(crate) fn run(arguments: &ExtractArguments) -> io::Result<ExitCode> {
    let path = &arguments.write;
    let target = match (arguments.problem, arguments.warning) {
        (Some(number), _) => ExtractTarget::Problem(number),
        (_, Some(number)) => ExtractTarget::Warning(number),
        _ => ExtractTarget::Names(arguments.names.to_narrowing()),
    };
    // Ctrl+C must not end the program while the temporary file exists.
    pipe::defer_interrupts()?;
    let file = create_beside(path)?;

    let mut bar = DelayedBar::new("");
    let reader = reader_of(&arguments.files, &arguments.auxiliary)?;
    let reader = with_options(reader, &arguments.analysis).on_progress(move |progress| {
        bar.update((progress.position, progress.size));
        if pipe::was_interrupted() {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    let extract = reader.extract(&target, BufWriter::new(&file))?;
    let mut written = Reader::new().file(file.path());
    for names in &arguments.auxiliary.topic_names {
        written = written.topic_names(names);
    }
    let written = diagnose(with_options(written, &arguments.analysis))?;
    let size = file.as_file().metadata()?.len();
    file.persist_noclobber(path)
        .map_err(|failure| creation_error(path, &failure.error))?;

    let plural = if extract.connections == 1 { "" } else { "s" };
    print_message(format_args!(
        "Wrote {}: {} connection{plural}, {} of {} frames, {}.",
        path.display(),
        extract.connections,
        extract.frames,
        extract.source.capture.frames,
        DecimalBytes(size)
    ));
    for entry in &extract.source.not_read {
        print_message(format_args!("In the input: {entry}"));
    }
    for sentence in extract.differences(&written) {
        print_message(sentence);
    }
    describe_secrets(&extract);
    Ok(ExitCode::SUCCESS)
}

/// Says which secrets the file has, and what was left out to protect those of others.
fn describe_secrets(extract: &Extract) {
    if let count @ 1.. = extract.omitted_connections {
        print_message(format_args!(
            "Left out {count} of the related connections, which may reveal the records, passwords or TLS secrets of others."
        ));
    }
    if let count @ 1.. = extract.unnamed_topics {
        print_message(format_args!(
            "The file lacks the names of {count} of its topics. Only other clients' connections have them, and those \
             were left out because they may reveal records, a password or TLS secrets."
        ));
    }
    if let count @ 1.. = extract.connections_with_secrets {
        print_message(format_args!(
            "The file has the TLS secrets of {count} of its connections, so whoever gets it can decrypt them."
        ));
    }
    let mut users: Vec<String> = extract.sasl_users.iter().map(|user| format!("user {user:?}")).collect();
    if extract.has_unknown_sasl_user {
        users.push("at least one unknown user".to_owned());
    }
    if !users.is_empty() {
        print_message(format_args!("The file has the SASL exchanges of {}.", users.join(", ")));
    }
    print_message(NOT_MASKED);
}

/// Makes the report of the new file, unless the user presses Ctrl+C.
fn diagnose(reader: Reader) -> io::Result<Report> {
    let mut reader = reader.without_charts().start()?;
    let mut bar = DelayedBar::new("Checking the extract");
    while reader.step() != ReadStep::End {
        bar.update(reader.progress());
        if pipe::was_interrupted() {
            return Err(io::Error::other("The extract was interrupted"));
        }
    }
    Ok(reader.report())
}

/// Creates a file in the folder of `path`, which only its owner can read, and which is deleted when it is dropped.
fn create_beside(path: &Path) -> io::Result<NamedTempFile> {
    // Fail before a long capture is read.
    if path.symlink_metadata().is_ok() {
        return Err(creation_error(path, &ErrorKind::AlreadyExists.into()));
    }
    let folder = path.parent().unwrap_or(Path::new(""));
    NamedTempFile::with_prefix_in(".kraftshark-", folder).map_err(|error| creation_error(path, &error.kind().into()))
}

fn creation_error(path: &Path, error: &io::Error) -> io::Error {
    let path = path.display();
    io::Error::other(match error.kind() {
        ErrorKind::AlreadyExists => format!("{path} exists. Delete it, or choose another name"),
        ErrorKind::NotFound => format!("{path} cannot be created: its folder does not exist"),
        _ => format!("{path} cannot be created: {error}"),
    })
}
