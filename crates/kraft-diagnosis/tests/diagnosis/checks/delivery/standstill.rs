//! Tests what the responses to a lag exporter say about a group whose consumer may have got stuck before the capture.

use kafka_protocol::messages::consumer_protocol_assignment::TopicPartition;
use kafka_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use kafka_protocol::messages::*;
use kraft_report::Report;
use kraft_testing::consumer::{Consumer, billing, offset_commit, orders, versioned};
use kraft_testing::reports::{first_cell, report};
use kraft_testing::scenario::{Address, CONTROLLER, CONTROLLER_2, ConnectionHandle, HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::progress::{NOTHING, append, records, reported_rules};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// One round of requests of the exporter about group `billing` and partition `orders-0`.
#[derive(Clone, Copy)]
struct Scrape {
    /// The rack of the broker in the Metadata response; `None` if that response comes from a broker outside the capture.
    rack: Option<Option<&'static str>>,
    /// The members of the group. The first one has the partition, unless `is_assigned` is false.
    members: &'static [&'static str],
    is_assigned: bool,
    committed: i64,
    /// The broker that responds to ListOffsets, and the timestamp and the offset in that exchange.
    leader: Address,
    timestamp: i64,
    log_end: i64,
}

impl Scrape {
    /// The group stays at offset 5, while the log grows with each round.
    const fn stuck(round: i64) -> Scrape {
        Scrape {
            rack: Some(None),
            members: &["a"],
            is_assigned: true,
            committed: 5,
            leader: CONTROLLER,
            timestamp: LATEST,
            log_end: 20 + 10 * round,
        }
    }

    fn run(self, scenario: &mut Scenario) {
        scenario.client_id = "exporter";
        let coordinator = scenario.connect(HOST_2);
        self.describe_cluster(coordinator, scenario);
        self.describe_group(coordinator, scenario);
        self.fetch_offset(coordinator, scenario);
        let leader = scenario.connect_to(HOST_2, self.leader);
        self.list_offset(leader, scenario);
    }

    fn describe_cluster(self, connection: ConnectionHandle, scenario: &mut Scenario) {
        let Some(rack) = self.rack else { return };
        let broker = MetadataResponseBroker::default().with_rack(rack.map(Into::into));
        scenario.request(connection, 12, &MetadataRequest::default());
        scenario.respond(connection, &MetadataResponse::default().with_brokers(vec![broker]));
    }

    fn describe_group(self, connection: ConnectionHandle, scenario: &mut Scenario) {
        let member = |id: &&'static str| DescribedGroupMember::default().with_member_id((*id).into());
        let mut members: Vec<_> = self.members.iter().map(member).collect();
        if let (Some(first), true) = (members.first_mut(), self.is_assigned) {
            let topic = TopicPartition::default().with_topic(orders()).with_partitions(vec![0]);
            let assignment = ConsumerProtocolAssignment::default().with_assigned_partitions(vec![topic]);
            first.member_assignment = versioned(&assignment);
        }
        let group = DescribedGroup::default()
            .with_group_id(billing())
            .with_group_state(if members.is_empty() { "Empty" } else { "Stable" }.into())
            .with_protocol_type("consumer".into())
            .with_members(members);
        scenario.request(connection, 5, &DescribeGroupsRequest::default());
        scenario.respond(connection, &DescribeGroupsResponse::default().with_groups(vec![group]));
    }

    /// The group comes second in its response.
    fn fetch_offset(self, connection: ConnectionHandle, scenario: &mut Scenario) {
        let partition = OffsetFetchResponsePartitions::default().with_committed_offset(self.committed);
        let topic = OffsetFetchResponseTopics::default()
            .with_name(orders())
            .with_partitions(vec![partition]);
        let groups = vec![
            OffsetFetchResponseGroup::default().with_group_id(GroupId("new".into())),
            OffsetFetchResponseGroup::default()
                .with_group_id(billing())
                .with_topics(vec![topic]),
        ];
        scenario.request(connection, 8, &OffsetFetchRequest::default());
        scenario.respond(connection, &OffsetFetchResponse::default().with_groups(groups));
    }

