//! Where a capture comes from: a file, which can be read several times, or a stream.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::PathBuf;

/// A capture that has a path: a file, or a named pipe.
#[derive(Clone, Debug)]
pub(crate) struct SourceFile {
    pub(crate) path: PathBuf,
    /// The number of bytes after which reading stops, so that all passes end alike although the file grows.
    pub(crate) limit: u64,
}

impl SourceFile {
    /// The whole file at this path.
    pub(crate) const fn new(path: PathBuf) -> SourceFile {
        SourceFile { path, limit: u64::MAX }
    }

    pub(crate) fn open(&self) -> io::Result<impl Read + use<>> {
        Ok(File::open(&self.path)?.take(self.limit))
    }

    pub(crate) fn name(&self) -> String {
        self.path.display().to_string()
    }

    /// The size in bytes. Returns `None` unless this is a regular file.
    pub(crate) fn size(&self) -> Option<u64> {
        let metadata = fs::metadata(&self.path).ok()?;
        metadata.is_file().then(|| metadata.len().min(self.limit))
    }
}

/// One of the captures of a reader.
pub(crate) enum CaptureSource<'a> {
    File(SourceFile),
    /// Any other reader, with its name for error messages.
    Stream(String, Box<dyn Read + 'a>),
}

impl CaptureSource<'_> {
    /// The path, or the name of the stream.
    pub(crate) fn name(&self) -> String {
        match self {
            CaptureSource::File(file) => file.name(),
            CaptureSource::Stream(name, _) => name.clone(),
        }
    }

    /// The size in bytes. Returns `None` unless the source is a regular file.
    pub(crate) fn size(&self) -> Option<u64> {
        match self {
            CaptureSource::File(file) => file.size(),
            CaptureSource::Stream(..) => None,
        }
    }
}

/// Returns the files of the sources, for another pass.
///
/// # Errors
/// Fails if a source is a stream or a pipe. A file that is missing only fails when it is opened.
pub(crate) fn files_of(sources: &[CaptureSource]) -> io::Result<Vec<SourceFile>> {
    let file_of = |source: &CaptureSource| match source {
        CaptureSource::File(file) if file.size().is_some() || !file.path.exists() || file.path.is_dir() => {
            Ok(file.clone())
        }
        _ => Err(io::Error::new(
            ErrorKind::InvalidInput,
            format!(
                "{} can be read only once, but an extract takes two passes. Save it to a file first",
                source.name()
            ),
        )),
    };
    sources.iter().map(file_of).collect()
}

/// Returns files as the sources of a pass.
pub(crate) fn sources_of(files: &[SourceFile]) -> Vec<CaptureSource<'static>> {
    files.iter().cloned().map(CaptureSource::File).collect()
}
