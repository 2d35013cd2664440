//! Parses pcapng blocks (draft-ietf-opsawg-pcapng).
//!
//! The parser in `pcap-file` rejects files because of options that are not needed here: a name in Latin-1, a time zone,
//! an option list without its end marker. Wireshark reads such files, so they must not count as corrupt.

use kraft_protocol::util::Timestamp;
use pcap_file::DataLink;
use pcap_file::pcapng::blocks::{
    ENHANCED_PACKET_BLOCK, INTERFACE_DESCRIPTION_BLOCK, PACKET_BLOCK, SECTION_HEADER_BLOCK, SIMPLE_PACKET_BLOCK,
};

use super::packet::{BlockError, FileBlock, NANOS_PER_SECOND, Packet};

/// The first bytes of a pcapng file, which are the same in either byte order.
pub(crate) const MAGIC: [u8; 4] = SECTION_HEADER_BLOCK.to_be_bytes();
/// The value in a Section Header Block that shows the byte order.
const BYTE_ORDER_MAGIC: u32 = 0x1a2b_3c4d;

/// The length in bytes of a block without a body: its type, and its length at both ends.
const MIN_BLOCK_LENGTH: usize = 12;

/// The type of the block that contains a key log.
pub(crate) const DECRYPTION_SECRETS_BLOCK: u32 = 10;
/// The secrets type of TLS keys.
pub(crate) const TLS_KEY_LOG: u32 = u32::from_be_bytes(*b"TLSK");

/// The types of the blocks that Wireshark numbers as frames, although they are no packets: a systemd journal entry, and the
/// events of Sysdig.
const OTHER_FRAME_BLOCKS: [u32; 4] = [9, 0x204, 0x216, 0x221];
/// The types of custom blocks. These are frames, too, unless they [describe a process](PcapNgSection::is_process).
const CUSTOM_BLOCKS: [u32; 2] = [0xbad, 0x4000_0bad];
/// Wireshark's private enterprise number, with which its custom blocks begin.
const WIRESHARK_PEN: u32 = 32622;
/// The entry type after it that stands for a process. It is little-endian in any section.
const PROCESS_ENTRY: [u8; 4] = 3u32.to_le_bytes();

/// Option codes.
const OPT_ENDOFOPT: u16 = 0;
const IF_TSRESOL: u16 = 9;
const IF_TSOFFSET: u16 = 14;

/// The maximum number of interfaces in a section.
const MAX_INTERFACES: usize = 1 << 16;

/// The byte order and the interfaces of the current section of a file.
#[derive(Debug, Default)]
pub(crate) struct PcapNgSection {
    is_big_endian: bool,
    interfaces: Vec<Interface>,
    has_unusual_clock: bool,
}

#[derive(Clone, Copy, Debug)]
struct Interface {
    link: DataLink,
    /// The snap length in bytes, or 0 if there is no limit.
    snap_length: u32,
    ticks_per_second: u64,
    /// The number of seconds to add to each timestamp.
    offset_secs: i64,
}

impl Interface {
    /// Converts a timestamp in this interface's units. Returns `None` if it is out of range.
    fn timestamp(&self, ticks: u64) -> Option<Timestamp> {
        let nanos = u128::from(ticks) * u128::from(NANOS_PER_SECOND) / u128::from(self.ticks_per_second);
        let offset_nanos = self.offset_secs.checked_mul(NANOS_PER_SECOND.into())?;
        let nanos = i64::try_from(nanos).ok()?.checked_add(offset_nanos)?;
        Some(Timestamp(nanos))
    }
}

impl PcapNgSection {
    /// Whether all interfaces count whole nanoseconds since the Unix epoch.
    pub(crate) const fn has_plain_times(&self) -> bool {
        !self.has_unusual_clock
    }

