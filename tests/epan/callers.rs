//! Tests the dissectors, heuristics, gates and taps with callers other than TCP and TLS: files of exported PDUs, a user
//! DLT and Lua. These pass other `data`, may have no addresses, and do not reassemble.

use std::path::Path;
use std::time::Duration;

use kraft::{Report, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::name;
use kraft_testing::frames::{ETHERNET_HEADER_LEN, Frame, frames, pcap_with_link_type};
use kraft_testing::registration::{request, response};
use pcap_file::DataLink;

use super::report::read;
use crate::harness::command;
use crate::harness::tshark::{statistics, tshark};

/// The options for one pass and for two.
const PASSES: [&str; 2] = ["-n", "-2n"];
/// A cluster with TLS, and with the secrets in the file.
const WITH_TLS: &str = "captures/healthy/tls13-kafka-4.4.pcapng";
/// What [`messages`] returns for [`request`] and [`response`]. A response only has an API if it was matched.
const REGISTRATION: [&str; 2] = ["API 62, 285 bytes", "API 62, 20 bytes"];
/// The preference that assigns the dissector to the first user DLT.
const USER_DLT: &str = r#"uat:user_dlts:"User 0 (DLT=147)","kraft","0","","0","""#;

#[test]
fn each_export_of_decrypted_traffic_has_the_messages_of_the_original() {
    let original = tshark().readable_copy(Path::new(WITH_TLS));
    let expected = messages(&["-r", &original]);
    assert!(expected.len() > 300);
    for export_passes in PASSES {
        let file = export(&original, "OSI layer 7", &[export_passes]);
        for passes in PASSES {
            assert_eq!(messages(&[passes, "-r", &file]), expected, "{export_passes} {passes}");
        }
        let report = read(&["-r", &file, "-z", "kraft,json"]);
        assert_eq!(report.verdict, Verdict::Incomplete, "{report}");
        assert!(mentions_tls(&report));
    }
}

#[test]
fn the_command_reads_each_export_as_the_plugin_does() {
    let exports = [
        (WITH_TLS, "OSI layer 7"),
        ("captures/records/tls-java-with-keys.pcapng", "OSI layer 7"),
        ("captures/records/shop.pcap", "OSI layer 4"),
        ("captures/records/avro.pcap", "IP"),
    ];
    for (number, (capture, layer)) in exports.into_iter().enumerate() {
        let bytes = std::fs::read(capture).expect("the capture is bundled");
        let file = export(&tshark().write(&format!("for-command-{number}"), &bytes), layer, &[]);
        let [original, of_command] = [capture, &file].map(|path| kraft::report(path).expect("it is readable"));
        let of_plugin = read(&["-r", &file, "-z", "kraft,json"]);
        let expected = match layer {
            "OSI layer 7" => original.capture.messages_decrypted,
            _ => original.capture.messages,
        };
        assert_eq!(of_command.capture.messages, expected, "{capture}");
        assert_eq!(
            of_command.capture.messages_decrypted,
            original.capture.messages_decrypted
        );
        assert_eq!(
            (of_command.verdict, of_command.not_read),
            (of_plugin.verdict, of_plugin.not_read)
        );

        let payloads = |path: &str| {
            let records = kraft::Reader::new().file(path).allow_incomplete().records();
            Vec::from_iter(records.expect("it is readable").map(|record| record.payload))
        };
        assert_eq!(payloads(&file), payloads(capture), "{capture}");

        let extract = format!("{file}.extract");
        let outcome = command::run(&["extract", &file, "-w", &extract]);
        if layer == "IP" {
            // Wireshark writes this layer as ordinary packets, which can be redacted.
            assert_eq!(outcome.status, 0, "{outcome:?}");
            assert_eq!(payloads(&extract).len(), payloads(capture).len());
            let has_street = |path: &str| {
                let bytes = std::fs::read(path).expect("it was written");
                String::from_utf8_lossy(&bytes).contains("Mill Lane")
            };
            assert!(has_street(&file) && !has_street(&extract));
        } else {
            assert!(
                outcome.status == 2 && outcome.stderr.contains("exported PDUs"),
                "{outcome:?}"
            );
        }
    }
}

#[test]
fn the_command_reads_whole_packets_inside_exported_pdus() {
    const CAPTURE: &str = "captures/records/avro.pcap";
    let original = kraft::report(CAPTURE).expect("it is readable");
    for (dissector, start) in [("eth_withoutfcs", 0), ("ip", ETHERNET_HEADER_LEN)] {
        let wrap = |frame: &[u8]| exported_pdu(&[&tag(DISSECTOR_NAME, dissector.as_bytes())], &frame[start..]);
        let export = pcap_with_link_type(DataLink::WIRESHARK_UPPER_PDU, &frames(CAPTURE), wrap);
        let report = kraft::report_from(&export[..]).expect("it is readable");
        assert_eq!(
            (report.capture.messages, report.verdict),
            (original.capture.messages, original.verdict),
            "{dissector}"
        );
    }
}

#[test]
fn the_command_says_that_an_export_is_still_encrypted() {
    let original = std::fs::read("captures/transport/tls-without-secrets.pcap").expect("the capture is bundled");
    let file = export(&tshark().write("encrypted-for-command", &original), "OSI layer 4", &[]);
    let report = kraft::report(file).expect("it is readable");
    assert!(report.not_read[0].text.contains("are still encrypted"), "{report}");
}

#[test]
fn the_report_of_an_export_draws_no_conclusion_from_missing_tcp_headers() {
    let captures = [
        // A client closes a connection with a request in flight.
        "captures/healthy/healthy-first-use.pcap",
        // A member closes its connection without leaving its group.
        "captures/healthy/healthy-streams-restore.pcap",
        // A client's connections are refused.
        "captures/faults/clients-wrong-address.pcap",
        // The heuristic only recognizes the first request because of the handshake.
        "captures/faults/clients-old-consumer.pcap",
    ];
    for capture in captures {
        let original = kraft::report(capture).expect("the bundled capture should be readable");
        let file = export(&tshark().readable_copy(Path::new(capture)), "OSI layer 4", &[]);
        let report = read(&["-r", &file, "-z", "kraft,json"]);
        assert_eq!(report.capture.messages, original.capture.messages, "{capture}");
        assert_eq!(report.verdict, Verdict::Incomplete, "{capture}: {report}");
        assert!(
            report.not_read[0]
                .text
                .starts_with("The capture has messages without TCP"),
            "{report}"
        );
    }
}

#[test]
fn an_export_below_tls_has_all_tls_records() {
    let original = tshark().readable_copy(Path::new("captures/transport/tls-without-secrets.pcap"));
    let records = |file: &str| values_of("tls.record.length", &["-r", file]);
    let expected = records(&original);
    assert!(expected.len() > 20);
    assert_eq!(records(&export(&original, "OSI layer 4", &[])), expected);
}

#[test]
#[ignore = "slow"]
fn the_export_of_each_layer_has_each_message_once() {
    // The ports of brokers, of controllers, of nobody, and of EtherNet/IP, which has a gate.
    const PORTS: [u16; 4] = [9092, 9093, 29_092, 44_818];
    let mut writer = CaptureWriter::new();
    for port in PORTS {
        let mut connection = writer.open(40_000, port);
        writer.send(&mut connection, End::Client, &request());
        writer.send(&mut connection, End::Server, &response());
        for (sender, message) in [(End::Client, request()), (End::Server, response())] {
            for segment in message.chunks(message.len() / 2) {
                writer.send(&mut connection, sender, segment);
            }
        }
    }
    let original = tshark().write("layers.pcap", &writer.finish());

    let layers = export_layers();
    let with_payload = ["Ethernet", "IP", "OSI layer 4"];
    assert!(with_payload.iter().all(|layer| layers.contains(&layer.to_string())));
    for layer in &layers {
        let has_payload = with_payload.contains(&layer.as_str());
        let expected = REGISTRATION.repeat(if has_payload { 2 * PORTS.len() } else { 0 });
        for passes in PASSES {
            let file = export(&original, layer, &[passes]);
            assert_eq!(messages(&[passes, "-r", &file]), expected, "{layer} {passes}");
        }
    }
}

/// TLS exports the first record of a long message, and then the reassembled message.
#[test]
fn a_message_that_is_exported_again_after_reassembly_counts_once() {
    let target = tag(DISSECTOR_NAME, b"kraft_tls");
    let mut frames = Vec::new();
    for (sender, message) in [(End::Client, request()), (End::Server, response())] {
        for length in [2, 20, message.len()] {
            frames.push(exported_pdu(
                &[&target, &endpoints(sender, 40_000, 9094)],
                &message[..length],
            ));
        }
    }
    let file = write_frames("reassembled.pcap", DataLink::WIRESHARK_UPPER_PDU, frames);
    for passes in PASSES {
        assert_eq!(messages(&[passes, "-r", &file]), REGISTRATION);
    }
    assert_eq!(
        kraft::messages(&file).expect("it is readable").count(),
        REGISTRATION.len()
    );
    let list = tshark().run(&["-r", &file]);
    assert_eq!(list.matches("[First segment of a longer message]").count(), 4, "{list}");
}

#[test]
fn a_first_segment_without_its_reassembled_message_is_listed_as_not_read() {
    let tags = [tag(DISSECTOR_NAME, b"kraft_tls"), endpoints(End::Client, 40_000, 9094)].concat();
    let is_listed = |payloads: &[&[u8]]| {
        let frames = payloads.iter().map(|payload| exported_pdu(&[&tags], payload)).collect();
        let file = write_frames("first-segment.pcap", DataLink::WIRESHARK_UPPER_PDU, frames);
        let reports = [
            run(&["-q", "-r", &file, "-z", "kraft,report"]),
            command::run(&[&file]).stdout,
        ];
        let [by_plugin, by_command] = reports
            .each_ref()
            .map(|report| report.contains("Messages are incomplete in 1 of"));
        assert_eq!(by_command, by_plugin, "{reports:?}");
        by_plugin
    };
    let whole = request();
    let (first, rest) = whole.split_at(100);
    assert!(is_listed(&[first]));
    assert!(is_listed(&[first, rest, &whole]));
    assert!(!is_listed(&[first, &whole]));
}

#[test]
fn each_entry_point_decodes_an_exported_pdu_with_or_without_tcp_data() {
    let mut frames = Vec::new();
    let mut client = 20_000;
    for target in kafka_targets() {
        for data in [Vec::new(), tcp_info()] {
            client += 1;
            for (sender, message) in [(End::Client, request()), (End::Server, response())] {
                frames.push(exported_pdu(
                    &[&target, &endpoints(sender, client, 29_092), &data],
                    &message,
                ));
            }
        }
    }
    let expected = REGISTRATION.repeat(frames.len() / 2);
    let file = write_frames("entry-points.pcap", DataLink::WIRESHARK_UPPER_PDU, frames);
    for passes in PASSES {
        assert_eq!(messages(&[passes, "-r", &file]), expected, "{passes}");
    }
}

#[test]
fn no_entry_point_fails_on_any_addresses_data_or_payload() {
    let mut targets = kafka_targets();
    targets.extend([table("tcp.port", 9094), table("udp.port", 53), table("ip.proto", 6)]);
    for gate in ["tls", "tcp", "dns", "kraft", "enip"] {
        targets.push(tag(DISSECTOR_NAME, format!("kraft.gate.{gate}").as_bytes()));
    }
    let addresses = [
        Vec::new(),
        tag(IPV4_SOURCE, &[10, 0, 0, 1]),
        [tag(IPV4_SOURCE, &[10, 0, 0, 1]), tag(IPV6_DESTINATION, &[1; 16])].concat(),
        endpoints(End::Client, 9092, 9092),
    ];
    let tls_alert = vec![21, 3, 3, 0, 2, 2, 40];
    let proxied = [&b"PROXY TCP4 10.0.0.1 10.0.0.2 40000 9092\r\n"[..], &request()].concat();
    let payloads = [
        Vec::new(),
        tls_alert,
        request(),
        response(),
        proxied,
        vec![0],
        vec![0xff; 40],
    ];

    let mut frames = Vec::new();
    for target in &targets {
        for address in &addresses {
            for payload in &payloads {
                frames.push(exported_pdu(&[target, address], payload));
                frames.push(exported_pdu(&[target, address, &tcp_info()], payload));
            }
        }
    }
    let count = frames.len();
    let file = write_frames("odd-callers.pcap", DataLink::WIRESHARK_UPPER_PDU, frames);
    let statistics = statistics();
    for passes in PASSES {
        let mut arguments = vec![passes, "-r", &file, "-O", "kraft", "-z", "kraft,records"];
        arguments.extend(statistics.iter().map(String::as_str));
        let printed = run(&arguments);
        assert!(printed.contains(&format!("\nFrame {count}: ")) && printed.contains("\nBrokers"));
    }
}

#[test]
fn without_addresses_the_content_tells_requests_from_responses() {
    let frames = vec![request(), response(), [request(), response()].concat()];
    let file = write_frames("user-dlt.pcap", DataLink::USER0, frames);
    let exported = export(&file, "DLT User", &["-o", USER_DLT]);
    for passes in PASSES {
        assert_eq!(messages(&[passes, "-o", USER_DLT, "-r", &file]), REGISTRATION.repeat(2));
        assert_eq!(messages(&[passes, "-r", &exported]), REGISTRATION.repeat(2));
    }
    assert!(!mentions_tls(&read(&["-o", USER_DLT, "-r", &file, "-z", "kraft,json"])));
}

#[test]
fn without_reassembly_the_rest_of_a_message_is_not_malformed() {
    let mut frames: Vec<Vec<u8>> = request().chunks(100).map(<[u8]>::to_vec).collect();
    frames.extend([response(), request(), response()]);
    let file = write_frames("user-dlt-segments.pcap", DataLink::USER0, frames);
    assert_eq!(messages(&["-o", USER_DLT, "-r", &file]), REGISTRATION.repeat(2));
}

/// The script removes a header of its own, so it must keep its connections.
#[test]
fn lua_can_call_each_entry_point() {
    const SCRIPT: &str = r#"
        local ports = DissectorTable.get("tcp.port")
        local calls = {
            function(...) Dissector.get("kraft"):call(...) end,
            function(...) Dissector.get("kraft_tls"):call(...) end,
            function(...) DissectorTable.try_heuristics("tcp", ...) end,
            function(...) DissectorTable.try_heuristics("tls", ...) end,
            function(...) ports:try(9092, ...) end,
            function(...) ports:try(9093, ...) end,
            function(...) ports:try(44818, ...) end,
        }
        local wrapper = Proto("wrapper", "Wrapper")
        function wrapper.dissector(tvb, pinfo, tree)
            calls[tvb(0, 1):uint()](tvb(1):tvb(), pinfo, tree)
        end
        ports:add(7001, wrapper)
    "#;
    const CALLS: u8 = 7;

    let mut writer = CaptureWriter::new();
    for call in 1..=CALLS {
        let mut connection = writer.open(40_000 + u16::from(call), 7001);
        writer.send(&mut connection, End::Client, &[vec![call], request()].concat());
        writer.send(&mut connection, End::Server, &[vec![call], response()].concat());
    }
    let file = tshark().write("wrapped.pcap", &writer.finish());
    let script = format!("lua_script:{}", tshark().write("wrapper.lua", SCRIPT.as_bytes()));
    for passes in PASSES {
        assert_eq!(
            messages(&[passes, "-X", &script, "-r", &file]),
            REGISTRATION.repeat(CALLS.into())
        );
    }
}

/// SCTP passes its payload protocol identifier in the place of a pointer.
#[test]
fn the_data_of_another_protocol_is_not_read() {
    const SCRIPT: &str = r#"DissectorTable.get("sctp.ppi"):add(200, Dissector.get("kraft"))"#;
    // RFC 9260, sections 3.1 and 3.3.1: the common header, and an unfragmented DATA chunk with its padding.
    let mut packet = vec![0x9c, 0x40, 0x9c, 0x41, 0, 0, 0, 1, 0, 0, 0, 0, 0, 3];
    packet.extend((16 + request().len() as u16).to_be_bytes());
    packet.extend([0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 200]);
    packet.extend(request());
    packet.resize(packet.len().next_multiple_of(4), 0);

    let file = write_frames("sctp.pcap", DataLink::SCTP, vec![packet]);
    let script = format!("lua_script:{}", tshark().write("sctp.lua", SCRIPT.as_bytes()));
    assert_eq!(messages(&["-X", &script, "-r", &file]), REGISTRATION[..1]);
}

/// Runs tshark, and fails if a dissector has a bug or the plugin panics.
fn run(arguments: &[&str]) -> String {
    let (printed, stderr) = tshark().output(arguments);
    assert!(
        !stderr.contains("Dissector bug") && !stderr.contains("panicked"),
        "{stderr}"
    );
    printed
}

/// All values of a numeric field, in the order of the capture.
fn values_of(field: &str, arguments: &[&str]) -> Vec<String> {
    let printed = run(&[arguments, &["-T", "fields", "-E", "aggregator=/s", "-e", field]].concat());
    printed.split_whitespace().map(str::to_owned).collect()
}

/// The API key and the size of each message. Fails if a frame is malformed, or a response has no request.
fn messages(arguments: &[&str]) -> Vec<String> {
    let fields = ["-Tfields", "-ekraft.api_key", "-ekraft.length", "-e_ws.malformed"];
    let mut messages = Vec::new();
    for line in run(&[arguments, &fields].concat()).lines() {
        let [keys, sizes, ""] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{arguments:?}: {line}");
        };
        let mut keys = keys.split_terminator(',');
        for size in sizes.split_terminator(',') {
            let key = keys.next().unwrap_or_else(|| panic!("{arguments:?}: no API in {line}"));
            messages.push(format!("API {key}, {size} bytes"));
        }
    }
    messages
}

