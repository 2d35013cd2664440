//! Reads frames from the file, and fills chunks with them. This may run on any thread.
//!
//! A *run* ends at the first frame for which it is not certain what epan will pass on. The state is then exactly that of this
//! frame, so epan's thread goes on as usual, and nothing is ever taken back.

use foldhash::HashMap;
use kraft_capture::{FrameReader, PacketContent};
use kraft_protocol::util::FrameRef;

use super::chunk::{Chunk, Digest, Progress};
use super::demand::Demand;
use super::frame::analyze_frame;
use crate::epan::state::plugin::Plugin;
use crate::epan::wrappers::catch_panic;

/// The size of a script in bytes at which its chunk ends.
const FULL_SCRIPT: usize = 256 << 10;
/// The size at which the run ends, too, so that only one such script waits at a time.
pub(super) const HUGE_SCRIPT: usize = 2 << 20;
/// The number of bytes in the packets of a chunk at which that ends. epan's thread may have to wait for that much work.
const FULL_INPUT: usize = 1 << 20;

pub(super) struct Predictor {
    pub(super) demand: Demand,
    reader: FrameReader,
    /// For each [path](kraft_capture::Outline::path) that epan has had: whether it has always found what the reader has.
    paths: HashMap<u64, bool>,
    /// The frame that the next chunk begins with.
    pub(super) next_frame: u32,
    /// It is 0 once the file has changed.
    pub(super) last_frame: u32,
}

impl Predictor {
    pub(super) fn new(demand: Demand, reader: FrameReader, last_frame: u32) -> Predictor {
        Predictor {
            demand,
            reader,
            paths: HashMap::default(),
            next_frame: 0,
            last_frame,
        }
    }

    /// Compares a frame that epan has dissected with that in the file. `seen` is what it has passed to the gates. Returns whether
    /// both are at the same frame.
    pub(super) fn compare(&mut self, at: FrameRef, seen: Option<Digest>) -> bool {
        let Some(frame) = self.reader.frame(at.frame) else {
            return false;
        };
        if let Some(outline) = frame.outline {
            *self.paths.entry(outline.path).or_insert(true) &=
                frame.time == at.time && seen == Digest::of_content(at, &outline.content);
        }
        frame.time == at.time
    }

    /// Replaces the content of a chunk with up to `count` frames.
    pub(super) fn fill(&mut self, chunk: &mut Chunk, count: usize, plugin: &mut Plugin) {
        chunk.clear();
        let mut input = 0;
        let filled = catch_panic(|| {
            while chunk.frames.len() < count && input < FULL_INPUT && chunk.script.size() < FULL_SCRIPT {
                input += self.add_frame(chunk, plugin)?;
            }
            Some(())
        });
        if self.reader.has_changed() {
            self.last_frame = 0;
        }
        chunk.is_continued = filled.flatten().is_some() && chunk.script.size() < HUGE_SCRIPT && self.last_frame > 0;
    }

    /// Processes as much of the next frame as is certain, and returns its number of bytes. Returns `None` if that ends the run.
    fn add_frame(&mut self, chunk: &mut Chunk, plugin: &mut Plugin) -> Option<usize> {
        if self.next_frame > self.last_frame {
            return None;
        }
        // Secrets are in a block of their own, after which a run ends.
        self.demand.has_secrets |= self.reader.has_secrets;
        let frame = self.reader.frame(self.next_frame)?;
        let content = frame
            .outline
            .filter(|outline| self.paths.get(&outline.path) == Some(&true))?
            .content;
        let at = FrameRef {
            frame: self.next_frame,
            time: frame.time,
        };
        let length = match content {
            PacketContent::Tcp(payload) | PacketContent::Dns(payload) => payload.captured.len(),
            PacketContent::Other => 0,
        };
        let analyzed = analyze_frame(at, content, &self.demand, chunk, plugin)?;
        self.next_frame += 1;
        (chunk.frames.push_mut(analyzed).progress == Progress::Whole).then_some(length)
    }
}
