//! Rules for failed connections: refused, not answered, or closed without an answer.
//!
//! Wireshark calls the dissector only for segments with data, so it never sees a refused SYN. There are three ways to see such
//! frames. A listener on the tap `tcp` is called too late to add items to a frame, and not at all in the first of tshark's two
//! passes. A postdissector is called for every frame of every protocol, which costs time. The dissector of TCP's MSS option is
//! called for each SYN. `epan/connections.c` combines the last two: the first SYN to a port that Kafka may use, or the
//! first Kafka message, registers the postdissector. For captures without Kafka, the cost is one comparison per SYN.
//!
//! Each cause is reported once as a note, and once more as a warning if it continues. Short interruptions are part of every
//! restart. If one controller is down while another one is the leader, there is no warning, either.

use crate::bytes::pdu::ConnectionId;
use crate::bytes::rule::Group::Sequence;
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::{Error, Note, Warn};
use crate::findings::wording::{Wording, Wordings};
use crate::net::recognize::Side;
use crate::net::tcp::{SeriesId, ServerKind, TcpSeries, TcpTrouble, Transport};
use crate::net::tls::RepetitionId;

/// A finding about a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionFinding {
    /// The frame.
    pub frame: u32,
    /// The events that it is about.
    pub about: FailedAttempts,
    /// The rule.
    pub rule: &'static Rule,
    /// Its text.
    pub wording: Wording,
    /// The connection and the side of its client, if it is about a client of brokers that has sent requests there.
    pub client: Option<(ConnectionId, Side)>,
}

/// Events that belong together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FailedAttempts {
    /// Connections that fail.
    Connections(SeriesId),
    /// TLS handshakes that fail, or encrypted connections.
    Handshakes(RepetitionId),
}

/// All rules about connections, except those about TLS.
pub static RULES: [&Rule; 17] = [
    &CONNECTION_REFUSED,
    &NOBODY_LISTENS,
    &SYN_UNANSWERED,
    &NOBODY_ANSWERS,
    &CLOSED_UNANSWERED,
    &CLOSES_UNANSWERED,
    &GAVE_UP,
    &SILENT_CONTROLLER,
    &TLS_UNANSWERED,
    &TLS_CLIENT,
    &SASL_UNANSWERED,
    &SASL_SILENT,
    &SASL_CUT,
    &SASL_CUTS,
    &SASL_UNFINISHED,
    &SASL_NEVER_FINISHED,
    &NO_CONTROLLER_FOUND,
];

static CONNECTION_REFUSED: Rule =
    Rule::new("connection_refused", Note, Sequence, "Connection to a controller was refused");
static NOBODY_LISTENS: Rule = Rule::new("nobody_listens", Warn, Sequence, "Controller refuses all connections");
static SYN_UNANSWERED: Rule =
    Rule::new("syn_unanswered", Note, Sequence, "Controller did not answer a connection attempt");
static NOBODY_ANSWERS: Rule =
    Rule::new("nobody_answers", Warn, Sequence, "Controller does not answer connection attempts");
static CLOSED_UNANSWERED: Rule =
    Rule::new("closed_unanswered", Note, Sequence, "Server closed a new connection without an answer");
static CLOSES_UNANSWERED: Rule =
    Rule::new("closes_unanswered", Warn, Sequence, "Server closes new connections without an answer");
static GAVE_UP: Rule = Rule::new("gave_up", Note, Sequence, "Client closed a connection that was never answered");
static SILENT_CONTROLLER: Rule =
    Rule::new("silent_controller", Warn, Sequence, "Controller accepts connections but does not answer");
static TLS_UNANSWERED: Rule =
    Rule::new("tls_unanswered", Note, Sequence, "Server closed a TLS connection without an answer");
static TLS_CLIENT: Rule = Rule::new("tls_client", Error, Sequence, "TLS client of a plaintext listener");
static SASL_UNANSWERED: Rule = Rule::new("sasl_unanswered", Note, Sequence, "SASL login was not answered");
static SASL_SILENT: Rule = Rule::new("sasl_silent", Warn, Sequence, "Server does not answer SASL logins");
static SASL_CUT: Rule = Rule::new("sasl_cut", Note, Sequence, "Server closed the connection during a SASL login");
static SASL_CUTS: Rule = Rule::new("sasl_cuts", Warn, Sequence, "Server closes connections during SASL logins");
static SASL_UNFINISHED: Rule = Rule::new("sasl_unfinished", Note, Sequence, "SASL login was not finished");
static SASL_NEVER_FINISHED: Rule =
    Rule::new("sasl_never_finished", Warn, Sequence, "Clients do not finish their SASL logins");
