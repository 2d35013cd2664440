//! Splits the ordered bytes of a connection into PDUs or TLS records, and passes them to the analysis. In Wireshark,
//! `src/epan/transport` and `tcp_dissect_pdus` do this.

use kraft_analysis::{IncomingSegment, Pass, Pdu, SegmentProtocol, TlsSegment};
use kraft_net::tls::{record_length, record_or_junk_length};
use kraft_net::{
    HEADER_TO_CLIENT_ID, PduLength, Route, Segment, Side, StreamChunk, TcpStream, is_request_fragment, pdu_length,
    proxy, starts_with_http_request,
};
use kraft_protocol::util::ConnectionId;

use super::observer::{FlowId, StreamBytes, StreamPlace};
use super::reassembly::{PartialPdu, Reassembler};
use super::sink::{DynSink, PduSink};
use super::tls::stream::TlsStream;

/// A TLS connection on an unknown port is given up if the sender of its plaintext has changed this many times without a
/// Kafka request.
const MAX_UNRECOGNIZED_TURNS: u32 = 64;

/// How the payload of a connection is dissected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DissectAs {
    /// As Kafka because of this port, unless the content turns out to be something else.
    KafkaByPort(u16),
    /// As Kafka because of its content.
    Kafka,
    /// As TLS records.
    Tls,
    /// As TLS records on an unknown port. The analysis only gets the connection if its plaintext turns out to be Kafka.
    UnknownTls,
    /// Not at all, because further TLS records cannot reveal anything.
    Nothing,
}

/// The state that both directions of a connection share.
#[derive(Debug)]
pub(crate) struct StreamState {
    /// The index that the TCP tracker has given to the connection.
    pub(crate) index: u32,
    /// The id of the connection in the analysis. `None` while it is [unknown TLS](DissectAs::UnknownTls).
    pub(crate) connection: Option<ConnectionId>,
    pub(crate) route: Route,
    pub(crate) dissect_as: DissectAs,
    /// `None` without TLS, and if there can be no secrets.
    pub(crate) tls: Option<Box<TlsStream>>,
}

/// Splits the ordered data of one direction into PDUs or TLS records, and dissects them.
pub(crate) struct PduSplitter<'a, 'o> {
    pub(crate) stream: &'a mut StreamState,
    pub(crate) sender: Side,
    pub(crate) sink: &'a mut DynSink<'o>,
}

impl PduSplitter<'_, '_> {
    const fn route(&self) -> Route {
        Route {
            sender: self.sender,
            ..self.stream.route
        }
    }

    /// The place of a chunk of TCP's payload.
    const fn place_of(&self, chunk: StreamChunk) -> StreamPlace {
        StreamPlace {
            flow: FlowId {
                stream: self.stream.index,
                sender: self.sender,
            },
            sequence: chunk.sequence,
            is_decrypted: false,
        }
    }

    /// The place of a chunk that is not a TLS record. On a TLS connection, it has been decrypted.
    const fn place_of_plaintext(&self, chunk: StreamChunk) -> StreamPlace {
        StreamPlace {
            is_decrypted: !matches!(self.stream.dissect_as, DissectAs::Kafka | DissectAs::KafkaByPort(_)),
            ..self.place_of(chunk)
        }
    }

    /// Passes the next chunk through the reassembler, and dissects whatever becomes complete.
    pub(crate) fn reassemble(&mut self, chunk: StreamChunk, reassembler: &mut Reassembler) {
        if reassembler.add(chunk, &mut |chunk| self.split(chunk)) {
            self.count_evicted_message();
        }
    }

    fn count_evicted_message(&mut self) {
        if let Some(id) = self.stream.connection {
            self.sink.analysis.on_evicted_message(id, self.sender);
        }
    }

    /// Dissects a chunk that does not continue an earlier PDU. Returns the incomplete PDU at its end, if there is one.
    pub(crate) fn split(&mut self, chunk: StreamChunk) -> Option<PartialPdu> {
        let connection = self.stream.connection;
        let (proxy_header_length, protocol) = match self.stream.dissect_as {
            DissectAs::KafkaByPort(port) => self.classify(connection?, chunk, Some(port)),
            DissectAs::Kafka => self.classify(connection?, chunk, None),
            DissectAs::Tls => (0, SegmentProtocol::Tls),
            DissectAs::UnknownTls => (proxy::header_length(chunk.captured), SegmentProtocol::Tls),
            DissectAs::Nothing => return None,
        };
        let payload = chunk.skip(proxy_header_length)?;
        let partial = match protocol {
            SegmentProtocol::Kafka => self.split_kafka(connection?, payload)?,
            SegmentProtocol::Tls => self.split_tls(payload)?,
            SegmentProtocol::Other => return None,
        };
        Some(partial.shifted_by(proxy_header_length))
    }

