//! The building blocks of tables: the definition of a section, keyed rows, and the context in which they are rendered.

use std::borrow::Borrow;
use std::cell::OnceCell;
use std::cmp::Reverse;
use std::fmt::Write;
use std::hash::{BuildHasher, Hash};

use foldhash::HashSet;
use foldhash::fast::RandomState;
use hashlink::LinkedHashMap;
use hashlink::linked_hash_map::RawEntryMut;
use kraft_analysis::Analysis;
use kraft_diagnosis::{Argument, Diagnosis, EntryGroup, FailedConnections, JudgedEpisode, Status};
use kraft_protocol::util::{
    BoundedMap, Endpoint, Name, OrderBy, RedactableText, TextSink, TimeDelta, Timestamp, limits,
};
use kraft_state::facts::ClientKey;
use kraft_state::{ClusterImage, State};

use super::menu::Submenu;
use super::row_entries::{RowEntries, RowEntry, RowOwner};
use super::section::{ColumnInfo, InOverview, Shown, TableSection};
use super::shared_cells::{SharedCells, SharedText};
use crate::data::cell::{Cell, ColumnType};
use crate::select::scope::{Labels, Scope};
use crate::select::selection::Selection;
use crate::words::texts::{build_text, text_of};

/// The maximum number of rows that a section shows.
pub(crate) const MAX_ROWS: usize = limits::ROWS;
/// The maximum number of rows that are counted. Which of them are shown is only known at the end.
const MAX_COUNTED_ROWS: usize = limits::PARTITIONS;
/// The maximum number of cells in all lists of a section. A list that no longer fits becomes an unknown cell, because
/// lists are never truncated.
pub(crate) const MAX_NESTED_CELLS: usize = 250_000;
/// The highest number of omitted rows that is counted.
const MAX_OMITTED_ROWS: usize = 800_000;

/// A column of rows of type `R`. The constructors are in [`columns`](super::columns).
#[derive(Debug)]
pub(crate) struct Column<R> {
    pub(crate) info: ColumnInfo,
    source: CellSource<R>,
}

/// The function that computes the cells of a column. `None` and an empty text are unknown values.
#[derive(Debug)]
pub(crate) enum CellSource<R> {
    Text(fn(&R, &State, &mut RedactableText)),
    Word(fn(&R, &State) -> Option<&'static str>),
    Named(fn(&R, &State) -> Option<Argument>),
    Integer(fn(&R, &State) -> Option<i64>),
    Observed(fn(&R) -> Option<i64>),
    Flag(fn(&R) -> Option<bool>),
    Duration(fn(&R) -> Option<TimeDelta>),
    Time(fn(&R) -> Option<Timestamp>),
    Data(ColumnType, fn(&R, &TableContext) -> Cell),
}

impl<R> Column<R> {
    pub(crate) const fn new(key: &'static str, heading: &'static str, shown: Shown, source: CellSource<R>) -> Self {
        let column_type = match source {
            CellSource::Text(_) | CellSource::Word(_) | CellSource::Named(_) | CellSource::Flag(_) => ColumnType::Text,
            CellSource::Integer(_) | CellSource::Observed(_) => ColumnType::Integer,
            CellSource::Duration(_) => ColumnType::Duration,
            CellSource::Time(_) => ColumnType::Time,
            CellSource::Data(column_type, _) => column_type,
        };
        Column {
            info: ColumnInfo::new(key, heading, shown, column_type),
            source,
        }
    }

