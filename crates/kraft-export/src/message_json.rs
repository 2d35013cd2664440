//! Writes each request and response as a line of JSON, directly from its tape, or as a line of a packet list.
//!
//! The keys of a body are the names in Kafka's message definitions, as in [`Message::body`](crate::Message::body).

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::net::SocketAddr;

use data_encoding::BASE64;
use hashlink::LinkedHashSet;
use kraft_analysis::{Analysis, Dissection, Pdu, topic_ids};
use kraft_net::PduKind;
use kraft_protocol::bytes::{ExpertGroup, FieldId, FieldNode, FieldValue, LocatedFault, Severity, Tape, payload};
use kraft_protocol::object_tree::{field_name, spec_of};
use kraft_protocol::schema::error_codes::ErrorCode;
use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::schema::{
    self, APIS, Api, ErrorCodeSet, FieldType, FilterId, FilterValue, header, values_outside_records,
};
use kraft_protocol::util::text::{kafka_uuid, write_text};
use kraft_protocol::util::{Direction, Name, NameKind, PduId, TimeDelta};
use kraft_report::not_read::{MESSAGES, describe_oversized_messages, describe_undecoded};
use kraft_report::{Narrowing, NotRead, Scope};
use kraft_state::facts::ClientKey;
use kraft_state::{CopyStatus, OriginalsOnly, State, count_with_example};
use serde::ser::{Serialize, SerializeMap, Serializer};

use super::escape::write_json_line;
use super::records::transfer::RecordFilter;

/// Looks up an API that the user has named: `Metadata` in any case, or an API key in decimal.
///
/// # Errors
/// [`io::ErrorKind::InvalidInput`] if there is no such API. The error lists all.
pub fn find_api(api: &str) -> io::Result<&'static Api> {
    let name = api.to_ascii_lowercase().replace(['_', '-'], "");
    let name = name.strip_suffix("response").unwrap_or(&name);
    let by_name = APIS.iter().find(|known| known.name.eq_ignore_ascii_case(name));
    by_name.or_else(|| schema::api(api.parse().ok()?)).ok_or_else(|| {
        let names: Vec<&str> = APIS.iter().map(|known| known.name).collect();
        let message = format!("There is no API {api:?}. Use one of {}", names.join(", "));
        io::Error::new(io::ErrorKind::InvalidInput, message)
    })
}

/// Writes the messages of a capture to `W`, in the order in which TCP has completed them.
pub struct MessageExport<W> {
    out: W,
    /// The APIs whose messages are written; empty for all.
    apis: Vec<&'static Api>,
    /// The clients, groups and topics whose messages are written.
    filter: RecordFilter,
    /// The selected groups that no message has named so far.
    unseen_groups: Vec<String>,
    /// Whether the lines are for people, instead of JSON.
    pub is_list: bool,
    /// The placeholders of the topic ids without a name in the messages that were skipped.
    skipped_ids: BTreeSet<Name>,
    /// The lines of the messages that may be copies of others.
    suspects: OriginalsOnly<Vec<u8>>,
    /// The error that has ended the output.
    failure: Option<io::Error>,
    /// The number of messages that are cut or malformed, and the frame of the first one.
    damaged: Option<(u64, u32)>,
    /// The number of messages that exceed the limits of the decoder, and the frame of the first one.
    oversized: Option<(u64, u32)>,
    /// The number of lines that were written.
    pub count: u64,
}

impl<W: Write> MessageExport<W> {
    /// Creates an export of the messages of some APIs, or of all if `apis` is empty.
    pub fn new(apis: Vec<&'static Api>, filter: RecordFilter, out: W) -> MessageExport<W> {
        MessageExport {
            out,
            apis,
            unseen_groups: filter.groups.clone(),
            filter,
            is_list: false,
            skipped_ids: BTreeSet::new(),
            suspects: OriginalsOnly::default(),
            failure: None,
            damaged: None,
            oversized: None,
            count: 0,
        }
    }

