//! Tests Kafka's own files as inputs.

use std::fs;

use kraft_testing::files::{empty_folder, write_file};
use kraft_testing::sessions::parse_lines;
use serde_json::{Value as Json, json};

use super::{CONTROLLER, FIRST_SEGMENT, LOG, SNAPSHOT, copy_of_log, offsets_in, output, table};
use crate::harness::command::run;

const PAYMENTS: &str = "captures/cluster/payments-0";
const TRANSACTIONS: &str = "captures/cluster/transactions.log";

/// The message of a command that fails before it prints anything.
fn error_of(arguments: &[&str]) -> String {
    let outcome = run(arguments);
    assert_eq!((outcome.status, &*outcome.stdout), (2, ""), "{arguments:?}");
    outcome.stderr
}

fn column(rows: &[Json], key: &str) -> Json {
    rows.iter().map(|row| row[key].clone()).collect()
}

#[test]
fn a_topics_folder_gives_its_name_and_the_outcomes_of_its_transactions() {
    let lines = parse_lines(&output(&["records", PAYMENTS]));
    assert_eq!(column(&lines, "offset"), json!([0, 1, 3, 4]));
    assert_eq!(
        column(&lines, "transaction"),
        json!(["committed", "committed", "aborted", "aborted"])
    );
    assert_eq!(
        (&lines[0]["topic"], &lines[0]["partition"]),
        (&json!("payments"), &json!(0))
    );
    assert_eq!(lines[0]["payload"], r#"{"n":0,"note":"committed"}"#);
    assert_eq!(
        offsets_in(&output(&["records", "--key", "payments-key-3", PAYMENTS])),
        [1]
    );
    assert_eq!(
        offsets_in(&output(&["records", "--header", "trace-id=trace-6", PAYMENTS])),
        [3]
    );
    assert!(error_of(&["records", "--topic", "orders", PAYMENTS]).contains("name of its folder"));
}

#[test]
fn the_parent_of_partition_folders_is_an_error_that_names_one_of_them() {
    let folder = empty_folder("parent-of-partitions");
    let partition = folder.join("payments-0");
    fs::create_dir(&partition).expect("its parent exists");
    fs::copy(format!("{PAYMENTS}/{FIRST_SEGMENT}"), partition.join(FIRST_SEGMENT)).expect("it is bundled");
    // This only has the name of a partition.
    fs::create_dir(folder.join("backup-1")).expect("its parent exists");

    let parent = folder.display().to_string();
    let expected = format!(
        "kraftshark: {parent} cannot be read: it contains the folders of partitions. Name one or more of them, such as {}\n",
        partition.display()
    );
    assert_eq!(error_of(&["records", &parent]), expected);
    assert_eq!(error_of(&["records", PAYMENTS, &parent]), expected);
}

#[test]
fn a_segment_outside_its_folder_has_no_topic() {
    let segment = fs::read(format!("{PAYMENTS}/{FIRST_SEGMENT}")).expect("it is bundled");
    let lines = parse_lines(&output(&["records", &write_file("segment.bin", segment)]));
    assert_eq!(column(&lines, "offset"), json!([0, 1, 3, 4]));
    assert_eq!((&lines[0]["topic"], &lines[0]["partition"]), (&Json::Null, &Json::Null));
}

#[test]
fn all_files_of_a_folder_in_any_order_give_the_log_once_and_no_snapshot() {
    let entries = fs::read_dir(LOG).expect("it is bundled");
    let mut files = Vec::from_iter(entries.map(|entry| entry.expect("it is readable").path().display().to_string()));
    files.sort_by(|a, b| b.cmp(a));
    let arguments = Vec::from_iter(["records"].into_iter().chain(files.iter().map(String::as_str)));
    let lines = output(&arguments);
    assert_eq!(offsets_in(&lines), Vec::from_iter(0..172));
    assert_eq!(lines, output(&["records", LOG]));
}

#[test]
fn secrets_stay_hidden_under_any_name() {
    let dump = fs::read_to_string("captures/cluster/tools/dump-log.txt").expect("it is bundled");
    let mut secrets = vec!["rec-config-secret"];
    for key in [r#""salt":""#, r#""storedKey":""#, r#""serverKey":""#] {
        secrets.extend(dump.split(key).skip(1).filter_map(|rest| rest.split('"').next()));
    }
    assert_eq!(secrets.len(), 7);

    let folder = empty_folder("renamed-metadata").join("orders-3");
    fs::create_dir(&folder).expect("the folder is writable");
    for (original, name) in [
        (FIRST_SEGMENT, FIRST_SEGMENT),
        (FIRST_SEGMENT, "copy.dat"),
        (SNAPSHOT, "backup"),
    ] {
        let file = folder.join(name).display().to_string();
        fs::copy(format!("{LOG}/{original}"), &file).expect("the folder is writable");
        for command in [&["records"][..], &["records", "--list"]] {
            let text = output(&[command, &[&file]].concat());
            assert!(
                text.contains("rec-alice") && text.contains("ssl.key.password"),
                "{name}"
            );
            assert!(
                !text.contains("payload_base64") && !text.contains("\"payload\":"),
                "{name}"
            );
            assert_eq!(secrets.iter().find(|secret| text.contains(**secret)), None, "{name}");
        }
    }
}

#[test]
fn the_list_has_names_in_place_of_ids_also_from_before_the_selected_time() {
    let line = "   149  2027-01-09 19:23:13.642  epoch 1  PartitionChangeRecord: orders-2, leader 13, isr [13, 11]\n";
    assert!(output(&["records", "--list", LOG]).contains(line));
    let selected = output(&["records", "--list", "--since", "2027-01-09 19:23:13Z", LOG]);
    assert!(
        selected.starts_with("   147  ") && selected.contains(line),
        "{selected}"
    );
}

#[test]
fn an_aborted_transaction_is_marked_and_changes_no_table() {
    let lines = parse_lines(&output(&["records", TRANSACTIONS]));
    let marked = lines.iter().filter(|line| line["status"] != "ok");
    let marked = Vec::from_iter(marked.map(|line| format!("{} {}", line["offset"], line["status"])));
    assert_eq!(
        marked,
        Vec::from_iter((25..=32).map(|offset| format!("{offset} \"aborted\"")))
    );
    let mut topics = Vec::from_iter(
        table("partitions", &[TRANSACTIONS])
            .into_iter()
            .map(|row| row["topic"].clone()),
    );
    topics.dedup();
    assert_eq!(topics, ["after", "before", "ended"]);
}

#[test]
fn the_tables_show_the_state_at_a_time() {
    let release_at = |time| table("features", &["--until", time, LOG])[0]["finalized_release"].clone();
    assert_eq!(release_at("2027-01-09 19:23:04Z"), "4.1-IV1");
    assert_eq!(release_at("2027-01-09 19:23:05Z"), "4.3-IV0");
    let brokers_at = |time| column(&table("brokers", &["--until", time, LOG]), "state");
    assert_eq!(
        brokers_at("2027-01-09 19:22:50Z"),
        json!(["running", "running", "running"])
    );
    assert_eq!(
        brokers_at("2027-01-09 19:23:10Z"),
        json!(["running", "running", "running", "fenced"])
    );
    let before_failure = table("directories", &["--until", "2027-01-09 19:23:10Z", LOG]);
    assert!(before_failure.iter().all(|row| row["state"] != "offline"));
}

#[test]
fn a_snapshot_and_the_log_after_it_give_the_same_tables_as_the_whole_log() {
    let folder = copy_of_log("without-snapshots");
    for entry in fs::read_dir(&folder).expect("it is readable") {
        let path = entry.expect("it is readable").path();
        if path.extension().is_some_and(|extension| extension == "checkpoint") {
            fs::remove_file(path).expect("the folder is writable");
        }
    }
    // The brokers differ, because Kafka writes their listeners in another order into a snapshot.
    let tables_of = |folder: &str| output(&["--json", "--table", "features,directories,partitions", folder]);
    assert_eq!(tables_of(&folder.display().to_string()), tables_of(LOG));
}

#[test]
fn a_time_whose_history_is_gone_is_an_error() {
    let folder = empty_folder("history-gone");
    fs::copy(format!("{LOG}/{SNAPSHOT}"), folder.join(SNAPSHOT)).expect("the folder is writable");
    let folder = folder.display().to_string();
    assert_eq!(table("brokers", &[&folder]).len(), 3);
    let error = error_of(&["--table", "brokers", "--until", "2027-01-09 19:22:50Z", &folder]);
    assert!(error.contains("no longer have the history"), "{error}");
}

#[test]
fn the_files_get_no_verdict() {
    for arguments in [&[LOG][..], &["--check", LOG], &["--json", PAYMENTS], &["messages", LOG]] {
        let error = error_of(arguments);
        assert!(
            error.contains("kraftshark records") && error.contains("--table"),
            "{error}"
        );
    }
    assert!(error_of(&["--table", "clients", LOG]).contains("needs a capture"));
    assert!(error_of(&["--table", "all", PAYMENTS]).contains("Only a metadata log has tables"));
    assert!(error_of(&["records", LOG, CONTROLLER]).contains("cannot be read together"));
}
