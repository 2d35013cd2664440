//! The statistics tree: which counters a PDU increases, and how long a request took.
//!
//! A counter is a path of [`RowLabel`]s below one of [`ROOTS`]. The number of counters is limited, whatever the capture contains.
//! It depends on the tables of names, the rules, and the number of brokers that [`Analysis`] distinguishes.

use std::collections::{HashMap, HashSet};
use std::fmt;

use crate::analysis::{Analysis, Summary};
use crate::bytes::expert::{ExpertInfo, Severity};
use crate::bytes::fault;
use crate::bytes::pdu::{ConnectionId, PduId};
use crate::bytes::tape::{StructView, Tape, TapeEvent};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::net::pdus::{NamedBroker, PduKind};
use crate::net::recognize::expects_no_response;
use crate::schema::error_codes;
use crate::schema::errors::error_codes;
use crate::schema::values::ValueNames;
use crate::schema::{self, Direction, MessageSpec};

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
/// Requests on connections without any captured data from the server, by API. It is unknown whether they were answered. This
/// row exists only if there are any.
const ONE_SIDED: RowLabel = Text("Requests, server side not captured");
/// Responses with errors at any depth, by error and API. A response with several different errors counts for each of them. Errors that
/// belong to the normal course of a healthy client do not count.
pub(crate) const ERRORS: RowLabel = Text("Errors");
/// Requests that name a broker, by broker and API, with their results.
pub(crate) const BROKERS: RowLabel = Text("Brokers");
/// Findings, by severity and summary.
pub(crate) const FINDINGS: RowLabel = Text("Findings");
/// PDUs that are not Kafka messages.
pub(crate) const OTHER: RowLabel = Text("Other data");

/// The rows that always exist, in this order. No other row may have the same name.
pub(crate) const ROOTS: [RowLabel; 6] = [MESSAGES, UNANSWERED, ERRORS, BROKERS, FINDINGS, OTHER];

/// Rules that are also counted for each broker.
const OF_BROKERS: [(&str, RowLabel); 2] = [("retry", Text("Retries")), ("restart", Text("Restarts"))];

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
    /// An API.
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

/// What the statistics need to know about a PDU. It is copied to packet memory, so it must not own anything.
#[derive(Clone, Copy, Debug)]
pub struct PduStats {
    id: Option<PduId>,
    connection: ConnectionId,
    direction: Direction,
    nature: PduKind,
    api: Option<(i16, i16)>,
    /// The broker that the request names. A response has the broker of its request.
    broker: Option<NamedBroker>,
    /// The request of a response, and the time of its first byte.
    answers: Option<(PduId, Timestamp)>,
    /// The time from then to the end of the response. In files with reordered frames, it may be negative.
    time: Option<TimeDelta>,
    /// How much of it the server has waited for new records.
    waited: TimeDelta,
    /// Whether the request gets no response.
    is_one_way: bool,
    /// The top-level error code of a response; 0 if there is no error.
    error: Option<i16>,
    /// The different error codes in a response at any depth, followed by zeros.
    errors: [i16; MAX_ERRORS],
    /// Whether a response says that the broker is fenced.
    is_fenced: bool,
    /// The number of faults, in the order of [`fault::FAULT_EXPERT_INFOS`].
    faults: [u16; fault::FAULT_EXPERT_INFOS.len()],
}

/// The maximum number of different errors per response that are counted. Real responses have two or three.
const MAX_ERRORS: usize = 8;

/// The different error codes in a response and in the response inside it, in order. Those that belong to the normal course do not count.
fn distinct_errors<'a>(responses: impl Iterator<Item = (&'static MessageSpec, StructView<'a>)>) -> [i16; MAX_ERRORS] {
    let mut errors = [0; MAX_ERRORS];
    for (message, view) in responses {
        let codes = error_codes(message, &view).filter_map(|error| i16::try_from(error.code).ok());
        for code in codes.filter(|code| *code != 0 && !crate::schema::errors::is_routine(message.key, (*code).into())) {
            let place = errors.iter().position(|known| [0, code].contains(known));
            if let Some(place) = place {
                errors[place] = code;
            }
        }
    }
    errors
}

