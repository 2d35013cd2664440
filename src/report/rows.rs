//! The building blocks of tables: cells, column definitions, keyed rows, and rendered sections.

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
    /// A point in time, in seconds since the first frame, like Wireshark's *Time* column.
    Time,
    /// A duration. Its cells hold seconds, and are shown in milliseconds if they are short.
    Duration,
}

impl ColumnType {
    /// Formats a cell of a column of this type.
    pub(crate) fn format(self, cell: &Cell) -> String {
        match (self, cell) {
            (ColumnType::Duration, Cell::Seconds(seconds)) => DisplayDuration(*seconds).to_string(),
            _ => cell.to_string(),
        }
    }
}

/// A table cell, or a named value of an entry. A cell can be compared with a number or a string.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[serde(untagged)]
pub enum Cell {
    /// The value is unknown. This is `null` in JSON.
    Unknown,
    /// A non-empty string.
    Text(Box<RedactableText>),
    /// An integer.
    Number(i64),
    /// A number of seconds.
    Seconds(f64),
}

impl From<RedactableText> for Cell {
    fn from(text: RedactableText) -> Cell {
        if text.text.is_empty() {
            Cell::Unknown
        } else {
            Cell::Text(Box::new(text))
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
        matches!(self, Cell::Text(text) if **text == *other)
    }
}

impl Display for Cell {
    /// An unknown value is displayed as an empty string.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cell::Unknown => Ok(()),
            Cell::Text(text) => f.write_str(text),
            Cell::Number(number) => write!(f, "{number}"),
            Cell::Seconds(seconds) => write!(f, "{seconds:.3} s"),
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
    source: CellSource<R>,
}

/// The function that computes the cells of a column.
#[derive(Debug)]
enum CellSource<R> {
    Text(fn(&R, &Analysis, &mut RedactableText)),
    Number(fn(&R, &Analysis) -> Option<i32>),
    Count(fn(&R) -> u32),
    Total(fn(&R, &Analysis) -> Option<i64>),
    Seconds(fn(&R) -> TimeDelta),
    OptionalSeconds(fn(&R) -> Option<TimeDelta>),
    Timestamp(fn(&R) -> Timestamp),
}

/// A column with text.
pub(crate) const fn text<R>(name: &'static str, value_of: fn(&R, &Analysis, &mut RedactableText)) -> Column<R> {
    Column {
        name,
        source: CellSource::Text(value_of),
    }
}

/// A column with ids or small numbers.
pub(crate) const fn number<R>(name: &'static str, value_of: fn(&R, &Analysis) -> Option<i32>) -> Column<R> {
    Column {
        name,
        source: CellSource::Number(value_of),
    }
}

/// A column with counts of frames or messages.
pub(crate) const fn count<R>(name: &'static str, value_of: fn(&R) -> u32) -> Column<R> {
    Column {
        name,
        source: CellSource::Count(value_of),
    }
}

/// A column with counts of bytes or records, or with offsets.
pub(crate) const fn total<R>(name: &'static str, value_of: fn(&R, &Analysis) -> Option<i64>) -> Column<R> {
    Column {
        name,
        source: CellSource::Total(value_of),
    }
}

/// A column with durations.
pub(crate) const fn seconds<R>(name: &'static str, value_of: fn(&R) -> TimeDelta) -> Column<R> {
    Column {
        name,
        source: CellSource::Seconds(value_of),
    }
}

/// A column with durations that may be unknown.
pub(crate) const fn optional_seconds<R>(name: &'static str, value_of: fn(&R) -> Option<TimeDelta>) -> Column<R> {
    Column {
        name,
        source: CellSource::OptionalSeconds(value_of),
    }
}

/// A column with points in time, shown as seconds since the first frame.
pub(crate) const fn timestamp<R>(name: &'static str, value_of: fn(&R) -> Timestamp) -> Column<R> {
    Column {
        name,
        source: CellSource::Timestamp(value_of),
    }
}

impl<R> Column<R> {
    const fn kind(&self) -> ColumnType {
        match self.source {
            CellSource::Text(_) => ColumnType::Text,
            CellSource::Number(_) => ColumnType::Number,
            CellSource::Count(_) => ColumnType::Count,
            CellSource::Total(_) => ColumnType::Total,
            CellSource::Seconds(_) | CellSource::OptionalSeconds(_) => ColumnType::Duration,
            CellSource::Timestamp(_) => ColumnType::Time,
        }
    }

