//! Tests nested messages from an independent encoder: requests and responses in an Envelope, its principal, and the data that
//! consumers exchange. If a nested message does not match the bytes completely, they must stay undecoded.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::consumer_protocol_assignment::{ConsumerProtocolAssignment, TopicPartition};
use kafka_protocol::messages::consumer_protocol_subscription::ConsumerProtocolSubscription;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, CreateTopicsRequest, CreateTopicsResponse, EnvelopeRequest, EnvelopeResponse,
    JoinGroupRequest, JoinGroupResponse, RequestHeader, ResponseHeader, SyncGroupRequest, SyncGroupResponse,
};
use kafka_protocol::protocol::{Encodable, StrBytes};
use kraft::internals::analysis::{Analysis, Pass, Summary};
use kraft::internals::bytes::pdu::ConnectionId;
use kraft::internals::bytes::tape::Tape;
use kraft::internals::net::recognize::Side;

use crate::support::dump;
use crate::support::rows::{RowValue, rows};
use crate::support::standalone::pdu;

const ENVELOPE: i16 = 58;
const CREATE_TOPICS: i16 = 19;

struct Talk {
    analysis: Analysis,
    connection: ConnectionId,
    frame: u32,
}

/// What was made of a PDU: its rows by path, its Info line, its dump.
struct Dissected {
    rows: Vec<(String, RowValue)>,
    info: String,
    dump: String,
}

impl Dissected {
    fn find(&self, path: &str) -> Option<&RowValue> {
        self.rows.iter().find(|(of, _)| of.ends_with(path)).map(|(_, is)| is)
    }
}

impl Talk {
    fn new() -> Talk {
        let mut analysis = Analysis::new();
        Talk {
            connection: analysis.state.add_connection(None),
            analysis,
            frame: 0,
        }
    }

    fn say(&mut self, sender: Side, captured: &[u8]) -> Dissected {
        self.frame += 1;
        let pdu = pdu(captured, self.connection, sender, self.frame);
        let mut tape = Tape::new();
        let first: Summary = self.analysis.dissect(&pdu, Pass::First, &mut tape);
        let mut info = String::new();
        let mut dump = String::new();
        // A later look says the same.
        let again = self.analysis.dissect(&pdu, Pass::Again(first.id), &mut tape);
        assert_eq!(again.inner, first.inner);
        again.write_info(captured, &tape, &mut info);
        dump::tree(&pdu, &tape, &again, &mut dump);
        let rows = rows(&tape, captured)
            .into_iter()
            .map(|row| (row.path, row.value))
            .collect();
        Dissected { rows, info, dump }
    }
}

pub fn encoded(message: &impl Encodable, version: i16) -> BytesMut {
    let mut out = BytesMut::new();
    message
        .encode(&mut out, version)
        .expect("kafka-protocol encodes what it knows");
    out
}

fn sized(parts: &[&[u8]]) -> Vec<u8> {
    let message = parts.concat();
    [&(message.len() as u32).to_be_bytes()[..], &message].concat()
}

fn header(key: i16, version: i16, correlation_id: i32) -> RequestHeader {
    RequestHeader::default()
        .with_request_api_key(key)
        .with_request_api_version(version)
        .with_correlation_id(correlation_id)
        .with_client_id(Some("admin".into()))
}

/// Type, name and whether a delegation token authenticated it, behind the version (Kafka's `DefaultPrincipalData`).
pub fn principal(name: &str) -> Bytes {
    let mut out = BytesMut::new();
    out.put_i16(0);
    out.put_slice(b"\x05User");
    out.put_u8(name.len() as u8 + 1);
    out.put_slice(name.as_bytes());
    out.put_slice(&[0, 0]);
    out.freeze()
}

fn envelope(data: Vec<u8>, principal: Bytes) -> Vec<u8> {
    let envelope = EnvelopeRequest::default()
        .with_request_data(data.into())
        .with_request_principal(Some(principal))
        .with_client_host_address(Bytes::from_static(&[192, 0, 2, 1]));
    sized(&[&encoded(&header(ENVELOPE, 0, 5), 2), &encoded(&envelope, 0)])
}

pub fn create_topics() -> Vec<u8> {
    let topic = CreatableTopic::default()
        .with_name(StrBytes::from_static_str("orders").into())
        .with_num_partitions(3);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]);
    [encoded(&header(CREATE_TOPICS, 7, 9), 2), encoded(&request, 7)].concat()
}

