//! Tests how responses find their requests. The calls of a single connection are tested in `src/net/correlation.rs`.

use kraft::internals::analysis::{Analysis, Pass};
use kraft::internals::bytes::pdu::{ConnectionId, PduId};
use kraft::internals::bytes::tape::Tape;
use kraft::internals::net::pdus::NamedBroker;
use kraft::internals::net::recognize::Side;

use crate::support::floods::with_size_prefix;
use crate::support::standalone::pdu;

/// Dissects a message in a frame of its own.
fn say(analysis: &mut Analysis, connection: ConnectionId, sender: Side, message: &[u8]) -> PduId {
    let bytes = with_size_prefix(message.to_vec());
    let id = analysis.state.pdus.next_id();
    analysis.dissect(
        &pdu(&bytes, connection, sender, id.0 + 1),
        Pass::First,
        &mut Tape::new(),
    );
    id
}

/// A heartbeat of a broker.
fn asks(analysis: &mut Analysis, connection: ConnectionId, correlation_id: i32, broker: i32) -> PduId {
    let parts = [
        &[0, 63, 0, 1][..],
        &correlation_id.to_be_bytes(),
        &[0, 1, b'c', 0],
        &broker.to_be_bytes(),
        &[0; 19],
    ];
    say(analysis, connection, Side::A, &parts.concat())
}

fn answers(analysis: &mut Analysis, connection: ConnectionId, correlation_id: i32) -> PduId {
    say(
        analysis,
        connection,
        Side::B,
        &[&correlation_id.to_be_bytes()[..], &[0; 11]].concat(),
    )
}

#[test]
fn the_same_id_on_another_connection_is_another_call() {
    let mut analysis = Analysis::new();
    let [one, other] = [analysis.state.add_connection(None), analysis.state.add_connection(None)];
    let asked = asks(&mut analysis, one, 1, 3);
    let said = [other, one].map(|connection| answers(&mut analysis, connection, 1));
    assert_eq!(said.map(|id| analysis.state.pdus.partner_id(id)), [None, Some(asked)]);
}

#[test]
fn a_truncated_response_does_not_take_the_request_of_another() {
    let mut analysis = Analysis::new();
    let connection = analysis.state.add_connection(None);
    let asked = asks(&mut analysis, connection, 0x102, 3);
    let foreign = [&[][..], &[1], &[0, 0, 2]].map(|bytes| say(&mut analysis, connection, Side::B, bytes));
    let part = say(&mut analysis, connection, Side::B, &[0, 0, 1]);
    assert_eq!(analysis.state.pdus.partner_id(asked), Some(part));
    let answer = answers(&mut analysis, connection, 0x102);
    let partner = |id| analysis.state.pdus.partner_id(id);
    assert_eq!(foreign.map(partner), [None; 3]);
    assert_eq!([asked, part, answer].map(partner), [answer, asked, asked].map(Some));
}

#[test]
fn a_response_is_about_the_broker_of_its_request_if_that_is_among_the_first_thousand() {
    let mut analysis = Analysis::new();
    let connection = analysis.state.add_connection(None);
    let mut named = |broker| {
        let said = [
            asks(&mut analysis, connection, broker, broker),
            answers(&mut analysis, connection, broker),
        ];
        said.map(|id| analysis.state.pdus.named_broker(id))
    };
    for _ in 0..2 {
        (0..1000).for_each(|broker| assert_eq!(named(broker), [Some(NamedBroker::Id(broker)); 2]));
        assert_eq!(named(1000), [Some(NamedBroker::Other); 2]);
    }
}
