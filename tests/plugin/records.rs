//! Tests `tshark -z kraft,records`.

use std::path::Path;

use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::produce;
use crate::support::tshark::tshark;

fn readable(capture: &str) -> String {
    tshark().readable_copy(&Path::new("captures").join(capture))
}

#[test]
fn tshark_prints_the_lines_of_the_command_in_one_pass_and_in_two() {
    for capture in [
        "records/shop.pcap",
        "ok/codecs-kafka-0.10.pcap",
        "cases/haproxy-both-legs.pcap",
    ] {
        let file = readable(capture);
        let expected = tshark().run_command(&["records", &file]);
        assert!(expected.lines().count() > 10, "{capture}");
        for passes in ["-n", "-2"] {
            let printed = tshark().run(&[passes, "-q", "-r", &file, "-z", "kraft,records"]);
            assert!(printed == expected, "{capture} {passes}:\n{printed}");
        }
    }
}

#[test]
fn a_filter_selects_requests_whose_responses_still_count() {
    let file = readable("records/shop.pcap");
    let option = "kraft,records,kraft.record.key contains \"java-none-1\" and tcp.dstport == 9092";
    let printed = tshark().run(&["-q", "-r", &file, "-z", option]);
    assert!(printed.contains(r#""key":"java-none-1""#), "{printed}");
    for line in printed.lines() {
        assert!(
            line.ends_with(r#""client_id":"shop-java-none","status":"ok"}"#),
            "{line}"
        );
    }
}

#[test]
fn records_are_decrypted_with_keys_and_reported_as_missing_without() {
    let with_keys = readable("cases/tls-keys-packet-missing.pcapng");
    let printed = tshark().run(&["-q", "-r", &with_keys, "-z", "kraft,records"]);
    assert!(printed.contains(r#""direction":"produce""#), "{printed}");

    let (printed, errors) = tshark().output(&["-q", "-r", &readable("cases/tls-healthy.pcap"), "-z", "kraft,records"]);
    assert_eq!(printed, "");
    assert!(errors.contains("are encrypted"), "{errors}");
}

#[test]
fn records_cannot_be_masked() {
    let output = tshark().try_run(&["-q", "-r", &readable("records/shop.pcap"), "-z", "kraft,records,mask"]);
    assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
}

#[test]
fn a_response_after_the_close_counts_in_neither_pass() {
    let mut capture = CaptureWriter::new();
    let mut connection = capture.open(40_000, 9092);
    capture.send(&mut connection, End::Client, &produce::request(9, 1, "app", 1));
    capture.close(&connection, End::Client);
    capture.send(&mut connection, End::Server, &produce::result(9, 1, 0, 7));
    let file = tshark().write("late-response.pcap", &capture.finish());
    for passes in ["-n", "-2"] {
        let printed = tshark().run(&[passes, "-q", "-r", &file, "-z", "kraft,records"]);
        assert!(
            printed.ends_with("\"status\":\"unacknowledged\"}\n"),
            "{passes}: {printed}"
        );
    }
}
