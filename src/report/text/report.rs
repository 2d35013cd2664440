//! The text report: the verdict first, then as much of the rest as fits on the screen.

use std::fmt::{self, Display};
use std::io;

use anstyle::AnsiColor::{Green, Red, Yellow};
use foldhash::HashSet;

use super::lines::{BOLD, FAINT, Lines, NORMAL, Style, TextStyle, TimeFormat, pluralize};
use crate::bytes::expert::Severity;
use crate::diagnosis::component::ComponentKind;
use crate::diagnosis::status::Status;
use crate::findings::sentence::Certainty;
use crate::report::entry::{Cause, Entry, MAX_ENTRIES_SHOWN, strip_prefixes};
use crate::report::events::Event;
use crate::report::updates::ProblemUpdate;
use crate::report::{CaptureSummary, Report, Verdict};

const INDENT: &str = "  ";
const SENTENCE_ENDS: [char; 2] = ['.', '?'];
/// This many problems are shown even if the screen is too small for them, because they are the result.
const MIN_PROBLEMS_SHOWN: usize = 10;
/// The number of related entries that are shown under one entry.
const MAX_RELATED_SHOWN: usize = 5;

/// The lines of the screen that the command, the next prompt and the footer need.
const RESERVED_LINES: usize = 5;

/// The notice in a masked report.
pub(crate) const MASKED: &str =
    "Names are masked. The capture itself is not: it has all names, and may have records and passwords.";

/// One of the lists of a report: problems, warnings, resolved problems or notes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EntryList<'a> {
    /// The heading.
    pub(crate) title: &'static str,
    /// The noun for one entry, in lower case.
    pub(crate) singular: &'static str,
    /// The entries.
    pub(crate) entries: &'a [Entry],
}

impl EntryList<'_> {
    /// The heading of the entry at `index`: `Resolved problem 2`.
    pub(crate) fn name_of(&self, index: usize) -> String {
        let (initial, rest) = self.singular.split_at(1);
        format!("{}{rest} {}", initial.to_uppercase(), index + 1)
    }
}

impl Report {
    /// Writes the report as text: the problems, their remedies, and the latest events. The text says what it omits.
    ///
    /// # Errors
    /// Fails if `out` fails.
    pub fn write_text(&self, style: Style, out: &mut impl io::Write) -> io::Result<()> {
        self.write_text_with_selection(style, None, out)
    }

    /// Like [`write_text`](Report::write_text), but shows one entry before all others. `selected` is an index into
    /// [`numbered_entries`](Report::numbered_entries).
    ///
    /// # Errors
    /// Fails if `out` fails.
    pub(crate) fn write_text_with_selection(
        &self,
        style: Style,
        selected: Option<usize>,
        out: &mut impl io::Write,
    ) -> io::Result<()> {
        let mut writer = ReportWriter {
            report: self,
            style,
            max_lines: style
                .height
                .map_or(usize::MAX, |height| height.saturating_sub(RESERVED_LINES)),
            lines: Lines::new(style),
            selected: None,
            omitted: Vec::new(),
        };
        writer.add_header();
        if let Some((list, index)) = selected.and_then(|index| self.numbered_entries().nth(index)) {
            writer.add_selected(list, index);
        }

        let [problems, warnings, resolved, notes] = self.lists();
        writer.add_entries(problems, MIN_PROBLEMS_SHOWN);
        writer.add_entries(warnings, MIN_PROBLEMS_SHOWN.saturating_sub(problems.entries.len()));
        add_not_read(self, &mut writer.lines);
        writer.add_entries(resolved, 0);
        writer.add_entries(notes, 0);
        let omitted_events = writer.add_events();
        writer.add_footer(omitted_events);
        writer.lines.write(out)
    }

    /// The problems, the warnings, the resolved problems and the notes.
    pub(crate) fn lists(&self) -> [EntryList<'_>; 4] {
        [
            EntryList {
                title: "Problems",
                singular: "problem",
                entries: &self.problems,
            },
            EntryList {
                title: "Warnings",
                singular: "warning",
                entries: &self.warnings,
            },
            EntryList {
                title: "Resolved",
                singular: "resolved problem",
                entries: &self.resolved,
            },
            EntryList {
                title: "Notes",
                singular: "note",
                entries: &self.notes,
            },
        ]
    }

