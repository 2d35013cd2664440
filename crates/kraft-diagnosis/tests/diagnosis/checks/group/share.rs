//! Tests `kraft_diagnosis::checks::group::idle` with share groups.

use kafka_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::messages::{
    ShareFetchRequest, ShareFetchResponse, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use kraft_testing::consumer::billing;
use kraft_testing::recordings::{only_alarm, report_of_recording};
use kraft_testing::scenario::{CONTROLLER_2, ConnectionHandle, HOST_1, Scenario};
use kraft_testing::scenes::progress::{NOTHING, Produce, TOPIC_ID, produce_records, reported_rules};

/// A member of the share group `billing`.
struct ShareConsumer {
    scenario: Scenario,
    coordinator: ConnectionHandle,
    leader: ConnectionHandle,
}

impl ShareConsumer {
    /// A member that has joined before the capture began.
    fn new() -> ShareConsumer {
        let mut scenario = Scenario::new();
        let coordinator = scenario.connect(HOST_1);
        let leader = scenario.connect_to(HOST_1, CONTROLLER_2);
        ShareConsumer {
            scenario,
            coordinator,
            leader,
        }
    }

    fn heartbeat(&mut self, assignment: Option<Assignment>) -> &mut ShareConsumer {
        let request = ShareGroupHeartbeatRequest::default()
            .with_group_id(billing())
            .with_member_id("a".into())
            .with_member_epoch(1);
        let response = ShareGroupHeartbeatResponse::default()
            .with_member_id(Some("a".into()))
            .with_member_epoch(1)
            .with_assignment(assignment);
        self.scenario.client_id = "worker";
        self.scenario.request(self.coordinator, 1, &request);
        self.scenario.respond(self.coordinator, &response);
        self
    }

    fn assign(&mut self, partitions: i32) -> &mut ShareConsumer {
        let topic = TopicPartitions::default()
            .with_topic_id(TOPIC_ID)
            .with_partitions((0..partitions).collect());
        self.heartbeat(Some(Assignment::default().with_topic_partitions(vec![topic])))
    }

    /// Sends only a heartbeat every 5 s.
    fn idle(&mut self, seconds: i64) -> &mut ShareConsumer {
        for _ in 0..seconds / 5 {
            self.scenario.pause(5000);
            self.heartbeat(None);
        }
        self
    }

    /// Sends a heartbeat every 5 s, and a ShareFetch request that finds no records.
    fn fetch(&mut self, seconds: i64) -> &mut ShareConsumer {
        for _ in 0..seconds / 5 {
            self.idle(5);
            self.scenario.request(self.leader, 1, &ShareFetchRequest::default());
            self.scenario.respond(self.leader, &ShareFetchResponse::default());
        }
        self
    }

    fn rules(&self) -> Vec<String> {
        reported_rules(&self.scenario)
    }
}

#[test]
fn a_share_member_that_only_sends_heartbeats_is_a_warning() {
    let report = report_of_recording("share-member-idle");
    let warning = only_alarm(&report);
    assert_eq!(
        warning.text.to_string(),
        "Consumer console-share-consumer sends heartbeats to group jobs-queue, but the capture has no ShareFetch from it for \
         the last 60 s"
    );
    assert!(
        warning.remedy.contains("__share_group_state") && report.problems.is_empty(),
        "{report}"
    );

    assert_eq!(ShareConsumer::new().idle(20).rules(), NOTHING);
    assert_eq!(ShareConsumer::new().idle(25).rules(), ["[member_idle]"]);
}

#[test]
fn a_share_member_without_a_partition_is_a_warning_unless_it_soon_gets_one() {
    assert_eq!(
        ShareConsumer::new().assign(0).idle(25).rules(),
        ["[member_without_partition]"]
    );
    assert_eq!(
        ShareConsumer::new().assign(0).idle(15).assign(1).fetch(30).rules(),
        NOTHING
    );
}

#[test]
fn a_share_member_with_a_partition_has_to_keep_fetching() {
    assert_eq!(ShareConsumer::new().assign(1).idle(25).rules(), ["[member_idle]"]);
    assert_eq!(ShareConsumer::new().fetch(20).idle(40).rules(), ["[member_idle]"]);
}

#[test]
fn a_share_member_of_a_quiet_topic_is_healthy() {
    assert_eq!(ShareConsumer::new().fetch(120).rules(), NOTHING);
}

#[test]
fn the_capture_of_a_coordinator_may_lack_the_fetches_of_a_share_member() {
    let mut consumer = ShareConsumer::new();
    let produce = Produce {
        timestamp_ms: consumer.scenario.time_ms(),
        ..Produce::default()
    };
    produce_records(&mut consumer.scenario, produce);
    assert_eq!(consumer.idle(60).rules(), NOTHING);
}
