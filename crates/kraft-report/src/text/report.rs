//! The text report: the verdict and its entries, and then the overview.

use std::fmt::{self, Display};
use std::io;

use anstyle::AnsiColor::{Green, Red, Yellow};
use kraft_diagnosis::ComponentKind;
use kraft_state::Frontend;

use super::layout::{TABLE_WIDTH, TextTable};
use super::lines::{BOLD, FAINT, INDENT, Lines, NORMAL, Style, TextStyle, TimeFormat, pluralize, with_full_stop};
use crate::data::cell::Cells;
use crate::data::entry::{Entry, MAX_ENTRIES_SHOWN};
use crate::data::event::{EVENTS_TABLE, Event, Importance};
use crate::data::file_frames::describe_frame;
use crate::sections::menu;
use crate::sections::menu::Submenu;
use crate::sections::reported_rows::ReportedRow;
use crate::summary::headline::Headline;
use crate::summary::overview::{MAX_OVERVIEW_ROWS, OverviewSection};
use crate::summary::participants::{Totals, WorkingCount};
use crate::summary::ranked_events::{ShownEvent, split_by_importance};
use crate::tables::clients::ReportedClient;
use crate::{NotReadReason, Report, Verdict};

/// The maximum number of entries in each list on a terminal.
const MAX_ENTRIES_ON_SCREEN: usize = 10;
/// The number of related entries that the Diagnosis window shows under an entry that is not selected.
const MAX_RELATED_SHOWN: usize = 5;
/// The maximum number of lines of a brief report including its overview, when wrapped at [`TABLE_WIDTH`]. The empty
/// line before the overview and the closing verdict bring the total to 60.
const MAX_BRIEF_LINES: usize = 57;
/// The lines that say how to get the rest of a brief report.
const POINTER_LINES: usize = 2;
/// The number of tables that a short overview keeps, however long the entries are.
const MIN_BRIEF_SECTIONS: usize = 2;

/// The lines of the screen that the next prompt needs.
const RESERVED_LINES: usize = 2;

/// The notice in a masked report.
pub(crate) const MASKED: &str =
    "Names are masked. The capture itself is not: it has all names, and may have records and passwords.";

/// One of the lists of a report: problems, warnings, resolved problems or notes.
#[derive(Clone, Copy, Debug)]
pub struct EntryList<'a> {
    /// The heading.
    pub(crate) title: &'static str,
    /// The noun for one entry, in lower case.
    pub(crate) singular: &'static str,
    /// The color of the entries on a terminal.
    color: TextStyle,
    /// The CSS class with their color in HTML.
    pub(crate) class: &'static str,
    /// Whether the entries are problems or warnings.
    pub(crate) is_alarm: bool,
    pub entries: &'a [Entry],
}

impl EntryList<'_> {
    /// The number of the entry at `index`, which a narrowed report takes from the whole one.
    fn number_of(&self, index: usize) -> usize {
        self.entries[index].number.map_or(index + 1, |number| number as usize)
    }

    /// The heading of the entry at `index`: `Resolved problem 2`.
    pub(crate) fn name_of(&self, index: usize) -> String {
        let (initial, rest) = self.singular.split_at(1);
        format!("{}{rest} {}", initial.to_uppercase(), self.number_of(index))
    }
}

impl Report {
    /// Writes the report as text that fits a screen or two. If there are problems or warnings, the text has these
    /// entries, and what was not read. Otherwise, it has all entries and a short overview. Its timeline only has
    /// the [major](Importance::Major) events. Related entries are only counted, unless they are [damage](Entry::damage).
    /// A narrowed report is always [verbose](Report::write_verbose_text).
    ///
    /// # Errors
    /// Fails if `out` fails.
    pub fn write_text(&self, style: Style, out: &mut impl io::Write) -> io::Result<()> {
        if self.narrowed_to.is_some() {
            return self.write_verbose_text(style, out);
        }
        let mut writer = ReportWriter::new(self, style);
        writer.is_brief = true;
        writer.add_verdict(None);
        if self.has_alarms() {
            writer.add_part(writer.timeline_lines());
            writer.add_pointer_to_rest();
        } else {
            writer.add_short_overview();
        }
        writer.finish().write(out)
    }

