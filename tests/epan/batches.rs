//! Tests that the analysis has the same results in batches. The first of two passes is batched, unless it has a read filter.

use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{every_capture, in_parallel, sample, sample_if_quick};
use kraft_testing::extracts::{BothExtracts, producer_with_all_codecs};
use kraft_testing::produce;

use crate::harness::tshark::tshark;

/// Returns the Info, the trees with their expert items, and the report. The numbers are those of the batched messages and
/// of their batches.
fn load(file: &str, options: &[&str]) -> (String, [u64; 2]) {
    let common = [
        "--log-level",
        "info",
        "-n",
        "-2",
        "-r",
        file,
        "-P",
        "-O",
        "kraft",
        "-z",
        "kraft,json",
    ];
    let (printed, log) = tshark().output_under(&["env", "KRAFT_TEST_PANIC=1"], &[&common, options].concat());
    assert_eq!(
        log.matches("panicked").count(),
        log.matches("as asked").count(),
        "{log}"
    );
    let (before, after) = log
        .split_once(" messages were analyzed in ")
        .expect("the log counts batches");
    let counts = [before.rsplit(' ').next(), after.split(' ').next()];
    (
        printed,
        counts.map(|count| count.and_then(|count| count.parse().ok()).expect("it is a number")),
    )
}

/// Compares the output with and without batches. Returns the numbers of batched messages and of batches.
fn compare(file: &str, options: &[&str]) -> [u64; 2] {
    let (direct, counts) = load(file, &[options, &["-R", "frame"]].concat());
    assert_eq!(counts, [0, 0]);
    let (batched, counts) = load(file, options);
    let difference = batched.lines().zip(direct.lines()).find(|(one, other)| one != other);
    assert!(batched == direct, "{file} {options:?}: {difference:#?}");
    counts
}

#[test]
fn batches_change_nothing_in_a_recording() {
    let mut captures = sample_if_quick(sample(every_capture(), 2));
    captures.push("captures/tls/close-notify.pcapng".into());
    let counts = in_parallel(&captures, |capture| compare(&tshark().readable_copy(capture), &[]));
    assert!(counts.iter().any(|[messages, _]| *messages > 100));
}

#[test]
fn batches_change_nothing_around_faults_of_framing() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(50_000, 9092);
    for id in 0..40 {
        let request = produce::request(9, id, if id == 5 { "panic in dissect" } else { "shop" }, 200);
        match id {
            10 => connection.lose(End::Client, 50),
            20 => _ = writer.send(&mut connection, End::Client, &[0xff; 9]),
            30 => _ = writer.send(&mut connection, End::Client, &[0; 4]),
            _ => {}
        }
        for part in request.chunks(if id % 4 == 3 { 3 + id as usize } else { request.len() }) {
            writer.send(&mut connection, End::Client, part);
        }
        if id % 8 == 6 {
            writer.retransmit(&mut connection, End::Client, request.len() as u32, &request);
        }
        writer.send(&mut connection, End::Server, &produce::response(9, id, 1));
    }
    let file = tshark().write("batches-with-faults.pcap", &writer.finish());
    for preference in [
        "kraft.analyze:TRUE",
        "kraft.analyze:FALSE",
        "tcp.analyze_sequence_numbers:FALSE",
    ] {
        let [messages, _] = compare(&file, &["-o", preference]);
        assert!(messages > 60, "{preference}: {messages}");
    }
}

#[test]
fn a_steady_connection_fills_bounded_batches() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(50_000, 9092);
    for id in 0..1000 {
        writer.send(&mut connection, End::Client, &produce::request(9, id, "shop", 20));
        writer.send(&mut connection, End::Server, &produce::response(9, id, 1));
    }
    let file = tshark().write("full-batches.pcap", &writer.finish());
    expect_test::expect!["[1997, 4]"].assert_eq(&format!("{:?}", compare(&file, &[])));
}

/// The status bar shows the highest severity, even if nobody asks for expert items.
/// `.ci/window.py` tests this with batches.
#[test]
fn a_load_without_batches_has_the_highest_severity() {
    for (capture, expected) in [
        ("captures/faults/problem-duplicate-id.pcap", "Errors so far: yes"),
        ("captures/healthy/v4-kafka-3.9.pcap", "Errors so far: no"),
    ] {
        let file = tshark().readable_copy(capture.as_ref());
        let arguments = ["--log-level", "info", "-n", "-2", "-R", "frame", "-r", &file];
        let (_, log) = tshark().output_under(&["env"], &arguments);
        assert!(log.contains(expected), "{capture}: {log}");
    }
}

#[test]
fn the_built_in_dissector_reads_redacted_batches_in_each_codec() {
    let extracts = BothExtracts::of(&producer_with_all_codecs());
    let [redacted, copied] = [("redacted", extracts.redacted), ("copied", extracts.copied)].map(|(name, bytes)| {
        let file = tshark().write(&format!("codecs-{name}.pcapng"), &bytes);
        let options = [
            "-Ykafka.api_version == 7",
            "--disable-protocol",
            "kraft",
            "-Tfields",
            "-ekafka.message_key",
            "-e_ws.malformed",
        ];
        tshark().run(&[&["-r", &file], &options[..]].concat())
    });
    // The key `key`, and its replacement. That dissector misreads old messages, so only batches count.
    assert!(copied.matches("6b6579").count() > 600);
    assert!(redacted == copied.replace("6b6579", "2a2a2a"));
}
