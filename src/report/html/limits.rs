//! How much of a report fits on a page.

use maud::{Markup, html};

use crate::bytes::text::truncate_utf8;
use crate::report::entry::MAX_ENTRIES_SHOWN;
use crate::report::text::lines::{pluralize, sanitize};
use crate::report::timeline::MAX_LANES;

/// The limits of a page. If it gets too large with them, they are halved.
#[derive(Clone, Copy, Debug)]
pub(super) struct PageLimits {
    /// The number of entries in a list.
    pub(super) entries: usize,
    /// The number of lanes.
    pub(super) lanes: usize,
    /// The number of rows in a table, and of events.
    pub(super) rows: usize,
    /// The length of a text in bytes.
    bytes: usize,
}

impl PageLimits {
    /// As much as a person reads.
    pub(super) const DEFAULT: PageLimits = PageLimits {
        entries: MAX_ENTRIES_SHOWN,
        lanes: MAX_LANES,
        rows: 100,
        bytes: 8192,
    };

    /// Half of it, as long as that has room for a trouble.
    pub(super) fn halved(self) -> Option<PageLimits> {
        let PageLimits {
            entries,
            lanes,
            rows,
            bytes,
        } = self;
        (entries > 1).then_some(PageLimits {
            entries: entries / 2,
            lanes: lanes / 2,
            rows: rows / 2,
            bytes: bytes / 2,
        })
    }

    /// As much of a text as fits. It has no character that changes the direction of others: JSON may come from anywhere.
    pub(super) fn truncate(self, text: &str) -> String {
        let shown = truncate_utf8(text.as_bytes(), self.bytes).len();
        sanitize(&text[..shown])
            + if shown < text.len() {
                "... (cut; JSON has all)"
            } else {
                ""
            }
    }
}

/// Says how many things have no room, if any.
pub(super) fn omitted_note(count: u64, one: &str) -> Markup {
    html! {
        @if count > 0 { p.faint { "Not shown: " (pluralize(count, one)) "." } }
    }
}
