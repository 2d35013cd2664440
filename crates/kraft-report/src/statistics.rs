//! Wireshark's statistics tree: which counters a PDU increments, and how long a request took.
//!
//! A counter is a path of [`RowLabel`]s below one of the [`ROOTS`]. The number of counters is bounded, whatever the
//! capture contains. It depends only on the schema, the rules, and the number of brokers that [`Analysis`]
//! distinguishes.

use std::collections::{HashMap, HashSet};
use std::fmt;

use kraft_analysis::{Analysis, Summary};
use kraft_protocol::bytes::{ExpertInfo, FAULT_EXPERT_INFOS, Severity, StructView, Tape, TapeEvent};
use kraft_protocol::schema::errors::{error_codes, is_routine};
use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::schema::{self, MessageSpec, error_codes};
use kraft_protocol::util::{ConnectionId, Direction, PduId, TimeDelta, Timestamp};
use kraft_protocol::views::{AnyMessage, BrokerHeartbeatResponse, View};
use kraft_state::net::{NamedBroker, PduKind, expects_no_response};

/// The name of a row in the tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RowLabel {
    /// A fixed text.
    Text(&'static str),
    /// A version, `v4`.
    Version(i16),
    /// An error, `STALE_BROKER_EPOCH (77)`.
    Error(i16),
    /// A broker, `Broker 3`.
    Broker(i32),
}

use RowLabel::Text;

/// All messages, by API, version and direction.
pub(crate) const MESSAGES: RowLabel = Text("Messages");
/// Requests without response in the capture, by API.
pub(crate) const UNANSWERED: RowLabel = Text("Requests without response");
/// Requests on connections whose server side was not captured, by API. Whether they got a response is unknown. This row
/// exists only if there are any.
const ONE_SIDED: RowLabel = Text("Requests, server side not captured");
/// Responses with errors at any depth, by error and API. A response with several different errors counts for each of
/// them. Errors that healthy clients get do not count.
pub(crate) const ERRORS: RowLabel = Text("Errors");
/// Requests that name a broker, by broker and API, with their results.
pub(crate) const BROKERS: RowLabel = Text("Brokers");
/// Findings, by severity and summary.
pub(crate) const FINDINGS: RowLabel = Text("Findings");
/// PDUs that are not Kafka messages.
pub(crate) const OTHER: RowLabel = Text("Other data");

/// The rows that always exist, in this order. No other row may have the same name.
pub const ROOTS: [RowLabel; 6] = [MESSAGES, UNANSWERED, ERRORS, BROKERS, FINDINGS, OTHER];

/// Rules that are also counted for each broker.
const PER_BROKER_RULES: [(&str, RowLabel); 2] = [("retry", Text("Retries")), ("restart", Text("Restarts"))];

impl fmt::Display for RowLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Text(text) => f.write_str(text),
            RowLabel::Version(version) => write!(f, "v{version}"),
            RowLabel::Error(code) => match ValueNames::ErrorCodes.name_of(code.into()) {
                Some(name) => write!(f, "{name} ({code})"),
                None => write!(f, "error {code}"),
            },
            RowLabel::Broker(id) => write!(f, "Broker {id}"),
        }
    }
}

impl RowLabel {
    /// The label for an API key.
    fn api(key: i16) -> RowLabel {
        Text(schema::api(key).map_or("unknown API key", |api| api.name))
    }

    /// A version of an API. Unknown versions are counted together.
    fn version(key: i16, version: i16) -> RowLabel {
        let known = schema::api(key).is_some_and(|api| api.versions().contains(version));
        if known {
            RowLabel::Version(version)
        } else {
            Text("unknown version")
        }
    }

    /// An error code. Implausible ones are counted together.
    fn error(code: i16) -> RowLabel {
        let plausible = code == -1 || u8::try_from(code).is_ok();
        if plausible {
            RowLabel::Error(code)
        } else {
            Text("unknown error")
        }
    }

    fn broker(named: NamedBroker) -> RowLabel {
        match named {
            NamedBroker::Id(id) => RowLabel::Broker(id),
            NamedBroker::Other => Text("Other brokers"),
        }
    }
}

