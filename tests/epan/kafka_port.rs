//! Port 9092, which the plugin takes from Wireshark's own Kafka dissector, and the names of that dissector's fields.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use expect_test::expect;
use kraft::Report;
use kraft_testing::capture_writer::{syn_destination_ports, with_broker_on_port};
use kraft_testing::corpus::{all_captures, bundled, in_parallel, name};
use kraft_testing::files::in_repository;
use kraft_testing::recordings::alarms;
use serde_json::{Value, json};

use super::report::read;
use super::tables::{columns_in_window, window_request};
use crate::harness::tshark::{FileRequests, Tshark, tshark};
use kraft_testing::reports::verdict_and_entries;

/// The default port of brokers.
const BROKER_PORT: u16 = 9092;
/// A port that has no registered dissector and occurs in no capture.
const UNASSIGNED_PORT: u16 = 39_092;

/// Kafka 4.2 with clients in C, Python, Go and JavaScript. 527 of 907 messages are on port 9092.
const CLIENTS: &str = "healthy-clients.pcap";
/// Matches the frames that Wireshark's built-in Kafka dissector decoded.
const BUILTIN_DISSECTOR_FILTER: &str = "frame.protocols contains \"tcp:kafka\"";

/// Compares the report and the Kafka frames of a TLS client at a plaintext listener on both ports.
fn assert_only_guessed_port_differs(on_9092: &(String, String), on_other: &(String, String)) {
    // It has no Kafka message, and giving up does not count on a port that is only guessed.
    // There, the connections are not dissected either, so the proof lacks the ClientHello in frame 32.
    assert!(on_other.0.contains("{6, 20, 34}"), "{}", on_other.0);
    let with_hello = on_other.0.replace("{6, 20, 34}", "{6, 20, 32, 34}");
    assert_eq!(first_entry(&on_9092.0, "Problem"), first_entry(&with_hello, "Warning"));
    // The first close only gets an expert item on 9092. The third has the cause on both ports.
    let mut events = on_9092.0.lines().rev();
    assert_eq!(events.next(), on_other.0.lines().last());
    let first_close = "closed the connection before any response to the TLS ClientHello";
    assert!(events.next().is_some_and(|event| event.contains(first_close)));
    assert!(!on_other.0.contains(first_close));
    assert_eq!([&*on_9092.1, &*on_other.1], ["6\n20\n", "20\n"]);
}

#[test]
#[ignore = "slow"]
fn clients_get_one_verdict_on_any_port_in_tshark_and_in_the_window() {
    let mut captures: Vec<_> = all_captures()
        .into_iter()
        .filter(|path| name(path).starts_with("client"))
        .collect();
    captures.extend([CLIENTS, "plaintext-to-tls-broker.pcap"].map(bundled));
    let outcomes = in_parallel(&captures, |path| {
        let capture = fs::read(path).expect("the capture should exist");
        // The first port like 9092 or 9192.
        let recorded = syn_destination_ports(&capture)
            .find(|port| port % 100 == 92)
            .expect("a client connects");
        let mut reported_files = Vec::new();
        let [on_9092, on_other] = [BROKER_PORT, UNASSIGNED_PORT].map(|port| {
            let file = tshark().write(
                &format!("{port}-{}", name(path)),
                &with_broker_on_port(&capture, recorded, port),
            );
            let report = read(&["-r", &file, "-z", "kraft,json"]);
            let text = verdict_and_entries(&report) + &event_texts(&report).join("\n");
            // Run without taps, as when a user applies a filter from the report.
            let packets = tshark().run(&["-n", "-r", &file, "-Y", "kraft", "-T", "fields", "-e", "frame.number"]);
            reported_files.push((file, report));
            (without_ports(&text, [recorded, port]), packets)
        });
        if name(path) == "clients-tls-to-plaintext.pcap" {
            assert_only_guessed_port_differs(&on_9092, &on_other);
        } else {
            assert_eq!(
                on_9092,
                on_other,
                "{}: port {BROKER_PORT} and port {UNASSIGNED_PORT}",
                name(path)
            );
        }
        (on_9092.0, reported_files)
    });
    let (different, reported_files): (BTreeSet<_>, Vec<_>) = outcomes.into_iter().unzip();
    assert_window_agrees(&reported_files.concat());
    assert!(
        different.len() > 25,
        "each problem should have a distinct report: {different:#?}"
    );
}

