//! Decodes bytes without a capture. The messages pass through the analysis as those of one connection.

use std::io::{self, ErrorKind, Write};

use kraft_analysis::{Analysis, AnalysisOptions, AnalysisScope, Dissection, Pass, Pdu};
use kraft_export::{Decoded, DecodedKind, DecodedMessage, Diagnostic, write_encodable};
use kraft_net::{MAX_SIZE, Side};
use kraft_protocol::bytes::{ByteRange, Severity, Tape};
use kraft_protocol::decode::{RecordsWanted, sasl};
use kraft_protocol::object_tree::TREE_BUDGET;
use kraft_protocol::schema::{self, ApiVersion, find_api, header};
use kraft_protocol::util::{ConnectionId, Direction, FrameRef, Timestamp};

use super::foreign_bytes::hide_foreign_bytes;
use super::guess;
use super::guess::PREFIX_LENGTH;
use super::part_guess::{MessagePart, PartGuess, detect_part, detect_prefix};
use super::parts::decode_parts;

const CLIENT: Side = Side::A;
const SERVER: Side = Side::B;

/// The memory budget for the object trees, in bytes per byte of input. The total is at least `MIN_TREE_BUDGET`.
const TREE_BYTES_PER_BYTE: usize = 24;
const MIN_TREE_BUDGET: usize = 24 << 20;

/// Decodes and checks requests, and the responses that follow them, with or without their size prefixes. For a response
/// without its request, use a [`Decoder`]. Each [`MessagePart`], such as record batches, is recognized, too.
///
/// ```
/// # use kraft_capture as kraft;
/// let request = b"\0\0\0\x0d\0\x12\0\0\0\0\0\x07\0\x03app";
/// let decoded = kraft::decode(request);
/// assert!(decoded.is_valid(), "{decoded}");
/// assert_eq!(decoded.messages[0].api, Some("ApiVersions"));
/// assert_eq!(decoded.messages[0]["client_id"], "app");
/// ```
pub fn decode(bytes: &[u8]) -> Decoded {
    Decoder::new().decode(bytes)
}

/// Decodes bytes as [`decode()`] does, with less guessing.
///
/// ```
/// # use kraft_capture as kraft;
/// let decoder = kraft::Decoder::new().size_prefix(true).response_to("Heartbeat", 0)?;
/// let decoded = decoder.decode(b"\0\0\0\x06\0\0\0\x07\0\x1b");
/// assert_eq!(decoded.messages[0]["ErrorCode"], "REBALANCE_IN_PROGRESS");
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct Decoder {
    has_size_prefixes: Option<bool>,
    response_api: Option<ApiVersion>,
    has_only_requests: bool,
    part: Option<MessagePart>,
}

impl Decoder {
    /// Creates a decoder that detects size prefixes, and tells requests from responses and from parts of messages.
    pub fn new() -> Decoder {
        Decoder::default()
    }

    /// Says whether each message starts with its int32 size. A test should say so: otherwise, a forgotten size prefix
    /// is no fault. For a [part](Decoder::part), this is the length of its field, which may also be a varint.
    #[must_use]
    pub fn size_prefix(mut self, is_present: bool) -> Decoder {
        self.has_size_prefixes = Some(is_present);
        self
    }

    /// Takes each message for a request, even if it is too broken to look like one.
    #[must_use]
    pub fn only_requests(mut self) -> Decoder {
        self.has_only_requests = true;
        self
    }

    /// Takes the input for this part of a message, even if it is damaged or looks like another one. Without this, a part
    /// is only recognized by a decoder that has no other option set.
    ///
    /// ```
    /// # use kraft_capture as kraft;
    /// let decoder = kraft::Decoder::new().part(kraft::MessagePart::Subscription);
    /// let decoded = decoder.decode(b"\0\0\0\0\0\x01\0\x06orders\xff\xff\xff\xff");
    /// assert_eq!(decoded.messages[0].fields[1]["Topics"][0], "orders");
    /// ```
    #[must_use]
    pub fn part(mut self, part: MessagePart) -> Decoder {
        self.part = Some(part);
        self
    }

