//! The rebalances table, with a row for each rebalance of a group.

use std::fmt::Write;
use std::sync::LazyLock;

use kraft_protocol::util::{Name, OrderBy, RedactableText, TimeDelta, Timestamp};
use kraft_state::facts::TopicPartition;
use kraft_state::facts::group::GroupProtocol;
use kraft_state::{Assignee, MemberLabel, Rebalance, RebalanceTrigger, State, TriggerKind};

use super::table::Table;
use crate::data::cell::{Cell, ColumnType, Keys, keys};
use crate::sections::columns::{cluster, data, duration, integer, named, text, timestamp};
use crate::sections::menu::Submenu;
use crate::sections::rows::{Column, MAX_ROWS, Row, TableContext, write_filter};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main};
use crate::sections::section::{InOverview, TableSection};
use crate::select::scope::Labels;

/// The length in bytes after which the text of an assignment leaves out the rest.
const MAX_LENGTH: usize = 1_000;

/// The name of a member whose client id is unknown.
const UNKNOWN_MEMBER: &str = "another member";

/// One rebalance.
#[derive(Debug)]
struct RebalanceRow {
    group: Name,
    generation: Option<i64>,
    start: Timestamp,
    duration: Option<TimeDelta>,
    trigger: Option<RebalanceTrigger>,
    assignees: Vec<Assignee>,
}

impl Row for RebalanceRow {
    const NAME: &'static str = "rebalances";
    const TITLE: &'static str = "Rebalances";
    const SUBMENU: Option<Submenu> = Some(Submenu::Groups);
    // The latest ones have led to the state that the other sections show.
    const OVERVIEW: InOverview = InOverview::LONG.latest_rows();
    const COLUMNS: &'static [Column<RebalanceRow>] = &[
        named("group", "Group", Main(1), |row, _| Some(row.group.into())),
        integer("generation", "Generation", Main(3), |row, _| row.generation),
        timestamp("start", "Start", Main(4), |row| Some(row.start)),
        duration("duration", "Duration", IfRoom(1), |row| row.duration),
        text("trigger", "Trigger", IfRoom(2), RebalanceRow::write_trigger),
        data(
            "assignment",
            "Assignment",
            IfRoom(3),
            ColumnType::List(format_assignment),
            RebalanceRow::assignment,
        )
        .open_ended(),
        text("filter", "Filter", JsonOnly, |row, state, out| {
            write_filter("kraft.group", row.group, state, out);
        }),
        cluster(Main(2)),
    ];

    fn labels(&self, _: &State) -> Labels {
        Labels::group(self.group)
    }
}

impl RebalanceRow {
    fn new(rebalance: &Rebalance, state: &State) -> RebalanceRow {
        let mut row = RebalanceRow {
            group: rebalance.group,
            generation: rebalance.generation,
            start: rebalance.start.time,
            duration: None,
            trigger: rebalance.start.trigger,
            assignees: Vec::new(),
        };
        let Some((last_response, end)) = rebalance.end else {
            return row;
        };

        row.assignees = rebalance.assignees.values().cloned().collect();
        row.assignees.order_by(|assignee| {
            let name = name_of(assignee.member).map(|name| state.names.bytes(name));
            (name, assignee.partitions.clone())
        });
        // If a single response is all that was captured of a rebalance, it does not show how long that took.
        if last_response != rebalance.start.pdu && !is_awaiting_members(rebalance, state) {
            row.duration = Some(end - row.start);
        }
        row
    }

    fn write_trigger(&self, state: &State, out: &mut RedactableText) {
        let Some(trigger) = self.trigger else { return };
        self.write_member(trigger.member, state, out);
        out.text.push_str(match trigger.kind {
            TriggerKind::Joined => " joined",
            TriggerKind::Rejoined => " rejoined",
            TriggerKind::Resubscribed => " changed its subscription",
            TriggerKind::Revoked => " revoked partitions",
            TriggerKind::Left => " left",
            TriggerKind::PollTimeout => " left (poll timeout)",
            TriggerKind::SessionTimeout => " timed out",
            TriggerKind::Gone => " left or timed out",
        });
    }

    /// The partitions of each member that is known to have finished the rebalance.
    fn assignment(&self, context: &TableContext) -> Cell {
        static KEYS: LazyLock<Keys> = LazyLock::new(|| keys(&["client", "client_address", "assignment"]));
        if self.assignees.is_empty() {
            return Cell::Unknown;
        }
        let to_cell = |assignee: &Assignee| {
            let client = name_of(assignee.member).map_or(Cell::Unknown, |name| context.name_cell(name));
            let address = match assignee.member {
                MemberLabel::Client(client) => context.name_cell(client.host),
                MemberLabel::Listed(_) => Cell::Unknown,
            };
            let partitions = partitions_cell(assignee.partitions.as_deref(), context);
            Cell::object(&KEYS, [client, address, partitions])
        };
        self.assignees.iter().map(to_cell).collect()
    }

    /// Writes the client id of a member, and also its host if a member on another host has the same id.
    fn write_member(&self, member: MemberLabel, state: &State, out: &mut RedactableText) {
        match name_of(member) {
            Some(name) => state.names.write(name, out),
            None => out.text.push_str(UNKNOWN_MEMBER),
        }
        let MemberLabel::Client(client) = member else { return };
        let is_namesake = |other: &Assignee| match other.member {
            MemberLabel::Client(other) => other.id == client.id && other.host != client.host,
            MemberLabel::Listed(_) => false,
        };
        if client.id.is_some() && self.assignees.iter().any(is_namesake) {
            out.text.push_str(" (");
            state.names.write(client.host, out);
            out.text.push(')');
        }
    }
}

