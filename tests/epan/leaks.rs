//! Tests that no memory leaks when epan throws an exception. The items of messages of all APIs fail in turn, and valgrind
//! looks for unreachable blocks, which a `longjmp` across a destructor would cause.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{MetadataResponse, TopicName};
use kafka_protocol::protocol::{Encodable, StrBytes};
use kraft_protocol::bytes::{FieldValue, TapeEvent};
use kraft_protocol::schema;
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::schema::values::ValueNames;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{captures, name};
use kraft_testing::dissection::{DissectedPdu, pdus_of};
use kraft_testing::wire::{from_hex, with_size_prefix};

use crate::harness::instructions::require_valgrind;
use crate::harness::tshark::{minor_version, statistics, tshark};

/// Only the leak report is used, so valgrind does not need to track undefined values.
const VALGRIND: &[&str] = &[
    "valgrind",
    "--leak-check=full",
    "--undef-value-errors=no",
    "--keep-debuginfo=yes",
    "--read-inline-info=no",
    "--keep-stacktraces=alloc",
    "--num-callers=50",
];

/// The maximum number of items in a tree. It must be enough for [`LOWER_LAYER_ITEMS`] and [`MAX_FAILING_ITEMS`].
const TREE_ITEM_LIMIT: usize = 220;
/// The maximum number of items per message that are made to fail.
const MAX_FAILING_ITEMS: usize = 70;
/// The number of items in the lower layers and the empty filler, which depends on the Wireshark version.
const LOWER_LAYER_ITEMS: std::ops::Range<usize> = 105..145;
/// The number of items after a message, so that each frame exceeds the limit. Wireshark 5.0.1 aborts if a frame has exactly
/// as many items as are allowed, because it then adds `frame.encoding` outside of any `TRY`.
const TRAILING_ITEMS: usize = LOWER_LAYER_ITEMS.end - LOWER_LAYER_ITEMS.start + MAX_FAILING_ITEMS;
/// Every n-th item fails. The index of the exchange determines the first one.
const STRIDE: usize = 3;

#[test]
#[ignore = "slow"]
fn no_memory_leaks_whichever_item_fails() {
    require_valgrind();
    let exchanges = exchanges();
    let file = tshark().write("leaks.pcap", &sweep_capture(&exchanges));
    let limit = format!("gui.max_tree_items:{TREE_ITEM_LIMIT}");
    let valgrind = [VALGRIND, &["--show-leak-kinds=definite,reachable"]].concat();
    let arguments = [
        "-n",
        "-o",
        &limit,
        "-o",
        "kraft.tcp.port:9093",
        "-O",
        "kraft",
        "-r",
        &file,
    ];
    // Tables call epan, too.
    let tables = statistics();
    let arguments: Vec<&str> = arguments.into_iter().chain(tables.iter().map(String::as_str)).collect();
    let (shown, stderr) = tshark().output_under(&valgrind, &arguments);
    let failed: BTreeSet<&str> = shown
        .split("Dissector bug, protocol KRaft")
        .skip(1)
        .filter_map(item)
        .collect();
    println!(
        "{} exchanges, {} different items have failed",
        exchanges.len(),
        failed.len()
    );
    assert!(
        exchanges.len() > 30 && failed.len() > 150,
        "too little was tried: {failed:?}"
    );
    for needed in [
        "kraft.uuid",
        "kraft.topic",
        "kraft.null",
        "kraft.response_to",
        "kraft.evidence",
    ] {
        assert!(failed.contains(needed), "{needed} has not failed: {failed:?}");
    }
    let plugin_records = |heading| {
        stderr
            .split(heading)
            .skip(1)
            .filter(|record| is_plugin_allocation(record))
    };
    let lost = Vec::from_iter(plugin_records("are definitely lost").filter(|record| !is_one_time_allocation(record)));
    // The one-time allocations show that leaks would be found. From Wireshark 5.0 on, they may still be reachable.
    let heading = if *minor_version(&tshark().run(&["--version"])) >= *"5.0" {
        " in loss record "
    } else {
        "are definitely lost"
    };
    assert!(
        plugin_records(heading).any(is_one_time_allocation),
        "the plugin's blocks are not recognized in valgrind's report:\n{stderr}"
    );
    assert!(lost.is_empty(), "{} blocks are lost. The first:{}", lost.len(), lost[0]);
}

/// Extracts the item name from epan's message about too many items.
fn item(text: &str) -> Option<&str> {
    text.split_once(": Adding ")?.1.split_whitespace().next()
}

/// Returns whether the stack of a valgrind loss record contains `name`. An empty line ends the record.
fn stack_contains(record: &str, name: &str) -> bool {
    record
        .lines()
        .take_while(|line| !line.ends_with("== "))
        .any(|line| line.contains(name))
}

