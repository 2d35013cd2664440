//! Tests `tshark -z kraft,records`, and its relatives `kraft,messages` and `kraft,baseline`.

use std::fs;
use std::path::Path;

use kraft_testing::batches::{batch, batch_with_payload, record};
use kraft_testing::bombs::{Framing, log_batch};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::produce;
use kraft_testing::worst_cases::TrafficWriter;

use crate::harness::command::{run_with_input, without_outcomes};
use crate::harness::tshark::tshark;

/// From `kraftshark capture`: a Java client produces 50 records, and consumes them.
const WITH_SECRETS: &str = "records/tls-java-with-keys.pcapng";

fn readable(capture: &str) -> String {
    tshark().readable_copy(&Path::new("captures").join(capture))
}

#[test]
fn tshark_prints_the_lines_of_the_command_in_one_pass_and_in_two() {
    for capture in [
        "records/shop.pcap",
        "versions/codecs-kafka-0.10.pcap",
        "transport/haproxy-both-legs.pcap",
        "faults/one-sequence-number.pcap.zst",
        "faults/written-again.pcap.zst",
    ] {
        let file = readable(capture);
        let expected = tshark().run_command(&["records", &file]);
        assert!(expected.lines().count() > 10, "{capture}");
        // Neither a single pass nor a pipe knows how a transaction will end, or what will become of a record.
        let of_pipe = run_with_input(&["records", "-"], &fs::read(&file).expect("it was copied")).stdout;
        for (passes, expected) in [("-n", of_pipe), ("-2", expected)] {
            let printed = tshark().run(&[passes, "-q", "-r", &file, "-z", "kraft,records"]);
            assert!(printed == expected, "{capture} {passes}:\n{printed}");
        }
    }
}

#[test]
fn tshark_prints_the_messages_and_the_baseline_of_the_command() {
    let file = readable("records/shop.pcap");
    for (arguments, option) in [
        (&["messages"][..], "kraft,messages"),
        (&["messages", "--api", "Fetch"], "kraft,messages,api=Fetch"),
        (&["baseline"], "kraft,baseline"),
        (
            &["baseline", "--api-versions", "--client", "boss"],
            "kraft,baseline,api-versions,client=boss",
        ),
        (
            &["messages", "--api", "Produce", "--client", "boss"],
            "kraft,messages,api=Produce,client=boss",
        ),
        (&["records", "--client", "boss"], "kraft,records,client=boss"),
    ] {
        let expected = tshark().run_command(&[arguments, &[&file]].concat());
        for passes in [&[][..], &["-2"]] {
            let printed = tshark().run(&[&["-q", "-r", &file, "-z", option], passes].concat());
            let (printed, expected) = if passes.is_empty() {
                (printed, without_outcomes(&expected))
            } else {
                (without_assigned_offsets(&printed), expected.clone())
            };
            assert!(printed == expected, "{option} {passes:?}");
        }
    }
}

/// Removes the offsets of the records in requests, which a second pass takes from their responses.
fn without_assigned_offsets(lines: &str) -> String {
    let mut text = String::new();
    for line in lines.split_inclusive('\n') {
        if !line.contains(r#""direction":"request","api":"Produce""#) {
            text += line;
            continue;
        }
        for part in line.split(r#""Offset":"#) {
            text += part.trim_start_matches(char::is_numeric).trim_start_matches(',');
        }
    }
    text
}

