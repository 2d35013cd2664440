//! Tests that reading ahead changes no output, with and without a second thread, and that it is off where it could.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::{fs, thread};

use kraft::{NotReadReason, Report};
use kraft_testing::accidents::twice;
use kraft_testing::bombs::Framing;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{every_capture, in_parallel, name, sample, sample_if_quick};
use kraft_testing::encapsulation::{ENCAPSULATIONS, packet_of, udp, vxlan};
use kraft_testing::frames::{frames_in, pcap, pcap_files, pcap_with_link_type, replace_frames};
use kraft_testing::produce;
use kraft_testing::random::Random;
use kraft_testing::recordings::read_capture;
use pcap_file::DataLink;

use crate::harness::tshark::{MISPREDICTION, tshark};

/// The Info, the trees with their expert items and marks, and the report, from what the first pass has found.
const TWO_PASSES: &[&str] = &["-2", "-P", "-O", "kraft", "-z", "kraft,json"];
/// The Info and the trees of the first pass, and statistics.
const ONE_PASS: &[&str] = &[
    "-P",
    "-O",
    "kraft",
    "-z",
    "kraft,json",
    "-z",
    "kraft,clients",
    "-z",
    "expert",
];
/// A filter that needs nothing of TCP, and fields of which one leads to a warning.
const FILTER: &[&str] = &[
    "-Y",
    "kraft.error || kraft.api_key < 4",
    "-Tfields",
    "-eframe.number",
    "-ekraft.topic",
    "-ekafka.api_key",
];

const SWITCH: [&str; 2] = ["-o", "kraft.read_ahead:FALSE"];

/// What was read ahead, according to Wireshark's log.
#[derive(Clone, Copy, Debug)]
struct Counts {
    frames: usize,
    by_runner: usize,
    /// The panics that the capture has asked for.
    panics: usize,
}

