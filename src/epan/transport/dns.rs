//! Reads DNS messages before Wireshark's DNS dissector does: a client that cannot resolve the name of a broker never connects.

use crate::epan::ahead;
use crate::epan::dissect::bytes::segment_of;
use crate::epan::program::{preferences, protocol};
use crate::epan::state::session::{frame_ref_of, with_plugin};
use crate::epan::wrappers::{Address, Call, Dissector, DissectorFunction, Exception, Outcome, PortTable, Registered};

const DNS_PORT: u32 = 53;

static DNS: Registered<Dissector> = Registered::new();

pub(super) fn register() -> Result<(), Exception> {
    if let Some(ports) = PortTable::find(c"udp.port")
        && let Some(dns) = ports.get(DNS_PORT)
    {
        DNS.set(dns);
        ports.set(
            DNS_PORT,
            protocol::gate_of(dns, DissectorFunction::new(dissect_dns), ", seen by KRaft")?,
        );
    }
    Ok(())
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