    /// Sets the API of the responses whose requests are not in the input. `api` is a name such as `Metadata`, in any
    /// case, or an API key in decimal.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidInput`] if the API or its version is unknown. The error says what is known.
    pub fn response_to(mut self, api: &str, version: i16) -> io::Result<Decoder> {
        let known = find_api(api)?;
        let checked = known.versions().require(known.name, version);
        checked.map_err(|text| io::Error::new(ErrorKind::InvalidInput, text))?;
        self.response_api = Some(ApiVersion::new(known.request.key, version));
        Ok(self)
    }

    /// Decodes and checks all messages in `bytes`, including the checksums and the records of their batches.
    ///
    /// The trees have at most about 100,000 fields for each megabyte of the input, and a million in total. Messages after
    /// that limit are not decoded, and the result is then [`Incomplete`](kraft_export::Validity::Incomplete).
    pub fn decode(&self, bytes: &[u8]) -> Decoded {
        match self.find_part(bytes) {
            Some(guess) => decode_parts(bytes, guess, tree_budget(bytes)),
            None => PastedConversation::new(*self, bytes).decode_all(bytes),
        }
    }

    /// Like [`decode`](Decoder::decode), but also writes each message as the JSON that [`encode`](crate::encode()) reads, with a
    /// line for each field.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidInput`] if the bytes are a [part of a message](MessagePart), and any error of `out`.
    pub fn write_encodable(&self, bytes: &[u8], out: &mut impl Write) -> io::Result<Decoded> {
        if self.find_part(bytes).is_some() {
            let text = "These bytes are a part of a message, but only whole requests and responses can be encoded";
            return Err(io::Error::new(ErrorKind::InvalidInput, text));
        }
        let mut conversation = PastedConversation::new(*self, bytes);
        conversation.json = Some(Ok(Vec::new()));
        let decoded = conversation.decode_all(bytes);
        out.write_all(&conversation.json.transpose()?.unwrap_or_default())?;
        Ok(decoded)
    }

    /// The part of a message that `bytes` are, or `None` if they are taken for whole messages.
    fn find_part(&self, bytes: &[u8]) -> Option<PartGuess> {
        if let Some(part) = self.part {
            return Some(detect_prefix(bytes, part, self.has_size_prefixes));
        }
        // A test that expects messages must not pass with something else.
        let expects_messages =
            self.has_size_prefixes.is_some() || self.response_api.is_some() || self.has_only_requests;
        if expects_messages { None } else { detect_part(bytes) }
    }
}

/// The memory in bytes that the trees of an input may take.
fn tree_budget(input: &[u8]) -> usize {
    input
        .len()
        .saturating_mul(TREE_BYTES_PER_BYTE)
        .clamp(MIN_TREE_BUDGET, TREE_BUDGET)
}

/// The role of the next bytes in the conversation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NextMessage {
    Request,
    /// A response whose request was in the input, or that matches none of the pending ones.
    Response,
    /// A response whose API and version the user has named.
    NamedResponse(ApiVersion),
    SaslToken,
    Unknown,
}

/// The state while one input is decoded.
struct PastedConversation {
    options: Decoder,
    has_size_prefixes: bool,
    analysis: Analysis,
    connection: ConnectionId,
    tape: Tape,
    /// The number of PDUs so far.
    frame: u32,
    /// Whether the last request was SaslHandshake v0, after which tokens have no Kafka header.
    expects_tokens: bool,
    /// The memory in bytes that further trees may take.
    budget: usize,
    /// The messages so far as JSON, if that is wanted.
    json: Option<io::Result<Vec<u8>>>,
}

impl PastedConversation {
    fn new(options: Decoder, input: &[u8]) -> PastedConversation {
        let mut analysis = Analysis::new(AnalysisOptions {
            scope: AnalysisScope::EXPORT,
            ..AnalysisOptions::default()
        });
        // The texts of violations name the client, which is side A, and the server.
        let connection = analysis.add_named_connection([b"its host", b"the server"]);
        analysis.set_client(connection, CLIENT);

        let guess = || guess::has_size_prefixes(input, options.response_api);
        PastedConversation {
            options,
            has_size_prefixes: options.has_size_prefixes.unwrap_or_else(guess),
            analysis,
            connection,
            tape: Tape::new(),
            frame: 0,
            expects_tokens: false,
            budget: tree_budget(input),
            json: None,
        }
    }

