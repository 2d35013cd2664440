//! Tests the settings in a baseline, with the habits of several libraries.

use expect_test::expect;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, CreateTopicsRequest, FetchRequest, GroupId, InitProducerIdRequest,
    ListOffsetsRequest, ListOffsetsResponse, MetadataRequest, MetadataResponse, RequestHeader, ResponseHeader,
    TopicName, TransactionalId,
};
use kafka_protocol::protocol::Request;
use kraft_capture::Reader;
use kraft_testing::capture_writer::{CaptureWriter, Connection, End};
use kraft_testing::files::in_repository;
use kraft_testing::produce::framed;
use kraft_testing::scenes::progress::TOPIC_ID;

/// A client with one connection.
struct App {
    writer: CaptureWriter,
    connection: Connection,
    correlation_id: i32,
}

impl App {
    fn new() -> App {
        let mut writer = CaptureWriter::new();
        let connection = writer.open(40_000, 9092);
        App {
            writer,
            connection,
            correlation_id: 0,
        }
    }

    fn send<R: Request>(mut self, version: i16, request: &R) -> App {
        self.correlation_id += 1;
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation_id)
            .with_client_id(Some("app".into()));
        self.writer
            .send(&mut self.connection, End::Client, &framed(&header, request, version));
        self
    }

    fn look_up(self, timestamp: i64, offset: i64) -> App {
        let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
        let topic = ListOffsetsTopic::default()
            .with_name(orders())
            .with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default().with_replica_id((-1).into());
        let mut app = self.send(4, &request.with_topics(vec![topic]));

        let partition = ListOffsetsPartitionResponse::default().with_offset(offset);
        let topic = ListOffsetsTopicResponse::default()
            .with_name(orders())
            .with_partitions(vec![partition]);
        let header = ResponseHeader::default().with_correlation_id(app.correlation_id);
        let response = framed(&header, &ListOffsetsResponse::default().with_topics(vec![topic]), 4);
        app.writer.send(&mut app.connection, End::Server, &response);
        app
    }

    fn fetch_by_id(self, offset: i64) -> App {
        let mut request = fetch(offset, 400);
        request.topics[0].topic = TopicName::default();
        request.topics[0].topic_id = TOPIC_ID;
        self.send(13, &request)
    }

    fn learn_topic_name(self) -> App {
        let mut app = self.send(12, &MetadataRequest::default());
        let topic = MetadataResponseTopic::default()
            .with_name(Some(orders()))
            .with_topic_id(TOPIC_ID);
        let header = ResponseHeader::default().with_correlation_id(app.correlation_id);
        let response = framed(&header, &MetadataResponse::default().with_topics(vec![topic]), 12);
        app.writer.send(&mut app.connection, End::Server, &response);
        app
    }

    /// The lines of the baseline that contain `wanted`.
    fn lines(self, wanted: &str) -> String {
        let capture = self.writer.finish();
        let reader = Reader::new().stream("The capture", &capture[..]).allow_incomplete();
        let mut lines = reader.baseline().expect("it is a capture").lines;
        lines.retain(|line| line.contains(wanted));
        lines.join("\n").replace("client app: ", "")
    }
}

fn orders() -> TopicName {
    TopicName("orders".into())
}

fn fetch(offset: i64, partition_max_bytes: i32) -> FetchRequest {
    let partition = FetchPartition::default()
        .with_fetch_offset(offset)
        .with_partition_max_bytes(partition_max_bytes);
    let topic = FetchTopic::default()
        .with_topic(orders())
        .with_partitions(vec![partition]);
    FetchRequest::default().with_max_wait_ms(500).with_topics(vec![topic])
}

#[test]
fn versions_raised_limits_and_the_end_of_a_fetch_session_change_nothing() {
    let close = FetchRequest::default()
        .with_session_id(7)
        .with_max_wait_ms(1)
        .with_max_bytes(1);
    let eventful = App::new()
        .send(12, &fetch(0, 400))
        .send(12, &fetch(0, 800))
        .send(12, &close);
    let plain = App::new().send(4, &fetch(0, 400)).send(4, &fetch(0, 400));
    assert_eq!(eventful.lines(""), plain.lines(""));
}

#[test]
fn a_timeout_that_counts_down_is_rounded() {
    for (waits, expected) in [
        ([8999, 8910], "up to 9000"),
        ([8855, 8997], "up to 9000"),
        ([250, 250], "250"),
    ] {
        let [first, second] = waits.map(|wait| fetch(0, 400).with_max_wait_ms(wait));
        let app = App::new().send(10, &first).send(10, &second);
        assert_eq!(app.lines("wait"), format!("fetch.max.wait.ms {expected}"));
    }
}

#[test]
fn the_first_fetch_offset_shows_where_a_consumer_starts() {
    for (offset, expected) in [
        (0, "starts at the earliest offset"),
        (9, "starts at the latest offset"),
        (4, "starts at the offset of a timestamp"),
        (5, ""),
    ] {
        let informed = App::new().look_up(-2, 0).look_up(-1, 9).look_up(1_700_000_000_000, 4);
        let started = informed.send(10, &fetch(offset, 400));
        let caught_up = started.look_up(-1, 20).send(10, &fetch(20, 400));
        assert_eq!(caught_up.lines("starts"), expected);
    }
}

