//! Tests that an extract has nothing by which a reader could confirm the guess of a name, and that its report invents nothing.

use std::collections::BTreeSet;

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::messages::{
    FetchRequest, FetchResponse, RequestHeader, ResponseHeader, TopicName, WriteTxnMarkersRequest,
};
use kafka_protocol::protocol::Request;
use kraft_capture::{EncodeFormat, Encoder, ExtractTarget, Reader};
use kraft_protocol::redact::{CleanCopy, Pseudonyms, TextKind};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{bundled, list_folder, name};
use kraft_testing::extracts::{BothExtracts, extract};
use kraft_testing::files::in_repository;
use kraft_testing::produce::framed;
use kraft_testing::recordings::{alarms, problem_rules, read_capture};
use kraft_testing::sessions::parse_lines;
use serde_json::{Value as Json, json};

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

fn bodies(capture: &[u8], api: &str) -> Vec<Json> {
    let mut lines = Vec::new();
    let written = Reader::new().stream("", capture).write_messages(&[api], &mut lines);
    written.expect("it is a capture");
    let lines = parse_lines(&String::from_utf8_lossy(&lines));
    lines.into_iter().map(|mut line| line["body"].take()).collect()
}

fn clean(pseudonyms: &mut Pseudonyms, text: &str, kind: TextKind) -> String {
    let mut buffer = Vec::new();
    pseudonyms.clean_text(&mut CleanCopy::new(text.as_bytes(), &mut buffer), kind);
    String::from_utf8(buffer).expect("it is text")
}

#[test]
fn the_records_of_coordinators_are_overwritten_with_the_hash_of_a_topics_name() {
    let extracts = BothExtracts::of(&read_capture("tests/captures/group-hash.pcap.gz"));
    let hash = (-2_399_485_974_153_733_374_i64).to_be_bytes();
    assert!(contains(&extracts.copied, &hash) && !contains(&extracts.redacted, &hash));

    let has_group = |capture| Json::from(bodies(capture, "Fetch")).to_string().contains("GroupId");
    assert!(has_group(&extracts.copied) && !has_group(&extracts.redacted));
}

/// A follower fetches three partitions of a topic, each at 100 more than its number, and then a marker is written to the second.
fn replication_of(topic: &'static str) -> Vec<u8> {
    const INDEXES: [i32; 3] = [20, 7, 3];
    let header = |key, version| {
        RequestHeader::default()
            .with_request_api_key(key)
            .with_request_api_version(version)
    };
    let wanted = INDEXES.map(|index| {
        FetchPartition::default()
            .with_partition(index)
            .with_fetch_offset(100 + i64::from(index))
    });
    let wanted = FetchTopic::default()
        .with_topic(TopicName(topic.into()))
        .with_partitions(wanted.into());
    let results = INDEXES.map(|index| {
        PartitionData::default()
            .with_partition_index(index)
            .with_high_watermark(100 + i64::from(index))
    });
    let results = FetchableTopicResponse::default()
        .with_topic(TopicName(topic.into()))
        .with_partitions(results.into());
    let marked = WritableTxnMarkerTopic::default()
        .with_name(TopicName(topic.into()))
        .with_partition_indexes(vec![7]);
    let markers =
        WriteTxnMarkersRequest::default().with_markers(vec![WritableTxnMarker::default().with_topics(vec![marked])]);

    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    let request = FetchRequest::default().with_topics(vec![wanted]);
    let response = FetchResponse::default().with_responses(vec![results]);
    for (from, bytes) in [
        (End::Client, framed(&header(FetchRequest::KEY, 12), &request, 12)),
        (End::Server, framed(&ResponseHeader::default(), &response, 12)),
        (
            End::Client,
            framed(&header(WriteTxnMarkersRequest::KEY, 1), &markers, 1),
        ),
    ] {
        writer.send(&mut connection, from, &bytes);
    }
    writer.finish()
}