    /// The length of a chunk's PROXY header, and the protocol after it.
    fn classify(
        &mut self,
        connection: ConnectionId,
        chunk: StreamChunk,
        found_by_port: Option<u16>,
    ) -> (u32, SegmentProtocol) {
        let mut incoming = IncomingSegment {
            segment: chunk.to_segment(),
            connection,
            sender: self.sender,
            frame: chunk.frame_ref.frame,
            is_first_pass: true,
            found_by_port,
        };
        let (proxy_header_length, protocol) = self.sink.analysis.classify_segment(&incoming);

        // A connection that was found by its port and then released can still be recognized by its content.
        if matches!(protocol, SegmentProtocol::Other) && self.starts_kafka(chunk) {
            self.sink.analysis.set_client(connection, self.sender);
            self.stream.dissect_as = DissectAs::Kafka;
            incoming.found_by_port = None;
            return self.sink.analysis.classify_segment(&incoming);
        }
        (proxy_header_length, protocol)
    }

    fn starts_kafka(&mut self, chunk: StreamChunk) -> bool {
        self.sink
            .analysis
            .starts_kafka(&self.route(), &chunk.to_segment(), &mut self.sink.tape)
    }

    /// Like [`split`](PduSplitter::split), for a chunk that is known to be Kafka.
    pub(super) fn split_kafka(&mut self, connection: ConnectionId, chunk: StreamChunk) -> Option<PartialPdu> {
        let Some(stray_bytes) = self
            .sink
            .analysis
            .stray_bytes(connection, self.sender, &chunk.to_segment())
        else {
            return Some(PartialPdu::UNDECIDED);
        };
        if stray_bytes > 0 {
            self.dissect(connection, chunk.take(stray_bytes), true);
        }
        let pdus = chunk.skip(stray_bytes)?;
        let mut partial = for_each_pdu(pdus, pdu_length, |pdu| self.dissect(connection, pdu, false))?;
        if self.sink.analysis.has_candidate(connection, self.sender) {
            partial.length = None;
        }
        if let (Some(start), Some(_)) = (pdus.skip(partial.offset), partial.length) {
            self.announce(self.place_of_plaintext(start), StreamBytes::PduStart(start.captured));
        }
        Some(partial.shifted_by(stray_bytes))
    }

    /// Dissects a chunk as one PDU.
    fn dissect(&mut self, connection: ConnectionId, chunk: StreamChunk, is_stray: bool) {
        let place = self.place_of_plaintext(chunk);
        let PduSink {
            analysis,
            tape,
            observer,
            name_lookahead: lookahead,
            ..
        } = &mut *self.sink;
        let sender = self.sender;
        let server = match self.stream.dissect_as {
            DissectAs::KafkaByPort(port) => [sender.other(), sender]
                .into_iter()
                .find(|side| self.stream.route.ports[*side] == port),
            DissectAs::Tls => analysis.state().connection(connection).expected_client.map(Side::other),
            _ => None,
        };
        let pdu = Pdu {
            captured: chunk.captured,
            length: chunk.length,
            frame: chunk.frame_ref,
            connection,
            sender,
            server,
            is_stray,
            wanted_records: observer.wanted_records(),
        };
        let dissection = match observer.byte_listener() {
            Some(listener) => analysis.dissect_keeping(&pdu, tape, listener.decompressed()),
            None => analysis.dissect(&pdu, Pass::First, tape),
        };
        if lookahead.is_active() {
            let in_records = observer.topic_ids_in_records(&dissection, &pdu, tape);
            if !in_records.is_empty() || observer.shows_topics(&dissection, &pdu, analysis) {
                lookahead.name_topics(&pdu, tape, in_records, analysis);
            }
        }
        if let Some(listener) = observer.byte_listener() {
            listener.on_bytes(place, StreamBytes::Pdu(&dissection, &pdu, tape));
        }
        observer.on_pdu(&dissection, &pdu, tape, analysis);
    }

