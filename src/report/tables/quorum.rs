//! The quorum table: a row for each node that reads the metadata log, and the leader of each epoch.

use std::fmt::Write;
use std::ops::RangeInclusive;

use super::failures::failures;
use super::problems::RowProblems;
use super::table::Table;
use crate::analysis::Analysis;
use crate::bytes::name::{Endpoint, RedactableText};
use crate::bytes::pdu::{Direction, FrameRef};
use crate::report::rows::{
    Column, Row, Rows, TableSection, count, number, text, timestamp, total, write_cluster, write_time_and_frame,
};
use crate::report::selection::{Selection, TappedPdu};
use crate::schema::messages::{
    BEGIN_QUORUM_EPOCH_REQUEST as BEGIN, CONTROLLER_REGISTRATION_REQUEST as REGISTER, END_QUORUM_EPOCH_REQUEST as END,
    FETCH_REQUEST as FETCH, FETCH_SNAPSHOT_REQUEST as SNAPSHOT, VOTE_REQUEST as VOTE,
};
use crate::state::changes::{Change, ChangeId, ElectionRound};
use crate::state::quorum::QuorumRole;
use crate::state::quorum_node::{QuorumNode, QuorumNodeId};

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
struct VoteCounts {
    requested: u32,
    granted: u32,
}

/// A node, and what is counted for it.
#[derive(Debug)]
pub(crate) struct NodeRow {
    member: QuorumNodeId,
    /// Where it answers, or else where its requests come from. The port is 0 in the second case.
    address: Option<Endpoint>,
    why: RowProblems,
    last_seen: FrameRef,
    /// The requests that it has sent; see [`SENDER`].
    sent: u8,
    votes: VoteCounts,
    pre_votes: VoteCounts,
}

impl Row for NodeRow {
    const SECTION: (&'static str, &'static str) = ("quorum", "Nodes");
    const COLUMNS: &'static [Column<NodeRow>] = &[
        number("Node", |row, analysis| {
            Some(analysis.state.quorum_nodes.get(row.member)?.node)
        }),
        text("Address", |row, analysis, out| {
            row.address
                .into_iter()
                .for_each(|it| analysis.state.names.write_endpoint(it, out))
        }),
        text("State", |row, analysis, out| {
            out.text
                .push_str(analysis.state.quorum_node_status(row.member).role.name())
        }),
        text("Problem", |row, analysis, out| row.why.write(analysis, out)),
        number("Epoch", |row, analysis| {
            analysis.state.quorum_node_status(row.member).epoch
        }),
        total("Log end", |row, analysis| {
            analysis.state.quorum_node_status(row.member).log_end_offset
        }),
        total("Lag", |row, analysis| analysis.state.quorum_node_status(row.member).lag),
        timestamp("Last seen", |row| row.last_seen.time),
        text("Filter", NodeRow::write_filter),
        count("Votes requested", |row| row.votes.requested),
        count("Votes granted", |row| row.votes.granted),
        text("Pre-votes", |row, _, out| {
            if let VoteCounts {
                requested: requested @ 1..,
                granted,
            } = row.pre_votes
            {
                let _ = write!(out.text, "{granted} of {requested}");
            }
        }),
        text("Cluster", |row, analysis, out| {
            write_cluster_of(row.member, analysis, out)
        }),
    ];
}

fn write_cluster_of(member: QuorumNodeId, analysis: &Analysis, out: &mut RedactableText) {
    write_cluster(
        analysis.state.quorum_nodes.get(member).map(|member| member.cluster),
        analysis,
        out,
    );
}

impl NodeRow {
    fn new(member: QuorumNodeId, last_seen: FrameRef) -> NodeRow {
        let votes = VoteCounts::default();
        let pre_votes = VoteCounts::default();
        NodeRow {
            member,
            address: None,
            why: RowProblems::default(),
            last_seen,
            sent: 0,
            votes,
            pre_votes,
        }
    }

    /// Counts a request of the node.
    fn count_request(&mut self, seen: &TappedPdu) {
        let is_it = |(key, versions, _): &(i16, RangeInclusive<i16>, _)| {
            seen.api
                .is_some_and(|(api, version)| api == *key && versions.contains(&version))
        };
        let Some(kind) = SENDER.iter().position(is_it) else {
            return;
        };
        self.last_seen = seen.frame_ref;
        self.sent = self.sent | 1 << kind;
        self.address.get_or_insert(Endpoint::host_only(seen.client.host));
    }

