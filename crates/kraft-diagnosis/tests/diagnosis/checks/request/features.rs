//! Tests `kraft_diagnosis::checks::request::features`.

use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{
    ApiVersionsRequest, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, GroupId,
};
use kraft_testing::findings::finding_texts;
use kraft_testing::recordings::report_of_file;
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::messages::finalized;

use crate::checks::pair::Pair;

const RULE: &str = "feature_too_low";
/// The lowest version of Fetch in Kafka 3, and in Kafka 4.
const KAFKA_3: i16 = 0;
const KAFKA_4: i16 = 4;

pub(super) const PAIRS: &[Pair] = &[Pair {
    rule: RULE,
    triggers: |scenario| join_in_vain(scenario, KAFKA_4, &[("metadata.version", 25)]),
    does_not_trigger: |scenario| join_in_vain(scenario, KAFKA_4, &[("metadata.version", 25), ("group.version", 1)]),
    field: "ErrorCode",
    evidence_frame: Some(2),
    text: "group.version is 0, but the group protocol consumer needs 1, so billing cannot be a member of group readers. \
           Raise the level with kafka-features.sh upgrade --feature group.version=1, which usually cannot be undone",
}];

#[test]
fn a_server_that_may_not_have_the_feature_is_not_told_to_raise_it() {
    for (lowest_fetch, levels) in [(KAFKA_3, &[("metadata.version", 21)][..]), (KAFKA_4, &[])] {
        let mut scenario = Scenario::new();
        join_in_vain(&mut scenario, lowest_fetch, levels);
        assert_eq!(finding_texts(&scenario, RULE), [""; 0]);
    }
}

#[test]
fn a_scram_user_that_cannot_be_created_and_its_failed_authentications_are_one_problem() {
    let report = report_of_file("scram-metadata-version.pcap.zst");
    let [problem] = &report.problems[..] else {
        panic!("{report}")
    };
    assert_eq!(problem.rule, RULE);
    let text = "metadata.version is 7 (3.3-IV3), but SCRAM needs 11 (3.5-IV2), so shop cannot authenticate";
    assert_eq!(problem.headline().to_string(), text);
    assert!(problem.remedy.contains("--feature metadata.version=11"), "{report}");
}

/// A consumer learns the finalized levels, and then gets UNSUPPORTED_VERSION for its heartbeat.
fn join_in_vain(scenario: &mut Scenario, lowest_fetch: i16, levels: &[(&'static str, i16)]) {
    scenario.client_id = "billing";
    let connection = scenario.connect(HOST_1);
    let fetch = ApiVersion::default()
        .with_api_key(1)
        .with_min_version(lowest_fetch)
        .with_max_version(17);
    scenario.request(connection, 4, &ApiVersionsRequest::default());
    scenario.respond(connection, &finalized(levels).with_api_keys(vec![fetch]));
    let heartbeat = ConsumerGroupHeartbeatRequest::default().with_group_id(GroupId("readers".into()));
    scenario.request(connection, 0, &heartbeat);
    scenario.respond(
        connection,
        &ConsumerGroupHeartbeatResponse::default().with_error_code(35),
    );
}