    /// Writes the report as text: the verdict, all kinds of entries, and the overview. The text says what it omits.
    ///
    /// # Errors
    /// Fails if `out` fails.
    pub fn write_verbose_text(&self, style: Style, out: &mut impl io::Write) -> io::Result<()> {
        let mut writer = ReportWriter::new(self, style);
        writer.add_verdict(None);
        writer.add_overview();
        writer.finish().write(out)
    }

    /// Returns `2 problems and 1 warning`.
    pub(crate) fn count_alarms(&self) -> String {
        join_counts(
            &[(self.problems.len(), "problem"), (self.warnings.len(), "warning")],
            " and ",
        )
    }

    /// Whether there is a problem or a warning.
    fn has_alarms(&self) -> bool {
        !self.problems.is_empty() || !self.warnings.is_empty()
    }

    /// The lines of Wireshark's Diagnosis window. `selected` is an index into
    /// [`numbered_entries`](Report::numbered_entries): that entry is shown before all others.
    #[doc(hidden)]
    pub fn window_lines(&self, selected: usize) -> Lines {
        let mut writer = ReportWriter::new(self, Style::PLAIN);
        writer.frontend = Frontend::Gui;
        writer.add_verdict(Some(selected));
        if !self.has_alarms() {
            writer.add_overview();
        }
        writer.finish()
    }

    /// Like [`write_text`](Report::write_text), but without the overview and the events.
    ///
    /// # Errors
    /// Fails if `out` fails.
    pub fn write_verdict(&self, style: Style, out: &mut impl io::Write) -> io::Result<()> {
        let mut writer = ReportWriter::new(self, style);
        writer.is_brief = self.narrowed_to.is_none();
        writer.add_verdict(None);
        writer.finish().write(out)
    }

