//! Decodes random messages from an independent encoder (kafka-protocol, which is generated from Kafka's message definitions)
//! and compares all values: every version, every table of the schema, every header version.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey};
use kafka_protocol::messages::broker_registration_request::{BrokerRegistrationRequest, Feature, Listener};
use kafka_protocol::messages::broker_registration_response::BrokerRegistrationResponse;
use kafka_protocol::messages::{
    ApiKey, ApiVersionsRequest, ApiVersionsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerId,
    RequestHeader, ResponseHeader,
};
use kafka_protocol::protocol::{Encodable, StrBytes};
use kraft_analysis::{Analysis, Pass, Pdu};
use kraft_net::Side;
use kraft_protocol::bytes::{ByteReader, FieldId, Tape, TapeEvent};
use kraft_protocol::decode::{Stopped, decode};
use kraft_protocol::schema::{self, Api, FieldSpec, MessageSpec, header};
use kraft_protocol::util::{ConnectionId, Direction};
use kraft_testing::rows::{Row, RowValue, rows};
use kraft_testing::staging::state_mut;
use kraft_testing::standalone::pdu;
use kraft_testing::tiling::assert_contiguous;
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;

/// The API of the random messages.
const KEY: i16 = 62;
/// The header versions of all versions of that API.
const REQUEST_HEADER: i16 = 2;
const RESPONSE_HEADER: i16 = 1;

/// Unknown tagged fields by their tags.
type Tags = BTreeMap<i32, Bytes>;
/// The path and value of each field.
type Expected = Vec<(String, RowValue)>;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn a_registration_is_decoded_as_it_was_encoded(
        version in 0..=4i16, header in request_header(), request in request(),
        response_tags in tags(), response in response(),
    ) {
        let header = header.with_request_api_key(KEY).with_request_api_version(version);
        let request = in_version(request, version);
        let response_header = ResponseHeader::default()
            .with_correlation_id(header.correlation_id)
            .with_unknown_tagged_fields(response_tags);
        let mut connection = TestConnection::new();
        let request_bytes = frame(&header, REQUEST_HEADER, &request, version);
        let expected = [request_header_rows(&header), request_rows(&request, version)].concat();
        prop_assert_eq!(connection.dissect(Side::A, &request_bytes), with_size(&request_bytes, expected));
        let response_bytes = frame(&response_header, RESPONSE_HEADER, &response, version);
        let expected = [response_header_rows(&response_header), response_rows(&response)].concat();
        prop_assert_eq!(connection.dissect(Side::B, &response_bytes), with_size(&response_bytes, expected));
    }
}

#[test]
fn random_messages_are_decoded_to_the_last_byte() {
    for api in [18, KEY, 63].map(|key| schema::api(key).expect("the API should be in the schema")) {
        for direction in [Direction::Request, Direction::Response] {
            let message = api.message(direction);
            for version in message.versions.first..=max_encodable_version(api, message) {
                assert_decodes_completely(message, version, &filled(api, direction, version));
            }
        }
    }
}

#[test]
fn every_api_has_the_header_versions_that_kafka_gives_it() {
    for api in ApiKey::iter() {
        let known = api.valid_versions();
        for version in known.min..=known.max {
            let key = api as i16;
            assert_eq!(
                header::request_version(key, version),
                api.request_header_version(version),
                "{api:?} v{version}"
            );
            assert_eq!(
                header::response_version(key, version),
                api.response_header_version(version),
                "{api:?} v{version}"
            );
        }
    }
}

#[test]
fn every_api_has_its_name_and_the_versions_that_kafka_gives_it() {
    for api in ApiKey::iter() {
        let known = schema::api(api as i16).expect("the API should be in the schema");
        let kafka = api.valid_versions();
        assert_eq!(known.name, format!("{api:?}"));
        assert!(
            known.versions().contains(kafka.min) && known.versions().contains(kafka.max),
            "{api:?}: {:?}",
            known.versions()
        );
    }
}

/// The newest version that kafka-protocol encodes. Newer ones are compared with real brokers (`captures.rs`).
fn max_encodable_version(api: &Api, message: &MessageSpec) -> i16 {
    let encoder = ApiKey::try_from(api.request.key)
        .expect("kafka-protocol should know the API")
        .valid_versions();
    message.versions.last.min(encoder.max)
}