    /// Whether a selected API has records. If not, they need not be decompressed.
    pub fn needs_records(&self) -> bool {
        let messages = self.apis.iter().flat_map(|api| [api.request, api.response]);
        let mut fields = messages.flat_map(|message| message.fields());
        self.apis.is_empty() || fields.any(|field| matches!(field.kind, FieldType::Records))
    }

    /// Whether the output has failed, so that reading on is useless.
    pub const fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Writes the PDU that was dissected last, if it is selected.
    pub fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        if self.failure.is_none() {
            self.failure = self.write(dissection, pdu, tape, analysis).err();
        }
    }

    /// Passes the lines so far on, for a host that prints lines of its own in between.
    pub fn flush(&mut self) {
        if self.failure.is_none() {
            self.failure = self.out.flush().err();
        }
    }

    fn write(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) -> io::Result<()> {
        let copies = &analysis.state().connections.copies;
        while let Some(line) = self.suspects.next_released(copies) {
            self.out.write_all(&line)?;
            self.count += 1;
        }
        let Some(id) = dissection.id else { return Ok(()) };
        if !self.is_selected(dissection) || copies.status(id) == CopyStatus::Copy {
            return Ok(());
        }
        if !self.filter.groups.is_empty() && !self.has_selected_group(dissection, pdu, tape, analysis) {
            return Ok(());
        }
        if !self.is_of_selected_client(dissection.request.unwrap_or(id), dissection, pdu, analysis.state()) {
            return Ok(());
        }
        if !self.filter.topics.is_empty() && !self.has_selected_topic(pdu, tape, analysis) {
            return Ok(());
        }
        if tape.is_limited() {
            count_with_example(&mut self.oversized, pdu.frame.frame);
        } else if is_damaged(dissection, tape) {
            count_with_example(&mut self.damaged, pdu.frame.frame);
        }

        let line = MessageLine {
            dissection,
            pdu,
            tape,
            analysis,
        };
        if copies.status(id) == CopyStatus::Suspected {
            let mut held_back = Vec::new();
            line.write(self.is_list, &mut held_back)?;
            self.suspects.push(id, copies, held_back);
            return Ok(());
        }
        self.count += 1;
        line.write(self.is_list, &mut self.out)
    }

    /// Whether a PDU is a message of a selected API.
    pub fn is_selected(&self, dissection: &Dissection) -> bool {
        let key = dissection.api.map(|(key, _)| key);
        let is_of_api = self.apis.is_empty() || self.apis.iter().any(|api| Some(api.request.key) == key);
        is_of_api && dissection.kind != PduKind::Stray
    }

    /// Whether a message or its request names a selected group, as for the filter `kraft.group_id`.
    fn has_selected_group(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) -> bool {
        let mut is_selected = false;
        let mut check = |name: &[u8]| {
            self.unseen_groups.retain(|group| group.as_bytes() != name);
            is_selected |= self.filter.groups.iter().any(|group| group.as_bytes() == name);
        };
        for name in texts_of(FilterId::GROUP_ID, pdu, tape) {
            check(name);
        }
        for (filter, id) in analysis.implied_ids(dissection) {
            if filter == FilterId::GROUP_ID {
                check(&analysis.state().names.bytes(id));
            }
        }
        is_selected
    }

    /// Whether a message has the name or the id of a selected topic.
    fn has_selected_topic(&mut self, pdu: &Pdu, tape: &Tape, analysis: &Analysis) -> bool {
        let topics = &mut self.filter.topics;
        let mut is_selected = false;
        for name in texts_of(FilterId::TOPIC, pdu, tape) {
            is_selected |= topics.selects(name);
        }

        let names = analysis.state().topic_names();
        let mut unnamed = Vec::new();
        for id in topic_ids(pdu, tape) {
            is_selected |= topics.selects(kafka_uuid(id).as_bytes());
            if let Some(has_name) = analysis.read_topic_name(id, |name| topics.selects(name)) {
                is_selected |= has_name;
                continue;
            }
            match names.topic_name_or_id(id) {
                placeholder if placeholder.kind() == NameKind::Id => unnamed.push(placeholder),
                inferred => is_selected |= topics.selects(&names.bytes(inferred)),
            }
        }
        if !is_selected {
            self.skipped_ids.extend(unnamed);
        }
        is_selected
    }

    /// Whether a selected client has sent `request`, or a broker has forwarded it for one.
    fn is_of_selected_client(&mut self, request: PduId, dissection: &Dissection, pdu: &Pdu, state: &State) -> bool {
        let sender = state
            .connection(pdu.connection)
            .client_key(dissection.client_side(pdu.sender), request);
        if self.filter.clients.selects(sender, state) {
            return true;
        }
        let Some(forwarded) = state.capture.pdus.forwarded_header(request) else {
            return false;
        };
        let id = forwarded.client_id;
        self.filter.clients.selects(ClientKey { id, ..sender }, state)
    }

    /// Writes the messages that were held back. Call this once, after the last frame.
    ///
    /// # Errors
    /// If the output has failed at any time.
    pub fn finish(&mut self, state: &State) -> io::Result<()> {
        if let Some(error) = self.failure.take() {
            return Err(error);
        }
        for line in self.suspects.release_all(&state.connections.copies) {
            self.out.write_all(&line)?;
            self.count += 1;
        }
        self.out.flush()
    }

    /// Writes the messages that were held back, so that the export can go on with another [`State`].
    pub fn end_session(&mut self, state: &State) {
        self.failure = self.finish(state).err();
        self.suspects = OriginalsOnly::default();
        self.skipped_ids.clear();
    }

    /// Everything that may hide messages or fields: the defects of the capture, which the host passes in, and the
    /// messages that were only written in part.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidInput`] if a selected client, group or topic is not in the capture.
    pub fn not_read(&self, mut entries: Vec<NotRead>, state: &State) -> io::Result<Vec<NotRead>> {
        entries.extend(describe_undecoded(
            self.damaged,
            MESSAGES,
            "could not be decoded completely, or had an invalid batch, so fields may be missing",
            "The key faults of a line says why",
        ));
        entries.extend(describe_oversized_messages(self.oversized));
        entries.extend(
            self.filter
                .topics
                .describe_skipped(&self.skipped_ids, state.topic_names()),
        );
        self.filter.clients.require_known(state)?;
        self.filter.topics.require_known(&entries, state)?;
        let unseen = Narrowing {
            groups: self.unseen_groups.clone(),
            ..Narrowing::default()
        };
        Scope::new(&unseen, state)?;
        Ok(entries)
    }
}

