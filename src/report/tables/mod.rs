//! Statistics tables.
//!
//! A table shows the state at the end of the capture: [`State`](crate::state::State) and its journal. It reads no
//! message and decides nothing, so two tables cannot contradict each other. A display filter chooses the rows and what is counted in
//! them.
//!
//! Each table has its own file, with its rows, its columns and what it counts. Tables cost nothing unless somebody opens them, and their
//! size is limited. Texts are written when the table is shown, and the first pass is over by then. So the result is the same with one or
//! two passes.

pub mod brokers;
pub mod clients;
pub mod failures;
pub mod groups;
pub mod quorum;
pub mod rows;
pub mod story;
pub mod topics;
pub mod trouble;
pub mod why;

use std::fmt::Write;

use foldhash::HashSet;

use crate::analysis::memory::Memory;
use crate::analysis::{Pdu, Summary};
use crate::bytes::pdu::{ConnectionId, Direction, PduId};
use crate::bytes::tape::{Tape, View};
use crate::facts::traffic::Cargo;
use crate::net::recognize::Side;
use crate::rules::network::controllers::ConnectionFinding;
use crate::schema::Message;
use rows::{Cell, Section};

/// All tables, in the order of Wireshark's menu.
pub const ALL: [fn() -> Box<dyn Table>; 6] = [
    new::<brokers::BrokerTable>,
    new::<quorum::QuorumTable>,
    new::<clients::ClientTable>,
    new::<groups::GroupTable>,
    new::<topics::TopicTable>,
    new::<story::Story>,
];

fn new<T: Table + Default + 'static>() -> Box<dyn Table> {
    Box::<T>::default()
}

/// A table.
pub trait Table {
    /// Its name in `-z kraft,NAME`.
    fn name(&self) -> &'static str;

    /// Its title in Wireshark's menu.
    fn title(&self) -> &'static str;

    /// Its sections, from top to bottom. The columns of the first one are those of the table. The others have some of them.
    fn sections(&mut self) -> Vec<&mut dyn Section>;

    /// Counts a PDU.
    fn count(&mut self, seen: &CountedPdu, memory: &Memory);

    /// Counts a finding about a connection.
    fn count_connection(&mut self, finding: &ConnectionFinding, at: At, memory: &Memory);
}

/// The position of a message in the capture.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct At {
    /// The frame.
    pub frame: u32,
    /// Time since the first frame, in nanoseconds.
    pub since_start_ns: i64,
}

impl At {
    /// Time since the first frame.
    pub const fn seconds(self) -> f64 {
        seconds(self.since_start_ns)
    }

    /// Writes `0.123 s, frame 12`.
    pub fn write(self, out: &mut String) {
        let _ = write!(out, "{:.3} s, frame {}", self.seconds(), self.frame);
    }
}

/// Writes the display filter for a name: `kraft.group_id == "billing"`. A name with special characters has none.
fn write_filter(field: &str, name: &[u8], out: &mut String) {
    let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\');
    if let Some(name) = std::str::from_utf8(name).ok().filter(|name| name.as_bytes().iter().all(is_plain)) {
        let _ = write!(out, "{field} == \"{name}\"");
    }
}

const fn seconds(ns: i64) -> f64 {
    ns as f64 / 1e9
}

/// A PDU that is counted.
#[derive(Clone, Debug)]
pub struct CountedPdu {
    /// The PDU.
    pub id: PduId,
    /// The request, if the PDU is a response.
    pub request: Option<PduId>,
    /// API key and version.
    pub api: Option<(i16, i16)>,
    /// Its direction.
    pub direction: Direction,
    /// Its connection.
    pub connection: ConnectionId,
    /// The side that is the server.
    pub server: Side,
    /// Its position.
    pub at: At,
    /// Its size.
    pub bytes: u32,
    /// What it carries.
    pub cargo: Cargo,
}

impl CountedPdu {
    /// The PDU that was dissected last; `None` if it has no id.
    pub fn of(summary: &Summary, pdu: &Pdu, tape: &Tape, memory: &Memory, since_start_ns: i64) -> Option<CountedPdu> {
        let view = |message: &Message| View::new(tape.body(), pdu.captured, message.id);
        let cargo = summary.body.map(|message| Cargo::of(message, &view(message), &memory.state));
        let is_request = summary.direction == Direction::Request;
        Some(CountedPdu {
            id: summary.id?,
            request: summary.request,
            api: summary.api,
            direction: summary.direction,
            connection: pdu.connection,
            server: if is_request { pdu.sender.other() } else { pdu.sender },
            at: At { frame: pdu.sighting.frame, since_start_ns },
            bytes: pdu.length,
            cargo: cargo.unwrap_or_default(),
        })
    }

    /// The request: this PDU, or the one that it answers.
    fn asked(&self) -> PduId {
        self.request.unwrap_or(self.id)
    }

    /// Whether this is a request of an API.
    fn requests(&self, key: i16) -> bool {
        self.direction == Direction::Request && self.api.is_some_and(|(of, _)| of == key)
    }
}

/// What tables can count.
#[derive(Clone, Debug)]
pub enum Item {
    /// A PDU.
    Pdu(CountedPdu),
    /// A finding about a connection, and its position.
    Connection(ConnectionFinding, At),
}

