//! Tests that the memory for a capture does not grow with its length.

use std::io::{self, Read};
use std::time::Duration;

use kraft_capture::{ReadStep, Reader, report_from};
use kraft_protocol::util::limits;
use kraft_report::{Narrowing, NotReadReason, Report, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, Connection, End};
use kraft_testing::encapsulation::{fragments, gre};
use kraft_testing::frames::pcap;
use kraft_testing::produce_v3::{request, response};
use kraft_testing::{crowds, produce};

/// A capture that is generated round by round while it is read.
struct GeneratedCapture<F> {
    writer: CaptureWriter,
    rounds: std::ops::Range<u32>,
    round: F,
    bytes: io::Cursor<Vec<u8>>,
}

impl<F: FnMut(&mut CaptureWriter, u32)> Read for GeneratedCapture<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.bytes.position() == self.bytes.get_ref().len() as u64 {
            for number in self.rounds.by_ref().take(10) {
                (self.round)(&mut self.writer, number);
            }
            self.bytes = io::Cursor::new(self.writer.take());
        }
        self.bytes.read(buffer)
    }
}

/// The report of a capture, and the peak memory of producing it, in MB.
fn measure(capture: impl Read) -> (Report, u64) {
    let mut report = None;
    let allocations = allocation_counter::measure(|| report = report_from(capture).ok());
    (
        report.expect("the capture should be valid"),
        allocations.bytes_max >> 20,
    )
}

fn measure_rounds(rounds: u32, round: impl FnMut(&mut CaptureWriter, u32)) -> (Report, u64) {
    measure(GeneratedCapture {
        writer: CaptureWriter::new(),
        rounds: 0..rounds,
        round,
        bytes: io::Cursor::default(),
    })
}

#[test]
fn exporting_records_takes_little_memory_even_without_responses() {
    const REQUESTS: u32 = 3000;
    let mut connection = Connection::midstream(40_000, 9092);
    let capture = GeneratedCapture {
        writer: CaptureWriter::new(),
        rounds: 0..REQUESTS,
        round: |capture: &mut CaptureWriter, id| {
            capture.send(
                &mut connection,
                End::Client,
                &produce::request(9, id as i32, "app", 60_000),
            );
        },
        bytes: io::Cursor::default(),
    };
    let mut count = 0;
    let allocations = allocation_counter::measure(|| {
        let records = Reader::new().stream("", capture).allow_incomplete().records();
        count = records.expect("the capture should be valid").count();
    });
    assert_eq!(count, REQUESTS as usize);
    assert!(allocations.bytes_max >> 20 < 80, "{allocations:?}");
}

#[test]
#[ignore = "slow"]
fn a_million_messages_with_an_intermittent_problem_take_little_memory() {
    const DENIED: u8 = 29;
    let mut connection = Connection::midstream(40_000, 9092);
    let (report, megabytes) = measure_rounds(500_000, |capture, id| {
        capture.send(&mut connection, End::Client, &request(id));
        capture.send(
            &mut connection,
            End::Server,
            &response(id, if id % 2 == 1 { DENIED } else { 0 }),
        );
    });
    assert_eq!(
        (report.capture.messages, &*report.problems[0].rule),
        (1_000_000, "access_denied")
    );
    assert!(megabytes < 24, "{megabytes} MB");
}

#[test]
#[ignore = "slow"]
fn closed_connections_are_evicted_silently() {
    let (report, megabytes) = measure_rounds(200_000, |capture, number| {
        let mut connection = capture.open(
            20_000 + (number % 40_000) as u16,
            9092 + 10_000 * (number / 40_000) as u16,
        );
        capture.send(&mut connection, End::Client, &request(1));
        capture.send(&mut connection, End::Server, &response(1, 0));
        capture.close(&connection, End::Client);
    });
    assert_eq!(
        (report.capture.messages, report.not_read.len()),
        (400_000, 0),
        "{report}"
    );
    assert!(report.problems.is_empty(), "{report}");
    assert!(
        report
            .warnings
            .iter()
            .all(|entry| entry.rule == "connection_per_message"),
        "{report}"
    );
    assert!(report.warnings.iter().any(|entry| entry.first_frame < 20), "{report}");
    assert!(megabytes < 64, "{megabytes} MB");
}