#[test]
fn a_start_does_not_depend_on_when_the_topic_id_gets_its_name() {
    for (offset, expected) in [
        (0, "starts at the earliest offset"),
        (9, "starts at the latest offset"),
        (5, ""),
    ] {
        let informed = || App::new().look_up(-2, 0).look_up(-1, 9);
        let early = informed().learn_topic_name().fetch_by_id(offset).look_up(-1, 20);
        let late = informed().fetch_by_id(offset).look_up(-1, 20).learn_topic_name();
        for app in [early, late] {
            assert_eq!(app.fetch_by_id(20).lines("starts"), expected);
        }
    }
}

#[test]
fn a_start_shows_on_a_new_connection_but_not_on_one_from_before_the_capture() {
    for (is_new, expected) in [(true, "starts at the latest offset"), (false, "")] {
        let mut app = App::new().look_up(-1, 9);
        app.connection = if is_new {
            app.writer.open(40_001, 9092)
        } else {
            Connection::midstream(40_001, 9092)
        };
        assert_eq!(app.send(11, &fetch(9, 400)).lines("starts"), expected);
    }
}

#[test]
fn heartbeats_show_the_settings_of_a_member_and_whether_it_leaves() {
    let heartbeat = |epoch| {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId("billing".into()))
            .with_member_epoch(epoch)
    };
    let join = heartbeat(0)
        .with_instance_id(Some("pod-0".into()))
        .with_rack_id(Some("a".into()))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_regex(Some("orders-.{}".into()))
        .with_server_assignor(Some("uniform".into()));
    let ending_with = |epoch| App::new().send(1, &join).send(1, &heartbeat(epoch));
    expect![[r#"
        API ConsumerGroupHeartbeat
        authentication none
        client.rack a
        group billing
        group.instance.id pod-0
        group.protocol consumer
        group.remote.assignor uniform
        leaves group billing
        max.poll.interval.ms 60000
        subscribes to pattern orders-.{}"#]]
    .assert_eq(&ending_with(-1).lines(""));
    for epoch in [3, -2] {
        assert_eq!(ending_with(epoch).lines("leave"), "does not leave group billing");
    }
}

#[test]
fn only_a_transactional_producer_has_a_transaction_timeout() {
    let lines = |id| {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(id)
            .with_transaction_timeout_ms(9000);
        App::new().send(4, &request).lines("transaction")
    };
    assert_eq!(lines(None), "");
    assert_eq!(
        lines(Some(TransactionalId("pay".into()))),
        "transaction.timeout.ms 9000\ntransactional.id pay"
    );
}

#[test]
fn a_created_topic_has_its_configs_without_secrets() {
    let configs = [("cleanup.policy", "compact"), ("storage.password", "hunter2")].map(|(name, value)| {
        CreatableTopicConfig::default()
            .with_name(name.into())
            .with_value(Some(value.into()))
    });
    let topic = CreatableTopic::default()
        .with_name(orders())
        .with_num_partitions(3)
        .with_replication_factor(-1)
        .with_configs(configs.into());
    let request = CreateTopicsRequest::default().with_topics(vec![topic]);
    expect![[r#"
        API CreateTopics
        authentication (not captured)
        creates topic orders with cleanup.policy=compact
        creates topic orders with partitions 3
        creates topic orders with replication factor (not set)
        creates topic orders with storage.password=(hidden)"#]]
    .assert_eq(&App::new().send(5, &request).lines(""));
    assert_eq!(
        App::new().send(5, &request.with_validate_only(true)).lines("creates"),
        ""
    );
}

#[test]
fn a_secret_config_of_an_internal_topic_is_hidden() {
    let mut capture = std::fs::read(in_repository("captures/runs/wordcount.pcap")).expect("the capture is bundled");
    let [plain, secret] = [b"cleanup.policy", b"store.password"];
    while let Some(at) = capture.windows(plain.len()).position(|bytes| bytes == plain) {
        capture[at..at + plain.len()].copy_from_slice(secret);
    }
    let reader = Reader::new().stream("The capture", &capture[..]).allow_incomplete();
    let mut lines = reader.baseline().expect("it is a capture").lines;
    lines.retain(|line| line.contains("internal topic") && line.contains("store.password"));
    assert!(!lines.is_empty());
    assert!(lines.iter().all(|line| line.ends_with("=(hidden)")), "{lines:#?}");

    let mut json = Vec::new();
    let reader = Reader::new().stream("The capture", &capture[..]).allow_incomplete();
    reader
        .write_messages(&["StreamsGroupHeartbeat"], &mut json)
        .expect("it is a capture");
    let json = String::from_utf8(json).expect("JSON is UTF-8");
    assert!(json.contains("store.password"));
    assert!(!json.contains("\"compact\""), "the value is shown");
}