    fn cell(&self, row: &R, context: &TableContext) -> Option<Cell> {
        Some(match self.source {
            CellSource::Text(write) => build_text(|out| write(row, context.state, out)).into(),
            CellSource::Word(value_of) => context.shared_cell(SharedText::Word(value_of(row, context.state)?)),
            CellSource::Named(value_of) => match value_of(row, context.state)? {
                Argument::Name(name) => context.name_cell(name),
                Argument::Uuid(id) => context.shared_cell(SharedText::Uuid(id)),
                other => text_of(other, context.state).into(),
            },
            CellSource::Observed(value_of) => match value_of(row)? {
                0 if context.has_gaps => Cell::Unknown,
                count => Cell::Number(count),
            },
            CellSource::Flag(value_of) => Cell::Bool(value_of(row)?),
            CellSource::Integer(value_of) => Cell::Number(value_of(row, context.state)?),
            CellSource::Duration(value_of) => Cell::Float(value_of(row)?.as_secs_f64()),
            CellSource::Time(value_of) => context.time_cell(value_of(row)?),
            CellSource::Data(_, cell_of) => cell_of(row, context),
        })
    }
}

/// The definition of a table section, by the type of its rows.
pub(crate) trait Row: Sized + 'static {
    /// The name of the section in JSON.
    const NAME: &'static str;
    /// The title of the section.
    const TITLE: &'static str;
    /// The title in the text if there are no rows. It may say more precisely what is absent.
    const TITLE_IF_EMPTY: &'static str = Self::TITLE;
    /// A line below the rows in the text.
    const FOOTNOTE: Option<&'static str> = None;
    /// The submenu with the section's window, or `None` for the top level of Wireshark's menu *Kafka*.
    const SUBMENU: Option<Submenu> = None;
    /// What the overview shows of the section.
    const OVERVIEW: InOverview = InOverview::LONG;
    /// The maximum number of rows that are shown.
    const MAX_SHOWN: usize = MAX_ROWS;
    /// The columns, in the order of their keys in JSON.
    const COLUMNS: &'static [Column<Self>];

    /// The thing whose entries in the report belong to this row. `None` if the row has no status.
    fn owner(&self, _: &State) -> Option<RowOwner> {
        None
    }

    /// How busy the row is, in any unit. If there are too many rows, the busiest ones are shown.
    fn activity(&self) -> i64 {
        0
    }

    /// The client, the group and the topic by which a narrowed report selects this row. Without any, it always stays.
    fn labels(&self, _: &State) -> Labels {
        Labels::default()
    }
}

/// The rows of a table that count messages, by key, in the order in which they were added.
///
/// New rows are omitted if there are already `MAX`. An omitted row never comes back, because its counts would be wrong.
#[derive(Debug)]
pub(crate) struct CountedRows<K, R, const MAX: usize = MAX_COUNTED_ROWS> {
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

    /// Omits the rows for which `is_omitted` holds, which makes room for new ones.
    pub(crate) fn omit(&mut self, is_omitted: impl Fn(K, &R) -> bool) {
        let omitted = self.iter().filter(|(key, row)| is_omitted(*key, row));
        let keys: Vec<K> = omitted.map(|(key, _)| key).collect();
        for key in keys {
            self.rows.remove(&key);
            if self.omitted.len() < MAX_OMITTED_ROWS {
                self.omitted.insert(self.rows.hasher().hash_one(key));
            }
        }
    }

    /// The keys and rows, in the order in which they were added.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (K, &R)> {
        self.rows.iter().map(|(key, row)| (*key, row))
    }

    /// Whether the row with this key was omitted.
    pub(crate) fn is_omitted(&self, key: &K) -> bool {
        self.omitted.contains(&self.rows.hasher().hash_one(key))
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

impl CountedRows<Name, ()> {
    /// Adds the row of a group. It counts nothing, so it may come back after it was omitted.
    pub(crate) fn add_group(&mut self, group: Name) {
        if !self.omitted.is_empty() {
            self.omitted.remove(&self.rows.hasher().hash_one(group));
        }
        self.get_or_insert_with(group, || ());
    }

    /// Omits the groups that the state no longer has.
    pub(crate) fn omit_evicted_groups(&mut self, state: &State) {
        self.omit(|group, ()| state.groups.all.get(&group).is_none());
    }
}

/// Everything that the sections of a table are rendered from, apart from its own counters.
pub(crate) struct TableContext<'a> {
    /// The state at the end of the capture.
    pub(crate) state: &'a State,
    /// The PDUs that have passed the filter.
    pub(crate) selection: &'a Selection,
    /// The rows that are wanted; `None` for all.
    pub(crate) scope: Option<&'a Scope>,
    /// Whether the tables of partitions and directories have no limits, because the user has asked for them by name.
    pub(crate) lists_all: bool,
    /// The problems of all entries that have passed the filter.
    pub(crate) problems: Vec<&'a JudgedEpisode>,
    /// The episodes of failed connections that have passed the filter.
    pub(crate) failed_connections: Vec<&'a FailedConnections>,
    /// The entry of each row.
    pub(crate) entries: RowEntries<'a>,
    /// Whether the capture lacks packets, parts of them, or one direction.
    has_gaps: bool,
    /// The client ids that several hosts use.
    shared_ids: HashSet<Name>,
    /// The state of the clusters, once a table has asked for it.
    images: OnceCell<Vec<ClusterImage<'a>>>,
    /// The cells that rows repeat.
    pub(crate) shared: SharedCells,
}

