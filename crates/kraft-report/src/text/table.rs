//! The statistics tables as text, with aligned columns.

use std::io;

use kraft_protocol::util::OrderBy;

use super::lines::{BOLD, Lines, NORMAL, Style, sanitize, width_of};
use super::report::add_not_read;
use crate::cell::Cells;
use crate::rows::{PROBLEM_COLUMN, TableSection, omitted_rows_text};
use crate::tables::{TABLES, layouts};
use crate::{EVENTS_TABLE, Report};

/// The name that stands for all tables.
const ALL: &str = "all";
/// A longer cell shifts the rest of its row, instead of widening all rows.
const MAX_COLUMN_WIDTH: usize = 50;
const COLUMN_GAP: &str = "  ";

impl Report {
    /// The names that [`write_tables`](Report::write_tables) takes, apart from `all`.
    pub fn table_names() -> impl Iterator<Item = &'static str> {
        TABLES.iter().map(|new_table| new_table().name()).chain([EVENTS_TABLE])
    }

    /// Writes tables with all their rows and columns, followed by the parts of the capture that could not be read. Unknown
    /// values are empty. The name `all` stands for all tables that have rows.
    ///
    /// # Errors
    /// Fails if `out` fails, and with [`io::ErrorKind::InvalidInput`] if there is no table with one of the names.
    pub fn write_tables(&self, names: &[impl AsRef<str>], style: Style, out: &mut impl io::Write) -> io::Result<()> {
        let layouts = layouts();
        let mut printed = Vec::new();
        let mut lines = Lines::new(style);
        for (name, is_named) in selected_tables(names)? {
            if name == EVENTS_TABLE {
                self.write_events(is_named, style, &mut lines, out)?;
            }
            for (index, layout) in layouts.iter().filter(|layout| layout.table == name).enumerate() {
                let section = &layout.section;
                let rows = self.tables.get(section.name).map_or(&[][..], Vec::as_slice);
                if printed.contains(&section.name) || (rows.is_empty() && !(is_named && index == 0)) {
                    continue;
                }
                printed.push(section.name);
                self.add_title(section.title, rows.is_empty(), &mut lines);
                add_rows(columns(section, rows), style.width, &mut lines);
                add_omitted(self.omitted_rows_of(section.name), &mut lines);
            }
        }
        add_not_read(self, &mut lines);
        lines.write(out)
    }

    fn add_title(&self, title: &str, is_empty: bool, lines: &mut Lines) {
        let line = match (is_empty, &self.narrowed_to) {
            (false, _) => title.to_owned(),
            (true, _) if self.is_analysis_off() => format!("{title}: unknown"),
            (true, None) => format!("{title}: none in this capture"),
            (true, Some(names)) => format!("{title}: none for {names}"),
        };
        lines.blank_line();
        lines.line(BOLD, &line);
    }

    /// Adds all events. There may be thousands, so the lines before each one are written before it is rendered.
    fn write_events(
        &self,
        is_named: bool,
        style: Style,
        lines: &mut Lines,
        out: &mut impl io::Write,
    ) -> io::Result<()> {
        if is_named || !self.events.is_empty() {
            self.add_title("Timeline", self.events.is_empty(), lines);
        }
        for event in &self.events {
            lines.write(out)?;
            *lines = event.lines(&event.text, self.time_format(), style);
        }
        add_omitted(self.omitted_rows_of(EVENTS_TABLE), lines);
        Ok(())
    }
}

