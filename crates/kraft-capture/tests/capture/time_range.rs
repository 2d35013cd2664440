//! Tests `Reader::since` and `Reader::until`.

use std::cell::Cell;
use std::io::{self, ErrorKind, Read, Write};
use std::rc::Rc;
use std::time::Duration;

use kraft_capture::{ExtractTarget, NameSearchEvent, Reader, TimeBound, report_from};
use kraft_protocol::util::Timestamp;
use kraft_testing::accidents::substance;
use kraft_testing::capture_writer::End;
use kraft_testing::corpus::bundled;
use kraft_testing::frames::{Frame, frames, pcap};
use kraft_testing::recordings::read_capture;
use kraft_testing::sessions::{Export, Session, TOPIC_ID, batch_of};
use tempfile::NamedTempFile;

fn bound(text: &str) -> TimeBound {
    text.parse().expect("it is a time")
}

fn time_of((time, _): &Frame) -> Timestamp {
    Timestamp(time.as_nanos() as i64)
}

fn saved(bytes: &[u8]) -> NamedTempFile {
    let mut file = NamedTempFile::new().expect("a file can be created");
    file.write_all(bytes).expect("it can be written");
    file
}

/// A topic is named at 0 s. A Fetch request at 10 s gets its response at 20 s, and a Produce request at 30 s at 40 s.
fn slow_session() -> Vec<u8> {
    let pause = |session: &mut Session| session.capture.pause(Duration::from_secs(10));
    let mut session = Session::new();
    session.name_topic("orders");
    pause(&mut session);
    session.request_fetch(TOPIC_ID, 1);
    pause(&mut session);
    let response = session.fetched(TOPIC_ID, batch_of(0, "ab"));
    session.send(End::Server, &response);
    pause(&mut session);
    session.produce(batch_of(0, "c"));
    pause(&mut session);
    session.acknowledge(2);
    session.produce(batch_of(0, "d"));
    session.acknowledge(3);
    session.capture.finish()
}

#[test]
fn the_report_the_baseline_and_an_extract_are_those_of_the_cut_capture() {
    for name in ["report-poison-pill.pcap", "slow-sync-send.pcap"] {
        let all = frames(bundled(name));
        let range = time_of(&all[all.len() / 4])..time_of(&all[all.len() * 3 / 4]);
        let kept = Vec::from_iter(all.iter().filter(|frame| range.contains(&time_of(frame))).cloned());
        let cut = pcap(&kept);
        let whole = saved(&pcap(&all));
        let reader = || Reader::new().file(whole.path()).since(range.start).until(range.end);

        let [report, expected] = [reader().report(), report_from(&cut[..])].map(|report| report.expect("it is valid"));
        assert_eq!(substance(&report), substance(&expected), "{name}");
        assert_eq!(report.capture, expected.capture);

        let baselines =
            [reader(), Reader::new().stream("", &cut[..])].map(|reader| reader.allow_incomplete().baseline());
        let [baseline, expected] = baselines.map(|baseline| baseline.expect("it is valid").lines);
        assert_eq!(baseline, expected);

        let cut = saved(&cut);
        let [written, expected] = [reader(), Reader::new().file(cut.path())].map(|reader| {
            let mut written = Vec::new();
            let extract = reader.keep_payloads().extract(&ExtractTarget::All, &mut written);
            assert_eq!(extract.expect("it is valid").frames as usize, kept.len());
            written
        });
        assert!(written == expected, "{name}");

        let mut written = Vec::new();
        reader()
            .extract(&ExtractTarget::All, &mut written)
            .expect("it is valid");
        let redacted = report_from(&written[..]).expect("it is valid");
        assert_eq!(redacted.capture.messages, report.capture.messages);
    }
}

#[test]
fn the_evidence_has_the_frame_numbers_of_the_whole_file() {
    let path = bundled("clients-wrong-address.pcap");
    let all = frames(&path);
    let report = Reader::new()
        .file(&path)
        .since(time_of(&all[10]))
        .report()
        .expect("it is valid");
    let proof = Vec::from_iter(report.problems.iter().flat_map(|problem| &problem.proof));
    assert!(!proof.is_empty(), "{report}");
    for item in proof {
        assert_eq!(item.time, time_of(&all[item.frame as usize - 1]));
    }
}

