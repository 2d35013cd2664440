//! The tables of the report, with aligned columns.

use std::io;

use super::lines::{BOLD, Lines, NORMAL, Style, sanitize, width_of};
use super::report::not_read;
use crate::analysis::Analysis;
use crate::report::Report;
use crate::report::rows::{Cells, ColumnType, TableSection};
use crate::report::selection::Selection;
use crate::report::tables::TABLES;
use crate::report::tables::table::Table;

/// The name of the whole history.
const EVENTS: &str = "events";
/// The column with sentences. It comes last, because they are long.
pub(crate) const PROBLEM_COLUMN: &str = "Problem";
/// A longer cell shifts the rest of its row, instead of widening all rows.
const WIDEST: usize = 50;
const BETWEEN: &str = "  ";

impl Report {
    /// The names that [`write_table`](Report::write_table) takes.
    pub fn table_names() -> impl Iterator<Item = &'static str> {
        TABLES.iter().map(|new| new().names().0).chain([EVENTS])
    }

    /// Writes a table, and what could be missing in it. What is unknown is empty. Fails if there is no table of this name.
    pub fn write_table(&self, name: &str, style: Style, out: &mut impl io::Write) -> io::Result<()> {
        let mut lines = Lines::new(style);
        if name == EVENTS {
            add_title("Timeline", self.events.is_empty(), &mut lines);
            // There may be thousands, so they are not all kept.
            for event in &self.events {
                std::mem::replace(&mut lines, event.lines(&event.text, self.time_format(), style)).write(out)?;
            }
        } else {
            for (place, layout) in layouts(named(name)?).iter().enumerate() {
                let rows = self.tables.get(layout.name).map_or(&[][..], Vec::as_slice);
                if place == 0 || !rows.is_empty() {
                    add_title(layout.title, rows.is_empty(), &mut lines);
                    add_rows(columns(layout, rows), style.width, &mut lines);
                }
            }
        }
        not_read(self, &mut lines);
        lines.write(out)
    }
}

/// The sections of a table, without rows. JSON has neither their titles nor the names of their columns.
pub(crate) fn layouts(mut table: Box<dyn Table>) -> Vec<TableSection> {
    table.sections(&Analysis::new(), &Selection::default())
}

fn named(name: &str) -> io::Result<Box<dyn Table>> {
    TABLES
        .iter()
        .map(|new| new())
        .find(|table| table.names().0 == name)
        .ok_or_else(|| {
            let names = Report::table_names().collect::<Vec<_>>().join(", ");
            io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("There is no table {name}, only {names}"),
            )
        })
}

fn add_title(title: &str, is_empty: bool, lines: &mut Lines) {
    lines.blank_line();
    lines.line(
        BOLD,
        &format!("{title}{}", if is_empty { ": none in this capture" } else { "" }),
    );
}

/// A column, as it is printed.
struct TextColumn {
    name: &'static str,
    is_text: bool,
    width: usize,
    cells: Vec<String>,
}

fn columns(layout: &TableSection, rows: &[Cells]) -> Vec<TextColumn> {
    let column = |(&(name, kind), key): (&(&'static str, ColumnType), &String)| {
        let cell = |row: &Cells| row.get(key).map(|cell| sanitize(&cell.to_string())).unwrap_or_default();
        let cells: Vec<String> = rows.iter().map(cell).collect();
        let width = cells
            .iter()
            .map(|cell| width_of(cell).min(WIDEST))
            .fold(name.len(), usize::max);
        TextColumn {
            name,
            is_text: kind == ColumnType::Text,
            width,
            cells,
        }
    };
    let mut all: Vec<TextColumn> = layout.columns.iter().zip(layout.keys().iter()).map(column).collect();
    all.sort_by_key(|column| column.name == PROBLEM_COLUMN);
    all
}

/// In a pipe, a row is one line. A terminal has the columns that fit and are not empty, and the other cells below their row.
fn add_rows(mut columns: Vec<TextColumn>, width: Option<usize>, lines: &mut Lines) {
    let rows = columns.first().map_or(0, |column| column.cells.len());
    if rows == 0 {
        return;
    }
    let mut below = Vec::new();
    if let Some(width) = width {
        columns.retain(|column| column.cells.iter().any(|cell| !cell.is_empty()));
        let mut used = 0;
        (columns, below) = columns.into_iter().partition(|column| {
            let fits = used == 0 || (column.name != PROBLEM_COLUMN && used + column.width <= width);
            used += if fits { column.width + BETWEEN.len() } else { 0 };
            fits
        });
    }
    lines.line(BOLD, &aligned(&columns, |column| column.name));
    for row in 0..rows {
        lines.line(NORMAL, &aligned(&columns, |column| &column.cells[row]));
        let rest = below.iter().filter(|column| !column.cells[row].is_empty());
        let rest: Vec<String> = rest
            .map(|column| format!("{}: {}", column.name, column.cells[row]))
            .collect();
        add_cells(&rest, lines);
    }
}

/// Adds cells with their names, as many in a line as fit.
fn add_cells(cells: &[String], lines: &mut Lines) {
    const MARGIN: &str = "    ";
    let mut packed: Vec<String> = Vec::new();
    for cell in cells {
        match packed
            .last_mut()
            .filter(|line| lines.fits(&format!("{MARGIN}{line}; {cell}")))
        {
            Some(line) => *line += &format!("; {cell}"),
            None => packed.push(cell.clone()),
        }
    }
    packed.iter().for_each(|line| lines.paragraph(NORMAL, MARGIN, line));
}

/// Texts are aligned on the left, and numbers on the right.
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
    columns.iter().map(padded).collect::<Vec<_>>().join(BETWEEN)
}
