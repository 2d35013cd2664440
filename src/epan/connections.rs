//! The entry points through which `connections.c`, `ports.c`, `tls.c` and `dns.c` report and query connections. They
//! only convert values; the analysis makes the decisions.

use std::ffi::c_int;
use std::net::Ipv6Addr;

use kraft_analysis::{IncomingSegment, SegmentProtocol, TlsSegment, may_start_kafka};
use kraft_net::tls::starts_with_record;
use kraft_net::{QuotedSegment, Side, TcpHeader, is_request_fragment};
use kraft_protocol::util::{ConnectionId, FrameRef};

use super::convert::{byte_slice, connection_id, nonzero, sender_side};
use super::panics::catch_panic;
use super::plugin::Plugin;
use super::session::{with_plugin, with_session};
use super::sys;

/// Adds a connection. Returns its number plus 1, because 0 means "no connection". Sets the sender of `packet` to its side
/// in that connection, which may be the other one in a half of a redirected connection.
///
/// # Safety
/// `packet` must be [readable](super#pointers-from-c). It must also be valid for writes, and nothing else may access it
/// during the call.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_add_connection(packet: *mut sys::kraft_packet) -> u32 {
    // SAFETY: as the caller promises.
    let packet = unsafe { &mut *packet };
    let id = with_plugin(|plugin| {
        // SAFETY: as the caller promises.
        let route = unsafe { packet.route() };
        let tracked = plugin.analysis.tracked_route(&route).unwrap_or(route);
        packet.sender_is_b = (tracked.sender == Side::B).into();
        plugin.analysis.add_connection(&route)
    });
    match id {
        Some(ConnectionId(id)) => id + 1,
        None => 0,
    }
}

/// Records a TCP segment of any protocol in the first pass. Returns what the shim has to prepare for.
///
/// # Safety
/// `packet` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_on_tcp_segment(packet: *const sys::kraft_ip_packet) -> sys::kraft_tcp_hint {
    // SAFETY: as the caller promises.
    let packet = unsafe { &*packet };
    let hint = with_session(|session| {
        let plugin = session.plugin();
        // SAFETY: as the caller promises.
        let (header, payload) = unsafe { packet.tcp_segment() }?;
        let mut hint = track_segment(&header, payload.captured, packet.frame_ref(), plugin);
        hint.resumes = plugin.analysis.resumes_kafka(&payload, &mut plugin.tape).into();
        hint.replaces_payload = plugin.reordering.replaces_payload().into();
        hint.has_deliveries = plugin.reordering.has_deliveries().into();
        let has_hole = plugin.reordering.has_hole(&header);
        session.queue.set_excluded(&header, has_hole);
        Some(hint)
    });
    hint.flatten().unwrap_or_default()
}

/// Like [`kraft_on_tcp_segment`], for a message of ICMP or ICMPv6 that may quote a SYN.
///
/// # Safety
/// `packet` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_on_icmp_message(packet: *const sys::kraft_ip_packet) -> sys::kraft_tcp_hint {
    // SAFETY: as the caller promises.
    let packet = unsafe { &*packet };
    let hint = with_plugin(|plugin| {
        // SAFETY: as the caller promises.
        let message = unsafe { packet.payload.as_segment() };
        let is_ipv6 = packet.address_length as usize == size_of::<Ipv6Addr>();
        let quoted = QuotedSegment::parse(message.captured, is_ipv6)?;
        let syn = plugin.analysis.state().connections.streams.undelivered_syn(&quoted)?;
        Some(track_segment(&syn, &[], packet.frame_ref(), plugin))
    });
    hint.flatten().unwrap_or_default()
}

#[inline]
fn track_segment(header: &TcpHeader, captured: &[u8], frame: FrameRef, plugin: &mut Plugin) -> sys::kraft_tcp_hint {
    let tracked = plugin.on_tcp_segment(header, captured, frame);
    plugin.analysis.survey_segment(captured);
    let ports = &plugin.analysis.state().capture.ports;
    // Any port may turn out to be Kafka's, and the first request comes too late for a new conversation.
    let restarts = header.is_syn && tracked.analysis.revokes_reset;
    sys::kraft_tcp_hint {
        may_open: (header.is_syn && ports.may_be_server_port(header.destination.port())).into(),
        restarts: restarts.into(),
        implied_port: plugin.analysis.implied_port().unwrap_or(0),
        ..sys::kraft_tcp_hint::default()
    }
}

