//! End-to-end tests with tshark: Kafka is recognized on any port, in both directions, on all link types, inside TLS and after
//! SASL. Other protocols are not affected. After lost framing, decoding resumes as soon as possible.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use End::{Client, Server};
use kraft_testing::capture_writer::{CaptureWriter, Connection, End, concat_captures, with_ports_mapped};
use kraft_testing::captured::{CapturedPdu, captured_pdus};
use kraft_testing::corpus::{all_captures, bundled, name};
use kraft_testing::wire::with_size_prefix;
use serde_json::Value;

use crate::harness::pdml::{self, Item};
use crate::harness::tshark::tshark;

/// The port of the controllers in all captures.
const CONTROLLER_PORT: u16 = 9093;
/// A port for which no dissector is registered.
const UNASSIGNED_PORT: u16 = 39_093;
/// The default port of brokers.
const BROKER_PORT: u16 = 9092;
/// An ephemeral port for which the EtherNet/IP dissector is registered.
const ENIP: u16 = 44_818;
/// An ephemeral port of the AMS dissector, which is in a plugin that Wireshark may load after ours.
const AMS: u16 = 48_898;
/// An ephemeral port for which no dissector is registered.
const EPHEMERAL: u16 = 51_515;
/// Disables the heuristic, so that only configured ports are decoded.
const NO_HEURISTICS: [&str; 2] = ["--disable-heuristic", "kraft_tcp"];
/// Wireshark's expert severity `PI_NOTE`.
const NOTE: u32 = 0x0040_0000;

// Any port.

#[test]
#[ignore = "slow"]
fn the_port_of_the_server_does_not_matter() {
    for port in [BROKER_PORT, UNASSIGNED_PORT, 29_093, 1024] {
        let remapped = on_server_port(&mixed_capture(), port);
        assert_same(
            mixed_dissection(),
            &dissect(&format!("server-{port}.pcap"), &remapped, &[]),
        );
    }
}

#[test]
#[ignore = "slow"]
fn the_port_of_the_client_does_not_matter() {
    for (server, client) in [
        (CONTROLLER_PORT, BROKER_PORT),
        (UNASSIGNED_PORT, BROKER_PORT),
        (UNASSIGNED_PORT, ENIP),
        (UNASSIGNED_PORT, AMS),
    ] {
        let remapped = with_ports_mapped(
            &mixed_capture(),
            |old| if old == CONTROLLER_PORT { server } else { client },
        );
        let file = format!("client-{client}-server-{server}.pcap");
        assert_same(mixed_dissection(), &dissect(&file, &remapped, &[]));
    }
}

#[test]
#[ignore = "slow"]
fn ports_of_other_protocols_are_left_alone() {
    let file = format!("server-{ENIP}.pcap");
    let remapped = on_server_port(&read("seg-split-points.pcap"), ENIP);
    let forced = format!("tcp.port=={ENIP},enip");
    let expected = dissect(&file, &remapped, &[&NO_HEURISTICS[..], &["-d", &forced]].concat());
    assert_eq!(dissect(&file, &remapped, &NO_HEURISTICS).layers, expected.layers);
    assert!(expected.trees.is_empty());
}

#[test]
#[ignore = "slow"]
fn the_link_does_not_matter() {
    for file in ["link-ipv6.pcap", "link-vlan.pcap", "link-null.pcap", "link-sll2.pcap"] {
        let capture = read(file);
        let remapped = on_server_port(&capture, UNASSIGNED_PORT);
        assert_same(
            &dissect(file, &capture, &[]),
            &dissect(&format!("odd-{file}"), &remapped, &[]),
        );
    }
}

#[test]
#[ignore = "slow"]
fn real_brokers_are_found_on_any_port() {
    let capture = concat_captures(&["v4-kafka-3.9.pcap", "sasl-kafka-4.4.pcap"].map(read));
    let remapped = on_server_port(&capture, UNASSIGNED_PORT);
    assert_same(
        &dissect("real.pcap", &capture, &[]),
        &dissect("odd-real.pcap", &remapped, &[]),
    );
}

/// Concatenates captures in which each connection has its own client address or its own handshake.
fn mixed_capture() -> Vec<u8> {
    let files = [
        "typical-v4",
        "correlation-reordered",
        "errors-v4",
        "seg-coalesced",
        "seg-split-points",
    ];
    concat_captures(&files.map(|file| read(&format!("{file}.pcap"))))
}

/// Returns the dissection of [`mixed_capture`] on the default controller port.
fn mixed_dissection() -> &'static TsharkDissection {
    static DISSECTION: OnceLock<TsharkDissection> = OnceLock::new();
    DISSECTION.get_or_init(|| dissect("several.pcap", &mixed_capture(), &[]))
}

fn on_server_port(capture: &[u8], port: u16) -> Vec<u8> {
    with_ports_mapped(capture, |old| if old == CONTROLLER_PORT { port } else { old })
}

// Ports configured by the user.

