//! Prints a tape as text: the object tree of the specification page, with all offsets.
//!
//! ```text
//! BrokerRegistrationResponse message v4 [0x0000, 24B]
//! +-- Frame [0x0000, 4B]
//! |   +-- size int32 = 20 [0x0000, 4B]
//! ```
//!
//! As on that page, a named value is followed by its name unless it is zero. Secrets are not shown.

use std::borrow::Cow;
use std::fmt::Write;

use kraft::internals::analysis::{Pdu, Summary};
use kraft::internals::bytes::fault::StopReason;
use kraft::internals::bytes::tape::{FieldId, FieldValue, Tape, TapeEvent, node_events};
use kraft::internals::bytes::text;
use kraft::internals::schema::messages::{BATCHES, FRAME, REQUEST_HEADER, RESPONSE_HEADER, VERSIONED};
use kraft::internals::schema::values::{self, ValueNames};
use kraft::internals::schema::{self, Direction, FieldSpec, FieldType, MessageSpec, header};

/// The maximum number of bytes that are shown for raw data. The rest is replaced by three dots.
const DATA_WIDTH: usize = 32;

/// Writes the object tree of a PDU that was dissected with `Analysis::dissect`.
pub fn tree(pdu: &Pdu, tape: &Tape, summary: &Summary, out: &mut String) {
    let _ = writeln!(out, "{} [0x0000, {}B]", title(summary), pdu.length);
    let versions = Versions {
        api: summary.api.unwrap_or((-1, -1)),
        version: summary.body_version,
    };
    let mut printer = Printer {
        pdu: pdu.captured,
        tape,
        summary,
        out,
        last: Vec::new(),
        message: &FRAME,
        version: 0,
        versions,
    };
    printer.nodes(tape.events(), false);
    if let Some(stop) = tape.stop() {
        let _ = write!(out, "decoding stopped at 0x{:04x}", stop.at);
        if let StopReason::NotCaptured { needs } = stop.reason {
            let _ = write!(out, ": {needs} bytes were sent, not all of them captured");
        }
        out.push('\n');
    }
}

fn title(summary: &Summary) -> String {
    let direction = match summary.direction {
        Direction::Request => "Request",
        Direction::Response => "Response",
    };
    match (summary.api, summary.api_name()) {
        (Some((_, version)), Some(name)) => format!("{name}{direction} message v{version}"),
        (Some((key, version)), None) => format!("{direction} of API key {key} message v{version}"),
        (None, _) => format!("{direction} of an unknown API"),
    }
}

struct Printer<'p> {
    /// The bytes that the current offsets refer to: the PDU, or a buffer of the tape.
    pdu: &'p [u8],
    tape: &'p Tape,
    summary: &'p Summary,
    out: &'p mut String,
    /// For the current node and each of its parents: whether it is the last child.
    last: Vec<bool>,
    /// The message or header that contains the current node, and its version.
    message: &'static MessageSpec,
    version: i16,
    versions: Versions,
}

/// The API and body version that apply to the current node: those of the PDU, or of a message nested in it.
#[derive(Clone, Copy)]
struct Versions {
    api: (i16, i16),
    version: i16,
}

