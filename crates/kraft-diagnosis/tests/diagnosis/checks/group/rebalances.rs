//! Tests `kraft_diagnosis::checks::group::rebalances`.

use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::{
    HeartbeatResponse, LeaveGroupRequest, LeaveGroupResponse, SyncGroupRequest, SyncGroupResponse,
};
use kraft_net::Side;
use kraft_testing::consumer::{Consumer, billing};
use kraft_testing::recordings::report_of_recording;
use kraft_testing::reports::{first_cell, report};
use kraft_testing::scenario::{ConnectionHandle, HOST_1, Scenario};
use kraft_testing::scenes::group::{heartbeat_request, join, join_request, join_response};
use kraft_testing::scenes::progress::{NOTHING, Produce, produce_records, reported_rules, rules_after};

#[test]
fn members_that_come_and_go_faster_than_a_cron_job_are_a_warning() {
    let restarts = |period: i64| {
        let mut scenario = Scenario::new();
        for member in 0..6 {
            scenario.pause((period - 8) * 1000);
            let connection = join(&mut scenario, member);
            scenario.pause(8000);
            leave(&mut scenario, connection, member);
        }
        scenario
    };
    assert_eq!(reported_rules(&restarts(60)), NOTHING);
    let scenario = restarts(15);
    assert_eq!(reported_rules(&scenario), ["[member_churn]"]);
    assert_eq!(
        report(&scenario).warnings[0].text.to_string(),
        "Consumers keep joining and leaving group billing, 6 times in 75 s (every 15.0 s), each time about 8.0 s after \
         the join"
    );
}

#[test]
fn a_group_that_is_scaled_up_and_down_has_no_churn() {
    let mut scenario = Scenario::new();
    let connections: Vec<_> = (0..6).map(|member| join(&mut scenario, member)).collect();
    for (member, connection) in (0..).zip(connections) {
        scenario.pause(7000);
        leave(&mut scenario, connection, member);
    }
    assert_eq!(reported_rules(&scenario), NOTHING);
}

#[test]
fn workers_only_loop_if_they_never_come_to_rest() {
    let has_storm = |protocol_type: &'static str, rests: bool| {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_1);
        let join = join_request()
            .with_protocol_type(protocol_type.into())
            .with_member_id("a".into());
        let sync = SyncGroupRequest::default()
            .with_group_id(billing())
            .with_member_id("a".into());
        for generation in 1..12 {
            scenario.pause(4000);
            scenario.request(connection, 5, &join);
            scenario.respond(connection, &join_response("a", 0).with_generation_id(generation));
            scenario.request(connection, 3, &sync.clone().with_generation_id(generation));
            scenario.respond(connection, &SyncGroupResponse::default());
            if rests {
                scenario.request(connection, 4, &heartbeat_request("a").with_generation_id(generation));
                scenario.respond(connection, &HeartbeatResponse::default());
            }
        }
        let report = report(&scenario);
        let mut entries = report.problems.iter().flat_map(kraft_report::Entry::with_related);
        entries.any(|entry| entry.symptom == "rebalance_storm")
    };
    assert!(!has_storm("connect", true));
    assert!(has_storm("connect", false));
    assert!(has_storm("consumer", true));
    assert!(has_storm("", true));
}

#[test]
fn a_group_has_to_become_stable() {
    for (seconds, rules) in [(30, &["rebalance_stuck"][..]), (29, &[])] {
        let mut scenario = Scenario::new();
        Consumer::join(&mut scenario, 1)
            .send_join_request()
            .scenario
            .pause(seconds * 1000);
        let now = scenario.time_ms();
        produce_records(
            &mut scenario,
            Produce {
                timestamp_ms: now,
                ..Produce::default()
            },
        );
        assert_eq!(reported_rules(&scenario), rules);
    }
    let rebalances = |times, stable_rounds| {
        rules_after(|consumer| {
            consumer
                .repeat(times, 6, |consumer, round| consumer.rejoin(1).commit(round))
                .repeat(stable_rounds, 5, |consumer, _| consumer.fetch(9, Vec::new(), 9))
        })
    };
    // Nobody has asked this consumer to rejoin.
    const REJOINS: &str = "[unprompted_rejoin]";
    assert_eq!(
        rebalances(8, 0),
        [REJOINS],
        "it makes progress, so the storm is only related"
    );
    assert_eq!(rebalances(2, 0), NOTHING);
    assert_eq!(rebalances(8, 3), [REJOINS], "it has become stable");
    assert_eq!(
        rules_after(|consumer| consumer.repeat(8, 6, |consumer, _| consumer.rejoin(1))),
        ["rebalance_storm"]
    );
}