#[test]
#[ignore = "slow"]
fn decode_as_works_on_the_port_of_either_end() {
    let (client, capture) = one_connection();
    let expected = dissect("told.pcap", &capture, &[]);
    let odd = on_server_port(&capture, UNASSIGNED_PORT);
    for port in [UNASSIGNED_PORT, client] {
        let decode_as = format!("tcp.port=={port},kraft");
        let forced = dissect(
            "told-odd.pcap",
            &odd,
            &[&NO_HEURISTICS[..], &["-d", &decode_as]].concat(),
        );
        assert_same(&expected, &forced);
    }
}

#[test]
#[ignore = "slow"]
fn a_list_of_ports_may_hold_both_ends() {
    let (client, capture) = one_connection();
    let expected = dissect("both.pcap", &capture, &[]);
    let both = format!("kraft.tcp.port:{CONTROLLER_PORT},{client}");
    assert_same(&expected, &dissect("both.pcap", &capture, &["-o", &both]));
    let odd = on_server_port(&capture, UNASSIGNED_PORT);
    let both = format!("kraft.tcp.port:{UNASSIGNED_PORT},{client}");
    assert_same(
        &expected,
        &dissect("both-odd.pcap", &odd, &[&NO_HEURISTICS[..], &["-o", &both]].concat()),
    );
}

#[test]
#[ignore = "slow"]
fn without_heuristics_an_odd_port_is_left_alone() {
    let (_, capture) = one_connection();
    let odd = on_server_port(&capture, UNASSIGNED_PORT);
    assert_eq!(dissect("left-alone.pcap", &odd, &NO_HEURISTICS).trees, BTreeMap::new());
}

/// Returns the client port and the bytes of a capture with a single connection.
fn one_connection() -> (u16, Vec<u8>) {
    let capture = bundled("correlation-reordered.pcap");
    let first = &pdus(&capture)[0];
    (first.source.port(), read(name(&capture)))
}

// Captures that begin midstream.

#[test]
#[ignore = "slow"]
fn a_response_does_not_open_a_connection_on_an_odd_port() {
    let mut writer = CaptureWriter::new();
    let mut lone = Connection::midstream(EPHEMERAL, UNASSIGNED_PORT);
    writer.send(&mut lone, Server, &registration_response(7));
    writer.send(&mut lone, Server, &registration_response(8));
    let dissection = dissect("response-only.pcap", &writer.finish(), &[]);
    assert_eq!(dissection.trees, BTreeMap::new());
}