    fn list_offset(self, connection: ConnectionHandle, scenario: &mut Scenario) {
        let topic = ListOffsetsTopic::default()
            .with_name(orders())
            .with_partitions(vec![ListOffsetsPartition::default().with_timestamp(self.timestamp)]);
        let request = ListOffsetsRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_topics(vec![topic]);
        let topic = ListOffsetsTopicResponse::default()
            .with_name(orders())
            .with_partitions(vec![ListOffsetsPartitionResponse::default().with_offset(self.log_end)]);
        scenario.request(connection, 7, &request);
        scenario.respond(connection, &ListOffsetsResponse::default().with_topics(vec![topic]));
    }
}

fn heartbeat_after_15_s(scenario: &mut Scenario, connection: ConnectionHandle) {
    let heartbeat = HeartbeatRequest::default()
        .with_group_id(billing())
        .with_member_id("a".into());
    scenario.pause(15_000);
    scenario.client_id = "worker";
    scenario.request(connection, 4, &heartbeat);
    scenario.respond(connection, &HeartbeatResponse::default());
}

/// A member that has joined before the capture sends only heartbeats. The exporter asks every 15 s.
fn with_heartbeats(rounds: i64, scrape: impl Fn(i64) -> Scrape) -> Scenario {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    for round in 0..rounds {
        heartbeat_after_15_s(&mut scenario, connection);
        scrape(round).run(&mut scenario);
    }
    scenario
}

/// A group only sends heartbeats, while an exporter sees its log grow.
pub(super) fn stuck_group(rounds: i64) -> Scenario {
    with_heartbeats(rounds, Scrape::stuck)
}

/// The capture has nothing but the exporter.
fn without_consumer(scrape: impl Fn(i64) -> Scrape) -> Scenario {
    let mut scenario = Scenario::new();
    for round in 0..5 {
        scenario.pause(15_000);
        scrape(round).run(&mut scenario);
    }
    scenario
}

fn only_note(report: &Report) -> String {
    assert!(report.problems.is_empty() && report.warnings.is_empty(), "{report}");
    assert_eq!(report.notes.len(), 1, "{report}");
    report.notes[0].text.to_string()
}

#[test]
fn a_group_that_was_never_seen_working_is_stuck_if_its_log_grows() {
    let scenario = stuck_group(5);
    assert_eq!(reported_rules(&scenario), ["offset_standstill"]);
    assert_eq!(
        report(&scenario).problems[0].text.to_string(),
        "Group billing has been stuck at offset 5 of orders-0 for 60 s, with at least 55 records waiting: worker is \
         connected, but does not fetch them from the leader"
    );
    assert_eq!(reported_rules(&stuck_group(3)), ["[offset_standstill]"]);
    assert_eq!(reported_rules(&stuck_group(2)), NOTHING);
}

#[test]
fn listed_partitions_do_not_evict_the_end_of_a_consumed_one() {
    let mut scenario = stuck_group(5);
    let other = TopicName("other".into());
    let asked = (0..100_001).map(|index| {
        ListOffsetsPartition::default()
            .with_partition_index(index)
            .with_timestamp(LATEST)
    });
    let asked = ListOffsetsTopic::default()
        .with_name(other.clone())
        .with_partitions(asked.collect());
    let listed = (0..100_001).map(|index| {
        ListOffsetsPartitionResponse::default()
            .with_partition_index(index)
            .with_offset(5)
    });
    let listed = ListOffsetsTopicResponse::default()
        .with_name(other)
        .with_partitions(listed.collect());
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1));
    let connection = scenario.connect(HOST_2);
    scenario.request(connection, 7, &request.with_topics(vec![asked]));
    scenario.respond(connection, &ListOffsetsResponse::default().with_topics(vec![listed]));

    assert_eq!(reported_rules(&scenario), ["offset_standstill"]);
    assert!(
        scenario
            .analysis
            .state()
            .evictions()
            .iter()
            .all(|(_, overflow)| overflow.count == 0)
    );
}

#[test]
fn a_consumer_that_may_fetch_from_a_follower_is_not_called_stuck() {
    for rack in [Some(Some("eu-1")), None] {
        let scenario = with_heartbeats(5, |round| Scrape {
            rack,
            ..Scrape::stuck(round)
        });
        let report = report(&scenario);
        assert!(report.problems.is_empty(), "{report}");
        assert_eq!(
            report.warnings[0].text.to_string(),
            "Group billing has stayed at offset 5 of orders-0 for 60 s, with at least 55 records waiting: worker is \
             connected, but does not fetch them from the leader"
        );
    }
}

