//! The parts of a table: a section has rows, and columns that know how to write their cells.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::hash::Hash;
use std::ops::Range;

use foldhash::HashMap;

use crate::analysis::memory::Memory;

/// The maximum number of rows in a section.
pub const MAX_ROWS: usize = 10_000;

/// The type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnType {
    /// Text.
    Text,
    /// A number that may be unknown.
    Number,
    /// A count.
    Count,
    /// A number of seconds.
    Seconds,
}

/// The content of a cell.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Cell<'a> {
    /// See [`ColumnType::Text`].
    Text(&'a str),
    /// See [`ColumnType::Number`].
    Number(i32),
    /// See [`ColumnType::Count`].
    Count(u32),
    /// See [`ColumnType::Seconds`].
    Seconds(f64),
}

/// A column of rows of type `R`.
#[derive(Debug)]
pub struct Column<R> {
    /// The header.
    pub name: &'static str,
    content: Content<R>,
}

/// The function that writes the cells of a column.
#[derive(Debug)]
enum Content<R> {
    Text(fn(&R, &Memory, &mut String)),
    Number(fn(&R, &Memory) -> Option<i32>),
    Count(fn(&R) -> u32),
    Seconds(fn(&R) -> f64),
}

/// A column with text.
pub const fn text<R>(name: &'static str, write: fn(&R, &Memory, &mut String)) -> Column<R> {
    Column { name, content: Content::Text(write) }
}

/// A column with numbers, which are shown as -1 if they are unknown.
pub const fn number<R>(name: &'static str, of: fn(&R, &Memory) -> Option<i32>) -> Column<R> {
    Column { name, content: Content::Number(of) }
}

/// A column with counts.
pub const fn count<R>(name: &'static str, of: fn(&R) -> u32) -> Column<R> {
    Column { name, content: Content::Count(of) }
}

/// A column with numbers of seconds.
pub const fn seconds<R>(name: &'static str, of: fn(&R) -> f64) -> Column<R> {
    Column { name, content: Content::Seconds(of) }
}

impl<R> Column<R> {
    const fn kind(&self) -> ColumnType {
        match self.content {
            Content::Text(_) => ColumnType::Text,
            Content::Number(_) => ColumnType::Number,
            Content::Count(_) => ColumnType::Count,
            Content::Seconds(_) => ColumnType::Seconds,
        }
    }

    fn cell<'a>(&self, row: &R, memory: &Memory, text: &'a mut String) -> Cell<'a> {
        match self.content {
            Content::Text(write) => {
                text.clear();
                write(row, memory, text);
                Cell::Text(text)
            }
            Content::Number(of) => Cell::Number(of(row, memory).unwrap_or(-1)),
            Content::Count(of) => Cell::Count(of(row)),
            Content::Seconds(of) => Cell::Seconds(of(row)),
        }
    }
}

/// What a row of a section consists of.
pub trait Row: Sized + 'static {
    /// What distinguishes the rows.
    type Key: Eq + Hash;
    /// The name of the section.
    const SECTION: &'static str;
    /// Its columns.
    const COLUMNS: &'static [Column<Self>];

    /// The number of events that have no row, because the state has a limit.
    fn missing(_: &Memory) -> u32 {
        0
    }
}

/// The rows of a section, in the order in which they were added.
#[derive(Debug)]
pub struct Rows<R: Row> {
    rows: Vec<R>,
    places: HashMap<R::Key, usize>,
    /// The rows that have changed since they were last shown.
    changed: BTreeSet<usize>,
    /// The rows that are not shown any more, in order.
    hidden: Vec<usize>,
    /// The first row that has moved up since the rows were last shown.
    moved_from: Option<usize>,
    /// The number of rows that were last shown.
    shown: usize,
    /// The number of events for which there was no more room.
    left_out: u32,
    /// The number of missing events that was last shown.
    shown_missing: u32,
}

impl<R: Row> Default for Rows<R> {
    fn default() -> Rows<R> {
        Rows {
            rows: Vec::new(),
            places: HashMap::default(),
            changed: BTreeSet::new(),
            hidden: Vec::new(),
            shown: 0,
            moved_from: None,
            left_out: 0,
            shown_missing: 0,
        }
    }
}

impl<R: Row> Rows<R> {
    /// The row with this key, to change it. `new` makes it if there is none. `None` if the section is full.
    pub fn of(&mut self, key: R::Key, new: impl FnOnce() -> R) -> Option<&mut R> {
        let place = match self.places.get(&key) {
            Some(place) => *place,
            None if self.rows.len() >= MAX_ROWS => {
                self.left_out = self.left_out.saturating_add(1);
                return None;
            }
            None => {
                self.rows.push(new());
                self.places.insert(key, self.rows.len() - 1);
                self.rows.len() - 1
            }
        };
        self.changed.insert(place);
        self.rows.get_mut(place)
    }

    /// The row with this key, to change it, if there is one.
    pub fn get_mut(&mut self, key: &R::Key) -> Option<&mut R> {
        let place = *self.places.get(key)?;
        self.changed.insert(place);
        self.rows.get_mut(place)
    }

