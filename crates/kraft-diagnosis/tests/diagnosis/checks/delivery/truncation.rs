//! Tests `kraft_diagnosis::checks::delivery::truncation`.

use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::fetch_response::EpochEndOffset;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{
    DeleteTopicsRequest, DeleteTopicsResponse, MetadataRequest, MetadataResponse, TopicName,
};
use kraft_diagnosis::Certainty;
use kraft_testing::batches::{batch, fetch_response, metadata_record, record};
use kraft_testing::consumer::Consumer;
use kraft_testing::recordings::{only_alarm, report_of_recording};
use kraft_testing::reports::report;
use kraft_testing::scenario::{Address, CONTROLLER, CONTROLLER_2, HOST_2, Scenario};
use kraft_testing::scenes::clients::orders;
use kraft_testing::scenes::metadata_log::committed_response;
use kraft_testing::scenes::progress::{
    NOTHING, Produce, TOPIC_ID, fetch_as_follower, produce_to, records, report_isr, reported_rules, rules_after,
};

#[test]
fn a_partition_that_ends_before_a_consumed_offset_has_lost_records() {
    assert_eq!(
        rules_after(|consumer| consumer.fetch(0, records(0..9), 9).fetch(4, Vec::new(), 4)),
        ["log_truncated"]
    );
    assert_eq!(
        rules_after(|consumer| consumer.fetch(0, records(0..9), 9).fetch(9, Vec::new(), 4)),
        NOTHING,
        "a new leader learns its end"
    );
    assert_eq!(
        rules_after(|consumer| consumer.fetch(0, records(0..9), 9).fetch(0, Vec::new(), 0)),
        NOTHING,
        "the topic is a new one"
    );
}

#[test]
fn a_log_that_was_filled_again_from_its_start_has_lost_all_records() {
    let mut scenario = Scenario::new();
    let mut consumer = Consumer::join(&mut scenario, 1);
    consumer.fetch(0, records(0..9), 9);
    let client_id = consumer.scenario.client_id;
    produce_to(consumer.scenario, CONTROLLER, Produce::default());
    consumer.scenario.client_id = client_id;
    consumer.fetch(4, Vec::new(), 4);
    let report = report(&scenario);
    let loss = only_alarm(&report);
    assert!(
        loss.text.contains("it had reached offset 9, and then began again at 0"),
        "{report}"
    );
    assert!(loss.remedy.contains("log.dirs"), "{report}");
}

#[test]
fn a_new_leader_that_reuses_an_offset_has_lost_records() {
    let rules = |is_one_cluster, appends: &[(Address, i64)]| {
        let mut scenario = Scenario::new();
        if is_one_cluster {
            report_cluster(&mut scenario, CONTROLLER, "one");
            report_cluster(&mut scenario, CONTROLLER_2, "one");
        }
        for &(leader, offset) in appends {
            scenario.pause(2000);
            produce_to(
                &mut scenario,
                leader,
                Produce {
                    offset,
                    ..Produce::default()
                },
            );
        }
        reported_rules(&scenario)
    };
    assert_eq!(rules(true, &[(CONTROLLER, 100), (CONTROLLER_2, 30)]), ["log_truncated"]);
    assert_eq!(rules(true, &[(CONTROLLER, 100), (CONTROLLER, 30)]), NOTHING);
    assert_eq!(
        rules(false, &[(CONTROLLER, 100), (CONTROLLER_2, 30)]),
        ["(log_truncated)"],
        "the brokers may be in two clusters"
    );
    assert_eq!(
        rules(false, &[(CONTROLLER, 100), (CONTROLLER_2, 30), (CONTROLLER, 101)]),
        NOTHING,
        "the first broker still has its records"
    );
}

#[test]
fn a_topic_with_a_new_id_has_offsets_of_its_own() {
    let rules = |second_id| {
        let mut scenario = Scenario::new();
        for (leader, id, offset) in [(CONTROLLER, TOPIC_ID, 100), (CONTROLLER_2, second_id, 30)] {
            let topic = MetadataResponseTopic::default()
                .with_name(Some(orders()))
                .with_topic_id(id);
            let response = MetadataResponse::default()
                .with_cluster_id(Some("one".into()))
                .with_topics(vec![topic]);
            scenario.pause(2000);
            let connection = scenario.connect_to(HOST_2, leader);
            scenario.request(connection, 12, &MetadataRequest::default());
            scenario.respond(connection, &response);
            produce_to(
                &mut scenario,
                leader,
                Produce {
                    offset,
                    ..Produce::default()
                },
            );
        }
        reported_rules(&scenario)
    };
    assert_eq!(rules(TOPIC_ID), ["log_truncated"]);
    assert_eq!(rules(uuid::Uuid::from_u128(0xabcd)), NOTHING);
}