    /// The problems, the warnings, the resolved problems and the notes.
    #[doc(hidden)]
    pub fn lists(&self) -> [EntryList<'_>; 4] {
        [
            EntryList {
                title: "Problems",
                singular: "problem",
                color: Red.on_default(),
                class: "error",
                is_alarm: true,
                entries: &self.problems,
            },
            EntryList {
                title: "Warnings",
                singular: "warning",
                color: Yellow.on_default(),
                class: "warning",
                is_alarm: true,
                entries: &self.warnings,
            },
            EntryList {
                title: "Resolved",
                singular: "resolved problem",
                color: BOLD,
                class: "resolved",
                is_alarm: false,
                entries: &self.resolved,
            },
            EntryList {
                title: "Notes",
                singular: "note",
                color: BOLD,
                class: "note",
                is_alarm: false,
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

    /// `67 records produced, 3 consumed`. If the capture lacks packets, parts of them or one direction, or if the totals are
    /// partial, those are lower bounds.
    fn record_counts(&self, totals: &Totals) -> String {
        use NotReadReason::{OneDirection, PacketsCut, PacketsMissing};

        let has_gaps = totals.is_partial || self.has_not_read(&[PacketsMissing, PacketsCut, OneDirection]);
        let at_least = if has_gaps { "at least " } else { "" };
        match (totals.counts.records_produced, totals.counts.records_consumed) {
            (None | Some(0), 0) if has_gaps => "an unknown number of records".to_owned(),
            (None, consumed) => format!("an unknown number of records produced, {at_least}{consumed} consumed"),
            (Some(produced), consumed) => {
                format!(
                    "{at_least}{} produced, {consumed} consumed",
                    pluralize(produced, "record")
                )
            }
        }
    }

    /// Describes the capture: `Kafka, 2026-12-25 12:04:10 to 12:05:12 UTC: 1 client, 67 records produced, 3 consumed`.
    /// Returns `None` if it has no frames.
    pub(crate) fn capture_line(&self) -> Option<String> {
        let totals = self.totals();
        let capture = &totals.counts;
        let start = TimeFormat { has_date: true }.seconds(capture.start?);
        let end = self.time_format().seconds(capture.end?);
        let subject = if self.verdict == Verdict::NoKafka {
            "Capture"
        } else {
            "Kafka"
        };

        let nodes = join_counts(&self.count_nodes(), " and ");
        let has_applications =
            capture.clients > 0 || capture.records_produced != Some(0) || capture.records_consumed > 0;
        let counts = if capture.messages == 0 {
            pluralize(capture.frames.into(), "frame")
        } else if !has_applications && !nodes.is_empty() {
            format!("{nodes} seen")
        } else {
            let participants = join_counts(&[(capture.clients, "client"), (capture.groups, "group")], ", ");
            let comma = if participants.is_empty() { "" } else { ", " };
            let at_least = if totals.is_partial && !participants.is_empty() {
                "at least "
            } else {
                ""
            };
            format!("{at_least}{participants}{comma}{}", self.record_counts(&totals))
        };
        Some(format!("{subject}, {start} to {end} UTC: {counts}"))
    }

    /// Says what the report is narrowed to, and what that hides: `Narrowed to group billing, which hides 2 problems.`
    /// Returns `None` for a report on the whole capture.
    pub(crate) fn narrowing_line(&self) -> Option<String> {
        let hidden = [(self.hidden.problems, "problem"), (self.hidden.warnings, "warning")];
        let hidden = join_counts(&hidden, " and ");
        match (&self.narrowed_to, &*hidden) {
            (Some(names), "") => Some(format!("Narrowed to {names}.")),
            (Some(names), _) => Some(format!("Narrowed to {names}, which hides {hidden}.")),
            (None, "") => None,
            (None, _) => Some(format!("The display filter hides {hidden}.")),
        }
    }

    /// Says what the verdict rests on: `Seen working: several brokers, 1 group, 3 producers.`
    pub(crate) fn seen_working(&self) -> String {
        let kinds = [
            (ComponentKind::Quorum, "quorum"),
            (ComponentKind::Broker, "broker"),
            (ComponentKind::Group, "group"),
            (ComponentKind::Producer, "producer"),
            (ComponentKind::Reader, "consumer"),
        ];
        let mut parts = Vec::new();
        for (kind, singular) in kinds {
            let WorkingCount { count, is_partial } = self.count_working(kind);
            if kind == ComponentKind::Broker && count > 0 {
                // Only those are counted whose traffic with a controller is captured, which may be any part of the cluster.
                parts.push(if count == 1 { "a broker" } else { "several brokers" }.to_owned());
            } else if count > 0 {
                let at_least = if is_partial { "at least " } else { "" };
                parts.push(format!("{at_least}{}", pluralize(count, singular)));
            }
        }
        if parts.is_empty() {
            return "No producer, consumer, broker or quorum was last seen working, so their health is unknown."
                .to_owned();
        }
        format!("Seen working: {}.", parts.join(", "))
    }

    /// The events that no entry repeats, each with its summary.
    pub(crate) fn events_without_repeats(&self) -> Vec<ShownEvent<'_>> {
        let events = self.events.iter();
        events
            .filter_map(|event| Some((event, event.text.get(..event.summary_length?)?)))
            .collect()
    }

    /// The format for the times in this report.
    pub(crate) fn time_format(&self) -> TimeFormat {
        let start = self.capture.start.unwrap_or_default().date_time();
        let end = self.capture.end.unwrap_or_default().date_time();
        // A capture that spans midnight needs dates.
        TimeFormat {
            has_date: start.date() != end.date(),
        }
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

/// Collects the lines of a text report.
struct ReportWriter<'a> {
    report: &'a Report,
    style: Style,
    lines: Lines,
    frontend: Frontend,
    /// The entry that is shown before all others.
    selected: Option<&'a Entry>,
    /// Whether the text has to fit a screen or two.
    is_brief: bool,
}

impl<'a> ReportWriter<'a> {
    fn new(report: &'a Report, style: Style) -> ReportWriter<'a> {
        ReportWriter {
            report,
            style,
            lines: Lines::new(style),
            frontend: Frontend::CommandLine,
            selected: None,
            is_brief: false,
        }
    }

    /// Adds the verdict and all its entries. `selected` is an index into [`Report::numbered_entries`].
    fn add_verdict(&mut self, selected: Option<usize>) {
        let report = self.report;
        self.add_header();
        if let Some((list, index)) = selected.and_then(|index| report.numbered_entries().nth(index)) {
            self.selected = Some(&list.entries[index]);
            self.add_entry(list, index);
        }
        let [problems, warnings, resolved, notes] = report.lists();
        self.add_entries(problems);
        self.add_entries(warnings);
        add_not_read(report, &mut self.lines);
        if !self.is_brief || !report.has_alarms() {
            self.add_entries(resolved);
            self.add_entries(notes);
            if let Some(text) = report.describe_omitted_notes() {
                self.lines.blank_line();
                self.lines.paragraph(NORMAL, "", &text);
            }
        }
        if let Some(footnote) = Headline::of(report, self.frontend).and_then(|headline| headline.footnote) {
            self.lines.blank_line();
            self.lines.paragraph(NORMAL, "", footnote);
        }
    }

    /// Adds the verdict, and a description of the capture.
    fn add_header(&mut self) {
        let Report { verdict, masked, .. } = *self.report;
        self.add_verdict_line();
        let report = self.report;
        let lines = [
            report.capture_line(),
            report.ledger_line(),
            report.newer_versions_line(),
        ];
        for line in lines.into_iter().flatten() {
            self.lines.paragraph(NORMAL, "", &line);
        }
        if verdict == Verdict::Ok {
            self.lines.paragraph(NORMAL, "", &self.report.seen_working());
        }
        if masked {
            self.lines.paragraph(NORMAL, "", MASKED);
        }
    }

    /// Adds an entry with its title and its labeled lines.
    fn add_entry(&mut self, list: EntryList, index: usize) {
        let entry = &list.entries[index];
        let mut name = list.name_of(index);
        if self.is_selected(entry) {
            name = format!("{name} of {}", list.entries.len());
        }
        let (max_related, more) = match self.frontend {
            // The last line of a brief report says how to get them.
            Frontend::CommandLine if self.is_brief => (0, ""),
            Frontend::CommandLine => (MAX_ENTRIES_SHOWN, " See --json, or tshark -z kraft,json."),
            Frontend::Gui if self.is_selected(entry) => (usize::MAX, ""),
            Frontend::Gui => (MAX_RELATED_SHOWN, " Select this entry with Next problem."),
        };
        let is_verbose = self.frontend == Frontend::CommandLine && !self.is_brief;
        self.lines.blank_line();
        let title = format!("{name}, {}: {}", entry.state, entry.title());
        self.lines.paragraph(list.color, "", &title);
        entry.add_lines(
            &entry.lines(self.report.time_format(), max_related, more, is_verbose),
            &mut self.lines,
        );
    }

    fn is_selected(&self, entry: &Entry) -> bool {
        self.selected.is_some_and(|selected| std::ptr::eq(selected, entry))
    }

    /// Says where all rows of a table are. `submenu` and `title` are those of its window.
    fn place_of_table(&self, name: &str, submenu: Option<Submenu>, title: &str) -> String {
        match self.frontend {
            Frontend::CommandLine => format!("--table {name}, or tshark -z kraft,{name}"),
            Frontend::Gui => menu::path_of(submenu, title),
        }
    }

    /// Adds the first entries of a list, and says how many more it has.
    fn add_entries(&mut self, list: EntryList) {
        let mut entries = Vec::from_iter(0..list.entries.len());
        entries.retain(|index| !self.is_selected(&list.entries[*index]));
        let limit = if self.lines.is_for_terminal() {
            MAX_ENTRIES_ON_SCREEN
        } else {
            MAX_ENTRIES_SHOWN
        };
        for index in entries.iter().take(limit) {
            self.add_entry(list, *index);
        }
        if let Some(omitted @ 1..) = entries.len().checked_sub(limit) {
            let omitted = pluralize(omitted as u64, &format!("more {}", list.singular));
            self.lines.blank_line();
            let place = match self.frontend {
                Frontend::CommandLine => "--json, or tshark -z kraft,json",
                Frontend::Gui => "Next problem and Previous problem go through all of them",
            };
            self.lines.paragraph(NORMAL, "", &format!("{omitted}: {place}"));
        }
    }

    /// Adds the most telling parts of the tables and of the timeline.
    fn add_overview(&mut self) {
        let overview = self.report.overview(MAX_OVERVIEW_ROWS);
        self.add_part(self.overview_lines(&overview));
    }

    /// Adds the overview if it fits into a brief report, and otherwise its main tables with fewer rows.
    fn add_short_overview(&mut self) {
        let room = MAX_BRIEF_LINES.saturating_sub(self.lines.count_at(TABLE_WIDTH));
        let whole = self.overview_lines(&self.report.overview(MAX_OVERVIEW_ROWS));
        if whole.count() + POINTER_LINES <= room {
            self.add_part(whole);
            let mut events = self.report.events.iter();
            if events.any(|event| event.importance < Importance::Major) {
                self.add_pointer_to_rest();
            }
            return;
        }

        let mut overview = self.report.short_overview();
        let mut short = self.overview_lines(&overview);
        while short.count() + POINTER_LINES > room && overview.len() > MIN_BRIEF_SECTIONS {
            overview.pop();
            short = self.overview_lines(&overview);
        }
        self.add_part(short);
        self.add_pointer_to_rest();
    }

    /// Says what a brief report lacks, and how to get it.
    fn add_pointer_to_rest(&mut self) {
        let [_, _, resolved, notes] = self.report.lists().map(|list| (list.entries.len(), list.singular));
        let entries = join_counts(&[resolved, notes], ", ");
        let rest = if !self.report.has_alarms() {
            "more tables and events".to_owned()
        } else if entries.is_empty() {
            "all details and the overview".to_owned()
        } else {
            format!("all details, {entries} and the overview")
        };
        self.lines.blank_line();
        self.lines.paragraph(
            FAINT,
            "",
            &format!("For {rest}, add -v (tshark: -z kraft,report,verbose)."),
        );
    }

    /// Adds some lines after an empty one, if there are any.
    fn add_part(&mut self, lines: Lines) {
        if lines.count() > 0 {
            self.lines.blank_line();
            self.lines.append(lines);
        }
    }

    /// The width of tables and events, which are also wrapped in a pipe.
    fn overview_width(&self) -> usize {
        self.style.width.map_or(TABLE_WIDTH, |width| width.min(TABLE_WIDTH))
    }

    fn overview_style(&self) -> Style {
        Style {
            width: Some(self.overview_width()),
            ..self.style
        }
    }

    /// The tables of an overview, and the timeline.
    fn overview_lines(&self, overview: &[OverviewSection]) -> Lines {
        let mut lines = Lines::new(self.overview_style());
        self.add_overview_heading(overview, &mut lines);
        for section in overview {
            let layout = &section.layout.section;
            lines.blank_line();
            lines.line(BOLD, layout.title);
            let width = self.overview_width().saturating_sub(INDENT.len());
            let mut table = TextTable::new(layout, &section.rows, self.report.rows_of(layout.name), Some(width));
            if self.lines.is_for_terminal() {
                table.shorten_names(width);
            }
            table.add_to(INDENT, &mut lines);
            if section.omitted > 0 {
                let rows = pluralize(section.omitted, "more row");
                let place = self.place_of_table(section.layout.table, layout.submenu, layout.title);
                lines.paragraph(FAINT, INDENT, &format!("{rows}: {place}"));
            }
            if layout.name == ReportedClient::SECTION && !self.is_brief {
                add_requests_by_api(&section.rows, &mut lines);
            }
        }
        let timeline = self.timeline_lines();
        if timeline.count() > 0 {
            lines.blank_line();
            lines.append(timeline);
        }
        lines
    }

    /// Says what the times in the tables mean.
    fn add_overview_heading(&self, overview: &[OverviewSection], lines: &mut Lines) {
        let capture = &self.report.capture;
        let duration = capture.end.unwrap_or_default() - capture.start.unwrap_or_default();
        let seconds = duration.as_secs_f64();
        if !overview.is_empty() {
            let text = format!("Overview. In the tables, the capture runs from 0 to {seconds:.1} s.");
            lines.paragraph(NORMAL, "", &text);
        }
    }

    /// The summaries of the most important events, under a heading. There are no lines if there is no such event.
    fn timeline_lines(&self) -> Lines {
        let mut lines = Lines::new(self.overview_style());
        let mut events = self.report.events_without_repeats();
        let total = events.len() as u64 + self.report.omitted_rows_of(EVENTS_TABLE);
        let mut is_cut = true;
        if self.is_brief {
            events.retain(|(event, _)| event.importance >= Importance::Major);
            is_cut = events.len() > MAX_OVERVIEW_ROWS;
        }
        let [shown, _] = split_by_importance(&events, MAX_OVERVIEW_ROWS);
        if shown.is_empty() {
            return lines;
        }
        lines.line(BOLD, "Timeline");
        let omitted = total - shown.len() as u64;
        if is_cut && omitted > 0 {
            let events = pluralize(omitted, "more event");
            let place = self.place_of_table(EVENTS_TABLE, None, "Timeline");
            lines.paragraph(FAINT, INDENT, &format!("{events}: {place}"));
        }
        for (event, text) in shown {
            lines.append(event.lines(text, self.report.time_format(), self.overview_style()));
        }
        lines
    }

    /// Returns the lines. If they push the verdict off the screen, it is repeated after them.
    fn finish(mut self) -> Lines {
        if self
            .style
            .height
            .is_some_and(|height| self.lines.count() + RESERVED_LINES > height)
        {
            self.lines.blank_line();
            self.add_closing_verdict();
        }
        self.lines
    }

    /// Adds `2 problems and 1 warning, see above: ` with the first of them, or the verdict if there are none.
    fn add_closing_verdict(&mut self) {
        let [problems, warnings, ..] = self.report.lists();
        let worst = if problems.entries.is_empty() {
            warnings
        } else {
            problems
        };
        let Some(first) = worst.entries.first() else {
            self.add_verdict_line();
            return;
        };
        let text = format!("{}, see above: {}", self.report.count_alarms(), first.title());
        self.lines.paragraph(worst.color.bold(), "", &text);
    }

    /// Adds the verdict, and says if it only covers a part of the capture.
    fn add_verdict_line(&mut self) {
        let verdict = self.report.verdict;
        if let Some(headline) = Headline::of(self.report, self.frontend) {
            let color = if verdict == Verdict::Ok { Green } else { Yellow };
            self.lines
                .paragraph(color.on_default().bold(), "", &with_full_stop(&headline.title));
            if let Some(detail) = &headline.detail {
                self.lines.paragraph(NORMAL, "", detail);
            }
        } else {
            self.lines.paragraph(
                Red.on_default().bold(),
                "",
                &with_full_stop(&self.report.count_alarms()),
            );
        }
        if let Some(line) = self.report.narrowing_line() {
            self.lines.paragraph(BOLD, "", &line);
        }
    }
}

impl Event {
    /// Says where the event occurred: `frame 7`, or `3 times, frames 7 to 20`.
    pub(crate) fn frames(&self) -> String {
        let first = describe_frame(self.frame, self.frame_in_file.as_deref());
        let last = describe_frame(self.last_frame, self.last_frame_in_file.as_deref());
        match self.count {
            1 => format!("frame {first}"),
            count if first == last => format!("{count} times, frame {first}"),
            count => format!("{count} times, frames {first} to {last}"),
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

/// Adds a paragraph for each of these rows of the clients table.
fn add_requests_by_api(clients: &[&Cells], lines: &mut Lines) {
    lines.blank_line();
    lines.line(BOLD, "Requests by API");
    for row in clients {
        let client = ReportedClient::read(row);
        let name = Vec::from_iter(client.id.into_iter().chain(client.address)).join("@");
        lines.paragraph(NORMAL, "  - ", &format!("{name}: {}", client.describe_requests()));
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
        if !item.remedy.is_empty() {
            lines.paragraph(NORMAL, INDENT, &with_full_stop(&item.remedy));
        }
    }
}

/// Joins the counts that are not 0, each with its noun.
fn join_counts(counts: &[(usize, &str)], separator: &str) -> String {
    let positive = counts.iter().filter(|(count, _)| *count > 0);
    let texts: Vec<String> = positive.map(|(count, noun)| pluralize(*count as u64, noun)).collect();
    texts.join(separator)
}
