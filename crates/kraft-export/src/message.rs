//! The library's view of a request or response, with its fields by display filter name.

use std::borrow::Cow;
use std::fmt::{self, Debug, Display};
use std::net::SocketAddr;
use std::ops::Index;
use std::sync::Arc;

use kraft_analysis::{Analysis, Pdu, Summary, current_format_field};
use kraft_diagnosis::ExpertItem;
use kraft_diagnosis::checks::expert_rules;
use kraft_protocol::bytes::{
    ExpertInfo, FAULT_EXPERT_INFOS, FieldId, FieldValue, Tape, TapeEvent, contains_hidden, payload,
};
use kraft_protocol::decode::avro::AVRO_EXPERT_INFOS;
use kraft_protocol::decode::sasl;
use kraft_protocol::object_tree::{DecodedField, ObjectTreeBuilder, TREE_BUDGET, Value};
use kraft_protocol::schema::subject::{self, subject_of};
use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::schema::{
    self, APIS, ErrorCodeSet, FILTER_NAMES, FieldSpec, FieldSubject, FieldType, generated, header,
};
use kraft_protocol::util::{Direction, FrameRef, Timestamp, text};
use kraft_state::facts::HIGH_WATERMARK;
use kraft_state::net::PduKind;

/// A request or a response, with its fields by filter name.
///
/// Names and values are those of `tshark -T fields -e NAME`. `docs/fields.md` lists them.
///
/// ```
/// # use kraft_export as kraft;
/// # fn check(registration: kraft::Message) {
/// assert!(registration.is_request_of("BrokerRegistration"));
/// assert_eq!(registration["kraft.broker_id"], 1);
/// assert_eq!(registration["kraft.rack"], "a");
/// assert!(registration.values("kraft.listener.port").any(|port| port == 9092));
/// assert!(!registration.has("kraft.error"));
/// # }
/// ```
///
/// A message has all fields that are on the wire, including those of records and of the message inside an Envelope. A
/// null field is replaced by `kraft.null`. Secrets are [`Value::Hidden`].
///
/// As in a display filter, each response has `kraft.response`, and `kraft.topic_name` has the topics of any message.
///
/// A message also has generated fields such as `kraft.error`, `kraft.topic.name`, `kraft.time` and `kraft.expert.NAME`.
/// As in tshark without `-2`, these depend only on earlier frames: a topic id has no name until a message has revealed
/// it. The following fields never exist:
///
/// - `kraft.response_in`, `kraft.occurrences` and `kraft.last_occurrence`, which need later frames. Use
///   [`response`](Message::response) instead of the first.
/// - `kraft.record.offset` in a Produce request, because only the response has the offsets.
/// - `kraft.expert.NAME` for findings about a connection, such as one that is refused. The [`Report`](kraft_report::Report)
///   has these, and what `kraft.problem`, `kraft.warning` and `kraft.diagnosis` show.
/// - `kraft.avro`, `kraft.avro.field` and the notes about Avro. Records have the decoded keys and values.
/// - `kraft.request`. Use [`is_request`](Message::is_request).
/// - `kraft` itself, `kraft.expert.internal_error`, and the names of other dissectors, such as `kafka.topic_name` and
///   `tcp.port`.
///
/// # Panics
/// Each method that takes a name panics if no message can have that name. Otherwise, a test with a misspelled name
/// could never fail.
#[derive(Clone, PartialEq)]
pub struct Message {
    content: Arc<MessageData>,
    counterpart: Counterpart,
}

/// The request of a response, or the response to a request.
#[derive(Clone, PartialEq)]
enum Counterpart {
    /// The capture has none.
    Missing,
    Found(Arc<MessageData>),
    /// The reader could not wait for the response.
    NotAwaited,
}