/// The strings with a filter in a message, outside of its records.
fn texts_of<'a>(filter: FilterId, pdu: &Pdu<'a>, tape: &'a Tape) -> impl Iterator<Item = &'a [u8]> + use<'a> {
    let bytes = pdu.captured;
    values_outside_records(tape.events()).filter_map(move |(field, at, len, value)| {
        let is_wanted = matches!(value, FieldValue::Text { .. }) && spec_of(field).filter == Some(filter);
        is_wanted.then(|| payload(bytes, at, len, value.prefix()))
    })
}

/// Whether a message or one of its batches is invalid, or could not be decoded to its end.
fn is_damaged(dissection: &Dissection, tape: &Tape) -> bool {
    let hides_fields = |located: LocatedFault| {
        let info = located.fault.expert_info();
        let is_undecoded = info.group == ExpertGroup::Undecoded && info.severity >= Severity::Warn;
        is_undecoded || info.group == ExpertGroup::Malformed || info.name == "invalid_batch"
    };
    let lacks_body = dissection.api.is_some() && dissection.body.is_none();
    dissection.is_malformed || lacks_body || tape.stop().is_some() || tape.faults().any(hides_fields)
}

/// A message as one JSON object. `docs/reference/output.md` lists its keys.
struct MessageLine<'a> {
    dissection: &'a Dissection,
    pdu: &'a Pdu<'a>,
    tape: &'a Tape,
    analysis: &'a Analysis,
}

