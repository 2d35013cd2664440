//! Tests the rules about connections that fail before the first response, in TCP or in SASL authentication.

use std::net::SocketAddr;

use kraft::internals::analysis::Analysis;
use kraft::internals::net::gaps::StreamGaps;
use kraft::internals::net::recognize::Side;
use kraft::internals::net::tcp::{TcpEvent, TcpFrame, seen};
use kraft::internals::state::connection::session::SaslTurn;
use kraft::internals::util::pdu::FrameRef;
use kraft::internals::util::time::Timestamp;

use super::MAX_TEXT_LEN;
use crate::support::expert_items::{ExpertItem, connection_expert_items};

const SERVER: Side = Side::A;
const CLIENT: Side = Side::B;
const OPEN: u8 = seen::SYN | seen::SYN_ACK | seen::DATA;

/// How a connection ends: its TCP completeness flags, and the sender of its last frame.
type Outcome = (u8, Side);
const REFUSED: Outcome = (seen::SYN | seen::RST, SERVER);
const SYN_ONLY: Outcome = (seen::SYN, CLIENT);
const ACCEPTED: Outcome = (seen::SYN | seen::SYN_ACK, SERVER);
const CLOSED: Outcome = (OPEN | seen::FIN, SERVER);
const GIVEN_UP: Outcome = (OPEN | seen::FIN, CLIENT);

const FIRST: &str = "10.0.0.1:9093";
const SECOND: &str = "10.0.0.2:9093";

/// The connections of one host to several servers.
#[derive(Default)]
struct OneClient {
    analysis: Analysis,
    /// The time in tenths of a second. It is also the number of the last frame.
    tenths: u32,
    /// Whether a SYN is still without a response.
    has_sent_syn: bool,
    is_tls: bool,
    sasl_turn: Option<SaslTurn>,
    /// The bytes that the server and the client have sent, unless only the client has sent some.
    sent: Option<[u32; 2]>,
}

impl OneClient {
    /// A client that has had a response from the controller at `server`.
    fn knowing(server: &str) -> OneClient {
        let mut client = OneClient::default();
        client.record_response(server);
        client
    }

    /// Adds a quorum of which a voter has not been seen yet.
    fn awaiting_voter(mut self) -> OneClient {
        let state = &mut self.analysis.state;
        state.cluster.quorums.get_or_insert(state.unknown_cluster());
        self
    }

    fn now(&self) -> FrameRef {
        FrameRef {
            frame: self.tenths,
            time: Timestamp::from_millis(100 * i64::from(self.tenths)),
        }
    }

    /// Records that the controller at `server` responded to a heartbeat in plaintext.
    fn record_response(&mut self, server: &str) {
        let server = self.analysis.state.names.endpoint(socket_addresses(server)[0]);
        let now = self.now().time;
        self.analysis
            .state
            .endpoints
            .servers
            .record_first_response(server, true);
        self.analysis
            .state
            .endpoints
            .servers
            .record_controller_response(server, now);
    }

    /// Makes `times` connections to `server` with the same outcome, one every `interval` tenths of a second.
    fn connect(
        &mut self,
        server: &str,
        times: u32,
        interval: u32,
        (completeness_flags, sender): Outcome,
    ) -> &mut OneClient {
        let endpoints = socket_addresses(server);
        for _ in 0..times {
            self.tenths += interval;
            // All SYNs without a response are retransmissions of one.
            let before = match completeness_flags {
                seen::SYN if self.has_sent_syn => seen::SYN,
                flags if flags & seen::DATA != 0 => OPEN,
                _ => 0,
            };
            self.has_sent_syn |= completeness_flags == seen::SYN;
            let last = TcpFrame {
                event: TcpEvent::of_flags(before, completeness_flags, sender == CLIENT),
                completeness: completeness_flags,
                frame_ref: self.now(),
                sender,
                client: Some(CLIENT),
                addresses: endpoints,
                is_controller_port: endpoints[0].port() == 9093,
                is_tls: self.is_tls,
                has_proxy_header: false,
                sent: self.sent.unwrap_or([0, 100]).map(Some),
                unacknowledged: [None; 2],
                lost_segment_size: [0; 2],
                translated_server: None,
                follows_gap: false,
                gaps: StreamGaps {
                    captured_sides: [true; 2],
                    ..StreamGaps::default()
                },
            };
            let connection = self.sasl_turn.map(|sasl_turn| {
                let id = self.analysis.state.add_connection(Some(endpoints));
                self.analysis.state.connection_mut(id).session.sasl_turn = Some(sasl_turn);
                id
            });
            if last.has(seen::DATA) {
                self.analysis.on_tcp_frame(
                    &TcpFrame {
                        event: Some(TcpEvent::Accepted),
                        completeness: OPEN,
                        sender: CLIENT,
                        ..last
                    },
                    connection,
                );
            }
            self.analysis.on_tcp_frame(&last, connection);
        }
        self
    }

    fn expert_items(&self) -> Vec<ExpertItem> {
        connection_expert_items(&self.analysis)
            .into_iter()
            .map(|(_, item)| item)
            .collect()
    }

