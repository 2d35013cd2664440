//! Tests captures of a running producer in both hosts: they begin in the middle, lack segments, or have a snap length.

use std::path::Path;

use End::{Client, Server};
use kraft::{Report, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, Connection, End};
use kraft_testing::produce::{request, response};
use pcap_file::pcap::{PcapPacket, PcapReader, PcapWriter};

use super::report::{read, tshark_report};
use crate::harness::tshark::tshark;

const VERSION: i16 = 9;
const CLIENT_PORT: u16 = 51_515;
const BROKER_PORT: u16 = 9092;
/// A port for which no dissector is registered.
const UNASSIGNED_PORT: u16 = 29_092;
/// The payload size of a full segment.
const MSS: usize = 1448;

fn send(writer: &mut CaptureWriter, connection: &mut Connection, from: End, bytes: &[u8]) {
    for segment in bytes.chunks(MSS) {
        writer.send(connection, from, segment);
    }
}

/// Encodes four pipelined requests. Only the first begins at a segment boundary.
fn burst() -> Vec<u8> {
    (1..=4).flat_map(|id| request(VERSION, id, "shop", 5000)).collect()
}

fn respond_to_burst(writer: &mut CaptureWriter, connection: &mut Connection) {
    for id in 1..=4 {
        send(writer, connection, Server, &response(VERSION, id, 1));
    }
}

/// Returns the reports of the offline reader, and of tshark in one pass and in two.
fn reports(file: &str) -> [Report; 3] {
    let of_tshark = |passes: &[&str]| read(&[passes, &["-r", file, "-z", "kraft,json"]].concat());
    [
        kraft::report(file).expect("the capture should be readable"),
        of_tshark(&[]),
        of_tshark(&["-2"]),
    ]
}

/// Returns the number of messages and of produced records in each report.
fn counts(file: &str) -> [(u64, Option<u64>); 3] {
    reports(file).map(|report| (report.capture.messages, report.capture.records_produced))
}

/// Returns the correlation IDs of the responses that are paired with a request in the second pass.
fn paired_ids(file: &str) -> Vec<i32> {
    let ids = tshark().run(&[
        "-2",
        "-r",
        file,
        "-Y",
        "kraft.response_to",
        "-T",
        "fields",
        "-e",
        "kraft.correlation_id",
    ]);
    ids.lines()
        .map(|id| id.parse().expect("the value should be a number"))
        .collect()
}

/// Truncates the packets of a capture as `tcpdump -s` does.
fn with_snap_length(capture: &[u8], length: usize) -> Vec<u8> {
    let mut whole = PcapReader::new(capture).expect("the capture should be a pcap file");
    let mut cut = PcapWriter::with_header(Vec::new(), whole.header()).expect("writing to a Vec cannot fail");
    while let Some(packet) = whole.next_packet() {
        let packet = packet.expect("the packet should be complete");
        let data = &packet.data()[..packet.data().len().min(length)];
        let packet = PcapPacket::new(packet.timestamp(), packet.orig_len(), data).expect("the packet should be valid");
        cut.write_packet(&packet).expect("writing to a Vec cannot fail");
    }
    cut.into_inner()
}

#[test]
fn a_real_producer_is_found_on_another_port() {
    let report = tshark_report(Path::new("captures/incomplete/producer-midstream.pcap"));
    assert_eq!((report.verdict, report.capture.messages), (Verdict::Ok, 8));
}

#[test]
fn a_request_is_found_inside_a_segment() {
    let mut writer = CaptureWriter::new();
    let mut connection = Connection::midstream(CLIENT_PORT, BROKER_PORT);
    send(&mut writer, &mut connection, Client, &burst()[MSS..]);
    respond_to_burst(&mut writer, &mut connection);
    let file = tshark().write("inside.pcap", &writer.finish());
    assert_eq!((counts(&file), paired_ids(&file)), ([(7, Some(3)); 3], vec![2, 3, 4]));
    let info = tshark().run(&["-r", &file, "-Y", "kraft.expert.unframed", "-Tfields", "-e_ws.col.Info"]);
    assert_eq!(info.lines().next(), Some("Continuation"));
}