#[test]
fn a_deletion_only_explains_the_lower_offsets_of_its_own_topic() {
    let rules = |deleted: &'static str| {
        let mut scenario = Scenario::new();
        let at_offset = |offset| Produce {
            offset,
            ..Produce::default()
        };
        report_cluster(&mut scenario, CONTROLLER, "one");
        report_cluster(&mut scenario, CONTROLLER_2, "one");
        produce_to(&mut scenario, CONTROLLER, at_offset(100));

        scenario.pause(2000);
        let name = TopicName(deleted.into());
        let request = DeleteTopicsRequest::default().with_topic_names(vec![name.clone()]);
        let result = DeletableTopicResult::default().with_name(Some(name));
        let connection = scenario.connect_to(HOST_2, CONTROLLER);
        scenario.request(connection, 5, &request);
        scenario.respond(
            connection,
            &DeleteTopicsResponse::default().with_responses(vec![result]),
        );

        scenario.pause(2000);
        produce_to(&mut scenario, CONTROLLER_2, at_offset(30));
        reported_rules(&scenario)
    };
    assert_eq!(rules("orders"), NOTHING);
    assert_eq!(rules("scratch"), ["log_truncated"]);
}

#[test]
fn a_follower_proves_a_loss_in_an_unclean_election_only_if_it_was_in_sync() {
    let truncated = |last_in_sync| {
        let mut scenario = Scenario::new();
        elect_uncleanly(&mut scenario, last_in_sync);
        let mut response = fetch_response("orders", Vec::new());
        response.responses[0].partitions[0].diverging_epoch =
            EpochEndOffset::default().with_epoch(0).with_end_offset(4);
        fetch_as_follower(&mut scenario, CONTROLLER, 9, &response);
        scenario
    };
    assert_only_problem(&truncated(Some(2)), "lost_in_unclean_election", Certainty::Proven);
    assert_only_problem(&truncated(None), "lost_in_unclean_election", Certainty::Likely);
    assert_only_problem(&truncated(Some(3)), "unclean_election", Certainty::Symptom);
}

#[test]
fn a_consumer_proves_a_loss_in_an_unclean_election_without_the_previous_isr() {
    let mut scenario = Scenario::new();
    let mut consumer = Consumer::join(&mut scenario, 1);
    consumer.fetch(0, records(0..9), 9);
    elect_uncleanly(consumer.scenario, None);
    consumer.fetch(4, Vec::new(), 4);
    assert_only_problem(&scenario, "lost_in_unclean_election", Certainty::Proven);
    let cause = report(&scenario)
        .problems
        .remove(0)
        .cause
        .expect("the loss should be explained");
    assert_eq!(
        cause.text.text,
        "Broker 1 became the leader of orders-0 in an unclean election, and lacked at least the records from offset 4 on"
    );
}

#[test]
fn a_loss_with_acks_1_names_that_setting_and_both_acknowledgments() {
    let report = report_of_recording("acks-1-loses-a-record");
    let loss = only_alarm(&report);
    assert!(loss.text.contains("used acks=1"), "{report}");
    for reason in ["still has the records", "goes back"] {
        assert!(loss.proof.iter().any(|item| item.reason.contains(reason)), "{reason}");
    }
}

#[test]
fn a_log_may_begin_again_after_an_unclean_election() {
    let mut scenario = Scenario::new();
    let last = Produce {
        offset: 523,
        ..Produce::default()
    };
    produce_to(&mut scenario, CONTROLLER, last);
    elect_uncleanly(&mut scenario, None);
    produce_to(&mut scenario, CONTROLLER, Produce::default());
    let report = report(&scenario);
    assert!(
        only_alarm(&report)
            .text
            .contains("offset 524, and then began again at 0"),
        "{report}"
    );
}

/// Lets `server` say that it is a broker of `cluster`.
fn report_cluster(scenario: &mut Scenario, server: Address, cluster: &'static str) {
    scenario.client_id = "admin";
    let connection = scenario.connect_to(HOST_2, server);
    scenario.request(connection, 9, &MetadataRequest::default());
    scenario.respond(
        connection,
        &MetadataResponse::default().with_cluster_id(Some(cluster.into())),
    );
}

/// Lets broker 1 win an unclean election for orders-0. `last_in_sync` is the only member of the ISR
/// before that, if the metadata log shows it.
fn elect_uncleanly(scenario: &mut Scenario, last_in_sync: Option<u8>) {
    // PartitionChangeRecord v0. Each tagged field has its tag, its size and its value.
    let change = |broker: u8, is_unclean: bool| {
        let isr = [0, 5, 2, 0, 0, 0, broker];
        let leader = [1, 4, 0, 0, 0, broker];
        let recovery_state = [5, 1, u8::from(is_unclean)];
        metadata_record(
            5,
            0,
            &[&[0; 4], TOPIC_ID.as_bytes(), &[3], &isr, &leader, &recovery_state],
        )
    };
    let mut changes = Vec::from_iter(last_in_sync.map(|broker| change(broker, false)));
    changes.push(change(1, true));

    // This response ties the topic id to the name.
    report_isr(scenario, 0, &[1, 2, 3]);
    for (offset, change) in (0..).zip(changes) {
        let response = committed_response(offset, batch(offset, 0, &[record(0, &change)]));
        fetch_as_follower(scenario, CONTROLLER_2, offset, &response);
        fetch_as_follower(
            scenario,
            CONTROLLER_2,
            offset + 1,
            &committed_response(offset + 1, Vec::new()),
        );
    }
}

/// Asserts that a scenario has exactly one problem, with this rule and certainty.
#[track_caller]
fn assert_only_problem(scenario: &Scenario, rule: &str, certainty: Certainty) {
    let report = report(scenario);
    let problems: Vec<_> = report
        .problems
        .iter()
        .map(|entry| (&*entry.rule, entry.certainty))
        .collect();
    assert_eq!(problems, [(rule, certainty)], "{report}");
}
