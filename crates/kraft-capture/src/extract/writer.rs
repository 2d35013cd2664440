//! Writes the packets of an extract as pcapng.

use std::borrow::Cow;
use std::io::{self, Write};
use std::time::Duration;

use pcap_file::pcapng::blocks::enhanced_packet::EnhancedPacketBlock;
use pcap_file::pcapng::blocks::interface_description::{
    InterfaceDescriptionBlock, InterfaceDescriptionOption, InterfaceTsResolution,
};
use pcap_file::pcapng::blocks::opt_common::CommonOption;
use pcap_file::pcapng::blocks::section_header::{SectionHeaderBlock, SectionHeaderOption};
use pcap_file::pcapng::blocks::unknown::UnknownBlock;
use pcap_file::pcapng::{PcapNgWriteError, PcapNgWriter};
use pcap_file::{DataLink, Endianness};

use crate::file::packet::Packet;
use crate::file::pcapng::{DECRYPTION_SECRETS_BLOCK, TLS_KEY_LOG};

/// Writes pcapng, with an interface for each link type.
pub(super) struct PacketWriter<W: Write> {
    file: PcapNgWriter<W>,
    interfaces: Vec<DataLink>,
}

impl<W: Write> PacketWriter<W> {
    /// Starts a file with a comment, which Wireshark shows among its properties.
    pub(super) fn new(out: W, comment: &str) -> io::Result<PacketWriter<W>> {
        let header = SectionHeaderBlock {
            endianness: Endianness::Little,
            options: vec![SectionHeaderOption::Common(CommonOption::Comment(comment.into()))],
            ..SectionHeaderBlock::default()
        };
        Ok(PacketWriter {
            file: PcapNgWriter::with_section_header(out, header).map_err(write_error)?,
            interfaces: Vec::new(),
        })
    }

    /// Writes a Decryption Secrets Block.
    pub(super) fn write_secrets(&mut self, key_log: &str) -> io::Result<()> {
        let length = key_log.len() as u32;
        let body = [&TLS_KEY_LOG.to_le_bytes(), &length.to_le_bytes(), key_log.as_bytes()].concat();
        let block = UnknownBlock::new(DECRYPTION_SECRETS_BLOCK, body.len() as u32, &body);
        self.file.write_pcapng_block(block).map_err(write_error)?;
        Ok(())
    }

    pub(super) fn write(&mut self, packet: &Packet) -> io::Result<()> {
        let block = EnhancedPacketBlock {
            interface_id: self.interface_for(packet.link)? as u32,
            // pcapng has no times before 1970.
            timestamp: Duration::from_nanos(packet.time.0.try_into().unwrap_or(0)),
            // Some programs write a length on the wire that is less than the captured one. pcapng forbids that.
            original_len: packet.length.max(packet.captured.len() as u32),
            data: Cow::Borrowed(packet.captured),
            options: Vec::new(),
        };
        self.file.write_pcapng_block(block).map_err(write_error)?;
        Ok(())
    }

    pub(super) fn finish(self) -> io::Result<()> {
        let flushed = self.file.into_inner().flush();
        flushed.map_err(|error| write_error(PcapNgWriteError::Io(error)))
    }

    fn interface_for(&mut self, link: DataLink) -> io::Result<usize> {
        if let Some(index) = self.interfaces.iter().position(|known| *known == link) {
            return Ok(index);
        }
        let block = InterfaceDescriptionBlock {
            linktype: link,
            snaplen: 0,
            options: vec![InterfaceDescriptionOption::IfTsResol(InterfaceTsResolution::NANO)],
        };
        self.file.write_pcapng_block(block).map_err(write_error)?;
        self.interfaces.push(link);
        Ok(self.interfaces.len() - 1)
    }
}

fn write_error(error: PcapNgWriteError) -> io::Error {
    match error {
        PcapNgWriteError::Io(error) => io::Error::new(error.kind(), format!("The extract cannot be written: {error}")),
        other => io::Error::other(other),
    }
}
