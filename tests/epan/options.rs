//! Tests that read filters, display filters, columns and a second pass do not change how a frame is decoded.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use kraft_diagnosis::checks::expert_rules;
use kraft_testing::batches::{batch, batch_with_payload, control_batch, record};
use kraft_testing::bombs::gzip;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{all_captures, bundled, every_capture, in_parallel, name, regression_captures, sample};
use kraft_testing::secret_configs::{PASSWORD, SIZE, alter_configs};
use kraft_testing::{produce, registration};
use roxmltree::Node;
use serde_json::{Value, json};

use crate::harness::pdml::{Pdus, for_each_packet, frame_number};
use crate::harness::tshark::{FileRequests, tshark};
use crate::harness::tshark_output::two_pass_output;

/// The fields whose value is the number of a frame.
const LINKS: [&str; 6] = [
    "kraft.response_in",
    "kraft.response_to",
    "kraft.evidence",
    "kraft.last_occurrence",
    "kraft.previous_registration",
    "kraft.retry_of",
];

/// The fields that only a second pass can add, because they come from later frames.
const FROM_LATER_FRAMES: [&str; 4] = [
    "kraft.copy",
    "kraft.response_in",
    "kraft.occurrences",
    "kraft.last_occurrence",
];

/// The fields that need the latency breakdown or the rules, apart from expert items.
const FROM_ANALYSIS: [&str; 8] = [
    "kraft.remedy",
    "kraft.queue_time",
    "kraft.service_time",
    "kraft.evidence",
    "kraft.occurrences",
    "kraft.last_occurrence",
    "kraft.previous_registration",
    "kraft.retry_of",
];

const ANALYSIS_OFF: &str = "kraft.analyze:FALSE";

/// A part of the text for bytes that only a later pass gets.
const NOT_IN_FIRST_PASS: &str = "the first pass did not see these bytes";

/// A read filter that keeps about half of the frames of any capture, without regard to their messages.
const ARBITRARY_HALF: &str = "tcp.seq_raw & 2";

