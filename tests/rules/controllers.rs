//! Tests the rules about connections that fail before any message is answered: those of TCP and of SASL logins.

use std::net::SocketAddr;

use kraft::internals::analysis::Analysis;
use kraft::internals::bytes::pdu::FrameRef;
use kraft::internals::bytes::time::Timestamp;
use kraft::internals::net::recognize::Side;
use kraft::internals::net::tcp::{TcpFrame, seen};
use kraft::internals::state::connection::SaslTurn;

use super::SHOWN;
use crate::support::expert_items::{ExpertItem, connection_expert_items};

const SERVER: Side = Side::A;
const CLIENT: Side = Side::B;
const OPEN: u8 = seen::SYN | seen::SYN_ACK | seen::DATA;

/// How a connection ends: what TCP has seen of it, and who sends the last frame.
type End = (u8, Side);
const REFUSED: End = (seen::SYN | seen::RST, SERVER);
const ASKED: End = (seen::SYN, CLIENT);
const ACCEPTED: End = (seen::SYN | seen::SYN_ACK, SERVER);
const CLOSED: End = (OPEN | seen::FIN, SERVER);
const GIVEN_UP: End = (OPEN | seen::FIN, CLIENT);

const ONE: &str = "10.0.0.1:9093";
const TWO: &str = "10.0.0.2:9093";

/// The connections of one host to several servers.
#[derive(Default)]
struct OneClient {
    analysis: Analysis,
    /// The time in tenths of a second. It is also the number of each connection and of its last frame.
    tenths: u32,
    is_tls: bool,
    login: Option<SaslTurn>,
    /// The bytes that the server and the client have sent, unless only the client has sent some.
    sent: Option<[u32; 2]>,
}

impl OneClient {
    /// A client that has had an answer from this controller.
    fn knowing(server: &str) -> OneClient {
        let mut client = OneClient::default();
        client.answers(server);
        client
    }

    /// A voter has not been seen yet.
    fn awaiting_voter(mut self) -> OneClient {
        let state = &mut self.analysis.state;
        state.quorums.get_or_insert(state.unknown_cluster());
        self
    }

    fn now(&self) -> FrameRef {
        FrameRef {
            frame: self.tenths,
            time: Timestamp::from_millis(100 * i64::from(self.tenths)),
        }
    }

    /// A controller answers a heartbeat in plaintext.
    fn answers(&mut self, server: &str) {
        let server = self.analysis.state.names.endpoint(ends(server)[0]);
        let now = self.now().time;
        self.analysis.state.servers.record_first_response(server, true);
        self.analysis.state.servers.record_controller_response(server, now);
    }