    /// Counts a response of the node.
    fn count_response(&mut self, seen: &TappedPdu) {
        self.last_seen = seen.frame_ref;
        self.address = Some(seen.server);
    }

    fn ballot(&mut self, round: ElectionRound) -> &mut VoteCounts {
        if round.pre_vote {
            &mut self.pre_votes
        } else {
            &mut self.votes
        }
    }

    /// Writes a display filter for the requests of the node, or for its connections if it sends none.
    fn write_filter(&self, analysis: &Analysis, out: &mut RedactableText) {
        let Some(QuorumNode { node, .. }) = analysis.state.quorum_nodes.get(self.member) else {
            return;
        };
        let mut fields: Vec<&str> = (0..)
            .zip(&SENDER)
            .filter(|(kind, _)| self.sent & 1 << kind != 0)
            .map(|(_, (.., field))| *field)
            .collect();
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
    at: FrameRef,
    witness: Option<QuorumNodeId>,
}

impl Row for LeaderRow {
    const SECTION: (&'static str, &'static str) = ("leaders", "Leaders by epoch");
    const COLUMNS: &'static [Column<LeaderRow>] = &[
        number("Node", |row, _| Some(row.node)),
        text("State", |_, _, out| out.text.push_str(QuorumRole::Leader.name())),
        text("Problem", |row, analysis, out| {
            out.text.push_str("First seen at ");
            write_time_and_frame(row.at, analysis, out);
        }),
        number("Epoch", |row, _| Some(row.epoch)),
        timestamp("Last seen", |row| row.at.time),
        text("Filter", |row, _, out| {
            _ = write!(out.text, "frame.number == {}", row.at.frame)
        }),
        text("Cluster", |row, analysis, out| {
            row.witness
                .into_iter()
                .for_each(|witness| write_cluster_of(witness, analysis, out));
        }),
    ];
}

/// The table.
#[derive(Debug, Default)]
pub(crate) struct QuorumTable {
    nodes: Rows<QuorumNodeId, NodeRow>,
    leaders: Rows<ChangeId, LeaderRow>,
}

impl QuorumTable {
    fn row(&mut self, member: Option<QuorumNodeId>, at: FrameRef) -> Option<&mut NodeRow> {
        let member = member?;
        Some(self.nodes.get_or_insert_with(member, || NodeRow::new(member, at)))
    }

    /// Counts a vote of this client.
    fn count_vote(&mut self, change: Change, client: Option<QuorumNodeId>, at: FrameRef) {
        match change {
            Change::VoteRequested(round) => {
                self.row(client, at)
                    .into_iter()
                    .for_each(|row| row.ballot(round).requested += 1);
            }
            Change::VoteCast {
                vote, granted: true, ..
            } => {
                self.row(client, at)
                    .into_iter()
                    .for_each(|row| row.ballot(vote).granted += 1);
            }
            _ => {}
        }
    }
}

impl Table for QuorumTable {
    fn names(&self) -> (&'static str, &'static str) {
        ("quorum", "Kafka KRaft Quorum")
    }

    fn add_pdu(&mut self, seen: &TappedPdu, analysis: &Analysis) {
        let state = &analysis.state;
        let [node, server] = seen.nodes(state);
        if let Some(row) = self.row(node, seen.frame_ref) {
            if seen.direction == Direction::Request {
                row.count_request(seen);
            }
            row.why.add_findings(seen, analysis);
        }
        if let Some(row) = self
            .row(server, seen.frame_ref)
            .filter(|_| seen.direction == Direction::Response)
        {
            row.count_response(seen);
        }
        for (number, change) in state.changes.caused_by(seen.id) {
            if let Change::LeaderElected {
                node: leader, epoch, ..
            } = change
            {
                let witness = node.or(server);
                self.leaders.get_or_insert_with(number, || LeaderRow {
                    node: leader,
                    epoch,
                    at: seen.frame_ref,
                    witness,
                });
                let member = witness.and_then(|witness| state.quorum_nodes.get(witness));
                self.row(
                    member.and_then(|member| state.quorum_nodes.find(member.cluster, leader)),
                    seen.frame_ref,
                );
            }
            self.count_vote(change, node, seen.frame_ref);
        }
    }

    fn sections(&mut self, analysis: &Analysis, selection: &Selection) -> Vec<TableSection> {
        vec![
            self.nodes.section(analysis),
            self.leaders.section(analysis),
            failures(analysis, selection),
        ]
    }
}