#[test]
#[ignore = "slow"]
fn connections_older_than_the_capture_are_found_at_their_first_request() {
    let mut writer = CaptureWriter::new();
    let mut connection = Connection::midstream(EPHEMERAL, UNASSIGNED_PORT);
    // The SMPP heuristic claims this response and waits for more bytes after it.
    let orphan = writer.send(&mut connection, Server, &registration_response(7));
    let first = exchange(&mut writer, &mut connection, 8);
    let next = exchange(&mut writer, &mut connection, 9);
    let file = tshark().write("joined-odd.pcap", &writer.finish());
    for passes in [&[][..], &["-2"]] {
        let text = tshark().run(&[passes, &["-r", &file, "-T", "pdml"]].concat());
        let dissection = TsharkDissection::from_pdml(&text);
        assert_eq!(dissection.frames(), [first, next].concat(), "{passes:?}");
        assert_eq!(dissection.value(first[0], "kraft.broker_id"), "1");
        assert_eq!(
            dissection.value(orphan, "kraft.api_key"),
            "",
            "its request is not known"
        );
        for [request, response] in [first, next] {
            assert_eq!(
                dissection.value(response, "kraft.response_to"),
                request.to_string(),
                "{passes:?}"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn connections_older_than_the_capture_are_shown_on_known_ports() {
    let mut writer = CaptureWriter::new();
    let mut connection = Connection::midstream(EPHEMERAL, CONTROLLER_PORT);
    let orphan = writer.send(&mut connection, Server, &registration_response(7));
    let first = exchange(&mut writer, &mut connection, 8);
    let mut inside = Connection::midstream(EPHEMERAL + 1, CONTROLLER_PORT);
    let strays = [
        writer.send(&mut inside, Client, &registration(8)[100..]),
        writer.send(&mut inside, Server, &registration_response(8)[10..]),
    ];
    let next = exchange(&mut writer, &mut inside, 9);
    let dissection = dissect("joined.pcap", &writer.finish(), &[]);
    assert_eq!(dissection.value(orphan, "kraft.correlation_id"), "7");
    assert_eq!(
        dissection.value(orphan, "kraft.api_key"),
        "",
        "its request is not known"
    );
    for stray in strays {
        dissection.assert_raw(stray);
    }
    dissection.assert_exchange(first[0], first[1]);
    dissection.assert_exchange(next[0], next[1]);
}

// Lost framing.

/// Invalid size prefixes. The last one is the text "GET ".
const IMPLAUSIBLE: [u32; 5] = [u32::MAX, 0x8000_0000, (100 << 20) + 1, 0x7fff_ffff, 0x4745_5420];

#[test]
#[ignore = "slow"]
fn implausible_lengths_do_not_stall_reassembly() {
    assert_implausible_lengths_are_survived(&IMPLAUSIBLE, "implausible.pcap", &[]);
}

#[test]
#[ignore = "slow"]
fn the_maximum_message_size_is_configurable() {
    assert_implausible_lengths_are_survived(&[1001, 5000], "limited.pcap", &["-o", "kraft.max_message_size:1000"]);
}

fn assert_implausible_lengths_are_survived(sizes: &[u32], file: &str, options: &[&str]) {
    let Implausible {
        capture,
        invalid,
        valid,
    } = implausible(sizes);
    let text = pdml_of(file, &capture, options);
    let dissection = TsharkDissection::from_pdml(&text);
    for (frame, size) in invalid {
        assert_eq!(dissection.value(frame, "kraft.length"), size.to_string());
        dissection.assert_only(frame, &["kraft.length", "kraft.expert.frame_length", "kraft.undecoded"]);
    }
    for [request, response] in valid {
        dissection.assert_exchange(request, response);
    }
    assert_eq!(text.matches("kraft.expert.frame_length").count(), sizes.len() * 2);
    assert_expert_item_is_under_length(&text);
}

/// Connections that lose their framing and find it again.
struct Implausible {
    capture: Vec<u8>,
    /// The frames with an invalid size prefix, each with that size.
    invalid: Vec<(u32, i32)>,
    /// The request and response frames of the valid exchanges.
    valid: Vec<[u32; 2]>,
}

/// Builds a connection for each size and direction: a valid exchange, the invalid size, and another valid exchange.
fn implausible(sizes: &[u32]) -> Implausible {
    let mut writer = CaptureWriter::new();
    let mut invalid = Vec::new();
    let mut valid = Vec::new();
    for ((&size, from), client) in sizes
        .iter()
        .flat_map(|size| [(size, Client), (size, Server)])
        .zip(EPHEMERAL..)
    {
        let mut connection = writer.open(client, CONTROLLER_PORT);
        valid.push(exchange(&mut writer, &mut connection, 1));
        let body = if from == Client {
            registration(2)
        } else {
            registration_response(2)
        };
        let bad_prefix = [&size.to_be_bytes(), &body[4..]].concat();
        invalid.push((writer.send(&mut connection, from, &bad_prefix), size as i32));
        valid.push(exchange(&mut writer, &mut connection, 3));
    }
    Implausible {
        capture: writer.finish(),
        invalid,
        valid,
    }
}

/// Asserts that each `frame_length` expert item is a descendant of the size prefix.
fn assert_expert_item_is_under_length(pdml: &str) {
    let document = roxmltree::Document::parse(pdml).expect("PDML is XML");
    let expert_items = document
        .descendants()
        .filter(|node| node.attribute("name") == Some("kraft.expert.frame_length"));
    for node in expert_items {
        assert!(
            node.ancestors()
                .any(|above| above.attribute("name") == Some("kraft.length"))
        );
    }
}

#[test]
#[ignore = "slow"]
fn stray_bytes_are_shown_until_the_next_message() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(EPHEMERAL, CONTROLLER_PORT);
    // The port alone does not claim a connection that begins with stray bytes.
    exchange(&mut writer, &mut connection, 0);
    writer.send(
        &mut connection,
        Client,
        &[&[0xff; 4][..], &registration(1)[4..60]].concat(),
    );
    let strays = [&registration(1)[60..], &[0; 40], &registration(2)[20..]];
    let strays = strays.map(|bytes| writer.send(&mut connection, Client, bytes));
    let valid = exchange(&mut writer, &mut connection, 3);
    let dissection = dissect("strays.pcap", &writer.finish(), &[]);
    for stray in strays {
        dissection.assert_only(stray, &["kraft.expert.unframed", "kraft.undecoded"]);
    }
    dissection.assert_exchange(valid[0], valid[1]);
}

#[test]
#[ignore = "slow"]
fn a_lost_segment_loses_the_messages_that_it_touches() {
    let Holes {
        capture,
        touched,
        valid,
    } = holes();
    let dissection = dissect("holes.pcap", &capture, &[]);
    for [request, response] in valid {
        dissection.assert_exchange(request, response);
    }
    for frame in touched {
        dissection.assert_raw(frame);
    }
}

/// Connections of which a segment was not captured.
struct Holes {
    capture: Vec<u8>,
    /// The frames with the remains of the messages that have a gap.
    touched: Vec<u32>,
    /// The request and response frames of the complete exchanges.
    valid: Vec<[u32; 2]>,
}

/// Builds a connection with four exchanges for each kind of gap and direction. The gap is in the second exchange: over
/// the size prefix, inside the message, at its end, or over all of it.
fn holes() -> Holes {
    let mut writer = CaptureWriter::new();
    let mut valid = Vec::new();
    let mut touched = Vec::new();
    let holes = [0..100, 50..100, 100..PADDED_LEN, 0..PADDED_LEN]
        .into_iter()
        .flat_map(|hole| [(Client, hole.clone()), (Server, hole)]);
    for ((from, hole), client) in holes.zip(EPHEMERAL + 100..) {
        let mut connection = writer.open(client, CONTROLLER_PORT);
        valid.push(exchange(&mut writer, &mut connection, 1));
        for (message, end) in [(registration(2), Client), (registration_response(2), Server)] {
            let hole = if end == from {
                hole.clone()
            } else {
                PADDED_LEN..PADDED_LEN
            };
            touched.extend(send_with_hole(
                &mut writer,
                &mut connection,
                end,
                &padded(message),
                &hole,
            ));
        }
        valid.extend([3, 4].map(|id| exchange(&mut writer, &mut connection, id)));
    }
    Holes {
        capture: writer.finish(),
        touched,
        valid,
    }
}

/// The length to which messages are padded before a gap is cut into them.
const PADDED_LEN: usize = 400;

/// Sends a message without the bytes in `hole`. Returns the frames around the gap, or none if it is empty.
fn send_with_hole(
    writer: &mut CaptureWriter,
    connection: &mut Connection,
    from: End,
    message: &[u8],
    hole: &Range<usize>,
) -> Vec<u32> {
    let before = writer.send(connection, from, &message[..hole.start]);
    connection.lose(from, hole.len());
    let after = writer.send(connection, from, &message[hole.end..]);
    if hole.is_empty() {
        Vec::new()
    } else {
        vec![before, after]
    }
}

#[test]
#[ignore = "slow"]
fn retransmissions_are_shown_once() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(EPHEMERAL, UNASSIGNED_PORT);
    let request = registration(1);
    let response_bytes = registration_response(1);
    writer.send(&mut connection, Client, &request[..100]);
    writer.retransmit(&mut connection, Client, 100, &request[..100]);
    let whole = writer.send(&mut connection, Client, &request[100..]);
    writer.retransmit(&mut connection, Client, request.len() as u32, &request);
    let response = writer.send(&mut connection, Server, &response_bytes);
    writer.retransmit(&mut connection, Server, response_bytes.len() as u32, &response_bytes);
    let next = exchange(&mut writer, &mut connection, 2);
    let dissection = dissect("again.pcap", &writer.finish(), &[]);
    assert_eq!(dissection.frames(), [whole, response, next[0], next[1]]);
    dissection.assert_exchange(whole, response);
    dissection.assert_exchange(next[0], next[1]);
}

/// Wireshark's TCP dissector drops the new bytes of a segment that begins with retransmitted ones.
#[test]
#[ignore = "slow"]
fn overlapping_segments_are_read() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(EPHEMERAL, UNASSIGNED_PORT);
    let request = registration(1);
    writer.send(&mut connection, Client, &request[..50]);
    writer.send(&mut connection, Client, &request[50..100]);
    let whole = writer.retransmit(&mut connection, Client, 30, &request[70..]);
    let response = writer.send(&mut connection, Server, &registration_response(1));
    let next = exchange(&mut writer, &mut connection, 2);
    let capture = writer.finish();
    for preference in ["tcp.reassemble_out_of_order:FALSE", "tcp.reassemble_out_of_order:TRUE"] {
        let dissection = dissect("overlap.pcap", &capture, &["-o", preference]);
        assert_eq!(dissection.frames(), [whole, response, next[0], next[1]]);
        dissection.assert_exchange(whole, response);
        dissection.assert_exchange(next[0], next[1]);
    }
}

// Passes and filters.

/// Builds a capture with valid connections on an unassigned port, and broken framing on the controller port.
fn valid_and_broken_connections() -> Vec<u8> {
    concat_captures(&[
        on_server_port(&mixed_capture(), UNASSIGNED_PORT),
        implausible(&IMPLAUSIBLE).capture,
        holes().capture,
    ])
}

#[test]
#[ignore = "slow"]
fn one_pass_shows_the_same_damaged_connections_as_two() {
    let capture = valid_and_broken_connections();
    let mut two = dissect("passes.pcap", &capture, &[]).trees;
    let one = tshark().run(&["-r", &tshark().write("passes.pcap", &capture), "-T", "pdml"]);
    let mut one = pdml::pdus(&one);
    // These fields refer to later frames, which the first pass has not seen.
    let later = ["kraft.response_in", "kraft.occurrences", "kraft.last_occurrence"];
    for pdu in one.values_mut().chain(two.values_mut()).flatten() {
        if pdu.iter().any(|item| item.filter == "kraft.response_in") {
            pdu.retain(|item| item.filter != "kraft.idle");
        }
        pdu.retain(|item| !later.contains(&&*item.filter));
    }
    assert_eq!(one, two);
}

#[test]
#[ignore = "slow"]
fn filters_do_not_change_what_is_shown() {
    let capture = valid_and_broken_connections();
    let all = dissect("filters.pcap", &capture, &[]).unnumbered();
    for (read, display) in [
        ("kraft", "kraft.length"),
        ("tcp", "kraft.length"),
        ("kraft", "kraft.response_to"),
    ] {
        let filtered = dissect("filters.pcap", &capture, &["-R", read, "-Y", display]);
        // The other display filter hides the requests.
        if display == "kraft.length" {
            filtered.assert_links_are_mutual();
        }
        let expected: Vec<_> = all
            .iter()
            .filter(|pdus| pdus.iter().flatten().any(|item| item.filter == display))
            .collect();
        assert_eq!(
            filtered.unnumbered().iter().collect::<Vec<_>>(),
            expected,
            "-R {read} -Y {display}"
        );
    }
}

// Version negotiation and SASL.

#[test]
#[ignore = "slow"]
fn a_rejected_api_versions_request_gets_a_v0_response() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(EPHEMERAL, UNASSIGNED_PORT);
    let mut rejected = Vec::new();
    for (id, version) in [(1, 4), (2, 5)] {
        rejected.push(send_exchange(
            &mut writer,
            &mut connection,
            &api_versions(version, id),
            &unsupported_version_response(id),
        ));
    }
    let valid = exchange(&mut writer, &mut connection, 3);
    let text = pdml_of("refused.pcap", &writer.finish(), &[]);
    let dissection = TsharkDissection::from_pdml(&text);
    for [request, response] in rejected {
        dissection.assert_exchange(request, response);
        assert_eq!(dissection.value(response, "kraft.error_code"), "35");
    }
    dissection.assert_exchange(valid[0], valid[1]);
    // Wireshark 5.0 takes the SYN for that of a scanner, because it has no options.
    let (syn, after_syn) = text.split_once("</packet>").expect("there are packets");
    assert!(worst_severity(syn) <= NOTE || syn.contains("scanner detected"), "{syn}");
    assert!(worst_severity(after_syn) <= NOTE, "an expert item above Note");
}

