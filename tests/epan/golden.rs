//! Golden files with tshark's output for captures and messages. Their diffs show reviewers what a change does.
//!
//! - `captures/*/NAME.txt`: the findings, report and tables of a capture, and for some the overview and the packet list
//! - `tests/trees/*.txt`: the protocol tree of a message of each kind, and of a record of each type
//!
//! `UPDATE_EXPECT=1 cargo test golden` regenerates them. Review the changes before you commit them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use expect_test::expect_file;
use kraft_analysis::Analysis;
use kraft_report::{EVENTS_TAP, Tap};
use kraft_testing::corpus::{all_captures, in_parallel, name, sample_if_quick};
use kraft_testing::files::in_repository;

use super::report::tshark_report;
use super::text::table_of;
use crate::harness::marks::{fields_without_marks, starts_with_mark};
use crate::harness::tshark::tshark;
use crate::harness::tshark_output::totals;
use kraft_testing::reports::{verbose, verdict_and_entries};

/// Captures whose overview and packet list are golden, too: healthy brokers and controllers, clients, and problems of each kind.
const IN_DETAIL: [&str; 10] = [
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
    let captures: Vec<PathBuf> = sample_if_quick(all_captures())
        .into_iter()
        .filter(|capture| name(capture) != OVERLAPPING)
        .collect();
    in_parallel(&captures, |capture| {
        let text = [
            findings(capture),
            report_text(capture),
            tables(capture),
            packet_list(capture),
        ]
        .concat();
        expect_file![capture.with_extension("txt")].assert_eq(&text);
    });
}

/// Returns the output of `-z expert`, with one line per finding.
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

/// Returns the verdict with its entries, and all events. `text.rs` tests that tshark prints the same text. The overview
/// only repeats parts of the tables, so just a few captures have it.
fn report_text(capture: &Path) -> String {
    let mut report = tshark_report(capture);
    let text = if IN_DETAIL.contains(&name(capture)) {
        verbose(&report)
    } else {
        verdict_and_entries(&report)
    };

    report.not_read.clear();
    format!("\n{text}\n{}", table_of(&report, "events"))
}

/// Returns all columns of the tables that have rows. They are not aligned, so that a longer cell changes only its own line.
fn tables(capture: &Path) -> String {
    let mut tables = tshark_report(capture).tables;
    let line = |cells: Vec<String>| format!("{} |\n", cells.join(" |"));
    let mut text = String::new();
    for section in (0..EVENTS_TAP).flat_map(|number| Tap::new(number).sections(&Analysis::default())) {
        let rows = tables.remove(section.name).unwrap_or_default();
        if !rows.is_empty() {
            text += &format!("\n{}:\n", section.title);
            text += &line(section.columns.iter().map(|column| column.heading.to_owned()).collect());
        }
        for row in rows {
            let cells = section.columns.iter().zip(row.iter());
            text += &line(
                cells
                    .map(|(column, (_, cell))| column.column_type.format(cell))
                    .collect(),
            );
        }
    }
    text
}

/// The section headings of `-z expert`.
const SEVERITIES: [&str; 4] = ["Error", "Warn", "Note", "Chat"];

/// Returns the packet list of the Kafka messages, or an empty string if the capture has no golden packet list.
fn packet_list(capture: &Path) -> String {
    if !IN_DETAIL.contains(&name(capture)) {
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
    // From Wireshark 4.4 on, this field has the column as it was before the marks.
    let list: String = list.lines().map(|line| fields_without_marks(line) + "\n").collect();
    format!("\nPackets:\n{list}")
}

#[test]
fn messages_and_records_have_their_golden_trees() {
    let folder = in_repository("tests/trees");
    let mut trees = Trees::default();
    for capture in ["all-4.4.pcap", "old-3.9.pcap"] {
        for tree in printed_trees(capture) {
            trees.add_message(&tree);
        }
    }
    for tree in printed_trees("log-4.4.pcap") {
        trees.add_records(&tree);
    }
    for (name, tree) in &trees.0 {
        expect_file![folder.join(format!("{name}.txt"))].assert_eq(&tree.text);
    }
    assert_eq!(
        fs::read_dir(folder).expect("golden trees").count(),
        trees.0.len(),
        "a golden tree has no message"
    );
}

/// Returns the trees of all messages in a capture that was generated with Kafka's own classes.
fn printed_trees(capture: &str) -> Vec<String> {
    let file = in_repository("captures/kafka").join(capture);
    let printed = tshark().run(&["-2", "-r", &tshark().readable_copy(&file), "-Y", "kraft", "-O", "kraft"]);
    let printed: String = printed
        .lines()
        .filter(|line| !line.strip_prefix('[').is_some_and(starts_with_mark) && !line.starts_with("[Event: "))
        .map(|line| format!("{}\n", shortened(without_bytes(line))))
        .collect();
    let trees = printed.split("\nApache Kafka (KRaft), ").skip(1);
    trees
        .map(|tree| format!("{}\n", tree.split("\nFrame ").next().unwrap_or_default().trim_end()))
        .collect()
}

/// Strips raw bytes and times from a line, because their format depends on the Wireshark version.
fn without_bytes(line: &str) -> &str {
    const LONG: usize = 72;
    let is_raw = |rest: &str| rest.len() >= LONG && rest.chars().all(|c| c.is_ascii_hexdigit() || c == '…');
    match line.split_once(": ") {
        Some((label, rest)) if is_raw(rest) => label.trim_end_matches(" […]").trim_end_matches(" [truncated]"),
        Some((label, _)) if label.trim_start() == "[Time" => label,
        _ => line,
    }
}

/// Shortens a long finding, because each Wireshark version truncates and marks it differently.
fn shortened(line: &str) -> String {
    // In the first line of a tree, Wireshark 4.0 puts its mark before the name of the protocol.
    if let Some(first) = line.strip_prefix(" [truncated]") {
        return shortened(&format!("[…] {first}"));
    }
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

/// The longest tree of the newest version, by message or record type.
#[derive(Default)]
struct Trees(BTreeMap<String, Tree>);

struct Tree {
    version: i16,
    lines: usize,
    text: String,
}

impl Trees {
    fn add(&mut self, name: String, version: i16, text: String) {
        let lines = text.lines().count();
        let is_better = self
            .0
            .get(&name)
            .is_none_or(|known| (version, lines) > (known.version, known.lines));
        if is_better {
            self.0.insert(name, Tree { version, lines, text });
        }
    }

    /// Adds the tree of a message, which begins like `BrokerRegistration v4 Request, `.
    fn add_message(&mut self, tree: &str) {
        let words: Vec<&str> = tree.split([' ', ',', ':', '\n']).take(3).collect();
        let version = words[1]
            .trim_start_matches('v')
            .parse()
            .unwrap_or_else(|_| panic!("no version: {tree}"));
        self.add(words[0].to_owned() + words[2], version, tree.to_owned());
    }

    /// Adds the records in a tree. Each begins like `Record: offset 6, RegisterBrokerRecord: ` and ends with its indentation.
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
