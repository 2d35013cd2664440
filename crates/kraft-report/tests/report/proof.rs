//! Tests that the proof of an entry shows its fault.

use expect_test::expect;
use kraft_report::Report;
use kraft_testing::recordings::{alarms, read_capture};

fn report(file: &str) -> Report {
    let capture = read_capture(format!("captures/faults/{file}"));
    kraft_capture::report_from(&capture[..]).expect("a capture")
}

/// The text and the proof of the first problem or warning.
fn proof(file: &str) -> String {
    let report = report(file);
    let entry = alarms(&report).next().expect("the capture has a fault");
    let mut lines = vec![entry.text.to_string()];
    for item in &entry.proof {
        lines.push(format!("{} | {} | {}", item.frame, item.text, item.reason));
    }
    lines.push(entry.proof_filter.clone());
    lines.join("\n")
}

#[test]
fn a_rejoin_loop_counts_and_shows_the_requests_to_leave() {
    expect![[r#"
        Consumer worker-1 left group billing and rejoined it 3 times in 27 s
        130 | LeaveGroup v1 request, group billing | Consumer drops out of its group
        132 | LeaveGroup v1 response | LeaveGroup v1 response
        223 | JoinGroup v5 request, group billing | Likely: Consumer keeps leaving and rejoining, likely because it polls too late
        224 | JoinGroup v5 response | JoinGroup v5 response
        303 | LeaveGroup v1 request, group billing | Consumer drops out of its group
        304 | LeaveGroup v1 response | LeaveGroup v1 response
        frame.number in {130, 132, 223, 303, 304}"#]]
    .assert_eq(&proof("clients-late-poll-librdkafka.pcap"));
}

#[test]
fn a_slow_consumer_shows_its_lag_and_its_pause() {
    expect![[r#"
        Group lagging is falling behind on busy-0: its lag has grown to 333 records. 95 % of the time is spent in the client
        45 | Fetch v18 request | Fetch v18 request
        50 | Fetch v18 response: 36 records of busy | busy-0 has a backlog of 147 from offset 36 on
        64 | Fetch v18 request | Fetch v18 request
        69 | Fetch v18 response: 37 records of busy | busy-0 has a backlog of 326 from offset 73 on
        92 | Fetch v18 request | Fetch v18 request
        93 | Fetch v18 response | The consumer paused for 2.8 s before this Fetch
        frame.number in {45, 50, 64, 69, 93}"#]].assert_eq(&proof("slow-lag.pcap"));
}

#[test]
fn a_stuck_group_shows_two_commits_of_one_offset() {
    expect![[r#"
        Group pill is stuck at offset 3 of pill-0, with at least 64 records waiting: consumer-pill-1 has kept committing this offset for 51 s
        56 | Fetch v18 request | Fetch v18 request
        62 | Fetch v18 response: 67 records of pill | consumer-pill-1 receives records of the affected topic
        67 | OffsetCommit v9 request, group pill | OffsetCommit v9 request, group pill
        68 | OffsetCommit v9 response | The group commits offset 3 of pill-0
        165 | OffsetCommit v9 request, group pill | OffsetCommit v9 request, group pill
        167 | OffsetCommit v9 response | The group still commits offset 3 of pill-0
        frame.number in {62, 67, 68, 165, 167}"#]].assert_eq(&proof("report-poison-pill.pcap"));
}

#[test]
fn a_wrong_address_shows_who_advertises_it() {
    expect![[r#"
        127.0.0.1:9999 refused a connection from 127.0.0.1 (25 times in 10 s)
        8 | Metadata v13 request | Metadata v13 request
        12 | Metadata v13 response | Broker 1 advertises localhost:9999
        17 | TCP: refuses the connection | Connection attempts fail
        124 | Connection attempts fail | Connection attempts fail
        frame.number in {8, 12, 17, 124}"#]]
    .assert_eq(&proof("clients-wrong-address.pcap"));
}

#[test]
fn a_rewind_shows_the_higher_commit_and_the_lower_one() {
    expect![[r#"
        Group thumbnails moved its committed offset for uploads-0 backward repeatedly, so records may be consumed twice
        1551 | Fetch v16 request | Fetch v16 request
        1555 | Fetch v16 response: 1 record of uploads | thumbnails receives records of the affected topic
        1584 | OffsetCommit v9 request, group thumbnails | OffsetCommit v9 request, group thumbnails
        1585 | OffsetCommit v9 response | The group is at offset 111 of uploads-0
        1590 | OffsetCommit v9 request, group thumbnails | OffsetCommit v9 request, group thumbnails
        1591 | OffsetCommit v9 response | The group goes back to offset 102 of uploads-0
        frame.number in {1555, 1584, 1585, 1590, 1591}"#]]
    .assert_eq(&proof("commit-backwards.pcap.zst"));
}

#[test]
fn synchronous_sends_show_as_exchanges_in_a_row() {
    expect![[r#"
        Client shop spent 100 % of its time waiting for round trips that carry few records (over 10 s)
        39 | Produce v10 request: 1 record of events | Produce v10 request: 1 record of events
        40 | Produce v10 response | Earlier Produce v10 response
        323 | Produce v10 request: 1 record of events | Produce v10 request: 1 record of events
        324 | Produce v10 response | Producer sends synchronously, one record at a time
        325 | Produce v10 request: 1 record of events | Produce v10 request: 1 record of events
        326 | Produce v10 response | Producer sends synchronously, one record at a time
        327 | Produce v10 request: 1 record of events | Produce v10 request: 1 record of events
        328 | Produce v10 response | Producer sends synchronously, one record at a time
        329 | Produce v10 request: 1 record of events | Produce v10 request: 1 record of events
        330 | Produce v10 response | Producer sends synchronously, one record at a time
        331 | Produce v10 request: 1 record of events | Produce v10 request: 1 record of events
        332 | Produce v10 response | Producer sends synchronously, one record at a time
        frame.number in {324, 326, 328, 330, 332}"#]]
    .assert_eq(&proof("slow-sync-send.pcap"));
}

#[test]
fn a_growing_lag_has_the_number_of_the_table() {
    let report = report("slow-lag.pcap");
    assert_eq!(report.problems[0].values["to"], report.tables["offsets"][0]["lag"]);
}

#[test]
fn waits_for_a_group_and_behind_a_long_poll_are_no_latency() {
    let report = report("commit-behind-long-poll.pcap.zst");
    let slowest = report.tables["slowest_requests"].iter().take(3);
    let mut lines = Vec::from_iter(slowest.map(|row| format!("{} {}", row["api"], row["latency"])));
    lines.push(format!("broker {}", report.tables["servers"][0]["max_latency"]));
    expect![[r#"
        Fetch 0.051882
        OffsetCommit 0.045372
        Metadata 0.034913
        broker 0.051882"#]]
    .assert_eq(&lines.join("\n"));
}