    /// All entries in the order in which they are shown, each as its list and its index there.
    pub(crate) fn numbered_entries(&self) -> impl Iterator<Item = (EntryList<'_>, usize)> {
        self.lists()
            .into_iter()
            .flat_map(|list| (0..list.entries.len()).map(move |index| (list, index)))
    }

    /// Describes the capture: `Kafka, 2026-12-25 12:04:10 to 12:05:12 UTC: 1 broker, 67 records produced, 3 consumed`.
    /// Returns `None` if it has no frames.
    pub(crate) fn capture_line(&self) -> Option<String> {
        let capture = &self.capture;
        let start = TimeFormat { has_date: true }.seconds(capture.start?);
        let end = self.time_format().seconds(capture.end?);
        let subject = if self.verdict == Verdict::NoKafka {
            "Capture"
        } else {
            "Kafka"
        };

        let counts = if capture.messages == 0 {
            pluralize(capture.frames.into(), "frame")
        } else {
            let produced = pluralize(capture.records_produced, "record");
            let mut counts = participants(capture);
            counts.push(format!("{produced} produced, {} consumed", capture.records_consumed));
            counts.join(", ")
        };
        Some(format!("{subject}, {start} to {end} UTC: {counts}"))
    }

    /// Says what the verdict rests on: `Seen working: 2 brokers, 1 group, 3 partition writers.`
    pub(crate) fn seen_working(&self) -> String {
        let kinds = [
            (ComponentKind::Quorum, "quorum"),
            (ComponentKind::Broker, "broker"),
            (ComponentKind::Group, "group"),
            (ComponentKind::Producer, "partition writer"),
            (ComponentKind::Reader, "partition reader"),
        ];
        let mut parts = Vec::new();
        for (kind, singular) in kinds {
            let statuses = self.components.get(&kind).into_iter().flatten();
            let count = statuses
                .filter(|(status, _)| **status >= Status::Recovered)
                .map(|(_, count)| count)
                .sum();
            if count > 0 {
                parts.push(pluralize(count, singular));
            }
        }
        if parts.is_empty() {
            return "No producer, consumer, broker or quorum was seen working, so nothing is known about them."
                .to_owned();
        }
        format!("Seen working: {}.", parts.join(", "))
    }

    /// The events, each with the part of its text that no entry repeats. Events with no such part are left out.
    pub(crate) fn events_without_repeats(&self) -> Vec<(&Event, &str)> {
        let mut in_entries: HashSet<&str> = HashSet::default();
        let entries = self.lists().into_iter().flat_map(|list| list.entries);
        for entry in entries.flat_map(Entry::with_related) {
            let causes = entry.cause.iter().flat_map(|cause| sentences(&cause.text));
            in_entries.extend(causes.map(normalize));
            in_entries.extend(sentences(&entry.text).into_iter().map(normalize));
            in_entries.extend(sentences(&entry.remedy).into_iter().map(normalize));
        }
        self.events
            .iter()
            .map(|event| (event, strip_known_sentences(&event.text, &in_entries)))
            .filter(|(_, text)| !text.is_empty())
            .collect()
    }

    /// The format for the times in this report. A capture that spans midnight needs dates.
    pub(crate) fn time_format(&self) -> TimeFormat {
        let start = self.capture.start.map(|time| time.date_time().date());
        let end = self.capture.end.map(|time| time.date_time().date());
        TimeFormat { has_date: start != end }
    }
}

impl Display for Report {
    /// Writes the text report in [`Style::PLAIN`].
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = Vec::new();
        self.write_text(Style::PLAIN, &mut text).map_err(|_| fmt::Error)?;
        f.write_str(&String::from_utf8_lossy(&text))
    }
}