impl<'a> TableContext<'a> {
    /// Creates the context for the PDUs in `selection`. `diagnosis` is that of the whole capture.
    pub(crate) fn new(analysis: &'a Analysis, selection: &'a Selection, diagnosis: &Diagnosis<'a>) -> Self {
        let state = analysis.state();
        let is_selected = selection.episode_filter(analysis);
        let problems = diagnosis
            .sections()
            .into_iter()
            .flatten()
            .flat_map(EntryGroup::all_members);
        let failed_connections = diagnosis.failed_connections.iter();
        TableContext {
            state,
            selection,
            scope: None,
            lists_all: false,
            problems: problems.filter(|problem| is_selected(&problem.episode)).collect(),
            failed_connections: failed_connections
                .filter(|failed| is_selected(&failed.episode))
                .collect(),
            entries: RowEntries::new(diagnosis, state),
            has_gaps: state.byte_account().has_gaps(),
            shared_ids: state.shared_client_ids(),
            images: OnceCell::new(),
            shared: SharedCells::default(),
        }
    }

    /// The state of each cluster with which a message that has passed the filter was exchanged.
    pub(crate) fn images(&self) -> &[ClusterImage<'a>] {
        self.images.get_or_init(|| {
            let state = self.state;
            let mut images = state.cluster_images();
            if !self.selection.is_unfiltered {
                let servers = self.selection.servers.iter();
                let clusters = servers.map(|server| state.final_cluster_name(state.cluster_at(*server)));
                let selected = HashSet::from_iter(clusters);
                images.retain(|image| selected.contains(&image.name));
            }
            images
        })
    }

    /// The id of one of those clusters, if it is known and there are others.
    pub(crate) fn distinct_id(&self, image: &ClusterImage) -> Option<Name> {
        if self.images().len() < 2 {
            return None;
        }
        image.name.id(&self.state.names)
    }

    /// A point in time, as seconds since the first frame.
    pub(crate) fn time_cell(&self, time: Timestamp) -> Cell {
        Cell::Float((time - self.state.capture.coverage.start).as_secs_f64())
    }

    /// The first entry about the owner of a row.
    pub(crate) fn entry_of(&self, row: &impl Row) -> Option<RowEntry<'a>> {
        self.entries.of(row.owner(self.state)?)
    }

    /// A name from the wire.
    pub(crate) fn name_cell(&self, name: Name) -> Cell {
        self.shared_cell(SharedText::Name(name))
    }

    /// A text that other rows may have, too.
    pub(crate) fn shared_cell(&self, text: SharedText) -> Cell {
        self.shared.text(text, self.state)
    }

    /// A display filter for the messages of a client, with its address if it shares its id. Empty if it has sent no id.
    pub(crate) fn client_filter(&self, client: ClientKey) -> RedactableText {
        let mut filter = RedactableText::default();
        let Some(id) = client.id else { return filter };
        write_filter("kraft.client_id", id, self.state, &mut filter);
        if self.shared_ids.contains(&id) && !filter.is_empty() {
            crate::words::filter::add_client_host(client.host, self.state, &mut filter.text);
        }
        filter.compact()
    }

    /// Whether something with these labels is wanted.
    pub(crate) fn selects(&self, labels: Labels) -> bool {
        self.scope.is_none_or(|scope| scope.contains(labels))
    }

    /// Whether a row has the state of a group that has turned out to be two groups in different clusters.
    fn is_of_mixed_group(&self, row: &impl Row) -> bool {
        match row.owner(self.state) {
            Some(RowOwner::Group(group) | RowOwner::Member(group, _) | RowOwner::GroupPartition(group, _)) => {
                self.state.names.namespaces().is_mixed(group)
            }
            _ => false,
        }
    }

    /// Renders up to [`Row::MAX_SHOWN`] of the rows in the scope. It prefers those with an entry in the report, and then the
    /// busiest ones. `omitted_rows` is the number of further rows.
    pub(crate) fn section<R: Row>(
        &self,
        rows: impl IntoIterator<Item = impl Borrow<R>>,
        omitted_rows: u64,
    ) -> TableSection {
        let mut rows: Vec<_> = rows.into_iter().collect();
        rows.retain(|row| !self.is_of_mixed_group(row.borrow()));
        if let Some(scope) = self.scope {
            rows.retain(|row| scope.contains(row.borrow().labels(self.state)));
        }
        let surplus = rows.len().saturating_sub(R::MAX_SHOWN);
        if surplus > 0 {
            rows.order_by(|row| {
                let status = self.entry_of(row.borrow()).map_or(Status::Ok, |entry| entry.status);
                (status, Reverse(row.borrow().activity()))
            });
            rows.truncate(R::MAX_SHOWN);
            rows.shrink_to_fit();
        }
        self.render(rows, omitted_rows + surplus as u64, MAX_NESTED_CELLS)
    }

    /// Renders rows that are already selected and in their order. Their lists may have `room` cells in all.
    pub(crate) fn render<R: Row>(
        &self,
        rows: impl IntoIterator<Item = impl Borrow<R>>,
        omitted_rows: u64,
        mut room: usize,
    ) -> TableSection {
        let mut cell = |column: &Column<R>, row: &R| {
            let cell = column.cell(row, self).unwrap_or(Cell::Unknown);
            let Some(rest) = room.checked_sub(cell.nested_cells()) else {
                return Cell::Unknown;
            };
            room = rest;
            cell
        };
        let mut cells = |row: &R| R::COLUMNS.iter().map(|column| cell(column, row)).collect();
        TableSection {
            name: R::NAME,
            title: R::TITLE,
            title_if_empty: R::TITLE_IF_EMPTY,
            footnote: R::FOOTNOTE,
            submenu: R::SUBMENU,
            overview: R::OVERVIEW,
            columns: R::COLUMNS.iter().map(|column| column.info).collect(),
            rows: rows.into_iter().map(|row| cells(row.borrow())).collect(),
            omitted_rows,
        }
    }
}

