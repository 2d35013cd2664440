//! The overview as text: tables that fit into a given width.

use anstyle::AnsiColor::{Red, Yellow};
use kraft_diagnosis::Status;
use textwrap::{Options, WordSeparator, WordSplitter};

use super::lines::{BOLD, FAINT, Lines, NORMAL, TextStyle, sanitize, width_of};
use crate::cell::{Cell, Cells, ColumnType};
use crate::overview::{OverviewSection, ShownColumn, status_of};

/// The width of the overview in a pipe, and its maximum width on a terminal.
pub(super) const OVERVIEW_WIDTH: usize = 120;
const INDENT: &str = "  ";
const COLUMN_GAP: &str = "  ";
/// The width down to which the last column is wrapped if it has text. It has lists or sentences, which wrap well.
const MIN_LAST_WIDTH: usize = 40;
/// The width down to which any other text is wrapped.
const MIN_TEXT_WIDTH: usize = 16;
/// The width down to which a name is shortened before any column is dropped.
const MIN_NAME_WIDTH: usize = 20;
/// The columns whose cells are one name each. People choose these names, so they can be very long.
const NAME_COLUMNS: [&str; 8] = [
    "Client",
    "Owner",
    "User",
    "Group",
    "Topic",
    "Partition",
    "Resource",
    "Furthest behind",
];
/// The length up to which a word in any other column is never shortened.
const MAX_WORD_WIDTH: usize = 44;
/// The maximum number of lines of one cell.
const MAX_CELL_LINES: usize = 3;
/// The number of columns that are kept however narrow the screen is, so that a row can be recognized.
const MIN_COLUMNS: usize = 3;

/// A column with its text in each row.
struct FittedColumn {
    name: &'static str,
    is_text: bool,
    is_name: bool,
    cells: Vec<String>,
    width: usize,
    /// The width of the heading or the longest word in the cells, up to [`MAX_WORD_WIDTH`].
    word_width: usize,
}

/// Adds a section with its title, in lines of at most `width` columns.
pub(super) fn add_section(section: &OverviewSection, width: usize, lines: &mut Lines) {
    let columns = section
        .columns
        .iter()
        .map(|column| FittedColumn::new(column, &section.rows));
    let columns = fit(columns.collect(), width.saturating_sub(INDENT.len()));

    lines.blank_line();
    lines.line(BOLD, section.title);
    let headings: Vec<&str> = columns.iter().map(|column| column.name).collect();
    add_row(&columns, &headings, FAINT, lines);
    for (index, row) in section.rows.iter().enumerate() {
        let mut cells: Vec<&str> = columns.iter().map(|column| &*column.cells[index]).collect();
        // A row that began with a blank would look like the rest of the previous one.
        if let Some(first @ &mut "") = cells.first_mut() {
            *first = "-";
        }
        add_row(&columns, &cells, style_of(status_of(row)), lines);
    }
}

fn style_of(status: Status) -> TextStyle {
    match status {
        Status::Failing => Red.on_default(),
        Status::Degraded => Yellow.on_default(),
        Status::Unsure | Status::Recovered | Status::Ok => NORMAL,
    }
}

impl FittedColumn {
    fn new(column: &ShownColumn, rows: &[&Cells]) -> FittedColumn {
        let cell_text = |row: &&Cells| match (column.column_type, row.get(&column.key)) {
            (_, None | Some(Cell::Unknown)) if !column.column_type.is_text() => "-".to_owned(),
            (ColumnType::Time, Some(Cell::Float(seconds))) => format!("{seconds:.1} s"),
            (column_type, cell) => sanitize(&column_type.format(cell.unwrap_or(&Cell::Unknown))),
        };
        let cells: Vec<String> = rows.iter().map(cell_text).collect();
        let widest = cells.iter().map(|cell| width_of(cell)).max().unwrap_or(0);
        let words = cells.iter().flat_map(|cell| cell.split(' ')).chain([column.name]);
        FittedColumn {
            word_width: words.map(width_of).max().unwrap_or(0).min(MAX_WORD_WIDTH),
            name: column.name,
            is_text: column.column_type.is_text(),
            is_name: NAME_COLUMNS.contains(&column.name),
            width: widest.max(column.name.len()),
            cells,
        }
    }

    /// The width down to which the column may be wrapped or shortened.
    fn min_width(&self, is_last: bool) -> usize {
        if self.is_name {
            return self.width.min(MIN_NAME_WIDTH);
        }
        match (self.is_text, is_last) {
            (false, _) => self.width,
            (true, true) => self.width.min(MIN_LAST_WIDTH.max(self.word_width)),
            (true, false) => self.width.min(MIN_TEXT_WIDTH.max(self.word_width)),
        }
    }
}

/// Makes columns fit into `width`: drops the last ones while even their minimum widths are too much, and then hands out the
/// spare room.
fn fit(mut columns: Vec<FittedColumn>, width: usize) -> Vec<FittedColumn> {
    let min_widths = |columns: &[FittedColumn]| -> Vec<usize> {
        let indexed = columns.iter().enumerate();
        indexed
            .map(|(index, column)| column.min_width(index + 1 == columns.len()))
            .collect()
    };
    let room = |count: usize| width.saturating_sub(count.saturating_sub(1) * COLUMN_GAP.len());
    while columns.len() > MIN_COLUMNS && min_widths(&columns).iter().sum::<usize>() > room(columns.len()) {
        columns.pop();
    }

    let room = room(columns.len());
    let mut widths = min_widths(&columns);
    narrow_widest(&mut widths, room);
    // People search for names, so those get the spare room first, and in equal parts.
    widen(&mut widths, &columns, room, |column| column.is_name);
    widen(&mut widths, &columns, room, |column| !column.is_name);
    for (column, width) in columns.iter_mut().zip(widths) {
        column.width = width;
    }
    columns
}

