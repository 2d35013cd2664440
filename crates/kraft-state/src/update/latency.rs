//! Updates the latency breakdowns and request patterns from TCP segments and completed exchanges.

use std::ops::Range;

use kraft_net::{Exchange, SegmentStats, Side, StallFrames, TimedSegment, WindowScale};
use kraft_protocol::decode::records::batch_headers;
use kraft_protocol::schema::messages::*;
use kraft_protocol::util::{ConnectionId, FrameRef, PduRef, TimeDelta, Timestamp};

use crate::facts::{FetchConfig, PartitionEntry};
use crate::model::connection::fetch::is_fetch_api;
use crate::model::connection::usage::{is_regular_api, is_workload_api};
use crate::model::connection::{Connection, PendingRequest};
use crate::model::latency::LatencyState;
use crate::model::latency::breakdown::{
    BreakdownKey, ConnectionRole, EncryptedBreakdown, FetchCounters, LatencyBreakdown, PacketLoss, Phase, RequestStats,
    SlowRequests, TimedResponses,
};
use crate::model::latency::followers::FollowerAck;
use crate::model::latency::patterns::{ClientPatterns, ProduceSample, has_lingered};
use crate::model::latency::tracker::{
    ExchangeLatency, ExchangeTimes, FetchStats, LatencyTracker, MessageTimes, ResponseOutcome,
};
use crate::model::occurrences::Occurrences;
use crate::state::State;
use crate::thresholds::{BUSY_PAUSE, NOTICEABLE_DELAY};

/// The APIs whose service time includes replication, because the coordinator writes them to an internal topic.
const REPLICATED_APIS: [i16; 6] = [
    OFFSET_COMMIT_REQUEST.key,
    TXN_OFFSET_COMMIT_REQUEST.key,
    INIT_PRODUCER_ID_REQUEST.key,
    ADD_PARTITIONS_TO_TXN_REQUEST.key,
    ADD_OFFSETS_TO_TXN_REQUEST.key,
    END_TXN_REQUEST.key,
];

/// Applies the TCP header of a segment, before the messages in the segment are read.
pub fn on_tcp_segment(id: ConnectionId, segment: &TimedSegment, state: &mut State) {
    let (connection, latency) = state.connection_and_latency_mut(id);
    let sender = segment.sender;
    let receiver = segment.sender.other();

    // With acks=0, no response shows that a producer is waiting. If its send buffer is full, it also waits between two
    // requests.
    let is_sending = connection.transport.flows[sender].is_inside_message()
        || (connection.usage.is_one_way && connection.latency.wire.is_released_by_ack(segment));
    connection.latency.wire.on_segment(segment, is_sending);
    if latency.is_skipped {
        return;
    }
    count_encrypted_segments(connection, latency);
    let Some(sample) = segment.analysis.ack.rtt_sample else {
        return;
    };

    let hosts = (connection.endpoints[sender].host, connection.endpoints[receiver].host);
    let estimator = latency.delays.entry(hosts);
    let has_handshake = segment.scale != WindowScale::Unknown;
    connection.latency.wire.round_trips[sender] = Some(estimator.add_sample(sample, has_handshake));
    connection.latency.is_delay_reliable = estimator.is_reliable();
}

/// Records a complete request with the API key `api`. Returns whether it shared a segment with the previous request.
pub fn on_request(api: i16, times: MessageTimes, connection: &mut Connection) -> bool {
    // Before its first regular request, an application may be mistaken for a node because of its client id.
    let is_node = connection.is_from_node() && is_regular_api(api);
    let tracker = &mut connection.latency;
    if is_node {
        tracker.role = ConnectionRole::Cluster;
    } else if tracker.role == ConnectionRole::Other {
        if api == PRODUCE_REQUEST.key {
            tracker.role = ConnectionRole::Producer;
        } else if is_fetch_api(api) {
            tracker.role = ConnectionRole::Consumer;
        }
    }

    let shares_segment = tracker.last_request_at == times.first_byte;
    tracker.last_request_at = times.last_byte;
    shares_segment
}