/// Returns the highest severity of all expert items.
fn worst_severity(pdml: &str) -> u32 {
    let lines = pdml
        .lines()
        .filter(|line| line.contains("name=\"_ws.expert.severity\""));
    lines
        .filter_map(|line| attribute(line, "show")?.parse().ok())
        .max()
        .unwrap_or(0)
}

#[test]
#[ignore = "slow"]
fn sasl_does_not_disturb_pairing() {
    let capture = bundled("sasl-kafka-4.4.pcap");
    let text = pdml_of("sasl.pcap", &read("sasl-kafka-4.4.pcap"), &[]);
    let dissection = TsharkDissection::from_pdml(&text);
    let mut reserved = 0;
    let pdus = pdus(&capture);
    for response in pdus.iter().filter(|pdu| pdu.source.port() == CONTROLLER_PORT) {
        let id = &response.bytes[4..8];
        let is_request =
            |pdu: &&CapturedPdu| pdu.destination == response.source && pdu.connection == response.connection;
        let mut requests = pdus.iter().filter(is_request).filter(|pdu| &pdu.bytes[8..12] == id);
        let request = requests
            .next()
            .unwrap_or_else(|| panic!("frame {}: no request", response.frame));
        dissection.assert_exchange(request.frame, response.frame);
        if id > &[0x7f, 0xff, 0xff, 0xf7][..] {
            reserved += 1;
        }
    }
    assert!(reserved > 8, "SASL requests should use reserved correlation IDs");
    assert!(!text.contains("not-a-secret"), "a token is shown decoded");
}