#[test]
fn a_group_is_not_stuck_without_a_reason_to_advance() {
    let rules = |change: fn(&mut Scrape, i64)| {
        reported_rules(&with_heartbeats(6, |round| {
            let mut scrape = Scrape::stuck(round);
            change(&mut scrape, round);
            scrape
        }))
    };
    assert_eq!(rules(|scrape, round| scrape.committed += round), NOTHING);
    assert_eq!(rules(|scrape, _| scrape.log_end = 20), NOTHING, "the log does not grow");
    assert_eq!(rules(|scrape, _| scrape.is_assigned = false), NOTHING, "an old topic");
    assert_eq!(rules(|scrape, _| scrape.timestamp = EARLIEST), NOTHING);
}

#[test]
fn a_standstill_is_a_note_if_the_fetches_would_not_be_captured() {
    let expected = "Group billing has stayed at offset 5 of orders-0 for 60 s, with at least 55 records waiting: the \
                    capture does not show whether they are fetched";
    let at_other_leader = with_heartbeats(5, |round| Scrape {
        leader: CONTROLLER_2,
        ..Scrape::stuck(round)
    });
    assert_eq!(only_note(&report(&at_other_leader)), expected);
    assert_eq!(only_note(&report(&without_consumer(Scrape::stuck))), expected);
}

#[test]
fn a_group_without_members_may_lag() {
    let scenario = without_consumer(|round| Scrape {
        members: &[],
        ..Scrape::stuck(round)
    });
    assert_eq!(reported_rules(&scenario), NOTHING);
}

#[test]
fn a_consumer_that_fetches_may_just_commit_rarely() {
    let mut scenario = Scenario::new();
    let mut consumer = Consumer::join(&mut scenario, 1);
    for round in 0..6 {
        let scrape = Scrape::stuck(round);
        let end = scrape.log_end;
        consumer
            .heartbeat_after(15)
            .fetch(end - 10, records(end - 10..end), end);
        scrape.run(consumer.scenario);
    }
    assert_eq!(
        only_note(&report(&scenario)),
        "Group billing has stayed at offset 5 of orders-0 for 75 s, with at least 65 records waiting: worker fetches \
         them, and may just commit rarely"
    );
}

#[test]
fn producers_show_that_the_log_of_a_group_grows() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    for round in 0..8 {
        scenario.pause(10_000);
        scenario.client_id = "worker";
        let (request, response) = offset_commit("a", 5, 0);
        scenario.request(connection, 8, &request);
        scenario.respond(connection, &response);
        append(&mut scenario, 20 + round);
    }
    assert_eq!(reported_rules(&scenario), ["offset_standstill"]);
}

#[test]
fn an_old_log_end_does_not_make_the_backlog_negative() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    let scrape = Scrape {
        log_end: 2,
        ..Scrape::stuck(0)
    };
    scrape.list_offset(connection, &mut scenario);
    for round in 0..7 {
        scenario.pause(10_000);
        append(&mut scenario, 20 + round);
        scenario.client_id = "exporter";
        if round < 5 {
            scrape.describe_group(connection, &mut scenario);
            scrape.fetch_offset(connection, &mut scenario);
        }
    }
    let note = only_note(&report(&scenario));
    assert!(note.contains("with at least 17 records waiting"), "{note}");
}

#[test]
fn the_tables_have_a_group_that_only_an_exporter_shows() {
    let scenario = without_consumer(|round| Scrape {
        members: &["a", "b"],
        committed: 10 * round,
        ..Scrape::stuck(round)
    });
    let columns = [
        "Group",
        "State",
        "Members seen at end",
        "Lag",
        "Lag known in",
        "Partitions",
    ];
    assert_eq!(
        columns.map(|column| first_cell(&scenario, "groups", column)),
        ["billing", "stable", "2", "20", "1", "1"]
    );
    assert_eq!(first_cell(&scenario, "offsets", "Log end"), "60");
}

