//! Collects in the first pass what the later ones need.

use std::io;
use std::net::IpAddr;

use foldhash::HashMap;
use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::redact::MessageCleaner;
use kraft_report::{TappedPdu, UnfilteredTap};
use pcap_file::DataLink;

use super::connection_map::ConnectionMap;
use super::kept_names;
use super::redact::RedactionStage;
use super::replay::{FrameSelection, fingerprint};
use super::selection::ExtractTarget;
use crate::file::packet::Packet;
use crate::stream::observer::ByteListener;
use crate::stream::observer::{FrameContent, PduObserver};
use crate::stream::tls::SecretsId;

/// The observer of the first pass.
#[derive(Default)]
pub(crate) struct ExtractPlanner {
    pub(super) tap: UnfilteredTap,
    pub(super) map: ConnectionMap,
    /// The [`fingerprint`] of each frame.
    pub(super) fingerprints: Vec<u32>,
    /// The TLS secrets, by the index of their TCP connection.
    secrets: HashMap<u32, SecretsId>,
    /// `None` if payloads are kept.
    pub(super) redactor: Option<RedactionStage>,
    /// Whether a frame is an exported PDU, in which the redactor would find nothing to overwrite.
    pub(super) has_exported_pdu: bool,
}

impl ExtractPlanner {
    /// Without a `cleaner`, the packets are copied. With one, this fails if no temporary file can be created.
    pub(crate) fn new(
        target: &ExtractTarget,
        mut cleaner: Option<MessageCleaner>,
        threads: usize,
    ) -> io::Result<ExtractPlanner> {
        if let (ExtractTarget::Names(names), Some(cleaner)) = (target, &mut cleaner) {
            kept_names::keep_selected(names, &mut cleaner.pseudonyms);
        }
        Ok(ExtractPlanner {
            redactor: cleaner
                .map(|cleaner| RedactionStage::new(cleaner, threads))
                .transpose()?,
            ..ExtractPlanner::default()
        })
    }

    /// The TLS secrets of each selected connection that has any.
    pub(super) fn secrets_of(&self, selection: &FrameSelection) -> Vec<SecretsId> {
        let all = self.secrets.iter();
        let selected = all.filter(|(stream, _)| selection.contains(Some(**stream)));
        selected.map(|(_, secrets)| *secrets).collect()
    }
}

impl PduObserver for ExtractPlanner {
    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        self.map.add_kafka_frame(pdu.frame.frame);
        self.map.add_sasl_user(dissection, pdu, tape);
        if let Some(tapped) = TappedPdu::new(dissection, pdu, tape, analysis.state()) {
            self.tap.add_pdu(&tapped, analysis);
            self.map.add_pdu(&tapped, dissection, pdu, tape, analysis.state());
        }
    }

    fn wanted_records(&self) -> fn() -> RecordsWanted {
        || RecordsWanted::MetadataLog
    }

    fn byte_listener(&mut self) -> Option<&mut dyn ByteListener> {
        Some(self.redactor.as_mut()?)
    }

    fn on_packet(&mut self, packet: &Packet) {
        self.fingerprints.push(fingerprint(packet));
        self.has_exported_pdu |= packet.link == DataLink::WIRESHARK_UPPER_PDU;
        if let Some(redactor) = &mut self.redactor {
            redactor.now = packet.time;
        }
    }

    fn on_frame(&mut self, frame: u32, content: FrameContent) {
        self.map.add_frame(frame, content);
    }

    fn on_dns(&mut self, frame: u32, message: &[u8], hosts: [IpAddr; 2]) {
        self.map.add_dns(frame, message, hosts);
    }

    fn on_secrets(&mut self, stream: u32, secrets: SecretsId) {
        self.secrets.insert(stream, secrets);
    }
}