/// Returns whether the plugin's Rust code allocated the block of a loss record.
fn is_plugin_allocation(record: &str) -> bool {
    let caller_of_malloc = record.lines().nth(2).unwrap_or_default();
    (is_in_plugin(caller_of_malloc) || stack_contains(record, "alloc::")) && stack_contains(record, "kraft")
}

/// Returns whether a block was allocated at registration or on first use of a static. Such blocks are never freed.
fn is_one_time_allocation(record: &str) -> bool {
    // The function that initializes a `LazyLock` depends on the version of Rust.
    let functions = ["kraft_register", "call_once_force", "::Once::call_once"];
    functions.iter().any(|name| stack_contains(record, name))
}

/// A request and its response, as they were sent.
type Exchange = [&'static DissectedPdu; 2];

/// Returns one exchange per API: the largest with at most [`MAX_FAILING_ITEMS`] items, or else the smallest.
fn exchanges() -> Vec<Exchange> {
    let mut found: BTreeMap<i16, (usize, Exchange)> = BTreeMap::new();
    for capture in captures() {
        let mut pending: BTreeMap<_, &DissectedPdu> = BTreeMap::new();
        for pdu in pdus_of(&capture) {
            let request = pdu.dissection.request.and_then(|id| pending.remove(&id));
            let (Some(request), Some(ApiVersion { key, .. })) = (request, pdu.dissection.api) else {
                if let Some(id) = pdu.dissection.id {
                    pending.insert(id, pdu);
                }
                continue;
            };
            let size = items(request).max(items(pdu));
            let is_better = match found.get(&key) {
                None => true,
                Some(&(known, _)) if size <= MAX_FAILING_ITEMS => known < size || known > MAX_FAILING_ITEMS,
                Some(&(known, _)) => known > size,
            };
            if is_better {
                found.insert(key, (size, [request, pdu]));
            }
        }
    }
    found.into_values().map(|(_, exchange)| exchange).collect()
}

/// Estimates the number of tree items of a message.
fn items(pdu: &DissectedPdu) -> usize {
    let count = |event: &TapeEvent| match event {
        TapeEvent::Close | TapeEvent::Buffer { .. } => 0,
        TapeEvent::Leaf {
            value: FieldValue::Uuid,
            ..
        } => 4,
        TapeEvent::Fault { .. } => 6,
        TapeEvent::Open { .. } | TapeEvent::Leaf { .. } => 1,
    };
    pdu.tape.events().iter().map(count).sum()
}

/// Builds a capture that repeats each exchange after a growing number of filler items.
fn sweep_capture(exchanges: &[Exchange]) -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    let mut line = writer.open(10_000, 9093);
    writer.send(
        &mut line,
        End::Client,
        &with_size_prefix(from_hex("0003000c 00000001 0001 6b 00 00 00 00 00")),
    );
    writer.send(
        &mut line,
        End::Server,
        &with_size_prefix(topic_names_response(exchanges)),
    );
    for (number, exchange) in exchanges.iter().enumerate() {
        let mut line = writer.open(10_001 + number as u16, 9093);
        let [request, response] = exchange;
        let most = exchange
            .iter()
            .copied()
            .map(items)
            .max()
            .unwrap_or(0)
            .min(MAX_FAILING_ITEMS);
        for filler_items in (TREE_ITEM_LIMIT - LOWER_LAYER_ITEMS.end - most..TREE_ITEM_LIMIT - LOWER_LAYER_ITEMS.start)
            .skip(number % STRIDE)
            .step_by(STRIDE)
        {
            writer.send(
                &mut line,
                End::Client,
                &[
                    &filler_request(filler_items)[..],
                    &request.captured.bytes,
                    &filler_request(TRAILING_ITEMS),
                ]
                .concat(),
            );
            writer.send(
                &mut line,
                End::Server,
                &[
                    &filler_response(filler_items)[..],
                    &response.captured.bytes,
                    &filler_response(TRAILING_ITEMS),
                    // If an exception has kept its request from being read, it has few items. Then these exceed the limit.
                    &filler_response(0).repeat(TRAILING_ITEMS / 2),
                ]
                .concat(),
            );
        }
    }
    writer.finish()
}

