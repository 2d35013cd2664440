//! Reassembles IP datagrams from their fragments, with bounded memory.
//!
//! etherparse's `IpDefragPool` has no limit, and knows neither truncated fragments nor those that were captured twice.

use std::net::IpAddr;

use etherparse::IpNumber;
use etherparse::defrag::{IpDefragBuf, IpDefragError};
use hashlink::LinkedHashMap;

use super::layers::{IpFragment, IpPayload};

/// The maximum number of datagrams in the table, each of up to 64 kB. The fragments of a datagram are sent back to
/// back. A longer wait would make it likelier that they are mixed with those of a later datagram with the same id.
const MAX_DATAGRAMS: usize = 256;

/// A datagram is given up after this many frames. A sender uses an IPv4 id again after 65,536 packets.
const MAX_FRAME_DISTANCE: u32 = 30_000;

/// The maximum number of separate parts of a datagram. Each one takes time when a fragment is added.
const MAX_SECTIONS: usize = 64;

/// A datagram within this many frames of the start or the end of the capture may have fragments outside of it.
const EDGE_FRAMES: u32 = 4;

/// The values that the fragments of a datagram have in common (RFC 791).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct DatagramKey {
    source: IpAddr,
    destination: IpAddr,
    protocol: IpNumber,
    id: u32,
}

/// The payload of an IP datagram that was fragmented.
#[derive(Debug)]
pub(crate) struct Datagram {
    key: DatagramKey,
    /// The bytes before the first one that is not in the capture.
    captured: Vec<u8>,
    /// The length on the wire in bytes, as far as the fragments show it.
    length: usize,
}

impl Datagram {
    pub(crate) fn payload(&self) -> IpPayload<'_> {
        IpPayload {
            source: self.key.source,
            destination: self.key.destination,
            id: if self.key.source.is_ipv4() {
                self.key.id as u16
            } else {
                0
            },
            protocol: self.key.protocol,
            captured: &self.captured,
            length: self.length,
        }
    }

    /// The number of bytes at the end that are not in the capture.
    pub(crate) fn truncated_bytes(&self) -> usize {
        self.length - self.captured.len()
    }
}

/// The fragments of one datagram.
#[derive(Debug)]
struct FragmentSet {
    /// The bytes that a snap length has cut off are zeros in this buffer.
    buffer: IpDefragBuf,
    /// The offset of the first byte that a snap length has cut off, or `usize::MAX`.
    cut_at: usize,
    first_frame: u32,
    last_frame: u32,
    /// The frames of the fragments, until the datagram is complete.
    frames: Vec<u32>,
}

impl FragmentSet {
    fn new(protocol: IpNumber, frame: u32) -> FragmentSet {
        FragmentSet {
            buffer: IpDefragBuf::new(protocol, Vec::new(), Vec::new()),
            cut_at: usize::MAX,
            first_frame: frame,
            last_frame: frame,
            frames: Vec::new(),
        }
    }

    /// Whether a fragment with the same key can belong to this datagram, as opposed to a later one.
    fn accepts(&self, fragment: &IpFragment) -> bool {
        let start = usize::from(fragment.offset.byte_offset());
        let end = start.saturating_add(fragment.payload.length);
        let ends_too_early = fragment.is_last && end < self.buffer.data().len();
        let ends_too_late = self.buffer.end().is_some_and(|known_end| end > known_end.into());
        if ends_too_early || ends_too_late || self.buffer.sections().len() > MAX_SECTIONS {
            return false;
        }

        let captured = fragment.payload.captured;
        let comparable_end = self.cut_at.min(start + captured.len());
        self.buffer.sections().iter().all(|section| {
            let from = start.max(section.start.into());
            let to = comparable_end.min(section.end.into());
            from >= to || self.buffer.data()[from..to] == captured[from - start..to - start]
        })
    }