/// Sends a SaslHandshake v0 and its response, after which raw tokens follow. Returns the two frames.
fn sasl_handshake_v0(writer: &mut CaptureWriter, connection: &mut Connection) -> [u32; 2] {
    let handshake = [&[0, 17, 0, 0, 0, 0, 0, 1, 0, 3][..], b"b-1", &[0, 5], b"PLAIN"].concat();
    let accepted = [&[0, 0, 0, 1, 0, 0, 0, 0, 0, 1, 0, 5][..], b"PLAIN"].concat();
    send_exchange(
        writer,
        connection,
        &with_size_prefix(&handshake),
        &with_size_prefix(&accepted),
    )
}

/// Without its analysis of sequence numbers, Wireshark passes retransmissions on.
#[test]
#[ignore = "slow"]
fn a_retransmitted_sasl_token_stays_secret() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(EPHEMERAL, UNASSIGNED_PORT);
    let first_request = api_versions(0, 0);
    writer.send(&mut connection, Client, &first_request);
    writer.pause(Duration::from_millis(200));
    writer.retransmit(&mut connection, Client, first_request.len() as u32, &first_request);
    writer.send(&mut connection, Server, &unsupported_version_response(0));
    sasl_handshake_v0(&mut writer, &mut connection);
    let token = with_size_prefix(b"\0alice\0open-sesame");
    writer.send(&mut connection, Client, &token);
    writer.pause(Duration::from_millis(200));
    writer.retransmit(&mut connection, Client, token.len() as u32, &token);

    let file = tshark().write("token-twice.pcap", &writer.finish());
    let text = tshark().run(&["-r", &file, "-O", "kraft", "-o", "tcp.analyze_sequence_numbers:FALSE"]);
    assert_eq!(text.matches(": alice").count(), 2, "{text}");
    assert!(!text.contains("sesame") && !text.contains("736573616d65"), "{text}");
}

