//! Tests that no error of any API goes unnoticed, and how the report describes errors whose cause it does not know.

use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, CreateTopicsRequest, CreateTopicsResponse, JoinGroupRequest,
    JoinGroupResponse,
};
use kraft_net::Side;
use kraft_protocol::schema::error_codes::{ClientReaction, ErrorCode};
use kraft_protocol::schema::errors::client_reaction;
use kraft_protocol::schema::values::ValueNames;
use kraft_protocol::schema::{self, Api, FieldSpec, FieldType, header};
use kraft_report::Verdict;
use kraft_testing::consumer::orders;
use kraft_testing::encoder::encode_message;
use kraft_testing::reports::{problem_rules, report};
use kraft_testing::scenario::{ConnectionHandle, HOST_1, Scenario};
use kraft_testing::scenes::clients::produce_to;

const UNKNOWN: i64 = 999;

/// An error code field in the response of an API.
#[derive(Clone, Copy)]
struct ErrorField {
    api: &'static Api,
    /// The newest version of the response that has the field.
    version: i16,
    field: &'static FieldSpec,
}

/// Concatenates `parts` behind a size prefix.
fn framed(parts: &[&[u8]]) -> Vec<u8> {
    let message = parts.concat();
    let size = message.len() as u32;
    [&size.to_be_bytes()[..], &message].concat()
}

/// Sends a request, and responds with the error `code` in `target`.
fn exchange_with_error(scenario: &mut Scenario, connection: ConnectionHandle, target: ErrorField, code: i64) {
    let ErrorField { api, version, field } = target;
    let choose_value = |other: &'static FieldSpec| match other.kind {
        _ if std::ptr::eq(other, field) => Some((code as i16).to_be_bytes().to_vec()),
        FieldType::String if !other.name.ends_with("Message") => Some(b"name".to_vec()),
        FieldType::Int16 if other.name == "Acks" => Some(vec![0, 1]),
        _ => None,
    };
    let key = api.request.key;
    let correlation_id = (scenario.messages.len() as i32).to_be_bytes();

    // Request header v1 adds the client id, and v2 the tagged fields.
    let header_tails: [&[u8]; 3] = [b"", b"\0\x04shop", b"\0\x04shop\0"];
    let header_tail = header_tails[header::request_version(key, version) as usize];
    let request = encode_message(api.request, version, &choose_value, &[]);
    scenario.client_bytes(
        connection,
        framed(&[
            &key.to_be_bytes(),
            &version.to_be_bytes(),
            &correlation_id,
            header_tail,
            &request,
        ]),
    );

    // Response header v1 adds the tagged fields.
    let tags = vec![0; header::response_version(key, version) as usize];
    let response = encode_message(api.response, version, &choose_value, &[]);
    scenario.server_bytes(connection, framed(&[&correlation_id, &tags, &response]));
}

/// The error code fields of all responses.
fn error_fields() -> impl Iterator<Item = ErrorField> {
    fn collect_error_fields(field: &'static FieldSpec, version: i16, found: &mut Vec<(i16, &'static FieldSpec)>) {
        if field.names == ValueNames::ErrorCodes && !found.iter().any(|(_, known)| std::ptr::eq(*known, field)) {
            found.push((version, field));
        }
        for inner in field.children().iter().filter(|inner| inner.versions.contains(version)) {
            collect_error_fields(inner, version, found);
        }
    }
    (0..).map_while(schema::api).flat_map(|api| {
        let mut found = Vec::new();
        for version in (0..=30)
            .rev()
            .filter(|version| api.response.versions.contains(*version))
        {
            collect_error_fields(&api.response.root, version, &mut found);
        }
        found
            .into_iter()
            .map(move |(version, field)| ErrorField { api, version, field })
    })
}

/// Whether an error is routine. Controllers use some errors to tell each other who the leader is. If those last, the
/// problem is that there is no leader, which other tests cover.
fn is_part_of_protocol(api: &Api, code: i64) -> bool {
    let is_quorum_api = ["Vote", "BeginQuorumEpoch", "EndQuorumEpoch", "FetchSnapshot"].contains(&api.name);
    client_reaction(api.request.key, code) == ClientReaction::Routine
        || (is_quorum_api && [-1, 6, 7, 8, 74, 75, 98].contains(&code))
}

