//! Tests `kraft_diagnosis::checks::protocol::subscription`.

use kafka_protocol::messages::JoinGroupRequest;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kraft_report::Verdict;
use kraft_testing::consumer::billing;
use kraft_testing::recordings::{only_alarm, report_of_recording};
use kraft_testing::reports::report;
use kraft_testing::scenario::{HOST_1, Scenario};

use crate::checks::pair::Pair;

/// Version 0 and one topic, with half of the length of the user data.
const CUT_OFF: &[u8] = b"\0\0\0\0\0\x01\0\x06orders\0\0";

/// The subscription stays undecoded, so the faulty bytes are no field of their own.
pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "consumer_protocol",
        triggers: |scenario| join(scenario, "consumer", CUT_OFF),
        does_not_trigger: |scenario| join(scenario, "connect", CUT_OFF),
        field: "ByteRange { at: 78, len: 2 }",
        evidence_frame: None,
        text: "is invalid or cut off, so the subscription or assignment cannot be decoded",
    },
    Pair {
        rule: "consumer_protocol",
        triggers: |scenario| join(scenario, "consumer", b"\xff\xff\0\0\0\0\0\0\0\0"),
        // Kafka reads a newer version as the newest that it knows, and ignores the rest.
        does_not_trigger: |scenario| join(scenario, "consumer", b"\0\x63\0\0\0\0\0\0\0\0more"),
        field: "ByteRange { at: 64, len: 2 }",
        evidence_frame: None,
        text: "is invalid or cut off, so the subscription or assignment cannot be decoded",
    },
];

#[test]
fn a_malformed_subscription_is_cited_when_another_member_fails() {
    let report = report_of_recording("malformed-subscription");
    let entry = only_alarm(&report);
    assert_eq!(
        entry.text.text,
        "Client legacy sent JoinGroup v2 with a malformed subscription for group catalog: User Data is invalid or cut off"
    );
    assert_eq!((entry.first_frame, &entry.errors[..]), (89, &[-1][..]));
    assert!(!entry.related.is_empty());
}

#[test]
fn a_malformed_subscription_is_no_problem_while_its_group_does_not_fail() {
    let mut scenario = Scenario::new();
    join(&mut scenario, "consumer", CUT_OFF);
    assert_eq!(report(&scenario).verdict, Verdict::Ok);
}

fn join(scenario: &mut Scenario, protocol_type: &'static str, subscription: &'static [u8]) {
    let protocol = JoinGroupRequestProtocol::default()
        .with_name("range".into())
        .with_metadata(subscription.into());
    let request = JoinGroupRequest::default()
        .with_group_id(billing())
        .with_protocol_type(protocol_type.into())
        .with_protocols(vec![protocol]);
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 2, &request);
}