    fn decode_all(&mut self, bytes: &[u8]) -> Decoded {
        let mut messages = Vec::new();
        let mut offset = 0;
        loop {
            let mut message = self.decode_next(&bytes[offset..]);
            message.input_offset = offset;
            offset += message.size as usize;

            let left = bytes.len() - offset;
            let is_last = left == 0 || self.budget == 0 || message.kind == DecodedKind::Unknown;
            if is_last && left > 0 {
                message.add_undecoded_rest(left);
            }
            messages.push(message);
            if is_last {
                return Decoded::new(messages);
            }
        }
    }

    /// Decodes the message at the start of `rest`.
    fn decode_next(&mut self, rest: &[u8]) -> DecodedMessage {
        let rest = &rest[..rest.len().min(PREFIX_LENGTH + MAX_SIZE as usize)];
        if !self.has_size_prefixes {
            let content = &rest[..self.length_without_prefix(rest)];
            let bytes = [&(content.len() as u32).to_be_bytes(), content].concat();
            return self.decode_pdu(self.classify(content), &bytes, bytes.len());
        }

        let after_prefix = rest.get(PREFIX_LENGTH..).unwrap_or_default();
        let size = guess::plausible_size(rest);
        let content = &after_prefix[..size.unwrap_or(usize::MAX).min(after_prefix.len())];
        let mut next = self.classify(content);
        // After a wrong size, the next prefix may be four bytes of a password, which must not be shown as a number.
        if size.is_none() && self.frame > 0 && !guess::has_client_id(content) {
            next = NextMessage::Unknown;
        }
        // If the bytes are not a message, their size prefix cannot be trusted, so all remaining input becomes one PDU.
        let (Some(size), false) = (size, next == NextMessage::Unknown) else {
            return self.decode_pdu(next, rest, rest.len());
        };
        let mut message = self.decode_pdu(next, &rest[..PREFIX_LENGTH + content.len()], PREFIX_LENGTH + size);
        if content.len() < size {
            message.add(missing_bytes(size, content.len()));
        }
        message
    }

    /// The length of the first message in bytes without size prefixes: all of them, unless another message follows.
    fn length_without_prefix(&self, rest: &[u8]) -> usize {
        let as_response = self
            .api_of_response(rest)
            .and_then(|api| guess::response_length(rest, api));
        let as_request = guess::request_length(rest);
        let Some(length) = as_request.max(as_response) else {
            return rest.len();
        };
        let after = &rest[length..];
        let is_own_response = as_request.is_some() && rest.get(4..8) == after.get(..4);
        let next_api = if is_own_response {
            guess::request_api(rest)
        } else {
            self.pending_api(after)
        };
        // A few zeros after a message with the correlation id 0 are only trailing bytes.
        let is_response = next_api
            .is_some_and(|api| guess::first_i32(after) != Some(0) || guess::response_length(after, api).is_some());
        if is_response || guess::request_length(after).is_some() {
            length
        } else {
            rest.len()
        }
    }

    /// The API of the pending request whose correlation id is at the start of `content`.
    fn pending_api(&self, content: &[u8]) -> Option<ApiVersion> {
        let state = self.analysis.state();
        let exchanges = &state.connection(self.connection).exchanges;
        state
            .capture
            .pdus
            .api(exchanges.first_with_id(guess::first_i32(content)?)?)
    }

    fn api_of_response(&self, content: &[u8]) -> Option<ApiVersion> {
        self.pending_api(content).or(self.options.response_api)
    }

