//! Tests that a summary draws no conclusion from what a message or record lacks.

use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, FetchRequest, UpdateRaftVoterRequest, UpdateRaftVoterResponse,
};
use kafka_protocol::protocol::Request;
use kraft_analysis::write_info_line;
use kraft_protocol::bytes::StructView;
use kraft_protocol::summary::records::write_item;
use kraft_protocol::util::NameTable;
use kraft_protocol::views::View;
use kraft_protocol::views::metadata_records::MetadataRecord;
use kraft_testing::batches::{METADATA_TOPIC, batch, fetch_response, metadata_record, record};
use kraft_testing::scenario::{HOST_1, Scenario};

/// The different lines that the Info column has for a response, as more and more of it is captured.
fn lines_of_cuts<R: Request>(request: &R, response: &R::Response, [asked, answered]: [i16; 2]) -> Vec<String> {
    let mut lines = Vec::new();
    for captured in 8.. {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_1);
        scenario.request(connection, asked, request);
        scenario.truncated_response(connection, answered, response, captured);
        let sent = scenario.last();
        if sent.tape.stop().is_none() {
            break;
        }
        let mut line = String::new();
        write_info_line(&sent.dissection, &sent.bytes, &sent.tape, &scenario.analysis, &mut line);
        lines.push(line);
    }
    lines.dedup();
    lines
}

#[test]
fn a_cut_message_has_only_its_topic_or_its_error() {
    let mut response = fetch_response("orders", Vec::new());
    response.responses[0].partitions[0].error_code = 6;
    assert_eq!(
        lines_of_cuts(&FetchRequest::default(), &response, [12, 12]),
        [
            "Fetch v12 Response",
            "Fetch v12 Response, topic orders",
            "Fetch v12 Response, NOT_LEADER_OR_FOLLOWER (6)"
        ]
    );
}

#[test]
fn a_cut_version_error_is_not_malformed() {
    let api = ApiVersion::default().with_api_key(18).with_max_version(2);
    let response = ApiVersionsResponse::default()
        .with_error_code(35)
        .with_api_keys(vec![api]);
    assert_eq!(
        lines_of_cuts(&ApiVersionsRequest::default(), &response, [3, 0]),
        [
            "ApiVersions v3 Response",
            "ApiVersions v3 Response, UNSUPPORTED_VERSION (35)"
        ]
    );
}

#[test]
fn a_missing_error_code_is_no_success() {
    let response = UpdateRaftVoterResponse::default().with_error_code(127);
    let lines = lines_of_cuts(&UpdateRaftVoterRequest::default(), &response, [0, 0]);
    assert_eq!(lines[0], "UpdateRaftVoter v0 Response");
    assert!(
        lines[1].starts_with("UpdateRaftVoter v0 Response, VOTER_NOT_FOUND"),
        "{lines:?}"
    );
}

#[test]
fn a_partition_change_without_a_new_leader_names_none() {
    for (leader, ending) in [(-2_i32, "-0"), (-1, "-0, no leader"), (3, "-0, leader 3")] {
        // The partition, the topic id, and one tagged field.
        let change = metadata_record(5, 0, &[&[0; 4], &[7; 16], &[1, 1, 4], &leader.to_be_bytes()]);
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_1);
        scenario.request(connection, 12, &FetchRequest::default());
        scenario.respond(
            connection,
            &fetch_response(METADATA_TOPIC, batch(0, 0, &[record(0, &change)])),
        );

        let sent = scenario.last();
        let body = StructView::new(sent.tape.body(), &sent.bytes, 0);
        let view = body
            .find_nested::<MetadataRecord>()
            .expect("the record is decoded")
            .untyped();
        let mut label = String::new();
        write_item(view.id(), &view, false, &NameTable::default(), &mut label);
        assert!(label.ends_with(ending), "{label}");
    }
}