/// A fault in the bytes of a message.
#[derive(serde::Serialize)]
struct FaultJson {
    severity: Severity,
    rule: &'static str,
    text: String,
}

impl MessageLine<'_> {
    fn write(&self, is_list: bool, out: &mut dyn Write) -> io::Result<()> {
        if !is_list {
            return write_json_line(out, |serializer| self.serialize(serializer));
        }
        let frame = self.pdu.frame.frame;
        let (hour, minute, second, milli) = self.pdu.frame.time.date_time().to_hms_milli();
        let [source, destination] = self.addresses();
        let mut client = String::new();
        write_text(self.client_id().as_deref().unwrap_or("-").as_bytes(), &mut client);
        write!(out, "{frame:6}  {hour:02}:{minute:02}:{second:02}.{milli:03}  ")?;
        write!(out, "{source} > {destination}  {client}  {}", self.info())?;
        if let Some(time) = self.dissection.response_time {
            write!(out, "  [{:.1} ms]", time.as_secs_f64() * 1000.0)?;
        }
        writeln!(out)
    }

    /// The sender and the receiver.
    fn addresses(&self) -> [SocketAddr; 2] {
        let state = self.analysis.state();
        let endpoints = state.connection(self.pdu.connection).endpoints;
        [self.pdu.sender, self.pdu.sender.other()].map(|side| state.names.socket_address(endpoints[side as usize]))
    }

    /// The text of the Info column.
    fn info(&self) -> String {
        let mut info = String::new();
        self.analysis
            .annotate(self.dissection, self.pdu, self.tape)
            .write_line(&mut info);
        info
    }

    /// Each topic in the message once. One whose name is unknown has its id, so that no row loses its topic.
    fn topics(&self) -> LinkedHashSet<Cow<'_, str>> {
        let mut topics =
            LinkedHashSet::from_iter(texts_of(FilterId::TOPIC, self.pdu, self.tape).map(String::from_utf8_lossy));
        for id in topic_ids(self.pdu, self.tape) {
            let name = self
                .analysis
                .read_topic_name(id, |name| String::from_utf8_lossy(name).into_owned());
            topics.replace(name.unwrap_or_else(|| kafka_uuid(id).to_string()).into());
        }
        topics
    }

    /// The top-level field of the PDU whose message type passes a test.
    fn part(&self, is_wanted: impl Fn(u16) -> bool) -> Option<FieldJson<'_>> {
        let mut parts = self.tape.nodes(self.pdu.captured).fields();
        let node = parts.find(|part| part.id.is_root() && is_wanted(part.id.message))?;
        Some(FieldJson { node, line: self })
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
}

impl Serialize for MessageLine<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let MessageLine { dissection, pdu, .. } = *self;
        let [source, destination] = self.addresses();
        let mut object = serializer.serialize_map(None)?;
        object.serialize_entry("frame", &pdu.frame.frame)?;
        object.serialize_entry("time", &pdu.frame.time)?;
        object.serialize_entry("source", &source)?;
        object.serialize_entry("destination", &destination)?;
        if dissection.direction == Direction::Request {
            object.serialize_entry("direction", "request")?;
        } else {
            object.serialize_entry("direction", "response")?;
            object.serialize_entry("request_frame", &dissection.counterpart.map(|request| request.frame))?;
            object.serialize_entry("response_time", &dissection.response_time.map(TimeDelta::as_secs_f64))?;
        }
        object.serialize_entry("api", &dissection.api_name())?;
        object.serialize_entry("api_key", &dissection.api.map(|(key, _)| key))?;
        object.serialize_entry("api_version", &dissection.api.map(|(_, version)| version))?;
        if let Some(layout) = dissection.older_layout() {
            object.serialize_entry("layout_version", &layout)?;
        }
        object.serialize_entry("client_id", &self.client_id())?;
        object.serialize_entry("size", &pdu.length)?;
        object.serialize_entry("topics", &self.topics())?;
        object.serialize_entry("info", &self.info())?;
        object.serialize_entry("header", &self.part(header::is_header))?;
        object.serialize_entry(
            "body",
            &self.part(|id| dissection.body.is_some_and(|body| body.id == id)),
        )?;
        object.serialize_entry("errors", &self.errors())?;
        object.serialize_entry("faults", &self.faults())?;
        object.end()
    }
}

