//! What a reader of captures learns from the reassembly.

use std::net::{IpAddr, SocketAddr};
use std::ops::Range;

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_net::Side;
use kraft_protocol::bytes::{DecompressedBatches, Tape};
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::util::Timestamp;

use super::tls::{Seal, SecretsId};
use crate::file::packet::Packet;

/// Receives each PDU after it was dissected.
pub trait PduObserver {
    /// Processes a PDU, whose fields are on `tape`.
    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis);

    /// The records that have to be decoded for this observer. The default is enough if it reads batches by itself.
    fn wanted_records(&self) -> fn() -> RecordsWanted {
        || RecordsWanted::Metadata
    }

    /// Whether this observer looks up earlier PDUs, so that the analysis must not evict them.
    fn needs_history(&self) -> bool {
        false
    }

    /// Whether this observer shows the topics of a PDU at once, so that their names cannot wait for the end of the capture.
    fn shows_topics(&self, _: &Dissection, _: &Pdu, _: &Analysis) -> bool {
        false
    }

    /// The topic ids inside the records of a PDU that this observer shows.
    fn topic_ids_in_records(&self, _: &Dissection, _: &Pdu, _: &Tape) -> Vec<[u8; 16]> {
        Vec::new()
    }

    /// Whether the analysis may evict departed clients and empty groups. An observer that allows this has to report the
    /// evictions.
    fn evicts_departed(&self) -> bool {
        false
    }

    /// Learns the selected time, before the first packet. Returns whether this observer selects the PDUs itself. It then also
    /// gets the earlier packets, for their names and requests.
    fn select_time(&mut self, _: Range<Timestamp>) -> bool {
        false
    }

    /// Whether this observer needs the packets after the selected time, for the responses to its requests.
    fn awaits_response(&self) -> bool {
        false
    }

    /// Sees each packet, before it is processed.
    fn on_packet(&mut self, _: &Packet) {}

    /// Learns what a frame contains, before any of its PDUs. This is not called for frames of other protocols.
    fn on_frame(&mut self, _: u32, _: FrameContent) {}

    /// Learns that a frame has a DNS message, with its sender and its receiver.
    fn on_dns(&mut self, _: u32, _: &[u8], _: [IpAddr; 2]) {}

    /// Learns which TLS secrets belong to the TCP connection with this index. This may be called for each of its records.
    fn on_secrets(&mut self, _: u32, _: SecretsId) {}

    /// The listener for the bytes of the streams, if this observer has one.
    fn byte_listener(&mut self) -> Option<&mut dyn ByteListener> {
        None
    }
}

/// The kind of traffic in a frame, as a [`PduObserver`] learns it.
#[derive(Clone, Copy, Debug)]
pub enum FrameContent {
    /// A TCP segment.
    Tcp {
        /// Its connection and its sender.
        flow: FlowId,
        /// The host of the client. If the SYN was not captured, the end with the lower port is taken for the server.
        client: IpAddr,
        /// The address and port of the other end.
        server: SocketAddr,
    },
    /// A fragment of an IP datagram.
    Fragment {
        /// The later frame that completes the datagram, and has its content.
        completed_by: u32,
    },
}

/// Learns what the bytes of the TCP streams are. For a listener, TLS on any port is followed, also without its secrets.
pub trait ByteListener {
    /// Learns about the bytes that begin at a place.
    fn on_bytes(&mut self, place: StreamPlace, bytes: StreamBytes);

    /// Where the analysis leaves the records that it decompresses for the next PDU.
    fn decompressed(&mut self) -> &mut DecompressedBatches;
}

/// Bytes of a stream whose kind is known.
pub enum StreamBytes<'a> {
    /// A PDU that was just dissected, with its fields.
    Pdu(&'a Dissection, &'a Pdu<'a>, &'a Tape),
    /// The start of a PDU that may never be completed.
    PduStart(&'a [u8]),
    /// Decrypted data that is not Kafka.
    OtherProtocol(&'a [u8]),
    /// A reassembled TLS record.
    TlsRecord(&'a [u8]),
    /// A TLS record that was decrypted.
    OpenedRecord {
        /// Encrypts other content for the same place.
        seal: Seal,
        content: &'a [u8],
        /// The sequence number of the content, if that is application data.
        data_sequence: Option<u32>,
    },
}

impl<'a> StreamBytes<'a> {
    /// The bytes themselves.
    pub(crate) const fn content(&self) -> &'a [u8] {
        match *self {
            StreamBytes::Pdu(_, pdu, _) => pdu.captured,
            StreamBytes::PduStart(content)
            | StreamBytes::OtherProtocol(content)
            | StreamBytes::TlsRecord(content)
            | StreamBytes::OpenedRecord { content, .. } => content,
        }
    }
}

/// One direction of a TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FlowId {
    /// The index of the connection. Connections are numbered in the order of their first frames.
    pub stream: u32,
    /// The side that sends in this direction.
    pub sender: Side,
}

/// A byte of a flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StreamPlace {
    pub(crate) flow: FlowId,
    /// The sequence number of the byte: that of TCP, or with `is_decrypted` that which the decryptor has given to it.
    pub(crate) sequence: u32,
    pub(crate) is_decrypted: bool,
}
