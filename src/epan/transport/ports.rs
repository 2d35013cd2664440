//! The dissectors that get a segment by its port, by Decode As, or because its connection is claimed.

use kraft_analysis::{IncomingSegment, SegmentProtocol};

use super::deliveries::is_withholding;
use super::fragments::dissect_segment;
use super::handles::{CONTROLLER_PORT, DECRYPTED, PLAINTEXT, hand_over, tcp_ports};
use super::tls;
use crate::epan::ahead;
use crate::epan::dissect::bytes::segment_of;
use crate::epan::dissect::connections::sender_of;
use crate::epan::program::preferences::{FileSettings, SETTINGS};
use crate::epan::state::flows::Sender;
use crate::epan::state::session::{frame_of, with_plugin};
use crate::epan::wrappers::{
    Call, Caller, DissectorFunction, Global, Heuristic, Outcome, PacketSlot, PortTable, Protocol,
};

/// The last frame that came here by its port, and was left to other dissectors.
pub(super) static DECLINED_FRAME: Global<u32> = Global::new();
/// The id of a frame's last plaintext that the heuristic has declined. TLS then offers it to the dissector of its port.
pub(super) static DECLINED_PLAINTEXT: PacketSlot<usize> = PacketSlot::new();

/// This also creates the preferences `kraft.tcp.port` and `kraft.tls.port`.
pub(super) fn register() {
    // This is the first entry point, which `tests/cost` and `tools/bench/tshark` know as `dissector_0`.
    PLAINTEXT.set(DissectorFunction::new(dissect_tcp).register_as("kraft", Protocol::own()));
    // With a description of its own, Wireshark 4.4 would call the preference `kraft.tls.port.kraft_tls`.
    DECRYPTED.set(DissectorFunction::new(dissect_tls).register_as("kraft_tls", Protocol::own()));
    let ports = CONTROLLER_PORT.to_string();
    tcp_ports().set_with_preference(&ports, *PLAINTEXT.get());
    PortTable::named(c"tls.port").set_with_preference(&ports, *DECRYPTED.get());
}

/// Returns the length of a PROXY header at the start of a segment, and the protocol of the data after it. `port` is the one that
/// has matched, if nothing else suggests Kafka.
#[inline]
fn classify(call: &Call, caller: &Caller, sender: Sender, port: Option<u16>) -> (u32, SegmentProtocol) {
    let Call { turn, packet, .. } = call;
    let frame = frame_of(turn, *packet);
    let result = with_plugin(turn, |plugin| {
        plugin.analysis.classify_segment(&IncomingSegment {
            segment: segment_of(call.bytes, caller.tcp.as_ref()),
            connection: sender.connection,
            sender: sender.side,
            frame,
            is_first_pass: packet.is_first_pass(),
            found_by_port: port,
        })
    });
    if let Some((_, SegmentProtocol::Other)) = result {
        *DECLINED_FRAME.get(turn) = frame;
    }
    // After a panic, no other dissector gets the segment, because it might show a password.
    result.unwrap_or((0, SegmentProtocol::Kafka))
}

/// After the first request, the conversation stores the dissector, which is faster than checking each segment.
fn claim_if_plaintext_kafka(call: &Call, caller: &Caller, Sender { connection, .. }: Sender) {
    if !call.packet.is_first_pass() {
        return;
    }
    if with_plugin(&call.turn, |plugin| plugin.analysis.is_plaintext_kafka(connection)) == Some(true) {
        hand_over(call.packet, caller, call.packet.number(), *PLAINTEXT.get());
    }
}

/// Whether the dissector was probably called because the port is in the preference `kraft.tcp.port`, and not because of Decode
/// As. Wireshark handles a changed preference like Decode As for all of its ports. With the default preference, port 9093 goes
/// to its gate, so a direct call for that port comes from Decode As.
#[inline]
fn is_called_by_preference(port: u32, settings: &FileSettings) -> bool {
    const DEFAULT: u16 = CONTROLLER_PORT as u16;
    let is_default = matches!(&settings.controller_ports[..], [ports] if *ports == (DEFAULT..=DEFAULT));
    settings.is_controller_port(port) && !is_default
}

