//! The one layout of tables as text: a heading, and a line for each row. Names are only cut on a terminal.

use anstyle::AnsiColor::{Red, Yellow};
use kraft_diagnosis::Status;
use kraft_protocol::util::text::truncate_utf8;

use super::lines::{FAINT, Lines, NORMAL, width_of};
use crate::data::cell::{Cell, Cells, ColumnType};
use crate::sections::excerpt::shown_cells;
use crate::sections::reported_rows::status_of;
use crate::sections::section::{ColumnInfo, Shown, TableSection};
use crate::words::texts::sanitize;

/// The width of tables in a pipe.
pub(super) const TABLE_WIDTH: usize = 120;

/// The maximum width of a name that still widens its column. A longer name only shifts the rest of its own row. In
/// `ID@ADDRESS`, the limit applies to each part separately.
const MAX_NAME_WIDTH: usize = 60;

/// The width to which a name may be shortened.
const MIN_NAME_WIDTH: usize = 24;

const COLUMN_GAP: &str = "  ";
const ELLIPSIS: &str = "...";
const UNKNOWN: &str = "-";

/// The room that an open-ended column needs.
const MIN_OPEN_WIDTH: usize = 20;

/// The texts of one column.
pub(crate) struct TextColumn {
    pub(crate) info: ColumnInfo,
    width: usize,
    /// The heading, and then the cell of each row.
    pub(crate) texts: Vec<String>,
}

/// The texts of some rows of a section.
pub(crate) struct TextTable<'a> {
    rows: &'a [&'a Cells],
    pub(crate) columns: Vec<TextColumn>,
    /// The headings of the columns that have values, but are not shown in full.
    pub(super) dropped: Vec<&'static str>,
}

impl<'a> TextTable<'a> {
    /// Fits the [shown columns](TableSection::shown_columns) of `rows` into `width`, or has all of them without a width.
    /// `all_rows` shows which client ids need their address.
    pub(crate) fn new(
        section: &TableSection,
        rows: &'a [&'a Cells],
        all_rows: &[Cells],
        width: Option<usize>,
    ) -> TextTable<'a> {
        let mut table = TextTable {
            rows,
            columns: Vec::new(),
            dropped: Vec::new(),
        };
        let mut room = width.unwrap_or(usize::MAX);
        for info in section.shown_columns() {
            let mut column = TextColumn::new(info, rows, all_rows);
            let is_main = matches!(info.shown, Shown::Main(_));
            if column.is_empty() && (!is_main || info.is_optional) {
                continue;
            }
            let needed = section.columns.iter().find(|other| Some(other.key) == info.only_with);
            if needed.is_some_and(|needed| TextColumn::new(*needed, rows, all_rows).is_empty()) {
                continue;
            }
            let is_shortened = info.is_open_ended && column.shorten_to(room.max(MIN_OPEN_WIDTH));
            let is_wanted = width.is_none() || !matches!(info.shown, Shown::Verbose(_));
            let is_shown = is_main || (is_wanted && table.dropped.is_empty() && column.width <= room);
            if is_shown {
                room = room.saturating_sub(column.width + COLUMN_GAP.len());
                table.columns.push(column);
            }
            if !is_shown || is_shortened {
                table.dropped.push(info.heading);
            }
        }
        table
    }

    /// Shortens the longest names in the middle until the lines fit into `width` columns, as far as they stay recognizable.
    pub(super) fn shorten_names(&mut self, width: usize) {
        for column in &mut self.columns {
            column.width = column.texts.iter().map(|text| width_of(text)).max().unwrap_or(0);
        }
        let total: usize = self.columns.iter().map(|column| column.width + COLUMN_GAP.len()).sum();
        let mut of_names = Vec::from_iter(self.columns.iter_mut().filter(|column| column.has_names()));
        for _ in width + COLUMN_GAP.len()..total {
            match of_names.iter_mut().max_by_key(|column| column.width) {
                Some(widest) if widest.width > MIN_NAME_WIDTH => widest.width -= 1,
                _ => break,
            }
        }
        for column in of_names {
            for text in column.texts.iter_mut().filter(|text| width_of(text) > column.width) {
                // The names of one application differ at the end.
                let kept = (column.width - ELLIPSIS.len()) / 2;
                let start = truncate_utf8(text.as_bytes(), kept).len();
                let end = truncate_utf8(text.as_bytes(), text.len() - kept).len();
                text.replace_range(start..end, ELLIPSIS);
            }
        }
    }

    /// Adds the heading and the rows, each after `margin`. Text is aligned left, and numbers are aligned right.
    pub(super) fn add_to(&self, margin: &str, lines: &mut Lines) {
        let row_styles = self.rows.iter().map(|row| match status_of(row) {
            Status::Problem => Red.on_default(),
            Status::Warning => Yellow.on_default(),
            _ => NORMAL,
        });
        for (index, style) in [FAINT].into_iter().chain(row_styles).enumerate() {
            let cells: Vec<String> = self.columns.iter().map(|column| column.padded(index)).collect();
            lines.line(style, &format!("{margin}{}", cells.join(COLUMN_GAP)));
        }
    }
}