/// Widens the narrowest of some columns until they have the width of their cells, or until all fill `room`.
fn widen(widths: &mut [usize], columns: &[FittedColumn], room: usize, is_wanted: fn(&FittedColumn) -> bool) {
    while widths.iter().sum::<usize>() < room {
        let pairs = widths.iter_mut().zip(columns);
        let too_narrow = pairs.filter(|(width, column)| is_wanted(column) && **width < column.width);
        match too_narrow.map(|(width, _)| width).min() {
            Some(narrowest) => *narrowest += 1,
            None => return,
        }
    }
}

/// Narrows the widest columns until all fit into `room`, but not below [`MIN_TEXT_WIDTH`].
fn narrow_widest(widths: &mut [usize], room: usize) {
    while widths.iter().sum::<usize>() > room {
        match widths.iter_mut().max() {
            Some(widest) if *widest > MIN_TEXT_WIDTH => *widest -= 1,
            _ => return,
        }
    }
}

/// Adds the lines of one row. Text is aligned left and wrapped, and numbers are aligned right.
fn add_row(columns: &[FittedColumn], cells: &[&str], style: TextStyle, lines: &mut Lines) {
    let wrapped: Vec<Vec<String>> = columns
        .iter()
        .zip(cells)
        .map(|(column, cell)| {
            if column.is_name {
                vec![shorten(cell, column.width)]
            } else {
                wrap(cell, column.width)
            }
        })
        .collect();
    for index in 0..wrapped.iter().map(Vec::len).max().unwrap_or(0) {
        let mut parts = Vec::new();
        for (column, cell_lines) in columns.iter().zip(&wrapped) {
            let text = cell_lines.get(index).map_or("", String::as_str);
            let padding = " ".repeat(column.width.saturating_sub(width_of(text)));
            parts.push(if column.is_text {
                format!("{text}{padding}")
            } else {
                format!("{padding}{text}")
            });
        }
        lines.line(style, &format!("{INDENT}{}", parts.join(COLUMN_GAP)));
    }
}

/// Breaks a cell into at most [`MAX_CELL_LINES`] lines, if possible between the items of a list. Three dots stand for the rest,
/// and for the middle of a word that is longer than a line.
fn wrap(cell: &str, width: usize) -> Vec<String> {
    let options = Options::new(width)
        .break_words(false)
        .word_splitter(WordSplitter::NoHyphenation)
        .word_separator(WordSeparator::AsciiSpace);
    let mut lines: Vec<String> = Vec::new();
    for item in list_items(cell) {
        match lines.last_mut() {
            Some(line) if width_of(line) + 1 + width_of(item) <= width => *line += &format!(" {item}"),
            _ => lines.extend(textwrap::wrap(item, &options).iter().map(|line| shorten(line, width))),
        }
        if lines.len() > MAX_CELL_LINES {
            lines.truncate(MAX_CELL_LINES);
            add_ellipsis(&mut lines[MAX_CELL_LINES - 1], width);
            break;
        }
    }
    lines
}

/// Splits a text at each space that follows a comma or a semicolon.
fn list_items(text: &str) -> Vec<&str> {
    let mut items = Vec::new();
    let mut start = 0;
    for (space, _) in text.match_indices(' ') {
        if text[..space].ends_with([',', ';']) {
            items.push(&text[start..space]);
            start = space + 1;
        }
    }
    items.push(&text[start..]);
    items
}

/// Replaces the middle of a name with three dots if it exceeds `width`. The names of one application differ at the end.
fn shorten(name: &str, width: usize) -> String {
    const ELLIPSIS: &str = "...";
    if width_of(name) <= width {
        return name.to_owned();
    }
    let room = width.saturating_sub(ELLIPSIS.len());
    let boundaries = || name.char_indices().map(|(index, _)| index);
    let head_end = boundaries()
        .take_while(|end| width_of(&name[..*end]) <= room / 2)
        .last();
    let head = &name[..head_end.unwrap_or(0)];
    let fits = |start: &usize| width_of(head) + width_of(&name[*start..]) <= room;
    let tail_start = boundaries().rev().take_while(fits).last();
    format!("{head}{ELLIPSIS}{}", &name[tail_start.unwrap_or(name.len())..])
}

/// Appends three dots to a line. If it would then exceed `width`, they replace its last items, or else its last characters.
fn add_ellipsis(line: &mut String, width: usize) {
    const ELLIPSIS: &str = " ...";
    while !line.is_empty() && width_of(line) + ELLIPSIS.len() > width {
        if let [.., _, last] = list_items(line)[..] {
            line.truncate(line.len() - last.len() - 1);
        } else {
            line.pop();
        }
    }
    line.push_str(ELLIPSIS);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_broken_between_its_items() {
        assert_eq!(wrap("ann: a-0,1; bob: a-2", 20), ["ann: a-0,1; bob: a-2"]);
        assert_eq!(wrap("ann: a-0,1; bob: a-2", 19), ["ann: a-0,1;", "bob: a-2"]);
    }

    #[test]
    fn dots_stand_for_what_three_lines_cannot_hold() {
        assert_eq!(
            wrap("a 1, b 2, c 3, d 4, e 5, f 6, g 7", 9),
            ["a 1, b 2,", "c 3, d 4,", "e 5, ..."]
        );
    }

    #[test]
    fn a_long_name_loses_its_middle() {
        assert_eq!(shorten("consumer-billing-12", 19), "consumer-billing-12");
        assert_eq!(shorten("consumer-billing-12", 12), "cons...ng-12");
        assert_eq!(shorten("注文注文注文注文", 10), "注...注文");
        assert_eq!(wrap("a, consumer-billing-12", 12), ["a,", "cons...ng-12"]);
    }
}
