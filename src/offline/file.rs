//! Reads the packets of one capture file: pcap or pcapng, with or without gzip. It never seeks, so the file may be a pipe.

use std::io::{self, ErrorKind, Read};
use std::ops::Range;

use flate2::read::MultiGzDecoder;
use pcap_file::pcap::PcapParser;
use pcap_file::{DataLink, PcapError, TsResolution};

use super::packet::{FileBlock, NANOS_PER_SECOND, Packet};
use super::pcapng::{self, PcapNgSection};
use crate::bytes::time::Timestamp;

/// How much is read at a time. It fits into the cache of a processor, and is the largest packet that tcpdump captures.
const CHUNK: usize = 256 << 10;
/// The largest block of pcapng, as in Wireshark's reader for all usual link types. A larger length is damage.
const MAX_BLOCK: usize = 16 << 20;

/// A capture file, and the packet at which its reader stands.
pub(crate) struct CaptureFile<'a> {
    source: Box<dyn Read + 'a>,
    buffer: Vec<u8>,
    /// The part of the buffer that is not parsed yet.
    unread: Range<usize>,
    format: FileFormat,
    /// The packet without its bytes, and where those are in the buffer.
    current: (Packet<'static>, Range<usize>),
    /// Whether it had secrets for TLS so far.
    pub(crate) has_secrets: bool,
}

enum FileFormat {
    Unknown,
    Pcap(PcapParser),
    PcapNg(PcapNgSection),
}

impl<'a> CaptureFile<'a> {
    /// Reads the header. Waits until the source has that much.
    ///
    /// # Errors
    /// The source fails, or is no capture.
    pub(crate) fn open(mut source: impl Read + 'a) -> io::Result<CaptureFile<'a>> {
        let mut magic = Vec::new();
        patiently(|| source.by_ref().take(4 - magic.len() as u64).read_to_end(&mut magic))?;
        let what = describe(&magic);
        let source = io::Cursor::new(magic.clone()).chain(source);
        let source: Box<dyn Read> = match magic[..] {
            [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(source)),
            _ => Box::new(source),
        };
        let nothing = Packet {
            link: DataLink::NULL,
            time: Timestamp(0),
            captured: &[],
            length: 0,
        };
        let buffer = vec![0; CHUNK];
        let format = FileFormat::Unknown;
        let current = (nothing, 0..0);
        let mut file = CaptureFile {
            source,
            buffer,
            unread: 0..0,
            format,
            current,
            has_secrets: false,
        };
        match patiently(|| file.next_part()) {
            Ok(Some(_)) => Ok(file),
            Err(error) if error.raw_os_error().is_some() => Err(error),

            Ok(None) | Err(_) => Err(invalid(what)),
        }
    }

    /// Goes on to the next packet. Returns false at the end.
    ///
    /// # Errors
    /// The file is damaged, or the source fails. After [`ErrorKind::WouldBlock`], the call can be repeated.
    pub(crate) fn advance(&mut self) -> io::Result<bool> {
        loop {
            match self.next_part()? {
                None => return Ok(false),
                Some(true) => return Ok(true),
                Some(false) => {}
            }
        }
    }

    /// The packet that [`advance`](CaptureFile::advance) has found.
    pub(crate) fn packet(&self) -> Packet<'_> {
        Packet {
            captured: &self.buffer[self.current.1.clone()],
            ..self.current.0
        }
    }

    /// Parses the next header or block. Returns whether it is a packet; `None` at the end.
    fn next_part(&mut self) -> io::Result<Option<bool>> {
        loop {
            match self.format.parse(&self.buffer[self.unread.clone()]) {
                Ok((rest, part)) => {
                    self.unread.start = self.unread.end - rest.len();
                    self.has_secrets |= matches!(part, FileBlock::Secrets);
                    let FileBlock::Packet(Packet {
                        link,
                        time,
                        captured,
                        length,
                    }) = part
                    else {
                        return Ok(Some(false));
                    };
                    let start = captured.as_ptr().addr() - self.buffer.as_ptr().addr();
                    self.current = (
                        Packet {
                            link,
                            time,
                            captured: &[],
                            length,
                        },
                        start..start + captured.len(),
                    );
                    return Ok(Some(true));
                }
                Err(PcapError::IncompleteBuffer) => {}
                Err(PcapError::InvalidField(why)) => return Err(invalid(why)),
                Err(_) => return Err(invalid("a block is invalid")),
            }
            if !self.fill()? {
                return if self.unread.is_empty() {
                    Ok(None)
                } else {
                    Err(invalid("it ends in the middle of a packet"))
                };
            }
        }
    }

