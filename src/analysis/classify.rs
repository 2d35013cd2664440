//! Decides whose data a segment is. Hosts ask, and pass the data on as the answer says.

use super::Analysis;
use crate::bytes::name::Endpoint;
use crate::bytes::pdu::ConnectionId;
use crate::bytes::tape::Tape;
use crate::net::framing::{ForeignProtocol, Framer, Segment, detect_foreign_protocol, may_start_request};
use crate::net::proxy;
use crate::net::recognize::{SenderRole, Side, find_produce, is_kafka_connection};
use crate::net::route::Route;

/// Whose data a segment is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SegmentProtocol {
    /// It is split into PDUs.
    Kafka,
    /// It is split into records of TLS, like all that follows on its connection.
    Tls,
    /// It is left to others.
    Other,
}

/// A segment of a connection that is taken for Kafka's.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IncomingSegment<'a> {
    /// Its bytes.
    pub(crate) segment: Segment<'a>,
    /// Its connection.
    pub(crate) connection: ConnectionId,
    /// The side that has sent it.
    pub(crate) sender: Side,
    /// Its frame.
    pub(crate) frame: u32,
    /// Whether it is seen for the first time.
    pub(crate) is_first_pass: bool,
    /// The port, if nothing else speaks for Kafka.
    pub(crate) found_by_port: Option<u16>,
}

/// Whether a segment is worth asking [`Analysis::starts_kafka`] about. Nearly none of another protocol is.
#[inline]
pub(crate) fn may_start_kafka(captured: &[u8]) -> bool {
    may_start_request(&captured[proxy::header_length(captured) as usize..])
}

impl Analysis {
    /// Adds a connection.
    pub(crate) fn add_connection(&mut self, route: &Route) -> ConnectionId {
        let id = self.state.add_connection(route.socket_addrs());
        let expected = route.client(&self.state.ports);
        let connection = self.state.connection_mut(id);
        connection.expected_client = expected;
        if route.server_port.is_none() {
            connection.flows = [Framer::mid_stream(); 2];
        }
        id
    }

    /// Whether a connection that nobody owns uses Kafka from this segment on. The sender is then its [client](Analysis::client_speaks).
    /// Some responses look like requests, so data from the server never counts.
    pub(crate) fn starts_kafka(&self, route: &Route, segment: &Segment, tape: &mut Tape) -> bool {
        // The search takes time for each byte, so it is only for what is sent to a port of Kafka.
        let is_joined = || route.server_port.is_none() && route.client(&self.state.ports) == Some(route.sender);
        self.begins_with_request(route, segment, tape)
            || (is_joined() && find_produce(segment.captured, segment.max_size).is_some())
    }

    fn begins_with_request(&self, route: &Route, segment: &Segment, tape: &mut Tape) -> bool {
        let state = &self.state;
        let opener = route.initiator();
        let receiver = route.sender.other() as usize;
        let Some(rest) = segment.slice_from(proxy::header_length(segment.captured)) else {
            return false;
        };
        if !may_start_request(rest.captured) || opener.is_some_and(|opener| opener != route.sender) {
            return false;
        }
        let host = route.hosts.and_then(|hosts| state.names.known_host(hosts[receiver]));
        let is_known = host.is_some_and(|host| {
            state
                .servers
                .get(Endpoint {
                    host,
                    port: route.ports[receiver],
                })
                .is_kafka
        });
        let sender = match (is_known, opener) {
            (true, _) => SenderRole::ClientOfKnownServer,
            (false, Some(_)) => SenderRole::Client,
            (false, None) => SenderRole::Unknown,
        };
        is_kafka_connection(rest.captured, rest.length, rest.max_size, sender, tape)
    }

    /// A side has [opened](Analysis::opens) a connection with a request.
    pub(crate) fn set_client(&mut self, connection: ConnectionId, sender: Side) {
        self.state.connection_mut(connection).client = Some(sender);
    }

    /// Whether requests were read on a connection without TLS. From then on, it belongs to Kafka whatever its port is.
    pub(crate) fn is_plaintext_kafka(&self, connection: ConnectionId) -> bool {
        self.state.connection(connection).is_plaintext()
    }

    /// A segment has come in the first pass, as it was captured.
    #[inline]
    pub(crate) fn on_segment(&mut self, connection: ConnectionId, segment: &Segment) {
        if segment.captured.len() < segment.length as usize {
            self.state.connection_mut(connection).gaps.is_truncated = true;
        }
    }

    /// The number of stray bytes at the start of a segment that is Kafka's: all of them if no PDU starts in it. Only for the first
    /// pass; later ones have the recorded PDUs.
    pub(crate) fn stray_bytes(&mut self, connection: ConnectionId, sender: Side, segment: &Segment) -> u32 {
        self.state
            .connection_mut(connection)
            .first_pdu(sender, segment)
            .unwrap_or(segment.length)
    }

    /// Returns the length of the PROXY header that a segment starts with, and whose the data behind it is.
    #[inline]
    pub(crate) fn classify_segment(&mut self, arrival: &IncomingSegment) -> (u32, SegmentProtocol) {
        let IncomingSegment {
            segment,
            connection,
            sender,
            frame,
            is_first_pass: is_new,
            found_by_port,
        } = *arrival;
        let connection = self.state.connection_mut(connection);
        let header = proxy::header_length(segment.captured);
        let rest = &segment.captured[header as usize..];
        let is_tls = detect_foreign_protocol(rest) == Some(ForeignProtocol::Tls);
        let owner = match found_by_port {
            _ if header > 0 && rest.is_empty() => SegmentProtocol::Other,
            // A server may answer a client without TLS with an alert.
            _ if is_tls && !connection.is_plaintext() => SegmentProtocol::Tls,
            Some(port) if header == 0 => {
                if is_new {
                    let has_port = |side: Side| connection.endpoints[side as usize].port == port;
                    let from_client = has_port(sender.other()) && !has_port(sender);
                    connection.release_if_foreign(sender, from_client, frame, &segment);
                }
                if connection.is_kafka_at(frame) {
                    SegmentProtocol::Kafka
                } else {
                    SegmentProtocol::Other
                }
            }
            _ => SegmentProtocol::Kafka,
        };
        (header, owner)
    }
}
