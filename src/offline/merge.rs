//! Makes one capture of several files, in the order of time: the files of a ring buffer, or those of several machines.

use std::cell::Cell;
use std::cmp::Reverse;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::PathBuf;
use std::rc::Rc;

use super::file::CaptureFile;
use super::packet::Packet;
use crate::bytes::time::Timestamp;

/// Where a capture comes from.
pub(crate) enum CaptureSource<'a> {
    /// A file.
    Path(PathBuf),
    /// Anything else, with its name for messages.
    Stream(String, Box<dyn Read + 'a>),
}

/// A file that could not be read to its end.
#[derive(Debug)]
pub(crate) struct DamagedFile {
    /// Its name.
    pub(crate) name: String,
    /// The number of its packets before the fault.
    pub(crate) packets: u64,
    /// The fault.
    pub(crate) error: io::Error,
}

/// All inputs.
#[derive(Default)]
pub(crate) struct MergedCaptures<'a> {
    open: Vec<OpenCapture<'a>>,
    /// Files whose time has not come, each with that of its first packet; the next one is last. A ring buffer may have thousands.
    later: Vec<(Timestamp, PathBuf)>,
    /// The place in `open` of the file with the current packet.
    current: usize,
    /// The number of bytes that were read, before any decompression.
    read: Rc<Cell<u64>>,
    /// The number of all bytes, if all inputs are files.
    pub(crate) size: Option<u64>,
    /// The files that have ended too early.
    pub(crate) damaged_files: Vec<DamagedFile>,
    /// Whether any had secrets for TLS.
    pub(crate) has_secrets: bool,
}

struct OpenCapture<'a> {
    name: String,
    file: CaptureFile<'a>,
    packets: u64,
    /// Whether it stands at a packet that was not passed on yet.
    is_ready: bool,
}

/// A source that counts its bytes.
struct CountingReader<R>(R, Rc<Cell<u64>>);

impl<R: Read> Read for CountingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0
            .read(buffer)
            .inspect(|count| self.1.set(self.1.get() + *count as u64))
    }
}

impl<'a> MergedCaptures<'a> {
    /// Checks that each input is a capture.
    ///
    /// # Errors
    /// One is not, or cannot be read. The text names it.
    pub(crate) fn new(inputs: Vec<CaptureSource<'a>>) -> io::Result<MergedCaptures<'a>> {
        let mut merge = MergedCaptures {
            size: Some(0),
            ..MergedCaptures::default()
        };
        let is_alone = inputs.len() == 1;
        for input in inputs {
            let size = match &input {
                CaptureSource::Path(path) => fs::metadata(path)
                    .ok()
                    .filter(fs::Metadata::is_file)
                    .map(|file| file.len()),
                CaptureSource::Stream(..) => None,
            };
            merge.size = merge.size.zip(size).map(|(sum, size)| sum + size);
            match input {
                // The newest file of a ring buffer that still runs may have nothing yet.
                CaptureSource::Path(path) if size == Some(0) && !is_alone => {
                    let name = path.display().to_string();
                    let error = io::Error::other("it is empty");
                    merge.damaged_files.push(DamagedFile {
                        name,
                        packets: 0,
                        error,
                    });
                }
                CaptureSource::Path(path) if size.is_some() && !is_alone => {
                    let OpenCapture { mut file, .. } = open(CaptureSource::Path(path.clone()), Rc::default())?;
                    let has_packet = file.advance().unwrap_or(false);
                    merge
                        .later
                        .push((if has_packet { file.packet().time } else { Timestamp::MIN }, path));
                }
                input => merge.open.push(open(input, Rc::clone(&merge.read))?),
            }
        }
        merge.later.reverse();
        merge.later.sort_by_key(|(time, _)| Reverse(*time));
        Ok(merge)
    }

    /// Goes on to the next packet. Returns false at the end, and `None` if an input has nothing yet.
    pub(crate) fn advance(&mut self) -> Option<bool> {
        loop {
            self.advance_all()?;
            let next = self.open.iter().map(|it| it.file.packet().time).zip(0..).min();
            let is_due = self
                .later
                .last()
                .is_some_and(|(first, _)| next.is_none_or(|(time, _)| *first < time));
            let Some((_, path)) = is_due.then(|| self.later.pop()).flatten() else {
                let Some((_, place)) = next else { return Some(false) };
                (self.current, self.open[place].is_ready) = (place, false);
                return Some(true);
            };
            match open(CaptureSource::Path(path.clone()), Rc::clone(&self.read)) {
                Ok(file) => self.open.push(file),
                // A ring buffer that still runs deletes its oldest file.
                Err(error) => self.damaged_files.push(DamagedFile {
                    name: path.display().to_string(),
                    packets: 0,
                    error,
                }),
            }
        }
    }

    /// Lets each open file stand at a new packet, or closes it.
    fn advance_all(&mut self) -> Option<()> {
        while let Some(place) = self.open.iter().position(|it| !it.is_ready) {
            let open = &mut self.open[place];
            let result = open.file.advance();
            self.has_secrets |= open.file.has_secrets;
            match result {
                Ok(true) => (open.is_ready, open.packets) = (true, open.packets + 1),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return None,
                _ => {
                    let OpenCapture { name, packets, .. } = self.open.remove(place);
                    self.damaged_files
                        .extend(result.err().map(|error| DamagedFile { name, packets, error }));
                }
            }
        }
        Some(())
    }

    /// The packet that [`advance`](Merge::advance) has found.
    pub(crate) fn packet(&self) -> Packet<'_> {
        self.open[self.current].file.packet()
    }

    /// Gives up the rest of all files.
    pub(crate) fn abort(&mut self, why: &'static str) {
        self.later.clear();
        let damage = |OpenCapture { name, packets, .. }| DamagedFile {
            name,
            packets,
            error: io::Error::other(why),
        };
        self.damaged_files.extend(self.open.drain(..).map(damage));
    }

    /// The number of bytes that were read.
    pub(crate) fn position(&self) -> u64 {
        self.read.get()
    }
}

fn open(input: CaptureSource<'_>, read: Rc<Cell<u64>>) -> io::Result<OpenCapture<'_>> {
    let (name, file) = match input {
        CaptureSource::Path(path) => (
            path.display().to_string(),
            File::open(path).and_then(|file| CaptureFile::open(CountingReader(file, read))),
        ),
        CaptureSource::Stream(name, source) => (name, CaptureFile::open(CountingReader(source, read))),
    };
    match file {
        Ok(file) => Ok(OpenCapture {
            name,
            file,
            packets: 0,
            is_ready: false,
        }),
        Err(error) => Err(io::Error::new(error.kind(), format!("{name} cannot be read: {error}"))),
    }
}