impl Printer<'_> {
    /// Writes the nodes in `events`, which are siblings. With `numbered`, values are elements of an array.
    fn nodes(&mut self, mut events: &[TapeEvent], numbered: bool) {
        let mut index = 0;
        let outer = self.pdu;
        while !events.is_empty() {
            let (node, rest) = events.split_at(node_events(events).len());
            self.last.push(rest.is_empty());
            let element_index = if numbered { Some(index) } else { None };
            self.node(node, element_index);
            self.last.pop();
            if !matches!(node[0], TapeEvent::Fault { .. } | TapeEvent::Buffer { .. }) {
                index += 1;
            }
            events = rest;
        }
        self.pdu = outer;
    }

    fn node(&mut self, node: &[TapeEvent], index: Option<u32>) {
        match node[0] {
            TapeEvent::Open {
                field: id,
                at,
                len,
                prefix,
                count,
                ..
            } => {
                let Some(field) = schema::field(id) else { return };
                let outer = (self.message, self.version);
                self.enter(id);
                self.line(&self.open_text(id, field, count), at, len);
                let children = &node[1..node.len() - 1];
                match field.kind {
                    FieldType::Bytes => self.nested_messages(children),
                    FieldType::Array(element) => {
                        self.count_line(at, prefix, count, children.is_empty());
                        self.nodes(children, !matches!(element.kind, FieldType::Struct(_)));
                    }
                    _ => self.nodes(children, false),
                }
                if header::is_record_structure(id.message) {
                    (self.message, self.version) = outer;
                }
            }
            TapeEvent::Leaf {
                field: id,
                at,
                len,
                value,
            } => {
                let Some(field) = schema::field(id) else { return };
                let kind = self.type_name(field, value);
                let name = match index {
                    Some(index) => format!("{kind}[{index}]").into(),
                    None => self.name(field),
                };
                let text = format!("{name} {kind} = {}", self.value(field, at, len, value));
                self.line(&text, at, len);
            }
            TapeEvent::Fault {
                field: id,
                at,
                len,
                fault,
            } => {
                let name = schema::field(id).map_or("", |field| field.name);
                let rule = fault.expert_info();
                let text = format!("! {:?} {}: {name}: {fault}", rule.severity, rule.name);
                self.line(&text, at, len);
            }
            TapeEvent::Buffer { number, len } => {
                self.pdu = self.tape.buffer(number);
                self.line("decompressed bytes", 0, len);
            }
            TapeEvent::Close => {}
        }
    }

    /// Writes messages that are nested in bytes.
    fn nested_messages(&mut self, children: &[TapeEvent]) {
        let outer = (self.message, self.version, self.versions);
        // In an Envelope, the API determines the version. Otherwise, it is the first number.
        let first = children.iter().find_map(|event| match event {
            TapeEvent::Leaf {
                value: FieldValue::Int(version),
                ..
            } => Some(*version as i16),
            _ => None,
        });
        let version = first.unwrap_or(-1);
        self.versions = match (self.summary.inner, children.first()) {
            (Some(inner), Some(TapeEvent::Open { field, .. })) if field.message != VERSIONED.id => Versions {
                api: inner.api,
                version: inner.api.1,
            },
            _ => Versions {
                version,
                ..self.versions
            },
        };
        self.nodes(children, false);
        (self.message, self.version, self.versions) = outer;
    }

    /// Sets the message that the following nodes belong to.
    fn enter(&mut self, id: FieldId) {
        if id.ord != 0 && !header::is_record_structure(id.message) {
            return;
        }
        let (key, version) = self.versions.api;
        self.message = schema::message(id.message).unwrap_or(&FRAME);
        self.version = match id.message {
            id if id == FRAME.id => 0,
            id if id == REQUEST_HEADER.id => header::request_version(key, version),
            id if id == RESPONSE_HEADER.id => header::response_version(key, version),
            _ => self.versions.version,
        };
    }

    fn line(&mut self, text: &str, at: u32, len: u32) {
        if let Some((_, above)) = self.last.split_last() {
            for last in above {
                self.out.push_str(if *last { "    " } else { "|   " });
            }
            self.out.push_str("+-- ");
        }
        let _ = writeln!(self.out, "{text} [0x{at:04x}, {len}B]");
    }

    fn count_line(&mut self, at: u32, prefix: u8, count: u32, is_last: bool) {
        let text = if prefix < 4 && self.message.id == BATCHES.id {
            format!("length varint = {count}")
        } else if self.is_compact() {
            format!("length uvarint = {} (compact, n+1)", u64::from(count) + 1)
        } else {
            format!("length int32 = {count}")
        };
        self.last.push(is_last);
        self.line(&text, at, u32::from(prefix));
        self.last.pop();
    }

    fn is_compact(&self) -> bool {
        self.message.flexible.contains(self.version)
    }

    fn is_header(&self) -> bool {
        header::is_framing(self.message.id)
    }

    /// Fields of headers have lower-case names on the specification page; fields of messages have their own names.
    fn name(&self, field: &FieldSpec) -> Cow<'static, str> {
        if self.is_header() {
            snake(field.name).into()
        } else {
            field.name.into()
        }
    }

    fn open_text(&self, id: FieldId, field: &FieldSpec, count: u32) -> String {
        match (id, field.kind) {
            (header::TAGGED_FIELDS, _) => format!("tagged_fields uvarint = {count}"),
            (header::TAGGED_FIELD, _) => format!("tagged_field[{count}]"),
            (_, FieldType::Array(element)) => {
                let element = if let FieldType::Struct(_) = element.kind {
                    element.name
                } else {
                    kind_name(element.kind)
                };
                let plural = if count == 1 { "" } else { "s" };
                format!("{} []{element} = {count} element{plural}", field.name)
            }
            (_, FieldType::Records) => format!("{} records", field.name),
            (_, FieldType::Bytes) => format!("{} bytes, with a message inside", field.name),
            (FieldId { ord: 0, .. }, _) if self.message.id == FRAME.id => field.name.to_owned(),
            (FieldId { ord: 0, .. }, _) if self.is_header() => format!("{} v{}", field.name, self.version),
            (FieldId { ord: 0, .. }, _) => format!("{} struct", field.name),
            _ => format!("{}[{count}] {} = struct", field.name, field.name),
        }
    }

    /// The name of a type on the specification page. `nullable_string` stands only for strings with an int16 length.
    fn type_name(&self, field: &FieldSpec, value: FieldValue) -> &'static str {
        match value {
            FieldValue::Text { .. } | FieldValue::Null if field.classic => "nullable_string",
            _ => kind_name(field.kind),
        }
    }

    fn value(&self, field: &FieldSpec, at: u32, len: u32, value: FieldValue) -> String {
        let bytes = self.pdu.get(at as usize..(at + len) as usize).unwrap_or_default();
        match value {
            FieldValue::Hidden { prefix } => format!("{} bytes, not shown", bytes.len().saturating_sub(prefix.into())),
            FieldValue::Int(bits) if matches!(field.kind, FieldType::Float64) => {
                f64::from_bits(bits as u64).to_string()
            }
            FieldValue::Int(0) => "0".to_owned(),
            FieldValue::Int(n) => match field.names.name_of(n) {
                Some(name) => format!("{n} ({name})"),
                None => n.to_string(),
            },
            FieldValue::Bool(byte) => (byte != 0).to_string(),
            FieldValue::Uuid => uuid_text(field, bytes),
            FieldValue::Text { prefix } => {
                let text = bytes.get(usize::from(prefix)..).unwrap_or_default();
                format!(
                    "{:?} ({})",
                    String::from_utf8_lossy(text),
                    self.length_form(field, text.len() as i64)
                )
            }
            FieldValue::Bytes { prefix } => hex(bytes.get(usize::from(prefix)..).unwrap_or_default()),
            FieldValue::Null if self.is_compact() && !field.classic => "null (compact, len+1=0)".to_owned(),
            FieldValue::Null if self.message.id == BATCHES.id => "null".to_owned(),
            FieldValue::Null => {
                let length = bytes.first_chunk().map_or(-1, |length| i16::from_be_bytes(*length));
                format!("null ({})", self.length_form(field, length.into()))
            }
        }
    }

    /// The encoding of a length.
    fn length_form(&self, field: &FieldSpec, len: i64) -> String {
        if self.message.id == BATCHES.id {
            format!("varint len={len}")
        } else if self.is_compact() && !field.classic {
            format!("compact, len+1={}", len + 1)
        } else {
            format!("int16 len={len}")
        }
    }
}

