//! The content of the Diagnosis window: its text, and the HTML page that it saves. Nothing here calls Wireshark.

use std::borrow::Cow;
use std::ffi::{CString, c_char};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::Path;
use std::ptr;

use kraft_report::{Entry, NameMasker, Report, filter};

use super::registry::INTERNAL_ERROR;
use super::{rich_text, sys};

/// A view without text and entries.
pub(super) const NO_VIEW: sys::kraft_view = sys::kraft_view {
    text: ptr::null(),
    rich_text: ptr::null(),
    entries: 0,
    filter: ptr::null(),
    frame: 0,
    is_renumbered: 0,
};

/// The content of the Diagnosis window.
#[derive(Debug, Default)]
pub(super) struct DiagnosisWindow {
    /// The last report of all frames that were read, or `Err` if creating it panicked. It stays while Wireshark reads
    /// the frames again for a filter.
    pub(super) report: Option<Result<Report, ()>>,
    /// The index of the entry that is shown on top.
    selected: usize,
    /// The text that was last lent to C.
    text: CString,
    /// The report that was last lent to C as HTML.
    rich_text: CString,
    /// The display filter that was last lent to C.
    filter: CString,
}

impl DiagnosisWindow {
    /// Whether a report differs from the shown report in its verdict, problems or warnings.
    pub(super) fn is_outdated_by(&self, new: &Report) -> bool {
        let Some(Ok(old)) = &self.report else { return true };
        let are_same = |old: &[Entry], new: &[Entry]| {
            old.len() == new.len()
                && new
                    .iter()
                    .all(|entry| old.iter().any(|other| is_same_entry(entry, other)))
        };
        old.verdict != new.verdict || !are_same(&old.problems, &new.problems) || !are_same(&old.warnings, &new.warnings)
    }

    /// Replaces the report. An entry that the user has selected stays selected, even if its number changes.
    pub(super) fn replace(&mut self, new: Report) {
        let chosen = match &self.report {
            Some(Ok(old)) if self.selected > 0 => entries_of(old).nth(self.selected),
            _ => None,
        };
        let position = chosen.and_then(|chosen| entries_of(&new).position(|entry| is_same_entry(entry, chosen)));
        self.selected = position.unwrap_or(0);
        self.report = Some(Ok(new));
    }

    /// Moves the selection by `step` entries. After the last entry comes the first.
    pub(super) fn move_selection(&mut self, step: isize) {
        let Some(Ok(report)) = &self.report else { return };
        let count = entries_of(report).count().max(1);
        self.selected = (self.selected as isize + step).rem_euclid(count as isize) as usize;
    }

    fn current_report(&self, is_masked: bool) -> Option<Cow<'_, Report>> {
        let Some(Ok(report)) = &self.report else { return None };
        let mut report = Cow::Borrowed(report);
        if is_masked {
            NameMasker::default().mask_report(report.to_mut());
        }
        Some(report)
    }

    /// Renders the report with the selected entry on top. Returns `None` if there is no report.
    pub(super) fn view(&mut self, is_masked: bool) -> Option<sys::kraft_view> {
        let report = self.current_report(is_masked)?;
        let lines = report.window_lines(self.selected);
        let mut text = Vec::new();
        lines.write(&mut text).ok()?;
        let entries = entries_of(&report).count() as u32;
        let entry = entries_of(&report).nth(self.selected);
        let filter = entry.map_or("", |entry| &entry.proof_filter);
        let listed = filter::frames_in(filter);
        // Evidence from before the incident is only context.
        let first = entry.map(|entry| entry.first_frame);
        let during = listed.iter().find(|frame| Some(**frame) >= first);
        let frame = during.or(listed.first()).copied().unwrap_or(0);

        // Control characters were replaced, so there is no zero byte.
        let text = CString::new(text).ok()?;
        let rich_text = CString::new(rich_text::render(&lines)).ok()?;
        let filter = CString::new(filter).ok()?;
        self.text = text;
        self.rich_text = rich_text;
        self.filter = filter;

        let filter = if listed.is_empty() {
            ptr::null()
        } else {
            self.filter.as_ptr()
        };
        Some(sys::kraft_view {
            text: self.text.as_ptr(),
            rich_text: self.rich_text.as_ptr(),
            entries,
            filter,
            frame,
            is_renumbered: 0,
        })
    }

    /// The view to show if [`view`](Self::view) has none: no text before the first report, and else an error message.
    pub(super) fn fallback_view(&mut self) -> sys::kraft_view {
        let text = if self.report.is_some() {
            self.lend_text(None)
        } else {
            ptr::null()
        };
        sys::kraft_view { text, ..NO_VIEW }
    }

    /// Lends a text to C until the next call. `None` means that the plugin has failed, and lends a text that says so.
    pub(super) fn lend_text(&mut self, text: Option<String>) -> *const c_char {
        self.text = match text.map(CString::new) {
            Some(Ok(text)) => text,
            _ => CString::new(INTERNAL_ERROR.summary).unwrap_or_default(),
        };
        self.text.as_ptr()
    }

    /// Saves the report as HTML in a new file. `capture` is the file that Wireshark has open, if it has a name.
    ///
    /// # Errors
    /// Returns a message for the user if there is no report, or if the file exists or cannot be written.
    pub(super) fn save(&self, path: &str, capture: Option<&Path>, is_masked: bool) -> Result<(), String> {
        let report = self.current_report(is_masked).ok_or("There is no report to save.")?;
        write_html_file(&report, path, capture).map_err(|error| match error.kind() {
            ErrorKind::AlreadyExists => format!("Not saved: {path} exists. Choose another name."),
            _ => format!("Not saved: {path} cannot be written: {error}."),
        })
    }
}

fn entries_of(report: &Report) -> impl Iterator<Item = &Entry> {
    report.lists().into_iter().flat_map(|list| list.entries)
}

/// Whether two entries of a growing capture are about the same thing, whatever their numbers say by now.
fn is_same_entry(first: &Entry, second: &Entry) -> bool {
    first.rule == second.rule && first.certainty == second.certainty && first.component == second.component
}

fn write_html_file(report: &Report, path: &str, capture: Option<&Path>) -> io::Result<()> {
    let mut html = Vec::new();
    report.write_html_with_files(capture.as_slice(), &mut html)?;
    let mut options = File::options();
    // The page has names and addresses, and the home folder may be readable for everybody.
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create_new(true).open(path)?.write_all(&html)
}
