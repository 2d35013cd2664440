//! Tests the state of a cluster and its metadata log, with the recording in `captures/cluster`.

mod damage;
mod files;
mod recording;
mod tables;

use std::fs;
use std::path::PathBuf;

use kraft_testing::files::empty_folder;
use kraft_testing::sessions::parse_lines;
use serde_json::Value as Json;

use crate::harness::command::run;

const LOG: &str = "captures/cluster/__cluster_metadata-0";
const FIRST_SEGMENT: &str = "00000000000000000000.log";
const SECOND_SEGMENT: &str = "00000000000000000155.log";
const SNAPSHOT: &str = "00000000000000000131-0000000001.checkpoint";
const CONTROLLER: &str = "captures/cluster/controller-3.pcap.zst";
const ADMIN: &str = "captures/cluster/admin.pcap.zst";

/// The output of a command that succeeds without a message.
fn output(arguments: &[&str]) -> String {
    let outcome = run(arguments);
    assert_eq!((outcome.status, &*outcome.stderr), (0, ""), "{arguments:?}");
    outcome.stdout
}

/// The rows of a table. `input` is the rest of the command line.
fn table(name: &str, input: &[&str]) -> Vec<Json> {
    let text = output(&[&["--json", "--table", name], input].concat());
    let json: Json = serde_json::from_str(&text).expect("it is JSON");
    json["tables"][name].as_array().expect("the table is a list").clone()
}

fn offsets_in(lines: &str) -> Vec<i64> {
    let offset_of = |line: &Json| line["offset"].as_i64().expect("each record has an offset");
    parse_lines(lines).iter().map(offset_of).collect()
}

/// Copies the metadata log, so that a test can change it.
fn copy_of_log(test: &str) -> PathBuf {
    let folder = empty_folder(test).join("__cluster_metadata-0");
    fs::create_dir(&folder).expect("the folder is writable");
    for entry in fs::read_dir(LOG).expect("the log is bundled") {
        let entry = entry.expect("the log is readable");
        fs::copy(entry.path(), folder.join(entry.file_name())).expect("the folder is writable");
    }
    folder
}
