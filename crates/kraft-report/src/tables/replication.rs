//! The replication table: how far each follower is behind each leader from which it fetches.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use kraft_protocol::util::{Endpoint, Timestamp};
use kraft_state::facts::TopicPartition;
use kraft_state::{NodeId, ReaderAccount, ReaderId, State};

use super::table::Table;
use crate::sections::columns::{integer, named, problem, report_section, status, text, timestamp};
use crate::sections::menu::Submenu;
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, Row, TableContext, to_integer};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main};
use crate::sections::section::{InOverview, TableSection};
use crate::words::filter;

/// How far a reader has got in a partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReaderPosition {
    server: Endpoint,
    /// For a consumer, the offset after the records that it has received. A follower may fail to append them, so for it this
    /// is the fetch offset. `None` if it was only sent before the capture began, or if the consumer keeps going back.
    pub(super) next_offset: Option<i64>,
    /// The high watermark in the last response. `None` if that had an error, or is out of date.
    pub(super) end_offset: Option<i64>,
    /// The number of records between `next_offset` and `end_offset`. `None` if either is unknown.
    pub(super) lag: Option<u64>,
    fetched_at: Timestamp,
}

impl ReaderPosition {
    /// The position in an account. Returns `None` if the capture lacks a part of the last response.
    pub(super) fn of(
        (reader, target): (ReaderId, TopicPartition),
        account: &ReaderAccount,
        state: &State,
    ) -> Option<ReaderPosition> {
        let cursor = account.cursor?;
        let connection = state.connection(cursor.connection);
        let fetched_at = connection.last_fetch_of(cursor.key, account.last_response.time);
        let next_offset = match reader {
            ReaderId::Replica(_) => cursor.position,
            ReaderId::Consumer(client) if state.is_refetching(client, target) => None,
            _ => cursor.next_offset,
        };
        let end_offset = if state.is_fetch_recent(fetched_at, cursor.connection) {
            cursor.end_offset
        } else {
            None
        };
        let lag = match (next_offset, end_offset) {
            // A follower gets records before the high watermark reaches them.
            (Some(next), Some(end)) => Some(end.max(next).abs_diff(next)),
            _ => None,
        };
        Some(ReaderPosition {
            server: cursor.server,
            next_offset,
            end_offset,
            lag,
            fetched_at,
        })
    }
}

/// A follower and a leader, with the partition that has an entry in the report, or else the largest lag.
#[derive(Clone, Copy)]
struct FollowerRow {
    follower: NodeId,
    target: TopicPartition,
    position: ReaderPosition,
}

impl Row for FollowerRow {
    const NAME: &'static str = "replication";
    const TITLE: &'static str = "Replication";
    const SUBMENU: Option<Submenu> = Some(Submenu::Cluster);
    const OVERVIEW: InOverview = InOverview::LONG.about_cluster();
    const COLUMNS: &'static [Column<FollowerRow>] = &[
        integer("follower", "Follower", Main(1), |row, _| to_integer(row.follower.id)),
        status(Main(2)),
        report_section(),
        named("leader", "Leader", Main(3), |row, _| Some(row.position.server.into())),
        named("furthest_behind", "Furthest behind", IfRoom(1), |row, _| {
            Some(row.target.into())
        }),
        integer("position", "Position", JsonOnly, |row, _| row.position.next_offset),
        integer("high_watermark", "High watermark", JsonOnly, |row, _| {
            row.position.end_offset
        }),
        integer("lag", "Lag", Main(4), |row: &Self, _| to_integer(row.position.lag?)).sorts_rows(),
        timestamp("last_fetch", "Last fetch", IfRoom(2), |row| {
            Some(row.position.fetched_at)
        }),
        problem(),
        text("filter", "Filter", JsonOnly, |row, _, out| {
            out.text += &filter::of_replica(row.follower.id);
        }),
    ];

    fn owner(&self, _: &State) -> Option<RowOwner> {
        Some(RowOwner::Follower(self.follower, self.target))
    }
}

impl FollowerRow {
    /// Orders the partitions of one follower and leader from the least to the most telling. An unknown lag ranks below
    /// any known lag, because it usually means that the partition has moved.
    fn rank(&self, context: &TableContext) -> impl Ord + use<> {
        let entry = context.entries.of(RowOwner::Follower(self.follower, self.target));
        let open_entry = entry.filter(|entry| !entry.problem.is_over);
        (
            open_entry.map(|entry| Reverse(entry.status)),
            self.position.lag,
            self.position.fetched_at,
        )
    }
}

/// The table `-z kraft,replication`. It has the partitions whose last response passes the filter. The metadata log is in
/// the quorum table.
#[derive(Debug, Default)]
pub(crate) struct ReplicationTable;

impl Table for ReplicationTable {
    fn name(&self) -> &'static str {
        "replication"
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let state = context.state;
        let mut rows = BTreeMap::new();
        for ((reader, target), account) in state.partitions.reader_accounts.iter() {
            let ReaderId::Replica(follower) = reader else {
                continue;
            };
            let Some(position) = ReaderPosition::of((reader, target), account, state) else {
                continue;
            };
            if !context.selection.contains(account.last_response.pdu) {
                continue;
            }
            let candidate = FollowerRow {
                follower,
                target,
                position,
            };
            let row = rows.entry((follower, position.server)).or_insert(candidate);
            if candidate.rank(context) > row.rank(context) {
                *row = candidate;
            }
        }
        vec![context.section::<FollowerRow>(rows.into_values(), 0)]
    }
}
