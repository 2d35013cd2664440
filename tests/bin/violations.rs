//! Tests the exit status of the command for violations of the protocol.

use kraft::Reader;
use kraft_testing::scenes::protocol::{
    assert_no_violation, assert_only_problem, batch_with_wrong_crc, batch_with_wrong_records, beyond_the_sample,
    produce_request, report_of, valid_batch,
};

use crate::harness::command::run_with_input;

#[test]
fn check_fails_for_malformed_messages() {
    let outcome = run_with_input(
        &["--check", "captures/malformed/malformed-truncated-response.pcap"],
        &[],
    );
    assert_eq!(outcome.status, 1, "{outcome:?}");
    assert!(outcome.stdout.contains("malformed BrokerRegistration"), "{outcome:?}");
}

#[test]
fn decode_fails_for_what_kafka_rejects() {
    for (request, status, words) in [
        (produce_request(1, 1, valid_batch(1)), 0, "ProduceRequest"),
        (produce_request(1, 2, valid_batch(1)), 1, "acks=2"),
        (produce_request(1, 1, batch_with_wrong_crc()), 1, "wrong_crc"),
    ] {
        let outcome = run_with_input(&["decode"], &request);
        assert_eq!(outcome.status, status, "{outcome:?}");
        assert!(outcome.stdout.contains(words), "{outcome:?}");
    }
}

#[test]
fn records_beyond_the_sample_are_only_checked_on_request() {
    let capture = beyond_the_sample(0, batch_with_wrong_records()).finish();
    assert_no_violation(&report_of(&capture), "beyond the sample");

    let verified = Reader::new().stream("capture", &capture[..]).verify().report();
    let verified = verified.expect("the capture should be readable");
    assert_only_problem(&verified, "invalid_batch_produced", "offset delta");

    assert_eq!(run_with_input(&["--check", "-"], &capture).status, 0);
    assert_eq!(run_with_input(&["--check", "--verify", "-"], &capture).status, 1);
}
