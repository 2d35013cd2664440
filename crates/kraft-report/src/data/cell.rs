//! The values in tables. A cell holds data, which JSON prints as it is; the type of its column turns it into text.

use std::fmt::{self, Display};
use std::ops::Index;
use std::sync::Arc;

use hashlink::LinkedHashMap;
use kraft_protocol::schema::error_codes::ERROR_CODES;
use kraft_protocol::util::RedactableText;
use serde::ser::{Serialize, Serializer};

/// The kind of values in a column, which determines how its cells are formatted.
#[derive(Clone, Copy, Debug)]
pub enum ColumnType {
    /// Words, such as a name, a status or a display filter.
    Text,
    /// An id, a count or an offset.
    Integer,
    /// A rate or a ratio, which is shown with one decimal.
    Decimal,
    /// A point in time, in seconds since the first frame, like Wireshark's *Time* column.
    Time,
    /// A duration. Its cells hold seconds, and are shown in milliseconds if they are short.
    Duration,
    /// A list, with the function that turns its items into text.
    List(fn(&[Cell]) -> String),
}

impl ColumnType {
    /// Whether the cells are shown as words, as opposed to numbers.
    pub const fn is_text(self) -> bool {
        matches!(self, ColumnType::Text | ColumnType::List(_))
    }

    /// Formats a cell of a column of this type.
    pub fn format(self, cell: &Cell) -> String {
        match (self, cell) {
            (ColumnType::Decimal, Cell::Float(number)) => format!("{number:.1}"),
            (ColumnType::Time, Cell::Float(seconds)) => format!("{seconds:.3} s"),
            (ColumnType::Duration, Cell::Float(seconds)) => format_duration(*seconds),
            (ColumnType::List(format), Cell::List(items)) => format(items),
            _ => cell.to_string(),
        }
    }
}

/// Formats a duration in a unit that suits its length: `0.42 ms`, `49 ms`, `19.065 s`.
pub fn format_duration(seconds: f64) -> String {
    let millis = seconds * 1e3;
    match millis.abs() {
        0.0 => "0 ms".to_owned(),
        ..9.995 => format!("{millis:.2} ms"),
        ..999.5 => format!("{millis:.0} ms"),
        _ => format!("{seconds:.3} s"),
    }
}

/// Joins the first five items of a list, and counts the others: `a, b, c, d, e and 3 more`.
pub(crate) fn abbreviate(items: &[Cell], format: fn(&Cell) -> String) -> String {
    const MAX_LISTED: usize = 5;
    let listed: Vec<String> = items.iter().take(MAX_LISTED).map(format).collect();
    match items.len() - listed.len() {
        0 => listed.join(", "),
        more => format!("{} and {more} more", listed.join(", ")),
    }
}

/// The type of a column with a list of names or numbers.
pub(crate) const PLAIN_LIST: ColumnType = ColumnType::List(|items| abbreviate(items, Cell::to_string));

/// The type of a column with a list of texts that is shown whole.
pub(crate) const WHOLE_LIST: ColumnType = ColumnType::List(|items| {
    // Most lists have UUIDs, which take 24 bytes with their separator.
    let mut text = String::with_capacity(24 * items.len());
    for item in items {
        if !text.is_empty() {
            text.push_str(", ");
        }
        if let Cell::Text(item) = item {
            text.push_str(item);
        }
    }
    text
});

/// A table cell, or a named value of an entry. A cell can be compared with a number, a boolean or a string.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[serde(untagged)]
pub enum Cell {
    /// The value is unknown. This is `null` in JSON.
    Unknown,
    /// A non-empty string. Rows share the texts that they repeat.
    Text(Arc<RedactableText>),
    /// A yes or a no.
    Bool(bool),
    /// An integer.
    Number(i64),
    /// A rate, a ratio, or a time or duration in seconds.
    Float(f64),
    /// A complete list. Rows may share it, too.
    List(Arc<[Cell]>),
    /// An item of a list that has several values.
    Object(Box<Cells>),
}

impl Cell {
    /// An object with a value for each key.
    pub(crate) fn object<const N: usize>(keys: &Keys, values: [Cell; N]) -> Cell {
        debug_assert_eq!(keys.len(), N);
        Cell::Object(Box::new(Cells::new(keys, values.into())))
    }

    /// The items of a list. Any other cell has none.
    pub fn items(&self) -> &[Cell] {
        match self {
            Cell::List(items) => items,
            _ => &[],
        }
    }

    /// The value of an object with this key. It is unknown if there is none, as in a report that somebody has edited.
    pub(crate) fn member(&self, key: &str) -> &Cell {
        match self {
            Cell::Object(cells) => cells.get(key).unwrap_or(&Cell::Unknown),
            _ => &Cell::Unknown,
        }
    }

    /// The number of cells inside this one, at any depth.
    pub(crate) fn nested_cells(&self) -> usize {
        let inner = match self {
            Cell::Object(object) => &object.cells,
            _ => self.items(),
        };
        inner.iter().map(|cell| 1 + cell.nested_cells()).sum()
    }
}

impl From<RedactableText> for Cell {
    fn from(text: RedactableText) -> Cell {
        if text.text.is_empty() {
            Cell::Unknown
        } else {
            Cell::Text(Arc::new(text))
        }
    }
}

impl FromIterator<Cell> for Cell {
    fn from_iter<I: IntoIterator<Item = Cell>>(items: I) -> Cell {
        Cell::List(items.into_iter().collect())
    }
}

impl Index<&str> for Cell {
    type Output = Cell;

    /// Panics unless the cell is an object with this key.
    #[track_caller]
    fn index(&self, key: &str) -> &Cell {
        match self {
            Cell::Object(cells) => &cells[key],
            _ => panic!("{self:?} is no object, so it has no key {key}"),
        }
    }
}

