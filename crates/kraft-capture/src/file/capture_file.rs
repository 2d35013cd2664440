//! Reads the packets of one capture file: pcap or pcapng, optionally compressed with gzip or zstd. The reader never
//! seeks, so the file may be a pipe.

use std::io::{self, ErrorKind, Read};
use std::ops::Range;

use flate2::read::MultiGzDecoder;
use kraft_protocol::util::{Timestamp, limits};
use pcap_file::DataLink;
use pcap_file::pcap::{PcapParser, PcapTsResolution};

use super::file_type::{Compression, SIGNATURE_LENGTH, explain_unreadable};
use super::packet::{BlockError, FileBlock, NANOS_PER_SECOND, Packet};
use super::pcapng;
use super::pcapng::{DECRYPTION_SECRETS_BLOCK, PcapNgSection};

/// The initial size of the read buffer in bytes. This fits into a CPU cache, and is tcpdump's largest snap length.
const BUFFER_SIZE: usize = 256 << 10;

/// The length in bytes of the header before each packet in a pcap file.
const PCAP_RECORD_HEADER: usize = 16;

/// A function that gets each TLS key log between the packets.
pub(crate) type SecretsHandler<'a> = dyn FnMut(&[u8]) + 'a;

/// A source whose first bytes were read already.
type Rewound<R> = io::Chain<io::Cursor<Vec<u8>>, R>;

/// A source, with the decoder that it needs.
enum Decompressed<R> {
    Plain(Rewound<R>),
    Gzip(Box<MultiGzDecoder<Rewound<R>>>),
    Zstd(zstd::Decoder<'static, io::BufReader<Rewound<R>>>),
}

impl<R: Read> Read for Decompressed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Decompressed::Plain(source) => source.read(buffer),
            Decompressed::Gzip(source) => source.read(buffer),
            Decompressed::Zstd(source) => source.read(buffer),
        }
    }
}

/// A cursor over the packets of a capture file.
pub(crate) struct CaptureFile<R> {
    source: Decompressed<R>,
    buffer: Vec<u8>,
    /// The part of `buffer` that is not parsed yet.
    unread: Range<usize>,
    format: FileFormat,
    /// The current packet, without its bytes.
    current: Packet<'static>,
    /// Where the bytes of the current packet are in `buffer`.
    current_bytes: Range<usize>,
    /// The number of frames so far that are no packets.
    pub(crate) other_frames: u32,
    /// Whether a header or block that is no packet lies directly before the current packet.
    pub(crate) follows_other_block: bool,
}

/// The kind of block that was parsed last.
enum ParsedBlock {
    Packet,
    Other,
    EndOfFile,
}

impl<R: Read> CaptureFile<R> {
    /// Reads the file header, and blocks until the source has delivered it.
    ///
    /// # Errors
    /// Fails if the source fails, or if it is not a capture file.
    pub(crate) fn open(mut source: R) -> io::Result<CaptureFile<R>> {
        let mut magic = Vec::new();
        retry_while_blocked(|| {
            let missing = 4 - magic.len() as u64;
            source.by_ref().take(missing).read_to_end(&mut magic)
        })?;
        let source = io::Cursor::new(magic.clone()).chain(source);
        let compression = Compression::of(&magic);
        let source = match compression {
            Some(Compression::Gzip) => Decompressed::Gzip(Box::new(MultiGzDecoder::new(source))),
            Some(Compression::Zstd) => Decompressed::Zstd(zstd::Decoder::new(source)?),
            None => Decompressed::Plain(source),
        };

        let mut file = CaptureFile {
            source,
            buffer: vec![0; BUFFER_SIZE],
            unread: 0..0,
            format: FileFormat::Unknown,
            current: Packet {
                link: DataLink::NULL,
                time: Timestamp(0),
                captured: &[],
                length: 0,
            },
            current_bytes: 0..0,
            other_frames: 0,
            follows_other_block: false,
        };
        match retry_while_blocked(|| file.next_block(&mut |_| {})) {
            Ok(ParsedBlock::Packet | ParsedBlock::Other) => Ok(file),
            Err(error) if error.raw_os_error().is_some() => Err(error),
            Ok(ParsedBlock::EndOfFile) | Err(_) => {
                // A pipe may have delivered only a few bytes so far, but a tar archive is recognized by later ones.
                while file.unread.end < SIGNATURE_LENGTH && file.fill_buffer().is_ok_and(|count| count > 0) {}
                Err(invalid_data(explain_unreadable(
                    &file.buffer[..file.unread.end],
                    compression,
                )))
            }
        }
    }

