//! The quorum table: a row for each node that reads the metadata log, and the leader of each epoch.

use std::fmt::Write;
use std::net::SocketAddr;
use std::ops::RangeInclusive;

use super::brokers::write_cluster;
use super::failures::FailureRow;
use super::rows::{Column, Row, Rows, Section, count, number, seconds, text};
use super::why::{Why, worst};
use super::{At, CountedPdu, Table};
use crate::analysis::memory::Memory;
use crate::bytes::pdu::Direction;
use crate::bytes::text::write_number;
use crate::rules::network::controllers::ConnectionFinding;
use crate::schema::messages::{
    BEGIN_QUORUM_EPOCH_REQUEST as BEGIN, CONTROLLER_REGISTRATION_REQUEST as REGISTER, END_QUORUM_EPOCH_REQUEST as END,
    FETCH_REQUEST as FETCH, FETCH_SNAPSHOT_REQUEST as SNAPSHOT, VOTE_REQUEST as VOTE,
};
use crate::state::journal::{Change, ChangeNumber, Round};
use crate::state::member::{Member, MemberNumber};
use crate::state::peers::Requester;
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
pub struct NodeRow {
    member: MemberNumber,
    /// Where it answers, or else where its requests come from. The port is 0 in the second case.
    address: Option<SocketAddr>,
    why: Why,
    last_seen: At,
    /// The requests that it has sent; see [`SENDER`].
    sent: u8,
    votes: Ballot,
    pre_votes: Ballot,
}

impl Row for NodeRow {
    type Key = MemberNumber;
    const SECTION: &'static str = "Nodes";
    const COLUMNS: &'static [Column<NodeRow>] = &[
        number("Node", |row, memory| Some(memory.state.members.get(row.member)?.node)),
        text("Address", |row, _, out| {
            let _ = match row.address {
                Some(address) if address.port() > 0 => write!(out, "{address}"),
                Some(address) => write!(out, "{}", address.ip()),
                None => Ok(()),
            };
        }),
        text("State", |row, memory, out| out.push_str(memory.state.member_state(row.member).role.name())),
        text("Why", |row, memory, out| row.why.write(memory, out)),
        number("Epoch", |row, memory| memory.state.member_state(row.member).epoch),
        text("Log end", |row, memory, out| write_offset(memory.state.member_state(row.member).end, out)),
        text("Lag", |row, memory, out| write_offset(memory.state.member_state(row.member).lag, out)),
        seconds("Last seen", |row| row.last_seen.seconds()),
        text("Filter", NodeRow::write_filter),
        count("Votes requested", |row| row.votes.requested),
        count("Votes granted", |row| row.votes.granted),
        text("Pre-votes", |row, _, out| {
            if let Ballot { requested: requested @ 1.., granted } = row.pre_votes {
                let _ = write!(out, "{granted} of {requested}");
            }
        }),
        text("Cluster", |row, memory, out| write_cluster_of(row.member, memory, out)),
    ];
}

fn write_offset(offset: Option<i64>, out: &mut String) {
    offset.into_iter().for_each(|offset| write_number(offset, out));
}

fn write_cluster_of(member: MemberNumber, memory: &Memory, out: &mut String) {
    write_cluster(memory.state.members.get(member).map(|member| member.cluster), memory, out);
}

impl NodeRow {
    fn new(member: MemberNumber) -> NodeRow {
        let (votes, pre_votes) = (Ballot::default(), Ballot::default());
        NodeRow { member, address: None, why: Why::default(), last_seen: At::default(), sent: 0, votes, pre_votes }
    }

    /// Counts a request of the node.
    fn count_request(&mut self, seen: &CountedPdu, memory: &Memory) {
        let is_it = |(key, versions, _): &(i16, RangeInclusive<i16>, _)| {
            seen.api.is_some_and(|(api, version)| api == *key && versions.contains(&version))
        };
        let Some(kind) = SENDER.iter().position(is_it) else { return };
        (self.last_seen, self.sent) = (seen.at, self.sent | 1 << kind);
        let client = || Some(memory.transport.ends(seen.connection)?[seen.server.other() as usize].ip());
        self.address = self.address.or_else(|| Some(SocketAddr::new(client()?, 0)));
    }

    /// Counts a response of the node.
    fn count_response(&mut self, seen: &CountedPdu, memory: &Memory) {
        self.last_seen = seen.at;
        self.address = memory.transport.ends(seen.connection).map(|ends| ends[seen.server as usize]);
    }

    fn ballot(&mut self, round: Round) -> &mut Ballot {
        if round.pre_vote { &mut self.pre_votes } else { &mut self.votes }
    }

