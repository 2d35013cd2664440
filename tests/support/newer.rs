//! Rewrites captures as a later release of Kafka would send them.

use std::collections::BTreeSet;

use kraft_capture::Reader;
use kraft_protocol::schema::messages::API_VERSIONS_REQUEST;
use kraft_protocol::schema::{self};
use kraft_protocol::util::Direction;

use super::captured::{CapturedPdu, first_pass};
use super::frames::{Frame, pcap};

/// The frames of a capture, and the messages in them that name versions.
pub struct VersionedCapture {
    frames: Vec<Frame>,
    /// The requests with a flexible version, each with its API key.
    requests: Vec<(i16, CapturedPdu)>,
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
            let Some((key, version)) = request.and_then(|id| index.api(id)) else {
                continue;
            };
            if is_request && schema::api(key).is_some_and(|api| api.request.flexible.contains(version)) {
                capture.requests.push((key, pdu));
            } else if !is_request && key == API_VERSIONS_REQUEST.key {
                capture.offers.push(pdu);
            }
        }
        capture
    }

    /// The API keys whose version can be raised.
    pub fn keys(&self) -> BTreeSet<i16> {
        self.requests.iter().map(|(key, _)| *key).collect()
    }

    /// The file in which clients use, and servers offer, a version that is `ahead` of the newest known one. The bodies stay.
    pub fn raised(&self, key: i16, ahead: i16) -> Vec<u8> {
        const VERSION_AT: usize = 6;
        let version = schema::api(key).expect("the API should be known").versions().last + ahead;
        let mut frames = self.frames.clone();
        for (_, request) in self.requests.iter().filter(|(own, _)| *own == key) {
            overwrite(&mut frames, request, VERSION_AT, version);
        }
        for offer in &self.offers {
            // Each entry has the key, the oldest and the newest version. A compact array starts with a byte other than 0.
            let (first, size) = if offer.bytes[10] == 0 { (14, 6) } else { (11, 7) };
            let count = usize::from(offer.bytes[first - 1]) - (size - 6);
            let mut entries = (first..).step_by(size).take(count);
            if let Some(entry) = entries.find(|at| offer.bytes[*at..].starts_with(&key.to_be_bytes())) {
                overwrite(&mut frames, offer, entry + 4, version);
            }
        }
        pcap(&frames)
    }
}

/// Writes a version at an offset of a PDU, if the bytes up to there are in one frame.
fn overwrite(frames: &mut [Frame], pdu: &CapturedPdu, offset: usize, version: i16) {
    let start = &pdu.bytes[..offset + 2];
    for (_, bytes) in frames[..pdu.frame as usize].iter_mut().rev() {
        if let Some(at) = bytes.windows(start.len()).position(|window| window == start) {
            bytes[at + offset..][..2].copy_from_slice(&version.to_be_bytes());
            return;
        }
    }
}
