//! Tests which exchanges are idle.

use kafka_protocol::messages::fetch_response::{EpochEndOffset, FetchableTopicResponse, PartitionData, SnapshotId};
use kafka_protocol::messages::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    FetchRequest, FetchResponse, ShareFetchRequest, ShareFetchResponse, consumer_group_heartbeat_response,
};
use kafka_protocol::protocol::Request;
use kraft_testing::files::in_repository;
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::progress::records;

fn is_last_idle(scenario: &Scenario) -> bool {
    scenario
        .analysis
        .state()
        .is_idle(scenario.last().dissection.id.expect("it is recorded"))
}

fn is_idle<R: Request>(version: i16, request: &R, response: &R::Response) -> bool {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, version, request);
    assert!(!is_last_idle(&scenario));
    scenario.respond(connection, response);
    is_last_idle(&scenario)
}

#[test]
fn a_fetch_is_idle_unless_any_partition_has_news() {
    let empty = PartitionData::default;
    let is_idle_with = |partition, throttle| {
        let topic = FetchableTopicResponse::default().with_partitions(vec![empty(), partition]);
        let response = FetchResponse::default()
            .with_responses(vec![topic])
            .with_throttle_time_ms(throttle);
        is_idle(12, &FetchRequest::default(), &response)
    };
    assert!(is_idle_with(empty(), 0));
    assert!(!is_idle_with(empty(), 100));
    for partition in [
        empty().with_error_code(6),
        empty().with_records(Some(records(0..1).into())),
        empty().with_preferred_read_replica(2.into()),
        empty().with_snapshot_id(SnapshotId::default().with_end_offset(7)),
        empty().with_diverging_epoch(EpochEndOffset::default().with_epoch(3)),
    ] {
        assert!(!is_idle_with(partition.clone(), 0), "{partition:?}");
    }
}

#[test]
fn a_group_heartbeat_is_idle_unless_either_half_changes_something() {
    let request = |epoch| ConsumerGroupHeartbeatRequest::default().with_member_epoch(epoch);
    let response = |epoch| ConsumerGroupHeartbeatResponse::default().with_member_epoch(epoch);
    assert!(is_idle(0, &request(3), &response(3)));
    for (request, response) in [
        (request(3), response(4)),
        (request(-1), response(-1)),
        (request(3).with_topic_partitions(Some(Vec::new())), response(3)),
        (request(3).with_subscribed_topic_names(Some(Vec::new())), response(3)),
        (
            request(3),
            response(3).with_assignment(Some(consumer_group_heartbeat_response::Assignment::default())),
        ),
        (request(3), response(3).with_error_code(25)),
    ] {
        assert!(!is_idle(0, &request, &response), "{request:?} {response:?}");
    }
}

#[test]
fn the_heartbeat_that_may_unfence_a_broker_is_not_idle() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    for (seconds, is_fenced, is_idle) in [
        (2, true, false),
        (2, false, false),
        (2, false, true),
        (10, false, false),
        (2, false, true),
    ] {
        scenario.pause(seconds * 1000);
        scenario.request(connection, 0, &BrokerHeartbeatRequest::default());
        scenario.respond(
            connection,
            &BrokerHeartbeatResponse::default()
                .with_is_caught_up(true)
                .with_is_fenced(is_fenced),
        );
        assert_eq!(is_last_idle(&scenario), is_idle);
    }
}

#[test]
fn in_the_library_a_request_is_idle_with_its_response() {
    let messages =
        kraft_capture::messages(in_repository("captures/records/coordinators.pcap")).expect("it is a capture");
    let mut apis = std::collections::BTreeSet::new();
    for request in messages.filter(|message| message.is_request() && message.has("kraft.idle")) {
        assert!(request.response().is_some_and(|response| response.has("kraft.idle")));

        apis.extend(request.api());
    }
    assert_eq!(Vec::from_iter(apis), ["Fetch", "Heartbeat", "ShareGroupHeartbeat"]);
}

#[test]
fn a_share_fetch_with_acknowledgments_is_not_idle() {
    use kafka_protocol::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
    for (batches, expected) in [(vec![], true), (vec![AcknowledgementBatch::default()], false)] {
        let partition = FetchPartition::default().with_acknowledgement_batches(batches);
        let request =
            ShareFetchRequest::default().with_topics(vec![FetchTopic::default().with_partitions(vec![partition])]);
        assert_eq!(is_idle(1, &request, &ShareFetchResponse::default()), expected);
    }
}
