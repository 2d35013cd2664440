//! The rebalances table, with a row for each rebalance of a group.

use std::fmt::Write;

use super::table::Table;
use crate::analysis::Analysis;
use crate::facts::errors::TopicPartition;
use crate::facts::group::CLASSIC_PROTOCOL;
use crate::report::rows::{
    Column, MAX_ROWS, Row, TableContext, TableSection, optional_seconds, text, timestamp, total, write_filter,
};
use crate::report::selection::TappedPdu;
use crate::state::State;
use crate::state::group::rebalance::{Assignee, MemberLabel, Rebalance, RebalanceTrigger, TriggerKind};
use crate::util::name::{Name, RedactableText};
use crate::util::time::{TimeDelta, Timestamp};

/// The length of an assignment, in bytes, after which the rest is left out.
const MAX_LENGTH: usize = 1_000;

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
    const COLUMNS: &'static [Column<RebalanceRow>] = &[
        text("Group", |row, analysis, out| analysis.state.names.write(row.group, out)),
        total("Generation", |row, _| row.generation),
        timestamp("Start", |row| row.start),
        optional_seconds("Duration", |row| row.duration),
        text("Trigger", RebalanceRow::write_trigger),
        text("Assignment", RebalanceRow::write_assignment),
        text("Filter", |row, analysis, out| {
            write_filter("kraft.group_id", row.group, analysis, out);
        }),
    ];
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
        row.assignees.sort_by_cached_key(|assignee| {
            let name = name_of(assignee.member).map(|name| state.names.bytes(name));
            (name, assignee.partitions.clone())
        });
        // If a single response is all that was captured of a rebalance, it does not show how long that took.
        if last_response != rebalance.start.pdu && !is_awaiting_members(rebalance, state) {
            row.duration = Some(end - row.start);
        }
        row
    }

    fn write_trigger(&self, analysis: &Analysis, out: &mut RedactableText) {
        let Some(trigger) = self.trigger else { return };
        self.write_member(trigger.member, &analysis.state, out);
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

    /// Writes the partitions of each member: `ann: orders-0,1 payments-0; bob: none`.
    fn write_assignment(&self, analysis: &Analysis, out: &mut RedactableText) {
        for (index, assignee) in self.assignees.iter().enumerate() {
            if index > 0 {
                out.text.push_str("; ");
            }
            if out.text.len() > MAX_LENGTH {
                let _ = write!(out.text, "and {} more", self.assignees.len() - index);
                return;
            }
            self.write_member(assignee.member, &analysis.state, out);
            if let Some(partitions) = &assignee.partitions {
                out.text.push_str(": ");
                write_partitions(partitions, &analysis.state, out);
            }
        }
    }

    /// Writes the client id of a member, and also its host if a member on another host has the same id.
    fn write_member(&self, member: MemberLabel, state: &State, out: &mut RedactableText) {
        match name_of(member) {
            Some(name) => state.names.write(name, out),
            None => out.text.push_str("another member"),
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
    let Some(group) = state.groups.get(&rebalance.group) else {
        return false;
    };
    if group.protocol == Some(CLASSIC_PROTOCOL) || rebalance.generation != state.rebalances.generation(rebalance.group)
    {
        return false;
    }
    group.members.all().iter().any(|(id, member)| {
        let was_member = member.began < rebalance.start.time;
        was_member && !member.is_session_expired(state.now) && !rebalance.assignees.contains_key(&id)
    })
}

/// Writes sorted partitions: `orders-0..3,7 payments-0,1`, or `none`.
pub(super) fn write_partitions(partitions: &[TopicPartition], state: &State, out: &mut RedactableText) {
    if partitions.is_empty() {
        out.text.push_str("none");
    }
    let mut topics = Vec::new();
    for of_topic in partitions.chunk_by(|one, other| one.topic == other.topic) {
        let topic = state.inferred_topics.latest_name(of_topic[0], &state.names).topic;
        topics.push((topic, of_topic));
    }
    topics.sort_by_cached_key(|(topic, _)| state.names.bytes(*topic));

    for (index, (topic, of_topic)) in topics.into_iter().enumerate() {
        if index > 0 {
            out.text.push(' ');
        }
        state.names.write(topic, out);
        let indexes: Vec<i32> = of_topic.iter().filter_map(|target| target.partition).collect();
        let mut separator = '-';
        for run in indexes.chunk_by(|one, next| one.checked_add(1) == Some(*next)) {
            if out.text.len() > MAX_LENGTH {
                out.text.push_str(" ...");
                return;
            }
            let _ = match run {
                [first, second] => write!(out.text, "{separator}{first},{second}"),
                [first, .., last] => write!(out.text, "{separator}{first}..{last}"),
                _ => write!(out.text, "{separator}{}", run[0]),
            };
            separator = ',';
        }
    }
}

/// The rebalances whose first or last message has passed the filter, from the past ones and those `under_way`.
pub(super) fn selected_rebalances<'a>(
    context: &TableContext<'a>,
    under_way: &'a [Rebalance],
) -> impl Iterator<Item = &'a Rebalance> {
    let selection = context.selection;
    let all = context.analysis.state.rebalances.past().chain(under_way);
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

    fn title(&self) -> &'static str {
        "Kafka KRaft Rebalances"
    }

    fn add_pdu(&mut self, _: &TappedPdu, _: &Analysis) {}

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let state = &context.analysis.state;
        let under_way: Vec<Rebalance> = state.rebalances.under_way().collect();
        let mut selected: Vec<&Rebalance> = selected_rebalances(context, &under_way).collect();
        selected.sort_by_key(|rebalance| rebalance.start.pdu);

        let excess = selected.len().saturating_sub(MAX_ROWS);
        let rows = selected[excess..]
            .iter()
            .map(|rebalance| RebalanceRow::new(rebalance, state));
        vec![context.section::<RebalanceRow>(rows, state.rebalances.evicted() + excess as u64)]
    }
}
