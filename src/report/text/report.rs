//! The story: the answer first, then as much of the rest as there is room for.

use std::fmt::{self, Display};
use std::io;

use anstyle::AnsiColor::{Green, Red, Yellow};
use foldhash::HashSet;

use super::lines::{BOLD, FAINT, Lines, NORMAL, Style, TextStyle, TimeFormat, pluralize};
use crate::bytes::expert::Severity;
use crate::report::entry::{Entry, MAX_ENTRIES_SHOWN, strip_prefixes};
use crate::report::events::Event;
use crate::report::updates::ProblemUpdate;
use crate::report::{CaptureSummary, Report, Verdict};

const INDENT: &str = "  ";
/// So many troubles are shown even if the screen is too small for them. They are the answer.
const ALWAYS_SHOWN: usize = 10;
/// The lines of a screen that the command, the next prompt and the words about what is left out need.
const RESERVED: usize = 5;

/// What a masked report says of itself.
pub(crate) const MASKED: &str =
    "Names are masked. The capture itself is not: it has all names, and may have records and passwords.";

/// The entries of one kind.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EntryList<'a> {
    /// The heading.
    pub(crate) title: &'static str,
    /// What one of them is called.
    pub(crate) singular: &'static str,
    /// The entries.
    pub(crate) entries: &'a [Entry],
}

impl EntryList<'_> {
    /// What the entry at a place is called: `Earlier trouble 2`.
    pub(crate) fn name_of(&self, place: usize) -> String {
        format!(
            "{}{} {}",
            self.singular[..1].to_uppercase(),
            &self.singular[1..],
            place + 1
        )
    }
}

impl Report {
    /// Writes the story: what is wrong, what to do, and what happened last. It says what it leaves out.
    pub fn write_text(&self, style: Style, out: &mut impl io::Write) -> io::Result<()> {
        self.write_text_with_selection(style, None, out)
    }

    /// The same for a window, in which one of the [entries](Report::numbered) is chosen. It comes first.
    pub(crate) fn write_text_with_selection(
        &self,
        style: Style,
        chosen: Option<usize>,
        out: &mut impl io::Write,
    ) -> io::Result<()> {
        let room = style
            .height
            .map_or(usize::MAX, |height| height.saturating_sub(RESERVED));
        let mut story = ReportWriter {
            report: self,
            style,
            room,
            lines: Lines::new(style),
            chosen: None,
            left_out: Vec::new(),
        };
        story.head();
        chosen
            .and_then(|place| self.numbered_entries().nth(place))
            .into_iter()
            .for_each(|it| story.choose(it));
        let [problems, resolved, notes] = self.lists();
        story.entries(problems, ALWAYS_SHOWN);
        not_read(self, &mut story.lines);
        story.entries(resolved, 0);
        story.entries(notes, 0);
        let events_left_out = story.history();
        story.foot(events_left_out);
        story.lines.write(out)
    }