#[test]
#[ignore = "slow"]
fn a_disabled_protocol_diagnoses_no_dns_and_says_why() {
    let file = tshark().readable_copy(&bundled("dns-blocked.pcap"));
    let report = |option| tshark().run(&["-q", "-r", &file, option, "kraft", "-z", "kraft,report"]);
    assert!(report("--enable-protocol").contains("DNS"));
    expect_test::expect![[r#"
        No diagnosis: the analysis is turned off.

        Not read
          The preference kraft.analyze or the protocol KRaft is turned off, so nothing was diagnosed or counted.
          See Edit > Preferences > Protocols > KRaft (-o kraft.analyze:TRUE), and Analyze > Enabled Protocols (--enable-protocol kraft).
    "#]].assert_eq(&report("--disable-protocol"));
}

#[test]
#[ignore = "slow"]
fn a_read_filter_does_not_change_the_frames_that_it_keeps() {
    let cases: [(&str, &[&str]); 4] = [
        ("sasl-kafka-4.4.pcap", &["tcp.dstport == 9093", "kraft.response_to"]),
        ("v4-kafka-3.9.pcap", &["kraft.api_key == 63", "!kraft"]),
        ("tls13-kafka-4.4.pcapng", &[ARBITRARY_HALF]),
        ("report-mtu-black-hole.pcap", &["tcp.len > 1000"]),
    ];
    for (capture, filters) in cases {
        assert_read_filters_change_nothing(&tshark().readable_copy(&bundled(capture)), filters);
    }
}

#[test]
#[ignore = "slow"]
fn a_read_filter_changes_no_frame_of_any_capture() {
    let captures = sample(sample(every_capture(), 1), 0);
    in_parallel(&captures, |capture| {
        assert_read_filters_change_nothing(&tshark().readable_copy(capture), &[ARBITRARY_HALF]);
    });
}

#[test]
#[ignore = "slow"]
fn a_read_filter_may_drop_any_segments_of_a_message() {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9093);
    let requests = [registration::request(), registration::request()].concat();
    // The second segment ends the first request, and starts the second one.
    for segment in [&requests[..100], &requests[100..300], &requests[300..]] {
        writer.send(&mut connection, End::Client, segment);
    }
    writer.send(&mut connection, End::Server, &registration::response());
    writer.close(&connection, End::Client);

    let file = tshark().write("dropped-segments.pcap", &writer.finish());
    assert_read_filters_change_nothing(
        &file,
        &["tcp.len != 100", "tcp.len != 200", "tcp.len < 200", "tcp.len > 200"],
    );
}

#[test]
#[ignore = "slow"]
fn a_read_filter_does_not_change_the_frame_numbers_of_a_problem() {
    let file = tshark().readable_copy(&bundled("problem-old-broker.pcap"));
    let first_frame = |filter: &str| {
        let json = tshark().run(&["-2", "-q", "-r", &file, "-R", filter, "-z", "kraft,json"]);
        let report: serde_json::Value = serde_json::from_str(&json).expect("the report should be JSON");
        report["problems"][0]["first_frame"]
            .as_u64()
            .expect("there is a problem")
    };
    assert_eq!(first_frame("kraft.api_key == 62"), first_frame("frame"));
}

/// A script passes other bytes in the second pass than in the first, as a confused reassembly would.
#[test]
#[ignore = "slow"]
fn bytes_that_the_first_pass_has_not_seen_are_not_decoded() {
    let script = r#"
        local swap = Proto("swap", "Swap")
        function swap.dissector(tvb, pinfo, tree)
            local bytes = tvb:bytes()
            if not pinfo.visited then
                bytes:set_index(bytes:len() - 1, 1)
            end
            Dissector.get("kraft_tls"):call(bytes:tvb("Swapped"), pinfo, tree)
        end
        DissectorTable.get("tcp.port"):add(12345, swap)
    "#;
    let script = format!("lua_script:{}", tshark().write("swap.lua", script.as_bytes()));
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 12_345);
    writer.send(&mut connection, End::Client, &alter_configs(0));
    let file = tshark().write("swap.pcap", &writer.finish());

    let shown = |passes| tshark().run(&[passes, "-X", &script, "-r", &file, "-O", "kraft"]);
    assert!(shown("-n").contains(SIZE));
    let text = shown("-2n");
    assert!(
        text.contains(NOT_IN_FIRST_PASS) && text.contains("bytes, not shown"),
        "{text}"
    );
    assert!(!text.contains(SIZE) && !text.contains(PASSWORD), "{text}");
}

#[test]
#[ignore = "slow"]
fn a_second_pass_only_adds_what_comes_from_later_frames() {
    // In some frames of these captures, the name of a topic id comes from a later frame, and changes labels all over the tree.
    const LATE_TOPIC_NAMES: [&str; 5] = [
        "docker-dnat-far.pcap",
        "docker-hairpin.pcap",
        "docker-published-port.pcap",
        "haproxy-both-legs.pcap",
        "lookalike-offsets-partition-offline.pcap",
    ];

    let mut captures = sample(sample(every_capture(), 2), 0);
    captures.extend(["header-client-id.pcap", "docker-published-port.pcap"].map(bundled));
    in_parallel(&captures, |capture| {
        let file = tshark().readable_copy(capture);
        for (one, mut two) in std::iter::zip(trees(&file, &[]), trees(&file, &["-2"])) {
            if LATE_TOPIC_NAMES.contains(&name(capture)) && two.has_topic_name_from_later_frame() {
                continue;
            }
            // The response decides whether a request is idle.
            if two.items.iter().any(|item| item.name == "kraft.response_in") {
                two.items.retain(|item| item.name != "kraft.idle");
            }
            let mut items = one.items;
            items.retain(|item| !FROM_LATER_FRAMES.contains(&&*item.name));
            two.items.retain(|item| !FROM_LATER_FRAMES.contains(&&*item.name));
            // The offsets of produced records are in the response, and the headings of records have them, too.
            if items.iter().any(|item| item.name == "kraft.acks") {
                const HEADINGS: [&str; 3] = ["kraft.record_batch", "kraft.record", "kraft.record_set"];
                items.retain(|item| !HEADINGS.contains(&&*item.name));
                two.items
                    .retain(|item| item.name != "kraft.record.offset" && !HEADINGS.contains(&&*item.name));
            }
            assert_same_items(&two.items, &items, &format!("{file}, frame {}", one.number));
        }
    });
}