    /// Decides what the bytes after a size prefix are.
    fn classify(&self, content: &[u8]) -> NextMessage {
        let is_pending = self.pending_api(content).is_some();
        if self.expects_tokens && !is_pending && !guess::has_client_id(content) {
            return NextMessage::SaslToken;
        }
        // The fields of a header would show the first bytes of a token.
        if content.len() < 4 || sasl::token_info(content).is_some() {
            return NextMessage::Unknown;
        }
        if self.options.has_only_requests {
            return NextMessage::Request;
        }

        // Without a size prefix, four bytes that may be an API and a version are too little evidence.
        let is_request =
            guess::looks_like_request(content) && (self.has_size_prefixes || guess::has_whole_header(content));
        let Some(api) = self.api_of_response(content) else {
            // After a first message, bytes that only resemble a request are more likely a response without a pending
            // request.
            let may_be_response = self.frame > 0 && content[0] == 0;
            let is_certain_request =
                guess::has_client_id(content) || guess::request_length(content) == Some(content.len());
            return match (is_request, may_be_response) {
                (true, false) => NextMessage::Request,
                (true, true) if is_certain_request => NextMessage::Request,
                (_, true) => NextMessage::Response,
                (false, false) => NextMessage::Unknown,
            };
        };
        let fits_response = guess::response_length(content, api) == Some(content.len());
        let fits_request = guess::request_length(content) == Some(content.len());
        let names_same_api = !is_pending && is_request && guess::request_api(content) == Some(api);
        if !fits_response && (fits_request || names_same_api) {
            NextMessage::Request
        } else if is_pending {
            NextMessage::Response
        } else {
            NextMessage::NamedResponse(api)
        }
    }

    /// Decodes `bytes`, which start with a size prefix. `length` is larger than they are if the input ends too early.
    fn decode_pdu(&mut self, next: NextMessage, bytes: &[u8], length: usize) -> DecodedMessage {
        if let NextMessage::NamedResponse(api) = next {
            self.add_missing_request(api, &bytes[PREFIX_LENGTH..][..4]);
        }
        let is_response = matches!(next, NextMessage::Response | NextMessage::NamedResponse(_));
        let mut pdu = self.next_pdu(bytes, length, if is_response { SERVER } else { CLIENT });
        pdu.is_stray = next == NextMessage::Unknown;
        self.analysis
            .expect_sasl_token(self.connection, next == NextMessage::SaslToken);
        self.analysis.forget_findings();
        let dissection = self.analysis.dissect(&pdu, Pass::First, &mut self.tape);
        hide_foreign_bytes(&mut self.tape, bytes);
        if let Some(Ok(json)) = &mut self.json
            && let Err(error) = write_encodable(&dissection, &pdu, &self.tape, &self.analysis, json)
        {
            self.json = Some(Err(error));
        }

        if let (NextMessage::Request, Some(ApiVersion { key, version })) = (next, dissection.api) {
            self.expects_tokens = schema::api(key).is_some_and(|api| api.quirks.raw_tokens_follow.contains(version));
        }
        let mut message =
            DecodedMessage::with_budget(&dissection, &pdu, &self.tape, self.has_size_prefixes, &mut self.budget);
        self.explain_undecoded(&dissection, bytes, &mut message);
        self.add_violations(&dissection, &mut message);
        if bytes.len() == length {
            suspect_header(
                &dissection,
                bytes.get(PREFIX_LENGTH..).unwrap_or_default(),
                &mut message,
            );
        }
        message
    }

    /// Adds the protocol violations that the rules have found. The message already has the faults from decoding.
    fn add_violations(&self, dissection: &Dissection, message: &mut DecodedMessage) {
        let findings = dissection
            .id
            .map_or(&[][..], |id| self.analysis.engine().log.items_of(id));
        for finding in findings.iter().filter(|finding| finding.rule.violation.is_some()) {
            let mut text = String::new();
            self.analysis.write_finding(finding, &mut text);
            message.add(Diagnostic::new(
                Severity::Error,
                finding.rule.info.name,
                finding.range,
                text,
            ));
        }
    }