#[test]
#[ignore = "slow"]
fn idle_connections_beyond_the_limit_still_count_as_open_and_spare_a_pending_request() {
    const CONNECTIONS: u32 = limits::CONNECTIONS as u32 + 40_000;
    let (report, _) = measure_rounds(CONNECTIONS, |capture, number| {
        let server_port = if number == 0 {
            9092
        } else {
            19_092 + (number / 40_000) as u16
        };
        let mut connection = capture.open(20_000 + (number % 40_000) as u16, server_port);
        capture.send(&mut connection, End::Client, &request(1));
        capture.send(&mut connection, End::Server, &response(1, 0));
        if number == 0 {
            capture.send(&mut connection, End::Client, &request(2));
        }
        capture.pause(Duration::from_millis(100));
    });
    let problem = &report.problems[0];
    assert_eq!(
        (&*problem.rule, problem.first_frame, report.not_read.len()),
        ("no_response", 6, 0)
    );
    let max_open: i64 = report.tables["clients"][0]["max_open"]
        .to_string()
        .parse()
        .expect("it is counted");
    assert!(max_open > i64::from(CONNECTIONS) * 99 / 100, "{max_open}");
}

#[test]
#[ignore = "slow"]
fn the_number_of_pending_requests_is_limited() {
    let mut connection = Connection::midstream(40_000, 9092);
    let (report, megabytes) = measure_rounds(600_000, |capture, id| {
        capture.send(&mut connection, End::Client, &request(id));
        if id == 0 {
            capture.send(&mut connection, End::Server, &response(id, 0));
        }
    });
    assert_eq!(
        (report.not_read[0].reason, report.problems[0].first_frame),
        (NotReadReason::Limit, 3),
        "{report}"
    );
    assert!(megabytes < 64, "{megabytes} MB");
}

/// The report and the memory for requests of 9 MB that are all in transit at the same time.
fn measure_overlapping(count: u32) -> (Report, u64) {
    const SEGMENT: usize = 60_000;
    const SEGMENTS: u32 = 150;
    let mut connections = Vec::new();
    let mut first = [&(SEGMENT as u32 * SEGMENTS - 4).to_be_bytes(), &request(1)[4..]].concat();
    first.resize(SEGMENT, 0);
    measure_rounds(count * SEGMENTS, |capture, number| {
        if number < count {
            connections.push(capture.open(40_000 + number as u16, 9092));
        }
        let bytes = if number < count { &first[..] } else { &[0; SEGMENT] };
        capture.send(&mut connections[(number % count) as usize], End::Client, bytes);
    })
}

#[test]
#[ignore = "slow"]
fn a_gigabyte_of_messages_in_transit_is_read_whole() {
    let (report, megabytes) = measure_overlapping(112);
    assert_eq!(report.capture.messages, 112);
    assert!(
        report.not_read.iter().all(|entry| entry.reason != NotReadReason::Limit),
        "{report}"
    );
    assert!(megabytes < 2000, "{megabytes} MB");
}

/// This test needs more than 2 GB of memory.
mod exhaustive {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn further_messages_in_transit_are_evicted_and_the_report_says_so() {
        let (report, megabytes) = measure_overlapping(400);
        assert_eq!(
            (report.capture.messages, report.not_read[0].reason),
            (400, NotReadReason::Limit)
        );
        assert!(megabytes < 2500, "{megabytes} MB for 3,600 MB of messages");
    }
}

#[test]
fn fragments_that_never_complete_take_little_memory_and_are_reported() {
    const DATAGRAMS: u16 = 5000;
    let large = fragments(&gre(&[&[0; 65_000]]), 64_992, 0);
    let mut frames = Vec::new();
    for id in 0..DATAGRAMS {
        let mut last_fragment = large[1].clone();
        last_fragment[18..20].copy_from_slice(&id.to_be_bytes());
        frames.push((Duration::ZERO, last_fragment));
    }
    let (report, megabytes) = measure(&pcap(&frames)[..]);
    // The first four may have begun before the capture.
    assert_eq!(
        (report.not_read[0].reason, report.not_read[0].count),
        (NotReadReason::PacketsMissing, u64::from(DATAGRAMS) - 4)
    );
    assert!(megabytes < 24, "{megabytes} MB");
}