/// Whether the table of clients says that one of them uses TLS.
fn mentions_tls(report: &Report) -> bool {
    let clients = &report.tables["clients"];
    assert!(!clients.is_empty());
    format!("{clients:?}").contains("TLS")
}

/// The names that `tshark -U` takes.
fn export_layers() -> Vec<String> {
    let output = tshark().try_run(&["-U", "?"]);
    let help = [output.stdout, output.stderr].concat();
    String::from_utf8_lossy(&help)
        .lines()
        .filter_map(|line| line.strip_prefix("    ")?.split_once(" - "))
        .map(|(layer, _)| layer.to_owned())
        .collect()
}

/// Exports the PDUs of a layer, and returns the path of the new file.
fn export(file: &str, layer: &str, options: &[&str]) -> String {
    let path = tshark().folder("exports").join(name(Path::new(file)));
    let path = path.to_string_lossy().into_owned();
    run(&[options, &["-Q", "-r", file, "-U", layer, "-w", &path]].concat());
    path
}

fn write_frames(name: &str, link: DataLink, frames: Vec<Vec<u8>>) -> String {
    let frames: Vec<Frame> = (1..).map(Duration::from_millis).zip(frames).collect();
    tshark().write(name, &pcap_with_link_type(link, &frames, <[u8]>::to_vec))
}

