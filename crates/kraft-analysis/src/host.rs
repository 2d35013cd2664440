//! Records what only a host knows: what it has decrypted, skipped or evicted, and what its user has said about the bytes.

use kraft_diagnosis::Engine;
use kraft_net::{BySide, Framer, Segment, Side, TcpStream, starts_with_http_request};
use kraft_protocol::util::{ConnectionId, Endpoint, FrameRef, NameKind, NameTable, PduId};

use super::Analysis;

/// For a host that reorders only some streams.
impl Analysis {
    /// Whether messages depend on the order of a stream's segments: it has Kafka or may be about to, and no truncated TLS records.
    pub fn needs_order(&self, stream: &TcpStream) -> bool {
        // The halves of a redirected connection are two conversations in Wireshark.
        if stream.sidecar.is_some() {
            return false;
        }
        let Some(id) = stream.connection else {
            let Some(client) = stream.tcp.client else { return false };
            let server = stream.addresses[client.other()];
            return self.state.may_be_kafka_server(server);
        };
        let connection = self.state.connection(id);
        let may_be_read = match connection.undecrypted() {
            // Until the handshake is over, nothing shows whether there are secrets.
            Some(tls) => !tls.may_hide_messages(),
            None => connection.is_readable() || connection.transport.is_kafka_at(u32::MAX),
        };
        may_be_read && !(stream.tcp.is_tls && connection.transport.gaps.is_truncated)
    }

    /// Swaps the framer of a direction with another one, so that a host can pass bytes from an earlier part of the stream.
    pub fn swap_framer(&mut self, id: ConnectionId, sender: Side, framer: &mut Framer) {
        std::mem::swap(&mut self.state.connection_mut(id).transport.flows[sender], framer);
    }
}

/// For both hosts.
impl Analysis {
    /// Records that a frame is a row, from the capture or file with this name.
    pub fn on_row(&mut self, source: Option<&[u8]>) {
        let name = || String::from_utf8_lossy(source.unwrap_or(b"an unknown file")).into_owned();
        self.state.capture.coverage.source_of_rows.get_or_insert_with(name);
    }

    /// Records that `length` bytes from `sender` were decrypted from TLS.
    pub fn on_decrypted(&mut self, id: ConnectionId, sender: Side, length: u32) {
        self.state.record_decrypted(id, sender, length);
    }

    /// Records that `length` bytes from `sender` were decrypted on the stream with this index, and start no request. If
    /// the stream counts as Kafka traffic, they are unread. So is all the rest, unless a later request is decoded.
    pub fn on_skipped_plaintext(&mut self, stream: u32, sender: Side, length: u32) {
        let stream = self.state.connections.streams.stream_mut(stream);
        let skipped = &mut stream.skipped_plaintext[sender];
        *skipped = skipped.saturating_add(length);
    }
}

/// For Wireshark, whose later passes must find the same PDUs again.
impl Analysis {
    /// Records that the user has given a port to Wireshark's built-in Kafka dissector.
    pub fn on_builtin_port(&mut self, port: u16) {
        self.state.capture.ports.builtin.push(port);
    }

    /// Records that the user has named a port of brokers.
    pub fn on_broker_port(&mut self, port: u16) {
        self.state.capture.ports.brokers.push(port);
    }

    /// Processes plaintext that Wireshark has decrypted from the current segment, and in which it has found no request.
    /// If the client has sent it, the connection no longer counts as one that cannot be decrypted.
    pub fn on_unrecognized_plaintext(&mut self, plaintext: &Segment) {
        let Some((stream, sender)) = self.current_stream_index() else {
            return;
        };
        // On an unknown port, there is no connection before the first request.
        if let Some(id) = self.state.connections.streams.stream_mut(stream).connection {
            let tls = &mut self.state.connection_mut(id).tls;
            let Some(session) = tls.reader.session() else { return };
            if session.client == sender {
                if starts_with_http_request(plaintext.captured) {
                    self.release_tls(stream);
                    return;
                }
                tls.count_plaintext(sender, plaintext.length);
            }
        }
        self.on_skipped_plaintext(stream, sender, plaintext.length);
    }

    /// Records that the last `length` bytes of unrecognized plaintext from the current sender are dissected after all:
    /// because of their port, or together with the next record. Does nothing if there are none.
    pub fn on_repeated_plaintext(&mut self, length: u32) {
        let Some((stream, sender)) = self.current_stream_index() else {
            return;
        };
        let stream = self.state.connections.streams.stream_mut(stream);
        let skipped = &mut stream.skipped_plaintext[sender];
        *skipped = skipped.saturating_sub(length);
    }