/// The data about a PDU that the statistics need. This is copied to packet memory, so it must not own anything.
#[derive(Clone, Copy, Debug)]
pub struct PduStats {
    id: Option<PduId>,
    connection: ConnectionId,
    direction: Direction,
    kind: PduKind,
    api: Option<(i16, i16)>,
    /// The broker that the request names. A response has the broker of its request.
    broker: Option<NamedBroker>,
    /// For a response: its request, if that was captured.
    request: Option<MatchedRequest>,
    /// The time from the first byte of the request to the end of the response. In files with reordered frames, it may
    /// be negative.
    response_time: Option<TimeDelta>,
    /// The part of `response_time` in which the server waited for new records.
    long_poll_time: TimeDelta,
    /// Whether the request gets no response.
    expects_no_response: bool,
    /// The top-level error code of a response; 0 if there is no error.
    error: Option<i16>,
    /// The different error codes in a response at any depth, followed by zeros.
    errors: [i16; MAX_ERRORS],
    /// Whether a response says that the broker is fenced.
    is_fenced: bool,
    /// The number of faults, in the order of [`FAULT_EXPERT_INFOS`].
    faults: [u16; FAULT_EXPERT_INFOS.len()],
}

/// The request of a response.
#[derive(Clone, Copy, Debug)]
struct MatchedRequest {
    id: PduId,
    first_byte_at: Timestamp,
}

/// The maximum number of different errors per response that are counted. Real responses have two or three.
const MAX_ERRORS: usize = 8;

/// Adds the error codes of a response to `errors`, without duplicates. Errors that healthy clients get do not count.
fn add_distinct_errors(message: &'static MessageSpec, view: &StructView, errors: &mut [i16; MAX_ERRORS]) {
    for field in error_codes(message, view) {
        let Ok(code) = i16::try_from(field.code) else {
            continue;
        };
        if code == 0 || is_routine(message.key, code.into()) {
            continue;
        }
        if let Some(slot) = errors.iter_mut().find(|slot| **slot == 0 || **slot == code) {
            *slot = code;
        }
    }
}

/// Counts the faults in a PDU, except those in records, because records are not always decoded.
fn count_faults(tape: &Tape) -> [u16; FAULT_EXPERT_INFOS.len()] {
    let mut faults = [0_u16; FAULT_EXPERT_INFOS.len()];
    let mut depth_in_records = 0;
    for event in tape.events() {
        match event {
            TapeEvent::Open { field, .. } if depth_in_records > 0 || schema::holds_records(*field) => {
                depth_in_records += 1;
            }
            TapeEvent::Close if depth_in_records > 0 => depth_in_records -= 1,
            TapeEvent::Fault { fault, .. } if depth_in_records == 0 => {
                let count = &mut faults[fault.index()];
                *count = count.saturating_add(1);
            }
            _ => {}
        }
    }
    faults
}

const REQUEST_TIMED_OUT: i16 = error_codes::code("REQUEST_TIMED_OUT") as i16;

impl PduStats {
    /// Extracts the data from the PDU that was dissected last.
    pub fn new(
        summary: &Summary,
        connection: ConnectionId,
        captured: &[u8],
        tape: &Tape,
        analysis: &Analysis,
    ) -> PduStats {
        let view = |message: &MessageSpec| StructView::new(tape.body(), captured, message.id);
        let timing = analysis.timing_of(summary).unwrap_or_default();
        let request = match (summary.request, summary.counterpart) {
            (Some(id), Some(frame)) => Some(MatchedRequest {
                id,
                first_byte_at: frame.time - timing.sending,
            }),
            _ => None,
        };
        let mut stats = PduStats {
            id: summary.id,
            connection,
            direction: summary.direction,
            kind: summary.kind,
            api: summary.api,
            broker: summary.id.and_then(|id| analysis.state.capture.pdus.named_broker(id)),
            request,
            response_time: summary.response_time.map(|time| time + timing.sending),
            long_poll_time: timing.long_poll,
            expects_no_response: summary
                .body
                .is_some_and(|message| expects_no_response(message, || view(message))),
            error: None,
            errors: [0; MAX_ERRORS],
            is_fenced: false,
            faults: count_faults(tape),
        };

        if let (Direction::Response, Some(message)) = (summary.direction, summary.body) {
            stats.read_response(message, &view(message));
            // The errors of the response inside an Envelope count, too.
            if let Some(forwarded) = summary.inner {
                if let Some(body) = StructView::nested(tape.events(), captured, forwarded.message.id) {
                    add_distinct_errors(forwarded.message, &body, &mut stats.errors);
                }
            }
        }
        stats
    }