static NO_CONTROLLER_FOUND: Rule =
    Rule::new("no_controller_found", Note, Sequence, "Kafka node likely does not find its controller");

/// A finding before it is stored: its rule, the cause, and what to do. Problems of clients have none here: they have [rules of their own](super::client::connections).
type NewFinding = (&'static Rule, String, &'static str);

/// The finding about the first event of a series.
fn first_sign(series: &TcpSeries) -> Option<NewFinding> {
    let server = series.server;
    let words = match series.trouble {
        TcpTrouble::Refused => (
            &CONNECTION_REFUSED,
            format!("{server} refuses connections (RST): nothing listens there"),
            "Is this controller down, or still starting?",
        ),
        TcpTrouble::Unanswered => (&SYN_UNANSWERED, format!("{server} does not answer connection attempts"), ""),
        TcpTrouble::Closes => (
            &CLOSED_UNANSWERED,
            format!("{server} closed the connection instead of answering"),
            "Is it stopping? If this repeats: does the listener require SASL, or is the request malformed?",
        ),
        TcpTrouble::ClosesAtOnce => (
            &CLOSED_UNANSWERED,
            format!("{server} closed the connection instead of answering ApiVersions"),
            "Is Kafka stopping there, or is it a load balancer without Kafka behind it?",
        ),
        TcpTrouble::Silent => {
            (&GAVE_UP, format!("{server} accepted the connection but did not answer before the client closed it"), "")
        }
        TcpTrouble::Tls => (
            &TLS_UNANSWERED,
            format!("{server} closed a TLS connection without an answer"),
            "Is the listener plaintext?",
        ),
        TcpTrouble::LoginSilent => (
            &SASL_UNANSWERED,
            format!("{server} did not answer the SASL login before the client closed the connection"),
            "",
        ),
        TcpTrouble::LoginCut => (
            &SASL_CUT,
            format!("{server} closed the connection instead of answering the SASL login"),
            "See its log for the reason",
        ),
        TcpTrouble::LoginLeft => (
            &SASL_UNFINISHED,
            format!("The client did not finish its SASL login at {server}"),
            "See its log: it may lack valid credentials, such as a Kerberos ticket",
        ),
        TcpTrouble::OfClient(_) => return None,
    };
    Some(words)
}

/// The first event of a series if only the interval of the attempts indicates a controller.
fn likely_sign(series: &TcpSeries) -> NewFinding {
    let cause = format!("{} refuses connections of a Kafka node that likely looks for its controller", series.server);
    (&NO_CONTROLLER_FOUND, cause, "Is the controller down, or its address wrong?")
}

