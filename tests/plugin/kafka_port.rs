//! Port 9092, which the plugin shares with Wireshark's own Kafka dissector, and the names of that dissector's fields.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use kraft::schema::APIS;

use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::tshark::{Tshark, tshark};

/// The port of Wireshark's own Kafka dissector.
const KAFKA: u16 = 9092;

/// Kafka 4.2 with clients in Java, C, Python, Go and JavaScript. 527 of 907 messages are on port 9092.
const CLIENTS: &str = "healthy-clients.pcap";

/// The plugin has a table of what the other dissector knows. The other dissector tells what it does not.
#[test]
fn requests_that_wireshark_cannot_read_are_ours() {
    let mut writer = CaptureWriter::new();
    let versions =
        APIS.iter().flat_map(|api| (api.versions().first..=api.versions().last).map(|version| (api.key, version)));
    for ((key, version), port) in versions.zip(10_000..) {
        let mut connection = writer.open(port, KAFKA);
        let [key, version] = [key, version].map(i16::to_be_bytes);
        let request = [&[0, 0, 0, 22][..], &key, &version, &[0, 0, 0, 1, 0, 4], b"shop", &[0; 8]].concat();
        writer.send(&mut connection, End::Client, &request);
    }
    let capture = writer.finish();
    let absent = Tshark::with_plugin("absent-versions", b"");
    let is_unknown = r#"_ws.expert.message contains "Unsupported" or _ws.expert.message contains "API key""#;
    let unknown = frames(&absent, &absent.write("versions.pcap", &capture), &["-Y", is_unknown]);
    assert!(unknown.len() > 100, "{unknown:?}");
    assert_eq!(frames(tshark(), &tshark().write("versions.pcap", &capture), &["-Y", "kraft"]), unknown);
}

#[test]
fn healthy_clients_on_port_9092_are_hardly_called_malformed() {
    let file = tshark().readable(&case(CLIENTS));
    for passes in [&[][..], &["-2"]] {
        let found = |filter| frames(tshark(), &file, &[passes, &["-Y", filter]].concat()).len();
        assert!(found("_ws.malformed") <= 5);
        assert!(found("kraft and tcp.port == 9092") > 100, "the newer clients");
        assert!(found("frame.protocols contains \"tcp:kafka\"") > 100, "the older clients");
    }
}

/// Also statistics of other kinds, which need every message.
#[test]
fn statistics_get_the_whole_port() {
    let file = tshark().readable(&case(CLIENTS));
    for statistics in ["kraft,tree", "kraft,srt", "kraft,story"] {
        for passes in [&[][..], &["-2"]] {
            let count = |filter| frames(tshark(), &file, &[passes, &["-z", statistics, "-Y", filter]].concat()).len();
            assert_eq!([count("kraft"), count("frame.protocols contains \"tcp:kafka\"")], [907, 0], "{statistics}");
        }
    }
}

#[test]
fn port_9092_can_be_given_back() {
    let absent = Tshark::with_plugin("absent-clients", b"");
    let file = |tshark: &Tshark| tshark.readable(&case(CLIENTS));
    let on_port = ["-Y", "tcp.port == 9092", "-T", "fields", "-e", "_ws.col.Protocol", "-e", "_ws.col.Info"];
    let shown = |tshark: &Tshark, arguments: &[&str]| {
        tshark.run(&[&["-n", "-r", &file(tshark)], arguments, &on_port[..]].concat())
    };
    let without = shown(&absent, &[]);
    for arguments in
        [&["-d", "tcp.port==9092,kafka"][..], &["--disable-heuristic", "kraft_tcp"], &["--disable-protocol", "kraft"]]
    {
        assert!(shown(tshark(), arguments) == without, "{arguments:?}");
    }
    assert!(shown(tshark(), &[]) != without);
}

