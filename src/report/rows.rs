//! The parts of a table: a section has rows, and columns that know how to make their cells.

use std::borrow::Borrow;
use std::fmt::{self, Display, Write};
use std::hash::Hash;
use std::ops::Index;
use std::sync::Arc;

use hashlink::LinkedHashMap;
use serde::ser::{Serialize, Serializer};

use crate::analysis::Analysis;
use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::{Name, Page, Prose};
use crate::bytes::pdu::Sighting;
use crate::bytes::time::{Span, Timestamp};

/// The maximum number of rows in a section.
pub(crate) const MAX_ROWS: usize = 11_000;

/// The type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnType {
    /// Text.
    Text,
    /// An id or a small number, which may be unknown.
    Number,
    /// A count of frames or messages.
    Count,
    /// A count of bytes or records, or an offset. It may need more than 32 bits, and may be unknown.
    Total,
    /// A number of seconds.
    Seconds,
}

/// The content of a cell, or a value of an entry. It can be compared with a number or a text.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[serde(untagged)]
pub enum Cell {
    /// Nothing is known.
    Unknown,
    /// A text.
    Text(Box<Prose>),
    /// A whole number.
    Number(i64),
    /// A number of seconds.
    Seconds(f64),
}

impl From<Prose> for Cell {
    fn from(prose: Prose) -> Cell {
        if prose.text.is_empty() { Cell::Unknown } else { Cell::Text(Box::new(prose)) }
    }
}

impl PartialEq<i64> for Cell {
    fn eq(&self, other: &i64) -> bool {
        *self == Cell::Number(*other)
    }
}

impl PartialEq<&str> for Cell {
    fn eq(&self, other: &&str) -> bool {
        matches!(self, Cell::Text(prose) if **prose == *other)
    }
}

impl Display for Cell {
    /// What is unknown is empty.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cell::Unknown => Ok(()),
            Cell::Text(prose) => f.write_str(prose),
            Cell::Number(number) => write!(f, "{number}"),
            Cell::Seconds(seconds) => write!(f, "{seconds:.3} s"),
        }
    }
}

/// A column of rows of type `R`.
#[derive(Debug)]
pub(crate) struct Column<R> {
    name: &'static str,
    content: Content<R>,
}

/// The function that makes the cells of a column.
#[derive(Debug)]
enum Content<R> {
    Text(fn(&R, &Analysis, &mut Prose)),
    Number(fn(&R, &Analysis) -> Option<i32>),
    Count(fn(&R) -> u32),
    Total(fn(&R, &Analysis) -> Option<i64>),
    Seconds(fn(&R) -> Span),
    Measured(fn(&R) -> Option<Span>),
    Moment(fn(&R) -> Timestamp),
}

/// A column with text.
pub(crate) const fn text<R>(name: &'static str, of: fn(&R, &Analysis, &mut Prose)) -> Column<R> {
    Column { name, content: Content::Text(of) }
}

/// A column with ids or small numbers.
pub(crate) const fn number<R>(name: &'static str, of: fn(&R, &Analysis) -> Option<i32>) -> Column<R> {
    Column { name, content: Content::Number(of) }
}

/// A column with counts of frames or messages.
pub(crate) const fn count<R>(name: &'static str, of: fn(&R) -> u32) -> Column<R> {
    Column { name, content: Content::Count(of) }
}

/// A column with counts of bytes or records, or with offsets.
pub(crate) const fn total<R>(name: &'static str, of: fn(&R, &Analysis) -> Option<i64>) -> Column<R> {
    Column { name, content: Content::Total(of) }
}

/// A column with spans of time.
pub(crate) const fn seconds<R>(name: &'static str, of: fn(&R) -> Span) -> Column<R> {
    Column { name, content: Content::Seconds(of) }
}

/// The same for spans that may be unknown.
pub(crate) const fn measured<R>(name: &'static str, of: fn(&R) -> Option<Span>) -> Column<R> {
    Column { name, content: Content::Measured(of) }
}

/// A column with moments, in seconds since the first frame.
pub(crate) const fn moment<R>(name: &'static str, of: fn(&R) -> Timestamp) -> Column<R> {
    Column { name, content: Content::Moment(of) }
}

