//! Tests more files of the same time than a process may open by default.

use std::fs;
use std::process::Command;
use std::time::Duration;

use kraft::{NotReadReason, Report};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::files::empty_folder;
use kraft_testing::produce;

const FILES: u16 = 60;

/// The report of files with one record each, after `ulimit` has got these options.
fn report_under(folder: &str, limit: &str) -> Report {
    let folder = empty_folder(folder);
    for number in 0..FILES {
        let mut writer = CaptureWriter::new();
        let mut connection = writer.open(40_000 + number, 9092);
        writer.send(&mut connection, End::Client, &produce::request(9, 1, "web", 10));
        writer.pause(Duration::from_millis(10));
        writer.send(&mut connection, End::Server, &produce::result(9, 1, 0, number.into()));
        fs::write(folder.join(format!("{number}.pcap")), writer.finish()).expect("the folder is writable");
    }
    let script = format!("ulimit {limit} && exec \"$0\" --json *.pcap");
    let output = Command::new("sh")
        .args(["-c", &script, env!("CARGO_BIN_EXE_kraftshark")])
        .current_dir(folder)
        .output();
    Report::from_json(&output.expect("there is a shell").stdout).expect("it prints a report")
}

#[test]
fn the_soft_limit_of_open_files_loses_nothing() {
    let report = report_under("soft-limit", "-S -n 32");
    assert_eq!(report.capture.records_produced, Some(FILES.into()));
    assert_eq!(report.not_read, []);
}

#[test]
fn the_hard_limit_of_open_files_is_named() {
    let report = report_under("hard-limit", "-n 32");
    let [entry] = &report.not_read[..] else {
        panic!("{report}");
    };
    assert_eq!(entry.reason, NotReadReason::Limit);
    assert!(entry.remedy.contains("ulimit -n"), "{entry}");
    assert_eq!(report.capture.records_produced, Some(u64::from(FILES) - entry.count));
}
