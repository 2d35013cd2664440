//! Opens the captures that the command line names.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use kraft_capture::{NameSearchEvent, Reader};

use crate::arguments::{AuxiliaryFiles, TimeOptions};
use crate::messages::{open, print_message};
use crate::pipe::Pipe;
use crate::progress_bar::BarFeed;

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
    #[cfg(unix)]
    allow_open_files(files.len());
    let mut bar = BarFeed::new("");
    let mut reader = Reader::new().on_name_search(move |event| match event {
        // The main pass takes the bar over.
        NameSearchEvent::Progress(progress) if Some(progress.position) == progress.size => {}
        NameSearchEvent::Progress(progress) => bar.update((progress.position, progress.size)),
        NameSearchEvent::Warning(text) => print_message(text),
    });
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

/// Raises the soft limit of open files, which is 256 on macOS, so that all captures can be open at once. If that fails, the
/// output names the files that were left out.
#[cfg(unix)]
fn allow_open_files(captures: usize) {
    use nix::sys::resource::{Resource, getrlimit, rlim_t, setrlimit};

    /// The searches for topic names, transactions and outcomes read the captures beside the main pass.
    const PASSES: rlim_t = 4;
    const OTHER_FILES: rlim_t = 64;
    /// macOS may reject a higher limit than its `OPEN_MAX`, even without a hard limit.
    const PORTABLE_LIMIT: rlim_t = 10_240;

    let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) else {
        return;
    };
    let wanted = hard.min(PASSES * captures as rlim_t + OTHER_FILES);
    for limit in [wanted, wanted.min(PORTABLE_LIMIT)] {
        if limit <= soft || setrlimit(Resource::RLIMIT_NOFILE, limit, hard).is_ok() {
            return;
        }
    }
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