impl<R> Column<R> {
    const fn kind(&self) -> ColumnType {
        match self.content {
            Content::Text(_) => ColumnType::Text,
            Content::Number(_) => ColumnType::Number,
            Content::Count(_) => ColumnType::Count,
            Content::Total(_) => ColumnType::Total,
            Content::Seconds(_) | Content::Measured(_) | Content::Moment(_) => ColumnType::Seconds,
        }
    }

    fn cell(&self, row: &R, analysis: &Analysis) -> Cell {
        match self.content {
            Content::Text(write) => {
                let mut prose = Prose::default();
                write(row, analysis, &mut prose);
                prose.into()
            }
            Content::Number(of) => of(row, analysis).map_or(Cell::Unknown, |number| Cell::Number(number.into())),
            Content::Count(of) => Cell::Number(of(row).into()),
            Content::Total(of) => of(row, analysis).map_or(Cell::Unknown, Cell::Number),
            Content::Seconds(of) => Cell::Seconds(of(row).seconds()),
            Content::Measured(of) => of(row).map_or(Cell::Unknown, |span| Cell::Seconds(span.seconds())),
            Content::Moment(of) => Cell::Seconds((of(row) - analysis.state.coverage.start).seconds()),
        }
    }
}

/// What a row of a section consists of.
pub(crate) trait Row: Sized + 'static {
    /// The name of the section in JSON, and its title.
    const SECTION: (&'static str, &'static str);
    /// Its columns.
    const COLUMNS: &'static [Column<Self>];
}

/// Rows by key, in the order in which they were added.
#[derive(Debug)]
pub(crate) struct Rows<K: Eq + Hash, R, const MOST: usize = MAX_ROWS> {
    rows: BoundedMap<K, (u64, R), MOST>,
    added: u64,
}

impl<K: Eq + Hash, R, const MOST: usize> Default for Rows<K, R, MOST> {
    fn default() -> Self {
        Rows { rows: BoundedMap::default(), added: 0 }
    }
}

impl<K: Copy + Eq + Hash, R, const MOST: usize> Rows<K, R, MOST> {
    /// The row with this key, to change it. `new` makes it if there is none.
    pub(crate) fn of(&mut self, key: K, new: impl FnOnce() -> R) -> &mut R {
        self.added += 1;
        &mut self.rows.get_or(key, || (self.added, new())).1
    }

    /// The row with this key, to change it, if there is one.
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut R> {
        Some(&mut self.rows.get_mut(key)?.1)
    }

    /// Whether there is a row with this key.
    pub(crate) fn has(&self, key: &K) -> bool {
        self.rows.get(key).is_some()
    }

    /// Removes a row.
    pub(crate) fn remove(&mut self, key: &K) -> Option<R> {
        Some(self.rows.remove(key)?.1)
    }

    /// All rows.
    pub(crate) fn in_order(&self) -> impl Iterator<Item = &R> {
        let mut all: Vec<&(u64, R)> = self.rows.values().collect();
        all.sort_unstable_by_key(|(place, _)| *place);
        all.into_iter().map(|(_, row)| row)
    }

    /// The number of rows that had to make room.
    pub(crate) fn forgotten(&self) -> u64 {
        self.rows.forgotten()
    }

    /// The cells of all rows.
    pub(crate) fn section(&self, analysis: &Analysis) -> Section
    where
        R: Row,
    {
        Section::of::<R>(self.in_order(), self.forgotten(), analysis)
    }
}

/// A section of a table, as it is shown.
#[derive(Clone, Debug, PartialEq)]
pub struct Section {
    /// Its name in JSON.
    pub(crate) name: &'static str,
    /// Its title.
    pub title: &'static str,
    /// The names and types of its columns.
    pub columns: Vec<(&'static str, ColumnType)>,
    /// Its cells, row by row.
    pub rows: Vec<Vec<Cell>>,
    /// The number of rows for which there was no room.
    pub(crate) left_out: u64,
}

impl Section {
    /// The cells of these rows. `left_out` is the number of others.
    pub(crate) fn of<R: Row>(
        rows: impl Iterator<Item = impl Borrow<R>>,
        left_out: u64,
        analysis: &Analysis,
    ) -> Section {
        let cells = |row: &R| R::COLUMNS.iter().map(|column| column.cell(row, analysis)).collect();
        Section {
            name: R::SECTION.0,
            title: R::SECTION.1,
            columns: R::COLUMNS.iter().map(|column| (column.name, column.kind())).collect(),
            rows: rows.map(|row| cells(row.borrow())).collect(),
            left_out,
        }
    }

