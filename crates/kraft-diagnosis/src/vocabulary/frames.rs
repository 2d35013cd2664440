//! The frames in which something has occurred. The count of an entry and its filter are both made from them, so they agree.

use std::ops::RangeInclusive;

use kraft_protocol::util::{FrameRef, limits};
use smallvec::SmallVec;

/// The frames in which something has occurred. Several occurrences in one frame count once.
#[derive(Clone, Debug, Default)]
pub struct FrameSet {
    /// In ascending order. Empty if `is_unknown`.
    numbers: SmallVec<u32, 4>,
    /// The frame with the lowest number.
    first: Option<FrameRef>,
    is_unknown: bool,
}

impl FrameSet {
    /// Creates the set of a single frame.
    pub(crate) fn of(at: FrameRef) -> FrameSet {
        let mut frames = FrameSet::default();
        frames.insert(at);
        frames
    }

    /// Creates a set whose frames cannot be listed: they belong to a lasting state, or are too many. It stays unknown.
    pub(crate) fn unknown() -> FrameSet {
        FrameSet {
            is_unknown: true,
            ..FrameSet::default()
        }
    }

    /// Adds a frame.
    pub(crate) fn insert(&mut self, at: FrameRef) {
        if self.is_unknown {
            return;
        }
        let Err(index) = self.numbers.binary_search(&at.frame) else {
            return;
        };
        if self.numbers.len() == limits::FILTER_FRAMES {
            *self = FrameSet::unknown();
            return;
        }
        self.numbers.insert(index, at.frame);
        if index == 0 {
            self.first = Some(at);
        }
    }

    /// Adds the frames of another set.
    pub fn extend(&mut self, other: &FrameSet) {
        if self.is_unknown || other.is_unknown {
            *self = FrameSet::unknown();
            return;
        }
        self.first = self.first.into_iter().chain(other.first).min_by_key(|at| at.frame);
        let is_in_order = self.numbers.last() < other.numbers.first();
        self.numbers.extend(&other.numbers);
        if !is_in_order {
            // The stable sort merges two sorted runs in linear time.
            #[expect(clippy::stable_sort_primitive)]
            self.numbers.sort();
            self.numbers.dedup();
        }
        if self.numbers.len() > limits::FILTER_FRAMES {
            *self = FrameSet::unknown();
        }
    }

    /// The frames from `first` on, which must be one of them.
    pub(crate) fn since(&self, first: FrameRef) -> FrameSet {
        let mut later = self.clone();
        if self.first.is_some_and(|own| own.frame < first.frame) {
            later.numbers.retain(|frame| *frame >= first.frame);
            later.first = Some(first);
        }
        later
    }

    /// Keeps the frames in a range.
    pub(crate) fn retain(&mut self, range: &RangeInclusive<u32>) {
        self.numbers.retain(|frame| range.contains(frame));
        self.first.take_if(|first| !range.contains(&first.frame));
    }

    /// The frame numbers in ascending order. Returns `None` if they are unknown.
    pub fn numbers(&self) -> Option<&[u32]> {
        if self.is_unknown { None } else { Some(&self.numbers) }
    }

    /// The first frame. Returns `None` if the set is empty or unknown, or has lost its first frame.
    pub const fn first(&self) -> Option<FrameRef> {
        self.first
    }

    /// Whether all frames of this set are known to be in `other`.
    pub(crate) fn is_subset_of(&self, other: &FrameSet) -> bool {
        let (Some(own), Some(others)) = (self.numbers(), other.numbers()) else {
            return false;
        };
        own.iter().all(|frame| others.binary_search(frame).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use kraft_protocol::util::Timestamp;

    use super::*;

    fn set_of(frames: impl IntoIterator<Item = u32>) -> FrameSet {
        let time = Timestamp::from_secs(0);
        let mut set = FrameSet::default();
        for frame in frames {
            set.insert(FrameRef { frame, time });
        }
        set
    }

    #[test]
    fn a_frame_counts_once() {
        let mut set = set_of([7, 7, 5]);
        set.extend(&set_of([3, 7, 9]));
        assert_eq!(set.numbers(), Some(&[3, 5, 7, 9][..]));
        assert_eq!(set.first().map(|at| at.frame), Some(3));
    }

    #[test]
    fn too_many_frames_are_unknown_instead_of_incomplete() {
        assert_eq!(set_of(1..=1002).numbers(), None);
        let mut set = set_of(1..=1000);
        assert_eq!(set.numbers().map(<[u32]>::len), Some(1000));
        set.extend(&set_of([1001]));
        assert_eq!(set.numbers(), None);
    }
}
