//! Tests nested messages from an independent encoder: requests and responses in an Envelope, its principal, and the data that
//! consumers exchange. If a nested message does not match the bytes completely, they must stay undecoded.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::consumer_protocol_assignment::{ConsumerProtocolAssignment, TopicPartition};
use kafka_protocol::messages::consumer_protocol_subscription::ConsumerProtocolSubscription;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, CreateTopicsResponse, EnvelopeRequest, EnvelopeResponse, JoinGroupRequest,
    JoinGroupResponse, ResponseHeader, SyncGroupRequest, SyncGroupResponse,
};
use kafka_protocol::protocol::{Encodable, StrBytes};
use kraft_analysis::{Analysis, Dissection, Pass, write_info};
use kraft_export::DecodedMessage;
use kraft_net::Side;
use kraft_protocol::bytes::Tape;
use kraft_protocol::util::ConnectionId;
use kraft_testing::envelopes::{create_topics, encoded, header, principal};
use kraft_testing::rows::{RowValue, rows};
use kraft_testing::staging::state_mut;
use kraft_testing::standalone::pdu;

const ENVELOPE: i16 = 58;

struct TestConnection {
    analysis: Analysis,
    connection: ConnectionId,
    frame: u32,
}

/// The result of dissecting a PDU: its rows by path, its Info column and its tree as text.
struct Dissected {
    rows: Vec<(String, RowValue)>,
    info: String,
    dump: String,
}

impl Dissected {
    fn find(&self, path: &str) -> Option<&RowValue> {
        self.rows
            .iter()
            .find(|(row_path, _)| row_path.ends_with(path))
            .map(|(_, value)| value)
    }
}

impl TestConnection {
    fn new() -> TestConnection {
        let mut analysis = Analysis::default();
        TestConnection {
            connection: state_mut(&mut analysis).add_connection(None),
            analysis,
            frame: 0,
        }
    }

    fn dissect(&mut self, sender: Side, captured: &[u8]) -> Dissected {
        self.frame += 1;
        let pdu = pdu(captured, self.connection, sender, self.frame);
        let mut tape = Tape::new();
        let first: Dissection = self.analysis.dissect(&pdu, Pass::First, &mut tape);
        let mut info = String::new();
        let mut dump = String::new();
        // The second pass must agree with the first.
        let second = self.analysis.dissect(&pdu, Pass::Again(first.id), &mut tape);
        assert_eq!(second.inner, first.inner);
        write_info(&second, captured, &tape, self.analysis.state(), &mut info);
        dump.push_str(&DecodedMessage::from_pdu(&second, &pdu, &tape).to_string());
        let rows = rows(&tape, captured)
            .into_iter()
            .map(|row| (row.path, row.value))
            .collect();
        Dissected { rows, info, dump }
    }
}

fn sized(parts: &[&[u8]]) -> Vec<u8> {
    let message = parts.concat();
    [&(message.len() as u32).to_be_bytes()[..], &message].concat()
}

fn envelope(data: Vec<u8>, principal: Bytes) -> Vec<u8> {
    let envelope = EnvelopeRequest::default()
        .with_request_data(data.into())
        .with_request_principal(Some(principal))
        .with_client_host_address(Bytes::from_static(&[192, 0, 2, 1]));
    sized(&[&encoded(&header(ENVELOPE, 0, 5), 2), &encoded(&envelope, 0)])
}

#[test]
fn an_envelope_shows_the_request_and_the_response_inside_it() {
    let mut connection = TestConnection::new();
    let dissected_request = connection.dissect(Side::A, &envelope(create_topics(), principal("alice")));
    assert_eq!(
        dissected_request.find("RequestHeader.CorrelationId"),
        Some(&RowValue::Int(5))
    );
    assert_eq!(
        dissected_request.find("Topics[0].Name"),
        Some(&RowValue::Text(b"orders".to_vec())),
        "{}",
        dissected_request.dump
    );
    assert!(
        dissected_request
            .rows
            .iter()
            .any(|(_, value)| *value == RowValue::Text(b"alice".to_vec())),
        "{}",
        dissected_request.dump
    );
    assert!(
        dissected_request.info.contains(": CreateTopics v7 Request"),
        "{}",
        dissected_request.info
    );
    let created = CreateTopicsResponse::default().with_throttle_time_ms(7);
    let inner = [
        encoded(&ResponseHeader::default().with_correlation_id(9), 1),
        encoded(&created, 7),
    ]
    .concat();
    let response = EnvelopeResponse::default().with_response_data(Some(inner.into()));
    let response_bytes = sized(&[
        &encoded(&ResponseHeader::default().with_correlation_id(5), 1),
        &encoded(&response, 0),
    ]);
    let dissected_response = connection.dissect(Side::B, &response_bytes);
    assert_eq!(
        dissected_response.find("ThrottleTimeMs"),
        Some(&RowValue::Int(7)),
        "{}",
        dissected_response.dump
    );
    assert!(
        dissected_response.info.contains(": CreateTopics v7 Response"),
        "{}",
        dissected_response.info
    );
}

