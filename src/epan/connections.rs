//! What `connections.c`, `ports.c`, `tls.c` and `dns.c` tell and ask about connections. The values are only converted here.

use std::ffi::c_int;
use std::net::IpAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::{Plugin, bytes, plugin, side, sys};
use crate::analysis::{IncomingSegment, SegmentProtocol, TlsSegment, may_start_kafka};
use crate::bytes::pdu::{ConnectionId, FrameRef};
use crate::bytes::time::Timestamp;
use crate::net::route::Route;
use crate::net::tcp::{SeqAnalysis, SeqRange, SequenceNumbers, TcpFrame, TcpValues, lost_segment_size};
use crate::net::tcp_timing::{TcpHeader, WindowScale};
use crate::net::tls::starts_with_record;

/// Adds a connection. Returns its number plus 1, because 0 means "no connection".
#[unsafe(no_mangle)]
extern "C" fn kraft_add_connection(sight: *const sys::kraft_packet) -> u32 {
    // SAFETY: the shim passes its own struct with addresses of this packet, and no other entry point is running.
    let (route, plugin) = unsafe { ((*sight).route(), plugin()) };
    plugin.analysis.add_connection(&route).0 + 1
}

/// Whether controllers or brokers use this port, or often do.
#[unsafe(no_mangle)]
extern "C" fn kraft_may_be_server_port(port: u16) -> c_int {
    // SAFETY: the shim calls this while no other entry point is running.
    unsafe { plugin() }.analysis.state.ports.may_be_server_port(port).into()
}

/// Whether the value of `tcp.completeness` after a frame is news.
#[unsafe(no_mangle)]
extern "C" fn kraft_is_completeness_relevant(stream: u32, completeness: u8) -> c_int {
    // SAFETY: the shim calls this while no other entry point is running.
    unsafe { plugin() }
        .analysis
        .state
        .streams
        .is_relevant(stream, completeness)
        .into()
}

/// Looks at the header of TCP in a frame of a connection, in the first pass.
#[unsafe(no_mangle)]
extern "C" fn kraft_on_tcp_header(tick: *const sys::kraft_tcp_header) {
    // SAFETY: the shim passes its own struct, and no other entry point is running.
    let (
        &sys::kraft_tcp_header {
            connection,
            time_ns,
            sender_is_b,
            begin,
            end,
            last_ack,
            window,
            scale,
        },
        plugin,
    ) = unsafe { (&*tick, plugin()) };
    let tick = TcpHeader {
        time: Timestamp(time_ns),
        sender: side(sender_is_b != 0),
        seq_range: (begin != end).then_some(SeqRange { start: begin, end }),
        ack: (last_ack != 0).then_some(last_ack),
        window,
        scale: u8::try_from(scale).map_or(
            if scale == -1 {
                WindowScale::Unknown
            } else {
                WindowScale::Off
            },
            WindowScale::Shift,
        ),
    };
    // A panic is a bug in the plugin. It only affects the times of this connection.
    let _ = catch_unwind(AssertUnwindSafe(|| {
        plugin.analysis.on_tcp_header(ConnectionId(connection - 1), &tick)
    }));
}

/// Processes a frame of TCP in the first pass.
#[unsafe(no_mangle)]
extern "C" fn kraft_on_tcp_frame(sight: *const sys::kraft_packet, tcp: *const sys::kraft_tcp_state) {
    // SAFETY: as in `kraft_add_connection`, and the lists of segments are those of TCP's analysis, which does not run now.
    let (sight, route, tcp, sides, Plugin { analysis, .. }) = unsafe {
        (
            &*sight,
            (*sight).route(),
            &*tcp,
            (*tcp).sides.each_ref().map(|side| side.sequences()),
            plugin(),
        )
    };
    let stream = tcp.stream;
    let completeness = tcp.completeness;
    let is_tls = tcp.is_tls != 0;
    let fit = SeqAnalysis {
        previous_not_captured: tcp.previous_not_captured != 0,
        acks_unseen: tcp.acks_unseen != 0,
        is_retransmission: tcp.is_retransmission != 0,
    };
    let values = TcpValues {
        route,
        frame_ref: sight.sighting(),
        stream,
        completeness: completeness,
        is_tls,
        seq_analysis: fit,
        sides,
    };
    if let Some(frame) = TcpFrame::new(&values, &analysis.state.ports) {
        // A panic is a bug in the plugin. It only affects the findings about this frame.
        let _ = catch_unwind(AssertUnwindSafe(|| analysis.on_tcp_frame(&frame, sight.connection())));
    }
}

