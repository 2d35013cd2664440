//! The members table: the members that each group has at the end of the capture.

use kraft_protocol::util::{Name, OrderBy};
use kraft_state::{GroupMember, State};

use super::rebalances::{format_partitions, partitions_cell};
use super::table::Table;
use crate::data::cell::{Cell, Cells, ColumnType, PLAIN_LIST};
use crate::sections::columns::{
    client, client_address, cluster, data, duration, named, report_section, status, timestamp, word,
};
use crate::sections::menu::Submenu;
use crate::sections::reported_rows::{ClientName, ReportedRow, Word};
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, CountedRows, Row, TableContext};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main, Verbose};
use crate::sections::section::{CLUSTER, TableSection};
use crate::select::scope::Labels;
use crate::select::selection::TappedPdu;

// The keys that are read back from a report.
const GROUP: &str = "group";
const STATE: &str = "state";

/// A member of a group.
struct MemberRow {
    group: Name,
    member: GroupMember,
}

impl Row for MemberRow {
    const NAME: &'static str = "members";
    const TITLE: &'static str = "Group members";
    const TITLE_IF_EMPTY: &'static str = "Members that are still in their group at the end";
    const SUBMENU: Option<Submenu> = Some(Submenu::Groups);
    const COLUMNS: &'static [Column<MemberRow>] = &[
        named(GROUP, "Group", Main(1), |row, _| Some(row.group.into())),
        client(Main(3)),
        status(Main(4)),
        report_section(),
        client_address(Verbose(5)),
        word(STATE, "State", IfRoom(1), |row, state| Some(row.state(state)?.word())),
        named("instance_id", "Instance id", Verbose(4), |row, _| {
            Some(row.member.instance_id?.into())
        }),
        timestamp("first", "First", JsonOnly, |row| Some(row.member.began)),
        timestamp("last", "Last", IfRoom(2), |row| Some(row.member.last_request.time)),
        duration("session_timeout", "Session timeout", Verbose(2), |row| {
            row.member.timeouts.session
        }),
        duration("rebalance_timeout", "Rebalance timeout", Verbose(3), |row| {
            row.member.timeouts.max_poll_interval
        }),
        data(
            "subscription",
            "Subscription",
            Verbose(1),
            PLAIN_LIST,
            |row, context| match &row.member.subscription {
                Some(topics) => topics.iter().map(|topic| context.name_cell(*topic)).collect(),
                None => Cell::Unknown,
            },
        ),
        data(
            "assignment",
            "Assignment",
            IfRoom(3),
            ColumnType::List(format_partitions),
            |row: &Self, context| partitions_cell(row.member.partitions.as_deref(), context),
        )
        .open_ended(),
        data("filter", "Filter", JsonOnly, ColumnType::Text, |row, context| {
            context.client_filter(row.member.client).into()
        }),
        cluster(Main(2)),
    ];

    fn owner(&self, _: &State) -> Option<RowOwner> {
        Some(RowOwner::Member(self.group, self.member.client))
    }

    fn labels(&self, _: &State) -> Labels {
        Labels::group(self.group).with_client(self.member.client)
    }
}

/// The state of a member that has not left its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MemberState {
    Active,
    Disconnected,
    SessionExpired,
}

impl Word for MemberState {
    const ALL: &'static [Self] = &[Self::Active, Self::Disconnected, Self::SessionExpired];

    fn word(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Disconnected => "disconnected",
            Self::SessionExpired => "session expired",
        }
    }
}

impl MemberRow {
    fn state(&self, state: &State) -> Option<MemberState> {
        let group = state.groups.all.get(&self.group)?;
        if state.may_be_elsewhere(group, &self.member) {
            return None;
        }
        Some(if self.member.is_session_expired(state.now) {
            MemberState::SessionExpired
        } else if state.connection(self.member.connection).is_closed() {
            MemberState::Disconnected
        } else {
            MemberState::Active
        })
    }
}

/// A member of a group, in a finished report.
pub(crate) struct ReportedMember<'a> {
    pub(crate) group: Option<&'a str>,
    pub(crate) cluster: Option<&'a str>,
    pub(crate) client: ClientName<'a>,
    /// Whether it has gone without leaving.
    pub(crate) has_gone: bool,
}

impl<'a> ReportedRow<'a> for ReportedMember<'a> {
    const SECTION: &'static str = MemberRow::NAME;

    fn read(row: &'a Cells) -> Self {
        ReportedMember {
            group: row.text(GROUP),
            cluster: row.text(CLUSTER),
            client: ClientName::read(row),
            has_gone: matches!(
                MemberState::read(row, STATE),
                Some(MemberState::Disconnected | MemberState::SessionExpired)
            ),
        }
    }
}

/// The table `-z kraft,members`. It has the groups of the messages that pass the filter. A member that has left is not
/// listed: the rebalances table shows it.
#[derive(Debug, Default)]
pub(crate) struct MemberTable {
    groups: CountedRows<Name, ()>,
}

impl Table for MemberTable {
    fn name(&self) -> &'static str {
        "members"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, state: &State) {
        if let Some(group) = pdu.group(state) {
            self.groups.add_group(group);
        }
    }

    fn omit_evicted(&mut self, state: &State) {
        self.groups.omit_evicted_groups(state);
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let mut rows = Vec::new();
        for (name, ()) in self.groups.iter() {
            let Some(group) = context.state.groups.all.get(&name) else {
                continue;
            };
            let mut members: Vec<&GroupMember> = group.members.all().values().collect();
            members.order_by(|member| member.first_request);
            rows.extend(members.into_iter().map(|member| MemberRow {
                group: name,
                member: member.clone(),
            }));
        }
        let forgotten = context.state.forgotten_groups();
        let omitted = forgotten.map(|group| u64::from(group.members)).sum();
        vec![context.section::<MemberRow>(rows, omitted)]
    }
}
