//! End-to-end test: a real tshark loads the plugin and shows the same items as the decoder alone.

use std::borrow::Cow;
use std::fmt::Write;
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};

use kraft_analysis::{Analysis, REPEATED_FIELDS};
use kraft_diagnosis::{Evidence, ExpertItem};
use kraft_net::NamedBroker;
use kraft_protocol::bytes::{ByteRange, FieldId, FieldValue, TapeEvent, contains_hidden, node_events, payload};
use kraft_protocol::decode::sasl::{self, TokenInfo};
use kraft_protocol::decode::{METADATA_TOPIC, METADATA_TOPIC_ID};
use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::schema::{self, ApiVersion, FieldSpec, FieldStyle, FieldType, FilterType};
use kraft_protocol::util::{Direction, TimeDelta, text};
use kraft_testing::corpus::{captures, in_parallel, name, sample};
use kraft_testing::dissection::{BAD_SIZE_PREFIX_CAPTURE, DissectedCapture, DissectedPdu, dissect_capture};

use crate::harness::pdml::{self, Item, Pdus};
use crate::harness::tshark::{minor_version, stdout_and_stderr, tshark};
use crate::harness::tshark_output::{remedy_lines, two_pass_output};

/// Name fragments of the captures whose dissection depends heavily on earlier frames.
const WITH_STATE: [&str; 6] = ["kafka", "problem", "correlation", "seg-", "tcp-", "duplicate"];
/// A connection that begins with an invalid size prefix is only decoded with Decode As.
const DECODE_AS: [&str; 2] = ["-d", "tcp.port==9093,kraft"];

/// The options with which tshark finds the same PDUs as the offline reader.
fn options(capture: &Path) -> &'static [&'static str] {
    match name(capture) {
        BAD_SIZE_PREFIX_CAPTURE => &DECODE_AS,
        _ => &[],
    }
}

fn shown(capture: &Path, options: &[&str]) -> Pdus {
    pdml::pdus(&tshark().run(&[options, &["-r", &tshark().readable_copy(capture)], &pdml::KRAFT_ONLY].concat()))
}

pub(super) fn two_pass_pdus(capture: &Path) -> Cow<'static, Pdus> {
    match options(capture) {
        [] => Cow::Borrowed(&two_pass_output(capture).pdus),
        options => Cow::Owned(shown(capture, &[&["-2"], options].concat())),
    }
}

/// The expert item for bytes after framing was lost.
pub(super) const UNFRAMED: &str = "kraft.expert.unframed";

/// Returns the captures whose trees are compared. Excludes the one with a gap, where tshark drops a message that the
/// offline reader keeps, and the client captures, which would take too long.
pub(super) fn comparable_captures() -> Vec<PathBuf> {
    captures()
        .into_iter()
        .filter(|path| name(path) != "tcp-lost-segment.pcap" && !name(path).starts_with("client"))
        .collect()
}

#[test]
#[ignore = "slow"]
fn the_protocol_tree_agrees_with_the_tape() {
    let mismatches = in_parallel(&comparable_captures(), |capture| {
        let tree = two_pass_pdus(capture);
        let mut expected = Pdus::new();
        let DissectedCapture { pdus, analysis } = dissect_capture(capture);
        for dissected in &pdus {
            expected
                .entry(dissected.captured.frame)
                .or_default()
                .push(ExpectedTree::items(dissected, &analysis));
        }
        let frames = expected
            .keys()
            .chain(tree.keys())
            .collect::<std::collections::BTreeSet<_>>();
        let differences = frames.into_iter().filter_map(|frame| {
            let [expected_items, actual_items] =
                [&expected, &tree].map(|pdus| pdus.get(frame).map_or(&[][..], Vec::as_slice));
            difference(expected_items, actual_items).map(|detail| format!("{} frame {frame}: {detail}", name(capture)))
        });
        differences.collect::<Vec<_>>()
    });
    let mismatches = mismatches.concat();
    assert!(
        mismatches.is_empty(),
        "{} frames differ:\n{}",
        mismatches.len(),
        mismatches[..mismatches.len().min(20)].join("\n")
    );
}

