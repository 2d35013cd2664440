//! Writes the tables that the user has named, as text.

use std::io;

use super::layout::{TABLE_WIDTH, TextTable};
use super::lines::{BOLD, FAINT, Lines, NORMAL, Style, TimeFormat};
use super::report::add_not_read;
use crate::data::event::EVENTS_TABLE;
use crate::data::report::LogPosition;
use crate::sections::section::{TableSection, omitted_rows_text};
use crate::summary::table_names::selected_tables;
use crate::tables::layouts;
use crate::{NotReadReason, Report};

impl Report {
    /// Writes tables with all their rows and their main columns, followed by the parts of the capture that could not be read.
    /// The name `all` stands for all tables that have rows.
    ///
    /// # Errors
    /// Fails if `out` fails, and with [`io::ErrorKind::InvalidInput`] if there is no table with one of the names.
    pub fn write_tables(&self, names: &[impl AsRef<str>], style: Style, out: &mut impl io::Write) -> io::Result<()> {
        self.write_tables_within(Some(style.width.unwrap_or(TABLE_WIDTH)), names, style, out)
    }

    /// Like [`write_tables`](Report::write_tables), but with more columns, however long the lines get.
    ///
    /// # Errors
    /// Fails in the same cases.
    pub fn write_verbose_tables(
        &self,
        names: &[impl AsRef<str>],
        style: Style,
        out: &mut impl io::Write,
    ) -> io::Result<()> {
        self.write_tables_within(None, names, style, out)
    }

    fn write_tables_within(
        &self,
        width: Option<usize>,
        names: &[impl AsRef<str>],
        style: Style,
        out: &mut impl io::Write,
    ) -> io::Result<()> {
        let layouts = layouts();
        let mut printed = Vec::new();
        let mut lines = Lines::new(style);
        if let Some(position) = self.log_position {
            lines.paragraph(NORMAL, "", &describe_position(position));
        }
        for (name, is_named) in selected_tables(names)? {
            if name == EVENTS_TABLE {
                self.write_events(is_named, style, &mut lines, out)?;
            }
            for (index, layout) in layouts.iter().filter(|layout| layout.table == name).enumerate() {
                let section = &layout.section;
                let is_shown = !self.rows_of(section.name).is_empty() || (is_named && index == 0);
                if is_shown && !printed.contains(&section.name) {
                    printed.push(section.name);
                    self.add_section(section, width, &mut lines);
                }
            }
        }
        add_not_read(self, &mut lines);
        lines.write(out)
    }

    fn add_section(&self, section: &TableSection, width: Option<usize>, lines: &mut Lines) {
        let rows = self.rows_of(section.name);
        let title = if rows.is_empty() {
            section.title_if_empty
        } else {
            section.title
        };
        self.add_title(section.name, title, rows.is_empty(), lines);
        if !rows.is_empty() {
            let sorted = section.sorted(rows);
            let mut table = TextTable::new(section, &sorted, rows, width);
            if let Some(width) = width
                && lines.is_for_terminal()
            {
                table.shorten_names(width);
            }
            table.add_to("", lines);
            let mut notes = Lines::new(Style { width, ..Style::PLAIN });
            if let Some(footnote) = section.footnote {
                notes.paragraph(FAINT, "", footnote);
            }
            if !table.dropped.is_empty() {
                let dropped = table.dropped.join(", ");
                notes.paragraph(FAINT, "", &format!("(-v, or verbose in tshark, adds: {dropped})"));
            }
            lines.append(notes);
        }
        add_omitted(self.omitted_rows_of(section.name), lines);
    }

    fn add_title(&self, name: &str, title: &str, is_empty: bool, lines: &mut Lines) {
        let line = if is_empty {
            format!("{title}: {}", self.describe_absence(name))
        } else {
            title.to_owned()
        };
        lines.blank_line();
        lines.line(BOLD, &line);
    }

    /// Says what it means that a section has no rows.
    fn describe_absence(&self, section: &str) -> String {
        if self.has_not_read(&[NotReadReason::AnalysisOff]) || self.omitted_rows_of(section) > 0 {
            return "unknown".to_owned();
        }
        let (part, whole) = match self.log_position {
            Some(_) => ("records", "this log"),
            None => ("traffic", "this capture"),
        };
        if !self.not_read.is_empty() {
            return format!("none in the {part} that could be read");
        }
        match &self.narrowed_to {
            Some(names) => format!("none for {names}"),
            None => format!("none in {whole}"),
        }
    }

    /// Adds all events. There may be thousands, so they are written to `out` one by one. The last event remains in
    /// `lines`.
    fn write_events(
        &self,
        is_named: bool,
        style: Style,
        lines: &mut Lines,
        out: &mut impl io::Write,
    ) -> io::Result<()> {
        if is_named || !self.events.is_empty() {
            self.add_title(EVENTS_TABLE, "Timeline", self.events.is_empty(), lines);
        }
        for event in &self.events {
            lines.write(out)?;
            *lines = event.lines(&event.text, self.time_format(), style);
        }
        add_omitted(self.omitted_rows_of(EVENTS_TABLE), lines);
        Ok(())
    }
}

/// Says which state of a metadata log the tables show.
fn describe_position(position: LogPosition) -> String {
    let mut text = match position.offset {
        Some(offset) => format!("The state of the cluster at offset {offset} of its metadata log"),
        None => "The state of the cluster in this snapshot".to_owned(),
    };
    if let Some(time) = position.time {
        text += &format!(", {} UTC", TimeFormat { has_date: true }.millis(time));
    }
    text + "."
}

fn add_omitted(rows: u64, lines: &mut Lines) {
    if rows > 0 {
        lines.paragraph(NORMAL, "", &omitted_rows_text(rows));
    }
}