    /// The keys of its columns in JSON: *Last seen* is `last_seen`.
    pub(crate) fn keys(&self) -> Arc<[String]> {
        self.columns
            .iter()
            .map(|(name, _)| name.to_lowercase().replace([' ', '-'], "_").replace('%', "percent"))
            .collect()
    }

    /// Its rows, as the report has them.
    pub(crate) fn into_rows(self) -> Vec<Cells> {
        let keys = self.keys();
        self.rows.into_iter().map(|cells| Cells { keys: Arc::clone(&keys), cells }).collect()
    }
}

/// A row of a table, or the values of a trouble. Its cells have the keys of JSON: `row["records_written"] == 67`.
#[derive(Clone, Debug, PartialEq, serde::Deserialize)]
#[serde(from = "LinkedHashMap<String, Cell>")]
pub struct Cells {
    keys: Arc<[String]>,
    cells: Vec<Cell>,
}

impl Cells {
    /// The cell with this key, if there is one.
    pub fn get(&self, key: &str) -> Option<&Cell> {
        self.iter().find(|(of, _)| *of == key).map(|(_, cell)| cell)
    }

    /// The keys and cells, from left to right.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Cell)> {
        self.keys.iter().map(String::as_str).zip(&self.cells)
    }

    /// The same, to change the cells.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&str, &mut Cell)> {
        self.keys.iter().map(String::as_str).zip(&mut self.cells)
    }
}

impl Index<&str> for Cells {
    type Output = Cell;

    /// Panics if there is no such key.
    fn index(&self, key: &str) -> &Cell {
        self.get(key).unwrap_or_else(|| panic!("There is no key {key}, only {}", self.keys.join(", ")))
    }
}

impl From<LinkedHashMap<String, Cell>> for Cells {
    fn from(object: LinkedHashMap<String, Cell>) -> Cells {
        object.into_iter().collect()
    }
}

impl FromIterator<(String, Cell)> for Cells {
    fn from_iter<I: IntoIterator<Item = (String, Cell)>>(all: I) -> Cells {
        let (keys, mut cells): (Vec<String>, Vec<Cell>) = all.into_iter().unzip();
        cells.shrink_to_fit();
        Cells { keys: keys.into(), cells }
    }
}

impl Serialize for Cells {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

/// Writes `0.123 s, frame 12`.
pub(crate) fn write_at(at: Sighting, analysis: &Analysis, out: &mut Prose) {
    let _ = write!(out.text, "{:.3} s, frame {}", (at.time - analysis.state.coverage.start).seconds(), at.frame);
}

/// Writes the display filter for a name: `kraft.group_id == "billing"`. A name that is long or has special characters has none.
pub(crate) fn write_filter(field: &str, name: Name, analysis: &Analysis, out: &mut Prose) {
    const LONGEST: usize = 255;
    let bytes = analysis.state.names.bytes(name);
    let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\' | b'|');
    if name.is_known() && bytes.len() <= LONGEST && bytes.iter().all(is_plain) {
        let _ = write!(out.text, "{field} == \"");
        out.name(name.kind(), |text| text.extend(bytes.iter().map(|byte| char::from(*byte))));
        out.text.push('"');
    }
}

/// Writes the first items of a list.
pub(crate) fn write_list<T>(items: impl Iterator<Item = T>, out: &mut Prose, mut write: impl FnMut(T, &mut Prose)) {
    const MOST_LISTED: usize = 5;
    for (place, item) in items.enumerate().take(MOST_LISTED + 1) {
        out.text.push_str(if place > 0 { ", " } else { "" });
        if place == MOST_LISTED {
            return out.text.push_str("...");
        }
        write(item, out);
    }
}

/// Writes a cluster id, if it is known and the capture has several.
pub(crate) fn write_cluster(cluster: Option<Name>, analysis: &Analysis, out: &mut Prose) {
    if let Some(cluster) = cluster.filter(|_| analysis.state.has_several_clusters()) {
        analysis.state.names.write(cluster, out);
    }
}
