//! The groups table: a row for each group of consumers.

use std::fmt::Write;

use super::rows::{Column, Row, Rows, Section, count, number, text};
use super::why::{Why, worst};
use super::{At, CountedPdu, Table, write_filter};
use crate::analysis::memory::Memory;
use crate::bytes::text::{beginning, write_text};
use crate::facts::group::is_of_member;
use crate::rules::network::controllers::ConnectionFinding;
use crate::schema::messages::FETCH_REQUEST;
use crate::state::client::MAX_NAME;
use crate::state::group::ConsumerGroup;
use crate::state::journal::{Change, GroupChange};
use crate::state::text::Text;

/// A group, and what is counted for it.
#[derive(Debug)]
pub struct GroupRow {
    group: Text,
    why: Why,
    rebalances: u32,
}

impl Row for GroupRow {
    type Key = Text;
    const SECTION: &'static str = "Groups";
    const COLUMNS: &'static [Column<GroupRow>] = &[
        text("Group", |row, memory, out| write_text(&memory.state.bytes(row.group), out)),
        text("State", |row, memory, out| {
            out.push_str(row.of(memory).map_or("", |group| group.state(memory.state.now_ns)));
        }),
        text("Why", |row, memory, out| row.why.write(memory, out)),
        number("Members", |row, memory| {
            let members = row.of(memory)?.present(memory.state.now_ns).count();
            Some(members.try_into().unwrap_or(i32::MAX))
        }),
        text("Clients", GroupRow::write_clients),
        count("Rebalances", |row| row.rebalances),
        number("Lag", |row, memory| Some(row.of(memory)?.lag()?.try_into().unwrap_or(i32::MAX))),
        text("Lag by partition", GroupRow::write_lags),
        text("Filter", |row, memory, out| write_filter("kraft.group_id", &memory.state.bytes(row.group), out)),
    ];
}

/// The maximum number of clients and partitions that a row lists.
const MOST_LISTED: usize = 5;

impl GroupRow {
    fn of<'a>(&self, memory: &'a Memory) -> Option<&'a ConsumerGroup> {
        memory.state.groups.get(self.group)
    }

    fn write_clients(&self, memory: &Memory, out: &mut String) {
        let members = self.of(memory).into_iter().flat_map(|group| group.present(memory.state.now_ns));
        let mut clients: Vec<Text> = members.filter_map(|member| member.client).collect();
        clients.sort_by_key(|client| client.0);
        clients.dedup();
        write_list(clients.into_iter(), out, |client, out| write_text(&memory.state.bytes(client), out));
    }

    /// The partitions with the longest lag come first.
    fn write_lags(&self, memory: &Memory, out: &mut String) {
        let partitions = self.of(memory).into_iter().flat_map(|group| &group.partitions);
        let mut lags: Vec<_> =
            partitions.map(|((topic, number), reading)| (reading.last.lag, *topic, *number)).collect();
        lags.sort_by_key(|(lag, topic, number)| (std::cmp::Reverse(*lag), topic.0, *number));
        write_list(lags.into_iter(), out, |(lag, topic, number), out| {
            write_text(&memory.state.bytes(topic), out);
            let _ = write!(out, "-{number}: {lag}");
        });
    }
}

/// Writes the first items of a list.
pub fn write_list<T>(items: impl Iterator<Item = T>, out: &mut String, mut write: impl FnMut(T, &mut String)) {
    for (place, item) in items.enumerate().take(MOST_LISTED + 1) {
        out.push_str(if place > 0 { ", " } else { "" });
        if place == MOST_LISTED {
            return out.push_str("...");
        }
        write(item, out);
    }
}

/// The table.
#[derive(Debug, Default)]
pub struct GroupTable {
    groups: Rows<GroupRow>,
}

impl Table for GroupTable {
    fn name(&self) -> &'static str {
        "groups"
    }

    fn title(&self) -> &'static str {
        "Kafka KRaft Groups"
    }

    fn sections(&mut self) -> Vec<&mut dyn Section> {
        vec![&mut self.groups]
    }

    fn count(&mut self, seen: &CountedPdu, memory: &Memory) {
        let state = &memory.state;
        // What else a client asks for is not about its group.
        let is_about = |(key, _)| key == FETCH_REQUEST.key || is_of_member(key);
        let client = || {
            let name = memory.conversations.clients.name(seen.connection, seen.asked())?;
            state.groups.of_client(state.text(beginning(name, MAX_NAME)))
        };
        let client = || seen.api.is_some_and(is_about).then(client).flatten();
        let group = seen.cargo.group.or_else(client).filter(|group| state.groups.get(*group).is_some());
        let Some(group) = group else { return };
        let row = self.groups.of(group, || GroupRow { group, why: Why::default(), rebalances: 0 });
        let Some(row) = row else { return };
        worst(seen.id, memory).into_iter().for_each(|finding| row.why.explain(finding, seen.at.frame));
        let changes = state.journal.of(seen.id).map(|(_, change)| change);
        row.rebalances +=
            changes.filter(|change| *change == Change::Group(group, GroupChange::Rebalanced)).count() as u32;
    }

    fn count_connection(&mut self, _: &ConnectionFinding, _: At, _: &Memory) {}
}
