//! Recognizes frames and PDUs again in later passes, whatever a read filter has dropped.
//!
//! A read filter (`tshark -2 -R`) drops a frame after the first pass has dissected it, and the next frame gets its
//! number. So Wireshark's numbers neither identify nor order the frames of the first pass. The analysis therefore gets
//! the number that a frame has *in the file*, and does not notice the filter. Only links in the protocol tree are
//! converted back to the *shown* numbers.

use std::hash::BuildHasher;

use foldhash::fast::RandomState;
use kraft_analysis::Pdu;
use kraft_protocol::util::PduId;

/// Converts between the numbers of frames in the file and the numbers that Wireshark shows.
///
/// Frames that were dropped before the plugin saw its first frame are not counted.
#[derive(Debug, Default)]
pub(crate) struct FrameNumbers {
    /// The newest frame of the first pass.
    newest: Numbers,
    /// The file offset of that frame, which distinguishes it from a dropped frame with the same shown number.
    newest_offset: i64,
    /// Whether a later pass has seen that frame. Otherwise, nothing tells whether it was dropped.
    is_newest_revisited: bool,
    /// Whether a PDU ends in that frame.
    has_newest_kafka: bool,
    /// Whether any frame with a PDU was dropped.
    has_dropped_kafka: bool,
    /// Each frame that follows a dropped one and is not known to be dropped itself. Empty without a read filter.
    after_drops: Vec<Numbers>,
}

/// The two numbers of one frame.
#[derive(Clone, Copy, Debug, Default)]
struct Numbers {
    shown: u32,
    in_file: u32,
}

impl FrameNumbers {
    /// Returns the number in the file of the frame that the first pass is dissecting. `offset` is its file offset.
    pub(crate) fn visit(&mut self, shown: u32, offset: i64) -> u32 {
        let has_same_number = shown == self.newest.shown;
        if has_same_number && offset == self.newest_offset {
            return self.newest.in_file;
        }

        let dropped = self.newest.in_file - self.newest.shown + u32::from(has_same_number);
        self.newest = Numbers {
            shown,
            in_file: shown + dropped,
        };
        self.newest_offset = offset;
        self.is_newest_revisited = false;
        self.has_dropped_kafka |= has_same_number && self.has_newest_kafka;
        self.has_newest_kafka = false;
        if has_same_number {
            if self.after_drops.last().is_some_and(|last| last.shown == shown) {
                self.after_drops.pop();
            }
            self.after_drops.push(self.newest);
        }
        self.newest.in_file
    }

    /// Records that a PDU ends in the newest frame of the first pass.
    pub(crate) fn mark_kafka(&mut self) {
        self.has_newest_kafka = true;
    }

    /// Returns the number in the file of a frame in a later pass. File offsets are of no use here, because they change
    /// when Wireshark saves the capture.
    pub(crate) fn revisit(&mut self, shown: u32) -> u32 {
        self.is_newest_revisited |= shown == self.newest.shown;
        let drops = self.after_drops.partition_point(|frame| frame.shown <= shown);
        shown + self.dropped_in(drops)
    }

    /// The number that Wireshark shows for a frame of the file. Returns `None` if the frame was or may be dropped.
    pub(crate) fn shown(&self, in_file: u32) -> Option<u32> {
        if !self.has_drops() {
            return Some(in_file);
        }
        if in_file == self.newest.in_file && !self.is_newest_kept() {
            return None;
        }
        let drops = self.after_drops.partition_point(|frame| frame.in_file <= in_file);
        let shown = in_file - self.dropped_in(drops);
        let is_taken = self.after_drops.get(drops).is_some_and(|next| next.shown <= shown);
        if is_taken { None } else { Some(shown) }
    }

    /// The shown number of the last frame that is known to be kept.
    pub(crate) fn last_shown(&self) -> u32 {
        let may_be_dropped = self.has_drops() && !self.is_newest_revisited;
        self.newest.shown - u32::from(may_be_dropped)
    }

    /// Whether the newest frame has passed the read filter. A filter that has kept all PDUs so far is assumed to keep
    /// this frame, too. If it does not, a link has a number after the last frame, but never that of another frame.
    fn is_newest_kept(&self) -> bool {
        self.is_newest_revisited || (self.has_newest_kafka && !self.has_dropped_kafka)
    }

    /// Whether a read filter has dropped any frame.
    pub(crate) fn has_drops(&self) -> bool {
        !self.after_drops.is_empty()
    }

    /// The total number of frames that were dropped before `after_drops[count - 1]`; 0 if `count` is 0.
    fn dropped_in(&self, count: usize) -> u32 {
        match self.after_drops[..count].last() {
            Some(frame) => frame.in_file - frame.shown,
            None => 0,
        }
    }
}

/// A hash of each PDU of the first pass, indexed by its id.
///
/// TCP and TLS find their reassembled data by frame number, so a later pass may get other bytes than the first. To
/// decode those as the recorded PDU would show a wrong API, and possibly a password.
#[derive(Debug, Default)]
pub(crate) struct Fingerprints {
    hasher: RandomState,
    hashes: Vec<u32>,
}

impl Fingerprints {
    /// Records the newest PDU of the first pass.
    pub(crate) fn record(&mut self, id: PduId, pdu: &Pdu) {
        let hash = self.hash(pdu);
        self.hashes.resize(id.0 as usize, 0);
        self.hashes.push(hash);
    }

    /// Whether `pdu` is the one that was recorded with this id.
    pub(crate) fn matches(&self, id: PduId, pdu: &Pdu) -> bool {
        self.hashes.get(id.0 as usize) == Some(&self.hash(pdu))
    }

    fn hash(&self, pdu: &Pdu) -> u32 {
        let origin = (pdu.frame.frame, pdu.connection, pdu.sender as u8);
        self.hasher.hash_one((origin, pdu.length, pdu.captured)) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_converted_whichever_frames_are_dropped() {
        const FRAMES: u32 = 7;
        for pattern in 0..1u32 << (FRAMES - 1) {
            // The last frame is kept.
            let kept: Vec<u32> = (1..=FRAMES).filter(|frame| pattern >> (frame - 1) & 1 == 0).collect();
            let mut numbers = FrameNumbers::default();
            for in_file in 1..=FRAMES {
                let shown = kept.partition_point(|frame| *frame < in_file) as u32 + 1;
                assert_eq!(numbers.visit(shown, in_file.into()), in_file);
                assert_eq!(numbers.visit(shown, in_file.into()), in_file);
            }
            for (shown, in_file) in (1..).zip(&kept) {
                assert_eq!(numbers.revisit(shown), *in_file);
            }
            for in_file in 1..=FRAMES {
                let expected = kept.binary_search(&in_file).ok().map(|index| index as u32 + 1);
                assert_eq!(numbers.shown(in_file), expected, "frame {in_file} of {kept:?}");
            }
        }
    }

    #[test]
    fn under_a_read_filter_the_last_frame_has_no_number_until_it_is_revisited() {
        let mut numbers = FrameNumbers::default();
        for (offset, shown) in (0..).zip([1, 1, 2]) {
            numbers.visit(shown, offset);
        }
        assert_eq!((numbers.shown(3), numbers.last_shown()), (None, 1));
        numbers.revisit(2);
        assert_eq!((numbers.shown(3), numbers.last_shown()), (Some(2), 2));
    }
}
