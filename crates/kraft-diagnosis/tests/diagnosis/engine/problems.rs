//! Tests how problems begin and are resolved, and how the report lists them.

use kraft_diagnosis::Certainty;
use kraft_net::{Side, seen};
use kraft_report::{NotReadReason, Report, Verdict};
use kraft_testing::recordings::{cause_of, only_alarm, report_of_recording};
use kraft_testing::reports::report;
use kraft_testing::scenario::{CONTROLLER, CONTROLLER_2, HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::clients::produce_to;
use kraft_testing::scenes::messages::{accepted, registration};
use kraft_testing::scenes::progress::with_clusters;

const NOT_LEADER_OR_FOLLOWER: i16 = 6;

const TOPIC_AUTHORIZATION_FAILED: i16 = 29;

#[test]
fn a_problem_is_resolved_when_the_same_client_succeeds_with_the_same_topic() {
    let denied = (HOST_1, "orders", TOPIC_AUTHORIZATION_FAILED);
    let counts = |requests: &[_]| {
        let report = report_after(requests);
        (report.verdict, report.problems.len(), report.resolved.len())
    };
    assert_eq!(counts(&[denied, (HOST_1, "orders", 0)]), (Verdict::Ok, 0, 1));
    assert_eq!(
        counts(&[denied, (HOST_2, "orders", 0)]),
        (Verdict::Problems, 1, 0),
        "another host"
    );
    assert_eq!(
        counts(&[denied, (HOST_1, "images", 0)]),
        (Verdict::Problems, 1, 0),
        "another topic"
    );
    assert_eq!(
        counts(&[denied, (HOST_1, "orders", NOT_LEADER_OR_FOLLOWER)]),
        (Verdict::Problems, 1, 0),
        "another error"
    );
    assert_eq!(
        counts(&[denied, (HOST_1, "orders", 0), denied]),
        (Verdict::Problems, 1, 0),
        "it is back"
    );
}

#[test]
fn one_cause_that_hits_many_producers_is_one_entry() {
    let report = report_after(
        &(1..=2000)
            .map(|host| (host, "orders", TOPIC_AUTHORIZATION_FAILED))
            .collect::<Vec<_>>(),
    );
    let [entry] = &report.problems[..] else {
        panic!("{} entries", report.problems.len())
    };
    assert_eq!(
        (entry.count, entry.who.len()),
        (None, 2000),
        "too many frames for a filter"
    );
    assert_eq!(
        entry.affected.to_string(),
        format!("e.g. {}, {} and {}", entry.who[0], entry.who[1], entry.who[2])
    );
}

#[test]
fn a_resolved_problem_awaits_no_other_success() {
    // A refused connection is resolved by a connection to the same controller, or to the leader at any address.
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_2);
    scenario.request(connection, 4, &registration(1));
    scenario.respond(connection, &accepted(7));
    let open_episodes = [seen::RST, seen::SYN_ACK].map(|server_flag| {
        let connection = scenario.connect(HOST_1);
        scenario.tcp_frame(connection, seen::SYN, Side::A, 0);
        scenario.tcp_frame(connection, seen::SYN | server_flag, Side::B, 0);
        scenario.analysis.engine().open_count()
    });
    assert_eq!(open_episodes, [1, 0]);
}

#[test]
fn a_name_does_not_change_the_certainty_of_a_finding() {
    assert_eq!(
        report_after(&[(HOST_1, "most likely", TOPIC_AUTHORIZATION_FAILED)]).problems[0].certainty,
        Certainty::Proven
    );
}

#[test]
fn harmless_events_do_not_evict_problems() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    produce_to(&mut scenario, connection, "first", [0], TOPIC_AUTHORIZATION_FAILED);
    for topic in 0..50 {
        produce_to(
            &mut scenario,
            connection,
            &topic.to_string(),
            0..1000,
            NOT_LEADER_OR_FOLLOWER,
        );
    }
    produce_to(&mut scenario, connection, "last", [0], TOPIC_AUTHORIZATION_FAILED);
    let report = report(&scenario);
    let entries = report.problems.iter().flat_map(kraft_report::Entry::with_related);
    let texts: Vec<&str> = entries.map(|entry| &*entry.headline().text).collect();
    assert_eq!(
        texts,
        [
            "Client broker is not authorized for WRITE on topic first",
            "Client broker is not authorized for WRITE on topic last"
        ]
    );
}

