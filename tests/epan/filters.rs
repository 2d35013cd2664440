//! Tests that a valid filter gives the whole answer. The nested JSON of the messages, which has Kafka's own names, says
//! what that is.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use kraft_testing::corpus::bundled;
use kraft_testing::recordings::read_capture;
use serde_json::Value;

use crate::harness::tshark::tshark;

const SHOP: &str = "captures/records/shop.pcap";
const ALL_APIS: &str = "captures/kafka/all-4.4.pcap";

type ValuesByFrame = BTreeMap<u64, BTreeSet<String>>;

fn run(capture: &str, options: &[&str]) -> String {
    let file = tshark().readable_copy(Path::new(capture));
    tshark().run(&[&["-2", "-r", &file], options].concat())
}

/// The values of a field in the frames that match a filter.
fn shown(capture: &str, filter: &str, name: &str) -> ValuesByFrame {
    let json = run(capture, &["-Y", filter, "-Tjson", "-eframe.number", "-e", name]);
    let mut values = ValuesByFrame::new();
    for packet in serde_json::from_str::<Vec<Value>>(&json).expect("tshark prints JSON") {
        let layers = &packet["_source"]["layers"];
        let frame = text(&layers["frame.number"][0]).parse().expect("it is a number");
        values.insert(frame, layers[name].as_array().into_iter().flatten().map(text).collect());
    }
    values
}

/// The values that `read` finds in the structs of each frame, at any depth.
fn expected(capture: &str, apis: &[&str], read: impl Fn(&Value) -> Vec<String>) -> ValuesByFrame {
    let mut lines = Vec::new();
    let bytes = read_capture(capture);
    kraft::Reader::new()
        .stream(capture, &bytes[..])
        .write_messages(apis, &mut lines)
        .expect("it is a capture");
    let mut values = ValuesByFrame::new();
    for message in serde_json::Deserializer::from_slice(&lines).into_iter::<Value>() {
        let message = message.expect("it is JSON");
        let of_frame = values
            .entry(message["frame"].as_u64().expect("it is a number"))
            .or_default();
        let mut unvisited = vec![&message["body"]];
        while let Some(value) = unvisited.pop() {
            of_frame.extend(read(value));
            unvisited.extend(value.as_array().into_iter().flatten());
            unvisited.extend(value.as_object().into_iter().flat_map(|object| object.values()));
        }
    }
    values.retain(|_, found| !found.is_empty());
    assert!(!values.is_empty());
    values
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// The values of those keys that an object has.
fn pick<'a>(object: &'a Value, keys: &[&str]) -> Vec<&'a Value> {
    keys.iter()
        .map(|key| &object[key])
        .filter(|value| !value.is_null())
        .collect()
}

#[test]
#[ignore = "slow"]
fn a_plain_name_matches_at_every_depth_and_for_each_synonym() {
    for (name, keys) in [
        (
            "kraft.error_code",
            &["ErrorCode", "PartitionErrorCode", "AcknowledgeErrorCode"][..],
        ),
        (
            "kraft.partition",
            &["Partition", "PartitionIndex", "PartitionId", "Index"],
        ),
        ("kraft.producer_id", &["ProducerId", "V3AndBelowProducerId"]),
        ("kraft.generation_id", &["GenerationId", "GenerationIdOrMemberEpoch"]),
        ("kraft.node_id", &["NodeId"]),
    ] {
        let shown = shown(ALL_APIS, "kraft", name);
        for (frame, values) in expected(ALL_APIS, &[], |object| {
            pick(object, keys).into_iter().map(text).collect()
        }) {
            assert!(values.is_subset(&shown[&frame]), "{name} in frame {frame}: {values:?}");
        }
    }
}

#[test]
fn topic_partition_has_exactly_the_partitions_of_a_message() {
    let partitions_of = |topic: &Value| {
        let mut names = Vec::new();
        for partitions in pick(
            topic,
            &["Partitions", "PartitionData", "PartitionResponses", "PartitionIndexes"],
        ) {
            let name = text(pick(topic, &["Name", "Topic", "topic_name"])[0]);
            for partition in partitions.as_array().expect("it is an array") {
                let index = pick(partition, &["Index", "PartitionIndex"]).pop().unwrap_or(partition);
                names.push(format!("{name}-{index}"));
            }
        }
        names
    };
    // They have names and ids, structs and plain indexes.
    let group = "captures/records/rebalance-848.pcap";
    for (capture, api) in [
        (SHOP, "Produce"),
        (SHOP, "Metadata"),
        (group, "OffsetFetch"),
        (group, "ConsumerGroupHeartbeat"),
    ] {
        let filter = format!("kraft.api_key == \"{api}\" and kraft.topic_partition");
        assert_eq!(
            shown(capture, &filter, "kraft.topic_partition"),
            expected(capture, &[api], partitions_of),
            "{api}"
        );
    }
}

#[test]
fn the_visible_items_have_the_plain_names_and_the_titles_of_kafka() {
    let pdml = run(
        SHOP,
        &["-Y", r#"kraft.acks and kraft.topic_partition == "orders-1""#, "-Tpdml"],
    );
    for item in [
        r#"name="kraft.topic" showname="Name: orders" size="7""#,
        r#"name="kraft.partition" showname="Index: 1" size="4""#,
        r#"name="kraft.topic_partition" showname="Partition Produce Data: orders-1" size="#,
    ] {
        assert!(pdml.contains(item), "{item}");
    }
}

#[test]
fn idle_marks_both_halves_and_the_button_hides_them() {
    let frames = |filter: &str| BTreeSet::from_iter(shown(SHOP, filter, "kraft.length").into_keys());
    let answered = shown(SHOP, "kraft.idle and kraft.response", "kraft.response_to");
    let requests = answered
        .values()
        .flatten()
        .map(|frame| frame.parse().expect("it is a number"));
    assert_eq!(answered.len(), 33);
    assert_eq!(frames("kraft.idle and kraft.request"), requests.collect());

    let fetches = "kraft.api_key == 1 and kraft.response";
    assert_eq!(
        frames(&format!("{fetches} and kraft.idle")),
        frames(&format!("{fetches} and not (kraft.record_batch or kraft.error)"))
    );

    let buttons = fs::read_to_string("packaging/profile/KRaft/dfilter_buttons").expect("it is bundled");
    let button = buttons
        .split("\",\"")
        .skip_while(|cell| *cell != "Hide idle")
        .nth(1)
        .expect("there is such a button");
    assert_eq!(
        frames(button),
        frames("(kraft and not kraft.idle) or kraft.problem or kraft.warning or not tcp")
    );
}

#[test]
fn both_directions_of_an_envelope_match_the_api_inside_it() {
    let file = tshark().readable_copy(&bundled("report-old-broker-blocks-upgrade.pcap"));
    let filter = r#"kraft.api_key == "Envelope" and kraft.api_key == "UpdateFeatures""#;
    let frames = tshark().run(&["-r", &file, "-Y", filter, "-Tfields", "-eframe.number"]);
    assert_eq!(frames, "631\n634\n708\n710\n");
}