impl ProblemUpdate {
    /// Writes that a problem has started, with its remedy, or that it was resolved.
    ///
    /// # Errors
    /// Fails if `out` fails.
    pub fn write_text(&self, style: Style, out: &mut impl io::Write) -> io::Result<()> {
        let problem = &self.problem;
        let mut lines = Lines::new(style);
        let time_format = TimeFormat { has_date: false };
        let text = problem.statements().join(" ");
        if let Some(resolved_at) = self.resolved_at {
            let time = time_format.seconds(resolved_at);
            if self.has_recovered {
                lines.paragraph(Green.on_default(), "", &format!("Resolved at {time} UTC: {text}"));
            } else {
                lines.paragraph(NORMAL, "", &format!("No longer seen at {time} UTC: {text}"));
            }
        } else {
            let time = time_format.seconds(problem.first_time);
            lines.paragraph(problem.text_style(), "", &format!("Problem since {time} UTC: {text}"));
            add_remedy(&problem.remedy, &mut lines);
        }
        lines.write(out)
    }
}

impl Entry {
    fn text_style(&self) -> TextStyle {
        match self.severity {
            Severity::Error => Red.on_default(),
            Severity::Warn => Yellow.on_default(),
            Severity::Note | Severity::Chat => NORMAL,
        }
    }

    /// Says when and how often the entry occurred: `12:04:21 to 12:05:10, 11 times, first in frame 62.`
    pub(crate) fn occurrence_text(&self, time_format: TimeFormat) -> String {
        let times = time_format.range(self.first_time, self.last_time);
        let frame = self.first_frame;
        match self.count {
            Some(1) => format!("{times}, frame {frame}."),
            Some(count) => format!("{times}, {count} times, first in frame {frame}."),
            None => format!("{times}, from frame {frame}."),
        }
    }

    /// The observation and its cause, as sentences. A proven cause stands first.
    pub(crate) fn statements(&self) -> Vec<String> {
        let observation = with_full_stop(&self.text);
        match &self.cause {
            None => vec![observation],
            Some(Cause {
                text,
                certainty: Certainty::Proven,
            }) => vec![with_full_stop(text), observation],
            Some(Cause { text, .. }) => vec![observation, format!("Likely cause: {}", with_full_stop(text))],
        }
    }

    /// Renders the statements, the remedy, the times, the filter and the related entries.
    fn lines(&self, time_format: TimeFormat, style: Style) -> Lines {
        let mut lines = Lines::new(style);
        for (index, statement) in self.statements().iter().enumerate() {
            lines.paragraph(if index == 0 { self.text_style() } else { NORMAL }, INDENT, statement);
        }
        add_remedy(&self.remedy, &mut lines);
        let when = self.occurrence_text(time_format);
        let one_line = format!("{INDENT}{when} {}", self.labeled_filter());
        if lines.fits(&one_line) {
            lines.line(FAINT, &one_line);
        } else {
            lines.paragraph(FAINT, INDENT, &when);
            // A filter with line breaks could not be pasted.
            lines.line(FAINT, &format!("{INDENT}{}", self.labeled_filter()));
        }

        let margin = format!("{INDENT}Related: ");
        for related in self.related.iter().take(MAX_RELATED_SHOWN) {
            lines.paragraph(NORMAL, &margin, &related.to_string());
        }
        if let Some(more @ 1..) = self.related.len().checked_sub(MAX_RELATED_SHOWN) {
            lines.paragraph(
                FAINT,
                &margin,
                &format!("{more} more. See --json, or tshark -z kraft,json"),
            );
        }
        lines
    }
}

impl Display for Entry {
    /// Writes the observation, its cause and the remedy.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.statements().join(" "))?;
        if !self.remedy.is_empty() {
            write!(f, " {}", with_full_stop(&self.remedy))?;
        }
        Ok(())
    }
}

/// Collects the lines of a text report.
struct ReportWriter<'a> {
    report: &'a Report,
    style: Style,
    /// The number of lines that fit on the screen.
    max_lines: usize,
    lines: Lines,
    /// The entry that is shown before all others.
    selected: Option<&'a Entry>,
    /// The counts of the entries that are not shown, such as `3 notes`.
    omitted: Vec<String>,
}

