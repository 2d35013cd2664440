//! Tests that the messages of the library have the same names and values as tshark.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::catch_unwind;
use std::path::Path;

use kraft_export::Message;
use kraft_protocol::object_tree::Value;
use kraft_protocol::util::text::rfc4122;
use kraft_testing::captured::as_pdu;
use kraft_testing::corpus::{in_parallel, name};
use kraft_testing::dissection::{DissectedCapture, dissect_capture};

use super::tshark::{UNFRAMED, comparable_captures, hex, two_pass_pdus};
use crate::harness::pdml::{self, Item, Pdus};
use crate::harness::tshark::tshark;

/// Fields that only a second pass can add.
const SECOND_PASS_FIELDS: [&str; 3] = ["kraft.response_in", "kraft.occurrences", "kraft.last_occurrence"];

#[test]
#[ignore = "slow"]
fn messages_have_the_fields_of_the_protocol_tree() {
    in_parallel(&comparable_captures(), |capture| {
        // The shared trees are those of a second pass, so the messages are, too.
        let DissectedCapture { pdus, analysis } = dissect_capture(capture);
        let library = pdus
            .iter()
            .map(|pdu| Message::from_pdu(&pdu.dissection, &as_pdu(&pdu.captured), &pdu.tape, &analysis));
        compare(name(capture), library, &two_pass_pdus(capture));
    });
}

#[test]
#[ignore = "slow"]
fn first_pass_messages_have_the_fields_of_a_single_pass() {
    // Every message of every API, and real clusters.
    for capture in [
        "kafka/all-4.4.pcap",
        "kafka/old-3.9.pcap",
        "versions/codecs-kafka-4.4.pcap",
        "versions/log-kafka-3.9.pcap",
        "records/coordinators.pcap",
    ] {
        let file = tshark().readable_copy(&Path::new("captures").join(capture));

        let trees = pdml::pdus(&tshark().run(&[&["-r", &file, "-Y", "kraft"][..], &pdml::KRAFT_ONLY].concat()));
        compare(capture, messages(capture), &trees);
    }
}

