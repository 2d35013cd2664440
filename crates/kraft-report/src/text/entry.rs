//! The labeled lines of an entry, which the text, the HTML page, the Diagnosis window and `--follow` share.

use std::fmt::{self, Display, Write};
use std::io;

use anstyle::AnsiColor::{Green, Red, Yellow};
use kraft_diagnosis::{Certainty, EntryState, error_name};
use kraft_protocol::util::Timestamp;

use super::lines::{FAINT, INDENT, Lines, NORMAL, Style, TimeFormat, with_full_stop};
use crate::build::entries::MAX_LISTED;
use crate::build::updates::ProblemUpdate;
use crate::data::entry::Entry;
use crate::data::entry::PrecedingChange;
use crate::data::file_frames::{FileFilter, describe_frame};

/// The label of a line of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Label {
    Seen,
    LikelyCause,
    Errors,
    Affected,
    When,
    Before,
    Fix,
    Related,
    Packets,
}

impl Label {
    /// The word before the line.
    pub(crate) const fn text(self) -> &'static str {
        match self {
            Label::Seen => "Seen",
            Label::LikelyCause => "Likely cause",
            Label::Errors => "Errors",
            Label::Affected => "Affected",
            Label::When => "When",
            Label::Before => "Before",
            Label::Fix => "Fix",
            Label::Related => "Related",
            Label::Packets => "Packets",
        }
    }
}

/// A line of an entry.
pub(crate) type LabeledLine = (Label, String);

impl Entry {
    /// The sentence that stands first: a proven cause, or else the observation.
    pub(crate) fn title(&self) -> String {
        with_full_stop(self.title_words())
    }

    /// The [title](Entry::title) without a full stop.
    pub(crate) fn title_words(&self) -> &str {
        match &self.cause {
            Some(cause) if cause.certainty == Certainty::Proven => &cause.text,
            _ => &self.text,
        }
    }

    /// The lines below the title that have content. Beyond `max_related`, related entries are only counted, and `more` says
    /// where they are. Damage and a culprit are always shown, and a [generic remedy](Entry::generic_remedy) only if the text `is_verbose`.
    pub(crate) fn lines(
        &self,
        time_format: TimeFormat,
        max_related: usize,
        more: &str,
        is_verbose: bool,
    ) -> Vec<LabeledLine> {
        let mut lines = self.explanation();
        lines.push((Label::When, self.when(time_format, "")));
        lines.extend(self.changes_before());
        lines.extend(self.fix(is_verbose));

        let mut omitted = 0;
        let telling = self.related.iter().filter(|related| !related.redundant);
        for (index, related) in telling.enumerate() {
            if index < max_related || related.damage || related.culprit {
                lines.push((Label::Related, related.related_line(time_format)));
            } else {
                omitted += 1;
            }
        }
        if omitted > 0 {
            lines.push((Label::Related, format!("{omitted} not shown.{more}")));
        }
        if self.proof_filter_in_files.is_empty() {
            lines.push((Label::Packets, self.proof_filter.clone()));
        }
        for FileFilter { file, filter } in &self.proof_filter_in_files {
            lines.push((Label::Packets, format!("{file}: {filter}")));
        }
        lines
    }

    /// The line for this entry below the one from which it follows.
    fn related_line(&self, time_format: TimeFormat) -> String {
        let mut line = format!("{}, {}: {}", self.times(time_format), self.state, self.title());
        // A cause alone does not say what the damage is.
        if self.damage && self.text != self.title_words() {
            let _ = write!(line, " {}", with_full_stop(&self.text));
        }
        if let Some((_, remedy)) = self.fix(false) {
            let _ = write!(line, " {remedy}");
        }
        line
    }

    /// The observation or the cause, whichever is not the title, the error codes that neither these nor the fix name, and
    /// those who are affected.
    fn explanation(&self) -> Vec<LabeledLine> {
        let mut lines = Vec::new();
        match &self.cause {
            Some(cause) if cause.certainty == Certainty::Proven => {
                lines.push((Label::Seen, with_full_stop(&self.text)));
            }
            Some(cause) => lines.push((Label::LikelyCause, with_full_stop(&cause.statement))),
            None => {}
        }
        let told = format!("{} {} {}", self.text, self.headline(), self.remedy);
        let untold = self.errors.iter().filter(|code| !told.contains(error_name(**code)));
        let errors = Vec::from_iter(untold.map(|code| format!("{} ({code})", error_name(*code))));
        if !errors.is_empty() {
            lines.push((Label::Errors, errors.join(", ")));
        }
        if !self.affected.is_empty() {
            lines.push((Label::Affected, self.affected.to_string()));
        }
        lines
    }

