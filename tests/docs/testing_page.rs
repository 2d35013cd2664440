//! Runs the examples in the guide to testing. A script stands in for dumpcap, which needs privileges.

use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, fs};

use kraft_testing::files::empty_folder;

use crate::harness::command::{Outcome, wait_for};

const PAGE: &str = include_str!("../../docs/testing.md");
const INCIDENT: &str = "From an incident to a test";

/// The first example in this language after a heading of the page.
fn example(heading: &str, language: &str) -> &'static str {
    let (_, section) = PAGE
        .split_once(&format!("## {heading}\n"))
        .expect("the page has the heading");
    let (_, rest) = section
        .split_once(&format!("```{language}\n"))
        .expect("the page has the example");
    rest.split_once("```").expect("the example ends").0
}

/// Runs a program in `folder`, with that folder and kraftshark in the PATH.
pub(super) fn run_in(folder: &Path, program: &str, arguments: &[&str]) -> Outcome {
    let binaries = Path::new(env!("CARGO_BIN_EXE_kraftshark")).with_file_name("");
    let mut path = vec![folder.to_owned(), binaries];
    path.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    let child = Command::new(program)
        .args(arguments)
        .current_dir(folder)
        .env("PATH", env::join_paths(path).expect("the folders have ordinary names"))
        .env("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    wait_for(child.unwrap_or_else(|error| panic!("{program}: {error}. ./install.sh --test installs it")))
}

#[test]
fn the_rust_examples_are_modules_of_these_tests() {
    assert_eq!(example("With Rust", "rust"), include_str!("example.rs"));
    assert_eq!(example(INCIDENT, "rust"), include_str!("incident.rs"));
}

#[test]
fn the_commands_of_the_incident_lead_to_a_pytest_that_fails_if_it_recurs() {
    let folder = empty_folder("incident");
    let with_bundled_runs =
        |text: &str| text.replace("captures/runs/", concat!(env!("CARGO_MANIFEST_DIR"), "/captures/runs/"));
    let commands = example(INCIDENT, "console")
        .lines()
        .filter_map(|line| line.strip_prefix("$ "));
    for command in commands {
        let outcome = run_in(&folder, "sh", &["-c", &with_bundled_runs(command)]);
        assert_eq!(outcome.status, 0, "{outcome:?}");
    }
    let extract = "tests/captures/lost-orders.pcapng";
    // Each run makes up other names.
    let [new, committed] = [folder.join(extract), extract.into()].map(|path| {
        let report = kraft::Reader::new().file(&path).mask().report().unwrap();
        (report.to_string(), fs::metadata(path).unwrap().len())
    });
    assert_eq!(new, committed, "extract {extract} again");

    let fixed = with_bundled_runs(example(INCIDENT, "python"));
    fs::write(
        folder.join("test_recurring.py"),
        fixed.replace("checkout-2", "checkout-changed"),
    )
    .unwrap();
    fs::write(folder.join("test_fixed.py"), fixed).unwrap();
    let outcome = run_in(&folder, "pytest", &["-v"]);
    for expected in [
        "test_fixed.py::test_the_incident_is_recognized_and_does_not_recur PASSED",
        "1 failed, 1 passed",
    ] {
        assert!(outcome.stdout.contains(expected), "{outcome:?}");
    }
}

#[test]
fn the_pytest_example_of_a_regression_fails_for_a_changed_release() {
    let folder = empty_folder("pytest-regression");
    let same = example("With pytest", "python").replace("captures/", concat!(env!("CARGO_MANIFEST_DIR"), "/captures/"));
    let changed = same.replace("checkout-2", "checkout-changed");
    fs::write(folder.join("test_same.py"), same).expect("the folder is writable");
    fs::write(folder.join("test_changed.py"), changed).expect("the folder is writable");
    let outcome = run_in(&folder, "pytest", &["-v"]);
    for expected in [
        "test_changed.py::test_the_client_behaves_as_before FAILED",
        "test_changed.py::test_each_write_waits_for_all_replicas FAILED",
        "2 failed, 4 passed",
    ] {
        assert!(outcome.stdout.contains(expected), "{outcome:?}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn the_ci_job_fails_if_the_tests_fail_or_the_traffic_has_a_problem_or_has_changed() {
    // A file cannot be run while a process has it open for writing, and other tests start processes. So a shell writes it.
    // Like the real one, this dumpcap runs until it is stopped.
    const WRITE_DUMPCAP: &str = r#"printf '#!/bin/sh\ncat "%s"\nexec sleep 60\n' "$0" >dumpcap && chmod +x dumpcap"#;
    let steps = example("In CI", "yaml").lines();
    let commands = Vec::from_iter(steps.filter_map(|line| Some(line.split_once("- run: ")?.1)));
    let [.., command, after_failure] = commands[..] else {
        panic!("the job should run commands");
    };

    for (capture, program, status, expected) in [
        ("runs/checkout-2.pcapng", "true", 0, "No problems detected"),
        ("runs/checkout-2.pcapng", "false", 4, "No problems detected"),
        ("runs/checkout-changed.pcapng", "true", 1, "+client checkout: acks 1"),
        (
            "faults/problem-duplicate-id.pcap",
            "true",
            1,
            "Two brokers have node.id 1",
        ),
    ] {
        let folder = empty_folder("shell");
        fs::write(folder.join("check-traffic.sh"), example("In CI", "sh")).expect("the folder is writable");
        fs::copy("captures/runs/checkout.baseline", folder.join("kafka.baseline")).expect("the baseline is bundled");
        let capture = format!("{}/captures/{capture}", env!("CARGO_MANIFEST_DIR"));
        assert_eq!(run_in(&folder, "sh", &["-c", WRITE_DUMPCAP, &capture]).status, 0);
        let outcome = run_in(
            &folder,
            "sh",
            &["-c", &command.replace("make integration-test", program)],
        );
        assert_eq!(outcome.status, status, "{outcome:?}");
        assert!(outcome.stdout.contains(expected), "{outcome:?}");
        let outcome = run_in(&folder, "sh", &["-c", after_failure]);
        assert!(folder.join("extract.pcapng").exists(), "{outcome:?}");
    }
}
