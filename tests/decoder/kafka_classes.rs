//! Compares messages that were written by Kafka's own classes with Kafka's own JSON of them: every API in every version,
//! requests and responses, and every record of the metadata log. All fields are compared in wire order: names, values, nulls
//! and counts. Then the same messages are decoded after truncation at every byte, and with every byte changed.
//!
//! `cargo test kafka_classes -- --ignored` changes every single bit.

use std::collections::BTreeSet;
use std::fs;
use std::iter;
use std::path::{Path, PathBuf};
use std::thread;

use kraft::internals::bytes::expert::Severity;
use kraft::internals::bytes::tape::TapeEvent;
use kraft::internals::schema::{APIS, Direction, METADATA_RECORDS, Versions};
use serde_json::Value;

use crate::support::dissection::{DissectedPdu, dissect_capture, pdus_of};
use crate::support::fuzz::{invariants::should_render, pdu};
use crate::support::kafka_json;
use crate::support::rows::rows;
use crate::support::tiling;

/// The sets of messages.
const SETS: [&str; 3] = ["all-4.4", "log-4.4", "old-3.9"];

/// Versions that the classes of 4.4 and 3.9 do not have, or did not happen to write.
const NOT_THERE: [&str; 3] = [
    "AccessControlRecord v0",
    "RegisterBrokerRecord v3",
    "ShareGroupHeartbeat v0",
];
/// What a byte is changed by, one after the other.
const MASKS: [u8; 5] = [0xff, 0x01, 0x80, 0x7f, 0x02];

#[test]
fn every_message_is_read_as_kafka_reads_it() {
    let mut wrong = Vec::new();
    for set in SETS {
        let told = told(set);
        let conversation = dissect_capture(&file(set, "pcap"));
        assert_eq!(told.len(), conversation.pdus.len(), "{set}: messages");
        for (told, said) in iter::zip(&told, &conversation.pdus) {
            assert_eq!(told["frame"], said.captured.frame, "{set}");
            if let Err(why) = compare(told, said) {
                wrong.push(format!(
                    "{set}, frame {}, {} v{}: {why}",
                    told["frame"], told["name"], told["version"]
                ));
            }
        }
    }
    let first = wrong.iter().take(10).map(String::as_str).collect::<Vec<_>>().join("\n");
    assert!(
        wrong.is_empty(),
        "{} messages are read otherwise:\n{first}",
        wrong.len()
    );
}

/// Nothing is right only because nobody asked.
#[test]
fn every_version_of_every_message_is_among_them() {
    let mut messages = BTreeSet::new();
    let mut records = BTreeSet::new();
    let number = |value: &Value| {
        value
            .as_i64()
            .and_then(|number| i16::try_from(number).ok())
            .expect("a small number")
    };
    for told in SETS.iter().flat_map(|set| told(set)) {
        messages.insert((
            number(&told["apiKey"]),
            number(&told["version"]),
            told["direction"] == "request",
        ));
        let batches = told["batches"].as_array().into_iter().flatten();
        let each = batches.flat_map(|batch| batch["records"].as_array().expect("a batch has records"));
        let of_log = each
            .map(|record| &record["record"])
            .filter(|record| record["type"].is_i64());
        records.extend(of_log.map(|record| (number(&record["type"]), number(&record["version"]))));
    }
    let missing_of = |name: &str, versions: Versions, is_there: &dyn Fn(i16) -> bool| {
        let missing = (versions.first..=versions.last).filter(|version| !is_there(*version));
        missing.map(|version| format!("{name} v{version}")).collect::<Vec<_>>()
    };
    let apis = APIS.iter().flat_map(|api| {
        let is_there = |version| {
            [true, false]
                .iter()
                .all(|asked| messages.contains(&(api.request.key, version, *asked)))
        };
        missing_of(api.name, api.versions(), &is_there)
    });
    let log = METADATA_RECORDS.iter().flatten().flat_map(|message| {
        missing_of(message.name(), message.versions, &|version| {
            records.contains(&(message.key, version))
        })
    });
    let mut missing: Vec<String> = apis.chain(log).collect();
    missing.sort();
    assert_eq!(missing, NOT_THERE);
}

