//! Splits bundled captures into frames, and writes frames to new files.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use pcap_file::DataLink;
use pcap_file::pcap::{PcapHeader, PcapPacket, PcapReader, PcapWriter};

use super::corpus::{list_folder, name};
use super::files::in_repository;
use super::recordings::read_capture;

/// A frame: its time since the epoch, and its bytes.
pub type Frame = (Duration, Vec<u8>);

/// The length of an Ethernet header in bytes.
pub const ETHERNET_HEADER_LEN: usize = 14;

/// The frames of a pcap file [in the repository](in_repository), as Ethernet frames.
pub fn frames(path: impl AsRef<Path>) -> Vec<Frame> {
    frames_in(&fs::read(in_repository(path)).expect("the capture should exist"))
}

/// The captures in a folder of `captures` that are pcap files once they are [decompressed](read_capture), sorted by name.
pub fn pcap_files(folder: &str) -> Vec<PathBuf> {
    let mut files = list_folder(&in_repository("captures").join(folder));
    files.retain(|path| name(path).contains(".pcap") && PcapReader::new(&read_capture(path)[..]).is_ok());
    files.sort();
    files
}

/// The frames of a pcap file in memory, as Ethernet frames. Linux's cooked headers are replaced.
pub fn frames_in(capture: &[u8]) -> Vec<Frame> {
    let mut file = PcapReader::new(capture).expect("the capture should be a pcap file");
    let link = file.header().datalink;

    let mut frames = Vec::new();
    while let Some(packet) = file.next_packet() {
        let packet = packet.expect("the pcap file should be complete");
        let bytes = match link {
            DataLink::ETHERNET => packet.data().to_vec(),
            // The header has 20 bytes, and starts with the EtherType.
            DataLink::LINUX_SLL2 => [&[2; 12], &packet.data()[..2], &packet.data()[20..]].concat(),
            // The header has 16 bytes, and ends with the EtherType.
            DataLink::LINUX_SLL => packet.data()[2..].to_vec(),
            DataLink::RAW if packet.data()[0] >> 4 == 4 => [&[2; 12][..], &[0x08, 0], packet.data()].concat(),
            other => panic!("unsupported link type {other:?}"),
        };
        frames.push((packet.timestamp(), bytes));
    }
    frames
}

/// Replaces each frame with any number of frames at the same time. `replace` also gets the index of the frame.
pub fn replace_frames(frames: &[Frame], replace: impl Fn(&[u8], u16) -> Vec<Vec<u8>>) -> Vec<Frame> {
    let mut replaced = Vec::new();
    for (index, (time, bytes)) in (0..).zip(frames) {
        replaced.extend(replace(bytes, index).into_iter().map(|part| (*time, part)));
    }
    replaced
}

/// Writes frames to a pcap file with the Ethernet link type.
pub fn pcap(frames: &[Frame]) -> Vec<u8> {
    pcap_with_link_type(DataLink::ETHERNET, frames, <[u8]>::to_vec)
}

/// Writes frames to a pcap file with any link type, after applying `change` to each one.
pub fn pcap_with_link_type(datalink: DataLink, frames: &[Frame], change: impl Fn(&[u8]) -> Vec<u8>) -> Vec<u8> {
    let header = PcapHeader {
        datalink,
        snaplen: 1 << 18,
        ..PcapHeader::default()
    };
    let mut file = PcapWriter::with_header(Vec::new(), header).expect("writing to a Vec should not fail");
    for (time, bytes) in frames {
        let bytes = change(bytes);
        file.write_packet(&PcapPacket::new(*time, bytes.len() as u32, bytes).expect("the packet should be valid"))
            .expect("writing to a Vec should not fail");
    }
    file.into_inner()
}
