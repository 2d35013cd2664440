//! Tests that filters and reports find the messages whose segments are out of order, in one pass and in two.

use std::collections::BTreeSet;

use End::{Client, Server};
use kraft_testing::capture_writer::{CaptureWriter, Connection, End};
use kraft_testing::frames::{Frame, frames_in, pcap};
use kraft_testing::produce::{request, response};
use kraft_testing::recordings::read_capture;
use kraft_testing::tls_twin::{TlsTwin, TwinOptions};

use super::cut_packets::cut;
use super::report::read;
use crate::harness::tshark::tshark;

const VERSION: i16 = 9;
const BROKER_PORT: u16 = 9092;
/// The payload size of a full segment.
const MSS: usize = 1448;

/// A connection on which request 1 has its response.
fn opened(writer: &mut CaptureWriter, client_port: u16) -> Connection {
    let mut connection = writer.open(client_port, BROKER_PORT);
    writer.send(&mut connection, Client, &request(VERSION, 1, "shop", 100));
    writer.send(&mut connection, Server, &response(VERSION, 1, 1));
    connection
}

/// Sends the segments with these indexes, in this order, and returns their frames. The others are lost.
fn send_segments(
    writer: &mut CaptureWriter,
    connection: &mut Connection,
    segments: &[&[u8]],
    order: impl IntoIterator<Item = usize>,
) -> Vec<u32> {
    let length_from = |index: usize| segments[index..].iter().map(|segment| segment.len()).sum::<usize>();
    connection.lose(Client, length_from(0));
    let mut frames = Vec::new();
    for index in order {
        frames.push(writer.retransmit(connection, Client, length_from(index) as u32, segments[index]));
        connection.lose(Client, length_from(index + 1));
    }
    frames
}

fn respond(writer: &mut CaptureWriter, connection: &mut Connection, ids: impl IntoIterator<Item = i32>) -> Vec<u32> {
    ids.into_iter()
        .map(|id| writer.send(connection, Server, &response(VERSION, id, 1)))
        .collect()
}

/// The frame and the correlation id of each message that a filter finds, which must be the same in one pass and in two.
fn found(file: &str, options: &[&str]) -> Vec<(u32, i32)> {
    let fields = ["-Tfields", "-eframe.number", "-ekraft.correlation_id"];
    let [one, two] = ["-n", "-2"]
        .map(|passes| tshark().run(&[options, &[passes, "-r", file, "-Y", "kraft.correlation_id"], &fields].concat()));
    assert_eq!(one, two);
    let mut messages = Vec::new();
    for line in one.lines() {
        let (frame, ids) = line.split_once('\t').expect("a line has two fields");
        for id in ids.split(',') {
            messages.push((frame.parse().expect("a frame"), id.parse().expect("an id")));
        }
    }
    messages
}

/// Asserts that filters and the report find this many exchanges, each with a record, and that nothing is left unread.
fn assert_reads_all(file: &str, options: &[&str], exchanges: u64) {
    assert_eq!(found(file, options).len() as u64, 2 * exchanges);
    let report = read(&[options, &["-r", file, "-z", "kraft,json"]].concat());
    assert_eq!(report.capture.messages, 2 * exchanges, "{report}");
    assert_eq!(report.capture.records_produced, Some(exchanges), "{report}");
    assert_eq!(report.not_read, [], "{report}");
}

/// All orders of four segments.
fn orders() -> Vec<[usize; 4]> {
    let mut orders: Vec<_> = (0..256).map(|n| [n & 3, (n >> 2) & 3, (n >> 4) & 3, n >> 6]).collect();
    orders.retain(|order| (0..4).all(|index| order.contains(&index)));
    orders
}

