//! Tests that compressed records are accepted in exactly the framings that Kafka's classes read.

use std::fs;

use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::check_batches;
use kraft_protocol::decode::records::BatchOrigin;
use kraft_testing::batches::batch_with_payload;
use kraft_testing::files::in_repository;
use kraft_testing::wire::from_hex;

/// The number of records in each payload of `tools/schema/Framings.java`.
const RECORDS: i32 = 2;

fn is_accepted(batch: &[u8], origin: BatchOrigin) -> bool {
    let mut tape = Tape::new();
    tape.begin_message(batch.len());
    let fault = check_batches(batch, origin, false, &mut tape);
    assert!(!tape.is_limited());
    fault.is_none()
}

/// The name of each framing, whether Kafka accepts it, and a batch with it.
fn framings() -> Vec<(String, bool, Vec<u8>)> {
    let table = fs::read_to_string(in_repository("captures/kafka/framings-4.4.tsv")).expect("the file is bundled");
    let mut framings = Vec::new();
    for line in table.lines() {
        let [codec, name, verdict, payload] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{line} should have four columns");
        };
        let batch = batch_with_payload(0, codec.parse().expect("it is a number"), RECORDS, &from_hex(payload));
        framings.push((format!("codec {codec}, {name}"), verdict == "accepted", batch));
    }
    assert!(framings.len() > 100);
    framings
}

#[test]
fn a_framing_is_accepted_if_and_only_if_kafka_accepts_it() {
    let mut wrong = Vec::new();
    for (name, is_valid, batch) in framings() {
        for origin in [BatchOrigin::Producer(9), BatchOrigin::Log] {
            if is_accepted(&batch, origin) != is_valid {
                wrong.push(format!("{name} from {origin:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_response_may_end_anywhere_in_a_valid_framing() {
    for (name, _, batch) in framings().into_iter().filter(|(_, is_valid, _)| *is_valid) {
        for end in 1..batch.len() {
            assert!(is_accepted(&batch[..end], BatchOrigin::Log), "{name}, {end} bytes");
        }
    }
}