    /// Moves to the next packet. Returns false at the end of the file.
    ///
    /// # Errors
    /// Fails if the file is corrupt or the source fails. After [`ErrorKind::WouldBlock`], the call can be repeated.
    pub(crate) fn advance(&mut self, on_secrets: &mut SecretsHandler) -> io::Result<bool> {
        self.follows_other_block = false;
        loop {
            match self.next_block(on_secrets)? {
                ParsedBlock::Packet => return Ok(true),
                ParsedBlock::Other => self.follows_other_block = true,
                ParsedBlock::EndOfFile => return Ok(false),
            }
        }
    }

    /// Whether the file has the only format that can contain secrets.
    pub(crate) const fn is_pcapng(&self) -> bool {
        matches!(self.format, FileFormat::PcapNg(_))
    }

    /// Whether all interfaces so far count whole nanoseconds since the Unix epoch.
    pub(crate) fn has_plain_times(&self) -> bool {
        match &self.format {
            FileFormat::PcapNg(section) => section.has_plain_times(),
            FileFormat::Unknown | FileFormat::Pcap(_) => true,
        }
    }

    /// The packet that [`advance`](CaptureFile::advance) has moved to.
    pub(crate) fn packet(&self) -> Packet<'_> {
        Packet {
            captured: &self.buffer[self.current_bytes.clone()],
            ..self.current
        }
    }

    /// Parses the next header or block, reading more of the source as needed.
    fn next_block(&mut self, on_secrets: &mut SecretsHandler) -> io::Result<ParsedBlock> {
        loop {
            match self.format.parse(&self.buffer[self.unread.clone()]) {
                Ok((rest, block)) => {
                    self.unread.start = self.unread.end - rest.len();
                    match block {
                        FileBlock::Secrets(lines) => on_secrets(lines),
                        FileBlock::OtherFrame => self.other_frames = self.other_frames.saturating_add(1),
                        FileBlock::Packet(_) | FileBlock::Other => {}
                    }
                    let FileBlock::Packet(Packet {
                        link,
                        time,
                        captured,
                        length,
                    }) = block
                    else {
                        return Ok(ParsedBlock::Other);
                    };
                    let start = captured.as_ptr().addr() - self.buffer.as_ptr().addr();
                    self.current_bytes = start..start + captured.len();
                    self.current = Packet {
                        link,
                        time,
                        captured: &[],
                        length,
                    };
                    return Ok(ParsedBlock::Packet);
                }
                Err(BlockError::Incomplete) => {}
                Err(BlockError::Invalid(text)) => return Err(invalid_data(text)),
            }

            if self.fill_buffer()? == 0 {
                if self.unread.is_empty() {
                    return Ok(ParsedBlock::EndOfFile);
                }
                return Err(invalid_data("it ends in the middle of a packet"));
            }
        }
    }

    /// Reads more of the source. Returns the number of new bytes, which is 0 at the end.
    fn fill_buffer(&mut self) -> io::Result<usize> {
        if self.unread.start > 0 {
            self.buffer.copy_within(self.unread.clone(), 0);
            self.unread = 0..self.unread.len();
        }
        // The buffer grows only when it is full, whatever a length field in the file claims.
        if self.unread.end == self.buffer.len() {
            if self.buffer.len() >= self.format.max_block_size(&self.buffer) {
                return Err(invalid_data("a packet has an impossible length"));
            }
            self.buffer.resize(2 * self.buffer.len(), 0);
        }

        loop {
            match self.source.read(&mut self.buffer[self.unread.end..]) {
                Ok(count) => {
                    self.unread.end += count;
                    return Ok(count);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }
}

enum FileFormat {
    /// The file header has not been parsed yet.
    Unknown,
    Pcap(PcapParser),
    PcapNg(PcapNgSection),
}

impl FileFormat {
    /// The size in bytes that a valid packet or block with this `start` does not exceed.
    fn max_block_size(&self, start: &[u8]) -> usize {
        let secrets_types = [
            DECRYPTION_SECRETS_BLOCK.to_le_bytes(),
            DECRYPTION_SECRETS_BLOCK.to_be_bytes(),
        ];
        match self {
            FileFormat::Pcap(parser) => {
                let snap_length = parser.header().snaplen as usize;
                snap_length.clamp(BUFFER_SIZE, limits::BLOCK_BYTES) + PCAP_RECORD_HEADER
            }
            FileFormat::PcapNg(_) if secrets_types.iter().any(|bytes| start.starts_with(bytes)) => {
                limits::SECRETS_BYTES
            }
            FileFormat::Unknown | FileFormat::PcapNg(_) => limits::BLOCK_BYTES,
        }
    }

    /// Parses the header or block at the start of `bytes`. Returns the bytes after it, and the block.
    fn parse<'b>(&mut self, bytes: &'b [u8]) -> Result<(&'b [u8], FileBlock<'b>), BlockError> {
        match self {
            FileFormat::Unknown if bytes.starts_with(&pcapng::MAGIC) => {
                let mut section = PcapNgSection::default();
                let parsed = section.parse(bytes)?;
                *self = FileFormat::PcapNg(section);
                Ok(parsed)
            }
            FileFormat::Unknown => {
                let (rest, parser) = PcapParser::new(bytes)?;
                *self = FileFormat::Pcap(parser);
                Ok((rest, FileBlock::Other))
            }
            FileFormat::Pcap(parser) => parse_pcap_packet(parser, bytes),
            FileFormat::PcapNg(section) => section.parse(bytes),
        }
    }
}

fn parse_pcap_packet<'b>(parser: &PcapParser, bytes: &'b [u8]) -> Result<(&'b [u8], FileBlock<'b>), BlockError> {
    // `PcapParser::next_packet` would reject a packet that a snap length has truncated.
    let (rest, raw) = parser.next_raw_packet(bytes)?;
    let header = parser.header();

    // A pcap file has no markers between packets, so corruption shows as an impossible header. The time in such a
    // header must not become the end of the capture.
    let nanos_per_tick = if header.ts_resolution == PcapTsResolution::MicroSecond {
        1_000
    } else {
        1
    };
    let nanos = i64::from(raw.ts_frac) * nanos_per_tick;
    if nanos > i64::from(NANOS_PER_SECOND) || raw.orig_len == 0 {
        return Err(BlockError::Invalid("the header of a packet is invalid"));
    }

    let packet = Packet {
        // The upper bits say whether frames end with a checksum.
        link: (u32::from(header.datalink) & 0xffff).into(),
        time: Timestamp(i64::from(raw.ts_sec) * i64::from(NANOS_PER_SECOND) + nanos),
        captured: &bytes[PCAP_RECORD_HEADER..PCAP_RECORD_HEADER + raw.data.len()],
        length: raw.orig_len,
    };
    Ok((rest, FileBlock::Packet(packet)))
}

/// Repeats a read while it fails with `WouldBlock`. This does not spin, because such sources wait a while themselves.
fn retry_while_blocked<T>(mut read: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match read() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::yield_now(),
            result => return result,
        }
    }
}

fn invalid_data(text: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, text.into())
}