#[test]
fn after_a_hole_over_a_header_the_next_request_is_found_inside_a_segment() {
    let mut writer = CaptureWriter::new();
    let burst = burst();
    let mut connection = writer.open(CLIENT_PORT, UNASSIGNED_PORT);
    let second = burst.len() / 4;
    send(&mut writer, &mut connection, Client, &burst[..second]);
    connection.lose(Client, MSS);
    send(&mut writer, &mut connection, Client, &burst[second + MSS..]);
    respond_to_burst(&mut writer, &mut connection);
    let file = tshark().write("hole-over-header.pcap", &writer.finish());
    assert_eq!((counts(&file), paired_ids(&file)), ([(7, Some(3)); 3], vec![1, 3, 4]));
}

#[test]
fn a_connection_that_begins_with_another_protocol_is_not_searched() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(CLIENT_PORT, BROKER_PORT);
    let upload = [
        &b"POST /captures HTTP/1.1\r\n\r\n"[..],
        &request(VERSION, 1, "shop", 100),
    ]
    .concat();
    send(&mut writer, &mut connection, Client, &upload);
    assert_eq!(
        counts(&tshark().write("upload.pcap", &writer.finish())),
        [(0, Some(0)); 3]
    );
}

#[test]
fn the_tail_of_a_response_is_not_reported_as_a_bad_size() {
    let mut writer = CaptureWriter::new();
    let mut connection = Connection::midstream(CLIENT_PORT, UNASSIGNED_PORT);
    send(&mut writer, &mut connection, Client, &request(VERSION, 2, "shop", 100));
    send(&mut writer, &mut connection, Server, &[0xff; 40]);
    send(&mut writer, &mut connection, Server, &response(VERSION, 2, 1));
    let file = tshark().write("rest-of-response.pcap", &writer.finish());
    assert_eq!(counts(&file), [(2, Some(1)); 3]);
}

/// A broker sends the start of a long response in a short segment, which is complete. The later segments are truncated.
#[test]
fn each_cut_message_counts_once_and_is_paired() {
    let mut writer = CaptureWriter::new();
    let mut connection = Connection::midstream(CLIENT_PORT, UNASSIGNED_PORT);
    for id in 1..=3 {
        send(
            &mut writer,
            &mut connection,
            Client,
            &request(VERSION, id, "shop", 5000),
        );
        let response = response(VERSION, id, 100);
        for part in [
            &response[..74],
            &response[74..response.len() - 3],
            &response[response.len() - 3..],
        ] {
            send(&mut writer, &mut connection, Server, part);
        }
    }
    let file = tshark().write("snapped-producer.pcap", &with_snap_length(&writer.finish(), 256));
    assert_eq!(
        (counts(&file).map(|(messages, _)| messages), paired_ids(&file)),
        ([6; 3], vec![1, 2, 3])
    );
    assert_eq!(tshark().run(&["-2", "-r", &file, "-Y", "_ws.malformed"]), "");
}

/// This is why the plugin orders segments itself, instead of turning on Wireshark's preference.
#[test]
fn out_of_order_reassembly_loses_everything_after_a_gap() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(CLIENT_PORT, BROKER_PORT);
    for id in 1..=10 {
        let request = request(VERSION, id, "shop", 100);
        if id == 2 {
            connection.lose(Client, request.len());
        } else {
            send(&mut writer, &mut connection, Client, &request);
        }
    }
    let file = tshark().write("hole-and-preference.pcap", &writer.finish());
    let messages = |is_on: &str| {
        let preference = format!("tcp.reassemble_out_of_order:{is_on}");
        read(&["-o", &preference, "-r", &file, "-z", "kraft,json"])
            .capture
            .messages
    };
    assert_eq!(["FALSE", "TRUE"].map(messages), [9, 1]);
}

