//! The quorum table, with a row for each node that fetches the metadata log, and a row for the leader of each epoch.

use std::fmt::Write;

use foldhash::HashMap;
use kraft_diagnosis::Argument;
use kraft_protocol::schema::messages::{
    BEGIN_QUORUM_EPOCH_REQUEST as BEGIN, CONTROLLER_REGISTRATION_REQUEST as REGISTER, END_QUORUM_EPOCH_REQUEST as END,
    FETCH_REQUEST as FETCH, FETCH_SNAPSHOT_REQUEST as SNAPSHOT, VOTE_REQUEST as VOTE,
};
use kraft_protocol::util::{Direction, Endpoint, FrameRef, RedactableText, Timestamp};
use kraft_state::{Change, ChangeId, ElectionRound, QuorumNode, QuorumNodeId, QuorumRole, State};

use super::failures;
use super::table::Table;
use crate::data::cell::Cells;
use crate::sections::columns::{integer, named, problem, report_section, status, text, timestamp, word};
use crate::sections::menu::Submenu;
use crate::sections::reported_rows::{ReportedRow, Word};
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, CountedRows, Row, TableContext, to_integer, write_server_filter};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main};
use crate::sections::section::{CLUSTER, InOverview, RowRank, TableSection};
use crate::select::selection::TappedPdu;

const CONTROLLER_ID_FIELD: &str = "kraft.controller_id";

/// The API keys of the requests that quorum nodes send, each with the field that has the sender's node id. Those with the
/// same field are adjacent, so that duplicates are easy to remove.
const NODE_ID_FIELDS: [(i16, &str); 6] = [
    (FETCH.key, "kraft.replica_id"),
    (SNAPSHOT.key, "kraft.replica_id"),
    (VOTE.key, "kraft.replica_id"),
    (BEGIN.key, "kraft.leader_id"),
    (END.key, "kraft.leader_id"),
    (REGISTER.key, CONTROLLER_ID_FIELD),
];

// The keys that are read back from a report.
const NODE: &str = "node";
const STATE: &str = "state";

/// The number of votes that a node has requested and received.
#[derive(Clone, Copy, Debug, Default)]
struct VoteCounts {
    requested: u32,
    granted: u32,
}

/// The counters of a quorum node.
#[derive(Debug)]
pub(crate) struct NodeRow {
    id: QuorumNodeId,
    /// The address at which the node responds, or else the source of its requests, with port 0.
    address: Option<Endpoint>,
    last_seen: FrameRef,
    /// A bit for each entry of [`NODE_ID_FIELDS`] that the node has sent.
    sent_requests: u8,
    votes: VoteCounts,
    pre_votes: VoteCounts,
}

impl Row for NodeRow {
    const NAME: &'static str = "quorum";
    const TITLE: &'static str = "Quorum nodes";
    const SUBMENU: Option<Submenu> = Some(Submenu::Cluster);
    const OVERVIEW: InOverview = InOverview::SHORT
        .about_cluster()
        .ranked(|row| match QuorumRole::read(row, STATE) {
            Some(QuorumRole::Leader) => RowRank::Essential,
            Some(QuorumRole::Observer | QuorumRole::Replica) | None => RowRank::Ordinary,
            Some(_) => RowRank::Notable,
        });
    const COLUMNS: &'static [Column<NodeRow>] = &[
        integer(NODE, "Node", Main(1), |row, state| {
            to_integer(state.cluster.quorum_nodes.get(row.id)?.node)
        }),
        status(Main(3)),
        report_section(),
        named("address", "Address", Main(4), |row, _| Some(row.address?.into())),
        word(STATE, "State", Main(5), |row, state| {
            Some(state.quorum_node_status(row.id).role.name())
        }),
        problem(),
        integer("epoch", "Epoch", IfRoom(1), |row, state| {
            to_integer(state.quorum_node_status(row.id).epoch?)
        }),
        integer("log_end", "Log end", IfRoom(2), |row: &Self, state| {
            state.quorum_node_status(row.id).log_end_offset
        })
        .sorts_rows(),
        integer("lag", "Lag", IfRoom(3), |row, state| {
            state.quorum_node_status(row.id).lag
        }),
        timestamp("last_seen", "Last seen", IfRoom(5), |row| Some(row.last_seen.time)),
        text("filter", "Filter", JsonOnly, NodeRow::write_filter),
        integer("votes_requested", "Votes requested", IfRoom(4), |row: &Self, _| {
            to_integer(row.votes.requested)
        })
        .rare(),
        integer("votes_granted", "Votes granted", JsonOnly, |row, _| {
            to_integer(row.votes.granted)
        }),
        integer("pre_votes_requested", "Pre-votes requested", JsonOnly, |row, _| {
            to_integer(row.pre_votes.requested)
        }),
        integer("pre_votes_granted", "Pre-votes granted", JsonOnly, |row, _| {
            to_integer(row.pre_votes.granted)
        }),
        named(CLUSTER, "Cluster", Main(2), |row: &Self, state| {
            cluster_of(row.id, state)
        })
        .optional(),
    ];

    fn owner(&self, state: &State) -> Option<RowOwner> {
        let node = state.cluster.quorum_nodes.get(self.id)?;
        Some(RowOwner::Node(state.node_in(node.cluster, node.node)))
    }
}

