//! Accounts for all payload to and from Kafka servers.
//!
//! The TCP headers say how many bytes were sent, and each message is subtracted when it is read. Whatever remains needs
//! an explanation, and counts as unrecognized if it has none. So neither the plugin nor the offline reader can skip
//! bytes unnoticed.

use std::net::SocketAddr;

use kraft_net::ports::is_well_known_port;
use kraft_net::tls::{DecryptionFailure, DecryptionOutcome, TlsSession};
use kraft_net::{Framer, SentPayload, Side, TcpStream};

use crate::model::capture::coverage::{ByteAccount, ReadProgress, Reassembly, UnreadExample, UnreadReason};
use crate::model::connection::Connection;
use crate::state::State;
use crate::thresholds::{MAX_NORMAL_WAIT, TRANSIT};

impl State {
    /// The account of all bytes, as if the capture ended now.
    pub fn byte_account(&self) -> ByteAccount {
        let mut account = self.capture.coverage.settled.clone();
        for (_, stream) in self.connections.streams.iter() {
            self.add_stream(stream, &mut account);
        }
        for connection in self.connections() {
            if connection.transport.stream.is_none() && !connection.is_copy() {
                self.add_defects(connection, &mut account);
            }
        }
        account
    }

    /// Adds the bytes of a stream that are not settled yet.
    pub(crate) fn add_stream(&self, stream: &TcpStream, account: &mut ByteAccount) {
        let connection = stream.connection.map(|id| self.connection(id));
        let Some(client) = self.kafka_client_of(stream, connection) else {
            account.foreign += stream.tcp.sent.iter().map(SentPayload::bytes).sum::<u64>();
            return;
        };
        let halves = [client, client.other()].map(|sender| HalfAccount {
            stream,
            connection,
            sender,
            is_from_client: sender == client,
            read: connection
                .map(|connection| connection.transport.read[sender])
                .unwrap_or_default(),
            state: self,
        });
        let unsettled: u64 = halves.iter().map(HalfAccount::unsettled).sum();
        if stream.is_copy() || connection.is_some_and(Connection::is_copy) {
            account.copies += unsettled;
            return;
        }

        if let (None, Some(outcome)) = (connection, stream.decryption) {
            add_unrecognized_tls(stream, outcome, unsettled, halves[0].example(), account);
            return;
        }
        let defect = connection.and_then(|connection| self.add_defects(connection, account));
        if let Some(unread) = defect.and_then(|reason| account.unread.get_mut(&reason)) {
            unread.bytes += unsettled;
            return;
        }
        let lacks_request = connection.is_some_and(|connection| connection.usage.first_request_at.is_none());
        if stream.has_skipped_plaintext() && lacks_request {
            account.add_unread(UnreadReason::Unrecognized, 1, unsettled, halves[0].example());
            return;
        }
        let unexplained: u64 = halves.iter().map(|half| half.explain(account)).sum();
        if unexplained > 0 {
            let example = halves[0].example();
            let is_out_of_order = stream.tcp.sent.iter().any(|sent| sent.is_out_of_order);
            let needs_order = self.capture.coverage.reassembly == Reassembly::InOrder;
            let reason = match connection {
                None if self.capture.ports.builtin.contains(&example.server.port) => UnreadReason::BuiltinDissector,
                None if self.is_surveyed_tls(stream) => UnreadReason::Encrypted,
                Some(_) if is_out_of_order && needs_order => UnreadReason::OutOfOrder,
                _ => UnreadReason::Unrecognized,
            };
            account.add_unread(reason, 1, unexplained, example);
        }
    }

    /// The client's side of a stream. Returns `None` unless the stream is dissected, or its server is known to be Kafka's.
    fn kafka_client_of(&self, stream: &TcpStream, connection: Option<&Connection>) -> Option<Side> {
        if let Some(connection) = connection
            && (connection.client.is_some()
                || connection.tls.reader.has_started()
                || connection.transport.is_kafka_at(u32::MAX))
        {
            return Some(connection.likely_client());
        }
        let route = stream.route(Side::A);
        let initiator = route.initiator();
        // The user has logged the secrets of this connection, and only its plaintext could rule out Kafka.
        let is_unsupported = matches!(
            stream.decryption.and_then(|it| it.failure),
            Some(DecryptionFailure::UnsupportedSuite(_))
        );
        if is_unsupported && route.server_port.is_some_and(|port| !is_well_known_port(port)) {
            return initiator;
        }
        let mut candidates = [Side::B, Side::A]
            .into_iter()
            .filter(|side| initiator != Some(side.other()));
        candidates.find(|client| self.expects_kafka_at(stream.addresses[client.other()]))
    }

    /// Whether all traffic of a server should have been dissected.
    fn expects_kafka_at(&self, address: SocketAddr) -> bool {
        self.capture.ports.builtin.contains(&address.port()) || self.is_known_server(address)
    }

    /// Whether a stream that was not dissected has TLS. Without its start, only the survey of its server shows that.
    fn is_surveyed_tls(&self, stream: &TcpStream) -> bool {
        let has_tls = |address| self.endpoints.survey.tls.get(address).is_some();
        stream.tcp.is_tls || stream.addresses.iter().any(has_tls)
    }