    /// Reads more. Returns false at the end. The buffer only grows if it is full, whatever a length in the file says.
    fn fill(&mut self) -> io::Result<bool> {
        if self.unread.start > 0 {
            self.buffer.copy_within(self.unread.clone(), 0);
            self.unread = 0..self.unread.len();
        }
        if self.unread.end == self.buffer.len() {
            if self.buffer.len() >= self.format.max_part() {
                return Err(invalid("a packet has an impossible length"));
            }
            self.buffer.resize(2 * self.buffer.len(), 0);
        }
        let count = loop {
            match self.source.read(&mut self.buffer[self.unread.end..]) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                result => break result?,
            }
        };
        self.unread.end += count;
        Ok(count > 0)
    }
}

impl FileFormat {
    /// The size that no packet or block exceeds.
    fn max_part(&self) -> usize {
        match self {
            FileFormat::Pcap(parser) => (parser.header().snaplen as usize).clamp(CHUNK, MAX_BLOCK) + 16,
            FileFormat::Unknown | FileFormat::PcapNg(_) => MAX_BLOCK,
        }
    }

    /// The part that the bytes begin with, and what is behind it.
    fn parse<'b>(&mut self, bytes: &'b [u8]) -> Result<(&'b [u8], FileBlock<'b>), PcapError> {
        match self {
            FileFormat::Unknown if bytes.starts_with(&pcapng::MAGIC) => {
                let mut section = PcapNgSection::default();
                section.parse(bytes).inspect(|_| *self = FileFormat::PcapNg(section))
            }
            FileFormat::Unknown => {
                let (rest, parser) = PcapParser::new(bytes)?;
                *self = FileFormat::Pcap(parser);
                Ok((rest, FileBlock::Other))
            }
            FileFormat::Pcap(parser) => pcap_packet(parser, bytes),
            FileFormat::PcapNg(section) => section.parse(bytes),
        }
    }
}

/// The crate's checked packet refuses one that a snap length has cut, so the raw one is taken.
fn pcap_packet<'b>(parser: &PcapParser, bytes: &'b [u8]) -> Result<(&'b [u8], FileBlock<'b>), PcapError> {
    let (rest, packet) = parser.next_raw_packet(bytes)?;
    let header = parser.header();
    let unit = if header.ts_resolution == TsResolution::MicroSecond {
        1_000
    } else {
        1
    };
    // A pcap file has no marks between packets, so damage shows as an impossible header. Its time must not become the end of the capture.
    let fraction = packet
        .ts_frac
        .checked_mul(unit)
        .filter(|fraction| *fraction <= NANOS_PER_SECOND && packet.orig_len > 0);
    let fraction = fraction.ok_or(PcapError::InvalidField("the header of a packet is invalid"))?;
    let packet = Packet {
        // The upper bits say whether frames end with a checksum.
        link: (u32::from(header.datalink) & 0xffff).into(),
        time: Timestamp(i64::from(packet.ts_sec) * i64::from(NANOS_PER_SECOND) + i64::from(fraction)),
        captured: &bytes[16..16 + packet.data.len()],
        length: packet.orig_len,
    };
    Ok((rest, FileBlock::Packet(packet)))
}

/// Repeats a read until it does not have to wait. Sources that say so have waited a while themselves.
fn patiently<T>(mut read: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match read() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::yield_now(),
            result => return result,
        }
    }
}

/// Why a file with these first bytes could not be opened.
fn describe(magic: &[u8]) -> &'static str {
    match magic {
        [] => "it is empty",
        [0xd4, 0xc3, 0xb2, 0xa1] | [0xa1, 0xb2, ..] | [0x4d, 0x3c, 0xb2, 0xa1] | b"\n\r\r\n" => {
            "the file header is truncated or corrupt"
        }
        [0x28, 0xb5, 0x2f, 0xfd] => "it is compressed with zstd. Use: zstdcat FILE | kraftshark -",
        [0x04, 0x22, 0x4d, 0x18] => "it is compressed with lz4. Use: lz4cat FILE | kraftshark -",
        _ => {
            "it is not a capture in pcap or pcapng format. If Wireshark opens it, convert it: editcap -F pcapng FILE NEW"
        }
    }
}

fn invalid(why: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why)
}
