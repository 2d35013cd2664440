//! Writes a request or a response as a line of JSON, directly from its tape, or as a line of a packet list.
//!
//! The keys of a body are the names in Kafka's message definitions, as in [`Message::body`](crate::Message::body).

use std::borrow::Cow;
use std::io::{self, Write};
use std::net::SocketAddr;

use hashlink::LinkedHashSet;
use kraft_analysis::{Analysis, Dissection, Pdu, topic_ids};
use kraft_protocol::bytes::{Fault, FieldValue, LocatedFault, Severity, Tape, TapeEvent, payload};
use kraft_protocol::encode::{Json, MessageJson, OriginalBytes};
use kraft_protocol::object_tree::{field_name, spec_of};
use kraft_protocol::schema::error_codes::ErrorCode;
use kraft_protocol::schema::{ErrorCodeSet, FilterId, header, values_outside_records};
use kraft_protocol::util::text::{kafka_uuid, write_text};
use kraft_protocol::util::{Direction, TimeDelta};

use super::field_json::FieldWriter;
use super::json::{Address, Base64, JsonWriter, lossy_text, write_pretty};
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
        let info = self.info(&mut buffers.info);
        if !is_list {
            let mut json = JsonWriter::new(out, &mut buffers.json);
            self.write_start(info, &mut json);
            self.write_body(&mut json);
            self.write_end(&mut json);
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

    /// Appends the line of JSON without the value of `body`. Returns the position in `out` at which that belongs.
    pub(crate) fn write_without_body(&self, buffers: &mut LineBuffers, out: &mut Vec<u8>) -> io::Result<usize> {
        let mut json = JsonWriter::new(out, &mut buffers.json);
        self.write_start(self.info(&mut buffers.info), &mut json);
        json.pause()?;
        let body_at = out.len();
        let mut json = JsonWriter::new(out, &mut buffers.json);
        self.write_end(&mut json);
        json.finish()?;
        Ok(body_at)
    }

    fn info<'b>(&self, buffer: &'b mut String) -> &'b str {
        buffer.clear();
        self.analysis
            .annotate(self.dissection, self.pdu, self.tape)
            .write_line(buffer);
        buffer
    }

    /// The sender and the receiver.
    fn addresses(&self) -> [SocketAddr; 2] {
        let state = self.analysis.state();
        let endpoints = state.connection(self.pdu.connection).packet_endpoints();
        [self.pdu.sender, self.pdu.sender.other()].map(|side| state.names.socket_address(endpoints[side]))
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
        let names = self.analysis.state().topic_names();
        let writer = FieldWriter {
            topic_name: &|id| names.topic_text(id),
            forwarded: self.dissection.inner,
        };
        writer.write_part(self.tape.nodes(self.pdu.captured), is_wanted, json);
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

    /// The client id in the header of a request.
    fn own_client_id(&self) -> Option<Cow<'a, str>> {
        let mut values =
            values_outside_records(self.tape.events()).take_while(|(id, ..)| header::is_framing(id.message));
        match values.find(|(id, ..)| *id == header::CLIENT_ID)? {
            (_, at, len, FieldValue::Text { prefix }) => Some(lossy_text(payload(self.pdu.captured, at, len, prefix))),
            _ => None,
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

    /// Adds all that comes before the value of `body`.
    fn write_start(&self, info: &str, json: &mut JsonWriter) {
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
        json.entry("api_key", &dissection.api.map(|api| api.key));
        json.entry("api_version", &dissection.api.map(|api| api.version));
        if let Some(layout) = dissection.older_layout() {
            json.entry("layout_version", &layout);
        }
        let client_id = self.client_id();
        json.entry("client_id", &client_id);
        if dissection.direction == Direction::Request && client_id.as_deref() != self.own_client_id().as_deref() {
            json.entry("client_id_inferred", &true);
        }
        json.entry("size", &pdu.length);
        json.entry("topics", &self.topics());
        json.entry("info", info);
        self.write_part(header::is_header, json.key("header"));
        json.key("body");
    }

    fn write_body(&self, json: &mut JsonWriter) {
        self.write_part(|id| self.dissection.body.is_some_and(|body| body.id == id), json);
    }

    /// Adds all that comes after the body.
    fn write_end(&self, json: &mut JsonWriter) {
        json.entry("errors", &self.errors());
        self.write_deviations(json);
        json.raw(b"}");
    }

    /// Adds the keys that are needed to encode the message, but do not only describe it.
    fn write_essentials(&self, json: &mut JsonWriter) {
        let is_request = self.dissection.direction == Direction::Request;
        json.entry("direction", if is_request { "request" } else { "response" });
        json.entry("api", &self.dissection.api_name());
        json.entry("api_version", &self.dissection.api.map(|api| api.version));
        if let Some(layout) = self.dissection.older_layout() {
            json.entry("layout_version", &layout);
        }
        self.write_part(header::is_header, json.key("header"));
        self.write_body(json.key("body"));
    }

    /// Adds the faults, and what else keeps the fields from giving the bytes of the message.
    fn write_deviations(&self, json: &mut JsonWriter) {
        let faults = self.faults();
        json.entry("faults", &faults);
        if self.pdu.captured.len() < self.pdu.length as usize || self.tape.is_limited() {
            return json.entry("truncated", &true);
        }
        let is_in_fields = |fault| matches!(fault, Fault::CutBatch | Fault::InvalidUtf8 | Fault::OlderLayout { .. });
        let is_tolerated = faults.iter().all(|fault| fault.severity == Severity::Note);
        if !faults.is_empty() && is_tolerated && !self.tape.faults().all(|located| is_in_fields(located.fault)) {
            self.write_original(json);
        }
    }

    /// Adds the bytes of a valid message, if its fields give others.
    #[cold]
    fn write_original(&self, json: &mut JsonWriter) {
        let Some(encoded) = self.encode_fields().filter(|encoded| encoded != self.pdu.captured) else {
            return;
        };
        let is_hidden = |event: &TapeEvent| {
            matches!(
                event,
                TapeEvent::Leaf {
                    value: FieldValue::Hidden { .. },
                    ..
                }
            )
        };
        if self.tape.events().iter().any(is_hidden) {
            return json.entry("original_hidden", &true);
        }
        json.key("original").raw(b"{");
        json.entry(OriginalBytes::BYTES, &Base64(self.pdu.captured));
        json.entry(OriginalBytes::CHECKSUM, &OriginalBytes::checksum(&encoded));
        json.raw(b"}");
    }

    /// The usual encoding of the fields; `None` if `encode` rejects them.
    fn encode_fields(&self) -> Option<Vec<u8>> {
        let line = object_line(|json| self.write_essentials(json)).ok()?;
        let json: Json = serde_json::from_slice(&line).ok()?;
        let mut encoded = Vec::new();
        MessageJson::read(&json).ok()?.write(&mut encoded).ok()?;
        Some(encoded)
    }
}

/// The line of an object with the members that `write` adds.
fn object_line(write: impl FnOnce(&mut JsonWriter)) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    let mut buffer = Vec::new();
    let mut json = JsonWriter::new(&mut line, &mut buffer);
    json.raw(b"{");
    write(&mut json);
    json.raw(b"}");
    json.finish()?;
    Ok(line)
}

/// Writes the PDU that was dissected last as the JSON that `encode` reads, with a line for each field.
///
/// # Errors
/// If `out` cannot be written.
pub fn write_encodable(
    dissection: &Dissection,
    pdu: &Pdu,
    tape: &Tape,
    analysis: &Analysis,
    out: &mut impl Write,
) -> io::Result<()> {
    let message = MessageLine {
        dissection,
        pdu,
        tape,
        analysis,
        proxy: None,
    };
    let line = object_line(|json| {
        message.write_essentials(json);
        message.write_deviations(json);
    })?;
    write_pretty(&serde_json::from_slice::<Json>(&line)?, out)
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
