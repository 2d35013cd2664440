//! Tests tshark on a live capture. A FIFO is the interface, which needs no privileges.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::process::Command;
use std::thread;

use etherparse::icmpv4::DestUnreachableHeader;
use etherparse::{Icmpv4Type, PacketBuilder};
use kraft::{NotReadReason, Report, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::frames::{ETHERNET_HEADER_LEN, frames, frames_in, pcap};
use kraft_testing::produce_v3::{request, response};

use crate::harness::tshark::tshark;

const SHOP: &str = "captures/records/shop.pcap";

/// Runs tshark while `capture` is written to its interface. Returns its standard output and standard error.
fn run_live(name: &str, capture: Vec<u8>, arguments: &[&str]) -> (String, String) {
    let fifo = tshark().folder(name).join("interface");
    let created = Command::new("mkfifo").arg("--mode=666").arg(&fifo).status();
    assert!(created.is_ok_and(|status| status.success()), "mkfifo has failed");
    let interface = fifo.to_string_lossy().into_owned();
    // If tshark fails, this thread waits for ever, so it is only joined after a success.
    let writer = thread::spawn(move || OpenOptions::new().write(true).open(fifo)?.write_all(&capture));
    let output = tshark().output(&[&["-q", "-n", "-i", &interface], arguments].concat());
    let written = writer.join().expect("the writer should not panic");
    written.expect("tshark should read the whole capture");
    output
}

/// Like [`run_live`], with a ring buffer that has this many packets in each file.
fn run_with_ring_buffer(name: &str, capture: Vec<u8>, packets: usize, option: &str) -> (String, String) {
    let file = tshark().folder(name).join("ring").to_string_lossy().into_owned();
    let limit = format!("packets:{packets}");
    run_live(name, capture, &["-b", &limit, "-w", &file, "-z", option])
}

/// A connection with three frames of its handshake, and then `count` Produce requests with their responses.
fn producer(count: u32, port: u16) -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, port);
    for id in 0..count {
        writer.send(&mut connection, End::Client, &request(id));
        writer.send(&mut connection, End::Server, &response(id, 0));
    }
    writer.finish()
}

#[test]
fn each_option_prints_the_same_as_for_a_file() {
    let capture = fs::read(SHOP).expect("the capture is bundled");
    let file = tshark().write("live-shop.pcap", &capture);
    for option in ["records", "messages", "baseline", "report"] {
        let argument = format!("kraft,{option}");
        let from_file = tshark().run(&["-q", "-n", "-r", &file, "-z", &argument]);
        let (live, stderr) = run_live(&format!("live-{option}"), capture.clone(), &["-z", &argument]);
        assert!(!live.is_empty() && live == from_file, "{option}: {live}{stderr}");
        assert!(!stderr.contains("reset"), "{option}: {stderr}");
    }
}

#[test]
fn the_report_of_a_ring_buffer_lists_the_earlier_files() {
    let (json, _) = run_with_ring_buffer("ring-report", producer(20, 9092), 15, "kraft,json");
    let report = Report::from_json(json.as_bytes()).expect("the output should be a report");
    assert_eq!(report.verdict, Verdict::Incomplete);
    let resets = report.not_read.iter().find(|it| it.reason == NotReadReason::Limit);
    assert_eq!(resets.map(|entry| entry.count), Some(2), "{report}");
}

#[test]
fn the_messages_of_a_ring_buffer_go_on_in_each_file() {
    let (lines, stderr) = run_with_ring_buffer("ring-messages", producer(20, 9092), 15, "kraft,messages");
    assert_eq!(lines.matches(r#""direction":"request""#).count(), 20, "{lines}");
    assert!(stderr.contains("has reset its session 2 times"), "{stderr}");
}

#[test]
fn produced_records_that_wait_for_a_response_are_not_lost_with_their_file() {
    let file = tshark().readable_copy(SHOP.as_ref());
    let option = "kraft,records,direction=produce";
    let expected = tshark().run(&["-q", "-r", &file, "-z", option]).lines().count();
    let filter = "kraft.request && kraft.api_key == 0";
    let requests = tshark().run(&["-r", &file, "-Y", filter, "-Tfields", "-eframe.number"]);
    let last_request = requests.lines().last().and_then(|frame| frame.parse().ok());
    let packets = last_request.expect("the capture has Produce requests");

    let (lines, stderr) = run_with_ring_buffer("ring-records", pcap(&frames(SHOP)), packets, option);
    assert_eq!(lines.lines().count(), expected, "{stderr}");
    assert!(
        stderr.contains("acknowledgments and topic names may be missing"),
        "{stderr}"
    );
}

#[test]
fn a_segment_that_icmp_quotes_is_no_message() {
    for port in [9092, 19_092] {
        let mut frames = frames_in(&producer(2, port));
        let (time, request) = frames[3].clone();
        let too_large = DestUnreachableHeader::FragmentationNeeded { next_hop_mtu: 576 };
        let builder = PacketBuilder::ethernet2([2; 6], [4; 6])
            .ipv4([10, 20, 0, 254], [10, 20, 0, 1], 64)
            .icmpv4(Icmpv4Type::DestinationUnreachable(too_large));
        let mut error = Vec::new();
        let written = builder.write(&mut error, &request[ETHERNET_HEADER_LEN..]);
        written.expect("writing to a Vec should not fail");
        frames.insert(4, (time, error));

        let file = tshark().write(&format!("icmp-quote-{port}.pcap"), &pcap(&frames));
        for passes in ["-n", "-2"] {
            let messages = tshark().run(&[passes, "-r", &file, "-Y", "kraft", "-Tfields", "-eframe.number"]);
            assert_eq!(messages, "4\n6\n7\n8\n", "port {port}, {passes}");
        }
    }
}
