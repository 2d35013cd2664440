//! Reads DNS messages before Wireshark's DNS dissector does: a client that cannot resolve the name of a broker never connects.

use super::handles::add_gate;
use crate::epan::ahead;
use crate::epan::dissect::bytes::segment_of;
use crate::epan::program::preferences;
use crate::epan::state::session::{frame_ref_of, with_plugin};
use crate::epan::wrappers::{Address, Call, Dissector, DissectorFunction, Exception, Outcome, PortTable, Registered};

const DNS_PORT: u32 = 53;

static DNS: Registered<Dissector> = Registered::new();

pub(super) fn register() -> Result<(), Exception> {
    let gate = DissectorFunction::new(dissect_dns);
    add_gate(PortTable::named(c"udp.port"), DNS_PORT, gate, &DNS)
}

async fn dissect_dns(call: &mut Call<'_>) -> Outcome {
    let packet = call.packet;
    let hosts = Address::ips(packet.addresses());
    if let (false, false, Some(hosts)) = (packet.is_visited(), packet.is_quoted(), hosts) {
        ahead::on_dns_message(call, hosts);
    }
    if packet.is_first_pass() && !packet.is_quoted() && preferences::analyzes() {
        let frame = frame_ref_of(&call.turn, packet);
        with_plugin(&call.turn, |plugin| {
            plugin
                .analysis
                .on_dns_message(segment_of(call.bytes, None).captured, hosts, frame);
        });
    }
    Ok(call.pass_to(*DNS.get()).await)
}