    fn cell(&self, row: &R, analysis: &Analysis) -> Cell {
        match self.source {
            CellSource::Text(write) => {
                let mut text = RedactableText::default();
                write(row, analysis, &mut text);
                text.into()
            }
            CellSource::Number(value_of) => {
                value_of(row, analysis).map_or(Cell::Unknown, |number| Cell::Number(number.into()))
            }
            CellSource::Count(value_of) => Cell::Number(value_of(row).into()),
            CellSource::Total(value_of) => value_of(row, analysis).map_or(Cell::Unknown, Cell::Number),
            CellSource::Seconds(value_of) => Cell::Seconds(value_of(row).as_secs_f64()),
            CellSource::OptionalSeconds(value_of) => {
                value_of(row).map_or(Cell::Unknown, |duration| Cell::Seconds(duration.as_secs_f64()))
            }
            CellSource::Timestamp(value_of) => {
                Cell::Seconds((value_of(row) - analysis.state.coverage.start).as_secs_f64())
            }
        }
    }
}

/// The definition of a table section, by the type of its rows.
pub(crate) trait Row: Sized + 'static {
    /// The name of the section in JSON.
    const NAME: &'static str;
    /// The title of the section.
    const TITLE: &'static str;
    /// The columns, from left to right.
    const COLUMNS: &'static [Column<Self>];
}

/// Up to `MAX` rows by key, which remember the order in which they were added.
#[derive(Debug)]
pub(crate) struct Rows<K: Eq + Hash, R, const MAX: usize = MAX_ROWS> {
    /// Each row has a number that gives its order.
    rows: BoundedMap<K, (u64, R), MAX>,
    next_index: u64,
}

impl<K: Eq + Hash, R, const MAX: usize> Default for Rows<K, R, MAX> {
    fn default() -> Self {
        Rows {
            rows: BoundedMap::default(),
            next_index: 0,
        }
    }
}

impl<K: Copy + Eq + Hash, R, const MAX: usize> Rows<K, R, MAX> {
    /// The row with this key. If there is none, `new` creates it, which may evict other rows.
    pub(crate) fn get_or_insert_with(&mut self, key: K, new: impl FnOnce() -> R) -> &mut R {
        self.next_index += 1;
        &mut self.rows.get_or_insert_with(key, || (self.next_index, new())).1
    }

    /// The row with this key, or `None` if there is none.
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut R> {
        Some(&mut self.rows.get_mut(key)?.1)
    }

    /// Whether there is a row with this key.
    pub(crate) fn contains(&self, key: &K) -> bool {
        self.rows.get(key).is_some()
    }

    /// Removes and returns the row with this key, if there is one.
    pub(crate) fn remove(&mut self, key: &K) -> Option<R> {
        Some(self.rows.remove(key)?.1)
    }

    /// All rows, in the order in which they were added.
    pub(crate) fn in_order(&self) -> impl Iterator<Item = &R> {
        let mut rows: Vec<&(u64, R)> = self.rows.values().collect();
        rows.sort_unstable_by_key(|(index, _)| *index);
        rows.into_iter().map(|(_, row)| row)
    }

    /// Calls `update` for each row, the least recently used one first, so that the order of eviction stays the same.
    pub(crate) fn update_all(&mut self, mut update: impl FnMut(K, &mut R)) {
        let keys: Vec<K> = self.rows.iter().map(|(key, _)| key).collect();
        for key in keys {
            if let Some(row) = self.get_mut(&key) {
                update(key, row);
            }
        }
    }

    /// The number of rows that were evicted.
    pub(crate) fn evicted(&self) -> u64 {
        self.rows.evictions()
    }

    /// Renders all rows.
    pub(crate) fn section(&self, analysis: &Analysis) -> TableSection
    where
        R: Row,
    {
        TableSection::from_rows::<R>(self.in_order(), self.evicted(), analysis)
    }
}

