//! Limits on how much of a report a page shows.

use kraft_protocol::util::text::truncate_utf8;
use maud::{Html, html};

use crate::data::entry::MAX_ENTRIES_SHOWN;
use crate::data::timeline::MAX_LANES;
use crate::text::lines::pluralize;
use crate::words::texts::sanitize;

/// The limits for one attempt to render a page. If the page gets too large, they are halved.
#[derive(Clone, Copy, Debug)]
pub(super) struct PageLimits {
    /// The maximum number of entries in a list.
    pub(super) entries: usize,
    /// The maximum number of lanes.
    pub(super) lanes: usize,
    /// The maximum number of rows in a table, and of events.
    pub(super) rows: usize,
    /// The maximum length of a text in bytes.
    text_bytes: usize,
}

impl PageLimits {
    /// About as much as a person reads.
    pub(super) const DEFAULT: PageLimits = PageLimits {
        entries: MAX_ENTRIES_SHOWN,
        lanes: MAX_LANES,
        rows: 100,
        text_bytes: 8192,
    };

    /// Half of each limit. Returns `None` if not even one problem could be shown then.
    pub(super) fn halved(self) -> Option<PageLimits> {
        if self.entries <= 1 {
            return None;
        }
        Some(PageLimits {
            entries: self.entries / 2,
            lanes: self.lanes / 2,
            rows: self.rows / 2,
            text_bytes: self.text_bytes / 2,
        })
    }

    /// Shortens a text to the limit. Control and bidirectional characters are escaped, because a report that was read
    /// from JSON may come from anywhere.
    pub(super) fn truncate(self, text: &str) -> String {
        let length = truncate_utf8(text.as_bytes(), self.text_bytes).len();
        let mut shown = sanitize(&text[..length]);
        if length < text.len() {
            shown.push_str("... (truncated; see the JSON)");
        }
        shown
    }
}

/// A note on how many items the limits have left out. Empty if `count` is 0.
pub(super) fn omitted_note(count: u64, singular: &str) -> Html {
    html! {
        @if count > 0 { p.faint { "Not shown: " (pluralize(count, singular)) "." } }
    }
}
