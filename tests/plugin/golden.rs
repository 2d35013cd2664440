//! Golden text of recordings and messages, as tshark prints it. People read these files to see what a change does.
//!
//! - `captures/*/NAME.txt`: the findings, story and tables of a capture, of some also the packet list
//! - `tests/trees/*.txt`: the protocol tree of a message of each kind, and of a record of each type
//!
//! `UPDATE_EXPECT=1 cargo test golden` writes them anew. Review the changes before you commit them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use expect_test::expect_file;
use kraft::internals::report::Report;
use kraft::internals::report::taps::{REPORT_TAP, Tap};

use super::report::read_back;
use super::text::table_of;
use crate::support::corpus::{all_captures, in_parallel, name};
use crate::support::tshark::tshark;
use crate::support::tshark_output::{table, totals};

/// Captures whose packet list is golden, too: healthy brokers and controllers, clients, and problems of each kind.
const WITH_PACKET_LIST: [&str; 10] = [
    "controllers-kafka-4.4.pcap",
    "errors-v4.pcap",
    "malformed-response-values.pcap",
    "no-active-controller.pcap",
    "problem-duplicate-id.pcap",
    "problem-no-directories.pcap",
    "problem-old-broker.pcap",
    "problem-wrong-mechanism.pcap",
    "problem-wrong-password.pcap",
    "v4-kafka-3.9.pcap",
];

/// By default, Wireshark before 4.6 drops new bytes in a segment that begins with known ones.
const OVERLAPPING: &str = "tcp-overlap.pcap";

#[test]
fn captures_have_their_golden_findings_and_tables() {
    let captures: Vec<PathBuf> = all_captures()
        .into_iter()
        .filter(|capture| name(capture) != OVERLAPPING)
        .collect();
    in_parallel(&captures, |capture| {
        let text = [findings(capture), story(capture), tables(capture), packet_list(capture)].concat();
        expect_file![capture.with_extension("txt")].assert_eq(&text);
    });
}

/// What `-z expert` prints, with a line for each finding.
fn findings(capture: &Path) -> String {
    let mut text = "Findings:\n".to_owned();
    let mut severity = "";
    for line in totals(capture).findings.lines() {
        if let Some((frequency, finding)) = line.split_once(" KRaft  ") {
            let times = frequency.split_whitespace().next().unwrap_or_default();
            let times = if times == "1" {
                String::new()
            } else {
                format!(" ({times} times)")
            };
            text += &format!("{severity}{times}: {finding}\n");
        } else {
            severity = SEVERITIES
                .iter()
                .find(|name| line.starts_with(**name))
                .unwrap_or(&severity);
        }
    }
    text
}

/// The story with all events, instead of the last ones. That tshark prints these texts is tested in `text.rs`.
fn story(capture: &Path) -> String {
    let report = read_back(capture);
    let events = table_of(
        &Report {
            not_read: Vec::new(),
            ..report.clone()
        },
        "events",
    );
    format!(
        "\n{}\n{events}",
        Report {
            events: Vec::new(),
            ..report
        }
    )
}

/// The tables of the plugin, without the spaces that align them: a longer cell changes only its line.
fn tables(capture: &Path) -> String {
    let mut text = String::new();
    for title in (0..REPORT_TAP).rev().map(|number| Tap::new(number).names().1) {
        text += &format!("\n{title}:\n");
        for line in table(&totals(capture).statistics, title) {
            text += &format!("{}\n", line.split_whitespace().collect::<Vec<_>>().join(" "));
        }
    }
    text
}

/// How the parts of `-z expert` begin.
const SEVERITIES: [&str; 4] = ["Error", "Warn", "Note", "Chat"];

/// The packets with Kafka messages, if they are golden.
fn packet_list(capture: &Path) -> String {
    if !WITH_PACKET_LIST.contains(&name(capture)) {
        return String::new();
    }
    let fields = ["-T", "fields", "-e", "frame.number", "-e", "_ws.col.Info"];
    let list = tshark().run(
        &[
            &["-2", "-r", &tshark().readable_copy(capture), "-Y", "kraft"],
            &fields[..],
        ]
        .concat(),
    );
    format!("\nPackets:\n{list}")
}