#[test]
fn a_message_is_shown_with_its_last_segment() {
    let mut writer = CaptureWriter::new();
    let mut connection = opened(&mut writer, 50_000);
    let long = request(VERSION, 2, "shop", 5000);
    let frames = send_segments(
        &mut writer,
        &mut connection,
        &Vec::from_iter(long.chunks(MSS)),
        [0, 2, 3, 1],
    );
    let responses = respond(&mut writer, &mut connection, [2]);
    let file = tshark().write("late-segment.pcap", &writer.finish());
    for preference in [
        "tcp.relative_sequence_numbers:TRUE",
        "tcp.relative_sequence_numbers:FALSE",
        "tcp.analyze_sequence_numbers:FALSE",
        "kraft.analyze:FALSE",
    ] {
        assert_eq!(
            found(&file, &["-o", preference])[2..],
            [(frames[3], 2), (responses[0], 2)]
        );
    }

    let saved = tshark().folder("late-segment").join("saved.pcap");
    let saved = saved.to_string_lossy();
    let filter = format!("frame.number == {}", frames[3]);
    tshark().run(&["-2", "-r", &file, "-Y", &filter, "-w", &saved]);
    let lengths = tshark().run(&["-r", &saved, "-Tfields", "-etcp.len"]);
    assert_eq!(lengths.lines().count(), frames.len());
}

/// Each order gets a connection of its own, and is used twice there: only the first hole can be overtaken.
#[test]
fn segments_may_arrive_in_any_order() {
    // Each segment is a request, half of one, or three quarters of one.
    for (name, requests) in [("whole", 4), ("halves", 2), ("unaligned", 3)] {
        let mut writer = CaptureWriter::new();
        for (port, order) in (50_000..).zip(orders()) {
            let mut connection = opened(&mut writer, port);
            for first in [2, 2 + requests] {
                let ids = first..first + requests;
                let bytes: Vec<u8> = ids.clone().flat_map(|id| request(VERSION, id, "shop", 901)).collect();
                let segments = Vec::from_iter(bytes.chunks(bytes.len().div_ceil(4)));
                send_segments(&mut writer, &mut connection, &segments, order);
                respond(&mut writer, &mut connection, ids);
            }
        }
        let file = tshark().write(&format!("any-order-{name}.pcap"), &writer.finish());
        assert_reads_all(&file, &[], 24 * (1 + 2 * requests as u64));
    }
}

#[test]
fn the_first_request_may_be_out_of_order() {
    let mut writer = CaptureWriter::new();
    for (port, order) in (50_000..).zip(orders()) {
        let mut connection = writer.open(port, BROKER_PORT);
        let long = request(VERSION, 1, "shop", 5000);
        send_segments(&mut writer, &mut connection, &Vec::from_iter(long.chunks(MSS)), order);
        respond(&mut writer, &mut connection, [1]);
    }
    assert_reads_all(&tshark().write("first-out-of-order.pcap", &writer.finish()), &[], 24);
}

/// Each connection has another server port, so that nothing suggests Kafka there.
#[test]
fn the_first_requests_may_be_out_of_order_on_an_unknown_port() {
    for requests in [1, 2, 4] {
        let mut writer = CaptureWriter::new();
        for (index, order) in (0..).zip(orders()) {
            let mut connection = writer.open(50_000 + index, 27_300 + index);
            let bytes: Vec<u8> = (1..=requests)
                .flat_map(|id| request(VERSION, id, "shop", 901))
                .collect();
            let segments = Vec::from_iter(bytes.chunks(bytes.len().div_ceil(4)));
            send_segments(&mut writer, &mut connection, &segments, order);
            respond(&mut writer, &mut connection, 1..=requests);
        }
        let file = tshark().write(&format!("unknown-port-{requests}.pcap"), &writer.finish());
        assert_reads_all(&file, &[], 24 * requests as u64);
    }
}