/// The cluster id of a node, if it is needed to tell clusters apart.
fn cluster_of(id: QuorumNodeId, state: &State) -> Option<Argument> {
    let node = state.cluster.quorum_nodes.get(id)?;
    Some(state.distinct_cluster_id(state.cluster_key(node.cluster))?.into())
}

impl NodeRow {
    fn new(id: QuorumNodeId, last_seen: FrameRef) -> NodeRow {
        NodeRow {
            id,
            address: None,
            last_seen,
            sent_requests: 0,
            votes: VoteCounts::default(),
            pre_votes: VoteCounts::default(),
        }
    }

    /// Counts a request of the node.
    fn count_request(&mut self, pdu: &TappedPdu) {
        let Some(index) = NODE_ID_FIELDS.iter().position(|(key, _)| pdu.api_key() == Some(*key)) else {
            return;
        };
        self.last_seen = pdu.frame_ref;
        self.sent_requests |= 1 << index;
        self.address.get_or_insert(Endpoint::host_only(pdu.client.host));
    }

    /// Counts a response of the node.
    fn count_response(&mut self, pdu: &TappedPdu) {
        self.last_seen = pdu.frame_ref;
        self.address = Some(pdu.server);
    }

    /// Counts a vote that this node has requested or was granted.
    fn count_vote(&mut self, change: Change) {
        match change {
            Change::VoteRequested(round) => self.vote_counts(round).requested += 1,
            Change::VoteCast {
                vote, granted: true, ..
            } => self.vote_counts(vote).granted += 1,
            _ => {}
        }
    }

    fn vote_counts(&mut self, round: ElectionRound) -> &mut VoteCounts {
        if round.pre_vote {
            &mut self.pre_votes
        } else {
            &mut self.votes
        }
    }

    /// Writes a display filter for the requests of the node, or for its connections if it sends none.
    fn write_filter(&self, state: &State, out: &mut RedactableText) {
        let Some(QuorumNode { node, .. }) = state.cluster.quorum_nodes.get(self.id) else {
            return;
        };
        let mut fields = Vec::new();
        for (index, (_, field)) in NODE_ID_FIELDS.iter().enumerate() {
            if self.sent_requests & (1 << index) != 0 {
                fields.push(*field);
            }
        }
        fields.dedup();
        // To keep the filter short, a registration counts only if the node has sent nothing else.
        if fields.len() > 1 && fields.last() == Some(&CONTROLLER_ID_FIELD) {
            fields.pop();
        }

        for (index, field) in fields.iter().enumerate() {
            let separator = if index > 0 { " or " } else { "" };
            let _ = write!(out.text, "{separator}(kraft.request and {field} == {node})");
        }
        if let Some(address) = self.address
            && fields.is_empty()
            && address.port > 0
        {
            write_server_filter(address, state, out);
        }
    }
}

/// The leader of an epoch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderRow {
    node: i32,
    epoch: i32,
    /// The first message that names the leader.
    at: FrameRef,
    /// The time of that message, or of the last Fetch response of the leader in its epoch.
    last_seen: Timestamp,
    /// A node that has sent or received the first message.
    reporter: Option<QuorumNodeId>,
}

impl Row for LeaderRow {
    const NAME: &'static str = "leaders";
    const TITLE: &'static str = "Leaders by epoch";
    const SUBMENU: Option<Submenu> = Some(Submenu::Cluster);
    const OVERVIEW: InOverview = InOverview::NEVER;
    const COLUMNS: &'static [Column<LeaderRow>] = &[
        integer("node", "Node", Main(2), |row, _| to_integer(row.node)),
        word("state", "State", JsonOnly, |_, _| Some(QuorumRole::Leader.name())),
        integer("epoch", "Epoch", Main(1), |row, _| to_integer(row.epoch)),
        timestamp("first_seen", "First seen", IfRoom(1), |row| Some(row.at.time)),
        timestamp("last_seen", "Last seen", IfRoom(2), |row| Some(row.last_seen)),
        text("filter", "Filter", JsonOnly, |row, _, out| {
            let _ = write!(out.text, "frame.number == {}", row.at.frame);
        }),
        named(CLUSTER, "Cluster", Main(3), |row: &Self, state| {
            cluster_of(row.reporter?, state)
        })
        .optional(),
    ];
}