/// Records the offsets that a Fetch request acknowledges, if a follower has sent it.
///
/// The connection must still have the fetch offsets of the previous request.
pub(super) fn on_follower_fetch(partitions: &[PartitionEntry], id: ConnectionId, now: Timestamp, state: &mut State) {
    if state.latency.is_skipped {
        return;
    }
    let (connection, latency) = state.connection_and_latency_mut(id);
    let Some(follower) = connection.fetch.config.replica_id else {
        return;
    };
    let Some(leader) = connection.server() else { return };

    for partition in partitions {
        let Some(&previous_offset) = connection.fetch.offsets.get(&partition.key()) else {
            continue;
        };
        if previous_offset < partition.offset {
            let ack = FollowerAck {
                follower,
                partition: partition.index.into(),
                offsets: previous_offset..partition.offset,
                time: now,
            };
            latency.follower_acks.entry(leader.host).add(ack);
        }
    }
}

/// Stores the totals of a Fetch response to a follower in its `ResponseOutcome`, so that the pauses of a follower that
/// is behind do not count as idle time.
pub(super) fn on_follower_response(partitions: &[PartitionEntry], id: ConnectionId, state: &mut State) {
    if state.latency.is_skipped {
        return;
    }
    let connection = state.connection_mut(id);
    if connection.fetch.config.replica_id.is_none() {
        return;
    }
    let mut stats = FetchStats::default();
    for partition in partitions {
        let Some(&fetch_offset) = connection.fetch.offsets.get(&partition.key()) else {
            continue;
        };
        let next_offset = batch_headers(partition.batches())
            .last()
            .map_or(fetch_offset, |batch| batch.next_offset);
        stats.records = stats.records.saturating_add(next_offset.abs_diff(fetch_offset));
        stats.bytes += partition.batches().len() as u64;
        stats.has_backlog |= next_offset < partition.offset;
    }
    connection.latency.outcome.fetch = Some(stats);
}

/// Finds the follower that a Produce request with `acks=all` had to wait for, and stores it in the response's outcome.
pub(super) fn find_slowest_follower(
    partitions: &[PartitionEntry],
    id: ConnectionId,
    sent_at: Timestamp,
    state: &mut State,
) {
    /// The number of partitions that are checked. A request has either a few large partitions, or many similar ones.
    const MAX_PARTITIONS: usize = 16;

    let lacks_followers = partitions.iter().all(|partition| {
        let target = partition.target(&state.names);
        let size = target.and_then(|target| state.partitions.topic_sizes.get(&target.topic));
        size.is_some_and(|size| size.has_single_replicas)
    });
    state.connection_mut(id).latency.outcome.lacks_followers = lacks_followers && !partitions.is_empty();

    let connection = state.connection(id);
    let Some(leader) = connection.server() else { return };
    let Some(acks) = state.latency.follower_acks.get(&leader.host) else {
        return;
    };

    // The broker cannot have appended the records before it had finished the previous request.
    let since = connection
        .latency
        .accounted_until
        .map_or(sent_at, |previous_end| previous_end.max(sent_at));
    let slowest = partitions
        .iter()
        .filter(|partition| !partition.has_error())
        .take(MAX_PARTITIONS)
        .filter_map(|partition| acks.slowest_follower(partition.index.into(), partition.base_offset()?, since))
        .max_by_key(|follower| follower.to);
    state.connection_mut(id).latency.outcome.slowest_follower = slowest;
}