impl PartialEq<i64> for Cell {
    fn eq(&self, other: &i64) -> bool {
        *self == Cell::Number(*other)
    }
}

impl PartialEq<bool> for Cell {
    fn eq(&self, other: &bool) -> bool {
        *self == Cell::Bool(*other)
    }
}

impl PartialEq<&str> for Cell {
    /// Panics if the cell is a list or a boolean, or if the cell is the name of a Kafka error, and `other` is in upper case but is
    /// not the name of any Kafka error. Otherwise, a test with a misspelled error could never fail.
    #[track_caller]
    fn eq(&self, other: &&str) -> bool {
        assert!(
            !matches!(self, Cell::List(_)),
            "The list {self} is compared with {other:?}. Compare its items()"
        );
        assert!(
            !matches!(self, Cell::Bool(_)),
            "A boolean is compared with {other:?}. Compare it with true or false"
        );
        let Cell::Text(text) = self else { return false };
        let is_error = |name: &str| ERROR_CODES.iter().any(|error| error.name == name);
        let is_upper_case = !other.is_empty() && other.chars().all(|c| c.is_ascii_uppercase() || c == '_');
        let is_misspelled = is_upper_case && is_error(text) && !is_error(other);
        assert!(
            !is_misspelled,
            "{text} is compared with {other:?}, which is no error of Kafka"
        );
        **text == *other
    }
}

impl Display for Cell {
    /// An unknown value is displayed as an empty string, and a list or an object as JSON.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cell::Unknown => Ok(()),
            Cell::Text(text) => f.write_str(text),
            Cell::Bool(true) => f.write_str("yes"),
            Cell::Bool(false) => f.write_str("no"),
            Cell::Number(number) => Display::fmt(number, f),
            Cell::Float(number) => Display::fmt(number, f),
            Cell::List(_) | Cell::Object(_) => f.write_str(&serde_json::to_string(self).map_err(|_| fmt::Error)?),
        }
    }
}

/// The keys of [`Cells`], which all rows of a table or all items of a column share.
pub(crate) type Keys = Arc<[String]>;

/// Creates the keys for the items of a column.
pub(crate) fn keys(names: &[&str]) -> Keys {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// A row of a table, or the named values of an entry. The cells have the same keys as in JSON: `row["records_produced"]
/// == 67`.
#[derive(Clone, Debug, PartialEq, serde::Deserialize)]
#[serde(from = "LinkedHashMap<String, Cell>")]
pub struct Cells {
    keys: Keys,
    cells: Vec<Cell>,
}

impl Cells {
    /// Pairs each key with the cell at its position.
    pub(crate) fn new(keys: &Keys, cells: Vec<Cell>) -> Cells {
        Cells {
            keys: Arc::clone(keys),
            cells,
        }
    }

    /// The cell with this key, if there is one.
    pub fn get(&self, key: &str) -> Option<&Cell> {
        self.iter().find(|(cell_key, _)| *cell_key == key).map(|(_, cell)| cell)
    }

    /// The text with this key, if the row has one.
    pub(crate) fn text(&self, key: &str) -> Option<&str> {
        match self.get(key)? {
            Cell::Text(text) => Some(text),
            _ => None,
        }
    }

    /// The number with this key, for comparing it with others. Seconds become nanoseconds.
    pub(crate) fn number(&self, key: &str) -> Option<i64> {
        match *self.get(key)? {
            Cell::Number(number) => Some(number),
            Cell::Float(seconds) => Some((seconds * 1e9) as i64),
            _ => None,
        }
    }

    /// The keys and cells, from left to right.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Cell)> {
        self.keys.iter().map(String::as_str).zip(&self.cells)
    }

    /// Adds a cell at the end. The row then no longer shares its keys.
    pub(crate) fn push(&mut self, key: String, cell: Cell) {
        self.keys = self.keys.iter().cloned().chain([key]).collect();
        self.cells.push(cell);
    }

    /// The keys and mutable cells, from left to right.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&str, &mut Cell)> {
        self.keys.iter().map(String::as_str).zip(&mut self.cells)
    }
}

/// Finds the cell with one key in many rows. It only searches again if a row does not share the keys of the one before.
pub(crate) struct KeyLookup<'a> {
    key: &'static str,
    found: Option<(&'a Keys, Option<usize>)>,
}

impl<'a> KeyLookup<'a> {
    pub(crate) const fn new(key: &'static str) -> KeyLookup<'a> {
        KeyLookup { key, found: None }
    }

    pub(crate) fn cell_in(&mut self, row: &'a Cells) -> Option<&'a Cell> {
        self.found.take_if(|(keys, _)| !Arc::ptr_eq(keys, &row.keys));
        let search = || (&row.keys, row.keys.iter().position(|key| key == self.key));
        let (_, position) = self.found.get_or_insert_with(search);
        row.cells.get((*position)?)
    }
}

impl Index<&str> for Cells {
    type Output = Cell;

    /// Panics if there is no such key.
    fn index(&self, key: &str) -> &Cell {
        self.get(key)
            .unwrap_or_else(|| panic!("There is no key {key}, only {}", self.keys.join(", ")))
    }
}

impl From<LinkedHashMap<String, Cell>> for Cells {
    fn from(object: LinkedHashMap<String, Cell>) -> Cells {
        object.into_iter().collect()
    }
}

impl FromIterator<(String, Cell)> for Cells {
    fn from_iter<I: IntoIterator<Item = (String, Cell)>>(entries: I) -> Cells {
        let (keys, mut cells): (Vec<String>, Vec<Cell>) = entries.into_iter().unzip();
        cells.shrink_to_fit();
        Cells {
            keys: keys.into(),
            cells,
        }
    }
}

impl Serialize for Cells {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}
