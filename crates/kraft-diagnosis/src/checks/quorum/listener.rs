//! Checks for Raft clients that are connected to a broker instead of a controller. The APIs in the ApiVersions response
//! show which one it is.

use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_state::State;
use kraft_state::facts::{MessageContent, raft_node_id};

use super::context::node_of;
use crate::checks::context::Context;
use crate::{Episode, Finalizer, JoinStep, Recorder, rules, say};

rules! {
    /// Fires when a client whose client id is that of a KRaft node's Raft client gets an ApiVersions response that
    /// lists Produce, which only broker listeners offer.
    problem RAFT_AT_BROKER = "raft_at_broker", Warn, Sequence,
        "Raft client is connected to a broker, not a controller", can_end, stuck_at(JoinStep::FindingLeader);
}

/// The remedy for a node that looks for the quorum at a broker's listener.
pub(super) const USE_CONTROLLER_PORT: &str = "On the node that connects, use the port of the controller listener in \
    controller.quorum.voters or controller.quorum.bootstrap.servers";

/// Ends the episodes of the nodes that have found a controller.
pub(super) fn at_end(out: &mut Finalizer) {
    out.resolve(&[&RAFT_AT_BROKER], has_read);
}

/// Checks an ApiVersions response.
pub(super) fn raft_at_broker(context: &Context, out: &mut Recorder) {
    let facts = context.facts;
    let (Some(client), MessageContent::ApiVersions(offer)) = (facts.client.id, facts.content) else {
        return;
    };
    if offer.supports(PRODUCE_REQUEST.key) && raft_node_id(&context.state.names.bytes(client)).is_some() {
        let server = facts.server;
        let cause = say!(
            "{name} is connected to a broker ({server}), not a controller",
            name = client,
            server
        );
        let finding = RAFT_AT_BROKER
            .says(cause, USE_CONTROLLER_PORT)
            .once_per((facts.server, client));
        out.report(finding);
    }
}

/// Whether the node has fetched the metadata log since the episode, which means that it has found a controller.
fn has_read(episode: &Episode, state: &State) -> bool {
    let reading = node_of(episode, state).and_then(|node| node.progress);
    reading.is_some_and(|reading| {
        reading.last_at > episode.failure.last.at.time && reading.offset > 0 && reading.responses > 0
    })
}
