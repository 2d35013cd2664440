//! Passes each TCP segment to the tracker, and the results to the connection, the latency breakdown and the checks.
//!
//! A host calls [`Analysis::on_tcp_segment`] and [`Analysis::survey_segment`] first, then dissects the payload, and ends
//! with [`Analysis::on_frame`].
//! The checks for TCP events run at that end, so that they see the messages of the same segment.

use kraft_net::tls::DecryptionOutcome;
use kraft_net::{Route, Side, TcpFrame, TcpHeader, TcpStream, TimedSegment, TrackedSegment};
use kraft_protocol::util::{ConnectionId, FrameRef};
use kraft_state::{State, SurveyedSegment, update_latency};

use super::segment::CurrentSegment;
use super::{Analysis, events};

impl Analysis {
    /// Processes the header of a TCP segment of any protocol in the first pass, before its payload is dissected.
    pub fn on_tcp_segment(&mut self, header: &TcpHeader, frame: FrameRef) -> TrackedSegment {
        // A frame may have several segments in a tunnel, and Wireshark only reports frames once it has seen Kafka.
        self.finish_tcp_segment();

        let state = &mut self.state;
        let tracked = state
            .connections
            .streams
            .on_segment(header, frame, &state.capture.ports);
        let segment = self.segment.insert(CurrentSegment {
            header: *header,
            tracked,
        });
        if segment.tells_time() {
            state.capture.clock.tick(frame);
        }
        if let Some(duplicate) = tracked.duplicate.or(tracked.translated_duplicate) {
            state.capture.clock.on_duplicate(tracked.sender, duplicate);
        }
        if !segment.is_duplicate() && !tracked.is_skipped {
            apply_to_connection(segment, state);
        }
        tracked
    }

    /// Passes the current segment to the survey, unless its stream is dissected. `captured` is its payload.
    pub fn survey_segment(&mut self, captured: &[u8]) {
        let Some(CurrentSegment { header, tracked }) = &self.segment else {
            return;
        };
        let state = &mut self.state;
        let stream = state.connections.streams.stream_mut(tracked.stream);
        let is_new = tracked.duplicate.is_none() && !tracked.analysis.is_stale;
        if stream.connection.is_some() || stream.is_surveyed || stream.is_copy() || !is_new {
            return;
        }
        if !self.engine.depth.tracks_state() {
            stream.is_surveyed = true;
            stream.is_skipped = true;
            return;
        }
        let segment = SurveyedSegment {
            header,
            captured,
            tracked,
            stream,
        };
        stream.is_surveyed = state.endpoints.survey.on_segment(&segment, &state.capture.ports);
        if stream.is_surveyed && is_foreign(tracked.stream, state) {
            state.connections.streams.stream_mut(tracked.stream).is_skipped = true;
        }
        if std::mem::take(&mut state.endpoints.survey.has_new_evidence) {
            self.engine.mark_evidence(tracked.frame.frame);
        }
    }

    /// Stops following the TLS of a stream, because its plaintext is not Kafka.
    pub fn release_tls(&mut self, index: u32) {
        let stream = self.state.connections.streams.stream_mut(index);
        stream.is_surveyed = true;
        self.state.endpoints.survey.on_dissected(index, stream);
        if let Some(id) = stream.connection {
            self.state.connection_mut(id).tls.reader.release();
        }
    }

    /// Records what the offline reader could not decrypt of a stream, up to this frame. A record that fails is a gap.
    pub fn on_decryption(&mut self, stream: u32, outcome: DecryptionOutcome, frame: FrameRef) {
        let stream = self.state.connections.streams.stream_mut(stream);
        let previous = stream.decryption.replace(outcome).unwrap_or_default();
        if let (Some(id), true) = (stream.connection, outcome.failed_records > previous.failed_records) {
            let gaps = &mut self.state.connection_mut(id).transport.gaps;
            gaps.has_recent_gap = true;
            gaps.count_hole();
            self.state.record_gap(id, frame);
        }
    }

