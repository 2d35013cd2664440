//! The message of the library: a request or response with its fields by filter name.

use std::borrow::Cow;
use std::fmt::{self, Display};
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Index;

use super::value::Value;
use crate::analysis::{Analysis, Pdu, Summary};
use crate::bytes::expert::ExpertInfo;
use crate::bytes::fault;
use crate::bytes::name::Endpoint;
use crate::bytes::pdu::FrameRef;
use crate::bytes::tape::{self, FieldId, Tape, TapeEvent, contains_hidden, payload};
use crate::bytes::text;
use crate::bytes::time::Timestamp;
use crate::decode::sasl;
use crate::facts::fetch::HIGH_WATERMARK;
use crate::findings::problem::Finding;
use crate::rules;
use crate::schema::subject::{self, ErrorCodeSet, FieldSubject, subject_of};
use crate::schema::values::ValueNames;
use crate::schema::{self, APIS, Direction, FILTER_NAMES, FieldSpec, FieldType, generated, header};

/// A request or a response, with its fields by filter name.
///
/// Names and values are those of `tshark -T fields -e NAME`. `docs/fields.md` lists them.
///
/// ```
/// # fn check(registration: kraft::Message) {
/// assert!(registration.is_request_of("BrokerRegistration"));
/// assert_eq!(registration["kraft.broker_id"], 1);
/// assert_eq!(registration["kraft.rack"], "a");
/// assert!(registration.values("kraft.listener.port").any(|port| port == 9092));
/// assert!(!registration.has("kraft.error"));
/// # }
/// ```
///
/// A message has all fields of its bytes, also those of records and of the message in an Envelope. A field that is null is not there:
/// `kraft.null` is in its place. Secrets are [`Value::Hidden`].
///
/// It also has the generated fields, such as `kraft.error`, `kraft.topic.name`, `kraft.time` and `kraft.expert.NAME`. It knows only what
/// earlier frames show, like tshark without `-2`: a topic id has no name before the message that names it. These are never there:
///
/// - `kraft.response_in`, `kraft.occurrences` and `kraft.last_occurrence`, which need later frames. A response has `kraft.response_to`.
/// - `kraft.expert.NAME` for findings about a connection, such as one that is refused. The [`Report`](super::Report) has these.
/// - `kraft` itself, `kraft.expert.internal_error`, and the names of other dissectors, such as `kafka.topic_name` and `tcp.port`.
///
/// # Panics
/// Each method that takes a name panics if no message can have this name. Otherwise, a test with a misspelt name could never fail.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    frame_ref: FrameRef,
    source: SocketAddr,
    destination: SocketAddr,
    direction: Direction,
    api: Option<(i16, i16)>,
    info: String,
    fields: Vec<(Cow<'static, str>, Value)>,
}

impl Message {
    /// The message that [`Analysis::dissect`] has just read. It has the records that were [wanted](Pdu::records).
    #[doc(hidden)]
    pub fn from_pdu(summary: &Summary, pdu: &Pdu, tape: &Tape, analysis: &Analysis) -> Message {
        let mut collector = FieldCollector {
            summary,
            pdu,
            tape,
            analysis,
            fields: Vec::new(),
        };
        collector.bytes();
        collector.subjects();
        collector.conversation();
        let findings = summary.id.map_or(&[][..], |id| analysis.journal.findings_of(id));
        findings.iter().for_each(|finding| collector.finding(finding));
        let mut info = String::new();
        summary.write_line(pdu.captured, tape, analysis, &mut info);
        let ends = analysis.state.connection(pdu.connection).endpoints;
        let [source, destination] = [pdu.sender, pdu.sender.other()].map(|side| address(ends[side as usize], analysis));
        let Summary { direction, api, .. } = *summary;
        Message {
            frame_ref: pdu.frame,
            source,
            destination,
            direction,
            api,
            info,
            fields: collector.fields,
        }
    }

    /// The number of the frame that completes it. The first frame is 1.
    pub fn frame(&self) -> u32 {
        self.frame_ref.frame
    }

    /// The time of that frame.
    pub fn time(&self) -> Timestamp {
        self.frame_ref.time
    }

    /// Who sends it. If the capture has more hosts than are kept, which the report says, the IP address of the others is `0.0.0.0`.
    pub fn source(&self) -> SocketAddr {
        self.source
    }