#[test]
fn messages_and_records_have_their_golden_trees() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/trees");
    let mut trees = Trees::default();
    for capture in ["all-4.4.pcap", "old-3.9.pcap"] {
        printed_trees(capture).iter().for_each(|tree| trees.add_message(tree));
    }
    printed_trees("log-4.4.pcap")
        .iter()
        .for_each(|tree| trees.add_records(tree));
    for (name, (_, _, tree)) in &trees.0 {
        expect_file![folder.join(format!("{name}.txt"))].assert_eq(tree);
    }
    assert_eq!(
        fs::read_dir(folder).expect("golden trees").count(),
        trees.0.len(),
        "a golden tree has no message"
    );
}

/// The trees of all messages in a capture that Kafka's own classes wrote.
fn printed_trees(capture: &str) -> Vec<String> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("captures/kafka")
        .join(capture);
    let printed = tshark().run(&["-2", "-r", &tshark().readable_copy(&file), "-Y", "kraft", "-O", "kraft"]);
    let printed: String = printed
        .lines()
        .map(|line| format!("{}\n", shortened(without_bytes(line))))
        .collect();
    let trees = printed.split("\nApache Kafka (KRaft), ").skip(1);
    trees
        .map(|tree| format!("{}\n", tree.split("\nFrame ").next().unwrap_or_default().trim_end()))
        .collect()
}

/// A line without raw bytes and times, which each version of Wireshark prints in its own way.
fn without_bytes(line: &str) -> &str {
    const LONG: usize = 72;
    let is_raw = |rest: &str| rest.len() >= LONG && rest.chars().all(|c| c.is_ascii_hexdigit() || c == '…');
    match line.split_once(": ") {
        Some((label, rest)) if is_raw(rest) => label.trim_end_matches(" […]").trim_end_matches(" [truncated]"),
        Some((label, _)) if label.trim_start() == "[Time" => label,
        _ => line,
    }
}

/// The start of a long finding. Each version of Wireshark cuts it at another place, and has its own mark for that.
fn shortened(line: &str) -> String {
    let text = line.trim_start();
    if !text.starts_with('[') || text.len() < 200 {
        return line.to_owned();
    }
    let start: String = text
        .replace(" [truncated]", "")
        .replace("[…] ", "")
        .chars()
        .take(180)
        .collect();
    format!("{}{start} ...", &line[..line.len() - text.len()])
}

/// By message or record type: the tree in the newest version that has the most lines, with its version and their number.
#[derive(Default)]
struct Trees(BTreeMap<String, (i16, usize, String)>);

impl Trees {
    fn add(&mut self, name: String, version: i16, tree: String) {
        let tree = (version, tree.lines().count(), tree);
        match self.0.get(&name) {
            Some(known) if (known.0, known.1) >= (tree.0, tree.1) => {}
            _ => _ = self.0.insert(name, tree),
        }
    }

    /// A tree begins with `BrokerRegistration v4 Request, `.
    fn add_message(&mut self, tree: &str) {
        let words: Vec<&str> = tree.split([' ', ',', '\n']).take(3).collect();
        let version = words[1]
            .trim_start_matches('v')
            .parse()
            .unwrap_or_else(|_| panic!("no version: {tree}"));
        self.add(words[0].to_owned() + words[2], version, tree.to_owned());
    }

    /// A record begins with `Record: offset 6, RegisterBrokerRecord: ` and ends where the indentation does.
    fn add_records(&mut self, tree: &str) {
        let lines: Vec<&str> = tree.lines().collect();
        let depth = |line: &str| line.len() - line.trim_start().len();
        for (number, line) in lines.iter().enumerate() {
            let Some((_, kind)) = line
                .split_once("Record: offset ")
                .and_then(|(_, rest)| rest.split_once(", "))
            else {
                continue;
            };
            let inside = lines[number + 1..]
                .iter()
                .take_while(|inner| depth(inner) > depth(line));
            let text = [line]
                .into_iter()
                .chain(inside)
                .map(|line| format!("{}\n", &line[depth(lines[number])..]));
            let name: String = kind.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
            self.add(name, 0, text.collect());
        }
    }
}