// The tags of an exported PDU, from Wireshark's wsutil/exported_pdu_tlvs.h.
const END_OF_TAGS: u16 = 0;
const DISSECTOR_NAME: u16 = 12;
const HEURISTIC_NAME: u16 = 13;
const TABLE_NAME: u16 = 14;
const IPV4_SOURCE: u16 = 20;
const IPV4_DESTINATION: u16 = 21;
const IPV6_DESTINATION: u16 = 23;
const PORT_TYPE: u16 = 24;
const SOURCE_PORT: u16 = 25;
const DESTINATION_PORT: u16 = 26;
const TABLE_VALUE: u16 = 32;
const TCP_INFO: u16 = 34;

fn tag(number: u16, value: &[u8]) -> Vec<u8> {
    [&number.to_be_bytes(), &(value.len() as u16).to_be_bytes(), value].concat()
}

fn exported_pdu(tags: &[&[u8]], payload: &[u8]) -> Vec<u8> {
    [&tags.concat(), &tag(END_OF_TAGS, &[]), payload].concat()
}

/// The tags that select an entry of a dissector table.
fn table(name: &str, value: u32) -> Vec<u8> {
    [tag(TABLE_NAME, name.as_bytes()), tag(TABLE_VALUE, &value.to_be_bytes())].concat()
}