#[test]
#[ignore = "slow"]
fn one_pass_shows_the_same_trees_as_two() {
    let has_state = |path: &PathBuf| WITH_STATE.iter().any(|part| name(path).contains(part));
    let captures = sample(captures().into_iter().filter(has_state).collect(), 2);
    in_parallel(&captures, |capture| {
        let mut two = two_pass_pdus(capture).into_owned();
        let mut one = shown(capture, options(capture));
        // Response links, topic names with their evidence, occurrences, assigned offsets and whether a request is idle
        // can depend on later frames.
        const SECOND_PASS_FIELDS: [&str; 5] = [
            "kraft.response_in",
            "kraft.topic",
            "kraft.evidence",
            "kraft.occurrences",
            "kraft.last_occurrence",
        ];
        for pdu in one.values_mut().chain(two.values_mut()).flatten() {
            pdu.retain(|item| item.len > 0 || !SECOND_PASS_FIELDS.contains(&&*item.filter));
            if pdu.iter().all(|item| item.filter != "kraft.response_to") {
                pdu.retain(|item| item.filter != "kraft.idle");
            }
            if pdu.iter().any(|item| item.filter == "kraft.topic_id") {
                for partition in pdu.iter_mut().filter(|item| item.filter == "kraft.topic_partition") {
                    partition.show.drain(..partition.show.rfind('-').unwrap_or(0));
                }
            }
            if pdu.iter().any(|item| item.filter == "kraft.acks") {
                pdu.retain(|item| item.filter != "kraft.record.offset");
            }
        }
        assert!(one == two, "{}", name(capture));
    });
}

#[test]
fn a_tshark_that_fails_is_noticed() {
    let file = tshark().readable_copy(Path::new("captures/faults/errors-v4.pcap"));
    let output = tshark().try_run(&["-r", &file, "-Y", "kraft.no_such_field"]);
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("kraft.no_such_field"),
        "{output:?}"
    );
    assert!(catch_unwind(|| stdout_and_stderr(output, &[])).is_err());
}

#[test]
fn the_info_column_describes_the_message() {
    let capture = captures()
        .into_iter()
        .find(|path| name(path) == "errors-v4.pcap")
        .expect("the capture should exist");
    let columns = ["-T", "fields", "-e", "_ws.col.Protocol", "-e", "_ws.col.Info"];
    let file = tshark().readable_copy(&capture);
    let text = tshark().run(&[&["-r", &file, "-Y", "kraft.api_key == 62"], &columns[..]].concat());
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(
        lines[0],
        "KRaft\tBrokerRegistration v4 Request, broker 4, cluster 3iGUV1m1HTdSD1vw6s_3qA, \
         PLAINTEXT://broker-4.kafka-headless.streaming.svc.cluster.local:9092 (PLAINTEXT) and 2 more listeners"
    );
    assert_eq!(
        lines[1],
        "KRaft\tBrokerRegistration v4 Response, DUPLICATE_BROKER_REGISTRATION (101): node.id 4 is taken"
    );
    assert!(
        lines
            .iter()
            .any(|line| line.starts_with("KRaft\tBrokerRegistration v4 Response, epoch ")),
        "{text}"
    );
}

/// From 4.6 on, Wireshark can show a field in a column with the same details as in the tree.
#[test]
fn a_column_with_details_shows_both_forms_of_an_id() {
    let capture = captures()
        .into_iter()
        .find(|path| name(path) == "v4-kafka-3.9.pcap")
        .expect("the capture should exist");
    let file = tshark().readable_copy(&capture);
    let column = "gui.column.format:\"Process\",\"%Cus:kraft.incarnation_id:0:D\"";
    let text = tshark().run(&["-r", &file, "-Y", "kraft.incarnation_id", "-o", column]);
    let first = text.lines().next().map(str::trim);
    let details = if *minor_version(&tshark().run(&["--version"])) >= *"4.6" {
        " (iMTeYHbzSR-qG8-v6TG2Qw)"
    } else {
        ""
    };
    assert_eq!(first, Some(&*format!("88c4de60-76f3-491f-aa1b-cfafe931b643{details}")));
}