    /// Who receives it. See [`source`](Message::source).
    pub fn destination(&self) -> SocketAddr {
        self.destination
    }

    /// Whether a client sends it.
    pub fn is_request(&self) -> bool {
        self.direction == Direction::Request
    }

    /// Whether a server sends it.
    pub fn is_response(&self) -> bool {
        self.direction == Direction::Response
    }

    /// Whether it is a request of this API: `BrokerRegistration`.
    #[track_caller]
    pub fn is_request_of(&self, api: &str) -> bool {
        self.is_of(api) && self.is_request()
    }

    /// Whether it is a response of this API.
    #[track_caller]
    pub fn is_response_of(&self, api: &str) -> bool {
        self.is_of(api) && self.is_response()
    }

    #[track_caller]
    fn is_of(&self, name: &str) -> bool {
        assert!(
            APIS.iter().any(|api| api.name == name),
            "Kafka has no API {name:?}. docs/fields.md lists all APIs"
        );
        self.api() == Some(name)
    }

    /// Kafka's name of the API, if the key is known.
    pub fn api(&self) -> Option<&'static str> {
        Some(schema::api(self.api_key()?)?.name)
    }

    /// The API key. A response has that of its request, and none if the request is not in the capture.
    pub fn api_key(&self) -> Option<i16> {
        Some(self.api?.0)
    }

    /// The version of the API. See [`api_key`](Message::api_key).
    pub fn api_version(&self) -> Option<i16> {
        Some(self.api?.1)
    }

    /// Its line in Wireshark's Info column: `BrokerRegistration v4 Response, epoch 6`.
    pub fn info(&self) -> &str {
        &self.info
    }

    /// Whether it has a field with this filter name.
    #[track_caller]
    pub fn has(&self, name: &str) -> bool {
        self.field(name).is_some()
    }

    /// The first value with this filter name. `message[name]` is the same, but panics if there is none.
    #[track_caller]
    pub fn field(&self, name: &str) -> Option<&Value> {
        self.values(name).next()
    }

    /// All values with this filter name.
    #[track_caller]
    pub fn values(&self, name: &str) -> impl Iterator<Item = &Value> + use<'_> {
        let first = self.fields.iter().position(|(of, _)| of == name);
        if first.is_none() {
            check(name);
        }
        let rest = first.map_or(&[][..], |first| &self.fields[first..]);
        rest.iter()
            .filter(move |(of, _)| *of == rest[0].0)
            .map(|(_, value)| value)
    }

    /// All fields with their filter names, in the order of the bytes. Generated fields about the whole message are the last ones.
    pub fn fields(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.fields.iter().map(|(name, value)| (&**name, value))
    }
}

impl Index<&str> for Message {
    type Output = Value;

    #[track_caller]
    fn index(&self, name: &str) -> &Value {
        let Some(value) = self.field(name) else {
            panic!("{name} is null or missing in {self}")
        };
        value
    }
}

impl Display for Message {
    /// One line with frame, addresses and [`info`](Message::info). With `{:#}`, a line for each field follows.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "frame {}, {} > {}: {}",
            self.frame(),
            self.source,
            self.destination,
            self.info
        )?;
        if f.alternate() {
            self.fields()
                .try_for_each(|(name, value)| write!(f, "\n    {name}: {value}"))?;
        }
        Ok(())
    }
}

/// The generated fields that are known when a message is read.
const GENERATED: [&str; 13] = {
    use generated::*;
    [
        NULL,
        SECRET,
        UUID,
        RESPONSE_TO,
        RETRY_OF,
        PREVIOUS_REGISTRATION,
        EVIDENCE,
        TIME,
        QUEUE_TIME,
        SERVICE_TIME,
        TIME_MS,
        ERROR,
        LAG,
    ]
};
/// Those that are not.
const LATER: [&str; 3] = [
    generated::RESPONSE_IN,
    generated::OCCURRENCES,
    generated::LAST_OCCURRENCE,
];

