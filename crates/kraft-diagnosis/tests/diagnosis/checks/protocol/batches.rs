//! Tests `kraft_diagnosis::checks::protocol::batches`.

use std::time::Duration;

use kraft_capture::Reader;
use kraft_diagnosis::ComponentKind;
use kraft_protocol::bytes::Severity;
use kraft_report::{Entry, NotReadReason, Report, Verdict};
use kraft_testing::batches::{batch_with_payload, record};
use kraft_testing::bombs::{Framing, log_batch};
use kraft_testing::capture_writer::End;
use kraft_testing::scenes::protocol::{
    Conversation, after_many_records, assert_only_problem, batch_with_wrong_crc, batch_with_wrong_records, diagnostics,
    produce_request, request, response, valid_batch,
};
use kraft_testing::wire::{from_hex, with_size_prefix};
use kraft_testing::worst_cases::TrafficWriter;

#[test]
fn the_records_of_a_late_batch_are_checked() {
    let report = after_many_records(batch_with_wrong_records()).report();
    assert_only_problem(&report, "invalid_batch_produced", "offset delta");
}

#[test]
fn without_verification_the_checksum_is_checked_but_not_the_records() {
    let report_with = |batch| {
        let capture = std::io::Cursor::new(after_many_records(batch).finish());
        let reader = Reader::new().stream("", capture).no_verify();
        reader.report().expect("it is a capture")
    };
    assert_only_problem(
        &report_with(batch_with_wrong_crc()),
        "invalid_batch_produced",
        "checksum",
    );
    assert_eq!(report_with(batch_with_wrong_records()).verdict, Verdict::Ok);
}

#[test]
fn an_invalid_batch_with_acks_0_is_not_counted_as_produced() {
    let mut conversation = Conversation::new();
    conversation.request(&produce_request(1, 0, valid_batch(1)));
    conversation.request(&produce_request(2, 0, batch_with_wrong_crc()));
    conversation.capture.close(&conversation.connection, End::Server);

    let report = conversation.report();
    assert_only_problem(&report, "invalid_batch_produced", "checksum");
    assert!(report.problems[0].remedy.contains("drops the records"), "{report}");
    assert_eq!(report.capture.records_produced, Some(1));
}

#[test]
fn a_corrupt_batch_explains_the_reader_that_is_stuck_at_it() {
    let mut conversation = Conversation::new();
    for id in 0..40 {
        conversation.request(&fetch_request(id));
        conversation.respond(&fetch_response(id, &batch_with_wrong_crc()));
        conversation.capture.pause(Duration::from_secs(1));
    }

    let report = conversation.report();
    assert_only_problem(
        &report,
        "invalid_batch_fetched",
        "orders-0: the batch at offset 0 has a wrong checksum",
    );
    let related = &report.problems[0].related;
    let is_about_reader = |entry: &Entry| entry.component.kind == ComponentKind::Reader;
    assert!(related.iter().any(is_about_reader), "{report}");
    assert!(!report.warnings.iter().any(is_about_reader), "{report}");
}

#[test]
fn a_cut_batch_is_an_error_in_a_request_but_not_in_a_response() {
    let batch = valid_batch(1);
    let cut = &batch[..batch.len() - 3];
    let in_request = diagnostics(&produce_request(1, -1, cut.to_vec()));
    assert_eq!(in_request, [(Severity::Error, "invalid_batch".to_owned())]);
    let exchange = [fetch_request(1), fetch_response(1, cut)].concat();
    assert!(kraft_capture::decode(&exchange).is_valid());
}

#[test]
fn the_first_batch_is_checked_however_well_it_is_compressed() {
    let report = report_of_fetch(1, &log_batch(1_000_000, 30_000, 30_001), |reader| reader);
    assert!(has_invalid_batch(&report), "{report}");
}