    /// The result of decrypting a connection, if the offline reader has tried that.
    pub fn decryption_of(&self, connection: &Connection) -> Option<DecryptionOutcome> {
        self.connections.streams.get(connection.transport.stream?)?.decryption
    }

    /// Whether a direction of a connection may have messages, and none of it was decrypted.
    fn is_left_encrypted(&self, connection: &Connection) -> bool {
        let may_hide_messages = connection.undecrypted().is_some_and(TlsSession::may_hide_messages);
        match self.decryption_of(connection) {
            Some(outcome) => outcome.failure.is_some() && (may_hide_messages || outcome.failed_records > 0),
            None => may_hide_messages || self.has_encrypted_responses(connection),
        }
    }

    /// Whether only the requests of a connection were decrypted, because the key log lacks the secret of the server.
    fn has_encrypted_responses(&self, connection: &Connection) -> bool {
        /// A client waits for its first response before it goes on, so this many requests imply that the server has
        /// responded. After fewer requests, the server's data may be just a TLS session ticket.
        const MIN_REQUESTS: usize = 3;

        if !connection.tls.is_decrypted
            || connection.transport.has_server_data
            || connection.exchanges.len() < MIN_REQUESTS
        {
            return false;
        }
        let Some(stream) = connection
            .transport
            .stream
            .and_then(|index| self.connections.streams.get(index))
        else {
            return false;
        };
        let from_server = &stream.tcp.sent[connection.likely_client().other()];
        connection
            .usage
            .first_request_at
            .is_some_and(|first| from_server.last_at > first)
    }

    /// Adds a connection to `account`, with each capture defect that may have made some of its bytes unreadable.
    /// Returns the most serious defect.
    fn add_defects(&self, connection: &Connection, account: &mut ByteAccount) -> Option<UnreadReason> {
        let gaps = connection.transport.gaps;
        let has_messages = connection.usage.first_request_at.is_some() || connection.transport.has_server_data;
        if has_messages {
            let stream = connection
                .transport
                .stream
                .and_then(|index| self.connections.streams.get(index));
            count_connection(connection, stream, account);
        }

        let client = connection.likely_client();
        let mut server = connection.endpoints[client.other()];
        let session = connection.undecrypted().filter(|session| session.may_hide_messages());
        if let Some(session) = session {
            server = self.server_by_sni(server, session);
        }
        let example = UnreadExample {
            client: connection.endpoints[client],
            server,
            frame: None,
            api: None,
        };

        let has_fragments = gaps.holes > 0 || !connection.transport.flows.iter().all(Framer::is_between_messages);
        let outcome = self.decryption_of(connection);
        let is_encrypted = self.is_left_encrypted(connection);
        account.tls_connections += u64::from(is_encrypted || connection.tls.is_decrypted);
        let failed_records = match outcome {
            Some(outcome) if connection.tls.is_decrypted && !is_encrypted => outcome.failed_records,
            _ => 0,
        };
        // The offline reader resumes decryption after a gap. If the gap or the failed records are reported, do not also
        // report that decryption has stopped.
        let is_loss_listed = outcome.is_some_and(|it| it.failed_records > 0 || gaps.missing() > 0);
        let has_stopped = connection.tls.has_stopped_decrypting() && !is_loss_listed;
        let counts = [
            (encryption_reason(outcome), is_encrypted.into()),
            (UnreadReason::FailedRecords, failed_records),
            (UnreadReason::DecryptionStopped, has_stopped.into()),
            (
                UnreadReason::OneDirection,
                (has_messages && gaps.lacks_direction()).into(),
            ),
            (UnreadReason::Truncated, (has_messages && gaps.is_truncated).into()),
            (UnreadReason::Missing, gaps.missing()),
            (UnreadReason::NotReassembled, (gaps.lacks_tcp && has_fragments).into()),
            (
                UnreadReason::Evicted,
                connection.transport.read.iter().map(|read| read.evicted_messages).sum(),
            ),
        ];
        let mut gravest = None;
        for (reason, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
            account.add_unread(reason, count.into(), 0, example);
            gravest.get_or_insert(reason);
        }
        gravest
    }
}

/// Adds the `bytes` of a TLS connection to a Kafka server in which no request was recognized.
fn add_unrecognized_tls(
    stream: &TcpStream,
    outcome: DecryptionOutcome,
    bytes: u64,
    example: UnreadExample,
    account: &mut ByteAccount,
) {
    if let Some(failure) = outcome.failure {
        account.tls_connections += 1;
        account.add_unread(UnreadReason::NotDecrypted(failure), 1, bytes, example);
    } else if stream.has_skipped_plaintext() || outcome.failed_records > 0 {
        account.add_unread(UnreadReason::Unrecognized, 1, bytes, example);
    } else {
        account.decoded += bytes;
    }
}