/// Runs tshark under a program such as `taskset`. Returns its output, its errors and its exit status as one text.
fn load(file: &str, under: &[&str], options: &[&str]) -> (String, Counts) {
    let program = [
        &[
            "env",
            "KRAFT_TEST_PANIC=1",
            "WIRESHARK_LOG_LEVEL=info",
            "WIRESHARK_LOG_DOMAINS=KRaft",
        ],
        under,
    ]
    .concat();
    let output = tshark().try_run_under(&program, &[&["-n", "-r", file], options].concat());
    let log = String::from_utf8_lossy(&output.stderr);
    let panics = log.matches("panicked").count();
    assert_eq!(panics, log.matches("as asked").count(), "{log}");

    // If reading ahead is off, there is no such line.
    let number_before = |words: &str| {
        let Some((before, _)) = log.split_once(words) else {
            return 0;
        };
        before.rsplit(' ').next().unwrap().parse().expect("it is a number")
    };
    let counts = Counts {
        frames: number_before(" frames were read ahead"),
        by_runner: number_before(" by the runner"),
        panics,
    };
    let errors: String = log.lines().filter(|line| line.starts_with("tshark: ")).collect();
    (
        format!("{}{errors}\n{}", String::from_utf8_lossy(&output.stdout), output.status),
        counts,
    )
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

/// Compares a run under each of these programs with one that does not read ahead. Returns the counts of the last.
fn compare_under(programs: &[&[&str]], file: &str, options: &[&str]) -> Counts {
    let (direct, mut counts) = load(file, &[], &[options, &SWITCH].concat());
    assert_eq!(counts.frames, 0);
    for under in programs {
        let ahead;
        (ahead, counts) = load(file, under, options);
        let difference = ahead.lines().zip(direct.lines()).find(|(one, other)| one != other);
        assert!(ahead == direct, "{under:?} {file} {options:?}: {difference:#?}");
    }
    counts
}

fn compare(file: &str, options: &[&str]) -> Counts {
    compare_under(&[&[]], file, options)
}

/// The number of frames of a [`steady_connection`].
const STEADY_FRAMES: usize = 2003;
/// Those after its handshake and its first three messages.
const STEADY_FRAMES_AHEAD: usize = STEADY_FRAMES - 6;

/// A capture in which one connection has 1,000 requests with their responses.
fn steady_connection(topic_of: impl Fn(i32) -> &'static str) -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(50_000, 9092);
    for id in 0..1000 {
        writer.send(&mut connection, End::Client, &produce::request(9, id, topic_of(id), 20));
        writer.send(&mut connection, End::Server, &produce::response(9, id, 1));
    }
    writer.finish()
}

fn steady_file() -> String {
    tshark().write("steady.pcap", &steady_connection(|_| "shop"))
}

#[test]
fn it_changes_nothing_in_a_recording() {
    let mut captures = sample_if_quick(sample(every_capture(), 2));
    captures.push("captures/tls/close-notify.pcapng".into());
    for options in [TWO_PASSES, ONE_PASS, FILTER] {
        let all = in_parallel(&captures, |capture| compare(&tshark().readable_copy(capture), options));
        assert!(all.iter().any(|counts| counts.frames > 100));
        assert_eq!(all.iter().any(|counts| counts.by_runner > 0), has_second_cpu());
    }
}

#[test]
fn it_changes_nothing_if_segments_are_dropped_repeated_and_reordered() {
    let captures = sample_if_quick(sample(pcap_files("faults"), 1));
    let all = in_parallel(&captures, |capture| {
        let mut frames = frames_in(&read_capture(capture));
        let mut random = Random::with_seed(frames.len() as u32);
        for _ in 0..=frames.len() / 30 {
            let at = random.below(frames.len());
            let near = (at + random.below(6)).min(frames.len() - 1);
            match random.below(3) {
                0 if frames.len() > 1 => _ = frames.remove(at),
                1 => frames.insert(near, (frames[near].0, frames[at].1.clone())),
                _ => frames.swap(at, near),
            }
        }
        compare(
            &tshark().write(&format!("disordered-{}.pcap", name(capture)), &pcap(&frames)),
            ONE_PASS,
        )
    });
    assert!(all.iter().any(|counts| counts.frames > 100));
}

#[test]
fn packets_that_were_captured_twice_are_read_ahead() {
    let steady = pcap(&twice(&frames_in(&steady_connection(|_| "shop"))));
    let steady = tshark().write("steady-twice.pcap", &steady);
    for options in [TWO_PASSES, ONE_PASS, FILTER] {
        let frames = compare(&steady, options).frames;
        assert!(frames >= 2 * STEADY_FRAMES_AHEAD, "{frames}");
    }
    in_parallel(&sample_if_quick(sample(pcap_files("faults"), 1)), |capture| {
        let doubled = pcap(&twice(&frames_in(&read_capture(capture))));
        compare(
            &tshark().write(&format!("ahead-twice-{}.pcap", name(capture)), &doubled),
            ONE_PASS,
        )
    });
}

#[test]
fn it_changes_nothing_around_faults_of_framing() {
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
    let file = tshark().write("ahead-with-faults.pcap", &writer.finish());
    let one_cpu = ["taskset", "--cpu-list", &allowed_cpu()];
    for preference in ["kraft.analyze:TRUE", "kraft.analyze:FALSE"] {
        for options in [TWO_PASSES, ONE_PASS] {
            let options = [options, &["-o", preference]].concat();
            let frames = compare_under(&[&one_cpu, &[]], &file, &options).frames;
            assert!(frames > 120, "{preference}: {frames}");
        }
    }
}

/// The capture lacks nearly 4 GiB, so that Wireshark's numbers wrap around inside a request, and then reach earlier ones again.
#[test]
fn it_changes_nothing_if_sequence_numbers_wrap_around() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(50_000, 9092);
    for id in 0..120 {
        if [20, 30, 40, 50].contains(&id) {
            connection.lose(End::Client, (1 << 30) - 50_000);
        }
        for part in produce::request(9, id, "shop", 3000).chunks(1000) {
            writer.send(&mut connection, End::Client, part);
        }
        writer.send(&mut connection, End::Server, &produce::response(9, id, 1));
    }
    assert!(compare(&tshark().write("wrapping.pcap", &writer.finish()), ONE_PASS).frames > 200);
}

/// A Metadata response advertises a port. There, the server sends some bytes before the first request, which has two segments.
#[test]
fn it_changes_nothing_if_an_advertised_server_sends_first() {
    let file = tshark().readable_copy("tests/captures/server-sends-first.pcap".as_ref());
    for options in [TWO_PASSES, ONE_PASS] {
        compare(&file, options);
    }
}

#[test]
fn a_steady_connection_is_read_ahead_with_any_number_of_cpus() {
    let file = steady_file();
    for options in [TWO_PASSES, ONE_PASS, FILTER] {
        let alone = compare_under(&[&["taskset", "--cpu-list", &allowed_cpu()]], &file, options);
        assert_eq!((alone.frames, alone.by_runner), (STEADY_FRAMES_AHEAD, 0));
        let counts = compare(&file, options);
        let by_runner = if has_second_cpu() { STEADY_FRAMES_AHEAD - 8 } else { 0 };
        assert_eq!((counts.frames, counts.by_runner), (STEADY_FRAMES_AHEAD, by_runner));
    }
    assert_eq!(compare(&file, &["-c", "500", "-z", "kraft,json"]).frames, 500 - 6);
}

