//! Tests the bounds on hostile captures in a real tshark, with all tables open, in one pass and in two.
//!
//! The captures are those of `kraft_testing::worst_cases`. The first one fills the engine with problems, which take
//! much memory, so the default sample includes it.

use kraft_testing::corpus::sample;
use kraft_testing::worst_cases::{
    ALL, COMPRESSIBLE_TEXT, FULL_LAST_FRAME, LONG_TOPIC_NAME, RECORDS, SIZE, TREES, TrafficWriter,
};
use serde_json::json;

use crate::harness::instructions::{INSTRUCTION_COUNTER, instructions_in, require_instruction_counter};
use crate::harness::tshark::{Tshark, statistics, tshark};

/// The memory that the plugin may add to that of tshark for a capture of [`SIZE`], in KiB.
const MAX_MEMORY: u64 = 72 << 10;
/// The same under a filter on the fields of records, for which all records of a message are decoded at once.
const MAX_MEMORY_WITH_RECORDS: u64 = 1 << 20;
/// The instructions that one pass of tshark may need for a capture of [`SIZE`], with its start and all tables.
const MAX_INSTRUCTIONS: u64 = 16_900 * SIZE as u64;
/// The instructions that each line of a printed protocol tree may add.
const MAX_INSTRUCTIONS_PER_LINE: u64 = 100_000;

/// The options with which tshark reads the records of coordinators, or those of all topics.
const READERS_OF_RECORDS: [[&str; 2]; 5] = [
    ["-Y", "kraft.record_header.key == \"x\""],
    ["-Y", "kraft.group_id == \"x\""],
    ["-Y", "kraft.record.value == \"x\""],
    ["-z", "expert"],
    ["-z", "kraft,records"],
];