/// Adds a completed exchange to the latency state.
///
/// `last_pdu` is the response, whose first byte came at `response_start`. For a request that gets no response,
/// `last_pdu` is the request itself and `response_start` is `None`.
pub(super) fn on_exchange_end(
    exchange: &Exchange<PendingRequest>,
    response_start: Option<Timestamp>,
    id: ConnectionId,
    client_side: Side,
    last_pdu: PduRef,
    state: &mut State,
) {
    if state.latency.is_skipped {
        return;
    }
    let (connection, latency) = state.connection_and_latency_mut(id);
    let api = exchange.api.key;
    let key = BreakdownKey {
        client: connection.client_key(client_side, exchange.request),
        server: connection.endpoints[client_side.other()],
        role: connection.latency.role,
    };
    let fetch_config = connection.fetch.config;
    let readable_at = connection.readable_at(exchange.fact.first_byte_at);
    let tracker = &mut connection.latency;

    let times = ExchangeTimes {
        client: client_side,
        request: MessageTimes {
            first_byte: exchange.fact.first_byte_at,
            last_byte: exchange.sent_at,
        },
        response: response_start.map(|first_byte| MessageTimes {
            first_byte,
            last_byte: last_pdu.time,
        }),
        phase_before: phase_before(exchange, tracker, client_side),
        max_long_poll: max_long_poll(exchange, tracker, &fetch_config),
        service_phase: service_phase(exchange, &tracker.outcome),
    };
    let exchange_latency = tracker.account_exchange(&times);
    let finished = FinishedExchange {
        exchange,
        api,
        readable_at,
        last_pdu,
        client_side,
        latency: &exchange_latency,
        fetch_config,
        outcome: std::mem::take(&mut tracker.outcome),
        sent: tracker.wire.take_stats(client_side),
        received: tracker.wire.take_stats(client_side.other()),
        stall_frames: std::mem::take(&mut tracker.wire.stall_frames),
    };

    finished.add_to_sums(key, response_start.is_some(), tracker, latency);
    if response_start.is_some() {
        latency.timings.add(last_pdu.pdu, exchange_latency.timing);
    }

    tracker.last_api = Some(api);
    if let Some(stats) = finished.outcome.fetch {
        tracker.last_fetch = stats;
    }
}

/// Adds the time up to a response whose request was not captured.
pub(super) fn on_unmatched_response(id: ConnectionId, client_side: Side, response: PduRef, state: &mut State) {
    let (connection, latency) = state.connection_and_latency_mut(id);
    let phases = connection
        .latency
        .account_unmatched_response(client_side, response.time);
    connection.latency.outcome = ResponseOutcome::default();

    let key = BreakdownKey {
        client: connection.client_key(client_side, response.pdu),
        server: connection.endpoints[client_side.other()],
        role: connection.latency.role,
    };
    if let Some(breakdown) = latency.breakdowns.get_mut(&key) {
        breakdown.phases.add(&phases);
    }
}

/// Adds the time up to a response that cannot be decrypted.
pub fn on_encrypted_response(id: ConnectionId, client_side: Side, at: FrameRef, state: &mut State) {
    if state.latency.is_skipped {
        return;
    }
    let (connection, latency) = state.connection_and_latency_mut(id);
    let host = connection.endpoints[client_side].host;
    let server = connection.endpoints[client_side.other()];
    let breakdown = latency
        .encrypted
        .get_or_insert_with((host, server), || EncryptedBreakdown {
            responses: Occurrences::empty_at(at),
            loss: PacketLoss::default(),
            sent: SegmentStats::default(),
            stall_frames: StallFrames::default(),
        });
    breakdown.responses.record(at);

    let phases = connection.latency.account_unmatched_response(client_side, at.time);
    let loss = &mut breakdown.loss;
    loss.stalled = loss.stalled + phases[Phase::Retransmission];
    loss.total = loss.total + phases.total();
}

/// Moves the segment counts of a connection that cannot be decrypted to its breakdown. Under heavy loss, many segments
/// come after the last response.
fn count_encrypted_segments(connection: &mut Connection, latency: &mut LatencyState) {
    let Some(session) = connection.undecrypted().filter(|session| session.responses > 0) else {
        return;
    };
    let host = connection.endpoints[session.client].host;
    let server = connection.endpoints[session.client.other()];
    let Some(breakdown) = latency.encrypted.peek_mut(&(host, server)) else {
        return;
    };
    let client = session.client;
    breakdown
        .stall_frames
        .add_from(&std::mem::take(&mut connection.latency.wire.stall_frames), client);
    let sent = connection.latency.wire.take_stats(client);
    breakdown.sent += sent;
    breakdown.loss.traffic += sent;
    breakdown.loss.traffic += connection.latency.wire.take_stats(client.other());
}

