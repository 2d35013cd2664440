//! Tests `kraft_diagnosis::checks::request::lost`.

use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use kraft_net::Side;
use kraft_report::{Report, Verdict};
use kraft_testing::batches::{batch_at_time, record};
use kraft_testing::recordings::{only_alarm, report_of_file, report_of_recording};
use kraft_testing::reports::report;
use kraft_testing::scenario::{ConnectionHandle, HOST_1, Scenario};
use kraft_testing::scenes::clients::{produce_request, produce_response};

const TOO_LARGE: i16 = 10;
const NOT_ENOUGH_REPLICAS: i16 = 19;
const NOT_AUTHORIZED: i16 = 29;
const OUT_OF_ORDER: i16 = 45;
const INVALID_RECORD: i16 = 87;

/// The producer `shop`, with one connection to the leader of `orders-0`.
struct Producer {
    scenario: Scenario,
    connection: ConnectionHandle,
    /// The timestamp from which those of its records count.
    start_ms: i64,
    next_offset: i64,
}

impl Producer {
    fn new(software: &'static str) -> Producer {
        let mut scenario = Scenario::new();
        scenario.client_id = "shop";
        let connection = scenario.connect(HOST_1);
        let request = ApiVersionsRequest::default()
            .with_client_software_name(software.into())
            .with_client_software_version("1".into());
        scenario.request(connection, 3, &request);
        scenario.respond(connection, &ApiVersionsResponse::default().with_api_keys(Vec::new()));
        Producer {
            start_ms: scenario.time_ms(),
            scenario,
            connection,
            next_offset: 0,
        }
    }

    fn java() -> Producer {
        Producer::new("apache-kafka-java")
    }

    /// Sends a batch whose records have these sizes, and were created in the millisecond `created`. It gets `error`. Records
    /// have equal content if they have the same size and millisecond.
    fn send(&mut self, created: i64, sizes: &[usize], error: i16) -> &mut Producer {
        let records = (0..)
            .zip(sizes)
            .flat_map(|(index, size)| record(index, format!("{created:size$}").as_bytes()));
        let batch = batch_at_time(
            self.start_ms + created,
            0,
            0,
            sizes.len() as i32,
            &Vec::from_iter(records),
        );
        let mut request = produce_request();
        request.topic_data[0].partition_data[0].records = Some(batch.into());
        self.scenario.request(self.connection, 9, &request);
        let mut response = produce_response(error, None);
        if error == 0 {
            response.responses[0].partition_responses[0].base_offset = self.next_offset;
            self.next_offset += sizes.len() as i64;
        }
        self.scenario.respond(self.connection, &response);
        self
    }

    /// The report after a later record has been accepted, when any retry is overdue.
    fn report_after_success(&mut self) -> Report {
        self.scenario.pause(15_000);
        self.send(15_000, &[7], 0);
        report(&self.scenario)
    }
}

fn seen(records: &str, error: &str) -> String {
    format!(
        "The broker rejected {records} from shop for topic orders with {error}, and the capture shows no retry. The loss is \
         in orders-0. The producer was told, so the application may have handled it"
    )
}

#[test]
fn rejected_records_stay_a_problem_although_others_are_accepted() {
    let report = report_of_recording("limit-lowered");
    let entry = only_alarm(&report);
    assert_eq!(
        (report.verdict, &*entry.rule, &*entry.symptom),
        (Verdict::Problems, "records_rejected", "requests_rejected")
    );
    assert_eq!(
        entry.text.text,
        "The broker rejected 32 records from basket for topic carts with MESSAGE_TOO_LARGE (10), and the capture shows \
         no retry. The loss is in carts-0. The producer was told, so the application may have handled it"
    );
    assert_eq!(
        (entry.count, &entry.errors[..], entry.damage),
        (Some(32), &[10][..], true)
    );

    assert_eq!(
        report_of_file("clients-record-without-key.pcap").problems[0].errors,
        [87]
    );
    assert_eq!(report_of_file("seventeenth.pcap").problems[0].rule, "records_rejected");
    assert_eq!(report_of_recording("rejected-beside-same-id").problems[0].errors, [10]);
}

#[test]
fn another_batch_of_the_same_millisecond_is_no_resend() {
    for sizes in [&[5000][..], &[10, 5000], &[10, 5000, 10]] {
        let mut producer = Producer::java();
        producer.send(0, sizes, TOO_LARGE);
        for _ in 0..3 {
            producer.send(0, &[11], 0);
        }
        let records = if sizes.len() == 1 {
            "1 record".to_owned()
        } else {
            format!("{} records", sizes.len())
        };
        assert_eq!(
            only_alarm(&producer.report_after_success()).text.text,
            seen(&records, "MESSAGE_TOO_LARGE (10)")
        );
    }
}

