//! Tests that no text from the wire can control a terminal, forge a line or reverse one.

use kraft_testing::batches;
use kraft_testing::uniform_names::capture;

use crate::harness::tshark::{statistics, tshark};

/// A name with control characters, and one with Unicode separators and bidi marks. The first is not a valid SASL user name.
const NAMES: [&str; 2] = [
    "a\x1b[2J\r\nFORGED\u{9b}\u{85}",
    "a\u{2028}FORGED\u{2029}\u{202e}\u{2066}\u{200f}",
];

#[test]
fn no_name_can_forge_or_reverse_a_line() {
    let mut tables = statistics();
    for option in &mut tables {
        if !["-z", "kraft,tree", "kraft,srt"].contains(&option.as_str()) {
            option.push_str(",verbose");
        }
    }
    let tables: Vec<&str> = tables.iter().map(String::as_str).collect();
    for name in NAMES {
        let file = tshark().write("odd-names.pcap", &capture(name, 0));
        let text = tshark().run(&[&["-r", &file, "-P", "-O", "kraft", "-z", "expert"], &tables[..]].concat());
        for item in ["[Topic: a", "Client ID: a", "[Group ID: a", "Key: a", " removed"] {
            assert!(text.contains(item), "no {item}");
        }
        let is_odd = |c: char| (c.is_control() && c != '\t') || (!c.is_ascii() && name.contains(c));
        let odd = text
            .split('\n')
            .find(|line| line.contains(is_odd) || line.starts_with("FORGED"));
        assert_eq!(odd, None);
    }
}

#[test]
fn filters_get_names_as_they_are() {
    let file = tshark().write("exact-names.pcap", &capture(NAMES[1], 0));
    for field in ["kraft.topic", "kraft.client_id", "kraft.group_id", "kraft.sasl.user"] {
        let text = tshark().run(&["-r", &file, "-Y", field, "-T", "fields", "-e", field]);
        let mut values = text.lines().flat_map(|line| line.split(','));
        let other = values.find(|value| ![NAMES[1], batches::METADATA_TOPIC].contains(value));
        assert!(!text.is_empty() && other.is_none(), "{field}: {other:?}");
    }
}

#[test]
fn a_mistyped_mask_prints_nothing() {
    let file = tshark().write("mistyped-mask.pcap", &capture("MARKER", 29));
    for option in [
        "kraft,report mask",
        "kraft,report:mask",
        "kraft,json;mask",
        "kraft,clients:mask",
    ] {
        let output = tshark().try_run(&["-q", "-r", &file, "-z", option]);
        assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
    }
}

#[test]
fn with_mask_tshark_prints_no_name() {
    let file = tshark().write("marked-names.pcap", &capture("MARKER", 29));
    for option in ["kraft,report", "kraft,events", "kraft,json", "kraft,html"] {
        let printed = |more| tshark().run(&["-q", "-r", &file, "-z", &format!("{option}{more}")]);
        assert!(printed("").contains("MARKER"));
        for masked in [printed(",mask"), printed(",mask,tcp.port == 9093")] {
            assert!(!masked.contains("MARKER") && masked.contains("client-1"), "{masked}");
        }
    }
}