#[test]
fn the_command_decrypts_for_messages_and_for_the_baseline() {
    let file = readable(WITH_SECRETS);
    let messages = tshark().run_command(&["messages", "--api", "Produce", &file]);
    assert!(
        messages.contains(r#""topic_name":"tj""#) && !messages.contains(r#""api":"Fetch""#),
        "{messages}"
    );
    let baseline = tshark().run_command(&["baseline", &file]);
    assert!(
        baseline.contains(": authentication TLS, SASL/PLAIN\n") && baseline.contains(": produces tj\n"),
        "{baseline}"
    );
}

#[test]
fn a_filter_selects_requests_whose_responses_still_count() {
    let file = readable("records/shop.pcap");
    let option = "kraft,records,kraft.record.key contains \"java-none-1\" and tcp.dstport == 9092";
    let printed = tshark().run(&["-q", "-r", &file, "-z", option]);
    assert!(printed.contains(r#""key":"java-none-1""#), "{printed}");
    for line in printed.lines() {
        assert!(
            line.ends_with(r#""client_id":"shop-java-none","client_address":"10.73.0.100:44550","status":"ok"}"#),
            "{line}"
        );
    }
}

#[test]
fn records_are_decrypted_with_keys_and_reported_as_missing_without() {
    let with_keys = readable("incomplete/tls-keys-packet-missing.pcapng");
    let printed = tshark().run(&["-q", "-r", &with_keys, "-z", "kraft,records"]);
    assert!(printed.contains(r#""direction":"produce""#), "{printed}");

    let (printed, errors) =
        tshark().output(&["-q", "-r", &readable("healthy/tls-healthy.pcap"), "-z", "kraft,records"]);
    assert_eq!(printed, "");
    assert!(errors.contains("are encrypted"), "{errors}");
}

/// The exit status, the output and the messages of `kraftshark records`.
fn run_records(arguments: &[&str]) -> (Option<i32>, String, String) {
    let output = tshark().try_run_command(&[&["records"], arguments].concat());
    let text = |bytes| String::from_utf8(bytes).expect("the output is text");
    (output.status.code(), text(output.stdout), text(output.stderr))
}

#[test]
fn both_passes_stop_at_the_same_record() {
    const ZSTD: i16 = 4;
    // Each batch has a thousand records in about a hundred bytes, which is more than a message may have.
    let records = Framing::Zstd.compress(&record(0, b"").repeat(1000));
    let batches = batch_with_payload(0, ZSTD, 1000, &records).repeat(10);
    let request = produce::request_with_batches(9, 1, "app", batches);
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for segment in request.chunks(60_000) {
        writer.send(&mut connection, End::Client, segment);
    }
    writer.send(&mut connection, End::Server, &produce::result(9, 1, 0, 7));
    let file = tshark().write("records-in-both-passes.pcap", &writer.finish());

    let [first, second] = ["-n", "-2"].map(|passes| {
        let (deltas, _) = tshark().output(&[passes, "-r", &file, "-Tfields", "-ekraft.record.offset_delta"]);
        deltas.matches('0').count()
    });
    assert!(
        first == second && (1000..10_000).contains(&first),
        "{first} and {second}"
    );
}

#[test]
fn the_command_decrypts_beyond_a_missing_packet() {
    let (status, lines, messages) = run_records(&[&readable("incomplete/tls-keys-packet-missing.pcapng")]);
    assert_eq!((status, lines.lines().count()), (Some(3), 12));
    assert!(
        messages.starts_with("kraftshark: Packets are missing") && messages.lines().count() == 1,
        "{messages}"
    );
}

#[test]
fn topic_and_direction_select_the_same_records_as_in_the_command() {
    let file = readable("records/shop.pcap");
    let expected = tshark().run_command(&["records", "--topic=stock,prices", "--direction=produce", &file]);
    let option = "kraft,records,topic=stock,direction=produce,topic=prices,tcp";
    assert_eq!(
        tshark().run(&["-q", "-r", &file, "-z", option]),
        without_outcomes(&expected)
    );
    for wrong in [
        "kraft,records,direction=up",
        "kraft,records,direction=produce,direction=fetch",
    ] {
        assert!(!tshark().try_run(&["-q", "-r", &file, "-z", wrong]).status.success());
    }

    let (_, lines, messages) = run_records(&["--topic=other", &readable(WITH_SECRETS)]);
    assert!(
        lines.is_empty() && messages.contains("The capture has no topic other"),
        "{messages}"
    );
}

#[test]
#[ignore = "slow"]
fn a_filter_finds_the_last_record_of_a_large_response_or_tshark_warns() {
    let search = |batches: i64| {
        let records: Vec<u8> = (0..batches)
            .flat_map(|number| log_batch(number * 5000, 5000, 5000))
            .collect();
        let capture = TrafficWriter::capture(|traffic| traffic.consume("logs", 1, &records));
        let file = tshark().write(&format!("logs-{batches}.pcap"), &capture);
        let filter = format!("kraft.record.offset == {}", batches * 5000 - 1);
        let (frames, errors) = tshark().output(&["-r", &file, "-Y", &filter]);
        (frames.lines().count(), errors.contains("filters and -e miss some"))
    };
    assert_eq!(search(8), (1, false));
    assert_eq!(search(100), (1, false));
    assert_eq!(search(190), (0, true));
}

#[test]
#[ignore = "slow"]
fn other_printed_fields_and_other_formats_cost_no_record() {
    let records = Vec::from_iter((0..10).flat_map(|number| log_batch(number * 5000, 5000, 5000)));
    let capture = TrafficWriter::capture(|traffic| traffic.consume("logs", 1, &records));
    let file = tshark().write("50000-records.pcap", &capture);
    for options in [
        ["-Tfields", "-e_ws.malformed"],
        ["-Tfields", "-e_ws.expert.message"],
        ["-Tfields", "-ekraft"],
        ["-Tek", "-eframe.number"],
    ] {
        let (offsets, errors) = tshark().output(&[&["-r", &file, "-ekraft.record.offset"], &options[..]].concat());
        assert!(offsets.contains("49999") && errors.is_empty(), "{options:?}: {errors}");
    }
}

/// The filter needs more items than Wireshark allows in a tree.
#[test]
#[ignore = "slow"]
fn a_filter_finds_the_last_of_three_million_records_in_50_mb() {
    const RECORDS: i64 = 3_000_000;
    let thousand = Vec::from_iter((0..1000).map(|delta| record(delta, b"12345678")));
    let records = Vec::from_iter(
        (0..RECORDS)
            .step_by(1000)
            .flat_map(|offset| batch(offset, 0, &thousand)),
    );
    assert!(records.len() > 47_000_000, "{}", records.len());
    let capture = TrafficWriter::capture(|traffic| traffic.consume("t", 1, &records));
    let file = tshark().write("50-mb.pcap", &capture);
    let filter = format!("kraft.record.offset == {}", RECORDS - 1);
    assert_eq!(tshark().run(&["-r", &file, "-Y", &filter]).lines().count(), 1);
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
