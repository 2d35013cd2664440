//! The quorum table: a row for each node that reads the metadata log, and the leader of each epoch.

use std::fmt::Write;
use std::ops::RangeInclusive;

use super::failures::failures;
use super::table::Table;
use super::why::Why;
use crate::analysis::Analysis;
use crate::bytes::name::{Machine, Prose};
use crate::bytes::pdu::{Direction, Sighting};
use crate::report::rows::{Column, Row, Rows, Section, count, moment, number, text, total, write_at, write_cluster};
use crate::report::selection::{CountedPdu, Selection};
use crate::schema::messages::{
    BEGIN_QUORUM_EPOCH_REQUEST as BEGIN, CONTROLLER_REGISTRATION_REQUEST as REGISTER, END_QUORUM_EPOCH_REQUEST as END,
    FETCH_REQUEST as FETCH, FETCH_SNAPSHOT_REQUEST as SNAPSHOT, VOTE_REQUEST as VOTE,
};
use crate::state::changes::{Change, ChangeNumber, Round};
use crate::state::member::{Member, MemberNumber};
use crate::state::quorum::Role;

/// The requests that a node sends, and the field with its id. A bit in [`NodeRow::sent`] is an index here. Requests with the same field
/// follow each other. The last one only counts if there are no others, to keep filters short.
const SENDER: [(i16, RangeInclusive<i16>, &str); 7] = [
    (FETCH.key, 0..=14, "kraft.replica_id"),
    (SNAPSHOT.key, 0..=i16::MAX, "kraft.replica_id"),
    (FETCH.key, 15..=i16::MAX, "kraft.replica_state.replica_id"),
    (VOTE.key, 0..=i16::MAX, "kraft.partition.replica_id"),
    (BEGIN.key, 0..=i16::MAX, "kraft.partition.leader_id"),
    (END.key, 0..=i16::MAX, "kraft.partition.leader_id"),
    (REGISTER.key, 0..=i16::MAX, "kraft.controller_id"),
];

/// The number of votes that a node has requested and received.
#[derive(Clone, Copy, Debug, Default)]
struct Ballot {
    requested: u32,
    granted: u32,
}

/// A node, and what is counted for it.
#[derive(Debug)]
pub(crate) struct NodeRow {
    member: MemberNumber,
    /// Where it answers, or else where its requests come from. The port is 0 in the second case.
    address: Option<Machine>,
    why: Why,
    last_seen: Sighting,
    /// The requests that it has sent; see [`SENDER`].
    sent: u8,
    votes: Ballot,
    pre_votes: Ballot,
}

impl Row for NodeRow {
    const SECTION: (&'static str, &'static str) = ("quorum", "Nodes");
    const COLUMNS: &'static [Column<NodeRow>] = &[
        number("Node", |row, analysis| Some(analysis.state.members.get(row.member)?.node)),
        text("Address", |row, analysis, out| {
            row.address.into_iter().for_each(|it| analysis.state.names.write_machine(it, out))
        }),
        text("State", |row, analysis, out| out.text.push_str(analysis.state.member_state(row.member).role.name())),
        text("Why", |row, analysis, out| row.why.write(analysis, out)),
        number("Epoch", |row, analysis| analysis.state.member_state(row.member).epoch),
        total("Log end", |row, analysis| analysis.state.member_state(row.member).end),
        total("Lag", |row, analysis| analysis.state.member_state(row.member).lag),
        moment("Last seen", |row| row.last_seen.time),
        text("Filter", NodeRow::write_filter),
        count("Votes requested", |row| row.votes.requested),
        count("Votes granted", |row| row.votes.granted),
        text("Pre-votes", |row, _, out| {
            if let Ballot { requested: requested @ 1.., granted } = row.pre_votes {
                let _ = write!(out.text, "{granted} of {requested}");
            }
        }),
        text("Cluster", |row, analysis, out| write_cluster_of(row.member, analysis, out)),
    ];
}

fn write_cluster_of(member: MemberNumber, analysis: &Analysis, out: &mut Prose) {
    write_cluster(analysis.state.members.get(member).map(|member| member.cluster), analysis, out);
}

impl NodeRow {
    fn new(member: MemberNumber, last_seen: Sighting) -> NodeRow {
        let (votes, pre_votes) = (Ballot::default(), Ballot::default());
        NodeRow { member, address: None, why: Why::default(), last_seen, sent: 0, votes, pre_votes }
    }

    /// Counts a request of the node.
    fn count_request(&mut self, seen: &CountedPdu) {
        let is_it = |(key, versions, _): &(i16, RangeInclusive<i16>, _)| {
            seen.api.is_some_and(|(api, version)| api == *key && versions.contains(&version))
        };
        let Some(kind) = SENDER.iter().position(is_it) else { return };
        (self.last_seen, self.sent) = (seen.at, self.sent | 1 << kind);
        self.address.get_or_insert(Machine::at(seen.client.host));
    }

