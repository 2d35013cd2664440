//! Passes each TCP header, and each ICMP message that may quote one, to the analysis.
//!
//! Wireshark calls a dissector only for segments with data, so it never sees a refused SYN or an ACK. A listener on the tap `tcp`
//! is called too late to add items to a frame, and not at all in the first of tshark's two passes. Therefore, a gate in front of
//! Wireshark's TCP dissector reads the headers, and the postdissector shows the findings.

use etherparse::TcpSlice;
use kraft_net::{IpHeader, QuotedSegment, Segment, TcpHeader};
use kraft_protocol::util::FrameRef;

use super::deliveries::{self, Disorder};
use super::reclaim::reclaim;
use super::shortcut::dissect_without_tcp;
use crate::epan::dissect::bytes::segment_of;
use crate::epan::dissect::connections::has_connection;
use crate::epan::dissect::queue;
use crate::epan::program::protocol;
use crate::epan::state::plugin::Plugin;
use crate::epan::state::session::{frame_ref_of, with_plugin, with_session};
use crate::epan::wrappers::{
    Address, Call, Conversation, Dissector, DissectorFunction, Exception, Outcome, PortTable, Registered, TcpState,
};

// The numbers of protocols in an IP header (IANA).
const ICMP: u32 = 1;
const TCP: u32 = 6;
const ICMPV6: u32 = 58;

/// Wireshark's own dissectors for [`TCP`], [`ICMP`] and [`ICMPV6`].
static OWNERS: Registered<[Option<Dissector>; 3]> = Registered::new();

pub(super) fn register() -> Result<(), Exception> {
    let Some(protocols) = PortTable::find(c"ip.proto") else {
        return Ok(());
    };
    let (of_tcp, of_icmp) = (
        DissectorFunction::new(dissect_tcp),
        DissectorFunction::new(dissect_icmp),
    );
    OWNERS.set([TCP, ICMP, ICMPV6].map(|number| protocols.get(number)));
    for (number, gate) in [(TCP, of_tcp), (ICMP, of_icmp), (ICMPV6, of_icmp)] {
        if let Some(owner) = protocols.get(number) {
            protocols.set(number, protocol::gate_of(owner, gate, ", seen by KRaft")?);
        }
    }
    Ok(())
}

/// Whether the analysis needs an IP payload. An ICMP error quotes the start of one, and so does a fragment that is not reassembled.
#[inline]
fn is_reported(call: &Call) -> bool {
    call.packet.is_first_pass() && !call.packet.is_quoted() && !call.packet.is_fragment() && protocol::is_enabled()
}

/// Splits a segment into its header and its payload. Returns `None` if the header is invalid or was not captured completely.
#[inline]
fn split_header<'p>(call: &Call<'p>) -> Option<(TcpHeader, Segment<'p>)> {
    let [source, destination] = Address::ips(call.packet.addresses())?;
    let ip = IpHeader {
        source,
        destination,
        id: call.ipv4_id(),
    };
    let segment = segment_of(call.bytes, None);
    let tcp = TcpSlice::from_slice(segment.captured).ok()?;
    let length = segment.length.checked_sub(tcp.header_len() as u32)?;
    Some((
        TcpHeader::new(ip, &tcp, length),
        Segment {
            captured: tcp.payload(),
            length,
            ..segment
        },
    ))
}

/// What a segment suggests, before Wireshark dissects it.
#[derive(Clone, Copy, Default)]
struct Hint {
    /// It is a SYN-ACK after an RST between the same ports.
    restarts: bool,
    /// It is the first captured request of a connection that began before the capture.
    resumes: bool,
    /// The conversation is to be read as if this port of its server were listed.
    implied_port: Option<u16>,
    disorder: Disorder,
}

#[inline]
fn track(header: &TcpHeader, captured: &[u8], frame: FrameRef, plugin: &mut Plugin) -> Hint {
    let tracked = plugin.on_tcp_segment(header, captured, frame);
    plugin.analysis.survey_segment(captured);
    if header.is_syn
        && plugin
            .analysis
            .state()
            .capture
            .ports
            .may_be_server_port(header.destination.port())
    {
        protocol::enable_postdissector();
    }
    Hint {
        // Any port may turn out to be Kafka's, and the first request comes too late for a new conversation.
        restarts: header.is_syn && tracked.analysis.revokes_reset,
        implied_port: plugin.analysis.implied_port(),
        ..Hint::default()
    }
}