/// A quorum node in a finished report.
pub(crate) struct ReportedQuorumNode<'a> {
    pub(crate) id: Option<i64>,
    pub(crate) cluster: Option<&'a str>,
    pub(crate) role: Option<QuorumRole>,
}

impl<'a> ReportedRow<'a> for ReportedQuorumNode<'a> {
    const SECTION: &'static str = NodeRow::NAME;

    fn read(row: &'a Cells) -> Self {
        ReportedQuorumNode {
            id: row.number(NODE),
            cluster: row.text(CLUSTER),
            role: QuorumRole::read(row, STATE),
        }
    }
}

impl Word for QuorumRole {
    const ALL: &'static [Self] = &[
        Self::Replica,
        Self::Observer,
        Self::Voter,
        Self::Follower,
        Self::Candidate,
        Self::Leader,
        Self::Resigned,
        Self::Duplicate,
    ];

    fn word(self) -> &'static str {
        self.name()
    }
}

/// The table `-z kraft,quorum`.
#[derive(Debug, Default)]
pub(crate) struct QuorumTable {
    nodes: CountedRows<QuorumNodeId, NodeRow>,
    leaders: CountedRows<ChangeId, LeaderRow>,
    /// The row in `leaders` for the last epoch that each node has led.
    last_epochs: HashMap<QuorumNodeId, ChangeId>,
}

impl QuorumTable {
    /// The row of a node, which is created if it is new.
    fn row(&mut self, id: Option<QuorumNodeId>, at: FrameRef) -> Option<&mut NodeRow> {
        let id = id?;
        self.nodes.get_or_insert_with(id, || NodeRow::new(id, at))
    }

    /// Adds the row for a new leader, and makes sure that the leader has a row among the nodes.
    fn add_leader(&mut self, change: ChangeId, leader: LeaderRow, state: &State) {
        self.leaders.get_or_insert_with(change, || leader);
        let reporter = leader.reporter.and_then(|id| state.cluster.quorum_nodes.get(id));
        let Some(node) = reporter.and_then(|reporter| state.cluster.quorum_nodes.find(reporter.cluster, leader.node))
        else {
            return;
        };
        if self.row(Some(node), leader.at).is_some() {
            self.last_epochs.insert(node, change);
        }
    }

    /// Records a response of `server`. Only a leader serves the metadata log without an error.
    fn confirm_leader(&mut self, server: QuorumNodeId, response: &TappedPdu) {
        if response.api_key() != Some(FETCH.key) || response.traffic.error.is_some() {
            return;
        }
        if let Some(leader) = self
            .last_epochs
            .get(&server)
            .and_then(|change| self.leaders.get_mut(change))
        {
            leader.last_seen = response.frame_ref.time;
        }
    }
}

impl Table for QuorumTable {
    fn name(&self) -> &'static str {
        "quorum"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, state: &State) {
        let nodes = pdu.nodes(state);
        if let Some(row) = self.row(nodes.client, pdu.frame_ref)
            && pdu.direction == Direction::Request
        {
            row.count_request(pdu);
        }
        // The server gets its row with a request already, in case it never responds.
        if let Some(row) = self.row(nodes.server, pdu.frame_ref)
            && pdu.direction == Direction::Response
        {
            row.count_response(pdu);
        }

        for (id, change) in state.timeline.changes.caused_by(pdu.id) {
            if let Change::LeaderElected { node, epoch, .. } = change {
                let leader = LeaderRow {
                    node,
                    epoch,
                    at: pdu.frame_ref,
                    last_seen: pdu.frame_ref.time,
                    reporter: nodes.client.or(nodes.server),
                };
                self.add_leader(id, leader, state);
            }
            if let Some(row) = self.row(nodes.client, pdu.frame_ref) {
                row.count_vote(change);
            }
        }
        if let (Direction::Response, Some(server)) = (pdu.direction, nodes.server) {
            self.confirm_leader(server, pdu);
        }
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        vec![
            self.nodes.section(context),
            self.leaders.section(context),
            failures::section(context),
        ]
    }
}