    /// The troubles, the earlier ones and the notes.
    pub(crate) fn lists(&self) -> [EntryList<'_>; 3] {
        [
            EntryList {
                title: "Problems",
                singular: "problem",
                entries: &self.problems,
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

    /// All entries, each with its list and its place there.
    pub(crate) fn numbered_entries(&self) -> impl Iterator<Item = (EntryList<'_>, usize)> {
        self.lists()
            .into_iter()
            .flat_map(|list| (0..list.entries.len()).map(move |place| (list, place)))
    }

    /// What was looked at, if there is a frame: `Kafka, 2026-12-25 12:04:10 to 12:05:12 UTC: 1 broker, 67 records written, 3 read`.
    pub(crate) fn capture_line(&self) -> Option<String> {
        let Report { verdict, capture, .. } = self;
        let mut numbers: Vec<String> = participants(capture).collect();
        numbers.push(format!(
            "{} produced, {} consumed",
            pluralize(capture.records_produced, "record"),
            capture.records_consumed
        ));
        if capture.messages == 0 {
            numbers = vec![pluralize(capture.frames.into(), "frame")];
        }
        let what = if *verdict == Verdict::NoKafka {
            "Capture"
        } else {
            "Kafka"
        };
        let start = TimeFormat { has_date: true }.seconds(capture.start?);
        let end = self.time_format().seconds(capture.end?);
        Some(format!("{what}, {start} to {end} UTC: {}", numbers.join(", ")))
    }

    /// The events, without the sentences that the entries say.
    pub(crate) fn events_without_repeats(&self) -> Vec<(&Event, &str)> {
        let texts = self
            .lists()
            .into_iter()
            .flat_map(|list| list.entries)
            .flat_map(|entry| [&entry.text, &entry.remedy]);
        let said: HashSet<&str> = texts.flat_map(|text| sentences(text)).map(gist).collect();
        self.events
            .iter()
            .map(|event| (event, without(&said, &event.text)))
            .filter(|(_, text)| !text.is_empty())
            .collect()
    }

    /// The clock for its times. A capture that goes past midnight needs dates.
    pub(crate) fn time_format(&self) -> TimeFormat {
        let [start, end] = [self.capture.start, self.capture.end].map(|time| Some(time?.date_time().date()));
        TimeFormat { has_date: start != end }
    }
}

impl Display for Report {
    /// The story, as in a pipe.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = Vec::new();
        self.write_text(Style::PLAIN, &mut text).map_err(|_| fmt::Error)?;
        f.write_str(&String::from_utf8_lossy(&text))
    }
}

impl ProblemUpdate {
    /// Writes that a trouble has begun, with its remedy, or that it has ended.
    pub fn write_text(&self, style: Style, out: &mut impl io::Write) -> io::Result<()> {
        let trouble = &self.problem;
        let mut lines = Lines::new(style);
        let clock = TimeFormat { has_date: false };
        let text = with_full_stop(&trouble.text);
        if let Some(ended) = self.resolved_at {
            lines.paragraph(
                Green.on_default(),
                "",
                &format!("Resolved at {} UTC: {text}", clock.seconds(ended)),
            );
        } else {
            lines.paragraph(
                trouble.look(),
                "",
                &format!("Problem since {} UTC: {text}", clock.seconds(trouble.first_time)),
            );
            add_remedy(&trouble.remedy, &mut lines);
        }
        lines.write(out)
    }
}

impl Entry {
    fn look(&self) -> TextStyle {
        match self.severity {
            Severity::Error => Red.on_default(),
            Severity::Warn => Yellow.on_default(),
            Severity::Note | Severity::Chat => NORMAL,
        }
    }

    /// `12:04:21 to 12:05:10, 11 times, first in frame 62.`
    pub(crate) fn when(&self, clock: TimeFormat) -> String {
        let times = clock.range(self.first_time, self.last_time);
        let frame = self.first_frame;
        match self.count {
            1 => format!("{times}, frame {frame}."),
            count => format!("{times}, {count} times, first in frame {frame}."),
        }
    }

    /// What it is, what to do, and where to find it.
    fn lines(&self, clock: TimeFormat, style: Style) -> Lines {
        let mut lines = Lines::new(style);
        lines.paragraph(self.look(), INDENT, &with_full_stop(&self.text));
        add_remedy(&self.remedy, &mut lines);
        let when = self.when(clock);
        let both = format!("{INDENT}{when} Filter: {}", self.filter);
        if lines.fits(&both) {
            lines.line(FAINT, &both);
        } else {
            lines.paragraph(FAINT, INDENT, &when);
            // A filter with line breaks could not be pasted.
            lines.line(FAINT, &format!("{INDENT}Filter: {}", self.filter));
        }
        lines
    }
}

impl Display for Entry {
    /// Its text and its remedy.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&with_full_stop(&self.text))?;
        if self.remedy.is_empty() {
            Ok(())
        } else {
            write!(f, " {}", with_full_stop(&self.remedy))
        }
    }
}

/// A story that is being written.
struct ReportWriter<'a> {
    report: &'a Report,
    style: Style,
    /// The number of lines that it may have.
    room: usize,
    lines: Lines,
    /// The entry that stands above all others.
    chosen: Option<&'a Entry>,
    /// The entries that are not shown: `3 notes`.
    left_out: Vec<String>,
}

