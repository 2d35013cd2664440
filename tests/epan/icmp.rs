//! Tests that ICMP errors which quote a SYN are failed connections.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use etherparse::{IpHeaders, PacketBuilder, PacketBuilderStep};
use kraft::{Report, Verdict};
use kraft_testing::frames::{ETHERNET_HEADER_LEN, pcap};
use kraft_testing::recordings::{only_alarm, recording};

use super::report::of_both_hosts;

/// The length in bytes of a TCP header, and of the part that every router quotes.
const WHOLE_HEADER: usize = 20;
const WITHOUT_FLAGS: usize = 8;

/// A client that tries to connect once a second, and gets an ICMP message each time.
#[derive(Clone, Copy)]
struct Attempts {
    client: IpAddr,
    type_and_code: (u8, u8),
    quoted_length: usize,
    is_syn_captured: bool,
}

const REJECTED: Attempts = Attempts {
    client: IpAddr::V4(Ipv4Addr::new(10, 0, 0, 7)),
    type_and_code: (3, 3),
    quoted_length: WHOLE_HEADER,
    is_syn_captured: true,
};

impl Attempts {
    /// Starts a packet from the client to the server, or back.
    fn packet(self, is_from_client: bool) -> PacketBuilderStep<IpHeaders> {
        let ethernet = PacketBuilder::ethernet2([2; 6], [4; 6]);
        let (ipv4, ipv6) = ([10, 0, 0, 1], Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 1).octets());
        match (self.client, is_from_client) {
            (IpAddr::V4(client), true) => ethernet.ipv4(client.octets(), ipv4, 64),
            (IpAddr::V4(client), false) => ethernet.ipv4(ipv4, client.octets(), 64),
            (IpAddr::V6(client), true) => ethernet.ipv6(client.octets(), ipv6, 64),
            (IpAddr::V6(client), false) => ethernet.ipv6(ipv6, client.octets(), 64),
        }
    }

    fn report(self, name: &str) -> Report {
        let (message_type, code) = self.type_and_code;
        let mut frames = Vec::new();
        for attempt in 0..40 {
            let time = Duration::from_secs(1_800_000_000 + u64::from(attempt));
            let mut syn = Vec::new();
            let segment = self
                .packet(true)
                .tcp(40_000 + attempt, 9092, attempt.into(), 64_000)
                .syn();
            segment.write(&mut syn, &[]).expect("writing to a Vec should not fail");

            let quote = &syn[ETHERNET_HEADER_LEN..syn.len() - WHOLE_HEADER + self.quoted_length];
            let mut error = Vec::new();
            let written = match self.client {
                IpAddr::V4(_) => self
                    .packet(false)
                    .icmpv4_raw(message_type, code, [0; 4])
                    .write(&mut error, quote),
                IpAddr::V6(_) => self
                    .packet(false)
                    .icmpv6_raw(message_type, code, [0; 4])
                    .write(&mut error, quote),
            };
            written.expect("writing to a Vec should not fail");
            if self.is_syn_captured {
                frames.push((time, syn));
            }
            // As on two interfaces.
            frames.extend([(time, error.clone()), (time, error)]);
        }
        of_both_hosts(&format!("icmp-{name}"), &pcap(&frames))
    }
}

#[test]
fn each_rejected_syn_counts_once() {
    let expected = "10.0.0.7 cannot connect to 10.0.0.1:9092 (40 times in 39 s): ICMP reports port unreachable";
    let short = Attempts {
        quoted_length: WITHOUT_FLAGS,
        ..REJECTED
    };
    assert_eq!(only_alarm(&REJECTED.report("whole")).text, expected);
    assert_eq!(only_alarm(&short.report("short")).text, expected);

    let ipv6 = Attempts {
        client: Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 7).into(),
        type_and_code: (1, 3),
        is_syn_captured: false,
        ..REJECTED
    };
    assert_eq!(
        only_alarm(&ipv6.report("ipv6")).text,
        "fd00::7 cannot connect to [fd00::1]:9092 (40 times in 39 s): ICMP reports host unreachable"
    );
}

#[test]
fn other_icmp_messages_are_no_failures() {
    let unknown_segment = Attempts {
        quoted_length: WITHOUT_FLAGS,
        is_syn_captured: false,
        ..REJECTED
    };
    let fragmentation_needed = Attempts {
        type_and_code: (3, 4),
        is_syn_captured: false,
        ..REJECTED
    };
    for report in [unknown_segment.report("unknown"), fragmentation_needed.report("mtu")] {
        assert_eq!((report.verdict, report.notes), (Verdict::NoKafka, vec![]));
    }
}

#[test]
fn controllers_that_do_not_respond_to_arp_are_named() {
    let report = of_both_hosts("voters-moved", &recording("voters-moved-icmp"));
    let texts: Vec<String> = report.warnings.iter().map(|entry| entry.text.to_string()).collect();
    let expected = [11, 13].map(|host| {
        format!("10.82.0.22 cannot connect to 10.82.0.{host}:9093 (15 times in 52 s): ICMP reports host unreachable")
    });
    assert_eq!(texts, expected);
}
