//! The content of the Diagnosis window: its text, and the HTML page that it saves. Nothing here calls Wireshark.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use kraft_report::{Entry, NameMasker, Report, filter};

use super::rich_text;
use crate::epan::fields::INTERNAL_ERROR;
use crate::epan::wrappers::catch_panic;

/// A report as the window shows it.
#[derive(Debug, Default)]
pub(super) struct View {
    pub(super) text: String,
    /// The same in HTML; `None` if there is only a message.
    pub(super) rich_text: Option<String>,
    /// The number of problems, warnings, resolved problems and notes.
    pub(super) entries: usize,
    /// The evidence for the selected entry, if there is any.
    pub(super) evidence: Option<Evidence>,
}

/// The frames that prove an entry.
#[derive(Debug)]
pub(super) struct Evidence {
    pub(super) filter: String,
    /// The one to go to.
    pub(super) frame: u32,
}

/// The content of the Diagnosis window.
#[derive(Debug, Default)]
pub(super) struct WindowContent {
    /// The last report of all frames that were read, or the message that says why there is none. It stays while Wireshark reads
    /// the frames again for a filter.
    pub(super) report: Option<Result<Report, String>>,
    /// The index of the entry that is shown on top.
    selected: usize,
    pub(super) is_masked: bool,
}

impl WindowContent {
    /// Forgets the report of a file that is closed.
    pub(super) fn clear(&mut self) {
        (self.report, self.selected) = (None, 0);
    }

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

    fn current_report(&self) -> Option<Cow<'_, Report>> {
        let Some(Ok(report)) = &self.report else { return None };
        let mut report = Cow::Borrowed(report);
        if self.is_masked {
            NameMasker::default().mask_report(report.to_mut());
        }
        Some(report)
    }

    /// Renders the report with the selected entry on top. Returns `None` before the first report.
    pub(super) fn view(&self) -> Option<View> {
        let of_message = |text: &str| View {
            text: text.to_owned(),
            ..View::default()
        };
        if let Err(message) = self.report.as_ref()? {
            return Some(of_message(message));
        }
        let rendered = catch_panic(|| self.render()).flatten();
        Some(rendered.unwrap_or_else(|| of_message(INTERNAL_ERROR.summary)))
    }

    fn render(&self) -> Option<View> {
        let report = self.current_report()?;
        let lines = report.window_lines(self.selected);
        let mut text = Vec::new();
        lines.write(&mut text).ok()?;
        let evidence = entries_of(&report).nth(self.selected).and_then(|entry| {
            let listed = filter::frames_in(&entry.proof_filter);
            // Evidence from before the incident is only context.
            let during = listed.iter().find(|frame| **frame >= entry.first_frame);
            Some(Evidence {
                frame: *during.or(listed.first())?,
                filter: entry.proof_filter.clone(),
            })
        });
        Some(View {
            text: String::from_utf8(text).ok()?,
            rich_text: Some(rich_text::render(&lines)),
            entries: entries_of(&report).count(),
            evidence,
        })
    }

    /// Saves the report as HTML in a new file. `capture` is the file that Wireshark has open, if it has a name.
    ///
    /// # Errors
    /// Returns a message for the user if there is no report, or if the file exists or cannot be written.
    pub(super) fn save(&self, path: &str, capture: Option<&Path>) -> Result<(), String> {
        let report = self.current_report().ok_or("There is no report to save.")?;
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
