//! Opens the captures that the command line names.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use kraft_capture::Reader;

use crate::arguments::{AuxiliaryFiles, TimeOptions};
use crate::messages::open;
use crate::pipe::Pipe;

/// Returns a reader for files, named pipes, and `-` for standard input, with their selected time and their key logs.
///
/// # Errors
/// If the list has a mistake, or a named pipe cannot be opened.
pub(crate) fn reader_of<'a>(
    files: &[PathBuf],
    times: &TimeOptions,
    options: &AuxiliaryFiles,
) -> io::Result<Reader<'a>> {
    check_files(files)?;
    let mut reader = Reader::new();
    if let Some(time) = times.since {
        reader = reader.since(time);
    }
    if let Some(time) = times.until {
        reader = reader.until(time);
    }
    for key_log in &options.keys {
        reader = reader.keys(key_log);
    }
    for file in &options.topic_names {
        reader = reader.topic_names(file);
    }
    for file in files {
        reader = if is_stdin(file) {
            reader.stream("The standard input", Pipe::new(io::stdin()))
        } else if is_pipe(file) {
            reader.stream(&file.to_string_lossy(), Pipe::new(open(file)?))
        } else {
            reader.file(file)
        };
    }
    Ok(reader)
}

/// Whether a name on the command line stands for standard input.
pub(crate) fn is_stdin(file: &Path) -> bool {
    file == Path::new("-")
}

/// Whether a capture can be read only once, and may be live.
pub(crate) fn is_pipe(file: &Path) -> bool {
    is_stdin(file)
        || file
            .metadata()
            .is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
}

/// Rejects mistakes in the list of files that clap cannot see.
fn check_files(files: &[PathBuf]) -> io::Result<()> {
    let stdin_count = files.iter().filter(|file| is_stdin(file)).count();
    if stdin_count > 1 {
        return Err(io::Error::other("- can be given only once"));
    }
    if stdin_count == 1 && io::stdin().is_terminal() {
        return Err(io::Error::other("- is for a pipe: tcpdump -U -w - | kraftshark -"));
    }

    Ok(())
}
