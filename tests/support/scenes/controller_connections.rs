//! Connections to controllers that fail before the first response.

use std::net::SocketAddr;

use kraft_analysis::Analysis;
use kraft_net::{BySide, Side, StreamGaps, TcpEvent, TcpFrame, seen};
use kraft_protocol::util::{FrameRef, Timestamp};
use kraft_state::SaslTurn;

use crate::expert_items::{ExpertItem, connection_expert_items};
use crate::staging::state_mut;

/// The side of the controller.
pub const CONTROLLER_SIDE: Side = Side::A;

/// The side of the client.
pub const CLIENT_SIDE: Side = Side::B;

const OPEN: u8 = seen::SYN | seen::SYN_ACK | seen::DATA;

/// How a connection ends: its TCP completeness flags, and the sender of its last frame.
pub type Outcome = (u8, Side);

/// The controller closes an open connection.
pub const CLOSED: Outcome = (OPEN | seen::FIN, CONTROLLER_SIDE);

/// The client closes an open connection.
pub const GIVEN_UP: Outcome = (OPEN | seen::FIN, CLIENT_SIDE);

/// The address of one controller.
pub const FIRST: &str = "10.0.0.1:9093";

/// The address of another controller.
pub const SECOND: &str = "10.0.0.2:9093";

/// The connections of one host to several servers.
#[derive(Default)]
pub struct OneClient {
    /// The state after all connections so far.
    pub analysis: Analysis,
    /// The time in tenths of a second. It is also the number of the last frame.
    pub tenths: u32,
    /// Whether a SYN is still without a response.
    pub has_sent_syn: bool,
    /// Whether the next connections use TLS.
    pub is_tls: bool,
    /// Whose turn it is in the SASL exchange of the next connections, if they have one.
    pub sasl_turn: Option<SaslTurn>,
    /// The bytes that the server and the client have sent, unless only the client has sent some.
    pub sent: Option<BySide<u32>>,
}

impl OneClient {
    /// A client that has had a response from the controller at `server`.
    pub fn knowing(server: &str) -> OneClient {
        let mut client = OneClient::default();
        client.record_response(server);
        client
    }

    /// Adds a quorum of which a voter has not been seen yet.
    pub fn awaiting_voter(mut self) -> OneClient {
        let state = state_mut(&mut self.analysis);
        let connection = state.add_connection(Some(socket_addresses(FIRST)));
        state.relate_hosts(*socket_addresses(FIRST).map(|address| state.names.endpoint(address)));
        state.cluster.quorums.get_or_insert(state.cluster_of_log(connection));
        self
    }

    /// The current frame and its time.
    pub fn now(&self) -> FrameRef {
        FrameRef {
            frame: self.tenths,
            time: Timestamp::from_millis(100 * i64::from(self.tenths)),
        }
    }

    /// Records that the controller at `server` responded to a heartbeat in plaintext.
    pub fn record_response(&mut self, server: &str) {
        let now = self.now().time;
        let state = state_mut(&mut self.analysis);
        let BySide([server, client]) = socket_addresses(server).map(|address| state.names.endpoint(address));
        state.relate_hosts([client, server]);
        state.record_first_response(server, true);
        state.record_controller_response(server, now);
    }

    /// Makes `times` connections to `server` with the same outcome, one every `interval` tenths of a second.
    pub fn connect(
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
                event: TcpEvent::of_flags(before, completeness_flags, sender == CLIENT_SIDE),
                completeness: completeness_flags,
                frame_ref: self.now(),
                sender,
                client: Some(CLIENT_SIDE),
                addresses: endpoints,
                is_tls: self.is_tls,
                has_proxy_header: false,
                sent: self.sent.unwrap_or(BySide([0, 100])).map(Some),
                unacknowledged: BySide::both(None),
                lost_segment_size: BySide::both(0),
                syns: 1,
                translated_server: None,
                sidecar: None,
                follows_gap: false,
                gaps: StreamGaps {
                    captured_sides: BySide::both(true),
                    ..StreamGaps::default()
                },
            };
            let connection = self.sasl_turn.map(|sasl_turn| {
                let id = state_mut(&mut self.analysis).add_connection(Some(endpoints));
                state_mut(&mut self.analysis).connection_mut(id).session.sasl_turn = Some(sasl_turn);
                id
            });
            if last.has(seen::DATA) {
                self.analysis.on_tcp_frame(
                    &TcpFrame {
                        event: Some(TcpEvent::Accepted),
                        completeness: OPEN,
                        sender: CLIENT_SIDE,
                        ..last
                    },
                    connection,
                );
            }
            self.analysis.on_tcp_frame(&last, connection);
        }
        self
    }

    /// The expert items of all connections so far.
    pub fn expert_items(&self) -> Vec<ExpertItem> {
        connection_expert_items(&self.analysis)
            .into_iter()
            .map(|(_, item)| item)
            .collect()
    }

    /// The rule of each of the [`expert_items`](Self::expert_items).
    pub fn rules(&self) -> Vec<&'static str> {
        self.expert_items().iter().map(|item| item.rule.name).collect()
    }
}

fn socket_addresses(server: &str) -> BySide<SocketAddr> {
    BySide([server, "10.0.0.9:40000"]).map(|end| end.parse().expect("the address should be valid"))
}