    fn rules(&self) -> Vec<&'static str> {
        self.expert_items().iter().map(|item| item.rule.name).collect()
    }
}

fn socket_addresses(server: &str) -> [SocketAddr; 2] {
    [server, "10.0.0.9:40000"].map(|end| end.parse().expect("the address should be valid"))
}

#[test]
fn lasting_problems_are_warnings() {
    let mut client = OneClient::knowing(FIRST);
    assert_eq!(client.connect(FIRST, 20, 3, REFUSED).rules(), ["connection_refused"]);
    assert_eq!(
        client.connect(FIRST, 20, 3, REFUSED).rules()[1..],
        ["controller_refuses_connections"]
    );
    assert_eq!(
        client.connect(FIRST, 200, 3, REFUSED).rules().len(),
        2,
        "it is reported once"
    );
    let item = &client.expert_items()[1];
    assert!(
        item.text
            .starts_with("Controller 10.0.0.1:9093 refuses all connections. Check whether it is down"),
        "{item}"
    );
    assert_eq!(
        (item.evidence.map(|(_, frame)| frame), item.occurrences),
        (Some(3), Some(240))
    );
}

#[test]
fn refused_connections_are_one_problem_until_the_server_accepts() {
    let mut client = OneClient::knowing(FIRST);
    client
        .connect(FIRST, 2, 5, REFUSED)
        .connect(FIRST, 1, 5, ACCEPTED)
        .connect(FIRST, 1, 5, REFUSED);
    let items = connection_expert_items(&client.analysis);
    let counts: Vec<_> = items.iter().map(|(_, item)| item.occurrences).collect();
    assert_eq!(counts, [Some(2), None]);
    assert_eq!(client.analysis.engine.open_count(), 1);
}

#[test]
fn only_a_repeated_attempt_is_unanswered() {
    let mut client = OneClient::knowing(FIRST);
    assert!(client.connect(FIRST, 1, 10, SYN_ONLY).rules().is_empty());
    assert_eq!(client.connect(FIRST, 1, 10, SYN_ONLY).rules(), ["syn_unanswered"]);
}

#[test]
fn a_controller_that_stays_down_is_a_problem_even_if_another_one_leads() {
    let mut client = OneClient::knowing(FIRST);
    client.record_response(SECOND);
    for _ in 0..20 {
        client.connect(FIRST, 4, 5, REFUSED).record_response(SECOND);
    }
    assert_eq!(client.rules(), ["connection_refused", "controller_refuses_connections"]);
}

#[test]
fn one_controller_may_be_down_for_a_restart() {
    let mut client = OneClient::knowing(FIRST);
    client.record_response(SECOND);
    for _ in 0..12 {
        client.connect(FIRST, 4, 5, REFUSED).record_response(SECOND);
    }
    assert_eq!(client.rules(), ["connection_refused"]);
    assert_eq!(
        client.connect(FIRST, 50, 5, REFUSED).rules()[1..],
        ["controller_refuses_connections"],
        "that one is down, too"
    );
    assert_eq!(
        client.connect(FIRST, 12, 10, SYN_ONLY).rules()[2..],
        ["syn_unanswered", "controller_unreachable"]
    );
}

#[test]
fn an_unreachable_controller_is_named_among_others() {
    assert_eq!(
        OneClient::knowing(SECOND).connect(FIRST, 20, 5, REFUSED).rules(),
        ["connection_refused", "controller_refuses_connections"]
    );
}

#[test]
fn a_port_next_to_a_controller_port_is_likely_wrong() {
    let mut client = OneClient::knowing(FIRST);
    let wrong = ["no_controller_found", "controller_refuses_connections"];
    assert_eq!(client.connect("10.0.0.1:9099", 20, 5, REFUSED).rules(), wrong);
    assert_eq!(
        client.connect("10.0.0.1:9098", 12, 10, SYN_ONLY).rules()[2..],
        ["controller_unreachable"]
    );
    assert_eq!(
        client.connect("10.0.0.1:29093", 20, 5, REFUSED).rules()[3..],
        wrong,
        "a customary controller port"
    );
    assert_eq!(
        client.connect("10.0.0.1:8080", 40, 5, REFUSED).rules().len(),
        5,
        "that is another program"
    );
    assert_eq!(
        client.connect("10.0.0.1:9092", 40, 5, REFUSED).rules()[5..],
        ["no_broker_found"]
    );
}

#[test]
fn late_controllers_are_waited_for() {
    let mut client = OneClient::default().awaiting_voter();
    client.connect("10.0.0.1:9094", 50, 5, REFUSED).record_response(FIRST);
    assert_eq!(
        client.connect("10.0.0.1:9094", 50, 5, REFUSED).rules(),
        ["no_controller_found"]
    );
    assert_eq!(
        client.connect("10.0.0.1:9094", 20, 5, REFUSED).rules()[1..],
        ["controller_refuses_connections"]
    );
}

