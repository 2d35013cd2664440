//! Writes a request or a response as a line of JSON, directly from its tape, or as a line of a packet list.
//!
//! The keys of a body are the names in Kafka's message definitions, as in [`Message::body`](crate::Message::body).

use std::borrow::Cow;
use std::io::{self, Write};
use std::net::SocketAddr;

use hashlink::LinkedHashSet;
use kraft_analysis::{Analysis, Dissection, Pdu, topic_ids};
use kraft_protocol::bytes::{FieldId, FieldNode, FieldValue, LocatedFault, Severity, Tape, TapeNode, payload};
use kraft_protocol::object_tree::{field_name, spec_of};
use kraft_protocol::schema::error_codes::ErrorCode;
use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::schema::{self, ErrorCodeSet, FieldType, FilterId, FilterValue, header, values_outside_records};
use kraft_protocol::util::text::{kafka_uuid, write_text};
use kraft_protocol::util::{Direction, TimeDelta};

use super::json::{Address, Base64, JsonWriter, lossy_text};
use super::proxy_link::ProxyLink;

/// The memory that each line reuses.
#[derive(Default)]
pub(crate) struct LineBuffers {
    json: Vec<u8>,
    info: String,
}

/// A message as one JSON object. `docs/reference/output.md` lists its keys.
pub(crate) struct MessageLine<'a> {
    pub(crate) dissection: &'a Dissection,
    pub(crate) pdu: &'a Pdu<'a>,
    pub(crate) tape: &'a Tape,
    pub(crate) analysis: &'a Analysis,
    /// `None` unless a proxy has forwarded the message.
    pub(crate) proxy: Option<ProxyLink>,
}

/// A fault in the bytes of a message.
#[derive(serde::Serialize)]
struct FaultJson {
    severity: Severity,
    rule: &'static str,
    text: String,
}

impl<'a> MessageLine<'a> {
    /// Writes the line of the packet list, or else that of JSON.
    pub(crate) fn write(&self, is_list: bool, buffers: &mut LineBuffers, out: &mut dyn Write) -> io::Result<()> {
        let info = &mut buffers.info;
        info.clear();
        self.analysis
            .annotate(self.dissection, self.pdu, self.tape)
            .write_line(info);
        if !is_list {
            let mut json = JsonWriter::new(out, &mut buffers.json);
            self.write_json(info, &mut json);
            return json.finish();
        }
        let frame = self.pdu.frame.frame;
        let (hour, minute, second, milli) = self.pdu.frame.time.date_time().to_hms_milli();
        let [source, destination] = self.addresses();
        let mut client = String::new();
        write_text(self.client_id().as_deref().unwrap_or("-").as_bytes(), &mut client);
        if let Some(address) = self.proxied_client() {
            client += &format!("@{}", address.ip());
        }
        write!(out, "{frame:6}  {hour:02}:{minute:02}:{second:02}.{milli:03}  ")?;
        write!(out, "{source} > {destination}  {client}  {info}")?;
        if let Some(time) = self.dissection.response_time {
            write!(out, "  [{:.1} ms]", time.as_secs_f64() * 1000.0)?;
        }
        if let Some(link) = self.proxy {
            write!(out, "  [forwarded")?;
            if let (Some(frame), Some(delay)) = (link.request_frame, link.delay) {
                write!(out, " from frame {frame} after {:.1} ms", delay.as_secs_f64() * 1000.0)?;
            }
            write!(out, "]")?;
        }
        writeln!(out)
    }

    /// The sender and the receiver.
    fn addresses(&self) -> [SocketAddr; 2] {
        let state = self.analysis.state();
        let endpoints = state.connection(self.pdu.connection).packet_endpoints();
        [self.pdu.sender, self.pdu.sender.other()].map(|side| state.names.socket_address(endpoints[side as usize]))
    }

    /// The client behind a load balancer, from the PROXY header of the connection.
    fn proxied_client(&self) -> Option<SocketAddr> {
        let state = self.analysis.state();
        let client = state.connection(self.pdu.connection).proxied_client()?;
        Some(state.names.socket_address(client))
    }