#[test]
fn messages_that_never_end_with_their_segments_are_read_ahead() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(50_000, 9092);
    let stream = Vec::from_iter((0..200).flat_map(|id| produce::request(9, id, "shop", 50 + 17 * id as usize)));
    for segment in stream.chunks(1448) {
        writer.send(&mut connection, End::Client, segment);
    }
    let frames = compare(&tshark().write("pipelined.pcap", &writer.finish()), ONE_PASS).frames;
    assert!(frames > stream.len() / 1448 - 10, "{frames}");
}

#[test]
#[ignore = "slow"]
fn it_covers_tunnels_link_types_and_compressed_files() {
    let plain = steady_connection(|_| "shop");
    let frames = frames_in(&plain);
    let mut files = Vec::from_iter(
        ENCAPSULATIONS.map(|(name, wrap)| (name, pcap(&replace_frames(&frames, |frame, _| vec![wrap(frame)])))),
    );
    files.extend([
        (
            "loopback",
            pcap_with_link_type(DataLink::NULL, &frames, |frame| {
                [&[2, 0, 0, 0], packet_of(frame)].concat()
            }),
        ),
        (
            "raw",
            pcap_with_link_type(DataLink::RAW, &frames, |frame| packet_of(frame).to_vec()),
        ),
        ("gzip", Framing::Gzip.compress(&plain)),
        ("zstd", Framing::Zstd.compress(&plain)),
        ("lz4", Framing::Lz4.compress(&plain)),
    ]);
    for (name, bytes) in files {
        let counts = compare(
            &tshark().write(&format!("ahead in {name}"), &bytes),
            &["-z", "kraft,json"],
        );
        assert_eq!(counts.frames, STEADY_FRAMES_AHEAD, "{name}");
    }
}

/// Every ninth frame belongs to a second connection in a tunnel.
#[test]
fn a_protocol_that_is_disabled_or_decoded_differently_is_left_to_wireshark() {
    let mut other = CaptureWriter::new();
    let mut connection = other.open_between([7, 8], 50_001, 9092);
    for id in 0..100 {
        other.send(&mut connection, End::Client, &produce::request(9, id, "hidden", 20));
        other.send(&mut connection, End::Server, &produce::response(9, id, 1));
    }
    let (steady, other) = (frames_in(&steady_connection(|_| "shop")), frames_in(&other.finish()));
    let mixed = |wrap: fn(&[u8]) -> Vec<u8>| {
        pcap(&replace_frames(&steady, |frame, index| {
            let mut frames = vec![frame.to_vec()];
            if index % 8 == 7
                && let Some((_, inner)) = other.get(usize::from(index) / 8)
            {
                frames.push(wrap(inner));
            }
            frames
        }))
    };
    let usual = tshark().write("beside-vxlan.pcap", &mixed(vxlan));
    let unusual = tshark().write(
        "beside-udp.pcap",
        &mixed(|frame| udp(4000, &[&[8, 0, 0, 0, 0, 0, 7, 0], frame])),
    );
    for (file, setting) in [
        (&usual, ["--disable-protocol", "vxlan"]),
        (&usual, ["-d", "udp.port==4789,syslog"]),
        (&unusual, ["-d", "udp.port==4000,vxlan"]),
    ] {
        let frames = compare(file, &[ONE_PASS, &setting].concat()).frames;
        assert_eq!(frames, STEADY_FRAMES_AHEAD, "{setting:?}");
    }
}

#[test]
fn it_is_off_if_wireshark_may_skip_frames_or_pass_on_other_bytes() {
    let file = steady_file();
    for options in [
        &["-2", "-R", "frame.len > 70"][..],
        &["-a", "packets:100"],
        &["-M", "500"],
        &["-o", "tcp.desegment_tcp_streams:FALSE"],
        &["-o", "tcp.reassemble_out_of_order:TRUE"],
        &["-o", "tcp.check_checksum:TRUE"],
        &["-o", "tcp.relative_sequence_numbers:FALSE"],
        &["-o", "tcp.analyze_sequence_numbers:FALSE"],
        &["-o", "tcp.try_heuristic_first:TRUE"],
        &["-q", "-z", "kraft,report,frame.number < 900"],
        &["-q", "-z", "kraft,records"],
        &["-q", "-z", "kraft,srt"],
    ] {
        assert_eq!(load(&file, &[], options).1.frames, 0, "{options:?}");
    }
}

