//! The entry points for the Diagnosis window. `window.c` has the window itself. Nothing here calls Wireshark.

use std::ffi::{CStr, c_char, c_int};
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::plugin::plugin;
use super::sys;
use super::tables::kraft_table_packet;
use crate::report::taps::{DIAGNOSIS_TAP, Tap};

/// Resets the window's tap, because the frames are about to be read from the start or the window was
/// closed.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_reset() {
    // SAFETY: epan calls this between dissections.
    let plugin = unsafe { plugin() };
    plugin.taps.close(DIAGNOSIS_TAP);
}

/// Counts a Kafka frame that has been dissected.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_packet(frame: u32) {
    kraft_table_packet(DIAGNOSIS_TAP as u32, frame);
}

/// Creates a new report after the window has seen all frames up to the one shown as `frame`. Returns false, and keeps the old one, if
/// the analysis knows more frames: a report on a part of them would be wrong.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_update(frame: u32) -> c_int {
    // SAFETY: Wireshark draws between dissections.
    let plugin = unsafe { plugin() };
    if frame < plugin.frames.last_shown() {
        return false.into();
    }

    // A panic is a bug in the plugin. The window then says so, instead of showing an outdated report.
    let report = catch_unwind(AssertUnwindSafe(|| match plugin.taps.get_mut(DIAGNOSIS_TAP) {
        Some(tap) => tap.report(&plugin.analysis),
        None => Tap::new(DIAGNOSIS_TAP).report(&plugin.analysis),
    }));
    plugin.window.report = Some(report.map_err(drop));
    true.into()
}

/// Returns the content of the window, with the entry at index `selected` on top.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_view(selected: u32, is_masked: c_int) -> sys::kraft_view {
    // SAFETY: Wireshark draws, and handles clicks, between dissections.
    let plugin = unsafe { plugin() };
    let window = &mut plugin.window;
    let view = catch_unwind(AssertUnwindSafe(|| window.view(selected as usize, is_masked != 0)));
    match view {
        Ok(Some(view)) => sys::kraft_view {
            is_renumbered: plugin.frames.has_drops().into(),
            ..view
        },
        Ok(None) | Err(_) => window.fallback_view(),
    }
}

/// Saves the report as HTML in a new file, whose path is UTF-8. Returns a status message.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_save(path: *const c_char, is_masked: c_int) -> *const c_char {
    // SAFETY: Wireshark handles clicks between dissections.
    let window = unsafe { &mut plugin().window };
    // SAFETY: the path is a string of the dialog, which lives until this returns.
    let path = unsafe { CStr::from_ptr(path) }.to_string_lossy();
    let status = catch_unwind(AssertUnwindSafe(|| window.save(&path, is_masked != 0)));
    window.lend_text(status.ok())
}
