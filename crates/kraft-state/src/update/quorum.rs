//! Updates the state from the messages of the KRaft quorum.

use kraft_protocol::schema::METADATA_VERSION;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::schema::messages::FETCH_RESPONSE;
use kraft_protocol::util::Direction;
use kraft_protocol::views::{Body, View};

use crate::facts::image::MetadataChange;
use crate::facts::quorum::UNKNOWN_SERVER_ERROR;
use crate::facts::{
    ChangeSubject, ChangeValue, ClusterName, Facts, PendingQuorumRequest, QuorumContent, QuorumMessage, RequestInfo,
    VoterChange, quorum,
};
use crate::model::cluster::broker::LogReader;
use crate::model::cluster::node_state::{Attempts, ControllerRegistrations, NodeState, SnapshotFetch};
use crate::model::cluster::quorum::{Leader, Quorum};
use crate::model::cluster::quorum_node::{DuplicateProgress, QuorumNode};
use crate::model::cluster::quorums::Resignation;
use crate::model::connection::parties::Requester;
use crate::model::connection::session::Session;
use crate::model::ids::QuorumNodeId;
use crate::model::occurrences::Occurrences;
use crate::model::timeline::changes::Change;
use crate::query::raft::{follows_another_leader, is_duplicate_node, log_fetch, named_leader, resigned_leader};
use crate::state::{State, Transition};
use crate::thresholds::{QUIET, REPEATED, SAME_EVENT};

/// The error codes that prove that a server has accepted the cluster id of a request, because it checks that first.
const CLUSTER_ID_ACCEPTED: [i64; 4] = [
    code("NONE"),
    code("NOT_LEADER_OR_FOLLOWER"),
    code("FENCED_LEADER_EPOCH"),
    code("UNKNOWN_LEADER_EPOCH"),
];

/// Applies a quorum message of `cluster`. For a request, returns the data to keep until its response.
pub(super) fn on_message(
    facts: &Facts,
    message: &QuorumMessage,
    cluster: ClusterName,
    state: &mut State,
) -> RequestInfo {
    let mut updater = QuorumUpdater {
        facts,
        message,
        cluster,
        state,
    };
    let info = match facts.direction {
        Direction::Request => RequestInfo::Quorum(updater.identify_from_request()),
        Direction::Response => {
            updater.identify_from_response();
            RequestInfo::Other
        }
    };
    updater.apply();
    info
}

/// Records the highest `metadata.version` that the registration of a broker or controller supports.
pub(super) fn record_supported_level(facts: &Facts, cluster: ClusterName, id: i32, state: &mut State) {
    let level = match Body::new(facts.message) {
        Body::BrokerRegistrationRequest(request) => request
            .features()
            .find(|feature| feature.name() == Some(METADATA_VERSION))
            .and_then(|feature| feature.max_supported_version()),
        Body::ControllerRegistrationRequest(request) => request
            .features()
            .find(|feature| feature.name() == Some(METADATA_VERSION))
            .and_then(|feature| feature.max_supported_version()),
        _ => None,
    };
    let release = state.connection(facts.connection).session.release;
    if let Some(node) = state.cluster.quorums.nodes.get_mut(&(cluster, id)) {
        node.supported_level = release.zip(level);
    }
}

/// One quorum message, and the state that it is applied to.
struct QuorumUpdater<'a> {
    facts: &'a Facts<'a>,
    message: &'a QuorumMessage<'a>,
    cluster: ClusterName,
    state: &'a mut State,
}