/// The phase of the pause before a request: the client's own delay if it had records to handle, or else idle time.
fn phase_before(exchange: &Exchange<PendingRequest>, tracker: &LatencyTracker, client_side: Side) -> Phase {
    let api = exchange.api.key;
    let previous_fetch = tracker.last_fetch;
    let Some(previous_end) = tracker.accounted_until else {
        return Phase::Idle;
    };
    let pause = exchange.fact.first_byte_at - tracker.delay(client_side) - previous_end;
    let is_processing = previous_fetch.records > 0 && pause >= BUSY_PAUSE;
    let had_records = if previous_fetch.has_backlog || is_processing {
        true
    } else if is_fetch_api(api) {
        previous_fetch.records > 0 && tracker.outcome.fetch.is_some_and(|fetch| fetch.records > 0)
    } else {
        has_lingered(first_record_age(exchange, tracker, client_side), pause)
    };
    if had_records { Phase::Client } else { Phase::Idle }
}

/// The longest time for which the broker may have held a request in a long poll.
fn max_long_poll(exchange: &Exchange<PendingRequest>, tracker: &LatencyTracker, config: &FetchConfig) -> TimeDelta {
    let api = exchange.api.key;
    if !is_fetch_api(api) {
        return TimeDelta::ZERO;
    }
    // A snap length may have cut the request off before its maximum wait.
    if !exchange.fact.is_complete && config.max_wait == TimeDelta::ZERO {
        return TimeDelta::MAX;
    }
    // If enough records were already waiting, the broker had no reason to hold the request.
    let fetched_bytes = tracker.outcome.fetch.map_or(0, |fetch| fetch.bytes);
    if tracker.last_fetch.has_backlog && fetched_bytes >= config.min_bytes.into() {
        return TimeDelta::ZERO;
    }
    config.max_wait
}

/// The phase of the time in which the broker handles a request.
fn service_phase(exchange: &Exchange<PendingRequest>, outcome: &ResponseOutcome) -> Phase {
    let api = exchange.api.key;
    let is_acks_all = exchange.fact.info.produce().is_some_and(|produce| produce.is_acks_all);
    if (is_acks_all && !outcome.lacks_followers) || REPLICATED_APIS.contains(&api) {
        Phase::Replication
    } else if exchange.waits_for_group() {
        Phase::Rebalance
    } else {
        Phase::Broker
    }
}

/// The age of the first record of a Produce request when the request left the client; `None` for other requests.
fn first_record_age(
    exchange: &Exchange<PendingRequest>,
    tracker: &LatencyTracker,
    client_side: Side,
) -> Option<TimeDelta> {
    let created_at = exchange.fact.info.produce()?.first_timestamp?;
    let left_client_at = exchange.fact.first_byte_at - tracker.delay(client_side) / 2;
    Some(left_client_at - created_at)
}

/// A completed exchange whose time has been divided into phases.
struct FinishedExchange<'a> {
    exchange: &'a Exchange<PendingRequest>,
    /// The API key.
    api: i16,
    /// The earliest time at which the server could read the first byte of the request.
    readable_at: Timestamp,
    /// The response, or the request if it gets no response.
    last_pdu: PduRef,
    client_side: Side,
    latency: &'a ExchangeLatency,
    fetch_config: FetchConfig,
    outcome: ResponseOutcome,
    /// The segments from the client since the previous exchange.
    sent: SegmentStats,
    received: SegmentStats,
    stall_frames: StallFrames,
}

