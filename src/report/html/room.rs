//! How much of a report fits on a page.

use maud::{Markup, html};

use crate::bytes::text::beginning;
use crate::report::entry::MOST_SHOWN;
use crate::report::text::lines::{counted, harmless};
use crate::report::timeline::MOST_LANES;

/// The limits of a page. If it gets too large with them, they are halved.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room {
    /// The number of entries in a list.
    pub(super) entries: usize,
    /// The number of lanes.
    pub(super) lanes: usize,
    /// The number of rows in a table, and of events.
    pub(super) rows: usize,
    /// The length of a text in bytes.
    bytes: usize,
}

impl Room {
    /// As much as a person reads.
    pub(super) const WHOLE: Room = Room { entries: MOST_SHOWN, lanes: MOST_LANES, rows: 100, bytes: 8192 };

    /// Half of it, as long as that has room for a trouble.
    pub(super) fn halved(self) -> Option<Room> {
        let Room { entries, lanes, rows, bytes } = self;
        (entries > 1).then_some(Room { entries: entries / 2, lanes: lanes / 2, rows: rows / 2, bytes: bytes / 2 })
    }

    /// As much of a text as fits. It has no character that changes the direction of others: JSON may come from anywhere.
    pub(super) fn text(self, text: &str) -> String {
        let shown = beginning(text.as_bytes(), self.bytes).len();
        harmless(&text[..shown]) + if shown < text.len() { "... (cut; JSON has all)" } else { "" }
    }
}

/// Says how many things have no room, if any.
pub(super) fn left_out(count: u64, one: &str) -> Markup {
    html! {
        @if count > 0 { p.faint { "Left out: " (counted(count, one)) "." } }
    }
}