#[test]
#[ignore = "slow"]
fn short_lived_clients_take_little_memory() {
    let (report, megabytes) = measure_rounds(20_000, |capture, number| {
        let steps = [crowds::produce("events", 1, 0)];
        crowds::run_job(capture, number as u16, &format!("job-{number}-x"), &steps);
    });
    assert_eq!(
        (report.verdict, report.capture.clients),
        (Verdict::Ok, 20_000),
        "{report}"
    );
    assert!(megabytes < 56, "{megabytes} MB");
}

#[test]
#[ignore = "slow"]
fn a_broker_with_5_000_connections_and_50_000_partitions_is_read_completely() {
    let (report, megabytes) = measure_rounds(1_700, |capture, number| {
        let name = format!("app-{number}");
        let steps = [
            ("exporter", crowds::offset_fetch(&name, &name, 30)),
            (&name, crowds::produce(&name, 30, 0)),
            (&name, crowds::fetch(&name, 30)),
        ];
        for (port, (client, step)) in (20_000 + 3 * number as u16..).zip(steps) {
            let mut connection = capture.open(port, 9092);
            crowds::exchange(capture, &mut connection, client, &step);
        }
    });
    assert_eq!(report.verdict, Verdict::Ok, "{report}");
    for table in ["produced", "consumed", "offsets"] {
        assert_eq!(
            report.tables[table].len() as u64 + report.rows_omitted[table],
            51_000,
            "{table}"
        );
    }
    assert!(megabytes < 200, "{megabytes} MB");
}

#[test]
#[ignore = "slow"]
fn more_groups_than_a_table_shows_are_judged_and_can_be_selected() {
    const GROUPS: u16 = 12_000;
    let mut capture = CaptureWriter::new();
    for number in 0..GROUPS {
        let name = format!("app-{number}");
        let partitions = if number == GROUPS - 2 { 3 } else { 1 };
        let mut connection = capture.open(20_000 + number, 9092);
        for step in [
            crowds::offset_fetch(&name, &name, 1),
            crowds::produce(&name, partitions, 0),
        ] {
            crowds::exchange(&mut capture, &mut connection, &name, &step);
        }
    }
    let capture = capture.finish();
    let mut reader = Reader::new().stream("", &capture[..]).start().expect("it is a capture");
    while reader.step() != ReadStep::End {}

    let whole = reader.narrowed_report(&Narrowing::default()).expect("nothing is named");
    assert_eq!(whole.verdict, Verdict::Ok, "{whole}");
    for (table, column) in [("clients", "client"), ("topics", "topic"), ("producers", "topic")] {
        assert_eq!(whole.rows_omitted[table], 1000, "{table}");
        assert_eq!(whole.tables[table][0][column], "app-11998", "the busiest row stays");
    }

    let last = || vec!["app-11999".to_owned()];
    let all = Narrowing::default;
    let mut narrowings = [all(), all(), all()];
    narrowings[0].clients = last();
    narrowings[1].groups = last();
    narrowings[2].topics = last();
    let tables = [["clients", "producers"], ["groups", "offsets"], ["topics", "producers"]];
    for (narrowing, tables) in narrowings.iter().zip(tables) {
        let report = reader.narrowed_report(narrowing).expect("the name is in the capture");
        for table in tables {
            assert_eq!(report.tables[table].len(), 1, "{table} for {narrowing:?}");
        }
        assert!(report.rows_omitted.is_empty(), "{:?}", report.rows_omitted);
    }
}

#[test]
#[ignore = "slow"]
fn a_selection_finds_a_client_that_has_left_long_ago() {
    let mut capture = CaptureWriter::new();
    for number in 0..2 * limits::DEPARTED as u16 {
        let name = format!("job-{number}");
        crowds::run_job(&mut capture, number, &name, &[crowds::produce("t", 1, 0)]);
    }
    let capture = capture.finish();
    let reader = || Reader::new().stream("", &capture[..]);
    let has_first = |report: Report| report.tables["producers"].iter().any(|row| row["client"] == "job-0");
    assert!(!has_first(reader().report().expect("it is a capture")));

    let narrowing = Narrowing {
        clients: vec!["job-0".to_owned()],
        ..Narrowing::default()
    };
    assert!(has_first(
        reader().narrowed_report(&narrowing).expect("it is a capture")
    ));
}