/// Builds the protocol tree items that a PDU is expected to have.
struct ExpectedTree<'a> {
    dissected: &'a DissectedPdu,
    analysis: &'a Analysis,
    findings: &'a [ExpertItem],
    /// For each open node, the buffer that its offsets refer to.
    open: Vec<&'a [u8]>,
    /// The depth at which offsets begin to refer to a decompressed buffer.
    decompressed_depth: Option<usize>,
    items: Vec<Item>,
}

impl<'a> ExpectedTree<'a> {
    /// Returns the expected items of a PDU, including generated items and expert items.
    fn items(dissected: &'a DissectedPdu, analysis: &'a Analysis) -> Vec<Item> {
        let findings = dissected
            .dissection
            .id
            .map(|id| analysis.engine().log.items_of(id))
            .unwrap_or_default();
        let mut tree = ExpectedTree {
            dissected,
            analysis,
            findings,
            open: vec![&dissected.captured.bytes],
            decompressed_depth: None,
            items: Vec::new(),
        };
        let events = dissected.tape.events();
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
                    let spec = schema::field(field).expect("a field of the schema");
                    if spec.filter.is_some() {
                        tree.add_node(spec, at, len, prefix, count, node_events(&events[i..]));
                    }
                    if !field.is_root() {
                        tree.add_findings_at(ByteRange { at, len });
                    }
                    tree.open.push(tree.current_buffer());
                }
                TapeEvent::Leaf { field, at, len, value } => {
                    if tree.add_leaf(field, at, len, value) {
                        tree.add_findings_at(ByteRange { at, len });
                    }
                }
                TapeEvent::Fault { fault, .. } => {
                    let filter = format!("kraft.expert.{}", fault.expert_info().name);
                    tree.add(&filter, 0, 0, String::new());
                }
                TapeEvent::Buffer { number, .. } => {
                    *tree.open.last_mut().expect("a node should be open") = dissected.tape.buffer(number);
                    tree.decompressed_depth.get_or_insert(tree.open.len());
                }
                TapeEvent::Close => {
                    tree.open.pop();
                    if tree.decompressed_depth.is_some_and(|depth| depth > tree.open.len()) {
                        tree.decompressed_depth = None;
                    }
                }
            }
        }
        tree.items.extend(generated_items(dissected, analysis));
        let links = tree.findings.iter().filter_map(|finding| link(finding, analysis));
        tree.items.extend(links.collect::<Vec<_>>());
        tree.add_findings_at(ByteRange::WHOLE_PDU);
        tree.items
    }

    fn current_buffer(&self) -> &'a [u8] {
        self.open.last().expect("the PDU is open")
    }

    fn add(&mut self, filter: &str, at: u32, len: u32, show: String) {
        self.items.push(Item {
            is_decompressed: self.decompressed_depth.is_some(),
            ..item(filter, at, len, show)
        });
    }

    fn add_findings_at(&mut self, place: ByteRange) {
        let at_place = self.findings.iter().filter(|finding| finding.range == place);
        self.items
            .extend(at_place.flat_map(|finding| finding_items(finding, self.analysis)));
    }

    fn add_node(&mut self, field: &FieldSpec, at: u32, len: u32, prefix: u8, count: u32, node: &[TapeEvent]) {
        let skipped = self.add_length(field, at, len, prefix);
        let (len, show) = match field.kind {
            _ if filter_of(field) == "kraft.topic_partition" => (len, ESCAPED.to_owned()),
            FieldType::Struct(_) => (if field.style == FieldStyle::Derived { 0 } else { len }, String::new()),
            FieldType::Bytes | FieldType::Records if contains_hidden(node) => (len, String::new()),
            FieldType::Bytes | FieldType::Records => (len, hex(payload(self.current_buffer(), at, len, prefix))),
            _ => (len, count.to_string()),
        };
        self.add(filter_of(field), at + skipped, len - skipped, show);
    }

    /// Adds the item of the length prefix, if the field is a key or value of a record. Returns the size of that item.
    fn add_length(&mut self, field: &FieldSpec, at: u32, len: u32, prefix: u8) -> u32 {
        let filter = filter_of(field).replace("record_set", "record");
        let is_payload = matches!(
            filter.rsplit_once('.'),
            Some(("kraft.record" | "kraft.record_header", "key" | "value"))
        );
        if !is_payload {
            return 0;
        }
        let prefix = u32::from(prefix);
        let is_null = prefix == 0;
        let length = if is_null { -1 } else { i64::from(len - prefix) };
        self.add(&format!("{filter}_length"), at, prefix, length.to_string());
        prefix
    }

    /// Adds the items of a leaf, and returns whether findings can be attached to it.
    fn add_leaf(&mut self, id: FieldId, at: u32, len: u32, value: FieldValue) -> bool {
        let field = schema::field(id).expect("a field of the schema");
        let filter = filter_of(field);
        let pdu = self.current_buffer();
        let bytes = payload(pdu, at, len, value.prefix());
        let skipped = self.add_length(field, at, len, value.prefix());
        let at = at + skipped;
        let len = if field.style == FieldStyle::Aspect {
            0
        } else {
            len - skipped
        };
        match value {
            FieldValue::Int(_) if matches!(field.kind, FieldType::Float64) => {
                self.add(filter, at, len, ESCAPED.to_owned());
            }
            FieldValue::Int(n)
                if field
                    .filter()
                    .is_some_and(|filter| filter.filter_type == FilterType::Crc) =>
            {
                self.add(filter, at, len, format!("{n:#010x}"));
            }
            FieldValue::Int(n) => {
                self.add(filter, at, len, n.to_string());
                self.add_repetition(id, n);
            }
            FieldValue::Bool(byte) => self.add(filter, at, len, u8::from(byte != 0).to_string()),
            FieldValue::Null => {
                let len = if matches!(field.kind, FieldType::Records) {
                    0
                } else {
                    len
                };
                self.add("kraft.null", at, len, String::new());
            }
            FieldValue::Text { .. } => self.add(filter, at, len, text(bytes)),
            FieldValue::Bytes { .. } => {
                let len = if bytes.is_empty() && matches!(field.kind, FieldType::Records) {
                    0
                } else {
                    len
                };
                self.add(filter, at, len, hex(bytes));
                if let Some(part @ ("key" | "value")) = filter.strip_prefix("kraft.record_set.") {
                    self.add(&format!("kraft.record.{part}"), at, len, hex(bytes));
                }
            }
            FieldValue::Hidden { .. } => {
                let is_named = field.style == FieldStyle::Secret || !matches!(field.kind, FieldType::String);
                self.add(if is_named { filter } else { "kraft.secret" }, at, len, String::new());
                if self.dissected.dissection.sasl_token_field() == Some(id) {
                    self.token(bytes);
                }
            }
            FieldValue::Uuid => self.uuid(field, at, bytes),
        }
        field.style != FieldStyle::Aspect
            && field.style != FieldStyle::Derived
            && !(len == 0 && matches!(value, FieldValue::Int(_)))
    }

    /// Adds a number again under its usual name, if this message has another one for it.
    fn add_repetition(&mut self, id: FieldId, number: i64) {
        if let Some((_, filter)) = REPEATED_FIELDS.iter().find(|(field, _)| *field == id) {
            self.add(filter.name(), 0, 0, number.to_string());
        }
    }

    fn uuid(&mut self, field: &FieldSpec, at: u32, bytes: &[u8]) {
        let id = bytes.try_into().expect("a UUID has 16 bytes");
        self.add(filter_of(field), at, 16, (*text::rfc4122(id)).into());
        self.add("kraft.uuid", at, 0, (*text::kafka_uuid(id)).into());
        if field.names != ValueNames::TopicIds {
            return;
        }
        let names = &self.analysis.state().names;
        match names.topic_name(id) {
            Some((name, source)) => {
                let name = String::from_utf8_lossy(&names.bytes(name)).into_owned();
                self.add("kraft.topic", 0, 0, name);
                let source = self
                    .analysis
                    .state()
                    .capture
                    .pdus
                    .frame_ref(source)
                    .expect("the PDU should have a frame");
                self.add("kraft.evidence", 0, 0, source.frame.to_string());
            }
            None if id == METADATA_TOPIC_ID => {
                self.add(
                    "kraft.topic",
                    0,
                    0,
                    String::from_utf8_lossy(METADATA_TOPIC).into_owned(),
                );
            }
            None => {}
        }
    }

    /// Adds the user name or error from a SASL token.
    fn token(&mut self, token: &[u8]) {
        match sasl::token_info(token) {
            Some(TokenInfo::User(user)) => self.add("kraft.sasl.user", 0, 0, text(user)),
            Some(TokenInfo::Error(error)) => self.add("kraft.sasl.error", 0, 0, text(error)),
            None => {}
        }
    }
}