impl<'a> ReportWriter<'a> {
    /// The answer, unless the troubles are it, and what was looked at.
    fn head(&mut self) {
        let Report { verdict, masked, .. } = *self.report;
        if let Some(answer) = verdict_text(verdict) {
            let color = if verdict == Verdict::Ok { Green } else { Yellow };
            self.lines
                .paragraph(color.on_default().bold(), "", &with_full_stop(answer));
        }
        self.report
            .capture_line()
            .into_iter()
            .for_each(|scope| self.lines.paragraph(NORMAL, "", &scope));
        if masked {
            self.lines.paragraph(NORMAL, "", MASKED);
        }
    }

    /// Shows an entry before all others.
    fn choose(&mut self, (list, place): (EntryList<'a>, usize)) {
        let entry = self.chosen.insert(&list.entries[place]);
        self.lines.blank_line();
        self.lines
            .line(BOLD, &format!("{} of {}", list.name_of(place), list.entries.len()));
        self.lines.append(entry.lines(self.report.time_format(), self.style));
    }

    /// A section with the first entries: `at_least` so many, and more if there is room.
    fn entries(
        &mut self,
        EntryList {
            title,
            singular: one,
            entries,
        }: EntryList,
        at_least: usize,
    ) {
        let is_chosen = |entry: &Entry| self.chosen.is_some_and(|chosen| std::ptr::eq(chosen, entry));
        let others: Vec<&Entry> = entries.iter().filter(|entry| !is_chosen(entry)).collect();
        let title = if others.len() < entries.len() {
            format!("Other {one}s")
        } else {
            title.to_owned()
        };
        let entries = others;
        let mut shown = 0;
        for entry in entries.iter().take(MAX_ENTRIES_SHOWN) {
            let lines = entry.lines(self.report.time_format(), self.style);
            let above = if shown == 0 { 2 } else { 1 };
            if shown >= at_least && self.lines.count() + above + lines.count() > self.room {
                break;
            }
            self.lines.blank_line();
            if shown == 0 {
                self.lines.line(BOLD, &title);
            }
            self.lines.append(lines);
            shown += 1;
        }
        self.left_out
            .extend((shown < entries.len()).then(|| pluralize((entries.len() - shown) as u64, one)));
    }

    /// The last events, without what the entries say. Returns the number of those that have no room.
    fn history(&mut self) -> usize {
        let news = self.report.events_without_repeats();
        let mut needed = self.lines.count() + 2;
        let last = news
            .iter()
            .rev()
            .take(MAX_ENTRIES_SHOWN)
            .map(|(event, text)| event.lines(text, self.report.time_format(), self.style));
        let has_room = |lines: &Lines| {
            needed += lines.count();
            needed <= self.room
        };
        let shown: Vec<Lines> = last.take_while(has_room).collect();
        let left_out = news.len() - shown.len();
        if !shown.is_empty() {
            self.lines.blank_line();
            self.lines.line(
                BOLD,
                if left_out == 0 {
                    "Timeline"
                } else {
                    "Timeline (latest events)"
                },
            );
        }
        shown.into_iter().rev().for_each(|lines| self.lines.append(lines));
        left_out
    }

    /// What is left out, and how to get it. The text is the same in both programs.
    fn foot(&mut self, events: usize) {
        if events > 0 || !self.left_out.is_empty() {
            self.lines.blank_line();
        }
        if !self.left_out.is_empty() {
            let Report {
                problems,
                resolved,
                notes,
                ..
            } = self.report;
            let is_all_in_pipe = [problems, resolved, notes]
                .iter()
                .all(|entries| entries.len() <= MAX_ENTRIES_SHOWN);
            let how = if is_all_in_pipe {
                "To see all, add | more"
            } else {
                "See --json, or tshark -z kraft,json"
            };
            self.lines
                .paragraph(NORMAL, "", &format!("Not shown: {}. {how}", self.left_out.join(", ")));
        }
        if events > 0 {
            let events = pluralize(events as u64, "event");
            let text = format!("Not shown: {events}. See --table events, or tshark -z kraft,events");
            self.lines.paragraph(FAINT, "", &text);
        }
    }
}

impl Event {
    /// `frame 7`, or `3 times, frames 7 to 20`.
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

