//! Tests that an extract has none of the names and addresses of its source, unless the user keeps them.

use std::collections::{BTreeSet, HashSet};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_capture::{ExtractTarget, PduObserver, ReadStep, Reader, report_from};
use kraft_net::DnsMessage;
use kraft_protocol::bytes::{FieldValue, Tape, TapeEvent, payload};
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::redact::is_harmless;
use kraft_protocol::schema::{self, FieldStyle};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{bundled, in_parallel, name, sample, whole_corpus};
use kraft_testing::extracts::{BothExtracts, extract, of_client};
use kraft_testing::frames::frames_in;
use kraft_testing::produce;
use kraft_testing::recordings::{problem_rules, read_capture};

/// Shorter names are found in any file by chance.
const MIN_LENGTH: usize = 5;

/// All strings and addresses of the messages, and their bytes after decryption and decompression.
#[derive(Default)]
struct Content {
    texts: BTreeSet<String>,
    plain: Vec<u8>,
}

impl PduObserver for Content {
    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        self.plain.extend(pdu.captured);
        let state = analysis.state();
        let connection = state.connection(pdu.connection);
        let hosts = connection.endpoints.iter().map(|endpoint| endpoint.host);
        let names = hosts.chain(connection.session.user).map(|name| state.names.bytes(name));
        self.texts
            .extend(names.map(|name| String::from_utf8_lossy(&name).into_owned()));

        let mut sources = vec![pdu.captured];
        for event in tape.events() {
            let source = sources[sources.len() - 1];
            match *event {
                TapeEvent::Open { .. } => sources.push(source),
                TapeEvent::Close => drop(sources.pop()),
                TapeEvent::Buffer { number, .. } => {
                    self.plain.extend(tape.buffer(number));
                    sources.pop();
                    sources.push(tape.buffer(number));
                }
                TapeEvent::Leaf {
                    field,
                    at,
                    len,
                    value: FieldValue::Text { prefix },
                } => {
                    let text = String::from_utf8_lossy(payload(source, at, len, prefix));
                    let is_config = schema::field(field).is_some_and(|field| field.style == FieldStyle::Config);
                    if !(dissection.is_malformed || (is_config && text.parse::<f64>().is_ok())) {
                        self.texts.insert(text.into_owned());
                    }
                }
                TapeEvent::Leaf { .. } | TapeEvent::Fault { .. } => {}
            }
        }
    }

    fn on_dns(&mut self, _: u32, message: &[u8], _: [IpAddr; 2]) {
        let Some(message) = DnsMessage::parse(message) else {
            return;
        };
        self.texts.insert(String::from_utf8_lossy(&message.name).into_owned());
        self.texts.extend(message.addresses.iter().map(IpAddr::to_string));
    }

    fn wanted_records(&self) -> fn() -> RecordsWanted {
        || RecordsWanted::All
    }
}

/// The name at the start of `bytes`, if they begin like the extension `server_name`, or like the common name, the organization
/// or the unit in a certificate. This search shares no code with the parsers of the extract.
fn tls_name(bytes: &[u8]) -> Option<String> {
    let name = match *bytes {
        [0, 0, 0, extension, 0, list, 0, 0, length, ref rest @ ..]
            if extension.checked_sub(5) == Some(length) && list == length + 3 =>
        {
            rest.get(..length.into())?
        }
        [
            0x06,
            0x03,
            0x55,
            0x04,
            3 | 10 | 11,
            0x0c | 0x13,
            length @ ..0x80,
            ref rest @ ..,
        ] => rest.get(..length.into())?,
        _ => return None,
    };
    let name = std::str::from_utf8(name).ok()?;
    (!name.contains(char::is_control)).then(|| name.to_owned())
}

fn content_of(capture: &[u8]) -> Option<Content> {
    let content = Content {
        texts: (0..capture.len()).filter_map(|at| tls_name(&capture[at..])).collect(),
        plain: Vec::new(),
    };
    let mut pipeline = Reader::new().stream("", capture).observe(content).ok()?;
    while pipeline.step() != ReadStep::End {}
    Some(pipeline.processor.sink.observer)
}

/// The strings and addresses of a capture that are still in its extract, although they have more than Kafka's own words.
fn leaks(reader: fn() -> Reader<'static>, capture: &Path) -> Vec<String> {
    /// A name with one short word to replace may by chance equal the replacement of another name, but not in each extract.
    const MAX_EXTRACTS: usize = 12;
    /// Confluent's serializers choose this name, not their users. It stays, because it shows how a record names its schema.
    const SCHEMA_HEADER: &str = "__value_schema_id";

    let Some(Content { mut texts, .. }) = content_of(&read_capture(capture)) else {
        return Vec::new();
    };
    texts.retain(|text| text.len() >= MIN_LENGTH && !is_harmless(text) && text != SCHEMA_HEADER);
    for _ in 0..MAX_EXTRACTS {
        if !texts.is_empty() {
            texts = texts_in_extract(reader(), capture, &texts);
        }
    }
    Vec::from_iter(texts)
}