#[test]
fn out_of_order_segments_only_explain_unread_bytes_if_they_are_not_reassembled() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(CLIENT_PORT, BROKER_PORT);
    send(&mut writer, &mut connection, Client, &request(VERSION, 1, "shop", 100));
    send(&mut writer, &mut connection, Server, &response(VERSION, 1, 1));

    let swapped = request(VERSION, 2, "shop", 100);
    let (head, tail) = swapped.split_at(50);
    connection.lose(Client, head.len());
    writer.send(&mut connection, Client, tail);
    writer.retransmit(&mut connection, Client, swapped.len() as u32, head);
    connection.lose(Client, tail.len());
    send(&mut writer, &mut connection, Server, &response(VERSION, 2, 1));
    writer.send(&mut connection, Client, &[0xff; 20]);

    let file = tshark().write("swap-and-junk.pcap", &writer.finish());
    let reassembled = read(&[
        "-o",
        "tcp.reassemble_out_of_order:TRUE",
        "-r",
        &file,
        "-z",
        "kraft,json",
    ]);
    let [offline, by_default, _] = reports(&file);
    let not_read = |report: Report| Vec::from_iter(report.not_read.iter().map(|entry| entry.text.to_string()));
    let junk = "20 bytes could not be read as Kafka requests or their responses, on a connection to 10.20.0.2:9092";
    assert_eq!(not_read(offline), [junk]);
    assert_eq!(not_read(reassembled), [junk]);
    assert_eq!(not_read(by_default), [junk]);
    assert_eq!(
        not_read(read(&[
            "-o",
            "tcp.check_checksum:TRUE",
            "-r",
            &file,
            "-z",
            "kraft,json"
        ])),
        ["Segments are out of order, and not all messages were read, on a connection to 10.20.0.2:9092"]
    );
}

/// A Heartbeat v3 request, which is not flexible, and its response.
fn heartbeat(id: u8) -> [Vec<u8>; 2] {
    let header = [0, 0, 0, 31, 0, 12, 0, 3, 0, 0, 0, id];
    let request = [&header[..], b"\0\x03app\0\x04shop\0\0\0\x01\0\x04m-12\xff\xff"].concat();
    [request, vec![0, 0, 0, 10, 0, 0, 0, id, 0, 0, 0, 0, 0, 0]]
}

/// Writes a capture that begins with `first` from one end, followed by three heartbeats in segments of `size` bytes.
fn heartbeats_after(name: &str, port: u16, (from, first): (End, &[u8]), size: usize) -> String {
    let mut writer = CaptureWriter::new();
    let mut connection = Connection::midstream(CLIENT_PORT, port);
    send(&mut writer, &mut connection, from, first);
    for id in 10..13 {
        for (end, message) in [Client, Server].into_iter().zip(heartbeat(id)) {
            for segment in message.chunks(size) {
                writer.send(&mut connection, end, segment);
            }
        }
    }
    tshark().write(name, &writer.finish())
}

#[test]
fn a_guessed_size_does_not_swallow_later_messages() {
    let in_a_record = request(VERSION, 1, "other", 500_000);
    let tails: [(End, &[u8]); 5] = [
        (Server, &[0; 3]),
        (Server, &[0, 1, 0, 0, 0, 0]),
        (Client, &[0, 16, 0, 0, 0, 0]),
        (Client, &[0, 16, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]),
        (Client, &in_a_record[..2 * MSS]),
    ];
    for (index, tail) in tails.into_iter().enumerate() {
        for size in [20, MSS] {
            let file = heartbeats_after(&format!("guess-{index}-{size}.pcap"), BROKER_PORT, tail, size);
            assert_eq!(
                (counts(&file), paired_ids(&file)),
                ([(6, Some(0)); 3], vec![10, 11, 12]),
                "{file}"
            );
        }
    }
}

#[test]
fn the_first_size_prefix_may_have_its_own_segment() {
    let file = heartbeats_after("own-segment.pcap", BROKER_PORT, (Client, &[]), 4);
    assert_eq!(
        (counts(&file), paired_ids(&file)),
        ([(6, Some(0)); 3], vec![10, 11, 12])
    );
}

#[test]
fn group_traffic_is_found_on_any_port() {
    for port in [UNASSIGNED_PORT, CLIENT_PORT + 1] {
        let file = heartbeats_after(&format!("group-{port}.pcap"), port, (Client, &[]), MSS);
        assert_eq!(counts(&file), [(6, Some(0)); 3]);
    }
}

#[test]
fn a_connection_is_taken_back_from_another_heuristic() {
    let mut response = vec![0, 0, 0, 40, 0, 0, 0, 9];
    response.resize(44, 0);
    let file = heartbeats_after("smpp.pcap", UNASSIGNED_PORT, (Server, &response), MSS);
    assert_eq!(
        (counts(&file), paired_ids(&file)),
        ([(6, Some(0)); 3], vec![10, 11, 12])
    );
    assert_eq!(
        tshark().run(&["--disable-heuristic", "kraft_tcp", "-r", &file, "-Y", "kraft"]),
        ""
    );
}
