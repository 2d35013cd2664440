//! Tests how responses are matched with their requests. Matching within one connection is tested in
//! `kraft_net::correlation`.

use kraft_analysis::{Analysis, Pass};
use kraft_net::{NamedBroker, Side};
use kraft_protocol::bytes::Tape;
use kraft_protocol::util::{ConnectionId, PduId};
use kraft_testing::staging::state_mut;
use kraft_testing::standalone::pdu;
use kraft_testing::wire::with_size_prefix;

/// Dissects a message in a frame of its own.
fn dissect(analysis: &mut Analysis, connection: ConnectionId, sender: Side, message: &[u8]) -> PduId {
    let bytes = with_size_prefix(message);
    let id = analysis.state().capture.pdus.next_id();
    analysis.dissect(
        &pdu(&bytes, connection, sender, id.0 + 1),
        Pass::First,
        &mut Tape::new(),
    );
    id
}

/// Sends a BrokerHeartbeat request.
fn send_request(analysis: &mut Analysis, connection: ConnectionId, correlation_id: i32, broker: i32) -> PduId {
    let parts = [
        &[0, 63, 0, 1][..],
        &correlation_id.to_be_bytes(),
        &[0, 1, b'c', 0],
        &broker.to_be_bytes(),
        &[0; 19],
    ];
    dissect(analysis, connection, Side::A, &parts.concat())
}

fn send_response(analysis: &mut Analysis, connection: ConnectionId, correlation_id: i32) -> PduId {
    dissect(
        analysis,
        connection,
        Side::B,
        &[&correlation_id.to_be_bytes()[..], &[0; 11]].concat(),
    )
}

#[test]
fn correlation_ids_only_match_within_a_connection() {
    let mut analysis = Analysis::default();
    let [one, other] = [
        state_mut(&mut analysis).add_connection(None),
        state_mut(&mut analysis).add_connection(None),
    ];
    let request = send_request(&mut analysis, one, 1, 3);
    let ids = [other, one].map(|connection| send_response(&mut analysis, connection, 1));
    assert_eq!(
        ids.map(|id| analysis.state().capture.pdus.counterpart_id(id)),
        [None, Some(request)]
    );
}

#[test]
fn a_truncated_response_does_not_take_the_request_of_another() {
    let mut analysis = Analysis::default();
    let connection = state_mut(&mut analysis).add_connection(None);
    let request = send_request(&mut analysis, connection, 0x102, 3);
    let foreign = [&[][..], &[1], &[0, 0, 2]].map(|bytes| dissect(&mut analysis, connection, Side::B, bytes));
    let part = dissect(&mut analysis, connection, Side::B, &[0, 0, 1]);
    assert_eq!(analysis.state().capture.pdus.counterpart_id(request), Some(part));
    let response = send_response(&mut analysis, connection, 0x102);
    let counterpart = |id| analysis.state().capture.pdus.counterpart_id(id);
    assert_eq!(foreign.map(counterpart), [None; 3]);
    assert_eq!(
        [request, part, response].map(counterpart),
        [response, request, request].map(Some)
    );
}

#[test]
fn a_response_names_the_broker_of_its_request_for_the_first_thousand_brokers() {
    let mut analysis = Analysis::default();
    let connection = state_mut(&mut analysis).add_connection(None);
    let mut named_brokers = |broker| {
        let ids = [
            send_request(&mut analysis, connection, broker, broker),
            send_response(&mut analysis, connection, broker),
        ];
        ids.map(|id| analysis.state().capture.pdus.named_broker(id))
    };
    for _ in 0..2 {
        for broker in 0..1000 {
            assert_eq!(named_brokers(broker), [Some(NamedBroker::Id(broker)); 2]);
        }
        assert_eq!(named_brokers(1000), [Some(NamedBroker::Other); 2]);
    }
}