/// Returns the next bytes that TCP has to dissect in the current frame. They are valid until the next call, and empty after
/// the last ones. The shim must ask until then.
#[unsafe(no_mangle)]
extern "C" fn kraft_next_delivery() -> sys::kraft_delivery {
    let next = with_plugin(|plugin| {
        let delivery = plugin.reordering.advance(&mut plugin.analysis);
        plugin.request_frames.is_reordered = delivery.is_some();
        let delivery = delivery?;
        plugin.delivered_frames.clear();
        let shown = delivery.frames.iter().filter_map(|frame| plugin.frames.shown(*frame));
        plugin.delivered_frames.extend(shown);
        Some(sys::kraft_delivery {
            bytes: delivery.bytes.as_ptr(),
            captured_length: delivery.bytes.len() as u32,
            length: delivery.length,
            sequence: delivery.sequence,
            is_reversed: c_int::from(delivery.is_reversed),
            frames: plugin.delivered_frames.as_ptr(),
            frame_count: plugin.delivered_frames.len() as u32,
        })
    });
    next.flatten().unwrap_or_default()
}

/// The connection to which the payload of the current segment belongs in the first pass: usually `connection`, but
/// repeated bytes go to a separate connection.
#[unsafe(no_mangle)]
extern "C" fn kraft_route_payload(connection: u32) -> u32 {
    let routed = with_plugin(|plugin| {
        // A delivery only has new bytes, whatever the segment that has released it repeats.
        if plugin.reordering.is_delivering() {
            return connection_id(connection);
        }
        plugin.analysis.connection_of_payload(connection_id(connection))
    });
    match routed {
        Some(ConnectionId(id)) => id + 1,
        None => connection,
    }
}

/// Adds a port that the user has given to Wireshark's built-in Kafka dissector.
#[unsafe(no_mangle)]
extern "C" fn kraft_add_builtin_port(port: u16) {
    with_plugin(|plugin| plugin.analysis.on_builtin_port(port));
}

/// Adds a port that the user has named as that of brokers.
#[unsafe(no_mangle)]
extern "C" fn kraft_add_broker_port(port: u16) {
    with_plugin(|plugin| plugin.analysis.on_broker_port(port));
}

/// Whether TLS on this port is assumed to carry Kafka.
#[unsafe(no_mangle)]
extern "C" fn kraft_is_tls_port(port: u16) -> c_int {
    let is_tls = with_plugin(|plugin| plugin.analysis.state().capture.ports.is_tls_only_port(port));
    is_tls.unwrap_or(false).into()
}

/// Whether a segment begins with the header of a TLS record.
///
/// # Safety
/// `segment` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_begins_tls_record(segment: *const sys::kraft_segment) -> c_int {
    // SAFETY: as the caller promises.
    let is_record = catch_panic(|| starts_with_record(unsafe { (*segment).as_segment() }.captured));
    is_record.unwrap_or(false).into()
}

/// Reads a segment with TLS records in the first pass. Returns whether later segments of the connection are still of
/// interest.
///
/// # Safety
/// `packet` and `segment` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_on_tls_segment(
    packet: *const sys::kraft_packet,
    segment: *const sys::kraft_segment,
) -> c_int {
    // SAFETY: as the caller promises.
    let packet = unsafe { &*packet };
    let wants_more = with_plugin(|plugin| {
        let Some(connection) = packet.connection() else {
            return false;
        };
        plugin.analysis.on_tls_segment(&TlsSegment {
            // SAFETY: as the caller promises.
            segment: unsafe { (*segment).as_segment() },
            connection,
            frame: packet.frame_ref(),
            sender: sender_side(packet.sender_is_b),
        })
    });
    wants_more.unwrap_or(false).into()
}

/// Reads decrypted data in which the heuristic has found no request, in the first pass.
///
/// # Safety
/// `plaintext` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_on_unrecognized_plaintext(plaintext: *const sys::kraft_segment) {
    with_plugin(|plugin| {
        // SAFETY: as the caller promises.
        let plaintext = unsafe { (*plaintext).as_segment() };
        plugin.analysis.on_unrecognized_plaintext(&plaintext);
    });
}

/// See [`kraft_analysis::Analysis::on_repeated_plaintext`].
#[unsafe(no_mangle)]
extern "C" fn kraft_on_repeated_plaintext(length: u32) {
    with_plugin(|plugin| plugin.analysis.on_repeated_plaintext(length));
}

