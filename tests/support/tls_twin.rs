//! Encrypts the Kafka connections of a recording with TLS 1.3, and keeps the time of each packet.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Write;

use aes_gcm::{AeadInOut, Aes128Gcm, KeyInit};
use data_encoding::HEXLOWER;
use etherparse::{Ipv4Header, NetHeaders, PacketHeaders, TcpHeader, TransportHeader};
use hmac::{Hmac, Mac};
use sha2::Sha256;

use super::encrypted::{client_hello, record};
use super::frames::{ETHERNET_HEADER_LEN, Frame};

const ALERT: u8 = 21;
const HANDSHAKE: u8 = 22;
const APPLICATION_DATA: u8 = 23;
const CLIENT: usize = 0;
const SERVER: usize = 1;

/// The labels of the secrets. All bytes of a secret are the index of its label, in each connection.
const LABELS: [&str; 4] = [
    "CLIENT_TRAFFIC_SECRET_0",
    "SERVER_TRAFFIC_SECRET_0",
    "CLIENT_HANDSHAKE_TRAFFIC_SECRET",
    "SERVER_HANDSHAKE_TRAFFIC_SECRET",
];

/// An encrypted recording.
#[derive(Default)]
pub struct TlsTwin {
    /// The encrypted frames.
    pub frames: Vec<Frame>,
    /// The secrets of all connections, in the format of `SSLKEYLOGFILE`.
    pub key_log: String,
}

/// The choices of the TLS libraries.
#[derive(Clone, Copy, Debug, Default)]
pub struct TwinOptions {
    /// The application protocol that the clients offer.
    pub alpn: Option<&'static str>,
    /// The number of records with the server's certificate.
    pub certificate_records: u64,
    /// Whether a server that closes first only sends `close_notify`, so that the first FIN is the client's.
    pub has_close_notify: bool,
    /// Whether the connections that do not begin with a Kafka request are encrypted, too.
    pub encrypts_all: bool,
}

/// One direction of a connection.
#[derive(Default)]
struct Half {
    records: u64,
    /// The number of bytes that TLS has added before each sequence number of the plaintext.
    overhead: BTreeMap<u32, u32>,
    has_closed: bool,
}

impl Half {
    fn translate(&self, sequence: u32) -> u32 {
        let overhead = self.overhead.range(..=sequence).map(|(_, bytes)| bytes).sum();
        sequence.wrapping_add(overhead)
    }
}

/// A TCP segment over IPv4.
#[derive(Clone)]
struct Segment<'a> {
    frame: &'a Frame,
    ip: Ipv4Header,
    tcp: TcpHeader,
    payload: Vec<u8>,
}

impl Segment<'_> {
    fn parse(frame: &Frame) -> Option<Segment<'_>> {
        let headers = PacketHeaders::from_ethernet_slice(&frame.1).ok()?;
        let (NetHeaders::Ipv4(ip, _), TransportHeader::Tcp(tcp)) = (headers.net?, headers.transport?) else {
            return None;
        };
        let payload = headers.payload.slice().to_vec();
        Some(Segment {
            frame,
            ip,
            tcp,
            payload,
        })
    }

    fn to_frame(&self) -> Frame {
        let (time, original) = self.frame;
        let mut ip = self.ip.clone();
        ip.set_payload_len(self.tcp.header_len() + self.payload.len()).unwrap();
        let parts = [
            &original[..ETHERNET_HEADER_LEN],
            &ip.to_bytes(),
            &self.tcp.to_bytes(),
            &self.payload,
        ];
        (*time, parts.concat())
    }

    /// Turns the segment into the response of its receiver.
    fn respond(&mut self, payload: Vec<u8>) {
        let end = self.tcp.sequence_number + self.payload.len() as u32;
        self.tcp.sequence_number = std::mem::replace(&mut self.tcp.acknowledgment_number, end);
        std::mem::swap(&mut self.tcp.source_port, &mut self.tcp.destination_port);
        std::mem::swap(&mut self.ip.source, &mut self.ip.destination);
        self.payload = payload;
    }
}

impl TlsTwin {
    /// Encrypts each connection that begins with a Kafka request. The recording must have no retransmissions.
    pub fn of(frames: &[Frame], options: TwinOptions) -> TlsTwin {
        let mut twin = TlsTwin::default();
        // By the port of the client.
        let mut connections: HashMap<u16, [Half; 2]> = HashMap::new();
        for frame in frames {
            let Some(segment) = Segment::parse(frame) else {
                twin.frames.push(frame.clone());
                continue;
            };
            if let Some(halves) = connections.get_mut(&segment.tcp.source_port) {
                twin.add_encrypted(segment, CLIENT, halves, options);
            } else if let Some(halves) = connections.get_mut(&segment.tcp.destination_port) {
                twin.add_encrypted(segment, SERVER, halves, options);
            } else if segment.payload.starts_with(&[0, 0]) || (options.encrypts_all && !segment.payload.is_empty()) {
                let halves = connections.entry(segment.tcp.source_port).or_default();
                twin.add_handshake(&segment, halves, options);
                twin.add_encrypted(segment, CLIENT, halves, options);
            } else {
                twin.frames.push(frame.clone());
            }
        }
        twin
    }