    /// Parses the block at the start of `bytes`. Returns the bytes after it, and the block.
    ///
    /// # Errors
    /// Fails if `bytes` end inside the block, or if it is corrupt.
    pub(crate) fn parse<'b>(&mut self, bytes: &'b [u8]) -> Result<(&'b [u8], FileBlock<'b>), BlockError> {
        let start = bytes.get(..MIN_BLOCK_LENGTH).ok_or(BlockError::Incomplete)?;
        if start.starts_with(&MAGIC) {
            let is_big_endian = start[8..] == BYTE_ORDER_MAGIC.to_be_bytes();
            *self = PcapNgSection {
                is_big_endian,
                ..PcapNgSection::default()
            };
        }

        let length = self.u32_at(start, 4).unwrap_or(0) as usize;
        if length < MIN_BLOCK_LENGTH || !length.is_multiple_of(4) {
            return Err(BlockError::Invalid("a block has an impossible length"));
        }
        let (block, rest) = bytes.split_at_checked(length).ok_or(BlockError::Incomplete)?;
        let block = self
            .parse_block(block)
            .ok_or(BlockError::Invalid("a block is invalid"))?;
        Ok((rest, block))
    }

    /// Parses a complete block. Returns `None` if it is corrupt.
    fn parse_block<'b>(&mut self, block: &'b [u8]) -> Option<FileBlock<'b>> {
        let (body, trailing_length) = block[8..].split_at(block.len() - MIN_BLOCK_LENGTH);
        if *trailing_length != block[4..8] {
            return None;
        }
        match self.u32_at(block, 0)? {
            SECTION_HEADER_BLOCK if self.u32_at(body, 0)? != BYTE_ORDER_MAGIC => None,
            INTERFACE_DESCRIPTION_BLOCK => {
                let interface = self.parse_interface(body)?;
                self.has_unusual_clock |= interface.offset_secs != 0
                    || !u64::from(NANOS_PER_SECOND).is_multiple_of(interface.ticks_per_second);
                self.interfaces.push(interface);
                if self.interfaces.len() > MAX_INTERFACES {
                    return None;
                }
                Some(FileBlock::Other)
            }
            ENHANCED_PACKET_BLOCK => self.parse_packet(self.u32_at(body, 0)?, body),
            PACKET_BLOCK => self.parse_packet(self.u16_at(body, 0)?.into(), body),
            SIMPLE_PACKET_BLOCK => self.parse_simple_packet(body),
            DECRYPTION_SECRETS_BLOCK if self.u32_at(body, 0)? == TLS_KEY_LOG => {
                let length = self.u32_at(body, 4)?;
                Some(FileBlock::Secrets(body.get(8..)?.get(..length as usize)?))
            }
            kind if OTHER_FRAME_BLOCKS.contains(&kind) => Some(FileBlock::OtherFrame),
            kind if CUSTOM_BLOCKS.contains(&kind) && !self.is_process(body) => Some(FileBlock::OtherFrame),
            _ => Some(FileBlock::Other),
        }
    }

    /// Whether a custom block describes a process. Wireshark 4 would number it, but only 5.0 and later write it, and they do not.
    fn is_process(&self, body: &[u8]) -> bool {
        self.u32_at(body, 0) == Some(WIRESHARK_PEN) && body.get(4..8) == Some(&PROCESS_ENTRY)
    }

    fn parse_interface(&self, body: &[u8]) -> Option<Interface> {
        let mut interface = Interface {
            link: u32::from(self.u16_at(body, 0)?).into(),
            snap_length: self.u32_at(body, 4)?,
            ticks_per_second: 1_000_000,
            offset_secs: 0,
        };

        let mut options = &body[8..];
        while let (Some(code), Some(length)) = (self.u16_at(options, 0), self.u16_at(options, 2)) {
            if code == OPT_ENDOFOPT {
                break;
            }
            let length = usize::from(length);
            let value = options.get(4..4 + length)?;
            match (code, value) {
                // A negative power of 10, or of 2 if the highest bit is set.
                (IF_TSRESOL, &[resolution]) => {
                    let base: u64 = if resolution & 0x80 == 0 { 10 } else { 2 };
                    interface.ticks_per_second = base.checked_pow((resolution & 0x7f).into())?;
                }
                (IF_TSOFFSET, _) => interface.offset_secs = i64::from_le_bytes(self.le_bytes_at(value, 0)?),
                _ => {}
            }
            options = options.get(4 + length.next_multiple_of(4)..)?;
        }
        Some(interface)
    }

    /// Parses an Enhanced Packet Block or the obsolete Packet Block. They differ only in their first four bytes.
    fn parse_packet<'b>(&self, interface_id: u32, body: &'b [u8]) -> Option<FileBlock<'b>> {
        let interface = self.interfaces.get(interface_id as usize)?;
        let ticks_high = u64::from(self.u32_at(body, 4)?);
        let ticks_low = u64::from(self.u32_at(body, 8)?);
        let captured_length = self.u32_at(body, 12)?;
        Some(FileBlock::Packet(Packet {
            link: interface.link,
            time: interface.timestamp(ticks_high << 32 | ticks_low)?,
            captured: body.get(20..)?.get(..captured_length as usize)?,
            length: self.u32_at(body, 16)?,
        }))
    }

    fn parse_simple_packet<'b>(&self, body: &'b [u8]) -> Option<FileBlock<'b>> {
        let interface = self.interfaces.first()?;
        let length = self.u32_at(body, 0)?;
        let captured_length = match interface.snap_length {
            0 => length,
            snap_length => length.min(snap_length),
        };
        Some(FileBlock::Packet(Packet {
            link: interface.link,
            time: Timestamp(0),
            captured: body.get(4..)?.get(..captured_length as usize)?,
            length,
        }))
    }

    fn u32_at(&self, bytes: &[u8], offset: usize) -> Option<u32> {
        self.le_bytes_at(bytes, offset).map(u32::from_le_bytes)
    }

    fn u16_at(&self, bytes: &[u8], offset: usize) -> Option<u16> {
        self.le_bytes_at(bytes, offset).map(u16::from_le_bytes)
    }

    /// The `N` bytes of the integer at `offset`, converted to little-endian order.
    fn le_bytes_at<const N: usize>(&self, bytes: &[u8], offset: usize) -> Option<[u8; N]> {
        let mut integer: [u8; N] = *bytes.get(offset..)?.first_chunk()?;
        if self.is_big_endian {
            integer.reverse();
        }
        Some(integer)
    }
}