/// Panics if no message can have a filter name.
#[track_caller]
fn check(name: &str) {
    let expert = name.strip_prefix(generated::EXPERT);
    let mut of_messages = rules::message_rules()
        .map(|rule| &rule.info)
        .chain(&fault::FAULT_EXPERT_INFOS);
    let is_known = match expert {
        Some(expert) => of_messages.any(|rule| rule.name == expert),
        None => GENERATED.contains(&name) || FILTER_NAMES.contains(&name),
    };
    if is_known {
        return;
    }
    assert!(
        !LATER.contains(&name),
        "No message has {name}, because it needs later frames"
    );
    let is_of_connections = rules::rules().any(|rule| Some(rule.name) == expert);
    assert!(
        !is_of_connections,
        "No message has {name}, because it is about a connection. Look for it in the report"
    );
    panic!("{name:?} is no filter name of a message. docs/fields.md and docs/findings.md list all names");
}

/// The address of an end of a connection.
pub fn address(Endpoint { host, port }: Endpoint, analysis: &Analysis) -> SocketAddr {
    let ip = String::from_utf8_lossy(&analysis.state.names.bytes(host)).parse();
    SocketAddr::new(ip.unwrap_or(Ipv4Addr::UNSPECIFIED.into()), port)
}

/// Collects the fields of a message.
struct FieldCollector<'a> {
    summary: &'a Summary,
    pdu: &'a Pdu<'a>,
    tape: &'a Tape,
    analysis: &'a Analysis,
    fields: Vec<(Cow<'static, str>, Value)>,
}