#[test]
#[ignore = "slow"]
fn no_hostile_capture_exceeds_the_memory_bound() {
    let without_plugin = Tshark::with_plugin("bare", &[]);
    for worst in sample(ALL.iter().collect(), 0) {
        let capture = TrafficWriter::capture(worst.write);
        assert!(capture.len() <= SIZE, "{}: {} bytes", worst.description, capture.len());
        let file = tshark().write("hostile-memory.pcap", &capture);

        // Without any statistic, tshark would not dissect at all.
        let baseline = baseline_memory(&without_plugin, &["-n", "-q", "-z", "io,stat,0", "-r", &file]);
        for passes in ["-n", "-2n"] {
            let peak = with_all_tables(passes, &file, |arguments| tshark().peak_memory(arguments));
            let added = peak.saturating_sub(baseline);
            println!("{added:6} KiB: {} ({passes})", worst.description);
            assert!(
                added <= MAX_MEMORY,
                "{} ({passes}): {} MB",
                worst.description,
                added >> 10
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn no_hostile_records_exceed_the_memory_bound_under_a_filter_or_in_an_export() {
    for worst in RECORDS {
        let capture = TrafficWriter::capture(worst.write);
        assert!(capture.len() <= SIZE, "{}: {} bytes", worst.description, capture.len());
        let file = tshark().write("hostile-records-memory.pcap", &capture);
        let baseline = baseline_memory(tshark(), &["-n", "-r", &file, "-c", "1"]);
        for options in READERS_OF_RECORDS {
            let peak = tshark().peak_memory(&[&["-n", "-q", "-r", &file], &options[..]].concat());
            let added = peak.saturating_sub(baseline);
            println!("{added:6} KiB: {} {options:?}", worst.description);
            let reads_all_records = options[1].starts_with("kraft.record") || options[1] == "kraft,records";
            assert!(
                added
                    <= if reads_all_records {
                        MAX_MEMORY_WITH_RECORDS
                    } else {
                        MAX_MEMORY
                    },
                "{} {options:?}: {} MB",
                worst.description,
                added >> 10
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn hostile_text_takes_no_more_memory_under_a_filter_than_the_manual_says() {
    /// 1.3 GB, in KiB.
    const MAX_MEMORY_WITH_TEXT: u64 = 1_300_000_000 >> 10;
    let file = tshark().write("hostile-text.pcap", &TrafficWriter::capture(COMPRESSIBLE_TEXT.write));
    let arguments = ["-n", "-r", &file, "-Y", "kraft.record.value contains \"aaa\""];
    assert_eq!(tshark().run(&arguments).lines().count(), 1);

    let baseline = baseline_memory(tshark(), &["-n", "-r", &file, "-c", "1"]);
    let added = tshark().peak_memory(&arguments).saturating_sub(baseline);
    println!("{added:6} KiB: {}", COMPRESSIBLE_TEXT.description);
    assert!(added <= MAX_MEMORY_WITH_TEXT, "{} MB", added >> 10);
}

#[test]
#[ignore = "slow"]
fn a_long_topic_name_is_not_copied_for_each_partition() {
    let file = tshark().write("hostile-name.pcap", &TrafficWriter::capture(LONG_TOPIC_NAME.write));
    let filter = "kraft.topic_partition matches \"^t{256}-[0-9]+$\"";
    let arguments = ["-n", "-r", &file, "-Y", filter];
    assert_eq!(tshark().run(&arguments).lines().count(), 1);

    let baseline = baseline_memory(tshark(), &["-n", "-r", &file, "-c", "1"]);
    let added = tshark().peak_memory(&arguments).saturating_sub(baseline);
    assert!(added <= MAX_MEMORY, "{} MB", added >> 10);
}

/// The bound fails if the rows are drawn after each message of the last frame, instead of once after the frame.
#[test]
#[ignore = "slow"]
fn a_table_in_the_gui_draws_its_rows_once() {
    require_instruction_counter();
    let file = tshark().write("last-frame.pcap", &TrafficWriter::capture(FULL_LAST_FRAME.write));
    let requests = [
        ("load", json!({"file": file})),
        ("tap", json!({"tap0": "nstat:kraft,events"})),
    ];
    let ([_, timeline], stderr) = tshark().sharkd_under(&INSTRUCTION_COUNTER, requests);

    // The last row says how many events are left out.
    assert_eq!(
        timeline["taps"][0]["tables"][0]["i"].as_array().map(Vec::len),
        Some(5001)
    );
    let instructions = instructions_in(&stderr);
    assert!(instructions < MAX_INSTRUCTIONS, "{instructions} instructions");
}

/// The peak memory to subtract from that of another run, in KiB: the larger of two measurements.
///
/// Half of tshark's resident set is mapped files, which the kernel may page out at any time. So a measurement is
/// occasionally about 20 MB too low, and the difference would count against the plugin.
fn baseline_memory(tshark: &Tshark, arguments: &[&str]) -> u64 {
    let first = tshark.peak_memory(arguments);
    let second = tshark.peak_memory(arguments);
    first.max(second)
}

/// Calls `run` with the arguments for which tshark reads `file` and prints all statistics of the plugin.
fn with_all_tables<T>(passes: &str, file: &str, run: impl FnOnce(&[&str]) -> T) -> T {
    let statistics = statistics();
    let mut arguments = vec![passes, "-q", "-r", file];
    arguments.extend(statistics.iter().map(String::as_str));
    run(&arguments)
}

/// These tests take minutes, so they belong to `.ci/run sweeps`.
mod exhaustive {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn no_hostile_records_exceed_the_instruction_bound_under_a_filter_or_in_an_export() {
        require_instruction_counter();
        for worst in RECORDS {
            let file = tshark().write(
                "hostile-records-instructions.pcap",
                &TrafficWriter::capture(worst.write),
            );
            for options in READERS_OF_RECORDS {
                let arguments = [&["-n", "-q", "-r", &file], &options[..]].concat();
                let instructions = instructions_in(&tshark().output_under(&INSTRUCTION_COUNTER, &arguments).1);
                println!("{instructions:12} instructions: {} {options:?}", worst.description);
                assert!(
                    instructions < MAX_INSTRUCTIONS,
                    "{} {options:?}: {instructions}",
                    worst.description
                );
            }
        }
    }

    #[test]
    #[ignore = "slow"]
    fn no_printed_tree_exceeds_the_memory_bound() {
        /// The tree has all batches of a message, which may expand a thousandfold. In KiB.
        const MAX_TREE_MEMORY: u64 = 200 << 10;
        for worst in TREES {
            let file = tshark().write("hostile-tree-memory.pcap", &TrafficWriter::capture(worst.write));
            let baseline = baseline_memory(tshark(), &["-n", "-r", &file, "-c", "1"]);
            let added = tshark()
                .peak_memory(&["-n", "-V", "-r", &file])
                .saturating_sub(baseline);
            assert!(added < MAX_TREE_MEMORY, "{}: {} MB", worst.description, added >> 10);
        }
    }

    #[test]
    #[ignore = "slow"]
    fn no_hostile_capture_exceeds_the_instruction_bound() {
        require_instruction_counter();
        for worst in ALL {
            let file = tshark().write("hostile-instructions.pcap", &TrafficWriter::capture(worst.write));
            let (_, stderr) = with_all_tables("-2n", &file, |arguments| {
                tshark().output_under(&INSTRUCTION_COUNTER, arguments)
            });
            let instructions = instructions_in(&stderr);
            println!("{instructions:12} instructions: {}", worst.description);
            assert!(
                instructions < 2 * MAX_INSTRUCTIONS,
                "{}: {instructions} instructions",
                worst.description
            );
        }
    }

    #[test]
    #[ignore = "slow"]
    fn no_printed_tree_exceeds_the_instruction_bound() {
        require_instruction_counter();
        for worst in TREES {
            let file = tshark().write("hostile-tree-instructions.pcap", &TrafficWriter::capture(worst.write));
            let (tree, stderr) = tshark().output_under(&INSTRUCTION_COUNTER, &["-n", "-V", "-r", &file]);
            let lines = tree.lines().count() as u64;
            let instructions = instructions_in(&stderr);
            println!(
                "{instructions:12} instructions for {lines} lines: {}",
                worst.description
            );
            let bound = MAX_INSTRUCTIONS + MAX_INSTRUCTIONS_PER_LINE * lines;
            assert!(
                instructions < bound,
                "{}: {instructions} instructions for {lines} lines",
                worst.description
            );
        }
    }
}
