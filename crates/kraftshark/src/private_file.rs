//! A new file that only its owner can read, and that only gets its name when it is complete.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::Path;

use tempfile::NamedTempFile;

use crate::pipe;

/// A file that is created at the first write, and deleted when it is dropped. Until that write, a signal may simply end the
/// program, even while it waits for a pipe.
pub(crate) struct PrivateFile<'a> {
    path: &'a Path,
    temporary: Option<NamedTempFile>,
}

impl<'a> PrivateFile<'a> {
    /// Fails if the file exists or cannot be created, so that no long capture is read in vain.
    pub(crate) fn new(path: &'a Path) -> io::Result<PrivateFile<'a>> {
        if path.symlink_metadata().is_ok() {
            return Err(creation_error(path, &ErrorKind::AlreadyExists.into()));
        }
        tempfile::tempfile_in(folder_of(path)).map_err(|error| creation_error(path, &error.kind().into()))?;
        Ok(PrivateFile { path, temporary: None })
    }

    /// The temporary file. From now on, the program has to check [`pipe::was_interrupted`].
    fn temporary(&mut self) -> io::Result<&NamedTempFile> {
        let file = self.take_or_create()?;
        Ok(self.temporary.insert(file))
    }

    /// Gives the file its name.
    pub(crate) fn persist(mut self) -> io::Result<File> {
        let persisted = self.take_or_create()?.persist_noclobber(self.path);
        persisted.map_err(|failure| creation_error(self.path, &failure.error))
    }

    fn take_or_create(&mut self) -> io::Result<NamedTempFile> {
        if let Some(file) = self.temporary.take() {
            return Ok(file);
        }
        pipe::defer_interrupts()?;
        NamedTempFile::with_prefix_in(".kraftshark-", folder_of(self.path))
            .map_err(|error| creation_error(self.path, &error.kind().into()))
    }
}

impl Write for PrivateFile<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.temporary()?.as_file().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for PrivateFile<'_> {
    /// Ctrl+C ends the file, so that nobody has to wait for the rest to be read.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if pipe::was_interrupted() {
            return Ok(0);
        }
        self.temporary()?.as_file().read(buffer)
    }
}

impl Seek for PrivateFile<'_> {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.temporary()?.as_file().seek(position)
    }
}

fn folder_of(path: &Path) -> &Path {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

fn creation_error(path: &Path, error: &io::Error) -> io::Error {
    let path = path.display();
    io::Error::other(match error.kind() {
        ErrorKind::AlreadyExists => format!("{path} exists. Delete it, or choose another name"),
        ErrorKind::NotFound => format!("{path} cannot be created: its folder does not exist"),
        _ => format!("{path} cannot be created: {error}"),
    })
}
