//! Tests how a report shows the ledger: its line, its table and its updates.

use kraft_capture::{ExtractTarget, Reader};
use kraft_report::Report;
use kraft_testing::corpus::bundled;
use kraft_testing::extracts::extract;
use kraft_testing::recordings::report_of_recording;
use kraft_testing::reports::{cells, rows};
use kraft_testing::scenes::ledger::{Shop, TOO_FEW_REPLICAS};

use super::updates::follow;

fn ledger_line(report: &Report) -> String {
    report.to_string().lines().nth(2).unwrap_or_default().to_owned()
}

#[test]
fn the_first_lines_say_what_was_counted() {
    let mut shop = Shop::default();
    shop.send(0, &vec!["a"; 1200]).acknowledge(0);
    assert_eq!(ledger_line(&shop.report()), "1,200 records produced: all acknowledged.");

    shop.send(1, &["b"])
        .reject(TOO_FEW_REPLICAS)
        .go_on(1200)
        .send(30_000, &["c", "d"]);
    assert_eq!(
        ledger_line(&shop.report()),
        "1,208 records sent: 1,205 acknowledged, 1 lost, 2 with an unknown outcome."
    );
}

#[test]
fn the_table_has_a_row_for_each_partition_and_for_each_group_that_reads_it() {
    let report = report_of_recording("skips-on-restart");
    let keys = ["partition", "group", "sent", "delivered", "skipped", "entry"];
    let row = |row: &kraft_report::Cells| keys.map(|key| row[key].to_string()).join(" ");
    let mut last = Vec::from_iter(report.tables["ledger"].iter().map(row));
    last.retain(|row| row.starts_with("signups-2"));
    assert_eq!(last.len(), 2, "{last:?}");
    assert!(
        last[1].starts_with("signups-2 signups-mail") && last[1].ends_with("10 Warning 1"),
        "{last:?}"
    );
}

#[test]
fn a_filter_selects_topics_with_all_their_records() {
    let mut shop = Shop::running();
    shop.send(1, &["a"]).reject(TOO_FEW_REPLICAS).go_on(10);
    let table = |last_frame| {
        let rows = rows(&shop.scenario, "ledger", |frame| frame <= last_frame);
        cells(&rows, &["Partition", "Sent", "Acked", "Lost"])
    };
    assert_eq!(table(4), ["orders-0 | 7 | 6 | 1"]);
    assert!(table(0).is_empty());
}

#[test]
fn a_remainder_is_an_update_even_if_it_is_a_warning_or_a_consequence() {
    for (name, rule) in [("both-assign", "read_twice"), ("written-again", "records_duplicated")] {
        let (updates, _) = follow(&bundled(&format!("{name}.pcap.zst")), 20);
        let opened = updates
            .iter()
            .filter(|update| !update.is_closed && update.problem.rule == rule);
        assert_eq!(Vec::from_iter(opened.map(|update| update.is_warning)), [true], "{name}");
    }
}

#[test]
fn without_content_no_record_is_accused_in_vain() {
    for name in [
        "retries-used-up",
        "not-sent-again",
        "written-again",
        "split-for-segment",
        "offsets-reused",
    ] {
        let path = bundled(&format!("{name}.pcap.zst"));
        let counts = |report: Report| report.capture.ledger.expect("the report has no filter");
        let whole = counts(report_of_recording(name));
        let (_, _, of_extract) = extract(&path, &ExtractTarget::All);
        let unverified = Reader::new().file(&path).no_verify().report();
        for blind in [of_extract, unverified.expect("the capture should be readable")].map(counts) {
            assert!(
                blind.lost <= whole.lost && blind.duplicated <= whole.duplicated,
                "{name}: {blind:?}"
            );
            assert!(blind.lost + blind.unknown >= whole.lost, "{name}: {blind:?}");
        }
    }
}
