//! Merges several capture files by packet time: the files of a ring buffer, or captures from several machines.

use std::cell::Cell;
use std::cmp::Reverse;
use std::io::{self, ErrorKind, Read};
use std::rc::Rc;
use std::task::Poll;

use kraft_protocol::util::Timestamp;

use super::capture_file::{CaptureFile, SecretsHandler};
use super::origins::FrameOrigin;
use super::packet::Packet;
use super::points::{CapturePoints, PointSet};
use super::ring::{FileStart, RingWatcher};
use super::source::{CaptureSource, SourceFile};

/// A file that could not be read to its end.
#[derive(Debug)]
pub(crate) struct DamagedFile {
    /// The path, or the name of the stream.
    pub(crate) name: String,
    /// The number of packets that were read before the error.
    pub(crate) packets: u64,
    /// The time of the last one, if there are any.
    pub(crate) last_time: Option<Timestamp>,
    /// The error that ended the file.
    pub(crate) error: io::Error,
}

/// A file that stays closed until the merge reaches its first packet.
struct DeferredFile {
    first_time: Timestamp,
    /// The index among the sources.
    source: u32,
    file: SourceFile,
}

/// The next packet of the merge.
pub(crate) struct MergedPacket<'a> {
    pub(crate) packet: Packet<'a>,
    /// Whether a file of a ring buffer seems to be missing before the packet.
    pub(crate) follows_gap: bool,
    /// Where the packet was captured.
    pub(crate) point: PointSet,
    /// The number of frames since the previous packet that are no packets.
    pub(crate) other_frames: u32,
    pub(crate) origin: FrameOrigin,
}

/// A cursor over the packets of all captures, in time order.
#[derive(Default)]
pub(crate) struct MergedCaptures<'a> {
    /// The open files, with the one whose packet is next at the end. Those that have to read a packet first come after it.
    #[expect(
        clippy::vec_box,
        reason = "a file may move past hundreds of others after each packet"
    )]
    open: Vec<Box<OpenCapture<'a>>>,
    /// The number of files that were opened.
    opened: u32,
    /// The number of frames that are no packets, and were read since the last packet was returned.
    pub(crate) other_frames: u32,
    /// The files that are not needed yet, with the next one at the end. A ring buffer may have thousands.
    deferred: Vec<DeferredFile>,
    /// The number of bytes that were read, before any decompression.
    bytes_read: Rc<Cell<u64>>,
    /// The total size in bytes. `None` unless all sources are regular files.
    pub(crate) size: Option<u64>,
    /// The files that could not be read to their end.
    pub(crate) damaged_files: Vec<DamagedFile>,
    /// The names of the files that were skipped because of the system's limit of open files.
    pub(crate) unopened_files: Vec<String>,
    pub(crate) ring: RingWatcher,
    pub(crate) points: CapturePoints,
}