/// Asserts that decoding consumes the whole message, visits every field of its version, and stops in every prefix.
fn assert_decodes_completely(message: &'static MessageSpec, version: i16, bytes: &[u8]) {
    let mut tape = Tape::new();
    let mut reader = ByteReader::from_slice(bytes);
    assert_eq!(
        decode(message, version, &mut reader, &mut tape),
        Ok(()),
        "{} v{version}",
        message.root.name
    );
    assert_eq!(reader.remaining(), 0, "{} v{version}", message.root.name);
    walk(&message.root, 0, &mut Vec::new(), &mut |ord, parents, field| {
        let is_in_version = parents
            .iter()
            .chain([&field])
            .all(|field| field.versions.contains(version));
        let is_decoded = tape.events().iter().any(|event| is_about(event, message.field_id(ord)));
        assert_eq!(
            is_decoded, is_in_version,
            "{} v{version}: {}",
            message.root.name, field.name
        );
    });
    for len in 0..bytes.len() {
        let mut reader = ByteReader::new(&bytes[..len], len as u32);
        tape.clear();
        assert_eq!(
            decode(message, version, &mut reader, &mut tape),
            Err(Stopped),
            "{} v{version}",
            message.root.name
        );
    }
}

/// Visits `field` and all fields in it, depth first. Each call gets the `ord` and the parent fields, outermost first.
fn walk(
    field: &'static FieldSpec,
    ord: u16,
    ancestors: &mut Vec<&'static FieldSpec>,
    visit: &mut dyn FnMut(u16, &[&'static FieldSpec], &'static FieldSpec),
) {
    visit(ord, ancestors, field);
    ancestors.push(field);
    for (child_ord, child) in field.children_with_ords(ord) {
        walk(child, child_ord, ancestors, visit);
    }
    ancestors.pop();
}

fn is_about(event: &TapeEvent, id: FieldId) -> bool {
    matches!(*event, TapeEvent::Open { field, .. } | TapeEvent::Leaf { field, .. } if field == id)
}

/// A message in which nothing is empty or null. Panics for an API that is not listed here.
fn filled(api: &Api, direction: Direction, version: i16) -> Bytes {
    let mut out = BytesMut::new();
    let result = match (api.request.key, direction) {
        (KEY, Direction::Request) => in_version(filled_registration(), version).encode(&mut out, version),
        (KEY, Direction::Response) => {
            let response = BrokerRegistrationResponse::default()
                .with_error_code(101)
                .with_broker_epoch(7);
            response.encode(&mut out, version)
        }
        (63, Direction::Request) => filled_heartbeat(version).encode(&mut out, version),
        (63, Direction::Response) => BrokerHeartbeatResponse::default()
            .with_error_code(77)
            .encode(&mut out, version),
        (18, Direction::Request) => {
            let mut request = ApiVersionsRequest::default();
            if version >= 3 {
                request = request
                    .with_client_software_name("kafka".into())
                    .with_client_software_version("4".into());
            }
            request.encode(&mut out, version)
        }
        (18, Direction::Response) => filled_api_versions(version).encode(&mut out, version),
        (key, direction) => panic!("no filled {direction:?} of API key {key}"),
    };
    result.expect("kafka-protocol should support this version");
    out.freeze()
}

fn filled_heartbeat(version: i16) -> BrokerHeartbeatRequest {
    let mut heartbeat = BrokerHeartbeatRequest::default()
        .with_broker_id(BrokerId(1))
        .with_broker_epoch(7)
        .with_want_fence(true);
    if version >= 1 {
        heartbeat.offline_log_dirs = vec![uuid::Uuid::from_u128(3)];
    }
    if version >= 2 {
        heartbeat.cordoned_log_dirs = Some(vec![uuid::Uuid::from_u128(4)]);
    }
    heartbeat
}

fn filled_api_versions(version: i16) -> ApiVersionsResponse {
    let offered = ApiVersion::default().with_api_key(62).with_max_version(4);
    let response = ApiVersionsResponse::default()
        .with_error_code(0)
        .with_api_keys(vec![offered]);
    if version < 3 {
        return response;
    }
    let supported = SupportedFeatureKey::default();
    let finalized = FinalizedFeatureKey::default();
    response
        .with_supported_features(vec![
            supported
                .with_name("metadata.version".into())
                .with_min_version(1)
                .with_max_version(25),
        ])
        .with_finalized_features_epoch(7)
        .with_finalized_features(vec![
            finalized
                .with_name("metadata.version".into())
                .with_max_version_level(21),
        ])
        .with_zk_migration_ready(true)
}

fn filled_registration() -> BrokerRegistrationRequest {
    let listener = Listener::default()
        .with_name(StrBytes::from_static_str("INTERNAL"))
        .with_host(StrBytes::from_static_str("broker-1"))
        .with_port(9092)
        .with_security_protocol(2);
    let feature = Feature::default()
        .with_name(StrBytes::from_static_str("metadata.version"))
        .with_min_supported_version(1)
        .with_max_supported_version(25);
    BrokerRegistrationRequest::default()
        .with_broker_id(BrokerId(1))
        .with_cluster_id(StrBytes::from_static_str("3iGUV1m1HTdSD1vw6s_3qA"))
        .with_incarnation_id(uuid::Uuid::from_u128(1))
        .with_listeners(vec![listener.clone(), listener])
        .with_features(vec![feature.clone(), feature])
        .with_rack(Some(StrBytes::from_static_str("rack-a")))
        .with_is_migrating_zk_broker(true)
        .with_log_dirs(vec![uuid::Uuid::from_u128(2), uuid::Uuid::from_u128(3)])
        .with_previous_broker_epoch(7)
}

/// A connection whose client has been identified by a first request.
struct TestConnection {
    analysis: Analysis,
    connection: ConnectionId,
    frame: u32,
}

impl TestConnection {
    fn new() -> TestConnection {
        let mut analysis = Analysis::default();
        let mut connection = TestConnection {
            connection: state_mut(&mut analysis).add_connection(None),
            analysis,
            frame: 0,
        };
        let header = RequestHeader::default()
            .with_request_api_key(KEY)
            .with_client_id(Some("client".into()));
        connection.dissect(
            Side::A,
            &frame(&header, REQUEST_HEADER, &BrokerRegistrationRequest::default(), 0),
        );
        connection
    }

    /// Returns the rows of a PDU, after checking that it is decoded completely and without faults.
    fn dissect(&mut self, sender: Side, captured: &[u8]) -> Expected {
        self.frame += 1;
        let pdu = Pdu {
            server: None,
            ..pdu(captured, self.connection, sender, self.frame)
        };
        let mut tape = Tape::new();
        self.analysis.dissect(&pdu, Pass::First, &mut tape);
        assert_eq!(assert_contiguous(tape.events()), pdu.length);
        assert_eq!(tape.stop(), None);
        assert!(
            !tape
                .events()
                .iter()
                .any(|event| matches!(event, TapeEvent::Fault { .. })),
            "{:?}",
            tape.events()
        );
        rows(&tape, captured)
            .into_iter()
            .map(|Row { path, value, .. }| (path, value))
            .collect()
    }
}

/// Encodes a header and a body, and prepends the size prefix.
fn frame(header: &impl Encodable, header_version: i16, body: &impl Encodable, version: i16) -> Bytes {
    let mut message = BytesMut::new();
    header
        .encode(&mut message, header_version)
        .expect("kafka-protocol encodes every header");
    body.encode(&mut message, version)
        .expect("kafka-protocol encodes every message of its version");
    let size = message.len() as u32;
    [&size.to_be_bytes()[..], &message].concat().into()
}

/// Clears the fields that `version` does not have and that kafka-protocol would reject.
fn in_version(mut request: BrokerRegistrationRequest, version: i16) -> BrokerRegistrationRequest {
    request.is_migrating_zk_broker &= version >= 1;
    request
}

fn with_size(pdu: &[u8], expected: Expected) -> Expected {
    let size = int("Size", pdu.len() as i64 - 4);
    [vec![size], expected].concat()
}

fn request_header_rows(header: &RequestHeader) -> Expected {
    let fields = vec![
        int("RequestHeader.RequestApiKey", header.request_api_key),
        int("RequestHeader.RequestApiVersion", header.request_api_version),
        int("RequestHeader.CorrelationId", header.correlation_id),
        text("RequestHeader.ClientId", header.client_id.as_ref()),
    ];
    [fields, tag_rows("RequestHeader.", &header.unknown_tagged_fields)].concat()
}

fn response_header_rows(header: &ResponseHeader) -> Expected {
    let fields = vec![int("ResponseHeader.CorrelationId", header.correlation_id)];
    [fields, tag_rows("ResponseHeader.", &header.unknown_tagged_fields)].concat()
}

fn request_rows(request: &BrokerRegistrationRequest, version: i16) -> Expected {
    let mut rows = vec![
        int("BrokerId", request.broker_id.0),
        text("ClusterId", Some(&request.cluster_id)),
        (
            "IncarnationId".to_owned(),
            RowValue::Uuid(request.incarnation_id.into_bytes()),
        ),
    ];
    rows.extend(array_rows("Listeners", &request.listeners, listener_rows));
    rows.extend(array_rows("Features", &request.features, feature_rows));
    rows.push(text("Rack", request.rack.as_ref()));
    if version >= 1 {
        rows.push((
            "IsMigratingZkBroker".to_owned(),
            RowValue::Bool(request.is_migrating_zk_broker.into()),
        ));
    }
    if version >= 2 {
        rows.extend(array_rows("LogDirs", &request.log_dirs, |path, id| {
            vec![(path, RowValue::Uuid(id.into_bytes()))]
        }));
    }
    if version >= 3 {
        rows.push(int("PreviousBrokerEpoch", request.previous_broker_epoch));
    }
    rows.extend(tag_rows("", &request.unknown_tagged_fields));
    rows
}

fn listener_rows(path: String, listener: &Listener) -> Expected {
    let fields = vec![
        (path.clone(), RowValue::Struct),
        text(&format!("{path}.Name"), Some(&listener.name)),
        text(&format!("{path}.Host"), Some(&listener.host)),
        int(&format!("{path}.Port"), listener.port),
        int(&format!("{path}.SecurityProtocol"), listener.security_protocol),
    ];
    [fields, tag_rows(&format!("{path}."), &listener.unknown_tagged_fields)].concat()
}

fn feature_rows(path: String, feature: &Feature) -> Expected {
    let fields = vec![
        (path.clone(), RowValue::Struct),
        text(&format!("{path}.Name"), Some(&feature.name)),
        int(&format!("{path}.MinSupportedVersion"), feature.min_supported_version),
        int(&format!("{path}.MaxSupportedVersion"), feature.max_supported_version),
    ];
    [fields, tag_rows(&format!("{path}."), &feature.unknown_tagged_fields)].concat()
}

fn response_rows(response: &BrokerRegistrationResponse) -> Expected {
    let fields = vec![
        int("ThrottleTimeMs", response.throttle_time_ms),
        int("ErrorCode", response.error_code),
        int("BrokerEpoch", response.broker_epoch),
    ];
    [fields, tag_rows("", &response.unknown_tagged_fields)].concat()
}

fn array_rows<T>(name: &str, elements: &[T], rows: impl Fn(String, &T) -> Expected) -> Expected {
    let mut expected = vec![(name.to_owned(), RowValue::Array(elements.len() as u32))];
    for (index, element) in elements.iter().enumerate() {
        expected.extend(rows(format!("{name}[{index}]"), element));
    }
    expected
}

fn tag_rows(prefix: &str, tags: &Tags) -> Expected {
    let mut expected = vec![(format!("{prefix}TaggedFields"), RowValue::Tags(tags.len() as u32))];
    for (index, (tag, data)) in tags.iter().enumerate() {
        let path = format!("{prefix}TaggedFields[{index}]");
        expected.extend([
            (path.clone(), RowValue::Struct),
            int(&format!("{path}.Tag"), *tag),
            int(&format!("{path}.Size"), data.len() as i64),
            (format!("{path}.Data"), RowValue::Bytes(data.to_vec())),
        ]);
    }
    expected
}

fn int(path: &str, value: impl Into<i64>) -> (String, RowValue) {
    (path.to_owned(), RowValue::Int(value.into()))
}

fn text(path: &str, value: Option<&StrBytes>) -> (String, RowValue) {
    (
        path.to_owned(),
        value.map_or(RowValue::Null, |text| RowValue::Text(text.as_bytes().to_vec())),
    )
}

fn request_header() -> impl Strategy<Value = RequestHeader> {
    (any::<i32>(), nullable(string()), tags()).prop_map(|(correlation_id, client_id, tags)| {
        RequestHeader::default()
            .with_correlation_id(correlation_id)
            .with_client_id(client_id)
            .with_unknown_tagged_fields(tags)
    })
}

fn request() -> impl Strategy<Value = BrokerRegistrationRequest> {
    let ids = (any::<i32>(), string(), uuid(), any::<i64>());
    let lists = (vec(listener(), 0..4), vec(feature(), 0..4), vec(uuid(), 0..4));
    (ids, lists, nullable(string()), any::<bool>(), tags()).prop_map(|(ids, lists, rack, migrating, tags)| {
        BrokerRegistrationRequest::default()
            .with_broker_id(BrokerId(ids.0))
            .with_cluster_id(ids.1)
            .with_incarnation_id(ids.2)
            .with_previous_broker_epoch(ids.3)
            .with_listeners(lists.0)
            .with_features(lists.1)
            .with_log_dirs(lists.2)
            .with_rack(rack)
            .with_is_migrating_zk_broker(migrating)
            .with_unknown_tagged_fields(tags)
    })
}

fn response() -> impl Strategy<Value = BrokerRegistrationResponse> {
    (any::<i32>(), any::<i16>(), any::<i64>(), tags()).prop_map(|(throttle, error, epoch, tags)| {
        BrokerRegistrationResponse::default()
            .with_throttle_time_ms(throttle)
            .with_error_code(error)
            .with_broker_epoch(epoch)
            .with_unknown_tagged_fields(tags)
    })
}

fn listener() -> impl Strategy<Value = Listener> {
    (string(), string(), any::<u16>(), any::<i16>(), tags()).prop_map(|(name, host, port, protocol, tags)| {
        Listener::default()
            .with_name(name)
            .with_host(host)
            .with_port(port)
            .with_security_protocol(protocol)
            .with_unknown_tagged_fields(tags)
    })
}

fn feature() -> impl Strategy<Value = Feature> {
    (string(), any::<i16>(), any::<i16>(), tags()).prop_map(|(name, min, max, tags)| {
        Feature::default()
            .with_name(name)
            .with_min_supported_version(min)
            .with_max_supported_version(max)
            .with_unknown_tagged_fields(tags)
    })
}

/// Strings that are empty, typical for Kafka, arbitrary, or around the length at which the prefix needs a second byte.
fn string() -> impl Strategy<Value = StrBytes> {
    prop_oneof!["", "[a-zA-Z0-9._-]{1,20}", ".{0,20}", "[a-z]{125,130}"].prop_map(StrBytes::from_string)
}

fn nullable<T: Clone + std::fmt::Debug>(some: impl Strategy<Value = T>) -> impl Strategy<Value = Option<T>> {
    prop_oneof![some.prop_map(Some), Just(None)]
}

fn uuid() -> impl Strategy<Value = uuid::Uuid> {
    any::<[u8; 16]>().prop_map(uuid::Uuid::from_bytes)
}

/// Usually no unknown tagged fields; otherwise a few, whose tags and sizes take one or more bytes.
fn tags() -> impl Strategy<Value = Tags> {
    let tag = prop_oneof![0..4i32, 126..130i32, any::<u32>().prop_map(|tag| (tag >> 1) as i32)];
    let data = prop_oneof![vec(any::<u8>(), 0..4), vec(any::<u8>(), 126..130)].prop_map(Bytes::from);
    prop_oneof![3 => Just(Tags::new()), 1 => btree_map(tag, data, 0..3)]
}