/// The filter names that also find what the tree shows under other names.
const ALIASES: [&str; 3] = ["kraft.request", "kraft.response", "kraft.topic_name"];

/// Checks each expert item in the smallest capture that has it, and the other fields of these captures once.
#[test]
#[ignore = "slow"]
fn a_filter_finds_exactly_the_frames_whose_tree_has_its_name() {
    let mut captures = [all_captures(), sample(sample(regression_captures(), 0), 0)].concat();
    captures.sort_by_key(|capture| fs::metadata(capture).expect("the capture exists").len());
    in_parallel(&captures, |capture| two_pass_output(capture).pdus.len());

    let mut checked = BTreeSet::new();
    let mut checks = BTreeMap::new();
    for capture in captures {
        let mut frames = frames_by_name(&capture);
        // Links and aliases have several sources, so one capture is not enough.
        frames.retain(|name, _| !checked.contains(name) || LINKS.contains(name) || ALIASES.contains(name));
        if frames.keys().any(|name| name.starts_with("kraft.expert.")) || name(&capture).starts_with("codecs-") {
            checked.extend(frames.keys().copied());
            checks.insert(capture, frames);
        }
    }
    assert!(checked.len() > 500, "only {} names were found", checked.len());

    let requests = Vec::from_iter(checks.iter().map(|(capture, frames)| request_filters(capture, frames)));
    for ((capture, frames), results) in checks.iter().zip(tshark().sharkd_on_files(&requests)) {
        assert_filters_find(capture, frames, &results);
    }
}

#[test]
#[ignore = "slow"]
fn skipped_analysis_changes_neither_the_packet_list_nor_printed_fields() {
    let mut captures = sample(sample(all_captures(), 3), 0);
    captures.push(bundled("healthy-clients.pcap"));
    in_parallel(&captures, |capture| {
        assert_same_as_with_report(capture, &[]);

        let mut options = vec!["-T", "fields", "-e", "frame.number"];
        for name in frames_by_name(capture).into_keys() {
            if name.starts_with("kraft.") && !name.starts_with("kraft.expert.") && !FROM_ANALYSIS.contains(&name) {
                options.extend(["-e", name]);
            }
        }
        assert_same_as_with_report(capture, &options);
    });
}

#[test]
#[ignore = "slow"]
fn without_the_analysis_a_tree_only_lacks_its_results() {
    let findings: BTreeSet<String> = expert_rules()
        .map(|rule| format!("kraft.expert.{}", rule.info.name))
        .collect();
    let is_result = |name: &str| {
        // The name of a topic id has evidence, too.
        let is_generated = FROM_ANALYSIS.contains(&name) && name != "kraft.evidence";
        is_generated || name == "kraft.fetch_lag" || findings.contains(name)
    };
    let is_decoded =
        |item: &TreeItem| item.name.starts_with("kraft.") && item.name != "kraft.evidence" && !is_result(&item.name);

    let mut captures = sample(sample(every_capture(), 3), 0);
    captures.extend(["sasl-kafka-4.4.pcap", "log-kafka-4.4.pcap", "problem-duplicate-id.pcap"].map(bundled));
    // Only an empty ACK shows that one of its responses is late.
    captures.push(bundled("slow-loss-and-sync.pcap"));
    in_parallel(&captures, |capture| {
        let file = tshark().readable_copy(capture);
        let without = trees(&file, &["-o", ANALYSIS_OFF]);
        for (mut on, mut off) in std::iter::zip(trees(&file, &[]), without) {
            let context = format!("{file}, frame {}", on.number);
            assert_eq!(off.items.iter().find(|item| is_result(&item.name)), None, "{context}");
            on.items.retain(is_decoded);
            off.items.retain(is_decoded);
            assert_same_items(&off.items, &on.items, &context);
        }
    });
}