/// The finding about a series that goes on.
fn lasting(transport: &Transport, series: &TcpSeries) -> Option<NewFinding> {
    let server = series.server;
    let words = match series.trouble {
        TcpTrouble::Refused => {
            let cause = match series.standing {
                ServerKind::Beside(port) => format!(
                    "{server} refuses all connections, a controller here has port {port}: is this one down, or the port in \
                     controller.quorum.bootstrap.servers wrong?"
                ),
                _ if series.was_up => format!("{server} refuses all connections: is this controller down?"),
                _ => format!(
                    "{server} refuses all connections: is the controller down, or controller.quorum.bootstrap.servers wrong?"
                ),
            };
            let is_known = series.was_up && !matches!(series.standing, ServerKind::Beside(_));
            (
                &NOBODY_LISTENS,
                cause,
                if is_known { "Check its process and its log. No other controller answers" } else { "" },
            )
        }
        TcpTrouble::Unanswered => match series.standing {
            ServerKind::Beside(port) => (
                &NOBODY_ANSWERS,
                format!(
                    "{server} does not answer, a controller here has port {port}: is the port in \
                     controller.quorum.bootstrap.servers wrong?"
                ),
                "",
            ),
            _ => (
                &NOBODY_ANSWERS,
                format!("{server} does not answer connection attempts"),
                "Is the host down, a firewall in between, or the address in controller.quorum.bootstrap.servers wrong?",
            ),
        },
        TcpTrouble::Closes => (
            &CLOSES_UNANSWERED,
            format!("{server} closes connections instead of answering"),
            "Does the listener require SASL or TLS? Check security.protocol, and the log of the server",
        ),
        TcpTrouble::ClosesAtOnce => (
            &CLOSES_UNANSWERED,
            format!("{server} closes connections at once: is it a load balancer without Kafka behind it?"),
            "Check its targets. If it is Kafka itself, check max.connections.per.ip and its log",
        ),
        TcpTrouble::Silent => (
            &SILENT_CONTROLLER,
            format!("{server} accepts connections but does not answer"),
            "The controller likely hangs: check its process and its load",
        ),
        TcpTrouble::Tls if transport.is_plain(server) => (
            &TLS_CLIENT,
            format!("{server} speaks plaintext, but the client speaks TLS"),
            "Check security.protocol and listener.security.protocol.map",
        ),
        TcpTrouble::Tls => (
            &TLS_CLIENT,
            format!("{server} likely speaks plaintext, but the client speaks TLS"),
            "Use its port for TLS, or set security.protocol=PLAINTEXT",
        ),
        TcpTrouble::LoginSilent => (
            &SASL_SILENT,
            format!("{server} does not answer SASL logins"),
            "Check its load, and what it asks for credentials (LDAP, OAuth, Kerberos)",
        ),
        TcpTrouble::LoginCut => (
            &SASL_CUTS,
            format!("{server} closes connections instead of answering SASL logins"),
            "See its log for the reason",
        ),
        TcpTrouble::LoginLeft => (
            &SASL_NEVER_FINISHED,
            format!("Clients do not finish their SASL logins at {server}"),
            "See their logs: they may lack valid credentials, such as a Kerberos ticket",
        ),
        TcpTrouble::OfClient(_) => return None,
    };
    Some(words)
}

/// A restart of a controller takes up to ten seconds on a busy machine. After this time the controller is considered down.
const DOWN_NS: i64 = 11_000_000_000;
/// After this time an address is considered wrong, and a host that does not respond is reported.
const WRONG_NS: i64 = 8_000_000_000;
/// Brokers may be started before their controllers, so a cluster that is just starting gets more time.
const STARTS_NS: i64 = 30_000_000_000;
/// A controller without responses for this time is not the leader. Brokers send a heartbeat every two seconds.
const LEADS_NS: i64 = 20_000_000_000;
/// The minimum number of attempts in that time. Kafka retries within a second; TCP doubles its intervals.
const REFUSALS: u32 = 8;
const SYNS: u32 = 4;
/// The maximum average interval between connection attempts of Kafka's nodes, which retry every half second. If only the port
/// indicates a controller, this tells them from other programs.
const PAUSE_NS: i64 = 700_000_000;
/// The minimum number of attempts and the minimum time to measure that interval.
const PACE: u32 = 6;
const PACE_NS: i64 = 2_000_000_000;
/// The minimum number of connections without an answer, and their minimum duration.
const UNANSWERED: u32 = 3;
const HANGS_NS: i64 = 5_000_000_000;
const CLOSES_NS: i64 = 1_000_000_000;

/// Checks a series that has grown. Each finding is reported once. `awaits_voter` tells whether a controller may still be starting.
pub fn look(
    transport: &mut Transport,
    id: SeriesId,
    awaits_voter: impl Fn() -> bool,
    wordings: &mut Wordings,
    findings: &mut Vec<ConnectionFinding>,
) {
    let Some(series) = transport.series(id).copied() else { return };
    // A program that ends closes its connections, too, whatever they are doing.
    if series.trouble == TcpTrouble::LoginLeft && series.count < 2 {
        return;
    }
    let is_grave = is_grave(transport, &series, awaits_voter);
    // A TLS connection that is closed at once is suspicious on a controller port, whoever uses it.
    let is_certain =
        is_certain(transport, &series) || (series.trouble == TcpTrouble::Tls && series.standing != ServerKind::Custom);
    if !(is_grave || is_certain || is_at_pace(&series)) || !transport.mark_reported(id, is_grave) {
        return;
    }
    let words = match is_grave {
        true => lasting(transport, &series),
        false if is_certain => first_sign(&series),
        false => Some(likely_sign(&series)),
    };
    let Some((rule, cause, remedy)) = words else { return };
    findings.push(ConnectionFinding {
        frame: series.last.frame,
        about: FailedAttempts::Connections(id),
        rule,
        wording: wordings.number(&cause, &remedy),
        client: None,
    });
}

