//! Compares messages that were written by Kafka's own classes with Kafka's own JSON of them: every API in every version,
//! requests and responses, and every record of the metadata log. All fields are compared in wire order: names, values, nulls
//! and counts. Then the same messages are decoded after truncation at every byte, and with every byte changed.
//! The exhaustive test changes every single bit.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::{fs, iter, thread};

use kraft_protocol::bytes::{BatchDefect, Fault, LocatedFault, Severity};
use kraft_protocol::schema::{APIS, ApiVersion, METADATA_RECORDS};
use kraft_protocol::util::Direction;
use kraft_testing::dissection::{DissectedPdu, dissect_capture, pdus_of};
use kraft_testing::files::in_repository;
use kraft_testing::fuzz::invariants::should_render;
use kraft_testing::fuzz::pdu;
use kraft_testing::rows::rows;
use kraft_testing::{kafka_json, tiling};
use serde_json::Value;

/// The sets of messages.
const SETS: [&str; 3] = ["all-4.4", "log-4.4", "old-3.9"];

/// The versions that the classes of 4.4 and 3.9 do not have, or did not happen to write.
const MISSING_VERSIONS: [&str; 3] = [
    "AccessControlRecord v0",
    "RegisterBrokerRecord v3",
    "ShareGroupHeartbeat v0",
];
/// The XOR masks that are applied to consecutive bytes in turn.
const MASKS: [u8; 5] = [0xff, 0x01, 0x80, 0x7f, 0x02];

#[test]
fn every_message_is_decoded_as_kafka_decodes_it() {
    let mut differences = Vec::new();
    for set in SETS {
        let expected = kafka_json_lines(set);
        let capture = dissect_capture(&file(set, "pcap"));
        assert_eq!(expected.len(), capture.pdus.len(), "{set}: messages");
        for (expected, dissected) in iter::zip(&expected, &capture.pdus) {
            assert_eq!(expected["frame"], dissected.captured.frame, "{set}");
            if let Err(difference) = compare(expected, dissected) {
                differences.push(format!(
                    "{set}, frame {}, {} v{}: {difference}",
                    expected["frame"], expected["name"], expected["version"]
                ));
            }
        }
    }
    let first = differences
        .iter()
        .take(10)
        .map(String::as_str)
        .collect::<Vec<_>>()
        .join("\n");
    assert!(
        differences.is_empty(),
        "{} messages are decoded differently:\n{first}",
        differences.len()
    );
}

/// Guards against a version that passes the other tests only because it is not in the sets.
#[test]
fn the_sets_cover_every_version_of_every_message() {
    let mut messages = BTreeSet::new();
    let mut records = BTreeSet::new();
    let number = |value: &Value| {
        value
            .as_i64()
            .and_then(|number| i16::try_from(number).ok())
            .expect("the number should fit into an i16")
    };
    for expected in SETS.iter().flat_map(|set| kafka_json_lines(set)) {
        messages.insert((
            number(&expected["apiKey"]),
            number(&expected["version"]),
            expected["direction"] == "request",
        ));
        let Some(batches) = expected["batches"].as_array() else {
            continue;
        };
        for batch in batches {
            for record in batch["records"].as_array().expect("a batch should have records") {
                let content = &record["record"];
                if content["type"].is_i64() {
                    records.insert((number(&content["type"]), number(&content["version"])));
                }
            }
        }
    }

    let mut missing = Vec::new();
    for api in APIS.iter() {
        for version in api.versions().first..=api.versions().last {
            let has_request = messages.contains(&(api.request.key, version, true));
            let has_response = messages.contains(&(api.request.key, version, false));
            if !has_request || !has_response {
                missing.push(format!("{} v{version}", api.name));
            }
        }
    }
    for message in METADATA_RECORDS.iter().flatten() {
        for version in message.versions.first..=message.versions.last {
            if !records.contains(&(message.key, version)) {
                missing.push(format!("{} v{version}", message.name()));
            }
        }
    }
    missing.sort();
    assert_eq!(missing, MISSING_VERSIONS);
}