/// The tags for each entry point that takes Kafka messages.
fn kafka_targets() -> Vec<Vec<u8>> {
    vec![
        tag(DISSECTOR_NAME, b"kraft"),
        tag(DISSECTOR_NAME, b"kraft_tls"),
        tag(HEURISTIC_NAME, b"kraft_tcp"),
        tag(HEURISTIC_NAME, b"kraft_tls"),
        table("tcp.port", 9092),
        table("tcp.port", 9093),
        table("tcp.port", 44_818),
        table("tls.port", 9093),
    ]
}

/// The tags for the addresses and ports of a TCP connection within one host.
fn endpoints(sender: End, client: u32, server: u32) -> Vec<u8> {
    const TCP: u32 = 2;
    let [source, destination] = match sender {
        End::Client => [client, server],
        End::Server => [server, client],
    };
    [
        tag(IPV4_SOURCE, &[127, 0, 0, 1]),
        tag(IPV4_DESTINATION, &[127, 0, 0, 1]),
        tag(PORT_TYPE, &TCP.to_be_bytes()),
        tag(SOURCE_PORT, &source.to_be_bytes()),
        tag(DESTINATION_PORT, &destination.to_be_bytes()),
    ]
    .concat()
}

/// The tag from which Wireshark makes TCP's `data`: version 1, and fields that are no valid pointer.
fn tcp_info() -> Vec<u8> {
    tag(TCP_INFO, &[&[0, 1][..], &[4; 17]].concat())
}
