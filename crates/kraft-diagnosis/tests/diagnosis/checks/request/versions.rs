//! Tests `kraft_diagnosis::checks::request::versions`.

use kafka_protocol::messages::ApiVersionsResponse;
use kraft_report::Verdict;
use kraft_testing::recordings::{clients, report_of_frames_in};
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::messages::finalized;

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "api_versions_unsupported",
        triggers: |scenario| api_versions_with_error(scenario, 35),
        does_not_trigger: |scenario| api_versions_with_error(scenario, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The server does not support this version of ApiVersions; the client has to retry with a \
               supported version (KIP-511)",
    },
    Pair {
        rule: "api_versions_failed",
        triggers: |scenario| api_versions_with_error(scenario, 42),
        does_not_trigger: |scenario| api_versions_with_error(scenario, 35),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The ApiVersions request was rejected with INVALID_REQUEST (42)",
    },
];

const NOTE: &str = "client_blocks_upgrade";

#[test]
fn exactly_the_clients_that_kafka_4_rejects_get_a_note_before_the_upgrade() {
    let before = report_of_frames_in("versions/old-clients-3.9.pcap");
    assert_eq!(before.verdict, Verdict::Ok);
    assert_eq!(clients(&before.notes, NOTE), ["invoices", "mailer", "reports"]);
    let text = "Client mailer sends Produce v2, Fetch v2 and ListOffsets v0, which Kafka 4 would reject";
    assert!(before.to_string().contains(text), "{before}");

    let after = report_of_frames_in("versions/old-clients-4.2.pcap");
    assert_eq!(
        clients(&after.problems, "client_too_old"),
        ["invoices", "mailer", "reports"]
    );
    assert!(clients(&after.notes, NOTE).is_empty(), "{after}");
}

#[test]
fn the_nodes_of_an_old_cluster_are_not_old_clients() {
    for name in ["versions/log-kafka-3.3.pcap", "faults/problem-controller-down-3.3.pcap"] {
        assert!(clients(&report_of_frames_in(name).notes, NOTE).is_empty(), "{name}");
    }
}

/// Exchanges ApiVersions with the error `code`. A server that does not support the version responds in v0.
fn api_versions_with_error(scenario: &mut Scenario, code: i16) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 4, &kafka_protocol::messages::ApiVersionsRequest::default());
    match code {
        35 => scenario.respond_in_version(connection, 0, &ApiVersionsResponse::default().with_error_code(code)),
        _ => scenario.respond(connection, &finalized(&[]).with_error_code(code)),
    }
}