    fn next_pdu<'a>(&mut self, captured: &'a [u8], length: usize, sender: Side) -> Pdu<'a> {
        self.frame += 1;
        Pdu {
            captured,
            length: length as u32,
            frame: FrameRef {
                frame: self.frame,
                time: Timestamp(0),
            },
            connection: self.connection,
            sender,
            server: Some(SERVER),
            is_stray: false,
            wanted_records: || RecordsWanted::All,
        }
    }

    /// Gives the analysis a request of which only the start was captured, so that nothing is assumed about its body.
    fn add_missing_request(&mut self, ApiVersion { key, version }: ApiVersion, correlation_id: &[u8]) {
        const SIZE: u32 = 100;
        let start = [
            &SIZE.to_be_bytes()[..],
            &key.to_be_bytes(),
            &version.to_be_bytes(),
            correlation_id,
        ]
        .concat();
        let pdu = self.next_pdu(&start, PREFIX_LENGTH + SIZE as usize, CLIENT);
        self.analysis.expect_sasl_token(self.connection, false);
        self.analysis.dissect(&pdu, Pass::First, &mut self.tape);
    }

    /// Adds the reason why a message has no body, if its bytes have no fault that says so.
    fn explain_undecoded(&self, dissection: &Dissection, bytes: &[u8], message: &mut DecodedMessage) {
        let error = |rule, range, text: &str| Diagnostic::new(Severity::Error, rule, range, text.to_owned());
        if message.kind == DecodedKind::Unknown {
            let text = if message.size == 0 {
                "The input is empty"
            } else if self.frame == 1 && self.options.response_api.is_none() {
                "These bytes are not a request. A response needs its request before it, or its API and version \
                 (--api NAME --api-version N). For a damaged request, add --request, and for a part of a message --part"
            } else {
                "These bytes are neither a request nor the response to one. Check the sizes before them"
            };
            message.add(error("not_a_message", ByteRange::WHOLE_PDU, text));
            return;
        }
        if dissection.body.is_some() || message.kind == DecodedKind::SaslToken || !message.diagnostics.is_empty() {
            return;
        }
        let Some(ApiVersion { key, version }) = dissection.api else {
            let id = guess::first_i32(&bytes[PREFIX_LENGTH..]).unwrap_or_default();
            let text = format!("correlation_id: no request before this response is waiting with the id {id}");
            message.add(error("unknown_correlation_id", ByteRange { at: 4, len: 4 }, &text));
            return;
        };
        let text = format!("API key {key} v{version} is unknown: the body is not checked");
        if schema::api(key).is_none_or(|api| !api.versions().contains(version)) {
            message.add_unchecked(Diagnostic::new(
                Severity::Warn,
                "unknown_api",
                ByteRange::WHOLE_PDU,
                text,
            ));
        }
    }
}

/// Adds a diagnostic if the message only fits with another version of its header. `content` follows the size prefix.
fn suspect_header(dissection: &Dissection, content: &[u8], message: &mut DecodedMessage) {
    let (Some(api), DecodedKind::Request | DecodedKind::Response) = (dissection.api, message.kind) else {
        return;
    };
    if message.diagnostics.is_empty() {
        return;
    }
    let Some(other) = guess::other_header(content, dissection.direction, api) else {
        return;
    };
    let (_, expected) = header::spec_and_version(dissection.direction, api.key, api.version);
    let difference = match (dissection.direction, other.version) {
        (Direction::Request, 0) => "has no client id",
        (Direction::Request, 1) if expected == 0 => "has a client id",
        _ if other.version < expected => "has no tagged fields",
        _ => "ends with tagged fields",
    };
    let text = format!(
        "The header seems to be v{}, which {difference}: with that, the body fits exactly. This API version needs header \
         v{expected}",
        other.version
    );
    // A single byte too many is tolerated, and may as well be at the end.
    let severity = if other.has_one_byte_more {
        Severity::Warn
    } else {
        Severity::Error
    };
    let range = ByteRange {
        at: PREFIX_LENGTH as u32,
        len: other.size,
    };
    message.add(Diagnostic::new(severity, "wrong_header_version", range, text));
    // The other diagnostics follow from this one.
    message.diagnostics.rotate_right(1);
}

/// The diagnostic for a size prefix that promises more bytes than the input has.
fn missing_bytes(size: usize, present: usize) -> Diagnostic {
    let mut text = format!("size: is {size}, but only {present} bytes follow, so the receiver would wait for more");
    if size == present + PREFIX_LENGTH {
        text.push_str(". The size must not count its own 4 bytes");
    }
    Diagnostic::new(Severity::Error, "missing_bytes", ByteRange { at: 0, len: 4 }, text)
}