    /// Hides a row for good. Those below it move up.
    pub fn hide(&mut self, key: &R::Key) {
        let Some(&place) = self.places.get(key) else { return };
        let Err(above) = self.hidden.binary_search(&place) else { return };
        self.hidden.insert(above, place);
        self.moved_from = Some(self.moved_from.map_or(place, |first| first.min(place)));
    }
}

/// Empties rows that were shown before. A window of Wireshark cannot remove them.
pub fn show_blank(rows: Range<usize>, section: &dyn Section, show: &mut Show) {
    for row in rows {
        for (name, kind) in section.columns() {
            let cell = match kind {
                ColumnType::Text => Cell::Text(""),
                ColumnType::Number => Cell::Number(-1),
                ColumnType::Count => Cell::Count(0),
                ColumnType::Seconds => Cell::Seconds(0.0),
            };
            show(row, name, cell);
        }
    }
}

/// Shows a cell: the number of its row, the name of its column, and the content.
pub type Show<'a> = dyn FnMut(usize, &'static str, Cell) + 'a;

/// A section of a table, whatever its rows are.
pub trait Section {
    /// Its name.
    fn name(&self) -> &'static str;

    /// The names and types of its columns.
    fn columns(&self) -> Vec<(&'static str, ColumnType)>;

    /// Shows the rows that have changed since the last call. `text` is a buffer that can be used.
    fn show_changes(&mut self, memory: &Memory, text: &mut String, show: &mut Show);
}

impl<R: Row> Section for Rows<R> {
    fn name(&self) -> &'static str {
        R::SECTION
    }

    fn columns(&self) -> Vec<(&'static str, ColumnType)> {
        R::COLUMNS.iter().map(|column| (column.name, column.kind())).collect()
    }

    fn show_changes(&mut self, memory: &Memory, text: &mut String, show: &mut Show) {
        self.changed.extend(self.moved_from.take().map_or(0..0, |first| first..self.rows.len()));
        let missing = self.left_out.saturating_add(R::missing(memory));
        // The note stands below the last row, so a new row replaces it.
        let is_note_due = missing > 0 && (!self.changed.is_empty() || missing != self.shown_missing);
        while let Some(place) = self.changed.pop_first() {
            let Err(hidden_above) = self.hidden.binary_search(&place) else { continue };
            for column in R::COLUMNS {
                show(place - hidden_above, column.name, column.cell(&self.rows[place], memory, text));
            }
        }
        let count = self.rows.len() - self.hidden.len();
        let end = count + usize::from(missing > 0);
        show_blank(end..self.shown, self, show);
        self.shown = end;
        let with_text = R::COLUMNS.iter().find(|column| column.kind() == ColumnType::Text);
        if let Some(column) = with_text.filter(|_| is_note_due) {
            text.clear();
            let _ = write!(
                text,
                "This is not all: {missing} later events did not fit. Use a filter, or split the capture with editcap"
            );
            show(count, column.name, Cell::Text(text));
            self.shown_missing = missing;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Counter(u32);

    impl Row for Counter {
        type Key = u32;
        const SECTION: &'static str = "Counters";
        const COLUMNS: &'static [Column<Counter>] =
            &[count("Count", |row| row.0), text("Name", |row, _, out| _ = write!(out, "number {}", row.0))];
    }

    /// The rows that are shown, each with its last cell.
    fn shown(rows: &mut Rows<Counter>) -> Vec<(usize, String)> {
        let mut shown = Vec::new();
        rows.show_changes(&Memory::new(), &mut String::new(), &mut |row, _, cell| {
            if let Cell::Text(text) = cell {
                shown.push((row, text.to_owned()));
            }
        });
        shown
    }

    #[test]
    fn only_changed_rows_are_shown_again() {
        let mut rows = Rows::<Counter>::default();
        for key in [7, 8, 7] {
            rows.of(key, || Counter(0)).expect("there is room").0 += 1;
        }
        assert_eq!(shown(&mut rows), [(0, "number 2".to_owned()), (1, "number 1".to_owned())]);
        assert_eq!(shown(&mut rows), []);
        rows.of(8, || Counter(0)).expect("it is there").0 = 5;
        assert_eq!(shown(&mut rows), [(1, "number 5".to_owned())]);
    }

    #[test]
    fn rows_move_up_when_one_is_hidden() {
        let mut rows = Rows::<Counter>::default();
        (0..3).for_each(|key| _ = rows.of(key, || Counter(key)));
        assert_eq!(shown(&mut rows).len(), 3);
        rows.hide(&1);
        assert_eq!(shown(&mut rows), [(1, "number 2".to_owned()), (2, String::new())]);
        [1, 9].into_iter().for_each(|key| _ = rows.of(key, || Counter(key)));
        assert_eq!(shown(&mut rows), [(2, "number 9".to_owned())]);
    }

    #[test]
    fn a_full_table_says_how_much_is_missing() {
        let mut rows = Rows::<Counter>::default();
        (0..MAX_ROWS as u32 + 7).for_each(|key| _ = rows.of(key, || Counter(key)));
        let all = shown(&mut rows);
        assert_eq!((all.len(), all[MAX_ROWS].0), (MAX_ROWS + 1, MAX_ROWS));
        assert!(all[MAX_ROWS].1.starts_with("This is not all: 7 later events"), "{:?}", all[MAX_ROWS]);
        assert!(rows.of(3, || Counter(0)).is_some(), "a row that is there stays there");
    }
}