/// The tables that a list of names stands for, each once, and whether the list has its own name.
fn selected_tables(names: &[impl AsRef<str>]) -> io::Result<Vec<(&'static str, bool)>> {
    let mut selected = Vec::new();
    for name in names.iter().map(AsRef::as_ref) {
        let matching: Vec<_> = Report::table_names()
            .filter(|table| name == *table || name == ALL)
            .collect();
        if matching.is_empty() {
            let names = Report::table_names().collect::<Vec<_>>().join(", ");
            let message = format!("There is no table {name}, only {names} and {ALL}");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        for table in matching {
            if selected.iter().all(|(known, _)| *known != table) {
                selected.push((table, name != ALL));
            }
        }
    }
    Ok(selected)
}

fn add_omitted(rows: u64, lines: &mut Lines) {
    if rows > 0 {
        lines.paragraph(NORMAL, "", &omitted_rows_text(rows));
    }
}

/// A column, as it is printed.
struct TextColumn {
    name: &'static str,
    is_text: bool,
    width: usize,
    cells: Vec<String>,
}

/// Converts rows to columns of text, with the *Problem* column last.
fn columns(layout: &TableSection, rows: &[Cells]) -> Vec<TextColumn> {
    let mut columns = Vec::new();
    for (&(name, column_type), key) in layout.columns.iter().zip(layout.keys().iter()) {
        let cell_text = |row: &Cells| {
            row.get(key)
                .map(|cell| sanitize(&column_type.format(cell)))
                .unwrap_or_default()
        };
        let cells: Vec<String> = rows.iter().map(cell_text).collect();
        let widest_cell = cells.iter().map(|cell| width_of(cell)).max().unwrap_or(0);
        columns.push(TextColumn {
            name,
            is_text: column_type.is_text(),
            width: widest_cell.min(MAX_COLUMN_WIDTH).max(name.len()),
            cells,
        });
    }
    columns.order_by(|column| column.name == PROBLEM_COLUMN);
    columns
}

/// Adds the header and the rows. In a pipe, each row is one line. On a terminal of this `width`, empty columns are
/// omitted, and the cells that do not fit go below their row.
fn add_rows(columns: Vec<TextColumn>, width: Option<usize>, lines: &mut Lines) {
    let row_count = columns.first().map_or(0, |column| column.cells.len());
    if row_count == 0 {
        return;
    }
    let (aligned_columns, overflow_columns) = match width {
        Some(width) => split_by_width(columns, width),
        None => (columns, Vec::new()),
    };

    lines.line(BOLD, &aligned(&aligned_columns, |column| column.name));
    for row in 0..row_count {
        lines.line(NORMAL, &aligned(&aligned_columns, |column| &column.cells[row]));
        add_overflow_cells(&overflow_columns, row, lines);
    }
}

/// Splits the non-empty columns into those that fit side by side into `width`, and the others.
fn split_by_width(columns: Vec<TextColumn>, width: usize) -> (Vec<TextColumn>, Vec<TextColumn>) {
    let mut fitting = Vec::new();
    let mut overflow = Vec::new();
    let mut used_width = 0;
    for column in columns {
        if column.cells.iter().all(String::is_empty) {
            continue;
        }
        let fits = column.name != PROBLEM_COLUMN && used_width + column.width <= width;
        if fits || fitting.is_empty() {
            used_width += column.width + COLUMN_GAP.len();
            fitting.push(column);
        } else {
            overflow.push(column);
        }
    }
    (fitting, overflow)
}

/// Adds the non-empty cells of a row with their column names, as many on a line as fit.
fn add_overflow_cells(columns: &[TextColumn], row: usize, lines: &mut Lines) {
    const MARGIN: &str = "    ";

    let mut packed: Vec<String> = Vec::new();
    for column in columns.iter().filter(|column| !column.cells[row].is_empty()) {
        let cell = format!("{}: {}", column.name, column.cells[row]);
        match packed.last_mut() {
            Some(line) if lines.fits(&format!("{MARGIN}{line}; {cell}")) => *line += &format!("; {cell}"),
            _ => packed.push(cell),
        }
    }
    for line in &packed {
        lines.paragraph(NORMAL, MARGIN, line);
    }
}

/// Formats one line of the table. Text is aligned left, and numbers are aligned right.
fn aligned<'a>(columns: &'a [TextColumn], text_of: impl Fn(&'a TextColumn) -> &'a str) -> String {
    let padded = |column: &'a TextColumn| {
        let text = text_of(column);
        let spaces = " ".repeat(column.width.saturating_sub(width_of(text)));
        if column.is_text {
            format!("{text}{spaces}")
        } else {
            format!("{spaces}{text}")
        }
    };
    columns.iter().map(padded).collect::<Vec<_>>().join(COLUMN_GAP)
}
