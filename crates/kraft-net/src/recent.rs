//! Remembers the packets that were captured recently, so that their copies can be recognized.

use kraft_protocol::util::Timestamp;

/// The number of packets that are remembered, as a power of two. Copies from two interfaces are next to each other, or
/// one batch of the capture program apart.
const SLOT_BITS: u32 = 14;

/// A hash of the parts of a packet that are the same in all its copies.
///
/// The hash function has no random seed, because Wireshark and the offline reader have to forget the same packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Fingerprint(u64);

impl Fingerprint {
    /// This fingerprint with one more value in it.
    #[must_use]
    pub(crate) const fn with(self, value: u64) -> Fingerprint {
        /// 2^64 divided by the golden ratio (Fibonacci hashing). The high bits of a product depend on all input bits.
        const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;
        Fingerprint((self.0.rotate_left(29) ^ value).wrapping_mul(MULTIPLIER))
    }

    const fn slot(self) -> usize {
        (self.0 >> (u64::BITS - SLOT_BITS)) as usize
    }

    /// The eight bits below those of the slot.
    const fn tag(self) -> u8 {
        (self.0 >> (u64::BITS - SLOT_BITS - u8::BITS)) as u8
    }
}

/// The first copy of a packet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecentPacket {
    /// The hash of its header.
    pub(crate) fingerprint: Fingerprint,
    /// When it was captured.
    pub(crate) time: Timestamp,
    /// The index of its TCP stream.
    pub(crate) stream: u32,
}

/// A direct-mapped cache of packets: each one replaces the packet that had its slot.
#[derive(Debug, Default)]
pub(crate) struct RecentPackets {
    /// Empty until the first packet.
    slots: Vec<Option<RecentPacket>>,
    /// The tag of each slot. They rule out most packets, and are small enough to stay in the CPU's cache.
    tags: Vec<u8>,
}

impl RecentPackets {
    /// The packet with this fingerprint. Returns `None` if there was none, or if it was replaced.
    pub(crate) fn get(&self, fingerprint: Fingerprint) -> Option<RecentPacket> {
        if *self.tags.get(fingerprint.slot())? != fingerprint.tag() {
            return None;
        }
        self.slots[fingerprint.slot()].filter(|packet| packet.fingerprint == fingerprint)
    }

    /// Remembers a packet.
    pub(crate) fn insert(&mut self, packet: RecentPacket) {
        if self.slots.is_empty() {
            self.slots = vec![None; 1 << SLOT_BITS];
            self.tags = vec![0; 1 << SLOT_BITS];
        }
        self.tags[packet.fingerprint.slot()] = packet.fingerprint.tag();
        self.slots[packet.fingerprint.slot()] = Some(packet);
    }
}
