//! Applies the offsets in Fetch and Produce messages, including those that a fetch session leaves out (KIP-227).

use kraft_protocol::schema::messages::{FETCH_REQUEST, FETCH_RESPONSE, PRODUCE_RESPONSE};
use kraft_protocol::views::{FetchRequest, View};

use super::{DecodedPdu, MessageBody};
use crate::facts::{FetchConfig, fetch};
use crate::model::connection::PendingRequest;
use crate::state::State;
use crate::update::{latency, progress};

impl DecodedPdu<'_> {
    /// Applies the offsets in a Fetch or Produce message. Its [facts](DecodedPdu::facts) need them.
    pub fn record_offsets(&self, body: &MessageBody, pending: &mut PendingRequest, state: &mut State) {
        let id = body.kind.id;
        let is_data_response = id == PRODUCE_RESPONSE.id || id == FETCH_RESPONSE.id;
        if is_data_response && !body.view.has_error_or_throttle() {
            state.cluster_view_mut(self.pdu.connection).has_traffic = true;
        }
        self.record_fetch_config(body, state);

        if let Some(request) = body.view.cast::<FetchRequest>() {
            self.record_unanswered_fetch(state);
            latency::on_follower_fetch(self.partitions, self.pdu.connection, self.pdu.frame.time, state);
            self.record_fetch_offsets(request, pending, state);
        } else if id == FETCH_RESPONSE.id {
            self.record_lags(state);
            latency::on_follower_response(self.partitions, self.pdu.connection, state);
        } else if id == PRODUCE_RESPONSE.id {
            self.record_produced_offsets(state);
        }
    }

    #[inline]
    fn record_fetch_config(&self, body: &MessageBody, state: &mut State) {
        let Some(config) = FetchConfig::read(body.view) else {
            return;
        };
        let connection = state.connection_mut(self.pdu.connection);
        let previous = std::mem::replace(&mut connection.fetch.config, config);
        // The offsets of a fetch session are out of date if the capture lacks one of their changes.
        if body.kind.id == FETCH_REQUEST.id && (self.tape.stop().is_some() || config.skips_epoch_after(previous)) {
            connection.fetch.offsets.clear();
        }
        if let (None, Some(replica)) = (previous.replica_id, config.replica_id) {
            let host = connection.endpoints[self.client_side()].host;
            state.record_node_id(host, replica);
        }
    }

    /// Applies the offsets of a Fetch request, unless an earlier request is still in flight. The offsets of such a
    /// pipelined request are kept in `pending` until its response arrives.
    fn record_fetch_offsets(&self, request: FetchRequest, pending: &mut PendingRequest, state: &mut State) {
        let requested = self
            .partitions
            .iter()
            .map(|partition| (partition.key(), Some(partition.offset)));
        let forgotten = fetch::forgotten_partitions(request).map(|key| (key, None));
        let changes = requested.chain(forgotten);

        let connection = state.connection_mut(self.pdu.connection);
        if connection.exchanges.next_expected().is_some() {
            pending.fetch_offsets = changes.collect();
        } else {
            connection.fetch.apply_offsets(changes);
        }
    }

    /// Only requests show what a client consumes, if the capture has no responses.
    fn record_unanswered_fetch(&self, state: &mut State) {
        let connection = state.connection(self.pdu.connection);
        if connection.exchanges.has_seen_response() || connection.fetch.config.replica_id.is_some() {
            return;
        }
        let client = self.client(connection);
        for target in self
            .partitions
            .iter()
            .filter_map(|partition| partition.target(&state.names))
        {
            state.partitions.unanswered_fetches.insert((client, target.topic), ());
        }
    }

    fn record_lags(&self, state: &mut State) {
        if let Some(exchange) = &self.new_pdu.exchange {
            let pipelined = exchange.fact.fetch_offsets.iter().copied();
            state.connection_mut(self.pdu.connection).fetch.apply_offsets(pipelined);
        }
        for partition in self.partitions {
            if let Some(lag) = state.connection(self.pdu.connection).fetch.lag(partition) {
                state.partitions.lags.add(self.new_pdu.id, partition.range.at, lag);
            }
        }
    }

    fn record_produced_offsets(&self, state: &mut State) {
        let Some(exchange) = &self.new_pdu.exchange else { return };
        let connection = state.connection(self.pdu.connection);
        let client = self.client(connection);
        let server = self.server(connection);
        let response = self.pdu_ref();
        let request = exchange.fact.info.produce();

        let is_too_late = self.pdu.is_too_late(connection);
        progress::on_produce_response(self.partitions, response, is_too_late, client, server, request, state);
        if request.is_some_and(|request| request.is_acks_all) {
            latency::find_slowest_follower(self.partitions, self.pdu.connection, exchange.sent_at, state);
        }
    }
}