#[test]
fn the_timeline_the_storm_and_the_table_count_the_same_rebalances() {
    let mut scenario = Scenario::new();
    Consumer::join(&mut scenario, 1).repeat(8, 6, |consumer, round| consumer.rejoin(1).commit(round));
    let report = report(&scenario);
    let event = report
        .events
        .iter()
        .find(|event| event.text == "Group billing rebalanced");
    assert_eq!(event.expect("the timeline has the rebalances").count, 9);
    assert_eq!(
        report.warnings[0].related[0].text.to_string(),
        "Group billing has rebalanced 9 times in 48 s (every 6.0 s)"
    );
    assert_eq!(first_cell(&scenario, "groups", "Rebalances"), "9");
}

#[test]
fn the_first_join_does_not_count_toward_a_storm() {
    let is_storm = |rejoins, seconds| {
        let rules = rules_after(|consumer| consumer.repeat(rejoins, seconds, |consumer, _| consumer.rejoin(1)));
        rules.iter().any(|rule| rule.contains("rebalance_storm"))
    };
    assert!(is_storm(5, 12));
    assert!(!is_storm(4, 12), "too few");
    assert!(!is_storm(5, 7), "too short");
}

#[test]
fn the_leader_of_a_group_is_not_suspected_before_a_join_has_completed() {
    let report = report_of_recording("join-read-timeout");
    let remedy = report.problems[0].remedy.to_string();
    assert!(remedy.starts_with("The coordinator waits for a member"), "{remedy}");
}

#[test]
fn the_waits_for_one_generation_are_one_rebalance() {
    let text_after = |generations| {
        let mut scenario = Scenario::new();
        let members = ["a", "b", "c"].map(|id| (id, scenario.connect(HOST_1)));
        for generation in 1..=generations {
            for (id, connection) in members {
                scenario.request(connection, 5, &join_request().with_member_id(id.into()));
                scenario.pause(2000);
            }
            scenario.pause(20_000);
            for (id, connection) in members.into_iter().rev() {
                scenario.respond(connection, &join_response(id, 0).with_generation_id(generation));
            }
            for (id, connection) in members {
                let sync = SyncGroupRequest::default()
                    .with_group_id(billing())
                    .with_member_id(id.into());
                scenario.request(connection, 3, &sync.with_generation_id(generation));
                scenario.respond(connection, &SyncGroupResponse::default());
            }
        }
        let report = report(&scenario);
        let mut entries = report
            .problems
            .iter()
            .chain(&report.warnings)
            .flat_map(kraft_report::Entry::with_related);
        let entry = entries.find(|entry| entry.symptom == "rebalance_stuck");
        entry.unwrap_or_else(|| panic!("{report}")).text.to_string()
    };
    assert_eq!(text_after(1), "Group billing waited for a rebalance for 26 s");
    assert_eq!(
        text_after(2),
        "Group billing waited for a rebalance 2 times in 52 s, for up to 26 s"
    );
}

fn leave(scenario: &mut Scenario, connection: ConnectionHandle, member: i32) {
    let identity = MemberIdentity::default().with_member_id(member.to_string().into());
    let request = LeaveGroupRequest::default()
        .with_group_id(billing())
        .with_members(vec![identity]);
    scenario.request(connection, 4, &request);
    scenario.respond(connection, &LeaveGroupResponse::default());
    scenario.close(connection, Side::A);
}
