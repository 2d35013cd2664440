//! Recognizes Kafka by its content, in TCP and inside TLS.

use kraft_net::SIZE_PREFIX_LENGTH;

use super::deliveries::is_withholding;
use super::handles::{DECRYPTED, PLAINTEXT, hand_over};
use super::ports::{DECLINED_FRAME, DECLINED_PLAINTEXT, dissect_tcp, dissect_tls};
use super::{fragments, tls};
use crate::epan::ahead;
use crate::epan::dissect::bytes::segment_of;
use crate::epan::dissect::connections::{notes_of, route_of, sender_of};
use crate::epan::program::protocol;
use crate::epan::state::session::{frame_of, with_plugin};
use crate::epan::wrappers::{
    Buffer, Call, Caller, CallingLayer, Conversation, Heuristic, Outcome, Registered, catch_panic,
};

const ACCEPTED: Outcome = Ok(1);
const DECLINED: Outcome = Ok(0);

static IN_TCP: Registered<Option<Heuristic>> = Registered::new();

pub(super) fn register() {
    Heuristic::register(c"tcp", c"KRaft over TCP", c"kraft_tcp", recognize_in_tcp);
    Heuristic::register(c"tls", c"KRaft over TLS", c"kraft_tls", recognize_in_tls);
    IN_TCP.set(Heuristic::find(c"kraft_tcp"));
}

/// A gate does the same as the heuristic, only earlier. If the user disables the heuristic, no gate may claim a connection.
pub(super) fn are_enabled() -> bool {
    IN_TCP.get().is_some_and(Heuristic::is_enabled) && protocol::is_enabled()
}

/// Whether `bytes` may start with a request, which segments of other protocols rarely appear to do. On a port of Kafka, the
/// request may also start inside them. Later passes know the connection already.
pub(super) fn may_start_kafka(call: &Call, bytes: Buffer) -> bool {
    if !call.packet.is_first_pass() || bytes.captured().is_empty() {
        return false;
    }
    frame_of(&call.turn, call.packet) == *DECLINED_FRAME.get(&call.turn)
        || catch_panic(|| kraft_analysis::may_start_kafka(segment_of(bytes, None).captured)) == Some(true)
}

/// Whether a connection uses Kafka from these bytes on. If so, it is claimed.
pub(super) fn claim_if_kafka_starts(call: &Call, bytes: Buffer, caller: &Caller) -> bool {
    let (turn, packet) = (&call.turn, call.packet);
    let starts = with_plugin(turn, |plugin| {
        plugin
            .analysis
            .starts_kafka(&route_of(packet), &segment_of(bytes, None), &mut plugin.tape)
    });
    if starts != Some(true) {
        return false;
    }
    let client = sender_of(turn, packet);
    with_plugin(turn, |plugin| {
        plugin.analysis.set_client(client.connection, client.side);
    });
    notes_of(turn, Conversation::of(packet)).first_kafka_frame = Some(frame_of(turn, packet));
    hand_over(packet, caller, packet.number(), *PLAINTEXT.get());
    // Another dissector may have taken the server's bytes before the first captured request, and asked TCP for more. TCP would
    // then put the next response behind those bytes.
    if caller.layer == CallingLayer::Tcp
        && let Some(tcp) =
            Conversation::of_tcp(packet, packet.ports()).and_then(|conversation| conversation.tcp_for(packet))
    {
        tcp.cancel_reassembly_of_receiver();
    }
    true
}

/// Whether the connection was claimed before. TCP remembers that itself, but other callers ask for each segment.
pub(super) fn is_claimed(call: &Call, caller: &Caller) -> bool {
    if caller.layer == CallingLayer::Tcp && !call.packet.is_behind_proxy_header() {
        return false;
    }
    let first_frame = notes_of(&call.turn, Conversation::of(call.packet)).first_kafka_frame;
    first_frame.is_some_and(|first| first <= frame_of(&call.turn, call.packet))
}

/// Claims a connection if a request starts in a segment, or in the fragment before it. Only for the first pass.
fn claim_by_content(call: &Call, caller: &Caller) -> bool {
    let claims = |bytes| may_start_kafka(call, bytes) && claim_if_kafka_starts(call, bytes, caller);
    let joined = fragments::join(call, caller);
    let is_held = joined.is_some_and(|joined| fragments::hold(call, joined, caller));
    if let Some(joined) = joined.filter(|joined| !is_held && claims(*joined)) {
        fragments::keep_joined(call, joined);
        return true;
    }
    if claims(call.bytes) {
        return true;
    }
    if !is_held && matches!(caller.layer, CallingLayer::Tcp | CallingLayer::Tls) {
        fragments::hold(call, call.bytes, caller);
    }
    false
}

fn is_recognized(call: &Call, caller: &Caller) -> bool {
    // An exported PDU names the heuristic instead of a port if that has accepted it in the original capture. This decision may
    // have relied on the TCP handshake, which the export lacks.
    let was_recognized =
        || caller.layer == CallingLayer::Export && !call.packet.ports().contains(&call.packet.matched_number());
    is_claimed(call, caller) || (call.packet.is_first_pass() && claim_by_content(call, caller)) || was_recognized()
}

async fn recognize_in_tcp(call: &mut Call<'_>) -> Outcome {
    if is_withholding(&call.turn) {
        return ACCEPTED;
    }
    if ahead::is_played(call) {
        return DECLINED;
    }
    // The dissector of the conversation would be called first. It did not accept this frame, and the first pass dissected it as
    // Kafka.
    let has_pdus = !call.packet.is_first_pass() && {
        let frame = frame_of(&call.turn, call.packet);
        with_plugin(&call.turn, |plugin| {
            plugin.analysis.state().capture.pdus.first_of_frame(frame).is_some()
        }) == Some(true)
    };
    if !has_pdus && !is_recognized(call, &call.caller()) {
        return DECLINED;
    }
    let accepted = dissect_tcp(call).await?;
    if has_pdus { Ok(accepted) } else { ACCEPTED }
}

/// Some clients send the size prefix in a record of its own. On a Kafka port, that is accepted at once, so that TLS reassembles a
/// request of any size.
fn is_lone_size_prefix(call: &Call) -> bool {
    call.bytes.captured_length() <= SIZE_PREFIX_LENGTH
        && call.bytes.captured().first() == Some(&0)
        && tls::reads_records(call.packet)
}

/// Inside TLS, the session stores the dissector, and not the conversation.
async fn recognize_in_tls(call: &mut Call<'_>) -> Outcome {
    ahead::on_unexpected_call(call);
    let caller = call.caller();
    let is_from_tls = caller.layer == CallingLayer::Tls;
    if !is_lone_size_prefix(call) && !is_recognized(call, &caller) {
        // Otherwise, the analysis would only see the records, and say that their secrets are missing.
        if call.packet.is_first_pass() && is_from_tls {
            with_plugin(&call.turn, |plugin| {
                plugin.analysis.on_unrecognized_plaintext(&segment_of(call.bytes, None));
            });
            DECLINED_PLAINTEXT.insert(call.packet, call.bytes.id());
        }
        return DECLINED;
    }
    if is_from_tls {
        tls::start_reading_records(call.packet);
    }
    call.claim_tls_session(*DECRYPTED.get());
    dissect_tls(call).await?;
    ACCEPTED
}