#[test]
#[ignore = "slow"]
fn the_records_and_the_baseline_do_not_depend_on_the_analysis() {
    let file = tshark().readable_copy(Path::new("captures/records/shop.pcap"));
    for export in ["kraft,records", "kraft,baseline"] {
        let (off, _) = tshark().output(&["-q", "-r", &file, "-z", export, "-o", ANALYSIS_OFF]);
        assert_eq!(off, tshark().run(&["-q", "-r", &file, "-z", export]), "{export}");
    }
}

#[test]
#[ignore = "slow"]
fn each_report_table_and_export_says_that_the_analysis_is_off() {
    let file = tshark().readable_copy(&bundled("problem-duplicate-id.pcap"));
    let output = |options: &[&str]| tshark().output(&[&["-o", ANALYSIS_OFF, "-r", &file], options].concat());
    for name in [
        "report",
        "report,group=absent",
        "html",
        "events",
        "brokers",
        "srt",
        "records",
        "messages",
        "baseline",
    ] {
        let (stdout, stderr) = output(&["-q", "-z", &format!("kraft,{name}")]);
        let text = stdout + &stderr;
        assert!(
            text.contains("preference kraft.analyze or the protocol KRaft is turned off"),
            "{name}: {text}"
        );
        assert!(!text.contains("No problems"), "{name}: {text}");
        assert!(!text.contains("none in this capture"), "{name}: {text}");
    }

    let (json, _) = output(&["-q", "-z", "kraft,json"]);
    let report = kraft::Report::from_json(json.as_bytes()).expect("the output is a report");
    assert_eq!(report.verdict, kraft::Verdict::Incomplete);
    assert!(
        report.tables.is_empty() && report.events.is_empty() && report.notes.is_empty(),
        "{json}"
    );
    assert_eq!(report.timeline, Default::default());
    let (marked, _) = output(&["-2", "-Y", "kraft.problem or kraft.warning"]);
    assert_eq!(marked, "");
    let (_, advice) = output(&["-Y", "kraft.problem"]);
    assert!(
        advice.contains("kraft.analyze or the protocol KRaft is turned off, so kraft.problem is empty"),
        "{advice}"
    );
}

#[test]
#[ignore = "slow"]
fn a_single_field_turns_on_the_analysis_that_it_needs() {
    let mut captures = all_captures();
    captures.sort_by_key(|capture| fs::metadata(capture).expect("the capture exists").len());
    for name in FROM_ANALYSIS {
        let capture = captures
            .iter()
            .find(|capture| frames_by_name(capture).contains_key(name));
        let capture = capture.unwrap_or_else(|| panic!("no capture has {name}"));
        let passes = if FROM_LATER_FRAMES.contains(&name) { "-2n" } else { "-n" };
        assert_same_as_with_report(capture, &[passes, "-T", "fields", "-e", name]);
        assert_same_as_with_report(capture, &[passes, "-Y", name, "-T", "fields", "-e", "frame.number"]);
    }
    for name in [
        "kraft.expert.duplicate_registration",
        "_ws.expert.message",
        "_ws.col.Info",
        "kraft",
    ] {
        assert_same_as_with_report(&bundled("problem-duplicate-id.pcap"), &["-T", "fields", "-e", name]);
    }
}

#[test]
#[ignore = "slow"]
fn bytes_outside_of_messages_keep_their_protocol_in_the_list_of_layers() {
    assert_same_as_with_report(
        &bundled("tcp-lost-segment.pcap"),
        &["-T", "fields", "-e", "frame.protocols"],
    );
}

