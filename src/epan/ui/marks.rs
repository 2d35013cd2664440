//! Decides when the events, and the evidence for the report's problems and warnings, are marked: only after the first pass has
//! ended, because any frame can change the verdict.
//!
//! epan announces that end for a file and for a live capture, but not for a redissection. So the marks are also computed at the
//! first frame that is revisited while Wireshark is not reading. That is too late for the display filter, which runs during the
//! redissection. A redissection that only serves to show the marks therefore keeps them.

use kraft_protocol::schema::generated::{EVENT, MARK_FIELDS};
use kraft_report::Marks;

use crate::epan::fields::INTERNAL_ERROR;
use crate::epan::program::demand::{TSHARK, has_field};
use crate::epan::program::protocol;
use crate::epan::state::session::with_plugin;
use crate::epan::wrappers::gui::{self, CaptureFile, ReadState};
use crate::epan::wrappers::program::warn;
use crate::epan::wrappers::{Global, PacketInfo, Turn};

#[derive(Default)]
struct MarkState {
    /// Whether there is a problem or a warning; `None` until the marks are computed.
    has_entries: Option<bool>,
    /// Whether a frame was shown before the first pass ended, as in a live capture.
    has_unmarked_row: bool,
    /// Whether a redissection was requested for such rows. Wireshark starts it later.
    awaits_redissection: bool,
    /// Whether they are from before that redissection, for its first pass.
    are_kept: bool,
}

static STATE: Global<MarkState> = Global::new();

/// Whether the GUI is in its first pass. Other programs revisit no frame during theirs.
pub(super) fn is_reading(turn: &Turn) -> bool {
    CaptureFile::get(turn).is_some_and(|file| file.state() == ReadState::Reading || file.is_redissecting())
}

/// If a filter is applied while a file loads, Wireshark only dissects the remaining frames when it runs that filter.
fn has_unread_frames(turn: &Turn) -> bool {
    let analyzed = || with_plugin(turn, |plugin| plugin.analysis.state().capture.coverage.frames);
    CaptureFile::get(turn).is_some_and(|file| file.is_read_at_once() && analyzed() < Some(file.frame_count()))
}

/// Computes the marks, unless that is done. Returns whether there is a problem or a warning.
fn compute(turn: &mut Turn) -> bool {
    if let Some(has_entries) = STATE.get(turn).has_entries {
        return has_entries;
    }
    let has_entries = with_plugin(turn, |plugin| {
        if protocol::is_enabled() {
            plugin.marks = Marks::new(&plugin.analysis, &mut plugin.evidence, &mut plugin.events);
        }
        plugin.marks.has_entries()
    });
    STATE.get(turn).has_entries = Some(has_entries == Some(true));
    if has_entries.is_none() {
        let bug = INTERNAL_ERROR.summary;
        warn(turn, &format!("Kafka problems are not marked on their packets. {bug}."));
    }
    has_entries == Some(true)
}

/// Whether any frame has a mark in the first pass.
#[inline]
pub(crate) fn exist_in_first_pass(turn: &Turn) -> bool {
    STATE.get(turn).are_kept
}

/// Whether the marks are known in the pass that dissects this packet.
#[inline]
pub(crate) fn are_known(turn: &mut Turn, packet: PacketInfo) -> bool {
    if !packet.is_visited() {
        return exist_in_first_pass(turn);
    }
    if STATE.get(turn).has_entries.is_none() && (is_reading(turn) || has_unread_frames(turn)) {
        STATE.get(turn).has_unmarked_row = true;
        return false;
    }
    compute(turn);
    true
}

/// Whether the display filter selects events, so that the packet list is a timeline.
pub(crate) fn is_timeline_shown(turn: &Turn) -> bool {
    match &*TSHARK {
        Some(options) => has_field(&options.display_filter, EVENT.name()),
        None => CaptureFile::get(turn).is_some_and(|file| has_field(&file.display_filter(), EVENT.name())),
    }
}

/// Refreshes what the GUI has derived from frames without marks. Only a redissection recolors the packet list. Applying the
/// display filter again refreshes its result and the open statistics. Both are only done if necessary: they take another pass,
/// during which a table that the option `-z` opens gets no packets.
pub(crate) fn on_first_pass_done(turn: &mut Turn) {
    let Some(filter) = CaptureFile::get(turn).map(CaptureFile::display_filter) else {
        return;
    };
    let has_unmarked_row = STATE.get(turn).has_unmarked_row;
    if !(has_unmarked_row || reads_marks(&filter)) || has_unread_frames(turn) {
        return;
    }
    let has_entries = compute(turn);
    if has_entries && has_unmarked_row {
        STATE.get(turn).awaits_redissection = true;
        gui::redissect(turn);
    } else if has_entries || is_timeline_shown(turn) {
        gui::request_filter(turn, &filter);
    }
}

/// Whether the result of a display filter may change when the marks appear.
fn reads_marks(filter: &str) -> bool {
    // Wireshark's own fields include those of expert items and columns.
    filter.contains("_ws.") || MARK_FIELDS.iter().any(|name| filter.contains(name))
}

/// Whether the file is closed and opened only for the redissection that shows the marks.
pub(crate) fn are_kept(turn: &Turn) -> bool {
    STATE.get(turn).awaits_redissection && CaptureFile::get(turn).is_some_and(CaptureFile::is_redissecting)
}

pub(super) fn on_file_opened(turn: &Turn) {
    let are_kept = are_kept(turn);
    *STATE.get(turn) = MarkState {
        are_kept,
        ..MarkState::default()
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_on_marks_or_on_expert_items_is_applied_again() {
        assert!(reads_marks("tcp && kraft.problem == 1") && reads_marks("_ws.expert"));
        assert!(!reads_marks("kraft.error_code != 0") && !reads_marks(""));
    }
}
