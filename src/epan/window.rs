//! The entry points for the Diagnosis window. `window.c` has the window itself. Nothing here calls Wireshark.

use std::ffi::{CStr, c_char, c_int};
use std::path::Path;
use std::ptr;

use kraft_report::{DIAGNOSIS_TAP, Tap, TapId};

use super::diagnosis::NO_VIEW;
use super::session::with_plugin;
use super::sys;

const TAP: TapId = TapId::whole(DIAGNOSIS_TAP);

/// Resets the window's tap, because the frames are about to be read from the start or the window was
/// closed.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_reset() {
    with_plugin(|plugin| drop(plugin.taps.close(TAP)));
}

/// Counts a Kafka frame that has been dissected.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_packet(frame: u32) {
    with_plugin(|plugin| plugin.taps.on_filter_match(TAP, frame, &plugin.analysis));
}

/// Creates a new report after the window has seen all frames up to the one shown as `frame`, and returns whether it
/// replaces the old one. Unless `is_forced`, it only does if the problems or warnings have changed.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_update(frame: u32, is_forced: c_int) -> c_int {
    let is_updated = with_plugin(|plugin| {
        // The report would be wrong if the window's tap has seen fewer frames than the analysis.
        if frame < plugin.frames.last_shown() {
            return false;
        }
        let analysis = &plugin.analysis;
        let report = match plugin.taps.get_mut(TAP) {
            Some(tap) => {
                tap.set_unfiltered(!plugin.frames.has_drops());
                tap.report(analysis, Some(&mut plugin.evidence))
            }
            None => Tap::new(DIAGNOSIS_TAP).report(analysis, None),
        };
        if is_forced == 0 && !plugin.window.is_outdated_by(&report) {
            return false;
        }
        plugin.window.replace(report);
        true
    });
    // After a panic, the window says so, instead of showing an outdated report.
    if is_updated.is_none() {
        with_plugin(|plugin| plugin.window.report = Some(Err(())));
    }
    is_updated.unwrap_or(true).into()
}

/// Selects the next entry if `step` is 1, and the previous one if it is -1.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_select(step: c_int) {
    with_plugin(|plugin| plugin.window.move_selection(step as isize));
}

/// Returns the content of the window.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_view(is_masked: c_int) -> sys::kraft_view {
    let view = with_plugin(|plugin| {
        let mut view = plugin.window.view(is_masked != 0)?;
        view.is_renumbered = plugin.frames.has_drops().into();
        Some(view)
    });
    if let Some(view) = view.flatten() {
        return view;
    }
    with_plugin(|plugin| plugin.window.fallback_view()).unwrap_or(NO_VIEW)
}

/// Saves the report as HTML in a new file. Returns null, or an error message. `capture` is the path of the capture file, or
/// empty. Both paths are UTF-8.
///
/// # Safety
/// `path` and `capture` must point to NUL-terminated strings.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_window_save(path: *const c_char, capture: *const c_char, is_masked: c_int) -> *const c_char {
    let status = with_plugin(|plugin| {
        // SAFETY: as the caller promises.
        let path = unsafe { CStr::from_ptr(path) }.to_string_lossy();
        // SAFETY: as the caller promises.
        let capture = unsafe { CStr::from_ptr(capture) }.to_string_lossy();
        let capture = if capture.is_empty() {
            None
        } else {
            Some(Path::new(&*capture))
        };
        plugin.window.save(&path, capture, is_masked != 0)
    });
    if status == Some(Ok(())) {
        return ptr::null();
    }
    with_plugin(|plugin| plugin.window.lend_text(status.and_then(Result::err))).unwrap_or(c"Not saved.".as_ptr())
}