#[test]
#[ignore = "slow"]
fn every_lasting_error_in_every_field_of_every_api_is_a_problem() {
    /// This one is only in the table of errors.
    const TOPIC_ALREADY_EXISTS: i64 = 36;

    let mut missed = Vec::new();
    let mut tried = 0;
    for target in error_fields().filter(|target| target.field.name != "TopicConfigErrorCode") {
        let ErrorField { api, version, field } = target;
        let mut missed_codes = Vec::new();
        for code in ValueNames::ErrorCodes.all().map(|(code, _)| code).chain([UNKNOWN]) {
            if is_part_of_protocol(api, code) {
                continue;
            }
            let mut scenario = Scenario::new();
            let connection = scenario.connect(HOST_1);
            for attempt in 0..8 {
                scenario.pause(if attempt == 0 { 0 } else { 5000 });
                exchange_with_error(&mut scenario, connection, target, code);
            }
            tried += 1;
            // An error that clients expect is only a note, however long it lasts. A controller's is a problem.
            let is_expected = client_reaction(api.request.key, code) == ClientReaction::Expected;
            let report = report(&scenario);
            // From v4, a broker asks on behalf of a producer, which then gets the error in its own response (KIP-890).
            if (api.name, field.name) == ("AddPartitionsToTxn", "PartitionErrorCode") && version >= 4 {
                assert_eq!(report.verdict, Verdict::Ok, "{report}");
                continue;
            }
            let is_told = if code == TOPIC_ALREADY_EXISTS {
                report.notes.iter().all(|note| note.rule != "expected_error") && !report.tables["errors"].is_empty()
            } else {
                !report.notes.is_empty()
            };
            if report.verdict != Verdict::Problems && !(is_expected && report.verdict == Verdict::Ok && is_told) {
                missed_codes.push(code);
            }
        }
        if !missed_codes.is_empty() {
            missed.push(format!("{} v{version} {}: {missed_codes:?}", api.name, field.name));
        }
    }
    assert!(
        missed.is_empty() && tried > 15_000,
        "of {tried}:\n{}",
        missed.join("\n")
    );
}

#[test]
fn every_fatal_error_is_a_problem_at_once_and_is_named() {
    let codes = ValueNames::ErrorCodes.all().chain([(UNKNOWN, "an unknown error")]);
    for (code, name) in codes.filter(|(code, _)| client_reaction(19, *code) == ClientReaction::Fatal) {
        let report = report(&failed_create_topics(code as i16, None));
        let [entry] = &report.problems[..] else {
            panic!("{name}: {report}")
        };
        let meaning = ErrorCode::from_code(code).unwrap_or(&ErrorCode::UNKNOWN).meaning;
        let meaning = meaning.replace("the server", "[::]:9093");
        let is_explained =
            entry.headline().contains(&meaning) && entry.headline().contains(name) && !entry.remedy.contains('`');
        assert!(is_explained || entry.rule != "request_failed", "{name}: {entry}");
    }
}

fn failed_create_topics(code: i16, message: Option<String>) -> Scenario {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    let topic = CreatableTopicResult::default()
        .with_name(orders())
        .with_error_code(code)
        .with_error_message(message.map(Into::into));
    scenario.request(connection, 7, &CreateTopicsRequest::default());
    scenario.respond(connection, &CreateTopicsResponse::default().with_topics(vec![topic]));
    scenario
}

#[test]
fn the_error_message_of_the_server_is_never_truncated() {
    let message = format!("{}the end", "Much comes before ".repeat(1000));
    assert!(
        report(&failed_create_topics(44, Some(message.clone()))).problems[0]
            .text
            .ends_with(&message)
    );
}

/// A producer gets these error codes, `seconds` apart.
fn produce_with_errors(errors: &[i16], seconds: i64) -> (Scenario, ConnectionHandle) {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    for error in errors {
        scenario.pause(seconds * 1000);
        produce_to(&mut scenario, connection, "orders", 0..1000, *error);
    }
    (scenario, connection)
}