impl FinishedExchange<'_> {
    /// Adds the exchange to the sums of the whole capture, and to those of its client's window and slow period.
    fn add_to_sums(&self, key: BreakdownKey, has_response: bool, tracker: &LatencyTracker, latency: &mut LatencyState) {
        let total = latency
            .breakdowns
            .get_or_insert_with(key, || LatencyBreakdown::new(self.last_pdu));
        self.add_to_breakdown(total, tracker);
        if key.role == ConnectionRole::Cluster {
            return;
        }

        let has_pattern = has_response && !is_fetch_api(self.api);
        if has_pattern {
            self.add_to_patterns(latency.patterns.entry(key.client), tracker);
        }
        for sums in latency.windows.sums_of(key.client, self.last_pdu) {
            if let Some(breakdown) = sums.breakdown_for(key, self.last_pdu) {
                self.add_to_breakdown(breakdown, tracker);
                // The pause before the first request may have begun long before the window.
                if breakdown.exchanges.count == 1 {
                    breakdown.phases = self.latency.during;
                }
            }
            if has_pattern {
                self.add_to_patterns(&mut sums.patterns, tracker);
            }
        }
    }

    /// Adds the exchange to its breakdown. `tracker` must still have the API key of the previous exchange.
    fn add_to_breakdown(&self, breakdown: &mut LatencyBreakdown, tracker: &LatencyTracker) {
        breakdown.exchanges.record(self.last_pdu);
        breakdown.phases.add(&self.latency.before);
        breakdown.phases.add(&self.latency.during);
        breakdown.round_trip = tracker.round_trip().or(breakdown.round_trip);
        breakdown.has_worked |= is_workload_api(self.api);
        breakdown.sent += self.sent;
        breakdown.received += self.received;
        breakdown.stall_frames.add_from(&self.stall_frames, self.client_side);

        if let Some(slowest) = self.outcome.slowest_follower {
            breakdown.record_follower_wait(slowest.follower, self.latency.during[Phase::SlowFollower]);
        }
        if let Some(stats) = self.outcome.fetch {
            self.count_fetch(stats, &mut breakdown.fetches);
        }

        let carries_records = self.api == PRODUCE_REQUEST.key || is_fetch_api(self.api);
        if carries_records || matches!(tracker.role, ConnectionRole::Other | ConnectionRole::Cluster) {
            self.count_request(&mut breakdown.load);
        }
        self.record_if_delayed(breakdown, tracker);
    }

    fn count_request(&self, stats: &mut RequestStats) {
        let records = match self.exchange.fact.info.produce() {
            Some(produce) => produce.records.into(),
            None => self.outcome.fetch.map_or(0, |fetch| fetch.records),
        };
        stats.requests = stats.requests.saturating_add(1);
        stats.records = stats.records.saturating_add(records);
        if self.exchange.fact.shares_segment {
            stats.coalesced = stats.coalesced.saturating_add(1);
        }

        let Some((queue, service)) = self.latency.timing.queue_and_service else {
            return;
        };
        // Long polls and throttling are not the broker's own work.
        let queue = queue - self.latency.timing.behind_hold;
        let own_service = service - self.latency.timing.long_poll;
        stats.timed = stats.timed.saturating_add(1);
        if queue >= NOTICEABLE_DELAY {
            stats.queued = stats.queued.saturating_add(1);
        }
        stats.queue = stats.queue + queue;
        stats.service = stats.service + own_service;
        if own_service >= SlowRequests::THRESHOLD {
            stats.slow_service = stats.slow_service + own_service;
        }
        if own_service > stats.longest {
            stats.longest = own_service;
            stats.slowest = Some(self.last_pdu);
        }
    }

    fn count_fetch(&self, fetch: FetchStats, counters: &mut FetchCounters) {
        /// A pause of about librdkafka's default of `fetch.queue.backoff.ms`.
        const BACKOFF: Range<TimeDelta> = TimeDelta::from_millis(950)..TimeDelta::from_millis(1100);
        let config = &self.fetch_config;

        if fetch.has_backlog {
            counters.with_backlog = counters.with_backlog.saturating_add(1);
            counters.bytes = counters.bytes.saturating_add(fetch.bytes);
            counters.limits = config.limits;
        }

        if fetch.bytes == 0 && !self.outcome.has_error {
            counters.empty = counters.empty.saturating_add(1);
        }

        let pause = self.latency.before[Phase::Client];
        if pause >= NOTICEABLE_DELAY {
            counters.pauses = counters.pauses.saturating_add(1);
            if counters.longest_pause.is_none_or(|(longest, _)| pause > longest) {
                counters.longest_pause = Some((pause, self.last_pdu));
            }
        }
        if BACKOFF.contains(&pause) {
            counters.backoffs = counters.backoffs.saturating_add(1);
        }

        let is_below_min_bytes = fetch.records > 0 && fetch.bytes < config.min_bytes.into();
        let long_hold = SlowRequests::THRESHOLD.max(config.max_wait * 9 / 10) - NOTICEABLE_DELAY;
        if is_below_min_bytes && self.latency.timing.long_poll >= long_hold {
            counters.held_back = counters.held_back.saturating_add(1);
            counters.held_max_wait = config.max_wait;
            counters.held_min_bytes = config.min_bytes;
        }
    }

    /// Records the exchange if it was queued behind a Fetch request, or if it was slow.
    fn record_if_delayed(&self, breakdown: &mut LatencyBreakdown, tracker: &LatencyTracker) {
        let Some((queue, _)) = self.latency.timing.queue_and_service else {
            return;
        };

        let queued_behind = if queue >= NOTICEABLE_DELAY {
            tracker.last_api
        } else {
            None
        };
        if let Some(previous_api) = queued_behind {
            if is_fetch_api(previous_api) && !is_fetch_api(self.api) && is_workload_api(self.api) {
                match &mut breakdown.behind_fetch {
                    Some(queued) => queued.record(self.last_pdu, queue),
                    None => breakdown.behind_fetch = Some(Box::new(TimedResponses::new(self.last_pdu, queue))),
                }
                return;
            }
            // On a connection with long polls or rebalances, queueing is expected.
            if tracker.role != ConnectionRole::Producer && self.api != OFFSET_COMMIT_REQUEST.key {
                return;
            }
        }
        self.record_if_slow(breakdown);
    }

    fn record_if_slow(&self, breakdown: &mut LatencyBreakdown) {
        // A broker that has just started is slow with its first ApiVersions and SASL requests.
        if !is_regular_api(self.api) {
            return;
        }

        let began = self.readable_at;
        let mut phases = self.latency.during;
        let requested_wait = phases.sum(&[Phase::LongPoll, Phase::Rebalance]);
        let latency = self.last_pdu.time - began - requested_wait;
        if latency < SlowRequests::THRESHOLD {
            return;
        }

        phases[Phase::LongPoll] = TimeDelta::ZERO;
        phases[Phase::Rebalance] = TimeDelta::ZERO;
        // The rest of the latency was attributed to earlier requests on the connection.
        phases[Phase::Queue] = (latency - phases.total()).max(TimeDelta::ZERO);
        breakdown.record_slow_request(began, &phases);
    }

    fn add_to_patterns(&self, patterns: &mut ClientPatterns, tracker: &LatencyTracker) {
        let request = &self.exchange.fact;
        let busy = self.latency.during.sum(&Phase::BUSY);
        if let Some(produce) = patterns.produce.as_deref_mut() {
            produce.busy = produce.busy + busy;
            if self.api == END_TXN_REQUEST.key {
                produce.transactions = produce.transactions.saturating_add(1);
            }
        }
        if self.outcome.has_error || !request.is_complete {
            return;
        }

        if let Some(produce) = request.info.produce() {
            let sample = ProduceSample {
                began: request.first_byte_at,
                client_delay: tracker.delay(self.client_side),
                is_delay_reliable: tracker.is_delay_reliable,
                records: produce.records,
                record_age: first_record_age(self.exchange, tracker, self.client_side),
                round_trip: tracker.round_trip(),
            };
            patterns.record_produce(sample, self.last_pdu);
        } else if let Some(progress) = self.outcome.commit {
            patterns.record_commit(progress, busy, self.last_pdu);
        } else if self.api == METADATA_REQUEST.key {
            patterns.record_metadata(busy, self.last_pdu);
        }
    }
}