    fn add(&mut self, fragment: &IpFragment, frame: u32) -> Result<(), IpDefragError> {
        let IpPayload { captured, length, .. } = fragment.payload;
        self.last_frame = frame;
        if captured.len() == length {
            return self.buffer.add(fragment.offset, !fragment.is_last, captured);
        }
        // The buffer rejects a fragment of 64 kB, so a larger one need not be filled.
        let mut filled = vec![0; length.min(1 << 16).max(captured.len())];
        filled[..captured.len()].copy_from_slice(captured);
        self.buffer.add(fragment.offset, !fragment.is_last, &filled)?;
        let cut_at = usize::from(fragment.offset.byte_offset()) + captured.len();
        self.cut_at = self.cut_at.min(cut_at);
        Ok(())
    }

    /// The number of bytes before the first missing fragment.
    fn contiguous_length(&self) -> usize {
        let first = self.buffer.sections().iter().find(|section| section.start == 0);
        first.map_or(0, |section| section.end.into())
    }

    fn to_datagram(&self, key: DatagramKey) -> Datagram {
        let data = self.buffer.data();
        Datagram {
            key,
            captured: data[..self.contiguous_length().min(self.cut_at)].to_vec(),
            length: data.len(),
        }
    }
}

/// The most recent fragmented datagrams.
#[derive(Debug, Default)]
pub(crate) struct FragmentTable {
    /// Oldest first. Complete datagrams stay, so that a copy of one of their fragments does not start a new one.
    datagrams: LinkedHashMap<DatagramKey, FragmentSet>,
    /// The datagrams that were given up although they were incomplete. The caller removes them.
    pub(crate) incomplete: Vec<Datagram>,
    /// The earlier frames of the datagrams that were completed. The caller removes them.
    pub(crate) joined_frames: Vec<u32>,
}

impl FragmentTable {
    /// Adds a fragment. Returns the datagram if this fragment completes it; Wireshark shows it in the same frame.
    pub(crate) fn add(&mut self, fragment: &IpFragment, frame: u32) -> Option<Datagram> {
        let key = DatagramKey {
            source: fragment.payload.source,
            destination: fragment.payload.destination,
            protocol: fragment.payload.protocol,
            id: fragment.id,
        };
        while let Some((&oldest, fragments)) = self.datagrams.front() {
            if self.datagrams.len() <= MAX_DATAGRAMS && frame - fragments.first_frame <= MAX_FRAME_DISTANCE {
                break;
            }
            self.evict(oldest);
        }
        if self
            .datagrams
            .get(&key)
            .is_some_and(|fragments| !fragments.accepts(fragment))
        {
            self.evict(key);
        }

        if !self.datagrams.contains_key(&key) {
            self.datagrams.insert(key, FragmentSet::new(key.protocol, frame));
        }
        let fragments = self.datagrams.get_mut(&key)?;
        if fragments.buffer.is_complete() {
            return None;
        }
        // An invalid fragment leaves its datagram incomplete.
        fragments.add(fragment, frame).ok()?;
        if !fragments.buffer.is_complete() {
            fragments.frames.push(frame);
            return None;
        }
        self.joined_frames.extend(std::mem::take(&mut fragments.frames));
        Some(fragments.to_datagram(key))
    }

    /// Gives up all datagrams at the end of the capture.
    pub(crate) fn finish(&mut self, last_frame: u32) {
        while let Some((&key, fragments)) = self.datagrams.front() {
            let continues_after_capture =
                fragments.buffer.end().is_none() && last_frame - fragments.last_frame < EDGE_FRAMES;
            if continues_after_capture {
                self.datagrams.remove(&key);
            } else {
                self.evict(key);
            }
        }
    }

    fn evict(&mut self, key: DatagramKey) {
        let Some(fragments) = self.datagrams.remove(&key) else {
            return;
        };
        let began_before_capture = fragments.contiguous_length() == 0 && fragments.first_frame <= EDGE_FRAMES;
        if !fragments.buffer.is_complete() && !began_before_capture {
            self.incomplete.push(fragments.to_datagram(key));
        }
    }
}