fn filter_of(field: &FieldSpec) -> &'static str {
    field
        .filter()
        .map_or("", |filter| filter.name.to_str().expect("names are ASCII"))
}

/// Returns the items of a finding: the expert item, the evidence for its cause, and its occurrences.
fn finding_items(finding: &ExpertItem, analysis: &Analysis) -> Vec<Item> {
    let rule = finding.rule;
    let mut items = vec![item(&format!("kraft.expert.{}", rule.info.name), 0, 0, String::new())];
    let mut whole = String::new();
    analysis.write_finding(finding, &mut whole);
    let mut shown = String::new();
    analysis.write_expert_item(finding, &mut shown);
    if let Some((_, remedy)) = whole[shown.len()..].split_once(' ') {
        items.extend(
            remedy_lines(remedy)
                .into_iter()
                .map(|line| item("kraft.remedy", 0, 0, line)),
        );
    }
    if rule.evidence == Evidence::Cause
        && let Some(cause) = finding
            .evidence()
            .and_then(|id| analysis.state().capture.pdus.frame_ref(id))
    {
        items.push(item("kraft.evidence", 0, 0, cause.frame.to_string()));
    }
    if let Some(occurrences) = analysis.occurrences(finding) {
        items.push(item("kraft.occurrences", 0, 0, occurrences.count.to_string()));
        items.push(item("kraft.last_occurrence", 0, 0, occurrences.last.frame.to_string()));
    }
    items
}