#[test]
fn an_error_that_clients_retry_is_a_note_until_it_lasts() {
    let sections = |errors: &[i16], seconds| {
        let report = report(&produce_with_errors(errors, seconds).0);
        [report.problems, report.warnings, report.resolved, report.notes].map(|entries| entries.len())
    };
    assert_eq!(sections(&[0, 5, 5, 5], 2), [0, 0, 0, 1]);
    assert_eq!(sections(&[0, 5, 5, 5, 0], 2), [0, 0, 0, 0]);
    assert_eq!(sections(&[0, 5, 5, 5], 9), [0, 1, 0, 0]);
    assert_eq!(sections(&[0, 5, 5, 5, 0], 9), [0, 0, 1, 0]);
    assert_eq!(sections(&[0, 5, 5, 5], 10), [1, 0, 0, 0]);
    assert_eq!(sections(&[0, 5, 5, 5, 0], 10), [0, 1, 0, 0]);
    assert_eq!(sections(&[5, 5, 0, 5, 5], 10), [0, 1, 1, 0], "it has worked in between");
    assert_eq!(
        sections(&[5, 5, 5], 65),
        [0, 0, 0, 1],
        "the errors are too far apart to be related"
    );
}

#[test]
fn a_retriable_error_is_a_problem_if_the_client_gives_up() {
    for (closed_by, rules) in [(Side::A, &["retriable_error"][..]), (Side::B, &[])] {
        let (mut scenario, connection) = produce_with_errors(&[0, 6, 6, 6], 3);
        scenario.close(connection, closed_by);
        assert_eq!(problem_rules(&scenario), rules);
    }
}

#[test]
fn one_error_in_many_partitions_is_one_entry() {
    let text = &report(&produce_with_errors(&[6, 6, 6], 15).0).problems[0].affected;
    assert!(*text == "e.g. orders-0, orders-1 and orders-2", "{text}");
}

#[test]
fn advice_uses_the_setting_names_of_the_client_library() {
    for (software, setting) in [
        ("apache-kafka-java", "session.timeout.ms"),
        ("kafka-python", "session_timeout_ms"),
        ("sarama", "Consumer.Group.Session.Timeout"),
        ("something-new", "session.timeout.ms"),
    ] {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_1);
        scenario.request(
            connection,
            3,
            &ApiVersionsRequest::default()
                .with_client_software_name(software.into())
                .with_client_software_version("1.0".into()),
        );
        scenario.respond(connection, &ApiVersionsResponse::default());
        scenario.request(connection, 5, &JoinGroupRequest::default());
        scenario.respond(connection, &JoinGroupResponse::default().with_error_code(26));
        let remedy = &report(&scenario).problems[0].remedy;
        assert!(
            remedy.contains(&format!("Set {setting} between group.min.session.timeout.ms")),
            "{remedy}"
        );
    }
}

#[test]
fn the_cause_of_an_earlier_error_does_not_explain_another_code() {
    const NOT_ENOUGH_REPLICAS: i16 = 19;
    let rules = |later| problem_rules(&produce_with_errors(&[NOT_ENOUGH_REPLICAS, later, later, later], 10).0);
    assert_eq!(rules(NOT_ENOUGH_REPLICAS), ["not_enough_replicas"]);
    assert_eq!(rules(6), ["retriable_error"]);
}

#[test]
fn errors_that_move_from_one_partition_to_the_next_add_up() {
    let warnings = |partitions| {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_1);
        for partition in 0..partitions {
            for error in [7, 7, 7, 0] {
                scenario.pause(3000);
                produce_to(&mut scenario, connection, "orders", partition..partition + 1, error);
            }
        }
        report(&scenario).warnings.len()
    };
    assert_eq!([warnings(2), warnings(3)], [0, 1]);
}

#[test]
fn an_outage_of_more_partitions_than_can_be_tracked_is_still_a_problem() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    for _ in 0..3 {
        for first in (0..14_000).step_by(1000) {
            produce_to(&mut scenario, connection, "orders", first..first + 1000, 6);
        }
        scenario.pause(11_000);
    }
    assert_eq!(problem_rules(&scenario), ["retriable_error"]);
}