    /// `Topic orders was deleted by cleanup on 10.0.0.7, 2.1 s earlier (frame 175)`, for each preceding change.
    fn changes_before(&self) -> Vec<LabeledLine> {
        let describe = |change: &PrecedingChange| {
            let frame = describe_frame(change.frame, change.frame_in_file.as_deref());
            format!("{} (frame {frame}).", change.text)
        };
        let changes = self.preceded_by.iter();
        changes.map(|change| (Label::Before, describe(change))).collect()
    }

    fn fix(&self, is_verbose: bool) -> Option<LabeledLine> {
        let hidden = if is_verbose { "" } else { &self.generic_remedy };
        let remedy = self.remedy.strip_prefix(hidden)?.trim_start_matches(". ");
        (!remedy.is_empty()).then(|| (Label::Fix, with_full_stop(remedy)))
    }

    /// `12:04:21 to 12:05:10`, or `3 periods from 12:04:21 to 12:09:10`.
    fn times(&self, time_format: TimeFormat) -> String {
        let range = time_format.range(self.first_time, self.last_time);
        match self.periods.len() {
            _ if self.flapping => format!("on and off from {range}"),
            0 | 1 => range,
            count => format!("{count} periods from {range}"),
        }
    }

    /// `12:04:21 to 12:05:10 (49 s)`, for each period if they are few. The count follows, unless the text has it.
    fn when(&self, time_format: TimeFormat, zone: &str) -> String {
        let with_length = |&[first, last]: &[Timestamp; 2]| {
            let range = time_format.range(first, last) + zone;
            match (last - first).as_secs_f64() {
                ..1.0 => range,
                seconds => format!("{range} ({seconds:.0} s)"),
            }
        };
        let mut text = if self.flapping || self.periods.len() > MAX_LISTED {
            self.times(time_format) + zone
        } else {
            Vec::from_iter(self.periods.iter().map(with_length)).join(", ")
        };
        if let Some(count @ 2..) = self.count {
            let times = format!(" {count} times");
            if !self.text.replace('(', " ").contains(&times) {
                let _ = write!(text, ",{times}");
            }
        }
        text
    }

    /// Adds some of the entry's lines to a text, with their labels in a column.
    pub(super) fn add_lines(&self, lines: &[LabeledLine], out: &mut Lines) {
        let width = lines.iter().map(|(label, _)| label.text().len()).max().unwrap_or(0);
        for (index, (label, text)) in lines.iter().enumerate() {
            let margin = format!("{INDENT}{:width$}  ", label.text());
            if *label != Label::Packets {
                out.paragraph(NORMAL, &margin, text);
                continue;
            }
            // A filter with line breaks could not be pasted.
            let filter = format!("{margin}{text}");
            if index + 1 < lines.len() {
                out.line(FAINT, &filter);
                continue;
            }
            let rule = format!("(rule {})", self.rule.as_str());
            let both = format!("{filter}  {rule}");
            if out.fits(&both) {
                out.line(FAINT, &both);
            } else {
                out.line(FAINT, &filter);
                out.paragraph(FAINT, &" ".repeat(margin.len()), &rule);
            }
        }
    }

    /// The title, and the lines that do not refer to the capture, as sentences.
    pub(crate) fn sentences(&self) -> Vec<String> {
        let mut sentences = vec![self.title()];
        for (label, text) in self.explanation().into_iter().chain(self.fix(false)) {
            sentences.push(match label {
                Label::Seen | Label::Fix => text,
                _ => format!("{}: {}", label.text(), with_full_stop(&text)),
            });
        }
        sentences
    }
}

impl Display for Entry {
    /// Writes the observation and its cause, a proven one first, and then those who are affected, and the remedy.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sentences().join(" "))
    }
}

impl ProblemUpdate {
    /// Writes that an incident has opened, with its remedy, or that it has closed, with its times in UTC.
    ///
    /// # Errors
    /// Fails if `out` fails.
    pub fn write_text(&self, style: Style, out: &mut impl io::Write) -> io::Result<()> {
        let entry = &self.problem;
        let (change, color) = match (self.is_closed, entry.state) {
            (false, _) if self.is_warning => ("opened as a warning", Yellow.on_default()),
            (false, _) => ("opened", Red.on_default()),
            (true, EntryState::Ongoing) => ("downgraded", NORMAL),
            (true, EntryState::LastSeen) => ("closed", NORMAL),
            (true, EntryState::Ended) => ("closed", Green.on_default()),
        };
        let mut lines = Lines::new(style);
        let title = format!("Incident {} {change}, {}: {}", self.number, entry.state, entry.title());
        lines.paragraph(color, "", &title);

        let when = (Label::When, entry.when(TimeFormat { has_date: false }, " UTC"));
        let mut labeled = vec![when];
        if !self.is_closed {
            labeled = [
                entry.explanation(),
                labeled,
                entry.changes_before(),
                Vec::from_iter(entry.fix(false)),
            ]
            .concat();
        }
        entry.add_lines(&labeled, &mut lines);
        lines.write(out)
    }
}