/// A gate that is a layer would hide TCP from the dissector, which then has no sequence numbers.
#[test]
fn no_gate_is_in_the_list_of_layers() {
    // Kafka on port 9092 and on other ports, and TLS.
    for (name, expected) in [("healthy-clients.pcap", ":tcp:kraft"), ("tls-no-sasl.pcap", ":tcp:tls")] {
        let file = tshark().readable_copy(&bundled(name));
        let layers = tshark().run(&["-n", "-r", &file, "-T", "fields", "-e", "frame.protocols"]);
        assert!(layers.contains(expected), "{name}");
        assert_eq!(layers.lines().find(|line| line.contains("kraft.")), None, "{name}");
    }
}

/// Asserts that tshark prints the same for each packet as with a report, which turns on the whole analysis.
fn assert_same_as_with_report(capture: &Path, options: &[&str]) {
    let file = tshark().readable_copy(capture);
    let alone = tshark().run(&[&["-n", "-r", &file], options].concat());
    let with_report = tshark().run(&[&["-n", "-r", &file, "-z", "kraft,json"], options].concat());

    let expected: Vec<&str> = with_report.lines().take_while(|line| *line != "{").collect();
    assert!(!alone.trim().is_empty(), "nothing to compare: {file} {options:?}");
    assert_eq!(alone.lines().count(), expected.len(), "{file} {options:?}");
    for (actual, expected) in alone.lines().zip(expected) {
        assert_eq!(actual, expected, "{file} {options:?}");
    }
}