    fn split_tls(&mut self, chunk: StreamChunk) -> Option<PartialPdu> {
        let has_secrets = self.sink.secrets.are_given();
        if let Some(connection) = self.stream.connection {
            let needs_more = self.sink.analysis.on_tls_segment(&TlsSegment {
                segment: chunk.to_segment(),
                connection,
                frame: chunk.frame_ref,
                sender: self.sender,
            });
            // With secrets, keep reading even if the analysis needs no more TLS records: there may still be messages to
            // decrypt after a close, or on a connection whose client is unknown.
            if !needs_more && !has_secrets {
                self.stream.dissect_as = DissectAs::Nothing;
                return None;
            }
            self.stream.dissect_as = DissectAs::Tls;
        }
        if !has_secrets && !self.sink.secrets.is_live {
            // The analysis has already processed the complete records.
            return for_each_pdu(chunk, record_length, |record| self.announce_record(record));
        }

        let mut tls = self.stream.tls.take().unwrap_or_default();
        let length_of = if has_secrets {
            record_or_junk_length
        } else {
            record_length
        };
        let partial = for_each_pdu(chunk, length_of, |record| {
            self.announce_record(record);
            tls.decryptor.hellos.read(record.captured);
            if tls.hold(record, self.sender, &mut self.sink.secrets) {
                return;
            }
            if tls.decryptor.is_unreadable_other_protocol(&mut self.sink.secrets) {
                self.stream.dissect_as = DissectAs::Nothing;
                return;
            }
            self.decrypt_held(&mut tls);
            self.decrypt(record, &mut tls);
        });
        if self.stream.dissect_as == DissectAs::Nothing {
            return None;
        }
        self.stream.tls = Some(tls);
        partial
    }

    fn announce_record(&mut self, record: StreamChunk) {
        self.announce(self.place_of(record), StreamBytes::TlsRecord(record.captured));
    }

    fn announce(&mut self, place: StreamPlace, bytes: StreamBytes) {
        if let Some(listener) = self.sink.observer.byte_listener() {
            listener.on_bytes(place, bytes);
        }
    }

    /// Decrypts the records of both directions that have waited for their secrets.
    pub(crate) fn decrypt_held(&mut self, tls: &mut TlsStream) {
        for (sender, record) in tls.release() {
            let mut splitter = PduSplitter {
                stream: self.stream,
                sender,
                sink: self.sink,
            };
            splitter.decrypt(record.chunk(), tls);
        }
    }

    /// Decrypts a record, and passes its data through a second reassembler.
    fn decrypt(&mut self, record: StreamChunk, tls: &mut TlsStream) {
        if self.stream.dissect_as == DissectAs::Nothing {
            return;
        }
        if tls.decryptor.follows_loss(record, self.sender)
            && let Some(id) = self.stream.connection
        {
            self.sink.analysis.on_lost_records(id, self.sender);
        }
        let mut buffer = std::mem::take(&mut self.sink.plaintext);
        let place = self.place_of(record);
        let PduSink { secrets, observer, .. } = &mut *self.sink;
        let data = tls.decryptor.decrypt(record, self.sender, secrets, &mut buffer);
        if let Some(listener) = observer.byte_listener() {
            let mut content = Vec::new();
            if let Some(seal) = tls
                .decryptor
                .reopen(record.captured, self.sender, secrets, &mut content)
            {
                let opened = StreamBytes::OpenedRecord {
                    seal,
                    content: &content,
                    data_sequence: data.map(|data| data.sequence),
                };
                listener.on_bytes(place, opened);
            }
        }
        if let Some(data) = data {
            let mut reassembler = std::mem::take(&mut tls.reassemblers[self.sender]);
            if reassembler.add(data, &mut |chunk| self.split_plaintext(chunk, tls)) {
                self.count_evicted_message();
            }
            tls.reassemblers[self.sender] = reassembler;
            if let (Some(id), DissectAs::Tls) = (self.stream.connection, self.stream.dissect_as) {
                self.sink.analysis.on_decrypted(id, self.sender, data.length);
            }
        }
        self.sink.plaintext = buffer;

        if self.sink.secrets.are_given() {
            self.sink
                .analysis
                .on_decryption(self.stream.index, tls.decryptor.outcome(), record.frame_ref);
        }
        // A listener has got the opened records of other protocols, too.
        let is_wanted = self.stream.dissect_as == DissectAs::Tls || self.sink.observer.byte_listener().is_some();
        if is_wanted && let Some(secrets) = tls.decryptor.secrets {
            self.sink.observer.on_secrets(self.stream.index, secrets);
        }
    }

