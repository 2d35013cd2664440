//! The texts of the window *What is wrong?*, and its page. `window.c` has the window itself. Nothing here calls Wireshark.

use std::borrow::Cow;
use std::ffi::{CStr, CString, c_char, c_int};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::register::INTERNAL_ERROR;
use super::{Plugin, plugin, sys};
use crate::report::Report;
use crate::report::mask::NameMasker;
use crate::report::taps::{DIAGNOSIS_TAP, Tap};
use crate::report::text::Style;

/// What the window shows.
#[derive(Debug, Default)]
pub(super) struct DiagnosisWindow {
    /// The last report of all frames that were read, or the panic that came instead. It stays while Wireshark reads the frames again for a filter.
    report: Option<Result<Report, ()>>,
    /// The texts that were last lent to C.
    text: CString,
    filter: CString,
}

impl DiagnosisWindow {
    fn report(&self, is_masked: bool) -> Option<Cow<'_, Report>> {
        let mut report = Cow::Borrowed(self.report.as_ref()?.as_ref().ok()?);
        if is_masked {
            NameMasker::default().mask_report(report.to_mut());
        }
        Some(report)
    }

    fn view(&mut self, chosen: usize, is_masked: bool) -> Option<sys::kraft_view> {
        let report = self.report(is_masked)?;
        let mut text = Vec::new();
        report
            .write_text_with_selection(Style::PLAIN, Some(chosen), &mut text)
            .ok()?;
        let entry = report
            .numbered_entries()
            .nth(chosen)
            .map(|(list, place)| &list.entries[place]);
        let entries = report.numbered_entries().count() as u32;
        let frame = entry.map_or(0, |entry| entry.first_frame);
        // Control characters were replaced, so there is no zero byte.
        (self.text, self.filter) = (
            CString::new(text).ok()?,
            CString::new(entry.map_or("", |it| &it.filter)).ok()?,
        );
        let filter = if self.filter.is_empty() {
            std::ptr::null()
        } else {
            self.filter.as_ptr()
        };
        Some(sys::kraft_view {
            text: self.text.as_ptr(),
            entries,
            filter,
            frame,
        })
    }

    /// Lends a text to C. Without one, the plugin has failed, and says so.
    fn lend(&mut self, text: Option<String>) -> *const c_char {
        let failure = || CString::new(INTERNAL_ERROR.summary).unwrap_or_default();
        self.text = text.and_then(|text| CString::new(text).ok()).unwrap_or_else(failure);
        self.text.as_ptr()
    }

    /// Saves the page, and says what has come of it.
    fn save(&self, path: &str, is_masked: bool) -> String {
        let Some(report) = self.report(is_masked) else {
            return "There is no report to save.".to_owned();
        };
        match write_page(&report, path) {
            Ok(()) if is_masked => format!("Saved {path}, with masked names."),
            Ok(()) => format!("Saved {path}. It has the real names: to replace them, click Mask first."),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                format!("Not saved: {path} exists. Choose another name.")
            }
            Err(error) => format!("Not saved: {path} cannot be written: {error}."),
        }
    }
}

fn write_page(report: &Report, path: &str) -> io::Result<()> {
    let mut page = Vec::new();
    report.write_html(&mut page)?;
    File::create_new(path)?.write_all(&page)
}

/// The frames are about to be read from the start, or the window was closed.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_reset() {
    // SAFETY: epan calls this between dissections.
    unsafe { plugin() }.listeners.close(DIAGNOSIS_TAP);
}

/// A frame with Kafka has been dissected.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_packet(frame: u32) {
    super::tables::kraft_table_packet(DIAGNOSIS_TAP as u32, frame);
}

/// The window has had all frames up to this one. Makes a new report, unless more are known: a part of them would give a wrong one.
/// Returns whether it has made one.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_update(frame: u32) -> c_int {
    // SAFETY: Wireshark draws between dissections.
    let Plugin {
        analysis,
        listeners,
        window,
        ..
    } = unsafe { plugin() };
    let is_all = frame >= analysis.state.coverage.frames;
    if is_all {
        let report = || match listeners.get_mut(DIAGNOSIS_TAP) {
            Some(listener) => listener.report(analysis),
            None => Tap::new(DIAGNOSIS_TAP).report(analysis),
        };
        // A panic is a bug in the plugin. The window then says so, instead of what it has said before.
        window.report = Some(catch_unwind(AssertUnwindSafe(report)).map_err(drop));
    }
    is_all.into()
}

/// What the window shows, with the entry at this place chosen.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_view(chosen: u32, is_masked: c_int) -> sys::kraft_view {
    // SAFETY: Wireshark draws, and handles clicks, between dissections.
    let window = &mut unsafe { plugin() }.window;
    let view = catch_unwind(AssertUnwindSafe(|| window.view(chosen as usize, is_masked != 0)))
        .ok()
        .flatten();
    view.unwrap_or_else(|| {
        let text = if window.report.is_some() {
            window.lend(None)
        } else {
            std::ptr::null()
        };
        sys::kraft_view {
            text,
            entries: 0,
            filter: std::ptr::null(),
            frame: 0,
        }
    })
}

/// Saves the page in a new file, whose path is UTF-8. Returns what has come of it.
#[unsafe(no_mangle)]
extern "C" fn kraft_window_save(path: *const c_char, is_masked: c_int) -> *const c_char {
    // SAFETY: as above. The path is a string of the dialog, which lives until this returns.
    let (window, path) = unsafe { (&mut plugin().window, CStr::from_ptr(path).to_string_lossy()) };
    let said = catch_unwind(AssertUnwindSafe(|| window.save(&path, is_masked != 0)));
    window.lend(said.ok())
}
