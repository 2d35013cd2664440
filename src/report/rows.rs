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
use crate::bytes::name::{Name, RedactableText, TextSink};
use crate::bytes::pdu::FrameRef;
use crate::bytes::time::{TimeDelta, Timestamp};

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
    Text(Box<RedactableText>),
    /// A whole number.
    Number(i64),
    /// A number of seconds.
    Seconds(f64),
}

impl From<RedactableText> for Cell {
    fn from(prose: RedactableText) -> Cell {
        if prose.text.is_empty() {
            Cell::Unknown
        } else {
            Cell::Text(Box::new(prose))
        }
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
            Cell::Seconds(seconds) => write!(f, "{}", DisplayDuration(*seconds)),
        }
    }
}

/// Displays a duration, given in seconds, in a unit that suits its length: `0.42 ms`, `49 ms`, `19.065 s`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DisplayDuration(pub(crate) f64);

impl Display for DisplayDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0;
        let millis = seconds * 1e3;
        match millis.abs() {
            0.0 => f.write_str("0 ms"),
            ..9.995 => write!(f, "{millis:.2} ms"),
            ..999.5 => write!(f, "{millis:.0} ms"),
            _ => write!(f, "{seconds:.3} s"),
        }
    }
}

/// A column of rows of type `R`.
#[derive(Debug)]
pub(crate) struct Column<R> {
    name: &'static str,
    content: CellSource<R>,
}

/// The function that makes the cells of a column.
#[derive(Debug)]
enum CellSource<R> {
    Text(fn(&R, &Analysis, &mut RedactableText)),
    Number(fn(&R, &Analysis) -> Option<i32>),
    Count(fn(&R) -> u32),
    Total(fn(&R, &Analysis) -> Option<i64>),
    Seconds(fn(&R) -> TimeDelta),
    Measured(fn(&R) -> Option<TimeDelta>),
    Moment(fn(&R) -> Timestamp),
}

/// A column with text.
pub(crate) const fn text<R>(name: &'static str, of: fn(&R, &Analysis, &mut RedactableText)) -> Column<R> {
    Column {
        name,
        content: CellSource::Text(of),
    }
}

/// A column with ids or small numbers.
pub(crate) const fn number<R>(name: &'static str, of: fn(&R, &Analysis) -> Option<i32>) -> Column<R> {
    Column {
        name,
        content: CellSource::Number(of),
    }
}

/// A column with counts of frames or messages.
pub(crate) const fn count<R>(name: &'static str, of: fn(&R) -> u32) -> Column<R> {
    Column {
        name,
        content: CellSource::Count(of),
    }
}

/// A column with counts of bytes or records, or with offsets.
pub(crate) const fn total<R>(name: &'static str, of: fn(&R, &Analysis) -> Option<i64>) -> Column<R> {
    Column {
        name,
        content: CellSource::Total(of),
    }
}

/// A column with spans of time.
pub(crate) const fn seconds<R>(name: &'static str, of: fn(&R) -> TimeDelta) -> Column<R> {
    Column {
        name,
        content: CellSource::Seconds(of),
    }
}

/// The same for spans that may be unknown.
pub(crate) const fn optional_seconds<R>(name: &'static str, of: fn(&R) -> Option<TimeDelta>) -> Column<R> {
    Column {
        name,
        content: CellSource::Measured(of),
    }
}

/// A column with moments, in seconds since the first frame.
pub(crate) const fn timestamp<R>(name: &'static str, of: fn(&R) -> Timestamp) -> Column<R> {
    Column {
        name,
        content: CellSource::Moment(of),
    }
}

impl<R> Column<R> {
    const fn kind(&self) -> ColumnType {
        match self.content {
            CellSource::Text(_) => ColumnType::Text,
            CellSource::Number(_) => ColumnType::Number,
            CellSource::Count(_) => ColumnType::Count,
            CellSource::Total(_) => ColumnType::Total,
            CellSource::Seconds(_) | CellSource::Measured(_) | CellSource::Moment(_) => ColumnType::Seconds,
        }
    }

    fn cell(&self, row: &R, analysis: &Analysis) -> Cell {
        match self.content {
            CellSource::Text(write) => {
                let mut prose = RedactableText::default();
                write(row, analysis, &mut prose);
                prose.into()
            }
            CellSource::Number(of) => of(row, analysis).map_or(Cell::Unknown, |number| Cell::Number(number.into())),
            CellSource::Count(of) => Cell::Number(of(row).into()),
            CellSource::Total(of) => of(row, analysis).map_or(Cell::Unknown, Cell::Number),
            CellSource::Seconds(of) => Cell::Seconds(of(row).as_secs_f64()),
            CellSource::Measured(of) => of(row).map_or(Cell::Unknown, |span| Cell::Seconds(span.as_secs_f64())),
            CellSource::Moment(of) => Cell::Seconds((of(row) - analysis.state.coverage.start).as_secs_f64()),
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
        Rows {
            rows: BoundedMap::default(),
            added: 0,
        }
    }
}

impl<K: Copy + Eq + Hash, R, const MOST: usize> Rows<K, R, MOST> {
    /// The row with this key, to change it. `new` makes it if there is none.
    pub(crate) fn get_or_insert_with(&mut self, key: K, new: impl FnOnce() -> R) -> &mut R {
        self.added += 1;
        &mut self.rows.get_or_insert_with(key, || (self.added, new())).1
    }