/// Reads a DNS message in the first pass.
///
/// # Safety
/// `packet` and `message` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_on_dns_message(packet: *const sys::kraft_packet, message: *const sys::kraft_segment) {
    with_plugin(|plugin| {
        // SAFETY: as the caller promises.
        let packet = unsafe { &*packet };
        // SAFETY: as the caller promises.
        let route = unsafe { packet.route() };
        // SAFETY: as the caller promises.
        let message = unsafe { (*message).as_segment() };

        let sides = [route.sender, route.sender.other()];
        let hosts = route.hosts.map(|hosts| sides.map(|side| hosts[side]));
        plugin
            .analysis
            .on_dns_message(message.captured, hosts, packet.frame_ref());
    });
}

/// A quick test whether it is worth calling [`kraft_starts_kafka`] for a segment.
///
/// # Safety
/// `captured` must be null or valid for reads of `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_may_start_kafka(captured: *const u8, length: u32) -> c_int {
    // SAFETY: as the caller promises.
    let may_start = catch_panic(|| may_start_kafka(unsafe { byte_slice(captured, length) }));
    may_start.unwrap_or(false).into()
}

/// See [`is_request_fragment`].
///
/// # Safety
/// `captured` must be null or valid for reads of `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_is_request_fragment(captured: *const u8, length: u32) -> c_int {
    // SAFETY: as the caller promises.
    let is_fragment = catch_panic(|| is_request_fragment(unsafe { byte_slice(captured, length) }));
    is_fragment.unwrap_or(false).into()
}

/// See [`kraft_analysis::Analysis::on_joined_start`].
#[unsafe(no_mangle)]
extern "C" fn kraft_on_joined_start(connection: u32, length: u32) {
    with_plugin(|plugin| plugin.analysis.on_joined_start(connection_id(connection), length));
}

/// Whether a connection that no dissector has claimed carries Kafka from this segment on.
///
/// # Safety
/// `packet` and `segment` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_starts_kafka(packet: *const sys::kraft_packet, segment: *const sys::kraft_segment) -> c_int {
    let is_kafka = with_plugin(|plugin| {
        // SAFETY: as the caller promises.
        let route = unsafe { (*packet).route() };
        // SAFETY: as the caller promises.
        let segment = unsafe { (*segment).as_segment() };
        plugin.analysis.starts_kafka(&route, &segment, &mut plugin.tape)
    });
    is_kafka.unwrap_or(false).into()
}

/// Records that the sender of the segment that [`kraft_starts_kafka`] has accepted is the client.
#[unsafe(no_mangle)]
extern "C" fn kraft_set_client(connection: u32, sender_is_b: c_int) {
    with_plugin(|plugin| {
        plugin
            .analysis
            .set_client(connection_id(connection), sender_side(sender_is_b));
    });
}

/// Determines the protocol of a segment, and the length of a PROXY header at its start.
///
/// # Safety
/// `incoming` must be [readable](super#pointers-from-c).
#[unsafe(no_mangle)]
unsafe extern "C" fn kraft_classify_segment(incoming: *const sys::kraft_incoming_segment) -> sys::kraft_classification {
    // SAFETY: as the caller promises.
    let incoming = unsafe { &*incoming };
    let result = with_plugin(|plugin| {
        plugin.analysis.classify_segment(&IncomingSegment {
            // SAFETY: as the caller promises.
            segment: unsafe { incoming.segment.as_segment() },
            connection: connection_id(incoming.connection),
            sender: sender_side(incoming.sender_is_b),
            frame: incoming.frame,
            is_first_pass: incoming.first_pass != 0,
            found_by_port: nonzero(incoming.port),
        })
    });
    // After a panic, no other dissector gets the segment, because it might show a password.
    let (proxy_header, protocol) = result.unwrap_or((0, SegmentProtocol::Kafka));
    let protocol = match protocol {
        SegmentProtocol::Kafka => sys::KRAFT_KAFKA,
        SegmentProtocol::Tls => sys::KRAFT_TLS,
        SegmentProtocol::Other => sys::KRAFT_OTHER,
    };
    sys::kraft_classification { proxy_header, protocol }
}

/// Whether a connection is known to be plaintext Kafka, so that its segments need no more classification.
#[unsafe(no_mangle)]
extern "C" fn kraft_is_plaintext_kafka(connection: u32) -> c_int {
    let is_kafka = with_plugin(|plugin| plugin.analysis.is_plaintext_kafka(connection_id(connection)));
    is_kafka.unwrap_or(false).into()
}
