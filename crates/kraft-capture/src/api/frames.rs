//! Reads a file by the numbers of its frames, for the plugin, which does that ahead of Wireshark.

use std::fs::{File, Metadata};
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::path::Path;

use kraft_protocol::util::Timestamp;
use lz4_flex::frame::FrameDecoder;

use crate::file::capture_file::CaptureFile;
use crate::file::file_type::LZ4_MAGIC;
use crate::network::outline::Outline;

/// A cursor over the frames of a file, which only moves forward.
pub struct FrameReader {
    /// `None` after the last frame that can be read.
    capture: Option<CaptureFile<Box<dyn Read + Send>>>,
    file: File,
    when_opened: Metadata,
    /// The number of packets so far.
    packets: u32,
    /// Whether the file has had secrets of TLS so far.
    pub has_secrets: bool,
}

/// A frame with a packet.
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a> {
    /// When it was captured.
    pub time: Timestamp,
    /// `None` if only Wireshark can tell what is in it.
    pub outline: Option<Outline<'a>>,
}

impl FrameReader {
    /// # Errors
    /// Fails unless the path leads to a regular file in pcap or pcapng format, which gzip, zstd or lz4 may have compressed.
    pub fn open(path: &Path) -> io::Result<FrameReader> {
        // Opening a named pipe could block, and reading it would take the bytes from Wireshark.
        if !path.metadata()?.is_file() {
            return Err(ErrorKind::InvalidInput.into());
        }
        let file = File::open(path)?;
        let when_opened = file.metadata()?;
        let mut source = BufReader::new(file.try_clone()?);
        let source: Box<dyn Read + Send> = if source.fill_buf()?.starts_with(LZ4_MAGIC) {
            Box::new(FrameDecoder::new(source))
        } else {
            Box::new(source)
        };
        Ok(FrameReader {
            capture: Some(CaptureFile::open(source)?),
            file,
            when_opened,
            packets: 0,
            has_secrets: false,
        })
    }

    /// Whether the file was written to since it was opened.
    pub fn has_changed(&self) -> bool {
        let version = |status: &Metadata| (status.len(), status.modified().ok());
        !self
            .file
            .metadata()
            .is_ok_and(|now| version(&now) == version(&self.when_opened))
    }

    /// Moves to the frame with this number. Returns `None` if that is no packet, lies behind, or cannot be read.
    pub fn frame(&mut self, number: u32) -> Option<Frame<'_>> {
        while self.current_number()? < number {
            let capture = self.capture.as_mut()?;
            let has_packet = capture.advance(&mut |_| self.has_secrets = true).unwrap_or(false);
            self.packets += 1;
            // Wireshark's versions differ in how they convert other times.
            if !has_packet || !capture.has_plain_times() {
                self.capture = None;
            }
        }
        if self.current_number()? > number {
            return None;
        }
        let capture = self.capture.as_ref()?;
        let packet = capture.packet();
        // They also differ in which other blocks they count as frames. A Simple Packet Block has no time.
        let is_certain = !capture.follows_other_block && packet.time != Timestamp(0);
        Some(Frame {
            time: packet.time,
            outline: if is_certain { Outline::of(&packet) } else { None },
        })
    }

    fn current_number(&self) -> Option<u32> {
        self.packets.checked_add(self.capture.as_ref()?.other_frames)
    }
}