#[test]
fn truncated_segments_may_arrive_in_any_order() {
    for (name, server_port) in [("known", BROKER_PORT), ("unknown", 27_300)] {
        let mut writer = CaptureWriter::new();
        for (index, order) in (0..).zip(orders()) {
            let server_port = if server_port == BROKER_PORT {
                server_port
            } else {
                server_port + index
            };
            let mut connection = writer.open(50_000 + index, server_port);
            for ids in [1..3, 3..5] {
                let bytes: Vec<u8> = ids.clone().flat_map(|id| request(VERSION, id, "shop", 901)).collect();
                let segments = Vec::from_iter(bytes.chunks(bytes.len() / 2).flat_map(|request| request.chunks(600)));
                send_segments(&mut writer, &mut connection, &segments, order);
                respond(&mut writer, &mut connection, ids);
            }
        }
        let whole = tshark().write(&format!("reordered-on-{name}-port.pcap"), &writer.finish());
        let ids = |file: &str| {
            let mut ids = Vec::from_iter(found(file, &[]).into_iter().map(|(_, id)| id));
            ids.sort_unstable();
            ids
        };
        assert_eq!(ids(&whole).len(), 24 * 8, "{name}");
        assert_eq!(ids(&cut(&whole, 200)), ids(&whole), "{name}");
    }
}

#[test]
fn megabytes_may_wait_for_the_start_of_their_message() {
    let mut writer = CaptureWriter::new();
    let mut connection = opened(&mut writer, 50_000);
    let long = request(VERSION, 2, "shop", 3 << 20);
    let segments = Vec::from_iter(long.chunks(60_000));
    let last = segments.len() - 1;
    send_segments(&mut writer, &mut connection, &segments, (1..last).chain([0, last]));
    respond(&mut writer, &mut connection, [2]);
    let long = request(VERSION, 3, "shop", 3 << 20);
    send_segments(
        &mut writer,
        &mut connection,
        &Vec::from_iter(long.chunks(60_000)),
        (1..=last).chain([0]),
    );
    respond(&mut writer, &mut connection, [3]);
    assert_reads_all(&tshark().write("late-start.pcap", &writer.finish()), &[], 3);
}

#[test]
fn a_message_after_a_dropped_one_stays_in_its_frame() {
    let mut writer = CaptureWriter::new();
    let mut connection = opened(&mut writer, 50_000);
    let requests = [2, 3, 4].map(|id| request(VERSION, id, "shop", 100));
    let frames = send_segments(
        &mut writer,
        &mut connection,
        &requests.each_ref().map(Vec::as_slice),
        [1, 2],
    );
    let file = tshark().write("dropped-request.pcap", &writer.finish());
    assert_eq!(found(&file, &[])[2..], [(frames[0], 3), (frames[1], 4)]);
}

#[test]
fn messages_stop_waiting_when_their_hole_is_acknowledged() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(50_000, BROKER_PORT);
    // After these swapped segments, all messages wait behind a hole.
    let first = request(VERSION, 1, "shop", 2000);
    send_segments(&mut writer, &mut connection, &Vec::from_iter(first.chunks(MSS)), [1, 0]);
    respond(&mut writer, &mut connection, [1]);
    let bytes: Vec<u8> = (2..=4).flat_map(|id| request(VERSION, id, "shop", 2000)).collect();
    let segments = Vec::from_iter(bytes.chunks(1000));
    send_segments(
        &mut writer,
        &mut connection,
        &segments,
        [0].into_iter().chain(2..segments.len()),
    );
    let responses = respond(&mut writer, &mut connection, [2, 3, 4]);
    let file = tshark().write("dropped-segment.pcap", &writer.finish());
    let expected = [(0, 3), (0, 4), (0, 2), (1, 3), (2, 4)].map(|(index, id)| (responses[index], id));
    assert_eq!(found(&file, &[])[2..], expected);
    let paired = tshark().run(&[
        "-2",
        "-r",
        &file,
        "-Y",
        "kraft.response_to",
        "-Tfields",
        "-eframe.number",
    ]);
    assert_eq!(paired.lines().count(), 3);
}

