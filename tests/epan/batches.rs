//! Tests that the analysis has the same results in batches, with and without the worker.

use std::{fs, thread};

use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{every_capture, in_parallel, sample, sample_if_quick};
use kraft_testing::extracts::{BothExtracts, producer_with_all_codecs};
use kraft_testing::produce;

use crate::harness::tshark::tshark;

/// Prints the Info, the trees with their expert items and marks, and the report. The first pass is batched.
const TWO_PASSES: Reading = Reading {
    options: &["-2", "-P", "-O", "kraft", "-z", "kraft,json"],
    without_batches: ["-R", "frame"],
};

/// Prints only statistics, so the single pass is batched.
const STATISTICS: Reading = Reading {
    options: &["-q", "-z", "kraft,json", "-z", "kraft,report", "-z", "kraft,clients"],
    without_batches: ["-Y", "frame"],
};

/// A way in which tshark reads a capture.
struct Reading {
    options: &'static [&'static str],
    /// A filter that passes all frames, but needs the results of each at once.
    without_batches: [&'static str; 2],
}

/// What has passed through the queue, according to Wireshark's log.
struct Counts {
    messages: u64,
    batches: u64,
    /// The batches that the worker has got.
    lent_batches: u64,
    /// The panics that the capture has asked for.
    panics: usize,
}

/// The counts of each way to batch a capture.
struct Batchings {
    with_worker: Counts,
    with_small_batches: Counts,
    with_one_cpu: Counts,
}

/// Runs tshark under a program such as `taskset`, which may be preceded by environment variables.
fn load(file: &str, under: &[&str], options: &[&str]) -> (String, Counts) {
    let program = [&["env", "KRAFT_TEST_PANIC=1"], under].concat();
    let arguments = [&["--log-level", "info", "-n", "-r", file], options].concat();
    let (printed, log) = tshark().output_under(&program, &arguments);
    let panics = log.matches("panicked").count();
    assert_eq!(panics, log.matches("as asked").count(), "{log}");

    // Without any Kafka segment, there is no queue.
    let number_before = |words: &str| {
        let Some((before, _)) = log.split_once(words) else {
            return 0;
        };
        before.rsplit(' ').next().unwrap().parse().expect("it is a number")
    };
    let counts = Counts {
        messages: number_before(" messages were analyzed in "),
        batches: number_before(" batches. The worker got "),
        lent_batches: number_before(" batches. Errors"),
        panics,
    };
    (printed, counts)
}

/// The number of a CPU that this process may use.
fn allowed_cpu() -> String {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let (_, list) = status.split_once("Cpus_allowed_list:\t").unwrap();
    list.chars().take_while(char::is_ascii_digit).collect()
}

fn has_second_cpu() -> bool {
    thread::available_parallelism().unwrap().get() > 1
}

/// Compares the output without batches with that of each way to batch.
fn compare(file: &str, reading: &Reading, preferences: &[&str]) -> Batchings {
    let options = [reading.options, preferences].concat();
    let (direct, counts) = load(file, &[], &[&options[..], &reading.without_batches].concat());
    assert_eq!((counts.messages, counts.lent_batches), (0, 0));

    let counts_under = |under: &[&str]| {
        let (batched, counts) = load(file, under, &options);
        let difference = batched.lines().zip(direct.lines()).find(|(one, other)| one != other);
        assert!(batched == direct, "{under:?} {file} {options:?}: {difference:#?}");
        counts
    };
    let batchings = Batchings {
        with_worker: counts_under(&[]),
        with_small_batches: counts_under(&["KRAFT_TEST_SMALL_BATCHES=1"]),
        with_one_cpu: counts_under(&["taskset", "--cpu-list", &allowed_cpu()]),
    };
    assert_eq!(batchings.with_one_cpu.lent_batches, 0);
    batchings
}

/// Writes a capture in which one connection has 1,000 requests with their responses.
fn steady_connection(name: &str, topic_of: impl Fn(i32) -> &'static str) -> String {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(50_000, 9092);
    for id in 0..1000 {
        writer.send(&mut connection, End::Client, &produce::request(9, id, topic_of(id), 20));
        writer.send(&mut connection, End::Server, &produce::response(9, id, 1));
    }
    tshark().write(name, &writer.finish())
}

#[test]
fn batches_change_nothing_in_a_recording() {
    let mut captures = sample_if_quick(sample(every_capture(), 2));
    captures.push("captures/tls/close-notify.pcapng".into());
    for reading in [TWO_PASSES, STATISTICS] {
        let all = in_parallel(&captures, |capture| {
            compare(&tshark().readable_copy(capture), &reading, &[])
        });
        assert!(all.iter().any(|batchings| batchings.with_worker.messages > 100));
        let has_worker = all.iter().any(|batchings| batchings.with_worker.lent_batches > 0);
        assert_eq!(has_worker, has_second_cpu());
    }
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
        for reading in [TWO_PASSES, STATISTICS] {
            let messages = compare(&file, &reading, &["-o", preference]).with_worker.messages;
            assert!(messages > 60, "{preference}: {messages}");
        }
    }
}

/// A Metadata response advertises a port. There, the server sends some bytes before the first request, which has two segments.
#[test]
fn batches_change_nothing_if_an_advertised_server_sends_first() {
    let file = tshark().readable_copy("tests/captures/server-sends-first.pcap".as_ref());
    for reading in [TWO_PASSES, STATISTICS] {
        compare(&file, &reading, &[]);
    }
}

#[test]
fn a_steady_connection_fills_bounded_batches() {
    let file = steady_connection("full-batches.pcap", |_| "shop");
    let batchings = compare(&file, &TWO_PASSES, &[]);
    let all = [
        batchings.with_one_cpu,
        batchings.with_worker,
        batchings.with_small_batches,
    ];
    let expected = if has_second_cpu() {
        [(1998, 4, 0), (1998, 85, 83), (1998, 2002, 2000)]
    } else {
        [(1998, 4, 0), (1998, 4, 0), (1998, 2000, 0)]
    };
    assert_eq!(all.map(|it| (it.messages, it.batches, it.lent_batches)), expected);
}

#[test]
#[ignore = "only a plugin with debug assertions panics on request"]
fn a_panic_in_the_worker_costs_only_its_message() {
    let file = steady_connection(
        "panics.pcap",
        |id| if id % 100 == 50 { "panic at once" } else { "shop" },
    );
    let counts = compare(&file, &STATISTICS, &[]).with_worker;
    assert_eq!((counts.messages, counts.panics), (1998, 10));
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