    /// Records that the payload of the current segment's stream is dissected as this connection from now on.
    pub fn attach_connection(&mut self, connection: ConnectionId) {
        let Some(segment) = &mut self.segment else { return };
        let state = &mut self.state;
        // A tunnel, or TLS that offers another protocol, may have looked foreign so far.
        state.connections.streams.stream_mut(segment.tracked.stream).is_skipped = false;
        segment.tracked.is_skipped = false;

        // Wireshark 4.4 starts another conversation at a SYN that is captured late. Only the newest connection of a stream
        // is in the account of bytes.
        let stream = state.connections.streams.get(segment.tracked.stream);
        if let Some(previous) = stream.and_then(|stream| stream.connection) {
            state.connection_mut(connection).transport.read = state.connection(previous).transport.read;
        }
        state
            .connections
            .streams
            .attach(&segment.header, &mut segment.tracked, connection, &state.capture.ports);
        let stream = state.connections.streams.get(segment.tracked.stream);
        let tls_reader = stream.and_then(|stream| state.endpoints.survey.on_dissected(segment.tracked.stream, stream));
        let has_proxy_header = stream.is_some_and(TcpStream::has_proxy_header);
        let is_tls = stream.is_some_and(|stream| stream.tcp.is_tls);
        let sent = stream.map(|stream| stream.to_frame(&segment.tracked).sent);
        let total_sent: u64 = sent.into_iter().flatten().flatten().map(u64::from).sum();
        // A PROXY header in a segment of its own is no missed start.
        let proxy_header = stream.map_or(0, |stream| stream.tcp.sent[segment.tracked.sender].proxy_header);
        let total_sent = total_sent.saturating_sub(proxy_header.saturating_sub(segment.header.proxy_header).into());

        let connection = state.connection_mut(connection);
        if let Some(reader) = tls_reader {
            connection.tls.reader = reader;
        }
        connection.transport.stream = Some(segment.tracked.stream);
        connection.transport.has_proxy_header = has_proxy_header;
        // The heuristics may only recognize a later request. Earlier bytes then mean that the start was missed, except
        // with TLS, where the handshake comes first.
        connection.transport.gaps.lacks_start |=
            !is_tls && total_sent > u64::from(segment.header.payload_range().length());
        apply_to_connection(segment, state);
    }

    /// Whether the current segment belongs to the stream with this index.
    pub fn is_in_stream(&self, index: u32) -> bool {
        self.segment
            .as_ref()
            .is_some_and(|segment| segment.tracked.stream == index)
    }

    /// Like [`current_stream`](Analysis::current_stream), with the index of the stream.
    pub(crate) fn current_stream_index(&self) -> Option<(u32, Side)> {
        let tracked = &self.segment.as_ref()?.tracked;
        Some((tracked.stream, tracked.sender))
    }

    /// The stream and the sender of the current segment. Returns `None` if the frame has no TCP header.
    pub(crate) fn current_stream(&self) -> Option<(&TcpStream, Side)> {
        let (index, sender) = self.current_stream_index()?;
        Some((self.state.connections.streams.get(index)?, sender))
    }

    /// The route of the current segment, which knows about the handshake. Returns `None` if a payload with this `route`
    /// did not come in that segment, as in a file of exported PDUs.
    pub fn tracked_route(&self, route: &Route) -> Option<Route> {
        let (stream, sender) = self.current_stream()?;
        if stream.sidecar.is_some() {
            return Some(stream.route(sender));
        }
        let of_segment = stream.route(route.sender);
        if of_segment.hosts == route.hosts && of_segment.ports == route.ports {
            Some(of_segment)
        } else {
            None
        }
    }

    /// The connection to which the payload of the current segment belongs, for a host that may pass repeated bytes.
    ///
    /// Wireshark does that if its TCP analysis or its reassembly is off. Such bytes get a connection of their own, where
    /// they are decoded without being counted, and cannot disturb the framing of `connection`.
    pub fn connection_of_payload(&mut self, connection: ConnectionId) -> ConnectionId {
        let segment = self.segment.as_ref();
        if segment.is_some_and(|segment| segment.tracked.is_repeated()) {
            self.state.connection_for_repeats(connection)
        } else {
            connection
        }
    }

    /// Applies the checks to the TCP event of the current segment, if there is one, and forgets the segment.
    pub(crate) fn finish_tcp_segment(&mut self) {
        let Some(segment) = self.segment.take() else { return };
        let tracked = &segment.tracked;
        if tracked.is_skipped {
            return;
        }
        if segment.header.is_tls {
            self.state
                .record_encrypted_segment(tracked.stream, tracked.sender, tracked.frame);
        }
        let Some(stream) = self.state.connections.streams.get(tracked.stream) else {
            return;
        };
        if segment.is_duplicate() || !is_news(tracked, stream, &self.state) {
            return;
        }

        let connection = stream.connection;
        let frame = stream.to_frame(tracked);
        if stream.is_copy() && connection.is_none() {
            return;
        }
        if tracked.analysis.payload.is_late && segment.header.length > 1 {
            count_late_segment(&frame, connection, &mut self.state);
        }
        self.on_tcp_frame(&frame, connection);
    }