#[test]
fn exports_get_names_requests_and_responses_from_outside_of_the_range() {
    let capture = slow_session();
    let file = saved(&capture);
    let sources: [&dyn Fn() -> Reader<'static>; 2] = [&|| Reader::new().file(file.path()), &|| {
        Reader::new().stream("", io::Cursor::new(capture.clone()))
    }];
    for source in sources {
        let reader = || source().since(bound("15s")).until(bound("35s"));
        let export = Export::of(reader().topic("orders"));
        assert_eq!(export.lines(), ["1 b ok", "2 c ok"]);
        assert_eq!(export.not_read, [""; 0]);

        let messages = Vec::from_iter(reader().messages().expect("it is valid"));
        assert_eq!(messages.len(), 2);
        assert!(
            messages[0]
                .request()
                .is_some_and(|request| request.is_request_of("Fetch"))
        );
        assert!(
            messages[1]
                .response()
                .is_some_and(|response| response.is_response_of("Produce"))
        );

        let mut lines = Vec::new();
        let written = reader().write_messages(&[""; 0], &mut lines).expect("it is valid");
        assert_eq!((written.count, written.not_read), (2, vec![]));
        assert!(String::from_utf8_lossy(&lines).contains(r#""api":"Fetch""#));
    }
    let last_seconds = Export::of(Reader::new().file(file.path()).since(bound("-5s")));
    assert_eq!(last_seconds.lines(), ["3 d ok"]);
}

#[test]
fn an_empty_range_is_an_error_with_the_range_of_the_capture() {
    let file = saved(&slow_session());
    let report = Reader::new().file(file.path()).report().expect("it is valid");
    let end = report.capture.end.expect("it has frames").date_time();
    let end = format!(
        "to {} {:02}:{:02}:{:02}",
        end.date(),
        end.hour(),
        end.minute(),
        end.second()
    );
    for (since, until) in [("1h", "2h"), ("21s", "29s"), ("30s", "10s")] {
        let reader = || Reader::new().file(file.path()).since(bound(since)).until(bound(until));
        for error in [
            reader().report().err(),
            reader().records().err(),
            reader().messages().err(),
            reader().write_messages(&[""; 0], io::sink()).err(),
            reader().baseline().err(),
            reader().extract(&ExtractTarget::All, io::sink()).err(),
        ] {
            let error = error.expect("no packet is selected");
            assert_eq!(error.kind(), ErrorKind::InvalidInput);
            assert!(error.to_string().contains(&end), "{error}");
        }
    }
}

#[test]
fn a_stream_ends_with_the_range_and_has_no_end_to_count_from() {
    struct NeverEnding;
    impl Read for NeverEnding {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            panic!("a live capture would block here")
        }
    }
    let capture = slow_session();
    let live = || Reader::new().stream("", capture.chain(NeverEnding));
    assert_eq!(Export::of(live().until(bound("25s"))).lines(), ["1 b ok"]);
    assert_eq!(
        live()
            .until(bound("25s"))
            .report()
            .expect("it is valid")
            .capture
            .messages,
        4
    );
    let error = live().since(bound("-5s")).report().expect_err("the end is unknown");
    assert_eq!(error.kind(), ErrorKind::InvalidInput);
}

#[test]
fn damage_after_the_range_does_not_count() {
    let capture = slow_session();
    let file = saved(&capture[..capture.len() - 5]);
    let is_complete = |until| {
        let report = Reader::new().file(file.path()).until(bound(until)).report();
        report.expect("it is a capture").not_read.is_empty()
    };
    assert_eq!([is_complete("5s"), is_complete("1h")], [true, false]);
}

#[test]
fn a_time_of_day_far_outside_of_a_file_is_an_error_unless_it_has_an_offset() {
    let capture = slow_session();
    let file = saved(&capture);
    let start = report_from(&capture[..]).expect("it is valid").capture.start;
    let at = |minutes: i64, offset: &str| {
        let time = Timestamp(start.expect("it has frames").0 + minutes * 60_000_000_000).date_time();
        bound(&format!("{:02}:{:02}{offset}", time.hour(), time.minute()))
    };
    let reader = || Reader::new().file(file.path());
    for result in [
        reader().since(at(-60, "")).report(),
        reader().until(at(17, "")).report(),
    ] {
        let error = result.expect_err("it may be a local time").to_string();
        assert!(
            error.contains("outside of the capture") && error.contains("UTC"),
            "{error}"
        );
    }
    for near in [
        reader().since(at(-14, "")).until(at(15, "")),
        reader().since(at(-60, "Z")).until(at(300, "+0000")),
    ] {
        assert_eq!(near.report().expect("it is valid").capture.messages, 8);
    }
}

#[test]
fn the_search_for_the_end_reports_its_progress() {
    let file = saved(&slow_session());
    let events = Rc::new(Cell::new(0));
    let counter = Rc::clone(&events);
    let reader = Reader::new().file(file.path()).since(bound("-5s"));
    let reader = reader.on_name_search(move |event| {
        assert!(matches!(event, NameSearchEvent::Progress(_)));
        counter.set(counter.get() + 1);
    });
    reader.start().expect("it is valid");
    assert_eq!(events.get(), 2);
}

/// The rest of a live capture, which must not be needed.
struct Unreachable;

impl Read for Unreachable {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        panic!("the reader waits for more packets");
    }
}

#[test]
fn a_live_capture_ends_although_a_response_was_dropped() {
    let capture = read_capture("tests/captures/dropped-response.pcap.gz");
    let reader = || {
        let live = Reader::new().stream("", capture.chain(Unreachable));
        live.until(bound("32s")).allow_incomplete()
    };
    let records = Vec::from_iter(reader().records().expect("it is valid"));
    let dropped = records
        .iter()
        .find(|record| record.key.as_bytes() == Some(b"order-1-0."));
    assert_eq!(
        dropped.map(|record| record.status),
        Some(kraft_export::RecordStatus::Unacknowledged)
    );
    assert!(reader().messages().expect("it is valid").count() > records.len() / 10);
}