/// Those of some texts that a new extract of a capture has.
fn texts_in_extract(reader: Reader, capture: &Path, texts: &BTreeSet<String>) -> BTreeSet<String> {
    let mut written = Vec::new();
    let extract = reader.file(capture).extract(&ExtractTarget::All, &mut written);
    extract.expect("it is a capture");
    let content = content_of(&written).expect("the extract is a capture");
    // The comment of the file precedes its first interface.
    let header_length = u32::from_le_bytes(written[4..8].try_into().expect("it has a header"));
    let bytes = [&written[header_length as usize..], &content.plain].concat();

    let starts: HashSet<&[u8]> = texts.iter().map(|text| &text.as_bytes()[..MIN_LENGTH]).collect();
    let candidates =
        (0..bytes.len()).filter(|at| bytes.get(*at..at + MIN_LENGTH).is_some_and(|it| starts.contains(it)));
    let places = Vec::from_iter(candidates);
    let is_there = |text: &&String| {
        let is_word = |at: &usize| {
            // `proto` is a name, and `protocol` is one of Kafka's words.
            let rest = bytes[*at..].strip_prefix(text.as_bytes());
            rest.is_some_and(|rest| text.len() > MIN_LENGTH || !rest.first().is_some_and(u8::is_ascii_lowercase))
        };
        content.texts.contains(*text) || (text.parse::<IpAddr>().is_err() && places.iter().any(is_word))
    };
    texts.iter().filter(is_there).cloned().collect()
}

#[test]
fn no_name_or_address_of_a_bundled_capture_is_in_its_extract() {
    let found = in_parallel(&sample(whole_corpus(), 2), |capture| {
        let leaks = leaks(Reader::new, capture);
        Vec::from_iter(leaks.iter().map(|text| format!("{}: {text}", name(capture))))
    });
    assert_eq!(found.concat(), [""; 0]);
}

#[test]
fn with_keep_names_the_same_search_finds_names_and_addresses_but_no_other_text() {
    let found = leaks(|| Reader::new().keep_names(), &bundled("limit-lowered.pcap.zst"));
    for name in ["basket", "carts", "ops-admin", "10.71.0.1"] {
        assert!(found.iter().any(|text| text == name), "{name} is not in {found:?}");
    }
    assert!(
        !found.iter().any(|text| text == "q1Sh-9_ISia_zwGINzRvyQ"),
        "the cluster id stays"
    );
}

#[test]
fn the_search_has_the_names_of_dns_and_of_tls_handshakes() {
    for (capture, name) in [
        ("dns-blocked.pcap", "controller-1.kafka.prod.svc.cluster.local"),
        ("tls12-kafka-3.9.pcapng", "kraft.example.test"),
    ] {
        let texts = content_of(&read_capture(bundled(capture)))
            .expect("it is a capture")
            .texts;
        assert!(texts.contains(name), "{name} is not in {texts:?}");
    }
}

#[test]
fn a_selected_name_stays_and_no_other_does() {
    let (_, _, written) = extract(bundled("limit-lowered.pcap.zst"), &of_client("basket"));
    let text = written.to_string();
    assert!(
        text.contains("A batch from basket is too large") && !text.contains("carts"),
        "{text}"
    );
}

#[test]
fn a_user_only_stays_with_keep_names_once_it_has_authenticated() {
    let capture = read_capture("captures/faults/problem-wrong-password.pcap");
    let rename = |bytes: &mut Vec<u8>, old: &[u8], new: &[u8]| {
        while let Some(at) = bytes.windows(old.len()).position(|window| window == old) {
            bytes[at..at + old.len()].copy_from_slice(new);
        }
    };
    let mut renamed = capture;
    rename(&mut renamed, b"\0broker-1\0", b"\0margaret\0");
    rename(&mut renamed, b"\0broker-2\0", b"\0mistyped\0");
    let extracts = BothExtracts::with_names(&renamed);
    extracts.assert_kept("margaret");
    extracts.assert_overwritten("mistyped");
}

#[test]
fn nothing_stays_of_a_user_that_never_authenticates() {
    let capture = read_capture("captures/faults/problem-wrong-password.pcap");
    let extracts = BothExtracts::of(&capture);
    extracts.assert_kept(b"\0broker-1\0");
    extracts.assert_overwritten(b"\0broker-2\0");
    let user = extracts.made_up("broker-2");
    assert!(user.bytes().all(|byte| byte.is_ascii_lowercase()), "{user}");
    let report = report_from(&extracts.redacted[..])
        .expect("it is a capture")
        .to_string();
    assert!(report.contains(&format!("SASL user {user} failed")), "{report}");
}

#[test]
fn other_traffic_is_left_out_but_the_capture_lasts_as_long() {
    let mut writer = CaptureWriter::new();
    let mut kafka = writer.open(40_000, 9092);
    writer.send(&mut kafka, End::Client, &produce::request(9, 0, "web", 10));
    writer.send(&mut kafka, End::Server, &produce::result(9, 0, 0, 0));
    writer.send(&mut kafka, End::Client, &produce::request(9, 1, "web", 10));
    writer.send(&mut kafka, End::Server, b"");
    let mut web = writer.open(40_001, 80);
    for _ in 0..120 {
        writer.pause(Duration::from_secs(1));
        writer.send(&mut web, End::Client, b"GET / HTTP/1.1\r\n\r\n");
    }
    let capture = writer.finish();

    let extracts = BothExtracts::of(&capture);
    extracts.assert_overwritten("GET /");
    let [old, new] = [&capture, &extracts.redacted].map(|bytes| report_from(&bytes[..]).expect("it is a capture"));
    assert_eq!(new.capture.frames as usize, frames_in(&capture).len() - 123 + 1);
    assert_eq!(
        (problem_rules(&new), new.capture.end),
        (problem_rules(&old), old.capture.end)
    );
    assert!(new.not_read.is_empty() && !old.problems.is_empty(), "{new}");
}
