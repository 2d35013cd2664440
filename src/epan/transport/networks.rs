//! Changes two defaults of Wireshark, without which the packets of common Linux networks never reach TCP.

use crate::epan::wrappers::program::{Moment, call_at};
use crate::epan::wrappers::{PortTable, PreferenceModule, Turn};

/// The port of VXLAN in RFC 7348, which is the only one that Wireshark 4.0 knows.
const VXLAN_PORT: u32 = 4789;
/// The default of Linux, Flannel and Cilium.
const LINUX_VXLAN_PORT: u32 = 8472;

pub(super) fn register() {
    // With BIG TCP, an IPv6 packet of more than 64 KiB has the payload length 0. Wireshark accepts that by default only for IPv4.
    if let Some(ipv6) = PreferenceModule::find(c"ipv6") {
        ipv6.enable_by_default(c"tso_support");
    }
    // Another plugin may register the port after this one.
    call_at(Moment::AfterRegistration, add_linux_vxlan_port);
}

fn add_linux_vxlan_port(_: &mut Turn) {
    let ports = PortTable::named(c"udp.port");
    if let (Some(vxlan), None) = (ports.get(VXLAN_PORT), ports.get(LINUX_VXLAN_PORT)) {
        ports.set(LINUX_VXLAN_PORT, vxlan);
    }
}