#[test]
fn the_same_batch_that_is_accepted_later_is_not_lost() {
    let mut producer = Producer::java();
    producer.send(0, &[10], NOT_AUTHORIZED).send(0, &[10], 0);
    assert_eq!(producer.report_after_success().verdict, Verdict::Ok);
}

#[test]
fn only_the_part_of_a_split_batch_that_is_rejected_again_is_lost() {
    let split = |last_error| {
        let mut producer = Producer::java();
        producer.send(0, &[900, 900, 900, 900], TOO_LARGE);
        producer.send(0, &[900, 900], 0).send(0, &[900, 900], TOO_LARGE);
        producer.send(0, &[900], 0).send(0, &[900], last_error);
        producer.report_after_success()
    };
    assert_eq!(split(0).verdict, Verdict::Ok);
    let report = split(TOO_LARGE);
    assert_eq!(
        only_alarm(&report).text.text,
        seen("1 record", "MESSAGE_TOO_LARGE (10)")
    );
    assert_eq!(only_alarm(&report).count, Some(1));
}

#[test]
fn the_parts_of_several_batches_may_come_in_any_order() {
    let mut producer = Producer::java();
    producer.send(1, &[900, 900], TOO_LARGE).send(2, &[900, 900], TOO_LARGE);
    for created in [2, 1, 2, 1] {
        producer.send(created, &[900], 0);
    }
    assert_eq!(producer.report_after_success().verdict, Verdict::Ok);
}

#[test]
fn a_batch_may_still_be_split_at_the_end_unless_its_producer_has_left() {
    let mut producer = Producer::java();
    producer.send(0, &[900, 900], TOO_LARGE).send(1, &[10], 0);
    assert_eq!(report(&producer.scenario).verdict, Verdict::Ok);
    producer.scenario.close(producer.connection, Side::A);
    assert_eq!(report(&producer.scenario).verdict, Verdict::Problems);
}

#[test]
fn a_batch_out_of_sequence_is_only_lost_if_it_is_not_retried() {
    let verdict_after = |created| {
        let mut producer = Producer::java();
        producer.send(0, &[10], OUT_OF_ORDER).send(created, &[10], 0);
        producer.report_after_success().verdict
    };
    assert_eq!([0, 1].map(verdict_after), [Verdict::Ok, Verdict::Problems]);
}

#[test]
fn a_retriable_error_without_a_retry_is_a_problem_with_any_library() {
    let report_after = |software, errors: &[(i64, i16)]| {
        let mut producer = Producer::new(software);
        for &(created, error) in errors {
            producer.send(created, &[10], error);
        }
        producer.report_after_success()
    };
    for software in ["librdkafka", "sarama", "homemade"] {
        let given_up = report_after(software, &[(0, NOT_ENOUGH_REPLICAS), (0, NOT_ENOUGH_REPLICAS), (1, 0)]);
        let entry = only_alarm(&given_up);
        assert_eq!(
            (given_up.verdict, &*entry.rule, &*entry.symptom),
            (Verdict::Problems, "not_enough_replicas", "requests_retried")
        );
        assert_eq!(entry.text.text, seen("1 record", "NOT_ENOUGH_REPLICAS (19)"));

        let retried = report_after(software, &[(0, NOT_ENOUGH_REPLICAS), (1, 0), (0, 0)]);
        assert_eq!(retried.verdict, Verdict::Ok);
    }
}

#[test]
fn each_error_is_a_problem_of_its_own() {
    let mut producer = Producer::java();
    producer
        .send(0, &[10, 10], NOT_AUTHORIZED)
        .send(1, &[10], INVALID_RECORD);
    producer.send(2, &[10], NOT_AUTHORIZED);
    let report = producer.report_after_success();
    let texts = Vec::from_iter(report.problems.iter().map(|entry| entry.text.text.clone()));
    assert_eq!(
        texts,
        [
            seen("3 records", "TOPIC_AUTHORIZATION_FAILED (29)"),
            seen("1 record", "INVALID_RECORD (87)")
        ]
    );
}

#[test]
fn more_batches_than_are_followed_are_all_counted() {
    let mut producer = Producer::java();
    for created in 0..600 {
        producer
            .send(2 * created, &[10], INVALID_RECORD)
            .send(2 * created + 1, &[10], 0);
    }
    assert_eq!(
        only_alarm(&producer.report_after_success()).text.text,
        seen("600 records", "INVALID_RECORD (87)")
    );
}
