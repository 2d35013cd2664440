//! Tests the bounds on hostile captures in `kraftshark` and in the library: instructions and memory must stay
//! proportional to the size of the capture, whatever it contains. An algorithm that is quadratic in the number of
//! elements exceeds the instruction bound many times over.

use std::fs;
use std::process::Command;

use crate::support::corpus::sample;
use crate::support::floods::{self, FLOODS};
use crate::support::instructions::{
    INSTRUCTION_COUNTER, MAX_INSTRUCTIONS_PER_BYTE, NO_VALGRIND, TempFolder, instructions_in,
};
use crate::support::worst_cases::{ALL, EMPTY_DEFLATE_BLOCKS, GROWING, OVERLONG_ZSTD_BLOCKS, SIZE, TrafficWriter};

/// The memory that the library may need for a capture of [`SIZE`], in bytes.
const MAX_MEMORY: u64 = 64 << 20;

#[test]
fn no_hostile_capture_exceeds_the_memory_bound() {
    for worst in ALL {
        let capture = TrafficWriter::capture(worst.write);
        let mut frames = 0;
        let allocations = allocation_counter::measure(|| {
            frames = kraft::report_from(&capture[..])
                .expect("it is a capture")
                .capture
                .frames;
        });
        let peak = allocations.bytes_max;
        println!("{peak:9} bytes: {}", worst.description);
        assert!(frames > 0 && peak < MAX_MEMORY, "{}: {peak} bytes", worst.description);
    }
}

#[test]
fn no_hostile_capture_exceeds_the_instruction_bound() {
    for worst in sample(ALL.iter().collect(), 1) {
        let capture = TrafficWriter::capture(worst.write);
        assert_within_instruction_bound(worst.description, &capture, MAX_INSTRUCTIONS_PER_BYTE);
    }
}

/// The floods need their full size: in a shorter message, the decoder rejects their counts at once.
#[test]
#[ignore = "reads messages of 100 MiB under valgrind; .ci/run all runs it"]
fn no_flood_exceeds_the_instruction_bound() {
    /// The decoder stops at its limit of events, long before the end of such a message.
    const MAX_PER_BYTE: u64 = 200;
    for flood in sample(FLOODS.iter().collect(), 0) {
        assert_within_instruction_bound(flood.description, &flood.capture(floods::SIZE), MAX_PER_BYTE);
    }
}

#[test]
fn the_codecs_do_little_work_for_blocks_without_output() {
    const MAX_PER_BYTE: u64 = 1000;
    for worst in [OVERLONG_ZSTD_BLOCKS, EMPTY_DEFLATE_BLOCKS] {
        assert_within_instruction_bound(worst.description, &TrafficWriter::capture(worst.write), MAX_PER_BYTE);
    }
}

#[test]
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

/// Compares the instructions for a capture with the bound. A capture that is smaller than [`SIZE`] has the same budget
/// as one of that size.
fn assert_within_instruction_bound(what: &str, capture: &[u8], max_per_byte: u64) {
    let per_byte = count_instructions(what, capture) / capture.len().max(SIZE) as u64;
    println!("{per_byte:6} instructions per byte: {what}");
    assert!(per_byte <= max_per_byte, "{what}: {per_byte} instructions per byte");
}

/// Runs `kraftshark --json` on a capture under valgrind.
fn count_instructions(what: &str, capture: &[u8]) -> u64 {
    let folder = TempFolder::new();
    let path = folder.0.join("hostile.pcap");
    fs::write(&path, capture).expect("the folder is writable");

    let [valgrind, options @ ..] = INSTRUCTION_COUNTER;
    let output = Command::new(valgrind)
        .args(options)
        .args([env!("CARGO_BIN_EXE_kraftshark"), "--json"])
        .arg(&path)
        .output()
        .expect(NO_VALGRIND);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{what}: {stderr}");
    instructions_in(&stderr)
}