    fn read_response(&mut self, message: &'static MessageSpec, body: &StructView) {
        self.error = AnyMessage::from(*body).error_code();
        let heartbeat = body.cast::<BrokerHeartbeatResponse>();
        self.is_fenced = heartbeat.is_some_and(|response| response.is_fenced() == Some(true));
        add_distinct_errors(message, body, &mut self.errors);
    }

    /// The API key of a response, and the time of its request's first byte. Returns `None` for other PDUs, and if the
    /// request has a later time than the response.
    pub fn response_to(&self) -> Option<(i16, Timestamp)> {
        if self.response_time? < TimeDelta::ZERO {
            return None;
        }
        let (key, _) = self.api?;
        Some((key, self.request?.first_byte_at))
    }

    /// The time from the first byte of the request to the response, or 0 for other PDUs.
    pub fn response_time(&self) -> TimeDelta {
        self.response_time.unwrap_or_default()
    }

    /// How long the server held a Fetch request, waiting for new records. The rest of the response time was spent in
    /// the network, in the request queue and in the server.
    pub fn long_poll_time(&self) -> TimeDelta {
        self.long_poll_time
    }

    /// Calls `increment` for each path whose counters increase by 1, with the number of counters at the end of the path
    /// that increase. A path may occur several times.
    pub fn count(&self, analysis: &Analysis, increment: &mut dyn FnMut(&[RowLabel], usize)) {
        match (self.kind, self.direction) {
            (PduKind::Message, Direction::Request) => self.count_request(analysis, increment),
            (PduKind::Message, Direction::Response) => self.count_response(increment),
            (PduKind::SaslToken, _) => increment(&[OTHER, Text("SASL tokens")], 2),
            (PduKind::Stray, _) => increment(&[OTHER, Text("Not part of a known message")], 2),
        }
        self.visit_findings(analysis, &mut |rule| {
            increment(&[FINDINGS, severity_label(rule.severity), Text(rule.summary)], 3);
        });
    }

    fn count_request(&self, analysis: &Analysis, increment: &mut dyn FnMut(&[RowLabel], usize)) {
        let Some((key, version)) = self.api else {
            increment(&[MESSAGES, Text("Requests with an unreadable header")], 2);
            return;
        };
        let api = RowLabel::api(key);
        increment(&[MESSAGES, api, RowLabel::version(key, version), Text("Requests")], 4);
        let Some(broker) = self.broker.map(RowLabel::broker) else {
            return;
        };
        increment(&[BROKERS, broker, api], 3);
        self.visit_findings(analysis, &mut |rule| {
            for (name, label) in PER_BROKER_RULES {
                if name == rule.name {
                    increment(&[BROKERS, broker, api, label], 1);
                }
            }
        });
    }

    fn count_response(&self, increment: &mut dyn FnMut(&[RowLabel], usize)) {
        let Some((key, version)) = self.api else {
            increment(&[MESSAGES, Text("Responses without request")], 2);
            return;
        };
        let api = RowLabel::api(key);
        let rejection = self.error.filter(|code| *code != 0).map(RowLabel::error);
        increment(&[MESSAGES, api, RowLabel::version(key, version), Text("Responses")], 4);
        for code in self.errors.into_iter().filter(|code| *code != 0) {
            increment(&[ERRORS, RowLabel::error(code), api], 3);
        }
        let Some(broker) = self.broker.map(RowLabel::broker) else {
            return;
        };
        match rejection {
            // A timeout of the controller does not count as a rejection.
            Some(error) if self.error == Some(REQUEST_TIMED_OUT) => {
                increment(&[BROKERS, broker, api, Text("Timed out"), error], 2);
            }
            Some(error) => increment(&[BROKERS, broker, api, Text("Rejected"), error], 2),
            None if self.error.is_some() => increment(&[BROKERS, broker, api, Text("Accepted")], 1),
            None => {}
        }
        if self.is_fenced && rejection.is_none() {
            increment(&[BROKERS, broker, api, Text("Fenced")], 1);
        }
    }

    /// Calls `visit` once for each fault and each finding in the PDU.
    fn visit_findings(&self, analysis: &Analysis, visit: &mut dyn FnMut(&ExpertInfo)) {
        for (info, count) in FAULT_EXPERT_INFOS.iter().zip(self.faults) {
            for _ in 0..count {
                visit(info);
            }
        }
        if let Some(id) = self.id {
            for finding in analysis.engine.log.items_of(id) {
                visit(finding.rule);
            }
        }
    }
}