/// Returns a finding's link to an earlier message of the same broker, if it has one.
fn link(finding: &ExpertItem, analysis: &Analysis) -> Option<Item> {
    let filter = match finding.rule.evidence {
        Evidence::RetryOf => "kraft.retry_of",
        Evidence::PreviousRegistration => "kraft.previous_registration",
        Evidence::Cause => return None,
    };
    Some(item(
        filter,
        0,
        0,
        analysis
            .state()
            .capture
            .pdus
            .frame_ref(finding.evidence()?)?
            .frame
            .to_string(),
    ))
}

/// Returns the generated items, which do not correspond to bytes of the PDU.
fn generated_items(dissected: &DissectedPdu, analysis: &Analysis) -> Vec<Item> {
    let dissection = &dissected.dissection;
    let mut items = Vec::new();
    if let (Direction::Response, Some(ApiVersion { key, version })) = (dissection.direction, dissection.api) {
        items.push(item("kraft.api_key", 0, 0, key.to_string()));
        items.push(item("kraft.api_version", 0, 0, version.to_string()));
        let pdus = &analysis.state().capture.pdus;
        if let Some(forwarded) = dissection.request.and_then(|request| pdus.forwarded_api(request)) {
            items.push(item("kraft.api_key", 0, 0, forwarded.key.to_string()));
            items.push(item("kraft.api_version", 0, 0, forwarded.version.to_string()));
        }
        let innermost_key = dissection.inner.map_or(key, |forwarded| forwarded.api.key);
        let names_broker = schema::api(innermost_key)
            .is_some_and(|api| api.request.root.children().iter().any(|field| field.name == "BrokerId"));
        let named = match dissection.id {
            Some(id) if names_broker => pdus.named_broker(id),
            _ => None,
        };
        if let Some(NamedBroker::Id(id)) = named {
            items.push(item("kraft.broker_id", 0, 0, id.to_string()));
        }
    }
    if let Some(counterpart) = dissection.counterpart {
        let link = match dissection.direction {
            Direction::Request => "kraft.response_in",
            Direction::Response => "kraft.response_to",
        };
        items.push(item(link, 0, 0, counterpart.frame.to_string()));
    }
    if let Some(TimeDelta(ns)) = dissection.response_time {
        let sign = if ns < 0 { "-" } else { "" };
        let ns = ns.unsigned_abs();
        let second = 1_000_000_000;
        items.push(item(
            "kraft.time",
            0,
            0,
            format!("{sign}{}.{:09}", ns / second, ns % second),
        ));
    }
    if let Some((queue, service)) = analysis
        .timing_of(dissection)
        .and_then(|timing| timing.queue_and_service)
    {
        items.push(item("kraft.queue_time", 0, 0, format!("{:.9}", queue.as_secs_f64())));
        items.push(item(
            "kraft.service_time",
            0,
            0,
            format!("{:.9}", service.as_secs_f64()),
        ));
    }
    items
}

