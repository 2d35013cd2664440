//! Updates the counters in epan's statistics trees (`-z kraft,tree`).

use std::ffi::c_int;
use std::fmt::Write;

use foldhash::HashSet;
use kraft_report::{RowLabel, UnansweredRequests};

use super::sys;

/// The id of the root of a tree.
const ROOT: c_int = 0;

/// The open statistics trees.
#[derive(Default)]
pub(super) struct StatsTrees(Vec<OpenStatsTree>);

/// A statistics tree, with the requests that have passed its filter and still wait for a response.
pub(super) struct OpenStatsTree {
    pub(super) tree: StatsTree,
    pub(super) unanswered: UnansweredRequests,
}

impl StatsTrees {
    /// Returns the state of one of epan's trees, which is created if it is new.
    pub(super) fn get_or_insert(&mut self, raw: *mut sys::stats_tree) -> &mut OpenStatsTree {
        if let Some(index) = self.0.iter().position(|open| open.tree.raw == raw) {
            return &mut self.0[index];
        }
        let index = self.0.len();
        self.0.push(OpenStatsTree {
            tree: StatsTree {
                raw,
                nonzero_rows: HashSet::default(),
            },
            unanswered: UnansweredRequests::default(),
        });
        &mut self.0[index]
    }

    pub(super) fn remove(&mut self, raw: *mut sys::stats_tree) {
        self.0.retain(|open| open.tree.raw != raw);
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut OpenStatsTree> {
        self.0.iter_mut()
    }
}

/// A statistics tree of epan. A row is addressed by its path of labels from the root. `text` is a scratch buffer.
pub(super) struct StatsTree {
    raw: *mut sys::stats_tree,
    /// The rows whose counter is not 0. They are sorted above the others.
    nonzero_rows: HashSet<c_int>,
}

impl StatsTree {
    /// Increments the counters of the last `levels` rows of a path.
    ///
    /// # Safety
    /// The tree must still exist in epan. This also applies to the following functions.
    pub(super) unsafe fn increment(&mut self, text: &mut String, path: &[RowLabel], levels: usize) {
        let (ancestors, counted) = path.split_at(path.len() - levels);
        // SAFETY: as the caller promises.
        unsafe {
            let mut parent = self.find_or_add_row(text, ancestors);
            for label in counted {
                let row = self.update_row(text, parent, *label, sys::MN_INCREASE, 1);
                let was_zero = self.nonzero_rows.insert(row);
                if was_zero {
                    sys::kraft_tree_set_sort_top(self.raw, text.as_ptr().cast(), parent, 1);
                }
                parent = row;
            }
        }
    }

    /// Sets the counter of the last row of a path.
    pub(super) unsafe fn set(&mut self, text: &mut String, path: &[RowLabel], count: u32) {
        let Some((last, ancestors)) = path.split_last() else {
            return;
        };
        // SAFETY: as the caller promises.
        unsafe {
            let parent = self.find_or_add_row(text, ancestors);
            let row = self.update_row(text, parent, *last, sys::MN_SET, count as c_int);
            let is_nonzero = count > 0;
            let has_changed = if is_nonzero {
                self.nonzero_rows.insert(row)
            } else {
                self.nonzero_rows.remove(&row)
            };
            if has_changed {
                sys::kraft_tree_set_sort_top(self.raw, text.as_ptr().cast(), parent, is_nonzero.into());
            }
        }
    }

    /// Returns the id of the last row of a path. Missing rows are added.
    unsafe fn find_or_add_row(&self, text: &mut String, path: &[RowLabel]) -> c_int {
        let mut row = ROOT;
        for label in path {
            // Without flags to set, this only finds the row.
            // SAFETY: as the caller promises.
            row = unsafe { self.update_row(text, row, *label, sys::MN_SET_FLAGS, 0) };
        }
        row
    }

    /// Changes a row, and returns its id. Leaves its NUL-terminated name in `text`.
    unsafe fn update_row(
        &self,
        text: &mut String,
        parent: c_int,
        label: RowLabel,
        mode: sys::manip_node_mode,
        value: c_int,
    ) -> c_int {
        text.clear();
        let _ = write!(text, "{label}\0");
        // SAFETY: as the caller promises; epan copies the text.
        unsafe { sys::kraft_tree_row(self.raw, text.as_ptr().cast(), parent, mode, value) }
    }
}
