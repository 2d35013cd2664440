//! The building blocks of tables: cells, column definitions, keyed rows, and rendered sections.

use std::borrow::Borrow;
use std::fmt::{self, Display, Write};
use std::hash::{BuildHasher, Hash};
use std::ops::Index;
use std::sync::Arc;

use foldhash::HashSet;
use foldhash::fast::RandomState;
use hashlink::LinkedHashMap;
use hashlink::linked_hash_map::RawEntryMut;
use serde::ser::{Serialize, Serializer};

use super::row_entries::{RowEntries, RowEntry, RowOwner, status_word};
use super::selection::Selection;
use crate::analysis::Analysis;
use crate::diagnosis::component::Status;
use crate::diagnosis::fold::Diagnosis;
use crate::facts::client::ClientKey;
use crate::schema::error_codes::ERROR_CODES;
use crate::util::bounded::BoundedMap;
use crate::util::name::{Endpoint, Name, RedactableText, TextSink};
use crate::util::pdu::FrameRef;
use crate::util::time::{TimeDelta, Timestamp};

/// The maximum number of rows in a section.
pub(crate) const MAX_ROWS: usize = 11_000;
/// The highest number of omitted rows that is counted.
const MAX_OMITTED_ROWS: usize = 200_000;

/// The name of the column that [`status`] defines.
pub(crate) const STATUS_COLUMN: &str = "Status";
/// The name of the column with whole sentences. It is printed last, because they are long.
pub(crate) const PROBLEM_COLUMN: &str = "Problem";
/// The name of the column with display filters.
pub(crate) const FILTER_COLUMN: &str = "Filter";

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
    /// Panics if the cell is the name of an error, and `other` looks like one but is none. Otherwise, a test with a
    /// misspelled error could never fail.
    #[track_caller]
    fn eq(&self, other: &&str) -> bool {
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
    /// A total that is unknown if it is 0 and the capture has gaps.
    Observed(fn(&R) -> Option<i64>),
    Seconds(fn(&R) -> TimeDelta),
    OptionalSeconds(fn(&R) -> Option<TimeDelta>),
    Timestamp(fn(&R) -> Timestamp),
    OptionalTimestamp(fn(&R) -> Option<Timestamp>),
    /// The section of the report that has the first entry of the row.
    Status,
    /// The words of that entry.
    Problem,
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

/// A column with counts of records or bytes in messages. If the capture has gaps, a 0 proves nothing and is left out.
pub(crate) const fn observed<R>(name: &'static str, value_of: fn(&R) -> Option<i64>) -> Column<R> {
    Column {
        name,
        source: CellSource::Observed(value_of),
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

/// A column with points in time that may be unknown.
pub(crate) const fn optional_timestamp<R>(name: &'static str, value_of: fn(&R) -> Option<Timestamp>) -> Column<R> {
    Column {
        name,
        source: CellSource::OptionalTimestamp(value_of),
    }
}

/// The column that says in which section of the report the [owner](Row::owner) of a row has its first entry.
pub(crate) const fn status<R>() -> Column<R> {
    Column {
        name: STATUS_COLUMN,
        source: CellSource::Status,
    }
}

/// The column with the words of that entry.
pub(crate) const fn problem<R>() -> Column<R> {
    Column {
        name: PROBLEM_COLUMN,
        source: CellSource::Problem,
    }
}

impl<R> Column<R> {
    const fn kind(&self) -> ColumnType {
        match self.source {
            CellSource::Text(_) | CellSource::Status | CellSource::Problem => ColumnType::Text,
            CellSource::Number(_) => ColumnType::Number,
            CellSource::Count(_) => ColumnType::Count,
            CellSource::Total(_) | CellSource::Observed(_) => ColumnType::Total,
            CellSource::Seconds(_) | CellSource::OptionalSeconds(_) => ColumnType::Duration,
            CellSource::Timestamp(_) | CellSource::OptionalTimestamp(_) => ColumnType::Time,
        }
    }

    fn cell(&self, row: &R, entry: Option<RowEntry>, context: &TableContext) -> Cell {
        let analysis = context.analysis;
        let since_start = |time: Timestamp| Cell::Seconds((time - analysis.state.coverage.start).as_secs_f64());
        match self.source {
            CellSource::Text(write) => {
                let mut text = RedactableText::default();
                write(row, analysis, &mut text);
                text.compact().into()
            }
            CellSource::Number(value_of) => {
                value_of(row, analysis).map_or(Cell::Unknown, |number| Cell::Number(number.into()))
            }
            CellSource::Count(value_of) => Cell::Number(value_of(row).into()),
            CellSource::Total(value_of) => value_of(row, analysis).map_or(Cell::Unknown, Cell::Number),
            CellSource::Observed(value_of) => match value_of(row) {
                Some(0) if context.has_gaps => Cell::Unknown,
                value => value.map_or(Cell::Unknown, Cell::Number),
            },
            CellSource::Seconds(value_of) => Cell::Seconds(value_of(row).as_secs_f64()),
            CellSource::OptionalSeconds(value_of) => {
                value_of(row).map_or(Cell::Unknown, |duration| Cell::Seconds(duration.as_secs_f64()))
            }
            CellSource::Timestamp(value_of) => since_start(value_of(row)),
            CellSource::OptionalTimestamp(value_of) => value_of(row).map_or(Cell::Unknown, since_start),
            CellSource::Status => match entry.and_then(|entry| status_word(entry.status)) {
                Some(word) => RedactableText::from(word.to_owned()).into(),
                None => Cell::Unknown,
            },
            CellSource::Problem => {
                let mut text = RedactableText::default();
                if let Some(entry) = entry {
                    let explanation = &entry.problem.headline;
                    explanation.write(&analysis.state.names, &mut text);
                    let _ = write!(text.text, " (frame {})", explanation.occasion.location.at.frame);
                }
                text.compact().into()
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

    /// The thing whose entries in the report belong to this row. `None` if the row has no status.
    fn owner(&self, _: &Analysis) -> Option<RowOwner> {
        None
    }
}

/// The rows of a table that count messages, by key, in the order in which they were added.
///
/// A row is never evicted, because its counts would be wrong if it came back. Instead, new rows are omitted if there are
/// already `MAX`.
#[derive(Debug)]
pub(crate) struct CountedRows<K, R, const MAX: usize = MAX_ROWS> {
    rows: LinkedHashMap<K, R, RandomState>,
    /// The hashes of the keys of the omitted rows, up to [`MAX_OMITTED_ROWS`].
    omitted: HashSet<u64>,
}

impl<K, R, const MAX: usize> Default for CountedRows<K, R, MAX> {
    fn default() -> Self {
        CountedRows {
            rows: LinkedHashMap::default(),
            omitted: HashSet::default(),
        }
    }
}

impl<K: Copy + Eq + Hash, R, const MAX: usize> CountedRows<K, R, MAX> {
    /// The row with this key. If there is none, `new` creates it. Returns `None` if the row is omitted.
    pub(crate) fn get_or_insert_with(&mut self, key: K, new: impl FnOnce() -> R) -> Option<&mut R> {
        let hash = self.rows.hasher().hash_one(key);
        let has_room = self.rows.len() < MAX && !self.omitted.contains(&hash);
        match self.rows.raw_entry_mut().from_key_hashed_nocheck(hash, &key) {
            RawEntryMut::Occupied(entry) => Some(entry.into_mut()),
            RawEntryMut::Vacant(entry) if has_room => Some(entry.insert(key, new()).1),
            RawEntryMut::Vacant(_) => {
                if self.omitted.len() < MAX_OMITTED_ROWS {
                    self.omitted.insert(hash);
                }
                None
            }
        }
    }

    /// The row with this key, or `None` if there is none.
    pub(crate) fn get(&self, key: &K) -> Option<&R> {
        self.rows.get(key)
    }

    /// The row with this key for counting, or `None` if there is none.
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut R> {
        self.rows.get_mut(key)
    }

    /// Removes and returns the row with this key, if there is one.
    pub(crate) fn remove(&mut self, key: &K) -> Option<R> {
        self.rows.remove(key)
    }

    /// The keys and rows, in the order in which they were added.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (K, &R)> {
        self.rows.iter().map(|(key, row)| (*key, row))
    }

    /// The number of rows that were omitted.
    pub(crate) fn omitted(&self) -> u64 {
        self.omitted.len() as u64
    }

    /// Renders all rows.
    pub(crate) fn section(&self, context: &TableContext) -> TableSection
    where
        R: Row,
    {
        context.section::<R>(self.rows.values(), self.omitted())
    }
}

/// Everything that the sections of a table are rendered from, apart from its own counters.
pub(crate) struct TableContext<'a> {
    /// The state at the end of the capture.
    pub(crate) analysis: &'a Analysis,
    /// The PDUs that have passed the filter.
    pub(crate) selection: &'a Selection,
    /// The entries that a report on these PDUs has.
    pub(crate) diagnosis: &'a Diagnosis<'a>,
    /// The entry of each row.
    pub(crate) entries: RowEntries<'a>,
    /// Whether the capture lacks packets, parts of them, or one direction.
    has_gaps: bool,
}

impl<'a> TableContext<'a> {
    /// Creates the context for the PDUs in `selection`, whose report has this `diagnosis`.
    pub(crate) fn new(analysis: &'a Analysis, selection: &'a Selection, diagnosis: &'a Diagnosis<'a>) -> Self {
        TableContext {
            analysis,
            selection,
            diagnosis,
            entries: RowEntries::new(diagnosis, &analysis.state),
            has_gaps: analysis.state.byte_account().has_gaps(),
        }
    }

    /// Renders up to [`MAX_ROWS`] rows, and prefers those with an entry in the report. `omitted_rows` is the number of
    /// further rows.
    pub(crate) fn section<R: Row>(
        &self,
        rows: impl IntoIterator<Item = impl Borrow<R>>,
        omitted_rows: u64,
    ) -> TableSection {
        let entry_of = |row: &R| self.entries.of(row.owner(self.analysis)?);
        let mut rows: Vec<_> = rows.into_iter().collect();
        let surplus = rows.len().saturating_sub(MAX_ROWS);
        if surplus > 0 {
            rows.sort_by_cached_key(|row| entry_of(row.borrow()).map_or(Status::Ok, |entry| entry.status));
            rows.truncate(MAX_ROWS);
        }

        let cells = |row: &R| {
            let entry = entry_of(row);
            R::COLUMNS.iter().map(|column| column.cell(row, entry, self)).collect()
        };
        TableSection {
            name: R::NAME,
            title: R::TITLE,
            columns: R::COLUMNS.iter().map(|column| (column.name, column.kind())).collect(),
            rows: rows.iter().map(|row| cells(row.borrow())).collect(),
            omitted_rows: omitted_rows + surplus as u64,
        }
    }
}

/// Up to `MAX` rows by key, which remember the order in which they were added. The least recently used one is evicted.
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

    /// All rows, in the order in which they were added.
    pub(crate) fn in_order(&self) -> impl Iterator<Item = &R> {
        let mut rows: Vec<&(u64, R)> = self.rows.values().collect();
        rows.sort_unstable_by_key(|(index, _)| *index);
        rows.into_iter().map(|(_, row)| row)
    }

    /// The number of rows that were evicted.
    pub(crate) fn evicted(&self) -> u64 {
        self.rows.evictions()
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
    /// The number of further rows that exceed the limit.
    pub(crate) omitted_rows: u64,
}

impl TableSection {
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
pub(crate) fn json_key(column: &str) -> String {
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

/// Writes the id of a client, or its host if its id is null or empty.
pub(crate) fn write_client(client: ClientKey, analysis: &Analysis, out: &mut RedactableText) {
    let id = client.id.filter(|id| !analysis.state.names.bytes(*id).is_empty());
    write_name(id.or(Some(client.host)), analysis, out);
}

/// Writes a name, if it is known.
pub(crate) fn write_name(name: Option<Name>, analysis: &Analysis, out: &mut RedactableText) {
    if let Some(name) = name {
        analysis.state.names.write(name, out);
    }
}

/// Writes a display filter for the messages of a client, if it has sent an id.
pub(crate) fn write_client_filter(client: ClientKey, analysis: &Analysis, out: &mut RedactableText) {
    if let Some(id) = client.id {
        write_filter("kraft.client_id", id, analysis, out);
    }
}

/// Writes a display filter for the packets of a server, if its IP address is known.
pub(crate) fn write_server_filter(server: Endpoint, analysis: &Analysis, out: &mut RedactableText) {
    out.text.extend(super::filter::of_server(server, &analysis.state.names));
}

/// A count as the value of a [`total`] column.
pub(crate) fn to_total(count: impl TryInto<i64>) -> Option<i64> {
    count.try_into().ok()
}

/// The line below a section that lacks this many rows.
pub fn omitted_rows_text(count: u64) -> String {
    let rows = if count == 1 { "row exceeds" } else { "rows exceed" };
    format!("{count} more {rows} the limit. Use a filter, or split the capture with editcap")
}
