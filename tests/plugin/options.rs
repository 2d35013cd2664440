//! Tests that read filters, display filters, columns and a second pass do not change how a frame is decoded.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use roxmltree::Node;

use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::corpus::{all_captures, in_parallel, name, regression_captures, sample};
use crate::support::pdml::{for_each_packet, frame_number};
use crate::support::registration;
use crate::support::tshark::tshark;

/// The fields whose value is the number of a frame.
const LINKS: [&str; 6] = [
    "kraft.response_in",
    "kraft.response_to",
    "kraft.evidence",
    "kraft.last_occurrence",
    "kraft.previous_registration",
    "kraft.retry_of",
];

/// A read filter that keeps about half of the frames of any capture, without regard to their messages.
const ARBITRARY_HALF: &str = "tcp.seq_raw & 2";

#[test]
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
fn a_read_filter_changes_no_frame_of_any_capture() {
    let captures = sample(sample(every_capture(), 1), 0);
    in_parallel(&captures, |capture| {
        assert_read_filters_change_nothing(&tshark().readable_copy(capture), &[ARBITRARY_HALF]);
    });
}

#[test]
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

fn every_capture() -> Vec<PathBuf> {
    let mut captures = [all_captures(), regression_captures()].concat();
    captures.sort();
    captures
}

fn bundled(file: &str) -> PathBuf {
    let has_name = |path: &Path| name(path) == file;
    let found = every_capture().into_iter().find(|path| has_name(path));
    found.unwrap_or_else(|| panic!("{file} is not bundled"))
}
