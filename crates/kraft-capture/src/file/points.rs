//! Follows the places at which the merged files were captured, so that the end of one capture is not taken for silence.
//!
//! A *capture point* is a series of files that continue each other, such as those of a ring buffer.

use kraft_protocol::util::FrameRef;

/// The number of capture points that are told apart. All further ones count as one that never ends.
const MAX_POINTS: usize = u64::BITS as usize - 1;

/// Some capture points, with a bit for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PointSet(u64);

impl PointSet {
    /// Adds the points of another set.
    pub(crate) const fn add(&mut self, other: PointSet) {
        self.0 |= other.0;
    }
}

/// The capture points of the files that were opened so far.
#[derive(Debug, Default)]
pub(crate) struct CapturePoints {
    count: usize,
    /// The points whose last file has ended, each with the last frame before that, in the order of their ends.
    ended: Vec<(PointSet, FrameRef)>,
    /// The points whose file has ended since the last call of [`update`](CapturePoints::update).
    just_ended: Vec<PointSet>,
    /// Whether a point was removed from `ended` since that call.
    has_continued: bool,
}

impl CapturePoints {
    /// The point of a file at its first packet. The file is taken to continue the one that has ended last.
    pub(crate) fn on_file_start(&mut self) -> PointSet {
        if let Some(point) = self.just_ended.pop() {
            return point;
        }
        if let Some((point, _)) = self.ended.pop() {
            self.has_continued = true;
            return point;
        }
        let point = PointSet(1 << self.count.min(MAX_POINTS));
        self.count += 1;
        point
    }

    /// Records that the file of a point has no further packet.
    pub(crate) fn on_file_end(&mut self, point: PointSet) {
        if point != PointSet(1 << MAX_POINTS) {
            self.just_ended.push(point);
        }
    }

    /// Notes the frame after which the files have ended that have done so since the last call. Returns whether the end of any
    /// point has changed.
    #[inline]
    pub(crate) fn update(&mut self, last: FrameRef) -> bool {
        if self.just_ended.is_empty() && !self.has_continued {
            return false;
        }
        self.ended.extend(self.just_ended.drain(..).map(|point| (point, last)));
        self.has_continued = false;
        true
    }

    /// Whether files were read side by side.
    pub(crate) const fn has_several(&self) -> bool {
        self.count > 1
    }

    /// The frame after which nothing was captured at any of these points. Returns `None` if one of them goes on.
    pub(crate) fn end_of(&self, points: PointSet) -> Option<FrameRef> {
        let mut left = points.0;
        for (point, last) in &self.ended {
            left &= !point.0;
            if left == 0 {
                return Some(*last);
            }
        }
        None
    }
}
