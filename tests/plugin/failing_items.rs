//! Tests what happens if epan or the decoder fails on a message: the item that fails is named, and other messages are not affected.

use std::collections::BTreeSet;
use std::time::Duration;

use etherparse::PacketBuilder;
use pcap_file::pcap::{PcapHeader, PcapPacket, PcapWriter};

use crate::support::floods::{from_hex, with_size_prefix};
use crate::support::tshark::tshark;

/// Options of a segment that are nothing but items of Wireshark's tree: as many as fit.
const PADDING: [u8; 40] = [1; 40];
/// The frames of [`requests`]: those around the one in which items fail, and that one.
const AROUND: [usize; 4] = [0, 1, 3, 4];
const SWEPT: usize = 2;
/// Fewer items than the layers below put into the tree, and more than all layers do.
const ITEMS_BELOW: usize = 60;
const ITEMS_AT_MOST: usize = 1000;

/// Items fail one after the other, from the first that this dissector adds to the tree to the last. What stands before is
/// shown, tshark goes on, and all other frames are as ever, also the answer to the request that failed.
#[test]
fn every_item_of_a_pdu_fails_once() {
    let file = tshark().write("swept.pcap", &requests());
    let whole = shown(&file, 1_000_000).expect("a million items are enough");
    // Below some number it is the layers below that fail.
    let is_theirs =
        |limit| shown(&file, limit).is_none_or(|frames| failed(&frames[SWEPT]).is_none() && frames != whole);
    let mut below = ITEMS_BELOW;
    let mut first = ITEMS_AT_MOST;
    while below + 1 < first {
        let middle = (below + first) / 2;
        if is_theirs(middle) {
            below = middle
        } else {
            first = middle
        }
    }
    let mut names = BTreeSet::new();
    for limit in first.. {
        let Some(frames) = shown(&file, limit) else { continue };
        if frames == whole {
            break;
        }
        assert_eq!(frames.len(), whole.len(), "with {limit} items");
        let name = failed(&frames[SWEPT]).unwrap_or_else(|| panic!("with {limit} items: {}", frames[SWEPT]));
        names.insert(name.to_owned());
        for frame in AROUND {
            assert_eq!(
                frames[frame], whole[frame],
                "frame {frame} with {limit} items in a tree"
            );
        }
    }
    let left = items_of(&file, SWEPT)
        .into_iter()
        .filter(|item| !names.contains(item))
        .collect::<Vec<_>>();
    assert!(left.is_empty(), "none of these has failed: {left:?}");
}

/// What tshark prints of the frames when a tree may have so many items. `None` where an item of another protocol has ended
/// it: since 4.6 epan adds some of a frame's own where it catches nothing.
fn shown(file: &str, limit: usize) -> Option<Vec<String>> {
    let limit = format!("gui.max_tree_items:{limit}");
    let output = tshark().try_run(&["-o", &limit, "-n", "-2", "-V", "-r", file]);
    let [text, said] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    if output.status.success() {
        return Some(frames(&text));
    }
    let item = said.split_once("Unhandled exception (\"Adding ").map(|(_, item)| item);
    assert!(item.is_some_and(|item| !item.starts_with("kraft")), "{limit}: {said}");
    None
}

/// The item of this dissector that has failed in a frame.
fn failed(frame: &str) -> Option<&str> {
    let (_, item) = frame
        .split_once("Dissector bug, protocol KRaft")?
        .1
        .split_once(": Adding ")?;
    item.split_whitespace().next()
}

/// The names of all items that this dissector adds to the tree of a frame.
fn items_of(file: &str, frame: usize) -> BTreeSet<String> {
    let number = format!("frame.number == {}", frame + 1);
    let pdml = tshark().run(&["-n", "-2", "-Y", &number, "-T", "pdml", "-r", file]);
    let names = pdml.split("name=\"").skip(1).filter_map(|rest| rest.split('"').next());
    names
        .filter(|name| *name == "kraft" || name.starts_with("kraft."))
        .map(str::to_owned)
        .collect()
}

/// The frames of what `-V` prints, by their number less one.
fn frames(text: &str) -> Vec<String> {
    text.split("\nFrame ").map(str::to_owned).collect()
}

/// Makes the plugin panic if a message asks for it.
const MAY_PANIC: [&str; 2] = ["env", "KRAFT_TEST_PANIC=1"];