    /// Records the last frame that Wireshark has read, in case the analysis has seen later ones.
    pub fn on_stop(&mut self, frame: u32) {
        let coverage = &mut self.state.capture.coverage;
        coverage.stopped_at = (frame < coverage.frames).then_some(frame);
    }

    /// Records that Wireshark has found something else in this frame than the analysis has got.
    pub const fn on_misprediction(&mut self, frame: u32) {
        self.state.capture.coverage.mispredicted_frame = Some(frame);
    }

    /// Starts a frame with Kafka in the first pass.
    #[inline]
    pub fn begin_frame(&mut self) {
        self.state.capture.pdus.begin_frame();
    }

    /// Records how a segment is split in the first pass. Returns the result of [`Analysis::stray_bytes`].
    #[inline]
    pub fn record_segment(&mut self, id: ConnectionId, sender: Side, frame: u32, segment: &Segment) -> Option<u32> {
        self.on_segment(id, segment);
        let stray = self.stray_bytes(id, sender, segment)?;
        if 0 < stray && stray < segment.length {
            self.state.capture.pdus.set_next_stray_bytes(stray);
        }
        self.state.capture.snap.observe(segment, frame);
        Some(stray)
    }

    /// Records that the dissection of the PDU `id` has panicked, so that later PDUs keep their ids.
    pub fn on_undissected(&mut self, id: PduId, frame: FrameRef) {
        self.state.capture.pdus.record_undissected(id, frame);
    }
}

/// For the offline reader, which reassembles and decrypts by itself.
impl Analysis {
    /// Records that nothing was captured between two frames.
    pub fn on_interruption(&mut self, last: FrameRef, next: FrameRef) {
        self.state.capture.clock.on_interruption(last, next);
    }

    /// See [`State::set_unobserved`](kraft_state::State::set_unobserved).
    pub fn set_unobserved(&mut self, ends: impl Iterator<Item = (ConnectionId, FrameRef)>) {
        self.state.set_unobserved(ends);
    }

    /// Records that TLS records from `sender` were lost before the next one.
    pub fn on_lost_records(&mut self, id: ConnectionId, sender: Side) {
        self.state.connection_mut(id).latency.wire.on_unread_bytes(sender);
    }

    /// Records that the next PDUs of a connection come from TLS, before their bytes are [counted](Analysis::on_decrypted).
    pub fn on_plaintext_start(&mut self, id: ConnectionId) {
        self.state.connection_mut(id).tls.is_decrypted = true;
    }

    /// Records that the plaintext of a connection is not read from its start.
    pub fn on_missed_start(&mut self, id: ConnectionId) {
        self.state.connection_mut(id).transport.gaps.lacks_start = true;
    }

    /// Counts an incomplete message from `sender` whose bytes the host has evicted.
    pub fn on_evicted_message(&mut self, id: ConnectionId, sender: Side) {
        self.state.connection_mut(id).transport.read[sender].evicted_messages += 1;
    }

    /// Counts connections that the host has evicted although they may have gone on.
    pub fn on_evicted_connections(&mut self, count: u64) {
        self.state.capture.coverage.evicted_connections += count;
    }

    /// Evicts the TCP streams for whose index `is_live` is false.
    pub fn evict_streams(&mut self, is_live: impl Fn(u32) -> bool) {
        self.state.evict_streams(is_live);
    }

    /// Sets the names of an analysis that has read ahead, in which exports then look up topic ids.
    pub fn set_names_ahead(&mut self, names: Option<Box<NameTable>>) {
        self.state.names_ahead = names;
    }
}

/// For messages that a user has pasted, without a capture.
impl Analysis {
    /// Adds a connection without addresses. Texts call the hosts of its sides A and B by these names.
    pub fn add_named_connection(&mut self, hosts: [&[u8]; 2]) -> ConnectionId {
        let state = &mut self.state;
        let id = state.add_connection(None);
        state.connection_mut(id).endpoints =
            BySide(hosts).map(|host| Endpoint::host_only(state.names.intern(NameKind::Host, host)));
        id
    }

    /// Sets whether the next PDU of a connection is expected to be a SASL token without a Kafka header.
    pub fn expect_sasl_token(&mut self, id: ConnectionId, is_token: bool) {
        self.state.connection_mut(id).session.sasl_tokens = is_token;
    }

    /// Forgets all findings and episodes, so that the next message gets its own even if an earlier one has had the same.
    pub fn forget_findings(&mut self) {
        let depth = self.engine.depth;
        self.engine = Engine::default();
        self.engine.depth = depth;
    }
}