/// What Kafka says of the messages of a set, in the order of the capture.
fn told(set: &str) -> Vec<Value> {
    let text = fs::read_to_string(file(set, "jsonl")).unwrap_or_else(|error| panic!("{set}: {error}"));
    text.lines()
        .map(|line| serde_json::from_str(line).expect("every line is JSON"))
        .collect()
}

fn file(set: &str, extension: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("captures/kafka/{set}.{extension}"))
}

/// Holds a message against what Kafka says of it.
fn compare(told: &Value, said: &DissectedPdu) -> Result<(), String> {
    let is_request = said.summary.direction == Direction::Request;
    let (key, version) = said.summary.api.ok_or("it is not known what it is")?;
    if (&told["apiKey"], &told["version"]) != (&key.into(), &version.into()) {
        return Err(format!("it is shown as API {key} v{version}"));
    }
    if told["direction"] != if is_request { "request" } else { "response" } {
        return Err("it is shown in the other direction".to_owned());
    }
    let odd = |event: &&TapeEvent| matches!(event, TapeEvent::Fault { fault, .. } if fault.expert_info().severity > Severity::Note);
    if let Some(odd) = said.tape.faults().find(odd) {
        return Err(format!("something is wrong with it: {odd:?}"));
    }
    assert_eq!(tiling::assert_contiguous(said.tape.events()), said.captured.length);
    kafka_json::compare(told, rows(&said.tape, &said.captured.bytes))
}

#[test]
fn every_message_cut_or_changed_gives_a_sound_tape() {
    damage_all(|at| vec![MASKS[at % MASKS.len()]]);
}

#[test]
#[ignore = "takes a minute in a debug build"]
fn every_message_with_any_bit_changed_gives_a_sound_tape() {
    damage_all(|_| (0..8).map(|bit| 1 << bit).chain([0xff]).collect());
}

/// Damages all messages at every byte, which is cut off, and changed by each of the masks that its place gives.
fn damage_all(masks: fn(usize) -> Vec<u8>) {
    let scenario: Vec<&DissectedPdu> = SETS.iter().flat_map(|set| pdus_of(&file(set, "pcap"))).collect();
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let copies: usize = thread::scope(|scope| {
        let share = |thread| scenario.iter().skip(thread).step_by(threads);
        let start = |thread| scope.spawn(move || share(thread).map(|said| damage(said, masks)).sum::<usize>());
        let workers: Vec<_> = (0..threads).map(start).collect();
        workers
            .into_iter()
            .map(|worker| worker.join().expect("every tape is sound"))
            .sum()
    });
    println!("{copies} copies");
}

/// Cuts and changes a message, as if only it and the header of its request had been captured; gives the number of copies.
fn damage(said: &DissectedPdu, masks: fn(usize) -> Vec<u8>) -> usize {
    let bytes = &said.captured.bytes;
    let (key, version) = said.summary.api.expect("it is known what it is");
    let flags = if said.summary.direction == Direction::Response {
        pdu::RESPONSE
    } else {
        0
    };
    let mut copies = 0;
    let mut copy = |flags, bytes: &[u8]| {
        let input = [&[key as u8, version as u8, flags], bytes].concat();
        pdu::run(&input, should_render(&input));
        copies += 1;
    };
    for at in 0..bytes.len() {
        let beginning = bytes.get(4..at).unwrap_or_default();
        copy(flags, beginning);
        copy(flags | pdu::TRUNCATED, beginning);
        for mask in masks(at) {
            let mut changed = bytes.clone();
            changed[at] ^= mask;
            copy(flags | pdu::UNSIZED, &changed);
        }
    }
    copies
}
