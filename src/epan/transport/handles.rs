//! The dissectors of the plugin and the table of TCP's ports, which the files of this folder pass segments to.

use crate::epan::program::protocol;
use crate::epan::wrappers::{
    Caller, CallingLayer, Conversation, Dissector, DissectorFunction, Exception, PacketInfo, PortTable, Registered,
};

/// The default port of controllers.
pub(super) const CONTROLLER_PORT: u32 = 9093;
/// The default port of brokers. It is not in the preference, whose ports are assumed to be those of controllers.
pub(super) const BROKER_PORT: u32 = 9092;

/// The dissector for Kafka in TCP.
pub(super) static PLAINTEXT: Registered<Dissector> = Registered::new();
/// The dissector for Kafka in TLS.
pub(super) static DECRYPTED: Registered<Dissector> = Registered::new();

pub(super) fn tcp_ports() -> PortTable {
    PortTable::named(c"tcp.port")
}

/// Puts a gate in front of the dissector that a table has for a number, if any, and stores that dissector in `owner`.
pub(super) fn add_gate(
    table: PortTable,
    number: u32,
    gate: DissectorFunction,
    owner: &Registered<Dissector>,
) -> Result<(), Exception> {
    if let Some(dissector) = table.get(number) {
        owner.set(dissector);
        table.set(number, protocol::gate_of(dissector, gate, ", seen by KRaft")?);
    }
    Ok(())
}

/// Makes TCP call a dissector for the connection from `first_frame` on. Earlier frames must look the same in a second pass. Does
/// nothing unless the caller is TCP.
pub(super) fn hand_over(packet: PacketInfo, caller: &Caller, first_frame: u32, dissector: Dissector) {
    if caller.layer == CallingLayer::Tcp && packet.is_first_pass() {
        dissector.claim(Conversation::of(packet), first_frame);
    }
}
