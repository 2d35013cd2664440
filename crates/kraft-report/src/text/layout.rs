//! The one layout of tables as text: a heading, and a line for each row. Names are only cut on a terminal.

use anstyle::AnsiColor::{Red, Yellow};
use kraft_diagnosis::Status;
use kraft_protocol::util::text::{is_safe_to_print, truncate_utf8, write_number};

use super::column_texts::ColumnTexts;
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
    pub(crate) texts: ColumnTexts,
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
            let is_main = matches!(info.shown, Shown::Main(_));
            // The first row may already show that the column has values and no room, which spares formatting the others.
            let mut column = TextColumn::new(info, &rows[..rows.len().min(1)], all_rows);
            if is_main || info.is_open_ended || column.is_empty() || column.width <= room {
                column = TextColumn::new(info, rows, all_rows);
            }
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
            column.width = column.texts.iter().map(width_of).max().unwrap_or(0);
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
            column.texts.replace(|text| {
                if width_of(text) <= column.width {
                    return None;
                }
                // The names of one application differ at the end.
                let kept = (column.width - ELLIPSIS.len()) / 2;
                let start = truncate_utf8(text.as_bytes(), kept).len();
                let end = truncate_utf8(text.as_bytes(), text.len() - kept).len();
                Some([&text[..start], ELLIPSIS, &text[end..]].concat())
            });
        }
    }

    /// Adds the heading and the rows, each after `margin`. Text is aligned left, and numbers are aligned right.
    pub(super) fn add_to(&self, margin: &str, lines: &mut Lines) {
        let row_styles = self.rows.iter().map(|row| match status_of(row) {
            Status::Problem => Red.on_default(),
            Status::Warning => Yellow.on_default(),
            _ => NORMAL,
        });
        let mut line = String::new();
        for (index, style) in [FAINT].into_iter().chain(row_styles).enumerate() {
            margin.clone_into(&mut line);
            for (position, column) in self.columns.iter().enumerate() {
                if position > 0 {
                    line.push_str(COLUMN_GAP);
                }
                column.write_padded(index, &mut line);
            }
            lines.line(style, &line);
        }
    }
}

impl TextColumn {
    fn new(info: ColumnInfo, rows: &[&Cells], all_rows: &[Cells]) -> TextColumn {
        let column_type = info.column_type;

        let mut texts = ColumnTexts::default();
        texts.push(info.heading);
        let mut digits = String::new();
        for (cell, row) in shown_cells(info, rows, all_rows).zip(rows) {
            let in_file = if info.key == "frame" {
                row.get("frame_in_file")
            } else {
                None
            };
            let text = match (column_type, &*cell, in_file) {
                (_, _, Some(place)) => &format!("{} of {}", place.member("frame"), place.member("file")),
                (ColumnType::Time, Cell::Float(seconds), _) => &format!("{seconds:.1} s"),
                (_, Cell::Text(text), _) => &text.text,
                (_, Cell::Number(number), _) => {
                    digits.clear();
                    write_number(*number, &mut digits);
                    &digits
                }
                (_, cell, _) => &column_type.format(cell),
            };
            match text.as_str() {
                "" => texts.push(UNKNOWN),
                plain if is_safe_to_print(plain) => texts.push(plain),
                other => texts.push(&sanitize(other)),
            }
        }
        let room_for = |text: &str| {
            let width = width_of(text);
            let is_aligned =
                width <= MAX_NAME_WIDTH || text.splitn(2, '@').all(|name| width_of(name) <= MAX_NAME_WIDTH);
            if is_aligned { width } else { MIN_NAME_WIDTH }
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
        self.is_text() && self.texts.iter().skip(1).all(|text| !text.contains(' '))
    }

    fn is_empty(&self) -> bool {
        self.texts
            .iter()
            .skip(1)
            .all(|text| text == UNKNOWN || (self.info.is_rare && matches!(text, "0" | "no")))
    }

    /// Replaces the words that exceed `width` with three dots. Returns whether there were any.
    fn shorten_to(&mut self, width: usize) -> bool {
        self.width = self.width.clamp(MIN_OPEN_WIDTH, width);
        let mut is_shortened = false;
        self.texts.replace(|text| {
            if width_of(text) <= width {
                return None;
            }
            let word_starts = text.match_indices(' ').map(|(space, _)| space + 1);
            let fitting = word_starts.take_while(|start| width_of(&text[..*start]) + ELLIPSIS.len() <= width);
            is_shortened = true;
            Some([&text[..fitting.last().unwrap_or(0)], ELLIPSIS].concat())
        });
        is_shortened
    }

    fn write_padded(&self, line: usize, out: &mut String) {
        let text = &self.texts[line];
        let padding = std::iter::repeat_n(' ', self.width.saturating_sub(width_of(text)));
        if self.is_text() {
            out.push_str(text);
            out.extend(padding);
        } else {
            out.extend(padding);
            out.push_str(text);
        }
    }
}