#[test]
#[ignore = "slow"]
fn raw_sasl_tokens_are_not_read_as_kafka() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(EPHEMERAL, UNASSIGNED_PORT);
    let handshake = sasl_handshake_v0(&mut writer, &mut connection);
    let tokens = [
        (Client, &b"\0alice\0open-sesame"[..]),
        (Server, &b"\x01\x02challenge"[..]),
        (Client, &b"\0\x3e\0\x04"[..]),
        (Server, &b""[..]),
    ];
    let tokens = tokens.map(|(from, token)| writer.send(&mut connection, from, &with_size_prefix(token)));
    let api_versions = send_exchange(
        &mut writer,
        &mut connection,
        &api_versions(0, 2),
        &unsupported_version_response(2),
    );
    let valid = exchange(&mut writer, &mut connection, 3);
    let file = tshark().write("tokens.pcap", &writer.finish());
    let text = tshark().run(&["-2", "-r", &file, "-T", "pdml"]);
    let dissection = TsharkDissection::from_pdml(&text);
    for [request, response] in [handshake, api_versions, valid] {
        dissection.assert_exchange(request, response);
    }
    let with_user = ["kraft.length", "kraft.undecoded", "kraft.sasl.user"];
    // PLAIN has no challenge.
    let flagged = [
        &with_user[..2],
        &["kraft.expert.sasl_token_not_empty"],
        &["kraft.remedy"; 2],
    ]
    .concat();
    let expected_fields = [&with_user[..], &flagged, &with_user[..], &with_user[..1]];
    for (frame, fields) in tokens.into_iter().zip(expected_fields) {
        dissection.assert_only(frame, fields);
    }
    assert!(!text.contains("sesame"), "a token is shown decoded");
    let infos = tshark().run(&["-r", &file, "-Y", "kraft", "-T", "fields", "-e", "_ws.col.Info"]);
    assert_eq!(
        infos.lines().filter(|info| info.starts_with("SASL token")).count(),
        tokens.len(),
        "{infos}"
    );
}

// TLS.

/// Returns the TLS captures, which embed their secrets.
fn encrypted() -> Vec<PathBuf> {
    let is_encrypted = |path: &PathBuf| name(path).starts_with("tls") && name(path).ends_with(".pcapng");
    let captures: Vec<PathBuf> = all_captures().into_iter().filter(is_encrypted).collect();
    assert!(captures.len() >= 2, "TLS 1.2 and TLS 1.3");
    captures
}

#[test]
#[ignore = "slow"]
fn decrypted_registrations_match_the_broker_log() {
    for capture in encrypted() {
        let log = fs::read(capture.with_extension("log.json")).expect("a log beside the capture");
        let log: Value = serde_json::from_slice(&log).expect("a log is JSON");
        let registrations = log["registrations"].as_array().expect("a log has registrations");
        let logged: BTreeMap<_, _> = registrations.iter().map(logged).collect();
        assert!(!logged.is_empty());
        assert_eq!(decrypted(&capture), logged, "{}", name(&capture));
    }
}

/// Identifies a registration by the broker's client port and the correlation ID.
type RegistrationKey = (String, String);

/// The field values of a registration request and its response, by filter name.
type FieldValues = BTreeMap<&'static str, String>;

/// Request fields, each with its JSON pointer into the log.
const REQUEST_FIELDS: [(&str, &str); 4] = [
    ("kraft.broker_id", "/request/brokerId"),
    ("kraft.cluster_id", "/request/clusterId"),
    ("kraft.uuid", "/request/incarnationId"),
    ("kraft.previous_broker_epoch", "/request/previousBrokerEpoch"),
];
/// Response fields, each with its JSON pointer into the log.
const RESPONSE_FIELDS: [(&str, &str); 3] = [
    ("kraft.throttle_time_ms", "/response/throttleTimeMs"),
    ("kraft.error_code", "/response/errorCode"),
    ("kraft.broker_epoch", "/response/brokerEpoch"),
];

fn logged(registration: &Value) -> (RegistrationKey, FieldValues) {
    let plain = |path: &str| match registration.pointer(path) {
        Some(Value::String(text)) => text.clone(),
        Some(value) => value.to_string(),
        None => String::new(),
    };
    let facts = REQUEST_FIELDS
        .iter()
        .chain(&RESPONSE_FIELDS)
        .map(|&(filter, path)| (filter, plain(path)))
        .collect();
    ((plain("/client_port"), plain("/correlation_id")), facts)
}

fn decrypted(capture: &Path) -> BTreeMap<RegistrationKey, FieldValues> {
    let file = tshark().readable_copy(capture);
    let mut registrations: BTreeMap<RegistrationKey, FieldValues> = BTreeMap::new();
    for (fields, port, filter) in [
        (
            &REQUEST_FIELDS[..],
            "tcp.srcport",
            "kraft.api_key == 62 && tls && tcp.dstport == 9093",
        ),
        (
            &RESPONSE_FIELDS,
            "tcp.dstport",
            "kraft.api_key == 62 && tls && tcp.srcport == 9093",
        ),
    ] {
        let names: Vec<&str> = [port, "kraft.correlation_id"]
            .into_iter()
            .chain(fields.iter().map(|field| field.0))
            .collect();
        for row in rows(&file, filter, &names) {
            let facts = registrations.entry((row[0].clone(), row[1].clone())).or_default();
            facts.extend(fields.iter().map(|field| field.0).zip(row[2..].iter().cloned()));
        }
    }
    registrations
}

