//! Finds the Kafka connections, and reads what Wireshark does not pass to a dissector: TCP's headers, TLS records and DNS.
//! `kraft_analysis::Analysis::classify_segment` decides which protocol a segment has.

mod deliveries;
mod dns;
mod fragments;
mod gates;
mod handles;
mod heuristics;
mod networks;
mod ports;
mod postdissector;
mod reclaim;
mod shortcut;
mod tcp;
mod tls;

use super::wrappers::{Exception, Turn};

/// Call this when TCP and TLS have registered themselves.
pub(super) fn register() -> Result<(), Exception> {
    ports::register();
    heuristics::register();
    reclaim::register();
    gates::register()?;
    tls::register()?;
    dns::register()?;
    networks::register();
    postdissector::register();
    tcp::register()
}

pub(super) fn on_file_opened(turn: &Turn) {
    tls::claim_ports(turn);
    gates::report_chosen_ports(turn);
}
