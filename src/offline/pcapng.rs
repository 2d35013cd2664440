//! Reads the blocks of pcapng (draft-ietf-opsawg-pcapng).
//!
//! The parser of `pcap-file` refuses a file because of options that nobody here needs: a name in Latin-1, a time zone, a list without its
//! end mark. Wireshark reads such files, so they are not damaged.

use pcap_file::pcapng::blocks::{
    ENHANCED_PACKET_BLOCK, INTERFACE_DESCRIPTION_BLOCK, PACKET_BLOCK, SECTION_HEADER_BLOCK, SIMPLE_PACKET_BLOCK,
};
use pcap_file::{DataLink, PcapError};

use super::packet::{FileBlock, NANOS_PER_SECOND, Packet};
use crate::bytes::time::Timestamp;

/// What a file starts with, in either byte order.
pub(super) const MAGIC: [u8; 4] = SECTION_HEADER_BLOCK.to_be_bytes();
/// The number by which the header of a section shows the byte order.
const BYTE_ORDER: u32 = 0x1a2b_3c4d;
/// The block with keys, and the kind of those for TLS.
const SECRETS_BLOCK: u32 = 10;
const TLS_KEY_LOG: u32 = u32::from_be_bytes(*b"TLSK");
/// The options `if_tsresol` and `if_tsoffset`.
const RESOLUTION: u16 = 9;
const OFFSET: u16 = 14;
/// The maximum number of interfaces in a section.
const MAX_INTERFACES: usize = 1 << 16;

/// The current section of a file.
#[derive(Debug, Default)]
pub(super) struct PcapNgSection {
    is_big_endian: bool,
    interfaces: Vec<Interface>,
}

#[derive(Clone, Copy, Debug)]
struct Interface {
    link: DataLink,
    /// 0 if there is none.
    snap_length: u32,
    ticks_per_second: u64,
    /// The seconds to add to each time.
    offset: i64,
}

impl PcapNgSection {
    /// The block that the bytes begin with, and what is behind it.
    pub(super) fn parse<'b>(&mut self, bytes: &'b [u8]) -> Result<(&'b [u8], FileBlock<'b>), PcapError> {
        let head = bytes.get(..12).ok_or(PcapError::IncompleteBuffer)?;
        if head.starts_with(&MAGIC) {
            *self = PcapNgSection {
                is_big_endian: head[8..] == BYTE_ORDER.to_be_bytes(),
                interfaces: Vec::new(),
            };
        }
        let length = self.word(head, 1).filter(|length| *length >= 12 && length % 4 == 0);
        let length = length.ok_or(PcapError::InvalidField("a block has an impossible length"))? as usize;
        let (block, rest) = bytes.split_at_checked(length).ok_or(PcapError::IncompleteBuffer)?;
        let (body, trailer) = block[8..].split_at(length - 12);
        let part = self
            .word(head, 0)
            .filter(|_| *trailer == head[4..8])
            .and_then(|kind| self.part(kind, body));
        Ok((rest, part.ok_or(PcapError::InvalidField("a block is invalid"))?))
    }

    /// What the body of a block is; `None` if it is damaged.
    fn part<'b>(&mut self, kind: u32, body: &'b [u8]) -> Option<FileBlock<'b>> {
        match kind {
            SECTION_HEADER_BLOCK => (self.word(body, 0)? == BYTE_ORDER).then_some(FileBlock::Other),
            INTERFACE_DESCRIPTION_BLOCK => {
                self.interfaces.push(self.interface(body)?);
                (self.interfaces.len() <= MAX_INTERFACES).then_some(FileBlock::Other)
            }
            ENHANCED_PACKET_BLOCK => self.packet(self.word(body, 0)?, body),
            PACKET_BLOCK => self.packet(self.half(body, 0)?.into(), body),
            SIMPLE_PACKET_BLOCK => {
                let Interface { link, snap_length, .. } = *self.interfaces.first()?;
                let length = self.word(body, 0)?;
                let captured = if snap_length == 0 {
                    length
                } else {
                    length.min(snap_length)
                };
                let captured = body.get(4..)?.get(..captured as usize)?;
                Some(FileBlock::Packet(Packet {
                    link,
                    time: Timestamp(0),
                    captured,
                    length,
                }))
            }
            SECRETS_BLOCK if self.word(body, 0)? == TLS_KEY_LOG => Some(FileBlock::Secrets),
            _ => Some(FileBlock::Other),
        }
    }

    fn interface(&self, body: &[u8]) -> Option<Interface> {
        let link = u32::from(self.half(body, 0)?).into();
        let snap_length = self.word(body, 1)?;
        let mut interface = Interface {
            link,
            snap_length,
            ticks_per_second: 1_000_000,
            offset: 0,
        };
        let mut options = &body[8..];
        while let Some((code @ 1.., length)) = self.half(options, 0).zip(self.half(options, 1).map(usize::from)) {
            match (code, options[4..].get(..length)?) {
                // A negative power of 10, or of 2 if the highest bit is set.
                (RESOLUTION, &[power]) => {
                    let base: u64 = if power & 0x80 == 0 { 10 } else { 2 };
                    interface.ticks_per_second = base.checked_pow((power & 0x7f).into())?;
                }
                (OFFSET, seconds) => interface.offset = i64::from_le_bytes(self.little_endian(seconds, 0)?),
                _ => {}
            }
            options = options.get(4 + length.next_multiple_of(4)..)?;
        }
        Some(interface)
    }

    fn packet<'b>(&self, interface: u32, body: &'b [u8]) -> Option<FileBlock<'b>> {
        let Interface {
            link,
            ticks_per_second,
            offset,
            ..
        } = *self.interfaces.get(interface as usize)?;
        let ticks = u128::from(self.word(body, 1)?) << 32 | u128::from(self.word(body, 2)?);
        let time = i64::try_from(ticks * u128::from(NANOS_PER_SECOND) / u128::from(ticks_per_second)).ok()?;
        let time = Timestamp(time.checked_add(offset.checked_mul(NANOS_PER_SECOND.into())?)?);
        let captured = body.get(20..)?.get(..self.word(body, 3)? as usize)?;
        Some(FileBlock::Packet(Packet {
            link,
            time,
            captured,
            length: self.word(body, 4)?,
        }))
    }

    fn word(&self, bytes: &[u8], place: usize) -> Option<u32> {
        self.little_endian(bytes, place).map(u32::from_le_bytes)
    }

    fn half(&self, bytes: &[u8], place: usize) -> Option<u16> {
        self.little_endian(bytes, place).map(u16::from_le_bytes)
    }

    /// One of a row of numbers of `N` bytes, with its lowest byte first.
    fn little_endian<const N: usize>(&self, bytes: &[u8], place: usize) -> Option<[u8; N]> {
        let mut number: [u8; N] = *bytes.get(N * place..)?.first_chunk()?;
        if self.is_big_endian {
            number.reverse();
        }
        Some(number)
    }
}
