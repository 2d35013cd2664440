//! Tests the rows of rebalances, on recordings in which the consumers have logged their own assignments.

use std::collections::BTreeMap;
use std::time::Duration;

use kraft_capture::report_from;
use kraft_report::{Cell, Cells};
use kraft_testing::corpus::bundled;
use kraft_testing::frames::{Frame, frames, pcap};

/// The partitions of each member, by client id: `orders-0`.
type Assignment = BTreeMap<String, Vec<String>>;

fn recording(protocol: &str) -> Vec<Frame> {
    frames(bundled(&format!("rebalance-{protocol}.pcap")))
}

fn rebalances(frames: &[Frame]) -> Vec<Cells> {
    let mut report = report_from(&pcap(frames)[..]).expect("it is a capture");
    report.tables.remove("rebalances").expect("the table exists")
}

fn column(rows: &[Cells], key: &str) -> Vec<String> {
    let text = |row: &Cells| match &row[key] {
        Cell::Float(seconds) => format!("{seconds:.3} s"),
        cell => cell.to_string(),
    };
    rows.iter().map(text).collect()
}

fn assignment_of(row: &Cells) -> Assignment {
    let mut assignment = Assignment::new();
    for member in row["assignment"].items() {
        let partitions = assignment.entry(member["client"].to_string()).or_default();
        for topic in member["assignment"].items() {
            let indexes = topic["partitions"].items().iter();
            partitions.extend(indexes.map(|index| format!("{}-{index}", topic["topic"])));
        }
    }
    assignment
}

#[test]
fn each_generation_has_the_assignment_that_the_consumers_have_logged() {
    for protocol in ["classic", "cooperative", "848"] {
        let log = std::fs::read(bundled(&format!("rebalance-{protocol}.assignments.json"))).expect("it exists");
        let logged: BTreeMap<String, Assignment> = serde_json::from_slice(&log).expect("it is JSON");
        let rows = rebalances(&recording(protocol));
        let assignments = rows.iter().map(assignment_of);
        let shown: Vec<_> = column(&rows, "generation").into_iter().zip(assignments).collect();
        assert_eq!(shown, Vec::from_iter(logged), "{protocol}");
    }
}

#[test]
fn a_rebalance_names_the_member_that_has_joined_or_left() {
    for protocol in ["classic", "848"] {
        assert_eq!(
            column(&rebalances(&recording(protocol)), "trigger"),
            ["ann joined", "bob-rd joined", "cyd joined", "ann left", "bob-rd left"]
        );
    }
}

#[test]
fn a_cooperative_rebalance_has_a_second_round_after_the_revocation() {
    let rows = rebalances(&recording("cooperative"));
    assert_eq!(
        column(&rows[1..3], "trigger"),
        ["bob-rd joined", "ann revoked partitions"]
    );
    assert_eq!(column(&rows[1..3], "start"), ["5.211 s", "6.227 s"]);
    assert_eq!(column(&rows[1..3], "duration"), ["1.014 s", "1.033 s"]);
}

#[test]
fn a_rebalance_that_is_under_way_has_no_duration() {
    // Frame 189 tells ann to join again.
    let rows = rebalances(&recording("cooperative")[..189]);
    assert_eq!(column(&rows, "trigger"), ["ann joined", "bob-rd joined"]);
    for key in ["generation", "duration", "assignment"] {
        assert_eq!(rows[1][key], Cell::Unknown, "{key}");
    }

    // By frame 183, only bob-rd has reached epoch 2.
    let rows = rebalances(&recording("848")[..183]);
    assert_eq!(column(&rows, "duration"), ["0.038 s", ""]);
}

#[test]
fn a_request_to_join_is_not_yet_a_rebalance() {
    // Frame 185 is the JoinGroup request of bob-rd.
    assert_eq!(rebalances(&recording("cooperative")[..185]).len(), 1);
}

#[test]
fn the_generation_at_the_start_of_a_capture_is_not_a_rebalance() {
    for protocol in ["cooperative", "848"] {
        let mut frames = recording(protocol);
        let start = frames[0].0 + Duration::from_secs(3);
        frames.retain(|frame| frame.0 >= start);
        assert_eq!(rebalances(&frames)[0]["generation"], 2, "{protocol}");
    }
}

#[test]
fn a_rebalance_goes_on_if_the_last_member_leaves_while_a_new_one_waits() {
    let rows = rebalances(&frames("captures/faults/clients-late-poll.pcap"));
    assert_eq!(column(&rows, "generation"), ["1", "2", "3", "4"]);
    assert_eq!(rows[1]["trigger"], "worker-1 joined");
    assert_eq!(column(&rows[1..2], "duration"), ["1.527 s"]);
}

#[test]
fn a_rebalance_starts_at_the_request_to_join_even_if_the_member_gives_up() {
    let rows = rebalances(&frames("captures/faults/lookalike-gives-up-before-join.pcap"));
    let first = rows.iter().position(|row| row["group"] == "import");
    assert_eq!(column(&rows, "start")[first.expect("the group has a row")], "0.440 s");
}

#[test]
fn a_member_does_not_own_a_partition_that_it_fetches_after_losing_it() {
    let file = kraft_testing::files::in_repository("captures/verdicts/owner-after-rebalance.pcap.zst");
    let report = kraft_capture::report(file).expect("the capture is bundled");
    let rows = serde_json::json!(report.tables["offsets"]);
    assert_eq!(rows[0]["partition"], "stock-0");
    assert!(rows[0]["owner"].is_null(), "{rows}");
    assert_eq!(rows[1]["owner"], "warehouse-1");
}
