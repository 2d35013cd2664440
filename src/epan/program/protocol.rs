//! The protocol, and its parts that add no layer to a frame: gates and the postdissector.
//!
//! A *gate* is a dissector in front of another one, its owner. It is a part of its owner's protocol and has its name. So it
//! still works if KRaft is disabled, and Decode As shows the owner.

use std::ffi::CStr;
use std::sync::Once;

use crate::epan::wrappers::{Dissector, DissectorFunction, Exception, Protocol, Registered};

/// The name in the Protocol column.
pub(crate) const SHORT_NAME: &CStr = c"KRaft";

/// The part of our own protocol for gates without an owner.
static OWN_GATES: Registered<Protocol> = Registered::new();
static POSTDISSECTOR: Registered<Dissector> = Registered::new();

pub(crate) fn register() -> Result<(), Exception> {
    Protocol::register_own(c"Apache Kafka (KRaft)", SHORT_NAME, c"kraft")
}

pub(crate) fn register_gates() -> Result<(), Exception> {
    OWN_GATES.set(Protocol::own().register_part("KRaft, by content", "KRaft by content", "kraft.by_content")?);
    Ok(())
}

/// Whether the user has left the protocol enabled. epan does not check that for the gates of other protocols.
#[inline]
pub(crate) fn is_enabled() -> bool {
    Protocol::own().is_enabled()
}

/// Registers a gate without an owner.
pub(crate) fn own_gate(function: DissectorFunction, name: &str) -> Dissector {
    function.register_as(name, *OWN_GATES.get())
}

/// Registers a gate for an owner. Its title must be unique, because Decode As reports duplicates. It needs a name, too: TCP
/// exports the PDUs of a conversation under the name of its dissector.
pub(crate) fn gate_of(owner: Dissector, function: DissectorFunction, suffix: &str) -> Result<Dissector, Exception> {
    let Some(protocol) = owner.protocol() else {
        return Ok(owner);
    };
    let title = owner.protocol_name() + suffix;
    let name = format!("kraft.gate.{}", protocol.filter_name());
    Ok(function.register_as(&name, protocol.register_part(&title, &title, &name)?))
}

/// Registers a gate as a part of TCP, so that it works whichever protocols above that are disabled.
pub(crate) fn gate_in_tcp(function: DissectorFunction, title: &str, name: &str) -> Result<Dissector, Exception> {
    let tcp = Protocol::find(c"tcp").expect("Wireshark has TCP");
    Ok(function.register(tcp.register_part(title, title, name)?))
}

pub(crate) fn register_postdissector(function: DissectorFunction) {
    POSTDISSECTOR.set(function.register(*OWN_GATES.get()));
}

/// A postdissector is called for every frame, which costs time. So it is only added when it is needed: for a report, at the
/// first SYN to a port of Kafka, or at the first Kafka message. It then stays.
pub(crate) fn enable_postdissector() {
    static ADDITION: Once = Once::new();
    ADDITION.call_once(|| POSTDISSECTOR.get().add_as_postdissector());
}