/// The severity as in Wireshark's Expert Information window.
fn severity_label(severity: Severity) -> RowLabel {
    Text(match severity {
        Severity::Chat => "Chat",
        Severity::Note => "Note",
        Severity::Warn => "Warning",
        Severity::Error => "Error",
    })
}

/// The path to a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct RowPath {
    labels: [RowLabel; RowPath::DEPTH],
    depth: usize,
}

impl RowPath {
    const DEPTH: usize = 4;

    fn new(path: &[RowLabel]) -> RowPath {
        let mut labels = [Text(""); RowPath::DEPTH];
        labels[..path.len()].copy_from_slice(path);
        RowPath {
            labels,
            depth: path.len(),
        }
    }

    fn path(&self) -> &[RowLabel] {
        &self.labels[..self.depth]
    }
}

/// Counts the requests without response.
///
/// In a single pass, the response to a request is still unknown when the request is counted, and the filter may exclude
/// the response. Therefore, a request is first counted as unanswered, and subtracted when its response arrives.
#[derive(Debug, Default)]
pub struct UnansweredRequests {
    requests: HashSet<PduId>,
    /// The requests on connections whose server side has not been captured so far.
    one_sided: HashMap<ConnectionId, Vec<CountedRequest>>,
    counts: HashMap<RowPath, u32>,
}

/// The data that determines the rows of a request: its API key and the broker that it names.
#[derive(Clone, Copy, Debug)]
struct CountedRequest {
    key: i16,
    broker: Option<NamedBroker>,
}

impl CountedRequest {
    /// Works for both a request and its response. Returns `None` if the API is unknown.
    fn new(stats: &PduStats) -> Option<CountedRequest> {
        Some(CountedRequest {
            key: stats.api?.0,
            broker: stats.broker,
        })
    }

    /// The rows that count unanswered requests like this one.
    fn rows(self, is_one_sided: bool) -> impl Iterator<Item = RowPath> {
        let (root, broker_label) = if is_one_sided {
            (ONE_SIDED, Text("Server side not captured"))
        } else {
            (UNANSWERED, Text("Without response"))
        };
        let api = RowLabel::api(self.key);
        let broker = self
            .broker
            .map(|broker| RowPath::new(&[BROKERS, RowLabel::broker(broker), api, broker_label]));
        [Some(RowPath::new(&[root])), Some(RowPath::new(&[root, api])), broker]
            .into_iter()
            .flatten()
    }
}

impl UnansweredRequests {
    /// Counts a request. Calls `set_row` with the new value of each row that the request belongs to.
    pub fn on_request(&mut self, stats: &PduStats, analysis: &Analysis, set_row: &mut dyn FnMut(&[RowLabel], u32)) {
        if stats.direction != Direction::Request || stats.kind != PduKind::Message || stats.expects_no_response {
            return;
        }
        let (Some(id), Some(request)) = (stats.id, CountedRequest::new(stats)) else {
            return;
        };
        let is_one_sided = analysis.state.connection(stats.connection).transport.is_one_sided();
        if !is_one_sided {
            self.on_server_data(stats.connection, set_row);
        }

        let has_response = analysis.state.capture.pdus.counterpart_id(id).is_some();
        let mut change = 0;
        if has_response {
            let was_counted = self.requests.remove(&id);
            if was_counted {
                change = -1;
            }
        } else if self.requests.insert(id) {
            change = 1;
            if is_one_sided {
                self.one_sided.entry(stats.connection).or_default().push(request);
            }
        }
        self.update_rows(request, is_one_sided, change, set_row);
    }

    /// Processes any response, even one that the filter excludes. Calls `set_row` with the new value of each changed
    /// row.
    pub fn on_response(&mut self, stats: &PduStats, set_row: &mut dyn FnMut(&[RowLabel], u32)) {
        let (Some(matched), Some(request)) = (stats.request, CountedRequest::new(stats)) else {
            return;
        };
        self.on_server_data(stats.connection, set_row);
        if self.requests.remove(&matched.id) {
            self.update_rows(request, false, -1, set_row);
        }
    }

    /// Records that the server's side of a connection was captured, so that its requests can count as unanswered.
    fn on_server_data(&mut self, connection: ConnectionId, set_row: &mut dyn FnMut(&[RowLabel], u32)) {
        for request in self.one_sided.remove(&connection).unwrap_or_default() {
            self.update_rows(request, true, -1, set_row);
            self.update_rows(request, false, 1, set_row);
        }
    }

