//! Makes sure that all passes of an extract read the same files, although a running capture grows, and a ring buffer replaces them.

use std::fs::File;
use std::hash::BuildHasher;
use std::io::{self, Read, Seek, SeekFrom};

use foldhash::quality::FixedState;

use crate::file::merge::cannot_read;
use crate::file::source::SourceFile;

/// The files of an extract, as they were at its start.
pub(crate) struct PinnedInputs {
    /// Each is limited to its size at the start.
    pub(crate) files: Vec<SourceFile>,
    /// The [`identity`] of each file.
    identities: Vec<u64>,
}

impl PinnedInputs {
    /// Notes the size and the identity of each file.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub(crate) fn new(mut files: Vec<SourceFile>) -> io::Result<PinnedInputs> {
        let mut identities = Vec::new();
        for file in &mut files {
            file.limit = file.size().unwrap_or(file.limit);
            identities.push(identity(file).map_err(|error| cannot_read(&file.name(), &error))?);
        }
        Ok(PinnedInputs { files, identities })
    }

    /// Checks that the files have at most grown.
    ///
    /// # Errors
    /// If one was replaced or removed.
    pub(crate) fn require_unchanged(&self) -> io::Result<()> {
        for (file, pinned) in self.files.iter().zip(&self.identities) {
            if identity(file).ok() != Some(*pinned) {
                return Err(changed(&file.name()));
            }
        }
        Ok(())
    }
}

/// The error for a capture that is not the one that the user has named.
pub(super) fn changed(name: &str) -> io::Error {
    io::Error::other(format!("{name} has changed while it was read. Copy it first"))
}

/// A hash of the first and the last bytes within the limit of a file, which have the times of packets. Its inode would not do:
/// tcpdump overwrites the files of its ring buffer in place.
fn identity(source: &SourceFile) -> io::Result<u64> {
    const SAMPLE_SIZE: u64 = 64 << 10;

    let mut file = File::open(&source.path)?;
    let length = source.limit.min(SAMPLE_SIZE);
    let mut samples = Vec::new();
    for start in [0, source.limit - length] {
        file.seek(SeekFrom::Start(start))?;
        file.by_ref().take(length).read_to_end(&mut samples)?;
    }
    Ok(FixedState::default().hash_one(samples))
}