#[test]
fn an_envelope_shows_the_request_and_the_response_inside_it() {
    let mut scenario = Talk::new();
    let asked = scenario.say(Side::A, &envelope(create_topics(), principal("alice")));
    assert_eq!(asked.find("RequestHeader.CorrelationId"), Some(&RowValue::Int(5)));
    assert_eq!(
        asked.find("Topics[0].Name"),
        Some(&RowValue::Text(b"orders".to_vec())),
        "{}",
        asked.dump
    );
    assert!(
        asked
            .rows
            .iter()
            .any(|(_, is)| *is == RowValue::Text(b"alice".to_vec())),
        "{}",
        asked.dump
    );
    assert!(asked.info.contains(": CreateTopics v7 Request"), "{}", asked.info);
    let created = CreateTopicsResponse::default().with_throttle_time_ms(7);
    let inner = [
        encoded(&ResponseHeader::default().with_correlation_id(9), 1),
        encoded(&created, 7),
    ]
    .concat();
    let response = EnvelopeResponse::default().with_response_data(Some(inner.into()));
    let answer = sized(&[
        &encoded(&ResponseHeader::default().with_correlation_id(5), 1),
        &encoded(&response, 0),
    ]);
    let answered = scenario.say(Side::B, &answer);
    assert_eq!(
        answered.find("ThrottleTimeMs"),
        Some(&RowValue::Int(7)),
        "{}",
        answered.dump
    );
    assert!(
        answered.info.contains(": CreateTopics v7 Response"),
        "{}",
        answered.info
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
        let said = Talk::new().say(
            Side::A,
            &envelope(data.clone(), Bytes::from_static(&[0, 9, 1, 1, 0, 0])),
        );
        assert_eq!(said.find("RequestData"), Some(&RowValue::Bytes(data)), "{}", said.dump);
        assert!(said.find("Name").is_none());
    }
}

#[test]
fn nested_envelopes_are_limited() {
    let mut data = create_topics();
    for _ in 0..2000 {
        data = envelope(data, principal("a")).split_off(4);
    }
    let said = Talk::new().say(Side::A, &envelope(data, principal("a")));
    assert!(said.info.ends_with(": Envelope v0 Request"), "{}", said.info);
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
        let said = Talk::new().say(Side::A, &envelope(data, principal("alice")));
        for secret in [&b"hunter2"[..], b"pepper"] {
            let hex = data_encoding::HEXLOWER.encode(secret);
            assert!(
                !said.dump.contains(&hex) && !said.dump.contains(std::str::from_utf8(secret).expect("ASCII")),
                "{}",
                said.dump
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
    for (protocol_type, opened) in [("consumer", true), ("connect", false)] {
        let protocol = JoinGroupRequestProtocol::default()
            .with_name("range".into())
            .with_metadata(metadata.clone().freeze());
        let request = JoinGroupRequest::default()
            .with_protocol_type(protocol_type.into())
            .with_protocols(vec![protocol]);
        let said = Talk::new().say(
            Side::A,
            &sized(&[&encoded(&header(11, 5, 1), 1), &encoded(&request, 5)]),
        );
        assert_eq!(names_orders(&said), opened, "{}", said.dump);
    }
}

#[test]
fn assignments_are_decoded_in_versions_without_a_protocol_type() {
    let orders = TopicPartition::default()
        .with_topic(StrBytes::from("orders").into())
        .with_partitions(vec![7]);
    let assignment = ConsumerProtocolAssignment::default().with_assigned_partitions(vec![orders]);
    let of_consumer = [&[0, 0][..], &encoded(&assignment, 0)].concat();
    // A version, no error, the leader, its URL, an offset, and no connectors.
    let of_connect = b"\0\0\0\0\0\x06orders\0\x04http\0\0\0\0\0\0\0\x01\0\0\0\0".to_vec();
    for (bytes, opened) in [(Bytes::from(of_consumer), true), (of_connect.into(), false)] {
        let assignment = SyncGroupRequestAssignment::default().with_assignment(bytes.clone());
        let request = SyncGroupRequest::default().with_assignments(vec![assignment]);
        let response = SyncGroupResponse::default().with_assignment(bytes);
        for said in exchange((14, 3), &request, &response) {
            assert_eq!(names_orders(&said), opened, "{}", said.dump);
        }
    }
}

#[test]
fn the_leader_gets_subscriptions_in_versions_without_a_protocol_type() {
    let subscription = ConsumerProtocolSubscription::default().with_topics(vec!["orders".into()]);
    // The second one is what kafka-go writes.
    for (declared, written, opened) in [(3, 3, true), (1, 0, true), (0, 1, false), (99, 0, false)] {
        let metadata = [&[0, declared][..], &encoded(&subscription, written)].concat();
        let member = JoinGroupResponseMember::default().with_metadata(metadata.into());
        let response = JoinGroupResponse::default().with_members(vec![member]);
        let [_, said] = exchange((11, 5), &JoinGroupRequest::default(), &response);
        assert_eq!(names_orders(&said), opened, "{}", said.dump);
    }
}

/// A request and its response, in a version that is not flexible.
fn exchange((key, version): (i16, i16), request: &impl Encodable, response: &impl Encodable) -> [Dissected; 2] {
    let mut scenario = Talk::new();
    let answers = ResponseHeader::default().with_correlation_id(1);
    [
        scenario.say(
            Side::A,
            &sized(&[&encoded(&header(key, version, 1), 1), &encoded(request, version)]),
        ),
        scenario.say(Side::B, &sized(&[&encoded(&answers, 0), &encoded(response, version)])),
    ]
}

fn names_orders(said: &Dissected) -> bool {
    said.rows
        .iter()
        .any(|(_, is)| *is == RowValue::Text(b"orders".to_vec()))
}
