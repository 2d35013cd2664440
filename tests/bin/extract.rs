//! Tests `kraftshark extract`.

use std::fs;

use kraft_testing::extracts::{extract, of_client};
use kraft_testing::files::empty_folder;
use kraft_testing::scenes::producers::three_producers;

use crate::harness::command::{run, run_with_input};

const SHOP: &str = "captures/records/shop.pcap";

#[test]
fn a_connection_that_names_the_topic_ids_of_a_client_is_kept() {
    // A follower never asks for the names.
    let (_, bytes, written) = extract(SHOP, &of_client("broker-1-fetcher-0"));
    let lines = run_with_input(&["messages", "--api", "Fetch", "-"], &bytes).stdout;
    assert!(lines.contains(r#""topic_name":"stock""#), "{lines}");
    assert!(written.problems.is_empty() && written.not_read.is_empty(), "{written}");
}

#[test]
fn the_command_overwrites_nothing_and_leaves_no_file_after_an_error() {
    let folder = empty_folder("extract-command");
    let out = folder.join("out.pcapng");
    let out = out.to_str().expect("the path is UTF-8");
    let files = || fs::read_dir(&folder).expect("the folder can be listed").count();
    for (arguments, message) in [
        (["--problem", "9", SHOP], "the report has only problem 1"),
        (["--warning", "9", SHOP], "the report has only warning 1"),
        (["--group", "biling", SHOP], "Similar: billing"),
        (["--problem", "1", "missing.pcap"], "missing.pcap"),
        (["--problem", "1", "-"], "read only once"),
    ] {
        let outcome = run_with_input(&[&["extract", "-w", out], &arguments[..]].concat(), &three_producers());
        assert!(outcome.status == 2 && outcome.stderr.contains(message), "{outcome:?}");
        assert_eq!(files(), 0, "{arguments:?}");
    }

    let outcome = run(&["extract", "--problem", "1", SHOP, "-w", out]);
    assert!(
        outcome.status == 0 && outcome.stderr.contains("is not masked"),
        "{outcome:?}"
    );
    let written = fs::read(out).expect("the file was written");
    let again = run(&["extract", "--topic", "jobs", SHOP, "-w", out]);
    assert!(again.status == 2 && again.stderr.contains("exists"), "{again:?}");
    assert_eq!((files(), fs::read(out).ok()), (1, Some(written)));
}