    /// Counts a response of the node.
    fn count_response(&mut self, seen: &CountedPdu) {
        (self.last_seen, self.address) = (seen.at, Some(seen.server));
    }

    fn ballot(&mut self, round: Round) -> &mut Ballot {
        if round.pre_vote { &mut self.pre_votes } else { &mut self.votes }
    }

    /// Writes a display filter for the requests of the node, or for its connections if it sends none.
    fn write_filter(&self, analysis: &Analysis, out: &mut Prose) {
        let Some(Member { node, .. }) = analysis.state.members.get(self.member) else { return };
        let mut fields: Vec<&str> =
            (0..).zip(&SENDER).filter(|(kind, _)| self.sent & 1 << kind != 0).map(|(_, (.., field))| *field).collect();
        fields.dedup();
        let is_registration = |field: &&str| *field == SENDER[SENDER.len() - 1].2;
        if fields.len() > 1 && fields.last().is_some_and(is_registration) {
            fields.pop();
        }
        for (number, field) in fields.iter().enumerate() {
            let _ = write!(out.text, "{}{field} == {node}", if number > 0 { " or " } else { "" });
        }
        if let Some(address) = self.address.filter(|address| fields.is_empty() && address.port > 0) {
            let _ = write!(out.text, "tcp.port == {}", address.port);
        }
    }
}

/// The leader of an epoch.
#[derive(Debug)]
pub(crate) struct LeaderRow {
    node: i32,
    epoch: i32,
    /// The first message that names it, and a node that has sent or received that.
    at: Sighting,
    witness: Option<MemberNumber>,
}

impl Row for LeaderRow {
    const SECTION: (&'static str, &'static str) = ("leaders", "Leaders by epoch");
    const COLUMNS: &'static [Column<LeaderRow>] = &[
        number("Node", |row, _| Some(row.node)),
        text("State", |_, _, out| out.text.push_str(Role::Leader.name())),
        text("Why", |row, analysis, out| {
            out.text.push_str("First seen at ");
            write_at(row.at, analysis, out);
        }),
        number("Epoch", |row, _| Some(row.epoch)),
        moment("Last seen", |row| row.at.time),
        text("Filter", |row, _, out| _ = write!(out.text, "frame.number == {}", row.at.frame)),
        text("Cluster", |row, analysis, out| {
            row.witness.into_iter().for_each(|witness| write_cluster_of(witness, analysis, out));
        }),
    ];
}

/// The table.
#[derive(Debug, Default)]
pub(crate) struct QuorumTable {
    nodes: Rows<MemberNumber, NodeRow>,
    leaders: Rows<ChangeNumber, LeaderRow>,
}

impl QuorumTable {
    fn row(&mut self, member: Option<MemberNumber>, at: Sighting) -> Option<&mut NodeRow> {
        let member = member?;
        Some(self.nodes.of(member, || NodeRow::new(member, at)))
    }

    /// Counts a vote of this client.
    fn count_vote(&mut self, change: Change, client: Option<MemberNumber>, at: Sighting) {
        match change {
            Change::Canvasses(round) => {
                self.row(client, at).into_iter().for_each(|row| row.ballot(round).requested += 1);
            }
            Change::Votes { vote, granted: true, .. } => {
                self.row(client, at).into_iter().for_each(|row| row.ballot(vote).granted += 1);
            }
            _ => {}
        }
    }
}

impl Table for QuorumTable {
    fn names(&self) -> (&'static str, &'static str) {
        ("quorum", "Kafka KRaft Quorum")
    }

    fn count(&mut self, seen: &CountedPdu, analysis: &Analysis) {
        let state = &analysis.state;
        let [node, server] = seen.nodes(state);
        if let Some(row) = self.row(node, seen.at) {
            if seen.direction == Direction::Request {
                row.count_request(seen);
            }
            row.why.add_all(seen, analysis);
        }
        if let Some(row) = self.row(server, seen.at).filter(|_| seen.direction == Direction::Response) {
            row.count_response(seen);
        }
        for (number, change) in state.changes.of(seen.id) {
            if let Change::Leads { node: leader, epoch, .. } = change {
                let witness = node.or(server);
                self.leaders.of(number, || LeaderRow { node: leader, epoch, at: seen.at, witness });
                let member = witness.and_then(|witness| state.members.get(witness));
                self.row(member.and_then(|member| state.members.find(member.cluster, leader)), seen.at);
            }
            self.count_vote(change, node, seen.at);
        }
    }

    fn sections(&mut self, analysis: &Analysis, selection: &Selection) -> Vec<Section> {
        vec![self.nodes.section(analysis), self.leaders.section(analysis), failures(analysis, selection)]
    }
}
