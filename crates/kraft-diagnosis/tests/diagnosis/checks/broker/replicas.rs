//! Tests `kraft_diagnosis::checks::broker::replicas`.

use kafka_protocol::messages::alter_partition_response::{PartitionData, TopicData};
use kafka_protocol::messages::{AlterPartitionRequest, AlterPartitionResponse, ApiVersionsRequest};
use kraft_diagnosis::{ComponentKind, Status};
use kraft_testing::files::in_repository;
use kraft_testing::recordings::report_of_recording;
use kraft_testing::reports::report;
use kraft_testing::scenario::{HOST_2, Scenario};
use kraft_testing::scenes::progress::{NOTHING, TOPIC_ID, ids, report_isr, report_isr_of, reported_rules};
use kraft_testing::sections::ReportSection::Warnings;
use kraft_testing::sections::listed_rules;

#[test]
fn a_replica_that_leaves_the_isr_has_to_return() {
    let rules_for = |isr_updates: &[(i64, &[i32])]| {
        let mut scenario = Scenario::new();
        for (seconds, in_sync) in isr_updates.iter() {
            report_isr(&mut scenario, *seconds, in_sync);
        }
        reported_rules(&scenario)
    };
    assert_eq!(
        rules_for(&[(0, &[1, 2, 3]), (1, &[1, 2]), (30, &[1, 2])]),
        ["replica_out_of_sync"]
    );
    assert_eq!(rules_for(&[(0, &[1, 2, 3]), (1, &[1, 2]), (29, &[1, 2])]), NOTHING);
    assert_eq!(
        rules_for(&[(0, &[1, 2]), (30, &[1, 2])]),
        NOTHING,
        "it may be a new one"
    );
    assert_eq!(
        rules_for(&[(0, &[1, 2, 3]), (1, &[1, 2]), (30, &[1, 2]), (1, &[1, 2, 3])]),
        NOTHING
    );
}

#[test]
fn a_follower_that_its_leader_removes_has_been_behind_for_long() {
    let mut scenario = Scenario::new();
    report_isr(&mut scenario, 0, &[1, 2, 3]);
    for (in_sync, rules) in [(&[1, 2][..], &["replica_out_of_sync"][..]), (&[1, 2, 3], &[])] {
        let connection = scenario.connect(HOST_2);
        let topic = TopicData::default()
            .with_topic_id(TOPIC_ID)
            .with_partitions(vec![PartitionData::default().with_isr(ids(in_sync))]);
        scenario.request(connection, 2, &AlterPartitionRequest::default());
        scenario.respond(connection, &AlterPartitionResponse::default().with_topics(vec![topic]));
        assert_eq!(reported_rules(&scenario), rules);
    }
}

#[test]
fn an_isr_that_stays_short_is_a_warning_although_its_replicas_are_unknown() {
    let rules_for = |isrs: &[&[i32]]| {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_2);
        for in_sync in isrs {
            let topic = TopicData::default()
                .with_topic_id(TOPIC_ID)
                .with_partitions(vec![PartitionData::default().with_isr(ids(in_sync))]);
            scenario.request(connection, 2, &AlterPartitionRequest::default());
            scenario.respond(connection, &AlterPartitionResponse::default().with_topics(vec![topic]));
            scenario.pause(6000);
        }
        scenario.request(connection, 0, &ApiVersionsRequest::default());
        reported_rules(&scenario)
    };
    assert_eq!(rules_for(&[&[1]]), ["[isr_shrunk]"]);
    assert_eq!(rules_for(&[&[1], &[1, 2]]), NOTHING);
    assert_eq!(rules_for(&[&[1, 2]]), NOTHING, "this may be an expansion");
}

#[test]
fn the_controller_shows_a_new_acl_and_the_isrs_that_shrink_after_it() {
    let report = report_of_recording("acl-stops-replication-at-controller");
    assert_eq!(listed_rules(&report), [(Warnings, "isr_shrunk")]);
    let events = report.events.iter().map(|event| event.text.to_string());
    let changes: Vec<_> = events.filter(|text| text.starts_with("The ")).collect();
    assert_eq!(
        changes,
        [
            "The ACL ALLOW DESCRIBE for User:monitor on CLUSTER kafka-cluster was created by adminclient-22 on 10.82.0.51",
            "The ISR of Yg3dNSGUSHK8rBSawBIusg-1 changed to 12",
            "The ISR of Yg3dNSGUSHK8rBSawBIusg-0 changed to 11",
            "The ISR of SVMC-PcLSzKBvEicx5r1aw-1 changed to 12",
        ]
    );
}

#[test]
fn an_unclean_election_stays_a_problem_when_everything_works_again() {
    let report = kraft_capture::report(in_repository("captures/versions/log-kafka-4.4.pcap"))
        .expect("the bundled capture should be readable");
    assert_eq!(report.problems[0].rule, "unclean_election", "{report}");
    assert_eq!(report.components[&ComponentKind::Partition][&Status::Problem], 1);
}

#[test]
fn two_distant_sightings_are_not_one_outage_if_the_broker_was_back_in_another_partition() {
    let rules = |in_between: &[i32]| {
        let mut scenario = Scenario::new();
        let other = uuid::Uuid::from_u128(77);
        for topic in [TOPIC_ID, other] {
            report_isr_of(&mut scenario, topic, 0, &[1, 2, 3]);
            report_isr_of(&mut scenario, topic, 1, &[1, 2]);
        }
        report_isr_of(&mut scenario, other, 20, in_between);
        report_isr(&mut scenario, 20, &[1, 2]);
        reported_rules(&scenario)
    };
    assert_eq!(rules(&[1, 2]), ["replica_out_of_sync"]);
    assert_eq!(rules(&[1, 2, 3]), NOTHING);
}

#[test]
fn the_isrs_that_lack_a_broker_are_not_counted() {
    let mut scenario = Scenario::new();
    for (seconds, in_sync) in [(0, &[1, 2, 3][..]), (1, &[1, 2]), (30, &[1, 2])] {
        report_isr(&mut scenario, seconds, in_sync);
        report_isr_of(&mut scenario, uuid::Uuid::from_u128(77), 0, in_sync);
    }
    assert_eq!(
        report(&scenario).problems[0].text,
        "Broker 3 has dropped out of the in-sync replicas (ISR) of orders-0 and other partitions, and has not returned"
    );
}