/// Encodes a Metadata response that names every topic ID in the exchanges.
fn topic_names_response(exchanges: &[Exchange]) -> Vec<u8> {
    let ids = exchanges.iter().flatten().flat_map(|pdu| {
        pdu.tape.events().iter().filter_map(|event| match *event {
            TapeEvent::Leaf {
                field,
                at,
                value: FieldValue::Uuid,
                ..
            } if schema::field(field).is_some_and(|field| field.names == ValueNames::TopicIds) => {
                pdu.captured.bytes.get(at as usize..at as usize + 16)
            }
            _ => None,
        })
    });
    let topics = ids
        .collect::<BTreeSet<_>>()
        .into_iter()
        .enumerate()
        .map(|(number, id)| {
            let name = TopicName(StrBytes::from_string(format!("topic-{number}")));
            MetadataResponseTopic::default()
                .with_name(Some(name))
                .with_topic_id(uuid::Uuid::from_slice(id).expect("16 bytes"))
        });
    let mut bytes = from_hex("00000001 00");
    MetadataResponse::default()
        .with_topics(topics.collect())
        .encode(&mut bytes, 12)
        .expect("the message should encode");
    bytes
}

/// A correlation ID that no exchange uses.
const FILLER_CORRELATION_ID: &str = "7ffffff0";

/// Encodes a CreateTopics request with `replicas` replicas, each of which is one item, followed by a Metadata request.
fn filler_request(replicas: usize) -> Vec<u8> {
    let head = from_hex("00130000 7ffffff1 0001 6b 00000001 0001 74 00000001 0001 00000001 00000000");
    let create = [
        &head[..],
        &(replicas as u32).to_be_bytes(),
        &vec![0; 4 * replicas],
        &[0; 8],
    ]
    .concat();
    [
        with_size_prefix(&create),
        with_size_prefix(from_hex(&format!("00030000 {FILLER_CORRELATION_ID} 0001 6b 00000000"))),
    ]
    .concat()
}

/// Encodes the response to the filler's Metadata request, with `replicas` replicas.
fn filler_response(replicas: usize) -> Vec<u8> {
    let head = from_hex(&format!(
        "{FILLER_CORRELATION_ID} 00000000 00000001 0000 0001 74 00000001 0000 00000000 00000000"
    ));
    with_size_prefix(
        [
            &head[..],
            &(replicas as u32).to_be_bytes(),
            &vec![0; 4 * replicas],
            &[0; 4],
        ]
        .concat(),
    )
}

/// With `-M`, tshark resets its session after a number of packets. However often it does, only the one-time allocations
/// remain.
#[test]
#[ignore = "slow"]
fn closing_a_capture_frees_its_state() {
    require_valgrind();
    let capture = captures()
        .into_iter()
        .find(|path| name(path) == "v4-kafka-3.9.pcap")
        .expect("the capture should exist");
    let file = tshark().readable_copy(&capture);
    let valgrind = [VALGRIND, &["--show-leak-kinds=all"]].concat();
    let [once, often] = ["100000", "100"].map(|packets| {
        let (_, stderr) = tshark().output_under(&valgrind, &["-n", "-M", packets, "-V", "-r", &file]);
        stderr
    });
    let registered = unfreed_bytes(&once);
    assert!(
        registered > 10_000,
        "valgrind has not noticed what is registered, only {registered} bytes"
    );
    assert_eq!(unfreed_bytes(&often), registered, "{often}");
}

/// Returns whether a stack frame is in the plugin. The name alone is not enough, since other paths contain it.
fn is_in_plugin(line: &str) -> bool {
    ["/kraft.so", "kraft::", "kraft_"]
        .iter()
        .any(|name| line.contains(name))
}

/// Sums the bytes that the plugin allocated and that were not freed at exit, according to valgrind's output.
///
/// Lazy statics do not count. Each is made once for the process, and the search for a message after a reset needs
/// decoding plans for message types that the capture does not have.
fn unfreed_bytes(stderr: &str) -> u64 {
    let lines: Vec<&str> = stderr
        .lines()
        .map(|line| line.rsplit("== ").next().unwrap_or_default())
        .collect();
    let records = lines.split(|line| line.trim().is_empty() || line.starts_with("=="));
    let plugin_records = records.filter(|record| record.iter().any(|line| is_in_plugin(line)));
    plugin_records
        .filter(|record| !record.iter().any(|line| line.contains("call_once")))
        .filter_map(|record| record.iter().find_map(|line| direct_bytes(line)))
        .sum()
}

/// Reads the size of a loss record from its first line, such as `1,272 (24 direct, 1,248 indirect) bytes in 1 blocks`.
///
/// The indirect bytes have records of their own. Which record also counts them depends on stale pointers in the heap.
fn direct_bytes(line: &str) -> Option<u64> {
    let (sizes, _) = line.split_once(" bytes in ")?;
    let direct = sizes.split_once('(').map_or(sizes, |(_, parts)| parts);
    direct.split_whitespace().next()?.replace(',', "").parse().ok()
}