/// Counts the faults in a PDU, except those in records, because records are not always decoded.
fn faults(tape: &Tape) -> [u16; fault::FAULT_EXPERT_INFOS.len()] {
    let mut faults = [0_u16; fault::FAULT_EXPERT_INFOS.len()];
    let mut in_records = 0;
    for event in tape.events() {
        match event {
            TapeEvent::Open { field, .. } => {
                in_records += u32::from(in_records > 0 || schema::holds_records(*field));
            }
            TapeEvent::Close if in_records > 0 => in_records -= 1,
            TapeEvent::Fault { fault, .. } if in_records == 0 => {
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
    /// The data of a PDU that was just dissected.
    pub fn new(
        summary: &Summary,
        connection: ConnectionId,
        captured: &[u8],
        tape: &Tape,
        analysis: &Analysis,
    ) -> PduStats {
        let Summary {
            id,
            direction,
            kind: nature,
            api,
            request,
            partner,
            ..
        } = *summary;
        let response = summary.body.filter(|_| direction == Direction::Response);
        let view = |message: &MessageSpec| StructView::new(tape.body(), captured, message.id);
        let error = response.and_then(|message| view(message).int(schema::error_code_ord(message)?)?.try_into().ok());
        let is_fenced = response.and_then(|message| view(message).boolean(message.top_level("IsFenced")?));
        let timing = analysis.timing_of(summary).unwrap_or_default();
        let inner = response.and(summary.inner).map(|inner| inner.message);
        let inner = inner.and_then(|message| Some((message, StructView::nested(tape.events(), captured, message.id)?)));
        PduStats {
            id,
            connection,
            direction,
            nature,
            api,
            broker: id.and_then(|id| analysis.state.pdus.named_broker(id)),
            answers: request.zip(partner.map(|partner| partner.time - timing.sending)),
            time: summary.response_time.map(|time| time + timing.sending),
            waited: timing.long_poll,
            is_one_way: summary
                .body
                .is_some_and(|message| expects_no_response(message, || view(message))),
            error,
            errors: distinct_errors(
                response
                    .map(|message| (message, view(message)))
                    .into_iter()
                    .chain(inner),
            ),
            is_fenced: is_fenced.unwrap_or(false),
            faults: faults(tape),
        }
    }

    /// The API key of a response, and the time of its request. `None` if the request is later.
    pub(crate) fn response_to(&self) -> Option<(i16, Timestamp)> {
        let (_, asked_at) = self.answers.filter(|_| self.time >= Some(TimeDelta::ZERO))?;
        Some((self.api?.0, asked_at))
    }

    /// The time from the request to the response, or 0.
    pub(crate) fn response_time(&self) -> TimeDelta {
        self.time.unwrap_or_default()
    }

    /// How long the server waited for new records because the client had asked for it. The rest of the response time
    /// is that of the network, the queue and the server.
    pub(crate) fn long_poll_time(&self) -> TimeDelta {
        self.waited
    }

    /// Calls `raise` for each path whose counters increase by 1. The second argument is the number of counters at the end of
    /// the path that increase. A path may occur several times.
    pub fn count(&self, analysis: &Analysis, raise: &mut dyn FnMut(&[RowLabel], usize)) {
        match (self.nature, self.direction) {
            (PduKind::Message, Direction::Request) => self.count_request(analysis, raise),
            (PduKind::Message, Direction::Response) => self.count_response(raise),
            (PduKind::SaslToken, _) => raise(&[OTHER, Text("SASL tokens")], 2),
            (PduKind::Stray, _) => raise(&[OTHER, Text("Not part of a known message")], 2),
        }
        self.findings(analysis, &mut |rule, times| {
            (0..times).for_each(|_| raise(&[FINDINGS, severity(rule.severity), Text(rule.summary)], 3));
        });
    }

    fn count_request(&self, analysis: &Analysis, raise: &mut dyn FnMut(&[RowLabel], usize)) {
        let Some((key, version)) = self.api else {
            return raise(&[MESSAGES, Text("Requests with an unreadable header")], 2);
        };
        let api = RowLabel::api(key);
        raise(&[MESSAGES, api, RowLabel::version(key, version), Text("Requests")], 4);
        let Some(broker) = self.broker.map(RowLabel::broker) else {
            return;
        };
        raise(&[BROKERS, broker, api], 3);
        self.findings(analysis, &mut |rule, times| {
            for (_, label) in OF_BROKERS.into_iter().filter(|(name, _)| *name == rule.name) {
                (0..times).for_each(|_| raise(&[BROKERS, broker, api, label], 1));
            }
        });
    }

    fn count_response(&self, raise: &mut dyn FnMut(&[RowLabel], usize)) {
        let Some((key, version)) = self.api else {
            return raise(&[MESSAGES, Text("Responses without request")], 2);
        };
        let api = RowLabel::api(key);
        let refused = self.error.filter(|code| *code != 0).map(RowLabel::error);
        raise(&[MESSAGES, api, RowLabel::version(key, version), Text("Responses")], 4);
        for code in self.errors.into_iter().filter(|code| *code != 0) {
            raise(&[ERRORS, RowLabel::error(code), api], 3);
        }
        let Some(broker) = self.broker.map(RowLabel::broker) else {
            return;
        };
        match refused {
            // A timeout of the controller does not count as a refusal.
            Some(error) if self.error == Some(REQUEST_TIMED_OUT) => {
                raise(&[BROKERS, broker, api, Text("Timed out"), error], 2);
            }
            Some(error) => raise(&[BROKERS, broker, api, Text("Rejected"), error], 2),
            None if self.error.is_some() => raise(&[BROKERS, broker, api, Text("Accepted")], 1),
            None => {}
        }
        if self.is_fenced && refused.is_none() {
            raise(&[BROKERS, broker, api, Text("Fenced")], 1);
        }
    }

    /// Calls `each` for each rule with findings, and their number.
    fn findings(&self, analysis: &Analysis, each: &mut dyn FnMut(&ExpertInfo, u16)) {
        let faults = fault::FAULT_EXPERT_INFOS
            .iter()
            .zip(self.faults)
            .filter(|(_, times)| *times > 0);
        faults.for_each(|(rule, times)| each(rule, times));
        let found = self.id.map(|id| analysis.journal.findings_of(id)).unwrap_or_default();
        found.iter().for_each(|finding| each(finding.rule, 1));
    }
}

/// The severity as in Wireshark's Expert Information window.
fn severity(severity: Severity) -> RowLabel {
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
/// In a single pass, the response to a request is still unknown when the request is counted, and the filter may exclude the
/// response. Therefore, a request is first counted as unanswered, and subtracted when its response arrives.
#[derive(Debug, Default)]
pub(crate) struct UnansweredRequests {
    requests: HashSet<PduId>,
    /// Those on connections without any captured data from the server.
    one_sided: HashMap<ConnectionId, Vec<CountedRequest>>,
    counts: HashMap<RowPath, u32>,
}

/// What determines the rows of a request: its API and the broker that it names.
#[derive(Clone, Copy, Debug)]
struct CountedRequest {
    key: i16,
    broker: Option<NamedBroker>,
}

impl CountedRequest {
    /// The same data for a request and its response.
    fn of(tally: &PduStats) -> Option<CountedRequest> {
        Some(CountedRequest {
            key: tally.api?.0,
            broker: tally.broker,
        })
    }

    /// The rows that count unanswered requests like this one.
    fn rows(self, is_one_sided: bool) -> impl Iterator<Item = RowPath> {
        let (root, of_broker) = match is_one_sided {
            true => (ONE_SIDED, Text("Server side not captured")),
            false => (UNANSWERED, Text("Without response")),
        };
        let api = RowLabel::api(self.key);
        let broker = self
            .broker
            .map(|broker| RowPath::new(&[BROKERS, RowLabel::broker(broker), api, of_broker]));
        [Some(RowPath::new(&[root])), Some(RowPath::new(&[root, api])), broker]
            .into_iter()
            .flatten()
    }
}

impl UnansweredRequests {
    /// Counts a request. Calls `show` for each changed row with its new value.
    pub(crate) fn on_request(&mut self, tally: &PduStats, analysis: &Analysis, show: &mut dyn FnMut(&[RowLabel], u32)) {
        let is_request = tally.direction == Direction::Request && tally.nature == PduKind::Message && !tally.is_one_way;
        let Some((id, asked)) = tally.id.filter(|_| is_request).zip(CountedRequest::of(tally)) else {
            return;
        };
        let is_one_sided = analysis.state.connection(tally.connection).is_one_sided();
        if !is_one_sided {
            self.hear(tally.connection, show);
        }
        match analysis.state.pdus.partner_id(id) {
            None if self.requests.insert(id) => {
                if is_one_sided {
                    self.one_sided.entry(tally.connection).or_default().push(asked);
                }
                self.show(asked, is_one_sided, 1, show);
            }
            Some(_) if self.requests.remove(&id) => self.show(asked, is_one_sided, -1, show),
            _ => self.show(asked, is_one_sided, 0, show),
        }
    }

    /// Processes any response, even if it is not counted itself. Calls `show` as [`ask`](Unanswered::ask) does.
    pub(crate) fn on_response(&mut self, tally: &PduStats, show: &mut dyn FnMut(&[RowLabel], u32)) {
        let Some(((request, _), asked)) = tally.answers.zip(CountedRequest::of(tally)) else {
            return;
        };
        self.hear(tally.connection, show);
        if self.requests.remove(&request) {
            self.show(asked, false, -1, show);
        }
    }

    /// Data from the server was captured, so requests on this connection can count as unanswered.
    fn hear(&mut self, connection: ConnectionId, show: &mut dyn FnMut(&[RowLabel], u32)) {
        for asked in self.one_sided.remove(&connection).into_iter().flatten() {
            self.show(asked, true, -1, show);
            self.show(asked, false, 1, show);
        }
    }

    fn show(&mut self, asked: CountedRequest, is_one_sided: bool, change: i32, show: &mut dyn FnMut(&[RowLabel], u32)) {
        for row in asked.rows(is_one_sided) {
            let count = self.counts.entry(row).or_default();
            *count = count.saturating_add_signed(change);
            show(row.path(), *count);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::analysis::{Pass, Pdu};
    use crate::bytes::pdu::FrameRef;
    use crate::net::recognize::Side;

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
        fn say(&mut self, sender: Side, message: &[&[u8]]) -> PduStats {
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
                wanted_records: || crate::decode::message::RecordsWanted::All,
            };
            let mut tape = Tape::new();
            let summary = self.analysis.dissect(&pdu, Pass::First, &mut tape);
            let tally = PduStats::new(&summary, self.connection, &bytes, &tape, &self.analysis);
            let TestConnection { tree, unanswered, .. } = self;
            unanswered.on_response(&tally, &mut |path, count| _ = tree.insert(written(path), count));
            tally
        }

        fn heartbeat(&mut self, id: u8, broker: u8) -> PduStats {
            let header = [0, 63, 0, 1, 0, 0, 0, id, 0, 1, b'c', 0];
            self.say(Side::A, &[&header, &[0, 0, 0, broker], &[0; 16], &[0, 0], &[0]])
        }

        fn beaten(&mut self, id: u8, error: u8, is_fenced: bool) -> PduStats {
            self.say(
                Side::B,
                &[&[0, 0, 0, id, 0], &[0; 4], &[0, error], &[0, is_fenced.into(), 0], &[0]],
            )
        }

        fn count(&mut self, tally: &PduStats) {
            let TestConnection {
                analysis,
                tree,
                unanswered,
                ..
            } = self;
            tally.count(analysis, &mut |path, raised| {
                for depth in path.len() - raised..path.len() {
                    *tree.entry(written(&path[..=depth])).or_default() += 1;
                }
            });
            unanswered.on_request(tally, analysis, &mut |path, count| {
                _ = tree.insert(written(path), count)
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

    fn written(path: &[RowLabel]) -> String {
        path.iter().map(RowLabel::to_string).collect::<Vec<_>>().join("/")
    }

    #[test]
    fn a_request_and_its_answer_count_by_api_and_by_broker() {
        let mut talk = TestConnection::new();
        let said = [
            talk.heartbeat(1, 3),
            talk.beaten(1, 0, true),
            talk.heartbeat(2, 3),
            talk.beaten(2, 77, false),
        ];
        said.iter().for_each(|tally| talk.count(tally));
        assert_eq!(said[1].response_to(), Some((63, Timestamp(1000))));
        assert_eq!(
            talk.rows(MESSAGES),
            [
                "Messages 4",
                "Messages/BrokerHeartbeat 4",
                "Messages/BrokerHeartbeat/v1 4",
                "Messages/BrokerHeartbeat/v1/Requests 2",
                "Messages/BrokerHeartbeat/v1/Responses 2",
            ]
        );
        assert_eq!(
            talk.rows(ERRORS),
            [
                "Errors 1",
                "Errors/STALE_BROKER_EPOCH (77) 1",
                "Errors/STALE_BROKER_EPOCH (77)/BrokerHeartbeat 1"
            ]
        );
        assert_eq!(
            talk.rows(BROKERS),
            [
                "Brokers 2",
                "Brokers/Broker 3 2",
                "Brokers/Broker 3/BrokerHeartbeat 2",
                "Brokers/Broker 3/BrokerHeartbeat/Accepted 1",
                "Brokers/Broker 3/BrokerHeartbeat/Fenced 1",
                "Brokers/Broker 3/BrokerHeartbeat/Refused 1",
                "Brokers/Broker 3/BrokerHeartbeat/Refused/STALE_BROKER_EPOCH (77) 1",
                "Brokers/Broker 3/BrokerHeartbeat/Without response 0",
            ]
        );
        assert!(
            talk.rows(FINDINGS)
                .contains(&"Findings/Error/Broker epoch is unknown to the controller 1".to_owned())
        );
    }

    #[test]
    fn each_error_counts_once_per_response() {
        let mut talk = TestConnection::new();
        // DeleteTopics v0 with three topics. Two have the same error.
        talk.say(Side::A, &[&[0, 20, 0, 0, 0, 0, 0, 1, 0, 1, b'c'], &[0; 8]]);
        let refused = |topic: u8, error: u8| [0, 1, topic, 0, error];
        let topics = [refused(b'a', 41), refused(b'b', 0), refused(b'c', 41)].concat();
        let told = talk.say(Side::B, &[&[0, 0, 0, 1], &[0, 0, 0, 3], &topics]);
        talk.count(&told);
        assert_eq!(
            talk.rows(ERRORS),
            [
                "Errors 1",
                "Errors/NOT_CONTROLLER (41) 1",
                "Errors/NOT_CONTROLLER (41)/DeleteTopics 1"
            ]
        );
    }

    #[test]
    fn a_producer_that_wants_no_response_does_not_wait_for_one() {
        let mut talk = TestConnection::new();
        // Produce v3 without topics, from client c.
        let produce =
            |id: u8, acks: [u8; 2]| [&[0, 0, 0, 3, 0, 0, 0, id, 0, 1, b'c', 0xff, 0xff][..], &acks, &[0; 8]].concat();
        let wanted = talk.say(Side::A, &[&produce(1, [0xff, 0xff])]);
        let unwanted = talk.say(Side::A, &[&produce(2, [0, 0])]);
        [wanted, unwanted].iter().for_each(|tally| talk.count(tally));
        assert_eq!(
            talk.rows(UNANSWERED),
            ["Requests without response 1", "Requests without response/Produce 1"]
        );
        assert_eq!(
            [1, 2].map(|id| talk.analysis.state.connection(talk.connection).exchanges.contains(id)),
            [true, false]
        );
    }

    #[test]
    fn a_long_poll_is_told_apart_from_the_time_of_the_server() {
        let mut talk = TestConnection::new();
        // Fetch v0 that lets the server wait for a millisecond, which is a thousand frames here. The answer takes one.
        talk.say(
            Side::A,
            &[
                &[0, 1, 0, 0, 0, 0, 0, 1, 0, 1, b'c'],
                &[0xff; 4],
                &[0, 0, 0, 1],
                &[0; 8],
            ],
        );
        let answer = talk.say(Side::B, &[&[0, 0, 0, 1], &[0; 4]]);
        assert_eq!([answer.response_time().0, answer.long_poll_time().0], [1000, 1000]);
        let heartbeat = [talk.heartbeat(2, 3), talk.beaten(2, 0, false)][1];
        assert_eq!([heartbeat.response_time().0, heartbeat.long_poll_time().0], [1000, 0]);
    }

    const NO_BEAT_WAITS: [&str; 2] = [
        "Requests without response 0",
        "Requests without response/BrokerHeartbeat 0",
    ];
    const A_BEAT_WAITS: [&str; 2] = [
        "Requests without response 1",
        "Requests without response/BrokerHeartbeat 1",
    ];

    #[test]
    fn a_filtered_response_still_answers_its_request() {
        let mut talk = TestConnection::new();
        let asked = talk.heartbeat(1, 3);
        talk.count(&asked);
        assert_eq!(talk.rows(UNANSWERED), A_BEAT_WAITS);
        talk.beaten(1, 0, false);
        assert_eq!(talk.rows(UNANSWERED), NO_BEAT_WAITS);
        // In a second pass, the response is known.
        talk.count(&asked);
        assert_eq!(talk.rows(UNANSWERED), NO_BEAT_WAITS);
    }

    #[test]
    fn requests_without_captured_server_are_counted_separately() {
        let mut talk = TestConnection::new();
        talk.analysis.state.connection_mut(talk.connection).gaps.has_frames = true;
        let asked = talk.heartbeat(1, 3);
        talk.count(&asked);
        let one_sided =
            |count| ["", "/BrokerHeartbeat"].map(|api| format!("Requests, server side not captured{api} {count}"));
        assert_eq!(
            (talk.rows(UNANSWERED), talk.rows(ONE_SIDED)),
            (vec![], one_sided(1).to_vec())
        );
        talk.analysis.state.connection_mut(talk.connection).gaps.captured_sides[Side::B as usize] = true;
        let asked = talk.heartbeat(2, 3);
        talk.count(&asked);
        let two_wait = A_BEAT_WAITS.map(|row| row.replace(" 1", " 2"));
        assert_eq!(
            (talk.rows(UNANSWERED), talk.rows(ONE_SIDED)),
            (two_wait.to_vec(), one_sided(0).to_vec())
        );
    }

    #[test]
    fn a_response_without_counted_request_changes_nothing() {
        let mut talk = TestConnection::new();
        let counted = talk.heartbeat(1, 3);
        talk.count(&counted);
        talk.heartbeat(2, 3);
        let answer = talk.beaten(2, 0, false);
        talk.count(&answer);
        assert_eq!(talk.rows(UNANSWERED), A_BEAT_WAITS);
    }

    #[test]
    fn a_waiting_request_can_be_counted_twice() {
        let mut talk = TestConnection::new();
        let asked = talk.heartbeat(1, 3);
        (0..2).for_each(|_| talk.count(&asked));
        assert_eq!(talk.rows(UNANSWERED), A_BEAT_WAITS);
    }

    #[test]
    fn a_response_without_request_has_no_api() {
        let mut talk = TestConnection::new();
        let stray = talk.beaten(9, 0, false);
        talk.count(&stray);
        assert_eq!(
            talk.rows(MESSAGES),
            ["Messages 1", "Messages/Responses without request 1"]
        );
    }

    #[test]
    fn the_number_of_rows_is_limited() {
        let all = || i16::MIN..=i16::MAX;
        let apis: HashSet<RowLabel> = all().map(RowLabel::api).collect();
        let versions: HashSet<RowLabel> = all().map(|version| RowLabel::version(62, version)).collect();
        let errors: HashSet<RowLabel> = all().map(RowLabel::error).collect();
        assert_eq!(
            (apis.len(), versions.len(), errors.len()),
            (schema::APIS.len() + 1, 5 + 1, 257 + 1)
        );
    }

    #[test]
    fn no_row_has_the_name_of_a_root() {
        let rules = crate::rules::rules()
            .map(|rule| &rule.info)
            .chain(&fault::FAULT_EXPERT_INFOS);
        let names: HashSet<String> = rules
            .map(|rule| rule.name.to_owned())
            .chain(schema::APIS.iter().map(|api| api.name.to_owned()))
            .collect();
        assert!(ROOTS.iter().all(|root| !names.contains(&root.to_string())));
        assert!(
            OF_BROKERS.iter().all(|(name, _)| names.contains(*name)),
            "a rule of this name is missing"
        );
    }
}