#[test]
fn the_last_batch_of_a_large_response_of_logs_is_checked() {
    const COUNT: i32 = 5000;
    const BATCHES: i64 = 90;
    let at = |number| 1_000_000 + number * i64::from(COUNT);
    let mut records: Vec<u8> = (0..BATCHES)
        .flat_map(|number| log_batch(at(number), COUNT, COUNT))
        .collect();
    records.extend(log_batch(at(BATCHES), COUNT, COUNT + 1));

    for configure in [|reader| reader, Reader::verify] as [fn(Reader<'static>) -> Reader<'static>; 2] {
        let report = report_of_fetch(1, &records, configure);
        assert!(has_invalid_batch(&report) && report.not_read.is_empty(), "{report}");
    }
}

#[test]
fn partitions_share_one_budget_whose_end_only_verify_reports() {
    let compressed = Framing::Zstd.compress(&record(0, &vec![0; 1_000_000]));
    let bomb = batch_with_payload(1_000_000, 4, 1, &compressed);
    let verified = report_of_fetch(100, &bomb, |reader| reader.verify());
    let reasons: Vec<_> = verified
        .not_read
        .iter()
        .map(|entry| (entry.reason, entry.count))
        .collect();
    assert_eq!(reasons, [(NotReadReason::Limit, 1)], "{verified}");
    assert!(report_of_fetch(100, &bomb, |reader| reader).not_read.is_empty());
}

#[test]
fn a_produced_batch_that_is_too_large_to_verify_only_passes_if_a_response_accepts_it() {
    const NOT_LEADER: i16 = 6;
    let not_read_after = |steps: fn(&mut Conversation)| {
        let mut conversation = Conversation::new();
        conversation.produce(1, valid_batch(1), 0);
        steps(&mut conversation);
        let report = conversation.report();
        assert_eq!(report.verdict == Verdict::Ok, report.not_read.is_empty(), "{report}");
        Vec::from_iter(report.not_read.iter().map(|entry| (entry.reason, entry.count)))
    };
    let one_batch = [(NotReadReason::Limit, 1)];

    assert_eq!(not_read_after(|it| it.produce(2, large_batch(), 0)), []);
    let without_acks = not_read_after(|it| it.request(&produce_request(2, 0, large_batch())));
    assert_eq!(without_acks, one_batch);
    let unanswered = not_read_after(|it| it.request(&produce_request(2, 1, large_batch())));
    assert_eq!(unanswered, one_batch);
    assert_eq!(not_read_after(|it| it.produce(2, large_batch(), NOT_LEADER)), one_batch);
    let retried = not_read_after(|it| {
        it.produce(2, large_batch(), NOT_LEADER);
        it.produce(3, large_batch(), 0);
    });
    assert_eq!(retried, []);
    let followed_by_another = not_read_after(|it| {
        it.request(&produce_request(2, 0, large_batch()));
        it.produce(3, valid_batch(3), 0);
    });
    assert_eq!(followed_by_another, one_batch);
}

#[test]
fn without_verification_a_large_batch_needs_no_response() {
    let mut conversation = Conversation::new();
    conversation.request(&produce_request(1, 0, large_batch()));
    let reader = Reader::new().stream("", std::io::Cursor::new(conversation.finish()));
    let report = reader.no_verify().report().expect("it is a capture");
    assert_eq!(report.verdict, Verdict::Ok, "{report}");
}

#[test]
fn checksums_are_still_checked_after_the_budget_is_spent() {
    let empty_records = Framing::Zstd.compress(&record(0, b"").repeat(4000));
    let mut damaged = batch_with_payload(2_000_000, 0, 1, &record(0, b"a"));
    *damaged.last_mut().expect("it has a record") ^= 1;
    let records = [batch_with_payload(1_000_000, 4, 4000, &empty_records), damaged].concat();
    assert!(has_invalid_batch(&report_of_fetch(1, &records, |reader| reader)));
}

/// A batch whose record exceeds the limits of decompression.
fn large_batch() -> Vec<u8> {
    batch_with_payload(0, 4, 1, &Framing::Zstd.compress(&record(0, &vec![0; 20_000_000])))
}

/// Fetch v4 from offset 0 of orders-0.
fn fetch_request(id: i32) -> Vec<u8> {
    let limits = from_hex("ffffffff 000001f4 00000001 00100000 00");
    let topics = from_hex("00000001 0006 6f7264657273 00000001 00000000 0000000000000000 00100000");
    request(1, 4, id, &[limits, topics].concat())
}

/// The response to [`fetch_request`], with a high watermark of 100.
fn fetch_response(id: i32, batches: &[u8]) -> Vec<u8> {
    let topics = from_hex("00000000 00000001 0006 6f7264657273 00000001");
    let partition = from_hex("00000000 0000 0000000000000064 0000000000000064 ffffffff");
    response(id, &[topics, partition, with_size_prefix(batches)].concat())
}

/// The report of one Fetch response with these batches for each partition.
fn report_of_fetch(partitions: usize, records: &[u8], configure: fn(Reader<'static>) -> Reader<'static>) -> Report {
    let capture = TrafficWriter::capture(|traffic| traffic.consume("logs", partitions, records));
    let reader = configure(Reader::new().stream("", std::io::Cursor::new(capture)));
    reader.report().expect("it is a capture")
}

fn has_invalid_batch(report: &Report) -> bool {
    let mut entries = report.problems.iter().flat_map(Entry::with_related);
    entries.any(|entry| entry.rule == "invalid_batch_fetched")
}