#[test]
#[ignore = "slow"]
fn unlisted_fields_have_the_values_of_tshark() {
    const MARKS: [&str; 3] = ["kraft.request", "kraft.response", "kraft.malformed"];
    for capture in [
        "records/shop.pcap",
        "records/coordinators.pcap",
        "kafka/all-4.4.pcap",
        "kafka/old-3.9.pcap",
    ] {
        let file = tshark().readable_copy(&Path::new("captures").join(capture));
        let mut fields = vec!["-eframe.number", "-ekraft.topic_name", "-ekraft.time_ms"];
        fields.extend(MARKS.iter().flat_map(|mark| ["-e", mark]));
        let json = tshark().run(&[&["-r", &file, "-Tjson"][..], &fields].concat());
        let packets: Vec<serde_json::Value> = serde_json::from_str(&json).expect("tshark prints JSON");
        let all: Vec<Message> = messages(capture).collect();
        assert!(all.iter().any(|message| message.has("kraft.topic_name")), "{capture}");

        for (frame, packet) in (1..).zip(&packets) {
            let plugin = |name: &str| packet["_source"]["layers"][name].as_array().into_iter().flatten();
            let in_frame = all.iter().filter(|message| message.frame() == frame);
            let library = |name| in_frame.clone().flat_map(move |message| message.values(name));
            // Some versions of tshark leave out empty strings.
            let ours = library("kraft.topic_name")
                .filter_map(Value::as_str)
                .filter(|topic| !topic.is_empty());
            let theirs = plugin("kraft.topic_name")
                .filter_map(serde_json::Value::as_str)
                .filter(|topic| !topic.is_empty());
            assert_eq!(Vec::from_iter(ours), Vec::from_iter(theirs), "{capture}, frame {frame}");
            let ours = library("kraft.time_ms").map(Value::to_string);
            let theirs = plugin("kraft.time_ms").filter_map(serde_json::Value::as_str);
            assert_eq!(Vec::from_iter(ours), Vec::from_iter(theirs), "{capture}, frame {frame}");
            for mark in MARKS {
                assert_eq!(
                    library(mark).count(),
                    plugin(mark).count(),
                    "{mark} in {capture}, frame {frame}"
                );
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn messages_know_every_name_of_the_plugin() {
    let message = messages("faults/errors-v4.pcap")
        .next()
        .expect("the capture should have messages");
    let fields = tshark().run(&["-G", "fields"]);
    let names = fields
        .lines()
        .filter_map(|line| line.strip_prefix("F\t")?.split('\t').nth(1));
    let names = names.filter(|name| name.starts_with("kraft."));
    let is_unknown = |name: &&str| {
        let panic = catch_unwind(|| message.has(name)).err();
        panic.is_some_and(|payload| {
            payload
                .downcast_ref::<String>()
                .expect("the panic payload should be a String")
                .contains("is no filter name")
        })
    };
    assert_eq!(
        names.filter(is_unknown).collect::<Vec<_>>(),
        ["kraft.expert.internal_error"]
    );
}

fn messages(capture: &str) -> kraft::Messages<'static> {
    kraft::messages(Path::new("captures").join(capture)).expect("the bundled capture should be readable")
}

/// Asserts that each message has the values of its tree, apart from [`SECOND_PASS_FIELDS`].
fn compare(capture: &str, mut messages: impl Iterator<Item = Message>, trees: &Pdus) {
    let is_compared = |name: &&str| !SECOND_PASS_FIELDS.contains(name);
    for (frame, items) in trees
        .iter()
        .flat_map(|(frame, trees)| trees.iter().map(move |items| (*frame, items)))
    {
        // The offline reader does not report the bytes between PDUs.
        if items.iter().any(|item| item.filter == UNFRAMED) {
            continue;
        }
        let message = messages
            .next()
            .unwrap_or_else(|| panic!("{capture}: no message in frame {frame}"));
        assert_eq!(message.frame(), frame, "{capture}");
        let library = by_name(message.fields());
        let plugin = by_name(items.iter().map(|Item { filter, show, .. }| (&**filter, &**show)));
        for name in library
            .keys()
            .chain(plugin.keys())
            .copied()
            .filter(is_compared)
            .collect::<BTreeSet<_>>()
        {
            let library = library.get(name).map_or(&[][..], Vec::as_slice);
            let plugin = plugin.get(name).map_or(&[][..], Vec::as_slice);
            assert!(
                agree(name, library, plugin),
                "{capture}, {message}: {name} is {library:?}, but in tshark {plugin:?}"
            );
        }
    }
    assert_eq!(messages.next(), None, "{capture}");
}

fn by_name<'a, T>(fields: impl Iterator<Item = (&'a str, T)>) -> BTreeMap<&'a str, Vec<T>> {
    let mut values = BTreeMap::<_, Vec<T>>::new();
    for (name, value) in fields {
        values.entry(name).or_default().push(value);
    }
    values
}

fn agree(name: &str, library: &[&Value], plugin: &[&str]) -> bool {
    if library.len() != plugin.len() {
        return false;
    }
    // A visible tree has each finding at its field, so evidence links and remedies are in a different order.
    if name == "kraft.evidence" || name == "kraft.remedy" {
        return library.iter().all(|value| {
            let shown = plugin.iter().filter(|shown| is_shown_as(value, shown));
            shown.count() == library.iter().filter(|other| *other == value).count()
        });
    }
    library
        .iter()
        .zip(plugin)
        .all(|(value, shown)| is_shown_as(value, shown))
}

fn is_shown_as(value: &Value, shown: &str) -> bool {
    match value {
        Value::Int { number, .. } => shown.parse() == Ok(*number) || shown == format!("{number:#010x}"),
        Value::Bool(flag) => shown == u8::from(*flag).to_string(),
        // Wireshark prints 15 digits.
        Value::Float(number) => shown
            .parse::<f64>()
            .is_ok_and(|shown| format!("{shown:.13e}") == format!("{number:.13e}")),
        // Wireshark writes control characters in its own way.
        Value::Text(text) => text == shown || text.contains(char::is_control),
        Value::Bytes(bytes) => shown == hex(bytes),
        Value::Uuid(id) => *shown == *rfc4122(*id),
        _ => shown.is_empty(),
    }
}
