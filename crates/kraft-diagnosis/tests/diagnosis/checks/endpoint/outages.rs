//! Tests what the report says about the end of an outage.

use std::time::Duration;

use kraft_diagnosis::EntryState;
use kraft_report::{Report, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::produce_v3::{request, response};
use kraft_testing::recordings::{alarms, only_alarm, report_of_written};

const FIRST_CLIENT: [u8; 2] = [1, 2];
const SECOND_CLIENT: [u8; 2] = [3, 2];
const PORT: u16 = 9092;
const OTHER_PORT: u16 = 9094;
const SECOND: Duration = Duration::from_secs(1);

/// Opens a connection, produces once a second, and closes it.
fn produce(writer: &mut CaptureWriter, hosts: [u8; 2], (client, server): (u16, u16), seconds: u32) {
    let mut connection = writer.open_between(hosts, client, server);
    for id in 0..seconds {
        writer.send(&mut connection, End::Client, &request(id));
        writer.send(&mut connection, End::Server, &response(id, 0));
        // The ACK shows that the round trip is short.
        writer.send(&mut connection, End::Client, &[]);
        writer.pause(SECOND);
    }
    writer.close(&connection, End::Client);
    writer.close(&connection, End::Server);
}

/// The clients have produced, and are then refused for 40 s.
fn outage_of(clients: &[[u8; 2]]) -> CaptureWriter {
    let mut writer = CaptureWriter::new();
    for hosts in clients {
        produce(&mut writer, *hosts, (39_000, PORT), 2);
    }
    for port in 40_000..40_040 {
        for hosts in clients {
            writer.refuse_between(*hosts, port, PORT);
        }
        writer.pause(SECOND);
    }
    writer
}

fn is_any_ongoing(report: &Report) -> bool {
    alarms(report).any(|entry| entry.ongoing)
}

#[test]
fn an_outage_of_several_hosts_ends_when_one_of_them_gets_through() {
    let mut shared = outage_of(&[FIRST_CLIENT, SECOND_CLIENT]);
    produce(&mut shared, SECOND_CLIENT, (41_000, PORT), 5);
    let report = report_of_written(shared);
    assert!(!is_any_ongoing(&report), "{report}");

    let mut noticed_late = outage_of(&[FIRST_CLIENT]);
    for hosts in [SECOND_CLIENT, FIRST_CLIENT] {
        noticed_late.refuse_between(hosts, 40_040, PORT);
    }
    produce(&mut noticed_late, SECOND_CLIENT, (41_000, PORT), 5);
    let report = report_of_written(noticed_late);
    assert!(!is_any_ongoing(&report), "{report}");

    // A firewall may block a single host.
    let mut single = outage_of(&[FIRST_CLIENT]);
    produce(&mut single, SECOND_CLIENT, (41_000, PORT), 5);
    let report = report_of_written(single);
    assert!(is_any_ongoing(&report), "{report}");

    // A later failure of the other host does not end that.
    let mut later = outage_of(&[FIRST_CLIENT]);
    later.refuse_between(SECOND_CLIENT, 40_000, PORT);
    produce(&mut later, SECOND_CLIENT, (41_000, PORT), 5);
    let report = report_of_written(later);
    assert!(is_any_ongoing(&report), "{report}");
}

#[test]
fn an_outage_goes_on_after_its_clients_have_left_until_the_server_is_back() {
    for (server, verdict, state) in [
        (OTHER_PORT, Verdict::Problems, EntryState::Ongoing),
        (PORT, Verdict::Warnings, EntryState::Ended),
    ] {
        let mut writer = outage_of(&[FIRST_CLIENT]);
        produce(&mut writer, FIRST_CLIENT, (41_000, server), 90);
        let report = report_of_written(writer);
        assert_eq!(
            (report.verdict, only_alarm(&report).state),
            (verdict, state),
            "{report}"
        );
    }
}

#[test]
fn a_server_that_is_down_for_some_seconds_each_minute_is_a_warning() {
    let mut writer = CaptureWriter::new();
    produce(&mut writer, FIRST_CLIENT, (39_000, PORT), 2);
    for first_port in (40_000..40_050).step_by(10) {
        for port in first_port..first_port + 8 {
            writer.refuse_between(FIRST_CLIENT, port, PORT);
            writer.pause(SECOND);
        }
        produce(&mut writer, FIRST_CLIENT, (first_port + 9, PORT), 52);
    }
    let report = report_of_written(writer);
    let entry = only_alarm(&report);
    assert_eq!(
        (report.verdict, entry.periods.len(), entry.count),
        (Verdict::Warnings, 5, Some(40)),
        "{report}"
    );
}

#[test]
fn refused_connections_are_not_counted_as_unanswered() {
    let mut writer = CaptureWriter::new();
    for port in [40_000, 40_001] {
        writer.refuse(port, PORT);
        writer.pause(SECOND);
    }
    for _ in 0..3 {
        writer.syn_between(FIRST_CLIENT, 41_000, PORT);
        writer.pause(SECOND);
    }
    assert_eq!(
        &*only_alarm(&report_of_written(writer)).text,
        "10.20.0.1 failed to connect to 10.20.0.2:9092 (4 times in 4 s): it got an error (RST or ICMP) or no response"
    );
}

#[test]
fn an_abandoned_request_fades_if_its_server_has_worked_since() {
    let verdict_after = |seconds, server| {
        let mut writer = CaptureWriter::new();
        let mut hanging = writer.open_between(FIRST_CLIENT, 40_000, PORT);
        writer.send(&mut hanging, End::Client, &request(1));
        writer.send(&mut hanging, End::Server, &response(1, 0));
        writer.send(&mut hanging, End::Client, &request(2));
        writer.pause(15 * SECOND);
        writer.close(&hanging, End::Client);
        produce(&mut writer, SECOND_CLIENT, (41_000, server), seconds);
        report_of_written(writer).verdict
    };
    let expected = [Verdict::Problems, Verdict::Warnings, Verdict::Ok];
    assert_eq!([5, 40, 70].map(|seconds| verdict_after(seconds, PORT)), expected);
    assert_eq!(verdict_after(70, OTHER_PORT), Verdict::Problems);
}
