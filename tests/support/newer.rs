//! Rewrites captures as a later release of Kafka would send them.

use std::collections::BTreeSet;

use kraft_capture::Reader;
use kraft_protocol::schema::messages::{API_VERSIONS_REQUEST, ENVELOPE_REQUEST};
use kraft_protocol::schema::{self, ApiVersion};
use kraft_protocol::util::Direction;

use super::captured::{CapturedPdu, first_pass};
use super::frames::{Frame, pcap};

/// The frames of a capture, and the messages in them that name versions.
pub struct VersionedCapture {
    frames: Vec<Frame>,
    /// The requests with a flexible version, each with its API key and version.
    requests: Vec<((i16, i16), CapturedPdu)>,
    /// The ApiVersions responses.
    offers: Vec<CapturedPdu>,
}

impl VersionedCapture {
    /// Finds those messages.
    pub fn new(frames: Vec<Frame>) -> VersionedCapture {
        let (pdus, analysis) = first_pass(Reader::new().stream("capture", &pcap(&frames)[..]));
        let index = &analysis.state().capture.pdus;
        let mut capture = VersionedCapture {
            frames,
            requests: Vec::new(),
            offers: Vec::new(),
        };
        for (pdu, id) in pdus {
            let Some(id) = id else { continue };
            let is_request = index.direction(id) == Some(Direction::Request);
            let request = if is_request { Some(id) } else { index.counterpart_id(id) };
            let Some(ApiVersion { key, version }) = request.and_then(|id| index.api(id)) else {
                continue;
            };
            if is_request && schema::api(key).is_some_and(|api| api.request.flexible.contains(version)) {
                capture.requests.push(((key, version), pdu));
            } else if !is_request && key == API_VERSIONS_REQUEST.key {
                capture.offers.push(pdu);
            }
        }
        capture
    }

    /// The API keys whose version can be raised.
    pub fn keys(&self) -> BTreeSet<i16> {
        self.requests.iter().map(|((key, _), _)| *key).collect()
    }

    /// The file in which clients use, and servers offer, a version that is `ahead` of the newest known one. The bodies stay.
    pub fn raised(&self, key: i16, ahead: i16) -> Vec<u8> {
        let mut frames = self.frames.clone();
        self.raise(&mut frames, key, ahead, i16::MIN);
        pcap(&frames)
    }

    /// The file in which each request that has the newest known version has the next one, so that all bodies fit.
    pub fn of_next_release(&self) -> Vec<u8> {
        let mut frames = self.frames.clone();
        // The message in an Envelope would keep its version.
        for key in self.keys().into_iter().filter(|key| *key != ENVELOPE_REQUEST.key) {
            self.raise(&mut frames, key, 1, newest_version(key));
        }
        pcap(&frames)
    }

    /// The file in which only the first request of each connection has its client id, as KIP-1313 allows. Each request must be
    /// alone in its frame. The sequence numbers stay, because the id becomes an unknown tagged field of the same length.
    pub fn with_null_client_ids(&self) -> Vec<u8> {
        const CLIENT_ID_AT: usize = 12;
        let mut frames = self.frames.clone();
        let mut connections = BTreeSet::new();
        for (_, request) in &self.requests {
            let length = request.bytes[CLIENT_ID_AT + 1];
            if connections.insert((request.source, request.destination)) || length < 2 {
                continue;
            }
            let mut rest = vec![0xff, 0xff, 1, 99, length - 2];
            rest.resize(3 + usize::from(length), 0);
            overwrite(&mut frames, request, CLIENT_ID_AT, &rest);
        }
        pcap(&frames)
    }

    /// Raises the requests of an API that have at least the version `from`.
    fn raise(&self, frames: &mut [Frame], key: i16, ahead: i16, from: i16) {
        const VERSION_AT: usize = 6;
        let version = (newest_version(key) + ahead).to_be_bytes();
        for (_, request) in self.requests.iter().filter(|(api, _)| api.0 == key && api.1 >= from) {
            overwrite(frames, request, VERSION_AT, &version);
        }
        for offer in &self.offers {
            // Each entry has the key, the oldest and the newest version. A compact array starts with a byte other than 0.
            let (first, size) = if offer.bytes[10] == 0 { (14, 6) } else { (11, 7) };
            let count = usize::from(offer.bytes[first - 1]) - (size - 6);
            let mut entries = (first..).step_by(size).take(count);
            if let Some(entry) = entries.find(|at| offer.bytes[*at..].starts_with(&key.to_be_bytes())) {
                let offered = i16::from_be_bytes([offer.bytes[entry + 4], offer.bytes[entry + 5]]);
                if offered >= from {
                    overwrite(frames, offer, entry + 4, &version);
                }
            }
        }
    }
}

fn newest_version(key: i16) -> i16 {
    schema::api(key).expect("the API should be known").versions().last
}

/// Writes bytes at an offset of a PDU, if the bytes up to there are in one frame. The header tells where the PDU starts.
fn overwrite(frames: &mut [Frame], pdu: &CapturedPdu, offset: usize, new: &[u8]) {
    let start = &pdu.bytes[..pdu.bytes.len().min(12)];
    for (_, bytes) in frames[..pdu.frame as usize].iter_mut().rev() {
        if let Some(at) = bytes.windows(start.len()).position(|window| window == start) {
            if let Some(old) = bytes.get_mut(at + offset..at + offset + new.len()) {
                old.copy_from_slice(new);
            }
            return;
        }
    }
}
