//! End-to-end tests: ports of other dissectors are not affected, a disabled plugin behaves as if it were not installed, a port
//! can be given back, and a second pass shows the same as the first.

use std::fs;

use kraft_testing::capture_writer::{CaptureWriter, Connection, End, with_ports_mapped};
use kraft_testing::corpus::{bundled, captures, in_parallel, name, sample};
use kraft_testing::protocols::PROTOCOLS;
use kraft_testing::random::Random;

use crate::harness::marks::fields_without_marks;
use crate::harness::tshark::{Tshark, tshark};

/// The port of the controllers in all captures.
const CONTROLLER_PORT: u16 = 9093;
/// The default port of brokers.
const BROKER_PORT: u16 = 9092;

#[test]
#[ignore = "slow"]
fn disabled_is_like_not_installed() {
    let without_plugin = Tshark::with_plugin("absent", b"");
    let ports = gated_ports();
    assert!(ports.contains(&BROKER_PORT) && ports.contains(&44_818), "{ports:?}");
    let capture = case("produce-ids-65536.pcap");
    for port in ports {
        let remapped = with_ports_mapped(&capture, |old| if old == BROKER_PORT { port } else { old });
        let file = format!("off-{port}.pcap");
        let without = rows(&without_plugin, &file, &remapped, &[]);
        assert_eq!(
            rows(tshark(), &file, &remapped, &["--disable-protocol", "kraft"]),
            without,
            "port {port}"
        );
        if port != CONTROLLER_PORT && port != BROKER_PORT {
            assert_eq!(
                rows(tshark(), &file, &remapped, &["--disable-heuristic", "kraft_tcp"]),
                without,
                "port {port}"
            );
        }
    }
}

/// Returns the ports on which the plugin runs before another dissector.
fn gated_ports() -> Vec<u16> {
    let decodes = tshark().run(&["-G", "decodes"]);
    let gates = decodes
        .lines()
        .filter(|line| line.starts_with("tcp.port\t") && line.contains("\tkraft.gate."));
    gates.filter_map(|line| line.split('\t').nth(1)?.parse().ok()).collect()
}

#[test]
#[ignore = "slow"]
fn responses_that_look_like_requests_do_not_open_connections() {
    let capture = case("produce-ids-65536.pcap");
    let on_port = |port: u16| with_ports_mapped(&capture, |old| if old == BROKER_PORT { port } else { old });
    for midstream in [without_handshake(&on_port(40_000)), without_handshake(&on_port(44_818))] {
        let rows = rows(tshark(), "produce-midway.pcap", &midstream, &[]);
        // The Produce requests identify the client, so the responses are not mistaken for requests.
        let ours: Vec<_> = rows.iter().filter(|row| row[1] == "KRaft").collect();
        let is_in_turn = |(place, row): (usize, &&[String; 4])| row[2].contains(["Request", "Response"][place % 2]);
        assert!(ours.iter().enumerate().all(is_in_turn), "{rows:?}");
    }
}

/// The port identifies the client, whether or not the handshake was captured.
#[test]
#[ignore = "slow"]
fn responses_are_not_taken_for_requests_on_the_default_ports() {
    let mut writer = CaptureWriter::new();
    let topics = [
        0u8, 0, 0, 1, 0, 6, b'o', b'r', b'd', b'e', b'r', b's', 0, 0, 0, 1, 0, 0, 0, 0, 0, 0,
    ];
    // A Produce response with a correlation ID from 65536 looks like a Fetch request with the topic as client ID.
    let response = [&[0, 0, 0, 50, 0, 1, 0, 7][..], &topics, &[0; 24]].concat();
    for port in [CONTROLLER_PORT, BROKER_PORT] {
        for mut connection in [writer.open(40_001, port), Connection::midstream(40_002, port)] {
            writer.send(&mut connection, End::Server, &response);
        }
    }
    let capture = writer.finish();
    for passes in [&[][..], &["-2"]] {
        let rows = rows(tshark(), "responses.pcap", &capture, passes);
        let ours: Vec<_> = rows
            .iter()
            .filter(|row| row[1] == "KRaft")
            .map(|row| &row[2][..])
            .collect();
        assert_eq!(ours, ["Response, its request was not captured"; 4]);
    }
}

/// Many protocols begin with a length as Kafka does.
#[test]
#[ignore = "slow"]
fn other_protocols_with_a_length_prefix_are_left_alone() {
    let without_plugin = Tshark::with_plugin("absent-lengths", b"");
    let mut writer = CaptureWriter::new();
    let postgresql = [0, 0, 0, 8, 4, 210, 22, 47];
    let dns = b"\0\x1d\x12\x34\x01\0\0\x01\0\0\0\0\0\0\x07example\x03com\0\0\x01\0\x01";
    for (port, request) in (40_001..).zip([&postgresql[..], dns]) {
        let mut connection = writer.open(port, CONTROLLER_PORT);
        writer.send(&mut connection, End::Client, request);
        writer.send(&mut connection, End::Server, b"S");
    }
    let capture = writer.finish();
    for passes in [&[][..], &["-2"]] {
        assert_eq!(
            rows(tshark(), "lengths.pcap", &capture, passes),
            rows(&without_plugin, "lengths.pcap", &capture, passes)
        );
    }
}

