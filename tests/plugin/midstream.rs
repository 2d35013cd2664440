//! Tests captures of a running producer in both hosts: they begin in the middle, lack segments, or have a snap length.

use std::path::Path;

use End::{Client, Server};
use kraft::{Report, Verdict};
use pcap_file::pcap::{PcapPacket, PcapReader, PcapWriter};

use super::report::{read, read_back};
use crate::support::capture_writer::{CaptureWriter, Connection, End};
use crate::support::produce::{request, response};
use crate::support::tshark::tshark;

const VERSION: i16 = 9;
const CLIENT: u16 = 51_515;
const KAFKA: u16 = 9092;
/// A port that no dissector owns.
const ODD: u16 = 29_092;
/// The data in a full segment.
const FULL: usize = 1448;

fn send(writer: &mut CaptureWriter, connection: &mut Connection, from: End, bytes: &[u8]) {
    bytes
        .chunks(FULL)
        .for_each(|segment| _ = writer.send(connection, from, segment));
}

/// Four requests without a pause. None but the first begins where a segment does.
fn burst() -> Vec<u8> {
    (1..=4).flat_map(|id| request(VERSION, id, "shop", 5000)).collect()
}

fn answer_burst(writer: &mut CaptureWriter, connection: &mut Connection) {
    (1..=4).for_each(|id| send(writer, connection, Server, &response(VERSION, id, 1)));
}

/// The reports of `kraftshark`, and of tshark in one pass and in two.
fn reports(file: &str) -> [Report; 3] {
    let of_tshark = |passes: &[&str]| read(&[passes, &["-r", file, "-z", "kraft,json"]].concat());
    [
        kraft::report(file).expect("it is a capture"),
        of_tshark(&[]),
        of_tshark(&["-2"]),
    ]
}

/// The messages and the written records in each report.
fn counts(file: &str) -> [(u64, u64); 3] {
    reports(file).map(|report| (report.capture.messages, report.capture.records_produced))
}

/// The correlation ids of the responses that have their request, as a second pass shows them.
fn paired(file: &str) -> Vec<i32> {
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
    ids.lines().map(|id| id.parse().expect("it is a number")).collect()
}

/// The capture as `tcpdump -s` would have made it.
fn snapped(capture: &[u8], length: usize) -> Vec<u8> {
    let mut whole = PcapReader::new(capture).expect("it is a pcap file");
    let mut cut = PcapWriter::with_header(Vec::new(), whole.header()).expect("a vector takes all");
    while let Some(packet) = whole.next_packet() {
        let PcapPacket {
            timestamp,
            orig_len,
            data,
        } = packet.expect("it is whole");
        let packet = PcapPacket::new(timestamp, orig_len, &data[..data.len().min(length)]);
        cut.write_packet(&packet).expect("a vector takes all");
    }
    cut.into_writer()
}

#[test]
fn a_real_producer_is_found_on_another_port() {
    let report = read_back(Path::new("captures/cases/producer-midstream.pcap"));
    assert_eq!((report.verdict, report.capture.messages), (Verdict::Ok, 8));
}

#[test]
fn a_request_is_found_inside_a_segment() {
    let mut writer = CaptureWriter::new();
    let mut connection = Connection::midstream(CLIENT, KAFKA);
    send(&mut writer, &mut connection, Client, &burst()[FULL..]);
    answer_burst(&mut writer, &mut connection);
    let file = tshark().write("inside.pcap", &writer.finish());
    assert_eq!((counts(&file), paired(&file)), ([(7, 3); 3], vec![2, 3, 4]));
}

#[test]
fn after_a_hole_over_a_header_the_next_request_is_found_inside_a_segment() {
    let mut writer = CaptureWriter::new();
    let burst = burst();
    let mut connection = writer.open(CLIENT, ODD);
    let second = burst.len() / 4;
    send(&mut writer, &mut connection, Client, &burst[..second]);
    connection.lose(Client, FULL);
    send(&mut writer, &mut connection, Client, &burst[second + FULL..]);
    answer_burst(&mut writer, &mut connection);
    let file = tshark().write("hole-over-header.pcap", &writer.finish());
    assert_eq!((counts(&file), paired(&file)), ([(7, 3); 3], vec![1, 3, 4]));
}

#[test]
fn a_connection_that_begins_with_another_protocol_is_not_searched() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(CLIENT, KAFKA);
    let upload = [
        &b"POST /captures HTTP/1.1\r\n\r\n"[..],
        &request(VERSION, 1, "shop", 100),
    ]
    .concat();
    send(&mut writer, &mut connection, Client, &upload);
    assert_eq!(counts(&tshark().write("upload.pcap", &writer.finish())), [(0, 0); 3]);
}

#[test]
fn the_rest_of_a_response_is_not_called_a_wrong_size() {
    let mut writer = CaptureWriter::new();
    let mut connection = Connection::midstream(CLIENT, ODD);
    send(&mut writer, &mut connection, Client, &request(VERSION, 2, "shop", 100));
    send(&mut writer, &mut connection, Server, &[0xff; 40]);
    send(&mut writer, &mut connection, Server, &response(VERSION, 2, 1));
    let file = tshark().write("rest-of-response.pcap", &writer.finish());
    assert_eq!(counts(&file), [(2, 1); 3]);
}

/// A broker sends the beginning of a long response in a short segment. That one is whole, and the later ones are cut.
#[test]
fn each_cut_message_counts_once_and_is_paired() {
    let mut writer = CaptureWriter::new();
    let mut connection = Connection::midstream(CLIENT, ODD);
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
    let file = tshark().write("snapped-producer.pcap", &snapped(&writer.finish(), 256));
    assert_eq!(
        (counts(&file).map(|(messages, _)| messages), paired(&file)),
        ([6; 3], vec![1, 2, 3])
    );
    assert_eq!(tshark().run(&["-2", "-r", &file, "-Y", "_ws.malformed"]), "");
}

/// This is why the pages advise the preference only if no packet is missing.
#[test]
fn reassembly_out_of_order_loses_all_behind_a_hole() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(CLIENT, KAFKA);
    for id in 1..=10 {
        match request(VERSION, id, "shop", 100) {
            lost if id == 2 => connection.lose(Client, lost.len()),
            request => send(&mut writer, &mut connection, Client, &request),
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