impl<'a> ReportWriter<'a> {
    /// Adds the verdict, unless the list of problems takes its place, and a description of the capture.
    fn add_header(&mut self) {
        let Report { verdict, masked, .. } = *self.report;
        if let Some(text) = verdict_text(verdict) {
            let color = if verdict == Verdict::Ok { Green } else { Yellow };
            self.lines
                .paragraph(color.on_default().bold(), "", &with_full_stop(text));
        }
        if let Some(line) = self.report.capture_line() {
            self.lines.paragraph(NORMAL, "", &line);
        }
        if verdict == Verdict::Ok {
            self.lines.paragraph(NORMAL, "", &self.report.seen_working());
        }
        if masked {
            self.lines.paragraph(NORMAL, "", MASKED);
        }
    }

    /// Adds the selected entry, which is then left out of its list.
    fn add_selected(&mut self, list: EntryList<'a>, index: usize) {
        let entry = &list.entries[index];
        self.selected = Some(entry);
        let title = format!("{} of {}", list.name_of(index), list.entries.len());
        self.lines.blank_line();
        self.lines.line(BOLD, &title);
        self.lines.append(entry.lines(self.report.time_format(), self.style));
    }

    /// Adds a section with the first `min_shown` entries of a list, and more as long as they fit.
    fn add_entries(&mut self, list: EntryList, min_shown: usize) {
        let is_selected = |entry: &Entry| self.selected.is_some_and(|selected| std::ptr::eq(selected, entry));
        let entries: Vec<&Entry> = list.entries.iter().filter(|entry| !is_selected(entry)).collect();
        let title = if entries.len() < list.entries.len() {
            format!("Other {}s", list.singular)
        } else {
            list.title.to_owned()
        };

        let mut shown = 0;
        for entry in entries.iter().take(MAX_ENTRIES_SHOWN) {
            let lines = entry.lines(self.report.time_format(), self.style);
            // A blank line, and for the first entry also the title.
            let lines_above = if shown == 0 { 2 } else { 1 };
            if shown >= min_shown && self.lines.count() + lines_above + lines.count() > self.max_lines {
                break;
            }
            self.lines.blank_line();
            if shown == 0 {
                self.lines.line(BOLD, &title);
            }
            self.lines.append(lines);
            shown += 1;
        }

        if shown < entries.len() {
            self.omitted
                .push(pluralize((entries.len() - shown) as u64, list.singular));
        }
    }

    /// Adds as many of the latest events as fit. Returns the number of omitted events.
    fn add_events(&mut self) -> usize {
        let events = self.report.events_without_repeats();
        // A blank line and the title come first.
        let mut total_lines = self.lines.count() + 2;
        let mut newest_first = Vec::new();
        for (event, text) in events.iter().rev().take(MAX_ENTRIES_SHOWN) {
            let lines = event.lines(text, self.report.time_format(), self.style);
            total_lines += lines.count();
            if total_lines > self.max_lines {
                break;
            }
            newest_first.push(lines);
        }

        let omitted = events.len() - newest_first.len();
        if !newest_first.is_empty() {
            let title = if omitted == 0 {
                "Timeline"
            } else {
                "Timeline (latest events)"
            };
            self.lines.blank_line();
            self.lines.line(BOLD, title);
        }
        for lines in newest_first.into_iter().rev() {
            self.lines.append(lines);
        }
        omitted
    }

    /// Says what was omitted and how to see it. The text has to suit both kraftshark and tshark.
    fn add_footer(&mut self, omitted_events: usize) {
        if omitted_events > 0 || !self.omitted.is_empty() {
            self.lines.blank_line();
        }
        if !self.omitted.is_empty() {
            let pipe_shows_all = self
                .report
                .lists()
                .iter()
                .all(|list| list.entries.len() <= MAX_ENTRIES_SHOWN);
            let hint = if pipe_shows_all {
                "To see all, add | more"
            } else {
                "See --json, or tshark -z kraft,json"
            };
            let text = format!("Not shown: {}. {hint}", self.omitted.join(", "));
            self.lines.paragraph(NORMAL, "", &text);
        }
        if omitted_events > 0 {
            let events = pluralize(omitted_events as u64, "event");
            let text = format!("Not shown: {events}. See --table events, or tshark -z kraft,events");
            self.lines.paragraph(FAINT, "", &text);
        }
    }
}