impl<'a> MergedCaptures<'a> {
    /// Checks that each source is a capture, and prepares the merge.
    ///
    /// # Errors
    /// Fails if a source cannot be read or is not a capture. The error message names the source.
    pub(crate) fn new(sources: Vec<CaptureSource<'a>>) -> io::Result<MergedCaptures<'a>> {
        let has_several = sources.len() > 1;
        let sizes: Vec<_> = sources.iter().map(CaptureSource::size).collect();
        let mut merged = MergedCaptures {
            size: sizes.iter().copied().sum(),
            ..MergedCaptures::default()
        };
        for (index, (source, size)) in (0..).zip(sources.into_iter().zip(sizes)) {
            merged.ring.add_file(&source.name());
            match (source, size) {
                // The newest file of a running ring buffer may still be empty.
                (CaptureSource::File(file), Some(0)) if has_several => {
                    merged.add_unreadable(&file, io::Error::other("it is empty"));
                }
                (CaptureSource::File(file), Some(_)) if has_several => merged.defer(file, index)?,
                (source, _) => {
                    let name = source.name();
                    merged.open(source, index).map_err(|error| cannot_read(&name, &error))?;
                }
            }
        }

        // Reversing first makes files with the same time come out in the order in which they were given.
        merged.deferred.reverse();
        merged.deferred.sort_by_key(|file| Reverse(file.first_time));
        Ok(merged)
    }

    /// Reads the time of a file's first packet, and closes the file again.
    fn defer(&mut self, file: SourceFile, source: u32) -> io::Result<()> {
        let capture = file.open().and_then(CaptureFile::open);
        let mut capture = capture.map_err(|error| cannot_read(&file.name(), &error))?;
        let first_time = match capture.advance(&mut |_| {}) {
            Ok(true) => capture.packet().time,
            Ok(false) | Err(_) => Timestamp::MIN,
        };
        self.deferred.push(DeferredFile {
            first_time,
            source,
            file,
        });
        Ok(())
    }

    /// Opens the source with this index, and reads its header.
    fn open(&mut self, source: CaptureSource<'a>, index: u32) -> io::Result<()> {
        let name = source.name();
        let bytes_read = Rc::clone(&self.bytes_read);
        let inner = match source {
            CaptureSource::File(file) => Box::new(file.open()?),
            CaptureSource::Stream(_, inner) => inner,
        };
        let file = CaptureFile::open(CountingReader { inner, bytes_read })?;
        self.open.push(Box::new(OpenCapture {
            name,
            source: index,
            rank: self.opened,
            file,
            packets: 0,
            has_packet: false,
            point: PointSet::default(),
        }));
        self.opened += 1;
        Ok(())
    }

    fn add_unreadable(&mut self, file: &SourceFile, error: io::Error) {
        self.damaged_files.push(DamagedFile {
            name: file.name(),
            packets: 0,
            last_time: None,
            error,
        });
    }

    /// Moves to the next packet and returns it. Returns `Ready(None)` after the last packet, and `Pending` if a stream
    /// has no data yet.
    pub(crate) fn next_packet(&mut self, on_secrets: &mut SecretsHandler) -> Poll<Option<MergedPacket<'_>>> {
        loop {
            if self.refill(on_secrets).is_pending() {
                return Poll::Pending;
            }
            let earliest = self.open.len().checked_sub(1);
            let earliest_time = earliest.map(|index| self.open[index].packet_time());
            if let Some(file) = self.pop_deferred_before(earliest_time) {
                self.open_deferred(&file);
                continue;
            }

            let Some(index) = earliest else {
                return Poll::Ready(None);
            };
            return Poll::Ready(Some(self.take_packet(index)));
        }
    }

    /// Returns the packet at which the open capture with this index is.
    fn take_packet(&mut self, index: usize) -> MergedPacket<'_> {
        // Each open file has read one packet ahead.
        let is_alone = self.open[index].packets == 1 && self.open.iter().all(|capture| capture.packets == 1);
        let capture = &mut self.open[index];
        capture.has_packet = false;