/// Kafka's JSON for the messages of a set, in the order of the capture.
fn kafka_json_lines(set: &str) -> Vec<Value> {
    let text = fs::read_to_string(file(set, "jsonl")).unwrap_or_else(|error| panic!("{set}: {error}"));
    text.lines()
        .map(|line| serde_json::from_str(line).expect("every line is JSON"))
        .collect()
}

fn file(set: &str, extension: &str) -> PathBuf {
    in_repository(format!("captures/kafka/{set}.{extension}"))
}

/// Compares a message with Kafka's JSON for it.
fn compare(expected: &Value, dissected: &DissectedPdu) -> Result<(), String> {
    let is_request = dissected.dissection.direction == Direction::Request;
    let ApiVersion { key, version } = dissected.dissection.api.ok_or("the API is unknown")?;
    if (&expected["apiKey"], &expected["version"]) != (&key.into(), &version.into()) {
        return Err(format!("decoded as API {key} v{version}"));
    }
    let direction = if is_request { "request" } else { "response" };
    if expected["direction"] != direction {
        return Err(format!("decoded as a {direction}"));
    }
    let is_serious = |located: &LocatedFault| match located.fault {
        // The base offsets are random. Kafka's classes read such batches, although a broker would reject them.
        Fault::InvalidBatch(BatchDefect::BaseOffset | BatchDefect::Overlap) => false,
        fault => fault.expert_info().severity > Severity::Note,
    };
    if let Some(fault) = dissected.tape.faults().find(is_serious) {
        return Err(format!("unexpected fault: {fault:?}"));
    }
    assert_eq!(
        tiling::assert_contiguous(dissected.tape.events()),
        dissected.captured.length
    );
    kafka_json::compare(expected, rows(&dissected.tape, &dissected.captured.bytes))
}

#[test]
#[ignore = "slow"]
fn truncated_and_changed_messages_have_valid_tapes() {
    damage_all(|at| vec![MASKS[at % MASKS.len()]]);
}

/// Truncates every message at every offset, and changes the byte there with each mask that `masks` returns for the
/// offset.
fn damage_all(masks: fn(usize) -> Vec<u8>) {
    let pdus: Vec<&DissectedPdu> = SETS.iter().flat_map(|set| pdus_of(&file(set, "pcap"))).collect();
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let copies: usize = thread::scope(|scope| {
        let share = |thread| pdus.iter().skip(thread).step_by(threads);
        let start =
            |thread| scope.spawn(move || share(thread).map(|dissected| damage(dissected, masks)).sum::<usize>());
        let workers: Vec<_> = (0..threads).map(start).collect();
        workers
            .into_iter()
            .map(|worker| worker.join().expect("every tape should be valid"))
            .sum()
    });
    println!("{copies} copies");
}

/// Dissects truncated and changed copies of a message, each with only the header of its request. Returns the number of
/// copies.
fn damage(dissected: &DissectedPdu, masks: fn(usize) -> Vec<u8>) -> usize {
    let bytes = &dissected.captured.bytes;
    let ApiVersion { key, version } = dissected.dissection.api.expect("the API should be known");
    let flags = if dissected.dissection.direction == Direction::Response {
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
        let truncated = bytes.get(4..at).unwrap_or_default();
        copy(flags, truncated);
        copy(flags | pdu::TRUNCATED, truncated);
        for mask in masks(at) {
            let mut changed = bytes.clone();
            changed[at] ^= mask;
            copy(flags | pdu::UNSIZED, &changed);
        }
    }
    copies
}

/// These tests take minutes, so they belong to `.ci/run sweeps`.
mod exhaustive {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn messages_with_any_bit_flipped_have_valid_tapes() {
        damage_all(|_| (0..8).map(|bit| 1 << bit).chain([0xff]).collect());
    }
}