#[test]
fn a_panic_affects_only_one_message() {
    let shown = |client: &str| {
        let file = tshark().write("panic.pcap", &requests_of(client));
        frames(&tshark().output_under(&MAY_PANIC, &["-n", "-2", "-V", "-r", &file]).0)
    };
    let whole = shown("panic in nothing");
    for client in ["panic in dissect", "panic in paint.."] {
        let frames = shown(client);
        assert!(
            frames[SWEPT].contains("This dissector failed on this message"),
            "{client}: {}",
            frames[SWEPT]
        );
        for frame in [0, 1, 4] {
            assert_eq!(frames[frame], whole[frame], "{client}: frame {frame}");
        }
        assert!(frames[3].contains("Broker Epoch: 7"), "{client}: {}", frames[3]);
    }
}

/// A message on which the plugin panics is still one of Kafka, for filters and in the list of packets.
#[test]
fn a_panic_leaves_a_kafka_message() {
    for client in ["panic at once...", "panic in dissect", "panic in paint.."] {
        let file = tshark().write("panic.pcap", &requests_of(client));
        let columns = ["-T", "fields", "-e", "frame.number", "-e", "_ws.col.Protocol"];
        let arguments = [&["-n", "-r", &file, "-Y", "kraft"], &columns[..]].concat();
        let found = tshark().output_under(&MAY_PANIC, &arguments).0;
        assert_eq!(found, "1\tKRaft\n2\tKRaft\n3\tKRaft\n4\tKRaft\n5\tKRaft\n", "{client}");
    }
}

/// A panic costs its message alone, also where it shares a frame with others: each of those still finds its partner, in
/// every later look.
#[test]
fn a_panic_does_not_affect_other_messages_in_its_frame() {
    // What the requests of a frame and their answers say: which they are, and where their partners are.
    let links = |panic: &str, asked: u32| {
        let file = tshark().write("panic-in-a-frame.pcap", &two_frames(asked, panic));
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
    for asked in 1..=3 {
        let others = ["1", "2", "3"]
            .into_iter()
            .filter(|id| *id != asked.to_string())
            .collect::<Vec<_>>()
            .join(",");
        assert_eq!(
            links("panic at once", asked),
            format!("{others}\t2,2\t\n1,2,3\t\t1,1\n"),
            "request {asked}"
        );
        assert_eq!(
            links("panic in dissect", asked),
            format!("{others}\t2,2\t\n1,2,3\t\t1,1,1\n"),
            "request {asked}"
        );
        assert_eq!(
            links("panic in paint", asked),
            "1,2,3\t2,2,2\t\n1,2,3\t\t1,1,1\n",
            "request {asked}"
        );
    }
}

/// Three requests in a frame, and their answers in another. One of the requests, by its number, says this.
fn two_frames(asked: u32, says: &str) -> Vec<u8> {
    let requests = (1..=3).flat_map(|id: u32| {
        let client = if id == asked { says.as_bytes() } else { b"k2" };
        let header = [
            &from_hex("003e0009")[..],
            &id.to_be_bytes(),
            &(client.len() as u16).to_be_bytes(),
        ];
        with_size_prefix([&header.concat(), client, &[0]].concat())
    });
    let answers =
        (1..=3).flat_map(|id: u32| with_size_prefix([&id.to_be_bytes()[..], &from_hex("00 00000000 0023")].concat()));
    capture([(true, requests.collect(), &[][..]), (false, answers.collect(), &[])])
}

fn requests() -> Vec<u8> {
    requests_of("k2")
}

/// A small request with its answer, a large one with its own, and one more. The segment of the large one has options, so
/// that others are done with fewer items than the layers below it take alone.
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

/// A capture of one connection: of each segment whether it goes to the server, its bytes, and its TCP options.
fn capture<'a>(segments: impl IntoIterator<Item = (bool, Vec<u8>, &'a [u8])>) -> Vec<u8> {
    let header = PcapHeader {
        snaplen: 1 << 18,
        ..PcapHeader::default()
    };
    let mut file = PcapWriter::with_header(Vec::new(), header).expect("a vector takes all");
    let mut next = [1u32, 1];
    for (number, (to_server, payload, options)) in segments.into_iter().enumerate() {
        let from = usize::from(!to_server);
        let ports = [50_000, 9093];
        let hosts = [[10, 0, 0, 1], [10, 0, 0, 2]];
        let builder = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4(hosts[from], hosts[1 - from], 64);
        let builder = builder
            .tcp(ports[from], ports[1 - from], next[from], 64_000)
            .ack(next[1 - from]);
        let builder = builder.options_raw(options).expect("options fit");
        next[from] += payload.len() as u32;
        let mut packet = Vec::new();
        builder.write(&mut packet, &payload).expect("a vector takes all");
        let time = Duration::new(1_700_000_000, number as u32);
        let packet = PcapPacket::new_owned(time, packet.len() as u32, packet);
        file.write_packet(&packet).expect("a vector takes all");
    }
    file.into_writer()
}