/// Covers unassigned ports, the plugin's ports and those of other dissectors, none of which has carried Kafka.
#[test]
#[ignore = "slow"]
fn other_protocols_are_left_alone_on_every_port() {
    let mut writer = CaptureWriter::new();
    let mut random = Random::new();
    let ports = [5000, 8080, 19_092, 29_092, 33_000, 40_000, 44_818, 50_000];
    let openings = PROTOCOLS.iter().flat_map(|(_, make)| [make; 24]);
    for ((make, port), client) in openings.zip(ports.into_iter().cycle()).zip(61_000..) {
        let mut connection = writer.open(client, port);
        let opening = make(&mut random);
        writer.send(&mut connection, End::Client, &opening);
        let response = make(&mut random);
        writer.send(&mut connection, End::Server, &response);
    }
    let rows = rows(tshark(), "protocols.pcap", &writer.finish(), &[]);
    let ours: Vec<_> = rows.iter().filter(|row| row[1] == "KRaft").collect();
    assert!(rows.len() > 4000 && ours.is_empty(), "{ours:?}");
}

/// Clients that already know a server's API versions can begin with any request, even without a client ID.
#[test]
#[ignore = "slow"]
fn a_server_that_has_used_kafka_is_recognized_again() {
    // DescribeGroups v0. Unlike Metadata, it is not recognized without a client ID.
    let anonymous = [&[0, 0, 0, 14, 0, 15, 0, 0, 0, 0, 0, 1, 0xff, 0xff][..], &[0; 4]].concat();
    let named = [&[0, 0, 0, 18, 0, 3, 0, 1, 0, 0, 0, 1, 0, 4][..], b"shop", &[0; 4]].concat();
    let capture = |first: &[u8]| {
        let mut writer = CaptureWriter::new();
        for (port, request) in [(61_000, first), (61_001, &anonymous)] {
            let mut connection = writer.open(port, 29_092);
            writer.send(&mut connection, End::Client, request);
            writer.send(
                &mut connection,
                End::Server,
                &[&[0, 0, 0, 16, 0, 0, 0, 1][..], &[0; 12]].concat(),
            );
        }
        writer.finish()
    };
    let ours = |first: &[u8], passes| {
        rows(
            tshark(),
            &format!("again-{}.pcap", first.len()),
            &capture(first),
            passes,
        )
        .iter()
        .filter(|row| row[1] == "KRaft")
        .count()
    };
    for passes in [&[][..], &["-2"]] {
        assert_eq!([ours(&named, passes), ours(&anonymous, passes)], [4, 0]);
    }
}

/// Removes the first three packets of a capture, which are the TCP handshake.
fn without_handshake(capture: &[u8]) -> Vec<u8> {
    let (header, mut rest) = capture.split_at(24);
    for _ in 0..3 {
        let length = u32::from_le_bytes(rest[8..12].try_into().expect("four bytes")) as usize;
        rest = &rest[16 + length..];
    }
    [header, rest].concat()
}

#[test]
#[ignore = "slow"]
fn http_on_the_port_of_controllers_stays_http() {
    let capture = case("http-on-9093.pcap");
    for arguments in [&[][..], &["-2"], &["-o", "kraft.tcp.port:9092,9093"]] {
        let rows = rows(tshark(), "http.pcap", &capture, arguments);
        assert_eq!(
            rows.iter().filter(|row| row[1].starts_with("HTTP")).count(),
            8,
            "{rows:?}"
        );
        assert!(rows.iter().all(|row| row[1] != "KRaft"));
    }
    let forced = rows(tshark(), "http.pcap", &capture, &["-d", "tcp.port==9093,kraft"]);
    assert_eq!(
        forced.iter().filter(|row| row[1] == "KRaft").count(),
        8,
        "Decode As should take precedence: {forced:?}"
    );
}

#[test]
#[ignore = "slow"]
fn http_on_port_9092_is_shown_as_on_an_unassigned_port() {
    let protocols = |port: u16, passes: &[&str]| {
        let remapped = with_ports_mapped(&case("http-on-9093.pcap"), |old| {
            if old == CONTROLLER_PORT { port } else { old }
        });
        let rows = rows(tshark(), &format!("http-{port}.pcap"), &remapped, passes);
        rows.into_iter().map(|[_, protocol, ..]| protocol).collect::<Vec<_>>()
    };
    for passes in [&[][..], &["-2"]] {
        let on_9092 = protocols(BROKER_PORT, passes);
        assert_eq!(
            on_9092.iter().filter(|protocol| protocol.starts_with("HTTP")).count(),
            8,
            "{on_9092:?}"
        );
        assert_eq!(on_9092, protocols(39_092, passes));
    }
}

