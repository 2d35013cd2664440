//! Tests that the instructions of `kraftshark` for a hostile capture stay proportional to its size, whatever it contains.
//! An algorithm that is quadratic in the number of elements exceeds the bound many times over.

use std::fs;
use std::process::{Command, Output};

use kraft_protocol::util::limits;
use kraft_testing::corpus::sample;
use kraft_testing::floods;
use kraft_testing::floods::FLOODS;
use kraft_testing::worst_cases::{
    ALL, EMPTY_DEFLATE_BLOCKS, GROWING, OVERLONG_ZSTD_BLOCKS, RECORDS, SIZE, TrafficWriter, payload_of,
};

use crate::harness::instructions::{INSTRUCTION_COUNTER, instructions_in, require_instruction_counter};

/// The instructions that `kraftshark` may need for each byte of a hostile capture, including the report.
const MAX_INSTRUCTIONS_PER_BYTE: u64 = 5_700;

/// Each message has a budget in proportion to its size, so a tenth of the capture shows the cost of a byte.
#[test]
#[ignore = "slow"]
fn no_hostile_records_exceed_the_instruction_bound() {
    let mut failures = Vec::new();
    for worst in RECORDS {
        let capture = TrafficWriter::capture_of_size(SIZE / 10, worst.write);
        let payload = payload_of(&capture);
        for (command, input) in [("--verify", &capture), ("records", &capture), ("decode", &payload)] {
            let per_byte = instructions_of(command, input).0 / input.len() as u64;
            println!("{per_byte:6} instructions per byte: {command}, {}", worst.description);
            let bound = match command {
                // It prints up to 100,000 fields, however small its input is.
                "decode" => 2 * MAX_INSTRUCTIONS_PER_BYTE,
                // Once in a capture, it may decompress the largest batch in vain.
                "records" => MAX_INSTRUCTIONS_PER_BYTE + (3 * limits::SHOWN_RECORD_BYTES / input.len()) as u64,
                _ => MAX_INSTRUCTIONS_PER_BYTE,
            };
            if per_byte > bound {
                failures.push(format!("{command}, {}: {per_byte}", worst.description));
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
#[ignore = "slow"]
fn no_hostile_capture_exceeds_the_instruction_bound() {
    for worst in sample(ALL.iter().collect(), 1) {
        let capture = TrafficWriter::capture(worst.write);
        assert_within_instruction_bound(worst.description, &capture, MAX_INSTRUCTIONS_PER_BYTE);
    }
}

#[test]
#[ignore = "slow"]
fn the_codecs_do_little_work_for_blocks_without_output() {
    const MAX_PER_BYTE: u64 = 600;
    for worst in [OVERLONG_ZSTD_BLOCKS, EMPTY_DEFLATE_BLOCKS] {
        assert_within_instruction_bound(worst.description, &TrafficWriter::capture(worst.write), MAX_PER_BYTE);
    }
}

#[test]
#[ignore = "slow"]
fn four_times_the_traffic_takes_at_most_four_times_the_instructions() {
    /// Sorting and search trees add a little.
    const MAX_FACTOR: f64 = 4.4;
    for case in GROWING {
        let [small, large] = [750, 3000].map(|count| {
            let capture = TrafficWriter::capture(|traffic| (case.write)(traffic, count));
            count_instructions(case.description, &capture)
        });
        let factor = large as f64 / small as f64;
        println!("{factor:4.1} times the instructions: {}", case.description);
        assert!(factor <= MAX_FACTOR, "{}: {small} and {large}", case.description);
    }
}

/// In this capture, a client fails to look up more than a thousand brokers. Those problems only exist in a judgment.
#[test]
#[ignore = "slow"]
fn follow_stays_within_the_instruction_bound() {
    let (instructions, output) = instructions_of("--follow", include_bytes!("failed-lookups.pcap.gz"));
    assert!(String::from_utf8_lossy(&output.stdout).contains("b0.a.b.c.d.e.f"));
    let per_byte = instructions / SIZE as u64;
    assert!(
        per_byte <= MAX_INSTRUCTIONS_PER_BYTE,
        "{per_byte} instructions per byte"
    );
}

/// Compares the instructions for a capture with the bound. A capture that is smaller than [`SIZE`] has the same budget
/// as one of that size.
fn assert_within_instruction_bound(what: &str, capture: &[u8], max_per_byte: u64) {
    let per_byte = count_instructions(what, capture) / capture.len().max(SIZE) as u64;
    println!("{per_byte:6} instructions per byte: {what}");
    assert!(per_byte <= max_per_byte, "{what}: {per_byte} instructions per byte");
}

/// Runs `kraftshark --json` on a capture under valgrind.
fn count_instructions(what: &str, capture: &[u8]) -> u64 {
    let (instructions, output) = instructions_of("--json", capture);
    assert!(
        output.status.success(),
        "{what}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    instructions
}

/// Runs `kraftshark` with an option or a subcommand on an input, under valgrind.
fn instructions_of(argument: &str, input: &[u8]) -> (u64, Output) {
    require_instruction_counter();
    let folder = tempfile::tempdir().expect("the temporary folder should be writable");
    let path = folder.path().join("hostile");
    fs::write(&path, input).expect("the folder is writable");

    let [valgrind, options @ ..] = INSTRUCTION_COUNTER;
    let output = Command::new(valgrind)
        .args(options)
        .args([env!("CARGO_BIN_EXE_kraftshark"), argument])
        .arg(&path)
        .output()
        .expect("valgrind should start");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(matches!(output.status.code(), Some(0 | 1 | 3)), "{stderr}");
    (instructions_in(&stderr), output)
}

/// These tests take minutes, so they belong to `.ci/run sweeps`.
mod exhaustive {
    use super::*;

    /// The floods need their full size: in a shorter message, the decoder rejects their counts at once.
    #[test]
    #[ignore = "slow"]
    fn no_flood_exceeds_the_instruction_bound() {
        /// The decoder stops at its limit of events, long before the end of such a message.
        const MAX_PER_BYTE: u64 = 108;
        for flood in sample(FLOODS.iter().collect(), 0) {
            assert_within_instruction_bound(flood.description, &flood.capture(floods::SIZE), MAX_PER_BYTE);
        }
    }
}
