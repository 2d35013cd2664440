//! Runs the examples in `docs/testing-clients.md`. A script stands in for dumpcap, which needs privileges.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use super::command::{Outcome, wait_for};

const PAGE: &str = include_str!("../../docs/testing-clients.md");

fn example(language: &str) -> &'static str {
    let (_, rest) = PAGE
        .split_once(&format!("```{language}\n"))
        .expect("the page has the example");
    rest.split_once("```").expect("the example ends").0
}

fn empty_folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("testing-page").join(name);
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).expect("the test directory should be writable");
    folder
}

/// Runs a program in `folder`, with that folder and kraftshark in the PATH.
fn run_in(folder: &Path, program: &str, arguments: &[&str]) -> Outcome {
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
fn the_rust_example_is_a_module_of_these_tests() {
    assert_eq!(example("rust"), include_str!("example.rs"));
}

#[test]
fn the_pytest_example_passes_and_fails_for_a_broken_broker() {
    let folder = empty_folder("pytest");
    let broken = example("python").replace(">hihhh", ">hhhhh");
    fs::write(folder.join("test_good.py"), example("python")).expect("the folder is writable");
    fs::write(folder.join("test_broken.py"), broken).expect("the folder is writable");
    let outcome = run_in(&folder, "pytest", &["-v"]);
    for expected in [
        "test_good.py::test_the_broker_offers_metadata PASSED",
        "test_broken.py::test_the_broker_offers_metadata FAILED",
        "(count_too_large)",
    ] {
        assert!(outcome.stdout.contains(expected), "{outcome:?}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn the_shell_example_fails_if_the_tests_fail_or_the_traffic_has_a_problem() {
    // A file cannot be run while a process has it open for writing, and other tests start processes. So a shell writes it.
    const WRITE_DUMPCAP: &str = r#"printf '#!/bin/sh\nexec cat "%s"\n' "$0" >dumpcap && chmod +x dumpcap"#;
    for (capture, program, status) in [
        ("v4-kafka-4.4", "true", 0),
        ("v4-kafka-4.4", "false", 1),
        ("problem-duplicate-id", "true", 1),
    ] {
        let folder = empty_folder("shell");
        let capture = format!("{}/captures/ok/{capture}.pcap", env!("CARGO_MANIFEST_DIR"));
        assert_eq!(run_in(&folder, "sh", &["-c", WRITE_DUMPCAP, &capture]).status, 0);
        let outcome = run_in(&folder, "sh", &["-c", example("sh"), "check-traffic.sh", program]);
        assert_eq!(outcome.status, status, "{outcome:?}");
        assert!(outcome.stdout.contains("Kafka, "), "{outcome:?}");
    }
}