/// Frame 13 has an error, followed by an item of lower severity.
#[test]
#[ignore = "slow"]
fn the_expert_column_has_the_highest_severity_of_a_message() {
    let file = tshark().readable_copy("captures/faults/broker-has-controller-id.pcap".as_ref());
    let arguments = ["-r", &file, "-o", r#"gui.column.format:"Expert","%a""#];
    let (printed, _) = tshark().output_under(&["env"], &arguments);
    assert_eq!(printed.lines().nth(12).map(str::trim), Some("Error"));
}

#[test]
fn a_note_does_not_replace_a_warning_of_tcp_in_the_expert_column() {
    let capture = kraft_testing::recordings::read_capture("captures/verdicts/expert-column.pcap.zst");
    let file = tshark().write("expert-column.pcap", &capture);
    let arguments = ["-r", &file, "-o", r#"gui.column.format:"Expert","%a""#];
    let (printed, _) = tshark().output_under(&["env"], &arguments);
    assert_eq!(printed.lines().nth(107).map(str::trim), Some("Warning"));
}

/// Records are only decoded if something needs them, so each way to ask for their faults has to be recognized.
#[test]
#[ignore = "slow"]
fn each_kind_of_filter_and_column_finds_the_faults_of_records() {
    let file = tshark().write("faulty-records.pcap", &faulty_records());
    let custom_column = r#"gui.column.format:"No.","%m","CRC","%Cus:kraft.expert.wrong_crc""#;
    let expert_column = r#"gui.column.format:"No.","%m","Expert","%a""#;
    let cases: [(&[&str], &[u32]); 8] = [
        (&["-Y", "kraft.expert.wrong_crc"], &[WRONG_CRC_FRAME]),
        (&["-Y", "kraft.expert.truncated"], &[MALFORMED_FRAME]),
        (&["-Y", "kraft.coordinator_epoch"], &[MARKER_FRAME]),
        (&["-Y", "_ws.malformed"], &[MALFORMED_FRAME]),
        (
            &["-Y", "tcp.len > 0 && _ws.expert"],
            &[WRONG_CRC_FRAME, MALFORMED_FRAME, MARKER_FRAME],
        ),
        (
            &["-T", "fields", "-e", "frame.number", "-e", "kraft.expert.wrong_crc"],
            &[WRONG_CRC_FRAME],
        ),
        (&["-o", custom_column], &[WRONG_CRC_FRAME]),
        (
            &["-o", expert_column, "-Y", "tcp.len > 0"],
            &[WRONG_CRC_FRAME, MALFORMED_FRAME, MARKER_FRAME],
        ),
    ];
    for (options, expected) in cases {
        for passes in ["-n", "-2n"] {
            let output = tshark().run(&[&[passes, "-r", &file], options].concat());
            // Each line starts with the frame number. A frame is found if something follows.
            let found: Vec<u32> = output
                .lines()
                .filter_map(|line| line.trim().split_once(char::is_whitespace)?.0.parse().ok())
                .collect();
            assert_eq!(found, expected, "{passes} {options:?}:\n{output}");
        }
    }
}

const WRONG_CRC_FRAME: u32 = 4;
const MALFORMED_FRAME: u32 = 5;
/// A control batch, which is invalid in a Produce request.
const MARKER_FRAME: u32 = 6;

/// Produce requests with a wrong checksum, a truncated record, a transaction marker, and a valid batch. The truncated
/// record and the valid batch are compressed far better than a scan for faults allows.
fn faulty_records() -> Vec<u8> {
    const GZIP: i16 = 1;
    let compressed =
        |records: &[u8], count| batch_with_payload(0, GZIP, count, &gzip(records, flate2::Compression::best()));
    let large = record(0, &[b'x'; 10_000]);
    let mut wrong_crc = batch(0, 0, &[record(0, b"value")]);
    // The checksum follows the base offset, the length, the leader epoch and the magic byte.
    wrong_crc[17] ^= 1;

    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    let batches = [
        wrong_crc,
        compressed(&[&large[..], &large[..20]].concat(), 2),
        control_batch(0, 1, &[0, 0, 0, 0, 0, 7]),
        compressed(&large, 1),
    ];
    for (id, batch) in (1..).zip(batches) {
        writer.send(
            &mut connection,
            End::Client,
            &produce::request_with_batches(9, id, "shop", batch),
        );
    }
    writer.finish()
}

/// The frames whose full tree has a field or expert item, by its filter name.
type FramesByName = BTreeMap<&'static str, BTreeSet<u32>>;

fn frames_by_name(capture: &Path) -> FramesByName {
    let output = two_pass_output(capture);
    let mut frames = FramesByName::new();
    for (frame, pdus) in &output.pdus {
        for item in pdus.iter().flatten() {
            frames.entry(&item.filter).or_default().insert(*frame);
        }
    }
    for (frame, name) in &output.connection_items {
        frames.entry(name).or_default().insert(*frame);
    }
    add_aliases(&output.pdus, &mut frames);
    frames
}

/// Adds the frames in which a name is an alias, which the tree does not show.
fn add_aliases(pdus: &Pdus, frames: &mut FramesByName) {
    let mut has_all_headers = true;
    for (frame, pdus) in pdus {
        for items in pdus {
            let is_on_wire = |name: &str| items.iter().any(|item| item.filter == name && item.len > 0);
            has_all_headers &= is_on_wire("kraft.correlation_id");
            let direction = if is_on_wire("kraft.api_key") {
                "kraft.request"
            } else {
                "kraft.response"
            };
            frames.entry(direction).or_default().insert(*frame);
            if items.iter().any(|item| item.filter == "kraft.topic") {
                frames.entry("kraft.topic_name").or_default().insert(*frame);
            }
        }
    }
    // Without a header, the items of a PDU do not tell its direction.
    if !has_all_headers {
        frames.remove("kraft.request");
        frames.remove("kraft.response");
    }
}

/// Asks sharkd to apply each name as a filter of its own.
fn request_filters(capture: &Path, names: &FramesByName) -> FileRequests {
    let request = |name| ("frames", json!({"filter": name, "column0": "0"}));
    FileRequests {
        file: tshark().readable_copy(capture),
        requests: names.keys().map(request).collect(),
    }
}

/// Compares the results of [`request_filters`] with the expected frames.
fn assert_filters_find(capture: &Path, expected: &FramesByName, results: &[Value]) {
    for ((name, frames), result) in expected.iter().zip(results) {
        let rows = result.as_array().expect("the result is a list of frames");
        let found: BTreeSet<u32> = rows
            .iter()
            .filter_map(|row| Some(row["num"].as_u64()? as u32))
            .collect();
        assert_eq!(&found, frames, "{name} in {}", capture.display());
    }
}

/// Asserts that each kept frame has the same items as without the filter. Its links must lead to the same frames, and
/// must be left out for dropped ones.
fn assert_read_filters_change_nothing(file: &str, filters: &[&str]) {
    let all = trees(file, &["-2"]);
    let by_offset: BTreeMap<u64, &Tree> = all.iter().map(|tree| (tree.offset, tree)).collect();
    for filter in filters {
        let kept = trees(file, &["-2", "-R", filter]);
        let mut new_numbers: BTreeMap<u32, u32> = BTreeMap::new();
        for tree in &kept {
            new_numbers.insert(by_offset[&tree.offset].number, tree.number);
        }
        // The plugin cannot know whether the last frame is kept, so links to it may be missing in any case.
        let last = new_numbers.remove(&(all.len() as u32));
        for tree in &kept {
            let original = by_offset[&tree.offset];
            // Wireshark 4.6 passes the message of a dropped frame to its retransmission, which has the same number.
            if original.items.is_empty() && tree.items.iter().any(|item| item.value.contains(NOT_IN_FIRST_PASS)) {
                continue;
            }
            let expected = original.renumbered(|target| new_numbers.get(&target).copied());
            let actual = tree.renumbered(|target| if Some(target) == last { None } else { Some(target) });
            let context = format!("{file}, -R '{filter}', frame {}", original.number);
            assert_same_items(&actual, &expected, &context);
        }
    }
}

fn assert_same_items(actual: &[TreeItem], expected: &[TreeItem], context: &str) {
    for index in 0..actual.len().max(expected.len()) {
        assert_eq!(actual.get(index), expected.get(index), "{context}");
    }
}

/// The items that the plugin has added to one frame.
struct Tree {
    number: u32,
    /// The position in the file, which identifies the frame under any filter.
    offset: u64,
    items: Vec<TreeItem>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct TreeItem {
    name: String,
    /// The value, or the label of an item without one.
    value: String,
}

impl Tree {
    /// Whether the evidence for the name of a topic id is a later frame.
    fn has_topic_name_from_later_frame(&self) -> bool {
        self.items.windows(2).any(|pair| {
            let is_evidence = pair[0].name == "kraft.topic" && pair[1].name == "kraft.evidence";
            is_evidence && pair[1].value.parse::<u32>().expect("a link is a frame number") > self.number
        })
    }

    fn parse(packet: Node) -> Tree {
        let mut items = Vec::new();
        for protocol in packet.children().filter(|node| node.attribute("name") == Some("kraft")) {
            for node in protocol.descendants().filter(Node::is_element) {
                let value = node.attribute("show").filter(|value| !value.is_empty());
                items.push(TreeItem {
                    name: node.attribute("name").unwrap_or_default().to_owned(),
                    value: value.or(node.attribute("showname")).unwrap_or_default().to_owned(),
                });
            }
        }
        let offset = packet
            .descendants()
            .find(|node| node.attribute("name") == Some("frame.file_off"))
            .and_then(|node| node.attribute("show")?.parse().ok());
        Tree {
            number: frame_number(packet),
            offset: offset.expect("a frame should have an offset"),
            items,
        }
    }

    /// The items with other numbers in their links. A link for which `new_number` returns `None` is removed.
    fn renumbered(&self, new_number: impl Fn(u32) -> Option<u32>) -> Vec<TreeItem> {
        let mut items = self.items.clone();
        items.retain_mut(|item| {
            if !LINKS.contains(&&*item.name) {
                return true;
            }
            let Some(number) = new_number(item.value.parse().expect("a link is a number")) else {
                return false;
            };
            item.value = number.to_string();
            true
        });
        items
    }
}

/// The full trees of all frames that tshark shows with these options.
fn trees(file: &str, options: &[&str]) -> Vec<Tree> {
    let output = ["-o", "frame.show_file_off:TRUE", "-T", "pdml", "-J", "frame kraft"];
    let pdml = tshark().run(&[&["-n", "-r", file], &output[..], options].concat());
    let mut trees = Vec::new();
    for_each_packet(&pdml, |packet| trees.push(Tree::parse(packet)));
    trees
}

#[test]
fn a_single_pass_warns_once_of_each_field_that_it_lacks() {
    let output = |capture: &str, options: &[&str]| {
        let file = tshark().readable_copy(Path::new(capture));
        tshark().output(&[&["-r", &file, "-Tfields"], options].concat())
    };
    let shop = "captures/records/shop.pcap";
    for (capture, options, warning) in [
        (
            shop,
            ["-Ykraft.request and not kraft.response_in", "-eframe.number"],
            "lack kraft.response_in",
        ),
        (shop, ["-Ykraft.request", "-ekraft.idle"], "lack kraft.idle"),
        (shop, ["-ekraft.offset", "-ekraft.record.offset"], "lack kraft.offset"),
        (
            "captures/questions/late-name.pcap",
            ["-Ykraft", "-ekraft.topic"],
            "not known yet",
        ),
    ] {
        let (in_one_pass, warnings) = output(capture, &options);
        let (in_two, none) = output(capture, &[&["-2"], &options[..]].concat());
        assert!(
            warnings.contains(warning) && warnings.lines().count() == 1,
            "{warnings}"
        );
        assert!(in_one_pass != in_two && none.is_empty(), "{options:?}: {none}");
    }

    // The requests that lack these fields are not displayed.
    assert_eq!(output(shop, &["-Ykraft.api_key == Fetch", "-ekraft.offset"]).1, "");
    assert_eq!(
        output(shop, &["-Ykraft.response and not kraft.request", "-ekraft.response_in"]).1,
        ""
    );
    // These answers are complete, too: the capture has no Produce request, and no topic id without a name.
    let registration = "captures/healthy/v4-kafka-3.9.pcap";
    assert_eq!(output(registration, &["-ekraft.offset", "-ekraft.api_key"]).1, "");
    assert_eq!(
        output("captures/versions/codecs-kafka-0.10.pcap", &["-ekraft.topic"]).1,
        ""
    );
    assert!(
        output(shop, &["-2R", "kraft.response_in", "-eframe.number"])
            .1
            .contains("Use -Y instead of -R")
    );

    let no_name = "captures/questions/live.pcap";
    let (_, warnings) = output(no_name, &["-2", "-ekraft.topic"]);
    assert_eq!(
        warnings.matches("whose name is not in the capture").count(),
        1,
        "{warnings}"
    );
    assert_eq!(output(no_name, &["-2", "-ekraft.topic_id"]).1, "");
}

#[test]
fn a_single_pass_warns_of_a_late_field_in_a_macro() {
    let settings = format!("WIRESHARK_CONFIG_DIR={}", tshark().folder("macros").display());
    tshark().write("macros/dfilter_macros", b"\"answered\",\"kraft.response_in\"\n");
    let file = tshark().readable_copy(Path::new("captures/records/shop.pcap"));
    let options = ["-r", &file, "-Y", "${answered}", "-Tfields", "-eframe.number"];
    let (frames, warnings) = tshark().output_under(&["env", &settings], &options);
    assert_eq!(frames, "");
    assert!(warnings.contains("lack kraft.response_in"), "{warnings}");
}

#[test]
#[ignore = "slow"]
fn only_a_single_pass_warns_of_a_topic_id_without_a_name() {
    let file = tshark().readable_copy(std::path::Path::new("captures/questions/late-name.pcap"));
    for (options, in_one_pass, in_two) in [
        (["-Y", "kafka.topic_name == live and kafka.request_key == 0"], 6, 16),
        (["-qz", "kraft,records,topic=live"], 9, 22),
        (["-qz", "kraft,messages,topic=live,api=Produce"], 12, 32),
    ] {
        let count = |passes: &str| {
            let (stdout, stderr) = tshark().output(&[passes, &file, options[0], options[1]]);
            (stdout.lines().count(), stderr.matches("For a file, add -2").count())
        };
        assert_eq!(
            [count("-r"), count("-2r")],
            [(in_one_pass, 1), (in_two, 0)],
            "{options:?}"
        );
    }
}