/// Returns the first value of each field in each frame that matches `filter`.
fn rows(file: &str, filter: &str, fields: &[&str]) -> Vec<Vec<String>> {
    let fields = fields.iter().flat_map(|field| ["-e", field]);
    let arguments = ["-2", "-r", file, "-Y", filter, "-T", "fields", "-E", "occurrence=f"]
        .into_iter()
        .chain(fields);
    let text = tshark().run(&arguments.collect::<Vec<_>>());
    text.lines()
        .map(|line| line.split('\t').map(str::to_owned).collect())
        .collect()
}

#[test]
#[ignore = "slow"]
fn encrypted_brokers_are_found_on_any_port() {
    for capture in encrypted() {
        let bytes = fs::read(&capture).expect("the capture should exist");
        let remapped = with_ports_mapped(&bytes, |old| if old == CONTROLLER_PORT { 40_443 } else { old });
        let mut both = [
            dissect(name(&capture), &bytes, &[]),
            dissect(&format!("odd-{}", name(&capture)), &remapped, &[]),
        ];
        // On an odd port, the acknowledgments before the first request are not timed.
        for dissection in &mut both {
            for item in dissection.trees.values_mut().flatten().flatten() {
                if ["kraft.queue_time", "kraft.service_time"].contains(&&*item.filter) {
                    item.show.clear();
                }
            }
        }
        assert_same(&both[0], &both[1]);
    }
}

// Helpers for tshark's output.

/// The parts of tshark's PDML output that these tests compare.
struct TsharkDissection {
    /// The items of each PDU by frame.
    trees: BTreeMap<u32, Vec<Vec<Item>>>,
    /// The protocols in each frame.
    layers: Vec<String>,
}

fn dissect(file: &str, capture: &[u8], options: &[&str]) -> TsharkDissection {
    TsharkDissection::from_pdml(&pdml_of(file, capture, options))
}

fn pdml_of(file: &str, capture: &[u8], options: &[&str]) -> String {
    let file = tshark().write(file, capture);
    tshark().run(&[&["-2", "-r", &file, "-T", "pdml"], options].concat())
}

impl TsharkDissection {
    fn from_pdml(pdml: &str) -> TsharkDissection {
        let layers = pdml.lines().filter(|line| line.contains("name=\"frame.protocols\""));
        let layers = layers
            .filter_map(|line| Some(attribute(line, "show")?.to_owned()))
            .collect();
        TsharkDissection {
            trees: pdml::pdus(pdml),
            layers,
        }
    }

    /// Returns the frames that contain Kafka PDUs.
    fn frames(&self) -> Vec<u32> {
        self.trees.keys().copied().collect()
    }

    fn items(&self, frame: u32) -> impl Iterator<Item = &Item> {
        self.trees.get(&frame).into_iter().flatten().flatten()
    }

    /// Returns the first value of a field in a frame, or an empty string if there is none.
    fn value(&self, frame: u32, filter: &str) -> &str {
        self.items(frame)
            .find(|item| item.filter == filter)
            .map_or("", |item| &item.show)
    }

    /// Asserts that a request and a response link to each other and have the same correlation ID.
    fn assert_exchange(&self, request: u32, response: u32) {
        assert_eq!(
            self.value(request, "kraft.response_in"),
            response.to_string(),
            "frame {request}"
        );
        assert_eq!(
            self.value(response, "kraft.response_to"),
            request.to_string(),
            "frame {response}"
        );
        let id = self.value(request, "kraft.correlation_id");
        assert!(
            !id.is_empty() && id == self.value(response, "kraft.correlation_id"),
            "frames {request}, {response}"
        );
    }

    /// Asserts that the links from requests to responses mirror those from responses to requests.
    fn assert_links_are_mutual(&self) {
        let mut forward = Vec::new();
        let mut backward = Vec::new();
        for &frame in self.trees.keys() {
            for item in self.items(frame) {
                let target = || item.show.parse::<u32>().expect("a link should be a frame number");
                match &*item.filter {
                    "kraft.response_in" => forward.push((frame, target())),
                    "kraft.response_to" => backward.push((target(), frame)),
                    _ => {}
                }
            }
        }
        forward.sort();
        backward.sort();
        assert_eq!(forward, backward);
    }

    /// Asserts that a frame shows at most undecoded bytes and the reason for them.
    fn assert_raw(&self, frame: u32) {
        let raw = [
            "kraft.undecoded",
            "kraft.expert.unframed",
            "kraft.length",
            "kraft.expert.frame_length",
        ];
        let other: Vec<_> = self.items(frame).filter(|item| !raw.contains(&&*item.filter)).collect();
        assert!(other.is_empty(), "frame {frame}: {other:#?}");
    }

