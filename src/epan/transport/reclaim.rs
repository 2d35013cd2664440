//! Takes a conversation before TCP dissects the segment that shows it to be Kafka's. No heuristic would recognize one that has
//! only responses. SMPP's accepts many of them, and TCP would then try no other heuristic.

use super::handles::{BROKER_PORT, CONTROLLER_PORT, PLAINTEXT, tcp_ports};
use super::heuristics::{self, claim_if_kafka_starts};
use super::ports::{dissect_by_port, dissect_tcp};
use super::tls;
use crate::epan::dissect::connections::{has_connection, notes_of};
use crate::epan::program::preferences::SETTINGS;
use crate::epan::program::protocol;
use crate::epan::wrappers::{Call, Conversation, Dissector, DissectorFunction, Outcome, Protocol, Registered, Turn};

/// The dissector of a resumed conversation, until TCP passes a segment that makes it Kafka's for good.
static RESUMED: Registered<Dissector> = Registered::new();
/// The dissector of the conversations that are read as if their port were listed.
static BY_IMPLIED_PORT: Registered<Dissector> = Registered::new();

pub(super) fn register() {
    RESUMED.set(DissectorFunction::new(dissect_resumed).register(Protocol::own()));
    BY_IMPLIED_PORT.set(protocol::own_gate(
        DissectorFunction::new(dissect_implied_port),
        "kraft.gate.known_server",
    ));
}

async fn dissect_resumed(call: &mut Call<'_>) -> Outcome {
    if !call.packet.is_first_pass() || !claim_if_kafka_starts(call, call.bytes, &call.caller()) {
        return Ok(0);
    }
    dissect_tcp(call).await
}

async fn dissect_implied_port(call: &mut Call<'_>) -> Outcome {
    call.packet.pass_on_reassembly();
    let port = notes_of(&call.turn, Conversation::of(call.packet)).implied_port;
    dissect_by_port(call, port).await
}

/// Whom a port leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PortUse {
    /// No dissector, only the gate for Kafka in TLS, or one that has to yield to the preference `kraft.broker_ports`.
    Free,
    /// KRaft, by default.
    Default,
    /// KRaft, by the user's choice.
    ChosenForKafka,
    /// Another dissector or none, by the user's choice.
    ChosenForOther,
    /// Wireshark's TLS dissector, by default. It still gets the records that the plugin reads.
    Tls,
    /// Any other dissector, by default.
    Other,
}

impl PortUse {
    fn of(turn: &Turn, port: u32) -> PortUse {
        match (tcp_ports().is_chosen(port), tcp_ports().get(port)) {
            (true, dissector) if dissector == Some(*PLAINTEXT.get()) => PortUse::ChosenForKafka,
            (true, _) => PortUse::ChosenForOther,
            _ if [BROKER_PORT, CONTROLLER_PORT].contains(&port) => PortUse::Default,
            (_, Some(dissector)) if !tls::is_tls_only_port(turn, port) => {
                if tls::is_tls_dissector(dissector) {
                    PortUse::Tls
                } else if SETTINGS.get(turn).is_broker_port(port) {
                    PortUse::Free
                } else {
                    PortUse::Other
                }
            }
            _ => PortUse::Free,
        }
    }
}

/// Whether a connection that began before the capture is taken at its first captured request.
fn may_resume(ports: [PortUse; 2]) -> bool {
    ports
        .iter()
        .all(|port| matches!(port, PortUse::Free | PortUse::Default | PortUse::ChosenForKafka))
}

/// Whether a connection is read as if the port of its `server` were listed.
fn may_imply(ports: [PortUse; 2], server: PortUse) -> bool {
    ports
        .iter()
        .all(|port| matches!(port, PortUse::Free | PortUse::Tls | PortUse::Other))
        && server != PortUse::Other
}

/// For a segment between these ports of its source and its destination that is the first request of a connection that `resumes`,
/// or whose server has an `implied_port`.
pub(super) fn reclaim(call: &Call, ports: [u32; 2], resumes: bool, implied_port: Option<u16>) {
    let (turn, packet) = (&call.turn, call.packet);
    if !heuristics::are_enabled() {
        return;
    }
    let known = Conversation::with_ports(packet, ports);
    let tcp = Conversation::of_tcp(packet, ports).and_then(Conversation::tcp);
    let uses = ports.map(|port| PortUse::of(turn, port));
    let (conversation, dissector) = match (known, implied_port) {
        (Some(conversation), _) if resumes && may_resume(uses) => (conversation, RESUMED.get()),
        (_, Some(port)) if may_imply(uses, PortUse::of(turn, port.into())) => {
            let conversation = known.unwrap_or_else(|| Conversation::begin(packet, ports, false));
            if has_connection(turn, conversation) {
                return;
            }
            notes_of(turn, conversation).implied_port = implied_port;
            (conversation, BY_IMPLIED_PORT.get())
        }
        _ => return,
    };
    dissector.claim(conversation, packet.number());
    // TCP has to forget what another dissector has asked for.
    if let Some(tcp) = tcp {
        tcp.cancel_reassemblies();
    }
}

#[cfg(test)]
mod tests {
    use super::PortUse::*;
    use super::*;

    #[test]
    fn a_connection_does_not_resume_on_a_port_of_another_dissector() {
        assert!(
            [Free, Default, ChosenForKafka]
                .iter()
                .all(|port| may_resume([Free, *port]))
        );
        assert!(
            [ChosenForOther, Tls, Other]
                .iter()
                .all(|port| !may_resume([*port, Default]))
        );
    }

    #[test]
    fn a_port_is_only_implied_if_neither_the_user_nor_another_protocol_has_it() {
        // The ephemeral port of the client may belong to any dissector.
        assert!(may_imply([Other, Free], Free) && may_imply([Free, Tls], Tls));
        assert!(!may_imply([Free, Other], Other));
        assert!(
            [Default, ChosenForKafka, ChosenForOther]
                .iter()
                .all(|port| !may_imply([*port, Free], Free))
        );
    }
}