fn item(filter: &str, at: u32, len: u32, show: String) -> Item {
    Item {
        filter: filter.to_owned(),
        at: if len == 0 { 0 } else { at },
        len,
        show,
        is_decompressed: false,
    }
}

/// A placeholder that matches any value. Used where Wireshark has its own format (control characters, floating point
/// numbers), and for values that another test covers.
const ESCAPED: &str = "(escaped)";

fn text(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes).into_owned();
    if text.contains(char::is_control) {
        ESCAPED.to_owned()
    } else {
        text
    }
}

pub(super) fn hex(bytes: &[u8]) -> String {
    let mut text = String::new();
    for byte in bytes {
        let _ = write!(text, "{byte:02x}:");
    }
    text.pop();
    text
}

/// Describes the first difference between the expected and the actual PDUs of a frame, if any.
fn difference(expected_items: &[Vec<Item>], actual_items: &[Vec<Item>]) -> Option<String> {
    // Unframed bytes are not PDUs, and the offline reader does not report them.
    let actual_items: Vec<_> = actual_items
        .iter()
        .filter(|items| items.iter().all(|item| item.filter != UNFRAMED))
        .collect();
    if expected_items.len() != actual_items.len() {
        return Some(format!("{} PDUs, not {}", actual_items.len(), expected_items.len()));
    }
    expected_items
        .iter()
        .zip(actual_items)
        .find_map(|(expected_items, actual_items)| {
            let [expected_items, actual_items] = [expected_items, actual_items].map(|items| {
                items
                    .iter()
                    .filter(|item| !is_tested_elsewhere(item))
                    .collect::<Vec<_>>()
            });
            let same = expected_items
                .iter()
                .zip(&actual_items)
                .take_while(|(expected_items, actual_items)| agree(expected_items, actual_items))
                .count();
            if same == expected_items.len().max(actual_items.len()) {
                return None;
            }
            Some(format!(
                "item {same}: should be {:?}, is {:?}",
                expected_items.get(same),
                actual_items.get(same)
            ))
        })
}