/// The number and the offset of each partition in the request of [`replication_of`], once all messages are known to agree on them.
fn partitions_in(extract: &[u8]) -> Vec<[i64; 2]> {
    let pairs = |list: &Json, fields: [&str; 2]| {
        let partitions = list[0]["Partitions"].as_array().expect("it is a list").iter();
        Vec::from_iter(partitions.map(|partition| fields.map(|field| partition[field].as_i64().expect(field))))
    };
    let fetch = bodies(extract, "Fetch");
    let requested = pairs(&fetch[0]["Topics"], ["Partition", "FetchOffset"]);
    assert_eq!(
        requested,
        pairs(&fetch[1]["Responses"], ["PartitionIndex", "HighWatermark"])
    );
    let marked = &bodies(extract, "WriteTxnMarkers")[0]["Markers"][0]["Topics"][0]["PartitionIndexes"][0];
    assert!(requested.contains(&[marked.as_i64().expect("it is a number"), 107]));
    requested
}

#[test]
fn the_partitions_of_coordinators_get_other_numbers_and_no_order_reveals_the_old_ones() {
    for topic in ["__consumer_offsets", "__transaction_state", "__share_group_state"] {
        let mut numbers = BTreeSet::new();
        for _ in 0..10 {
            let partitions = partitions_in(&BothExtracts::of(&replication_of(topic)).redacted);
            assert!(partitions.is_sorted(), "{partitions:?}");
            numbers.extend(partitions.iter().map(|[number, _]| *number));
        }
        assert!(numbers.len() > 6 && numbers.last() < Some(&50), "{numbers:?}");
    }
    let of_other_topic = partitions_in(&BothExtracts::of(&replication_of("orders")).redacted);
    assert_eq!(of_other_topic, [[3, 103], [7, 107], [20, 120]]);
}