/// The client id of a member, or else its host.
fn name_of(member: MemberLabel) -> Option<Name> {
    match member {
        MemberLabel::Client(client) => Some(client.id.unwrap_or(client.host)),
        MemberLabel::Listed(name) => name,
    }
}

/// Whether a rebalance has led to the latest epoch of its group, and a member has yet to reach that epoch (KIP-848).
fn is_awaiting_members(rebalance: &Rebalance, state: &State) -> bool {
    let Some(group) = state.groups.all.get(&rebalance.group) else {
        return false;
    };
    if group.protocol == Some(GroupProtocol::Classic)
        || rebalance.generation != state.groups.rebalances.generation(rebalance.group)
    {
        return false;
    }
    group.members.all().iter().any(|(id, member)| {
        let was_member = member.began < rebalance.start.time;
        was_member && !member.is_session_expired(state.now) && !rebalance.assignees.contains_key(&id)
    })
}

/// Returns `ann: orders-0,1 payments-0; bob: none`. Members with the same client id are shown with their addresses.
fn format_assignment(members: &[Cell]) -> String {
    let mut text = String::new();
    for (index, member) in members.iter().enumerate() {
        if index > 0 {
            text.push_str("; ");
        }
        if text.len() > MAX_LENGTH {
            let _ = write!(text, "and {} more", members.len() - index);
            break;
        }
        let client = member.member("client");
        let address = member.member("client_address");
        let is_namesake = |other: &Cell| {
            let other_address = other.member("client_address");
            other.member("client") == client && other_address != address && *other_address != Cell::Unknown
        };
        let _ = match (client, address) {
            (Cell::Unknown, _) => write!(text, "{UNKNOWN_MEMBER}"),
            (_, Cell::Text(address)) if members.iter().any(is_namesake) => write!(text, "{client} ({address})"),
            _ => write!(text, "{client}"),
        };
        if let Cell::List(topics) = member.member("assignment") {
            let _ = write!(text, ": {}", format_partitions(topics));
        }
    }
    text
}

/// Sorted partitions as a list of topics, each with its partition indexes. It is unknown if they were not captured.
pub(super) fn partitions_cell(partitions: Option<&[TopicPartition]>, context: &TableContext) -> Cell {
    static KEYS: LazyLock<Keys> = LazyLock::new(|| keys(&["topic", "partitions"]));
    let Some(partitions) = partitions else {
        return Cell::Unknown;
    };
    let state = context.state;
    let mut topics = Vec::new();
    for of_topic in partitions.chunk_by(|one, other| one.topic == other.topic) {
        let topic = state.names.resolve_placeholder(of_topic[0].topic);
        topics.push((topic, of_topic));
    }
    topics.order_by(|(topic, _)| state.names.bytes(*topic));

    let to_cell = |(topic, of_topic): (Name, &[TopicPartition])| {
        let indexes = of_topic.iter().filter_map(|target| target.partition);
        let indexes = indexes.map(|index| Cell::Number(index.into())).collect();
        Cell::object(&KEYS, [context.name_cell(topic), indexes])
    };
    topics.into_iter().map(to_cell).collect()
}

/// Formats the items of a [`partitions_cell`]: `orders-0..3,7 payments-0,1`, or `none`.
pub(super) fn format_partitions(topics: &[Cell]) -> String {
    if topics.is_empty() {
        return "none".to_owned();
    }
    let are_consecutive = |one: &Cell, next: &Cell| match (one, next) {
        (Cell::Number(one), Cell::Number(next)) => one.checked_add(1) == Some(*next),
        _ => false,
    };
    let mut text = String::new();
    for (index, topic) in topics.iter().enumerate() {
        let space = if index > 0 { " " } else { "" };
        let _ = write!(text, "{space}{}", topic.member("topic"));
        let mut separator = '-';
        for run in topic.member("partitions").items().chunk_by(are_consecutive) {
            if text.len() > MAX_LENGTH {
                return text + " ...";
            }
            let _ = match run {
                [first, second] => write!(text, "{separator}{first},{second}"),
                [first, .., last] => write!(text, "{separator}{first}..{last}"),
                _ => write!(text, "{separator}{}", run[0]),
            };
            separator = ',';
        }
    }
    text
}

/// The rebalances whose first or last message has passed the filter, from the past ones and those `under_way`.
pub(super) fn selected_rebalances<'a>(
    context: &'a TableContext,
    under_way: &'a [Rebalance],
) -> impl Iterator<Item = &'a Rebalance> {
    let selection = context.selection;
    let all = context.state.groups.rebalances.past().chain(under_way);
    all.filter(|rebalance| {
        selection.contains(rebalance.start.pdu) || rebalance.end.is_some_and(|(end, _)| selection.contains(end))
    })
}

/// The table `-z kraft,rebalances`, in the order in which they started.
#[derive(Debug, Default)]
pub(crate) struct RebalanceTable;

impl Table for RebalanceTable {
    fn name(&self) -> &'static str {
        "rebalances"
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let state = context.state;
        let under_way: Vec<Rebalance> = state.groups.rebalances.under_way().collect();
        let mut selected: Vec<&Rebalance> = selected_rebalances(context, &under_way).collect();
        selected.order_by(|rebalance| rebalance.start.pdu);

        let excess = selected.len().saturating_sub(MAX_ROWS);
        let rows = selected[excess..]
            .iter()
            .map(|rebalance| RebalanceRow::new(rebalance, state));
        vec![context.section::<RebalanceRow>(rows, state.groups.rebalances.evicted() + excess as u64)]
    }
}