/// Whether a series shows that no controller is reachable: a known one fails, and no other one responds.
pub fn is_cut_off(transport: &Transport, id: SeriesId) -> bool {
    let known = transport.series(id).filter(|series| series.standing == ServerKind::Controller);
    known.is_some_and(|series| !transport.another_answers(series, LEADS_NS))
}

/// Whether the server is certainly a controller, or the client certainly uses Kafka. A port alone proves nothing.
fn is_certain(transport: &Transport, series: &TcpSeries) -> bool {
    series.is_kafka
        || match series.standing {
            ServerKind::Controller | ServerKind::Login | ServerKind::Kafka => true,
            ServerKind::Port => transport.has_controllers(),
            ServerKind::Beside(_) | ServerKind::Custom => false,
        }
}

/// Whether clients retry a server that was never up at the interval of Kafka's nodes.
fn is_at_pace(series: &TcpSeries) -> bool {
    let (_, lasts_ns) = series.extent();
    let is_one = series.count >= PACE && lasts_ns >= PACE_NS && lasts_ns / i64::from(series.count) <= PAUSE_NS;
    series.trouble == TcpTrouble::Refused && !series.was_up && is_one
}

/// How long a server may refuse connections before that is a warning.
fn patience_ns(transport: &Transport, series: &TcpSeries, awaits_voter: impl Fn() -> bool) -> i64 {
    // If all controllers are known and this is not one of them, the address is wrong.
    let is_wrong = || transport.has_controllers() && !awaits_voter();
    match series.was_up {
        true => DOWN_NS,
        false if is_wrong() => WRONG_NS,
        false => STARTS_NS,
    }
}

/// Whether a series is serious enough for a warning.
fn is_grave(transport: &Transport, series: &TcpSeries, awaits_voter: impl Fn() -> bool) -> bool {
    let (_, lasts_ns) = series.extent();
    let is_certain = is_certain(transport, series);
    // If another controller is the leader, this one may be down.
    let is_spared = series.was_up && transport.another_answers(series, LEADS_NS);
    match series.trouble {
        TcpTrouble::Refused => {
            let is_known = is_certain || is_at_pace(series);
            let lasts = || transport.failing_ns(series) >= patience_ns(transport, series, awaits_voter);
            series.count >= REFUSALS && !is_spared && is_known && series.standing != ServerKind::Custom && lasts()
        }
        TcpTrouble::Unanswered if lasts_ns < WRONG_NS || series.count < SYNS || is_spared => false,
        TcpTrouble::Unanswered => match series.standing {
            ServerKind::Beside(_) | ServerKind::Custom => !series.was_up,
            // Any program repeats its SYN several times.
            _ => is_certain || series.count >= 2 * SYNS,
        },
        TcpTrouble::Closes | TcpTrouble::ClosesAtOnce => {
            is_certain && series.count >= UNANSWERED && lasts_ns >= CLOSES_NS
        }
        TcpTrouble::LoginSilent | TcpTrouble::LoginCut | TcpTrouble::LoginLeft => {
            series.count >= UNANSWERED && lasts_ns >= CLOSES_NS
        }
        TcpTrouble::Silent => is_certain && series.count >= UNANSWERED && lasts_ns >= HANGS_NS,
        TcpTrouble::OfClient(_) => false,
        TcpTrouble::Tls => {
            let is_likely = is_certain || (series.standing == ServerKind::Custom && transport.always_fails(series));
            transport.is_plain(series.server) || (is_likely && series.count >= UNANSWERED)
        }
    }
}

/// The findings about a frame. `findings` must be in the order of the frames.
pub fn of(findings: &[ConnectionFinding], frame: u32) -> &[ConnectionFinding] {
    let start = findings.partition_point(|finding| finding.frame < frame);
    let end = findings.partition_point(|finding| finding.frame <= frame);
    &findings[start..end]
}