/// The topics and partitions in the extract of a Fetch request with these.
fn order_in_extract(wanted: &[(&'static str, &[i32])]) -> Vec<(String, Json)> {
    let topics = wanted.iter().map(|(topic, indexes)| {
        let partitions = indexes
            .iter()
            .map(|index| FetchPartition::default().with_partition(*index));
        FetchTopic::default()
            .with_topic(TopicName((*topic).into()))
            .with_partitions(partitions.collect())
    });
    let header = RequestHeader::default()
        .with_request_api_key(FetchRequest::KEY)
        .with_request_api_version(12);
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    let request = framed(&header, &FetchRequest::default().with_topics(topics.collect()), 12);
    writer.send(&mut connection, End::Client, &request);

    let body = bodies(&BothExtracts::of(&writer.finish()).redacted, "Fetch").remove(0);
    let entry = |topic: &Json| {
        let partitions = topic["Partitions"].as_array().expect("it is a list").iter();
        let name = topic["Topic"].as_str().expect("it has a name").to_owned();
        (
            name,
            partitions.map(|partition| partition["Partition"].clone()).collect(),
        )
    };
    body["Topics"]
        .as_array()
        .expect("it is a list")
        .iter()
        .map(entry)
        .collect()
}

#[test]
fn the_order_of_a_hash_map_is_gone() {
    let one = order_in_extract(&[("kafka", &[3]), ("admin", &[1, 0]), ("kafka", &[2, 0, 1])]);
    let other = order_in_extract(&[("admin", &[1]), ("kafka", &[1, 3, 0, 2]), ("admin", &[0])]);
    assert_eq!(one, other);
    assert_eq!(
        Json::from_iter(one.into_iter().map(|(name, partitions)| json!([name, partitions]))),
        json!([["admin", [0, 1]], ["kafka", [0, 1, 2, 3]], ["admin", []]])
    );

    // The size of a count must not change.
    let indexes = Vec::from_iter(0..400);
    let [few, more, many] = [&indexes[..100], &indexes[100..200], &indexes[200..]];
    let large = order_in_extract(&[("kafka", many), ("admin", &[0]), ("kafka", few), ("kafka", more)]);
    let counts = large
        .iter()
        .map(|(_, partitions)| partitions.as_array().map_or(0, Vec::len));
    assert_eq!(Vec::from_iter(counts), [1, 126, 74, 200]);

    let private = order_in_extract(&[("orders", &[0]), ("prices", &[0]), ("alerts", &[0]), ("carrot", &[0])]);
    assert!(private.is_sorted_by_key(|(name, _)| name), "{private:?}");
}

#[test]
fn the_records_of_a_coordinator_and_the_times_of_markers_show_no_order() {
    let extract_of = |keys: [&str; 3], time: i64| {
        let records = keys.map(|key| json!({"Key": key, "Value": "offset"}));
        let marker = json!({"Key": {"ControlRecord": {"Type": 1}}, "Value": {"EndTxnMarker": {}}, "Timestamp": time});
        let batches = json!([
            {"Records": records},
            {"IsControlBatch": true, "IsTransactional": true, "ProducerId": 1, "Records": [marker]},
        ]);
        let topic = json!({"Topic": "__consumer_offsets", "Partitions": [{"Records": batches}]});
        let response = json!({"direction": "response", "body": {"Responses": [topic]}});
        let mut encoder = Encoder::new(EncodeFormat::Capture, Vec::new()).expect("memory can be written");
        let lines = format!(r#"{{"api": "Fetch", "api_version": 12}}{response}"#);
        encoder.add("", lines.as_bytes()).expect("both are valid");
        let extracts = BothExtracts::of(&encoder.finish().expect("memory can be written"));
        bodies(&extracts.redacted, "Fetch")[1]["Responses"][0]["Partitions"][0]["Records"].take()
    };
    let batches = extract_of(["orders", "io", "payments"], 1_700_000_000_141);
    assert_eq!(batches, extract_of(["payments", "orders", "io"], 1_700_000_000_142));
    assert_eq!(
        (&batches[0]["CrcStatus"], &batches[0]["Records"][0]["Key"]),
        (&json!(1), &json!("**"))
    );
    assert_eq!(batches[1]["MaxTimestamp"], 1_700_000_000_100_i64);
}

#[test]
fn a_name_only_keeps_what_software_has_put_into_it() {
    let mut numbers = BTreeSet::new();
    for _ in 0..10 {
        let mut pseudonyms = Pseudonyms::default();
        let mut clean = |name| clean(&mut pseudonyms, name, TextKind::Name);
        let group = clean("storage-v5-pool-02");
        assert!(
            ["storage", "v5", "pool"].iter().all(|word| !group.contains(word)),
            "{group}"
        );
        numbers.insert(group[16..].to_owned());
        assert_eq!(clean("consumer-storage-v5-pool-02-1"), format!("consumer-{group}-1"));
        for name in ["broker-2-fetcher-0", "kafka-0.kafka", "__consumer_offsets"] {
            assert_eq!(clean(name), name);
        }
    }
    assert!(numbers.len() > 3, "{numbers:?}");
}

#[test]
fn other_numbers_change_no_diagnosis_also_if_only_the_id_of_the_topic_is_known() {
    for _ in 0..5 {
        let (extract, _, written) = extract(bundled("unclean-election-by-id.pcap.zst"), &ExtractTarget::All);
        assert_eq!(problem_rules(&written), problem_rules(&extract.source));
    }
}

#[test]
fn text_that_a_reader_knows_has_other_replacements_than_names() {
    let mut pseudonyms = Pseudonyms::default();
    let topic = clean(&mut pseudonyms, "production-customer", TextKind::Name);
    let (production, customer) = topic.split_once('-').expect("punctuation stays");
    for kind in [TextKind::Text, TextKind::Keyword] {
        let known = clean(&mut pseudonyms, "production.customer in production", kind);
        assert!(!known.contains(production) && !known.contains(customer), "{known}");
    }
    let message = clean(
        &mut pseudonyms,
        "Topic 'production-customer' has production-customer-3.",
        TextKind::Text,
    );
    assert_eq!(message, format!("Topic '{topic}' has {topic}-3."));
}

#[test]
fn the_documentation_of_configs_is_overwritten() {
    let (_, bytes, _) = extract("tests/captures/documentation.pcap.gz", &ExtractTarget::All);
    let mut overwritten = 0;
    for body in bodies(&bytes, "DescribeConfigs") {
        for config in body["Results"][0]["Configs"].as_array().into_iter().flatten() {
            let text = config["Documentation"].as_str().unwrap_or_default();
            assert_eq!(text.trim_matches('*'), "");
            overwritten += text.len();
        }
    }
    assert!(overwritten > 1000);
    assert!(!contains(&bytes, b"target.vote.results"));
}

#[test]
fn the_names_that_stay_are_listed() {
    let mut pseudonyms = Pseudonyms::default();
    for name in ["kafka-admin", "production-admin", "__consumer_offsets", "7"] {
        clean(&mut pseudonyms, name, TextKind::Name);
    }
    assert_eq!(pseudonyms.unchanged_names(), BTreeSet::from(["kafka-admin".to_owned()]));
}

#[test]
fn an_address_in_a_regular_expression_is_replaced_like_any_other() {
    let mut pseudonyms = Pseudonyms::default();
    let address = clean(&mut pseudonyms, "10.213.77.42", TextKind::Name);
    assert_ne!(address, "10.213.77.42");
    let (network, _) = address.rsplit_once('.').expect("it is an address");
    for dot in [r"\.", r"\\.", "[.]"] {
        let mut clean = |text: &str| clean(&mut pseudonyms, &text.replace('.', dot), TextKind::Text).replace(dot, ".");
        assert_eq!(clean("match=10.213.77.42"), format!("match={address}"));
        assert_eq!(clean("10.213.77.[0-9]+"), format!("{network}.[0-9]+"));
    }

    let extracts = BothExtracts::of(&read_capture("tests/captures/metrics-match.pcap.gz"));
    let escaped = br"10\.213\.77\.42";
    assert!(contains(&extracts.copied, escaped) && !contains(&extracts.redacted, escaped));
}

#[test]
fn the_report_of_an_extract_describes_no_filler_as_a_fault() {
    let captures = ["captures/protocol", "captures/malformed"].map(|folder| list_folder(&in_repository(folder)));
    let mut overwritten = 0;
    for capture in captures
        .concat()
        .into_iter()
        .filter(|path| name(path).ends_with(".pcap"))
    {
        let (extract, _, written) = extract(&capture, &ExtractTarget::All);
        assert!(!extract.source.to_string().contains("overwritten"));
        let fault = |text: &str| text.split_once(": ").map(|(_, fault)| fault.to_owned());
        let original = Vec::from_iter(alarms(&extract.source).filter_map(|entry| fault(&entry.text)));
        let is_about_bytes = |rule: &str| rule.starts_with("malformed") || rule.starts_with("invalid_batch");
        for entry in alarms(&written).filter(|entry| is_about_bytes(entry.rule.as_str())) {
            let fault = fault(&entry.text).expect("it names the fault");
            let is_overwritten = fault.ends_with("overwritten in this extract");
            let is_true = original.contains(&fault) || fault == "its checksum (CRC) is wrong";
            assert!(is_overwritten || is_true, "{}: {fault}", name(&capture));
            overwritten += usize::from(is_overwritten);
        }
    }
    assert!(overwritten > 10, "{overwritten}");
}

#[test]
fn a_long_number_in_an_error_message_is_not_made_up() {
    let (extract, _, written) = extract("tests/captures/two-reasons.pcap.gz", &ExtractTarget::All);
    let endings = [
        (&extract.source, "at least 1048576"),
        (&written, "at least (overwritten)"),
    ];
    for (report, ending) in endings {
        assert!(alarms(report).any(|entry| entry.text.ends_with(ending)), "{report}");
    }
}
