//! Takes a pcapng file with TLS secrets apart, and damages its packets.

use std::collections::BTreeMap;

use data_encoding::HEXLOWER_PERMISSIVE;
use etherparse::{SlicedPacket, TransportSlice};
use kraft_capture::{Reader, report_from};
use kraft_protocol::object_tree::Value;
use kraft_report::{NotRead, Report};
use memchr::memmem;

use super::recordings::read_capture;

const SECRETS_BLOCK: u32 = 10;
const PACKET_BLOCK: u32 = 6;
/// The offsets in an Enhanced Packet Block of the captured length, and of the packet.
const CAPTURED_LENGTH: usize = 20;
const PACKET_DATA: usize = 28;
/// The length in bytes of the headers of Ethernet, IPv4, and TCP with timestamps.
const HEADERS: usize = 66;

fn number_at(block: &[u8], offset: usize) -> u32 {
    u32::from_le_bytes(*block[offset..].first_chunk().expect("the block should be whole"))
}

/// A little-endian pcapng block whose body has these `words`, and then these `bytes`.
pub fn pcapng_block(kind: u32, words: &[u32], bytes: &[u8]) -> Vec<u8> {
    let mut body: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
    body.extend(bytes);
    body.resize(body.len().next_multiple_of(4), 0);
    let length = (12 + body.len() as u32).to_le_bytes();
    [&kind.to_le_bytes()[..], &length, &body, &length].concat()
}

/// The parts of a little-endian pcapng file.
#[derive(Clone, Default)]
pub struct SecretsCapture {
    /// The blocks that describe the section and its interfaces.
    pub head: Vec<u8>,
    /// The block of each packet.
    pub packets: Vec<Vec<u8>>,
    /// The content of all Decryption Secrets Blocks.
    pub key_log: String,
}

impl SecretsCapture {
    /// Takes a whole file apart.
    pub fn parse(mut file: &[u8]) -> SecretsCapture {
        let mut capture = SecretsCapture::default();
        while !file.is_empty() {
            let (block, rest) = file.split_at(number_at(file, 4) as usize);
            match number_at(block, 0) {
                SECRETS_BLOCK => {
                    capture.key_log += &String::from_utf8_lossy(&block[16..][..number_at(block, 12) as usize]);
                }
                PACKET_BLOCK => capture.packets.push(block.to_vec()),
                _ => capture.head.extend(block),
            }
            file = rest;
        }
        capture
    }

    /// The file without its Decryption Secrets Blocks.
    pub fn without_secrets(&self) -> Vec<u8> {
        [self.head.clone(), self.packets.concat()].concat()
    }

    /// The file with its secrets after this number of packets.
    pub fn with_secrets_after(&self, packets: usize) -> Vec<u8> {
        let words = [u32::from_be_bytes(*b"TLSK"), self.key_log.len() as u32];
        let secrets = pcapng_block(SECRETS_BLOCK, &words, self.key_log.as_bytes());
        let (before, after) = self.packets.split_at(packets);
        [self.head.clone(), before.concat(), secrets, after.concat()].concat()
    }

    /// Splits a capture of Ethernet frames into its TCP connections that have secrets, each with only its own lines of the key log.
    pub fn connections(&self) -> Vec<SecretsCapture> {
        let mut packets_by_ports = BTreeMap::<[u16; 2], Vec<Vec<u8>>>::new();
        for block in &self.packets {
            let packet = SlicedPacket::from_ethernet(&block[PACKET_DATA..]).expect("the packet should be whole");
            if let Some(TransportSlice::Tcp(tcp)) = packet.transport {
                let mut ports = [tcp.source_port(), tcp.destination_port()];
                ports.sort();
                packets_by_ports.entry(ports).or_default().push(block.clone());
            }
        }

        let mut connections = Vec::new();
        for packets in packets_by_ports.into_values() {
            let bytes = packets.concat();
            // The second word of a line is from the handshake: the client's random number, or the start of its encrypted secret.
            let is_own = |line: &&str| {
                let id = line
                    .split(' ')
                    .nth(1)
                    .and_then(|id| HEXLOWER_PERMISSIVE.decode(id.as_bytes()).ok());
                id.is_some_and(|id| memmem::find(&bytes, &id).is_some())
            };
            let key_log: String = self.key_log.split_inclusive('\n').filter(is_own).collect();
            if !key_log.is_empty() {
                let head = self.head.clone();
                connections.push(SecretsCapture { head, packets, key_log });
            }
        }
        connections
    }

    /// Drops, corrupts, truncates or delays a packet with a payload. Any numbers are valid.
    pub fn damage(&mut self, kind: usize, packet: usize, byte: usize) {
        /// A SYN has up to this many more bytes of options.
        const SYN_OPTIONS: usize = 8;

        let payload_length = |block: &[u8]| (number_at(block, CAPTURED_LENGTH) as usize).saturating_sub(HEADERS);
        let mut indexes = Vec::from_iter(0..self.packets.len() - 1);
        indexes.retain(|index| payload_length(&self.packets[*index]) > SYN_OPTIONS);
        if indexes.is_empty() {
            return;
        }
        let index = indexes[packet % indexes.len()];
        let block = &mut self.packets[index];
        let offset = HEADERS + byte % payload_length(block);
        match kind % 4 {
            0 => _ = self.packets.remove(index),
            1 => block[PACKET_DATA + offset] ^= 1 << (kind / 4 % 8),
            2 => block[CAPTURED_LENGTH..][..4].copy_from_slice(&(offset as u32).to_le_bytes()),
            _ => self.packets.swap(index, index + 1),
        }
    }

    /// The value of each record that can be read, and what cannot.
    pub fn read_values(&self) -> (Vec<Value>, Vec<NotRead>) {
        let file = self.with_secrets_after(0);
        let reader = Reader::new().stream("", &file[..]).allow_incomplete();
        let mut records = reader.records().expect("the file should be a capture");
        let values = records.by_ref().map(|record| record.payload).collect();
        (values, records.not_read())
    }
}

/// A capture with all supported cipher suites, and its secrets.
pub const VARIETY: &str = "captures/tls/variety.pcapng";
/// The number of records in [`VARIETY`].
pub const VARIETY_RECORDS: usize = 378;
/// 100 records on a port that is not known to be Kafka's.
pub const ON_OTHER_PORT: &str = "captures/records/tls-java-with-keys.pcapng";

/// The parts of a capture in the repository.
pub fn parts_of(path: &str) -> SecretsCapture {
    SecretsCapture::parse(&read_capture(path))
}

/// The report of a capture that has its secrets before its packets.
pub fn report_of(capture: &SecretsCapture) -> Report {
    report_from(&capture.with_secrets_after(0)[..]).expect("it is a capture")
}
