//! Tests of the checks in `kraft_diagnosis::checks::endpoint`.

mod addresses;
mod churn;
mod closed;
mod connect;
mod encrypted;
mod foreign;
mod handshake;
mod outages;
mod path;
mod setup;
mod tls;
mod unanswered;

use kraft_state::SaslTurn;
use kraft_testing::scenes::controller_connections::GIVEN_UP;

use super::example::Example;
use super::pair::Pair;

pub(super) const PAIRS: &[&[Pair]] = &[addresses::PAIRS, foreign::PAIRS];

#[rustfmt::skip]
pub(super) const EXAMPLES: &[Example] = &[
    Example::capture("advertised_address", "captures/faults/clients-wrong-address.pcap"),
    Example::capture("advertised_name", "captures/faults/clients-unknown-name.pcap"),
    Example::capture("api_versions_abandoned", "captures/faults/api-versions-refused.pcap.zst"),
    Example::capture("broker_hangs", "captures/faults/clients-broker-hangs.pcap"),
    Example::capture("broker_unreachable", "captures/faults/clients-broker-cut-off.pcap"),
    Example::capture("brokers_share_address", "captures/faults/report-one-address.pcap"),
    Example::capture("cannot_connect", "captures/faults/problem-no-controller.pcap"),
    Example::capture("client_at_controller", "captures/faults/report-controller-port.pcap"),
    Example::capture("client_silent", "captures/faults/stops-after-api-versions.pcap.zst"),
    Example::capture("client_too_old", "captures/faults/clients-old-without-api-versions.pcap"),
    Example::capture("closed_before_response", "captures/faults/join-read-timeout.pcap.zst"),
    Example::capture("closed_early", "captures/faults/clients-no-sasl-kafkajs.pcap"),
    Example::capture("closed_without_response", "captures/faults/cluster-empty-balancer.pcap"),
    Example::capture("connection_per_message", "captures/faults/clients-producer-per-record.pcap"),
    Example::capture("connection_refused", "captures/faults/failover-kafka-4.4.pcap"),
    Example::capture("connections_closed_repeatedly", "captures/faults/report-proxy-cuts-long-fetch.pcap"),
    Example::capture("controller_unreachable", "captures/faults/own-service-not-ready.pcap"),
    Example::capture("controller_unresponsive", "captures/faults/problem-silent-controller.pcap"),
    Example::capture("data_unacknowledged", "captures/faults/tls-request-lost.pcap"),
    Example::capture("disconnected", "captures/faults/clients-old-without-api-versions.pcap"),
    Example::capture("encrypted_request_unanswered", "captures/faults/tls-hangs-kafkajs.pcap"),
    Example::capture("foreign_response", "captures/faults/tls-on-9092.pcap"),
    Example::capture("handshake_failed", "captures/faults/tls-expired-certificate.pcap"),
    Example::capture("handshake_incomplete", "captures/faults/nat-hairpin.pcap.zst"),
    Example::capture("http_response", "captures/faults/answers-of-other-protocols.pcap"),
    Example::capture("idle_connection_dropped", "captures/faults/clients-idle-without-reset.pcap"),
    Example::capture("idle_connection_lost", "captures/faults/clients-idle-without-reset.pcap"),
    Example::capture("mtu_black_hole", "captures/faults/report-mtu-black-hole.pcap"),
    Example::capture("name_unresolved", "captures/faults/bootstrap-name-unknown.pcap.zst"),
    Example::capture("never_connects", "captures/grid/advertised-localhost-on-host.sarama.pcap.zst"),
    Example::capture("no_broker_found", "captures/faults/report-localhost-ipv6.pcap"),
    Example::capture("no_first_response", "captures/faults/problem-silent-controller.pcap"),
    Example::capture("no_response", "captures/faults/clients-idle-for-ever.pcap"),
    Example::capture("plaintext_to_tls_listener", "captures/faults/tls-on-9092.pcap"),
    Example::capture("port_assumed", "captures/faults/own-service-not-ready.pcap"),
    Example::capture("proxy_header_rejected", "captures/faults/broker-proxy-header.pcap"),
    Example::capture("reconnect_loop", "captures/faults/report-proxy-cuts-long-fetch.pcap"),
    Example::capture("request_abandoned", "captures/faults/report-short-hang.pcap"),
    Example::capture("request_lost", "captures/faults/clients-idle-for-ever.pcap"),
    Example::capture("request_timeout", "captures/faults/slow-fsync.pcap.zst"),
    Example::capture("request_timeout_too_short", "captures/faults/wait-over-read-timeout.pcap.zst"),
    Example::capture("request_too_large", "captures/faults/clients-large-request.pcap"),
    Example::capture("sasl_abandoned", "captures/frameworks/kerberos-alias.pcap.zst"),
    Example::scenario("sasl_incomplete", || closed::end_during_sasl(SaslTurn::Client, GIVEN_UP).analysis),
    Example::capture("sasl_required", "captures/faults/clients-no-sasl-kafkajs.pcap"),
    Example::capture("tls_handshake_failed", "captures/faults/tls-expired-certificate.pcap"),
    Example::capture("tls_to_plaintext_listener", "captures/faults/clients-tls-to-plaintext.pcap"),
    Example::capture("tls_handshake_slow", "captures/faults/reverse-dns-at-broker.pcap.zst"),
    Example::capture("tls_unreadable", "captures/faults/tls-wrong-password.pcap"),
    Example::capture("transfer_incomplete", "captures/faults/small-packets-only.pcap"),
    Example::capture("unknown_host", "captures/faults/tls-advertised-name.pcap"),
    Example::capture("unknown_tls", "captures/transport/https-and-search-list.pcap"),
];