#[test]
#[ignore = "only a plugin with debug assertions panics on request"]
fn a_panic_in_the_runner_costs_only_its_message() {
    let topic_of = |id| match id % 200 {
        50 => "panic at once",
        150 => "panic in paint",
        _ => "shop",
    };
    let counts = compare(&tshark().write("panics.pcap", &steady_connection(topic_of)), ONE_PASS);
    assert_eq!((counts.frames, counts.panics), (STEADY_FRAMES_AHEAD, 10));
}

/// The only entry under *Not read* in the JSON report at the end of an output, and the number of frames that the report covers.
fn interruption_in(output: &str) -> (String, u32) {
    let report: Report = serde_json::from_str(&output[output.find('{').expect("there is a report")..]).unwrap();
    let [entry] = &report.not_read[..] else {
        panic!("{:?}", report.not_read)
    };
    assert_eq!(entry.reason, NotReadReason::Interrupted);
    (entry.to_string(), report.capture.frames)
}

#[test]
#[ignore = "only a plugin with debug assertions mispredicts on request"]
fn after_a_misprediction_no_recorded_step_is_painted_and_the_user_is_told() {
    let file = tshark().write(
        "mispredicted.pcap",
        &steady_connection(|id| if id == 100 { "mispredict" } else { "shop" }),
    );
    let arguments = [
        "-n",
        "-r",
        &file,
        "-Tfields",
        "-ekraft.correlation_id",
        "-z",
        "kraft,json",
    ];
    let (printed, errors) = tshark().output_with_misprediction(&["env", "KRAFT_TEST_PANIC=1"], &arguments);
    let (entry, frames) = interruption_in(&printed);
    assert!(
        entry.starts_with(&format!("Frame 204 {MISPREDICTION}")) && entry.contains("-o kraft.read_ahead:FALSE"),
        "{entry}"
    );
    assert!(errors.contains(&entry), "{errors}");
    assert_eq!(frames as usize, STEADY_FRAMES);
    // The next frames were read ahead, too. They may stay undecoded, but must not get the items of others.
    let ids = Vec::from_iter(printed.lines().skip(3).take(2000));
    assert_eq!(ids[199..202], ["99", "100", ""]);
    assert!(
        ids.iter()
            .enumerate()
            .all(|(index, id)| id.is_empty() || *id == (index / 2).to_string())
    );
}

/// Wireshark rejects a frame of this size, and then prints its statistics.
#[test]
fn if_wireshark_stops_early_the_report_says_up_to_which_frame_it_goes() {
    const LENGTH: u32 = 300_000;
    let frames = frames_in(&steady_connection(|_| "shop"));
    let (mut capture, padded_end) = (pcap(&frames), pcap(&frames[..10]).len());
    let lengths_at = padded_end - frames[9].1.len() - 8;
    let length = if capture[0] == 0xa1 {
        LENGTH.to_be_bytes()
    } else {
        LENGTH.to_le_bytes()
    };
    // The first is the snap length of the file.
    for at in [16, lengths_at, lengths_at + 4] {
        capture[at..at + 4].copy_from_slice(&length);
    }
    capture.splice(padded_end..padded_end, vec![0; LENGTH as usize - frames[9].1.len()]);
    let file = tshark().write("oversized-frame.pcap", &capture);
    let output = tshark().try_run(&["-n", "-r", &file, "-q", "-z", "kraft,json"]);
    let (entry, frames) = interruption_in(&String::from_utf8_lossy(&output.stdout));
    let expected = format!(
        "The reading was stopped after frame 9. The plugin had read ahead, so the diagnosis goes up to frame {frames}."
    );
    assert!(frames > 9 && entry.starts_with(&expected), "{entry}");
}

/// The runner is waiting for tshark, and that for its reader.
#[test]
fn ctrl_c_ends_tshark() {
    let mut child = tshark()
        .command(&[], &["-n", "-r", &steady_file(), "-V"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.starts_with("Frame 30:")));
    let signal = format!("kill -INT {}", child.id());
    assert!(Command::new("sh").args(["-c", &signal]).status().unwrap().success());
    assert!(lines.filter(|line| line.starts_with("Frame ")).count() < 1000);
    assert!(child.wait().unwrap().code().is_some());
}

/// The status bar shows the highest severity, even if nobody asks for expert items.
#[test]
fn a_first_pass_without_a_tree_has_the_highest_severity() {
    for (capture, expected) in [
        ("captures/faults/problem-duplicate-id.pcap", "Errors so far: yes"),
        ("captures/healthy/v4-kafka-3.9.pcap", "Errors so far: no"),
    ] {
        let file = tshark().readable_copy(capture.as_ref());
        let (_, log) = tshark().output_under(&["env"], &["--log-level", "info", "-n", "-2", "-r", &file]);
        assert!(log.contains(expected), "{capture}: {log}");
    }
}