    /// Asserts that a frame has one PDU with exactly these fields.
    fn assert_only(&self, frame: u32, filters: &[&str]) {
        let pdus = self.trees.get(&frame).map_or(&[][..], |pdus| pdus);
        let actual: Vec<Vec<&str>> = pdus
            .iter()
            .map(|pdu| pdu.iter().map(|item| &*item.filter).collect())
            .collect();
        assert_eq!(actual, [filters], "frame {frame}");
    }

    /// Returns the PDUs of each frame with frame links cleared, because a read filter renumbers frames.
    fn unnumbered(self) -> Vec<Vec<Vec<Item>>> {
        let links = [
            "kraft.response_in",
            "kraft.response_to",
            "kraft.evidence",
            "kraft.last_occurrence",
            "kraft.previous_registration",
            "kraft.retry_of",
        ];
        let mut frames: Vec<_> = self.trees.into_values().collect();
        for item in frames.iter_mut().flatten().flatten() {
            if links.contains(&&*item.filter) {
                item.show.clear();
            }
        }
        frames
    }
}

fn attribute<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let (_, value) = line.split_once(&format!(" {name}=\""))?;
    value.split('"').next()
}

/// Asserts that every frame has the same protocols and the same items.
fn assert_same(expected: &TsharkDissection, actual: &TsharkDissection) {
    let differ = |frame: &u32| expected.trees.get(frame) != actual.trees.get(frame);
    let frames: Vec<u32> = expected
        .trees
        .keys()
        .chain(actual.trees.keys())
        .copied()
        .filter(differ)
        .collect();
    if let Some(frame) = frames.first() {
        let expected = expected.trees.get(frame);
        let actual = actual.trees.get(frame);
        panic!(
            "{} frames differ, the first is {frame}:\n{expected:#?}\nis shown as\n{actual:#?}",
            frames.len()
        );
    }
    assert!(!expected.trees.is_empty());
    assert_eq!(expected.layers, actual.layers);
}

// Messages for synthetic connections.

/// Sends a BrokerRegistration request and its response, and returns their frames.
fn exchange(writer: &mut CaptureWriter, connection: &mut Connection, id: i32) -> [u32; 2] {
    send_exchange(writer, connection, &registration(id), &registration_response(id))
}

/// Sends a request and its response, and returns their frames.
fn send_exchange(writer: &mut CaptureWriter, connection: &mut Connection, request: &[u8], response: &[u8]) -> [u32; 2] {
    [
        writer.send(connection, Client, request),
        writer.send(connection, Server, response),
    ]
}

/// Returns a recorded BrokerRegistration request with the given correlation ID.
fn registration(id: i32) -> Vec<u8> {
    with_id(7, 8, id)
}

/// Returns the response to [`registration`].
fn registration_response(id: i32) -> Vec<u8> {
    with_id(8, 4, id)
}

/// Returns the PDU in a frame of `typical-v4.pcap`, with `id` as the correlation ID at offset `at`.
fn with_id(frame: u32, at: usize, id: i32) -> Vec<u8> {
    let pdu = pdus(&bundled("typical-v4.pcap"))
        .into_iter()
        .find(|pdu| pdu.frame == frame);
    let mut bytes = pdu.expect("a frame with a PDU").bytes;
    bytes[at..at + 4].copy_from_slice(&id.to_be_bytes());
    bytes
}

fn pdus(capture: &Path) -> Vec<CapturedPdu> {
    captured_pdus(kraft::Reader::new().file(capture))
}

fn read(file: &str) -> Vec<u8> {
    fs::read(bundled(file)).expect("the capture should exist")
}

/// Pads a message to [`PADDED_LEN`] bytes by replacing its empty tagged fields with one unknown tagged field.
fn padded(mut pdu: Vec<u8>) -> Vec<u8> {
    let _ = pdu.pop();
    let left = PADDED_LEN.checked_sub(pdu.len() + 4);
    let size = left.expect("the PDU should fit the padded length");
    pdu.extend([1, 100, size as u8 | 0x80, (size >> 7) as u8]);
    pdu.resize(PADDED_LEN, 0);
    with_size_prefix(&pdu[4..])
}

fn api_versions(version: i16, id: i32) -> Vec<u8> {
    let header = [&[0, 18][..], &version.to_be_bytes(), &id.to_be_bytes(), &[0, 3], b"b-1"].concat();
    let body: &[u8] = match version {
        0..3 => &[],
        3..5 => &[0, 4, b'j', b'v', b'm', 2, b'1', 0],
        _ => &[0, 4, b'j', b'v', b'm', 2, b'1', 0, 0xff, 0xff, 0xff, 0xff, 0],
    };
    with_size_prefix([&header, body].concat())
}

/// Encodes an ApiVersions v0 response with UNSUPPORTED_VERSION that offers ApiVersions v0 to v3.
fn unsupported_version_response(id: i32) -> Vec<u8> {
    with_size_prefix([&id.to_be_bytes()[..], &[0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 3]].concat())
}