impl TextColumn {
    fn new(info: ColumnInfo, rows: &[&Cells], all_rows: &[Cells]) -> TextColumn {
        let column_type = info.column_type;

        let mut texts = vec![info.heading.to_owned()];
        for (cell, row) in shown_cells(info, rows, all_rows).zip(rows) {
            let in_file = if info.key == "frame" {
                row.get("frame_in_file")
            } else {
                None
            };
            let text = match (column_type, &cell, in_file) {
                (_, _, Some(place)) => format!("{} of {}", place.member("frame"), place.member("file")),
                (ColumnType::Time, Cell::Float(seconds), _) => format!("{seconds:.1} s"),
                (_, cell, _) => column_type.format(cell),
            };
            texts.push(sanitize(if text.is_empty() { UNKNOWN } else { &text }));
        }
        let room_for = |text: &String| {
            let is_aligned = text.splitn(2, '@').all(|name| width_of(name) <= MAX_NAME_WIDTH);
            if is_aligned { width_of(text) } else { MIN_NAME_WIDTH }
        };
        TextColumn {
            info,
            width: texts.iter().map(room_for).max().unwrap_or(0),
            texts,
        }
    }

    /// Whether the cells are words, as opposed to numbers.
    pub(crate) const fn is_text(&self) -> bool {
        self.info.column_type.is_text()
    }

    /// Whether each cell is a single name, and not a number or words.
    fn has_names(&self) -> bool {
        self.is_text() && self.texts[1..].iter().all(|text| !text.contains(' '))
    }

    fn is_empty(&self) -> bool {
        self.texts[1..]
            .iter()
            .all(|text| text == UNKNOWN || (self.info.is_rare && matches!(text.as_str(), "0" | "no")))
    }

    /// Replaces the words that exceed `width` with three dots. Returns whether there were any.
    fn shorten_to(&mut self, width: usize) -> bool {
        self.width = self.width.clamp(MIN_OPEN_WIDTH, width);
        let mut is_shortened = false;
        for text in self.texts.iter_mut().filter(|text| width_of(text) > width) {
            let word_starts = text.match_indices(' ').map(|(space, _)| space + 1);
            let fitting = word_starts.take_while(|start| width_of(&text[..*start]) + ELLIPSIS.len() <= width);
            text.replace_range(fitting.last().unwrap_or(0).., ELLIPSIS);
            is_shortened = true;
        }
        is_shortened
    }

    fn padded(&self, line: usize) -> String {
        let text = &self.texts[line];
        let padding = " ".repeat(self.width.saturating_sub(width_of(text)));
        if self.is_text() {
            format!("{text}{padding}")
        } else {
            format!("{padding}{text}")
        }
    }
}
