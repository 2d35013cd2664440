//! Finds the connection of a packet, and what else the plugin has noted about its conversation.

use std::cell::RefMut;

use kraft_net::{BySide, Route, Side};
use kraft_protocol::util::ConnectionId;
use smallvec::SmallVec;

use crate::epan::program::protocol;
use crate::epan::state::flows::Sender;
use crate::epan::state::session::with_plugin;
use crate::epan::wrappers::{Address, Conversation, Global, PacketInfo, Turn, tcp_stream_count};

/// The connection of a conversation. Each half of a redirected connection is a conversation of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ConnectionRef {
    id: ConnectionId,
    /// Whether side A by the ports of the conversation is side B of the connection.
    is_reversed: bool,
}

/// What the plugin has found out about a conversation.
#[derive(Default)]
pub(crate) struct ConversationNotes {
    connection: Option<ConnectionRef>,
    /// The frame in which a request was recognized.
    pub(crate) first_kafka_frame: Option<u32>,
    /// Whether the owner of its port has accepted a segment.
    pub(crate) has_other_owner: bool,
    /// The port of its server, if it is read as if that were listed.
    pub(crate) implied_port: Option<u16>,
}

/// By the index that their conversation has.
static NOTES: Global<Vec<ConversationNotes>> = Global::per_file();
static CACHE: Global<ConnectionCache> = Global::per_file();

/// The notes about a conversation, which are added if it has none.
pub(crate) fn notes_of<'t>(turn: &'t Turn, conversation: Conversation) -> RefMut<'t, ConversationNotes> {
    RefMut::map(NOTES.get(turn), |all| match conversation.index() {
        Some(index) => &mut all[index],
        None => {
            conversation.set_index(all.len());
            all.push_mut(ConversationNotes::default())
        }
    })
}

/// Whether anything was dissected on a conversation.
pub(crate) fn has_connection(turn: &Turn, conversation: Conversation) -> bool {
    conversation
        .index()
        .is_some_and(|index| NOTES.get(turn)[index].connection.is_some())
}