#[test]
fn nested_messages_with_left_over_bytes_are_not_decoded() {
    let whole = create_topics();
    let damaged: Vec<Vec<u8>> = vec![
        whole[..whole.len() - 1].to_vec(),
        [&whole[..], &[0]].concat(),
        vec![0xff; 40],
        vec![],
    ];
    for data in damaged {
        let dissected = TestConnection::new().dissect(
            Side::A,
            &envelope(data.clone(), Bytes::from_static(&[0, 9, 1, 1, 0, 0])),
        );
        assert_eq!(
            dissected.find("RequestData"),
            Some(&RowValue::Bytes(data)),
            "{}",
            dissected.dump
        );
        assert!(dissected.find("Name").is_none());
    }
}

#[test]
fn nested_envelopes_are_limited() {
    let mut data = create_topics();
    for _ in 0..2000 {
        data = envelope(data, principal("a")).split_off(4);
    }
    let dissected = TestConnection::new().dissect(Side::A, &envelope(data, principal("a")));
    assert!(dissected.info.ends_with(": Envelope v0 Request"), "{}", dissected.info);
}

#[test]
fn secrets_in_damaged_envelopes_are_not_shown() {
    let upsertion = ScramCredentialUpsertion::default()
        .with_name("alice".into())
        .with_mechanism(1)
        .with_salt(Bytes::from_static(b"pepperpepper"))
        .with_salted_password(Bytes::from_static(b"hunter2hunter2"));
    let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion]);
    let whole = [encoded(&header(51, 0, 9), 2), encoded(&request, 0)].concat();
    for data in [whole.clone(), whole[..whole.len() - 2].to_vec()] {
        let dissected = TestConnection::new().dissect(Side::A, &envelope(data, principal("alice")));
        for secret in [&b"hunter2"[..], b"pepper"] {
            let hex = data_encoding::HEXLOWER.encode(secret);
            assert!(
                !dissected.dump.contains(&hex) && !dissected.dump.contains(std::str::from_utf8(secret).expect("ASCII")),
                "{}",
                dissected.dump
            );
        }
    }
}

#[test]
fn consumer_subscriptions_are_decoded() {
    let subscription = ConsumerProtocolSubscription::default().with_topics(vec!["orders".into()]);
    let mut metadata = BytesMut::new();
    metadata.put_i16(1);
    metadata.extend(encoded(&subscription, 1));
    for (protocol_type, is_decoded) in [("consumer", true), ("connect", false)] {
        let protocol = JoinGroupRequestProtocol::default()
            .with_name("range".into())
            .with_metadata(metadata.clone().freeze());
        let request = JoinGroupRequest::default()
            .with_protocol_type(protocol_type.into())
            .with_protocols(vec![protocol]);
        let dissected = TestConnection::new().dissect(
            Side::A,
            &sized(&[&encoded(&header(11, 5, 1), 1), &encoded(&request, 5)]),
        );
        assert_eq!(mentions_orders(&dissected), is_decoded, "{}", dissected.dump);
    }
}

#[test]
fn assignments_are_decoded_in_versions_without_a_protocol_type() {
    let orders = TopicPartition::default()
        .with_topic(StrBytes::from("orders").into())
        .with_partitions(vec![7]);
    let assignment = ConsumerProtocolAssignment::default().with_assigned_partitions(vec![orders]);
    let consumer_data = [&[0, 0][..], &encoded(&assignment, 0)].concat();
    // A version, no error, the leader, its URL, an offset, and no connectors.
    let connect_data = b"\0\0\0\0\0\x06orders\0\x04http\0\0\0\0\0\0\0\x01\0\0\0\0".to_vec();
    for (bytes, is_decoded) in [(Bytes::from(consumer_data), true), (connect_data.into(), false)] {
        let assignment = SyncGroupRequestAssignment::default().with_assignment(bytes.clone());
        let request = SyncGroupRequest::default().with_assignments(vec![assignment]);
        let response = SyncGroupResponse::default().with_assignment(bytes);
        for dissected in exchange((14, 3), &request, &response) {
            assert_eq!(mentions_orders(&dissected), is_decoded, "{}", dissected.dump);
        }
    }
}

#[test]
fn the_leader_gets_subscriptions_in_versions_without_a_protocol_type() {
    let subscription = ConsumerProtocolSubscription::default().with_topics(vec!["orders".into()]);
    // The second case is what kafka-go writes.
    for (declared, written, is_decoded) in [(3, 3, true), (1, 0, true), (0, 1, false), (99, 0, false)] {
        let metadata = [&[0, declared][..], &encoded(&subscription, written)].concat();
        let member = JoinGroupResponseMember::default().with_metadata(metadata.into());
        let response = JoinGroupResponse::default().with_members(vec![member]);
        let [_, dissected] = exchange((11, 5), &JoinGroupRequest::default(), &response);
        assert_eq!(mentions_orders(&dissected), is_decoded, "{}", dissected.dump);
    }
}

/// A request and its response, in a version that is not flexible.
fn exchange((key, version): (i16, i16), request: &impl Encodable, response: &impl Encodable) -> [Dissected; 2] {
    let mut connection = TestConnection::new();
    let response_header = ResponseHeader::default().with_correlation_id(1);
    [
        connection.dissect(
            Side::A,
            &sized(&[&encoded(&header(key, version, 1), 1), &encoded(request, version)]),
        ),
        connection.dissect(
            Side::B,
            &sized(&[&encoded(&response_header, 0), &encoded(response, version)]),
        ),
    ]
}

fn mentions_orders(dissected: &Dissected) -> bool {
    dissected
        .rows
        .iter()
        .any(|(_, value)| *value == RowValue::Text(b"orders".to_vec()))
}
