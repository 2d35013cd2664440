//! Finds out who has called a dissector, a heuristic or a gate.
//!
//! The type of their argument `data` depends on the caller, and TCP and TLS are not the only ones. A file of exported PDUs can
//! name any dissector, heuristic or table, a user DLT any dissector, and a Lua script can call them or add them to any table.
//! Most of these pass null, some a struct of their own, and SCTP a number.

use std::ffi::c_void;

use kraft_net::SeqRange;

use super::packet::PacketInfo;
use super::protocol::Protocol;
use super::sys;
use super::turn::Registered;

/// The protocol that has made a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallingLayer {
    Tcp,
    Tls,
    /// A file of exported PDUs.
    Export,
    /// A user DLT, a Lua script or another protocol.
    Other,
}

/// What TCP passes on with a payload.
#[derive(Clone, Copy)]
pub(crate) struct TcpInfo(pub(super) sys::tcpinfo);

impl TcpInfo {
    /// The sequence numbers of the payload.
    #[inline]
    pub(crate) const fn sequence(&self) -> SeqRange {
        SeqRange {
            start: self.0.seq,
            end: self.0.nxtseq,
        }
    }

    /// The same for a payload that begins this many bytes later.
    pub(crate) const fn moved_by(mut self, bytes: i32) -> TcpInfo {
        self.0.seq = self.0.seq.wrapping_add_signed(bytes);
        self
    }
}

/// The caller of an entry point.
#[derive(Clone, Copy)]
pub(crate) struct Caller {
    pub(crate) layer: CallingLayer,
    /// `None` if there are no sequence numbers.
    pub(crate) tcp: Option<TcpInfo>,
    /// Whether the bytes come from TLS, now or before they were exported.
    pub(crate) is_decrypted: bool,
}

impl Caller {
    /// # Safety
    /// `data` must be null, or the argument that the current dissector has got.
    #[inline]
    pub(super) unsafe fn of(packet: PacketInfo, data: *mut c_void) -> Caller {
        static PROTOCOLS: Registered<LowerProtocols> = Registered::new();

        let mut layer = PROTOCOLS
            .get_or_init(LowerProtocols::find)
            .calling_layer(packet.protocols());
        // TCP always passes its struct. Without one, a script is calling, such as a postdissector.
        if layer == CallingLayer::Tcp && data.is_null() {
            layer = CallingLayer::Other;
        }
        // SAFETY: the member is a number. An exported PDU has TCP's struct if it was exported from TCP, and otherwise null.
        let tcp = unsafe {
            let has_info =
                (*packet.raw).ptype == sys::PT_TCP && matches!(layer, CallingLayer::Tcp | CallingLayer::Export);
            (has_info && !data.is_null()).then(|| TcpInfo(*data.cast()))
        };
        Caller {
            layer,
            tcp,
            is_decrypted: layer == CallingLayer::Tls,
        }
    }
}

/// The protocols that may lie below that of the plugin. They are `None` if this Wireshark lacks them.
struct LowerProtocols {
    own: Protocol,
    tcp: Option<Protocol>,
    tls: Option<Protocol>,
    export: Option<Protocol>,
    /// These hand the stream of a proxy back to TCP, which then calls the next dissector as usual.
    tunnels: [Option<Protocol>; 3],
}

impl LowerProtocols {
    fn find() -> LowerProtocols {
        LowerProtocols {
            own: Protocol::own(),
            tcp: Protocol::find(c"tcp"),
            tls: Protocol::find(c"tls"),
            export: Protocol::find(c"exported_pdu"),
            tunnels: [c"http", c"proxy", c"socks"].map(Protocol::find),
        }
    }

    /// The last TCP, TLS or export, unless another protocol lies between that and the plugin. The `layers` of a frame, which
    /// begin with the last, are no stack, so those of earlier calls in the same frame are still there.
    #[inline]
    fn calling_layer(&self, layers: impl Iterator<Item = Protocol>) -> CallingLayer {
        let mut is_direct = true;
        for protocol in layers {
            let layer = match Some(protocol) {
                other if other == self.tcp => CallingLayer::Tcp,
                other if other == self.tls => CallingLayer::Tls,
                other if other == self.export => CallingLayer::Export,
                other => {
                    // The layers after our own are subdissectors of records, which have returned.
                    is_direct = protocol == self.own || (is_direct && self.tunnels.contains(&other));
                    continue;
                }
            };
            return if is_direct { layer } else { CallingLayer::Other };
        }
        CallingLayer::Other
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_caller_is_the_last_transport_unless_a_foreign_protocol_follows_it() {
        let [own, tcp, tls, export, socks, json] = [1, 2, 3, 4, 5, 6].map(Protocol);
        let protocols = LowerProtocols {
            own,
            tcp: Some(tcp),
            tls: Some(tls),
            export: Some(export),
            tunnels: [None, None, Some(socks)],
        };
        let caller = |layers: &[Protocol]| protocols.calling_layer(layers.iter().rev().copied());
        assert_eq!(caller(&[tcp, own]), CallingLayer::Tcp);
        assert_eq!(caller(&[tcp, tls, own]), CallingLayer::Tls);
        assert_eq!(caller(&[export]), CallingLayer::Export);
        assert_eq!(caller(&[tcp, socks, own]), CallingLayer::Tcp);
        assert_eq!(caller(&[tcp, own, json]), CallingLayer::Tcp);
        assert_eq!(caller(&[tcp, json, own]), CallingLayer::Other);
        assert_eq!(caller(&[tcp, json, socks]), CallingLayer::Other);
        assert_eq!(caller(&[own]), CallingLayer::Other);
    }
}
