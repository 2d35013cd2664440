//! Tests that nothing is lost when epan leaves the plugin by `longjmp`: each item of messages of all APIs fails once, and valgrind
//! looks for memory that nobody can free any more. Only memory whose owner was skipped is lost like that.

use std::collections::{BTreeMap, BTreeSet};

use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::corpus::{captures, name};
use crate::support::dissection::{DissectedPdu, pdus_of};
use crate::support::instructions::require_valgrind;
use crate::support::tshark::{statistics, tshark};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{MetadataResponse, TopicName};
use kafka_protocol::protocol::{Encodable, StrBytes};
use kraft::internals::bytes::tape::{FieldValue, TapeEvent};
use kraft::internals::schema;
use kraft::internals::schema::values::ValueNames;

/// Only leaks are read of its report, so it need not follow undefined values.
const VALGRIND: &[&str] = &[
    "valgrind",
    "--leak-check=full",
    "--undef-value-errors=no",
    "--keep-debuginfo=yes",
    "--read-inline-info=no",
    "--keep-stacktraces=alloc",
    "--num-callers=50",
];

/// Items that a tree may have. It must be enough for [`BELOW`] and [`MOST`].
const LIMIT: usize = 200;
/// Items of a message that fail, at most.
const MOST: usize = 70;
/// Items of the layers below and of the filler without its partitions, at least and at most. It depends on Wireshark's version.
const BELOW: std::ops::Range<usize> = 105..130;
/// One item in so many fails. Where an exchange begins with that depends on its number.
const EVERY: usize = 3;

#[test]
fn nothing_is_lost_whichever_item_fails() {
    require_valgrind();
    let exchanges = exchanges();
    let file = tshark().write("leaks.pcap", &swept(&exchanges));
    let limit = format!("gui.max_tree_items:{LIMIT}");
    let valgrind = [VALGRIND, &["--show-leak-kinds=definite"]].concat();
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
    let (shown, said) = tshark().output_under(&valgrind, &arguments);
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
        "kraft.topic.name",
        "kraft.null",
        "kraft.response_to",
        "kraft.evidence",
    ] {
        assert!(failed.contains(needed), "{needed} has not failed: {failed:?}");
    }
    let ours = said
        .split("are definitely lost")
        .skip(1)
        .filter(|record| is_ours(record));
    let (made_once, lost): (Vec<&str>, Vec<&str>) = ours.partition(|record| is_made_once(record));
    assert!(
        !made_once.is_empty(),
        "the plugin's blocks are not recognized in valgrind's report:\n{said}"
    );
    assert!(lost.is_empty(), "{} blocks are lost. The first:{}", lost.len(), lost[0]);
}

/// The name of the item in epan's text about too many items.
fn item(text: &str) -> Option<&str> {
    text.split_once(": Adding ")?.1.split_whitespace().next()
}

/// Whether valgrind's record of a block has this name in its stack. The next record begins behind an empty line.
fn has(record: &str, name: &str) -> bool {
    record
        .lines()
        .take_while(|line| !line.ends_with("== "))
        .any(|line| line.contains(name))
}

/// Whether Rust code of the plugin has allocated a block.
fn is_ours(record: &str) -> bool {
    let caller_of_malloc = record.lines().nth(2).unwrap_or_default();
    (is_in_plugin(caller_of_malloc) || has(record, "alloc::")) && has(record, "kraft")
}

/// What the plugin makes when it is loaded, or when a version of a message is first decoded, is never freed.
fn is_made_once(record: &str) -> bool {
    has(record, "kraft_register") || has(record, "OnceLock")
}

/// A request and its response, as they were sent.
type Exchange = [&'static DissectedPdu; 2];

/// For each API the exchange with the most items that are not too many, or else the one with the fewest.
fn exchanges() -> Vec<Exchange> {
    let mut found: BTreeMap<i16, (usize, Exchange)> = BTreeMap::new();
    for capture in captures() {
        let mut scenario: BTreeMap<_, &DissectedPdu> = BTreeMap::new();
        for said in pdus_of(&capture) {
            let asked = said.summary.request.and_then(|request| scenario.remove(&request));
            match (asked, said.summary.api) {
                (Some(asked), Some((key, _))) => {
                    let size = items(asked).max(items(said));
                    let is_better = |known: usize| match size <= MOST {
                        true => known < size || known > MOST,
                        false => known > size,
                    };
                    if found.get(&key).is_none_or(|(known, _)| is_better(*known)) {
                        found.insert(key, (size, [asked, said]));
                    }
                }
                _ => drop(said.summary.id.map(|id| scenario.insert(id, said))),
            }
        }
    }
    found.into_values().map(|(_, exchange)| exchange).collect()
}

/// Items of a message in the tree, roughly.
fn items(said: &DissectedPdu) -> usize {
    let count = |event: &TapeEvent| match event {
        TapeEvent::Close | TapeEvent::Buffer { .. } => 0,
        TapeEvent::Leaf {
            value: FieldValue::Uuid,
            ..
        } => 4,
        TapeEvent::Fault { .. } => 6,
        TapeEvent::Open { .. } | TapeEvent::Leaf { .. } => 1,
    };
    said.tape.events().iter().map(count).sum()
}

/// A capture with each exchange again and again, each time behind one more item.
fn swept(exchanges: &[Exchange]) -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    let mut line = writer.open(10_000, 9093);
    writer.send(
        &mut line,
        End::Client,
        &sized(&hex("0003000c 00000001 0001 6b 00 00 00 00 00")),
    );
    writer.send(&mut line, End::Server, &sized(&names_of_topics(exchanges)));
    for (number, exchange) in exchanges.iter().enumerate() {
        let mut line = writer.open(10_001 + number as u16, 9093);
        let [asked, answered] = exchange;
        let most = exchange.iter().copied().map(items).max().unwrap_or(0).min(MOST);
        for more in (LIMIT - BELOW.end - most..LIMIT - BELOW.start)
            .skip(number % EVERY)
            .step_by(EVERY)
        {
            writer.send(
                &mut line,
                End::Client,
                &[&filler_request(more)[..], &asked.captured.bytes].concat(),
            );
            writer.send(
                &mut line,
                End::Server,
                &[&filler_response(more)[..], &answered.captured.bytes].concat(),
            );
        }
    }
    writer.finish()
}