#[test]
fn controllers_that_start_late_are_not_a_problem() {
    let mut client = OneClient::knowing(FIRST).awaiting_voter();
    assert_eq!(
        client.connect("10.0.0.1:9094", 50, 5, REFUSED).rules(),
        ["no_controller_found"]
    );
    assert_eq!(
        client.connect(SECOND, 50, 5, REFUSED).rules()[1..],
        ["connection_refused"]
    );
    assert_eq!(
        client.connect(SECOND, 50, 5, REFUSED).rules()[2..],
        ["controller_refuses_connections"],
        "the controller never starts"
    );
    // Two short restarts, one after the other.
    let mut client = OneClient::knowing(FIRST);
    client.connect(FIRST, 15, 5, REFUSED).tenths += 100;
    assert_eq!(client.connect(FIRST, 15, 5, REFUSED).rules(), ["connection_refused"; 2]);
}

#[test]
fn customary_controller_ports_are_recognized_by_the_retry_interval() {
    let rules = |port: u16, interval| {
        OneClient::default()
            .connect(&format!("10.0.0.1:{port}"), 200, interval, REFUSED)
            .rules()
    };
    assert_eq!(rules(19093, 5), ["no_controller_found"]);
    assert!(rules(19093, 10).is_empty(), "clients of a broker take a second");
    assert!([8080, 443].iter().all(|port| rules(*port, 5).is_empty()));
    assert_eq!([9092, 19092].map(|port| rules(port, 5)), [["no_broker_found"]; 2]);
}

#[test]
fn other_programs_on_the_controller_port_are_ignored() {
    let mut client = OneClient::default();
    assert!(
        client.connect(FIRST, 50, 150, REFUSED).rules().is_empty(),
        "Kafka does not wait for 15 s"
    );
    assert!(
        client
            .connect(FIRST, 5, 30, SYN_ONLY)
            .connect(FIRST, 9, 10, CLOSED)
            .connect(FIRST, 9, 10, GIVEN_UP)
            .rules()
            .is_empty()
    );
    let mut client = OneClient::default();
    assert_eq!(
        client.connect(FIRST, 30, 5, REFUSED).rules(),
        ["no_controller_found"],
        "it retries as fast as Kafka"
    );
    assert_eq!(
        client.connect(FIRST, 40, 5, REFUSED).rules()[1..],
        ["controller_refuses_connections"]
    );
}

#[test]
fn the_side_that_closes_an_unanswered_connection_matters() {
    assert_eq!(
        OneClient::knowing(FIRST).connect(FIRST, 9, 5, CLOSED).rules(),
        ["closed_without_response"]
    );
    assert_eq!(
        OneClient::knowing(FIRST).connect(FIRST, 9, 20, GIVEN_UP).rules(),
        ["controller_unresponsive"]
    );
    // The server has responded, or the client has sent no request. A FIN counts as one byte.
    for sent in [[30, 50], [1, 0]] {
        let mut client = OneClient {
            sent: Some(sent),
            ..OneClient::knowing(FIRST)
        };
        assert!(client.connect(FIRST, 9, 5, CLOSED).rules().is_empty(), "{sent:?}");
    }
}

#[test]
fn a_listener_that_responds_in_plaintext_has_no_tls() {
    let rules = |known| {
        OneClient {
            is_tls: true,
            ..OneClient::knowing(known)
        }
        .connect(FIRST, 9, 5, CLOSED)
        .rules()
    };
    assert_eq!(rules(FIRST), ["tls_to_plaintext_listener"]);
    assert_eq!(
        rules(SECOND),
        ["tls_closed_without_response", "tls_to_plaintext_listener"]
    );
}

#[test]
fn incomplete_sasl_authentication_is_reported_on_any_port() {
    let rules = |sasl_turn, end| {
        OneClient {
            sasl_turn: Some(sasl_turn),
            ..OneClient::default()
        }
        .connect("10.0.0.1:7777", 9, 5, end)
        .rules()
    };
    assert_eq!(rules(SaslTurn::Server, GIVEN_UP), ["sasl_no_response"]);
    assert_eq!(rules(SaslTurn::Server, CLOSED), ["sasl_closed"]);
    for end in [GIVEN_UP, CLOSED] {
        assert_eq!(rules(SaslTurn::Client, end), ["sasl_incomplete"]);
    }
}

#[test]
fn no_text_about_a_connection_is_longer_than_wireshark_shows() {
    let mut client = OneClient::knowing("[2001:db8:1234:5678:9abc:def:0:1]:65535");
    client.connect("[2001:db8:1234:5678:9abc:def:0:1]:65534", 20, 5, REFUSED);
    client.connect("[2001:db8:1234:5678:9abc:def:0:1]:65533", 20, 10, SYN_ONLY);
    assert_eq!(
        client.rules(),
        [
            "no_controller_found",
            "controller_refuses_connections",
            "controller_unreachable"
        ]
    );
    for item in client.expert_items() {
        assert!(item.text.len() <= MAX_TEXT_LEN, "{item}");
    }
}