/// Everything about a message but its counterpart.
#[derive(PartialEq)]
struct MessageData {
    frame_ref: FrameRef,
    source: SocketAddr,
    destination: SocketAddr,
    direction: Direction,
    api: Option<(i16, i16)>,
    info: String,
    fields: Vec<(Cow<'static, str>, Value)>,
    /// The index of the first alias in `fields`. Aliases come last, and are only found by name.
    aliases_start: usize,
    /// The object tree of the body, or why there is none.
    body: Result<DecodedField, &'static str>,
    /// An estimate of the memory that all this takes, in bytes.
    memory_usage: usize,
}

impl Message {
    /// Converts the PDU that [`Analysis::dissect`] has just decoded. It contains the records that were
    /// [wanted](Pdu::wanted_records).
    #[doc(hidden)]
    pub fn from_pdu(summary: &Summary, pdu: &Pdu, tape: &Tape, analysis: &Analysis) -> Message {
        let mut collector = FieldCollector {
            summary,
            pdu,
            tape,
            analysis,
            fields: Vec::new(),
        };
        collector.add_wire_fields();
        collector.add_subjects();
        collector.add_request_fields();
        collector.add_timing();
        if let Some(id) = summary.id {
            for finding in analysis.engine.log.items_of(id) {
                collector.add_finding(finding);
            }
        }
        let aliases_start = collector.fields.len();
        collector.add_aliases();

        let mut info = String::new();
        summary.write_line(pdu.captured, tape, analysis, &mut info);
        let endpoints = analysis.state.connection(pdu.connection).endpoints;
        let source = analysis.state.names.socket_address(endpoints[pdu.sender as usize]);
        let destination = analysis
            .state
            .names
            .socket_address(endpoints[pdu.sender.other() as usize]);
        let Summary { direction, api, .. } = *summary;
        let mut tree = ObjectTreeBuilder::new(tape, api, summary.inner, 0, TREE_BUDGET);
        let body = match summary.body {
            Some(_) => tree.build_body(pdu.captured),
            None => Err("was not decoded"),
        };
        let content = MessageData {
            frame_ref: pdu.frame,
            source,
            destination,
            direction,
            api,
            info,
            fields: collector.fields,
            aliases_start,
            body,
            // The list of fields has the same values as the tree.
            memory_usage: size_of::<MessageData>() + pdu.captured.len() + 2 * (TREE_BUDGET - tree.budget),
        };
        Message {
            content: Arc::new(content),
            counterpart: Counterpart::Missing,
        }
    }

    /// Makes `other` the request or the response of this message.
    #[doc(hidden)]
    pub fn link_to(&mut self, other: &Message) {
        self.counterpart = Counterpart::Found(Arc::clone(&other.content));
    }

    /// Records that it is unknown whether this request has a response.
    #[doc(hidden)]
    pub fn give_up_response(&mut self) {
        self.counterpart = Counterpart::NotAwaited;
    }

    /// An estimate of the memory that the message takes without its counterpart, in bytes.
    #[doc(hidden)]
    pub fn memory_usage(&self) -> usize {
        self.content.memory_usage
    }

    /// The request that this response answers; `None` if it was not captured.
    ///
    /// # Panics
    /// If this message is a request.
    #[track_caller]
    pub fn request(&self) -> Option<Message> {
        assert!(self.is_response(), "Only a response has a request, not {self}");
        self.to_counterpart()
    }

    /// The response to this request; `None` if the capture has none, as with `acks=0`.
    ///
    /// # Panics
    /// If this message is a response. Also if its connection is open, but the messages after it have filled 256 MiB of
    /// memory without its response. [`request`](Message::request) has no such limit.
    #[track_caller]
    pub fn response(&self) -> Option<Message> {
        assert!(self.is_request(), "Only a request has a response, not {self}");
        assert!(
            self.counterpart != Counterpart::NotAwaited,
            "Too many messages follow {self} to wait for its response. Look for the response, and call request()"
        );
        self.to_counterpart()
    }

    fn to_counterpart(&self) -> Option<Message> {
        let Counterpart::Found(other) = &self.counterpart else {
            return None;
        };
        Some(Message {
            content: Arc::clone(other),
            counterpart: Counterpart::Found(Arc::clone(&self.content)),
        })
    }

