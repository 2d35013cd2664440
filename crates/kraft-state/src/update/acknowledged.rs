//! Finds the offsets that two brokers have assigned to different records, whichever producers have sent them.
//!
//! The order of two responses proves nothing, because they may overtake each other. But records must get a higher offset
//! than those that were acknowledged before they were sent.

use kraft_protocol::util::Endpoint;

use crate::facts::{Facts, TopicPartition};
use crate::model::partition::acknowledged::AcknowledgedOffsets;
use crate::model::partition::produced::LastAppend;
use crate::model::partition::truncation::{Logs, Truncation};
use crate::state::State;
use crate::thresholds::{LONG_AGO, WINDOW};

/// The offsets of a partition, if a Produce `request` goes to another server than that of the last append.
pub(super) fn at_other_server(
    target: TopicPartition,
    request: &Facts,
    state: &State,
) -> Option<Box<AcknowledgedOffsets>> {
    let known = state.partitions.acknowledged.get(&target)?;
    if known.last.server == request.server {
        return None;
    }
    // A gap may hide the first attempt of a retry.
    let gap = state.last_gap(request.client.into());
    gap.is_none_or(|gap| request.now - gap.time > WINDOW)
        .then(|| Box::new(*known))
}

/// Records an append at `offset`, and a truncation if another broker had got that far `before` the records were sent.
pub(super) fn on_append(
    target: TopicPartition,
    offset: i64,
    before: Option<AcknowledgedOffsets>,
    response: &Facts,
    state: &mut State,
) {
    let append = LastAppend {
        offset,
        server: response.server,
        response: response.pdu_ref(),
        is_acks_1: response.request_info.produce().is_some_and(|request| request.is_acks_1),
    };
    let first = AcknowledgedOffsets {
        first_offset: offset,
        since: response.id,
        last: append,
        client: response.client,
    };
    let known = state.partitions.acknowledged.get_or_insert_with(target, || first);
    // Offset 0 is that of a new topic.
    if offset == 0 {
        *known = first;
    }
    known.last = append;
    known.client = response.client;

    let Some(before) = before.filter(|before| before.since == known.since) else {
        return;
    };
    // A lower offset may be that of a retry whose first attempt came before the capture.
    let is_reused = (before.first_offset..=before.last.offset).contains(&offset);
    if !is_reused || !is_same_log(target, before.last, append, state) {
        return;
    }
    let truncations = &mut state.partitions.truncations;
    if truncations.get(&target).is_none_or(|known| known.logs != Logs::One) {
        let mut truncation = Truncation::between((before.client, before.last), (response.client, append));
        truncation.logs = Logs::One;
        truncations.insert(target, truncation);
    }
}

/// Whether two appends are known to be those of two brokers to the same partition.
fn is_same_log(target: TopicPartition, earlier: LastAppend, later: LastAppend, state: &State) -> bool {
    let servers = [earlier.server, later.server];
    let [cluster, other_cluster] = servers.map(|server| state.endpoints.cluster_of_server(server));
    // Two clusters may have been formatted with the same id.
    let [node, other_node] = servers.map(|server| state.node_at(server));
    let are_peers = cluster.is_some() && cluster == other_cluster && (node.is_none() || node != other_node);
    let have_registered = servers
        .iter()
        .all(|server| state.cluster.listeners.latest(*server).is_some());
    // In a long pause, another host may have deleted the topic and created it again.
    let is_same_topic = later.response.time - earlier.response.time < LONG_AGO
        && !state.may_be_deleted(target.topic, earlier.response.time, later.server);
    are_peers && is_same_topic && (have_registered || !are_listed_apart(servers, state))
}

/// Whether two servers are advertised, but not as the brokers of one cluster.
fn are_listed_apart(servers: [Endpoint; 2], state: &State) -> bool {
    let [Some(one), Some(other)] = servers.map(|server| state.advertiser_of(server)) else {
        return false;
    };
    state.endpoints.advertised.are_listed_apart(one.address, other.address)
}