/// With Decode As, the content is not checked.
pub(super) async fn dissect_tcp(call: &mut Call<'_>) -> Outcome {
    let Call { bytes, packet, .. } = *call;
    if is_withholding(&call.turn) {
        return Ok(bytes.captured_length());
    }
    let caller = &call.caller();
    if packet.is_read_ahead() && ahead::play_payload(call, caller).await? {
        return Ok(bytes.captured_length());
    }
    if packet.is_first_pass() && caller.is_direct {
        ahead::start(call);
    }
    let port = packet.matched_number();
    let port = is_called_by_preference(port, &SETTINGS.get(&call.turn)).then_some(port as u16);
    let sender = sender_of(&call.turn, packet);
    match classify(call, caller, sender, port) {
        (_, SegmentProtocol::Other) => Ok(0),
        (0, SegmentProtocol::Kafka) => dissect_segment(call, bytes, caller, sender).await,
        // TLS gets the connection, and returns the decrypted data.
        (0, SegmentProtocol::Tls) => Ok(tls::dissect_records(call, bytes, caller, packet.number()).await),
        (header_length, protocol) => dissect_proxied(call, *caller, header_length, protocol).await,
    }
}

/// Dissects a segment with a PROXY header and more data. From 4.4 on, the dissector of the header claims the connection. This
/// makes sure that a second pass shows the same as the first.
async fn dissect_proxied(
    call: &mut Call<'_>,
    mut caller: Caller,
    header_length: u32,
    protocol: SegmentProtocol,
) -> Outcome {
    let payload = call.bytes.rest(header_length)?;
    if caller.tcp.is_some()
        && let Some(proxy) = Heuristic::find(c"proxy_tcp").filter(|proxy| proxy.is_enabled())
    {
        let header = call.bytes.start(header_length)?;
        call.call_heuristic(proxy, header, caller.tcp).await;
    }
    caller.is_direct = false;
    caller.tcp = caller.tcp.map(|tcp| tcp.moved_by(header_length as i32));
    let sender = sender_of(&call.turn, call.packet);
    if protocol == SegmentProtocol::Tls {
        tls::dissect_records(call, payload, &caller, call.packet.number() + 1).await;
    } else {
        dissect_segment(call, payload, &caller, sender).await?;
    }
    claim_if_plaintext_kafka(call, &caller, sender);
    Ok(call.bytes.captured_length())
}

pub(super) async fn dissect_tls(call: &mut Call<'_>) -> Outcome {
    let bytes = call.bytes;
    ahead::on_unexpected_call(call);
    if DECLINED_PLAINTEXT
        .get(call.packet)
        .is_some_and(|id| id.get() == bytes.id())
    {
        with_plugin(&call.turn, |plugin| {
            plugin.analysis.on_repeated_plaintext(bytes.length());
        });
    }
    let caller = Caller {
        is_decrypted: true,
        ..call.caller_without_data()
    };
    let sender = sender_of(&call.turn, call.packet);
    dissect_segment(call, bytes, &caller, sender).await
}

/// For a gate: dissects a segment of a connection that was found by its port, unless its content is something else.
pub(super) async fn dissect_by_port(call: &mut Call<'_>, port: Option<u16>) -> Outcome {
    if is_withholding(&call.turn) {
        return Ok(call.bytes.captured_length());
    }
    ahead::on_unexpected_call(call);
    let (caller, sender) = (&call.caller(), sender_of(&call.turn, call.packet));
    Ok(match classify(call, caller, sender, port) {
        (_, SegmentProtocol::Other) => 0,
        (0, SegmentProtocol::Tls) => tls::dissect_records(call, call.bytes, caller, call.packet.number()).await,
        _ => {
            claim_if_plaintext_kafka(call, caller, sender);
            call.pass_to(*PLAINTEXT.get()).await
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_the_default_preference_a_direct_call_comes_from_decode_as() {
        let with = |controller_ports| FileSettings {
            controller_ports,
            ..FileSettings::default()
        };
        assert!(!is_called_by_preference(
            9093,
            &with(std::iter::once(9093..=9093).collect())
        ));
        let changed = with(vec![9093..=9093, 19_093..=19_095]);
        assert!(is_called_by_preference(9093, &changed) && is_called_by_preference(19_094, &changed));
        assert!(!is_called_by_preference(9092, &changed) && !is_called_by_preference(65_536 + 9093, &changed));
    }
}