/// Records a segment of any protocol, and prepares its conversation.
#[inline]
fn report_segment(call: &Call) -> Option<Disorder> {
    let (frame, may_queue) = (frame_ref_of(&call.turn, call.packet), queue::may_queue(call));
    let (hint, ports) = with_session(&call.turn, |session| {
        let (header, payload) = split_header(call)?;
        if may_queue && session.queue.add_header(&header, frame) {
            return None;
        }
        let plugin = session.plugin();
        let mut hint = track(&header, payload.captured, frame, plugin);
        hint.resumes = plugin.analysis.resumes_kafka(&payload, &mut plugin.tape);
        hint.disorder = Disorder::of(&plugin.reordering);
        let has_hole = plugin.reordering.has_hole(&header);
        session.queue.set_excluded(&header, has_hole);
        Some((hint, [header.source, header.destination].map(|end| end.port().into())))
    })??;
    // Wireshark 4.0 would compare the server's data with the sequence numbers of the connection that was reset, and pass on none
    // of it if those are higher.
    if hint.restarts {
        Conversation::begin(call.packet, ports, true);
    }
    if hint.resumes || hint.implied_port.is_some() {
        reclaim(call, ports, hint.resumes, hint.implied_port);
    }
    Some(hint.disorder)
}

/// For an RST on a Kafka connection in the first pass: the sequence numbers that TCP expects. A receiver ignores an RST that lies
/// ahead of the stream (RFC 5961, section 3.2), but TCP would take all data up to there for retransmissions, and not pass it on.
#[inline]
fn sequences_before_reset<'p>(call: &Call<'p>) -> Option<(TcpState<'p>, [u32; 2])> {
    const FLAGS_AT: usize = 13;
    const RST: u8 = 1 << 2;

    if !call.packet.is_first_pass() || call.bytes.captured().get(FLAGS_AT)? & RST == 0 {
        return None;
    }
    let (ports, _) = deliveries::ports_and_sequence(call.bytes.captured())?;
    let conversation = Conversation::of_tcp(call.packet, ports).filter(|it| has_connection(&call.turn, *it))?;
    let tcp = conversation.tcp()?;
    Some((tcp, tcp.expected_sequences()?))
}

async fn dissect_tcp(call: &mut Call<'_>) -> Outcome {
    let [Some(owner), ..] = *OWNERS.get() else { return Ok(0) };
    if !call.packet.is_first_pass() && dissect_without_tcp(call).await? {
        return Ok(call.bytes.captured_length());
    }
    let disorder = if is_reported(call) { report_segment(call) } else { None };
    let before_reset = sequences_before_reset(call);
    let accepted = deliveries::call_tcp(call, owner, disorder.unwrap_or_default()).await?;
    if let Some((tcp, sequences)) = before_reset {
        tcp.set_expected_sequences(sequences);
    }
    Ok(accepted)
}

async fn dissect_icmp(call: &mut Call<'_>) -> Outcome {
    if is_reported(call) {
        let frame = frame_ref_of(&call.turn, call.packet);
        let is_ipv6 = call
            .packet
            .addresses()
            .iter()
            .all(|address| address.ip().is_some_and(|ip| ip.is_ipv6()));
        with_plugin(&call.turn, |plugin| {
            let quoted = QuotedSegment::parse(segment_of(call.bytes, None).captured, is_ipv6)?;
            let syn = plugin.analysis.state().connections.streams.undelivered_syn(&quoted)?;
            Some(track(&syn, &[], frame, plugin))
        });
    }
    let [_, icmp, icmpv6] = *OWNERS.get();
    match if call.packet.matched_number() == ICMPV6 {
        icmpv6
    } else {
        icmp
    } {
        Some(owner) => Ok(owner.take_over(call).await),
        None => Ok(0),
    }
}
