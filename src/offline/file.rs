//! Reads the packets of one capture file: pcap or pcapng, with or without gzip. It never seeks, so the file may be a pipe.

use std::io::{self, ErrorKind, Read};
use std::ops::Range;

use flate2::read::MultiGzDecoder;
use pcap_file::pcap::PcapParser;
use pcap_file::pcapng::PcapNgParser;
use pcap_file::pcapng::blocks::interface_description::{InterfaceDescriptionBlock, InterfaceDescriptionOption};
use pcap_file::pcapng::blocks::{ENHANCED_PACKET_BLOCK, PACKET_BLOCK, SIMPLE_PACKET_BLOCK};
use pcap_file::{DataLink, Endianness, PcapError, TsResolution};

use crate::bytes::time::Timestamp;

/// How much is read at a time. It fits into the cache of a processor, and is the largest packet that tcpdump captures.
const CHUNK: usize = 256 << 10;
/// The largest block of pcapng, as in Wireshark's reader for all usual link types. A larger length is damage.
const MAX_BLOCK: usize = 16 << 20;
/// The maximum number of interfaces in a section of pcapng.
const MAX_INTERFACES: usize = 1 << 16;
/// The block of pcapng with keys (draft-ietf-opsawg-pcapng, 4.7), and the kind of those for TLS.
const SECRETS_BLOCK: u32 = 10;
const TLS_KEY_LOG: u32 = u32::from_be_bytes(*b"TLSK");
const NANOSECONDS: u32 = 1_000_000_000;

/// A packet as it stands in a file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Packet<'a> {
    /// What it begins with.
    pub(crate) link: DataLink,
    /// When it was captured.
    pub(crate) time: Timestamp,
    /// The bytes that were captured.
    pub(crate) captured: &'a [u8],
    /// Its length on the wire.
    pub(crate) length: u32,
}

/// A capture file, and the packet at which its reader stands.
pub(crate) struct CaptureFile<'a> {
    source: Box<dyn Read + 'a>,
    buffer: Vec<u8>,
    /// The part of the buffer that is not parsed yet.
    unread: Range<usize>,
    format: Format,
    /// The packet without its bytes, and where those are in the buffer.
    current: (Packet<'static>, Range<usize>),
    /// Whether it had secrets for TLS so far.
    pub(crate) has_secrets: bool,
}

enum Format {
    Unknown,
    Pcap(PcapParser),
    PcapNg(Box<PcapNgParser>),
}

/// What a header or a block of a file is.
enum Part<'a> {
    Packet(Packet<'a>),
    Secrets,
    Other,
}