#[test]
fn the_newest_problems_are_kept_and_the_report_says_that_others_are_missing() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    for topic in 0..10_410 {
        produce_to(
            &mut scenario,
            connection,
            &topic.to_string(),
            [0],
            TOPIC_AUTHORIZATION_FAILED,
        );
    }
    let report = report(&scenario);
    let count_of = |words: &str| {
        let entry = report.not_read.iter().find(|entry| entry.text.contains(words));
        entry.map(|entry| (entry.reason, entry.count))
    };
    assert_eq!(count_of("more problems"), Some((NotReadReason::Limit, 10_400 / 8)));

    let listed: Vec<_> = report
        .problems
        .iter()
        .flat_map(kraft_report::Entry::with_related)
        .collect();
    assert!(!listed.iter().any(|entry| entry.headline().ends_with("topic 500")));
    // The report lists the first 1,000 that remain after 1,300 old ones were evicted.
    let topic_of = |entry: &&kraft_report::Entry| entry.headline().rsplit(' ').next()?.parse::<u32>().ok();
    assert_eq!(listed.iter().filter_map(topic_of).max(), Some(2_299));
    assert_eq!(listed.len(), 1_000);
    assert_eq!(
        count_of("leaves out"),
        Some((NotReadReason::Limit, 10_410 - 1_300 - 1_000))
    );
}

#[test]
fn the_report_says_if_a_response_has_more_errors_than_are_followed() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    produce_to(
        &mut scenario,
        connection,
        "orders",
        0..5_003,
        TOPIC_AUTHORIZATION_FAILED,
    );
    let not_read = report(&scenario).not_read;
    let counts: Vec<_> = not_read.iter().map(|entry| (entry.reason, entry.count)).collect();
    assert_eq!(counts, [(NotReadReason::Limit, 3)]);
}

#[test]
fn one_fault_is_one_entry_with_one_piece_of_advice() {
    for (name, rule, consequences, warnings) in [
        // The producer repeats writes that have timed out after their append, which has a remedy of its own.
        (
            "acl-stops-replication",
            "access_denied",
            2,
            &["retry_without_idempotence"][..],
        ),
        ("compacted-tail", "group_stuck", 2, &[]),
    ] {
        let report = report_of_recording(name);
        let [entry] = &report.problems[..] else {
            panic!("{report}")
        };
        assert_eq!(
            Vec::from_iter(report.warnings.iter().map(|it| it.rule.as_str())),
            warnings
        );
        assert_eq!((entry.rule.as_str(), entry.related.len()), (rule, consequences));
        assert_ne!(entry.remedy.to_string(), "");
        for related in &entry.related {
            assert_eq!(related.remedy.to_string(), "", "{name}: {}", related.text);
        }
    }
}

#[test]
fn the_most_specific_cause_leads() {
    let report = report_of_recording("token-not-refreshed");
    assert_eq!(
        cause_of(only_alarm(&report)),
        "The OAUTHBEARER token had expired 1 s before this authentication"
    );
}

#[test]
fn a_client_that_fails_in_two_clusters_in_turn_only_recovers_in_the_one_that_accepts_it() {
    let counts = |ids| {
        let mut scenario = with_clusters(ids);
        scenario.client_id = "shop";
        let [first, second] = [CONTROLLER, CONTROLLER_2].map(|broker| scenario.connect_to(HOST_1, broker));
        // No message shows the cluster of this broker, so its failure continues the last episode.
        let unidentified = scenario.connect_to(HOST_1, HOST_2);
        for connection in [first, second, first, second, unidentified, first] {
            scenario.pause(1000);
            produce_to(&mut scenario, connection, "orders", [0], TOPIC_AUTHORIZATION_FAILED);
        }
        produce_to(&mut scenario, first, "orders", [0], 0);
        let report = report(&scenario);
        (report.problems.len(), report.resolved.len())
    };
    assert_eq!(counts(["one", "one"]), (0, 1));
    assert_eq!(counts(["one", "two"]), (1, 1));
}

/// The report after one Produce request for each host, topic and error code. All producers have the same client id.
fn report_after(requests: &[(u64, &str, i16)]) -> Report {
    let mut scenario = Scenario::new();
    for (host, topic, error) in requests {
        let connection = scenario.connect(*host);
        produce_to(&mut scenario, connection, topic, [0], *error);
    }
    report(&scenario)
}