/// Counts a connection that carries messages.
fn count_connection(connection: &Connection, stream: Option<&TcpStream>, account: &mut ByteAccount) {
    let gaps = connection.transport.gaps;
    account.connections += 1;
    account.without_tcp += u64::from(gaps.lacks_tcp);
    let hosts = connection.packet_endpoints().map(|endpoint| endpoint.host);
    if gaps.lacks_direction() {
        account.one_way_hosts.extend(hosts);
    } else if !gaps.is_one_sided() {
        account.two_way_hosts.extend(hosts);
    }

    let Some(stream) = stream else { return };
    if stream.tcp.has_handshake() || stream.tcp.has_empty_ack {
        account.with_control_segments += 1;
    } else if stream.has_real_headers() && !gaps.is_one_sided() {
        // A busy connection needs no empty ACKs. But a pause does, and ApiVersions follows a handshake.
        account.filtered += u64::from(stream.tcp.has_overdue_ack || connection.session.has_sent_api_versions);
    }
}

/// The reason for a connection that was not decrypted.
fn encryption_reason(outcome: Option<DecryptionOutcome>) -> UnreadReason {
    outcome
        .and_then(|outcome| outcome.failure)
        .map_or(UnreadReason::Encrypted, UnreadReason::NotDecrypted)
}

/// One direction of a stream, while its bytes are accounted for.
struct HalfAccount<'a> {
    stream: &'a TcpStream,
    /// `None` if nothing was dissected.
    connection: Option<&'a Connection>,
    sender: Side,
    is_from_client: bool,
    read: ReadProgress,
    state: &'a State,
}

impl HalfAccount<'_> {
    /// The number of bytes that were sent, but are in no category yet.
    fn unsettled(&self) -> u64 {
        self.stream.tcp.sent[self.sender]
            .bytes()
            .saturating_sub(self.read.settled)
    }

    /// Adds the unsettled bytes that have an explanation to `account`, and returns the number of the others.
    fn explain(&self, account: &mut ByteAccount) -> u64 {
        let mut rest = self.unsettled();
        let mut take = |at_most: u64| {
            let taken = rest.min(at_most);
            rest -= taken;
            taken
        };

        let skipped = take(self.stream.skipped_plaintext[self.sender].into());
        let unidentified = take(self.read.unidentified.into());
        account.decoded += take(self.stream.tcp.sent[self.sender].proxy_header.into());
        account.cut_off += take(self.in_transit_at_start().into());
        if let Some(connection) = self.connection {
            let is_tls = connection.tls.is_decrypted || connection.tls.reader.has_started();
            let unacknowledged = if is_tls {
                None
            } else {
                self.stream.tcp.unacknowledged(self.sender)
            };
            let partial = connection.transport.flows[self.sender].partial_pdu_limit();
            let unfinished = take(partial.max(unacknowledged).unwrap_or(0).into());
            self.add_unfinished(unfinished, connection, account);
            if is_tls {
                account.decoded += take(u64::MAX);
            }
        }
        skipped + unidentified + rest
    }

    /// The maximum number of bytes that may belong to exchanges that began before the capture.
    fn in_transit_at_start(&self) -> u32 {
        if self.stream.tcp.has_handshake() {
            return 0;
        }
        let sent = &self.stream.tcp.sent[self.sender];
        // Bytes that arrived later than `TRANSIT` after the first byte only count as the tail of a slow message if a
        // message was recognized after them.
        let tail = match self.read.before_first_message {
            Some(_) => sent.first_run,
            None => sent.first_run.min(sent.early_bytes),
        };
        let limit = if !self.is_from_client {
            tail.max(sent.early_bytes)
        } else if sent.first_at - self.state.capture.coverage.start <= TRANSIT {
            tail
        } else {
            // A keep-alive may repeat the last byte (RFC 9293, 3.8.4).
            1
        };
        limit.min(self.read.before_first_message.unwrap_or(u32::MAX))
    }

    /// Adds the bytes of a last message that is incomplete.
    fn add_unfinished(&self, bytes: u64, connection: &Connection, account: &mut ByteAccount) {
        if bytes == 0 {
            return;
        }
        let sent = &self.stream.tcp.sent[self.sender];
        let end = if connection.is_closed() {
            self.stream.last_frame.time
        } else {
            self.state.now
        };
        // A wrong size prefix swallows later messages, which would look like progress for ever.
        let is_flowing = end - sent.last_at <= TRANSIT && end - self.read.message_started_at <= MAX_NORMAL_WAIT;
        let has_swallowed_message = sent.last_whole_at > self.read.message_started_at;
        let is_in_transit = (is_flowing || sent.is_blocked) && !has_swallowed_message;
        let has_worked = connection
            .transport
            .read
            .iter()
            .any(|read| read.before_first_message.is_some());

        if is_in_transit && !connection.is_closed() {
            account.cut_off += bytes;
        } else if is_in_transit && has_worked {
            account.aborted += bytes;
        } else {
            account.add_unread(UnreadReason::Incomplete, 1, bytes, self.example());
        }
    }

    fn example(&self) -> UnreadExample {
        let client = if self.is_from_client {
            self.sender
        } else {
            self.sender.other()
        };
        let endpoint = |side: Side| self.state.names.endpoint(self.stream.addresses[side]);
        UnreadExample {
            client: endpoint(client),
            server: endpoint(client.other()),
            frame: None,
            api: None,
        }
    }
}
