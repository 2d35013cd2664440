//! Writes records as a capture for Wireshark: pcapng, with an exported PDU for each [row].

use std::borrow::Cow;
use std::fmt;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use kraft_net::exported::{self, ExportTag};
use kraft_protocol::bytes::{FieldValue, TapeEvent};
use kraft_protocol::decode::row::{self, RowOrigin};
use kraft_protocol::encode::row::{write_content, write_origin};
use kraft_protocol::object_tree::Value;
use kraft_protocol::redact::FILLER;
use kraft_state::RecordOutcome;
use pcap_file::pcapng::PcapNgWriter;
use pcap_file::pcapng::blocks::enhanced_packet::EnhancedPacketBlock;
use pcap_file::pcapng::blocks::interface_description::{
    InterfaceDescriptionBlock, InterfaceDescriptionOption, InterfaceTsResolution,
};
use pcap_file::{DataLink, Endianness};

use super::metadata_log::LogLine;
use super::record::{Record, RecordDirection, RecordStatus, TransactionOutcome};

/// Wireshark refuses a file with a longer frame of this link type.
const MAX_FRAME_LEN: usize = 262_144;

/// Formats the blocks of a file of records. The frames of several writers can follow the header of one.
pub(super) struct RowWriter {
    /// The name of the capture.
    source: Arc<str>,
    /// It has one block at a time.
    blocks: PcapNgWriter<Vec<u8>>,
    header: Vec<u8>,
    frame: Vec<u8>,
}

impl fmt::Debug for RowWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RowWriter").field(&self.source).finish()
    }
}

impl RowWriter {
    pub(super) fn new(source: Arc<str>) -> RowWriter {
        const INFALLIBLE: &str = "valid blocks are written to memory";

        let mut blocks = PcapNgWriter::with_endianness(Vec::new(), Endianness::Little).expect(INFALLIBLE);
        let interface = InterfaceDescriptionBlock {
            linktype: DataLink::WIRESHARK_UPPER_PDU,
            snaplen: MAX_FRAME_LEN as u32,
            options: vec![InterfaceDescriptionOption::IfTsResol(InterfaceTsResolution::NANO)],
        };
        blocks.write_pcapng_block(interface).expect(INFALLIBLE);
        RowWriter {
            source,
            header: std::mem::take(blocks.get_mut()),
            blocks,
            frame: Vec::new(),
        }
    }

