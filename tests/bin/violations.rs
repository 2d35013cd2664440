//! Tests the exit status of the command for violations of the protocol.

use kraft_testing::scenes::protocol::{
    after_many_records, batch_with_wrong_crc, batch_with_wrong_records, produce_request, valid_batch,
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
fn records_are_checked_unless_the_last_option_says_otherwise() {
    let capture = after_many_records(batch_with_wrong_records()).finish();
    for (options, status) in [
        (&[][..], 1),
        (&["--verify"], 1),
        (&["--no-verify"], 0),
        (&["--verify", "--no-verify"], 0),
        (&["--no-verify", "--verify"], 1),
    ] {
        let arguments = [&["--check", "-"], options].concat();
        assert_eq!(run_with_input(&arguments, &capture).status, status, "{options:?}");
    }
}
