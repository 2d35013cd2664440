//! Tests what happens if epan or the decoder fails on a message: the item that fails is named, and other messages are not affected.

use std::collections::BTreeSet;
use std::time::Duration;

use etherparse::PacketBuilder;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::produce;
use kraft_testing::wire::{from_hex, with_size_prefix};
use pcap_file::pcap::{PcapHeader, PcapPacket, PcapWriter};

use crate::harness::tshark::tshark;

/// The maximum number of TCP NOP options. Each adds an item to the protocol tree.
const PADDING: [u8; 40] = [1; 40];
/// Zero-based frame indices in [`requests`]: the unaffected frames, and the frame in which items fail.
const OTHER_FRAMES: [usize; 4] = [0, 1, 3, 4];
const FAILING_FRAME: usize = 2;
/// Bounds for the item limit: fewer items than the lower layers add, and more than all layers add.
const MIN_ITEM_LIMIT: usize = 60;
const MAX_ITEM_LIMIT: usize = 1000;

/// Makes each item of the dissector fail in turn. Earlier items are still shown, tshark continues, and all other frames
/// are unchanged, including the response to the failed request.
#[test]
#[ignore = "slow"]
fn every_item_of_a_pdu_fails_once() {
    let file = tshark().write("swept.pcap", &requests());
    let baseline = printed_frames(&file, 1_000_000).expect("a million items are enough");
    // Binary search for the lowest limit at which the lower layers succeed.
    let fails_in_lower_layer = |limit| {
        printed_frames(&file, limit)
            .is_none_or(|frames| failed_item(&frames[FAILING_FRAME]).is_none() && frames != baseline)
    };
    let mut below = MIN_ITEM_LIMIT;
    let mut first = MAX_ITEM_LIMIT;
    while below + 1 < first {
        let middle = (below + first) / 2;
        if fails_in_lower_layer(middle) {
            below = middle;
        } else {
            first = middle;
        }
    }
    let mut names = BTreeSet::new();
    for limit in first.. {
        let Some(frames) = printed_frames(&file, limit) else {
            continue;
        };
        if frames == baseline {
            break;
        }
        assert_eq!(frames.len(), baseline.len(), "with {limit} items");
        let name = failed_item(&frames[FAILING_FRAME])
            .unwrap_or_else(|| panic!("with {limit} items: {}", frames[FAILING_FRAME]));
        names.insert(name.to_owned());
        for frame in OTHER_FRAMES {
            assert_eq!(
                frames[frame], baseline[frame],
                "frame {frame} with {limit} items in a tree"
            );
        }
    }
    let never_failed = items_of(&file, FAILING_FRAME)
        .into_iter()
        .filter(|item| !names.contains(item))
        .collect::<Vec<_>>();
    assert!(never_failed.is_empty(), "none of these has failed: {never_failed:?}");
}