/// Filters and columns that people have from Wireshark's own dissector.
#[test]
fn old_filter_names_find_our_messages_with_the_same_values() {
    const NAMES: [&str; 15] = [
        "api_key",
        "api_version",
        "client_id",
        "consumer_group",
        "correlation_id",
        "error",
        "len",
        "offset",
        "partition_id",
        "request.version",
        "request_frame",
        "request_key",
        "response.version",
        "response_key",
        "topic_name",
    ];
    let absent = Tshark::with_plugin("absent-names", b"");
    let capture = case("produce-ids-65536.pcap");
    let ours = ["-o", "kraft.tcp.port:9092"];
    for name in NAMES.map(|name| format!("kafka.{name}")) {
        let values = |tshark: &Tshark, arguments: &[&str]| {
            let file = tshark.readable(&capture);
            let fields = ["-r", &file, "-Y", &name, "-T", "fields", "-e", "frame.number", "-e", &name];
            tshark.run(&[arguments, &fields].concat())
        };
        let expected = values(&absent, &[]);
        assert!(!expected.is_empty() || name == "kafka.consumer_group", "{name}");
        // The other dissector also has offsets of records.
        if name != "kafka.offset" {
            assert_eq!(values(tshark(), &ours), expected, "{name}");
        }
    }
    let file = tshark().readable(&capture);
    let found = |arguments: &[&str]| frames(tshark(), &file, &[&ours[..], arguments].concat()).len();
    assert_eq!(found(&["-Y", "kafka"]), 40);
    assert_eq!(found(&["-Y", "kafka", "--disable-protocol", "kafka"]), 0, "who disables it wants none of it");
    let details = tshark().run(&["-r", &file, "-o", "kraft.tcp.port:9092", "-Y", "kafka.topic_name", "-V"]);
    assert!(!details.contains("Kafka (Topic"), "they are hidden");
}

#[test]
fn one_name_finds_a_topic_an_error_and_a_client_in_all_messages() {
    let file = tshark().readable(&case(CLIENTS));
    let count = |filter| frames(tshark(), &file, &["-z", "kraft,srt", "-Y", filter]).len();
    assert_eq!(count("kraft.api_key == 0 and not kraft.topic.name"), 0);
    assert_eq!(count("kraft.api_key == 0 and not kraft.partition_id"), 0);
    assert_eq!(count("kraft.response_to and not kraft.client_id"), 0);
    let partitions = count("kraft.response_to and kraft.api_key == 1 and kraft.partition.high_watermark");
    assert!(count("kraft.lag") == partitions && partitions > 100, "{partitions}");
    // In LeaveGroup, each member has its own error.
    let file = tshark().readable(&Path::new(env!("CARGO_MANIFEST_DIR")).join("captures/kafka/all-4.4.pcap"));
    let count = |filter| frames(tshark(), &file, &["-Y", filter]).len();
    assert!(count("kraft.member.error_code !== 0") > 0);
    assert_eq!(count("kraft.member.error_code !== 0 and not kraft.error"), 0);
}

#[test]
fn only_who_asks_gets_the_name_of_each_partition() {
    let file = tshark().readable(&Path::new(env!("CARGO_MANIFEST_DIR")).join("captures/kafka/all-4.4.pcap"));
    let fetches = |arguments: &[&str]| tshark().run(&[&["-r", &file, "-Y", "kraft.api_key == 1"], arguments].concat());
    let asked = fetches(&["-T", "fields", "-e", "kraft.partition_id"]);
    let asked = asked.split([',', '\n']).filter(|value| !value.is_empty()).count();
    let shown = fetches(&["-T", "pdml"]).matches("name=\"kraft.partition_id\"").count();
    assert!(0 < shown && shown < asked, "{shown} of {asked}: a message shows only the first");
}

fn frames(tshark: &Tshark, file: &str, arguments: &[&str]) -> BTreeSet<u32> {
    let printed = tshark.run(&[&["-r", file], arguments, &["-T", "fields", "-e", "frame.number"]].concat());
    printed.lines().filter_map(|line| line.parse().ok()).collect()
}

fn case(file: &str) -> std::path::PathBuf {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("captures/cases").join(file);
    assert!(fs::exists(&path).unwrap_or(false), "{}", path.display());
    path
}
