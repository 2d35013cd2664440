//! Reads the TLS records of connections to Kafka's ports before Wireshark's TLS dissector does. Wireshark's tap for TLS only has
//! decrypted records, and comes too late to add findings to a frame. `kraft_net::tls` explains what the records reveal.

use foldhash::HashMap;
use kraft_analysis::TlsSegment;
use kraft_net::tls::starts_with_record;

use super::handles::{hand_over, tcp_ports};
use crate::epan::ahead;
use crate::epan::dissect::bytes::segment_of;
use crate::epan::dissect::connections::{connection_of_payload, sender_of};
use crate::epan::program::protocol;
use crate::epan::state::session::{frame_ref_of, with_plugin};
use crate::epan::wrappers::{
    Buffer, Call, Caller, Conversation, Dissector, DissectorFunction, Exception, Global, Outcome, PacketInfo,
    Registered, Turn, catch_panic,
};

/// Wireshark's own dissector.
static TLS: Registered<Dissector> = Registered::new();
/// The gate in front of that.
static RECORDS_GATE: Registered<Dissector> = Registered::new();
/// The gate of the ports on which only TLS is assumed to be Kafka.
static PORT_GATE: Registered<Dissector> = Registered::new();
/// The dissector that each port with that gate had before, if any. A port keeps its gate when it leaves the preference.
static OWNERS: Global<HashMap<u32, Dissector>> = Global::new();

pub(super) fn register() -> Result<(), Exception> {
    TLS.set(Dissector::find(c"tls").expect("Wireshark has TLS"));
    let of_records = DissectorFunction::new(read_records);
    RECORDS_GATE.set(protocol::gate_of(*TLS.get(), of_records, ", seen by KRaft")?);
    let of_port = DissectorFunction::new(dissect_port);
    PORT_GATE.set(protocol::gate_in_tcp(
        of_port,
        "KRaft if it is TLS",
        "kraft.gate.tls_port",
    )?);
    Ok(())
}

/// A record that continues in the next segment comes again, after TCP has reassembled it.
async fn read_records(call: &mut Call<'_>) -> Outcome {
    let tls = *TLS.get();
    ahead::on_unexpected_call(call);
    let (turn, packet, caller) = (&call.turn, call.packet, call.caller());
    if packet.is_first_pass() && protocol::is_enabled() {
        let (frame, sender) = (frame_ref_of(turn, packet), sender_of(turn, packet));
        let connection = connection_of_payload(turn, sender.connection);
        let wants_more = with_plugin(turn, |plugin| {
            let segment = segment_of(call.bytes, None);
            plugin.analysis.on_tls_segment(&TlsSegment {
                segment,
                connection,
                frame,
                sender: sender.side,
            })
        });
        // Once further records reveal nothing, TCP calls the TLS dissector directly, which saves time.
        if wants_more != Some(true) {
            hand_over(packet, &caller, packet.number() + 1, tls);
        }
    }
    packet.pass_on_reassembly();
    Ok(call.dissect(tls, call.bytes, caller.tcp).await)
}

/// Dissects `bytes` that begin with a TLS record, on a connection to a port of Kafka. From `first_frame` on, the connection is TLS.
pub(super) async fn dissect_records<'p>(
    call: &mut Call<'p>,
    bytes: Buffer<'p>,
    caller: &Caller,
    first_frame: u32,
) -> u32 {
    let records = *RECORDS_GATE.get();
    hand_over(call.packet, caller, first_frame, records);
    call.packet.pass_on_reassembly();
    call.dissect(records, bytes, caller.tcp).await
}

pub(super) fn is_tls_dissector(dissector: Dissector) -> bool {
    dissector == *TLS.get()
}

/// Whether TLS on a port is assumed to carry Kafka, and nothing else is.
pub(super) fn is_tls_only_port(turn: &Turn, port: u32) -> bool {
    with_plugin(turn, |plugin| {
        plugin.analysis.state().capture.ports.is_tls_only_port(port as u16)
    }) == Some(true)
}

/// Whether the records of this connection are read, as they are on each port of Kafka.
pub(super) fn reads_records(packet: PacketInfo) -> bool {
    Dissector::of_conversation(Conversation::of(packet), packet.number()) == Some(*RECORDS_GATE.get())
}

/// Reads the further records of a connection on another port, once its plaintext is Kafka. They show alerts.
pub(super) fn start_reading_records(packet: PacketInfo) {
    let conversation = Conversation::of(packet);
    // On a port of TLS, such as 443, the conversation has no dissector of its own.
    if packet.is_first_pass() && Dissector::of_conversation(conversation, packet.number()).is_none_or(is_tls_dissector)
    {
        RECORDS_GATE.get().claim(conversation, packet.number() + 1);
    }
}

/// Everything but TLS goes to the dissector that had the port, or to the heuristics.
async fn dissect_port(call: &mut Call<'_>) -> Outcome {
    let port = call.packet.matched_number();
    let begins_record = || catch_panic(|| starts_with_record(segment_of(call.bytes, None).captured)) == Some(true);
    if is_tls_only_port(&call.turn, port) && begins_record() && protocol::is_enabled() {
        return Ok(dissect_records(call, call.bytes, &call.caller(), call.packet.number()).await);
    }
    call.packet.pass_on_reassembly();
    let Some(owner) = OWNERS.get(&call.turn).get(&port).copied() else {
        return Ok(0);
    };
    Ok(call.pass_to(owner).await)
}

/// Puts the gate on the ports of the open file. What the user has chosen with Decode As stays.
pub(super) fn claim_ports(turn: &Turn) {
    let port_gate = *PORT_GATE.get();
    let ports = with_plugin(turn, |plugin| {
        let ports = &plugin.analysis.state().capture.ports;
        Vec::from_iter((1..=u16::MAX).filter(|port| ports.is_tls_only_port(*port)))
    });
    for port in ports.into_iter().flatten().map(u32::from) {
        let owner = tcp_ports().get(port);
        if owner != Some(port_gate) && owner == tcp_ports().get_default(port) {
            OWNERS.get(turn).extend(owner.map(|owner| (port, owner)));
            tcp_ports().set(port, port_gate);
        }
    }
}
