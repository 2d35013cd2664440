//! Tests that the number of instructions for a message does not grow.

use std::fs;
use std::path::Path;
use std::process::Command;

use kraft_testing::{fetch_responses, registration};

use crate::harness::instructions::{CountChange, Valgrind, classify_count, compare, rust_version};

#[test]
#[ignore = "slow"]
fn the_decoder_needs_no_more_instructions() {
    let valgrind = Valgrind::require();
    let program = Path::new(env!("CARGO_BIN_EXE_kraftshark")).with_file_name("examples/kraft-work");
    let folder = tempfile::tempdir().expect("the temporary folder should be writable");
    let messages = [
        ("request", registration::request()),
        ("response", registration::response()),
        ("fetched", fetch_responses::partitions()),
        ("log", fetch_responses::metadata_log()),
    ];
    let files = messages.map(|(name, content)| {
        let path = folder.path().join(name);
        fs::write(&path, content).expect("the temporary directory should be writable");
        path.to_string_lossy().into_owned()
    });
    let count = |(work, times): (&'static str, u64)| {
        let mut command = Command::new(&program);
        command.args([work, &times.to_string()]).args(&files);
        let instructions = valgrind.instructions_in_function("kraft_work::counted*", &command);
        (work, instructions / times)
    };
    let [(_, accepted), (_, rejected)] = [("accepted", 1000), ("rejected", 1000)].map(count);
    assert!(
        rejected <= 2 * accepted,
        "a rejected registration takes {rejected} instructions, an accepted one {accepted}"
    );
    let counts = [
        ("request", 100),
        ("response", 100),
        ("fetched", 20),
        ("log", 1),
        ("pair", 1000),
    ]
    .map(count);
    compare(&format!("rust-{}", rust_version()), &counts);
}

#[test]
fn a_count_may_grow_by_a_fifth() {
    let verdicts = [119, 121, 84, 83].map(|count| classify_count(count, Some(100)).0);
    assert!(
        verdicts
            == [
                CountChange::Same,
                CountChange::Grown,
                CountChange::Same,
                CountChange::Fallen
            ]
    );
    assert!(classify_count(100, None).0 == CountChange::Unknown);
}