/// Converts `CorrelationId` to `correlation_id`.
fn snake(name: &str) -> String {
    let mut out = String::with_capacity(name.len() + 4);
    for (i, c) in name.char_indices() {
        if c.is_ascii_uppercase() && i > 0 {
            out.push('_');
        }
        out.push(c.to_ascii_lowercase());
    }
    out
}

fn kind_name(kind: FieldType) -> &'static str {
    match kind {
        FieldType::Bool => "bool",
        FieldType::Int8 => "int8",
        FieldType::Int16 => "int16",
        FieldType::Uint16 => "uint16",
        FieldType::Int32 => "int32",
        FieldType::Uint32 | FieldType::Crc => "uint32",
        FieldType::Uvarint | FieldType::Tags => "uvarint",
        FieldType::Varint => "varint",
        FieldType::Varlong => "varlong",
        FieldType::Int64 => "int64",
        FieldType::Float64 => "float64",
        FieldType::Uuid => "uuid",
        FieldType::String => "string",
        FieldType::Bytes | FieldType::Rest => "bytes",
        FieldType::Records => "records",
        FieldType::Struct(_) => "struct",
        FieldType::Array(_) => "array",
    }
}

fn uuid_text(field: &FieldSpec, bytes: &[u8]) -> String {
    let Some(&id) = bytes.first_chunk() else {
        return String::new();
    };
    let rfc4122 = &*text::rfc4122(id);
    if id == [0; 16] {
        return rfc4122.into();
    }
    match values::reserved_directory(id) {
        Some(name) if field.names == ValueNames::DirectoryIds => format!("{rfc4122} ({name})"),
        _ => format!("{rfc4122} ({})", &*text::kafka_uuid(id)),
    }
}

fn hex(bytes: &[u8]) -> String {
    let mut text = data_encoding::HEXLOWER.encode(&bytes[..bytes.len().min(DATA_WIDTH)]);
    if bytes.len() > DATA_WIDTH {
        text.push_str("...");
    }
    text
}