#[test]
fn a_log_end_from_before_the_last_commit_gives_no_lag() {
    let mut scenario = Scenario::new();
    let mut consumer = Consumer::join(&mut scenario, 1);
    Scrape::stuck(0).run(consumer.scenario);
    assert_eq!(first_cell(consumer.scenario, "groups", "Lag"), "15");
    consumer.heartbeat_after(5).commit(18);
    assert_eq!(first_cell(&scenario, "groups", "Lag"), "");
}

#[test]
fn a_consumer_that_waits_at_the_end_of_a_quiet_partition_has_fetched_its_records() {
    let mut scenario = Scenario::new();
    let mut consumer = Consumer::join(&mut scenario, 1);
    let mut position = 10;
    for round in 0..8 {
        let scrape = Scrape::stuck(round.min(2));
        let end = scrape.log_end;
        let batches = if position < end {
            records(position..end)
        } else {
            Vec::new()
        };
        consumer.heartbeat_after(15).fetch(position, batches, end);
        position = end;
        scrape.run(consumer.scenario);
    }
    assert!(only_note(&report(&scenario)).ends_with("worker fetches them, and may just commit rarely"));
}

#[test]
fn an_offset_that_was_sampled_long_before_the_log_end_gives_no_lag() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_2);
    Scrape::stuck(0).fetch_offset(connection, &mut scenario);
    scenario.pause(600_000);
    Scrape::stuck(40).list_offset(connection, &mut scenario);
    assert_eq!(first_cell(&scenario, "groups", "Lag"), "");
}

#[test]
fn a_standstill_stays_a_warning_when_the_group_advances() {
    let scenario = with_heartbeats(100, |round| {
        let mut scrape = Scrape::stuck(round);
        if round > 5 {
            scrape.committed = scrape.log_end;
        }
        scrape
    });
    assert_eq!(reported_rules(&scenario), ["[offset_standstill]"]);
    assert!(!report(&scenario).warnings[0].ongoing);
}

#[test]
fn time_without_members_is_no_standstill() {
    let mut scenario = without_consumer(|round| Scrape {
        members: &[],
        ..Scrape::stuck(round)
    });
    Consumer::join(&mut scenario, 1).heartbeat_after(2);
    Scrape::stuck(5).run(&mut scenario);
    assert_eq!(reported_rules(&scenario), NOTHING);
}

#[test]
fn a_dropped_packet_only_weakens_a_standstill_around_its_time() {
    let rules = |round_with_gap| {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_1);
        for round in 0..26 {
            heartbeat_after_15_s(&mut scenario, connection);
            if round == round_with_gap {
                scenario.stray_client_bytes(connection, vec![0xff; 40]);
            }
            if round > 20 {
                Scrape::stuck(round).run(&mut scenario);
            }
        }
        reported_rules(&scenario)
    };
    assert_eq!(rules(1), ["offset_standstill"]);
    assert_eq!(rules(24), ["(offset_standstill)"]);
}

#[test]
fn a_quick_restart_does_not_end_a_standstill() {
    let mut scenario = stuck_group(5);
    scenario.client_id = "worker";
    let connection = scenario.connect(HOST_1);
    let leave = LeaveGroupRequest::default()
        .with_group_id(billing())
        .with_member_id("a".into());
    scenario.request(connection, 2, &leave);
    scenario.respond(connection, &LeaveGroupResponse::default());
    scenario.pause(4000);
    Consumer::join(&mut scenario, 1).heartbeat_after(5);
    Scrape::stuck(5).run(&mut scenario);
    assert_eq!(reported_rules(&scenario), ["offset_standstill"]);
}

#[test]
fn a_standstill_says_that_the_fetches_fail() {
    const UNSUPPORTED_COMPRESSION_TYPE: i16 = 76;
    let mut scenario = Scenario::new();
    let mut consumer = Consumer::join(&mut scenario, 1);
    for round in 0..5 {
        consumer.scenario.client_id = "worker";
        consumer
            .heartbeat_after(15)
            .fetch_in_vain(5, UNSUPPORTED_COMPRESSION_TYPE, -1);
        Scrape::stuck(round).run(consumer.scenario);
    }
    let text = format!("{:?}", report(&scenario));
    assert!(
        text.contains("the last fetch of worker failed or was redirected"),
        "{text}"
    );
}