    /// Each topic in the message once. One whose name is unknown has its id, so that no row loses its topic.
    fn topics(&self) -> LinkedHashSet<Cow<'_, str>> {
        let mut topics = LinkedHashSet::from_iter(texts_of(FilterId::TOPIC, self.pdu, self.tape).map(lossy_text));
        for id in topic_ids(self.pdu, self.tape) {
            let name = self
                .analysis
                .read_topic_name(id, |name| String::from_utf8_lossy(name).into_owned());
            topics.replace(name.unwrap_or_else(|| kafka_uuid(id).to_string()).into());
        }
        topics
    }

    /// Adds the top-level field of the PDU whose message type passes a test, or else null.
    fn write_part(&self, is_wanted: impl Fn(u16) -> bool, json: &mut JsonWriter) {
        let mut parts = self.tape.nodes(self.pdu.captured).fields();
        match parts.find(|part| part.id.is_root() && is_wanted(part.id.message)) {
            Some(part) => self.write_field(&part, json),
            None => json.value(&()),
        }
    }

    /// The client id of the request, also for its response.
    fn client_id(&self) -> Option<String> {
        let state = self.analysis.state();
        let request = self.dissection.request.or(self.dissection.id)?;
        let has_request = self.dissection.direction == Direction::Request || self.dissection.request.is_some();
        let id = state.connection(self.pdu.connection).client_id(request)?;
        if has_request && id.is_known() {
            Some(String::from_utf8_lossy(&state.names.bytes(id)).into_owned())
        } else {
            None
        }
    }

    /// Kafka's names for the error codes at any depth, each once, like `kraft.error`.
    fn errors(&self) -> Vec<Cow<'static, str>> {
        let mut seen = ErrorCodeSet::default();
        let mut names = Vec::new();
        for (id, _, _, value) in values_outside_records(self.tape.events()) {
            let FieldValue::Int(code) = value else { continue };
            if code != 0 && spec_of(id).filter == Some(FilterId::ERROR_CODE) && seen.insert(code) {
                let name = ErrorCode::from_code(code).map(|error| error.name.into());
                names.push(name.unwrap_or_else(|| format!("error {code}").into()));
            }
        }
        names
    }

    fn faults(&self) -> Vec<FaultJson> {
        let mut faults = Vec::new();
        for LocatedFault { field, fault, .. } in self.tape.faults() {
            let info = fault.expert_info();
            faults.push(FaultJson {
                severity: info.severity.max(Severity::Note),
                rule: info.name,
                text: format!("{}: {fault}", field_name(field, spec_of(field))),
            });
        }
        faults
    }

    fn write_json(&self, info: &str, json: &mut JsonWriter) {
        let MessageLine { dissection, pdu, .. } = *self;
        let [source, destination] = self.addresses();
        json.raw(b"{");
        json.entry("frame", &pdu.frame.frame);
        json.entry("time", &pdu.frame.time);
        json.entry("source", &Address(source));
        json.entry("destination", &Address(destination));
        if let Some(client) = self.proxied_client() {
            json.entry("client_address", &Address(client));
        }
        if dissection.direction == Direction::Request {
            json.entry("direction", "request");
        } else {
            json.entry("direction", "response");
            json.entry("request_frame", &dissection.counterpart.map(|request| request.frame));
            json.entry("response_time", &dissection.response_time.map(TimeDelta::as_secs_f64));
        }
        if let Some(link) = self.proxy {
            json.entry("forwarded", &true);
            json.entry("original_request_frame", &link.request_frame);
            if let Some(delay) = link.delay {
                json.entry("proxy_delay", &delay.as_secs_f64());
            }
        }
        json.entry("api", &dissection.api_name());
        json.entry("api_key", &dissection.api.map(|(key, _)| key));
        json.entry("api_version", &dissection.api.map(|(_, version)| version));
        if let Some(layout) = dissection.older_layout() {
            json.entry("layout_version", &layout);
        }
        json.entry("client_id", &self.client_id());
        json.entry("size", &pdu.length);
        json.entry("topics", &self.topics());
        json.entry("info", info);
        self.write_part(header::is_header, json.key("header"));
        let is_body = |id| dissection.body.is_some_and(|body| body.id == id);
        self.write_part(is_body, json.key("body"));
        json.entry("errors", &self.errors());
        json.entry("faults", &self.faults());
        json.raw(b"}");
    }

    /// Adds a field to an object. As for records, the key has a suffix if the value is a secret or is not text.
    #[inline(always)]
    fn write_member(&self, node: &FieldNode<'a>, json: &mut JsonWriter) {
        let name = field_name(node.id, node.spec());
        if node.value.is_none() {
            return self.write_field(node, json.key(name));
        }
        match node.filter_value() {
            FilterValue::Int(number) => json.entry(name, &number),
            FilterValue::Hidden => json.key_with_suffix(name, "_hidden").value(&true),
            FilterValue::Bytes(bytes) => match std::str::from_utf8(bytes) {
                Ok(text) => json.entry(name, text),
                Err(_) => json.key_with_suffix(name, "_base64").value(&Base64(bytes)),
            },
            FilterValue::Uuid(id) if node.spec().names == ValueNames::TopicIds => {
                self.write_field(node, json.key(name));
                json.key("topic_name");
                let write = |name: &[u8]| json.value(&lossy_text(name));
                if self.analysis.read_topic_name(id, write).is_none() {
                    json.value(&());
                }
            }
            _ => self.write_field(node, json.key(name)),
        }
    }

    /// Adds the children to an object. Children that can occur several times go to `repeated` instead: unknown tagged
    /// fields, and the messages inside a compressed message of magic 0 or 1.
    fn write_members(&self, node: &FieldNode<'a>, repeated: &mut Vec<FieldNode<'a>>, json: &mut JsonWriter) {
        const RECORD_SET: FieldId = schema::messages::MESSAGE_SETS.id_of("RecordSet");
        for child in node.children() {
            let TapeNode::Field(child) = child else { continue };
            match child.id {
                // Tagged fields count as fields of the struct around them, and a known one is shown by its name alone.
                header::TAGGED_FIELDS => self.write_members(&child, repeated, json),
                header::TAG | header::TAG_SIZE if node.id != header::TAGGED_FIELD => {}
                header::TAGGED_FIELD | RECORD_SET => repeated.push(child),
                _ => self.write_member(&child, json),
            }
        }
    }

    fn write_struct(&self, node: &FieldNode<'a>, json: &mut JsonWriter) {
        let mut repeated = Vec::new();
        json.raw(b"{");
        self.write_members(node, &mut repeated, json);
        if let Some(first) = repeated.first() {
            json.key(field_name(first.id, first.spec()));
            self.write_array(repeated.into_iter(), json);
        }
        json.raw(b"}");
    }

    fn write_array(&self, elements: impl Iterator<Item = FieldNode<'a>>, json: &mut JsonWriter) {
        json.raw(b"[");
        for element in elements {
            json.element();
            self.write_field(&element, json);
        }
        json.raw(b"]");
    }

    fn write_field(&self, node: &FieldNode<'a>, json: &mut JsonWriter) {
        if node.value.is_none() {
            // The other children of an array or of records are bytes that were not decoded.
            let children = node.children().fields();
            return match node.spec().kind {
                FieldType::Array(element) => {
                    self.write_array(children.filter(|child| child.spec().name == element.name), json);
                }
                FieldType::Records => self.write_array(children.filter(|child| child.value.is_none()), json),
                _ => self.write_struct(node, json),
            };
        }
        match node.filter_value() {
            FilterValue::Float(number) => json.value(&number),
            FilterValue::Int(number) => json.value(&number),
            FilterValue::Bool(byte) => json.value(&(byte != 0)),
            FilterValue::Uuid(id) => json.value(&*kafka_uuid(id)),
            FilterValue::Text(bytes) => json.value(&lossy_text(bytes)),
            FilterValue::Bytes(bytes) => json.value(&Base64(bytes)),
            _ => json.value(&()),
        }
    }
}

/// The strings with a filter in a message, outside of its records.
pub(crate) fn texts_of<'a>(
    filter: FilterId,
    pdu: &Pdu<'a>,
    tape: &'a Tape,
) -> impl Iterator<Item = &'a [u8]> + use<'a> {
    let bytes = pdu.captured;
    values_outside_records(tape.events()).filter_map(move |(field, at, len, value)| {
        let is_wanted = matches!(value, FieldValue::Text { .. }) && spec_of(field).filter == Some(filter);
        is_wanted.then(|| payload(bytes, at, len, value.prefix()))
    })
}