    fn update_rows(
        &mut self,
        request: CountedRequest,
        is_one_sided: bool,
        change: i32,
        set_row: &mut dyn FnMut(&[RowLabel], u32),
    ) {
        for row in request.rows(is_one_sided) {
            let count = self.counts.entry(row).or_default();
            *count = count.saturating_add_signed(change);
            set_row(row.path(), *count);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use kraft_analysis::{Pass, Pdu};
    use kraft_protocol::schema::messages::{BROKER_HEARTBEAT_REQUEST, BROKER_REGISTRATION_REQUEST};
    use kraft_protocol::util::FrameRef;
    use kraft_state::net::{Side, StreamGaps};

    use super::*;

    /// A connection and its statistics tree.
    struct TestConnection {
        analysis: Analysis,
        connection: ConnectionId,
        frame: u32,
        tree: BTreeMap<String, u32>,
        unanswered: UnansweredRequests,
    }

    impl TestConnection {
        fn new() -> TestConnection {
            let mut analysis = Analysis::new();
            let connection = analysis.state.add_connection(None);
            TestConnection {
                analysis,
                connection,
                frame: 0,
                tree: BTreeMap::new(),
                unanswered: UnansweredRequests::default(),
            }
        }

        /// Dissects a message, to which the size prefix is added. A response also updates the unanswered requests.
        fn send(&mut self, sender: Side, message: &[&[u8]]) -> PduStats {
            self.frame += 1;
            let message = message.concat();
            let bytes = [&(message.len() as u32).to_be_bytes(), &message[..]].concat();
            let pdu = Pdu {
                captured: &bytes,
                length: bytes.len() as u32,
                frame: FrameRef {
                    frame: self.frame,
                    time: Timestamp(i64::from(self.frame) * 1000),
                },
                connection: self.connection,
                sender,
                server: Some(Side::B),
                is_stray: false,
                wanted_records: || kraft_protocol::decode::RecordsWanted::All,
            };
            let mut tape = Tape::new();
            let summary = self.analysis.dissect(&pdu, Pass::First, &mut tape);
            let stats = PduStats::new(&summary, self.connection, &bytes, &tape, &self.analysis);
            let TestConnection { tree, unanswered, .. } = self;
            unanswered.on_response(&stats, &mut |path, count| _ = tree.insert(path_text(path), count));
            stats
        }

        fn heartbeat(&mut self, id: u8, broker: u8) -> PduStats {
            let header = [0, 63, 0, 1, 0, 0, 0, id, 0, 1, b'c', 0];
            self.send(Side::A, &[&header, &[0, 0, 0, broker], &[0; 16], &[0, 0], &[0]])
        }

        fn heartbeat_response(&mut self, id: u8, error: u8, is_fenced: bool) -> PduStats {
            self.send(
                Side::B,
                &[&[0, 0, 0, id, 0], &[0; 4], &[0, error], &[0, is_fenced.into(), 0], &[0]],
            )
        }

        fn count(&mut self, stats: &PduStats) {
            let TestConnection {
                analysis,
                tree,
                unanswered,
                ..
            } = self;
            stats.count(analysis, &mut |path, incremented| {
                for depth in path.len() - incremented..path.len() {
                    *tree.entry(path_text(&path[..=depth])).or_default() += 1;
                }
            });
            unanswered.on_request(stats, analysis, &mut |path, count| {
                tree.insert(path_text(path), count);
            });
        }

        /// The rows of a root, including itself.
        fn rows(&self, root: RowLabel) -> Vec<String> {
            let rows = self
                .tree
                .iter()
                .filter(|(path, _)| path.split('/').next() == Some(&root.to_string()));
            rows.map(|(path, count)| format!("{path} {count}")).collect()
        }
    }

    fn path_text(path: &[RowLabel]) -> String {
        path.iter().map(RowLabel::to_string).collect::<Vec<_>>().join("/")
    }

    #[test]
    fn a_request_and_its_response_count_by_api_and_by_broker() {
        let mut peer = TestConnection::new();
        let pdus = [
            peer.heartbeat(1, 3),
            peer.heartbeat_response(1, 0, true),
            peer.heartbeat(2, 3),
            peer.heartbeat_response(2, 77, false),
        ];
        for stats in &pdus {
            peer.count(stats);
        }
        assert_eq!(
            pdus[1].response_to(),
            Some((BROKER_HEARTBEAT_REQUEST.key, Timestamp(1000)))
        );
        assert_eq!(
            peer.rows(MESSAGES),
            [
                "Messages 4",
                "Messages/BrokerHeartbeat 4",
                "Messages/BrokerHeartbeat/v1 4",
                "Messages/BrokerHeartbeat/v1/Requests 2",
                "Messages/BrokerHeartbeat/v1/Responses 2",
            ]
        );
        assert_eq!(
            peer.rows(ERRORS),
            [
                "Errors 1",
                "Errors/STALE_BROKER_EPOCH (77) 1",
                "Errors/STALE_BROKER_EPOCH (77)/BrokerHeartbeat 1"
            ]
        );
        assert_eq!(
            peer.rows(BROKERS),
            [
                "Brokers 2",
                "Brokers/Broker 3 2",
                "Brokers/Broker 3/BrokerHeartbeat 2",
                "Brokers/Broker 3/BrokerHeartbeat/Accepted 1",
                "Brokers/Broker 3/BrokerHeartbeat/Fenced 1",
                "Brokers/Broker 3/BrokerHeartbeat/Rejected 1",
                "Brokers/Broker 3/BrokerHeartbeat/Rejected/STALE_BROKER_EPOCH (77) 1",
                "Brokers/Broker 3/BrokerHeartbeat/Without response 0",
            ]
        );
        assert!(
            peer.rows(FINDINGS)
                .contains(&"Findings/Error/Broker epoch is unknown to the controller 1".to_owned())
        );
    }

    #[test]
    fn each_error_counts_once_per_response() {
        let mut peer = TestConnection::new();
        // DeleteTopics v0 with three topics. Two have the same error.
        peer.send(Side::A, &[&[0, 20, 0, 0, 0, 0, 0, 1, 0, 1, b'c'], &[0; 8]]);
        let topic_result = |topic: u8, error: u8| [0, 1, topic, 0, error];
        let topics = [topic_result(b'a', 41), topic_result(b'b', 0), topic_result(b'c', 41)].concat();
        let response = peer.send(Side::B, &[&[0, 0, 0, 1], &[0, 0, 0, 3], &topics]);
        peer.count(&response);
        assert_eq!(
            peer.rows(ERRORS),
            [
                "Errors 1",
                "Errors/NOT_CONTROLLER (41) 1",
                "Errors/NOT_CONTROLLER (41)/DeleteTopics 1"
            ]
        );
    }

    #[test]
    fn a_producer_that_wants_no_response_does_not_wait_for_one() {
        let mut peer = TestConnection::new();
        // Produce v3 without topics, from client c.
        let produce =
            |id: u8, acks: [u8; 2]| [&[0, 0, 0, 3, 0, 0, 0, id, 0, 1, b'c', 0xff, 0xff][..], &acks, &[0; 8]].concat();
        let acks_all = peer.send(Side::A, &[&produce(1, [0xff, 0xff])]);
        let acks_zero = peer.send(Side::A, &[&produce(2, [0, 0])]);
        peer.count(&acks_all);
        peer.count(&acks_zero);
        assert_eq!(
            peer.rows(UNANSWERED),
            ["Requests without response 1", "Requests without response/Produce 1"]
        );
        assert_eq!(
            [1, 2].map(|id| peer.analysis.state.connection(peer.connection).exchanges.contains(id)),
            [true, false]
        );
    }

    #[test]
    fn a_long_poll_is_separate_from_the_server_time() {
        let mut peer = TestConnection::new();
        // Fetch v0 that lets the server wait for a millisecond, which is a thousand frames here. The response takes
        // one.
        peer.send(
            Side::A,
            &[
                &[0, 1, 0, 0, 0, 0, 0, 1, 0, 1, b'c'],
                &[0xff; 4],
                &[0, 0, 0, 1],
                &[0; 8],
            ],
        );
        let response = peer.send(Side::B, &[&[0, 0, 0, 1], &[0; 4]]);
        assert_eq!([response.response_time().0, response.long_poll_time().0], [1000, 1000]);
        let heartbeat = [peer.heartbeat(2, 3), peer.heartbeat_response(2, 0, false)][1];
        assert_eq!([heartbeat.response_time().0, heartbeat.long_poll_time().0], [1000, 0]);
    }

    const NONE_PENDING: [&str; 2] = [
        "Requests without response 0",
        "Requests without response/BrokerHeartbeat 0",
    ];
    const ONE_PENDING: [&str; 2] = [
        "Requests without response 1",
        "Requests without response/BrokerHeartbeat 1",
    ];

    #[test]
    fn a_filtered_response_still_completes_its_request() {
        let mut peer = TestConnection::new();
        let request = peer.heartbeat(1, 3);
        peer.count(&request);
        assert_eq!(peer.rows(UNANSWERED), ONE_PENDING);
        peer.heartbeat_response(1, 0, false);
        assert_eq!(peer.rows(UNANSWERED), NONE_PENDING);
        // In a second pass, the response is known.
        peer.count(&request);
        assert_eq!(peer.rows(UNANSWERED), NONE_PENDING);
    }

    #[test]
    fn requests_without_captured_server_are_counted_separately() {
        let mut peer = TestConnection::new();
        let captured = |captured_sides| {
            Some(StreamGaps {
                captured_sides,
                ..StreamGaps::default()
            })
        };
        peer.analysis
            .state
            .connection_mut(peer.connection)
            .transport
            .gaps
            .stream = captured([true, false]);
        let request = peer.heartbeat(1, 3);
        peer.count(&request);
        let one_sided =
            |count| ["", "/BrokerHeartbeat"].map(|api| format!("Requests, server side not captured{api} {count}"));
        assert_eq!(
            (peer.rows(UNANSWERED), peer.rows(ONE_SIDED)),
            (vec![], one_sided(1).to_vec())
        );
        peer.analysis
            .state
            .connection_mut(peer.connection)
            .transport
            .gaps
            .stream = captured([true, true]);
        let request = peer.heartbeat(2, 3);
        peer.count(&request);
        let two_pending = ONE_PENDING.map(|row| row.replace(" 1", " 2"));
        assert_eq!(
            (peer.rows(UNANSWERED), peer.rows(ONE_SIDED)),
            (two_pending.to_vec(), one_sided(0).to_vec())
        );
    }

    #[test]
    fn a_response_without_counted_request_changes_nothing() {
        let mut peer = TestConnection::new();
        let counted = peer.heartbeat(1, 3);
        peer.count(&counted);
        peer.heartbeat(2, 3);
        let response = peer.heartbeat_response(2, 0, false);
        peer.count(&response);
        assert_eq!(peer.rows(UNANSWERED), ONE_PENDING);
    }

    #[test]
    fn a_waiting_request_can_be_counted_twice() {
        let mut peer = TestConnection::new();
        let request = peer.heartbeat(1, 3);
        peer.count(&request);
        peer.count(&request);
        assert_eq!(peer.rows(UNANSWERED), ONE_PENDING);
    }

    #[test]
    fn a_response_without_request_has_no_api() {
        let mut peer = TestConnection::new();
        let stray = peer.heartbeat_response(9, 0, false);
        peer.count(&stray);
        assert_eq!(
            peer.rows(MESSAGES),
            ["Messages 1", "Messages/Responses without request 1"]
        );
    }

    #[test]
    fn the_number_of_rows_is_limited() {
        let all = || i16::MIN..=i16::MAX;
        let apis: HashSet<RowLabel> = all().map(RowLabel::api).collect();
        let versions: HashSet<RowLabel> = all()
            .map(|version| RowLabel::version(BROKER_REGISTRATION_REQUEST.key, version))
            .collect();
        let errors: HashSet<RowLabel> = all().map(RowLabel::error).collect();
        assert_eq!(
            (apis.len(), versions.len(), errors.len()),
            (schema::APIS.len() + 1, 5 + 1, 257 + 1)
        );
    }

    #[test]
    fn no_row_has_the_name_of_a_root() {
        let rules = kraft_diagnosis::checks::expert_rules()
            .map(|rule| &rule.info)
            .chain(&FAULT_EXPERT_INFOS);
        let names: HashSet<String> = rules
            .map(|rule| rule.name.to_owned())
            .chain(schema::APIS.iter().map(|api| api.name.to_owned()))
            .collect();
        assert!(ROOTS.iter().all(|root| !names.contains(&root.to_string())));
        assert!(
            PER_BROKER_RULES.iter().all(|(name, _)| names.contains(*name)),
            "a rule of this name is missing"
        );
    }
}