impl QuorumUpdater<'_> {
    /// Records which nodes a request shows to be controllers. Returns the data to keep until the response.
    fn identify_from_request(&mut self) -> PendingQuorumRequest {
        use QuorumContent::{BeginEpoch, EndEpoch, RegistrationRequest, VoteRequest};
        let request = self.message.to_pending(self.facts.message, &self.state.names);
        // Only controllers send these requests, and only to each other.
        if !matches!(
            self.message.content,
            VoteRequest(_) | BeginEpoch { .. } | EndEpoch | RegistrationRequest { .. }
        ) {
            return request;
        }

        if let Some(sender) = request.node {
            self.mark_as_controller(sender);
        }
        if let Some((voter, _)) = request.voter {
            let server = self.state.endpoints.servers.all.entry(self.facts.server);
            let [lowest, highest] = server.voters.unwrap_or([voter; 2]);
            server.voters = Some([lowest.min(voter), highest.max(voter)]);
            self.mark_as_controller(voter);
        }
        request
    }

    /// Records which cluster id the server accepts, that the leader is a controller, and which node may fetch the log.
    fn identify_from_response(&mut self) {
        use QuorumContent::{RegistrationRequest, VoterChangeRequest};
        let facts = self.facts;
        let Some(request) = facts.request_info.quorum_request() else {
            return;
        };
        if matches!(
            request.content,
            Some(VoterChangeRequest(..) | RegistrationRequest { .. })
        ) {
            return;
        }

        if let Some(cluster) = request.cluster
            && CLUSTER_ID_ACCEPTED.contains(&self.message.error)
        {
            self.state.record_accepted_cluster(cluster, facts, facts.id);
        }
        self.state
            .activity_mut(self.state.cluster_at(facts.server))
            .last_quorum_response_at = Some(facts.now);
        if let Some(leader) = self.message.leader_id() {
            self.mark_as_controller(leader);
        }

        let Some(node) = request.node else { return };
        if self.message.error != 0 {
            return;
        }
        // A node that was running before the capture began has registered back then.
        let node_state = self.state.cluster.quorums.node(self.cluster, node);
        let reader = if node_state.is_some_and(|state| state.fetches.started_before_capture()) {
            None
        } else {
            Some(LogReader {
                first: facts.id,
                began: facts.now,
            })
        };
        let node = self.state.node_in(self.cluster, node);
        self.state.cluster.log_readers.get_or_insert_with(node, || reader);
    }

    /// Records that a node is a controller, and so is not expected to register as a broker.
    fn mark_as_controller(&mut self, node: i32) {
        let node = self.state.node_in(self.cluster, node);
        *self.state.cluster.log_readers.entry(node) = None;
    }

    /// Applies the message to the quorum, its nodes and the connection.
    fn apply(&mut self) {
        if let Some((id, requester)) = self.identify_requester() {
            if matches!(self.message.content, QuorumContent::FetchRequest { .. })
                && let Some(fetch) = log_fetch(self.facts)
            {
                self.state.cluster.quorum_nodes.record_fetch(id, fetch);
            }
            // A duplicate is rejected, so its messages say nothing about the quorum.
            if requester.is_duplicate {
                self.apply_to_duplicate(id);
                return;
            }
            self.record_if_rejected(requester.node);
            self.record_attempt(requester.node);
        }

        self.update_connection();
        self.update_leader();
        self.apply_content();
        self.apply_control_records();
    }

    /// Returns the node that has sent the request of this exchange, and records it on the connection. For a request of
    /// an admin client, this is the voter that is added or removed.
    fn identify_requester(&mut self) -> Option<(QuorumNodeId, QuorumNode)> {
        let facts = self.facts;
        let named = match self.message.content {
            QuorumContent::VoterChangeRequest(_, voter) => Some(voter),
            content => content.sender(self.message.leader),
        };
        let Some(node) = named else {
            // A response does not name the requester, but the connection has it from the request.
            let requester = self
                .state
                .connection(facts.connection)
                .parties
                .requesters
                .at(facts.request?)?;
            let Requester::Node(id) = requester else { return None };
            return Some((id, self.state.cluster.quorum_nodes.get(id)?));
        };

        let is_duplicate = is_duplicate_node(facts, self.message, self.cluster, node, self.state);
        let requester = QuorumNode {
            cluster: self.cluster,
            node,
            is_duplicate,
        };
        let id = self.state.cluster.quorum_nodes.get_or_insert(requester);
        self.state
            .connection_mut(facts.connection)
            .parties
            .requesters
            .set(facts.id, Requester::Node(id));
        Some((id, requester))
    }

    /// Counts a request as an attempt, until the node asks for a later offset or is known to have the whole log.
    fn record_attempt(&mut self, id: i32) {
        use QuorumContent::{FetchRequest, FetchResponse, SnapshotRequest, VoteRequest};

        let facts = self.facts;
        let QuorumMessage { content, error, .. } = *self.message;
        let request = self.request_content().unwrap_or(content);
        if facts.is_too_late || !matches!(request, FetchRequest { .. } | SnapshotRequest { .. } | VoteRequest(_)) {
            return;
        }

        let node = self.node(id);
        let has_progress = match (content, node.progress) {
            (FetchRequest { offset, .. }, Some(before)) => offset > before.offset,
            (FetchResponse { end }, Some(asked)) => error == 0 && asked.offset >= end,
            (SnapshotRequest { position, .. }, _) => position > 0,
            _ => false,
        };
        // During a long pause, the node may have followed a leader outside the capture.
        let ended = node
            .attempts
            .take_if(|earlier| has_progress || facts.now - earlier.requests.last.time > QUIET);
        if facts.direction == Direction::Request {
            node.attempts = Some(Attempts {
                requests: Occurrences::after(node.attempts.map(|earlier| earlier.requests), facts.pdu_ref()),
                connection: facts.connection,
                server: facts.server,
                response: node.attempts.and_then(|earlier| earlier.response),
            });
        } else if let Some(attempts) = &mut node.attempts {
            attempts.response = Some((facts.now, error));
        }

        if ended
            .or(node.attempts)
            .is_some_and(|attempts| attempts.requests.count >= REPEATED)
        {
            self.state
                .transitions
                .push(Transition::Attempts(self.state.node_in(self.cluster, id)));
        }
    }

    /// Applies a Fetch request of a second process with the same `node.id`.
    fn apply_to_duplicate(&mut self, id: QuorumNodeId) {
        let QuorumContent::FetchRequest {
            replica: Some(node),
            offset,
            epoch,
        } = self.message.content
        else {
            return;
        };
        let high_watermark = self
            .state
            .cluster
            .quorums
            .get(self.cluster)
            .and_then(Quorum::high_watermark);
        self.state.cluster.quorum_nodes.record_duplicate_fetch(
            id,
            DuplicateProgress {
                epoch,
                offset,
                high_watermark,
            },
        );
        self.record_change(Change::DuplicateFetchStarted { node });
        if let Some(fetch) = log_fetch(self.facts) {
            self.state
                .cluster
                .quorums
                .record_fetch_connection(self.cluster, node, fetch);
        }
    }

    /// Marks a broker process as rejected if a Fetch response does not let it read the metadata log.
    fn record_if_rejected(&mut self, node: i32) {
        let is_rejection = self.facts.kind.id == FETCH_RESPONSE.id && self.message.rejects_node();
        if !is_rejection {
            return;
        }
        // A controller has no broker process, even if it has a wrong cluster id.
        let server = self.facts.server;
        let node_in_own = self.state.node_in(self.cluster, node);
        let node_in_rejecting = self.state.cluster_at(server).node(node);
        if !self.state.is_identified(node_in_own) && !self.state.is_identified(node_in_rejecting) {
            let cluster = self.cluster.id(&self.state.names);
            self.state
                .cluster
                .brokers
                .record_rejected_fetch(node_in_own, cluster, server, self.facts.id);
        }
    }

    /// The node that has sent this response, if the exchange proves it.
    fn responder(&self) -> Option<i32> {
        let message = self.message;
        match self.request_content() {
            // The request may have reached another node than the one that it was meant for.
            _ if message.error == const { code("INVALID_VOTER_KEY") } => None,
            Some(QuorumContent::VoteRequest(vote)) => vote.voter,
            Some(QuorumContent::BeginEpoch { voter }) => voter,
            // Only the leader responds without an error.
            _ if message.content.is_log_response() && message.error == 0 => message.leader_id(),
            _ => None,
        }
    }

    /// Records the cluster of the connection, and the nodes at its two ends.
    fn update_connection(&mut self) {
        let facts = self.facts;
        let content = self.message.content;
        if let Some(node) = self.responder() {
            let id = self
                .state
                .cluster
                .quorum_nodes
                .get_or_insert(QuorumNode::original(self.cluster, node));
            let connection = self.state.connection_mut(facts.connection);
            connection.parties.nodes.set(facts.id, id);
            connection.session.node = Some(node);
            if content.is_log_response() {
                let server = self.state.endpoints.servers.all.entry(facts.server);
                server.has_several_nodes |= server.node.replace(id).is_some_and(|earlier| earlier != id);
            }
            if let Some(leader) = self.message.leader {
                self.node(node).raise_epoch(leader.epoch);
            }
        }

        let session = &mut self.state.connection_mut(facts.connection).session;
        if let QuorumContent::FetchRequest {
            replica: Some(replica), ..
        } = content
        {
            session.replica = Some(replica);
        }
        if self.message.cluster.is_some() {
            session.cluster.get_or_insert(self.cluster);
        }
    }

    /// Records the leader that the message names, or that there is none.
    fn update_leader(&mut self) {
        let facts = self.facts;
        let error = self.message.error;
        let quorum = self.quorum();
        if error == UNKNOWN_SERVER_ERROR && quorum.leader().is_none() {
            quorum.first_server_error.get_or_insert(facts.id);
        }

        let Some(named) = self.message.leader else { return };
        let Some(leader) = named_leader(named, facts) else {
            self.quorum().record_no_leader(named.epoch, facts.pdu_ref());
            return;
        };
        let quorums = &mut self.state.cluster.quorums;
        if let Some(change) = quorums.record_leader(self.cluster, leader, facts.pdu_ref()) {
            self.state
                .cluster
                .quorum_nodes
                .get_or_insert(QuorumNode::original(self.cluster, leader.node));
            self.record_change(change);
        }

        match self.message.content {
            QuorumContent::EndEpoch => {
                self.record_resignation(Resignation {
                    node: leader.node,
                    epoch: leader.epoch,
                    is_announced: true,
                });
            }
            QuorumContent::BeginEpoch { voter } => {
                self.record_sender(leader.node);
                if let Some(voter) = voter {
                    self.quorum().record_elector(voter);
                }
            }
            _ => {}
        }
        if let Some(resignation) = resigned_leader(facts, self.message, self.state) {
            self.record_resignation(resignation);
        }
        if self.proves_leader_is_running() {
            self.quorum().end_leaderless(leader.epoch);
        }
        if matches!(self.request_content(), Some(QuorumContent::VoteRequest(vote)) if vote.epoch > leader.epoch) {
            self.quorum().record_ignored_candidate(leader.epoch, facts.now);
        }
    }

    /// Whether the message comes from the leader, or from a voter that follows it. An error response only names the
    /// last known leader.
    fn proves_leader_is_running(&self) -> bool {
        match self.message.content {
            QuorumContent::FetchResponse { .. }
            | QuorumContent::SnapshotResponse { .. }
            | QuorumContent::DescribeResponse { .. }
            | QuorumContent::VoteResponse { .. } => self.message.error == 0,
            QuorumContent::BeginEpoch { .. } => true,
            _ => false,
        }
    }

    fn record_resignation(&mut self, resignation: Resignation) {
        let change = self
            .state
            .cluster
            .quorums
            .record_resignation(self.cluster, resignation, self.facts.pdu_ref());
        if let Some(change) = change {
            self.record_change(change);
        }
    }

    /// Applies the part of the message that depends on its type.
    fn apply_content(&mut self) {
        match self.message.content {
            QuorumContent::VoteRequest(vote) => {
                let change = self
                    .state
                    .cluster
                    .quorums
                    .record_vote_request(self.cluster, vote, self.facts.pdu_ref());
                self.record_change(change);
            }
            QuorumContent::VoteResponse { granted } => self.on_vote_response(granted),
            QuorumContent::FetchRequest {
                replica: Some(replica),
                offset,
                epoch,
            } => {
                self.on_fetch_request(replica, offset, epoch);
            }
            QuorumContent::FetchResponse { end } => self.on_fetch_response(end),
            QuorumContent::SnapshotRequest {
                replica: Some(replica),
                end,
                position,
            } => {
                self.on_snapshot_request(replica, end, position);
            }
            QuorumContent::SnapshotResponse { read, size } => self.on_snapshot_response(read >= size),
            QuorumContent::DescribeResponse { end } => self.on_describe_response(end),
            QuorumContent::VoterChangeRequest(change, node) => {
                // Each voter updates its own entry when it starts, which usually changes nothing.
                if change != VoterChange::Update {
                    self.record_change(Change::VoterChangeRequested { node, change });
                }
            }
            QuorumContent::VoterChangeResponse(_) => self.on_voter_change_response(),
            QuorumContent::RegistrationRequest { controller } => self.on_registration_request(controller),
            QuorumContent::RegistrationResponse => self.on_registration_response(),
            QuorumContent::FetchRequest { replica: None, .. }
            | QuorumContent::SnapshotRequest { replica: None, .. }
            | QuorumContent::BeginEpoch { .. }
            | QuorumContent::EndEpoch
            | QuorumContent::EpochResponse
            | QuorumContent::Rejected => {}
        }
    }

    fn on_vote_response(&mut self, granted: bool) {
        let Some(QuorumContent::VoteRequest(vote)) = self.request_content() else {
            return;
        };
        self.record_change(Change::VoteCast {
            vote: vote.into(),
            voter: self.responder(),
            granted,
        });
        if let Some(voter) = self.session().node {
            self.record_sender(voter);
        }

        if granted {
            self.state.cluster.quorums.record_vote_granted(self.cluster, vote);
        } else if let (0, Some(request)) = (self.message.error, self.facts.request) {
            let follows_other = follows_another_leader(self.message, vote);
            self.state
                .cluster
                .quorums
                .record_vote_rejected(self.cluster, vote, request, self.facts.now, follows_other);
        }
    }

    fn on_fetch_request(&mut self, replica: i32, offset: i64, epoch: i32) {
        let facts = self.facts;
        self.check_redirect(replica);
        self.refute_exit(replica);

        let change =
            self.state
                .cluster
                .quorums
                .record_fetch_request(self.cluster, replica, offset, epoch, facts.pdu_ref());
        if let Some(change) = change {
            self.record_change(change);
        }
        self.state.timeout_bounds_mut(self.cluster).record_fetch_offset(offset);
        if let Some(fetch) = log_fetch(facts) {
            self.state
                .cluster
                .quorums
                .record_fetch_connection(self.cluster, replica, fetch);
        }
    }

    /// Withdraws the assumption that a broker exited when its heartbeat connection was closed, if the broker still
    /// fetches on a connection that it had opened before.
    fn refute_exit(&mut self, replica: i32) {
        let opened_at = self.state.connection(self.facts.connection).usage.first_request_at;
        let node = self.state.node_in(self.cluster, replica);
        if let Some(broker) = self.state.cluster.brokers.all.peek_mut(&node) {
            broker
                .disconnected
                .take_if(|end| opened_at < Some(end.time) && self.facts.now - end.time > SAME_EVENT);
        }
    }

    /// Checks whether a fetching node has followed its last redirect. A node fetches from the new leader at once, so if
    /// it restarts instead, the redirect was the last thing that its previous process saw.
    fn check_redirect(&mut self, replica: i32) {
        let server_id = self.state.endpoints.servers.get(self.facts.server).node;
        let server = server_id
            .and_then(|id| self.state.cluster.quorum_nodes.get(id))
            .map(|server| server.node);
        let fetch = log_fetch(self.facts);

        let node = self.node(replica);
        if node.redirected_to.is_some() && node.redirected_to == server {
            node.redirected_to = None;
            node.stopped_after_redirect_to = None;
        } else if fetch.is_some_and(|fetch| node.fetches.is_restart(fetch)) {
            node.stopped_after_redirect_to = node.redirected_to.take();
        }
    }

    fn on_fetch_response(&mut self, high_watermark: i64) {
        let facts = self.facts;
        self.record_server_as_sender();
        let replica = self.session().replica;
        let leader = self.message.leader_id();

        if let Some(replica) = replica {
            self.node(replica).has_fetch_error = self.message.error != 0;
        }
        if self.message.error != 0 {
            if let (Some(replica), Some(_)) = (replica, leader) {
                self.node(replica).redirected_to = leader;
            }
            return;
        }

        if let Some(replica) = replica {
            self.node(replica).record_served(facts.pdu_ref().frame_ref());
            self.state.cluster.quorums.record_fetch_response(self.cluster, replica);
        }
        self.record_high_watermark(high_watermark);
        if let Some(leader) = leader {
            let node = self.node(leader);
            if high_watermark >= 0 {
                node.log_end_offset = node.log_end_offset.max(Some(high_watermark));
            }
        }
        // The records of a response that was not captured completely are unknown.
        if facts.is_complete {
            self.state
                .timeout_bounds_mut(self.cluster)
                .record_log_end(high_watermark, facts.now);
        }
    }

    fn record_high_watermark(&mut self, high_watermark: i64) {
        let epoch = self.message.leader.map(|leader| leader.epoch);
        self.quorum().record_high_watermark(high_watermark, epoch);
    }

    fn on_snapshot_request(&mut self, replica: i32, end_offset: i64, position: i64) {
        let facts = self.facts;
        self.state.connection_mut(facts.connection).session.replica = Some(replica);

        let node = self.record_sender(replica);
        let is_new_snapshot = node.snapshot.is_none_or(|snapshot| snapshot.end_offset != end_offset);
        if is_new_snapshot {
            node.snapshot = Some(SnapshotFetch {
                end_offset,
                first_request: facts.id,
                began: facts.now,
            });
            node.snapshot_starts = 0;
        }
        if position == 0 {
            node.snapshot_starts += 1;
        }

        if is_new_snapshot {
            self.record_change(Change::SnapshotRequested {
                node: replica,
                end: end_offset,
            });
        }
    }

    fn on_snapshot_response(&mut self, is_last_chunk: bool) {
        self.record_server_as_sender();
        let Some(replica) = self.session().replica else { return };
        if is_last_chunk && self.message.error == 0 {
            self.node(replica).snapshot = None;
        }
    }

    fn on_describe_response(&mut self, high_watermark: i64) {
        let facts = self.facts;
        let Some(response) = facts.message.cast() else { return };
        let replicas = quorum::replicas(response);
        let voters = replicas.iter().filter(|replica| replica.is_voter).map(|voter| voter.id);
        self.record_high_watermark(high_watermark);
        // An incomplete response may list only some of the voters.
        if facts.is_complete {
            self.quorum().set_voters(voters, facts.id);
        }

        for replica in replicas {
            let node = self.node(replica.id);
            if replica.log_end_offset >= 0 {
                node.log_end_offset = Some(replica.log_end_offset);
            }
        }
    }

    fn on_voter_change_response(&mut self) {
        let Some(request) = self.facts.request else { return };
        let Some(QuorumContent::VoterChangeRequest(change, node)) = self.request_content() else {
            return;
        };
        let error = self.message.error;
        if error != 0 {
            self.record_change(Change::VoterChangeRejected { node, change, error });
            return;
        }

        let value = match change {
            VoterChange::Add => Some(ChangeValue::Created(None)),
            VoterChange::Remove => Some(ChangeValue::Deleted),
            VoterChange::Update => None,
        };
        if let Some(value) = value {
            self.state
                .record_requested_change(ChangeSubject::Voter(node).becomes(value), self.facts);
        }
        self.quorum().apply_voter_change(node, change);

        let now = self.facts.now;
        let voter = self.node(node);
        match change {
            VoterChange::Add => voter.removed = None,
            VoterChange::Remove => {
                voter.removed = Some((request, now));
                voter.left_voters_at = Some(now);
            }
            VoterChange::Update => {}
        }
    }

    fn on_registration_request(&mut self, controller: i32) {
        let none_yet = ControllerRegistrations {
            first: self.facts.id,
            attempts: 0,
            last_error: None,
        };
        let registrations = self.record_sender(controller).registering.get_or_insert(none_yet);
        registrations.attempts = registrations.attempts.saturating_add(1);
        record_supported_level(self.facts, self.cluster, controller, self.state);
    }

    fn on_registration_response(&mut self) {
        let Some(QuorumContent::RegistrationRequest { controller }) = self.request_content() else {
            return;
        };
        let error = self.message.error;
        let node = self.node(controller);
        if error == 0 {
            node.registering = None;
        } else if let Some(registrations) = &mut node.registering {
            registrations.last_error = Some(error);
        }
    }

    /// Applies the control records about elections and voters. A replica may fetch them much later, so they name past
    /// leaders, and not necessarily the current one.
    fn apply_control_records(&mut self) {
        let facts = self.facts;
        for entry in facts.log.into_iter().flat_map(|updates| &updates.control) {
            let voters = match &entry.change {
                MetadataChange::Elected(leader, voters) => {
                    self.quorum().record_past_leader(Leader {
                        epoch: entry.batch.epoch,
                        node: *leader,
                        pdu: facts.id,
                        began: facts.now,
                    });
                    voters
                }
                MetadataChange::Voters(voters) => voters,
                _ => continue,
            };
            let is_latest = self.state.cluster.logs.entry(self.cluster).apply_voters(entry);
            let quorum = self.quorum();
            let (known_voters, _) = quorum.voters();
            if !known_voters.is_empty() && !is_latest {
                continue;
            }
            let is_same = voters.len() == known_voters.len() && voters.iter().all(|id| known_voters.contains(id));
            let removed: Vec<i32> = known_voters.iter().copied().filter(|id| !voters.contains(id)).collect();
            quorum.set_voters(voters.iter().copied(), facts.id);
            for id in removed {
                self.node(id).left_voters_at = Some(facts.now);
            }

            let is_change =
                matches!(entry.change, MetadataChange::Voters(_)) && !is_same && !entry.batch.is_in_snapshot;
            if is_change && !self.state.is_replayed(entry, self.cluster) {
                let change = ChangeSubject::Voters.becomes(ChangeValue::Brokers(voters[..].into()));
                self.state.record_cluster_change(change, facts.pdu_ref());
            }
        }
    }

    /// The content of the request that this message responds to.
    fn request_content(&self) -> Option<QuorumContent> {
        self.facts.request_info.quorum_request()?.content
    }

    fn session(&self) -> &Session {
        &self.state.connection(self.facts.connection).session
    }

    /// The quorum of the message's cluster, which is added if it is new.
    fn quorum(&mut self) -> &mut Quorum {
        self.state.cluster.quorums.get_or_insert(self.cluster)
    }

    /// A node of the message's cluster, which is added if it is new.
    fn node(&mut self, id: i32) -> &mut NodeState {
        self.state
            .cluster
            .quorums
            .node_mut(self.cluster, id, self.facts.pdu_ref())
    }

    /// Records that the node `id` has sent this message, and returns the node.
    fn record_sender(&mut self, id: i32) -> &mut NodeState {
        self.state
            .cluster
            .quorums
            .record_message(self.cluster, id, self.facts.pdu_ref())
    }

    /// Records that the server of the connection has sent this message, if its `node.id` is known.
    fn record_server_as_sender(&mut self) {
        if let Some(server) = self.session().node {
            self.record_sender(server);
        }
    }

    fn record_change(&mut self, change: Change) {
        self.state.timeline.changes.record(self.facts.id, change);
    }
}
