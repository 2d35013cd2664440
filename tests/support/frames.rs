//! Takes bundled captures apart into their frames, and makes other files of those.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use pcap_file::DataLink;
use pcap_file::pcap::{PcapHeader, PcapPacket, PcapReader, PcapWriter};

/// A frame: its time since 1970, and its bytes.
pub type Frame = (Duration, Vec<u8>);

/// The length of the header of Ethernet.
pub const ETHERNET_HEADER_LEN: usize = 14;

/// The frames of a pcap file of Ethernet.
pub fn frames(path: impl AsRef<Path>) -> Vec<Frame> {
    let path = path.as_ref();
    let mut file = PcapReader::new(File::open(path).expect("it is bundled")).expect("it is a pcap file");
    assert_eq!(file.header().datalink, DataLink::ETHERNET, "{}", path.display());
    let next = || {
        Some(
            file.next_packet()?
                .map(|it| (it.timestamp, it.data.into_owned()))
                .expect("it is whole"),
        )
    };
    std::iter::from_fn(next).collect()
}

/// A pcap file of Ethernet.
pub fn pcap(frames: &[Frame]) -> Vec<u8> {
    pcap_with_link_type(DataLink::ETHERNET, frames, <[u8]>::to_vec)
}

/// A pcap file of any link type, with each frame changed.
pub fn pcap_with_link_type(datalink: DataLink, frames: &[Frame], change: impl Fn(&[u8]) -> Vec<u8>) -> Vec<u8> {
    let header = PcapHeader {
        datalink,
        snaplen: 1 << 18,
        ..PcapHeader::default()
    };
    let mut file = PcapWriter::with_header(Vec::new(), header).expect("a vector takes all");
    for (time, bytes) in frames {
        let bytes = change(bytes);
        file.write_packet(&PcapPacket::new(*time, bytes.len() as u32, &bytes))
            .expect("a vector takes all");
    }
    file.into_writer()
}