impl ConnectionFinding {
    /// The frame that proves the finding: the first one of its events.
    pub fn evidence(&self, transport: &Transport) -> Option<u32> {
        match self.about {
            FailedAttempts::Connections(id) => transport.series(id).map(|series| series.first.frame),
            FailedAttempts::Handshakes(id) => {
                transport.handshakes.repetition(id).map(|repetition| repetition.first.frame)
            }
        }
    }

    /// Whether the trouble lasts until now.
    pub fn lasts(&self, transport: &Transport, now_ns: i64) -> bool {
        match self.about {
            FailedAttempts::Connections(id) => transport.lasts(id, now_ns),
            FailedAttempts::Handshakes(id) => {
                transport.handshakes.repetition(id).is_some_and(|repetition| !repetition.is_over)
            }
        }
    }

    /// How often the same has happened, and the last frame.
    pub fn times(&self, transport: &Transport) -> Option<(u32, u32)> {
        match self.about {
            FailedAttempts::Connections(id) => transport.series(id).map(|series| (series.count, series.last.frame)),
            FailedAttempts::Handshakes(id) => {
                transport.handshakes.repetition(id).map(|repetition| (repetition.count, repetition.last.frame))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bytes::pdu::Sighting;
    use crate::net::recognize::Side::{A, B};
    use crate::net::tcp::{NextInLogin, TcpFrame, seen};

    /// Wireshark cuts off longer texts.
    const SHOWN: usize = 207;
    const OPEN: u8 = seen::SYN | seen::SYN_ACK | seen::DATA;

    /// The connections of one client to several servers.
    struct OneClient {
        transport: Transport,
        wordings: Wordings,
        findings: Vec<ConnectionFinding>,
        /// The current time. Also used as the number of each connection and its last frame.
        tenths: u32,
        is_tls: bool,
        login: Option<NextInLogin>,
        awaits_voter: bool,
    }

    impl OneClient {
        fn new() -> OneClient {
            OneClient {
                transport: Transport::default(),
                wordings: Wordings::default(),
                findings: Vec::new(),
                tenths: 0,
                is_tls: false,
                login: None,
                awaits_voter: false,
            }
        }

        /// This server answers a heartbeat.
        fn knows(mut self, server: &str) -> OneClient {
            self.answers(server);
            self
        }

        fn answers(&mut self, server: &str) {
            let ends = [server, "10.0.0.9:40000"].map(|end| end.parse().expect("an address"));
            self.transport.record_addresses(ConnectionId(self.tenths), ends);
            let time_ns = i64::from(self.tenths) * 100_000_000;
            self.transport.controller_answers(ConnectionId(self.tenths), A, time_ns, true);
        }

        /// Adds `times` connections to a server, at intervals of `every` tenths of a second, with the same result. `last`
        /// describes the last frame.
        fn come_to(&mut self, server: &str, times: u32, every: u32, last: (u8, bool)) -> &mut OneClient {
            let (bits, by_server) = last;
            for _ in 0..times {
                self.tenths += every;
                let ends = [server, "10.0.0.9:40000"].map(|end| end.parse().expect("an address"));
                let sighting = Sighting { frame: self.tenths, time_ns: i64::from(self.tenths) * 100_000_000 };
                let sight = TcpFrame {
                    stream: if bits == seen::SYN { 0 } else { self.tenths },
                    bits: if bits & seen::DATA == 0 { bits } else { OPEN },
                    sighting,
                    sender: if by_server { A } else { B },
                    client: Some(B),
                    ends,
                    is_controllers_port: ends[0].port() == 9093,
                    is_tls: self.is_tls,
                    is_kafka: false,
                    is_greeted: false,
                    asks_versions: false,
                    login: self.login,
                    sent: [Some(0), Some(100)],
                    unacknowledged: [None; 2],
                    lost: [0; 2],
                };
                let opening = (bits & seen::DATA != 0).then_some(TcpFrame { bits: OPEN, sender: B, ..sight });
                for sight in opening.iter().chain([&TcpFrame { bits, ..sight }]) {
                    if let (_, Some(series)) = self.transport.see(sight, |_| None) {
                        let OneClient { transport, wordings, findings, awaits_voter, .. } = self;
                        look(transport, series, || *awaits_voter, wordings, findings);
                    }
                }
            }
            self
        }

        fn rules(&self) -> Vec<&'static str> {
            self.findings.iter().map(|finding| finding.rule.name).collect()
        }

        fn text(&self, number: usize) -> &str {
            self.wordings.text(self.findings[number].wording).expect("there is a text")
        }
    }

    const ONE: &str = "10.0.0.1:9093";
    const TWO: &str = "10.0.0.2:9093";
    const REFUSED: (u8, bool) = (seen::SYN | seen::RST, true);
    const ASKED: (u8, bool) = (seen::SYN, false);
    const CLOSED: (u8, bool) = (OPEN | seen::FIN, true);
    const GIVEN_UP: (u8, bool) = (OPEN | seen::FIN, false);

    #[test]
    fn lasting_problems_are_warnings() {
        let mut watch = OneClient::new().knows(ONE);
        assert_eq!(watch.come_to(ONE, 20, 3, REFUSED).rules(), ["connection_refused"]);
        assert_eq!(watch.come_to(ONE, 20, 3, REFUSED).rules()[1..], ["nobody_listens"]);
        assert_eq!(watch.come_to(ONE, 200, 3, REFUSED).rules().len(), 2, "it is said once");
        let text = watch.text(1);
        assert!(text.starts_with("10.0.0.1:9093 refuses all connections: is this controller down?"), "{text}");
        assert_eq!(
            (watch.findings[1].evidence(&watch.transport), watch.findings[1].times(&watch.transport)),
            (Some(3), Some((240, 720)))
        );
    }

    #[test]
    fn one_controller_may_be_down() {
        let mut watch = OneClient::new().knows(ONE).knows(TWO);
        for _ in 0..20 {
            watch.come_to(ONE, 4, 5, REFUSED).answers(TWO);
        }
        assert_eq!(watch.rules(), ["connection_refused"]);
        assert_eq!(watch.come_to(ONE, 50, 5, REFUSED).rules()[1..], ["nobody_listens"], "that one is down, too");
        assert_eq!(watch.come_to(ONE, 12, 10, ASKED).rules()[2..], ["syn_unanswered", "nobody_answers"]);
    }

    #[test]
    fn an_unreachable_controller_is_named_among_others() {
        let mut watch = OneClient::new().knows(TWO);
        watch.come_to(ONE, 20, 5, REFUSED);
        assert_eq!(watch.rules(), ["connection_refused", "nobody_listens"]);
    }

    #[test]
    fn a_port_next_to_a_controller_port_is_likely_wrong() {
        let mut watch = OneClient::new().knows(ONE);
        let wrong = ["no_controller_found", "nobody_listens"];
        assert_eq!(watch.come_to("10.0.0.1:9099", 20, 5, REFUSED).rules(), wrong);
        assert_eq!(watch.come_to("10.0.0.1:9098", 12, 10, ASKED).rules()[2..], ["nobody_answers"]);
        assert_eq!(watch.come_to("10.0.0.1:9092", 40, 5, REFUSED).rules().len(), 3, "that is a broker's");
        assert_eq!(watch.come_to("10.0.0.1:29093", 20, 5, REFUSED).rules()[3..], wrong, "a port by custom");
    }

    #[test]
    fn late_controllers_are_waited_for() {
        let mut watch = OneClient { awaits_voter: true, ..OneClient::new() };
        watch.come_to("10.0.0.1:9094", 50, 5, REFUSED).answers(ONE);
        assert_eq!(watch.come_to("10.0.0.1:9094", 50, 5, REFUSED).rules(), ["no_controller_found"]);
        assert_eq!(watch.come_to("10.0.0.1:9094", 20, 5, REFUSED).rules()[1..], ["nobody_listens"]);
    }

    #[test]
    fn controllers_that_come_late_are_no_trouble() {
        let mut watch = OneClient { awaits_voter: true, ..OneClient::new().knows(ONE) };
        assert_eq!(watch.come_to("10.0.0.1:9094", 50, 5, REFUSED).rules(), ["no_controller_found"]);
        assert_eq!(watch.come_to(TWO, 50, 5, REFUSED).rules()[1..], ["connection_refused"]);
        assert_eq!(watch.come_to(TWO, 50, 5, REFUSED).rules()[2..], ["nobody_listens"], "it does not come");
        // Two short restarts, one after the other.
        let mut watch = OneClient::new().knows(ONE);
        watch.come_to(ONE, 15, 5, REFUSED).tenths += 100;
        assert_eq!(watch.come_to(ONE, 15, 5, REFUSED).rules(), ["connection_refused"; 2]);
    }

    #[test]
    fn customary_controller_ports_are_recognized_by_the_pace() {
        let rules =
            |port: u16, every| OneClient::new().come_to(&format!("10.0.0.1:{port}"), 200, every, REFUSED).rules();
        assert_eq!(rules(19093, 5), ["no_controller_found"]);
        assert!(rules(19093, 10).is_empty(), "clients of a broker take a second");
        assert!([8080, 9092, 19092, 443].iter().all(|port| rules(*port, 5).is_empty()));
    }

    #[test]
    fn other_programs_on_the_port_of_controllers_are_left_alone() {
        let mut watch = OneClient::new();
        assert!(watch.come_to(ONE, 50, 150, REFUSED).findings.is_empty(), "Kafka does not wait for 15 s");
        assert!(
            watch
                .come_to(ONE, 5, 30, ASKED)
                .come_to(ONE, 9, 10, CLOSED)
                .come_to(ONE, 9, 10, GIVEN_UP)
                .findings
                .is_empty()
        );
        let mut watch = OneClient::new();
        assert_eq!(watch.come_to(ONE, 30, 5, REFUSED).rules(), ["no_controller_found"], "as stubborn as Kafka");
        assert_eq!(watch.come_to(ONE, 40, 5, REFUSED).rules()[1..], ["nobody_listens"]);
    }

    #[test]
    fn servers_that_close_connections_are_reported() {
        let mut watch = OneClient::new().knows(ONE);
        assert_eq!(watch.come_to(ONE, 9, 5, CLOSED).rules(), ["closed_unanswered", "closes_unanswered"]);
        let mut watch = OneClient::new().knows(ONE);
        assert_eq!(watch.come_to(ONE, 9, 20, GIVEN_UP).rules(), ["gave_up", "silent_controller"]);
    }

    #[test]
    fn a_listener_that_answers_in_plaintext_has_no_tls() {
        let tls = |watch: OneClient| OneClient { is_tls: true, ..watch };
        assert_eq!(tls(OneClient::new().knows(ONE)).come_to(ONE, 9, 5, CLOSED).rules(), ["tls_client"]);
        let mut watch = tls(OneClient::new().knows(TWO));
        assert_eq!(watch.come_to(ONE, 9, 5, CLOSED).rules(), ["tls_unanswered", "tls_client"]);
    }

    #[test]
    fn unfinished_logins_are_reported_on_any_port() {
        let findings = |login, last| {
            let mut watch = OneClient { login: Some(login), ..OneClient::new() };
            watch.come_to("10.0.0.1:7777", 9, 5, last).rules()
        };
        assert_eq!(findings(NextInLogin::Server, GIVEN_UP), ["sasl_unanswered", "sasl_silent"]);
        assert_eq!(findings(NextInLogin::Server, CLOSED), ["sasl_cut", "sasl_cuts"]);
        assert_eq!(findings(NextInLogin::Client, GIVEN_UP), ["sasl_unfinished", "sasl_never_finished"]);
    }

    #[test]
    fn no_text_is_longer_than_wireshark_shows() {
        let mut watch = OneClient::new().knows("[2001:db8:1234:5678:9abc:def:0:1]:65535");
        watch.come_to("[2001:db8:1234:5678:9abc:def:0:1]:65534", 20, 5, REFUSED);
        watch.come_to("[2001:db8:1234:5678:9abc:def:0:1]:65533", 20, 10, ASKED);
        assert_eq!(watch.rules(), ["no_controller_found", "nobody_listens", "nobody_answers"]);
        for text in (0..3).map(|number| watch.text(number)) {
            assert!(text.len() <= SHOWN, "{} bytes: {text}", text.len());
        }
    }
}