    /// Its time, this text, and its frames.
    pub(super) fn lines(&self, text: &str, clock: TimeFormat, style: Style) -> Lines {
        let mut lines = Lines::new(style);
        lines.paragraph(
            NORMAL,
            &format!("{INDENT}{}  ", clock.millis(self.time)),
            &format!("{text} ({})", self.frames()),
        );
        lines
    }
}

/// Adds the section with what could hide a trouble. It is short, so it is always whole.
pub(super) fn not_read(report: &Report, lines: &mut Lines) {
    for (place, it) in report.not_read.iter().enumerate() {
        lines.blank_line();
        if place == 0 {
            lines.line(BOLD, "Not read");
        }
        lines.paragraph(NORMAL, INDENT, &with_full_stop(&it.text));
        add_remedy(&it.remedy, lines);
    }
}

fn add_remedy(remedy: &str, lines: &mut Lines) {
    if !remedy.is_empty() {
        lines.paragraph(NORMAL, INDENT, &with_full_stop(remedy));
    }
}

/// The answer if there is no trouble to tell.
pub(crate) const fn verdict_text(verdict: Verdict) -> Option<&'static str> {
    match verdict {
        Verdict::Problems => None,
        Verdict::Ok => Some("No problems detected"),
        Verdict::Incomplete => Some("No problems in the traffic that could be read"),
        Verdict::NoKafka => Some(
            "No Kafka messages found. With TLS or an unusual port, name the port: kraftshark --port, or Decode As in Wireshark. A display filter may hide them, too, and so may a short snap length or a capture without the requests",
        ),
    }
}

/// Who takes part: `3 controllers`, `2 brokers`. A capture of clients does not show how many brokers there are, so 0 is not told.
pub(crate) fn participants(
    &CaptureSummary {
        controllers,
        brokers,
        clients,
        groups,
        ..
    }: &CaptureSummary,
) -> impl Iterator<Item = String> {
    // Nodes are clients of each other, so their number would mislead.
    let clients = if controllers == 0 && brokers == 0 { clients } else { 0 };
    let all = [
        (controllers, "controller"),
        (brokers, "broker"),
        (clients, "client"),
        (groups, "group"),
    ];
    all.into_iter()
        .filter(|(number, _)| *number > 0)
        .map(|(number, one)| pluralize(number as u64, one))
}

/// A text with its full stop.
pub(crate) fn with_full_stop(text: &str) -> String {
    format!("{text}{}", if text.ends_with(['.', '?']) { "" } else { "." })
}

/// The sentences of a text, each with the space behind it.
fn sentences(text: &str) -> impl Iterator<Item = &str> {
    let ends = text
        .match_indices(' ')
        .filter(|(at, _)| text[..*at].ends_with(['.', '?']))
        .map(|(at, _)| at + 1);
    ends.chain([text.len()])
        .scan(0, |start, end| Some(&text[std::mem::replace(start, end)..end]))
}

/// What is the same wherever a sentence stands.
fn gist(sentence: &str) -> &str {
    strip_prefixes(sentence).trim_end_matches([' ', '.'])
}

/// A text without the sentences at its end that were `said`.
fn without<'a>(said: &HashSet<&str>, text: &'a str) -> &'a str {
    let all: Vec<&str> = sentences(text).collect();
    let repeated: usize = all
        .iter()
        .rev()
        .take_while(|it| said.contains(gist(it)))
        .map(|it| it.len())
        .sum();
    let rest = text[..text.len() - repeated].trim_end();
    if repeated > 0 { rest.trim_end_matches('.') } else { rest }
}
