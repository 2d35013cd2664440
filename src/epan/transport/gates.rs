//! The gates in the table of TCP's ports.
//!
//! Some of Linux's ephemeral ports, from which brokers connect, belong to other dissectors. Wireshark checks ports before
//! heuristics, so the owner of such a port would always get the connection. Therefore, a gate replaces each owner. If a
//! connection starts with a request, it is Kafka, and everything else goes to the owner. Ports 9092 and 9093 have their own gates.

use std::ops::RangeInclusive;

use foldhash::HashMap;

use super::deliveries::is_withholding;
use super::handles::{BROKER_PORT, CONTROLLER_PORT, PLAINTEXT, tcp_ports};
use super::heuristics::{self, claim_if_kafka_starts, is_claimed, may_start_kafka};
use super::ports::dissect_by_port;
use crate::epan::dissect::connections::notes_of;
use crate::epan::program::preferences::SETTINGS;
use crate::epan::program::protocol;
use crate::epan::state::session::with_plugin;
use crate::epan::wrappers::program::{Moment, call_at, warn};
use crate::epan::wrappers::{Call, Conversation, Dissector, DissectorFunction, Exception, Outcome, Registered, Turn};

const EPHEMERAL_PORTS: RangeInclusive<u32> = 32_768..=60_999;

/// The owner of each ephemeral port that has one.
static OWNERS: Registered<HashMap<u32, Dissector>> = Registered::new();
/// Wireshark's built-in Kafka dissector, which has port 9092 without the plugin.
static BUILTIN: Registered<Option<Dissector>> = Registered::new();

pub(super) fn register() -> Result<(), Exception> {
    let of_controllers = protocol::gate_of(
        *PLAINTEXT.get(),
        DissectorFunction::new(dissect_controller_port),
        " by port",
    )?;
    tcp_ports().set(CONTROLLER_PORT, of_controllers);

    let of_brokers = protocol::gate_in_tcp(
        DissectorFunction::new(dissect_broker_port),
        "KRaft instead of Kafka",
        "kraft.gate.kafka",
    )?;
    BUILTIN.set(Dissector::find_as_dependency(c"kafka"));
    tcp_ports().set(BROKER_PORT, of_brokers);

    // Other plugins, such as Wireshark's own for EtherCAT, may register their ports after this one.
    call_at(Moment::AfterRegistration, |turn| {
        if register_ephemeral_gates().is_err() {
            warn(
                turn,
                "The KRaft plugin cannot watch all ephemeral ports, so it may miss connections from them.",
            );
        }
    });
    Ok(())
}

/// The ports of one owner share a gate.
fn register_ephemeral_gates() -> Result<(), Exception> {
    let mut owners = Vec::new();
    for entry in tcp_ports().entries() {
        if EPHEMERAL_PORTS.contains(&entry.number)
            && let Some(owner) = entry.initial
        {
            owners.push((entry.number, owner));
        }
    }
    OWNERS.get_or_init(|| owners.iter().copied().collect());

    let function = DissectorFunction::new(dissect_ephemeral_port);
    let mut gates = HashMap::default();
    for (port, owner) in owners {
        let gate = match gates.get(&owner) {
            Some(gate) => *gate,
            None => protocol::gate_of(owner, function, ", or KRaft by content")?,
        };
        gates.insert(owner, gate);
        tcp_ports().set(port, gate);
    }
    Ok(())
}

/// Whether a connection on a port of another dissector uses Kafka from this segment on.
fn passes_gate(call: &Call) -> bool {
    let caller = &call.caller();
    if is_withholding(&call.turn) || is_claimed(call, caller) {
        return true;
    }
    may_start_kafka(call, call.bytes)
        && heuristics::are_enabled()
        && !notes_of(&call.turn, Conversation::of(call.packet)).has_other_owner
        && claim_if_kafka_starts(call, call.bytes, caller)
}

async fn dissect_ephemeral_port(call: &mut Call<'_>) -> Outcome {
    call.packet.pass_on_reassembly();
    if passes_gate(call) {
        return Ok(call.pass_to(*PLAINTEXT.get()).await);
    }
    let Some(owner) = OWNERS.get().get(&call.packet.matched_number()) else {
        return Ok(0);
    };
    let accepted = call.pass_to(*owner).await;
    if accepted != 0 && !call.packet.is_visited() {
        notes_of(&call.turn, Conversation::of(call.packet)).has_other_owner = true;
    }
    Ok(accepted)
}

/// The gate of port 9093. It rejects connections if the user has removed the port from the preference.
async fn dissect_controller_port(call: &mut Call<'_>) -> Outcome {
    call.packet.pass_on_reassembly();
    let port = call.packet.matched_number();
    if !SETTINGS.get(&call.turn).is_controller_port(port) {
        return Ok(0);
    }
    dissect_by_port(call, Some(port as u16)).await
}

/// The gate of port 9092. Wireshark's built-in dissector gets nothing while KRaft is enabled: the diagnosis would miss those
/// messages, and that dissector shows passwords.
async fn dissect_broker_port(call: &mut Call<'_>) -> Outcome {
    call.packet.pass_on_reassembly();
    if protocol::is_enabled() {
        let port = call.packet.matched_number() as u16;
        return dissect_by_port(call, (port != 0).then_some(port)).await;
    }
    match BUILTIN.get() {
        Some(builtin) => Ok(call.pass_to(*builtin).await),
        None => Ok(0),
    }
}

/// Tells the analysis which ports the user has given to KRaft or to the built-in dissector.
pub(super) fn report_chosen_ports(turn: &Turn) {
    for entry in tcp_ports().entries() {
        let Some(dissector) = entry.current else { continue };
        if Some(dissector) == *BUILTIN.get() {
            with_plugin(turn, |plugin| plugin.analysis.on_builtin_port(entry.number as u16));
            protocol::enable_postdissector();
        }
        // The option `-d` leaves the preference alone. The dialog Decode As does not, so its ports count as controllers'.
        if dissector == *PLAINTEXT.get() && !SETTINGS.get(turn).is_controller_port(entry.number) {
            with_plugin(turn, |plugin| plugin.analysis.on_broker_port(entry.number as u16));
        }
    }
}