/// Adds a range of the preference `kraft.tls.port`.
#[unsafe(no_mangle)]
extern "C" fn kraft_add_tls_ports(low: u16, high: u16) {
    // SAFETY: the shim calls this while no other entry point is running.
    unsafe { plugin() }.analysis.state.ports.tls.push(low..=high);
}

/// Whether TLS at this port is taken for Kafka's.
#[unsafe(no_mangle)]
extern "C" fn kraft_is_tls_port(port: u16) -> c_int {
    // SAFETY: the shim calls this while no other entry point is running.
    unsafe { plugin() }.analysis.state.ports.is_tls_only_port(port).into()
}

/// Whether a segment begins with the header of a TLS record.
#[unsafe(no_mangle)]
extern "C" fn kraft_begins_tls_record(segment: *const sys::kraft_segment) -> c_int {
    // SAFETY: the shim passes its own struct with the bytes of this packet.
    starts_with_record(unsafe { (*segment).view() }.captured).into()
}

/// Reads a segment with TLS records in the first pass. Returns whether more of the connection could tell something.
#[unsafe(no_mangle)]
extern "C" fn kraft_on_tls_segment(sight: *const sys::kraft_packet, segment: *const sys::kraft_segment) -> c_int {
    // SAFETY: as in `kraft_add_connection`, and the segment is the shim's own, too.
    let (sight, segment, plugin) = unsafe { (&*sight, (*segment).view(), plugin()) };
    let Some(connection) = sight.connection() else { return 0 };
    let tls = TlsSegment {
        segment,
        connection,
        frame: sight.sighting(),
        sender: side(sight.sender_is_b != 0),
    };
    // As above.
    catch_unwind(AssertUnwindSafe(|| plugin.analysis.on_tls_segment(&tls)))
        .unwrap_or(false)
        .into()
}

/// Reads a DNS message in the first pass.
#[unsafe(no_mangle)]
extern "C" fn kraft_on_dns_message(sight: *const sys::kraft_packet, message: *const sys::kraft_segment) {
    // SAFETY: as in `kraft_on_tls_segment`.
    let (at, route, message, plugin) = unsafe { ((*sight).sighting(), (*sight).route(), (*message).view(), plugin()) };
    let asker = route.hosts.map(|hosts| hosts[route.sender.other() as usize]);
    // A panic is a bug in the plugin. It only affects this message.
    let _ = catch_unwind(AssertUnwindSafe(|| {
        plugin.analysis.on_dns_message(message.captured, asker, at)
    }));
}

/// Whether it is worth asking [`kraft_starts_kafka`] about a segment.
#[unsafe(no_mangle)]
extern "C" fn kraft_may_start_kafka(captured: *const u8, length: u32) -> c_int {
    // SAFETY: the shim passes the captured bytes of this packet.
    may_start_kafka(unsafe { bytes(captured, length) }).into()
}

/// Whether a connection that nobody owns uses Kafka from this segment on.
#[unsafe(no_mangle)]
extern "C" fn kraft_starts_kafka(sight: *const sys::kraft_packet, segment: *const sys::kraft_segment) -> c_int {
    // SAFETY: as in `kraft_on_tls_segment`.
    let (route, segment, Plugin { analysis, tape, .. }) = unsafe { ((*sight).route(), (*segment).view(), plugin()) };
    catch_unwind(AssertUnwindSafe(|| analysis.starts_kafka(&route, &segment, tape)))
        .unwrap_or(false)
        .into()
}