/// A field as JSON.
struct FieldJson<'a> {
    node: FieldNode<'a>,
    line: &'a MessageLine<'a>,
}

impl<'a> FieldJson<'a> {
    fn children(&self) -> impl Iterator<Item = FieldJson<'a>> {
        let line = self.line;
        self.node.children().fields().map(move |node| FieldJson { node, line })
    }

    fn name(&self) -> Cow<'static, str> {
        field_name(self.node.id, self.node.spec())
    }

    /// Adds the field to an object. As for records, the key has a suffix if the value is a secret or is not text.
    fn serialize_entry<M: SerializeMap>(&self, object: &mut M) -> Result<(), M::Error> {
        let name = self.name();
        if self.node.value.is_none() {
            return object.serialize_entry(&name, self);
        }
        match self.node.filter_value() {
            FilterValue::Hidden => object.serialize_entry(&format_args!("{name}_hidden"), &true),
            FilterValue::Bytes(bytes) => match std::str::from_utf8(bytes) {
                Ok(text) => object.serialize_entry(&name, text),
                Err(_) => object.serialize_entry(&format_args!("{name}_base64"), self),
            },
            FilterValue::Uuid(id) if self.node.spec().names == ValueNames::TopicIds => {
                object.serialize_entry(&name, self)?;
                let read = |name: &[u8]| String::from_utf8_lossy(name).into_owned();
                object.serialize_entry("topic_name", &self.line.analysis.read_topic_name(id, read))
            }
            _ => object.serialize_entry(&name, self),
        }
    }

    /// Adds the children to an object. Children that can occur several times go to `repeated` instead: unknown tagged
    /// fields, and the messages inside a compressed message of magic 0 or 1.
    fn serialize_entries<M: SerializeMap>(&self, object: &mut M, repeated: &mut Vec<Self>) -> Result<(), M::Error> {
        const RECORD_SET: FieldId = schema::messages::MESSAGE_SETS.id_of("RecordSet");
        for child in self.children() {
            match child.node.id {
                // Tagged fields count as fields of the struct around them, and a known one is shown by its name alone.
                header::TAGGED_FIELDS => child.serialize_entries(object, repeated)?,
                header::TAG | header::TAG_SIZE if self.node.id != header::TAGGED_FIELD => {}
                header::TAGGED_FIELD | RECORD_SET => repeated.push(child),
                _ => child.serialize_entry(object)?,
            }
        }
        Ok(())
    }

    fn serialize_struct<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(None)?;
        let mut repeated = Vec::new();
        self.serialize_entries(&mut object, &mut repeated)?;
        if let Some(first) = repeated.first() {
            object.serialize_entry(&first.name(), &repeated)?;
        }
        object.end()
    }
}

impl Serialize for FieldJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.node.value.is_none() {
            // The other children of an array or of records are bytes that were not decoded.
            return match self.node.spec().kind {
                FieldType::Array(element) => {
                    serializer.collect_seq(self.children().filter(|child| child.node.spec().name == element.name))
                }
                FieldType::Records => {
                    serializer.collect_seq(self.children().filter(|child| child.node.value.is_none()))
                }
                _ => self.serialize_struct(serializer),
            };
        }
        match self.node.filter_value() {
            FilterValue::Float(number) => serializer.serialize_f64(number),
            FilterValue::Int(number) => serializer.serialize_i64(number),
            FilterValue::Bool(byte) => serializer.serialize_bool(byte != 0),
            FilterValue::Uuid(id) => serializer.serialize_str(&kafka_uuid(id)),
            FilterValue::Text(bytes) => serializer.serialize_str(&String::from_utf8_lossy(bytes)),
            FilterValue::Bytes(bytes) => serializer.serialize_str(&BASE64.encode(bytes)),
            _ => serializer.serialize_none(),
        }
    }
}