/// Up to `MAX` rows by key, which remember the order in which they were added. The least recently used one is evicted.
#[derive(Debug)]
pub(crate) struct Rows<K: Eq + Hash, R, const MAX: usize = MAX_ROWS> {
    /// Each row has a number that gives its order.
    rows: BoundedMap<K, (u64, R), MAX>,
    next_index: u64,
    /// The number of rows that were removed with `evict`.
    evicted_early: u64,
}

impl<K: Eq + Hash, R, const MAX: usize> Default for Rows<K, R, MAX> {
    fn default() -> Self {
        Rows {
            rows: BoundedMap::default(),
            next_index: 0,
            evicted_early: 0,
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

    /// Whether the row with this key exists, or can be added without an eviction.
    pub(crate) fn has_room_for(&self, key: &K) -> bool {
        self.rows.has_room_for(key)
    }

    /// Evicts the row with this key, even if it is not the least recently used.
    pub(crate) fn evict(&mut self, key: &K) {
        self.evicted_early += u64::from(self.rows.remove(key).is_some());
    }

    /// All rows, in the order in which they were added.
    pub(crate) fn in_order(&self) -> impl Iterator<Item = &R> {
        let mut rows: Vec<&(u64, R)> = self.rows.values().collect();
        rows.order_by(|(index, _)| *index);
        rows.into_iter().map(|(_, row)| row)
    }

    /// The number of rows that were evicted.
    pub(crate) fn evicted(&self) -> u64 {
        self.rows.evictions() + self.evicted_early
    }
}

/// Writes a display filter for a name: `kraft.group == "billing"`. Writes nothing if the name cannot be
/// [escaped](crate::words::filter::escape).
pub(crate) fn write_filter(field: &str, name: Name, state: &State, out: &mut RedactableText) {
    if let Some(escaped) = crate::words::filter::escape(name, &state.names) {
        let _ = write!(out.text, "{field} == \"");
        out.write_name(name.kind(), |text| text.push_str(&escaped));
        out.text.push('"');
    }
}

/// Writes a display filter for the packets of a server, if its IP address is known.
pub(crate) fn write_server_filter(server: Endpoint, state: &State, out: &mut RedactableText) {
    out.text.extend(crate::words::filter::of_server(server, &state.names));
}

/// A count as the value of an [`integer`](super::columns::integer) column.
pub(crate) fn to_integer(count: impl TryInto<i64>) -> Option<i64> {
    count.try_into().ok()
}