    /// Writes a display filter for the requests of the node, or for its connections if it sends none.
    fn write_filter(&self, memory: &Memory, out: &mut String) {
        let Some(Member { node, .. }) = memory.state.members.get(self.member) else { return };
        let mut fields: Vec<&str> =
            (0..).zip(&SENDER).filter(|(kind, _)| self.sent & 1 << kind != 0).map(|(_, (.., field))| *field).collect();
        fields.dedup();
        let is_registration = |field: &&str| *field == SENDER[SENDER.len() - 1].2;
        if fields.len() > 1 && fields.last().is_some_and(is_registration) {
            fields.pop();
        }
        for (number, field) in fields.iter().enumerate() {
            let _ = write!(out, "{}{field} == {node}", if number > 0 { " or " } else { "" });
        }
        if let Some(address) = self.address.filter(|address| fields.is_empty() && address.port() > 0) {
            let _ = write!(out, "tcp.port == {}", address.port());
        }
    }
}

/// The leader of an epoch.
#[derive(Debug)]
pub struct LeaderRow {
    node: i32,
    epoch: i32,
    /// The first message that names it, and a node that has sent or received that.
    at: At,
    witness: Option<MemberNumber>,
}

impl Row for LeaderRow {
    type Key = ChangeNumber;
    const SECTION: &'static str = "Leaders by epoch";
    const COLUMNS: &'static [Column<LeaderRow>] = &[
        number("Node", |row, _| Some(row.node)),
        text("State", |_, _, out| out.push_str(Role::Leader.name())),
        text("Why", |row, _, out| {
            out.push_str("First seen at ");
            row.at.write(out);
        }),
        number("Epoch", |row, _| Some(row.epoch)),
        seconds("Last seen", |row| row.at.seconds()),
        text("Filter", |row, _, out| _ = write!(out, "frame.number == {}", row.at.frame)),
        text("Cluster", |row, memory, out| {
            row.witness.into_iter().for_each(|witness| write_cluster_of(witness, memory, out));
        }),
    ];
}

/// The table.
#[derive(Debug, Default)]
pub struct QuorumTable {
    nodes: Rows<NodeRow>,
    leaders: Rows<LeaderRow>,
    failures: Rows<FailureRow>,
}

impl QuorumTable {
    fn row(&mut self, member: Option<MemberNumber>) -> Option<&mut NodeRow> {
        let member = member?;
        self.nodes.of(member, || NodeRow::new(member))
    }

    /// Counts a vote of this client.
    fn count_vote(&mut self, change: Change, client: Option<MemberNumber>) {
        match change {
            Change::Canvasses(round) => {
                self.row(client).into_iter().for_each(|row| row.ballot(round).requested += 1);
            }
            Change::Votes { vote, granted: true, .. } => {
                self.row(client).into_iter().for_each(|row| row.ballot(vote).granted += 1);
            }
            _ => {}
        }
    }
}

impl Table for QuorumTable {
    fn name(&self) -> &'static str {
        "quorum"
    }

    fn title(&self) -> &'static str {
        "Kafka KRaft Quorum"
    }

    fn sections(&mut self) -> Vec<&mut dyn Section> {
        vec![&mut self.nodes, &mut self.leaders, &mut self.failures]
    }

    fn count(&mut self, seen: &CountedPdu, memory: &Memory) {
        let state = &memory.state;
        let client = state.peers.client(seen.connection, seen.asked());
        let server = state.peers.server(seen.connection, seen.id);
        let node = match client {
            Some(Requester::Node(node)) => Some(node),
            _ => None,
        };
        if let Some(row) = self.row(node) {
            if seen.direction == Direction::Request {
                row.count_request(seen, memory);
            }
            worst(seen.id, memory).into_iter().for_each(|finding| row.why.replace(finding, seen.at.frame));
        } else if client.is_none() {
            self.failures.add_response(seen, memory);
        }
        if let Some(row) = self.row(server).filter(|_| seen.direction == Direction::Response) {
            row.count_response(seen, memory);
        }
        for (number, change) in state.journal.of(seen.id) {
            if let Change::Leads { node: leader, epoch, .. } = change {
                let witness = node.or(server);
                self.leaders.of(number, || LeaderRow { node: leader, epoch, at: seen.at, witness });
                let member = witness.and_then(|witness| state.members.get(witness));
                self.row(member.and_then(|member| state.members.find(member.cluster, leader)));
            }
            self.count_vote(change, node);
        }
    }

    fn count_connection(&mut self, finding: &ConnectionFinding, at: At, memory: &Memory) {
        self.failures.add_connection(*finding, at, memory);
    }
}
