//! File and process helpers for `kraftshark capture`.

use std::env;
use std::fmt::Display;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{self, Path, PathBuf};
use std::process::Child;

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};

use crate::messages::print_message;

/// Creates a file that only the user can read. A symbolic link is not followed.
///
/// # Errors
/// If the file exists, or cannot be created.
pub(super) fn create_private(path: &Path) -> io::Result<File> {
    let name = path.display();
    let result = File::options().write(true).create_new(true).mode(0o600).open(path);
    result.map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => failure(format_args!("{name} exists. Remove it, or capture to another file")),
        _ => failure(format_args!("{name} cannot be written: {error}")),
    })
}

/// Returns the absolute path of `$TMPDIR/kraftshark-UID`, which only the user can enter. It is created if necessary, and
/// never removed: somebody else could then create it, and read what a program that is still running writes there.
///
/// # Errors
/// If the directory cannot be created, or others have access to it.
pub(super) fn private_directory() -> io::Result<PathBuf> {
    let user = geteuid().as_raw();
    let path = path::absolute(env::temp_dir().join(format!("kraftshark-{user}")))?;
    let reject = |why: &dyn Display| {
        failure(format_args!(
            "{} cannot hold the TLS keys: {why}. Set TMPDIR to another directory",
            path.display()
        ))
    };

    if let Err(error) = DirBuilder::new().mode(0o700).create(&path)
        && error.kind() != ErrorKind::AlreadyExists
    {
        return Err(reject(&error));
    }
    let metadata = fs::symlink_metadata(&path).map_err(|error| reject(&error))?;
    let is_private = metadata.is_dir() && metadata.uid() == user && metadata.mode() & 0o077 == 0;
    if !is_private {
        return Err(reject(&"it is not a private directory of this user"));
    }
    Ok(path)
}

/// Removes a file that this command has created. The file may contain secrets, so a failure is printed.
pub(super) fn remove(path: &Path) {
    if let Err(error) = fs::remove_file(path) {
        print_message(format_args!("{} cannot be removed: {error}", path.display()));
    }
}

/// Sends a signal to a child that has not been waited for. After a wait, its id may belong to another process.
///
/// # Errors
/// If `kill(2)` fails.
pub(super) fn send_signal(child: &Child, signal: Signal) -> io::Result<()> {
    let id = child.id().try_into().map_err(io::Error::other)?;
    Ok(kill(Pid::from_raw(id), signal)?)
}

/// Creates an error with a message for the user.
pub(super) fn failure(text: impl Display) -> io::Error {
    io::Error::other(text.to_string())
}

/// Joins the standard error of a Wireshark tool into one line.
pub(super) fn one_line(stderr: &[u8]) -> String {
    let text = String::from_utf8_lossy(stderr);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