/// The lines of the first entry of a kind in a text report, from its state on.
fn first_entry<'a>(report: &'a str, kind: &str) -> Vec<&'a str> {
    let (_, section) = report
        .split_once(&format!("\n{kind} 1, "))
        .expect("the report should have this entry");
    let mut lines = section.lines();
    let mut entry = Vec::from_iter(lines.next());
    entry.extend(lines.take_while(|line| line.starts_with(' ')));
    entry
}

fn event_texts(report: &Report) -> Vec<&str> {
    report.events.iter().map(|event| &*event.text).collect()
}

/// Compares tshark's report of each file with sharkd, which reads a file as the GUI does.
fn assert_window_agrees(reported_files: &[(String, Report)]) {
    let mut files = Vec::new();
    for (file, report) in reported_files {
        let beyond = format!(
            "kraft.problem > {} or kraft.warning > {}",
            report.problems.len(),
            report.warnings.len()
        );
        let mut requests = vec![window_request("events"), ("frames", json!({"filter": beyond}))];
        for entry in alarms(report) {
            let last_frame = entry.proof.last().map(|item| item.frame);
            requests.push(("frame", json!({"frame": last_frame, "proto": true})));
        }
        let file = file.clone();
        files.push(FileRequests { file, requests });
    }

    for ((file, report), results) in reported_files.iter().zip(tshark().sharkd_on_files(&files)) {
        let events = &columns_in_window(&results[0])["Description"];
        assert_eq!(*events, event_texts(report), "{file}: window and tshark");
        assert_eq!(results[1], json!([]), "{file}: the window has more entries");
        assert_frames_mark_the_entries(file, report, &results[2..]);
    }
}