    /// The row with this key, to change it, if there is one.
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut R> {
        Some(&mut self.rows.get_mut(key)?.1)
    }

    /// Whether there is a row with this key.
    pub(crate) fn contains(&self, key: &K) -> bool {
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
    pub(crate) fn evicted(&self) -> u64 {
        self.rows.evictions()
    }

    /// The cells of all rows.
    pub(crate) fn section(&self, analysis: &Analysis) -> TableSection
    where
        R: Row,
    {
        TableSection::from_rows::<R>(self.in_order(), self.evicted(), analysis)
    }
}

/// A section of a table, as it is shown.
#[derive(Clone, Debug, PartialEq)]
pub struct TableSection {
    /// Its name in JSON.
    pub(crate) name: &'static str,
    /// Its title.
    pub title: &'static str,
    /// The names and types of its columns.
    pub columns: Vec<(&'static str, ColumnType)>,
    /// Its cells, row by row.
    pub rows: Vec<Vec<Cell>>,
    /// The number of rows for which there was no room.
    pub(crate) omitted_rows: u64,
}

impl TableSection {
    /// The cells of these rows. `left_out` is the number of others.
    pub(crate) fn from_rows<R: Row>(
        rows: impl Iterator<Item = impl Borrow<R>>,
        left_out: u64,
        analysis: &Analysis,
    ) -> TableSection {
        let cells = |row: &R| R::COLUMNS.iter().map(|column| column.cell(row, analysis)).collect();
        TableSection {
            name: R::SECTION.0,
            title: R::SECTION.1,
            columns: R::COLUMNS.iter().map(|column| (column.name, column.kind())).collect(),
            rows: rows.map(|row| cells(row.borrow())).collect(),
            omitted_rows: left_out,
        }
    }

    /// The keys of its columns in JSON: *Last seen* is `last_seen`.
    pub(crate) fn keys(&self) -> Arc<[String]> {
        self.columns.iter().map(|(name, _)| json_key(name)).collect()
    }

    /// Its rows, as the report has them.
    pub(crate) fn into_rows(self) -> Vec<Cells> {
        let keys = self.keys();
        self.rows
            .into_iter()
            .map(|cells| Cells {
                keys: Arc::clone(&keys),
                cells,
            })
            .collect()
    }
}

/// Converts the name of a column to its key in JSON: *Broker %* is `broker_percent`, and *Produced/s* is `produced_per_second`.
fn json_key(column: &str) -> String {
    let words = match column.strip_suffix("/s") {
        Some(quantity) => format!("{quantity} per second"),
        None => column.replace('/', " per ").replace('%', "percent"),
    };
    words.to_lowercase().replace([' ', '-'], "_")
}

/// A row of a table, or the values of a trouble. Its cells have the keys of JSON: `row["records_produced"] == 67`.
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
    fn from_iter<I: IntoIterator<Item = (String, Cell)>>(all: I) -> Cells {
        let (keys, mut cells): (Vec<String>, Vec<Cell>) = all.into_iter().unzip();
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

/// Writes `0.123 s, frame 12`.
pub(crate) fn write_time_and_frame(at: FrameRef, analysis: &Analysis, out: &mut RedactableText) {
    let _ = write!(
        out.text,
        "{:.3} s, frame {}",
        (at.time - analysis.state.coverage.start).as_secs_f64(),
        at.frame
    );
}

/// Writes the display filter for a name: `kraft.group_id == "billing"`. A name that is long or has special characters has none.
pub(crate) fn write_filter(field: &str, name: Name, analysis: &Analysis, out: &mut RedactableText) {
    const LONGEST: usize = 255;
    let bytes = analysis.state.names.bytes(name);
    let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\' | b'|');
    if name.is_known() && bytes.len() <= LONGEST && bytes.iter().all(is_plain) {
        let _ = write!(out.text, "{field} == \"");
        out.write_name(name.kind(), |text| {
            text.extend(bytes.iter().map(|byte| char::from(*byte)))
        });
        out.text.push('"');
    }
}

/// Writes the first items of a list.
pub(crate) fn write_list<T>(
    items: impl Iterator<Item = T>,
    out: &mut RedactableText,
    mut write: impl FnMut(T, &mut RedactableText),
) {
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
pub(crate) fn write_cluster(cluster: Option<Name>, analysis: &Analysis, out: &mut RedactableText) {
    if let Some(cluster) = cluster.filter(|_| analysis.state.has_several_clusters()) {
        analysis.state.names.write(cluster, out);
    }
}