impl FieldCollector<'_> {
    /// Adds a value, if it is known.
    fn add(&mut self, name: &'static str, value: impl Into<Option<Value>>) {
        self.fields.extend(value.into().map(|value| (name.into(), value)));
    }

    /// Adds a value under the name of a field. A message itself has no name.
    fn add_as(&mut self, id: FieldId, value: impl FnOnce(&FieldSpec) -> Value) {
        if let Some((field, name)) = schema::field(id).and_then(|field| Some((field, field.filter_name()?))) {
            self.add(name, value(field));
        }
    }

    fn add_expert(&mut self, rule: &ExpertInfo, text: String) {
        self.fields
            .push(([generated::EXPERT, rule.name].concat().into(), Value::Finding(text)));
    }

    /// Adds what is in the bytes, and the faults in them.
    fn bytes(&mut self) {
        // Offsets refer to the PDU, or to a buffer until the end of its node.
        let mut bytes = self.pdu.captured;
        let mut outside = Vec::new();
        let events = self.tape.events();
        for (i, event) in events.iter().enumerate() {
            match *event {
                TapeEvent::Open {
                    field,
                    at,
                    len,
                    prefix,
                    count,
                    ..
                } => {
                    outside.push(bytes);
                    self.add_as(field, |field| match field.kind {
                        FieldType::Struct(_) => Value::Struct,
                        FieldType::Bytes | FieldType::Records if contains_hidden(&events[i..]) => Value::Hidden,
                        FieldType::Bytes | FieldType::Records => Value::Bytes(payload(bytes, at, len, prefix).to_vec()),
                        _ => int(count),
                    });
                }
                TapeEvent::Leaf { field, at, len, value } => {
                    self.leaf(field, value, payload(bytes, at, len, value.prefix()));
                    if field == HIGH_WATERMARK {
                        let lag = self
                            .summary
                            .id
                            .and_then(|response| self.analysis.state.lags.get(response, at));
                        self.add(generated::LAG, lag.map(int));
                    }
                }
                TapeEvent::Fault { field, fault, .. } => {
                    let title = schema::field(field).map_or("", FieldSpec::title);
                    self.add_expert(fault.expert_info(), format!("{title}: {fault}"));
                }
                TapeEvent::Buffer { number, .. } => bytes = self.tape.buffer(number),
                TapeEvent::Close => bytes = outside.pop().expect("a tape is balanced"),
            }
        }
    }

    /// Adds a value, and the generated fields that explain it.
    fn leaf(&mut self, id: FieldId, value: tape::FieldValue, bytes: &[u8]) {
        let Some((field, name)) = schema::field(id).and_then(|field| Some((field, field.filter_name()?))) else {
            return;
        };
        match value {
            tape::FieldValue::Int(bits) if matches!(field.kind, FieldType::Float64) => {
                self.add(name, Value::Float(f64::from_bits(bits as u64)));
            }
            tape::FieldValue::Int(number) => self.add(name, named(number, field.names)),
            tape::FieldValue::Bool(byte) => self.add(name, Value::Bool(byte != 0)),
            tape::FieldValue::Uuid => self.uuid(name, field, uuid(bytes)),
            tape::FieldValue::Text { .. } => self.add(name, lossy(bytes)),
            tape::FieldValue::Bytes { .. } => self.add(name, Value::Bytes(bytes.to_vec())),
            _ if generated::is_secret_text(field, value) => self.add(generated::SECRET, Value::Hidden),
            tape::FieldValue::Hidden { .. } => self.add(name, Value::Hidden),
            tape::FieldValue::Null => self.add(generated::NULL, Value::Null),
        }
        if self.summary.sasl_token_field() == Some(id) {
            if let Some((id, said)) = sasl::token_info(bytes).map(sasl::TokenInfo::field) {
                self.add_as(id, |_| lossy(said));
            }
        }
    }

    fn uuid(&mut self, name: &'static str, field: &FieldSpec, id: [u8; 16]) {
        self.add(name, Value::Uuid(id));
        self.add(generated::UUID, Value::Text(text::kafka_uuid(id).to_string()));
        if field.names == ValueNames::TopicIds {
            self.add(FieldSubject::TOPIC_NAME, self.analysis.read_topic_name(id, lossy));
            self.add(generated::EVIDENCE, self.analysis.frame_of_topic_name(id).map(int));
        }
    }

    /// Adds what the message is about, under the names that are the same in all messages.
    fn subjects(&mut self) {
        let mut errors = ErrorCodeSet::default();
        for (id, at, len, value) in subject::values_outside_records(self.tape.events()) {
            let Some((field, subject)) = schema::field(id).and_then(|field| Some((field, subject_of(field)?))) else {
                continue;
            };
            let Some(name) = subject.filter_name().filter(|name| field.filter_name() != Some(name)) else {
                continue;
            };
            match value {
                tape::FieldValue::Int(number) if subject != FieldSubject::Error || errors.insert(number) => {
                    self.add(name, named(number, field.names));
                }
                tape::FieldValue::Text { prefix } => self.add(name, lossy(payload(self.pdu.captured, at, len, prefix))),
                _ => {}
            }
        }
    }

    /// Adds what a response gets from its request.
    fn conversation(&mut self) {
        let summary = self.summary;
        let analysis = self.analysis;
        for (id, number) in summary.api_of_request().into_iter().flatten() {
            self.add_as(id, |field| named(number.into(), field.names));
        }
        if let Some((id, broker)) = analysis.broker_of_request(summary) {
            self.add_as(id, |field| named(broker.into(), field.names));
        }
        if let Some(client) = analysis.client_of_request(summary, self.pdu.connection) {
            self.add_as(header::CLIENT_ID, |_| lossy(&analysis.state.names.bytes(client)));
        }
        let request = summary.partner.filter(|_| summary.direction == Direction::Response);
        self.add(generated::RESPONSE_TO, request.map(|request| int(request.frame)));
        self.add(
            generated::TIME,
            summary.response_time.map(|time| Value::Float(time.as_secs_f64())),
        );
        self.add(
            generated::TIME_MS,
            summary.response_time.map(|time| int(time.rounded_millis())),
        );
        let inside = analysis.timing_of(summary).and_then(|timing| timing.queue_and_service);
        self.add(
            generated::QUEUE_TIME,
            inside.map(|(queue, _)| Value::Float(queue.as_secs_f64())),
        );
        self.add(
            generated::SERVICE_TIME,
            inside.map(|(_, service)| Value::Float(service.as_secs_f64())),
        );
    }

    fn finding(&mut self, finding: &Finding) {
        let mut text = String::new();
        self.analysis.write_finding(finding, &mut text);
        self.add_expert(finding.rule, text);
        self.add(
            finding.rule.evidence.filter_name(),
            self.analysis.evidence_frame(finding).map(int),
        );
    }
}

fn int(number: impl Into<i64>) -> Value {
    Value::Int {
        number: number.into(),
        name: None,
    }
}

fn named(number: i64, names: ValueNames) -> Value {
    Value::Int {
        number,
        name: names.name_of(number),
    }
}

fn lossy(bytes: &[u8]) -> Value {
    Value::Text(String::from_utf8_lossy(bytes).into_owned())
}

fn uuid(bytes: &[u8]) -> [u8; 16] {
    bytes.try_into().expect("a UUID on a tape has 16 bytes")
}