/// Asserts that the last frame in the proof of each problem and warning has its sentences. `frames` has their trees.
fn assert_frames_mark_the_entries(file: &str, report: &Report, frames: &[Value]) {
    for (entry, frame) in alarms(report).zip(frames) {
        let mut sentences = Vec::new();
        for mark in frame["tree"].as_array().expect("a frame has a tree") {
            let filters = mark["n"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(|item| item["f"].as_str());
            let values = filters.filter_map(|filter| filter.strip_prefix("kraft.diagnosis == "));
            sentences.extend(values.map(|value| value.trim_matches('"').replace('\\', "")));
        }
        assert!(
            sentences.join(" ").contains(&entry.to_string()),
            "{file}: {entry}\n{sentences:?}"
        );
    }
}

fn without_ports(text: &str, ports: [u16; 2]) -> String {
    let parts = text.split_inclusive(|c: char| !c.is_ascii_digit()).map(|part| {
        let (number, rest) = part.split_at(part.find(|c: char| !c.is_ascii_digit()).unwrap_or(part.len()));
        if number.parse().is_ok_and(|number| ports.contains(&number)) {
            format!("PORT{rest}")
        } else {
            part.into()
        }
    });
    parts.collect()
}

#[test]
#[ignore = "slow"]
fn the_plugin_decodes_all_messages_on_port_9092() {
    let file = tshark().readable_copy(&bundled(CLIENTS));
    for arguments in [
        &[][..],
        &["-2"],
        &["--disable-protocol", "kafka"],
        &["-o", "kafka.show_string_bytes_lengths:TRUE"],
    ] {
        let count = |filter| frames(tshark(), &file, &[arguments, &["-Y", filter]].concat()).len();
        assert_eq!(
            ["kraft", BUILTIN_DISSECTOR_FILTER, "_ws.malformed"].map(count),
            [907, 0, 0],
            "{arguments:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_password_on_port_9092_is_not_shown() {
    let capture = fs::read("captures/healthy/sasl-kafka-4.4.pcap").expect("the capture should exist");
    let file = tshark().write("sasl-on-9092.pcap", &with_broker_on_port(&capture, 9093, BROKER_PORT));
    let sasl_options = ["-r", &file, "-Y", "kafka.request_key == 36", "-O", "kraft,kafka"];
    let details = |arguments: &[&str]| tshark().run(&[&sasl_options, arguments].concat());
    let text = "not-a-secret";
    let hex = "6e6f742d612d736563726574";
    let is_shown = |details: &str| details.contains(text) || details.contains(hex);
    assert!(
        is_shown(&details(&["--disable-protocol", "kraft"])),
        "Wireshark's own dissector shows it"
    );
    let ours = details(&[]);
    assert!(ours.contains("SaslAuthenticate") && !is_shown(&ours), "{ours}");
}

#[test]
#[ignore = "slow"]
fn decode_as_gives_port_9092_back() {
    let shown = |tshark: &Tshark, arguments: &[&str]| {
        let on_port = [
            "-Y",
            "tcp.port == 9092",
            "-T",
            "fields",
            "-e",
            "_ws.col.Protocol",
            "-e",
            "_ws.col.Info",
        ];
        tshark.run(
            &[
                &["-n", "-r", &tshark.readable_copy(&bundled(CLIENTS))],
                arguments,
                &on_port[..],
            ]
            .concat(),
        )
    };
    let without = shown(&Tshark::with_plugin("absent-clients", b""), &[]);
    // The Decode As dialog saves this entry.
    let entry = "decode_as_entry: tcp.port,9092,KRaft instead of Kafka,Kafka\n";
    let profile = tshark().folder(".config/wireshark/profiles/given-back");
    fs::write(profile.join("decode_as_entries"), entry).expect("a profile can be written");
    for arguments in [
        ["-d", "tcp.port==9092,kafka"],
        ["-C", "given-back"],
        ["--disable-protocol", "kraft"],
    ] {
        assert!(shown(tshark(), &arguments) == without, "{arguments:?}");
    }
    assert!(shown(tshark(), &[]) != without);
}

/// Returns the `kafka.*` field names in the table of docs/reference/fields.md.
fn legacy_names() -> BTreeSet<String> {
    let page = fs::read_to_string("docs/reference/fields.md").expect("the page should exist");
    let rows = page.lines().filter(|line| line.starts_with("| `kafka."));
    let names = rows
        .flat_map(|row| row.split('`'))
        .filter(|part| part.starts_with("kafka."));
    names.map(str::to_owned).collect()
}

#[test]
#[ignore = "slow"]
fn the_page_lists_the_old_filter_names_that_work() {
    let registered = tshark().run(&["-G", "fields"]);
    let names: BTreeSet<&str> = registered
        .lines()
        .filter_map(|line| line.split('\t').nth(2))
        .filter(|name| name.starts_with("kafka."))
        .collect();
    let file = tshark().readable_copy(Path::new("captures/kafka/all-4.4.pcap"));
    let any = Vec::from_iter(names.clone()).join(" or ");
    let fields = names.iter().flat_map(|name| ["-e", name]);
    let arguments: Vec<&str> = ["-2r", &file, "-Y", &any, "-T", "fields"]
        .into_iter()
        .chain(fields)
        .collect();
    let printed = tshark().run(&arguments);
    let values = printed.lines().flat_map(|line| names.iter().zip(line.split('\t')));
    let working: BTreeSet<String> = values
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, _)| name.to_string())
        .collect();
    assert!(!working.is_empty());
    assert_eq!(working, legacy_names());
}

/// A name only has values while it is referenced, so each one is the only filter of its run.
#[test]
#[ignore = "slow"]
fn each_old_filter_name_works_alone_and_in_one_pass_on_real_clients() {
    let file = tshark().readable_copy(&bundled(CLIENTS));
    let names = Vec::from_iter(legacy_names());
    let mut arguments = vec!["-2r", &file, "-Tfields", "-eframe.number"];
    arguments.extend(names.iter().flat_map(|name| ["-e", name]));
    let together = tshark().run(&arguments);

    let mut unmatched = Vec::new();
    for (index, name) in names.iter().enumerate() {
        let mut expected = String::new();
        for line in together.lines() {
            let columns: Vec<&str> = line.split('\t').collect();
            if !columns[index + 1].is_empty() {
                expected += &format!("{}\t{}\n", columns[0], columns[index + 1]);
            }
        }
        let alone = tshark().run(&["-r", &file, "-Y", name, "-Tfields", "-eframe.number", "-e", name]);
        let with_value = alone.split_inclusive('\n').filter(|line| !line.ends_with("\t\n"));
        // These two need the response.
        if name != "kafka.response_frame" && name != "kafka.offset" {
            assert_eq!(with_value.collect::<String>(), expected, "{name}");
        }
        if alone.is_empty() {
            unmatched.push(&**name);
        }
    }
    // These clients do not send the fields, and a single pass does not know the frame of a response.
    expect![[r#"
        kafka.consumer_group_instance
        kafka.header_key
        kafka.header_value
        kafka.response_frame
        kafka.sasl_mechanism
        kafka.transactional_id"#]]
    .assert_eq(&unmatched.join("\n"));
}

/// Users have filters and columns that were written for the built-in dissector.
#[test]
#[ignore = "slow"]
fn old_filter_names_find_our_messages_with_the_same_values() {
    let without_plugin = Tshark::with_plugin("absent-names", b"");
    let capture = bundled("produce-ids-65536.pcap");
    let names = legacy_names();
    let [expected, actual] = [&without_plugin, tshark()].map(|tshark| {
        let file = tshark.readable_copy(&capture);
        let mut arguments = vec!["-2r", &file, "-Tfields"];
        arguments.extend(names.iter().flat_map(|name| ["-e", name]));
        // The other dissector has a text for null, where ours has no field.
        tshark.run(&arguments).replace("[ Null ]", "")
    });
    let mut without_value = Vec::new();
    for (index, name) in names.iter().enumerate() {
        let [expected, actual] = [&expected, &actual]
            .map(|printed| Vec::from_iter(printed.lines().filter_map(|line| line.split('\t').nth(index))));
        // For a produced record, the other dissector has the offset delta instead of the offset. In version 4.0, it
        // never links to the response.
        if name != "kafka.offset" && name != "kafka.response_frame" {
            assert_eq!(actual, expected, "{name}");
        }
        if actual.concat().is_empty() {
            without_value.push(&**name);
        }
    }
    // The capture has only Produce messages.
    expect![[r#"
        kafka.client_software_name
        kafka.client_software_version
        kafka.cluster_id
        kafka.consumer_group
        kafka.consumer_group_instance
        kafka.error_message
        kafka.generation_id
        kafka.header_key
        kafka.header_value
        kafka.host
        kafka.isolation_level
        kafka.last_stable_offset
        kafka.max_bytes
        kafka.max_wait_time
        kafka.member_id
        kafka.message_key
        kafka.message_value
        kafka.min_bytes
        kafka.node_id
        kafka.port
        kafka.rebalance_timeout
        kafka.sasl_mechanism
        kafka.session_timeout
        kafka.transactional_id"#]]
    .assert_eq(&without_value.join("\n"));
    let file = tshark().readable_copy(&capture);
    let found = |arguments: &[&str]| frames(tshark(), &file, arguments).len();
    assert_eq!(found(&["-Y", "kafka and kraft"]), 40);
    assert_eq!(
        found(&["-Y", "kafka", "--disable-protocol", "kafka"]),
        0,
        "disabling the built-in protocol should disable its names"
    );
    let details = tshark().run(&["-r", &file, "-Y", "kafka.topic_name", "-V"]);
    assert!(!details.contains("Kafka (Topic"), "the legacy fields should be hidden");
}

#[test]
#[ignore = "slow"]
fn an_alias_finds_the_same_frames_as_the_name_that_it_stands_for() {
    let file = tshark().readable_copy(Path::new("captures/records/shop.pcap"));
    for (alias, filter) in [
        ("kraft.request", "kraft.client_id and not kraft.response_to"),
        ("kraft.response", "kraft.correlation_id and not kraft.request"),
        ("kafka.response_frame > 100", "kraft.response_in > 100"),
        (r#"kraft.topic_name == "orders""#, r#"kraft.topic == "orders""#),
        (
            r#"kafka.message_key contains "zstd""#,
            r#"kraft.record.key contains "zstd""#,
        ),
        (
            r#"kafka.message_value contains "pallet""#,
            r#"kraft.record.value contains "pallet""#,
        ),
        ("kafka.member_id", "kraft.member_id and not kraft.api_key == \"Fetch\""),
        ("kafka.throttle_time == 0", "kraft.throttle_time_ms == 0"),
    ] {
        let expected = frames(tshark(), &file, &["-2Y", filter]);
        assert!(!expected.is_empty(), "{filter}");
        assert_eq!(frames(tshark(), &file, &["-2Y", alias]), expected, "{alias}");
    }
}

#[test]
#[ignore = "slow"]
fn an_old_name_that_stays_empty_gives_one_warning() {
    let file = tshark().readable_copy(&bundled(CLIENTS));
    let warnings = |options: &[&str]| tshark().output(&[&["-r", &file], options].concat()).1;
    let column = r#"gui.column.format:"Rack","%Cus:kafka.rack""#;
    for (options, words) in [
        (["-2Y", "kafka.rack or kafka.len"], "does not fill kafka.rack. Use"),
        (["-Tfields", "-ekafka.rack"], "does not fill kafka.rack. Use"),
        (["-2o", column], "does not fill kafka.rack. Use"),
        (["-O", "tcp,kafka"], "as in -O kraft"),
    ] {
        let printed = warnings(&options);
        assert!(
            printed.lines().count() == 1 && printed.contains(words),
            "{options:?}: {printed}"
        );
    }
    assert_eq!(warnings(&["-Y", "kafka and kafka.required_acks"]), "");
    assert_eq!(warnings(&["-Y", "kafka.rack", "--disable-protocol", "kraft"]), "");
}

#[test]
#[ignore = "slow"]
fn one_name_finds_a_topic_an_error_and_a_client_in_all_messages() {
    let file = tshark().readable_copy(&bundled(CLIENTS));
    // Avoid `-T fields`, which makes Wireshark 4.0 build the whole tree.
    let count = |filter| tshark().run(&["-r", &file, "-Y", filter]).lines().count();
    assert_eq!(count("kraft.api_key == 0 and not kraft.topic"), 0);
    assert_eq!(count("kraft.api_key == 0 and not kraft.partition"), 0);
    assert_eq!(count("kraft.response_to and not kraft.client_id"), 0);
    let partitions = count("kraft.response_to and kraft.api_key == 1 and kraft.partition.high_watermark");
    assert!(
        count("kraft.fetch_lag") == partitions && partitions > 100,
        "{partitions}"
    );
    // In LeaveGroup, each member has its own error.
    let file = tshark().readable_copy(&in_repository("captures/kafka/all-4.4.pcap"));
    let count = |filter| frames(tshark(), &file, &["-Y", filter]).len();
    let codes = tshark().run(&[
        "-r",
        &file,
        "-Ykraft.api_key == 13 and kraft.response and kraft.member",
        "-Tfields",
        "-ekraft.error_code",
        "-ekraft.error",
    ]);
    expect_test::expect![[r#"
        10144,103,70	10144,103,70
        125,74,27184	125,74,27184
        98,87,62	98,87,62
        108,38,69	108,38,69
        -27442,9,21	-27442,9,21
    "#]]
    .assert_eq(&codes);
    assert!(count("kraft.member and kraft.error_code !== 0") > 0);
    assert_eq!(count("kraft.error_code !== 0 and not kraft.error"), 0);
}

#[test]
#[ignore = "slow"]
fn the_tree_has_each_partition_index_under_its_plain_name() {
    let file = tshark().readable_copy(&in_repository("captures/kafka/all-4.4.pcap"));
    let fetches = |arguments: &[&str]| tshark().run(&[&["-r", &file, "-Y", "kraft.api_key == 1"], arguments].concat());
    let requested = fetches(&["-T", "fields", "-e", "kraft.partition"]);
    let requested = requested.split([',', '\n']).filter(|value| !value.is_empty()).count();
    let shown = fetches(&["-T", "pdml"]).matches("name=\"kraft.partition\"").count();
    assert!(shown > 0);
    assert_eq!(shown, requested);
}

fn frames(tshark: &Tshark, file: &str, arguments: &[&str]) -> BTreeSet<u32> {
    let printed = tshark.run(&[&["-r", file], arguments, &["-T", "fields", "-e", "frame.number"]].concat());
    printed.lines().filter_map(|line| line.parse().ok()).collect()
}

#[test]
fn a_port_that_the_user_names_is_a_brokers_in_the_diagnosis() {
    let capture = kraft_testing::recordings::read_capture("captures/verdicts/no-broker-31090.pcap.zst");
    let file = tshark().write("no-broker-31090.pcap", &capture);
    let expected = String::from_utf8(tshark().try_run_command(&["--port", "31090", &file]).stdout).expect("it is text");
    assert!(expected.contains("(rule no_broker_found)"), "{expected}");
    for option in ["-dtcp.port==31090,kraft", "-okraft.broker_ports:31090"] {
        assert_eq!(
            tshark().run(&["-q", "-r", &file, option, "-z", "kraft,report"]),
            expected
        );
    }
}

#[test]
fn a_broker_port_in_the_preference_is_taken_from_its_dissector() {
    const HTTP_PORT: u16 = 8080;

    let capture = kraft_testing::recordings::read_capture("captures/faults/slow-sync-send.pcap");
    let usual = tshark().write("on-9092.pcap", &capture);
    let moved = tshark().write("on-8080.pcap", &with_broker_on_port(&capture, BROKER_PORT, HTTP_PORT));
    let expected = frames(tshark(), &usual, &["-Ykraft.api_key"]);
    assert!(expected.len() > 300);
    assert_eq!(frames(tshark(), &moved, &["-Ykraft.api_key"]), BTreeSet::new());
    for passes in [&[][..], &["-2"]] {
        let options = [passes, &["-okraft.broker_ports:8080", "-Ykraft.api_key"]].concat();
        assert_eq!(frames(tshark(), &moved, &options), expected, "{passes:?}");
    }
}