    /// Writes the start of the file, unless this writer has done that.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub(super) fn write_header(&mut self, out: &mut dyn io::Write) -> io::Result<()> {
        out.write_all(&std::mem::take(&mut self.header))
    }

    /// Writes the frame of a record. Returns whether all of it has fit.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub(super) fn write(&mut self, record: &Record, out: &mut dyn io::Write) -> io::Result<bool> {
        self.begin_frame(record, RowOrigin::default());
        let headers = record.headers.iter();
        let headers = headers.map(|header| (header.key.as_bytes(), header.value.as_bytes()));
        write_content(
            headers,
            record.key.as_bytes(),
            record.payload.as_bytes(),
            &mut self.frame,
        );
        let is_whole = self.frame.len() <= MAX_FRAME_LEN;
        self.end_frame(record, out)?;
        Ok(is_whole)
    }

    /// Writes the frame of a record of the metadata log. Of one that cannot be decoded, any byte may be secret.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub(super) fn write_metadata(&mut self, line: &LogLine, out: &mut dyn io::Write) -> io::Result<()> {
        let mut summary = String::new();
        line.write_content(&mut summary);
        let value = without_secrets(line);
        let origin = RowOrigin {
            is_metadata: value.is_some(),
            is_control: line.is_control,
            summary: Some(summary.as_bytes()),
            ..RowOrigin::default()
        };
        self.begin_frame(line.record, origin);
        // The key of a control record is its version and its type.
        let control_key = line.raw.key.and_then(|key| key.get(..4));
        let key = if line.is_control { control_key } else { None };
        write_content(std::iter::empty(), key, value.as_deref(), &mut self.frame);
        self.end_frame(line.record, out)
    }

    /// Writes the tags and the origin. `special` has what only the metadata log needs.
    fn begin_frame(&mut self, record: &Record, special: RowOrigin) {
        self.frame.clear();
        exported::write_tag(ExportTag::Dissector, row::DISSECTOR.as_bytes(), &mut self.frame);
        if record.file.is_none() {
            write_client_address(record, &mut self.frame);
        }
        exported::write_tag(ExportTag::End, &[], &mut self.frame);

        let file_name = record.file.as_ref().and_then(|place| place.path.file_name());
        let status = record
            .status
            .name()
            .map_or_else(|| record.status.to_string().into(), Cow::from);
        let is_captured = record.file.is_none();
        let origin = RowOrigin {
            hides_key: matches!(record.key, Value::Hidden),
            hides_value: matches!(record.payload, Value::Hidden) && !special.is_metadata,
            is_resent: record.is_resent,
            numbering: record.numbering,
            frame: is_captured.then_some(record.frame.into()),
            position: record.file.as_ref().map(|place| place.position.cast_signed()),
            partition: (is_captured || record.partition >= 0).then_some(record.partition.into()),
            offset: record.offset,
            timestamp: record.timestamp.map(|(_, millis)| millis),
            broker: record.broker.map(i64::from),
            leader_epoch: record.leader_epoch.map(i64::from),
            error: match record.status {
                RecordStatus::Error(code) => Some(code.into()),
                _ => None,
            },
            source: Some(file_name.map_or(self.source.as_bytes(), |name| name.as_encoded_bytes())),
            direction: is_captured.then_some(record.direction.name().as_bytes()),
            topic: record.topic.as_deref().map(str::as_bytes),
            topic_id: record.topic_id.as_deref().map(str::as_bytes),
            client_id: record.client_id.as_deref().map(str::as_bytes),
            transactional_id: record.transactional_id.as_deref().map(str::as_bytes),
            cluster: record.cluster.as_deref().map(str::as_bytes),
            status: Some(status.as_bytes()),
            outcome: record.outcome.map(RecordOutcome::name).map(str::as_bytes),
            transaction: record.transaction.map(TransactionOutcome::name).map(str::as_bytes),
            ..special
        };
        write_origin(origin, &mut self.frame);
    }

    fn end_frame(&mut self, record: &Record, out: &mut dyn io::Write) -> io::Result<()> {
        let block = EnhancedPacketBlock {
            interface_id: 0,
            // pcapng has no times before 1970.
            timestamp: Duration::from_nanos(record.time.0.try_into().unwrap_or(0)),
            original_len: self.frame.len() as u32,
            data: Cow::Borrowed(&self.frame[..self.frame.len().min(MAX_FRAME_LEN)]),
            options: Vec::new(),
        };
        self.blocks.get_mut().clear();
        self.blocks.write_pcapng_block(block).map_err(io::Error::other)?;
        // Each thread has a writer, which must not keep the memory of a huge record.
        self.frame.clear();
        self.frame.shrink_to(MAX_FRAME_LEN);
        out.write_all(self.blocks.get_ref())
    }
}

/// The client is the source of a produced record, and the destination of a fetched one.
fn write_client_address(record: &Record, out: &mut Vec<u8>) {
    match (record.client_address.ip(), record.direction) {
        (IpAddr::V4(ip), RecordDirection::Produce) => exported::write_tag(ExportTag::Ipv4Source, &ip.octets(), out),
        (IpAddr::V4(ip), RecordDirection::Fetch) => exported::write_tag(ExportTag::Ipv4Destination, &ip.octets(), out),
        (IpAddr::V6(ip), RecordDirection::Produce) => exported::write_tag(ExportTag::Ipv6Source, &ip.octets(), out),
        (IpAddr::V6(ip), RecordDirection::Fetch) => exported::write_tag(ExportTag::Ipv6Destination, &ip.octets(), out),
    }
}

/// The value of a record of the metadata log, with each hidden field overwritten. Returns `None` if it was not decoded.
fn without_secrets(line: &LogLine) -> Option<Vec<u8>> {
    let mut value = line.raw.value?.to_vec();
    for event in line.content.fields?.events() {
        if let TapeEvent::Leaf {
            at,
            len,
            value: FieldValue::Hidden { prefix },
            ..
        } = *event
        {
            value[at as usize..][prefix.into()..len as usize].fill(FILLER);
        }
    }
    Some(value)
}