/// The open tables.
#[derive(Default)]
pub struct Tables {
    open: [Option<Open>; ALL.len()],
    /// The items of the current packet.
    items: Vec<Item>,
}

/// The position of a cell in a table. All numbers begin with 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CellPosition {
    /// The number of the section.
    pub section: usize,
    /// The number of the row in the section.
    pub row: usize,
    /// The number of the column.
    pub column: usize,
}

impl Tables {
    /// A new packet is being dissected.
    pub fn begin_packet(&mut self) {
        self.items.clear();
    }

    /// Adds an item of the current packet, and returns its number. Open tables count it if they have counted its request.
    pub fn add(&mut self, item: Item, memory: &Memory) -> usize {
        if let Item::Pdu(seen) = &item {
            self.open.iter_mut().flatten().for_each(|open| open.count_response(seen, memory));
        }
        self.items.push(item);
        self.items.len() - 1
    }

    /// Opens a table, if it is not open yet. Returns whether it was closed.
    pub fn open(&mut self, table: usize) -> bool {
        let was_closed = self.open[table].is_none();
        self.open[table].get_or_insert_with(|| Open::new(ALL[table]()));
        was_closed
    }

    /// Closes a table, and forgets what it has counted.
    pub fn close(&mut self, table: usize) {
        self.open[table] = None;
    }

    /// Counts an item of the current packet, which passes the filter of this table.
    pub fn count(&mut self, table: usize, item: usize, memory: &Memory) {
        if let (Some(open), Some(item)) = (&mut self.open[table], self.items.get(item)) {
            open.count(item, memory);
        }
    }

    /// Shows the cells that may have changed since the last call. `text` is a buffer that can be used.
    pub fn show(&mut self, table: usize, memory: &Memory, text: &mut String, show: impl FnMut(CellPosition, Cell)) {
        if let Some(open) = &mut self.open[table] {
            Tables::show_changes(&mut *open.table, memory, text, show);
        }
    }

    /// Shows what a table says until it counts its first packet.
    pub fn show_empty(table: usize, show: impl FnMut(CellPosition, Cell)) {
        Tables::show_changes(&mut *ALL[table](), &Memory::new(), &mut String::new(), show);
    }

    fn show_changes(
        table: &mut dyn Table,
        memory: &Memory,
        text: &mut String,
        mut show: impl FnMut(CellPosition, Cell),
    ) {
        let mut sections = table.sections();
        let columns = sections.first().map(|first| first.columns()).unwrap_or_default();
        for (section, rows) in sections.iter_mut().enumerate() {
            rows.show_changes(memory, text, &mut |row, name, cell| {
                if let Some(column) = columns.iter().position(|(known, _)| *known == name) {
                    show(CellPosition { section, row, column }, cell);
                }
            });
        }
    }
}

/// An open table with a filter. A response counts if it passes the filter or if its request has.
struct Open {
    table: Box<dyn Table>,
    /// Requests that passed the filter and wait for their response.
    waiting: HashSet<PduId>,
    /// Responses in this frame that were already counted.
    done: Vec<PduId>,
    frame: u32,
    /// The last item that passed the filter. If a table is opened twice, it gets every item twice.
    last_pdu: Option<PduId>,
    last_finding: Option<ConnectionFinding>,
}

/// The maximum number of waiting requests. Some are never answered, so beyond this limit all are forgotten.
const MAX_WAITING: usize = 100_000;

impl Open {
    fn new(table: Box<dyn Table>) -> Open {
        let (waiting, done) = (HashSet::default(), Vec::new());
        Open { table, waiting, done, frame: 0, last_pdu: None, last_finding: None }
    }

    fn count(&mut self, item: &Item, memory: &Memory) {
        match item {
            Item::Pdu(seen) if self.last_pdu.replace(seen.id) == Some(seen.id) || self.done.contains(&seen.id) => {}
            Item::Pdu(seen) => {
                if seen.direction == Direction::Request {
                    if self.waiting.len() >= MAX_WAITING {
                        self.waiting.clear();
                    }
                    self.waiting.insert(seen.id);
                }
                self.table.count(seen, memory);
            }
            Item::Connection(finding, _) if self.last_finding.replace(*finding) == Some(*finding) => {}
            Item::Connection(finding, at) => self.table.count_connection(finding, *at, memory),
        }
    }

    /// Counts the response to a request that has passed the filter. Every PDU comes here before it is filtered.
    fn count_response(&mut self, seen: &CountedPdu, memory: &Memory) {
        if self.frame != seen.at.frame {
            self.frame = seen.at.frame;
            self.done.clear();
        }
        if seen.request.is_some_and(|request| self.waiting.remove(&request)) {
            self.done.push(seen.id);
            self.table.count(seen, memory);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_column_of_a_section_is_one_of_its_table() {
        for table in ALL {
            let mut table = table();
            let name = table.name();
            let sections = table.sections();
            let of_table = sections[0].columns();
            for section in &sections {
                let missing: Vec<_> =
                    section.columns().into_iter().filter(|column| !of_table.contains(column)).collect();
                assert!(missing.is_empty(), "{name}, {}: {missing:?}", section.name());
            }
        }
    }
}
