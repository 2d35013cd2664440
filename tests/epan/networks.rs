//! Tests packets and blocks that Wireshark does not read as `kraftshark` does by default.

use kraft::Report;
use kraft_testing::encapsulation::{ethernet, packet_of, udp};
use kraft_testing::frames::{Frame, frames, pcap, replace_frames};
use kraft_testing::secrets_capture::pcapng_block;

use super::report::read;
use crate::harness::tshark::tshark;

const CAPTURE: &str = "captures/faults/problem-duplicate-id.pcap";

fn report(file: &str, options: &[&str]) -> Report {
    read(&[options, &["-r", file, "-z", "kraft,json"]].concat())
}

fn plain_report() -> Report {
    let plain = report(&tshark().write("plain-network.pcap", &pcap(&frames(CAPTURE))), &[]);
    assert!(plain.capture.messages > 0);
    plain
}

#[test]
fn vxlan_is_read_on_the_port_of_linux() {
    let tunneled = replace_frames(&frames(CAPTURE), |frame, _| {
        vec![udp(8472, &[&[8, 0, 0, 0, 0, 0, 7, 0], frame])]
    });
    let file = tshark().write("linux-vxlan.pcap", &pcap(&tunneled));
    assert_eq!(report(&file, &[]), plain_report());
    assert_eq!(report(&file, &["-d", "udp.port==8472,dns"]).capture.messages, 0);
}

/// Moves the segment of an IPv4 frame into an IPv6 packet whose payload length is 0.
fn as_big_tcp(frame: &[u8]) -> Vec<u8> {
    let packet = packet_of(frame);
    let header_length = usize::from(packet[0] & 0x0f) * 4;
    let prefix = [0xfd; 12];
    let header = [0x60, 0, 0, 0, 0, 0, 6, 64];
    let (source, destination) = packet[12..20].split_at(4);
    ethernet(
        0x86dd,
        &[&header, &prefix, source, &prefix, destination, &packet[header_length..]],
    )
}

#[test]
fn big_tcp_is_read_unless_the_user_turns_it_off() {
    let big = replace_frames(&frames(CAPTURE), |frame, _| vec![as_big_tcp(frame)]);
    let file = tshark().write("big-tcp.pcap", &pcap(&big));
    assert_eq!(report(&file, &[]).capture.messages, plain_report().capture.messages);
    assert_eq!(report(&file, &["-o", "ipv6.tso_support:FALSE"]).capture.messages, 0);
}

/// A pcapng file with a custom block before, between and after the packets.
fn with_custom_blocks(frames: &[Frame]) -> Vec<u8> {
    /// The enterprise number for examples (RFC 5612).
    const ENTERPRISE: u32 = 32_473;
    let custom = pcapng_block(0xbad, &[ENTERPRISE], b"note");
    let section = pcapng_block(0x0a0d_0d0a, &[0x1a2b_3c4d, 1, u32::MAX, u32::MAX], &[]);
    let interface = pcapng_block(1, &[1, 0], &[]);
    let mut file = [section, interface, custom.clone()].concat();
    for (time, frame) in frames {
        let micros = time.as_micros() as u64;
        let length = frame.len() as u32;
        let header = [0, (micros >> 32) as u32, micros as u32, length, length];
        file.extend(pcapng_block(6, &header, frame));
        file.extend(&custom);
    }
    file
}

#[test]
fn a_block_without_a_time_is_a_frame_that_leaves_the_clock_alone() {
    let file = tshark().write("custom-blocks.pcapng", &with_custom_blocks(&frames(CAPTURE)));
    let mut expected = plain_report();
    expected.capture.frames = 2 * expected.capture.frames + 1;
    for passes in ["-n", "-2"] {
        let found = report(&file, &[passes]);
        assert_eq!(found.capture, expected.capture);
        assert_eq!(found.not_read, expected.not_read);
    }
}