/// The addresses and ports of a packet. Its sides are ordered by port, and then by address.
#[derive(Clone, Copy)]
struct Endpoints<'p> {
    by_side: [(u32, Address<'p>); 2],
    source: Side,
}

impl<'p> Endpoints<'p> {
    #[inline]
    fn new([source_port, destination_port]: [u32; 2], [source, destination]: [Address<'p>; 2]) -> Endpoints<'p> {
        let (source, destination) = ((source_port, source), (destination_port, destination));
        if source > destination {
            Endpoints {
                by_side: [destination, source],
                source: Side::B,
            }
        } else {
            Endpoints {
                by_side: [source, destination],
                source: Side::A,
            }
        }
    }

    #[inline]
    fn of(packet: PacketInfo<'p>) -> Endpoints<'p> {
        Endpoints::new(packet.ports(), packet.addresses())
    }
}

/// The addresses and ports of a packet. The analysis adds what it knows of the handshake.
pub(crate) fn route_of(packet: PacketInfo) -> Route {
    let Endpoints {
        by_side: [a, b],
        source,
    } = Endpoints::of(packet);
    Route {
        hosts: Address::ips([a.1, b.1]).map(BySide),
        ports: BySide([a.0 as u16, b.0 as u16]),
        sender: source,
        server_port: None,
    }
}

/// The connection of a packet, which is added if it is new.
#[inline(never)] // `tests/cost/plugin.rs` counts its instructions
pub(crate) fn sender_of(turn: &Turn, packet: PacketInfo) -> Sender {
    let endpoints = Endpoints::of(packet);
    let connection = if packet.is_first_pass() {
        CACHE
            .get(turn)
            .get_or_insert_with(&endpoints, tcp_stream_count(), || look_up(turn, packet))
    } else {
        look_up(turn, packet)
    };
    let side = if connection.is_reversed {
        endpoints.source.other()
    } else {
        endpoints.source
    };
    Sender {
        connection: connection.id,
        side,
    }
}

#[inline(never)]
fn look_up(turn: &Turn, packet: PacketInfo) -> ConnectionRef {
    let mut notes = notes_of(turn, Conversation::of_own_addresses(packet));
    *notes.connection.get_or_insert_with(|| {
        protocol::enable_postdissector();
        let route = route_of(packet);
        let connection = with_plugin(turn, |plugin| {
            // The conversation may outlast the stream that the analysis sees.
            plugin.flows.doubt_current(plugin.analysis.state());
            let tracked = plugin.analysis.tracked_route(&route);
            ConnectionRef {
                is_reversed: tracked.is_some_and(|tracked| tracked.sender != route.sender),
                id: plugin.analysis.add_connection(&route),
            }
        });
        // After a panic, each message on this conversation is one on which the plugin fails.
        connection.unwrap_or(ConnectionRef {
            id: ConnectionId(u32::MAX),
            is_reversed: false,
        })
    })
}

/// The connection to which the payload of the current segment belongs in the first pass. Repeated bytes go to a separate one.
#[inline]
pub(crate) fn connection_of_payload(turn: &Turn, connection: ConnectionId) -> ConnectionId {
    let routed = with_plugin(turn, |plugin| {
        // A delivery only has new bytes, whatever the segment that has released it repeats.
        (!plugin.reordering.is_delivering()).then(|| plugin.analysis.connection_of_payload(connection))
    });
    routed.flatten().unwrap_or(connection)
}

/// The recent connections of the first pass, because a lookup in epan takes as long as decoding a small message. Later passes
/// see frames in any order.
struct ConnectionCache([Option<CachedConnection>; 64]);

struct CachedConnection {
    connection: ConnectionRef,
    /// The number of TCP streams at the lookup. A new one can be a new conversation with the same addresses and ports.
    stream_count: u32,
    /// The port, and the kind and the bytes of the address, of each side.
    endpoints: [(u32, i32, SmallVec<u8, 16>); 2],
}

impl Default for ConnectionCache {
    fn default() -> ConnectionCache {
        ConnectionCache([const { None }; _])
    }
}

impl ConnectionCache {
    #[inline]
    fn get_or_insert_with(
        &mut self,
        endpoints: &Endpoints,
        stream_count: u32,
        look_up: impl FnOnce() -> ConnectionRef,
    ) -> ConnectionRef {
        let [(first_port, _), (second_port, _)] = endpoints.by_side;
        let slot = &mut self.0[(first_port ^ second_port) as usize % self.0.len()];
        if let Some(cached) = slot
            && cached.stream_count == stream_count
            && cached
                .endpoints
                .iter()
                .zip(&endpoints.by_side)
                .all(|((port, kind, bytes), (own_port, address))| {
                    port == own_port && *kind == address.kind && **bytes == *address.bytes
                })
        {
            return cached.connection;
        }
        let endpoints = endpoints
            .by_side
            .map(|(port, address)| (port, address.kind, address.bytes.into()));
        slot.insert(CachedConnection {
            connection: look_up(),
            stream_count,
            endpoints,
        })
        .connection
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoints(ports: [u32; 2], hosts: [&'static [u8]; 2]) -> Endpoints<'static> {
        Endpoints::new(ports, hosts.map(|bytes| Address::new(2, bytes)))
    }

    #[test]
    fn sides_are_ordered_by_port_and_then_by_address() {
        assert_eq!(endpoints([50_000, 9092], [b"a", b"b"]).source, Side::B);
        assert_eq!(endpoints([9092, 50_000], [b"b", b"a"]).source, Side::A);
        assert_eq!(endpoints([9092, 9092], [b"b", b"a"]).source, Side::B);
        assert_eq!(endpoints([0, 0], [b"", b""]).source, Side::A);
    }

    #[test]
    fn a_connection_is_looked_up_again_for_another_host_or_after_a_new_stream() {
        let mut cache = ConnectionCache::default();
        let mut lookups = 0;
        let mut find = |ports, hosts, streams| {
            let look_up = || {
                lookups += 1;
                ConnectionRef {
                    id: ConnectionId(lookups),
                    is_reversed: false,
                }
            };
            cache
                .get_or_insert_with(&endpoints(ports, hosts), streams, look_up)
                .id
                .0
        };
        assert_eq!(find([50_000, 9092], [b"a", b"b"], 1), 1);
        assert_eq!(find([9092, 50_000], [b"b", b"a"], 1), 1);
        assert_eq!(find([9092, 50_000], [b"b", b"c"], 1), 2);
        assert_eq!(find([9092, 50_000], [b"b", b"c"], 2), 3);
    }
}