#[test]
fn decryption_continues_after_a_late_segment() {
    let mut writer = CaptureWriter::new();
    let mut connection = opened(&mut writer, 50_000);
    let mut bursts = Vec::new();
    for first in (2..).step_by(3).take(orders().len()) {
        let ids = first..first + 3;
        let bytes: Vec<u8> = ids.clone().flat_map(|id| request(VERSION, id, "shop", 900)).collect();
        let segments = Vec::from_iter(bytes.chunks(bytes.len().div_ceil(4)));
        bursts.push(send_segments(&mut writer, &mut connection, &segments, 0..4)[0] as usize - 1);
        respond(&mut writer, &mut connection, ids);
    }
    let plain = frames_in(&writer.finish());
    let mut twin = TlsTwin::of(&plain, TwinOptions::default());
    let handshake = twin.frames.len() - plain.len();
    for (start, order) in bursts.into_iter().zip(orders()) {
        let burst = &mut twin.frames[handshake + start..][..4];
        let reordered: Vec<Frame> = (0..4).map(|at| (burst[at].0, burst[order[at]].1.clone())).collect();
        burst.clone_from_slice(&reordered);
    }
    let keys = tshark().write("late-records.keys", twin.key_log.as_bytes());
    let file = tshark().write("late-records.pcap", &pcap(&twin.frames));
    assert_reads_all(&file, &["-o", &format!("tls.keylog_file:{keys}")], 1 + 24 * 3);
}

#[test]
fn other_protocols_are_not_reordered() {
    let mut writer = CaptureWriter::new();
    opened(&mut writer, 50_000);
    let mut connection = writer.open(50_001, 80);
    let segments: [&[u8]; 3] = [b"GET / HTTP/1.1\r\n", b"Host: example.com\r\n", b"\r\n"];
    send_segments(&mut writer, &mut connection, &segments, [2, 0, 1]);
    let file = tshark().write("late-http.pcap", &writer.finish());
    let details = |options: &[&str]| tshark().run(&[options, &["-r", &file, "-Vx", "-Y", "tcp.port == 80"]].concat());
    assert_eq!(details(&[]), details(&["--disable-protocol", "kraft"]));
}

#[test]
fn the_segments_that_have_waited_are_saved_with_a_message_that_ends_later() {
    let mut writer = CaptureWriter::new();
    let mut connection = opened(&mut writer, 50_000);
    let long = request(VERSION, 2, "shop", 5000);
    let segments = Vec::from_iter(long.chunks(MSS));
    let frames = send_segments(&mut writer, &mut connection, &segments, [1, 0, 2, 3]);
    let file = tshark().write("ends-later.pcap", &writer.finish());

    let saved = tshark().folder("ends-later").join("saved.pcap");
    let saved = saved.to_string_lossy();
    tshark().run(&["-2", "-r", &file, "-Y", "kraft.correlation_id == 2", "-w", &saved]);
    let lengths = tshark().run(&["-r", &saved, "-Tfields", "-etcp.len"]);
    assert_eq!(lengths.lines().count(), frames.len());
}

/// A copy of a file in `tests/captures` that tshark may read.
fn recorded(name: &str) -> String {
    tshark().write(
        &format!("{name}.pcap"),
        &read_capture(format!("tests/captures/{name}.pcap.gz")),
    )
}

#[test]
fn hundreds_of_truncated_segments_may_wait() {
    let file = recorded("snap-length-fetch");
    let ids = BTreeSet::from_iter(found(&file, &[]).into_iter().map(|(_, id)| id));
    assert_eq!(ids, BTreeSet::from([1, 2, 3, 4]));
    let lines = tshark().run(&["-2", "-r", &file]);
    assert!(!lines.contains("Dissector bug"));
    assert!(lines.lines().all(|line| line.matches("Continuation").count() <= 3));
}

#[test]
fn a_segment_that_only_looks_like_the_missing_start_of_a_response_does_not_overtake_it() {
    assert_eq!(found(&recorded("late-start-plugin"), &[]).len(), 4);
}

#[test]
fn no_preference_for_conversations_or_heuristics_loses_a_message() {
    let preferences = tshark().run(&["-G", "defaultprefs"]);
    let mut cases = vec![("proxy-header", "tcp.try_heuristic_first:TRUE")];
    if preferences.contains("conversation_deinterlacing_key") {
        cases.push(("reordered", "protocols.conversation_deinterlacing_key:VMI"));
    }
    for (name, preference) in cases {
        assert_eq!(found(&recorded(name), &["-o", preference]).len(), 60, "{name}");
    }
}
