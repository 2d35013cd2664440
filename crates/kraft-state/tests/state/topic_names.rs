//! Tests `kraft_state::topic_names`.

use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kraft_testing::batches::fetch_response;
use kraft_testing::consumer::Consumer;
use kraft_testing::reports::{cells, report, rows};
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::progress::{TOPIC_ID, records, report_isr, reported_rules};

/// The client `worker` fetches by topic id from offset 20, every 5 s and with `read_committed`.
fn fetch_by_id(scenario: &mut Scenario, times: usize, result: PartitionData) {
    scenario.client_id = "worker";
    let connection = scenario.connect(HOST_1);
    let partition = FetchPartition::default().with_fetch_offset(20);
    let topic = FetchTopic::default()
        .with_topic_id(TOPIC_ID)
        .with_partitions(vec![partition]);
    let request = FetchRequest::default().with_isolation_level(1).with_topics(vec![topic]);
    let mut response = fetch_response("", Vec::new());
    response.responses[0].topic_id = TOPIC_ID;
    response.responses[0].partitions = vec![result];
    for _ in 0..times {
        scenario.pause(5000);
        scenario.request(connection, 13, &request);
        scenario.respond(connection, &response);
    }
}

fn name_topic(scenario: &mut Scenario) {
    report_isr(scenario, 0, &[1, 2, 3]);
}

fn ending_at(offset: i64) -> PartitionData {
    PartitionData::default().with_high_watermark(offset)
}

#[test]
fn a_transaction_that_began_under_a_topic_id_ends_under_its_name() {
    let mut scenario = Scenario::new();
    fetch_by_id(&mut scenario, 10, ending_at(30).with_last_stable_offset(20));
    name_topic(&mut scenario);
    assert_eq!(reported_rules(&scenario), ["transaction_open"]);
    fetch_by_id(&mut scenario, 1, ending_at(30));
    assert_eq!(reported_rules(&scenario), ["[transaction_open]"]);
    assert!(!report(&scenario).warnings[0].ongoing);
}

#[test]
fn errors_before_and_after_the_name_have_one_row_and_one_entry() {
    const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
    let denied = PartitionData::default().with_error_code(TOPIC_AUTHORIZATION_FAILED);
    let mut scenario = Scenario::new();
    fetch_by_id(&mut scenario, 3, denied.clone());
    name_topic(&mut scenario);
    fetch_by_id(&mut scenario, 4, denied);
    let errors = rows(&scenario, "errors", |_| true);
    assert_eq!(cells(&errors, &["Resource", "Responses"]), ["orders-0 | 7"]);
    let report = report(&scenario);
    assert_eq!(report.problems.len(), 1, "{report}");
    assert!(report.problems[0].text.contains("for orders (7 times"), "{report}");
}

#[test]
fn merging_the_errors_of_a_topic_leaves_those_of_other_topics_alone() {
    const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
    let denied = PartitionData::default().with_error_code(TOPIC_AUTHORIZATION_FAILED);
    let mut scenario = Scenario::new();
    fetch_by_id(&mut scenario, 1, denied.clone());
    let connection = scenario.connect(HOST_1);
    for topic in ["payments", "orders", "payments"] {
        let mut response = fetch_response(topic, Vec::new());
        response.responses[0].partitions = vec![denied.clone()];
        scenario.request(connection, 12, &FetchRequest::default());
        scenario.respond(connection, &response);
    }
    name_topic(&mut scenario);
    let errors = rows(&scenario, "errors", |_| true);
    assert_eq!(
        cells(&errors, &["Resource", "Responses"]),
        ["orders-0 | 2", "payments-0 | 2"]
    );
}

#[test]
fn the_commits_by_name_and_the_fetches_by_id_are_one_partition() {
    let group = |scenario: &Scenario| cells(&rows(scenario, "groups", |_| true), &["Partitions", "Lag"]);
    let mut scenario = Scenario::new();
    Consumer::join(&mut scenario, 1).commit(15);
    fetch_by_id(&mut scenario, 1, ending_at(20));
    assert_eq!(group(&scenario), [" | "]);
    name_topic(&mut scenario);
    assert_eq!(group(&scenario), ["1 | 5"]);
}

#[test]
fn no_name_is_inferred_from_truncated_messages() {
    let partitions = |is_cut| {
        let mut scenario = Scenario::new();
        let mut consumer = Consumer::join(&mut scenario, 1);
        if is_cut {
            consumer.scenario.cut_segment(consumer.connection);
        }
        fetch_by_id(
            consumer.scenario,
            1,
            ending_at(30).with_records(Some(records(20..30).into())),
        );
        for offset in 21..30 {
            consumer.commit(offset);
        }
        cells(&rows(&scenario, "groups", |_| true), &["Partitions"])
    };
    assert_eq!(partitions(false), ["1"]);
    assert_eq!(partitions(true), [""]);
}