/// A response that names all topics whose ids occur in the exchanges.
fn names_of_topics(exchanges: &[Exchange]) -> Vec<u8> {
    let ids = exchanges.iter().flatten().flat_map(|said| {
        said.tape.events().iter().filter_map(|event| match *event {
            TapeEvent::Leaf {
                field,
                at,
                value: FieldValue::Uuid,
                ..
            } if schema::field(field).is_some_and(|field| field.names == ValueNames::TopicIds) => {
                said.captured.bytes.get(at as usize..at as usize + 16)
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
    let mut bytes = hex("00000001 00");
    MetadataResponse::default()
        .with_topics(topics.collect())
        .encode(&mut bytes, 12)
        .expect("a message");
    bytes
}

/// The correlation id of filler, which no exchange uses.
const OTHERS: &str = "7ffffff0";

/// A CreateTopics request with so many replicas of a partition, each of which is one item, and a Metadata request.
fn filler_request(replicas: usize) -> Vec<u8> {
    let head = hex("00130000 7ffffff1 0001 6b 00000001 0001 74 00000001 0001 00000001 00000000");
    let create = [
        &head[..],
        &(replicas as u32).to_be_bytes(),
        &vec![0; 4 * replicas],
        &[0; 8],
    ]
    .concat();
    [
        sized(&create),
        sized(&hex(&format!("00030000 {OTHERS} 0001 6b 00000000"))),
    ]
    .concat()
}

/// The response to the latter, with so many replicas of a partition.
fn filler_response(replicas: usize) -> Vec<u8> {
    let head = hex(&format!(
        "{OTHERS} 00000000 00000001 0000 0001 74 00000001 0000 00000000 00000000"
    ));
    sized(
        &[
            &head[..],
            &(replicas as u32).to_be_bytes(),
            &vec![0; 4 * replicas],
            &[0; 4],
        ]
        .concat(),
    )
}

fn hex(text: &str) -> Vec<u8> {
    data_encoding::HEXLOWER
        .decode(text.replace(' ', "").as_bytes())
        .expect("bytes in hex")
}

fn sized(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes()[..], body].concat()
}

/// What is remembered of a capture is given back when it is closed: tshark forgets all and begins anew after so many packets,
/// and however often it does, no more is left than what is registered once.
#[test]
fn a_closed_capture_leaves_nothing_behind() {
    require_valgrind();
    let capture = captures()
        .into_iter()
        .find(|path| name(path) == "v4-kafka-3.9.pcap")
        .expect("a capture");
    let file = tshark().readable_copy(&capture);
    let valgrind = [VALGRIND, &["--show-leak-kinds=all"]].concat();
    let [once, often] = ["100000", "100"].map(|packets| {
        left_behind(
            &tshark()
                .output_under(&valgrind, &["-n", "-M", packets, "-V", "-r", &file])
                .1,
        )
    });
    assert!(
        once > 10_000,
        "valgrind has not noticed what is registered, only {once} bytes"
    );
    assert_eq!(often, once);
}

/// Whether a line of a stack is in the plugin. Other files have its name in their path.
fn is_in_plugin(line: &str) -> bool {
    ["/kraft.so", "kraft::", "kraft_"]
        .iter()
        .any(|name| line.contains(name))
}

/// The bytes that this dissector has allocated and tshark's end has not freed, by what valgrind has said.
fn left_behind(said: &str) -> u64 {
    let lines: Vec<&str> = said
        .lines()
        .map(|line| line.rsplit("== ").next().unwrap_or_default())
        .collect();
    let records = lines.split(|line| line.trim().is_empty() || line.starts_with("=="));
    let ours = records.filter(|record| record.iter().any(|line| is_in_plugin(line)));
    ours.filter_map(|record| {
        let head = record
            .iter()
            .find(|line| line.contains(" bytes in ") && line.contains(" blocks are "))?;
        head.split_whitespace().next()?.replace(',', "").parse::<u64>().ok()
    })
    .sum()
}