#[test]
#[ignore = "slow"]
fn a_port_can_be_given_back() {
    let capture = case("foreign-bytes-between.pcap");
    let kraft = |arguments: &[&str]| {
        let arguments = [&["--disable-heuristic", "kraft_tcp"], arguments].concat();
        rows(tshark(), "given-back.pcap", &capture, &arguments)
            .iter()
            .filter(|row| row[1] == "KRaft")
            .count()
    };
    assert_eq!(kraft(&[]), 6);
    assert_eq!(kraft(&["-o", "kraft.tcp.port:9092-9093"]), 6);
    assert_eq!(kraft(&["-o", "kraft.tcp.port:19093"]), 0);
    assert_eq!(kraft(&["-o", "kraft.tcp.port:"]), 0);
}

#[test]
#[ignore = "slow"]
fn port_9092_needs_neither_a_handshake_nor_the_heuristic() {
    let midstream = without_handshake(&case("produce-ids-65536.pcap"));
    for arguments in [
        &[][..],
        &["-2"],
        &["--disable-heuristic", "kraft_tcp"],
        &["--disable-protocol", "kafka"],
    ] {
        let rows = rows(tshark(), "midway-9092.pcap", &midstream, arguments);
        let produce = |what| {
            rows.iter()
                .filter(|row| row[1] == "KRaft" && row[2].contains(what))
                .count()
        };
        assert_eq!(
            [" Request", " Response"].map(produce),
            [20, 20],
            "{arguments:?}: {rows:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn tls_on_port_9092_is_decrypted_as_on_any_other_port() {
    let capture = fs::read("captures/healthy/tls13-kafka-4.4.pcapng").expect("the capture should exist");
    let protocols = |port: u16, passes: &[&str]| {
        let remapped = with_ports_mapped(&capture, |old| if old == CONTROLLER_PORT { port } else { old });
        let rows = rows(tshark(), &format!("tls-{port}.pcapng"), &remapped, passes);
        rows.into_iter().map(|[_, protocol, ..]| protocol).collect::<Vec<_>>()
    };
    for passes in [&[][..], &["-2"]] {
        let on_9092 = protocols(BROKER_PORT, passes);
        assert!(
            on_9092.iter().filter(|protocol| *protocol == "KRaft").count() > 300,
            "{on_9092:?}"
        );
        assert_eq!(on_9092, protocols(CONTROLLER_PORT, passes));
    }
}

#[test]
#[ignore = "slow"]
fn a_broker_port_that_is_used_as_controller_port_is_reported() {
    const BROKER: u16 = 19_092;
    let capture = fs::read("captures/faults/problem-broker-port.pcap").expect("the capture should exist");
    let remapped = with_ports_mapped(&capture, |old| if old == BROKER { BROKER_PORT } else { old });
    for passes in [&[][..], &["-2"]] {
        let rows = rows(tshark(), "raft-client-on-9092.pcap", &remapped, passes);
        let forced = rows.iter().filter(|row| {
            row[1] == "KRaft" && row[2].contains("is connected to a broker (127.0.0.1:9092), not a controller")
        });
        assert_eq!(forced.count(), 1, "{passes:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_proxy_header_and_the_request_behind_it_are_both_read() {
    for file in ["proxy-protocol.pcap", "proxy-protocol-other-port.pcap"] {
        let capture = case(file);
        let shown = rows(tshark(), file, &capture, &[]);
        assert_eq!(shown, rows(tshark(), file, &capture, &["-2"]));
        // From 4.4 on Wireshark names the header on the packets that follow, too.
        assert!(
            shown.iter().filter(|row| row[3].contains("proxy")).count() >= 4,
            "{shown:?}"
        );
        // In 4.2, the header comes before the request in the column.
        assert_eq!(
            shown
                .iter()
                .filter(|row| row[2].contains("ApiVersions v4 Request"))
                .count(),
            4,
            "{shown:?}"
        );
        assert_eq!(
            shown
                .iter()
                .filter(|row| row[2].starts_with("ApiVersions v4 Response"))
                .count(),
            4,
            "{shown:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn tls_behind_a_proxy_header_stays_tls() {
    let (_, hello) = PROTOCOLS
        .iter()
        .find(|(name, _)| *name == "TLS")
        .expect("there should be a TLS sample");
    let mut writer = CaptureWriter::new();
    let mut random = Random::new();
    let mut connection = writer.open(61_000, CONTROLLER_PORT);
    let header = b"PROXY TCP4 192.0.2.1 192.0.2.2 50000 9093\r\n";
    writer.send(
        &mut connection,
        End::Client,
        &[&header[..], &hello(&mut random)].concat(),
    );
    writer.send(&mut connection, End::Server, &hello(&mut random));
    let capture = writer.finish();
    for passes in [&[][..], &["-2"]] {
        let rows = rows(tshark(), "proxy-tls.pcap", &capture, passes);
        assert_eq!(
            rows.iter().filter(|row| row[1].starts_with("TLS")).count(),
            2,
            "{rows:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn responses_in_another_protocol_are_reported() {
    let run_on = |file: &str| {
        let path = tshark().write(file, &case(file));
        let fields = [
            "-2",
            "-r",
            &path,
            "-Y",
            "kraft",
            "-T",
            "fields",
            "-e",
            "kraft.response_in",
            "-e",
            "_ws.expert.message",
        ];
        let lines: Vec<String> = tshark().run(&fields).lines().map(fields_without_marks).collect();
        lines.join("\n")
    };
    let responses = run_on("answers-of-other-protocols.pcap");
    assert_eq!(
        responses.matches("but the client speaks plaintext").count(),
        1,
        "should be reported once: {responses}"
    );
    assert_eq!(
        responses.matches("is a web server, not Kafka").count(),
        1,
        "should be reported once: {responses}"
    );
    assert_eq!(responses.matches("is not Kafka's protocol").count(), 4, "{responses}");
    assert!(
        responses.lines().all(|line| line.starts_with('\t')),
        "no request should have a response: {responses}"
    );
    assert_eq!(
        run_on("tls-against-plaintext.pcap")
            .matches("but the client speaks plaintext")
            .count(),
        1
    );
    let between = run_on("foreign-bytes-between.pcap");
    assert_eq!(
        between.lines().filter(|line| !line.starts_with('\t')).count(),
        2,
        "both requests should have responses: {between}"
    );
}

#[test]
#[ignore = "slow"]
fn negative_response_times_are_not_counted() {
    let file = tshark().write("early.pcap", &case("answers-3s-early.pcap"));
    let table = tshark().run(&["-q", "-r", &file, "-z", "kraft,srt"]);
    assert!(!table.contains("BrokerHeartbeat"), "{table}");
    let times = tshark().run(&[
        "-r",
        &file,
        "-Y",
        "kraft.time < 0",
        "-T",
        "fields",
        "-e",
        "frame.number",
    ]);
    assert_eq!(times.lines().count(), 4, "they are shown on the packets: {times}");
}

#[test]
#[ignore = "slow"]
fn the_second_pass_shows_what_the_first_did() {
    in_parallel(&sample(captures(), 4), |path| {
        let capture = fs::read(path).expect("the capture should exist");
        // By the port, and by the heuristic.
        for port in [CONTROLLER_PORT, 19_093] {
            let remapped = || with_ports_mapped(&capture, |old| if old == CONTROLLER_PORT { port } else { old });
            let capture = if port == CONTROLLER_PORT {
                capture.clone()
            } else {
                remapped()
            };
            let file = format!("passes-{port}-{}", name(path));
            let [one, two] = [&[][..], &["-2"]].map(|passes| rows(tshark(), &file, &capture, passes));
            // Some of Wireshark's own heuristics claim a packet in only one of the passes.
            let is_ours = |row: &[String; 4]| row[3].contains("kraft");
            let differs = one
                .iter()
                .zip(&two)
                .find(|(one, two)| one != two && (is_ours(one) || is_ours(two)));
            assert!(one.len() == two.len() && differs.is_none(), "{file}: {differs:?}");
        }
    });
}

/// Returns the number, protocol column, Info column and protocol layers of each frame, without the marks of a
/// second pass.
fn rows(tshark: &Tshark, file: &str, capture: &[u8], arguments: &[&str]) -> Vec<[String; 4]> {
    let file = tshark.write(file, capture);
    let fields = ["frame.number", "_ws.col.Protocol", "_ws.col.Info", "frame.protocols"];
    let fields: Vec<&str> = fields.iter().flat_map(|field| ["-e", field]).collect();
    let output = tshark.run(&[&["-n", "-r", &file], arguments, &["-T", "fields"], &fields].concat());
    let has_marks = arguments.contains(&"-2");
    let rows = output.lines().map(|line| {
        let line = if has_marks { &fields_without_marks(line) } else { line };
        line.split('\t').map(str::to_owned).collect::<Vec<_>>()
    });
    rows.filter_map(|row| row.try_into().ok()).collect()
}

fn case(file: &str) -> Vec<u8> {
    let path = bundled(file);
    fs::read(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}