    /// The body as nested values, with the names of Kafka's message definitions.
    ///
    /// ```
    /// # use kraft_capture as kraft;
    /// # std::env::set_current_dir("../..")?;
    /// let request = kraft::messages("captures/healthy/v4-kafka-4.4.pcap")?
    ///     .find(|message| message.is_request_of("BrokerRegistration"))
    ///     .expect("a broker registers");
    /// for listener in request.body()["Listeners"].elements() {
    ///     assert_eq!(listener["SecurityProtocol"], "PLAINTEXT");
    /// }
    /// assert_eq!(request.response().expect("it is answered").body()["ErrorCode"], "NONE");
    /// # Ok::<(), std::io::Error>(())
    /// ```
    ///
    /// # Panics
    /// If the body was not decoded to its end, because a loop over its elements would then miss some. That is so if it
    /// is cut or malformed, if its API or version is unknown, or if it has more than a million fields.
    #[track_caller]
    pub fn body(&self) -> &DecodedField {
        match &self.content.body {
            Ok(body) => body,
            Err(reason) => panic!("The body {reason}: {self}"),
        }
    }

    /// Whether the [`body`](Message::body) was decoded to its end.
    pub fn has_body(&self) -> bool {
        self.content.body.is_ok()
    }

    /// The number of the frame that completes the message. The first frame is 1.
    pub fn frame(&self) -> u32 {
        self.content.frame_ref.frame
    }

    /// The time of the frame that completes the message.
    pub fn time(&self) -> Timestamp {
        self.content.frame_ref.time
    }

    /// The sender's address. If the capture has more hosts than can be tracked, which the report mentions, the others
    /// have the IP address `0.0.0.0`.
    pub fn source(&self) -> SocketAddr {
        self.content.source
    }

    /// The receiver's address. See [`source`](Message::source).
    pub fn destination(&self) -> SocketAddr {
        self.content.destination
    }

    /// Whether the message is a request.
    pub fn is_request(&self) -> bool {
        self.content.direction == Direction::Request
    }

    /// Whether the message is a response.
    pub fn is_response(&self) -> bool {
        self.content.direction == Direction::Response
    }

    /// Whether the message is a request of the API with this name, such as `BrokerRegistration`.
    #[track_caller]
    pub fn is_request_of(&self, api: &str) -> bool {
        self.is_of(api) && self.is_request()
    }

    /// Whether the message is a response of the API with this name.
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

    /// Kafka's name for the API. Returns `None` if the API key is unknown.
    pub fn api(&self) -> Option<&'static str> {
        Some(schema::api(self.api_key()?)?.name)
    }

    /// The API key. A response has the key of its request, or `None` if the request was not captured.
    pub fn api_key(&self) -> Option<i16> {
        Some(self.content.api?.0)
    }

    /// The API version. Returns `None` in the same cases as [`api_key`](Message::api_key).
    pub fn api_version(&self) -> Option<i16> {
        Some(self.content.api?.1)
    }

    /// The text in Wireshark's Info column: `BrokerRegistration v4 Response, epoch 6`.
    pub fn info(&self) -> &str {
        &self.content.info
    }

    /// Whether the message has a field with this filter name.
    #[track_caller]
    pub fn has(&self, name: &str) -> bool {
        self.field(name).is_some()
    }

    /// The first value with this filter name, or `None` if there is none. `message[name]` panics in that case.
    #[track_caller]
    pub fn field(&self, name: &str) -> Option<&Value> {
        self.values(name).next()
    }

