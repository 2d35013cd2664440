//! Tests that the messages of the library have the same names and values as tshark.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::catch_unwind;
use std::path::Path;

use kraft::internals::bytes::text::rfc4122;
use kraft::internals::report::message::Message;
use kraft::internals::report::value::Value;

use super::tshark::{UNFRAMED, hex, in_two_passes, read_alike};
use crate::support::captured::as_pdu;
use crate::support::corpus::{in_parallel, name};
use crate::support::dissection::{DissectedCapture, dissect_capture};
use crate::support::pdml::{self, Item, Pdus};
use crate::support::tshark::tshark;

/// A tree has all values of these only if somebody asks for them.
const ASKED_FOR: [&str; 4] = [
    "kraft.topic.name",
    "kraft.partition_id",
    "kraft.group_id",
    "kraft.time_ms",
];
/// Only a second pass has these.
const LATER: [&str; 3] = ["kraft.response_in", "kraft.occurrences", "kraft.last_occurrence"];

#[test]
fn messages_have_the_fields_of_the_protocol_tree() {
    in_parallel(&read_alike(), |capture| {
        // The shared trees are those of a second pass, so the messages are, too.
        let DissectedCapture {
            pdus: scenario,
            analysis,
        } = dissect_capture(capture);
        let ours = scenario
            .iter()
            .map(|said| Message::from_pdu(&said.summary, &as_pdu(&said.captured), &said.tape, &analysis));
        compare(
            name(capture),
            ours,
            &in_two_passes(capture),
            &[&ASKED_FOR[..], &LATER].concat(),
        );
    });
}

#[test]
fn messages_of_the_first_pass_have_the_fields_that_tshark_is_asked_for() {
    // Every message of every API, and real clusters.
    for capture in [
        "kafka/all-4.4.pcap",
        "kafka/old-3.9.pcap",
        "ok/codecs-kafka-4.4.pcap",
        "ok/log-kafka-3.9.pcap",
    ] {
        let file = tshark().readable_copy(&Path::new("captures").join(capture));
        let filter = format!("kraft or {}", ASKED_FOR.join(" or "));
        let trees = pdml::pdus(&tshark().run(&[&["-r", &file, "-Y", &filter][..], &pdml::KRAFT_ONLY].concat()));
        compare(capture, messages(capture), &trees, &LATER);
    }
}

#[test]
fn messages_know_every_name_of_the_plugin() {
    let message = messages("ok/errors-v4.pcap").next().expect("it has messages");
    let fields = tshark().run(&["-G", "fields"]);
    let names = fields
        .lines()
        .filter_map(|line| line.strip_prefix("F\t")?.split('\t').nth(1));
    let names = names.filter(|name| name.starts_with("kraft."));
    let is_unknown = |name: &&str| {
        let panic = catch_unwind(|| message.has(name)).err();
        panic.is_some_and(|said| {
            said.downcast_ref::<String>()
                .expect("a text")
                .contains("is no filter name")
        })
    };
    assert_eq!(
        names.filter(is_unknown).collect::<Vec<_>>(),
        ["kraft.expert.internal_error"]
    );
}

fn messages(capture: &str) -> kraft::Messages<'static> {
    kraft::messages(Path::new("captures").join(capture)).expect("it is bundled")
}

/// Asserts that each message has the values of its tree, apart from those with the names in `except`.
fn compare(capture: &str, mut messages: impl Iterator<Item = Message>, trees: &Pdus, except: &[&str]) {
    let is_compared = |name: &&str| !except.contains(name);
    for (frame, items) in trees
        .iter()
        .flat_map(|(frame, trees)| trees.iter().map(move |items| (*frame, items)))
    {
        // The offline reader has nothing of the bytes between PDUs.
        if items.iter().any(|item| item.filter == UNFRAMED) {
            continue;
        }
        let message = messages
            .next()
            .unwrap_or_else(|| panic!("{capture}: no message in frame {frame}"));
        assert_eq!(message.frame(), frame, "{capture}");
        let ours = by_name(message.fields());
        let theirs = by_name(items.iter().map(|Item { filter, show, .. }| (&**filter, &**show)));
        for name in ours
            .keys()
            .chain(theirs.keys())
            .copied()
            .filter(is_compared)
            .collect::<BTreeSet<_>>()
        {
            let ours = ours.get(name).map_or(&[][..], |it| it);
            let theirs = theirs.get(name).map_or(&[][..], |it| it);
            assert!(
                agree(name, ours, theirs),
                "{capture}, {message}: {name} is {ours:?}, but in tshark {theirs:?}"
            );
        }
    }
    assert_eq!(messages.next(), None, "{capture}");
}

fn by_name<'a, T>(fields: impl Iterator<Item = (&'a str, T)>) -> BTreeMap<&'a str, Vec<T>> {
    let mut all = BTreeMap::<_, Vec<T>>::new();
    fields.for_each(|(name, value)| all.entry(name).or_default().push(value));
    all
}

fn agree(name: &str, ours: &[&Value], theirs: &[&str]) -> bool {
    // A visible tree has each finding at its field, so links of findings are in another order.
    let is_ordered = name != "kraft.evidence";
    let has = |(place, value): (usize, &&Value)| match is_ordered {
        true => is_shown_as(value, theirs[place]),
        false => theirs.iter().any(|shown| is_shown_as(value, shown)),
    };
    ours.len() == theirs.len() && ours.iter().enumerate().all(has)
}

fn is_shown_as(value: &Value, shown: &str) -> bool {
    match value {
        Value::Int { number, .. } => shown.parse() == Ok(*number) || shown == format!("{number:#010x}"),
        Value::Bool(is) => shown == u8::from(*is).to_string(),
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
