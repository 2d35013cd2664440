//! Passes each TCP header, and each ICMP message that may quote one, to the analysis.
//!
//! Wireshark calls a dissector only for segments with data, so it never sees a refused SYN or an ACK. A listener on the tap `tcp`
//! is called too late to add items to a frame, and not at all in the first of tshark's two passes. Therefore, a gate in front of
//! Wireshark's TCP dissector reads the headers, and the postdissector shows the findings.

use kraft_net::{QuotedSegment, Segment};

use super::deliveries;
use super::handles::add_gate;
use super::reclaim::reclaim;
use super::shortcut::dissect_without_tcp;
use crate::epan::ahead;
use crate::epan::dissect::bytes::segment_of;
use crate::epan::dissect::connections::has_connection;
use crate::epan::program::protocol;
use crate::epan::state::flows::WireSegment;
use crate::epan::state::reordering::Disorder;
use crate::epan::state::session::{frame_ref_of, with_plugin};
use crate::epan::state::tracking::{Hint, split_header};
use crate::epan::wrappers::{
    Address, Call, Conversation, Dissector, DissectorFunction, Exception, Outcome, PortTable, Registered, TcpState,
};

// The numbers of protocols in an IP header (IANA).
const ICMP: u32 = 1;
const TCP: u32 = 6;
const ICMPV6: u32 = 58;

// Wireshark's own dissectors.
static TCP_OWNER: Registered<Dissector> = Registered::new();
static ICMP_OWNER: Registered<Dissector> = Registered::new();
static ICMPV6_OWNER: Registered<Dissector> = Registered::new();

pub(super) fn register() -> Result<(), Exception> {
    let protocols = PortTable::named(c"ip.proto");
    add_gate(protocols, TCP, DissectorFunction::new(dissect_tcp), &TCP_OWNER)?;
    let of_icmp = DissectorFunction::new(dissect_icmp);
    add_gate(protocols, ICMP, of_icmp, &ICMP_OWNER)?;
    add_gate(protocols, ICMPV6, of_icmp, &ICMPV6_OWNER)
}

/// Whether the analysis needs an IP payload. An ICMP error quotes the start of one, and so does a fragment that is not reassembled.
#[inline]
fn is_reported(call: &Call) -> bool {
    !call.packet.is_visited() && !call.packet.is_quoted() && !call.packet.is_fragment() && protocol::is_enabled()
}

/// Records a segment of any protocol, unless it was read ahead.
#[inline]
fn report_segment(call: &mut Call) -> Option<Hint> {
    let ip = call.ip_header()?;
    if let Some(hint) = ahead::on_segment(call, ip) {
        return Some(hint);
    }
    if !call.packet.is_first_pass() {
        return None;
    }
    let frame = frame_ref_of(&call.turn, call.packet);
    with_plugin(&call.turn, |plugin| {
        Some(plugin.track(&split_header(ip, segment_of(call.bytes, None))?, frame).1)
    })?
}

#[inline]
fn prepare_conversation(call: &Call, hint: Hint) -> Option<Disorder> {
    if hint.may_open {
        protocol::enable_postdissector();
    }
    let ports = || Some(deliveries::ports_and_sequence(call.bytes.captured())?.0);
    // Wireshark 4.0 would compare the server's data with the sequence numbers of the connection that was reset, and pass on none
    // of it if those are higher.
    if hint.restarts {
        Conversation::begin(call.packet, ports()?, true);
    }
    if hint.reclaims() {
        reclaim(call, ports()?, hint.resumes, hint.implied_port);
    }
    Some(hint.disorder)
}

/// For an RST on a Kafka connection in the first pass: the sequence numbers that TCP expects. A receiver ignores an RST that lies
/// ahead of the stream (RFC 5961, section 3.2), but TCP would take all data up to there for retransmissions, and not pass it on.
#[inline]
fn sequences_before_reset<'p>(call: &Call<'p>) -> Option<(TcpState<'p>, [u32; 2])> {
    const FLAGS_AT: usize = 13;
    const RST: u8 = 1 << 2;

    if call.packet.is_visited() || call.bytes.captured().get(FLAGS_AT)? & RST == 0 {
        return None;
    }
    let (ports, _) = deliveries::ports_and_sequence(call.bytes.captured())?;
    let conversation = Conversation::of_tcp(call.packet, ports).filter(|it| has_connection(&call.turn, *it))?;
    let tcp = conversation.tcp()?;
    Some((tcp, tcp.expected_sequences()?))
}

async fn dissect_tcp(call: &mut Call<'_>) -> Outcome {
    if call.packet.is_visited() && dissect_without_tcp(call).await? {
        return Ok(call.bytes.captured_length());
    }
    let hint = if is_reported(call) { report_segment(call) } else { None };
    let disorder = hint.and_then(|hint| prepare_conversation(call, hint));
    let before_reset = sequences_before_reset(call);
    let accepted = deliveries::call_tcp(call, *TCP_OWNER.get(), disorder.unwrap_or_default()).await?;
    if let Some((tcp, sequences)) = before_reset {
        tcp.set_expected_sequences(sequences);
    }
    Ok(accepted)
}

/// If an ICMP error quotes a SYN that has not arrived, records that SYN.
fn report_quoted_syn(call: &Call) -> Option<Hint> {
    let frame = frame_ref_of(&call.turn, call.packet);
    let is_ipv6 = Address::ips(call.packet.addresses()).is_some_and(|[source, _]| source.is_ipv6());
    with_plugin(&call.turn, |plugin| {
        let message = segment_of(call.bytes, None);
        let quoted = QuotedSegment::parse(message.captured, is_ipv6)?;
        let syn = WireSegment {
            header: plugin.analysis.state().connections.streams.undelivered_syn(&quoted)?,
            options: &[],
            payload: Segment {
                captured: &[],
                length: 0,
                ..message
            },
        };
        Some(plugin.track(&syn, frame).1)
    })?
}

async fn dissect_icmp(call: &mut Call<'_>) -> Outcome {
    if is_reported(call) && call.packet.is_first_pass() && report_quoted_syn(call).is_some_and(|hint| hint.may_open) {
        protocol::enable_postdissector();
    }
    let owner = match call.packet.matched_number() {
        ICMPV6 => ICMPV6_OWNER.get(),
        _ => ICMP_OWNER.get(),
    };
    Ok(call.pass_to(*owner).await)
}
