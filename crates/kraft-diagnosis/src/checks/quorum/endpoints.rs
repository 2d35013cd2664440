//! Checks the controller addresses that responses advertise or come from.

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::schema::messages::{FETCH_RESPONSE as FETCHED, FETCH_SNAPSHOT_RESPONSE as LOADED};
use kraft_protocol::util::{Endpoint, NameKind, is_loopback};
use kraft_protocol::views::{LogResponse, View};

use super::context::{QuorumContext, quorum_of};
use crate::{Recorder, node_id, rules, say};

rules! {
    /// Fires when a quorum response advertises a controller with a loopback host, such as localhost, on a connection
    /// between two different addresses that are not both loopback.
    problem LOCAL_CONTROLLER = "local_controller", Error, Response,
        "Controller address that other machines cannot reach";
    /// Fires when a successful Fetch or FetchSnapshot response for the metadata log names one node as the leader, but
    /// comes from an address previously known as another node's. It is harmless if the IP address was reassigned to
    /// another controller.
    note SHARED_ADDRESS = "shared_address", Note, Response, "One address has responded as several controllers";
}

/// Checks the address of the leader in a response.
pub(super) fn on_response(context: &QuorumContext, out: &mut Recorder) {
    local_controller(context, out);
    if [FETCHED.id, LOADED.id].contains(&context.facts.kind.id) {
        shared_address(context, out);
    }
}

/// A controller in the response that only processes on its own machine can reach: its id, its address, and the bytes of the host.
fn unreachable_controller(context: &QuorumContext) -> Option<(i32, Endpoint, ByteRange)> {
    let response: LogResponse = context.facts.message.cast()?;
    // If all nodes run on the same machine, loopback addresses work.
    if context.facts.is_local {
        return None;
    }
    response.node_endpoints().find_map(|endpoint| {
        let found = endpoint.host_field()?;
        let port = endpoint.port()?.try_into().ok()?;
        let host = found.text().filter(|host| is_loopback(host))?;
        let machine = Endpoint {
            host: context.common.name(NameKind::Host, host),
            port,
        };
        Some((endpoint.node_id()?, machine, found.range()))
    })
}

fn local_controller(context: &QuorumContext, out: &mut Recorder) {
    let Some((node, address, place)) = unreachable_controller(context) else {
        return;
    };
    let cause = say!(
        "Controller {node} is advertised as {address}, which other machines cannot reach",
        node = node_id(node),
        address
    );
    let remedy = "Check advertised.listeners on the controllers";
    let finding = LOCAL_CONTROLLER
        .at(place, cause, remedy)
        .of(quorum_of(context.common))
        .once_per(node);
    out.report(finding);
}

/// Only the leader answers without an error. If the same address has answered as another node before, something in front of the
/// controllers distributes the connections.
fn shared_address(context: &QuorumContext, out: &mut Recorder) {
    if context.raft.error != 0 {
        return;
    }
    let server = context.facts.server;
    let Some(id) = context.state.endpoints.servers.get(server).node else {
        return;
    };
    let (Some(known), Some(now)) = (context.state.cluster.quorum_nodes.get(id), context.raft.leader_id()) else {
        return;
    };
    if known.node == now {
        return;
    }

    let one = known.node.min(now);
    let other = known.node.max(now);
    let cause = say!(
        "{server} has responded as several controllers: {one} and {other}",
        server,
        one = node_id(one),
        other = node_id(other)
    );
    let remedy = "If this is a load balancer or a service, use each controller's own address instead: in its \
        advertised.listeners, and in controller.quorum.voters on all nodes. Keep the ids in that list as they are";
    let finding = SHARED_ADDRESS
        .says(cause, remedy)
        .of(quorum_of(context.common))
        .once_per(server);
    out.report(finding);
}