impl Event {
    /// Says where the event occurred: `frame 7`, or `3 times, frames 7 to 20`.
    pub(crate) fn frames(&self) -> String {
        let Event {
            frame,
            count,
            last_frame,
            ..
        } = *self;
        match count {
            1 => format!("frame {frame}"),
            _ if frame == last_frame => format!("{count} times, frame {frame}"),
            _ => format!("{count} times, frames {frame} to {last_frame}"),
        }
    }

    /// Renders the event with `text` in place of its own text.
    pub(super) fn lines(&self, text: &str, time_format: TimeFormat, style: Style) -> Lines {
        let mut lines = Lines::new(style);
        let margin = format!("{INDENT}{}  ", time_format.millis(self.time));
        lines.paragraph(NORMAL, &margin, &format!("{text} ({})", self.frames()));
        lines
    }
}

/// Adds the section on what could not be read. It is short, so it is never abbreviated.
pub(super) fn add_not_read(report: &Report, lines: &mut Lines) {
    for (index, item) in report.not_read.iter().enumerate() {
        lines.blank_line();
        if index == 0 {
            lines.line(BOLD, "Not read");
        }
        lines.paragraph(NORMAL, INDENT, &with_full_stop(&item.text));
        add_remedy(&item.remedy, lines);
    }
}

fn add_remedy(remedy: &str, lines: &mut Lines) {
    if !remedy.is_empty() {
        lines.paragraph(NORMAL, INDENT, &with_full_stop(remedy));
    }
}

/// The headline for a verdict. Returns `None` if there are problems, which speak for themselves.
pub(crate) const fn verdict_text(verdict: Verdict) -> Option<&'static str> {
    match verdict {
        Verdict::Problems => None,
        Verdict::Warnings => Some("No problems, but there are warnings"),
        Verdict::Ok => Some("No problems detected"),
        Verdict::Incomplete => Some("No problems in the traffic that could be read"),
        Verdict::NoKafka => Some(
            "No Kafka messages found. With TLS or an unusual port, name the port: kraftshark --port, or Decode As in Wireshark. A display filter may hide them, too, and so may a short snap length or a capture without the requests",
        ),
    }
}

/// The counts of the participants: `3 controllers`, `2 brokers`. A count of 0 is left out, because a capture at a
/// client does not show how many brokers there are.
pub(crate) fn participants(capture: &CaptureSummary) -> Vec<String> {
    // Brokers and controllers are clients of each other, so with them the number of clients would mislead.
    let has_nodes = capture.controllers > 0 || capture.brokers > 0;
    let clients = if has_nodes { 0 } else { capture.clients };
    let counts = [
        (capture.controllers, "controller"),
        (capture.brokers, "broker"),
        (clients, "client"),
        (capture.groups, "group"),
    ];
    counts
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, singular)| pluralize(count as u64, singular))
        .collect()
}

/// Appends a full stop, unless the text already ends a sentence.
pub(crate) fn with_full_stop(text: &str) -> String {
    if text.ends_with(SENTENCE_ENDS) {
        text.to_owned()
    } else {
        format!("{text}.")
    }
}

/// Splits a text into sentences. Each includes the space after it.
fn sentences(text: &str) -> Vec<&str> {
    let mut sentences = Vec::new();
    let mut start = 0;
    for (space, _) in text.match_indices(' ') {
        if text[..space].ends_with(SENTENCE_ENDS) {
            sentences.push(&text[start..=space]);
            start = space + 1;
        }
    }
    sentences.push(&text[start..]);
    sentences
}

/// Removes the prefixes and the punctuation that depend on where a sentence is shown.
fn normalize(sentence: &str) -> &str {
    strip_prefixes(sentence).trim_end_matches([' ', '.'])
}

/// Removes the sentences at the end of a text that are in `known`, in their [normalized](normalize) form.
fn strip_known_sentences<'a>(text: &'a str, known: &HashSet<&str>) -> &'a str {
    let mut end = text.len();
    for sentence in sentences(text).into_iter().rev() {
        if !known.contains(normalize(sentence)) {
            break;
        }
        end -= sentence.len();
    }
    let rest = text[..end].trim_end();
    if end < text.len() {
        rest.trim_end_matches('.')
    } else {
        rest
    }
}
