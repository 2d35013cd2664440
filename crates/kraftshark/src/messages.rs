//! Messages for the user, apart from the report.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use crate::progress_bar;

/// Writes a line to standard error. A failure is ignored: the work goes on, and the exit status is still right.
pub(crate) fn print_message(text: impl Display) {
    // A terminal would interpret the control characters in a file name.
    let line = text.to_string().replace(char::is_control, "\u{fffd}");
    progress_bar::clear();
    let _ = writeln!(io::stderr(), "kraftshark: {line}");
}

/// Opens a file for reading.
///
/// # Errors
/// If the file cannot be opened. The error names the file.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    File::open(path).map_err(|error| io::Error::other(format!("{} cannot be read: {error}", path.display())))
}
