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
use super::text::is_set;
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

    /// Whether the payload was joined from several segments.
    #[inline]
    pub(crate) fn is_reassembled(&self) -> bool {
        is_set(self.0.is_reassembled)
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
    /// Whether TCP has called for bytes of its own segments, and not for those of a proxy.
    pub(crate) is_direct: bool,
}

impl Caller {
    /// # Safety
    /// `data` must be null, or the argument that the current dissector has got.
    #[inline]
    pub(super) unsafe fn of(packet: PacketInfo, data: *mut c_void) -> Caller {
        static PROTOCOLS: Registered<LowerProtocols> = Registered::new();

        let (mut layer, is_proxied) = PROTOCOLS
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
            is_direct: layer == CallingLayer::Tcp && tcp.is_some() && !is_proxied && !packet.is_behind_proxy_header(),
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
    /// begin with the last, are no stack, so those of earlier calls in the same frame are still there. Also returns whether
    /// the protocol of a proxy lies between them.
    #[inline]
    fn calling_layer(&self, layers: impl Iterator<Item = Protocol>) -> (CallingLayer, bool) {
        let (mut is_caller, mut is_proxied) = (true, false);
        for protocol in layers {
            let layer = match Some(protocol) {
                other if other == self.tcp => CallingLayer::Tcp,
                other if other == self.tls => CallingLayer::Tls,
                other if other == self.export => CallingLayer::Export,
                other => {
                    // The layers after our own are subdissectors of records, which have returned.
                    is_proxied = protocol != self.own;
                    is_caller = !is_proxied || (is_caller && self.tunnels.contains(&other));
                    continue;
                }
            };
            return (if is_caller { layer } else { CallingLayer::Other }, is_proxied);
        }
        (CallingLayer::Other, false)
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
        let caller = |layers: &[Protocol]| protocols.calling_layer(layers.iter().rev().copied()).0;
        let is_proxied = |layers: &[Protocol]| protocols.calling_layer(layers.iter().rev().copied()).1;
        assert!(is_proxied(&[tcp, socks, own]) && !is_proxied(&[tcp, own, json]));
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
