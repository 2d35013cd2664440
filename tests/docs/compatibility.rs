//! Holds the names of earlier releases against the promise in the FAQ. `tools/names` has made the lists in `tests/released`.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use kraft_testing::files::in_repository;

use crate::harness::command::{start, wait_for};

/// The lines of all releases for the `command` or for the `plugin`.
fn released(part: &str) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for entry in fs::read_dir(in_repository("tests/released")).unwrap() {
        let path = entry.unwrap().path();
        if path.to_string_lossy().ends_with(&format!("-{part}.txt")) {
            lines.extend(fs::read_to_string(path).unwrap().lines().map(str::to_owned));
        }
    }
    assert!(lines.len() > 900, "the lists for the {part} are missing");
    lines
}

/// Asserts that the output of `tools/names` has these lines.
fn assert_are_listed(released: &BTreeSet<String>, listed: &str) {
    let current: BTreeSet<String> = listed.lines().map(str::to_owned).collect();
    let missing: Vec<_> = released.difference(&current).collect();
    assert!(missing.is_empty(), "keep these for two releases: {missing:#?}");
}

#[test]
fn the_options_exit_codes_and_json_keys_of_earlier_releases_remain() {
    let mut path = vec![Path::new(env!("CARGO_BIN_EXE_kraftshark")).with_file_name("")];
    path.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    let listing = Command::new("bash")
        .args(["tools/names", "command"])
        .env("PATH", env::join_paths(path).unwrap())
        .output()
        .expect("bash runs");
    assert!(listing.status.success(), "{}", String::from_utf8_lossy(&listing.stderr));

    let mut names = released("command");
    names.retain(|line| !line.starts_with("rule "));
    assert_are_listed(&names, &String::from_utf8_lossy(&listing.stdout));
}

/// A rule may be deleted, but its name stays valid.
#[test]
fn allow_accepts_each_rule_of_earlier_releases() {
    let names = released("command");
    let mut arguments = vec!["--check", "--quiet", "captures/healthy/v4-kafka-3.9.pcap"];
    for rule in names.iter().filter_map(|line| line.strip_prefix("rule ")) {
        arguments.extend(["--allow", rule]);
    }
    assert!(arguments.contains(&"records_dropped"));
    let outcome = wait_for(start(&arguments));
    assert_eq!((outcome.status, outcome.stderr.as_str()), (0, ""));
}

#[cfg(feature = "plugin")]
#[test]
fn the_filters_preferences_and_statistics_of_earlier_releases_remain() {
    let tshark = crate::harness::tshark::tshark();
    let script = tshark.write("names", include_bytes!("../../tools/names"));
    let (listed, _) = tshark.output_under(&["sh", "-c", &format!("bash '{script}' plugin")], &[]);
    assert_are_listed(&released("plugin"), &listed);
}
