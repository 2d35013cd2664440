//! Remembers the file that each frame of a merge comes from, and its number there.
//!
//! The files of a ring buffer need one entry each. Files of the same time may need one for each packet, so the older entries
//! move to a temporary file.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};

use kraft_report::FileFrame;

/// The number of runs that are read from the temporary file at once.
const PAGE_RUNS: usize = 256;
/// The number of runs that are written to the temporary file at once.
const SPILLED_RUNS: usize = 256 * PAGE_RUNS;
/// The size in bytes of a run in that file.
const RUN_SIZE: usize = 12;

/// Where a frame comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FrameOrigin {
    /// The index of the source.
    pub(crate) source: u32,
    /// The number of the frame in that source.
    pub(crate) frame: u32,
}

/// Frames that follow each other both in the merge and in their source.
#[derive(Clone, Copy, Debug)]
struct FrameRun {
    /// The number of the first one in the merge.
    start: u32,
    /// Where the first one comes from.
    origin: FrameOrigin,
}

impl FrameRun {
    const fn origin_of(self, frame: u32) -> FrameOrigin {
        FrameOrigin {
            source: self.origin.source,
            frame: self.origin.frame.saturating_add(frame - self.start),
        }
    }

    fn to_bytes(self) -> [[u8; 4]; 3] {
        [self.start, self.origin.source, self.origin.frame].map(u32::to_le_bytes)
    }

    fn from_bytes(bytes: &[u8]) -> FrameRun {
        let number = |at: usize| u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]);
        FrameRun {
            start: number(0),
            origin: FrameOrigin {
                source: number(4),
                frame: number(8),
            },
        }
    }
}

/// The origins of the frames of several captures.
#[derive(Debug)]
pub(crate) struct FrameOrigins {
    /// The name of each source.
    names: Vec<String>,
    newest: Vec<FrameRun>,
    /// The older runs.
    spilled: Option<File>,
    /// The first frame of each page in that file.
    pages: Vec<u32>,
}

impl FrameOrigins {
    pub(crate) const fn new(names: Vec<String>) -> FrameOrigins {
        FrameOrigins {
            names,
            newest: Vec::new(),
            spilled: None,
            pages: Vec::new(),
        }
    }

    /// Records the origin of a frame that follows all those recorded so far.
    pub(crate) fn add(&mut self, frame: u32, origin: FrameOrigin) {
        let expected = self.newest.last().map(|run| run.origin_of(frame));
        if expected.is_some_and(|expected| expected.source == origin.source && expected.frame == origin.frame) {
            return;
        }
        // Without a usable temporary folder, all further runs stay in memory.
        if self.newest.len() == SPILLED_RUNS && self.spill().is_ok() {
            self.pages
                .extend(self.newest.iter().step_by(PAGE_RUNS).map(|run| run.start));
            self.newest.clear();
        }
        self.newest.push(FrameRun { start: frame, origin });
    }

    fn spill(&mut self) -> io::Result<()> {
        let file = match &mut self.spilled {
            Some(file) => file,
            None => self.spilled.insert(tempfile::tempfile()?),
        };
        let numbers = Vec::from_iter(self.newest.iter().flat_map(|run| run.to_bytes()));
        file.seek(SeekFrom::End(0))?;
        file.write_all(numbers.as_flattened())
    }

    /// The file of a recorded frame, and its number there.
    pub(crate) fn find(&self, frame: u32) -> Option<FileFrame> {
        let run = match run_of(frame, &self.newest) {
            Some(run) => run,
            None => run_of(frame, &self.read_page_of(frame)?)?,
        };
        let origin = run.origin_of(frame);
        Some(FileFrame::new(&self.names[origin.source as usize], origin.frame))
    }

    fn read_page_of(&self, frame: u32) -> Option<Vec<FrameRun>> {
        let page = self.pages.partition_point(|start| *start <= frame).checked_sub(1)?;
        let mut bytes = [0; PAGE_RUNS * RUN_SIZE];
        let mut file = self.spilled.as_ref()?;
        file.seek(SeekFrom::Start(page as u64 * bytes.len() as u64)).ok()?;
        file.read_exact(&mut bytes).ok()?;
        Some(bytes.chunks(RUN_SIZE).map(FrameRun::from_bytes).collect())
    }
}

fn run_of(frame: u32, runs: &[FrameRun]) -> Option<FrameRun> {
    let index = runs.partition_point(|run| run.start <= frame).checked_sub(1)?;
    Some(runs[index])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternating_files_take_bounded_memory_and_all_frames_are_found() {
        let mut origins = FrameOrigins::new(vec!["even".to_owned(), "odd".to_owned()]);
        let last = 3 * SPILLED_RUNS as u32 + 10;
        for frame in 1..=last {
            let origin = FrameOrigin {
                source: frame % 2,
                frame: frame.div_ceil(2),
            };
            origins.add(frame, origin);
        }
        assert_eq!(origins.newest.len(), 10);
        for frame in (1..last).step_by(255).chain([last]) {
            let expected = FileFrame::new(["even", "odd"][frame as usize % 2], frame.div_ceil(2));
            assert_eq!(origins.find(frame), Some(expected));
        }
        assert_eq!(origins.find(0), None);
    }
}