/// The sender of that segment is the client.
#[unsafe(no_mangle)]
extern "C" fn kraft_set_client(connection: u32, sender_is_b: c_int) {
    // SAFETY: the shim calls this while no other entry point is running.
    unsafe { plugin() }
        .analysis
        .set_client(ConnectionId(connection - 1), side(sender_is_b != 0));
}

/// Whose a segment is.
#[unsafe(no_mangle)]
extern "C" fn kraft_classify_segment(arrival: *const sys::kraft_incoming_segment) -> sys::kraft_classification {
    // SAFETY: the shim passes its own struct with the bytes of this packet, and no other entry point is running.
    let (arrival, segment, plugin) = unsafe { (&*arrival, (*arrival).segment.view(), plugin()) };
    let (proxy_header, protocol) = plugin.analysis.classify_segment(&IncomingSegment {
        segment,
        connection: ConnectionId(arrival.connection - 1),
        sender: side(arrival.sender_is_b != 0),
        frame: arrival.frame,
        is_first_pass: arrival.first_pass != 0,
        found_by_port: (arrival.port != 0).then_some(arrival.port),
    });
    let protocol = match protocol {
        SegmentProtocol::Kafka => sys::KRAFT_KAFKA,
        SegmentProtocol::Tls => sys::KRAFT_TLS,
        SegmentProtocol::Other => sys::KRAFT_OTHER,
    };
    sys::kraft_classification { proxy_header, protocol }
}

/// Whether a connection belongs to Kafka from now on.
#[unsafe(no_mangle)]
extern "C" fn kraft_is_plaintext_kafka(connection: u32) -> c_int {
    // SAFETY: the shim calls this while no other entry point is running.
    unsafe { plugin() }
        .analysis
        .is_plaintext_kafka(ConnectionId(connection - 1))
        .into()
}

impl sys::kraft_packet {
    fn sighting(&self) -> FrameRef {
        FrameRef {
            frame: self.frame,
            time: Timestamp(self.time_ns),
        }
    }

    /// The connection, if anything was read on it.
    fn connection(&self) -> Option<ConnectionId> {
        self.connection.checked_sub(1).map(ConnectionId)
    }

    /// # Safety
    /// The address pointers must be valid for the given lengths.
    unsafe fn route(&self) -> Route {
        let host = |side: usize| -> Option<IpAddr> {
            // SAFETY: as the caller promises.
            let address = unsafe { bytes(self.addresses[side], self.address_lengths[side]) };
            <[u8; 4]>::try_from(address)
                .map(IpAddr::from)
                .or(<[u8; 16]>::try_from(address).map(IpAddr::from))
                .ok()
        };
        Route {
            hosts: host(0).zip(host(1)).map(Into::into),
            ports: self.ports,
            sender: side(self.sender_is_b != 0),
            server_port: (self.server_port != 0).then_some(self.server_port),
        }
    }
}

impl sys::kraft_tcp_flow {
    /// # Safety
    /// `unacknowledged` must be null, or the start of a list that does not change during the call.
    unsafe fn sequences(&self) -> SequenceNumbers {
        // SAFETY: as the caller promises.
        let segments = std::iter::successors(unsafe { self.unacknowledged.as_ref() }, |it| unsafe {
            it.next.as_ref()
        });
        // TCP's analysis has 0 for a number that it does not know.
        let known = |number: u32| (number != 0).then_some(number);
        SequenceNumbers {
            base: (self.has_base != 0).then_some(self.base),
            next: known(self.next),
            last_ack: known(self.last_ack),
            lost_segment_size: lost_segment_size(segments.map(|segment| SeqRange {
                start: segment.seq,
                end: segment.nextseq,
            })),
        }
    }
}
