//! Tests the delivery counts, and the causes of lost and duplicated records, with real recordings. The other files of this
//! folder have more cases that only look like them.

use kraft_capture::report_from;
use kraft_diagnosis::Certainty;
use kraft_report::{Entry, Report, Verdict};
use kraft_testing::accidents::addresses;
use kraft_testing::corpus::bundled;
use kraft_testing::frames::{Frame, frames, pcap};
use kraft_testing::recordings::report_of_case;

#[test]
fn duplicates_are_explained_by_retries_without_idempotence() {
    let entry = only_entry("symptom-retry-duplicates", Verdict::Warnings);
    assert_explains(&entry, "retry_without_idempotence", Certainty::Proven, "18 records");
}

#[test]
fn aborted_records_are_explained_by_the_isolation_level() {
    let entry = only_entry("symptom-reads-aborted", Verdict::Warnings);
    assert_explains(&entry, "reads_uncommitted", Certainty::Proven, "6 records");
}

#[test]
fn records_that_are_read_again_are_explained_by_missing_commits() {
    let entry = only_entry("symptom-never-commits", Verdict::Warnings);
    assert_explains(&entry, "never_commits", Certainty::Likely, "15 records");
    assert!(entry.remedy.contains("Consumer.Offsets.AutoCommit.Enable"));
}

#[test]
fn a_last_record_that_is_read_again_is_explained_by_short_commits() {
    let entry = only_entry("symptom-commit-off-by-one", Verdict::Warnings);
    assert_explains(&entry, "commits_one_short", Certainty::Likely, "offset 9 of sales-0");
}

#[test]
fn the_records_that_an_unclean_election_has_lost_are_named() {
    let entry = only_entry("symptom-unclean-election", Verdict::Problems);
    let offsets = "reached offset 53, and then ended at 16";
    assert_explains(&entry, "lost_in_unclean_election", Certainty::Likely, offsets);
}

#[test]
fn a_follower_that_truncates_its_log_proves_no_loss_without_an_unclean_election() {
    const CONTROLLER_PORT: u16 = 9093;
    let mut replication = case("symptom-unclean-election");
    replication
        .retain(|frame| addresses(frame).is_some_and(|ends| ends.iter().all(|end| end.port() != CONTROLLER_PORT)));
    let report = report_of(&replication);
    assert_eq!(report.verdict, Verdict::Ok, "{report}");
}

#[test]
fn a_topic_in_two_clusters_has_lost_nothing_if_the_capture_misses_the_metadata() {
    let report = report_of(&case("report-two-clusters")[390..1302]);
    assert!(report.problems.is_empty() && report.notes.is_empty(), "{report}");
}

#[test]
fn deliveries_are_accounted_for() {
    let numbers = |name, table: &str, columns: [&str; 3]| {
        let report = report_of_case(name);
        columns.map(|column| report.tables[table][0][column].to_string())
    };
    // The responses to the 18 records came after the producer had closed its connection.
    assert_eq!(
        numbers(
            "symptom-retry-duplicates",
            "produced",
            ["sent", "acknowledged", "failed"]
        ),
        ["154", "136", "0"]
    );
    let [_, again, aborted] = numbers(
        "symptom-reads-aborted",
        "consumed",
        ["delivered", "delivered_again", "aborted"],
    );
    assert_eq!([again, aborted], ["0", "6"]);
}

#[test]
fn a_share_group_has_one_account_for_all_its_consumers() {
    let report = report_of_case("healthy-share-workers");
    let [row] = &report.tables["consumed"][..] else {
        panic!("{:?}", report.tables["consumed"])
    };
    assert_eq!(
        ["delivered", "delivered_again"].map(|column| row[column].to_string()),
        ["84", "1"]
    );
}

fn case(name: &str) -> Vec<Frame> {
    frames(bundled(&format!("{name}.pcap")))
}

fn report_of(frames: &[Frame]) -> Report {
    report_from(&pcap(frames)[..]).expect("the capture should be valid")
}

/// The only problem or warning of a recording. `verdict` says which of the two it must be.
fn only_entry(name: &str, verdict: Verdict) -> Entry {
    let report = report_of(&case(name));
    let entries: Vec<&Entry> = report.problems.iter().chain(&report.warnings).collect();
    assert_eq!((report.verdict, entries.len()), (verdict, 1), "{report}");
    entries[0].clone()
}

/// Asserts that an entry has this cause, and that its symptom is still shown with `fact`.
fn assert_explains(entry: &Entry, rule: &str, certainty: Certainty, fact: &str) {
    assert_eq!(entry.rule, rule, "{entry:?}");
    assert_eq!(entry.cause.as_ref().map(|cause| cause.certainty), Some(certainty));
    assert!(entry.text.contains(fact), "{entry:?}");
}