    /// So many connections to a server end in the same way, one every so many tenths of a second.
    fn come_to(&mut self, server: &str, times: u32, every: u32, (bits, sender): End) -> &mut OneClient {
        let ends = ends(server);
        for _ in 0..times {
            self.tenths += every;
            let last = TcpFrame {
                stream: if bits == seen::SYN { 0 } else { self.tenths },
                completeness: bits,
                frame_ref: self.now(),
                sender,
                client: Some(CLIENT),
                addresses: ends,
                is_controller_port: ends[0].port() == 9093,
                is_tls: self.is_tls,
                sent: self.sent.unwrap_or([0, 100]).map(Some),
                unacknowledged: [None; 2],
                lost_segment_size: [0; 2],
                seq_analysis: Default::default(),
                last_ack: None,
            };
            let connection = self.login.map(|login| {
                let id = self.analysis.state.add_connection(Some(ends));
                self.analysis.state.connection_mut(id).session.sasl_turn = Some(login);
                id
            });
            if last.has(seen::DATA) {
                self.analysis.on_tcp_frame(
                    &TcpFrame {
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

    fn told(&self) -> Vec<ExpertItem> {
        connection_expert_items(&self.analysis)
            .into_iter()
            .map(|(_, told)| told)
            .collect()
    }

    fn rules(&self) -> Vec<&'static str> {
        self.told().iter().map(|told| told.rule.name).collect()
    }
}

fn ends(server: &str) -> [SocketAddr; 2] {
    [server, "10.0.0.9:40000"].map(|end| end.parse().expect("an address"))
}

#[test]
fn lasting_problems_are_warnings() {
    let mut client = OneClient::knowing(ONE);
    assert_eq!(client.come_to(ONE, 20, 3, REFUSED).rules(), ["connection_refused"]);
    assert_eq!(
        client.come_to(ONE, 20, 3, REFUSED).rules()[1..],
        ["controller_refuses_connections"]
    );
    assert_eq!(client.come_to(ONE, 200, 3, REFUSED).rules().len(), 2, "it is said once");
    let told = &client.told()[1];
    assert!(
        told.text
            .starts_with("10.0.0.1:9093 refuses all connections: is this controller down?"),
        "{told}"
    );
    assert_eq!(
        (told.evidence.map(|(_, frame)| frame), told.occurrences),
        (Some(3), Some(240))
    );
}

#[test]
fn refusals_are_one_trouble_until_the_server_accepts() {
    let mut client = OneClient::knowing(ONE);
    client
        .come_to(ONE, 2, 5, REFUSED)
        .come_to(ONE, 1, 5, ACCEPTED)
        .come_to(ONE, 1, 5, REFUSED);
    let troubles = client.analysis.journal.problems();
    let counts: Vec<_> = troubles
        .iter()
        .map(|(_, it)| (it.occurrences.count, it.resolved_at.is_some()))
        .collect();
    assert_eq!(counts, [(2, true), (1, false)]);
}

#[test]
fn only_a_repeated_attempt_is_unanswered() {
    let mut client = OneClient::knowing(ONE);
    assert!(client.come_to(ONE, 1, 10, ASKED).rules().is_empty());
    assert!(
        client.come_to(ONE, 1, 0, ASKED).rules().is_empty(),
        "the packet was captured twice"
    );
    assert_eq!(client.come_to(ONE, 1, 10, ASKED).rules(), ["syn_unanswered"]);
}

#[test]
fn a_controller_that_stays_down_is_a_trouble_even_if_another_one_leads() {
    let mut client = OneClient::knowing(ONE);
    client.answers(TWO);
    for _ in 0..20 {
        client.come_to(ONE, 4, 5, REFUSED).answers(TWO);
    }
    assert_eq!(client.rules(), ["connection_refused", "controller_refuses_connections"]);
}

#[test]
fn one_controller_may_be_down_for_a_restart() {
    let mut client = OneClient::knowing(ONE);
    client.answers(TWO);
    for _ in 0..12 {
        client.come_to(ONE, 4, 5, REFUSED).answers(TWO);
    }
    assert_eq!(client.rules(), ["connection_refused"]);
    assert_eq!(
        client.come_to(ONE, 50, 5, REFUSED).rules()[1..],
        ["controller_refuses_connections"],
        "that one is down, too"
    );
    assert_eq!(
        client.come_to(ONE, 12, 10, ASKED).rules()[2..],
        ["syn_unanswered", "controller_unreachable"]
    );
}

#[test]
fn an_unreachable_controller_is_named_among_others() {
    assert_eq!(
        OneClient::knowing(TWO).come_to(ONE, 20, 5, REFUSED).rules(),
        ["connection_refused", "controller_refuses_connections"]
    );
}

#[test]
fn a_port_next_to_a_controller_port_is_likely_wrong() {
    let mut client = OneClient::knowing(ONE);
    let wrong = ["no_controller_found", "controller_refuses_connections"];
    assert_eq!(client.come_to("10.0.0.1:9099", 20, 5, REFUSED).rules(), wrong);
    assert_eq!(
        client.come_to("10.0.0.1:9098", 12, 10, ASKED).rules()[2..],
        ["controller_unreachable"]
    );
    assert_eq!(
        client.come_to("10.0.0.1:29093", 20, 5, REFUSED).rules()[3..],
        wrong,
        "a port by custom"
    );
    assert_eq!(
        client.come_to("10.0.0.1:8080", 40, 5, REFUSED).rules().len(),
        5,
        "that is another program"
    );
    assert_eq!(
        client.come_to("10.0.0.1:9092", 40, 5, REFUSED).rules()[5..],
        ["no_broker_found"]
    );
}

#[test]
fn late_controllers_are_waited_for() {
    let mut client = OneClient::default().awaiting_voter();
    client.come_to("10.0.0.1:9094", 50, 5, REFUSED).answers(ONE);
    assert_eq!(
        client.come_to("10.0.0.1:9094", 50, 5, REFUSED).rules(),
        ["no_controller_found"]
    );
    assert_eq!(
        client.come_to("10.0.0.1:9094", 20, 5, REFUSED).rules()[1..],
        ["controller_refuses_connections"]
    );
}

#[test]
fn controllers_that_come_late_are_no_trouble() {
    let mut client = OneClient::knowing(ONE).awaiting_voter();
    assert_eq!(
        client.come_to("10.0.0.1:9094", 50, 5, REFUSED).rules(),
        ["no_controller_found"]
    );
    assert_eq!(client.come_to(TWO, 50, 5, REFUSED).rules()[1..], ["connection_refused"]);
    assert_eq!(
        client.come_to(TWO, 50, 5, REFUSED).rules()[2..],
        ["controller_refuses_connections"],
        "it does not come"
    );
    // Two short restarts, one after the other.
    let mut client = OneClient::knowing(ONE);
    client.come_to(ONE, 15, 5, REFUSED).tenths += 100;
    assert_eq!(client.come_to(ONE, 15, 5, REFUSED).rules(), ["connection_refused"; 2]);
}

#[test]
fn customary_controller_ports_are_recognized_by_the_pace() {
    let rules = |port: u16, every| {
        OneClient::default()
            .come_to(&format!("10.0.0.1:{port}"), 200, every, REFUSED)
            .rules()
    };
    assert_eq!(rules(19093, 5), ["no_controller_found"]);
    assert!(rules(19093, 10).is_empty(), "clients of a broker take a second");
    assert!([8080, 443].iter().all(|port| rules(*port, 5).is_empty()));
    assert_eq!([9092, 19092].map(|port| rules(port, 5)), [["no_broker_found"]; 2]);
}

#[test]
fn other_programs_on_the_port_of_controllers_are_left_alone() {
    let mut client = OneClient::default();
    assert!(
        client.come_to(ONE, 50, 150, REFUSED).rules().is_empty(),
        "Kafka does not wait for 15 s"
    );
    assert!(
        client
            .come_to(ONE, 5, 30, ASKED)
            .come_to(ONE, 9, 10, CLOSED)
            .come_to(ONE, 9, 10, GIVEN_UP)
            .rules()
            .is_empty()
    );
    let mut client = OneClient::default();
    assert_eq!(
        client.come_to(ONE, 30, 5, REFUSED).rules(),
        ["no_controller_found"],
        "as stubborn as Kafka"
    );
    assert_eq!(
        client.come_to(ONE, 40, 5, REFUSED).rules()[1..],
        ["controller_refuses_connections"]
    );
}

#[test]
fn the_side_that_closes_an_unanswered_connection_matters() {
    assert_eq!(
        OneClient::knowing(ONE).come_to(ONE, 9, 5, CLOSED).rules(),
        ["closed_without_response", "closed_without_response_again"]
    );
    assert_eq!(
        OneClient::knowing(ONE).come_to(ONE, 9, 20, GIVEN_UP).rules(),
        ["client_gave_up", "controller_unresponsive"]
    );
    // The server has answered, or the client has not asked. A FIN counts as one byte.
    for sent in [[30, 50], [1, 0]] {
        let mut client = OneClient {
            sent: Some(sent),
            ..OneClient::knowing(ONE)
        };
        assert!(client.come_to(ONE, 9, 5, CLOSED).rules().is_empty(), "{sent:?}");
    }
}

#[test]
fn a_listener_that_answers_in_plaintext_has_no_tls() {
    let rules = |known| {
        OneClient {
            is_tls: true,
            ..OneClient::knowing(known)
        }
        .come_to(ONE, 9, 5, CLOSED)
        .rules()
    };
    assert_eq!(rules(ONE), ["tls_to_plaintext_listener"]);
    assert_eq!(rules(TWO), ["tls_closed_without_response", "tls_to_plaintext_listener"]);
}

#[test]
fn unfinished_logins_are_reported_on_any_port() {
    let rules = |login, end| {
        OneClient {
            login: Some(login),
            ..OneClient::default()
        }
        .come_to("10.0.0.1:7777", 9, 5, end)
        .rules()
    };
    assert_eq!(
        rules(SaslTurn::Server, GIVEN_UP),
        ["sasl_no_response", "sasl_no_response_again"]
    );
    assert_eq!(rules(SaslTurn::Server, CLOSED), ["sasl_closed", "sasl_closed_again"]);
    for end in [GIVEN_UP, CLOSED] {
        assert_eq!(
            rules(SaslTurn::Client, end),
            ["sasl_incomplete", "sasl_incomplete_again"]
        );
    }
}

#[test]
fn no_text_about_a_connection_is_longer_than_wireshark_shows() {
    let mut client = OneClient::knowing("[2001:db8:1234:5678:9abc:def:0:1]:65535");
    client.come_to("[2001:db8:1234:5678:9abc:def:0:1]:65534", 20, 5, REFUSED);
    client.come_to("[2001:db8:1234:5678:9abc:def:0:1]:65533", 20, 10, ASKED);
    assert_eq!(
        client.rules(),
        [
            "no_controller_found",
            "controller_refuses_connections",
            "controller_unreachable"
        ]
    );
    client
        .told()
        .iter()
        .for_each(|told| assert!(told.text.len() <= SHOWN, "{told}"));
}