    /// Processes the TCP state after a frame. `connection` is `None` if no Kafka message or TLS record was read on its
    /// stream.
    pub fn on_tcp_frame(&mut self, frame: &TcpFrame, connection: Option<ConnectionId>) {
        events::on_tcp_frame(frame, connection, &mut self.state, &mut self.engine);
    }
}

/// Whether the server of a stream has shown another protocol, and nothing suggests that its address is a Kafka server.
fn is_foreign(index: u32, state: &State) -> bool {
    let Some(stream) = state.connections.streams.get(index) else {
        return false;
    };
    let mut addresses = stream.addresses.into_iter();
    let Some(server) = addresses.find(|address| state.endpoints.survey.is_foreign(*address)) else {
        return false;
    };
    let mut servers = [server].into_iter().chain(stream.translated_server());
    !servers.any(|server| state.may_be_kafka_server(server))
}

/// Updates the connection of a segment before its messages are read, if the stream is dissected.
fn apply_to_connection(segment: &CurrentSegment, state: &mut State) {
    let tracked = &segment.tracked;
    if let Some(demoted) = tracked.demoted {
        state.connection_mut(demoted).copy.is_duplicate = true;
    }
    let Some(stream) = state.connections.streams.get(tracked.stream) else {
        return;
    };
    let Some(id) = stream.connection else { return };
    let scale = stream.window_scale(tracked.sender);

    // If the other NAT leg has just been demoted to a copy, this segment was already processed on that leg.
    let is_duplicate = stream.is_copy() || tracked.demoted.is_some();
    let proxied_client = stream.tcp.proxied_client;
    let is_first =
        segment.header.length > 0 && stream.tcp.first_byte(tracked.sender) == Some(segment.header.payload_seq());
    // Without the TCP handshake, the first request may come before the original address of its server is known.
    if let (Some(sidecar), None) = (stream.sidecar, state.connection(id).copy.sidecar) {
        state.connection_mut(id).endpoints = stream.addresses.map(|address| state.names.endpoint(address));
        state.connection_mut(id).balancer = None;
        state.connection_mut(id).copy.sidecar = Some(state.names.endpoint(sidecar));
    }
    if let Some((side, client)) = proxied_client {
        state.record_proxied_client(id, side, client.address());
    }
    let connection = state.connection_mut(id);
    connection.copy.is_duplicate = is_duplicate;
    connection.transport.gaps.has_first_segment[tracked.sender] |= is_first;
    if tracked.analysis.revokes_reset {
        connection.transport.closing = None;
    }
    if connection.is_copy() || segment.is_duplicate() || tracked.analysis.is_stale {
        return;
    }

    let analysis = &tracked.analysis;
    if analysis.follows_gap() {
        connection.transport.gaps.count_hole();
    }
    // A segment that the network has lost is no gap: its receiver lacks it, too, and it is retransmitted.
    if analysis.ack.acks_unseen {
        state.record_gap(id, tracked.frame);
        state
            .capture
            .gaps
            .record_drop(tracked.previous_frame.time, tracked.frame.time);
    }

    // The network loses packets in one direction at a time. If both have a gap, the capture was not recording.
    if analysis.payload.follows_hole && analysis.ack.acks_unseen {
        state
            .capture
            .clock
            .on_interruption(tracked.previous_frame, tracked.frame);
    }
    let timed = TimedSegment {
        header: &segment.header,
        analysis,
        at: tracked.frame,
        sender: tracked.sender,
        scale,
    };
    update_latency::on_tcp_segment(id, &timed, state);
}

/// Whether a segment changes anything that the checks or the report look at. Most segments do not.
fn is_news(tracked: &TrackedSegment, stream: &TcpStream, state: &State) -> bool {
    if tracked.analysis.event.is_some() || tracked.analysis.follows_gap() {
        return true;
    }
    stream
        .connection
        .is_some_and(|id| state.connection(id).transport.gaps.stream != Some(stream.gaps()))
}

/// Counts a segment that was captured after its acknowledgment, if it is likely to be Kafka's.
fn count_late_segment(frame: &TcpFrame, connection: Option<ConnectionId>, state: &mut State) {
    let is_kafka = match connection {
        Some(id) => {
            !state.connection(id).is_copy() && state.connection(id).transport.is_kafka_at(frame.frame_ref.frame)
        }
        None => frame
            .addresses
            .iter()
            .any(|address| state.capture.ports.is_server_port(address.port())),
    };
    if is_kafka {
        state.capture.coverage.count_late_segment(frame.frame_ref.frame);
    }
}
