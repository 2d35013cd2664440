//! Tests `kraft_diagnosis::checks::delivery::metadata_loop`.

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest, ListOffsetsResponse, MetadataRequest, MetadataResponse};
use kraft_net::Side;
use kraft_testing::consumer::orders;
use kraft_testing::recordings::{grid_frames, only_alarm, report_of_case, report_of_frames, report_of_recording};
use kraft_testing::reports::{report, verbose};
use kraft_testing::scenario::{ConnectionHandle, HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::progress::{NOTHING, Produce, produce_records, reported_rules};

const WARNING: [&str; 1] = ["[metadata_loop]"];

/// The client `shop`, which asks for metadata.
struct Poller {
    scenario: Scenario,
    connection: ConnectionHandle,
    request: MetadataRequest,
    /// The number of brokers in each response.
    brokers: i32,
}

impl Poller {
    /// A client that asks for `orders` as a producer does, but is not known to be one.
    fn new() -> Poller {
        let mut scenario = Scenario::new();
        scenario.client_id = "shop";
        let connection = scenario.connect(HOST_2);
        let topic = MetadataRequestTopic::default().with_name(Some(orders()));
        Poller {
            scenario,
            connection,
            request: MetadataRequest::default().with_topics(Some(vec![topic])),
            brokers: 1,
        }
    }

    fn produce(&mut self) -> &mut Poller {
        let produce = Produce {
            timestamp_ms: self.scenario.time_ms(),
            offset: self.scenario.time_ms(),
            ..Produce::default()
        };
        produce_records(&mut self.scenario, produce);
        self
    }

    fn poll(&mut self, seconds: i64, interval_ms: i64) -> &mut Poller {
        let broker = |id| {
            MetadataResponseBroker::default()
                .with_node_id(BrokerId(id))
                .with_host("::".into())
                .with_port(9093 + id)
        };
        let response = MetadataResponse::default()
            .with_brokers((0..self.brokers).map(broker).collect())
            .with_topics(vec![MetadataResponseTopic::default().with_name(Some(orders()))]);
        for _ in 0..seconds * 1000 / interval_ms {
            self.scenario.pause(interval_ms);
            self.scenario.request(self.connection, 9, &self.request);
            self.scenario.respond(self.connection, &response);
        }
        self
    }

    fn rules(&self) -> Vec<String> {
        reported_rules(&self.scenario)
    }
}

#[test]
fn a_producer_that_got_stuck_before_the_capture_is_a_warning() {
    let report = report_of_recording("only-metadata");
    assert_eq!(
        only_alarm(&report).text.to_string(),
        "Client outbox kept requesting the metadata of mail for the last 63 s and got it without an error, but the capture has \
         no records from it"
    );
    assert!(report.problems.is_empty(), "{report}");
}

#[test]
fn a_loop_is_not_reported_if_a_missing_coordinator_or_a_wrong_address_explains_it() {
    let without_coordinator = report_of_frames(&grid_frames("group-no-coordinator", "java4.2.0"));
    for report in [without_coordinator, report_of_case("clients-unknown-name")] {
        assert!(!verbose(&report).contains("kept requesting"), "{report}");
    }
}

#[test]
fn a_loop_counts_after_20_seconds() {
    assert_eq!(Poller::new().poll(19, 500).rules(), NOTHING);
    assert_eq!(Poller::new().poll(23, 500).rules(), WARNING);
}

#[test]
fn a_known_producer_may_back_off_for_a_second_and_need_not_allow_the_creation_of_topics() {
    let mut producer = Poller::new();
    producer.request.allow_auto_topic_creation = false;
    assert_eq!(producer.produce().poll(30, 1100).rules(), WARNING);
}

#[test]
fn records_end_a_loop() {
    let report = report(&Poller::new().poll(30, 500).produce().scenario);
    let entry = only_alarm(&report);
    assert!(entry.rule == "metadata_loop" && !entry.ongoing, "{report}");
}

#[test]
fn a_producer_that_sends_between_its_requests_is_healthy() {
    let mut producer = Poller::new();
    for _ in 0..4 {
        producer.poll(15, 500).produce();
    }
    assert_eq!(producer.rules(), NOTHING);
}

#[test]
fn a_quiet_producer_is_healthy() {
    for metadata_max_age_ms in [2000, 5000, 300_000] {
        assert_eq!(Poller::new().produce().poll(900, metadata_max_age_ms).rules(), NOTHING);
    }
}

#[test]
fn a_monitoring_tool_is_healthy() {
    assert_eq!(Poller::new().poll(60, 1000).rules(), NOTHING);

    let mut of_all_topics = Poller::new();
    of_all_topics.request.topics = None;
    assert_eq!(of_all_topics.poll(60, 500).rules(), NOTHING);

    let mut admin_client = Poller::new();
    admin_client.request.allow_auto_topic_creation = false;
    assert_eq!(admin_client.poll(60, 500).rules(), NOTHING);

    let mut lag_exporter = Poller::new();
    for _ in 0..12 {
        let Poller {
            scenario, connection, ..
        } = lag_exporter.poll(5, 500);
        scenario.request(*connection, 7, &ListOffsetsRequest::default());
        scenario.respond(*connection, &ListOffsetsResponse::default());
    }
    assert_eq!(lag_exporter.rules(), NOTHING);
}

#[test]
fn a_tool_that_is_started_in_a_loop_is_healthy() {
    let mut tool = Poller::new();
    for _ in 0..30 {
        tool.poll(1, 500);
        tool.scenario.close(tool.connection, Side::A);
        tool.connection = tool.scenario.connect(HOST_2);
    }
    assert!(!tool.rules().iter().any(|rule| rule.contains("metadata_loop")));
}

#[test]
fn the_capture_of_one_of_several_brokers_may_lack_the_records() {
    let rules_with = |brokers, has_other_host: bool| {
        let mut producer = Poller::new();
        producer.brokers = brokers;
        if has_other_host {
            let connection = producer.scenario.connect(HOST_1);
            producer.scenario.request(connection, 7, &ListOffsetsRequest::default());
            producer.scenario.respond(connection, &ListOffsetsResponse::default());
        }
        producer.poll(30, 500).rules()
    };
    assert_eq!(rules_with(3, true), ["(metadata_loop)"]);
    assert_eq!(rules_with(3, false), WARNING);
    assert_eq!(rules_with(1, true), WARNING);
}