    /// Like [`split`](PduSplitter::split), for decrypted data.
    fn split_plaintext(&mut self, chunk: StreamChunk, tls: &mut TlsStream) -> Option<PartialPdu> {
        let known = self
            .stream
            .connection
            .map(|id| self.sink.analysis.state().connection(id));
        let is_undecided = known.is_none_or(|connection| connection.client.is_none());
        if is_undecided && self.starts_other_protocol(chunk, tls) {
            self.release_tls(chunk);
            return None;
        }
        if self.stream.connection.is_none() && self.is_too_short_to_tell(chunk) {
            return Some(PartialPdu::UNDECIDED);
        }
        let id = match self.stream.connection {
            Some(id) => id,
            None => self.recognize_plaintext(chunk, tls)?,
        };

        if tls.decryptor.lacks_start(self.sender) {
            self.sink.analysis.on_missed_start(id);
        }
        let connection = self.sink.analysis.state().connection(id);
        let transport = &connection.transport;
        let is_start_of_client = !transport.gaps.lacks_start && connection.expected_client == Some(self.sender);
        if is_start_of_client && transport.flows[self.sender].starts_with_other_protocol(&chunk.to_segment(), true) {
            self.skip_plaintext(chunk);
            self.release_tls(chunk);
            return None;
        }
        self.sink.analysis.on_plaintext_start(id);
        self.split_kafka(id, chunk)
    }

    /// Whether plaintext may be recognized together with the next record. Some clients send the size prefix by itself.
    fn is_too_short_to_tell(&mut self, chunk: StreamChunk) -> bool {
        chunk.length < HEADER_TO_CLIENT_ID || (is_request_fragment(chunk.captured) && !self.starts_kafka(chunk))
    }

    /// Whether the first plaintext is HTTP, or is no Kafka request although the client has offered a protocol (ALPN).
    fn starts_other_protocol(&mut self, chunk: StreamChunk, tls: &TlsStream) -> bool {
        let needs_request = tls.decryptor.hellos.is_other_protocol && chunk.length >= HEADER_TO_CLIENT_ID;
        starts_with_http_request(chunk.captured) || (needs_request && !self.starts_kafka(chunk))
    }

    /// Stops reading a connection because this plaintext is another protocol.
    fn release_tls(&mut self, chunk: StreamChunk) {
        self.announce(
            self.place_of_plaintext(chunk),
            StreamBytes::OtherProtocol(chunk.captured),
        );
        self.stream.dissect_as = DissectAs::Nothing;
        self.sink.analysis.release_tls(self.stream.index);
    }

    fn skip_plaintext(&mut self, chunk: StreamChunk) {
        let analysis = &mut self.sink.analysis;
        analysis.on_skipped_plaintext(self.stream.index, self.sender, chunk.length);
    }

    /// Adds TLS on an unknown port to the analysis, if this plaintext shows that it is Kafka.
    fn recognize_plaintext(&mut self, chunk: StreamChunk, tls: &mut TlsStream) -> Option<ConnectionId> {
        // The analysis can only tie a connection to its TCP stream during one of its segments.
        if !self.sink.analysis.is_in_stream(self.stream.index) {
            self.skip_plaintext(chunk);
            return None;
        }
        if !self.starts_kafka(chunk) {
            // Only a change of the sender counts, because one response may have thousands of records.
            let previous = tls.last_unrecognized_sender.replace(self.sender);
            tls.unrecognized_turns += u32::from(previous != Some(self.sender));
            let gives_up = tls.unrecognized_turns >= MAX_UNRECOGNIZED_TURNS;
            // Without a handshake, the first data may belong to an exchange that began before the capture.
            if gives_up || tls.decryptor.hellos.client_random.is_some() {
                self.skip_plaintext(chunk);
            }
            if gives_up {
                self.stream.dissect_as = DissectAs::Nothing;
            }
            return None;
        }
        let route = self.route();
        let id = self.sink.analysis.add_connection(&route);
        self.sink.analysis.set_client(id, self.sender);
        let streams = &self.sink.analysis.state().connections.streams;
        if streams
            .get(self.stream.index)
            .is_some_and(TcpStream::has_skipped_plaintext)
        {
            self.sink.analysis.on_missed_start(id);
        }
        self.stream.connection = Some(id);
        self.stream.dissect_as = DissectAs::Tls;
        Some(id)
    }
}

/// Follows the length fields of the PDUs or TLS records in a chunk, and returns the incomplete one at its end.
///
/// `on_complete` gets each complete one.
fn for_each_pdu(
    chunk: StreamChunk,
    length_of: fn(&Segment) -> PduLength,
    mut on_complete: impl FnMut(StreamChunk),
) -> Option<PartialPdu> {
    let mut offset = 0;
    while let Some(rest) = chunk.skip(offset) {
        match length_of(&rest.to_segment()) {
            PduLength::Known(length) if length <= rest.length => {
                on_complete(rest.take(length));
                offset += length;
            }
            PduLength::Known(length) => {
                return Some(PartialPdu {
                    offset,
                    length: Some(length),
                });
            }
            PduLength::NeedMoreData => return Some(PartialPdu { offset, length: None }),
            PduLength::NotCaptured => return None,
        }
    }
    None
}
