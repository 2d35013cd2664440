//! Tests the Info column and the generated ids of client traffic, with recordings whose clients have logged what happened.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use kraft_export::Message;
use kraft_testing::files::in_repository;

/// For each generation or epoch, the partitions of each client.
type Generations = BTreeMap<String, BTreeMap<String, BTreeSet<String>>>;

fn messages(name: &str) -> Vec<Message> {
    let messages = kraft_capture::messages(in_repository(format!("captures/records/{name}.pcap")));
    messages.expect("the bundled capture should be readable").collect()
}

/// The assignments that the rebalance listeners of the consumers have logged.
fn logged_generations(name: &str) -> Generations {
    let text = fs::read_to_string(in_repository(format!("captures/records/{name}.assignments.json")))
        .expect("the file is bundled");
    let log: serde_json::Value = serde_json::from_str(&text).expect("the file is JSON");
    serde_json::from_value(log["generations"].clone()).expect("the file has generations")
}

/// The number after a word in the Info column.
fn number_after(word: &str, info: &str) -> Option<String> {
    let (_, rest) = info.split_once(&format!(", {word} "))?;
    Some(rest.chars().take_while(char::is_ascii_digit).collect())
}

/// Expands `, assigned orders [0-1, 3]` to the names of the partitions.
fn assigned_partitions(info: &str) -> Option<BTreeSet<String>> {
    let (_, assignment) = info.split_once(", assigned ")?;
    let mut partitions = BTreeSet::new();
    for (topic, ranges) in assignment.split(']').filter_map(|part| part.split_once(" [")) {
        for range in ranges.split(", ") {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            let [first, last] = [first, last].map(|index| index.parse::<u32>().expect("a partition index"));
            partitions.extend((first..=last).map(|index| format!("{}-{index}", topic.trim_start_matches(", "))));
        }
    }
    Some(partitions)
}

#[test]
fn sync_group_shows_the_assignments_that_the_members_have_logged() {
    for name in ["rebalance-classic", "rebalance-cooperative"] {
        let mut shown = Generations::new();
        let mut generation_of = BTreeMap::new();
        for message in messages(name)
            .iter()
            .filter(|message| message.api() == Some("SyncGroup"))
        {
            let client = message["kraft.client_id"].to_string().replace('"', "");
            if let Some(generation) = number_after("generation", message.info()) {
                generation_of.insert(client, generation);
            } else if let Some(partitions) = assigned_partitions(message.info()) {
                let generation = shown.entry(generation_of[&client].clone()).or_default();
                generation.insert(client, partitions);
            }
        }
        assert_eq!(shown, logged_generations(name), "{name}");
    }
}

/// A member gives up partitions before it gets the next epoch, so the log has its largest assignment in each epoch.
#[test]
fn consumer_group_heartbeats_show_the_assignments_that_the_members_have_logged() {
    let mut shown = Generations::new();
    let mut assignments: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for response in messages("rebalance-848") {
        if !response.is_response_of("ConsumerGroupHeartbeat") {
            continue;
        }
        let Some(epoch) = number_after("epoch", response.info()) else {
            continue;
        };
        let client = response["kraft.client_id"].to_string().replace('"', "");
        let current = assignments.entry(client.clone()).or_default();
        if let Some(partitions) = assigned_partitions(response.info()) {
            *current = partitions;
        }
        let held = shown.entry(epoch).or_default().entry(client).or_default();
        held.extend(current.iter().cloned());
    }
    assert_eq!(shown, logged_generations("rebalance-848"));
}

#[test]
fn info_has_no_whole_member_id_and_no_id_of_a_known_topic() {
    for name in ["coordinators", "rebalance-classic", "rebalance-848"] {
        for message in messages(name) {
            for (field, value) in message.fields() {
                let is_member = field.ends_with("member_id") || field == "kraft.join_group.leader";
                let is_named_topic = field == "kraft.uuid" && message.has("kraft.evidence");
                let value = value.to_string().replace('"', "");
                if (is_member || is_named_topic) && value.len() >= 22 {
                    assert!(!message.info().contains(&value), "{message}");
                }
            }
        }
    }
}

#[test]
fn info_describes_records_groups_and_transactions() {
    let messages = messages("coordinators");
    let info = |frame| {
        messages
            .iter()
            .find(|message| message.frame() == frame)
            .map(Message::info)
    };
    for (frame, expected) in [
        (68, "Produce v10 Request, letters-1, 3 records, 94 bytes, acks all"),
        (80, "Produce v10 Response, letters-1, 3 records, offsets 0 to 2"),
        (
            135,
            "Fetch v18 Response, 2 partitions, 1 record (__consumer_offsets-1 offset 38), 108 bytes",
        ),
        (
            139,
            "JoinGroup v5 Response, generation 1, member post-classic-23c4a36f..., leader of 1 member, protocol range",
        ),
        (150, "OffsetFetch v9 Request, group post-classic, letters [0-1]"),
        (
            152,
            "OffsetFetch v9 Response, group post-classic, letters-0 (no committed offset) and 1 more partition",
        ),
        (160, "ListOffsets v7 Request, letters-0 EARLIEST"),
        (
            297,
            "EndTxn v1 Request, transaction post-txn-rd, producer 1002, epoch 0, commit",
        ),
        (
            696,
            "ShareFetch v2 Response, letters-1, 3 records, offsets 0 to 2, acquired 0 to 2, 94 bytes",
        ),
        (
            733,
            "ShareAcknowledge v2 Request, group post-share, member hIvw-qCE..., session epoch 2, acknowledges letters-1 \
             offsets 0 to 1 ACCEPT",
        ),
    ] {
        assert_eq!(info(frame), Some(expected));
    }
}

#[test]
fn a_response_has_the_group_id_and_the_transactional_id_of_its_request() {
    let messages = messages("coordinators");
    let mut apis = BTreeSet::new();
    // The records of a Fetch response may have ids of their own.
    let is_compared = |message: &&Message| message.has("kraft.response_to") && message.api() != Some("Fetch");
    for response in messages.iter().filter(is_compared) {
        let is_its_request = |request: &&Message| {
            response["kraft.response_to"] == i64::from(request.frame())
                && request["kraft.correlation_id"] == response["kraft.correlation_id"]
        };
        let request = messages.iter().find(is_its_request).expect("the request was captured");
        for name in ["kraft.group_id", "kraft.transactional_id"] {
            assert!(response.values(name).eq(request.values(name)), "{name} in {response}");
            if response.has(name) {
                apis.extend(response.api());
            }
        }
    }
    for api in [
        "FindCoordinator",
        "Heartbeat",
        "ShareFetch",
        "Produce",
        "AddPartitionsToTxn",
        "TxnOffsetCommit",
    ] {
        assert!(apis.contains(api), "{api} is not in {apis:?}");
    }
}
