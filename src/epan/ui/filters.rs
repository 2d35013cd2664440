//! The entries in *Analyze > Conversation Filter*, which take the client or the group from the selected packet.

use std::net::IpAddr;

use crate::epan::wrappers::gui::{CaptureFile, register_conversation_filter};
use crate::epan::wrappers::{HeaderField, PacketInfo, Turn};

pub(super) fn register() {
    register_conversation_filter(c"Kafka client", |turn, packet| {
        let hosts = packet.network_addresses().map(|address| address.ip());
        client_filter(|name| filter_for(turn, packet, name), hosts)
    });
    register_conversation_filter(c"Kafka group", |turn, packet| {
        group_filter(|name| filter_for(turn, packet, name))
    });
}

/// The filter for the value of a field in the selected packet, if it has that field.
fn filter_for(turn: &Turn, packet: PacketInfo, name: &str) -> Option<String> {
    let filter = CaptureFile::get(turn)?.filter_for(packet, HeaderField::by_name(name)?)?;
    // Wireshark 4.0 expands macros even in quotes.
    Some(filter.replace('$', r"\x24"))
}

/// A client is a client id on a host: many hosts have the default id of their library.
fn client_filter(
    filter_for: impl Fn(&str) -> Option<String>,
    [source, destination]: [Option<IpAddr>; 2],
) -> Option<String> {
    let of_id = filter_for("kraft.client_id")?;
    let is_response = filter_for("kraft.response_to").is_some();
    let Some(host) = (if is_response { destination } else { source }) else {
        return Some(of_id);
    };
    let field = if host.is_ipv4() { "ip.addr" } else { "ipv6.addr" };
    let of_host = filter_for("kraft.proxied_client").unwrap_or_else(|| format!("{field} == {host}"));
    Some(format!("{of_id} and {of_host}"))
}

/// The packet details have no item with the short name.
fn group_filter(filter_for: impl Fn(&str) -> Option<String>) -> Option<String> {
    const FIELD: &str = "kraft.group_id";
    Some(filter_for(FIELD)?.replacen(FIELD, "kraft.group", 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet_with(fields: &[&str]) -> impl Fn(&str) -> Option<String> {
        move |name| fields.contains(&name).then(|| format!("{name} == x"))
    }

    #[test]
    fn a_client_is_its_id_on_its_own_host() {
        let hosts = ["10.0.0.1", "fd00::2"].map(|host| host.parse().ok());
        let filter = |fields| client_filter(packet_with(fields), hosts).unwrap_or_default();
        assert_eq!(
            filter(&["kraft.client_id"]),
            "kraft.client_id == x and ip.addr == 10.0.0.1"
        );
        assert_eq!(
            filter(&["kraft.client_id", "kraft.response_to"]),
            "kraft.client_id == x and ipv6.addr == fd00::2"
        );
        assert_eq!(
            filter(&["kraft.client_id", "kraft.proxied_client"]),
            "kraft.client_id == x and kraft.proxied_client == x"
        );
        assert_eq!(filter(&["kraft.response_to"]), "");
        assert_eq!(
            client_filter(packet_with(&["kraft.client_id"]), [None; 2]).unwrap(),
            "kraft.client_id == x"
        );
    }

    #[test]
    fn a_group_is_selected_by_its_short_name() {
        assert_eq!(
            group_filter(packet_with(&["kraft.group_id"])).unwrap(),
            "kraft.group == x"
        );
        assert_eq!(group_filter(packet_with(&[])), None);
    }
}