/// A rendered section of a table.
#[derive(Clone, Debug, PartialEq)]
pub struct TableSection {
    /// The name of the section in JSON.
    pub(crate) name: &'static str,
    /// The title of the section.
    pub title: &'static str,
    /// The name and type of each column.
    pub columns: Vec<(&'static str, ColumnType)>,
    /// The cells, row by row.
    pub rows: Vec<Vec<Cell>>,
    /// The number of further rows that were evicted or exceed the limit.
    pub(crate) omitted_rows: u64,
}

impl TableSection {
    /// Renders these rows. `omitted_rows` is the number of further rows.
    pub(crate) fn from_rows<R: Row>(
        rows: impl Iterator<Item = impl Borrow<R>>,
        omitted_rows: u64,
        analysis: &Analysis,
    ) -> TableSection {
        let cells = |row: &R| R::COLUMNS.iter().map(|column| column.cell(row, analysis)).collect();
        TableSection {
            name: R::NAME,
            title: R::TITLE,
            columns: R::COLUMNS.iter().map(|column| (column.name, column.kind())).collect(),
            rows: rows.map(|row| cells(row.borrow())).collect(),
            omitted_rows,
        }
    }

    /// The JSON keys of the columns: *Last seen* is `last_seen`.
    pub(crate) fn keys(&self) -> Arc<[String]> {
        self.columns.iter().map(|(name, _)| json_key(name)).collect()
    }

    /// Converts the rows to the form that a [`Report`](super::Report) has.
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

/// Converts the name of a column to its key in JSON: *Broker %* is `broker_percent`, and *Produced/s* is
/// `produced_per_second`.
fn json_key(column: &str) -> String {
    let words = match column.strip_suffix("/s") {
        Some(quantity) => format!("{quantity} per second"),
        None => column.replace('/', " per ").replace('%', "percent"),
    };
    words.to_lowercase().replace([' ', '-'], "_")
}

/// A row of a table, or the named values of an entry. The cells have the same keys as in JSON: `row["records_produced"]
/// == 67`.
#[derive(Clone, Debug, PartialEq, serde::Deserialize)]
#[serde(from = "LinkedHashMap<String, Cell>")]
pub struct Cells {
    keys: Arc<[String]>,
    cells: Vec<Cell>,
}

impl Cells {
    /// The cell with this key, if there is one.
    pub fn get(&self, key: &str) -> Option<&Cell> {
        self.iter().find(|(cell_key, _)| *cell_key == key).map(|(_, cell)| cell)
    }

    /// The keys and cells, from left to right.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Cell)> {
        self.keys.iter().map(String::as_str).zip(&self.cells)
    }

    /// The keys and mutable cells, from left to right.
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

/// Writes the time since the first frame, and the frame number: `0.123 s, frame 12`.
pub(crate) fn write_time_and_frame(at: FrameRef, analysis: &Analysis, out: &mut RedactableText) {
    let seconds = (at.time - analysis.state.coverage.start).as_secs_f64();
    let _ = write!(out.text, "{seconds:.3} s, frame {}", at.frame);
}

/// Writes a display filter for a name: `kraft.group_id == "billing"`. Writes nothing if the name is long or has special
/// characters.
pub(crate) fn write_filter(field: &str, name: Name, analysis: &Analysis, out: &mut RedactableText) {
    let bytes = analysis.state.names.bytes(name);
    if name.is_known() && super::filter::is_quotable(&bytes) {
        let _ = write!(out.text, "{field} == \"");
        out.write_name(name.kind(), |text| {
            text.extend(bytes.iter().map(|byte| char::from(*byte)));
        });
        out.text.push('"');
    }
}

/// Writes the first five items of a list. Three dots stand for the rest.
pub(crate) fn write_list<T>(
    items: impl Iterator<Item = T>,
    out: &mut RedactableText,
    mut write: impl FnMut(T, &mut RedactableText),
) {
    const MAX_LISTED: usize = 5;
    for (index, item) in items.enumerate().take(MAX_LISTED + 1) {
        if index > 0 {
            out.text.push_str(", ");
        }
        if index == MAX_LISTED {
            out.text.push_str("...");
            return;
        }
        write(item, out);
    }
}

/// Writes a cluster id, if it is known and the capture has several.
pub(crate) fn write_cluster(cluster: Option<Name>, analysis: &Analysis, out: &mut RedactableText) {
    let Some(cluster) = cluster else {
        return;
    };
    if analysis.state.has_several_clusters() {
        analysis.state.names.write(cluster, out);
    }
}
