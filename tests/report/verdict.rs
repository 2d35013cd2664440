//! Tests how troubles begin and end, and how the report tells them.

use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse, TopicName};
use kraft::internals::findings::sentence::Certainty;
use kraft::internals::net::recognize::Side;
use kraft::internals::net::tcp::seen;
use kraft::internals::report::{NotReadReason, Report, Verdict};

use super::tables::report;
use crate::rules::messages::{accepted, registration};
use crate::support::scenario::{ConnectionHandle, HOST_1, HOST_2, Scenario};

const MOVED: i16 = 6;
const TOO_FEW_REPLICAS: i16 = 19;
const DENIED: i16 = 29;

/// A producer writes to partitions of a topic, and gets the same error for each.
pub fn writes(
    scenario: &mut Scenario,
    line: ConnectionHandle,
    topic: &str,
    partitions: impl IntoIterator<Item = i32>,
    error: i16,
) {
    let partition = |index| {
        PartitionProduceResponse::default()
            .with_index(index)
            .with_error_code(error)
    };
    let topic = TopicProduceResponse::default()
        .with_name(TopicName(topic.to_owned().into()))
        .with_partition_responses(partitions.into_iter().map(partition).collect());
    scenario.request(line, 9, &ProduceRequest::default().with_acks(-1));
    scenario.respond(line, &ProduceResponse::default().with_responses(vec![topic]));
}

/// The report after producers with one id have each written to a topic.
fn after(writings: &[(u64, &str, i16)]) -> Report {
    let mut scenario = Scenario::new();
    for (host, topic, error) in writings {
        let line = scenario.connect(*host);
        writes(&mut scenario, line, topic, [0], *error);
    }
    report(&scenario)
}

#[test]
fn a_trouble_is_over_when_the_same_party_reaches_its_purpose() {
    let refused = (HOST_1, "orders", DENIED);
    let counts = |writings: &[_]| {
        let report = after(writings);
        (report.verdict, report.problems.len(), report.resolved.len())
    };
    assert_eq!(counts(&[refused, (HOST_1, "orders", 0)]), (Verdict::Ok, 0, 1));
    assert_eq!(
        counts(&[refused, (HOST_2, "orders", 0)]),
        (Verdict::Problems, 1, 0),
        "another host"
    );
    assert_eq!(
        counts(&[refused, (HOST_1, "images", 0)]),
        (Verdict::Problems, 1, 0),
        "another topic"
    );
    assert_eq!(
        counts(&[refused, (HOST_1, "orders", MOVED)]),
        (Verdict::Problems, 1, 0),
        "another error"
    );
    assert_eq!(
        counts(&[refused, (HOST_1, "orders", 0), refused]),
        (Verdict::Problems, 1, 0),
        "it is back"
    );
}

#[test]
fn one_cause_that_hits_many_producers_is_one_entry() {
    let report = after(
        &(1..=2000)
            .map(|host| (host, "orders", TOO_FEW_REPLICAS))
            .collect::<Vec<_>>(),
    );
    let [entry] = &report.problems[..] else {
        panic!("{} entries", report.problems.len())
    };
    assert_eq!((entry.count, entry.who.len()), (2000, 2000));
    assert!(entry.text.text.ends_with(" and 1997 more"), "{}", entry.text.text);
}

#[test]
fn a_trouble_that_is_over_waits_for_no_other_purpose() {
    // A connection that a controller refuses waits for this one, or for the leader at any address.
    let mut scenario = Scenario::new();
    let line = scenario.connect(HOST_2);
    scenario.request(line, 4, &registration(1));
    scenario.respond(line, &accepted(7));
    let awaits = [seen::RST, seen::SYN_ACK].map(|answer| {
        let line = scenario.connect(HOST_1);
        scenario.tcp_frame(line, seen::SYN, Side::A, 0);
        scenario.tcp_frame(line, seen::SYN | answer, Side::B, 0);
        scenario.analysis.journal.awaits_any()
    });
    assert_eq!(awaits, [true, false]);
}

#[test]
fn a_name_does_not_change_how_sure_a_finding_is() {
    assert_eq!(
        after(&[(HOST_1, "most likely", DENIED)]).problems[0].certainty,
        Certainty::Proven
    );
}

#[test]
fn harmless_events_do_not_use_the_room_of_troubles() {
    let mut scenario = Scenario::new();
    let line = scenario.connect(HOST_1);
    writes(&mut scenario, line, "first", [0], DENIED);
    (0..50).for_each(|topic| writes(&mut scenario, line, &topic.to_string(), 0..1000, MOVED));
    writes(&mut scenario, line, "last", [0], DENIED);
    let report = report(&scenario);
    let texts: Vec<&str> = report.problems.iter().map(|entry| &*entry.text.text).collect();
    assert_eq!(
        texts,
        [
            "Client broker is not authorized for WRITE on topic first",
            "Client broker is not authorized for WRITE on topic last"
        ]
    );
}

#[test]
fn the_newest_troubles_are_kept_and_the_report_says_that_others_are_missing() {
    let mut scenario = Scenario::new();
    let line = scenario.connect(HOST_1);
    (0..11_010).for_each(|topic| writes(&mut scenario, line, &topic.to_string(), [0], DENIED));
    let report = report(&scenario);
    assert!(
        report
            .problems
            .iter()
            .any(|entry| entry.text.text.ends_with("topic 11009"))
    );
    let limit = report
        .not_read
        .iter()
        .find(|it| it.text.text.contains("more problems"))
        .expect("it is said");
    assert_eq!((limit.reason, limit.count), (NotReadReason::Limit, 10));
}