impl<'a> CaptureFile<'a> {
    /// Reads the header. Waits until the source has that much.
    ///
    /// # Errors
    /// The source fails, or is no capture.
    pub(crate) fn open(mut source: impl Read + 'a) -> io::Result<CaptureFile<'a>> {
        let mut magic = Vec::new();
        patiently(|| source.by_ref().take(4 - magic.len() as u64).read_to_end(&mut magic))?;
        let (what, source) = (describe(&magic), io::Cursor::new(magic.clone()).chain(source));
        let source: Box<dyn Read> = match magic[..] {
            [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(source)),
            _ => Box::new(source),
        };
        let nothing = Packet { link: DataLink::NULL, time: Timestamp(0), captured: &[], length: 0 };
        let (buffer, format, current) = (vec![0; CHUNK], Format::Unknown, (nothing, 0..0));
        let mut file = CaptureFile { source, buffer, unread: 0..0, format, current, has_secrets: false };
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
        Packet { captured: &self.buffer[self.current.1.clone()], ..self.current.0 }
    }

    /// Parses the next header or block. Returns whether it is a packet; `None` at the end.
    fn next_part(&mut self) -> io::Result<Option<bool>> {
        loop {
            match self.format.parse(&self.buffer[self.unread.clone()]) {
                Ok((rest, part)) => {
                    self.unread.start = self.unread.end - rest.len();
                    self.has_secrets |= matches!(part, Part::Secrets);
                    let Part::Packet(Packet { link, time, captured, length }) = part else { return Ok(Some(false)) };
                    let start = captured.as_ptr().addr() - self.buffer.as_ptr().addr();
                    self.current = (Packet { link, time, captured: &[], length }, start..start + captured.len());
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

impl Format {
    /// The size that no packet or block exceeds.
    fn max_part(&self) -> usize {
        match self {
            Format::Pcap(parser) => (parser.header().snaplen as usize).clamp(CHUNK, MAX_BLOCK) + 16,
            Format::Unknown | Format::PcapNg(_) => MAX_BLOCK,
        }
    }

    /// The part that the bytes begin with, and what is behind it. The crate's own packets refuse what Wireshark accepts, such as
    /// those that a snap length has cut, so raw ones are taken.
    fn parse<'b>(&mut self, bytes: &'b [u8]) -> Result<(&'b [u8], Part<'b>), PcapError> {
        match self {
            Format::Unknown if bytes.starts_with(b"\n\r\r\n") => {
                let (rest, parser) = PcapNgParser::new(bytes)?;
                *self = Format::PcapNg(Box::new(parser));
                Ok((rest, Part::Other))
            }
            Format::Unknown => {
                let (rest, parser) = PcapParser::new(bytes)?;
                *self = Format::Pcap(parser);
                Ok((rest, Part::Other))
            }
            Format::Pcap(parser) => pcap_packet(parser, bytes),
            Format::PcapNg(parser) => {
                let (rest, block) = parser.next_raw_block(bytes)?;
                if parser.interfaces().len() > MAX_INTERFACES {
                    return Err(PcapError::InvalidField("it has too many interfaces"));
                }
                let part = pcapng_part(parser, block.type_, &bytes[8..8 + block.body.len()]);
                Ok((rest, part.ok_or(PcapError::InvalidField("a packet does not fit its block or its interface"))?))
            }
        }
    }
}

fn pcap_packet<'b>(parser: &PcapParser, bytes: &'b [u8]) -> Result<(&'b [u8], Part<'b>), PcapError> {
    let ((rest, packet), header) = (parser.next_raw_packet(bytes)?, parser.header());
    let unit = if header.ts_resolution == TsResolution::MicroSecond { 1_000 } else { 1 };
    // A pcap file has no marks between packets, so damage shows as an impossible header. Its time must not become the end of the capture.
    let fraction = packet.ts_frac.checked_mul(unit).filter(|fraction| *fraction <= NANOSECONDS && packet.orig_len > 0);
    let fraction = fraction.ok_or(PcapError::InvalidField("the header of a packet is invalid"))?;
    let packet = Packet {
        // The upper bits say whether frames end with a checksum.
        link: (u32::from(header.datalink) & 0xffff).into(),
        time: Timestamp(i64::from(packet.ts_sec) * i64::from(NANOSECONDS) + i64::from(fraction)),
        captured: &bytes[16..16 + packet.data.len()],
        length: packet.orig_len,
    };
    Ok((rest, Part::Packet(packet)))
}

/// What the body of a block is (draft-ietf-opsawg-pcapng, 4.3, 4.4 and appendix A); `None` if it is damaged.
fn pcapng_part<'b>(parser: &PcapNgParser, kind: u32, body: &'b [u8]) -> Option<Part<'b>> {
    let is_big = parser.section().endianness == Endianness::Big;
    let word = |place: usize| {
        let bytes = *body.get(4 * place..)?.first_chunk()?;
        Some(if is_big { u32::from_be_bytes(bytes) } else { u32::from_le_bytes(bytes) })
    };
    let interface = match kind {
        ENHANCED_PACKET_BLOCK => word(0)?,
        PACKET_BLOCK => word(0).map(|word| if is_big { word >> 16 } else { word & 0xffff })?,
        SIMPLE_PACKET_BLOCK => 0,
        SECRETS_BLOCK if word(0)? == TLS_KEY_LOG => return Some(Part::Secrets),
        _ => return Some(Part::Other),
    };
    let interface = parser.interfaces().get(interface as usize)?;
    let (time, captured, length) = if kind == SIMPLE_PACKET_BLOCK {
        let most = if interface.snaplen == 0 { u32::MAX } else { interface.snaplen };
        (Timestamp(0), body.get(4..)?.get(..word(0)?.min(most) as usize)?, word(0)?)
    } else {
        let ticks = u64::from(word(1)?) << 32 | u64::from(word(2)?);
        (time_of(ticks, interface)?, body.get(20..)?.get(..word(3)? as usize)?, word(4)?)
    };
    Some(Part::Packet(Packet { link: interface.linktype, time, captured, length }))
}

/// The time that an interface means by a number of ticks.
fn time_of(ticks: u64, interface: &InterfaceDescriptionBlock) -> Option<Timestamp> {
    let (mut per_second, mut offset) = (1_000_000, 0);
    for option in &interface.options {
        match *option {
            // A negative power of 10, or of 2 if the highest bit is set.
            InterfaceDescriptionOption::IfTsResol(power) => {
                per_second = u64::checked_pow(if power & 0x80 == 0 { 10 } else { 2 }, u32::from(power & 0x7f))?;
            }
            InterfaceDescriptionOption::IfTsOffset(seconds) => offset = seconds as i64,
            _ => {}
        }
    }
    let time = i64::try_from(u128::from(ticks) * u128::from(NANOSECONDS) / u128::from(per_second)).ok()?;
    time.checked_add(offset.checked_mul(NANOSECONDS.into())?).map(Timestamp)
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
            "the header of the capture is cut or damaged"
        }
        [0x28, 0xb5, 0x2f, 0xfd] => "it is compressed with zstd. Use: zstdcat FILE | kraft-story -",
        [0x04, 0x22, 0x4d, 0x18] => "it is compressed with lz4. Use: lz4cat FILE | kraft-story -",
        _ => {
            "it is not a capture in pcap or pcapng format. If Wireshark opens it, convert it: editcap -F pcapng FILE NEW"
        }
    }
}

fn invalid(why: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why)
}