        let packet = capture.file.packet();
        let start = if capture.packets == 1 {
            capture.point = self.points.on_file_start();
            let name = &capture.name;
            Some(FileStart { name, is_alone })
        } else {
            None
        };
        let follows_gap = self.ring.on_packet(packet.time, start);
        MergedPacket {
            packet,
            follows_gap,
            point: capture.point,
            other_frames: std::mem::take(&mut self.other_frames),
            origin: FrameOrigin {
                source: capture.source,
                frame: (capture.packets as u32).saturating_add(capture.file.other_frames),
            },
        }
    }

    /// Removes the next deferred file if it starts before `time`. Without a time, it is always removed.
    fn pop_deferred_before(&mut self, time: Option<Timestamp>) -> Option<DeferredFile> {
        let next = self.deferred.last()?;
        if time.is_some_and(|time| next.first_time >= time) {
            return None;
        }
        self.deferred.pop()
    }

    fn open_deferred(&mut self, deferred: &DeferredFile) {
        let file = &deferred.file;
        match self.open(CaptureSource::File(file.clone()), deferred.source) {
            Ok(()) => {}
            Err(error) if is_limit_of_open_files(&error) => self.unopened_files.push(file.name()),
            // A running ring buffer deletes its oldest file.
            Err(error) => self.add_unreadable(file, error),
        }
    }

    /// Moves each open file to a packet that was not returned yet, or closes it at its end.
    fn refill(&mut self, on_secrets: &mut SecretsHandler) -> Poll<()> {
        while self.open.last().is_some_and(|capture| !capture.has_packet) {
            let index = self.open.partition_point(|capture| capture.has_packet);
            let capture = &mut self.open[index];
            let before = capture.file.other_frames;
            let result = capture.file.advance(on_secrets);
            self.other_frames = self.other_frames.saturating_add(capture.file.other_frames - before);
            match result {
                Ok(true) => {
                    capture.has_packet = true;
                    capture.packets += 1;
                    self.sort_in(index);
                }
                Ok(false) => {
                    self.close(index);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Poll::Pending,
                Err(error) => {
                    let capture = self.close(index);
                    self.damaged_files.push(capture.into_damaged(error));
                }
            }
        }
        Poll::Ready(())
    }

    /// Moves the open file with this index to its place among those before it.
    fn sort_in(&mut self, index: usize) {
        if index > 0 {
            let turn = self.open[index].turn();
            let place = self.open[..index].partition_point(|other| other.turn() > turn);
            self.open[place..=index].rotate_right(1);
        }
    }

    /// Removes the open file with this index.
    fn close(&mut self, index: usize) -> OpenCapture<'a> {
        let capture = *self.open.remove(index);
        if capture.packets > 0 {
            self.ring.on_file_end(&capture.name);
            self.points.on_file_end(capture.point);
        }
        capture
    }

    /// Skips the rest of all files, and records the open ones as damaged for this reason.
    pub(crate) fn abort(&mut self, reason: &'static str) {
        self.deferred.clear();
        for capture in self.open.drain(..) {
            self.damaged_files.push(capture.into_damaged(io::Error::other(reason)));
        }
    }

    /// The number of bytes that were read, before any decompression.
    pub(crate) fn position(&self) -> u64 {
        self.bytes_read.get()
    }

    /// The [position](Self::position), and the total size in bytes. The total is `None` if a capture is a stream.
    pub(crate) fn progress(&self) -> (u64, Option<u64>) {
        (self.position(), self.size)
    }
}

/// Adds the name of a capture to an error.
pub(crate) fn cannot_read(name: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{name} cannot be read: {error}"))
}

fn is_limit_of_open_files(error: &io::Error) -> bool {
    cfg!(unix) && matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))
}

struct OpenCapture<'a> {
    name: String,
    /// The index among the sources.
    source: u32,
    /// The number of files that were opened before it.
    rank: u32,
    file: CaptureFile<CountingReader<Box<dyn Read + 'a>>>,
    /// The number of packets that were read.
    packets: u64,
    /// Whether the file is at a packet that was not returned yet.
    has_packet: bool,
    /// Where the file was captured. Empty until its first packet is returned.
    point: PointSet,
}

impl OpenCapture<'_> {
    /// The order of the packets: by time, and at the same time, first that of the file that was opened first.
    fn turn(&self) -> (Timestamp, u32) {
        (self.packet_time(), self.rank)
    }

    fn packet_time(&self) -> Timestamp {
        self.file.packet().time
    }

    fn into_damaged(self, error: io::Error) -> DamagedFile {
        DamagedFile {
            last_time: (self.packets > 0).then(|| self.packet_time()),
            name: self.name,
            packets: self.packets,
            error,
        }
    }
}

/// A reader that counts its bytes.
pub(crate) struct CountingReader<R> {
    pub(crate) inner: R,
    pub(crate) bytes_read: Rc<Cell<u64>>,
}

impl<R: Read> Read for CountingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.bytes_read.set(self.bytes_read.get() + count as u64);
        Ok(count)
    }
}