    fn add_handshake(&mut self, request: &Segment, halves: &mut [Half; 2], options: TwinOptions) {
        const RANDOM: std::ops::Range<usize> = 11..43;
        /// No session id, `TLS_AES_128_GCM_SHA256`, no compression, and TLS 1.3 in `supported_versions`.
        const CHOICES: [u8; 12] = [0, 0x13, 1, 0, 0, 6, 0, 43, 0, 2, 3, 4];

        let mut hello = client_hello(options.alpn);
        hello[RANDOM][..2].copy_from_slice(&request.tcp.source_port.to_be_bytes());
        let random = HEXLOWER.encode(&hello[RANDOM]);
        for (index, label) in (0..).zip(LABELS) {
            let _ = writeln!(self.key_log, "{label} {random} {}", HEXLOWER.encode(&[index; 32]));
        }

        let finished = [&[20, 0, 0, 32][..], &[0; 32]].concat();
        let mut of_server = record(HANDSHAKE, &[&[2, 0, 0, 46][..], &[3; 34], &CHOICES].concat());
        for number in 0..options.certificate_records {
            of_server.extend(seal(2 + SERVER, number, HANDSHAKE, &[0; 512]));
        }
        of_server.extend(seal(2 + SERVER, options.certificate_records, HANDSHAKE, &finished));
        let of_client = seal(2 + CLIENT, 0, HANDSHAKE, &finished);
        halves[CLIENT]
            .overhead
            .insert(request.tcp.sequence_number, (hello.len() + of_client.len()) as u32);
        halves[SERVER]
            .overhead
            .insert(request.tcp.acknowledgment_number, of_server.len() as u32);

        let mut segment = request.clone();
        segment.tcp.set_options(&[]).unwrap();
        segment.payload = hello;
        self.frames.push(segment.to_frame());
        for flight in [of_server, of_client] {
            segment.respond(flight);
            self.frames.push(segment.to_frame());
        }
    }

    fn add_encrypted(&mut self, mut segment: Segment, sender: usize, halves: &mut [Half; 2], options: TwinOptions) {
        const MAX_PLAINTEXT: usize = 16 << 10;
        const CLOSE_NOTIFY: [u8; 2] = [1, 0];

        let tcp = &mut segment.tcp;
        let notifies = options.has_close_notify && tcp.fin && sender == SERVER && !halves[CLIENT].has_closed;
        tcp.acknowledgment_number = halves[1 - sender].translate(tcp.acknowledgment_number);
        let half = &mut halves[sender];
        half.has_closed |= tcp.fin;

        let mut records = Vec::new();
        for plaintext in segment.payload.chunks(MAX_PLAINTEXT) {
            records.extend(seal(sender, half.records, APPLICATION_DATA, plaintext));
            half.records += 1;
        }
        let mut replaced = segment.payload.len() as u32;
        if notifies {
            records.extend(seal(sender, half.records, ALERT, &CLOSE_NOTIFY));
            tcp.fin = false;
            replaced += 1;
        }
        if replaced > 0 {
            half.overhead
                .insert(tcp.sequence_number + replaced, records.len() as u32 - replaced);
        }
        tcp.sequence_number = half.translate(tcp.sequence_number);
        segment.payload = records;
        self.frames.push(segment.to_frame());
    }
}

/// Encrypts a record with the secret that has this index in [`LABELS`] (RFC 8446, 5.2).
fn seal(secret: usize, number: u64, content_type: u8, content: &[u8]) -> Vec<u8> {
    const TAG_LENGTH: usize = 16;

    let key: [u8; 16] = expand_label(secret, "tls13 key");
    let mut nonce: [u8; 12] = expand_label(secret, "tls13 iv");
    for (byte, mask) in nonce[4..].iter_mut().zip(number.to_be_bytes()) {
        *byte ^= mask;
    }

    let mut sealed = record(APPLICATION_DATA, &[content, &[content_type], &[0; TAG_LENGTH]].concat());
    let (header, body) = sealed.split_at_mut(5);
    let (text, tag) = body.split_at_mut(content.len() + 1);
    let cipher = Aes128Gcm::new(&key.into());
    tag.copy_from_slice(
        &cipher
            .encrypt_inout_detached(&nonce.into(), header, text.into())
            .unwrap(),
    );
    sealed
}

/// HKDF-Expand-Label without a context (RFC 8446, 7.1).
fn expand_label<const N: usize>(secret: usize, label: &str) -> [u8; N] {
    let mut mac = Hmac::<Sha256>::new_from_slice(&[secret as u8; 32]).unwrap();
    mac.update(&[&[0, N as u8, label.len() as u8], label.as_bytes(), &[0, 1]].concat());
    mac.finalize().into_bytes()[..N].try_into().unwrap()
}