/// Returns whether an item is a generated one that other tests cover.
fn is_tested_elsewhere(item: &Item) -> bool {
    const NAMES: [&str; 7] = [
        "kraft.error",
        "kraft.idle",
        "kraft.topic_partition",
        "kraft.group_id",
        "kraft.transactional_id",
        "kraft.client_id",
        "kraft.fetch_lag",
    ];
    item.len == 0 && NAMES.contains(&&*item.filter)
}

fn agree(expected_items: &Item, actual_items: &Item) -> bool {
    let show = if expected_items.show == ESCAPED {
        &actual_items.show
    } else {
        &expected_items.show
    };
    // Wireshark has its own offsets for decompressed buffers.
    let at = if expected_items.is_decompressed {
        actual_items.at
    } else {
        expected_items.at
    };
    (&expected_items.filter, at, expected_items.len, show)
        == (
            &actual_items.filter,
            actual_items.at,
            actual_items.len,
            &actual_items.show,
        )
}

#[test]
fn a_remedy_that_is_too_long_for_its_expert_item_is_shown_in_full_below_it() {
    let capture = tshark().readable_copy(&capture_named("problem-fast-restart.pcap"));
    let tree = tshark().run(&[
        "-r",
        &capture,
        "-O",
        "kraft",
        "-Y",
        "kraft.expert.duplicate_registration",
    ]);
    let below: Vec<&str> = tree
        .split("[Expert Info (Error/Response): Broker 1 has likely restarted]")
        .collect();
    let lines = below[1]
        .lines()
        .filter_map(|line| line.trim().strip_prefix("[Fix: ")?.strip_suffix(']'));
    let remedy = Vec::from_iter(lines).join(" ");
    assert!(remedy.starts_with("After a restart or a move, wait"), "{tree}");
    assert!(remedy.ends_with("keep its old ones, which may have records"), "{tree}");
    let by_filter = tshark().run(&["-r", &capture, "-Y", "kraft.remedy contains \"After a restart\""]);
    assert_eq!(by_filter.lines().count(), 4);
}

fn capture_named(file: &str) -> std::path::PathBuf {
    captures()
        .into_iter()
        .find(|path| name(path) == file)
        .expect("the capture should exist")
}

#[test]
fn expert_statistics_have_complete_texts() {
    let capture = capture_named("problem-fast-restart.pcap");
    let output = tshark().run(&["-q", "-z", "expert", "-r", &tshark().readable_copy(&capture)]);
    assert!(
        output.contains("   4   Response              KRaft  Broker 1 has likely restarted\n"),
        "{output}"
    );
    assert!(
        output.contains(" is this a restart after a crash, or a second broker?\n"),
        "{output}"
    );

    // This text has 206 of the 207 bytes that fit.
    let capture = capture_named("problem-wrong-password-3.3.pcap");
    let output = tshark().run(&["-q", "-z", "expert", "-r", &tshark().readable_copy(&capture)]);
    assert!(
        output.contains(" on both sides. The server says: Authentication failed: Invalid username or password\n"),
        "{output}"
    );
}

#[test]
fn a_broker_id_finds_both_directions() {
    let capture = captures()
        .into_iter()
        .find(|path| name(path) == "v4-kafka-3.9.pcap")
        .expect("the capture should exist");
    let file = tshark().readable_copy(&capture);
    let count = |filter: &str| tshark().run(&["-r", &file, "-Y", filter]).lines().count();
    // Fetched metadata records also contain broker IDs.
    let by_name = "kraft.broker_id == 2 and not kraft.record_batch";
    let requests = count(&format!("{by_name} and kraft.client_id and not kraft.response_to"));
    assert!(requests > 0);
    assert_eq!(count(&format!("{by_name} and kraft.response_to")), requests);
}