    /// All values with this filter name.
    #[track_caller]
    pub fn values(&self, name: &str) -> impl Iterator<Item = &Value> + use<'_> {
        let fields = match self
            .content
            .fields
            .iter()
            .position(|(field_name, _)| field_name == name)
        {
            Some(first) => &self.content.fields[first..],
            None => {
                assert_is_filter_name(name);
                &[]
            }
        };
        // Comparing with the first match instead of `name` keeps the iterator from borrowing `name`.
        fields
            .iter()
            .filter(move |(field_name, _)| *field_name == fields[0].0)
            .map(|(_, value)| value)
    }

    /// All fields with their filter names, in wire order. Generated fields about the whole message come last. As in
    /// the packet details, `kraft.response` and `kraft.topic_name` are only listed where they are on the wire.
    pub fn fields(&self) -> impl Iterator<Item = (&str, &Value)> {
        let listed = &self.content.fields[..self.content.aliases_start];
        listed.iter().map(|(name, value)| (&**name, value))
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
            self.content.source,
            self.content.destination,
            self.content.info
        )?;
        if f.alternate() {
            for (name, value) in self.fields() {
                write!(f, "\n    {name}: {value}")?;
            }
        }
        Ok(())
    }
}

impl Debug for Message {
    /// The text of [`Display`], which is easier to read in a failed assertion.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

/// The generated fields that are known as soon as a message is decoded. No message has `COPY`, because the reader skips
/// copies.
const GENERATED: [&str; 14] = {
    use generated::*;
    [
        NULL,
        SECRET,
        UUID,
        RESPONSE_TO,
        COPY,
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
/// The generated fields that depend on later frames.
const NEEDING_LATER_FRAMES: [&str; 3] = [
    generated::RESPONSE_IN,
    generated::OCCURRENCES,
    generated::LAST_OCCURRENCE,
];

/// Panics if no message can have a filter name.
#[track_caller]
fn assert_is_filter_name(name: &str) {
    let expert = name.strip_prefix(generated::EXPERT);
    let mut message_rules = expert_rules()
        .filter(|rule| !rule.is_about_connection)
        .map(|rule| &rule.info)
        .chain(&FAULT_EXPERT_INFOS);
    let is_known = match expert {
        Some(expert) => message_rules.any(|rule| rule.name == expert),
        None => GENERATED.contains(&name) || FILTER_NAMES.contains(&name),
    };
    if is_known {
        return;
    }
    assert!(
        !NEEDING_LATER_FRAMES.contains(&name) && !generated::MARK_FIELDS.contains(&name),
        "No message has {name}, because it needs later frames"
    );
    assert!(
        name != generated::REQUEST,
        "No message has {name}. Use Message::is_request"
    );
    assert!(
        name != generated::MALFORMED,
        "No message has {name}. Use the expert item of a fault, such as kraft.expert.truncated"
    );
    let is_avro_note = AVRO_EXPERT_INFOS.iter().any(|info| Some(info.name) == expert);
    assert!(
        !is_avro_note && name != generated::AVRO && name != generated::AVRO_FIELD,
        "No message has {name}. To decode Avro, use Reader::schemas and Reader::records"
    );
    let is_connection_rule = expert_rules().any(|rule| Some(rule.name) == expert);
    assert!(
        !is_connection_rule,
        "No message has {name}, because it is about a connection. Look for it in the report"
    );
    panic!("{name:?} is no filter name of a message. docs/fields.md and docs/rules.md list all names");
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
        if let Some(value) = value.into() {
            self.fields.push((name.into(), value));
        }
    }

    /// Adds a value under the filter name of a field, if that has one.
    fn add_as(&mut self, id: FieldId, value: impl FnOnce(&FieldSpec) -> Value) {
        if let Some((field, name)) = field_with_filter_name(id) {
            self.add(name, value(field));
        }
    }

    fn add_expert(&mut self, rule: &ExpertInfo, text: String) {
        self.fields
            .push(([generated::EXPERT, rule.name].concat().into(), Value::Finding(text)));
    }

    /// Adds the fields on the tape, and the faults that decoding has found.
    fn add_wire_fields(&mut self) {
        // Offsets refer to the PDU, or to a buffer until the end of its node.
        let mut bytes = self.pdu.captured;
        let mut enclosing_bytes = Vec::new();
        let events = self.tape.events();
        for (index, event) in events.iter().enumerate() {
            match *event {
                TapeEvent::Open {
                    field,
                    at,
                    len,
                    prefix,
                    count,
                    ..
                } => {
                    enclosing_bytes.push(bytes);
                    self.add_as(field, |field| match field.kind {
                        FieldType::Struct(_) => Value::Struct,
                        FieldType::Bytes | FieldType::Records if contains_hidden(&events[index..]) => Value::Hidden,
                        FieldType::Bytes | FieldType::Records => Value::Bytes(payload(bytes, at, len, prefix).to_vec()),
                        _ => int(count),
                    });
                }
                TapeEvent::Leaf { field, at, len, value } => {
                    self.add_leaf(field, value, payload(bytes, at, len, value.prefix()));
                    if field == HIGH_WATERMARK {
                        let lag = self
                            .summary
                            .id
                            .and_then(|response| self.analysis.state.partitions.lags.get(response, at));
                        self.add(generated::LAG, lag.map(int));
                    }
                }
                TapeEvent::Fault { field, fault, .. } => {
                    let title = schema::field(field).map_or("", FieldSpec::title);
                    self.add_expert(fault.expert_info(), format!("{title}: {fault}"));
                }
                TapeEvent::Buffer { number, .. } => bytes = self.tape.buffer(number),
                TapeEvent::Close => bytes = enclosing_bytes.pop().expect("a tape is balanced"),
            }
        }
    }

    /// Adds a value, and the generated fields that explain it.
    fn add_leaf(&mut self, id: FieldId, value: FieldValue, bytes: &[u8]) {
        let Some((field, name)) = field_with_filter_name(id) else {
            return;
        };
        match value {
            FieldValue::Int(bits) if matches!(field.kind, FieldType::Float64) => {
                self.add(name, Value::Float(f64::from_bits(bits as u64)));
            }
            FieldValue::Int(number) => self.add(name, named_int(number, field.names)),
            FieldValue::Bool(byte) => self.add(name, Value::Bool(byte != 0)),
            FieldValue::Uuid => self.add_uuid(name, field, to_uuid(bytes)),
            FieldValue::Text { .. } => self.add(name, lossy_text(bytes)),
            FieldValue::Bytes { .. } => {
                self.add(name, Value::Bytes(bytes.to_vec()));
                if let Some(alias) = current_format_field(id) {
                    self.add_as(alias, |_| Value::Bytes(bytes.to_vec()));
                }
            }
            _ if generated::is_secret_text(field, value) => self.add(generated::SECRET, Value::Hidden),
            FieldValue::Hidden { .. } => self.add(name, Value::Hidden),
            FieldValue::Null => self.add(generated::NULL, Value::Null),
        }
        if self.summary.sasl_token_field() == Some(id) {
            if let Some((id, token_text)) = sasl::token_info(bytes).map(sasl::TokenInfo::field) {
                self.add_as(id, |_| lossy_text(token_text));
            }
        }
    }

    fn add_uuid(&mut self, name: &'static str, field: &FieldSpec, id: [u8; 16]) {
        self.add(name, Value::Uuid(id));
        self.add(generated::UUID, Value::Text(text::kafka_uuid(id).to_string()));
        if field.names == ValueNames::TopicIds {
            self.add(FieldSubject::TOPIC_NAME, self.analysis.read_topic_name(id, lossy_text));
            self.add(generated::EVIDENCE, self.analysis.frame_of_topic_name(id).map(int));
        }
    }

    /// Adds topics, groups, errors and the like under the filter names that all messages share.
    fn add_subjects(&mut self) {
        let mut errors = ErrorCodeSet::default();
        for (id, at, len, value) in subject::values_outside_records(self.tape.events()) {
            let Some(field) = schema::field(id) else {
                continue;
            };
            let Some(subject) = subject_of(field) else {
                continue;
            };
            let name = subject.filter_name();
            if field.filter_name() == Some(name) {
                continue;
            }
            match value {
                FieldValue::Int(number) => {
                    // Each error code is added only once.
                    let is_new = subject != FieldSubject::Error || errors.insert(number);
                    if is_new {
                        self.add(name, named_int(number, field.names));
                    }
                }
                FieldValue::Text { prefix } => self.add(name, lossy_text(payload(self.pdu.captured, at, len, prefix))),
                _ => {}
            }
        }
    }

    /// Adds the values that the plugin has as hidden items, under names that some messages also have on the wire.
    fn add_aliases(&mut self) {
        if self.summary.direction == Direction::Response && self.summary.kind == PduKind::Message {
            self.add(generated::RESPONSE, Value::Struct);
        }
        for (id, at, len, value) in subject::values_outside_records(self.tape.events()) {
            let Some((field, name)) = field_with_filter_name(id) else {
                continue;
            };
            if subject_of(field) != Some(FieldSubject::Topic) || name == generated::TOPIC_ALIAS {
                continue;
            }
            let bytes = payload(self.pdu.captured, at, len, value.prefix());
            let topic = match value {
                FieldValue::Text { .. } => Some(lossy_text(bytes)),
                FieldValue::Uuid => self.analysis.read_topic_name(to_uuid(bytes), lossy_text),
                _ => None,
            };
            self.add(generated::TOPIC_ALIAS, topic);
        }
    }

    /// Adds the fields that a response inherits from its request.
    fn add_request_fields(&mut self) {
        let summary = self.summary;
        let analysis = self.analysis;
        for (id, number) in summary.api_of_request().into_iter().flatten() {
            self.add_as(id, |field| named_int(number.into(), field.names));
        }
        if let Some((id, broker)) = analysis.broker_of_request(summary) {
            self.add_as(id, |field| named_int(broker.into(), field.names));
        }
        if let Some(client) = analysis.client_of_request(summary, self.pdu.connection) {
            self.add_as(header::CLIENT_ID, |_| lossy_text(&analysis.state.names.bytes(client)));
        }
        for (subject, id) in analysis.implied_ids(summary) {
            self.add(subject.filter_name(), lossy_text(&analysis.state.names.bytes(id)));
        }
        if summary.direction == Direction::Response {
            self.add(
                generated::RESPONSE_TO,
                summary.counterpart.map(|request| int(request.frame)),
            );
        }
    }

    /// Adds the response time and its parts.
    fn add_timing(&mut self) {
        if let Some(time) = self.summary.response_time {
            self.add(generated::TIME, Value::Float(time.as_secs_f64()));
            self.add(generated::TIME_MS, int(time.rounded_millis()));
        }
        let timing = self.analysis.timing_of(self.summary);
        if let Some((queue, service)) = timing.and_then(|timing| timing.queue_and_service) {
            self.add(generated::QUEUE_TIME, Value::Float(queue.as_secs_f64()));
            self.add(generated::SERVICE_TIME, Value::Float(service.as_secs_f64()));
        }
    }

    fn add_finding(&mut self, finding: &ExpertItem) {
        let mut text = String::new();
        self.analysis.write_finding(finding, &mut text);
        self.add_expert(finding.rule, text);
        self.add(
            finding.rule.evidence.filter_name(),
            self.analysis.evidence_frame(finding).map(int),
        );
    }
}

/// The definition and the filter name of a field. Returns `None` for a message itself, which has no filter name.
fn field_with_filter_name(id: FieldId) -> Option<(&'static FieldSpec, &'static str)> {
    let field = schema::field(id)?;
    Some((field, field.filter_name()?))
}

fn int(number: impl Into<i64>) -> Value {
    Value::Int {
        number: number.into(),
        name: None,
    }
}

fn named_int(number: i64, names: ValueNames) -> Value {
    Value::Int {
        number,
        name: names.name_of(number),
    }
}

fn lossy_text(bytes: &[u8]) -> Value {
    Value::Text(String::from_utf8_lossy(bytes).into_owned())
}

/// Converts the bytes of a UUID on a tape.
pub(crate) fn to_uuid(bytes: &[u8]) -> [u8; 16] {
    bytes.try_into().expect("a UUID on a tape has 16 bytes")
}