/// Returns the printed frames when a tree is limited to `limit` items.
///
/// Returns `None` if another protocol's item aborted tshark: since 4.6, epan adds some frame items outside of any handler.
fn printed_frames(file: &str, limit: usize) -> Option<Vec<String>> {
    let limit = format!("gui.max_tree_items:{limit}");
    let output = tshark().try_run(&["-o", &limit, "-n", "-2", "-V", "-r", file]);
    let [text, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    if output.status.success() {
        return Some(frames(&text));
    }
    let item = stderr
        .split_once("Unhandled exception (\"Adding ")
        .map(|(_, item)| item);
    assert!(item.is_some_and(|item| !item.starts_with("kraft")), "{limit}: {stderr}");
    None
}

/// Returns the name of the dissector's item that failed in a frame, if any.
fn failed_item(frame: &str) -> Option<&str> {
    let (_, item) = frame
        .split_once("Dissector bug, protocol KRaft")?
        .1
        .split_once(": Adding ")?;
    item.split_whitespace().next()
}

/// Returns the names of all items that the dissector adds to the tree of a frame.
fn items_of(file: &str, frame: usize) -> BTreeSet<String> {
    let number = format!("frame.number == {}", frame + 1);
    let pdml = tshark().run(&["-n", "-2", "-Y", &number, "-T", "pdml", "-r", file]);
    let names = pdml.split("name=\"").skip(1).filter_map(|rest| rest.split('"').next());
    names
        .filter(|name| *name == "kraft" || name.starts_with("kraft."))
        .map(str::to_owned)
        .collect()
}

/// Splits the output of `-V` into frames.
fn frames(text: &str) -> Vec<String> {
    text.split("\nFrame ").map(str::to_owned).collect()
}

/// Makes the plugin panic on messages with certain client IDs.
const MAY_PANIC: [&str; 2] = ["env", "KRAFT_TEST_PANIC=1"];

#[test]
#[ignore = "slow"]
fn a_panic_affects_only_one_message() {
    let printed_frames = |client: &str| {
        let file = tshark().write("panic.pcap", &requests_of(client));
        frames(&tshark().output_under(&MAY_PANIC, &["-n", "-2", "-V", "-r", &file]).0)
    };
    let baseline = printed_frames("panic in nothing");
    for client in ["panic in dissect", "panic in paint.."] {
        let frames = printed_frames(client);
        assert!(
            frames[FAILING_FRAME].contains("This dissector failed on this message"),
            "{client}: {}",
            frames[FAILING_FRAME]
        );
        for frame in [0, 1, 4] {
            assert_eq!(frames[frame], baseline[frame], "{client}: frame {frame}");
        }
        assert!(frames[3].contains("Broker Epoch: 7"), "{client}: {}", frames[3]);
    }
}

/// A message on which the plugin panics still counts as Kafka in filters and in the packet list.
#[test]
#[ignore = "slow"]
fn a_panic_leaves_a_kafka_message() {
    for client in ["panic at once...", "panic in dissect", "panic in paint.."] {
        let file = tshark().write("panic.pcap", &requests_of(client));
        let columns = ["-T", "fields", "-e", "frame.number", "-e", "_ws.col.Protocol"];
        let arguments = [&["-n", "-r", &file, "-Y", "kraft"], &columns[..]].concat();
        let found = tshark().output_under(&MAY_PANIC, &arguments).0;
        assert_eq!(found, "1\tKRaft\n2\tKRaft\n3\tKRaft\n4\tKRaft\n5\tKRaft\n", "{client}");
    }
}

/// Each function that gets the bytes of such a segment panics: the heuristic, the gates, framing and decoding.
#[test]
#[ignore = "slow"]
fn a_panic_while_a_segment_is_classified_does_not_abort_tshark() {
    let mut writer = CaptureWriter::new();
    for (client_port, client) in [(40_001, "panic everywhere"), (40_002, "k2")] {
        for server_port in [9092, 9443, 12_345] {
            let mut connection = writer.open(client_port, server_port);
            writer.send(&mut connection, End::Client, &produce::request(9, 1, client, 1));
        }
    }
    let file = tshark().write("panic-everywhere.pcap", &writer.finish());
    let fields = ["-T", "fields", "-e", "tcp.dstport", "-e", "kraft.client_id"];
    // SMPP's heuristic would claim the failed segments, and epan would then try it first.
    let options = ["-o", "kraft.tls.port:9443", "--disable-protocol", "smpp"];
    let arguments = [&["-2", "-r", &file, "-Y", "kraft"][..], &options, &fields].concat();
    let found = tshark().output_under(&MAY_PANIC, &arguments).0;
    assert_eq!(found, "9092\t\n9092\tk2\n9443\tk2\n12345\tk2\n");
}

/// The other messages in the frame are still paired, also in later passes.
#[test]
#[ignore = "slow"]
fn a_panic_does_not_affect_other_messages_in_its_frame() {
    // Prints the correlation IDs and the request/response links of each frame.
    let links = |panic: &str, panicking_id: u32| {
        let file = tshark().write("panic-in-a-frame.pcap", &two_frames(panicking_id, panic));
        let fields = [
            "-e",
            "kraft.correlation_id",
            "-e",
            "kraft.response_in",
            "-e",
            "kraft.response_to",
        ];
        tshark()
            .output_under(
                &MAY_PANIC,
                &[&["-n", "-2", "-r", &file, "-T", "fields"], &fields[..]].concat(),
            )
            .0
    };
    for panicking_id in 1..=3 {
        let others = ["1", "2", "3"]
            .into_iter()
            .filter(|id| *id != panicking_id.to_string())
            .collect::<Vec<_>>()
            .join(",");
        assert_eq!(
            links("panic at once", panicking_id),
            format!("{others}\t2,2\t\n1,2,3\t\t1,1\n"),
            "request {panicking_id}"
        );
        assert_eq!(
            links("panic in dissect", panicking_id),
            format!("{others}\t2,2\t\n1,2,3\t\t1,1,1\n"),
            "request {panicking_id}"
        );
        assert_eq!(
            links("panic in paint", panicking_id),
            "1,2,3\t2,2,2\t\n1,2,3\t\t1,1,1\n",
            "request {panicking_id}"
        );
    }
}

/// Builds a frame with three requests and a frame with their responses. Request `panicking_id` has `trigger` as client ID.
fn two_frames(panicking_id: u32, trigger: &str) -> Vec<u8> {
    let requests = (1..=3).flat_map(|id: u32| {
        let client = if id == panicking_id { trigger.as_bytes() } else { b"k2" };
        let header = [
            &from_hex("003e0009")[..],
            &id.to_be_bytes(),
            &(client.len() as u16).to_be_bytes(),
        ];
        with_size_prefix([&header.concat(), client, &[0]].concat())
    });
    let responses =
        (1..=3).flat_map(|id: u32| with_size_prefix([&id.to_be_bytes()[..], &from_hex("00 00000000 0023")].concat()));
    capture([(true, requests.collect(), &[][..]), (false, responses.collect(), &[])])
}

fn requests() -> Vec<u8> {
    requests_of("k2")
}

/// Builds a small exchange, a large exchange, and one more small request.
///
/// The large request has TCP options, so its lower layers alone need more items than any other frame does in total.
fn requests_of(client: &str) -> Vec<u8> {
    let registration = from_hex(
        "00 00000001 0241 00000000000000000000000000000001 02 0241 0242 2385 0000 00 \
         02 0241 0001 0019 00 00 00 02 00000000000000000000000000000064 ffffffffffffffff 00",
    );
    let id = [
        &from_hex("003e0004 00000002")[..],
        &(client.len() as u16).to_be_bytes(),
        client.as_bytes(),
    ]
    .concat();
    let small = |hex| with_size_prefix(from_hex(hex));
    capture([
        (true, small("003e0009 00000001 0001 41 00"), &[][..]),
        (false, small("00000001 00 00000000 0023"), &[]),
        (true, with_size_prefix([id, registration].concat()), &PADDING),
        (false, small("00000002 00 00000000 0000 0000000000000007 00"), &[]),
        (true, small("003e0009 00000003 0001 41 00"), &[]),
    ])
}

/// Builds a capture of one connection from `(to_server, payload, TCP options)` segments.
fn capture<'a>(segments: impl IntoIterator<Item = (bool, Vec<u8>, &'a [u8])>) -> Vec<u8> {
    let header = PcapHeader {
        snaplen: 1 << 18,
        ..PcapHeader::default()
    };
    let mut file = PcapWriter::with_header(Vec::new(), header).expect("writing to a Vec cannot fail");
    let mut next = [1u32, 1];
    for (number, (to_server, payload, options)) in segments.into_iter().enumerate() {
        let from = if to_server { 0 } else { 1 };
        let ports = [50_000, 9093];
        let hosts = [[10, 0, 0, 1], [10, 0, 0, 2]];
        let builder = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4(hosts[from], hosts[1 - from], 64);
        let builder = builder
            .tcp(ports[from], ports[1 - from], next[from], 64_000)
            .ack(next[1 - from]);
        let builder = builder.options_raw(options).expect("options fit");
        next[from] += payload.len() as u32;
        let mut packet = Vec::new();
        builder
            .write(&mut packet, &payload)
            .expect("writing to a Vec cannot fail");
        let time = Duration::new(1_700_000_000, number as u32);
        let packet = PcapPacket::new(time, packet.len() as u32, packet).expect("the packet should be valid");
        file.write_packet(&packet).expect("writing to a Vec cannot fail");
    }
    file.into_inner()
}
