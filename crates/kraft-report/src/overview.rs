//! The overview: the most telling rows of the tables. It only reads the [`Report`], so it says what the JSON says.

use foldhash::{HashMap, HashSet};
use kraft_diagnosis::Status;
use kraft_protocol::util::OrderBy;
use kraft_state::QuorumRole;

use super::Report;
use super::cell::{Cell, Cells};
use super::row_entries::status_of_word;
use super::tables::members::{DISCONNECTED, SESSION_EXPIRED};
use super::tables::{Layout, layouts};

/// The maximum number of rows that the overview shows of one section.
pub(crate) const MAX_OVERVIEW_ROWS: usize = 8;

/// The maximum number of rows that a short overview shows of one section.
const MAX_SHORT_ROWS: usize = 3;

/// One section of the overview.
pub(crate) struct OverviewSection<'a> {
    pub(crate) layout: Layout,
    /// The rows. Those with the worst status come first.
    pub(crate) rows: Vec<&'a Cells>,
    /// The number of rows that are left out.
    pub(crate) omitted: u64,
}

impl Report {
    /// Selects the rows of the overview. Sections without any are left out.
    pub(crate) fn overview(&self, max_rows: usize) -> Vec<OverviewSection<'_>> {
        let mut sections: Vec<OverviewSection> = Vec::new();
        for layout in layouts() {
            let name = layout.section.name;
            let wanted = layout.section.overview;
            if !wanted.is_in_long {
                continue;
            }
            let mut rows = layout.section.sorted(self.rows_of(name));
            if self.narrowed_to.is_some() && wanted.is_about_cluster {
                rows.retain(|row| has_entry(row));
            }
            let count = rows.len();
            rows.retain(|row| has_entry(row) || !(wanted.is_routine)(row));
            rows.order_by(|row| status_of(row));
            if wanted.prefers_latest {
                rows.drain(..rows.len().saturating_sub(max_rows));
            }
            rows.truncate(max_rows);

            // A section that several tables share is shown only once, with the last of these tables.
            sections.retain(|earlier| earlier.layout.section.name != name);
            if !rows.is_empty() {
                let omitted = self.omitted_rows_of(name) + (count - rows.len()) as u64;
                sections.push(OverviewSection { layout, rows, omitted });
            }
        }
        sections
    }

    /// The main sections of the overview, with fewer rows.
    pub(crate) fn short_overview(&self) -> Vec<OverviewSection<'_>> {
        let mut sections = self.overview(MAX_SHORT_ROWS);
        sections.retain(|section| section.layout.section.overview.is_in_short);
        sections
    }

    /// The numbers of brokers and of controllers in their tables, each with its noun. A combined node counts as both.
    /// If several processes claim one id, only the ids can be counted.
    pub(crate) fn count_nodes(&self) -> [(usize, &'static str); 2] {
        let count = |rows: &mut dyn Iterator<Item = &Cells>, id| {
            HashSet::from_iter(rows.map(|row| (row.number(id), row.text("cluster").map(str::to_owned)))).len()
        };
        let may_be_broker =
            [QuorumRole::Observer, QuorumRole::Replica, QuorumRole::Duplicate].map(|role| Some(role.name()));
        let quorum = self.rows_of("quorum").iter();
        let mut controllers = quorum.filter(|row| !may_be_broker.contains(&row.text("state")));
        let brokers = self.rows_of("brokers");
        let broker_ids = count(&mut brokers.iter(), "broker");
        let noun = if broker_ids < brokers.len() {
            "broker id"
        } else {
            "broker"
        };
        [(broker_ids, noun), (count(&mut controllers, "node"), "controller")]
    }

    /// The number of clients in the table of producers or consumers whose last request has succeeded, and that have not gone.
    pub(crate) fn count_working_clients(&self, table: &str) -> u64 {
        const CLIENT: [&str; 2] = ["client", "client_address"];

        let members = self.presence(CLIENT);
        let mut clients = HashSet::default();
        for row in self.rows_of(table) {
            let has_records = row.number("acknowledged") > Some(0) || row.number("received") > Some(0);
            let client = CLIENT.map(|column| row.text(column));
            // A member that its group has dropped has no row.
            let is_present = members.get(&client).copied().unwrap_or(row.text("member_of").is_none());
            if is_present && (has_records || status_of(row) >= Status::Resolved) {
                clients.insert(client);
            }
        }
        let is_working = |row: &&Cells| {
            // The other tables name a client without an id by its address.
            let address = row.text("address");
            row.text("last_outcome") == Some("ok") && clients.contains(&[row.text("client").or(address), address])
        };
        self.rows_of("clients").iter().filter(is_working).count() as u64
    }

    /// For each group or client that these columns of the members table name, whether one of its members is still there.
    pub(crate) fn presence(&self, columns: [&str; 2]) -> HashMap<[Option<&str>; 2], bool> {
        let mut is_present = HashMap::default();
        for row in self.rows_of("members") {
            let has_gone = matches!(row.text("state"), Some(DISCONNECTED | SESSION_EXPIRED));
            *is_present.entry(columns.map(|column| row.text(column))).or_default() |= !has_gone;
        }
        is_present
    }
}

/// The status of a row. One without an entry in the report counts as [`Status::Ok`].
pub(crate) fn status_of(row: &Cells) -> Status {
    match row.get("status") {
        Some(Cell::Text(word)) => status_of_word(word).unwrap_or(Status::Ok),
        _ => Status::Ok,
    }
}

/// Whether the report has an entry about a row.
fn has_entry(row: &Cells) -> bool {
    status_of(row) != Status::Ok
}
